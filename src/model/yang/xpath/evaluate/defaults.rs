//! Nodes that exist by default, without being stored (RFC 7950, 6.4.1, 7.6.1, 7.7.2 and 7.9.3),
//! and stored nodes that equal their defaults (RFC 6243, 3.2).

use super::axes::NodeVisitor;
use super::nodes::{ChildInstance, ChildSlot};
use super::nodes::{Data, Instance, XpathNode};
use super::{EvaluationError, EvaluationFrame, Evaluator, VisitOutcome};
use crate::yang::origin::{NodeProvenance, NodeStatus};
use crate::yang::schema::{CaseOf, NodeId, NodeKind, OrderedBy, SchemaNode};
use crate::yang::tree::{ChildRef, Container, ContainerRef};
use crate::yang::visibility::Visibility;
use crate::yang::xpath::Defaults;
use std::sync::LazyLock;

/// The content of a non-presence container that is not stored.
pub(in crate::yang) static NOTHING: LazyLock<Container> = LazyLock::new(Container::default);

impl Defaults {
    /// Returns whether an evaluation sees only stored nodes.
    pub(in crate::yang::xpath) fn adds_nothing(self) -> bool {
        matches!(self, Self::Hidden | Self::Trimmed)
    }
}

impl<'a> Evaluator<'a> {
    /// Returns whether the evaluation sees an instance of the child `id`.
    pub(in crate::yang::xpath) fn has_child(
        &mut self,
        parent: XpathNode,
        id: NodeId,
    ) -> Result<bool, EvaluationError> {
        let mut found = self.untrimmed(self.content(parent), id)?.is_some();
        if !found && !self.defaults.adds_nothing() {
            self.each_instance(parent, id, &mut |_, _| {
                found = true;
                Ok(false)
            })?;
        }
        Ok(found)
    }

