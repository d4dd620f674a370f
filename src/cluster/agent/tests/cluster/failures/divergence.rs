//! Members that have diverged: how the cluster finds out which data are wrong, and how a member
//! gets the data of the others (PROTOCOL A7, F36).

use crate::agent::tests::cluster::*;
use crate::limits::{DIVERGED_TTL_MS, LEASE_MS, RESYNC_PAUSE_MS};
use quorate_model::state::view::NodePhase;

impl Cluster {
    /// Damages the data of a member in memory: the leaf `b` gets a wrong value.
    pub(in crate::agent::tests::cluster) fn corrupt(&mut self, id: u64) {
        let Request::EditConfig { edit, .. } = self.set(Datastore::Running, "b", Some("wrong"))
        else {
            panic!("an edit")
        };
        let agent = &mut self.nodes.get_mut(&id).unwrap().agent;
        let edited = quorate_model::datastore::apply::apply_edit(
            &self.schema,
            &agent.ctx.state.running.shared,
            &edit,
        );
        agent.ctx.state.running.shared = edited.unwrap().tree;
        if agent.ctx.head.state().is_some() {
            agent.ctx.core.head.begin(agent.ctx.core.state.clone());
        }
    }

    /// Sends a change, and checks that it is acknowledged when the lease of the diverged member is
    /// over.
    #[track_caller]
    fn ok_after_lease(&mut self, at: At, value: &str) {
        let reply = self.begin(at, self.set(Datastore::Running, "a", Some(value)));
        self.wait(LEASE_MS * 2);
        assert_eq!(self.answer(at.0, reply), Some(Answer::Ok));
    }

    pub(in crate::agent::tests::cluster) fn phase(&self, id: u64) -> NodePhase {
        self.nodes[&id].view.as_ref().unwrap().cluster.phase
    }
}

#[test]
fn a_diverged_member_gets_the_data_of_the_others() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("1")));
    cluster.corrupt(follower);
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("2")));
    assert_eq!(cluster.phase(follower), NodePhase::Diverged);
    assert!(!cluster.may_read(follower), "its data are wrong");
    let kept =
        cluster.nodes.get_mut(&follower).unwrap().diverged.take().expect("the diverged data");
    assert_eq!(text(&cluster.schema, &kept.running), "a=1 b=wrong");
    cluster.wait(300);
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    cluster.check_running("a=2");
    assert_eq!(cluster.phase(follower), NodePhase::Ready);
    assert!(cluster.may_read(follower));
    assert_eq!(cluster.leader(), leader);
    let there = cluster.open(follower);
    cluster.ok(there, cluster.set(Datastore::Running, "a", Some("3")));
    cluster.check_running("a=3");
}

#[test]
fn a_member_that_diverges_again_waits_before_the_next_resync() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    for (value, soon) in [("1", NodePhase::Ready), ("2", NodePhase::Diverged)] {
        cluster.corrupt(follower);
        cluster.ok_after_lease(at, value);
        cluster.wait(RESYNC_PAUSE_MS / 3);
        assert_eq!(cluster.phase(follower), soon);
    }
    cluster.wait(RESYNC_PAUSE_MS);
    cluster.check_running("a=2");
}

#[test]
fn a_diverged_leader_transfers_leadership_and_gets_the_data_of_the_others() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("1")));
    cluster.corrupt(leader);
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("2")));
    cluster.wait(5_000);
    assert_ne!(cluster.leader(), leader);
    assert!(!cluster.running(leader).contains("a=2"), "the change has no effect");
    assert!(
        matches!(cluster.answer(leader, reply), Some(Answer::Errors(_))),
        "the change is not acknowledged"
    );
    for id in cluster.nodes.keys() {
        assert_eq!(cluster.phase(*id), NodePhase::Ready, "node {id}");
    }
    // A change that was evaluated on the wrong data has no effect, or was decided again on the
    // right data.
    assert!(!cluster.running(leader).contains("wrong"));
    // The previous leader has the data of the others now. It does not diverge when they repeat the
    // digest of the data that they continued with.
    let follower = *cluster.nodes.keys().find(|id| **id != leader).unwrap();
    let DivergedData { index, found, .. } =
        cluster.nodes.get_mut(&follower).unwrap().diverged.take().expect("the diverged data");
    let now = cluster.now();
    for id in cluster.nodes.keys().copied().filter(|id| *id != leader).collect::<Vec<_>>() {
        let agent = &mut cluster.nodes.get_mut(&leader).unwrap().agent;
        agent.on_peer_message(now, Incarnation(id), PeerMessage::Diverged { index, found });
    }
    assert_eq!(cluster.phase(leader), NodePhase::Ready);
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("3")));
    cluster.check_running("a=3");
}

#[test]
fn of_two_members_the_one_whose_data_match_the_log_is_right() {
    let mut cluster = Cluster::new(2);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    cluster.corrupt(follower);
    let at = cluster.open(leader);
    cluster.ok_after_lease(at, "1");
    cluster.wait(300);
    cluster.check_running("a=1");
}

#[test]
fn a_diverged_member_waits_for_the_voters_that_have_not_reported() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let third = *cluster.nodes.keys().find(|id| ![leader, follower].contains(id)).unwrap();
    let at = cluster.open(leader);
    cluster.kill(third);
    cluster.corrupt(follower);
    cluster.ok_after_lease(at, "1");
    cluster.wait(5_000);
    assert_eq!(cluster.phase(follower), NodePhase::Diverged);
    assert_eq!(cluster.running(leader), "a=1");
    // The diverged member still votes and acknowledges entries, so the leader can continue.
    cluster.ok_after_lease(at, "2");
}

