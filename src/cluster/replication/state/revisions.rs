//! The earlier revisions of running. `apply` does not need them, so members may keep different ones.
//!
//! The recent ones are trees. If those take too much memory, the oldest becomes the difference from
//! the next newer one, and is spilled to the disk.

use super::window::Window;
use crate::replication::limits::{HISTORY_MAX, KEPT_BYTES_MAX};
use crate::spill::{SpillConfig, SpilledBytes};
use quorate_model::base::ids::{Digest, Revision};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::running::{LocalDifference, Running};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{
    Tree, apply_encoded, apply_encoded_within, check_encoded, encode_difference,
};
use std::sync::Arc;

/// Bytes of memory that all earlier revisions would take as trees. The newest one is kept even if
/// it takes more, so that the deletion of a large configuration can be undone.
const KEPT_MEMORY_MAX: usize = 64 << 20;
/// The memory of a revision for one byte of its difference. A changed leaf costs its whole entry.
const MEMORY_PER_STORED_BYTE: u64 = 8;
/// A change can be in memory as indented text, as an edit, as a tree and as a log entry.
const FORMS_OF_A_CHANGE: u64 = 4;
/// A tree of this size always fits.
const SMALL_TREE_BYTES: u64 = if cfg!(test) { 0 } else { 1 << 20 };

/// The earlier revisions: at most `HISTORY_MAX`, with at most `KEPT_BYTES_MAX` bytes of changes and
/// `KEPT_MEMORY_MAX` bytes of memory together.
///
/// Invariant: `spilled` directly precedes `recent`, and that directly precedes running. Both have
/// the oldest revision first.
#[derive(Debug, Clone, Default)]
pub struct EarlierRevisions {
    recent: Window<PastRevision>,
    spilled: Window<SpilledRevision>,
    sums: RevisionSums,
    spill: Option<Arc<SpillConfig>>,
    /// The node-local differences of a snapshot stay, even if they exceed the limit for memory.
    loaded_local_bytes: usize,
}

#[derive(Debug, Clone, Copy, Default)]
struct RevisionSums {
    cost: u64,
    memory: usize,
    recent_memory: usize,
    spilled_bytes: u64,
    local_bytes: usize,
}

/// The properties of a revision, whether it is in memory or spilled.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RevisionInfo {
    pub(crate) revision: Revision,
    /// The size in bytes of the change that replaced this revision.
    pub(crate) cost: u64,
    /// The bytes that its tree does not share with the next revision on this member.
    pub(crate) memory: usize,
}

/// Running as it was before a commit. Candidates that were made on it can be rebased.
#[derive(Debug, Clone)]
struct PastRevision {
    info: RevisionInfo,
    running: Running,
}

#[derive(Debug, Clone)]
struct SpilledRevision {
    info: RevisionInfo,
    reverse_diff: ReverseDiff,
    /// The digests of the parts that the next revision has replaced.
    replaced: Arc<[Digest]>,
}

/// The difference from a revision to the one before it.
#[derive(Debug, Clone)]
pub struct ReverseDiff {
    shared: Arc<dyn SpilledBytes>,
    shared_bytes: u64,
    /// It stays in memory, because the header of a snapshot needs all of them at once.
    pub(crate) local: Arc<LocalDifference>,
}

/// A handle that loads an earlier revision, from memory or from spilled differences.
#[derive(Debug, Clone, PartialEq)]
pub struct RevisionHandle {
    newer: Running,
    /// The newest difference comes first.
    reverse_diffs: Vec<ReverseDiff>,
}

/// Collects earlier revisions, beginning with the newest.
pub struct RevisionsBuilder {
    /// The revision that was added last. After a diff was skipped, it has only the node-local data.
    newer: Running,
    recent: Vec<PastRevision>,
    recent_memory: usize,
    spilled: Vec<SpilledRevision>,
    spill: Option<Arc<SpillConfig>>,
    /// The memory of running, which the spilled revisions can add up to. It is measured when the
    /// first of them comes.
    copy_bytes: Option<u64>,
    /// True if a revision could not be spilled, so that the older ones are of no use.
    has_gap: bool,
    /// True if a revision was too large to be computed, so that the older ones cannot be either.
    has_unapplied: bool,
}

