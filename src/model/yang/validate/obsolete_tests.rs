//! The constraints of obsolete nodes, in configuration and in the parameters of operations.

use super::Before;
use super::operation::check_parameters;
use super::tests::settle_indexed;
use crate::yang::build::ParsedContent;
use crate::yang::json::parse::JsonParser;
use crate::yang::libyang::compile_for_test;
use crate::yang::schema::{Lookup, Schema};
use crate::yang::tree::{Child, Container, KeyPath, Seed, Tree};

const MANDATORY: &str = "leaf needed { type string; mandatory true; }";
const FREE: &str = "leaf free { type string; }";

/// Checks for each content, in JSON, whether it is valid for these nodes: in a list entry, as input and as
/// output. The entry is checked as a whole, and as a change of each valid one.
#[track_caller]
fn check(nodes: &str, contents: &[(&str, bool)]) {
    let model = format!(
        "module m {{ yang-version 1.1; namespace urn:m; prefix m;
            grouping all {{ leaf id {{ type string; }} {nodes} }}
            list entry {{ key id; uses all; }}
            rpc run {{ input {{ uses all; }} output {{ uses all; }} }} }}"
    );
    let schema = compile_for_test(&[("m", &model)]);
    let valid = contents.iter().filter(|(_, is_valid)| *is_valid);
    let mut earlier = Vec::from_iter(valid.map(|(content, _)| configuration(&schema, content)));
    earlier.push(Tree::empty(Seed(1)));

    for (content, is_valid) in contents {
        let after = configuration(&schema, content);
        for before in &earlier {
            for known in [Before::Valid, Before::Unknown] {
                let errors = settle_indexed(&schema, before, known, &after).err();
                assert_eq!(errors.is_none(), *is_valid, "{content}, {known:?}: {errors:?}");
            }
        }
        for side in [ParsedContent::Input, ParsedContent::Output] {
            assert_eq!(are_valid_parameters(&schema, content, side), *is_valid, "{content}");
        }
    }
}

fn object(content: &str) -> String {
    let comma = if content.is_empty() { "" } else { "," };
    format!(r#"{{"id":"1"{comma}{content}}}"#)
}

fn configuration(schema: &Schema, content: &str) -> Tree {
    let text = format!(r#"{{"m:entry":[{}]}}"#, object(content));
    let edit = crate::document::read_document(text.as_bytes(), schema).unwrap();
    crate::datastore::apply::tree_of(schema, Seed(1), &edit).unwrap()
}

fn are_valid_parameters(schema: &Schema, content: &str, side: ParsedContent) -> bool {
    let Lookup::Found(rpc) = schema.rpc(Some("urn:m"), "run") else { panic!("no rpc") };
    let parameters = JsonParser::new(schema, Seed(1), side).object(Some(rpc), &object(content));
    let mut root = Container::default();
    root.set(rpc, Child::Container(parameters.unwrap()));
    let tree = Tree { root, seed: Seed(1) };
    check_parameters(schema, &tree, &KeyPath(vec![(rpc, None)]), side).is_ok()
}

#[test]
fn an_obsolete_node_is_not_mandatory() {
    for node in [
        "leaf old { STATUS type string; mandatory true; }",
        "anydata old { STATUS mandatory true; }",
        "anyxml old { STATUS mandatory true; }",
        "choice old { STATUS mandatory true; leaf a { type string; } }",
        "leaf-list old { STATUS type string; min-elements 1; }",
        "list old { STATUS key k; leaf k { type string; } min-elements 1; }",
        "container old { STATUS must 'a'; leaf a { type string; } }",
        "container old { STATUS container inner { leaf a { type string; mandatory true; } } }",
        "container old { STATUS choice c { mandatory true; leaf a { type string; } } }",
        "container old { STATUS leaf-list a { type string; min-elements 1; } }",
        "container old { STATUS leaf a { type uint8; default 1; must '. = 2'; } }",
        "container new { leaf old { STATUS type string; mandatory true; } }",
        "leaf old { STATUS type uint8; default 1; must '. = 2'; }",
        "leaf old { STATUS type leafref { path ../id; } default 2; }",
        "grouping g { leaf a { type string; mandatory true; } } uses g { STATUS }",
        "grouping g { leaf a { STATUS type string; } } uses g { refine a { mandatory true; } }",
        "grouping g { container c; }
         uses g { augment c { STATUS choice a { mandatory true; leaf b { type string; } } } }",
    ] {
        check(&node.replace("STATUS", "status obsolete;"), &[("", true)]);
        check(&node.replace("STATUS", "status deprecated;"), &[("", false)]);
    }
}

#[test]
fn the_nodes_in_an_obsolete_case_are_obsolete() {
    let inner = "choice inner { mandatory true; leaf a { type string; } }";
    let nodes =
        format!("choice c {{ case old {{ status obsolete; {FREE} {MANDATORY} {inner} }} }}");
    check(&nodes, &[("", true), (r#""free":"x""#, true)]);

    let nodes = format!(
        "grouping g {{ choice c {{ status obsolete; }} }}
         uses g {{ augment c {{ case added {{ {FREE} {MANDATORY} }} }} }}"
    );
    check(&nodes, &[(r#""free":"x""#, true)]);
}

#[test]
fn an_obsolete_node_with_data_keeps_its_constraints() {
    check(
        "leaf old { status obsolete; type uint8; default 1; must '. = 2'; }",
        &[("", true), (r#""old":2"#, true), (r#""old":1"#, false)],
    );
    check(
        "leaf-list old { status obsolete; type uint8; min-elements 2; }",
        &[("", true), (r#""old":[1,2]"#, true), (r#""old":[1]"#, false)],
    );
    check(
        &format!("container old {{ status obsolete; presence on; {MANDATORY} }}"),
        &[("", true), (r#""old":{"needed":"x"}"#, true), (r#""old":{}"#, false)],
    );
}

#[test]
fn the_constraints_in_an_obsolete_container_begin_with_its_first_data() {
    check(
        &format!("container old {{ status obsolete; {FREE} container inner {{ {MANDATORY} }} }}"),
        &[
            ("", true),
            (r#""old":{"inner":{}}"#, true),
            (r#""old":{"free":"x","inner":{"needed":"x"}}"#, true),
            (r#""old":{"free":"x"}"#, false),
        ],
    );
    check(
        &format!("container old {{ status obsolete; must '../id = 2'; {FREE} }}"),
        &[("", true), (r#""old":{"free":"x"}"#, false)],
    );
}

#[test]
fn other_nodes_keep_their_constraints_on_an_obsolete_one() {
    let old = "leaf old { status obsolete; type string; }";
    check(
        &format!("{old} leaf new {{ type string; must ../old; }}"),
        &[(r#""new":"x","old":"x""#, true), (r#""new":"x""#, false)],
    );
    check(
        &format!("choice c {{ mandatory true; {old} {FREE} }}"),
        &[(r#""old":"x""#, true), ("", false)],
    );
}
