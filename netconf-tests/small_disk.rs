//! Agents on the small disks of small devices.

use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::needs;
use crate::support::session::{Session, edit_config};
use crate::support::small_disk::{SmallDisk, disk_usage};
use std::collections::BTreeSet;

/// The maximum disk space for a small configuration.
const NEEDED: u64 = 8 << 20;
const COMMITS: u32 = 10_000;
const SESSIONS: u32 = 10;

fn named(name: &str) -> String {
    format!("<top xmlns=\"urn:quorate:test\"><name>{name}</name></top>")
}

fn set(name: &str) -> String {
    edit_config("running", "", &named(name))
}

/// Makes many commits with different values in several sessions. The last commit sets the value
/// `last`.
fn commit_often(agent: &Agent, commits: u32, last: &str) {
    std::thread::scope(|scope| {
        for number in 0..SESSIONS {
            scope.spawn(move || {
                let mut session = agent.session();
                for commit in 0..commits / SESSIONS {
                    session.ok(&set(&format!("value-{number}-{commit}")));
                }
            });
        }
    });
    agent.session().ok(&set(last));
}

#[track_caller]
fn is_refused(session: &mut Session, operation: &str) {
    let refused = session.request(operation).fails_with("resource-denied");
    assert_eq!(refused.app_tag.as_deref(), Some("quorate:storage-full"), "{}", refused.message);
}

#[test]
#[ignore = "slow"]
fn a_small_configuration_needs_at_most_8_mib() {
    let agent = Agent::start();
    let empty = disk_usage(&agent.path("data"));
    assert!(empty <= NEEDED, "an agent without data uses {empty} bytes");
    commit_often(&agent, COMMITS, "last");
    // The events come in addition, as conf/quorate.toml says. Their limit depends on the file system.
    let all = std::fs::read_dir(agent.path("data")).unwrap().map(Result::unwrap);
    let events = all.filter(|it| it.file_name().to_string_lossy().starts_with("events-"));
    let events: u64 = events.map(|it| it.metadata().unwrap().len()).sum();
    let used = disk_usage(&agent.path("data")) - events;
    eprintln!("disk: {} KiB when empty, {} KiB after {COMMITS} commits", empty >> 10, used >> 10);
    assert!(used <= NEEDED, "after {COMMITS} commits, the agent uses {used} bytes");
}

/// Like squashfs, procfs cannot sync a directory.
#[test]
#[ignore = "slow"]
fn the_file_system_around_the_data_directory_need_not_sync() {
    let directory = tempfile::tempdir().unwrap();
    let runner = ["env", "-C", directory.path().to_str().unwrap()].map(str::to_owned).to_vec();
    let mut agent = Agent::stopped(Settings { runner, ..Settings::default() })
        .with_arguments(&["--data-dir", "/proc/self/cwd"]);
    agent.run();
    agent.session().ok(&set("stored"));
    assert!(directory.path().join("identity").exists());
}

#[test]
#[ignore = "slow"]
fn the_reserve_cannot_be_compressed_even_if_it_had_zeros() {
    let mut agent = Agent::start();
    let reserve = agent.path("data/reserve");
    let size = std::fs::read(&reserve).unwrap().len();
    let compressed =
        || needs::command("gzip").arg("-c").arg(&reserve).output().unwrap().stdout.len();
    assert!(compressed() >= size);
    agent.kill();
    std::fs::write(&reserve, vec![0; size]).unwrap();
    agent.run();
    assert!(compressed() >= size);
}

