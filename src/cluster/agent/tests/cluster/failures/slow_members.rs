//! Slow members: changes are acknowledged without them, and slow leaders transfer leadership
//! (PROTOCOL ACK, L10).

use crate::agent::member::overload::Measurement;
use crate::agent::tests::cluster::*;
use crate::limits::{ACK_REPORT_MS, ACK_TIMEOUT_MS, LEAD_AT_LEAST_MS};
use quorate_model::base::limits::{SLOW_DISK_MS, SLOW_THREAD_MS};

/// The change is committed, so the reply is ok. It does not promise that every member has applied
/// the change. Operators can see which members are missing.
#[test]
fn a_late_acknowledgement_names_the_members_that_are_missing() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let at = cluster.open(leader);
    let reply = cluster.cluster(at, ClusterRequest::SetPolicy { policy: Policy::FullySynchronous });
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    let (other, silent) = {
        let mut followers = (1..=3).filter(|id| *id != leader);
        (followers.next().unwrap(), followers.next().unwrap())
    };
    let origins = [cluster.open(leader), cluster.open(other)];
    let silent_name = format!("node-{silent}");
    cluster.nodes.remove(&silent);
    for (at, value) in origins.into_iter().zip(["1", "2"]) {
        let edit = cluster.set(Datastore::Running, "b", Some(value));
        let reply = cluster.begin(at, edit);
        cluster.wait(ACK_TIMEOUT_MS - 10);
        assert_eq!(cluster.answer(at.0, reply), None);
        cluster.wait(20);
        assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
        let degraded = &cluster.nodes[&at.0].view.as_ref().unwrap().cluster.ack_degraded;
        assert_eq!((degraded.count, &*degraded.missing), (1, &[silent_name.clone()][..]));
    }
    // Without a leader, it is unknown which members have applied the change.
    let edit = cluster.set(Datastore::Running, "b", Some("3"));
    let reply = cluster.begin(origins[1], edit);
    // A heartbeat states the commit.
    cluster.wait(ACK_TIMEOUT_MS / 2);
    cluster.nodes.remove(&leader);
    cluster.wait(ACK_TIMEOUT_MS + ACK_REPORT_MS);
    assert_eq!(cluster.answer(other, reply), Some(Answer::Ok));
    let degraded = &cluster.nodes[&other].view.as_ref().unwrap().cluster.ack_degraded;
    assert_eq!((degraded.count, degraded.missing.len()), (2, 0));
}

impl Cluster {
    /// Reports this measurement to the node so often that the average follows it.
    fn measure(&mut self, id: u64, measured: Measurement) {
        let agent = &mut self.nodes.get_mut(&id).unwrap().agent;
        (0..30).for_each(|_| agent.measured(measured));
    }

    fn leadership_changes(&self, id: u64) -> u64 {
        self.nodes[&id].agent.ctx.info.leadership_changes
    }
}

const SLOW: Measurement = Measurement::Write(SLOW_DISK_MS * 3 / 2);
const FAST: Measurement = Measurement::Write(1);

#[test]
#[ignore = "slow"]
fn a_slow_leader_transfers_leadership_and_is_not_chosen_while_it_is_slow() {
    for slow in [SLOW, Measurement::Lateness(SLOW_THREAD_MS * 3 / 2)] {
        let mut cluster = Cluster::new(3);
        let first = cluster.leader();
        cluster.measure(first, slow);
        cluster.wait(LEAD_AT_LEAST_MS);
        let second = cluster.leader();
        assert_ne!(second, first);
        // A slow node counts as slow until its average is below half of the limit. So leadership
        // does not go back and forth.
        cluster.measure(first, Measurement::Write(SLOW_DISK_MS * 3 / 4));
        cluster.measure(second, slow);
        cluster.wait(LEAD_AT_LEAST_MS);
        let third = cluster.leader();
        assert!(![first, second].contains(&third), "{third} leads after {first} and {second}");
        let at = cluster.open(first);
        let edit = cluster.set(Datastore::Running, "a", Some("x"));
        cluster.ok(at, edit);
        cluster.check_running("a=x");
    }
}

#[test]
fn if_all_members_are_slow_the_leader_stays_until_one_is_fast() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    (1..=3).for_each(|id| cluster.measure(id, SLOW));
    let changes_before = cluster.leadership_changes(leader);
    cluster.wait(3 * LEAD_AT_LEAST_MS);
    assert_eq!((cluster.leader(), cluster.leadership_changes(leader)), (leader, changes_before));
    let fast = cluster.follower();
    cluster.measure(fast, FAST);
    cluster.wait(1_000);
    assert_eq!(cluster.leader(), fast);
}

#[test]
#[ignore = "slow"]
fn if_no_member_can_hold_the_virtual_addresses_each_one_leads_once() {
    let mut cluster = Cluster::new(3);
    let first = cluster.leader();
    let changes_before = cluster.leadership_changes(first);
    cluster.nodes.values_mut().for_each(|node| node.agent.ctx.parameters.needs_vip_helper = true);
    cluster.wait(30_000);
    // The first leader can still take the others for fit, which gives one more change.
    assert!(matches!(cluster.leadership_changes(first) - changes_before, 3 | 4));
}

