//! Tests of the `edits` of a configuration, and with them of the parser for JSON.

use super::edits::edit_of;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::datastore::testing::{schema, tree};
use quorate_model::request::error::RequestError;
use quorate_model::yang::path_text;
use quorate_model::yang::tree::Tree;

/// Applies edits, each written as `op path value insert point`, where the path begins below `/t:c`.
fn apply(before: &Tree, edits: &[&str]) -> Result<Tree, String> {
    let json = |edit: &&str| {
        let names = ["op", "path", "value", "insert", "point"];
        let members = names.iter().zip(edit.split(' ')).map(|(name, word)| match *name {
            "value" => format!("\"value\":{word}"),
            "path" | "point" => format!("\"{name}\":\"/t:c{}\"", word.trim_end_matches('/')),
            _ => format!("\"{name}\":\"{word}\""),
        });
        format!("{{{}}}", Vec::from_iter(members).join(","))
    };
    let schema = schema();
    let edit = edit_of(&schema, &format!("[{}]", Vec::from_iter(edits.iter().map(json)).join(",")));
    let edited = edit.and_then(|edit| Ok(apply_edit(&schema, before, &edit)?));
    edited.map(|edited| edited.tree).map_err(|RequestError { tag, path, .. }| {
        format!("{} {}", tag.as_str(), path_text::print(&schema, &path.unwrap_or_default()))
    })
}

#[test]
fn an_edit_in_json_does_what_it_does_in_xml() {
    let before = tree("c{ x=1 ll=1 u[a] u[b] }");
    for (edit, expected) in [
        (r#"merge / {"d":"08"}"#, Ok("c{ x=1 d=8 ll=1 u[a] u[b] }")),
        (r#"merge / {"x":null}"#, Err("invalid-value /t:c/x")),
        (
            r#"merge / {"u":[{"k":"d"},{"v":"1","\u006b":"c"}]}"#,
            Ok("c{ x=1 ll=1 u[a] u[b] u[d] u[c]{ v=1 } }"),
        ),
        (r#"merge /u [{"k":"d"},{"k":"c"},{"k":"d"}]"#, Err("operation-failed /t:c/u[k='d']")),
        (r#"merge / {"l":[{"k":"d"},{"k":"c"},{"k":"d"}]}"#, Err("operation-failed /t:c/l[k='d']")),
        ("remove /ll [2]", Err("invalid-value /t:c/ll")),
        ("merge /ll[.='2'] 3", Err("invalid-value /t:c/ll[.='2']")),
        ("merge /ll[.='2'] 2", Ok("c{ x=1 ll=1 ll=2 u[a] u[b] }")),
        (r#"replace / {"t:p":{},"any":{"e":[1]}}"#, Ok("c{ p{} any='<e xmlns=\"urn:t\">1</e>' }")),
        ("replace /ll [3,2]", Ok("c{ x=1 ll=2 ll=3 u[a] u[b] }")),
        ("create /l[k='n']/l2[k2='07'][k1='m']", Ok("c{ x=1 ll=1 l[n]{ l2[m,7] } u[a] u[b] }")),
        ("merge /u[k='c'] {} before /u[k='b']", Ok("c{ x=1 ll=1 u[a] u[c] u[b] }")),
        ("merge /u[k='b'] {} first", Ok("c{ x=1 ll=1 u[b] u[a] }")),
        ("create /x 2", Err("data-exists /t:c/x")),
        ("delete /d", Err("data-missing /t:c/d")),
        ("delete /u", Err("invalid-value /t:c/u")),
        ("merge /d", Err("invalid-value /t:c/d")),
        ("merge /l/v 1", Err("invalid-value ")),
        (r#"merge /l[k='a'] {"k":"b"}"#, Err("invalid-value /t:c/l[k='a']")),
        (r#"merge /l [{"k":"a","l2":[{"k2":256}]}]"#, Err("invalid-value /t:c/l[k='a']/l2/k2")),
        (r#"merge /l [{"v":"a"}]"#, Err("missing-element /t:c/l")),
        (r#"merge / {"nothing":1}"#, Err("unknown-element /t:c")),
        (r#"merge / {"a1":"a","n0":"n"}"#, Err("bad-element /t:c/n0")),
        (r#"merge /l [{"v":[],"k":"a"}]"#, Err("invalid-value /t:c/l[k='a']/v")),
        (r#"merge /l [{"in":{"k":"b"},"v":"c","k":"a"}]"#, Err("unknown-element /t:c/l[k='a']/in")),
        (r#"merge /any "</any><any>""#, Err("invalid-value /t:c/any")),
        (r#"merge /any {"e":"\u0001"}"#, Err("invalid-value /t:c/any")),
        ("merge /ll [1,1]", Err("operation-failed /t:c/ll[.='1']")),
    ] {
        assert_eq!(apply(&before, &[edit]), expected.map(tree).map_err(str::to_owned), "{edit}");
    }
    let deep = format!("merge /any {}1{}", "{\"e\":".repeat(200), "}".repeat(200));
    assert!(apply(&before, &[&deep]).is_err());
    let nested = |n| format!("merge /any \"{}{}\"", "<e>".repeat(n), "</e>".repeat(n));
    assert!(apply(&before, &[&nested(245)]).is_ok() && apply(&before, &[&nested(246)]).is_err());
    let array = |n| format!("merge /any {{\"{}\":[{}1]}}", "e".repeat(n), "1,".repeat(999));
    assert!(apply(&before, &[&array(10)]).is_ok() && apply(&before, &[&array(100)]).is_err());
}

#[test]
#[ignore = "slow"]
fn edits_in_one_request_do_what_they_do_one_after_the_other() {
    let edits = [
        r#"merge /l[k='a'] {"in":{"b":"2"}}"#,
        r#"replace /l[k='a'] {"v":"3"}"#,
        "remove /l[k='a']",
        "create /l[k='a']/in/a 4",
        "delete /l[k='a']/in/a",
        "delete /l[k='a']/v",
        r#"replace / {"ll":[5]}"#,
        "replace /ll [1,6]",
        "merge /ll[.='2']",
        "remove /ll",
        "merge /u[k='c'] {} first",
        "merge /u[k='a'] {} last",
        "remove /u[k='a']",
        "merge /u[k='a']/v 1",
    ];
    let before = tree("c{ ll=1 ll=2 l[a]{ v=1 in{ a=1 } } u[a] u[b] }");
    for (first, second) in edits.iter().flat_map(|first| edits.map(|second| (*first, second))) {
        for third in edits {
            let all = [first, second, third];
            let one_by_one =
                all.iter().try_fold(before.clone(), |tree, edit| apply(&tree, &[edit]));
            // An error of an edit can be lost if a later one replaces or removes its node.
            if one_by_one.is_ok() {
                assert_eq!(apply(&before, &all), one_by_one, "{all:?}");
            }
        }
    }
}

#[test]
fn an_insertion_point_does_not_use_the_old_position_of_a_moved_entry() {
    let (first, last) = ("merge /u[k='b'] {} first", "merge /u[k='b'] {} last");
    let (before, after_it) = (tree("c{ u[a] u[b] }"), "merge /u[k='c'] {} after /u[k='b']");
    assert_eq!(apply(&before, &[first, after_it]), Ok(tree("c{ u[b] u[c] u[a] }")));
    assert_eq!(apply(&before, &[after_it, first]), Ok(tree("c{ u[b] u[a] u[c] }")));
    let refused = Err("invalid-value /t:c/u[k='b']".to_owned());
    assert_eq!(apply(&before, &[first, after_it, last]), refused);
}
