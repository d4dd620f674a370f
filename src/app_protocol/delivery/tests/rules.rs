//! Single rules of the state machine.

use super::hardware::Driver;
use super::world::{World, schema};
use crate::app_protocol::delivery::{Event, FullConfig, RepairTrigger, Version};
use crate::limits::{DEVICE_VERSIONS_MAX, UNAPPLIED_PATHS_MAX};
use quorate_model::base::cluster::unapplied::{Fitness, UnappliedCause, UnappliedChange};
use quorate_model::base::ids::Revision;
use quorate_model::state::view::{ApplicationPresence, Repairs};
use serde_json::{Value, json};

fn world(options: Value, driver: Driver) -> World {
    let mut world = World::new(&schema(), options, driver);
    world.run_for(0);
    world
}

fn ports(numbers: impl IntoIterator<Item = usize>) -> Value {
    json!({ "port": Vec::from_iter(numbers.into_iter().map(|it| json!({ "name": format!("a{it}") }))) })
}

fn failing(options: Value, driver: Driver) -> World {
    let mut world = world(options, driver);
    world.driver.fails = true;
    world.commit(ports([1]));
    while world.step() {}
    world
}

fn listed(world: &World) -> Vec<(UnappliedCause, UnappliedChange)> {
    world.status().unapplied.iter().map(|it| (it.cause, it.change)).collect()
}

#[test]
fn the_pauses_between_repairs_double_up_to_a_minute() {
    let mut world = failing(json!({}), Driver::default());
    let mut pauses = Vec::new();
    for _ in 0..8 {
        let due = world.machine.due(world.now).unwrap();
        pauses.push(due.ms_since(world.now) / 1000);
        world.now = due;
        while world.step() {}
    }
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
}

#[test]
fn a_repeated_change_does_not_shorten_the_cooldown_after_a_long_repair() {
    let mut world = failing(json!({}), Driver::default());
    world.now = world.machine.due(world.now).unwrap();
    world.step();
    world.now = world.now.plus_ms(3000);
    world.step();

    world.handle(Event::RepairRequested(RepairTrigger::Change));
    assert_eq!(world.machine.due(world.now), Some(world.now.plus_ms(30_000)));
    world.handle(Event::RepairRequested(RepairTrigger::Command));
    assert_eq!(world.machine.due(world.now), Some(world.now));
}

#[test]
fn the_first_success_after_a_failed_change_ends_the_cooldown() {
    let mut world = failing(json!({}), Driver::default());
    world.now = world.machine.due(world.now).unwrap();
    world.step();
    world.now = world.now.plus_ms(3000);
    world.step();

    world.driver.fails = false;
    world.commit(ports([]));
    world.run_for(0);
    assert_eq!(world.status().alarm, None);
}

#[test]
fn items_get_six_periodic_repairs_unless_the_program_says_otherwise() {
    for (form, retry, expected) in [
        ("items", None, 6..=6),
        ("items", Some(true), 20..=30),
        ("items", Some(false), 0..=0),
        ("entries", None, 20..=30),
        ("entries", Some(false), 0..=0),
    ] {
        let subscriptions =
            json!([{ "path": "/m:c/port" }, { "path": "/m:c/bridge", "form": form }]);
        let mut world =
            failing(json!({ "subscriptions": subscriptions, "retry": retry }), Driver::default());
        world.run_for(1200);

        assert!(expected.contains(&world.repairs), "{form} {retry:?}: {}", world.repairs);
        assert_eq!(world.status().repairs == Repairs::Periodic, *expected.end() > 6);
        world.handle(Event::RepairRequested(RepairTrigger::Command));
        assert_eq!(world.machine.due(world.now), Some(world.now));
    }
}

#[test]
fn a_later_success_brings_a_repair_of_items() {
    for retry in [false, true] {
        let subscriptions =
            json!([{ "path": "/m:c/port" }, { "path": "/m:c/bridge", "form": "items" }]);
        let mut world =
            failing(json!({ "subscriptions": subscriptions, "retry": retry }), Driver::default());

        world.driver.fails = false;
        world.commit(json!({ "port": [{ "name": "a1", "speed": 1 }] }));
        (0..2).for_each(|_| assert!(world.step()));
        assert_eq!(
            world.machine.device().outcome(world.now, Revision(2)),
            None,
            "the ok waits for the repair"
        );
        while world.step() {}
        assert_eq!(world.machine.device().outcome(world.now, Revision(2)), Some(true));
        assert_eq!(world.status().alarm, None);
    }
}

