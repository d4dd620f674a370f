//! Decodes trees and diffs. See `codec/encode.rs` for the format.

mod in_parts;

pub use in_parts::{apply_encoded, apply_encoded_within, check_encoded};
#[cfg(test)]
pub(in crate::yang::tree) use in_parts::{apply_in_parts, check_in_parts};

use super::encode::{
    ANY, CHANGED, CONTAINER, CREATED, END, ENTRY, ITEM, KEPT, LEAF, LEAF_LIST, LIST, NAME, NEW,
    OLD, PLACED, REMOVED, VERSION,
};
use super::input::RecordInput;
use crate::base::limits::DEPTH_MAX;
use crate::yang::schema::NodeId;
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::diff::{
    ContainerExistence, Diff, EntriesChange, EntryChange, NodeChange, Placed, push_change,
};
use crate::yang::tree::entries::EntriesBuilder;
use crate::yang::tree::{Child, Container, DataKind, Key, NodeNames, Seed, Text, Tree};
use std::sync::Arc;

/// The reason why bytes are not a tree or diff of this schema.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("the record ends too early")]
    Truncated,
    #[error("bytes follow the end of the record")]
    Trailing,
    #[error("the record has the unknown version {0}")]
    Version(u8),
    #[error("the record is malformed")]
    Malformed,
    #[error("{0} is not in the schema")]
    UnknownNode(String),
    #[error("{0} is of another kind in the schema")]
    OtherKind(String),
    #[error("a node or entry occurs twice or in the wrong order")]
    Disorder,
    #[error("the data have more than {DEPTH_MAX} levels")]
    TooDeep,
}

/// Decodes a diff that was encoded by `encode_diff`. The result does not contain the content of
/// removed containers and entries.
pub fn decode_diff(bytes: &[u8], names: &dyn NodeNames, seed: Seed) -> Result<Diff, DecodeError> {
    let mut decoder = RecordDecoder::for_diff(names, seed);
    let mut input = RecordInput(bytes);
    decoder.run(&mut input)?;
    match decoder.finished {
        Some(Finished::Diff(diff)) => Ok(diff),
        Some(Finished::Tree(_)) | None => Err(DecodeError::Truncated),
    }
}

/// A decoder for a tree that was encoded by `encode_tree`. The bytes may be divided into chunks at
/// any place.
pub struct TreeDecoder<'n> {
    decoder: RecordDecoder<'n>,
    /// The beginning of an item whose end has not arrived yet.
    rest: Vec<u8>,
}

impl<'n> TreeDecoder<'n> {
    /// Creates a decoder. `seed` is the seed of the cluster.
    pub fn new(names: &'n dyn NodeNames, seed: Seed) -> Self {
        let content = ContainerBuilder::default();
        let outermost = DecodeFrame::Children { parent: None, content, slot: DecodeSlot::Top };
        Self { decoder: RecordDecoder::new(names, seed, outermost), rest: Vec::new() }
    }

    /// Reads the next chunk. The decoder cannot be used after an error.
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), DecodeError> {
        self.rest.extend_from_slice(chunk);
        let mut input = RecordInput(&self.rest);
        match self.decoder.run(&mut input) {
            Ok(()) | Err(DecodeError::Truncated) => {}
            Err(error) => return Err(error),
        }
        let read = self.rest.len() - input.0.len();
        self.rest.drain(..read);
        Ok(())
    }

    /// Returns the tree, if it has been read completely.
    pub fn finish(self) -> Result<Tree, DecodeError> {
        match self.decoder.finished {
            Some(Finished::Tree(root)) => Ok(Tree { root, seed: self.decoder.seed }),
            Some(Finished::Diff(_)) | None => Err(DecodeError::Truncated),
        }
    }
}

/// An open item. The decoder keeps a stack of these, because data may be deeper than the stack of a
/// thread.
enum DecodeFrame {
    Children { parent: Option<NodeId>, content: ContainerBuilder, slot: DecodeSlot },
    Entries { node: NodeId, list: EntriesBuilder<Container> },
    Items { node: NodeId, items: EntriesBuilder<Text> },
    Changes { parent: Option<NodeId>, diff: Diff, slot: DecodeSlot },
    EntryChanges { node: NodeId, entries: Changed<Container, Diff>, placed: Vec<Placed> },
    ItemChanges { node: NodeId, entries: Changed<Text, Text>, placed: Vec<Placed> },
}

