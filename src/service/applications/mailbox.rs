//! Hands tasks from the thread of the agent to the connection of one application.

use crate::api::hook::{CallId, Proposed};
use crate::application::attach::{Attach, ChangePhase};
use crate::application::backlog::{Backlog, ChangeTask};
use crate::base::ids::SessionId;
use crate::runtime::lock;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::timeout;

/// The tasks that wait for one connected application.
pub(crate) struct Mailbox {
    attach: Arc<Attach>,
    state: Mutex<MailboxState>,
    filled: Notify,
    /// Ends the pause in which revisions are merged.
    hurried: Notify,
}

#[derive(Default)]
struct MailboxState {
    backlog: Backlog,
    /// The call in which the application has prepared the revision that comes next.
    decided: Option<CallId>,
    /// The session of the application, while it edits running.
    editing: Option<SessionId>,
    /// True if no more tasks are waited for.
    is_closed: bool,
}

impl Mailbox {
    /// Creates an empty mailbox.
    pub(super) fn new(attach: &Arc<Attach>) -> Self {
        Self {
            attach: Arc::clone(attach),
            state: Mutex::default(),
            filled: Notify::new(),
            hurried: Notify::new(),
        }
    }

    /// Adds a task. Returns false if the application is too far behind.
    pub(crate) fn push(&self, task: ChangeTask) -> bool {
        let add = if self.attach.merge_ms > 0 { Backlog::merge } else { Backlog::push };
        let keeps_up = add(&mut lock(&self.state).backlog, task);
        self.filled.notify_one();
        keeps_up
    }

    /// Adds a vote. An application is not asked about its own edit, because it may be waiting for the
    /// result, nor about entries with other keys. Then `agree` answers in its name, and returns whether it could.
    pub(crate) fn vote(
        &self,
        phase: ChangePhase,
        call: CallId,
        change: Proposed,
        agree: impl FnOnce() -> bool,
    ) {
        let is_own = lock(&self.state).is_own(&change);
        let is_foreign =
            self.attach.has_keys() && !self.attach.may_be_concerned(&change.before, &change.after);
        if !((is_own || is_foreign) && agree()) {
            self.push(ChangeTask::Vote { phase, call, change: Box::new(change) });
        }
    }

    /// Ends the vote or the prepared change of a call.
    pub(crate) fn abort(&self, of: CallId) {
        if !self.withdraw(of) {
            self.push(ChangeTask::Abort(of));
        }
    }

    /// Spares the application a vote that it has not been asked for yet, if there is one.
    pub(crate) fn withdraw(&self, of: CallId) -> bool {
        lock(&self.state).backlog.withdraw(of)
    }

    /// Removes the votes that the application has not been asked for, and returns their calls.
    pub(crate) fn take_votes(&self) -> Vec<CallId> {
        lock(&self.state).backlog.take_votes()
    }

    /// Notes that the next revision is the change that was prepared in this call.
    pub(crate) fn decided(&self, of: CallId) {
        lock(&self.state).decided = Some(of);
    }

    /// Returns the call in which a committed change was prepared, and whether the application has
    /// requested it.
    pub(crate) fn begin_commit(&self, change: &Proposed) -> (Option<CallId>, bool) {
        let mut state = lock(&self.state);
        (state.decided.take(), state.is_own(change))
    }

    /// Notes the session in which the application edits running now, or that it no longer does.
    pub(crate) fn set_editing(&self, session: Option<SessionId>) {
        lock(&self.state).editing = session;
    }

    /// Lets the follower end when it has carried out all tasks.
    pub(crate) fn close(&self) {
        lock(&self.state).is_closed = true;
        self.filled.notify_one();
        self.hurry();
    }

    /// Ends the present or the next pause of `collect`.
    pub(super) fn hurry(&self) {
        self.hurried.notify_one();
    }

    /// Lets revisions collect for the time that the application has asked for.
    pub(super) async fn collect(&self) {
        if self.attach.merge_ms > 0 && !lock(&self.state).is_closed {
            drop(
                timeout(Duration::from_millis(self.attach.merge_ms), self.hurried.notified()).await,
            );
        }
    }

    pub(super) fn next_change(&self) -> Option<ChangeTask> {
        lock(&self.state).backlog.pop_change()
    }

    pub(super) async fn next(&self) -> Option<ChangeTask> {
        loop {
            let (task, is_closed) = {
                let mut state = lock(&self.state);
                (state.backlog.pop(), state.is_closed)
            };
            if task.is_some() || is_closed {
                return task;
            }
            self.filled.notified().await;
        }
    }
}

impl MailboxState {
    fn is_own(&self, change: &Proposed) -> bool {
        self.editing.is_some() && self.editing == change.session
    }
}
