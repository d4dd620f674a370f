//! Writes the notifications for the data at a path (2.1).
//!
//! Each update has its whole path, because pygnmi joins notifications and keeps only the last prefix. The elements of
//! that path are encoded once for all leafs below them.

mod printer;

use self::printer::{LongJson, WalkProgress};
use super::path::PatternStep;
use super::proto::{Encoding, SubscribeResponse, subscribe_response};
use super::values::{Halt, ValueWriter, entries_after};
use crate::base::limits::UPDATE_PIECE_BYTES;
use crate::base::time::EventTime;
use crate::push::pieces::Pieces;
use crate::yang::schema::NodeId;
use crate::yang::tree::{ChildRef, Container, Key, ListEntries};
use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, message, uint32};

/// The numbers of fields in `Notification`.
const UPDATE: u32 = 4;
const DELETE: u32 = 5;
/// The numbers of fields in `TypedValue`.
const JSON_VAL: u32 = 10;
const JSON_IETF_VAL: u32 = 11;

/// Changed entries of a list that are looked up again for each piece. For more, all entries are visited.
const UNSHARED_ENTRIES_MAX: usize = 1_024;

/// The data that notifications contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// One notification for a Get. In JSON, it has one value for each instance that the path matches.
    Get,
    /// All leafs, and the deleted nodes. So many samples were skipped.
    Everything {
        duplicates: u32,
    },
    Changes,
}

/// The old and the new side.
type Sides<T> = [Option<T>; 2];

/// Returns the nanoseconds of a time.
pub(super) fn timestamp(time: EventTime) -> i64 {
    i64::try_from(time.0).unwrap_or_default().saturating_mul(1000)
}

/// Returns the response that says that all data have been sent.
pub(crate) fn sync_response() -> Bytes {
    SubscribeResponse {
        response: Some(subscribe_response::Response::SyncResponse(true)),
        extension: Vec::new(),
    }
    .encode_to_vec()
    .into()
}

/// Returns the field of a `GetResponse` for the pieces of `Extent::Get`.
pub(crate) fn get_response_field(notification: Pieces) -> Pieces {
    let mut head = Vec::new();
    begin(1, notification.total_bytes(), &mut head);
    notification.between(head, Vec::new())
}

/// The item at which a loop of the walk goes on in the next piece.
enum WalkPosition {
    Child(NodeId),
    Unshared(usize),
    /// `kept` of the entries before it are in the old list too.
    NewEntry {
        after: Option<Key>,
        kept: usize,
    },
    OldEntry {
        after: Option<Key>,
    },
}

/// Writes one piece. When that is full, each loop notes its position, and the next walk descends there.
/// The recursion is as deep as the schema.
struct UpdateWalk<'a> {
    values: ValueWriter<'a>,
    extent: Extent,
    omits_updates: bool,
    /// The fields of the current path.
    path: Vec<u8>,
    /// The updates and deletes of the current notification.
    open: Vec<u8>,
    progress: &'a mut WalkProgress,
}

