//! The participants of this member, and the changes that they validate. `validation_requests.rs`
//! accepts the leader's requests, and `participants/calls.rs` calls the participants. This file tells the
//! participants whether a change was committed or aborted (PROTOCOL N1).

pub(super) mod active_only;
pub(super) mod applications;
pub(super) mod calls;
pub(super) mod missing_applications;
pub(super) mod released_applications;
pub(super) mod validation_requests;

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::member::participants::applications::Applications;
use crate::agent::member::participants::released_applications::ParticipantFailures;
use crate::agent::member::participants::validation_requests::send_verdict;
use crate::agent::member::startup::DeliveredConfig;
use crate::agent::request::validation::{
    ReceivedValidation, RequiredPaths, ValidationRequest, changed_paths, paths_overlap,
};
use crate::limits::{PREPARE_LEASE_MS, PREPARE_TIMEOUT_MS};
use crate::replication::message::{PrepareKind, Verdict};
use crate::replication::required_validators::RequiredValidators;
use crate::replication::state::participants::{ParticipantKind, RegisteredParticipant};
use crate::rules::Rule;
use quorate_model::api::hook::{CallId, Hook, HookCall, ParticipantId, ProposedChange};
use quorate_model::base::ids::{Incarnation, Revision, Term, TxId};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::running::Running;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::{KeyPath, Tree};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// The participants of this member.
///
/// Invariant: the `validations` that have a validator in common are stacked, each on the one before
/// it.
pub(in crate::agent) struct Participants {
    pub(super) linked: Vec<LocalParticipant>,
    /// The latest answer of each participant with a pipeline, by its number.
    pub(super) last_answers: BTreeMap<u32, LastAnswer>,
    pub(super) applications: Applications,
    pub(super) failures: ParticipantFailures,
    /// `None` until the participants have received the configuration.
    pub(in crate::agent) delivered_config: Option<DeliveredConfig>,
    pub(super) validations: BTreeMap<SlotId, Validation>,
    /// The validation requests whose base revision is not applied here yet, oldest first.
    pub(super) early_requests: VecDeque<ReceivedValidation>,
    next_call_id: u64,
}

/// The term of a leader, and the number of one of its slots.
pub(super) type SlotId = (Term, u64);

/// A participant that is linked into the agent.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LocalParticipant {
    pub id: ParticipantId,
    pub name: String,
    /// Schema nodes. Changes at, below or above them concern the participant. If the list is empty,
    /// every change does.
    pub paths: Vec<Vec<NodeId>>,
    /// Participants with a lower priority are called first.
    pub priority: i32,
    pub deadline_ms: u64,
    pub rewrites: bool,
    /// True if it can have prepared several changes at once. Then it does not rewrite.
    #[serde(default)]
    pub has_pipeline: bool,
}

impl LocalParticipant {
    /// Returns its number in the log and in validation requests.
    pub(super) fn number(&self) -> u32 {
        self.kind().first_number().saturating_add(self.id.0)
    }

    fn kind(&self) -> ParticipantKind {
        if self.has_pipeline { ParticipantKind::Pipelined } else { ParticipantKind::Linked }
    }
}

/// The latest answer of a linked participant with a pipeline.
#[derive(Clone, Copy)]
pub(super) struct LastAnswer {
    pub(super) answered_at: Timestamp,
    /// True if the answer was fast enough that calls for several changes may be queued.
    pub(super) is_fast: bool,
}

/// A change that the participants are validating, or that they have prepared and that waits for the
/// decision.
pub(super) struct Validation {
    pub(super) leader: Incarnation,
    pub(super) request: ValidationRequest,
    /// The numbers of the participants that the change concerns.
    pub(super) validators: Vec<u32>,
    pub(super) stage: ValidationStage,
    pub(super) required_validators: RequiredValidators,
    pub(super) queued_calls: VecDeque<(CallKind, u32)>,
    pub(super) open_call: Option<OpenCall>,
    /// The calls of `Prepare`, including an unanswered one.
    pub(super) prepare_calls: Vec<(ParticipantId, CallId)>,
    /// The time at which a prepared change is aborted if no decision arrives.
    pub(super) lease_end: Timestamp,
}

