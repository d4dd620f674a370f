//! A pair whose fence fails, hangs or lies (PROTOCOL P3), and the test of a fence (P9).

mod examples;
mod program;

use super::chassis::{Chassis, Fence};
use crate::support::alarms::{alarm_texts, await_no_alarm};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use std::fs;
use std::path::Path;
use std::process::Command;

const TEST_FENCE: &[&str] = &["test-fence", "--yes"];

/// A shell writes the file. If this process had it open during a fork, it could not be executed.
pub(super) fn write_script(path: &Path, text: &str) {
    let write = r#"printf '#!/bin/sh\ncd "${0%%/*}"\n%s\n' "$1" >"$0" && chmod 755 "$0""#;
    let status = Command::new("sh").args(["-c", write]).arg(path).arg(text).status();
    assert!(status.unwrap().success());
}

/// Waits until a file has complete lines, and returns them.
#[track_caller]
fn await_lines(path: &Path) -> String {
    eventually(&format!("a line in {}", path.display()), || {
        fs::read_to_string(path).ok().filter(|text| text.ends_with('\n'))
    })
}

/// Waits for the end of the process whose number is in this file.
#[track_caller]
fn await_process_end(path: &Path) {
    let arguments = format!("/proc/{}/cmdline", await_lines(path).trim());
    eventually("the end of the process", || {
        fs::read(&arguments).unwrap_or_default().is_empty().then_some(())
    });
}

#[track_caller]
fn await_alarm_with(chassis: &Chassis, card: usize, id: &str, part: &str) {
    eventually(&format!("{id} with {part:?} on card {card}"), || {
        alarm_texts(&chassis.card(card).agent, id)?.concat().contains(part).then_some(())
    });
}

#[track_caller]
fn add_route(chassis: &Chassis, card: usize, id: u32) {
    chassis.cluster.session(card).edit("running", &routes([id])).ok();
}

#[test]
#[ignore = "slow"]
fn a_fence_that_fails_is_tried_again_until_it_is_repaired() {
    let mut chassis = Chassis::start();
    let active = chassis.cluster.leader();
    let standby = 1 - active;

    chassis.set_fence(active, Fence::Fails);
    chassis.agent(standby).kill();
    await_alarm_with(&chassis, active, "fence-failed", "exit status: 1: the reset line is stuck");
    chassis.await_leaf(active, "role", "waiting");

    chassis.set_fence(active, Fence::Resets);
    chassis.await_leaf(active, "role", "active");
    await_no_alarm(&chassis.card(active).agent, "fence-failed");
    add_route(&chassis, active, 1);
}

#[test]
#[ignore = "slow"]
fn a_success_after_the_end_of_attend_does_not_count() {
    let mut chassis = Chassis::start();
    let active = chassis.cluster.leader();
    let standby = 1 - active;

    let running = chassis.agent(active).path("running");
    let late = format!("echo $$ >{running:?}; while test -e {running:?}; do sleep 0.05; done");
    fs::write(chassis.agent(active).path("behaviour"), late).unwrap();
    chassis.agent(standby).kill();
    await_lines(&running);

    chassis.kill_attend(active);
    await_alarm_with(&chassis, active, "fence-failed", "`quorate attend` has ended");

    // The first run succeeds while the agent waits for a second one, which hangs.
    chassis.set_fence(active, Fence::Hangs);
    chassis.attend(active, &["--fence-timeout-s", "1"]);
    eventually("the second run", || (chassis.fence_runs(active).len() > 1).then_some(()));
    let released = chassis.agent(active).path("released");
    fs::rename(&running, &released).unwrap();
    await_process_end(&released);
    await_alarm_with(&chassis, active, "fence-failed", "it was killed after 1 s");
    chassis.await_leaf(active, "role", "waiting");

    chassis.set_fence(active, Fence::Resets);
    chassis.attend(active, &[]);
    chassis.await_leaf(active, "role", "active");
    add_route(&chassis, active, 1);
}

