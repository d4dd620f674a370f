//! A card that starts without its partner (PROTOCOL P6).

use super::chassis::Chassis;
use super::{check_fence_runs, with_file};
use crate::support::agent::{Agent, Settings, program};
use crate::support::alarms::{await_alarm, await_no_alarm, await_second_cluster};
use crate::support::routes::{ids, read_ids, read_routes, routes};
use crate::support::socket::Socket;
use crate::support::{eventually, http};
use serde_json::json;
use std::fs;
use std::process::Command;

const TAKEOVER: &str = "takeover --lost node-0 --yes";
const ROUTES: &str = "/bench-routes:routes";

/// Checks that each front end marks its reads, and names the command when it refuses a write.
fn check_front_ends(agent: &Agent) {
    let advice = format!("`quorate cluster {TAKEOVER}`");
    agent.await_log(&advice);

    // Each write waits for a leader, so they run at the same time.
    std::thread::scope(|scope| {
        let mut session = agent.session();
        let reply = session.request(&read_routes());
        assert_eq!(ids(&reply), [1].into());
        assert!(reply.raw.contains("stale=\"true\""), "{}", reply.raw);

        scope.spawn(|| {
            let client = http::Client::at(agent);
            let path = format!("/restconf/data{ROUTES}");
            assert_eq!(client.get(&path).header("Quorate-Stale"), Some("true"));
            let missing = client.get(&format!("{path}/route=0000002"));
            assert_eq!((missing.status, missing.header("Quorate-Stale")), (404, Some("true")));
            let refusal = client.request("DELETE", &path, &[], "").body;
            assert!(refusal.contains(&advice), "{refusal}");
        });
        scope.spawn(|| {
            let mut client = crate::gnmi::Client::at(agent);
            client.check("trailers /routes => quorate-stale=true");
            client.check(&format!("set delete /routes => UNAVAILABLE ~{advice}~"));
        });

        let error = session.edit("running", &routes([9])).fails_with("resource-denied");
        assert!(error.message.contains(&advice), "{error}");
    });

    let mut export = Command::new(program());
    let export = export.args(["export", "--socket"]).arg(agent.socket()).output().unwrap();
    assert!(export.status.success() && export.stderr.starts_with(b"warning: stale"), "{export:?}");

    let wishes = json!({ "subscriptions": [{ "path": ROUTES }] });
    let mut application = Socket::attach(agent, "routes", wishes);
    let first = application.accept("commit");
    assert!(first.to_string().contains("0000001"), "{first}");
    let read = application.request("get", json!({ "datastore": "running", "path": ROUTES }));
    assert_eq!(read.unwrap()["stale"], true);
}

/// Checks that both cards raise the alarm, and serve these routes.
#[track_caller]
fn check_split(chassis: &Chassis, own_routes: [&[u32]; 2]) {
    for (card, expected) in own_routes.into_iter().enumerate() {
        await_second_cluster(&chassis.card(card).agent, "quorate cluster rejoin --yes");
        assert_eq!(chassis.card(card).status_text().0, 5);
        assert_eq!(Vec::from_iter(read_ids(&mut chassis.cluster.session(card))), expected);
    }
}

#[track_caller]
fn rejoin(chassis: &Chassis, card: usize) {
    eventually("the plan", || {
        let output = chassis.card(card).try_cluster_command(&["rejoin"]);
        String::from_utf8_lossy(&output.stdout).find("Nothing has been changed yet")
    });
    chassis.card(card).cluster_command(&["rejoin", "--yes"]);

    chassis.await_armed();
    for node in &chassis.cluster.nodes {
        await_no_alarm(&node.agent, "second-cluster");
    }
}

/// Returns a pair whose card 0 was the only voter and is off, and whose card 1 has started alone.
fn with_lone_card() -> Chassis {
    let mut chassis = Chassis::start();
    chassis.cluster.session(0).edit("running", &routes([1])).ok();
    assert!(chassis.agent(1).terminate().success());
    chassis.agent(0).kill();
    chassis.agent(1).run();
    chassis
}

fn take_over(chassis: &Chassis) {
    crate::cluster::takeover::take_over(chassis.card(1), &["takeover", "--lost", "node-0"]);
}

#[test]
#[ignore = "slow"]
fn a_card_that_was_taken_over_on_a_bench_replaces_nothing_on_the_live_one() {
    let mut chassis = with_lone_card();
    take_over(&chassis);
    chassis.agent(1).kill();
    chassis.agent(0).run();
    super::await_write(&chassis, 0, 2);

    chassis.agent(1).run();
    check_split(&chassis, [&[1, 2], &[1]]);
    chassis.cluster.session(0).edit("running", &routes([3])).ok();

    // A card whose partner has just vanished goes on with its data.
    chassis.agent(0).kill();
    chassis.card(1).refused_command(&["rejoin", "--yes"]);
    chassis.agent(0).run();
    check_split(&chassis, [&[1, 2, 3], &[1]]);

    rejoin(&chassis, 1);
    assert_eq!(read_ids(&mut chassis.cluster.session(1)), [1, 2, 3].into());
    check_fence_runs(&chassis, 0);
}