type Changed<V, D> = Vec<(Key, EntryChange<V, D>)>;

/// The place of a finished container or diff in the frame around it.
enum DecodeSlot {
    Top,
    Child(NodeId, ContainerExistence),
    Entry(Key),
}

enum Finished {
    Tree(Container),
    Diff(Diff),
}

struct RecordDecoder<'n> {
    names: &'n dyn NodeNames,
    seed: Seed,
    /// The nodes by their number in the record, each with its parent.
    nodes: Vec<(Option<NodeId>, NodeId)>,
    frames: Vec<DecodeFrame>,
    /// The number of open containers and entries.
    depth: usize,
    begun: bool,
    finished: Option<Finished>,
}

impl<'n> RecordDecoder<'n> {
    fn new(names: &'n dyn NodeNames, seed: Seed, outermost: DecodeFrame) -> Self {
        let frames = vec![outermost];
        Self { names, seed, nodes: Vec::new(), frames, depth: 0, begun: false, finished: None }
    }

    fn for_diff(names: &'n dyn NodeNames, seed: Seed) -> Self {
        let outermost =
            DecodeFrame::Changes { parent: None, diff: Diff::default(), slot: DecodeSlot::Top };
        Self::new(names, seed, outermost)
    }

    /// Reads items to the end of the record. After `Truncated`, the input is at the beginning of an
    /// item, and the function can be called again.
    fn run(&mut self, input: &mut RecordInput<'_>) -> Result<(), DecodeError> {
        self.run_for(usize::MAX, input)
    }

    /// Reads like `run`, but stops after the item in which it has read more than `bytes`.
    fn run_for(&mut self, bytes: usize, input: &mut RecordInput<'_>) -> Result<(), DecodeError> {
        let rest_min = input.0.len().saturating_sub(bytes);
        if !self.begun {
            match input.byte()? {
                VERSION => self.begun = true,
                version => return Err(DecodeError::Version(version)),
            }
        }
        while self.finished.is_none() {
            if input.0.len() < rest_min {
                return Ok(());
            }
            let mut item = *input;
            self.item(&mut item)?;
            *input = item;
        }
        if input.0.is_empty() { Ok(()) } else { Err(DecodeError::Trailing) }
    }

    /// Reads one item. All of its bytes are read before anything is changed, because some may not
    /// have arrived yet.
    fn item(&mut self, input: &mut RecordInput<'_>) -> Result<(), DecodeError> {
        let tag = input.byte()?;
        match (self.frames.last(), tag) {
            (_, END) => self.close(),
            (
                Some(DecodeFrame::Children { parent, .. } | DecodeFrame::Changes { parent, .. }),
                NAME,
            ) => {
                let parent = *parent;
                let (module, name) = (input.text()?, input.text()?);
                let unknown = || DecodeError::UnknownNode(self.path_to(module, name));
                let node = self.names.child(parent, module, name).ok_or_else(unknown)?;
                self.nodes.push((parent, node));
                Ok(())
            }
            (Some(DecodeFrame::Children { parent, .. }), tag) => {
                let node = self.node(*parent, tag, input)?;
                self.child(node, tag, input)
            }
            (Some(DecodeFrame::Changes { parent, .. }), tag) => {
                let node = self.node(*parent, tag, input)?;
                self.change(node, tag, input)
            }
            (Some(DecodeFrame::Entries { node, .. }), ENTRY) => {
                let (node, key) = (*node, Key::from(input.blob()?));
                self.open_children(node, DecodeSlot::Entry(key))
            }
            (Some(DecodeFrame::Items { .. }), ITEM) => {
                let (key, text) = (Key::from(input.blob()?), Text::new(input.text()?));
                match self.frames.last_mut() {
                    Some(DecodeFrame::Items { items, .. }) => require(items.push(key, text)),
                    Some(_) | None => Err(DecodeError::Disorder),
                }
            }
            (Some(DecodeFrame::EntryChanges { node, .. }), CREATED | CHANGED | REMOVED) => {
                let (node, key) = (*node, Key::from(input.blob()?));
                self.entry_change(node, key, tag)
            }
            (Some(DecodeFrame::ItemChanges { .. }), CREATED | CHANGED | REMOVED) => {
                let key = Key::from(input.blob()?);
                let change = match tag {
                    CREATED => EntryChange::Created(Text::new(input.text()?)),
                    CHANGED => EntryChange::Changed(Text::new(input.text()?)),
                    _ => EntryChange::Removed(None),
                };
                match self.frames.last_mut() {
                    Some(DecodeFrame::ItemChanges { entries, .. }) => {
                        push_ascending(entries, key, change)
                    }
                    Some(_) | None => Err(DecodeError::Malformed),
                }
            }
            (Some(DecodeFrame::EntryChanges { .. } | DecodeFrame::ItemChanges { .. }), PLACED) => {
                self.placed(input)
            }
            (Some(_) | None, _) => Err(DecodeError::Malformed),
        }
    }

