//! Validation of a whole configuration (RFC 7950, 8.3.3), and removal of the nodes whose `when` a
//! change made false (RFC 7950, 8.2).

mod check;
mod constraints;
mod index;
pub(crate) mod operation;
#[cfg(test)]
#[allow(clippy::string_slice, reason = "what is drawn is known here")]
mod oracle;
mod parts;
mod plan;
pub(crate) mod rules;
#[cfg(test)]
mod tests;
mod touched;
mod valid_part;
#[cfg(test)]
mod valid_part_laws;
#[cfg(test)]
mod valid_part_tests;
mod values;

use self::check::{CheckedTree, check};
pub(crate) use self::index::Index;
use self::rules::{RuleSet, ValidationRules};
use self::touched::Touched;
pub(crate) use self::valid_part::{Removed, ValidPart, valid_part};
pub(crate) use self::values::check_values;
use super::error::{DataError, DataErrorKind};
use super::path::InstancePath;
use super::schema::{NodeId, NodeKind, Schema};
use super::tree::{Child, ChildRef, Container, DiffBase, Key, KeyPath, Tree};
use crate::base::limits::{VALIDATION_ERRORS_MAX, VALIDATION_STEPS_MAX};
use crate::base::steps::{Steps, Stopped};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

/// The validity of the tree before a change, as far as it is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Before {
    /// The tree is valid under this schema.
    Valid,
    /// Like `Valid`, but a constraint may be violated whose node cannot be removed, for example
    /// because it has a default. Such data can be in use after a change of models (see
    /// `ValidPart::lacking`).
    MayLack,
    /// The tree has not been validated under this schema.
    Unknown,
}

/// The tree before a change.
#[derive(Clone, Copy)]
pub(crate) struct TreeBefore<'a> {
    pub(crate) tree: &'a DiffBase<'a>,
    pub(crate) known: Before,
    /// The index of `tree`. `settle` also accepts that of another tree.
    pub(crate) index: &'a Index,
}

/// The valid tree with its index, or the errors of RFC 7950, section 15, in document order. There
/// is at least one error and at most `VALIDATION_ERRORS_MAX`.
pub(crate) type Settled = Result<(Tree, Index), Vec<DataError>>;

/// Returns whether the request that made the change contains the node at this path or a node below
/// it. It is called only for nodes that existed before the change.
pub(crate) type IsStated<'a> = dyn Fn(&KeyPath) -> Result<bool, Stopped> + 'a;

/// Makes `after` valid: removes the nodes of `before` whose `when` the change made false (RFC 7950,
/// 8.2), and checks all other constraints.
///
/// If `before` is valid, the cost depends on the size of the change: only rules that read a changed
/// node are checked, and only in the instances that the change can affect. It is an error if a node
/// with a false `when` is new or contained in the request (RFC 7950, 8.3.1), or if the validation
/// takes more than `VALIDATION_STEPS_MAX` steps.
///
/// # Errors
/// Returns `Stopped` if `steps` are used up. It is then unknown whether the tree is valid.
pub(crate) fn settle(
    schema: &Schema,
    before: TreeBefore<'_>,
    after: &Tree,
    is_stated: &IsStated<'_>,
    steps: &Steps<'_>,
) -> Result<Settled, Stopped> {
    let limit = Limit::new(steps, VALIDATION_ERRORS_MAX);
    settle_within(schema, before, after, is_stated, &limit)
}

/// Returns `after` without the nodes that `settle` would remove. The trees may lack data, so it removes
/// only nodes for which `is_decided` says that they have all data for the `when`.
///
/// # Errors
/// `steps` are used up.
pub(crate) fn preview(
    schema: &Schema,
    [before, after]: [&Tree; 2],
    is_stated: &IsStated<'_>,
    is_decided: &dyn Fn(NodeId) -> bool,
    steps: &Steps<'_>,
) -> Result<Tree, Stopped> {
    // No `when` reads the index.
    let (tree, index) = (&DiffBase::new(before), &Index::empty(before.seed));
    let (mut settled, mut decided) = (after.clone(), BTreeMap::new());
    for set in &ValidationRules::of(schema).whens {
        let known = TreeBefore { tree, known: Before::Valid, index };
        let touched = touched_by(schema, set, known, &settled, steps)?;
        let data = CheckedTree { schema, tree: &settled, index };
        for (place, _) in check(set, data, &touched, &Limit::new(steps, 1))?.under_false_when {
            let is_false = place.0.last().is_some_and(|(node, _)| {
                *decided.entry(*node).or_insert_with(|| is_decided(*node))
            });
            if is_false && before.has(&place) && !is_stated(&place)? {
                remove(schema, &mut settled.root, &place.0);
            }
        }
    }
    Ok(settled)
}

