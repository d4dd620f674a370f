//! `quorate backup`, `quorate restore`, and `quorate verify` with a backup.

use crate::support::agent::{Agent, Settings, program};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::needs;
use crate::support::routes::{read_ids, routes};
use crate::support::socket::command;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// Makes a backup of a running agent. Returns the file, and the output of the command.
#[track_caller]
pub(crate) fn back_up(agent: &Agent) -> (PathBuf, String) {
    let file = agent.path("backup.quorate");
    let (status, output) = command(agent, &["backup", file.to_str().unwrap()]);
    assert_eq!(status, 0, "{output}");
    (file, output)
}

#[track_caller]
fn check(output: &Output, status: i32, part: &str) {
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(status) && text.contains(part),
        "{}: {text}",
        output.status
    );
}

#[test]
#[ignore = "slow"]
fn a_cluster_begins_again_with_the_backup_of_any_member() {
    let mut cluster = Cluster::start(2);
    cluster.nodes[0].cluster_command(&["layout", "local", "/quorate-test:top/name"]);
    let name = |name: &str| format!("<top xmlns=\"urn:quorate:test\"><name>{name}</name></top>");
    cluster.session(0).edit("running", &name("first")).ok();
    cluster.session(1).edit("running", &(name("second") + &routes([1]))).ok();
    let (file, output) = back_up(&cluster.nodes[0].agent);
    assert!(
        output.contains("password hashes") && output.contains("certificate authority"),
        "{output}"
    );
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(
        command(&cluster.nodes[0].agent, &["backup", file.to_str().unwrap()]).0,
        1,
        "it exists"
    );
    cluster.session(0).edit("running", &routes([2])).ok();
    cluster.nodes.iter_mut().for_each(|node| node.agent.kill());

    let agent = &mut cluster.nodes[1].agent;
    check(&agent.verify(&file, &[]), 0, "No problems found.");
    check(&agent.restore(&file, &[]), 1, "belongs to a node");
    fs::remove_file(agent.path("data/identity")).unwrap();
    check(&agent.restore(&file, &[]), 1, "has data");
    fs::remove_dir_all(agent.path("data")).unwrap();
    check(&agent.restore(&file, &["--node-name", "node-1"]), 0, "Restored the data of node-1");
    check(&agent.verify(&agent.path("data"), &[]), 0, "No problems found.");
    agent.run();
    agent.session().holds("running", &(name("second") + &routes([1])));
    assert!(cluster.nodes[1].status()["revision"].as_u64() > Some(1_000_000));
    cluster.join_again(0, 1);
    cluster.session(0).holds("running", &(name("first") + &routes([1])));
    cluster.session(0).edit("running", &routes([3])).ok();
}

#[test]
#[ignore = "slow"]
fn a_single_node_is_restored_from_a_backup_or_from_a_data_directory() {
    let mut first = Agent::start();
    first.session().edit("running", &routes([1])).ok();
    let (file, output) = back_up(&first);
    assert!(!output.contains("certificate authority"), "{output}");
    first.session().edit("running", &routes([2])).ok();
    first.kill();
    for (source, expected) in [(file, vec![1, 3]), (first.path("data"), vec![1, 2, 3])] {
        // The new node may have newer models.
        let modules = Some(vec!["bench-routes".to_owned()]);
        let mut agent = Agent::stopped(Settings { modules, ..Settings::default() });
        check(&agent.restore(&source, &[]), 0, "Restored");
        agent.run();
        agent.session().edit("running", &routes([3])).ok();
        agent.crash();
        assert_eq!(read_ids(&mut agent.session()), BTreeSet::from_iter(expected));
    }
}