    /// Reads the number of a node and returns the node. It must be a child of `parent` and of the
    /// kind that `tag` states.
    fn node(
        &self,
        parent: Option<NodeId>,
        tag: u8,
        input: &mut RecordInput<'_>,
    ) -> Result<NodeId, DecodeError> {
        let number = usize::try_from(input.number()?).ok();
        let (named_below, node) =
            number.and_then(|number| self.nodes.get(number)).ok_or(DecodeError::Malformed)?;
        if *named_below != parent {
            return Err(DecodeError::Malformed);
        }
        let same_kind = match self.names.kind(*node) {
            DataKind::Leaf => tag == LEAF,
            DataKind::Container => tag == CONTAINER,
            DataKind::List(_) => tag == LIST,
            DataKind::LeafList(_) => tag == LEAF_LIST,
            DataKind::Any => tag == ANY,
            DataKind::None => false,
        };
        if !same_kind {
            let (module, name) = self.names.name(*node);
            return Err(DecodeError::OtherKind(self.path_to(module, name)));
        }
        Ok(*node)
    }

    /// Returns the schema node path of a child of the open item.
    fn path_to(&self, module: &str, name: &str) -> String {
        let open = self.frames.iter().filter_map(|frame| match frame {
            DecodeFrame::Children { parent, .. } | DecodeFrame::Changes { parent, .. } => *parent,
            DecodeFrame::Entries { .. }
            | DecodeFrame::Items { .. }
            | DecodeFrame::EntryChanges { .. }
            | DecodeFrame::ItemChanges { .. } => None,
        });
        let names = open.map(|node| self.names.name(node)).chain([(module, name)]);
        names.map(|(module, name)| format!("/{module}:{name}")).collect()
    }

    /// Reads a child of a container.
    fn child(
        &mut self,
        node: NodeId,
        tag: u8,
        input: &mut RecordInput<'_>,
    ) -> Result<(), DecodeError> {
        match tag {
            LEAF | ANY => {
                let text = input.text()?;
                let Some(DecodeFrame::Children { content, .. }) = self.frames.last_mut() else {
                    return Err(DecodeError::Malformed);
                };
                let new = if tag == LEAF {
                    content.put_leaf(node, text)
                } else {
                    content.put(node, Child::Any(Arc::from(text)))
                };
                if new { Ok(()) } else { Err(DecodeError::Disorder) }
            }
            CONTAINER => {
                self.open_children(node, DecodeSlot::Child(node, ContainerExistence::Kept))
            }
            _ => self.open_entries(node),
        }
    }

    /// Reads the change of a child.
    fn change(
        &mut self,
        node: NodeId,
        tag: u8,
        input: &mut RecordInput<'_>,
    ) -> Result<(), DecodeError> {
        let change = match tag {
            LEAF => {
                let (old, new) = values(input)?;
                NodeChange::Leaf { old: old.map(Text::new), new: new.map(Text::new) }
            }
            ANY => {
                let (old, new) = values(input)?;
                NodeChange::Any { old: old.map(Arc::from), new: new.map(Arc::from) }
            }
            CONTAINER => {
                let existence = match input.byte()? {
                    KEPT => ContainerExistence::Kept,
                    CREATED => ContainerExistence::Created,
                    REMOVED => ContainerExistence::Removed,
                    _ => return Err(DecodeError::Malformed),
                };
                if existence != ContainerExistence::Removed {
                    return self.open_changes(node, DecodeSlot::Child(node, existence));
                }
                NodeChange::Container { existence, inner: Diff::default() }
            }
            _ => match input.byte()? {
                CREATED => return self.open_entries(node),
                CHANGED => {
                    let placed = Vec::new();
                    self.frames.push(if tag == LIST {
                        DecodeFrame::EntryChanges { node, entries: Vec::new(), placed }
                    } else {
                        DecodeFrame::ItemChanges { node, entries: Vec::new(), placed }
                    });
                    return Ok(());
                }
                REMOVED if tag == LIST => NodeChange::List(EntriesChange::Removed(None)),
                REMOVED => NodeChange::LeafList(EntriesChange::Removed(None)),
                _ => return Err(DecodeError::Malformed),
            },
        };
        self.add_change(node, change)
    }

