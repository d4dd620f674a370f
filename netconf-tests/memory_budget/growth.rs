//! Data that take many times the bytes of their message. `capped.py` tries far more.

use crate::shell::quorate;
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::reply::Reply;
use crate::support::socket::Socket;
use serde_json::json;
use std::ops::Range;

const BUDGET: &str = "memory-mib = 64\n";

fn settings(file: &str) -> Settings {
    Settings {
        modules: Some(vec!["shapes".to_owned()]),
        file: file.to_owned(),
        ..Settings::default()
    }
}

fn edit(agent: &Agent, target: &str, top: &str, content: &str) -> Reply {
    let config = format!("<config><{top} xmlns='urn:shapes'>{content}</{top}></config>");
    agent
        .session()
        .request(&format!("<edit-config><target><{target}/></target>{config}</edit-config>"))
}

fn values(numbers: Range<usize>) -> String {
    numbers.map(|number| format!("<v>{number}</v>")).collect()
}

fn rules(numbers: Range<usize>, content: impl Fn(usize) -> String) -> String {
    numbers
        .map(|id| {
            format!("<rule><id>{id}</id><config><id>{id}</id>{}</config></rule>", content(id))
        })
        .collect()
}

#[track_caller]
fn check_refused(reply: Reply, reason: &str) {
    let fault = reply.fails_with("resource-denied");
    assert_eq!(fault.app_tag.as_deref(), Some("quorate:memory-full"));
    assert!(fault.message.contains(reason), "{}", fault.message);
}

/// Returns a cluster whose second member has the budget. The first one leads.
fn unequal_cluster(file: &str) -> Cluster {
    let mut cluster = Cluster::start_like(1, &settings(file));
    let small = cluster.add_like(&settings(&format!("{BUDGET}{file}")));
    cluster.start_joining(small, 0);
    cluster.ready(small);
    cluster.await_role(small, "voter");
    cluster
}

#[test]
#[ignore = "slow"]
fn a_message_that_fits_is_refused_if_its_data_do_not() {
    let agent = Agent::start_with(settings(BUDGET));
    check_refused(
        edit(&agent, "running", "values", &values(0..700_000)),
        "this node has too little",
    );
    edit(&agent, "running", "values", &values(0..50_000)).ok();
}

#[test]
#[ignore = "slow"]
fn a_full_agent_starts_again_and_imports_its_own_export() {
    let mut agent = Agent::start_with(settings(BUDGET));
    let part = |first: &usize| {
        rules(*first..first + 2000, |id| format!("<label>{id}</label><port>1</port>"))
    };
    let accepted = (0..50_000)
        .step_by(2000)
        .find(|first| !edit(&agent, "running", "rules", &part(first)).is_ok());
    assert!(accepted > Some(15_000), "{accepted:?}");

    agent.crash();
    for name in ["export.xml", "export.json"] {
        let file = agent.path(name);
        quorate(&agent, &format!("export {}", file.display())).ok();
        quorate(&agent, &format!("import {}", file.display())).ok();
    }

    // The export of a deep model is three times as large as its data.
    let file = agent.path("export.xml");
    let text = std::fs::read_to_string(&file).unwrap();
    let indentation = " ".repeat(((20 << 20) - text.len()) / text.lines().count());
    std::fs::write(&file, text.replace('\n', &format!("\n{indentation}"))).unwrap();
    quorate(&agent, &format!("import {}", file.display())).ok();
}

#[test]
#[ignore = "slow"]
fn a_new_agent_accepts_a_little_more_at_once_than_a_full_one_has() {
    let texts = |keys: Range<usize>| -> String {
        keys.map(|key| format!("<text><k>{key}</k><v>{}</v></text>", "x".repeat(64 << 10)))
            .collect()
    };
    let full = Agent::start_with(settings(BUDGET));
    let is_refused = |key: &usize| !edit(&full, "running", "texts", &texts(*key..key + 1)).is_ok();
    let count = (0..200).find(is_refused).unwrap();

    let new = Agent::start_with(settings(BUDGET));
    check_refused(edit(&new, "running", "texts", &texts(0..count + 3)), "the configuration would");
    edit(&new, "running", "texts", &texts(0..count + 1)).ok();
}

#[test]
#[ignore = "slow"]
fn one_wrong_entry_is_found_among_thousands_of_changed_ones() {
    let agent = Agent::start_with(settings(""));
    edit(&agent, "running", "rules", &rules(0..3000, |id| format!("<label>{id}</label>"))).ok();

    let renamed = rules(0..2000, |id| format!("<label>new {id}</label>"));
    let wrong_key = renamed.replace("<config><id>700<", "<config><id>9<");
    edit(&agent, "running", "rules", &wrong_key).fails_with("data-missing");
    let repeated = renamed.replace(">new 700<", ">2500<");
    edit(&agent, "running", "rules", &repeated).fails_with("operation-failed");
    edit(&agent, "running", "rules", &renamed).ok();
}

#[test]
#[ignore = "slow"]
fn the_candidate_of_the_cluster_fits_its_smallest_member() {
    let cluster = unequal_cluster("");
    let large = &cluster.nodes[0].agent;

    edit(large, "candidate", "values", &values(0..80_000)).ok();
    check_refused(edit(large, "candidate", "values", &values(80_000..160_000)), "the candidate");
    large.session().ok("<commit/>");
}

#[test]
#[ignore = "slow"]
fn a_large_member_sends_nothing_that_a_small_one_cannot_receive() {
    let cluster = unequal_cluster("");
    let large = &cluster.nodes[0].agent;

    let text = format!("<text><k>1</k><v>{}</v></text>", "x".repeat(5 << 20));
    check_refused(edit(large, "running", "texts", &text), "node-1 has memory for changes of");

    cluster.nodes[0].cluster_command(&["transfer-leadership", "--to", "node-1"]);
    check_refused(
        edit(large, "running", "values", &values(0..200_000)),
        "the leader has too little",
    );
}

#[test]
#[ignore = "slow"]
fn replicated_state_fits_the_smallest_member() {
    let cluster = unequal_cluster("");
    let push = |key: usize| {
        let offer = json!({ "replicated-states": ["/shapes:leases"] });
        let value = json!({ "e": [{ "k": key, "v": "x".repeat(5 << 19) }] });
        let edits =
            json!({ "edits": [{ "op": "replace", "path": "/shapes:leases", "value": value }] });
        Socket::attach(&cluster.nodes[0].agent, &format!("dhcp-{key}"), offer)
            .request("state", edits)
    };

    assert!(push(1).is_ok() && push(2).is_ok());
    let refusal = format!("{:?}", push(3).unwrap_err());
    assert!(refusal.contains("would take more than"), "{refusal}");
}
