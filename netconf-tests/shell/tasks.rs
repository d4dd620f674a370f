//! The everyday tasks of an operator at the prompt, with the models and the device of the web page's test.

use super::terminal::Terminal;
use super::{Logins, Outcome, cli, script};
use crate::support::access::{People, settings};
use crate::support::agent::{Agent, PASSWORD, Settings, root};
use crate::support::alarms::await_alarm;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::socket::Socket;
use crate::web_page::{Device, MODULES, model_arguments};
use serde_json::json;
use std::path::Path;
use std::process::Command;

const RULES: &str = "configure; edit acls acl in; set type ipv4-acl-type; edit aces
    set ace web actions forwarding accept; set ace web matches ipv4 source-ipv4-network 10.1.0.0/16
    set ace all actions forwarding drop; commit";

pub(super) fn with_models(settings: Settings) -> Settings {
    let modules = Some(MODULES.map(str::to_owned).to_vec());
    Settings { modules, arguments: model_arguments(), ..settings }
}

#[test]
#[ignore = "slow"]
fn an_operator_does_the_everyday_tasks() {
    let logins = Logins::new();
    let mut cluster = Cluster::start_like(3, &with_models(logins.settings()));
    let agent = &cluster.nodes[0].agent;
    let _device = Device::start(agent);
    let terminal = Terminal::open(&logins.ssh(agent, "olga", "-t"), 130, 60);
    let enter = |line: &str, expected: &str| {
        terminal.presses("C-l").types(line).types("\r").shows(expected)
    };

    enter("configure; edit interfaces interface eth0; set type ethernetCsmacd", "[edit interfaces");
    enter("set ipv4 address 192.0.2.1 prefix-length 24; top; commit", "Committed as revision 1.");
    enter(
        "show | display set | match 192.0",
        "set interfaces interface eth0 ipv4 address 192.0.2.1",
    );

    script(agent, RULES).ok();
    enter("insert acls acl in aces ace all first; commit", "Committed as revision 3.");
    let table =
        "NAME  FORWARDING  SOURCE-IPV4-NETWORK\nall   drop        -\nweb   accept      10.1.0.0/16";
    enter("show acls acl in aces | display table", table);

    enter(
        "set system authentication user rita password \"$0$the first secret\"; commit",
        "revision 4.",
    );
    enter(
        "set system authentication user rita password \"$0$the next secret\"; commit",
        "revision 5.",
    );
    enter("rollback revision 1; compare", "- ");
    enter("commit; exit", "Committed as revision 6.");
    enter("request device port Ethernet2 reset", "result \"Ethernet2 was reset\";");

    let first = enter("show operational device port | repeat 1", "Ethernet10");
    assert!(first.contains("NAME        IN-OCTETS") && first.contains("\nEthernet2   "), "{first}");
    terminal.awaits("other counters", |screen| screen.contains("Ethernet10") && screen != first);
    terminal.presses("C-c").ends_with(">");

    let alarm = "device on node-0  fan-failure  left fan\n    The left fan has stopped.";
    enter("show alarms", alarm);
    assert!(script(&cluster.nodes[2].agent, "show alarms").ok().contains(alarm));
    enter("monitor events | except session", "Events until Ctrl-C");
    script(agent, "request ping host core").ok();
    terminal.shows("overheated { celsius 91; }");
    terminal.presses("C-c").ends_with(">");
    enter("show events | match overh | count", "Count: 1 lines");

    let export = script(agent, "show configuration interfaces | display set").ok();
    enter("configure; delete interfaces; commit; load set", "Enter the text");
    terminal.types(&format!("{export}.\rcommit; exit\r")).shows("Committed as revision 8.");

    enter("request transfer-leadership to node-1; show cluster", "Leader     node-1");
    cluster.nodes[0].agent.kill();
    terminal.shows("status 255");
    let other = Terminal::open(&logins.ssh(&cluster.nodes[2].agent, "olga", "-t"), 130, 60);
    other.types("show operational interfaces\r").shows("eth0  ethernetCsmacd  true");
}

