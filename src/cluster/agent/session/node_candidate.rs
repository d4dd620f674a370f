//! The candidate of a node that belongs to no cluster (RFC 6241, 8.3). All sessions of the node share
//! it. After a restart it is unmodified.

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::{CandidateEdit, EvaluationKind, Outcome};
use crate::agent::event::{Answer, RequestSender};
use crate::agent::session::SessionRole;
use crate::agent::status::blocker;
use crate::agent::tracking::candidate_memory::{
    MonitoredCandidate, OldBaseMonitor, rollback_bytes_limit,
};
use crate::logging;
use crate::replication::candidate::editors::{Editor, Editors};
use crate::replication::candidate::lost_edits::{LossCause, LostEdits};
use crate::replication::candidate::rollback::{PendingCommitId, RollbackState, UndoneCommit};
use quorate_model::base::ids::{Revision, SessionKey};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::WallTime;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::{Request, TestOption};
use quorate_model::state::view::{Blocker, LockState};
use quorate_model::yang::tree::Tree;
use std::collections::VecDeque;
use std::sync::Arc;

/// The candidate and its lock.
///
/// Invariant: while `is_busy` is true, a commit or a costly edit of the candidate is undecided.
/// Then nothing changes the candidate, and requests wait in order. Each session has at most one
/// open request, so there are never more waiting requests than sessions.
pub(in crate::agent) struct NodeCandidate {
    candidate: Candidate,
    rollback_state: RollbackState,
    /// The confirmed commit that was pending after the last revision.
    confirmed_commit: Option<PendingCommitId>,
    /// A rollback during the evaluation of an edit, whose result may still contain the undone commit.
    rollback: Option<UndoneCommit>,
    lock: Option<(SessionKey, Blocker)>,
    /// The session that has made the last edit.
    last_editor: Option<SessionKey>,
    editors: Editors,
    old_base: OldBaseMonitor,
    is_busy: bool,
    waiting_requests: VecDeque<(RequestSender, Request)>,
}

/// How a confirmed commit has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) enum ConfirmedCommitEnd {
    Confirmed,
    RolledBack,
    /// A snapshot has replaced the entry that ended it.
    Unknown,
}

impl NodeCandidate {
    pub(in crate::agent) fn new(revision: Revision, running: &Tree) -> Self {
        Self {
            candidate: Candidate::new(revision, running),
            rollback_state: RollbackState::Common,
            confirmed_commit: None,
            rollback: None,
            lock: None,
            last_editor: None,
            editors: Editors::default(),
            old_base: OldBaseMonitor::default(),
            is_busy: false,
            waiting_requests: VecDeque::new(),
        }
    }

    /// Returns the content, its rollback state, and its editors.
    pub(in crate::agent) fn content(&self) -> (&Candidate, &RollbackState, &Editors) {
        (&self.candidate, &self.rollback_state, &self.editors)
    }

    pub(in crate::agent) fn is_modified(&self) -> bool {
        self.rollback_state.is_modified(&self.candidate, None)
    }

    fn reset(&mut self, ctx: &AgentContext) {
        self.candidate.discard(ctx.state.revision, &ctx.own_view());
        self.rollback_state = RollbackState::Common;
        self.editors = Editors::default();
    }

    /// Stores the result of an edit.
    fn store_edit(&mut self, ctx: &AgentContext, session: SessionKey, edited: Candidate) {
        // An edit that was based on running has replaced earlier edits that changed nothing.
        let visible = self.rollback_state.visible_to(&self.candidate, Some(session));
        if visible.base_revision() != edited.base_revision() && self.rollback.is_none() {
            self.rollback_state = RollbackState::Common;
            self.editors = Editors::default();
        }

        let (user, member) = (ctx.origin.user(session.id), ctx.own_name().into());
        self.editors.add(Editor { session, user, member, at: ctx.now.wall });

        let commit = self.rollback.as_ref().map(|it| it.commit);
        let commit = commit.or(ctx.state.confirmed.as_ref().map(PendingCommitId::from_pending));
        self.candidate = edited;
        self.last_editor = Some(session);
        self.rollback_state.record_edit(&ctx.schema, &self.candidate, session, commit);

        if let Some(rollback) = &self.rollback {
            self.rollback_state.undo(&ctx.schema, &mut self.candidate, rollback);
        }
    }

