//! Tests of the requests that a change gives for a subscription.

use super::{ChangeRequest, last_line};
use crate::app_protocol::attach::Attach;
use quorate_model::base::steps::Steps;
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::libyang::compile_for_test;
use quorate_model::yang::tree::{Seed, Tree};
use serde_json::{Value, json};

const MODULE: &str = "module m { yang-version 1.1; namespace m; prefix m; container c { leaf name { type string; } \
    leaf-list tag { type string; } list l { key k; leaf k { type uint8; } \
    container p { presence p; list i { key k; leaf k { type uint8; } \
    leaf d { type uint8; default 7; } } } } \
    leaf jumbo { type boolean; } list port { key k; leaf k { type uint8; } leaf kind { type string; } \
    container units { list unit { key k; leaf k { type uint8; } \
    leaf mtu { when '/c/jumbo'; type uint16; default 9000; } \
    leaf vlan { when '../../../kind = \"tagged\"'; type uint8; default 1; } } } } \
    choice mode { default auto; container auto { leaf-list rate { type uint8; default 1; default 2; } } \
    leaf manual { type empty; } } } }";

/// Compares the entries or items between two contents of the container. `null` means that the agent's
/// thread can already see that there are none.
#[track_caller]
fn check(path: &str, before: Value, after: Value, expected: Value) {
    let schema = &*compile_for_test(&[("m", MODULE)]);
    let [before, after] = &[before, after].map(|content| {
        let (mut tree, top) = (Tree::empty(Seed(1)), schema.top[0]);
        let parser = JsonParser::new(schema, tree.seed, ParsedContent::Configuration);
        let child = parser.value(top, &content.to_string()).unwrap();
        child.into_iter().for_each(|child| tree.root.set(top, child));
        tree
    });
    let params = json!({ "protocol": 1, "application": "a", "subscriptions": [{ "path": path }] });
    let mut attach = Attach::parse(schema, &params.to_string()).unwrap();
    attach.find_influences(schema);
    let request = ChangeRequest {
        full_sync: None,
        schema,
        attach: &attach,
        id: 1,
        method: "commit",
        members: "",
        before,
        after,
    };
    let last = request.write(&Steps::only(1000), &mut |_| panic!("a part")).unwrap();
    let line = last_line(1, "commit", "", &last);
    let change = &serde_json::from_slice::<Value>(&line).unwrap()["params"]["changes"][0];
    assert_eq!(*change.get("entries").unwrap_or(&change["items"]), expected);
    assert_eq!(last.is_empty(), expected.is_null());
    assert_eq!(attach.may_be_concerned(before, after), !expected.is_null());
    assert!(!attach.may_be_concerned(after, &after.clone()));
}

#[test]
fn a_change_outside_the_path_gives_no_request() {
    let (one, other) = (json!({ "name": "a", "tag": ["x"] }), json!({ "name": "a", "tag": ["y"] }));
    check("/m:c/name", one.clone(), other.clone(), Value::Null);
    check("/m:c/l", one, other, Value::Null);
}

#[test]
fn entries_are_found_below_nodes_that_come_and_go() {
    let with = |p: Value| json!({ "l": [{ "k": 1, "p": p }] });
    let entry = |side: &str| json!([{ "path": "/m:c/l[k='1']/p/i[k='2']", "keys": { "l/k": 1 }, side: { "k": 2, "d": 7 } }]);
    let full = with(json!({ "i": [{ "k": 2 }] }));
    for empty in [json!({}), json!({ "l": [{ "k": 1 }] }), with(json!({}))] {
        check("/m:c/l/p/i", empty.clone(), full.clone(), entry("after"));
        check("/m:c/l/p/i", full.clone(), empty, entry("before"));
    }
}

#[test]
fn items_above_the_path_are_given_only_if_they_are_deleted() {
    let full = json!({ "name": "a", "tag": ["x"] });
    let created = json!([{ "path": "/m:c/tag[.='x']", "op": "created", "new": "x" }]);
    check("/m:c/tag", json!({}), full.clone(), created);
    check("/m:c/tag", full, json!({}), json!([{ "path": "/m:c", "op": "deleted" }]));
}

