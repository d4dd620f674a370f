//! Values that release 3f93ec5 has stored, and that new data cannot have. Its program wrote the
//! directory `stored` from the commands in `stored.cli`.

use super::{c, edit, read, refused};
use crate::earlier_versions::copy;
use crate::shell::script;
use crate::support::agent::{Agent, Settings, root};

fn agent() -> Agent {
    let directory = root().join("netconf-tests/models");
    let arguments = ["--yang-dir", directory.to_str().unwrap(), "--feature", "ietf-system:*"];
    let mut agent = Agent::stopped(Settings {
        modules: Some(vec!["zones".to_owned(), "ietf-system".to_owned()]),
        arguments: arguments.map(str::to_owned).to_vec(),
        ..Settings::default()
    });
    copy(&directory.join("stored"), &agent.path("data"));
    agent.run();
    agent
}

fn commands(agent: &Agent) -> String {
    script(agent, "show configuration | display set").ok()
}

#[test]
#[ignore = "slow"]
fn stored_values_open_under_the_same_schema_id() {
    let agent = agent();
    let shown = commands(&agent);
    for line in include_str!("stored.cli").lines().filter(|it| it.starts_with("set")) {
        let words = line.split(['"', 'Z']).next().unwrap();
        assert!(shown.contains(words), "{line}: {shown}");
    }
    // Each schema-id has its own file.
    let files = std::fs::read_dir(agent.path("data")).unwrap().map(|it| it.unwrap().file_name());
    assert_eq!(files.filter(|name| name.to_str().unwrap().starts_with("models-")).count(), 1);
    assert!(read(&agent, "<host><port>65</port><name>B.Example</name></host>").contains("alone"));
    assert!(read(&agent, "<event><at>1998-01-01T00:00:00Z</at></event>").contains("1998"));
}

#[test]
#[ignore = "slow"]
fn stored_values_survive_a_push_and_other_models() {
    let mut agent = agent();
    let before = commands(&agent);
    assert!(before.contains("Lab.Example"), "{before}");
    for format in ["xml", "json"] {
        let text = script(&agent, &format!("show configuration | display {format}")).ok();
        script(&agent, &format!("configure\nload replace\n{text}.\ncommit")).ok();
        assert_eq!(commands(&agent), before);
    }
    agent.settings().modules.as_mut().unwrap().push("example-config".to_owned());
    agent.crash();
    assert_eq!(commands(&agent), before);
}

#[test]
#[ignore = "slow"]
fn stored_values_can_be_changed_deleted_and_restored() {
    let agent = agent();
    let before = commands(&agent);
    edit(
        &agent,
        "<main>B.Example</main><host><port>65</port><name>B.Example</name><note>x</note></host>",
    )
    .ok();
    refused(&agent, "<word>c_d</word>", "c_d");
    edit(
        &agent,
        "<zone nc:operation='delete'>Lab.Example</zone><word nc:operation='delete'>a_b</word>\
                  <host nc:operation='delete'><port>65</port><name>A.Example</name></host>\
                  <since nc:operation='delete'>1999-01-01T00:00:00Z</since>",
    )
    .ok();
    script(
        &agent,
        "configure\ndelete c event 1998-01-01T00:00:00Z\ndelete c place\n\
                    delete system\ncommit",
    )
    .ok();
    let left = "<zone>lab.example</zone><host><port>65</port><name>a.example</name><note>lower</note></host>\
                <host><port>65</port><name>B.Example</name><note>x</note></host><main>B.Example</main>";
    agent.session().holds("running", &c(left));
    agent.session().ok("<rollback-to-revision xmlns='urn:quorate:cluster'><revision>1</revision></rollback-to-revision>");
    assert_eq!(commands(&agent), before);
}

#[test]
#[ignore = "slow"]
fn stored_values_survive_an_import_of_commands_and_a_rollback_on_the_command_line() {
    let agent = agent();
    let before = commands(&agent);
    script(&agent, &format!("configure\nload override\n{before}.\ncommit")).ok();
    assert_eq!(commands(&agent), before);
    script(&agent, "configure; delete c; commit; rollback 1; commit").ok();
    assert_eq!(commands(&agent), before);
}