#[test]
#[ignore = "slow"]
fn a_former_only_voter_without_changes_of_its_own_joins_by_itself() {
    let mut chassis = with_lone_card();
    take_over(&chassis);
    super::await_write(&chassis, 1, 2);

    chassis.bring_back(0);
    assert_eq!(read_ids(&mut chassis.cluster.session(0)), [1, 2].into());
}

#[test]
#[ignore = "slow"]
fn an_only_voter_with_an_older_disk_keeps_what_it_has_acknowledged_since() {
    let mut chassis = Chassis::start();
    let [data, older] = ["data", "older"].map(|name| chassis.card(0).agent.path(name));
    assert!(chassis.agent(1).terminate().success());
    super::await_write(&chassis, 0, 1);
    chassis.agent(0).kill();
    crate::cluster::restored::copy(&data, &older);

    chassis.start_both();
    assert!(chassis.agent(0).terminate().success());
    super::await_write(&chassis, 1, 2);
    chassis.agent(1).kill();

    fs::remove_dir_all(&data).unwrap();
    fs::rename(&older, &data).unwrap();
    chassis.agent(0).run();
    super::await_write(&chassis, 0, 3);
    chassis.agent(1).run();

    let text = "critical * It keeps its data*\n*\n* quorate cluster rejoin --yes";
    await_alarm(&chassis.card(0).agent, "quarantined", text);
    await_second_cluster(&chassis.card(1).agent, "quorate cluster rejoin --yes");
    rejoin(&chassis, 0);
    assert_eq!(read_ids(&mut chassis.cluster.session(0)), [1, 2].into());
    assert!(fs::read_to_string(data.join("discarded-2.xml")).unwrap().contains("0000003"));
}

#[test]
#[ignore = "slow"]
fn a_card_says_that_its_partner_runs_but_is_empty() {
    let mut chassis = with_lone_card();
    fs::remove_dir_all(chassis.card(0).agent.path("data")).unwrap();
    chassis.agent(0).spawn();

    let text = format!("critical * node-0 runs, but is empty*\n*: quorate cluster {TAKEOVER}");
    await_alarm(&chassis.card(1).agent, "no-majority", &text);
    assert!(!chassis.card(1).status_text().1.contains("Start node-0"));

    take_over(&chassis);
    chassis.await_armed();
    assert_eq!(read_ids(&mut chassis.cluster.session(0)), [1].into());
}

#[test]
#[ignore = "slow"]
fn a_card_that_has_missed_changes_serves_stale_reads_until_the_takeover_that_it_names() {
    let file = format!("read-wait-ms = 200\n{}", http::settings().file);
    let mut chassis = Chassis::start_like(&with_file(&file));
    chassis.cluster.session(1).edit("running", &routes([1])).ok();
    assert!(chassis.agent(1).terminate().success());
    chassis.cluster.session(0).edit("running", &routes([2])).ok();
    chassis.agent(0).kill();

    chassis.agent(1).run();
    check_front_ends(&chassis.card(1).agent);
    chassis.card(1).cluster_command(&Vec::from_iter(TAKEOVER.split(' ')));
    super::await_write(&chassis, 1, 3);

    chassis.agent(0).run();
    check_split(&chassis, [&[1, 2], &[1, 3]]);
    rejoin(&chassis, 0);
    assert!(!chassis.card(0).agent.log().contains("takeover --lost"));
    let reply = chassis.cluster.session(0).request(&read_routes());
    assert_eq!(ids(&reply), [1, 3].into());
    assert!(!reply.raw.contains("stale"), "{}", reply.raw);

    let saved = fs::read_to_string(chassis.card(0).agent.path("data/discarded-2.xml")).unwrap();
    assert!(saved.contains("0000002"), "{saved}");
    check_fence_runs(&chassis, 0);
}

#[test]
#[ignore = "slow"]
fn either_card_of_a_new_chassis_serves_after_init_and_the_other_joins_it() {
    for first in 0..2 {
        let mut chassis = Chassis::stopped(&Settings::default());
        chassis.agent(first).spawn();
        let card = chassis.card(first);
        eventually("the advice", || card.refused_command(&["status"]).find("cluster init --name"));

        let with_address = ["init", "--name", "lab", "--address", &card.address];
        assert!(card.refused_command(&with_address).contains("seeds has the address"));
        card.cluster_command(&["init", "--name", "lab"]);
        chassis.cluster.session(first).edit("running", &routes([1])).ok();

        chassis.agent(first).kill();
        chassis.start_both();
        assert_eq!(read_ids(&mut chassis.cluster.session(1 - first)), [1].into());
        assert!(chassis.card(1 - first).status_text().1.contains(" lab"));
    }
}
