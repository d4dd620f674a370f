//! The file `applications.json`, and the data that a node has lost or replaced.

use super::plant::{self, PORT, ports, set, steps, unapplied};
use crate::backup::back_up;
use crate::cluster::takeover::take_over;
use crate::earlier_versions::copy_data;
use crate::support::agent::Agent;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::socket::{Socket, await_listed, command};
use serde_json::{Value, json};
use std::fs;

#[test]
#[ignore = "slow"]
fn the_failure_and_the_missed_deletion_that_an_earlier_release_has_stored_are_kept() {
    let mut agent = Agent::stopped(plant::settings());
    copy_data("applications-0.1.7", &agent);

    for _ in 0..2 {
        agent.run();
        let rows = unapplied(&agent).join("\n");
        let failed = format!("ports failed create 3 {PORT}[name='a3'] no card in slot 3");
        let missed = format!("ports missed delete 2 {PORT}[name='a2']");
        assert!(rows.contains(&failed) && rows.contains(&missed), "{rows}");
        assert!(agent.terminate().success());
    }

    agent.run();
    let (_socket, first) = ports(&agent, json!({}));
    assert_eq!(steps(&first), "+a1 +a3");
    await_no_alarm(&agent, "participant-failed");
    await_alarm(&agent, "deletions-missed", "* (not applied: /plant:plant/port[name='a2'])\n*\n*");
}

/// Attaches a new process that asks for its missed deletions. Returns whether the agent names the subscription.
fn has_unknown_leftovers(agent: &Agent) -> bool {
    let (_socket, _) =
        ports(agent, json!({ "leftovers": "send", "instance": format!("{}", agent.pid()) }));
    await_listed(agent, "ports", "presence", "present".into());
    let rows = unapplied(agent);
    rows.iter().any(|row| row.contains(" ports missed unknown ") && row.ends_with(PORT))
}

#[test]
#[ignore = "slow"]
fn after_a_restore_an_alarm_names_the_subscription_once() {
    let mut agent = Agent::start_with(plant::settings());
    set(&mut agent.session(), "lan lan/a1");
    let (backup, _) = back_up(&agent);
    assert!(!has_unknown_leftovers(&agent));
    agent.kill();

    plant::restore(&agent, &backup);
    agent.run();
    agent.crash();
    let (_socket, _) = ports(&agent, json!({ "leftovers": "send" }));
    await_alarm(&agent, "deletions-missed", "* may have missed deletions *\n*\n*");

    assert_eq!(command(&agent, &["applications", "--forget", "ports"]).0, 0);
    assert!(agent.terminate().success());
    agent.run();
    assert!(!has_unknown_leftovers(&agent));
}

#[test]
#[ignore = "slow"]
fn a_node_that_replaces_a_lost_volume_names_the_subscription_but_no_other_join_does() {
    let mut cluster = Cluster::start_like(3, &plant::settings());
    set(&mut cluster.session(0), "lan lan/a1");
    assert!(!has_unknown_leftovers(&cluster.nodes[2].agent));

    for is_lost in [false, true] {
        cluster.await_same_data();
        assert!(cluster.nodes[2].agent.terminate().success());
        cluster.nodes[0].cluster_command(&["remove", "node-2"]);
        if is_lost {
            fs::remove_dir_all(cluster.nodes[2].agent.path("data")).unwrap();
        }
        cluster.join_again(2, 0);
        assert_eq!(has_unknown_leftovers(&cluster.nodes[2].agent), is_lost);
    }
}

#[test]
#[ignore = "slow"]
fn each_member_that_has_lost_its_data_before_a_restore_names_the_subscription() {
    let mut cluster = Cluster::start_like(2, &plant::settings());
    set(&mut cluster.session(0), "lan lan/a1");
    let (backup, _) = back_up(&cluster.nodes[0].agent);
    cluster.nodes.iter_mut().for_each(|node| node.agent.kill());

    plant::restore(&cluster.nodes[0].agent, &backup);
    cluster.nodes[0].agent.run();
    fs::remove_dir_all(cluster.nodes[1].agent.path("data")).unwrap();
    cluster.join_again(1, 0);
    assert!(has_unknown_leftovers(&cluster.nodes[1].agent));
}

