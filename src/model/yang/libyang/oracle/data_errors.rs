//! Converts validation errors of libyang into the errors of RFC 7950, 15.
//!
//! An error of libyang has no code for the violated constraint, only a text, a path, and sometimes
//! an app-tag. The texts are defined in ly_common.h (`LY_VCODE_*`, `LY_ERRMSG_*`) of the bundled
//! version 2.2.8. This list has each text with its app-tag and path, and the resulting error:
//!
//! - `Unique data leaf(s) "a b" not satisfied in "P" and "Q".`, data-not-unique, path of Q: 15.1,
//!   with the leafs in P and Q.
//! - `Too many "x" instances.`, too-many-elements, path of the first surplus entry: 15.2, with the
//!   path of the list.
//! - `Too few "x" instances.`, too-few-elements, schema path: 15.3, with the path of the list,
//!   whose parent is searched for.
//! - The text of the `must`, or `Must condition "e" not satisfied.`, the app-tag of the `must` or
//!   must-violation, path of the node: 15.4.
//! - `Invalid leafref value ...` or `Invalid instance-identifier ...`, instance-required, path of
//!   the leaf: 15.5.
//! - `Mandatory choice "x" data do not exist.`, missing-choice, path of the parent: 15.6.
//! - `Mandatory node "x" instance does not exist.`, no app-tag, path of the parent:
//!   missing-element, with the path of the parent.
//! - `When condition "e" not satisfied.`, no app-tag, path of the node: 8.3.1, unknown-element.
//! - `Data for both cases "a" and "b" exist.`, no app-tag, schema path: 8.3.1, bad-element.
//! - `Duplicate instance of "x".`, no app-tag, path of the node: data-not-unique.
//! - `Unexpected data state node "x" found.`, no app-tag, path of the node: unknown-element.
//!
//! The parent of a top-level node has no path. A `must` can have any text and any app-tag. So an
//! error that has an app-tag, but is not in this list, comes from a `must`.

use super::data_tree::DataTree;
use crate::yang::error::{DataError, DataErrorKind, Quote};
use crate::yang::libyang::bindings::context::LibyangError;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::types::ModuleNames;
use std::collections::BTreeMap;

/// Returns the errors of a validation.
pub(in crate::yang::libyang) fn validation_errors(
    schema: &Schema,
    tree: &DataTree<'_>,
    errors: &[LibyangError],
) -> Vec<DataError> {
    let few = too_few(schema, tree, errors);
    let mut few = few.into_iter();
    let one = |error: &LibyangError| match is_too_few(error) {
        // `few` has one error for each violation of `min-elements`, in the same order.
        true => few.next().unwrap_or_else(|| general(error)),
        false => rule_error(schema, error).unwrap_or_else(|| general(error)),
    };
    errors.iter().map(one).collect()
}

/// Returns the error for a text that does not match the schema. The agent creates the text itself
/// from checked values. So this error means that libyang and our schema disagree.
pub(in crate::yang::libyang) fn parse_error(schema: &Schema, error: &LibyangError) -> DataError {
    let path = error.data_path.as_deref().and_then(|path| data_path(schema, path));
    let kind = match quoted(&error.message) {
        Some(name) if error.message.starts_with("List instance is missing its key") => {
            DataErrorKind::MissingKey { key: name.to_owned() }
        }
        Some(name) if error.message.starts_with("Node ") => {
            DataErrorKind::UnknownElement { element: name.to_owned() }
        }
        Some(_) | None if path.is_some() => DataErrorKind::InvalidValue,
        Some(_) | None => DataErrorKind::OperationFailed,
    };
    DataError { kind, path, ..general(error) }
}

/// Returns the error for a constraint in the list above, except `min-elements`.
fn rule_error(schema: &Schema, error: &LibyangError) -> Option<DataError> {
    let text = error.message.as_str();
    let app_tag = error.app_tag.as_deref();
    let path = error.data_path.as_deref().and_then(|path| data_path(schema, path));
    let name = quoted(text).map(str::to_owned);
    let mut error = DataError { path, ..general(error) };
    match app_tag {
        Some("data-not-unique") if text.starts_with("Unique data leaf(s) ") => {
            error.kind = DataErrorKind::NotUnique { non_unique: non_unique(schema, text)? };
            error.path = None;
        }
        Some("too-many-elements") if text.starts_with("Too many ") => {
            if let Some(last) = error.path.as_mut().and_then(|path| path.0.last_mut()) {
                last.selector = Selector::None;
            }
        }
        Some("instance-required") if text.starts_with("Invalid ") => {
            error.kind = DataErrorKind::DataMissing;
        }
        Some("missing-choice") if text.starts_with("Mandatory choice ") => {
            error.kind = DataErrorKind::MissingChoice { choice: name? };
        }
        Some(_) => {}
        None if text.starts_with("Mandatory node ") => {
            error.kind = DataErrorKind::MissingElement { element: name? };
        }
        None if text.starts_with("When condition ") => {
            let last = error.path.as_ref().and_then(|path| path.0.last())?;
            let element = schema.node(last.node).name.to_string();
            error.kind = DataErrorKind::UnknownElement { element };
        }
        None if text.starts_with("Data for both cases ") => {
            error.kind = DataErrorKind::BadElement { element: text.split('"').nth(3)?.to_owned() };
        }
        None if text.starts_with("Duplicate instance of ") => {
            error.app_tag = Some("data-not-unique".to_owned());
        }
        None if text.starts_with("Unexpected data ") => {
            error.kind =
                DataErrorKind::UnknownElement { element: text.split('"').nth(1)?.to_owned() };
        }
        None if text.starts_with("Invalid ") => error.kind = DataErrorKind::InvalidValue,
        None => {}
    }
    Some(error)
}

