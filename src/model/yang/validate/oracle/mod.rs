//! Tests with random edits of random models: libyang's full validation must give the same result as
//! our full validation and as our incremental one.
//!
//! Not compared are:
//! - the messages of errors other than `operation-failed`;
//! - errors that libyang does not report because it stops at the first missing instance that is
//!   required;
//! - the entries named in an error of `unique`, if more than two have the same values;
//! - errors inside of a node with a false `when`, and constraint errors beside it: here,
//!   constraints are checked only after all `when` expressions are true;
//! - defaults with a `when`, and defaults in cases whose use depends on a `when`: see
//!   `random_models`;
//! - `mod`, because libyang crashes at a division by zero.

mod lookups;
mod random_data;
mod random_expressions;
mod random_models;
mod random_statements;
mod real_models;

use self::random_data::RandomData;
use self::random_models::RandomModel;
use super::Before;
use super::tests::settle_indexed;
use crate::base::limits::VALIDATION_STEPS_MAX;
use crate::datastore::apply::apply_edit;
use crate::document::read_fragment;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::libyang::{CompileOptions, compile};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::path_text;
use crate::yang::print::print_all;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::{ChildRef, Container, ContainerRef, Seed, Tree};
use crate::yang::xpath::{Defaults, EvaluationError, Evaluator, XpathNode};
use std::collections::BTreeSet;
use std::sync::Arc;

const STEPS_OF_A_MODEL: u32 = 25;
/// A model is given up if no valid data was found after this number of steps.
const STEPS_WITHOUT_VALIDITY: u32 = 4;
/// The number of random changes from which the best one is chosen.
const TRIES: usize = 5;
/// The number of random edits that lead to the first, nearly valid tree.
const EDITS_AT_FIRST: usize = 20;

/// Returns whether the node is stored.
fn exists(schema: &Schema, container: ContainerRef<'_>, steps: &[InstanceStep]) -> bool {
    let Some((step, below)) = steps.split_first() else { return true };
    match (container.get(step.node), &step.selector) {
        (Some(ChildRef::Container(inner)), _) => exists(schema, inner, below),
        (Some(ChildRef::List(list)), Selector::Keys(values)) => list
            .get(&schema.list_key(step.node, values))
            .is_some_and(|entry| exists(schema, entry, below)),
        (Some(ChildRef::LeafList(list)), Selector::Value(value)) => {
            list.get(&schema.leaf_list_key(step.node, value)).is_some()
        }
        (Some(_), _) => below.is_empty(),
        (None, _) => false,
    }
}

/// Removes a node as `super::remove` does.
fn remove(schema: &Schema, root: &mut Container, path: &InstancePath) -> bool {
    let place = |step: &InstanceStep| match &step.selector {
        Selector::Keys(values) => (step.node, Some(schema.list_key(step.node, values))),
        Selector::Value(value) => (step.node, Some(schema.leaf_list_key(step.node, value))),
        Selector::None | Selector::Position(_) => (step.node, None),
    };
    super::remove(schema, root, &path.0.iter().map(place).collect::<Vec<_>>())
}

/// Settles a tree like `settle`, but validates with libyang.
fn settle_with_libyang(
    schema: &Arc<Schema>,
    before: &Tree,
    after: &Tree,
) -> Result<Tree, Vec<DataError>> {
    let mut settled = after.clone();
    loop {
        let Err(errors) = schema.validate(&print_all(schema, &settled)) else { return Ok(settled) };
        let mut removed = false;
        for error in &errors {
            if let (DataErrorKind::UnknownElement { .. }, Some(path)) = (&error.kind, &error.path)
                && exists(schema, before.root.as_ref(), &path.0)
            {
                removed |= remove(schema, &mut settled.root, path);
            }
        }
        if !removed {
            return Err(errors);
        }
    }
}

