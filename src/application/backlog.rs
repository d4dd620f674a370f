//! The messages about changes that wait for one application, in their order.

use super::attach::ChangePhase;
use super::convergence::Version;
use crate::limits::APPLICATION_BACKLOG_REVISIONS_MAX;
use quorate_model::api::hook::{CallId, Proposed};
use quorate_model::base::ids::Revision;
use quorate_model::base::limits::APPLICATION_BACKLOG_BYTES_MAX;
use quorate_model::yang::tree::Tree;
use std::collections::VecDeque;
use std::sync::Arc;

/// The tasks of one application.
///
/// Invariant: the revisions in it have no gap that concerns the application, except before a
/// `First`. `revisions` and `bytes` are the number and the size of its `Commit` tasks.
pub(crate) struct Backlog {
    tasks: VecDeque<ChangeTask>,
    revisions: usize,
    bytes: u64,
    bytes_max: u64,
}

/// A message for an application.
#[derive(Debug)]
pub(crate) enum ChangeTask {
    First(WholeContent),
    Commit(NewRevision),
    Vote {
        phase: ChangePhase,
        call: CallId,
        change: Box<Proposed>,
    },
    /// A vote whose result the agent no longer needs. It still expects an answer.
    NeedlessVote(CallId),
    /// The change that was prepared in this call is aborted.
    Abort(CallId),
    /// The change that was prepared in this call is committed, but no `Commit` says so.
    Committed(CallId),
    Voting,
}

/// The whole configuration at a revision.
#[derive(Debug, Clone)]
pub(crate) struct WholeContent {
    pub(crate) revision: Revision,
    pub(crate) tree: Tree,
    /// True if the node has started without a leader.
    pub(crate) is_stale: bool,
}

/// A committed change.
#[derive(Debug)]
pub(crate) struct NewRevision {
    pub(crate) revision: Revision,
    pub(crate) change: Arc<Proposed>,
    /// The size of the change in the log or in memory, whichever is larger.
    pub(crate) bytes: u64,
    /// The call in which the application was asked to prepare the change.
    pub(crate) prepared: Option<CallId>,
    /// True if the application has requested the change.
    pub(crate) is_own: bool,
    /// The oldest of the changes that are merged with this one.
    pub(crate) merged_since: Option<Arc<Proposed>>,
}

impl WholeContent {
    pub(crate) fn version(&self) -> Version {
        Version { revision: self.revision, tree: self.tree.clone() }
    }
}

impl NewRevision {
    /// Returns false if its `commit` has a mark that must not be lost.
    fn is_plain(&self) -> bool {
        !self.is_own && !self.change.is_provisional
    }
}

impl ChangeTask {
    /// Returns the call, if the agent expects an answer to the task.
    fn vote(&self) -> Option<CallId> {
        if let Self::Vote { call, .. } | Self::NeedlessVote(call) = self {
            Some(*call)
        } else {
            None
        }
    }
}

impl Default for Backlog {
    fn default() -> Self {
        Self::new(APPLICATION_BACKLOG_BYTES_MAX)
    }
}