#[test]
#[ignore = "slow"]
fn neither_a_single_pause_nor_a_slow_start_causes_a_transfer_of_leadership() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    cluster.nodes.get_mut(&leader).unwrap().agent.measured(Measurement::Lateness(u64::MAX));
    cluster.nodes.get_mut(&leader).unwrap().agent.measured(Measurement::Write(u64::MAX));
    cluster.wait(2 * LEAD_AT_LEAST_MS);
    assert_eq!(cluster.leader(), leader);
    let to = cluster.follower();
    let at = cluster.open(leader);
    let request = ClusterRequest::TransferLeadership { to: Some(format!("node-{to}")) };
    cluster.cluster(at, request);
    cluster.wait(500);
    cluster.measure(to, SLOW);
    cluster.wait(LEAD_AT_LEAST_MS - 1_000);
    assert_eq!(cluster.leader(), to, "the node has led for too short a time");
    cluster.wait(2_000);
    assert_ne!(cluster.leader(), to);
}

/// A leader cannot work with a disk that stores nothing more.
#[test]
fn a_leader_with_a_full_disk_transfers_leadership() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let room = FreeSpace { entry: 1 << 20, ..FreeSpace::NONE };
    cluster.nodes.get_mut(&leader).unwrap().agent.set_free_space(room);
    cluster.wait(LEAD_AT_LEAST_MS);
    assert_ne!(cluster.leader(), leader);
    let at = cluster.open(leader);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    cluster.ok(at, edit);
}

#[test]
fn a_slow_leader_whose_successor_does_not_take_over_steps_down() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let at = cluster.open(leader);
    cluster.wait(LEAD_AT_LEAST_MS);
    let (other, gone) = {
        let mut followers = (1..=3).filter(|id| *id != leader);
        (followers.next().unwrap(), followers.next().unwrap())
    };
    cluster.measure(other, SLOW);
    cluster.wait(100);
    // This node is gone from here on, and the others do not know that yet.
    cluster.nodes.remove(&gone);
    cluster.measure(leader, SLOW);
    let changes_before = cluster.leadership_changes(other);
    cluster.wait(400);
    assert!(cluster.nodes.values().all(|node| node.agent.ctx.leading_term().is_none()));
    cluster.wait(1_500);
    assert!(cluster.leadership_changes(other) > changes_before);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let reply = cluster.begin(at, edit);
    cluster.wait(500);
    assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
}

/// After a planned restart, writers do not wait for an election, even if this node has led only for
/// a short time.
#[test]
fn a_leader_transfers_leadership_before_it_shuts_down() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let changes = cluster.leadership_changes(leader);
    cluster.nodes.get_mut(&leader).unwrap().agent.prepare_to_end();
    assert!(!cluster.nodes[&leader].agent.may_shut_down());
    cluster.wait(100);
    assert!(cluster.nodes[&leader].agent.may_shut_down());
    let next = cluster.leader();
    assert_ne!(next, leader);
    assert_eq!(cluster.leadership_changes(next), changes + 1, "there was a time without a leader");
    let mut alone = Cluster::new(1);
    alone.nodes.get_mut(&1).unwrap().agent.prepare_to_end();
    assert!(alone.nodes[&1].agent.may_shut_down());
}

#[test]
fn a_leader_without_a_possible_successor_may_shut_down_at_once() {
    let mut cluster = Cluster::new(2);
    let leader = cluster.leader();
    cluster.kill(cluster.follower());
    cluster.nodes.get_mut(&leader).unwrap().agent.prepare_to_end();
    cluster.wait(20);
    assert!(cluster.nodes[&leader].agent.may_shut_down());
}

/// A leader that found no successor earlier must search again when it shuts down.
#[test]
fn a_leader_that_found_no_successor_searches_again_when_it_shuts_down() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    (1..=3).for_each(|id| cluster.measure(id, SLOW));
    cluster.wait(2 * LEAD_AT_LEAST_MS);
    assert_eq!(cluster.leader(), leader);
    let next = cluster.follower();
    cluster.measure(next, FAST);
    cluster.nodes.get_mut(&leader).unwrap().agent.prepare_to_end();
    assert!(!cluster.nodes[&leader].agent.may_shut_down());
    cluster.wait(1_000);
    assert!(cluster.nodes[&leader].agent.may_shut_down());
    assert_eq!(cluster.leader(), next);
}

#[test]
fn members_whose_threads_are_late_wait_longer_for_a_silent_leader() {
    for (late_ms, waits) in [(1, false), (90, true)] {
        let mut cluster = Cluster::new(3);
        let leader = cluster.leader();
        (1..=3).for_each(|id| cluster.measure(id, Measurement::Lateness(late_ms)));
        cluster.nodes.remove(&leader);

        cluster.wait(1_000);
        assert_eq!(cluster.nodes.values().all(|node| !node.agent.is_leader()), waits);
        cluster.wait(10_000);
        assert_ne!(cluster.leader(), leader);
    }
}
