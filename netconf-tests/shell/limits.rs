//! The limits of the command line.

use super::terminal::Terminal;
use super::{Logins, Outcome, cli, script};
use crate::support::RandomNumbers;
use crate::support::access::settings;
use crate::support::agent::{Agent, Settings};
use crate::support::timer::with_short_timer;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::process::Stdio;

#[test]
#[ignore = "slow"]
fn each_size_has_a_limit() {
    let agent = Agent::start_with(settings());
    let line = |bytes: usize| format!("set box name {}", "x".repeat(bytes - 13));
    script(&agent, &format!("configure\n{}\ncommit comment {}", line(65_536), "é".repeat(512)))
        .ok();
    script(&agent, &format!("configure\n{}", line(65_537))).fails_with("at most 65536 bytes");
    script(&agent, &format!("configure; commit comment {}", "é".repeat(513)))
        .fails_with("1 to 1024 bytes");
    script(&agent, &format!("show cluster{}", " | count".repeat(8))).ok();
    script(&agent, &format!("show cluster{}", " | count".repeat(9)))
        .fails_with("at most 8 filters");
    script(&agent, "show cluster | last 10001").fails_with("from 1 to 10000");
    script(&agent, "show cluster | match \"(a{999}){999}\"").fails_with("of moderate size");
    let text = format!("#{}\n", "x".repeat(65_000)).repeat(130);
    script(&agent, &format!("configure\nload merge\n{text}")).fails_with("at most 8 MiB");
}

#[test]
fn the_request_for_a_command_line_has_a_limit() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    // OpenSSH ends with 255 if its request is refused.
    for (bytes, status) in [(65_536, 0), (65_537, 255)] {
        let mut command = logins.ssh(&agent, "olga", "-T");
        command.arg(format!("show{}cluster", " ".repeat(bytes - 11)));
        assert_eq!(Outcome::of(command, "").status, status);
    }
    let mut socket = UnixStream::connect(agent.path("cli.sock")).unwrap();
    socket.write_all(&vec![b' '; 4 << 20]).unwrap_err();
}

#[test]
#[ignore = "slow"]
fn a_client_that_does_not_read_delays_nobody_and_is_disconnected_when_idle() {
    with_short_timer(2, |timer| {
        let file = format!("[sessions]\nidle-timeout-s = {}\n", timer.seconds);
        let agent = Agent::start_with(Settings { file, ..settings() });
        let mut sleeper = cli(&agent).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        sleeper.stdin.as_mut().unwrap().write_all("show schema\n".repeat(1000).as_bytes()).unwrap();
        let idle = Terminal::open(&cli(&agent), 80, 24);
        let in_time = timer.before_end(|| {
            script(&agent, "configure; set box name a; commit").ok();
        });
        idle.ends_with("status 1");
        sleeper.kill().unwrap();
        sleeper.wait().unwrap();
        in_time
    });
}

#[test]
#[ignore = "slow"]
fn the_output_of_one_line_is_sent_before_the_line_ends() {
    let agent = Agent::start_with(settings());
    script(&agent, &format!("configure; set box name {}; commit", "x".repeat(7_000))).ok();
    let line = format!("configure; {} set box mode on; commit", "show;".repeat(1_000));
    let mut client = cli(&agent).arg(line).stdout(Stdio::piped()).spawn().unwrap();
    client.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    assert_eq!(script(&agent, "show configuration box mode").ok(), "");
    assert!(client.wait_with_output().unwrap().status.success());
}

#[test]
fn costly_patterns_delay_no_other_session() {
    let variables = vec![("TOKIO_WORKER_THREADS".to_owned(), "1".to_owned())];
    let agent = Agent::start_with(Settings { variables, ..settings() });
    let mut random = RandomNumbers::new(1);
    let value = String::from_iter((0..60_000).map(|_| ['a', 'b'][random.below(2) as usize]));
    script(&agent, &format!("configure; set box name {value}; commit")).ok();
    let line = format!("show configuration{}", " | except \"[ab]*a[ab]{200}c\"".repeat(8));
    let mut costly = cli(&agent).arg(line).stdout(Stdio::piped()).spawn().unwrap();
    (0..5).for_each(|_| drop(script(&agent, "help").ok()));
    assert!(costly.try_wait().unwrap().is_none());
    costly.kill().unwrap();
    costly.wait().unwrap();
}

mod long {
    use super::*;

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn compare_gives_up_a_costly_when() {
        let directory = tempfile::tempdir().unwrap();
        let module = "module costly { namespace urn:costly; prefix c; container top { leaf-list v { type uint16; }
            leaf extra { when 'not(../v[. = 0]) and count(../v[count(../v) > 0]) >= 0 and not(../off)'; type empty; }
            leaf off { type empty; } } }";
        std::fs::write(directory.path().join("costly.yang"), module).unwrap();
        let agent = Agent::stopped(Settings {
            modules: Some(vec!["costly".to_owned()]),
            ..Settings::default()
        });
        let mut agent = agent.with_arguments(&["--yang-dir", directory.path().to_str().unwrap()]);
        agent.run();
        script(&agent, "configure; set top extra; commit").ok();
        for (values, is_found) in [(10, true), (5_000, false)] {
            let values = String::from_iter((1..values).map(|value| format!("{value} ")));
            let output =
                script(&agent, &format!("configure; set top off v [ {values}]; compare; discard"))
                    .ok();
            assert_eq!(output.contains("-  extra;"), is_found);
        }
    }

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn the_changes_of_a_session_have_a_limit() {
        let agent = Agent::start_with(settings());
        let lines =
            (0..520).map(|number| format!("set box item {number} x {}\n", "x".repeat(65_000)));
        script(&agent, &format!("configure\n{}", String::from_iter(lines)))
            .fails_with("more than 32 MiB");
    }

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn completion_lists_and_searches_only_so_many_entries() {
        let agent = Agent::start_with(settings());
        let entries = (0..50_001).map(|number| format!("item i{number}; step s{number};\n"));
        script(
            &agent,
            &format!("configure\nload merge\nbox {{\n{}}}\n.\ncommit", String::from_iter(entries)),
        )
        .ok();
        let terminal = Terminal::open(&cli(&agent), 80, 150);
        // The sign of a pipe is among the words.
        terminal.types("show configuration box item ?").shows("… and 49902 more");
        terminal.types("i5000?").shows("  i5000\n  i50000\n");
        terminal
            .types("\x15show configuration box step s5000?")
            .shows("  s5000\n  … and maybe more");
    }
}
