//! The two fences and the absence check in `conf`, with mocks of the programs that they call.

use super::{await_lines, write_script};
use crate::support::agent::{program, root};
use crate::support::eventually;
use rustix::process::{Pid, Signal, kill_process_group};
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

const GPIOSET: &str = r#"test "$1" = --version && exec echo "gpioset (libgpiod) v${VERSION:-1.6.3}"
echo "set $*" >>calls
while test -e hold; do /bin/sleep 0.05; done
exit ${STATUS:-0}"#;

/// The lines 0 and 1 have their number as their value. Others cannot be read.
const GPIOGET: &str = r#"test "$1" = --version && exec echo "gpioget (libgpiod) v${VERSION:-1.6.3}"
echo "get $*" >>calls; for line; do :; done; test $line -le 1 && echo $line"#;

const FENCE_AGENT: &str = r#"echo "agent with $# arguments" >>calls; cat >>calls
echo "Ignoring unknown option 'pasword=secret'" >&2; exit ${STATUS:-0}"#;

const PULSE: &str = "set --mode=time --sec=0 --usec=100000 gpiochip0 17=1\nset gpiochip0 17=0\n";

/// The only other programs that a fence finds. The default BusyBox of Buildroot has them.
const APPLETS: [&str; 8] = ["cat", "echo", "find", "grep", "id", "sed", "setsid", "tr"];

/// An example, and a directory with the mocks. They note their calls in a file.
struct Example {
    name: &'static str,
    directory: TempDir,
}

impl Example {
    fn new(name: &'static str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for (program, text) in [
            ("gpioset", GPIOSET),
            ("gpioget", GPIOGET),
            ("fence_mock", FENCE_AGENT),
            ("sleep", "echo sleep $1 >>calls"),
        ] {
            write_script(&directory.path().join(program), text);
        }

        // The programs of BusyBox have fewer options, so they are the better test.
        let has_busybox = Path::new("/usr/bin/busybox").exists();
        for applet in APPLETS {
            let program = if has_busybox { "busybox" } else { applet };
            symlink(Path::new("/usr/bin").join(program), directory.path().join(applet)).unwrap();
        }
        symlink("/bin/sh", directory.path().join("sh")).unwrap();

        Self { name, directory }
    }

    fn command(&self, variables: &str) -> Command {
        let mocks = self.directory.path();
        let mut command = Command::new(root().join("conf").join(self.name));
        command.arg("slot/b").env_clear();
        command.env("PATH", mocks);
        command.env("FENCE_RESET_LINE", "17");
        command.env("FENCE_AGENT", "fence_mock").env("FENCE_OPTIONS_DIR", mocks);
        command.envs(variables.split(' ').filter_map(|variable| variable.split_once('=')));
        command
    }

    /// `expected` has the calls of a success, or the end of the error.
    #[track_caller]
    fn check(&self, variables: &str, expected: Result<&str, &str>) {
        let calls = self.directory.path().join("calls");
        fs::write(&calls, "").unwrap();

        let output = self.command(variables).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.success(), expected.is_ok(), "{error}");
        match expected {
            Ok(expected) => assert_eq!(fs::read_to_string(calls).unwrap(), expected),
            Err(expected) => assert!(error.trim().ends_with(expected), "{error}"),
        }
    }

    fn write_options(&self, text: &str, mode: u32) {
        let file = self.directory.path().join("slot_b.conf");
        fs::write(&file, text).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(mode)).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn the_reset_line_succeeds_only_after_a_pulse_or_for_an_empty_slot() {
    let fence = Example::new("fence-reset-line");
    fence.check("", Ok(PULSE));
    fence.check("FENCE_PRESENT_LINE=0 FENCE_ACTIVE_HIGH=0", Ok("get gpiochip0 0\n"));
    for unclear in ["", "FENCE_ACTIVE_HIGH=10", "FENCE_ACTIVE_HIGH=0 FENCE_ACTIVE_LOW=0"] {
        fence.check(&format!("FENCE_PRESENT_LINE=0 {unclear}"), Ok(PULSE));
    }
    fence.check("FENCE_MASTER_LINE=1", Ok(&format!("get gpiochip0 1\n{PULSE}")));
    fence.check(
        "VERSION=2.2 FENCE_PRESENT_LINE=1 FENCE_ACTIVE_HIGH=1 FENCE_ACTIVE_LOW=3,17",
        Ok("get --chip gpiochip0 --numeric 1\n\
            set --toggle 100ms,0 --active-low --chip gpiochip0 17=1\n"),
    );

    fence.check("FENCE_MASTER_LINE=0", Err("this card is not the master"));
    fence.check(
        "FENCE_PRESENT_LINE=2 FENCE_ACTIVE_HIGH=2",
        Err("could not read line 2 of gpiochip0"),
    );
    fence.check("STATUS=1", Err("could not pulse line 17 of gpiochip0"));
    fence.check("FENCE_RESET_LINE=", Err("FENCE_RESET_LINE is not set"));
    fence.check("FENCE_RESET_MS=0", Err("must be a positive number"));
}

