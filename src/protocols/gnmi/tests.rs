//! Tests of paths, requests and notifications. Trees are written in the notation of
//! `datastore::testing`.

use super::gnmi_ext::commit::Action;
use super::gnmi_ext::extension::Ext;
use super::gnmi_ext::{Commit, CommitConfirm, CommitRequest, CommitSetRollbackDuration, Extension};
use super::notifications::Extent;
use super::path::{PatternStep, ResolvedPath};
use super::proto::subscribe_response::Response;
use super::proto::typed_value::Value;
use super::proto::update_result::Operation;
use super::proto::{GetRequest, Path, PathElem, SetRequest, SubscribeResponse, TypedValue};
use super::query::Query;
use super::set::{SetPlan, SetStep};
use super::set_batch::BatchBuilder;
use crate::push::chunks::UpdatePrinter;
use crate::push::selection::DataUpdate;
use prost::Message;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::testing::{schema, show_path, tree};
use quorate_model::yang::libyang::compile_for_test;
use std::sync::Arc;
use tonic::{Code, Status};

/// Parses a path whose elements have at most one key, such as `c/l[k=a]/v`.
fn path(text: &str) -> Path {
    let mut path = Path::default();
    for step in text.split_terminator('/') {
        let (name, key) = step.trim_end_matches(']').split_once('[').unwrap_or((step, ""));
        let mut element = PathElem { name: name.into(), ..PathElem::default() };
        if let Some((key, value)) = key.split_once('=') {
            element.key.insert(key.into(), value.into());
        }
        path.elem.push(element);
    }
    path
}

fn paths(text: &str) -> Vec<Path> {
    text.split_whitespace().map(path).collect()
}

fn resolve(text: &str) -> Result<ResolvedPath, Status> {
    ResolvedPath::new(&schema(), None, Some(&path(text)), &Steps::only(u64::MAX))
}

fn show_pattern(pattern: &[PatternStep]) -> String {
    let schema = schema();
    let names: Vec<_> = pattern.iter().map(|step| &*schema.node(step.node).name).collect();
    names.join("/")
}

fn show_step(step: SetStep) -> String {
    match step {
        SetStep::Edit(edit) | SetStep::Removal(edit) => {
            let target = edit.parent.child(edit.target.node, edit.target.selector);
            format!("{:?} {}", edit.operation, show_path(&schema(), &target))
        }
        SetStep::RemovalOfMatches(path) => format!("matches of {}", path.text),
        SetStep::Everything(..) => "everything".to_owned(),
        SetStep::Origin(..) => "origin".to_owned(),
        SetStep::Marks(_) => "marks".to_owned(),
    }
}

#[test]
fn a_path_means_the_outermost_nodes_that_match() {
    for (text, expected) in [
        ("c/x", "c/x"),
        ("t:c/l[k=a]/v", "c/l/v"),
        ("*/x", "c/x q/x"),
        (".../z", "c/deep/z"),
        ("c/...", "c"),
        (".../*", "c q top"),
    ] {
        let patterns = resolve(text).unwrap().patterns;
        let shown: Vec<_> = patterns.iter().map(|pattern| show_pattern(pattern)).collect();
        assert_eq!(shown.join(" "), expected, "{text}");
    }
}

#[test]
fn a_wrong_path_is_refused_with_its_error() {
    for (text, code, reason) in [
        ("c/nope", Code::Unimplemented, "there is no node nope here"),
        ("*/nope", Code::Unimplemented, "the models have no such node"),
        ("c/l[v=1]", Code::InvalidArgument, "v is no key of l, which has k"),
        ("c[k=1]", Code::InvalidArgument, "k is no key of c, which has none"),
        ("c/l/l2[k2='1']", Code::InvalidArgument, "write the key without quotes"),
        ("c//x", Code::InvalidArgument, "each needs a name"),
    ] {
        let Err(status) = resolve(text) else { panic!("{text} is accepted") };
        assert_eq!(status.code(), code, "{text}");
        assert!(status.message().ends_with(reason), "{text}: {status}");
    }
}

