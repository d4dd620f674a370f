//! The queue of changes between the dispatcher and one group.

use crate::limits::{PUSH_QUEUE_MAX, PUSH_QUEUE_MS, PUSH_ROOTS_MAX};
use crate::runtime::memory;
use crate::runtime::{clock, lock};
use quorate_model::base::time::Timestamp;
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::view::View;
use quorate_model::yang::tree::KeyPath;
use quorate_protocols::push::selection::Selection;
use quorate_protocols::push::touched::DefaultConditions;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use tokio::sync::{Notify, oneshot};

/// The changes that a group has not processed yet.
pub(super) struct Inbox {
    pub(super) selection: Arc<Selection>,
    queue: Mutex<VecDeque<SourceChange>>,
    arrival: Notify,
}

/// One change of the sources, or several that were combined.
pub(super) struct SourceChange {
    /// The sources after the change.
    pub(super) sources: Arc<Sources>,
    /// The subtrees that may have changed.
    pub(super) roots: Vec<KeyPath>,
    /// New subscribers that wait for a selection from these sources.
    pub(super) waiting: Vec<oneshot::Sender<()>>,
    queued_at: Timestamp,
}

/// A snapshot of all data that need no polling.
#[derive(Clone)]
pub(super) struct Sources {
    pub(super) view: Arc<View>,
    pub(super) pushed: Vec<DeviceReport>,
    pub(super) replicated: Vec<DeviceReport>,
    pub(super) conditions: Arc<DefaultConditions>,
    /// About the bytes of running that the next sources do not share.
    pub(super) bytes: u64,
}

impl Inbox {
    pub(super) fn new(selection: Arc<Selection>) -> Self {
        Self { selection, queue: Mutex::default(), arrival: Notify::new() }
    }

    pub(super) fn put(&self, mut change: SourceChange) {
        // The dispatcher must neither wait nor lose a change, so a full queue becomes one change.
        let mut queue = lock(&self.queue);
        let bytes: u64 = queue.iter().map(|waiting| waiting.sources.bytes).sum();
        if queue.len() >= PUSH_QUEUE_MAX || bytes > memory::shares().backlog() {
            change.absorb(&mut queue);
        }

        queue.push_back(change);
        self.arrival.notify_one();
    }

    /// Returns the next change, or all of them as one if the group is late. Nothing is lost if
    /// this is cancelled.
    pub(super) async fn next(&self) -> SourceChange {
        loop {
            if let Some(change) = self.pop() {
                return change;
            }
            self.arrival.notified().await;
        }
    }

    fn pop(&self) -> Option<SourceChange> {
        let mut queue = lock(&self.queue);
        let waited_ms = clock::now().ms_since(queue.front()?.queued_at);
        if waited_ms < PUSH_QUEUE_MS {
            return queue.pop_front();
        }

        let mut newest = queue.pop_back()?;
        newest.absorb(&mut queue);
        Some(newest)
    }
}

impl SourceChange {
    pub(super) fn new(sources: &Arc<Sources>, roots: Vec<KeyPath>) -> Self {
        Self { sources: Arc::clone(sources), roots, waiting: Vec::new(), queued_at: clock::now() }
    }

    /// Moves earlier changes into this one.
    fn absorb(&mut self, earlier: &mut VecDeque<Self>) {
        for change in earlier.drain(..) {
            self.roots.extend(change.roots);
            self.waiting.extend(change.waiting);

            if self.roots.len() > PUSH_ROOTS_MAX {
                // The empty path stands for all data.
                self.roots = vec![KeyPath::default()];
            }
        }
    }
}
