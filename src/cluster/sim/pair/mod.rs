//! Runs of two control cards (PROTOCOL P1 to P10).
//!
//! First, random faults happen, and fences misbehave. Then single events follow, each of which the
//! pair must get over (`steps.rs`). Clients work on both cards, and there is a virtual address.

mod checks;
mod drivers;
mod fence;
mod lone_start;
mod scripts;
mod steps;

use super::checks::oracle::Violation;
use super::environment::network::NetworkQuality;
use super::environment::node::{Crash, NodeInput};
use super::scripted::virtual_ip::SimVipHelper;
use super::workload::applications::ApplicationMix;
use super::world::{MS, World, WorldEvent, WorldPhase};
use super::{DRAIN_US, WARM_UP_US};
use crate::limits::GIVE_UP_VOTE_MS;
use crate::raft::LogPosition;
use crate::storage::simulated_disk::Unsynced;
use checks::CardStatus;
use drivers::SimDriver;
use fence::{FenceReset, SimFence};
use quorate_model::vip::fence::FenceResult;

pub(super) use drivers::DRIVER;

/// The silence after which the active card fences, as with the default settings.
pub(super) const FENCE_AFTER_MS: u64 = 500;
/// The longest time for which a pause, a cut or a stray message has an effect.
const AFTERMATH_US: u64 = 3_000 * MS;
/// The longest time for which a disturbance of `quorate attend` has an effect.
const DISTURBANCE_US: u64 = 7_000 * MS;

/// The state of a run that concerns both cards.
#[derive(Default)]
pub(super) struct SimPair {
    pub(super) is_on: bool,
    /// True if each start from now on has the setting `pair`.
    pub(super) has_setting: bool,
    /// True if the cards program the same hardware.
    has_drivers: bool,
    has_absence_check: bool,
    /// True if fences fail, hang and answer late while faults happen.
    has_bad_fences: bool,
    /// True if cards often crash while their roles change.
    crashes_at_steps: bool,
    /// True while nothing happens that would justify a fence.
    forbids_fence: bool,
    /// The time at which all faults and fences that have begun are over.
    busy_until: u64,
    /// The card that has the signal of mastership.
    master: usize,
    /// The card whose history the operator will discard. It is set while fences falsely report success.
    loser: Option<usize>,
}

/// The state of one card that outlasts its processes.
#[derive(Default)]
pub(super) struct SimCard {
    /// True if it is out of its slot, and does not start.
    pub(super) is_out: bool,
    /// The last entry that it has committed after a fence.
    pub(super) forced_entry: Option<LogPosition>,
    pub(super) fence: SimFence,
    driver: SimDriver,
    /// Its last process that was connected to another member.
    connected_process: u64,
    status: CardStatus,
}

impl SimCard {
    /// Records that the new agent runs in the process of the last one.
    pub(super) fn stay_in_process(&mut self) {
        self.connected_process += 1;
    }
}

/// A scheduled event of a pair.
pub(super) enum PairEvent {
    /// A fault that other runs do not have.
    Fault,
    /// A process that was asked to end checks whether it may do so now.
    Stopping {
        node: usize,
        process: u64,
        deadline: u64,
    },
    Reset(FenceReset),
    FenceEnded {
        node: usize,
        result: FenceResult,
    },
}

impl World {
    /// Runs all phases.
    pub(super) fn run_pair(&mut self) -> Result<(), Violation> {
        self.make_pair();
        self.pair.has_drivers = self.seed.is_multiple_of(4);
        self.pair.has_bad_fences = self.rng.below(4) != 0;
        self.pair.crashes_at_steps = self.rng.below(2) == 0;
        for n in self.members() {
            self.start(n)?;
        }
        self.wake_clients();
        self.run_until(WARM_UP_US)?;

        // Each card finds the new models at its next start, so the switch comes amid faults.
        let has_new_models = self.has_plain_data() && self.rng.below(6) == 0;
        for node in &mut self.nodes {
            node.models.is_upgraded = has_new_models;
        }
        self.pair.has_absence_check = self.pair.has_drivers;
        self.run_fault_phase()?;
        self.pair.has_absence_check = false;

        if has_new_models {
            self.install_models()?;
        } else if self.has_plain_data() {
            self.run_single_events()?;
        }

        self.quiesce()?;
        if self.profile.has_views {
            self.repair_views()?;
        }
        self.await_armed()?;
        self.wait_for_holder()?;
        self.probe_all()?;
        self.converge()?;
        self.wait_for_applications()?;
        self.await_one_driver()?;
        self.oracle.check_at_end()?;

        if self.pair.has_drivers { self.start_one_card() } else { Ok(()) }
    }

    /// Turns the two nodes into cards, before their first start.
    pub(super) fn make_pair(&mut self) {
        self.pair.is_on = true;
        self.pair.has_setting = true;
        self.profile.changes_members = false;
        self.profile.has_managed_links = false;
        self.profile.has_witness = false;
        self.profile.admin_rate = self.profile.admin_rate.clamp(2, 10);
        self.profile.slowdown = 1 + self.rng.below(4);
        self.faults.interval_us = 300 * MS + self.rng.below(3_000 * MS);

        for n in self.members() {
            self.equip_card(n);
        }
    }

    /// Starts `quorate attend` on a new card.
    pub(super) fn equip_card(&mut self, n: usize) {
        if self.pair.is_on {
            self.vip_helpers.push(SimVipHelper::default());
            self.after(0, WorldEvent::VipHelperTick(n));
        }
    }

