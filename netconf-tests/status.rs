//! `quorate cluster status`, its JSON, `show cluster` and the web page show the same cluster.

use crate::shell::script;
use crate::support::agent::{PASSWORD, PASSWORD_HASH, Settings, root};
use crate::support::cluster::Cluster;
use crate::support::{eventually, http};
use crate::web_page::{Device, MODULES, model_arguments, node_tools};
use serde_json::Value;
use std::process::Command;

/// The role of each member, and the id of each alarm.
#[derive(Debug, PartialEq)]
struct Shown {
    roles: Vec<String>,
    alarms: Vec<String>,
}

impl Shown {
    fn new<'a>(
        roles: impl Iterator<Item = &'a str>,
        alarms: impl Iterator<Item = &'a str>,
    ) -> Self {
        // The columns have different words for a voter, and for one that is stopped.
        let role = |word: &str| match &*word.to_lowercase() {
            "follower" | "unknown" | "unreachable" => "voter".to_owned(),
            other => other.to_owned(),
        };
        let mut alarms = Vec::from_iter(alarms.map(str::to_owned));
        alarms.sort();
        Self { roles: roles.map(role).collect(), alarms }
    }

    fn of_text(text: &str) -> Self {
        let rows = text.lines().filter(|line| line.starts_with("node-"));
        let labels = text.lines().filter_map(|line| line.strip_suffix(']')?.rsplit_once(" ["));
        Self::new(
            rows.map(|row| row.split_whitespace().nth(2).unwrap()),
            labels.map(|(_, label)| label.split(',').next().unwrap()),
        )
    }
}

/// Starts a leader, a voter, a stopped voter, and a learner whose device has an alarm.
fn troubled_cluster() -> (Cluster, Device, Shown) {
    let user =
        format!("[[users]]\nname = 'admin'\npassword-hash = '{PASSWORD_HASH}'\nadmin = true\n");
    let settings = Settings {
        file: user + http::TABLE,
        modules: Some(MODULES.map(str::to_owned).to_vec()),
        arguments: model_arguments(),
        ..Settings::default()
    };
    let mut cluster = Cluster::start_like(4, &settings);
    cluster.nodes[0].cluster_command(&["set", "node-3", "--role", "learner"]);
    let device = Device::start(&cluster.nodes[3].agent);
    cluster.nodes[2].agent.kill();

    let expected = Shown::new(
        ["leader", "voter", "voter", "learner"].into_iter(),
        ["fan-failure", "last-majority", "member-silent"].into_iter(),
    );
    eventually("the status", || {
        (Shown::of_text(&cluster.nodes[0].status_text().1) == expected).then_some(())
    });
    (cluster, device, expected)
}

#[test]
#[ignore = "slow"]
fn both_commands_and_their_json_show_the_same_roles_and_alarms() {
    let (cluster, _device, expected) = troubled_cluster();
    let agent = &cluster.nodes[0].agent;
    eventually("show cluster", || {
        (Shown::of_text(&script(agent, "show cluster").ok()) == expected).then_some(())
    });

    let of_cli: Value = script(agent, "show cluster | display json").ok().parse().unwrap();
    for json in [cluster.nodes[0].status(), of_cli] {
        let all = |list: &str| json[list].as_array().unwrap().iter();
        let role = |it: &Value| match it["voting"] == true {
            true if it["name"] == json["leader"] => "leader",
            true => "voter",
            false => "learner",
        };
        let ids = all("alarm").map(|it| &it["id"]).chain(all("device-alarm").map(|it| &it["name"]));

        assert_eq!(Shown::new(all("member").map(role), ids.filter_map(Value::as_str)), expected);
        assert!(json["publisher-id"].is_u64() && json["https-address"].is_array(), "{json}");
    }
}

#[test]
#[ignore = "it needs Chromium and Node.js: `tools/check page` installs them"]
fn the_page_shows_the_same_roles_and_alarms() {
    let tools = node_tools();
    let (cluster, _device, expected) = troubled_cluster();

    let output = Command::new("node")
        .arg(root().join("netconf-tests/web_page/status.cjs"))
        .env("NODE_PATH", tools)
        .env("PAGE_URL", http::Client::at(&cluster.nodes[0].agent).origin)
        .env("PAGE_PASSWORD", PASSWORD)
        .output()
        .expect("Node.js");
    assert!(output.status.success(), "{output:?}");

    let [roles, alarms]: [Vec<String>; 2] = serde_json::from_slice(&output.stdout).unwrap();
    let mut shown = Shown::new(roles.iter().map(|it| &**it), alarms.iter().map(|it| &**it));
    // The page also says that the other members miss the stopped one.
    shown.alarms.dedup_by(|one, other| one == other && one == "member-silent");
    assert_eq!(shown, expected);
}

mod long {
    use crate::support::agent::{Agent, program};
    use rustix::process::Signal;
    use std::process::Command;

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn an_agent_that_does_not_answer_is_not_serving() {
        let agent = Agent::start();
        agent.signal(Signal::STOP);

        let mut status = Command::new(program());
        let output = status.args(["cluster", "status", "--socket"]).arg(agent.socket()).output();
        let output = output.unwrap();

        assert_eq!(output.status.code(), Some(5), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("it is stuck"), "{output:?}");
    }
}