#[test]
fn an_entry_changes_if_a_when_on_other_data_changes_its_defaults() {
    let content = |jumbo: Option<bool>, kind: &str| {
        let port =
            |k: u8, kind: &str, unit| json!({ "k": k, "kind": kind, "units": { "unit": [unit] } });
        let ports = [port(1, kind, json!({ "k": 5 })), port(2, "", json!({ "k": 6 }))];
        let mut content = json!({ "port": ports });
        jumbo.into_iter().for_each(|jumbo| content["jumbo"] = json!(jumbo));
        content
    };
    let entry = |port: u8, unit: u8, leaf: &str, value: u16| {
        json!({ "path": format!("/m:c/port[k='{port}']/units/unit[k='{unit}']"), "keys": { "port/k": port },
            "before": { "k": unit }, "after": { "k": unit, leaf: value } })
    };
    let (path, plain) = ("/m:c/port/units/unit", content(None, ""));
    let both = json!([entry(1, 5, "mtu", 9000), entry(2, 6, "mtu", 9000)]);
    check(path, plain.clone(), content(Some(true), ""), both);
    check(path, plain, content(None, "tagged"), json!([entry(1, 5, "vlan", 1)]));
}

#[test]
fn an_item_tells_of_a_default_that_a_when_switches() {
    let content = |kind: &str| json!({ "port": [{ "k": 1, "kind": kind, "units": { "unit": [{ "k": 5 }] } }] });
    let vlan = |side: &str| json!({ "path": "/m:c/port[k='1']/units/unit[k='5']/vlan", "op": "default", side: 1 });
    for path in ["/m:c/port/units", "/m:c/port/units/unit/vlan"] {
        check(path, content(""), content("tagged"), json!([vlan("new")]));
        check(path, content("tagged"), content(""), json!([vlan("old")]));
    }
    let kind =
        json!({ "path": "/m:c/port[k='1']/kind", "op": "modified", "old": "", "new": "tagged" });
    check("/", content(""), content("tagged"), json!([kind, vlan("new")]));
}

#[test]
fn an_item_tells_of_a_default_that_another_case_switches() {
    let (auto, manual) = (json!({ "name": "a" }), json!({ "name": "a", "manual": [null] }));
    let rates = |side: &str| {
        json!([1, 2].map(|rate| json!({ "path": format!("/m:c/auto/rate[.='{rate}']"), "op": "default", side: rate })))
    };
    for path in ["/m:c/auto", "/m:c/auto/rate"] {
        check(path, auto.clone(), manual.clone(), rates("old"));
        check(path, manual.clone(), auto.clone(), rates("new"));
        check(path, auto.clone(), json!({ "name": "b" }), Value::Null);
    }
}

#[test]
fn a_new_entry_has_items_for_its_defaults_only_if_it_has_none_itself() {
    let with = |p: Value| json!({ "l": [{ "k": 1, "p": p }] });
    let (empty, full, entry) =
        (with(json!({})), with(json!({ "i": [{ "k": 2 }] })), "/m:c/l[k='1']/p/i[k='2']");
    let default = json!([{ "path": format!("{entry}/d"), "op": "default", "new": 7 }]);
    check("/m:c/l/p/i/d", empty.clone(), full.clone(), default);
    let key = json!({ "path": format!("{entry}/k"), "op": "created", "new": 2 });
    check("/m:c/l/p", empty, full, json!([{ "path": entry, "op": "created" }, key]));
}

#[test]
fn items_tell_of_the_defaults_that_follow_deleted_values() {
    let (set, item) = (
        json!({ "name": "a", "auto": { "rate": [9] } }),
        |path: &str, op, side: &str, value: u8| json!({ "path": format!("/m:c/auto/rate[.='{path}']"), "op": op, side: value }),
    );
    let [one, two] = [item("1", "default", "new", 1), item("2", "default", "new", 2)];
    check(
        "/m:c/auto",
        set.clone(),
        json!({ "name": "a" }),
        json!([{ "path": "/m:c/auto", "op": "deleted" }, one, two]),
    );
    let ended = [
        item("1", "default", "old", 1),
        item("2", "default", "old", 2),
        item("9", "created", "new", 9),
    ];
    check("/m:c/auto/rate", json!({ "name": "a" }), set, json!(ended));
}

#[test]
fn the_first_items_have_the_defaults_in_use() {
    let rates = [1, 2].map(|rate| json!({ "path": format!("/m:c/auto/rate[.='{rate}']"), "op": "default", "new": rate }));
    check("/m:c/auto", json!({}), json!({ "name": "a" }), json!(rates));
}

#[test]
fn the_other_children_of_a_node_that_a_when_passes_have_no_influence() {
    let content = |name: &str| json!({ "name": name });
    check("/m:c/port/units/unit", content("a"), content("b"), Value::Null);
}
