//! Members whose applications are slow, or provide the connections between the members (PROTOCOL
//! L5, L6, M3, U0).

use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::application::{run_if_asked, runner};
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;
use crate::support::routes::{read_ids, read_routes, routes};
use crate::support::session::edit_config;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

fn touch(directory: &Path, file: &str) {
    std::fs::write(directory.join(file), "").unwrap();
}

/// The member is needed for a majority. While its application starts, it votes, shows its state and
/// reacts to SIGTERM.
#[test]
#[ignore = "slow"]
fn a_member_takes_part_while_its_application_starts() {
    if run_if_asked() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    touch(directory.path(), "slow-start");
    let test = "cluster::applications::a_member_takes_part_while_its_application_starts";
    let mut cluster = Cluster::start(2);
    let slow = cluster.spawn_join_run_by(0, runner(test, directory.path()));
    eventually("three voters, one of them with an application that starts", || {
        let own = cluster.nodes[slow].try_status()?;
        let state = cluster.nodes[0].status();
        let members = state["member"].as_array()?;
        let all_vote = members.len() == 3 && members.iter().all(|member| member["voting"] == true);
        (all_vote && own["phase"] == "subscribers").then_some(())
    });
    cluster.nodes[1].agent.kill();
    let mut session = cluster.session(0);
    session.edit("running", &routes([1])).ok();
    assert_eq!(cluster.nodes[slow].status()["phase"], "subscribers");
    let text = "critical node-2: This node is starting, and does not serve clients yet.\n\
                If this takes long, check that its applications and the other members have \
                started.";
    await_alarm(&cluster.nodes[slow].agent, "starting", text);
    cluster.nodes[slow].agent.signal(Signal::TERM);
    eventually("the member has received SIGTERM", || {
        cluster.nodes[slow].agent.log().contains("received a signal").then_some(())
    });
    touch(directory.path(), "start");
    cluster.nodes[slow].agent.await_end();
    cluster.nodes[slow].agent.run();
    cluster.leader();
    await_no_alarm(&cluster.nodes[slow].agent, "starting");
    assert_eq!(read_ids(&mut cluster.session(slow)), BTreeSet::from([1]));
}

/// The application of this member refuses the change. The member starts while the application of
/// another member is still being asked.
#[test]
#[ignore = "slow"]
fn a_member_that_comes_up_during_a_vote_can_refuse_the_change() {
    if run_if_asked() {
        return;
    }
    let test = "cluster::applications::a_member_that_comes_up_during_a_vote_can_refuse_the_change";
    let mut cluster = Cluster::start(1);
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    for directory in &directories {
        let node = cluster.spawn_join_run_by(0, runner(test, directory.path()));
        cluster.ready(node);
    }
    let [slow, refuses] = directories.each_ref().map(|directory| directory.path());
    touch(slow, "slow-prepare");
    touch(refuses, "refuse");
    cluster.nodes[2].agent.terminate();
    cluster.leader();
    let mut session = cluster.session(0);
    let request = session.send(&edit_config("running", "", &routes([13])));
    eventually("the vote is open", || slow.join("waits-prepare").exists().then_some(()));
    cluster.nodes[2].agent.run();
    touch(slow, "prepare");
    let refused = session.reply_to(&request).fails_with("operation-failed");
    assert_eq!(refused.app_tag.as_deref(), Some("quorate:refused"), "{}", refused.message);
    assert_eq!(refused.info("member").as_deref(), Some("node-2"));
    assert_eq!(read_ids(&mut session), BTreeSet::new());
}

/// Returns whether the disk of a member records that its complete log is committed.
fn knows_commit(cluster: &Cluster, node: usize) -> bool {
    let agent = &cluster.nodes[node].agent;
    // The member uses its directory, so a copy may contain an unfinished write.
    let copy = tempfile::tempdir().unwrap();
    for file in std::fs::read_dir(agent.path("data")).unwrap() {
        let file = file.unwrap();
        if std::fs::copy(file.path(), copy.path().join(file.file_name())).is_err() {
            return false;
        }
    }
    let output = agent.verify(copy.path(), &[]);
    let text = String::from_utf8(output.stdout).unwrap();
    let after = |words: &str| {
        let rest = text.split_once(words)?.1;
        rest.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u64>().ok()
    };
    let line = text.lines().find(|line| line.starts_with("Log ")).unwrap_or_default();
    let last = line.split_once(" to ").and_then(|(_, rest)| rest.split(',').next()?.parse().ok());
    last.is_some() && after("committed up to ") == last
}

/// The applications need the last change that was acknowledged before the power failure to connect
/// the members.
#[test]
#[ignore = "slow"]
fn members_connected_by_their_applications_recover_from_a_power_failure() {
    if run_if_asked() {
        return;
    }
    let test = "cluster::applications::members_connected_by_their_applications_recover_from_a_power_failure";
    let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let place = |directory: &tempfile::TempDir| {
        touch(directory.path(), "links");
        (free_address(), runner(test, directory.path()))
    };
    let mut cluster = Cluster::start_at(directories.iter().map(place));
    let need = |entry: u32| {
        for directory in &directories {
            std::fs::write(directory.path().join("links"), format!("{entry:07}")).unwrap();
        }
    };
    cluster.leader();
    cluster.session(0).edit("running", &routes([1])).ok();
    let written = Instant::now();
    for node in 0..3 {
        eventually("the disk records the last commit", || {
            knows_commit(&cluster, node).then_some(())
        });
        eprintln!(
            "the disk of node {node} recorded the last commit after at most {:?}",
            written.elapsed()
        );
    }
    need(1);
    (0..3).for_each(|node| cluster.nodes[node].agent.kill());

    // A single member starts. Its application has the configuration, and the errors for its clients
    // give the reason.
    let started = Instant::now();
    cluster.nodes[0].agent.run();
    eprintln!("a single member answered clients after {:?}", started.elapsed());
    assert_eq!(cluster.nodes[0].status()["phase"], "stale");
    let mut lonely = cluster.session(0);
    let read = lonely.request(&read_routes()).fails_with("resource-denied");
    assert_eq!(read.app_tag.as_deref(), Some("quorate:no-quorum"), "{}", read.message);
    let write = lonely.edit("running", &routes([2])).fails_with("resource-denied");
    assert_eq!(write.app_tag.as_deref(), Some("quorate:no-leader"), "{}", write.message);
    (1..3).for_each(|node| cluster.nodes[node].agent.spawn());
    cluster.leader();
    lonely.edit("running", &routes([3])).ok();
    assert_eq!(read_ids(&mut cluster.session(2)), BTreeSet::from([1, 3]));

    // All members start.
    for node in 0..3 {
        eventually("the disk records the last commit", || {
            knows_commit(&cluster, node).then_some(())
        });
    }
    need(3);
    (0..3).for_each(|node| cluster.nodes[node].agent.kill());
    let started = Instant::now();
    (0..3).for_each(|node| cluster.nodes[node].agent.spawn());
    cluster.leader();
    cluster.session(1).edit("running", &routes([4])).ok();
    eprintln!(
        "the cluster accepted a change {:?} after the start of all members",
        started.elapsed()
    );
}
