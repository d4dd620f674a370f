//! Passwords stay off the screen, and a restart needs a yes.

use super::tasks::with_models;
use super::terminal::Terminal;
use super::{Logins, Outcome, script};
use crate::support::access::settings;
use crate::support::agent::{Agent, PASSWORD, root};
use crate::support::socket::Socket;
use serde_json::json;

fn attach_restart(agent: &Agent) -> Socket {
    let operations = json!({ "operations": [{ "path": "/ietf-system:system-restart" }] });
    Socket::attach(agent, "system", operations)
}

fn restarts(application: &mut Socket) {
    let call = application.expect("call");
    application.answer(&call, json!({}));
}

#[test]
#[ignore = "slow"]
fn a_password_is_never_on_the_screen() {
    let logins = Logins::new();
    let agent = Agent::start_with(with_models(logins.settings()));
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 120, 40);

    terminal.types("configure\rset system authentication user rita password $0$first-sesame");
    assert!(!terminal.ends_with("***").contains("sesame"));
    terminal.types("\rcommit\r").shows("Committed");
    assert!(!terminal.presses("Up Up").ends_with("***").contains("sesame"));

    // In these lines, the path does not lead to the leaf.
    terminal.presses("C-u").types("exit\r").ends_with(">");
    assert!(!terminal.presses("Up Up Up").ends_with("***").contains("sesame"));
    terminal.presses("C-u").types("configure\r").ends_with("#");
    for wrong in ["usr rita password sesame", "user rita pasword $0$sesame"] {
        terminal.presses("C-u").types(&format!("set system authentication {wrong}"));
        terminal.shows(wrong.rsplit_once(' ').unwrap().0);
        assert!(!terminal.ends_with("******").contains("sesame"));
    }

    let key = std::fs::read_to_string(logins.key().with_extension("pub")).unwrap();
    let key = key.split(' ').nth(1).unwrap();
    let entry = "system authentication user rita authorized-key k";
    script(&agent, &format!("configure; set {entry} algorithm ssh-ed25519 key-data {key}; commit"))
        .ok();

    let terminal = Terminal::open(&logins.ssh(&agent, "rita", "-t"), 120, 40);
    for (repeated, outcome) in [("other-sesame", "the two differ"), ("second-sesame", "*\nrita@")] {
        terminal.presses("C-l").types("request change-password\r").ends_with("old-password:");
        terminal.types("first-sesame\r").ends_with("new-password:");
        terminal.types("second-sesame\r").ends_with("again:");
        let screen = terminal.types(&format!("{repeated}\r")).ends_with(">");
        assert!(screen.contains(outcome) && !screen.contains("sesame"), "{screen}");
    }

    let change = "request change-password old-password second-sesame new-password third-sesame";
    logins.script(&agent, "rita", change).ok();
}

#[test]
#[ignore = "slow"]
fn a_restart_asks_a_person_and_no_script() {
    let logins = Logins::new();
    let agent = Agent::start_with(with_models(logins.settings()));
    let mut application = attach_restart(&agent);
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 120, 40);

    terminal.types("request system-restart\r").ends_with("[yes/no]");
    terminal.types("no\r").shows("not carried out");
    terminal.types("request system-restart\r").ends_with("[yes/no]");
    terminal.types("yes\r");
    restarts(&mut application);
    terminal.ends_with(">");

    // The scripts of many tools have a terminal.
    for (flag, lines) in [
        ("-T", "request system-restart"),
        ("-tt", "request system-restart\nexit\n"),
        ("-tt", "request system-restart\n"),
    ] {
        std::thread::scope(|scope| {
            scope.spawn(|| restarts(&mut application));
            Outcome::of(logins.ssh(&agent, "olga", flag), lines).result().unwrap();
        });
    }
}

#[test]
#[ignore = "slow"]
fn netmiko_gets_no_question_and_sees_the_echo_that_it_waits_for() {
    let python = crate::interop::program("python");
    let agent = Agent::start_with(with_models(settings()));
    let mut application = attach_restart(&agent);

    let mut command = std::process::Command::new(python);
    command.arg(root().join("netconf-tests/interop/restart_with_netmiko.py"));
    command.args([&agent.ssh_port().to_string(), "boss", PASSWORD]);
    std::thread::scope(|scope| {
        scope.spawn(|| restarts(&mut application));
        Outcome::of(command, "").ok();
    });
    assert!(agent.session().read("running").contains("$6$"));
}
