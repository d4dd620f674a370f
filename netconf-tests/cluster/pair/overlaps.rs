//! Failures of a card that overlap with other work of the pair.

use super::chassis::{Chassis, Fence};
use super::{await_write, check_fence_runs, with_old_models};
use crate::accounts::{self, eve, log_in, system};
use crate::cluster::models::{NEW, await_new, install};
use crate::support::agent::{PASSWORD, PASSWORD_HASH};
use crate::support::routes::routes;
use crate::support::session::get_config;
use crate::support::small_disk::SmallDisk;
use crate::support::{eventually, push};
use rustix::process::Signal;

#[test]
#[ignore = "slow"]
fn the_switch_of_models_outlasts_a_crash_of_the_active_card_after_the_ok() {
    let mut chassis = with_old_models();
    for card in 0..2 {
        chassis.agent(card).settings().file.insert_str(0, "model-switch = 'manual'\n");
    }
    chassis.start_both();
    for card in 0..2 {
        assert!(chassis.agent(card).terminate().success());
        install(chassis.card(card), NEW);
        chassis.bring_back(card);
    }

    let active = chassis.cluster.leader();
    chassis.cluster.session(1 - active).ok("<switch-models xmlns='urn:quorate:cluster'/>");
    chassis.agent(active).kill();

    await_write(&chassis, 1 - active, 1);
    await_new(&chassis.cluster);
    check_fence_runs(&chassis, 1);
}

#[test]
#[ignore = "slow"]
fn subscriptions_outlast_a_slow_fence() {
    let mut chassis = Chassis::start();
    let active = chassis.cluster.leader();
    let mut subscriber = push::Subscriber::at(&chassis.card(1 - active).agent);
    subscriber.establish(&push::terms("running", "", push::ONLY_CHANGES));

    chassis.set_fence(1 - active, Fence::IsSlow);
    chassis.agent(active).kill();
    await_write(&chassis, 1 - active, 1);

    assert_eq!(subscriber.next().content.name, "push-change-update");
}

#[test]
#[ignore = "slow"]
fn cards_that_stop_together_hand_over_at_most_once() {
    let mut chassis = Chassis::start();
    let transfers = |chassis: &Chassis| -> usize {
        let count = |card| chassis.card(card).agent.log().matches("is handed over").count();
        count(0) + count(1)
    };
    let before = transfers(&chassis);

    for card in 0..2 {
        chassis.card(card).agent.signal(Signal::TERM);
    }
    for card in 0..2 {
        chassis.agent(card).await_end();
    }

    assert!(transfers(&chassis) - before <= 1);
}

#[test]
#[ignore = "slow, needs mounts"]
fn a_card_without_room_for_a_deletion_serves_no_user() {
    let disk = SmallDisk::mount();
    let mut settings = accounts::settings("");
    settings.modules.as_mut().unwrap().push("bench-routes".to_owned());
    let mut chassis = Chassis::stopped(&settings);
    chassis.agent(1).add_arguments(&["--data-dir", disk.data().to_str().unwrap()]);
    chassis.start_both();

    let mut operator = chassis.cluster.session(0);
    operator.edit("running", &system(&eve(PASSWORD_HASH))).ok();
    let (mut idle, _connection) = log_in(&chassis.card(1).agent, "eve", PASSWORD);

    disk.fill();
    await_write(&chassis, 0, 1);
    eventually("the loss of the vote", || {
        (chassis.card(1).status()["voting"] == false).then_some(())
    });
    operator.edit("running", &routes(0..40_000)).ok();
    chassis.card(1).agent.await_log("falls behind");
    operator.edit("running", &system(&eve(""))).ok();

    let (mut late, _connection) = log_in(&chassis.card(1).agent, "eve", PASSWORD);
    if let Some(reply) = late.try_request(&get_config("running", "")) {
        assert!(reply.fails_with("resource-denied").message.contains("disk"));
    }
    idle.wire.rest();

    disk.free();
    chassis.await_armed();
    chassis.cluster.await_same_data();
}
