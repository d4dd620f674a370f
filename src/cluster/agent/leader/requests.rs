//! The work of the leader. It evaluates requests on the head, in the order of their arrival. It
//! sends a result when nothing can make the result wrong any more (PROTOCOL L1 to L7).
//!
//! All state in this file belongs to one term of leadership, and is discarded at its end.

use crate::agent::context::AgentContext;
use crate::agent::effects::ToPeer;
use crate::agent::errors;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::candidate::CandidateQueue;
use crate::agent::leader::changes::evaluation_input::view_at;
use crate::agent::leader::changes::validator_waits::ValidatorWaits;
use crate::agent::leader::queue::QueuedRequest;
use crate::agent::request::leader_request::{
    Conclusion, LeaderRequest, PendingAck, RequestContent,
};
use crate::agent::request::read_index::{ReadIndex, ReadIndexPurpose};
use crate::agent::request::wire::{ForwardedRequest, decode_body};
use crate::agent::role_event::RoleEvent;
use crate::agent::tracking::head::Head;
use crate::limits::{ACK_TIMEOUT_MS, LEASE_MS, RAFT_LARGE_BYTES, TX_QUEUE_MAX};
use crate::logging;
use crate::replication::message::{Control, PeerMessage, TxRequest};
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Incarnation, LogIndex, TxId};
use quorate_model::base::time::{Now, Timestamp};
use quorate_model::request::error::RequestError;
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The state of a request, as the leader knows it.
#[derive(Debug)]
enum RequestState {
    /// The request is queued, is being validated, or is in the log and not applied yet.
    InProgress,
    Concluded(Conclusion),
}

/// A result without a log entry that is not sent yet, because it may depend on entries that can
/// still be lost (PROTOCOL F5). It waits until a read index proves that this node was still the
/// leader, and until the entries that it depends on are applied.
#[derive(Debug)]
struct HeldConclusion {
    txid: TxId,
    conclusion: Conclusion,
    /// The last entry that the head contained.
    last_index: LogIndex,
}

/// The state that a leader keeps for one term.
#[derive(Default)]
pub(super) struct TermState {
    /// The requests that arrived while the queue was closed.
    ///
    /// Invariant: between events, it is empty unless the queue is closed.
    pub(super) queue: VecDeque<QueuedRequest>,
    /// Requests of other members that arrived before this leader could decide anything.
    early_requests: Vec<(Incarnation, TxRequest, Option<SmolStr>)>,
    requests: BTreeMap<TxId, RequestState>,
    /// For each origin and boot: the highest `lowest_open` that it has sent, which is the number of
    /// its lowest open request.
    lowest_open: BTreeMap<(Incarnation, u64), u64>,
    held_conclusions: ReadIndex<HeldConclusion>,
    /// The test-only requests that participants are validating, each with its read index query.
    reserved_queries: BTreeMap<TxId, u64>,
    /// Commits that wait until the members have applied them.
    pending_acks: BTreeSet<PendingAck>,
    /// Commits that may confirm a pending confirmed commit. They wait until its age is known
    /// (PROTOCOL U1).
    pub(super) waiting_confirms: VecDeque<LeaderRequest>,
    /// The time since when a learner that is ready to vote waits for a second one.
    pub(super) second_learner_since: Option<Timestamp>,
    /// True if the layout contains the paths that the YANG modules mark.
    pub(super) has_adopted_paths: bool,
    pub(super) candidate_queue: CandidateQueue,
    pub(super) validator_waits: ValidatorWaits,
}

impl TermState {
    /// Returns the number of requests that wait to be evaluated.
    pub(in crate::agent) fn queue_length(&self) -> usize {
        self.queue.len().saturating_add(self.waiting_confirms.len())
    }

    /// Returns the oldest commit that waits until the members have applied it.
    pub(super) fn first_unacknowledged(&self) -> Option<PendingAck> {
        self.pending_acks.first().copied()
    }

