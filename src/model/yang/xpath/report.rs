//! A tree as a read reports it: with or without default values (RFC 6243, 3).
//!
//! Where the RFC leaves a choice:
//! - State that no application provides gets its defaults only with `report-all` or
//!   `report-all-tagged`. A state leaf that has its default value is tagged in the latter, and left
//!   out in `trim`.
//! - `trim` leaves a leaf-list out only if all of it equals its defaults. Otherwise the reply would
//!   mean other data.
//! - A non-presence container is reported only if something in it is reported.
//! - Filters see default values, but not the attribute `default`.

mod influences;
mod narrowing;
mod switched;

pub use influences::Influences;
pub use narrowing::{Narrowing, OriginFilter};
pub use switched::{Baseline, DefaultSearch};

use super::Defaults;
use super::evaluate::defaults::{NOTHING, equals_default};
use super::evaluate::nodes::{Data, Instance, ROOT, XpathNode};
use super::evaluate::{EvaluationError, Evaluator};
use super::syntax::ast::CompiledExpression;
use crate::base::steps::Steps;
use crate::yang::origin::Provenance;
use crate::yang::print::{Annotations, LateDefaults};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, EntriesBuilder, Key, LeafListEntries, Seed, Tree,
};
use crate::yang::visibility::Visibility;
use std::collections::{BTreeMap, BTreeSet};

/// A tree in a retrieval mode. Filters walk through it, because defaults are handled before them
/// (RFC 6243, 4.5.1). Only the requested parts are computed, and parts without defaults in their
/// schema are shared with the stored tree. So are lists whose entries all get the same defaults: the
/// printer adds these.
///
/// The methods fail if the steps are used up, or if a `when` expression reaches a limit.
pub struct ReportedTree<'a> {
    pub schema: &'a Schema,
    pub(crate) seed: Seed,
    pub steps: &'a Steps<'a>,
    pub(super) evaluator: Evaluator<'a>,
    mode: RetrievalMode,
    /// The defaults that the returned parts lack.
    pub late: LateDefaults,
    /// The results of `prints_defaults`.
    printed: BTreeMap<NodeId, bool>,
    /// `None` unless this is the operational datastore.
    origins: Option<Origins>,
    narrowing: Narrowing,
    /// The results of `has_state`.
    with_state: BTreeMap<NodeId, bool>,
}

/// The parameter `with-origin` for the operational datastore (RFC 8526, 3.1.1.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origins {
    Hidden,
    Shown,
}

/// The value of the parameter `with-defaults` (RFC 6243, 3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RetrievalMode {
    /// The stored data. This is the basic mode.
    #[default]
    Explicit,
    /// The stored data and the defaults in use.
    ReportAll,
    /// Like `ReportAll`, but the defaults have the attribute `default`.
    ReportAllTagged,
    /// The stored data that differ from their defaults.
    Trim,
}

impl<'a> ReportedTree<'a> {
    /// Returns `tree` in `mode`. No node is added that `visibility` hides.
    pub fn new(
        schema: &'a Schema,
        tree: &'a Tree,
        mode: RetrievalMode,
        visibility: Option<&'a dyn Visibility>,
        steps: &'a Steps<'a>,
    ) -> Self {
        let defaults = match mode {
            RetrievalMode::Explicit => Defaults::Hidden,
            RetrievalMode::ReportAll | RetrievalMode::ReportAllTagged => Defaults::Reported,
            RetrievalMode::Trim => Defaults::Trimmed,
        };
        let mut evaluator = Evaluator::new(schema, tree.root.as_ref(), defaults).stoppable(steps);
        evaluator.visibility = visibility;
        evaluator.grant(u64::MAX);
        let (late, printed, narrowing, with_state) = Default::default();
        Self {
            schema,
            seed: tree.seed,
            steps,
            evaluator,
            mode,
            late,
            printed,
            origins: None,
            narrowing,
            with_state,
        }
    }

    /// Returns the tree with these origins, and without defaults in the data that are not configured.
    pub(crate) fn with_provenance(mut self, provenance: &'a Provenance) -> Self {
        self.evaluator.provenance = Some(provenance).filter(|it| !it.children.is_empty());
        self
    }

    /// Adds the defaults of state data, too (RFC 6243, 2.3.1).
    pub(crate) fn with_state_defaults(mut self) -> Self {
        self.evaluator.reports_state = true;
        self
    }

    /// Adds to the stored data only the defaults of these nodes, which include their ancestors.
    pub(crate) fn with_defaults_of(mut self, nodes: &'a BTreeSet<NodeId>) -> Self {
        self.mode = RetrievalMode::ReportAll;
        self.evaluator.defaults = Defaults::Reported;
        self.evaluator.reported_nodes = Some(nodes);
        self.with_state_defaults()
    }

