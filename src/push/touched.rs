//! Repeats a selection only where data have changed: it is made on data without the other list entries, and the
//! result is grafted onto the last one.

use crate::management::filter::demand::Demand;
use crate::yang::build::order;
use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::{Child, ChildRef, Container, Entries, Key, KeyPath, Seed};
use crate::yang::xpath::Influences;
use std::collections::BTreeMap;

/// The changed subtrees at and below an instance.
#[derive(Default)]
pub(crate) struct Touched {
    is_whole: bool,
    children: BTreeMap<(NodeId, Option<Key>), Touched>,
}

/// The nodes that decide about other data in use, through a `when` or a choice.
#[derive(Default)]
pub(crate) struct DefaultConditions {
    /// The ancestor in which each has an influence. `None` is the root.
    anchors: BTreeMap<NodeId, Option<NodeId>>,
    are_unknown: bool,
}

/// The recursion of its methods is as deep as the schema.
pub(super) struct Pruning<'a> {
    pub(super) schema: &'a Schema,
    pub(super) seed: Seed,
    pub(super) demand: &'a Demand,
    pub(super) conditions: &'a DefaultConditions,
}

impl FromIterator<KeyPath> for Touched {
    fn from_iter<I: IntoIterator<Item = KeyPath>>(roots: I) -> Self {
        let mut top = Self::default();
        for root in roots {
            root.0
                .into_iter()
                .fold(&mut top, |at, step| at.children.entry(step).or_default())
                .is_whole = true;
        }
        top
    }
}

impl DefaultConditions {
    /// Analyses the models. That takes time if they are large.
    pub(crate) fn of(schema: &Schema) -> Self {
        let influences = Influences::of(schema, &[]);
        let mut found = Self { are_unknown: influences.anchors().is_none(), ..Self::default() };
        let in_cases =
            schema.nodes.iter().zip(0..).filter(|(it, _)| it.config && !it.cases.is_empty());
        for (node, anchor) in in_cases
            .map(|(it, id)| (NodeId(id), it.parent))
            .chain(influences.anchors().into_iter().flatten())
        {
            // An ancestor has a lower number.
            found.anchors.entry(node).and_modify(|it| *it = anchor.min(*it)).or_insert(anchor);
        }
        found
    }

    /// Returns the subtree in which a change of `root` can alter the data in use.
    pub(crate) fn widened(&self, mut root: KeyPath) -> KeyPath {
        let known = root.0.last().and_then(|(node, _)| self.anchors.get(node).copied());
        if let Some(anchor) = self.are_unknown.then_some(None).or(known) {
            root.0.retain(|(node, _)| Some(*node) <= anchor);
        }
        root
    }
}

impl Pruning<'_> {
    /// Returns `data` without the list entries that are not touched. Containers may become empty.
    pub(super) fn prune(&self, touched: &Touched, data: &Container) -> Container {
        let mut pruned = data.clone();
        for (node, child) in
            data.iter().filter(|it| !touched.is_whole && self.demand.needs(self.schema, it.0))
        {
            let own = touched.children.get(&(node, None));
            match child {
                ChildRef::Container(inner) => pruned.set(
                    node,
                    Child::Container(self.prune(own.unwrap_or(&Touched::default()), inner)),
                ),
                ChildRef::List(list)
                    if own.is_none() && !self.conditions.anchors.contains_key(&node) =>
                {
                    let mut some = Entries::new(list.order(), self.seed);
                    for ((_, key), inner) in
                        touched.children.range((node, None)..).take_while(|it| it.0.0 == node)
                    {
                        if let Some((_, key, entry)) = key.as_ref().and_then(|key| list.locate(key))
                        {
                            some.insert(key.clone(), self.prune(inner, entry));
                        }
                    }
                    put(&mut pruned, node, (!some.is_empty()).then_some(Child::List(some)));
                }
                _ => {}
            }
        }
        pruned
    }

    /// Returns `old` with the touched subtrees of `part`, or `None` if the place of a new entry is unknown.
    pub(super) fn graft(
        &self,
        touched: &Touched,
        old: &Container,
        part: &Container,
    ) -> Option<Container> {
        if touched.is_whole {
            return Some(part.clone());
        }
        let mut new = old.clone();
        for (&(node, ref key), inner) in &touched.children {
            let is_whole = touched.children.get(&(node, None)).is_some_and(|it| it.is_whole);
            let child = match key {
                _ if is_whole || self.schema.type_of(node).is_some() => {
                    part.get(node).map(ChildRef::to_owned)
                }
                None => self
                    .instance(node, inner, [old, part].map(|it| it.container(node)))?
                    .map(Child::Container),
                Some(key) => {
                    let mut list = new
                        .list(node)
                        .cloned()
                        .unwrap_or_else(|| Entries::new(order(self.schema, node), self.seed));
                    match self.instance(
                        node,
                        inner,
                        [old, part].map(|it| it.list(node)?.get(key)),
                    )? {
                        Some(_) if list.order() == OrderedBy::User && list.get(key).is_none() => {
                            return None;
                        }
                        Some(entry) => list.insert(key.clone(), entry),
                        None => drop(list.remove(key)),
                    }
                    (!list.is_empty()).then_some(Child::List(list))
                }
            };
            put(&mut new, node, child);
        }
        Some(new)
    }

    /// Grafts onto a container or an entry. The inner option is `None` if nothing of it is selected.
    fn instance(
        &self,
        node: NodeId,
        touched: &Touched,
        [old, part]: [Option<&Container>; 2],
    ) -> Option<Option<Container>> {
        let (nothing, keys) = (Container::default(), self.schema.keys(node));
        let mut new = self.graft(touched, old.unwrap_or(&nothing), part.unwrap_or(&nothing))?;
        let exists = new.iter().any(|it| !keys.contains(&it.0))
            || part.is_some() && !self.schema.node(node).is_non_presence_container();
        for key in keys.iter().filter(|_| old.is_none()) {
            put(&mut new, *key, part.and_then(|it| it.get(*key)).map(ChildRef::to_owned));
        }
        Some(exists.then_some(new))
    }
}

fn put(parent: &mut Container, node: NodeId, child: Option<Child>) {
    match child {
        Some(child) => parent.set(node, child),
        None => drop(parent.remove(node)),
    }
}
