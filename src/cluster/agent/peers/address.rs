//! Decides when `quorate attend` may set the virtual addresses on this machine (PROTOCOL VA).

mod expiry;

use self::expiry::{AddressExpiry, UNGATED_MS};
use crate::agent::effects::ToPeer;
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::surroundings::{Phase, Surroundings};
use crate::level::ADDRESSES;
use crate::limits::{ADDRESS_MISSED_MS, GATE_CLOSED_MS};
use crate::replication::message::PeerMessage;
use crate::rules::Rule;
use quorate_model::attend::{AttendReport, AttendTrouble};
use quorate_model::base::ids::{Incarnation, Term};
use quorate_model::base::limits::ADDRESS_PERMIT_MS;
use quorate_model::base::time::Timestamp;
use quorate_model::management::split::AddressClaim;

/// The state of the virtual addresses, as far as this member knows it.
#[derive(Debug, Default)]
pub(in crate::agent) struct AddressState {
    /// The last report, or `None` while `quorate attend` is not connected.
    report: Option<AttendReport>,
    /// True if an address may be set here: the last report or its answer said so.
    may_hold: bool,
    /// A term in which this member has led, and in which the addresses of all earlier terms were gone.
    cleared: Option<Term>,
    /// The latest term whose addresses are gone for good, with those of all earlier terms.
    vacated: Option<Term>,
    /// The time of the last report that said that the addresses can be set.
    able_at: Timestamp,
    /// True if this member has handed over to an unfit one since then.
    has_passed_on: bool,
    /// True if this card of a pair has supported no other leader since its last permit as the leader.
    is_unrivalled: bool,
    /// The last time at which this member has left the addresses to the other side of a split.
    yielded_at: Option<Timestamp>,
    /// The time since which each report has had the addresses.
    held_since: Option<Timestamp>,
    expiry: AddressExpiry,
}

impl AddressState {
    pub(super) fn new(vacated: Option<Term>) -> Self {
        Self { vacated, ..Self::default() }
    }

    pub(in crate::agent) fn may_hold(&self) -> bool {
        self.may_hold
    }

    /// Returns what this member tells a second cluster about the addresses (T11).
    pub(in crate::agent) fn claim(&self, leads: bool) -> AddressClaim {
        let Some(report) = &self.report else { return AddressClaim::default() };
        let is_able = report.trouble.is_none_or(|trouble| trouble == AttendTrouble::CheckFails);
        AddressClaim {
            configured: report.configured.clone().unwrap_or_default(),
            can_hold: leads && is_able,
            held_since: self.held_since,
        }
    }

    /// Returns the latest term that is vacated if this agent ends now.
    pub(in crate::agent) fn vacated_at_end(&self) -> Option<Term> {
        self.vacated.max(self.cleared.filter(|_| !self.may_hold))
    }

    /// Returns the addresses that this member would hold as the leader, if they are known.
    pub(super) fn configured(&self, is_attended: bool) -> Option<String> {
        let list = if is_attended { self.report.as_ref()?.configured.as_deref()? } else { "" };
        Some(format!("[{list}]"))
    }
}

impl Surroundings {
    /// Answers a report of `quorate attend` with its permit. `None` means that its connection is lost.
    pub(in crate::agent) fn attend(&mut self, reply: ReplyTo, report: Option<AttendReport>) {
        let fence = self.attend_fence(report.as_ref());
        let stays = report.as_ref().is_some_and(|it| it.trouble != Some(AttendTrouble::Absent));
        self.view_is_stale |= self.peers.address.report != report;
        let is_held = report.as_ref().is_some_and(|report| report.held.is_some());
        let held_since = self.peers.address.held_since.unwrap_or(self.now.monotonic);
        self.peers.address.held_since = is_held.then_some(held_since);
        self.peers.address.report = report;

        let permit_ms = address_permit_ms(self);
        let permit_ms = if stays { permit_ms } else { 0 };
        let has_gate = self.has_gate();
        let address = &mut self.peers.address;
        if let Some(term) = address.cleared.filter(|_| permit_ms > 0) {
            address.expiry.permitted(term, self.now.monotonic.plus_ms(permit_ms), has_gate);
        }

        if let Some(report) = &address.report {
            address.may_hold = permit_ms > 0 || report.held.is_some();
            if report.trouble.is_none_or(|it| it == AttendTrouble::CheckFails) {
                (address.able_at, address.has_passed_on) = (self.now.monotonic, false);
            }
        }
        self.vacate_address();
        self.answer(reply, Answer::Permit(permit_ms, fence));
    }

    /// Tells the others that the next leader need not wait, as soon as that is true (VA3).
    pub(in crate::agent) fn vacate_address(&mut self) {
        let led = self.node.is_leader().then(|| self.node.term());
        let address = &mut self.peers.address;
        let is_released = !address.may_hold || !self.rules.hold(Rule::VacatedAfterRelease);
        let Some(term) = address.cleared.take_if(|term| is_released && Some(*term) != led) else {
            return;
        };
        self.heard_vacated(term);
        if self.state.level >= ADDRESSES {
            let tell = |to: &_| ToPeer { to: *to, message: PeerMessage::Vacated { term } };
            self.effects.sends.extend(self.peers.connected.iter().map(tell));
        }
    }

