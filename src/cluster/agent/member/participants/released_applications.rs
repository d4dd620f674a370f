//! The applications of this member that an operator has released: their failures block no change,
//! until they have shown that they work again (PROTOCOL L21).

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::member::participants::applications::ApplicationStatus;
use crate::agent::member::participants::{SlotId, Validation};
use crate::level::KNOWN_VALIDATORS;
use crate::limits::{PROBATION_MS, TX_QUEUE_MAX};
use crate::replication::state::validators::ValidatorUpdate;
use crate::rules::Rule;
use quorate_model::base::ids::TxId;
use quorate_model::base::time::Timestamp;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// The recent failures of the participants of this member.
#[derive(Default)]
pub(in crate::agent::member) struct ParticipantFailures {
    /// The linked participants whose last call has timed out, by their numbers.
    pub(in crate::agent::member) timed_out_linked: BTreeSet<u32>,
    /// The changes at which a released participant has crashed or hung, with its name, oldest first.
    fatal_changes: VecDeque<(TxId, String)>,
}

impl MemberRole {
    /// Skips a released participant that has already failed at this change. Returns whether it is skipped.
    pub(in crate::agent::member) fn skip_if_released(
        &mut self,
        ctx: &AgentContext,
        slot: SlotId,
        validator: u32,
    ) -> bool {
        let participants = &mut self.participants;
        if !ctx.is_released_here(participants.name_of(validator)) {
            return false;
        }

        let name = participants.name_of(validator).to_owned();
        let Some(validation) = participants.validations.get_mut(&slot) else { return false };
        let txid = validation.request.scope.txid;
        let mut fatal_changes = participants.failures.fatal_changes.iter();
        let is_fatal = fatal_changes.any(|(fatal, failed)| *fatal == txid && *failed == name);

        // The leader reports each released participant that is not listed as present, even a linked one.
        let is_linked = participants.linked.iter().any(|linked| linked.number() == validator);
        if is_fatal {
            validation.required_validators.consulted.remove(&name);
        } else if is_linked {
            validation.required_validators.consulted.insert(name);
        }
        is_fatal
    }

    /// Makes the leader repeat the validations at which a released participant has failed. They
    /// then skip it.
    pub(in crate::agent::member) fn retry_without_released(
        &mut self,
        ctx: &mut AgentContext,
        validator: u32,
    ) {
        let name = self.participants.name_of(validator).to_owned();
        let waits = |validation: &Validation| {
            validation.open_call.is_some_and(|call| call.validator == validator)
        };

        // The participant has not seen the changes after the oldest one.
        let oldest = self.participants.validations.values().find(|validation| waits(validation));
        let txid = oldest.map(|validation| validation.request.scope.txid);

        let fatal_changes = &mut self.participants.failures.fatal_changes;
        if fatal_changes.len() >= TX_QUEUE_MAX {
            fatal_changes.pop_front();
        }
        fatal_changes.extend(txid.map(|txid| (txid, name)));
        self.withdraw_all(ctx, waits);
    }

    /// Drops locally released validators once they work again, or the log lists them as released.
    pub(in crate::agent) fn reinstate_recovered(&self, ctx: &mut AgentContext) {
        let unlogged = ctx.parameters.validators.released_validators.iter();
        let is_over = |name: &&String| {
            self.has_recovered(ctx, name)
                || ctx
                    .state
                    .validators
                    .on_member(ctx.parameters.incarnation)
                    .released
                    .contains_key(*name)
        };
        for name in Vec::from_iter(unlogged.filter(is_over).cloned()) {
            Arc::make_mut(&mut ctx.parameters.validators).released_validators.remove(&name);
            ctx.view_is_stale = true;
        }
    }

    /// Returns the changes to this member's validators that are not in the log yet.
    pub(in crate::agent) fn validator_update(&self, ctx: &AgentContext) -> Option<ValidatorUpdate> {
        if ctx.state.level < KNOWN_VALIDATORS {
            return None;
        }

        let own = &ctx.parameters.validators;
        let logged = ctx.state.validators.on_member(ctx.parameters.incarnation);
        let names = own.registered.keys().chain(logged.registered.keys());
        let differing =
            names.filter(|name| own.registered.get(*name) != logged.registered.get(*name));
        let differing = BTreeSet::from_iter(differing).into_iter();
        let ended = logged.released.iter().filter(|(name, _)| self.has_recovered(ctx, name));

        let update = ValidatorUpdate {
            registered: differing
                .map(|name| (name.clone(), own.registered.get(name).cloned()))
                .collect(),
            released: own.released_validators.iter().cloned().collect(),
            ended_releases: ended.map(|(name, release)| (name.clone(), *release)).collect(),
        };
        (update != ValidatorUpdate::default()).then_some(update)
    }

    /// Returns when the next released application has worked for long enough to be reinstated.
    pub(in crate::agent) fn probation_end_due(
        &self,
        ctx: &AgentContext,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let attached = self.participants.applications.attached.values();
        let released =
            attached.filter(|application| ctx.is_released_here(&application.registration.name));
        let ends = released
            .filter_map(|application| Some(application.on_probation_since?.plus_ms(PROBATION_MS)));
        ends.filter(|end| *end > now).min()
    }

    /// Returns whether a released application can be reinstated.
    fn has_recovered(&self, ctx: &AgentContext, name: &str) -> bool {
        if !ctx.rules.hold(Rule::ReleaseEnds) {
            return false;
        }

        let participants = &self.participants;
        if let Some(linked) = participants.linked.iter().find(|linked| linked.name == name) {
            return participants.has_started(linked.id)
                && !participants.failures.timed_out_linked.contains(&linked.number());
        }

        let applications = &participants.applications;
        let mut connected = applications
            .attached
            .values()
            .filter(|application| application.status != ApplicationStatus::Disconnected);
        let Some(attached) = connected.find(|application| application.registration.name == name)
        else {
            let is_required = applications.required.values().any(|(required, _)| required == name);
            return !is_required && !ctx.parameters.validators.registered.contains_key(name);
        };

        let is_over = |since: Timestamp| ctx.now.monotonic.ms_since(since) >= PROBATION_MS;
        match attached.status {
            ApplicationStatus::Validating => attached.on_probation_since.is_none_or(is_over),
            // It cannot validate here, so the instance on the active member decides.
            ApplicationStatus::Standby => {
                let leader = ctx.node.leader().and_then(|leader| ctx.state.member(leader));
                leader.is_some_and(|leader| {
                    ctx.state.validators.can_release(leader, name)
                        && !ctx.is_released(&ctx.state, leader.incarnation, name)
                })
            }
            ApplicationStatus::Joining
            | ApplicationStatus::TimedOut
            | ApplicationStatus::Disconnected
            | ApplicationStatus::OtherModels => false,
        }
    }
}
