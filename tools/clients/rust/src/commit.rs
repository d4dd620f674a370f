//! The progress of the commit that has begun to arrive.

use crate::entry::{Effect, RawEntry};
use crate::limits::{ERROR_CHARS_MAX, NAMED_BYTES_MAX, NAMED_PATHS_MAX};
use serde::Serialize;
use std::collections::BTreeSet;

/// The state of one commit.
#[derive(Default)]
pub(crate) struct CommitProgress {
    /// The entries of its `prepare`, with their subscriptions.
    pub(crate) prepared: Vec<(usize, RawEntry)>,
    /// True if all deletions are done.
    pub(crate) has_deleted: bool,
    /// True if entries must wait for the end of the whole content, which shows the deletions.
    pub(crate) defers: bool,
    pub(crate) deferred: Vec<(usize, RawEntry)>,
    /// The subscriptions with a deferred entry that has a place. Later places depend on it.
    pub(crate) reordered: BTreeSet<usize>,
    pub(crate) named: NamedFailures,
    /// True if a function has failed that belongs to no path.
    pub(crate) has_unnamed_failure: bool,
}

/// The paths at which a commit has failed.
#[derive(Default, Serialize)]
pub(crate) struct NamedFailures {
    failed: Vec<FailedPath>,
    more: bool,
    #[serde(skip)]
    bytes: usize,
}

#[derive(Serialize)]
struct FailedPath {
    path: String,
    change: Effect,
    message: String,
}

impl NamedFailures {
    pub(crate) fn add(&mut self, entry: &RawEntry, message: &str) {
        let message: String = message.chars().take(ERROR_CHARS_MAX).collect();
        self.bytes += entry.path.len() + message.len();
        if self.failed.len() >= NAMED_PATHS_MAX || self.bytes > NAMED_BYTES_MAX {
            self.more = true;
            return;
        }
        self.failed.push(FailedPath { path: entry.path.clone(), change: entry.effect(), message });
    }
}
