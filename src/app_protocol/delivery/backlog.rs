//! The tasks that wait for the hooks of one application or linked participant, in their order.

use super::convergence::Version;
use crate::app_protocol::attach::{Attach, ChangePhase};
use crate::limits::{APPLICATION_BACKLOG_REVISIONS_MAX, PARTICIPANT_CALLS_MAX};
use quorate_model::api::hook::{CallId, ProposedChange};
use quorate_model::base::ids::Revision;
use quorate_model::yang::tree::Tree;
use std::collections::VecDeque;
use std::sync::Arc;

/// The tasks of one application or linked participant.
///
/// Invariant: the revisions in it have no gap that concerns the hooks, except before a
/// `FullSync`. `revisions` and `bytes` are the number and the size of its `Commit` tasks.
pub(super) struct Backlog {
    tasks: VecDeque<ChangeTask>,
    revisions: usize,
    bytes: u64,
    bytes_max: u64,
    /// True if the tasks keep the order of the agent, as `Participant` promises.
    is_linked: bool,
    merges: bool,
}

/// Where hooks run.
#[derive(Clone)]
pub(crate) enum HookKind {
    /// In an application with this registration.
    Application(Arc<Attach>),
    /// In a participant of this process.
    Linked { has_pipeline: bool },
}

/// A task for the hooks.
#[derive(Debug)]
pub(super) enum ChangeTask {
    /// A linked participant answers the call when it has started.
    FullSync(FullConfig, Option<CallId>),
    Commit(NewRevision),
    Validation {
        phase: ChangePhase,
        call: CallId,
        change: Box<ProposedChange>,
    },
    /// A validation whose verdict the agent no longer needs. It still expects an answer.
    ObsoleteValidation(CallId),
    /// The change that was prepared in this call is aborted.
    Abort(CallId),
    /// The change that was prepared in this call is committed, but no `Commit` says so.
    Committed(CallId),
    Admit,
}

/// The full configuration at a revision.
#[derive(Debug, Clone)]
pub(crate) struct FullConfig {
    pub(crate) revision: Revision,
    pub(crate) tree: Tree,
    /// True if the node has started without a leader.
    pub(crate) is_stale: bool,
}

/// A committed change.
#[derive(Debug)]
pub(crate) struct NewRevision {
    pub(crate) revision: Revision,
    pub(crate) change: Arc<ProposedChange>,
    /// The size of the change in the log or in memory, whichever is larger.
    pub(crate) bytes: u64,
    /// The call in which the application was asked to prepare the change.
    pub(super) prepared: Option<CallId>,
    /// True if the application has requested the change.
    pub(crate) is_own: bool,
    /// The oldest of the changes that are merged with this one.
    pub(crate) merged_since: Option<Arc<ProposedChange>>,
}

impl HookKind {
    pub(super) fn attach(&self) -> Option<&Attach> {
        if let Self::Application(attach) = self { Some(attach) } else { None }
    }

    pub(super) fn is_linked(&self) -> bool {
        self.attach().is_none()
    }
}

impl FullConfig {
    pub(crate) fn version(&self) -> Version {
        Version { revision: self.revision, tree: self.tree.clone() }
    }
}

impl NewRevision {
    /// Returns a revision that another session than that of the application has made.
    pub(crate) fn new(revision: Revision, change: Arc<ProposedChange>, bytes: u64) -> Self {
        Self { revision, change, bytes, prepared: None, is_own: false, merged_since: None }
    }

    /// Returns the configuration before it, and before those that are merged with it.
    pub(crate) fn before(&self) -> &Tree {
        &self.merged_since.as_ref().unwrap_or(&self.change).before
    }

    /// Returns false if its `commit` has a mark that must not be lost.
    fn is_plain(&self) -> bool {
        !self.is_own && !self.change.is_provisional
    }
}

impl ChangeTask {
    /// Returns the call, if the agent expects an answer to the task.
    fn validation_call(&self) -> Option<CallId> {
        if let Self::Validation { call, .. } | Self::ObsoleteValidation(call) = self {
            Some(*call)
        } else {
            None
        }
    }
}

impl Backlog {
    /// Creates an empty backlog for revisions with this many bytes.
    pub(super) fn new(kind: &HookKind, bytes_max: u64) -> Self {
        let (is_linked, merges) =
            (kind.is_linked(), kind.attach().is_some_and(|it| it.merge_ms > 0));
        Self { tasks: VecDeque::new(), revisions: 0, bytes: 0, bytes_max, is_linked, merges }
    }

