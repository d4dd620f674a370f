//! Members that are disconnected from each other. Each member runs in its own network namespace,
//! and nftables blocks the packets between them. The tests need root, `ip` and `nft`. If these are
//! missing, `QUORATE_NAMESPACES=skip` omits the tests, and they print a line that says so.

use super::load::{check_ledgers, under_load};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use crate::support::routes::{read_ids, read_routes, routes};
use crate::support::session::edit_config;
use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// Network namespaces with a direct link between each pair. Node `n` has the address 10.77.0.(n +
/// 1).
struct Network {
    name: String,
    nodes: usize,
}

impl Network {
    /// Creates the namespaces. Returns `None` if these tests are to be omitted.
    #[track_caller]
    fn new(nodes: usize) -> Option<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        if std::env::var("QUORATE_NAMESPACES").is_ok_and(|value| value == "skip") {
            eprintln!("QUORATE_NAMESPACES=skip: tests of partitions are OMITTED");
            return None;
        }
        let exists = |program: &str| succeeds(program, &["-V"]);
        assert!(
            rustix::process::geteuid().is_root() && exists("nft") && exists("ip"),
            "cannot disconnect members: install `ip` and `nft` and run as root, or set \
             QUORATE_NAMESPACES=skip"
        );
        let name = format!("q{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let network = Self { name, nodes };
        for node in 0..nodes {
            ip(&format!("netns add {}", network.of(node)));
            ip(&format!("-n {} link set lo up", network.of(node)));
            for other in 0..node {
                network.connect(node, other);
            }
        }
        Some(network)
    }

    /// Creates a link between two nodes.
    fn connect(&self, one: usize, other: usize) {
        let (a, b) = (self.of(one), self.of(other));
        ip(&format!("link add e{other} netns {a} type veth peer e{one} netns {b}"));
        for (from, to) in [(one, other), (other, one)] {
            let (namespace, own, peer) = (self.of(from), host(from), host(to));
            ip(&format!("-n {namespace} addr add {own} peer {peer} dev e{to}"));
            ip(&format!("-n {namespace} link set e{to} up"));
        }
    }

    fn of(&self, node: usize) -> String {
        format!("{}-{node}", self.name)
    }

    /// Starts a cluster of all nodes.
    fn cluster(&self) -> Cluster {
        Cluster::start_at((0..self.nodes).map(|node| self.place(node)))
    }

    /// Returns the address of a node, and the program that starts it there.
    fn place(&self, node: usize) -> (String, Vec<String>) {
        let runner = ["ip", "netns", "exec", &self.of(node)].map(str::to_owned).to_vec();
        (format!("{}:8830", host(node)), runner)
    }

    /// Blocks all packets from one node to another.
    fn cut(&self, from: usize, to: usize) {
        let rules = format!(
            "add table inet cut\n\
             add chain inet cut input {{ type filter hook input priority 0; }}\n\
             add rule inet cut input ip saddr {} drop",
            host(from)
        );
        assert!(succeeds("ip", &["netns", "exec", &self.of(to), "nft", &rules]), "nft {rules}");
    }

    /// Blocks all packets between these nodes and the others, in both directions.
    fn isolate(&self, isolated: &[usize]) {
        for one in isolated {
            for other in (0..self.nodes).filter(|other| !isolated.contains(other)) {
                self.cut(*one, other);
                self.cut(other, *one);
            }
        }
    }

