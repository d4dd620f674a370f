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
use super::environment::node::{Death, NodeInput};
use super::scripted::virtual_ip::SimAttendant;
use super::workload::applications::ApplicationMix;
use super::world::{MS, World, WorldEvent, WorldPhase};
use super::{CALM_US, QUIET_US};
use crate::limits::GIVE_UP_VOTE_MS;
use crate::raft::LogPosition;
use crate::storage::simulated_disk::Unsynced;
use checks::CardStanding;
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
    /// True if cards often crash while a vote moves.
    crashes_at_steps: bool,
    /// True while nothing happens that would justify a fence.
    forbids_fence: bool,
    /// The time at which all faults and fences that have begun are over.
    busy_until: u64,
    /// The card that has the signal of mastership.
    master: usize,
    /// Exists while fences lie: the card whose history the operator will give up.
    loser: Option<usize>,
}

/// The state of one card that outlasts its processes.
#[derive(Default)]
pub(super) struct SimCard {
    /// True if it is out of its slot, and does not start.
    pub(super) is_pulled: bool,
    /// The last entry that it has committed after a fence.
    pub(super) forced: Option<LogPosition>,
    pub(super) fence: SimFence,
    driver: SimDriver,
    /// Its last process that was connected to another member.
    met_in: u64,
    status: CardStanding,
}

impl SimCard {
    /// Records that the new agent runs in the process of the last one.
    pub(super) fn stay_in_process(&mut self) {
        self.met_in += 1;
    }
}

