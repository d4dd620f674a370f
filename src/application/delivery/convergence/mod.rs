//! Keeps the device of one application equal to running, or knows what it lacks.
//!
//! `Delivery` tells it of revisions, requests, answers and connections. It returns
//! the time of the next repair, the deletions that come with a whole content, the outcome
//! for a client that waits, and the list of unapplied paths with its alarm.

mod fitness;
mod schedule;
mod status;
mod terms;
mod unapplied;
mod versions;

pub(crate) use self::schedule::Occasion;
pub(crate) use self::status::StoredConvergence;
pub(crate) use self::terms::Terms;
pub(super) use self::unapplied::CommitError;
pub(crate) use self::versions::{RevisionSpan, Version};

use self::fitness::FitnessWatch;
use self::schedule::RepairSchedule;
use self::unapplied::{FoundDeletions, UnappliedList, WholeOutcome};
use self::versions::DeviceVersions;
use super::event::Recall;
use crate::application::attach::Leftovers;
use crate::application::changed_paths::{ChangedPaths, PathQuery};
use crate::application::changes::MissedDeletions;
use crate::application::outline::Outline;
use crate::application::planted::{Bug, is_planted};
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;
use quorate_model::management::path_edit::key_path;
use quorate_model::management::view::Repairs;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The state of one application. It outlasts the connections of the application.
///
/// Invariant: `behind` is 0 if and only if `wanted` is `None`. `open` is empty unless it is connected.
#[derive(Debug, Default)]
pub(crate) struct Convergence {
    terms: Terms,
    /// The process or library instance that has connected last, if it is known.
    instance: Option<String>,
    link: Link,
    /// The newest revision that concerns the application.
    told: Revision,
    /// Its content, until the application has answered it.
    wanted: Option<Version>,
    /// The revisions that it has not answered.
    behind: u64,
    /// The last revision that it has answered, unless it must answer this one again.
    answered: Option<Revision>,
    /// The commits that it has not answered, oldest first.
    open: VecDeque<OpenCommit>,
    /// The time since which the hooks work on a vote. Revisions wait behind it.
    voting_since: Option<Timestamp>,
    /// The newest revision that concerned the application when it last missed the deadline of an ok.
    overdue: Option<Revision>,
    failure: Option<Failure>,
    /// A later outcome of a revision, which has overtaken the first one on its way here.
    restated: Option<(Revision, Option<String>)>,
    unapplied: UnappliedList,
    /// The paths between the device and this version, while the application is away or hangs.
    pending: Option<(Version, ChangedPaths)>,
    versions: DeviceVersions,
    /// True if the last whole content was stale, so that the leftovers are still there.
    owes_removal: bool,
    repairs: RepairSchedule,
    fitness: FitnessWatch,
    misfit: Option<Misfit>,
}

/// The reason why the generated code of an application gets no changes. Each text names the nodes.
#[derive(Debug)]
enum Misfit {
    /// It is attached, and waits for the switch of models.
    Withheld(String),
    /// Its last `attach` was refused.
    Refused(String),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Link {
    #[default]
    Absent,
    /// It has not answered the whole content yet.
    Starting,
    Following,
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
    Whole { is_stale: bool, repair: Option<Occasion> },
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

/// The reason for a whole content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WholePurpose {
    /// The hooks are new, or it stands for revisions.
    Start,
    Repair,
}

/// Whether a whole content may lack acknowledged changes.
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
    /// Takes the terms of an application that is expected, but not connected.
    pub(super) fn expect(&mut self, terms: Terms) {
        self.terms = terms;
    }

    /// Begins a connection. An unknown `instance` counts as a new process.
    pub(super) fn connected(&mut self, terms: Terms, instance: Option<String>) {
        if instance.is_none() || instance != self.instance {
            self.versions.inherit();
            self.unapplied.inherit();
            self.failure.iter_mut().for_each(|failure| failure.is_stated = false);
        }

        self.terms = terms;
        self.instance = instance;
        self.link = Link::Starting;
        self.misfit = None;
    }

    /// Begins a connection that gets no changes. For the device, the application stays absent.
    pub(super) fn withhold(&mut self, reason: &str) {
        let text = format!(
            "gets and checks no configuration until the switch of models, because its generated \
             code is for the new ones, in which {reason}"
        );
        self.misfit = Some(Misfit::Withheld(text));
    }