    /// Adds a task. Returns false if the hooks are too far behind, so that a full sync replaces
    /// their revisions.
    pub(super) fn push(&mut self, task: ChangeTask) -> bool {
        match task {
            ChangeTask::Commit(new) => return self.push_revision(new),
            ChangeTask::FullSync(content, _) if !self.is_linked => {
                self.collapse_to_full_sync(content)
            }
            // A linked participant that hangs is still asked, but its answer would come too late.
            ChangeTask::Validation { .. } if self.is_linked && self.is_full() => {}
            task => self.tasks.push_back(task),
        }
        true
    }

    fn push_revision(&mut self, new: NewRevision) -> bool {
        if let Some(ChangeTask::Commit(last)) = self.tasks.back_mut()
            && self.merges
            && last.is_plain()
            && new.is_plain()
        {
            let earlier = std::mem::replace(&mut last.change, new.change);
            last.merged_since.get_or_insert(earlier);
            last.revision = new.revision;
            return true;
        }

        self.bytes = self.bytes.saturating_add(new.bytes);
        let is_too_far = self.is_full() || self.revisions > 0 && self.bytes > self.bytes_max;
        let full_sync = is_too_far.then(|| FullConfig {
            revision: new.revision,
            tree: new.change.after.clone(),
            is_stale: false,
        });

        // For an application, a revision overtakes waiting validations, which are about later changes.
        let waiting = self.tasks.iter().rev();
        let overtaken =
            waiting.take_while(|it| !self.is_linked && it.validation_call().is_some()).count();
        self.tasks.insert(self.tasks.len() - overtaken, ChangeTask::Commit(new));
        self.revisions += 1;

        full_sync.into_iter().for_each(|content| self.collapse_to_full_sync(content));
        !is_too_far
    }

    fn is_full(&self) -> bool {
        match self.is_linked {
            true => self.tasks.len() >= PARTICIPANT_CALLS_MAX,
            false => self.revisions >= APPLICATION_BACKLOG_REVISIONS_MAX,
        }
    }

    /// Replaces all revisions by a full sync. Waiting validations are about changes of the left-out
    /// revisions, or of this one, so they come after it. An abort comes before it, because the
    /// application would otherwise release what it has just applied.
    fn collapse_to_full_sync(&mut self, content: FullConfig) {
        let (mut ends, mut rest, mut start) = (VecDeque::new(), Vec::new(), None);
        for task in std::mem::take(&mut self.tasks) {
            match task {
                // The agent waits only for the answer to the newest start.
                ChangeTask::FullSync(_, call) => start = call.or(start),
                // The start of a linked participant ends all that it has prepared.
                _ if self.is_linked => {}
                ChangeTask::Commit(it) => ends.extend(it.prepared.map(ChangeTask::Committed)),
                ChangeTask::Abort(_) | ChangeTask::Committed(_) => ends.push_back(task),
                ChangeTask::Validation { .. }
                | ChangeTask::ObsoleteValidation(_)
                | ChangeTask::Admit => rest.push(task),
            }
        }

        ends.push_back(ChangeTask::FullSync(content, start));
        ends.extend(rest);
        (self.tasks, self.revisions, self.bytes) = (ends, 0, 0);
    }

    pub(super) fn clear(&mut self) {
        (self.tasks, self.revisions, self.bytes) = (VecDeque::new(), 0, 0);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Returns the task that `pop` would take.
    pub(super) fn next(&self) -> Option<&ChangeTask> {
        self.tasks.front()
    }

    /// Takes the next task.
    pub(super) fn pop(&mut self) -> Option<ChangeTask> {
        let task = self.tasks.pop_front()?;
        if let ChangeTask::Commit(NewRevision { bytes, .. }) = &task {
            self.revisions -= 1;
            self.bytes = self.bytes.saturating_sub(*bytes);
        }
        Some(task)
    }

    /// Returns whether a full sync is queued.
    pub(super) fn has_full_sync(&self) -> bool {
        self.tasks.iter().any(|task| matches!(task, ChangeTask::FullSync(..)))
    }

    /// Returns whether a task other than a validation is queued.
    pub(super) fn has_non_validation(&self) -> bool {
        self.tasks.iter().any(|task| task.validation_call().is_none())
    }

    /// Moves the first task that is not a validation to the front.
    pub(super) fn defer_validations(&mut self) {
        let at = self.tasks.iter().position(|task| task.validation_call().is_none());
        if let Some(task) = at.and_then(|at| self.tasks.remove(at)) {
            self.tasks.push_front(task);
        }
    }

    /// Takes the next task if it is a revision or a validation. These can be pipelined.
    pub(super) fn pop_change(&mut self) -> Option<ChangeTask> {
        let is_change =
            matches!(self.tasks.front()?, ChangeTask::Commit(_) | ChangeTask::Validation { .. });
        if is_change { self.pop() } else { None }
    }

    /// Removes all validations, and returns their calls. The caller must answer them.
    pub(super) fn take_validations(&mut self) -> Vec<CallId> {
        let calls = self.tasks.iter().filter_map(ChangeTask::validation_call).collect();
        self.tasks.retain(|task| task.validation_call().is_none());
        calls
    }

    /// Withdraws a validation that has not been sent to the hooks yet. Returns whether there was one.
    pub(super) fn withdraw(&mut self, withdrawn: CallId) -> bool {
        let is_it = |it: &ChangeTask| matches!(it, ChangeTask::Validation { call, .. } if *call == withdrawn);
        let Some(at) = self.tasks.iter().rposition(is_it) else { return false };

        // Only for an application does the agent count the calls without an answer.
        self.tasks.remove(at);
        if !self.is_linked {
            self.tasks.insert(at, ChangeTask::ObsoleteValidation(withdrawn));
        }
        true
    }
}

#[cfg(test)]
mod tests {