/// A scheduled event of a pair.
pub(super) enum PairEvent {
    /// A fault that other runs do not have.
    Fault,
    /// A process that was asked to end looks whether it may.
    Stopping {
        node: usize,
        life: u64,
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
    pub(super) fn live_pair(&mut self) -> Result<(), Violation> {
        self.make_pair();
        self.pair.has_drivers = self.seed.is_multiple_of(4);
        self.pair.has_bad_fences = self.chance.below(4) != 0;
        self.pair.crashes_at_steps = self.chance.below(2) == 0;
        for n in self.members() {
            self.start(n)?;
        }
        self.wake_clients();
        self.run_until(CALM_US)?;

        // Each card finds the new models at its next start, so the switch comes amid faults.
        let has_new_models = self.has_plain_data() && self.chance.below(6) == 0;
        for node in &mut self.nodes {
            node.models.is_upgraded = has_new_models;
        }
        self.pair.has_absence_check = self.pair.has_drivers;
        self.suffer_faults()?;
        self.pair.has_absence_check = false;

        if has_new_models {
            self.install_models()?;
        } else if self.has_plain_data() {
            self.take_steps()?;
        }

        self.come_to_rest()?;
        if self.profile.has_views {
            self.settle_views()?;
        }
        self.await_armed()?;
        self.wait_for_holder()?;
        self.probe_all()?;
        self.converge()?;
        self.wait_for_applications()?;
        self.await_one_driver()?;
        self.oracle.conclude()?;

        if self.pair.has_drivers { self.start_one_card() } else { Ok(()) }
    }

    /// Turns the two nodes into cards, before their first start.
    pub(super) fn make_pair(&mut self) {
        self.pair.is_on = true;
        self.pair.has_setting = true;
        self.profile.is_growing = false;
        self.profile.is_wired = false;
        self.profile.has_roles = false;
        self.profile.operations = self.profile.operations.clamp(2, 10);
        self.profile.pace = 1 + self.chance.below(4);
        self.faults.every_us = 300 * MS + self.chance.below(3_000 * MS);

        for n in self.members() {
            self.equip_card(n);
        }
    }

    /// Starts `quorate attend` on a new card.
    pub(super) fn equip_card(&mut self, n: usize) {
        if self.pair.is_on {
            self.attendants.push(SimAttendant::default());
            self.after(0, WorldEvent::Attend(n));
        }
    }

    /// Returns whether changes depend neither on applications nor on node-local data.
    fn has_plain_data(&self) -> bool {
        self.profile.cast == ApplicationMix::Nobody && !self.profile.has_views
    }

    fn wake_clients(&mut self) {
        for c in 0..self.clients.len() {
            self.act_soon(c, MS);
        }
    }

    /// Lets faults happen for a while, and waits until the pair has recovered.
    fn suffer_faults(&mut self) -> Result<(), Violation> {
        self.after(0, WorldEvent::Fault);
        self.after(0, WorldEvent::Pair(PairEvent::Fault));
        let trouble = 10_000 * MS + self.chance.below(20_000 * MS);
        self.run_until(self.time + trouble)?;

        self.phase = WorldPhase::Quiet;
        self.heal()?;
        self.stay_busy(AFTERMATH_US);
        self.await_that("V25", "the fences end", QUIET_US, |world| {
            world.time >= world.pair.busy_until
        })?;
        self.come_to_rest()?;
        self.await_armed()?;

        self.network.weather = NetworkQuality::CALM;
        self.profile.refusals = 0;
        Ok(())
    }

    fn stay_busy(&mut self, takes: u64) {
        self.pair.busy_until = self.pair.busy_until.max(self.time + takes);
    }

    pub(super) fn pair_event(&mut self, event: PairEvent) -> Result<(), Violation> {
        match event {
            PairEvent::Fault => self.fault_of_pair(),
            PairEvent::Stopping { node, life, deadline } => self.try_to_end(node, life, deadline),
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
        let wait = self.chance.below(6 * self.faults.every_us);
        self.after(wait, WorldEvent::Pair(PairEvent::Fault));

        let n = self.any_card();
        match self.chance.below(8) {
            0..4 => self.stop_card(n),
            4 => {
                self.stop_card(n);
                self.stop_card(self.partner_of(n));
            }
            5 => {
                let takes = self.chance.below(1_000 * MS);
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
        self.say(format_args!("{n} is asked to stop"));
        self.give(n, NodeInput::PrepareToEnd);
        self.look_at_stop_soon(n, self.time + GIVE_UP_VOTE_MS * MS);
    }

    fn look_at_stop_soon(&mut self, n: usize, deadline: u64) {
        self.for_life(n, 2 * MS, |node, life| {
            WorldEvent::Pair(PairEvent::Stopping { node, life, deadline })
        });
    }

    fn try_to_end(&mut self, n: usize, number: u64, deadline: u64) -> Result<(), Violation> {
        let Some(life) = self.nodes[n].life.as_ref().filter(|life| life.number == number) else {
            return Ok(());
        };

        let is_idle = life.course.is_none() && life.inbox.is_empty();
        let may_end = is_idle && life.agent.may_shut_down() && !life.agent.owes_hook_release();
        if !may_end && self.time < deadline {
            self.look_at_stop_soon(n, deadline);
            return Ok(());
        }

        self.oracle.counts.stops += 1;
        let down_us = self.chance.below(1_500 * MS);
        self.kill(n, Death { unsynced: Unsynced::Kept, power: false, down_us })
    }

    fn any_card(&mut self) -> usize {
        let members = self.members();
        members[self.chance.index_below(members.len())]
    }

    fn partner_of(&self, n: usize) -> usize {
        self.members().into_iter().find(|other| *other != n).expect("there are two cards")
    }

    /// Runs until a condition holds. If that takes too long, the property is violated.
    fn await_that(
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
        self.await_that("V25", "both cards vote and are armed", QUIET_US, |world| {
            let is_armed = |n: &usize| world.nodes[*n].card.status.is_armed;
            world.all_vote(2) && world.members().iter().all(is_armed)
        })
    }

    /// Returns whether there are `count` members, which all serve and know that they all vote.
    fn all_vote(&self, count: usize) -> bool {
        let votes = |n: &usize| {
            let node = &self.nodes[*n];
            node.life.as_ref().is_some_and(|life| life.ready) && node.card.status.voters == count
        };
        let members = self.members();
        members.len() == count && members.iter().all(votes)
    }

    fn decides_alone(&self, n: usize) -> bool {
        self.nodes[n].card.status.is_alone && self.nodes[n].decides()
    }
}
