//! Members without contact to the others, and late confirmations (PROTOCOL U0, U1).

use crate::agent::tests::cluster::*;
use crate::limits::{NO_LEADER_WAIT_MS, START_WAIT_MS};
use crate::replication::limits::{EARLY_SESSION_IDS, SESSION_ID_BLOCK};
use crate::replication::state::FIRST_EARLY_ID;
use quorate_model::base::ids::Revision;
use quorate_model::state::view::NodePhase;
use std::collections::BTreeSet;

const ALL: [u64; 3] = [1, 2, 3];

impl Cluster {
    /// Creates a cluster of three members. The first member has a participant.
    fn with_participant() -> Self {
        Self::with(3, |id| if id == 1 { vec![registration(0, 1)] } else { Vec::new() })
    }

    /// Sends a change, lets the participant agree, and checks that the change succeeds.
    fn ok_with_participant(&mut self, at: At, request: Request) {
        let reply = self.begin(at, request);
        self.answer_call(1, HookAnswer::Yes);
        self.answer_call(1, HookAnswer::Yes);
        assert_eq!(self.answer(at.0, reply), Some(Answer::Ok));
    }

    /// Starts the member again from its log, without connections.
    fn restart(&mut self, id: u64, boot: u64, log: RecoveredLog) {
        let participants = if id == 1 { vec![registration(0, 1)] } else { Vec::new() };
        self.start_node((id, boot), &ALL, participants, log);
    }

    /// Stops all members at once, as a power failure does. Returns their logs.
    fn cut_power(&mut self) -> BTreeMap<u64, RecoveredLog> {
        self.network.clear();
        std::mem::take(&mut self.nodes).into_iter().map(|(id, node)| (id, node.log)).collect()
    }

    /// Returns the starts and commits that the participant got since this function was last called,
    /// each with its configuration.
    fn new_revisions(&mut self) -> Vec<(&'static str, Revision, String)> {
        let schema = Arc::clone(&self.schema);
        let hooks = std::mem::take(&mut self.nodes.get_mut(&1).unwrap().hooks);
        let describe = |hook: HookCall| match hook.call {
            Hook::Start { revision, tree, .. } => Some(("start", revision, text(&schema, &tree))),
            Hook::Commit { revision, change, .. } => {
                let change = format!(
                    "{} -> {}",
                    text(&schema, &change.before),
                    text(&schema, &change.after)
                );
                Some(("commit", revision, change))
            }
            Hook::Rewrite { .. }
            | Hook::Validate { .. }
            | Hook::Prepare { .. }
            | Hook::Abort { .. }
            | Hook::Decided { .. }
            | Hook::Validating
            | Hook::Late { .. }
            | Hook::Refused
            | Hook::Role(_) => None,
        };
        hooks.into_iter().filter_map(describe).collect()
    }
}

fn call(name: &'static str, revision: u64, text: &str) -> (&'static str, Revision, String) {
    (name, Revision(revision), text.to_owned())
}

#[test]
#[ignore = "slow"]
fn a_member_without_a_leader_starts_its_participants_and_refuses_changes() {
    let mut cluster = Cluster::with_participant();
    let at = cluster.open(1);
    cluster.ok_with_participant(at, cluster.set(Datastore::Running, "a", Some("x")));
    let mut logs = cluster.cut_power();
    cluster.restart(1, 2, logs.remove(&1).unwrap());
    cluster.wait(START_WAIT_MS - 20);
    assert_eq!((cluster.nodes[&1].ready, cluster.new_revisions()), (false, Vec::new()));
    cluster.wait(40);
    assert_eq!(cluster.new_revisions(), [call("start", 1, "a=x")]);
    assert_eq!((cluster.nodes[&1].ready, cluster.phase(1)), (true, NodePhase::Stale));
    assert!(!cluster.may_read(1), "the data may be old");
    let reply = cluster.send(1, SessionEvent::Open(Client { admin: false, ..client() }));
    let Some(Answer::Opened(session)) = cluster.answer(1, reply) else { panic!("no session") };
    cluster.ok((1, session), cluster.set(Datastore::Candidate, "a", Some("y")));
    let reply = cluster.begin((1, session), commit(None));
    cluster.wait(NO_LEADER_WAIT_MS + 10);
    let Some(Answer::Errors(errors)) = cluster.answer(1, reply) else { panic!("no errors") };
    assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:no-leader"));
    assert_eq!((cluster.running(1), cluster.new_revisions()), ("a=x".to_owned(), Vec::new()));
    // The others start. New requests succeed from now on, and the participant does not start again.
    for (id, log) in logs {
        cluster.restart(id, 2, log);
    }
    let reply = cluster.begin((1, session), commit(None));
    assert_eq!(cluster.answer(1, reply), None);
    cluster.connect_all();
    let is_asked = |cluster: &Cluster| {
        let mut hooks = cluster.nodes[&1].hooks.iter();
        hooks.any(|hook| matches!(hook.call, Hook::Validate { .. }))
    };
    let asked = (0..300).find(|_| {
        cluster.wait(10);
        is_asked(&cluster)
    });
    assert!(asked.is_some(), "the participant is not asked");
    assert_eq!(cluster.phase(1), NodePhase::Ready);
    cluster.answer_call(1, HookAnswer::Yes);
    cluster.answer_call(1, HookAnswer::Yes);
    assert_eq!(cluster.answer(1, reply), Some(Answer::Ok));
    assert_eq!(cluster.new_revisions(), [call("commit", 2, "a=x -> a=y")]);
    cluster.check_running("a=y");
}

