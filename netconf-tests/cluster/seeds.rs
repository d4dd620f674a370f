//! Clusters that form and scale from equal settings (PROTOCOL G1 to G4).

mod pods;
mod sites;
mod splits;

use super::load::{check_ledgers, common_gap, under_load};
use crate::support::agent::{program, root};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, Node, free_address};
use crate::support::eventually;
use crate::support::routes::routes;
use crate::support::socket::{Socket, command};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

const SECRET: &str = "0123456789abcdef0123456789abcdef";

/// Returns three seeds that have not started. Only a question tells them which entry is theirs.
fn seeds(timeout_s: u64) -> Cluster {
    let ports = [(); 3].map(|()| free_address().split(':').nth(1).unwrap().to_owned());
    let names = ports.each_ref().map(|port| format!("localhost:{port}"));
    let file = format!(
        "[cluster]\nseeds = {names:?}\nsecret-file = 'secret'\nlearner-timeout-s = {timeout_s}\n"
    );
    let mut cluster = Cluster { nodes: Vec::new(), file };
    for (port, secret) in ports.iter().zip([
        SECRET.to_owned(),
        format!("{SECRET}\n"),
        format!("\u{feff}{SECRET}\r\n"),
    ]) {
        add(&mut cluster, format!("127.0.0.1:{port}"), &secret);
    }
    cluster
}

fn add(cluster: &mut Cluster, address: String, secret: &str) -> usize {
    let node = cluster.add_at(address, Vec::new());
    cluster.nodes[node].agent.settings().modules = Some(vec!["bench-routes".to_owned()]);
    fs::write(cluster.nodes[node].agent.path("secret"), secret).unwrap();
    node
}

fn start(cluster: &mut Cluster, nodes: &[usize]) {
    nodes.iter().for_each(|it| cluster.nodes[*it].agent.spawn());
    nodes.iter().for_each(|it| cluster.ready(*it));
}

fn formed(timeout_s: u64) -> Cluster {
    let mut cluster = seeds(timeout_s);
    start(&mut cluster, &[0, 1, 2]);
    await_members(&cluster, 3);
    cluster
}

fn start_learners(cluster: &mut Cluster, count: usize) {
    let learners = Vec::from_iter((0..count).map(|_| add(cluster, free_address(), SECRET)));
    start(cluster, &learners);
}

/// Waits until all seeds know this many members, of which three vote.
#[track_caller]
fn await_members(cluster: &Cluster, count: usize) {
    for node in &cluster.nodes[..3] {
        eventually("the members", || {
            let members = node.try_status()?["member"].as_array()?.clone();
            (members.len() == count
                && members.iter().filter(|it| it["voting"] == true).count() == 3)
                .then_some(())
        });
    }
}

#[track_caller]
fn await_log(node: &Node, text: &str) {
    eventually(text, || node.agent.log().contains(text).then_some(()));
}

fn lose_volume(node: &mut Node) {
    node.agent.kill();
    fs::remove_dir_all(node.agent.path("data")).unwrap();
}

#[test]
#[ignore = "slow"]
fn the_cluster_forms_whichever_seed_starts_last() {
    for last in [0, 2] {
        let mut cluster = seeds(300);
        let early = [add(&mut cluster, free_address(), SECRET), 1, 2 - last];
        early.iter().for_each(|it| cluster.nodes[*it].agent.spawn());
        early
            .iter()
            .for_each(|it| await_log(&cluster.nodes[*it], "waiting for the seeds: localhost:"));
        start(&mut cluster, &[last]);
        cluster.session(last).edit("running", &routes([1])).ok();
        await_members(&cluster, 4);
        cluster.await_role(3, "learner");
        cluster.await_same_data();
    }
}

#[test]
#[ignore = "slow"]
fn the_first_seed_brings_its_configuration() {
    for was_single in [false, true] {
        let mut cluster = seeds(300);
        let first = &mut cluster.nodes[0].agent;
        fs::write(first.path("first.xml"), routes([7])).unwrap();
        let with_seeds = first.settings().clone();
        first.settings().file.insert_str(0, "initial-config = 'first.xml'\n");
        if was_single {
            (first.settings().file, first.settings().arguments) =
                ("initial-config = 'first.xml'".to_owned(), Vec::new());
            first.run();
            first.kill();
            *first.settings() = with_seeds;
        }
        start(&mut cluster, &[0, 1, 2]);
        cluster.session(2).holds("running", &routes([7]));
    }
}