impl Backlog {
    /// Creates an empty backlog for revisions with this many bytes.
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { tasks: VecDeque::new(), revisions: 0, bytes: 0, bytes_max }
    }

    /// Adds a task. Returns false if the application is too far behind, so that it gets the whole
    /// configuration in place of its revisions.
    pub(crate) fn push(&mut self, task: ChangeTask) -> bool {
        let mut keeps_up = true;
        if let ChangeTask::Commit(NewRevision { bytes, .. }) = &task {
            self.revisions += 1;
            self.bytes = self.bytes.saturating_add(*bytes);
            keeps_up = self.revisions <= APPLICATION_BACKLOG_REVISIONS_MAX
                && (self.bytes <= self.bytes_max || self.revisions == 1);
        }
        let first = match &task {
            ChangeTask::Commit(NewRevision { revision, change, .. }) if !keeps_up => {
                let (revision, tree) = (*revision, change.after.clone());
                Some(WholeContent { revision, tree, is_stale: false })
            }
            ChangeTask::First(content) => Some(content.clone()),
            ChangeTask::Commit(_)
            | ChangeTask::Vote { .. }
            | ChangeTask::NeedlessVote(_)
            | ChangeTask::Abort(_)
            | ChangeTask::Committed(_)
            | ChangeTask::Voting => None,
        };
        // A revision comes before the votes that wait, because they are about later changes.
        let is_commit = matches!(task, ChangeTask::Commit(_));
        let overtaken = self.tasks.iter().rev().take_while(|it| is_commit && it.vote().is_some());
        self.tasks.insert(self.tasks.len() - overtaken.count(), task);
        if let Some(first) = first {
            self.start_again(first);
        }
        keeps_up
    }

    /// Does the same, but merges a revision with the one that waits before it.
    pub(crate) fn merge(&mut self, task: ChangeTask) -> bool {
        match (self.tasks.back_mut(), task) {
            (Some(ChangeTask::Commit(last)), ChangeTask::Commit(new))
                if last.is_plain() && new.is_plain() =>
            {
                let earlier = std::mem::replace(&mut last.change, new.change);
                last.merged_since.get_or_insert(earlier);
                last.revision = new.revision;
                true
            }
            (_, task) => self.push(task),
        }
    }

    /// Replaces all revisions by the whole configuration. Votes that wait are about changes of the
    /// left-out revisions, or of this one, so they come after it. An abort comes before it, because
    /// the application would otherwise release what it has just applied.
    fn start_again(&mut self, first: WholeContent) {
        let (mut ends, mut rest) = (VecDeque::new(), Vec::new());
        for task in std::mem::replace(self, Self::new(self.bytes_max)).tasks {
            match task {
                ChangeTask::First(_) => {}
                ChangeTask::Commit(it) => ends.extend(it.prepared.map(ChangeTask::Committed)),
                ChangeTask::Abort(_) | ChangeTask::Committed(_) => ends.push_back(task),
                ChangeTask::Vote { .. } | ChangeTask::NeedlessVote(_) | ChangeTask::Voting => {
                    rest.push(task)
                }
            }
        }
        ends.push_back(ChangeTask::First(first));
        ends.extend(rest);
        self.tasks = ends;
    }

    /// Takes the next task.
    pub(crate) fn pop(&mut self) -> Option<ChangeTask> {
        let task = self.tasks.pop_front()?;
        if let ChangeTask::Commit(NewRevision { bytes, .. }) = &task {
            self.revisions -= 1;
            self.bytes = self.bytes.saturating_sub(*bytes);
        }
        Some(task)
    }

    /// Takes the next task if it is a revision or a vote. These need no answer to the ones before.
    pub(crate) fn pop_change(&mut self) -> Option<ChangeTask> {
        let is_change =
            matches!(self.tasks.front()?, ChangeTask::Commit(_) | ChangeTask::Vote { .. });
        if is_change { self.pop() } else { None }
    }

    /// Removes all votes, and returns their calls. The caller must answer them.
    pub(crate) fn take_votes(&mut self) -> Vec<CallId> {
        let calls = self.tasks.iter().filter_map(ChangeTask::vote).collect();
        self.tasks.retain(|task| task.vote().is_none());
        calls
    }

    /// Spares the application a vote that it has not been asked for yet. Returns whether there was
    /// one.
    pub(crate) fn withdraw(&mut self, of: CallId) -> bool {
        let is_it =
            |it: &&mut ChangeTask| matches!(it, ChangeTask::Vote { call, .. } if *call == of);
        self.tasks.iter_mut().find(is_it).map(|it| *it = ChangeTask::NeedlessVote(of)).is_some()
    }
}

#[cfg(test)]
mod tests {

    use super::{Backlog, ChangeTask, NewRevision, WholeContent};
    use crate::limits::APPLICATION_BACKLOG_REVISIONS_MAX;
    use quorate_model::api::hook::{CallId, Proposed};
    use quorate_model::base::ids::Revision;
    use quorate_model::base::limits::APPLICATION_BACKLOG_BYTES_MAX;
    use quorate_model::yang::tree::Tree;
    use std::sync::Arc;

    fn commit(revision: u64, bytes: u64) -> ChangeTask {
        let (before, after, user, origin) =
            (Tree::default(), Tree::default(), String::new(), "".into());
        let change = Arc::new(Proposed {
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
        let mut backlog = Backlog::default();
        for (bytes, revision) in sizes.iter().copied().zip(1..) {
            backlog.push(commit(revision, bytes));
        }
        let text = |task| match task {
            ChangeTask::First(it) => format!("first {}", it.revision.0),
            ChangeTask::Commit(it) => format!("commit {}", it.revision.0),
            other => format!("{other:?}"),
        };
        let tasks: Vec<String> = std::iter::from_fn(|| backlog.pop()).map(text).collect();
        assert_eq!(tasks[tasks.len().saturating_sub(3)..], *expected);
        assert_eq!((backlog.revisions, backlog.bytes), (0, 0));
    }

    #[test]
    fn a_revision_overtakes_waiting_votes_but_no_abort() {
        let mut backlog = Backlog::default();
        let vote = |call| ChangeTask::NeedlessVote(CallId(call));
        for task in [vote(1), ChangeTask::Abort(CallId(1)), vote(2), vote(3), commit(1, 1)] {
            backlog.push(task);
        }
        assert!(matches!(backlog.tasks[2], ChangeTask::Commit(_)));
        assert_eq!((backlog.take_votes(), backlog.tasks.len()), ([1, 2, 3].map(CallId).into(), 2));
    }

    #[test]
    fn the_whole_content_overtakes_no_abort() {
        let mut backlog = Backlog::default();
        backlog.push(ChangeTask::Abort(CallId(1)));
        let (revision, tree) = (Revision(1), Tree::default());
        backlog.push(ChangeTask::First(WholeContent { revision, tree, is_stale: false }));
        assert!(matches!(backlog.pop(), Some(ChangeTask::Abort(_))));
    }

    #[test]
    fn too_many_revisions_are_replaced_by_the_whole_content() {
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
