//! The state and the alarms of a pair, as operators and applications see them.

mod split;

use super::chassis::{Chassis, Fence};
use crate::monitor::{get, health};
use crate::references;
use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::http::{self, Client};
use crate::support::routes::routes;
use crate::support::socket::{Socket, command};
use serde_json::json;

const MONITOR: &str = "[monitor]\nlisten = '127.0.0.1:0'\n";

fn monitored() -> Chassis {
    Chassis::start_like(&Settings { file: MONITOR.to_owned(), ..Settings::default() })
}

#[track_caller]
fn check_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is missing in:\n{text}");
}

#[track_caller]
fn await_safe_to_stop(agent: &Agent) {
    eventually("a safe stop", || health(agent, &["--safe-to-stop"]).0.then_some(()));
}

#[track_caller]
fn check_unsafe_to_stop(agent: &Agent, reason: &str) {
    let (is_safe, error) = health(agent, &["--safe-to-stop"]);
    assert!(!is_safe);
    check_contains(&error, reason);
}

/// The active card of a pair with an alarm has a value for every metric.
#[test]
#[ignore = "slow"]
fn the_reference_of_metrics_is_current() {
    let mut chassis = monitored();
    let standby = 1 - chassis.cluster.leader();
    chassis.kill_attend(standby);

    let metrics = eventually("an alarm on the active card", || {
        let (_, metrics) = get(&chassis.card(chassis.cluster.leader()).agent, "/metrics");
        let signs = ["\nquorate_alarm{", "\nquorate_member_last_contact_seconds{"];
        signs.iter().all(|sign| metrics.contains(sign)).then_some(metrics)
    });
    references::check("metrics.md", &references::metrics_table(&metrics));
}

#[test]
#[ignore = "slow"]
fn a_healthy_pair_shows_its_roles_everywhere_and_has_no_alarm() {
    let chassis = monitored();
    let active = chassis.cluster.leader();

    for (card, role) in [(active, "active"), (1 - active, "standby")] {
        let agent = &chassis.card(card).agent;
        let partner = &chassis.card(1 - card).name;
        let lines = format!(
            "Pair       this card is {role}, its partner is {partner}\nFailover   possible\n"
        );

        let text = eventually("a healthy card", || {
            let (status, text) = chassis.card(card).status_text();
            (status == 0).then_some(text)
        });
        check_contains(&text, &lines);
        assert!(!text.contains("third") && !text.contains("may fail"), "{text}");
        let shown = command(agent, &["cli", "show cluster"]).1;
        check_contains(&shown, &lines);
        let rows = shown.lines().skip_while(|line| !line.starts_with("NAME"));
        let mut roles = Vec::from_iter(rows.filter_map(|row| row.split_whitespace().nth(2)));
        roles.sort_unstable();
        assert_eq!(roles, ["ROLE", "active", "standby"], "{shown}");

        let (_, metrics) = get(agent, "/metrics");
        check_contains(&metrics, &format!("quorate_pair_role{{role=\"{role}\"}} 1\n"));
        check_contains(&metrics, "quorate_pair_failover_possible 1\n");

        let read =
            json!({ "datastore": "operational", "path": "/quorate-cluster:cluster-state/pair" });
        let reply = Socket::attach(agent, "lamp", json!({})).request("get", read).unwrap();
        let expected = json!({
            "role": role,
            "partner": partner,
            "active": chassis.card(active).name,
            "failover-possible": true,
        });
        assert_eq!(reply["data"]["quorate-cluster:cluster-state"]["pair"], expected);

        await_safe_to_stop(agent);
    }
}

#[test]
#[ignore = "slow"]
fn operators_and_applications_learn_that_the_partner_has_gone_and_returned() {
    let mut chassis = Chassis::start();
    let wanted = json!({ "notifications": ["/quorate-cluster:pair-change"] });
    let mut socket = Socket::attach(chassis.agent(0), "lamp", wanted);
    let mut next_change =
        || socket.expect("notification")["params"]["event"]["quorate-cluster:pair-change"].take();

    assert!(chassis.agent(1).terminate().success());
    let text = "major node-1: This card has no contact with its partner node-1. New changes are on \
                one disk only.\n\
                Is it running, and can it be reached at *?\n\
                If it is broken, start an empty spare card in its place.";
    await_alarm(chassis.agent(0), "no-partner", text);
    let (status, page) = chassis.card(0).status_text();
    assert_eq!((status, page.matches("\n! ").count()), (4, 1), "{page}");
    check_unsafe_to_stop(chassis.agent(0), "node-1 is not connected");

    let alone = json!({
        "role": "active",
        "partner": "node-1",
        "active": "node-0",
        "failover-possible": false,
        "obstacle": "there is no contact with a partner",
    });
    eventually("the event of the stop", || (next_change() == alone).then_some(()));

    chassis.bring_back(1);
    await_no_alarm(chassis.agent(0), "no-partner");
    eventually("the event of the return", || {
        (next_change()["failover-possible"] == true).then_some(())
    });
    await_safe_to_stop(chassis.agent(0));
}

