//! Requests that wait for other requests. Each of them gets an answer.

use crate::agent::tests::cluster::*;
use crate::limits::{RESEND_MAX_MS, RESEND_MS};
use crate::replication::limits::KEPT_BYTES_MAX;

impl Cluster {
    /// Lets the participant of node 1 agree to all calls.
    fn agree(&mut self) {
        for _ in 0..8 {
            self.answer_call(1, HookAnswer::Yes);
        }
    }

    /// Sends a request, but carries out no effects yet: nothing is written to the disk or sent to
    /// the other nodes.
    fn post(&mut self, (id, session): At, request: Request) -> ReplyTo {
        let reply = ReplyTo(self.next_reply);
        self.next_reply += 1;
        let (now, message_id) = (self.now(), "1".to_owned());
        let event = SessionEvent::Request {
            conditions: Default::default(),
            scope: ViewScope::default(),
            session,
            message_id,
            transaction: None,
            request,
        };
        self.nodes.get_mut(&id).unwrap().agent.on_session_event(now, reply, event);
        reply
    }
}

/// The end of a session rolls back its confirmed commit, and frees the candidate. The rollback
/// overtakes the open validation.
#[test]
fn a_commit_that_waits_for_the_candidate_is_answered_if_a_rollback_comes_first() {
    let mut cluster = Cluster::with(3, |id| match id {
        1 => vec![registration(0, 1)],
        _ => Vec::new(),
    });
    let leader = cluster.leader();
    let [owner, validating, waiting] = [(); 3].map(|()| cluster.open(leader));
    cluster.ok(owner, cluster.set(Datastore::Candidate, "a", Some("tried")));
    let tried = cluster.begin(owner, confirmed(60, None, None));
    cluster.agree();
    assert_eq!(cluster.answer(leader, tried), Some(Answer::Ok));
    cluster.ok(owner, cluster.set(Datastore::Candidate, "b", Some("7")));
    let source = ConfigSource::Datastore(Datastore::Candidate);
    let validated = cluster.begin(validating, Request::Validate { source });
    let confirmation = cluster.begin(owner, commit(None));
    let committed = cluster.begin(waiting, commit(None));
    cluster.send(leader, SessionEvent::Ended(owner.1));
    cluster.agree();
    assert!(matches!(cluster.answer(leader, confirmation), Some(Answer::Errors(_))));
    assert_eq!(cluster.answer(leader, validated), Some(Answer::Ok));
    assert_eq!(cluster.answer(leader, committed), Some(Answer::Ok));
    cluster.check_running("b=7");
}

/// Otherwise the request could take effect after the end was acknowledged.
#[test]
fn the_end_of_a_session_waits_for_its_open_request() {
    let mut cluster = Cluster::new(3);
    let follower = cluster.follower();
    let at = cluster.open(follower);
    cluster.post(at, cluster.set(Datastore::Running, "a", Some("x")));
    let (now, ended) = (cluster.now(), ReplyTo(1000));
    let agent = &mut cluster.nodes.get_mut(&follower).unwrap().agent;
    agent.on_session_event(now, ended, SessionEvent::Ended(at.1));
    cluster.carry_out(follower);
    assert_eq!(cluster.answer(follower, ended), None);
    cluster.settle();
    assert_eq!(cluster.answer(follower, ended), Some(Answer::Ok));
}

#[test]
fn the_end_of_a_lock_on_the_candidate_of_the_cluster_waits_for_the_other_members() {
    for ends_session in [false, true] {
        let mut cluster = Cluster::founded();
        let (leader, behind) = (cluster.leader(), cluster.follower());
        let (at, _reader) = (cluster.open(leader), cluster.open(behind));
        cluster.ok(at, Request::Lock { target: Datastore::Candidate });
        cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("x")));

        cluster.cut = vec![[leader, behind]];
        let reply = match ends_session {
            true => cluster.send(leader, SessionEvent::Ended(at.1)),
            false => cluster.begin(at, Request::Unlock { target: Datastore::Candidate }),
        };
        assert_eq!(cluster.answer(leader, reply), None);

        cluster.cut.clear();
        cluster.wait(500);
        assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
        assert!(cluster.nodes[&behind].agent.ctx.state.candidate.is_none());
    }
}

/// After such a large change, the leader keeps no earlier revision. A member that has not applied
/// the change yet commits a candidate that was made on an earlier revision.
#[test]
fn a_commit_on_a_revision_that_the_leader_has_forgotten_is_rebased_or_conflicts() {
    let long = "x".repeat(usize::try_from(KEPT_BYTES_MAX).unwrap() + 1);
    for (leaf, conflicts) in [("b", false), ("a", true)] {
        let mut cluster = Cluster::new(3);
        let (leader, follower) = (cluster.leader(), cluster.follower());
        let (large, small) = (cluster.open(leader), cluster.open(follower));
        cluster.ok(small, cluster.set(Datastore::Candidate, leaf, Some("7")));
        let first = cluster.post(large, cluster.set(Datastore::Running, "a", Some(&long)));
        let second = cluster.begin(small, commit(None));
        assert_eq!(cluster.answer(leader, first), Some(Answer::Ok));
        assert_eq!(cluster.answer(follower, second), None, "the leader does not know the revision");
        cluster.wait(RESEND_MS + 100);
        match cluster.answer(follower, second) {
            Some(Answer::Ok) if !conflicts => {}
            Some(Answer::Errors(errors)) if conflicts => {
                assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:conflict"));
            }
            other => panic!("{leaf}: {other:?}"),
        }
    }
}

/// The request may be long, so the pauses between the attempts grow, but only up to a limit.
#[test]
#[ignore = "slow"]
fn the_pauses_before_a_lost_commit_is_sent_again_are_limited() {
    let mut cluster = Cluster::new(3);
    let follower = cluster.follower();
    let at = cluster.open(follower);
    cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("x")));
    let mut sent = vec![cluster.clock_ms];
    let reply = cluster.post(at, commit(None));
    while cluster.clock_ms < 5 * RESEND_MAX_MS {
        for id in 1..=3 {
            cluster.carry_out(id);
        }
        let count = cluster.network.len();
        cluster.network.retain(|(_, to)| !matches!(to.message, PeerMessage::Request(_)));
        sent.extend((cluster.network.len() < count).then_some(cluster.clock_ms));
        if !cluster.deliver() {
            cluster.clock_ms += 20;
            let now = cluster.now();
            cluster.nodes.values_mut().for_each(|node| node.agent.tick(now));
        }
    }
    let longest = sent.windows(2).map(|pair| pair[1] - pair[0]).max();
    assert!((RESEND_MAX_MS..RESEND_MAX_MS + 100).contains(&longest.unwrap()), "{sent:?}");
    cluster.wait(RESEND_MAX_MS + 100);
    assert_eq!(cluster.answer(follower, reply), Some(Answer::Ok));
}
