//! Finds out when the virtual addresses of earlier leaders have expired (PROTOCOL VA9).

use crate::agent::core::Core;
use crate::agent::effects::ToPeer;
use crate::agent::peers::Peers;
use crate::limits::GATE_CLOSED_MS;
use crate::replication::message::{KeepaliveOk, PeerMessage};
use crate::rules::Rule;
use quorate_model::base::ids::{Incarnation, Term};
use quorate_model::base::limits::{ADDRESS_GONE_MS, ADDRESS_PERMIT_MS};
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// Milliseconds from a proof of leadership until the kernel has removed the addresses that it permits.
pub(super) const UNGATED_EXPIRY_MS: u64 = with_clock_drift(ADDRESS_PERMIT_MS + ADDRESS_GONE_MS);

/// Milliseconds from a proof of leadership until the gate has muted these addresses.
const GATED_EXPIRY_MS: u64 = with_clock_drift(ADDRESS_PERMIT_MS + GATE_CLOSED_MS);

/// The expiry of the addresses that this member has enabled, by a permit or by confirming a leader.
#[derive(Debug, Default)]
pub(super) struct AddressExpiry {
    /// The last term with such addresses, and their expiry.
    latest_expiry: Option<(Term, Timestamp)>,
    /// The expiry for all terms before the term of `latest_expiry`.
    earlier_expiry: Timestamp,
    /// The last start or change of the members. The two expiries may not cover addresses from before it.
    unknown_before: Option<Timestamp>,
    /// The last time at which this member has promised a gate.
    gate_promised_at: Option<Timestamp>,
    /// The expiry of its own addresses without a gate.
    ungated_until: Timestamp,
    /// The expiry that each voter has reported for the terms before the given one.
    answers: BTreeMap<Incarnation, (Term, Timestamp)>,
}

impl AddressExpiry {
    /// Returns whether a gate was promised to the voters whose answers prove leadership at `proven`.
    pub(super) fn needs_gate(&self, proven: Timestamp) -> bool {
        self.gate_promised_at >= Some(proven)
    }

    /// Records a permit of this member that ends at `end`.
    pub(super) fn record_permit(&mut self, term: Term, end: Timestamp, has_gate: bool) {
        if has_gate {
            return self.extend(term, end.plus_ms(GATE_CLOSED_MS));
        }

        self.ungated_until = self.ungated_until.max(end.plus_ms(ADDRESS_GONE_MS));
        self.extend(term, self.ungated_until);
    }

    fn extend(&mut self, term: Term, until: Timestamp) {
        debug_assert!(
            self.latest_expiry.is_none_or(|(latest, _)| latest <= term),
            "terms only rise"
        );

        if let Some((_, expiry)) = self.latest_expiry.filter(|(latest, _)| *latest < term) {
            self.earlier_expiry = self.earlier_expiry.max(expiry);
        }

        self.latest_expiry = self.latest_expiry.max(Some((term, until)));
    }

    /// Returns the expiry for the terms before `term`.
    fn expiry_before(&self, term: Term) -> Timestamp {
        let latest =
            self.latest_expiry.filter(|(latest, _)| *latest < term).map(|(_, expiry)| expiry);
        let worst_case = self.unknown_before.map(|at| at.plus_ms(UNGATED_EXPIRY_MS));
        self.earlier_expiry.max(latest.max(worst_case).unwrap_or_default())
    }

    fn answer_of(&self, voter: Incarnation, term: Term) -> Option<Timestamp> {
        let (query_term, expiry) = *self.answers.get(&voter)?;
        (query_term == term).then_some(expiry)
    }
}

impl Peers {
    /// Assumes the longest expiry, because this member has started or the members have changed.
    pub(in crate::agent) fn reset_address_expiry(&mut self, core: &Core) {
        let expiry = &mut self.virtual_ip.expiry;
        expiry.unknown_before = Some(core.now.monotonic);
        expiry.answers.clear();
    }

    /// Returns the message for the answer to a keepalive. It promises a gate, if this leader can.
    pub(in crate::agent) fn with_gate_promise(
        &mut self,
        core: &Core,
        ok: KeepaliveOk,
    ) -> PeerMessage {
        // A witness has no addresses, but may lead for a moment between two members that do.
        let matters =
            core.parameters.needs_vip_helper || core.is_witness(core.parameters.incarnation);
        let is_gated =
            self.has_gate(core) && core.now.monotonic >= self.virtual_ip.expiry.ungated_until;
        if !matters || !is_gated {
            return PeerMessage::KeepaliveOk(ok);
        }

        let address = &mut self.virtual_ip;
        address.expiry.gate_promised_at = Some(ok.at);
        let is_cleared = address.cleared_term == Some(ok.term);
        PeerMessage::GatedKeepaliveOk { ok, is_cleared }
    }

