//! Subtree filters (RFC 6241, 6).
//!
//! A filter is built once, as sets of siblings that name schema nodes and hold canonical values.
//! The selection walks the data and the filter together, and applies all filter elements for a node
//! at once. So overlapping subtrees need no merging, and entries keep the order of the data. Where
//! the RFC leaves a choice:
//! - A content match that no instance can satisfy (an unknown name, or a value that the type does
//!   not allow) is false. Any other unknown name selects nothing and does not affect its siblings.
//! - A list entry of which something is selected contains its keys.

mod any;
mod events;

use super::demand::{Demand, KeyValues};
use crate::base::steps::Stopped;
use crate::yang::any_content::AnyElement;
use crate::yang::path::{InstanceStep, Selector};
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::entries::EntriesBuilder;
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Key, LeafListEntries, LeafListRef, ListEntries,
    ListRef, Text, Tree,
};
use crate::yang::xpath::{EvaluationError, ReportedTree, XpathNode};
use std::collections::{BTreeMap, BTreeSet};

/// A subtree filter. It belongs to the schema with which it was parsed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Subtree {
    top: Siblings,
    /// The top-level nodes that the filter names. They make `can_select` fast, because a filter can
    /// have a hundred thousand elements for a few nodes.
    named: BTreeSet<NodeId>,
    /// The number of elements of the filter.
    count: usize,
}

/// The elements inside one filter element (6.2.5).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Siblings {
    /// Content match nodes, all of which must hold.
    matches: Vec<Match>,
    /// Selection nodes. These children are selected completely.
    selected: Vec<NodeId>,
    /// Containment nodes.
    contained: Vec<Containment>,
    /// Containment nodes for anydata and anyxml.
    opaque: Vec<(NodeId, AnyElement)>,
    /// True if there are other elements, which select nothing: unknown names, attribute matches or
    /// mixed content.
    idle: bool,
    /// True if one of the content matches can never hold.
    never: bool,
    /// True if there are only content matches. Then their complete parent is selected.
    selects_parent: bool,
}

/// A content match node: one of these schema nodes must have the given value. There are several
/// nodes if several modules define the name.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Match(Vec<(NodeId, MatchValue)>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum MatchValue {
    /// The canonical value of a leaf.
    Leaf(Text),
    /// The key of a leaf-list entry.
    Item(Key),
    /// The text in anyxml, with the escapes of XML.
    Xml(Vec<u8>),
}

/// A containment node.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Containment {
    /// The schema nodes that the element can name. If `inside` matches all keys of a list, the key
    /// of the entry is given too.
    nodes: Vec<(NodeId, Option<Key>)>,
    inside: Siblings,
}

impl Subtree {
    /// Returns false if the filter selects nothing in the top-level node `node`, whatever data it
    /// contains.
    pub(crate) fn can_select(&self, node: NodeId) -> bool {
        self.top.selects_parent || self.named.contains(&node)
    }

    /// Returns the nodes that the filter can select or read.
    pub(super) fn demand(&self, schema: &Schema) -> Demand {
        let mut demand = Demand::default();
        let mut pending = vec![(None, &self.top)];
        while let Some((parent, siblings)) = pending.pop() {
            demand.selected.extend(siblings.selects_parent.then_some(parent));
            // An element can name nodes of several modules, each with children of its own.
            let is_child = |id: &NodeId| schema.node(*id).parent == parent;
            let opaque = siblings.opaque.iter().map(|(id, _)| id);
            for id in siblings.selected.iter().chain(opaque).copied().filter(is_child) {
                demand.selected.insert(Some(id));
                demand.visit(schema, id, KeyValues::new());
            }
            let matched = siblings.matches.iter().flat_map(|part| &part.0).map(|(id, _)| *id);
            demand.read.extend(matched.filter(is_child).map(Some));
            for Containment { nodes, inside } in &siblings.contained {
                for id in nodes.iter().map(|(id, _)| *id).filter(is_child) {
                    let keys = schema.keys(id).iter();
                    demand.visit(
                        schema,
                        id,
                        keys.filter_map(|key| Some((*key, inside.required_value(*key)?))).collect(),
                    );
                    pending.push((Some(id), inside));
                }
            }
        }
        demand
    }

