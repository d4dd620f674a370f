//! Encodes trees and diffs for the log, snapshots and other members. The bytes contain the modules
//! and names of schema nodes, so that they can be decoded under another numbering.
//!
//! A record is a version byte and a sequence of items. `END` closes the item that was opened last,
//! and finally the record. Numbers are encoded as LEB128. Texts and keys are encoded as their
//! length and their bytes.
//!
//! ```text
//! NAME module name                         gives the next number to a child of the open item
//! LEAF number text
//! ANY number text
//! CONTAINER number, children, END
//! LIST number, (ENTRY key, children, END)*, END
//! LEAF_LIST number, (ITEM key text)*, END
//! ```
//!
//! In a diff, LEAF and ANY have flags (1: old, 2: new) and the old and new texts. CONTAINER has its
//! existence and, unless it was removed, changes. LIST and LEAF_LIST are CREATED as in a tree,
//! REMOVED, or CHANGED:
//!
//! ```text
//! (CREATED key .. | REMOVED key | CHANGED key ..)*,
//! (PLACED key, 0 or 1 and the key of the previous entry)*, END
//! ```

mod comparing;

pub use comparing::{encode_difference, encode_difference_within};

use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::NodeId;
use crate::yang::tree::container::container_ref::Children;
use crate::yang::tree::diff::{
    ContainerExistence, Diff, EntriesChange, EntryChange, NodeChange, Placed,
};
use crate::yang::tree::{ChildRef, Container, EntryRefs, Key, LeafListRef, Tree};
use crate::yang::tree::{NodeNames, Text};
use std::collections::BTreeMap;

pub(in crate::yang::tree) const VERSION: u8 = 1;
pub(in crate::yang::tree) const END: u8 = 0;
pub(in crate::yang::tree) const NAME: u8 = 1;
pub(in crate::yang::tree) const LEAF: u8 = 2;
pub(in crate::yang::tree) const ANY: u8 = 3;
pub(in crate::yang::tree) const CONTAINER: u8 = 4;
pub(in crate::yang::tree) const LIST: u8 = 5;
pub(in crate::yang::tree) const LEAF_LIST: u8 = 6;
pub(in crate::yang::tree) const ENTRY: u8 = 7;
pub(in crate::yang::tree) const ITEM: u8 = 8;
pub(in crate::yang::tree) const CREATED: u8 = 9;
pub(in crate::yang::tree) const REMOVED: u8 = 10;
pub(in crate::yang::tree) const CHANGED: u8 = 11;
pub(in crate::yang::tree) const PLACED: u8 = 12;
pub(in crate::yang::tree) const KEPT: u8 = 13;

/// The flag for the old text in the change of a leaf.
pub(in crate::yang::tree) const OLD: u8 = 1;
/// The flag for the new text in the change of a leaf.
pub(in crate::yang::tree) const NEW: u8 = 2;

/// Bytes after which a chunk is passed to the sink.
const CHUNK_BYTES: usize = 64 << 10;
/// A buffer of this size grows eightfold, by at most `GROWTH_BYTES_MAX`.
const LARGE_BYTES: usize = 1 << 20;
const GROWTH_BYTES_MAX: usize = 128 << 20;
/// Bytes that are written in one step.
const BYTES_PER_STEP: usize = 16;

/// Encodes a diff. The content of removed containers and entries is left out. The values of removed
/// or replaced leafs are included.
pub fn encode_diff(diff: &Diff, names: &dyn NodeNames) -> Vec<u8> {
    // No diff needs that many steps.
    encode_diff_within(diff, names, &Steps::only(u64::MAX)).unwrap_or_default()
}

/// Encodes a diff like `encode_diff`, but in a limited number of steps. One step covers
/// `BYTES_PER_STEP` bytes.
///
/// # Errors
/// `steps` are used up.
pub fn encode_diff_within(
    diff: &Diff,
    names: &dyn NodeNames,
    steps: &Steps<'_>,
) -> Result<Vec<u8>, Stopped> {
    encode_within(names, steps, |encoder| {
        encoder.content(EncodeFrame::Changes(None, diff.changes.iter()))
    })
}