/// Returns all nodes except keys, including those that exist by default, as a set of lines.
fn report_all(schema: &Schema, tree: &Tree) -> BTreeSet<String> {
    fn below<'a>(
        schema: &'a Schema,
        evaluator: &mut Evaluator<'a>,
        id: Option<NodeId>,
        node: XpathNode,
        lines: &mut BTreeSet<String>,
    ) -> Result<(), EvaluationError> {
        let is_shown = |child: &&NodeId| {
            let node = schema.node(**child);
            node.config && !matches!(&node.kind, NodeKind::Leaf(leaf) if leaf.key.is_some())
        };
        for child in schema.children(id).iter().filter(is_shown) {
            evaluator.each_instance(node, *child, &mut |evaluator, node| {
                let path = path_text::print(schema, &evaluator.path_of(node));
                lines.insert(match evaluator.value(node) {
                    // libyang writes instance-identifiers in another form.
                    Some(value) if !value.starts_with('/') => format!("{path} = {value}"),
                    Some(_) | None => path,
                });
                below(schema, evaluator, Some(*child), node, lines)?;
                Ok(true)
            })?;
        }
        Ok(())
    }
    let mut evaluator = Evaluator::new(schema, tree.root.as_ref(), Defaults::OfConfiguration);
    evaluator.grant(VALIDATION_STEPS_MAX);
    let (root, mut lines) = (evaluator.root(), BTreeSet::new());
    below(schema, &mut evaluator, None, root, &mut lines).unwrap();
    lines
}

/// Returns the parts of the errors that are compared.
fn comparable(schema: &Schema, errors: &[DataError]) -> BTreeSet<ComparableError> {
    let by_when = |error: &DataError| matches!(error.kind, DataErrorKind::UnknownElement { .. });
    let outer: Vec<&DataError> = errors.iter().filter(|error| by_when(error)).collect();
    let steps = |error: &DataError| error.path.clone().unwrap_or_default().0;
    let is_inside = |error: &DataError| {
        let at = steps(error);
        outer.iter().any(|above| steps(above).len() < at.len() && at.starts_with(&steps(above)))
    };
    errors
        .iter()
        .filter(|error| outer.is_empty() || by_when(error) && !is_inside(error))
        .map(|error| show(schema, error))
        .collect()
}

fn show(schema: &Schema, error: &DataError) -> ComparableError {
    let steps = error.path.as_ref().map_or(&[][..], |path| &path.0);
    let above = steps.split_last().map_or(&[][..], |(_, above)| above);
    let is_inside = above.iter().any(|step| !schema.node(step.node).whens.is_empty());
    ComparableError { text: text_of(schema, error), is_inside }
}

fn text_of(schema: &Schema, error: &DataError) -> String {
    let path = error.path.as_ref().map(|path| path_text::print(schema, path));
    let tag = error.app_tag.as_deref().unwrap_or("-");
    let few = error.app_tag.as_deref() == Some("too-few-elements");
    // libyang omits the predicates on the path if there are several candidates.
    let path = path.map(|path| if few { without_predicates(&path) } else { path });
    let kind = match &error.kind {
        DataErrorKind::NotUnique { non_unique } => {
            let nodes = |path: &InstancePath| {
                path.0.iter().map(|step| step.node.0.to_string()).collect::<Vec<_>>()
            };
            let half = &non_unique[..non_unique.len() / 2];
            format!("unique {:?}", half.iter().map(nodes).collect::<Vec<_>>())
        }
        DataErrorKind::OperationFailed => {
            // libyang puts the expression on one line.
            let words: Vec<&str> = error.message.split_whitespace().collect();
            format!("failed: {}", words.join(" "))
        }
        DataErrorKind::DataMissing => MISSING.to_owned(),
        other => format!("{other:?}"),
    };
    format!("{kind} at {} with {tag}", path.unwrap_or_default())
}

fn without_predicates(path: &str) -> String {
    path.split('[').map(|part| part.split_once(']').map_or(part, |(_, rest)| rest)).collect()
}

/// The text for a required instance that does not exist.
const MISSING: &str = "missing instance";

