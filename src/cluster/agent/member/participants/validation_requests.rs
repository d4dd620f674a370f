//! Accepts the leader's validation requests for the participants of this member, and sends the
//! verdicts (PROTOCOL M1). The leader's own participants are handled in the same way.

use crate::agent::context::AgentContext;
use crate::agent::effects::ToPeer;
use crate::agent::member::MemberRole;
use crate::agent::member::participants::{Validation, ValidationStage};
use crate::agent::request::validation::{ReceivedValidation, ValidationId, ValidationRequest};
use crate::limits::{PREPARE_LEASE_MS, TX_QUEUE_MAX};
use crate::logging;
use crate::replication::message::{PeerMessage, Prepare, PrepareKind, Verdict};
use crate::replication::required_validators::RequiredValidators;
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::Incarnation;
use quorate_model::datastore::running::Running;
use std::collections::VecDeque;

impl MemberRole {
    /// Handles a validation request from the leader.
    pub(in crate::agent) fn on_validation_request(
        &mut self,
        ctx: &mut AgentContext,
        received: ReceivedValidation,
    ) {
        if self.is_early(ctx, &received) {
            if ctx.node.lacks_space() {
                // The base cannot arrive. The leader would go on after its timeout anyway (PROTOCOL M5).
                let policy = received.scope.policy;
                let verdict = default_verdict(policy, received.prepare.kind, "its disk is full");
                return send_verdict(ctx, received.leader, received.id(), verdict);
            }
            let early = &mut self.participants.early_requests;
            if early.len() >= TX_QUEUE_MAX {
                early.pop_front();
            }
            return early.push_back(received);
        }
        let (leader, id) = (received.leader, received.id());
        match self.resolve_request(ctx, received) {
            Ok(request) => self.begin_validation(ctx, leader, request),
            Err(verdict) => send_verdict(ctx, leader, id, verdict),
        }
    }

    /// Retries the requests that wait for their base revision, and admits the validators that wait
    /// for their registration. Call it after an entry or a snapshot is applied.
    pub(in crate::agent) fn retry_early_requests(&mut self, ctx: &mut AgentContext) {
        for received in std::mem::take(&mut self.participants.early_requests) {
            self.on_validation_request(ctx, received);
        }
        self.advance_validations(ctx);
    }

    /// Returns whether the base revision of the change has yet to be applied here.
    fn is_early(&self, ctx: &AgentContext, received: &ReceivedValidation) -> bool {
        let early = &self.participants.early_requests;
        let is_queued = |parent| early.iter().rev().any(|it| it.slot() == parent);
        received.prepare.term >= ctx.node.term()
            && ctx.state.revision < received.prepare.base
            && received.parent_slot().is_none_or(is_queued)
    }

    /// Returns the request with the data before and after the change, or the verdict if the
    /// participants cannot validate it.
    fn resolve_request(
        &self,
        ctx: &AgentContext,
        received: ReceivedValidation,
    ) -> Result<ValidationRequest, Verdict> {
        let running = self.base_of(ctx, &received).ok_or(Verdict::Stale)?;
        let is_stacked = received.parent_slot().is_some();
        let ReceivedValidation { prepare, scope, deadline: due, result, member, .. } = received;
        let Prepare { term, slot, base, base_digest, diff, user, session, kind, .. } = *prepare;
        if running.digest(&ctx.schema) != base_digest {
            return Err(if is_stacked {
                Verdict::Stale
            } else {
                verdict_on_digest_mismatch(ctx, kind)
            });
        }
        let result = match result {
            Some(result) => result,
            None => running
                .changed(&member, &diff, &ctx.schema, ctx.rules.local_owner())
                .map_err(|reason| Verdict::Refused { participant: String::new(), reason })?,
        };
        let is_current =
            base == ctx.state.revision && !is_stacked && !self.local_data.is_provisional();
        let before = match &self.participants.delivered_config {
            Some(delivered) if is_current => delivered.tree.clone(),
            Some(_) | None => running.view(ctx.own_name()),
        };
        let after = result.view(ctx.own_name());
        Ok(ValidationRequest {
            term,
            slot,
            before,
            after,
            result,
            user,
            session,
            kind,
            scope,
            deadline: due,
        })
    }