/// Encodes a tree like `encode_tree`, but in a limited number of steps.
///
/// # Errors
/// `steps` are used up.
pub fn encode_tree_within(
    tree: &Tree,
    names: &dyn NodeNames,
    steps: &Steps<'_>,
) -> Result<Vec<u8>, Stopped> {
    encode_within(names, steps, |encoder| {
        encoder.content(EncodeFrame::Children(None, tree.root.iter()))
    })
}

fn encode_within(
    names: &dyn NodeNames,
    steps: &Steps<'_>,
    write: impl FnOnce(&mut RecordEncoder<'_>) -> Result<(), Stopped>,
) -> Result<Vec<u8>, Stopped> {
    let mut bytes = Vec::new();
    let mut sink = |chunk: &[u8]| {
        // The allocator keeps outgrown buffers for a while, but the unused part of a large one takes no memory.
        if bytes.len() >= LARGE_BYTES && bytes.capacity() - bytes.len() < chunk.len() {
            bytes.reserve_exact(bytes.len().saturating_mul(7).min(GROWTH_BYTES_MAX));
        }
        bytes.extend_from_slice(chunk);
        steps.take_count(chunk.len() / BYTES_PER_STEP)
    };
    RecordEncoder::new(names, &mut sink).run(write)?;
    Ok(bytes)
}

/// Encodes a tree and passes the bytes to `sink`, chunk by chunk.
pub fn encode_tree(tree: &Tree, names: &dyn NodeNames, sink: &mut dyn FnMut(&[u8])) {
    let mut sink = |chunk: &[u8]| {
        sink(chunk);
        Ok(())
    };
    // This sink never stops the encoder.
    RecordEncoder::new(names, &mut sink)
        .run(|encoder| encoder.content(EncodeFrame::Children(None, tree.root.iter())))
        .unwrap_or_default();
}

/// An open item. The encoder keeps a stack of these, because data may be deeper than the stack of a
/// thread.
enum EncodeFrame<'a> {
    Children(Option<NodeId>, Children<'a>),
    Entries(NodeId, EntryRefs<'a, Container>),
    Changes(Option<NodeId>, std::slice::Iter<'a, (NodeId, NodeChange)>),
    EntryChanges(NodeId, std::slice::Iter<'a, (Key, EntryChange<Container, Diff>)>, &'a [Placed]),
}

struct RecordEncoder<'a> {
    names: &'a dyn NodeNames,
    numbers: BTreeMap<(Option<NodeId>, NodeId), usize>,
    /// The same nodes by number. The leafs of an entry mostly have the same order as in the
    /// previous entry, so the next number can be guessed.
    nodes: Vec<(Option<NodeId>, NodeId)>,
    /// The number that probably comes next.
    likely: usize,
    bytes: Vec<u8>,
    sink: &'a mut RecordSink<'a>,
    /// An error if the sink has stopped the encoder.
    stopped: Result<(), Stopped>,
}

/// Takes bytes. Returns an error if the encoder must stop.
type RecordSink<'a> = dyn FnMut(&[u8]) -> Result<(), Stopped> + 'a;

impl<'a> RecordEncoder<'a> {
    fn new(names: &'a dyn NodeNames, sink: &'a mut RecordSink<'a>) -> Self {
        // This is enough for most changes of one leaf.
        let mut bytes = Vec::with_capacity(128);
        bytes.push(VERSION);
        Self {
            names,
            numbers: BTreeMap::new(),
            nodes: Vec::new(),
            likely: 0,
            bytes,
            sink,
            stopped: Ok(()),
        }
    }

    fn run(mut self, write: impl FnOnce(&mut Self) -> Result<(), Stopped>) -> Result<(), Stopped> {
        write(&mut self)?;
        self.flush();
        self.stopped
    }

    /// Writes the content of an item, and its end.
    fn content(&mut self, outermost: EncodeFrame<'_>) -> Result<(), Stopped> {
        let mut frames = vec![outermost];
        while let Some(frame) = frames.last_mut() {
            self.stopped?;
            let (inner, done) = match frame {
                EncodeFrame::Children(parent, children) => match children.next() {
                    Some((node, child)) => (self.child(*parent, node, child), false),
                    None => (None, true),
                },
                EncodeFrame::Entries(node, entries) => match entries.next() {
                    Some((key, entry)) => {
                        self.bytes.push(ENTRY);
                        self.blob(key.as_bytes());
                        (Some(EncodeFrame::Children(Some(*node), entry.iter())), false)
                    }
                    None => (None, true),
                },
                EncodeFrame::Changes(parent, changes) => match changes.next() {
                    Some((node, change)) => (self.change(*parent, *node, change), false),
                    None => (None, true),
                },
                EncodeFrame::EntryChanges(node, changes, placed) => match changes.next() {
                    Some((key, change)) => (self.entry_change(*node, key, change), false),
                    None => {
                        self.placed(placed);
                        (None, true)
                    }
                },
            };
            if done {
                self.bytes.push(END);
                frames.pop();
            }
            frames.extend(inner);
            self.flush_if_full();
        }
        self.stopped
    }

    fn flush_if_full(&mut self) {
        if self.bytes.len() >= CHUNK_BYTES {
            self.flush();
        }
    }

    fn flush(&mut self) {
        for chunk in self.bytes.chunks(CHUNK_BYTES) {
            self.stopped = self.stopped.and_then(|()| (self.sink)(chunk));
        }
        self.bytes.clear();
    }

    fn number(&mut self, number: u64) {
        write_number(&mut self.bytes, number);
    }

    fn blob(&mut self, bytes: &[u8]) {
        self.number(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
        self.bytes.extend_from_slice(bytes);
    }

    /// Writes the tag of an item and the number of its node. A node without a number gets one
    /// first.
    fn item(&mut self, tag: u8, parent: Option<NodeId>, node: NodeId) {
        let known = if self.nodes.get(self.likely) == Some(&(parent, node)) {
            Some(self.likely)
        } else {
            self.numbers.get(&(parent, node)).copied()
        };
        let number = known.unwrap_or_else(|| {
            let (module, name) = self.names.name(node);
            self.bytes.push(NAME);
            self.blob(module.as_bytes());
            self.blob(name.as_bytes());
            self.numbers.insert((parent, node), self.nodes.len());
            self.nodes.push((parent, node));
            self.nodes.len() - 1
        });
        self.likely = number + 1;
        self.bytes.push(tag);
        self.number(u64::try_from(number).unwrap_or(u64::MAX));
    }

    /// Writes a child. Returns a frame if the child has content that must still be written.
    fn child<'t>(
        &mut self,
        parent: Option<NodeId>,
        node: NodeId,
        child: ChildRef<'t>,
    ) -> Option<EncodeFrame<'t>> {
        match child {
            ChildRef::Leaf(text) => {
                self.item(LEAF, parent, node);
                self.blob(text.as_bytes());
                None
            }
            ChildRef::Any(xml) => {
                self.item(ANY, parent, node);
                self.blob(xml.as_bytes());
                None
            }
            ChildRef::Container(inner) => {
                self.item(CONTAINER, parent, node);
                Some(EncodeFrame::Children(Some(node), inner.iter()))
            }
            ChildRef::List(list) => {
                self.item(LIST, parent, node);
                Some(EncodeFrame::Entries(node, list.iter()))
            }
            ChildRef::LeafList(items) => {
                self.item(LEAF_LIST, parent, node);
                self.items(items);
                None
            }
        }
    }

    fn items(&mut self, items: LeafListRef<'_>) {
        for (key, text) in items.iter() {
            self.bytes.push(ITEM);
            self.blob(key.as_bytes());
            self.blob(text.as_bytes());
            self.flush_if_full();
            if self.stopped.is_err() {
                return;
            }
        }
        self.bytes.push(END);
    }

    /// Writes a change. Returns a frame if the change has content that must still be written.
    fn change<'t>(
        &mut self,
        parent: Option<NodeId>,
        node: NodeId,
        change: &'t NodeChange,
    ) -> Option<EncodeFrame<'t>> {
        match change {
            NodeChange::Leaf { old, new } => {
                self.item(LEAF, parent, node);
                self.values(old.as_deref(), new.as_deref());
                None
            }
            NodeChange::Any { old, new } => {
                self.item(ANY, parent, node);
                self.values(old.as_deref(), new.as_deref());
                None
            }
            NodeChange::Container { existence, inner } => {
                self.item(CONTAINER, parent, node);
                self.bytes.push(match existence {
                    ContainerExistence::Kept => KEPT,
                    ContainerExistence::Created => CREATED,
                    ContainerExistence::Removed => REMOVED,
                });
                (*existence != ContainerExistence::Removed)
                    .then(|| EncodeFrame::Changes(Some(node), inner.changes.iter()))
            }
            NodeChange::List(change) => {
                self.item(LIST, parent, node);
                self.list_change(node, change)
            }
            NodeChange::LeafList(change) => {
                self.item(LEAF_LIST, parent, node);
                self.leaf_list_change(change);
                None
            }
        }
    }

    fn values(&mut self, old: Option<&str>, new: Option<&str>) {
        self.bytes.push(old.map_or(0, |_| OLD) | new.map_or(0, |_| NEW));
        for text in old.into_iter().chain(new) {
            self.blob(text.as_bytes());
        }
    }

    fn list_change<'t>(
        &mut self,
        node: NodeId,
        change: &'t EntriesChange<Container, Diff>,
    ) -> Option<EncodeFrame<'t>> {
        match change {
            EntriesChange::Created(list) => {
                self.bytes.push(CREATED);
                Some(EncodeFrame::Entries(node, list.as_ref().iter()))
            }
            EntriesChange::Removed(_) => {
                self.bytes.push(REMOVED);
                None
            }
            EntriesChange::Changed { entries, placed } => {
                self.bytes.push(CHANGED);
                Some(EncodeFrame::EntryChanges(node, entries.iter(), placed))
            }
        }
    }

    fn entry_change<'t>(
        &mut self,
        node: NodeId,
        key: &Key,
        change: &'t EntryChange<Container, Diff>,
    ) -> Option<EncodeFrame<'t>> {
        let (tag, inner) = match change {
            EntryChange::Created(entry) => {
                (CREATED, Some(EncodeFrame::Children(Some(node), entry.iter())))
            }
            EntryChange::Removed(_) => (REMOVED, None),
            EntryChange::Changed(inner) => {
                (CHANGED, Some(EncodeFrame::Changes(Some(node), inner.changes.iter())))
            }
        };
        self.bytes.push(tag);
        self.blob(key.as_bytes());
        inner
    }

    fn leaf_list_change(&mut self, change: &EntriesChange<Text, Text>) {
        match change {
            EntriesChange::Created(items) => {
                self.bytes.push(CREATED);
                self.items(items.as_ref());
            }
            EntriesChange::Removed(_) => self.bytes.push(REMOVED),
            EntriesChange::Changed { entries, placed } => {
                self.bytes.push(CHANGED);
                for (key, change) in entries {
                    self.item_change(key, change);
                }
                self.placed(placed);
                self.bytes.push(END);
            }
        }
    }

    fn item_change(&mut self, key: &Key, change: &EntryChange<Text, Text>) {
        let (tag, text) = match change {
            EntryChange::Created(text) => (CREATED, Some(text)),
            EntryChange::Removed(_) => (REMOVED, None),
            EntryChange::Changed(text) => (CHANGED, Some(text)),
        };
        self.bytes.push(tag);
        self.blob(key.as_bytes());
        if let Some(text) = text {
            self.blob(text.as_bytes());
        }
        self.flush_if_full();
    }

    fn placed(&mut self, placed: &[Placed]) {
        for Placed { key, after } in placed {
            self.bytes.push(PLACED);
            self.blob(key.as_bytes());
            self.bytes.push(u8::from(after.is_some()));
            if let Some(after) = after {
                self.blob(after.as_bytes());
            }
        }
    }
}

/// Appends a number as LEB128.
pub(in crate::yang::tree) fn write_number(out: &mut Vec<u8>, mut number: u64) {
    loop {
        let [low, ..] = (number & 0x7f).to_le_bytes();
        number >>= 7;
        if number == 0 {
            return out.push(low);
        }
        out.push(low | 0x80);
    }
}
