//! Outcomes of transactions, and changes with idempotency keys, which take effect only once (PROTOCOL O4).

use crate::agent::tests::cluster::*;
use crate::limits::{ACK_TIMEOUT_MS, CLOSING_PAUSE_MS, NO_LEADER_WAIT_MS, RESEND_MS};
use crate::replication::limits::{
    HISTORY_MAX, KEY_BYTES, KEYS_BYTES_MAX, KEYS_KEPT_S, KEYS_SPARE_S,
};
use crate::rules::{Rule, Rules};
use quorate_model::base::ids::RequestDigest;
use quorate_model::request::error::ErrorInfo;

#[test]
fn the_outcome_of_a_commit_is_found_on_every_node() {
    let mut cluster = Cluster::new(3);
    let at = {
        let id = cluster.follower();
        cluster.open(id)
    };
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    cluster.ok(at, edit);
    let line = cluster.nodes[&at.0].view.as_ref().unwrap().cluster.history[0].clone();
    let by_message = TransactionName::Message { session: at.1.id, message_id: "1".to_owned() };
    for id in 1..=3 {
        let asking = cluster.open(id);
        for transaction in [TransactionName::Id(line.transaction.clone()), by_message.clone()] {
            let reply = cluster.cluster(asking, ClusterRequest::Outcome { transaction });
            let Some(Answer::Output(output)) = cluster.answer(id, reply) else { panic!("none") };
            let expected = [("outcome", "committed".to_owned()), ("revision", "1".to_owned())];
            assert_eq!(output, expected);
        }
        assert_eq!(cluster.nodes[&id].agent.ctx.info.committed_count, 1);
    }
}

#[test]
fn a_change_of_the_cluster_is_committed_without_a_revision() {
    let mut cluster = Cluster::new(3);
    let at = cluster.open(1);
    cluster.cluster(
        at,
        ClusterRequest::SetPolicy {
            policy: quorate_model::base::cluster::policy::Policy::Majority,
        },
    );
    let own = cluster.nodes[&1]
        .agent
        .ctx
        .state
        .applied_requests
        .iter()
        .rfind(|it| it.incarnation == Incarnation(1));
    let transaction = TransactionName::Id(own.unwrap().to_string());
    let reply = cluster.cluster(at, ClusterRequest::Outcome { transaction });
    assert_eq!(
        cluster.answer(1, reply),
        Some(Answer::Output(vec![("outcome", "committed".to_owned())]))
    );
}

/// A request of the current boot can still be decided. One of an earlier boot cannot.
#[test]
fn an_unknown_transaction_is_open_or_had_no_effect() {
    let mut cluster = Cluster::new(3);
    let at = cluster.open(1);
    let boot = cluster.nodes[&1].agent.ctx.state.member(Incarnation(1)).unwrap().boot.counter;
    for (boot, expected) in [(boot, "open"), (boot - 1, "never-or-forgotten")] {
        let transaction = TransactionName::Id(format!("1.{boot}.999999"));
        let reply = cluster.cluster(at, ClusterRequest::Outcome { transaction });
        let output = Answer::Output(vec![("outcome", expected.to_owned())]);
        assert_eq!(cluster.answer(1, reply), Some(output));
    }
}

#[test]
fn an_unknown_outcome_becomes_known_without_another_change() {
    let mut cluster = Cluster::new(3);
    let (leader, origin) = (cluster.leader(), cluster.follower());
    let at = cluster.open(origin);
    cluster.cut = vec![[origin, leader], [origin, 6 - leader - origin]];
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    cluster.wait(2 * NO_LEADER_WAIT_MS);
    let Some(Answer::Errors(errors)) = cluster.answer(origin, reply) else { panic!("no error") };
    let ErrorInfo::Quorate { text, .. } = &errors[0].info[0] else { panic!("{errors:?}") };

    cluster.cut.clear();
    cluster.wait(2 * CLOSING_PAUSE_MS);

    for id in 1..=3 {
        let asking = cluster.open(id);
        let transaction = TransactionName::Id(text.clone());
        let reply = cluster.cluster(asking, ClusterRequest::Outcome { transaction });
        let output = Answer::Output(vec![("outcome", "never-or-forgotten".to_owned())]);
        assert_eq!(cluster.answer(id, reply), Some(output));
    }
    cluster.check_running("");
}