#[test]
#[ignore = "slow"]
fn a_session_shows_and_changes_another_member_under_its_own_rules() {
    let logins = Logins::new();
    let mut cluster = Cluster::start_like(3, &with_models(logins.settings()));
    cluster.nodes[0].cluster_command(&["layout", "local", "/page-test:device"]);
    let _device = Device::start(&cluster.nodes[1].agent);
    let agent = &cluster.nodes[0].agent;

    script(
        agent,
        "configure on node-1; set device label one; commit; set device label two; commit",
    )
    .ok();
    script(agent, "configure on node-1; rollback 1; commit").ok();
    assert_eq!(script(agent, "show configuration device").ok(), "");
    assert_eq!(script(&cluster.nodes[1].agent, "show configuration device").ok(), "label one;\n");

    let params = json!({ "wait": true, "subscriptions": [{ "path": "/page-test:device/label" }] });
    let mut labels = Socket::attach(&cluster.nodes[1].agent, "labels", params);
    labels.accept("commit");
    std::thread::scope(|scope| {
        let change =
            scope.spawn(|| script(agent, "configure on node-1; set device label bad; commit"));
        let commit = labels.expect("commit");
        labels.fail(&commit, json!({ "code": 2, "message": "no ink" }));
        let warnings = change.join().unwrap().errors;
        assert!(warnings.contains("node-1") && warnings.contains("no ink"), "{warnings}");
    });
    drop(labels);
    script(agent, "configure on node-1; set device label one; commit");

    let ports =
        script(agent, "on node-1 show operational device port | match \"net1|net2\" | count");
    assert_eq!(ports.ok(), "Count: 2 lines\n");
    let summary = script(agent, "on node-1 request ping host \"a ; b\" options count 1").ok();
    assert_eq!(summary, "summary \"1 to a ; b\";\n");
    script(agent, "on node-1 request transfer-leadership").fails_with("members pass on only");
    script(agent, "on node-7 show alarms").fails_with("node-7");
    script(agent, "configure on node-7").fails_with("node-7");

    let export = script(agent, "on node-1 show configuration").ok();
    script(agent, &format!("configure; load override\n{export}.\n")).fails_with("of node-1");
    script(agent, &format!("configure on node-1; load override\n{export}.\n")).ok();

    let rule = "configure; edit nacm rule-list staff; set group staff
                set rule hide path /page-test:device action deny; commit";
    script(agent, rule).ok();
    assert_eq!(logins.script(agent, "sam", "on node-1 show operational device port").ok(), "");
    assert_eq!(logins.script(agent, "sam", "on node-1 show configuration device").ok(), "");

    cluster.nodes[1].agent.kill();
    let agent = &cluster.nodes[0].agent;
    let shown = crate::support::eventually("a leader", || {
        let outcome = script(agent, "on node-1 show configuration device");
        (outcome.status == 0).then_some(outcome.output)
    });
    assert_eq!(shown, "label one;\n");
    let unchecked = script(agent, "configure on node-1; set device label away; commit");
    assert!(unchecked.errors.contains("node-1 does not answer"), "{unchecked:?}");
}

#[test]
#[ignore = "slow"]
fn the_alarms_of_the_device_are_in_the_status_and_never_silently_missing() {
    let mut cluster = Cluster::start_like(2, &with_models(Settings::default()));
    let silent =
        json!({ "providers": [{ "path": "/ietf-alarms:alarms/alarm-list", "deadline-ms": 100 }] });
    let provider = Socket::attach(&cluster.nodes[1].agent, "fans", silent);
    for node in &cluster.nodes {
        let Outcome { output, errors, .. } = script(&node.agent, "show alarms");
        assert!(errors.contains("alarms of the device on node-1 are missing"), "{errors}");
        assert!(!output.contains("No alarms"), "{output}");
    }
    drop(provider);

    let _device = Device::start(&cluster.nodes[0].agent);
    let line = "- Device alarm at left fan: The left fan has stopped. [fan-failure, major, device on node-0]";
    eventually("the alarm of the other member", || {
        let (status, text) = cluster.nodes[1].status_text();
        (status == 0 && text.contains(line)).then_some(())
    });

    cluster.nodes[1].agent.kill();
    eventually("no majority", || (cluster.nodes[0].status_text().0 == 5).then_some(()));
    assert!(cluster.nodes[0].status_text().1.contains(line));
    assert!(script(&cluster.nodes[0].agent, "show alarms").output.contains("left fan"));
}

