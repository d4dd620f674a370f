//! The content of an `<edit-config>` with resolved names and canonical values.

pub(super) mod entry;
pub(super) mod entry_block;
pub(super) mod entry_packer;
pub mod explicit_data;
pub mod hidden_removals;

use self::entry::EntryForm;
use self::entry_block::{PackedRow, decode_siblings};
pub use super::edit::entry::EditEntry;
pub(crate) use super::edit::entry_packer::EntryPacker;
use crate::base::limits::{ENTRIES_PACKED_TOGETHER, MEMORY_OF_NODE};
use crate::base::steps::{Steps, Stopped};
use crate::yang::path::Selector;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::secrets::degrees::Secrecy;
use crate::yang::tree::{ChildRef, Container, ContainerRef, Key, Text};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The number of computing steps that one node of an edit counts as. Applying the node takes about
/// as much time as this number of XPath steps.
const STEPS_PER_NODE: u64 = 16;
/// Bytes of a long value that count as one step.
const BYTES_PER_STEP: usize = 64;
/// The steps of the largest entry that may be packed.
const SMALL_ENTRY_STEPS: u64 = 512 * STEPS_PER_NODE;

/// The content of one `<config>` element.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Edit {
    pub default_operation: DefaultOperation,
    /// The top-level nodes in the order of the request. The order of siblings matters only for
    /// user-ordered entries.
    #[serde(deserialize_with = "decode_siblings")]
    pub nodes: Vec<EditNode>,
}

/// One node of an edit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditNode {
    pub node: NodeId,
    /// The operation in force at this node: its own one, otherwise that of the nearest ancestor
    /// with an operation, otherwise the default operation.
    pub operation: EditOperation,
    pub value: EditValue,
}

/// The content of a node. These values are kept small, because an edit for a large load has
/// millions of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EditValue {
    /// A container with its children, in the order of the request.
    Container(#[serde(deserialize_with = "decode_siblings")] Box<[EditNode]>),
    /// The canonical value of a leaf.
    Leaf(Text),
    /// An empty element, which deletes a leaf, or all entries of a leaf-list. With `create`, the node
    /// must not exist, and keeps its default value.
    Absent,
    Entry(EditEntry),
    Item(Box<EditItem>),
    /// The content of an anydata or anyxml node, as XML that declares every prefix that it uses.
    Any(Box<str>),
}

/// A leaf-list entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditItem {
    pub(crate) key: Key,
    pub(crate) value: Text,
    /// The `insert` and `value` attributes (RFC 7950, 7.7.9). Only for user-ordered leaf-lists.
    pub(crate) insert: Option<Box<Insert>>,
}

impl Edit {
    /// Returns the edit that contains these top-level data, without any operation of their own.
    pub fn from_data(
        schema: &Schema,
        root: ContainerRef<'_>,
        default_operation: DefaultOperation,
    ) -> Self {
        Self { default_operation, nodes: nodes_of(schema, root, default_operation.into()) }
    }

    /// Returns whether this edit of one path could fail, or have another result, on data that already have its
    /// result: it creates, deletes or moves a node.
    pub fn depends_on_data(&self) -> bool {
        let mut pending = Vec::from_iter(&self.nodes);
        while let Some(node) = pending.pop() {
            let is_strict = matches!(node.operation, EditOperation::Create | EditOperation::Delete);
            if is_strict || node.insert().is_some() {
                return true;
            }
            if node.operation == EditOperation::None {
                pending.extend(node.children());
            }
        }
        false
    }

    /// Returns roughly how many bytes the data of this edit take.
    pub fn bytes(&self) -> usize {
        let (mut bytes, mut pending) = (0, self.nodes.iter().collect::<Vec<_>>());
        while let Some(node) = pending.pop() {
            bytes += size_of::<EditNode>() + node.value_bytes();
            match node.packed_row() {
                Some(row) => bytes += row.bytes(),
                None => pending.extend(node.children()),
            }
        }
        bytes
    }

    /// Returns roughly how much memory a member needs to receive this edit. It has the values twice.
    pub fn forwarded_bytes(&self) -> usize {
        let mut bytes = 0;
        let mut pending = vec![self.nodes.as_slice()];
        while let Some(siblings) = pending.pop() {
            for node in siblings {
                let packed = node.packed_row();
                bytes += if node.key().is_some() { MEMORY_OF_NODE } else { size_of::<EditNode>() };
                bytes += 2 * packed.map_or(node.value_bytes(), PackedRow::bytes);
                if packed.is_none() && !node.children().is_empty() {
                    pending.push(node.children());
                }
            }
        }
        bytes
    }