impl Validation {
    /// Returns the verdict after all participants have accepted the change.
    pub(super) fn accept_verdict(&self, ctx: &AgentContext) -> Verdict {
        // A leader of an older release would mistake this list for that of the final validation.
        let is_rewrite = matches!(self.request.kind, PrepareKind::Rewrite { .. });
        if is_rewrite && !ctx.tracks_validators(&ctx.state)
            || self.required_validators == RequiredValidators::default()
        {
            return Verdict::Accepted;
        }
        Verdict::AcceptedWith(self.required_validators.clone())
    }
}

/// The progress of a validation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValidationStage {
    /// A validator is about to join, and the validation waits for it.
    NotStarted,
    Calling,
    Accepted,
}

/// The kind of a call to a participant during validation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CallKind {
    Rewrite,
    Validate,
    Prepare,
}

/// A call that a participant has not answered yet.
#[derive(Clone, Copy)]
pub(super) struct OpenCall {
    pub(super) id: CallId,
    pub(super) validator: u32,
    pub(super) made_at: Timestamp,
}

impl Participants {
    pub(in crate::agent) fn new(
        mut linked: Vec<LocalParticipant>,
        required: Vec<(String, RequiredPaths)>,
    ) -> Self {
        linked.sort_by_key(|participant| (participant.priority, participant.id));
        let applications = Applications::new(required);
        let (validations, early_requests) = (BTreeMap::new(), VecDeque::new());
        let last_answers = BTreeMap::new();
        Self {
            linked,
            last_answers,
            applications,
            failures: ParticipantFailures::default(),
            delivered_config: None,
            validations,
            early_requests,
            next_call_id: 1,
        }
    }

    /// Returns when the next call, prepared change or registration times out.
    pub(in crate::agent) fn deadline(&self) -> Option<Timestamp> {
        let validation_deadlines = self.validations.values().filter_map(|it| self.deadline_of(it));
        validation_deadlines.chain(self.applications.deadline()).min()
    }

    /// Returns when a validation times out. A stacked one lasts as long as its parent.
    pub(super) fn deadline_of(&self, validation: &Validation) -> Option<Timestamp> {
        let due = validation.request.deadline;
        if validation.stage != ValidationStage::Accepted {
            let call_deadline = validation.open_call.and_then(|call| self.deadline_of_call(call));
            return Some(call_deadline.map_or(due, |until| until.min(due)));
        }
        // The lease lasts at least as long as the leader may wait for other members.
        let lease = validation.lease_end.max(due.plus_ms(PREPARE_TIMEOUT_MS));
        match validation.open_call {
            Some(call) => self.deadline_of_call(call),
            None => self.parent_of(validation).is_none().then_some(lease),
        }
    }

    /// Returns when a call to a linked participant times out. `Applications` watches the other calls.
    pub(super) fn deadline_of_call(&self, call: OpenCall) -> Option<Timestamp> {
        Some(self.call_started_at(call).plus_ms(self.linked(call.validator)?.deadline_ms))
    }

    /// Returns when the timeout of a call began. In a pipeline, it waits for the calls before it.
    pub(super) fn call_started_at(&self, call: OpenCall) -> Timestamp {
        self.last_answers
            .get(&call.validator)
            .map_or(call.made_at, |it| it.answered_at.max(call.made_at))
    }

    /// Returns the undecided validation on whose result this one is based.
    pub(super) fn parent_of(&self, validation: &Validation) -> Option<&Validation> {
        self.validations.get(&validation.request.parent_slot()?)
    }

    pub(super) fn linked(&self, number: u32) -> Option<&LocalParticipant> {
        self.linked.iter().find(|participant| participant.number() == number)
    }

    fn with_pipeline(&self, id: ParticipantId) -> Option<&LocalParticipant> {
        self.linked.iter().find(|it| it.id == id && it.has_pipeline)
    }

    /// Returns all linked participants, in the order in which they are called.
    pub(in crate::agent) fn ids(&self) -> Vec<ParticipantId> {
        self.linked.iter().map(|participant| participant.id).collect()
    }

    /// Returns the name of the participant with this number, for log lines and errors.
    pub(in crate::agent) fn name_of(&self, number: u32) -> &str {
        match self.applications.attached.get(&number) {
            Some(application) => &application.registration.name,
            None => self.linked(number).map_or("", |known| &known.name),
        }
    }

    /// Returns the name of a linked participant.
    pub(super) fn name_of_linked(&self, id: ParticipantId) -> &str {
        self.linked.iter().find(|it| it.id == id).map_or("", |it| &it.name)
    }