    /// Forgets the request: its outcome is in the log, or another copy of it may be decided.
    pub(in crate::agent) fn forget(&mut self, txid: TxId) {
        self.requests.remove(&txid);
        self.reserved_queries.remove(&txid);
    }

    /// Requests the proof of leadership for a test-only change while it is validated (PROTOCOL L4).
    pub(super) fn reserve_read_index(&mut self, txid: TxId) {
        self.reserved_queries.insert(txid, self.held_conclusions.reserve_query());
    }
}

impl LeaderRole {
    /// Handles a request from another member (PROTOCOL L2). It is for the view of its origin, unless it
    /// names another one.
    pub(in crate::agent) fn on_forwarded_request(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        request: TxRequest,
        view: Option<SmolStr>,
    ) {
        let txid = request.header.txid;
        let is_for_this_term =
            request.to_term == ctx.node.term() || !ctx.rules.hold(Rule::ToOneTerm);
        if !is_for_this_term || txid.incarnation != from {
            return;
        }
        if ctx.head.state().is_none() {
            // Without a head, this node does not lead, or has not applied the first entry of its
            // term yet.
            let is_copy = self
                .term_state
                .early_requests
                .iter()
                .any(|(_, early, _)| early.header.txid == txid);
            if ctx.node.is_leader()
                && !is_copy
                && self.term_state.early_requests.len() < TX_QUEUE_MAX
            {
                self.term_state.early_requests.push((from, request, view));
            }
            return;
        }
        if self.is_in_progress(ctx, txid) {
            // Do not decode a copy: that takes time if the request is long.
            return;
        }
        if let Some(RequestState::Concluded(conclusion)) = self.term_state.requests.get(&txid) {
            let conclusion = conclusion.clone();
            return self.send_conclusion(ctx, txid, conclusion);
        }
        let (leader_request, body) = LeaderRequest::from_wire(ctx.now, &ctx.head, request, view);
        let base = match leader_request.test_only && !ctx.rules.hold(Rule::ValidatesOnBase) {
            true => Some(ctx.head.expect_state().revision),
            false => body.base(),
        };
        let base =
            base.and_then(|base| view_at(ctx, base, &leader_request, Rule::ConflictsInOwnView));
        let conflicts = body.candidate().is_some_and(|change| change.conflicts);
        if body.encoded_bytes() >= RAFT_LARGE_BYTES {
            self.term_state.requests.insert(txid, RequestState::InProgress);
            return self.decode_in_background(
                ctx,
                ForwardedRequest { request: leader_request, has_conflicts: conflicts },
                body,
                base,
            );
        }
        let content = decode_body(body, base, &ctx.schema, ctx.state.running.shared.seed);
        self.on_request_decoded(
            ctx,
            ForwardedRequest { request: leader_request, has_conflicts: conflicts },
            content,
        );
    }

    /// Handles the content of a request from another member.
    pub(super) fn on_request_decoded(
        &mut self,
        ctx: &mut AgentContext,
        ForwardedRequest { request, has_conflicts: conflicts }: ForwardedRequest,
        content: Result<Option<RequestContent>, String>,
    ) {
        let txid = request.txid();
        match content {
            Ok(Some(content)) => self.handle_request(ctx, LeaderRequest { content, ..request }),
            Ok(None) | Err(_)
                if self.term_state.requests.contains_key(&txid) || ctx.head.has_outcome(txid) => {}
            Ok(None) if conflicts => self.abort(ctx, txid, vec![errors::conflict_without_paths()]),
            // This node does not know the base revision of the candidate yet, or does not keep it
            // any more. The origin sends the candidate again, on a newer revision.
            Ok(None) => {
                logging::debug!(%txid, "dropped a request: its base revision is not known here")
            }
            Err(reason) => {
                logging::error!(
                    %txid,
                    reason,
                    "rejected a forwarded change: it was made on other data"
                );
                let message = format!("the change does not fit the data of the leader: {reason}");
                self.abort(ctx, txid, vec![errors::operation_failed(message)]);
            }
        }
    }