#[test]
#[ignore = "slow"]
fn the_founder_serves_nobody_alone() {
    let mut cluster = seeds(300);
    cluster.nodes[1..]
        .iter_mut()
        .for_each(|it| it.agent.settings().file += "[datastores]\ncandidate = false\n");
    cluster.nodes.iter_mut().for_each(|it| it.agent.spawn());
    await_log(&cluster.nodes[1], "other settings under [datastores]");
    assert_eq!(
        cluster.session(0).edit("running", &routes([1])).error().app_tag.unwrap(),
        "quorate:not-ready"
    );
}

#[test]
#[ignore = "slow"]
fn a_factory_reset_says_that_the_seed_has_joined_again() {
    let cluster = formed(300);

    let (status, text) = command(&cluster.nodes[2].agent, &["factory-reset", "--yes"]);

    assert_eq!(status, 0);
    assert!(text.contains("It has joined again through its seeds."), "{text}");
    await_members(&cluster, 3);
}

#[test]
#[ignore = "slow"]
fn each_seed_comes_back_without_its_volume() {
    let mut cluster = formed(300);
    let ledgers = under_load(&mut cluster, |cluster| {
        for node in 0..3 {
            lose_volume(&mut cluster.nodes[node]);
            start(cluster, &[node]);
            await_members(cluster, 3);
        }
    });
    check_ledgers(&cluster, &ledgers);
}

/// Too few of the voters that the learner knows are left to confirm its removal.
#[test]
#[ignore = "slow"]
fn a_removed_learner_rejoins_after_the_voters_were_replaced() {
    let mut cluster = formed(2);
    start_learners(&mut cluster, 1);
    await_members(&cluster, 4);

    for replaced in [2, 3] {
        cluster.nodes[3].agent.kill();
        await_members(&cluster, 3);
        for node in 0..replaced {
            lose_volume(&mut cluster.nodes[node]);
            start(&mut cluster, &[node]);
            await_members(&cluster, 3);
        }
        cluster.session(0).edit("running", &routes([replaced.try_into().unwrap()])).ok();

        start(&mut cluster, &[3]);
        await_members(&cluster, 4);
        cluster.await_same_data();
    }
}

#[test]
#[ignore = "slow"]
fn two_empty_seeds_wait_for_the_third_and_follow_its_takeover() {
    let mut cluster = formed(300);
    cluster.session(2).edit("running", &routes([1])).ok();
    let before = cluster.session(2).read("running");
    cluster.nodes[2].agent.kill();
    cluster.nodes[..2].iter_mut().for_each(lose_volume);
    cluster.nodes[..2].iter_mut().for_each(|it| it.agent.spawn());
    await_log(&cluster.nodes[0], "waiting for the seeds");
    start(&mut cluster, &[2]);
    let takeover = ["takeover", "--lost", "node-0", "--lost", "node-1", "--yes"];
    await_alarm(&cluster.nodes[2].agent, "no-majority", "*\n*\n*\n*\n*quorate cluster takeover*");
    cluster.nodes[2].cluster_command(&takeover);
    cluster.ready(0);
    await_members(&cluster, 3);
    assert_eq!(cluster.session(0).read("running"), before);
}

#[test]
#[ignore = "slow"]
fn empty_seeds_found_no_cluster_beside_a_learner_and_follow_its_takeover() {
    let mut cluster = formed(300);
    start_learners(&mut cluster, 1);
    cluster.session(3).edit("running", &routes([1])).ok();
    cluster.nodes[..3].iter_mut().for_each(lose_volume);
    await_alarm(&cluster.nodes[3].agent, "no-majority", "*\n*\n*\n*\n*quorate cluster takeover*");
    cluster.nodes[..3].iter_mut().for_each(|it| it.agent.spawn());
    await_log(&cluster.nodes[0], &cluster.nodes[3].address);
    let lost = ["--lost", "node-0", "--lost", "node-1", "--lost", "node-2"];
    let takeover = [&["takeover", "--yes"], &lost[..]].concat();
    eventually("the takeover", || {
        cluster.nodes[3].try_cluster_command(&takeover).status.success().then_some(())
    });
    for seed in 0..3 {
        cluster.ready(seed);
        cluster.session(seed).holds("running", &routes([1]));
    }
}

