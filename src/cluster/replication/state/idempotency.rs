//! The idempotency keys that clients give to their changes (`transaction-id`). A change that is sent again
//! with its key takes effect only once. The keys are independent of the history.

use crate::replication::entry::KeyedRequest;
use crate::replication::limits::{KEY_BYTES, KEYS_BYTES_MAX, KEYS_KEPT_S, KEYS_SPARE_S};
use quorate_model::base::ids::{RequestDigest, Revision};
use quorate_model::base::time::LogTime;
use serde::{Deserialize, Serialize};
use sha2::Digest as _;

/// The first 128 bits of the SHA-256 of a user and a key, so that each key takes the same space.
pub(crate) type KeyDigest = [u8; 16];

/// The change that was committed under a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyedChange {
    /// `None` if the change was part of a confirmed commit that was rolled back.
    pub(crate) revision: Option<Revision>,
    /// The digest of the request. Another request under the same key is refused.
    pub(crate) request: RequestDigest,
}

/// A key with its change, as in a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredKey {
    digest: KeyDigest,
    at: LogTime,
    change: KeyedChange,
}

/// The keys of the last `KEYS_KEPT_S` seconds, or of a shorter time if there are too many.
///
/// Invariant: `changes` has exactly the keys of `order`, and `order` is ascending by time and
/// revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IdempotencyKeys {
    changes: imbl::OrdMap<KeyDigest, KeyedChange>,
    order: imbl::Vector<(KeyDigest, LogTime)>,
    /// The time of the newest forgotten key. Every later key is known.
    forgotten_until: Option<LogTime>,
}

impl IdempotencyKeys {
    /// Returns the keys from the content of a snapshot.
    pub(crate) fn from_parts(keys: Vec<StoredKey>, forgotten_until: Option<LogTime>) -> Self {
        let changes = keys.iter().map(|keyed| (keyed.digest, keyed.change)).collect();
        let order = keys.iter().map(|keyed| (keyed.digest, keyed.at)).collect();
        Self { changes, order, forgotten_until }
    }

    /// Returns the content for a snapshot: the keys, oldest first, and the time of the newest
    /// forgotten one.
    pub(crate) fn to_parts(&self) -> (Vec<StoredKey>, Option<LogTime>) {
        let keyed = |&(digest, at): &(KeyDigest, LogTime)| {
            self.changes.get(&digest).map(|&change| StoredKey { digest, at, change })
        };
        (self.order.iter().filter_map(keyed).collect(), self.forgotten_until)
    }

    /// Returns the number of known keys.
    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }

    /// Returns the change that was committed under this key.
    pub(crate) fn find(&self, user: &str, name: &str) -> Option<KeyedChange> {
        self.changes.get(&digest(user, name)).copied()
    }

    /// Remembers a committed change. Forgets keys that are too old, and the oldest ones if there
    /// are too many. If the key is known already, its first change stays.
    pub fn insert(&mut self, user: &str, keyed: &KeyedRequest, revision: Revision, at: LogTime) {
        let digest = digest(user, &keyed.name);
        if !self.changes.contains_key(&digest) {
            self.changes
                .insert(digest, KeyedChange { revision: Some(revision), request: keyed.request });
            self.order.push_back((digest, at));
        }
        let kept_ms = (KEYS_KEPT_S + KEYS_SPARE_S) * 1000;
        let is_over = |keys: &Self| {
            let oldest = keys.order.front().map(|(_, inserted_at)| at.ms_since(*inserted_at));
            keys.order.len() > KEYS_BYTES_MAX / KEY_BYTES || oldest.is_some_and(|age| age > kept_ms)
        };
        while is_over(self)
            && let Some((digest, inserted_at)) = self.order.pop_front()
        {
            self.changes.remove(&digest);
            self.forgotten_until = Some(inserted_at);
        }
    }

    /// Notes that the changes after `revision` were rolled back. The keys that clients gave to them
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

    /// Returns the number of seconds before `now` for which all keys are known.
    pub(crate) fn window_s(&self, now: LogTime) -> u64 {
        self.forgotten_until.map_or(KEYS_KEPT_S, |last| KEYS_KEPT_S.min(now.ms_since(last) / 1000))
    }

    /// Returns true if a change under an unknown key is certainly new. The change was first sent
    /// `age_ms` before `now`.
    pub(crate) fn covers_age(&self, now: LogTime, age_ms: u64) -> bool {
        // The stated age can be two seconds too high, because a client counts whole seconds and the
        // request needs some time to arrive. The clock of the client and the clocks behind `now`
        // each differ from real time by less than one percent.
        let at_most = age_ms.saturating_add(age_ms / 50);
        age_ms < (KEYS_KEPT_S + 2) * 1000
            && self.forgotten_until.is_none_or(|last| now.ms_since(last) >= at_most)
    }
}

