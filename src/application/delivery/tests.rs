//! Drives the state machine against model hardware, with both kinds of hook and with seeded faults.

mod hardware;
mod rules;
mod world;

use self::hardware::Driver;
use self::world::World;
use crate::application::planted::{Bug, PLANTED};
use quorate_model::base::unapplied::UnappliedChange;
use quorate_model::datastore::testing::Dice;
use quorate_model::yang::schema::Schema;
use serde_json::json;
use std::sync::Arc;

const SEEDS: u64 = 160;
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
        let shown = self.shown();
        for path in self.driver.differences(&self.history.last().unwrap().0) {
            let is_named = shown.unapplied.iter().any(|it| {
                it.path == path
                    || it.change == UnappliedChange::Unknown && path.starts_with(&it.path)
            });
            if !is_named {
                return Err(format!("{path} differs, but the list is {:?}", shown.unapplied));
            }
        }
        Ok(())
    }

    fn inject_fault(&mut self, dice: &mut Dice) {
        match dice.below(16) {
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
            12 => _ = self.abort(),
            _ => self.commit(hardware::random_content(dice)),
        }
    }

    /// A start that cannot fail hides only what the agent has never heard of. So the participant
    /// first answers what it has got.
    fn restart_linked(&mut self, dice: &mut Dice) {
        self.driver.hangs = false;
        self.run_for(0);
        self.driver.starts_without_result = dice.below(2) == 0 && self.shown().alarm.is_some();
        self.restart_agent();
        self.step();
        self.step();
    }
}

fn random_world(schema: &Arc<Schema>, dice: &mut Dice) -> World {
    if dice.below(4) == 0 {
        let terms = json!({ "linked": dice.below(2) == 0, "leftovers": "sweep" });
        return World::new(schema, terms, Driver::default());
    }

    let leftovers = ["report", "send", "sweep"][dice.below(3)];
    let driver = Driver::new(dice.below(2) == 0, dice.below(2) == 0);
    World::new(schema, json!({ "leftovers": leftovers, "pipeline": dice.below(2) == 0 }), driver)
}

/// Returns the first violation of the rules.
fn run(schema: &Arc<Schema>, seed: u64) -> Result<(), String> {
    let dice = &mut Dice(seed);
    let mut world = random_world(schema, dice);

    for round in 0..ROUNDS {
        (0..=dice.below(7)).for_each(|_| world.inject_fault(dice));
        world.run_for(31);
        world.check_named().map_err(|why| format!("{}: {why}", world.describe(round)))?;
    }

    world.driver.fails = false;
    world.driver.hangs = false;
    world.connect();
    while world.abort() {}
    world.run_for(120);
    world.check_named()?;

    // Only a program that has not opted in may keep leftovers.
    let shown = world.shown();
    let may_keep = world.attach.leftovers == crate::application::attach::Leftovers::Report;
    let is_equal =
        shown.unapplied.iter().all(|it| may_keep && it.change == UnappliedChange::Delete);
    if !is_equal || shown.alarm.is_some() && shown.unapplied.is_empty() {
        return Err(format!("the hooks work, but the state is {shown:?}"));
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
    ] {
        assert!(violations(Some(bug)).next().is_some(), "{bug:?}");
    }
}