/// Returns an error that contains only the text and the app-tag.
fn general(failure: &LibyangError) -> DataError {
    let error = DataError::new(DataErrorKind::OperationFailed, message(failure));
    DataError { app_tag: failure.app_tag.clone(), quote: Quote::Anywhere, ..error }
}

/// Returns the text in one line. It is never empty.
fn message(error: &LibyangError) -> String {
    let line = error.message.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.is_empty() { "the data is invalid".to_owned() } else { line }
}

/// Returns the text in the first pair of quotes.
fn quoted(text: &str) -> Option<&str> {
    text.split('"').nth(1)
}

fn is_too_few(error: &LibyangError) -> bool {
    error.app_tag.as_deref() == Some("too-few-elements") && error.message.starts_with("Too few ")
}

/// Returns the errors for all violations of `min-elements`, in their order.
///
/// libyang gives only the schema path of the list. So the parents with too few entries are searched
/// for in the data. libyang checks them in document order, so the first error of a list belongs to
/// the first of these parents. A `when` or a choice can exempt some parents. There are then more
/// candidates than errors, so the path does not select a certain parent.
fn too_few(schema: &Schema, tree: &DataTree<'_>, errors: &[LibyangError]) -> Vec<DataError> {
    let errors: Vec<&LibyangError> = errors.iter().filter(|error| is_too_few(error)).collect();
    let lists: Vec<Option<NodeId>> = errors
        .iter()
        .map(|error| error.schema_path.as_deref().and_then(|path| schema_path(schema, path)))
        .collect();
    let mut counts: BTreeMap<NodeId, usize> = BTreeMap::new();
    for list in lists.iter().flatten() {
        *counts.entry(*list).or_default() += 1;
    }
    let mut candidates: BTreeMap<NodeId, std::vec::IntoIter<InstancePath>> = counts
        .iter()
        .map(|(list, count)| (*list, parents_with_few(schema, tree, *list, *count).into_iter()))
        .collect();
    errors
        .into_iter()
        .zip(lists)
        .map(|(error, list)| {
            let mut error = general(error);
            error.path = list.map(|list| {
                let parent = candidates.get_mut(&list).and_then(Iterator::next);
                match parent {
                    Some(parent) => parent.child(list, Selector::None),
                    None => path_to(schema, list),
                }
            });
            error
        })
        .collect()
}

/// Returns the instances of the list's parent that have too few entries, or nothing if their number
/// is not `count`.
fn parents_with_few(
    schema: &Schema,
    tree: &DataTree<'_>,
    list: NodeId,
    count: usize,
) -> Vec<InstancePath> {
    let least = schema.node(list).elements().map_or(0, |elements| elements.min);
    let Some(parent) = schema.node(list).parent else { return Vec::new() };
    let (parent, child) = (schema.path_names(parent), schema.path_names(list));
    let found = tree.with_few(&parent, &child, least, count.saturating_add(1));
    let paths: Vec<InstancePath> =
        found.iter().filter_map(|path| data_path(schema, path)).collect();
    if paths.len() == count { paths } else { Vec::new() }
}

/// Returns the path to a node. It selects all entries of the lists above the node.
fn path_to(schema: &Schema, node: NodeId) -> InstancePath {
    let mut route: Vec<NodeId> = std::iter::once(node).chain(schema.ancestors(node)).collect();
    route.reverse();
    route.into_iter().fold(InstancePath::default(), |path, node| path.child(node, Selector::None))
}

/// Returns the paths of the `unique` leafs in both entries.
fn non_unique(schema: &Schema, text: &str) -> Option<Vec<InstancePath>> {
    let rest = text.strip_prefix("Unique data leaf(s) \"")?;
    let (leafs, rest) = rest.split_once("\" not satisfied in \"")?;
    let paths = rest.strip_suffix("\".")?;
    // Key values can contain the same text as the separator between the two paths. So every
    // occurrence is tried.
    let (first, second) = paths.match_indices("\" and \"").find_map(|(at, between)| {
        let first = data_path(schema, paths.get(..at)?)?;
        let second = data_path(schema, paths.get(at + between.len()..)?)?;
        Some((first, second))
    })?;
    let list = first.0.last()?.node;
    let leafs: Vec<Vec<NodeId>> =
        leafs.split(' ').filter_map(|path| relative_path(schema, list, path)).collect();
    let of_entry = |entry: &InstancePath| -> Vec<InstancePath> {
        let leaf = |route: &Vec<NodeId>| {
            route.iter().fold(entry.clone(), |path, node| path.child(*node, Selector::None))
        };
        leafs.iter().map(leaf).collect()
    };
    Some(of_entry(&first).into_iter().chain(of_entry(&second)).collect())
}

