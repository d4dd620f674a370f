//! Removes the invalid parts of a configuration that was written under other models.

use super::parts::{container_at, extract, insert, is_inside, pieces_of, put};
use super::{Before, Index, Limit, NodeStep, Settled, TreeBefore, remove, settle_within};
use crate::base::limits::{DEPTH_MAX, FITTING_ERRORS_MAX, FITTING_RETURNS_MAX, FITTING_ROUNDS_MAX};
use crate::base::steps::{Steps, Stopped};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::DiffBase;
use crate::yang::tree::{ChildRef, KeyPath, Tree};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

/// A configuration without its invalid parts.
#[derive(Debug)]
pub struct ValidPart {
    pub tree: Tree,
    pub removed: Vec<Removed>,
    /// Errors that no removal can resolve: this configuration lacks a mandatory node that every
    /// configuration needs, or a `must` of a node that always exists does not hold.
    pub missing: Vec<DataError>,
}

/// An invalid part that was removed.
#[derive(Debug)]
pub struct Removed {
    pub path: KeyPath,
    pub reason: DataError,
    /// A tree that contains only this part, without its ancestors.
    pub part: Tree,
}

/// Removes the smallest parts of `tree` that the validation errors name, and what refers to them. If
/// one error names a node and another one a part of it, only the part is removed first: this can
/// resolve both. After `FITTING_ROUNDS_MAX` rounds, or when half of the steps are used up, larger
/// and larger parts are removed, up to whole top-level nodes. If no removal can resolve an error,
/// the nodes that it names are copied from `initial`. In the end, removed parts that are valid now
/// are put back.
///
/// # Errors
/// Returns a message if the steps are used up, or if an error remains whatever is removed.
pub fn valid_part(
    schema: &Schema,
    tree: &Tree,
    initial: &Tree,
    steps: &Steps<'_>,
) -> Result<ValidPart, String> {
    let fitting = Fitting {
        schema,
        original: tree,
        initial,
        steps,
        half: steps.left() / 2,
        tree: tree.clone(),
        removed: BTreeMap::new(),
        copied: Vec::new(),
        kept: BTreeSet::new(),
        returns: FITTING_RETURNS_MAX,
    };
    fitting.run()
}

/// A configuration that is being made valid.
struct Fitting<'a> {
    schema: &'a Schema,
    /// The configuration as it was.
    original: &'a Tree,
    initial: &'a Tree,
    steps: &'a Steps<'a>,
    half: u64,
    tree: Tree,
    removed: BTreeMap<Vec<NodeStep>, RemovedPart>,
    /// The places of nodes that were copied from `initial`.
    copied: Vec<Vec<NodeStep>>,
    /// The places of nodes whose removal did not help.
    kept: BTreeSet<Vec<NodeStep>>,
    /// How many parts may still be put back as an attempt.
    returns: usize,
}

/// A part that was removed. It does not contain the parts that were removed from it before.
struct RemovedPart {
    reason: DataError,
    /// True if it was removed because it lacks a node.
    is_incomplete: bool,
    part: Tree,
}

