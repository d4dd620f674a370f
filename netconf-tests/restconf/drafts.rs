//! The resources with which the web page previews and commits its pending edits.

use crate::support::access::{self, People};
use crate::support::agent::{Agent, Settings};
use crate::support::http::{self, Client, Response};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};

const BOX: &str = "/quorate-test-access:box";

fn settings() -> Settings {
    Settings { file: http::settings().file, ..access::settings() }
}

/// Returns a patch for edits such as `mode=on` and `-item=1`, whose paths begin in the box.
fn patch(edits: &[&str]) -> String {
    let edit = |(id, text): (usize, &&str)| match (text.strip_prefix('-'), text.rsplit_once('=')) {
        (Some(path), _) => {
            json!({ "edit-id": id.to_string(), "operation": "remove", "target": format!("{BOX}/{path}") })
        }
        (None, leaf) => {
            let (path, value) = leaf.unwrap();
            let name = path.rsplit('/').next().unwrap();
            let (id, target) = (id.to_string(), format!("{BOX}/{path}"));
            json!({ "edit-id": id, "operation": "replace", "target": target, "value": { name: value } })
        }
    };
    let edits: Value = edits.iter().enumerate().map(edit).collect();
    json!({ "ietf-yang-patch:yang-patch": { "patch-id": "p", "edit": edits } }).to_string()
}

fn preview(client: &Client, edits: &[&str]) -> Value {
    client.request("POST", "/restconf/changes", &[], &patch(edits)).json()
}

fn commit(client: &Client, edits: &[&str], shown: &Value, query: &str) -> Response {
    let path = format!("/restconf/changes?digest={}{query}", shown["digest"].as_str().unwrap());
    client.request("POST", &path, &[], &patch(edits))
}

/// Returns each change as its operation, its target and its causes.
fn changes(shown: &Value) -> Vec<String> {
    let line = |change: &Value| {
        let target = change["target"].as_str().unwrap().trim_start_matches(BOX);
        format!("{} {target} {}", change["operation"].as_str().unwrap(), change["causes"])
    };
    let mut lines = Vec::from_iter(shown["changes"].as_array().unwrap().iter().map(line));
    lines.sort();
    lines
}

fn set(client: &Client, data: &Value) {
    let body = json!({ "quorate-test-access:box": data }).to_string();
    let response = client.request("PUT", &format!("/restconf/data{BOX}"), &[], &body);
    assert!(response.status < 300, "{response:?}");
}

fn content(response: &Response) -> Value {
    response.json()["quorate-test-access:box"].take()
}

#[test]
fn a_commit_makes_the_previewed_difference_or_fails() {
    let agent = Agent::start_with(settings());
    let boss = Client::at(&agent);
    let edits = ["mode=off", "udp=2", "item=1/x=new"];
    let before = json!({ "mode": "on", "tcp": "1", "item": [{ "id": "1" }] });
    set(&boss, &before);

    let shown = preview(&boss, &edits);
    let expected =
        ["create /item=1/x [2]", "create /udp [1]", "delete /tcp [1]", "replace /mode [0]"];
    assert_eq!(changes(&shown), expected);
    let after = json!({ "mode": "off", "udp": "2", "item": [{ "id": "1", "x": "new" }] });
    assert_eq!(
        content(&boss.request("POST", &format!("/restconf/draft{BOX}"), &[], &patch(&edits))),
        after
    );

    // Each of these changes the difference: by a `when`, by a case, and by the entry.
    for (name, value) in
        [("extra", json!("e")), ("tcp", json!("9")), ("item", json!([{ "id": "2" }]))]
    {
        let mut changed = before.clone();
        changed[name] = value;
        set(&boss, &changed);
        let refusal = commit(&boss, &edits, &shown, "");
        assert!(refusal.body.contains("quorate:conflict"), "{name}: {refusal:?}");
        assert_eq!(content(&boss.get(&format!("/restconf/data{BOX}?content=config"))), changed);
    }
    assert_eq!(preview(&boss, &edits)["outcomes"][2]["problem"]["error-tag"], "data-missing");

    set(
        &boss,
        &json!({ "name": "n", "mode": "on", "tcp": "1", "item": [{ "id": "1", "y": "y" }] }),
    );
    assert_eq!(commit(&boss, &edits, &shown, "").status, 204);
    let merged = json!({ "name": "n", "mode": "off", "udp": "2", "item": [{ "id": "1", "x": "new", "y": "y" }] });
    assert_eq!(content(&boss.get(&format!("/restconf/data{BOX}?content=config"))), merged);
}

#[test]
fn an_edit_below_a_condition_that_becomes_false_is_named_and_left_out() {
    let agent = Agent::start_with(settings());
    let boss = Client::at(&agent);
    set(&boss, &json!({ "mode": "on", "extra": "old" }));

    let shown = preview(&boss, &["extra=new", "mode=off"]);
    assert_eq!(shown["outcomes"][0]["problem"]["error-tag"], "unknown-element");
    assert_eq!(changes(&shown), ["delete /extra []", "replace /mode [1]"]);
    assert_eq!(
        changes(&preview(&boss, &["extra=new", "mode=off", "mode=on"])),
        ["replace /extra [0]"]
    );
}

