//! The configuration and its changes, in the form in which applications receive them.

use crate::base::ids::{Revision, SessionId};
use crate::base::steps::{Steps, Stopped};
use crate::yang::changes::{ChangedContent, Effect, PreviousEntry, Unchanged};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, Diff, Tree, diff};
use std::sync::Arc;

/// An immutable configuration. Cloning it is cheap.
#[derive(Clone)]
pub struct Configuration {
    schema: Arc<Schema>,
    tree: Tree,
    revision: Revision,
    is_stale: bool,
}

/// A change of the configuration.
#[derive(Clone)]
pub struct Change {
    before: Configuration,
    after: Configuration,
    user: String,
    session: Option<SessionId>,
    is_provisional: bool,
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

/// The origin of a change.
#[derive(Debug, Default)]
pub struct Author {
    /// See [`Change::user`].
    pub user: String,
    /// See [`Change::session`].
    pub session: Option<SessionId>,
    /// See [`Change::is_provisional`].
    pub is_provisional: bool,
}

/// Makes a configuration. As a method, this would be part of the interface of `quorate`.
pub fn new_configuration(schema: &Arc<Schema>, tree: Tree, revision: Revision) -> Configuration {
    Configuration { schema: Arc::clone(schema), tree, revision, is_stale: false }
}

/// Returns the configuration of a node that has not found its cluster yet.
pub fn marked_stale(configuration: Configuration) -> Configuration {
    Configuration { is_stale: true, ..configuration }
}

/// Makes a change. As a method, this would be part of the interface of `quorate`.
pub fn new_change(before: Configuration, after: Configuration, author: Author) -> Change {
    let Author { user, session, is_provisional } = author;
    Change { before, after, user, session, is_provisional }
}

impl Configuration {
    /// Returns the revision number. It increases by one with each change of the configuration.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision.0
    }

    /// Returns whether this whole configuration may lack acknowledged changes, because the node has found
    /// no leader since its start. The participant gets these changes when there is one.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.is_stale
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
        let mut container = self.tree.root.as_ref();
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
        let before_after = [&self.before.tree, &self.after.tree];
        let visited = each_item(schema, before_after, &difference, &[], &mut |item| {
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
#[expect(missing_docs, reason = "`quorate` does not export this type")]
pub struct NodeItem<'a> {
    pub path: &'a InstancePath,
    pub kind: ItemKind,
    pub old: Option<&'a str>,
    pub new: Option<&'a str>,
    pub previous: Option<PreviousEntry>,
}

/// The result of visiting items.
type Visited = Result<(), Stopped>;

/// Visits the items of the difference between two trees that are at or below the schema path
/// `within`, and the deletions above it.
///
/// # Errors
/// `visit` has failed.
pub fn each_item(
    schema: &Schema,
    before_after: [&Tree; 2],
    difference: &Diff,
    within: &[NodeId],
    visit: &mut dyn FnMut(NodeItem<'_>) -> Visited,
) -> Visited {
    items_in(
        schema,
        &mut InstancePath::default(),
        ChangedContent::from_diff(before_after, difference),
        within,
        visit,
    )
}

/// Visits only the deletions among these items. Siblings come in the reverse order of the schema,
/// because later nodes usually depend on earlier ones.
///
/// # Errors
/// `visit` has failed, or the steps are used up.
pub fn each_deletion(
    schema: &Schema,
    content: ChangedContent<'_>,
    within: &[NodeId],
    steps: &Steps<'_>,
    visit: &mut dyn FnMut(NodeItem<'_>) -> Visited,
) -> Visited {
    DeletionWalk { schema, within, steps, visit, path: InstancePath::default() }.children(content)
}

struct DeletionWalk<'a, 'v> {
    schema: &'a Schema,
    within: &'a [NodeId],
    steps: &'a Steps<'a>,
    visit: &'v mut dyn FnMut(NodeItem<'_>) -> Visited,
    path: InstancePath,
}

impl DeletionWalk<'_, '_> {
    /// The recursion is as deep as the schema.
    fn children(&mut self, content: ChangedContent<'_>) -> Visited {
        let wanted = self.within.get(self.path.0.len());
        let nodes = content.nodes().filter(|node| wanted.is_none_or(|wanted| wanted == node));
        let nodes: Vec<NodeId> = nodes.collect();

        let backwards = nodes.into_iter().rev();
        for instance in backwards.flat_map(|node| content.instances(node, Unchanged::Skipped)) {
            self.steps.take(1)?;
            let is_deleted = instance.effect() == Effect::Deleted;
            if !is_deleted && instance.content.diff.is_none() {
                continue;
            }

            self.path.0.push(instance.step(self.schema));
            if is_deleted {
                let (path, kind, [old, new]) = (&self.path, ItemKind::Deleted, instance.values);
                (self.visit)(NodeItem { path, kind, old, new, previous: None })?;
            } else {
                self.children(instance.content)?;
            }
            self.path.0.pop();
        }
        Ok(())
    }
}

/// The recursion is as deep as the schema.
fn items_in(
    schema: &Schema,
    path: &mut InstancePath,
    content: ChangedContent<'_>,
    within: &[NodeId],
    visit: &mut dyn FnMut(NodeItem<'_>) -> Visited,
) -> Visited {
    let wanted = within.get(path.0.len());
    let nodes = content.nodes().filter(|node| wanted.is_none_or(|wanted| wanted == node));
    for instance in nodes.flat_map(|node| content.instances(node, Unchanged::Skipped)) {
        path.0.push(instance.step(schema));
        let kind = match instance.effect() {
            Effect::Deleted => Some(ItemKind::Deleted),
            _ if path.0.len() < within.len() => None,
            Effect::Created => Some(ItemKind::Created),
            Effect::Modified => Some(ItemKind::Modified),
            Effect::Moved => Some(ItemKind::Moved),
            Effect::Kept => None,
        };
        if let (Some(kind), [old, new]) = (kind, instance.values) {
            visit(NodeItem { path, kind, old, new, previous: instance.previous(schema, content) })?;
        }
        if kind != Some(ItemKind::Deleted) {
            items_in(schema, path, instance.content, within, visit)?;
        }
        path.0.pop();
    }
    Ok(())
}
