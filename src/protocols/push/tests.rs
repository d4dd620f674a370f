//! Tests of the edits, messages, scopes and grafts of subscriptions. Trees are written in the
//! notation of `datastore::testing`.

use super::chunks::UpdatePrinter;
use super::index::{ScopeIndex, ScopeKey, overlapping, scope_of};
use super::messages::PushEncoding;
use super::patch::edits;
use super::selection::DataUpdate;
use super::touched::{DefaultConditions, GraftSides, Pruning, Touched};
use quorate_model::base::steps::Steps;
use quorate_model::datastore::testing::{schema, show, show_path, tree};
use quorate_model::request::filter::demand::Demand;
use quorate_model::yang::path_text;
use quorate_model::yang::tree::{Container, KeyPath, Tree, diff_within};
use std::sync::Arc;

fn unlimited() -> Steps<'static> {
    Steps::only(u64::MAX)
}

fn update(before: &str, after: &str) -> DataUpdate {
    DataUpdate { before: tree(before), after: tree(after), ..DataUpdate::default() }
}

fn show_edits(update: &DataUpdate) -> String {
    let mut shown = Vec::new();
    for edit in edits(&schema(), update, &unlimited()).unwrap() {
        shown.push(format!("{} {}", edit.operation.name(), show_path(&schema(), &edit.target)));
    }
    shown.join(", ")
}

fn scope(path: &str) -> KeyPath {
    let path = path_text::parse(&schema(), path).unwrap();
    scope_of(&schema(), &Demand::for_instance(&schema(), &path))
}

#[test]
fn a_difference_becomes_edits() {
    for (before, after, expected) in [
        ("c{x=1}", "c{x=1}", ""),
        ("c{x=1}", "c{x=2}", "replace /c/x"),
        ("c{l[a]}", "c{l[a] l[b]{v=1}}", "create /c/l[b]"),
        ("c{u[a]}", "c{u[a] u[b]}", "insert /c/u[b]"),
        ("c{ll=1 ll=2}", "c{ll=1}", "delete /c/ll=2"),
        // Only a container with `presence` is a target.
        ("top=1", "top=1 c{x=1}", "create /c/x"),
        ("top=1", "top=1 q{x=1}", "create /q"),
        // The old case of a choice is deleted first, whatever the order of the schema.
        ("c{n1=1}", "c{a1=1}", "delete /c/n1, create /c/a1"),
    ] {
        assert_eq!(show_edits(&update(before, after)), expected, "{before} to {after}");
    }
}

#[test]
fn a_dampening_period_reports_each_changed_instance_once() {
    for (first, middle, last, expected) in [
        ("c{x=1}", "c{x=2}", "c{x=3}", "replace /c/x"),
        ("c{x=1}", "c{x=2}", "c{x=1}", "replace /c/x"),
        ("c{x=1}", "c{x=1 d=1}", "c{x=1}", "delete /c/d"),
        ("c{x=1 d=1}", "c{x=1}", "c{x=1 d=1}", "create /c/d"),
        ("c{l[a] l[b]{v=1}}", "c{l[a] l[b]{v=2}}", "c{l[a]}", "delete /c/l[b]"),
    ] {
        let mut sum = update(first, last);
        sum.churn.add(edits(&schema(), &update(first, middle), &unlimited()));
        sum.churn.add(edits(&schema(), &update(middle, last), &unlimited()));

        assert_eq!(show_edits(&sum), expected, "{first} to {middle} to {last}");
    }
}

#[test]
fn printed_edits_are_numbered_without_the_excluded_ones() {
    let update = Arc::new(update("c{x=1 d=1}", "c{x=2}"));
    let delete = r#"{"edit-id":"1","operation":"delete","target":"/t:c/d"}"#;
    let replace = "<edit><edit-id>1</edit-id><operation>replace</operation>\
                   <target>/t:c/x</target><value><x xmlns=\"urn:t\">2</x></value>\n</edit>";

    for (encoding, excluded, expected) in
        [(PushEncoding::Json, "replace", delete), (PushEncoding::Xml, "delete", replace)]
    {
        let steps = unlimited();
        let mut printer = encoding.changes(&schema(), &update, &[excluded.into()], &steps).unwrap();
        let chunk = printer.next(&steps).unwrap().unwrap();

        assert_eq!(String::from_utf8(chunk).unwrap(), expected);
        assert_eq!(printer.next(&steps), Ok(None));
    }
}

