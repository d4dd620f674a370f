//! The line that shows the progress of long commands on a terminal.
//!
//! Each test holds a command up until the line is there, so no test depends on the speed of a step.

use crate::shell::quorate;
use crate::support::agent::{Agent, Settings, program};
use crate::support::cluster::Cluster;
use crate::support::routes::routes;
use crate::support::{eventually, needs};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::process::Signal;
use std::fs::{File, read_to_string, write};
use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::{Child, Stdio};
use std::sync::mpsc;
use std::thread;

const ERASE: &str = "\x1b[K";
const MODEL: &str = "module m { namespace urn:m; prefix m; leaf a { type string; } }";
/// The end of a session of the command line that has succeeded.
const SHELL_END: &[u8] = b"\0{\"status\":0,\"complaints\":\"\"}";

/// A shell command on a pseudo-terminal. `$Q` is the program.
struct Terminal {
    process: Child,
    output: tempfile::NamedTempFile,
}

impl Terminal {
    fn run(agent: &Agent, line: &str) -> Self {
        let output = tempfile::NamedTempFile::new().unwrap();
        let mut command = needs::command("script");
        command.args(["-qefc", line, "/dev/null"]).current_dir(agent.path(""));
        command.env("Q", program()).env("QUORATE_UNIX", agent.socket());
        command.env("TERM", "xterm").env("SHELL", "/bin/sh");
        command.stdin(Stdio::piped()).stdout(output.reopen().unwrap());
        Self { process: command.spawn().unwrap(), output }
    }

    fn bytes(&self) -> String {
        read_to_string(self.output.path()).unwrap()
    }

    #[track_caller]
    fn await_text(&self, text: &str) {
        eventually(text, || self.bytes().contains(text).then_some(()));
    }