#[test]
fn the_outcome_of_an_older_revision_ends_no_alarm() {
    let mut world = failing(json!({}), Driver::default());
    world.handle(Event::OutcomeUpdated(Revision(0), None));
    assert!(world.status().alarm.is_some());
    world.handle(Event::OutcomeUpdated(Revision(1), None));
    assert_eq!((world.status().alarm, listed(&world)), (None, vec![]));
}

#[test]
fn a_repair_that_calls_no_hook_does_not_end_a_reported_failure() {
    let mut world = world(json!({}), Driver::new(true, true));
    world.handle(Event::OutcomeUpdated(Revision(0), Some("the card is gone".to_owned())));
    assert_eq!(world.machine.due(world.now), None);

    world.handle(Event::RepairRequested(RepairTrigger::Command));
    world.run_for(1);
    assert!(world.status().alarm.is_some());
}

#[test]
fn stale_content_comes_without_deletions_and_is_followed_by_a_repair() {
    let mut world = world(json!({ "leftovers": "send" }), Driver::default());
    world.commit(ports([1]));
    world.run_for(0);
    world.disconnect(false);
    world.commit(ports([]));
    world.connect_with(FullConfig { is_stale: true, ..world.running() });
    world.run_for(100);
    assert_eq!(world.driver.differences(&ports([])).len(), 1);

    world.handle(Event::CaughtUp);
    world.run_for(0);
    assert!(world.driver.differences(&ports([])).is_empty());
}

#[test]
fn one_entry_stands_for_the_paths_beyond_the_limit() {
    let mut world = world(json!({ "subscriptions": [{ "path": "/m:c/port" }] }), Driver::default());
    world.driver.fails = true;
    world.commit(ports(0..=UNAPPLIED_PATHS_MAX));
    while world.step() {}

    let all = listed(&world);
    assert_eq!(all.len(), UNAPPLIED_PATHS_MAX + 1);
    assert_eq!(all[0], (UnappliedCause::Failed, UnappliedChange::Unknown));
}

#[test]
fn beyond_the_kept_versions_the_missed_deletions_are_unknown() {
    let mut world = world(json!({ "subscriptions": [{ "path": "/m:c/port" }] }), Driver::default());
    for number in 0..=DEVICE_VERSIONS_MAX {
        world.commit(ports(0..=number));
        world.connect();
        world.step();
        world.disconnect(false);
    }
    world.connect();
    world.run_for(0);
    assert_eq!(listed(&world), [(UnappliedCause::Missed, UnappliedChange::Unknown)]);

    world.handle(Event::AlarmsCleared);
    assert_eq!(listed(&world), []);
}

#[test]
fn a_required_application_is_stuck_after_half_a_minute_and_then_backs_off() {
    let mut world = world(json!({}), Driver::default());
    let seconds_until = |world: &mut World, is_it: fn(Fitness) -> bool| {
        let mut each = (0..1000).map(|_| {
            let fitness = world.machine.fitness(
                world.now,
                world.newest().revision,
                ApplicationPresence::Present,
            );
            world.run_for(0);
            fitness
        });
        each.position(is_it).unwrap()
    };

    for back_off_s in [5, 10, 20] {
        world.disconnect(false);
        assert_eq!(seconds_until(&mut world, |it| matches!(it, Fitness::Stuck(_))), 30);
        world.connect();
        world.run_for(0);
        assert_eq!(seconds_until(&mut world, |it| matches!(it, Fitness::Fit(_))), back_off_s);

        // Otherwise, the three absences would be one loop of restarts.
        world.run_for(30);
    }
}

#[test]
fn an_application_that_hangs_in_a_validation_is_stuck_too() {
    let mut world = world(json!({}), Driver::default());
    let mut fitness_after =
        |ms| world.machine.fitness(world.now.plus_ms(ms), Revision(0), ApplicationPresence::Late);

    assert_eq!(fitness_after(0), Fitness::Unfit);
    assert_eq!(fitness_after(30_000), Fitness::Stuck(Revision(0)));
}

#[test]
fn a_slow_commit_makes_the_member_unfit_to_lead_before_it_is_stuck() {
    let mut world = world(json!({}), Driver::default());
    world.driver.hangs = true;
    world.commit(ports([1]));
    while world.step() {}

    let mut fitness_after = |ms| {
        world.machine.fitness(world.now.plus_ms(ms), Revision(1), ApplicationPresence::Present)
    };
    assert!(matches!(fitness_after(4_000), Fitness::Fit(_)));
    assert_eq!(fitness_after(5_000), Fitness::Unfit);
    assert_eq!(fitness_after(30_000), Fitness::Stuck(Revision(1)));
}

