//! The event stream of a node (RFC 5277). One thread turns the feed of commits into events, and writes all
//! events to the event log (`writer.rs`). A subscriber is a position in this log (`reader.rs`).

pub(crate) mod reader;
pub(crate) mod subscribers;
pub(crate) mod subscription;
mod writer;

use crate::limits::{EVENT_BATCH_MS, EVENT_SYNC_MS, EVENT_WAIT_MS};
use crate::runtime::lock;
use crate::runtime::memory;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::spawn_blocking;
use quorate_cluster::limits::EVENT_QUEUE_MAX;
use quorate_cluster::notification::event::StreamEvent;
use quorate_cluster::notification::feed::FeedItem;
use quorate_cluster::storage::DiskError;
use quorate_model::base::limits::AGENT_STACK_BYTES;
use quorate_model::state::operational::streams::ReplayLog;
use reader::Published;
use std::collections::VecDeque;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;
pub(crate) use writer::EventWriter;

const WAIT: Duration = Duration::from_millis(EVENT_WAIT_MS);

/// The interface of the stream. Adding an event never waits.
#[derive(Clone, Default)]
pub(crate) struct EventStream(Arc<SharedStream>);

#[derive(Default)]
struct SharedStream {
    inbox: Mutex<EventInbox>,
    filled: Condvar,
    published: Mutex<Published>,
    /// The number of subscribers.
    readers: AtomicUsize,
    /// Notified after each write.
    written: Notify,
    /// Notified of each event that must be durable soon.
    urgent: Notify,
    /// The lock is held during a sync, so that the requests that wait meanwhile share the next one.
    synced: Arc<tokio::sync::Mutex<SyncProgress>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Default)]
struct SyncProgress {
    /// A sync was tried for the records with lower numbers.
    tried: u64,
    /// The records with lower numbers may be lost, because a sync has failed.
    doubtful: u64,
}

/// The state of the writer after some jobs.
#[derive(Debug, Clone, Copy)]
struct WriterProgress {
    /// The number of the next record.
    next: u64,
    is_written: bool,
}

/// Reports when the events before it are published.
pub(crate) struct EventReceipt(oneshot::Receiver<WriterProgress>);

#[derive(Default)]
struct EventInbox {
    jobs: VecDeque<WriterJob>,
    is_open: bool,
    /// The size of the events and changes in `jobs`.
    bytes: usize,
    /// The number of this member's events that a full queue dropped since the writer last took jobs.
    dropped: u64,
    /// True while the writer lets items of the feed collect, because nobody waits for them.
    is_collecting: bool,
}

enum WriterJob {
    Feed(FeedItem),
    Event(StreamEvent),
    Capabilities(Vec<String>),
    /// Called when all earlier jobs are done.
    Then(Box<dyn FnOnce(WriterProgress) + Send>),
}

impl EventInbox {
    fn is_full(&self) -> bool {
        let bytes = u64::try_from(self.bytes).unwrap_or(u64::MAX);
        self.jobs.len() >= EVENT_QUEUE_MAX || bytes >= memory::shares().backlog()
    }

    fn push(&mut self, job: WriterJob) {
        self.bytes = self.bytes.saturating_add(match &job {
            WriterJob::Feed(item) => item.entry.as_ref().map_or(0, |entry| entry.bytes),
            WriterJob::Event(event) => event.content.len(),
            WriterJob::Capabilities(_) | WriterJob::Then(_) => 0,
        });
        self.jobs.push_back(job);
    }
}

/// The writer does not keep up, or has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the event log of this node does not keep up: its disk may not respond")]
pub(crate) struct StreamBusy;

impl EventStream {
    /// Starts the thread of the writer.
    ///
    /// # Errors
    /// If the system has no resources for it.
    pub(crate) fn start(writer: EventWriter) -> std::io::Result<Self> {
        let stream = Self::default();
        *lock(&stream.0.published) = writer.published();
        lock(&stream.0.inbox).is_open = true;
        let shared = Arc::clone(&stream.0);
        let thread = std::thread::Builder::new().name("events".to_owned());
        let thread = thread.stack_size(AGENT_STACK_BYTES).spawn(move || writer.run(&shared))?;
        *lock(&stream.0.thread) = Some(thread);
        Ok(stream)
    }