    /// Returns the number of elements of the filter.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns the selected part of `tree`. The comparison of a filter element with a container or
    /// list entry counts as a step.
    ///
    /// # Errors
    /// The filter takes more steps than `tree` grants, or the `when` of a default reaches a limit.
    pub(crate) fn select(&self, tree: &mut ReportedTree<'_>) -> Result<Tree, EvaluationError> {
        let (top, seed) = (tree.root(), tree.seed);
        let root = Selection { tree }.children(None, top, &[&self.top])?.unwrap_or_default();
        Ok(Tree { root, seed })
    }
}

/// Builds a subtree filter from its elements, in the order of the document.
pub struct SubtreeBuilder<'s> {
    schema: &'s Schema,
    /// The elements around `current`, with the filter itself first.
    open: Vec<FilterElement>,
    current: FilterElement,
    count: usize,
}

/// A filter element whose end has not been reached yet.
#[derive(Debug, Default)]
struct FilterElement {
    /// The schema nodes that the element can name. The filter itself has none.
    nodes: Vec<NodeId>,
    inside: Siblings,
    has_elements: bool,
    /// The value that the element must have, if it turns out to be a content match node.
    content: Option<Match>,
}

impl<'s> SubtreeBuilder<'s> {
    pub fn new(schema: &'s Schema) -> Self {
        Self { schema, open: Vec::new(), current: FilterElement::default(), count: 0 }
    }

    /// Returns the schema nodes that the innermost open element of the filter can mean, or `None`
    /// if no element is open.
    pub(crate) fn parents(&self) -> Option<&[NodeId]> {
        (!self.open.is_empty()).then_some(&*self.current.nodes)
    }

    /// Begins an element that can mean any of `nodes`. There is at least one.
    pub fn start(&mut self, nodes: Vec<NodeId>) {
        self.child_seen();
        let element = FilterElement { nodes, ..FilterElement::default() };
        self.open.push(std::mem::replace(&mut self.current, element));
    }

    /// Begins the element for a step of a path, with a content match for each of its keys.
    pub fn start_step(&mut self, step: &InstanceStep) {
        self.start(vec![step.node]);

        let Selector::Keys(values) = &step.selector else { return };
        for (key, value) in self.schema.keys(step.node).iter().zip(values) {
            self.start(vec![*key]);
            self.value(vec![(*key, value.clone())]);
            self.end();
        }
    }

    /// Adds a complete element that can mean any of `nodes`, which are anydata or anyxml.
    pub(crate) fn opaque(&mut self, nodes: Vec<NodeId>, element: &AnyElement) {
        self.child_seen();
        self.count = self.count.saturating_add(element.count());
        let (inside, nodes) = (&mut self.current.inside, nodes.into_iter());
        match (element.children.is_empty(), element.has_text()) {
            (true, false) => inside.selected.extend(nodes),
            (true, true) => {
                let xml = element.stored_text();
                inside
                    .matches
                    .push(Match(nodes.map(|id| (id, MatchValue::Xml(xml.clone()))).collect()));
            }
            (false, false) => inside.opaque.extend(nodes.map(|id| (id, element.clone()))),
            (false, true) => inside.idle = true,
        }
    }

    /// Adds an element that names no schema node. If it has a value, it is a content match that
    /// never holds. Otherwise, it selects nothing.
    pub(crate) fn unknown(&mut self, has_value: bool) {
        self.child_seen();
        if has_value {
            self.current.inside.never = true;
        } else {
            self.current.inside.idle = true;
        }
    }

    /// Sets the value of the open element: its canonical form for each node that can have it.
    pub fn value(&mut self, values: Vec<(NodeId, Text)>) {
        let schema = self.schema;
        // The value may be stored as it is written, or in the form of a new value.
        let values = values.into_iter().flat_map(|(id, value)| {
            let other = schema.new_value(id, &value).ok().filter(|it| *it != value);
            [value].into_iter().chain(other).map(move |value| (id, value))
        });
        let wanted = values.map(|(id, value)| {
            let is_leaf_list = matches!(schema.node(id).kind, NodeKind::LeafList(_));
            let item = || MatchValue::Item(schema.leaf_list_key(id, &value));
            (id, if is_leaf_list { item() } else { MatchValue::Leaf(value) })
        });
        self.current.content = Some(Match(wanted.collect()));
    }