    /// Notes that the generated code of the absent application does not fit the models.
    pub(super) fn refuse(&mut self, reason: &str) {
        self.misfit = Some(Misfit::Refused(format!("cannot attach, because {reason}")));
    }

    pub(super) fn disconnected(&mut self) {
        self.misfit = None;
        self.link = Link::Absent;
        self.voting_since = None;
        self.pending = None;
        self.versions.interrupt();
        for open in std::mem::take(&mut self.open).into_iter().filter(|_| self.terms.applies) {
            self.versions.keep(open.after);
        }
    }

    /// Notes that a revision concerns the application. `before` is running up to now, if it is known.
    pub(super) fn told(&mut self, before: Option<Version>, after: Version) {
        if self.wanted.is_none() && self.terms.applies {
            self.versions.set_answered(before);
        }

        self.told = after.revision;
        self.answered.take_if(|answered| *answered >= after.revision);
        self.behind += 1;
        self.wanted = Some(after);
    }

    /// Notes a change of this size during the absence of the application, whether or not it concerns it.
    pub(super) fn outlasted(&mut self, newest: &Tree, bytes: u64, bytes_max: u64) {
        self.versions.outlast(bytes, bytes_max);
        self.wanted.iter_mut().for_each(|wanted| wanted.tree = newest.clone());
    }

    /// Returns the question for the revisions from before the start of the agent, until `recalled`.
    pub(super) fn to_recall(&self, newest: Version) -> Option<Recall> {
        Some(Recall { span: self.versions.to_recall()?, outline: self.versions.outline, newest })
    }

    /// Returns whether the absent application has applied running, whose outline is not noted yet.
    pub(super) fn needs_outline(&self) -> bool {
        let is_in_step = self.wanted.is_none() && self.versions.are_settled();
        self.link == Link::Absent && is_in_step && self.versions.outline.is_none()
    }

    /// Notes the outline of running, unless something has happened since `needs_outline`.
    pub(super) fn set_outline(&mut self, outline: Outline) {
        if self.needs_outline() {
            self.versions.outline = Some(outline);
        }
    }

    /// Takes those of these revisions that matter. `newest` is set if it differs from one of them.
    pub(super) fn recalled(
        &mut self,
        found: Vec<Version>,
        is_complete: bool,
        newest: Option<Version>,
    ) {
        if self.versions.recalled(found, is_complete) && self.wanted.is_none() {
            newest.into_iter().for_each(|newest| self.told(None, newest));
        }
    }

    /// Notes since when the hooks work on a vote, or that they no longer do.
    pub(super) fn set_voting(&mut self, since: Option<Timestamp>) {
        self.voting_since = since;
    }

    /// Notes that the commit of a change is on its way.
    pub(super) fn begin_change(&mut self, now: Timestamp, before: Tree, after: Version) {
        self.open.push_back(OpenCommit { since: now, after, kind: CommitKind::Change { before } });
    }

    /// Notes that the whole content is on its way. Returns the deletions that come with it.
    pub(super) fn begin_whole(
        &mut self,
        now: Timestamp,
        schema: &Schema,
        after: Version,
        (purpose, freshness): (WholePurpose, Freshness),
    ) -> MissedDeletions {
        let occasion = self.repairs.take().unwrap_or(Occasion::Pause);
        let repair = (purpose == WholePurpose::Repair).then_some(occasion);
        let is_stale = freshness == Freshness::Stale;
        self.versions.interrupt();
        self.versions.outline = None;

        let mut missed = MissedDeletions::default();
        if !is_stale {
            let repeated = self.unapplied.to_repeat(&self.terms);
            missed.repeated =
                repeated.filter(|it| !has(schema, &after, &it.path)).cloned().collect();
            if self.terms.leftovers == Leftovers::Send {
                missed.of_versions = self.versions.other_than(&after.tree);
            }
        }

        self.open.push_back(OpenCommit {
            since: now,
            after,
            kind: CommitKind::Whole { is_stale, repair },
        });
        missed
    }

