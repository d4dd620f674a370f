//! Learners become voters: one learner by a simple change, two by a joint configuration, which is
//! left at once (PROTOCOL L8).

use crate::agent::tests::cluster::*;
use crate::limits::SECOND_LEARNER_WAIT_MS;
use crate::raft::ConfState;

impl Cluster {
    fn conf_state(&self, id: u64) -> ConfState {
        self.nodes[&id].agent.ctx.node.conf_state()
    }

    #[track_caller]
    pub(in crate::agent::tests::cluster) fn check_voters(&self, id: u64, voters: &[u64]) {
        let conf_state = self.conf_state(id);
        let numbers: Vec<u64> = conf_state.voters.iter().map(|voter| voter.0).collect();
        assert_eq!(
            (&*numbers, conf_state.is_joint()),
            (voters, false),
            "the configuration of node {id}"
        );
    }

    /// Returns the lines of the history about votes, the oldest first.
    fn votes_given(&self, id: u64) -> Vec<String> {
        let lines = self.nodes[&id].agent.ctx.state.history.iter();
        let lines = lines.filter_map(|line| line.comment.clone());
        lines.filter(|line| line.contains("vote")).collect()
    }

    /// Admits these nodes as learners, by this session, and starts them. They are not connected
    /// yet.
    fn add_learners(&mut self, ids: impl IntoIterator<Item = u64>, at: At) {
        for id in ids {
            self.admit(id, at);
            self.add(id, &[], Vec::new());
        }
    }

    /// Creates a cluster of `count` voters. Returns it with a session on the leader.
    fn with_voters(count: u64) -> (Self, At) {
        let (mut cluster, at) = Self::single_member();
        for id in 2..=count {
            cluster.add_learners([id], at);
            cluster.connect_all();
            cluster.wait(1000);
            cluster.check_voters(1, &(1..=id).collect::<Vec<u64>>());
        }
        (cluster, at)
    }

    /// Runs the cluster until the leader has applied a joint configuration. The other members do
    /// not know of that yet, because the messages of the leader are not delivered.
    fn wait_until_joint(&mut self) {
        for _ in 0..500 {
            self.clock_ms += 10;
            let now = self.now();
            for node in self.nodes.values_mut() {
                node.agent.tick(now);
            }
            loop {
                for id in self.nodes.keys().copied().collect::<Vec<_>>() {
                    self.carry_out(id);
                }
                if self.conf_state(1).is_joint() {
                    return;
                }
                if !self.deliver() {
                    break;
                }
            }
        }
        panic!(
            "there is no joint configuration: {:?}, {:?}",
            self.conf_state(1),
            self.votes_given(1)
        );
    }

    fn check_write(&mut self, id: u64) {
        let at = self.open(id);
        let value = self.clock_ms.to_string();
        let edit = self.set(Datastore::Running, "a", Some(&value));
        let reply = self.begin(at, edit);
        self.wait(1000);
        assert_eq!(self.answer(id, reply), Some(Answer::Ok), "a write through node {id}");
    }
}

#[test]
#[ignore = "slow"]
fn two_nodes_that_join_a_cluster_of_one_get_their_votes_together() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.add_learners([2, 3], at);
    cluster.connect_all();
    cluster.wait_until_joint();
    let state = |cluster: &mut Cluster| {
        let view = cluster.nodes.get_mut(&1).unwrap().agent.view();
        let voting = view.cluster.members.iter().filter(|member| member.voter).count();
        (view.cluster.outgoing_voters.clone(), voting)
    };
    assert_eq!(
        state(&mut cluster),
        (vec!["node-1".to_owned()], 3),
        "the status shows the joint configuration"
    );
    cluster.wait(500);
    assert_eq!(state(&mut cluster), (Vec::new(), 3));
    for id in 1..=3 {
        cluster.check_voters(id, &[1, 2, 3]);
        assert_eq!(cluster.votes_given(id), ["members node-2, node-3 became voters"]);
    }
    cluster.check_write(2);
    cluster.kill(1);
    cluster.wait(1000);
    cluster.check_write(3);
}

/// One of the two new voters dies. The other one and the first member are enough to leave the joint
/// configuration.
#[test]
fn a_joint_configuration_is_left_although_a_new_voter_dies() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.add_learners([2, 3], at);
    cluster.connect_all();
    cluster.wait_until_joint();
    cluster.kill(3);
    cluster.wait(1000);
    cluster.check_voters(1, &[1, 2, 3]);
    cluster.check_voters(2, &[1, 2, 3]);
    cluster.check_write(2);
}

/// While both new voters are away, nothing can be committed, but nothing is lost. The joint
/// configuration ends when one of them is back.
#[test]
#[ignore = "slow"]
fn a_joint_configuration_without_a_majority_is_left_when_a_voter_is_back() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.add_learners([2, 3], at);
    cluster.connect_all();
    cluster.wait_until_joint();
    cluster.network.clear();
    let mut away = std::mem::take(&mut cluster.nodes);
    cluster.nodes.extend(away.remove_entry(&1));
    cluster.lose(2);
    cluster.lose(3);
    cluster.wait(3000);
    assert!(cluster.conf_state(1).is_joint());
    assert!(!cluster.may_read(1), "one of the others could lead");
    cluster.nodes.extend(away.remove_entry(&2));
    cluster.connect_all();
    cluster.wait(3000);
    cluster.check_voters(1, &[1, 2, 3]);
    cluster.check_voters(2, &[1, 2, 3]);
    let leader = cluster.leader();
    cluster.check_write(leader);
}

