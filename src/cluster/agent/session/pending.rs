//! Tracks the requests of this node's sessions, and of the node itself, until the log or the leader
//! reports their outcome (PROTOCOL O2, O3, N3). `forwarding.rs` sends them to the leader.

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::event::{Answer, ReplyTo, RequestSender};
use crate::agent::request::access_control::RequestSource;
use crate::agent::request::leader_request::{
    Conclusion, LeaderRequest, RequestContent, RequestedChange,
};
use crate::agent::request::origin::NewRequest;
use crate::agent::role_event::RoleEvent;
use crate::agent::session::SessionRole;
use crate::agent::session::private_candidate::transaction_answer;
use crate::limits::RESEND_MS;
use crate::logging;
use crate::replication::candidate::CandidateRequest;
use crate::replication::entry::Author;
use crate::replication::message::{Control, RequestAge};
use crate::replication::state::LockTarget;
use crate::rules::Rule;
use quorate_model::base::ids::{LogIndex, SessionKey, Term, TxId};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::apply::tree_of;
use quorate_model::request::error::RequestError;
use quorate_model::yang::tree::Seed;

/// A request of this node that is not finished.
#[derive(Debug)]
pub(in crate::agent) struct PendingRequest {
    /// `None` if no client waits for an answer, for example because the request is from the node
    /// itself.
    pub(in crate::agent) reply: Option<ReplyTo>,
    /// True if the request commits the candidate. The candidate is busy until the request is
    /// finished.
    pub(in crate::agent) commits_candidate: bool,
    pub(in crate::agent) request: LeaderRequest,
    pub(super) source: Option<RequestSource>,
    /// For a commit of a candidate: whether it confirms a pending commit. It outlives the request's content.
    pub(super) confirms: Option<bool>,
    /// The term of the leader to which the request was last sent, or 0 if it was never sent.
    pub(super) term: Term,
    pub(super) sent_at: Timestamp,
    /// Milliseconds without an outcome after which the request is sent again.
    pub(super) resend_ms: u64,
    pub(super) created_at: Timestamp,
    pub(super) stage: PendingStage,
    /// True if the leader's ack arrived before the change was applied here.
    pub(super) is_acknowledged: bool,
    /// When this node learned that a leader, and not only this node, has committed it (PROTOCOL ST).
    pub(super) leader_committed_at: Option<Timestamp>,
}

/// The state of a pending request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingStage {
    Undecided,
    /// The request changes nothing, and is finished when this entry is applied.
    Unchanged(LogIndex),
    /// The request is applied here, at this index. Until this deadline, the node waits for the
    /// members that the policy requires.
    Applied(LogIndex, Timestamp),
}

impl SessionRole {
    /// Builds a new request on behalf of a session.
    pub(super) fn session_request(
        &self,
        ctx: &AgentContext,
        from: RequestSender,
        content: RequestContent,
    ) -> NewRequest {
        NewRequest {
            reply: Some(from.reply),
            author: Author::Session(from.session),
            identity: self.identity_of(from.session),
            at: ctx.now.wall,
            commits_candidate: false,
            test_only: false,
            comment: None,
            content,
        }
    }

    /// Adds a request to the pending ones, and sends it to the leader.
    pub(in crate::agent) fn submit(&mut self, ctx: &mut AgentContext, new_request: NewRequest) {
        let NewRequest {
            reply,
            author,
            identity,
            at,
            commits_candidate: candidate,
            test_only,
            comment,
            content,
        } = new_request;
        let mut head = ctx.next_request_header(author, identity.user.clone(), at);
        let txid = head.txid;
        let session = author.session();
        let held = session.map(|session| locks_held_by(ctx, session)).unwrap_or_default();
        let open = session.and_then(|session| self.open_sessions.get(&session.id));
        head.message_id = open.and_then(|open| open.message_id.clone());
        head.transaction = open.and_then(|open| open.transaction.clone());

        let is_new = RequestAge { ms: 0, in_transit_ms: 0, at: ctx.now.monotonic };
        let age = open.and_then(|open| open.age).unwrap_or(is_new);
        let view =
            open.and_then(|open| open.scope.member.clone()).filter(|_| content.change().is_some());
        let comment = match view.as_ref().filter(|name| *name != ctx.own_name()) {
            Some(name) => {
                Some(format!("{} for member {name}", comment.as_deref().unwrap_or("edit")))
            }
            None => comment,
        };
        let request = LeaderRequest {
            header: head,
            identity,
            held_locks: held,
            age,
            test_only,
            comment,
            view,
            content,
            conditions: open.map(|open| open.conditions.clone()).unwrap_or_default(),
            empties_candidate: false,
        };
        let pending = PendingRequest {
            reply,
            commits_candidate: candidate,
            confirms: request.content.confirms(),
            request,
            source: open.map(|open| open.source.clone()),
            term: Term(0),
            sent_at: ctx.now.monotonic,
            resend_ms: RESEND_MS,
            created_at: ctx.now.monotonic,
            stage: PendingStage::Undecided,
            is_acknowledged: false,
            leader_committed_at: None,
        };
        self.pending.insert(txid, pending);
        self.update_oldest_pending(ctx);
        self.forward_to_leader(ctx, txid);
    }

