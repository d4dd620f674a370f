//! The work of the leader. It evaluates requests on the head, in the order of their arrival. It
//! sends a result when nothing can make the result wrong any more (PROTOCOL L1 to L7).
//!
//! All state in this file belongs to one term of leadership, and is discarded at its end.

use crate::agent::asked::{
    Ack, Conclusion, ForwardedRequest, LeaderRequest, RequestContent, read_body,
};
use crate::agent::effects::ToPeer;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::fault;
use crate::agent::head::Head;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::absences::Absences;
use crate::agent::leader::candidate::CandidateQueue;
use crate::agent::leader::queue::WaitingRequest;
use crate::agent::leader::subjects::view_at;
use crate::agent::notice::Notice;
use crate::agent::read_index::{ReadIndex, ReadIndexPurpose};
use crate::agent::surroundings::AgentContext;
use crate::limits::{ACK_TIMEOUT_MS, LEASE_MS, RAFT_LARGE_BYTES, TX_QUEUE_MAX};
use crate::logging;
use crate::replication::message::{Control, PeerMessage, TxRequest};
use crate::rules::Rule;
use quorate_model::base::ids::{Incarnation, LogIndex, TxId};
use quorate_model::base::policy::Policy;
use quorate_model::base::time::{Now, Timestamp};
use quorate_model::management::error::RequestError;
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The state of a request, as the leader knows it.
#[derive(Debug)]
enum Known {
    /// The request waits, participants vote on it, or it is in the log and not applied yet.
    Working,
    Concluded(Conclusion),
}

/// A conclusion that is not sent yet, because it may depend on entries that can still be lost
/// (PROTOCOL F5). It waits until a read index proves that this node was still the leader, and until
/// the entries that it depends on are applied.
#[derive(Debug)]
struct Barrier {
    txid: TxId,
    conclusion: Conclusion,
    /// The last entry that the head contained.
    after: LogIndex,
}

/// The state that a leader keeps for one term.
#[derive(Default)]
pub(super) struct Decisions {
    /// The requests that arrived while the queue was closed.
    ///
    /// Invariant: between events, it is empty unless the queue is closed.
    pub(super) waiting: VecDeque<WaitingRequest>,
    /// Requests of other members that arrived before this leader could decide anything.
    early: Vec<(Incarnation, TxRequest, Option<SmolStr>)>,
    known: BTreeMap<TxId, Known>,
    /// For each origin and boot: the highest `low` that it has stated, which is the number of its
    /// lowest open request.
    floors: BTreeMap<(Incarnation, u64), u64>,
    barriers: ReadIndex<Barrier>,
    /// The validations on which participants vote, each with the question for its read index.
    reserved_queries: BTreeMap<TxId, u64>,
    /// Commits that wait until the members have applied them.
    acks: BTreeSet<Ack>,
    /// Commits that may confirm a pending confirmed commit. They wait until its age is known
    /// (PROTOCOL U1).
    pub(super) confirmations: VecDeque<LeaderRequest>,
    /// The time since when a learner that is ready to vote waits for a second one.
    pub(super) waits_for_second: Option<Timestamp>,
    /// True if the layout contains the paths that the YANG modules mark.
    pub(super) has_marks: bool,
    pub(super) shared: CandidateQueue,
    pub(super) absences: Absences,
}

impl Decisions {
    /// Returns the number of requests that wait to be evaluated.
    pub(in crate::agent) fn queue_length(&self) -> usize {
        self.waiting.len().saturating_add(self.confirmations.len())
    }

    /// Returns the oldest commit that waits until the members have applied it.
    pub(super) fn first_unacknowledged(&self) -> Option<Ack> {
        self.acks.first().copied()
    }

    /// Forgets the request: its outcome is in the log, or another copy of it may be decided.
    pub(in crate::agent) fn forget(&mut self, txid: TxId) {
        self.known.remove(&txid);
        self.reserved_queries.remove(&txid);
    }

    /// Lets the proof of leadership for a validation travel beside its vote (PROTOCOL L4).
    pub(super) fn reserve_read_index(&mut self, txid: TxId) {
        self.reserved_queries.insert(txid, self.barriers.reserve_query());
    }
}