    /// Visits the values of its secret leafs that no message may repeat.
    pub fn each_secret(&self, schema: &Schema, visit: &mut dyn FnMut(&str)) {
        let mut test = |node, value: &str| {
            if schema.has_secret_text(node, Secrecy::Message) {
                visit(value);
            }
            false
        };

        for node in &self.nodes {
            node.any_value(&mut test);
        }
    }

    /// Subtracts from `steps` the computing steps that this edit takes.
    ///
    /// # Errors
    /// If not enough steps are left.
    pub fn charge_steps(&self, steps: &Steps<'_>) -> Result<(), Stopped> {
        count_steps(&self.nodes, steps)
    }
}

fn count_steps(nodes: &[EditNode], steps: &Steps<'_>) -> Result<(), Stopped> {
    let mut levels = vec![nodes.iter()];
    while let Some(level) = levels.last_mut() {
        let Some(node) = level.next() else {
            levels.pop();
            continue;
        };

        steps.take(STEPS_PER_NODE)?;
        steps.take_count(node.value_bytes() / BYTES_PER_STEP)?;
        match node.packed_row() {
            Some(row) => steps.take(row.steps)?,
            None if node.children().is_empty() => {}
            None => levels.push(node.children().iter()),
        }
    }
    Ok(())
}

fn nodes_of(schema: &Schema, content: ContainerRef<'_>, operation: EditOperation) -> Vec<EditNode> {
    let mut nodes = Vec::with_capacity(content.iter().count());
    for (node, child) in content.iter() {
        push_data(schema, &mut nodes, node, child, operation);
    }
    nodes
}

/// Appends an edit for each instance in `child`. The recursion is as deep as the schema.
pub(crate) fn push_data(
    schema: &Schema,
    nodes: &mut Vec<EditNode>,
    node: NodeId,
    child: ChildRef<'_>,
    operation: EditOperation,
) {
    let children = |content: ContainerRef<'_>| nodes_of(schema, content, operation).into();
    // The packed entries of the edit share the memory of these data.
    let mut parent = Container::default();
    if matches!(child, ChildRef::List(list) if list.len() >= ENTRIES_PACKED_TOGETHER) {
        parent.set(node, child.to_owned());
    }
    let packer = EntryPacker { stored: Some(parent.as_ref()), ..EntryPacker::new(schema) };

    let mut add = |value| packer.push(nodes, EditNode { node, operation, value });
    match child {
        ChildRef::Leaf(text) => add(EditValue::Leaf(text.into())),
        ChildRef::Any(xml) => add(EditValue::Any((**xml).into())),
        ChildRef::Container(inner) => add(EditValue::Container(children(inner))),
        ChildRef::List(list) => {
            for (key, entry) in list.iter() {
                let values = schema.keys(node).iter().filter_map(|key| entry.leaf(*key));
                let values = values.map(Text::new).collect();
                let entry = EditEntry::new(key.clone(), values, children(entry), None);
                add(EditValue::Entry(entry));
            }
        }
        ChildRef::LeafList(list) => {
            for (key, value) in list.iter() {
                let item = EditItem { key: key.clone(), value: value.into(), insert: None };
                add(EditValue::Item(Box::new(item)));
            }
        }
    }
}

impl EditNode {
    pub(super) fn value_bytes(&self) -> usize {
        match &self.value {
            EditValue::Any(xml) => xml.len(),
            EditValue::Leaf(text) => text.len(),
            EditValue::Item(item) => item.value.len(),
            EditValue::Container(_) | EditValue::Absent | EditValue::Entry(_) => 0,
        }
    }

    /// Returns the child nodes in the order of the request. A packed entry then takes their memory for
    /// good, so code that sees whole loads calls `opened` first.
    pub fn children(&self) -> &[EditNode] {
        match &self.value {
            EditValue::Container(children) => children,
            EditValue::Entry(entry) => entry.children(),
            EditValue::Leaf(_) | EditValue::Absent | EditValue::Item(_) | EditValue::Any(_) => &[],
        }
    }

    /// Returns whether this is a packed list entry.
    pub fn is_packed(&self) -> bool {
        self.packed_row().is_some()
    }