    /// Returns the id for the next call.
    pub(super) fn next_call_id(&mut self) -> CallId {
        let id = CallId(self.next_call_id);
        self.next_call_id = id.0.saturating_add(1);
        id
    }

    /// Returns whether a linked participant has processed the full configuration.
    pub(super) fn has_started(&self, id: ParticipantId) -> bool {
        self.delivered_config.as_ref().is_some_and(|delivered| delivered.has_started(id))
    }

    /// Returns whether an undecided validation that concerns this validator has started.
    pub(super) fn has_started_validation(&self, validator: u32) -> bool {
        let mut all = self.validations.values();
        all.any(|it| it.stage != ValidationStage::NotStarted && it.validators.contains(&validator))
    }

    /// Lets validations continue without the answers of this validator.
    pub(super) fn forget_calls_to(&mut self, validator: u32) {
        for validation in self.validations.values_mut() {
            validation.open_call.take_if(|call| call.validator == validator);
        }
    }

    /// Returns the numbers of the participants that changes at these paths concern.
    pub(super) fn affected_at(&self, changed: &[KeyPath]) -> Vec<u32> {
        let linked = self.linked.iter().map(|it| (it.number(), &*it.paths));
        let all = linked.chain(self.applications.paths());
        all.filter(|(_, paths)| paths_overlap(paths, changed)).map(|(number, _)| number).collect()
    }

    /// Returns the numbers of the participants that a change concerns. If none of them has paths, the
    /// trees need not be compared.
    fn affected_by(&self, ProposedChange { before, after, .. }: &ProposedChange) -> Vec<u32> {
        let is_unfiltered = self.linked.iter().all(|it| it.paths.is_empty())
            && self.applications.paths().all(|(_, paths)| paths.is_empty());
        if is_unfiltered && before.root.known_different(&after.root) {
            return self.affected_at(&[KeyPath(Vec::new())]);
        }
        self.affected_at(&changed_paths(before, after))
    }

    /// Returns whether two trees are equal at all paths that these validators subscribe to.
    pub(super) fn is_same_for(&self, validators: &[u32], one: &Tree, other: &Tree) -> bool {
        one == other
            || !self
                .affected_at(&changed_paths(one, other))
                .iter()
                .any(|it| validators.contains(it))
    }

    /// Returns the data after the change of this transaction, if its validation is open.
    pub(super) fn validated_running(&self, txid: TxId) -> Option<&Running> {
        let mut requests = self.validations.values().map(|it| &it.request);
        let request = requests.find(|it| it.scope.txid == txid);
        request.map(|it| &it.result)
    }

    /// Returns the validation that has led to a revision with the content `after`.
    fn validation_for(&self, txid: Option<TxId>, after: &Tree) -> Option<SlotId> {
        let is_match = |it: &Validation| {
            Some(it.request.scope.txid) == txid
                && it.request.kind == PrepareKind::Prepare
                && self.parent_of(it).is_none()
                && self.is_same_for(&it.validators, &it.request.after, after)
        };
        self.validations.iter().find(|(_, it)| is_match(it)).map(|(slot, _)| *slot)
    }

    /// Returns the unanswered call of `Validate` to an application or into a pipeline. If its
    /// change is aborted, this call must be aborted, because it would delay the next validation.
    fn open_validate_call(&self, validation: &Validation) -> Option<(ParticipantId, CallId)> {
        let call = validation.open_call?;
        let application = self.applications.attached.get(&call.validator).map(|it| it.connection);
        let linked = self.linked(call.validator).filter(|it| it.has_pipeline).map(|it| it.id);
        let is_prepare = validation.prepare_calls.iter().any(|(_, id)| *id == call.id);
        application.or(linked).filter(|_| !is_prepare).map(|validator| (validator, call.id))
    }

    /// Returns the validation that is stacked on this one.
    fn stacked_on(&self, slot: SlotId) -> Option<SlotId> {
        let mut later = self.validations.range(slot..);
        later.find(|(_, it)| it.request.parent_slot() == Some(slot)).map(|(above, _)| *above)
    }
}