/// Returns a library of the third protocol, whose port `a1` has failed.
fn with_bad_port() -> World {
    let mut world = world(json!({ "protocol": 3, "pipeline": true }), Driver::new(true, true));
    world.driver.bad_slot = Some("1".to_owned());
    world.commit(ports([1]));
    while world.step() {}
    world
}

fn outcome(world: &World) -> Option<bool> {
    world.machine.device().outcome(world.now, world.newest().revision)
}

#[test]
fn a_reply_is_judged_by_the_paths_of_its_own_change() {
    let mut world = with_bad_port();
    assert_eq!(outcome(&world), Some(false));

    // The ok does not wait for the repair that this change brings forward.
    world.commit(ports([1, 2]));
    (0..3).for_each(|_| assert!(world.step()));
    assert_eq!(outcome(&world), Some(true));

    world.commit(json!({ "port": [{ "name": "a1", "speed": 1 }, { "name": "a2" }] }));
    while world.step() {}
    assert_eq!(outcome(&world), Some(false));

    world.commit(ports([2]));
    while world.step() {}
    assert_eq!((outcome(&world), world.status().alarm), (Some(true), None));
}

#[test]
fn a_change_that_does_not_concern_the_hooks_is_not_blamed_for_a_later_one() {
    let mut world = world(json!({}), Driver::default());
    let version = Version { revision: Revision(1), ..world.newest() };
    world.history.push(world.history[0].clone());
    world.handle(Event::Unrelated { version, bytes: 1 });
    world.commit(ports([1]));

    let device = world.machine.device();
    assert_eq!([1, 2].map(|it| device.is_concerned_since(Revision(it))), [false, true]);
}

/// Answers one request in `ms`, or in 2 s if it has the failing port. Returns the time for a repair.
fn work(world: &mut World, ms: u64) -> u64 {
    let repairs = world.repairs;
    world.step();
    let repair_ms = if world.repairs > repairs { 2000 } else { 0 };
    world.now = world.now.plus_ms(repair_ms.max(ms));
    world.step();
    repair_ms
}

#[test]
fn repairs_come_under_a_stream_of_commits_and_leave_most_time_to_these() {
    for touches_bad_port in [false, true] {
        let mut world = with_bad_port();
        let (began, mut repair_ms) = (world.now, 0);
        for number in 0..1000 {
            // A revision always waits. Every second one fails, if they touch that port.
            while world.status().revisions_behind < 2 {
                let count = world.history.len();
                let speed = if touches_bad_port { count / 2 % 2 } else { 0 };
                let both =
                    json!([{ "name": "a1", "speed": speed }, { "name": "a2", "speed": count % 2 }]);
                world.commit(json!({ "port": both }));
            }
            repair_ms += work(&mut world, 100 + number % 2);
        }

        let share = repair_ms * 100 / world.now.ms_since(began);
        assert!((5..=20).contains(&share), "repairs take {share} % of the time");
    }
}

#[test]
fn a_repair_delays_validations_only_briefly() {
    for is_decided in [false, true] {
        let mut world = with_bad_port();
        world.prepare(ports([1, 2]));
        while world.step() {}
        world.now = world.now.plus_ms(2000);
        world.prepare(ports([1, 2, 3]));
        assert!(!world.step());

        if is_decided {
            world.decide();
        } else {
            world.now = world.machine.due(world.now).unwrap();
        }
        while world.step() {}
        assert_eq!((world.repairs, world.reserved.last()), (is_decided.into(), Some(&2)));
    }
}

#[test]
fn an_absent_application_leaves_large_versions_to_the_history() {
    let mut world = world(json!({ "leftovers": "send" }), Driver::default());
    world.commit(ports([1]));
    world.run_for(0);
    world.disconnect(false);
    world.handle(Event::MemoryLimitSet(1));

    world.commit(ports([2]));
    world.run_for(0);
    assert_eq!(listed(&world).len(), 2);
    world.commit(ports([0]));
    world.run_for(0);
    assert!(world.machine.next_background_query(world.now, false).is_none());
    assert!(listed(&world).contains(&(UnappliedCause::Pending, UnappliedChange::Unknown)));

    world.connect();
    world.run_for(0);
    assert_eq!((world.driver.differences(&ports([0])), listed(&world)), (vec![], vec![]));
}

/// Returns a driver without options, which is away while its port `a1` is deleted.
fn missing_a_deletion(driver: Driver) -> World {
    let mut world = world(json!({ "protocol": 3 }), driver);
    world.commit(ports([1, 2]));
    world.run_for(0);
    world.disconnect(false);
    world.driver.restart();
    world.commit(ports([2]));
    world
}

