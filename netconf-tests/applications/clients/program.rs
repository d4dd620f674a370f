//! Builds and runs the applications of these tests.

use crate::support::agent::root;
use crate::support::eventually;
use crate::support::needs;
use crate::support::wire::TIMEOUT;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, channel};
use tempfile::NamedTempFile;

/// The directory with the programs that only these tests use.
const SOURCES: &str = "netconf-tests/applications/clients";

/// The variable that names the program in Rust that a process of the tests runs.
pub(super) const RUST_PROGRAM: &str = "QUORATE_TEST_RUST_PROGRAM";

pub(super) const EARLIER_DRIVERS: &str = "QUORATE_TEST_DRIVERS";

/// The lines that the test harness prints before such a program begins.
const HARNESS_LINES: [&str; 2] = ["", "running 1 test"];

/// A language that has a library.
#[derive(Debug, Clone, Copy)]
pub(super) enum Language {
    Python,
    C,
    Rust,
}

impl Language {
    pub(super) const ALL: [Self; 3] = [Self::Python, Self::C, Self::Rust];

    /// Returns the command for the program that uses every feature of the library.
    pub(super) fn probe(self) -> Command {
        match self {
            Self::Python => python(&format!("{SOURCES}/probe.py")),
            Self::C => Command::new(compiled().join("probe")),
            Self::Rust => rust("probe"),
        }
    }

    /// Returns the command for the program with keys, amendments, logins and notifications.
    pub(super) fn card(self) -> Command {
        match self {
            Self::Python => python(&format!("{SOURCES}/card.py")),
            Self::C => Command::new(compiled().join("card")),
            Self::Rust => rust("card"),
        }
    }

    /// Returns the command for the program that follows whole changes.
    pub(super) fn whole(self) -> Command {
        match self {
            Self::Python => python(&format!("{SOURCES}/whole.py")),
            Self::C => Command::new(compiled().join("whole")),
            Self::Rust => rust("whole"),
        }
    }

    /// Returns the command for the program with slow operations and a list without an end.
    pub(super) fn slow(self) -> Command {
        match self {
            Self::Python => python(&format!("{SOURCES}/slow.py")),
            Self::C => Command::new(compiled().join("slow")),
            Self::Rust => rust("slow"),
        }
    }

    /// Returns the command for the driver of the module `plant`. `QUORATE_TEST_DRIVERS` can name the
    /// directory in which `earlier-drivers` has built it.
    pub(super) fn driver(self) -> Command {
        if let Some(directory) = std::env::var_os(EARLIER_DRIVERS) {
            return Command::new(Path::new(&directory).join(format!("{self:?}").to_lowercase()));
        }
        match self {
            Self::Python => python(&format!("{SOURCES}/driver.py")),
            Self::C => Command::new(compiled().join("driver")),
            Self::Rust => rust("driver"),
        }
    }

    /// Returns the command for the example that the manual shows.
    pub(super) fn example(self) -> Command {
        match self {
            Self::Python => {
                let mut command = python(&format!("{SOURCES}/with_ports.py"));
                command.arg(root().join("tools/clients/python/example.py"));
                command
            }
            Self::C => Command::new(compiled().join("example")),
            Self::Rust => rust("example"),
        }
    }
}

/// Returns the command for a script that can import the library, but no installed package.
pub(crate) fn python(script: &str) -> Command {
    let mut command = needs::command("python3");
    command.args(["-B", "-S", "-Xutf8", "-Werror"]).arg(root().join(script));
    command.env("PYTHONPATH", root().join("tools/clients/python"));
    command
}

fn rust(program: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.arg("::the_rust_library_votes_applies_provides_and_calls");
    // With several threads, the harness would also print that the test takes long.
    command.args(["--include-ignored", "--nocapture", "--quiet", "--test-threads=1"]);
    command.env(RUST_PROGRAM, program).env("RUST_BACKTRACE", "0");
    command
}

/// Compiles the programs in C once, and returns their directory.
fn compiled() -> &'static Path {
    // The rename leaves a program alone that another run of the tests is using.
    const SCRIPT: &str = r#"
        cc="cc -std=c99 -pedantic -g -Wall -Wextra -Werror -fsanitize=address,undefined
            -fno-sanitize-recover=all -I tools/clients/c -I $1"
        $cc -c tools/clients/c/quorate.c -o "$2/$$.o"
        $cc "$2/$$.o" "$1/probe.c" "$1/damaged.c" -o "$2/$$"
        mv "$2/$$" "$2/probe"
        $cc "$2/$$.o" "$1/card.c" -o "$2/$$"
        mv "$2/$$" "$2/card"
        $cc "$2/$$.o" "$1/whole.c" -o "$2/$$"
        mv "$2/$$" "$2/whole"
        $cc "$2/$$.o" "$1/slow.c" -o "$2/$$"
        mv "$2/$$" "$2/slow"
        $cc "$2/$$.o" "$1/driver.c" -o "$2/$$"
        mv "$2/$$" "$2/driver"
        $cc -Wno-unused-parameter "$2/$$.o" tools/clients/c/example.c -o "$2/$$"
        mv "$2/$$" "$2/example"
        rm "$2/$$.o""#;
    static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();
    DIRECTORY.get_or_init(|| {
        let directory = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
        let mut command = Command::new("sh");
        command.args(["-ec", SCRIPT, "sh", SOURCES]).arg(&directory);
        let output = command.current_dir(root()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        directory
    })
}

/// A running application. It is killed when this value is dropped.
pub(crate) struct Program {
    child: Child,
    lines: Receiver<String>,
    errors: NamedTempFile,
}

impl Program {
    pub(crate) fn start(mut command: Command, socket: &Path) -> Self {
        let errors = NamedTempFile::new().unwrap();
        command.env("QUORATE_SOCKET", socket).stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = command.stderr(errors.reopen().unwrap()).spawn().expect("a program");
        let (output, (sender, lines)) = (BufReader::new(child.stdout.take().unwrap()), channel());
        std::thread::spawn(move || {
            output
                .lines()
                .map_while(Result::ok)
                .skip_while(|line| HARNESS_LINES.contains(&line.as_str()))
                .try_for_each(|line| sender.send(line))
        });
        Self { child, lines, errors }
    }

    /// Checks the next lines of the standard output.
    #[track_caller]
    pub(super) fn prints(&self, expected: &[&str]) {
        for expected in expected {
            let line = self.lines.recv_timeout(TIMEOUT);
            assert_eq!(line.as_deref(), Ok(*expected), "{}", self.errors());
        }
    }

    /// Waits for a line, and skips those before it.
    #[track_caller]
    pub(crate) fn prints_sometime(&self, expected: &str) {
        while self.lines.recv_timeout(TIMEOUT).unwrap_or_else(|_| panic!("{}", self.errors()))
            != expected
        {}
    }

    pub(super) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    pub(super) fn errors(&self) -> String {
        std::fs::read_to_string(self.errors.path()).unwrap()
    }

    /// Waits until the program ends with the status 1, and returns its standard error.
    #[track_caller]
    pub(super) fn failure(mut self) -> String {
        let status = eventually("the end of the program", || self.child.try_wait().unwrap());
        assert_eq!(status.code(), Some(1), "{}", self.errors());
        self.errors()
    }

    /// Returns the highest resident memory so far.
    pub(super) fn peak_kib(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let (_, rest) = status.split_once("VmHWM:").unwrap();
        rest.split_whitespace().next().unwrap().parse().unwrap()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // The program may have ended already.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
