//! Alarms. For each of them, a test produces its situation, compares the whole text (`await_alarm`),
//! carries out the remedy, and sees the alarm end (`await_no_alarm`). Most of these tests are in the
//! files about their situations.

use crate::support::access::{People, settings};
use crate::support::agent::{Agent, Settings, root};
use crate::support::alarms::{alarm_texts, await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::events::{since, subscription};
use crate::support::eventually;
use crate::support::needs;
use crate::support::network::Network;
use crate::support::routes::routes;
use crate::support::small_disk::SmallDisk;
use crate::support::socket::Socket;
use serde_json::json;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

/// The alarms that no test can see in a process, with the reasons.
const NOT_PRODUCIBLE: [(&str, &str); 1] =
    [("stopped", "the process ends as soon as its agent has stopped")];

/// Returns the texts of all Rust files below a directory.
fn sources(path: &Path) -> Vec<String> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| sources(&entry.unwrap().path())).collect(),
        Err(_) if path.extension().is_some_and(|it| it == "rs") => {
            vec![fs::read_to_string(path).unwrap()]
        }
        Err(_) => Vec::new(),
    }
}

#[test]
#[ignore = "slow"]
fn every_alarm_has_a_test_with_processes_and_a_line_in_the_manual() {
    let read = |name| fs::read_to_string(root().join(name)).unwrap();
    let (module, page) = (read("src/model/state/alarms.rs"), read("src/docs/monitoring.md"));
    let list = module.split("const ALARM_IDS").nth(1).unwrap().split("];").next().unwrap();
    let ids: Vec<&str> = list.split('"').skip(1).step_by(2).collect();
    assert!(ids.contains(&"no-majority"), "{ids:?}");
    let sources = sources(&root().join("netconf-tests"));
    let tests: Vec<&str> = sources.iter().flat_map(|source| source.split("#[test]")).collect();
    for id in ids {
        let calls = |test: &str, function| {
            test.split(function).skip(1).any(|call: &str| call.split('"').nth(1) == Some(id))
        };
        let is_tested =
            tests.iter().any(|it| calls(it, "await_alarm(") && calls(it, "await_no_alarm("));
        let is_excused = NOT_PRODUCIBLE.iter().any(|(excused, _)| *excused == id);
        assert!(is_tested != is_excused, "{id} needs either a test or a reason");
        assert!(page.contains(&format!("`{id}`")), "monitoring.md does not name {id}");
    }
}

#[test]
#[ignore = "slow"]
fn an_alarm_is_told_and_logged_when_it_is_raised_and_cleared() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    let mut root = agent.session().subscribed("<filter><alarm/></filter>");
    people.session("ann").ok(&subscription("<filter><alarm/></filter>"));
    let subscriptions = json!([{ "path": "/quorate-test-access:box" }]);
    let mut socket =
        Socket::attach(&agent, "box", json!({ "subscriptions": subscriptions, "retry": false }));
    socket.accept("commit");
    people.ask("root", "edit box{secret=1}").ok();
    let commit = socket.expect("commit");
    socket.fail(&commit, json!({ "code": 1, "message": "CLASSIFIED" }));
    let (raised, shown) = (root.notification(), people.session("ann").notification());
    let begin = "alarm{id=participant-failed resource=box severity=major cause=The application box";
    assert!([&raised, &shown].iter().all(|it| it.text().starts_with(begin)), "{}", shown.raw);
    assert!(
        raised.raw.contains("CLASSIFIED") && !shown.raw.contains("CLASSIFIED"),
        "{}",
        shown.raw
    );
    people.ask("root", "edit box{secret=2}").ok();
    socket.accept("commit");
    assert_eq!(socket.accept("commit")["params"]["repair"], true);
    let flags = [raised, root.notification()].map(|it| it.content.child("cleared").text.clone());
    assert_eq!(flags, ["false", "true"]);
    for line in ["WARN alarm raised id=\"participant-failed\"", "INFO alarm cleared"] {
        eventually(line, || agent.log().contains(line).then_some(()));
    }
}

