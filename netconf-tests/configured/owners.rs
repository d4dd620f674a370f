//! A subscription has the rights of the user who has changed it last.

use super::{TERMINATED, agent, await_state, change, changes_of_rack, configure};
use super::{settings, takes_start};
use crate::shell::{quorate, script};
use crate::support::access::{People, nacm};
use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::collector::{Collector, subscriptions};
use crate::support::http;
use crate::support::push::{edit, request};

const MAY_SUBSCRIBE: &str = "permit * module-name=ietf-subscribed-notifications; \
    permit * module-name=ietf-subscribed-notif-receivers; permit * module-name=ietf-yang-push; \
    permit * module-name=ietf-udp-notif-transport";

/// Replaces the rules for `ann`.
#[track_caller]
fn set_rules(agent: &Agent, rules: &str) {
    let rules = nacm(&format!("{rules}; for admin; permit *"));
    configure(agent, &rules.replacen('>', " nc:operation='replace'>", 1));
}

/// Starts an agent at which `ann` has configured subscription 1. She may not read the mode.
fn with_subscription_of_ann() -> (Agent, Collector) {
    let (agent, mut collector) = (agent(), Collector::new());
    edit(&agent, "rack{label=a mode=secret}");
    set_rules(&agent, &format!("deny read /a:rack/a:mode; {MAY_SUBSCRIBE}"));

    let config = collector.subscription(1, &changes_of_rack());
    People::at(&agent).session("ann").edit("running", &config).ok();
    assert_eq!(takes_start(&mut collector), "push-update{rack{label=a}}");
    (agent, collector)
}

#[test]
fn by_default_only_administrators_configure_subscriptions_and_filters() {
    let (agent, collector) = (agent(), Collector::new());
    let subscription = collector.subscription(1, &changes_of_rack());
    let filter = request("sn:filters{stream-filter{name=f}}");
    let mut people = People::at(&agent);
    people.session("boss").edit("running", &(subscription.clone() + &filter)).ok();

    set_rules(&agent, "write-default=permit");
    people.ask("ann", "edit rack{label=a}").ok();
    for config in [collector.subscription(2, &changes_of_rack()), filter.replace(">f<", ">g<")] {
        people.session("ann").edit("running", &config).fails_with("access-denied");
    }
}

#[test]
fn the_user_who_changes_a_subscription_becomes_its_owner() {
    let (agent, mut collector) = with_subscription_of_ann();
    await_state(&agent, &["owner{user=ann kind=account"]);

    let mut people = People::at(&agent);
    people.session("boss").edit("running", &subscriptions("subscription{id=1 purpose=x}")).ok();
    collector.awaits(|it| it.brief() == "push-update{rack{label=a mode=secret}}");

    // A user who only changes the address must not get the data of the administrator.
    let mut own = Collector::new();
    people.session("ann").edit("running", &own.subscription(1, &changes_of_rack())).ok();
    assert_eq!(takes_start(&mut own), "push-update{rack{label=a}}");
    collector.gets(TERMINATED);
}

#[test]
fn nobody_can_name_another_owner() {
    let (agent, mut collector) = with_subscription_of_ann();
    set_rules(&agent, "deny read /a:rack/a:mode; permit *");
    let owner = "<owner xmlns='urn:quorate:configured-subscriptions'><user>root</user>
        <kind>recovery</kind></owner></subscription>";
    let config = subscriptions("subscription{id=1 purpose=x}").replace("</subscription>", owner);

    People::at(&agent).session("ann").edit("running", &config).ok();
    await_state(&agent, &["purpose=x", "owner{user=ann kind=account"]);
    edit(&agent, "rack{label=b mode=other}");
    assert!(!collector.awaits(|it| it.raw.contains(">b<")).raw.contains("other"));
}

#[test]
#[ignore = "slow"]
fn a_subscription_follows_the_rules_and_pauses_while_they_deny_it() {
    let (agent, mut collector) = with_subscription_of_ann();
    set_rules(&agent, MAY_SUBSCRIBE);
    assert!(collector.next().brief().contains("mode=secret"));

    set_rules(&agent, "deny exec rpc-name=establish-subscription");
    collector.gets(TERMINATED);
    let text = "major subscriptions: * (subscription 1: its owner ann may not *)\n*";
    await_alarm(&agent, "subscription-invalid", text);

    set_rules(&agent, MAY_SUBSCRIBE);
    takes_start(&mut collector);
    await_no_alarm(&agent, "subscription-invalid");
}

