//! The functions of an evaluator that the validation needs: visit instances, evaluate conditions,
//! and return paths.

use super::defaults::NOTHING;
use super::nodes::ChildSlot;
use super::nodes::{Data, Instance, ROOT, XpathNode};
use super::{EvaluationContext, EvaluationError, EvaluationFrame, Evaluator, VisitOutcome};
use crate::base::limits::XPATH_STEPS_MAX;
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{ChoiceId, NodeId, NodeKind, Type, TypeId};
use crate::yang::tree::{ContainerRef, Key, KeyPath, Text};
use crate::yang::xpath::syntax::ast::CompiledExpression;

/// The steps for finding a list entry by its key.
const STEPS_PER_LOOK_UP: usize = 4;

/// Is called for each instance. It returns whether to continue.
pub(crate) type InstanceVisitor<'v, 'a> =
    &'v mut dyn FnMut(&mut Evaluator<'a>, XpathNode) -> Result<bool, EvaluationError>;

impl EvaluationFrame {
    /// Returns a frame for work outside of an expression.
    fn none() -> Self {
        Self { current: ROOT, module: None, prefixes: None, found: Vec::new(), below: Vec::new() }
    }
}

impl<'a> Evaluator<'a> {
    /// Calls `each` with all instances of a child, including those that exist by default. `each`
    /// must not keep the `XpathNode` of an instance, because it is reused afterwards.
    pub(crate) fn each_instance(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        each: InstanceVisitor<'_, 'a>,
    ) -> Result<(), EvaluationError> {
        let Data::Inner(data) = self.arena.get(parent).data else { return Ok(()) };
        self.instances(
            &mut EvaluationFrame::none(),
            ChildSlot { parent, data, id },
            &mut |this, _, node| {
                let goes_on = each(this, node)?;
                Ok(VisitOutcome { keep: false, stop: !goes_on })
            },
        )?;
        Ok(())
    }

    /// Visits the entry of a list or leaf-list with this key, if it exists.
    pub(crate) fn entry(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        key: &Key,
        each: InstanceVisitor<'_, 'a>,
    ) -> Result<(), EvaluationError> {
        let before = self.arena.len();
        if let Some(node) = self.stored_child(parent, id, Some(key)) {
            self.charge(1)?;
            each(self, node)?;
        }
        self.arena.truncate(before);
        Ok(())
    }

