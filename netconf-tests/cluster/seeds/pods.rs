//! Seeds with the names, addresses and volumes that pods of Kubernetes have (PROTOCOL M9).

use super::{SECRET, add, await_members, start};
use crate::support::agent::{Agent, Settings, Ssh};
use crate::support::bridge::Bridge;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::routes;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

/// Returns the program that starts an agent in a namespace, with private mounts that `script` makes.
fn runner(bridge: &Bridge, node: usize, script: &str) -> Vec<String> {
    let mut runner = bridge.network.place(node).1;
    runner.extend(["sh", "-c", &format!("{script} && exec \"$@\""), "sh"].map(str::to_owned));
    runner
}

/// Starts three seeds whose names keep the addresses with this prefix for ever.
fn pods(bridge: &Bridge, prefix: &str) -> Cluster {
    let file =
        "[cluster]\nseeds = ['pod-1:8830', 'pod-2:8830', 'pod-3:8830']\nsecret-file = 'secret'\n";
    let hosts = [1, 2, 3].map(|pod| format!("{prefix}{pod} pod-{pod}\n")).concat();
    let mut cluster = Cluster { nodes: Vec::new(), file: file.to_owned() };
    for node in 0..3 {
        add(&mut cluster, String::new(), SECRET);
        let agent = &mut cluster.nodes[node].agent;
        fs::write(agent.path("hosts"), &hosts).unwrap();
        let script = format!("mount --bind {} /etc/hosts", agent.path("hosts").display());
        agent.settings().runner = runner(bridge, node, &script);
        // Only the name stays, so that the agent chooses where it listens.
        agent.settings().arguments.truncate(2);
    }

    start(&mut cluster, &[0, 1, 2]);
    await_members(&cluster, 3);
    cluster
}

#[test]
#[ignore = "slow, needs namespaces"]
fn seeds_restart_in_turn_with_new_addresses_that_their_names_do_not_have() {
    for (prefix, suffix) in [("10.77.0.", "/24 dev eth0"), ("fd77::", "/64 dev eth0 nodad")] {
        let bridge = Bridge::new(3);
        let mut cluster = pods(&bridge, prefix);
        for (node, pod) in (0..3).zip(1..) {
            assert!(cluster.nodes[node].agent.terminate().success());
            let address = format!("{prefix}1{pod}");
            let script =
                format!("ip addr flush dev eth0 scope global && ip addr add {address}{suffix}");
            assert!(bridge.command(node, "sh").args(["-c", &script]).status().unwrap().success());

            start(&mut cluster, &[node]);
            eventually("a write", || {
                cluster.session(node).edit("running", &routes([pod])).is_ok().then_some(())
            });
            eventually("all links", || {
                let members = cluster.nodes[node].try_status()?["member"].as_array()?.clone();
                members.iter().all(|member| member["connected"] == true).then_some(())
            });
        }
        cluster.await_same_data();
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn an_agent_starts_with_the_modes_of_fs_group_and_of_mounted_secrets() {
    let bridge = Bridge::new(1);
    let mut agent = Agent::stopped(Settings { ssh: Ssh::On, ..Settings::default() });
    let key = agent.path("key");
    let data = agent.path("data");
    agent.settings().file = format!("[ssh]\nhost-keys = [{key:?}]\n");
    agent.run();

    for (mode, script) in [
        (0o660, format!("chgrp 4711 {key:?} && set -- setpriv --groups 4711 \"$@\"")),
        (0o644, format!("mount --bind -o ro {key:?} {key:?}")),
        (0o600, format!("mount -t tmpfs -o mode=2777 none {data:?}")),
    ] {
        agent.kill();
        fs::set_permissions(&key, Permissions::from_mode(mode)).unwrap();
        agent.settings().runner = runner(&bridge, 0, &script);
        agent.run();
        agent.session().edit("running", &routes([mode])).ok();
    }
}
