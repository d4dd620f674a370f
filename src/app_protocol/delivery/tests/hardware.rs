//! A device with bridges and ports, and a driver that is as naive as the manual allows.

use crate::app_protocol::attach::{Attach, Leftovers};
use crate::app_protocol::message::NamedFailures;
use quorate_model::base::cluster::unapplied::UnappliedChange;
use quorate_model::datastore::testing::Dice;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) const MODULE: &str = "module m { yang-version 1.1; namespace m; prefix m; container c { \
    list bridge { key name; leaf name { type string; } } \
    list port { key name; leaf name { type string; } leaf speed { type uint8; } } } }";

/// The driver, and the hardware that outlives it.
#[derive(Default)]
pub(super) struct Driver {
    pub(super) process: u32,
    pub(super) fails: bool,
    /// The slot at which every change fails.
    pub(super) bad_slot: Option<String>,
    pub(super) hangs: bool,
    pub(super) names_paths: bool,
    /// True if it is linked, and its start has no way to fail.
    pub(super) starts_without_result: bool,
    /// True if it remembers its entries like a library.
    pub(super) has_memory: bool,
    memory: BTreeMap<String, Value>,
    /// The entries that such a driver repeats with each commit.
    failed: BTreeMap<String, Value>,
    /// The path and the content in each slot. The ports `a1` and `b1` have the same slot, and the
    /// deletion of either clears it.
    slots: BTreeMap<String, (String, Value)>,
}

fn slot_of(entry: &Value) -> String {
    entry["name"].as_str().unwrap().trim_start_matches(['a', 'b']).to_owned()
}

pub(super) fn random_content(dice: &mut Dice) -> Value {
    let (mut bridges, mut ports) = (Vec::new(), Vec::new());
    for number in 0..3 {
        bridges.extend((dice.below(2) == 0).then(|| json!({ "name": format!("lan{number}") })));
        let name = format!("{}{number}", ["a", "b"][dice.below(2)]);
        ports.extend((dice.below(3) > 0).then(|| json!({ "name": name, "speed": dice.below(2) })));
    }
    json!({ "bridge": bridges, "port": ports })
}

/// Returns the entries of a content by their paths.
pub(super) fn entries(content: &Value) -> BTreeMap<String, &Value> {
    let mut wanted = BTreeMap::new();
    for list in ["bridge", "port"] {
        for entry in content[list].as_array().into_iter().flatten() {
            wanted
                .insert(format!("/m:c/{list}[name='{}']", entry["name"].as_str().unwrap()), entry);
        }
    }

    wanted
}

impl Driver {
    pub(super) fn new(has_memory: bool, names_paths: bool) -> Self {
        Self { has_memory, names_paths, ..Self::default() }
    }

    pub(super) fn restart(&mut self) {
        self.process += 1;
        self.hangs = false;
        self.memory.clear();
        self.failed.clear();
    }

    /// Clears a slot, as the restart of its card does. Returns the path of the entry in it.
    pub(super) fn lose(&mut self, slot: &str) -> Option<String> {
        self.slots.remove(slot).map(|(path, _)| path)
    }

    /// Carries out a commit. Returns the paths that have failed, if anything has.
    pub(super) fn apply(&mut self, request: &Value, attach: &Attach) -> Option<NamedFailures> {
        let leftovers = attach.leftovers;
        let changes = request["params"]["changes"].as_array().unwrap().iter();
        let mut entries: Vec<Value> =
            changes.flat_map(|it| it["entries"].as_array().cloned().unwrap_or_default()).collect();

        if request["params"]["first"] == true {
            let is_unseen = |path: &String| entries.iter().all(|it| it["path"] != **path);
            if leftovers == Leftovers::Sweep && self.fails {
                return Some(NamedFailures::default());
            } else if leftovers == Leftovers::Sweep {
                self.slots.retain(|_, (path, _)| !is_unseen(path));
            }

            let gone = self.memory.iter().filter(|(path, _)| self.has_memory && is_unseen(path));
            let gone = gone.map(|(path, before)| json!({ "path": path, "before": before }));
            entries = gone.collect::<Vec<_>>().into_iter().chain(entries).collect();
        }

        let earlier_failures: Vec<String> = self.failed.keys().cloned().collect();
        if self.has_memory {
            entries = self.with_retries(entries, request["params"]["first"] == true, attach);
        }

        let mut failures = NamedFailures::default();
        for entry in entries {
            let path = entry["path"].as_str().unwrap().to_owned();
            let (before, after) = (&entry["before"], &entry["after"]);
            let slot = slot_of(if after.is_null() { before } else { after });
            if self.fails || self.bad_slot == Some(slot) {
                let change =
                    if after.is_null() { UnappliedChange::Delete } else { UnappliedChange::Modify };
                failures.paths.insert(path.clone(), (change, "it has failed".to_owned()));
                if after.is_null() {
                    self.memory.entry(path.clone()).or_insert(before.clone());
                }
                self.failed.insert(path, entry);
            } else if after.is_null() {
                // Other changes may have overtaken a deletion that was missed, or has failed.
                let is_late =
                    request["params"]["first"] == true || earlier_failures.contains(&path);
                let slot = slot_of(before);
                let is_taken = self.slots.get(&slot).is_some_and(|(owner, _)| *owner != path);
                if !(is_taken && is_late && self.has_memory) {
                    self.slots.remove(&slot);
                }
                self.memory.remove(&path);
            } else {
                self.slots.insert(slot_of(after), (path.clone(), after.clone()));
                self.memory.insert(path, after.clone());
            }
        }
        Some(failures).filter(|it| !it.paths.is_empty())
    }

    /// Adds the entries that have failed, and leaves out the deletions that a library would skip.
    fn with_retries(
        &mut self,
        mut entries: Vec<Value>,
        is_full_sync: bool,
        attach: &Attach,
    ) -> Vec<Value> {
        for entry in entries.iter().filter(|it| it["lost"] == true) {
            self.memory.remove(entry["path"].as_str().unwrap());
        }
        entries.retain(|it| {
            let path = it["path"].as_str().unwrap();
            !is_full_sync
                || self.failed.contains_key(path)
                || self.memory.get(path) != Some(&it["after"])
        });

        let leftovers = attach.leftovers;
        let is_deletion = |entry: &Value| entry["after"].is_null();
        let (mut deletions, mut others) = (Vec::new(), Vec::new());

        for (path, failed) in std::mem::take(&mut self.failed) {
            let is_unknown = !is_deletion(&failed) && !self.memory.contains_key(&path);
            let skips = is_unknown && leftovers != Leftovers::Send;
            if entries.iter().any(|it| it["path"] == path) {
                entries.retain(|it| !(skips && it["path"] == path && is_deletion(it)));
            } else if !is_full_sync && attach.lets_failures_wait() {
                self.failed.insert(path, failed);
            } else if is_deletion(&failed) {
                deletions.push(failed);
            } else if !is_full_sync {
                others.push(failed);
            }
        }
        [deletions, entries, others].concat()
    }

    /// Returns the paths at which the hardware differs from a content.
    pub(super) fn differences(&self, content: &Value) -> Vec<String> {
        let wanted = entries(content);
        let held: BTreeMap<_, _> =
            self.slots.values().map(|(path, it)| (path.clone(), it)).collect();
        let all = wanted.keys().chain(held.keys());
        all.filter(|path| wanted.get(*path) != held.get(*path)).cloned().collect()
    }
}
