//! Validation of a whole configuration (RFC 7950, 8.3.3), and removal of the nodes whose `when` a
//! change made false (RFC 7950, 8.2).

mod check;
mod constraints;
#[cfg(test)]
mod cost_tests;
pub(crate) mod costly_constraints;
mod far_reads;
pub mod inactive_nodes;
mod index;
mod index_plan;
pub(super) mod index_rows;
mod mounted_paths;
#[cfg(test)]
mod obsolete_tests;
pub mod operation;
#[cfg(test)]
#[allow(clippy::string_slice, reason = "what is drawn is known here")]
mod oracle;
mod parts;
pub mod rules;
#[cfg(test)]
mod tests;
mod touched_rules;
mod valid_part;
#[cfg(test)]
mod valid_part_laws;
#[cfg(test)]
mod valid_part_tests;
mod values;

use self::check::check;
use self::far_reads::{IndexedTree, TrailFollower};
pub use self::index::Index;
use self::mounted_paths::check_mounted_paths;
use self::rules::{RuleSet, ValidationRules};
use self::touched_rules::Touched;
pub use self::valid_part::{Removed, ValidPart, valid_part};
pub use self::values::check_values;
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
pub enum Before {
    /// The tree is valid under this schema.
    Valid,
    /// Like `Valid`, but a constraint may be violated whose node cannot be removed, for example
    /// because it has a default. Such data can be in use after a change of models (see
    /// `ValidPart::missing`).
    MayBeIncomplete,
    /// The tree has not been validated under this schema.
    Unknown,
}

/// The tree before a change.
#[derive(Clone, Copy)]
pub struct TreeBefore<'a> {
    pub tree: &'a DiffBase<'a>,
    pub validity: Before,
    /// The index of `tree`. `settle` also accepts that of another tree.
    pub index: &'a Index,
}

/// The valid tree with its index, or the errors of RFC 7950, section 15, in document order. There
/// is at least one error and at most `VALIDATION_ERRORS_MAX`.
pub type Settled = Result<(Tree, Index), Vec<DataError>>;

/// Returns whether the request that made the change contains the node at this path or a node below
/// it. It is called only for nodes that existed before the change.
pub type IsExplicit<'a> = dyn Fn(&KeyPath) -> Result<bool, Stopped> + 'a;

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
pub fn settle(
    schema: &Schema,
    before: TreeBefore<'_>,
    after: &Tree,
    is_explicit: &IsExplicit<'_>,
    steps: &Steps<'_>,
) -> Result<Settled, Stopped> {
    let limit = Limit::new(steps, VALIDATION_ERRORS_MAX);
    let settled = settle_within(schema, before, after, is_explicit, &limit)?;
    let Ok((tree, _)) = &settled else { return Ok(settled) };

    let errors = check_mounted_paths(schema, [&**before.tree, tree], steps)?;
    Ok(if errors.is_empty() { settled } else { Err(errors) })
}

/// Returns `after` without the nodes that `settle` would remove. The trees may lack data, so it removes
/// only nodes for which `is_decided` says that they have all data for the `when`.
///
/// # Errors
/// `steps` are used up.
pub fn preview(
    schema: &Schema,
    [before, after]: [&Tree; 2],
    is_explicit: &IsExplicit<'_>,
    is_decided: &dyn Fn(NodeId) -> bool,
    steps: &Steps<'_>,
) -> Result<Tree, Stopped> {
    let known = KnownTree { tree: &DiffBase::new(before), validity: Before::Valid, index: None };
    let (mut settled, mut decided) = (after.clone(), BTreeMap::new());
    for set in &ValidationRules::for_schema(schema).whens {
        let data = IndexedTree { tree: &settled, index: None };
        for (location, _) in
            violations(schema, set, known, data, &Limit::new(steps, 1))?.under_false_when
        {
            let is_false = location.0.last().is_some_and(|(node, _)| {
                *decided.entry(*node).or_insert_with(|| is_decided(*node))
            });
            if is_false && before.has(&location) && !is_explicit(&location)? {
                remove(schema, &mut settled.root, &location.0);
            }
        }
    }
    Ok(settled)
}

/// Returns the nodes of `after` whose `when` is false, each with its error. `before` must be valid.
///
/// # Errors
/// `steps` are used up.
pub(crate) fn false_whens(
    schema: &Schema,
    [before, after]: [&Tree; 2],
    steps: &Steps<'_>,
) -> Result<Vec<(KeyPath, DataError)>, Stopped> {
    let known = KnownTree { tree: &DiffBase::new(before), validity: Before::Valid, index: None };
    let data = IndexedTree { tree: after, index: None };

    let mut found = Vec::new();
    for set in &ValidationRules::for_schema(schema).whens {
        let nodes = violations(schema, set, known, data, &Limit::new(steps, 1))?.under_false_when;
        let errors =
            nodes.into_iter().map(|(location, path)| (location, false_when_error(schema, path)));
        found.extend(errors.filter(|(_, error)| !schema.tolerates(error)));
    }
    Ok(found)
}

/// Settles a tree like `settle`, but with the limits in `limit`.
fn settle_within(
    schema: &Schema,
    before: TreeBefore<'_>,
    after: &Tree,
    is_explicit: &IsExplicit<'_>,
    limit: &Limit<'_>,
) -> Result<Settled, Stopped> {
    let [earlier, index] = before.indexes(schema, after, limit.steps)?;
    let (before, data) =
        (before.with(Some(&earlier)), IndexedTree { tree: after, index: Some(&index) });
    let (tree, changed) = match without_false_whens(schema, before, data, is_explicit, limit)? {
        Ok(settled) => settled,
        Err(errors) => return Ok(Err(errors)),
    };
    let index = changed.unwrap_or(index);
    let data = IndexedTree { tree: &tree, index: Some(&index) };
    let errors =
        violations(schema, &ValidationRules::for_schema(schema).constraints, before, data, limit)?
            .errors;
    Ok(if errors.is_empty() { Ok((tree, index)) } else { Err(errors) })
}

