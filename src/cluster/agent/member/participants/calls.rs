//! Calls the participants of this member, in priority order, for the leader's validation requests
//! (PROTOCOL M1, M7).
//!
//! A stacked change follows its parent call by call. It does not wait for the parent's answers,
//! because an answer takes a round trip through the agent's thread, which also waits for the disk.

use crate::agent::context::AgentContext;
use crate::agent::errors::{APPLICATION_ABSENT, APPLICATION_AWAITS_MODELS, release_advice};
use crate::agent::member::MemberRole;
use crate::agent::member::participants::applications::{ApplicationStatus, is_registered};
use crate::agent::member::participants::validation_requests::send_verdict;
use crate::agent::member::participants::{
    CallKind, LastAnswer, OpenCall, Participants, SlotId, Validation, ValidationStage,
};
use crate::agent::role_event::RoleEvent;
use crate::limits::{PREPARE_LEASE_MS, VALIDATOR_QUICK_MS};
use crate::replication::message::{DetailedRefusal, PrepareKind, Verdict};
use crate::rules::Rule;
use quorate_model::api::hook::{CallId, Hook, HookAnswer, HookCall, ProposedChange};
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Now;
use std::collections::VecDeque;

impl Participants {
    /// Returns the calls that a validation needs, in order.
    fn calls_for(&self, validation: &Validation) -> VecDeque<(CallKind, u32)> {
        let prepare_kind = validation.request.kind;
        let mut calls = Vec::new();
        for &validator in &validation.validators {
            let application = self.applications.attached.get(&validator).map(|it| &it.registration);
            let application = application.map(|it| (it.priority, it.validates, it.prepares));
            let linked = || self.linked(validator).map(|it| (it.priority, true, true));
            let Some((priority, validates, prepares)) = application.or_else(linked) else {
                continue;
            };
            let is_rewrite = matches!(prepare_kind, PrepareKind::Rewrite { .. });
            let kinds = [
                (
                    CallKind::Rewrite,
                    prepare_kind == PrepareKind::Rewrite { participant: validator },
                ),
                (CallKind::Validate, validates && !is_rewrite),
                (CallKind::Prepare, prepares && prepare_kind == PrepareKind::Prepare),
            ];
            let needed = kinds.into_iter().filter(|(_, is_needed)| *is_needed);
            calls.extend(needed.map(|(kind, _)| (kind, priority, validator)));
        }
        calls.sort_unstable();
        calls.into_iter().map(|(kind, _, validator)| (kind, validator)).collect()
    }

    /// Returns whether the next call of a validation, or its verdict if no call is left, must wait
    /// for its parent.
    fn waits_for_parent(&self, validation: &Validation) -> bool {
        let parent =
            self.parent_of(validation).filter(|parent| parent.stage != ValidationStage::Accepted);
        let Some(parent) = parent else { return false };
        validation.queued_calls.front().is_none_or(|call| {
            // Calls for later changes must not delay the first change beyond the leader's timeout.
            let application = self.applications.attached.get(&call.1);
            let is_slow =
                |presence, is_fast: bool| presence == ApplicationStatus::Validating && !is_fast;
            parent.queued_calls.contains(call)
                || application.is_some_and(|it| is_slow(it.status, it.is_fast))
                || self.linked(call.1).is_some()
                    && !self.last_answers.get(&call.1).is_some_and(|it| it.is_fast)
        })
    }

    /// Records the answer to a call, if it was in the pipeline of a linked participant.
    fn record_last_answer(&mut self, now: Now, call: OpenCall) {
        if self.linked(call.validator).is_some_and(|it| it.has_pipeline) {
            let is_fast = now.monotonic.ms_since(self.call_started_at(call)) <= VALIDATOR_QUICK_MS;
            self.last_answers
                .insert(call.validator, LastAnswer { answered_at: now.monotonic, is_fast });
        }
    }
}

