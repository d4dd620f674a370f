//! The example device of `tools/device`, with its own name, commands and alarm.

use super::terminal::Terminal;
use super::{Logins, script};
use crate::applications::clients::program::{Program, python};
use crate::support::access::nacm;
use crate::support::agent::{Agent, Settings, root};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::http::{self, Client};
use serde_json::{Value, json};

const CANCELLED: &str = "device: the ping of 192.0.2.1 was cancelled";
const PING: &str = "/restconf/operations/example-device:ping";

fn settings(logins: &Logins) -> Settings {
    let device = root().join("tools/device");
    let product = std::fs::read_to_string(device.join("product.toml")).unwrap();
    let product = product.replace("logo.svg", device.join("logo.svg").to_str().unwrap());
    let usual = logins.settings();

    Settings {
        file: [&*http::settings().file, &usual.file, &product].concat(),
        arguments: vec![format!("--yang-dir={}", device.display())],
        modules: Some(vec!["example-device".to_owned(), "ietf-alarms".to_owned()]),
        ..usual
    }
}

fn start_software(agent: &Agent) -> Program {
    let program =
        Program::start(python("tools/device/device.py"), &agent.path("applications.sock"));
    eventually("the device runs", || {
        script(agent, "show neighbors").output.contains("192.0.2.1").then_some(())
    });
    program
}

fn start_cluster(logins: &Logins) -> (Cluster, Program) {
    let cluster = Cluster::start_like(2, &settings(logins));
    script(&cluster.nodes[0].agent, "configure; set interfaces interface mgmt0; commit").ok();
    let software = start_software(&cluster.nodes[1].agent);
    (cluster, software)
}

#[test]
fn the_device_has_its_own_name_commands_and_alarm() {
    let logins = Logins::new();
    let agent = Agent::start_with(settings(&logins));
    script(&agent, "configure; set interfaces interface mgmt0; commit").ok();
    let software = start_software(&agent);

    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 120, 60);
    let screen = terminal.types("show version\r").shows("Example Router: 1.0");
    assert!(screen.contains("Example Router 1.0 on ") && !screen.contains("Quorate"), "{screen}");
    terminal.types("?").shows(">\n  ping        Test the route to a host.\n  configure");
    terminal.types("pi\t?").shows("<host>");
    terminal.types("192.0.2.1 count 100\r").shows("reply from 192.0.2.1: seq=2");
    terminal.presses("C-c").shows("error: cancelled");
    software.prints_sometime(CANCELLED);

    let operations = terminal.presses("C-l").types("request ?").shows("kill-session");
    assert!(operations.find("  ping ") < operations.find("  kill-session "), "{operations}");

    script(&agent, "configure; set interfaces interface eth2; commit").ok();
    assert!(script(&agent, "show alarms").ok().contains("eth2 has no cable."));
    let row = script(&agent, "sh int | match eth2").ok();
    assert_eq!(Vec::from_iter(row.split_whitespace()), ["eth2", "true", "down", "0", "0"]);
}

#[test]
fn an_operation_on_another_member_shows_its_text_once_and_can_be_cancelled() {
    let logins = Logins::new();
    let (cluster, software) = start_cluster(&logins);
    let (here, there) = (&cluster.nodes[0].agent, &cluster.nodes[1]);
    let on = format!("on {}", there.name);

    let lines = "reply from 192.0.2.1: seq=1\nreply from 192.0.2.1: seq=2\n";
    for (agent, prefix) in [(here, &*on), (&there.agent, "")] {
        let ping = format!("{prefix} ping 192.0.2.1 count 2");
        assert_eq!(logins.script(agent, "sam", &ping).ok(), lines);
        assert_eq!(script(agent, &format!("{ping} | count")).ok(), "Count: 2 lines\n");
    }

    let terminal = Terminal::open(&logins.ssh(here, "sam", "-t"), 120, 40);
    for _ in 0..2 {
        terminal.presses("C-l").types(&format!("{on} ping 192.0.2.1 count 100\r")).shows("seq=2");
        terminal.presses("C-c").shows("error: cancelled");
        software.prints_sometime(CANCELLED);
    }

    let rules = nacm("deny exec module-name=example-device rpc-name=ping");
    here.session().edit("running", &rules).ok();
    logins.script(here, "sam", &format!("{on} ping 192.0.2.1")).fails_with("do not permit");
    logins.script(&there.agent, "sam", "ping 192.0.2.1").fails_with("do not permit");
}

#[test]
fn restconf_sends_the_text_of_an_operation_only_on_request() {
    let logins = Logins::new();
    let (cluster, _software) = start_cluster(&logins);
    let member = &cluster.nodes[1].name;

    let input = r#"{"example-device:input":{"host":"192.0.2.1","count":1}}"#;
    let text = "reply from 192.0.2.1: seq=1\n";
    let output = json!({ "example-device:output": { "text": text } });
    for (node, path) in [(1, PING.to_owned()), (0, format!("{PING}?member={member}"))] {
        let client = Client::at(&cluster.nodes[node].agent);
        assert_eq!(client.request("POST", &path, &[], input).json(), output);

        let body = client.request("POST", &path, &["Quorate-Progress: true"], input).body;
        let lines: Vec<Value> = body.lines().map(|it| it.parse().unwrap()).collect();
        assert_eq!((&lines[0], &lines[1]["status"]), (&json!({ "progress": text }), &json!(200)));
        assert_eq!(lines[1]["body"].as_str().unwrap().parse::<Value>().unwrap(), output);
    }

    let stranger = Client::at(&cluster.nodes[0].agent).user("");
    let product = json!({ "name": "Example Router", "version": "1.0" });
    assert_eq!(stranger.get("/page/product.json").json(), product);
    assert!(stranger.get("/page/logo.svg").body.contains("#c2410c"));
}
