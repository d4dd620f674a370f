//! The record of one application or linked participant, for operators and for the clients whose ok
//! waits for it.

use crate::application::message::printable;
use crate::runtime::clock;
use crate::runtime::lock;
use quorate_model::base::ids::Revision;
use quorate_model::management::view::{ApplicationPresence, ApplicationState};
use std::collections::VecDeque;
use std::sync::Mutex;
use tokio::sync::oneshot;

/// The record of one application. It outlasts the connections of the application.
pub(crate) struct ApplicationRecord(Mutex<RecordState>);

struct RecordState {
    shown: ApplicationState,
    /// The newest revision that concerns the application.
    told: Revision,
    /// The last revision that it has answered, unless it must answer this one again.
    answered: Option<Revision>,
    /// The newest revision that concerned the application when it last missed the deadline of an ok.
    overdue: Option<Revision>,
    /// The clients that wait until a revision is applied. Dropping a sender says that it was not.
    waiting: VecDeque<(Revision, oneshot::Sender<()>)>,
    /// A later outcome of a revision, which has overtaken the first one on its way to this record.
    restated: Option<(Revision, Option<String>)>,
}

/// The outcome of a revision in an application.
pub(crate) enum CommitOutcome<'a> {
    Applied,
    /// The revision has changed nothing that the application follows.
    Skipped,
    Failed(&'a str),
}

impl ApplicationRecord {
    /// Returns the record of an application that has not been connected yet.
    pub(crate) fn new(name: &str, is_required: bool) -> Self {
        let (name, since) = (name.to_owned(), clock::wall());
        let shown = ApplicationState { name, is_required, since, ..ApplicationState::default() };
        Self(Mutex::new(RecordState {
            shown,
            told: Revision(0),
            answered: None,
            overdue: None,
            waiting: VecDeque::new(),
            restated: None,
        }))
    }

    /// Returns the state for operators.
    pub(crate) fn shown(&self) -> ApplicationState {
        let RecordState { shown, overdue, .. } = &*lock(&self.0);
        let late = || overdue.map(|revision| format!("has not applied revision {}", revision.0));
        ApplicationState { alarm: shown.alarm.clone().or_else(late), ..shown.clone() }
    }

    /// Changes the state for operators.
    pub(crate) fn update(&self, change: impl FnOnce(&mut ApplicationState)) {
        change(&mut lock(&self.0).shown);
    }

    /// Notes a new presence, and its time. The clients of an absent application wait no longer.
    pub(crate) fn becomes(&self, presence: ApplicationPresence) {
        let mut state = lock(&self.0);
        if std::mem::replace(&mut state.shown.presence, presence) != presence {
            state.shown.since = clock::wall();
        }
        if presence == ApplicationPresence::Absent {
            state.waiting.clear();
        }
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

    /// Notes that an ok no longer waits for the application.
    pub(crate) fn note_overdue(&self) {
        self.note_missed_deadline();
        self.note_error("did not apply a change within its deadline");
        let mut state = lock(&self.0);
        state.overdue = Some(state.told).filter(|_| state.shown.revisions_behind > 0);
    }

    /// Returns whether the application is known not to use the newest revision that concerns it.
    pub(crate) fn is_out_of_step(&self) -> bool {
        let RecordState { shown, overdue, .. } = &*lock(&self.0);
        let is_absent = shown.presence == ApplicationPresence::Absent;
        shown.alarm.is_some() || overdue.is_some() || is_absent && shown.revisions_behind > 0
    }

    /// Returns whether the application has answered everything up to a revision that concerns it.
    pub(super) fn has_passed(&self, revision: Revision) -> bool {
        let state = lock(&self.0);
        state.answered >= Some(state.told.min(revision))
    }

    /// Notes that a revision concerns the application. `client` gets a message when it is applied.
    pub(crate) fn told(&self, revision: Revision, client: Option<oneshot::Sender<()>>) {
        let mut state = lock(&self.0);
        state.told = revision;
        state.answered.take_if(|answered| *answered >= revision);
        state.shown.revisions_behind += 1;
        if let Some(client) = client.filter(|_| state.shown.presence != ApplicationPresence::Absent)
        {
            // A session waits for one revision at a time, so the sessions limit this queue.
            state.waiting.retain(|(_, other)| !other.is_closed());
            state.waiting.push_back((revision, client));
        }
    }

    /// Replaces the outcome of the last revision that the application has answered.
    pub(crate) fn restate(&self, revision: Revision, failure: Option<String>) {
        let mut state = lock(&self.0);
        if state.answered >= Some(revision) {
            show_outcome(&mut state.shown, revision, failure.as_deref());
        } else {
            state.restated = Some((revision, failure));
        }
    }

    /// Notes the outcome of a revision, or of the whole configuration at this revision.
    pub(crate) fn finished(&self, revision: Revision, outcome: &CommitOutcome<'_>) {
        let mut state = lock(&self.0);
        let RecordState { shown, told, answered, overdue, waiting, restated } = &mut *state;
        *answered = Some(revision);
        overdue.take_if(|overdue| *overdue <= revision);
        let behind = told.0.saturating_sub(revision.0);
        shown.revisions_behind = shown.revisions_behind.saturating_sub(1).min(behind);
        match outcome {
            CommitOutcome::Applied => show_outcome(shown, revision, None),
            CommitOutcome::Skipped => {}
            CommitOutcome::Failed(reason) => show_outcome(shown, revision, Some(reason)),
        }
        if let Some((later, failure)) = restated.take_if(|(later, _)| *later <= revision)
            && later == revision
        {
            show_outcome(shown, revision, failure.as_deref());
        }

        let ended = waiting.iter().take_while(|(awaited, _)| *awaited <= revision).count();
        for (_, client) in waiting.drain(..ended) {
            if !matches!(outcome, CommitOutcome::Failed(_)) {
                // The client may have stopped waiting.
                client.send(()).unwrap_or_default();
            }
        }
    }
}

/// Raises the alarm of an application if a revision has failed, and ends it otherwise.
fn show_outcome(shown: &mut ApplicationState, revision: Revision, failure: Option<&str>) {
    // Every user can read the alarm, so it must not contain the reason.
    let text = format!("could not apply revision {}", revision.0);
    if let Some(reason) = failure {
        shown.last_error = Some((clock::wall(), printable(&format!("{text}: {reason}"))));
    }

    shown.alarm = failure.map(|_| text);
    shown.alarm_reason = failure.map(printable);
}