/// The commit is left out, as after the restart of a single node (RFC 6241, 8.4.1). But the cluster
/// may have confirmed it.
#[test]
#[ignore = "slow"]
fn a_member_without_a_leader_starts_without_an_unconfirmed_commit() {
    for confirmed_later in [true, false] {
        let mut cluster = Cluster::with_participant();
        cluster.new_revisions();
        let at = cluster.open(1);
        cluster.ok_with_participant(at, cluster.set(Datastore::Running, "b", Some("7")));
        cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("tried")));
        cluster.ok_with_participant(at, confirmed(60, Some("t"), None));
        let log = cluster.nodes.remove(&1).unwrap().log;
        cluster.lose(1);
        cluster.wait(1_000);
        let others = std::mem::take(&mut cluster.nodes);
        cluster.restart(1, 2, log);
        cluster.wait(START_WAIT_MS + 20);
        assert_eq!(cluster.new_revisions(), [call("start", 1, "b=7")]);
        assert_eq!(cluster.running(1), "b=7", "readers see the data of the participant");
        cluster.nodes.extend(others);
        cluster.connect_all();
        cluster.wait(2_000);
        assert_eq!((cluster.phase(1), cluster.new_revisions()), (NodePhase::Ready, Vec::new()));
        assert_eq!(cluster.running(1), "a=tried b=7");
        if confirmed_later {
            let at = cluster.open(2);
            cluster.ok(at, commit(Some("t")));
            assert_eq!(cluster.new_revisions(), [call("commit", 3, "b=7 -> a=tried b=7")]);
        }
        cluster.wait(60_000);
        cluster.check_running(if confirmed_later { "a=tried b=7" } else { "b=7" });
        assert_eq!(cluster.new_revisions(), []);
    }
}

/// The confirmation waits for the next leader.
#[test]
#[ignore = "slow"]
fn a_confirmation_after_the_timeout_is_refused_by_the_next_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("tried")));
    cluster.ok(at, confirmed(4, Some("t"), None));
    let survivor = cluster.follower();
    cluster.kill(leader);
    let other = *cluster.nodes.keys().find(|id| **id != survivor).unwrap();
    let away = cluster.nodes.remove_entry(&other).unwrap();
    cluster.wait(5_500);
    let at = cluster.open(survivor);
    let reply = cluster.begin(at, commit(Some("t")));
    cluster.wait(1_000);
    assert_eq!(cluster.answer(survivor, reply), None);
    cluster.nodes.extend([away]);
    cluster.connect_all();
    cluster.wait(2_000);
    let Some(Answer::Errors(errors)) = cluster.answer(survivor, reply) else { panic!("no errors") };
    assert_eq!(errors[0].tag, ErrorTag::OperationFailed, "{errors:?}");
    cluster.check_running("");
}

/// Only the absent member knows the full age of the confirmed commit. The others have started again
/// since then.
#[test]
#[ignore = "slow"]
fn a_confirmation_waits_until_the_age_is_known() {
    for comes_back in [true, false] {
        let mut cluster = Cluster::new(3);
        let at = cluster.open(1);
        cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("tried")));
        cluster.ok(at, confirmed(60, Some("t"), None));
        let (_, away) = cluster.nodes.remove_entry(&3).unwrap();
        for (id, log) in cluster.cut_power() {
            cluster.restart(id, 2, log);
        }
        cluster.connect_all();
        cluster.wait(2_000);
        let leader = cluster.leader();
        let at = cluster.open(leader);
        let reply = cluster.begin(at, commit(Some("t")));
        cluster.wait(1_000);
        assert_eq!(cluster.answer(leader, reply), None);
        if comes_back {
            cluster.nodes.insert(3, away);
            cluster.connect_all();
        }
        cluster.wait(START_WAIT_MS);
        let answer = cluster.answer(leader, reply);
        assert_eq!(answer == Some(Answer::Ok), comes_back, "{answer:?}");
        assert!(answer.is_some());
        cluster.check_running(if comes_back { "a=tried" } else { "" });
    }
}