    fn is_in_progress(&self, ctx: &AgentContext, txid: TxId) -> bool {
        matches!(self.term_state.requests.get(&txid), Some(RequestState::InProgress))
            && ctx.rules.hold(Rule::RequestsKnown)
    }

    /// Handles the requests that arrived before the first entry of this term was applied.
    pub(in crate::agent) fn process_early_requests(&mut self, ctx: &mut AgentContext) {
        for (from, request, view) in std::mem::take(&mut self.term_state.early_requests) {
            self.on_forwarded_request(ctx, from, request, view);
        }
    }

    /// Evaluates a request, unless the leader knows it already (PROTOCOL L2).
    pub(in crate::agent) fn handle_request(
        &mut self,
        ctx: &mut AgentContext,
        request: LeaderRequest,
    ) {
        let Some(head) = ctx.core.head.state() else { return };
        let Some(request) = ctx.core.switchover.admit_or_hold(request) else { return };
        let txid = request.txid();
        if self.is_in_progress(ctx, txid) {
            return;
        }
        if head.committed_txs.contains_key(&txid) || head.applied_requests.contains(&txid) {
            return;
        }
        let floor = self.term_state.lowest_open.get(&(txid.incarnation, txid.boot));
        if floor.is_some_and(|floor| txid.seq < *floor) {
            // This is a late copy: its origin has already received the answer (PROTOCOL F2).
            return;
        }
        let is_node_up = matches!(&request.content, RequestContent::Control(body)
            if matches!(**body, Control::NodeUp { .. }));
        let member = head.member(txid.incarnation);
        let closed = member
            .is_none_or(|member| member.boot.counter != txid.boot || txid.seq < member.seq_floor);
        if closed && !is_node_up {
            return self.conclude(
                ctx,
                txid,
                Conclusion::Abort(vec![errors::request_expired(txid)]),
            );
        }
        self.forget_below(txid, request.header.lowest_open);
        self.term_state.requests.insert(txid, RequestState::InProgress);
        match &request.content {
            RequestContent::SessionEnd(session) => {
                let session = *session;
                self.abort_session_requests(ctx, session);
                self.handle_session_end(ctx, request, session);
            }
            RequestContent::Control(_) => self.handle_control(ctx, request),
            RequestContent::Change(_) | RequestContent::Lock(_) | RequestContent::Unlock(_) => {
                self.start_or_enqueue(ctx, request)
            }
            RequestContent::SharedCandidate(_) => {
                if !self.term_state.candidate_queue.push(request) {
                    self.abort(ctx, txid, vec![errors::queue_full()]);
                }
            }
            RequestContent::Logged => {}
        }
    }

    /// Ends a request without a log entry. The conclusion is sent when nothing that it depends on
    /// can be lost any more.
    fn conclude(&mut self, ctx: &mut AgentContext, txid: TxId, conclusion: Conclusion) {
        let query = self.term_state.reserved_queries.remove(&txid);
        let head_index = ctx.head.last_index();
        let proven = ctx.rules.hold(Rule::ProvenConclusions);
        if (ctx.peers.is_standalone || !proven) && head_index.is_none() {
            return self.send_conclusion(ctx, txid, conclusion);
        }
        let after = head_index.unwrap_or(ctx.applied);
        let held = HeldConclusion { txid, conclusion, last_index: after };
        let Some(query) = query else { return self.term_state.held_conclusions.add_request(held) };

        self.term_state.held_conclusions.add_reserved(query, held);
        self.release_conclusions(ctx);
    }

    /// Ends a request with errors. This leader does not write it to the log.
    pub(in crate::agent) fn abort(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        errors: Vec<RequestError>,
    ) {
        self.conclude(ctx, txid, Conclusion::Abort(errors));
    }

    /// Ends a request that changes nothing. The client gets ok when the data that the request was
    /// compared with are durable (PROTOCOL F5).
    pub(in crate::agent) fn reply_unchanged(&mut self, ctx: &mut AgentContext, txid: TxId) {
        let index = ctx.head.last_index().unwrap_or(ctx.applied);
        self.conclude(ctx, txid, Conclusion::Unchanged(index));
    }

