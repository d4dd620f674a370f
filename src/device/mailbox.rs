//! Hands tasks from the thread of the agent to the connection of one application.

use crate::application::attach::{Attach, ChangePhase};
use crate::application::backlog::{Backlog, ChangeTask};
use crate::runtime::lock;
use crate::runtime::memory;
use quorate_model::api::hook::{CallId, Proposed};
use quorate_model::base::ids::SessionId;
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

/// The part that an application has had in a committed change.
#[derive(Default)]
pub(crate) struct CommitInvolvement {
    /// The call in which it has prepared the change.
    pub(crate) prepared: Option<CallId>,
    /// True if it has requested the change.
    pub(crate) is_own: bool,
}

impl Mailbox {
    /// Creates an empty mailbox.
    pub(crate) fn new(attach: &Arc<Attach>) -> Self {
        Self {
            attach: Arc::clone(attach),
            state: Mutex::new(MailboxState {
                backlog: Backlog::new(memory::shares().backlog()),
                ..MailboxState::default()
            }),
            filled: Notify::new(),
            hurried: Notify::new(),
        }
    }

    /// Adds a task. Returns false if the application is too far behind.
    pub(crate) fn push(&self, task: ChangeTask) -> bool {
        let keeps_up = if self.attach.merge_ms > 0 {
            lock(&self.state).backlog.merge(task)
        } else {
            lock(&self.state).backlog.push(task)
        };

        self.filled.notify_one();
        keeps_up
    }

    /// Adds a vote. An application is not asked about its own edit, because it may be waiting for
    /// the result, nor about entries with other keys, nor in a phase that it lacks. Then `agree` answers in its name, and returns
    /// whether it could.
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
        if (is_own || is_foreign || !self.attach.has(phase)) && agree() {
            return;
        }

        self.push(ChangeTask::Vote { phase, call, change: Box::new(change) });
    }

    /// Ends the vote or the prepared change of a call.
    pub(crate) fn abort(&self, call: CallId) {
        if !self.withdraw(call) {
            self.push(ChangeTask::Abort(call));
        }
    }

    /// Spares the application a vote that it has not been asked for yet, if there is one.
    pub(crate) fn withdraw(&self, call: CallId) -> bool {
        lock(&self.state).backlog.withdraw(call)
    }

    /// Removes the votes that the application has not been asked for, and returns their calls.
    pub(crate) fn take_votes(&self) -> Vec<CallId> {
        lock(&self.state).backlog.take_votes()
    }

    /// Notes that the next revision is the change that was prepared in this call.
    pub(crate) fn decided(&self, call: CallId) {
        lock(&self.state).decided = Some(call);
    }

    /// Returns the part that the application has had in a committed change.
    pub(crate) fn begin_commit(&self, change: &Proposed) -> CommitInvolvement {
        let mut state = lock(&self.state);
        CommitInvolvement { prepared: state.decided.take(), is_own: state.is_own(change) }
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
    pub(crate) async fn collect(&self) {
        if self.attach.merge_ms == 0 || lock(&self.state).is_closed {
            return;
        }

        // The timeout is the normal end of the pause.
        let pause = Duration::from_millis(self.attach.merge_ms);
        drop(timeout(pause, self.hurried.notified()).await);
    }

    /// Takes the next task if it is a revision or a vote, without waiting.
    pub(crate) fn next_change(&self) -> Option<ChangeTask> {
        lock(&self.state).backlog.pop_change()
    }

    /// Waits for the next task. Returns `None` if the mailbox is closed and empty.
    pub(crate) async fn next(&self) -> Option<ChangeTask> {
        loop {
            {
                let mut state = lock(&self.state);
                if let Some(task) = state.backlog.pop() {
                    return Some(task);
                }
                if state.is_closed {
                    return None;
                }
            }

            // `Notify` stores a notification that arrives before this wait.
            self.filled.notified().await;
        }
    }
}

impl MailboxState {
    fn is_own(&self, change: &Proposed) -> bool {
        self.editing.is_some() && self.editing == change.session
    }
}
