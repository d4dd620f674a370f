//! One member goes on alone, and the lost ones come back.

use super::{PERSIST, commit_to_be_confirmed, lock};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use crate::support::network::Network;
use crate::support::routes::{read_ids, routes};
use std::collections::BTreeSet;
use std::fs;

const WITHOUT_OTHERS: [&str; 5] = ["takeover", "--lost", "node-1", "--lost", "node-2"];

/// Takes over as soon as that is possible. Returns the output.
#[track_caller]
pub(crate) fn take_over(node: &Node, words: &[&str]) -> String {
    let revision = || node.status()["revision"].clone();
    eventually("the plan", || {
        let output = node.try_cluster_command(words);
        assert!(
            !output.status.success(),
            "without --yes, the command must not look like a success"
        );
        String::from_utf8_lossy(&output.stdout)
            .contains("Nothing has been changed yet")
            .then_some(())
    });
    let before = revision().as_u64().expect("a revision");
    let output = node.cluster_command(&[words, &["--yes"]].concat());
    assert!(revision().as_u64() > Some(before + 1_000_000), "{output}");
    output
}

/// Waits until a node ends, and checks that it says how it can come back.
#[track_caller]
fn await_superseded(cluster: &mut Cluster, node: usize) -> String {
    let log = cluster.nodes[node].agent.await_end();
    let advice = format!("--join {} --token TOKEN --discard-local-data", cluster.nodes[0].address);
    assert!(log.contains("node-0 has taken over") && log.contains(&advice), "{log}");
    log
}