    /// Returns whether changes depend neither on applications nor on node-local data.
    fn has_plain_data(&self) -> bool {
        self.profile.app_mix == ApplicationMix::Absent && !self.profile.has_views
    }

    fn wake_clients(&mut self) {
        for c in 0..self.clients.len() {
            self.act_soon(c, MS);
        }
    }

    /// Lets faults happen for a while, and waits until the pair has recovered.
    fn run_fault_phase(&mut self) -> Result<(), Violation> {
        self.after(0, WorldEvent::Fault);
        self.after(0, WorldEvent::Pair(PairEvent::Fault));
        let faults_us = 10_000 * MS + self.rng.below(20_000 * MS);
        self.run_until(self.time + faults_us)?;

        self.phase = WorldPhase::Draining;
        self.heal()?;
        self.stay_busy(AFTERMATH_US);
        self.await_until("V25", "the fences end", DRAIN_US, |world| {
            world.time >= world.pair.busy_until
        })?;
        self.quiesce()?;
        self.await_armed()?;

        self.network.quality = NetworkQuality::CALM;
        self.profile.refusal_rate = 0;
        Ok(())
    }

    fn stay_busy(&mut self, takes: u64) {
        self.pair.busy_until = self.pair.busy_until.max(self.time + takes);
    }

    pub(super) fn pair_event(&mut self, event: PairEvent) -> Result<(), Violation> {
        match event {
            PairEvent::Fault => self.fault_of_pair(),
            PairEvent::Stopping { node, process, deadline } => {
                self.try_to_end(node, process, deadline)
            }
            PairEvent::Reset(reset) => self.reset_card(reset),
            PairEvent::FenceEnded { node, result } => {
                self.end_fence(node, result);
                Ok(())
            }
        }
    }

    fn fault_of_pair(&mut self) -> Result<(), Violation> {
        if self.phase != WorldPhase::Faults {
            return Ok(());
        }
        let wait = self.rng.below(6 * self.faults.interval_us);
        self.after(wait, WorldEvent::Pair(PairEvent::Fault));

        let n = self.any_card();
        match self.rng.below(8) {
            0..4 => self.stop_card(n),
            4 => {
                self.stop_card(n);
                self.stop_card(self.partner_of(n));
            }
            5 => {
                let takes = self.rng.below(1_000 * MS);
                self.delay_bulk(n, self.partner_of(n), self.time + takes);
            }
            _ => {
                self.stay_busy(DISTURBANCE_US);
                self.disturb(n)?;
            }
        }
        Ok(())
    }

    /// Asks the process of a card to end, as SIGTERM does (P1).
    fn stop_card(&mut self, n: usize) {
        self.trace(format_args!("{n} is asked to stop"));
        self.feed_input(n, NodeInput::PrepareToEnd);
        self.poll_stop_soon(n, self.time + GIVE_UP_VOTE_MS * MS);
    }

    fn poll_stop_soon(&mut self, n: usize, deadline: u64) {
        self.for_process(n, 2 * MS, |node, process| {
            WorldEvent::Pair(PairEvent::Stopping { node, process, deadline })
        });
    }

    fn try_to_end(&mut self, n: usize, number: u64, deadline: u64) -> Result<(), Violation> {
        let Some(process) =
            self.nodes[n].process.as_ref().filter(|process| process.number == number)
        else {
            return Ok(());
        };

        let is_idle = process.runner.is_none() && process.inbox.is_empty();
        let may_end =
            is_idle && process.agent.may_shut_down() && !process.agent.owes_hook_release();
        if !may_end && self.time < deadline {
            self.poll_stop_soon(n, deadline);
            return Ok(());
        }

        self.oracle.counts.stops += 1;
        let down_us = self.rng.below(1_500 * MS);
        self.kill(n, Crash { unsynced: Unsynced::Kept, is_power_loss: false, down_us })
    }

    fn any_card(&mut self) -> usize {
        let members = self.members();
        members[self.rng.index_below(members.len())]
    }

    fn partner_of(&self, n: usize) -> usize {
        self.members().into_iter().find(|other| *other != n).expect("there are two cards")
    }

    /// Runs until a condition holds. If that takes too long, the property is violated.
    fn await_until(
        &mut self,
        property: &'static str,
        what: &str,
        within_us: u64,
        holds: impl Fn(&Self) -> bool,
    ) -> Result<(), Violation> {
        let end = self.time + within_us;
        while !holds(self) {
            if self.time >= end {
                self.trace_nodes();
                let text = format!("expected within {} ms: {what}", within_us / MS);
                return Err(Violation::new(property, text));
            }
            self.run_until(self.time + 5 * MS)?;
        }
        Ok(())
    }

    /// Waits until there are two cards, which serve, vote and are armed (V25).
    fn await_armed(&mut self) -> Result<(), Violation> {
        self.await_until("V25", "both cards vote and are armed", DRAIN_US, |world| {
            let is_armed = |n: &usize| world.nodes[*n].card.status.is_armed;
            world.all_vote(2) && world.members().iter().all(is_armed)
        })
    }

    /// Returns whether there are `count` members, which all serve and know that they all vote.
    fn all_vote(&self, count: usize) -> bool {
        let votes = |n: &usize| {
            let node = &self.nodes[*n];
            node.process.as_ref().is_some_and(|process| process.ready)
                && node.card.status.voters == count
        };
        let members = self.members();
        members.len() == count && members.iter().all(votes)
    }

    fn is_sole_leader(&self, n: usize) -> bool {
        self.nodes[n].card.status.is_sole_voter && self.nodes[n].is_active_leader()
    }
}
