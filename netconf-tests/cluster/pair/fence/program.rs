//! The runs of the fence in `quorate attend`. The tests play the part of the agent.

use super::{await_lines, await_process_end, write_script};
use crate::support::agent::program;
use crate::support::eventually;
use crate::support::wire::TIMEOUT;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// A fence that waits for a process of its own.
const HANGS: &str = "echo no answer >&2; sleep 100 & echo $! >child; wait";

struct MockAgent {
    attend: Child,
    listener: UnixListener,
    connection: BufReader<UnixStream>,
    directory: TempDir,
}

impl MockAgent {
    /// Starts `quorate attend` with this fence, and with a hook and a check that hang.
    fn start(fence: &str, timeout_s: &str) -> Self {
        let directory = private_directory();
        let path = directory.path();
        write_script(&path.join("fence"), fence);
        fs::create_dir(path.join("hooks")).unwrap();
        set_mode(&path.join("hooks"), 0o700);
        let hook = path.join("hooks/hangs");
        write_script(&hook, "while test -e hangs; do sleep 0.2; done");

        let listener = UnixListener::bind(path.join("attend.sock")).unwrap();
        listener.set_nonblocking(true).unwrap();
        let mut command = attend_in(path);
        command.env("QUORATE_FENCE_TIMEOUT_S", timeout_s).env("QUORATE_CHECK", hook);
        let attend = command.stderr(Stdio::null()).spawn().unwrap();

        Self { attend, connection: accept(&listener), listener, directory }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Answers one report, and returns its part about the fence. Without an order, the answer is
    /// that of a version without pairs.
    fn exchange(&mut self, order: Option<&Value>) -> Value {
        let mut line = String::new();
        self.connection.read_line(&mut line).unwrap();
        let report: Value = serde_json::from_str(&line).unwrap();

        let mut answer =
            json!({"permit_ms": 500, "serves": true, "node": "a", "term": 1, "revision": 1});
        if let Some(order) = order {
            answer["fence"] = order.clone();
        }
        self.connection.get_mut().write_all(format!("{answer}\n").as_bytes()).unwrap();
        report["fence"].clone()
    }

    /// Repeats an order until its result is reported.
    #[track_caller]
    fn outcome(&mut self, order: &Value) -> Result<(), String> {
        let report = eventually("the result", || {
            Some(self.exchange(Some(order))).filter(|report| report["last"]["id"] == order["id"])
        });
        serde_json::from_value(report["last"]["outcome"].clone()).unwrap()
    }

    /// Repeats an order until the fence `HANGS` has started its process.
    fn hang(&mut self, order: &Value) {
        fs::write(self.path("child"), "").unwrap();
        eventually("the start of the fence", || {
            self.exchange(Some(order));
            fs::read(self.path("child")).unwrap().ends_with(b"\n").then_some(())
        });
    }
}

impl Drop for MockAgent {
    fn drop(&mut self) {
        drop(self.attend.kill());
        drop(self.attend.wait());
    }
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

fn private_directory() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    set_mode(directory.path(), 0o700);
    directory
}

fn attend_in(directory: &Path) -> Command {
    let mut command = Command::new(program());
    command.arg("attend").arg("--socket").arg(directory.join("netconf.sock"));
    command.arg("--hooks").arg(directory.join("hooks"));
    command.env("QUORATE_FENCE", directory.join("fence"));
    command
}

fn accept(listener: &UnixListener) -> BufReader<UnixStream> {
    let (stream, _) = eventually("a connection", || listener.accept().ok());
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    BufReader::new(stream)
}

/// The card was active only for the first attempt.
fn order(attempt: u64, partner: &str) -> Value {
    let id = json!({"boot": {"counter": 1, "nonce": u64::MAX}, "attempt": attempt});
    json!({"id": id, "partner": partner, "was_active": attempt == 1})
}

#[test]
#[ignore = "slow"]
fn the_fence_runs_once_for_each_order_with_the_name_as_text() {
    let mut agent =
        MockAgent::start(r#"echo "$# $1 $QUORATE_NODE $QUORATE_WAS_ACTIVE" >>runs"#, "60");
    assert_eq!(agent.exchange(None), json!({"timeout_ms": 60_000, "last": null}));

    for order in [order(1, "b"), order(1, "b"), order(2, "0/$HOME;'*")] {
        assert_eq!(agent.outcome(&order), Ok(()));
    }
    for (attempt, name) in [(3, "--help"), (4, "b -h"), (5, "b\n"), (6, "")] {
        let error = agent.outcome(&order(attempt, name)).unwrap_err();
        assert!(error.contains("must be one word"), "{error}");
    }
    assert_eq!(await_lines(&agent.path("runs")), "1 b a yes\n1 0/$HOME;'* a no\n");
}

#[test]
#[ignore = "slow"]
fn a_failure_is_one_line_with_the_status_and_the_end_of_stderr() {
    let fence =
        r"sleep 100 & echo $! >child; seq 50000 >&2; printf 'no\033\377\tpower\n' >&2; exit 7";
    let mut agent = MockAgent::start(fence, "60");

    let error = agent.outcome(&order(1, "b")).unwrap_err();
    assert!(error.starts_with("it ended with exit status: 7: "), "{error}");
    assert!(error.ends_with("49999 50000 no power") && error.len() < 400, "{error}");
    await_process_end(&agent.path("child"));
}

#[test]
#[ignore = "slow"]
fn the_processes_of_a_fence_are_killed_at_the_timeout() {
    let mut agent = MockAgent::start(HANGS, "2");

    assert_eq!(agent.outcome(&order(1, "b")).unwrap_err(), "it was killed after 2 s: no answer");
    await_process_end(&agent.path("child"));
}

#[test]
#[ignore = "slow"]
fn the_processes_of_a_fence_are_killed_when_nobody_waits_for_it() {
    let mut agent = MockAgent::start(HANGS, "600");

    agent.hang(&order(1, "b"));
    agent.exchange(None);
    await_process_end(&agent.path("child"));
    assert!(agent.outcome(&order(1, "b")).unwrap_err().contains("no longer waits"));

    agent.hang(&order(2, "b"));
    agent.connection.get_ref().shutdown(Shutdown::Both).unwrap();
    agent.connection = accept(&agent.listener);
    await_process_end(&agent.path("child"));
    assert!(agent.outcome(&order(2, "b")).unwrap_err().contains("contact with the agent"));

    // The agent stays connected, but is silent.
    agent.hang(&order(3, "b"));
    await_process_end(&agent.path("child"));
    assert!(agent.outcome(&order(3, "b")).unwrap_err().contains("contact with the agent"));

    agent.hang(&order(4, "b"));
    kill_process(Pid::from_child(&agent.attend), Signal::TERM).unwrap();
    await_process_end(&agent.path("child"));
}

#[test]
#[ignore = "slow"]
fn the_owner_of_the_fence_is_checked_before_each_run() {
    let mut agent = MockAgent::start("exit 0", "60");
    set_mode(&agent.path("fence"), 0o775);

    let error = agent.outcome(&order(1, "b")).unwrap_err();
    assert!(error.contains("others than root can change"), "{error}");
}

#[test]
#[ignore = "slow"]
fn a_fence_that_cannot_be_used_is_refused_at_the_start() {
    let directory = private_directory();
    let fence = directory.path().join("fence");
    let check = |expected: &str| {
        let output = attend_in(directory.path()).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(expected), "{error}");
    };

    check("fence: No such file");

    fs::write(&fence, "").unwrap();
    set_mode(&fence, 0o644);
    check("is not an executable file");

    set_mode(&fence, 0o757);
    check("others than root can change");
}
