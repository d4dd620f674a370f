//! The switch of a cluster to new models (PROTOCOL K1 to K5).
//!
//! A member serves the models that are in force, and offers those in its files. When all offer the
//! same, the leader lets the open requests end. If the conversion of the data loses nothing, all
//! members start again with the new models, and the first leader commits the converted data (A9).

mod coordination;
mod dry_runs;
mod offers;
mod plan;

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::effects::ModelSwitchRecord;
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::switchover::dry_runs::{DryRunInputs, DryRunSchedule};
use crate::agent::switchover::offers::OfferExchange;
use crate::agent::switchover::plan::SwitchPlan;
use crate::agent::{Agent, KeptAcrossSwitch, ModelParameters, errors};
use crate::limits::{SWITCH_LIKELY_OPENING_MS, SWITCH_OPENING_MS, SWITCH_STEP_MS, TX_QUEUE_MAX};
use crate::replication::message::SwitchOrder;
use crate::replication::state::{Member, State};
use crate::rules::Rule;
use quorate_model::base::cluster::models::{
    DryRunRequest, DryRunResult, ModelOffer, ServedModels, SwitchForecast,
};
use quorate_model::base::ids::{Digest, Incarnation, LogIndex, Revision, TxId};
use quorate_model::base::limits::TICK_MS;
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// The state of one member during a switch of models.
pub(super) struct Switchover {
    own_id: Incarnation,
    /// The served models, with the rank that they had at the start.
    served_models: ServedModels,
    offer: Option<ModelOffer>,
    /// Models that this program cannot compile. Another start with them would not help.
    unusable_models: Option<Digest>,
    peer_offers: OfferExchange,
    dry_runs: DryRunSchedule,
    plan: SwitchPlan,
    /// The command that waits for the decision on the switch.
    command: Option<TxId>,
    /// The order that this leader has sent last, and the time at which it is repeated.
    sent_order: Option<(DryRunRequest, Timestamp)>,
    /// The requests that came while the leader waited for the open ones.
    held_requests: Vec<LeaderRequest>,
    /// The order of the leader, and until when this member waits for its last entry.
    received_order: Option<(SwitchOrder, Timestamp)>,
    /// The time at which NETCONF could have opened.
    opens_at: Option<Timestamp>,
    /// True if this member has ordered the switch that has started it, and there has been no leader since.
    should_lead_again: bool,
}

impl Switchover {
    pub(super) fn new(
        own_id: Incarnation,
        schema_id: Digest,
        parameters: &ModelParameters,
    ) -> Self {
        let own_record =
            parameters.switch_record.filter(|record| record.models.schema_id == schema_id);
        Self {
            own_id,
            served_models: own_record
                .map_or(ServedModels::at(schema_id, LogIndex(0)), |record| record.models),
            offer: parameters
                .offer
                .clone()
                .map(|offer| ModelOffer { prospect: Some(SwitchForecast::default()), ..offer }),
            unusable_models: parameters.unusable_models,
            peer_offers: OfferExchange::default(),
            dry_runs: DryRunSchedule::default(),
            plan: SwitchPlan::default(),
            command: None,
            sent_order: None,
            held_requests: Vec::new(),
            received_order: None,
            opens_at: None,
            should_lead_again: own_record.is_some_and(|record| record.was_leader),
        }
    }

    /// Returns the served models with their present rank.
    pub(super) fn served(&self, state: &State, applied: LogIndex) -> ServedModels {
        let index =
            if state.schema_id == self.served_models.schema_id { applied } else { LogIndex(0) };
        self.served_models.or_later(ServedModels::at(self.served_models.schema_id, index))
    }

    /// Records the offer of a member. Returns whether it is new.
    pub(super) fn record_offer(&mut self, from: Incarnation, boot: u64, offer: ModelOffer) -> bool {
        self.peer_offers.record(from, boot, offer)
    }

    /// Records the order of a leader.
    pub(super) fn record_order(&mut self, now: Timestamp, order: SwitchOrder) {
        self.received_order.get_or_insert((order, now.plus_ms(SWITCH_STEP_MS)));
    }