#[test]
fn a_change_with_a_key_that_is_sent_again_to_another_node_takes_effect_once() {
    let mut cluster = Cluster::new(3);
    let (one, two) = (cluster.open(1), cluster.open(2));
    let add = |value: &str| set(&cluster.schema, Datastore::Running, "a", Some(value));
    let (first, between) = (add("first"), add("between"));
    cluster.idempotency_key = idempotency_key("change-7", None);
    cluster.ok(one, first.clone());
    cluster.ok(one, between);
    cluster.idempotency_key = idempotency_key("change-7", None);
    cluster.ok(two, first);
    cluster.check_running("a=between");
}

fn idempotency_key(name: &str, age_s: Option<u32>) -> Option<IdempotencyKey> {
    let (name, came, request) = (name.to_owned(), Timestamp::default(), RequestDigest::default());
    Some(IdempotencyKey { name, age_s, received_at: came, request })
}

/// Returns an idempotency key with the digest of another request.
fn key_with_other_digest(name: &str) -> Option<IdempotencyKey> {
    Some(IdempotencyKey { request: RequestDigest([1; 8]), ..idempotency_key(name, None)? })
}

/// The client has got an error, so the request must not take effect later (PROTOCOL F2).
#[test]
fn a_late_copy_of_a_refused_request_has_no_effect() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let (at, other) = (cluster.open(follower), cluster.open(leader));
    let edit = cluster.set(Datastore::Running, "needs", Some("a"));
    let event = SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session: at.1,
        message_id: "1".to_owned(),
        transaction: None,
        request: edit.clone(),
    };
    let now = cluster.now();
    cluster.nodes.get_mut(&follower).unwrap().agent.on_session_event(now, ReplyTo(1000), event);
    cluster.carry_out(follower);
    let is_request = |message: &PeerMessage| matches!(message, PeerMessage::Request(_));
    let mut sent = cluster.network.iter().map(|(_, to)| &to.message);
    let copy = sent.find(|message| is_request(message)).expect("a request").clone();
    assert!(copy.is_long_request(20) && !copy.is_long_request(1000));
    cluster.settle();
    assert!(matches!(cluster.answer(follower, ReplyTo(1000)), Some(Answer::Errors(_))));
    // With its next request, the origin says that it has the answer to the first one.
    cluster.error(at, edit);
    cluster.ok(other, cluster.set(Datastore::Running, "a", Some("x")));
    let now = cluster.now();
    cluster.nodes.get_mut(&leader).unwrap().agent.on_peer_message(now, Incarnation(follower), copy);
    cluster.settle();
    cluster.check_running("a=x");
}

/// The reply may be lost, and another client may change the same leaf before the request is sent
/// again.
#[test]
fn a_change_with_a_key_that_changed_nothing_has_no_effect_when_it_is_sent_again() {
    let mut cluster = Cluster::new(3);
    let (one, two) = (cluster.open(1), cluster.open(2));
    let add = |value: &str| set(&cluster.schema, Datastore::Running, "a", Some(value));
    let (same, between) = (add("same"), add("between"));
    cluster.ok(one, same.clone());
    cluster.idempotency_key = idempotency_key("change-7", None);
    cluster.ok(one, same.clone());
    cluster.ok(one, between);
    cluster.idempotency_key = idempotency_key("change-7", Some(1));
    cluster.ok(two, same);
    cluster.check_running("a=between");
}

