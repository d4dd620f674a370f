//! The agent of a test, with its own process, data directory, YANG modules and sockets.

use super::session::{Session, Speaks};
use super::wire::{TIMEOUT, Wire};
use crate::support::needs;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::ffi::OsStr;
use std::fmt::Write as _;
use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A password and its SHA-crypt hash, for the users of the configuration file.
pub(crate) const PASSWORD: &str = "correct horse";
pub(crate) const PASSWORD_HASH: &str = "$6$quoratetests$d2PIGkWJiJCg9vRBIhoPhsUUvObatr/1c.cDwtOZ2jBVkjpZEF7o3CUiZPtcLbpztL.zF.w/BybTvi/St9ERR0";

/// The settings of an agent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    /// Additional tables of the configuration file.
    pub(crate) file: String,
    /// Additional arguments.
    pub(crate) arguments: Vec<String>,
    /// Additional environment variables.
    pub(crate) variables: Vec<(String, String)>,
    /// The choice of the standard flags.
    pub(crate) standard_flags: StandardFlags,
    /// A program with its arguments that starts the agent, such as `prlimit`.
    pub(crate) runner: Vec<String>,
    /// The YANG modules, instead of all test modules.
    pub(crate) modules: Option<Vec<String>>,
    /// The use of SSH. With `On`, the agent listens on a port that it chooses.
    pub(crate) ssh: Ssh,
}

/// The standard flags name the configuration file, data directory, socket and YANG modules of an
/// agent. A test can omit them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum StandardFlags {
    #[default]
    Set,
    Omitted,
}

/// The SSH listener of an agent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Ssh {
    #[default]
    Off,
    On,
    AsInFile,
}

/// The exit status and the log of an agent that did not start.
#[derive(Debug)]
pub(crate) struct NotStarted {
    pub(crate) status: ExitStatus,
    pub(crate) log: String,
}

/// An agent that is running, or that is stopped and can be started again with the same data.
pub(crate) struct Agent {
    directory: tempfile::TempDir,
    settings: Settings,
    process: Option<Child>,
    /// The socket on which the agent reports that it is ready (sd_notify).
    notify: Option<UnixDatagram>,
    log: Arc<Log>,
}

/// The standard error of the agent since its last start.
#[derive(Default)]
struct Log {
    text: Mutex<String>,
    grown: Condvar,
}

impl Log {
    fn text(&self) -> MutexGuard<'_, String> {
        self.text.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the log contains this text, which the agent has written before it reported it to
    /// its supervisor. At a high log level, the text never comes.
    fn wait_for(&self, text: &str) {
        let is_missing = |log: &mut String| !log.contains(text);
        drop(self.grown.wait_timeout_while(self.text(), Duration::from_millis(500), is_missing));
    }

    fn wait_for_more_than(&self, length: usize) {
        let waiting = self.grown.wait_timeout_while(self.text(), TIMEOUT, |t| t.len() <= length);
        drop(waiting);
    }
}

impl Agent {
    /// Starts an agent with all test modules and waits until it is ready.
    #[track_caller]
    pub(crate) fn start() -> Self {
        Self::start_with(Settings::default())
    }

    /// Starts an agent with these settings and waits until it is ready.
    #[track_caller]
    pub(crate) fn start_with(settings: Settings) -> Self {
        match Self::try_start(settings) {
            Ok(agent) => agent,
            Err(error) => panic!("the agent ended with {}:\n{}", error.status, error.log),
        }
    }

    /// Does the same, but returns an error if the agent does not start.
    pub(crate) fn try_start(settings: Settings) -> Result<Self, NotStarted> {
        let plain = settings == Settings::default();
        let mut agent = Self::stopped(settings);
        if let Some(subject) = subject() {
            assert!(plain, "this test needs its own agent, and cannot use {subject}");
            let mut session = agent.session();
            // Removes the changes of the previous test. A server without a candidate returns an
            // error.
            session.request("<discard-changes/>");
            session.set_running("");
            return Ok(agent);
        }
        agent.try_run()?;
        Ok(agent)
    }

    /// Returns an agent that was never started, so that the test can prepare its directory.
    pub(crate) fn stopped(settings: Settings) -> Self {
        Self {
            directory: tempfile::Builder::new().prefix("quorate-").tempdir().expect("a directory"),
            settings,
            process: None,
            notify: None,
            log: Arc::default(),
        }
    }