    use super::{Backlog, ChangeTask, FullConfig, HookKind, NewRevision};
    use crate::limits::APPLICATION_BACKLOG_REVISIONS_MAX;
    use quorate_model::api::hook::{CallId, ProposedChange};
    use quorate_model::base::ids::Revision;
    use quorate_model::base::limits::APPLICATION_BACKLOG_BYTES_MAX;
    use quorate_model::yang::tree::Tree;
    use std::sync::Arc;

    fn backlog() -> Backlog {
        let linked = HookKind::Linked { has_pipeline: false };
        Backlog { is_linked: false, ..Backlog::new(&linked, APPLICATION_BACKLOG_BYTES_MAX) }
    }

    fn commit(revision: u64, bytes: u64) -> ChangeTask {
        let (before, after, user, origin) =
            (Tree::default(), Tree::default(), String::new(), "".into());
        let change = Arc::new(ProposedChange {
            before,
            after,
            user,
            session: None,
            origin,
            is_provisional: false,
        });
        let (prepared, revision) = ((revision == 1).then_some(CallId(7)), Revision(revision));
        let commit =
            NewRevision { revision, change, bytes, prepared, is_own: false, merged_since: None };
        ChangeTask::Commit(commit)
    }

    /// Adds revisions of these sizes, of which the first was prepared, and compares the last tasks.
    #[track_caller]
    fn check(sizes: &[u64], expected: &[&str]) {
        let mut backlog = backlog();
        for (bytes, revision) in sizes.iter().copied().zip(1..) {
            backlog.push(commit(revision, bytes));
        }
        let text = |task| match task {
            ChangeTask::FullSync(it, _) => format!("first {}", it.revision.0),
            ChangeTask::Commit(it) => format!("commit {}", it.revision.0),
            other => format!("{other:?}"),
        };
        let tasks: Vec<String> = std::iter::from_fn(|| backlog.pop()).map(text).collect();
        assert_eq!(tasks[tasks.len().saturating_sub(3)..], *expected);
        assert_eq!((backlog.revisions, backlog.bytes), (0, 0));
    }

    #[test]
    fn a_revision_overtakes_waiting_validations_but_not_an_abort() {
        let mut backlog = backlog();
        let validation = |call| ChangeTask::ObsoleteValidation(CallId(call));
        for task in [
            validation(1),
            ChangeTask::Abort(CallId(1)),
            validation(2),
            validation(3),
            commit(1, 1),
        ] {
            backlog.push(task);
        }
        assert!(matches!(backlog.tasks[2], ChangeTask::Commit(_)));
        assert_eq!(
            (backlog.take_validations(), backlog.tasks.len()),
            ([1, 2, 3].map(CallId).into(), 2)
        );
    }

    #[test]
    fn a_full_sync_does_not_overtake_an_abort() {
        let mut backlog = backlog();
        backlog.push(ChangeTask::Abort(CallId(1)));
        let (revision, tree) = (Revision(1), Tree::default());
        backlog.push(ChangeTask::FullSync(FullConfig { revision, tree, is_stale: false }, None));
        assert!(matches!(backlog.pop(), Some(ChangeTask::Abort(_))));
    }

    #[test]
    fn too_many_revisions_are_replaced_by_a_full_sync() {
        let most = APPLICATION_BACKLOG_REVISIONS_MAX;
        check(&vec![1; most], &["commit 998", "commit 999", "commit 1000"]);
        check(&vec![1; most + 2], &["Committed(CallId(7))", "first 1001", "commit 1002"]);
    }

    #[test]
    fn too_large_revisions_are_replaced_but_a_single_one_is_not() {
        let most = APPLICATION_BACKLOG_BYTES_MAX;
        check(&[most + 1], &["commit 1"]);
        check(&[most - 1, 1], &["commit 1", "commit 2"]);
        check(&[most, 1], &["Committed(CallId(7))", "first 2"]);
    }
}
