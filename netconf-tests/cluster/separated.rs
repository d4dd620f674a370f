//! Applications configure the links between the members, and a change cuts them.

use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::network::Network;
use crate::support::routes::{read_ids, routes};
use crate::support::socket::Socket;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

/// The links of a node are down while it has the route with this number.
const FATAL: u32 = 6_666_666;

/// Starts an application on each member that sets its links. It ends with its agent.
fn configure_links(network: &Arc<Network>, cluster: &Cluster) {
    for (node, member) in cluster.nodes.iter().enumerate() {
        let subscriptions = json!([{ "path": "/bench-routes:routes/route" }]);
        let mut socket =
            Socket::attach(&member.agent, "links", json!({ "subscriptions": subscriptions }));
        let network = Arc::downgrade(network);
        std::thread::spawn(move || {
            while let Some((commit, network)) = socket.next().zip(network.upgrade()) {
                let entries = commit["params"]["changes"][0]["entries"]
                    .as_array()
                    .cloned()
                    .unwrap_or_default();
                let fatal = FATAL.to_string();
                let is_fatal = entries.iter().any(|it| it["after"]["id"] == fatal);
                if commit["method"] == "commit" {
                    network.set_links(node, !is_fatal);
                    socket.answer(&commit, json!({}));
                }
            }
        });
    }
}

fn start() -> (Arc<Network>, Cluster) {
    let network = Arc::new(Network::new(3));
    let cluster = network.cluster();
    cluster.await_role(2, "voter");
    cluster.session(0).edit("running", &routes([1])).ok();
    configure_links(&network, &cluster);
    (network, cluster)
}

/// Waits until all members serve the first route alone.
fn await_reunion(cluster: &Cluster) {
    for node in &cluster.nodes {
        eventually("all is well", || (node.status_text().0 == 0).then_some(()));
    }
    cluster.await_same_data();
    assert_eq!(read_ids(&mut cluster.session(2)), BTreeSet::from([1]));
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_cluster_that_an_unconfirmed_commit_has_separated_heals_itself() {
    let (network, cluster) = start();
    let (leader, mut session) = (cluster.leader(), cluster.session(cluster.leader()));
    session.edit("candidate", &routes([FATAL])).ok();
    let began = Instant::now();
    session.ok("<commit><confirmed/><confirm-timeout>3</confirm-timeout></commit>");
    // This keeps the members apart until the test has seen the alarm.
    network.isolate(&[leader]);
    let text = format!(
        "major node-{leader}: This node uses revision 1, because it has no confirmation of revision 2. This \
         lasts until the cluster has decided about that commit.\n\
         Wait for the other members. If they do not connect, look at their status."
    );
    await_alarm(&cluster.nodes[leader].agent, "fallen-back", &text);
    assert!(began.elapsed().as_secs() >= 3, "the member must not fall back before the timeout");
    network.heal();
    await_no_alarm(&cluster.nodes[leader].agent, "fallen-back");
    await_reunion(&cluster);
    eprintln!(
        "the cluster has healed itself {:?} after a commit with a timeout of 3 s",
        began.elapsed()
    );
}

mod long {
    use super::*;

    #[test]
    #[ignore = "waits for starts without a leader: `tools/check --long` runs it"]
    fn a_fallback_by_hand_outlasts_a_power_cut_and_reunites_the_members() {
        let (network, mut cluster) = start();
        cluster.session(0).edit("running", &routes([FATAL])).ok();
        for node in &cluster.nodes {
            eventually("no leader", || node.status()["leader"].is_null().then_some(()));
        }
        cluster.nodes[0].cluster_command(&["fall-back", "--to", "1"]);
        for (at, node) in cluster.nodes.iter_mut().enumerate() {
            node.agent.kill();
            network.set_links(at, false);
            node.spawn_with(&[]);
        }
        configure_links(&network, &cluster);
        let text = "major node-0: An operator has made this node use revision 1. It requests the same from the \
                    cluster as soon as there is a leader.\n\
                    Wait for the other members. If they do not connect, look at their status.";
        await_alarm(&cluster.nodes[0].agent, "fallen-back", text);
        // A member that did not know yet that the change is committed applies it when it meets a leader.
        eventually("the members are together", || {
            let mut states = cluster.nodes.iter().map(|node| (node, node.status()));
            let is_done = |state: &serde_json::Value| state["revision"] == 3;
            states
                .clone()
                .filter(|(_, it)| it["revision"] == 2 && it["fallen-back-to"].is_null())
                .for_each(|(node, _)| {
                    node.try_cluster_command(&["fall-back", "--to", "1"]);
                });
            states.all(|(_, state)| is_done(&state)).then_some(())
        });
        await_reunion(&cluster);
    }

    #[test]
    #[ignore = "waits for starts without a leader: `tools/check --long` runs it"]
    fn the_links_come_up_after_a_power_cut_of_all_nodes() {
        let (network, mut cluster) = start();
        for (at, node) in cluster.nodes.iter_mut().enumerate() {
            node.agent.kill();
            network.set_links(at, false);
        }
        cluster.nodes.iter_mut().for_each(|node| node.spawn_with(&[]));
        configure_links(&network, &cluster);
        await_reunion(&cluster);
    }
}
