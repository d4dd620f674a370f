//! The checks of a card after each step (PROTOCOL S45, S46).

use crate::agent::effects::Effects;
use crate::raft::{EntryKind, LogEntry, LogPosition, MembershipChange};
use crate::replication::entry::{Body, Entry, MemberChange};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::world::{MS, World, WorldPhase};
use quorate_model::base::ids::Term;

/// The status of a card in its pair, as it was last seen.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct CardStatus {
    pub(super) voters: usize,
    /// True if it is the only voter in its own log.
    pub(super) is_sole_voter: bool,
    pub(super) is_armed: bool,
    leads: bool,
}

impl World {
    /// Checks a card whose journal has the writes of these effects.
    pub(in crate::sim) fn check_card(
        &mut self,
        n: usize,
        effects: &Effects,
    ) -> Result<(), Violation> {
        if !self.pair.is_on {
            return Ok(());
        }

        let mut is_step = self.record_status(n);
        let mut goes_on_alone = false;
        for entry in effects.persist.iter().flat_map(|persist| &persist.write.entries) {
            is_step |= entry.kind == EntryKind::Membership;
            if self.is_forced(n, entry) {
                self.trace(format_args!("{n} goes on alone at {}", entry.index));
                self.nodes[n].card.forced_entry =
                    Some(LogPosition { index: entry.index, term: entry.term });
                self.oracle.counts.failovers += 1;
                goes_on_alone = true;
            }
        }
        if is_step {
            self.crash_at_step();
        }
        self.fault_at_commit(n);

        // An armed card is checked like the only voter, because one crash would make it so.
        let status = self.nodes[n].card.status;
        if self.has_lying_fence() {
            Ok(())
        } else if goes_on_alone || status.is_sole_voter {
            self.check_sole_voter(n, "is the only voter")
        } else if status.is_armed {
            self.check_sole_voter(n, "is armed")
        } else {
            Ok(())
        }
    }

    /// Returns whether the status of the card has changed.
    fn record_status(&mut self, n: usize) -> bool {
        let node = &mut self.nodes[n];
        let Some(process) = &node.process else { return false };

        let inspection = process.agent.inspect();
        if !inspection.connected_peers.is_empty() {
            node.card.connected_process = process.number;
        }

        let status = CardStatus {
            voters: inspection.conf_state.voters.len(),
            is_sole_voter: inspection.conf_state.voters == [node.incarnation],
            is_armed: inspection.is_armed,
            leads: inspection.leader_term.is_some(),
        };
        let is_new = std::mem::replace(&mut node.card.status, status) != status;
        if is_new {
            self.trace(format_args!("{n} has {status:?}"));
        }
        is_new
    }

    /// Checks that no other card is the only voter (S45), and that nothing is lost (S46).
    fn check_sole_voter(&self, n: usize, what: &str) -> Result<(), Violation> {
        for (other, node) in self.nodes.iter().enumerate() {
            let is_rival = other != n && !node.is_gone && node.card.status.is_sole_voter;
            ensure("S45", !is_rival, || format!("{n} {what}, while {other} is the only voter"))?;
        }

        let Some(last) = self.oracle.history.last_before(Term(u64::MAX)) else { return Ok(()) };
        ensure("S46", self.nodes[n].journal.has(last), || {
            format!("{n} {what}, but lacks the committed entry {last:?}")
        })
    }

    /// Returns whether this is the entry with which the card goes on after its fence (P4).
    pub(in crate::sim) fn is_forced(&self, n: usize, entry: &LogEntry) -> bool {
        if !self.pair.is_on || entry.kind != EntryKind::Membership {
            return false;
        }

        let change = MembershipChange::decode(&entry.data).expect("a change of members");
        match Entry::decode(change.context()).expect("an entry").body {
            Body::Membership { request, change: MemberChange::Fenced { .. } } => {
                request.txid.incarnation == self.nodes[n].incarnation
            }
            _ => false,
        }
    }

    /// Sometimes causes a failover at a moment when only the leader knows of a commit.
    fn fault_at_commit(&mut self, n: usize) {
        let Some(process) = &self.nodes[n].process else { return };
        let is_first = process.agent.applied().0 > self.oracle.history.len();
        if !is_first || self.phase != WorldPhase::Faults {
            return;
        }

        let partner = self.partner_of(n);
        if !self.nodes[partner].card.status.is_armed || self.rng.below(10) != 0 {
            return;
        }

        let takes = 400 * MS + self.rng.below(2_000 * MS);
        match self.rng.below(6) {
            0 => self.cut(&[(n, partner)], takes, false),
            1 => self.cut(&[(partner, n)], takes, false),
            2 => self.cut(&[(n, partner), (partner, n)], takes, true),
            3 => self.nodes[n].paused_until = self.time + takes,
            _ => self.plan_crash(n),
        }
    }

    /// Sometimes crashes either card during its next effects, because its role is changing.
    pub(super) fn crash_at_step(&mut self) {
        let may_crash = self.pair.crashes_at_steps && self.phase == WorldPhase::Faults;
        if may_crash && self.rng.below(12) == 0 {
            let n = self.any_card();
            self.plan_crash(n);
        }
    }
}
