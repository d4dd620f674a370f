//! Finds the rules that a change can have violated, and the instances in which they must be
//! checked.

use super::NodeStep;
use super::far_reads::TrailFollower;
use super::rules::{AffectedBy, ReadingRule, RuleId, RuleSet};
use crate::base::memory::growth;
use crate::base::steps::Stopped;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::{
    Container, ContainerExistence, Diff, EntriesChange, EntryChange, Key, NodeChange,
};
use crate::yang::validate::index_rows::path_from_keys;
use std::collections::{BTreeMap, BTreeSet};

/// If more entries of a list have changed, and these are at least an eighth, all entries get the same checks.
const SEPARATE_ENTRIES_MAX: usize = 1000;
/// The bytes of a `Touched` with content: its map allocates room for many.
const TOUCHED_BYTES: usize = 1 << 10;

/// The checks that are necessary in one instance of a node. These values form a tree like the data;
/// the one at its top is for the root.
#[derive(Debug, Default)]
pub(super) struct Touched {
    /// Check all rules in this instance and below it.
    pub(super) all: bool,
    /// Check these rules wherever they apply in this instance and below it.
    pub(super) rules: BTreeSet<RuleId>,
    /// The checks that are necessary below the instance. `Some` contains the key of an entry.
    /// `None` stands for all entries of a list, or for a child that has no entries.
    pub(super) inner: BTreeMap<(NodeId, Option<Key>), Touched>,
}

impl Touched {
    /// Returns the value that requires a check of all rules in an instance and below it.
    pub(super) fn everything() -> Self {
        Self { all: true, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.all && self.rules.is_empty() && self.inner.is_empty()
    }

    /// Adds a rule to check at `place`.
    pub(super) fn add(&mut self, place: &[(NodeId, Option<Key>)], rule: RuleId) {
        let Some(((node, key), below)) = place.split_first() else {
            self.rules.insert(rule);
            return;
        };
        let all = (*node, None);
        match key {
            // A value for this single entry would replace the one for all entries, so the rule is
            // added to the latter.
            Some(_) if self.inner.contains_key(&all) => {
                self.inner.entry(all).or_default().rules.insert(rule);
            }
            _ => self.inner.entry((*node, key.clone())).or_default().add(below, rule),
        }
    }

    /// Adds all checks in `other`, for this instance and everything below it.
    fn absorb(&mut self, other: Self) {
        self.all |= other.all;
        self.rules.extend(other.rules);
        other.inner.into_values().for_each(|inner| self.absorb(inner));
    }

    fn put(&mut self, node: NodeId, key: Option<&Key>, what: Self) {
        if !what.is_empty() {
            self.inner.insert((node, key.cloned()), what);
        }
    }
}

impl RuleSet {
    /// Returns what a change can have violated, provided that the tree satisfied all rules before.
    pub(super) fn touched<'a>(
        &'a self,
        schema: &'a Schema,
        diff: &Diff,
        follower: TrailFollower<'a>,
    ) -> Result<Touched, Stopped> {
        if diff.is_empty() {
            return Ok(Touched::default());
        }
        let mut collector = Collector {
            set: self,
            schema,
            open: Vec::new(),
            path: Vec::new(),
            follower,
            stopped: Ok(()),
        };
        let mut touched = collector.inside(diff);
        collector.stopped?;
        for (rule, keys) in collector.follower.found {
            touched
                .add(&path_from_keys(schema, self.rule(rule).and_then(|it| it.at), &keys).0, rule);
        }
        touched.rules.extend(&self.unbounded);
        Ok(touched)
    }
}

/// Collects the rules from a difference. The recursion is not deeper than the schema.
struct Collector<'a> {
    set: &'a RuleSet,
    schema: &'a Schema,
    /// The rules to check in each instance on the path to the current node. The first element
    /// belongs to the root.
    open: Vec<BTreeSet<RuleId>>,
    /// The path of the current node.
    path: Vec<NodeStep>,
    follower: TrailFollower<'a>,
    stopped: Result<(), Stopped>,
}

