//! Data directories and backups that are encrypted with `key-file`.

use crate::backup::back_up;
use crate::earlier_versions::{copy, copy_data};
use crate::support::agent::{Agent, Settings, Ssh, program, root};
use crate::support::cluster::Cluster;
use crate::support::events::{ALL, CHANGES};
use crate::support::small_disk::SmallDisk;
use crate::support::socket::command;
use crate::support::{eventually, http};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

const MARKER: &str = "s3cret-marker";
const KEY_A: &str = "key-file = 'a'";
const KEY_B: &str = "key-file = 'b'";
const FROM_A_TO_B: &str = "key-file = 'b'\nprevious-key-file = 'a'";
const SECRET_A: &str = "this key is only for the tests of Quorate";
const STARTUP: &str = "[datastores]\nstartup = true\n";
const SAVE: &str =
    "<copy-config><target><startup/></target><source><running/></source></copy-config>";
const FIXTURE: &str = "format-6";

/// Returns users whose names begin with the marker. As keys of a list, they also appear in events.
fn users(count: u32) -> String {
    let users: Vec<_> =
        (0..count).map(|number| format!("<user><name>{MARKER}{number}</name></user>")).collect();
    format!(
        "<top xmlns=\"http://example.com/schema/1.2/config\"><users>{}</users></top>",
        users.concat()
    )
}

fn stopped(file: &str, keys: &str) -> Agent {
    let modules = Some(vec!["example-config".to_owned()]);
    let mut agent =
        Agent::stopped(Settings { file: file.to_owned(), modules, ..Settings::default() });
    set_keys(&mut agent, keys);
    agent
}

/// Replaces the table `[storage]`. The key `a` is a text, and `b` is binary.
fn set_keys(agent: &mut Agent, keys: &str) {
    fs::write(agent.path("a"), SECRET_A).unwrap();
    fs::write(agent.path("b"), [0x9c_u8; 32]).unwrap();
    let file = &mut agent.settings().file;
    file.truncate(file.find("[storage]").unwrap_or(file.len()));
    file.push_str(&format!("[storage]\nreserve-mib = 0\nlog-segment-kib = 64\n{keys}\n"));
}

/// Stores one user in a snapshot and in a backup, and a second one in the log. Then stops the agent.
fn fill(agent: &mut Agent) {
    agent.run();
    agent.session().edit("running", &users(1)).ok();
    back_up(agent);
    agent.session().edit("running", &users(2)).ok();
    if agent.settings().file.contains(STARTUP) {
        agent.session().ok(SAVE);
    }
    assert!(agent.terminate().success());
}

/// Starts the agent, and checks that it has the data and the events of `fill`.
#[track_caller]
fn check_filled(agent: &mut Agent) {
    agent.run();
    agent.session().holds("running", &users(2));
    let events = agent.session().replay(&format!("{CHANGES}{ALL}"));
    assert!(events.iter().any(|event| event.edits().concat().contains(MARKER)));
}

/// Returns the content of all files, except those that any attempt to start writes.
fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let names = fs::read_dir(directory)
        .unwrap()
        .map(|file| file.unwrap().file_name().into_string().unwrap());
    names
        .filter(|name| name != "lock")
        .map(|name| (name.clone(), fs::read(directory.join(name)).unwrap()))
        .collect()
}

/// Returns the names of the files at a path that have the marker or a private key in clear text.
fn readable(path: &Path) -> String {
    assert!(path.exists());
    let found = Command::new("grep")
        .args(["-rla", "-e", MARKER, "-e", "PRIVATE KEY-----"])
        .arg(path)
        .output();
    String::from_utf8(found.unwrap().stdout).unwrap()
}

