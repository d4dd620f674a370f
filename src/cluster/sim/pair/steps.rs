//! Single events that happen to an armed pair, each with the outcome that it must have.

use super::fence::FENCE_US;
use crate::agent::event::SessionEvent;
use crate::limits::{SWITCH_SILENCE_MS, SWITCH_TIMEOUT_MS};
use crate::replication::message::Invitee;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Crash, Node};
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World, WorldPhase};
use crate::sim::{DRAIN_US, PROBE_WAIT_US};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::request::operations::ClusterRequest;

/// The time from a crash until the survivor decides requests.
const FAILOVER_US: u64 = 1_500 * MS + FENCE_US;
/// The time in which a card that stops becomes a learner.
const STOP_US: u64 = 300 * MS;
/// The time that a new node gives each of its requests.
const JOIN_STEP_US: u64 = 500 * MS;
const JOIN_ATTEMPTS: usize = 6;

impl World {
    /// Lets a card crash, and then one other event happen.
    pub(super) fn run_single_events(&mut self) -> Result<(), Violation> {
        // The policy `fully-synchronous` would wait for the absent card.
        let n = self.any_card();
        self.command(n, Action::Policy(Policy::default()))?;

        self.resume_clients()?;
        self.crash_card(n)?;
        self.insert_card(n)?;
        self.await_armed()?;

        let n = self.any_card();
        match self.rng.below(7) {
            0 => self.replace_card(n),
            1 => self.fill_disk(n),
            2 => self.test_fence(n),
            3 => self.grow_and_shrink(),
            4 => self.crash_in_switch(n),
            _ => self.update_in_turn(n),
        }
    }

    /// Lets the clients finish, and sends the request of an operator. Returns whether it got ok.
    pub(super) fn command(&mut self, n: usize, action: Action) -> Result<bool, Violation> {
        self.phase = WorldPhase::Probe;
        self.wait_for_clients()?;

        // Closing the session counts, too.
        let expected = self.oracle.counts.acknowledged + 2;
        self.run_plan(n, vec![action])?;
        Ok(self.oracle.counts.acknowledged >= expected)
    }

    pub(super) fn resume_clients(&mut self) -> Result<(), Violation> {
        self.phase = WorldPhase::Healed;
        self.wake_clients();

        let wait = self.rng.below(500 * MS);
        self.run_until(self.time + wait)
    }

    /// Crashes a card, and keeps it off. Its partner must write, and have the address (V24).
    pub(super) fn crash_card(&mut self, n: usize) -> Result<(), Violation> {
        let survivor = self.partner_of(n);
        self.nodes[n].card.is_out = true;
        self.plan_crash(n);
        self.await_until("V24", "the card ends", DRAIN_US, |world| {
            world.nodes[n].process.is_none()
        })?;

        self.await_until(
            "V24",
            "the survivor decides, and has the address",
            FAILOVER_US,
            |world| {
                world.is_sole_leader(survivor)
                    && world.vip_helpers[survivor].expires_at > world.time
            },
        )?;
        self.await_one_driver()?;
        self.await_write()
    }

    fn await_write(&mut self) -> Result<(), Violation> {
        let revision = self.oracle.history.last_state().revision;
        self.await_until("V24", "a new change is acknowledged", PROBE_WAIT_US, |world| {
            world.oracle.acknowledged > revision
        })
    }

    pub(super) fn insert_card(&mut self, n: usize) -> Result<(), Violation> {
        self.nodes[n].card.is_out = false;
        self.start(n)
    }

    /// Stops a card, and keeps it off.
    pub(super) fn pull_card(&mut self, n: usize, within_us: u64) -> Result<(), Violation> {
        self.nodes[n].card.is_out = true;
        self.stop_card(n);
        self.await_until("V24", "the card stops", within_us, |world| {
            world.nodes[n].process.is_none()
        })
    }

    /// Destroys a card with its disk. An empty one takes its place (P5).
    fn replace_card(&mut self, n: usize) -> Result<(), Violation> {
        self.crash_card(n)?;
        self.nodes[n].is_gone = true;
        self.insert_spare(n)
    }

    pub(super) fn insert_spare(&mut self, lost: usize) -> Result<(), Violation> {
        let name = self.nodes[lost].name.clone();
        let is_admitted = self.try_to_join(&name)?;
        ensure("V25", is_admitted, || "the spare card is not admitted".to_owned())?;
        self.await_armed()
    }