    /// Ends the open element. Returns false if that was the filter itself.
    pub fn end(&mut self) -> bool {
        let Some(outer) = self.open.pop() else { return false };
        let element = std::mem::replace(&mut self.current, outer);
        self.current.inside.add(element, self.schema);
        true
    }

    pub fn finish(self) -> Subtree {
        let FilterElement { inside: mut top, has_elements, .. } = self.current;
        top.finish();
        top.selects_parent &= has_elements;
        let matched = top.matches.iter().flat_map(|part| part.0.iter().map(|(id, _)| *id));
        let around = top.contained.iter().flat_map(|part| part.nodes.iter().map(|(id, _)| *id));
        let around = around.chain(top.opaque.iter().map(|(id, _)| *id));
        let named = matched.chain(around).chain(top.selected.iter().copied()).collect();
        Subtree { top, named, count: self.count }
    }

    fn child_seen(&mut self) {
        self.current.has_elements = true;
        self.count = self.count.saturating_add(1);
    }
}

impl Siblings {
    /// Adds a complete element.
    fn add(&mut self, element: FilterElement, schema: &Schema) {
        let FilterElement { nodes, mut inside, has_elements, content } = element;
        match (has_elements, content) {
            (false, None) => self.selected.extend(nodes),
            (false, Some(content)) if content.0.is_empty() => self.never = true,
            (false, Some(content)) => self.matches.push(content),
            // Mixed content is not a valid filter (6.2.5), so it selects nothing.
            (true, Some(_)) => self.idle = true,
            (true, None) => {
                inside.finish();
                let keyed = nodes.into_iter().map(|id| (id, inside.key(schema, id)));
                self.contained.push(Containment { nodes: keyed.collect(), inside });
            }
        }
    }

    /// Completes the siblings after their last element.
    fn finish(&mut self) {
        self.selects_parent = self.selected.is_empty()
            && self.contained.is_empty()
            && self.opaque.is_empty()
            && !self.idle;
        self.selected.sort_unstable();
        self.selected.dedup();
    }

    /// Returns the key of the only entry of list `id` that can match, or `None` if the filter does
    /// not name all keys.
    fn key(&self, schema: &Schema, id: NodeId) -> Option<Key> {
        let NodeKind::List(list) = &schema.node(id).kind else { return None };
        if list.keys.is_empty() {
            return None;
        }
        let values: Option<Vec<Text>> =
            list.keys.iter().map(|key| self.required_value(*key)).collect();
        Some(schema.list_key(id, &values?))
    }

    /// Returns the value that the leaf `id` must have.
    fn required_value(&self, id: NodeId) -> Option<Text> {
        self.matches.iter().find_map(|Match(nodes)| match nodes.as_slice() {
            [(node, MatchValue::Leaf(value))] if *node == id => Some(value.clone()),
            _ => None,
        })
    }

    /// Returns the number of elements that can select something.
    fn count(&self) -> usize {
        self.matches.len() + self.selected.len() + self.contained.len() + self.opaque.len()
    }

