//! The parameters of `<get-data>` that narrow what a filter has selected (RFC 8526, 3.1.1).
//!
//! Where the RFC leaves a choice:
//! - Without a filter, the top-level nodes are the selected ones.
//! - A list entry always has its keys, also at the last level of `max-depth`.
//! - A non-presence container has no origin of its own. At the last level of `max-depth`, it counts with
//!   the origin that it inherits in the reply.

use super::{EvaluationError, ROOT, ReportedTree, XpathNode};
use crate::yang::origin::DataOrigin;
use crate::yang::schema::NodeId;
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::{Child, ChildRef, Container, EntriesBuilder};

/// The conditions for the nodes of a reply. `None` permits all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Narrowing {
    /// The value of `config` that the nodes must have.
    pub config: Option<bool>,
    pub origins: Option<OriginFilter>,
    /// The number of levels, beginning with each selected node.
    pub depth: Option<u16>,
}

/// Says for each of `DataOrigin::ALL` whether configuration nodes may have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OriginFilter(pub [(DataOrigin, bool); 6]);

/// The levels that are left, including that of the current node. `None` stands for all.
type Levels = Option<u16>;

impl<'a> ReportedTree<'a> {
    /// Returns the tree with these conditions for everything that a filter selects.
    pub(crate) fn narrowed(self, narrowing: Narrowing) -> Self {
        Self { narrowing, ..self }
    }

    /// Returns true if a selected node may lack descendants that are selected, too.
    pub(crate) fn limits_depth(&self) -> bool {
        self.narrowing.depth.is_some()
    }

    /// Returns the content of a selected container or list entry, or of the root. Returns `None` if the
    /// narrowing leaves nothing of it.
    pub(crate) fn select_content(
        &mut self,
        node: XpathNode,
    ) -> Result<Option<Container>, EvaluationError> {
        if self.narrowing == Narrowing::default() {
            return self.content(node).map(Some);
        }
        let root_level = u16::from(node == ROOT);
        self.narrow_content(
            node,
            self.narrowing.depth.map(|depth| depth.saturating_add(root_level)),
        )
    }

    /// Returns the selected child `id`, unless the narrowing leaves nothing of it.
    pub(crate) fn select_child(
        &mut self,
        parent: XpathNode,
        id: NodeId,
    ) -> Result<Option<Child>, EvaluationError> {
        if self.narrowing == Narrowing::default() {
            return self.child(parent, id);
        }
        self.narrow_child(parent, id, self.narrowing.depth)
    }

    /// The recursion is at most as deep as the schema.
    fn narrow_child(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        levels: Levels,
    ) -> Result<Option<Child>, EvaluationError> {
        let (node, stored) = (self.schema.node(id), self.stored(parent).get(id));
        let is_value = node.type_id().is_some() || matches!(stored, Some(ChildRef::Any(_)));
        let is_uniform = !node.config || self.narrowing.origins.is_none() && !self.has_state(id);
        let origin = stored.map_or(DataOrigin::Default, |_| {
            self.evaluator.provenance_of(parent).child(id, None).origin
        });
        if (is_value || is_uniform) && !self.matches(id, origin) {
            return Ok(None);
        }
        if is_value || is_uniform && levels.is_none() {
            return self.child(parent, id);
        }
        if let Some(ChildRef::List(list)) = stored {
            let mut entries = EntriesBuilder::new(list.order(), self.seed);
            for (key, entry) in list.iter() {
                let entry = self.enter_entry(parent, id, key, entry);
                if let Some(content) = self.narrow_content(entry, levels)? {
                    entries.push(key.clone(), content);
                }
                self.leave();
            }
            return Ok(Some(entries.finish()).filter(|it| !it.is_empty()).map(Child::List));
        }
        let Some(container) = self.enter_container(parent, id)? else { return Ok(None) };
        let content = self.narrow_content(container, levels)?;
        self.leave();
        Ok(content.map(Child::Container))
    }

    fn narrow_content(
        &mut self,
        node: XpathNode,
        levels: Levels,
    ) -> Result<Option<Container>, EvaluationError> {
        let (schema, stored) = (self.schema, self.stored(node));
        let (owner, is_last) = (self.evaluator.arena.get(node).schema, levels == Some(1));
        let children = if is_last { &[] } else { schema.children(owner) };
        self.steps.take_count(children.len().saturating_add(1))?;
        let mut is_kept = owner.is_some_and(|owner| {
            let is_implied = schema.node(owner).is_non_presence_container();
            (is_last || !is_implied)
                && self.matches(owner, self.evaluator.provenance_of(node).origin)
        });
        let mut content = ContainerBuilder::default();
        let keys = owner.map_or(&[][..], |owner| schema.keys(owner));
        for (key, value) in stored.iter().filter(|(id, _)| keys.contains(id)) {
            content.put(key, value.to_owned());
        }
        for id in children.iter().filter(|id| !keys.contains(id)) {
            if let Some(child) =
                self.narrow_child(node, *id, levels.map(|it| it.saturating_sub(1)))?
            {
                content.put(*id, child);
                is_kept = true;
            }
        }
        Ok(is_kept.then(|| content.finish()))
    }

    /// Returns whether an instance passes the filters for `config` and for origins.
    fn matches(&self, id: NodeId, origin: DataOrigin) -> bool {
        let is_config = self.schema.node(id).config;
        let has_origin = |wanted: OriginFilter| wanted.0.contains(&(origin, true));
        self.narrowing.config.is_none_or(|wanted| wanted == is_config)
            && (!is_config || self.narrowing.origins.is_none_or(has_origin))
    }

    /// Returns whether the schema has state data in this node.
    fn has_state(&mut self, id: NodeId) -> bool {
        if let Some(known) = self.with_state.get(&id) {
            return *known;
        }
        let node = self.schema.node(id);
        let has_state = !node.config || node.children.iter().any(|child| self.has_state(*child));
        self.with_state.insert(id, has_state);
        has_state
    }
}