impl LeaderRole {
    /// Handles a request from another member (PROTOCOL L2). It is for the view of its origin, unless it
    /// names another one.
    pub(in crate::agent) fn take_request(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        request: TxRequest,
        view: Option<SmolStr>,
    ) {
        let txid = request.head.txid;
        let is_for_this_term =
            request.to_term == ctx.node.term() || !ctx.rules.hold(Rule::ToOneTerm);
        if !is_for_this_term || txid.incarnation != from {
            return;
        }
        if ctx.head.state().is_none() {
            // Without a head, this node does not lead, or has not applied the first entry of its
            // term yet.
            let is_copy = self.decisions.early.iter().any(|(_, early, _)| early.head.txid == txid);
            if ctx.node.is_leader() && !is_copy && self.decisions.early.len() < TX_QUEUE_MAX {
                self.decisions.early.push((from, request, view));
            }
            return;
        }
        if self.is_working_on(ctx, txid) {
            // Do not decode a copy: that takes time if the request is long.
            return;
        }
        if let Some(Known::Concluded(conclusion)) = self.decisions.known.get(&txid) {
            let conclusion = conclusion.clone();
            return self.deliver(ctx, txid, conclusion);
        }
        let (leader_request, body) = LeaderRequest::from_wire(ctx.now, &ctx.head, request, view);
        let base = match leader_request.test_only && !ctx.rules.hold(Rule::ValidatesOnBase) {
            true => Some(ctx.head.deciding().revision),
            false => body.base(),
        };
        let base =
            base.and_then(|base| view_at(ctx, base, &leader_request, Rule::ConflictsInOwnView));
        let conflicts = body.candidate().is_some_and(|change| change.conflicts);
        if body.encoded_bytes() >= RAFT_LARGE_BYTES {
            self.decisions.known.insert(txid, Known::Working);
            return self.decode_in_background(
                ctx,
                ForwardedRequest { request: leader_request, conflicts },
                body,
                base,
            );
        }
        let content = read_body(body, base, &ctx.schema, ctx.state.running.shared.seed);
        self.take_content(ctx, ForwardedRequest { request: leader_request, conflicts }, content);
    }

