//! The readers of the event stream. A reader that is behind costs only its position: it takes the newest
//! records from memory, and older ones from the files. A reader that has caught up sleeps, and only the
//! kinds of events that its filter names wake it.

use super::EventStream;
use super::writer::decode;
use crate::limits::{EVENT_RING_MAX, EVENT_SEARCH_MAX};
use crate::runtime::lock;
use crate::runtime::tasks::spawn_blocking;
use portable_atomic::{AtomicU64, Ordering};
use quorate_cluster::limits::{EVENT_READ_BYTES, EVENT_RING_BYTES_MAX};
use quorate_cluster::notification::delivery::SharedEvent;
use quorate_cluster::notification::event::StreamEvent;
use quorate_cluster::storage::{EventCursor, EventFiles, EventLog, EventRecord};
use quorate_model::base::time::EventTime;
use quorate_model::state::operational::streams::ReplayLog;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tokio::sync::Notify;

/// The name under which the readers sleep that wait for every kind of event.
const ANY_KIND: &str = "";

/// The number of readers so far.
static READERS: AtomicU64 = AtomicU64::new(0);

/// The position of one subscription.
pub(crate) struct EventReader {
    stream: EventStream,
    /// A number that no other reader has.
    id: u64,
    /// The values of `StreamEvent::top` that concern this reader.
    kinds: Vec<String>,
    cursor: EventCursor,
    /// Records before `cursor` that were given back.
    held: Vec<Arc<SharedRecord>>,
    sleeper: Arc<Sleeper>,
    /// True if `cursor` is outdated, and `sleeper` has the first record that concerns this reader.
    is_asleep: bool,
}

/// The part of a reader that the writer wakes.
#[derive(Default)]
pub(super) struct Sleeper {
    /// `u64::MAX` until there is a record for the reader. It changes only under the lock of `Published`.
    first: AtomicU64,
    woken: Notify,
}

/// The events of one record.
pub(crate) struct SharedRecord {
    pub(crate) number: u64,
    latest_before: EventTime,
    bytes: usize,
    pub(crate) events: Vec<SharedEvent>,
}

impl SharedRecord {
    /// Returns an event that the log does not have. It belongs before the record with this number.
    pub(crate) fn unstored(number: u64, event: StreamEvent) -> Self {
        Self { number, latest_before: event.time, bytes: 0, events: vec![SharedEvent::new(event)] }
    }
}

/// The records that readers may see.
///
/// Invariant: `ring` has the records directly before `next`.
#[derive(Default)]
pub(super) struct Published {
    pub(super) files: Option<EventFiles>,
    pub(super) next: u64,
    latest: EventTime,
    ring: VecDeque<Arc<SharedRecord>>,
    ring_bytes: usize,
    sleepers: BTreeMap<String, BTreeMap<u64, Arc<Sleeper>>>,
}

/// The beginning of a replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplayStart {
    /// The record with this number has an event with exactly the requested time.
    At(u64),
    /// No event has this time.
    Between,
    /// Later events than this time were deleted.
    Aged,
}

/// The next record of a reader was deleted, because the reader is too slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EventsLost;

impl EventReader {
    /// Returns a reader before the record `next`. Without `kinds`, every event wakes it.
    pub(crate) fn new(stream: &EventStream, kinds: Option<Vec<String>>, next: u64) -> Self {
        stream.0.readers.fetch_add(1, Ordering::Relaxed);
        Self {
            stream: stream.clone(),
            id: READERS.fetch_add(1, Ordering::Relaxed),
            kinds: kinds.unwrap_or_else(|| vec![ANY_KIND.to_owned()]),
            cursor: EventCursor::before(next),
            held: Vec::new(),
            sleeper: Arc::default(),
            is_asleep: false,
        }
    }

    /// Returns the latest time of all events.
    pub(crate) fn latest(&self) -> EventTime {
        lock(&self.stream.0.published).latest
    }

