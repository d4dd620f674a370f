//! No switch loses configuration, unless an operator accepts that (PROTOCOL K5).

use super::{NEW, await_new, reboot, serves_new, start, write_module};
use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::small_disk::SmallDisk;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

const WITHOUT_A: &str = "leaf b { type string; } leaf renamed { type string; }";
const A: &str = "<c xmlns='urn:added'><a>precious</a></c>";
const LOSES_A: &str =
    "major cluster: * would lose configuration. (/added:c/a: *)\n*\n* --accept-loss";
const SWITCH: &str = "<switch-models xmlns='urn:quorate:cluster'/>";

fn write_converter(agent: &Agent, script: &str) {
    let draft = agent.path("convert.new");
    fs::write(&draft, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(&draft, fs::Permissions::from_mode(0o755)).unwrap();
    fs::rename(draft, agent.path("convert")).unwrap();
}

pub(super) fn set_converter(agent: &mut Agent, script: &str) {
    write_converter(agent, script);
    let line = format!("data-converter = {:?}\n", agent.path("convert"));
    agent.settings().file.insert_str(0, &line);
}

pub(super) fn roll_out(cluster: &mut Cluster, leafs: &str) {
    for node in &mut cluster.nodes {
        reboot(node, leafs, Duration::ZERO);
    }
}

#[test]
#[ignore = "slow"]
fn models_that_lose_data_raise_an_alarm_at_once_and_need_a_command() {
    let mut cluster = start(|_, _| {});
    cluster.session(0).edit("running", A).ok();
    reboot(&mut cluster.nodes[1], WITHOUT_A, Duration::ZERO);
    await_alarm(&cluster.nodes[0].agent, "models-blocked", LOSES_A);
    assert_eq!(cluster.nodes[0].status_text().0, 4);

    for node in [0, 2] {
        reboot(&mut cluster.nodes[node], WITHOUT_A, Duration::ZERO);
    }
    let node = &cluster.nodes[cluster.follower()];
    for command in ["switch-models", "finish-upgrade"] {
        eventually("the refusal", || {
            node.refused_command(&[command]).contains("would lose").then_some(())
        });
    }
    assert!(cluster.session(2).read("running").contains("precious"));

    node.cluster_command(&["switch-models", "--accept-loss"]);
    assert!(serves_new(&node.agent.socket()));
    await_no_alarm(&node.agent, "models-blocked");
    assert!(node.status_text().1.contains("set-aside-"));
}

#[test]
#[ignore = "slow"]
fn the_data_of_the_switch_are_tried_again_and_their_repair_lets_it_go_on() {
    let mut cluster = start(|_, _| {});
    for node in &mut cluster.nodes[..2] {
        reboot(node, WITHOUT_A, Duration::ZERO);
    }
    let mut session = cluster.session(0);
    session.ok("<lock><target><running/></target></lock>");
    reboot(&mut cluster.nodes[2], WITHOUT_A, Duration::ZERO);
    await_alarm(&cluster.nodes[0].agent, "models-differ", "*\nThe cluster switches when*");

    session.edit("running", A).ok();
    session.ok("<unlock><target><running/></target></unlock>");
    await_alarm(&cluster.nodes[0].agent, "models-blocked", LOSES_A);

    session.edit("running", "<c xmlns='urn:added' xmlns:nc='urn:ietf:params:xml:ns:netconf:base:1.0' nc:operation='delete'/>").ok();
    await_new(&cluster);
}

#[test]
#[ignore = "slow"]
fn a_failed_converter_blocks_the_switch_and_a_good_one_runs_once() {
    let mut cluster = start(|_, agent| {
        agent.settings().file = "model-switch = 'manual'\n".to_owned();
        set_converter(agent, "exit 3");
    });
    cluster.session(0).edit("running", A).ok();
    roll_out(&mut cluster, WITHOUT_A);
    await_alarm(
        &cluster.nodes[0].agent,
        "models-blocked",
        "*data-converter has failed*status: 3*\n*\n*",
    );

    for node in &cluster.nodes {
        write_converter(
            &node.agent,
            "echo run >>$0.runs; sed 's/<a>/<renamed>/;s/<.a>/<\\/renamed>/'",
        );
    }
    await_alarm(
        &cluster.nodes[0].agent,
        "models-differ",
        "*\nThe configuration fits*switch-models",
    );
    assert!(!serves_new(&cluster.nodes[0].agent.socket()));

    cluster.nodes[0].cluster_command(&["switch-models"]);
    await_new(&cluster);
    for node in &cluster.nodes {
        assert!(node.agent.session().read("running").contains("precious"));
        assert_eq!(fs::read_to_string(node.agent.path("convert.runs")).unwrap(), "run\n");
    }
}

#[test]
#[ignore = "slow, needs mounts"]
fn a_switch_waits_for_disk_space() {
    let disk = SmallDisk::mount();
    let mut cluster = start(|node, agent| {
        set_converter(agent, "cat");
        if node == 1 {
            agent.add_arguments(&["--data-dir", disk.data().to_str().unwrap()]);
        }
    });
    disk.fill();
    roll_out(&mut cluster, NEW);
    await_alarm(&cluster.nodes[0].agent, "models-blocked", "*waits for disk space on node-1.\n*");
    assert!(!serves_new(&cluster.nodes[0].agent.socket()));

    disk.free();
    await_new(&cluster);
}

fn single(file: &str) -> Agent {
    let modules = Some(vec!["added".to_owned()]);
    let mut agent =
        Agent::stopped(Settings { file: file.to_owned(), modules, ..Settings::default() });
    write_module(&agent.path("models"), super::OLD);
    agent.add_arguments(&["--yang-dir", agent.path("models").to_str().unwrap()]);
    agent.run();
    agent.session().edit("running", A).ok();
    agent
}

#[test]
#[ignore = "slow"]
fn a_single_node_with_the_setting_switches_only_to_models_that_fit() {
    let mut agent = single("model-switch = 'lossless'\n");
    write_module(&agent.path("models"), WITHOUT_A);
    agent.crash();
    await_alarm(&agent, "models-blocked", LOSES_A);

    write_module(&agent.path("models"), NEW);
    agent.crash();
    eventually("the new models", || serves_new(&agent.socket()).then_some(()));
    assert!(agent.session().read("running").contains("precious"));
}

#[test]
#[ignore = "slow"]
fn a_switch_does_not_replace_unsaved_changes_by_startup() {
    let save = "<copy-config><target><startup/></target><source><running/></source></copy-config>";
    let mut agent = single("model-switch = 'manual'\n[datastores]\nstartup = true\n");
    agent.session().ok(save);
    write_module(&agent.path("models"), NEW);
    agent.crash();

    let mut session = agent.session();
    session.edit("running", &A.replace("precious", "unsaved")).ok();
    assert!(session.request(SWITCH).raw.contains("would lose"));
    session.ok(save);
    session.ok(SWITCH);
    eventually("the new models", || serves_new(&agent.socket()).then_some(()));
    assert!(agent.session().read("running").contains("unsaved"));
}

#[test]
#[ignore = "slow"]
fn unsaved_changes_whose_loss_is_accepted_are_in_a_file() {
    let mut agent = single("model-switch = 'manual'\n[datastores]\nstartup = true\n");
    agent
        .session()
        .ok("<copy-config><target><startup/></target><source><running/></source></copy-config>");
    write_module(&agent.path("models"), NEW);
    agent.crash();

    let mut session = agent.session();
    session.edit("running", &A.replace("precious", "fleeting")).ok();
    session.ok(&SWITCH.replace("/>", "><accept-loss>true</accept-loss></switch-models>"));
    eventually("the new models", || serves_new(&agent.socket()).then_some(()));

    let mut files = fs::read_dir(agent.path("data")).unwrap().map(|file| file.unwrap().path());
    let file = files.find(|file| file.to_string_lossy().contains("set-aside-")).unwrap();
    assert!(fs::read_to_string(file).unwrap().contains("fleeting"));
}

#[test]
#[ignore = "slow"]
fn the_setting_netconf_server_lasts_as_long_as_its_modules() {
    let mut agent = single("model-switch = 'manual'\nnetconf-server = true\n");
    agent.settings().file = "model-switch = 'manual'\n".to_owned();
    fs::write(agent.path("quorate.toml"), &agent.settings().file).unwrap();
    agent.crash();
    await_alarm(&agent, "models-differ", "*\nThe configuration fits*");

    let key = "<keystore xmlns='urn:ietf:params:xml:ns:yang:ietf-keystore'><asymmetric-keys><asymmetric-key><name>k</name>\
               <private-key-format xmlns:t='urn:ietf:params:xml:ns:yang:ietf-crypto-types'>t:ec-private-key-format</private-key-format>\
               <cleartext-private-key>U0VDUkVU</cleartext-private-key></asymmetric-key></asymmetric-keys></keystore>";
    let mut session = agent.session();
    let reply = session.edit("running", key);
    assert!(!session.read("running").contains("U0VDUkVU"), "{}", reply.raw);
}
