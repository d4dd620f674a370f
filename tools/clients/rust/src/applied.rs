//! Remembers the applied entries, to turn a repeated whole content into its differences.

use crate::attach::Leftovers;
use crate::entry::RawEntry;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The entries of one subscription that the application has applied, or has failed to apply.
#[derive(Default)]
pub(crate) struct AppliedEntries {
    applied: BTreeMap<String, Version>,
    /// The wanted version of each entry that has failed. `applied` keeps the one before.
    failed: BTreeMap<String, FailedVersion>,
    /// The number of the current commit.
    round: u64,
    /// Counts the placements.
    count: u64,
}

struct FailedVersion {
    version: Version,
    /// The member `previous` of the entry.
    wanted_place: Option<Option<String>>,
}

struct Version {
    /// The keys around the entry as JSON, because a map would be larger than most entries.
    keys: Box<str>,
    /// `None` for a deletion that has failed.
    content: Option<Box<RawValue>>,
    /// The last commit that has mentioned the entry.
    round: u64,
    place: Option<Place>,
}

/// The latest placement of an entry in a list that the user orders. The entry is known to be
/// behind its predecessor until that one is placed again.
#[derive(Clone, Copy)]
struct Place {
    number: u64,
    /// The number that the placement of its predecessor had then.
    behind: Option<u64>,
}

impl AppliedEntries {
    /// Calls `apply` with the difference from the applied version, unless there is none. Returns whether
    /// it was called.
    pub(crate) fn commit<E>(
        &mut self,
        mut entry: RawEntry,
        leftovers: Option<Leftovers>,
        apply: impl FnOnce(&RawEntry) -> Result<(), E>,
    ) -> Result<bool, E> {
        // Items are not remembered.
        if entry.operation.is_some() {
            return apply(&entry).map(|()| true);
        }

        self.assume_applied(&entry, leftovers);
        self.restore_place(&mut entry);
        let behind = self.behind(&entry);
        if !self.rebase(&mut entry, behind) {
            return Ok(false);
        }

        let result = apply(&entry);
        self.count += 1;
        let mut version = Version {
            keys: Value::Object(entry.keys).to_string().into(),
            content: entry.after,
            round: self.round,
            place: self.place_of(&entry.path),
        };
        if entry.previous.is_some() {
            version.place = Some(Place { number: self.count, behind });
        }

        if result.is_err() {
            self.failed.insert(entry.path, FailedVersion { version, wanted_place: entry.previous });
        } else if version.content.is_some() {
            self.applied.insert(entry.path, version);
        } else {
            self.applied.remove(&entry.path);
        }
        result.map(|()| true)
    }

    /// Counts a deleted entry as applied if an earlier process can have applied it, so that its deletion
    /// is made and repeated.
    fn assume_applied(&mut self, entry: &RawEntry, leftovers: Option<Leftovers>) {
        let is_unknown = entry.after.is_none()
            && entry.before.is_some()
            && !self.applied.contains_key(&entry.path);
        let is_wanted =
            leftovers == Some(Leftovers::Send) || !self.failed.contains_key(&entry.path);
        if is_unknown && is_wanted {
            let keys = Value::Object(entry.keys.clone()).to_string().into();
            let version =
                Version { keys, content: entry.before.clone(), round: self.round, place: None };
            self.applied.insert(entry.path.clone(), version);
        }
    }

    /// Gives an entry the place that it has failed to get, unless it has a new one.
    fn restore_place(&self, entry: &mut RawEntry) {
        let failed = self.failed.get(&entry.path).filter(|_| entry.after.is_some());
        if let Some(wanted) = failed.and_then(|failed| failed.wanted_place.clone()) {
            entry.moved = true;
            entry.previous.get_or_insert(wanted);
        }
    }

    /// Returns the number of the placement of the entry before this one.
    fn behind(&self, entry: &RawEntry) -> Option<u64> {
        let previous = entry.previous.as_ref()?.as_deref()?;
        self.place_of(previous).map(|place| place.number)
    }

    /// Makes `before` the version that the application has. Returns whether anything is to do.
    fn rebase(&mut self, entry: &mut RawEntry, behind: Option<u64>) -> bool {
        let has_failed = self.failed.remove(&entry.path).is_some();
        let Some(applied) = self.applied.get_mut(&entry.path) else {
            if has_failed {
                entry.before = None;
                entry.moved = false;
            }
            return entry.before.is_some() || entry.after.is_some();
        };

        applied.round = self.round;
        if entry.before.is_some() && !has_failed {
            return true;
        }

        entry.before.clone_from(&applied.content);
        entry.moved |= applied.is_displaced(behind);
        // A failed attempt may have left the device between two versions.
        has_failed || entry.moved || differs(entry.before.as_deref(), entry.after.as_deref())
    }

    /// Notes that the whole content has this entry. Returns whether it needs a call.
    pub(crate) fn is_new(&mut self, entry: &RawEntry) -> bool {
        let behind = self.behind(entry);
        let failed = self.failed.get_mut(&entry.path);
        let has_failed = failed.map(|it| it.version.round = self.round).is_some();
        let Some(applied) = self.applied.get_mut(&entry.path) else { return true };

        applied.round = self.round;
        has_failed
            || applied.is_displaced(behind)
            || differs(applied.content.as_deref(), entry.after.as_deref())
    }

    /// Notes that the hardware no longer has an entry.
    pub(crate) fn forget(&mut self, path: &str) {
        self.applied.remove(path);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.applied.is_empty() && self.failed.is_empty()
    }

    fn place_of(&self, path: &str) -> Option<Place> {
        self.applied.get(path)?.place
    }

    /// Returns the deletions of the entries that the current commit has not mentioned.
    pub(crate) fn deletions(&self) -> Vec<RawEntry> {
        let failed = self.failed.iter().map(|(path, it)| (path, &it.version));
        let never_applied = failed.filter(|(path, _)| !self.applied.contains_key(*path));
        self.applied
            .iter()
            .chain(never_applied)
            .filter(|(_, version)| version.round != self.round)
            .map(|(path, version)| version.deletion(path))
            .collect()
    }

    /// Ends the current commit, whether or not it is complete.
    pub(crate) fn end_round(&mut self) {
        self.round += 1;
    }
}

impl Version {
    /// Returns whether the entry may not be behind the one with this placement.
    fn is_displaced(&self, behind: Option<u64>) -> bool {
        behind.is_some() && behind != self.place.and_then(|place| place.behind)
    }

    /// `rebase` adds the content before the deletion.
    fn deletion(&self, path: &str) -> RawEntry {
        let keys = serde_json::from_str(&self.keys).unwrap_or_default();
        RawEntry { path: path.to_owned(), keys, ..RawEntry::default() }
    }
}

fn differs(before: Option<&RawValue>, after: Option<&RawValue>) -> bool {
    let (Some(before), Some(after)) = (before, after) else { return true };
    if before.get() == after.get() {
        return false;
    }

    // The agent does not always print the members of an entry in the same order.
    match [before, after].map(|it| serde_json::from_str::<Value>(it.get())) {
        [Ok(before), Ok(after)] => before != after,
        _ => true,
    }
}