#[test]
#[ignore = "slow"]
fn a_subscription_ends_with_the_access_of_its_owner_until_somebody_takes_it_over() {
    let text = "major subscriptions: * (subscription 1: the access of its owner ann has ended)\n*";
    for ends_logins in [true, false] {
        let (mut agent, mut collector) = with_subscription_of_ann();
        if ends_logins {
            quorate(&agent, "cluster end-logins ann").ok();
            collector.gets(TERMINATED);
        } else {
            agent.settings().file = settings().file.replace("\"ann\"", "\"anna\"");
        }

        agent.crash();
        await_alarm(&agent, "subscription-invalid", text);
        await_state(&agent, &["configured-subscription-state=invalid"]);

        change(&agent, "purpose=mine");
        assert_eq!(takes_start(&mut collector), "push-update{rack{label=a mode=secret}}");
    }
}

#[test]
fn restconf_and_the_command_line_check_a_subscription_and_set_its_owner() {
    let file = format!("yang-push = \"configured\"\n{}", http::settings().file);
    let (agent, mut collector) =
        (Agent::start_with(Settings { file, ..settings() }), Collector::new());
    let (host, port) = collector.address.split_once(':').unwrap();
    let commands = |stream: &str| {
        format!(
            "configure
             set subscriptions receiver-instances receiver-instance c udp-notif-receiver remote-address {host}
             set subscriptions receiver-instances receiver-instance c udp-notif-receiver remote-port {port}
             set subscriptions subscription 1 stream {stream}
             set subscriptions subscription 1 receivers receiver r receiver-instance-ref c
             commit"
        )
    };
    let (wrong, right) = (commands("none"), commands("NETCONF"));
    script(&agent, &wrong).fails_with("stream");
    script(&agent, &right).ok();
    collector.gets_a(super::STARTED);

    let client = http::Client::at(&agent);
    let path = "/restconf/data/ietf-subscribed-notifications:subscriptions/subscription=1";
    let patch = |leaf: &str| {
        let body =
            format!(r#"{{"ietf-subscribed-notifications:subscription":[{{"id":1,{leaf}}}]}}"#);
        client.request("PATCH", path, &[], &body).status
    };
    assert_eq!((patch(r#""stream":"none""#), patch(r#""purpose":"x""#)), (400, 204));
    await_state(&agent, &["owner{user=boss kind=account"]);
}

#[test]
fn routine_work_of_an_administrator_leaves_the_owner() {
    let (agent, mut collector) = with_subscription_of_ann();
    quorate(&agent, "export saved.json").ok();

    let instance = "subscriptions receiver-instances receiver-instance c1";
    for commands in [
        format!("set {instance} udp-notif-receiver max-segment-size 900; commit"),
        "delete subscriptions subscription 1; commit; rollback 1; commit".to_owned(),
    ] {
        script(&agent, &format!("configure; {commands}")).ok();
        collector.gets(TERMINATED);
        assert_eq!(takes_start(&mut collector), "push-update{rack{label=a}}", "{commands}");
    }

    change(&agent, "purpose=mine");
    collector.awaits(|it| it.raw.contains("secret"));
    quorate(&agent, "import saved.json").ok();
    collector.gets(TERMINATED);
    assert_eq!(takes_start(&mut collector), "push-update{rack{label=a}}");

    // The import differs only in the purpose, and must not revive the subscription with other rights.
    People::at(&agent)
        .session("ann")
        .edit("running", &subscriptions("subscription{id=1 purpose=x}"))
        .ok();
    quorate(&agent, "import saved.json").ok();
    await_state(&agent, &["owner{user=ann kind=account"]);
}

#[test]
fn an_administrator_hands_a_subscription_over() {
    let (agent, mut collector) = with_subscription_of_ann();
    change(&agent, "purpose=mine");
    collector.awaits(|it| it.raw.contains("secret"));

    script(
        &agent,
        "configure\nset subscriptions subscription 1 owner user ann kind account\ncommit",
    )
    .ok();
    assert_eq!(takes_start(&mut collector), "push-update{rack{label=a}}");
}

#[test]
#[ignore = "slow"]
fn a_new_account_does_not_inherit_the_subscription_of_a_removed_one() {
    let (mut agent, mut collector) = with_subscription_of_ann();
    let text = std::fs::read_to_string(agent.path("quorate.toml")).unwrap();
    std::fs::write(agent.path("quorate.toml"), text.replace("\"ann\"", "\"anna\"")).unwrap();
    agent.signal(rustix::process::Signal::HUP);
    collector.gets(TERMINATED);
    let text = "major subscriptions: * (subscription 1: the access of its owner ann has ended)\n*";
    await_alarm(&agent, "subscription-invalid", text);

    // The start writes the settings with ann again.
    agent.crash();
    await_alarm(&agent, "subscription-invalid", text);
}

#[test]
fn by_default_only_administrators_reset_a_receiver() {
    let agent = agent();
    let _collector = super::follow_rack(&agent);
    set_rules(&agent, "exec-default=permit");

    let reset = subscriptions("subscription{id=1 receivers{receiver{name=r reset}}}");
    let action = format!("<action xmlns='urn:ietf:params:xml:ns:yang:1'>{reset}</action>");
    People::at(&agent).session("ann").request(&action).fails_with("access-denied");
}
