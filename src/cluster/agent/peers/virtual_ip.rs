//! Decides when `quorate attend` may set the virtual addresses on this machine (PROTOCOL VA).

mod expiry;

use self::expiry::{AddressExpiry, UNGATED_EXPIRY_MS};
use crate::agent::core::{Core, Phase};
use crate::agent::effects::ToPeer;
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::pair::PairController;
use crate::agent::peers::Peers;
use crate::limits::{ADDRESS_MISSED_MS, GATE_CLOSED_MS};
use crate::replication::message::PeerMessage;
use crate::rules::Rule;
use quorate_model::base::ids::{Incarnation, Term};
use quorate_model::base::limits::ADDRESS_PERMIT_MS;
use quorate_model::base::time::Timestamp;
use quorate_model::state::cluster::split::AddressClaim;
use quorate_model::vip::{HelperProblem, HelperReport};

/// The state of the virtual addresses, as far as this member knows it.
#[derive(Debug, Default)]
pub(in crate::agent) struct VirtualIpState {
    /// The last report, or `None` while `quorate attend` is not connected.
    report: Option<HelperReport>,
    /// True if an address may be set here, according to the last report or the permit that answered it.
    may_hold: bool,
    /// A term in which this member has led, after the addresses of all earlier terms were released.
    cleared_term: Option<Term>,
    /// The latest term whose addresses, and those of all earlier terms, are released for good.
    vacated_term: Option<Term>,
    /// The time of the last report that said that the addresses can be set.
    last_able_at: Timestamp,
    /// True if this member has handed over to an unfit voter since `last_able_at`.
    has_handed_over: bool,
    /// True if this card of a pair has supported no other leader since its last permit as the leader.
    is_uncontested: bool,
    /// The last time at which this member yielded the addresses to the other side of a split.
    yielded_at: Option<Timestamp>,
    /// True if it has yielded them at the last request for a permit.
    is_yielded: bool,
    /// Since when all reports have said that the addresses are set.
    held_since: Option<Timestamp>,
    /// The time of the last report that said that the addresses are set.
    held_at: Timestamp,
    expiry: AddressExpiry,
}

impl VirtualIpState {
    pub(super) fn new(vacated_term: Option<Term>) -> Self {
        Self { vacated_term, ..Self::default() }
    }

    pub(in crate::agent) fn may_hold(&self) -> bool {
        self.may_hold
    }

    /// Returns the claim on the addresses that this member sends to a second cluster (T11).
    pub(in crate::agent) fn claim(&self, leads: bool) -> AddressClaim {
        let Some(report) = &self.report else { return AddressClaim::default() };
        let is_able = report.trouble.is_none_or(|problem| problem == HelperProblem::CheckFails);
        AddressClaim {
            configured: report.configured.clone().unwrap_or_default(),
            can_hold: leads && is_able,
            held_since: self.held_since,
            is_yielded: self.is_yielded,
            hardware: None,
        }
    }

    /// Returns the latest term whose addresses are released for good if this agent exits now.
    pub(in crate::agent) fn vacated_term_at_exit(&self) -> Option<Term> {
        self.vacated_term.max(self.cleared_term.filter(|_| !self.may_hold))
    }

    /// Returns the addresses in the arguments of `quorate attend`.
    pub(super) fn explicit_addresses(&self) -> Option<String> {
        let report = self.report.as_ref().filter(|report| !report.takes_addresses)?;
        report.configured.clone().filter(|list| !list.is_empty())
    }

    /// Returns whether this member has no addresses that it could set, or has led without them for
    /// longer than any failover takes. The time in which the other side of a split has them does not count.
    pub(super) fn is_missing_addresses(&self, core: &Core) -> bool {
        let claim = self.claim(true);
        let last_held = self.held_at.max(self.yielded_at.unwrap_or_default());
        let unheld_ms = core.now.monotonic.ms_since(last_held.max(core.head.elected_at()));
        let is_overdue =
            core.node.is_leader() && unheld_ms >= UNGATED_EXPIRY_MS + ADDRESS_MISSED_MS;

        !claim.can_hold || claim.configured.is_empty() || is_overdue
    }

    /// Returns the addresses that this member would hold as the leader, if they are known.
    pub(super) fn configured_addresses(&self, needs_helper: bool) -> Option<String> {
        let list = if needs_helper { self.report.as_ref()?.configured.as_deref()? } else { "" };
        Some(format!("[{list}]"))
    }
}