    /// Records an answer to a keepalive that promises no gate.
    pub(in crate::agent) fn record_ungated_lease(&mut self, core: &Core, ok: &KeepaliveOk) {
        if ok.term == core.node.term() {
            self.virtual_ip.expiry.extend(ok.term, core.now.monotonic.plus_ms(UNGATED_EXPIRY_MS));
        }
    }

    /// Records an answer to a keepalive that promises a gate.
    pub(in crate::agent) fn record_gated_lease(
        &mut self,
        core: &Core,
        ok: &KeepaliveOk,
        is_cleared: bool,
    ) {
        if ok.term != core.node.term() {
            return;
        }

        let expiry = &mut self.virtual_ip.expiry;
        expiry.extend(ok.term, core.now.monotonic.plus_ms(GATED_EXPIRY_MS));

        // No address is left but those behind the gate of this leader.
        if is_cleared && expiry.unknown_before < Some(ok.sent) {
            expiry.unknown_before = None;
        }
    }

    /// Answers the leader of `term`, unless this member could still confirm an earlier one.
    pub(in crate::agent) fn on_expiry_query(
        &mut self,
        core: &mut Core,
        from: Incarnation,
        term: Term,
    ) {
        if core.node.term() < term {
            return;
        }

        let within_ms = self.virtual_ip.expiry.expiry_before(term).ms_since(core.now.monotonic);
        let message = PeerMessage::ExpiryReply { term, within_ms };
        core.effects.sends.push(ToPeer { to: from, message });
    }

    pub(in crate::agent) fn on_expiry_reply(
        &mut self,
        core: &Core,
        from: Incarnation,
        term: Term,
        within_ms: u64,
    ) {
        let expiry = core.now.monotonic.plus_ms(with_clock_drift(within_ms));
        self.virtual_ip.expiry.answers.insert(from, (term, expiry));
    }

    /// Queries the voters that have not answered in this term.
    pub(super) fn query_expiry(&mut self, core: &mut Core, term: Term) {
        for to in core.node.conf_state().voters {
            let has_answered = self.virtual_ip.expiry.answer_of(to, term).is_some();
            if !has_answered && self.connected.contains(&to) {
                core.effects.sends.push(ToPeer { to, message: PeerMessage::ExpiryQuery { term } });
            }
        }
    }

    /// Returns whether the addresses before `term` have expired for this member and a majority.
    pub(super) fn have_addresses_expired(&self, core: &Core, term: Term) -> bool {
        let now = core.now.monotonic;
        let expiry = &self.virtual_ip.expiry;
        let agrees = |voter: Incarnation| {
            voter == core.parameters.incarnation
                || expiry.answer_of(voter, term).is_some_and(|at| at <= now)
                || !core.rules.hold(Rule::ExpiryOfMajority)
        };

        expiry.expiry_before(term) <= now && core.node.conf_state().is_majority(agrees)
    }

    /// Returns false if a `quorate attend` without a working gate is connected.
    pub(super) fn has_gate(&self, core: &Core) -> bool {
        self.virtual_ip.report.as_ref().is_none_or(|report| report.has_gate)
            || !core.rules.hold(Rule::ShortWaitNeedsGate)
    }
}

/// Returns a time that outlasts `ms` on another machine. The clocks may differ by one percent.
const fn with_clock_drift(ms: u64) -> u64 {
    ms.saturating_add(ms / 100 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_waits_only_for_earlier_terms() {
        let mut expiry = AddressExpiry::default();
        expiry.extend(Term(2), Timestamp(800));
        expiry.extend(Term(4), Timestamp(900));

        assert_eq!(expiry.expiry_before(Term(4)), Timestamp(800));
        assert_eq!(expiry.expiry_before(Term(5)), Timestamp(900));
    }

    #[test]
    fn a_gate_does_not_shorten_an_earlier_permit_without_one() {
        let mut expiry = AddressExpiry::default();
        expiry.record_permit(Term(2), Timestamp(700), false);
        expiry.record_permit(Term(2), Timestamp(800), true);

        assert_eq!(expiry.expiry_before(Term(3)), Timestamp(700 + ADDRESS_GONE_MS));
    }

    #[test]
    fn a_member_that_has_started_assumes_the_longest_expiry() {
        let expiry =
            AddressExpiry { unknown_before: Some(Timestamp(5)), ..AddressExpiry::default() };

        assert_eq!(expiry.expiry_before(Term(1)), Timestamp(5 + UNGATED_EXPIRY_MS));
    }
}
