//! Members that were away while others joined and left. They do not know the keys of the newer
//! members.

use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use std::collections::BTreeSet;

impl Cluster {
    /// Starts a cluster without node 2. It was stopped before nodes 3 and 4 joined and got their
    /// votes.
    fn without_the_third() -> Self {
        let mut cluster = Self::start(3);
        assert!(cluster.nodes[2].agent.terminate().success());
        for _ in 0..2 {
            let node = cluster.join(0);
            eventually("the vote of the new member", || {
                cluster.nodes[node].status()["voting"].as_bool().filter(|votes| *votes)
            });
        }
        cluster
    }

    #[track_caller]
    fn remove(&mut self, node: usize) {
        let name = self.nodes[node].name.clone();
        self.nodes[3].cluster_command(&["remove", &name]);
        self.nodes[node].agent.await_end();
    }
}

#[test]
#[ignore = "slow"]
fn a_known_member_is_enough_to_learn_about_new_members() {
    let mut cluster = Cluster::without_the_third();
    cluster.remove(0);
    cluster.nodes[3].cluster_command(&["transfer-leadership", "--to", "node-4"]);
    cluster.session(3).edit("running", &routes([1])).ok();
    cluster.nodes[2].spawn_with(&[]);
    cluster.ready(2);
    cluster.session(2).edit("running", &routes([2])).ok();
    assert_eq!(read_ids(&mut cluster.session(4)), BTreeSet::from([1, 2]));
}

#[test]
#[ignore = "slow"]
fn without_a_known_member_a_node_must_join_again() {
    let mut cluster = Cluster::without_the_third();
    cluster.remove(0);
    cluster.remove(1);
    cluster.session(3).edit("running", &routes([1])).ok();
    cluster.nodes[2].spawn_with(&[]);
    eventually("the phase outdated", || {
        cluster.nodes[2].try_status().filter(|state| state["phase"] == "outdated")
    });
    let (status, page) = cluster.nodes[2].status_text();
    assert_eq!(status, 5, "{page}");
    assert!(page.contains("quorate cluster remove node-2"), "{page}");
    let text = "critical node-2: This node does not know the keys of members that joined while it \
                was away, so it cannot accept their connections. It can receive these keys only \
                from node-0 or node-1, which it cannot reach.\n\
                If no connection is possible any more, this node must join again. Run on a \
                member: quorate cluster remove node-2\n\
                Then run there: quorate cluster token\n\
                Then stop this node, and start it with --join HOST:PORT --token TOKEN \
                --discard-local-data";
    await_alarm(&cluster.nodes[2].agent, "outdated", text);
    // These are the commands from the status.
    cluster.nodes[3].cluster_command(&["remove", "node-2"]);
    let (token, member) = (cluster.nodes[3].token(), cluster.nodes[3].address.clone());
    let node = &mut cluster.nodes[2];
    assert!(node.agent.terminate().success());
    node.spawn_with(&["--join", &member, "--token", &token, "--discard-local-data"]);
    node.ready();
    await_no_alarm(&node.agent, "outdated");
    assert_eq!(read_ids(&mut cluster.session(2)), BTreeSet::from([1]));
}

/// A script that restarts one member after the other waits for the exit status 0.
#[test]
#[ignore = "slow"]
fn a_new_leader_does_not_report_a_missing_member_as_connected() {
    let mut cluster = Cluster::start(3);
    let gone = cluster.follower();
    cluster.nodes[gone].agent.kill();
    let next = &cluster.nodes[cluster.follower()];
    next.cluster_command(&["transfer-leadership"]);
    let (status, page) = next.status_text();
    assert_eq!(status, 4, "{page}");
}

/// One member of five cannot prove that it was not removed, but it need not be started.
#[test]
#[ignore = "slow"]
fn status_says_why_a_member_is_not_trusted_yet() {
    let mut cluster = Cluster::start(5);
    cluster.await_same_data();
    cluster.nodes[1..].iter_mut().for_each(|node| node.agent.kill());
    cluster.nodes[1].spawn_with(&[]);
    let expected = "node-0 runs, but does not work with this node: this node cannot rule out";
    eventually(expected, || cluster.nodes[1].status_text().1.contains(expected).then_some(()));
}
