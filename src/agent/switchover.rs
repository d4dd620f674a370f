//! The switch of a cluster to new models (PROTOCOL K1 to K4).
//!
//! A member serves the models that are in force, and offers those in its files. When all offer the same, the leader
//! lets the open requests end, and all members start again with the new models. A9 converts the data then.

mod offers;
mod plan;

use self::offers::OfferExchange;
use self::plan::{SwitchFacts, SwitchPlan};
use crate::agent::asked::LeaderRequest;
use crate::agent::effects::{ModelsNote, ToPeer};
use crate::agent::{Agent, ModelParameters, fault};
use crate::base::ids::{Digest, Incarnation, LogIndex};
use crate::base::limits::{
    SWITCH_LAG_ENTRIES, SWITCH_OPENING_MS, SWITCH_STEP_MS, TICK_MS, TX_QUEUE_MAX,
};
use crate::base::models::{ModelOffer, ServedModels};
use crate::base::rules::Rule;
use crate::base::time::{Now, Timestamp};
use crate::management::error::RequestError;
use crate::replication::message::{PeerMessage, SwitchOrder};
use crate::replication::state::{Member, State};
use std::collections::BTreeMap;

/// The part of one member in a switch.
pub(super) struct Switchover {
    own: Incarnation,
    /// The served models, with the rank that they had at the start.
    served: ServedModels,
    offer: Option<ModelOffer>,
    /// Models that this program cannot compile. Another start with them would not help.
    unusable: Option<Digest>,
    others: OfferExchange,
    plan: SwitchPlan,
    /// The requests that came while the leader waited for the open ones.
    held: Vec<LeaderRequest>,
    /// The order of the leader, and until when this member waits for its last entry.
    ordered: Option<(SwitchOrder, Timestamp)>,
    /// The time at which NETCONF could have opened.
    opens_at: Option<Timestamp>,
    /// True if this member has ordered the switch that has started it, and there has been no leader since.
    leads_again: bool,
}

impl Switchover {
    pub(super) fn new(own: Incarnation, schema_id: Digest, parameters: &ModelParameters) -> Self {
        let noted = parameters.note.filter(|it| it.models.schema_id == schema_id);
        Self {
            own,
            served: noted.map_or(ServedModels::at(schema_id, LogIndex(0)), |it| it.models),
            offer: parameters.offer.clone(),
            unusable: parameters.unusable,
            others: OfferExchange::default(),
            plan: SwitchPlan::default(),
            held: Vec::new(),
            ordered: None,
            opens_at: None,
            leads_again: noted.is_some_and(|it| it.was_leader),
        }
    }

    /// Returns the served models with their present rank.
    pub(super) fn served(&self, state: &State, applied: LogIndex) -> ServedModels {
        let index = if state.schema_id == self.served.schema_id { applied } else { LogIndex(0) };
        self.served.or_later(ServedModels::at(self.served.schema_id, index))
    }

    /// Records the offer of a member. Returns whether it is new.
    pub(super) fn hear(&mut self, from: Incarnation, boot: u64, offer: ModelOffer) -> bool {
        self.others.hear(from, boot, offer)
    }

    /// Records the order of a leader.
    pub(super) fn obey(&mut self, now: Timestamp, order: SwitchOrder) {
        self.ordered.get_or_insert((order, now.plus_ms(SWITCH_STEP_MS)));
    }

    fn offer_of(&self, member: Incarnation) -> Option<&ModelOffer> {
        if member == self.own { self.offer.as_ref() } else { self.others.of(member) }
    }

    /// Returns the offers that are known here.
    pub(super) fn offers(&self, state: &State) -> BTreeMap<Incarnation, ModelOffer> {
        let members = state.members.iter().map(|it| it.incarnation);
        members.filter_map(|it| Some((it, self.offer_of(it)?.clone()))).collect()
    }

    /// Returns the first member that counts and does not offer the models of this one.
    fn dissenter<'a>(
        &self,
        state: &'a State,
        counts: impl Fn(Incarnation) -> bool,
    ) -> Option<&'a Member> {
        let id = |member| self.offer_of(member).map(|it| it.schema_id);
        state.members.iter().find(|it| counts(it.incarnation) && id(it.incarnation) != id(self.own))
    }

    /// Handles `finish-upgrade`: if the connected members offer models, the switch waits for nobody else.
    ///
    /// # Errors
    /// If the connected members differ, or a confirmed commit is pending.
    pub(super) fn force(
        &mut self,
        head: &State,
        reaches: impl Fn(Incarnation) -> bool,
    ) -> Result<(), RequestError> {
        if let Some(Member { name, .. }) = self.dissenter(head, reaches) {
            return Err(fault::operation_failed(format!(
                "{name} and {} have different YANG modules in their files: install the same ones on both",
                head.name_of(self.own)
            )));
        }
        if let Some(pending) = super::status::pending_commit(head).filter(|_| self.offer.is_some())
        {
            return Err(fault::in_use(fault::pending_commit(&pending, None)));
        }
        self.plan.is_forced = self.offer.is_some();
        Ok(())
    }

    /// Returns the request, unless it must wait for the end of an attempt to switch.
    pub(super) fn let_pass(&mut self, asked: LeaderRequest) -> Option<LeaderRequest> {
        if !self.plan.holds_requests() {
            return Some(asked);
        }
        // The origin sends a request again if it is dropped.
        if self.held.len() < TX_QUEUE_MAX {
            self.held.push(asked);
        }
        None
    }

    pub(super) fn gives_addresses_up(&self) -> bool {
        self.plan.gives_addresses_up()
    }

    /// Forgets the attempt of a term that is over (PROTOCOL L1).
    pub(super) fn stop_leading(&mut self) {
        (self.plan, self.held) = Default::default();
    }

    /// Returns whether NETCONF stays closed for a moment, because a switch would close it again.
    pub(super) fn delays_opening(&mut self, now: Timestamp, all_are_connected: bool) -> bool {
        self.offer.is_some()
            && all_are_connected
            && now < *self.opens_at.get_or_insert(now.plus_ms(SWITCH_OPENING_MS))
    }

    /// Returns whether this member should stand for election without waiting for a timeout.
    pub(super) fn is_eager(&mut self, state: &State, has_leader: bool) -> bool {
        self.leads_again &= !has_leader && state.schema_id != self.served.schema_id;
        self.leads_again
    }

    /// Returns when a member without others must look at its switch again.
    pub(super) fn due(&self, now: Timestamp) -> Option<Timestamp> {
        self.offer.as_ref().map(|_| now.plus_ms(TICK_MS))
    }
}

