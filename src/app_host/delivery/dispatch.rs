//! Turns the calls of the agent into events for the records. This runs on the thread of the agent, so it
//! only compares pointers, and never waits for a hook.

use super::converted_copy::TrialRecord;
use super::mailbox::Mailbox;
use super::receipts::Receipt;
use super::record::ApplicationRecord;
use super::registry::{KnownApplication, Registry, RegistryState};
use crate::app_protocol::attach::{Attach, ChangePhase};
use crate::app_protocol::delivery::{DeliveryWarning, Event, FullConfig, NewRevision, Version};
use crate::runtime::lock;
use quorate_cluster::agent::input::Input;
use quorate_model::api::hook::{
    CallId, Hook, HookAnswer, HookCall, ParticipantId, ProposedChange, RoleCommand, RoleStep,
};
use quorate_model::base::ids::Revision;
use quorate_model::state::view::ApplicationPresence;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;
use std::time::Duration;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::applications::registry";

impl Registry {
    /// Hands a call of the agent to its linked participant or application, or to all applications.
    pub(crate) fn deliver(&self, HookCall { participant, call }: HookCall) {
        let mut state = lock(&self.state);
        if participant < ParticipantId::FIRST_CONNECTION {
            return state.call_linked(participant, call);
        }

        match call {
            Hook::Start { revision, tree, stale: is_stale, .. } => {
                state.start(&FullConfig { revision, tree, is_stale });
                self.signals.progress.notify_waiters();
                self.signals.changed.notify_one();
            }
            Hook::Commit { revision, change, bytes } => {
                state.commit(revision, change, bytes);
                if state.records().next().is_some() {
                    self.signals.progress.notify_waiters();
                }
            }
            call => {
                if let Some(mailbox) = state.connected.get(&participant) {
                    self.call_application(mailbox, call);
                }
            }
        }
    }

    /// Records that the node has caught up with its cluster.
    pub(super) fn mark_caught_up(&self) {
        let mut state = lock(&self.state);
        state.newest.iter_mut().for_each(|newest| newest.is_stale = false);
        for record in state.records() {
            record.handle(Event::CaughtUp);
        }
    }

    fn call_application(&self, mailbox: &Mailbox, call: Hook) {
        let validation = |phase, call, change| {
            let agree = || self.inputs.try_send(Input::HookAnswer(call, HookAnswer::Yes)).is_ok();
            mailbox.add_validation(phase, call, change, agree);
        };

        let record = &mailbox.record;
        match call {
            Hook::Rewrite { id, change } => validation(ChangePhase::Amend, id, change),
            Hook::Validate { id, change } => validation(ChangePhase::Validate, id, change),
            Hook::Prepare { id, change } => validation(ChangePhase::Prepare, id, change),
            Hook::Abort { call_id: of } => drop(record.handle(Event::Aborted(of))),
            Hook::Decided { call_id: of } => drop(record.handle(Event::Decided(of))),
            Hook::Validating => drop(record.handle(Event::Admitted)),
            Hook::Late { call_id: of } => record_late(record, of),
            Hook::Refused => record.update(|status| status.refusals += 1),
            Hook::Role(order) => give_order(record, order),
            // All applications get these together.
            Hook::Start { .. } | Hook::Commit { .. } => {}
        }
    }
}

impl RegistryState {
    fn call_linked(&mut self, id: ParticipantId, call: Hook) {
        let Some((record, deadline)) = self.linked.get(&id) else { return };
        let validation =
            |phase, call, change| Event::Validation { phase, call, change: Box::new(change) };

        let event = match call {
            Hook::Start { id, revision, tree, stale: is_stale } => {
                let content = FullConfig { revision, tree, is_stale };
                Event::FullConfig { content, call: Some(id), is_concerned: true }
            }
            Hook::Commit { revision, change, bytes } => {
                let client = change.session.and_then(|session| self.requests.get_mut(&session));
                let receipts = client.map(Option::get_or_insert_default);
                if let Some((receipts, deadline)) = receipts.zip(*deadline) {
                    receipts.push(Receipt::new(record, revision, deadline));
                }
                Event::Committed(NewRevision::new(revision, Arc::new(change), bytes))
            }
            Hook::Rewrite { id, change } => validation(ChangePhase::Amend, id, change),
            Hook::Validate { id, change } => validation(ChangePhase::Validate, id, change),
            Hook::Prepare { id, change } => validation(ChangePhase::Prepare, id, change),
            Hook::Abort { call_id: of } => Event::Aborted(of),
            Hook::Decided { call_id: of } => Event::Decided(of),
            // Only applications get these.
            Hook::Validating | Hook::Late { .. } | Hook::Refused | Hook::Role(_) => return,
        };
        record.handle(event);
    }

