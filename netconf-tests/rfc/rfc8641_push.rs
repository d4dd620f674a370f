//! Subscriptions to datastores (RFC 8641), and their capabilities (RFC 9196).

use crate::support::access::{nacm, operation};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::events::Notification;
use crate::support::push::{
    ONLY_CHANGES, PUSH, Subscriber, agent, brief, content, edit, set_state, settings, terms,
};
use crate::support::socket::Socket;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const OFTEN: &str = "periodic{period=10}";
const HOURLY: &str = "periodic{period=360000}";
const DAMPENED: &str = "on-change{sync-on-start=false dampening-period=360000}";

fn milliseconds(update: &Notification) -> i128 {
    OffsetDateTime::parse(&update.time, &Rfc3339).unwrap().unix_timestamp_nanos() / 1_000_000
}

fn provider(agent: &Agent) -> Socket {
    Socket::attach(
        agent,
        "load",
        json!({ "providers": [{ "path": "/rack:health/load", "deadline-ms": 60_000 }], "states": ["/rack:health/sensor"] }),
    )
}

/// Runs lines of `EDIT => UPDATE`. An edit alone causes no update.
#[track_caller]
fn check(agent: &Agent, subscriber: &mut Subscriber, script: &str) {
    for line in script.lines() {
        let mut parts = line.split(" => ");
        edit(agent, parts.next().unwrap());
        parts.for_each(|update| drop(subscriber.gets(update)));
    }
}

#[test]
fn each_change_is_a_numbered_patch_and_a_resync_starts_again() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    edit(&agent, "rack{label=a}");
    let id = own.establish(&terms("running", "a:rack", "on-change"));
    let first = own.gets("push-update{rack{label=a}}");
    assert_eq!((first.number("id"), &*first.content.namespace), (id, PUSH));
    check(
        &agent,
        &mut own,
        "rack{label=b} => #0 [replace /rack:rack/label label=b]
        rack{label=b} site{zone=a}
        rack{port{name=1/2}} => #1 [create /rack:rack/port=1%2F2 port{name=1/2}]
        rack{port@delete{name=1/2}} => #2 [delete /rack:rack/port=1%2F2]
        rack{dns=a} => #3 [insert /rack:rack/dns=a where=first dns=a]
        rack{dns=b} => #4 [insert /rack:rack/dns=b point=/rack:rack/dns=a where=after dns=b]
        rack{dns@first=c} => #5 [insert /rack:rack/dns=c where=first dns=c]
        rack{dns@first=b} => #6 [move /rack:rack/dns=b where=first]",
    );
    own.order("resync", id, "").ok();
    own.gets("push-update{rack{label=b dns=b dns=c dns=a}}");
    check(&agent, &mut own, "rack{fan} => #0 [create /rack:rack/fan fan]");
}

#[test]
fn excluded_changes_and_the_first_update_can_be_left_out() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    edit(&agent, "rack{label=a mode=a}");
    own.establish(&terms(
        "intended",
        "",
        "on-change{sync-on-start=false excluded-change=replace excluded-change=insert}",
    ));
    check(
        &agent,
        &mut own,
        "rack{label=b dns=a}
        rack{label=c tag=a} => #0 [create /rack:rack/tag=a tag=a]
        rack{mode@delete} => #1 [delete /rack:rack/mode]",
    );
}

#[test]
#[ignore = "slow"]
fn periodic_updates_repeat_the_data_of_each_datastore() {
    let agent = agent();
    for datastore in ["running", "intended", "operational", "candidate"] {
        let mut own = Subscriber::at(&agent);
        edit(&agent, "site{zone=a}");
        own.establish(&terms(datastore, "/a:site", OFTEN));
        let times = [(); 4].map(|()| milliseconds(&own.gets("push-update{site{zone=a}}")));
        assert!(times.is_sorted() && times[3] - times[0] >= 200, "{times:?}");
        let verb = if datastore == "candidate" { "stage" } else { "edit" };
        let mut editor = agent.session();
        editor.ok(&operation(&format!("{verb} site{{zone=b}}")));
        own.awaits("push-update{site{zone=b}}");
    }
}