impl Agent {
    /// Makes the offer of this member, and takes the next step of a switch.
    pub(super) fn look_after_models(&mut self, now: Now) {
        let Self { switchover, peers, state, .. } = self;
        switchover.others.keep_of(peers.boots());
        if let Some((order, until)) = switchover.ordered {
            if self.applied >= order.last.index || now.monotonic >= until {
                self.switch_models(order, false);
            }
            return;
        }
        let Some(offer) = &switchover.offer else { return };
        let (boot, schema_id) = (self.parameters.boot.counter, offer.schema_id);
        let offers = switchover.others.tell(now.monotonic, (boot, offer), peers.with_offers(state));
        self.effects.sends.extend(offers);
        let Some(facts) = self.switch_facts(now) else { return };
        if self.switchover.plan.advance(now.monotonic, facts) {
            let models = self.switchover.served(&self.state, self.applied).followed_by(schema_id);
            let vacated = self.peers.address.vacated_at_end();
            let order = SwitchOrder { models, last: self.node.last_position(), vacated };
            let offered = self
                .peers
                .connected()
                .iter()
                .filter(|it| self.switchover.others.of(**it).is_some());
            let tell =
                |to: &Incarnation| ToPeer { to: *to, message: PeerMessage::SwitchModels(order) };
            self.effects.sends.extend(offered.map(tell));
            self.switch_models(order, true);
        } else if !self.switchover.plan.holds_requests() {
            for asked in std::mem::take(&mut self.switchover.held) {
                self.lead(now, asked);
            }
        }
    }

    /// Returns `None` if this member does not lead.
    fn switch_facts(&self, now: Now) -> Option<SwitchFacts> {
        let (head, last) = (self.leader.head()?, self.node.last_index());
        let needs_all = !self.switchover.plan.is_forced && self.rules.hold(Rule::AllOffer);
        let dissenter = self.switchover.dissenter(head, |it| needs_all || self.reaches(it));
        let is_idle =
            self.leader.is_idle() && self.applied == last && self.shown_by_all(now) >= last;
        Some(SwitchFacts {
            is_possible: dissenter.is_none()
                && head.confirmed.is_none()
                && self.node.transferring_to().is_none()
                && !self.member.is_about_to_end(),
            is_in_use: !head.locks.is_empty()
                || head.partial_locks.node_count() > 0
                || head.candidate.is_some(),
            has_laggard: !self
                .peers
                .have_applied(LogIndex(self.applied.0.saturating_sub(SWITCH_LAG_ENTRIES))),
            is_quiet: is_idle || !self.rules.hold(Rule::SwitchDrains),
            is_clear: !self.rules.hold(Rule::SwitchDrains)
                || self.peers.have_applied(last) && !self.peers.address.may_hold(),
        })
    }

    /// Answers the clients, and ends this agent for a start with other models.
    fn switch_models(
        &mut self,
        SwitchOrder { models, last, vacated }: SwitchOrder,
        was_leader: bool,
    ) {
        let is_applied = self.applied >= last.index || !self.rules.hold(Rule::SwitchDrains);
        if is_applied && self.node.term() == last.term {
            self.settle_pending(&fault::switching());
        }
        self.serve_other_models(ModelsNote { models, vacated, was_leader });
    }

    /// Ends this agent for a start with the models of the note, if they are later than the served ones (PROTOCOL K4).
    pub(crate) fn serve_other_models(&mut self, note: ModelsNote) {
        self.switchover.ordered = None;
        let is_usable = self.switchover.unusable != Some(note.models.schema_id);
        if is_usable
            && self.effects.fatal.is_none()
            && self.switchover.served(&self.state, self.applied).yield_to(note.models)
        {
            self.answer_pending();
            self.effects.models = Some(note);
            self.give_up("the cluster uses other YANG modules from now on".to_owned());
        }
    }
}
