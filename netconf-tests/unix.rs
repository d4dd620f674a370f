//! The local socket, and `quorate netconf`, which connects its standard input and output to the
//! socket.

use crate::support::agent::{Agent, Settings, program};
use crate::support::eventually;
use crate::support::needs;
use crate::support::session::{REPLACE, Session, Speaks, data, edit_config};
use crate::support::wire::Wire;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::process::Command;

fn quorate() -> Command {
    Command::new(env!("CARGO_BIN_EXE_quorate"))
}

fn connect(agent: &Agent) -> Wire {
    Wire::command(quorate().arg("netconf").arg("--socket").arg(agent.socket())).expect("a process")
}

/// The number of an account that no machine has, and of its primary group.
pub(crate) const ACCOUNT: &str = "54321";

/// Starts an agent whose name service knows `ACCOUNT` as `remote`, in the groups `staff` and
/// `no admin`.
pub(crate) fn agent_with_name_service(mut settings: Settings) -> Agent {
    needs::ACCOUNTS.require();

    settings.file += "[unix]\nmode = \"0666\"\n";
    let agent = Agent::stopped(settings);
    let open = |name| std::fs::set_permissions(agent.path(name), PermissionsExt::from_mode(0o755));
    let getent = format!(
        "case $* in 'passwd {ACCOUNT}') echo remote:x:{ACCOUNT}:7::/: ;; \
         group*' 7 8') echo 'no admin:x:7:'; echo staff:x:8: ;; esac"
    );
    for (name, script) in [("getent", &*getent), ("id", "echo 7 8")] {
        std::fs::write(agent.path(name), format!("#!/bin/sh\n{script}\n")).expect("a file");
        open(name).expect("a file");
    }
    open("").expect("a directory");
    let path = agent.path("").display().to_string();
    let mut agent = agent.with_variables(&[("PATH", path)]);
    agent.run();
    agent
}

/// Runs `quorate netconf` as `ACCOUNT`, as the OpenSSH server runs a subsystem.
pub(crate) fn connect_as_account(agent: &Agent) -> Wire {
    let mut command = Command::new("setpriv");
    // The account may have no access to the directories above the program.
    command.current_dir(program().parent().expect("a directory"));
    command.args(["--reuid", ACCOUNT, "--regid", ACCOUNT, "--clear-groups"]);
    command.args(["./quorate", "netconf", "--socket"]).arg(agent.socket());
    Wire::command(&mut command).expect("a process")
}

#[test]
#[ignore = "needs accounts"]
fn the_name_service_identifies_all_accounts_except_those_for_recovery() {
    let agent = agent_with_name_service(Settings::default());
    let has_user = |name: &str| {
        let reply = Session::open(connect_as_account(&agent), Speaks::Base11).request("<get/>");
        reply.raw.contains(&format!("<username>{name}</username>"))
    };
    assert!(has_user("remote"));
    std::fs::write(agent.path("id"), "#!/bin/sh\nexit 1\n").expect("a file");
    connect_as_account(&agent).closes();
    agent.session().close();
    // Without the programs, only the local files count.
    std::fs::remove_file(agent.path("getent")).expect("a file");
    assert!(has_user(ACCOUNT));
}

#[test]
#[ignore = "slow, needs accounts and mounts"]
fn a_session_ends_when_its_account_loses_the_group_admin() {
    needs::ACCOUNTS.require();
    needs::MOUNTS.require();

    let mut agent = Agent::stopped(Settings {
        file: "[unix]\nmode = '0666'\n".to_owned(),
        ..Settings::default()
    });
    std::fs::set_permissions(agent.path(""), PermissionsExt::from_mode(0o755)).unwrap();
    let groups = agent.path("group").display().to_string();
    std::fs::write(&groups, format!("admin:x:{ACCOUNT}:\n")).unwrap();
    // Only the agent sees this file as /etc/group.
    let script = r#"mount --bind "$0" /etc/group && exec "$@""#;
    agent.settings().runner =
        ["unshare", "--mount", "sh", "-c", script, &groups].map(str::to_owned).into();
    agent.run();

    let mut session = Session::open(connect_as_account(&agent), Speaks::Base11);
    session.ok("<replace-cookie-key xmlns='urn:quorate:cluster'/>");
    std::fs::write(&groups, "").unwrap();
    session.wire.closes();
}

/// The user of a session is the account of the client.
#[test]
fn the_account_of_the_client_is_the_user() {
    let agent = Agent::start();
    let mut session = agent.session();
    let reply = session.request(
        "<get><filter><netconf-state xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring\">\
         <sessions/></netconf-state></filter></get>",
    );
    let sessions = reply.data().child("netconf-state").child("sessions");
    let user = sessions.child("session").value("username").expect("a user");
    let account = Command::new("id").arg("-un").output().expect("id");
    assert_eq!(user, String::from_utf8_lossy(&account.stdout).trim());
}

