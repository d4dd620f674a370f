//! Divides the notifications for one path into chunks.

use super::{BeforeAfter, DataFilter, Extent, UpdateWalk, WalkPosition, timestamp};
use crate::gnmi::proto::{Notification, Path};
use crate::gnmi::query::Query;
use crate::gnmi::values::{Halt, JsonNode, JsonText, ValueWriter};
use crate::gnmi::wire::{
    NOTIFICATION_PREFIX, SUBSCRIBE_RESPONSE_UPDATE, begin_field, field_len, put_field,
};
use crate::limits::UPDATE_CHUNK_BYTES;
use crate::push::chunks::UpdatePrinter;
use crate::push::selection::DataUpdate;
use prost::Message;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, ContainerRef};
use std::collections::VecDeque;
use std::sync::Arc;

/// Prints the notifications for one query. For a Subscribe, each chunk is a response. For a Get,
/// all chunks together are one `Notification`.
pub struct NotificationPrinter {
    query: Arc<Query>,
    schema: Arc<Schema>,
    update: Arc<DataUpdate>,
    extent: Extent,
    /// The fields with which the next chunk begins.
    head: Vec<u8>,
    /// Each pattern of the path takes one walk in each pass.
    finished_walks: usize,
    progress: WalkProgress,
}

/// One pass over the data of an update.
#[derive(Clone, Copy)]
struct Pass<'a> {
    extent: Extent,
    roots: BeforeAfter<ContainerRef<'a>>,
}

/// The state of a walk between two chunks.
#[derive(Default)]
pub(super) struct WalkProgress {
    /// The position in each open loop, the outermost last.
    pub(super) positions: Vec<WalkPosition>,
    /// The value that must be written before the walk goes on.
    pub(super) long: Option<LongJson>,
    /// The notifications that are complete, and not yet printed.
    pub(super) ended: VecDeque<NotificationBody>,
    /// The bytes of each long value. A restarted printer need not count them again.
    long_lens: Vec<usize>,
    begun_longs: usize,
}

/// The encoded updates and deletes of a notification.
pub(super) struct NotificationBody {
    /// The encoded elements of its prefix, if it is atomic.
    pub(super) atomic_prefix: Option<Vec<u8>>,
    pub(super) fields: Vec<u8>,
}

/// A value that takes several chunks.
#[derive(Clone)]
pub(super) struct LongJson {
    node: JsonNode,
    data: Child,
    text: JsonText,
    bytes_left: usize,
}

impl Query {
    /// Returns a printer for the notifications about an update.
    pub fn printer(
        self: &Arc<Self>,
        schema: &Arc<Schema>,
        update: &Arc<DataUpdate>,
        extent: Extent,
    ) -> NotificationPrinter {
        let has_prefix = self.path.prefix != Path::default();
        let prefix = has_prefix.then(|| self.path.prefix.clone());
        let head =
            Notification { timestamp: timestamp(update.time), prefix, ..Notification::default() };

        NotificationPrinter {
            query: Arc::clone(self),
            schema: Arc::clone(schema),
            update: Arc::clone(update),
            extent,
            head: head.encode_to_vec(),
            finished_walks: 0,
            progress: WalkProgress::default(),
        }
    }
}

impl NotificationPrinter {
    /// Writes the next notifications.
    fn walk(&mut self, steps: &Steps<'_>) -> Result<(), Stopped> {
        let Query { path, style, .. } = &*self.query;
        let mut walk = UpdateWalk {
            values: ValueWriter { schema: &self.schema, style, steps },
            extent: self.extent,
            omits_updates: false,
            divided: &path.divided,
            is_in_atomic: false,
            path: Vec::new(),
            keys: Vec::new(),
            fields: Vec::new(),
            ended_bytes: 0,
            visited_values: 0,
            progress: &mut self.progress,
        };
        let walks = passes(&self.update, self.extent)
            .into_iter()
            .flat_map(|pass| path.patterns.iter().map(move |pattern| (pass, pattern)));

        for (pass, pattern) in walks.skip(self.finished_walks) {
            walk.extent = pass.extent;
            walk.omits_updates = pass.extent != self.extent;

            let filter = DataFilter { pattern, levels: style.levels };
            match walk.check_capacity().and_then(|()| walk.instance(None, pass.roots, filter)) {
                Ok(()) => self.finished_walks += 1,
                Err(Halt::Full) => break,
                Err(Halt::Stopped) => return Err(Stopped),
            }
        }
        walk.end_notification(None);
        Ok(())
    }

