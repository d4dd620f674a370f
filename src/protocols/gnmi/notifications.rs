//! Writes the notifications for the data at a path (2.1).
//!
//! Each update has its whole path, because pygnmi joins notifications and keeps only the last
//! prefix. The elements of that path are encoded once for all leafs below them. Only an atomic
//! notification has a prefix.

mod atomic;
mod entries;
mod printer;

use self::entries::VisitedList;
use self::printer::{LongJson, NotificationBody, WalkProgress};
use super::path::PatternStep;
use super::proto::{Encoding, SubscribeResponse, subscribe_response};
use super::values::{ALL_LEVELS, Halt, ValueWriter};
use super::wire::{self, begin_field, field_len, put_field};
use crate::limits::UPDATE_CHUNK_BYTES;
use crate::push::chunks::Chunks;
use bytes::Bytes;
use prost::Message;
use prost::encoding::{message, uint32};
use quorate_model::base::time::EventTime;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::{ChildRef, ContainerRef, Key, ListRef};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The data that notifications contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// One notification for a Get. In JSON, it has one value for each instance that the path
    /// matches.
    Get,
    /// All leafs, and the deleted nodes. `duplicates` is the number of skipped samples.
    Everything { duplicates: u32 },
    /// The changed leafs, and the deleted nodes.
    Changes,
}

/// Returns the nanoseconds of a time.
pub(super) fn timestamp(time: EventTime) -> i64 {
    i64::try_from(time.0).unwrap_or_default().saturating_mul(1000)
}

/// Returns the response that says that all data have been sent.
pub fn sync_response() -> Bytes {
    let response = Some(subscribe_response::Response::SyncResponse(true));
    SubscribeResponse { response, extension: Vec::new() }.encode_to_vec().into()
}

/// Returns the field of a `GetResponse` for the chunks of `Extent::Get`.
pub fn get_response_field(notification: Chunks) -> Chunks {
    let mut head = Vec::new();
    begin_field(wire::GET_RESPONSE_NOTIFICATION, notification.total_bytes(), &mut head);
    notification.between(head, Vec::new())
}

/// Walks through the old and the new data, and writes one chunk.
///
/// When the chunk is full, each loop notes its position, and the next walk descends there. The
/// recursion is as deep as the schema.
struct UpdateWalk<'a> {
    values: ValueWriter<'a>,
    extent: Extent,
    /// True if this walk writes only the deletes.
    omits_updates: bool,
    /// The same as `ResolvedPath::divided`.
    divided: &'a BTreeSet<NodeId>,
    /// True inside an atomic instance, which no chunk may divide.
    is_in_atomic: bool,
    /// The encoded elements of the current path.
    path: Vec<u8>,
    /// A buffer for the keys of an entry.
    keys: Vec<u8>,
    /// The encoded updates and deletes of the current notification.
    fields: Vec<u8>,
    /// The bytes of the notifications that this walk has ended.
    ended_bytes: usize,
    /// The number of updates and deletes so far, with the omitted ones.
    visited_values: usize,
    progress: &'a mut WalkProgress,
}

/// The item at which a loop of the walk continues in the next chunk.
enum WalkPosition {
    Child(NodeId),
    /// An index into the entries that the old and the new list do not share.
    Unshared(usize),
    /// `kept` of the entries before it are in the old list too.
    NewEntry {
        after: Option<Key>,
        kept: usize,
    },
    OldEntry {
        after: Option<Key>,
    },
    /// A position in a list with a new order, while its entries are deleted.
    Clearing(Box<WalkPosition>),
    /// A position in such a list, while its entries are sent again.
    Resending(Box<WalkPosition>),
}

/// The data at one path before and after an update, as far as they exist.
#[derive(Clone, Copy)]
struct BeforeAfter<T> {
    old: Option<T>,
    new: Option<T>,
}

/// The data that the client wants below an instance.
#[derive(Clone, Copy)]
struct DataFilter<'a> {
    /// The steps that remain to the end of the client's path.
    pattern: &'a [PatternStep],
    /// The levels that are shown from the end of that path.
    levels: u32,
}

