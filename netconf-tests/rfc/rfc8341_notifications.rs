//! The right to receive notifications (RFC 8341, 3.4.6).

use crate::applications::device::{agent, set_rules};
use crate::support::access::People;
use crate::support::agent::Agent;
use crate::support::events::{ALL, Notification, subscription};
use crate::support::socket::Socket;
use serde_json::json;

const FILTER: &str = "<filter><overheated/><opened/><ports/></filter>";

/// Starts an agent that has sent four notifications.
fn agent_with_events() -> Agent {
    let agent = agent();
    let mut socket = Socket::attach(&agent, "sender", json!({}));
    for params in [
        json!({ "event": { "box:overheated": { "celsius": 50, "serial": "s" } } }),
        json!({ "event": { "box:opened": { "door": "d" } } }),
        json!({ "event": { "down": { "reason": "r" } }, "path": "/box:ports/port[name='a']" }),
        json!({ "event": { "flapped": {} }, "path": "/box:ports/port[name='b']" }),
    ] {
        socket.request("notify", params).unwrap();
    }
    agent
}

/// Checks which of these words occur in the events that a user gets under some rules.
#[track_caller]
fn check(cases: &[(&str, &str)]) {
    let agent = agent_with_events();
    for (rules, expected) in cases {
        let mut people = People::at(&agent);
        set_rules(&mut people, rules);
        let session = people.session("ann");
        session.ok(&subscription(&format!("{FILTER}{ALL}")));
        let events: String =
            session.notifications_before("replayComplete").iter().map(Notification::text).collect();
        let words =
            ["overheated", "celsius", "serial", "opened", "door", "down", "reason", "flapped"];
        let found: Vec<&str> = words.into_iter().filter(|word| events.contains(word)).collect();
        assert_eq!(found.join(" "), *expected, "{rules}");
    }
}

#[test]
#[ignore = "slow"]
fn the_first_rule_for_a_notification_decides_and_otherwise_the_default() {
    check(&[
        ("nothing", "overheated celsius down reason flapped"),
        ("deny read notification-name=overheated", "down reason flapped"),
        (
            "deny exec notification-name=*; deny * rpc-name=overheated",
            "overheated celsius down reason flapped",
        ),
        ("deny read module-name=box", ""),
        (
            "deny read module-name=ietf-netconf notification-name=*",
            "overheated celsius down reason flapped",
        ),
        ("permit read notification-name=opened; deny read module-name=box", "opened door"),
        (
            "permit read module-name=box",
            "overheated celsius serial opened door down reason flapped",
        ),
        ("read-default=deny", ""),
        ("permit read notification-name=overheated; read-default=deny", "overheated celsius"),
        ("deny read /", "overheated celsius"),
        ("deny read /a:overheated/a:celsius", "overheated down reason flapped"),
        ("deny read /a:overheated", "down reason flapped"),
    ]);
}

#[test]
#[ignore = "slow"]
fn a_notification_in_a_data_node_needs_the_right_to_read_its_instance() {
    check(&[
        ("deny read /a:ports/a:port[a:name='a']", "overheated celsius flapped"),
        ("deny read /a:ports/a:port/a:name", "overheated celsius"),
        ("deny read /a:ports/a:port/a:flapped", "overheated celsius down reason"),
        ("deny read notification-name=down", "overheated celsius flapped"),
        (
            "deny read /a:ports/a:port[a:name='a']/a:down/a:reason",
            "overheated celsius down flapped",
        ),
        ("permit read notification-name=*; deny read /a:ports", "overheated celsius opened door"),
        ("permit read /a:ports; read-default=deny", "down reason flapped"),
    ]);
}

#[test]
#[ignore = "slow"]
fn new_rules_apply_to_an_open_subscription_and_denials_are_counted() {
    let agent = agent();
    let (mut people, mut socket) =
        (People::at(&agent), Socket::attach(&agent, "sender", json!({})));
    let mut send = |event| socket.request("notify", json!({ "event": event })).unwrap();
    people.session("ann").ok(&subscription(FILTER));
    send(json!({ "box:overheated": { "celsius": 50 } }));
    assert_eq!(people.session("ann").notification().number("celsius"), 50);
    let rules = "deny read notification-name=overheated; permit read notification-name=opened";
    set_rules(&mut people, rules);
    send(json!({ "box:overheated": { "celsius": 60 } }));
    send(json!({ "box:opened": {} }));
    assert_eq!(people.session("ann").notification().text(), "opened");
    people.check("root get /n:nacm/n:denied-notifications => n:nacm{denied-notifications=1}");

    set_rules(&mut people, "deny exec rpc-name=create-subscription");
    assert_eq!(people.session("ann").notification().text(), "notificationComplete");
    people.session("bob").request(&subscription("")).fails_with("access-denied");
}
