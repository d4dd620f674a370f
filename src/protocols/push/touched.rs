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

/// A list that is ordered by the user has a new entry, and pruned data do not show its position.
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
        for ((child, key), touched) in parent.children.range((node, None)..) {
            if *child != node {
                break;
            }

            if let Some(key) = key
                && let Some((_, key, entry)) = list.locate(key)
            {
                pruned.insert(key.clone(), self.prune(touched, entry));
            }
        }
        pruned
    }

    /// Returns `old` with the touched subtrees of `part`.
    pub(super) fn graft(
        &self,
        touched: &Touched,
        old: ContainerRef<'_>,
        part: ContainerRef<'_>,
    ) -> Result<Container, UnknownPosition> {
        if touched.is_whole {
            return Ok(part.to_owned());
        }

        let mut new = old.to_owned();
        for ((node, key), inner) in &touched.children {
            let node = *node;
            let is_whole = touched.child(node).is_some_and(|child| child.is_whole);
            let is_leaf_or_leaf_list = self.schema.type_of(node).is_some();

            if is_whole || is_leaf_or_leaf_list {
                set_or_remove(&mut new, node, part.get(node).map(ChildRef::to_owned));
            } else if let Some(key) = key {
                let old_entry = old.list(node).and_then(|list| list.get(key));
                let part_entry = part.list(node).and_then(|list| list.get(key));
                let entry = self.graft_instance(node, inner, old_entry, part_entry)?;
                self.set_entry(&mut new, node, key, entry)?;
            } else {
                let content =
                    self.graft_instance(node, inner, old.container(node), part.container(node))?;
                set_or_remove(&mut new, node, content.map(Child::Container));
            }
        }
        Ok(new)
    }

    /// Grafts onto a container or an entry. Returns `None` if nothing of it is selected.
    fn graft_instance(
        &self,
        node: NodeId,
        touched: &Touched,
        old: Option<ContainerRef<'_>>,
        part: Option<ContainerRef<'_>>,
    ) -> Result<Option<Container>, UnknownPosition> {
        let empty = Container::default();
        let mut new =
            self.graft(touched, old.unwrap_or(empty.as_ref()), part.unwrap_or(empty.as_ref()))?;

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
                    if let Some((own, other)) = own.get(key).zip(other.get(key)) {
                        let entry = self.share(inner, own, other);
                        // The entry exists, so its position is known.
                        self.set_entry(&mut shared, *node, key, Some(entry)).ok();
                    }
                }
                _ => {}
            }
        }
        shared
    }

    /// Sets or removes an entry of the list `node`.
    fn set_entry(
        &self,
        parent: &mut Container,
        node: NodeId,
        key: &Key,
        entry: Option<Container>,
    ) -> Result<(), UnknownPosition> {
        let mut list = match parent.list(node) {
            Some(list) => list.to_owned(),
            None => Entries::new(order(self.schema, node), self.seed),
        };

        if let Some(entry) = entry {
            if list.order() == OrderedBy::User && list.get(key).is_none() {
                return Err(UnknownPosition);
            }
            list.insert(key.clone(), entry);
        } else {
            list.remove(key);
        }

        set_list(parent, node, list);
        Ok(())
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