impl MemberRole {
    /// Makes all calls that are due, and sends the verdict of each validation that has no call left.
    pub(in crate::agent) fn advance_validations(&mut self, ctx: &mut AgentContext) {
        self.admit_joining_applications(ctx);
        let all = self.participants.validations.iter();
        let idle =
            all.filter(|(_, it)| it.stage != ValidationStage::Accepted && it.open_call.is_none());
        let idle: Vec<SlotId> = idle.map(|(slot, _)| *slot).collect();
        let count = self.participants.validations.len();
        for slot in idle {
            while self.step_validation(ctx, slot) {}
        }
        if self.participants.validations.len() < count {
            // A joining validator may have waited for the end of these validations.
            self.advance_validations(ctx);
        }
    }

    /// Takes the next step of a validation. Returns whether another one may follow at once.
    fn step_validation(&mut self, ctx: &mut AgentContext, slot: SlotId) -> bool {
        let participants = &self.participants;
        let Some(validation) = participants.validations.get(&slot) else { return false };
        if validation.stage == ValidationStage::NotStarted {
            return self.may_begin(ctx, validation)
                && !self.start_activation_wait(ctx, slot)
                && self.begin_calls(ctx, slot);
        }
        if participants.waits_for_parent(validation) {
            return false;
        }
        let Some(validation) = self.participants.validations.get_mut(&slot) else {
            unreachable!("the question was just read")
        };
        if let Some((kind, validator)) = validation.queued_calls.pop_front() {
            return !self.call_validator(ctx, slot, kind, validator)
                && !self.refuse_for_missing(ctx, slot);
        }
        validation.stage = ValidationStage::Accepted;
        validation.lease_end = ctx.now.monotonic.plus_ms(PREPARE_LEASE_MS);
        let (leader, request) = (validation.leader, validation.request.id());
        let verdict = validation.accept_verdict(ctx);
        if request.kind != PrepareKind::Prepare {
            self.participants.validations.remove(&slot);
        }
        send_verdict(ctx, leader, request, verdict);
        false
    }

    /// Returns false if a validator is about to join. A linked validator is still starting, or a
    /// joining application waits for the end of earlier validations.
    fn may_begin(&self, ctx: &AgentContext, validation: &Validation) -> bool {
        let participants = &self.participants;
        let is_joining = |validator: &u32| match participants.applications.attached.get(validator) {
            Some(it) => {
                it.status == ApplicationStatus::Joining
                    && is_registered(ctx, *validator)
                    && ctx.is_log_up_to_date(&it.registration.name)
            }
            None => {
                participants.linked(*validator).is_some_and(|it| !participants.has_started(it.id))
            }
        };
        participants
            .parent_of(validation)
            .is_none_or(|parent| parent.stage != ValidationStage::NotStarted)
            && !validation.validators.iter().any(is_joining)
    }

    fn start_activation_wait(&mut self, ctx: &AgentContext, slot: SlotId) -> bool {
        let Participants { validations, applications, .. } = &mut self.participants;
        validations.get(&slot).is_some_and(|it| {
            it.leader == ctx.parameters.incarnation
                && applications.start_standby_wait(ctx.now, &it.validators)
        })
    }

    /// Queues the calls of a validation. Returns false if the change is refused at once.
    fn begin_calls(&mut self, ctx: &mut AgentContext, slot: SlotId) -> bool {
        let participants = &mut self.participants;
        let calls = participants.validations.get(&slot).map(|it| participants.calls_for(it));
        if let Some((validation, calls)) = participants.validations.get_mut(&slot).zip(calls) {
            (validation.stage, validation.queued_calls) = (ValidationStage::Calling, calls);
            let applications = &participants.applications;
            validation.required_validators.consulted =
                applications.present_among(&validation.validators);
            validation
                .required_validators
                .consulted
                .extend(applications.validating_among(&validation.validators));
        }
        !self.refuse_for_missing(ctx, slot)
    }

