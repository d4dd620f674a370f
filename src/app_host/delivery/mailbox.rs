//! Passes the agent's calls and an application's own requests to the record of that application.

use super::record::ApplicationRecord;
use crate::app_protocol::attach::{Attach, ChangePhase};
use crate::app_protocol::delivery::Event;
use crate::runtime::lock;
use quorate_model::api::hook::{CallId, ProposedChange};
use quorate_model::base::ids::SessionId;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// The side of one connection that takes tasks.
pub(crate) struct Mailbox {
    pub(super) attach: Arc<Attach>,
    pub(super) record: Arc<ApplicationRecord>,
    /// The session of the application, while it edits running.
    editing: Mutex<Option<SessionId>>,
    /// The last requests of a connection can outlast it. They must not affect the next one.
    has_ended: AtomicBool,
}

impl Mailbox {
    pub(super) fn new(attach: &Arc<Attach>, record: &Arc<ApplicationRecord>) -> Self {
        Self {
            attach: Arc::clone(attach),
            record: Arc::clone(record),
            editing: Mutex::default(),
            has_ended: AtomicBool::new(false),
        }
    }

    /// Queues a validation. An application is not asked about its own edit, because it may be
    /// waiting for the result, nor about entries with other keys, nor in a phase that it lacks.
    /// Then `agree` answers in its name, and returns whether it could.
    pub(super) fn add_validation(
        &self,
        phase: ChangePhase,
        call: CallId,
        change: ProposedChange,
        agree: impl FnOnce() -> bool,
    ) {
        let is_foreign =
            self.attach.has_keys() && !self.attach.may_be_concerned(&change.before, &change.after);
        if (self.is_own(&change) || is_foreign || !self.attach.has(phase)) && agree() {
            return;
        }

        self.record.handle(Event::Validation { phase, call, change: Box::new(change) });
    }

    /// Removes the validations that have not been sent to the application, and returns their calls.
    pub(crate) fn take_validations(&self) -> Vec<CallId> {
        let record = self.current_record();
        record.map(|it| it.with(|delivery, _| delivery.take_validations())).unwrap_or_default()
    }

    /// Records the session in which the application edits running now, or that it no longer does.
    pub(crate) fn set_editing(&self, session: Option<SessionId>) {
        *lock(&self.editing) = session;
    }

    /// Returns whether the application has requested a change.
    pub(super) fn is_own(&self, change: &ProposedChange) -> bool {
        change.session.is_some() && *lock(&self.editing) == change.session
    }

    /// Lets the action loop end when it has carried out all tasks.
    pub(crate) fn close(&self) {
        if let Some(record) = self.current_record() {
            record.handle(Event::Closed);
        }
    }

    /// Records the end of the connection.
    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }

    fn current_record(&self) -> Option<&ApplicationRecord> {
        (!self.has_ended.load(Ordering::Relaxed)).then_some(&self.record)
    }
}