    /// Adds arguments for the next start.
    pub(crate) fn add_arguments(&mut self, arguments: &[&str]) {
        self.settings.arguments.extend(arguments.iter().map(|&argument| argument.to_owned()));
    }

    /// Returns the same agent with more arguments.
    pub(crate) fn with_arguments(mut self, arguments: &[&str]) -> Self {
        self.add_arguments(arguments);
        self
    }

    /// Returns the settings for the next start.
    pub(crate) fn settings(&mut self) -> &mut Settings {
        &mut self.settings
    }

    /// Returns the same agent with more environment variables.
    pub(crate) fn with_variables(mut self, variables: &[(&str, String)]) -> Self {
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
        self.settings.variables.extend(variables);
        self
    }

    /// Starts the process and waits until it reports that it is ready.
    pub(crate) fn try_run(&mut self) -> Result<(), NotStarted> {
        self.spawn();
        self.await_ready()
    }

    /// Starts the process.
    pub(crate) fn spawn(&mut self) {
        let notify_path = self.path("notify");
        drop(std::fs::remove_file(&notify_path));
        let notify = UnixDatagram::bind(&notify_path).expect("a socket");
        notify.set_read_timeout(Some(Duration::from_millis(20))).expect("a timeout");
        self.notify = Some(notify);
        self.log = Arc::default();
        let mut process = self.command().spawn().expect("the agent's program");
        follow(process.stderr.take().expect("piped"), Arc::clone(&self.log));
        self.process = Some(process);
    }

    /// Waits until the process reports that NETCONF is open, or that it waits for
    /// `quorate cluster init`.
    pub(crate) fn await_ready(&mut self) -> Result<(), NotStarted> {
        self.await_notification(|text| is_ready(text) && !text.contains("NETCONF is not open yet"))
    }

    /// Waits until a supervisor regards the process as started. This can be before NETCONF opens.
    pub(crate) fn await_start(&mut self) -> Result<(), NotStarted> {
        self.await_notification(is_ready)
    }

    /// Returns the next notification that the supervisor has not read yet.
    pub(crate) fn notification(&self) -> Option<String> {
        let mut message = [0; 4096];
        let count = self.notify.as_ref().expect("a running agent").recv(&mut message).ok()?;
        Some(String::from_utf8_lossy(&message[..count]).into_owned())
    }