impl Fitting<'_> {
    fn run(mut self) -> Result<ValidPart, String> {
        let too_long = |Stopped| "it takes too long to validate".to_owned();
        let (nothing, no_index) = (Tree::empty(self.tree.seed), Index::empty(self.tree.seed));
        let (mut rounds, mut growth, mut last) = (0_u32, 0_usize, String::new());
        while growth <= DEPTH_MAX {
            rounds = rounds.saturating_add(1);
            let unknown = TreeBefore {
                tree: &DiffBase::new(&nothing),
                validity: Before::Unknown,
                index: &no_index,
            };
            let errors = match self.check(unknown, &self.tree).map_err(too_long)? {
                Ok((tree, index)) => {
                    self.tree = tree;
                    self.take_back_copies(&index, &[]);
                    return Ok(self.finish(index, Vec::new()));
                }
                Err(errors) => errors,
            };
            if rounds > FITTING_ROUNDS_MAX || self.steps.left() < self.half {
                growth = growth.saturating_mul(2).max(1);
            }
            last = errors.last().map(DataError::without_values).unwrap_or_default();
            let before = self.tree.clone();
            let (is_changed, missing) = self.remove_invalid(errors, growth);
            if is_changed {
                self.follow(before).map_err(too_long)?;
                continue;
            }
            let known = self.copied.len();
            missing.iter().for_each(|error| self.fill(error));
            if self.copied.len() == known {
                let index = no_index.at_within(self.schema, &self.tree, self.steps);
                let index = index.map_err(too_long)?;
                self.take_back_copies(&index, &missing);
                return Ok(self.finish(index, missing));
            }
        }
        Err(last)
    }

    fn check(&self, before: TreeBefore<'_>, after: &Tree) -> Result<Settled, Stopped> {
        // Only the steps of all rounds together are limited. An error because of too many steps would
        // name a node that is not at fault.
        let left = Cell::new(u64::MAX);
        let limit = Limit { left, steps: self.steps, errors: FITTING_ERRORS_MAX };
        settle_within(self.schema, before, after, &|_| Ok(true), &limit)
    }

    /// Removes what became invalid because parts of `before` were removed, for example references
    /// to them. Only what the removals can have affected is checked, so long chains of references
    /// do not take long.
    fn follow(&mut self, mut before: Tree) -> Result<(), Stopped> {
        let mut index = Index::empty(before.seed).at_within(self.schema, &before, self.steps)?;
        while self.steps.left() > self.half {
            let known = TreeBefore {
                tree: &DiffBase::new(&before),
                validity: Before::Valid,
                index: &index,
            };
            let Err(errors) = self.check(known, &self.tree)? else { break };
            index = index.at_within(self.schema, &self.tree, self.steps)?;
            before = self.tree.clone();
            if !self.remove_invalid(errors, 0).0 {
                break;
            }
        }
        Ok(())
    }

    /// Removes the parts that may resolve the errors. Returns whether the tree has changed, and the
    /// errors that no removal can resolve. `growth` says how many levels larger the parts become.
    fn remove_invalid(&mut self, errors: Vec<DataError>, growth: usize) -> (bool, Vec<DataError>) {
        let (mut parts, mut missing) = (BTreeMap::new(), Vec::new());
        let kept = self.kept.len();
        for error in errors {
            self.keep_if_useless(&error);
            let locations = parts_to_remove(self.schema, &self.tree, &error, growth, &self.kept);
            if locations.is_empty() {
                missing.push(error);
                continue;
            }
            for location in locations {
                parts.entry(location).or_insert_with(|| (error.clone(), is_missing_node(&error)));
            }
        }
        let is_changed = !parts.is_empty() || self.kept.len() > kept;
        // The parts of a node follow it directly in this order.
        let mut parts = parts.into_iter().peekable();
        while let Some((location, (reason, is_incomplete))) = parts.next() {
            if !parts.peek().is_some_and(|(next, _)| next.starts_with(&location)) {
                self.remove(location, reason, is_incomplete);
            }
        }
        (is_changed, missing)
    }

    /// Removes a part, unless it was already removed with another one.
    fn remove(&mut self, location: Vec<NodeStep>, reason: DataError, is_incomplete: bool) {
        let seed = self.tree.seed;
        let Some(part) = extract(self.tree.root.as_ref(), &location, seed) else { return };
        remove(self.schema, &mut self.tree.root, &location);
        // Nothing is lost if it comes from the initial configuration.
        if !self.copied.iter().any(|copied| is_inside(&location, copied)) {
            let part = Tree { root: part, seed };
            self.removed.insert(location, RemovedPart { reason, is_incomplete, part });
        }
    }

    /// Puts a removed node back if the error remains without it: a container without `presence`
    /// always exists, and so does a leaf with a default value.
    fn keep_if_useless(&mut self, error: &DataError) {
        let location = error_location(self.schema, error);
        if !matches!(location.last(), Some((_, None))) || is_missing_node(error) {
            return;
        }
        if let Some(RemovedPart { part, .. }) = self.removed.get(&location)
            && put(
                &mut self.tree.root,
                Some(self.original.root.as_ref()),
                &location,
                part.root.as_ref(),
            )
        {
            self.removed.remove(&location);
            self.kept.insert(location);
        }
    }

    /// Puts the removed parts back that are valid now, and returns the result. Two nodes that
    /// exclude each other were both removed, for example, and other nodes may refer to something
    /// that was copied from the initial configuration.
    fn finish(mut self, mut index: Index, mut missing: Vec<DataError>) -> ValidPart {
        let smallest = self.tree.clone();
        let least = self.steps.left() / 8 * 7;
        let mut left = usize::MAX;
        while self.removed.len() < left {
            left = self.removed.len();
            let locations: Vec<_> = self.removed.keys().cloned().collect();
            self.put_back(&locations, &mut index, least);
        }
        for location in self.removed.keys().cloned().collect::<Vec<_>>() {
            self.put_back_pieces(&location, &mut index, least);
        }
        if !missing.is_empty() && self.tree != smallest {
            let (nothing, none) = (Tree::empty(self.tree.seed), Index::empty(self.tree.seed));
            let before = TreeBefore {
                tree: &DiffBase::new(&nothing),
                validity: Before::Unknown,
                index: &none,
            };
            if let Ok(checked) = self.check(before, &self.tree) {
                missing = checked.err().unwrap_or_default();
            }
        }
        let removed = self.complete_parts();
        ValidPart { tree: self.tree, removed, missing }
    }

    /// Puts the parts at these places back if all of them together are valid. Otherwise tries the
    /// first half and the second half. Ends when only `least` steps are left.
    fn put_back(&mut self, locations: &[Vec<NodeStep>], index: &mut Index, least: u64) {
        let Some(returns) = self.returns.checked_sub(locations.len()) else { return };
        let [first, others @ ..] = locations else { return };
        if self.steps.left() < least {
            return;
        }
        self.returns = returns;
        let (removed, original, mut with) = (&self.removed, &self.original.root, self.tree.clone());
        let are_put = locations.iter().all(|location| {
            let removed = removed.get(location);
            removed.is_some_and(|it| {
                put(&mut with.root, Some(original.as_ref()), location, it.part.root.as_ref())
            })
        });
        if are_put {
            let before =
                TreeBefore { tree: &DiffBase::new(&self.tree), validity: Before::Valid, index };
            let limit = Limit::new(self.steps, 1);
            let settled = settle_within(self.schema, before, &with, &|_| Ok(true), &limit);
            if let Ok(Ok((tree, next))) = settled {
                (self.tree, *index) = (tree, next);
                locations.iter().for_each(|location| drop(self.removed.remove(location)));
                return;
            }
        }
        // A part stays together with the parts that were removed from it before.
        let is_separate = |at: &usize| {
            let location = locations.get(*at).map_or(&[][..], Vec::as_slice);
            let above = (1..location.len()).filter_map(|length| location.get(..length));
            !above.into_iter().any(|above| self.removed.contains_key(above))
        };
        let half = locations.len() / 2;
        if let Some(middle) =
            (half.max(1)..locations.len()).chain((1..half).rev()).find(is_separate)
        {
            let (first, second) = locations.split_at(middle);
            self.put_back(first, index, least);
            self.put_back(second, index, least);
        } else if !others.is_empty() {
            self.put_back(std::slice::from_ref(first), index, least);
            if !self.removed.contains_key(first) {
                self.put_back(others, index, least);
            }
        }
    }

    /// Puts the pieces of a removed folder back that are valid without the others: the children of a
    /// container without `presence`, and the entries of a list. An entry stays whole, because it may
    /// mean something else without one of its leafs. Returns whether a piece was put back.
    fn put_back_pieces(&mut self, location: &[NodeStep], index: &mut Index, least: u64) -> bool {
        let pieces = self
            .removed
            .get(location)
            .map(|removed| pieces_of(self.schema, location, &removed.part));
        let Some(pieces) = pieces.filter(|pieces| !pieces.is_empty()) else { return false };
        let Some(original) = self.removed.remove(location) else { return false };
        let locations: Vec<Vec<NodeStep>> =
            pieces.iter().map(|(location, _)| location.clone()).collect();
        for (location, part) in pieces {
            let (reason, is_incomplete) = (original.reason.clone(), original.is_incomplete);
            self.removed.insert(location, RemovedPart { reason, is_incomplete, part });
        }
        self.put_back(&locations, index, least);
        let mut is_put = false;
        for location in &locations {
            is_put |= !self.removed.contains_key(location);
            is_put |= self.put_back_pieces(location, index, least);
        }
        if !is_put {
            locations.iter().for_each(|location| drop(self.removed.remove(location)));
            self.removed.insert(location.to_vec(), original);
        }
        is_put
    }

    /// Returns the removed parts. Each contains what was removed from it before, if it has a place
    /// for it.
    fn complete_parts(&mut self) -> Vec<Removed> {
        let mut complete: Vec<Removed> = Vec::new();
        let (mut outermost, mut is_incomplete) = (0, false);
        for (path, removed) in std::mem::take(&mut self.removed) {
            let outer = complete.get_mut(outermost).filter(|it| is_inside(&path, &it.path.0));
            let is_outermost = outer.is_none();
            if let Some(outer) = outer {
                let parent = outer.path.0.len().saturating_sub(1);
                let above = outer.path.0.get(..parent).unwrap_or_default();
                let original = container_at(self.original.root.as_ref(), above);
                let inside = path.get(parent..).unwrap_or_default();
                if put(&mut outer.part.root, original, inside, removed.part.root.as_ref()) {
                    if std::mem::take(&mut is_incomplete) {
                        // It was removed only because it lacks this part.
                        outer.reason = removed.reason;
                    }
                    continue;
                }
            }
            if is_outermost {
                (outermost, is_incomplete) = (complete.len(), removed.is_incomplete);
            }
            let RemovedPart { reason, part, .. } = removed;
            complete.push(Removed { path: KeyPath(path), reason, part });
        }
        complete
    }

    /// Copies the missing nodes that the error names from `initial`. Nodes that were copied before
    /// and have been removed since then are not copied again.
    fn fill(&mut self, error: &DataError) {
        let schema = self.schema;
        let mut above = error.path.as_ref().map_or_else(Vec::new, |path| key_path(schema, path));
        let names_parent = is_missing_node(error) && !is_too_few(error);
        let named = if names_parent { None } else { above.pop() };
        let is_lacking = |id: NodeId| {
            let node = schema.node(id);
            if let DataErrorKind::MissingElement { element } = &error.kind {
                **element == *node.name
            } else if let DataErrorKind::MissingChoice { choice } = &error.kind {
                node.cases.iter().any(|case| *schema.choice(case.choice).name == **choice)
            } else {
                named.as_ref().is_some_and(|(named, _)| *named == id)
            }
        };
        let Some(from) = container_at(self.initial.root.as_ref(), &above) else { return };
        for (id, child) in from.iter().filter(|(id, _)| is_lacking(*id)) {
            let location: Vec<NodeStep> = above.iter().cloned().chain([(id, None)]).collect();
            if let ChildRef::Container(from) = child
                && !names_parent
            {
                // The nodes that the container lacks may be the missing ones.
                from.iter().for_each(|(id, child)| self.copy(&location, id, child));
            } else {
                self.copy(&above, id, child);
            }
        }
    }

    /// Removes the nodes from the initial configuration that are not needed. `missing` are the errors
    /// that are left.
    fn take_back_copies(&mut self, index: &Index, missing: &[DataError]) {
        for location in std::mem::take(&mut self.copied) {
            let mut without = self.tree.clone();
            remove(self.schema, &mut without.root, &location);
            let before =
                TreeBefore { tree: &DiffBase::new(&self.tree), validity: Before::Valid, index };
            let is_needed = match self.check(before, &without) {
                Ok(Ok(_)) => false,
                Ok(Err(errors)) => !errors.iter().all(|error| missing.contains(error)),
                Err(Stopped) => true,
            };
            if !is_needed {
                self.tree = without;
            }
        }
    }

    /// Copies a child into the container at `above`, unless it has this child or had it before.
    fn copy(&mut self, above: &[NodeStep], id: NodeId, child: ChildRef<'_>) {
        let location: Vec<NodeStep> = above.iter().cloned().chain([(id, None)]).collect();
        let exists = extract(self.tree.root.as_ref(), &location, self.tree.seed).is_some();
        if !exists && !self.copied.contains(&location) {
            insert(&mut self.tree.root, above, id, child.to_owned());
            self.copied.push(location);
        }
    }
}