/// Runs a command with the settings of the last start. Its last argument is a file of the agent.
fn offline(agent: &Agent, words: &[&str], file: &str) -> Output {
    let mut command = Command::new(program());
    command.args(words).arg(agent.path(file)).arg("--config").arg(agent.path("quorate.toml"));
    command.output().unwrap()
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

/// Returns an agent with startup, a host key and a key for HTTPS.
fn with_all_files(keys: &str) -> Agent {
    let mut agent = stopped(&format!("{}\n{STARTUP}", http::settings().file), keys);
    agent.settings().ssh = Ssh::On;
    agent
}

#[test]
#[ignore = "slow"]
fn a_secret_is_in_no_file_also_after_its_deletion() {
    let mut agent = with_all_files(KEY_A);
    fill(&mut agent);
    assert_eq!(readable(&agent.path("")), "");
    check(&offline(&agent, &["decrypt"], "data/startup.xml"), 0, MARKER);
    check(&offline(&agent, &["decrypt"], "data/identity"), 1, "no text file");

    // An editor has saved the key in its own way.
    fs::write(agent.path("a"), format!("\u{feff}{SECRET_A}\r\n")).unwrap();
    check_filled(&mut agent);
    assert_eq!(http::Client::at(&agent).get("/restconf").status, 200);
    let long = format!("<full-name>{}</full-name></user>", MARKER.repeat(400_000));
    agent.session().edit("running", &users(1).replace("</user>", &long)).ok();
    agent.session().set_running("");
    agent.kill();
    assert_eq!(readable(&agent.path("")), "");
    check(&agent.verify(&agent.path("data"), &[]), 0, "No problems found.");
}

#[test]
#[ignore = "slow"]
fn existing_data_are_encrypted_get_another_key_and_are_decrypted() {
    let mut agent = with_all_files("");
    fill(&mut agent);
    fs::write(agent.path("data/snapshot-0000000000000099.tmp"), MARKER).unwrap();
    fs::write(agent.path("data/snapshot-0000000000000099"), MARKER).unwrap();
    fs::write(agent.path("data/diverged-3.xml"), MARKER).unwrap();
    let before = files(&agent.path("data"));

    for keys in [KEY_A, FROM_A_TO_B, KEY_B] {
        set_keys(&mut agent, keys);
        check_filled(&mut agent);
        agent.kill();
        assert_eq!(readable(&agent.path("data")), "", "{keys}");
        // The operator puts a file back in clear text.
        fs::write(agent.path("data/ssh_host_key"), &before["ssh_host_key"]).unwrap();
    }

    set_keys(&mut agent, "previous-key-file = 'b'");
    agent.run();
    agent.kill();
    set_keys(&mut agent, "");
    check_filled(&mut agent);
    agent.kill();
    let after = files(&agent.path("data"));
    for file in ["ssh_host_key", "https.pem", "startup.xml", "diverged-3.xml"] {
        assert_eq!(before[file], after[file], "{file}");
    }
    let clear = readable(&agent.path("data"));
    for kind in ["log-", "snapshot-", "events-", "startup.xml", "ssh_host_key", "https.pem"] {
        assert!(clear.contains(kind), "the search must find {kind}: {clear}");
    }
}

#[test]
#[ignore = "slow"]
fn a_wrong_or_missing_key_changes_nothing() {
    let mut agent = stopped("", KEY_A);
    fill(&mut agent);
    fs::write(agent.path("short"), "sesame").unwrap();
    let before = files(&agent.path("data"));
    for (keys, reason) in [
        ("", "there is no key"),
        (KEY_B, "encrypted with another key"),
        ("previous-key-file = 'b'", "encrypted with another key"),
        ("key-file = 'absent'\nprevious-key-file = 'a'", "absent: No such file"),
        ("key-file = 'short'", "32 random characters"),
        ("key-file = 'data/capabilities'", "it is in the data directory"),
    ] {
        set_keys(&mut agent, keys);
        let log = agent.try_run().unwrap_err().log;
        assert!(log.contains(reason), "{keys}: {log}");
        assert!(files(&agent.path("data")) == before, "{keys}");
    }

    // This is how a unit names a credential of systemd.
    set_keys(&mut agent, "");
    let key = agent.path("a").display().to_string();
    let mut agent = agent.with_variables(&[("QUORATE_KEY_FILE", key)]);
    check_filled(&mut agent);
}

#[test]
#[ignore = "slow"]
fn damaged_files_and_a_public_key_file_are_reported() {
    let mut agent = stopped(STARTUP, KEY_A);
    fill(&mut agent);
    let startup = agent.path("data/startup.xml");
    let mut import = Command::new(program());
    import.arg("import").arg(&startup).arg("--socket").arg(agent.socket());
    check(&import.output().unwrap(), 1, "`quorate decrypt FILE`");

    let mut damaged = fs::read(&startup).unwrap();
    damaged[100] ^= 1;
    fs::write(agent.path("data/discarded-1.xml"), &damaged).unwrap();
    check(&agent.verify(&agent.path("data"), &[]), 0, "discarded-1.xml is damaged");
    fs::write(&startup, &damaged).unwrap();
    check(&agent.verify(&agent.path("data"), &[]), 1, "startup.xml is damaged");

    set_keys(&mut agent, FROM_A_TO_B);
    for (key, mode) in [("a", 0o640), ("b", 0o644)] {
        fs::set_permissions(agent.path(key), fs::Permissions::from_mode(mode)).unwrap();
    }
    let log = agent.try_run().unwrap_err().log;
    assert_eq!(log.matches("all users can read the key file").count(), 1, "{log}");
    assert!(log.contains("could not convert this file") && log.contains("or delete it"), "{log}");

    fs::remove_file(startup).unwrap();
    check_filled(&mut agent);
}

#[test]
#[ignore = "slow"]
fn a_conversion_survives_a_kill_before_each_file() {
    let mut agent = stopped(STARTUP, "");
    fill(&mut agent);
    for keys in [KEY_A, FROM_A_TO_B] {
        set_keys(&mut agent, keys);
        // The file `encryption`, the identity, the log, the snapshot, startup, the events, and the first again.
        for file in 1..=7 {
            let strace =
                format!("strace -D -o /dev/null -e inject=/rename:signal=KILL:when={file}");
            agent.settings().runner = strace.split(' ').map(str::to_owned).collect();
            let ended = agent.try_run().unwrap_err();
            assert_eq!(ended.status.code(), None, "{}", ended.log);
        }
        check(&agent.verify(&agent.path("data"), &[]), 0, "No problems found.");

        agent.settings().runner.clear();
        check_filled(&mut agent);
        agent.kill();
        assert_eq!(readable(&agent.path("data")), "");
    }
}

#[test]
#[ignore = "slow, needs mounts"]
fn a_conversion_does_not_begin_on_a_full_disk() {
    let disk = SmallDisk::mount();
    let mut agent = stopped("", "").with_arguments(&["--data-dir", disk.data().to_str().unwrap()]);
    fill(&mut agent);
    disk.fill();
    let before = files(&disk.data());
    set_keys(&mut agent, KEY_A);
    let log = agent.try_run().unwrap_err().log;
    assert!(log.contains("disk full: the conversion needs"), "{log}");
    assert!(files(&disk.data()) == before);

    // Another program takes the space during the conversion.
    disk.free();
    let strace = "strace -D -o /dev/null -e inject=pwrite64:error=ENOSPC:when=6+";
    agent.settings().runner = strace.split(' ').map(str::to_owned).collect();
    let log = agent.try_run().unwrap_err().log;
    assert!(log.contains("the next start tries again"), "{log}");

    agent.settings().runner.clear();
    check_filled(&mut agent);
    assert_eq!(readable(&disk.data()), "");
}

#[test]
#[ignore = "slow"]
fn a_backup_needs_its_key_and_is_restored_under_another_one() {
    let mut first = stopped("", KEY_A);
    fill(&mut first);
    let backup = first.path("backup.quorate");
    check(&first.verify(&backup, &[]), 0, "No problems found.");

    let mut agent = stopped("", KEY_B);
    check(&agent.verify(&backup, &[]), 2, "another key");
    check(&agent.restore(&backup, &[]), 1, "another key");
    assert!(!agent.path("data").exists());
    check(
        &agent.restore(&backup, &["--previous-key-file", agent.path("a").to_str().unwrap()]),
        0,
        "Restored",
    );
    assert_eq!(readable(&agent.path("data")), "");
    agent.run();
    agent.session().holds("running", &users(1));
}

#[test]
#[ignore = "slow"]
fn data_that_do_not_fit_new_models_are_encrypted_and_come_back() {
    let mut agent = stopped("", KEY_A);
    fill(&mut agent);
    let modules = agent.settings().modules.replace(vec!["bench-routes".to_owned()]);
    agent.run_accepting_loss();
    agent.session().holds("running", "");
    assert_eq!(readable(&agent.path("data")), "");
    check(&offline(&agent, &["decrypt"], "data/set-aside-2.xml"), 0, MARKER);

    agent.kill();
    agent.settings().modules = modules;
    check_filled(&mut agent);
}

#[test]
#[ignore = "slow"]
fn a_factory_reset_works_with_the_key_and_after_its_loss() {
    let mut agent = stopped("", KEY_A);
    agent.run();
    agent.session().edit("running", &users(2)).ok();
    assert_eq!(command(&agent, &["factory-reset", "--yes"]).0, 0);
    agent.session().edit("running", &users(1)).ok();
    agent.session().holds("running", &users(1));
    agent.kill();
    assert_eq!(readable(&agent.path("data")), "");

    fs::remove_file(agent.path("a")).unwrap();
    check(&offline(&agent, &["factory-reset", "--yes", "--data-dir"], "data"), 0, "Deleted");
    assert!(files(&agent.path("data")).is_empty());
}

#[test]
#[ignore = "slow"]
fn members_with_different_keys_or_none_exchange_snapshots_and_take_over() {
    let mut cluster = Cluster { nodes: Vec::new(), file: String::new() };
    for (keys, count) in [KEY_A, KEY_B, ""].into_iter().zip(1..) {
        let node = cluster.add();
        set_keys(&mut cluster.nodes[node].agent, keys);
        cluster.start_node(node);
        cluster.session(node).edit("running", &users(count)).ok();
    }
    cluster.await_same_data();
    cluster.nodes.iter_mut().for_each(|node| node.agent.kill());

    cluster.nodes[1].agent.run();
    let takeover = ["takeover", "--lost", "node-0", "--lost", "node-2", "--yes"];
    eventually("the takeover", || {
        cluster.nodes[1].try_cluster_command(&takeover).status.success().then_some(())
    });
    cluster.join_again(0, 1);
    cluster.session(0).holds("running", &users(3));
    check(&offline(&cluster.nodes[0].agent, &["decrypt"], "data/discarded-3.xml"), 0, MARKER);
    for (node, is_encrypted) in cluster.nodes.iter().zip([true, true, false]) {
        assert_eq!(readable(&node.agent.path("data")).is_empty(), is_encrypted, "{}", node.name);
    }
}

#[test]
#[ignore = "slow"]
fn encrypted_data_of_an_earlier_version_can_be_opened() {
    let mut agent = stopped(STARTUP, KEY_A);
    copy_data(FIXTURE, &agent);
    check_filled(&mut agent);
}

#[test]
#[ignore = "writes into the source tree"]
fn write_fixture() {
    let mut agent = stopped(STARTUP, KEY_A);
    fill(&mut agent);
    copy(&agent.path("data"), &root().join("netconf-tests/data").join(FIXTURE));
}