    /// Goes back to the beginning of a replay from `start`: to the record with exactly this time, or else to
    /// the first record or gap that can have a later event.
    pub(crate) async fn go_back(&mut self, start: EventTime) -> ReplayStart {
        let (end, mut first_later, mut later) = (self.cursor.next, None, 0);
        let (mut expected, latest) = lock(&self.stream.0.published).beginning_before(start);
        self.cursor = EventCursor::before(expected);
        while self.cursor.next < end && later <= EVENT_SEARCH_MAX {
            for record in self.take_from_anywhere(end).await {
                let times = || record.events.iter().map(|shared| shared.event.time);
                if times().any(|time| time == start) {
                    self.cursor = EventCursor::before(record.number);
                    return ReplayStart::At(record.number);
                }
                if record.latest_before > start && record.number != expected {
                    first_later.get_or_insert(expected);
                }
                if times().any(|time| time > start) {
                    first_later.get_or_insert(record.number);
                    later += 1;
                }
                expected = record.number + 1;
            }
        }
        self.cursor = EventCursor::before(first_later.unwrap_or(end));
        if latest > start { ReplayStart::Aged } else { ReplayStart::Between }
    }

    /// Returns the number of the next record that may concern this reader.
    pub(crate) fn next(&mut self) -> u64 {
        if std::mem::take(&mut self.is_asleep) {
            let published = lock(&self.stream.0.published);
            self.cursor.next = self.sleeper.first.load(Ordering::Relaxed).min(published.next);
        }
        self.held.first().map_or(self.cursor.next, |first| first.number)
    }

    /// Lets the next `take` return these last records of the previous one.
    pub(crate) fn give_back(&mut self, records: Vec<Arc<SharedRecord>>) {
        self.held = records;
    }

    /// Waits until there is a record for this reader. Nothing is lost if this is cancelled.
    pub(crate) async fn ready(&mut self) {
        if !self.is_asleep {
            let mut published = lock(&self.stream.0.published);
            if self.cursor.next < published.next || !self.held.is_empty() {
                return;
            }
            self.sleeper.first.store(u64::MAX, Ordering::Relaxed);
            for kind in &self.kinds {
                let sleepers = published.sleepers.entry(kind.clone()).or_default();
                sleepers.insert(self.id, Arc::clone(&self.sleeper));
            }
            self.is_asleep = true;
        }
        while self.sleeper.first.load(Ordering::Relaxed) == u64::MAX {
            self.sleeper.woken.notified().await;
        }
    }

    /// Returns the next records before the number `end`: about `EVENT_READ_BYTES` at most. It leaves out
    /// those that are damaged or were not written.
    ///
    /// # Errors
    /// The next one was deleted.
    pub(crate) async fn take(&mut self, end: u64) -> Result<Vec<Arc<SharedRecord>>, EventsLost> {
        if !self.held.is_empty() {
            return Ok(std::mem::take(&mut self.held));
        }
        let expected = self.next();
        let records = self.take_from_anywhere(end).await;
        let first = records.first().map_or(self.cursor.next, |record| record.number);
        let is_deleted = first != expected && expected < lock(&self.stream.0.published).oldest().0;
        if is_deleted { Err(EventsLost) } else { Ok(records) }
    }