#[test]
#[ignore = "slow, needs mounts"]
fn an_idle_node_tells_of_its_full_disk_and_a_start_clears_its_alarms() {
    let disk = SmallDisk::mount();
    let arguments = vec!["--data-dir".to_owned(), disk.data().display().to_string()];
    let mut agent = Agent::start_with(Settings { arguments, ..settings() });
    let filter = "<filter><alarm><id>disk-full</id></alarm><alarms-reset/></filter>";
    let mut subscriber = agent.session().subscribed(filter);
    disk.fill();
    let raised = subscriber.notification();
    agent.kill();
    disk.free();
    agent.run();
    let after = agent.session().replay(&(since(&raised.time) + filter));
    assert_eq!([&raised.content.name, &after[0].content.name], ["alarm", "alarms-reset"]);
}

#[test]
#[ignore = "slow"]
fn root_ends_the_alarms_about_access_rules() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.reset("deny * /", "");
    let text = "minor cluster: No rule permits changes of /nacm, not even to administrators.\n\
                Root can change it on the local socket.";
    await_alarm(&agent, "access-locked-out", text);
    people.reset("permit *", "");
    await_no_alarm(&agent, "access-locked-out");
    people.check("root edit n:nacm{enable-nacm=false} => ok");
    let text = "minor cluster: enable-nacm is false: every user may do everything.\n\
                To enforce the access rules, set /nacm/enable-nacm to true.";
    await_alarm(&agent, "access-disabled", text);
    people.check("root edit n:nacm{enable-nacm=true} => ok");
    await_no_alarm(&agent, "access-disabled");
}