#[test]
fn a_diverged_member_agrees_without_its_participants_and_the_log_shows_its_divergence() {
    let mut cluster = Cluster::with(3, |id| vec![registration(u32::try_from(id).unwrap(), 1)]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.corrupt(follower);
    let asked = cluster.nodes[&follower].hooks.len();
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("1")));
    for _ in ["validate", "prepare"] {
        for id in (1..=3).filter(|id| *id != follower) {
            cluster.answer_call(id, HookAnswer::Yes);
        }
    }
    assert_eq!(cluster.phase(follower), NodePhase::Diverged);
    assert_eq!(cluster.nodes[&follower].hooks.len(), asked);
    cluster.wait(300);
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    cluster.check_running("a=1");
    assert_eq!(cluster.phase(follower), NodePhase::Ready);
}

#[test]
fn with_fully_synchronous_a_member_with_wrong_data_refuses_the_change() {
    let mut cluster = Cluster::with(3, |id| vec![registration(u32::try_from(id).unwrap(), 1)]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    let policy = ClusterRequest::SetPolicy { policy: Policy::FullySynchronous };
    let reply = cluster.cluster(at, policy);
    cluster.wait(300);
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    cluster.corrupt(follower);
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("1")));
    cluster.wait(300);
    let Some(Answer::Errors(errors)) = cluster.answer(leader, reply) else { panic!("not refused") };
    assert!(errors[0].message.contains("other data than the leader"), "{errors:?}");
}

/// The candidate was made on data that only this member has.
#[test]
fn a_candidate_that_was_made_on_other_data_than_those_of_the_leader_is_refused() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Running, "b", Some("right")));
    cluster.corrupt(follower);
    let at = cluster.open(follower);
    cluster.ok(at, Request::DiscardChanges);
    cluster.ok(at, cluster.set(Datastore::Candidate, "b", Some("new")));
    let reply = cluster.begin(at, commit(None));
    cluster.wait(1_000);
    let Some(Answer::Errors(errors)) = cluster.answer(follower, reply) else { panic!("no answer") };
    assert!(errors[0].message.contains("does not fit the data of the leader"), "{errors:?}");
}

#[test]
fn a_member_that_gets_a_report_before_it_diverges_itself_is_part_of_the_majority() {
    let mut cluster = Cluster::new(3);
    let (leader, first) = (cluster.leader(), cluster.follower());
    let second = *cluster.nodes.keys().find(|id| ![leader, first].contains(id)).unwrap();
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("1")));
    cluster.corrupt(leader);
    let late = cluster.nodes.remove(&second).unwrap();
    cluster.begin(at, cluster.set(Datastore::Running, "a", Some("2")));
    cluster.wait(20);
    assert_eq!(cluster.phase(first), NodePhase::Diverged);
    let DivergedData { index, found, .. } =
        cluster.nodes.get_mut(&first).unwrap().diverged.take().expect("the diverged data");
    cluster.nodes.insert(second, late);
    let now = cluster.now();
    let receive_report = |cluster: &mut Cluster, now| {
        let agent = &mut cluster.nodes.get_mut(&second).unwrap().agent;
        agent.on_peer_message(now, Incarnation(first), PeerMessage::Diverged { index, found });
    };
    receive_report(&mut cluster, now);
    cluster.wait(2_000);
    assert_ne!(cluster.leader(), leader, "two members have found that the leader is wrong");
    // The members that continue take a snapshot, so that they do not meet the entry again after a
    // restart.
    for id in [first, second] {
        let kept = cluster.nodes[&id].snapshots.keys().next_back();
        assert!(kept.is_some_and(|kept| *kept >= index), "{id} has a snapshot at {kept:?}");
    }
    // A member that repeats its report has not received the report of the others. They send it
    // again.
    cluster.wait(1_000);
    let now = cluster.now();
    receive_report(&mut cluster, now);
    cluster.carry_out(second);
    let is_report = |sent: &(u64, ToPeer)| {
        sent.0 == second && sent.1.message == PeerMessage::Diverged { index, found }
    };
    assert!(cluster.network.iter().any(is_report));
    cluster.wait(4_000);
    cluster.check_running("a=1");
}

#[test]
fn leadership_is_not_transferred_to_a_diverged_member() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let third = *cluster.nodes.keys().find(|id| ![leader, follower].contains(id)).unwrap();
    let at = cluster.open(leader);
    cluster.kill(third);
    cluster.corrupt(follower);
    cluster.ok_after_lease(at, "1");
    cluster.wait(1_000);
    for to in [Some(format!("node-{follower}")), None] {
        let reply = cluster.cluster(at, ClusterRequest::TransferLeadership { to });
        cluster.wait(1_000);
        assert!(matches!(cluster.answer(leader, reply), Some(Answer::Errors(_))));
        assert_eq!(cluster.leader(), leader);
    }
}

#[test]
fn reports_of_divergence_form_a_majority_only_if_they_are_recent() {
    for (pause_ms, diverges) in [(DIVERGED_TTL_MS - 1, true), (DIVERGED_TTL_MS, false)] {
        let mut cluster = Cluster::new(3);
        let follower = cluster.follower();
        let index = cluster.nodes[&follower].agent.ctx.applied;
        for other in (1..=3).filter(|id| *id != follower) {
            cluster.clock_ms += pause_ms;
            let now = cluster.now();
            let report = PeerMessage::Diverged { index, found: Digest([1; 32]) };
            let agent = &mut cluster.nodes.get_mut(&follower).unwrap().agent;
            agent.on_peer_message(now, Incarnation(other), report);
        }
        cluster.carry_out(follower);
        assert_eq!(cluster.phase(follower) == NodePhase::Diverged, diverges, "{pause_ms} ms");
    }
}
