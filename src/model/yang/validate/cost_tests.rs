//! The steps of a validation do not depend on the size of the configuration, unless `growth` says so.

use super::costly_constraints::growing_constraints;
use super::{Before, Index, TreeBefore, settle};
use crate::base::steps::Steps;
use crate::datastore::apply::apply_edit;
use crate::document::read_fragment;
use crate::yang::libyang::compile_for_test;
use crate::yang::schema::Schema;
use crate::yang::tree::{DiffBase, Seed, Tree};
use std::sync::Arc;

fn model(statements: &str) -> Arc<Schema> {
    let text = format!(
        r#"module m {{ yang-version 1.1; namespace "urn:m"; prefix m;
        identity base; identity wire {{ base base; }}
        container c {{ leaf-list names {{ type string; }}
          list e {{ key k; unique "u"; leaf k {{ type string; }} leaf u {{ type string; default none; }}
            leaf kind {{ type identityref {{ base base; }} }} container box {{ leaf id {{ type string; }} }}
            leaf to {{ type leafref {{ path "/c/e/k"; }} }} list s {{ key k; leaf k {{ type string; }} }}
            leaf zero {{ type leafref {{ path "/c/e[k = current()/../to]/s/k"; }} }}
            leaf v {{ {statements} }} }} }} }}"#
    );
    compile_for_test(&[("m", &text)])
}

/// Returns the steps of a load per entry, of one more entry, and of its removal.
fn costs(schema: &Schema, entries: u64) -> [u64; 3] {
    let with = |tree: &Tree, numbers: std::ops::Range<u64>| {
        let entry = |n| {
            format!(
                "<names>{n}</names><e><k>{n}</k><u>u{n}</u><kind>wire</kind><box><id>{n}</id></box>\
            <to>{n}</to><s><k>0</k></s><zero>0</zero><v>{n}</v></e>"
            )
        };
        let text = format!("<c xmlns='urn:m'>{}</c>", numbers.map(entry).collect::<String>());
        apply_edit(schema, tree, &read_fragment(&text, schema).unwrap()).unwrap().tree
    };
    let (empty, mut index) = (Tree::empty(Seed(1)), Index::empty(Seed(1)));
    let full = with(&empty, 1..entries);
    let more = with(&full, 0..1);
    [(&empty, &full, entries), (&full, &more, 1), (&more, &full, 1)].map(
        |(before, after, count)| {
            let (tree, steps) = (&DiffBase::new(before), Steps::only(u64::MAX));
            tree.diff_to(after, &Steps::only(u64::MAX)).unwrap();
            index = settle(
                schema,
                TreeBefore { tree, validity: Before::Valid, index: &index },
                after,
                &|_| Ok(true),
                &steps,
            )
            .unwrap()
            .unwrap()
            .1;
            (u64::MAX - steps.left()) / count
        },
    )
}

#[track_caller]
fn check_growth(statements: &str, grows: bool) {
    let schema = model(statements);
    let (few, many) = (costs(&schema, 30), costs(&schema, 300));
    assert_eq!(
        few.iter().zip(many).any(|(few, many)| many > few + few / 4),
        grows,
        "{statements}: {few:?} {many:?}"
    );
    assert_eq!(growing_constraints(&schema).len(), usize::from(grows), "{statements}");
}

#[test]
#[ignore = "slow"]
fn look_ups_cost_the_same_in_long_lists() {
    for must in [
        "/c/e[k = current()]/kind = 'm:wire'",
        "derived-from(deref(../to)/../kind, 'base')",
        "deref(deref(../to)/../to)/../box/id",
        "count(../../e[v = current() and kind = 'wire']) < 2",
        "count(/c/e/box[id = current()]) = 1",
        "/c/e[u = current() or box/id = current()]",
        "not(../../e[k != current()/../k]/v = .)",
        "/c/e[u = concat('u', current())]",
        "../box/id = /c/names",
        "/c/e[s/k = current()/../zero][v = current()]",
        "count(../../e) < 1000",
    ] {
        check_growth(&format!("type string; must \"{must}\";"), false);
    }
    for when in ["derived-from-or-self(/c/e/kind, 'wire')", "/c/e[k = current()/../to]/box/id"] {
        check_growth(&format!("type string; mandatory true; when \"{when}\";"), false);
    }
    for path in ["/c/names", "/c/e/box/id", "/c/e[k = current()/../to]/box/id"] {
        check_growth(&format!("type leafref {{ path \"{path}\"; }}"), false);
    }
}

#[test]
#[ignore = "slow"]
fn constraints_whose_cost_grows_are_named() {
    for must in [
        "count(/c/*[k = current()]) = 1",
        "count(/c/e[k > current()]) >= 0",
        "sum(../../e/v) > 0",
        "/c/e[k = substring(current(), 1)]",
        "not(../preceding-sibling::e[v = current()])",
    ] {
        check_growth(&format!("type string; must \"{must}\";"), true);
    }
}