impl MemberRole {
    /// Returns the registrations of the participants in the form for the log. The linked ones come
    /// first.
    pub(in crate::agent) fn registered_participants(
        &self,
        ctx: &AgentContext,
    ) -> Vec<RegisteredParticipant> {
        let participants = &self.participants;
        let text = |nodes: &Vec<NodeId>| {
            let steps =
                nodes.iter().map(|node| InstanceStep { node: *node, selector: Selector::None });
            quorate_model::yang::path_text::print(&ctx.schema, &InstancePath(steps.collect()))
        };
        let record = |kind, number: u32, name: &str, paths: &[Vec<NodeId>]| RegisteredParticipant {
            number,
            kind,
            name: name.to_owned(),
            paths: paths.iter().map(text).collect(),
            priority: 0,
            deadline_ms: 0,
            rewrites: false,
            has_started: true,
        };
        let linked = participants.linked.iter().map(|it| RegisteredParticipant {
            priority: it.priority,
            deadline_ms: it.deadline_ms,
            rewrites: it.rewrites,
            has_started: participants.has_started(it.id),
            ..record(it.kind(), it.number(), &it.name, &it.paths)
        });
        let Applications { required, attached, .. } = &participants.applications;
        let required = required.iter().map(|(number, (name, data))| {
            record(ParticipantKind::RequiredApplication, *number, name, &data.watched_paths)
        });
        let validators = attached.iter().filter(|(_, it)| it.is_validator()).map(|(number, it)| {
            let it = &it.registration;
            let (priority, deadline_ms) = (it.priority, it.deadline_ms);
            RegisteredParticipant {
                priority,
                deadline_ms,
                rewrites: it.rewrites,
                ..record(ParticipantKind::Application, *number, &it.name, &it.paths)
            }
        });
        linked.chain(required).chain(validators).collect()
    }

    /// Handles a validation that the leader has aborted.
    pub(in crate::agent) fn on_slot_aborted(
        &mut self,
        ctx: &mut AgentContext,
        term: Term,
        slot: u64,
    ) {
        self.participants.early_requests.retain(|it| it.slot() != (term, slot));
        self.abort_validation(ctx, (term, slot));
        self.advance_validations(ctx);
    }

    /// Aborts a validation and those that are stacked on it, newest first. Returns them in this
    /// order.
    pub(super) fn abort_validation(
        &mut self,
        ctx: &mut AgentContext,
        slot: SlotId,
    ) -> Vec<Validation> {
        let participants = &mut self.participants;
        let mut stack: Vec<SlotId> =
            std::iter::successors(Some(slot), |slot| participants.stacked_on(*slot)).collect();
        if ctx.rules.hold(Rule::NewestAbortsFirst) {
            stack.reverse();
        }
        let released: Vec<Validation> =
            stack.iter().filter_map(|slot| participants.validations.remove(slot)).collect();
        for it in &released {
            let calls = participants
                .open_validate_call(it)
                .into_iter()
                .chain(it.prepare_calls.iter().copied());
            let abort =
                |(participant, call_id)| HookCall { participant, call: Hook::Abort { call_id } };
            ctx.effects.hooks.extend(calls.map(abort));
        }
        released
    }

    /// Aborts a validation although the leader has not ended it, and tells the leader to repeat
    /// its request.
    pub(super) fn withdraw(&mut self, ctx: &mut AgentContext, slot: SlotId) {
        for it in self.abort_validation(ctx, slot).iter().rev() {
            send_verdict(ctx, it.leader, it.request.id(), Verdict::Stale);
        }
    }

    /// Withdraws from the validations for which `is_void` returns true.
    pub(super) fn withdraw_all(
        &mut self,
        ctx: &mut AgentContext,
        is_void: impl Fn(&Validation) -> bool,
    ) {
        let all = self.participants.validations.iter();
        let void: Vec<SlotId> = all.filter(|(_, it)| is_void(it)).map(|(slot, _)| *slot).collect();
        void.into_iter().for_each(|slot| self.withdraw(ctx, slot));
    }

    /// Aborts what was prepared for a leader of an earlier term, because an entry of `term` is
    /// applied. No decision of the earlier leader can follow (PROTOCOL M1, S5).
    pub(in crate::agent) fn abort_prepared_before(&mut self, ctx: &mut AgentContext, term: Term) {
        while let Some(&slot) = self.participants.validations.keys().next()
            && slot.0 < term
            && ctx.rules.hold(Rule::PreparedEnds)
        {
            self.on_slot_aborted(ctx, slot.0, slot.1);
        }
    }

