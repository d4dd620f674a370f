//! The rules for one class of users, compiled so that a check does not depend on their number.

use super::actions::ActionRules;
use super::configuration::{Nacm, STEPS_PER_NAME};
use super::rule::{Access, AccessRule, Permission, Ruling};
use crate::base::identity::Identity;
use crate::base::steps::{Steps, Stopped};
use crate::yang::path::InstancePath;
use crate::yang::schema::{
    ModuleId, NacmExtension, NodeId, NodeInfo, NodeKind, SUBSCRIPTIONS, Schema,
};
use crate::yang::secrets::degrees::Secrecy;
use crate::yang::tree::{Container, ContainerRef, Text};
use crate::yang::xpath::ReadSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The number of computing steps to compile a rule.
const STEPS_PER_RULE: u64 = 64;
/// The memory of a compiled rule, roughly.
const BYTES_PER_RULE: usize = 400;

/// The rights of a class of users under one content of `/nacm`.
#[derive(Debug)]
pub struct Rights {
    pub(super) schema: Arc<Schema>,
    source: Option<Container>,
    foreign_password: Option<NodeId>,
    /// The result for every request, if it is always the same. Then the fields below are empty.
    pub(super) always: Option<bool>,
    /// For each of `Access::ALL`, the rights on each schema node.
    nodes: [Vec<NodeRights>; 4],
    /// The rules with keys, by the last list or leaf-list whose entries they select.
    pub(super) entry_rules: BTreeMap<NodeId, EntryRules>,
    /// The rules for protocol operations, by module and name.
    operations: BTreeMap<(Option<ModuleId>, Text), Ruling>,
    /// The operations that a rule permits by name, even if a more general rule comes before it.
    named_operations: BTreeSet<(Option<ModuleId>, Text)>,
    /// The rules for notifications, by module and name.
    pub(super) notifications: BTreeMap<(Option<ModuleId>, Text), Ruling>,
    pub(super) actions: ActionRules,
    pub(super) exec_default: bool,
    pub(super) read_default: bool,
    /// True if neither a rule nor `write-default` permits any change.
    is_read_only: bool,
    /// The memory of these rights, roughly.
    pub bytes: usize,
}

/// Rules by the key leafs that their paths name, and then by the values of these leafs.
pub(super) type EntryRules = BTreeMap<Vec<NodeId>, BTreeMap<Vec<Text>, Vec<AccessRule>>>;

/// The first rule without keys for each scope.
type FirstRules = BTreeMap<RuleScope, Ruling>;

/// The requests that a rule matches. `None` stands for all paths or modules.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RuleScope {
    access: Access,
    target: Option<NodeId>,
    module: Option<ModuleId>,
}

/// The rights on a schema node, apart from the rules for list entries above it.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeRights {
    pub(super) own: Ruling,
    /// The result for the node and all its descendants, if it is the same for all instances.
    pub(super) uniform: Option<bool>,
    /// The result for one entry of this list and its descendants, apart from the rules for this entry.
    pub(super) uniform_in_entry: Option<bool>,
}

/// A class of users. Its members have the same rights.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserClass {
    rule_lists: Vec<Text>,
    /// The name of the user, if a rule depends on it.
    user: Option<Text>,
    /// True for administrators while there is no rule-list.
    is_exempt: bool,
}

impl UserClass {
    /// Returns the class of a user.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn for_user(
        nacm: Nacm<'_>,
        identity: &Identity,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        let mut class =
            Self { rule_lists: Vec::new(), user: None, is_exempt: nacm.is_open_to(identity) };
        for list in nacm.rule_lists_of(identity, steps)? {
            class.rule_lists.extend(list.leaf("name").map(Text::new));
            for rule in list.entries("rule") {
                steps.take(STEPS_PER_NAME)?;
                if rule.leaf("path").is_some_and(|path| path.contains("$USER")) {
                    class.user = Some(identity.user.clone());
                }
            }
        }
        Ok(class)
    }
}

