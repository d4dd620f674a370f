//! The record of one application or linked participant. `Delivery` makes the decisions; the record gives it
//! the time, and wakes the loop of the hooks and the clients whose ok waits.

use crate::app_protocol::delivery::{Action, Convergence, Delivery, DeliveryWarning, Event};
use crate::app_protocol::message::printable;
use crate::app_protocol::reason_masking::QuotedSecrets;
use crate::runtime::clock;
use crate::runtime::lock;
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;
use quorate_model::state::view::{ApplicationPresence, ApplicationState};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::timeout;

/// The record of one application. It outlasts the connections of the application.
pub(crate) struct ApplicationRecord {
    pub(crate) name: String,
    state: Mutex<RecordState>,
    signals: Arc<RecordSignals>,
    /// These wake the task of an application, and the thread of a linked participant.
    task: Notify,
    thread: Condvar,
    /// Wakes the task that tells an active-only application its role.
    pub(super) role: Notify,
    pub(super) quoted: Mutex<QuotedSecrets>,
}

struct RecordState {
    /// The parts that `delivery` does not fill in.
    status: ApplicationState,
    delivery: Delivery,
    /// Set while the loop waits, with the end of its wait. Waking a thread is a system call.
    sleep: Option<Option<Timestamp>>,
}

/// The signals that all records of a node share.
#[derive(Default)]
pub(crate) struct RecordSignals {
    /// Wakes all that wait for a revision, or for the answer of an application.
    pub(crate) progress: Notify,
    /// Wakes the task that reports to the other members.
    pub(crate) changed: Notify,
    /// Wakes the task that writes the file, so that a crash does not hide a new failure.
    pub(super) failure: Notify,
}

impl ApplicationRecord {
    /// Returns the record of an application that has not been connected yet.
    pub(crate) fn new(name: &str, signals: Arc<RecordSignals>) -> Self {
        let (name, since) = (name.to_owned(), clock::wall());
        let status = ApplicationState { name: name.clone(), since, ..ApplicationState::default() };
        let state = Mutex::new(RecordState { status, delivery: Delivery::default(), sleep: None });
        Self {
            name,
            state,
            signals,
            task: Notify::new(),
            thread: Condvar::new(),
            role: Notify::new(),
            quoted: Mutex::default(),
        }
    }

    /// Returns the state for operators.
    pub(crate) fn status(&self) -> ApplicationState {
        let state = lock(&self.state);
        let mut status = state.status.clone();
        state.delivery.device().fill_status(clock::now(), &mut status);
        status
    }

    /// Returns whether the application is neither connected nor linked.
    pub(super) fn is_absent(&self) -> bool {
        self.update(|it| it.presence == ApplicationPresence::Absent)
    }

    /// Returns whether the application has missed a deadline, and has not caught up since.
    pub(super) fn is_late(&self) -> bool {
        let state = lock(&self.state);
        state.status.presence == ApplicationPresence::Late || state.delivery.device().is_overdue()
    }

    /// Reads or changes the parts of that state which are not about revisions.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut ApplicationState) -> T) -> T {
        change(&mut lock(&self.state).status)
    }

    /// Looks at the knowledge about the device.
    pub(crate) fn device<T>(&self, look: impl FnOnce(&Convergence, Timestamp) -> T) -> T {
        look(lock(&self.state).delivery.device(), clock::now())
    }

    /// Uses the state machine in a way for which nobody waits.
    pub(super) fn with<T>(&self, step: impl FnOnce(&mut Delivery, Timestamp) -> T) -> T {
        step(&mut lock(&self.state).delivery, clock::now())
    }

    /// Passes an event to the state machine, and wakes those whom it concerns.
    pub(super) fn handle(&self, event: Event) -> Option<DeliveryWarning> {
        let (may_change_status, now) = (event.may_change_status(), clock::now());
        let is_about_role = matches!(event, Event::Role(_));
        let failure = |it: &Delivery| (it.device().has_failed(), it.device().can_be_repaired());

        let mut state = lock(&self.state);
        let RecordState { delivery, sleep, .. } = &mut *state;
        let before = may_change_status.then(|| failure(delivery));
        let warning = delivery.handle(now, event);
        let has_changed = before.is_some_and(|before| before != failure(delivery));
        let wakes = sleep.take_if(|end| *end != delivery.due(now)).is_some();
        let is_linked = state.status.presence == ApplicationPresence::Linked;
        drop(state);

        match (wakes, is_linked) {
            (true, true) => self.thread.notify_one(),
            (true, false) => self.task.notify_one(),
            (false, _) => {}
        }
        if is_about_role {
            self.role.notify_one();
        }
        if may_change_status {
            self.signals.progress.notify_waiters();
        }
        if has_changed {
            self.signals.changed.notify_one();
            self.signals.failure.notify_one();
        }
        warning
    }

    /// Waits for the next action for an application.
    pub(super) async fn next_action(&self) -> Action {
        loop {
            let next = lock(&self.state).next_action();
            // `Notify` stores a notification that arrives before these waits.
            match next {
                Ok(action) => return action,
                Err(Some(pause)) => drop(timeout(pause, self.task.notified()).await),
                Err(None) => self.task.notified().await,
            }
        }
    }

    /// Waits for the next action for a linked participant. This blocks the thread.
    pub(super) fn next_action_blocking(&self) -> Action {
        let mut state = lock(&self.state);
        loop {
            state = match state.next_action() {
                Ok(action) => return action,
                Err(Some(pause)) => {
                    self.thread.wait_timeout(state, pause).unwrap_or_else(PoisonError::into_inner).0
                }
                Err(None) => self.thread.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
        }
    }

    /// Records a new presence, and its time. The clients of an absent application wait no longer.
    pub(crate) fn set_presence(&self, presence: ApplicationPresence) {
        self.update(|status| {
            if std::mem::replace(&mut status.presence, presence) != presence {
                status.since = clock::wall();
            }
        });
        if presence == ApplicationPresence::Absent {
            self.handle(Event::Disconnected);
        }
        self.signals.changed.notify_one();
    }

    /// Records an error. The text may come from the application.
    pub(crate) fn set_last_error(&self, text: &str) {
        self.update(|status| status.last_error = Some((clock::wall(), printable(text))));
    }

    /// Counts a missed deadline.
    pub(crate) fn count_missed_deadline(&self) {
        self.update(|status| status.missed_deadlines += 1);
    }

    /// Handles the request `applied`.
    pub(crate) fn update_outcome(&self, revision: Revision, error: Option<String>) {
        let error = error.as_deref().map(printable);
        error.iter().for_each(|reason| self.record_failure(revision, reason));
        self.handle(Event::OutcomeUpdated(revision, error));
    }

    /// Handles the request `discarded`.
    pub(crate) fn record_discarded(&self, text: &str) {
        self.set_last_error(text);
        self.handle(Event::Discarded(printable(text)));
    }

    /// Records why the hooks could not apply a revision.
    pub(super) fn record_failure(&self, revision: Revision, reason: &str) {
        self.set_last_error(&format!("could not apply revision {revision}: {reason}"));
    }
}

impl RecordState {
    /// Returns the next action, or else the longest time for which the loop may sleep.
    fn next_action(&mut self) -> Result<Action, Option<Duration>> {
        let now = clock::now();
        self.sleep = None;
        self.delivery.next_action(now).ok_or_else(|| {
            let due = *self.sleep.insert(self.delivery.due(now));
            due.map(|due| Duration::from_millis(due.ms_since(now).max(1)))
        })
    }
}
