//! Clusters that run release 0.1.8, but have not finished the upgrade to it (PROTOCOL M6).

use super::releases::{Recording, await_service, node, start_all};
use crate::support::agent::{Agent, instead};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use quorate_cluster::level::OLDEST;

fn earlier() -> Vec<String> {
    instead(&std::env::var("QUORATE_TEST_EARLIER").expect("QUORATE_TEST_EARLIER"))
}

/// Starts three members of 0.1.8 at level 20.
fn unfinished() -> Cluster {
    let mut cluster = Recording::unpack("328efaf", "cluster").cluster();
    cluster.nodes.iter_mut().for_each(|node| node.agent.settings().runner = earlier());
    start_all(&mut cluster);
    assert_eq!(cluster.nodes[0].status()["feature-level"], 20);
    cluster
}

fn install(agent: &mut Agent, runner: Vec<String>) {
    assert!(agent.terminate().success());
    agent.settings().runner = runner;
    agent.spawn();
}

#[track_caller]
fn await_refusal(node: &Node) {
    eventually("the advice", || {
        let advice = ["finish-upgrade", "other members too", "go back to 0.1.8"];
        let status = node.status_text().1;
        advice.iter().all(|part| status.contains(part)).then_some(())
    });
}

/// Checks that each member takes a write, and that all have this level.
#[track_caller]
fn check_service(cluster: &Cluster, level: u32) {
    for (node, id) in cluster.nodes.iter().zip(30..) {
        eventually("a ready node", || (node.try_status()?["phase"] == "ready").then_some(()));
        eventually("a write", || {
            node.agent.session().edit("running", &routes([id])).is_ok().then_some(())
        });
        assert!(read_ids(&mut cluster.session(0)).is_superset(&[11, 12, 13, id].into()));
        assert_eq!(node.status()["feature-level"], level);
    }
    cluster.await_same_data();
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn the_first_new_member_waits_for_the_end_of_that_upgrade() {
    let mut cluster = unfinished();
    install(&mut cluster.nodes[2].agent, Vec::new());
    await_refusal(&cluster.nodes[2]);
    await_refusal(&cluster.nodes[0]);
    cluster.session(0).edit("running", &routes([20])).ok();

    cluster.nodes[0].cluster_command(&["finish-upgrade"]);
    check_service(&cluster, OLDEST.0);
    assert!(read_ids(&mut cluster.session(2)).contains(&20));
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn a_member_that_has_missed_the_raise_catches_up_with_either_program() {
    for runners in [[earlier(), Vec::new()], [Vec::new(), earlier()]] {
        let [of_majority, of_laggard] = runners;
        let mut cluster = unfinished();
        assert!(cluster.nodes[2].agent.terminate().success());
        cluster.nodes[0].cluster_command(&["finish-upgrade"]);
        for node in &mut cluster.nodes[..2] {
            install(&mut node.agent, of_majority.clone());
            await_service(node);
        }

        cluster.nodes[2].agent.settings().runner = of_laggard;
        cluster.nodes[2].agent.spawn();
        check_service(&cluster, OLDEST.0);
    }
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn two_voters_go_back_or_are_both_upgraded() {
    let mut cluster = unfinished();
    cluster.nodes[0].cluster_command(&["remove", "n3"]);
    cluster.nodes.truncate(2);

    // 0.1.8 has run here last, so a device with two slots needs no flag.
    cluster.nodes[1].agent.settings().file.insert_str(0, "model-switch = 'manual'\n");
    install(&mut cluster.nodes[1].agent, Vec::new());
    await_refusal(&cluster.nodes[1]);
    install(&mut cluster.nodes[1].agent, earlier());
    check_service(&cluster, 20);

    install(&mut cluster.nodes[1].agent, Vec::new());
    await_refusal(&cluster.nodes[1]);
    install(&mut cluster.nodes[0].agent, Vec::new());
    check_service(&cluster, OLDEST.0);

    // The raise stops at the level of 0.1.8.
    cluster.nodes.iter_mut().for_each(|node| install(&mut node.agent, earlier()));
    check_service(&cluster, OLDEST.0);
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn a_refused_card_does_not_start_alone_and_is_not_fenced() {
    let mut chassis = Recording::unpack("328efaf", "pair").chassis();
    let new = chassis.agent(1).settings().runner.clone();
    (0..2).for_each(|card| chassis.agent(card).settings().runner.extend(earlier()));
    chassis.start_both();

    // The card runs this check only if it would start alone.
    let check = chassis.card(1).agent.path("fence").display().to_string();
    install(chassis.agent(1), new);
    await_refusal(chassis.card(1));
    chassis.attend(1, &["--absence-check", &check, "--partner-wait-s", "5"]);
    eventually("the end of the wait", || {
        let takeover = chassis.card(1).try_cluster_command(&["takeover", "--lost", "n1"]);
        String::from_utf8_lossy(&takeover.stdout).contains("n1 runs").then_some(())
    });
    chassis.cluster.session(0).edit("running", &routes([20])).ok();

    chassis.card(0).cluster_command(&["finish-upgrade"]);
    chassis.await_armed();
    check_service(&chassis.cluster, OLDEST.0);
    assert_eq!([chassis.fence_runs(0), chassis.fence_runs(1)].concat(), [""; 0]);
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn a_new_node_is_told_how_it_can_join() {
    let mut cluster = unfinished();
    cluster.nodes.push(node("n4"));
    cluster.start_joining(3, 0);
    let log = cluster.nodes[3].agent.await_end();
    assert!(log.contains("quorate cluster remove n4") && log.contains("finish-upgrade"), "{log}");

    cluster.nodes[0].cluster_command(&["remove", "n4"]);
    cluster.nodes[0].cluster_command(&["finish-upgrade"]);
    cluster.start_node(3);
    check_service(&cluster, OLDEST.0);
}
