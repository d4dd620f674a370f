//! Remembers rolled-back confirmed commits, so that private candidates get their changes back.

use crate::replication::confirmed_commit::{ConfirmedCommit, ConfirmedStep};
use crate::replication::entry::Body;
use crate::replication::limits::HISTORY_MAX;
use quorate_model::base::ids::{LogIndex, Revision};
use std::collections::VecDeque;
use std::ops::Range;

/// The most recent confirmed commits whose rollback this member has applied.
#[derive(Default)]
pub(super) struct UndoneCommits {
    /// The generation and the base of the pending commit. The state forgets them when it ends.
    pending_commit: Option<(LogIndex, Revision)>,
    /// Each range holds rolled-back revisions, and ends at the revision of their rollback.
    rolled_back_ranges: VecDeque<Range<u64>>,
}

impl UndoneCommits {
    /// Records the entry that created `revision`, and the commit that is pending after it.
    pub(super) fn record(
        &mut self,
        body: &Body,
        revision: Revision,
        pending: Option<&ConfirmedCommit>,
    ) {
        if let Body::Decision(decision) = body
            && let Some(
                ConfirmedStep::Cancel { generation } | ConfirmedStep::Rollback { generation, .. },
            ) = &decision.confirmed
            && let Some((_, base)) = self.pending_commit.filter(|(known, _)| known == generation)
        {
            if self.rolled_back_ranges.len() == HISTORY_MAX {
                self.rolled_back_ranges.pop_front();
            }
            self.rolled_back_ranges.push_back(base.0 + 1..revision.0);
        }

        self.pending_commit = pending.map(|commit| (commit.generation, commit.base_revision));
    }

    /// Returns the revision that rolled this one back, if there is one.
    pub(super) fn undone_by(&self, revision: u64) -> Option<Revision> {
        let range = self.rolled_back_ranges.iter().rfind(|range| range.contains(&revision))?;
        Some(Revision(range.end))
    }
}
