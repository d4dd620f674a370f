//! The feature level: the version of the formats in which a cluster writes log entries, messages
//! and snapshots.
//!
//! A new version of the program can bring a new level. It still writes the formats of the level
//! before, until an operator raises the level of the cluster (`finish-upgrade`). So the members can
//! be upgraded one after the other, and each of them can go back to the earlier version until then.
//!
//! To change a format, raise `NEWEST`, add the new kind of entry, message or field at the end, and
//! write it only if `State::level` is at least the new level.
//!
//! Data below `OLDEST` are read, but not served: the first leader raises them. To stop serving a level,
//! raise `OLDEST`, and delete the checks outside `replication`.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A version of the formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct FeatureLevel(pub u32);

/// The oldest level of stored data. Those of format 2 are converted to it.
pub const FIRST_STORED: FeatureLevel = FeatureLevel(5);
/// The oldest level that this program serves.
pub const OLDEST: FeatureLevel = FeatureLevel(21);
/// The first release that supports it.
pub const OLDEST_RELEASE: &str = "0.1.8";
/// From this level on, every cluster has one candidate, and the state has its editors and its lost edits.
pub const ONE_CANDIDATE: FeatureLevel = FeatureLevel(22);
/// From this level on, the state has the validators of all members, and the released applications.
pub const KNOWN_VALIDATORS: FeatureLevel = FeatureLevel(22);
/// The newest level that this program supports.
pub const NEWEST: FeatureLevel = ONE_CANDIDATE;

impl FeatureLevel {
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns why a program that supports levels up to `newest` cannot work with data of this
    /// level, or `None` if it can.
    pub(crate) fn too_new_for(self, newest: Self) -> Option<String> {
        (self > newest).then(|| {
            format!(
                "the cluster uses feature level {self}, but this program supports only levels up \
                 to {newest}: start a newer version"
            )
        })
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
