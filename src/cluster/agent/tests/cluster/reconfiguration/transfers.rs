//! Transfers of leadership.

use crate::agent::tests::cluster::*;

#[test]
fn leadership_is_transferred_to_the_requested_member() {
    let mut cluster = Cluster::new(3);
    let to = cluster.follower();
    let at = {
        let leader = cluster.leader();
        cluster.open(leader)
    };
    let request = ClusterRequest::TransferLeadership { to: Some(format!("node-{to}")) };
    let reply = cluster.cluster(at, request);
    cluster.wait(500);
    assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
    assert_eq!(cluster.leader(), to);
}

#[test]
#[ignore = "slow"]
fn two_transfers_of_leadership_at_the_same_time_are_both_answered() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let others: Vec<u64> = cluster.nodes.keys().copied().filter(|id| *id != leader).collect();
    let transfer = |cluster: &mut Cluster, at: u64, to: u64| {
        let (at, session) = cluster.open(at);
        let reply = ReplyTo(1000 + at);
        let event = SessionEvent::Cluster {
            scope: ViewScope::default(),
            session,
            message_id: "1".to_owned(),
            transaction: None,
            request: ClusterRequest::TransferLeadership { to: Some(format!("node-{to}")) },
            entropy: Entropy { host_keys: None, random: [7; 16], authority: None },
        };
        (at, reply, event)
    };
    let transfers = [
        transfer(&mut cluster, others[0], others[1]),
        transfer(&mut cluster, others[1], others[0]),
    ];
    let now = cluster.now();
    for (at, reply, event) in transfers.clone() {
        cluster.nodes.get_mut(&at).unwrap().agent.on_session_event(now, reply, event);
    }
    cluster.wait(5000);
    for (at, reply, _) in transfers {
        assert_eq!(cluster.answer(at, reply), Some(Answer::Ok));
    }
}

/// Without the third node, the member would refuse all requests until the link works again.
#[test]
#[ignore = "slow"]
fn a_node_that_reaches_everybody_takes_over_if_a_link_to_the_leader_breaks() {
    let mut cluster = Cluster::new(3);
    let (leader, cut_off) = (cluster.leader(), cluster.follower());
    cluster.cut_link(leader, cut_off);
    // The link may work again soon.
    cluster.wait(1_500);
    assert_eq!(cluster.leader(), leader);
    cluster.wait(4_000);
    assert!(![leader, cut_off].contains(&cluster.leader()));
    assert!((1..=3).all(|node| cluster.may_read(node)));
    let session = cluster.open(cut_off);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    cluster.ok(session, edit);
}

#[test]
fn a_broken_link_is_named_and_bypassed_although_another_member_is_down() {
    let mut cluster = Cluster::new(5);
    cluster.kill(cluster.follower());
    let (leader, cut_off) = (cluster.leader(), cluster.follower());
    cluster.cut_link(leader, cut_off);
    cluster.wait(500);
    assert!(cluster.ends_of_broken_links(leader).is_empty(), "a report may be outdated");
    cluster.wait(1_100);
    for id in cluster.nodes.keys() {
        assert_eq!(cluster.ends_of_broken_links(*id), [leader.min(cut_off), leader.max(cut_off)]);
    }
    cluster.wait(2_000);
    assert!(cluster.nodes.keys().all(|node| cluster.may_read(*node)));
    cluster.kill(cut_off);
    cluster.wait(2_000);
    assert!(cluster.ends_of_broken_links(leader).is_empty());
}

#[test]
#[ignore = "slow"]
fn the_leader_stays_if_nobody_is_better_connected() {
    let mut cluster = Cluster::new(4);
    let term = |cluster: &Cluster| cluster.nodes[&cluster.leader()].agent.ctx.node.term();
    let before = term(&cluster);
    cluster.cut_link(1, 2);
    cluster.cut_link(3, 4);
    cluster.wait(10_000);
    assert_eq!(term(&cluster), before);
}

#[test]
#[ignore = "slow"]
fn a_link_that_fails_again_and_again_counts_as_broken_for_a_while() {
    let mut cluster = Cluster::new(3);
    let (leader, other) = (cluster.leader(), cluster.follower());
    for _ in 0..3 {
        cluster.cut_link(leader, other);
        cluster.wait(1_500);
        cluster.cut.clear();
        cluster.connect_all();
        cluster.wait(700);
    }
    assert!(![leader, other].contains(&cluster.leader()));
    assert_eq!(cluster.ends_of_broken_links(leader).len(), 2);
    cluster.wait(crate::limits::UNSTEADY_LINK_MS);
    assert!(cluster.ends_of_broken_links(leader).is_empty());
}

impl Cluster {
    fn cut_link(&mut self, one: u64, other: u64) {
        self.cut.push([one, other]);
        let now = self.now();
        for (one, other) in [(one, other), (other, one)] {
            self.nodes.get_mut(&one).unwrap().agent.on_peer_lost(now, Incarnation(other));
        }
    }

    /// Returns the members with a broken link, as this node shows them.
    fn ends_of_broken_links(&self, id: u64) -> Vec<u64> {
        let members = self.nodes[&id].view.as_ref().unwrap().cluster.members.iter();
        let ends = members.filter(|member| !member.broken_links.is_empty());
        let mut ends: Vec<u64> = ends.map(|member| member.incarnation).collect();
        ends.sort_unstable();
        ends
    }
}