/// On flash, a full disk also refuses to overwrite. strace fails the first write to one file.
#[test]
#[ignore = "slow"]
fn a_start_survives_if_there_is_no_space_to_overwrite() {
    let mut agent = Agent::start();
    agent.session().ok(&set("stored"));
    for prefix in ["lock", "identity", "log-"] {
        agent.kill();
        let files = std::fs::read_dir(agent.path("data")).unwrap().map(Result::unwrap);
        let files = files.filter(|it| it.file_name().to_string_lossy().starts_with(prefix));
        let file = files.map(|it| it.path().display().to_string()).max().unwrap();
        let strace = "strace -D -e inject=write,pwrite64:error=ENOSPC:when=1 -P";
        agent.settings().runner = strace.split(' ').map(str::to_owned).chain([file]).collect();
        agent.run();
        assert!(agent.log().contains("INJECTED"), "{prefix}");
        agent.session().holds("running", &named("stored"));
    }
}

/// Returns an edit that needs this much space.
fn blob(bytes: usize) -> String {
    let text = "A".repeat(bytes);
    edit_config(
        "running",
        "",
        &format!("<top xmlns=\"urn:quorate:test\"><blob>{text}</blob></top>"),
    )
}

fn note(number: u32) -> String {
    let text = format!("{number:065000}");
    let note = format!("<plain><note>{text}</note></plain>");
    edit_config("running", "", &format!("<top xmlns=\"urn:quorate:test\">{note}</top>"))
}

/// Returns the names of the snapshots or log segments.
fn files(disk: &SmallDisk, prefix: &str) -> BTreeSet<String> {
    let files = std::fs::read_dir(disk.data()).expect("a directory");
    let names = files.map(|file| file.expect("a file").file_name().to_string_lossy().into_owned());
    names.filter(|name| name.starts_with(prefix) && !name.ends_with(".tmp")).collect()
}

/// While the agent writes a snapshot, there are two. This must not fill the disk.
#[test]
#[ignore = "slow, needs mounts"]
fn snapshots_of_4_mib_fit_on_a_disk_of_16() {
    let disk = SmallDisk::mount();
    let data = disk.data().display().to_string();
    let arguments = vec!["--data-dir".to_owned(), data];
    let agent = Agent::start_with(Settings { arguments, ..Settings::default() });
    let mut session = agent.session();
    session.ok(&blob(4 << 20));
    let mut snapshots = BTreeSet::new();
    for number in 0..1000 {
        session.ok(&note(number));
        snapshots.append(&mut files(&disk, "snapshot-"));
        if snapshots.len() > 5 {
            return;
        }
    }
    panic!("there are only these snapshots: {snapshots:?}");
}

/// Returns a list entry that needs much space.
fn server(number: u32) -> String {
    let text = "A".repeat(30_000);
    format!(
        "<server xmlns=\"urn:quorate:test\"><name>{number}</name><comment>{text}</comment></server>"
    )
}

fn delete(numbers: std::ops::Range<u32>) -> String {
    let entry = |number| {
        format!(
            "<server xmlns=\"urn:quorate:test\" xmlns:nc=\"urn:ietf:params:xml:ns:netconf:base:1.0\" \
             nc:operation=\"delete\"><name>{number}</name></server>"
        )
    };
    edit_config("running", "", &numbers.map(entry).collect::<String>())
}

/// Deletions are accepted, whether the agent or another program has filled the disk. Afterwards
/// there is free space.
#[test]
#[ignore = "slow, needs mounts"]
fn deletions_free_space_on_a_full_disk() {
    for is_filled_by_others in [false, true] {
        let disk = SmallDisk::mount();
        let arguments = vec!["--data-dir".to_owned(), disk.data().display().to_string()];
        let mut agent = Agent::start_with(Settings { arguments, ..Settings::default() });
        let mut session = agent.session();
        let add = |number| edit_config("running", "", &server(number));
        let mut entries = 0;
        while entries < if is_filled_by_others { 120 } else { 1000 } {
            let reply = session.request(&add(entries));
            if !reply.is_ok() {
                assert!(!is_filled_by_others);
                break;
            }
            entries += 1;
        }
        if is_filled_by_others {
            // Without them, the agent's share of the disk may be too small for normal operation.
            eventually("the agent has its reserve and its spare segment", || {
                let has = |file: &str| disk.data().join(file).exists();
                (has("reserve") && has("spare")).then_some(())
            });
            disk.fill();
            let mut others = 1000..;
            eventually("the disk is full", || {
                let other = add(others.next().expect("a number"));
                (!session.request(&other).is_ok()).then_some(())
            });
        }
        assert!((100..1000).contains(&entries), "{entries} entries");
        is_refused(&mut session, &add(9000));
        for number in 0..20 {
            session.ok(&delete(number..number + 1));
        }
        agent.crash();
        // The first snapshot after the start may free some space.
        session = agent.session();
        for number in 20..entries {
            session.ok(&delete(number..number + 1));
        }
        eventually("changes are accepted again", || {
            session.request(&add(9000)).is_ok().then_some(())
        });
    }
}

