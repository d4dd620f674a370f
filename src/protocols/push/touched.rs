//! Repeats a selection only where data have changed.
//!
//! The untouched list entries are pruned from the data, the selection is made on the rest, and its
//! result is grafted onto the last result.

use quorate_model::request::filter::demand::Demand;
use quorate_model::yang::build::order;
use quorate_model::yang::schema::{NodeId, OrderedBy, Schema};
use quorate_model::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, Key, KeyPath, ListEntries, ListRef, Seed,
};
use quorate_model::yang::xpath::Influences;
use std::collections::BTreeMap;

/// The changed subtrees at and below an instance.
#[derive(Default)]
pub struct Touched {
    /// True if anything in the instance may have changed.
    is_whole: bool,
    children: BTreeMap<(NodeId, Option<Key>), Touched>,
}

/// The nodes that decide about other data in use, through a `when` or a choice.
#[derive(Default)]
pub struct DefaultConditions {
    /// The ancestor in which each has an influence. `None` is the root.
    anchors: BTreeMap<NodeId, Option<NodeId>>,
    /// True if the analysis has failed, so that any change can have an influence anywhere.
    are_unknown: bool,
}

/// Prunes data, and grafts results. The recursion of its methods is as deep as the schema.
pub(super) struct Pruning<'a> {
    pub(super) schema: &'a Schema,
    pub(super) seed: Seed,
    pub(super) demand: &'a Demand,
    pub(super) conditions: &'a DefaultConditions,
}

/// The three forms of the root, a container or an entry that a graft needs.
#[derive(Clone, Copy)]
pub(super) struct GraftSides<'a> {
    /// The last result.
    pub(super) old: Option<ContainerRef<'a>>,
    /// The selection in the pruned data.
    pub(super) part: Option<ContainerRef<'a>>,
    /// The configuration, which has the order of the entries.
    pub(super) source: Option<ContainerRef<'a>>,
}

impl<'a> GraftSides<'a> {
    /// Returns the forms of a container, or of the entry with `key`.
    fn child(self, node: NodeId, key: Option<&Key>) -> Self {
        let child = |parent: Option<ContainerRef<'a>>| match key {
            Some(key) => parent?.list(node)?.get(key),
            None => parent?.container(node),
        };
        Self { old: child(self.old), part: child(self.part), source: child(self.source) }
    }
}

/// A list in the order of the user or the device has a new or moved entry that is not configured.
/// Pruned data do not show its position.
#[derive(Debug)]
pub(super) struct UnknownPosition;

impl FromIterator<KeyPath> for Touched {
    fn from_iter<I: IntoIterator<Item = KeyPath>>(roots: I) -> Self {
        let mut top = Self::default();
        for root in roots {
            let mut instance = &mut top;
            for step in root.0 {
                instance = instance.children.entry(step).or_default();
            }
            instance.is_whole = true;
        }
        top
    }
}

impl Touched {
    /// Returns the changes of a child. The entries of a list are children of their own.
    fn child(&self, node: NodeId) -> Option<&Self> {
        self.children.get(&(node, None))
    }

    /// Returns the changes of the entries of a list.
    fn entries(&self, list: NodeId) -> impl Iterator<Item = (&Key, &Self)> {
        let following = self.children.range((list, None)..);
        let own = following.take_while(move |((node, _), _)| *node == list);
        own.filter_map(|((_, key), touched)| Some((key.as_ref()?, touched)))
    }
}

impl DefaultConditions {
    /// Analyses the models. That takes time if they are large.
    pub fn new(schema: &Schema) -> Self {
        let mut conditions = Self::default();

        // A node in a case decides whether the defaults of the other cases are in use.
        for (node, id) in schema.nodes.iter().zip(0..) {
            if node.config && !node.cases.is_empty() {
                conditions.add(NodeId(id), node.parent);
            }
        }

        let influences = Influences::for_path(schema, &[]);
        match influences.anchors() {
            Some(anchors) => {
                for (node, anchor) in anchors {
                    conditions.add(node, anchor);
                }
            }
            None => conditions.are_unknown = true,
        }
        conditions
    }

    fn add(&mut self, node: NodeId, anchor: Option<NodeId>) {
        // The outermost anchor counts, and an ancestor has a lower number than its descendants.
        let outermost = self.anchors.entry(node).or_insert(anchor);
        *outermost = anchor.min(*outermost);
    }

    /// Returns the subtree in which a change of `root` can alter the data in use.
    pub fn widened(&self, mut root: KeyPath) -> KeyPath {
        if self.are_unknown {
            return KeyPath::default();
        }

        let anchor = root.0.last().and_then(|(node, _)| self.anchors.get(node).copied());
        if let Some(anchor) = anchor {
            root.0.retain(|(node, _)| Some(*node) <= anchor);
        }
        root
    }
}