#[test]
#[ignore = "slow"]
fn after_a_takeover_the_members_get_their_missed_deletions_and_raise_nothing() {
    let mut cluster = Cluster::start_like(2, &plant::settings());
    set(&mut cluster.session(0), "lan lan/a1 lan/a2");
    cluster.await_same_data();
    let params = |instance: &str| json!({ "leftovers": "send", "instance": instance });
    let _sockets = [0, 1].map(|node| ports(&cluster.nodes[node].agent, params("first")));
    for node in &cluster.nodes {
        eventually("the file", || node.agent.path("data/applications.json").exists().then_some(()));
    }

    cluster.nodes[1].agent.kill();
    take_over(&cluster.nodes[0], &["takeover", "--lost", "node-1"]);
    set(&mut cluster.session(0), "lan lan/a1");
    cluster.join_again(1, 0);

    for node in &cluster.nodes {
        let (_socket, whole) = ports(&node.agent, params("second"));
        assert_eq!(steps(&whole), "-a2 +a1");
        await_listed(&node.agent, "ports", "presence", "present".into());
        assert_eq!(unapplied(&node.agent), [""; 0]);
    }
}

#[test]
#[ignore = "slow"]
fn the_same_number_in_another_cluster_is_not_taken_for_the_same_history() {
    let mut cluster = Cluster::start_like(2, &plant::settings());
    set(&mut cluster.session(0), "lan lan/a1");
    cluster.await_same_data();
    assert!(!has_unknown_leftovers(&cluster.nodes[1].agent));
    assert!(cluster.nodes[1].agent.terminate().success());

    let mut other = Cluster::start_like(1, &plant::settings());
    set(&mut other.session(0), "wan wan/b2");
    other.nodes.push(cluster.nodes.remove(1));
    other.join_again(1, 0);
    assert!(has_unknown_leftovers(&other.nodes[1].agent));
}

#[test]
#[ignore = "slow"]
fn commits_that_concern_no_application_are_stored_before_the_history_loses_them() {
    let mut agent = Agent::start_with(plant::settings());
    let mut session = agent.session();
    let mut label = |count: u32| {
        for number in 0..count {
            session
                .edit(
                    "running",
                    &format!("<panel xmlns='urn:plant'><label>{number}</label></panel>"),
                )
                .ok();
        }
    };
    let file = agent.path("data/applications.json");
    let stored = || {
        let content: Value = serde_json::from_slice(&fs::read(&file).ok()?).ok()?;
        content["applications"][0]["state"]["versions"]["revisions"]["first"].as_u64()
    };

    label(1000);
    let (_socket, _) = ports(&agent, json!({}));
    assert_eq!(eventually("the file", stored), 1000);

    // The agent looks once a second.
    label(10);
    std::thread::sleep(std::time::Duration::from_millis(2200));
    assert_eq!(stored(), Some(1000));

    label(600);
    eventually("a later revision", || stored().filter(|revision| *revision > 1500));
    label(10);
    assert!(agent.terminate().success());
    assert_eq!(stored(), Some(1620));
}

#[test]
#[ignore = "slow"]
fn absent_applications_do_not_use_up_the_memory() {
    let mut settings = plant::settings();
    settings.file = format!("memory-mib = 64\n{}", settings.file);
    let agent = Agent::start_with(settings);
    let mut session = agent.session();

    for round in 0..16 {
        let params = json!({ "subscriptions": [{ "path": "/plant:plant/bridge" }] });
        let name = format!("absent-{round}");
        Socket::attach(&agent, &name, params).accept("commit");
        await_listed(&agent, &name, "presence", "absent".into());

        set(&mut session, &format!("lan{round}"));
        let many: String = (0..15_000).map(|it| format!(" lan/{round}-{it}-{:0>60}", 0)).collect();
        set(&mut session, &format!("lan{many}"));
        set(&mut session, &format!("lan wan{round}{many}"));
        eventually("its pending paths", || {
            unapplied(&agent).iter().find_map(|row| row.find(&format!(" {name} pending ")))
        });
    }
}
