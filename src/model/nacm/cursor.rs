//! The rights at one place of a data tree, where rules for list entries may apply.

use super::rights::Rights;
use super::rule::{Access, AccessRule, Permission, Ruling};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ContainerRef, Text};
use crate::yang::visibility::Visibility;

/// A place in a walk through data: the list entries that were entered, and the rules that name them.
pub(super) struct RuleCursor<'r> {
    rights: &'r Rights,
    /// The key leafs of these entries, with their values. A leaf-list is its own key.
    keys: Vec<(NodeId, Text)>,
    rules: Vec<&'r AccessRule>,
    /// A buffer for look-ups.
    values: Vec<Text>,
}

/// The state before an entry was entered.
#[derive(Clone, Copy)]
pub(super) struct Outside {
    keys: usize,
    rules: usize,
}

/// Returns the values of the keys of a list entry.
pub(super) fn key_values<'a>(
    schema: &'a Schema,
    list: NodeId,
    entry: ContainerRef<'a>,
) -> impl Iterator<Item = &'a str> {
    schema.keys(list).iter().filter_map(move |key| entry.leaf(*key))
}

impl<'r> RuleCursor<'r> {
    pub(super) fn top(rights: &'r Rights) -> Self {
        Self { rights, keys: Vec::new(), rules: Vec::new(), values: Vec::new() }
    }

    /// Returns the place in an instance, if the user may read it and all its ancestors.
    pub(super) fn in_readable(rights: &'r Rights, instance: &InstancePath) -> Option<Self> {
        let mut cursor = Self::top(rights);
        let is_readable = instance.0.iter().all(|step| {
            cursor.enter_selected(step.node, &step.selector);
            !cursor.hides(step.node) && cursor.may(Access::Read, step.node)
        });
        is_readable.then_some(cursor)
    }

    /// Enters the entry of a list or leaf-list with these key values.
    pub(super) fn enter<'v>(
        &mut self,
        list: NodeId,
        values: impl IntoIterator<Item = &'v str>,
    ) -> Outside {
        let outside = Outside { keys: self.keys.len(), rules: self.rules.len() };
        if self.rights.entry_rules.is_empty() {
            return outside;
        }
        let leafs = self.rights.schema.keys(list).iter().copied().chain([list]);
        self.keys.extend(
            leafs.zip(values).map(|(leaf, value)| (leaf, self.rights.schema.folded(leaf, value))),
        );
        for (leafs, by_values) in self.rights.entry_rules.get(&list).into_iter().flatten() {
            let named = self.keys.iter().filter(|(leaf, _)| leafs.contains(leaf));
            self.values.clear();
            self.values.extend(named.map(|(_, value)| value.clone()));
            self.rules.extend(by_values.get(&self.values).into_iter().flatten());
        }
        outside
    }

    /// Enters the instance that a step of a path selects.
    pub(super) fn enter_selected(&mut self, node: NodeId, selector: &Selector) -> Outside {
        let values = match selector {
            Selector::Keys(values) => values.as_slice(),
            Selector::Value(value) => std::slice::from_ref(value),
            Selector::None | Selector::Position(_) => &[],
        };
        self.enter(node, values.iter().map(Text::as_str))
    }

    pub(super) fn leave(&mut self, outside: Outside) {
        self.keys.truncate(outside.keys);
        self.rules.truncate(outside.rules);
    }

    fn rules_for(&self, access: Access) -> impl Iterator<Item = &AccessRule> {
        self.rules.iter().copied().filter(move |rule| *access.among(&rule.accesses))
    }

    /// Returns whether the path of the rule ends at this node or above it.
    fn covers(&self, rule: &AccessRule, node: NodeId) -> bool {
        let mut ancestry = [node].into_iter().chain(self.rights.schema.ancestors(node));
        ancestry.any(|above| Some(above) == rule.target())
    }

    /// Returns the result for the instance of `node` at this place.
    pub(super) fn permission(&self, access: Access, node: NodeId) -> Permission {
        self.ruling(access, node).permission
    }

    /// Returns the permission for the instance of `node`, with the position of its rule.
    pub(super) fn ruling(&self, access: Access, node: NodeId) -> Ruling {
        let matches = |rule: &&AccessRule| {
            rule.module.is_none_or(|module| module == self.rights.schema.node(node).module)
                && self.covers(rule, node)
        };
        let rulings = self.rules_for(access).filter(matches).map(|rule| rule.ruling);
        rulings.fold(self.rights.on_node(access, node).own, Ord::min)
    }

    pub(super) fn may(&self, access: Access, node: NodeId) -> bool {
        self.permission(access, node) == Permission::Permitted
    }

    /// Returns whether the instance is hidden with everything in it, whatever other rules permit
    /// there. A list entry is also hidden if one of its keys is.
    pub(super) fn hides(&self, node: NodeId) -> bool {
        let mut nodes = [&node].into_iter().chain(self.rights.schema.keys(node));
        nodes.any(|node| self.permission(Access::Read, *node) == Permission::Denied)
    }

    /// Returns whether a rule names an entry of this list or leaf-list.
    pub(super) fn has_entry_rules(&self, list: NodeId) -> bool {
        self.rights.entry_rules.contains_key(&list)
    }

    /// Returns the result for all instances of `node` at this place and their descendants, if it is
    /// known to be the same.
    pub(super) fn uniform(&self, access: Access, node: NodeId) -> Option<bool> {
        self.rights.on_node(access, node).uniform.filter(|result| self.agree(access, node, *result))
    }

    /// Returns the result for the entered instance and its descendants, if it is known to be the same.
    pub(super) fn uniform_in_entry(&self, access: Access, node: NodeId) -> Option<bool> {
        let uniform = self.rights.on_node(access, node).uniform_in_entry;
        uniform.filter(|result| self.agree(access, node, *result))
    }

    fn agree(&self, access: Access, node: NodeId, result: bool) -> bool {
        let mut others = self.rules_for(access).filter(|rule| rule.ruling.permits() != result);
        !others.any(|rule| rule.path.nodes.contains(&node) || self.covers(rule, node))
    }
}

