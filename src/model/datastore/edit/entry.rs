//! A list entry in an edit.

use super::entry_block::EntryBlock;
use super::{EditNode, Insert};
use crate::yang::tree::{Container, Key, Text};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

/// A list entry with its children.
#[derive(Clone)]
pub struct EditEntry(pub(in crate::datastore) EntryForm);

/// The two forms of an entry. They mean the same, and are encoded in the same way.
#[derive(Clone)]
pub(in crate::datastore) enum EntryForm {
    Nodes(Box<EntryNodes>),
    /// A row of a block, which takes a fraction of the memory.
    Packed(Arc<EntryBlock>, u32),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::datastore) struct EntryNodes {
    pub(in crate::datastore) key: Key,
    pub(in crate::datastore) values: Box<[Text]>,
    #[serde(deserialize_with = "super::entry_block::decode_siblings")]
    pub(in crate::datastore) children: Box<[EditNode]>,
    pub(in crate::datastore) insert: Option<Box<Insert>>,
}

impl EditEntry {
    /// Creates an entry. `key` was made from the canonical `values`, and `children` include the key leafs.
    pub fn new(
        key: Key,
        values: Box<[Text]>,
        children: Box<[EditNode]>,
        insert: Option<Box<Insert>>,
    ) -> Self {
        Self(EntryForm::Nodes(Box::new(EntryNodes { key, values, children, insert })))
    }

    /// Returns the key in the data tree.
    pub(crate) fn key(&self) -> &Key {
        match &self.0 {
            EntryForm::Nodes(nodes) => &nodes.key,
            EntryForm::Packed(block, at) => &block.row(*at).key,
        }
    }

    /// Returns the `insert` and `key` attributes (RFC 7950, 7.8.6). Only for user-ordered lists.
    pub(crate) fn insert(&self) -> Option<&Insert> {
        if let EntryForm::Nodes(nodes) = &self.0 { nodes.insert.as_deref() } else { None }
    }

    /// Returns the content of a packed entry that only states data, in the form of the tree.
    pub(crate) fn packed(&self) -> Option<&Container> {
        if let EntryForm::Packed(block, at) = &self.0 { block.row(*at).data() } else { None }
    }

    /// Returns the canonical values from which the key was made.
    pub(crate) fn values(&self) -> &[Text] {
        &self.nodes().values
    }

    /// Returns the child nodes, including the key leafs.
    pub fn children(&self) -> &[EditNode] {
        &self.nodes().children
    }

    /// Replaces the key and the values from which it was made.
    pub(crate) fn set_key(&mut self, key: Key, values: Box<[Text]>) {
        let nodes = self.nodes_mut();
        (nodes.key, nodes.values) = (key, values);
    }

    /// Returns the child nodes, so that they can be changed.
    pub fn children_mut(&mut self) -> &mut Box<[EditNode]> {
        &mut self.nodes_mut().children
    }

    /// Returns the position, so that it can be changed.
    pub(crate) fn insert_mut(&mut self) -> &mut Option<Box<Insert>> {
        &mut self.nodes_mut().insert
    }

    fn nodes(&self) -> &EntryNodes {
        match &self.0 {
            EntryForm::Nodes(nodes) => nodes,
            EntryForm::Packed(block, at) => {
                block.row(*at).nodes.get_or_init(|| Box::new(block.unpack(*at)))
            }
        }
    }

    fn nodes_mut(&mut self) -> &mut EntryNodes {
        if let EntryForm::Packed(block, at) = &self.0 {
            self.0 = EntryForm::Nodes(Box::new(block.unpack(*at)));
        }
        match &mut self.0 {
            EntryForm::Nodes(nodes) => nodes,
            EntryForm::Packed(..) => unreachable!("it was unpacked above"),
        }
    }

    /// Returns the nodes without keeping them.
    pub(in crate::datastore) fn unpacked(&self) -> Cow<'_, EntryNodes> {
        match &self.0 {
            EntryForm::Nodes(nodes) => Cow::Borrowed(nodes),
            EntryForm::Packed(block, at) => Cow::Owned(block.unpack(*at)),
        }
    }
}

impl fmt::Debug for EditEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.unpacked().fmt(f)
    }
}

impl PartialEq for EditEntry {
    fn eq(&self, other: &Self) -> bool {
        self.unpacked() == other.unpacked()
    }
}

impl Eq for EditEntry {}

impl Serialize for EditEntry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.unpacked().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for EditEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Deserialize::deserialize(deserializer).map(|nodes| Self(EntryForm::Nodes(nodes)))
    }
}