/// One of the sessions holds a lock that a session on another member needs. An operator there can
/// end the first session by its id.
#[test]
fn sessions_that_opened_without_a_leader_have_different_ids() {
    let mut cluster = Cluster::new(3);
    let logs = cluster.cut_power();
    for (id, log) in logs {
        cluster.restart(id, 2, log);
    }
    cluster.wait(START_WAIT_MS + 20);
    let sessions = ALL.map(|id| cluster.open(id));
    let ids: BTreeSet<_> = sessions.iter().map(|(_, session)| session.id).collect();
    assert_eq!(ids.len(), 3, "{sessions:?}");
    cluster.connect_all();
    cluster.wait(2_000);
    let [first, second, _] = sessions;
    cluster.ok(first, Request::Lock { target: Datastore::Running });
    assert_eq!(
        cluster.error(second, Request::Lock { target: Datastore::Running }).tag,
        ErrorTag::LockDenied
    );
    cluster.ok(second, Request::KillSession { session: first.1.id });
    assert_eq!(cluster.nodes[&1].ends, [(first.1.id, EndCause::Killed(Some(second.1.id)))]);
    cluster.ok(second, Request::Lock { target: Datastore::Running });
}

/// New session-ids come from the log. Operators must be able to open sessions without them,
/// especially when there is no majority.
#[test]
#[ignore = "slow"]
fn sessions_can_be_opened_for_as_long_as_there_is_no_majority() {
    let mut cluster = Cluster::new(3);
    cluster.nodes.retain(|id, _| *id == 1);
    cluster.lose(2);
    cluster.lose(3);
    for _ in 0..4 * SESSION_ID_BLOCK {
        let at = cluster.open(1);
        cluster.send(1, SessionEvent::Ended(at.1));
    }
}

/// The connection reports the end of the session once more, after the answer to `<close-session>`.
/// This late report would end a new session with the same id.
#[test]
#[ignore = "slow"]
fn the_id_of_a_closed_session_is_not_reused_while_its_connection_exists() {
    let mut cluster = Cluster::new(3);
    cluster.nodes.retain(|id, _| *id == 1);
    cluster.lose(2);
    cluster.lose(3);
    let open_early = |cluster: &mut Cluster| loop {
        let at = cluster.open(1);
        if at.1.id.0 >= FIRST_EARLY_ID {
            return at;
        }
        cluster.send(1, SessionEvent::Ended(at.1));
    };
    let closed = open_early(&mut cluster);
    cluster.ok(closed, Request::CloseSession);
    let mut given = Vec::new();
    for _ in 1..EARLY_SESSION_IDS {
        let at = open_early(&mut cluster);
        given.push(at.1.id);
        cluster.send(1, SessionEvent::Ended(at.1));
    }
    assert!(given.is_sorted_by(|one, next| one < next), "the ids ascend");
    let next = open_early(&mut cluster);
    assert_ne!(next.1.id, closed.1.id, "the connection still exists");
    cluster.send(1, SessionEvent::Ended(closed.1));
    cluster.send(1, SessionEvent::Ended(next.1));
    let last = (0..EARLY_SESSION_IDS).map(|_| {
        let at = open_early(&mut cluster);
        cluster.send(1, SessionEvent::Ended(at.1));
        at.1.id
    });
    assert!(last.into_iter().any(|id| id == closed.1.id), "the id is free again");
}

#[test]
fn the_wait_for_a_leader_begins_after_a_slow_replay() {
    let mut cluster = Cluster::with_participant();
    let mut logs = cluster.cut_power();
    cluster.restart(1, 2, logs.remove(&1).unwrap());

    let now = cluster.now();
    drop(cluster.nodes.get_mut(&1).unwrap().agent.take_effects(now));
    cluster.clock_ms += 2 * START_WAIT_MS;
    cluster.settle();

    cluster.wait(START_WAIT_MS - 20);
    assert!(!cluster.nodes[&1].ready);
    cluster.wait(40);
    assert!(cluster.nodes[&1].ready);
}
