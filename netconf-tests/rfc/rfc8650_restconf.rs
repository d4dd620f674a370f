//! Dynamic subscriptions over RESTCONF (RFC 8650).

use crate::support::access::nacm;
use crate::support::agent::{Agent, Settings};
use crate::support::events::Notification;
use crate::support::http::{Client, Response, TABLE};
use crate::support::push::{Subscriber, brief, edit, request, settings, terms};
use crate::support::wire::Wire;
use crate::support::xml::Element;
use serde_json::{Value, json};

const ESTABLISH: &str = "/restconf/operations/ietf-subscribed-notifications:establish-subscription";
const URI: &str = "ietf-restconf-subscribed-notifications:uri";
const CHANGES: &str = r#""yp:datastore": "ietf-datastores:running", "yp:on-change": {}"#;

fn start() -> (Agent, Client) {
    let agent = Agent::start_with(Settings { file: settings().file + TABLE, ..settings() });
    let client = Client::at(&agent);
    (agent, client)
}

fn expanded(text: &str) -> String {
    text.replace("sn:", "ietf-subscribed-notifications:").replace("yp:", "ietf-yang-push:")
}

/// Sends `VERB-subscription` with these members in its input.
fn post(client: &Client, verb: &str, members: &str) -> Response {
    let prefix = if verb == "resync" { "yp" } else { "sn" };
    let path = expanded(&format!("/restconf/operations/{prefix}:{verb}-subscription"));
    client.request("POST", &path, &[], &expanded(&format!("{{\"{prefix}:input\": {{{members}}}}}")))
}

/// Returns the id of a new subscription as a member, and its path.
#[track_caller]
fn establish(client: &Client, members: &str) -> (String, String) {
    let response = post(client, "establish", members);
    assert_eq!(response.status, 200, "{response:?}");
    let output = &response.json()[expanded("sn:output")];
    (
        format!("\"id\": {}", output["id"]),
        output[URI].as_str().unwrap().strip_prefix(&client.origin).unwrap().to_owned(),
    )
}

/// The response to the GET of a subscription.
struct Events(Wire);

impl Events {
    #[track_caller]
    fn open(client: &Client, path: &str) -> Self {
        let mut wire =
            Wire::command(&mut client.with(&["-H", "Accept: text/event-stream"]).command(path))
                .unwrap();
        let head = Response::parse(&String::from_utf8(wire.until(b"\r\n\r\n").unwrap()).unwrap());
        assert_eq!((head.status, head.header("content-type")), (200, Some("text/event-stream")));
        Self(wire)
    }

    /// Skips suspensions, which a busy machine can cause.
    fn next(&mut self) -> Option<String> {
        loop {
            let event = String::from_utf8(self.0.until(b"\n\n")?).unwrap();
            let data = Vec::from_iter(event.lines().filter_map(|it| it.strip_prefix("data: ")));
            if !data.is_empty() && !event.contains("-suspended") && !event.contains("-resumed") {
                return Some(data.join("\n"));
            }
        }
    }

    /// Returns the content of the next notification, which must have this name.
    #[track_caller]
    fn json(&mut self, name: &str) -> Value {
        let text = self.next().unwrap();
        let all = &text.parse::<Value>().expect(&text)["ietf-restconf:notification"];
        assert!(all["eventTime"].is_string(), "{text}");
        all.get(expanded(name)).expect(&text).clone()
    }
}

