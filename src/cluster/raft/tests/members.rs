//! Tests of membership changes, one by one and by joint consensus.

use super::*;

/// Adds nodes as learners. Member 1 is the leader.
fn add_learners(cluster: &mut TestCluster, ids: [u64; 2]) {
    for id in ids {
        propose_change(cluster, 1, RoleChange::Learner(Incarnation(id))).unwrap();
        cluster.settle();
        cluster.compact(1);
        cluster.add(config(id, &[]));
        cluster.tick_all(20);
    }
}

/// Proposes a joint change that makes both nodes voters. Member 1 is the leader.
fn enter_joint(cluster: &mut TestCluster, ids: [u64; 2]) {
    let term = cluster.node(1).term();
    let roles = ids.map(|id| RoleChange::Voter(Incarnation(id))).to_vec();
    let enter = MembershipChange::EnterJoint { roles, context: Vec::new() };
    cluster.node(1).propose_membership(term, &enter).unwrap();
}

#[test]
fn members_are_added_promoted_and_removed() {
    let mut cluster = TestCluster::led_by_one(&[1, 2, 3]);
    cluster.compact(1);
    cluster.add(config(4, &[]));
    let index = propose_change(&mut cluster, 1, RoleChange::Learner(Incarnation(4))).unwrap();
    let pending = propose_change(&mut cluster, 1, RoleChange::Removed(Incarnation(3)));
    assert_eq!(pending, Err(MembershipError::Pending));
    cluster.settle();
    let CommittedEntry::Membership(change) = &cluster.log[&index].entry else { panic!() };
    assert_eq!(change.context(), b"context");
    // The leader's snapshot is older than the membership of node 4, so node 4 waits for a newer
    // one.
    cluster.tick_all(20);
    assert_eq!(cluster.node(4).last_index(), LogIndex(0));
    assert!(cluster.node(1).take_snapshot_wanted());
    cluster.compact(1);
    cluster.tick_all(20);
    assert_eq!(cluster.node(4).conf_state(), cluster.node(1).conf_state());
    assert_eq!(cluster.node(4).conf_state().learners, [Incarnation(4)]);
    assert!(!cluster.node(4).is_voter());
    assert_eq!(cluster.node(1).matched(Incarnation(4)), Some(cluster.node(1).last_index()));

    propose_change(&mut cluster, 1, RoleChange::Voter(Incarnation(4))).unwrap();
    cluster.settle();
    cluster.tick_all(4);
    assert!(cluster.node(4).is_voter());
    let term = cluster.node(1).term();
    let replace = MembershipChange::EnterJoint {
        roles: vec![
            RoleChange::Removed(Incarnation(2)),
            RoleChange::Learner(Incarnation(3)),
            RoleChange::Learner(Incarnation(5)),
        ],
        context: Vec::new(),
    };
    cluster.node(1).propose_membership(term, &replace).unwrap();
    cluster.settle();
    let state = cluster.node(1).conf_state();
    assert!(state.is_joint());
    assert_eq!(state.learners_next, [Incarnation(3)]);
    let second = cluster.node(1).propose_membership(term, &replace);
    assert!(matches!(second, Err(MembershipError::Impossible(_))));
    cluster.tick_all(50);
    assert!(
        cluster.node(1).conf_state().is_joint(),
        "a joint configuration must not end by itself"
    );
    let leave = MembershipChange::LeaveJoint { context: Vec::new() };
    cluster.node(1).propose_membership(term, &leave).unwrap();
    cluster.settle();
    let state = cluster.node(1).conf_state();
    assert_eq!(state.voters, [Incarnation(1), Incarnation(4)]);
    assert_eq!(state.learners, [Incarnation(3), Incarnation(5)]);
    let again = cluster.node(1).propose_membership(term, &leave);
    assert!(matches!(again, Err(MembershipError::Impossible(_))));
}

/// Two learners become voters by a joint change. Before it ends, several members restart one after
/// the other, and one member receives a snapshot.
#[test]
fn a_joint_configuration_survives_restarts_and_snapshots() {
    let mut cluster = TestCluster::led_by_one(&[1, 2, 3]);
    let joint = |cluster: &mut TestCluster, id: u64| cluster.node(id).conf_state().voters_outgoing;
    add_learners(&mut cluster, [4, 5]);
    // Member 5 does not receive the change, so it falls behind the leader's log.
    cluster.cut.push(Incarnation(5));
    enter_joint(&mut cluster, [4, 5]);
    cluster.settle();
    cluster.propose(1, b"while it is joint");
    cluster.settle();
    let before = [1, 2, 3].map(Incarnation).to_vec();
    assert_eq!(joint(&mut cluster, 1), before);
    cluster.compact(1);
    cluster.cut.clear();
    cluster.tick_all(30);
    assert_eq!(
        joint(&mut cluster, 5),
        before,
        "the joint configuration must come with the snapshot"
    );
    for id in [1, 2, 5] {
        cluster.restart(id);
        cluster.tick_all(60);
        assert_eq!(joint(&mut cluster, id), before, "after a restart of {id}");
    }
    let leader = cluster.leader().unwrap();
    let term = cluster.node(leader).term();
    let leave = MembershipChange::LeaveJoint { context: Vec::new() };
    cluster.node(leader).propose_membership(term, &leave).unwrap();
    cluster.tick_all(20);
    for id in 1..=5 {
        let state = cluster.node(id).conf_state();
        assert_eq!((state.voters.len(), state.is_joint()), (5, false), "{id}");
    }
}

