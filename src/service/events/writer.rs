//! The thread that makes events and writes them to the event log.

use super::reader::{Published, SharedRecord};
use super::{EventInbox, SharedStream, WriterJob, WriterProgress};
use crate::limits::{EVENT_AHEAD_MS_MAX, EVENT_COLLECT_MS};
use crate::runtime::{clock, lock};
use quorate_cluster::limits::EVENT_READ_BYTES;
use quorate_cluster::notification::event::StreamEvent;
use quorate_cluster::notification::feed::{FeedItem, FeedPosition};
use quorate_cluster::storage::{Disk, DiskError, EventLog, EventRecord, replace_file};
use quorate_model::base::ids::LogIndex;
use quorate_model::base::time::EventTime;
use quorate_model::yang::schema::Schema;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// The file with the capabilities of the last start, one in each line.
const CAPABILITIES: &str = "capabilities";

/// The owner of the event log. A record has all events of one job, and the position in the feed after it.
/// So after a crash, the events of a log entry are stored completely or not at all.
pub(crate) struct EventWriter {
    disk: Arc<dyn Disk>,
    schema: Arc<Schema>,
    log: EventLog,
    position: FeedPosition,
    /// The records that are not published yet, and their size.
    records: Vec<SharedRecord>,
    bytes: usize,
    has_failed: bool,
}

/// Returns the content of a record.
pub(super) fn decode(record: &EventRecord) -> (FeedPosition, Vec<StreamEvent>) {
    // A later version of the program may have written it.
    postcard::from_bytes(&record.content).unwrap_or_default()
}

/// Waits a moment for further commits, unless there is a subscriber or another job. A thread that wakes and writes
/// for each commit would take the processor from the next one.
fn collect_feed(stream: &SharedStream) {
    if stream.readers.load(Ordering::Relaxed) > 0 {
        return;
    }
    let mut inbox = lock(&stream.inbox);
    if inbox.is_open && inbox.jobs.iter().all(|it| matches!(it, WriterJob::Feed(_))) {
        inbox.is_collecting = true;
        let woken = stream.filled.wait_timeout(inbox, Duration::from_millis(EVENT_COLLECT_MS));
        woken.unwrap_or_else(PoisonError::into_inner).0.is_collecting = false;
    }
}

