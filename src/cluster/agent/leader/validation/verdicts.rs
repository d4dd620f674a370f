//! Collects the verdicts of participants on a change, on this member and on others (PROTOCOL L5,
//! L6, F13 to F17). `scheduling.rs` opens the slot for it, and `closing.rs` closes it.
//!
//! The leader first asks the participants that may amend the change, one after the other in
//! ascending priority. Then it asks all members with participants on the changed paths at the same
//! time.

use crate::agent::context::AgentContext;
use crate::agent::effects::ToPeer;
use crate::agent::errors;
use crate::agent::evaluation::purpose::{Attempt, LeaderPurpose, ValidationPurpose};
use crate::agent::evaluation::queue::queue_full_outcome;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::evaluation::{Evaluation, EvaluationKind, Outcome};
use crate::agent::leader::validation::validators::{Validator, ValidatorSet};
use crate::agent::leader::validation::{
    Participation, Slot, SlotStage, ValidationEnd, Validations,
};
use crate::agent::request::validation::{ReceivedValidation, ValidationId};
use crate::agent::role_event::RoleEvent;
use crate::limits::{
    PREPARE_TIMEOUT_MS, SUSPECT_SILENCE_MS, VALIDATION_MARGIN_MS, VALIDATIONS_OVERTAKEN_MAX,
};
use crate::logging;
use crate::replication::message::{
    DetailedRefusal, PeerMessage, Prepare, PrepareKind, ValidationScope, Verdict,
};
use crate::replication::required_validators::find_without_substitute;
use crate::replication::state::participants::ParticipantKind;
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::{ErrorTag, RequestError};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Slot {
    pub(super) fn new(
        attempt: Attempt,
        evaluated: Arc<EvaluatedChange>,
        validators: Arc<ValidatorSet>,
        parent: Option<u64>,
    ) -> Self {
        Self {
            attempt: attempt.for_slot(),
            evaluated,
            validators,
            parent,
            stage: SlotStage::Amendments { contacted: ValidatorSet::new(), awaited: None },
            amendments: Vec::new(),
            is_evaluating: false,
            contacted_members: BTreeSet::new(),
            required_validators: BTreeMap::new(),
            participation: Participation::default(),
        }
    }
}

impl Validations {
    /// Begins the validation of a change.
    pub(super) fn open_slot(
        &mut self,
        ctx: &mut AgentContext,
        slot: Slot,
    ) -> Option<ValidationEnd> {
        let number = self.last_number.saturating_add(1);
        self.last_number = number;
        if slot.attempt.times_overtaken >= VALIDATIONS_OVERTAKEN_MAX {
            self.exclusive_slot = Some(number);
        }

        let may_rewrite = slot.validators.iter().any(|validator| validator.rewrites);
        self.slots.insert(number, slot);
        if may_rewrite {
            return self.request_next_amendment(ctx, number);
        }

        self.request_verdicts(ctx, number);
        None
    }

    /// Asks the next participants, or ends the validation.
    pub(in crate::agent::leader) fn advance_slot(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
    ) -> Option<ValidationEnd> {
        // The end of another validation may have closed this slot.
        let slot = self.slots.get(&number).filter(|slot| !slot.is_evaluating)?;
        let changed = &slot.evaluated.difference.paths;
        match &slot.stage {
            SlotStage::Amendments { awaited: Some((awaited, _)), .. } => {
                // If the participant is starting again, its member does not answer. Then begin the
                // validation again (PROTOCOL F13).
                if !self.validators(ctx, changed).contains(awaited) {
                    self.restart_slot(ctx, number);
                }
            }
            SlotStage::Amendments { .. } => return self.request_next_amendment(ctx, number),
            SlotStage::Verdicts { missing, .. } => {
                if self.have_validators_changed(ctx, changed, &slot.validators, missing) {
                    self.restart_slot(ctx, number);
                } else if missing.is_empty() && self.may_decide(number) {
                    return self.finish_slot(ctx, number);
                }
            }
            SlotStage::Refused(error) => {
                let error = (**error).clone();
                return Some(self.fail_slot(ctx, number, vec![error]));
            }
        }
        None
    }