#[test]
fn an_operation_of_a_set_becomes_steps() {
    use Operation::{Delete, Replace, Update};

    for (operation, target, json, expected) in [
        (Delete, "", "", "everything"),
        (Delete, "c/l[k=a]", "", "Remove /c/l[a]"),
        (Delete, "c/l/v", "", "matches of /c/l/v"),
        (Update, "c/l/v", "1", "only a delete can have wildcards, or lack keys"),
        (Update, "c/d", "1", "Merge /c/d"),
        (Replace, "c", r#"{"d":1}"#, "Replace /c"),
        (Replace, "c/l", r#"[{"k":"a"}]"#, "Delete /c/l, Merge /c/l"),
        // A leaf-list is one value.
        (Update, "c/ll", "[1]", "Replace /c/ll"),
        (Update, "c", r#"{"ll":[1]}"#, "Remove /c/ll, Merge /c"),
        // A key can only repeat its path.
        (Update, "c/l[k=a]/k", "a", "Merge /c/l[a]"),
        (Update, "c/l[k=a]/k", "b", "a key cannot be changed"),
    ] {
        let schema = schema();
        let mut builder = BatchBuilder { schema: &schema, steps: Vec::new() };
        let value = TypedValue { value: Some(Value::JsonVal(json.into())) };

        let shown = match builder.add(operation, resolve(target).unwrap(), value) {
            Ok(()) => builder.steps.into_iter().map(show_step).collect::<Vec<_>>().join(", "),
            Err(status) => status.message().to_owned(),
        };
        assert_eq!(shown, expected, "{operation:?} {target} {json}");
    }
}

#[test]
fn the_origin_decides_between_namesakes_at_the_top_of_a_value() {
    let module =
        |name| format!("module {name} {{ namespace {name}; prefix p; leaf x {{ type int8; }} }}");
    let schema =
        compile_for_test(&[("openconfig-a", &module("openconfig-a")), ("b", &module("b"))]);

    for (origin, json, expected) in [
        ("", r#"{"x":1}"#, "openconfig-a"),
        ("openconfig", r#"{"x":1}"#, "openconfig-a"),
        ("rfc7951", r#"{"x":1}"#, "openconfig-a"),
        ("b", r#"{"x":1}"#, "b"),
        ("", r#"{"b:x":1}"#, "b"),
    ] {
        let root = Path { origin: origin.into(), ..Path::default() };
        let root = ResolvedPath::new(&schema, None, Some(&root), &Steps::only(u64::MAX)).unwrap();
        let value = TypedValue { value: Some(Value::JsonVal(json.into())) };
        let mut builder = BatchBuilder { schema: &schema, steps: Vec::new() };
        builder.add(Operation::Update, root, value).unwrap();

        let [SetStep::Edit(edit)] = builder.steps.as_slice() else { panic!("not one edit") };
        assert_eq!(&*schema.module_of(edit.target.node).name, expected, "{origin} {json}");
    }
}

#[test]
fn the_extension_commit_sets_the_seconds_until_the_rollback() {
    let duration = |seconds, nanos| Some(prost_types::Duration { seconds, nanos });
    let commit = |rollback_duration| Action::Commit(CommitRequest { rollback_duration });
    let extend = |rollback_duration| {
        Action::SetRollbackDuration(CommitSetRollbackDuration { rollback_duration })
    };

    for (id, action, expected) in [
        ("a", commit(None), Ok(Some(600))),
        ("a", commit(duration(5, 1)), Ok(Some(6))),
        ("a", commit(duration(-1, 0)), Err(Code::InvalidArgument)),
        ("a", extend(duration(5, 0)), Ok(Some(5))),
        ("a", extend(None), Err(Code::InvalidArgument)),
        ("a", Action::Confirm(CommitConfirm {}), Ok(None)),
        ("", commit(None), Err(Code::InvalidArgument)),
        ("a\n", commit(None), Err(Code::InvalidArgument)),
    ] {
        let ext = Some(Ext::Commit(Commit { id: id.into(), action: Some(action) }));
        let request = SetRequest { extension: vec![Extension { ext }], ..SetRequest::default() };

        let timeout_s = match SetPlan::parse(&schema(), request.encode_to_vec().into()) {
            Ok(plan) => Ok(plan.commit.confirmed.map(|confirmed| confirmed.timeout_s)),
            Err(status) => Err(status.code()),
        };
        assert_eq!(timeout_s, expected, "{id:?} {action:?}");
    }
}

#[test]
fn a_notification_has_the_updated_and_the_deleted_paths() {
    let changes = Extent::Changes;
    let everything = Extent::Everything { duplicates: 2 };
    let steps = Steps::only(u64::MAX);
    let request = GetRequest { path: paths("c"), ..GetRequest::default() }.encode_to_vec();
    let query = Query::from_get(&schema(), &request, &steps).unwrap().remove(0);

    for (extent, before, after, updated, deleted) in [
        (changes, "c{x=1 d=1}", "c{x=2 d=1}", "c/x", ""),
        (everything, "c{x=1 d=1}", "c{x=2 d=1}", "c/x c/d", ""),
        (changes, "c{l[a] l[b]}", "c{l[a]{v=1}}", "c/l[k=a]/v", "c/l[k=b]"),
        (everything, "c{l[a] l[b]}", "c{l[b]}", "c/l[k=b]/k", "c/l[k=a]"),
        (changes, "c{ll=1 ll=2}", "c{ll=1}", "c/ll", ""),
        // An empty container has no leaf that would show it.
        (changes, "c{p{y=1}}", "c{p{}}", "c/p", "c/p/y"),
    ] {
        let data = DataUpdate { before: tree(before), after: tree(after), ..DataUpdate::default() };
        let mut printer = query.printer(&schema(), &Arc::new(data), extent);
        let chunk = printer.next(&steps).unwrap().unwrap();
        let response = SubscribeResponse::decode(chunk.as_slice()).unwrap().response;
        let Some(Response::Update(notification)) = response else { panic!("no notification") };

        let targets = notification.update.into_iter().map(|update| update.path.unwrap());
        assert_eq!(targets.collect::<Vec<_>>(), paths(updated), "{before} to {after}");
        assert_eq!(notification.delete, paths(deleted), "{before} to {after}");
    }
}
