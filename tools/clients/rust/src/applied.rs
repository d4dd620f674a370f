//! Remembers the applied entries, to turn a repeated whole content into its differences.

use crate::entry::RawEntry;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The entries of one subscription that the application has applied, or has failed to apply.
#[derive(Default)]
pub(crate) struct AppliedEntries {
    applied: BTreeMap<String, Version>,
    /// The wanted version of each entry that has failed. `applied` keeps the one before.
    failed: BTreeMap<String, Version>,
    /// The number of the current commit.
    round: u64,
    placements: u64,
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
    /// Calls `apply` with the difference from the applied version, unless there is none.
    pub(crate) fn commit<E>(
        &mut self,
        mut entry: RawEntry,
        apply: impl FnOnce(&RawEntry) -> Result<(), E>,
    ) -> Result<(), E> {
        // Items are not remembered.
        if entry.operation.is_some() {
            return apply(&entry);
        }

        let previous = entry.previous.as_ref().and_then(Option::as_deref);
        let behind = previous.and_then(|path| self.place_of(path)).map(|place| place.number);
        if !self.rebase(&mut entry, behind) {
            return Ok(());
        }

        let result = apply(&entry);
        let mut version = Version {
            keys: Value::Object(entry.keys).to_string().into(),
            content: entry.after,
            round: self.round,
            place: self.place_of(&entry.path),
        };
        if entry.previous.is_some() {
            self.placements += 1;
            version.place = Some(Place { number: self.placements, behind });
        }

        if result.is_err() {
            self.failed.insert(entry.path, version);
        } else if version.content.is_some() {
            self.applied.insert(entry.path, version);
        } else {
            self.applied.remove(&entry.path);
        }
        result
    }

    /// Makes `before` the version that the application has. Returns whether anything is to do.
    fn rebase(&mut self, entry: &mut RawEntry, behind: Option<u64>) -> bool {
        let has_failed = self.failed.remove(&entry.path).is_some();
        let Some(applied) = self.applied.get_mut(&entry.path) else {
            if has_failed {
                entry.before = None;
            }
            return entry.before.is_some() || entry.after.is_some();
        };

        applied.round = self.round;
        if entry.before.is_some() && !has_failed {
            return true;
        }

        entry.before.clone_from(&applied.content);
        entry.moved |= behind.is_some() && behind != applied.place.and_then(|place| place.behind);
        // A failed attempt may have left the device between two versions.
        has_failed || entry.moved || differs(entry)
    }

    fn place_of(&self, path: &str) -> Option<Place> {
        self.applied.get(path)?.place
    }

    /// Returns the deletions of the entries that the current commit has not mentioned.
    pub(crate) fn deletions(&self) -> Vec<RawEntry> {
        let never_applied =
            self.failed.iter().filter(|(path, _)| !self.applied.contains_key(*path));
        self.applied
            .iter()
            .chain(never_applied)
            .filter(|(_, version)| version.round != self.round)
            .map(|(path, version)| version.deletion(path))
            .collect()
    }

    /// Returns the entries that have failed in earlier commits.
    pub(crate) fn retries(&self) -> Vec<RawEntry> {
        let mut retries = Vec::new();
        for (path, version) in &self.failed {
            if version.round != self.round {
                retries.push(RawEntry { after: version.content.clone(), ..version.deletion(path) });
            }
        }
        retries
    }

    /// Ends the current commit, whether or not it is complete.
    pub(crate) fn end_round(&mut self) {
        self.round += 1;
    }
}

impl Version {
    /// `rebase` adds the content before the deletion.
    fn deletion(&self, path: &str) -> RawEntry {
        let keys = serde_json::from_str(&self.keys).unwrap_or_default();
        RawEntry { path: path.to_owned(), keys, ..RawEntry::default() }
    }
}

fn differs(entry: &RawEntry) -> bool {
    let (Some(before), Some(after)) = (&entry.before, &entry.after) else { return true };
    if before.get() == after.get() {
        return false;
    }

    // The agent does not always print the members of an entry in the same order.
    match entry.parse::<Value>() {
        Ok(parsed) => parsed.before != parsed.after,
        Err(_) => true,
    }
}