impl Collector<'_> {
    /// Handles an instance that exists before and after the change.
    fn inside(&mut self, diff: &Diff) -> Touched {
        self.open.push(BTreeSet::new());
        let mut touched = Touched::default();
        for (node, change) in &diff.changes {
            self.path.push((*node, None));
            self.change(&mut touched, *node, change);
            self.path.pop();
        }
        touched.rules.append(&mut self.open.pop().unwrap_or_default());
        touched
    }

    fn change(&mut self, touched: &mut Touched, node: NodeId, change: &NodeChange) {
        match change {
            NodeChange::Leaf { old, .. } => {
                // Check the leaf even if it was removed, because its default may now be in use.
                let itself = self.changed(node, ChangeEffect::addition_if(old.is_none()));
                touched.put(node, None, itself);
            }
            NodeChange::Any { old, .. } => {
                let itself = self.changed(node, ChangeEffect::addition_if(old.is_none()));
                touched.put(node, None, itself);
            }
            NodeChange::Container { existence, inner } => {
                let kind = &self.schema.node(node).kind;
                let presence = matches!(kind, NodeKind::Container { presence: true });
                match existence {
                    ContainerExistence::Created if presence => self.created(touched, node, None),
                    ContainerExistence::Removed if presence => {
                        self.outside(node, ChangeEffect::Removal)
                    }
                    ContainerExistence::Created
                    | ContainerExistence::Removed
                    | ContainerExistence::Kept => {
                        let mut below = self.inside(inner);
                        if *existence != ContainerExistence::Kept {
                            let effect = ChangeEffect::addition_if(
                                *existence == ContainerExistence::Created,
                            );
                            below.rules.append(&mut self.changed(node, effect).rules);
                        }
                        // The rules in an obsolete container begin to apply with its first data.
                        below.all |= *existence == ContainerExistence::Created
                            && self.schema.node(node).is_obsolete;
                        touched.put(node, None, below);
                    }
                }
            }
            NodeChange::List(change) => self.list(touched, node, change),
            NodeChange::LeafList(EntriesChange::Created(_)) => {
                let itself = self.changed(node, ChangeEffect::Addition);
                touched.put(node, None, itself);
            }
            NodeChange::LeafList(EntriesChange::Removed(_)) => {
                let itself = self.changed(node, ChangeEffect::Removal);
                touched.put(node, None, itself);
            }
            NodeChange::LeafList(EntriesChange::Changed { entries, placed }) => {
                for placed in placed {
                    self.turn_to(&placed.key);
                    let itself = self.changed(node, ChangeEffect::Addition);
                    touched.put(node, Some(&placed.key), itself);
                }
                for (key, entry) in entries {
                    if !self.may_go_on() {
                        return;
                    }

                    self.turn_to(key);
                    let effect =
                        ChangeEffect::addition_if(matches!(entry, EntryChange::Created(_)));
                    let itself = self.changed(node, effect);
                    if !matches!(entry, EntryChange::Removed(_)) {
                        touched.put(node, Some(key), itself);
                    }
                }
            }
        }
    }

    fn list(
        &mut self,
        touched: &mut Touched,
        node: NodeId,
        change: &EntriesChange<Container, Diff>,
    ) {
        let (entries, placed) = match change {
            EntriesChange::Created(_) => return self.created(touched, node, None),
            EntriesChange::Removed(_) => return self.outside(node, ChangeEffect::Removal),
            EntriesChange::Changed { entries, placed } => (entries, placed),
        };
        for placed in placed {
            self.turn_to(&placed.key);
            self.outside(node, ChangeEffect::Addition);
        }
        if let Some(leafs) = self.changed_throughout(node, entries) {
            self.open.push(BTreeSet::new());
            let mut each = Touched::default();
            for (leaf, effect) in leafs {
                let itself = self.changed(leaf, effect);
                each.put(leaf, None, itself);
            }
            each.rules.append(&mut self.open.pop().unwrap_or_default());
            return touched.put(node, None, each);
        }

        let are_many = entries.len() > SEPARATE_ENTRIES_MAX
            && self.len_of(node).is_some_and(|len| entries.len() >= len / 8);
        let mut each = Touched::default();
        for (key, entry) in entries {
            if !self.may_go_on() {
                return;
            }

            self.turn_to(key);
            let mut own = Touched::default();
            let target = if are_many { &mut own } else { &mut *touched };
            match entry {
                EntryChange::Created(_) => self.created(target, node, Some(key)),
                EntryChange::Removed(_) => self.outside(node, ChangeEffect::Removal),
                EntryChange::Changed(inner) => target.put(node, Some(key), self.inside(inner)),
            }
            each.absorb(own);
        }
        touched.put(node, None, each);
    }

    /// Returns the number of entries that the current list has after the change.
    fn len_of(&self, list: NodeId) -> Option<usize> {
        let (_, above) = self.path.split_last()?;
        Some(self.follower.after().content_at(above)?.list(list)?.len())
    }

    /// Returns whether there is memory for the checks of one more entry.
    fn may_go_on(&mut self) -> bool {
        if growth::take(TOUCHED_BYTES).is_err() {
            self.stopped = Err(Stopped);
        }
        self.stopped.is_ok()
    }

    /// Returns the changed leafs of entries, if nothing else has changed and each of them has changed in at least
    /// half of the list. One pass over the list is then cheaper than a visit to each entry.
    fn changed_throughout(
        &self,
        list: NodeId,
        entries: &[(Key, EntryChange<Container, Diff>)],
    ) -> Option<Vec<(NodeId, ChangeEffect)>> {
        if entries.len() < 2 {
            return None;
        }
        let half = self.len_of(list)?.div_ceil(2);
        if entries.len() < half {
            return None;
        }
        let mut counts: BTreeMap<(NodeId, bool), usize> = BTreeMap::new();
        for (_, entry) in entries {
            let EntryChange::Changed(diff) = entry else { return None };
            for (leaf, change) in &diff.changes {
                let NodeChange::Leaf { old, .. } = change else { return None };
                *counts.entry((*leaf, old.is_none())).or_default() += 1;
            }
        }
        // A reader in another part of the tree is found by the key of the changed entry.
        let is_near = |leaf| self.set.readers_of(leaf).iter().all(|it| it.far.is_none());
        let is_once = |leaf, is_new: bool| !counts.contains_key(&(leaf, !is_new));
        let effect = |(&(leaf, is_new), &count): (&(NodeId, bool), &usize)| {
            (count >= half && is_near(leaf) && is_once(leaf, is_new))
                .then_some((leaf, ChangeEffect::addition_if(is_new)))
        };
        counts.iter().map(effect).collect()
    }

    /// Handles a created node: all rules in it must be checked.
    fn created(&mut self, touched: &mut Touched, node: NodeId, key: Option<&Key>) {
        self.outside(node, ChangeEffect::Addition);
        if !self.set.subtree(Some(node)).is_empty() {
            touched.put(node, key, Touched::everything());
        }
    }

    /// Handles a node that was created or removed or has another value. Returns what must be
    /// checked in the node itself.
    fn changed(&mut self, node: NodeId, effect: ChangeEffect) -> Touched {
        let mut itself = Touched::default();
        for reader in self.set.readers_of(node) {
            if reader.depth < self.open.len() {
                self.mark(*reader, effect);
            } else {
                itself.rules.insert(reader.rule);
            }
        }
        itself
    }

    /// Marks the constraints outside of a subtree that read it, because it was created or removed.
    fn outside(&mut self, node: NodeId, effect: ChangeEffect) {
        self.set.readers_outside(node).iter().for_each(|reader| self.mark(*reader, effect));
    }

    /// Marks the instances of a rule that read the current node, or one below it.
    fn mark(&mut self, reader: ReadingRule, effect: ChangeEffect) {
        if !effect.affects(reader.affected_by) {
            return;
        }
        if let Some(read) = reader.far.and_then(|at| self.set.far.get(at)) {
            self.stopped = self.stopped.and_then(|()| self.follower.changed(read, &self.path));
        } else if let Some(open) = self.open.get_mut(reader.depth) {
            open.insert(reader.rule);
        }
    }

    /// Makes an entry of the current list the current node.
    fn turn_to(&mut self, key: &Key) {
        if let Some((_, entry)) = self.path.last_mut() {
            *entry = Some(key.clone());
        }
    }
}

/// The effect of a change on a rule that reads the changed nodes.
#[derive(Clone, Copy, PartialEq)]
enum ChangeEffect {
    /// Nodes were added or moved, but none was removed and no value changed.
    Addition,
    /// A node was removed, or a value changed.
    Removal,
}

impl ChangeEffect {
    fn addition_if(is_new: bool) -> Self {
        if is_new { Self::Addition } else { Self::Removal }
    }

    fn affects(self, affected_by: AffectedBy) -> bool {
        self == Self::Removal || affected_by == AffectedBy::AnyChange
    }
}
