//! Decides when the validation of a change begins (PROTOCOL L13).
//!
//! A change without validators is decided at once. A change that has no validator in common with an
//! open slot gets a slot of its own. A change with the same validators as an open slot is stacked
//! on it: it is evaluated on the result of that slot. Every other change waits for its validators.

use crate::agent::context::AgentContext;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::Attempt;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::leader::changes::evaluation_input::reevaluation;
use crate::agent::leader::changes::preconditions::has_space_for;
use crate::agent::leader::proposals::decision_state;
use crate::agent::leader::validation::validators::ValidatorSet;
use crate::agent::leader::validation::{
    BlockedRequest, Slot, SlotStage, ValidationEnd, Validations,
};
use crate::agent::request::leader_request::LeaderRequest;
use crate::limits::{VALIDATIONS_OVERTAKEN_MAX, VALIDATIONS_STACKED_MAX};
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::Steps;
use std::sync::Arc;

/// The result of scheduling a change that has validators.
pub(in crate::agent::leader) enum Placement {
    /// Its validation has begun, and may have ended at once.
    Opened(Option<ValidationEnd>),
    /// It must wait for its validators.
    Blocked(Box<BlockedRequest>),
}

/// The position of a change among the open slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SlotPosition {
    Free,
    /// On top of the slot with this number.
    StackedOn(u64),
    Blocked,
}

impl Validations {
    /// Begins the validation of a change, unless it must wait for its validators.
    pub(in crate::agent::leader) fn open_or_block(
        &mut self,
        ctx: &mut AgentContext,
        mut attempt: Attempt,
        evaluated: Arc<EvaluatedChange>,
        validators: Arc<ValidatorSet>,
    ) -> Placement {
        match self.fair_position(ctx, &attempt, &validators) {
            SlotPosition::Free => {
                let slot = Slot::new(attempt, evaluated, validators, None);
                return Placement::Opened(self.open_slot(ctx, slot));
            }
            SlotPosition::StackedOn(below) => {
                match self.evaluate_on_slot(ctx, &attempt.request, below) {
                    Some(stacked) => {
                        self.open_stacked(ctx, attempt, stacked, below);
                        return Placement::Opened(None);
                    }
                    None => attempt.may_stack = false,
                }
            }
            SlotPosition::Blocked => {}
        }

        attempt.earlier = attempt.ran_in_background().then_some(evaluated);
        Placement::Blocked(Box::new(BlockedRequest { attempt, validators: Some(validators) }))
    }

    /// Returns a change as it is on the newest open slot, and the number of this slot, if it
    /// belongs there. Most changes have the same validators as the one before, so this spares them
    /// the evaluation on the head.
    pub(in crate::agent::leader) fn evaluate_on_newest_stack(
        &self,
        ctx: &AgentContext,
        attempt: &Attempt,
    ) -> Option<(Arc<EvaluatedChange>, u64)> {
        let (&number, top) = self.slots.last_key_value()?;
        // With this policy, `validate_or_propose` also looks for participants that are starting.
        let is_strict = ctx.head.state()?.policy == Policy::FullySynchronous;
        if is_strict
            || self.fair_position(ctx, attempt, &top.validators) != SlotPosition::StackedOn(number)
        {
            return None;
        }

        let stacked = self.evaluate_on_slot(ctx, &attempt.request, number)?;
        has_space_for(ctx, &attempt.request, &stacked, None).then_some((stacked, number))
    }

    /// Begins the validation of a change that was evaluated on the result of the slot `below`.
    pub(in crate::agent::leader) fn open_stacked(
        &mut self,
        ctx: &mut AgentContext,
        attempt: Attempt,
        stacked: Arc<EvaluatedChange>,
        below: u64,
    ) {
        let validators = Arc::clone(&self.slot(below).validators);
        let end = self.open_slot(ctx, Slot::new(attempt, stacked, validators, Some(below)));
        assert!(end.is_none(), "a stacked vote ends after the one below it");
    }

    /// Returns the position of a change, which must not overtake the requests that wait for its validators.
    fn fair_position(
        &self,
        ctx: &AgentContext,
        attempt: &Attempt,
        validators: &ValidatorSet,
    ) -> SlotPosition {
        let is_behind = !attempt.has_waited && self.has_blocked_on(validators);
        if is_behind { SlotPosition::Blocked } else { self.position_for(ctx, attempt, validators) }
    }

    fn position_for(
        &self,
        ctx: &AgentContext,
        attempt: &Attempt,
        validators: &ValidatorSet,
    ) -> SlotPosition {
        let top =
            self.slots.iter().rev().find(|(_, slot)| !slot.validators.is_disjoint(validators));
        let Some((number, top)) = top.filter(|_| ctx.rules.hold(Rule::VotesInOrder)) else {
            return SlotPosition::Free;
        };
        // A linked participant without a pipeline prepares one change at a time. Amending may add validators.
        let may_stack =
            validators.iter().all(|validator| validator.is_application() && !validator.rewrites)
                && attempt.may_stack
                && attempt.times_overtaken < VALIDATIONS_OVERTAKEN_MAX
                && !attempt.ran_in_background()
                && !attempt.request.test_only
                && !top.attempt.request.test_only
                && matches!(top.stage, SlotStage::Verdicts { .. })
                && *top.validators == *validators;
        if may_stack && self.may_stack_on(ctx, top) {
            SlotPosition::StackedOn(*number)
        } else {
            SlotPosition::Blocked
        }
    }

    /// Returns whether a stack may grow. It may not if other changes were decided since it began,
    /// because its data would never include them.
    fn may_stack_on(&self, ctx: &AgentContext, top: &Slot) -> bool {
        let height = self.stack_height(top);
        let below = u64::try_from(height.saturating_sub(1)).unwrap_or(u64::MAX);
        let expected = decision_state(ctx).map(|head| head.revision.0.saturating_add(below));
        height < VALIDATIONS_STACKED_MAX && expected == Some(top.evaluated.base.0)
    }

    /// Evaluates a change on the result of an open slot. Returns `None` unless it is valid there
    /// and has the same validators. Errors are not reported, because that slot may be refused.
    fn evaluate_on_slot(
        &self,
        ctx: &AgentContext,
        request: &LeaderRequest,
        below: u64,
    ) -> Option<Arc<EvaluatedChange>> {
        let below = self.slot(below);
        let (below, validators) = (&below.evaluated, &below.validators);
        let mut evaluation = reevaluation(ctx, request, None)?;
        evaluation.base = Revision(below.base.0.saturating_add(1));
        evaluation.views.running = below.result.clone();
        evaluation.before = evaluation.views.view();
        if below.result.layout().is_none() || below.views.member == ctx.parameters.name {
            evaluation.indexes.own = below.index.clone()?;
        }

        let steps = Steps::only(ctx.parameters.inline_steps_max);
        let Ok(Outcome::Change(stacked)) = evaluation.run(&steps) else { return None };
        let is_same = self.validators(ctx, &stacked.difference.paths) == **validators;
        is_same.then_some(stacked)
    }

    /// Returns whether a blocked request may go on. The queue contains only the blocked requests
    /// before it.
    pub(in crate::agent::leader) fn may_resume(
        &self,
        ctx: &AgentContext,
        BlockedRequest { attempt, validators }: &BlockedRequest,
    ) -> bool {
        let is_free = |validators: &Arc<ValidatorSet>| {
            !self.has_blocked_on(validators)
                && self.position_for(ctx, attempt, validators) != SlotPosition::Blocked
        };
        !self.is_exclusive() && validators.as_ref().map_or(self.is_idle(), is_free)
    }
}
