//! The feature level: the version of the formats in which a cluster writes log entries, messages
//! and snapshots.
//!
//! A new version of the program can bring a new level. It still writes the formats of the level
//! before, until an operator raises the level of the cluster (`finish-upgrade`). So the members can
//! be upgraded one after the other, and each of them can go back to the earlier version until then.
//!
//! To change a format, raise `NEWEST`, add the new kind of entry, message or field at the end, and
//! write it only if `State::level` is at least the new level.

use quorate_model::base::memory::MemoryShares;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A version of the formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct FeatureLevel(pub u32);

/// The oldest level that this program can write.
pub const OLDEST: FeatureLevel = FeatureLevel(5);
/// From this level on, the state contains the users who hold locks and a confirmed commit, and the
/// history names a member that has left by itself.
pub(crate) const HOLDERS: FeatureLevel = FeatureLevel(6);
/// From this level on, the members tell each other whom they reach.
pub(crate) const LINKS: FeatureLevel = FeatureLevel(7);
/// From this level on, the configuration contains `/nacm`, and its rules are enforced.
pub(crate) const ACCESS_RULES: FeatureLevel = FeatureLevel(8);
/// From this level on, several votes can be open at once, and a refusal can name an app-tag and a
/// path.
pub(crate) const SEPARATE_VOTES: FeatureLevel = FeatureLevel(9);
/// From this level on, parts of the configuration can be node-local.
pub(crate) const LOCAL_DATA: FeatureLevel = FeatureLevel(10);
/// From this level on, members have roles, and the cluster can be read-only.
pub(crate) const ROLES: FeatureLevel = FeatureLevel(11);
/// From this level on, a former leader tells the next one that it has removed the virtual addresses.
pub(crate) const ADDRESSES: FeatureLevel = FeatureLevel(12);
/// From this level on, applications can amend changes, and a refusal can name an error-tag.
pub const AMENDMENTS: FeatureLevel = FeatureLevel(13);
/// From this level on, a token can admit a learner, members compare their settings, and links between learners rest.
pub(crate) const SEEDS: FeatureLevel = FeatureLevel(14);
/// From this level on, the cluster switches to new models when all members offer them, and members
/// share host keys, the candidate, alarms and operational data.
pub const ONE_DEVICE: FeatureLevel = FeatureLevel(15);
/// From this level on, sessions can lock parts of running, and changes can depend on transaction ids.
pub const PARTIAL_LOCKS: FeatureLevel = FeatureLevel(16);
/// From this level on, members say what new models would lose, and whether they are still starting.
pub const SAFE_UPDATES: FeatureLevel = FeatureLevel(17);
/// From this level on, the state has the key for cookies, and the logins that have signed out.
pub(crate) const WEB_LOGINS: FeatureLevel = FeatureLevel(18);

/// From this level on, two members can be a pair, a leader can say how soon its addresses end, and
/// members give receipts.
pub const PAIRS: FeatureLevel = FeatureLevel(19);
/// From this level on, members tell each other what their applications have not applied, and the
/// cluster remembers the site of a flip.
pub const CONVERGENCE: FeatureLevel = FeatureLevel(20);
/// From this level on, members tell each other which data their applications check, a vote names
/// all applications that have taken part, leaders send `Stored`, and running has a larger share of memory.
pub const DEVICE_HEALTH: FeatureLevel = FeatureLevel(21);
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

    /// Returns the bytes that running may take at this level (PROTOCOL M10).
    pub fn memory_for_running(self, shares: MemoryShares) -> usize {
        if self >= DEVICE_HEALTH { shares.configuration() } else { shares.earlier_configuration() }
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