impl RevisionInfo {
    fn new(revision: Revision, cost: u64, running: &Running, newer: &Running) -> Self {
        Self { revision, cost, memory: running.bytes_not_shared_with(newer, KEPT_MEMORY_MAX) }
    }

    /// Returns whether its change is too large to stay in memory longer than necessary.
    fn is_large(self) -> bool {
        self.memory > 64 << 10 || self.cost > 16 << 10
    }

    /// Returns about how many bytes a queue keeps in memory if it holds the change.
    pub(crate) fn weight(self) -> u64 {
        self.cost.max(u64::try_from(self.memory).unwrap_or(u64::MAX))
    }
}

impl EarlierRevisions {
    /// Sets the spill store for the revisions that do not fit into memory from now on.
    pub fn set_spill(&mut self, spill: Option<Arc<SpillConfig>>) {
        self.spill = spill;
    }

    /// Returns the properties of all revisions, oldest first.
    pub(crate) fn info(&self) -> impl DoubleEndedIterator<Item = RevisionInfo> {
        let spilled = self.spilled.iter().map(|spilled| spilled.info);
        spilled.chain(self.recent.iter().map(|past| past.info))
    }

    /// Returns the properties of the revision before running.
    pub(crate) fn newest(&self) -> Option<RevisionInfo> {
        let spilled = || self.spilled.back().map(|spilled| spilled.info);
        self.recent.back().map(|past| past.info).or_else(spilled)
    }

    /// Returns at least the bytes of `revision` that running no longer has. Running must be newer.
    pub(crate) fn bytes_replaced_since(&self, revision: Revision) -> usize {
        let mut bytes = 0_usize;
        // A larger change is not measured to its end.
        for info in self.info().rev().take_while(|info| info.memory <= KEPT_MEMORY_MAX) {
            bytes = bytes.saturating_add(info.memory);
            if info.revision <= revision {
                return bytes;
            }
        }
        usize::MAX
    }

    /// Returns the revision before running, if it is in memory.
    pub(crate) fn previous(&self) -> Option<&Running> {
        self.recent.back().map(|past| &past.running)
    }

    /// Returns about how much memory a `RevisionsBuilder` must have for these revisions.
    pub(crate) fn rebuilding_bytes(&self) -> usize {
        let memory_max = self.spill.as_ref().map_or(usize::MAX, |it| it.memory_max);
        self.sums.recent_memory.min(memory_max)
    }

    /// Returns the most bytes that a revision in memory does not share with the next one.
    pub fn largest_bytes(&self) -> usize {
        self.recent.iter().map(|past| past.info.memory).max().unwrap_or_default()
    }

    /// Returns a revision, if it is in memory.
    pub(crate) fn in_memory(&self, revision: Revision) -> Option<&Running> {
        let past = self.recent.iter().rev().find(|past| past.info.revision <= revision)?;
        (past.info.revision == revision).then_some(&past.running)
    }

    /// Returns a handle that loads a revision before `running`, if it is kept.
    pub(crate) fn handle(&self, revision: Revision, running: &Running) -> Option<RevisionHandle> {
        if let Some(past) = self.in_memory(revision) {
            return Some(RevisionHandle::from_running(past.clone()));
        }

        let position = self.spilled.iter().position(|spilled| spilled.info.revision == revision)?;
        let between = self.spilled.iter().rev().take(self.spilled.len() - position);
        Some(RevisionHandle {
            newer: self.recent.front().map_or(running, |oldest| &oldest.running).clone(),
            reverse_diffs: between.map(|spilled| spilled.reverse_diff.clone()).collect(),
        })
    }

