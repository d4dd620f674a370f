//! The setting `yang-push`, models that bring `/subscriptions` themselves, and startup.

use super::{await_state, change, changes_of_rack, configure, follow_rack, gets_label};
use super::{settings, settings_for, takes_start};
use crate::support::agent::{Agent, Settings, root};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::collector::{Collector, subscriptions};
use crate::support::push::{Subscriber, request};
use crate::support::socket::Socket;
use serde_json::json;

const MODULE: &str = "ietf-subscribed-notifications";

/// Returns the settings of a device whose own models have configured subscriptions.
fn with_own_models(mode: &str) -> Settings {
    let mut settings = settings_for(mode);
    let modules =
        [MODULE, "ietf-yang-push", "ietf-subscribed-notif-receivers", "ietf-udp-notif-transport"];
    settings.modules.get_or_insert_default().extend(modules.map(str::to_owned));

    let directory = root().join("yang/ietf").display().to_string();
    settings.arguments.extend(["--yang-dir".to_owned(), directory]);
    for feature in ["configured", "encode-xml", "xpath"] {
        settings.arguments.extend(["--feature".to_owned(), format!("{MODULE}:{feature}")]);
    }
    settings
}

#[test]
#[ignore = "slow"]
fn the_setting_chooses_the_models() {
    for (mode, has_push, has_configured) in
        [("off", false, false), ("dynamic", true, false), ("configured", true, true)]
    {
        let agent = Agent::start_with(settings_for(mode));
        let mut client = Subscriber::at(&agent);
        let library = client.ask("nc:get").raw;
        assert_eq!(library.contains("<name>ietf-yang-push<"), has_push, "{mode}");
        assert_eq!(library.contains("<feature>configured<"), has_configured, "{mode}");

        assert_eq!(client.try_establish("stream=NETCONF").element.find("id").is_some(), has_push);
        let filter = request("sn:filters{stream-filter{name=f}}");
        assert_eq!(agent.session().edit("running", &filter).is_ok(), has_configured, "{mode}");
    }
}

#[test]
#[ignore = "slow"]
fn a_subscription_that_nothing_serves_is_refused_or_raises_an_alarm() {
    let mut agent = Agent::start_with(with_own_models("dynamic"));
    let mut collector = Collector::new();
    let config = collector.subscription(1, &changes_of_rack());
    let refusal = agent.session().edit("running", &config).fails_with("operation-not-supported");
    assert!(refusal.message.contains("set yang-push to \"configured\""), "{refusal}");

    // A maker's own publisher keeps working.
    let follows = json!({ "subscriptions": [{ "path": format!("/{MODULE}:subscriptions") }] });
    let mut publisher = Socket::attach(&agent, "publisher", follows);
    configure(&agent, &config);
    publisher.accept("commit");

    drop(publisher);
    agent.crash();
    await_alarm(&agent, "subscription-invalid", "major subscriptions: * (nothing serves *)\n*");

    // Nobody knows whose rights the stored subscription had.
    *agent.settings() = with_own_models("configured");
    agent.crash();
    await_alarm(&agent, "subscription-invalid", "major subscriptions: * (*it has no owner*)\n*");

    change(&agent, "purpose=mine");
    takes_start(&mut collector);
    await_no_alarm(&agent, "subscription-invalid");
}

#[test]
#[ignore = "slow"]
fn a_restart_begins_the_subscriptions_of_startup() {
    let file = settings().file + "[datastores]\nstartup = true\n";
    let mut agent = Agent::start_with(Settings { file, ..settings() });
    let mut collector = follow_rack(&agent);
    agent
        .session()
        .ok("<copy-config><target><startup/></target><source><running/></source></copy-config>");
    configure(&agent, &subscriptions("subscription@delete{id=1}"));
    collector.gets(super::TERMINATED);

    agent.crash();
    takes_start(&mut collector);
    gets_label(&mut collector, &agent, "a");
}

#[test]
#[ignore = "slow"]
fn a_subscription_survives_new_models_and_stops_if_its_filter_does_not_fit() {
    let mut agent = Agent::start_with(settings());
    let mut collector = follow_rack(&agent);

    agent.settings().modules.get_or_insert_default().push("site".to_owned());
    agent.crash();
    takes_start(&mut collector);
    gets_label(&mut collector, &agent, "a");

    let site =
        request("sn:subscriptions{subscription{id=1 yp:datastore-xpath-filter=/site:system}}");
    configure(&agent, &site);
    agent.settings().modules = settings().modules;
    agent.kill();
    agent.run_accepting_loss();
    // Without its filter, it would send everything.
    await_alarm(
        &agent,
        "subscription-invalid",
        "major subscriptions: * (*did not fit new models)\n*",
    );
    await_state(&agent, &["configured-subscription-state=invalid"]);
}