    /// Ends a validation that nobody has refused, unless a starting application has no stand-in
    /// (PROTOCOL M8).
    fn finish_slot(&mut self, ctx: &mut AgentContext, number: u64) -> Option<ValidationEnd> {
        let required_validators = &self.slot(number).required_validators;
        let lacking =
            ctx.head.state().and_then(|head| find_without_substitute(required_validators, head));
        let Some((member, name)) = lacking.filter(|_| ctx.rules.hold(Rule::StandInVotes)) else {
            return Some(ValidationEnd::Accepted(number));
        };

        let refusal =
            DetailedRefusal { participant: name.to_owned(), ..errors::APPLICATION_ABSENT.into() };
        self.refuse_slot(ctx, number, member, refusal);
        self.advance_slot(ctx, number)
    }

    /// Asks the next participant that may amend the change. If none is left, requests the verdicts.
    fn request_next_amendment(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
    ) -> Option<ValidationEnd> {
        let slot = self.slot(number);
        // An amendment can concern further validators. Their open validations are restarted.
        let validators = Arc::new(self.validators(ctx, &slot.evaluated.difference.paths));
        let overlapping = self.slot_numbers(|other| !other.validators.is_disjoint(&validators));
        for other_slot in overlapping.into_iter().rev().filter(|other_slot| *other_slot != number) {
            self.restart_slot(ctx, other_slot);
        }

        let slot = self.slot_mut(number);
        slot.validators = validators;
        let SlotStage::Amendments { contacted, awaited: waits_for } = &mut slot.stage else {
            unreachable!("amendments come before the vote")
        };
        let Some(&next) = slot.validators.iter().find(|validator| {
            validator.may_amend(&slot.evaluated) && !contacted.contains(validator)
        }) else {
            if !slot.evaluated.violations.is_empty() {
                return Some(ValidationEnd::Invalid(number));
            }

            // The amendments may have left no validator. Then no verdict would end the validation.
            let has_no_validators = slot.validators.is_empty();
            self.request_verdicts(ctx, number);
            return if has_no_validators { self.advance_slot(ctx, number) } else { None };
        };
        let timeout_ms =
            ctx.head.validation_timeout_ms(next.member).saturating_add(PREPARE_TIMEOUT_MS);
        contacted.insert(next);
        *waits_for = Some((next, ctx.now.monotonic.plus_ms(timeout_ms)));
        let kind = PrepareKind::Rewrite { participant: next.participant };
        self.send_request(ctx, number, next.member, kind);
        None
    }

    fn request_verdicts(&mut self, ctx: &mut AgentContext, number: u64) {
        let height = self.stack_height(self.slot(number));
        let slot = self.slot_mut(number);
        let members: BTreeSet<Incarnation> =
            slot.validators.iter().map(|validator| validator.member).collect();
        let validation_ms =
            members.iter().map(|member| ctx.head.validation_timeout_ms(*member)).max();
        // The validators answer for the changes below this one first.
        let all_ms = validation_ms.unwrap_or(0).saturating_mul(u64::try_from(height).unwrap_or(1));
        let until = ctx.now.monotonic.plus_ms(all_ms.saturating_add(PREPARE_TIMEOUT_MS));
        slot.stage = SlotStage::Verdicts { missing: members.clone(), until };
        let is_test = slot.attempt.request.test_only;
        let kind = if is_test { PrepareKind::Validate } else { PrepareKind::Prepare };
        for member in members {
            self.send_request(ctx, number, member, kind);
        }
    }

