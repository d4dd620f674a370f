//! Drives the state machine against model hardware, with both kinds of hook and with seeded faults.

mod hardware;
mod rules;
mod world;

use self::hardware::Driver;
use self::world::World;
use crate::app_protocol::attach::Leftovers;
use crate::app_protocol::delivery::Event;
use crate::app_protocol::planted_bugs::{Bug, PLANTED};
use quorate_model::base::cluster::unapplied::{UnappliedCause, UnappliedChange, UnappliedPath};
use quorate_model::datastore::testing::Dice;
use quorate_model::yang::schema::Schema;
use serde_json::json;
use std::sync::Arc;

const SEEDS: u64 = 400;
const ROUNDS: usize = 25;

impl World {
    fn describe(&self, round: usize) -> String {
        let Driver { fails, hangs, names_paths, has_memory, .. } = self.driver;
        let Self { attach, linked, is_connected, .. } = self;
        format!(
            "round {round}, {:?}, protocol {}, linked {linked:?}, connected {is_connected}, \
            fails {fails}, hangs {hangs}, names {names_paths}, remembers {has_memory}",
            attach.leftovers, attach.protocol
        )
    }

    /// Checks that the list has each difference between the hardware and running.
    fn check_named(&self) -> Result<(), String> {
        let status = self.status();
        for path in self.driver.differences(&self.history.last().unwrap().0) {
            let is_named = status.unapplied.iter().any(|it| {
                it.path == path
                    || it.change == UnappliedChange::Unknown && path.starts_with(&it.path)
            });
            // The agent may not have heard of a loss. But it has an alarm for such a driver.
            let is_away = !self.is_connected || self.driver.hangs;
            if !(is_named || is_away && self.open_losses().contains(&path)) {
                return Err(format!("{path} differs, but the list is {:?}", status.unapplied));
            }
        }
        Ok(())
    }

    /// Changes a bridge beside ports that may fail, and checks the reply.
    fn check_plain_ok(&mut self) -> Result<(), String> {
        let Driver { fails, hangs, names_paths, .. } = self.driver;
        let is_port = |it: &UnappliedPath| it.path.starts_with("/m:c/port[");
        let fails_only_ports = !fails && self.status().unapplied.iter().all(is_port);
        if hangs
            || !names_paths
            || !fails_only_ports
            || !self.is_connected
            || !self.undecided.is_empty()
        {
            return Ok(());
        }

        let mut content = self.history.last().unwrap().0.clone();
        let has_bridges = content["bridge"].get(0).is_some();
        content["bridge"] = if has_bridges { json!([]) } else { json!([{ "name": "lan0" }]) };
        self.commit(content);
        self.run_for(0);

        match self.machine.device().outcome(self.now, self.newest().revision) {
            Some(true) => Ok(()),
            other => Err(format!("the change of a bridge has the outcome {other:?}")),
        }
    }

    /// Checks that no client gets a plain ok for a change that the hardware lacks.
    fn check_honest_ok(&self) -> Result<(), String> {
        let [.., (before, _), (after, _)] = &*self.history else { return Ok(()) };
        let is_ok = self.machine.device().outcome(self.now, self.newest().revision) == Some(true);
        let is_changed = |path: &String| {
            hardware::entries(after)
                .get(path)
                .is_some_and(|it| hardware::entries(before).get(path) != Some(it))
        };
        match self.driver.differences(after).into_iter().find(is_changed) {
            Some(path) if is_ok => Err(format!("the change of {path} has a plain ok")),
            _ => Ok(()),
        }
    }

    fn inject_fault(&mut self, dice: &mut Dice) {
        match dice.below(20) {
            0 => self.driver.fails = !self.driver.fails,
            1 => self.driver.hangs = dice.below(2) == 0,
            2..=4 if self.linked.is_some() => self.restart_linked(dice),
            2 => self.disconnect(dice.below(2) == 0),
            3 => {
                self.disconnect(dice.below(2) == 0);
                self.driver.restart();
            }
            4 => self.restart_agent(),
            5 | 6 => self.connect(),
            7 | 8 => (0..dice.below(6)).for_each(|_| _ = self.step()),
            9 | 10 => self.prepare(hardware::random_content(dice)),
            11 => self.decide(),
            15 => self.handle(Event::MemoryLimitSet(dice.below(3).try_into().unwrap())),
            16 if self.linked.is_none() && dice.below(8) == 0 => {
                self.restore(dice.below(self.history.len()))
            }
            12 => _ = self.abort(),
            13 => self.driver.bad_slot = (dice.below(3) > 0).then(|| dice.below(3).to_string()),
            14 if self.linked.is_none() && self.attach.protocol == 3 && !self.driver.hangs => {
                // The driver notices that between two requests.
                while self.abort() {}
                self.connect();
                self.run_for(0);
                self.lose(&dice.below(3).to_string());
            }
            _ => self.commit(hardware::random_content(dice)),
        }
    }