    fn entry_change(&mut self, node: NodeId, key: Key, tag: u8) -> Result<(), DecodeError> {
        match (self.frames.last_mut(), tag) {
            (_, CREATED) => self.open_children(node, DecodeSlot::Entry(key)),
            (_, CHANGED) => self.open_changes(node, DecodeSlot::Entry(key)),
            (Some(DecodeFrame::EntryChanges { entries, .. }), _) => {
                push_ascending(entries, key, EntryChange::Removed(None))
            }
            (Some(_) | None, _) => Err(DecodeError::Malformed),
        }
    }

    fn placed(&mut self, input: &mut RecordInput<'_>) -> Result<(), DecodeError> {
        let key = Key::from(input.blob()?);
        let after = match input.byte()? {
            0 => None,
            1 => Some(Key::from(input.blob()?)),
            _ => return Err(DecodeError::Malformed),
        };
        if let Some(
            DecodeFrame::EntryChanges { placed, .. } | DecodeFrame::ItemChanges { placed, .. },
        ) = self.frames.last_mut()
        {
            placed.push(Placed { key, after });
        }
        Ok(())
    }

    fn open_children(&mut self, node: NodeId, slot: DecodeSlot) -> Result<(), DecodeError> {
        let content = ContainerBuilder::default();
        self.open(DecodeFrame::Children { parent: Some(node), content, slot })
    }

    fn open_changes(&mut self, node: NodeId, slot: DecodeSlot) -> Result<(), DecodeError> {
        self.open(DecodeFrame::Changes { parent: Some(node), diff: Diff::default(), slot })
    }

    fn open(&mut self, frame: DecodeFrame) -> Result<(), DecodeError> {
        if self.depth >= DEPTH_MAX {
            return Err(DecodeError::TooDeep);
        }
        self.depth += 1;
        self.frames.push(frame);
        Ok(())
    }

    fn open_entries(&mut self, node: NodeId) -> Result<(), DecodeError> {
        self.frames.push(match self.names.kind(node) {
            DataKind::List(order) => {
                DecodeFrame::Entries { node, list: EntriesBuilder::new(order, self.seed) }
            }
            DataKind::LeafList(order) => {
                DecodeFrame::Items { node, items: EntriesBuilder::new(order, self.seed) }
            }
            DataKind::Leaf | DataKind::Container | DataKind::Any | DataKind::None => {
                return Err(DecodeError::Malformed);
            }
        });
        Ok(())
    }

    /// Ends the innermost frame and puts its content into the frame around it.
    fn close(&mut self) -> Result<(), DecodeError> {
        match self.frames.pop() {
            Some(DecodeFrame::Children { content, slot, .. }) => {
                self.depth = self.depth.saturating_sub(1);
                self.put_container(content.finish(), slot)
            }
            Some(DecodeFrame::Entries { node, list }) => {
                let list = list.finish();
                require(!list.is_empty())?;
                match self.frames.last_mut() {
                    Some(DecodeFrame::Children { content, .. }) => {
                        require(content.put(node, Child::List(list)))
                    }
                    _ => self.add_change(node, NodeChange::List(EntriesChange::Created(list))),
                }
            }
            Some(DecodeFrame::Items { node, items }) => {
                let items = items.finish();
                require(!items.is_empty())?;
                match self.frames.last_mut() {
                    Some(DecodeFrame::Children { content, .. }) => {
                        require(content.put(node, Child::LeafList(items)))
                    }
                    _ => self.add_change(node, NodeChange::LeafList(EntriesChange::Created(items))),
                }
            }
            Some(DecodeFrame::Changes { diff, slot, .. }) => {
                self.depth = self.depth.saturating_sub(1);
                self.put_diff(diff, slot)
            }
            Some(DecodeFrame::EntryChanges { node, entries, placed }) => {
                require(!entries.is_empty() || !placed.is_empty())?;
                self.add_change(node, NodeChange::List(EntriesChange::Changed { entries, placed }))
            }
            Some(DecodeFrame::ItemChanges { node, entries, placed }) => {
                require(!entries.is_empty() || !placed.is_empty())?;
                self.add_change(
                    node,
                    NodeChange::LeafList(EntriesChange::Changed { entries, placed }),
                )
            }
            None => Err(DecodeError::Malformed),
        }
    }