    /// Refuses a change if it needs a required application that is absent, and returns true then. The
    /// initial configuration and startup, which have no session, need none.
    fn refuse_for_missing(&mut self, ctx: &mut AgentContext, slot: SlotId) -> bool {
        let participants = &self.participants;
        let Some(Validation { request, leader, .. }) = participants.validations.get(&slot) else {
            unreachable!("only open questions are refused")
        };
        let is_first =
            ctx.state.revision == Revision(0) || ctx.peers.is_standalone && !ctx.is_serving;
        if is_first && request.session.is_none() || !ctx.rules.hold(Rule::RequiredBlocks) {
            return false;
        }

        let mut starting = Vec::new();
        let missing: Vec<_> = participants.applications.missing_required().collect();
        for (name, data) in missing {
            let is_standby = *leader != ctx.parameters.incarnation;
            if ctx.is_released_here(name)
                || self.is_new_learner_without(ctx, name)
                || is_standby && self.is_active_only(ctx, name)
                || !data.is_altered(&ctx.schema, [&request.before, &request.after])
            {
                continue;
            }
            if !self.may_defer_to_others(ctx, name, data, request) {
                let reason = if participants.applications.has_other_models(name) {
                    APPLICATION_AWAITS_MODELS
                } else {
                    APPLICATION_ABSENT
                };
                let verdict =
                    Verdict::Refused { participant: name.clone(), reason: reason.to_owned() };
                self.finish_validation(ctx, slot, verdict);
                return true;
            }
            starting.push(name.clone());
        }

        if let Some(validation) = self.participants.validations.get_mut(&slot) {
            validation.required_validators.starting.extend(starting);
        }
        false
    }

    /// Calls a participant. Returns false if it is absent or skipped.
    fn call_validator(
        &mut self,
        ctx: &mut AgentContext,
        slot: SlotId,
        kind: CallKind,
        validator: u32,
    ) -> bool {
        if self.skip_if_released(ctx, slot, validator) {
            return false;
        }

        let participants = &mut self.participants;
        let id = participants.next_call_id();
        let linked = participants.linked(validator).map(|it| it.id);
        let participant = match participants.applications.attached.get_mut(&validator) {
            Some(application) if application.status == ApplicationStatus::Validating => {
                application.record_call(ctx.now, id);
                Some(application.connection)
            }
            Some(_) | None => linked,
        };
        let Some(validation) = participants.validations.get_mut(&slot) else {
            unreachable!("voters are called only for open questions")
        };
        let Some(participant) = participant else {
            if let Some(gone) = participants.applications.attached.get(&validator) {
                validation.required_validators.consulted.remove(&gone.registration.name);
            }
            return false;
        };
        let request = &validation.request;
        let origin = ctx.state.member(request.scope.txid.incarnation);
        let change = ProposedChange {
            before: request.before.clone(),
            after: request.after.clone(),
            user: request.user.clone(),
            session: request.session,
            is_provisional: false,
            origin: origin.map(|member| member.name.clone()).unwrap_or_default(),
        };
        let call = match kind {
            CallKind::Rewrite => Hook::Rewrite { id, change },
            CallKind::Validate => Hook::Validate { id, change },
            CallKind::Prepare => {
                validation.prepare_calls.push((participant, id));
                Hook::Prepare { id, change }
            }
        };
        validation.open_call = Some(OpenCall { id, validator, made_at: ctx.now.monotonic });
        ctx.effects.hooks.push(HookCall { participant, call });
        true
    }