#[test]
fn a_restricted_user_sees_all_readable_effects_and_no_hidden_value() {
    let agent = Agent::start_with(settings());
    let rules = "deny read /a:box/a:mode; deny create,update,delete /a:box/a:name; \
                 deny delete /a:box/a:item[a:id='1']; permit * /a:box";
    People::at(&agent).reset(rules, "box{mode=on extra=e item{id=1}}");
    let ann = Client::at(&agent).user("ann");

    let shown = preview(&ann, &["mode=off", "name=n", "unknown=u"]);
    assert_eq!(changes(&shown), ["delete /extra []"]);
    assert_eq!(shown["outcomes"][0]["hidden"], true);
    assert_eq!(shown["outcomes"][1]["problem"]["error-tag"], "access-denied");
    assert!(shown["outcomes"][2]["problem"].is_object());
    // The effect does not tell whether a guess is right.
    assert_eq!(preview(&ann, &["mode=on"])["outcomes"][0], shown["outcomes"][0]);
    let read = ann.request("POST", &format!("/restconf/draft{BOX}"), &[], &patch(&["mode=off"]));
    assert_eq!(content(&read), json!({ "item": [{ "id": "1" }] }));

    let permitted = |client: &Client, path: &str, name: &str| {
        let all = client.get(&format!("/restconf/permissions{BOX}{path}")).json();
        let accesses = ["read", "create", "update", "delete", "byEntry"];
        Vec::from_iter(accesses.into_iter().filter(|access| all[name][access] == true)).join(" ")
    };
    assert_eq!(permitted(&ann, "", "mode"), "create update delete");
    assert_eq!(permitted(&ann, "", "name"), "read");
    assert_eq!(permitted(&ann, "", "item"), "read create update delete byEntry");
    assert_eq!(permitted(&ann, "/item=1", ""), "read create update");
    assert_eq!(permitted(&ann, "/item=absent", ""), "read create update delete");
    assert_eq!(permitted(&ann.user("guest"), "", "name"), "read");
    assert_eq!(permitted(&ann.user("guest"), "", "vault"), "");
}

#[test]
#[ignore = "slow"]
fn a_racing_writer_loses_nothing_unseen_and_blocks_nothing_else() {
    let agent = Agent::start_with(settings());
    let boss = Client::at(&agent);
    let is_done = AtomicBool::new(false);

    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut others = People::at(&agent);
            for number in (0..).take_while(|_| !is_done.load(Ordering::Relaxed)).take(20_000) {
                others.ask("root", &format!("edit box-two{{x={number}}}")).ok();
            }
        });

        let outcomes = Vec::from_iter((0..20).map(|_| {
            set(&boss, &json!({ "mode": "on" }));
            let shown = preview(&boss, &["mode=off"]);
            let committing = scope.spawn({
                let boss = &boss;
                move || commit(boss, &["mode=off"], &shown, "").status
            });
            let body = r#"{"quorate-test-access:extra": "e"}"#;
            let is_added =
                boss.request("PUT", &format!("/restconf/data{BOX}/extra"), &[], body).status == 201;
            (is_added, committing.join().unwrap())
        }));
        is_done.store(true, Ordering::Relaxed);

        // The `when` of the leaf lets only one of the two succeed.
        assert!(
            outcomes.iter().all(|outcome| [(true, 409), (false, 204)].contains(outcome)),
            "{outcomes:?}"
        );
    });
}

#[test]
fn only_its_user_ends_a_countdown_without_the_persist_id() {
    let agent = Agent::start_with(settings());
    People::at(&agent).reset("permit *", "box{name=a}");
    let ann = Client::at(&agent).user("ann");
    let bob = ann.user("bob");
    let end = |client: &Client, path: &str| {
        client.request("POST", &format!("/restconf/countdown/{path}"), &[], "").status
    };
    let countdown =
        |client: &Client| client.get("/restconf/describe?session").json()["countdown"].take();

    for (action, name) in [("undo", "a"), ("keep", "b")] {
        let shown = preview(&ann, &["name=b"]);
        assert_eq!(
            commit(&ann, &["name=b"], &shown, "&confirmed=600&persist=page1-secret").status,
            204
        );
        assert_eq!([countdown(&ann), countdown(&bob)], [json!("page1"), Value::Null]);

        assert_ne!(end(&bob, &format!("page1?action={action}")), 204);
        assert_ne!(end(&ann, &format!("page2?action={action}")), 204);
        assert_eq!(end(&ann, &format!("page1?action={action}")), 204);
        assert_ne!(end(&ann, "page1?action=keep"), 204);
        assert_eq!(content(&ann.get(&format!("/restconf/data{BOX}"))), json!({ "name": name }));
    }
}

#[test]
fn too_many_pending_edits_are_refused() {
    let agent = Agent::start_with(settings());
    let request = |count| {
        Client::at(&agent).request("POST", "/restconf/changes", &[], &patch(&vec!["name=n"; count]))
    };
    assert_eq!(request(1000).status, 200);
    assert!(request(1001).body.contains("commit or discard them first"));
}