/// Returns whether the error says that a node is missing.
fn is_missing_node(error: &DataError) -> bool {
    matches!(error.kind, DataErrorKind::MissingElement { .. } | DataErrorKind::MissingChoice { .. })
        || is_too_few(error)
}

fn is_too_few(error: &DataError) -> bool {
    error.app_tag.as_deref() == Some("too-few-elements")
}

/// Returns the smallest parts of the tree whose removal may resolve the error. `growth` says how
/// many levels larger they become. The removal of `kept` nodes does not help.
fn parts_to_remove(
    schema: &Schema,
    tree: &Tree,
    error: &DataError,
    growth: usize,
    kept: &BTreeSet<Vec<NodeStep>>,
) -> Vec<Vec<NodeStep>> {
    let mut location = error_location(schema, error);
    let exists =
        !kept.contains(&location) && extract(tree.root.as_ref(), &location, tree.seed).is_some();
    if is_missing_node(error) || !exists {
        if !exists {
            location.pop();
        }
        // A non-presence container always exists, so its removal does not help, unless it belongs
        // to a case.
        while location.last().is_some_and(|(id, _)| {
            let node = schema.node(*id);
            matches!(node.kind, NodeKind::Container { presence: false }) && node.cases.is_empty()
        }) {
            location.pop();
        }
    } else if growth == 0
        && let Some(more) = more_than_allowed(schema, tree, &location)
    {
        return more;
    }
    for _ in 0..growth {
        if matches!(&*location, [] | [(_, None)]) {
            break;
        }
        widen(&mut location);
    }
    while !location.is_empty() && extract(tree.root.as_ref(), &location, tree.seed).is_none() {
        widen(&mut location);
    }
    if location.is_empty() { Vec::new() } else { vec![location] }
}

