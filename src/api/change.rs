//! The configuration and its changes, in the form in which applications receive them.

use crate::base::ids::{Revision, SessionId};
use crate::base::steps::Stopped;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{
    ChildRef, Container, Diff, EntriesChange, EntryChange, Key, LeafListEntries, ListEntries,
    NodeChange, Text, Tree, diff,
};
use std::sync::Arc;

/// An immutable configuration. Cloning it is cheap.
#[derive(Clone)]
pub struct Configuration {
    pub(crate) schema: Arc<Schema>,
    pub(crate) tree: Tree,
    pub(crate) revision: Revision,
}

/// A change of the configuration.
#[derive(Clone)]
pub struct Change {
    pub(crate) before: Configuration,
    pub(crate) after: Configuration,
    pub(crate) user: String,
    pub(crate) session: Option<SessionId>,
    pub(crate) is_provisional: bool,
}

/// A node that a change creates, deletes, modifies or moves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// The data path, such as `/ietf-interfaces:interfaces/interface[name='eth0']/mtu`.
    pub path: String,
    /// The kind of the change.
    pub kind: ItemKind,
    /// The canonical value before the change, if the node is a leaf, a leaf-list entry or anydata
    /// and existed.
    pub old: Option<String>,
    /// The canonical value after the change, if the node is a leaf, a leaf-list entry or anydata
    /// and exists.
    pub new: Option<String>,
}

/// The effect of a change on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ItemKind {
    /// The node is new. Every node below it has an item of its own.
    Created,
    /// The node is deleted, with everything below it. The nodes below it have no items.
    Deleted,
    /// The node has another value.
    Modified,
    /// The entry is at another position in a list or leaf-list that is ordered by the user.
    Moved,
}

impl Configuration {
    /// Returns the revision number. It increases by one with each change of the configuration.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision.0
    }

    /// Returns the configuration as XML: the content of a `<data>` element.
    #[must_use]
    pub fn xml(&self) -> String {
        let bytes = crate::yang::print::print_all(&self.schema, &self.tree);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns the canonical value of the leaf at `path`, such as
    /// `/ietf-interfaces:interfaces/interface[name='eth0']/mtu`.
    ///
    /// Returns `None` if the leaf is not set, even if it has a default, or if the path does not
    /// name a leaf.
    #[must_use]
    pub fn leaf(&self, path: &str) -> Option<String> {
        let steps = crate::yang::path_text::parse(&self.schema, path)?;
        let (last, above) = steps.0.split_last()?;
        let mut container = &self.tree.root;
        for step in above {
            container = match (container.get(step.node)?, &step.selector) {
                (ChildRef::Container(inner), Selector::None) => inner,
                (ChildRef::List(list), Selector::Keys(values)) => {
                    list.get(&self.schema.list_key(step.node, values))?
                }
                _ => return None,
            };
        }
        container.leaf(last.node).map(str::to_owned)
    }
}

impl Change {
    /// Returns the configuration before the change.
    #[must_use]
    pub fn before(&self) -> &Configuration {
        &self.before
    }

    /// Returns the configuration after the change.
    #[must_use]
    pub fn after(&self) -> &Configuration {
        &self.after
    }

    /// Returns the user who requested the change. It is empty if the agent made the change itself,
    /// such as the rollback of a confirmed commit.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Returns the NETCONF session that requested the change, if there is one.
    #[must_use]
    pub fn session(&self) -> Option<u32> {
        self.session.map(|session| session.0)
    }

    /// Returns whether the change was made on this node alone, while it had no leader: at its console, or
    /// because a commit was not confirmed. It makes no revision. If the cluster decides otherwise, another
    /// change takes it back.
    #[must_use]
    pub fn is_provisional(&self) -> bool {
        self.is_provisional
    }

    /// Returns an item for every node that differs, in schema order, and parents before their
    /// children.
    #[must_use]
    pub fn items(&self) -> Vec<Item> {
        let difference = diff(&self.before.tree, &self.after.tree);
        let (schema, mut items) = (&*self.after.schema, Vec::new());
        let sides = [&self.before.tree, &self.after.tree];
        let visited = each_item(schema, sides, &difference, &[], &mut |item| {
            items.push(Item {
                path: crate::yang::path_text::print(schema, item.path),
                kind: item.kind,
                old: item.old.map(str::to_owned),
                new: item.new.map(str::to_owned),
            });
            Ok(())
        });
        visited.map(|()| items).unwrap_or_default()
    }
}

