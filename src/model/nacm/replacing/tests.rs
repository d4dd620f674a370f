//! Single cases, and a comparison with the plain replacement on random data.

use crate::datastore::apply::apply_edit;
use crate::datastore::testing::{edit_of, show};
use crate::nacm::readable::Readable;
use crate::nacm::rights::Rights;
use crate::nacm::tests::{SCHEMA, any_steps, rights, rules, tree};
use crate::yang::tree::{DiffBase, Tree};
use proptest::prelude::*;

const HIDDEN: [&str; 5] = [
    "deny read /m:c/m:x",
    "deny read /m:c/m:l/m:v",
    "deny read /m:c/m:u[m:k='h']",
    "deny read /m:c/m:p/m:y",
    "deny read /m:c/m:one",
];

fn writer() -> Rights {
    rights(&rules(&[&HIDDEN[..], &["permit * /"]].concat()))
}

fn readable(rights: &Rights, data: &Tree) -> Tree {
    Readable::new(rights, data, None, &any_steps()).unwrap().tree
}

/// Returns the data after the narrowed edit, which must pass the access checks.
#[track_caller]
fn result(rights: &Rights, before: &Tree, edit: &str) -> Tree {
    let edit = edit_of(&SCHEMA, edit);
    assert!(rights.replaces_hidden(&edit, &any_steps()).unwrap());
    let edit = rights.narrowed(&edit, &readable(rights, before)).unwrap().edit;

    let after = apply_edit(&SCHEMA, before, &edit).unwrap().tree;
    rights.check_edit(before, &edit, &any_steps()).unwrap().unwrap();
    rights
        .check_change(&DiffBase::new(before), &after, Some(&edit), &any_steps())
        .unwrap()
        .unwrap();
    after
}

#[track_caller]
fn check(before: &str, edit: &str, expected: &str) {
    let after = result(&writer(), &tree(before), edit);
    assert_eq!(show(&SCHEMA, &after), show(&SCHEMA, &tree(expected)), "{edit} on {before}");
}

#[test]
fn a_hidden_node_stays_if_its_parent_does() {
    check("c{x=1 ll=a l[a]{v=1}}", "c:replace{ll=b l[a]}", "c{x=1 ll=b l[a]{v=1}}");
    check("c{p{y=1}}", "c:replace{p{}}", "c{p{y=1}}");
    check("c{l[a]{v=1 two[1,2]}}", "c{l[a]:replace}", "c{l[a]{v=1}}");
    check("cc=1 c{x=1 ll=a}", "replace:cc=2", "cc=2 c{x=1}");
    check("c{one=1 u[h]}", "c:replace{}", "c{one=1 u[h]}");
}

#[test]
fn a_hidden_node_goes_with_its_parent_or_its_case() {
    check("c{l[a]{v=1} l[b]{v=2}}", "c:replace{l[b]}", "c{l[b]{v=2}}");
    check("c{x=1 p{y=1}}", "c:replace{}", "c{x=1}");
    check("c{one=1}", "c:replace{other=2}", "c{other=2}");
}

#[test]
fn a_hidden_node_can_be_set_and_deleted_by_its_name() {
    check("c{x=1 l[a]{v=1}}", "c:replace{x=2 l[a]{v:delete}}", "c{x=2 l[a]}");
    check("c{x=1 l[a]{v=1}}", "c{x:delete l[a]:replace}", "c{l[a]{v=1}}");
}

#[test]
fn hidden_entries_keep_their_place_among_ordered_ones() {
    let before = "c{u[a] u[h] u[b] u[c]}";
    check(before, "c:replace{u[a] u[b] u[c]}", before);
    check(before, "c:replace{u[c] u[a] u[b]}", "c{u[c] u[a] u[h] u[b]}");
    check(before, "c:replace{u[a] u[b] u[n] u[m]@first}", "c{u[m] u[a] u[h] u[b] u[n]}");
}

#[test]
fn a_rule_that_denies_the_deletion_of_hidden_data_does_not_fail_a_replacement() {
    let rights = rights(&rules(&["deny * /m:c/m:x", "permit * /"]));
    assert_eq!(result(&rights, &tree("c{x=1 ll=a}"), "c:replace{ll=b}"), tree("c{x=1 ll=b}"));
}

#[test]
fn only_the_replaced_subtrees_are_consulted() {
    let (rights, edit) = (writer(), edit_of(&SCHEMA, "cc=1:replace c{l[a]:replace l[b]}"));
    let roots = rights.narrowed(&edit, &tree("")).unwrap().roots;
    assert_eq!(Vec::from_iter(roots.iter().map(|root| root.0.len())), [2]);

    let merge = edit_of(&SCHEMA, "cc=1:replace c{l[a]{v=1:replace}}");
    assert!(!rights.replaces_hidden(&merge, &any_steps()).unwrap());
}

fn content(parts: &'static [&'static str]) -> impl Strategy<Value = String> {
    let chosen = prop::sample::subsequence(parts, 0..=parts.len()).prop_shuffle();
    chosen.prop_map(|parts| parts.join(" "))
}

proptest! {
    #[test]
    fn the_readable_data_end_as_after_the_plain_replacement(
        before in content(&["x=1", "ll=a", "ll=b", "ll=c", "l[a]{v=1 two[1,2]}", "l[b]", "u[a]", "u[b]{v=1}", "u[c]", "u[h]", "p{y=1}"]),
        sent in content(&["ll=a", "ll=b", "ll=d", "l[a]{two[3,4]}", "l[c]", "u[a]{v=2}", "u[b]", "u[c]", "u[d]", "u[e]@first", "p{}"]),
    ) {
        let (rights, before) = (writer(), tree(&format!("c{{{before}}}")));
        let edit = format!("c:replace{{{sent}}}");

        let plain = apply_edit(&SCHEMA, &before, &edit_of(&SCHEMA, &edit)).unwrap().tree;
        prop_assert_eq!(readable(&rights, &result(&rights, &before, &edit)), readable(&rights, &plain));
    }
}
