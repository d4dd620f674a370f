//! Lets a change wait for an absent validator, and then refuses it (PROTOCOL L19).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::evaluation::purpose::Attempt;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::changes::missing_validators::MissingValidators;
use crate::agent::leader::validation::BlockedRequest;
use crate::limits::TX_QUEUE_MAX;
use crate::replication::message::ValidatorStatus;
use quorate_model::base::ids::{SessionKey, TxId};
use quorate_model::base::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The validators that were found absent in this term, and the changes that wait for them.
#[derive(Default)]
pub(in crate::agent::leader) struct ValidatorWaits {
    /// The end of the wait for each validator. After it, changes are refused at once.
    deadlines: BTreeMap<String, Timestamp>,
    waiting: Vec<WaitingChange>,
}

struct WaitingChange {
    attempt: Attempt,
    missing: MissingValidators,
    deadline: Timestamp,
}

impl ValidatorWaits {
    /// Returns when the next change is refused.
    pub(in crate::agent::leader) fn deadline(&self) -> Option<Timestamp> {
        self.waiting.iter().map(|change| change.deadline).min()
    }

    /// Ends the wait for the validators that have given a verdict.
    pub(in crate::agent::leader) fn mark_present(&mut self, present: &BTreeSet<String>) {
        self.deadlines.retain(|name, _| !present.contains(name));
    }

    /// Removes the changes of a session, and returns their ids.
    pub(in crate::agent::leader) fn drop_changes_of(&mut self, session: SessionKey) -> Vec<TxId> {
        let is_of_session =
            |change: &mut WaitingChange| change.attempt.request.session() == Some(session);
        self.waiting
            .extract_if(.., is_of_session)
            .map(|change| change.attempt.request.txid())
            .collect()
    }
}

impl LeaderRole {
    /// Lets a change wait for these validators, or refuses it if their time is over.
    pub(in crate::agent::leader) fn await_validators(
        &mut self,
        ctx: &mut AgentContext,
        mut attempt: Attempt,
        missing: MissingValidators,
    ) {
        let now = ctx.now.monotonic;
        let waits = &mut self.term_state.validator_waits;

        // A validator that restarts in a loop must not hold a change for ever.
        let longest_ms = missing.values().copied().max().unwrap_or_default();
        let mut until = *attempt.validator_deadline.get_or_insert(now.plus_ms(longest_ms));
        for (name, deadline_ms) in &missing {
            let awaited = waits.deadlines.entry(name.clone());
            until = until.min(*awaited.or_insert(now.plus_ms(*deadline_ms)));
        }

        if until <= now || waits.waiting.len() >= TX_QUEUE_MAX {
            let error = errors::validators_missing(missing.keys());
            return self.abort(ctx, attempt.request.txid(), vec![error]);
        }
        waits.waiting.push(WaitingChange { attempt, missing, deadline: until });
    }

    /// Refuses the changes whose validators have not returned in time.
    pub(in crate::agent::leader) fn refuse_overdue_changes(&mut self, ctx: &mut AgentContext) {
        let is_overdue = |change: &mut WaitingChange| change.deadline <= ctx.now.monotonic;
        let overdue =
            Vec::from_iter(self.term_state.validator_waits.waiting.extract_if(.., is_overdue));
        for WaitingChange { attempt, missing, .. } in overdue {
            let error = errors::validators_missing(missing.keys());
            self.abort(ctx, attempt.request.txid(), vec![error]);
        }
    }

    /// Handles the status report of a member about one of its validators.
    pub(in crate::agent) fn on_validator_status(
        &mut self,
        ctx: &mut AgentContext,
        ValidatorStatus { name, is_responsive }: ValidatorStatus,
    ) {
        let head = ctx.head.state();
        if !head
            .is_some_and(|head| ctx.validator_instances(head).any(|instance| instance.name == name))
        {
            return;
        }

        let deadlines = &mut self.term_state.validator_waits.deadlines;
        if is_responsive {
            deadlines.remove(&name);
            self.retry_waiting_changes(ctx);
        } else {
            // The validator has just missed its deadline, so later changes do not wait for it.
            deadlines.insert(name, ctx.now.monotonic);
        }
    }

    /// Evaluates the waiting changes again, because a validator may be back, released or withdrawn.
    pub(in crate::agent) fn retry_waiting_changes(&mut self, ctx: &mut AgentContext) {
        let waiting = std::mem::take(&mut self.term_state.validator_waits.waiting);
        if waiting.is_empty() {
            return;
        }

        for WaitingChange { attempt, .. } in waiting {
            self.validations
                .push_blocked(BlockedRequest { attempt, validators: Some(Arc::default()) });
        }
        self.process_queue(ctx);
    }
}
