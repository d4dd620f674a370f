//! Members compare their settings (PROTOCOL G5).

use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;

const STRICT: &str = "[datastores]\nrunning-access = 'through-candidate'\n";

#[test]
fn a_node_with_other_datastores_cannot_join() {
    let mut cluster = Cluster::start_with(1, STRICT);
    cluster.file.clear();
    let node = cluster.spawn_join(0);
    assert!(
        cluster.nodes[node]
            .agent
            .await_end()
            .contains("[datastores] (read-write) than this member (through-candidate)")
    );
}

#[test]
#[ignore = "slow"]
fn a_restart_with_other_settings_raises_an_alarm() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[1].agent.settings().file =
        format!("{STRICT}[call-home]\naddresses = ['{}']\n", free_address());
    cluster.nodes[1].agent.crash();
    let text = "major node-1: node-1 has other settings than this node: call-home ([*] there, [] here); \
                datastores (through-candidate there, read-write here).\nMake them equal, *";
    await_alarm(&cluster.nodes[2].agent, "settings-differ", text);
    cluster.nodes[1].agent.settings().file.clear();
    cluster.nodes[1].agent.crash();
    await_no_alarm(&cluster.nodes[2].agent, "settings-differ");
}

#[test]
#[ignore = "slow"]
fn a_difference_is_an_alarm_or_a_note_by_its_class() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[1].agent.settings().file = "logins.lockout-failures = 3\n".to_owned();
    cluster.nodes[1].agent.crash();
    eventually("a note, and no alarm", || {
        let (status, text) = cluster.nodes[2].status_text();
        let note = "node-1, whose settings differ: logins.lockout-failures (3 there, 0 here).";
        (status == 0 && text.contains(note)).then_some(())
    });

    cluster.nodes[1].agent.settings().file = "dialect = 'netopeer2'\n".to_owned();
    cluster.nodes[1].agent.crash();
    await_alarm(&cluster.nodes[2].agent, "settings-differ", "major node-1: *: dialect (*\n*");
}
