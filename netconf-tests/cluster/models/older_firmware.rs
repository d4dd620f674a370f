//! Nodes with the models from before a switch are admitted, and get those in force (PROTOCOL K4).

use super::lossless::roll_out;
use super::{NEW, OLD, add, await_new, install, start};
use crate::cluster::restored::copy;
use crate::support::agent::instead;
use crate::support::alarms::await_alarm;
use crate::support::routes::read_ids;
use std::fs;

#[test]
#[ignore = "slow"]
fn a_member_with_its_earlier_data_directory_and_a_spare_card_come_back() {
    let mut cluster = start(|_, _| {});
    let node = &mut cluster.nodes[2];
    let data = node.agent.path("data");
    let earlier = node.agent.path("earlier");
    assert!(node.agent.terminate().success());
    copy(&data, &earlier);
    node.spawn_with(&[]);
    node.ready();
    roll_out(&mut cluster, NEW);
    await_new(&cluster);

    let node = &mut cluster.nodes[2];
    assert!(node.agent.terminate().success());
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&earlier, &data).unwrap();
    install(node, OLD);
    node.spawn_with(&[]);
    assert!(node.agent.await_end().contains("start it again, and it joins by itself"));
    node.spawn_with(&[]);
    await_new(&cluster);

    let spare = add(&mut cluster, OLD);
    cluster.start_node(spare);
    await_new(&cluster);
    for node in [2, spare] {
        assert_eq!(read_ids(&mut cluster.session(node)), [8_000_000].into());
    }
}

/// A firmware brings a new program and new models together.
#[test]
#[ignore = "tools/check --long builds the earlier program, and names it in QUORATE_TEST_EARLIER"]
fn the_update_from_an_earlier_program_loses_nothing() {
    let earlier = std::env::var("QUORATE_TEST_EARLIER").unwrap();
    let mut cluster = start(|_, agent| agent.settings().runner = instead(&earlier));
    cluster.session(0).edit("running", "<c xmlns='urn:added'><a>precious</a></c>").ok();

    for node in &mut cluster.nodes {
        node.agent.settings().runner.clear();
    }
    roll_out(&mut cluster, "leaf b { type string; }");
    await_alarm(&cluster.nodes[0].agent, "models-blocked", "*and node-2 would lose*\n*\n*");

    roll_out(&mut cluster, NEW);
    await_new(&cluster);
    assert!(cluster.session(0).read("running").contains("precious"));
}
