//! The rarer events in the life of a pair.

use super::chassis::Chassis;
use super::{LONG_LEASE, await_write, check_fence_runs, with_file};
use crate::cluster::restored::copy;
use crate::monitor::health;
use crate::support::agent::{Settings, instead};
use crate::support::alarms::await_alarm;
use crate::support::routes::{read_ids, routes};
use crate::support::small_disk::SmallDisk;
use crate::support::socket::{Socket, command};
use crate::support::{application, eventually};
use serde_json::json;
use std::fs;

const PAIR: &str = "pair = true\n";

#[track_caller]
fn await_vote(chassis: &Chassis, node: usize) {
    eventually("the vote", || {
        let state = chassis.card(node).try_status()?;
        (state["phase"] == "ready" && state["voting"] == true).then_some(())
    });
}

#[track_caller]
fn restart_with(chassis: &mut Chassis, card: usize, file: &str) {
    assert!(chassis.agent(card).terminate().success());
    file.clone_into(&mut chassis.agent(card).settings().file);
    chassis.agent(card).run();
    await_vote(chassis, card);
}

/// Makes a pair of a running cluster of two, and checks that it outlasts a crash.
fn become_pair(chassis: &mut Chassis) {
    await_vote(chassis, 1);
    await_write(chassis, 0, 1);

    let file = chassis.cluster.file.clone();
    restart_with(chassis, 1, &file);
    let text = "major node-1: *pair (true there, false here)*\n*";
    await_alarm(&chassis.card(0).agent, "settings-differ", text);
    restart_with(chassis, 0, &file);

    for card in 0..2 {
        chassis.attend(card, &[]);
    }
    chassis.await_armed();
    check_fence_runs(chassis, 0);

    chassis.agent(0).kill();
    await_write(chassis, 1, 2);
    chassis.bring_back(0);
    assert_eq!(read_ids(&mut chassis.cluster.session(0)), [1, 2].into());
}