    /// Removes a request that is finished.
    fn take_pending(&mut self, ctx: &mut AgentContext, txid: TxId) -> Option<PendingRequest> {
        let pending = self.pending.remove(&txid)?;
        self.update_oldest_pending(ctx);
        Some(pending)
    }

    /// Forgets the pending requests for whose content `is_done` returns true. No client waits for
    /// them.
    pub(in crate::agent) fn forget_pending(
        &mut self,
        ctx: &mut AgentContext,
        is_done: impl Fn(&RequestContent) -> bool,
    ) {
        self.pending.retain(|_, pending| !is_done(&pending.request.content));
        self.update_oldest_pending(ctx);
    }

    /// Call this after each change of the set of pending requests.
    fn update_oldest_pending(&self, ctx: &mut AgentContext) {
        ctx.origin.oldest_pending = self.pending.keys().next().map(|oldest| oldest.seq);
    }

    /// Records that a request is in the log. In a cluster of one, it is never sent again, so its
    /// content is dropped to free memory.
    pub(in crate::agent) fn on_logged(&mut self, ctx: &AgentContext, txid: TxId) {
        if ctx.peers.is_standalone
            && let Some(pending) = self.pending.get_mut(&txid)
        {
            pending.request.content = RequestContent::Logged;
        }
    }

    /// Handles the conclusion of the leader of `term` about a request that is not in the log. It is
    /// ignored unless the request was last sent to this leader (PROTOCOL O2).
    pub(in crate::agent) fn on_conclusion(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        term: Term,
        conclusion: Conclusion,
    ) {
        let Some(pending) = self.pending.get_mut(&txid) else { return };
        let is_last = pending.term == term || !ctx.rules.hold(Rule::LastLeaderBelieved);
        if !is_last || pending.stage != PendingStage::Undecided {
            return;
        }
        match conclusion {
            Conclusion::Abort(errors) => self.finish_with_errors(ctx, txid, errors),
            Conclusion::Unchanged(index) => {
                pending.stage = PendingStage::Unchanged(index);
                self.noop_requests.push(txid);
                self.finish_unchanged(ctx);
            }
        }
    }

    /// Finishes the requests that change nothing, once this node has applied the data that they
    /// were compared with. Their ok guarantees the same as the ok of a change: all members that the
    /// policy requires have these data too.
    pub(in crate::agent) fn finish_unchanged(&mut self, ctx: &mut AgentContext) {
        let applied = ctx.applied;
        for txid in std::mem::take(&mut self.noop_requests) {
            let Some(pending) = self.pending.get(&txid) else { continue };
            let index = match pending.stage {
                PendingStage::Unchanged(at) if at <= applied => at,
                PendingStage::Unchanged(_)
                | PendingStage::Undecided
                | PendingStage::Applied(..) => {
                    self.noop_requests.push(txid);
                    continue;
                }
            };
            let changes = !pending.request.test_only && pending.request.content.change().is_some();
            if !pending.request.test_only && pending.commits_candidate {
                let has_idempotency_key = pending.request.header.transaction.is_some();
                self.on_unchanged_commit(ctx, has_idempotency_key);
            }
            self.on_request_committed(ctx, txid, index, changes);
        }
    }

    /// Returns whether a session's request changes data that a provisional change can cover.
    fn changes_own_data(&self, ctx: &AgentContext, request: &LeaderRequest) -> bool {
        let Some(session) = request.session().filter(|_| !request.test_only) else { return false };
        ctx.state.running.layout().is_none() && request.content.change().is_some()
            || self.scope_of(session).is_local && request.view_owner(&ctx.state) == ctx.own_name()
    }

    /// Finishes a request with ok.
    pub(super) fn finish_ok(&mut self, ctx: &mut AgentContext, txid: TxId) {
        let Some(pending) = self.take_pending(ctx, txid) else { return };
        if pending.request.header.author.is_provisional() {
            ctx.role_events.push(RoleEvent::ProvisionalDecided(Ok(())));
        }
        if let (RequestContent::SharedCandidate(CandidateRequest::Unlock), Some(session)) =
            (&pending.request.content, pending.request.session())
        {
            ctx.candidate_losses.ended_locks.remove(&session);
        }
        if self.changes_own_data(ctx, &pending.request) {
            ctx.role_events.push(RoleEvent::LocalDataChanged);
        }
        if let Some(reply) = pending.reply {
            let answer = transaction_answer(ctx, &pending)
                .unwrap_or_else(|| self.success_answer(ctx, &pending.request));
            ctx.answer(reply, answer);
        }
        if pending.commits_candidate {
            self.clear_candidate_busy();
        }
    }