    /// Returns a stored child, unless `Defaults::Trimmed` hides it.
    #[inline]
    pub(in crate::yang::xpath) fn untrimmed(
        &mut self,
        data: ContainerRef<'a>,
        id: NodeId,
    ) -> Result<Option<ChildRef<'a>>, EvaluationError> {
        let Some(child) = data.get(id) else { return Ok(None) };
        let is_trimmed = self.defaults == Defaults::Trimmed && self.has_only_defaults(id, child)?;
        Ok((!is_trimmed).then_some(child))
    }

    fn has_only_defaults(
        &mut self,
        id: NodeId,
        child: ChildRef<'_>,
    ) -> Result<bool, EvaluationError> {
        self.charge(1)?;
        let node = self.schema.node(id);
        let ChildRef::Container(inner) = child else { return Ok(equals_default(node, child)) };
        if !node.has_defaults || !node.is_non_presence_container() {
            return Ok(false);
        }
        for (id, child) in inner.iter() {
            if !self.has_only_defaults(id, child)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Visits the instances of a child that exist by default. The caller ensures that the child is
    /// not stored.
    pub(in crate::yang::xpath) fn default_instances(
        &mut self,
        frame: &mut EvaluationFrame,
        ChildSlot { parent, data, id }: ChildSlot<'a>,
        visit: NodeVisitor<'_, 'a>,
    ) -> Result<bool, EvaluationError> {
        let schema = self.schema;
        let node = schema.node(id);
        let is_visible = match self.defaults {
            Defaults::Hidden | Defaults::Trimmed => false,
            Defaults::Reported => {
                self.charge(1)?;
                // A plain `<get>` completes the state of an application, and invents no container of it.
                let is_unreported = self.reported_nodes.is_some()
                    && !node.config
                    && node.is_non_presence_container()
                    && node.parent.is_none_or(|parent| schema.node(parent).config);
                (node.config || self.reports_state)
                    && self.may_report_defaults(id)
                    && !is_unreported
            }
            Defaults::OfConfiguration => node.config,
            Defaults::All => true,
        };
        if !is_visible
            || !node.cases.iter().all(|case| self.is_case_in_use(data, *case))
            || !has_defaults_in_use(node, self.provenance_of(parent).child(id, None).status)
        {
            return Ok(true);
        }
        if node.is_non_presence_container() {
            let inner: ContainerRef<'static> = NOTHING.as_ref();
            let child = ChildInstance { id, instance: Instance::Only, data: Data::Inner(inner) };
            return self.default_instance(frame, parent, child, visit);
        }
        for (number, value) in (0..).zip(node.defaults()) {
            let is_entry = matches!(node.kind, NodeKind::LeafList(_));
            let place = if is_entry { Instance::Default(number) } else { Instance::Only };
            if !self.default_instance(
                frame,
                parent,
                ChildInstance { id, instance: place, data: Data::Value(value) },
                visit,
            )? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether a read can find defaults at this node or below it.
    pub(in crate::yang::xpath) fn may_report_defaults(&self, id: NodeId) -> bool {
        self.schema.node(id).has_defaults
            && self.reported_nodes.is_none_or(|nodes| nodes.contains(&id))
    }

    /// Returns the provenance of the root, a container or an entry. The recursion is as deep as the schema.
    pub(in crate::yang::xpath) fn provenance_of(&self, node: XpathNode) -> NodeProvenance<'a> {
        let Some(root) = self.provenance else { return NodeProvenance::default() };
        match self.arena.parent(node).zip(self.arena.get(node).schema) {
            Some((parent, id)) => self.provenance_of(parent).child(id, self.key(node)),
            None => root.own(),
        }
    }

    /// Visits a node that is not stored, if it exists by default.
    fn default_instance(
        &mut self,
        frame: &mut EvaluationFrame,
        parent: XpathNode,
        child: ChildInstance<'a>,
        visit: NodeVisitor<'_, 'a>,
    ) -> Result<bool, EvaluationError> {
        self.emit(frame, parent, child, &mut |this, frame, node| {
            if this.exists_by_default(child.id, node)? {
                visit(this, frame, node)
            } else {
                Ok(VisitOutcome::DROP)
            }
        })
    }

    /// Returns whether the user may read `node`, and its `when` expressions are true (RFC 7950,
    /// 7.21.5). To be reported, a container also needs content.
    fn exists_by_default(&mut self, id: NodeId, node: XpathNode) -> Result<bool, EvaluationError> {
        if self.visibility.is_some_and(|visibility| !self.may_read(visibility, id, node)) {
            return Ok(false);
        }
        if self.defaults != Defaults::Reported {
            return self.whens_hold(id, node);
        }
        // A `when` also sees empty containers, as it does in the validation. It also sees the defaults of
        // hidden nodes, which everybody can find in the schema.
        self.defaults =
            if self.schema.node(id).config { Defaults::OfConfiguration } else { Defaults::All };
        let visibility = self.visibility.take();
        let whens_hold = self.whens_hold(id, node);
        (self.defaults, self.visibility) = (Defaults::Reported, visibility);
        if !whens_hold? {
            return Ok(false);
        }
        for child in self.schema.children(Some(id)) {
            if self.has_child(node, *child)? {
                return Ok(true);
            }
        }
        Ok(self.value(node).is_some())
    }

    fn may_read(&self, visibility: &dyn Visibility, id: NodeId, node: XpathNode) -> bool {
        visibility.for_node(id).unwrap_or_else(|| {
            let entry =
                |at| self.key(at).and(self.arena.get(at).schema).zip(Some(self.content(at)));
            let mut entries: Vec<_> =
                self.arena.ancestors_or_self(node).filter_map(entry).collect();
            entries.reverse();
            let is_item = matches!(self.arena.get(node).instance, Instance::Default(_));
            visibility.is_visible(&entries, id, self.value(node).filter(|_| is_item))
        })
    }

    /// Returns whether the case has nodes, or is the default case of a choice without nodes.
    fn is_case_in_use(&self, data: ContainerRef<'_>, wanted: CaseOf) -> bool {
        let in_choice = |id: NodeId| {
            self.schema.node(id).cases.iter().find(|case| case.choice == wanted.choice)
        };
        match data.iter().find_map(|(id, _)| in_choice(id)) {
            Some(case) => case.case == wanted.case,
            None => {
                let choice = usize::try_from(wanted.choice.0).ok();
                choice
                    .and_then(|at| self.schema.choices.get(at))
                    .is_some_and(|choice| choice.default_case == Some(wanted.case))
            }
        }
    }
}

/// State has its defaults also in an entry that only the device has.
fn has_defaults_in_use(node: &SchemaNode, standing: NodeStatus) -> bool {
    standing == NodeStatus::Configured || standing == NodeStatus::Discovered && !node.config
}

/// Returns whether a stored leaf or leaf-list has exactly the default values of `node`.
pub(crate) fn equals_default(node: &SchemaNode, stored: ChildRef<'_>) -> bool {
    let defaults = || node.defaults().iter().map(|default| &**default);
    match stored {
        ChildRef::Leaf(value) => defaults().eq([value]),
        ChildRef::LeafList(items) if items.len() == defaults().len() => {
            let values = || items.iter().map(|(_, value)| value);
            match items.order() {
                OrderedBy::User => defaults().eq(values()),
                OrderedBy::System => {
                    defaults().all(|default| values().any(|value| value == default))
                }
            }
        }
        ChildRef::LeafList(_) | ChildRef::Container(_) | ChildRef::List(_) | ChildRef::Any(_) => {
            false
        }
    }
}