/// A change is carried out even if the client does not wait for the reply.
#[test]
fn a_change_is_carried_out_although_its_client_closes() {
    let agent = Agent::start();
    let mut observer = agent.session();
    let order = |number: u32| format!("<order xmlns=\"urn:quorate:test\">{number}</order>");
    for number in 0..10 {
        agent.session().send(&edit_config("running", REPLACE, &order(number)));
        eventually("the change is carried out", || {
            (observer.read("running") == data(&order(number))).then_some(())
        });
    }
}

/// `QUORATE_UNIX` selects the socket, both for the agent and for `quorate netconf`.
#[test]
fn an_environment_variable_can_select_the_socket() {
    let agent = Agent::start();
    let mut command = quorate();
    command.arg("netconf").env("QUORATE_UNIX", agent.socket());
    Session::open(Wire::command(&mut command).expect("a process"), Speaks::Base11).close();
}

/// The mode of the socket determines who can be a user.
#[test]
#[ignore = "slow"]
fn the_socket_has_the_configured_mode() {
    for (file, mode) in [("", 0o660), ("[unix]\nmode = \"0600\"\n", 0o600)] {
        let agent = Agent::start_with(Settings { file: file.to_owned(), ..Settings::default() });
        let metadata = std::fs::metadata(agent.socket()).expect("the socket");
        assert!(metadata.file_type().is_socket());
        assert_eq!(metadata.permissions().mode() & 0o777, mode, "{file}");
    }
}

/// An agent replaces the socket of a killed agent, but not the socket of a running one.
#[test]
#[ignore = "slow"]
fn a_stale_socket_is_replaced() {
    let mut agent = Agent::start();
    agent.kill();
    assert!(agent.socket().exists());
    agent.run();
    agent.session().close();
    let second = Settings {
        arguments: vec!["--unix".into(), agent.socket().to_string_lossy().into_owned()],
        ..Settings::default()
    };
    let Err(refused) = Agent::try_start(second) else {
        panic!("two agents use the same socket");
    };
    assert!(!refused.status.success());
    agent.session().close();
}

/// The agent removes its socket when it ends normally.
#[test]
fn a_clean_end_removes_the_socket() {
    let mut agent = Agent::start();
    assert!(agent.terminate().success());
    assert!(!agent.socket().exists());
}

/// `quorate netconf` forwards everything between a script and the agent.
#[test]
#[ignore = "slow"]
fn quorate_netconf_connects_a_script_to_the_agent() {
    let agent = Agent::start();
    for speaks in [Speaks::Base10, Speaks::Base11] {
        let mut session = Session::open(connect(&agent), speaks);
        let text = "é漢🦀".repeat(100_000);
        session.set_running(&format!("<order xmlns=\"urn:quorate:test\">{text}</order>"));
        let reply = session.request("<get-config><source><running/></source></get-config>");
        assert_eq!(reply.data().child("order").text, text);
        session.ok("<close-session/>");
        session.wire.closes();
        assert_eq!(session.wire.exit_code(), Some(0));
    }
}

/// At the end of its input, `quorate netconf` still forwards the pending replies, and exits with
/// status 0.
#[test]
fn quorate_netconf_ends_with_its_input() {
    let agent = Agent::start();
    let mut session = Session::open(connect(&agent), Speaks::Base11);
    let id = session.send("<get-config><source><running/></source></get-config>");
    session.wire.end_of_input();
    session.reply_to(&id).data();
    session.wire.closes();
    assert_eq!(session.wire.exit_code(), Some(0));
}

/// Without an agent, `quorate netconf` prints one line with the reason, and fails.
#[test]
fn quorate_netconf_fails_without_an_agent() {
    let directory = tempfile::tempdir().expect("a directory");
    let output = quorate()
        .arg("netconf")
        .arg("--socket")
        .arg(directory.path().join("nobody"))
        .output()
        .expect("a process");
    assert!(!output.status.success());
    assert!(output.stdout.is_empty());
    let message = String::from_utf8(output.stderr).expect("text");
    assert!(message.contains("nobody"), "{message}");
    assert_eq!(message.trim().lines().count(), 1, "{message}");
}

/// If the agent refuses the session, `quorate netconf` fails with the reason.
#[test]
fn quorate_netconf_fails_if_the_session_is_refused() {
    let file = "[sessions]\nmax = 1\n".to_owned();
    let agent = Agent::start_with(Settings { file, ..Settings::default() });
    let first = agent.session();
    let mut command = quorate();
    command.arg("netconf").arg("--socket").arg(agent.socket());
    let output = command.output().expect("a process");
    assert_eq!(output.status.code(), Some(1));
    assert!(output.stdout.is_empty());
    let message = String::from_utf8(output.stderr).expect("text");
    assert!(message.contains("refused"), "{message}");
    assert_eq!(message.trim().lines().count(), 1, "{message}");
    first.close();
}

/// `quorate netconf` ends when the agent is killed.
#[test]
fn quorate_netconf_ends_with_the_agent() {
    let mut agent = Agent::start();
    let mut session = Session::open(connect(&agent), Speaks::Base11);
    agent.kill();
    session.wire.rest();
    session.wire.exit_code();
}