    /// Sends a validation request to one member, which may be this one.
    fn send_request(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
        to: Incarnation,
        kind: PrepareKind,
    ) {
        let slot = self.slot_mut(number);
        slot.contacted_members.insert(to);
        let (request, evaluated) = (&slot.attempt.request, &slot.evaluated);
        let is_own = to == ctx.parameters.incarnation;
        let prepare = Box::new(Prepare {
            term: ctx.node.term(),
            slot: number,
            base: evaluated.base,
            base_digest: evaluated.difference.base_digest,
            result_digest: evaluated.difference.result_digest,
            diff: if is_own { Vec::new() } else { evaluated.difference.bytes.clone() },
            user: request.header.user.to_string(),
            session: request.session().map(|session| session.id),
            kind,
        });
        let validators = slot.validators.iter().filter(|validator| validator.member == to);
        let wait_ms = slot.deadline().map_or(0, |until| until.ms_since(ctx.now.monotonic));
        let scope = ValidationScope {
            txid: request.txid(),
            validators: validators.map(|validator| validator.participant).collect(),
            base_slot: slot.parent,
            within_ms: wait_ms.saturating_sub(VALIDATION_MARGIN_MS),
            policy: ctx.state.policy,
        };
        if is_own {
            let (result, arrived) = (
                Some(evaluated.result.clone()),
                ReceivedValidation::new(ctx.now, to, prepare, scope),
            );
            let validation = Box::new(ReceivedValidation { result, ..arrived });
            return ctx.role_events.push(RoleEvent::ValidationRequested(validation));
        }

        let message = if evaluated.result.layout().is_some() {
            PeerMessage::PrepareForView(evaluated.views.member.clone(), prepare, Box::new(scope))
        } else {
            PeerMessage::ScopedPrepare(prepare, Box::new(scope))
        };
        ctx.effects.sends.push(ToPeer { to, message });
    }

    /// Records the verdict of the participants of a member. Returns whether a slot may move on now.
    pub(in crate::agent::leader) fn record_verdict(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
        ValidationId { term, slot: number, kind }: ValidationId,
        verdict: Verdict,
    ) -> bool {
        let leads = ctx.leading_term() == Some(term);
        let slot = self.slots.get_mut(&number);
        let Some(slot) = slot.filter(|_| leads) else { return false };
        let expected = match (&mut slot.stage, kind) {
            (
                SlotStage::Amendments { awaited: waits_for, .. },
                PrepareKind::Rewrite { participant },
            ) => {
                let is_awaited = |awaited: &Validator| {
                    (awaited.member, awaited.participant) == (member, participant)
                };
                waits_for.take_if(|(awaited, _)| is_awaited(awaited)).is_some()
            }
            // A member can withdraw its verdict.
            (SlotStage::Verdicts { missing, .. }, PrepareKind::Validate | PrepareKind::Prepare) => {
                missing.remove(&member) || verdict == Verdict::Stale
            }
            (
                SlotStage::Amendments { .. } | SlotStage::Verdicts { .. } | SlotStage::Refused(_),
                _,
            ) => false,
        };
        if let PrepareKind::Rewrite { participant } = kind
            && expected
        {
            slot.participation.amended.extend(amender_name(ctx, (member, participant), &verdict));
        }

        match verdict {
            _ if !expected => return false,
            Verdict::AcceptedWith(_) if matches!(kind, PrepareKind::Rewrite { .. }) => {}
            Verdict::Accepted if slot.deadline().is_some() || slot.parent.is_some() => {
                return false;
            }
            Verdict::Accepted => {}
            Verdict::AcceptedWith(required) => {
                slot.participation.validated.extend(required.consulted.iter().cloned());
                slot.required_validators.insert(member, required);
                if slot.deadline().is_some() || slot.parent.is_some() {
                    return false;
                }
            }
            Verdict::Amend(edit) if matches!(kind, PrepareKind::Rewrite { .. }) => {
                self.apply_amendment(ctx, number, member, edit);
            }
            Verdict::Amend(_) => self.refuse_slot(ctx, number, member, "it amended a vote".into()),
            Verdict::Stale => {
                slot.attempt.may_stack = false;
                self.restart_slot(ctx, number);
            }
            Verdict::Refused { participant, reason } => {
                let refusal = DetailedRefusal { participant, reason, app_tag: None, path: None };
                self.refuse_slot(ctx, number, member, refusal);
            }
            Verdict::RefusedWithDetails(refusal) => self.refuse_slot(ctx, number, member, *refusal),
            Verdict::RefusedWithTag(..) if !ctx.rules.hold(Rule::TaggedIsNo) => {}
            Verdict::RefusedWithTag(refusal, tag) => {
                self.refuse_slot(ctx, number, member, *refusal);
                if let Some(Slot { stage: SlotStage::Refused(error), .. }) =
                    self.slots.get_mut(&number)
                {
                    error.tag = ErrorTag::from_application_tag(&tag);
                }
            }
        }
        true
    }