/// Does the same as `settle`, but with the limits in `limit`.
fn settle_within(
    schema: &Schema,
    before: TreeBefore<'_>,
    after: &Tree,
    is_stated: &IsStated<'_>,
    limit: &Limit<'_>,
) -> Result<Settled, Stopped> {
    let index = before.index.at_within(schema, before.tree, limit.steps)?;
    let before = TreeBefore { index: &index, ..before };
    let settled = match without_false_whens(schema, before, after, is_stated, limit)? {
        Ok(settled) => settled,
        Err(faults) => return Ok(Err(faults)),
    };
    let checked = check_constraints(schema, before, &settled, limit)?;
    Ok(checked.map(|index| (settled, index)))
}

/// Returns the errors for the nodes of a request whose `when` is false after it (RFC 7950, 8.3.2).
/// Does not check anything else.
pub(crate) fn check_whens(
    schema: &Schema,
    before: TreeBefore<'_>,
    after: &Tree,
    is_stated: &IsStated<'_>,
    steps: &Steps<'_>,
) -> Result<Vec<DataError>, Stopped> {
    if ValidationRules::of(schema).whens.iter().all(RuleSet::is_empty) {
        return Ok(Vec::new());
    }
    // No `when` reads the index.
    let limit = Limit::new(steps, VALIDATION_ERRORS_MAX);
    let found = without_false_whens(schema, before, after, is_stated, &limit)?;
    Ok(found.err().unwrap_or_default())
}

/// Removes the nodes of `before` whose `when` the change made false. It is an error if the request
/// contains such a node.
fn without_false_whens(
    schema: &Schema,
    before: TreeBefore<'_>,
    after: &Tree,
    is_stated: &IsStated<'_>,
    limit: &Limit<'_>,
) -> Result<Result<Tree, Vec<DataError>>, Stopped> {
    let mut settled = after.clone();
    let mut faults = Vec::new();
    // Nodes that were reported as errors. The nodes inside of them are not reported.
    let mut refused: BTreeSet<Vec<NodeStep>> = BTreeSet::new();
    for set in &ValidationRules::of(schema).whens {
        let touched = touched_by(schema, set, before, &settled, limit.steps)?;
        let data = CheckedTree { schema, tree: &settled, index: before.index };
        let violations = check(set, data, &touched, limit)?;
        faults.extend(violations.errors);
        for (place, path) in violations.under_false_when {
            if refused.len() >= limit.errors {
                break;
            }
            if before.tree.has(&place) && !is_stated(&place)? {
                remove(schema, &mut settled.root, &place.0);
            } else if !lies_in(&place.0, &refused) {
                faults.push(false_when_error(schema, path));
                refused.insert(place.0);
            }
        }
    }
    if faults.is_empty() {
        return Ok(Ok(settled));
    }
    faults.truncate(limit.errors);
    Ok(Err(faults))
}

/// The limits of one validation.
struct Limit<'a> {
    /// Remaining steps. If they are used up, the data is reported as invalid.
    left: Cell<u64>,
    /// The steps of the caller. If they are used up, the validation has no result.
    steps: &'a Steps<'a>,
    /// The number of errors after which the validation ends.
    errors: usize,
}

impl<'a> Limit<'a> {
    fn new(steps: &'a Steps<'a>, errors: usize) -> Self {
        Self { left: Cell::new(VALIDATION_STEPS_MAX), steps, errors }
    }
}