    /// Handles the content of a request from another member.
    pub(super) fn take_content(
        &mut self,
        ctx: &mut AgentContext,
        ForwardedRequest { request, conflicts }: ForwardedRequest,
        content: Result<Option<RequestContent>, String>,
    ) {
        let txid = request.txid();
        match content {
            Ok(Some(content)) => self.lead(ctx, LeaderRequest { content, ..request }),
            Ok(None) | Err(_)
                if self.decisions.known.contains_key(&txid) || ctx.head.has_outcome(txid) => {}
            Ok(None) if conflicts => self.abort(ctx, txid, vec![fault::conflict_with_forgotten()]),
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
                self.abort(ctx, txid, vec![fault::operation_failed(message)]);
            }
        }
    }

    fn is_working_on(&self, ctx: &AgentContext, txid: TxId) -> bool {
        matches!(self.decisions.known.get(&txid), Some(Known::Working))
            && ctx.rules.hold(Rule::RequestsKnown)
    }

    /// Handles the requests that arrived before the first entry of this term was applied.
    pub(in crate::agent) fn take_early_requests(&mut self, ctx: &mut AgentContext) {
        for (from, request, view) in std::mem::take(&mut self.decisions.early) {
            self.take_request(ctx, from, request, view);
        }
    }

    /// Evaluates a request, unless the leader knows it already (PROTOCOL L2).
    pub(in crate::agent) fn lead(&mut self, ctx: &mut AgentContext, request: LeaderRequest) {
        let Some(head) = ctx.core.head.state() else { return };
        let Some(request) = ctx.core.switchover.let_pass(request) else { return };
        let txid = request.txid();
        if self.is_working_on(ctx, txid) {
            return;
        }
        if head.outcomes.contains_key(&txid) || head.applied_requests.contains(&txid) {
            return;
        }
        let floor = self.decisions.floors.get(&(txid.incarnation, txid.boot));
        if floor.is_some_and(|floor| txid.seq < *floor) {
            // This is a late copy: its origin has already received the answer (PROTOCOL F2).
            return;
        }
        let begins = matches!(&request.content, RequestContent::Control(body)
            if matches!(**body, Control::NodeUp { .. }));
        let member = head.member(txid.incarnation);
        let closed =
            member.is_none_or(|member| member.boot.counter != txid.boot || txid.seq < member.floor);
        if closed && !begins {
            return self.conclude(ctx, txid, Conclusion::Abort(vec![fault::expired(txid)]));
        }
        self.forget_below(txid, request.head.low);
        self.decisions.known.insert(txid, Known::Working);
        match &request.content {
            RequestContent::SessionEnd(session) => {
                let session = *session;
                self.drop_undecided(ctx, session);
                self.evaluate_session_end(ctx, request, session);
            }
            RequestContent::Control(_) => self.evaluate_control(ctx, request),
            RequestContent::Change(_) | RequestContent::Lock(_) | RequestContent::Unlock(_) => {
                self.submit(ctx, request)
            }
            RequestContent::Shared(_) => {
                if !self.decisions.shared.add(request) {
                    self.abort(ctx, txid, vec![fault::queue_full()]);
                }
            }
            RequestContent::Logged => {}
        }
    }

    /// Ends a request without a log entry. The conclusion is sent when nothing that it depends on
    /// can be lost any more.
    fn conclude(&mut self, ctx: &mut AgentContext, txid: TxId, conclusion: Conclusion) {
        let query = self.decisions.reserved_queries.remove(&txid);
        let seen = ctx.head.last_index();
        let proven = ctx.rules.hold(Rule::ProvenConclusions);
        if (ctx.peers.alone || !proven) && seen.is_none() {
            return self.deliver(ctx, txid, conclusion);
        }
        let after = seen.unwrap_or(ctx.applied);
        let barrier = Barrier { txid, conclusion, after };
        let Some(query) = query else { return self.decisions.barriers.add_request(barrier) };

        self.decisions.barriers.add_reserved(query, barrier);
        self.release_barriers(ctx);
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
    pub(in crate::agent) fn unchanged(&mut self, ctx: &mut AgentContext, txid: TxId) {
        let index = ctx.head.last_index().unwrap_or(ctx.applied);
        self.conclude(ctx, txid, Conclusion::Unchanged(index));
    }

    fn deliver(&mut self, ctx: &mut AgentContext, txid: TxId, conclusion: Conclusion) {
        let term = ctx.node.term();
        let own = txid.incarnation == ctx.parameters.incarnation;
        if own {
            self.decisions.known.remove(&txid);
            return ctx.notices.push(Notice::Concluded { txid, term, conclusion });
        }
        let message = match &conclusion {
            Conclusion::Abort(errors) => {
                PeerMessage::Abort { txid, term, errors: fault::encode(errors) }
            }
            Conclusion::Unchanged(index) => {
                PeerMessage::Unchanged { txid, term, read_index: *index }
            }
        };
        self.decisions.known.insert(txid, Known::Concluded(conclusion));
        ctx.effects.sends.push(ToPeer { to: txid.incarnation, message });
    }

    /// Asks for the read index that waiting conclusions need.
    pub(in crate::agent) fn request_leadership_proof(&mut self, ctx: &mut AgentContext) {
        if ctx.head.state().is_none() || ctx.peers.alone {
            return;
        }

        let Some(query) = self.decisions.barriers.due_query(ctx.now.monotonic) else { return };
        if ctx.request_read_index(ReadIndexPurpose::Conclusions, query) {
            self.decisions.barriers.record_sent(ctx.now.monotonic, query);
        } else {
            self.decisions.barriers.leader_changed();
        }
    }

    /// Handles a read index, which proves that this node still led at the time of its question.
    pub(in crate::agent) fn leadership_proven(&mut self, ctx: &AgentContext, context: &[u8]) {
        if ctx.head.state().is_some()
            && let Some(query) = ctx.query_number(ReadIndexPurpose::Conclusions, context)
        {
            self.decisions.barriers.received(query);
        }
    }

    /// Sends the conclusions that depend on nothing that can be lost any more, in their order.
    pub(in crate::agent) fn release_barriers(&mut self, ctx: &mut AgentContext) {
        if ctx.peers.alone {
            self.decisions.barriers.received_all();
        }
        let applied = ctx.applied;
        while let Some(barrier) = self.decisions.barriers.advance(|first| first.after <= applied) {
            self.deliver(ctx, barrier.txid, barrier.conclusion);
        }
    }

    /// Waits until the members have applied a commit, and then reports this to its origin (PROTOCOL
    /// ACK).
    pub(in crate::agent) fn wait_for_members(&mut self, ctx: &mut AgentContext, ack: Ack) {
        self.decisions.acks.insert(ack);
        self.look_after_acks(ctx);
    }

    /// Does the same for a change of another member that was just committed, before that member asks.
    /// So its client saves a round trip.
    pub(in crate::agent) fn anticipate_wait(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        index: LogIndex,
    ) {
        let is_awaited = ctx.state.policy != Policy::Majority;
        let is_forwarded = txid.incarnation != ctx.parameters.incarnation;
        if is_awaited && is_forwarded && ctx.leading_term().is_some() {
            let until = ctx.now.monotonic.plus_ms(ACK_TIMEOUT_MS);
            self.wait_for_members(ctx, Ack { txid, index, until });
        }
    }

    /// Reports each commit that all members have applied, as far as the policy waits for them.
    pub(in crate::agent) fn look_after_acks(&mut self, ctx: &mut AgentContext) {
        // Before the first entry of the term is applied, this leader does not know which members
        // may answer reads.
        if self.decisions.acks.is_empty() || ctx.leading_term().is_none() {
            return;
        }
        while let Some(ack) = self.decisions.acks.first().copied()
            && ctx.peers.awaited_for(ctx, ack).next().is_none()
        {
            self.acknowledge(ctx, ack);
        }
    }

    /// Reports the commits whose waiting time is over, with the members that have not applied them.
    pub(in crate::agent) fn look_after_late_acks(&mut self, ctx: &mut AgentContext) {
        let now = ctx.now.monotonic;
        if ctx.leading_term().is_none() {
            return;
        }
        let is_late = |ack: &&Ack| ack.until <= now;
        while let Some(ack) = self.decisions.acks.iter().find(is_late).copied() {
            self.acknowledge(ctx, ack);
        }
    }

    fn acknowledge(&mut self, ctx: &mut AgentContext, ack: Ack) {
        self.decisions.acks.remove(&ack);
        let txid = ack.txid;
        let missing = ctx.peers.awaited_for(ctx, ack).collect();
        let to = txid.incarnation;
        if to == ctx.parameters.incarnation {
            ctx.notices.push(Notice::Acknowledged { txid, missing });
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
        self.decisions = Decisions::default();
        self.validations.end_term();
    }

    /// Returns whether every other request that this leader has taken has its outcome.
    pub(in crate::agent) fn is_idle_except(&self, open: Option<TxId>) -> bool {
        self.decisions
            .known
            .iter()
            .all(|(txid, known)| Some(*txid) == open || matches!(known, Known::Concluded(_)))
    }

    pub(super) fn candidate_queue(&mut self) -> &mut CandidateQueue {
        &mut self.decisions.shared
    }

    /// Returns the next request on the candidate of the cluster, if the one before is proposed or has ended.
    pub(super) fn next_on_candidate(&mut self, head: &Head) -> Option<LeaderRequest> {
        let current = self.decisions.shared.current().filter(|txid| !head.has_outcome(*txid));
        let is_busy = current
            .is_some_and(|txid| matches!(self.decisions.known.get(&txid), Some(Known::Working)));
        if is_busy { None } else { self.decisions.shared.next() }
    }

    /// Forgets the conclusions for requests below `low`, because their origin has received them.
    fn forget_below(&mut self, txid: TxId, low: u64) {
        let floor = self.decisions.floors.entry((txid.incarnation, txid.boot)).or_default();
        *floor = low.max(*floor);
        let first = TxId { seq: 0, ..txid };
        let end = TxId { seq: low, ..txid };
        let old: Vec<TxId> =
            self.decisions.known.range(first..end).map(|(txid, _)| *txid).collect();
        for txid in old {
            if let Some(Known::Concluded(_)) = self.decisions.known.get(&txid) {
                self.decisions.known.remove(&txid);
            }
        }
    }

    /// Returns whether a commit has waited for a member that has applied the entries up to `applied`
    /// for longer than a lease lasts. Such a member gets no further lease, so that the others need
    /// not wait for it.
    pub(in crate::agent) fn delays_ack(&self, now: Now, applied: LogIndex) -> bool {
        let waits = |ack: &Ack| {
            ack.index > applied && ack.until.ms_since(now.monotonic) <= ACK_TIMEOUT_MS - LEASE_MS
        };
        self.decisions.acks.iter().any(waits)
    }

    /// Returns when the next acknowledgement must be sent even if members are missing. Returns
    /// `None` if no commit waits for one.
    pub(in crate::agent) fn last_ack_due(&self) -> Option<Timestamp> {
        self.decisions.acks.iter().map(|ack| ack.until).min()
    }
}