/// Extends an entry to its whole list, and anything else to its parent.
fn widen(location: &mut Vec<NodeStep>) {
    match location.last_mut() {
        Some((_, key @ Some(_))) => *key = None,
        Some((_, None)) | None => drop(location.pop()),
    }
}

/// Returns the instance that an error names. For two entries with the same `unique` values, this is
/// the second one.
fn error_location(schema: &Schema, error: &DataError) -> Vec<NodeStep> {
    if let DataErrorKind::NotUnique { non_unique } = &error.kind {
        let path = non_unique.last();
        let mut location = path.map_or_else(Vec::new, |path| key_path(schema, path));
        // The values are leafs of the entry, or of containers in it.
        while location.last().is_some_and(|(_, key)| key.is_none()) {
            location.pop();
        }
        return location;
    }
    let mut location = error.path.as_ref().map_or_else(Vec::new, |path| key_path(schema, path));
    let is_key = |(id, _): &NodeStep| matches!(&schema.node(*id).kind, NodeKind::Leaf(leaf) if leaf.key.is_some());
    if is_too_few(error) || location.last().is_some_and(is_key) {
        location.pop();
    }
    location
}

fn key_path(schema: &Schema, path: &InstancePath) -> Vec<NodeStep> {
    let location = |step: &crate::yang::path::InstanceStep| {
        let key = match &step.selector {
            Selector::Keys(values) => Some(schema.list_key(step.node, values)),
            Selector::Value(value) => Some(schema.leaf_list_key(step.node, value)),
            Selector::None | Selector::Position(_) => None,
        };
        (step.node, key)
    };
    path.0.iter().map(location).collect()
}

/// Returns the last entries of a list or leaf-list that has too many.
fn more_than_allowed(
    schema: &Schema,
    tree: &Tree,
    location: &[NodeStep],
) -> Option<Vec<Vec<NodeStep>>> {
    let ((id, None), above) = location.split_last()? else { return None };
    let most = usize::try_from(schema.node(*id).elements()?.max?).ok()?;
    let original = extract(tree.root.as_ref(), location, tree.seed)?;
    let keys: Vec<_> = match original.get(*id)? {
        ChildRef::List(list) => list.iter().skip(most).map(|(key, _)| key.clone()).collect(),
        ChildRef::LeafList(list) => list.iter().skip(most).map(|(key, _)| key.clone()).collect(),
        ChildRef::Leaf(_) | ChildRef::Container(_) | ChildRef::Any(_) => return None,
    };
    let entry = |key| above.iter().cloned().chain([(*id, Some(key))]).collect();
    (!keys.is_empty()).then(|| keys.into_iter().map(entry).collect())
}
