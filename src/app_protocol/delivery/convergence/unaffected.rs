//! The revisions whose clients get a plain ok, whatever else the device lacks.

use crate::limits::SPARED_RANGES_MAX;
use quorate_model::base::ids::Revision;
use std::collections::BTreeMap;

/// The recent revisions that do not concern the application, or that it applied despite another failure.
///
/// A revision that is missing here is judged by the state of the whole application.
#[derive(Debug, Default)]
pub(super) struct UnaffectedRevisions {
    /// The last revision of each range, by its first one.
    ranges: BTreeMap<Revision, Revision>,
}

impl UnaffectedRevisions {
    pub(super) fn insert(&mut self, revision: Revision) {
        match self.ranges.range_mut(..=revision).next_back() {
            Some((_, last)) if revision.0 <= last.0.saturating_add(1) => {
                *last = revision.max(*last)
            }
            _ => drop(self.ranges.insert(revision, revision)),
        }

        if self.ranges.len() > SPARED_RANGES_MAX {
            self.ranges.pop_first();
        }
    }

    /// Removes a revision and all later ones. A provisional change repeats its revision.
    pub(super) fn remove_from(&mut self, revision: Revision) {
        while let Some(mut range) = self.ranges.last_entry().filter(|it| *it.get() >= revision) {
            if *range.key() < revision {
                range.insert(Revision(revision.0.saturating_sub(1)));
            } else {
                range.remove();
            }
        }
    }

    pub(super) fn contains(&self, revision: Revision) -> bool {
        self.ranges.range(..=revision).next_back().is_some_and(|(_, last)| revision <= *last)
    }
}
