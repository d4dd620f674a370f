//! The commands that a product defines, and the text of its operations.

use super::terminal::Terminal;
use super::{Outcome, cli, script};
use crate::applications::device::{settings, xml};
use crate::support::agent::{Agent, Settings, program};
use crate::support::socket::Socket;
use serde_json::json;
use std::process::Command;

fn with(commands: &[(&str, &str)]) -> Settings {
    let table = |(words, run): &(&str, &str)| {
        format!("[[commands]]\nwords = '{words}'\nhelp = 'Own.'\nrun = '{run}'\n")
    };
    let usual = settings();
    Settings { file: usual.file.clone() + &String::from_iter(commands.iter().map(table)), ..usual }
}

fn agent() -> Agent {
    let agent = Agent::start_with(with(&[
        ("ping $host", "request ping host $host"),
        ("probe $size via $hop", "request ping via $hop host h size $size"),
        ("show port", "show configuration ports port | display table speed"),
        ("show port $name", "show configuration ports port $name"),
        ("show speeds", "show configuration ports port * speed"),
        ("passwd $old $new", "request change-password old-password $old new-password $new"),
    ]));
    agent.session().edit("running", &xml("ports{port{name=a speed=10} port{name=b}}")).ok();
    agent
}

fn handler(agent: &Agent) -> Socket {
    Socket::attach(agent, "handler", json!({ "operations": [{ "path": "/box:ping" }] }))
}

#[test]
fn an_argument_is_one_value_whatever_it_contains() {
    let agent = agent();
    let mut socket = handler(&agent);

    for (line, host, via) in [
        (r#"ping "a size 7; exit | $host""#, "a size 7; exit | $host", json!(null)),
        ("ping size", "size", json!(null)),
        ("configure; run pi h via x", "h", json!(["x"])),
        ("probe 56 v [x]", "h", json!(["[x]"])),
    ] {
        std::thread::scope(|scope| {
            let outcome = scope.spawn(|| script(&agent, line).ok());
            let call = socket.expect("call");
            let input = &call["params"]["input"];
            assert_eq!(
                (&input["host"], &input["size"], &input["via"]),
                (&json!(host), &json!(56), &via)
            );

            socket.answer(&call, json!({ "output": { "sent": 1 } }));
            assert_eq!(outcome.join().unwrap(), "sent 1;\n");
        });
    }
    assert_eq!(script(&agent, "show port *").ok(), "");
}

#[test]
fn own_commands_mix_with_the_built_in_ones() {
    let agent = agent();
    assert_eq!(script(&agent, "show port a").ok(), "speed 10;\n");
    assert_eq!(script(&agent, "sh po | count").ok(), "Count: 3 lines\n");
    script(&agent, "configure; delete ports port a speed; commit").ok();
    assert_eq!(script(&agent, "show port").ok(), "NAME  SPEED\na     -\nb     -\n");
    assert!(script(&agent, "sh ver; set cli screen-length 0").ok().contains("Quorate: "));

    for (line, error) in [
        ("ping", "the value of host is missing"),
        ("probe 1", "expected one of: via"),
        ("probe big via x", "size: "),
        ("p x", "\"p\" can mean passwd or ping or probe"),
        ("show nothing", "log, operational, port, schema, sessions, speeds, state"),
        ("configure; ping h", "write `run ping ...`"),
        ("show port | display table nope", "the entries have no leaf \"nope\""),
    ] {
        script(&agent, line).fails_with(error);
    }

    let terminal = Terminal::open(&cli(&agent), 120, 60);
    terminal.types("show po\t?").shows("\n  a\n  b\n");
    terminal.presses("C-u").types("passwd secret").ends_with("passwd ******");
}

#[test]
fn a_clash_fails_the_check_but_not_the_start() {
    let agent =
        Agent::start_with(with(&[("show log", "show version"), ("blink", "request blink")]));
    assert!(script(&agent, "show log").ok().starts_with("Hostname: "));

    let mut check = Command::new(program());
    check.args(["run", "--check", "--config"]).arg(agent.path("quorate.toml"));
    check
        .args(settings().arguments)
        .args(["--module", "box", "--data-dir"])
        .arg(agent.path("data"));
    let outcome = Outcome::of(check, "");
    assert_ne!(outcome.status, 0);

    for problem in ["hides a built-in command", "cannot run: "] {
        assert!(agent.log().contains(problem) && outcome.errors.contains(problem), "{outcome:?}");
    }
}

#[test]
fn a_malformed_command_is_an_error_in_the_settings() {
    for (commands, error) in [
        (&[("$a", "show events $a")][..], "must begin with a keyword"),
        (&[("a $b", "show log")], "$b must be once in words"),
        (&[("a", "show events $c")], "$c must be once in words"),
        (&[("a; b", "show log")], "a word can have letters"),
        (&[("a $b", "show events $b"), ("a $c", "show events $c")], "has the same words"),
    ] {
        let log = Agent::try_start(with(commands)).err().unwrap().log;
        assert!(log.contains(error), "{log}");
    }
}

#[test]
fn the_text_of_an_operation_appears_at_once_and_cannot_control_the_terminal() {
    let agent = agent();
    let mut socket = handler(&agent);
    let terminal = Terminal::open(&cli(&agent), 120, 40);

    terminal.types("ping h\r");
    let call = socket.expect("call");
    for (text, shown) in
        [("a\tb\r", "\na       b"), ("\n..", "b\n.."), ("\x1b[2J!", "..\\u{1b}[2J!")]
    {
        socket.send(
            json!({ "method": "progress", "params": { "question": call["id"], "text": text } }),
        );
        terminal.ends_with(shown);
    }

    socket.answer(&call, json!({ "output": { "sent": 1 } }));
    terminal.shows("[2J!\nsent 1;\n");

    terminal.presses("C-l").types("ping h | match b\r");
    let call = socket.expect("call");
    for text in ["a\nb", "c\nd\n"] {
        socket.send(
            json!({ "method": "progress", "params": { "question": call["id"], "text": text } }),
        );
    }
    terminal.ends_with("match b\nbc");
    terminal.presses("C-c").shows("error: cancelled");
    assert_eq!(socket.expect("cancel")["params"]["question"], call["id"]);
}