#[test]
#[ignore = "slow"]
fn the_next_leader_leaves_a_joint_configuration() {
    let (mut cluster, at) = Cluster::with_voters(3);
    cluster.add_learners([4, 5], at);
    cluster.connect_all();
    cluster.wait_until_joint();
    // The others do not learn that the joint configuration is committed. The next leader finds it
    // in its log.
    cluster.network.clear();
    cluster.kill(1);
    assert!(cluster.nodes.keys().all(|id| !cluster.conf_state(*id).is_joint()));
    cluster.wait(3000);
    for id in 2..=5 {
        cluster.check_voters(id, &[1, 2, 3, 4, 5]);
    }
    cluster.check_write(4);
    // This is the second failure. Five voters tolerate it, and three would not.
    let leader = cluster.leader();
    cluster.kill(leader);
    cluster.wait(1000);
    let follower = cluster.follower();
    cluster.check_write(follower);
}

/// The leader dies while it leaves the joint configuration, in each round after one more message.
#[test]
#[ignore = "slow"]
fn a_joint_configuration_is_left_only_once_if_the_leader_dies() {
    for delivered in 0..40 {
        let (mut cluster, at) = Cluster::with_voters(3);
        cluster.add_learners([4, 5], at);
        cluster.connect_all();
        cluster.wait_until_joint();
        for _ in 0..delivered {
            cluster.deliver();
            for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
                cluster.carry_out(id);
            }
        }
        cluster.network.clear();
        cluster.kill(1);
        cluster.wait(3000);
        for id in 2..=5 {
            cluster.check_voters(id, &[1, 2, 3, 4, 5]);
        }
        let leader = cluster.leader();
        cluster.check_write(leader);
        assert_eq!(
            cluster.votes_given(leader).last().unwrap(),
            "members node-4, node-5 became voters"
        );
    }
}

/// Requests to join or to remove a member wait during the joint configuration, and are answered
/// after it.
#[test]
#[ignore = "slow"]
fn other_changes_of_members_wait_until_a_joint_configuration_is_left() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.add_learners([2, 3], at);
    cluster.connect_all();
    cluster.wait_until_joint();
    let now = cluster.now();
    let member = Some("node-3".to_owned());
    let fresh = Entropy { host_keys: None, random: [7; 16], authority: None };
    let remove = SessionEvent::Cluster {
        scope: ViewScope::default(),
        session: at.1,
        message_id: "1".to_owned(),
        transaction: None,
        request: ClusterRequest::Remove { member },
        entropy: fresh,
    };
    let reply = ReplyTo(1_000_000);
    cluster.nodes.get_mut(&1).unwrap().agent.on_session_event(now, reply, remove);
    assert!(cluster.conf_state(1).is_joint());
    cluster.settle();
    cluster.check_voters(1, &[1, 2, 3]);
    assert_eq!(cluster.answer(1, reply), None, "the removal must wait");
    cluster.wait(2000);
    assert_eq!(cluster.answer(1, reply), Some(Answer::Ok));
    cluster.check_voters(1, &[1, 2]);
}

/// Three voters tolerate a failure, and two do not. So when two nodes join a cluster of two, the
/// first one gets its vote without waiting for the second one.
#[test]
fn with_an_even_number_of_voters_one_learner_gets_its_vote_alone() {
    let (mut cluster, at) = Cluster::with_voters(2);
    cluster.add_learners([3, 4], at);
    cluster.connect_all();
    cluster.wait(SECOND_LEARNER_WAIT_MS / 2);
    cluster.check_voters(1, &[1, 2, 3, 4]);
    let given = cluster.votes_given(1);
    assert_eq!(given[1..], ["member node-3 became a voter", "member node-4 became a voter"]);
}

#[test]
fn when_three_nodes_join_a_cluster_of_one_two_get_their_votes_first() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.add_learners([2, 3, 4], at);
    cluster.connect_all();
    cluster.wait(1000 + SECOND_LEARNER_WAIT_MS);
    cluster.check_voters(1, &[1, 2, 3, 4]);
    let given = cluster.votes_given(1);
    assert!(given[0].starts_with("members") && given[1].starts_with("member "), "{given:?}");
    assert_eq!(given.len(), 2);
}

/// The second learner was admitted, but does not start.
#[test]
fn a_learner_waits_a_limited_time_for_a_second_one() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.add_learners([2], at);
    cluster.admit(3, at);
    cluster.connect_all();
    cluster.wait(SECOND_LEARNER_WAIT_MS - 500);
    assert!(cluster.nodes[&2].ready);
    cluster.check_voters(1, &[1]);
    cluster.wait(1500);
    cluster.check_voters(1, &[1, 2]);
}

/// For some time, the log still states that the learner is up. If nothing is committed, the learner
/// does not fall behind either.
#[test]
#[ignore = "slow"]
fn a_learner_without_contact_gets_no_vote() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.add_learners([2], at);
    cluster.admit(3, at);
    cluster.connect_all();
    cluster.wait(1000);
    assert!(cluster.nodes[&2].ready && cluster.conf_state(1).learners.len() == 2);
    // The node is frozen, so its connections stay open.
    let frozen = cluster.nodes.remove(&2).unwrap();
    cluster.wait(2 * SECOND_LEARNER_WAIT_MS);
    cluster.check_voters(1, &[1]);
    cluster.check_write(1);
    cluster.nodes.insert(2, frozen);
    cluster.wait(1000);
    cluster.check_voters(1, &[1, 2]);
}