#[test]
#[ignore = "slow"]
fn everybody_reads_an_alarm_but_not_its_detail() {
    let mut agent = Agent::start_with(settings());
    agent.kill();
    fs::write(agent.path("data/provisional"), "damaged").unwrap();
    agent.run();
    await_alarm(&agent, "provisional-taken-back", "major *taken back. (its file is damaged)\n*");
    People::at(&agent).check(
        "guest get /c:cluster-state/c:alarm/c:cause => something
         guest get /c:cluster-state/c:alarm/c:detail => nothing
         root get /c:cluster-state/c:alarm/c:detail => something",
    );
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_node_completes_its_join_when_it_reaches_the_members() {
    let network = Network::new(4);
    let mut cluster = Cluster::start_at((0..3).map(|node| network.place(node)));
    eventually("three voters", || {
        cluster.nodes.iter().all(|node| node.status()["voting"] == true).then_some(())
    });
    network.cut(3, 1);
    network.cut(3, 2);
    let (address, runner) = network.place(3);
    let node = cluster.add_at(address, runner);
    cluster.start_joining(node, 0);
    let text = "critical node-3: This node is joining a cluster, and waits for the data of the \
                leader.\n\
                If this takes long, check that this node and the leader reach each other, and that \
                it reaches at least half of the voters.";
    await_alarm(&cluster.nodes[node].agent, "joining", text);
    network.heal();
    await_no_alarm(&cluster.nodes[node].agent, "joining");
    cluster.ready(node);
}

fn blob(letter: &str, bytes: usize) -> String {
    format!("<top xmlns=\"urn:quorate:test\"><blob>{}</blob></top>", letter.repeat(bytes))
}

/// A tracer that delays system calls of an agent, until it is dropped.
struct Hindrance(Child);

impl Hindrance {
    /// Delays these calls until the agent has the alarm.
    fn until(agent: &Agent, id: &str, calls: &str, target: &[&str]) -> Self {
        let mut command = needs::tracer();
        command.args(["-e", &format!("trace={calls}"), "-e"]);
        command.arg(format!("inject={calls}:delay_exit=250000")).args(target).stderr(Stdio::null());
        let mut tracer = Self(command.spawn().unwrap());

        change_until(agent, || {
            assert_eq!(tracer.0.try_wait().unwrap(), None, "strace has ended");
            alarm_texts(agent, id).is_some_and(|all| !all.is_empty())
        });
        tracer
    }
}

impl Drop for Hindrance {
    fn drop(&mut self) {
        // The tracer may have ended already.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Makes the agent write to its disk until the condition holds.
fn change_until(agent: &Agent, mut holds: impl FnMut() -> bool) {
    let (mut session, mut letters) = (agent.session(), ["A", "B"].into_iter().cycle());
    eventually("a change of the speed", || {
        session.edit("running", &blob(letters.next()?, 4));
        holds().then_some(())
    });
}

#[test]
#[ignore = "slow, needs ptrace"]
fn a_disk_is_slow_until_it_has_made_fast_writes() {
    let agent = Agent::start();
    let all_threads = ["-f", "-p", &agent.pid().to_string()];
    let hindrance = Hindrance::until(&agent, "disk-slow", "fdatasync,fsync", &all_threads);
    let text = "minor *: The disk of this node is slow: the average time of a write has exceeded \
                100 ms.\n\
                Stop other programs that use the disk, or use a faster one. The alarm ends after \
                some fast writes.";
    await_alarm(&agent, "disk-slow", text);
    drop(hindrance);
    change_until(&agent, || alarm_texts(&agent, "disk-slow").is_some_and(|all| all.is_empty()));
    await_no_alarm(&agent, "disk-slow");
}

#[test]
#[ignore = "slow"]
fn a_thread_is_slow_until_it_runs_in_time() {
    let cluster = Cluster::start(2);
    let node = &cluster.nodes[cluster.follower()];
    let agent = &node.agent;
    let text = "minor node-*: The agent of this node gets too little processor time: its average \
                delay has exceeded 100 ms.\n\
                Stop other programs that use the processors, or give the agent a higher priority.";

    // Delayed system calls would not do: an agent that they slow down may never sleep, and only the
    // end of a sleep can be late.
    std::thread::scope(|scope| {
        let watcher = scope.spawn(|| await_alarm(agent, "thread-slow", text));
        while !watcher.is_finished() {
            node.pause();
            std::thread::sleep(Duration::from_millis(500));
            node.resume();
            std::thread::sleep(Duration::from_millis(50));
        }
    });

    await_no_alarm(agent, "thread-slow");
}

/// Changes the first byte of every copy of `text` in the memory of a paused agent.
fn damage_memory(agent: &Agent, text: &str) {
    let process = Path::new("/proc").join(agent.pid().to_string());
    let memory = fs::File::options().read(true).write(true).open(process.join("mem")).unwrap();
    let maps = fs::read_to_string(process.join("maps")).unwrap();
    for line in maps.lines().filter(|line| line.contains(" rw-p ")) {
        let mut addresses = line.split(['-', ' ']).map(|it| u64::from_str_radix(it, 16).unwrap());
        let (start, end) = (addresses.next().unwrap(), addresses.next().unwrap());
        let mut bytes = vec![0; usize::try_from(end - start).unwrap()];
        // The agent may have released this range just before it stopped.
        memory.read_exact_at(&mut bytes, start).ok();
        for offset in memchr::memmem::find_iter(&bytes, text) {
            memory.write_all_at(b"!", start + offset as u64).unwrap();
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_member_with_damaged_memory_has_diverged_until_it_has_the_data_of_the_others() {
    // This change makes the members compute the digest of the damaged container again.
    check_damaged_memory("<top xmlns=\"urn:quorate:test\"><name>a</name></top>");
}

#[test]
#[ignore = "slow"]
fn a_member_has_diverged_if_a_change_does_not_fit_its_damaged_memory() {
    check_damaged_memory(&blob("Yr", 8));
}

/// Damages the value `blob` in the memory of a follower, and lets `change` reveal that.
fn check_damaged_memory(change: &str) {
    let mut cluster = Cluster::start(3);
    let (leader, damaged) = (cluster.leader(), cluster.follower());
    let third = 3 - leader - damaged;
    let mut session = cluster.session(leader);
    session.edit("running", &blob("Zq", 8)).ok();
    // Members compare their newest log entries when they connect, so that one must stay intact.
    session.edit("running", &routes([1])).ok();
    cluster.await_same_data();
    cluster.nodes[damaged].pause();
    damage_memory(&cluster.nodes[damaged].agent, &"Zq".repeat(8));
    cluster.nodes[damaged].resume();
    // Without the third member, nobody knows whose data are wrong, so the alarm lasts.
    assert!(cluster.nodes[third].agent.terminate().success());
    eventually("a change", || session.edit("running", change).is_ok().then_some(()));
    let text = format!(
        "critical node-{damaged}: This node has diverged: its data differ from the log, or it does \
         not have the YANG modules of an entry (see its log).\n\
         Wait: it answers no reads until it has copied the data of the other members."
    );
    await_alarm(&cluster.nodes[damaged].agent, "diverged", &text);
    cluster.nodes[third].spawn_with(&[]);
    cluster.ready(third);
    await_no_alarm(&cluster.nodes[damaged].agent, "diverged");
    cluster.await_same_data();
}

mod long {
    use super::{Cluster, SmallDisk, await_alarm, await_no_alarm, blob, eventually, routes};
    use crate::support::slow_link::Link;

    #[test]
    #[ignore = "the member needs many seconds to catch up: `tools/check --long` runs it"]
    fn a_member_with_a_full_disk_is_behind_until_there_is_space() {
        let disk = SmallDisk::mount();
        let others = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let [first, second] = others.each_ref().map(|directory| directory.path().join("data"));
        let cluster = Cluster::start_in(&[first, second, disk.data()]);
        cluster.nodes[0].cluster_command(&["policy", "majority"]);
        disk.fill();
        let write = |changes: &mut dyn Iterator<Item = String>| {
            let mut session = cluster.session(0);
            for change in changes {
                // The leader may change for a moment if the machine is busy.
                eventually("a change", || session.edit("running", &change).is_ok().then_some(()));
            }
        };
        write(&mut [blob("A", 4 << 20), blob("A", 4)].into_iter());
        std::thread::scope(|scope| {
            for writer in 0..20 {
                scope.spawn(move || write(&mut (0..50).map(|id| routes([50 * writer + id]))));
            }
        });
        let (leader, member) = (&cluster.nodes[cluster.leader()].agent, &cluster.nodes[2].agent);
        let text = "minor node-2: node-2 is 1* log entries behind.\n\
                    If this number grows, its disk or its network is too slow.";
        await_alarm(leader, "member-behind", text);
        let text = "critical node-2: This node is catching up with the leader. Until then, clients \
                    cannot change the configuration through it.\n\
                    If this takes long, check its connection to the leader, and the space on its disk.";
        await_alarm(member, "catching-up", text);
        disk.free();
        await_no_alarm(leader, "member-behind");
        await_no_alarm(member, "catching-up");
    }

    #[test]
    #[ignore = "it writes many MiB: `tools/check --long` runs it"]
    fn changes_wait_for_the_snapshot_of_a_member_that_completes_the_majority() {
        let link = Link::default();
        let links = [(); 3].map(|()| link.clone());
        let mut cluster = Cluster::start_behind(&links, "[storage]\nlog-segment-kib = 64\n");
        eventually("three voters", || {
            cluster.nodes.iter().all(|node| node.status()["voting"] == true).then_some(())
        });
        let away = cluster.follower();
        assert!(cluster.nodes[away].agent.terminate().success());
        let leader = cluster.leader();
        let (mut session, mut letters) = (cluster.session(leader), ["A", "B"].into_iter().cycle());
        let log = |name| cluster.nodes[leader].status()["log"][name].as_u64();
        let needed = log("last-index").map(|last| last + 1);
        eventually("the leader deletes the log that the member needs", || {
            session.edit("running", &blob(letters.next()?, 1 << 20));
            (log("first-index") > needed).then_some(())
        });
        link.limit(500_000);
        cluster.nodes[away].spawn_with(&[]);
        eventually("a snapshot", || cluster.nodes[away].agent.log().find("receiving a snapshot"));
        cluster.nodes[3 - leader - away].agent.kill();
        let text = format!(
            "critical cluster: Changes of the configuration wait until node-{away} has received a \
             snapshot. Without it, no majority can store them.\n\
             Wait for the snapshot, or bring back another voter."
        );
        await_alarm(&cluster.nodes[leader].agent, "majority-needs-snapshot", &text);
        link.limit(0);
        await_no_alarm(&cluster.nodes[leader].agent, "majority-needs-snapshot");
        eventually("a change", || session.edit("running", &routes([1])).is_ok().then_some(()));
    }
}