    /// Lets an empty seed ask the leader to admit it (G2). Returns whether it was admitted.
    fn try_to_join(&mut self, name: &str) -> Result<bool, Violation> {
        let n = self.nodes.len();
        for _ in 0..JOIN_ATTEMPTS {
            // The wall clocks differ by years, so a token of another member may have expired.
            let member = self.nodes.iter().position(Node::is_active_leader).unwrap_or_default();
            let secret = u128::from(self.rng.next()).to_le_bytes();
            let address = format!("node-{n}:1");
            let invitee = Invitee { name: name.to_owned(), address, is_seed: true };
            self.forward_for_node(
                member,
                name.to_owned(),
                SessionEvent::Invite(secret, invitee, None),
            );
            self.run_until(self.time + JOIN_STEP_US)?;

            self.join_with(member, name.to_owned(), secret);
            self.run_until(self.time + JOIN_STEP_US)?;
            if self.nodes.len() > n {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fills the disk of a card. Once the card notices that, its partner must go on alone (P1).
    fn fill_disk(&mut self, n: usize) -> Result<(), Violation> {
        let partner = self.partner_of(n);
        self.trace(format_args!("{n} has a full disk"));
        self.nodes[n].disk.limit(Some(self.nodes[n].disk.used()));

        let has_space = |world: &Self| {
            world.nodes[n]
                .process
                .as_ref()
                .is_some_and(|process| !process.agent.free_space().is_full())
        };
        let end = self.time + PROBE_WAIT_US;
        while has_space(self) && self.time < end {
            self.run_until(self.time + 20 * MS)?;
        }

        if !has_space(self) {
            self.await_until("V24", "the card with space decides alone", PROBE_WAIT_US, |world| {
                world.is_sole_leader(partner)
            })?;
            self.await_write()?;
        }
        self.nodes[n].disk.limit(None);
        Ok(())
    }

    /// Tests the fence of a card, which must reset the partner without a failover (P9).
    fn test_fence(&mut self, n: usize) -> Result<(), Violation> {
        let partner = self.partner_of(n);
        let process = self.nodes[partner].start_count;
        let failovers = self.oracle.counts.failovers;

        let has_passed = self.command(n, Action::Admin(ClusterRequest::TestFence))?;
        let is_reset = !self.is_running(partner, process);
        ensure("V25", has_passed && is_reset && self.oracle.counts.failovers == failovers, || {
            format!("the test of the fence of {n}: passed {has_passed}, reset {is_reset}")
        })
    }

    /// Gives both cards new models in turn. Neither the stops nor the switch need a fence (P1, P7).
    fn update_in_turn(&mut self, first: usize) -> Result<(), Violation> {
        self.pair.forbids_fence = true;
        self.install_in_turn(first)?;
        self.await_switch()
    }

    /// Crashes a card for good in the middle of a switch. Its partner must go on (P7).
    fn crash_in_switch(&mut self, first: usize) -> Result<(), Violation> {
        self.install_in_turn(first)?;

        // Locks would delay the switch.
        self.phase = WorldPhase::Draining;
        self.await_until("V14", "a card starts with the new models", 2 * DRAIN_US, |world| {
            world.members().iter().any(|n| world.has_switched(*n))
        })?;
        let wait = self.rng.below(100 * MS);
        self.run_until(self.time + wait)?;

        let n = self.any_card();
        let survivor = self.partner_of(n);
        self.nodes[n].card.is_out = true;
        self.kill(n, Crash { unsynced: Unsynced::Lost, is_power_loss: true, down_us: 0 })?;

        // The survivor waits twice as long as its own start has taken.
        let within_us = SWITCH_SILENCE_MS * MS + FAILOVER_US + 10_000 * MS;
        self.await_until("V24", "the survivor of a switch decides", within_us, |world| {
            world.is_sole_leader(survivor)
        })?;
        self.insert_card(n)?;
        self.await_switch()
    }

    fn install_in_turn(&mut self, first: usize) -> Result<(), Violation> {
        for n in [first, self.partner_of(first)] {
            self.await_armed()?;
            let hook_us = self.nodes[n].card.driver.rest_of_hook_us(self.time);
            self.pull_card(n, STOP_US + hook_us)?;
            ensure("V24", self.is_sole_leader(self.partner_of(n)), || {
                format!("{n} has stopped, but its partner does not decide alone")
            })?;

            self.run_until(self.time + FAILOVER_US)?;
            self.nodes[n].models.is_upgraded = true;
            self.insert_card(n)?;
        }
        Ok(())
    }

    /// Restarts both cards, in case no fault has done so, and waits for the switch.
    pub(super) fn install_models(&mut self) -> Result<(), Violation> {
        for n in self.members() {
            self.pull_card(n, DRAIN_US)?;
            self.insert_card(n)?;
            self.await_armed()?;
        }
        self.await_switch()
    }

    fn await_switch(&mut self) -> Result<(), Violation> {
        // Locks would delay the switch.
        self.run_until(self.time + 500 * MS)?;
        self.phase = WorldPhase::Draining;

        // So do the edits that a client has left in the candidate, until the leader stops waiting.
        let has_edits = self.oracle.history.last_state().candidate.is_some();
        let within_us = 2 * DRAIN_US + if has_edits { SWITCH_TIMEOUT_MS * MS } else { 0 };
        self.await_until("V14", "the new models are in force", within_us, |world| {
            world.oracle.history.last_state().schema_id == world.model.next_schema.schema_id
        })
    }

    /// Makes the pair a cluster of three, and any two of these a pair again.
    fn grow_and_shrink(&mut self) -> Result<(), Violation> {
        self.pair.forbids_fence = true;
        let is_admitted = self.try_to_join("third")?;
        ensure("S18", !is_admitted, || "a pair admits a third member".to_owned())?;

        self.restart_with_setting(false)?;
        self.try_to_join("third")?;
        self.await_until("V25", "three members vote", DRAIN_US, |world| world.all_vote(3))?;

        let leaver = self.any_card();
        self.command(
            self.partner_of(leaver),
            Action::RemoveMember(self.nodes[leaver].name.clone()),
        )?;
        self.quiesce()?;
        self.resume_clients()?;
        self.restart_with_setting(true)?;
        self.await_armed()?;

        self.pair.forbids_fence = false;
        let n = self.any_card();
        self.crash_card(n)?;
        self.insert_card(n)
    }

    fn restart_with_setting(&mut self, has_setting: bool) -> Result<(), Violation> {
        self.pair.has_setting = has_setting;
        for n in self.members() {
            self.pull_card(n, DRAIN_US)?;
            self.run_until(self.time + FAILOVER_US)?;
            self.insert_card(n)?;
            self.await_until("V25", "both members vote", DRAIN_US, |world| world.all_vote(2))?;
        }
        Ok(())
    }
}