    /// Returns the content of the root, a container or a list entry. For other nodes, it is empty.
    pub(crate) fn content(&self, node: XpathNode) -> ContainerRef<'a> {
        let Data::Inner(data) = self.arena.get(node).data else { return NOTHING.as_ref() };
        data
    }

    /// Returns the value of a leaf or leaf-list entry.
    pub(crate) fn value(&self, node: XpathNode) -> Option<&'a str> {
        let Data::Value(value) = self.arena.get(node).data else { return None };
        Some(value)
    }

    /// Returns the key of a stored entry.
    pub(crate) fn key(&self, node: XpathNode) -> Option<&'a Key> {
        let Instance::Entry(key) = self.arena.get(node).instance else { return None };
        Some(key)
    }

    /// Returns whether the expression is true for `context`. It may take as many steps as are left,
    /// up to the limit for one expression.
    pub(crate) fn holds_at(
        &mut self,
        compiled: &'a CompiledExpression,
        context: XpathNode,
    ) -> Result<bool, EvaluationError> {
        self.limited(|this| {
            let mut frame = EvaluationFrame::new(compiled, context);
            let context = EvaluationContext { node: context, position: 1, size: 1 };
            this.boolean(&mut frame, &compiled.root, context)
        })
    }

    /// Returns whether all `when` expressions of `id` are true for its instance `node`.
    pub(crate) fn whens_hold(
        &mut self,
        id: NodeId,
        node: XpathNode,
    ) -> Result<bool, EvaluationError> {
        for (up, when) in self.schema.expressions().whens(id) {
            let context = self.arena.ancestors_or_self(node).nth(usize::from(*up));
            if !self.holds_at(when, context.unwrap_or(ROOT))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether all `when` expressions of a missing child would be true if it existed. They
    /// are evaluated on a temporary node without value and children (RFC 7950, 7.21.5).
    pub(crate) fn whens_would_hold(
        &mut self,
        parent: XpathNode,
        id: NodeId,
    ) -> Result<bool, EvaluationError> {
        if self.schema.expressions().whens(id).is_empty() {
            return Ok(true);
        }
        let data = match self.schema.node(id).kind {
            NodeKind::Leaf(_) | NodeKind::LeafList(_) => Data::Value(""),
            NodeKind::Container { .. }
            | NodeKind::List(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => Data::Inner(NOTHING.as_ref()),
        };
        let before = self.arena.len();
        let dummy = self.arena.push(parent, id, Instance::Only, data);
        let hold = self.whens_hold(id, dummy);
        self.arena.truncate(before);
        hold
    }

    /// Returns the container or entry at a path. Those that are missing are taken to be empty.
    pub(crate) fn node_or_dummy_at(&mut self, path: &KeyPath) -> XpathNode {
        let mut node = ROOT;
        for (id, key) in &path.0 {
            node = self.stored_child(node, *id, key.as_ref()).unwrap_or_else(|| {
                self.arena.push(node, *id, Instance::Only, Data::Inner(NOTHING.as_ref()))
            });
        }
        node
    }

    /// Returns whether all `when` expressions of a choice are true. `parent` is the node that
    /// contains the choice.
    pub(crate) fn choice_whens_hold(
        &mut self,
        choice: ChoiceId,
        parent: XpathNode,
    ) -> Result<bool, EvaluationError> {
        for when in self.schema.expressions().choice_whens(choice) {
            if !self.holds_at(when, parent)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns true if a leafref or instance-identifier refers to an existing node, or if it need
    /// not do so (RFC 7950, 9.9.3 and 9.13). For a union, one member type that accepts the value is
    /// enough.
    pub(crate) fn refers_to_something(
        &mut self,
        node: XpathNode,
        type_id: TypeId,
    ) -> Result<bool, EvaluationError> {
        let info = *self.arena.get(node);
        let (Some(id), Data::Value(value)) = (info.schema, info.data) else { return Ok(true) };
        let schema = self.schema;
        match schema.type_info(type_id) {
            Type::Leafref { require_instance: true, .. } => {
                let Some(path) = schema.expressions().leafref(type_id) else { return Ok(false) };
                if schema.expressions().is_plain_leafref(type_id) && self.has_entry_for(path, node)
                {
                    return self.charge(path.steps + STEPS_PER_LOOK_UP).map(|()| true);
                }
                self.holds_at(path, node)
            }
            Type::InstanceIdentifier { require_instance: true } => self.limited(|this| {
                let found = this.instance(&mut EvaluationFrame::none(), node, type_id)?;
                Ok(found.is_some())
            }),
            Type::Union(members) => {
                for member in members {
                    if schema.is_value(id, *member, value)
                        && self.refers_to_something(node, *member)?
                    {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Type::Leafref { .. }
            | Type::InstanceIdentifier { .. }
            | Type::Boolean
            | Type::Empty
            | Type::Int { .. }
            | Type::Uint { .. }
            | Type::Decimal64 { .. }
            | Type::String { .. }
            | Type::Binary { .. }
            | Type::Enumeration(_)
            | Type::Bits(_)
            | Type::Identityref(_)
            | Type::Foreign { .. } => Ok(true),
        }
    }

    /// Gives the node another value, and then calls `refers_to_something`.
    pub(crate) fn would_refer(
        &mut self,
        node: XpathNode,
        type_id: TypeId,
        value: &'a str,
    ) -> Result<bool, EvaluationError> {
        self.arena.set_value(node, value);
        self.refers_to_something(node, type_id)
    }

    /// Runs a computation within the limits for one expression, and then removes the nodes that it
    /// visited.
    fn limited<T>(
        &mut self,
        what: impl FnOnce(&mut Self) -> Result<T, EvaluationError>,
    ) -> Result<T, EvaluationError> {
        let (all, depth, before) = (self.steps_left, self.depth, self.arena.len());
        let granted = all.min(XPATH_STEPS_MAX);
        self.steps_left = granted;
        let result = what(self);
        self.steps_left = all - (granted - self.steps_left);
        self.depth = depth;
        self.arena.truncate(before);
        result
    }

    /// Sets the number of steps that all expressions together may take.
    pub(crate) fn grant(&mut self, steps: u64) {
        self.steps_left = steps;
    }

    /// Returns how many of the granted steps are left.
    pub(crate) fn steps_left(&self) -> u64 {
        self.steps_left
    }

    /// Returns the path of a node for use in errors.
    pub(crate) fn path_of(&self, node: XpathNode) -> InstancePath {
        let mut steps: Vec<InstanceStep> = self
            .arena
            .ancestors_or_self(node)
            .filter_map(|at| {
                let info = self.arena.get(at);
                let id = info.schema?;
                let selector = match (info.data, &self.schema.node(id).kind) {
                    (Data::Inner(entry), NodeKind::List(list)) => {
                        let value = |key: &NodeId| entry.leaf(*key).map(Text::new);
                        Selector::Keys(list.keys.iter().filter_map(value).collect())
                    }
                    (Data::Value(value), NodeKind::LeafList(_)) => {
                        Selector::Value(Text::new(value))
                    }
                    (_, _) => Selector::None,
                };
                Some(InstanceStep { node: id, selector })
            })
            .collect();
        steps.reverse();
        InstancePath(steps)
    }

    /// Returns the path of a node for use with trees.
    pub(crate) fn key_path_of(&self, node: XpathNode) -> KeyPath {
        let up = self.arena.ancestors_or_self(node);
        let mut steps: Vec<_> =
            up.filter_map(|at| Some((self.arena.get(at).schema?, self.key(at).cloned()))).collect();
        steps.reverse();
        KeyPath(steps)
    }
}