impl EventWriter {
    /// Takes over an event log with its last record. `last_index` is the end of the Raft log.
    ///
    /// # Errors
    /// The events are newer than the Raft log, and cannot be deleted.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        schema: Arc<Schema>,
        mut log: EventLog,
        last: Option<EventRecord>,
        last_index: LogIndex,
    ) -> Result<Self, DiskError> {
        let mut position = last.map(|last| decode(&last).0).unwrap_or_default();
        if position.index > last_index {
            tracing::warn!(
                "deleting the event log: it is newer than the data, which must be a restored copy"
            );
            log.clear(clock::event_time())?;
            position = FeedPosition::default();
        }
        Ok(Self { disk, schema, log, position, records: Vec::new(), bytes: 0, has_failed: false })
    }

    /// Returns the last line of the commit history whose events are stored.
    pub(crate) fn fed_line(&self) -> u64 {
        self.position.line
    }

    pub(super) fn published(&self) -> Published {
        Published::new(&self.log)
    }

    pub(super) fn run(mut self, stream: &SharedStream) {
        let mut jobs = VecDeque::new();
        loop {
            let is_idle = |inbox: &mut EventInbox| inbox.is_open && inbox.jobs.is_empty();
            let inbox = stream.filled.wait_while(lock(&stream.inbox), is_idle);
            let mut inbox = inbox.unwrap_or_else(PoisonError::into_inner);
            std::mem::swap(&mut jobs, &mut inbox.jobs);
            let count = std::mem::take(&mut inbox.dropped);
            inbox.bytes = 0;
            drop(inbox);
            if jobs.is_empty() {
                return;
            }
            if count > 0 {
                tracing::warn!(count, "dropped events, because the event log does not keep up");
            }
            while let Some(job) = jobs.pop_front() {
                self.carry_out(stream, job);
                if jobs.is_empty() || self.bytes >= EVENT_READ_BYTES {
                    self.publish(stream);
                }
            }
            jobs.shrink_to(EVENT_READ_BYTES / size_of::<WriterJob>());
            collect_feed(stream);
        }
    }

    fn carry_out(&mut self, stream: &SharedStream, job: WriterJob) {
        match job {
            WriterJob::Feed(item) => self.add_item(item),
            WriterJob::Event(event) => self.add_own(event),
            WriterJob::Capabilities(capabilities) => {
                if let Err(error) = self.announce(stream, &capabilities) {
                    tracing::warn!(%error, "could not store the capabilities for the next start");
                }
            }
            WriterJob::Then(call) => {
                self.publish(stream);
                call(WriterProgress { next: self.log.next(), is_written: !self.has_failed });
            }
        }
    }

    /// Adds the events of an item. A bug here must not end the node, because each start would repeat it.
    fn add_item(&mut self, item: FeedItem) {
        let before = self.position;
        let events = catch_unwind(AssertUnwindSafe(|| self.position.advance(&self.schema, &item)));
        let events = events.unwrap_or_else(|_| {
            tracing::error!(
                line = item.line.number,
                "could not make the events of a change, telling a jump"
            );
            self.position = before;
            self.position.advance(&self.schema, &FeedItem { entry: None, ..item })
        });
        events.into_iter().for_each(|events| self.add(events));
    }

    /// Adds an event of this member. The clocks of the members differ, so its time is moved behind the
    /// earlier events, unless these are far ahead.
    fn add_own(&mut self, mut event: StreamEvent) {
        let (now, next) = (clock::event_time(), self.log.latest().0.saturating_add(1));
        let is_near = next.saturating_sub(now.0) <= EVENT_AHEAD_MS_MAX * 1000;
        event.time = if is_near { now.max(EventTime(next)) } else { now }.next_for_member();
        self.add(vec![event]);
    }

    fn add(&mut self, events: Vec<StreamEvent>) {
        let time = events.iter().map(|event| event.time).max().unwrap_or_default();
        let length: usize = events.iter().map(|it| it.path.len() + it.content.len()).sum();
        let buffer = Vec::with_capacity(length + size_of::<StreamEvent>());
        // Writing to a vector cannot fail.
        let content =
            postcard::serialize_with_flavor(&(self.position, &events), buffer).unwrap_or_default();
        let record = self.log.record(time, content);
        self.bytes += record.content.len();
        self.records.push(SharedRecord::new(&record, events));
        self.log.add(record);
    }

    /// Writes the new records, and then shows them to the subscribers.
    fn publish(&mut self, stream: &SharedStream) {
        if self.records.is_empty() && !self.has_failed {
            return;
        }
        let written = self.log.write();
        match (&written, self.has_failed) {
            (Err(error), false) => tracing::warn!(
                %error,
                "could not write the event log: replays can miss events"
            ),
            (Ok(()), true) => tracing::info!("writing the event log again"),
            (Err(_), true) | (Ok(()), false) => {}
        }
        (self.has_failed, self.bytes) = (written.is_err(), 0);
        let woken = lock(&stream.published).add(&self.log, self.records.drain(..));
        woken.iter().for_each(|sleeper| sleeper.wake());
        stream.written.notify_one();
        if self.has_failed {
            stream.urgent.notify_one();
        }
    }

    fn announce(
        &mut self,
        stream: &SharedStream,
        capabilities: &[String],
    ) -> Result<(), DiskError> {
        let text = capabilities.join("\n");
        match self.disk.size(CAPABILITIES) {
            Err(DiskError::Missing { .. }) => {}
            size => {
                let bytes = self.disk.read(CAPABILITIES, 0, size?.try_into().unwrap_or(0))?;
                let before = String::from_utf8_lossy(&bytes);
                if before == text {
                    return Ok(());
                }
                let [before, after] = [&*before, &text].map(|it| it.lines().collect::<Vec<_>>());
                StreamEvent::capability_changes(&before, &after)
                    .into_iter()
                    .for_each(|it| self.add_own(it));
                self.publish(stream);
                self.log.files().sync()?;
            }
        }
        replace_file(&*self.disk, CAPABILITIES, text.as_bytes())
    }
}