/// While member 1 does not know of the joint change, it can elect itself alone. Each run restarts
/// it after a different number of steps, and the others continue.
#[test]
fn a_former_single_voter_does_not_decide_alone_after_a_joint_change() {
    let mut outcomes = [0, 0];
    for steps in 0..16 {
        let mut cluster = TestCluster::led_by_one(&[1]);
        add_learners(&mut cluster, [2, 3]);
        enter_joint(&mut cluster, [2, 3]);
        for _ in 0..steps {
            cluster.drive(1);
            leave_joint(&mut cluster, 1);
            if !cluster.write_one(1)
                && let Some(packet) = cluster.network.pop_front()
            {
                cluster.deliver(&packet).unwrap();
                cluster.finish(2);
                cluster.finish(3);
            }
        }
        cluster.network.clear();
        cluster.restart(1);
        for _ in 0..8 {
            cluster.tick_all(20);
            if let Some(leader) = cluster.leader() {
                leave_joint(&mut cluster, leader);
            }
        }
        let state = cluster.node(1).conf_state();
        assert!(!state.is_joint(), "after {steps} steps: {state:?}");
        assert!([2, 3].iter().all(|id| cluster.node(*id).conf_state() == state));
        outcomes[usize::from(state.voters.len() == 3)] += 1;
    }
    assert!(
        outcomes.iter().all(|times| *times > 0),
        "the change must be lost in some runs and succeed in others: {outcomes:?}"
    );
}

fn leave_joint(cluster: &mut TestCluster, id: u64) {
    let node = cluster.node(id);
    if node.conf_state().is_joint() && !node.has_pending_membership() {
        let leave = MembershipChange::LeaveJoint { context: Vec::new() };
        // If this node is not the leader any more, another one proposes it.
        drop(node.propose_membership(node.term(), &leave));
    }
}

/// A cluster of two members loses one of them. If the leader then crashed before the commit index
/// was durable, it could never commit the change again, because that would need the removed member.
#[test]
fn a_committed_membership_change_is_durable_before_others_learn_of_it() {
    let mut cluster = TestCluster::led_by_one(&[1, 2]);
    propose_change(&mut cluster, 1, RoleChange::Removed(Incarnation(2))).unwrap();
    let term = cluster.node(1).term();
    let written = cluster.node(1).ready().unwrap();
    let leader = cluster.node(1);
    leader.persisted(written.number);
    let frames: Vec<_> = written.messages.into_iter().map(|message| message.frame).collect();
    let follower = cluster.node(2);
    frames.iter().for_each(|frame| follower.step(Incarnation(1), frame, Vec::new()).unwrap());
    let ready = follower.ready().unwrap();
    follower.persisted(ready.number);
    let mut answers = ready.persisted_messages;
    while let Some(ready) = follower.ready() {
        answers.extend(ready.messages);
    }
    let leader = cluster.node(1);
    for answer in &answers {
        leader.step(Incarnation(2), &answer.frame, Vec::new()).unwrap();
    }
    let ready = leader.ready().unwrap();
    assert!(matches!(ready.committed[0].entry, CommittedEntry::Membership(_)), "{ready:?}");
    assert_eq!((ready.sync, ready.messages.len()), (WaitForSync::Yes, 0));
    assert!(
        !ready.persisted_messages.is_empty(),
        "the follower must learn of the change afterwards"
    );
    assert_eq!(leader.term(), term);
}

#[test]
fn impossible_changes_are_not_proposed() {
    let mut cluster = TestCluster::led_by_one(&[1, 2, 3]);
    let last = cluster.node(1).last_index();
    for role in [RoleChange::Removed(Incarnation(1)), RoleChange::Learner(Incarnation(1))] {
        assert_eq!(propose_change(&mut cluster, 1, role), Err(MembershipError::OwnRole));
    }
    let nobody = propose_change(&mut cluster, 1, RoleChange::Voter(Incarnation(0)));
    assert!(matches!(nobody, Err(MembershipError::Impossible(_))));
    let elsewhere = propose_change(&mut cluster, 2, RoleChange::Removed(Incarnation(3)));
    assert_eq!(elsewhere, Err(MembershipError::NotLeader));
    let change = simple(RoleChange::Removed(Incarnation(3)));
    let other_term = cluster.node(1).propose_membership(Term(9), &change);
    assert_eq!(other_term, Err(MembershipError::NotLeader));
    assert_eq!(cluster.node(1).last_index(), last);
}
