//! The file `applications.json`, and the data that a node has lost or replaced.

use super::plant::{self, PORT, ports, steps, unapplied};
use crate::earlier_versions::copy_data;
use crate::support::agent::Agent;
use crate::support::alarms::{await_alarm, await_no_alarm};
use serde_json::json;

#[test]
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