impl Rights {
    /// Returns the number of steps of a path up to the last node that may be read. The path ends before
    /// keys that may not be read, because the permitted nodes in their entry may not exist.
    pub fn readable_steps(&self, path: &InstancePath) -> usize {
        let (mut cursor, mut readable) = (RuleCursor::top(self), 0);
        for (count, step) in (1..).zip(&path.0) {
            cursor.enter_selected(step.node, &step.selector);
            let is_named = |node: &NodeId| cursor.may(Access::Read, *node);
            let keys = self.schema.keys(step.node);
            if cursor.hides(step.node) || !(keys.is_empty() || keys.iter().any(is_named)) {
                break;
            }
            if cursor.may(Access::Read, step.node) {
                readable = count;
            }
        }
        readable
    }
}

impl Visibility for Rights {
    fn for_node(&self, node: NodeId) -> Option<bool> {
        let mut ancestry = [node].into_iter().chain(self.schema.ancestors(node));
        let depends_on_keys = ancestry.any(|node| self.entry_rules.contains_key(&node));
        (!depends_on_keys).then(|| self.is_visible(&[], node, None))
    }

    fn is_visible(
        &self,
        entries: &[(NodeId, ContainerRef<'_>)],
        node: NodeId,
        value: Option<&str>,
    ) -> bool {
        let mut cursor = RuleCursor::top(self);
        for (list, entry) in entries {
            cursor.enter(*list, key_values(&self.schema, *list, *entry));
        }
        cursor.enter(node, value);
        // A container may be the ancestor of permitted nodes.
        let is_container = self.schema.node(node).is_non_presence_container();
        let mut ancestry = [node].into_iter().chain(self.schema.ancestors(node));
        (is_container || cursor.may(Access::Read, node)) && !ancestry.any(|node| cursor.hides(node))
    }
}