    fn packed_row(&self) -> Option<&PackedRow> {
        let EditValue::Entry(EditEntry(EntryForm::Packed(block, at))) = &self.value else {
            return None;
        };
        Some(block.row(*at))
    }

    /// Returns this node, or the unpacked copy of a packed entry.
    pub fn opened(&self) -> Cow<'_, Self> {
        let EditValue::Entry(EditEntry(EntryForm::Packed(block, at))) = &self.value else {
            return Cow::Borrowed(self);
        };
        let entry = EditEntry(EntryForm::Nodes(Box::new(block.unpack(*at))));
        Cow::Owned(Self { value: EditValue::Entry(entry), ..*self })
    }

    /// Returns whether `test` accepts a value in or below this node. The recursion is as deep as the schema.
    pub fn any_value(&self, test: &mut dyn FnMut(NodeId, &str) -> bool) -> bool {
        if let Some(data) = self.packed_row().and_then(PackedRow::data) {
            return data.as_ref().any_value(test);
        }

        match &self.value {
            EditValue::Leaf(text) => test(self.node, text),
            EditValue::Item(item) => test(self.node, &item.value),
            EditValue::Absent | EditValue::Any(_) => false,
            EditValue::Container(_) | EditValue::Entry(_) => {
                self.opened().children().iter().any(|child| child.any_value(test))
            }
        }
    }

    /// Returns the computing steps of its children, if they are few enough to be packed.
    pub(super) fn steps_if_small(&self) -> Option<u64> {
        let steps = Steps::only(SMALL_ENTRY_STEPS);
        count_steps(self.children(), &steps).ok()?;
        Some(SMALL_ENTRY_STEPS - steps.left())
    }

    /// Returns the child nodes, or `None` if the node cannot have any.
    pub(crate) fn children_mut(&mut self) -> Option<&mut Box<[EditNode]>> {
        match &mut self.value {
            EditValue::Container(children) => Some(children),
            EditValue::Entry(entry) => Some(entry.children_mut()),
            EditValue::Leaf(_) | EditValue::Absent | EditValue::Item(_) | EditValue::Any(_) => None,
        }
    }

    /// Returns the key of a list or leaf-list entry.
    pub fn key(&self) -> Option<&Key> {
        match &self.value {
            EditValue::Entry(entry) => Some(entry.key()),
            EditValue::Item(item) => Some(&item.key),
            EditValue::Container(_)
            | EditValue::Leaf(_)
            | EditValue::Absent
            | EditValue::Any(_) => None,
        }
    }

    /// Returns the position that the request names for an entry.
    pub(crate) fn insert(&self) -> Option<&Insert> {
        match &self.value {
            EditValue::Entry(entry) => entry.insert(),
            EditValue::Item(item) => item.insert.as_deref(),
            EditValue::Container(_)
            | EditValue::Leaf(_)
            | EditValue::Absent
            | EditValue::Any(_) => None,
        }
    }

    /// Returns the selector of the node: the key values of a list entry, or the value of a
    /// leaf-list entry.
    pub fn selector(&self) -> Selector {
        match &self.value {
            EditValue::Entry(entry) => Selector::Keys(entry.unpacked().values.to_vec()),
            EditValue::Item(item) => Selector::Value(item.value.clone()),
            EditValue::Container(_)
            | EditValue::Leaf(_)
            | EditValue::Absent
            | EditValue::Any(_) => Selector::None,
        }
    }
}

/// The `operation` attribute (RFC 6241, 7.2). `None` comes from the default operation `none`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EditOperation {
    Merge,
    Replace,
    Create,
    Delete,
    Remove,
    None,
}

/// The `default-operation` parameter (RFC 6241, 7.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum DefaultOperation {
    #[default]
    Merge,
    Replace,
    None,
}

impl From<DefaultOperation> for EditOperation {
    fn from(operation: DefaultOperation) -> Self {
        match operation {
            DefaultOperation::Merge => Self::Merge,
            DefaultOperation::Replace => Self::Replace,
            DefaultOperation::None => Self::None,
        }
    }
}

/// The position of a user-ordered entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Insert {
    First,
    Last,
    Before(Key),
    After(Key),
}

#[cfg(test)]
mod tests {
    /// A bulk load keeps millions of these nodes in memory.
    #[test]
    fn nodes_of_an_edit_are_small() {
        assert!(size_of::<super::EditNode>() <= 32);
    }
}
