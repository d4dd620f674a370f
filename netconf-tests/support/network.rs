//! A network that a test can cut. Each member runs in its own network namespace, and nftables blocks
//! the packets between them.

use super::cluster::Cluster;
use crate::support::needs;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// Network namespaces with a direct link between each pair. Node `n` has the address 10.77.0.(n +
/// 1).
pub(crate) struct Network {
    name: String,
    nodes: usize,
}

impl Network {
    /// Creates the namespaces.
    #[track_caller]
    pub(crate) fn new(nodes: usize) -> Self {
        let network = Self::without_links(nodes);
        (0..nodes).for_each(|node| (0..node).for_each(|other| network.connect(node, other)));
        network
    }

    #[track_caller]
    pub(super) fn without_links(nodes: usize) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        needs::NAMESPACES.require();

        let name = format!("q{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let network = Self { name, nodes };
        for node in 0..nodes {
            ip(&format!("netns add {}", network.of(node)));
            ip(&format!("-n {} link set lo up", network.of(node)));
        }
        network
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

    /// Returns the name of the namespace of a node.
    pub(crate) fn of(&self, node: usize) -> String {
        format!("{}-{node}", self.name)
    }

    /// Starts a cluster of all nodes.
    pub(crate) fn cluster(&self) -> Cluster {
        self.cluster_with("")
    }

    /// Does the same with additional tables of the configuration file of each node.
    pub(crate) fn cluster_with(&self, file: &str) -> Cluster {
        Cluster::start_at_with((0..self.nodes).map(|node| self.place(node)), file)
    }

    /// Returns the address of a node, and the program that starts it there.
    pub(crate) fn place(&self, node: usize) -> (String, Vec<String>) {
        let runner = ["ip", "netns", "exec", &self.of(node)].map(str::to_owned).to_vec();
        (format!("{}:8830", host(node)), runner)
    }

    /// Blocks all packets from one node to another.
    pub(crate) fn cut(&self, from: usize, to: usize) {
        let rules = format!(
            "add table inet cut\n\
             add chain inet cut input {{ type filter hook input priority 0; }}\n\
             add rule inet cut input ip saddr {} drop",
            host(from)
        );
        assert!(succeeds("ip", &["netns", "exec", &self.of(to), "nft", &rules]), "nft {rules}");
    }

    /// Blocks all packets between these nodes and the others, in both directions.
    pub(crate) fn isolate(&self, isolated: &[usize]) {
        for one in isolated {
            for other in (0..self.nodes).filter(|other| !isolated.contains(other)) {
                self.cut(*one, other);
                self.cut(other, *one);
            }
        }
    }

    /// Switches all links of a node on or off, as its software would.
    pub(crate) fn set_links(&self, node: usize, are_up: bool) {
        let chains = ["input", "output"].map(|hook| {
            let policy = if are_up { "accept" } else { "drop" };
            format!("add chain inet links {hook} {{ type filter hook {hook} priority 0; policy {policy}; }}")
        });
        let rules = format!("add table inet links\n{}", chains.join("\n"));
        assert!(succeeds("ip", &["netns", "exec", &self.of(node), "nft", &rules]), "nft {rules}");
    }

    /// Lets the packets pass again that `cut` has blocked.
    pub(crate) fn heal(&self) {
        for node in 0..self.nodes {
            let command = [
                "netns",
                "exec",
                &self.of(node),
                "nft",
                "add table inet cut; delete table inet cut",
            ];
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
pub(super) fn ip(arguments: &str) {
    let words: Vec<&str> = arguments.split_whitespace().collect();
    assert!(succeeds("ip", &words), "ip {arguments}");
}
