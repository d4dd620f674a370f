//! Finds out when the virtual addresses of earlier leaders have expired (PROTOCOL VA9).

use crate::agent::context::Core;
use crate::agent::effects::ToPeer;
use crate::agent::peers::Peers;
use crate::limits::GATE_CLOSED_MS;
use crate::replication::message::{KeepaliveOk, PeerMessage};
use crate::rules::Rule;
use quorate_model::base::ids::{Incarnation, Term};
use quorate_model::base::limits::{ADDRESS_GONE_MS, ADDRESS_PERMIT_MS};
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// Milliseconds from a proof until the kernel has removed the addresses that it permits.
pub(super) const UNGATED_MS: u64 = on_any_clock(ADDRESS_PERMIT_MS + ADDRESS_GONE_MS);

/// Milliseconds from a proof until the gate has muted them.
const GATED_MS: u64 = on_any_clock(ADDRESS_PERMIT_MS + GATE_CLOSED_MS);

/// The expiry of the addresses that this member has supported, by a permit or as part of a proof.
#[derive(Debug, Default)]
pub(super) struct AddressExpiry {
    /// The last term with such addresses, and their expiry.
    latest: Option<(Term, Timestamp)>,
    /// The expiry for all terms before that one.
    earlier: Timestamp,
    /// The last start or change of the members. The two times may miss addresses from before it.
    doubted_at: Option<Timestamp>,
    /// The last time at which this member has promised a gate.
    promised_at: Option<Timestamp>,
    /// The expiry of its own addresses without a gate.
    ungated_until: Timestamp,
    /// The expiry that each voter has stated for the terms before the given one.
    answers: BTreeMap<Incarnation, (Term, Timestamp)>,
}

impl AddressExpiry {
    /// Returns whether the voters behind this proof may count on a gate.
    pub(super) fn needs_gate(&self, proven: Timestamp) -> bool {
        self.promised_at >= Some(proven)
    }

    /// Records a permit of this member that ends at `end`.
    pub(super) fn permitted(&mut self, term: Term, end: Timestamp, has_gate: bool) {
        if has_gate {
            return self.support(term, end.plus_ms(GATE_CLOSED_MS));
        }

        self.ungated_until = self.ungated_until.max(end.plus_ms(ADDRESS_GONE_MS));
        self.support(term, self.ungated_until);
    }

    fn support(&mut self, term: Term, until: Timestamp) {
        debug_assert!(self.latest.is_none_or(|(latest, _)| latest <= term), "terms only rise");

        if let Some((_, expiry)) = self.latest.filter(|(latest, _)| *latest < term) {
            self.earlier = self.earlier.max(expiry);
        }

        self.latest = self.latest.max(Some((term, until)));
    }

    /// Returns the expiry for the terms before `term`.
    fn before(&self, term: Term) -> Timestamp {
        let latest = self.latest.filter(|(latest, _)| *latest < term).map(|(_, expiry)| expiry);
        let doubt = self.doubted_at.map(|at| at.plus_ms(UNGATED_MS));
        self.earlier.max(latest.max(doubt).unwrap_or_default())
    }

    fn answer_of(&self, voter: Incarnation, term: Term) -> Option<Timestamp> {
        let (query_term, expiry) = *self.answers.get(&voter)?;
        (query_term == term).then_some(expiry)
    }
}

impl Peers {
    /// Assumes the longest expiry, because this member has started or the members have changed.
    pub(in crate::agent) fn doubt_address_expiry(&mut self, core: &Core) {
        let expiry = &mut self.address.expiry;
        expiry.doubted_at = Some(core.now.monotonic);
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
            self.has_gate(core) && core.now.monotonic >= self.address.expiry.ungated_until;
        if !matters || !is_gated {
            return PeerMessage::KeepaliveOk(ok);
        }

        let address = &mut self.address;
        address.expiry.promised_at = Some(ok.at);
        let is_cleared = address.cleared == Some(ok.term);
        PeerMessage::GatedKeepaliveOk { ok, is_cleared }
    }

