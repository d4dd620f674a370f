//! The user with whose rights a configured subscription sends.
//!
//! The owner is part of the configuration. So it is replicated, saved and rolled back together with its
//! subscription, and no stored format depends on it.

use super::{Definition, Part, SubscriptionNodes};
use crate::base::identity::{EXTERNAL_MARK, Identity};
use crate::yang::build::add_value;
use crate::yang::path_text;
use crate::yang::schema::{CONFIGURED_SUBSCRIPTIONS, NodeId, SUBSCRIPTIONS, Schema};
use crate::yang::tree::{Child, Container, Seed, Text, Tree};
use smol_str::SmolStr;

/// The user who has changed a subscription last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    pub user: SmolStr,
    pub kind: OwnerKind,
    /// The number of the last `end-logins` for this user before the change.
    pub login_epoch: u64,
}

/// The way in which the agent knows an owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OwnerKind {
    /// The account decides about the groups, and can be deleted.
    Account,
    /// A certificate, an application or the machine has vouched for the user, with these groups.
    External(Vec<SmolStr>),
    Recovery,
}

/// The part of a change that decides whether it can name owners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeKind {
    /// Access rules limit its author.
    Restricted,
    ByAdministrator,
    /// It replaces the whole configuration.
    ReplaceByAdministrator,
}

/// Writes owners into a datastore.
pub struct OwnerWriter<'s> {
    nodes: SubscriptionNodes<'s>,
    /// The container `owner`.
    node: NodeId,
}

impl Owner {
    /// Returns the owner for the changes of a client.
    pub fn new(identity: &Identity, login_epoch: u64) -> Self {
        let (marks, groups): (Vec<_>, Vec<_>) =
            identity.groups.iter().cloned().partition(|group| group == EXTERNAL_MARK);
        let kind = match identity.recovery {
            true => OwnerKind::Recovery,
            false if marks.is_empty() => OwnerKind::Account,
            false => OwnerKind::External(groups),
        };
        Self { user: identity.user.clone(), kind, login_epoch }
    }

    /// Returns the owner of a subscription, if it has one.
    pub fn from_definition(schema: &Schema, definition: &Definition) -> Option<Self> {
        let node = owner_node(schema, definition.entry.node)?;
        let owner = Part::new(node, definition.entry.content.container(node)?);

        let groups = owner.child(schema, "group").and_then(|node| owner.content.leaf_list(node));
        let groups = groups.into_iter().flat_map(|groups| groups.iter());
        let kind = match owner.leaf(schema, "kind")? {
            "account" => OwnerKind::Account,
            "external" => OwnerKind::External(groups.map(|(_, name)| name.into()).collect()),
            "recovery" => OwnerKind::Recovery,
            _ => return None,
        };

        let login_epoch = owner.leaf(schema, "login-epoch").unwrap_or("0").parse().ok()?;
        Some(Self { user: owner.leaf(schema, "user")?.into(), kind, login_epoch })
    }

    fn content(&self, schema: &Schema, node: NodeId, seed: Seed) -> Container {
        let child = |name| schema.child(Some(node), None, name).found();
        let (kind, groups) = match &self.kind {
            OwnerKind::Account => ("account", &[][..]),
            OwnerKind::External(groups) => ("external", &**groups),
            OwnerKind::Recovery => ("recovery", &[][..]),
        };
        let epoch = (self.login_epoch > 0).then(|| self.login_epoch.to_string().into());

        let mut content = Container::default();
        let leafs = [
            ("user", Some(self.user.clone())),
            ("kind", Some(kind.into())),
            ("login-epoch", epoch),
        ];
        for (name, value) in leafs {
            if let Some((leaf, value)) = child(name).zip(value) {
                content.set(leaf, Child::Leaf(value));
            }
        }

        let Some(list) = child("group") else { return content };
        let mut values = None;
        for group in groups {
            // A transport may name a group twice.
            drop(add_value(schema, seed, list, &mut values, group.clone()));
        }
        if let Some(values) = values {
            content.set(list, values);
        }
        content
    }
}