/// The change and its snapshot would not fit on the disk together.
#[test]
#[ignore = "slow, needs mounts"]
fn a_change_that_the_disk_cannot_hold_is_refused() {
    let disk = SmallDisk::mount();
    let arguments = vec!["--data-dir".to_owned(), disk.data().display().to_string()];
    let agent = Agent::start_with(Settings { arguments, ..Settings::default() });
    let mut session = agent.session();
    for mebibytes in [12, 15, 9] {
        is_refused(&mut session, &blob(mebibytes << 20));
        session.ok(&set("small"));
    }
    session.ok(&blob(5 << 20));
    session.ok(&set("other"));
    session.ok(&edit_config("running", "<default-operation>replace</default-operation>", ""));
    eventually("the space of the deleted data is free", || {
        session.request(&blob(6 << 20)).is_ok().then_some(())
    });
}

/// The reserve is used for a snapshot, which frees the space of the log.
#[test]
#[ignore = "slow, needs mounts"]
fn a_snapshot_frees_the_log_on_a_full_disk() {
    let disk = SmallDisk::mount();
    let data = disk.data().display().to_string();
    let arguments = vec!["--data-dir".to_owned(), data];
    let agent = Agent::start_with(Settings { arguments, ..Settings::default() });
    let mut session = agent.session();
    let mut number = 0;
    while files(&disk, "log-").len() < 4 {
        session.ok(&note(number));
        number += 1;
    }
    disk.fill();
    eventually("the space of the log is free", || {
        // The agent checks its disk only when it has something to do.
        session.request(&set("too-much"));
        (files(&disk, "log-").len() <= 2).then_some(())
    });
}

#[test]
#[ignore = "slow, needs mounts"]
fn an_agent_runs_on_16_mib_and_survives_a_full_disk() {
    let disk = SmallDisk::mount();
    let data = disk.data().display().to_string();
    let arguments = vec!["--data-dir".to_owned(), data];
    let mut agent = Agent::start_with(Settings { arguments, ..Settings::default() });
    commit_often(&agent, COMMITS, "last");
    let used = disk_usage(&disk.data());
    assert!(used <= NEEDED, "the agent uses {used} bytes");
    agent.crash();
    let mut session = agent.session();
    session.holds("running", &named("last"));

    // On a full disk, the agent still releases locks and rolls back a pending commit.
    session.ok("<lock><target><running/></target></lock>");
    session.edit("candidate", &named("unconfirmed")).ok();
    session.ok("<commit><confirmed/><confirm-timeout>600</confirm-timeout></commit>");
    disk.fill();
    session.ok("<cancel-commit/>");
    session.holds("running", &named("last"));
    is_refused(&mut session, &set("too-much"));
    session.ok("<unlock><target><running/></target></unlock>");
    // A client may lock the datastore before it deletes data.
    session.ok("<lock><target><running/></target></lock>");
    session.ok("<unlock><target><running/></target></unlock>");
    for _ in 0..3 {
        agent.crash();
        session = agent.session();
        session.holds("running", &named("last"));
        is_refused(&mut session, &set("too-much"));
    }

    disk.free();
    eventually("changes are accepted again", || session.request(&set("new")).is_ok().then_some(()));
    commit_often(&agent, COMMITS / 10, "newest");
    agent.crash();
    agent.session().holds("running", &named("newest"));
}

