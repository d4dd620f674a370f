//! Many calls on one channel, and messages that take many pieces. The cases are in `channels.py`.

use super::{endpoint, settings};
use crate::interop::program;
use crate::support::agent::{Agent, PASSWORD, root};
use std::process::Command;

#[track_caller]
fn check(case: &str, sessions: &str) {
    let python = program("python");
    let mut settings = settings();
    settings.file += &format!("[sessions]\n{sessions}\n");
    let agent = Agent::start_with(settings);

    let mut command = Command::new("timeout");
    command.arg("200").arg(python).arg("-B").arg(root().join("netconf-tests/gnmi/channels.py"));
    let output = command.arg(PASSWORD).args(endpoint(&agent)).arg(case).output().unwrap();
    assert!(output.status.success(), "{:.3000}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[ignore = "slow"]
fn a_stream_beyond_the_limit_is_refused_and_other_calls_go_on() {
    check("many_streams", "");
}

#[test]
#[ignore = "slow"]
fn ended_calls_free_their_sessions() {
    check("ended_calls", "max = 32");
}

#[test]
#[ignore = "slow"]
fn long_reads_have_each_value_once() {
    check("long_reads", "");
}

#[test]
#[ignore = "slow"]
fn long_updates_have_each_change_once() {
    check("long_changes", "");
}

#[test]
#[ignore = "slow"]
fn requests_can_have_gzip_and_their_unpacked_size_counts() {
    check("gzip", "received-mib = 4");
}