    async fn take_from_anywhere(&mut self, end: u64) -> Vec<Arc<SharedRecord>> {
        let (files, in_memory) = {
            let published = lock(&self.stream.0.published);
            let in_memory = published.ring.front().map_or(published.next, |first| first.number);
            if let Some(skipped) = self.cursor.next.checked_sub(in_memory) {
                let mut bytes = 0;
                let records = published.ring.iter().skip(skipped.try_into().unwrap_or(usize::MAX));
                let records = records.take_while(|record| {
                    let has_room = bytes < EVENT_READ_BYTES;
                    bytes += record.bytes;
                    has_room && record.number < end
                });
                let records: Vec<_> = records.cloned().collect();
                self.cursor.next = records.last().map_or(self.cursor.next, |last| last.number + 1);
                return records;
            }
            (published.files.clone(), in_memory)
        };
        let (mut cursor, end) = (self.cursor, end.min(in_memory));
        let read = move || {
            let mut records = files.map(|files| files.read(&mut cursor)).unwrap_or_default();
            if records.last().is_none_or(|last| last.number >= end) {
                records.retain(|record| record.number < end);
                cursor = EventCursor::before(end);
            }
            let shared = |record| Arc::new(SharedRecord::new(record, decode(record).1));
            (records.iter().map(shared).collect(), cursor)
        };
        let read = spawn_blocking(read).await;
        let records;
        (records, self.cursor) = read.unwrap_or((Vec::new(), EventCursor::before(end)));
        records
    }
}

impl Drop for EventReader {
    fn drop(&mut self) {
        self.stream.0.readers.fetch_sub(1, Ordering::Relaxed);
        let mut published = lock(&self.stream.0.published);
        for kind in &self.kinds {
            published.sleepers.get_mut(kind).map(|sleepers| sleepers.remove(&self.id));
        }
    }
}

impl Sleeper {
    pub(super) fn wake(&self) {
        self.woken.notify_one();
    }
}

impl SharedRecord {
    pub(super) fn new(record: &EventRecord, events: Vec<StreamEvent>) -> Self {
        let EventRecord { number, latest_before, ref content, .. } = *record;
        let events = events.into_iter().map(SharedEvent::new).collect();
        Self { number, latest_before, bytes: content.len(), events }
    }
}

impl Published {
    pub(super) fn new(log: &EventLog) -> Self {
        let files = Some(log.files().clone());
        Self { files, next: log.next(), latest: log.latest(), ..Self::default() }
    }

    /// Adds the newest records of `log`. Returns the sleepers that the caller must wake.
    pub(super) fn add(
        &mut self,
        log: &EventLog,
        records: impl Iterator<Item = SharedRecord>,
    ) -> Vec<Arc<Sleeper>> {
        (self.files, self.next, self.latest) =
            (Some(log.files().clone()), log.next(), log.latest());
        let mut woken = Vec::new();
        for record in records {
            for kind in record.events.iter().flat_map(|shared| [shared.event.top(), ANY_KIND]) {
                for sleeper in
                    self.sleepers.remove(kind).into_iter().flat_map(BTreeMap::into_values)
                {
                    sleeper.first.fetch_min(record.number, Ordering::Relaxed);
                    woken.push(sleeper);
                }
            }
            self.ring_bytes += record.bytes;
            self.ring.push_back(Arc::new(record));
        }
        while self.ring.len() > EVENT_RING_MAX || self.ring_bytes > EVENT_RING_BYTES_MAX {
            self.ring_bytes -= self.ring.pop_front().map_or(0, |oldest| oldest.bytes);
        }
        woken
    }

    /// Returns the numbers of the records at which a search can begin, each with the latest time before it.
    fn beginnings(&self) -> impl Iterator<Item = (u64, EventTime)> {
        let in_memory = self.ring.front().map(|first| (first.number, first.latest_before));
        let stored = self.files.iter().flat_map(EventFiles::segment_starts);
        stored.chain(in_memory).chain([(self.next, self.latest)])
    }

    fn oldest(&self) -> (u64, EventTime) {
        self.beginnings().min().unwrap_or_default()
    }

    /// Returns the last beginning before which all events are earlier than `start`, or the oldest one.
    fn beginning_before(&self, start: EventTime) -> (u64, EventTime) {
        let earlier = self.beginnings().filter(|(_, latest)| *latest < start);
        earlier.max().unwrap_or_else(|| self.oldest())
    }

    pub(super) fn replay_log(&self) -> ReplayLog {
        let created = self.files.as_ref().map(|files| files.created).unwrap_or_default();
        ReplayLog { created, aged: Some(self.oldest().1).filter(|aged| aged.0 > 0) }
    }
}