    /// Records an answer to a keepalive that promises no gate.
    pub(in crate::agent) fn support_ungated(&mut self, core: &Core, ok: &KeepaliveOk) {
        if ok.term == core.node.term() {
            self.address.expiry.support(ok.term, core.now.monotonic.plus_ms(UNGATED_MS));
        }
    }

    /// Records an answer to a keepalive that promises a gate.
    pub(in crate::agent) fn support_gated(
        &mut self,
        core: &Core,
        ok: &KeepaliveOk,
        is_cleared: bool,
    ) {
        if ok.term != core.node.term() {
            return;
        }

        let expiry = &mut self.address.expiry;
        expiry.support(ok.term, core.now.monotonic.plus_ms(GATED_MS));

        // No address is left but those behind the gate of this leader.
        if is_cleared && expiry.doubted_at < Some(ok.sent) {
            expiry.doubted_at = None;
        }
    }

    /// Answers the leader of `term`, unless this member could still confirm an earlier one.
    pub(in crate::agent) fn expiry_queried(
        &mut self,
        core: &mut Core,
        from: Incarnation,
        term: Term,
    ) {
        if core.node.term() < term {
            return;
        }

        let within_ms = self.address.expiry.before(term).ms_since(core.now.monotonic);
        let message = PeerMessage::ExpiryIs { term, within_ms };
        core.effects.sends.push(ToPeer { to: from, message });
    }

    pub(in crate::agent) fn on_expiry_reply(
        &mut self,
        core: &Core,
        from: Incarnation,
        term: Term,
        within_ms: u64,
    ) {
        let expiry = core.now.monotonic.plus_ms(on_any_clock(within_ms));
        self.address.expiry.answers.insert(from, (term, expiry));
    }

    /// Asks the voters that have not answered in this term.
    pub(super) fn query_expiry(&mut self, core: &mut Core, term: Term) {
        for to in core.node.conf_state().voters {
            let has_answered = self.address.expiry.answer_of(to, term).is_some();
            if !has_answered && self.connected.contains(&to) {
                core.effects.sends.push(ToPeer { to, message: PeerMessage::ExpiryQuery { term } });
            }
        }
    }

    /// Returns whether the addresses before `term` have expired for this member and a majority.
    pub(super) fn have_addresses_expired(&self, core: &Core, term: Term) -> bool {
        let now = core.now.monotonic;
        let expiry = &self.address.expiry;
        let agrees = |voter: Incarnation| {
            voter == core.parameters.incarnation
                || expiry.answer_of(voter, term).is_some_and(|at| at <= now)
                || !core.rules.hold(Rule::ExpiryOfMajority)
        };

        expiry.before(term) <= now && core.node.conf_state().is_majority(agrees)
    }

    /// Returns false if a `quorate attend` without a working gate is connected.
    pub(super) fn has_gate(&self, core: &Core) -> bool {
        self.address.report.as_ref().is_none_or(|report| report.has_gate)
            || !core.rules.hold(Rule::ShortWaitNeedsGate)
    }
}

/// Returns a time that outlasts `ms` on another machine. The clocks may differ by one percent.
const fn on_any_clock(ms: u64) -> u64 {
    ms.saturating_add(ms / 100 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_waits_only_for_earlier_terms() {
        let mut expiry = AddressExpiry::default();
        expiry.support(Term(2), Timestamp(800));
        expiry.support(Term(4), Timestamp(900));

        assert_eq!(expiry.before(Term(4)), Timestamp(800));
        assert_eq!(expiry.before(Term(5)), Timestamp(900));
    }

    #[test]
    fn a_gate_does_not_shorten_an_earlier_permit_without_one() {
        let mut expiry = AddressExpiry::default();
        expiry.permitted(Term(2), Timestamp(700), false);
        expiry.permitted(Term(2), Timestamp(800), true);

        assert_eq!(expiry.before(Term(3)), Timestamp(700 + ADDRESS_GONE_MS));
    }

    #[test]
    fn a_member_that_has_started_assumes_the_longest_expiry() {
        let expiry = AddressExpiry { doubted_at: Some(Timestamp(5)), ..AddressExpiry::default() };

        assert_eq!(expiry.before(Term(1)), Timestamp(5 + UNGATED_MS));
    }
}