#[test]
#[ignore = "slow"]
fn a_card_without_a_fence_or_a_vote_prevents_a_failover() {
    let mut chassis = Chassis::start();

    chassis.kill_attend(1);
    let text = "major cluster: No failover is possible, because quorate attend does not run on \
                node-1.\n\
                On that card, start the service quorate-attend. If it runs, see its log.";
    await_alarm(chassis.agent(0), "no-failover", text);
    await_safe_to_stop(chassis.agent(0));
    chassis.attend(1, &[]);
    await_no_alarm(chassis.agent(0), "no-failover");

    chassis.card(0).cluster_command(&["set", "node-1", "--role", "learner"]);
    let text = "major cluster: No failover is possible, because node-1 has no vote.\n\
                Give it the role voter.";
    await_alarm(chassis.agent(0), "no-failover", text);
    check_unsafe_to_stop(chassis.agent(0), "node-1 has no vote");
    chassis.card(0).cluster_command(&["set", "node-1", "--role", "voter"]);
    await_no_alarm(chassis.agent(0), "no-failover");

    chassis.card(0).cluster_command(&["policy", "fully-synchronous"]);
    let text = "minor cluster: No failover is possible, because the policy fully-synchronous \
                needs both cards.\n\
                To let one card take changes alone: quorate cluster policy synchronous";
    await_alarm(chassis.agent(0), "no-failover", text);
    chassis.card(0).cluster_command(&["policy", "synchronous"]);
    await_no_alarm(chassis.agent(0), "no-failover");
}

#[test]
#[ignore = "slow"]
fn a_card_advises_a_takeover_only_after_its_fence_has_failed() {
    let mut chassis = monitored();
    let card = chassis.cluster.leader();
    chassis.set_fence(card, Fence::Hangs);
    chassis.agent(1 - card).kill();

    chassis.await_leaf(card, "role", "fencing");
    let (status, page) = chassis.card(card).status_text();
    assert!(status == 5 && !page.contains("takeover"), "{page}");

    chassis.kill_attend(card);
    let text = "critical node-*: This card accepts no changes and its data may be old, because \
                node-* may have gone on without it.\n\
                Start node-*, or repair the link to it.\n\
                If it is switched off or empty, and you give up the changes that only it has: quorate \
                cluster takeover --lost node-* --yes";
    await_alarm(chassis.agent(card), "no-majority", text);
    let text = "major node-*: The last run of the fence on this card has failed. (*)\n\
                Repair the fence. See the log of quorate-attend.\n\
                Then restart the service quorate-attend.";
    await_alarm(chassis.agent(card), "fence-failed", text);

    chassis.set_fence(card, Fence::Resets);
    chassis.attend(card, &[]);
    await_no_alarm(chassis.agent(card), "fence-failed");
    await_no_alarm(chassis.agent(card), "no-majority");
    chassis.cluster.session(card).edit("running", &routes([1])).ok();

    let (_, metrics) = get(chassis.agent(card), "/metrics");
    check_contains(&metrics, "quorate_pair_fences_total{outcome=\"succeeded\"} 1\n");
}

#[test]
#[ignore = "slow"]
fn the_test_finds_a_fence_that_lies_and_passes_after_its_repair() {
    let mut chassis = Chassis::start();
    let (status, text) = command(chassis.agent(0), &["cluster", "test-fence"]);
    assert!(status == 1 && chassis.fence_runs(0).is_empty(), "{text}");
    check_contains(&text, "really reset node-1");

    chassis.set_fence(0, Fence::Lies);
    check_contains(&chassis.card(0).refused_command(&["test-fence", "--yes"]), "kept running");
    let text = "critical cluster: The fence on node-0 has reported success, but node-1 has kept \
                running. With such a fence, a split brain is possible.\n\
                Repair the fence on node-0.\n\
                Then let it reset node-1, with this command on node-0: quorate cluster test-fence \
                --yes";
    for card in 0..2 {
        await_alarm(chassis.agent(card), "fence-lied", text);
    }
    assert_eq!(health(chassis.agent(0), &["--writes"]), (true, String::new()));

    chassis.set_fence(0, Fence::Resets);
    check_contains(&chassis.card(0).cluster_command(&["test-fence", "--yes"]), "has reset node-1");
    chassis.bring_back(1);
    for card in 0..2 {
        await_no_alarm(chassis.agent(card), "fence-lied");
        await_no_alarm(chassis.agent(card), "fence-failed");
    }
}

#[test]
#[ignore = "slow"]
fn only_administrators_test_the_fence_and_each_test_is_audited() {
    let chassis = Chassis::start_like(&http::settings());
    chassis.set_fence(0, Fence::Fails);
    let agent = &chassis.card(0).agent;
    let boss = Client::at(agent);
    let guest = boss.user("guest");
    let operation = "/restconf/operations/quorate-cluster:test-fence";

    let state = guest.get("/restconf/data/quorate-cluster:cluster-state/pair").json();
    assert_eq!(state["quorate-cluster:pair"]["partner"], "node-1");
    assert_eq!(guest.request("POST", operation, &[], "").status, 403);
    assert!(chassis.fence_runs(0).is_empty());

    check_contains(&boss.request("POST", operation, &[], "").body, "the fence has failed");
    agent.await_log("operation=\"test-fence\" result=\"operation-failed\"");

    assert_eq!(command(agent, &["cli", "request test-fence"]).0, 1);
    assert_eq!(chassis.fence_runs(0), ["node-1", "node-1"]);
}

#[test]
#[ignore = "slow"]
fn a_member_of_an_ordinary_cluster_may_stop_only_if_a_majority_stays() {
    let mut cluster = Cluster::start(3);
    await_safe_to_stop(&cluster.nodes[0].agent);
    check_contains(&cluster.nodes[0].refused_command(&["test-fence", "--yes"]), "setting `pair`");

    assert!(cluster.nodes[2].agent.terminate().success());
    check_unsafe_to_stop(&cluster.nodes[0].agent, "node-2 is not");
}
