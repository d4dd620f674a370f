//! Members that hear of a takeover (PROTOCOL T8 to T11).

use crate::agent::input::Input;
use crate::agent::tests::cluster::*;
use crate::limits::TAKEOVER_WAIT_MS;
use crate::replication::lineage::fork::{Fork, content_digest};
use quorate_model::state::cluster::split::OtherCluster;

/// Returns the fork of a takeover by this member.
fn fork_at(cluster: &Cluster, id: u64) -> Fork {
    let ctx = &cluster.nodes[&id].agent.ctx;
    Fork {
        lineage: ctx.parameters.lineage,
        survivor: Incarnation(id),
        last: ctx.node.last_position(),
        content: content_digest(&ctx.state, &cluster.schema),
    }
}

/// Returns two members that have elected a leader since the third one has taken over.
fn after_takeover() -> (Cluster, Fork) {
    let mut cluster = Cluster::new(3);
    let survivor = cluster.leader();
    cluster.set_a(survivor, "1");

    let fork = fork_at(&cluster, survivor);
    cluster.kill(survivor);
    cluster.wait(2000);
    (cluster, fork)
}

fn takeover_input(fork: Fork) -> Input {
    Input::TakenOver { by: fork.survivor, fork: Some(fork), other_cluster: None }
}

/// Checks whether a member leaves after this input. If it stays, it must report the other side.
#[track_caller]
fn check(cluster: &mut Cluster, id: u64, input: Input, leaves: bool) {
    let now = cluster.now();
    let agent = &mut cluster.nodes.get_mut(&id).unwrap().agent;
    agent.handle_input(now, input);

    assert_eq!(agent.ctx.effects.next_start.is_some(), leaves);
    assert_eq!(agent.view().cluster.foreign_members.is_empty(), leaves);
}

#[test]
fn an_election_does_not_count_as_a_change_that_a_member_must_keep() {
    let (mut cluster, fork) = after_takeover();
    let leader = cluster.leader();
    check(&mut cluster, leader, takeover_input(fork), true);
}

#[test]
fn members_with_a_later_change_go_on() {
    let (mut cluster, fork) = after_takeover();
    cluster.set_a(cluster.leader(), "2");
    for id in [cluster.leader(), cluster.follower()] {
        check(&mut cluster, id, takeover_input(fork), false);
    }

    cluster.set_a(cluster.follower(), "3");
    cluster.check_running("a=3");
}

#[test]
#[ignore = "slow"]
fn a_change_of_the_cluster_counts_too() {
    let (mut cluster, fork) = after_takeover();
    let leader = cluster.leader();
    cluster.at_console(leader, ClusterRequest::SetPolicy { policy: Policy::Majority });
    check(&mut cluster, leader, takeover_input(fork), false);
}

#[test]
fn an_acknowledged_change_counts_before_it_is_applied() {
    let (mut cluster, fork) = after_takeover();
    let at = cluster.open(cluster.leader());
    let follower = cluster.follower();
    // The first receipt tells the leader that the follower needs no `Stored`.
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("0")));
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("1")));
    cluster.defers_commits = true;
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("2")));

    assert_eq!(cluster.running(follower), "a=1");
    check(&mut cluster, follower, takeover_input(fork), false);
}

#[test]
fn a_member_stays_if_the_survivor_has_no_record_of_its_takeover() {
    let (mut cluster, fork) = after_takeover();
    let leader = cluster.leader();
    let input = Input::TakenOver { by: fork.survivor, fork: None, other_cluster: None };
    check(&mut cluster, leader, input, false);
}

#[test]
#[ignore = "slow"]
fn a_connected_member_with_a_newer_change_does_not_follow() {
    let mut cluster = Cluster::new(5);
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=5).filter(|id| *id != leader).collect();
    let &[behind, ahead, third, fourth] = &*others else { panic!("five members") };
    cluster.cut = vec![[leader, behind]];
    let at = cluster.open(leader);
    cluster.begin(at, cluster.set(Datastore::Running, "a", Some("1")));
    for lost in [third, fourth, leader] {
        cluster.kill(lost);
    }
    cluster.wait(TAKEOVER_WAIT_MS);

    let now = cluster.now();
    let follow = |by| Input::Peer(Incarnation(by), PeerMessage::FollowTakeover([1; 16]));
    let agent = &mut cluster.nodes.get_mut(&ahead).unwrap().agent;
    agent.handle_input(now, follow(behind));
    agent.on_peer_lost(now, Incarnation(behind));

    let fork = fork_at(&cluster, behind);
    check(&mut cluster, ahead, takeover_input(fork), false);
    check(&mut cluster, behind, follow(ahead), true);
}

#[test]
#[ignore = "slow"]
fn rejoin_is_refused_unless_another_cluster_can_admit_the_node() {
    let rejoin = || ClusterRequest::Rejoin { member: None, is_test: true };
    let meeting = |has_leader| {
        let side = OtherCluster { has_leader, keeps_addresses: false };
        Input::ForeignMember("n9:8830".to_owned(), Some(side))
    };
    let mut cluster = Cluster::new(3);
    cluster.check_refused(1, rejoin(), "nothing to join");

    check(&mut cluster, 1, meeting(false), false);
    cluster.check_refused(1, rejoin(), "has no seeds");
    cluster.nodes.get_mut(&1).unwrap().agent.ctx.parameters.seeds.count = 3;
    cluster.check_refused(1, rejoin(), "has no leader");

    check(&mut cluster, 1, meeting(true), false);
    let Answer::RejoinPlan(plan) = cluster.at_console(1, rejoin()) else { panic!("no plan") };
    assert_eq!(plan.request.address, "n9:8830");
    assert_eq!(cluster.nodes[&1].fatal, None);
}
