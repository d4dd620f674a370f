//! Commands without a terminal.

use super::{Logins, Outcome, cli, script};
use crate::support::access::{People, settings};
use crate::support::agent::{Agent, Settings};
use crate::support::eventually;
use crate::support::socket::Socket;
use serde_json::json;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::process::Stdio;

/// Data of each kind, as `show configuration box | display set` prints them.
const DATA: &str = r#"set box name "two words; \"quoted\" | \\ \n\t\u{9b}\u{202e} é"
set box inner x ""
set box switch
set box item "a b" x 1
set box item c
set box pair 1 2
set box step z
set box step a y "?"
set box tag "["
set box tag red
"#;

fn agent_with_data() -> Agent {
    let agent = Agent::start_with(settings());
    script(&agent, &format!("configure\n{DATA}commit")).ok();
    agent
}

fn commands(agent: &Agent) -> String {
    script(agent, "show configuration box | display set").ok()
}

#[test]
fn a_part_of_an_identity_gets_suggestions() {
    let modules = ["ietf-interfaces", "iana-if-type"].map(str::to_owned).to_vec();
    let agent = Agent::start_with(Settings { modules: Some(modules), ..Settings::default() });
    let set = |kind| script(&agent, &format!("configure; set interfaces interface e type {kind}"));

    for kind in ["ethernet", "Ethernet", "ianaift:ethernet"] {
        set(kind).fails_with("Did you mean ethernet3Mbit or ethernetCsmacd or ");
    }
    set("loopback").fails_with("Did you mean softwareLoopback?");
    assert!(!set("éther").result().unwrap_err().contains("Did you mean"));
}

#[test]
fn netconf_reads_what_a_script_has_committed() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let mut command = logins.ssh(&agent, "olga", "-T");
    command.arg("conf; set box item 1 x a y b; set box tag [ u v ]; commit comment \"ticket 7\"; run show hist");
    let output = Outcome::of(command, "").ok();
    let revision = People::at(&agent).revision();
    assert!(
        output.starts_with(&format!("Committed as revision {revision}.\nREVISION ")),
        "{output}"
    );
    let newest = output.lines().nth(2).unwrap();
    assert!(newest.contains(" olga ") && newest.ends_with(" ticket 7"), "{output}");
    People::at(&agent).check("root read /a:box => box{item{id=1 x=a y=b} tag=u tag=v}");
}

#[test]
#[ignore = "slow"]
fn the_first_error_ends_a_script_and_commits_nothing() {
    let agent = Agent::start_with(settings());
    let revision = People::at(&agent).revision();
    for (line, reason) in [
        ("set maze limit 256", "error: line 3: 256 is out of range (limit: 0..255)"),
        ("set box colour red", "\"colour\" is not known here"),
        ("set box item 1 id 2", "is a key"),
        ("set box i 1", "\"i\" can mean inner or item"),
        ("set box pair 1", "the value of y is missing"),
        ("set box name \"open", "the closing \" is missing"),
        ("set box name \"\\u{0}\"", "line 3"),
        ("set box", "must end with a value"),
        ("set cluster-state revision 1", "is state"),
        ("delete box mode", "box mode: "),
        ("insert box item 1", "a list that the user orders"),
        ("set maze entries entry 1 target nobody; commit check", "maze entries entry 1 target: "),
        ("commit confirmed 0", "\"0\" is not expected"),
        ("exit", "commit or discard them first"),
    ] {
        script(&agent, &format!("configure\nset box name a\n{line}\ncommit")).fails_with(reason);
    }
    assert_eq!(
        script(&agent, "configure; set box name a; commit check; discard").ok(),
        "The changes are valid.\n"
    );
    let left = script(&agent, "configure; set box name a");
    assert_eq!((left.status, &*left.errors), (0, "The candidate of this session is discarded.\n"));
    assert_eq!(People::at(&agent).revision(), revision);
}

#[test]
#[ignore = "slow"]
fn each_format_can_be_loaded_again() {
    let agent = agent_with_data();
    assert_eq!(commands(&agent), DATA);
    for (pipe, level, mode) in [
        ("", "edit box", "merge"),
        ("| display set", "top", "set"),
        ("| display json", "top", "merge"),
        ("| display xml", "top", "replace"),
    ] {
        let text = script(&agent, &format!("show configuration box {pipe}")).ok();
        assert!(!text.contains(['\u{9b}', '\u{202e}', '\t']), "{text}");
        script(&agent, "configure; delete box; commit").ok();
        script(&agent, &format!("configure\n{level}\nload {mode}\n{text}.\ncommit")).ok();
        assert_eq!(commands(&agent), DATA, "{text}");
    }
}