    /// Returns the data on which a change is based, unless they are unknown or out of date for its
    /// validators.
    fn base_of<'a>(
        &'a self,
        ctx: &'a AgentContext,
        received: &ReceivedValidation,
    ) -> Option<&'a Running> {
        let participants = &self.participants;
        let Prepare { term, base, .. } = *received.prepare;
        if term < ctx.node.term() {
            return None;
        }
        if let Some(parent) =
            received.parent_slot().and_then(|parent| participants.validations.get(&parent))
        {
            return Some(&parent.request.result);
        }
        let running = &ctx.state.running;
        if base == ctx.state.revision {
            return Some(running);
        }
        let validators = &received.scope.validators;
        let is_same = |kept: &&Running| {
            participants.is_same_for(validators, &kept.view(ctx.own_name()), &ctx.own_view())
        };
        ctx.state.running_at(base).filter(is_same)
    }

    /// Starts a validation by the participants of this member. They abort what they have prepared
    /// before, unless the change is stacked on it.
    pub(in crate::agent) fn begin_validation(
        &mut self,
        ctx: &mut AgentContext,
        leader: Incarnation,
        request: ValidationRequest,
    ) {
        let (id, slot) = (request.id(), (request.term, request.slot));
        let validations = &self.participants.validations;
        if let Some(known) = validations.get(&slot).filter(|known| known.request.id() == id) {
            if known.stage == ValidationStage::Accepted {
                send_verdict(ctx, leader, id, known.accept_verdict(ctx));
            }
            return;
        }
        let validators = request.scope.validators.clone();
        let is_ordered = ctx.rules.hold(Rule::VotesInOrder);
        let conflicts = |it: &Validation| {
            let other = (it.request.term, it.request.slot);
            let is_below = request.parent_slot().is_some_and(|it| other.0 == it.0 && other <= it);
            // The leader has restarted it. The `SlotAbort` can be lost, and the validators can differ.
            let is_repeated = it.request.scope.txid == request.scope.txid;
            other == slot
                || !is_below
                    && (is_repeated
                        || is_ordered
                            && it.validators.iter().any(|validator| validators.contains(validator)))
        };
        if validations.iter().any(|(other, it)| *other > slot && conflicts(it)) {
            return;
        }
        self.withdraw_all(ctx, conflicts);
        let validation = Validation {
            leader,
            request,
            validators,
            stage: ValidationStage::NotStarted,
            required_validators: RequiredValidators::default(),
            queued_calls: VecDeque::new(),
            open_call: None,
            prepare_calls: Vec::new(),
            lease_end: ctx.now.monotonic.plus_ms(PREPARE_LEASE_MS),
        };
        self.participants.validations.insert(slot, validation);
        self.advance_validations(ctx);
    }
}

/// Returns the verdict of a member whose data differ from those of the leader.
///
/// The participants cannot validate data that they do not have. When the change is in the log, all
/// members can see whether this member or the leader has the wrong data (PROTOCOL F36). So this
/// member accepts, to get the change into the log. It refuses if the policy requires the agreement
/// of every member, or if the change is only validated and never gets into the log.
fn verdict_on_digest_mismatch(ctx: &AgentContext, kind: PrepareKind) -> Verdict {
    let reason = "this member has other data than the leader";
    logging::error!(
        revision = ctx.state.revision.0,
        reason,
        "this member could not ask its participants about a change; the policy of the cluster \
         determines whether it is committed without them"
    );
    default_verdict(ctx.state.policy, kind, reason)
}

/// Sends the verdict of this member to the leader, which may be this member.
pub(in crate::agent::member) fn send_verdict(
    ctx: &mut AgentContext,
    to: Incarnation,
    request: ValidationId,
    verdict: Verdict,
) {
    if to == ctx.parameters.incarnation {
        return ctx.own_verdicts.push_back((request, verdict));
    }
    let ValidationId { term, slot, kind } = request;
    let message = PeerMessage::Verdict { term, slot, kind, verdict };
    ctx.effects.sends.push(ToPeer { to, message });
}

/// Returns the verdict of a member that cannot call its participants, for this reason.
fn default_verdict(policy: Policy, kind: PrepareKind, reason: &str) -> Verdict {
    if policy == Policy::FullySynchronous || kind == PrepareKind::Validate {
        Verdict::Refused { participant: String::new(), reason: reason.to_owned() }
    } else {
        Verdict::Accepted
    }
}