#[test]
#[ignore = "slow"]
fn a_required_application_of_a_learner_counts_from_its_first_attachment() {
    let mut cluster = formed(300);
    cluster.file +=
        "[[applications.required]]\nname = 'routes'\npaths = ['/bench-routes:routes']\n";
    start_learners(&mut cluster, 1);
    let learner = &cluster.nodes[3].agent;
    await_alarm(learner, "application-missing", "major routes: *Z.\n*");
    cluster.session(0).edit("running", &routes([1])).ok();
    let wishes = serde_json::json!({ "phases": ["validate"], "subscriptions": [{ "path": "/bench-routes:routes" }] });
    let mut application = Socket::attach(learner, "routes", wishes);
    application.catch_up();
    await_no_alarm(learner, "application-missing");
    drop(application);
    await_alarm(learner, "application-missing", "*are refused until it works.\n*\n*");
    cluster.session(0).edit("running", &routes([2])).fails_with("operation-failed");
}

#[test]
#[ignore = "slow"]
fn a_wrong_secret_or_a_used_name_admits_nobody() {
    let mut cluster = formed(300);
    for (secret, name, reason) in [
        (&*SECRET.to_uppercase(), "new", "it has another secret"),
        ("short", "new", "needs 32 random characters"),
        (SECRET, "node-1", "the running member node-1"),
    ] {
        let node = add(&mut cluster, free_address(), secret);
        cluster.nodes[node].agent.settings().arguments[1] = name.to_owned();
        cluster.nodes[node].agent.spawn();
        await_log(&cluster.nodes[node], reason);
    }
    await_members(&cluster, 3);
}

#[test]
#[ignore = "slow"]
fn a_seed_is_replaced_while_most_members_are_dead_learners() {
    let mut cluster = formed(600);
    start_learners(&mut cluster, 4);
    // Longer than a link may be silent, unless it rests.
    std::thread::sleep(Duration::from_secs(3));
    await_no_alarm(&cluster.nodes[3].agent, "member-silent");
    cluster.nodes[4].pause();
    await_alarm(
        &cluster.nodes[3].agent,
        "member-silent",
        "minor node-4: *\n*the leader removes a learner after*",
    );
    cluster.nodes[3..].iter_mut().for_each(|it| it.agent.kill());
    lose_volume(&mut cluster.nodes[1]);
    start(&mut cluster, &[1]);
    await_members(&cluster, 7);
}

#[test]
#[ignore = "slow"]
fn a_member_with_another_secret_is_an_alarm() {
    let mut cluster = formed(0);
    assert!(cluster.nodes[1].agent.terminate().success());
    fs::write(cluster.nodes[1].agent.path("secret"), SECRET.to_uppercase()).unwrap();
    start(&mut cluster, &[1]);
    await_alarm(&cluster.nodes[0].agent, "settings-differ", "major node-1: *secret-file*\n*");
}

#[test]
#[ignore = "slow"]
fn a_node_with_too_little_memory_waits_and_says_why() {
    let mut cluster = formed(300);
    let long = format!("<description>{}</description></route>", "x".repeat(3 << 20));
    cluster.session(0).edit("running", &routes([1]).replace("</route>", &long)).ok();
    cluster.await_same_data();

    cluster.file.insert_str(0, "memory-mib = 32\n");
    let small = add(&mut cluster, free_address(), SECRET);
    cluster.nodes[small].agent.spawn();

    await_log(&cluster.nodes[small], "raise its memory-mib");
    await_members(&cluster, 3);
}

fn scale_to(members: usize) {
    let (mut cluster, began) = (formed(5), Instant::now());
    let ledgers = under_load(&mut cluster, |cluster| {
        start_learners(cluster, members - 3);
        await_members(cluster, members);
        cluster.nodes[3..].iter_mut().for_each(|it| it.agent.kill());
        await_members(cluster, 3);
    });
    eprintln!("longest gaps: {:?}", Vec::from_iter(ledgers.iter().map(|it| it.longest_gap(began))));
    assert_eq!(ledgers.iter().map(|it| it.failures()).sum::<usize>(), 0);
    cluster.nodes.truncate(4);
    cluster.nodes[3].agent.spawn();
    await_log(&cluster.nodes[3], "this node has joined the cluster and is up to date");
    check_ledgers(&cluster, &ledgers);
    cluster.nodes[3].cluster_command(&["leave"]);
    assert!(cluster.nodes[3].agent.await_end().contains("was removed from its cluster"));
}

#[test]
#[ignore = "slow"]
fn learners_come_and_go_without_a_failed_write() {
    scale_to(8);
}