#[test]
#[ignore = "slow"]
fn updates_wait_for_a_multiple_of_the_period_from_the_anchor() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    own.establish(&terms("running", "a:site", HOURLY));
    let start = own.next();
    own.establish(&terms(
        "running",
        "a:site",
        &format!("periodic{{period=360000 anchor-time={}}}", start.time),
    ));
    for anchor in ["2001-01-01T00:00:00Z", "2999-01-01T00:00:00Z"] {
        let id = own.establish(&terms(
            "running",
            "a:site",
            &format!("periodic{{period=50 anchor-time={anchor}}}"),
        ));
        let update = own.next();
        assert_eq!(update.number("id"), id);
        assert!(milliseconds(&update) / 500 > milliseconds(&start) / 500);
        own.order("delete", id, "").ok();
        own.early.clear();
    }
}

#[test]
#[ignore = "slow"]
fn equal_subscriptions_share_a_question_and_a_failure_makes_the_update_incomplete() {
    let agent = agent();
    let mut provider = provider(&agent);
    let mut all = [(); 3].map(|()| Subscriber::at(&agent));
    let (stop, stopped) = std::sync::mpsc::channel();
    let answers = std::thread::spawn(move || {
        for number in (0_u32..).take_while(|_| stopped.try_recv().is_err()) {
            let read = provider.expect("read");
            provider.answer(&read, json!({ "data": number.to_string() }));
        }
        provider
    });
    for own in &mut all {
        own.establish(&terms("operational", "a:health{load}", "periodic{period=100}"));
        assert!(own.next().raw.contains("<load>"));
    }
    let shared = brief(&all[2].next().content);
    all[..2].iter_mut().for_each(|it| it.awaits(&shared));
    stop.send(()).unwrap();
    let mut provider = answers.join().unwrap();
    let read = provider.expect("read");
    provider.fail(&read, json!({ "code": 2, "message": "bus error" }));
    all.iter_mut().for_each(|it| it.awaits("push-update{ incomplete-update}"));
}

#[test]
#[ignore = "slow"]
fn a_dampening_period_delays_the_next_patch() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    own.establish(&terms("running", "", "on-change{sync-on-start=false dampening-period=50}"));
    let start = std::time::Instant::now();
    check(
        &agent,
        &mut own,
        "rack{fan} => #0 [create /rack:rack/fan fan]
        rack{fan@delete} => #1 [delete /rack:rack/fan]",
    );
    assert!(start.elapsed().as_millis() >= 500);
}

#[test]
fn changes_that_are_undone_within_a_dampening_period_are_reported() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    let id = own.establish(&terms("running", "", DAMPENED));
    check(
        &agent,
        &mut own,
        "rack{label=a fan} => #0 [create /rack:rack/label label=a] [create /rack:rack/fan fan]",
    );
    // The updates of an equal subscription show that the session has seen each change.
    let witness = own.establish(&terms("running", "", ONLY_CHANGES));
    for data in [
        "rack{label=b tag=a fan@delete}",
        "rack{label=a tag@delete=a fan}",
        "rack{label=c}",
        "rack{label=a}",
    ] {
        edit(&agent, data);
        assert_eq!(own.next().number("id"), witness);
    }
    own.order("delete", witness, "").ok();
    own.order("modify", id, &terms("running", "", "on-change{dampening-period=0}")).ok();
    own.gets("#1 [replace /rack:rack/label label=a] [delete /rack:rack/tag=a] [create /rack:rack/fan fan]");
}

#[test]
fn a_modification_changes_only_its_parameters_and_a_refused_one_nothing() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    edit(&agent, "rack{label=a} site{zone=a}");
    let id = own.establish(&terms("running", "a:rack", HOURLY));
    own.gets("push-update{rack{label=a}}");
    own.order("modify", id, "yp:datastore=ds:running yp:datastore-xpath-filter=/a:site").ok();
    own.gets("push-update{site{zone=a}}");
    own.order("modify", id, &terms("running", "", "on-change")).ok();
    own.gets("push-update{site{zone=a}}");
    let fault = own.order("modify", id, &terms("running", "a:rack", "periodic{period=1}")).error();
    assert_eq!(
        content(&fault.info.unwrap()),
        "modify-subscription-datastore-error-info{period-hint=10}"
    );
    check(&agent, &mut own, "rack{label=b} site{zone=b} => #0 [replace /rack:site/zone zone=b]");
    own.order("modify", id, &terms("running", "", OFTEN)).ok();
    (0..2).for_each(|_| drop(own.gets("push-update{site{zone=b}}")));
}