fn digest(user: &str, name: &str) -> KeyDigest {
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

    const MOST: usize = KEYS_BYTES_MAX / KEY_BYTES;

    fn add(keys: &mut IdempotencyKeys, number: u64, at_ms: u64) {
        let request = RequestDigest(number.to_le_bytes());
        let keyed = KeyedRequest { name: number.to_string().into(), request };
        keys.insert("fred", &keyed, Revision(number), LogTime(at_ms));
    }

    fn revision(keys: &IdempotencyKeys, user: &str, name: &str) -> Option<Revision> {
        keys.find(user, name).and_then(|change| change.revision)
    }

    #[test]
    fn a_key_is_known_for_ten_minutes_and_belongs_to_its_user() {
        let mut keys = IdempotencyKeys::default();
        add(&mut keys, 1, 5_000);
        add(&mut keys, 2, 605_000);
        assert_eq!(revision(&keys, "fred", "1"), Some(Revision(1)));
        assert_eq!(keys.find("fred1", ""), None);
        assert_eq!(keys.find("alice", "1"), None);
        add(&mut keys, 3, 5_000 + (KEYS_KEPT_S + KEYS_SPARE_S) * 1000 + 1);
        assert_eq!(keys.find("fred", "1"), None);
        assert_eq!(revision(&keys, "fred", "2"), Some(Revision(2)));
    }

    #[test]
    fn a_known_key_keeps_its_first_change() {
        let mut keys = IdempotencyKeys::default();
        add(&mut keys, 1, 0);
        let other = KeyedRequest { name: "1".into(), request: RequestDigest([9; 8]) };
        keys.insert("fred", &other, Revision(9), LogTime(1));
        let first = KeyedChange {
            revision: Some(Revision(1)),
            request: RequestDigest([1, 0, 0, 0, 0, 0, 0, 0]),
        };
        assert_eq!((keys.find("fred", "1"), keys.len()), (Some(first), 1));
    }

    #[test]
    fn keys_of_changes_that_were_rolled_back_stay_known() {
        let mut keys = IdempotencyKeys::default();
        (1..=3).for_each(|number| add(&mut keys, number, number));
        keys.undo_after(Revision(2));
        add(&mut keys, 4, 4);
        keys.undo_after(Revision(1));
        let made = |n: u64| keys.find("fred", &n.to_string()).map(|change| change.revision);
        assert_eq!(
            [1, 2, 3, 4].map(made),
            [Some(Some(Revision(1))), Some(None), Some(None), Some(None)]
        );
    }

    #[test]
    fn keys_older_than_the_window_may_be_forgotten() {
        let mut keys = IdempotencyKeys::default();
        let now = LogTime(700_000);
        assert!(keys.covers_age(now, KEYS_KEPT_S * 1000));
        assert!(!keys.covers_age(now, (KEYS_KEPT_S + 2) * 1000), "older than the longest window");
        // One key more than the limit: the first one is forgotten, and the window is shorter.
        for (number, _) in (0..).zip(0..=MOST) {
            add(&mut keys, number, number);
        }
        let now = LogTime(30_000);
        assert_eq!((keys.len(), keys.window_s(now)), (MOST, 30));
        assert!(keys.covers_age(now, 29_000));
        assert!(!keys.covers_age(now, 30_000), "clocks may differ by one percent");
        let (order, forgotten_until) = keys.to_parts();
        assert_eq!(IdempotencyKeys::from_parts(order, forgotten_until), keys);
    }
}