/// A member whose disk is full falls behind the others, also after a crash. It catches up when
/// there is free space.
#[test]
#[ignore = "slow, needs mounts"]
fn a_member_without_space_falls_behind_and_catches_up() {
    let disk = SmallDisk::mount();
    let others = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let [first, second] = others.each_ref().map(|directory| directory.path().join("data"));
    let mut cluster = Cluster::start_in(&[first, second, disk.data()]);
    let leader = cluster.leader();
    assert_ne!(leader, 2, "the first member leads");
    disk.fill();
    let mut session = cluster.session(leader);
    // The disk has no space for all these changes. They replace each other, so a snapshot needs
    // space only for the last one.
    for number in 0..300 {
        // The leader may change for a moment if the machine is busy.
        eventually("a leader with space", || {
            session.request(&blob(4000 + 4 * number)).is_ok().then_some(())
        });
    }
    session.ok(&blob(4 << 20));
    eventually("the member reports that it falls behind", || {
        cluster.nodes[2]
            .agent
            .log()
            .contains("this member cannot store new log entries")
            .then_some(())
    });
    for again in [false, true] {
        if again {
            cluster.nodes[2].agent.kill();
            cluster.nodes[2].agent.spawn();
            cluster.nodes[2].agent.await_start().expect("a running agent");
        }
        session.ok(&set(if again { "again" } else { "behind" }));
        let full = eventually("the status of the full disk", || {
            let (_, page) = cluster.nodes[2].status_text();
            page.contains("The disk of node-2 is full").then_some(page)
        });
        assert!(!full.contains("in sync"), "{full}");
        assert!(cluster.nodes[2].agent.is_running());
    }
    disk.free();
    eventually("the member catches up", || {
        (cluster.nodes[2].status()["in-sync"] == true).then_some(())
    });
    let newest = cluster.session(leader).read("running");
    assert_eq!(cluster.session(2).read("running"), newest);
    cluster.await_same_data();
    // Each start logs it once, although the disk had room for some of the short entries.
    let log = cluster.nodes[2].agent.log();
    let lines = log.matches("this member cannot store new log entries").count();
    assert!((1..4).contains(&lines), "{log}");
}

/// Clients of this member get correct answers: refused changes have no effect, and reads never
/// return old data.
#[test]
#[ignore = "slow, needs mounts"]
fn clients_of_a_member_that_falls_behind_are_refused() {
    let disk = SmallDisk::mount();
    let others = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let [first, second] = others.each_ref().map(|directory| directory.path().join("data"));
    let cluster = Cluster::start_in(&[first, second, disk.data()]);
    let leader = cluster.leader();
    let (mut on_leader, mut on_full_member) = (cluster.session(leader), cluster.session(2));
    disk.fill();
    on_leader.ok(&blob(4 << 20));
    eventually("the member falls behind", || {
        (cluster.nodes[2].status()["in-sync"] == false).then_some(())
    });
    is_refused(&mut on_full_member, &set("refused"));
    is_refused(&mut on_full_member, "<get-config><source><running/></source></get-config>");
    is_refused(&mut on_full_member, "<lock><target><running/></target></lock>");
    on_leader.ok(&set("kept"));
    disk.free();
    eventually("the member accepts changes again", || {
        on_full_member.request(&set("accepted")).is_ok().then_some(())
    });
    assert_eq!(on_full_member.read("running"), on_leader.read("running"));
}