    fn apply_amendment(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
        member: Incarnation,
        edit: Edit,
    ) {
        let slot = self.slot_mut(number);
        slot.is_evaluating = true;
        slot.amendments.push(Arc::new(edit));
        let evaluated = Arc::clone(&slot.evaluated);
        let kind = EvaluationKind::Amendment {
            after: evaluated.after.clone(),
            change: slot.attempt.request.content.clone(),
            amendments: slot.amendments.clone(),
        };
        let evaluation = Evaluation {
            is_amendable: !evaluated.violations.is_empty(),
            ..ctx.evaluation_on(evaluated.base, evaluated.views.clone(), kind)
        };
        match evaluation.run(&Steps::only(ctx.parameters.inline_steps_max)) {
            Ok(outcome) => self.on_amendment_evaluated(ctx, number, member, outcome),
            Err(Stopped) => {
                let purpose = ValidationPurpose::Amendment { slot: number, member };
                if self
                    .start_evaluation(ctx, LeaderPurpose::Validation(purpose), evaluation)
                    .is_err()
                {
                    self.on_amendment_evaluated(ctx, number, member, queue_full_outcome());
                }
            }
        }
    }

    /// Handles the result of evaluating an amendment to the change in a slot.
    pub(in crate::agent::leader) fn on_amendment_evaluated(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
        member: Incarnation,
        outcome: Outcome,
    ) {
        let slot = self.slot_mut(number);
        slot.is_evaluating = false;
        let (earlier, owner) = (&slot.evaluated.result, &slot.evaluated.views.member);
        match outcome {
            Outcome::Change(amended)
                if ctx.state.name_of(member) != owner
                    && amended.result.local(owner) != earlier.local(owner) =>
            {
                let reason = format!("its amendment would change the node-local data of {owner}");
                self.refuse_slot(ctx, number, member, reason.as_str().into());
            }
            Outcome::Change(evaluated) => slot.evaluated = evaluated,
            Outcome::Errors(errors) => {
                let reason = format!("its amendment cannot be made: {}", join_messages(&errors));
                self.refuse_slot(ctx, number, member, reason.as_str().into());
            }
            Outcome::Candidate(..)
            | Outcome::WireRequest(_)
            | Outcome::DecodedRequest(_)
            | Outcome::DecodedEntry(_) => unreachable!("a change leads to a change or to errors"),
        }
    }

    /// Restarts the validations that wait for this member. The connection to the member is new or
    /// lost, so the request or the verdict may be lost too.
    pub(in crate::agent::leader) fn restart_waiting_for(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
    ) {
        let waiting = self.slot_numbers(|slot| match &slot.stage {
            SlotStage::Amendments { awaited: waits_for, .. } => {
                waits_for.is_some_and(|(awaited, _)| awaited.member == member)
            }
            SlotStage::Verdicts { missing, .. } => missing.contains(&member),
            SlotStage::Refused(_) => false,
        });
        waiting.into_iter().rev().for_each(|number| self.restart_slot(ctx, number));
    }

