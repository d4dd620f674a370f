//! The rights to invoke actions (RFC 8341, 3.1.3 and 3.4.5), and to read the state of the device.

use super::cursor::RuleCursor;
use super::rights::Rights;
use super::rule::{Access, AccessRule};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{ModuleId, NacmExtension, NodeId, Schema};
use crate::yang::tree::Text;
use std::collections::BTreeSet;

/// The rules that can match an action, in their order.
#[derive(Debug, Default)]
pub(super) struct ActionRules {
    /// The actions of the schema and their ancestors.
    targets: BTreeSet<NodeId>,
    rules: Vec<ActionRule>,
}

#[derive(Debug)]
struct ActionRule {
    permits: bool,
    module: Option<ModuleId>,
    target: Option<NodeId>,
    keys: Vec<(NodeId, Text)>,
}

impl ActionRules {
    pub(super) fn new(schema: &Schema) -> Self {
        let actions = schema.nodes.iter().flat_map(|node| &node.actions);
        let targets = actions.flat_map(|id| schema.ancestors(*id).chain([*id])).collect();
        Self { targets, rules: Vec::new() }
    }

    /// Adds the next rule, if it can match an action. Returns whether it can.
    pub(super) fn add(&mut self, rule: &AccessRule) -> bool {
        let (target, module, permits) = (rule.target(), rule.module, rule.ruling.permits());
        let can_match = rule.covers_actions
            && target.map_or(!self.targets.is_empty(), |target| self.targets.contains(&target));
        if can_match {
            self.rules.push(ActionRule { permits, module, target, keys: rule.path.keys.clone() });
        }
        can_match
    }
}

impl Rights {
    /// Returns whether the user may invoke `action` on an instance. The user must also be permitted
    /// to read this instance and all its ancestors.
    pub fn may_invoke(&self, instance: &InstancePath, action: NodeId) -> bool {
        let schema = &*self.schema;
        if RuleCursor::in_readable(self, instance).is_none() {
            return false;
        }
        let mut keys = Vec::new();
        for step in &instance.0 {
            if let Selector::Keys(values) = &step.selector {
                keys.extend(
                    schema
                        .keys(step.node)
                        .iter()
                        .zip(values)
                        .map(|(key, value)| (*key, schema.folded(*key, value))),
                );
            }
        }
        self.permits_action(action, |rule| rule.keys.iter().all(|key| keys.contains(key)))
    }

    /// Returns the rpcs that the user may not run, and the actions that the user may run on no instance.
    pub fn forbidden_operations(&self) -> BTreeSet<NodeId> {
        let rpcs = self.schema.names.rpcs.iter().filter(|rpc| !self.may_execute(**rpc));
        let actions = self.actions.targets.iter().flat_map(|it| &self.schema.node(*it).actions);
        rpcs.chain(actions.filter(|action| !self.may_invoke_somewhere(**action))).copied().collect()
    }

    fn may_invoke_somewhere(&self, action: NodeId) -> bool {
        let (cursor, above) = (RuleCursor::top(self), || self.schema.ancestors(action));
        let has_entry_rules = above().any(|list| cursor.has_entry_rules(list));
        if !has_entry_rules && above().any(|node| cursor.hides(node)) {
            return false;
        }

        // A denial for some entries leaves the others.
        self.permits_action(action, |rule| rule.permits || rule.keys.is_empty())
    }

    /// Decides by the first rule for an action that `applies` to the instance.
    fn permits_action(&self, action: NodeId, applies: impl Fn(&ActionRule) -> bool) -> bool {
        let schema = &*self.schema;
        let ancestry = || schema.ancestors(action).chain([action]);
        let first = self.actions.rules.iter().find(|rule| {
            rule.module.is_none_or(|module| module == schema.node(action).module)
                && rule.target.is_none_or(|target| ancestry().any(|node| node == target))
                && applies(rule)
        });
        let needs_rule =
            ancestry().any(|node| schema.node(node).nacm == NacmExtension::DefaultDenyAll);
        self.always.or(first.map(|rule| rule.permits)).unwrap_or(self.exec_default && !needs_rule)
    }

    /// Returns whether the user may read the instances of `node` with everything in them, if that is
    /// the same for all these data.
    pub fn may_read_all_of(&self, node: NodeId) -> Option<bool> {
        let (cursor, above) = (RuleCursor::top(self), || self.schema.ancestors(node));
        if above().any(|list| cursor.has_entry_rules(list)) {
            return None;
        }
        if above().any(|node| cursor.hides(node)) {
            Some(false)
        } else {
            cursor.uniform(Access::Read, node)
        }
    }
}
