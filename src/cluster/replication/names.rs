//! The names that clients give to their changes (`transaction-id`). A change that is sent again
//! under its name takes effect only once. The names are independent of the history.

use super::entry::NamedRequest;
use crate::replication::limits::{NAME_BYTES, NAMES_BYTES_MAX, NAMES_KEPT_S, NAMES_SPARE_S};
use quorate_model::base::ids::{RequestDigest, Revision};
use quorate_model::base::time::LogTime;
use serde::{Deserialize, Serialize};
use sha2::Digest as _;

/// The first 128 bits of the SHA-256 of a user and a name, so that each name takes the same space.
pub(crate) type NameDigest = [u8; 16];

/// The change that was committed under a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NamedChange {
    /// `None` if the change was part of a confirmed commit that was rolled back.
    pub(crate) revision: Option<Revision>,
    /// The digest of the request. Another request under the same name is refused.
    pub(crate) request: RequestDigest,
}

/// A name with its change, as in a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Named {
    digest: NameDigest,
    at: LogTime,
    change: NamedChange,
}

/// The names of the last `NAMES_KEPT_S` seconds, or of a shorter time if there are too many.
///
/// Invariant: `changes` has exactly the names of `order`, and `order` is ascending by time and
/// revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names {
    changes: imbl::OrdMap<NameDigest, NamedChange>,
    order: imbl::Vector<(NameDigest, LogTime)>,
    /// The time of the newest forgotten name. Every later name is known.
    forgotten: Option<LogTime>,
}

impl Names {
    /// Returns the names from the content of a snapshot.
    pub(crate) fn restore(names: Vec<Named>, forgotten: Option<LogTime>) -> Self {
        let changes = names.iter().map(|named| (named.digest, named.change)).collect();
        let order = names.iter().map(|named| (named.digest, named.at)).collect();
        Self { changes, order, forgotten }
    }

    /// Returns the content for a snapshot: the names, oldest first, and the time of the newest
    /// forgotten one.
    pub(crate) fn parts(&self) -> (Vec<Named>, Option<LogTime>) {
        let named = |&(digest, at): &(NameDigest, LogTime)| {
            self.changes.get(&digest).map(|&change| Named { digest, at, change })
        };
        (self.order.iter().filter_map(named).collect(), self.forgotten)
    }

    /// Returns the number of known names.
    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }

    /// Returns the change that was committed under this name.
    pub(crate) fn find(&self, user: &str, name: &str) -> Option<NamedChange> {
        self.changes.get(&digest(user, name)).copied()
    }

    /// Remembers a committed change. Forgets names that are too old, and the oldest ones if there
    /// are too many. If the name is known already, its first change stays.
    pub fn insert(&mut self, user: &str, named: &NamedRequest, revision: Revision, at: LogTime) {
        let digest = digest(user, &named.name);
        if !self.changes.contains_key(&digest) {
            self.changes
                .insert(digest, NamedChange { revision: Some(revision), request: named.request });
            self.order.push_back((digest, at));
        }
        let kept_ms = (NAMES_KEPT_S + NAMES_SPARE_S) * 1000;
        let is_over = |names: &Self| {
            let oldest = names.order.front().map(|(_, named_at)| at.ms_since(*named_at));
            names.order.len() > NAMES_BYTES_MAX / NAME_BYTES
                || oldest.is_some_and(|age| age > kept_ms)
        };
        while is_over(self)
            && let Some((digest, named_at)) = self.order.pop_front()
        {
            self.changes.remove(&digest);
            self.forgotten = Some(named_at);
        }
    }

    /// Notes that the changes after `revision` were rolled back. The names that clients gave to them
    /// stay known, so that a repeated request is refused: a `<commit>` does not contain what it
    /// commits, so the second one could change something else.
    pub(crate) fn undo_after(&mut self, revision: Revision) {
        for (digest, _) in self.order.iter().rev() {
            let Some(change) = self.changes.get_mut(digest) else { continue };
            if change.revision.is_some_and(|made| made <= revision) {
                break;
            }
            change.revision = None;
        }
    }

    /// Returns the number of seconds before `now` for which all names are known.
    pub(crate) fn window_s(&self, now: LogTime) -> u64 {
        self.forgotten.map_or(NAMES_KEPT_S, |last| NAMES_KEPT_S.min(now.ms_since(last) / 1000))
    }

    /// Returns true if a change under an unknown name is certainly new. The change was first sent
    /// `age_ms` before `now`.
    pub(crate) fn knows_since(&self, now: LogTime, age_ms: u64) -> bool {
        // The stated age can be two seconds too high, because a client counts whole seconds and the
        // request needs some time to arrive. The clock of the client and the clocks behind `now`
        // each differ from real time by less than one percent.
        let at_most = age_ms.saturating_add(age_ms / 50);
        age_ms < (NAMES_KEPT_S + 2) * 1000
            && self.forgotten.is_none_or(|last| now.ms_since(last) >= at_most)
    }
}

