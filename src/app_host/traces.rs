//! Copies the messages of applications for `quorate applications --trace`. A slow trace loses
//! messages, and delays nobody.

use crate::app_protocol::trace_masking::Sender;
use crate::limits::{TRACE_BYTES_MAX, TRACE_MESSAGES_MAX, TRACES_MAX};
use crate::runtime::{clock, lock};
use portable_atomic::{AtomicBool, AtomicU64, Ordering};
use quorate_model::base::time::EventTime;
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// The traces of a node.
#[derive(Default)]
pub(crate) struct Traces {
    /// False if there is no watcher, so that a message takes no lock.
    is_active: AtomicBool,
    watchers: Mutex<Vec<Watcher>>,
    connections: AtomicU64,
}

struct Watcher {
    application: String,
    queue: mpsc::Sender<TracedMessage>,
    bytes: Arc<Semaphore>,
    missed: u64,
}

/// A message, with its secrets.
pub(crate) struct TracedMessage {
    pub(crate) connection: u64,
    pub(crate) from: Sender,
    pub(crate) time: EventTime,
    /// Empty if the message is too long.
    pub(crate) line: Vec<u8>,
    /// The number of messages before this one that are left out.
    pub(crate) missed: u64,
    _bytes: OwnedSemaphorePermit,
}

/// The messages of one connection pass through it.
#[derive(Default)]
pub(crate) struct Tap {
    traces: Arc<Traces>,
    connection: u64,
    application: Mutex<String>,
    /// The beginning of the line that the agent is sending.
    unfinished: Mutex<Vec<u8>>,
}

impl Traces {
    /// Returns the tap of a new connection.
    pub(crate) fn tap(self: &Arc<Self>) -> Tap {
        let connection = self.connections.fetch_add(1, Ordering::Relaxed);
        Tap { traces: Arc::clone(self), connection, ..Tap::default() }
    }

    /// Returns the future messages of an application, or `None` if there are too many traces.
    pub(crate) fn watch(&self, application: String) -> Option<mpsc::Receiver<TracedMessage>> {
        let mut watchers = lock(&self.watchers);
        watchers.retain(|watcher| !watcher.queue.is_closed());
        if watchers.len() >= TRACES_MAX {
            return None;
        }

        let (queue, messages) = mpsc::channel(TRACE_MESSAGES_MAX);
        let bytes = Arc::new(Semaphore::new(TRACE_BYTES_MAX));
        watchers.push(Watcher { application, queue, bytes, missed: 0 });
        self.is_active.store(true, Ordering::Relaxed);
        Some(messages)
    }
}

impl Tap {
    /// Sets the name under which the connection is traced.
    pub(crate) fn name(&self, application: &str) {
        application.clone_into(&mut lock(&self.application));
    }

    /// Records a line of the application.
    pub(crate) fn received(&self, line: &[u8]) {
        if self.traces.is_active.load(Ordering::Relaxed) {
            self.copy(Sender::Application, line);
        }
    }

    /// Records bytes of the agent, which need not be whole lines.
    pub(crate) fn sent(&self, bytes: &[u8]) {
        if !self.traces.is_active.load(Ordering::Relaxed) {
            return;
        }

        let mut line = lock(&self.unfinished);
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            let bytes_left = TRACE_BYTES_MAX.saturating_sub(line.len());
            line.extend(chunk.iter().take(bytes_left));
            if chunk.ends_with(b"\n") {
                self.copy(Sender::Agent, &std::mem::take(&mut *line));
            }
        }
    }

    fn copy(&self, from: Sender, line: &[u8]) {
        let mut watchers = lock(&self.traces.watchers);
        watchers.retain(|watcher| !watcher.queue.is_closed());
        self.traces.is_active.store(!watchers.is_empty(), Ordering::Relaxed);

        let line = if line.len() <= TRACE_BYTES_MAX / 2 { line } else { &[] };
        let application = lock(&self.application);
        for watcher in watchers.iter_mut().filter(|it| it.application == *application) {
            let length = u32::try_from(line.len()).unwrap_or(u32::MAX);
            let bytes = Arc::clone(&watcher.bytes).try_acquire_many_owned(length);
            match (watcher.queue.try_reserve(), bytes) {
                (Ok(place), Ok(bytes)) => place.send(TracedMessage {
                    connection: self.connection,
                    from,
                    time: clock::event_time(),
                    line: line.to_vec(),
                    missed: std::mem::take(&mut watcher.missed),
                    _bytes: bytes,
                }),
                _ => watcher.missed += 1,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Arc, TRACE_BYTES_MAX, TRACE_MESSAGES_MAX, TRACES_MAX, Traces};

    #[test]
    fn a_slow_trace_counts_the_messages_that_it_loses() {
        for (length, kept) in [(1, TRACE_MESSAGES_MAX), (TRACE_BYTES_MAX / 4, 4)] {
            let traces = Arc::new(Traces::default());
            let mut messages = traces.watch("fans".to_owned()).unwrap();
            let tap = traces.tap();
            tap.name("fans");

            (0..kept + 3).for_each(|_| tap.received(&vec![b'x'; length]));
            (0..kept).for_each(|_| assert_eq!(messages.try_recv().unwrap().missed, 0));

            tap.sent(b"la");
            tap.sent(b"st\nnext");
            let last = messages.try_recv().unwrap();
            assert_eq!((&*last.line, last.missed), (&b"last\n"[..], 3));
        }
    }

    #[test]
    fn an_ended_trace_frees_its_slot() {
        let traces = Traces::default();
        let mut open: Vec<_> = std::iter::from_fn(|| traces.watch("a".to_owned())).collect();
        assert_eq!(open.len(), TRACES_MAX);

        open.pop();
        assert!(traces.watch("a".to_owned()).is_some());
    }
}
