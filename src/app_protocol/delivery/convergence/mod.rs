//! Keeps the device of one application equal to running, or tracks what is unapplied.
//!
//! `Delivery` tells it of revisions, requests, answers and connections. It returns the time of the
//! next repair, the deletions that come with a full sync, the outcome for a client that waits, and
//! the list of unapplied paths with its alarm.

mod answers;
mod deletion;
mod fitness;
mod missed_deletions;
mod options;
mod repair_schedule;
mod restarts;
mod status;
mod unaffected;
mod unapplied;
mod versions;

pub(crate) use self::options::DeliveryOptions;
pub(crate) use self::repair_schedule::RepairTrigger;
pub(crate) use self::status::StoredConvergence;
pub(super) use self::unapplied::CommitError;
pub(crate) use self::versions::{RevisionSpan, Version};

use self::fitness::FitnessWatch;
use self::repair_schedule::RepairSchedule;
use self::restarts::Restarts;
use self::unaffected::UnaffectedRevisions;
use self::unapplied::UnappliedList;
use self::versions::DeviceVersions;
use super::event::{HistoryQuery, LoadedVersions};
use crate::app_protocol::attach::Leftovers;
use crate::app_protocol::changes::FullSyncExtras;
use crate::app_protocol::changes::losses::{LossExtent, Losses};
use crate::app_protocol::changes::paths::ChangedPaths;
use crate::app_protocol::upgrade::outline::Outline;
use crate::limits::REPAIR_DEFER_MS;
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;
use quorate_model::request::edit::path_edit::key_path;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The state of one application. It outlasts the connections of the application.
///
/// Invariant: `behind` is 0 if and only if `target` is `None`. `open` is empty unless it is connected.
#[derive(Debug, Default)]
pub(crate) struct Convergence {
    options: DeliveryOptions,
    /// The process or library instance that has connected last, if it is known.
    instance: Option<String>,
    link: Link,
    /// The newest revision that concerns the application.
    last_relevant: Revision,
    /// Its content, until the application has answered it.
    target: Option<Version>,
    /// The revisions that it has not answered.
    behind: u64,
    /// The last revision that it has answered, unless it must answer this one again.
    answered: Option<Revision>,
    /// The commits that it has not answered, oldest first.
    open: VecDeque<OpenCommit>,
    /// The time since which the hooks work on a validation. Revisions wait behind it.
    validating_since: Option<Timestamp>,
    /// The newest revision that concerned the application when it last missed the deadline of an ok.
    overdue: Option<Revision>,
    failure: Option<Failure>,
    /// A later outcome of a revision, which has overtaken the first one on its way here.
    updated_outcome: Option<(Revision, Option<String>)>,
    unapplied: UnappliedList,
    /// The application's text about device data that it has discarded, until an operator ends the alarm.
    discarded: Option<String>,
    unaffected: UnaffectedRevisions,
    /// The paths between the device and running, while the application is away or hangs.
    pending: Option<(PendingMark, ChangedPaths)>,
    /// Counts the calls of `told`.
    relevant_count: u64,
    versions: DeviceVersions,
    /// True if the last full sync was stale, so that the leftovers are still there.
    owes_removal: bool,
    repairs: RepairSchedule,
    fitness: FitnessWatch,
    restarts: Restarts,
    mismatch: Option<SchemaMismatch>,
    /// True if another member answers for the hardware. Then no revision concerns the application.
    is_standby: bool,
    /// True if it had applied everything when it became standby, and no change has concerned it since.
    is_proven: bool,
    /// The first and the last revision that an application on trial waits for, until they are converted.
    unconverted: Option<(Revision, Revision)>,
}

/// The moment for which the pending paths are found. It has no tree, which would stay in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PendingMark {
    revision: Revision,
    relevant_count: u64,
}