    fn offer_of(&self, member: Incarnation) -> Option<&ModelOffer> {
        if member == self.own_id { self.offer.as_ref() } else { self.peer_offers.get(member) }
    }

    /// Returns the offers that are known here.
    pub(super) fn offers(&self, state: &State) -> BTreeMap<Incarnation, ModelOffer> {
        let members = state.members.iter().map(|member| member.incarnation);
        members.filter_map(|member| Some((member, self.offer_of(member)?.clone()))).collect()
    }

    /// Returns the first member that `is_included` selects and that offers other models than this one.
    fn member_with_other_offer<'a>(
        &self,
        state: &'a State,
        is_included: impl Fn(Incarnation) -> bool,
    ) -> Option<&'a Member> {
        let id = |member| self.offer_of(member).map(|offer| offer.schema_id);
        state.members.iter().find(|member| {
            is_included(member.incarnation) && id(member.incarnation) != id(self.own_id)
        })
    }

    /// Records the request of a leader for a dry run.
    pub(super) fn record_dry_run_order(&mut self, order: DryRunRequest) {
        self.dry_runs.record_order(order);
    }

    pub(super) fn on_dry_run_done(&mut self, now: Timestamp, result: DryRunResult) {
        self.dry_runs.record_result(now, result);
    }

    /// Returns the request, unless it must wait for the end of an attempt to switch.
    pub(super) fn admit_or_hold(&mut self, request: LeaderRequest) -> Option<LeaderRequest> {
        if !self.plan.holds_requests() {
            return Some(request);
        }
        // The origin sends a request again if it is dropped.
        let is_copy = self.held_requests.iter().any(|held| held.txid() == request.txid());
        if !is_copy && self.held_requests.len() < TX_QUEUE_MAX {
            self.held_requests.push(request);
        }
        None
    }

    /// Returns whether this leader is about to start again with new models.
    pub(super) fn is_decided(&self) -> bool {
        self.plan.is_decided()
    }

    /// Returns whether a switch has begun here.
    pub(super) fn is_in_progress(&self) -> bool {
        self.plan.holds_requests() || self.is_ordered()
    }

    /// Returns whether the leader has ordered this member to switch.
    pub(super) fn is_ordered(&self) -> bool {
        self.received_order.is_some()
    }

    /// Forgets the attempt of a term that is over (PROTOCOL L1).
    pub(super) fn stop_leading(&mut self) {
        (self.plan, self.held_requests) = Default::default();
        self.command = None;
    }

    /// Returns whether NETCONF stays closed for a moment, because a switch would close it again.
    pub(super) fn delays_opening(
        &mut self,
        now: Timestamp,
        state: &State,
        all_are_connected: bool,
    ) -> bool {
        if self.offer.is_none() {
            return false;
        }

        let objects = |member: &Member| {
            let forecast =
                self.offer_of(member.incarnation).and_then(|offer| offer.prospect.as_ref());
            forecast.is_some_and(|forecast| {
                forecast.is_manual || forecast.is_known && !forecast.is_clear()
            })
        };
        let is_likely = self.member_with_other_offer(state, |_| true).is_none()
            && !state.members.iter().any(objects)
            && state.confirmed.is_none()
            && state.locks.is_empty();
        let wait_ms = if is_likely { SWITCH_LIKELY_OPENING_MS } else { SWITCH_OPENING_MS };
        all_are_connected && now.ms_since(*self.opens_at.get_or_insert(now)) < wait_ms
    }

    /// Returns whether this member should stand for election without waiting for a timeout.
    pub(super) fn should_campaign_now(&mut self, state: &State, has_leader: bool) -> bool {
        self.should_lead_again &= !has_leader && state.schema_id != self.served_models.schema_id;
        self.should_lead_again
    }

    /// Returns when a single node must poll its switch again.
    pub(super) fn next_deadline(&self, now: Timestamp) -> Option<Timestamp> {
        self.offer.as_ref().map(|_| now.plus_ms(TICK_MS))
    }
}