    /// With `fully-synchronous`, a missing verdict counts as a refusal. Otherwise the change goes
    /// on if a majority of Raft's voters has accepted or was not asked (PROTOCOL F17). But it does
    /// not bypass the required application of a live member that is merely late (M7).
    pub(in crate::agent::leader) fn on_slot_timeout(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
    ) {
        let slot = self.slot_mut(number);
        match &mut slot.stage {
            SlotStage::Amendments { awaited: waits_for, .. } => {
                if let Some((validator, _)) = waits_for.take() {
                    self.refuse_slot(
                        ctx,
                        number,
                        validator.member,
                        "it did not answer in time".into(),
                    );
                }
            }
            SlotStage::Verdicts { missing, .. } => {
                let silent = std::mem::take(missing);
                let conf = ctx.node.conf_state();
                let strict = ctx.state.policy == Policy::FullySynchronous;
                let is_alive = |member| {
                    let last_seen = ctx.peers.last_seen_at(member);
                    last_seen.is_some_and(|at| ctx.now.monotonic.ms_since(at) < SUSPECT_SILENCE_MS)
                };
                let required = slot
                    .validators
                    .iter()
                    .filter(|validator| validator.kind == ParticipantKind::RequiredApplication);
                let mut needed = required
                    .map(|validator| validator.member)
                    .filter(|member| is_alive(*member))
                    .chain([ctx.parameters.incarnation]);
                let needed = needed.find(|member| silent.contains(member));
                if !strict && needed.is_none() && conf.is_majority(|voter| !silent.contains(&voter))
                {
                    let names =
                        silent.iter().filter_map(|member| Some(&*ctx.state.member(*member)?.name));
                    logging::warn!(
                        silent = names.collect::<Vec<_>>().join(", "),
                        "some members did not answer in time whether their applications accept a \
                         change; it is committed, because a majority has accepted it"
                    );
                } else if let Some(member) = needed.or(silent.first().copied()) {
                    self.refuse_slot(ctx, number, member, "it did not vote in time".into());
                }
            }
            SlotStage::Refused(_) => {}
        }
    }

    /// Records a refusal. The changes on top of the slot are validated again.
    fn refuse_slot(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
        member: Incarnation,
        why: DetailedRefusal,
    ) {
        let member = ctx.head.state().and_then(|head| head.member(member));
        let member = member.map_or("", |member| &member.name);
        let mut error = errors::participant_refused(member, &why.participant, &why.reason);
        let is_absent =
            [errors::APPLICATION_ABSENT, errors::APPLICATION_AWAITS_MODELS].contains(&&*why.reason);
        if is_absent && ctx.blocks_until_released(&ctx.state, &why.participant) {
            error.message += &errors::release_advice(&why.participant);
        }
        error.app_tag = why.app_tag.or(error.app_tag);
        error.path = why.path;
        self.restart_stacked(ctx, number);
        let slot = self.slot_mut(number);
        slot.stage = SlotStage::Refused(Box::new(error));
        let contacted = std::mem::take(&mut slot.contacted_members);
        self.abort_prepared(ctx, number, &contacted);
    }
}

/// Returns the name of the participant that was asked for amendments, if the answer is its own.
fn amender_name(
    ctx: &AgentContext,
    (member, number): (Incarnation, u32),
    verdict: &Verdict,
) -> Option<String> {
    let participants = &ctx.head.state()?.member(member)?.participants;
    let name = &participants.iter().find(|participant| participant.number == number)?.name;
    let has_answered = matches!(verdict, Verdict::Amend(_))
        || matches!(verdict, Verdict::AcceptedWith(required) if required.consulted.contains(name));
    has_answered.then(|| name.clone())
}

fn join_messages(errors: &[RequestError]) -> String {
    let texts: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
    texts.join("; ")
}