    /// Aborts everything that the participants have prepared.
    pub(in crate::agent) fn abort_prepared(&mut self, ctx: &mut AgentContext) {
        while let Some(&slot) = self.participants.validations.keys().next() {
            self.abort_validation(ctx, slot);
        }
    }

    /// Notifies the participants that a new revision concerns, in priority order. Before that,
    /// those that have prepared another change abort it (PROTOCOL N1).
    pub(super) fn notify_participants(
        &mut self,
        ctx: &mut AgentContext,
        txid: Option<TxId>,
        mut change: ProposedChange,
    ) {
        if let Some(delivered) = &mut self.participants.delivered_config {
            change.before = delivered.replace(&change.after);
        }
        let participants = &self.participants;
        // The participants validated against running, but they use a provisional change.
        let is_provisional = self.local_data.is_provisional();
        let validation_slot =
            participants.validation_for(txid, &change.after).filter(|_| !is_provisional);
        let overtakes = validation_slot.is_none() && !participants.validations.is_empty();
        let mut affected = Vec::new();
        if overtakes || !participants.linked.is_empty() {
            affected = participants.affected_by(&change);
        }
        match validation_slot {
            Some(slot) => self.on_validation_committed(ctx, slot, &mut affected),
            None => self.withdraw_all(ctx, |it| {
                Some(it.request.scope.txid) == txid
                    || it.validators.iter().any(|validator| affected.contains(validator))
            }),
        }
        self.deliver_commit(ctx, affected, change);
    }

    /// Delivers a change that creates no revision. The participants abort what they have prepared.
    pub(super) fn notify_unlogged_change(
        &mut self,
        ctx: &mut AgentContext,
        mut change: ProposedChange,
    ) {
        self.withdraw_all(ctx, |_| true);
        let Some(delivered) = &mut self.participants.delivered_config else { return };
        change.before = std::mem::replace(&mut delivered.tree, change.after.clone());
        let affected = self.participants.affected_by(&change);
        self.deliver_commit(ctx, affected, change);
    }

    fn deliver_commit(&self, ctx: &mut AgentContext, affected: Vec<u32>, change: ProposedChange) {
        let participants = &self.participants;
        if participants.delivered_config.is_none() {
            return;
        }
        let revision: Revision = ctx.state.revision;
        let bytes = ctx.state.kept_revisions.newest().map_or(0, |kept| kept.weight());
        for linked in affected.into_iter().filter_map(|number| participants.linked(number)) {
            let call = Hook::Commit { revision, change: change.clone(), bytes };
            ctx.effects.hooks.push(HookCall { participant: linked.id, call });
        }
        let call = Hook::Commit { revision, change, bytes };
        ctx.effects.hooks.push(HookCall { participant: ParticipantId::APPLICATIONS, call });
    }

    /// Ends a validation whose change is committed. The leader may have decided without this member. Adds to
    /// `affected` the participants whose pipeline holds the change, because only a commit removes it.
    fn on_validation_committed(
        &mut self,
        ctx: &mut AgentContext,
        slot: SlotId,
        affected: &mut Vec<u32>,
    ) {
        let participants = &mut self.participants;
        let above = participants.stacked_on(slot);
        let Some(decided) = participants.validations.remove(&slot) else {
            unreachable!("the decided vote is open")
        };
        if let Some(next) = above.and_then(|above| participants.validations.get_mut(&above)) {
            next.lease_end = ctx.now.monotonic.plus_ms(PREPARE_LEASE_MS);
        }
        if let Some(above) = above.filter(|_| decided.stage != ValidationStage::Accepted) {
            self.withdraw(ctx, above);
        }
        for (participant, call_id) in decided.prepare_calls {
            let is_open = decided.open_call.is_some_and(|call| call.id == call_id);
            let call = if is_open { Hook::Abort { call_id } } else { Hook::Decided { call_id } };
            if participant >= ParticipantId::FIRST_CONNECTION {
                ctx.effects.hooks.push(HookCall { participant, call });
            } else if let Some(linked) = self.participants.with_pipeline(participant) {
                ctx.effects.hooks.push(HookCall { participant, call: Hook::Decided { call_id } });
                affected.extend(Some(linked.number()).filter(|it| !affected.contains(it)));
            }
        }
    }
}
