//! Forwards pending requests to the leader, and resends them until they have an outcome (PROTOCOL O1).

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::effects::ToPeer;
use crate::agent::errors;
use crate::agent::evaluation::member_views::ChangeView;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::{EvaluationKind, Outcome};
use crate::agent::recovery::takeover::with_takeover_advice;
use crate::agent::request::leader_request::{LeaderRequest, PendingAck, RequestContent};
use crate::agent::request::wire::{Forwarding, LocalRunning, WireRequest, is_too_big};
use crate::agent::role_event::RoleEvent;
use crate::agent::session::SessionRole;
use crate::agent::session::acknowledgement::await_ack;
use crate::agent::session::pending::{PendingRequest, PendingStage};
use crate::agent::tracking::head::ProposalError;
use crate::level::KNOWN_VALIDATORS;
use crate::limits::{ACK_REPORT_MS, NO_LEADER_WAIT_MS, RESEND_LONG_MS, RESEND_MAX_MS};
use crate::logging;
use crate::replication::message::{PeerMessage, RequestAge};
use quorate_model::base::ids::{Term, TxId};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::Timestamp;

impl SessionRole {
    /// Sends a request to the leader, if there is one (PROTOCOL O1).
    pub(super) fn forward_to_leader(&mut self, ctx: &mut AgentContext, txid: TxId) {
        let term = ctx.node.term();
        let leads = ctx.head.state().is_some();
        let leader = ctx.node.leader().filter(|leader| *leader != ctx.parameters.incarnation);
        let is_known = ctx.origin.are_participants_known;
        let is_up = ctx.phase != Phase::Recovering && is_known;
        let Some(pending) = self.pending.get_mut(&txid) else { return };
        if pending.stage != PendingStage::Undecided || !leads && leader.is_none() {
            return;
        }

        if !is_up && !pending.request.content.is_node_up() {
            // The leader does not know this boot yet, or its participants.
            return;
        }

        let is_new = pending.term == Term(0);
        // A follower's information about the disks may be stale, so it lets the leader decide.
        let is_quorum_full = leads && ctx.peers.quorum_full_since.is_some();
        let lacks_space = (is_quorum_full || ctx.node.lacks_space())
            && pending.request.needs_disk_space()
            || is_quorum_full && pending.request.is_command();
        if is_new && lacks_space {
            return self.finish_with_errors(ctx, txid, vec![errors::storage_full()]);
        }

        pending.sent_at = ctx.now.monotonic;
        if leads {
            pending.term = term;
            return ctx.role_events.push(RoleEvent::RequestForLeader(txid));
        }

        let request = pending.request.clone();
        let Some(to) = leader else { unreachable!("another node leads") };
        let forwarding = Forwarding {
            to,
            to_term: term,
            age: age_for_leader(ctx, &request),
            is_first_send: is_new,
            leader_capacity: ctx.peers.settings.capacity_of(to),
        };
        let tree = &ctx.state.running.view(request.view_owner(&ctx.state));
        let here = LocalRunning { revision: ctx.state.revision, tree };
        let steps = Steps::only(ctx.parameters.inline_steps_max);
        match request.to_wire(forwarding, &ctx.schema, here, &steps) {
            Ok(message) => self.send_encoded(ctx, txid, forwarding, message),
            Err(Stopped) => encode_in_background(ctx, forwarding, request),
        }
    }

    /// Sends a request that was encoded in the background. If the leader has changed, the request
    /// is encoded again, because the new leader may need another form.
    pub(in crate::agent) fn on_request_encoded(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        forwarding: Forwarding,
        outcome: Outcome,
    ) {
        // If the evaluation has failed, the request is encoded again at its next resend.
        let Outcome::WireRequest(message) = outcome else { return };
        if let Some(pending) = self.pending.get_mut(&txid) {
            (pending.sent_at, pending.resend_ms) =
                (ctx.now.monotonic, pending.resend_ms.max(RESEND_LONG_MS));
        }

        if ctx.node.leader() == Some(forwarding.to) && ctx.node.term() == forwarding.to_term {
            self.send_encoded(ctx, txid, forwarding, message);
        } else {
            self.forward_to_leader(ctx, txid);
        }
    }