/// An item that refers to the trees.
pub(crate) struct NodeItem<'a> {
    pub(crate) path: &'a InstancePath,
    pub(crate) kind: ItemKind,
    pub(crate) old: Option<&'a str>,
    pub(crate) new: Option<&'a str>,
}

/// The result of visiting items.
type Visited = Result<(), Stopped>;

/// Visits the items of the difference between two trees that are at or below the schema path
/// `within`, and the deletions above it.
///
/// # Errors
/// `visit` has failed.
pub(crate) fn each_item(
    schema: &Schema,
    [before, after]: [&Tree; 2],
    difference: &Diff,
    within: &[NodeId],
    visit: &mut dyn FnMut(NodeItem<'_>) -> Visited,
) -> Visited {
    let mut visitor = ItemVisitor { schema, within, visit };
    visitor.diff(&InstancePath::default(), difference, Some(&before.root), Some(&after.root))
}

/// Visits the items of a difference.
struct ItemVisitor<'a> {
    schema: &'a Schema,
    within: &'a [NodeId],
    visit: &'a mut dyn FnMut(NodeItem<'_>) -> Visited,
}

/// A container before and after the change.
type Sides<'a> = (Option<&'a Container>, Option<&'a Container>);

impl ItemVisitor<'_> {
    fn push(
        &mut self,
        path: &InstancePath,
        kind: ItemKind,
        old: Option<&str>,
        new: Option<&str>,
    ) -> Visited {
        if path.0.len() < self.within.len() && kind != ItemKind::Deleted {
            return Ok(());
        }
        (self.visit)(NodeItem { path, kind, old, new })
    }

    fn is_within(&self, parent: &InstancePath, node: NodeId) -> bool {
        self.within.get(parent.0.len()).is_none_or(|wanted| *wanted == node)
    }

    fn diff(
        &mut self,
        path: &InstancePath,
        difference: &Diff,
        old: Option<&Container>,
        new: Option<&Container>,
    ) -> Visited {
        for (node, change) in &difference.changes {
            if !self.is_within(path, *node) {
                continue;
            }
            let here = path.child(*node, Selector::None);
            match change {
                NodeChange::Leaf { .. } | NodeChange::Any { .. } => {
                    let (old, new) = (value_of(old, *node), value_of(new, *node));
                    let kind = kind_of(old.is_some(), new.is_some());
                    self.push(&here, kind, old.as_deref(), new.as_deref())?;
                }
                NodeChange::Container { inner, .. } => {
                    let (old, new) = (container_of(old, *node), container_of(new, *node));
                    self.existence(&here, old, new)?;
                    if old.is_some() && new.is_some() {
                        self.diff(&here, inner, old, new)?;
                    }
                }
                NodeChange::List(change) => self.list(path, *node, change, (old, new))?,
                NodeChange::LeafList(change) => self.leaf_list(path, *node, change, (old, new))?,
            }
        }
        Ok(())
    }

    fn existence(
        &mut self,
        path: &InstancePath,
        old: Option<&Container>,
        new: Option<&Container>,
    ) -> Visited {
        match (old, new) {
            (None, Some(new)) => {
                self.push(path, ItemKind::Created, None, None)?;
                self.created(path, new)?;
            }
            (Some(_), None) => self.push(path, ItemKind::Deleted, None, None)?,
            (Some(_), Some(_)) | (None, None) => {}
        }
        Ok(())
    }

    /// Adds items for everything below a created node.
    fn created(&mut self, path: &InstancePath, container: &Container) -> Visited {
        for (node, child) in container.iter() {
            if !self.is_within(path, node) {
                continue;
            }
            let here = path.child(node, Selector::None);
            match child {
                ChildRef::Leaf(text) => self.push(&here, ItemKind::Created, None, Some(text))?,
                ChildRef::Any(xml) => self.push(&here, ItemKind::Created, None, Some(xml))?,
                ChildRef::Container(inner) => self.existence(&here, None, Some(inner))?,
                ChildRef::List(list) => {
                    for (_, entry) in list.iter() {
                        let here = path.child(node, self.keys(node, entry));
                        self.existence(&here, None, Some(entry))?;
                    }
                }
                ChildRef::LeafList(list) => {
                    for (_, value) in list.iter() {
                        let here = path.child(node, Selector::Value(value.clone()));
                        self.push(&here, ItemKind::Created, None, Some(value))?;
                    }
                }
            }
        }
        Ok(())
    }

    fn keys(&self, list: NodeId, entry: &Container) -> Selector {
        let keys = self.schema.keys(list).iter();
        Selector::Keys(keys.map(|key| Text::new(entry.leaf(*key).unwrap_or_default())).collect())
    }

    fn list(
        &mut self,
        path: &InstancePath,
        node: NodeId,
        change: &EntriesChange<Container, Diff>,
        (old, new): Sides<'_>,
    ) -> Visited {
        let (old, new) = (list_of(old, node), list_of(new, node));
        match change {
            EntriesChange::Created(entries) => {
                for (_, entry) in entries.iter() {
                    self.existence(&path.child(node, self.keys(node, entry)), None, Some(entry))?;
                }
            }
            EntriesChange::Removed(_) => {
                for (_, entry) in old.iter().flat_map(|list| list.iter()) {
                    self.existence(&path.child(node, self.keys(node, entry)), Some(entry), None)?;
                }
            }
            EntriesChange::Changed { entries, placed } => {
                for (key, entry) in entries {
                    let (old, new) =
                        (old.and_then(|list| list.get(key)), new.and_then(|list| list.get(key)));
                    let Some(either) = new.or(old) else { continue };
                    let here = path.child(node, self.keys(node, either));
                    self.existence(&here, old, new)?;
                    if let EntryChange::Changed(inner) = entry {
                        self.diff(&here, inner, old, new)?;
                    }
                }
                for key in placed.iter().map(|placed| &placed.key) {
                    let both =
                        (old.and_then(|list| list.get(key)), new.and_then(|list| list.get(key)));
                    if let (Some(_), Some(entry)) = both {
                        let here = path.child(node, self.keys(node, entry));
                        self.push(&here, ItemKind::Moved, None, None)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn leaf_list(
        &mut self,
        path: &InstancePath,
        node: NodeId,
        change: &EntriesChange<Text, Text>,
        (old, new): Sides<'_>,
    ) -> Visited {
        let (old, new) = (leaf_list_of(old, node), leaf_list_of(new, node));
        let value = |list: Option<&LeafListEntries>, key: &Key| {
            list.and_then(|list| list.get(key)).cloned()
        };
        let keys: Vec<&Key> = match change {
            EntriesChange::Created(entries) => entries.iter().map(|(key, _)| key).collect(),
            EntriesChange::Removed(_) => {
                old.iter().flat_map(|list| list.iter()).map(|(key, _)| key).collect()
            }
            EntriesChange::Changed { entries, placed } => {
                let moved = placed.iter().map(|placed| &placed.key);
                let changed: std::collections::BTreeSet<&Key> =
                    entries.iter().map(|(key, _)| key).chain(moved).collect();
                changed.into_iter().collect()
            }
        };
        for key in keys {
            let (old, new) = (value(old, key), value(new, key));
            let Some(either) = new.as_ref().or(old.as_ref()) else { continue };
            let here = path.child(node, Selector::Value(either.clone()));
            let kind = match (&old, &new) {
                (Some(_), Some(_)) => ItemKind::Moved,
                (None, _) => ItemKind::Created,
                (Some(_), None) => ItemKind::Deleted,
            };
            self.push(&here, kind, old.as_deref(), new.as_deref())?;
        }
        Ok(())
    }
}

fn kind_of(before: bool, after: bool) -> ItemKind {
    match (before, after) {
        (false, _) => ItemKind::Created,
        (true, false) => ItemKind::Deleted,
        (true, true) => ItemKind::Modified,
    }
}

fn value_of(side: Option<&Container>, node: NodeId) -> Option<String> {
    match side?.get(node)? {
        ChildRef::Leaf(text) => Some(text.to_owned()),
        ChildRef::Any(xml) => Some(xml.to_string()),
        ChildRef::Container(_) | ChildRef::List(_) | ChildRef::LeafList(_) => None,
    }
}

fn container_of(side: Option<&Container>, node: NodeId) -> Option<&Container> {
    match side?.get(node)? {
        ChildRef::Container(container) => Some(container),
        ChildRef::Leaf(_) | ChildRef::Any(_) | ChildRef::List(_) | ChildRef::LeafList(_) => None,
    }
}

fn list_of(side: Option<&Container>, node: NodeId) -> Option<&ListEntries> {
    match side?.get(node)? {
        ChildRef::List(list) => Some(list),
        ChildRef::Leaf(_) | ChildRef::Any(_) | ChildRef::Container(_) | ChildRef::LeafList(_) => {
            None
        }
    }
}

fn leaf_list_of(side: Option<&Container>, node: NodeId) -> Option<&LeafListEntries> {
    match side?.get(node)? {
        ChildRef::LeafList(list) => Some(list),
        ChildRef::Leaf(_) | ChildRef::Any(_) | ChildRef::Container(_) | ChildRef::List(_) => None,
    }
}
