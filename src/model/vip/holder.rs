//! Decides when the virtual addresses are set, announced and removed (PROTOCOL VA4, VA8).

use super::gate::opening_ms;
use crate::base::limits::{ADDRESS_PERMIT_MS, ADDRESS_RENEWAL_MS};
use crate::base::time::Timestamp;

/// Milliseconds from each of the first announcements to the next one. A switch may lose the first.
const FIRST_PAUSES_MS: [u64; 2] = [1_000, 4_000];

/// Milliseconds between the later announcements.
const LATER_PAUSE_MS: u64 = 60_000;

/// A change of the network of this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressStep {
    /// Lets the addresses pass the gate until this time.
    OpenGate(Timestamp),
    /// Sets the addresses, or begins their lifetime anew.
    Set,
    Announce,
    Remove,
}

/// The state of the virtual addresses on one machine.
#[derive(Debug, Default)]
pub struct AddressHolder {
    permitted_until: Timestamp,
    /// True if the permit answers a report that has promised a gate.
    needs_gate: bool,
    is_gate_missing: bool,
    connected: usize,
    held: Option<HeldAddresses>,
}

#[derive(Debug)]
struct HeldAddresses {
    open_until: Timestamp,
    renew_at: Timestamp,
    announce_at: Timestamp,
    announcements: usize,
}

impl AddressHolder {
    pub fn holds(&self) -> bool {
        self.held.is_some()
    }

    /// Returns for a report whether the addresses are set. If not, an earlier permit no longer counts.
    pub fn report(&mut self) -> bool {
        if !self.holds() {
            self.revoke();
        }
        self.holds()
    }

    /// Takes the answer to the report that was sent at the time `sent`, and has declared `has_gate`.
    pub fn permit(&mut self, sent: Timestamp, permit_ms: u64, has_gate: bool) {
        self.permitted_until = sent.plus_ms(permit_ms.min(ADDRESS_PERMIT_MS));
        self.needs_gate = has_gate;
    }

    /// Returns for a report whether the gate works, as far as that is known.
    pub fn has_gate(&self) -> bool {
        !self.is_gate_missing
    }

    /// Takes the result of the step `OpenGate`.
    pub fn gate_opened(&mut self, has_worked: bool) {
        self.is_gate_missing = !has_worked;
    }

    /// Takes the number of connected members. One that returns may have announced the addresses
    /// too, after a takeover or if a fence has lied.
    pub fn count_members(&mut self, connected: usize) {
        let has_met_member = connected > std::mem::replace(&mut self.connected, connected);
        if let Some(held) = self.held.as_mut().filter(|_| has_met_member) {
            held.announce_at = Timestamp::default();
            held.announcements = 0;
        }
    }

    /// Ends the permit.
    pub fn revoke(&mut self) {
        self.permitted_until = Timestamp::default();
    }

    /// Returns the step that is due. Call it again with the current time after each step, because the
    /// process may have been paused in between.
    pub fn next_step(&mut self, now: Timestamp) -> Option<AddressStep> {
        if now >= self.permitted_until || self.needs_gate && self.is_gate_missing {
            return self.held.take().map(|_| AddressStep::Remove);
        }
        let new =
            HeldAddresses { open_until: now, renew_at: now, announce_at: now, announcements: 0 };
        let held = self.held.get_or_insert(new);
        if held.open_until < self.permitted_until {
            held.open_until = now.plus_ms(opening_ms(self.permitted_until.ms_since(now)));
            return Some(AddressStep::OpenGate(self.permitted_until));
        }
        if now >= held.renew_at {
            held.renew_at = now.plus_ms(ADDRESS_RENEWAL_MS);
            return Some(AddressStep::Set);
        }
        (now >= held.announce_at).then(|| {
            let pause = FIRST_PAUSES_MS.get(held.announcements).unwrap_or(&LATER_PAUSE_MS);
            held.announce_at = now.plus_ms(*pause);
            held.announcements = held.announcements.saturating_add(1);
            AddressStep::Announce
        })
    }
}

#[cfg(test)]
mod tests {
    use super::AddressStep::{Announce, OpenGate, Remove, Set};
    use super::*;

    fn steps(holder: &mut AddressHolder, ms: u64) -> Vec<AddressStep> {
        std::iter::from_fn(|| holder.next_step(Timestamp(ms))).collect()
    }

    #[test]
    fn an_address_is_renewed_until_the_permit_ends() {
        let mut holder = AddressHolder::default();
        assert_eq!(steps(&mut holder, 10), []);
        holder.permit(Timestamp(10), 700, true);
        assert_eq!(steps(&mut holder, 20), [OpenGate(Timestamp(710)), Set, Announce]);
        assert_eq!(steps(&mut holder, 219), []);
        assert_eq!(steps(&mut holder, 220), [Set]);
        assert_eq!(steps(&mut holder, 710), [Remove]);
    }

    #[test]
    fn a_permit_for_a_gate_is_not_used_without_one() {
        let mut holder = AddressHolder::default();
        holder.permit(Timestamp(0), 700, true);
        assert_eq!(holder.next_step(Timestamp(1)), Some(OpenGate(Timestamp(700))));
        holder.gate_opened(false);
        assert_eq!(steps(&mut holder, 1), [Remove]);

        holder.permit(Timestamp(20), 700, holder.has_gate());
        assert_eq!(steps(&mut holder, 21), [OpenGate(Timestamp(720)), Set, Announce]);
    }

    #[test]
    fn announcements_become_rare() {
        let mut holder = AddressHolder::default();
        let seconds = (0..130).filter(|s| {
            holder.permit(Timestamp(s * 1000), 700, true);
            steps(&mut holder, s * 1000).contains(&Announce)
        });
        assert_eq!(seconds.collect::<Vec<_>>(), [0, 1, 5, 65, 125]);
    }

    #[test]
    fn the_announcements_begin_again_when_a_member_returns() {
        let mut holder = AddressHolder::default();
        let seconds = (0..40).filter(|s| {
            holder.count_members(if (10..20).contains(s) { 1 } else { 2 });
            holder.permit(Timestamp(s * 1000), 700, true);
            steps(&mut holder, s * 1000).contains(&Announce)
        });
        assert_eq!(seconds.collect::<Vec<_>>(), [0, 1, 5, 20, 21, 25]);
    }

    #[test]
    fn a_process_that_was_paused_after_a_renewal_removes_the_address_unannounced() {
        let mut holder = AddressHolder::default();
        holder.permit(Timestamp(0), 700, true);
        assert_eq!(holder.next_step(Timestamp(1)), Some(OpenGate(Timestamp(700))));
        assert_eq!(holder.next_step(Timestamp(1)), Some(Set));
        assert_eq!(steps(&mut holder, 5_000), [Remove]);
    }

    #[test]
    fn a_report_without_an_address_ends_the_permit() {
        let mut holder = AddressHolder::default();
        holder.permit(Timestamp(0), 700, true);
        assert!(!holder.report());
        assert_eq!(steps(&mut holder, 1), []);
    }
}