/// The reason why the generated code of an application gets no changes. Each text names the nodes.
#[derive(Debug)]
enum SchemaMismatch {
    /// It is on trial, but the configuration cannot be converted for it.
    Withheld(String),
    /// Its last `attach` was refused.
    Refused(String),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Link {
    #[default]
    Absent,
    /// It has not answered the full sync yet.
    Starting,
    Ready,
}

#[derive(Debug)]
struct OpenCommit {
    since: Timestamp,
    after: Version,
    kind: CommitKind,
}

#[derive(Debug)]
enum CommitKind {
    Change { before: Tree },
    FullSync { is_stale: bool, repair: Option<RepairTrigger>, loss: LossExtent },
}

/// The failures since the device was last known to equal running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Failure {
    /// The first and the last revision that has failed.
    first: Revision,
    last: Revision,
    /// The newest revision that the application had when it, or a repair, failed.
    through: Revision,
    reason: String,
    /// True if the application has reported it with `applied`. Then its hooks have succeeded, so a
    /// repair would prove nothing.
    is_stated: bool,
}

/// The answer to the oldest open commit.
#[derive(Debug, Clone, Copy)]
pub(super) enum CommitOutcome<'a> {
    Applied,
    /// The revision has changed nothing that the application follows, so it was not sent.
    Skipped,
    Failed(CommitError<'a>),
}

/// The circumstances of a full sync, which sends the full configuration to the hooks.
pub(super) struct FullSyncContext {
    pub(super) purpose: FullSyncPurpose,
    pub(super) freshness: Freshness,
    pub(super) lost: Losses,
}

/// The reason for a full sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FullSyncPurpose {
    /// The hooks are new, or it stands for revisions.
    Start,
    Repair,
}

/// Whether a full sync may lack acknowledged changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    Current,
    Stale,
}

impl<'a> CommitOutcome<'a> {
    fn error(self) -> Option<CommitError<'a>> {
        if let Self::Failed(error) = self { Some(error) } else { None }
    }
}

impl Convergence {
    /// Takes the options of an application that is expected, but not connected.
    pub(super) fn expect(&mut self, options: DeliveryOptions) {
        self.options = options;
    }

    /// Begins a connection. An unknown `instance` counts as a new process.
    pub(super) fn connected(
        &mut self,
        now: Timestamp,
        options: DeliveryOptions,
        instance: Option<String>,
    ) {
        if instance.is_none() || instance != self.instance {
            self.versions.inherit();
            self.unapplied.inherit();
            self.failure.iter_mut().for_each(|failure| failure.is_stated = false);
        }

        self.options = options;
        self.instance = instance;
        self.link = Link::Starting;
        self.restarts.connected(now);
        self.repairs.renew();
        self.mismatch = None;
    }

    /// Forgets the hardware. The next active member applies everything, and has its own alarms.
    pub(super) fn stand_by(&mut self) {
        let last = std::mem::take(self);
        let was_active = last.link == Link::Ready;
        *self = Self {
            is_standby: true,
            is_proven: if was_active { !last.has_failed() } else { last.is_proven },
            link: if last.is_connected() { Link::Starting } else { Link::Absent },
            options: last.options,
            instance: last.instance,
            relevant_count: last.relevant_count,
            fitness: last.fitness,
            restarts: last.restarts,
            mismatch: last.mismatch,
            discarded: last.discarded,
            unconverted: last.unconverted,
            ..Self::default()
        };
    }

    /// Makes this member responsible for the hardware.
    pub(super) fn take_over(&mut self, running: Option<Version>) {
        self.is_standby = false;
        running.into_iter().for_each(|running| self.on_relevant_revision(None, running));
    }

    /// Records a revision that the next converted copy will have.
    pub(super) fn await_copy(&mut self, revision: Revision) {
        self.unconverted = Some((self.unconverted.map_or(revision, |(first, _)| first), revision));
    }

    /// Records that the hooks have got the converted copy of a revision.
    pub(super) fn got_copy(&mut self, revision: Revision) {
        let next = Revision(revision.0.saturating_add(1));
        let open = self.unconverted.filter(|(_, last)| *last > revision);
        self.unconverted = open.map(|(first, last)| (first.max(next), last));
        self.mismatch = None;
    }

    /// Records that an application on trial gets no converted copy.
    pub(super) fn withhold(&mut self, reason: &str) {
        let text = format!(
            "gets and checks no configuration, because running cannot be converted to the new \
             models. Its generated code is for these, in which {reason}"
        );
        self.mismatch = Some(SchemaMismatch::Withheld(text));
    }

    /// Records that the generated code of the absent application does not fit the models.
    pub(super) fn refuse(&mut self, reason: &str) {
        self.mismatch = Some(SchemaMismatch::Refused(format!("cannot attach, because {reason}")));
    }

