//! Fuzzes the requests.

use super::notifications::Extent;
use super::proto::subscribe_request::Request;
use super::proto::typed_value::Value;
use super::proto::{
    GetRequest, GetResponse, Notification, Path, PathElem, SetRequest, SubscribeRequest,
    Subscription, SubscriptionList, TypedValue, Update,
};
use super::query::{Query, Subscriptions};
use super::set::{BatchStart, SetPlan, SetStep};
use crate::base::steps::Steps;
use crate::datastore::apply::apply_edit;
use crate::fuzz::{Chance, FuzzTarget, run};
use crate::management::editing::edit_of;
use crate::push::pieces::UpdatePrinter;
use crate::push::selection::DataUpdate;
use crate::yang::build::ParsedContent;
use crate::yang::json::parse::JsonParser;
use crate::yang::libyang::{CompileOptions, compile};
use crate::yang::tree::Tree;
use prost::Message;
use std::sync::Arc;

const MODULE: &str = "module m { yang-version 1.1; namespace urn:m; prefix m; container c { leaf-list v { type string; }
    list l { key 'a b'; leaf a { type string; } leaf b { type int8; } anydata x; leaf y { type empty; } } } }";
const DATA: &str = r#"{"c":{"v":["1"],"l":[{"a":"k","b":1,"x":{"z":1},"y":[null]}]}}"#;

fn path(text: &str) -> Path {
    let keys = |name| {
        [("a", "k"), ("b", "1")]
            .into_iter()
            .filter(move |_| name == "l")
            .map(|(key, it)| (key.into(), it.into()))
    };
    Path {
        elem: text
            .split_terminator('/')
            .map(|name| PathElem { name: name.into(), key: keys(name).collect() })
            .collect(),
        ..Path::default()
    }
}

fn corpus() -> Vec<Vec<u8>> {
    let update = |at, value| {
        vec![Update {
            path: Some(path(at)),
            val: Some(TypedValue { value: Some(value) }),
            ..Update::default()
        }]
    };
    let subscription = vec![Subscription {
        path: Some(path("c/*/y")),
        mode: 2,
        sample_interval: 1 << 30,
        ..Subscription::default()
    }];
    let request = Some(Request::Subscribe(SubscriptionList {
        subscription,
        encoding: 2,
        ..SubscriptionList::default()
    }));
    vec![
        GetRequest {
            path: ["c/l", ".../v", ""].map(path).into(),
            encoding: 4,
            ..GetRequest::default()
        }
        .encode_to_vec(),
        SetRequest {
            delete: vec![path("*/l/x")],
            update: update("c/l/y", Value::BoolVal(true)),
            ..SetRequest::default()
        }
        .encode_to_vec(),
        SetRequest { replace: update("m:c", Value::JsonVal(DATA.into())), ..SetRequest::default() }
            .encode_to_vec(),
        SubscribeRequest { request, extension: Vec::new() }.encode_to_vec(),
    ]
}

/// Each input is tried as each request. Notifications must be valid messages.
#[test]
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
        let steps = Steps::only(1 << 20);
        let mut queries = Query::of_get(schema, input, &steps).unwrap_or_default();
        queries.extend(
            Subscriptions::parse(schema, input, &steps)
                .into_iter()
                .flat_map(|it| it.all)
                .map(|it| it.0),
        );
        for (query, extent) in
            queries.iter().flat_map(|it| [(it, Extent::Get), (it, Extent::Changes)])
        {
            let mut printer = query.printer(schema, &update, extent);
            while let Ok(Some(bytes)) = printer.next(&steps) {
                match extent {
                    Extent::Get => {
                        assert!(!Notification::decode(&*bytes).unwrap().update.is_empty())
                    }
                    _ => assert_eq!(GetResponse::decode(&*bytes).unwrap().notification.len(), 1),
                }
            }
        }
        let plan = SetPlan::parse(schema, input.to_vec().into());
        let Ok(batch) = plan.and_then(|plan| plan.batch(schema, BatchStart::default())) else {
            return !queries.is_empty();
        };
        for step in batch.steps {
            let edit = match step {
                SetStep::Edit(edit) | SetStep::Removal(edit) => {
                    edit_of(schema, &update.after, vec![edit])
                }
                SetStep::RemovalOfMatches(path) => {
                    edit_of(schema, &update.after, path.removals(schema, &update.after))
                }
                SetStep::Everything(edit) => Ok(edit),
            };
            drop(edit.map(|it| apply_edit(schema, &update.after, &it)));
        }
        true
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
