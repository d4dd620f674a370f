//! The scenarios of pairs.

use crate::raft::LogEntry;
use crate::replication::message::FreeSpace;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::Death;
use crate::sim::model::Spot;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World};
use crate::sim::{HEALED_US, QUIET_US};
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
            Action::Operate(ClusterRequest::SetRole { member: member.clone(), stays_learner })
        };
        self.command(leader, role(true))?;

        // The entry with the vote follows that with the role.
        let vote = LogIndex(self.oracle.history.len() + 2);
        self.nodes[leader].flush_us = 100 * MS;
        self.send_client(0, leader, vec![role(false)]);
        self.await_that("V25", "the card gets its vote", HEALED_US, |world| {
            world.nodes[leader].applied >= vote
        })?;

        // The leader forgets that the vote is committed, and begins its next term as the only voter.
        self.kill(leader, Death { unsynced: Unsynced::Lost, power: true, down_us: 10 * MS })?;
        let node = &mut self.nodes[card];
        node.disk.limit(Some(node.disk.used()));
        node.life.as_mut().expect("the card runs").agent.set_free_space(FreeSpace::NONE);
        self.run_until(self.time + 1_000 * MS)?;

        self.heal()?;
        self.run_until(self.time + 2 * HEALED_US)?;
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

        let is_noticed = self.chance.below(2) == 0;
        self.cut(&[(winner, loser), (loser, winner)], QUIET_US, is_noticed);
        self.await_that("V24", "both cards go on alone", HEALED_US, |world| {
            cards.iter().all(|n| world.decides_alone(*n))
        })?;

        // The oracle does not expect to find a value that is committed without a lock.
        self.run_plan(loser, vec![Action::Stage(Spot::Leaf(0)), Action::Commit])?;
        self.run_plan(winner, vec![Action::Edit(Spot::Leaf(0))])?;
        let histories = cards.map(|n| self.own_history(n));
        self.free_all();
        self.check_split(&histories)?;

        // With each start, the term of a card overtakes or reaches that of the other.
        for n in [winner, loser, loser] {
            self.pull_card(n, QUIET_US)?;
            self.insert_card(n)?;
            self.check_split(&histories)?;
        }

        self.command(winner, Action::Expel(self.nodes[loser].name.clone()))?;
        self.await_that("S48", "the removal ends the split", HEALED_US, |world| {
            world.nodes[loser].is_gone && !world.shows_split(winner)
        })?;
        self.insert_spare(loser)?;

        let has_passed = self.command(winner, Action::Operate(ClusterRequest::TestFence))?;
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
        let seen = node.life.as_ref().expect("the card runs").agent.inspect();
        OwnHistory {
            node: n,
            data: seen.state.running.digest(&self.model.schema),
            last: node.journal.entry(seen.applied.index).expect("an entry of its own").clone(),
        }
    }

    /// Lets the cards meet. Both must keep their logs and see the split, and one has the address.
    fn check_split(&mut self, histories: &[OwnHistory]) -> Result<(), Violation> {
        self.run_until(self.time + HEALED_US + 500 * MS)?;
        for OwnHistory { node: n, data, last } in histories {
            let is_kept = self.nodes[*n].journal.entry(last.index) == Some(last)
                && self.decides_alone(*n)
                && self.own_history(*n).data == *data;
            ensure("S48", is_kept, || format!("{n} has given up its own log"))?;
            ensure("S48", self.shows_split(*n), || format!("{n} does not see the split"))?;
        }

        let holders = self.attendants.iter().filter(|card| card.gone_at > self.time).count();
        ensure("S48", holders == 1, || format!("{holders} cards have the address"))?;
        self.await_one_driver()
    }

    fn shows_split(&self, n: usize) -> bool {
        let shown = self.nodes[n].life.as_ref().and_then(|life| life.published.as_ref());
        shown.and_then(|shown| shown.view.cluster.pair.as_ref()).is_some_and(|pair| pair.is_split)
    }
}