    /// A start that cannot fail hides only what the agent has never heard of. So the participant
    /// first answers what it has got.
    fn restart_linked(&mut self, dice: &mut Dice) {
        self.driver.hangs = false;
        self.run_for(0);
        self.driver.starts_without_result = dice.below(2) == 0 && self.status().alarm.is_some();
        self.restart_agent();
        self.step();
        self.step();
    }
}

fn random_world(schema: &Arc<Schema>, dice: &mut Dice) -> World {
    if dice.below(4) == 0 {
        let options = json!({ "linked": dice.below(2) == 0, "leftovers": "sweep" });
        return World::new(schema, options, Driver::default());
    }

    // Half of the drivers name no option.
    let leftovers = ["report", "send", "sweep"].get(dice.below(6));
    let driver = Driver::new(dice.below(2) == 0, dice.below(2) == 0);
    let (pipeline, protocol) = (dice.below(2) == 0, 2 + dice.below(2));
    let mut options = json!({ "pipeline": pipeline, "protocol": protocol });
    leftovers.into_iter().for_each(|leftovers| options["leftovers"] = json!(leftovers));
    World::new(schema, options, driver)
}

/// Returns the first violation of the rules.
fn run(schema: &Arc<Schema>, seed: u64) -> Result<(), String> {
    let dice = &mut Dice(seed);
    let mut world = random_world(schema, dice);

    for round in 0..ROUNDS {
        (0..=dice.below(7)).for_each(|_| world.inject_fault(dice));
        world.run_for(31);
        let checked = world.check_named().and_then(|()| world.check_plain_ok()).and_then(|()| {
            world.commit(hardware::random_content(dice));
            world.run_for(0);
            world.check_honest_ok()
        });
        checked.map_err(|why| format!("{}: {why}", world.describe(round)))?;
    }

    world.driver.fails = false;
    world.driver.bad_slot = None;
    world.driver.hangs = false;
    world.connect();
    while world.abort() {}
    world.run_for(120);
    world.check_named()?;

    // A leftover may stay only after its attempt, or if the program has opted out. Only a sweep works without the history.
    let status = world.status();
    let has_gap = status.unapplied.iter().any(|it| it.change == UnappliedChange::Unknown);
    let is_excused = |it: &UnappliedPath| match (world.attach.leftovers, it.change) {
        (Leftovers::Report, UnappliedChange::Delete) => true,
        (Leftovers::Try, UnappliedChange::Delete) => has_gap || world.tried.contains_key(&it.path),
        (Leftovers::Send, UnappliedChange::Delete) => has_gap,
        (Leftovers::Try | Leftovers::Report | Leftovers::Send, UnappliedChange::Unknown) => {
            it.cause == UnappliedCause::Missed
        }
        _ => false,
    };
    let is_equal = status.unapplied.iter().all(is_excused);
    if !is_equal || status.alarm.is_some() && status.unapplied.is_empty() {
        return Err(format!("the hooks work, but the state is {status:?}"));
    }
    if let Some(path) = world.tried_twice.first() {
        return Err(format!("the missed deletion of {path} has come twice"));
    }
    if !world.reserved.is_empty() {
        return Err(format!("the prepared changes {:?} have not ended", world.reserved));
    }
    Ok(())
}

fn violations(bug: Option<Bug>) -> impl Iterator<Item = String> {
    PLANTED.set(bug);
    let schema = world::schema();
    (0..SEEDS)
        .filter_map(move |seed| run(&schema, seed).err().map(|why| format!("seed {seed}: {why}")))
}

#[test]
#[ignore = "slow"]
fn the_hardware_equals_running_or_each_difference_is_named() {
    let found: Vec<String> = violations(None).collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn each_planted_bug_is_found() {
    for bug in [
        Bug::SuccessEndsAlarm,
        Bug::DeletionsLast,
        Bug::DeletionsForgotten,
        Bug::HangUnnoticed,
        Bug::StartEndsFailure,
        Bug::FailureTaintsAll,
        Bug::LossUnmarked,
        Bug::AttemptUnrecorded,
    ] {
        assert!(violations(Some(bug)).next().is_some(), "{bug:?}");
    }
}