    pub(super) fn disconnected(&mut self, now: Timestamp) {
        self.restarts.disconnected(now);
        self.mismatch = None;
        self.is_proven = false;
        self.link = Link::Absent;
        self.validating_since = None;
        self.pending = None;
        self.versions.interrupt();
        for open in std::mem::take(&mut self.open).into_iter().filter(|_| self.options.applies) {
            self.versions.keep(open.after);
        }
    }

    /// Records that a revision concerns the application. `before` is running up to now, if it is known.
    pub(super) fn on_relevant_revision(&mut self, before: Option<Version>, after: Version) {
        if self.is_standby {
            self.is_proven = false;
            return;
        }
        if self.target.is_none() && self.options.applies {
            self.versions.set_answered(before);
        }

        self.last_relevant = after.revision;
        self.unaffected.remove_from(after.revision);
        self.answered.take_if(|answered| *answered >= after.revision);
        self.behind += 1;
        self.relevant_count += 1;
        self.target = Some(after);
    }

    /// Records that a revision does not concern the application.
    pub(super) fn on_unrelated_revision(&mut self, revision: Revision) {
        if revision > self.last_relevant && !self.is_standby {
            self.unaffected.insert(revision);
        }
    }

    /// Records a change of this size during the absence of the application, whether or not it concerns it.
    pub(super) fn count_missed_change(&mut self, newest: &Tree, bytes: u64, bytes_max: u64) {
        self.versions.count_missed_change(bytes, bytes_max);
        self.target.iter_mut().for_each(|target| target.tree = newest.clone());
    }

    /// Returns the history query for the revisions from before the agent's start, until they are loaded.
    pub(super) fn history_to_load(&self, newest: Version) -> Option<HistoryQuery> {
        Some(HistoryQuery {
            span: self.versions.history_to_load()?,
            outline: self.versions.outline,
            newest,
        })
    }

    /// Returns whether the absent application has applied running, whose outline is not noted yet.
    pub(super) fn needs_outline(&self) -> bool {
        let is_in_sync = self.target.is_none() && self.versions.are_settled();
        self.link == Link::Absent && is_in_sync && self.versions.outline.is_none()
    }

    /// Records the outline of running, unless something has happened since `needs_outline`.
    pub(super) fn set_outline(&mut self, outline: Outline) {
        if self.needs_outline() {
            self.versions.outline = Some(outline);
        }
    }

    /// Takes the versions that were loaded from the history.
    pub(super) fn on_history_loaded(
        &mut self,
        LoadedVersions { versions, is_complete, newest, bytes }: LoadedVersions,
    ) {
        if self.versions.on_history_loaded(versions, is_complete, bytes) && self.target.is_none() {
            newest.into_iter().for_each(|newest| self.on_relevant_revision(None, newest));
        }
    }

    /// Returns whether the versions of the absent application are left to the history.
    pub(super) fn has_released_versions(&self) -> bool {
        self.versions.is_released()
    }

    /// Records when the hooks began a validation, or that none is open.
    pub(super) fn set_validating(&mut self, since: Option<Timestamp>) {
        self.validating_since = since;
    }

    /// Records that the commit of a change is on its way.
    pub(super) fn begin_change(&mut self, now: Timestamp, before: Tree, after: Version) {
        self.open.push_back(OpenCommit { since: now, after, kind: CommitKind::Change { before } });
    }

    /// Records that the full sync is on its way. Returns the deletions that come with it.
    pub(super) fn begin_full_sync(
        &mut self,
        now: Timestamp,
        schema: &Schema,
        after: Version,
        FullSyncContext { purpose, freshness, lost }: FullSyncContext,
    ) -> FullSyncExtras {
        let trigger = self.repairs.take().unwrap_or(RepairTrigger::Timer);
        let repair = (purpose == FullSyncPurpose::Repair).then_some(trigger);
        let is_stale = freshness == Freshness::Stale;
        self.versions.interrupt();
        self.versions.outline = None;

        let loss = lost.extent();
        let mut missed = FullSyncExtras { lost, ..FullSyncExtras::default() };
        self.unapplied.end_attempts();
        if !is_stale {
            let repeated = self.unapplied.to_repeat(&self.options);
            missed.repeated =
                repeated.filter(|it| !has(schema, &after, &it.path)).cloned().collect();
            self.unapplied.begin_attempts(&self.options, |path| has(schema, &after, path));

            if matches!(self.options.leftovers, Leftovers::Send | Leftovers::Try) {
                missed.earlier_versions = self.missed_versions(&after.tree);
                missed.skips_entries = self.options.tries_deletions() && self.knows_its_entries();
            }
        }

        self.open.push_back(OpenCommit {
            since: now,
            after,
            kind: CommitKind::FullSync { is_stale, repair, loss },
        });
        missed
    }

