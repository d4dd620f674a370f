//! Values with line breaks, such as certificates in PEM.

use super::terminal::Terminal;
use super::{Logins, cli, script};
use crate::support::agent::{Agent, Settings};

const MODULE: &str = "module vault { namespace urn:vault; prefix v;
    import ietf-netconf-acm { prefix nacm; }
    container vault {
        leaf text { type string; }
        leaf bytes { type binary; }
        leaf private-key { nacm:default-deny-all; type string; }
    }
    rpc report { output { leaf text { type string; } } }
}";

const PEM: &str = "-----BEGIN CERTIFICATE-----\nQUJD\nREVG\n-----END CERTIFICATE-----\n";

fn agent() -> (Agent, tempfile::TempDir) {
    let models = tempfile::tempdir().unwrap();
    std::fs::write(models.path().join("vault.yang"), MODULE).unwrap();
    let arguments = vec![format!("--yang-dir={}", models.path().display())];
    let modules = Some(vec!["vault".to_owned()]);
    (Agent::start_with(Settings { arguments, modules, ..Settings::default() }), models)
}

#[test]
fn a_quoted_value_goes_on_in_the_next_lines() {
    let (agent, _models) = agent();
    let expected = format!("text {PEM:?};\nbytes QUJDREVG;\n");

    for commands in [
        format!("set vault text \"{PEM}\" bytes \"{PEM}\""),
        format!("load merge\nvault {{\ntext \"{PEM}\";\nbytes \"QUJD\n  REVG\";\n}}\n."),
        format!("load set\nset vault text \"{PEM}\"\nset vault bytes \"{PEM}\"\n."),
    ] {
        let lines = format!("configure\n{commands}\nshow vault\ndiscard\n");
        assert_eq!(script(&agent, &lines).ok(), expected);
        assert_eq!(script(&agent, &lines.replace('\n', "\r\n")).ok(), expected);
    }

    let explained = format!("configure\nset vault bytes \"subject=a\n{PEM}\"\nshow vault; discard");
    assert_eq!(script(&agent, &explained).ok(), "bytes QUJDREVG;\n");
    script(&agent, &format!("configure\nset vault text {PEM}")).fails_with("needs double quotes");

    let comment =
        "configure\nload merge\nvault { text \"a\n/* b */\n# c\"; }\n.\nshow vault; discard";
    assert_eq!(script(&agent, comment).ok(), "text \"a\\n/* b */\\n# c\";\n");
    script(&agent, "configure\nset vault text \"a\nb\"\nwrong").fails_with("line 4: ");
    script(&agent, "configure\nset vault text \"a\ncommit\n").fails_with("line 2: the closing");
}

#[test]
fn a_pasted_key_stays_off_the_screen() {
    let (agent, _models) = agent();
    let terminal = Terminal::open(&cli(&agent), 120, 40);

    terminal.types("configure\rset vault private-key \"").pastes(PEM).types("\"\rcommit\r");
    terminal.shows("Committed");
    let key = PEM.replace("CERTIFICATE", "PRIVATE KEY");
    terminal.types("load merge\r").pastes(&format!("vault {{\ntext \"{key}\";\n}}\n"));
    let screen = terminal.types(".\rcommit\r").shows("revision 2");
    assert!(!screen.contains("QUJD") && screen.contains("\n}\n"), "{screen}");
    assert!(agent.session().read("running").contains("QUJD\nREVG\n"));

    terminal.types("set vault text \"unfinished\r").ends_with("\">");
    terminal.presses("C-c").types("exit\rexit\r").ends_with("status 0");
}

#[test]
fn a_terminal_shows_the_lines_of_an_output_and_a_script_gets_one_value() {
    let (agent, _models) = agent();
    let offer = serde_json::json!({ "operations": [{ "path": "/vault:report" }] });
    let mut socket = crate::support::socket::Socket::attach(&agent, "handler", offer);

    std::thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..2 {
                let call = socket.expect("call");
                socket.answer(&call, serde_json::json!({ "output": { "text": "one\ntwo\n" } }));
            }
        });
        assert_eq!(script(&agent, "request report").ok(), "text \"one\\ntwo\\n\";\n");
        Terminal::open(&cli(&agent), 120, 40).types("request report\r").shows("report\none\ntwo\n");
    });
}

#[test]
fn pasted_control_characters_edit_nothing() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 120, 40);

    terminal.types("configure\r").ends_with("#");
    terminal.types("\x1b[200~set box name \"ab\x08c\x17\x03\x1b[Dd\"\x1b[201~");
    terminal.shows(r#"set box name "ab\u{8}c\u{17}\u{3}\u{1b}[Dd""#);
    terminal.types("\r").shows("error:");

    // A paste that has lost its end does not lock the user in.
    terminal.ends_with("#");
    terminal.types("\x1b[200~set box").ends_with("set box");
    terminal.presses("C-c").ends_with("#");
    terminal.types("set box name \"a\tb\"\rshow box\r").shows(r#"name "a\tb";"#);
}
