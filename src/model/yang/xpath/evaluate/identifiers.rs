//! Finds the node that an instance-identifier names (RFC 7950, 9.13 and RFC 8528, 4).

use super::nodes::{ChildSlot, Data, ROOT, XpathNode};
use super::{EvaluationContext, EvaluationError, EvaluationFrame, Evaluator, VisitOutcome};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, Type, TypeId};
use crate::yang::xpath::syntax::mounted::ParentReference;

impl<'a> Evaluator<'a> {
    /// Returns the node to which the instance-identifier in `node` refers, if it exists. `type_id` is
    /// the type of the value.
    pub(in crate::yang::xpath) fn instance(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        type_id: TypeId,
    ) -> Result<Option<XpathNode>, EvaluationError> {
        let (schema, info) = (self.schema, *self.arena.get(node));
        let (Some(leaf), Data::Value(value)) = (info.schema, info.data) else { return Ok(None) };
        let path_from = |start| schema.instance_path_from(start, leaf, value);
        let Some((point, mount)) = schema.mounts.enclosing(schema, leaf) else {
            return self.descendant_at(frame, ROOT, path_from(None));
        };

        let is_point = |above: &XpathNode| self.arena.get(*above).schema == Some(point);
        let Some(start) = self.arena.ancestors_or_self(node).find(is_point) else {
            return Ok(None);
        };
        if let Some(inside) = self.descendant_at(frame, start, path_from(Some(point)))? {
            return Ok(Some(inside));
        }

        let Some(outside) = self.descendant_at(frame, ROOT, path_from(None))? else {
            return Ok(None);
        };
        for reference in mount.parent_references(schema) {
            if self.is_reached_by(reference, start, outside)? {
                return Ok(Some(outside));
            }
        }
        Ok(self.may_leave_mount(leaf, type_id, value).then_some(outside))
    }

    /// Returns whether a value without an instance in its mounted schema can only be a stored one that
    /// begins at the top level. New values of this kind are refused (`validate/mounted_paths.rs`).
    fn may_leave_mount(&self, leaf: NodeId, type_id: TypeId, value: &str) -> bool {
        let info = self.schema.type_info(type_id);
        let requires_instance = matches!(info, Type::InstanceIdentifier { require_instance: true });

        !self.confines_stored_paths
            && self.schema.node(leaf).config
            && (requires_instance || !self.schema.is_exact_value(leaf, type_id, value))
    }

    /// Returns whether a parent reference makes `target` accessible from the mount point `start`. Only
    /// the ancestors of the target are tested, so the cost does not grow with their lists.
    fn is_reached_by(
        &mut self,
        reference: &'a ParentReference,
        start: XpathNode,
        target: XpathNode,
    ) -> Result<bool, EvaluationError> {
        let ancestors = self.arena.ancestors_or_self(target);
        let mut path: Vec<XpathNode> = ancestors.filter(|node| *node != ROOT).collect();
        path.reverse();
        if !reference.agrees_with(path.iter().filter_map(|node| self.arena.get(*node).schema)) {
            return Ok(false);
        }

        let mut frame = EvaluationFrame::new(&reference.path, start);
        for (step, node) in reference.steps().iter().zip(path) {
            let context = EvaluationContext { node, position: 1, size: 1 };
            for predicate in &step.predicates {
                if !self.holds(&mut frame, predicate, context)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Returns the node at a path that begins below `start`.
    fn descendant_at(
        &mut self,
        frame: &mut EvaluationFrame,
        start: XpathNode,
        path: Option<InstancePath>,
    ) -> Result<Option<XpathNode>, EvaluationError> {
        let Some(path) = path else { return Ok(None) };
        let schema = self.schema;

        let mut node = start;
        for InstanceStep { node: id, selector } in path.0 {
            let key = match &selector {
                Selector::None => None,
                Selector::Keys(values) => Some(schema.list_key(id, values)),
                Selector::Value(value) => Some(schema.leaf_list_key(id, value)),
                Selector::Position(_) => return Ok(None),
            };
            let child = match self.stored_child(node, id, key.as_ref()) {
                None => self.default_child(frame, node, id, &selector)?,
                Some(_) if !self.has_child(node, id)? => None,
                child => child,
            };
            let Some(child) = child else { return Ok(None) };
            node = child;
        }
        Ok(Some(node))
    }

    /// Returns a child that exists by default.
    fn default_child(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        id: NodeId,
        selector: &Selector,
    ) -> Result<Option<XpathNode>, EvaluationError> {
        let Data::Inner(data) = self.arena.get(node).data else { return Ok(None) };
        let mut found = None;
        if data.get(id).is_none() {
            self.default_instances(
                frame,
                ChildSlot { parent: node, data, id },
                &mut |this, _, child| {
                    let is_other = matches!((selector, this.arena.get(child).data),
                    (Selector::Value(value), Data::Value(other)) if value != other);
                    if is_other {
                        return Ok(VisitOutcome::DROP);
                    }
                    found = Some(child);
                    Ok(VisitOutcome { keep: true, stop: true })
                },
            )?;
        }
        Ok(found)
    }
}
