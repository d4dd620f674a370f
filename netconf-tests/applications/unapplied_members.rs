//! A change that the device of one member lacks (PROTOCOL E5, L18, U0).

use super::plant::{self, PORT, ports, replacement, set, steps, unapplied};
use crate::cluster::pair::chassis::{Chassis, Fence};
use crate::shell::script;
use crate::support::agent::Settings;
use crate::support::alarms::await_no_alarm;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::small_disk::SmallDisk;
use crate::support::socket::{Socket, await_listed, command};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// An application that answers on a thread of its own, until its agent ends.
struct Driver {
    fails: Arc<AtomicBool>,
}

impl Driver {
    fn start(cluster: &Cluster, node: usize, params: Value) -> Self {
        let (mut socket, _) = ports(&cluster.nodes[node].agent, params);
        socket.wait_without_limit();
        let fails = Arc::new(AtomicBool::new(false));
        let own = Arc::clone(&fails);
        std::thread::spawn(move || {
            while let Some(request) = socket.next() {
                let mut answer = json!({ "jsonrpc": "2.0", "id": request["id"] });
                if own.load(Ordering::Relaxed) {
                    answer["error"] = json!({ "code": 2, "message": "the port is taken" });
                } else {
                    answer["result"] = json!({});
                }
                socket.send_bytes(format!("{answer}\n").as_bytes());
            }
        });
        Self { fails }
    }

    fn set_failing(&self, fails: bool) {
        self.fails.store(fails, Ordering::Relaxed);
    }
}

/// Repeats a change until its reply names the failure, because members learn of an application soon after it
/// has attached.
fn await_named(session: &mut Session, words: &str) -> String {
    eventually("the failure in a reply", || {
        Some(set(session, words).raw).filter(|it| it.contains("applied="))
    })
}

#[test]
#[ignore = "slow"]
fn the_reply_and_the_state_of_each_member_name_the_failure_of_another() {
    let cluster = Cluster::start_like(3, &plant::settings());
    let items = json!({ "wait": true, "subscriptions": [{ "path": PORT, "form": "items" }], "leftovers": "sweep", "retry": false });
    let driver = Driver::start(&cluster, 2, items);
    let (agent, mut session) = (&cluster.nodes[0].agent, cluster.session(0));
    driver.set_failing(true);
    await_named(&mut session, "lan lan/a1");

    let reply = set(&mut session, "lan lan/a1 lan/a2").raw;
    for attribute in
        ["application=\"ports\"", "member=\"node-2\"", "reason=\"node-2: the port is taken\""]
    {
        assert!(reply.contains(attribute), "{reply}");
    }
    assert!(
        !set(&mut session, "lan wan lan/a1 lan/a2").raw.contains("applied="),
        "it is not concerned"
    );
    let row = format!("node-2 ports failed create 2 {PORT}[name='a2']");
    eventually("the row", || unapplied(agent).contains(&row).then_some(()));
    assert_eq!(command(agent, &["cluster", "status"]).0, 4);

    let (_, text) = command(agent, &["cli", "show applications"]);
    assert!(text.contains("Not applied:") && text.contains("[name='a2']"), "{text}");
    let text = script(agent, "configure; set plant port a2 slot 7; commit").errors;
    assert!(text.contains("ports on node-2"), "{text}");

    assert_eq!(command(agent, &["applications", "--retry", "ports"]).0, 1);
    driver.set_failing(false);
    assert_eq!(command(agent, &["applications", "--retry", "ports", "--member", "node-2"]).0, 0);
    await_no_alarm(&cluster.nodes[2].agent, "participant-failed");
    eventually("the end of the list", || unapplied(agent).is_empty().then_some(()));
}

#[test]
#[ignore = "slow"]
fn a_repeated_change_repairs_the_device_of_another_member() {
    let cluster = Cluster::start_like(3, &plant::settings());
    let driver = Driver::start(
        &cluster,
        1,
        json!({ "subscriptions": [{ "path": "/plant:plant" }], "retry": false }),
    );
    let mut session = cluster.session(0);
    driver.set_failing(true);
    assert!(!set(&mut session, "lan").raw.contains("applied="), "no ok waits for it");
    eventually("the report", || unapplied(&cluster.nodes[0].agent).pop());

    driver.set_failing(false);
    set(&mut session, "lan");
    await_no_alarm(&cluster.nodes[1].agent, "participant-failed");
}

#[test]
#[ignore = "slow"]
fn a_member_that_restarts_alone_keeps_the_last_change_and_its_hook_can_read_it() {
    let mut cluster = Cluster::start_like(3, &plant::settings());
    let (mut socket, _) = ports(&cluster.nodes[1].agent, json!({}));
    let mut session = cluster.session(0);
    for words in ["lan lan/a1", "lan lan/a1 lan/a2"] {
        session.send(&replacement("running", words));
        socket.accept("commit");
        session.reply().ok();
    }
    [1, 0, 2].into_iter().for_each(|node| cluster.nodes[node].agent.kill());

    cluster.nodes[1].agent.spawn();
    let mut socket = Socket::attach(
        &cluster.nodes[1].agent,
        "ports",
        json!({ "subscriptions": [{ "path": PORT }] }),
    );
    let first = socket.expect("commit");
    assert_eq!((&first["params"]["stale"], &*steps(&first)), (&json!(true), "+a1 +a2"));
    let read = socket.request("get", json!({ "question": first["id"], "side": "after" })).unwrap();
    assert_eq!(read["data"]["plant:plant"]["port"][1]["name"], "a2");
}

