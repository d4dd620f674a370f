//! An ok that does not wait until members without clients have applied the change.

use crate::agent::input::Input;
use crate::agent::tests::cluster::*;
use crate::limits::{RAFT_LARGE_BYTES, RECEIPT_PAUSE_MS};
use crate::replication::state::web_logins::WebLoginChange;

/// Returns a cluster, a session on its leader, and a follower.
fn start() -> (Cluster, At, u64) {
    let mut cluster = Cluster::empty().with_members(3, |_| Vec::new());
    let at = cluster.open(cluster.leader());
    let follower = cluster.follower();
    cluster.defers_commits = true;
    announce_receipts(&mut cluster, at);
    (cluster, at, follower)
}

/// Lets the leader learn who gives receipts. Until the first one, it sends `Stored`.
fn announce_receipts(cluster: &mut Cluster, at: At) {
    let edit = cluster.set(Datastore::Running, "a", Some("0"));
    cluster.begin(at, edit);
    cluster.wait(10);
}

/// Commits a value. Returns whether the ok came before the follower had it. Then that must not read.
#[track_caller]
fn is_ahead_of(cluster: &mut Cluster, at: At, follower: u64, value: &str) -> bool {
    let edit = cluster.set(Datastore::Running, "a", Some(value));
    let reply = cluster.begin(at, edit);
    let early = cluster.answer(at.0, reply);
    let expected = format!("a={value}");
    let is_ahead = early.is_some() && cluster.running(follower) != expected;
    assert_eq!(cluster.may_read(follower), !is_ahead);

    cluster.wait(10);
    assert_eq!(early.or_else(|| cluster.answer(at.0, reply)), Some(Answer::Ok));
    cluster.check_running(&expected);
    assert!(cluster.may_read(follower));
    is_ahead
}

#[test]
fn only_a_member_without_sessions_gives_receipts() {
    let (mut cluster, at, follower) = start();
    assert!(is_ahead_of(&mut cluster, at, follower, "1"));

    let (_, session) = cluster.open(follower);
    assert!(!is_ahead_of(&mut cluster, at, follower, "2"));

    cluster.send(follower, SessionEvent::Ended(session));
    announce_receipts(&mut cluster, at);
    assert!(is_ahead_of(&mut cluster, at, follower, "3"));
}

#[test]
#[ignore = "slow"]
fn a_read_without_a_session_stops_the_receipts_for_a_while() {
    let (mut cluster, at, follower) = start();
    let now = cluster.now();
    cluster.nodes.get_mut(&follower).unwrap().agent.handle_input(now, Input::SessionlessRead);

    cluster.wait(RECEIPT_PAUSE_MS - 100);
    assert!(!is_ahead_of(&mut cluster, at, follower, "1"));
    cluster.wait(100);
    announce_receipts(&mut cluster, at);
    assert!(is_ahead_of(&mut cluster, at, follower, "2"));
}

#[test]
fn long_entries_earlier_levels_and_the_strictest_policy_get_no_receipts() {
    let (mut cluster, at, follower) = start();
    assert!(!is_ahead_of(&mut cluster, at, follower, &"x".repeat(RAFT_LARGE_BYTES)));

    let policy = Policy::FullySynchronous;
    let reply = cluster.cluster(at, ClusterRequest::SetPolicy { policy });
    cluster.wait(10);
    assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
    assert!(!is_ahead_of(&mut cluster, at, follower, "1"));
}

#[test]
fn the_next_leader_commits_what_a_receipt_covers() {
    let (mut cluster, at, follower) = start();
    let edit = cluster.set(Datastore::Running, "a", Some("1"));
    cluster.ok(at, edit);
    cluster.kill(at.0);

    for _ in 0..100 {
        assert!(!cluster.may_read(follower) || cluster.running(follower) == "a=1");
        cluster.wait(10);
    }
    assert!(cluster.may_read(follower));
}

#[test]
fn a_leader_with_damaged_data_gets_no_receipts() {
    let (mut cluster, at, _) = start();
    cluster.corrupt(at.0);
    let other = cluster.open(at.0);

    let replies = [(at, "1"), (other, "2")].map(|(at, value)| {
        let edit = cluster.set(Datastore::Running, "a", Some(value));
        cluster.begin(at, edit)
    });
    cluster.wait(10);
    assert!(replies.iter().all(|reply| cluster.answer(at.0, *reply) != Some(Answer::Ok)));
}

#[test]
fn a_change_of_logins_gets_no_receipt() {
    let (mut cluster, at, follower) = start();
    let change = WebLoginChange::EndAllOf("ann".to_owned());
    let reply = cluster.send(at.0, SessionEvent::Logins(change));
    assert_eq!(cluster.answer(at.0, reply), None);

    cluster.wait(10);
    assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
    assert!(cluster.nodes[&follower].agent.ctx.state.web_logins.epochs.contains_key("ann"));
}

#[test]
fn each_step_of_a_confirmed_commit_is_applied_everywhere_before_its_ok() {
    let (mut cluster, at, follower) = start();
    cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("1")));

    for step in [confirmed(3, None, None), confirmed(9, None, None), commit(None)] {
        cluster.ok(at, step);
        let timers = [at.0, follower].map(|id| cluster.nodes[&id].agent.ctx.confirm_timer);
        assert_eq!(timers[0], timers[1]);
    }
}