#[test]
fn load_replace_keeps_only_its_text_and_a_wrong_text_changes_nothing() {
    let agent = agent_with_data();
    script(&agent, "configure\nload merge\nbox {\nmode on;\nwrong 1;\n}\n.\ncommit")
        .fails_with("line 3: \"wrong\"");
    script(&agent, "configure; edit box inner; load replace\n{}\n.\ncommit")
        .fails_with("enter `top`");
    assert_eq!(commands(&agent), DATA);
    let mut command = cli(&agent);
    command.arg("configure; load replace; commit");
    Outcome::of(command, "box { name new; item d; }").ok();
    assert_eq!(commands(&agent), "set box name new\nset box item d\n");
}

#[test]
#[ignore = "slow"]
fn compare_shows_the_changes_and_rollback_undoes_them() {
    let agent = agent_with_data();
    let changes =
        "configure; edit box; set inner x new; delete item c; set tag blue; insert step a before z";
    let expected =
        "[box inner]\n-  x \"\";\n+  x new;\n[box]\n-  item c;\n!  step a first\n+  tag blue;\n";
    assert_eq!(script(&agent, &format!("{changes}; compare; discard")).ok(), expected);
    let as_commands = script(&agent, &format!("{changes}; compare | display set; discard")).ok();
    let shown = script(&agent, &format!("{changes}; top; show box | display set; discard")).ok();
    script(&agent, &format!("configure\n{as_commands}commit")).ok();
    assert_eq!(commands(&agent), shown);
    script(&agent, "configure; rollback 1; commit").ok();
    assert_eq!(commands(&agent), DATA);
    script(&agent, "configure; rollback 99").fails_with("keeps only the revisions");
}

#[test]
fn compare_shows_what_a_when_or_a_choice_removes() {
    let agent = Agent::start_with(settings());
    script(&agent, "configure; set box mode on extra e udp u; commit").ok();
    let changes =
        script(&agent, "configure; set box mode off tcp t; compare | display set; discard").ok();
    assert_eq!(changes, "delete box extra\ndelete box udp\nset box mode off\nset box tcp t\n");
    // The commit would refuse this value, and not remove it.
    assert_eq!(
        script(&agent, "configure; set box extra f mode off; compare | display set; discard").ok(),
        "set box mode off\nset box extra f\n"
    );
    script(&agent, &format!("configure\n{changes}commit")).ok();
}

#[test]
fn compare_shows_a_removal_only_if_no_hidden_data_can_prevent_it() {
    let logins = Logins::new();
    let module = "module w { namespace urn:w; prefix w; import ietf-netconf-acm { prefix n; } container top {
        leaf open { type empty; } leaf hidden { n:default-deny-all; type empty; }
        leaf goes { when ../open; type empty; } leaf other { when ../hidden; type empty; }
        leaf stays { when '../open or ../hidden'; type empty; }
        leaf first { when '../open and not(../hidden)'; type empty; } leaf second { when '../open or not(../first)'; type empty; }
        list row { key k; leaf k { n:default-deny-all; type string; } leaf v { type empty; } }
        leaf keyed { when '../open or ../row/v'; type empty; }
        leaf target { type instance-identifier; } leaf pointing { when '../open and deref(../target)'; type empty; } } }";
    std::fs::write(logins.0.path().join("w.yang"), module).unwrap();
    let settings = Settings { modules: Some(vec!["w".to_owned()]), ..logins.settings() };
    let mut agent =
        Agent::stopped(settings).with_arguments(&["--yang-dir", logins.0.path().to_str().unwrap()]);
    agent.run();
    let data = "open hidden goes other stays second keyed target /w:top/other pointing row a v";
    script(&agent, &format!("configure; set top {data}; set nacm write-default permit; commit"))
        .ok();
    let lines = "configure; delete top open; compare | display set; discard";
    assert_eq!(
        logins.script(&agent, "sam", lines).ok(),
        "delete top open
delete top goes
"
    );
    assert_eq!(
        logins.script(&agent, "olga", lines).ok(),
        "delete top open
delete top goes
delete top pointing
"
    );
}

/// The line may have been `commit confirmed`.
#[test]
fn the_unfinished_line_of_a_killed_client_is_not_carried_out() {
    let agent = Agent::start_with(settings());
    for _ in 0..20 {
        let mut socket = UnixStream::connect(agent.path("cli.sock")).unwrap();
        socket.write_all(b"{}\nconfigure\nset box name cut\nrun show cluster\ncommit").unwrap();
        assert!(socket.read(&mut [0; 1000]).unwrap() > 0);
    }
    // OpenSSH only closes the pipes of a forced command.
    let mut forced = cli(&agent);
    forced.arg("--forced").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut forced = forced.spawn().unwrap();
    drop(forced.stdout.take());
    forced.stdin.take().unwrap().write_all(b"configure\nset box name cut\ncommit").unwrap();
    let ended = forced.wait_with_output().unwrap();
    assert!(!ended.status.success() && ended.stderr.is_empty(), "{ended:?}");
    eventually("the end of the sessions", || {
        (script(&agent, "show sessions").ok().matches("command-line").count() == 1).then_some(())
    });
    assert_eq!(commands(&agent), "");
}