impl UpdateWalk<'_> {
    /// Visits the root, a container or an entry. `rest` is the part of the pattern below it.
    fn instance(
        &mut self,
        node: Option<NodeId>,
        sides @ [old, new]: Sides<&Container>,
        rest: &[PatternStep],
        levels: u32,
    ) -> Result<(), Halt> {
        self.values.steps.take(1)?;
        if self.extent == Extent::Changes && old.zip(new).is_some_and(|(old, new)| old.same(new)) {
            return Ok(());
        }
        if let Some((step, rest)) = rest.split_first() {
            let sides = sides
                .map(|it| it?.get(step.node).filter(|_| self.values.shows(step.node, u32::MAX)));
            return self.child((step.node, step.name.as_deref()), sides, rest, levels);
        }
        let Some(new) = new else { return self.delete() };
        let is_json = matches!(self.values.style.encoding, Encoding::Json | Encoding::JsonIetf);
        // An empty container has `presence`, and no leaf that would show it.
        let is_bare = node.is_some()
            && new.is_empty()
            && (self.extent != Extent::Changes || old.is_none_or(|it| !it.is_empty()));
        let mut from = NodeId(0);
        if let Some(WalkPosition::Child(node)) = self.progress.positions.pop() {
            from = node;
        } else if is_bare || is_json && self.extent == Extent::Get {
            self.update(node, ChildRef::Container(new), levels)?;
            if self.extent == Extent::Get {
                return Ok(());
            }
        }

        let mut olds = old.into_iter().flat_map(|old| old.iter_from(from)).peekable();
        let mut news = new.iter_from(from).peekable();
        while let Some(node) = olds.peek().into_iter().chain(news.peek()).map(|it| it.0).min() {
            let sides = [olds.next_if(|it| it.0 == node), news.next_if(|it| it.0 == node)]
                .map(|it| Some(it?.1));
            if self.values.shows(node, levels) {
                self.check_room()
                    .and_then(|()| self.child((node, None), sides, &[], levels.saturating_sub(1)))
                    .inspect_err(|_| self.progress.positions.push(WalkPosition::Child(node)))?;
            }
        }
        Ok(())
    }

    fn child(
        &mut self,
        (node, name): (NodeId, Option<&str>),
        sides @ [old, new]: Sides<ChildRef<'_>>,
        rest: &[PatternStep],
        levels: u32,
    ) -> Result<(), Halt> {
        let (above, name) =
            (self.path.len(), name.map_or_else(|| self.values.name(node), Into::into));
        match new.or(old) {
            None => {}
            Some(ChildRef::Container(_)) => {
                self.enter(&name, &[]);
                self.instance(
                    Some(node),
                    sides.map(|it| if let ChildRef::Container(it) = it? { Some(it) } else { None }),
                    rest,
                    levels,
                )?;
            }
            Some(ChildRef::List(_)) if !self.values.schema.keys(node).is_empty() => {
                self.entries(
                    (node, &name),
                    sides.map(|it| if let ChildRef::List(it) = it? { Some(it) } else { None }),
                    rest,
                    levels,
                )?;
            }
            Some(_) if self.extent == Extent::Changes && are_equal(sides) => {
                self.values.steps.take(1)?
            }
            Some(_) => {
                self.enter(&name, &[]);
                match new {
                    Some(data) => self.update(Some(node), data, levels)?,
                    None => self.delete()?,
                }
            }
        }
        self.path.truncate(above);
        Ok(())
    }

    fn entries(
        &mut self,
        (node, name): (NodeId, &str),
        [old, new]: Sides<&ListEntries>,
        rest: &[PatternStep],
        levels: u32,
    ) -> Result<(), Halt> {
        let (above, values, extent, mut keys) =
            (self.path.len(), self.values, self.extent, Vec::new());
        let position = self.progress.positions.pop();
        let mut visit = |sides @ [old, new]: Sides<&Container>, here: &dyn Fn() -> WalkPosition| {
            keys.clear();
            for key in values.schema.keys(node) {
                let (name, value) = (
                    &values.schema.node(*key).name,
                    values.text(*key, new.or(old).and_then(|it| it.leaf(*key)).unwrap_or_default()),
                );
                begin(2, field_len(name.len()) + field_len(value.len()), &mut keys);
                field(1, name.as_bytes(), &mut keys);
                field(2, value.as_bytes(), &mut keys);
            }
            self.path.truncate(above);
            self.enter(name, &keys);
            self.check_room()
                .and_then(|()| self.instance(Some(node), sides, rest, levels))
                .inspect_err(|_| self.progress.positions.push(here()))
        };

        if let (Extent::Changes, Some(old), Some(new)) = (extent, old, new)
            && let WalkPosition::Unshared(from) =
                position.as_ref().unwrap_or(&WalkPosition::Unshared(0))
        {
            let unshared = old.unshared(new, values.steps)?;
            if unshared.len() <= UNSHARED_ENTRIES_MAX {
                let mut rest = unshared.into_iter().enumerate().skip(*from);
                return rest
                    .try_for_each(|(at, sides)| visit(sides, &|| WalkPosition::Unshared(at)));
            }
        }
        visit_all([old, new], position, visit)
    }

    fn check_room(&self) -> Result<(), Halt> {
        if self.open.len() >= UPDATE_PIECE_BYTES || self.progress.long.is_some() {
            return Err(Halt::Full);
        }
        Ok(())
    }

    /// Appends a `PathElem` to the path.
    fn enter(&mut self, name: &str, keys: &[u8]) {
        begin(3, field_len(name.len()) + keys.len(), &mut self.path);
        field(1, name.as_bytes(), &mut self.path);
        self.path.extend_from_slice(keys);
    }

    fn update(
        &mut self,
        node: Option<NodeId>,
        data: ChildRef<'_>,
        levels: u32,
    ) -> Result<(), Halt> {
        if self.omits_updates {
            return Ok(self.values.steps.take(1)?);
        }
        // Each piece for a Subscribe is a whole message.
        let until = if self.extent == Extent::Get { UPDATE_PIECE_BYTES } else { usize::MAX };
        let value = match self.values.value(node, data, levels, until) {
            Err(Halt::Full) => return self.begin_long(LongJson::new(node, data, levels)),
            value => value?,
        };
        let duplicates = if let Extent::Everything { duplicates: count @ 1.. } = self.extent {
            Some(count)
        } else {
            None
        };
        let len = field_len(self.path.len())
            + message::encoded_len(3, &value)
            + duplicates.map_or(0, |it| uint32::encoded_len(4, &it));
        begin(UPDATE, len, &mut self.open);
        field(1, &self.path, &mut self.open);
        message::encode(3, &value, &mut self.open);
        duplicates.iter().for_each(|it| uint32::encode(4, it, &mut self.open));
        Ok(self.values.steps.take_count(len)?)
    }

    /// Writes an update up to the text of its value, which follows in further pieces.
    fn begin_long(&mut self, json: LongJson) -> Result<(), Halt> {
        let text_len = self.progress.begin_long(json, &self.values)?;
        let value_len = field_len(text_len);
        let kind =
            if self.values.style.encoding == Encoding::Json { JSON_VAL } else { JSON_IETF_VAL };

        begin(UPDATE, field_len(self.path.len()) + field_len(value_len), &mut self.open);
        field(1, &self.path, &mut self.open);
        begin(3, value_len, &mut self.open);
        begin(kind, text_len, &mut self.open);
        Ok(self.values.steps.take_count(self.path.len())?)
    }

    fn delete(&mut self) -> Result<(), Halt> {
        field(DELETE, &self.path, &mut self.open);
        Ok(self.values.steps.take_count(self.path.len())?)
    }
}

