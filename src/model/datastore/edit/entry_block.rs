//! The packed entries of an edit. The recursions are as deep as a packed entry.

use super::entry::{EditEntry, EntryForm, EntryNodes};
use super::{EditItem, EditNode, EditOperation, EditValue};
use crate::base::limits::{
    DEPTH_MAX, ENCODED_ENTRY_BYTES_MAX, ENTRIES_PACKED_TOGETHER, PACKED_DEPTH_MAX,
};
use crate::yang::schema::NodeId;
use crate::yang::tree::{ChildRef, Container, ContainerRef, Key, Text};
use serde::de::{Deserializer, Error as _, SeqAccess, Visitor};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// Entries of one list, without the attribute `insert`. They share an allocation, because small ones
/// would lie between their data, which outlast them.
pub(in crate::datastore) struct EntryBlock {
    list: NodeId,
    operation: EditOperation,
    rows: Vec<PackedRow>,
    /// The number of keys of each list in the rows with data. The keys are the first leafs of an entry.
    key_counts: KeyCounts,
}

pub(in crate::datastore) type KeyCounts = BTreeMap<NodeId, usize>;

pub(in crate::datastore) struct PackedRow {
    pub(in crate::datastore) key: Key,
    content: RowContent,
    /// The computing steps of its children.
    pub(in crate::datastore) steps: u64,
    /// The other form, if somebody has asked to keep it.
    pub(in crate::datastore) nodes: OnceLock<Box<EntryNodes>>,
}

enum RowContent {
    /// The result of the edit in an empty list, which the tree can share. All nodes have the operation
    /// of the block, and that states data.
    Data(Container),
    /// Any `EntryNodes`.
    Encoded(Box<[u8]>),
}

impl EntryBlock {
    /// Packs the small entries among some siblings. `data_of` returns the data of those that only state data.
    pub(in crate::datastore) fn pack(
        siblings: &mut [EditNode],
        mut data_of: impl FnMut(&EditNode, &mut KeyCounts) -> Option<Container>,
    ) {
        for run in siblings.chunk_by_mut(|a, b| (a.node, a.operation) == (b.node, b.operation)) {
            let Some(&EditNode { node: list, operation, value: EditValue::Entry(_) }) = run.first()
            else {
                continue;
            };
            let rows = Vec::with_capacity(run.len());
            let mut block = Self { list, operation, rows, key_counts: KeyCounts::new() };

            let mut packed = Vec::with_capacity(run.len());
            for node in run {
                if let Some(row) =
                    PackedRow::from_node(node, || data_of(node, &mut block.key_counts))
                {
                    block.rows.push(row);
                    packed.push(node);
                }
            }

            let block = Arc::new(block);
            for (node, at) in packed.into_iter().zip(0..) {
                node.value = EditValue::Entry(EditEntry(EntryForm::Packed(Arc::clone(&block), at)));
            }
        }
    }

    pub(in crate::datastore) fn row(&self, at: u32) -> &PackedRow {
        match usize::try_from(at).ok().and_then(|at| self.rows.get(at)) {
            Some(row) => row,
            None => unreachable!("`pack` has numbered the rows"),
        }
    }

    pub(in crate::datastore) fn unpack(&self, at: u32) -> EntryNodes {
        let row = self.row(at);
        match &row.content {
            RowContent::Data(data) => self.entry(self.list, &row.key, data.as_ref()),
            RowContent::Encoded(bytes) => postcard::from_bytes(bytes)
                .unwrap_or_else(|error| unreachable!("`pack` has encoded it: {error}")),
        }
    }

    fn entry(&self, list: NodeId, key: &Key, data: ContainerRef<'_>) -> EntryNodes {
        let key_count = self.key_counts.get(&list).copied().unwrap_or_default();
        let values = data.own_leafs().take(key_count).map(|(_, text)| Text::new(text)).collect();
        EntryNodes { key: key.clone(), values, children: self.children(data), insert: None }
    }