#[test]
fn a_missed_deletion_arrives_without_an_option_and_after_stale_content() {
    for is_stale in [false, true] {
        let mut world = missing_a_deletion(Driver::new(true, true));
        world.connect_with(FullConfig { is_stale, ..world.running() });
        world.run_for(10);
        assert_eq!(world.driver.differences(&ports([2])).len(), usize::from(is_stale));

        world.handle(Event::CaughtUp);
        world.run_for(0);
        assert_eq!((world.driver.differences(&ports([2])), listed(&world)), (vec![], vec![]));
    }
}

#[test]
fn stale_content_without_missed_deletions_is_not_repeated() {
    let mut world = world(json!({}), Driver::default());
    world.disconnect(false);
    world.commit(ports([1]));
    world.connect_with(FullConfig { is_stale: true, ..world.running() });
    world.run_for(0);

    world.handle(Event::CaughtUp);
    world.run_for(10);
    assert_eq!(world.repairs, 0);
}

#[test]
fn a_missed_deletion_that_fails_is_only_named_also_if_the_library_repeats_it() {
    for (has_memory, names_paths) in [(true, true), (false, true), (false, false)] {
        let mut world = missing_a_deletion(Driver::new(has_memory, names_paths));
        world.driver.bad_slot = Some("1".to_owned());

        for _ in 0..2 {
            world.connect();
            world.run_for(100);
            assert_eq!(listed(&world), [(UnappliedCause::Missed, UnappliedChange::Delete)]);
            assert_eq!(world.status().alarm, None);
            world.disconnect(false);
        }
        assert!(world.repairs <= 1 && world.tried_twice.is_empty());
    }
}

#[test]
fn the_ok_tells_whether_an_entry_of_an_earlier_process_is_deleted() {
    for is_cured in [false, true] {
        let mut world = world(json!({ "protocol": 3 }), Driver::new(true, true));
        world.commit(ports([1]));
        world.run_for(0);
        world.restart_agent();
        world.driver.restart();
        world.driver.bad_slot = Some("1".to_owned());
        world.connect();
        world.run_for(0);

        world.driver.bad_slot.take_if(|_| is_cured);
        world.commit(ports([]));
        world.run_for(0);
        assert_eq!(outcome(&world), Some(is_cured));
        assert_eq!(world.driver.differences(&ports([])).is_empty(), is_cured);
    }
}

#[test]
fn a_crash_at_a_missed_deletion_counts_as_its_failure() {
    let mut world = missing_a_deletion(Driver::new(true, true));
    world.connect();
    world.step();
    world.driver.hangs = true;
    world.restart_agent();
    world.driver.restart();

    world.connect();
    world.run_for(100);
    assert_eq!(listed(&world), [(UnappliedCause::Missed, UnappliedChange::Delete)]);
    assert_eq!((world.tried.len(), world.tried_twice.len()), (1, 0));
}

#[test]
fn a_failed_deletion_keeps_its_alarm_in_a_pipeline_of_the_first_protocol() {
    let options = json!({ "protocol": 1, "pipeline": true, "leftovers": "report" });
    let mut world = world(options, Driver::new(false, true));
    world.commit(ports([1]));
    world.run_for(0);

    world.driver.bad_slot = Some("1".to_owned());
    world.commit(ports([]));
    world.run_for(100);
    assert_eq!(listed(&world), [(UnappliedCause::Failed, UnappliedChange::Delete)]);
}

#[test]
fn the_changed_leafs_of_a_failed_entry_are_known_until_it_is_applied() {
    let port = |speed: Option<u8>| match speed {
        Some(speed) => json!({ "port": [{ "name": "a1", "speed": speed }] }),
        None => ports([1]),
    };
    let nodes = |world: &World| Vec::from_iter(world.machine.device().failed_nodes().cloned());

    for (names_paths, speed) in [(true, Some(2)), (false, Some(2)), (true, None)] {
        let mut world = world(json!({ "protocol": 3 }), Driver::new(true, names_paths));
        world.commit(port(Some(1)));
        world.run_for(0);
        world.driver.fails = true;
        world.commit(port(speed));
        world.run_for(10);
        assert_eq!(nodes(&world), ["/m:c/port[name='a1']/speed"]);

        world.restart_agent();
        world.connect();
        world.run_for(10);
        assert_eq!(nodes(&world), ["/m:c/port[name='a1']/speed"]);

        world.driver.fails = false;
        world.run_for(100);
        assert_eq!(nodes(&world), [""; 0]);
    }
}