#[test]
#[ignore = "slow"]
fn a_leader_whose_required_application_is_stuck_hands_over_to_a_voter_that_has_applied() {
    let required = "[[applications.required]]\nname = 'ports'\npaths = ['/plant:plant/port']\n";
    let settings =
        Settings { file: format!("{}{required}", plant::settings().file), ..plant::settings() };
    let cluster = Cluster::start_like(3, &settings);
    let drivers = [0, 1, 2].map(|node| Driver::start(&cluster, node, json!({})));
    let (leader, mut session) = (cluster.leader(), cluster.session(0));
    let healthy = (leader + 2) % 3;
    (0..3).for_each(|node| drivers[node].set_failing(node != healthy));

    session.ok(&replacement("candidate", "lan lan/a1"));
    let commit = "<commit><confirmed/><persist>p</persist></commit>";
    eventually("the change", || session.request(commit).is_ok().then_some(()));

    // It is stuck after 30 s, but nothing may happen while the commit is pending.
    std::thread::sleep(Duration::from_secs(33));
    let log = cluster.nodes[leader].agent.log();
    assert!(!log.contains("does not follow the configuration"), "{log}");

    session.ok("<commit><persist-id>p</persist-id></commit>");
    eventually("the new leader", || (cluster.leader() == healthy).then_some(()));
}

#[test]
#[ignore = "slow"]
fn an_application_of_another_member_that_has_missed_a_deadline_is_named_at_once() {
    let cluster = Cluster::start_like(3, &plant::settings());
    let (mut socket, _) =
        ports(&cluster.nodes[2].agent, json!({ "wait": true, "deadline-ms": 1000 }));
    let (mut session, mut count) = (cluster.session(0), 0);
    let mut change = || {
        count += 1;
        set(&mut session, &format!("lan lan/a{count}")).raw.contains("member=\"node-2\"")
    };
    let missed = |count: u64| {
        await_listed(&cluster.nodes[2].agent, "ports", "missed-deadlines", count.into())
    };

    // Each wait would count as a missed deadline.
    eventually("the first deadline", || change().then_some(()));
    assert!((0..5).all(|_| change()));
    missed(1);

    while steps(&socket.accept("commit")).rsplit(' ').next() != Some(&format!("+a{count}")) {}
    await_no_alarm(&cluster.nodes[2].agent, "participant-failed");
    assert!(set(&mut session, "lan").raw.contains("member=\"node-2\""));
    missed(2);
}

#[test]
#[ignore = "slow, needs mounts"]
fn a_member_with_a_full_disk_is_named_with_that_reason_until_it_has_caught_up() {
    let disk = SmallDisk::mount();
    let mut cluster = Cluster::start_like(2, &plant::settings());
    let node = cluster.add_like(&plant::settings());
    cluster.nodes[node].agent.add_arguments(&["--data-dir", disk.data().to_str().unwrap()]);
    cluster.nodes[node].agent.settings().file +=
        "[storage]\nreserve-mib = 1\nlog-segment-kib = 64\n";
    cluster.start_node(node);
    let _driver = Driver::start(&cluster, node, json!({ "wait": true }));

    disk.fill();
    let (mut session, mut count) = (cluster.session(0), 0);
    let mut change = |bytes: usize| {
        count += 1;
        set(&mut session, &format!("lan lan/a{count}{}", "0".repeat(bytes))).raw
    };
    eventually("the full disk", || change(900).find("node-2: the disk of its member is full"));

    disk.free();
    eventually("a plain ok", || (!change(0).contains("applied=")).then_some(()));
}

/// A card without power closes no connection.
#[test]
#[ignore = "slow"]
fn no_ok_waits_for_the_driver_of_a_fenced_card() {
    let chassis = Chassis::start_like(&plant::settings());
    let (active, standby) = (chassis.cluster.leader(), chassis.cluster.follower());
    let driver = Driver::start(&chassis.cluster, standby, json!({ "wait": true }));
    let mut session = chassis.cluster.session(active);
    driver.set_failing(true);
    await_named(&mut session, "lan lan/a1");

    chassis.set_fence(active, Fence::Lies);
    chassis.card(standby).pause();
    chassis.card(active).agent.await_log("the partner is fenced, going on alone");
    eventually("a learner", || {
        let status = chassis.card(active).try_status()?;
        (status["member"][standby]["voting"] == false).then_some(())
    });

    let reply = set(&mut session, "lan lan/a1 lan/a2").raw;
    assert!(!reply.contains("applied="), "{reply}");
}