    /// Returns the tree as the operational datastore. It has the values in use, so there is no mode
    /// `explicit`, and each value that equals its default counts as one (RFC 8526, 3.1.1.2).
    pub(crate) fn operational(mut self, origins: Origins) -> Self {
        if self.mode == RetrievalMode::Explicit {
            (self.mode, self.evaluator.defaults) = (RetrievalMode::ReportAll, Defaults::Reported);
        }
        Self { origins: Some(origins), ..self }
    }

    /// Returns `tree` as it is stored.
    pub fn explicit(schema: &'a Schema, tree: &'a Tree, steps: &'a Steps<'a>) -> Self {
        Self::new(schema, tree, RetrievalMode::Explicit, None, steps)
    }

    /// Returns the complete tree.
    pub(crate) fn unfiltered(&mut self) -> Result<Tree, EvaluationError> {
        Ok(Tree { root: self.select_content(ROOT)?.unwrap_or_default(), seed: self.seed })
    }

    /// Returns whether an expression is true for this tree, which contains a notification.
    pub(crate) fn holds_for_event(
        &mut self,
        expression: &'a CompiledExpression,
    ) -> Result<bool, EvaluationError> {
        self.evaluator.is_event = true;
        self.evaluator.holds_at(expression, ROOT)
    }

    /// Returns the parent of the top-level nodes.
    pub fn root(&self) -> XpathNode {
        ROOT
    }