/// The text for a node with a false `when`.
const UNKNOWN: &str = "UnknownElement";

/// The parts of an error that are compared.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ComparableError {
    text: String,
    /// True if an ancestor of the node has a `when`.
    is_inside: bool,
}

/// Returns whether both outcomes agree. libyang stops at a missing instance, and it does not
/// evaluate a `when` that depends on a node with a false `when`. In these cases, we must find all
/// errors that libyang has found, except for nodes inside of a subtree that was removed or reported
/// as a whole.
fn agrees_with_libyang(ours: &ComparableOutcome, libyang: &ComparableOutcome) -> bool {
    let starts = |error: &ComparableError, kind: &str| error.text.starts_with(kind);
    let stops = |error: &ComparableError| starts(error, MISSING) || starts(error, UNKNOWN);
    let is_left_out = |error: &ComparableError| starts(error, UNKNOWN) && error.is_inside;
    match (ours, libyang) {
        (Err(ours), Err(libyang)) if libyang.iter().any(stops) => {
            libyang.iter().all(|error| ours.contains(error) || is_left_out(error))
        }
        (ours, libyang) => ours == libyang,
    }
}

type ComparableOutcome = Result<String, BTreeSet<ComparableError>>;

fn outcome(schema: &Arc<Schema>, result: &Result<Tree, Vec<DataError>>) -> ComparableOutcome {
    match result {
        Ok(tree) => Ok(String::from_utf8(print_all(schema, tree)).unwrap()),
        Err(errors) => Err(comparable(schema, errors)),
    }
}

/// The number of steps by their result.
#[derive(Debug, Default)]
pub(super) struct WalkCounts {
    pub(super) models: u32,
    pub(super) valid: u32,
    pub(super) invalid: u32,
    pub(super) incremental: u32,
    pub(super) removed: u32,
}

/// Applies random edits to a random model. Returns false if libyang rejects the model.
fn run(seed: u64, counts: &mut WalkCounts) -> bool {
    let modules = RandomModel::new(seed).modules();
    let options = CompileOptions {
        modules: modules.iter().map(|(name, _)| (name.clone(), None)).collect(),
        features: vec![("m".into(), "on".into()), ("a".into(), "on".into())],
        sources: modules.iter().map(|(name, text)| (name.clone(), text.as_str().into())).collect(),
        ..CompileOptions::default()
    };
    let Ok(schema) = compile(&options) else { return false };
    if schema.top.is_empty() {
        // All nodes were removed by deviations or features.
        return false;
    }
    counts.models += 1;
    let texts: String = modules.into_iter().map(|(_, text)| text).collect();
    walk(&Arc::new(schema), &texts, seed, STEPS_OF_A_MODEL, counts);
    true
}

/// Applies random edits, and keeps those whose result is valid.
pub(super) fn walk(
    schema: &Arc<Schema>,
    texts: &str,
    seed: u64,
    steps: u32,
    counts: &mut WalkCounts,
) {
    let mut data = RandomData::new(schema, seed);
    let (mut running, mut known) = (Tree::empty(Seed(3)), Before::Unknown);
    let (mut after, mut edits) = nearly_valid_tree(schema, &mut data);
    for step in 0..steps {
        let describe = || {
            let before = String::from_utf8(print_all(schema, &running)).unwrap();
            format!("seed {seed}, step {step}\n{texts}\nbefore: {before}\nedits: {edits:#?}")
        };
        let settled = compare(schema, &running, known, &after, &describe);
        counts.incremental += u32::from(known == Before::Valid);
        match settled {
            Some(tree) => {
                counts.valid += 1;
                counts.removed += u32::from(tree != after);
                (running, known) = (tree, Before::Valid);
            }
            None => {
                counts.invalid += 1;
                if known == Before::Unknown {
                    running = after;
                }
            }
        }
        if known == Before::Unknown && step == STEPS_WITHOUT_VALIDITY {
            break;
        }
        // Most changes violate some constraint, so every other step takes the best of several
        // changes.
        let tries = if step % 2 == 0 { TRIES } else { 1 };
        let changes = (0..tries).map(|_| random_change(schema, &mut data, &running));
        let best =
            changes.max_by_key(|(after, _)| match settle_indexed(schema, &running, known, after) {
                Ok(settled) if settled != *after => 2,
                Ok(_) => 1,
                Err(_) => 0,
            });
        (after, edits) = best.unwrap();
    }
}