/// The leader has space, but a majority does not. Changes are refused, and no member ends.
#[test]
#[ignore = "slow, needs mounts"]
fn changes_are_refused_if_a_majority_has_no_space() {
    let (second, third) = (SmallDisk::mount(), SmallDisk::mount());
    let directory = tempfile::tempdir().expect("a directory");
    let places = [directory.path().join("data"), second.data(), third.data()];
    let cluster = Cluster::start_in(&places);
    let leader = cluster.leader();
    let mut session = cluster.session(leader);
    session.ok(&set("before"));
    second.fill();
    third.fill();
    let mut numbers = 0..;
    eventually("changes are refused", || {
        let change = note(numbers.next().expect("a number"));
        (!session.request(&change).is_ok()).then_some(())
    });
    for _ in 0..20 {
        is_refused(&mut session, &set("too-much"));
    }
    assert_eq!(cluster.running().len(), 3);
    assert_eq!(cluster.leader(), leader);
    second.free();
    eventually("one member with space is enough", || {
        session.request(&set("after")).is_ok().then_some(())
    });
    third.free();
    cluster.await_same_data();
}

/// The disk of the leader has space for many earlier revisions, and the one of the new node does
/// not.
#[test]
#[ignore = "slow, needs mounts"]
fn a_node_with_a_small_disk_joins_after_many_large_changes() {
    let disk = SmallDisk::mount();
    let mut cluster = Cluster::start(1);
    let mut session = cluster.session(0);
    for number in 0..30 {
        session.ok(&blob((1 << 20) + 4 * number));
    }
    session.ok(&edit_config("running", "<default-operation>replace</default-operation>", ""));
    let small = cluster.add();
    let token = cluster.nodes[0].token();
    let (directory, member) = (disk.data().display().to_string(), cluster.nodes[0].address.clone());
    let arguments = ["--data-dir", &directory, "--join", &member, "--token", &token];
    cluster.nodes[small].spawn_with(&arguments);
    cluster.nodes[small].ready();
    cluster.await_same_data();
}

/// The recording ends before it has taken the space that the agent needs.
#[test]
#[ignore = "slow, needs mounts"]
fn a_recording_does_not_fill_the_disk() {
    let disk = SmallDisk::mount();
    let file = disk.data().with_file_name("recording");
    let (data, recording) = (disk.data().display().to_string(), file.display().to_string());
    let mut agent = Agent::stopped(Settings::default()).with_arguments(&[
        "--data-dir",
        &data,
        "--record",
        &recording,
    ]);
    agent.run();
    let mut session = agent.session();
    for n in 0..60 {
        session.ok(&blob(100_000 + 4 * n));
    }
    agent.await_log("the recording has ended");
    assert!(std::fs::metadata(&file).expect("a recording").len() < 4 << 20);

    // Beside a long log, this change does not fit. Its refusal begins the snapshot that frees the log.
    eventually("space for a large change", || {
        session.request(&blob(3_000_000)).is_ok().then_some(())
    });

    // If there is no space even for its beginning, the agent runs without a recording.
    drop(session);
    assert!(agent.terminate().success());
    std::fs::remove_file(&file).expect("removed");
    agent.run();
    agent.await_log("not recording");
    assert!(!file.exists());
    agent.session();
}

mod long {
    use super::*;

    /// The other members have larger disks, and accept changes for which this one has no space.
    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn a_member_with_a_small_disk_keeps_space_for_its_own_snapshot() {
        let disk = SmallDisk::mount();
        let others = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let [first, second] = others.each_ref().map(|directory| directory.path().join("data"));
        let cluster = Cluster::start_in(&[first, second, disk.data()]);
        // A busy machine causes elections. As the leader, this member would refuse the changes.
        cluster.nodes[0].cluster_command(&["set", "node-2", "--role", "learner"]);
        let mut session = cluster.session(cluster.leader());
        for number in 0..12 {
            session.ok(&blob((3 << 20) + 4 * number));
        }
        session.ok(&set("small"));
        session.ok(&edit_config("running", "<default-operation>replace</default-operation>", ""));
        eventually("the member catches up", || {
            // Each change is a reason to look for space.
            session.ok(&set("other"));
            (cluster.nodes[2].status()["in-sync"] == true).then_some(())
        });
        cluster.await_same_data();
    }
}