#[test]
#[ignore = "slow"]
fn the_alarms_of_the_agent_are_in_ietf_alarms_beside_those_of_the_device() {
    let agent = Agent::start_with(with_models(Settings::default()));
    let _device = Device::start(&agent);
    let mut subscriber = agent.session().subscribed("<filter><alarm-notification/></filter>");

    let attach = json!({ "subscriptions": [{ "path": "/page-test:device" }], "retry": false });
    let mut failing = Socket::attach(&agent, "labels", attach);
    let first = failing.expect("commit");
    failing.fail(&first, json!({ "code": 2, "message": "no ink" }));
    await_alarm(&agent, "participant-failed", "major labels: * (no ink; not applied: *)\n*\n*");
    assert!(subscriber.notification().text().contains("alarm-type-qualifier=participant-failed"));

    let list = script(&agent, "show state alarms alarm-list").ok();
    for expected in ["number-of-alarms 3;", "labels agent-alarm participant-failed", "left fan"] {
        assert!(list.contains(expected), "{list}");
    }
    let shown = script(&agent, "show alarms").ok();
    assert_eq!(shown.matches("participant-failed").count(), 1, "{shown}");
    assert!(shown.contains("(no ink; ") && !shown.contains("right fan"), "{shown}");

    failing.request("applied", json!({ "revision": first["params"]["revision"] })).unwrap();
    assert!(subscriber.notification().text().contains("perceived-severity=cleared"));
}

#[test]
#[ignore = "slow"]
fn a_table_has_the_columns_that_fit_or_are_asked_for() {
    let agent = Agent::start_with(with_models(Settings::default()));
    script(&agent, RULES).ok();
    let path = "show configuration acls acl in aces ace | display table";

    assert_eq!(
        script(&agent, &format!("{path} forwarding")).ok(),
        "NAME  FORWARDING\nweb   accept\nall   drop\n"
    );
    script(&agent, &format!("{path} colour")).fails_with("the entries have no leaf \"colour\"");
    script(&agent, "show configuration system | display table").fails_with("expected one of");

    let terminal = Terminal::open(&cli(&agent), 30, 20);
    terminal.types(path).types("\r").shows("all   drop\n# More with");
}

#[test]
#[ignore = "slow"]
fn a_shared_name_means_the_node_of_openconfig_or_of_the_parent() {
    let directory = tempfile::tempdir().unwrap();
    for (name, body) in [
        ("openconfig-ports", "container ports { leaf speed { type uint8; } }"),
        (
            "other",
            "import openconfig-ports { prefix oc; } container ports { leaf speed { type uint8; } }
                   augment /oc:ports { leaf speed { type uint8; } }",
        ),
    ] {
        let text = format!("module {name} {{ namespace urn:{name}; prefix p; {body} }}");
        std::fs::write(directory.path().join(format!("{name}.yang")), text).unwrap();
    }
    let agent = Agent::start_with(Settings {
        modules: Some(vec!["openconfig-ports".to_owned(), "other".to_owned()]),
        arguments: vec![format!("--yang-dir={}", directory.path().display())],
        ..Settings::default()
    });

    script(&agent, "configure; set por speed 1; set other:ports speed 2; commit").ok();
    let commands = script(&agent, "show configuration | display set | match ports").ok();
    assert_eq!(
        commands,
        "set openconfig-ports:ports openconfig-ports:speed 1\nset other:ports speed 2\n"
    );
}

fn check_driver(python: &Path, driver: &str) {
    let agent = Agent::start_with(settings());
    let mut command = Command::new(python);
    command.arg(root().join("netconf-tests/interop/with_junos_drivers.py"));
    command.args([driver, &agent.ssh_port().to_string(), "boss", PASSWORD]);

    let outcome = Outcome::of(command, "");
    assert_eq!(outcome.status, 0, "{outcome:?}");
    People::at(&agent).check("root read /a:box => box{name=first}");
}

#[test]
#[ignore = "slow"]
fn the_junos_driver_of_scrapli_sees_a_mistake() {
    let python = crate::interop::program("python");
    check_driver(&python, "scrapli");
}

#[test]
#[ignore = "Ansible is large: `tools/check ansible` installs it"]
fn network_cli_of_ansible_configures_and_reads() {
    check_driver(&root().join(".venv-ansible/bin/python"), "ansible");
}