/// With `QUORATE_TEST_EARLIER`, the cluster begins with that program.
#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn a_cluster_of_two_with_tokens_becomes_a_pair() {
    let mut chassis = Chassis::stopped(&Settings::default());
    let runners = [0, 1].map(|card| chassis.agent(card).settings().runner.clone());
    for card in 0..2 {
        let settings = chassis.agent(card).settings();
        settings.file.clear();
        if let Ok(earlier) = std::env::var("QUORATE_TEST_EARLIER") {
            settings.runner = instead(&earlier);
        }
        chassis.cluster.start_node(card);
    }

    for (card, runner) in runners.into_iter().enumerate() {
        chassis.agent(card).settings().runner = runner;
        restart_with(&mut chassis, card, "");
    }
    eventually("the end of the upgrade", || {
        chassis.card(0).try_cluster_command(&["finish-upgrade"]).status.success().then_some(())
    });
    become_pair(&mut chassis);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn two_seeds_become_a_pair_that_takes_a_third_member_only_without_the_setting() {
    let mut chassis = Chassis::stopped(&Settings::default());
    let plain = chassis.cluster.file.replace(PAIR, "");
    for node in &mut chassis.cluster.nodes {
        node.agent.settings().file.clone_from(&plain);
        node.agent.spawn();
    }
    become_pair(&mut chassis);

    let modules = chassis.agent(0).settings().modules.clone();
    let third = chassis.cluster.add_like(&Settings { modules, ..Settings::default() });
    fs::copy(chassis.card(0).agent.path("secret"), chassis.card(third).agent.path("secret"))
        .unwrap();
    chassis.cluster.start_joining(third, 0);
    assert!(chassis.agent(third).await_end().contains("no third member"));

    for file in [plain.clone(), plain.clone() + PAIR] {
        let agent = chassis.agent(third);
        agent.settings().file = file;
        agent.spawn();
        agent.await_log("no third member");
        agent.kill();
    }

    let file = plain.replace("\"]", &format!("\", {:?}]", chassis.card(third).address));
    for card in 0..2 {
        restart_with(&mut chassis, card, &file);
    }
    chassis.agent(third).settings().file = file;
    chassis.agent(third).run();
    await_vote(&chassis, third);
    await_write(&chassis, third, 3);

    chassis.agent(0).kill();
    await_write(&chassis, third, 4);
    check_fence_runs(&chassis, 1);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn cards_that_start_after_a_power_failure_fence_nobody_and_a_spare_founds_nothing() {
    let mut chassis = Chassis::start();
    await_write(&chassis, 0, 1);
    for card in 0..2 {
        chassis.agent(card).kill();
    }

    // This takes longer than the silence after which an armed card fences.
    chassis.agent(1).run();
    chassis.card(1).agent.await_log("takeover --lost node-0 --yes");

    fs::remove_dir_all(chassis.card(0).agent.path("data")).unwrap();
    chassis.agent(0).spawn();
    chassis.card(0).agent.await_log("has no leader");
    let refusal = chassis.card(0).refused_command(&["init", "--name", "lab"]);
    assert!(refusal.contains("the other card runs"), "{refusal}");

    chassis.card(1).cluster_command(&["takeover", "--lost", "node-0", "--yes"]);
    chassis.await_armed();
    assert_eq!(read_ids(&mut chassis.cluster.session(0)), [1].into());
    check_fence_runs(&chassis, 0);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn a_card_with_linked_code_stops_without_a_fence_also_right_after_its_start() {
    let files = tempfile::tempdir().unwrap();
    // That test is the program, because an ignored one would not run.
    let test = "cluster::models::a_linked_participant_stays_through_the_switch";
    let mut chassis = Chassis::stopped(&Settings::default());
    for card in 0..2 {
        chassis.agent(card).settings().runner.extend(application::runner(test, files.path()));
    }
    chassis.start_both();

    for (id, card) in (0..).zip([0, 0, 0, 1, 1, 1, 0, 1]) {
        assert!(chassis.agent(card).terminate().success());
        chassis.cluster.session(1 - card).edit("running", &routes([id])).ok();
        chassis.agent(card).run();
    }
    check_fence_runs(&chassis, 0);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn the_required_application_of_a_card_that_is_away_blocks_nothing() {
    let path = "/bench-routes:routes";
    let file = format!("{LONG_LEASE}[[applications.required]]\nname = 'r'\npaths = ['{path}']\n");
    let mut chassis = Chassis::stopped(&with_file(&file));
    chassis.spawn_both();
    let wishes = json!({ "phases": ["validate"], "subscriptions": [{ "path": path }] });
    let attach = |chassis: &Chassis, card: usize| {
        let mut application = Socket::attach(&chassis.card(card).agent, "r", wishes.clone());
        std::thread::spawn(move || {
            while let Some(request) = application.next() {
                let answer = json!({ "jsonrpc": "2.0", "id": request["id"], "result": {} });
                if !request["id"].is_null() {
                    application.send_bytes(format!("{answer}\n").as_bytes());
                }
            }
        });
    };
    attach(&chassis, 0);
    chassis.await_leaf(0, "obstacle", "node-1 lacks a required application");
    let (is_safe, reason) = health(&chassis.card(0).agent, &["--safe-to-stop"]);
    assert!(!is_safe && reason.contains("application r"), "{reason}");

    attach(&chassis, 1);
    chassis.await_armed();
    await_write(&chassis, 0, 1);

    // No write may be refused while the card stops.
    let mut session = chassis.cluster.session(1);
    chassis.card(0).agent.signal(rustix::process::Signal::TERM);
    for id in 10.. {
        let has_ended = !chassis.card(0).agent.is_running();
        session.edit("running", &routes([id])).ok();
        if has_ended {
            break;
        }
    }

    chassis.agent(0).run();
    attach(&chassis, 0);
    chassis.await_armed();
    await_write(&chassis, 0, 2);
    chassis.agent(1).kill();
    await_write(&chassis, 0, 3);

    // Applications stay until the agent has ended, so the partner must end their locks.
    chassis.agent(1).run();
    await_vote(&chassis, 1);
    let mut holder = Socket::attach(&chassis.card(1).agent, "holder", json!({}));
    let input = json!({ "target": { "running": [null] } });
    holder.request("call", json!({ "path": "/ietf-netconf:lock", "input": input })).unwrap();
    assert!(chassis.agent(1).terminate().success());
    await_write(&chassis, 0, 4);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn a_spare_gets_the_node_local_data_of_a_card_that_hung() {
    let mut chassis = Chassis::start();
    chassis.card(0).cluster_command(&["layout", "local", "/bench-routes:routes"]);
    await_write(&chassis, 0, 10);
    await_write(&chassis, 1, 11);

    chassis.card(0).pause();
    await_write(&chassis, 1, 21);
    chassis.agent(0).await_end();
    fs::remove_dir_all(chassis.card(0).agent.path("data")).unwrap();
    chassis.bring_back(0);

    assert_eq!(read_ids(&mut chassis.cluster.session(0)), [10].into());
    assert_eq!(read_ids(&mut chassis.cluster.session(1)), [11, 21].into());
    check_fence_runs(&chassis, 1);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn a_card_with_a_full_disk_has_no_vote_until_there_is_space() {
    let disk = SmallDisk::mount();
    let mut chassis = Chassis::stopped(&Settings::default());
    chassis.agent(0).add_arguments(&["--data-dir", disk.data().to_str().unwrap()]);
    chassis.start_both();

    // The card is active at first, and the standby card after that.
    for first in [0, 10_000] {
        disk.fill();
        await_write(&chassis, 1, first);
        eventually("the loss of the vote", || {
            (chassis.card(0).status()["voting"] == false).then_some(())
        });
        chassis.cluster.session(1).edit("running", &routes(first..first + 5_000)).ok();

        disk.free();
        chassis.await_armed();
        chassis.cluster.await_same_data();
    }
    check_fence_runs(&chassis, 0);
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn a_card_with_an_old_copy_of_its_disk_gets_the_data_of_its_partner() {
    let mut chassis = Chassis::start();
    let data = chassis.card(1).agent.path("data");
    let old = chassis.card(1).agent.path("old");
    assert!(chassis.agent(1).terminate().success());
    copy(&data, &old);
    chassis.bring_back(1);
    for id in 0..20 {
        await_write(&chassis, 1, id);
    }

    chassis.agent(1).kill();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&old, &data).unwrap();

    // A supervisor starts the agent again after its quarantine, or after the fence.
    eventually("the return of the card", || {
        if !chassis.card(1).agent.is_running() {
            chassis.agent(1).spawn();
        }
        (chassis.card(1).try_status()?["pair"]["failover-possible"] == true).then_some(())
    });
    await_write(&chassis, 0, 20);
    assert_eq!(read_ids(&mut chassis.cluster.session(1)), (0..=20).collect());
    assert!(chassis.fence_runs(1).is_empty());
}

#[test]
#[ignore = "takes long: `tools/check --long` runs it"]
fn a_factory_reset_needs_no_fence_and_leaves_a_lone_card_waiting_for_init() {
    let mut chassis = Chassis::start();
    await_write(&chassis, 0, 1);
    let reset = |chassis: &Chassis| command(&chassis.card(0).agent, &["factory-reset", "--yes"]).0;

    assert_eq!(reset(&chassis), 0);
    chassis.await_armed();
    assert_eq!(read_ids(&mut chassis.cluster.session(0)), [1].into());

    assert!(chassis.agent(1).terminate().success());
    assert_eq!(reset(&chassis), 0);
    chassis.card(0).cluster_command(&["init", "--name", "lab"]);
    assert!(read_ids(&mut chassis.cluster.session(0)).is_empty());
    check_fence_runs(&chassis, 0);
}
