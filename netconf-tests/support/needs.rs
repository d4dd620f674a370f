//! The privileges and outside programs that tests need. A test that lacks one is skipped with the
//! reason, or fails if `QUORATE_SKIPS=fail` is set, as in `tools/check`.

use std::collections::BTreeMap;
use std::io::Write;
use std::panic::{catch_unwind, resume_unwind};
use std::process::Command;
use std::sync::Mutex;

/// Something that a machine may lack.
#[derive(Clone, Copy)]
pub(crate) struct Need<'a> {
    pub(crate) name: &'a str,
    /// A shell command that succeeds if the machine has it.
    pub(crate) probe: &'a str,
    /// An environment variable whose value `skip` says that the machine lacks it.
    pub(crate) variable: Option<&'a str>,
}

pub(crate) const NETWORKS: Need<'_> = Need {
    name: "the right to create network namespaces, and the programs ip and nft",
    probe: "ip netns add q$$; trap 'ip netns delete q$$' EXIT; ip netns exec q$$ nft list ruleset",
    variable: Some("QUORATE_NAMESPACES"),
};

pub(crate) const MOUNTS: Need<'_> = Need {
    name: "the right to mount file systems",
    probe: "unshare --mount mount -t tmpfs tmpfs /tmp",
    variable: Some("QUORATE_SMALL_DISK"),
};

pub(crate) const ACCOUNTS: Need<'_> = Need {
    name: "the right to use other accounts",
    probe: "setpriv --reuid 54321 --regid 54321 --clear-groups true",
    variable: Some("QUORATE_ACCOUNTS"),
};

pub(crate) const FAKE_TIME: Need<'_> = Need {
    name: "libfaketime",
    probe: "LD_PRELOAD='/usr/$LIB/faketime/libfaketimeMT.so.1' grep faketime /proc/self/maps",
    variable: None,
};

/// Many systems let a process trace only its own children.
const TRACING: Need<'_> = Need {
    name: "strace, and the right to trace other processes",
    probe: "sleep 60 >&- 2>&- & trap 'kill $!' EXIT; timeout 1 strace -p $! || [ $? = 124 ]",
    variable: None,
};

/// The payload with which a skipped test unwinds.
struct Skipped;

impl Need<'_> {
    /// Returns whether the machine has it. If not, the test counts as skipped, but may continue.
    #[track_caller]
    pub(crate) fn is_met(self) -> bool {
        let is_set = |name, value| std::env::var(name).is_ok_and(|found| found == value);
        if !self.variable.is_some_and(|name| is_set(name, "skip")) && succeeds(self.probe) {
            return true;
        }
        assert!(!is_set("QUORATE_SKIPS", "fail"), "this test needs {}", self.name);

        // tools/test reads the captured line. `cargo test` shows only the direct one.
        eprintln!("skipped: tests that need {}", self.name);
        let thread = std::thread::current();
        let line = format!("skipped: {} needs {}\n", thread.name().unwrap_or("a test"), self.name);
        std::io::stderr().write_all(line.as_bytes()).unwrap();
        false
    }

    /// Ends the test unless the machine has it. Call this on the thread of the test.
    #[track_caller]
    pub(crate) fn require(self) {
        if !self.is_met() {
            resume_unwind(Box::new(Skipped));
        }
    }
}

/// Ends the test unless this program is installed.
#[track_caller]
pub(crate) fn program(name: &str) {
    if name == "strace" {
        return TRACING.require();
    }

    let probe = format!("command -v '{name}'");
    Need { name: &format!("the program {name}"), probe: &probe, variable: None }.require();
}

/// Returns a command for an outside program, or ends the test if that is missing.
#[track_caller]
pub(crate) fn command(name: &str) -> Command {
    program(name);
    Command::new(name)
}

/// Runs the body of a test. Our attribute `#[test]` calls this.
pub(crate) fn run_or_skip(body: fn()) {
    match catch_unwind(body) {
        Err(payload) if !payload.is::<Skipped>() => resume_unwind(payload),
        _ => {}
    }
}

/// Runs each probe once.
fn succeeds(probe: &str) -> bool {
    static RESULTS: Mutex<BTreeMap<String, bool>> = Mutex::new(BTreeMap::new());

    let mut shell = Command::new("sh");
    shell.args(["-ec", probe]).current_dir(super::agent::root());
    let run = || shell.output().unwrap().status.success();
    *RESULTS.lock().unwrap().entry(probe.to_owned()).or_insert_with(run)
}