    /// Returns the paths that `answered` needs for this outcome. Finding them can take long.
    pub(super) fn paths_needed(&self, outcome: CommitOutcome<'_>) -> Option<PathQuery> {
        let OpenCommit { after, kind, .. } = self.open.front()?;
        let (error, after) = (outcome.error(), after.tree.clone());
        match kind {
            CommitKind::Change { before } => {
                let named = error.and_then(|it| it.named).filter(|it| !it.has_more);
                if error.is_some() && named.is_none() {
                    return Some(PathQuery::All([before.clone(), after]));
                }

                let only = match self.unapplied.has_doubts() {
                    true => None,
                    false => Some(named?.paths.keys().cloned().collect()),
                };
                Some(PathQuery::Deleted { versions: vec![before.clone()], after, only })
            }
            CommitKind::Whole { is_stale, .. } => {
                let versions = self.versions.other_than(&after);
                if versions.is_empty() || *is_stale && self.terms.removes_leftovers() {
                    return None;
                }
                let knows_entries = self.terms.remembers_entries && !self.versions.is_inherited();
                if !knows_entries && self.terms.may_keep_leftovers() {
                    return Some(PathQuery::Missed { versions, after });
                }

                let is_moot = self.terms.removes_leftovers() && error.is_none();
                (!is_moot).then_some(PathQuery::Deleted { versions, after, only: None })
            }
        }
    }

    /// Takes the answer to the oldest open commit.
    pub(super) fn answered(
        &mut self,
        now: Timestamp,
        schema: &Schema,
        outcome: CommitOutcome<'_>,
        paths: ChangedPaths,
    ) {
        let Some(OpenCommit { since, after, kind }) = self.open.pop_front() else { return };
        // The application works on one commit at a time.
        self.open.front_mut().into_iter().for_each(|next| next.since = now);
        let is_repair = matches!(kind, CommitKind::Whole { repair: Some(_), .. });
        let listed = self.unapplied.len();

        self.unapplied.add_skipped_deletions(&self.terms, after.revision, &paths);
        match kind {
            CommitKind::Change { .. } => self.change_answered(now, after.revision, outcome, paths),
            CommitKind::Whole { repair: None, .. } if self.outlasts_start(outcome) => {
                self.link = Link::Following;
                self.versions = DeviceVersions::default();
                self.repairs.plan(now, Occasion::Pause);
            }
            CommitKind::Whole { is_stale, .. } => {
                let (terms, revision) = (&self.terms.clone(), after.revision);
                let error = outcome.error();
                self.whole_answered(
                    WholeOutcome { terms, revision, is_stale, is_repair, error },
                    paths,
                );
            }
        }
        self.unapplied.drop_recreated(&self.terms, |path| has(schema, &after, path));

        if let Some(CommitError { reason, .. }) = outcome.error() {
            let is_new = self.failure.is_none() || !is_repair && self.unapplied.len() > listed;
            self.fail(after.revision, reason, is_repair);
            if is_repair {
                self.repairs.rest(since, now);
            }
            if self.terms.repairs == Repairs::Periodic {
                self.repairs.plan_after_pause(now, is_new);
            }
        }

        let revision = after.revision;
        if !is_repair {
            self.pass(after);
        } else if self.wanted.is_some() {
            self.versions.set_answered(Some(after));
        }
        if let Some((later, error)) = self.restated.take_if(|(later, _)| *later <= revision)
            && later == revision
        {
            self.restate(revision, error);
        }
    }

    fn change_answered(
        &mut self,
        now: Timestamp,
        revision: Revision,
        outcome: CommitOutcome<'_>,
        paths: ChangedPaths,
    ) {
        match outcome {
            CommitOutcome::Skipped => {}
            CommitOutcome::Failed(error) => {
                self.unapplied.commit_failed(&self.terms, revision, error, paths);
                self.repairs.note_failed_change();
            }
            CommitOutcome::Applied if is_planted(Bug::SuccessEndsAlarm) => self.end_failure(),
            CommitOutcome::Applied => {
                let Some(failure) = &mut self.failure else { return };
                failure.is_stated = false;
                self.unapplied.drop_repeated(&self.terms, |_| true);
                self.repairs.note_applied_change();
                self.request_repair(now, Occasion::Change);
            }
        }
    }

    /// Returns whether a failure stays although the hooks have started. The `start` of a linked
    /// participant may have no way to fail, so it proves nothing if there is a `repair`.
    fn outlasts_start(&self, outcome: CommitOutcome<'_>) -> bool {
        let needs_repair = self.terms.needs_repair && !is_planted(Bug::StartEndsFailure);
        needs_repair && self.failure.is_some() && outcome.error().is_none()
    }

