//! Which member sends what.

use super::{STARTED, await_state, changes_of_rack, configure, gets_label, settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::collector::Collector;
use crate::support::eventually;
use crate::support::push::{edit, set_state, terms};
use crate::support::socket::Socket;
use serde_json::json;
use std::collections::BTreeSet;

/// Starts three members that all vote.
fn cluster() -> Cluster {
    let cluster = Cluster::start_like(3, &settings());
    eventually("three votes", || {
        cluster.nodes.iter().all(|it| it.status()["voting"] == true).then_some(())
    });
    cluster
}

#[test]
#[ignore = "slow"]
fn one_member_sends_shared_data_and_its_successor_starts_again() {
    let mut cluster = cluster();
    let (leader, mut collector) = (cluster.leader(), Collector::new());
    let follower = (leader + 1) % 3;
    configure(&cluster.nodes[follower].agent, &collector.subscription(1, &changes_of_rack()));
    let first = collector.gets_a(STARTED).member;
    collector.gets_a("push-update");

    assert_eq!(first, format!("node-{leader}"));
    for (node, label) in cluster.nodes.iter().zip(["a", "b", "c"]) {
        assert_eq!(gets_label(&mut collector, &node.agent, label), first);
    }
    await_state(&cluster.nodes[follower].agent, &[&format!("sent-by={first}")]);

    cluster.nodes[leader].agent.kill();
    let second = collector.gets_a(STARTED).member;
    assert_ne!(second, first);
    collector.gets("push-update{rack{label=c}}");
    assert_eq!(gets_label(&mut collector, &cluster.nodes[follower].agent, "d"), second);
}

#[test]
#[ignore = "slow"]
fn each_member_sends_its_own_state_and_node_local_data() {
    let cluster = cluster();
    let (leader, mut collector) = (cluster.leader(), Collector::new());
    cluster.nodes[0].cluster_command(&["layout", "local", "/rack:site", "/rack:rack/port"]);
    edit(&cluster.nodes[0].agent, "rack{label=shared}");

    let mut applications = Vec::new();
    for (number, node) in cluster.nodes.iter().enumerate() {
        let mut application =
            Socket::attach(&node.agent, "rack", json!({ "states": ["/rack:health"] }));
        set_state(&mut application, "health/load", json!(format!("l{number}")));
        edit(&node.agent, &format!("site{{zone=z{number}}}"));
        applications.push(application);
    }

    let all = terms("operational", "/a:rack/a:label|/a:site|/a:health", "on-change");
    configure(&cluster.nodes[0].agent, &collector.subscription(1, &all));
    let messages = Vec::from_iter((0..6).map(|_| collector.next()));
    for number in 0..3 {
        let own =
            Vec::from_iter(messages.iter().filter(|it| it.member == format!("node-{number}")));
        let shared = if number == leader { "rack{label=shared} " } else { "" };
        assert!(own[0].is(STARTED));
        assert_eq!(
            own[1].brief(),
            format!("push-update{{{shared}site{{zone=z{number}}} health{{load=l{number}}}}}")
        );
    }

    let follower = (leader + 1) % 3;
    assert_eq!(
        gets_label(&mut collector, &cluster.nodes[follower].agent, "a"),
        format!("node-{leader}")
    );
    set_state(&mut applications[follower], "health/load", json!("high"));
    let update = collector.gets_a("push-change-update");
    assert!(
        update.raw.contains("high") && update.member == format!("node-{follower}"),
        "{update:?}"
    );
}

#[test]
#[ignore = "slow"]
fn a_shared_event_comes_once_and_the_event_of_a_member_from_that_member() {
    let cluster = cluster();
    let mut collector = Collector::new();
    let events =
        "stream=NETCONF stream-xpath-filter=/a:bell|/*[local-name()='netconf-config-change']";
    configure(&cluster.nodes[0].agent, &collector.subscription(1, events));
    collector.gets_a(STARTED);

    let mut senders = BTreeSet::new();
    for node in &cluster.nodes {
        // A member begins when it has applied the subscription.
        await_state(&node.agent, &["configured-subscription-state=valid"]);
        let ring = json!({ "event": { "rack:bell": {} } });
        Socket::attach(&node.agent, "bell", json!({})).request("notify", ring).unwrap();
        senders.insert(collector.awaits(|it| it.is("bell")).member);
    }
    assert_eq!(senders.len(), 3);

    for label in ["a", "b"] {
        edit(&cluster.nodes[1].agent, &format!("rack{{label={label}}}"));
    }
    let revision =
        |collector: &mut Collector| collector.next().content.child("revision").text.clone();
    assert_ne!(revision(&mut collector), revision(&mut collector));
}

#[test]
#[ignore = "slow"]
fn a_leader_that_is_cut_off_says_so_and_resumes_with_a_start() {
    let cluster = Cluster::start_like(2, &settings());
    let (leader, mut collector) = (cluster.leader(), Collector::new());
    configure(&cluster.nodes[leader].agent, &collector.subscription(1, &changes_of_rack()));
    super::takes_start(&mut collector);

    cluster.nodes[1 - leader].pause();
    let reason = collector.gets_a("subscription-suspended").brief();
    assert!(reason.contains("leadership-lost") || reason.contains("no-quorum"), "{reason}");
    cluster.nodes[1 - leader].resume();
    collector.awaits(|it| it.is(STARTED));
    collector.gets_a("push-update");
}

#[test]
#[ignore = "slow"]
fn a_leader_that_also_has_state_says_when_it_stops_sending_shared_data() {
    let cluster = Cluster::start_like(2, &settings());
    let (leader, mut collector) = (cluster.leader(), Collector::new());
    let all = terms("operational", "/a:rack/a:label|/a:health", "on-change");
    configure(&cluster.nodes[leader].agent, &collector.subscription(1, &all));
    super::takes_start(&mut collector);

    cluster.nodes[1 - leader].pause();
    collector.gets_a("subscription-suspended");
    cluster.nodes[1 - leader].resume();
    collector.awaits(|it| it.is(STARTED));
}

#[test]
#[ignore = "slow"]
fn a_follower_reports_a_dead_receiver_and_announces_the_gap() {
    let cluster = cluster();
    let follower = &cluster.nodes[(cluster.leader() + 1) % 3].agent;
    let mut collector = Collector::new();
    configure(follower, &collector.subscription(1, "stream=NETCONF stream-xpath-filter=/a:bell"));
    collector.gets_a(STARTED);
    await_state(follower, &["configured-subscription-state=valid"]);

    let address = collector.address.clone();
    drop(collector);
    let mut bell = Socket::attach(follower, "bell", json!({}));
    bell.request("notify", json!({ "event": { "rack:bell": {} } })).unwrap();
    await_alarm(follower, "receiver-failed", "minor subscriptions: * (subscription 1, *)\n*");
    await_state(follower, &["state=connecting"]);

    Collector::at(address).gets_a(STARTED);
    await_no_alarm(follower, "receiver-failed");
}
