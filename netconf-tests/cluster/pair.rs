//! Two control cards, either of which goes on without the other (PROTOCOL P1 to P10).

mod active_only;
mod alone;
pub(crate) mod chassis;
mod fence;
mod lone_start;
mod long;
mod overlaps;
mod rejoin;
mod slow_disk;
mod stale_users;
mod status;

use self::chassis::{Chassis, Fence};
use super::load::{check_ledgers, under_load};
use super::models::{NEW, OLD, await_new, install};
use super::{commit_to_be_confirmed, lock, unlock};
use crate::support::agent::Settings;
use crate::support::events::CHANGES;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use crate::support::session::{Session, edit_config};
use std::fs;

/// With this setting, no lock ends by a timeout during a test.
const LONG_LEASE: &str = "session-lease-s = 3600\n";

fn with_file(file: &str) -> Settings {
    Settings { file: file.to_owned(), ..Settings::default() }
}

/// Returns two stopped cards that also have the old version of the module `added`.
fn with_old_models() -> Chassis {
    let modules = Some(["added", "bench-routes"].map(str::to_owned).to_vec());
    let mut chassis = Chassis::stopped(&Settings { modules, ..Settings::default() });
    for node in &mut chassis.cluster.nodes {
        install(node, OLD);
        let directory = node.agent.path("models");
        node.agent.add_arguments(&["--yang-dir", directory.to_str().unwrap()]);
    }
    chassis
}

/// Repeats a write on a card until it gets ok.
#[track_caller]
fn await_write(chassis: &Chassis, card: usize, id: u32) {
    let edit = edit_config("running", "", &routes([id]));
    eventually("a write", || {
        let mut session = Session::try_unix(&chassis.card(card).agent.socket())?;
        session.try_request(&edit)?.is_ok().then_some(())
    });
}

/// Checks how often the fence has run on both cards together.
#[track_caller]
fn check_fence_runs(chassis: &Chassis, expected: usize) {
    let runs = [0, 1].map(|card| chassis.fence_runs(card));
    assert_eq!(runs.concat().len(), expected, "{runs:?}");
}

#[test]
#[ignore = "slow"]
fn a_card_that_stops_leaves_no_lock_and_the_only_voter_starts_without_it() {
    let mut chassis = Chassis::start_like(&with_file(LONG_LEASE));
    for is_active in [true, false] {
        let leader = chassis.cluster.leader();
        let stopped = if is_active { leader } else { 1 - leader };
        let other = 1 - stopped;
        let mut holder = chassis.cluster.session(stopped);
        holder.ok(&lock("running"));

        assert!(chassis.agent(stopped).terminate().success());
        let id = u32::from(is_active);
        chassis.cluster.session(other).edit("running", &routes([id])).ok();

        chassis.agent(other).crash();
        chassis.cluster.session(other).edit("running", &routes([id + 2])).ok();
        assert!(!chassis.card(other).agent.log().contains("no leader: starting"));

        chassis.bring_back(stopped);
        assert!(read_ids(&mut chassis.cluster.session(stopped)).contains(&(id + 2)));
    }
    check_fence_runs(&chassis, 0);
}

#[test]
#[ignore = "slow"]
fn both_cards_get_new_models_in_turn_and_a_spare_with_the_old_ones_joins() {
    let mut chassis = with_old_models();
    chassis.start_both();

    let ledgers = under_load(&mut chassis.cluster, |cluster| {
        let standby = cluster.follower();
        for card in [standby, 1 - standby] {
            let node = &mut cluster.nodes[card];
            eventually("a possible failover", || {
                (node.try_status()?["pair"]["failover-possible"] == true).then_some(())
            });

            assert!(node.agent.terminate().success());
            install(node, NEW);
            node.agent.run();
        }
        await_new(cluster);
    });
    chassis.await_armed();

    assert!(chassis.agent(0).terminate().success());
    fs::remove_dir_all(chassis.card(0).agent.path("data")).unwrap();
    install(chassis.card(0), OLD);
    chassis.bring_back(0);

    await_new(&chassis.cluster);
    check_ledgers(&chassis.cluster, &ledgers);
    check_fence_runs(&chassis, 0);
}

#[test]
#[ignore = "slow"]
fn the_survivor_of_a_crash_keeps_its_clients_and_ends_the_locks_of_its_partner() {
    let mut chassis = Chassis::start_like(&with_file(LONG_LEASE));
    let survivor = chassis.cluster.follower();
    let victim = 1 - survivor;
    let mut session = chassis.cluster.session(survivor);
    session.edit("running", &routes([1])).ok();
    let mut subscriber = chassis.cluster.session(survivor).subscribed(CHANGES);

    // The active card dies with a lock and a persistent confirmed commit.
    let mut holder = chassis.cluster.session(victim);
    holder.ok(&lock("running"));
    commit_to_be_confirmed(&mut holder, &[2], "<persist>p</persist>");
    chassis.agent(victim).kill();
    chassis.await_leaf(survivor, "role", "active");
    session.ok("<commit><persist-id>p</persist-id></commit>");
    chassis.bring_back(victim);

    // Now it dies as the standby card, and the survivor has the lock.
    session.ok(&lock("running"));
    chassis.agent(victim).kill();
    eventually("a write", || session.edit("running", &routes([3])).is_ok().then_some(()));
    chassis.cluster.session(survivor).edit("running", &routes([4])).fails_with("in-use");
    session.ok(&unlock("running"));

    assert_eq!(read_ids(&mut session), [1, 2, 3].into());
    for key in ["0000002", "0000003"] {
        while !subscriber.notification().edits().concat().contains(key) {}
    }
    session.ok("<rollback-to-revision xmlns='urn:quorate:cluster'><revision>1</revision>\
                </rollback-to-revision>");
    assert_eq!(read_ids(&mut session), [1].into());

    assert_eq!(chassis.fence_runs(survivor), [chassis.card(victim).name.as_str(); 2]);
    assert!(!chassis.card(survivor).agent.log().contains("cluster takeover"));
}

#[test]
#[ignore = "slow"]
fn a_fence_that_hangs_or_fails_lets_nobody_write_until_the_partner_is_back() {
    let mut chassis = Chassis::start();
    let active = chassis.cluster.leader();
    let mut session = chassis.cluster.session(active);
    chassis.set_fence(active, Fence::Hangs);
    chassis.agent(1 - active).kill();

    eventually("the loss of the majority", || {
        let is_fencing = !chassis.fence_runs(active).is_empty();
        (is_fencing && chassis.card(active).status()["leader"].is_null()).then_some(())
    });
    let error = session.edit("running", &routes([1])).fails_with("resource-denied");
    assert!(!error.message.contains("takeover"), "{error}");

    chassis.set_fence(active, Fence::Fails);
    chassis.attend(active, &[]);
    chassis.card(active).agent.await_log("quorate cluster takeover");

    chassis.agent(1 - active).run();
    await_write(&chassis, 1 - active, 2);
    assert_eq!(read_ids(&mut session), [2].into());
    assert!(chassis.fence_runs(1 - active).is_empty());
}