#[test]
fn a_modification_without_a_dampening_period_keeps_it() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    let id = own.establish(&terms("running", "a:rack", DAMPENED));
    own.order("modify", id, &terms("running", "a:site", "on-change")).ok();
    let listed = content(&own.read("operational", "sn:subscriptions"));
    assert!(listed.contains("dampening-period=360000 sync-on-start=false"), "{listed}");
    check(&agent, &mut own, "rack{fan} site{zone=a} => #0 [create /rack:site/zone zone=a]");
}

#[test]
fn another_filter_without_a_push_update_loses_no_dampened_change() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    let id = own.establish(&terms("running", "a:rack", DAMPENED));
    check(&agent, &mut own, "rack{label=a} => #0 [create /rack:rack/label label=a]");
    let witness = own.establish(&terms("running", "a:rack", ONLY_CHANGES));
    edit(&agent, "rack{mode=b}");
    assert_eq!(own.next().number("id"), witness);
    own.order("modify", id, &terms("running", "a:site", "on-change")).ok();
    own.gets("#1 [create /rack:rack/mode mode=b]");
    check(&agent, &mut own, "site{zone=a} => #2 [create /rack:site/zone zone=a]");
}

#[test]
fn a_provider_that_attaches_ends_a_subscription_to_the_changes_of_its_state() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    own.establish(&terms("operational", "/a:health/a:load", ONLY_CHANGES));
    let _provider =
        Socket::attach(&agent, "load", json!({ "providers": [{ "path": "/rack:health/load" }] }));
    own.gets("subscription-terminated{reason=unchanging-selection}");
}

#[test]
#[ignore = "slow"]
fn a_provider_that_hangs_does_not_stop_the_samples_of_other_data() {
    let agent = agent();
    edit(&agent, "site{zone=a}");
    let mut own = Subscriber::at(&agent);
    own.establish(&terms("operational", "a:site a:health", OFTEN));
    let offer = json!({ "path": "/rack:health/load", "deadline-ms": 60_000 });
    let _provider = Socket::attach(&agent, "load", json!({ "providers": [offer] }));
    (0..2).for_each(|_| own.awaits("push-update{site{zone=a} incomplete-update}"));
}

#[test]
fn a_request_that_cannot_work_is_refused_with_its_remedy() {
    let agent = agent();
    for (parameters, remedy) in [
        ("stream=NETCONF stream-xpath-filter=/a:absent", "begin with the notification"),
        ("stream=NETCONF dscp=10", "dscp is not supported: leave it out"),
        ("stream=NETCONF stream-filter-name=x", "put the filter into the request"),
        (&terms("running", "/a:rack/a:port=a", OFTEN), "write a key as"),
    ] {
        let reply = Subscriber::at(&agent).try_establish(parameters);
        assert!(reply.raw.contains(remedy), "{}", reply.raw);
    }
}

#[test]
fn hidden_data_cause_empty_periodic_updates_no_patch_and_no_dampening() {
    let agent = agent();
    agent.session().edit("running", &nacm("deny read /a:site; permit read,exec")).ok();
    edit(&agent, "site{zone=a}");
    let [mut periodic, mut changes] = ["ann", "bob"].map(|it| Subscriber::login(&agent, it));
    periodic.establish(&terms("running", "a:site", OFTEN));
    changes.establish(&terms("running", "a:site a:rack", DAMPENED));
    edit(&agent, "site{zone=b}");
    (0..2).for_each(|_| drop(periodic.gets("push-update")));
    check(&agent, &mut changes, "rack{fan} site{zone=c} => #0 [create /rack:rack/fan fan]");
    changes.establish(&terms("running", "a:site a:rack", ONLY_CHANGES));
    agent.session().edit("running", &nacm("deny read /a:rack; permit read,exec")).ok();
    changes.gets("#0 [delete /rack:rack/fan] [create /rack:site/zone zone=c]");
    periodic.awaits("push-update{site{zone=c}}");
}

#[test]
fn an_entry_with_only_hidden_state_is_left_out_as_in_a_read() {
    let agent = agent();
    agent
        .session()
        .edit("running", &nacm("deny read /a:rack/a:port/a:link; permit read,exec"))
        .ok();
    let mut links = Socket::attach(&agent, "links", json!({ "states": ["/rack:rack/port/link"] }));
    set_state(&mut links, "rack/port[name='b']/link", json!({ "status": "up" }));
    let mut ann = Subscriber::login(&agent, "ann");
    assert_eq!(content(&ann.read("operational", "a:rack{port}")), "");
    for trigger in [HOURLY, "on-change"] {
        ann.establish(&terms("operational", "a:rack{port}", trigger));
        assert_eq!(brief(&ann.next().content), "push-update", "{trigger}");
    }
}

