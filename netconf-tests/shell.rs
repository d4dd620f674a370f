//! The command line, through OpenSSH and `quorate cli`.

mod chores;
mod entries;
mod files;
mod hints;
mod limits;
mod offers;
mod own_commands;
mod pasted_values;
mod product;
mod questions;
mod rights;
mod scripts;
mod tasks;
mod terminal;
mod together;
mod wildcards;

use crate::support::access;
use crate::support::agent::{Agent, Settings, program};
use crate::support::needs;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The end of a script.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) status: i32,
    pub(crate) output: String,
    pub(crate) errors: String,
}

impl Outcome {
    pub(crate) fn of(mut command: Command, input: impl Into<Vec<u8>>) -> Self {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("a process");
        let (mut stdin, input) = (child.stdin.take().unwrap(), input.into());
        // A script that fails does not read all of its input.
        std::thread::spawn(move || stdin.write_all(&input).ok());
        let ended = child.wait_with_output().unwrap();
        let [output, errors] =
            [ended.stdout, ended.stderr].map(|it| String::from_utf8(it).unwrap());
        Self { status: ended.status.code().expect("an exit status"), output, errors }
    }

    /// Returns the errors of a script that has failed.
    pub(crate) fn result(self) -> Result<(), String> {
        if self.status == 0 { Ok(()) } else { Err(self.errors) }
    }

    /// Returns the output of a script that has succeeded without a warning.
    #[track_caller]
    pub(crate) fn ok(self) -> String {
        assert!(self.status == 0 && self.errors.is_empty(), "{self:?}");
        self.output
    }

    #[track_caller]
    pub(crate) fn fails_with(self, reason: &str) {
        assert!(self.status == 1 && self.errors.contains(reason), "expected {reason:?}: {self:?}");
    }
}

fn cli(agent: &Agent) -> Command {
    let mut command = Command::new(program());
    command.arg("cli").arg("--socket").arg(agent.socket());
    command
}

/// Runs a command of the program as root, in the directory of the agent.
pub(crate) fn quorate(agent: &Agent, arguments: &str) -> Outcome {
    let mut command = Command::new(program());
    command
        .args(arguments.split(' '))
        .env("QUORATE_UNIX", agent.socket())
        .current_dir(agent.path(""));
    Outcome::of(command, "")
}

/// Runs a script as root.
pub(crate) fn script(agent: &Agent, lines: &str) -> Outcome {
    Outcome::of(cli(agent), lines)
}

/// The key of the users `olga`, who is an administrator, `sam` and `sue`, who are in the group `staff`,
/// and `robot`, who may not have a terminal.
struct Logins(tempfile::TempDir);

impl Logins {
    fn new() -> Self {
        let logins = Self(tempfile::tempdir().unwrap());
        let mut command = needs::command("ssh-keygen");
        command.args(["-q", "-N", "", "-t", "ed25519", "-f"]).arg(logins.key());
        assert!(command.status().unwrap().success());
        logins
    }

    fn key(&self) -> PathBuf {
        self.0.path().join("key")
    }

    /// Returns settings with these users, and with the models for the tests of access control.
    fn settings(&self) -> Settings {
        let key = std::fs::read_to_string(self.key().with_extension("pub")).unwrap();
        let (admin, staff) = ("admin = true", "groups = ['staff']");
        let users = [
            ["olga", admin, ""],
            ["sam", staff, ""],
            ["sue", staff, ""],
            ["robot", admin, "restrict "],
        ];
        let table = |[name, more, options]: [&str; 3]| {
            format!(
                "[[users]]\nname = '{name}'\n{more}\nauthorized-keys = ['{options}{}']\n",
                key.trim()
            )
        };
        Settings { file: users.map(table).concat(), ..access::settings() }
    }

    fn ssh(&self, agent: &Agent, user: &str, flag: &str) -> Command {
        let mut command = needs::command("ssh");
        command
            .args(["-F", "none", flag, "-p", &agent.ssh_port().to_string(), "-i"])
            .arg(self.key());
        let options = "BatchMode=yes LogLevel=ERROR StrictHostKeyChecking=no UserKnownHostsFile=/dev/null IdentityAgent=none";
        command
            .args(options.split(' ').flat_map(|option| ["-o", option]))
            .arg(format!("{user}@127.0.0.1"));
        command
    }

    fn script(&self, agent: &Agent, user: &str, lines: &str) -> Outcome {
        Outcome::of(self.ssh(agent, user, "-T"), lines)
    }
}