impl Pruning<'_> {
    /// Returns `data` without the list entries that are not touched. Containers may become empty.
    pub(super) fn prune(&self, touched: &Touched, data: ContainerRef<'_>) -> Container {
        let mut pruned = data.to_owned();
        if touched.is_whole {
            return pruned;
        }

        let untouched = Touched::default();
        for (node, child) in data.iter() {
            if !self.demand.needs(self.schema, node) {
                continue;
            }

            let changes = touched.child(node);
            match child {
                ChildRef::Container(inner) => {
                    let inner = self.prune(changes.unwrap_or(&untouched), inner);
                    pruned.set(node, Child::Container(inner));
                }
                // A list stays complete if it has changed as a whole, or decides about defaults.
                ChildRef::List(list)
                    if changes.is_none() && !self.conditions.anchors.contains_key(&node) =>
                {
                    set_list(&mut pruned, node, self.prune_list(touched, node, list));
                }
                _ => {}
            }
        }
        pruned
    }

    fn prune_list(&self, parent: &Touched, node: NodeId, list: ListRef<'_>) -> ListEntries {
        let mut pruned = Entries::new(list.order(), self.seed);
        for (key, touched) in parent.entries(node) {
            if let Some((_, key, entry)) = list.locate(key) {
                pruned.insert(key.clone(), self.prune(touched, entry));
            }
        }
        pruned
    }

    /// Returns the last result with the touched subtrees of the new part.
    pub(super) fn graft(
        &self,
        touched: &Touched,
        sides: GraftSides<'_>,
    ) -> Result<Container, UnknownPosition> {
        if touched.is_whole {
            return Ok(sides.part.map(ContainerRef::to_owned).unwrap_or_default());
        }

        let mut new = sides.old.map(ContainerRef::to_owned).unwrap_or_default();
        let mut nodes = Vec::from_iter(touched.children.keys().map(|(node, _)| *node));
        nodes.dedup();
        for node in nodes {
            let inner = touched.child(node);
            let is_leaf_or_leaf_list = self.schema.type_of(node).is_some();

            let child = if inner.is_some_and(|inner| inner.is_whole) || is_leaf_or_leaf_list {
                sides.part.and_then(|part| part.get(node)).map(ChildRef::to_owned)
            } else if let Some(inner) = inner {
                self.graft_instance(node, inner, sides.child(node, None))?.map(Child::Container)
            } else {
                let list = self.graft_list(node, touched, sides)?;
                // A tree contains no empty list.
                (!list.is_empty()).then_some(Child::List(list))
            };
            set_or_remove(&mut new, node, child);
        }
        Ok(new)
    }

    /// Grafts the touched entries of a list. The other arguments are those of its parent.
    fn graft_list(
        &self,
        node: NodeId,
        parent: &Touched,
        sides: GraftSides<'_>,
    ) -> Result<ListEntries, UnknownPosition> {
        let mut list = match sides.old.and_then(|old| old.list(node)) {
            Some(list) => list.to_owned(),
            None => Entries::new(order(self.schema, node), self.seed),
        };

        let mut unplaced = Vec::new();
        for (key, touched) in parent.entries(node) {
            let sides = sides.child(node, Some(key));
            let may_have_moved = touched.is_whole || sides.old.is_none();
            match self.graft_instance(node, touched, sides)? {
                None => drop(list.remove(key)),
                Some(entry) if may_have_moved && list.order() == OrderedBy::User => {
                    sides.source.ok_or(UnknownPosition)?;
                    unplaced.push((key.clone(), entry));
                }
                Some(entry) => list.insert(key.clone(), entry),
            }
        }

        if let Some(source) = sides.source.and_then(|source| source.list(node)) {
            list.place_as_in(source, unplaced);
        }
        Ok(list)
    }

    /// Grafts onto a container or an entry. Returns `None` if nothing of it is selected.
    fn graft_instance(
        &self,
        node: NodeId,
        touched: &Touched,
        sides @ GraftSides { old, part, .. }: GraftSides<'_>,
    ) -> Result<Option<Container>, UnknownPosition> {
        let mut new = self.graft(touched, sides)?;

        let keys = self.schema.keys(node);
        let has_content = new.iter().any(|(child, _)| !keys.contains(&child));
        let is_selected = part.is_some() && !self.schema.node(node).is_non_presence_container();
        if !has_content && !is_selected {
            return Ok(None);
        }

        // An entry that is new in the result needs its keys, although they are not touched.
        if old.is_none() {
            for key in keys {
                let value = part.and_then(|part| part.get(*key));
                set_or_remove(&mut new, *key, value.map(ChildRef::to_owned));
            }
        }
        Ok(Some(new))
    }

    /// Returns `selected` with the memory of `source` for each touched entry that is equal there.
    /// A graft copies the entries that it changes, so the selection would become a copy of running.
    pub(super) fn share(
        &self,
        touched: &Touched,
        selected: ContainerRef<'_>,
        source: ContainerRef<'_>,
    ) -> Container {
        let original = source.to_owned();
        // Only a small entry is compared, so that the time depends on the changes.
        if original.is_packed() && selected == source {
            return original;
        }

        let mut shared = selected.to_owned();
        for ((node, key), inner) in &touched.children {
            match (selected.get(*node), source.get(*node), key) {
                (Some(ChildRef::Container(own)), Some(ChildRef::Container(other)), None) => {
                    shared.set(*node, Child::Container(self.share(inner, own, other)));
                }
                (Some(ChildRef::List(own)), Some(ChildRef::List(other)), Some(key)) => {
                    if let Some((own, other)) = own.get(key).zip(other.get(key))
                        && let Some(Child::List(mut list)) = shared.remove(*node)
                    {
                        list.insert(key.clone(), self.share(inner, own, other));
                        set_list(&mut shared, *node, list);
                    }
                }
                _ => {}
            }
        }
        shared
    }
}

fn set_list(parent: &mut Container, node: NodeId, list: ListEntries) {
    // A tree contains no empty list.
    if list.is_empty() {
        parent.remove(node);
    } else {
        parent.set(node, Child::List(list));
    }
}

fn set_or_remove(parent: &mut Container, node: NodeId, child: Option<Child>) {
    if let Some(child) = child {
        parent.set(node, child);
    } else {
        parent.remove(node);
    }
}