    /// Returns the fields with which an atomic notification begins.
    fn atomic_head(&self, elements: &[u8]) -> Vec<u8> {
        let timestamp = timestamp(self.update.time);
        let mut head =
            Notification { timestamp, atomic: true, ..Notification::default() }.encode_to_vec();

        let prefix = [&self.query.path.prefix.encode_to_vec(), elements].concat();
        put_field(NOTIFICATION_PREFIX, &prefix, &mut head);
        head
    }
}

impl UpdatePrinter for NotificationPrinter {
    fn next(&mut self, steps: &Steps<'_>) -> Result<Option<Vec<u8>>, Stopped> {
        if let Some(mut long) = self.progress.long.take() {
            let values = ValueWriter { schema: &self.schema, style: &self.query.style, steps };
            let chunk = long.next(&values)?;

            long.bytes_left -= chunk.len();
            if long.text.is_unfinished() {
                self.progress.long = Some(long);
            }
            return Ok(Some(chunk));
        }

        if self.progress.ended.is_empty() {
            self.walk(steps)?;
        }
        let Some(NotificationBody { atomic_prefix, fields }) = self.progress.ended.pop_front()
        else {
            return Ok(None);
        };

        // A Get has only one notification, so only its first chunk has the head.
        if self.extent == Extent::Get {
            return Ok(Some([std::mem::take(&mut self.head), fields].concat()));
        }

        let atomic_head = atomic_prefix.map(|elements| self.atomic_head(&elements));
        let head = atomic_head.as_ref().unwrap_or(&self.head);

        let len = head.len() + fields.len();
        let mut response = Vec::with_capacity(field_len(len));
        begin_field(SUBSCRIBE_RESPONSE_UPDATE, len, &mut response);
        response.extend_from_slice(head);
        response.extend_from_slice(&fields);
        Ok(Some(response))
    }

    fn skip(&mut self, steps: &Steps<'_>) -> Result<Option<usize>, Stopped> {
        match self.progress.long.take() {
            Some(long) => Ok(Some(long.bytes_left)),
            None => Ok(self.next(steps)?.map(|chunk| chunk.len())),
        }
    }

    fn restarted(&self) -> Box<dyn UpdatePrinter> {
        let mut printer = self.query.printer(&self.schema, &self.update, self.extent);
        printer.progress.long_lens.clone_from(&self.progress.long_lens);
        Box::new(printer)
    }
}

impl WalkProgress {
    /// Lets a value follow the current chunk. Returns its bytes, which the wire needs first.
    pub(super) fn begin_long(
        &mut self,
        json: LongJson,
        values: &ValueWriter<'_>,
    ) -> Result<usize, Stopped> {
        let len = match self.long_lens.get(self.begun_longs) {
            Some(len) => *len,
            None => {
                let len = json.clone().count_bytes(values)?;
                self.long_lens.push(len);
                len
            }
        };

        self.begun_longs += 1;
        self.long = Some(LongJson { bytes_left: len, ..json });
        Ok(len)
    }
}

impl LongJson {
    pub(super) fn new(node: Option<NodeId>, data: ChildRef<'_>, levels: u32) -> Self {
        Self {
            node: JsonNode::outermost(node, levels),
            data: data.to_owned(),
            text: JsonText::up_to(UPDATE_CHUNK_BYTES),
            bytes_left: 0,
        }
    }

    fn next(&mut self, values: &ValueWriter<'_>) -> Result<Vec<u8>, Stopped> {
        match values.json(self.node, self.data.as_ref(), &mut self.text) {
            Ok(()) | Err(Halt::Full) => Ok(std::mem::take(&mut self.text.bytes)),
            Err(Halt::Stopped) => Err(Stopped),
        }
    }

    fn count_bytes(mut self, values: &ValueWriter<'_>) -> Result<usize, Stopped> {
        let mut total = 0;
        loop {
            let len = self.next(values)?.len();
            values.steps.take_count(len)?;
            total += len;

            if !self.text.is_unfinished() {
                return Ok(total);
            }
        }
    }
}

fn passes(update: &DataUpdate, extent: Extent) -> Vec<Pass<'_>> {
    let roots = BeforeAfter {
        old: Some(update.before.root.as_ref()),
        new: Some(update.after.root.as_ref()),
    };

    match (&update.current, extent) {
        // The data of a failed provider are neither deleted nor repeated. So the first pass finds
        // the deletes with these data, and the second one writes the updates without them.
        (Some(current), Extent::Everything { .. }) => vec![
            Pass { extent: Extent::Changes, roots },
            Pass { extent, roots: BeforeAfter { old: None, new: Some(current.root.as_ref()) } },
        ],
        _ => vec![Pass { extent, roots }],
    }
}