    /// Waits for the end, and returns the text that stays on the screen.
    #[track_caller]
    fn screen(&mut self) -> String {
        eventually("the end of the command", || self.process.try_wait().unwrap());

        let bytes = self.bytes();
        let rows = bytes.split("\r\n").map(|row| {
            let mut writes: Vec<&str> = row.split('\r').collect();
            let last = writes.pop().unwrap();
            assert!(writes.first().is_none_or(|it| it.is_empty()), "overwritten: {bytes:?}");

            let kept = if writes.is_empty() { Some(last) } else { last.strip_prefix(ERASE) };
            kept.unwrap_or_else(|| panic!("the line was not erased: {bytes:?}"))
        });
        Vec::from_iter(rows).join("\n")
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

/// Returns an agent that does not run, with the module `m` and with settings in `m.toml`.
fn stopped() -> Agent {
    let mut agent =
        Agent::stopped(Settings { modules: Some(vec!["m".to_owned()]), ..Settings::default() });
    write(agent.path("m.yang"), MODEL).unwrap();
    write(agent.path("m.toml"), "yang-dirs = ['.']\nmodules = ['m']").unwrap();
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    agent
}

/// Passes one connection from `held.sock` to the agent. A request with `word` waits until the
/// result is dropped.
fn hold(agent: &Agent, word: &'static str) -> mpsc::Sender<()> {
    let (release, released) = mpsc::channel();
    std::fs::remove_file(agent.path("held.sock")).ok();
    let listener = UnixListener::bind(agent.path("held.sock")).unwrap();
    let socket = agent.socket();

    thread::spawn(move || {
        let mut client = listener.accept().unwrap().0;
        let mut server = UnixStream::connect(socket).unwrap();
        let (mut from, mut to) = (server.try_clone().unwrap(), client.try_clone().unwrap());
        thread::spawn(move || std::io::copy(&mut from, &mut to));

        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = client.read(&mut buffer) {
            if String::from_utf8_lossy(&buffer[..length]).contains(word) {
                released.recv().ok();
            }
            server.write_all(&buffer[..length]).unwrap();
        }
        server.shutdown(Shutdown::Both).ok();
    });
    release
}

/// Runs a command whose session of the command line the test answers.
fn run_with_own_answers(agent: &Agent, line: &str) -> (Terminal, UnixStream) {
    let listener = UnixListener::bind(agent.path("cli.sock")).unwrap();
    listener.set_nonblocking(true).unwrap();

    let terminal = Terminal::run(agent, line);
    (terminal, eventually("the connection", || listener.accept().ok()).0)
}

#[test]
fn commands_for_a_cluster_name_their_step_and_erase_it_before_results_and_errors() {
    let cluster = Cluster::start_with(1, "cluster.site = 'west'\n");
    let agent = &cluster.nodes[0].agent;
    agent.session().edit("running", &routes([1])).ok();

    for (command, request, step, result) in [
        ("backup saved", "<take-snapshot", "Waiting for a snapshot (", "Wrote saved, "),
        ("support s.tgz", "<get-support", "diagnostics from 1 member (", "Wrote s.tgz."),
        ("cluster flip --to west", "<flip", "votes to 1 member of west (", "The site west leads"),
        ("cluster flip --to east", "<flip", "Moving the votes to east (", "quorate: "),
        (
            "cluster switch-models",
            "<switch-models",
            "0 of 1 members have new ones (",
            "already uses",
        ),
        ("cluster finish-upgrade", "<finish-upgrade", "Finishing the upgrade (", "feature level"),
    ] {
        let held = hold(agent, request);
        let mut terminal = Terminal::run(agent, &format!("$Q {command} --socket held.sock"));
        terminal.await_text(step);
        drop(held);

        let screen = terminal.screen();
        assert!(screen.contains(result), "{command}: {screen}");
    }
}

#[test]
fn commands_for_files_show_a_line_and_leave_only_their_result() {
    let mut agent = stopped();
    agent.run();
    agent.session().edit("running", "<a xmlns='urn:m'>1</a>").ok();
    quorate(&agent, "backup saved").ok();
    mknodat(CWD, agent.path("pipe"), FileType::Fifo, Mode::RWXU, 0).unwrap();

    let settings = read_to_string(agent.path("m.toml")).unwrap();
    for (command, input, step, result) in [
        ("verify --config pipe saved", &*settings, "Reading the settings", "Backup "),
        ("verify --config pipe absent", &settings, "Reading the settings", "quorate: "),
        ("restore --config pipe --data-dir new saved", &settings, "Reading the", "Restored "),
        ("models check --config m.toml pipe", "{}", "Checking the data", "errors: 0"),
    ] {
        let mut terminal = Terminal::run(&agent, &format!("$Q {command}"));
        terminal.await_text(step);
        write(agent.path("pipe"), input).unwrap();

        let screen = terminal.screen();
        assert!(screen.starts_with(result), "{command}: {screen}");
    }
}

#[test]
fn an_export_to_a_file_counts_its_bytes_within_the_width_of_the_terminal() {
    let agent = stopped();
    let (mut terminal, mut session) =
        run_with_own_answers(&agent, "stty cols 30; $Q export a.json");

    session.write_all(&[b' '; 3 << 19]).unwrap();
    terminal.await_text(", 1.5 MiB (");
    session.write_all(SHELL_END).unwrap();
    drop(session);

    assert_eq!(terminal.screen(), "");
    assert_eq!(agent.path("a.json").metadata().unwrap().len(), 3 << 19);
    let widths = terminal.bytes().replace(ERASE, "").split('\r').map(str::len).max();
    assert_eq!(widths, Some(29));
}

#[test]
fn the_line_returns_only_below_complete_lines_of_data() {
    let agent = stopped();
    let (mut terminal, mut session) = run_with_own_answers(&agent, "$Q export --format json");
    terminal.await_text("Exporting the configuration (");

    session.write_all(b"one\n").unwrap();
    terminal.await_text("Exporting the configuration, 4 bytes (");

    session.write_all(b"tw").unwrap();
    terminal.await_text("tw");
    await_time_for_a_line();
    session.write_all(&[b"o\n", SHELL_END].concat()).unwrap();
    drop(session);

    assert_eq!(terminal.screen(), "one\ntwo\n");
}

#[test]
fn the_line_ends_when_data_go_into_a_pipe() {
    let agent = stopped();
    let (mut terminal, mut session) = run_with_own_answers(&agent, "$Q export --format json | cat");
    terminal.await_text("Exporting the configuration (");

    session.write_all(b"one\n").unwrap();
    terminal.await_text("one");
    await_time_for_a_line();
    session.write_all(SHELL_END).unwrap();
    drop(session);

    assert_eq!(terminal.screen(), "one\n");
    assert!(terminal.bytes().ends_with("one\r\n"));
}

#[test]
fn an_import_names_its_size_and_leaves_its_difference_on_the_screen() {
    let mut agent = stopped();
    agent.run();
    write(agent.path("a.json"), r#"{"m:a": "1"}"#).unwrap();
    let expected = quorate(&agent, "import --merge --dry-run a.json").ok();

    agent.signal(Signal::STOP);
    let mut terminal = Terminal::run(&agent, "$Q import --merge --dry-run a.json");
    terminal.await_text("Loading and validating 12 bytes (");
    agent.signal(Signal::CONT);

    assert_eq!(terminal.screen(), expected);
}

#[test]
fn scripts_dumb_terminals_and_background_jobs_get_no_line() {
    let runs = [
        "$Q export a.json 2>errors",
        "TERM=dumb $Q export a.json",
        "set -m; $Q export a.json & wait",
    ]
    .map(|line| {
        let agent = stopped();
        File::create(agent.path("errors")).unwrap();
        (run_with_own_answers(&agent, line), agent)
    });
    await_time_for_a_line();

    for ((mut terminal, mut session), agent) in runs {
        session.write_all(&[b"{}", SHELL_END].concat()).unwrap();
        drop(session);

        terminal.screen();
        assert!(!terminal.bytes().contains(ERASE), "{:?}", terminal.bytes());
        assert_eq!(read_to_string(agent.path("errors")).unwrap(), "");
        assert_eq!(read_to_string(agent.path("a.json")).unwrap(), "{}");
    }
}

/// Waits until a command that begins now has drawn its line twice.
fn await_time_for_a_line() {
    let agent = stopped();
    let (terminal, _session) = run_with_own_answers(&agent, "$Q export a.json");
    eventually("two lines", || (terminal.bytes().matches(ERASE).count() >= 2).then_some(()));
}