#[test]
#[ignore = "slow"]
fn a_damaged_backup_is_neither_sound_nor_restored() {
    let agent = Agent::start();
    agent.session().edit("running", &routes([1])).ok();
    let (file, _) = back_up(&agent);
    let mut bytes = fs::read(&file).unwrap();
    bytes.truncate(bytes.len() - 40);
    fs::write(&file, bytes).unwrap();
    let new = Agent::stopped(Settings::default());
    check(&new.verify(&file, &[]), 1, "the backup is damaged or incomplete");
    check(&new.restore(&file, &[]), 1, "the backup is damaged or incomplete");
    assert!(!new.path("data").exists());
}

/// Prepares a backup in which strace injects this fault.
fn disturbed_backup(agent: &Agent, file: &Path, fault: &str) -> Command {
    let mut strace = needs::command("strace");
    strace.args(["-f", "-o", "/dev/null", "-e", &format!("inject={fault}")]);
    strace.arg(program()).arg("backup").arg(file).arg("--socket").arg(agent.socket());
    strace
}

#[test]
#[ignore = "slow"]
fn an_interrupted_backup_leaves_no_file_with_its_name() {
    let agent = Agent::start();
    agent.session().edit("running", &routes([1])).ok();
    let directory = agent.path("backups");
    fs::create_dir(&directory).unwrap();
    let file = directory.join("n".repeat(255));
    // A command that fails removes its file. One that is killed cannot.
    for (fault, files) in
        [("fdatasync:error=ENOSPC", 0), ("fsync:error=EIO:when=2", 0), ("fdatasync:signal=KILL", 1)]
    {
        assert!(!disturbed_backup(&agent, &file, fault).output().unwrap().status.success());
        assert!(!file.exists(), "{fault}");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), files, "{fault}");
    }
    let like_nfs = disturbed_backup(&agent, &file, "renameat2:error=EINVAL:when=1").output();
    check(&like_nfs.unwrap(), 0, "Wrote");
    check(&agent.verify(&file, &[]), 0, "No problems found.");
}

#[test]
#[ignore = "slow"]
fn a_backup_does_not_replace_a_file_that_appears_meanwhile() {
    let agent = Agent::start();
    agent.session().edit("running", &routes([1])).ok();
    let directory = agent.path("backups");
    fs::create_dir(&directory).unwrap();
    let file = directory.join("nightly");
    let mut slow = disturbed_backup(&agent, &file, "/rename:delay_enter=3000000");
    let slow = slow.stderr(Stdio::piped()).spawn().unwrap();
    eventually("the backup has begun", || fs::read_dir(&directory).unwrap().next()?.ok());
    fs::write(&file, "precious").unwrap();
    check(&slow.wait_with_output().unwrap(), 1, "File exists");
    assert_eq!(fs::read_to_string(&file).unwrap(), "precious");
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
}

#[test]
#[ignore = "slow"]
fn backup_and_restore_say_that_a_pending_confirmed_commit_is_left_out() {
    let first = Agent::start();
    let mut session = first.session();
    session.edit("running", &routes([1])).ok();
    session.edit("candidate", &routes([2])).ok();
    session.ok("<commit><confirmed/></commit>");
    let (file, output) = back_up(&first);
    assert!(output.contains("up to revision 1.") && output.contains("leaves it out"), "{output}");
    let mut agent = Agent::stopped(Settings::default());
    check(&agent.restore(&file, &[]), 0, "after revision 1 were not confirmed");
    agent.run();
    assert_eq!(read_ids(&mut agent.session()), BTreeSet::from([1]));
}

#[test]
#[ignore = "slow"]
fn a_restore_follows_no_link_in_the_data_directory() {
    let agent = Agent::start();
    agent.session().edit("running", &routes([1])).ok();
    let (file, _) = back_up(&agent);
    let new = Agent::stopped(Settings::default());
    fs::create_dir(new.path("data")).unwrap();
    std::os::unix::fs::symlink(new.path("victim"), new.path("data/identity.tmp")).unwrap();
    check(&new.restore(&file, &[]), 0, "Restored");
    assert!(!new.path("victim").exists());
}