/// Visits the entries of the new list from a position on, and then those that only the old list has.
fn visit_all(
    [old, new]: Sides<&ListEntries>,
    position: Option<WalkPosition>,
    mut visit: impl FnMut(Sides<&Container>, &dyn Fn() -> WalkPosition) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let (mut last, mut kept) = match &position {
        Some(WalkPosition::NewEntry { after, kept }) => (after.as_ref(), *kept),
        Some(WalkPosition::OldEntry { after }) => (after.as_ref(), 0),
        _ => (None, 0),
    };

    if !matches!(position, Some(WalkPosition::OldEntry { .. })) {
        let mut olds = old.map(|old| entries_after(old, last)).into_iter().flatten();
        for (key, entry) in new.map(|new| entries_after(new, last)).into_iter().flatten() {
            // Most samples have the entries of the last one, in the same order.
            let beside = olds.next().filter(|(other, _)| *other == key);
            let before = beside.map(|(_, entry)| entry).or_else(|| old?.get(key));
            visit([before, Some(entry)], &|| WalkPosition::NewEntry {
                after: last.cloned(),
                kept,
            })?;
            kept += usize::from(before.is_some());
            last = Some(key);
        }
        last = None;
    }

    let Some(old) = old.filter(|old| old.len() > kept) else { return Ok(()) };
    for (key, entry) in entries_after(old, last) {
        if new.and_then(|new| new.get(key)).is_none() {
            visit([Some(entry), None], &|| WalkPosition::OldEntry { after: last.cloned() })?;
        }
        last = Some(key);
    }
    Ok(())
}

fn are_equal(sides: Sides<ChildRef<'_>>) -> bool {
    match sides {
        [Some(ChildRef::Leaf(old)), Some(ChildRef::Leaf(new))] => old == new,
        [Some(ChildRef::Any(old)), Some(ChildRef::Any(new))] => old == new,
        [Some(ChildRef::LeafList(old)), Some(ChildRef::LeafList(new))] => {
            old.known_equal(new) || old.iter().eq(new.iter())
        }
        [Some(ChildRef::List(old)), Some(ChildRef::List(new))] => {
            old.known_equal(new) || old.iter().eq(new.iter())
        }
        _ => false,
    }
}

/// Begins a field with so many bytes of content.
fn begin(number: u32, len: usize, out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(u64::try_from(len).unwrap_or(u64::MAX), out);
}

fn field(number: u32, content: &[u8], out: &mut Vec<u8>) {
    begin(number, content.len(), out);
    out.extend_from_slice(content);
}

/// Returns the bytes of a field whose number is below 16.
fn field_len(content: usize) -> usize {
    1 + prost::length_delimiter_len(content) + content
}