    /// Waits until the process sends the expected notification to its supervisor.
    fn await_notification(&mut self, is_expected: impl Fn(&str) -> bool) -> Result<(), NotStarted> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(text) = self.notification().filter(|text| is_expected(text)) {
                self.log.wait_for(text.split("STATUS=").nth(1).unwrap_or_default().trim());
                return Ok(());
            }
            let ended = self
                .process
                .as_mut()
                .and_then(|process| process.try_wait().expect("a child process"));
            if let Some(status) = ended {
                self.process = None;
                return Err(NotStarted { status, log: self.whole_log() });
            }
            assert!(Instant::now() < deadline, "the agent was not ready in time:\n{}", self.log());
        }
    }

    /// Waits until the process ends by itself. Returns the log since its start.
    #[track_caller]
    pub(crate) fn await_end(&mut self) -> String {
        let mut process = self.process.take().expect("a running agent");
        super::eventually("the agent ends by itself", || {
            process.try_wait().expect("a child process")
        });
        self.whole_log()
    }

    fn command(&self) -> Command {
        if let Some(runner) = self.settings.runner.first() {
            needs::program(runner);
        }

        let program = [program().display().to_string()];
        let mut words = self.settings.runner.iter().chain(&program);
        let mut command = Command::new(words.next().expect("a program"));
        command.args(words);
        std::fs::write(self.path("quorate.toml"), &self.settings.file).expect("a file");
        command.arg("run");
        if self.settings.standard_flags == StandardFlags::Set {
            self.add_standard_flags(&mut command);
        }
        command.args(&self.settings.arguments);
        // The environment of the test run must not affect the agent.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("QUORATE_") {
                command.env_remove(name);
            }
        }
        command.envs(self.settings.variables.iter().map(|(name, value)| (name, value)));
        command.env("NOTIFY_SOCKET", self.path("notify"));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command
    }

    /// Runs `quorate verify` on this directory, with the YANG modules of this agent.
    pub(crate) fn verify(&self, directory: &Path, more: &[&str]) -> Output {
        self.with_models("verify").args(more).arg(directory).output().expect("a process")
    }

    /// Runs `quorate restore` for the data directory of this agent.
    pub(crate) fn restore(&self, source: &Path, more: &[&str]) -> Output {
        let mut command = self.with_models("restore");
        command
            .arg("--data-dir")
            .arg(self.path("data"))
            .args(more)
            .arg(source)
            .output()
            .expect("a process")
    }

    fn with_models(&self, name: &str) -> Command {
        std::fs::write(self.path("quorate.toml"), &self.settings.file).expect("a file");
        let mut command = Command::new(program());
        command.arg(name).arg("--config").arg(self.path("quorate.toml"));
        self.add_modules(&mut command);
        command
    }

    fn add_standard_flags(&self, command: &mut Command) {
        let mut flag = |name: &str, value: &OsStr| {
            if !self.settings.arguments.iter().any(|given| given == name) {
                command.arg(name).arg(value);
            }
        };
        flag("--config", self.path("quorate.toml").as_os_str());
        flag("--data-dir", self.path("data").as_os_str());
        flag("--unix", self.socket().as_os_str());
        match self.settings.ssh {
            Ssh::Off => flag("--ssh", OsStr::new("off")),
            Ssh::On => flag("--ssh", OsStr::new("127.0.0.1:0")),
            Ssh::AsInFile => {}
        }
        self.add_modules(command);
    }

    /// Adds the flags that select the YANG modules.
    fn add_modules(&self, command: &mut Command) {
        command.arg("--yang-dir").arg(root().join("netconf-tests/yang"));
        command.arg("--yang-dir").arg(root().join("yang/standard"));
        for module in self.modules() {
            command.arg("--module").arg(module);
        }
        if self.settings.modules.is_none() {
            command.args([
                "--feature",
                "quorate-test:extra",
                "--feature",
                "quorate-test-old:first",
            ]);
        }
    }

    fn modules(&self) -> Vec<String> {
        self.settings.modules.clone().unwrap_or_else(|| {
            [
                "quorate-test",
                "quorate-test-augment",
                "quorate-test-old",
                "quorate-test-deviation",
                "example-config",
                "bench-routes",
            ]
            .map(str::to_owned)
            .to_vec()
        })
    }

    /// Returns the path of a file in the directory of this agent.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the path of the local socket.
    pub(crate) fn socket(&self) -> PathBuf {
        self.path("netconf.sock")
    }

    /// Opens a connection without exchanging hellos.
    #[track_caller]
    pub(crate) fn connect(&self) -> Wire {
        match subject() {
            Some(subject) => Wire::command(Command::new("sh").args(["-c", &subject])),
            None => Wire::unix(&self.socket()),
        }
        .expect("the agent's socket")
    }

    /// Opens a session with chunked framing.
    #[track_caller]
    pub(crate) fn session(&self) -> Session {
        Session::open(self.connect(), Speaks::Base11)
    }

    /// Opens a session with end-of-message framing.
    #[track_caller]
    pub(crate) fn session_10(&self) -> Session {
        Session::open(self.connect(), Speaks::Base10)
    }

    /// Returns the port on which the agent listens for SSH.
    #[track_caller]
    pub(crate) fn ssh_port(&self) -> u16 {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let text = self.log();
            if let Some(port) = ssh_port_in(&text) {
                return port;
            }
            assert!(Instant::now() < deadline, "no SSH address in the log:\n{text}");
            self.log.wait_for_more_than(text.len());
        }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.as_ref().expect("a running agent").id()
    }

    /// Returns the log since the last start.
    pub(crate) fn log(&self) -> String {
        self.log.text().clone()
    }

    /// Waits until the log contains this text. A reply can overtake an earlier line.
    #[track_caller]
    pub(crate) fn await_log(&self, text: &str) {
        super::eventually(&format!("{text:?} in the log"), || self.log.text().find(text));
    }

    /// Returns the complete log after the end of the process.
    fn whole_log(&self) -> String {
        super::eventually("the log ends", || (Arc::strong_count(&self.log) == 1).then_some(()));
        self.log()
    }

    /// Kills the process with SIGKILL.
    pub(crate) fn kill(&mut self) {
        let mut process = self.process.take().expect("a running agent");
        process.kill().expect("a signal");
        process.wait().expect("an exit status");
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(self.process.as_ref().expect("a running agent"));
        kill_process(pid, signal).expect("a signal");
        if signal != Signal::STOP {
            return;
        }

        // The threads stop one after the other, some time after the signal.
        super::eventually("all threads have stopped", || {
            let mut threads =
                std::fs::read_dir(format!("/proc/{}/task", self.pid())).ok()?.flatten();
            let has_stopped = |status: String| status.to_lowercase().contains("\nstate:\tt");
            threads
                .all(|it| std::fs::read_to_string(it.path().join("status")).is_ok_and(has_stopped))
                .then_some(())
        });
    }

    pub(crate) fn is_running(&self) -> bool {
        let ended = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        self.process.as_ref().is_some_and(|process| {
            let id = WaitId::Pid(Pid::from_child(process));
            waitid(id, ended).expect("a child process").is_none()
        })
    }

    /// Sends SIGTERM, and waits until the process ends.
    #[track_caller]
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        let mut process = self.process.take().expect("a running agent");
        let status = super::eventually("the agent ends after SIGTERM", || {
            process.try_wait().expect("a child process")
        });
        self.whole_log();
        status
    }

    /// Starts the agent again with the same data.
    #[track_caller]
    pub(crate) fn run(&mut self) {
        if let Err(error) = self.try_run() {
            panic!("the agent ended with {}:\n{}", error.status, error.log);
        }
    }

    /// Starts the agent, and runs the command that it prints if its new models would lose data.
    #[track_caller]
    pub(crate) fn run_accepting_loss(&mut self) {
        self.run();
        if let Some(output) = self.accept_loss() {
            assert!(output.status.success(), "{output:?}");
        }
    }

    /// Runs that command, if the log has it.
    pub(crate) fn accept_loss(&self) -> Option<std::process::Output> {
        let log = self.log();
        let (_, advice) = log.split_once("To switch without it: quorate ")?;
        let words = advice.lines().next().expect("a line").split(' ');
        Some(Command::new(program()).args(words).output().expect("a process"))
    }

    /// Kills the process with SIGKILL, and starts it again.
    #[track_caller]
    pub(crate) fn crash(&mut self) {
        self.kill();
        self.run();
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            drop(process.kill());
            drop(process.wait());
        }
        if std::thread::panicking() {
            eprintln!("the agent's log:\n{}", self.log());
        }
    }
}