/// The change is sent again minutes later, after a change of the leader, and after more changes
/// than the history keeps.
#[test]
#[ignore = "slow"]
fn an_idempotency_key_outlives_the_history_and_the_leader() {
    let mut cluster = Cluster::new(3);
    let add = |value: &str| set(&cluster.schema, Datastore::Running, "a", Some(value));
    let (first, between) = (add("first"), [add("x"), add("between")]);
    let leader = cluster.leader();
    let at = cluster.open(leader);
    cluster.idempotency_key = idempotency_key("change-7", None);
    cluster.ok(at, first.clone());
    for turn in 0..=HISTORY_MAX {
        cluster.ok(at, between[turn % 2].clone());
    }
    let last = HISTORY_MAX % 2;
    cluster.kill(leader);
    cluster.wait(1000);
    cluster.clock_ms += 500_000;
    cluster.wait(1000);
    let at = {
        let id = cluster.follower();
        cluster.open(id)
    };
    cluster.idempotency_key = idempotency_key("change-7", Some(502));
    cluster.ok(at, first.clone());
    cluster.check_running(["a=x", "a=between"][last]);
    // This name is unknown. But the change is so old that its name may be forgotten.
    cluster.idempotency_key = idempotency_key("change-8", Some(601));
    let error = cluster.error(at, first.clone());
    assert_eq!(error.app_tag.as_deref(), Some("quorate:outcome-forgotten"));
    cluster.check_running(["a=x", "a=between"][last]);
    cluster.idempotency_key = idempotency_key("change-8", Some(600));
    cluster.ok(at, first);
    cluster.check_running("a=first");
}

fn request_that_came(at: At, came: Timestamp, request: Request) -> SessionEvent {
    let transaction = idempotency_key("change-7", None)
        .map(|named| IdempotencyKey { received_at: came, ..named });
    SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session: at.1,
        message_id: "1".to_owned(),
        transaction,
        request,
    }
}

/// The agent may be busy for a long time when a request arrives.
#[test]
fn the_time_that_a_request_waits_for_the_agent_is_a_part_of_its_age() {
    let mut cluster = Cluster::new(1);
    let at = cluster.open(1);
    cluster.clock_ms += 700_000;
    cluster.wait(1000);
    for (waited_s, is_known) in [(602, false), (590, true)] {
        let came = Timestamp(cluster.now().monotonic.0 - waited_s * 1000);
        let edit = cluster.set(Datastore::Running, "a", Some("x"));
        let reply = cluster.send(at.0, request_that_came(at, came, edit));
        let answer = cluster.answer(at.0, reply);
        assert_eq!(answer == Some(Answer::Ok), is_known, "{answer:?}");
    }
}

/// The limit in bytes shortens the time for which names are kept. A change that is older than this
/// time is refused. A younger one with an unknown name is new.
#[test]
fn many_idempotency_keys_shorten_the_time_for_which_they_are_kept() {
    let mut cluster = Cluster::new(3);
    let add = |value: &str| set(&cluster.schema, Datastore::Running, "a", Some(value));
    let (first, other) = (add("first"), add("other"));
    let at = {
        let id = cluster.follower();
        cluster.open(id)
    };
    cluster.idempotency_key = idempotency_key("change-7", None);
    cluster.ok(at, first.clone());
    cluster.wait(10_000);
    for number in 0..KEYS_BYTES_MAX / KEY_BYTES {
        cluster.idempotency_key = idempotency_key(&number.to_string(), None);
        cluster.ok(at, other.clone());
    }
    for age_s in [10, 13] {
        cluster.idempotency_key = idempotency_key("change-7", Some(age_s));
        let error = cluster.error(at, first.clone());
        assert_eq!(error.app_tag.as_deref(), Some("quorate:outcome-forgotten"), "{error:?}");
        cluster.check_running("a=other");
        cluster.wait(3000);
    }
    cluster.idempotency_key = idempotency_key("change-8", Some(3));
    cluster.ok(at, first);
    cluster.check_running("a=first");
}

/// A client loses its connection, and its confirmed commit is rolled back. Meanwhile, another client
/// has put its own edit into the candidate.
#[test]
fn a_commit_with_a_key_that_was_rolled_back_is_not_made_again() {
    let mut cluster = Cluster::new(3);
    let (at, other) = (cluster.open(1), cluster.open(1));
    let edit = cluster.set(Datastore::Candidate, "a", Some("tried"));
    cluster.ok(at, edit);
    cluster.idempotency_key = idempotency_key("change-7", None);
    cluster.ok(at, confirmed(10, None, None));
    cluster.wait(12_000);
    let edit = cluster.set(Datastore::Candidate, "b", Some("unfinished"));
    cluster.ok(other, edit);
    cluster.idempotency_key = idempotency_key("change-7", Some(15));
    let reply = cluster.begin(at, confirmed(10, None, None));
    let Some(Answer::Errors(errors)) = cluster.answer(1, reply) else { panic!("an error") };
    assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:rolled-back"));
    cluster.check_running("");
}