    fn heal(&self) {
        for node in 0..self.nodes {
            let command = ["netns", "exec", &self.of(node), "nft", "flush", "ruleset"];
            assert!(succeeds("ip", &command));
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for namespace in (0..self.nodes).map(|node| self.of(node)) {
            succeeds("ip", &["netns", "del", &namespace]);
        }
    }
}

fn host(node: usize) -> String {
    format!("10.77.0.{}", node + 1)
}

fn succeeds(program: &str, arguments: &[&str]) -> bool {
    let mut command = Command::new(program);
    let status = command.args(arguments).stdout(Stdio::null()).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}

#[track_caller]
fn ip(arguments: &str) {
    let words: Vec<&str> = arguments.split_whitespace().collect();
    assert!(succeeds("ip", &words), "ip {arguments}");
}

/// Returns the nodes that are not in this list.
fn others(cluster: &Cluster, cut_off: &[usize]) -> Vec<usize> {
    (0..cluster.nodes.len()).filter(|node| !cut_off.contains(node)).collect()
}

#[test]
fn the_majority_continues_and_the_minority_refuses_requests() {
    let Some(network) = Network::new(3) else { return };
    let cluster = network.cluster();
    let mut expected = BTreeSet::new();
    for (id, alone) in [cluster.leader(), cluster.follower()].into_iter().enumerate() {
        let mut lonely = cluster.session(alone);
        network.isolate(&[alone]);
        let cut = Instant::now();
        let majority = others(&cluster, &[alone]);
        eventually("a leader of the majority", || cluster.leader_among(&majority));
        eprintln!("the majority had a leader after {:?}", cut.elapsed());
        for &node in &majority {
            let id = (id * 10 + node) as u32;
            cluster.session(node).edit("running", &routes([id])).ok();
            expected.insert(id);
        }
        for &node in &majority {
            assert_eq!(read_ids(&mut cluster.session(node)), expected);
        }
        eventually("the member notices that it has no leader", || {
            cluster.nodes[alone].status()["leader"].is_null().then_some(())
        });
        let read = lonely.request(&read_routes()).fails_with("resource-denied");
        assert_eq!(read.app_tag.as_deref(), Some("quorate:no-quorum"), "{}", read.message);
        // This is tested only once, because the edit waits some seconds for a leader.
        if id == 0 {
            let write = lonely.edit("running", &routes([999])).fails_with("resource-denied");
            assert_eq!(write.app_tag.as_deref(), Some("quorate:no-leader"), "{}", write.message);
        }
        network.heal();
        let healed = Instant::now();
        eventually("the member serves clients again", || {
            let reply = lonely.request(&read_routes());
            reply.element.find("data").is_some().then_some(())
        });
        eprintln!("the member served clients again after {:?}", healed.elapsed());
        assert_eq!(read_ids(&mut lonely), expected, "reads must not return old data");
        cluster.await_same_data();
    }
}

#[test]
fn partitions_under_load_lose_no_data() {
    let Some(network) = Network::new(3) else { return };
    let mut cluster = network.cluster();
    let ledgers = under_load(&mut cluster, |cluster| {
        for round in 0..6 {
            std::thread::sleep(Duration::from_millis(300));
            let (leader, follower) = (cluster.leader(), cluster.follower());
            match round % 3 {
                0 => network.isolate(&[leader]),
                1 => network.isolate(&[follower]),
                // Only one direction is blocked.
                _ => network.cut(leader, follower),
            }
            std::thread::sleep(Duration::from_millis(900));
            network.heal();
        }
    });
    check_ledgers(&cluster, &ledgers);
}

/// If no two members are connected, there is no leader. When the network works again, there is one.
#[test]
fn without_any_connection_no_member_accepts_changes() {
    let Some(network) = Network::new(3) else { return };
    let cluster = network.cluster();
    let mut sessions: Vec<_> = (0..3).map(|node| cluster.session(node)).collect();
    sessions[0].edit("running", &routes([1])).ok();
    network.isolate(&[0]);
    network.isolate(&[1]);
    let sent: Vec<String> = (0..3)
        .map(|node| {
            eventually("the member notices that it has no leader", || {
                cluster.nodes[node].status()["leader"].is_null().then_some(())
            });
            let edit = edit_config("running", "", &routes([2]));
            sessions[node].send(&edit)
        })
        .collect();
    for (session, id) in sessions.iter_mut().zip(sent) {
        session.reply_to(&id).fails_with("resource-denied");
    }
    network.heal();
    cluster.leader();
    sessions[2].edit("running", &routes([3])).ok();
    assert_eq!(read_ids(&mut sessions[1]), BTreeSet::from([1, 3]));
}

/// The third member reaches both sides, so it takes over. Otherwise, clients of the member without
/// the link would be refused until the link works again.
#[test]
fn a_broken_link_to_the_leader_stops_no_member_for_long() {
    let Some(network) = Network::new(3) else { return };
    let cluster = network.cluster();
    let (leader, follower) = (cluster.leader(), cluster.follower());
    network.cut(leader, follower);
    network.cut(follower, leader);
    let cut = Instant::now();
    let mut session = cluster.session(follower);
    eventually("another leader", || cluster.leader_among(&[0, 1, 2]).filter(|now| *now != leader));
    eprintln!("the link did not matter any more after {:?}", cut.elapsed());
    session.edit("running", &routes([1])).ok();
    assert_eq!(read_ids(&mut cluster.session(leader)), BTreeSet::from([1]));
    let (one, other) = (leader.min(follower), leader.max(follower));
    let link = format!("The link between node-{one} and node-{other} is broken");
    for node in &cluster.nodes {
        eventually(&link, || node.status_text().1.contains(&link).then_some(()));
    }
}

/// The new node reaches only one of three voters, so it stays a learner.
#[test]
fn an_unfinished_join_does_not_count_as_a_failed_voter() {
    let Some(network) = Network::new(4) else { return };
    let mut cluster = Cluster::start_at((0..3).map(|node| network.place(node)));
    let has_votes = |node: &Node, votes: &[bool]| {
        let status = node.try_status()?;
        let members = status["member"].as_array()?.iter();
        members.map(|member| member["voting"] == true).eq(votes.iter().copied()).then_some(())
    };
    eventually("three voters", || has_votes(&cluster.nodes[0], &[true; 3]));
    network.cut(3, 1);
    network.cut(3, 2);
    let (address, runner) = network.place(3);
    let learner = cluster.add_at(address, runner);
    cluster.start_joining(learner, 0);
    eventually("a learner", || has_votes(&cluster.nodes[1], &[true, true, true, false]));
    let advice = "at least half of the other members";
    eventually(advice, || cluster.nodes[learner].status_text().1.contains(advice).then_some(()));
    cluster.nodes[learner].agent.kill();
    cluster.nodes[2].agent.kill();
    cluster.nodes[1].agent.crash();
    let mut session = cluster.session(1);
    eventually("a change", || session.edit("running", &routes([1])).is_ok().then_some(()));
}

/// No member reaches more than the leader, so the link stays in the way.
#[test]
fn a_member_that_only_the_leader_cannot_reach_is_not_replaced() {
    let Some(network) = Network::new(4) else { return };
    let cluster = network.cluster();
    let leader = cluster.leader();
    let [apart, one, other] = others(&cluster, &[leader])[..] else { panic!() };
    network.cut(leader, apart);
    network.cut(one, other);
    let (leader, name) = (&cluster.nodes[leader], &cluster.nodes[apart].name);
    eventually("both links", || {
        (leader.status_text().1.matches("is broken").count() == 2).then_some(())
    });
    let refused = String::from_utf8(leader.try_cluster_command(&["replace", name]).stderr).unwrap();
    assert!(refused.contains("is still running"), "{refused}");
}

#[test]
fn a_node_that_the_leader_cannot_reach_completes_its_join() {
    let Some(network) = Network::new(3) else { return };
    let mut cluster = Cluster::start_at((0..2).map(|node| network.place(node)));
    let (leader, follower) = (cluster.leader(), cluster.follower());
    network.cut(leader, 2);
    network.cut(2, leader);
    let (address, runner) = network.place(2);
    let node = cluster.add_at(address, runner);
    cluster.start_joining(node, follower);
    cluster.ready(node);
    cluster.session(node).edit("running", &routes([1])).ok();
}
