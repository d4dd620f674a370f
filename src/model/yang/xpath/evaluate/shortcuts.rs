//! Shortcuts for the most common constraints, which read the stored data without making node-sets. If a
//! shortcut does not apply, for example because a leaf has only a default, the general evaluation follows.

use super::Evaluator;
use super::nodes::{Data, ROOT, XpathNode};
use crate::yang::schema::NodeId;
use crate::yang::tree::ContainerRef;
use crate::yang::xpath::lookup::plain_paths::only_child;
use crate::yang::xpath::syntax::ast::{Axis, CompiledExpression, Expr, LocationStep, Start};

/// The root, a container or a list entry, with its schema node.
type StoredParent<'a> = (Option<NodeId>, ContainerRef<'a>);

impl<'a> Evaluator<'a> {
    /// Returns the stored leaf to which a path like `../a/b` leads, and its value.
    pub(in crate::yang::xpath) fn stored_leaf(
        &self,
        expr: &Expr,
        context: XpathNode,
    ) -> Option<(NodeId, &'a str)> {
        let Expr::Path(path) = expr else { return None };
        let (last, way) = path.steps.split_last().filter(|(last, _)| last.predicates.is_empty())?;
        let (parent, data) = self.stored_parent(&path.start, way, context)?;
        let leaf = self.named_child(parent, last)?;
        Some((leaf, data.leaf(leaf)?))
    }

    /// Returns true if the path of a leafref without predicates leads to the only key of a list, and a
    /// stored entry has this value.
    pub(in crate::yang::xpath) fn has_entry_for(
        &self,
        path: &CompiledExpression,
        from: XpathNode,
    ) -> bool {
        let find = || {
            let (Expr::Path(path), Data::Value(value)) = (&path.root, self.arena.get(from).data)
            else {
                return None;
            };
            let [way @ .., list, key] = path.steps.as_slice() else { return None };
            let (parent, data) = self.stored_parent(&path.start, way, from)?;
            let list = self.named_child(parent, list).filter(|_| list.predicates.is_empty())?;
            let key = self.named_child(Some(list), key)?;
            let entries = data.list(list).filter(|_| self.schema.keys(list) == [key])?;
            Some(entries.get(&self.schema.leaf_list_key(key, value))?.leaf(key)? == value)
        };
        find() == Some(true)
    }

    /// Follows steps that lead up, and then down through stored containers.
    fn stored_parent(
        &self,
        start: &Start,
        steps: &[LocationStep],
        context: XpathNode,
    ) -> Option<StoredParent<'a>> {
        // Only the validation of a configuration sees all stored nodes, and no others.
        if self.rows.is_none() || self.output_of.is_some() || self.is_event {
            return None;
        }
        let mut node = match start {
            Start::Root => ROOT,
            Start::Context => context,
            Start::Expr(..) => return None,
        };
        let mut steps = steps.iter().peekable();
        while steps.next_if(|step| step.is_along(Axis::Parent)).is_some() {
            node = self.arena.parent(node)?;
        }
        let info = self.arena.get(node);
        let Data::Inner(data) = info.data else { return None };
        steps.try_fold((info.schema, data), |(parent, data), step| {
            let child = self.named_child(parent, step).filter(|_| step.predicates.is_empty())?;
            Some((Some(child), data.container(child)?))
        })
    }

    fn named_child(&self, parent: Option<NodeId>, step: &LocationStep) -> Option<NodeId> {
        only_child(self.schema, parent, &step.test).filter(|_| step.axis == Axis::Child)
    }
}