impl Peers {
    /// Answers a report of `quorate attend` with its permit. `None` means that its connection is lost.
    pub(in crate::agent) fn on_vip_report(
        &mut self,
        core: &mut Core,
        pair: &mut PairController,
        reply: ReplyTo,
        report: Option<HelperReport>,
    ) {
        let fence = pair.on_fence_report(report.as_ref());
        let is_helper_up =
            report.as_ref().is_some_and(|it| it.trouble != Some(HelperProblem::Absent));
        core.view_is_stale |= self.virtual_ip.report != report;
        let is_held = report.as_ref().is_some_and(|report| report.held.is_some());
        let held_since = self.virtual_ip.held_since.unwrap_or(core.now.monotonic);
        self.virtual_ip.held_since = is_held.then_some(held_since);
        if is_held {
            self.virtual_ip.held_at = core.now.monotonic;
        }
        self.virtual_ip.report = report;

        let permit_ms = address_permit_ms(core, self, pair);
        let permit_ms = if is_helper_up { permit_ms } else { 0 };
        let has_gate = self.has_gate(core);
        let address = &mut self.virtual_ip;
        if let Some(term) = address.cleared_term.filter(|_| permit_ms > 0) {
            address.expiry.record_permit(term, core.now.monotonic.plus_ms(permit_ms), has_gate);
        }

        if let Some(report) = &address.report {
            address.may_hold = permit_ms > 0 || report.held.is_some();
            if report.trouble.is_none_or(|it| it == HelperProblem::CheckFails) {
                (address.last_able_at, address.has_handed_over) = (core.now.monotonic, false);
            }
        }
        self.vacate_address(core);
        core.answer(reply, Answer::VipPermit(permit_ms, fence));
    }

    /// Tells the others that this member's addresses are released, so the next leader need not wait (VA3).
    pub(in crate::agent) fn vacate_address(&mut self, core: &mut Core) {
        let led = core.node.is_leader().then(|| core.node.term());
        let address = &mut self.virtual_ip;
        let is_released = !address.may_hold || !core.rules.hold(Rule::VacatedAfterRelease);
        let Some(term) = address.cleared_term.take_if(|term| is_released && Some(*term) != led)
        else {
            return;
        };
        self.record_vacated(term);
        let notify = |to: &_| ToPeer { to: *to, message: PeerMessage::Vacated { term } };
        core.effects.sends.extend(self.connected.iter().map(notify));
    }

    /// Tracks whether the partner may have become the leader. Of two members, neither does so
    /// without the vote of the other, or without resetting it (VA7).
    pub(in crate::agent) fn track_rival_leader(&mut self, core: &Core, pair: &PairController) {
        let may_have_rival = pair.partner_in_pair(core).is_none()
            || !core.node.is_voter()
            || core.node.supports_another();
        self.virtual_ip.is_uncontested &= !may_have_rival;
    }

    pub(in crate::agent) fn record_vacated(&mut self, term: Term) {
        self.virtual_ip.vacated_term = self.virtual_ip.vacated_term.max(Some(term));
    }

    /// Returns why this member could not serve at the virtual addresses.
    pub(in crate::agent) fn vip_problem(&self, core: &Core) -> Option<HelperProblem> {
        let report = self.virtual_ip.report.as_ref();
        let problem = report.map_or(Some(HelperProblem::Absent), |report| report.trouble);
        problem.filter(|_| core.parameters.needs_vip_helper)
    }

    /// Returns whether this member has no virtual addresses, while another voter could hold them.
    pub(in crate::agent) fn has_no_addresses(&self, core: &Core) -> bool {
        let mut members = self.settings.member_info().iter();
        members.any(|(member, info)| info.can_hold_addresses && self.connected.contains(member))
            && self.virtual_ip.configured_addresses(core.parameters.needs_vip_helper).as_deref()
                == Some("[]")
    }

