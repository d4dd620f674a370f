//! `<kill-session>` for a session on another node (PROTOCOL F26).

use crate::agent::tests::cluster::*;
use crate::limits::{LEASE_MS, SESSION_QUERY_MS};
use crate::replication::state::early_session_ids;

#[test]
fn a_session_is_killed_from_another_node() {
    let mut cluster = Cluster::new(3);
    let (one, two) = (cluster.open(1), cluster.open(2));
    cluster.ok(one, Request::Lock { target: Datastore::Running });
    cluster.ok(two, Request::KillSession { session: one.1.id });
    assert_eq!(cluster.nodes[&1].ends, [(one.1.id, EndCause::Killed(Some(two.1.id)))]);
    cluster.ok(two, Request::Lock { target: Datastore::Running });
    // The first session has ended, the second one was never opened, and the third id belongs to no
    // member.
    for id in [one.1.id, SessionId(one.1.id.0 + 1), SessionId(1 << 30)] {
        let unknown = Request::KillSession { session: id };
        assert_eq!(cluster.error(two, unknown).tag, ErrorTag::InvalidValue, "{id}");
    }
}

/// The node cannot answer whether the session is open. This must not prevent the end of the
/// session.
#[test]
fn a_session_on_a_frozen_or_disconnected_node_is_killed_through_the_log() {
    for is_lost in [false, true] {
        let mut cluster = Cluster::new(3);
        let (victim, killer) = {
            let (leader, follower) = (cluster.leader(), cluster.follower());
            (cluster.open(follower), cluster.open(leader))
        };
        cluster.ok(victim, Request::Lock { target: Datastore::Running });
        let away = cluster.nodes.remove(&victim.0).unwrap();
        let kill = Request::KillSession { session: victim.1.id };
        let reply = cluster.begin(killer, kill.clone());
        assert_eq!(cluster.answer(killer.0, reply), None, "the node is asked first");
        if is_lost {
            cluster.lose(victim.0);
        } else {
            cluster.wait(SESSION_QUERY_MS + 10);
        }
        assert_eq!(cluster.answer(killer.0, reply), Some(Answer::Ok));
        // The read lease of the missing node must end first.
        let reply = cluster.begin(killer, Request::Lock { target: Datastore::Running });
        cluster.wait(2 * LEASE_MS);
        assert_eq!(cluster.answer(killer.0, reply), Some(Answer::Ok));
        assert_eq!(
            cluster.error(killer, kill).tag,
            ErrorTag::InvalidValue,
            "the session has ended"
        );
        cluster.nodes.insert(victim.0, away);
        cluster.connect_all();
        cluster.wait(1_000);
        assert_eq!(
            cluster.nodes[&victim.0].ends,
            [(victim.1.id, EndCause::Killed(Some(killer.1.id)))]
        );
    }
}

#[test]
fn only_one_of_two_clients_kills_a_session_on_a_frozen_node() {
    let mut cluster = Cluster::new(3);
    let victim = {
        let follower = cluster.follower();
        cluster.open(follower)
    };
    let leader = cluster.leader();
    let killers = [cluster.open(leader), cluster.open(leader)];
    cluster.nodes.remove(&victim.0);
    let kill = Request::KillSession { session: victim.1.id };
    let replies = killers.map(|killer| cluster.begin(killer, kill.clone()));
    cluster.wait(SESSION_QUERY_MS + 10);
    let answers = replies.map(|reply| cluster.answer(leader, reply));
    let [Some(Answer::Ok), Some(Answer::Errors(errors))] = answers else { panic!("{answers:?}") };
    assert_eq!(errors[0].tag, ErrorTag::InvalidValue);
}

#[test]
fn a_session_id_that_was_killed_before_its_use_is_skipped() {
    let mut cluster = Cluster::new(3);
    let (leader, away) = (cluster.leader(), cluster.follower());
    let (open, killer) = (cluster.open(away), cluster.open(leader));
    let node = cluster.nodes.remove(&away).unwrap();
    cluster.lose(away);
    let next = SessionId(open.1.id.0 + 1);
    cluster.ok(killer, Request::KillSession { session: next });
    cluster.nodes.insert(away, node);
    cluster.connect_all();
    cluster.wait(100);
    let session = cluster.open(away);
    assert_eq!(session.1.id.0, next.0 + 1);
    cluster.ok(session, Request::Lock { target: Datastore::Running });
}

/// The member may have opened the session after a start that the log does not know of. An entry in
/// the log would then end another session.
#[test]
fn a_session_that_was_opened_without_a_leader_is_killed_only_if_its_member_answers() {
    let mut cluster = Cluster::new(3);
    let (away, killer) = (cluster.follower(), cluster.open(cluster.leader()));
    let id = SessionId(*early_session_ids(Incarnation(away)).start());
    let kill = Request::KillSession { session: id };
    let node = cluster.nodes.remove(&away).unwrap();
    let reply = cluster.begin(killer, kill.clone());
    assert_eq!(cluster.answer(killer.0, reply), None, "the node is asked first");
    cluster.wait(SESSION_QUERY_MS + 10);
    let answer = cluster.answer(killer.0, reply);
    let Some(Answer::Errors(errors)) = answer else { panic!("{answer:?}") };
    assert_eq!(errors[0].tag, ErrorTag::OperationFailed);
    cluster.lose(away);
    assert_eq!(cluster.error(killer, kill.clone()).tag, ErrorTag::OperationFailed);
    cluster.nodes.insert(away, node);
    cluster.connect_all();
    cluster.wait(1_000);
    assert_eq!(cluster.error(killer, kill).tag, ErrorTag::InvalidValue, "the member answers");
}