/// Returns whether `places` contains the node at `steps` or one of its ancestors.
fn lies_in(steps: &[NodeStep], places: &BTreeSet<Vec<NodeStep>>) -> bool {
    let mut above = (0..=steps.len()).filter_map(|depth| steps.get(..depth));
    above.any(|above| places.contains(above))
}

/// Checks the constraints that a change can have violated, and returns the index of the changed
/// tree.
fn check_constraints(
    schema: &Schema,
    before: TreeBefore<'_>,
    after: &Tree,
    limit: &Limit<'_>,
) -> Result<Result<Index, Vec<DataError>>, Stopped> {
    let ValidationRules { constraints: set, plan, .. } = ValidationRules::of(schema);
    let mut touched = touched_by(schema, set, before, after, limit.steps)?;
    let (index, lost_targets) = if plan.is_empty() {
        (before.index.at_within(schema, after, limit.steps)?, BTreeSet::new())
    } else {
        let difference = before.tree.diff_to(after, limit.steps)?;
        before.index.updated_to(schema, after, &difference, limit.steps)?
    };
    for lost in lost_targets {
        for place in index.referrers(schema, lost) {
            touched.add(&place.0, lost.rule);
        }
    }
    let data = CheckedTree { schema, tree: after, index: &index };
    let errors = check(set, data, &touched, limit)?.errors;
    Ok(if errors.is_empty() { Ok(index) } else { Err(errors) })
}

/// Returns the places in which the change can have violated rules of `set`.
fn touched_by(
    schema: &Schema,
    set: &RuleSet,
    before: TreeBefore<'_>,
    after: &Tree,
    steps: &Steps<'_>,
) -> Result<Touched, Stopped> {
    if set.is_empty() {
        return Ok(Touched::default());
    }
    if before.known == Before::Unknown {
        return Ok(Touched::everything());
    }
    let mut touched = set.touched(schema, &*before.tree.diff_to(after, steps)?);
    if before.known == Before::MayLack {
        touched.rules.extend(set.of_permanent_nodes(schema));
    }
    Ok(touched)
}

fn false_when_error(schema: &Schema, path: InstancePath) -> DataError {
    let node = path.0.last().map(|step| schema.node(step.node));
    let element = node.map(|node| node.name.to_string()).unwrap_or_default();
    let whens = node.map_or(&[][..], |node| &node.whens);
    let expressions: Vec<&str> = whens.iter().map(|when| &*when.expression).collect();
    let message = format!("When condition \"{}\" not satisfied.", expressions.join("\", \""));
    DataError::new(DataErrorKind::UnknownElement { element }, message).at(path)
}

type NodeStep = (NodeId, Option<Key>);

/// Removes the node with the path `steps`, and every list, leaf-list and non-presence container
/// that becomes empty. Returns whether the node existed. The recursion is not deeper than the
/// schema.
fn remove(schema: &Schema, container: &mut Container, steps: &[NodeStep]) -> bool {
    let Some(((node, key), below)) = steps.split_first() else { return false };
    let (removed, left) = match (container.get(*node).map(ChildRef::to_owned), key) {
        (None, _) => return false,
        (Some(Child::Container(mut inner)), _) if !below.is_empty() => {
            let removed = remove(schema, &mut inner, below);
            let kind = &schema.node(*node).kind;
            let presence = matches!(kind, NodeKind::Container { presence: true });
            (removed, (presence || !inner.is_empty()).then_some(Child::Container(inner)))
        }
        (Some(Child::List(mut list)), Some(key)) => {
            let removed = if below.is_empty() {
                list.remove(key).is_some()
            } else {
                list.get(key).cloned().is_some_and(|mut entry| {
                    let removed = remove(schema, &mut entry, below);
                    list.insert(key.clone(), entry);
                    removed
                })
            };
            (removed, (!list.is_empty()).then_some(Child::List(list)))
        }
        (Some(Child::LeafList(mut list)), Some(key)) => {
            let removed = list.remove(key).is_some();
            (removed, (!list.is_empty()).then_some(Child::LeafList(list)))
        }
        (Some(_), _) => (below.is_empty(), None),
    };
    if removed {
        match left {
            Some(child) => container.set(*node, child),
            None => drop(container.remove(*node)),
        }
    }
    removed
}
