//! Tests of `RaftNode::request_snapshot`.

use crate::raft::MessageKind;
use crate::raft::test_cluster::TestCluster;
use quorate_model::base::ids::{Incarnation, LogIndex};

/// Lets `requester` request a snapshot after each of its events, as an agent does. Returns whether it
/// succeeds.
fn requests(cluster: &mut TestCluster, requester: u64) -> bool {
    let mut is_requested = false;
    for _ in 0..200 {
        for id in cluster.ids() {
            cluster.node(id).tick();
        }
        is_requested |= cluster.node(requester).request_snapshot();
        loop {
            for id in cluster.ids() {
                cluster.finish(id);
            }
            let Some(packet) = cluster.network.pop_front() else { break };
            cluster.deliver(&packet).unwrap();
            is_requested |= cluster.node(requester).request_snapshot();
        }
    }
    is_requested
}

/// Member 1 proposes an entry that only `receiver` receives, restarts, and wins the next election.
/// `keeps` says whether it still has the entry.
fn with_an_open_entry(members: &[u64], receiver: u64, keeps: bool) -> TestCluster {
    let mut cluster = TestCluster::led_by_one(members);
    cluster.tick_all(4);
    cluster.propose(1, b"open");
    cluster.drive(1);
    for packet in std::mem::take(&mut cluster.network) {
        if packet.message.to == Incarnation(receiver) {
            cluster.deliver(&packet).unwrap();
        }
    }
    cluster.finish(receiver);
    if keeps {
        cluster.finish(1);
    }
    cluster.network.clear();
    cluster.restart(1);
    assert_eq!(cluster.node(1).last_index(), LogIndex(1 + u64::from(keeps)));
    cluster.node(2).forget_leader();
    cluster.node(1).campaign();
    cluster
}

#[test]
fn a_member_requests_a_snapshot_after_a_new_leader_has_replaced_its_last_entry() {
    let mut cluster = with_an_open_entry(&[1, 2, 3], 3, false);
    assert!(requests(&mut cluster, 3));
}

/// The next leader can commit nothing without this member.
#[test]
fn a_cluster_of_two_commits_before_a_member_requests_a_snapshot() {
    let mut cluster = with_an_open_entry(&[1, 2], 2, true);
    assert!(requests(&mut cluster, 2));
}

/// The next entry does not fit on the disk of member 3, and a snapshot would be smaller.
#[test]
fn a_member_without_room_requests_a_snapshot_from_a_later_leader() {
    for changes_leader in [false, true] {
        let mut cluster = TestCluster::led_by_one(&[1, 2, 3]);
        cluster.tick_all(4);
        cluster.node(3).set_free_bytes(1000);
        cluster.propose(1, &[7; 5000]);
        cluster.settle();
        cluster.tick_all(4);
        assert!(cluster.node(3).lacks_space());
        if changes_leader {
            cluster.node(1).transfer_leader(Incarnation(2)).unwrap();
            cluster.settle();
            assert_eq!(cluster.leader(), Some(2));
        }
        cluster.tick_all(20);
        assert!(cluster.node(3).request_snapshot(), "{changes_leader}");
    }
}

/// A leader needs answers to its heartbeats before it answers reads.
#[test]
fn a_leader_answers_reads_while_a_requested_snapshot_does_not_arrive() {
    let mut cluster = TestCluster::led_by_one(&[1, 2]);
    cluster.tick_all(3);
    assert!(cluster.node(2).request_snapshot());
    cluster.node(1).read_index(b"read".to_vec()).unwrap();
    let mut lost = 0;
    for _ in 0..50 {
        for id in [1, 2] {
            cluster.node(id).tick();
            cluster.finish(id);
        }
        let Some(packet) = cluster.network.pop_front() else { continue };
        if let MessageKind::Snapshot(_) = packet.message.kind {
            cluster.lose(&packet);
            lost += 1;
        } else {
            cluster.deliver(&packet).unwrap();
        }
        if cluster.node(1).take_snapshot_wanted() {
            cluster.compact(1);
        }
    }
    assert!(lost > 1);
    assert_eq!(cluster.member(1).read_states.len(), 1);
}
