//! A member whose clock is wrong.

use crate::shell::script;
use crate::support::agent::Settings;
use crate::support::alarms::{alarm_texts, await_alarm, await_no_alarm};
use crate::support::clock::FakeClock;
use crate::support::cluster::Cluster;
use crate::support::{eventually, http};
use std::time::{SystemTime, UNIX_EPOCH};

/// Starts three members. Only the last one has this clock. It serves HTTPS, so it stores the time.
fn cluster_with(clock: &FakeClock) -> Cluster {
    let mut cluster = Cluster::start_like(2, &Settings::default());
    let node = cluster.add_like(&Settings { variables: clock.variables(), ..http::settings() });
    cluster.start_node(node);
    cluster.await_role(node, "voter");
    cluster
}

#[test]
#[ignore = "slow"]
fn only_the_member_with_the_wrong_clock_has_the_alarm_and_only_until_the_repair() {
    let clock = FakeClock::at("+3d");
    let cluster = cluster_with(&clock);
    let [first, _, wrong] = [0, 1, 2].map(|node| &cluster.nodes[node].agent);

    let text = "minor node-2: The clock of node-2 is 3 days ahead of the other members.\n*";
    await_alarm(wrong, "clock-jumped", text);
    eventually("the offset", || {
        script(first, "show cluster").ok().contains("+3 days").then_some(())
    });
    assert!(cluster.nodes[0].status_text().1.contains("+3 days"));

    // Its changes get the time of the others, also while it leads.
    script(wrong, "configure; set tag a; commit").ok();
    script(first, "request transfer-leadership to node-2").ok();
    script(wrong, "configure; set tag b; commit").ok();
    cluster.await_same_data();
    for id in ["clock-jumped", "event-times-ahead"] {
        assert_eq!(alarm_texts(first, id), Some(Vec::new()), "{id}");
    }

    clock.set("+0");
    await_no_alarm(wrong, "clock-jumped");
}

#[test]
#[ignore = "slow"]
fn a_wrong_clock_that_most_members_contradict_is_not_stored() {
    let clock = FakeClock::at("+3d");
    let cluster = cluster_with(&clock);
    let file = cluster.nodes[2].agent.path("data/last-time");

    // With a stored time in the future, the repaired clock would count as not set after a restart.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    eventually("the time of the majority", || {
        let stored: u128 = std::fs::read_to_string(&file).ok()?.trim().parse().ok()?;
        (stored.abs_diff(now) < 3_600_000).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn a_change_from_the_future_is_no_fault_once_all_clocks_agree() {
    let clock = FakeClock::at("+3d");
    let cluster =
        Cluster::start_like(2, &Settings { variables: clock.variables(), ..Settings::default() });
    let agent = &cluster.nodes[0].agent;
    script(agent, "configure; set tag a; commit").ok();

    clock.set("+0");
    script(agent, "configure; set tag b; commit").ok();
    await_alarm(agent, "event-times-ahead", "info cluster: A clock was ahead. *\n*");
    await_no_alarm(agent, "clock-jumped");

    clock.set("+4d");
    await_no_alarm(agent, "event-times-ahead");
}