#[test]
fn users_with_equal_subscriptions_part_when_their_groups_do() {
    let agent = agent();
    agent
        .session()
        .edit("running", &nacm("for few; deny read /a:site; for staff; permit read,exec"))
        .ok();
    let [mut ann, mut bob] = ["ann", "bob"].map(|user| {
        let mut own = Subscriber::login(&agent, user);
        own.establish(&terms("running", "a:site a:rack", ONLY_CHANGES));
        own
    });
    edit(&agent, "site{zone=a} n:nacm{groups{group{name=few user-name=bob}}}");
    ann.gets("#0 [create /rack:site/zone zone=a]");
    drop(ann);
    check(&agent, &mut bob, "rack{fan} => #0 [create /rack:rack/fan fan]");
}

#[test]
#[ignore = "slow"]
fn replicated_state_reaches_the_subscribers_of_another_member() {
    let cluster = Cluster::start_like(2, &settings());
    let mut own = Subscriber::at(&cluster.nodes[1].agent);
    own.establish(&terms("operational", "a:health", ONLY_CHANGES));
    let mut application = Socket::attach(
        &cluster.nodes[0].agent,
        "load",
        json!({ "replicated-states": ["/rack:health/load"] }),
    );
    for (value, update) in [
        (json!("1"), "#0 [create /rack:health/load load=1]"),
        (json!("2"), "#1 [replace /rack:health/load load=2]"),
        (json!(null), "#2 [delete /rack:health/load]"),
    ] {
        set_state(&mut application, "health/load", value);
        own.gets(update);
    }
}

#[test]
fn refused_terms_have_their_identity_and_hint() {
    let agent = agent();
    let _provider = provider(&agent);
    let mut own = Subscriber::at(&agent);
    let store = ("invalid-value", "ietf-yang-push:datastore-not-subscribable", "");
    let period = |hint| ("invalid-value", "ietf-yang-push:period-unsupported", hint);
    let filter = (
        "invalid-value",
        "ietf-subscribed-notifications:filter-unsupported",
        "filter-failure-hint=",
    );
    let sampled = ("operation-not-supported", "ietf-yang-push:on-change-unsupported", "");
    let mut failures = Vec::new();
    for (datastore, selection, trigger, (tag, identity, hint)) in [
        ("startup", "", OFTEN, store),
        ("unknown", "", OFTEN, store),
        ("candidate", "", "on-change", store),
        ("running", "", "periodic{period=0}", period("period-hint=10}")),
        ("running", "", "periodic{period=9}", period("period-hint=10}")),
        ("operational", "a:health", "periodic{period=99}", period("period-hint=100}")),
        ("running", "", "on-change{dampening-period=360001}", period("period-hint=360000}")),
        ("running", "/[", OFTEN, filter),
        ("running", "/unknown:rack", OFTEN, filter),
        ("running", "/a:rack=1", OFTEN, filter),
        ("running", "/a:unknown", OFTEN, filter),
        ("running", "a:unknown", OFTEN, filter),
        ("running", "a:health", OFTEN, filter),
        ("running", &format!("a:rack{{label={}}}", "x".repeat(20_000)), OFTEN, filter),
        ("operational", "a:health{load}", "on-change", sampled),
        ("operational", "ncm:netconf-state", "on-change", sampled),
    ] {
        let reply = own.try_establish(&terms(datastore, selection, trigger));
        let hints = format!("establish-subscription-datastore-error-info{{{hint}");
        let is_right = reply.element.find("rpc-error").map(|_| reply.error()).is_some_and(|it| {
            (&*it.error_type, &*it.tag, it.app_tag.as_deref())
                == ("application", tag, Some(identity))
                && it.info.map_or(hint.is_empty(), |it| {
                    content(&it).starts_with(&hints) && it.children[0].namespace == PUSH
                })
        });
        failures.extend(
            (!is_right).then(|| format!("{datastore} {selection:.40} {trigger}: {}", reply.raw)),
        );
    }
    assert!(failures.is_empty(), "{failures:#?}");
    own.await_listed(0);
}