    /// Returns whether the change from `running` to `changed` only brings back data of these revisions.
    /// It compares each part alone, because a rollback leaves the data of other members as they are.
    pub(crate) fn is_restored_by(
        &self,
        running: &Running,
        changed: &Running,
        schema: &Schema,
    ) -> bool {
        let is_kept = |part: &Digest| {
            let mut recent = self.recent_pairs(running);
            self.spilled.iter().any(|spilled| spilled.replaced.contains(part))
                || recent.any(|(newer, past)| {
                    past.running.digests_differing_from(newer, schema).contains(part)
                })
        };
        changed.digests_differing_from(running, schema).iter().all(is_kept)
    }

    /// Returns the differences that lead from `running` to each revision in turn, newest first.
    pub(crate) fn reverse_diffs<'a>(
        &'a self,
        running: &'a Running,
        schema: &'a Schema,
    ) -> impl Iterator<Item = (RevisionInfo, ReverseDiff)> + 'a {
        let recent = self.recent_pairs(running).map(move |(newer, past)| {
            (past.info, ReverseDiff::between(newer, &past.running, schema))
        });
        let spilled = self.spilled.iter().rev();
        recent.chain(spilled.map(|spilled| (spilled.info, spilled.reverse_diff.clone())))
    }

    /// Returns only the node-local part of these differences.
    pub(crate) fn local_reverse_diffs<'a>(
        &'a self,
        running: &'a Running,
        schema: &'a Schema,
    ) -> impl Iterator<Item = (Revision, Arc<LocalDifference>)> + 'a {
        let recent = self.recent_pairs(running).map(move |(newer, past)| {
            (past.info.revision, Arc::new(newer.local_difference(&past.running, schema)))
        });
        let spilled = self.spilled.iter().rev();
        recent.chain(spilled.map(|one| (one.info.revision, Arc::clone(&one.reverse_diff.local))))
    }

    /// Returns each recent revision with the next newer one, newest first.
    fn recent_pairs<'a>(
        &'a self,
        running: &'a Running,
    ) -> impl Iterator<Item = (&'a Running, &'a PastRevision)> {
        let older = self.recent.iter().rev();
        let newer = std::iter::once(running).chain(older.clone().map(|past| &past.running));
        newer.zip(older)
    }

    /// Adds the revision that `newer` has replaced.
    pub(crate) fn push(&mut self, revision: Revision, cost: u64, past: Running, newer: &Running) {
        let info = RevisionInfo::new(revision, cost, &past, newer);
        if info.is_large() {
            self.recent.detach();
        }
        self.push_recent(PastRevision { info, running: past });

        while self.len() > HISTORY_MAX
            || self.sums.cost > KEPT_BYTES_MAX
            || self.sums.memory > KEPT_MEMORY_MAX && self.len() > 1
        {
            self.forget_oldest();
        }
    }

    /// Spills revisions until the others fit into memory. The newest one stays.
    pub(crate) fn spill_oldest(&mut self, schema: &Schema) {
        let is_due = |spill: &&Arc<SpillConfig>| self.sums.recent_memory > spill.memory_max;
        let Some(spill) = self.spill.as_ref().filter(is_due).cloned() else { return };

        while self.sums.recent_memory > spill.memory_max
            && let Some((oldest, newer)) = self.recent.front().zip(self.recent.get(1))
        {
            match SpilledRevision::spill(oldest, &newer.running, schema, &spill) {
                Some(spilled) => {
                    self.pop_recent();
                    self.push_spilled(spilled);
                }
                None => self.keep_newest(self.recent.len() - 1),
            }
        }

        let local_bytes_max = (spill.memory_max / 2).max(self.loaded_local_bytes);
        let is_over = |sums: RevisionSums| {
            sums.spilled_bytes > spill.bytes_max || sums.local_bytes > local_bytes_max
        };
        while is_over(self.sums) && self.len() > 1 {
            self.forget_oldest();
        }
    }

    /// Spills the newest revision, too, if another change of its size would not fit beside it.
    /// A committed entry can have that size, and cannot be refused. Call `spill_oldest` first.
    pub(crate) fn spill_newest(&mut self, running: &Running, schema: &Schema) {
        let Some((spill, newest)) = self.spill.as_ref().zip(self.recent.back()) else {
            return;
        };
        if newest.info.memory <= spill.memory_max {
            return;
        }

        // After a deletion, both revisions together are one copy, and an undo needs no further one.
        let added = running.bytes_not_shared_with(&newest.running, usize::MAX);
        let needed = u64::try_from(added).unwrap_or(u64::MAX).saturating_mul(FORMS_OF_A_CHANGE);
        if added <= spill.memory_max || (spill.has_room_for)(needed) {
            return;
        }

        if let Some(spilled) = SpilledRevision::spill(newest, running, schema, spill) {
            self.pop_recent();
            self.push_spilled(spilled);
        }
    }

    /// Forgets all revisions except this many.
    pub fn keep_newest(&mut self, count: usize) {
        while self.len() > count {
            self.forget_oldest();
        }
        self.recent.detach();
        self.spilled.detach();
    }

    /// Begins the revisions before `running` anew, with the same spill store.
    pub fn rebuild(&self, running: Running) -> RevisionsBuilder {
        RevisionsBuilder::new(running, self.spill.clone())
    }

    fn len(&self) -> usize {
        self.spilled.len() + self.recent.len()
    }

    fn forget_oldest(&mut self) {
        let Some(SpilledRevision { info, reverse_diff, .. }) = self.spilled.pop_front() else {
            return self.pop_recent();
        };

        if info.is_large() {
            self.spilled.detach();
        }
        self.sums.cost -= info.cost;
        self.sums.memory -= info.memory;
        self.sums.spilled_bytes -= reverse_diff.shared_bytes;
        self.sums.local_bytes -= reverse_diff.local.bytes();
    }

    fn pop_recent(&mut self) {
        let Some(PastRevision { info, .. }) = self.recent.pop_front() else { return };

        if info.is_large() {
            self.recent.detach();
        }
        self.sums.cost -= info.cost;
        self.sums.memory -= info.memory;
        self.sums.recent_memory -= info.memory;
    }

    fn push_recent(&mut self, past: PastRevision) {
        self.sums.cost = self.sums.cost.saturating_add(past.info.cost);
        self.sums.memory += past.info.memory;
        self.sums.recent_memory += past.info.memory;
        self.recent.push_back(past);
    }

    fn push_spilled(&mut self, spilled: SpilledRevision) {
        self.sums.cost = self.sums.cost.saturating_add(spilled.info.cost);
        self.sums.memory += spilled.info.memory;
        self.sums.spilled_bytes += spilled.reverse_diff.shared_bytes;
        self.sums.local_bytes += spilled.reverse_diff.local.bytes();
        self.spilled.push_back(spilled);
    }
}