/// Applies random edits to a tree. Returns the result and the edits.
fn random_change(schema: &Schema, data: &mut RandomData<'_>, tree: &Tree) -> (Tree, Vec<String>) {
    let (mut after, mut edits) = (tree.clone(), Vec::new());
    for _ in 0..data.count() {
        let content = data.edit();
        let edit = read_fragment(&content, schema);
        let edit = edit.unwrap_or_else(|error| panic!("{error}: {content}"));
        if let Ok(edited) = apply_edit(schema, &after, &edit) {
            after = edited.tree;
            edits.push(content);
        }
    }
    (after, edits)
}

/// Returns a tree with few errors, and the edits that lead to it.
fn nearly_valid_tree(schema: &Schema, data: &mut RandomData<'_>) -> (Tree, Vec<String>) {
    let empty = Tree::empty(Seed(3));
    let errors = |tree: &Tree| match settle_indexed(schema, &empty, Before::Unknown, tree) {
        Ok(_) => 0,
        Err(errors) => errors.len(),
    };
    let (mut best, mut edits, mut least) = (empty.clone(), Vec::new(), errors(&empty));
    for _ in 0..EDITS_AT_FIRST {
        let (after, more) = random_change(schema, data, &best);
        let count = errors(&after);
        if count <= least {
            (best, least) = (after, count);
            edits.extend(more);
        }
    }
    (best, edits)
}

/// Validates a change with libyang, completely and incrementally, and asserts that the results are
/// the same. Returns the valid tree, if there is one.
fn compare(
    schema: &Arc<Schema>,
    before: &Tree,
    known: Before,
    after: &Tree,
    describe: &dyn Fn() -> String,
) -> Option<Tree> {
    let reference = outcome(schema, &settle_with_libyang(schema, before, after));
    let whole = settle_indexed(schema, before, Before::Unknown, after);
    let ours = outcome(schema, &whole);
    assert!(
        agrees_with_libyang(&ours, &reference),
        "whole: {ours:#?}\nnot {reference:#?}\n{}",
        describe()
    );
    if known == Before::Valid {
        for known in [known, Before::MayBeIncomplete] {
            let ours = outcome(schema, &settle_indexed(schema, before, known, after));
            assert!(
                agrees_with_libyang(&ours, &reference),
                "{known:?}: {ours:#?}\nnot {reference:#?}\n{}",
                describe()
            );
        }
    }
    let tree = whole.ok()?;
    let reported = schema.report_all(&print_all(schema, &tree)).into_iter();
    let reported: BTreeSet<String> =
        reported.map(|line| line.split(" = /").next().unwrap_or_default().to_owned()).collect();
    assert_eq!(report_all(schema, &tree), reported, "{}", describe());
    Some(tree)
}

#[test]
#[ignore = "slow"]
fn random_models_are_validated_as_by_libyang() {
    let long = std::env::var_os("QUORATE_TEST_LONG").is_some();
    let steps = if long { 100_000 } else { 1_500 };
    let first: u64 = std::env::var("QUORATE_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut counts = WalkCounts::default();
    let mut seed = first;
    while counts.valid + counts.invalid < steps {
        run(seed, &mut counts);
        seed += 1;
    }
    let WalkCounts { models, valid, invalid, incremental, removed } = counts;
    println!(
        "seeds {first} to {seed}: {models} models, {valid} valid, {invalid} invalid, \
         {removed} with removals"
    );
    assert!(valid > steps / 5 && invalid > steps / 10 && incremental > steps / 5 && removed > 0);
}
