//! The same random edits go to one agent through NETCONF, and to another through RESTCONF.

use crate::support::RandomNumbers;
use crate::support::access::{self, People, xml};
use crate::support::agent::Agent;
use crate::support::http::{Client, Response, TABLE};
use serde_json::{Value, json};

const BOX: &str = "/restconf/data/quorate-test-access:box";

/// An edit of a child of `/box`.
#[derive(Debug)]
struct RandomEdit {
    operation: &'static str,
    name: &'static str,
    /// The keys, as in a URI.
    keys: String,
    /// The content in the notation of `xml`.
    content: String,
    json: Value,
}

impl RandomEdit {
    fn new(random: &mut RandomNumbers) -> Self {
        let mut pick = |all: &[&'static str]| all[random.below(all.len() as u64) as usize];
        let operation =
            pick(&["create", "merge", "merge", "replace", "replace", "delete", "remove"]);
        let name = pick(&[
            "level", "tcp", "udp", "mode", "extra", "tag", "switch", "item", "item", "step", "pair",
        ]);
        let (key, leaf, value) = (pick(&["1", "a,b"]), pick(&["x", "y"]), pick(&["on", "low"]));
        let keys = format!("={}", key.replace(',', "%2C"));
        let both = (format!("{{x={key} y={value}}}"), json!([{ "x": key, "y": value }]));
        let (keys, (content, json)) = match name {
            "tag" => (keys, (format!("={key}"), json!([key]))),
            "item" => (
                keys,
                (format!("{{id={key} {leaf}={value}}}"), json!([{ "id": key, leaf: value }])),
            ),
            "step" => (keys, both),
            "pair" => (format!("{keys},{value}"), both),
            "switch" => (String::new(), (format!("{{{leaf}={value}}}"), json!({ leaf: value }))),
            _ => (String::new(), (format!("={value}"), json!(value))),
        };
        Self {
            operation,
            name,
            keys,
            content,
            json: json!({ format!("quorate-test-access:{name}"): json }),
        }
    }

    fn send(&self, client: &Client, form: &str) -> Response {
        let Self { operation, name, keys, content, json } = self;
        let path = format!("{BOX}/{name}{keys}");
        let (child, parent) = match form {
            "xml" => (xml(&format!("{name}{content}")), xml(&format!("box{{{name}{content}}}"))),
            _ => (json.to_string(), json!({ "quorate-test-access:box": json }).to_string()),
        };
        match (*operation, form) {
            ("remove", _) | (_, "patch") => {
                let mut edit = json!({ "edit-id": "1", "operation": operation, "target": format!("/{name}{keys}") });
                if !["delete", "remove"].contains(operation) {
                    edit["value"] = json.clone();
                }
                let patch =
                    json!({ "ietf-yang-patch:yang-patch": { "patch-id": "p", "edit": [edit] } });
                client.request(
                    "PATCH",
                    BOX,
                    &["Content-Type: application/yang-patch+json"],
                    &patch.to_string(),
                )
            }
            ("create", _) => client.request("POST", BOX, &[], &child),
            ("merge", _) => client.request("PATCH", BOX, &[], &parent),
            ("replace", _) => client.request("PUT", &path, &[], &child),
            _ => client.request("DELETE", &path, &[], ""),
        }
    }
}

#[test]
#[ignore = "slow"]
fn random_edits_give_the_same_data_as_in_netconf() {
    let mut settings = access::settings();
    settings.file += TABLE;
    let [first, second] = [settings.clone(), settings].map(Agent::start_with);
    let (mut people, client, mut reader) =
        (People::at(&first), Client::at(&second), second.session());
    let mut random = RandomNumbers::new(8040);
    for step in 0..if std::env::var_os("QUORATE_TEST_LONG").is_some() { 3000 } else { 200 } {
        let edit = RandomEdit::new(&mut random);
        let reply = people
            .ask("root", &format!("edit box{{{}@{}{}}}", edit.name, edit.operation, edit.content));
        let response = edit.send(&client, ["json", "xml", "patch"][step % 3]);
        let context = format!("step {step}: {edit:?}\n{}\n{response:?}", reply.raw);
        assert_eq!(response.status / 100, if reply.is_ok() { 2 } else { 4 }, "{context}");
        assert_eq!(reader.read("running"), people.session("root").read("running"), "{context}");
    }
}