impl Rights {
    /// Compiles the rights of a user whose session is not a recovery session.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn new(
        schema: &Arc<Schema>,
        nacm: Nacm<'_>,
        identity: &Identity,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        let mut rights = Self {
            schema: Arc::clone(schema),
            foreign_password: schema.foreign_password(),
            source: nacm.content.map(ContainerRef::to_owned),
            always: None,
            nodes: Default::default(),
            entry_rules: BTreeMap::new(),
            operations: BTreeMap::new(),
            named_operations: BTreeSet::new(),
            notifications: BTreeMap::new(),
            actions: ActionRules::new(schema),
            exec_default: nacm.leaf("exec-default") != Some("deny"),
            read_default: nacm.leaf("read-default") != Some("deny"),
            is_read_only: nacm.leaf("write-default") != Some("permit"),
            bytes: 0,
        };
        if nacm.needs_repair() || !nacm.is_enabled() || nacm.is_open_to(identity) {
            return Ok(Self { always: Some(!nacm.needs_repair()), ..rights });
        }
        let mut first = FirstRules::new();
        let lists = nacm.rule_lists_of(identity, steps)?;
        for (rank, rule) in (0..).zip(lists.iter().flat_map(|list| list.entries("rule"))) {
            steps.take(STEPS_PER_RULE)?;
            let Some(rule) = AccessRule::for_user(rule, rank, &identity.user) else { continue };
            let is_last = rule.matches_all();
            if is_last && rank == 0 {
                return Ok(Self { always: Some(rule.ruling.permits()), ..rights });
            }
            rights.add(rule, &mut first);
            if is_last {
                break;
            }
        }
        let count = schema.nodes.len().saturating_mul(Access::ALL.len());
        steps.take_count(count)?;
        rights.nodes = Access::ALL.map(|access| {
            let mut nodes = own_rights(nacm, access, &first);
            rights.summarize(access, &mut nodes);
            if access == Access::Read && !permit_all_data(schema, &nodes) {
                deny_listed_filters(schema, &mut nodes);
                rights.summarize(access, &mut nodes);
            }
            nodes
        });
        rights.bytes += count.saturating_mul(size_of::<NodeRights>());
        Ok(rights)
    }

    fn add(&mut self, mut rule: AccessRule, first: &mut FirstRules) {
        let writes = Access::WRITES.iter().any(|access| *access.among(&rule.accesses));
        self.is_read_only &= !(writes && rule.ruling.permits());
        if self.actions.add(&rule) {
            self.bytes += BYTES_PER_RULE;
        }
        if let Some(name) = rule.operation.take() {
            if rule.ruling.permits() {
                self.named_operations.insert((rule.module, name.clone()));
            }
            self.operations.entry((rule.module, name)).or_insert(rule.ruling);
        }
        if let Some(name) = rule.notification.take() {
            self.notifications.entry((rule.module, name)).or_insert(rule.ruling);
        }
        // Rules with a path are for data, but one that names a notification must not be without effect.
        if let [node] = *rule.path.nodes
            && let NodeInfo { kind: NodeKind::Notification, module, name, .. } =
                &**self.schema.node(node)
            && *Access::Read.among(&rule.accesses)
            && rule.module.is_none_or(|named| named == *module)
        {
            self.notifications.entry((Some(*module), Text::new(name))).or_insert(rule.ruling);
        }
        if let Some(list) = rule.path.last_list {
            let (leafs, values) = std::mem::take(&mut rule.path.keys).into_iter().unzip();
            let by_values = self.entry_rules.entry(list).or_default().entry(leafs).or_default();
            by_values.entry(values).or_insert_with(|| Vec::with_capacity(1)).push(rule);
            self.bytes += BYTES_PER_RULE;
            return;
        }
        for access in Access::ALL.into_iter().filter(|access| *access.among(&rule.accesses)) {
            let scope = RuleScope { access, target: rule.target(), module: rule.module };
            first.entry(scope).or_insert(rule.ruling);
        }
    }

    /// Finds the subtrees with more than one result. Children have higher numbers than their parents.
    fn summarize(&self, access: Access, nodes: &mut [NodeRights]) {
        for id in (0..u32::try_from(nodes.len()).unwrap_or(0)).rev().map(NodeId) {
            let children = self.schema.children(Some(id)).iter();
            let mut below = children.filter_map(|child| nodes.get(index(*child)));
            let own = nodes.get(index(id)).map(|node| node.own.permits());
            let uniform_in_entry = own.filter(|_| below.all(|child| child.uniform == own));
            let by_values = self.entry_rules.get(&id).into_iter().flat_map(BTreeMap::values);
            let rules = by_values.flat_map(BTreeMap::values).flatten();
            let mut rules = rules.filter(|rule| *access.among(&rule.accesses));
            let uniform =
                uniform_in_entry.filter(|own| rules.all(|rule| rule.ruling.permits() == *own));
            if let Some(node) = nodes.get_mut(index(id)) {
                (node.uniform, node.uniform_in_entry) = (uniform, uniform_in_entry);
            }
        }
    }

    pub(super) fn on_node(&self, access: Access, node: NodeId) -> NodeRights {
        access.among(&self.nodes).get(index(node)).copied().unwrap_or_else(|| {
            let permits = self.are_unlimited();
            let own =
                Ruling::last(if permits { Permission::Permitted } else { Permission::Denied });
            NodeRights { own, uniform: Some(permits), uniform_in_entry: Some(permits) }
        })
    }

    /// Returns whether a quick check shows that these rights were compiled from this `/nacm`.
    pub fn follow_from(&self, nacm: Nacm<'_>) -> bool {
        nacm.is_same(self.source.as_ref().map(Container::as_ref))
            && self.foreign_password == self.schema.foreign_password()
    }

    /// Returns whether everything is permitted.
    pub fn are_unlimited(&self) -> bool {
        self.always == Some(true)
    }

    /// Returns whether a rule names single entries of this list.
    pub fn has_rules_for_entries_of(&self, list: NodeId) -> bool {
        self.entry_rules.contains_key(&list)
    }

    /// Returns whether no data are hidden.
    pub fn may_read_everything(&self) -> bool {
        self.always.unwrap_or_else(|| {
            permit_all_data(&self.schema, Access::Read.among(&self.nodes).as_slice())
        })
    }

    /// Returns true if all data may be read that decide whether a `when` removes a node. Such data can
    /// depend on a `when` themselves, and a list entry is hidden if one of its keys is.
    pub fn reads_whens_of(&self, node: NodeId) -> bool {
        let (mut pending, mut seen) = (vec![node], BTreeSet::new());
        while let Some(id) = pending.pop().filter(|_| !self.are_unlimited()) {
            let NodeRights { own, uniform, .. } = self.on_node(Access::Read, id);
            let is_readable =
                uniform.unwrap_or(own.permits() && !self.entry_rules.contains_key(&id));
            let Some(reads) = ReadSet::for_whens(&self.schema, id).filter(|_| is_readable) else {
                return false;
            };
            let node = self.schema.node(id);
            let keys = node.list().into_iter().flat_map(|list| list.keys.iter().copied());
            pending.extend(
                reads
                    .nodes
                    .into_keys()
                    .chain(node.parent)
                    .chain(keys)
                    .filter(|it| seen.insert(*it)),
            );
        }
        true
    }

    /// Returns true if nothing permits any change of data.
    pub fn are_read_only(&self) -> bool {
        self.always.map_or(self.is_read_only, |permits| !permits)
    }

    /// Returns true if nothing permits any change at `path` or below it, whatever the keys are.
    pub fn are_read_only_at(&self, path: &InstancePath) -> bool {
        // Below a list with rules for its entries, the rights of a node depend on the keys.
        let decisive = path.0.iter().find(|step| self.entry_rules.contains_key(&step.node));
        self.are_read_only()
            || decisive.or(path.0.last()).is_some_and(|step| {
                Access::WRITES
                    .iter()
                    .all(|access| self.on_node(*access, step.node).uniform == Some(false))
            })
    }

    /// Returns whether this protocol operation is permitted (RFC 8341, 3.4.4).
    pub fn may_execute(&self, rpc: NodeId) -> bool {
        let node = self.schema.node(rpc);
        let is =
            |name: &str| *node.name == *name && *self.schema.module_of(rpc).name == *"ietf-netconf";
        if is("close-session") {
            return true;
        }
        let keys = [None, Some(node.module)]
            .map(|module| ["*", &node.name].map(|name| (module, Text::new(name))));
        let first = keys.iter().flatten().filter_map(|key| self.operations.get(key)).min();
        let needs_rule =
            node.nacm == NacmExtension::DefaultDenyAll || is("kill-session") || is("delete-config");
        self.always.or(first.map(|rule| rule.permits())).unwrap_or(self.exec_default && !needs_rule)
    }

    /// Returns whether a rule with the name of this protocol operation in `rpc-name` permits it.
    pub fn permits_by_name(&self, rpc: NodeId) -> bool {
        let node = self.schema.node(rpc);
        let is_named = |module| self.named_operations.contains(&(module, Text::new(&node.name)));
        is_named(None) || is_named(Some(node.module))
    }
}