impl Agent {
    /// Makes the offer of this member, and takes the next step of a switch.
    pub(super) fn poll_model_switch(&mut self) {
        self.ctx.core.switchover.peer_offers.retain_boots(self.ctx.peers.boots());
        if let Some((order, until)) = self.ctx.switchover.received_order {
            if self.ctx.applied >= order.last.index || self.ctx.now.monotonic >= until {
                self.switch_models(order, false);
            }
            return;
        }
        let Some(schema_id) = self.ctx.switchover.offer.as_ref().map(|offer| offer.schema_id)
        else {
            return;
        };

        send_offer(&mut self.ctx);
        self.lead_switch(schema_id);
        start_dry_run_if_due(&mut self.ctx);
    }

    /// Returns the data that the next agent of this process needs after a switch.
    pub fn kept_across_switch(&self, now: Timestamp) -> KeptAcrossSwitch {
        let is_modified = self.session.candidate().is_some_and(|candidate| candidate.is_modified());
        KeptAcrossSwitch {
            copies: self.sharing.kept_copies(now),
            had_edits: is_modified || self.ctx.candidate_losses.own_edits.cause().is_some(),
            arming: self.ctx.pair.kept_arming(&self.ctx.core, now),
        }
    }

    /// Answers the clients, and ends this agent for a start with other models.
    fn switch_models(
        &mut self,
        SwitchOrder { models, last, vacated_term }: SwitchOrder,
        was_leader: bool,
    ) {
        let is_applied = self.ctx.applied >= last.index || !self.ctx.rules.hold(Rule::SwitchDrains);
        if is_applied && self.ctx.node.term() == last.term {
            self.session.finish_pending_requests(&mut self.ctx, &errors::switching_models());
        }
        let on_loss = self.ctx.switchover.dry_runs.on_loss_at(last.index);
        self.serve_other_models(ModelSwitchRecord { models, vacated_term, was_leader, on_loss });
    }

    /// Ends this agent for a start with the recorded models, if they are newer (PROTOCOL K4).
    pub(super) fn serve_other_models(&mut self, record: ModelSwitchRecord) {
        self.ctx.switchover.received_order = None;
        let is_usable = self.ctx.switchover.unusable_models != Some(record.models.schema_id);
        if is_usable
            && self.ctx.effects.fatal.is_none()
            && self.ctx.switchover.served(&self.ctx.state, self.ctx.applied).yield_to(record.models)
        {
            self.session.fail_pending_as_unknown(&mut self.ctx);
            self.ctx.effects.models = Some(record);
            self.ctx.halt("the cluster uses other YANG modules from now on".to_owned());
        }
    }
}

fn send_offer(ctx: &mut AgentContext) {
    let Switchover { offer: Some(offer), peer_offers: others, dry_runs, .. } =
        &mut ctx.core.switchover
    else {
        unreachable!("this member has an offer")
    };

    let is_manual = ctx.core.parameters.models.is_manual;
    let forecast = Some(SwitchForecast { is_manual, ..dry_runs.forecast(ctx.core.free_space) });
    if offer.prospect != forecast {
        offer.prospect = forecast;
        others.resend_to_all();
        ctx.core.view_is_stale = true;
    }

    let boot = ctx.core.parameters.boot.counter;
    let receivers = ctx.peers.started_members(&ctx.core.state);
    ctx.core.effects.sends.extend(others.due_messages(
        ctx.core.now.monotonic,
        (boot, offer),
        receivers,
    ));
}

fn start_dry_run_if_due(ctx: &mut AgentContext) {
    let state = &ctx.core.state;
    if !ctx.is_operating() || state.schema_id != ctx.schema.schema_id {
        return;
    }

    let awaits_data = state.revision == Revision(0) && ctx.phase != Phase::Recovering;
    let inputs = DryRunInputs {
        applied: ctx.applied,
        revision: state.revision,
        has_started: ctx.phase == Phase::Ready || ctx.is_serving || awaits_data,
        expects_order: !ctx.parameters.models.is_manual
            && ctx.switchover.member_with_other_offer(state, |_| true).is_none(),
    };
    if ctx.core.switchover.dry_runs.start_if_due(ctx.core.now.monotonic, inputs) {
        ctx.effects.dry_run = Some(Box::new(state.clone()));
    }
}
