//! Three devices with node-local addresses and shared routes.

use super::device::{Device, ETH0, add_models, cli, try_commit};
use crate::interop::program;
use crate::support::agent::{PASSWORD, PASSWORD_HASH, Ssh, root};
use crate::support::bridge::Bridge;
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;

const PING: &str = "ping -c1 -W1 198.51.100.1";

fn start() -> (Bridge, Cluster, [Device; 3]) {
    let (bridge, python) = (Bridge::new(3), program("python"));
    let file = format!(
        "[ssh]\nlisten = '0.0.0.0:830'\n[[users]]\nname = 'admin'\npassword-hash = '{PASSWORD_HASH}'\nadmin = true\n"
    );
    let mut cluster = Cluster::start_at_with([], &file);
    let devices = [0, 1, 2].map(|node| {
        let ((address, runner), mut device) =
            (bridge.network.place(node), Device::new(&bridge, node));
        cluster.add_at(address, runner);
        add_models(cluster.nodes[node].agent.settings());
        cluster.nodes[node].agent.settings().ssh = Ssh::AsInFile;
        cluster.start_node(node);
        device.start(&cluster.nodes[node].agent);
        device
    });
    Device::new(&bridge, bridge.outside)
        .sh("ip address add 192.0.2.254/24 dev eth0; ip address add 198.51.100.1/32 dev lo");
    let mut client = bridge.command(bridge.outside, python);
    let output = client
        .arg(root().join("netconf-tests/linux/with_ncclient.py"))
        .args(["admin", PASSWORD])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    for (device, number) in devices.iter().zip(1..) {
        device.until(PING);
        assert_eq!(
            device.sh("ip -brief address | grep -o '192[^ ]*'"),
            format!("192.0.2.{number}/24")
        );
    }
    (bridge, cluster, devices)
}

#[test]
#[ignore = "slow, needs namespaces"]
fn links_that_a_confirmed_commit_takes_down_come_back() {
    let (_bridge, mut cluster, devices) = start();
    // The leader is cut off, and the other two then lack a majority, too.
    let (leader, other) = (cluster.leader(), cluster.follower());
    cluster.nodes[other].agent.kill();
    // The reply can be lost with the link.
    drop(cli(
        &cluster.nodes[leader].agent,
        &format!("configure; set {ETH0} enabled false; commit confirmed 4s"),
    ));
    devices[leader].until("ip link show eth0 | grep 'state DOWN'");
    devices[leader].until(PING);
    eventually("the rollback", || {
        try_commit(&cluster.nodes[leader].agent, "set system location lab").ok()
    });
    assert!(!cluster.session(leader).read("running").contains("enabled"));
    devices[leader].until(PING);
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_kernel_agrees_with_running_after_each_process_was_killed() {
    let (_bridge, mut cluster, mut devices) = start();
    cluster.nodes[0].agent.kill();
    devices[1].kill();
    devices.iter().for_each(|device| device.until(PING));
    eventually("a leader", || try_commit(&cluster.nodes[2].agent, "delete routing").ok());
    cluster.nodes[0].agent.run();
    devices[1].start(&cluster.nodes[1].agent);
    devices.iter().for_each(|device| {
        device.until("[ -z \"$(ip route show proto 113)\" ]; ping -c1 -W1 192.0.2.254")
    });
}

#[test]
#[ignore = "slow"]
fn the_second_member_starts_without_the_interfaces_of_the_first() {
    let mut cluster = Cluster::start_at_with([], "");
    let add = |cluster: &mut Cluster, node: usize| {
        cluster.add_at(free_address(), Vec::new());
        add_models(cluster.nodes[node].agent.settings());
        cluster.start_node(node);
    };
    let has_port = |cluster: &Cluster, node| cluster.session(node).read("running").contains("eth0");

    add(&mut cluster, 0);
    let commands = format!("set {ETH0} type ethernetCsmacd; set system location lab hostname one");
    try_commit(&cluster.nodes[0].agent, &commands).unwrap();
    add(&mut cluster, 1);
    let second = cluster.session(1).read("running");
    assert!(has_port(&cluster, 0) && !has_port(&cluster, 1), "{second}");
    assert!(second.contains("lab") && !second.contains("hostname"), "{second}");

    // The choice of an operator stays.
    try_commit(&cluster.nodes[1].agent, &commands).unwrap();
    cluster.nodes[0].cluster_command(&["layout", "shared", "/ietf-interfaces:interfaces"]);
    add(&mut cluster, 2);
    assert!(has_port(&cluster, 2));
}