impl SpilledRevision {
    /// Spills the revision before `newer`, if the store has space.
    fn spill(
        past: &PastRevision,
        newer: &Running,
        schema: &Schema,
        spill: &SpillConfig,
    ) -> Option<Self> {
        let replaced = past.running.digests_differing_from(newer, schema).into();
        let reverse_diff = ReverseDiff::between(newer, &past.running, schema).spilled_to(spill)?;
        Some(Self { info: past.info, reverse_diff, replaced })
    }
}

impl ReverseDiff {
    /// Takes the encoded difference of the shared data, and that of the node-local data.
    pub fn new(shared: Vec<u8>, local: Arc<LocalDifference>) -> Self {
        let shared_bytes = u64::try_from(shared.len()).unwrap_or(u64::MAX);
        Self { shared: Arc::new(shared), shared_bytes, local }
    }

    fn between(newer: &Running, older: &Running, schema: &Schema) -> Self {
        let shared = encode_difference(&newer.shared, &older.shared, schema);
        Self::new(shared, Arc::new(newer.local_difference(older, schema)))
    }

    /// Returns the encoded difference of the shared data.
    pub(crate) fn into_shared(self) -> Result<Vec<u8>, String> {
        self.shared.into_bytes()
    }

    /// Returns its size in a snapshot.
    pub(crate) fn bytes(&self) -> u64 {
        self.shared_bytes.saturating_add(u64::try_from(self.local.bytes()).unwrap_or(u64::MAX))
    }