    fn whole_answered(&mut self, outcome: WholeOutcome<'_>, paths: ChangedPaths) {
        let WholeOutcome { is_stale, error, .. } = outcome;
        self.link = Link::Following;
        self.owes_removal = is_stale && self.terms.applies && self.terms.removes_leftovers();

        let mut found = FoundDeletions { paths, has_gap: false, is_inherited: false };
        if !self.owes_removal {
            let versions = std::mem::take(&mut self.versions);
            found.has_gap = versions.has_gap() && self.terms.applies;
            found.is_inherited = versions.is_inherited();
        }
        self.unapplied.whole_answered(outcome, found);

        if error.is_none() {
            self.failure.take_if(|it| !(it.is_stated && self.terms.remembers_entries));
            self.repairs = RepairSchedule::default();
            if let Some(stated) = &self.failure {
                self.unapplied.add_unknown_failures(&self.terms, stated.last);
            }
        }
    }

    fn fail(&mut self, revision: Revision, reason: &str, is_repair: bool) {
        let earlier = self.failure.take();
        self.failure = Some(Failure {
            first: earlier.as_ref().map_or(revision, |it| it.first.min(revision)),
            last: earlier.filter(|_| is_repair).map_or(revision, |it| it.last),
            through: revision,
            reason: reason.to_owned(),
            is_stated: false,
        });
    }

    fn end_failure(&mut self) {
        self.failure = None;
        self.unapplied.clear_failures();
        self.repairs = RepairSchedule::default();
    }

    /// Notes that the application has answered a version, with whatever outcome.
    fn pass(&mut self, version: Version) {
        self.answered = Some(version.revision);
        self.overdue.take_if(|overdue| *overdue <= version.revision);

        if self.wanted.as_ref().is_none_or(|wanted| wanted.is(&version)) {
            self.wanted = None;
            self.pending = None;
            self.behind = 0;
            self.versions.set_answered(None);
        } else {
            let revisions = self.told.0.saturating_sub(version.revision.0);
            self.behind = self.behind.saturating_sub(1).min(revisions).max(1);
            self.versions.set_answered(self.terms.applies.then_some(version));
        }
    }

    /// Takes the request `applied`: a later outcome of a revision that the application has answered.
    pub(super) fn restate(&mut self, revision: Revision, error: Option<String>) {
        let is_open = self.open.iter().any(|it| it.after.revision == revision);
        if is_open
            || self.answered.is_none()
            || self.wanted.is_some() && self.answered < Some(revision)
        {
            self.restated = Some((revision, error));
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
            self.unapplied.add_unknown_failures(&self.terms, revision);
        }
    }

    /// Plans a repair now, if the application has failed and accepts repairs.
    pub(super) fn request_repair(&mut self, now: Timestamp, occasion: Occasion) {
        if self.can_be_repaired() {
            self.repairs.plan(now, occasion);
        }
    }

    /// Notes that the node has current data. An application that had stale ones can remove its
    /// leftovers now.
    pub(super) fn became_current(&mut self, now: Timestamp) {
        if self.owes_removal && self.failure.is_none() && self.open.is_empty() {
            self.repairs.plan(now, Occasion::Pause);
        }
    }

    /// Returns when the next repair is due. It never overtakes a revision.
    pub(super) fn repair_due(&self) -> Option<Timestamp> {
        let is_idle = self.link == Link::Following && self.wanted.is_none() && self.open.is_empty();
        self.repairs.due().filter(|_| is_idle)
    }

    /// Notes that an ok no longer waits for this revision. Returns false if the application has
    /// answered it, and only its repair takes long.
    pub(super) fn miss_deadline(&mut self, revision: Revision) -> bool {
        let is_missed = !self.has_passed(revision);
        if is_missed {
            self.overdue = Some(self.told);
        }
        is_missed
    }

    /// Ends the alarms that no repair can end, because an operator has corrected the device.
    pub(super) fn forget(&mut self) {
        self.unapplied.clear_missed();
        self.misfit.take_if(|it| matches!(it, Misfit::Refused(_)));
        if !self.can_be_repaired() {
            self.end_failure();
        }
    }
}

/// Returns whether a version has the node at a path.
fn has(schema: &Schema, version: &Version, path: &str) -> bool {
    path_text::parse(schema, path).is_some_and(|it| version.tree.has(&key_path(schema, &it)))
}