/// Returns the nodes of a schema path below `from`, without choices and cases.
fn relative_path(schema: &Schema, from: NodeId, path: &str) -> Option<Vec<NodeId>> {
    let mut route = Vec::new();
    for name in path.split('/').filter(|name| !name.is_empty()) {
        let parent = route.last().copied().unwrap_or(from);
        route.extend(step(schema, Some(parent), None, name));
    }
    (!route.is_empty()).then_some(route)
}

/// Returns the node at a schema path (`/module:a/choice/case/b`).
fn schema_path(schema: &Schema, path: &str) -> Option<NodeId> {
    let mut at = None;
    for name in path.split('/').filter(|name| !name.is_empty()) {
        at = step(schema, at, None, name).or(at);
    }
    let last = path.rsplit('/').next()?;
    let last = last.split_once(':').map_or(last, |(_, name)| name);
    at.filter(|id| *schema.node(*id).name == *last)
}

/// Returns the child of `parent` with this name. If the name has no module, it belongs to `module`,
/// or to any module if this is `None`.
fn step(
    schema: &Schema,
    parent: Option<NodeId>,
    module: Option<&str>,
    name: &str,
) -> Option<NodeId> {
    match (name.split_once(':'), module) {
        (Some((module, name)), _) => schema.child_in_module(parent, module, name),
        (None, Some(module)) => schema.child_in_module(parent, module, name),
        (None, None) => schema.child(parent, None, name),
    }
    .found()
}

/// Converts a data path of libyang (`/module:a/b[k='v']/c`). Returns `None` if the schema has no
/// such node.
pub(in crate::yang::libyang) fn data_path(schema: &Schema, text: &str) -> Option<InstancePath> {
    let mut path = InstancePath::default();
    let mut rest = text;
    let mut parent = None;
    while !rest.is_empty() {
        rest = rest.strip_prefix('/')?;
        let end = rest.find(['/', '[']).unwrap_or(rest.len());
        let (name, behind) = rest.split_at_checked(end)?;
        // A name without a module belongs to the module of its parent.
        let module = parent.map(|id| &*schema.module_of(id).name);
        let node = step(schema, parent, module, name)?;
        let (selector, behind) = selector(schema, node, behind)?;
        path = path.child(node, selector);
        parent = Some(node);
        rest = behind;
    }
    (!path.0.is_empty()).then_some(path)
}

/// Returns the selector for the predicates at the beginning of `text`, and the rest of the text.
fn selector<'a>(schema: &Schema, node: NodeId, text: &'a str) -> Option<(Selector, &'a str)> {
    let keys = schema.keys(node);
    let names = ModuleNames { schema, default: schema.node(node).module };
    let mut rest = text;
    let mut values = Vec::new();
    while let Some(predicate) = rest.strip_prefix('[') {
        if predicate.starts_with(|first: char| first.is_ascii_digit()) {
            let (position, behind) = predicate.split_once(']')?;
            return Some((Selector::Position(position.parse().ok()?), behind));
        }
        let (name, quoted) = predicate.split_once('=')?;
        let quote = quoted.chars().next().filter(|quote| matches!(quote, '\'' | '"'))?;
        let quoted = quoted.get(1..)?;
        let end = closing(quoted, quote)?;
        let value = quoted.get(..end)?;
        rest = quoted.get(end + 2..)?;
        if name == "." {
            let value = schema.canonical(node, value, &names).ok()?;
            return Some((Selector::Value(value), rest));
        }
        let key = keys.iter().find(|key| *schema.node(**key).name == *name)?;
        values.push(schema.canonical(*key, value, &names).ok()?);
    }
    let all = !values.is_empty() && values.len() == keys.len();
    Some((if all { Selector::Keys(values) } else { Selector::None }, rest))
}

/// Returns the end of a quoted value. libyang does not escape quotes, so a value can contain the
/// quote character that encloses it. The end is the first quote that is followed by a bracket and
/// then by another predicate, another step or nothing.
fn closing(text: &str, quote: char) -> Option<usize> {
    text.match_indices(quote).map(|(at, _)| at).find(|at| {
        let behind = text.get(at + 1..).and_then(|behind| behind.strip_prefix(']'));
        behind.is_some_and(|behind| behind.is_empty() || behind.starts_with(['[', '/']))
    })
}
