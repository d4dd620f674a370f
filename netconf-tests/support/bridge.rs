//! Network namespaces on one Ethernet. The last one has no member: it is for clients.

use super::network::{Network, ip};
use std::process::Command;

/// Namespace `n` has the addresses 10.77.0.(n + 1)/24 and fd77::(n + 1)/64 on its interface `eth0`.
pub(crate) struct Bridge {
    pub(crate) network: Network,
    /// The namespace with the bridge and the clients.
    pub(crate) outside: usize,
}

impl Bridge {
    /// Returns `None` if the tests with namespaces are to be omitted.
    pub(crate) fn new(members: usize) -> Self {
        let network = Network::without_links(members + 1);
        let outside = network.of(members);
        ip(&format!("-n {outside} link add eth0 type bridge"));
        for node in 0..=members {
            let namespace = network.of(node);
            if node < members {
                ip(&format!(
                    "link add eth0 netns {namespace} type veth peer port{node} netns {outside}"
                ));
                ip(&format!("-n {outside} link set port{node} master eth0 up"));
            }
            ip(&format!("-n {namespace} addr add 10.77.0.{}/24 dev eth0", node + 1));
            ip(&format!("-n {namespace} addr add fd77::{}/64 dev eth0 nodad", node + 1));
            ip(&format!("-n {namespace} link set eth0 up"));
        }
        Self { network, outside: members }
    }

    /// Returns a command that runs in a namespace.
    pub(crate) fn command(&self, node: usize, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.network.of(node)]).arg(program);
        command
    }

    /// Plugs the cable of a member in, or pulls it.
    pub(crate) fn plug(&self, node: usize, is_in: bool) {
        let state = if is_in { "up" } else { "down" };
        ip(&format!("-n {} link set port{node} {state}", self.network.of(self.outside)));
    }
}