#[test]
fn only_an_own_on_change_subscription_can_be_resynced() {
    let agent = agent();
    let [mut own, mut other] = [(); 2].map(|()| Subscriber::at(&agent));
    for id in [
        1,
        own.establish("stream=NETCONF"),
        own.establish(&terms("running", "", HOURLY)),
        other.establish(&terms("running", "", "on-change")),
    ] {
        let fault = own.order("resync", id, "").fails_with("invalid-value");
        assert_eq!(fault.app_tag.unwrap(), "ietf-yang-push:no-such-subscription-resync");
    }
}

#[test]
fn on_change_leaves_out_providers_and_the_capabilities_say_so() {
    let agent = agent();
    let mut provider = provider(&agent);
    let mut own = Subscriber::at(&agent);
    own.establish(&terms("operational", "a:health", "on-change"));
    own.gets("push-update");
    set_state(&mut provider, "health/sensor", json!([{ "name": "a" }]));
    own.gets("#0 [create /rack:health/sensor=a sensor{name=a}]");
    assert!(provider.catch_up().is_empty());
    let all = content(&own.read("operational", "/ietf-system-capabilities:system-capabilities"));
    for expected in [
        "load subscription-capabilities{minimum-update-period=100 on-change-supported=config-changes supported",
        "sensor subscription-capabilities{minimum-update-period=10 on-change-supported=config-changes state-changes",
        "datastore=candidate per-node-capabilities{node-selector=/ ",
    ] {
        assert!(all.contains(expected), "{expected}: {all}");
    }
}

#[test]
#[ignore = "slow"]
fn stalled_subscribers_get_long_updates_whole_and_as_of_their_time() {
    let agent = agent();
    let kind = "é".repeat(300);
    let ports =
        String::from_iter((0..1_000).map(|name| format!("port{{name={name} kind={kind}}} ")));
    let mut changes = Subscriber::slow(&agent);
    changes.establish(&terms("running", "a:rack", ONLY_CHANGES));
    edit(&agent, &format!("rack{{{ports}}}"));

    let stalled = ["port{name=7 kind=a} dns=b", "port@delete{name=9} dns=a"].map(|change| {
        edit(&agent, &format!("rack{{{change}}}"));
        let mut subscriber = Subscriber::slow(&agent);
        let expected = content(&subscriber.read("operational", "a:rack"));
        subscriber.establish(&terms("operational", "a:rack", HOURLY));
        (subscriber, expected)
    });

    edit(&agent, "rack{label=later}");
    for (mut subscriber, expected) in stalled {
        assert!(content(subscriber.next().content.child("datastore-contents")) == expected);
    }
    assert_eq!(changes.next().raw.matches(&kind).count(), 1_000);
}

mod long {
    use super::{HOURLY, ONLY_CHANGES, Subscriber, agent, content, edit, terms};

    #[test]
    #[ignore = "needs 70 MB of data: `tools/check --long` runs it"]
    fn an_update_that_is_too_big_is_refused_or_suspends_the_subscription() {
        let agent = agent();
        let mut periodic = Subscriber::at(&agent);
        periodic.establish(&terms("running", "/a:rack[a:fan]", "periodic{period=100}"));
        let mut changes = Subscriber::at(&agent);
        changes.establish(&terms("running", "/a:rack[a:fan]", ONLY_CHANGES));
        (0..140).for_each(|it| {
            edit(&agent, &format!("rack{{port{{name={it} kind={}}}}}", "x".repeat(500_000)))
        });
        let mut own = Subscriber::at(&agent);
        let id = own.establish(&terms("running", "", ONLY_CHANGES));
        for (reply, identity) in [
            (own.try_establish(&terms("running", "", HOURLY)), "ietf-yang-push:update-too-big"),
            (own.try_establish(&terms("running", "", "on-change")), "ietf-yang-push:sync-too-big"),
            (own.order("resync", id, ""), "ietf-yang-push:sync-too-big"),
        ] {
            let fault = reply.fails_with("too-big");
            assert_eq!(fault.app_tag.unwrap(), identity);
            assert!(content(&fault.info.unwrap()).contains("kilobytes-limit=65536"));
        }
        edit(&agent, "rack{fan}");
        changes.gets("#0 incomplete-update");
        periodic.session.notifications_before("subscription-suspended");
        edit(&agent, "rack{fan@delete}");
        periodic.session.notifications_before("subscription-resumed");
    }
}