    /// Returns whether every content match holds among the children of `node`.
    fn hold(&self, tree: &mut ReportedTree<'_>, node: XpathNode) -> Result<bool, EvaluationError> {
        if self.never {
            return Ok(false);
        }
        for Match(alternatives) in &self.matches {
            let mut holds = false;
            for (id, wanted) in alternatives {
                holds = holds || wanted.is_in(tree, node, *id)?;
            }
            if !holds {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl MatchValue {
    fn is_in(
        &self,
        tree: &mut ReportedTree<'_>,
        parent: XpathNode,
        id: NodeId,
    ) -> Result<bool, EvaluationError> {
        Ok(match self {
            Self::Leaf(wanted) => tree.leaf(parent, id)? == Some(wanted.as_str()),
            Self::Xml(wanted) => any::has_text(tree.stored(parent), id, wanted),
            Self::Item(key) => {
                let child = tree.child(parent, id)?;
                matches!(child, Some(Child::LeafList(items)) if items.get(key).is_some())
            }
        })
    }
}

/// The selected children by their schema node.
type Selected = BTreeMap<NodeId, Child>;

/// The context of a selection.
struct Selection<'t, 's> {
    tree: &'t mut ReportedTree<'s>,
}

impl<'s> Selection<'_, 's> {
    /// Returns the children of `node` that any of `filters` selects, or `None` if there are none.
    /// `parent` is its schema node: a container or list, or `None` for the top level. The recursion
    /// is at most as deep as the schema.
    fn children(
        &mut self,
        parent: Option<NodeId>,
        node: XpathNode,
        filters: &[&Siblings],
    ) -> Result<Option<Container>, EvaluationError> {
        self.tree.steps.take_count(filters.len())?;
        let mut live: Vec<&Siblings> = Vec::new();
        for filter in filters {
            if filter.hold(self.tree, node)? {
                live.push(filter);
            }
        }
        if live.is_empty() {
            return Ok(None);
        }
        if !live.iter().any(|filter| filter.selects_parent) {
            return self.parts(parent, node, &live);
        }
        let own = self.tree.select_content(node)?;
        live.retain(|filter| !filter.selects_parent);
        let below = if self.tree.limits_depth() { self.parts(parent, node, &live)? } else { None };
        Ok(Container::union(own, below, self.tree.steps)?)
    }

    /// Selects children with filters whose content matches hold, and that do not select all of `node`.
    fn parts(
        &mut self,
        parent: Option<NodeId>,
        node: XpathNode,
        live: &[&Siblings],
    ) -> Result<Option<Container>, EvaluationError> {
        self.tree.steps.take_count(live.iter().map(|filter| filter.count()).sum())?;
        let mut out = Selected::new();
        for id in live.iter().flat_map(|filter| &filter.selected) {
            if !out.contains_key(id) {
                out.extend(self.tree.select_child(node, *id)?.map(|child| (*id, child)));
            }
        }
        self.matched(node, live, &mut out)?;
        self.opaque(node, live, &mut out)?;
        let mut inside: BTreeMap<NodeId, Vec<(Option<&Key>, &Siblings)>> = BTreeMap::new();
        for containment in live.iter().flat_map(|filter| &filter.contained) {
            for (id, key) in &containment.nodes {
                inside.entry(*id).or_default().push((key.as_ref(), &containment.inside));
            }
        }
        for (id, filters) in inside {
            if out.contains_key(&id) && !self.tree.limits_depth() {
                continue;
            }
            let some = if let Some(ChildRef::List(list)) = self.tree.stored(node).get(id) {
                let some = self.entries(node, id, list, &filters)?;
                (!some.is_empty()).then_some(Child::List(some))
            } else if let Some(child) = self.tree.enter_container(node, id)? {
                let filters: Vec<_> = filters.into_iter().map(|(_, filter)| filter).collect();
                let some = self.children(Some(id), child, &filters)?;
                self.tree.leave();
                some.map(Child::Container)
            } else {
                None
            };
            let both = Child::union(out.remove(&id), some, self.tree.steps)?;
            out.extend(both.map(|child| (id, child)));
        }
        if out.is_empty() {
            return Ok(None);
        }
        self.add_keys(parent, self.tree.stored(node), &mut out);
        let mut container = ContainerBuilder::default();
        for (id, child) in out {
            container.put(id, child);
        }
        Ok(Some(container.finish()))
    }

    /// Adds the selected parts of anydata and anyxml.
    fn opaque(
        &mut self,
        node: XpathNode,
        live: &[&Siblings],
        out: &mut Selected,
    ) -> Result<(), EvaluationError> {
        let mut by_node: BTreeMap<NodeId, Vec<&AnyElement>> = BTreeMap::new();
        for (id, filter) in live.iter().flat_map(|filter| &filter.opaque) {
            by_node.entry(*id).or_default().push(filter);
        }
        by_node.retain(|id, _| !out.contains_key(id));
        for (id, filters) in by_node {
            if let Some(Child::Any(xml)) = self.tree.select_child(node, id)? {
                let some = any::select(self.tree.schema, &xml, &filters, self.tree.steps)?;
                out.extend(some.map(|xml| (id, Child::Any(xml.into()))));
            }
        }
        Ok(())
    }

    /// Adds the content match nodes themselves, because they are part of the selection.
    fn matched(
        &mut self,
        node: XpathNode,
        live: &[&Siblings],
        out: &mut Selected,
    ) -> Result<(), EvaluationError> {
        let mut items: BTreeMap<NodeId, BTreeSet<&Key>> = BTreeMap::new();
        for (id, wanted) in live.iter().flat_map(|filter| &filter.matches).flat_map(|m| &m.0) {
            match wanted {
                _ if out.contains_key(id) || !wanted.is_in(self.tree, node, *id)? => {}
                MatchValue::Leaf(_) | MatchValue::Xml(_) => {
                    out.extend(self.tree.select_child(node, *id)?.map(|leaf| (*id, leaf)))
                }
                MatchValue::Item(key) => {
                    items.entry(*id).or_default().insert(key);
                }
            }
        }
        for (id, keys) in items {
            if let Some(Child::LeafList(all)) = self.tree.select_child(node, id)? {
                out.insert(id, Child::LeafList(self.items(all.as_ref(), &keys)?));
            }
        }
        Ok(())
    }

    fn items(
        &self,
        all: LeafListRef<'_>,
        keys: &BTreeSet<&Key>,
    ) -> Result<LeafListEntries, Stopped> {
        let mut some = EntriesBuilder::new(all.order(), self.tree.seed);
        self.tree.steps.take_count(keys.len())?;
        for (key, value) in all.with_keys(keys.iter().copied()) {
            some.push(key.clone(), value.into());
        }
        Ok(some.finish())
    }

    /// Returns the entries of a list that any of `filters` selects. Entries with known keys are
    /// looked up. All entries are visited only if a filter does not give all keys.
    fn entries(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        all: ListRef<'s>,
        filters: &[(Option<&Key>, &Siblings)],
    ) -> Result<ListEntries, EvaluationError> {
        let mut keyed: BTreeMap<&Key, Vec<&Siblings>> = BTreeMap::new();
        let mut general: Vec<&Siblings> = Vec::new();
        for (key, filter) in filters {
            match key {
                Some(key) => keyed.entry(key).or_default().push(filter),
                None => general.push(filter),
            }
        }
        let mut some = EntriesBuilder::new(all.order(), self.tree.seed);
        let steps = self.tree.steps;
        let mut add = |key: &'s Key, entry, filters: &[&Siblings]| -> Result<(), EvaluationError> {
            let node = self.tree.enter_entry(parent, id, key, entry);
            if let Some(selected) = self.children(Some(id), node, filters)? {
                some.push(key.clone(), selected);
            }
            self.tree.leave();
            Ok(())
        };
        if general.is_empty() {
            for (key, entry) in all.with_keys(keyed.keys().copied()) {
                add(key, entry, keyed.get(key).map_or(&[], Vec::as_slice))?;
            }
            return Ok(some.finish());
        }
        let general_len = general.len();
        for (key, entry) in all.iter() {
            steps.take(1)?;
            general.truncate(general_len);
            general.extend(keyed.get(key).into_iter().flatten());
            if !general.is_empty() {
                add(key, entry, &general)?;
            }
        }
        Ok(some.finish())
    }

    /// Adds the keys if `entry` is a list entry.
    fn add_keys(&self, parent: Option<NodeId>, entry: ContainerRef<'_>, out: &mut Selected) {
        let Some(NodeKind::List(list)) = parent.map(|id| &self.tree.schema.node(id).kind) else {
            return;
        };
        for key in &list.keys {
            if let Some(child) = entry.get(*key) {
                out.entry(*key).or_insert_with(|| child.to_owned());
            }
        }
    }
}