#[test]
#[ignore = "slow"]
fn a_card_that_was_reset_does_not_fence_back_while_the_result_is_late() {
    let mut chassis = Chassis::start();
    let active = chassis.cluster.leader();
    let standby = 1 - active;
    add_route(&chassis, standby, 1);

    let running = chassis.agent(active).path("running");
    let late = format!("echo >{running:?}; while test -e {running:?}; do sleep 0.05; done");
    fs::write(chassis.agent(active).path("behaviour"), late).unwrap();
    chassis.agent(standby).kill();
    await_lines(&running);

    // A card without a leader needs longer to serve than an armed one would wait to fence.
    chassis.agent(standby).run();
    chassis.await_leaf(standby, "role", "waiting");
    chassis.await_leaf(active, "role", "fencing");

    fs::remove_file(running).unwrap();
    chassis.await_armed();
    add_route(&chassis, standby, 2);
    assert_eq!(read_ids(&mut chassis.cluster.session(active)), [1, 2].into());
    assert_eq!([active, standby].map(|card| chassis.fence_runs(card).len()), [1, 0]);
    await_no_alarm(&chassis.card(active).agent, "fence-lied");
}

/// Tests a failing, a lying and a good fence. The card begins each test with this role.
fn check_test_fence(role: &str) {
    let mut chassis = Chassis::start();
    let leader = chassis.cluster.leader();
    let card = if role == "active" { leader } else { 1 - leader };
    let partner = 1 - card;

    let restore_roles = |chassis: &Chassis| {
        eventually("two voters", || {
            let (_, page) = chassis.card(card).status_text();
            page.lines().any(|line| line.split_whitespace().nth(2) == Some("voter")).then_some(())
        });
        eventually("the first roles", || {
            let name = &chassis.card(leader).name;
            chassis.card(card).try_cluster_command(&["transfer-leadership", "--to", name]);
            (chassis.card(card).status()["pair"]["role"] == role).then_some(())
        });
    };

    chassis.set_fence(card, Fence::Fails);
    let error = chassis.card(card).refused_command(TEST_FENCE);
    assert!(error.contains("the reset line is stuck"), "{error}");
    await_alarm_with(&chassis, card, "fence-failed", "the reset line is stuck");
    add_route(&chassis, partner, 1);
    restore_roles(&chassis);

    chassis.set_fence(card, Fence::Lies);
    let error = chassis.card(card).refused_command(TEST_FENCE);
    assert!(error.contains("the partner kept running"), "{error}");
    for witness in [card, partner] {
        await_alarm_with(&chassis, witness, "fence-lied", "critical");
    }
    restore_roles(&chassis);

    // The same lie must not pass when it is known already.
    let error = chassis.card(card).refused_command(TEST_FENCE);
    assert!(error.contains("the partner kept running"), "{error}");
    add_route(&chassis, partner, 2);
    restore_roles(&chassis);

    chassis.set_fence(card, Fence::Resets);
    chassis.card(card).cluster_command(TEST_FENCE);
    add_route(&chassis, card, 3);
    chassis.bring_back(partner);
    for witness in [card, partner] {
        await_no_alarm(&chassis.card(witness).agent, "fence-lied");
    }

    assert_eq!(read_ids(&mut chassis.cluster.session(partner)), [1, 2, 3].into());
    assert_eq!(chassis.fence_runs(card), [chassis.card(partner).name.as_str(); 4]);
    assert!(chassis.fence_runs(partner).is_empty());
}

#[test]
#[ignore = "slow"]
fn only_a_good_fence_passes_the_test_on_the_active_card() {
    check_test_fence("active");
}

#[test]
#[ignore = "slow"]
fn only_a_good_fence_passes_the_test_on_the_standby_card() {
    check_test_fence("standby");
}

/// systemd stops the services in this order.
#[test]
#[ignore = "slow"]
fn a_card_whose_attend_has_ended_first_stops_without_a_fence() {
    let mut chassis = Chassis::start();
    let active = chassis.cluster.leader();
    let standby = 1 - active;

    chassis.kill_attend(active);
    chassis.await_leaf(standby, "failover-possible", false);
    let error = chassis.card(active).refused_command(TEST_FENCE);
    assert!(error.contains("this card has no fence"), "{error}");

    assert!(chassis.agent(active).terminate().success());
    add_route(&chassis, standby, 1);
    assert!(chassis.fence_runs(standby).is_empty());
}
