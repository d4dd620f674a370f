//! The host name, and the nodes and operations that the CLI and the web page offer.

use super::terminal::Terminal;
use super::{Logins, script};
use crate::support::access::nacm;
use crate::support::agent::{Agent, Settings};
use crate::support::http::{self, Client};
use serde_json::{Value, json};

const MODEL: &str = "module kiosk { yang-version 1.1; namespace urn:kiosk; prefix s;
  grouping old { leaf inherited { type string; } }
  container kiosk {
    leaf sign { type string; }
    leaf ancient { status obsolete; type string; }
    leaf aging { status deprecated; type string; }
    uses old { status obsolete; }
    choice kind { status obsolete; leaf chosen { type string; } }
    list till { key id; leaf id { type string; } action open; action count; }
  }
  rpc sweep; rpc burn; rpc forget { status obsolete; }
}";
const PRODUCT: &str = "[product]\nhost-name-path = '/kiosk:kiosk/sign'\n\
    [[commands]]\nwords = 'ignite'\nrun = 'request burn'\n";

fn start(logins: &Logins) -> (Agent, tempfile::TempDir) {
    let models = tempfile::tempdir().unwrap();
    std::fs::write(models.path().join("kiosk.yang"), MODEL).unwrap();
    let usual = logins.settings();
    let agent = Agent::start_with(Settings {
        file: [&*http::settings().file, &usual.file, PRODUCT].concat(),
        arguments: vec![format!("--yang-dir={}", models.path().display())],
        modules: Some(vec!["kiosk".to_owned()]),
        ..usual
    });
    (agent, models)
}

/// Checks which words the help for a line has. `last` is one of them, and ends the wait.
#[track_caller]
fn check_help(terminal: &Terminal, line: &str, last: &str, offered: &[&str], omitted: &[&str]) {
    // The previous help may have the same last word.
    terminal.presses("C-u C-l").awaits("only the prompt", |screen| !screen.contains("\n  "));

    let screen = terminal.types(line).shows(&format!("  {last}"));
    let has = |word: &&str| screen.contains(&format!("\n  {word}"));
    assert!(offered.iter().all(has) && !omitted.iter().any(has), "{screen}");
}

fn names(operations: &Value) -> Vec<&str> {
    operations.as_array().unwrap().iter().filter_map(|it| it["node"]["name"].as_str()).collect()
}

#[test]
fn the_configured_host_name_replaces_that_of_the_member() {
    let logins = Logins::new();
    let (agent, _models) = start(&logins);
    let session = || Client::at(&agent).get("/restconf/describe?session").json();
    assert_eq!(session()["hostName"], Value::Null);

    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 120, 40);
    terminal.types("configure\rset kiosk sign corner\rcommit\r").shows("olga@corner#");
    assert!(script(&agent, "show version").ok().starts_with("Hostname: corner\n"));
    assert_eq!(session()["hostName"], "corner");
}

#[test]
fn obsolete_nodes_are_offered_only_while_they_have_data() {
    let logins = Logins::new();
    let (agent, _models) = start(&logins);
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 120, 60);
    terminal.types("configure\r").shows("#");
    check_help(&terminal, "set kiosk ?", "till", &["aging"], &["ancient", "inherited", "chosen"]);

    terminal.presses("C-u").types("set kiosk ancient x\r");
    check_help(&terminal, "delete kiosk ?", "till", &["ancient"], &["inherited"]);

    let client = Client::at(&agent);
    assert_eq!(client.get("/restconf/describe?search=ancient").json(), json!([]));
    assert!(!names(&client.get("/restconf/describe?operations").json()).contains(&"forget"));
}

#[test]
fn forbidden_operations_are_not_offered() {
    let logins = Logins::new();
    let (agent, _models) = start(&logins);
    let terminal = Terminal::open(&logins.ssh(&agent, "sam", "-t"), 120, 80);
    check_help(&terminal, "?", "show", &["ignite"], &[]);

    let rules = "for *; deny exec module-name=kiosk rpc-name=burn; permit *";
    agent.session().edit("running", &nacm(rules)).ok();
    let rule = "nacm rule-list tills";
    let denials = format!(
        "configure; set {rule} group *; \
         set {rule} rule all path /kiosk:kiosk/till/open access-operations exec action deny; \
         set {rule} rule one path \"/kiosk:kiosk/till[id='1']/count\" action deny; \
         insert {rule} first; commit"
    );
    script(&agent, &denials).ok();

    check_help(&terminal, "?", "show", &[], &["ignite"]);
    check_help(
        &terminal,
        "request ?",
        "get-outcome",
        &["sweep"],
        &["burn", "forget", "set-policy"],
    );
    check_help(&terminal, "request kiosk till 2 ?", "count", &[], &["open"]);

    let client = Client::at(&agent).user("ann");
    assert!(names(&client.get("/restconf/describe?operations").json()).contains(&"sweep"));
    let forbidden = client.get("/restconf/describe?session").json()["forbidden"].take();
    assert!(forbidden.as_array().unwrap().contains(&json!("kiosk:burn")), "{forbidden}");
    let actions = client.get("/restconf/describe/kiosk:kiosk/till?operations").json();
    assert_eq!(names(&actions), ["count"]);
}