#[test]
#[ignore = "slow"]
fn the_reset_line_is_released_although_the_fence_is_killed() {
    let fence = Example::new("fence-reset-line");
    let calls = fence.directory.path().join("calls");
    let hold = fence.directory.path().join("hold");
    fs::write(&hold, "").unwrap();

    let mut process = fence.command("").process_group(0).spawn().unwrap();
    await_lines(&calls);
    kill_process_group(Pid::from_child(&process), Signal::KILL).unwrap();
    process.wait().unwrap();

    fs::remove_file(hold).unwrap();
    eventually("the release", || (await_lines(&calls) == PULSE).then_some(()));
}

#[test]
#[ignore = "slow"]
fn a_fence_agent_gets_its_options_as_input_and_the_standby_card_waits() {
    let fence = Example::new("fence-agent");
    fence.write_options("action=status\npassword=a $b", 0o600);

    let call = "agent with 0 arguments\naction=status\npassword=a $b\naction=reboot\n";
    fence.check("QUORATE_WAS_ACTIVE=yes", Ok(call));
    fence.check("QUORATE_WAS_ACTIVE=no", Ok(&format!("sleep 15\n{call}")));
    fence.check("STATUS=1", Err("Ignoring unknown option 'pasword'"));
}

#[test]
#[ignore = "slow"]
fn a_fence_agent_is_not_called_with_missing_or_unsafe_settings() {
    let fence = Example::new("fence-agent");
    fence.check("FENCE_AGENT=fence_absent", Err("fence_absent is not installed"));
    fence.check("", Err("slot_b.conf does not exist"));

    fence.write_options("password=secret\n", 0o644);
    fence.check("", Err("have the mode 600"));

    fence.write_options("plug=1\nmethod=Cycle\n", 0o600);
    fence.check("", Err("must not have method=cycle"));
}

#[test]
#[ignore = "slow"]
fn the_absence_check_succeeds_only_for_an_empty_slot() {
    let check = Example::new("slot-is-empty");
    check.check("FENCE_PRESENT_LINE=0 FENCE_ACTIVE_HIGH=0", Ok("get gpiochip0 0\n"));
    for unclear in ["", "FENCE_ACTIVE_HIGH=0 FENCE_ACTIVE_LOW=0"] {
        check.check(&format!("FENCE_PRESENT_LINE=0 {unclear}"), Err("or FENCE_ACTIVE_HIGH"));
    }
    check.check(
        "VERSION=2.2 FENCE_PRESENT_LINE=0 FENCE_ACTIVE_LOW=0,17",
        Ok("get --active-low --chip gpiochip0 --numeric 0\n"),
    );
    check.check("FENCE_PRESENT_LINE=1 FENCE_ACTIVE_HIGH=1", Err("the other slot has a card"));
    check.check(
        "FENCE_PRESENT_LINE=2 FENCE_ACTIVE_HIGH=2",
        Err("could not read line 2 of gpiochip0"),
    );
    check.check("", Err("FENCE_PRESENT_LINE is not set"));
}

#[test]
#[ignore = "slow"]
fn attend_warns_of_a_presence_line_without_a_polarity() {
    let directory = tempfile::tempdir().unwrap();
    for (active_low, warns) in [("17", true), ("17, 22", false)] {
        // The missing fence ends the process.
        let mut command = Command::new(program());
        command.args(["attend", "--fence"]).arg(directory.path().join("missing"));
        command.env("FENCE_PRESENT_LINE", "22").env("FENCE_ACTIVE_LOW", active_low);

        let log = String::from_utf8(command.output().unwrap().stderr).unwrap();
        assert_eq!(log.contains("polarity of FENCE_PRESENT_LINE"), warns, "{log}");
    }
}
