//! Handovers and planned stops that consider the device (PROTOCOL L18, L20), under writes.

use super::program::{Language, Program};
use crate::applications::plant::{self, replacement};
use crate::cluster::pair::chassis::Chassis;
use crate::monitor::health;
use crate::support::agent::Settings;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::socket::await_listed;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const BAD: &str = "/plant:plant/bridge[name='bad']";

fn settings() -> Settings {
    let required = "[[applications.required]]\nname = 'bridge'\npaths = ['/plant:plant/bridge']\n";
    Settings { file: required.to_owned(), ..plant::settings() }
}

/// Starts a pair, which is armed only once its drivers run.
fn pair() -> Chassis {
    let mut chassis = Chassis::stopped(&settings());
    chassis.spawn_both();
    chassis
}

/// The driver of the bridges on each member, and a client that keeps changing one.
struct Devices {
    drivers: Vec<Option<Program>>,
    /// The bridges that stay. The client ends when this is dropped.
    bridges: Arc<Mutex<&'static str>>,
}

impl Devices {
    fn start(cluster: &Cluster) -> Self {
        let drivers = cluster.nodes.iter().map(|_| None).collect();
        let mut devices = Self { drivers, bridges: Arc::new(Mutex::new("lan")) };
        (0..cluster.nodes.len()).for_each(|node| devices.restart(cluster, node));

        let sockets = Vec::from_iter(cluster.nodes.iter().map(|node| node.agent.socket()));
        let bridges = Arc::downgrade(&devices.bridges);
        std::thread::spawn(move || {
            for (number, socket) in sockets.iter().cycle().enumerate() {
                let Some(words) = bridges.upgrade().map(|it| *it.lock().unwrap()) else { return };
                let edit = replacement("running", &format!("{words} w{}", number % 2));
                drop(Session::try_unix(socket).and_then(|mut it| it.try_request(&edit)));
                std::thread::sleep(Duration::from_millis(30));
            }
        });

        for node in 0..cluster.nodes.len() {
            eventually("the first bridge", || {
                hardware(cluster, node).join("slots/lan").exists().then_some(())
            });
        }
        devices
    }

    fn restart(&mut self, cluster: &Cluster, node: usize) {
        self.stop(cluster, node);
        let (agent, directory) = (&cluster.nodes[node].agent, hardware(cluster, node));
        fs::create_dir_all(directory.join("slots")).unwrap();

        let mut driver = Language::Python.driver();
        driver.env("DRIVER", "bridge").env("HARDWARE", directory);
        self.drivers[node] = Some(Program::start(driver, &agent.path("applications.sock")));
        await_listed(agent, "bridge", "presence", "present".into());
    }

    fn stop(&mut self, cluster: &Cluster, node: usize) {
        if self.drivers[node].take().is_some() {
            await_listed(&cluster.nodes[node].agent, "bridge", "presence", "absent".into());
        }
    }

    /// Adds the bridge `bad`, which fails on these members, and waits until all members know that.
    fn fail_on(&self, cluster: &Cluster, failing: &[usize]) {
        for node in 0..cluster.nodes.len() {
            set_fault(cluster, node, "bad", failing.contains(&node));
        }
        *self.bridges.lock().unwrap() = "lan bad";
        await_failures(cluster, failing.len());
    }

    fn delete_bad(&self, cluster: &Cluster) {
        (0..cluster.nodes.len()).for_each(|node| set_fault(cluster, node, "bad", false));
        *self.bridges.lock().unwrap() = "lan";
        await_failures(cluster, 0);
    }
}

fn hardware(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.nodes[node].agent.path("hardware")
}

/// `name` is that of a bridge, or `bridge` for all.
fn set_fault(cluster: &Cluster, node: usize, name: &str, fails: bool) {
    let file = hardware(cluster, node).join(format!("fail-{name}"));
    if fails { fs::write(file, "").unwrap() } else { drop(fs::remove_file(file)) }
}

#[track_caller]
fn await_failures(cluster: &Cluster, count: usize) {
    for node in &cluster.nodes {
        eventually("the reports", || {
            let rows = plant::unapplied(&node.agent);
            (rows.iter().filter(|row| row.contains(BAD)).count() == count).then_some(())
        });
    }
}