    fn spilled_to(self, spill: &SpillConfig) -> Option<Self> {
        let shared = spill.store.put(self.shared.into_bytes().ok()?)?;
        Some(Self { shared, ..self })
    }

    fn apply(&self, newer: &Running, schema: &Schema) -> Result<Running, String> {
        let shared = apply_encoded(&self.shared.read()?, schema, &newer.shared)
            .map_err(|error| error.to_string())?;
        newer.with_difference(shared, &self.local, schema)
    }

    /// Applies the difference within `steps`, so that a request ends before it exhausts the memory.
    fn apply_within(
        &self,
        newer: &Running,
        schema: &Schema,
        steps: &Steps<'_>,
    ) -> Result<Result<Running, String>, Stopped> {
        steps.take_count(self.local.bytes())?;
        let bytes = match self.shared.read() {
            Ok(bytes) => bytes,
            Err(why) => return Ok(Err(why)),
        };

        let shared = apply_encoded_within(&bytes, schema, &newer.shared, steps)?;
        let shared = shared.map_err(|error| error.to_string());
        Ok(shared.and_then(|shared| newer.with_difference(shared, &self.local, schema)))
    }
}

/// Compares the pointers, because the bytes may be on a disk.
impl PartialEq for ReverseDiff {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared) && Arc::ptr_eq(&self.local, &other.local)
    }
}

impl RevisionHandle {
    /// Wraps a revision that is in memory.
    pub(crate) fn from_running(running: Running) -> Self {
        Self { newer: running, reverse_diffs: Vec::new() }
    }

    /// Returns the revision, unless it must be computed.
    pub fn in_memory(&self) -> Option<&Running> {
        self.reverse_diffs.is_empty().then_some(&self.newer)
    }

    /// Returns a handle that starts from `running`, which `later` has loaded. Both revisions then
    /// share their memory.
    pub fn shortened_by(&self, later: &Self, running: &Running) -> Self {
        let is_common = |reverse_diff| Some(reverse_diff) == later.reverse_diffs.last();
        let Some(position) = self.reverse_diffs.iter().position(is_common) else {
            return self.clone();
        };

        let reverse_diffs = self.reverse_diffs.iter().skip(position + 1).cloned().collect();
        Self { newer: running.clone(), reverse_diffs }
    }

    /// Returns the revision, or the reason why the spill store cannot be read.
    ///
    /// # Errors
    /// If the steps are used up.
    pub fn load(
        &self,
        schema: &Schema,
        steps: &Steps<'_>,
    ) -> Result<Result<Running, String>, Stopped> {
        let mut running = self.newer.clone();
        for reverse_diff in &self.reverse_diffs {
            running = match reverse_diff.apply_within(&running, schema, steps)? {
                Ok(older) => older,
                Err(why) => return Ok(Err(format!("an earlier revision cannot be read: {why}"))),
            };
        }
        Ok(Ok(running))
    }
}

impl RevisionsBuilder {
    /// Begins with the revision before `running`.
    pub(crate) fn new(running: Running, spill: Option<Arc<SpillConfig>>) -> Self {
        Self {
            newer: running,
            recent: Vec::new(),
            recent_memory: 0,
            spilled: Vec::new(),
            spill,
            copy_bytes: None,
            has_gap: false,
            has_unapplied: false,
        }
    }

