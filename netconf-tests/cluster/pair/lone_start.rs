//! A card that takes over by itself, because its partner is absent (PROTOCOL P10).

use super::active_only::Driver;
use super::chassis::Chassis;
use super::fence::write_script;
use super::{await_write, check_fence_runs};
use crate::support::alarms::{await_alarm, await_no_alarm, await_second_cluster};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use rustix::process::Signal;
use std::fs;

const ALARM: &str = "major node-1: This card has started without node-0. *\n*\n* accept-lone-start";

/// Returns a pair with route 1. Each absence check succeeds while its card has the file `is-alone`.
fn start(wait_s: &str) -> Chassis {
    with_absence_check(Chassis::start(), wait_s)
}

/// Does the same with a pair that runs already.
pub(super) fn with_absence_check(mut chassis: Chassis, wait_s: &str) -> Chassis {
    for card in 0..2 {
        let check = chassis.card(card).agent.path("absence-check");
        write_script(&check, "test -e is-alone || { echo $1 is there >&2; exit 1; }");
        chassis.attend(
            card,
            &["--absence-check", check.to_str().unwrap(), "--partner-wait-s", wait_s],
        );

        let stored = chassis.card(card).agent.path("data/partner-wait");
        eventually("the stored wait", || stored.exists().then_some(()));
    }
    chassis.await_armed();
    chassis.cluster.session(0).edit("running", &routes([1])).ok();
    chassis
}

pub(super) fn cut_power(chassis: &mut Chassis) {
    // A frozen card cannot fence the other.
    for card in 0..2 {
        chassis.agent(card).signal(Signal::STOP);
    }
    for card in 0..2 {
        chassis.agent(card).kill();
    }
}

pub(super) fn start_alone(chassis: &mut Chassis, card: usize) {
    fs::write(chassis.card(card).agent.path("is-alone"), "").unwrap();
    chassis.agent(card).spawn();
}

#[test]
#[ignore = "slow"]
fn a_card_waits_while_its_partner_is_in_its_slot_and_then_takes_over() {
    let mut chassis = start("5");
    cut_power(&mut chassis);
    chassis.agent(1).spawn();
    let text = "critical * (the absence check has failed: *node-0 is there)\n*\n*";
    await_alarm(&chassis.card(1).agent, "no-majority", text);

    fs::write(chassis.card(1).agent.path("is-alone"), "").unwrap();
    await_write(&chassis, 1, 2);
    await_alarm(&chassis.card(1).agent, "lone-start", ALARM);

    chassis.agent(1).kill();
    chassis.agent(1).spawn();
    await_write(&chassis, 1, 3);
    await_alarm(&chassis.card(1).agent, "lone-start", ALARM);

    chassis.bring_back(0);
    await_no_alarm(&chassis.card(1).agent, "lone-start");
    assert_eq!(read_ids(&mut chassis.cluster.session(0)), [1, 2, 3].into());
    check_fence_runs(&chassis, 0);
}

#[test]
#[ignore = "slow"]
fn an_operator_ends_the_alarm_for_good() {
    let mut chassis = start("5");
    cut_power(&mut chassis);
    start_alone(&mut chassis, 1);
    await_write(&chassis, 1, 2);
    await_alarm(&chassis.card(1).agent, "lone-start", ALARM);

    chassis.card(1).cluster_command(&["accept-lone-start"]);
    await_no_alarm(&chassis.card(1).agent, "lone-start");
    chassis.agent(1).kill();
    chassis.agent(1).spawn();
    await_write(&chassis, 1, 3);
    await_no_alarm(&chassis.card(1).agent, "lone-start");
}

#[test]
#[ignore = "slow"]
fn the_active_card_stays_active_when_a_former_only_voter_returns_with_data_of_its_own() {
    let mut chassis = start("5");
    assert!(chassis.agent(1).terminate().success());
    await_write(&chassis, 0, 2);
    chassis.agent(0).kill();

    start_alone(&mut chassis, 1);
    await_write(&chassis, 1, 3);
    let mut active = Driver::attach(&chassis.card(1).agent);
    active.await_role("active");

    chassis.agent(0).spawn();
    let mut returned = Driver::attach(&chassis.card(0).agent);
    for (card, expected) in [[1, 2], [1, 3]].into_iter().enumerate() {
        await_second_cluster(&chassis.card(card).agent, "quorate cluster rejoin --yes");
        await_write(&chassis, card, 1);
        assert_eq!(read_ids(&mut chassis.cluster.session(card)), expected.into());
    }
    assert_eq!(returned.roles_so_far(), ["standby"]);
    assert!(!active.roles_so_far().contains(&"standby".to_owned()));

    chassis.card(1).cluster_command(&["rejoin", "--yes"]);
    returned.await_role("active");
    chassis.await_armed();
}

#[test]
#[ignore = "slow"]
fn an_only_voter_waits_for_its_partner_no_longer_than_that_takes() {
    let mut chassis = start("3600");
    assert!(chassis.agent(1).terminate().success());
    chassis.agent(0).kill();

    start_alone(&mut chassis, 0);
    let text = "critical node-0: * its partner may have started alone.\nWait: *";
    await_alarm(&chassis.card(0).agent, "no-majority", text);

    chassis.bring_back(1);
    await_write(&chassis, 0, 2);
}