/// Follows *quorate-upgrade*, with the leader last. Returns the refusal of the check that stops it.
fn roll(cluster: &mut Cluster, devices: &mut Devices, is_broken: bool) -> Option<String> {
    let leader = cluster.leader();
    let followers = (0..cluster.nodes.len()).filter(|node| *node != leader);
    for node in Vec::from_iter(followers.chain([leader])) {
        let verdict = eventually("a verdict", || {
            match health(&cluster.nodes[node].agent, &["--safe-to-stop"]) {
                (true, _) => Some(None),
                (false, why) if why.contains("could serve as this one") => Some(Some(why)),
                (false, _) => None,
            }
        });
        if verdict.is_some() {
            assert_eq!(node, leader, "{verdict:?}");
            return verdict;
        }

        assert!(cluster.nodes[node].agent.terminate().success());
        devices.drivers[node] = None;
        set_fault(cluster, node, "bridge", is_broken);
        cluster.nodes[node].agent.run();
        devices.restart(cluster, node);
    }
    None
}

fn rehearse_upgrades(cluster: &mut Cluster) {
    let mut devices = Devices::start(cluster);
    assert_eq!(roll(cluster, &mut devices, false), None);

    devices.fail_on(cluster, &Vec::from_iter(0..cluster.nodes.len()));
    assert_eq!(roll(cluster, &mut devices, false), None);
    devices.delete_bad(cluster);

    let refusal = roll(cluster, &mut devices, true).unwrap();
    assert!(
        refusal.contains("bridge on node-") && refusal.contains("/plant:plant/bridge[name="),
        "{refusal}"
    );
    assert!(refusal.contains("To go on regardless"), "{refusal}");
}

#[test]
#[ignore = "slow"]
fn a_rolling_upgrade_of_three_stops_only_for_a_broken_driver() {
    rehearse_upgrades(&mut Cluster::start_like(3, &settings()));
}

#[test]
#[ignore = "slow"]
fn a_rolling_upgrade_of_a_pair_stops_only_for_a_broken_driver() {
    rehearse_upgrades(&mut pair().cluster);
}

#[test]
#[ignore = "slow"]
fn a_stop_and_a_transfer_choose_the_healthy_voter_unless_another_is_named() {
    let mut cluster = Cluster::start_like(3, &settings());
    let mut devices = Devices::start(&cluster);
    let await_leader = |cluster: &Cluster, node| {
        eventually("the successor", || (cluster.leader() == node).then_some(()))
    };

    for (leader, failing, healthy) in [(0, 1, 2), (0, 2, 1)] {
        cluster.nodes[leader].cluster_command(&["transfer-leadership", "--to", "node-0"]);
        devices.fail_on(&cluster, &[failing]);
        let agent = &cluster.nodes[leader].agent;
        eventually("a safe stop", || health(agent, &["--safe-to-stop"]).0.then_some(()));

        cluster.nodes[leader].cluster_command(&["transfer-leadership"]);
        await_leader(&cluster, healthy);
        cluster.nodes[leader].cluster_command(&[
            "transfer-leadership",
            "--to",
            &cluster.nodes[failing].name,
        ]);
        await_leader(&cluster, failing);

        cluster.nodes[leader].cluster_command(&["transfer-leadership", "--to", "node-0"]);
        await_leader(&cluster, leader);
        assert!(cluster.nodes[leader].agent.terminate().success());
        await_leader(&cluster, healthy);

        cluster.nodes[leader].agent.run();
        devices.drivers[leader] = None;
        devices.restart(&cluster, leader);
        devices.delete_bad(&cluster);
    }
}

#[test]
#[ignore = "slow"]
fn a_flip_needs_one_new_voter_that_has_applied_what_the_leader_has() {
    let mut cluster = Cluster::start_at([]);
    for site in ["east", "west", "west"] {
        let file = format!("[cluster]\nsite = '{site}'\n{}", settings().file);
        let node = cluster.add_like(&Settings { file, ..settings() });
        cluster.start_node(node);
    }
    let devices = Devices::start(&cluster);
    let flip = |site: &str| {
        eventually("the flip", || {
            cluster.nodes[1]
                .try_cluster_command(&["flip", "--to", site])
                .status
                .success()
                .then_some(())
        })
    };
    flip("east");

    devices.fail_on(&cluster, &[1, 2]);
    for node in &cluster.nodes {
        let refusal = node.refused_command(&["flip", "--to", "west"]);
        assert!(refusal.contains(&format!("bridge on node-2 has not applied {BAD}")), "{refusal}");
    }

    for failing in [&[1][..], &[0, 1, 2]] {
        devices.delete_bad(&cluster);
        devices.fail_on(&cluster, failing);
        flip("west");
        assert!(failing.len() == 3 || cluster.leader() == 2);
        flip("east");
    }
}