fn digest(user: &str, name: &str) -> NameDigest {
    let mut hash = sha2::Sha256::new();
    hash.update(u64::try_from(user.len()).unwrap_or(u64::MAX).to_le_bytes());
    hash.update(user);
    hash.update(name);
    let hash: [u8; 32] = hash.finalize().into();
    hash.first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOST: usize = NAMES_BYTES_MAX / NAME_BYTES;

    fn add(names: &mut Names, number: u64, at_ms: u64) {
        let request = RequestDigest(number.to_le_bytes());
        let named = NamedRequest { name: number.to_string().into(), request };
        names.insert("fred", &named, Revision(number), LogTime(at_ms));
    }

    fn revision(names: &Names, user: &str, name: &str) -> Option<Revision> {
        names.find(user, name).and_then(|change| change.revision)
    }

    #[test]
    fn a_name_is_known_for_ten_minutes_and_belongs_to_its_user() {
        let mut names = Names::default();
        add(&mut names, 1, 5_000);
        add(&mut names, 2, 605_000);
        assert_eq!(revision(&names, "fred", "1"), Some(Revision(1)));
        assert_eq!(names.find("fred1", ""), None);
        assert_eq!(names.find("alice", "1"), None);
        add(&mut names, 3, 5_000 + (NAMES_KEPT_S + NAMES_SPARE_S) * 1000 + 1);
        assert_eq!(names.find("fred", "1"), None);
        assert_eq!(revision(&names, "fred", "2"), Some(Revision(2)));
    }

    #[test]
    fn a_known_name_keeps_its_first_change() {
        let mut names = Names::default();
        add(&mut names, 1, 0);
        let other = NamedRequest { name: "1".into(), request: RequestDigest([9; 8]) };
        names.insert("fred", &other, Revision(9), LogTime(1));
        let first = NamedChange {
            revision: Some(Revision(1)),
            request: RequestDigest([1, 0, 0, 0, 0, 0, 0, 0]),
        };
        assert_eq!((names.find("fred", "1"), names.len()), (Some(first), 1));
    }

    #[test]
    fn names_of_changes_that_were_rolled_back_stay_known() {
        let mut names = Names::default();
        (1..=3).for_each(|number| add(&mut names, number, number));
        names.undo_after(Revision(2));
        add(&mut names, 4, 4);
        names.undo_after(Revision(1));
        let made = |n: u64| names.find("fred", &n.to_string()).map(|change| change.revision);
        assert_eq!(
            [1, 2, 3, 4].map(made),
            [Some(Some(Revision(1))), Some(None), Some(None), Some(None)]
        );
    }

    #[test]
    fn names_older_than_the_window_may_be_forgotten() {
        let mut names = Names::default();
        let now = LogTime(700_000);
        assert!(names.knows_since(now, NAMES_KEPT_S * 1000));
        assert!(
            !names.knows_since(now, (NAMES_KEPT_S + 2) * 1000),
            "older than the longest window"
        );
        // One name more than the limit: the first one is forgotten, and the window is shorter.
        for (number, _) in (0..).zip(0..=MOST) {
            add(&mut names, number, number);
        }
        let now = LogTime(30_000);
        assert_eq!((names.len(), names.window_s(now)), (MOST, 30));
        assert!(names.knows_since(now, 29_000));
        assert!(!names.knows_since(now, 30_000), "clocks may differ by one percent");
        let (order, forgotten) = names.parts();
        assert_eq!(Names::restore(order, forgotten), names);
    }
}