    fn send_encoded(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        forwarding: Forwarding,
        message: WireRequest,
    ) {
        let is_open = |pending: &&mut PendingRequest| pending.stage == PendingStage::Undecided;
        let Some(pending) = self.pending.get_mut(&txid).filter(is_open) else { return };
        // A copy that was sent in the meantime may still be committed.
        let is_new = pending.term == Term(0);
        match message {
            WireRequest::Request(request) if is_new && is_too_big(&request) => {
                self.finish_with_errors(
                    ctx,
                    txid,
                    vec![errors::not_proposed(&ProposalError::TooBig)],
                );
            }
            WireRequest::Request(request) => {
                pending.term = forwarding.to_term;
                let conditions = &pending.request.conditions;
                let message = match pending.request.view.clone() {
                    view if conditions.exemption.is_some()
                        && ctx.state.level >= KNOWN_VALIDATORS =>
                    {
                        PeerMessage::ExemptRequest(Box::new(conditions.clone()), view, request)
                    }
                    view if !conditions.is_empty() => {
                        let on_data = (conditions.etags.clone(), conditions.contents.clone());
                        PeerMessage::ConditionalRequest(on_data, view, request)
                    }
                    Some(member) => PeerMessage::RequestForView(member, request),
                    None => PeerMessage::Request(request),
                };
                ctx.effects.sends.push(ToPeer { to: forwarding.to, message });
            }
            WireRequest::Errors(errors) if is_new || pending.request.test_only => {
                self.finish_with_errors(ctx, txid, errors)
            }
            WireRequest::Errors(_) | WireRequest::Nothing => {}
        }
    }

    /// Sends all requests without an outcome again, for example because the leader, its term or the
    /// connection to it is new.
    pub(in crate::agent) fn forward_all(&mut self, ctx: &mut AgentContext) {
        let open: Vec<TxId> = self.pending.keys().copied().collect();
        for txid in open {
            match self.pending.get(&txid).map(|pending| pending.stage) {
                Some(PendingStage::Undecided) => self.forward_to_leader(ctx, txid),
                Some(PendingStage::Applied(index, until)) => {
                    await_ack(ctx, PendingAck { txid, index, deadline: until });
                }
                Some(PendingStage::Unchanged(_)) | None => {}
            }
        }
    }