mod long {
    use super::*;
    use crate::support::alarms::await_alarm;
    use crate::support::socket::command;
    use std::time::Instant;

    /// Calls `step` with the leader for this time. Returns the leaders in their order.
    fn watch(cluster: &Cluster, seconds: u64, mut step: impl FnMut(usize, u64)) -> Vec<usize> {
        let (began, mut leaders) = (Instant::now(), Vec::new());
        while began.elapsed().as_secs() < seconds {
            let leader = cluster.leader();
            leaders.push(leader);
            step(leader, began.elapsed().as_secs());
            std::thread::sleep(Duration::from_millis(200));
        }
        leaders.dedup();
        leaders
    }

    /// `QUORATE_TEST_DRIVERS` can name the drivers of 0.1.7.
    #[test]
    #[ignore = "takes three minutes: `tools/check --long` runs it"]
    fn cards_whose_drivers_fail_only_while_active_swap_once_and_once_more_after_a_retry() {
        let chassis = pair();
        let cluster = &chassis.cluster;
        let mut devices = Devices::start(cluster);
        chassis.await_armed();
        let (first, mut active) = (cluster.leader(), cluster.leader());
        devices.fail_on(cluster, &[first]);

        // The driver starts again in its new role.
        let mut follow_role = |leader: usize, _| {
            if std::mem::replace(&mut active, leader) != leader {
                for card in 0..2 {
                    set_fault(cluster, card, "bad", card == leader);
                    devices.restart(cluster, card);
                }
            }
        };
        assert_eq!(watch(cluster, 110, &mut follow_role), [first, 1 - first]);
        cluster.nodes[1 - first].agent.await_log("quorate applications --retry bridge");

        assert_eq!(
            command(&cluster.nodes[first].agent, &["applications", "--retry", "bridge"]).0,
            1
        );
        assert_eq!(watch(cluster, 60, &mut follow_role), [1 - first, first]);
    }

    #[test]
    #[ignore = "takes two minutes: `tools/check --long` runs it"]
    fn cards_whose_drivers_hang_only_while_active_swap_once() {
        let chassis = pair();
        let cluster = &chassis.cluster;
        let (_devices, first) = (Devices::start(cluster), cluster.leader());
        chassis.await_armed();

        let follow_role = |leader: usize, _| {
            fs::write(hardware(cluster, leader).join("hang-bridge"), "").unwrap();
            drop(fs::remove_file(hardware(cluster, 1 - leader).join("hang-bridge")));
        };
        assert_eq!(watch(cluster, 110, follow_role), [first, 1 - first]);
    }

    #[test]
    #[ignore = "takes a minute and a half: `tools/check --long` runs it"]
    fn beside_an_entry_that_fails_everywhere_only_a_dead_driver_moves_the_leadership() {
        let cluster = Cluster::start_like(3, &settings());
        let (mut devices, first) = (Devices::start(&cluster), cluster.leader());
        devices.fail_on(&cluster, &[0, 1, 2]);

        let mut restarts = [33, 36].into_iter().peekable();
        let restart = |_, second| {
            restarts
                .next_if(|at| *at <= second)
                .into_iter()
                .for_each(|_| devices.restart(&cluster, first))
        };
        assert_eq!(watch(&cluster, 45, restart), [first]);

        devices.stop(&cluster, first);
        assert_eq!(watch(&cluster, 40, |_, _| ()).len(), 2);
    }

    #[test]
    #[ignore = "takes a minute: `tools/check --long` runs it"]
    fn a_driver_that_keeps_crashing_has_an_alarm_and_moves_the_leadership() {
        let cluster = Cluster::start_like(3, &settings());
        let (mut devices, first) = (Devices::start(&cluster), cluster.leader());

        let crash = |_, second: u64| match (second % 9, &devices.drivers[first]) {
            (0, None) => devices.restart(&cluster, first),
            (1.., Some(_)) => devices.stop(&cluster, first),
            _ => {}
        };
        assert_eq!(watch(&cluster, 40, crash).len(), 2);

        devices.restart(&cluster, first);
        await_alarm(&cluster.nodes[first].agent, "application-missing", "* keeps restarting.\n*");
        assert_ne!(cluster.nodes[first].status_text().0, 0);
    }
}
