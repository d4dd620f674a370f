//! Clients with their default settings edit the candidate and make a confirmed commit, or subscribe.

use super::{USER, agent, output_text, program};
use crate::ssh::Keys;
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh, root};
use crate::support::eventually;
use crate::support::needs;
use std::path::PathBuf;
use std::process::Command;

fn source(name: &str) -> PathBuf {
    root().join("netconf-tests/interop").join(name)
}

fn login(agent: &Agent) -> [String; 3] {
    [agent.ssh_port().to_string(), USER.to_owned(), PASSWORD.to_owned()]
}

/// Runs a client, which must create these servers. Returns its output.
#[track_caller]
fn check(agent: &Agent, client: &mut Command, names: &[&str]) -> String {
    let output = client.env("HOME", agent.path("")).env_remove("SSH_AUTH_SOCK").output();
    let output = output.expect("a client");
    assert!(output.status.success(), "{}\n{}", output_text(&output), agent.log());
    let server = |name| format!("<server xmlns=\"urn:quorate:test\"><name>{name}</name></server>");
    agent.session().holds("running", &names.iter().map(server).collect::<String>());
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn ncclient_and_netconf_console2_commit_after_unrelated_keys() {
    let python = program("python");
    let keys = Keys::new();
    let file = format!(
        "[[users]]\nname = {USER:?}\npassword-hash = {PASSWORD_HASH:?}\nadmin = true\n\
         authorized-keys = [{:?}]\n",
        keys.public("rsa")
    );
    let agent = Agent::start_with(Settings { file, ssh: Ssh::On, ..Settings::default() });
    let mut client = needs::command("ssh-agent");
    client.arg(python).arg(source("with_defaults.py")).args(login(&agent)).arg(keys.private("rsa"));
    check(&agent, &mut client, &["console", "key", "seven", "ten"]);
    eventually("a line for each refused key", || {
        (agent.log().matches("refused a key").count() >= 7 + 3 * 10).then_some(())
    });
}

#[test]
#[ignore = "needs Java: `tools/check --long` installs it"]
fn jsch_commits() {
    let agent = agent();
    let mut client = Command::new("java");
    client.args(["-cp", "/usr/share/java/jsch.jar"]).arg(source("WithJsch.java"));
    let host_key = check(&agent, client.args(login(&agent)), &["jsch"]);
    assert_eq!(host_key.trim(), "ecdsa-sha2-nistp256");
}

#[test]
#[ignore = "needs libnetconf2, and is idle for minutes: `tools/check --long` runs it"]
fn libnetconf2_confirms_after_idle_minutes_and_a_rekey() {
    let agent = agent();
    let mut client = compile(&agent, "with_libnetconf2.c");
    check(&agent, client.arg("260").args(login(&agent)), &["libnetconf2"]);
}

#[test]
#[ignore = "needs libnetconf2: `tools/check --long` installs it"]
fn libnetconf2_parses_periodic_and_on_change_updates() {
    let agent = agent();
    check(&agent, compile(&agent, "push_with_libnetconf2.c").args(login(&agent)), &["pushed"]);
}

fn compile(agent: &Agent, name: &str) -> Command {
    let client = agent.path("client");
    let mut compiler = Command::new("cc");
    compiler.arg(source(name)).args(["-lnetconf2", "-lyang", "-lssh", "-o"]);
    assert!(compiler.arg(&client).status().expect("cc").success());
    Command::new(client)
}