    /// Finishes a request with errors.
    pub(super) fn finish_with_errors(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        errors: Vec<RequestError>,
    ) {
        let Some(pending) = self.take_pending(ctx, txid) else { return };
        ctx.info.failed_count = ctx.info.failed_count.saturating_add(1);
        ctx.view_is_stale = true;
        if let RequestContent::Control(body) = &pending.request.content {
            if let Control::Token(token)
            | Control::LearnerToken(token)
            | Control::Invite(token, _) = &**body
            {
                self.token_secrets.remove(&token.digest);
            }
            self.leave_reason.take_if(|_| **body == Control::Remove(txid.incarnation));
        }
        if pending.request.header.author.is_provisional() {
            return ctx.role_events.push(RoleEvent::ProvisionalDecided(Err(errors)));
        }
        if let (Some(RequestedChange::Initial(edit)), None) =
            (pending.request.content.change(), pending.reply)
        {
            let initial = tree_of(&ctx.schema, Seed::default(), edit).unwrap_or_default();
            let why = ctx.first_error_text(&errors, &[&initial]);
            return ctx.halt(format!("the initial configuration was refused: {why}"));
        }
        if let (Some(RequestedChange::Replace(startup, _)), None) =
            (pending.request.content.change(), pending.reply)
        {
            return logging::error!(
                error = ctx.first_error_text(&errors, &[startup]),
                "startup is not valid, so running stays as it was"
            );
        }
        if let Some(reply) = pending.reply {
            ctx.answer(reply, Answer::Errors(errors));
        } else {
            logging::warn!(
                %txid,
                error = ctx.first_error_text(&errors, &[]),
                "a request that this node made by itself was refused"
            );
        }
        if pending.commits_candidate {
            self.clear_candidate_busy();
        }
    }

    /// Answers all requests of sessions with `outcome-unknown`.
    pub(in crate::agent) fn fail_pending_as_unknown(&mut self, ctx: &mut AgentContext) {
        let open = self.pending.iter().filter(|(_, pending)| pending.reply.is_some());
        for txid in open.map(|(txid, _)| *txid).collect::<Vec<TxId>>() {
            self.finish_with_errors(ctx, txid, vec![errors::outcome_unknown(txid)]);
        }
    }

    /// Answers the undecided requests of a session whose end is applied. Its changes and locks can
    /// no longer take effect (PROTOCOL A3, A4).
    pub(super) fn fail_pending_of(&mut self, ctx: &mut AgentContext, session: SessionKey) {
        let is_undecided = |pending: &PendingRequest| {
            pending.request.session() == Some(session) && pending.stage == PendingStage::Undecided
        };
        let undecided: Vec<TxId> = self
            .pending
            .iter()
            .filter(|(_, pending)| is_undecided(pending))
            .map(|(txid, _)| *txid)
            .collect();
        for txid in undecided {
            // The end of a session voids its later changes and locks, but no other requests.
            let closed = self.pending.get(&txid).is_some_and(|pending| {
                matches!(
                    pending.request.content,
                    RequestContent::Change(_)
                        | RequestContent::Lock(_)
                        | RequestContent::Unlock(_)
                        | RequestContent::SharedCandidate(_)
                )
            });
            let error = if closed {
                errors::operation_failed("the session is over")
            } else {
                errors::outcome_unknown(txid)
            };
            self.finish_with_errors(ctx, txid, vec![error]);
        }
    }

    /// Takes the reply handle out of a pending request. The caller must answer the client.
    pub(in crate::agent) fn take_reply(&mut self, txid: TxId) -> Option<ReplyTo> {
        self.pending.get_mut(&txid)?.reply.take()
    }

    /// Returns whether the session has a request without an outcome.
    pub(in crate::agent) fn has_open_request(&self, session: SessionKey) -> bool {
        self.pending.values().any(|pending| {
            pending.request.session() == Some(session) && pending.stage == PendingStage::Undecided
        })
    }

    /// Returns whether a request to end this session is pending.
    pub(in crate::agent) fn is_ending(&self, session: SessionKey) -> bool {
        let ends = |pending: &PendingRequest| match &pending.request.content {
            RequestContent::SessionEnd(ended) => *ended == session,
            RequestContent::Change(_)
            | RequestContent::Lock(_)
            | RequestContent::Unlock(_)
            | RequestContent::SharedCandidate(_)
            | RequestContent::Control(_)
            | RequestContent::Logged => false,
        };
        self.pending.values().any(ends)
    }

    /// Returns a copy of a request for the leader role on this node, unless it has an outcome.
    pub(in crate::agent) fn undecided_request(&self, txid: TxId) -> Option<LeaderRequest> {
        let pending = self.pending.get(&txid)?;
        (pending.stage == PendingStage::Undecided).then(|| pending.request.clone())
    }
}

/// Returns the locks that the session holds, as far as this node has applied the log (PROTOCOL
/// O3).
fn locks_held_by(ctx: &AgentContext, session: SessionKey) -> Vec<(LockTarget, LogIndex)> {
    let own = ctx.state.locks.iter().filter(|lock| lock.session == session);
    own.map(|lock| (lock.target, lock.fence)).collect()
}