fn index(node: NodeId) -> usize {
    usize::try_from(node.0).unwrap_or(usize::MAX)
}

fn permit_all_data(schema: &Schema, nodes: &[NodeRights]) -> bool {
    schema
        .top
        .iter()
        .all(|top| nodes.get(index(*top)).is_some_and(|node| node.uniform == Some(true)))
}

/// Denies the filters in `/subscriptions`, because they can contain any keys and values.
fn deny_listed_filters(schema: &Schema, nodes: &mut [NodeRights]) {
    let child = |parent, name| schema.child_in_module(parent, SUBSCRIPTIONS, name).found();
    let list = child(None, "subscriptions").and_then(|top| child(Some(top), "subscription"));
    let Some(list) = list else { return };

    for id in schema.children(Some(list)) {
        if schema.node(*id).name.ends_with("-filter")
            && let Some(node) = nodes.get_mut(index(*id))
        {
            node.own = Ruling::last(Permission::Denied);
        }
    }
}

/// Returns the result of the rules without keys for each schema node (RFC 8341, 3.4.5).
fn own_rights(nacm: Nacm<'_>, access: Access, first: &FirstRules) -> Vec<NodeRights> {
    let schema = nacm.schema;
    let is_permitted = match access {
        Access::Read => nacm.leaf("read-default") != Some("deny"),
        Access::Create | Access::Update | Access::Delete => {
            nacm.leaf("write-default") == Some("permit")
        }
    };
    let default = if is_permitted { Permission::Permitted } else { Permission::DeniedByDefault };
    // The first rule that matches each node, and whether an extension protects the node.
    let mut found: Vec<(Option<Ruling>, bool)> = Vec::with_capacity(schema.nodes.len());
    for (id, node) in (0..).map(NodeId).zip(&schema.nodes) {
        let at = |target| {
            let rules = [None, Some(node.module)]
                .map(|module| first.get(&RuleScope { access, target, module }));
            rules.into_iter().flatten().copied()
        };
        let above = node.parent.and_then(|parent| found.get(index(parent)));
        let (mut inherited, is_protected) = above.copied().unwrap_or_default();
        // `module-name` means the module of the node itself, so other rules may match the parent.
        if node.parent.is_none_or(|parent| schema.node(parent).module != node.module) {
            inherited = schema.ancestors(id).map(Some).chain([None]).flat_map(at).min();
        }
        let protects = match node.nacm {
            NacmExtension::None => false,
            NacmExtension::DefaultDenyWrite => access != Access::Read,
            NacmExtension::DefaultDenyAll => true,
        };
        // The models let everybody read keys, and hashes from which passwords could be guessed.
        let is_secret = access == Access::Read && schema.is_secret(id, Secrecy::Read);
        found.push((at(Some(id)).chain(inherited).min(), is_protected || protects || is_secret));
    }
    let rights = |(rule, is_protected): (Option<Ruling>, bool)| {
        let own =
            rule.unwrap_or(Ruling::last(if is_protected { Permission::Denied } else { default }));
        NodeRights { own, uniform: None, uniform_in_entry: None }
    };
    found.into_iter().map(rights).collect()
}