    /// Returns the stored children of a node. Its list entries and keys are the same in every mode.
    pub fn stored(&self, node: XpathNode) -> ContainerRef<'a> {
        self.evaluator.content(node)
    }

    /// Returns the child `id`, if it is a container that is stored or exists by default.
    pub fn enter_container(
        &mut self,
        parent: XpathNode,
        id: NodeId,
    ) -> Result<Option<XpathNode>, EvaluationError> {
        let is_implied = self.schema.node(id).is_non_presence_container();
        let data: ContainerRef<'_> = match self.evaluator.untrimmed(self.stored(parent), id)? {
            Some(ChildRef::Container(data)) => data,
            None if is_implied && self.evaluator.has_child(parent, id)? => NOTHING.as_ref(),
            Some(_) | None => return Ok(None),
        };
        Ok(Some(self.evaluator.arena.push(parent, id, Instance::Only, Data::Inner(data))))
    }

    /// Returns the node of a stored entry of the list `id`.
    pub fn enter_entry(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        key: &'a Key,
        entry: ContainerRef<'a>,
    ) -> XpathNode {
        self.evaluator.arena.push(parent, id, Instance::Entry(key), Data::Inner(entry))
    }

    /// Frees the node that was entered last.
    pub fn leave(&mut self) {
        let arena = &mut self.evaluator.arena;
        arena.truncate(arena.len() - 1);
    }

    /// Returns the value of the leaf `id`, without a tag.
    pub fn leaf(
        &mut self,
        parent: XpathNode,
        id: NodeId,
    ) -> Result<Option<&'a str>, EvaluationError> {
        if self.is_as_stored(Some(id)) {
            return Ok(self.stored(parent).leaf(id));
        }
        Ok(self.values(parent, id)?.pop())
    }

    /// Returns everything in the root, a container or a list entry. The recursion is at most as deep
    /// as the schema.
    pub fn content(&mut self, node: XpathNode) -> Result<Container, EvaluationError> {
        let (owner, data) = (self.evaluator.arena.get(node).schema, self.stored(node));
        if self.is_as_stored(owner) {
            return Ok(data.to_owned());
        }
        let children = self.schema.children(owner);
        self.steps.take_count(children.len())?;
        let mut content = ContainerBuilder::default();
        let mut stored = data.iter().peekable();
        for id in children {
            let stored = stored.next_if(|(next, _)| next == id).map(|(_, child)| child);
            if let Some(child) = self.report(node, *id, stored)? {
                content.put(*id, child);
            }
        }
        Ok(content.finish())
    }

    /// Computes the defaults for all entries of a list, if they are the same. That pays for many entries.
    pub fn share_defaults(
        &mut self,
        parent: XpathNode,
        list: NodeId,
    ) -> Result<(), EvaluationError> {
        if self.mode == RetrievalMode::ReportAll && !self.is_as_stored(Some(list)) {
            self.prints_defaults(parent, list)?;
        }
        Ok(())
    }

    /// Returns the content of a list entry, and the defaults that a printer must add to it.
    pub fn entry_content(
        &mut self,
        entry: XpathNode,
        list: NodeId,
    ) -> Result<(Container, Option<Container>), EvaluationError> {
        match self.late.for_node(list) {
            Some(defaults) => Ok((self.stored(entry).to_owned(), Some(defaults.to_owned()))),
            None => Ok((self.content(entry)?, None)),
        }
    }

    /// Returns the child `id` with everything in it.
    pub(crate) fn child(
        &mut self,
        parent: XpathNode,
        id: NodeId,
    ) -> Result<Option<Child>, EvaluationError> {
        self.report(parent, id, self.stored(parent).get(id))
    }

    /// Returns true if the mode changes nothing in this schema node. `None` is the root.
    fn is_as_stored(&self, id: Option<NodeId>) -> bool {
        self.mode == RetrievalMode::Explicit
            || id.is_some_and(|id| !self.evaluator.may_report_defaults(id))
    }

    fn report(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        stored: Option<ChildRef<'a>>,
    ) -> Result<Option<Child>, EvaluationError> {
        if self.is_as_stored(Some(id)) {
            return Ok(stored.map(ChildRef::to_owned));
        }
        if self.schema.type_of(id).is_some() {
            return self.report_values(parent, id, stored);
        }
        if let Some(ChildRef::List(list)) = stored {
            let tags_stored = self.mode == RetrievalMode::ReportAllTagged && self.origins.is_some();
            if self.mode != RetrievalMode::Trim
                && !tags_stored
                && self.evaluator.provenance_of(parent).is_uniform_in(id)
                && self.prints_defaults(parent, id)?
            {
                let mut list = list.to_owned();
                self.late.add_to(&mut list);
                return Ok(Some(Child::List(list)));
            }
            let mut entries = EntriesBuilder::new(list.order(), self.seed);
            for (key, entry) in list.iter() {
                let node = self.enter_entry(parent, id, key, entry);
                entries.push(key.clone(), self.content(node)?);
                self.leave();
            }
            return Ok(Some(Child::List(entries.finish())));
        }
        let Some(node) = self.enter_container(parent, id)? else { return Ok(None) };
        let content = self.content(node)?;
        self.leave();
        Ok(Some(Child::Container(content)))
    }

    /// Returns whether all instances of a list or container get the same defaults, whatever they
    /// contain. Then `late` has these defaults.
    fn prints_defaults(&mut self, parent: XpathNode, id: NodeId) -> Result<bool, EvaluationError> {
        if let Some(known) = self.printed.get(&id) {
            return Ok(*known);
        }
        let (schema, visibility) = (self.schema, self.evaluator.visibility);
        let empty =
            self.evaluator.arena.push(parent, id, Instance::Only, Data::Inner(NOTHING.as_ref()));
        self.steps.take_count(schema.children(Some(id)).len())?;
        let mut is_same = true;
        for child in schema.children(Some(id)).iter().filter(|it| schema.node(**it).has_defaults) {
            let node = schema.node(*child);
            if self.is_as_stored(Some(*child))
                || !node.config
                    && self.mode == RetrievalMode::ReportAll
                    && !self.evaluator.reports_state
            {
                continue;
            }
            let has_values = node.type_id().is_some();
            let is_implied = has_values || node.is_non_presence_container();
            is_same = is_same
                && (node.config || self.mode == RetrievalMode::ReportAll)
                && (!is_implied || node.cases.is_empty() && node.whens.is_empty())
                && visibility.is_none_or(|visibility| visibility.for_node(*child).is_some())
                && (has_values || self.prints_defaults(empty, *child)?);
        }
        if is_same {
            let content = self.content(empty)?;
            self.late.set(id, content);
        }
        self.leave();
        self.printed.insert(id, is_same);
        Ok(is_same)
    }

    /// Returns a leaf or leaf-list that has defaults.
    fn report_values(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        stored: Option<ChildRef<'a>>,
    ) -> Result<Option<Child>, EvaluationError> {
        let node = self.schema.node(id);
        if let Some(stored) = stored.filter(|stored| !equals_default(node, *stored)) {
            return Ok(Some(stored.to_owned()));
        }
        let is_set_by_client = stored.is_some() && node.config && self.origins.is_none();
        let is_tagged = self.mode == RetrievalMode::ReportAllTagged && !is_set_by_client;
        let has_default_origin =
            self.origins == Some(Origins::Shown) && stored.is_none() && node.config;
        let text = |value: &str| Annotations { is_tagged, has_default_origin }.on(value);
        let values = self.values(parent, id)?;
        let Some(first) = values.first() else { return Ok(None) };
        let Some(elements) = node.elements() else { return Ok(Some(Child::Leaf(text(first)))) };
        let mut items = LeafListEntries::new(elements.order, self.seed);
        for value in values {
            items.insert(self.schema.leaf_list_key(id, value), text(value));
        }
        Ok(Some(Child::LeafList(items)))
    }

    /// Returns the values of a leaf or leaf-list, as an expression sees them.
    fn values(&mut self, parent: XpathNode, id: NodeId) -> Result<Vec<&'a str>, EvaluationError> {
        let mut values = Vec::new();
        self.evaluator.each_instance(parent, id, &mut |evaluator, node| {
            values.extend(evaluator.value(node));
            Ok(true)
        })?;
        Ok(values)
    }
}