    fn send_conclusion(&mut self, ctx: &mut AgentContext, txid: TxId, conclusion: Conclusion) {
        let term = ctx.node.term();
        let is_own = txid.incarnation == ctx.parameters.incarnation;
        if is_own {
            self.term_state.requests.remove(&txid);
            return ctx.role_events.push(RoleEvent::Concluded { txid, term, conclusion });
        }
        let message = match &conclusion {
            Conclusion::Abort(errors) => {
                PeerMessage::Abort { txid, term, errors: errors::encode(errors) }
            }
            Conclusion::Unchanged(index) => {
                PeerMessage::Unchanged { txid, term, read_index: *index }
            }
        };
        self.term_state.requests.insert(txid, RequestState::Concluded(conclusion));
        ctx.effects.sends.push(ToPeer { to: txid.incarnation, message });
    }

    /// Asks for the read index that waiting conclusions need.
    pub(in crate::agent) fn request_leadership_proof(&mut self, ctx: &mut AgentContext) {
        if ctx.head.state().is_none() || ctx.peers.is_standalone {
            return;
        }

        let Some(query) = self.term_state.held_conclusions.due_query(ctx.now.monotonic) else {
            return;
        };
        if ctx.request_read_index(ReadIndexPurpose::Conclusions, query) {
            self.term_state.held_conclusions.record_sent(ctx.now.monotonic, query);
        } else {
            self.term_state.held_conclusions.leader_changed();
        }
    }

    /// Handles a read index, which proves that this node still led when it sent the query.
    pub(in crate::agent) fn on_read_index(&mut self, ctx: &AgentContext, context: &[u8]) {
        if ctx.head.state().is_some()
            && let Some(query) = ctx.query_number(ReadIndexPurpose::Conclusions, context)
        {
            self.term_state.held_conclusions.record_answer(query);
        }
    }

    /// Sends the conclusions that depend on nothing that can be lost any more, in their order.
    pub(in crate::agent) fn release_conclusions(&mut self, ctx: &mut AgentContext) {
        if ctx.peers.is_standalone {
            self.term_state.held_conclusions.mark_all_served();
        }
        let applied = ctx.applied;
        while let Some(held) =
            self.term_state.held_conclusions.pop_served(|first| first.last_index <= applied)
        {
            self.send_conclusion(ctx, held.txid, held.conclusion);
        }
    }

    /// Waits until the members have applied a commit, and then reports this to its origin (PROTOCOL
    /// ACK).
    pub(in crate::agent) fn await_ack(&mut self, ctx: &mut AgentContext, ack: PendingAck) {
        self.term_state.pending_acks.insert(ack);
        self.send_complete_acks(ctx);
    }

    /// Calls `await_ack` for a change of another member that was just committed, before that member
    /// requests it. So its client saves a round trip.
    pub(in crate::agent) fn await_ack_early(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        index: LogIndex,
    ) {
        let is_awaited = ctx.state.policy != Policy::Majority;
        let is_forwarded = txid.incarnation != ctx.parameters.incarnation;
        if is_awaited && is_forwarded && ctx.leading_term().is_some() {
            let until = ctx.now.monotonic.plus_ms(ACK_TIMEOUT_MS);
            self.await_ack(ctx, PendingAck { txid, index, deadline: until });
        }
    }

    /// Reports each commit that all members have applied, as far as the policy waits for them.
    pub(in crate::agent) fn send_complete_acks(&mut self, ctx: &mut AgentContext) {
        // Before the first entry of the term is applied, this leader does not know which members
        // may answer reads.
        if self.term_state.pending_acks.is_empty() || ctx.leading_term().is_none() {
            return;
        }
        while let Some(ack) = self.term_state.pending_acks.first().copied()
            && ctx.peers.awaited_members(ctx, ack).next().is_none()
        {
            self.send_ack(ctx, ack);
        }
    }