    fn put_container(&mut self, container: Container, slot: DecodeSlot) -> Result<(), DecodeError> {
        match (self.frames.last_mut(), slot) {
            (None, DecodeSlot::Top) => {
                self.finished = Some(Finished::Tree(container));
                Ok(())
            }
            (Some(DecodeFrame::Children { content, .. }), DecodeSlot::Child(node, _)) => {
                require(content.put(node, Child::Container(container)))
            }
            (Some(DecodeFrame::Entries { list, .. }), DecodeSlot::Entry(key)) => {
                require(list.push(key, container))
            }
            (Some(DecodeFrame::EntryChanges { entries, .. }), DecodeSlot::Entry(key)) => {
                push_ascending(entries, key, EntryChange::Created(container))
            }
            (Some(_) | None, _) => Err(DecodeError::Malformed),
        }
    }

    fn put_diff(&mut self, mut diff: Diff, slot: DecodeSlot) -> Result<(), DecodeError> {
        // The schema numbers of the writer may have had another order.
        diff.changes.sort_by_key(|(node, _)| *node);
        let twins = diff.changes.iter().zip(diff.changes.iter().skip(1));
        require(twins.into_iter().all(|((node, _), (next, _))| node != next))?;
        match (self.frames.last_mut(), slot) {
            (None, DecodeSlot::Top) => {
                self.finished = Some(Finished::Diff(diff));
                Ok(())
            }
            (Some(DecodeFrame::Changes { .. }), DecodeSlot::Child(node, existence)) => {
                require(existence != ContainerExistence::Kept || !diff.is_empty())?;
                self.add_change(node, NodeChange::Container { existence, inner: diff })
            }
            (Some(DecodeFrame::EntryChanges { entries, .. }), DecodeSlot::Entry(key)) => {
                require(!diff.is_empty())?;
                push_ascending(entries, key, EntryChange::Changed(diff))
            }
            (Some(_) | None, _) => Err(DecodeError::Malformed),
        }
    }

    fn add_change(&mut self, node: NodeId, change: NodeChange) -> Result<(), DecodeError> {
        match self.frames.last_mut() {
            Some(DecodeFrame::Changes { diff, .. }) => {
                push_change(&mut diff.changes, node, change);
                Ok(())
            }
            Some(_) | None => Err(DecodeError::Malformed),
        }
    }
}

/// Reads the old and the new text of a changed leaf. They must differ, so at least one is present.
fn values<'a>(
    input: &mut RecordInput<'a>,
) -> Result<(Option<&'a str>, Option<&'a str>), DecodeError> {
    let flags = input.byte()?;
    if flags & !(OLD | NEW) != 0 {
        return Err(DecodeError::Malformed);
    }
    let old = (flags & OLD != 0).then(|| input.text()).transpose()?;
    let new = (flags & NEW != 0).then(|| input.text()).transpose()?;
    if old == new { Err(DecodeError::Malformed) } else { Ok((old, new)) }
}

fn push_ascending<V, D>(
    entries: &mut Changed<V, D>,
    key: Key,
    change: EntryChange<V, D>,
) -> Result<(), DecodeError> {
    require(entries.last().is_none_or(|(last, _)| *last < key))?;
    // Most lists inside an entry have one or two changes.
    if entries.len() < 2 {
        entries.reserve_exact(1);
    }
    entries.push((key, change));
    Ok(())
}

fn require(condition: bool) -> Result<(), DecodeError> {
    if condition { Ok(()) } else { Err(DecodeError::Disorder) }
}