    /// Handles the request `applied`: a later outcome of a revision that the application has answered.
    pub(super) fn update_outcome(&mut self, revision: Revision, error: Option<String>) {
        let is_open = self.open.iter().any(|it| it.after.revision == revision);
        if is_open
            || self.answered.is_none()
            || self.target.is_some() && self.answered < Some(revision)
        {
            self.updated_outcome = Some((revision, error));
            return;
        }

        // The outcome of an older revision says nothing about a newer failure.
        if self.failure.as_ref().is_some_and(|failure| failure.last > revision) {
            return;
        }
        let Some(reason) = error else { return self.end_failure() };

        self.fail(revision, &reason, false);
        self.failure.iter_mut().for_each(|failure| failure.is_stated = true);
        self.repairs = RepairSchedule::default();
        if self.unapplied.len() == 0 {
            self.unapplied.add_unknown_failures(&self.options, revision);
        }
    }

    /// Plans a repair now, if the application has failed and accepts repairs.
    pub(super) fn request_repair(&mut self, now: Timestamp, trigger: RepairTrigger) {
        if self.can_be_repaired() {
            self.repairs.plan(now, trigger);
        }
    }

    /// Records that the node has current data. An application that had stale ones can remove its
    /// leftovers now.
    pub(super) fn became_current(&mut self, now: Timestamp) {
        if self.owes_removal && self.failure.is_none() && self.open.is_empty() {
            self.repairs.plan(now, RepairTrigger::Timer);
        }
    }

    /// Returns when the next repair is due. Revisions go first. But if only repairs repeat the failed
    /// entries, a stream of commits must not keep them away for good.
    pub(super) fn repair_due(&self) -> Option<Timestamp> {
        let due = self.repairs.due().filter(|_| self.may_get_repair())?;
        match self.target {
            None => Some(due),
            Some(_) => self.overdue_repair(),
        }
    }

    /// Returns from when the next repair overtakes revisions and validations.
    pub(super) fn overdue_repair(&self) -> Option<Timestamp> {
        let due = self.repairs.due().filter(|_| self.options.lets_failures_wait)?;
        Some(due.plus_ms(REPAIR_DEFER_MS))
    }

    /// Returns whether the hooks have got their first content, and have no open commit.
    pub(super) fn may_get_repair(&self) -> bool {
        self.link == Link::Ready && self.open.is_empty()
    }

    /// Returns the content of a repair: the last version that the hooks have got.
    pub(super) fn version_for_repair(&self, running: Version) -> Option<Version> {
        if self.target.is_none() { Some(running) } else { self.versions.answered().cloned() }
    }

    /// Records that an ok no longer waits for this revision. Returns false if the application has
    /// answered it, and only its repair takes long.
    pub(super) fn miss_deadline(&mut self, revision: Revision) -> bool {
        let is_missed = !self.has_answered(revision);
        if is_missed {
            self.overdue = Some(self.last_relevant);
        }
        is_missed
    }

    /// Handles the request `discarded`.
    pub(super) fn record_discarded(&mut self, text: String) {
        self.discarded = Some(text);
    }

    /// Returns whether the process remembers the entries of the versions that the device may hold.
    fn knows_its_entries(&self) -> bool {
        self.options.remembers_entries && !self.versions.is_inherited()
    }

    /// Ends the alarms that no repair can end, because an operator has corrected the device.
    pub(super) fn forget(&mut self) {
        self.unapplied.clear_missed();
        self.discarded = None;
        self.mismatch.take_if(|it| matches!(it, SchemaMismatch::Refused(_)));
        if !self.can_be_repaired() {
            self.end_failure();
        }
    }
}

/// Returns whether a version has the node at a path.
fn has(schema: &Schema, version: &Version, path: &str) -> bool {
    path_text::parse(schema, path).is_some_and(|it| version.tree.has(&key_path(schema, &it)))
}
