//! The privileges and outside programs that tests need. A test that lacks one fails with advice.
//!
//! A test also names its privileges in `#[ignore = "needs mounts"]`, by which `tools/test` selects it.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;

/// A right that ordinary users lack, with its name in `tools/build/has-privilege`.
#[derive(Clone, Copy)]
pub(crate) struct Privilege(&'static str);

pub(crate) const ACCOUNTS: Privilege = Privilege("accounts");
pub(crate) const MOUNTS: Privilege = Privilege("mounts");
pub(crate) const NAMESPACES: Privilege = Privilege("namespaces");
const PTRACE: Privilege = Privilege("ptrace");

impl Privilege {
    #[track_caller]
    pub(crate) fn require(self) {
        let Self(name) = self;

        // tools/test compares these lines with the reason in `#[ignore]`.
        eprintln!("uses the privilege: {name}");
        assert!(
            succeeds(&format!("tools/build/has-privilege {name}")),
            "this test needs {name}. Run `tools/test --all` as root."
        );
    }
}

/// Fails the test unless the shell command `probe` finds this software.
#[track_caller]
pub(crate) fn software(name: &str, probe: &str) {
    // tools/test recognizes this text.
    assert!(
        succeeds(probe),
        "this test needs {name}. Run `tools/test --all`, which installs what the tests need."
    );
}

/// Does the same for a client or server that `QUORATE_INTEROP=skip` leaves out.
#[track_caller]
pub(crate) fn client(name: &str, probe: &str) {
    software(name, &format!("[ \"$QUORATE_INTEROP\" != skip ]; {probe}"));
}

#[track_caller]
pub(crate) fn program(name: &str) {
    software(&format!("the program {name}"), &format!("command -v '{name}'"));
}

#[track_caller]
pub(crate) fn fake_time() {
    let probe = "LD_PRELOAD='/usr/$LIB/faketime/libfaketimeMT.so.1' grep faketime /proc/self/maps";
    software("libfaketime", probe);
}

/// Returns a command for an outside program.
#[track_caller]
pub(crate) fn command(name: &str) -> Command {
    program(name);
    Command::new(name)
}

/// Returns a command for strace, which is to attach to a running process.
#[track_caller]
pub(crate) fn tracer() -> Command {
    let strace = command("strace");
    PTRACE.require();
    strace
}

/// Runs each probe once.
fn succeeds(probe: &str) -> bool {
    static RESULTS: Mutex<BTreeMap<String, bool>> = Mutex::new(BTreeMap::new());

    let mut shell = Command::new("sh");
    shell.args(["-ec", probe]).current_dir(super::agent::root());
    let run = || shell.output().unwrap().status.success();
    *RESULTS.lock().unwrap().entry(probe.to_owned()).or_insert_with(run)
}
