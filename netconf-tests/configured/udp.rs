//! The messages that a collector of UDP-notif gets from one agent.

use super::{STARTED, TERMINATED, agent, await_state, change, changes_of_rack, configure};
use super::{follow_rack, gets_label, takes_start};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::free_address;
use crate::support::collector::{Collector, subscriptions, udp_subscription};
use crate::support::push::{Subscriber, edit, request, terms};
use crate::support::socket::Socket;
use serde_json::{Value, json};

#[test]
fn a_subscription_starts_changes_and_ends_with_its_configuration() {
    let agent = agent();
    edit(&agent, "rack{label=a} site{zone=z}");
    let mut collector = Collector::new();
    configure(&agent, &collector.subscription(1, &changes_of_rack()));
    assert_eq!(takes_start(&mut collector), "push-update{rack{label=a}}");

    gets_label(&mut collector, &agent, "b");
    await_state(
        &agent,
        &["configured-subscription-state=valid", "sent-event-records=2", "state=active"],
    );

    change(&agent, "yp:datastore-xpath-filter=/a:site");
    assert!(collector.gets_a("subscription-modified").raw.contains("site"));
    collector.gets("push-update{site{zone=z}}");

    configure(&agent, &subscriptions("subscription@delete{id=1}"));
    collector.gets(TERMINATED);
}

#[test]
fn periodic_updates_come_in_json_until_the_stop_time() {
    let agent = agent();
    edit(&agent, "rack{label=a}");
    let mut collector = Collector::new();
    let periodic = terms("operational", "/a:rack/a:label", "periodic{period=10}");
    configure(&agent, &collector.subscription(1, &format!("{periodic} encoding=encode-json")));

    collector.gets_a(STARTED);
    for _ in 0..2 {
        let message: Value = collector.next().raw.parse().unwrap();
        let update = &message["ietf-notification:notification"]["ietf-yang-push:push-update"];
        assert_eq!(
            update,
            &json!({ "id": 1, "datastore-contents": { "rack:rack": { "label": "a" } } })
        );
    }

    change(&agent, "stop-time=2020-01-01T00:00:00Z");
    collector.awaits(|it| it.is("subscription-completed"));
    await_state(&agent, &["configured-subscription-state=concluded"]);
}

#[test]
fn events_are_filtered_counted_and_replayed() {
    let agent = agent();
    let mut bell = Socket::attach(&agent, "bell", json!({}));
    let mut ring = |note: &str| {
        bell.request("notify", json!({ "event": { "rack:bell": { "note": note } } })).unwrap();
    };
    ring("early");

    let mut collector = Collector::new();
    let events = "stream=NETCONF stream-xpath-filter=/a:bell[a:note!='quiet'] configured-replay";
    configure(&agent, &collector.subscription(1, events));
    collector.gets_a(STARTED);
    collector.gets("bell{note=early}");
    collector.gets_a("replay-completed");

    ring("quiet");
    ring("loud");
    collector.gets("bell{note=loud}");
    await_state(&agent, &["sent-event-records=2"]);
}

#[test]
fn a_long_message_has_segments_or_suspends_its_receiver() {
    let agent = agent();
    let label = "x".repeat(5000);
    edit(&agent, &format!("rack{{label={label}}}"));
    let mut collector = Collector::new();
    let address = collector.address.clone();
    let with = |more| configure(&agent, &udp_subscription(1, &changes_of_rack(), &address, more));

    for (more, bytes) in [("", 1400), ("<max-segment-size>1000</max-segment-size>", 1000)] {
        with(more);
        let update = collector.awaits(|it| it.is("push-update"));
        assert!(update.raw.contains(&label));
        assert_eq!(update.datagrams.iter().max(), Some(&bytes));
    }

    with("<enable-segmentation>false</enable-segmentation>");
    collector.awaits(|it| it.brief() == "subscription-suspended{reason=update-too-big}");
    await_state(&agent, &["state=suspended", "select less"]);

    edit(&agent, "rack{label=short}");
    collector.awaits(|it| it.brief() == "push-update{rack{label=short}}");
}

