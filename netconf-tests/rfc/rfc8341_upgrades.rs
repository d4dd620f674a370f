//! Access control across new versions of the program and new YANG modules, and its limits.

use crate::earlier_versions::copy_data;
use crate::support::access::{People, nacm, settings};
use crate::support::agent::{Agent, Settings, program};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::eventually;
use crate::support::session::edit_config;
use std::os::unix::fs::PermissionsExt;

fn status(agent: &Agent) -> String {
    let mut command = std::process::Command::new(program());
    command.args(["cluster", "status", "--socket"]).arg(agent.socket());
    String::from_utf8(command.output().expect("a process").stdout).expect("text")
}

#[test]
#[ignore = "slow"]
fn data_from_before_access_control_get_the_first_rules_once() {
    let mut agent = Agent::stopped(settings()).with_arguments(&["--module", "example-config"]);
    copy_data("level-5", &agent);
    agent.run();
    let text = "info cluster: All members support feature level *, but the cluster uses level 21.\n\
                To use level *: quorate cluster finish-upgrade\n\
                After that, the earlier version of the program cannot be used any more.";
    await_alarm(&agent, "level-can-rise", text);
    People::at(&agent).check(
        "guest edit box{name=a} => denied
         boss edit box{name=a} => ok
         guest read /a:box => box{name=a}
         boss c:finish-upgrade => ok
         boss c:rollback-to-revision{revision=1} => ok
         boss edit n:nacm{groups@delete} => ok",
    );
    await_no_alarm(&agent, "level-can-rise");
    eventually("the log line", || agent.log().contains("access control is in force").then_some(()));
    agent.crash();
    People::at(&agent).check(
        "boss c:finish-upgrade => ok
         boss read /n:nacm/n:groups => nothing
         guest edit box{name=b} => denied",
    );
}

/// Without its path, the rule would permit everything.
#[test]
#[ignore = "slow"]
fn a_permit_rule_that_no_longer_fits_is_removed_and_locks_nobody_out() {
    let mut agent = Agent::start_with(settings());
    People::at(&agent).reset("permit * /a:box/b:added", "box{name=a}");
    agent.settings().modules = Some(vec!["quorate-test-access".to_owned()]);
    agent.kill();
    agent.run_accepting_loss();
    People::at(&agent).check(
        "boss read /a:box => box{name=a}
         ann read /a:box => box{name=a}
         ann edit box{name=b} => denied",
    );
}

/// The data that the rule has hidden may have another path now.
#[test]
#[ignore = "slow"]
fn only_recovery_sessions_are_served_after_rules_were_set_aside() {
    let mut agent = Agent::start_with(settings());
    People::at(&agent).reset("deny * /a:box/b:added", "box{name=a}");
    agent.settings().modules = Some(vec!["quorate-test-access".to_owned()]);
    agent.kill();
    agent.run_accepting_loss();
    agent.crash();
    assert!(status(&agent).contains("delete its rule-list quorate-needs-repair"));
    let text = "critical cluster: Access rules did not fit new YANG models, so only root and the \
                account of the agent are served, on the local socket.\n\
                Repair /nacm there, and delete its rule-list quorate-needs-repair.";
    await_alarm(&agent, "access-needs-repair", text);
    let mut client = crate::support::ssh::Client::connect(agent.ssh_port(), [127, 0, 0, 1].into());
    assert!(client.password("boss", crate::support::agent::PASSWORD));
    client.netconf().closes();
    People::at(&agent).check(
        "root edit n:nacm{rule-list@delete{name=quorate-needs-repair}} => ok
         ann read /a:box => box{name=a}
         ann edit box{name=b} => denied",
    );
    await_no_alarm(&agent, "access-needs-repair");
}

#[test]
#[ignore = "slow"]
fn the_rules_stay_if_a_converter_leaves_them_out() {
    let mut agent = Agent::start_with(settings());
    People::at(&agent).reset("deny read /a:box", "box{name=a}");
    let program = agent.path("convert");
    std::fs::write(&program, "#!/bin/sh\nsed 's/<nacm.*<.nacm>//;s/>a</>b</'\n").expect("a file");
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).expect("a mode");
    let file = format!("data-converter = {program:?}\n{}", settings().file);
    std::fs::write(agent.path("quorate.toml"), &file).expect("a file");
    agent.settings().file = file;
    agent.add_arguments(&["--module", "example-config"]);
    agent.crash();
    People::at(&agent).check("guest read /a:box => box{name=b}\n ann read /a:box => nothing");
}

#[test]
#[ignore = "slow"]
fn the_number_of_rules_is_limited() {
    let lists: String =
        (0..100_000).map(|n| format!("<rule-list><name>{n}</name></rule-list>")).collect();
    let rules = nacm("").replace("</nacm>", &format!("{lists}</nacm>"));
    let agent = Agent::start_with(settings());
    let reply = agent.session().request(&edit_config("running", "", &rules));
    assert_eq!(reply.error().app_tag.as_deref(), Some("quorate:too-many-rules"));
}

/// Each commit writes a line, and a pipe holds some hundreds of them.
#[test]
#[ignore = "slow"]
fn commits_continue_while_nobody_reads_the_log() {
    let directory = tempfile::tempdir().expect("a directory");
    let pipe = directory.path().join("log");
    let script = format!("mkfifo {pipe:?}; exec \"$@\" 2<>{pipe:?}");
    let runner = ["sh", "-c", &script, "sh"].map(str::to_owned).to_vec();
    let agent =
        Agent::start_with(Settings { runner, modules: settings().modules, ..Settings::default() });
    let mut people = People::at(&agent);
    (0..700).for_each(|number| people.ask("root", &format!("edit box{{name={number}}}")).ok());
    let mut log = std::fs::File::open(&pipe).expect("a pipe");
    let mut read = || {
        let mut bytes = vec![0; 1 << 20];
        let count = std::io::Read::read(&mut log, &mut bytes).expect("the log");
        String::from_utf8_lossy(&bytes[..count]).into_owned()
    };
    read();
    people.ask("root", "edit box{name=last}").ok();
    assert!(read().contains("log lines were lost"));
}
