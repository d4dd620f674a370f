//! The absence check of each card, and the starts after a power cut (PROTOCOL P10, S55, V30).

use super::fence::TIMEOUT_MS;
use crate::agent::effects::NextStart;
use crate::limits::{ABSENCE_CHECK_PAUSE_MS, TAKEOVER_WAIT_MS};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::Crash;
use crate::sim::model::EditTarget;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World};
use crate::sim::{DRAIN_US, RECOVERY_US};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::vip::fence::{AbsenceReport, FenceCommand, FenceReport, FenceResult};

const WAIT_MS: u64 = TAKEOVER_WAIT_MS;
/// The time from a start in which a card has waited, and has run its check twice.
const DECISION_US: u64 = (WAIT_MS + 2 * ABSENCE_CHECK_PAUSE_MS) * MS;

impl World {
    pub(in crate::sim) fn partner_wait_ms(&self) -> Option<u64> {
        self.pair.has_absence_check.then_some(WAIT_MS)
    }

    pub(in crate::sim) fn absence_report(&self, n: usize) -> Option<AbsenceReport> {
        let last = self.nodes[n].card.fence.last_check.clone();
        let check = FenceReport { timeout_ms: TIMEOUT_MS, last };
        Some(AbsenceReport { wait_ms: self.partner_wait_ms()?, check })
    }

    /// Looks at the presence line of the other slot.
    pub(in crate::sim) fn check_absence(&mut self, n: usize, order: &FenceCommand) {
        let partner = self.nodes.iter().rfind(|node| node.name == order.partner);
        let is_absent = partner.is_none_or(|node| node.card.is_out || node.is_gone);

        let outcome = if is_absent { Ok(()) } else { Err("the other slot has a card".to_owned()) };
        self.nodes[n].card.fence.last_check = Some(FenceResult { id: order.id, outcome });
    }

    /// Ends a run: only one card returns from a power cut. It must take over with all its data (V30, S29).
    pub(super) fn start_one_card(&mut self) -> Result<(), Violation> {
        self.await_armed()?;
        let n = self.any_card();
        let partner = self.partner_of(n);
        self.nodes[partner].card.is_out = true;
        self.cut_power(Unsynced::Lost)?;

        self.run_until(self.time + WAIT_MS * MS * 9 / 10)?;
        self.check_no_takeover(&[n], "has not waited for its partner")?;
        self.await_until("V30", "the card takes over", DECISION_US, |world| {
            world.nodes[n].next_start.is_some()
        })?;

        let Some(NextStart::TakeOver(takeover)) = self.nodes[n].next_start.clone() else {
            return Err(Violation::new("V30", format!("{n} plans something else than a takeover")));
        };
        self.oracle.counts.takeovers += 1;
        self.check_first_state(n, &takeover).map(drop)
    }

    /// Lets both cards return from a power cut, but not the link between them.
    pub(in crate::sim) fn start_without_link(&mut self, leader: usize) -> Result<(), Violation> {
        // A card without a configuration never takes over.
        self.run_plan(leader, vec![Action::Edit(EditTarget::Leaf(0))])?;
        self.await_armed()?;
        let partner = self.partner_of(leader);
        self.cut_power(Unsynced::Lost)?;
        self.cut(&[(leader, partner), (partner, leader)], DECISION_US, true);

        self.run_until(self.time + DECISION_US)?;
        self.check_no_takeover(&[leader, partner], "has a partner that runs")?;
        self.await_armed()
    }

    /// Cuts the power while a card is empty, and later while it catches up. Only that card returns.
    pub(in crate::sim) fn start_laggards(&mut self, leader: usize) -> Result<(), Violation> {
        self.await_armed()?;
        let laggard = self.partner_of(leader);
        if self.seed.is_multiple_of(3) {
            return self.start_and_expect_wait(laggard, "is empty");
        }

        self.run_plan(leader, vec![Action::Edit(EditTarget::Leaf(0))])?;
        self.resume_clients()?;
        self.crash_card(laggard)?;
        self.run_until(self.time + RECOVERY_US)?;

        // The card gets the entries that it has missed, but its `NodeUp` does not reach the leader.
        self.insert_card(laggard)?;
        let end = self.time + DRAIN_US;
        while !self.knows_of_gap(laggard) {
            ensure("V25", self.time < end, || "the card does not learn of its gap".to_owned())?;
            self.delay_bulk(laggard, leader, self.time + 1_000 * MS);
            self.run_until(self.time + MS / 20)?;
        }
        self.start_and_expect_wait(laggard, "was catching up")
    }

    fn knows_of_gap(&self, n: usize) -> bool {
        let node = &self.nodes[n];
        let inspection = node.process.as_ref().map(|process| process.agent.inspect());
        inspection.is_some_and(|inspection| {
            inspection.state.member(node.incarnation).is_some_and(|own| !own.is_up)
        })
    }

    /// Cuts the power, and lets a card return that must wait for its partner.
    fn start_and_expect_wait(&mut self, n: usize, why: &str) -> Result<(), Violation> {
        let partner = self.partner_of(n);
        self.nodes[partner].card.is_out = true;
        self.cut_power(Unsynced::Kept)?;

        self.run_until(self.time + DECISION_US)?;
        self.check_no_takeover(&[n], why)?;
        self.insert_card(partner)?;
        self.await_armed()
    }

    fn cut_power(&mut self, unsynced: Unsynced) -> Result<(), Violation> {
        self.pair.has_absence_check = true;
        for n in self.members() {
            self.kill(n, Crash { unsynced, is_power_loss: true, down_us: MS })?;
        }
        Ok(())
    }

    /// Checks that none of these cards takes over. `members` would omit a card that has done so.
    fn check_no_takeover(&self, cards: &[usize], why: &str) -> Result<(), Violation> {
        let taker = cards.iter().find(|n| self.nodes[**n].next_start.is_some());
        ensure("S55", taker.is_none(), || format!("{taker:?} takes over by itself, but {why}"))
    }
}
