//! The scenarios of pairs.

use crate::raft::LogEntry;
use crate::replication::message::FreeSpace;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::Crash;
use crate::sim::model::EditTarget;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World};
use crate::sim::{DRAIN_US, RECOVERY_US};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::base::ids::{Digest, LogIndex};
use quorate_model::request::operations::ClusterRequest;

/// The data of a card, and the last entry that it has applied.
struct OwnHistory {
    node: usize,
    data: Digest,
    last: LogEntry,
}

impl World {
    /// Lets a card learn of its vote, but not of an entry that its partner has committed alone (P2).
    pub(in crate::sim) fn vote_ahead_of_log(&mut self, leader: usize) -> Result<(), Violation> {
        let card = self.partner_of(leader);
        let member = self.nodes[card].name.clone();
        let role = |stays_learner| {
            Action::Admin(ClusterRequest::SetRole { member: member.clone(), stays_learner })
        };
        self.command(leader, role(true))?;

        // The entry with the vote follows that with the role.
        let vote = LogIndex(self.oracle.history.len() + 2);
        self.nodes[leader].flush_us = 100 * MS;
        self.send_client(0, leader, vec![role(false)]);
        self.await_until("V25", "the card gets its vote", RECOVERY_US, |world| {
            world.nodes[leader].applied >= vote
        })?;

        // The leader forgets that the vote is committed, and begins its next term as the only voter.
        self.kill(
            leader,
            Crash { unsynced: Unsynced::Lost, is_power_loss: true, down_us: 10 * MS },
        )?;
        let node = &mut self.nodes[card];
        node.disk.limit(Some(node.disk.used()));
        node.process.as_mut().expect("the card runs").agent.set_free_space(FreeSpace::NONE);
        self.run_until(self.time + 1_000 * MS)?;

        self.heal()?;
        self.run_until(self.time + 2 * RECOVERY_US)?;
        self.await_armed()
    }

    /// Lets both fences lie while the link is broken, so that both cards take changes (P8, S48).
    pub(in crate::sim) fn split_by_lie(&mut self, leader: usize) -> Result<(), Violation> {
        self.pair.has_drivers = true;
        self.await_armed()?;
        let cards = [leader, self.partner_of(leader)];
        let loser = self.any_card();
        let winner = self.partner_of(loser);
        self.pair.loser = Some(loser);

        let is_noticed = self.rng.below(2) == 0;
        self.cut(&[(winner, loser), (loser, winner)], DRAIN_US, is_noticed);
        self.await_until("V24", "both cards go on alone", RECOVERY_US, |world| {
            cards.iter().all(|n| world.is_sole_leader(*n))
        })?;

        // The oracle does not expect to find a value that is committed without a lock.
        self.run_plan(loser, vec![Action::Stage(EditTarget::Leaf(0)), Action::Commit])?;
        self.run_plan(winner, vec![Action::Edit(EditTarget::Leaf(0))])?;
        let histories = cards.map(|n| self.own_history(n));
        self.unblock_all();
        self.check_split(&histories)?;

        // With each start, the term of a card overtakes or reaches that of the other.
        for n in [winner, loser, loser] {
            self.pull_card(n, DRAIN_US)?;
            self.insert_card(n)?;
            self.check_split(&histories)?;
        }

        self.command(winner, Action::RemoveMember(self.nodes[loser].name.clone()))?;
        self.await_until("S48", "the removal ends the split", RECOVERY_US, |world| {
            world.nodes[loser].is_gone && !world.shows_split(winner)
        })?;
        self.insert_spare(loser)?;

        let has_passed = self.command(winner, Action::Admin(ClusterRequest::TestFence))?;
        ensure("S48", !has_passed, || "a fence that lies passes its test".to_owned())?;
        self.pair.loser = None;
        self.await_armed()
    }

    /// Returns whether this card has a history of its own, which the oracle does not follow.
    pub(in crate::sim) fn is_split_off(&self, n: usize) -> bool {
        self.pair.loser == Some(n)
    }

    fn own_history(&self, n: usize) -> OwnHistory {
        let node = &self.nodes[n];
        let inspection = node.process.as_ref().expect("the card runs").agent.inspect();
        OwnHistory {
            node: n,
            data: inspection.state.running.digest(&self.model.schema),
            last: node
                .journal
                .entry(inspection.applied.index)
                .expect("an entry of its own")
                .clone(),
        }
    }

    /// Lets the cards meet. Both must keep their logs and see the split, and one has the address.
    fn check_split(&mut self, histories: &[OwnHistory]) -> Result<(), Violation> {
        self.run_until(self.time + RECOVERY_US + 500 * MS)?;
        for OwnHistory { node: n, data, last } in histories {
            let is_kept = self.nodes[*n].journal.entry(last.index) == Some(last)
                && self.is_sole_leader(*n)
                && self.own_history(*n).data == *data;
            ensure("S48", is_kept, || format!("{n} has given up its own log"))?;
            ensure("S48", self.shows_split(*n), || format!("{n} does not see the split"))?;
        }

        let holders = self.vip_helpers.iter().filter(|card| card.expires_at > self.time).count();
        ensure("S48", holders == 1, || format!("{holders} cards have the address"))?;
        self.await_one_driver()
    }

    fn shows_split(&self, n: usize) -> bool {
        let shown = self.nodes[n].process.as_ref().and_then(|process| process.published.as_ref());
        shown.and_then(|shown| shown.view.cluster.pair.as_ref()).is_some_and(|pair| pair.is_split)
    }
}
