//! Writes the notifications for the data at a path (2.1).
//!
//! Each update has its whole path, because pygnmi joins notifications and keeps only the last prefix. The elements of
//! that path are encoded once for all leafs below them.

use super::path::PatternStep;
use super::proto::{Encoding, Notification, Path, SubscribeResponse, subscribe_response};
use super::query::Query;
use super::values::ValueWriter;
use crate::base::limits::GNMI_NOTIFICATION_BYTES;
use crate::base::steps::{Steps, Stopped};
use crate::base::time::EventTime;
use crate::push::selection::DataUpdate;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, Container, ListEntries};
use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, message, uint32};

/// The numbers of fields in `Notification`.
const UPDATE: u32 = 4;
const DELETE: u32 = 5;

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

impl Query {
    /// Returns messages that have a notification as their first field, as the responses of Get and Subscribe do. Each
    /// byte is a step.
    pub(crate) fn notifications(
        &self,
        schema: &Schema,
        update: &DataUpdate,
        extent: Extent,
        steps: &Steps<'_>,
    ) -> Result<Vec<Bytes>, Stopped> {
        let prefix = Some(self.path.prefix.clone()).filter(|it| *it != Path::default());
        let head =
            Notification { timestamp: timestamp(update.time), prefix, ..Notification::default() }
                .encode_to_vec();
        let (path, open, done) = Default::default();
        let mut walk = UpdateWalk {
            values: ValueWriter { schema, style: &self.style, steps },
            extent,
            omits_updates: false,
            head,
            path,
            open,
            done,
        };
        let mut sides = [Some(&update.before.root), Some(&update.after.root)];
        // The data of a failed provider are neither deleted nor repeated.
        if let (Some(current), Extent::Everything { .. }) = (&update.current, extent) {
            (walk.extent, walk.omits_updates) = (Extent::Changes, true);
            self.walk(&mut walk, sides)?;
            (walk.extent, walk.omits_updates) = (extent, false);
            sides = [None, Some(&current.root)];
        }
        self.walk(&mut walk, sides)?;
        walk.close();
        Ok(walk.done)
    }

    fn walk(&self, walk: &mut UpdateWalk<'_>, sides: Sides<&Container>) -> Result<(), Stopped> {
        self.path
            .patterns
            .iter()
            .try_for_each(|it| walk.instance(None, sides, it, self.style.levels))
    }
}

/// The recursion is as deep as the schema.
struct UpdateWalk<'a> {
    values: ValueWriter<'a>,
    extent: Extent,
    omits_updates: bool,
    /// The fields that all notifications have.
    head: Vec<u8>,
    /// The fields of the current path.
    path: Vec<u8>,
    /// The updates and deletes of the current notification.
    open: Vec<u8>,
    done: Vec<Bytes>,
}

impl UpdateWalk<'_> {
    /// Visits the root, a container or an entry. `rest` is the part of the pattern below it.
    fn instance(
        &mut self,
        node: Option<NodeId>,
        sides @ [old, new]: Sides<&Container>,
        rest: &[PatternStep],
        levels: u32,
    ) -> Result<(), Stopped> {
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
        if is_bare || is_json && self.extent == Extent::Get {
            self.update(node, ChildRef::Container(new), levels)?;
            if self.extent == Extent::Get {
                return Ok(());
            }
        }
        let (mut olds, mut news) =
            (old.into_iter().flat_map(Container::iter).peekable(), new.iter().peekable());
        while let Some(node) = olds.peek().into_iter().chain(news.peek()).map(|it| it.0).min() {
            let sides = [olds.next_if(|it| it.0 == node), news.next_if(|it| it.0 == node)]
                .map(|it| Some(it?.1));
            if self.values.shows(node, levels) {
                self.child((node, None), sides, &[], levels.saturating_sub(1))?;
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
    ) -> Result<(), Stopped> {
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
    ) -> Result<(), Stopped> {
        let (above, values, extent, mut keys) =
            (self.path.len(), self.values, self.extent, Vec::new());
        let mut visit = |sides @ [old, new]: Sides<&Container>| {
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
            self.instance(Some(node), sides, rest, levels)
        };
        if let (Extent::Changes, Some(old), Some(new)) = (extent, old, new) {
            return old.unshared(new, values.steps)?.into_iter().try_for_each(visit);
        }
        let mut kept = 0;
        let mut olds = old.into_iter().flat_map(ListEntries::iter);
        for (key, entry) in new.into_iter().flat_map(ListEntries::iter) {
            // Most samples have the entries of the last one, in the same order.
            let before =
                olds.next().filter(|it| it.0 == key).map(|it| it.1).or_else(|| old?.get(key));
            kept += usize::from(before.is_some());
            visit([before, Some(entry)])?;
        }
        let others = old.filter(|it| it.len() > kept).into_iter().flat_map(ListEntries::iter);
        others
            .filter(|(key, _)| new.and_then(|it| it.get(key)).is_none())
            .try_for_each(|(_, entry)| visit([Some(entry), None]))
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
    ) -> Result<(), Stopped> {
        if self.omits_updates {
            return self.values.steps.take(1);
        }
        let value = self.values.value(node, data, levels)?;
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
        self.written(len)
    }

    fn delete(&mut self) -> Result<(), Stopped> {
        field(DELETE, &self.path, &mut self.open);
        self.written(self.path.len())
    }

    fn written(&mut self, len: usize) -> Result<(), Stopped> {
        if self.extent != Extent::Get && self.open.len() >= GNMI_NOTIFICATION_BYTES {
            self.close();
        }
        self.values.steps.take_count(len)
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            let len = self.head.len() + self.open.len();
            let mut response = Vec::with_capacity(field_len(len));
            begin(1, len, &mut response);
            response.extend_from_slice(&self.head);
            response.append(&mut self.open);
            self.done.push(response.into());
        }
    }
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