#[test]
fn a_commit_with_a_key_that_is_sent_again_leaves_later_edits_in_the_candidate() {
    let mut cluster = Cluster::new(3);
    let (one, other) = (cluster.open(1), cluster.open(1));
    let edit = cluster.set(Datastore::Candidate, "a", Some("x"));
    cluster.ok(one, edit);
    cluster.idempotency_key = idempotency_key("change-7", None);
    cluster.ok(one, commit(None));
    let edit = cluster.set(Datastore::Candidate, "a", Some("later"));
    cluster.ok(other, edit);
    cluster.idempotency_key = idempotency_key("change-7", Some(1));
    cluster.ok(one, commit(None));
    cluster.check_running("a=x");
    cluster.ok(other, commit(None));
    cluster.check_running("a=later");
}

/// Every node refuses the request, and a later leader does so too.
#[test]
fn another_request_with_a_known_idempotency_key_is_refused() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let at = cluster.open(leader);
    cluster.idempotency_key = idempotency_key("change-7", None);
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("first")));
    for is_later_leader in [false, true] {
        if is_later_leader {
            cluster.kill(leader);
            cluster.wait(3000);
        }
        for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
            let at = cluster.open(id);
            cluster.idempotency_key = key_with_other_digest("change-7");
            let error = cluster.error(at, cluster.set(Datastore::Running, "a", Some("other")));
            assert_eq!(error.tag, ErrorTag::BadAttribute);
            assert_eq!(error.app_tag.as_deref(), Some("quorate:transaction-id-used"));
            cluster.idempotency_key = idempotency_key("change-7", None);
            cluster.ok(at, cluster.set(Datastore::Running, "a", Some("first")));
            cluster.check_running("a=first");
        }
    }
}

/// Neither of the two requests has an outcome when the other one arrives. The one that is decided
/// first takes effect.
#[test]
fn only_one_of_two_concurrent_requests_with_the_same_key_takes_effect() {
    for is_same in [true, false] {
        let mut cluster = Cluster::new(3);
        let (leader, follower) = (cluster.leader(), cluster.follower());
        let sessions = [cluster.open(leader), cluster.open(follower)];
        cluster.evaluations = Some(Vec::new());
        for node in cluster.nodes.values_mut() {
            node.agent.ctx.parameters.inline_steps_max = 0;
        }
        cluster.idempotency_key = idempotency_key("change-7", None);
        let one = cluster.begin(sessions[0], cluster.set(Datastore::Running, "a", Some("one")));
        cluster.idempotency_key = if is_same {
            idempotency_key("change-7", None)
        } else {
            key_with_other_digest("change-7")
        };
        let two = cluster.begin(sessions[1], cluster.set(Datastore::Running, "a", Some("two")));
        let waiting = cluster.evaluations.take().unwrap();
        assert_eq!(waiting.len(), 2, "both are being evaluated");
        let now = cluster.now();
        for (id, started) in waiting.into_iter().rev() {
            evaluate(&mut cluster.nodes.get_mut(&id).unwrap().agent, now, started);
            cluster.settle();
        }
        cluster.wait(100);
        assert_eq!(cluster.answer(follower, two), Some(Answer::Ok));
        match cluster.answer(leader, one) {
            Some(Answer::Ok) if is_same => {}
            Some(Answer::Errors(errors)) if !is_same => {
                assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:transaction-id-used"));
            }
            other => panic!("{other:?}"),
        }
        cluster.check_running("a=two");
    }
}

impl Cluster {
    /// Lets so much time pass that all earlier names are forgotten when the next one arrives.
    fn forget_names(&mut self) {
        let leader = self.leader();
        self.clock_ms += (KEYS_KEPT_S + KEYS_SPARE_S + 1) * 1000;
        self.wait(1000);
        assert_eq!(self.leader(), leader, "the leader has changed");
        let at = self.open(leader);
        self.idempotency_key = idempotency_key("the next one", None);
        self.ok(at, self.set(Datastore::Running, "b", Some("1")));
    }
}