    /// Adds the next older revision.
    ///
    /// # Errors
    /// If the difference does not fit the schema or the newer revision.
    pub fn add(
        &mut self,
        (revision, cost): (Revision, u64),
        reverse_diff: ReverseDiff,
        schema: &Schema,
    ) -> Result<(), String> {
        let running = reverse_diff.apply(&self.newer, schema)?;
        let info = RevisionInfo::new(revision, cost, &running, &self.newer);
        let newer = std::mem::replace(&mut self.newer, running.clone());
        self.recent_memory = self.recent_memory.saturating_add(info.memory);

        let is_full = |spill: &&SpillConfig| self.recent_memory > spill.memory_max;
        match self.spill.as_deref().filter(is_full) {
            _ if self.has_gap => {}
            Some(spill) if !self.recent.is_empty() => match reverse_diff.spilled_to(spill) {
                Some(reverse_diff) => {
                    let replaced = running.digests_differing_from(&newer, schema).into();
                    self.spilled.push(SpilledRevision { info, reverse_diff, replaced });
                }
                None => self.has_gap = true,
            },
            Some(_) | None => self.recent.push(PastRevision { info, running }),
        }
        Ok(())
    }

    fn exceeds_memory(&mut self, spill: &SpillConfig, reverse_diff: &ReverseDiff) -> bool {
        if self.has_unapplied {
            return true;
        }

        let estimate = reverse_diff.bytes().saturating_mul(MEMORY_PER_STORED_BYTE);
        if self.recent_memory <= spill.memory_max {
            return estimate > SMALL_TREE_BYTES && !(spill.has_room_for)(estimate);
        }

        // A copy that only just fits would leave the heap in fragments for good.
        let measure = || self.newer.bytes_not_shared_with(&Running::default(), usize::MAX);
        let copy = self.copy_bytes.unwrap_or_else(|| u64::try_from(measure()).unwrap_or(u64::MAX));
        self.copy_bytes = Some(copy);
        !(spill.has_room_for)(estimate.max(copy.saturating_mul(FORMS_OF_A_CHANGE)))
    }

    /// Adds the next older revision. If the memory would not suffice, the difference is spilled
    /// without being applied. Many small revisions also end up as a further copy of running.
    pub(crate) fn add_or_spill(
        &mut self,
        (revision, cost): (Revision, u64),
        reverse_diff: ReverseDiff,
        schema: &Schema,
    ) -> Result<(), String> {
        let Some(spill) = self.spill.clone().filter(|it| self.exceeds_memory(it, &reverse_diff))
        else {
            return self.add((revision, cost), reverse_diff, schema);
        };

        let nothing = Tree::empty(self.newer.shared.seed);
        self.newer = self.newer.with_difference(nothing, &reverse_diff.local, schema)?;
        check_encoded(&reverse_diff.shared.read()?, schema).map_err(|error| error.to_string())?;

        self.has_unapplied = true;
        let memory = usize::try_from(reverse_diff.bytes()).unwrap_or(KEPT_MEMORY_MAX);
        let info = RevisionInfo { revision, cost, memory };
        match reverse_diff.spilled_to(&spill).filter(|_| !self.has_gap) {
            Some(reverse_diff) => {
                self.spilled.push(SpilledRevision { info, reverse_diff, replaced: [].into() })
            }
            None => self.has_gap = true,
        }
        Ok(())
    }

    /// Returns the revisions that were added.
    pub fn finish(self) -> EarlierRevisions {
        let mut all = EarlierRevisions { spill: self.spill, ..EarlierRevisions::default() };
        for spilled in self.spilled.into_iter().rev() {
            all.push_spilled(spilled);
        }
        for past in self.recent.into_iter().rev() {
            all.push_recent(past);
        }

        all.loaded_local_bytes = all.sums.local_bytes;
        all
    }
}
