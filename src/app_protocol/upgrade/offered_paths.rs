//! Lets an application for new models attach while its cluster still serves the earlier ones.

use crate::app_protocol::generated_types::Withheld;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::schema::Schema;
use serde_json::{Map, Value};

/// The parameters of `attach` that list paths.
const LISTS: [&str; 5] =
    ["subscriptions", "providers", "operations", "states", "replicated-states"];

/// The parameters that need a subscription.
const OF_SUBSCRIPTIONS: [&str; 4] = ["phases", "wait", "after", "merge-ms"];

/// Returns the parameters of `attach` without the paths that only the offered models have, or that are withheld. The
/// application attaches again after the switch. Parameters that are wrong stay as they are, and are refused as usual.
pub(crate) fn without_later_paths(
    params: &str,
    served: &Schema,
    offered: &Schema,
    withheld: &Withheld,
) -> String {
    let Ok(mut given) = serde_json::from_str::<Map<String, Value>>(params) else {
        return params.to_owned();
    };
    let has = |schema: &Schema, path: &str| matches!(KeyedPath::parse(schema, path), Ok(Some(_)));

    // The subscriptions of an application on trial are for the offered models.
    for name in LISTS.into_iter().filter(|it| *it != "subscriptions" || withheld.changes.is_none())
    {
        let Some(Value::Array(list)) = given.get_mut(name).filter(|it| it.get(0).is_some()) else {
            continue;
        };
        if name == "subscriptions" {
            // The application knows each one by its index in the full list.
            for (index, subscription) in
                list.iter_mut().filter_map(Value::as_object_mut).enumerate()
            {
                subscription.insert("index".to_owned(), index.into());
            }
        }
        let is_withheld = |path: &str| withheld.operations.contains_key(path);
        let is_later = |path: &str| !has(served, path) && has(offered, path);
        let kept = |it: &&Value| {
            let path = it.get("path").unwrap_or(it).as_str();
            path.is_none_or(|path| !is_withheld(path) && !is_later(path))
        };
        *list = list.iter().filter(kept).cloned().collect();
        if list.is_empty() && name == "subscriptions" {
            given.retain(|name, _| !OF_SUBSCRIPTIONS.contains(&name.as_str()));
        }
    }
    Value::Object(given).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::yang::libyang::compile_for_test;
    use serde_json::json;

    #[track_caller]
    fn check(given: &Value, expected: &Value) {
        let [served, offered] = ["", "container b;"].map(|more| {
            compile_for_test(&[(
                "m",
                &format!("module m {{ namespace urn:m; prefix m; container a; {more} }}"),
            )])
        });
        let fitted =
            without_later_paths(&given.to_string(), &served, &offered, &Withheld::default());
        let found: Value = serde_json::from_str(&fitted).unwrap();
        assert_eq!(found, *expected);
    }

    #[test]
    fn only_paths_of_the_offered_models_are_left_out() {
        check(
            &json!({"subscriptions": [{"path": "/m:a"}, {"path": "/m:b"}, {"path": "/"}], "states": ["/m:b", "/m:typo"]}),
            &json!({"subscriptions": [{"path": "/m:a", "index": 0}, {"path": "/", "index": 2}], "states": ["/m:typo"]}),
        );
    }

    #[test]
    fn amendments_and_state_lack_the_nodes_that_only_the_offered_models_have() {
        use crate::app_protocol::edits::{amendment, edit_of, parse_edits};
        use quorate_model::yang::{build::ParsedContent, tree::Seed};
        let [served, offered] = ["", "leaf b { type int8; }"].map(|more| {
            let leafs = format!("leaf a {{ type int8; }} {more}");
            let text = format!(
                "module m {{ namespace urn:m; prefix m; container c {{ {leafs} }} \
                 container s {{ config false; {leafs} }} }}"
            );
            compile_for_test(&[("m", &text)])
        });
        served.offered.get_or_init(|| offered);
        let edits = |top: &str, leaf: &str| {
            let whole = json!({"path": format!("/m:{top}"), "value": {"a": 1, leaf: 2}});
            json!([whole, {"path": format!("/m:{top}/{leaf}"), "value": 2}])
        };
        let amend = |leaf| amendment(&served, &json!({"edits": edits("c", leaf)}).to_string());
        let only_a = edit_of(&served, r#"[{"path": "/m:c", "value": {"a": 1}}]"#).unwrap();
        assert!(amend("b").unwrap() == Some(only_a) && amend("typo").is_err());
        assert!(edit_of(&served, &edits("c", "b").to_string()).is_err());
        let state = |leaf| {
            parse_edits(
                &served,
                Seed::default(),
                ParsedContent::State,
                &edits("s", leaf).to_string(),
            )
        };
        assert!(state("b").unwrap().len() == 1 && state("typo").is_err());
    }

    #[test]
    fn phases_go_with_the_last_subscription() {
        check(
            &json!({"subscriptions": [{"path": "/m:b"}], "phases": ["commit"], "wait": true}),
            &json!({"subscriptions": []}),
        );
    }
}
