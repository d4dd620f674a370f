//! The active-only application of each card, and the hardware that they share (PROTOCOL AO, S54, V29).

use crate::limits::ATTEND_REPORT_MS;
use crate::sim::DRAIN_US;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::NodeInput;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World, WorldPhase};
use quorate_model::api::hook::{
    ApplicationRegistration, Hook, ParticipantId, RoleStep, ValidatorEvent,
};
use quorate_model::base::time::Timestamp;
use quorate_model::request::operations::ClusterRequest;

/// The connection of a driver. No other application reaches such a high id.
pub(in crate::sim) const DRIVER: ParticipantId =
    ParticipantId(ParticipantId::FIRST_CONNECTION.0 + 1_000_000);

const DEADLINE_MS: u64 = 1_000;
/// The longest run of a hook that keeps its deadline.
const HOOK_US: u64 = 400 * MS;
const HUNG_HOOK_US: u64 = 3 * DEADLINE_MS * MS;
/// The longest time until a driver notices the end of its hook, and says so.
const STEP_US: u64 = 2 * ATTEND_REPORT_MS * MS;

/// The driver of one card. It outlasts the agent, but not the power.
#[derive(Default)]
pub(super) struct SimDriver {
    /// The process of the agent to which it has attached.
    process: Option<u64>,
    /// The number of its tenure, and the end of its permit.
    tenure: Option<(u64, Timestamp)>,
    needs_full_apply: bool,
    owes_release: bool,
    hook: Option<RunningHook>,
    full_began_at: Option<u64>,
    last_hook_ended_at: u64,
}

#[derive(Clone, Copy)]
struct RunningHook {
    ends_at: u64,
    is_late: bool,
    /// The tenure whose whole content it applies.
    full_of: Option<u64>,
}

impl SimDriver {
    /// Returns how long a stop of the agent may have to wait for the driver.
    pub(super) fn rest_of_hook_us(&self, now: u64) -> u64 {
        let rest_us = self.hook.map_or(0, |hook| hook.ends_at.saturating_sub(now));
        self.process.map_or(0, |_| rest_us.max(HOOK_US) + STEP_US)
    }
}

impl World {
    /// Passes an order of the agent to its driver.
    pub(in crate::sim) fn call_driver(&mut self, n: usize, call: &Hook) {
        let Hook::Role(order) = call else { return };
        if !matches!(order.step, RoleStep::Extend(_)) {
            self.trace(format_args!("{n} tells its driver {:?}", order.step));
        }

        let driver = &mut self.nodes[n].card.driver;
        match order.step {
            RoleStep::Standby => driver.owes_release |= driver.tenure.take().is_some(),
            RoleStep::Activate { tenure, until } => {
                driver.tenure = Some((tenure, until));
                driver.needs_full_apply = true;
            }
            RoleStep::Extend(until) => driver.tenure = driver.tenure.map(|(it, _)| (it, until)),
            RoleStep::Repeat => driver.needs_full_apply = true,
        }
    }

    pub(in crate::sim) fn cut_power_of_driver(&mut self, n: usize) {
        let driver = &mut self.nodes[n].card.driver;
        let cut_at = driver.hook.map(|hook| hook.ends_at.min(self.time));
        let last_hook_ended_at = cut_at.unwrap_or(driver.last_hook_ended_at);
        *driver = SimDriver { last_hook_ended_at, ..SimDriver::default() };
    }

    /// Lets a driver take its next step. Like the libraries, it does nothing else while a hook runs.
    pub(in crate::sim) fn step_driver(&mut self, n: usize) -> Result<(), Violation> {
        let process = self.nodes[n].process.as_ref().map(|process| process.number);
        let driver = &mut self.nodes[n].card.driver;
        if !self.pair.has_drivers || driver.hook.is_some_and(|hook| hook.ends_at > self.time) {
            return Ok(());
        }

        let ended = driver.hook.take();
        driver.last_hook_ended_at = ended.map_or(driver.last_hook_ended_at, |hook| hook.ends_at);
        if driver.process != process {
            let last_hook_ended_at = driver.last_hook_ended_at;
            *driver = SimDriver { process, last_hook_ended_at, ..SimDriver::default() };
            self.feed_input(
                n,
                NodeInput::Validator(DRIVER, ValidatorEvent::Present(registration())),
            );
            return Ok(());
        }

        let ready = ended.and_then(|hook| hook.full_of).map(ValidatorEvent::Ready);
        let released = std::mem::take(&mut driver.owes_release).then_some(ValidatorEvent::Released);
        let needs_full_apply = driver.needs_full_apply;
        for event in ready.into_iter().chain(released) {
            self.feed_input(n, NodeInput::Validator(DRIVER, event));
        }

        if !self.may_program(n) || !needs_full_apply && self.rng.below(4) != 0 {
            return Ok(());
        }
        let hangs = self.phase == WorldPhase::Faults && self.rng.below(20) == 0;
        let takes_us = if hangs { HUNG_HOOK_US } else { self.rng.below(HOOK_US) };
        self.begin_hook(n, takes_us)
    }