/// Doubles a cluster under writes, and prints what that has cost.
fn double_from(members: usize) {
    let mut cluster = formed(300);
    let term = |cluster: &Cluster| {
        eventually("a status", || cluster.nodes[0].try_status())["term"].clone()
    };
    let mut began = Instant::now();

    let ledgers = under_load(&mut cluster, |cluster| {
        start_learners(cluster, members - 3);
        await_members(cluster, members);
        eprintln!("{members} members after {:.1?}: term {}", began.elapsed(), term(cluster));

        began = Instant::now();
        start_learners(cluster, members);
        await_members(cluster, 2 * members);
    });

    let logs = String::from_iter(cluster.nodes.iter().map(|node| node.agent.log()));
    let dropped = logs.matches("no data received for").count();
    eprintln!(
        "{} members after {:.1?} more: {} writes, longest gap {:.1?}, term {}, {} handovers, \
         {dropped} links dropped for silence",
        2 * members,
        began.elapsed(),
        ledgers.iter().map(|it| it.oks_since(began)).sum::<usize>(),
        common_gap(&ledgers, began, Instant::now()),
        term(&cluster),
        logs.matches("leadership is handed over").count(),
    );
    assert!(dropped < members, "{dropped} links were dropped");
    check_ledgers(&cluster, &ledgers);
}

mod long {
    #[test]
    #[ignore = "starts 32 agents"]
    fn from_3_to_32_members_and_back() {
        super::scale_to(32);
    }

    #[test]
    #[ignore = "starts 32 agents"]
    fn from_16_to_32_members_under_writes() {
        super::double_from(16);
    }
}

#[test]
#[ignore = "slow"]
fn a_token_admits_a_learner_also_after_a_snapshot() {
    let mut cluster = Cluster::start(1);
    let token = cluster.nodes[0].cluster_command(&["token", "--role", "learner"]);
    let (voter, learner) = (cluster.join(0), cluster.add());
    let member = cluster.nodes[voter].address.clone();
    cluster.await_role(voter, "voter");
    cluster.nodes[voter].cluster_command(&["transfer-leadership"]);
    cluster.nodes[learner].spawn_with(&["--join", &member, "--token", &token]);
    cluster.ready(learner);
    // Each new member lacks a vote at first. But only a real change of the role gets into the history.
    cluster.nodes[voter].cluster_command(&["set", "node-2", "--role", "voter"]);
    assert!(
        cluster.nodes[voter].cluster_command(&["history"]).contains("node-2 has the role voter")
    );
}

fn is_ok(address: &str, path: &str) -> Option<bool> {
    let (mut stream, mut answer) = (TcpStream::connect(address).ok()?, String::new());
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
    stream.read_to_string(&mut answer).ok()?;
    Some(answer.split(' ').nth(1)? == "200")
}

/// Only addresses and directories differ from the files.
#[test]
#[ignore = "slow"]
fn the_settings_and_probes_for_containers_work() {
    for name in ["compose", "statefulset"] {
        let text = fs::read_to_string(root().join(format!("conf/{name}.yaml"))).unwrap();
        let after =
            |start| text.split_once(start).map(|(_, rest)| rest.split([',', ']']).next().unwrap());
        let file = text.split_once(": |\n").unwrap().1.replace("/run/secrets/", "");
        let mut cluster = Cluster { nodes: Vec::new(), file: String::new() };
        let [addresses, monitors] = [(); 2].map(|()| [(); 3].map(|()| free_address()));
        for (address, monitor) in addresses.iter().zip(&monitors) {
            let node = add(&mut cluster, address.clone(), SECRET);
            let settings = cluster.nodes[node].agent.settings();
            (settings.file, settings.modules) =
                (file.replace("0.0.0.0:8831", monitor), Some(Vec::new()));
            settings.variables = vec![("QUORATE_SEEDS".to_owned(), addresses.join(", "))];
        }
        let socket = cluster.nodes[0].agent.socket();
        let is_ready = || match after("readinessProbe: {httpGet: {path: ") {
            Some(path) => is_ok(&monitors[0], path).unwrap(),
            None => Command::new(program())
                .arg(after("/usr/bin/quorate, ").unwrap())
                .arg("--socket")
                .arg(&socket)
                .output()
                .unwrap()
                .status
                .success(),
        };
        cluster.nodes[0].agent.spawn();
        cluster.nodes[0].agent.await_start().ok().unwrap();
        assert!(!is_ready());
        assert!(
            after("livenessProbe: {httpGet: {path: ")
                .is_none_or(|path| is_ok(&monitors[0], path).unwrap())
        );
        start(&mut cluster, &[1, 2]);
        eventually("the probe passes", || is_ready().then_some(()));
    }
}