/// The member has not received the time of the leader's clock for so long that it cannot state the
/// age of the change at first.
#[test]
fn a_new_change_succeeds_on_a_member_that_was_disconnected_for_a_long_time() {
    let mut cluster = Cluster::new(3);
    let away = cluster.follower();
    let at = cluster.open(away);
    let node = cluster.nodes.remove(&away).unwrap();
    cluster.forget_names();
    cluster.nodes.insert(away, node);
    cluster.idempotency_key = idempotency_key("change-7", None);
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    cluster.wait(2 * RESEND_MS);
    assert_eq!(cluster.answer(away, reply), Some(Answer::Ok));
    cluster.check_running("a=x b=1");
}

/// The client has sent the change through another member in the meantime, where it took effect. Its
/// name has been forgotten since.
#[test]
fn a_change_with_a_key_that_was_delayed_for_a_long_time_has_no_effect() {
    let mut cluster = Cluster::new(3);
    assert_eq!(late_change(&mut cluster), "a=between b=1");
    // Only the rule about the age of names prevents the change. Without this rule, it takes effect.
    let mut cluster = Cluster::new(3);
    for node in cluster.nodes.values_mut() {
        node.agent.ctx.rules = Rules::default().without(Rule::AgeOfNames);
    }
    assert_eq!(late_change(&mut cluster), "a=x b=1");
}

/// Delivers a change only after its idempotency key is forgotten. Returns the running datastore of the
/// leader after that.
fn late_change(cluster: &mut Cluster) -> String {
    let (leader, origin) = (cluster.leader(), cluster.follower());
    let (at, other) = (cluster.open(leader), cluster.open(origin));
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let now = cluster.now();
    let event = request_that_came(other, now.monotonic, edit);
    cluster.nodes.get_mut(&origin).unwrap().agent.on_session_event(now, ReplyTo(9999), event);
    cluster.carry_out(origin);
    let mut late = std::mem::take(&mut cluster.network);
    late.retain(|(_, sent)| matches!(sent.message, PeerMessage::Request(_)));
    assert_eq!(late.len(), 1);
    cluster.nodes.remove(&origin);
    for (again, value) in [(idempotency_key("change-7", Some(1)), "x"), (None, "between")] {
        cluster.idempotency_key = again;
        let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some(value)));
        // The answer waits until the lease of the absent member is over.
        cluster.wait(ACK_TIMEOUT_MS);
        assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    }
    cluster.forget_names();
    cluster.network.extend(late);
    cluster.settle();
    cluster.wait(1000);
    cluster.running(leader)
}

/// Another session has locked the candidate in the meantime, and its edits conflict with running.
#[test]
fn a_commit_with_a_key_has_its_outcome_although_another_session_locks_the_candidate() {
    for id in 1..=3 {
        let mut cluster = Cluster::new(3);
        let (one, other) = (cluster.open(id), cluster.open(id));
        cluster.ok(one, cluster.set(Datastore::Candidate, "a", Some("x")));
        cluster.idempotency_key = idempotency_key("change-7", None);
        cluster.ok(one, commit(None));
        cluster.ok(other, Request::Lock { target: Datastore::Candidate });
        cluster.ok(other, cluster.set(Datastore::Candidate, "a", Some("later")));
        cluster.ok(one, cluster.set(Datastore::Running, "a", Some("between")));
        cluster.idempotency_key = idempotency_key("change-7", Some(1));
        cluster.ok(one, commit(None));
        cluster.idempotency_key = key_with_other_digest("change-7");
        let error = cluster.error(one, commit(None));
        assert_eq!(error.app_tag.as_deref(), Some("quorate:transaction-id-used"));
        cluster.idempotency_key = idempotency_key("change-8", None);
        assert_eq!(cluster.error(one, commit(None)).tag, ErrorTag::InUse);
        cluster.check_running("a=between");
        let error = cluster.error(other, commit(None));
        assert_eq!(
            error.app_tag.as_deref(),
            Some("quorate:conflict"),
            "the candidate keeps its edits"
        );
    }
}