#[test]
fn a_change_concerns_the_scopes_above_and_below_it() {
    let mut index = ScopeIndex::new();
    for (name, path) in [
        ("container", "/t:c"),
        ("list", "/t:c/l"),
        ("a", "/t:c/l[k='a']"),
        ("leaf-of-b", "/t:c/l[k='b']/v"),
        ("top", "/t:top"),
    ] {
        index.insert(ScopeKey { scope: scope(path), number: 1 }, name);
    }

    for (changed, expected) in [
        ("/t:q", ""),
        ("/t:top", "top"),
        ("/t:c/x", "container"),
        ("/t:c/l", "container list a leaf-of-b"),
        ("/t:c/l[k='a']/v", "container list a"),
        ("/t:c/l[k='b']", "container list leaf-of-b"),
        ("/t:c/l[k='b']/in", "container list"),
    ] {
        let found = overlapping(&index, &scope(changed));
        let names: Vec<_> = found.into_iter().map(|(_, name)| *name).collect();
        assert_eq!(names.join(" "), expected, "{changed}");
    }
}

fn sides<'a>(old: &'a Tree, part: &'a Container, source: &'a Tree) -> GraftSides<'a> {
    let [old, part, source] = [&old.root, part, &source.root].map(|side| Some(side.as_ref()));
    GraftSides { old, part, source }
}

#[test]
fn pruned_data_suffice_to_update_a_result() {
    for (old, new, pruned) in [
        ("c{l[a]{v=1} l[b]{v=1}}", "c{l[a]{v=1} l[b]{v=2}}", "c{l[b]{v=2}}"),
        ("c{l[a]}", "c{l[a] l[b]}", "c{l[b]}"),
        ("c{x=1 l[a] l[b]}", "c{x=1 l[a]}", "c{x=1}"),
        ("c{x=1 l[a]}", "c{x=2 l[a]}", "c{x=2}"),
        // New and moved entries get their places from the source.
        ("c{u[b] u[a]}", "c{u[b] u[c] u[a]}", "c{u[c]}"),
        ("c{u[a] u[b] u[c]}", "c{u[c]{v=1} u[a] u[b]}", "c{u[c]{v=1}}"),
        ("c{u[a] u[b] u[c] u[d]}", "c{u[c] u[d] u[e] u[a]}", "c{u[a] u[e]}"),
    ] {
        let schema = schema();
        let DataUpdate { before, after, .. } = update(old, new);
        let seed = after.seed;
        let pruning = Pruning {
            schema: &schema,
            seed,
            demand: &Demand::everything(),
            conditions: &DefaultConditions::default(),
        };
        let diff = diff_within(&before, &after, &unlimited()).unwrap();
        let touched = Touched::from_iter(diff.roots_by_entry(100));

        let part = Tree { root: pruning.prune(&touched, after.root.as_ref()), seed };
        assert_eq!(show(&schema, &part), pruned);

        let root = pruning.graft(&touched, sides(&before, &part.root, &after)).unwrap();
        assert_eq!(show(&schema, &Tree { root, seed }), new);
    }
}

#[test]
fn a_grafted_entry_takes_the_memory_of_its_source() {
    let schema = schema();
    let DataUpdate { before, after, .. } =
        update("c{l[a]{v=1} l[b]{v=1}}", "c{l[a]{v=1} l[b]{v=2}}");
    let (demand, conditions) = (Demand::everything(), DefaultConditions::default());
    let pruning =
        Pruning { schema: &schema, seed: after.seed, demand: &demand, conditions: &conditions };
    let touched =
        Touched::from_iter(diff_within(&before, &after, &unlimited()).unwrap().roots(100));

    let part = pruning.prune(&touched, after.root.as_ref());
    let grafted = pruning.graft(&touched, sides(&before, &part, &after)).unwrap();
    let root = pruning.share(&touched, grafted.as_ref(), after.root.as_ref());
    let shared = Tree { root, seed: after.seed };

    let entry = scope("/t:c/l[k='b']").0;
    assert_eq!(shared, after);
    assert!(shared.content_at(&entry).unwrap().same(after.content_at(&entry).unwrap()));
}