    /// Handles the answer of a participant.
    pub(in crate::agent) fn on_participant_answer(
        &mut self,
        ctx: &mut AgentContext,
        call: CallId,
        answer: HookAnswer,
    ) {
        let participants = &mut self.participants;
        let answered = participants.validations.iter_mut().find_map(|(slot, validation)| {
            let open = validation.open_call.take_if(|open| open.id == call)?;
            validation.lease_end = ctx.now.monotonic.plus_ms(PREPARE_LEASE_MS);
            Some((*slot, open))
        });
        participants.applications.record_answer(ctx.now, call, answered.map(|_| call));
        if let Some((slot, open @ OpenCall { validator, .. })) = answered {
            participants.record_last_answer(ctx.now, open);
            if participants.failures.timed_out_linked.remove(&validator) {
                ctx.role_events.push(RoleEvent::LinkedRecovered);
            }
            let name = || participants.name_of(validator).to_owned();
            let verdict = match answer {
                HookAnswer::Yes => None,
                HookAnswer::Amend(edit) => Some(Verdict::Amend(edit)),
                HookAnswer::No(reason) => Some(Verdict::Refused { participant: name(), reason }),
                HookAnswer::Refuses { reason, tag, app_tag, path } => {
                    let refusal = DetailedRefusal { participant: name(), reason, app_tag, path };
                    Some(match tag {
                        Some(tag) => Verdict::RefusedWithTag(Box::new(refusal), tag),
                        None => Verdict::RefusedWithDetails(Box::new(refusal)),
                    })
                }
            };
            let application = participants.applications.attached.get(&validator);
            if let Some(it) =
                application.filter(|_| !matches!(verdict, None | Some(Verdict::Amend(_))))
            {
                ctx.effects
                    .hooks
                    .push(HookCall { participant: it.connection, call: Hook::Refused });
            }
            verdict.into_iter().for_each(|verdict| self.finish_validation(ctx, slot, verdict));
        }
        self.advance_validations(ctx);
    }

    /// Handles timeouts. A participant that does not answer in time has refused. If calls for other
    /// changes have used up the time of a validation, or if no decision arrives, the member withdraws.
    pub(in crate::agent) fn expire_calls(&mut self, ctx: &mut AgentContext) {
        let now = ctx.now.monotonic;
        let is_due = |deadline: Option<_>| deadline.is_some_and(|due| now >= due);
        if !is_due(self.participants.deadline()) {
            return;
        }
        self.expire_applications(ctx);
        loop {
            let participants = &self.participants;
            let mut all = participants.validations.iter();
            let Some((&slot, due)) = all.find(|(_, it)| is_due(participants.deadline_of(it)))
            else {
                return self.advance_validations(ctx);
            };
            match due.open_call {
                Some(call @ OpenCall { validator, .. })
                    if is_due(participants.deadline_of_call(call)) =>
                {
                    let waited = participants.linked(validator).map_or(0, |it| it.deadline_ms);
                    self.participants.last_answers.remove(&validator);
                    self.participants.failures.timed_out_linked.insert(validator);
                    self.refuse_on_behalf_of(
                        ctx,
                        validator,
                        &format!("it did not answer within {waited} ms"),
                    );
                }
                Some(_) | None => self.withdraw(ctx, slot),
            }
        }
    }

    /// Refuses, on behalf of this validator, the changes that wait for its answer, unless it is released.
    pub(in crate::agent::member) fn refuse_on_behalf_of(
        &mut self,
        ctx: &mut AgentContext,
        validator: u32,
        reason: &str,
    ) {
        if ctx.is_released_here(self.participants.name_of(validator)) {
            return self.retry_without_released(ctx, validator);
        }

        let (name, mut reason) =
            (self.participants.name_of(validator).to_owned(), reason.to_owned());
        if ctx.blocks_until_released(&ctx.state, &name) {
            reason += &release_advice(&name);
        }

        let waits = |it: &Validation| it.open_call.is_some_and(|call| call.validator == validator);
        while let Some((&slot, _)) = self.participants.validations.iter().find(|(_, it)| waits(it))
        {
            let verdict = Verdict::Refused { participant: name.clone(), reason: reason.clone() };
            self.finish_validation(ctx, slot, verdict);
        }
    }

    /// Aborts a validation and sends its verdict. The leader must repeat the requests stacked on it.
    fn finish_validation(&mut self, ctx: &mut AgentContext, slot: SlotId, verdict: Verdict) {
        let mut verdict = Some(verdict);
        for it in self.abort_validation(ctx, slot).iter().rev() {
            let verdict = verdict.take().unwrap_or(Verdict::Stale);
            send_verdict(ctx, it.leader, it.request.id(), verdict);
        }
    }
}