/// A tree without the nodes whose `when` a request has made false, or the errors for those that the
/// request contains.
pub type CheckedWhens = Result<Tree, Vec<DataError>>;

/// Checks the conditions that a request can affect (RFC 7950, 8.3.2), and nothing else. Also returns the
/// index of `after`, if the check has needed it.
pub fn check_whens(
    schema: &Schema,
    before: TreeBefore<'_>,
    after: &Tree,
    is_explicit: &IsExplicit<'_>,
    steps: &Steps<'_>,
) -> Result<(CheckedWhens, Option<Index>), Stopped> {
    let needs_index =
        ValidationRules::for_schema(schema).whens.iter().any(|set| !set.indexed.is_empty());
    let [earlier, index] =
        if needs_index { before.indexes(schema, after, steps)?.map(Some) } else { [None, None] };
    let (before, data) =
        (before.with(earlier.as_ref()), IndexedTree { tree: after, index: index.as_ref() });
    let found = without_false_whens(
        schema,
        before,
        data,
        is_explicit,
        &Limit::new(steps, VALIDATION_ERRORS_MAX),
    )?;
    Ok((found.map(|(tree, _)| tree), index))
}

/// The tree before a change, with its own index or none.
#[derive(Clone, Copy)]
struct KnownTree<'a> {
    tree: &'a DiffBase<'a>,
    validity: Before,
    index: Option<&'a Index>,
}

impl<'a> TreeBefore<'a> {
    /// Returns the indexes before and after a change.
    fn indexes(
        self,
        schema: &Schema,
        after: &Tree,
        steps: &Steps<'_>,
    ) -> Result<[Index; 2], Stopped> {
        let earlier = self.index.at_within(schema, self.tree, steps)?;
        let index = match ValidationRules::for_schema(schema)
            .plan
            .may_differ([self.tree.root.as_ref(), after.root.as_ref()])
        {
            false => earlier.at_within(schema, after, steps)?,
            true => earlier.updated_to(schema, after, &*self.tree.diff_to(after, steps)?, steps)?,
        };
        Ok([earlier, index])
    }

    fn with(self, index: Option<&'a Index>) -> KnownTree<'a> {
        KnownTree { tree: self.tree, validity: self.validity, index }
    }
}

/// A tree without nodes whose `when` is false, and its index if any were removed.
type Pruned = Result<(Tree, Option<Index>), Vec<DataError>>;

/// Removes the nodes of `before` whose `when` the change made false. It is an error if the request
/// contains such a node.
fn without_false_whens(
    schema: &Schema,
    before: KnownTree<'_>,
    after: IndexedTree<'_>,
    is_explicit: &IsExplicit<'_>,
    limit: &Limit<'_>,
) -> Result<Pruned, Stopped> {
    let (mut settled, mut changed, mut errors) = (after.tree.clone(), None, Vec::new());
    // Nodes that were reported as errors. The nodes inside of them are not reported.
    let mut refused: BTreeSet<Vec<NodeStep>> = BTreeSet::new();
    for set in &ValidationRules::for_schema(schema).whens {
        let index = changed.as_ref().or(after.index);
        let violations =
            violations(schema, set, before, IndexedTree { tree: &settled, index }, limit)?;
        errors.extend(violations.errors);
        let mut has_removed = false;
        for (location, path) in violations.under_false_when {
            if refused.len() >= limit.errors {
                break;
            }
            if schema.mock.is_some() && schema.tolerates(&false_when_error(schema, path.clone())) {
                continue;
            }
            if before.tree.has(&location) && !is_explicit(&location)? {
                has_removed |= remove(schema, &mut settled.root, &location.0);
            } else if !lies_in(&location.0, &refused) {
                errors.push(false_when_error(schema, path));
                refused.insert(location.0);
            }
        }
        if has_removed {
            changed = index.map(|it| it.at_within(schema, &settled, limit.steps)).transpose()?;
        }
    }
    errors.truncate(limit.errors);
    Ok(if errors.is_empty() { Ok((settled, changed)) } else { Err(errors) })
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

/// Returns whether `locations` contains the node at `steps` or one of its ancestors.
fn lies_in(steps: &[NodeStep], locations: &BTreeSet<Vec<NodeStep>>) -> bool {
    let mut above = (0..=steps.len()).filter_map(|depth| steps.get(..depth));
    above.any(|above| locations.contains(above))
}

/// Checks the rules of `set` where the change can have violated them.
fn violations(
    schema: &Schema,
    set: &RuleSet,
    before: KnownTree<'_>,
    after: IndexedTree<'_>,
    limit: &Limit<'_>,
) -> Result<check::Violations, Stopped> {
    if set.is_empty() || before.validity == Before::Unknown {
        return check(set, schema, after, &Touched::everything(), limit);
    }
    let follower = TrailFollower::new(
        schema,
        [IndexedTree { tree: before.tree, index: before.index }, after],
        limit.steps,
    );
    let mut touched =
        set.touched(schema, &*before.tree.diff_to(after.tree, limit.steps)?, follower)?;
    if before.validity == Before::MayBeIncomplete {
        touched.rules.extend(set.on_permanent_nodes(schema));
    }
    check(set, schema, after, &touched, limit)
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