    fn children(&self, data: ContainerRef<'_>) -> Box<[EditNode]> {
        let mut nodes = Vec::new();
        for (node, child) in data.iter() {
            let mut add = |value| nodes.push(EditNode { node, operation: self.operation, value });
            match child {
                ChildRef::Leaf(text) => add(EditValue::Leaf(text.into())),
                ChildRef::Any(xml) => add(EditValue::Any((**xml).into())),
                ChildRef::Container(inner) => add(EditValue::Container(self.children(inner))),
                ChildRef::List(list) => {
                    for (key, entry) in list.iter() {
                        let nodes = Box::new(self.entry(node, key, entry));
                        add(EditValue::Entry(EditEntry(EntryForm::Nodes(nodes))));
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
        nodes.into()
    }
}

impl PackedRow {
    fn from_node(node: &EditNode, data: impl FnOnce() -> Option<Container>) -> Option<Self> {
        let EditValue::Entry(EditEntry(EntryForm::Nodes(nodes))) = &node.value else { return None };
        let steps = node.steps_if_small().filter(|_| nodes.insert.is_none())?;

        let content = match data() {
            Some(data) => RowContent::Data(data),
            None => {
                let mut buffer = [0; ENCODED_ENTRY_BYTES_MAX];
                RowContent::Encoded(Box::from(&*postcard::to_slice(nodes, &mut buffer).ok()?))
            }
        };
        Some(Self { key: nodes.key.clone(), content, steps, nodes: OnceLock::new() })
    }

    pub(in crate::datastore) fn data(&self) -> Option<&Container> {
        if let RowContent::Data(data) = &self.content { Some(data) } else { None }
    }

    /// Returns about how many bytes its content takes.
    pub(in crate::datastore) fn bytes(&self) -> usize {
        match &self.content {
            RowContent::Data(data) => data.own_bytes(),
            RowContent::Encoded(bytes) => bytes.len(),
        }
    }
}

/// Returns the last siblings, if they have just become a full group.
pub(in crate::datastore) fn full_group(siblings: &mut [EditNode]) -> Option<&mut [EditNode]> {
    let is_full = siblings.len().is_multiple_of(ENTRIES_PACKED_TOGETHER);
    siblings.rchunks_mut(ENTRIES_PACKED_TOGETHER).next().filter(|_| is_full)
}

/// Decodes the siblings in the edit of another member, and packs them as they come.
pub(in crate::datastore) fn decode_siblings<'de, D: Deserializer<'de>, T: From<Vec<EditNode>>>(
    deserializer: D,
) -> Result<T, D::Error> {
    let Some(_level) = DecodedLevel::open() else {
        return Err(D::Error::custom("the edit has too many levels"));
    };
    deserializer.deserialize_seq(SiblingsVisitor).map(T::from)
}

thread_local! {
    /// The number of levels that this thread is decoding. Derived decoders cannot pass it on.
    static DECODED_LEVELS: Cell<usize> = const { Cell::new(0) };
}

/// A level of an edit that is being decoded.
struct DecodedLevel;

impl DecodedLevel {
    /// Returns `None` if no edit that a member has accepted can be so deep.
    fn open() -> Option<Self> {
        if DECODED_LEVELS.get() > DEPTH_MAX + PACKED_DEPTH_MAX {
            return None;
        }

        DECODED_LEVELS.set(DECODED_LEVELS.get() + 1);
        Some(Self)
    }
}

impl Drop for DecodedLevel {
    fn drop(&mut self) {
        DECODED_LEVELS.set(DECODED_LEVELS.get() - 1);
    }
}

struct SiblingsVisitor;

impl<'de> Visitor<'de> for SiblingsVisitor {
    type Value = Vec<EditNode>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the nodes of an edit")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut nodes: A) -> Result<Self::Value, A::Error> {
        let expected = nodes.size_hint().unwrap_or_default();
        let mut siblings = Vec::with_capacity(expected.min(ENTRIES_PACKED_TOGETHER));
        while let Some(node) = nodes.next_element()? {
            siblings.push(node);
            if let Some(group) = full_group(&mut siblings) {
                // Only the schema could tell which of them only state data.
                EntryBlock::pack(group, |_, _| None);
            }
        }
        Ok(siblings)
    }
}

#[cfg(test)]
mod tests {
    use super::{DEPTH_MAX, EditNode, EditOperation, EditValue, NodeId};

    /// Returns whether so many nested containers are decoded, on the stack of a plain thread.
    fn check(levels: usize) -> bool {
        let value = EditValue::Container(Box::new([]));
        let empty = EditNode { node: NodeId(1), operation: EditOperation::Merge, value };
        let innermost = postcard::to_vec(&empty).unwrap();

        // The last byte is the number of children.
        let mut outer = innermost.clone();
        *outer.last_mut().unwrap() = 1;
        let bytes = [outer.repeat(levels - 1), innermost].concat();

        let decode = move || postcard::from_bytes::<EditNode>(&bytes).is_ok();
        std::thread::Builder::new().stack_size(2 << 20).spawn(decode).unwrap().join().unwrap()
    }

    #[test]
    fn an_encoded_edit_may_only_be_as_deep_as_data() {
        assert!(check(DEPTH_MAX));
        assert!(!check(100_000));
    }
}
