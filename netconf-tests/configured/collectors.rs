//! The properties of messages on which pmacct and NetGauze rely.

use super::{STARTED, agent, change, changes_of_rack, configure, settings_for, takes_start};
use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::collector::Collector;
use crate::support::eventually;
use crate::support::push::{Subscriber, content, edit, terms};
use crate::support::small_disk::SmallDisk;
use crate::support::socket::Socket;
use serde_json::{Value, json};

#[test]
#[ignore = "slow"]
fn the_publisher_id_differs_between_devices_and_outlives_a_restart() {
    let [one, other] = [agent(), agent()].map(|mut agent| {
        let mut collector = Collector::new();
        configure(&agent, &collector.subscription(1, &changes_of_rack()));
        let id = collector.gets_a(STARTED).publisher_id;

        agent.crash();
        assert_eq!(collector.awaits(|it| it.is(STARTED)).publisher_id, id);
        let state = agent
            .session()
            .request("<get><filter><cluster-state xmlns='urn:quorate:cluster'/></filter></get>");
        let shown = state.element.child("data").child("cluster-state").value("publisher-id");
        assert_eq!(shown, Some(id.to_string()));
        id
    });
    assert_ne!(one, other);
}

#[test]
#[ignore = "slow"]
fn long_changes_are_divided_and_a_long_snapshot_raises_an_alarm() {
    let agent = Agent::start_with(settings_for("enveloped"));
    let mut collector = Collector::new();
    configure(&agent, &collector.subscription(1, &terms("running", "/a:rack/a:port", "on-change")));
    takes_start(&mut collector);

    let kind = "k".repeat(1000);
    let ports = String::from_iter((0..70).map(|it| format!(" port{{name=p{it} kind={kind}}}")));
    edit(&agent, &format!("rack{{{ports}}}"));

    let counts = ["0", "1"].map(|patch_id| {
        let message = collector.gets_a("push-change-update");
        let patch = message.content.child("datastore-changes").child("yang-patch");
        assert_eq!(patch.child("patch-id").text, patch_id);
        assert!(message.raw.len() <= 65_500);
        patch.all("edit").count()
    });
    assert_eq!(counts[0] + counts[1], 70);

    change(&agent, "yp:datastore-xpath-filter=/a:rack");
    assert_eq!(collector.awaits(|it| it.is("push-update")).raw.matches(&kind).count(), 70);
    await_alarm(&agent, "message-too-long", "info subscriptions: * (subscription 1, *)\n*");

    change(&agent, "yp:datastore-xpath-filter=/a:site");
    await_no_alarm(&agent, "message-too-long");
}

#[test]
#[ignore = "slow"]
fn the_envelope_counts_messages_and_the_start_names_the_modules() {
    let agent = Agent::start_with(settings_for("enveloped"));
    let mut collector = Collector::new();
    configure(&agent, &collector.subscription(1, &(changes_of_rack() + " encoding=encode-json")));

    let [started, update] = [1, 2].map(|number| {
        let message: Value = collector.next().raw.parse().unwrap();
        let envelope = &message["ietf-yp-notification:envelope"];
        assert_eq!(envelope["sequence-number"], number);
        assert!(envelope["event-time"].as_str().unwrap().starts_with("20"));
        envelope["contents"].clone()
    });
    let started = &started["ietf-subscribed-notifications:subscription-started"];
    assert_eq!(started["ietf-yang-push-revision:module-version"][0]["name"], "rack");
    assert!(started["ietf-yang-push-revision:yang-library-content-id"].is_string());
    assert_eq!(update["ietf-yang-push:push-update"]["id"], 1);

    let off = "<subscriptions xmlns='urn:ietf:params:xml:ns:yang:ietf-subscribed-notifications'>
        <enable-notification-envelope xmlns='urn:ietf:params:xml:ns:yang:ietf-yp-notification'
        >false</enable-notification-envelope></subscriptions>";
    configure(&agent, off);
    assert!(collector.gets_a(STARTED).raw.contains("ietf-notification:notification"));
}

/// Managers may use the published text of the module, in which `module-version` depends on the feature.
#[test]
#[ignore = "slow"]
fn the_feature_for_module_versions_is_announced_and_the_schema_id_is_that_of_the_release() {
    const RELEASED: &str = "b8b8bfe5f01b77a1a3ce1b53f36b2b6cf655ece22f466fd35c3a3c59b1dbb971";
    let agent = Agent::start_with(Settings {
        file: "yang-push = 'enveloped'".to_owned(),
        modules: Some(vec!["ietf-interfaces".to_owned()]),
        ..Settings::default()
    });

    let library = "<yang-library xmlns='urn:ietf:params:xml:ns:yang:ietf-yang-library'/>";
    let reply = agent.session().request(&format!("<get><filter>{library}</filter></get>"));
    assert!(reply.raw.contains("<feature>yang-push-revision-supported</feature>"));
    assert!(agent.path(&format!("data/models-{RELEASED}")).exists());
}

#[test]
#[ignore = "slow"]
fn a_replay_has_the_events_from_before_a_restart() {
    let mut agent = agent();
    let event = json!({ "event": { "rack:bell": { "note": "early" } } });
    Socket::attach(&agent, "bell", json!({})).request("notify", event).unwrap();
    agent.terminate();
    agent.run();

    let mut collector = Collector::new();
    let events = "stream=NETCONF stream-xpath-filter=/a:bell configured-replay";
    configure(&agent, &collector.subscription(1, events));
    collector.gets_a(STARTED);
    collector.gets("bell{note=early}");
    collector.gets_a("replay-completed");
}

#[test]
#[ignore = "slow, needs mounts"]
fn the_start_of_a_replay_names_the_last_event_that_has_aged() {
    let disk = SmallDisk::mount();
    let mut settings = super::settings();
    settings.arguments.extend(["--data-dir".to_owned(), disk.data().display().to_string()]);
    let agent = Agent::start_with(settings);
    let mut bell = Socket::attach(&agent, "bell", json!({}));
    let mut reader = Subscriber::at(&agent);
    eventually("an aged event", || {
        let event = json!({ "rack:bell": { "note": "n".repeat(10_000) } });
        bell.request("notify", json!({ "event": event })).unwrap();
        content(&reader.read("operational", "sn:streams")).contains("aged-time").then_some(())
    });

    let mut collector = Collector::new();
    configure(&agent, &collector.subscription(1, "stream=NETCONF configured-replay"));
    let started = collector.gets_a(STARTED);
    assert!(started.content.find("replay-previous-event-time").is_some(), "{}", started.raw);
}

#[test]
#[ignore = "slow"]
fn a_restored_copy_of_a_device_has_another_publisher_id() {
    let [mut original, mut copy] = [agent(), agent()];
    let mut collector = Collector::new();
    configure(&original, &collector.subscription(1, &changes_of_rack()));
    let id = collector.gets_a(STARTED).publisher_id;
    original.terminate();
    copy.terminate();

    std::fs::remove_dir_all(copy.path("data")).unwrap();
    let flags = super::settings().arguments;
    let restored =
        copy.restore(&original.path("data"), &Vec::from_iter(flags.iter().map(String::as_str)));
    assert!(restored.status.success(), "{restored:?}");
    copy.run();
    assert_ne!(collector.awaits(|it| it.is(STARTED)).publisher_id, id);
}