    /// Notes whether the partner may have become the leader. Of two members, neither does so without
    /// the vote of the other, or without resetting it (VA7).
    pub(in crate::agent) fn watch_rival(&mut self) {
        let may_have_rival = self.partner_in_pair().is_none()
            || !self.node.is_voter()
            || self.node.supports_another();
        self.peers.address.is_unrivalled &= !may_have_rival;
    }

    pub(in crate::agent) fn heard_vacated(&mut self, term: Term) {
        self.peers.address.vacated = self.peers.address.vacated.max(Some(term));
    }

    /// Returns why this member could not serve at the virtual addresses.
    pub(in crate::agent) fn attend_trouble(&self) -> Option<AttendTrouble> {
        let report = self.peers.address.report.as_ref();
        let trouble = report.map_or(Some(AttendTrouble::Absent), |report| report.trouble);
        trouble.filter(|_| self.parameters.is_attended)
    }

    /// Returns the next voter in a circle, once, if this leader cannot hold the addresses. That voter
    /// is not fit either, but it may be able to hold them (VA5).
    pub(in crate::agent) fn take_last_resort(&mut self) -> Option<Incarnation> {
        let AddressState { able_at, has_passed_on, .. } = self.peers.address;
        let missed_ms = self.now.monotonic.ms_since(able_at.max(self.head.since()));
        if self.attend_trouble().is_none() || has_passed_on || missed_ms < ADDRESS_MISSED_MS {
            return None;
        }
        let (own, disks_full) = (self.parameters.incarnation, self.disks_full());
        let may_lead = |it: &Incarnation| {
            self.peers.connected.contains(it)
                && !self.is_witness(*it)
                && !self.peers.has_diverged(*it)
                && !disks_full.contains(it)
        };
        let next = self
            .node
            .conf_state()
            .voters
            .into_iter()
            .filter(may_lead)
            .min_by_key(|it| (*it < own, *it));
        self.peers.address.has_passed_on = next.is_some();
        next
    }

    /// Returns the addresses that are set on this machine, as a text for people.
    pub(in crate::agent) fn held_addresses(&self) -> Option<String> {
        self.peers.address.report.as_ref()?.held.clone().filter(|held| !held.is_empty())
    }
}

/// Returns for how many milliseconds the addresses may be set from now on (VA1, VA2, VA7, VA9).
fn address_permit_ms(around: &mut Surroundings) -> u64 {
    if around.phase != Phase::Ready
        || around.switchover.is_decided()
        || leaves_addresses_to_other_side(around)
    {
        return 0;
    }

    // The active card keeps the addresses while it fences, so that its sessions stay.
    around.watch_rival();
    let address = &around.peers.address;
    if address.is_unrivalled && address.cleared.is_some() && around.expects_failover() {
        around.peers.address.cleared = around.leading_term().or(address.cleared);
        return ADDRESS_PERMIT_MS;
    }

    let Some(term) = around.leading_term() else { return 0 };
    let is_vacated = around.peers.address.vacated.is_some_and(|vacated| {
        vacated.0.saturating_add(1) >= term.0 || !around.rules.hold(Rule::EachTermVacates)
    });
    let is_outlasted = around.peers.address.cleared == Some(term)
        || around.now.monotonic.ms_since(around.head.since()) >= UNGATED_MS
        || around.have_addresses_expired(term);
    if !is_vacated && !is_outlasted && around.rules.hold(Rule::AddressOutlasted) {
        around.query_expiry(term);
        return 0;
    }
    around.peers.address.cleared = Some(term);
    around.peers.address.is_unrivalled = true;
    let proven = around.proven().filter(|_| around.rules.hold(Rule::AddressIsProven));
    let proven =
        proven.or((!around.rules.hold(Rule::AddressIsProven)).then_some(around.now.monotonic));
    let proven =
        proven.filter(|at| around.has_gate() || !around.peers.address.expiry.needs_gate(*at));
    proven.map_or(0, |at| {
        at.min(around.now.monotonic).plus_ms(ADDRESS_PERMIT_MS).ms_since(around.now.monotonic)
    })
}

/// Returns whether the older card of a split pair (P8), or a second cluster (T11), keeps the addresses.
fn leaves_addresses_to_other_side(around: &mut Surroundings) -> bool {
    let now = around.now.monotonic;
    let is_older =
        |partner: Incarnation| partner < around.parameters.incarnation && around.reaches(partner);
    let partner_keeps = around.is_split() && around.partner_in_pair().is_some_and(is_older);
    if partner_keeps || around.facts.foreign.keep_addresses(now) {
        around.peers.address.yielded_at = Some(now);
    }

    // When the split ends, the other side has the addresses for a moment longer.
    let yielded_at = around.peers.address.yielded_at;
    yielded_at.is_some_and(|at| now.ms_since(at) < ADDRESS_PERMIT_MS + GATE_CLOSED_MS)
}