    /// Returns the next voter in round-robin order, once, if this leader cannot hold the addresses.
    /// That voter is not fit either, but it may be able to hold them (VA5).
    pub(in crate::agent) fn take_fallback_successor(&mut self, core: &Core) -> Option<Incarnation> {
        let VirtualIpState { last_able_at: able_at, has_handed_over, .. } = self.virtual_ip;
        let missed_ms = core.now.monotonic.ms_since(able_at.max(core.head.elected_at()));
        if self.vip_problem(core).is_none() || has_handed_over || missed_ms < ADDRESS_MISSED_MS {
            return None;
        }
        let (own, disks_full) = (core.parameters.incarnation, self.disks_full(core));
        let may_lead = |it: &Incarnation| {
            self.connected.contains(it)
                && !core.is_witness(*it)
                && !self.has_diverged(*it)
                && !disks_full.contains(it)
        };
        let next = core
            .node
            .conf_state()
            .voters
            .into_iter()
            .filter(may_lead)
            .min_by_key(|it| (*it < own, *it));
        self.virtual_ip.has_handed_over = next.is_some();
        next
    }

    /// Returns the addresses that are set on this machine, as a text for people.
    pub(in crate::agent) fn held_addresses(&self) -> Option<String> {
        self.virtual_ip.report.as_ref()?.held.clone().filter(|held| !held.is_empty())
    }
}

/// Returns for how many milliseconds the addresses may be set from now on (VA1, VA2, VA7, VA9).
pub(super) fn address_permit_ms(core: &mut Core, peers: &mut Peers, pair: &PairController) -> u64 {
    if is_permit_denied(core, peers, pair) {
        return 0;
    }

    // The active card keeps the addresses while it fences, so that its sessions stay.
    peers.track_rival_leader(core, pair);
    let address = &peers.virtual_ip;
    if address.is_uncontested && address.cleared_term.is_some() && pair.expects_failover(core) {
        peers.virtual_ip.cleared_term = core.leading_term().or(address.cleared_term);
        return ADDRESS_PERMIT_MS;
    }

    let Some(term) = core.leading_term() else { return 0 };
    let is_vacated = peers.virtual_ip.vacated_term.is_some_and(|vacated_term| {
        vacated_term.0.saturating_add(1) >= term.0 || !core.rules.hold(Rule::EachTermVacates)
    });
    let have_expired = peers.virtual_ip.cleared_term == Some(term)
        || core.now.monotonic.ms_since(core.head.elected_at()) >= UNGATED_EXPIRY_MS
        || peers.have_addresses_expired(core, term);
    if !is_vacated && !have_expired && core.rules.hold(Rule::AddressOutlasted) {
        peers.query_expiry(core, term);
        return 0;
    }
    peers.virtual_ip.cleared_term = Some(term);
    peers.virtual_ip.is_uncontested = true;
    let proven =
        peers.leadership_proven_at(core).filter(|_| core.rules.hold(Rule::AddressIsProven));
    let proven = proven.or((!core.rules.hold(Rule::AddressIsProven)).then_some(core.now.monotonic));
    let proven =
        proven.filter(|at| peers.has_gate(core) || !peers.virtual_ip.expiry.needs_gate(*at));
    proven.map_or(0, |at| {
        at.min(core.now.monotonic).plus_ms(ADDRESS_PERMIT_MS).ms_since(core.now.monotonic)
    })
}

/// Returns whether this member gets no permit, even if it leads.
pub(super) fn is_permit_denied(core: &Core, peers: &mut Peers, pair: &PairController) -> bool {
    core.phase != Phase::Ready
        || core.switchover.is_decided()
        || update_address_yield(core, peers, pair)
}

/// Leaves the addresses to the older card of a split pair (P8) or a second cluster (T11). True while it does.
fn update_address_yield(core: &Core, peers: &mut Peers, pair: &PairController) -> bool {
    let now = core.now.monotonic;
    let is_older = |partner: Incarnation| {
        partner < core.parameters.incarnation && peers.reaches(core, partner)
    };
    let partner_keeps = pair.is_split() && pair.partner_in_pair(core).is_some_and(is_older);
    peers.virtual_ip.is_yielded = partner_keeps || core.info.foreign_members.has_vip_holder(now);
    if peers.virtual_ip.is_yielded {
        peers.virtual_ip.yielded_at = Some(now);
    }

    // When the split ends, the other side has the addresses for a moment longer.
    let yielded_at = peers.virtual_ip.yielded_at;
    yielded_at.is_some_and(|at| now.ms_since(at) < ADDRESS_PERMIT_MS + GATE_CLOSED_MS)
}