#[test]
fn a_subscription_in_json_is_received_modified_resynced_and_deleted() {
    let (agent, client) = start();
    let (id, path) = establish(
        &client,
        &format!(r#"{CHANGES}, "yp:datastore-xpath-filter": "/rack:rack/port""#),
    );
    edit(&agent, "rack{port{name=a}}");
    let mut events = Events::open(&client, &path);
    assert_eq!(
        events.json("yp:push-update")["datastore-contents"],
        json!({ "rack:rack": { "port": [{ "name": "a" }] } })
    );
    edit(&agent, "rack{port{name=a kind=x&#10;y} port{name=b}}");
    let patch = json!({ "patch-id": "0", "edit": [
        { "edit-id": "1", "operation": "create", "target": "/rack:rack/port=a/kind", "value": { "rack:kind": "x\ny" } },
        { "edit-id": "2", "operation": "create", "target": "/rack:rack/port=b", "value": { "rack:port": [{ "name": "b" }] } },
    ]});
    assert_eq!(events.json("yp:push-change-update")["datastore-changes"]["yang-patch"], patch);
    let response = post(
        &client,
        "modify",
        &format!(r#"{id}, {CHANGES}, "yp:datastore-xpath-filter": "/rack:site""#),
    );
    assert_eq!(response.status / 100, 2, "{response:?}");
    let modified = events.json("sn:subscription-modified");
    assert_eq!(modified[URI], format!("{}{path}", client.origin));
    assert_eq!(modified[expanded("yp:datastore-xpath-filter")], "/rack:site");
    for verb in ["resync", "delete"] {
        assert_eq!(events.json("yp:push-update")["datastore-contents"], json!({}));
        assert_eq!(post(&client, verb, &id).status / 100, 2);
    }
    assert_eq!((events.next(), events.0.exit_code()), (None, Some(0)));
}

#[test]
#[ignore = "slow"]
fn a_subtree_filter_in_json_selects_periodic_updates() {
    let (agent, client) = start();
    edit(&agent, "rack{label=a port{name=a kind=x} port{name=b}} site{zone=a}");
    for (filter, expected) in [
        (json!({ "rack:site": {} }), json!({ "rack:site": { "zone": "a" } })),
        (json!({ "rack:rack": { "label": [null] } }), json!({ "rack:rack": { "label": "a" } })),
        (
            json!({ "rack:rack": { "port": [{ "kind": "x" }] } }),
            json!({ "rack:rack": { "port": [{ "name": "a", "kind": "x" }] } }),
        ),
    ] {
        let members = format!(
            r#""yp:datastore": "ietf-datastores:running", "yp:periodic": {{"period": 10}}, "yp:datastore-subtree-filter": {filter}"#
        );
        let mut events = Events::open(&client, &establish(&client, &members).1);
        (0..2).for_each(|_| {
            assert_eq!(events.json("yp:push-update")["datastore-contents"], expected)
        });
        let listed = client.get(&expanded("/restconf/data/sn:subscriptions")).json().to_string();
        assert!(
            listed.contains("datastore-subtree-filter") && listed.contains("encode-json"),
            "{listed}"
        );
    }
}

#[test]
fn the_encoding_is_that_of_the_request_unless_it_names_one() {
    let (agent, client) = start();
    let input = request(&format!("sn:input{{{}}}", terms("running", "/a:site", "on-change")));
    let response =
        client.request("POST", ESTABLISH, &["Accept: application/yang-data+xml"], &input);
    let path =
        Element::parse(&response.body).unwrap().child("uri").text.replace(&client.origin, "");
    let named = establish(&client, &format!(r#"{CHANGES}, "encoding": "encode-xml""#)).1;
    let mut all =
        [Events::open(&client, &path), Events::open(&client.with(&["--http1.1"]), &named)];
    edit(&agent, "site{zone=a&#10;&#10;b}");
    for events in &mut all {
        let [first, second] = [(); 2].map(|()| Notification::parse(events.next().unwrap()).content);
        assert_eq!(
            [first.name, brief(&second)],
            ["push-update", "#0 [create /rack:site/zone zone=a\n\nb]"]
        );
    }
}

#[test]
fn a_stream_is_replayed_and_ends_when_it_is_killed() {
    let (agent, client) = start();
    edit(&agent, "rack{fan}");
    let name = "ietf-netconf-notifications:netconf-config-change";
    let (id, path) = establish(
        &client,
        &format!(
            r#""stream": "NETCONF", "stream-xpath-filter": "/{name}", "replay-start-time": "2001-01-01T00:00:00Z""#
        ),
    );
    let mut events = Events::open(&client, &path);
    events.json(name);
    events.json("sn:replay-completed");
    assert_eq!(post(&client, "kill", &id).status / 100, 2);
    assert!(
        events.json("sn:subscription-terminated")["reason"]
            .as_str()
            .unwrap()
            .ends_with("no-such-subscription")
    );
    assert_eq!(events.next(), None);
}

#[test]
#[ignore = "slow"]
fn a_subscription_has_one_user_and_one_get_and_ends_with_it() {
    let (agent, client) = start();
    agent.session().edit("running", &nacm("permit read,exec")).ok();
    for version in ["--http2", "--http1.1"] {
        let (id, path) = establish(&client, CHANGES);
        let events = Events::open(&client.with(&[version]), &path);
        assert_eq!(
            ["boss", "ann", ""].map(|it| client.user(it).get(&path).status),
            [409, 404, 401]
        );
        assert_eq!(post(&client.user("ann"), "delete", &id).status, 404);
        drop(events);
        Subscriber::at(&agent).await_listed(0);
        assert_eq!(client.get(&path).status, 404);
    }
}

#[test]
fn errors_have_the_status_and_the_hint_of_the_rfc() {
    let (_agent, client) = start();
    let short = CHANGES.replace(r#"on-change": {"#, r#"periodic": {"period": 1"#);
    let sampled = CHANGES.replace("running", "operational")
        + r#", "yp:datastore-xpath-filter": "/sn:streams""#;
    for (verb, members, status, identity) in [
        ("establish", &*short, 400, "yp:period-unsupported"),
        ("establish", &sampled, 501, "yp:on-change-unsupported"),
        ("establish", &CHANGES.replace("running", "startup"), 400, "yp:datastore-not-subscribable"),
        (
            "establish",
            r#""stream": "NETCONF", "stream-xpath-filter": "/[""#,
            400,
            "sn:filter-unsupported",
        ),
        ("delete", r#""id": 1"#, 404, "sn:no-such-subscription"),
        ("kill", r#""id": 1"#, 404, "sn:no-such-subscription"),
        ("resync", r#""id": 1"#, 404, "yp:no-such-subscription-resync"),
    ] {
        let response = post(&client, verb, members);
        let error = &response.json()["ietf-restconf:errors"]["error"][0];
        assert_eq!(
            (response.status, &error["error-app-tag"]),
            (status, &json!(expanded(identity))),
            "{error}"
        );
        if members == short {
            assert_eq!(
                error["error-info"],
                json!({ "ietf-yang-push:establish-subscription-datastore-error-info": { "period-hint": 10 } })
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_long_update_is_one_event() {
    let (agent, client) = start();
    let set_kinds = |kind: &str| {
        let ports =
            String::from_iter((0..300).map(|name| format!("port{{name={name} kind={kind}}} ")));
        edit(&agent, &format!("rack{{{ports}}}"));
    };
    let [old, new] = ["é", "€"].map(|letter| letter.repeat(200));

    set_kinds(&old);
    let mut events = Events::open(&client, &establish(&client, CHANGES).1);
    assert_eq!(events.json("yp:push-update").to_string().matches(&old).count(), 300);

    set_kinds(&new);
    assert_eq!(events.json("yp:push-change-update").to_string().matches(&new).count(), 300);
}