    /// Resends requests that may be lost. Fails requests that have waited too long for a leader or
    /// for disk space.
    pub(in crate::agent) fn retry_or_expire_pending(&mut self, ctx: &mut AgentContext) {
        self.start_ack_timers(ctx);

        let now = ctx.now.monotonic;
        let full_since = ctx.node.lacks_space().then_some(Timestamp::default());
        let full_since = full_since.or(ctx.peers.quorum_full_since);
        let blocked_since = ctx.leaderless_since.or(full_since);
        let has_idempotency_key =
            |pending: &PendingRequest| pending.request.header.transaction.is_some();
        let has_timed_out = |pending: &PendingRequest| {
            blocked_since.is_some_and(|since| {
                now.ms_since(since.max(pending.created_at)) >= NO_LEADER_WAIT_MS
            })
        };
        let is_due = |pending: &PendingRequest| match pending.stage {
            PendingStage::Undecided => {
                has_timed_out(pending) || now.ms_since(pending.sent_at) >= pending.resend_ms
            }
            PendingStage::Applied(_, until) => now >= until,
            PendingStage::Unchanged(_) => full_since.is_some() && has_timed_out(pending),
        };
        let due: Vec<TxId> =
            self.pending.iter().filter(|(_, own)| is_due(own)).map(|(txid, _)| *txid).collect();
        for txid in due {
            let Some(pending) = self.pending.get_mut(&txid) else {
                unreachable!("a timeout ends no other request")
            };
            match pending.stage {
                PendingStage::Undecided | PendingStage::Unchanged(_)
                    if has_timed_out(pending) && pending.reply.is_some() =>
                {
                    let error = match pending.term {
                        // With an idempotency key, an earlier attempt may still be committed.
                        Term(0) if full_since.is_some() && !has_idempotency_key(pending) => {
                            errors::storage_full()
                        }
                        Term(0) if full_since.is_some() => errors::outcome_unknown(txid),
                        Term(0) => with_takeover_advice(
                            errors::no_leader(),
                            ctx.pair.pair_state().as_ref(),
                        ),
                        _ => errors::outcome_unknown(txid),
                    };
                    if pending.term != Term(0) {
                        self.abandon(ctx, txid);
                    }
                    self.finish_with_errors(ctx, txid, vec![error]);
                }
                PendingStage::Undecided if now.ms_since(pending.sent_at) >= pending.resend_ms => {
                    // Set the time even if there is no leader, so that the next attempt does not
                    // follow at once.
                    pending.sent_at = now;
                    if pending.request.may_be_long() {
                        pending.resend_ms = pending.resend_ms.saturating_mul(2).min(RESEND_MAX_MS);
                    }
                    self.forward_to_leader(ctx, txid);
                }
                PendingStage::Applied(_, until) if now >= until.plus_ms(ACK_REPORT_MS) => {
                    self.on_ack_report(ctx, txid, None);
                }
                PendingStage::Undecided
                | PendingStage::Unchanged(_)
                | PendingStage::Applied(..) => {}
            }
        }

        self.close_abandoned(ctx);
    }

    /// Returns when the next pending request must be resent or times out.
    pub(in crate::agent) fn pending_due(&self, ctx: &AgentContext) -> Option<Timestamp> {
        let is_standalone = ctx.peers.is_standalone;
        let due = |pending: &PendingRequest| match pending.stage {
            // In a cluster of one, a request that is in the log cannot get lost. A request that the
            // leader has postponed is sent again.
            PendingStage::Undecided
                if is_standalone && matches!(pending.request.content, RequestContent::Logged) =>
            {
                None
            }
            PendingStage::Undecided => Some(pending.sent_at.plus_ms(pending.resend_ms)),
            PendingStage::Applied(_, until) => Some(until.plus_ms(ACK_REPORT_MS)),
            PendingStage::Unchanged(_) => None,
        };
        let closing = self.abandoned_request.as_ref().map(|it| it.retry_at);
        self.pending.values().filter_map(due).chain(closing).min()
    }
}

/// Encodes a large request for the leader in the background, unless that is in progress.
fn encode_in_background(ctx: &mut AgentContext, forwarding: Forwarding, request: LeaderRequest) {
    let txid = request.txid();
    let is_same = |purpose: &EvaluationPurpose| matches!(purpose, EvaluationPurpose::EncodeRequest { txid: known, .. } if *known == txid);
    if ctx.evaluations.purposes().any(is_same) {
        return;
    }

    logging::debug!(%txid, "encoding a change for the leader on a separate thread");
    let views = ChangeView::new(&ctx.state, request.view_owner(&ctx.state));
    let subject = EvaluationKind::EncodeRequest(Box::new(request), forwarding);
    let evaluation = ctx.evaluation_on(ctx.state.revision, views, subject);
    ctx.evaluate_in_background(EvaluationPurpose::EncodeRequest { txid, forwarding }, evaluation);
}

/// Returns the age of a request in the form for the leader of this term. `at` is the latest
/// time of the leader's clock that this member has received. The leader adds the time since
/// then.
fn age_for_leader(ctx: &AgentContext, request: &LeaderRequest) -> RequestAge {
    let at = ctx.peers.leader_clock_in(ctx.node.term()).unwrap_or_default();
    RequestAge { at, ..request.age_at(ctx.now.monotonic) }
}