    fn start(&mut self, content: &FullConfig) {
        let before = self.newest.replace(content.clone());
        for KnownApplication { record, attach, mailbox, .. } in self.known.values() {
            let differs = |(attach, before): (&Attach, &FullConfig)| {
                needs_commit(attach, [&before.tree, &content.tree])
            };
            let is_concerned =
                mailbox.is_some() || attach.as_deref().zip(before.as_ref()).is_some_and(differs);
            record.handle(Event::FullConfig { content: content.clone(), call: None, is_concerned });
        }
    }

    fn commit(&mut self, revision: Revision, change: ProposedChange, bytes: u64) {
        let is_stale = self.newest.as_ref().is_some_and(|newest| newest.is_stale);
        self.newest = Some(FullConfig { revision, tree: change.after.clone(), is_stale });

        let request = change.session.and_then(|session| self.requests.get_mut(&session));
        // The confirmation of a confirmed commit changes nothing, so it counts as a repetition.
        let is_new = |_: &_| !change.before.root.known_equal(&change.after.root);
        let mut receipts = request.filter(is_new).map(Option::get_or_insert_default);

        // The linked participants that it concerns have got it already.
        let version = || Version { revision, tree: change.after.clone() };
        for (record, _) in self.linked.values() {
            record.handle(Event::Unrelated { version: version(), bytes });
        }
        if self.known.is_empty() {
            return;
        }

        let change = Arc::new(change);
        for KnownApplication { record, attach, mailbox, trial } in self.known.values() {
            let before_after = [&change.before, &change.after];
            if let Some(trial) = trial {
                await_copy(trial, revision, &change, receipts.as_deref_mut());
            }

            let Some(attach) = attach.as_deref().filter(|it| needs_commit(it, before_after)) else {
                let version = Version { revision, tree: change.after.clone() };
                record.handle(Event::Unrelated { version, bytes });
                continue;
            };

            let mut new = NewRevision::new(revision, Arc::clone(&change), bytes);
            new.is_own = mailbox.as_ref().is_some_and(|mailbox| mailbox.is_own(&change));
            let is_awaited = attach.is_awaited && !new.is_own && trial.is_none();
            if let Some(all) = receipts.as_deref_mut().filter(|_| is_awaited) {
                all.push(Receipt::new(record, revision, Duration::from_millis(attach.deadline_ms)));
            }

            let warning = record.handle(Event::Committed(new));
            if warning == Some(DeliveryWarning::TooFarBehind) {
                tracing::warn!(
                    target: LOG_TARGET,
                    application = attach.name,
                    "an application is too far behind, sending the whole configuration instead"
                );
            }
        }
    }
}

fn needs_commit(attach: &Attach, [before, after]: [&Tree; 2]) -> bool {
    attach.has(ChangePhase::Commit) && attach.may_be_concerned(before, after)
}

/// Records a revision that an application on trial gets with the next converted copy.
fn await_copy(
    TrialRecord { record, attach, .. }: &TrialRecord,
    revision: Revision,
    ProposedChange { before, after, .. }: &ProposedChange,
    receipts: Option<&mut Vec<Receipt>>,
) {
    if !attach.trial.as_ref().is_some_and(|trial| trial.may_be_concerned(before, after)) {
        return;
    }

    record.handle(Event::ConversionPending(revision));
    if let Some(all) = receipts.filter(|_| attach.is_awaited) {
        all.push(Receipt::new(record, revision, Duration::from_millis(attach.deadline_ms)));
    }
}

fn give_order(record: &ApplicationRecord, order: RoleCommand) {
    let (application, term) = (&record.name, order.term.0);
    match order.step {
        RoleStep::Standby => {
            tracing::info!(target: LOG_TARGET, application, term, "application is standby");
            record.set_presence(ApplicationPresence::Standby);
        }
        RoleStep::Activate { .. } => {
            tracing::info!(target: LOG_TARGET, application, term, "application is active");
            record.set_presence(ApplicationPresence::Starting);
        }
        RoleStep::Repeat => tracing::warn!(
            target: LOG_TARGET,
            application,
            "another member may have changed the hardware, sending the whole configuration again"
        ),
        RoleStep::Extend(_) => {}
    }
    record.handle(Event::Role(order));
}

fn record_late(record: &ApplicationRecord, call: CallId) {
    record.count_missed_deadline();
    record.set_last_error(
        if record.handle(Event::ValidationLate(call)) == Some(DeliveryWarning::NotSentYet) {
            "missed the deadline of a vote, because it had not answered an earlier request"
        } else {
            "missed the deadline of a vote"
        },
    );
    record.set_presence(ApplicationPresence::Late);
}