/// Returns the command that connects to another server, if the tests are to use one.
fn subject() -> Option<String> {
    std::env::var("QUORATE_TEST_SUBJECT").ok().filter(|subject| !subject.is_empty())
}

/// Returns the path of the agent's program. Cargo builds it for the tests. An example finds it next
/// to its own directory. `QUORATE_TEST_PROGRAM` names another one.
pub(crate) fn program() -> PathBuf {
    if let Some(other) = std::env::var_os("QUORATE_TEST_PROGRAM") {
        return other.into();
    }

    option_env!("CARGO_BIN_EXE_quorate").map_or_else(
        || {
            let own = std::env::current_exe().expect("this program's path");
            own.ancestors().nth(2).expect("target/PROFILE/examples").join("quorate")
        },
        PathBuf::from,
    )
}

/// Returns a runner that starts this program instead of the tested one.
pub(crate) fn instead(program: &str) -> Vec<String> {
    ["sh", "-c", &format!("shift; exec '{program}' \"$@\""), "sh"].map(str::to_owned).to_vec()
}

/// Returns the root directory of the repository.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn follow(stderr: std::process::ChildStderr, log: Arc<Log>) {
    std::thread::spawn(move || {
        for line in BufReader::new(stderr).lines().map_while(Result::ok) {
            writeln!(log.text(), "{line}").expect("memory");
            log.grown.notify_all();
        }
    });
}

/// Returns whether a notification says that the service has started.
fn is_ready(notification: &str) -> bool {
    notification.lines().any(|line| line == "READY=1")
}

/// Returns the port from the log line that says where SSH listens.
fn ssh_port_in(log: &str) -> Option<u16> {
    let line = log.lines().find(|line| line.contains("NETCONF is open"))?;
    let after = line.split("127.0.0.1:").nth(1)?;
    let digits: String = after.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().ok().filter(|port| *port != 0)
}