#[test]
#[ignore = "slow"]
fn a_dead_receiver_delays_nobody_and_gets_all_data_when_it_returns() {
    let agent = agent();
    let address = free_address();
    let mut alive = follow_rack(&agent);
    configure(&agent, &udp_subscription(2, &changes_of_rack(), &address, ""));

    let text = "minor subscriptions: * (subscription 2, receiver r: cannot send to *)\n*";
    await_alarm(&agent, "receiver-failed", text);
    await_state(&agent, &["state=connecting"]);
    gets_label(&mut alive, &agent, "missed");

    let mut returned = Collector::at(address);
    returned.awaits(|it| it.brief() == "push-update{rack{label=missed}}");
    await_no_alarm(&agent, "receiver-failed");
}

#[test]
#[ignore = "slow"]
fn a_reset_and_a_restart_begin_the_stream_again() {
    let mut agent = agent();
    let mut collector = follow_rack(&agent);
    gets_label(&mut collector, &agent, "a");

    let reset =
        "yang:action{sn:subscriptions{subscription{id=1 receivers{receiver{name=r reset}}}}}";
    assert!(Subscriber::at(&agent).ask(reset).element.find("time").is_some());
    assert_eq!(takes_start(&mut collector), "push-update{rack{label=a}}");

    agent.crash();
    assert_eq!(takes_start(&mut collector), "push-update{rack{label=a}}");

    let killed = Subscriber::at(&agent).ask("sn:kill-subscription{id=1}").error();
    assert!(killed.message.contains("delete it"), "{killed}");
    agent.terminate();
    collector.gets("subscription-suspended{reason=member-stopping}");
}

#[test]
fn a_named_filter_serves_both_kinds_of_subscriptions() {
    let agent = agent();
    edit(&agent, "rack{label=a} site{zone=z}");
    let named = |rest: &str| request(&format!("sn:filters{{yp:selection-filter{rest}}}"));
    configure(&agent, &named("{filter-id=f datastore-xpath-filter=/a:rack/a:label}"));

    let terms = "yp:datastore=ds:running yp:selection-filter-ref=f yp:on-change";
    let (mut collector, mut subscriber) = (Collector::new(), Subscriber::at(&agent));
    configure(&agent, &collector.subscription(1, terms));
    assert_eq!(takes_start(&mut collector), "push-update{rack{label=a}}");
    assert!(subscriber.establish(terms) >= 1 << 31);
    subscriber.gets("push-update{rack{label=a}}");

    configure(&agent, &named("{filter-id=f datastore-subtree-filter{a:site}}"));
    collector.gets_a("subscription-modified");
    collector.gets("push-update{site{zone=z}}");
    assert_eq!(subscriber.next().content.name, "subscription-modified");
    subscriber.gets("push-update{site{zone=z}}");

    let removal = named("@delete{filter-id=f}");
    agent.session().edit("running", &removal).fails_with("invalid-value");
    configure(&agent, &(subscriptions("subscription@delete{id=1}") + &removal));
    subscriber.gets("subscription-terminated{reason=filter-unavailable}");
}

#[test]
fn a_subscription_that_cannot_work_is_refused() {
    let agent = agent();
    let mut session = agent.session();
    let udp = |id, terms: &str, more| udp_subscription(id, terms, "127.0.0.1:9", more);
    let rack = changes_of_rack();

    for (config, reason) in [
        (udp(1, "stream=none", ""), "stream"),
        (udp(1, &terms("running", "/a:none", "on-change"), ""), "names no node"),
        (udp(1, &terms("running", "", "periodic{period=1}"), ""), "period"),
        (udp(1, &terms("startup", "", "on-change"), ""), "subscribe to operational"),
        (udp(1, &format!("{rack} source-address=::1"), ""), "cannot reach"),
        (udp(1 << 31, &rack, ""), "dynamic subscriptions"),
        (udp(1, &rack, "<max-segment-size>20</max-segment-size>"), "at least 64"),
        (
            subscriptions("subscription{id=1 stream=NETCONF receivers{receiver{name=r}}}"),
            "no address",
        ),
    ] {
        let message = session.edit("running", &config).error().message;
        assert!(message.contains(reason), "{reason}: {message}");

        session.edit("candidate", &config).ok();
        assert_eq!(session.request("<commit/>").error().message, message);
        session.ok("<discard-changes/>");
    }
    session.holds("running", "");
}
