//! The record of one application or linked participant, for operators and for the clients whose ok
//! waits for it. `Convergence` makes the decisions; the record gives it the time, and wakes the tasks.

use crate::application::changed_paths::ChangedPaths;
use crate::application::convergence::{CommitOutcome, Convergence};
use crate::application::message::printable;
use crate::runtime::clock;
use crate::runtime::lock;
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;
use quorate_model::management::view::{ApplicationPresence, ApplicationState};
use quorate_model::yang::schema::Schema;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// The record of one application. It outlasts the connections of the application.
pub(crate) struct ApplicationRecord {
    pub(crate) name: String,
    state: Mutex<RecordState>,
    signals: Arc<RecordSignals>,
    /// Wakes the task that sends the repairs.
    pub(crate) repair_planned: Notify,
}

struct RecordState {
    /// The parts that `convergence` does not fill in.
    shown: ApplicationState,
    convergence: Convergence,
}

/// The signals that all records of a node share.
#[derive(Default)]
pub(crate) struct RecordSignals {
    /// Wakes all that wait for a revision, or for the answer of an application.
    pub(crate) progress: Notify,
    /// Wakes the task that reports to the other members.
    pub(crate) news: Notify,
}

impl ApplicationRecord {
    /// Returns the record of an application that has not been connected yet.
    pub(crate) fn new(name: &str, signals: Arc<RecordSignals>) -> Self {
        let (name, since) = (name.to_owned(), clock::wall());
        let shown = ApplicationState { name: name.clone(), since, ..ApplicationState::default() };
        let state = Mutex::new(RecordState { shown, convergence: Convergence::default() });
        Self { name, state, signals, repair_planned: Notify::new() }
    }

    /// Returns the state for operators.
    pub(crate) fn shown(&self) -> ApplicationState {
        let state = lock(&self.state);
        let mut shown = state.shown.clone();
        state.convergence.show(clock::now(), &mut shown);
        shown
    }

    /// Returns whether the application is neither connected nor linked.
    pub(super) fn is_absent(&self) -> bool {
        self.update(|it| it.presence == ApplicationPresence::Absent)
    }

    /// Reads or changes the parts of that state which are not about revisions.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut ApplicationState) -> T) -> T {
        change(&mut lock(&self.state).shown)
    }

    /// Uses the state machine in a way for which nobody waits.
    pub(crate) fn with<T>(&self, step: impl FnOnce(&mut Convergence, Timestamp) -> T) -> T {
        step(&mut lock(&self.state).convergence, clock::now())
    }

    /// Takes a step that can end a wait, plan a repair, or raise or end an alarm.
    pub(crate) fn advance(&self, step: impl FnOnce(&mut Convergence, Timestamp)) {
        let (has_news, has_repair) = self.with(|convergence, now| {
            let had_failed = convergence.can_be_repaired();
            step(convergence, now);
            (convergence.can_be_repaired() != had_failed, convergence.repair_due().is_some())
        });

        self.signals.progress.notify_waiters();
        if has_news {
            self.signals.news.notify_one();
        }
        if has_repair {
            self.repair_planned.notify_one();
        }
    }

    /// Notes a new presence, and its time. The clients of an absent application wait no longer.
    pub(crate) fn becomes(&self, presence: ApplicationPresence) {
        self.update(|shown| {
            if std::mem::replace(&mut shown.presence, presence) != presence {
                shown.since = clock::wall();
            }
        });
        if presence == ApplicationPresence::Absent {
            self.advance(|convergence, _| convergence.disconnected());
        }
        self.signals.news.notify_one();
    }

    /// Notes an error. The text may come from the application.
    pub(crate) fn note_error(&self, text: &str) {
        self.update(|shown| shown.last_error = Some((clock::wall(), printable(text))));
    }

    /// Notes that the application has refused a change.
    pub(crate) fn note_refusal(&self, reason: &str) {
        self.update(|shown| shown.refusals += 1);
        self.note_error(&format!("refused a change: {reason}"));
    }

    /// Counts a missed deadline.
    pub(crate) fn note_missed_deadline(&self) {
        self.update(|shown| shown.missed_deadlines += 1);
    }

    /// Takes the request `applied`.
    pub(crate) fn restate(&self, revision: Revision, error: Option<String>) {
        let error = error.as_deref().map(printable);
        error.iter().for_each(|reason| self.note_failure(revision, reason));
        self.advance(|convergence, _| convergence.restate(revision, error));
    }

    /// Notes the answer to the oldest open commit, which has this revision.
    pub(crate) fn finished(
        &self,
        schema: &Schema,
        revision: Revision,
        outcome: CommitOutcome<'_>,
        paths: ChangedPaths,
    ) {
        if let CommitOutcome::Failed(error) = outcome {
            self.note_failure(revision, error.reason);
        }
        self.advance(|convergence, now| convergence.answered(now, schema, outcome, paths));
    }

    fn note_failure(&self, revision: Revision, reason: &str) {
        self.note_error(&format!("could not apply revision {revision}: {reason}"));
    }
}