impl<'s> OwnerWriter<'s> {
    /// Returns the writer, if the agent serves configured subscriptions with these models.
    pub fn from_schema(schema: &'s Schema) -> Option<Self> {
        let nodes = SubscriptionNodes::from_schema(schema)?;
        Some(Self { nodes, node: owner_node(schema, nodes.list)? })
    }

    /// Returns whether a change may concern a subscription.
    pub fn is_concerned(&self, before: &Tree, after: &Tree) -> bool {
        !self.nodes.are_same([&before.root, &after.root])
    }

    /// Puts back the owners that a change has left out. So a client that pushes its unchanged
    /// configuration changes nothing.
    pub fn keep_owners(&self, before: &Tree, after: &mut Tree) {
        for new in self.nodes.changed(&before.root, &after.root) {
            if !self.has_owner(&new)
                && let Some(old) = self.nodes.find(&before.root, new.id)
                && let Some(owner) = old.entry.content.container(self.node)
            {
                self.set(after, new, Some(owner.to_owned()));
            }
        }
    }

    /// Makes `author` the owner of the subscriptions that a change has touched.
    pub fn take_over(&self, before: &Tree, after: &mut Tree, author: &Owner, kind: ChangeKind) {
        for changed in self.nodes.changed(&before.root, &after.root) {
            if !self.leaves_owner(before, &changed, kind) {
                let owner = author.content(self.nodes.schema, self.node, after.seed);
                self.set(after, changed, Some(owner));
            }
        }
    }

    /// Returns whether the owner in `changed` stays. Otherwise a rollback, an import or the change of a
    /// shared filter would send an administrator's data to an address that somebody else has chosen.
    fn leaves_owner(&self, before: &Tree, changed: &Definition, kind: ChangeKind) -> bool {
        let Some(owner) = Owner::from_definition(self.nodes.schema, changed) else { return false };
        match kind {
            ChangeKind::Restricted => false,
            ChangeKind::ReplaceByAdministrator => true,
            ChangeKind::ByAdministrator => {
                self.nodes.find(&before.root, changed.id).is_none_or(|old| {
                    old.entry == changed.entry
                        || Owner::from_definition(self.nodes.schema, &old) != Some(owner)
                })
            }
        }
    }

    /// Makes `author` the owner of the subscriptions that have none.
    pub fn adopt(&self, tree: &mut Tree, author: &Owner) {
        for definition in self.nodes.definitions(&tree.root) {
            if !self.has_owner(&definition) {
                let owner = author.content(self.nodes.schema, self.node, tree.seed);
                self.set(tree, definition, Some(owner));
            }
        }
    }

    /// Stops the subscriptions that may have lost a part, by removing their owners. One without its filter
    /// would send everything. `lost` are the paths of the parts that do not fit new models.
    pub fn disown_damaged(&self, tree: &mut Tree, lost: &[&str]) {
        let has_lost = |path: &str| lost.iter().any(|part| part.starts_with(path));
        let has_lost_filter = has_lost(&format!("/{SUBSCRIPTIONS}:filters"));

        for definition in self.nodes.definitions(&tree.root) {
            let path = path_text::print(self.nodes.schema, &self.nodes.path_of(definition.id));
            if has_lost(&path) || has_lost_filter && definition.filter.is_some() {
                self.set(tree, definition, None);
            }
        }
    }

    fn has_owner(&self, definition: &Definition) -> bool {
        definition.entry.content.get(self.node).is_some()
    }

    fn set(&self, tree: &mut Tree, definition: Definition, owner: Option<Container>) {
        let SubscriptionNodes { schema, top, list, .. } = self.nodes;
        let Some(mut parent) = tree.root.container(top).map(|it| it.to_owned()) else { return };
        let Some(Child::List(mut entries)) = parent.remove(list) else { return };

        let mut entry = definition.entry.content;
        match owner {
            Some(owner) => entry.set(self.node, Child::Container(owner)),
            None => drop(entry.remove(self.node)),
        }
        entries.insert(schema.list_key(list, &[Text::from(definition.id.to_string())]), entry);

        parent.set(list, Child::List(entries));
        tree.root.set(top, Child::Container(parent));
    }
}

fn owner_node(schema: &Schema, list: NodeId) -> Option<NodeId> {
    schema.child_in_module(Some(list), CONFIGURED_SUBSCRIPTIONS, "owner").found()
}
