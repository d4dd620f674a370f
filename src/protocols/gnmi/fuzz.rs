//! Fuzzes the requests.

use super::notifications::Extent;
use super::proto::subscribe_request::Request;
use super::proto::typed_value::Value;
use super::proto::{
    Encoding, GetRequest, GetResponse, Notification, Path, PathElem, SetRequest, SubscribeRequest,
    Subscription, SubscriptionList, SubscriptionMode, TypedValue, Update,
};
use super::query::{Query, Subscriptions};
use super::set::{BatchStart, SetPlan, SetStep};
use crate::push::chunks::UpdatePrinter;
use crate::push::selection::DataUpdate;
use prost::Message;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use quorate_model::request::edit::editing::edit_of;
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::libyang::{CompileOptions, compile};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

const MODULE: &str = "module m {
    yang-version 1.1; namespace urn:m; prefix m;
    container c {
        leaf-list v { type string; }
        list l {
            key 'a b';
            leaf a { type string; }
            leaf b { type int8; }
            anydata x;
            leaf y { type empty; }
        }
    }
}";
const DATA: &str = r#"{"c":{"v":["1"],"l":[{"a":"k","b":1,"x":{"z":1},"y":[null]}]}}"#;

/// Returns a path in which the list has the keys of the entry in `DATA`.
fn path(text: &str) -> Path {
    let mut path = Path::default();
    for name in text.split_terminator('/') {
        let mut element = PathElem { name: name.into(), ..PathElem::default() };
        if name == "l" {
            element.key.insert("a".into(), "k".into());
            element.key.insert("b".into(), "1".into());
        }
        path.elem.push(element);
    }
    path
}

fn update(target: &str, value: Value) -> Update {
    let val = Some(TypedValue { value: Some(value) });
    Update { path: Some(path(target)), val, ..Update::default() }
}

fn corpus() -> Vec<Vec<u8>> {
    let get = GetRequest {
        path: ["c/l", ".../v", ""].map(path).into(),
        encoding: Encoding::JsonIetf.into(),
        ..GetRequest::default()
    };

    let set = SetRequest {
        delete: vec![path("*/l/x")],
        update: vec![update("c/l/y", Value::BoolVal(true))],
        ..SetRequest::default()
    };
    let replace = SetRequest {
        replace: vec![update("m:c", Value::JsonVal(DATA.into()))],
        ..SetRequest::default()
    };

    let subscription = Subscription {
        path: Some(path("c/*/y")),
        mode: SubscriptionMode::Sample.into(),
        sample_interval: 1 << 30,
        ..Subscription::default()
    };
    let list = SubscriptionList {
        subscription: vec![subscription],
        encoding: Encoding::Proto.into(),
        ..SubscriptionList::default()
    };
    let subscribe =
        SubscribeRequest { request: Some(Request::Subscribe(list)), extension: Vec::new() };

    vec![
        get.encode_to_vec(),
        set.encode_to_vec(),
        replace.encode_to_vec(),
        subscribe.encode_to_vec(),
    ]
}

/// Answers the input as a Get and as a Subscribe. Returns whether it is one of them.
fn try_as_query(schema: &Arc<Schema>, update: &Arc<DataUpdate>, input: &[u8]) -> bool {
    let steps = Steps::only(1 << 20);
    let mut queries = Query::from_get(schema, input, &steps).unwrap_or_default();
    if let Ok(subscriptions) = Subscriptions::parse(schema, input, &steps) {
        queries.extend(subscriptions.all.into_iter().map(|(query, _)| query));
    }

    for query in &queries {
        let mut printer = query.printer(schema, update, Extent::Get);
        while let Ok(Some(bytes)) = printer.next(&steps) {
            assert!(!Notification::decode(&*bytes).unwrap().update.is_empty());
        }

        // Both responses have their notification in the same field, but this one counts them.
        let mut printer = query.printer(schema, update, Extent::Changes);
        while let Ok(Some(bytes)) = printer.next(&steps) {
            assert_eq!(GetResponse::decode(&*bytes).unwrap().notification.len(), 1);
        }
    }
    !queries.is_empty()
}

/// Applies the input as a Set. Returns whether it is one.
fn try_as_set(schema: &Schema, tree: &Tree, input: &[u8]) -> bool {
    let Ok(plan) = SetPlan::parse(schema, input.to_vec().into()) else { return false };
    let Ok(batch) = plan.batch(schema, BatchStart::default()) else { return false };

    for step in batch.steps {
        let edit = match step {
            SetStep::Edit(edit) | SetStep::Removal(edit) => edit_of(schema, tree, vec![edit]),
            SetStep::RemovalOfMatches(path) => edit_of(schema, tree, path.removals(schema, tree)),
            SetStep::Everything(edit, _) | SetStep::Origin(_, edit, _) => Ok(edit),
            SetStep::Marks(_) => continue,
        };

        // An edit may fail, but it must not panic.
        if let Ok(edit) = edit {
            drop(apply_edit(schema, tree, &edit));
        }
    }
    true
}

/// Each input is tried as each request. Notifications must be valid messages.
#[test]
#[ignore = "slow"]
fn gnmi() {
    let options = CompileOptions {
        modules: vec![("m".into(), None)],
        sources: vec![("m".into(), MODULE.into())],
        ..CompileOptions::default()
    };
    let schema = &Arc::new(compile(&options).unwrap());
    let root =
        JsonParser::lenient(schema, ParsedContent::Configuration).object(None, DATA).unwrap();
    let update = DataUpdate { after: Tree { root, ..Tree::default() }, ..DataUpdate::default() };
    let update = Arc::new(update);

    let check = |input: &[u8], _: &mut Chance| {
        let is_query = try_as_query(schema, &update, input);
        let is_set = try_as_set(schema, &update.after, input);
        is_query || is_set
    };
    let tokens = ["*", "...", "\x1a\x03\n\x01*", "\x12\0", "null", "[]", ":"];
    run(&FuzzTarget {
        name: "gnmi",
        corpus: corpus(),
        tokens: &tokens,
        cpu_ms_max: 2_000,
        check: &check,
    });
}
