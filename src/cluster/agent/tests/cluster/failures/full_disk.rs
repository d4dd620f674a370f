//! A member whose disk has no space for the entries that the leader sends (PROTOCOL M5).

use crate::agent::tests::cluster::*;
use crate::limits::NO_LEADER_WAIT_MS;

#[test]
#[ignore = "slow"]
fn a_member_with_a_full_disk_delays_nobody_and_catches_up_later() {
    let mut cluster = Cluster::new(3);
    let (leader, behind) = (cluster.leader(), cluster.follower());
    let (on_leader, on_behind) = (cluster.open(leader), cluster.open(behind));
    cluster.nodes.get_mut(&behind).unwrap().agent.set_free_space(FreeSpace::NONE);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let early = cluster.begin(on_behind, edit);
    cluster.wait(NO_LEADER_WAIT_MS + 1000);
    let Some(Answer::Errors(errors)) = cluster.answer(behind, early) else { panic!("no error") };
    // The other members have committed the change.
    assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:outcome-unknown"));
    assert!(!cluster.may_read(behind) && cluster.running(behind).is_empty());
    let edit = cluster.set(Datastore::Running, "b", Some("7"));
    cluster.ok(on_leader, edit.clone());
    assert_eq!(cluster.error(on_behind, edit).app_tag.as_deref(), Some("quorate:storage-full"));

    cluster.nodes.get_mut(&behind).unwrap().agent.set_free_space(FreeSpace::ENOUGH);
    cluster.wait(500);
    assert!(cluster.may_read(behind));
    let newest = cluster.running(leader);
    assert!(newest.contains('x') && newest.contains('7'), "{newest}");
    cluster.check_running(&newest);
    let edit = cluster.set(Datastore::Running, "a", Some("y"));
    cluster.ok(on_behind, edit);
}

fn error_of(cluster: &mut Cluster, node: u64, reply: ReplyTo) -> Option<String> {
    let Some(Answer::Errors(errors)) = cluster.answer(node, reply) else { panic!("no error") };
    errors[0].app_tag.clone()
}

/// The leader reaches a majority, but this majority cannot store anything.
#[test]
#[ignore = "slow"]
fn a_member_that_is_away_does_not_make_up_for_a_full_disk() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let others: Vec<u64> = cluster.nodes.keys().copied().filter(|id| *id != leader).collect();
    let (full, lost) = (others[0], others[1]);
    let at = cluster.open(leader);
    cluster.nodes.get_mut(&full).unwrap().agent.set_free_space(FreeSpace::NONE);
    cluster.wait(200);
    cluster.cut = vec![[leader, lost]];
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let early = cluster.begin(at, edit);
    cluster.kill(lost);
    cluster.wait(200);
    let edit = cluster.set(Datastore::Running, "a", Some("y"));
    assert_eq!(cluster.error(at, edit).app_tag.as_deref(), Some("quorate:storage-full"));
    let lost = format!("node-{lost}");
    for request in [
        ClusterRequest::Remove { member: Some(lost) },
        ClusterRequest::TransferLeadership { to: Some(format!("node-{full}")) },
    ] {
        let reply = cluster.cluster(at, request);
        assert_eq!(error_of(&mut cluster, leader, reply).as_deref(), Some("quorate:storage-full"));
    }
    cluster.wait(NO_LEADER_WAIT_MS + 1000);
    let unknown = error_of(&mut cluster, leader, early);
    assert_eq!(unknown.as_deref(), Some("quorate:outcome-unknown"));
}

/// The new leader cannot commit the first entry of its term.
#[test]
#[ignore = "slow"]
fn a_new_leader_knows_that_disks_are_full() {
    let mut cluster = Cluster::new(3);
    let (leader, full) = (cluster.leader(), cluster.follower());
    cluster.nodes.get_mut(&full).unwrap().agent.set_free_space(FreeSpace::NONE);
    let at = cluster.open(leader);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let reply = cluster.begin(at, edit);
    cluster.wait(500);
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    cluster.kill(leader);
    cluster.wait(3000);
    let next = cluster.nodes.keys().copied().find(|id| *id != full).unwrap();
    let at = cluster.open(next);
    let edit = cluster.set(Datastore::Running, "a", Some("y"));
    let reply = cluster.begin(at, edit);
    cluster.wait(NO_LEADER_WAIT_MS + 1000);
    assert_eq!(error_of(&mut cluster, next, reply).as_deref(), Some("quorate:storage-full"));
    let state = cluster.nodes[&next].view.as_ref().unwrap();
    let member = state.cluster.members.iter().find(|member| member.incarnation == full).unwrap();
    assert!(member.disk_full && member.last_contact_ms.unwrap() < 1000, "{member:?}");
}

/// The member was never silent, although the new leader could not commit anything for a long time.
#[test]
#[ignore = "slow"]
fn a_member_keeps_its_locks_while_a_new_leader_waits_for_disk_space() {
    let mut cluster = Cluster::new(3);
    let (leader, full) = (cluster.leader(), cluster.follower());
    let owner = cluster.open(full);
    cluster.ok(owner, Request::Lock { target: Datastore::Running });
    cluster.nodes.get_mut(&full).unwrap().agent.set_free_space(FreeSpace::NONE);
    cluster.kill(leader);
    let lease_ms = cluster.nodes[&full].agent.ctx.parameters.session_lease_ms;
    cluster.wait(lease_ms + 1000);
    cluster.nodes.get_mut(&full).unwrap().agent.set_free_space(FreeSpace::ENOUGH);
    cluster.wait(2000);
    let next = cluster.leader();
    assert!(cluster.nodes[&next].agent.ctx.leading_term().is_some());
    assert_eq!(cluster.nodes[&next].agent.ctx.state.locks.len(), 1);
}