    /// Stores the waiting events durably, and releases the data directory.
    pub(crate) fn stop(&self) {
        lock(&self.0.inbox).is_open = false;
        self.0.filled.notify_one();
        let thread = lock(&self.0.thread).take();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the thread that writes events has panicked");
        }
        self.sync();
        lock(&self.0.published).files = None;
    }

    /// Adds items of the feed. If the queue is full, an item replaces the one before it, and the writer
    /// reports a jump.
    pub(crate) fn feed(&self, items: Vec<FeedItem>) {
        let mut inbox = lock(&self.0.inbox);
        for mut item in items {
            if inbox.is_full() {
                item.entry = None;
                if let Some(WriterJob::Feed(FeedItem { entry: None, .. })) = inbox.jobs.back() {
                    inbox.jobs.pop_back();
                }
            }
            inbox.push(WriterJob::Feed(item));
        }
        let is_wanted = !inbox.is_collecting;
        drop(inbox);
        if is_wanted {
            self.0.filled.notify_one();
        }
    }

    /// Adds an event of this member. If the queue is full, the writer logs how many were dropped.
    pub(crate) fn emit(&self, event: StreamEvent) {
        self.emit_batched(event);
        self.0.urgent.notify_one();
    }

    /// Adds a frequent event of this member, which is not worth a write to the flash of its own.
    pub(crate) fn emit_batched(&self, event: StreamEvent) {
        if self.push([WriterJob::Event(event)]).is_err() {
            lock(&self.0.inbox).dropped += 1;
        }
    }

    /// Adds an event of this member, if there is one, and returns a receipt for it and all earlier ones.
    ///
    /// # Errors
    /// The queue is full, and the event is not told.
    pub(crate) fn offer(&self, event: Option<StreamEvent>) -> Result<EventReceipt, StreamBusy> {
        if event.is_some() {
            self.0.urgent.notify_one();
        }

        let (sender, receipt) = oneshot::channel();
        let then = WriterJob::Then(Box::new(move |done| sender.send(done).unwrap_or_default()));
        self.push(event.map(WriterJob::Event).into_iter().chain([then]))?;
        Ok(EventReceipt(receipt))
    }

    /// Tells how the capabilities differ from those of the start before.
    pub(crate) fn announce(&self, capabilities: &[String]) {
        // If the queue is full, the next start tells the difference.
        self.push([WriterJob::Capabilities(capabilities.to_vec())]).unwrap_or_default();
    }

    fn push(&self, jobs: impl IntoIterator<Item = WriterJob>) -> Result<(), StreamBusy> {
        let mut inbox = lock(&self.0.inbox);
        if !inbox.is_open || inbox.is_full() {
            return Err(StreamBusy);
        }
        jobs.into_iter().for_each(|job| inbox.push(job));
        drop(inbox);
        self.0.filled.notify_one();
        Ok(())
    }

    /// Waits until all events so far are published, and returns the number of the next record.
    ///
    /// # Errors
    /// This takes longer than `EVENT_WAIT_MS`.
    pub(crate) async fn caught_up(&self) -> Result<u64, StreamBusy> {
        let done = timeout(WAIT, self.offer(None)?.0).await;
        Ok(done.ok().and_then(Result::ok).ok_or(StreamBusy)?.next)
    }

    /// Waits until the events of a receipt are durable. Returns false if that is not known in time.
    pub(crate) async fn made_durable(&self, receipt: EventReceipt) -> bool {
        let syncing = async {
            let wanted = receipt.0.await.ok().filter(|done| done.is_written)?.next;
            let (mut synced, stream) =
                (Arc::clone(&self.0.synced).lock_owned().await, self.clone());
            if synced.tried < wanted {
                // The thread has the lock, so a disk that hangs holds only one thread.
                let sync = move || {
                    let is_durable;
                    (synced.tried, is_durable) = stream.sync();
                    synced.doubtful = if is_durable { synced.doubtful } else { synced.tried };
                    synced
                };
                synced = spawn_blocking(sync).await.ok()?;
            }
            Some(synced.doubtful < wanted)
        };
        timeout(WAIT, syncing).await == Ok(Some(true))
    }

    /// Makes all events so far durable, on a thread that may block. A snapshot needs this: after it, a start
    /// no longer repeats the log entries from which the events could be made again.
    pub(crate) fn make_durable(&self) {
        let (sender, done) = std::sync::mpsc::sync_channel(1);
        let then = WriterJob::Then(Box::new(move |_| sender.send(()).unwrap_or_default()));
        if self.push([then]).is_ok() && done.recv_timeout(WAIT).is_ok() {
            self.sync();
        }
    }

    /// Syncs the published records. Returns the number of the next one, and whether they are durable.
    fn sync(&self) -> (u64, bool) {
        let published = lock(&self.0.published);
        let (files, next) = (published.files.clone(), published.next);
        drop(published);
        let report = |error: &DiskError| tracing::warn!(%error, "could not sync the event log");
        (next, files.is_some_and(|files| files.sync().inspect_err(report).is_ok()))
    }

    /// Makes the events durable until the shutdown signal. This also repeats a failed write. Those of
    /// commits can wait, because a start makes them again from the log.
    pub(crate) async fn keep_durable(self, mut shutdown: Shutdown) {
        let syncing = async {
            loop {
                self.0.written.notified().await;
                drop(
                    timeout(Duration::from_millis(EVENT_BATCH_MS), self.0.urgent.notified()).await,
                );
                tokio::time::sleep(Duration::from_millis(EVENT_SYNC_MS)).await;
                if let Ok(receipt) = self.offer(None) {
                    self.made_durable(receipt).await;
                }
            }
        };
        tokio::select! {
            () = shutdown.requested() => {}
            () = syncing => {}
        }
    }

    /// Returns the times for `/netconf/streams`.
    pub(crate) fn replay_log(&self) -> ReplayLog {
        lock(&self.0.published).replay_log()
    }
}

#[cfg(test)]
mod tests;