#[test]
fn only_a_forced_command_obeys_the_client_of_openssh() {
    let agent = agent_with_data();
    for (flags, expected) in [(&[][..], "x \"\";\n"), (&["--forced"], "x 1;\n")] {
        let mut command = cli(&agent);
        command.args(flags).env("SSH_ORIGINAL_COMMAND", "show configuration box item \"a b\"");
        assert_eq!(Outcome::of(command, "show configuration box inner").ok(), expected);
    }
}

#[test]
fn pipes_filter_the_lines() {
    let agent = agent_with_data();
    let piped = |pipes| script(&agent, &format!("show conf box | display set | {pipes}")).ok();
    assert_eq!(
        piped("match \"step|pair\" | except z"),
        "set box pair 1 2\nset box step a y \"?\"\n"
    );
    assert_eq!(piped("last 1"), "set box tag red\n");
    assert_eq!(piped("last 3 | match tag | count"), "Count: 2 lines\n");
}

#[test]
fn the_reports_and_the_state_can_be_shown() {
    let agent = agent_with_data();
    let output = script(
        &agent,
        "show cluster; show sessions; show schema box item; show state cluster-state role",
    )
    .ok();
    for part in [
        "\nRevision ",
        "command-line",
        "item <id>\n",
        "    colour   text, default red\n",
        "\nrole leader;\n",
    ] {
        assert!(output.contains(part), "{part}: {output}");
    }
}

#[test]
fn request_calls_an_action_of_the_device() {
    let agent = agent_with_data();
    let mut device = Socket::attach(
        &agent,
        "device",
        json!({"operations": [{"path": "/quorate-test-access:box/item/reset"}]}),
    );
    std::thread::scope(|scope| {
        scope.spawn(|| script(&agent, "request box item c reset").ok());
        let call = device.expect("call");
        assert!(call.to_string().contains("item[id='c']"), "{call}");
        device.answer(&call, json!({}));
    });
    script(&agent, "request kill-session session-id 99999").fails_with("99999");
    script(&agent, "request set-read-only read-only true; configure; set box name a; commit")
        .fails_with("read-only");
}

#[test]
#[ignore = "slow"]
fn the_access_rules_apply_to_each_command() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let rules = "deny * /a:box/a:item[a:id='hidden']; permit * /a:box/a:item";
    People::at(&agent)
        .reset(rules, "box{name=public item{id=hidden} item{id=open} vault{x=hidden}}");
    for line in [
        "show configuration",
        "show state box | display json",
        "configure; show; delete box item; compare; commit",
    ] {
        let output = logins.script(&agent, "sam", line).ok();
        assert!(
            output.contains("public")
                && !output.contains(" hidden;")
                && !output.contains("\"hidden\""),
            "{output}"
        );
    }
    for line in ["set box name mine", "delete box", "set box item hidden x 1", "delete box vault y"]
    {
        logins
            .script(&agent, "sam", &format!("configure; {line}"))
            .fails_with("the access rules do not permit");
    }
    for line in ["configure; rollback 1", "configure; compare 1", "request create-join-token"] {
        logins.script(&agent, "sam", line).fails_with("error");
    }
    assert_eq!(
        commands(&agent),
        "set box name public\nset box item hidden\nset box vault x hidden\n"
    );
}

#[test]
fn compare_does_not_reveal_what_a_when_finds_in_hidden_data() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let compare = |data| {
        People::at(&agent).reset("deny read /a:box/a:mode; permit * /a:box", data);
        logins.script(&agent, "sam", "configure; set box mode off; compare; discard").ok()
    };
    assert_eq!(compare("box{mode=on extra=e}"), compare("box{mode=off}"));
}

#[test]
fn a_password_is_hashed_before_it_can_be_shown() {
    let agent = Agent::start_with(settings());
    let unquoted = script(&agent, "configure; set login password $0$open sesame");
    assert!(!unquoted.errors.contains("sesame"), "{unquoted:?}");
    unquoted.fails_with("needs double quotes");
    let output = script(&agent, "configure; set login password $0$sesame; compare; commit").ok();
    assert!(output.contains("password $6$") && !output.contains("sesame"), "{output}");
}

#[test]
fn a_key_with_restrict_gets_no_terminal() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let refused = Outcome::of(logins.ssh(&agent, "robot", "-tt"), "exit\n");
    assert!(refused.errors.contains("PTY allocation request failed"), "{refused:?}");
    logins.script(&agent, "robot", "show cluster").ok();
}

#[test]
#[ignore = "slow"]
fn a_commit_works_whichever_datastores_netconf_may_edit() {
    for setting in ["candidate = false", "running-access = 'through-candidate'"] {
        let agent = Agent::start_with(Settings {
            file: format!("[datastores]\n{setting}\n"),
            ..settings()
        });
        script(&agent, "configure; set box name a; commit").ok();
        assert_eq!(commands(&agent), "set box name a\n");
    }
}