impl UpdateWalk<'_> {
    /// Visits the root, a container or an entry.
    fn instance(
        &mut self,
        node: Option<NodeId>,
        before_after: BeforeAfter<ContainerRef<'_>>,
        filter: DataFilter<'_>,
    ) -> Result<(), Halt> {
        self.values.steps.take(1)?;
        if self.extent == Extent::Changes
            && let BeforeAfter { old: Some(old), new: Some(new) } = before_after
            && old.same(new)
        {
            return Ok(());
        }

        match node {
            Some(node) if before_after.new.is_some() && self.is_atomic(node, filter) => {
                self.atomic(node, before_after, filter)
            }
            _ => self.content(node, before_after, filter),
        }
    }

    /// Visits the wanted data of an instance.
    fn content(
        &mut self,
        node: Option<NodeId>,
        before_after: BeforeAfter<ContainerRef<'_>>,
        filter: DataFilter<'_>,
    ) -> Result<(), Halt> {
        if let Some((step, pattern)) = filter.pattern.split_first() {
            if !self.values.shows(step.node, ALL_LEVELS) {
                return Ok(());
            }
            let children = before_after.and_then(|parent| parent.get(step.node));
            let below = DataFilter { pattern, ..filter };
            return self.child(step.node, Some(step), children, below);
        }

        let Some(new) = before_after.new else { return self.delete() };
        if let Some(WalkPosition::Child(from)) = self.progress.positions.pop() {
            return self.children(before_after.old, new, from, filter.levels);
        }

        if self.is_one_value(node, before_after.old, new) {
            self.update(node, ChildRef::Container(new), filter.levels)?;

            // In a subscription, the old children still need their deletes.
            if self.extent == Extent::Get {
                return Ok(());
            }
        }
        self.children(before_after.old, new, NodeId(0), filter.levels)
    }

    /// Returns whether an instance is sent as one value, instead of leaf by leaf.
    fn is_one_value(
        &self,
        node: Option<NodeId>,
        old: Option<ContainerRef<'_>>,
        new: ContainerRef<'_>,
    ) -> bool {
        // An empty container has `presence`, and no leaf that would show it.
        let is_bare = node.is_some() && new.is_empty();
        let is_json = matches!(self.values.style.encoding, Encoding::Json | Encoding::JsonIetf);

        match self.extent {
            Extent::Get => is_bare || is_json,
            Extent::Everything { .. } => is_bare,
            Extent::Changes => is_bare && !old.is_some_and(ContainerRef::is_empty),
        }
    }

    /// Visits the old and the new children in the order of the schema, beginning at `from`.
    fn children(
        &mut self,
        old: Option<ContainerRef<'_>>,
        new: ContainerRef<'_>,
        from: NodeId,
        levels: u32,
    ) -> Result<(), Halt> {
        let below = DataFilter { pattern: &[], levels: levels.saturating_sub(1) };
        let mut olds = old.into_iter().flat_map(|old| old.iter_from(from)).peekable();
        let mut new_entries = new.iter_from(from).peekable();

        loop {
            let heads = olds.peek().into_iter().chain(new_entries.peek());
            let Some(node) = heads.map(|(id, _)| *id).min() else { return Ok(()) };
            let before_after = BeforeAfter {
                old: olds.next_if(|(id, _)| *id == node).map(|(_, child)| child),
                new: new_entries.next_if(|(id, _)| *id == node).map(|(_, child)| child),
            };
            if !self.values.shows(node, levels) {
                continue;
            }

            let visited =
                self.check_capacity().and_then(|()| self.child(node, None, before_after, below));
            if let Err(halt) = visited {
                self.progress.positions.push(WalkPosition::Child(node));
                return Err(halt);
            }
        }
    }

    /// Visits a child. If the client has named it, the response repeats that spelling.
    fn child(
        &mut self,
        node: NodeId,
        step: Option<&PatternStep>,
        before_after: BeforeAfter<ChildRef<'_>>,
        filter: DataFilter<'_>,
    ) -> Result<(), Halt> {
        let Some(data) = before_after.latest() else { return Ok(()) };
        let name = match step.and_then(|step| step.name.as_deref()) {
            Some(name) => Cow::Borrowed(name),
            None => self.values.name(node),
        };

        let parent_len = self.path.len();
        match data {
            ChildRef::Container(_) => {
                self.enter(&name, &[]);
                self.instance(Some(node), before_after.containers(), filter)?;
            }
            // No path can name an entry without keys, so such a list is one value.
            ChildRef::List(_) if !self.values.schema.keys(node).is_empty() => {
                self.entries(
                    VisitedList { node, name: &name, step, filter },
                    before_after.lists(),
                )?;
            }
            _ if self.extent == Extent::Changes && before_after.are_equal() => {
                self.values.steps.take(1)?
            }
            _ => {
                self.enter(&name, &[]);
                match before_after.new {
                    Some(new) => self.update(Some(node), new, filter.levels)?,
                    None => self.delete()?,
                }
            }
        }

        self.path.truncate(parent_len);
        Ok(())
    }

    fn check_capacity(&self) -> Result<(), Halt> {
        // The text of a long value must follow its update directly, so it also ends the chunk.
        let is_full = self.ended_bytes + self.fields.len() >= UPDATE_CHUNK_BYTES;
        if is_full && !self.is_in_atomic || self.progress.long.is_some() {
            return Err(Halt::Full);
        }
        Ok(())
    }

    /// Ends the current notification, unless it is empty. With a prefix, it is atomic.
    fn end_notification(&mut self, atomic_prefix: Option<&[u8]>) {
        if self.fields.is_empty() {
            return;
        }

        self.ended_bytes += self.fields.len();
        self.progress.ended.push_back(NotificationBody {
            atomic_prefix: atomic_prefix.map(<[u8]>::to_vec),
            fields: std::mem::take(&mut self.fields),
        });
    }

    /// Appends a `PathElem` to the path. `keys` are encoded already.
    fn enter(&mut self, name: &str, keys: &[u8]) {
        begin_field(wire::PATH_ELEM, field_len(name.len()) + keys.len(), &mut self.path);
        put_field(wire::PATH_ELEM_NAME, name.as_bytes(), &mut self.path);
        self.path.extend_from_slice(keys);
    }

    /// Writes an update for the current path.
    fn update(
        &mut self,
        node: Option<NodeId>,
        data: ChildRef<'_>,
        levels: u32,
    ) -> Result<(), Halt> {
        self.visited_values += 1;
        if self.omits_updates {
            return Ok(self.values.steps.take(1)?);
        }

        // Each chunk for a Subscribe is a whole message, so only a Get can divide a value.
        let until = if self.extent == Extent::Get { UPDATE_CHUNK_BYTES } else { usize::MAX };
        let value = match self.values.value(node, data, levels, until) {
            Ok(value) => value,
            Err(Halt::Full) => return self.begin_long(LongJson::new(node, data, levels)),
            Err(Halt::Stopped) => return Err(Halt::Stopped),
        };
        let duplicates = match self.extent {
            Extent::Everything { duplicates } => duplicates,
            Extent::Get | Extent::Changes => 0,
        };

        let mut len = field_len(self.path.len()) + message::encoded_len(wire::UPDATE_VAL, &value);
        if duplicates > 0 {
            len += uint32::encoded_len(wire::UPDATE_DUPLICATES, &duplicates);
        }

        begin_field(wire::NOTIFICATION_UPDATE, len, &mut self.fields);
        put_field(wire::UPDATE_PATH, &self.path, &mut self.fields);
        message::encode(wire::UPDATE_VAL, &value, &mut self.fields);
        if duplicates > 0 {
            uint32::encode(wire::UPDATE_DUPLICATES, &duplicates, &mut self.fields);
        }
        Ok(self.values.steps.take_count(len)?)
    }

    /// Writes an update up to the text of its value, which follows in further chunks.
    fn begin_long(&mut self, json: LongJson) -> Result<(), Halt> {
        let text_len = self.progress.begin_long(json, &self.values)?;
        let value_len = field_len(text_len);
        let update_len = field_len(self.path.len()) + field_len(value_len);
        let text_field = match self.values.style.encoding {
            Encoding::Json => wire::TYPED_VALUE_JSON,
            _ => wire::TYPED_VALUE_JSON_IETF,
        };

        begin_field(wire::NOTIFICATION_UPDATE, update_len, &mut self.fields);
        put_field(wire::UPDATE_PATH, &self.path, &mut self.fields);
        begin_field(wire::UPDATE_VAL, value_len, &mut self.fields);
        begin_field(text_field, text_len, &mut self.fields);
        Ok(self.values.steps.take_count(self.path.len())?)
    }

    /// Writes a delete for the current path.
    fn delete(&mut self) -> Result<(), Halt> {
        self.visited_values += 1;
        put_field(wire::NOTIFICATION_DELETE, &self.path, &mut self.fields);
        Ok(self.values.steps.take_count(self.path.len())?)
    }
}

