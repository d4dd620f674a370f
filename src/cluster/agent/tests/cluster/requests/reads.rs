//! Linearizable reads (PROTOCOL M2).

use crate::agent::tests::cluster::*;
use crate::limits::LEASE_MS;
use crate::replication::message::KeepaliveOk;

const READ: SessionEvent = SessionEvent::Read { wait_ms: 1_000 };

/// With the policy `majority`, an ok does not mean that every node has applied the change. The read
/// lease of a node only proves that the leader has led until then.
#[test]
fn a_linearizable_read_shows_an_acknowledged_change_that_a_leased_read_misses() {
    let mut cluster = Cluster::new(3);
    let (leader, behind) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    let reply = cluster.cluster(at, ClusterRequest::SetPolicy { policy: Policy::Majority });
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    // No message reaches this node for a moment.
    let node = cluster.nodes.remove(&behind).unwrap();
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    cluster.ok(at, edit);
    cluster.nodes.insert(behind, node);
    assert!(cluster.may_read(behind));
    assert_eq!(cluster.running(behind), "");
    let reply = cluster.send(behind, READ);
    cluster.wait(300);
    assert_eq!(cluster.answer(behind, reply), Some(Answer::Ok));
    assert_eq!(cluster.running(behind), "a=x");
}

/// While the node had no read lease, changes were acknowledged without waiting for it.
#[test]
fn a_new_read_lease_counts_only_when_the_node_has_caught_up() {
    let mut cluster = Cluster::new(3);
    let (leader, behind) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    let node = cluster.nodes.remove(&behind).unwrap();
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    cluster.wait(2 * LEASE_MS);
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    cluster.nodes.insert(behind, node);
    let now = cluster.now();
    let raft = &cluster.nodes[&leader].agent.ctx.node;
    let lease = PeerMessage::KeepaliveOk(KeepaliveOk {
        sent: now.monotonic,
        term: raft.term(),
        commit: raft.committed(),
        valid_for_ms: LEASE_MS,
        at: now.monotonic,
        disks_full: Vec::new(),
    });
    cluster.nodes.get_mut(&behind).unwrap().agent.on_peer_message(now, Incarnation(leader), lease);
    cluster.carry_out(behind);
    assert!(!cluster.may_read(behind), "it does not show the change yet");
    cluster.wait(300);
    assert!(cluster.may_read(behind));
    cluster.check_running("a=x");
}

/// A node answers only when it has applied the read index, even if it received the index from the
/// leader earlier.
#[test]
fn every_node_answers_a_read_when_it_has_applied_the_read_index() {
    let mut cluster = Cluster::new(3);
    for id in 1..=3 {
        let reply = cluster.send(id, READ);
        assert_eq!(cluster.answer(id, reply), Some(Answer::Ok), "in one round trip");
    }
    let mut alone = Cluster::new(1);
    let reply = alone.send(1, READ);
    assert_eq!(alone.answer(1, reply), Some(Answer::Ok));
}

#[test]
fn a_minority_refuses_a_linearizable_read_in_time_and_a_new_leader_answers_it() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let (one, other) = {
        let mut followers = (1..=3).filter(|id| *id != leader);
        (followers.next().unwrap(), followers.next().unwrap())
    };
    cluster.kill(leader);
    let reply = cluster.send(one, READ);
    assert_eq!(cluster.answer(one, reply), None);
    cluster.wait(990);
    assert_eq!(cluster.answer(one, reply), Some(Answer::Ok), "the next leader answers");
    cluster.nodes.remove(&other);
    for _ in 0..2 {
        let reply = cluster.send(one, READ);
        cluster.wait(990);
        assert_eq!(cluster.answer(one, reply), None);
        cluster.wait(10);
        assert!(matches!(cluster.answer(one, reply), Some(Answer::Refused(_))));
    }
}

/// The removed member may not know of its removal. It shows old data until its lease is over.
#[test]
fn a_leader_that_is_alone_waits_for_the_lease_of_a_removed_member() {
    let mut cluster = Cluster::new(2);
    let (leader, removed) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.wait(200);
    let member = Some(format!("node-{removed}"));
    let reply = cluster.cluster(at, ClusterRequest::Remove { member });
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let reply = cluster.begin(at, edit);
    assert_eq!(cluster.answer(leader, reply), None);
    cluster.wait(LEASE_MS + LEASE_MS / 100 + 10);
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
}
