//! Builds operational state as a data tree. Nodes are given by their names, and values by their
//! canonical text.

use crate::yang::schema::{Lookup, NodeId, NodeKind, OrderedBy, Schema};
use crate::yang::tree::{Child, ChildRef, Container, ContainerRef, Entries, Key, Seed, Text};

/// A container or list entry that is being filled.
///
/// A name that the schema does not have at this place is ignored. This happens with an older
/// revision, a deviation or a disabled feature. Empty nodes are left out, because `Tree` does not
/// allow them.
pub(super) struct StateBuilder<'s> {
    schema: &'s Schema,
    node: NodeId,
    content: Container,
}

impl<'s> StateBuilder<'s> {
    /// Returns the top-level container `name` of the module `module`, or `None` if the schema does
    /// not implement it.
    pub(super) fn top(schema: &'s Schema, module: &str, name: &str) -> Option<Self> {
        Self::below(schema, None, module, name)
    }

    /// Returns a builder for a child of `parent`.
    pub(super) fn below(
        schema: &'s Schema,
        parent: Option<NodeId>,
        module: &str,
        name: &str,
    ) -> Option<Self> {
        let node = found(schema.child_in_module(parent, module, name))?;
        Some(Self { schema, node, content: Container::default() })
    }

    /// Returns a top-level container like `top`, beginning with the content that it already has in `root`.
    pub(super) fn top_of(
        schema: &'s Schema,
        module: &str,
        name: &str,
        root: ContainerRef<'_>,
    ) -> Option<Self> {
        let mut top = Self::top(schema, module, name)?;
        if let Some(ChildRef::Container(content)) = root.get(top.node) {
            top.content = content.to_owned();
        }
        Some(top)
    }

    /// Adds a leaf.
    pub(super) fn leaf(&mut self, name: &str, value: impl AsRef<str>) -> &mut Self {
        if let Some(node) = self.child(name) {
            self.content.set(node, Child::Leaf(Text::new(value)));
        }
        self
    }

    /// Adds a leaf if there is a value.
    pub(super) fn leaf_if(&mut self, name: &str, value: Option<impl AsRef<str>>) -> &mut Self {
        if let Some(value) = value {
            self.leaf(name, value);
        }
        self
    }

    /// Adds a leaf-list.
    pub(super) fn leaf_list<'v>(
        &mut self,
        name: &str,
        values: impl IntoIterator<Item = &'v str>,
    ) -> &mut Self {
        let Some(node) = self.child(name) else { return self };
        let mut entries = Entries::new(OrderedBy::System, Seed::default());
        for value in values {
            entries.insert(self.schema.leaf_list_key(node, value), Text::new(value));
        }
        if !entries.is_empty() {
            self.content.set(node, Child::LeafList(entries));
        }
        self
    }

    /// Adds a container, unless `fill` leaves it empty.
    pub(super) fn container(
        &mut self,
        name: &str,
        fill: impl FnOnce(&mut StateBuilder<'s>),
    ) -> &mut Self {
        if let Some(node) = self.child(name) {
            let mut child =
                StateBuilder { schema: self.schema, node, content: Container::default() };
            fill(&mut child);
            if !child.content.is_empty() {
                self.content.set(node, Child::Container(child.content));
            }
        }
        self
    }

    /// Adds a container with `presence`, even if it stays empty.
    pub(super) fn present(
        &mut self,
        name: &str,
        fill: impl FnOnce(&mut StateBuilder<'s>),
    ) -> &mut Self {
        if let Some(node) = self.child(name) {
            self.content.set(node, Child::Container(Container::default()));
        }
        self.container(name, fill)
    }

    /// Adds a list with one entry for each item. An entry without all of its keys is left out.
    pub(super) fn list<T>(
        &mut self,
        name: &str,
        items: impl IntoIterator<Item = T>,
        fill: impl Fn(&mut StateBuilder<'s>, T),
    ) -> &mut Self {
        let Some(node) = self.child(name) else { return self };
        let mut entries = Entries::new(OrderedBy::System, Seed::default());
        for item in items {
            let mut entry =
                StateBuilder { schema: self.schema, node, content: Container::default() };
            fill(&mut entry, item);
            if let Some(key) = entry.key() {
                entries.insert(key, entry.content);
            }
        }
        if !entries.is_empty() {
            self.content.set(node, Child::List(entries));
        }
        self
    }

    /// Adds the container to `root`, the top of a tree.
    pub(super) fn finish(self, root: &mut Container) {
        if !self.content.is_empty() {
            root.set(self.node, Child::Container(self.content));
        }
    }

    fn child(&self, name: &str) -> Option<NodeId> {
        let module = &self.schema.module_of(self.node).name;
        found(self.schema.child_in_module(Some(self.node), module, name))
    }

    /// Returns the key of this list entry, or `None` if a key leaf is missing.
    fn key(&self) -> Option<Key> {
        let NodeKind::List(list) = &self.schema.node(self.node).kind else { return None };
        let values = list.keys.iter().map(|key| self.content.leaf(*key).map(Text::new));
        let values: Option<Vec<Text>> = values.collect();
        Some(self.schema.list_key(self.node, &values?))
    }
}

fn found(lookup: Lookup) -> Option<NodeId> {
    match lookup {
        Lookup::Found(node) => Some(node),
        Lookup::UnknownNamespace | Lookup::UnknownElement => None,
    }
}