impl<T> BeforeAfter<T> {
    /// Returns the new data, or the old ones if they were deleted.
    fn latest(self) -> Option<T> {
        self.new.or(self.old)
    }

    fn and_then<U>(self, part_of: impl Fn(T) -> Option<U>) -> BeforeAfter<U> {
        BeforeAfter { old: self.old.and_then(&part_of), new: self.new.and_then(&part_of) }
    }
}

impl<'a> BeforeAfter<ChildRef<'a>> {
    fn containers(self) -> BeforeAfter<ContainerRef<'a>> {
        self.and_then(|child| match child {
            ChildRef::Container(container) => Some(container),
            _ => None,
        })
    }

    fn lists(self) -> BeforeAfter<ListRef<'a>> {
        self.and_then(|child| match child {
            ChildRef::List(list) => Some(list),
            _ => None,
        })
    }

    /// Compares data that are sent as one value.
    fn are_equal(self) -> bool {
        let Self { old: Some(old), new: Some(new) } = self else { return false };

        match (old, new) {
            (ChildRef::Leaf(old), ChildRef::Leaf(new)) => old == new,
            (ChildRef::Any(old), ChildRef::Any(new)) => old == new,
            (ChildRef::LeafList(old), ChildRef::LeafList(new)) => {
                old.known_equal(new) || old.iter().eq(new.iter())
            }
            (ChildRef::List(old), ChildRef::List(new)) => {
                old.known_equal(new) || old.iter().eq(new.iter())
            }
            _ => false,
        }
    }
}