    pub(in crate::agent) fn lock_state(&self) -> Option<LockState> {
        let (_, holder) = self.lock.clone()?;
        Some(LockState { datastore: Datastore::Candidate, holder })
    }

    /// Returns an error if another session has locked the candidate (RFC 6241, 7.5 and 8.3.4.2).
    fn check_lock(&self, session: SessionKey) -> Result<(), Vec<RequestError>> {
        match &self.lock {
            Some((held_by, holder)) if *held_by != session => {
                Err(vec![errors::locked_by("candidate", holder)])
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl SessionRole {
    /// Dispatches the oldest request that waits for the candidate. Returns false if none can start.
    /// Call it only between two steps, because within a step an entry may be only partly applied.
    pub(in crate::agent) fn dispatch_waiting_request(&mut self, ctx: &mut AgentContext) -> bool {
        let free = self.candidate.as_mut().filter(|node_candidate| !node_candidate.is_busy);
        let Some((from, request)) =
            free.and_then(|node_candidate| node_candidate.waiting_requests.pop_front())
        else {
            return false;
        };
        self.dispatch_or_refuse(ctx, from, request);
        true
    }

    /// Empties the candidate if the cluster's candidate has replaced it (PROTOCOL Q8), or if it
    /// keeps too much of an old revision in memory (Q7). A commit in progress finishes first.
    pub(in crate::agent) fn discard_stale_candidate(&mut self, ctx: &mut AgentContext) {
        let is_in_use = |node_candidate: &NodeCandidate| {
            !node_candidate.is_busy
                && (node_candidate.lock.is_some()
                    || !node_candidate.candidate.footprint().is_empty())
        };
        let Some(node_candidate) =
            self.candidate.as_mut().filter(|node_candidate| is_in_use(node_candidate))
        else {
            return;
        };

        let (candidate, rollback_state) =
            (&node_candidate.candidate, &node_candidate.rollback_state);
        let watched = MonitoredCandidate { member: ctx.own_name(), candidate, rollback_state };
        let cause = if ctx.shares_candidate() {
            ctx.candidate_losses
                .ended_locks
                .extend(node_candidate.lock.take().map(|(session, _)| session));
            LossCause::Replaced
        } else if node_candidate.old_base.measure_exceeds_limit(ctx, &ctx.state, watched) {
            LossCause::Memory
        } else {
            return;
        };

        if node_candidate.is_modified()
            || node_candidate
                .rollback_state
                .is_modified(&node_candidate.candidate, node_candidate.rollback_state.author())
        {
            logging::warn!("{}", cause.explanation());
            ctx.record_lost_edits(&node_candidate.editors, cause);
            ctx.candidate_losses.own_edits = LostEdits::Unnoticed(cause);
        }
        node_candidate.reset(ctx);
        ctx.view_is_stale = true;
    }

    /// Updates the candidate to the new revision of running, if it is unmodified or if its changes
    /// were just committed.
    pub(in crate::agent) fn sync_candidate(&mut self, ctx: &AgentContext, committed: bool) {
        let Some(node_candidate) = &mut self.candidate else { return };

        // Without the lock, nothing shows that a candidate without changes is still in use.
        let is_abandoned = node_candidate.lock.is_none()
            && node_candidate.candidate.equals_base()
            && node_candidate.candidate.base_revision() != ctx.state.revision
            && node_candidate.rollback_state.author().is_none();
        if committed || is_abandoned || node_candidate.candidate.footprint().is_empty() {
            node_candidate.reset(ctx);
        }
    }

    /// Removes the changes of a confirmed commit from the candidate if that commit has just ended
    /// without confirmation (PROTOCOL Q4).
    pub(in crate::agent) fn undo_ended_commit_in_candidate(
        &mut self,
        ctx: &AgentContext,
        end: ConfirmedCommitEnd,
    ) {
        let Some(node_candidate) = &mut self.candidate else { return };
        let pending = ctx.state.confirmed.as_ref().map(PendingCommitId::from_pending);
        let earlier = std::mem::replace(&mut node_candidate.confirmed_commit, pending);

        let has_ended =
            |it: &PendingCommitId| pending.is_none_or(|now| now.base_revision != it.base_revision);
        let Some(commit) = earlier.filter(has_ended) else { return };
        match end {
            ConfirmedCommitEnd::Confirmed => return,
            ConfirmedCommitEnd::RolledBack => {}
            // The edits alone apply to running, whether the commit was confirmed or rolled back.
            ConfirmedCommitEnd::Unknown if node_candidate.rollback_state.author().is_none() => {
                node_candidate.rollback_state = RollbackState::Common
            }
            ConfirmedCommitEnd::Unknown => {}
        }

        let rollback =
            UndoneCommit { commit, revision: ctx.state.revision, running: ctx.own_view() };
        node_candidate.rollback_state.undo(&ctx.schema, &mut node_candidate.candidate, &rollback);
        if node_candidate.is_busy {
            node_candidate.rollback.get_or_insert(rollback);
        }
    }

    /// Handles a commit that changed nothing, because the candidate equals running on the head.
    /// Discards the changes before the commit is answered. A commit with an idempotency key may
    /// have been applied earlier: then the changes made since then stay in the candidate.
    pub(super) fn on_unchanged_commit(
        &mut self,
        ctx: &mut AgentContext,
        has_idempotency_key: bool,
    ) {
        let revision = ctx.state.revision;
        let running = &ctx.own_view();
        let has_changes = self.candidate.as_ref().is_some_and(|node_candidate| {
            let result = node_candidate
                .rollback_state
                .visible_to(&node_candidate.candidate, None)
                .rebase(&ctx.schema, revision, running);
            result.as_ref() != Ok(running)
        });
        if !(has_idempotency_key && has_changes) {
            self.discard(ctx);
        }
    }

    /// Edits the candidate. Except with `test-only`, only the checks of RFC 7950, 8.3.1 and 8.3.2
    /// apply.
    pub(super) fn edit_candidate(
        &mut self,
        ctx: &mut AgentContext,
        RequestSender { reply, session }: RequestSender,
        test_option: TestOption,
        edit: Edit,
    ) -> Result<(), Vec<RequestError>> {
        let node_candidate = self.node_candidate()?;
        node_candidate.check_lock(session)?;
        let mut candidate = Box::new(
            node_candidate
                .rollback_state
                .visible_to(&node_candidate.candidate, Some(session))
                .clone(),
        );
        // A session must not inherit the no-op edits of another session.
        if node_candidate.last_editor != Some(session)
            && node_candidate.rollback_state.author() != Some(session)
            && candidate.equals_base()
        {
            candidate.discard(ctx.state.revision, &ctx.own_view());
        }

        let must_validate = test_option == TestOption::TestOnly;
        let must_store = test_option != TestOption::TestOnly;
        let subject = EvaluationKind::Candidate(CandidateEdit {
            rollback_bytes_max: rollback_bytes_limit(ctx, &ctx.state, &candidate),
            candidate,
            edit: Arc::new(edit),
            must_validate,
            bytes_max: ctx.memory_for_running(),
        });
        let mut evaluation = ctx.evaluation_on_applied(subject);
        evaluation.requester = ctx.rights_cache.requester(&self.identity_of(session));
        match evaluation.run(&Steps::only(ctx.parameters.inline_steps_max)) {
            Ok(outcome) => self.finish_candidate_edit(
                ctx,
                RequestSender { reply, session },
                outcome,
                must_store,
            ),
            Err(Stopped) => {
                self.set_candidate_busy();
                let purpose = EvaluationPurpose::Candidate { reply, session, is_kept: must_store };
                ctx.evaluate_in_background(purpose, evaluation);
            }
        }
        Ok(())
    }

    /// Handles the result of an edit that was evaluated in the background. The requests that waited
    /// for it can continue.
    pub(in crate::agent) fn on_candidate_edited(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        outcome: Outcome,
        must_store: bool,
    ) {
        let is_open = self.open_sessions.contains_key(&from.session.id);
        self.finish_candidate_edit(ctx, from, outcome, must_store && is_open);
        self.clear_candidate_busy();
    }

    fn finish_candidate_edit(
        &mut self,
        ctx: &mut AgentContext,
        RequestSender { reply, session }: RequestSender,
        outcome: Outcome,
        must_store: bool,
    ) {
        let answer = match outcome {
            Outcome::Errors(errors) => Answer::Errors(errors),
            Outcome::Candidate(edited, rights) => {
                if let Some(open) = self.open_sessions.get(&session.id) {
                    ctx.core.rights_cache.insert(
                        &open.client.identity,
                        rights.as_ref(),
                        ctx.core.parameters.memory.rights(),
                    );
                }
                let is_reader = rights.is_some_and(|rights| rights.are_read_only());
                if let Some(node_candidate) =
                    self.candidate.as_mut().filter(|_| must_store && !is_reader)
                {
                    node_candidate.store_edit(ctx, session, *edited);
                    ctx.candidate_losses.own_edits.record_edit();
                    // Running may have changed during a long evaluation.
                    self.sync_candidate(ctx, false);
                    ctx.view_is_stale = true;
                }
                Answer::Ok
            }
            Outcome::Change(_)
            | Outcome::WireRequest(_)
            | Outcome::DecodedRequest(_)
            | Outcome::DecodedEntry(_) => {
                unreachable!("an edit of a candidate leads to a candidate or to errors")
            }
        };
        ctx.answer(reply, answer);
    }

    pub(super) fn discard_changes(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
    ) -> Result<(), Vec<RequestError>> {
        self.node_candidate()?.check_lock(from.session)?;
        self.discard(ctx);
        ctx.answer(from.reply, Answer::Ok);
        Ok(())
    }

    fn discard(&mut self, ctx: &mut AgentContext) {
        ctx.candidate_losses.own_edits.forget();
        let Some(node_candidate) = &mut self.candidate else { return };
        node_candidate.reset(ctx);
        ctx.view_is_stale = true;
    }

    /// Locks the candidate. This fails if it is modified or already locked (RFC 6241, 7.5 and
    /// 8.3.5.2).
    pub(super) fn lock_candidate(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        at: WallTime,
    ) -> Result<(), Vec<RequestError>> {
        let user = ctx.origin.user(from.session.id);
        let holder = blocker(&ctx.state, from.session, &user, Some(at));
        let node_candidate = self.node_candidate()?;
        if let Some((held_by, holder)) = &node_candidate.lock {
            let message = if *held_by == from.session {
                "this session already holds the lock".to_owned()
            } else {
                errors::lock_message("candidate", holder)
            };
            return Err(vec![errors::lock_denied(holder.session.0, message)]);
        }
        if node_candidate.rollback_state.is_modified(&node_candidate.candidate, Some(from.session))
        {
            return Err(vec![errors::candidate_has_changes(
                &node_candidate.editors.changes_at(at),
            )]);
        }
        // The new owner must not inherit no-op edits.
        node_candidate.reset(ctx);
        node_candidate.lock = Some((from.session, holder));
        ctx.candidate_losses.own_edits.mark_noticed();
        ctx.view_is_stale = true;
        ctx.answer(from.reply, Answer::Ok);
        Ok(())
    }

    /// Releases the lock and discards changes that were not committed (RFC 6241, 8.3.5.2).
    pub(super) fn unlock_candidate(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
    ) -> Result<(), Vec<RequestError>> {
        let node_candidate = self.node_candidate()?;
        if node_candidate.lock.as_ref().is_none_or(|(session, _)| *session != from.session) {
            return Err(vec![errors::operation_failed("this session does not hold the lock")]);
        }
        node_candidate.lock = None;
        self.discard(ctx);
        ctx.answer(from.reply, Answer::Ok);
        Ok(())
    }

    /// Handles the end of a session: refuses its waiting requests, and releases its lock as
    /// `unlock_candidate` does.
    pub(in crate::agent) fn release_candidate(
        &mut self,
        ctx: &mut AgentContext,
        session: SessionKey,
    ) {
        let error = errors::operation_failed("the session is over");
        self.refuse_waiting(ctx, &error, |waiting| waiting == session);
        ctx.candidate_losses.by_session.remove(&session);
        let has_lost_lock = ctx.candidate_losses.ended_locks.remove(&session);
        let Some(node_candidate) = &mut self.candidate else { return };
        if node_candidate.lock.take_if(|(held_by, _)| *held_by == session).is_some() {
            self.discard(ctx);
        } else if has_lost_lock {
            ctx.candidate_losses.own_edits.forget();
        }
    }

    /// Refuses the waiting requests of all sessions for which `is_refused` returns true.
    pub(super) fn refuse_waiting(
        &mut self,
        ctx: &mut AgentContext,
        error: &RequestError,
        is_refused: impl Fn(SessionKey) -> bool,
    ) {
        let Some(node_candidate) = &mut self.candidate else { return };
        let waiting = std::mem::take(&mut node_candidate.waiting_requests);
        let (refused, others): (VecDeque<_>, _) =
            waiting.into_iter().partition(|(from, _)| is_refused(from.session));
        node_candidate.waiting_requests = others;
        for (from, _) in refused {
            ctx.answer(from.reply, Answer::Errors(vec![error.clone()]));
        }
    }

    fn node_candidate(&mut self) -> Result<&mut NodeCandidate, Vec<RequestError>> {
        self.candidate.as_mut().ok_or_else(no_candidate_error)
    }

    pub(super) fn check_candidate_lock(
        &self,
        session: SessionKey,
    ) -> Result<(), Vec<RequestError>> {
        self.candidate.as_ref().ok_or_else(no_candidate_error)?.check_lock(session)
    }

    /// Queues the request if the candidate is busy or other requests wait for it. Returns whether
    /// the request was queued.
    pub(super) fn queue_if_candidate_busy(
        &mut self,
        from: RequestSender,
        request: &Request,
    ) -> bool {
        match &mut self.candidate {
            Some(node_candidate)
                if node_candidate.is_busy || !node_candidate.waiting_requests.is_empty() =>
            {
                node_candidate.waiting_requests.push_back((from, request.clone()));
                true
            }
            Some(_) | None => false,
        }
    }

    pub(super) fn set_candidate_busy(&mut self) {
        if let Some(node_candidate) = &mut self.candidate {
            node_candidate.is_busy = true;
        }
    }

    /// Ends the wait for the outcome of a commit. The waiting requests continue at the end of this
    /// step.
    pub(super) fn clear_candidate_busy(&mut self) {
        if let Some(node_candidate) = &mut self.candidate {
            node_candidate.is_busy = false;
            node_candidate.rollback = None;
        }
    }

    /// Returns the candidate that a session would commit.
    pub(super) fn candidate_to_commit(
        &self,
        ctx: &AgentContext,
        session: SessionKey,
    ) -> Result<Candidate, Vec<RequestError>> {
        let node_candidate = self.candidate.as_ref().ok_or_else(no_candidate_error)?;
        Ok(node_candidate.rollback_state.to_commit(
            &ctx.schema,
            &node_candidate.candidate,
            Some(session),
        ))
    }
}

fn no_candidate_error() -> Vec<RequestError> {
    vec![errors::not_supported("the candidate datastore is disabled")]
}