    /// Reports the commits whose waiting time is over, with the members that have not applied them.
    pub(in crate::agent) fn send_overdue_acks(&mut self, ctx: &mut AgentContext) {
        let now = ctx.now.monotonic;
        if ctx.leading_term().is_none() {
            return;
        }
        let is_late = |ack: &&PendingAck| ack.deadline <= now;
        while let Some(ack) = self.term_state.pending_acks.iter().find(is_late).copied() {
            self.send_ack(ctx, ack);
        }
    }

    fn send_ack(&mut self, ctx: &mut AgentContext, ack: PendingAck) {
        self.term_state.pending_acks.remove(&ack);
        let txid = ack.txid;
        let missing = ctx.peers.awaited_members(ctx, ack).collect();
        let to = txid.incarnation;
        if to == ctx.parameters.incarnation {
            ctx.role_events.push(RoleEvent::Acknowledged { txid, missing });
        } else {
            let message = PeerMessage::AckDone { txid, missing };
            ctx.effects.sends.push(ToPeer { to, message });
        }
    }

    /// Discards the decisions of this term, because this node has lost leadership and the next
    /// leader decides the requests. What this member has prepared is released when the first entry
    /// of that leader is applied.
    pub(in crate::agent) fn end_term(&mut self, ctx: &mut AgentContext) {
        self.validations
            .stop_evaluations(ctx, |purpose| matches!(purpose, EvaluationPurpose::Leader(_)));
        self.term_state = TermState::default();
        self.validations.end_term();
    }

    /// Returns whether every other request that this leader has accepted is finished.
    pub(in crate::agent) fn is_idle_except(&self, open: Option<TxId>) -> bool {
        self.term_state
            .requests
            .iter()
            .all(|(txid, known)| Some(*txid) == open || matches!(known, RequestState::Concluded(_)))
    }

    pub(super) fn candidate_queue(&mut self) -> &mut CandidateQueue {
        &mut self.term_state.candidate_queue
    }

    /// Returns the next request on the candidate of the cluster, if the one before is proposed or has ended.
    pub(super) fn next_candidate_request(&mut self, head: &Head) -> Option<LeaderRequest> {
        let current =
            self.term_state.candidate_queue.current().filter(|txid| !head.has_outcome(*txid));
        let is_busy = current.is_some_and(|txid| {
            matches!(self.term_state.requests.get(&txid), Some(RequestState::InProgress))
        });
        if is_busy { None } else { self.term_state.candidate_queue.pop_next() }
    }

    /// Forgets the conclusions for requests below `lowest_open`, because their origin has received them.
    fn forget_below(&mut self, txid: TxId, lowest_open: u64) {
        let floor = self.term_state.lowest_open.entry((txid.incarnation, txid.boot)).or_default();
        *floor = lowest_open.max(*floor);
        let first = TxId { seq: 0, ..txid };
        let end = TxId { seq: lowest_open, ..txid };
        let old: Vec<TxId> =
            self.term_state.requests.range(first..end).map(|(txid, _)| *txid).collect();
        for txid in old {
            if let Some(RequestState::Concluded(_)) = self.term_state.requests.get(&txid) {
                self.term_state.requests.remove(&txid);
            }
        }
    }

    /// Returns whether a commit has waited for a member that has applied the entries up to `applied`
    /// for longer than a lease lasts. Such a member gets no further lease, so that the others need
    /// not wait for it.
    pub(in crate::agent) fn delays_ack(&self, now: Now, applied: LogIndex) -> bool {
        let waits = |ack: &PendingAck| {
            ack.index > applied && ack.deadline.ms_since(now.monotonic) <= ACK_TIMEOUT_MS - LEASE_MS
        };
        self.term_state.pending_acks.iter().any(waits)
    }

    /// Returns when the next acknowledgement must be sent even if members are missing. Returns
    /// `None` if no commit waits for one.
    pub(in crate::agent) fn next_ack_deadline(&self) -> Option<Timestamp> {
        self.term_state.pending_acks.iter().map(|ack| ack.deadline).min()
    }
}