    fn may_program(&self, n: usize) -> bool {
        let node = &self.nodes[n];
        let now = node.clock.now(self.time).monotonic;
        self.is_attached(n) && node.card.driver.tenure.is_some_and(|(_, until)| now < until)
    }

    fn is_attached(&self, n: usize) -> bool {
        let node = &self.nodes[n];
        node.process
            .as_ref()
            .is_some_and(|process| node.card.driver.process == Some(process.number))
    }

    /// Checks that no other card programs, unless its hook hangs or its agent has crashed (S54).
    fn begin_hook(&mut self, n: usize, takes_us: u64) -> Result<(), Violation> {
        for other in (0..self.nodes.len()).filter(|it| *it != n && !self.has_lying_fence()) {
            let hook = self.nodes[other].card.driver.hook;
            let runs = hook.is_some_and(|hook| hook.ends_at > self.time && !hook.is_late);
            ensure("S54", !(self.may_program(other) || runs && self.is_attached(other)), || {
                format!("{n} programs the hardware at the same time as {other}")
            })?;
        }

        let driver = &mut self.nodes[n].card.driver;
        let is_full = std::mem::take(&mut driver.needs_full_apply);
        if is_full {
            driver.full_began_at = Some(self.time);
        }
        driver.hook = Some(RunningHook {
            ends_at: self.time + takes_us,
            is_late: takes_us > DEADLINE_MS * MS,
            full_of: driver.tenure.filter(|_| is_full).map(|(number, _)| number),
        });
        Ok(())
    }

    /// Waits until one card is active, and has applied everything after the last hook of any other (V29).
    pub(super) fn await_one_driver(&mut self) -> Result<(), Violation> {
        self.await_until("V29", "one driver has the last word", DRAIN_US, |world| {
            let has_last_word = |n: usize| {
                let mut others = (0..world.nodes.len()).filter(|other| *other != n);
                let began_at = world.nodes[n].card.driver.full_began_at;
                others.all(|other| {
                    let driver = &world.nodes[other].card.driver;
                    let rests = driver.hook.is_none() && !world.may_program(other);
                    rests && began_at >= Some(driver.last_hook_ended_at)
                })
            };
            let mut all = 0..world.nodes.len();
            !world.pair.has_drivers || all.any(|n| world.may_program(n) && has_last_word(n))
        })
    }

    /// Moves the leadership while a hook runs (AO3).
    pub(in crate::sim) fn move_during_hook(&mut self, leader: usize) -> Result<(), Violation> {
        self.move_while_programming(leader, DEADLINE_MS * MS - STEP_US)
    }

    /// Moves the leadership while a hook misses its deadline (AO4).
    pub(in crate::sim) fn move_during_hung_hook(&mut self, leader: usize) -> Result<(), Violation> {
        self.move_while_programming(leader, HUNG_HOOK_US)
    }

    fn move_while_programming(&mut self, leader: usize, takes_us: u64) -> Result<(), Violation> {
        self.pair.has_drivers = true;
        self.await_armed()?;
        self.await_one_driver()?;
        self.begin_hook(leader, takes_us)?;

        let partner = self.partner_of(leader);
        let to = Some(self.nodes[partner].name.clone());
        self.command(leader, Action::Admin(ClusterRequest::TransferLeadership { to }))?;
        self.await_until("V29", "the other driver begins", 2 * DEADLINE_MS * MS, |world| {
            world.may_program(partner)
        })?;
        self.await_one_driver()
    }
}

fn registration() -> ApplicationRegistration {
    ApplicationRegistration {
        name: "driver".to_owned(),
        paths: Vec::new(),
        priority: 0,
        deadline_ms: DEADLINE_MS,
        validates: false,
        prepares: false,
        rewrites: false,
        is_active_only: true,
        is_on_trial: false,
    }
}