#[test]
#[ignore = "slow"]
fn a_survivor_without_a_configuration_warns_that_its_revision_cannot_jump() {
    let mut cluster = Cluster::start(3);
    (1..3).for_each(|node| cluster.nodes[node].agent.kill());
    eventually("the warning", || {
        let output = cluster.nodes[0].try_cluster_command(&WITHOUT_OTHERS).stdout;
        String::from_utf8_lossy(&output).contains("revisions begin at 1").then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn a_survivor_goes_on_and_the_lost_members_join_again() {
    let mut cluster = Cluster::start(3);
    assert!(cluster.nodes[0].refused_command(&WITHOUT_OTHERS).contains("no takeover is needed"));
    let mut session = cluster.session(1);
    session.edit("running", &routes([1])).ok();
    session.edit("running", &routes([2])).ok();
    session.ok(&lock("running"));
    commit_to_be_confirmed(&mut session, &[3], PERSIST);
    (0..3).for_each(|node| cluster.nodes[node].agent.kill());
    cluster.nodes[0].agent.run();
    let output = take_over(&cluster.nodes[0], &WITHOUT_OTHERS);
    assert!(output.contains("node-0 is now the only member"), "{output}");
    assert_eq!(read_ids(&mut cluster.session(0)), BTreeSet::from([1, 2]));
    cluster.nodes[0].cluster_command(&["rollback", "1"]);
    cluster.session(0).edit("running", &routes([4])).ok();
    cluster.nodes[0].agent.crash();

    // Together, they would be a majority.
    (1..3).for_each(|node| cluster.nodes[node].spawn_with(&[]));
    for node in 1..3 {
        let log = await_superseded(&mut cluster, node);
        assert!(!log.contains("NETCONF is open") && !log.contains("a leader was elected"), "{log}");
    }
    // They do not need the survivor to remember that.
    cluster.nodes[0].agent.kill();
    let refused = cluster.nodes[1].agent.try_run().expect_err("no start");
    assert!(
        refused.status.code() == Some(3) && refused.log.contains("has taken over"),
        "{refused:?}"
    );
    cluster.nodes[0].agent.run();
    (1..3).for_each(|node| cluster.join_again(node, 0));
    cluster.await_same_data();
    cluster.nodes[2].agent.crash();
    assert_eq!(read_ids(&mut cluster.session(2)), BTreeSet::from([1, 4]));
}

mod long {
    use super::*;
    use crate::support::alarms::await_second_cluster;

    /// Returns a pair whose first member is ready to take over. strace kills it when it syncs this file.
    fn killed_at(file: &str) -> Cluster {
        let mut cluster = Cluster::start(2);
        cluster.await_role(1, "voter");
        (0..2).for_each(|node| cluster.nodes[node].agent.kill());
        let node = &mut cluster.nodes[0];
        let path = node.agent.path(file).display().to_string();
        let kill = [
            "strace",
            "-D",
            "-f",
            "-o",
            "/dev/null",
            "-P",
            &path,
            "-e",
            "inject=/sync:signal=KILL",
        ];
        node.agent.settings().runner = kill.map(str::to_owned).to_vec();
        node.agent.run();
        eventually("the plan", || {
            (!node.try_cluster_command(&WITHOUT_OTHERS[..3]).stdout.is_empty()).then_some(())
        });
        cluster
    }

    #[test]
    #[ignore = "waits for a takeover: `tools/check --long` runs it"]
    fn a_takeover_without_an_answer_is_not_reported_as_failed() {
        let cluster = killed_at("data/next-start.tmp");
        let error = cluster.nodes[0].refused_command(&["takeover", "--lost", "node-1", "--yes"]);
        assert!(error.contains("the outcome is unknown"), "{error}");
    }

    #[test]
    #[ignore = "waits for two minutes: `tools/check --long` runs it"]
    fn a_takeover_that_is_interrupted_says_so_and_is_completed_by_the_next_start() {
        let mut cluster = killed_at("data/member.pem.tmp");
        let node = &mut cluster.nodes[0];
        let error = node.refused_command(&["takeover", "--lost", "node-1", "--yes"]);
        assert!(
            error.contains("The request is stored.")
                && error.contains("completes this when it starts again"),
            "{error}"
        );
        node.agent.await_end();
        node.agent.settings().runner.clear();
        node.agent.run();
        cluster.session(0).edit("running", &routes([1])).ok();
    }

    #[test]
    #[ignore = "waits for two takeovers: `tools/check --long` runs it"]
    fn a_majority_that_was_only_cut_off_keeps_its_changes_until_it_is_told_to_join() {
        let network = Network::new(4);
        let mut cluster = Cluster::start_at((0..3).map(|node| network.place(node)));
        cluster.await_role(2, "voter");
        cluster.session(0).edit("running", &routes([1])).ok();
        network.isolate(&[0, 3]);
        take_over(&cluster.nodes[0], &WITHOUT_OTHERS);
        cluster.session(1).edit("running", &routes([7_654_321])).ok();
        // The survivor also tells the members of the lineage before the last one.
        let (address, runner) = network.place(3);
        let fourth = cluster.add_at(address, runner);
        cluster.join_again(fourth, 0);
        eventually("its vote", || (cluster.nodes[fourth].status()["voting"] == true).then_some(()));
        cluster.nodes[fourth].agent.kill();
        take_over(&cluster.nodes[0], &["takeover", "--lost", "node-3"]);
        network.heal();
        for node in &cluster.nodes[..3] {
            await_second_cluster(&node.agent, "--discard-local-data");
        }
        assert_eq!(read_ids(&mut cluster.session(1)), BTreeSet::from([1, 7_654_321]));

        for node in 1..3 {
            cluster.nodes[node].agent.kill();
            cluster.join_again(node, 0);
        }
        cluster.await_same_data();
        assert_eq!(read_ids(&mut cluster.session(1)), BTreeSet::from([1]));
        let files = fs::read_dir(cluster.nodes[1].agent.path("data")).unwrap().map(Result::unwrap);
        let mut saved =
            files.filter(|file| file.file_name().to_string_lossy().starts_with("discarded-"));
        assert!(fs::read_to_string(saved.next().unwrap().path()).unwrap().contains("7654321"));
    }

    #[test]
    #[ignore = "waits for a takeover: `tools/check --long` runs it"]
    fn the_takeover_of_a_removed_member_stops_nobody() {
        let mut cluster = Cluster::start(5);
        cluster.await_role(4, "voter");
        cluster.session(0).edit("running", &routes([1])).ok();
        [1, 4].into_iter().for_each(|node| cluster.nodes[node].agent.kill());
        cluster.nodes[0].cluster_command(&["remove", "node-4"]);
        [0, 2, 3].into_iter().for_each(|node| cluster.nodes[node].agent.kill());
        cluster.nodes[4].agent.run();
        let lost = ["--lost=node-0", "--lost=node-1", "--lost=node-2", "--lost=node-3"];
        take_over(&cluster.nodes[4], &[&["takeover"], &lost[..]].concat());
        cluster.nodes[1].agent.run();
        [0, 2, 3].into_iter().for_each(|node| cluster.nodes[node].spawn_with(&[]));
        eventually("it is in sync", || {
            (cluster.nodes[1].status()["in-sync"] == true).then_some(())
        });
        cluster.session(1).edit("running", &routes([2])).ok();
    }

    #[test]
    #[ignore = "waits for two takeovers: `tools/check --long` runs it"]
    fn two_members_that_have_both_taken_over_raise_the_alarm() {
        let mut cluster = Cluster::start(2);
        cluster.await_role(1, "voter");
        cluster.session(0).edit("running", &routes([1])).ok();
        cluster.nodes[1].agent.kill();
        take_over(&cluster.nodes[0], &["takeover", "--lost", "node-1"]);
        cluster.nodes[0].agent.kill();
        cluster.nodes[1].agent.run();
        take_over(&cluster.nodes[1], &["takeover", "--lost", "node-0"]);

        cluster.nodes[0].agent.run();
        for node in &cluster.nodes {
            await_second_cluster(&node.agent, "--discard-local-data");
        }
    }

    /// The start that completes the takeover is killed at each of its syncs in turn.
    #[test]
    #[ignore = "starts the node many times: `tools/check --long` runs it"]
    fn a_crash_during_a_takeover_loses_nothing() {
        let mut cluster = Cluster::start(3);
        cluster.session(0).edit("running", &routes([1])).ok();
        (0..3).for_each(|node| cluster.nodes[node].agent.kill());
        let agent = &mut cluster.nodes[0].agent;
        let (data, before) = (agent.path("data"), agent.path("before"));
        let task = r#"{"TakeOver":{"survivor":1,"name":"node-0","user":"root","at":0,"comment":"","random":7}}"#;
        fs::write(data.join("next-start"), task).unwrap();
        fs::rename(&data, &before).unwrap();
        let mut survived = BTreeSet::new();
        for (call, number) in
            ["fsync", "fdatasync"].into_iter().flat_map(|it| (1..=100).map(move |n| (it, n)))
        {
            if survived.contains(call) {
                continue;
            }
            crate::earlier_versions::copy(&before, &data);
            let inject = format!("inject={call}:signal=KILL:when={number}");
            agent.settings().runner =
                ["strace", "-D", "-o", "/dev/null", "-e", &inject].map(str::to_owned).to_vec();
            let has_started = agent.try_run().is_ok();
            has_started.then(|| agent.kill());
            assert!(number > 1 || !has_started, "the first {call} kills the start");
            survived.extend(has_started.then_some(call));
            agent.settings().runner.clear();
            agent.run();
            agent.session().edit("running", &routes([2])).ok();
            assert_eq!(read_ids(&mut agent.session()), BTreeSet::from([1, 2]), "{inject}");
            agent.kill();
            fs::remove_dir_all(&data).unwrap();
        }
        assert_eq!(survived.len(), 2, "each sync was tried");
    }
}
