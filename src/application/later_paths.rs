//! Lets an application for new models attach while its cluster still serves the earlier ones.

use crate::management::keyed_path::KeyedPath;
use crate::yang::schema::Schema;
use serde_json::{Map, Value};

/// The parameters of `attach` that list paths.
const LISTS: [&str; 4] = ["subscriptions", "providers", "operations", "states"];

/// Returns the parameters of `attach` without the paths that only the offered models have. The application attaches
/// again after the switch. Parameters that are wrong stay as they are, and are refused as usual.
pub(crate) fn without_later_paths(params: &str, served: &Schema, offered: &Schema) -> String {
    let Ok(mut given) = serde_json::from_str::<Map<String, Value>>(params) else {
        return params.to_owned();
    };
    let has = |schema: &Schema, path: &str| matches!(KeyedPath::parse(schema, path), Ok(Some(_)));
    for name in LISTS {
        let Some(Value::Array(list)) = given.get_mut(name).filter(|it| it.get(0).is_some()) else {
            continue;
        };
        let kept = |it: &&Value| {
            let path = it.get("path").unwrap_or(it).as_str();
            path.is_none_or(|path| has(served, path) || !has(offered, path))
        };
        *list = list.iter().filter(kept).cloned().collect();
        if list.is_empty() && name == "subscriptions" {
            given.retain(|name, _| !["phases", "wait", "after"].contains(&name.as_str()));
        }
    }
    Value::Object(given).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::yang::libyang::compile_for_test;
    use serde_json::json;

    #[track_caller]
    fn check(given: &Value, expected: &Value) {
        let [served, offered] = ["", "container b;"].map(|more| {
            compile_for_test(&[(
                "m",
                &format!("module m {{ namespace urn:m; prefix m; container a; {more} }}"),
            )])
        });
        let found: Value =
            serde_json::from_str(&without_later_paths(&given.to_string(), &served, &offered))
                .unwrap();
        assert_eq!(found, *expected);
    }

    #[test]
    fn only_paths_of_the_offered_models_are_left_out() {
        check(
            &json!({"subscriptions": [{"path": "/m:a"}, {"path": "/m:b"}, {"path": "/"}], "states": ["/m:b", "/m:typo"]}),
            &json!({"subscriptions": [{"path": "/m:a"}, {"path": "/"}], "states": ["/m:typo"]}),
        );
    }

    #[test]
    fn phases_go_with_the_last_subscription() {
        check(
            &json!({"subscriptions": [{"path": "/m:b"}], "phases": ["commit"], "wait": true}),
            &json!({"subscriptions": []}),
        );
    }
}
