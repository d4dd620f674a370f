//! Three members, each with two drivers, a linked participant and hardware that outlives them, under random
//! faults. Whenever the cluster is quiet, each device equals running or has its alarm. Once the hooks work, it
//! equals running. A change that does not touch a failing entry gets a plain ok.

use super::panel;
use super::program::{EARLIER_DRIVERS, Language, Program};
use super::retries::report_loss;
use crate::applications::plant::{self, replacement};
use crate::backup::back_up;
use crate::support::RandomNumbers;
use crate::support::agent::Settings;
use crate::support::application;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::network::Network;
use crate::support::session::Session;
use crate::support::socket::{Socket, command};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const MEMBERS: usize = 3;
const LISTS: [&str; 2] = ["bridge", "port"];
const ALARMS: [&str; 4] =
    ["participant-failed", "application-behind", "application-absent", "deletions-missed"];

const FAULTS: [&str; 11] =
    ["fail", "fail", "hang", "dark", "lose", "restart", "kill", "cut", "wipe", "restore", "expire"];

/// The test whose process is the agent of a member.
const MEMBER: &str =
    "applications::clients::convergence::each_device_returns_to_running_after_a_few_faults";

struct Plant {
    /// The drivers of each member. They end before their agents.
    drivers: Vec<[Option<Program>; 2]>,
    cluster: Cluster,
    network: Network,
    hardware: tempfile::TempDir,
    random: RandomNumbers,
    /// True if the drivers name no option, and have no sweep.
    is_plain: bool,
}

impl Plant {
    fn start(seed: u64, is_plain: bool) -> Self {
        let network = Network::new(MEMBERS);
        let hardware = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::start_at([]);
        for node in 0..MEMBERS {
            let directory = hardware.path().join(node.to_string());
            fs::create_dir_all(directory.join("slots")).unwrap();

            let (address, mut runner) = network.place(node);
            runner.extend(application::runner(MEMBER, &directory));
            cluster.add_at(address, runner.clone());
            let own = cluster.nodes[node].agent.settings();
            let arguments = [&own.arguments[..], &plant::settings().arguments].concat();
            *own = Settings { arguments, runner, ..plant::settings() };
            cluster.start_node(node);
        }

        let drivers = (0..MEMBERS).map(|_| [None, None]).collect();
        let mut plant = Self {
            drivers,
            cluster,
            network,
            hardware,
            random: RandomNumbers::new(seed),
            is_plain,
        };
        plant.cure_hooks();
        plant
    }

    fn pick(&mut self, count: usize) -> usize {
        self.random.below(count.try_into().unwrap()).try_into().unwrap()
    }

    fn directory(&self, node: usize) -> PathBuf {
        self.hardware.path().join(node.to_string())
    }

    /// Ends the faults of all hooks, and starts all drivers.
    fn cure_hooks(&mut self) {
        for node in 0..MEMBERS {
            let directory = self.directory(node);
            for list in LISTS.into_iter().chain(["panel"]) {
                drop(fs::remove_file(directory.join(format!("fail-{list}"))));
            }
            self.free_drivers(node);
        }
    }

    /// Starts the drivers of a member that do not run. Each member has other libraries.
    fn start_drivers(&mut self, node: usize) {
        for (at, list) in LISTS.into_iter().enumerate() {
            let mut driver = Language::ALL[(node + at) % 3].driver();
            driver.env("DRIVER", list).env("HARDWARE", self.directory(node));
            driver.envs(self.is_plain.then_some(("PLAIN", "1")));
            let socket = self.cluster.nodes[node].agent.path("applications.sock");
            self.drivers[node][at].get_or_insert_with(|| Program::start(driver, &socket));
        }
    }

    fn random_words(&mut self) -> String {
        let bridges: Vec<&str> =
            ["lan", "wan", "dmz"].into_iter().filter(|_| self.pick(3) > 0).collect();
        let mut words = bridges.join(" ");
        for slot in 0..4 {
            if !bridges.is_empty() && self.pick(3) > 0 {
                let (bridge, letter) =
                    (bridges[self.pick(bridges.len())], ["a", "b"][self.pick(2)]);
                // A new process gets no `before`, so only a sweep finds a port that has left its bridge.
                let letter = if self.is_plain { bridge.split_at(1).0 } else { letter };
                words += &format!(" {bridge}/{letter}{slot}");
            }
        }
        words
    }

    /// Changes the configuration through another member than `avoided`, as soon as that works.
    fn change(&mut self, avoided: usize, is_confirmed: bool) {
        let (node, words) = ((avoided + 1 + self.pick(2)) % MEMBERS, self.random_words());
        let confirmed =
            "<commit><confirmed/><confirm-timeout>1</confirm-timeout><persist>p</persist></commit>";
        let label = format!("<panel xmlns='urn:plant'><label>{words}.</label></panel></config>");
        let edit = |datastore| replacement(datastore, &words).replace("</config>", &label);
        let requests = match is_confirmed {
            true => vec![edit("candidate"), confirmed.to_owned()],
            false => vec![edit("running")],
        };

        eventually("a change", || {
            let mut session = Session::try_unix(&self.cluster.nodes[node].agent.socket())?;
            requests
                .iter()
                .all(|it| session.try_request(it).is_some_and(|reply| reply.is_ok()))
                .then_some(())
        });
    }

    /// Injects a fault, and changes the configuration during it. Only the faults of hooks last.
    fn inject_fault(&mut self, fault: &str) {
        let (node, at) = (self.pick(MEMBERS), self.pick(2));
        eprintln!("{fault} on {node}, {}", LISTS[at]);

        // The libraries of 0.1.6 can neither sweep nor report a loss.
        let is_current = std::env::var_os(EARLIER_DRIVERS).is_none();
        let backup = (fault == "restore").then(|| {
            drop(fs::remove_file(self.cluster.nodes[node].agent.path("backup.quorate")));
            back_up(&self.cluster.nodes[node].agent).0
        });
        match fault {
            "fail" | "hang" => {
                fs::write(self.directory(node).join(format!("{fault}-{}", LISTS[at])), "").unwrap()
            }
            "dark" => fs::write(self.directory(node).join("fail-panel"), "").unwrap(),
            "lose" if is_current => self.lose_ports(node),
            "restart" if is_current => self.drivers[node][at] = None,
            "kill" | "wipe" => self.cluster.nodes[node].agent.kill(),
            "cut" => self.network.isolate(&[node]),
            _ => {}
        }
        self.change(node, fault == "expire");

        match fault {
            "kill" => self.cluster.nodes[node].agent.run(),
            "wipe" => self.wipe(node),
            "restore" => self.restore(node, &backup.unwrap()),
            "cut" => self.network.heal(),
            _ => {}
        }
        self.await_quiet();
    }

    fn wipe(&mut self, node: usize) {
        let (through, name) = ((node + 1) % MEMBERS, self.cluster.nodes[node].name.clone());
        self.cluster.nodes[through].cluster_command(&["remove", &name]);
        fs::remove_dir_all(self.cluster.nodes[node].agent.path("data")).unwrap();

        self.free_drivers(node);
        self.cluster.join_again(node, through);
        self.cluster.await_role(node, "voter");
    }

    /// Lets the drivers of a member talk to their agent. Without its disk, a member knows an optional
    /// application only once that has attached.
    fn free_drivers(&mut self, node: usize) {
        for list in LISTS {
            drop(fs::remove_file(self.directory(node).join(format!("hang-{list}"))));
        }
        self.start_drivers(node);
    }

    /// Restarts the card that holds the ports.
    fn lose_ports(&mut self, node: usize) {
        self.free_drivers(node);
        for bridge in fs::read_dir(self.directory(node).join("slots")).unwrap().flatten() {
            for slot in fs::read_dir(bridge.path()).into_iter().flatten().flatten() {
                drop(fs::remove_file(slot.path()));
            }
        }
        report_loss(&self.directory(node), "port", plant::PORT);
    }

    /// Founds the cluster again from a backup, which lacks the last change.
    fn restore(&mut self, node: usize, backup: &Path) {
        self.free_drivers(node);
        self.cluster.nodes.iter_mut().for_each(|it| it.agent.kill());

        let agent = &mut self.cluster.nodes[node].agent;
        plant::restore(agent, backup);
        agent.run();

        for other in (0..MEMBERS).filter(|other| *other != node) {
            self.cluster.join_again(other, node);
        }
        for other in 0..MEMBERS {
            self.cluster.await_role(other, "voter");
        }
    }

    /// Lets one port fail on one member, and changes another port through each member.
    fn check_other_entries(&mut self) {
        let failing = self.pick(MEMBERS);
        let fault = self.directory(failing).join("fail-x8");
        fs::write(&fault, "").unwrap();
        let is_applied = |node: usize, words: &str| {
            let reply = self.cluster.session(node).edit("running", &plant::plant(words));
            reply.ok();
            !reply.raw.contains("applied=\"false\"")
        };
        assert!(!is_applied(failing, "lan lan/x8"));

        // On a busy machine, a driver can miss its deadline. Each try changes a new port.
        let mut slots = 100..;
        for node in 0..MEMBERS {
            eventually("a plain ok", || {
                is_applied(node, &format!("lan/y{}", slots.next()?)).then_some(())
            });
        }

        // A confirmation is judged by the change that it confirms.
        let mut session = self.cluster.session(0);
        let mut is_confirmed_plainly = |words: &str| {
            session.edit("candidate", &plant::plant(words)).ok();
            session.ok("<commit><confirmed/></commit>");
            !session.request("<commit/>").raw.contains("applied=")
        };
        eventually("a plain confirmation", || {
            is_confirmed_plainly(&format!("lan/y{}", slots.next()?)).then_some(())
        });
        assert!(!is_confirmed_plainly("wan wan/x8"));
        fs::remove_file(fault).unwrap();
    }

    /// Waits until all members have the same revision, and no commit waits for its confirmation.
    fn await_quiet(&self) {
        eventually("a quiet cluster", || {
            let states = self.cluster.nodes.iter().map(|node| node.try_status());
            let states: Vec<Value> = states.collect::<Option<_>>()?;
            let is_quiet = |it: &Value| {
                it["phase"] == "ready"
                    && it["confirmed-commit"].is_null()
                    && it["revision"] == states[0]["revision"]
            };
            states.iter().all(is_quiet).then_some(())
        });
    }

    /// Returns the differences between the hardware of a member and running.
    fn differences(&self, node: usize) -> Option<Vec<String>> {
        let mut reader = Socket::attach(&self.cluster.nodes[node].agent, "reader", json!({}));
        let data = reader.request("get", json!({ "path": "/plant:plant" })).ok()?;
        let panel = reader.request("get", json!({ "path": "/plant:panel" })).ok()?;
        let entries =
            |list: &str| data["data"]["plant:plant"][list].as_array().cloned().unwrap_or_default();
        let word = |it: Value| {
            ["bridge", "slot", "name"].map(|leaf| it[leaf].as_str().unwrap_or("")).join(" ")
        };
        let mut wanted: BTreeSet<String> = LISTS.into_iter().flat_map(entries).map(word).collect();
        wanted.insert(panel["data"]["plant:panel"]["label"].as_str().unwrap_or("").to_owned());

        let mut held =
            BTreeSet::from([fs::read_to_string(self.directory(node).join("label")).ok()?]);
        for bridge in fs::read_dir(self.directory(node).join("slots")).ok()?.flatten() {
            let name = bridge.file_name().into_string().unwrap();
            for slot in fs::read_dir(bridge.path()).ok()?.flatten() {
                let port = fs::read_link(slot.path()).ok()?;
                held.insert(format!("{name} {} {}", slot.file_name().to_str()?, port.display()));
            }
            held.insert(format!("  {name}"));
        }
        Some(wanted.symmetric_difference(&held).cloned().collect())
    }

    /// The libraries of 0.1.6 neither sweep nor name what has failed. So the agent can suspect leftovers,
    /// until an operator has looked at the device.
    fn forget_leftovers(&self, node: usize) {
        for list in LISTS.into_iter().filter(|_| std::env::var_os(EARLIER_DRIVERS).is_some()) {
            command(&self.cluster.nodes[node].agent, &["applications", "--forget", list]);
        }
    }

    /// Waits until `is_right` holds for each member. It gets whether the device equals running, and whether
    /// the member has an alarm about it.
    #[track_caller]
    fn await_devices(&self, within: Duration, is_right: fn(bool, bool) -> bool) {
        let began = Instant::now();
        for node in 0..MEMBERS {
            loop {
                let (differences, state) =
                    (self.differences(node), self.cluster.nodes[node].status());
                let mut alarms = state["alarm"].as_array().into_iter().flatten();
                let has_alarm = alarms.any(|it| ALARMS.iter().any(|id| it["id"] == *id));
                if differences.as_ref().is_some_and(|it| is_right(it.is_empty(), has_alarm)) {
                    break;
                }
                if differences.as_ref().is_some_and(Vec::is_empty) {
                    self.forget_leftovers(node);
                }
                assert!(
                    began.elapsed() < within,
                    "{node} differs in {differences:?}, with {:#}",
                    state["alarm"]
                );
                std::thread::sleep(Duration::from_millis(200));
            }
        }
    }
}

fn check(seed: u64, faults: usize) {
    let mut plant = Plant::start(seed, false);
    let mut next = Vec::new();
    for number in 1..=faults {
        // Each kind of fault has its turn before any comes again.
        if next.is_empty() {
            next = FAULTS.to_vec();
        }
        let fault = next.swap_remove(plant.pick(next.len()));
        plant.inject_fault(fault);

        // A hook that hangs has its alarm after half a minute.
        plant.await_devices(Duration::from_secs(45), |is_equal, has_alarm| is_equal || has_alarm);

        if number % 4 == 0 || number == faults {
            plant.cure_hooks();
            plant.await_devices(Duration::from_secs(120), |is_equal, has_alarm| {
                is_equal && !has_alarm
            });

            // The libraries of 0.1.6 do not name what has failed.
            if std::env::var_os(EARLIER_DRIVERS).is_none() {
                plant.check_other_entries();
            }
        }
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn each_device_returns_to_running_after_a_few_faults() {
    if !panel::run_if_asked() {
        check(7, FAULTS.len());
    }
}

/// Without a sweep, nothing helps after the loss of a disk, or if a missed deletion meets another fault.
#[test]
#[ignore = "slow, needs namespaces"]
fn drivers_without_options_return_to_running_after_each_fault() {
    let mut plant = Plant::start(7, true);
    plant.await_devices(Duration::from_secs(120), |is_equal, has_alarm| is_equal && !has_alarm);

    for fault in ["fail", "restart", "restart", "kill", "restart", "restart", "expire", "restart"] {
        plant.inject_fault(fault);
        plant.cure_hooks();
        plant.await_devices(Duration::from_secs(120), |is_equal, has_alarm| is_equal && !has_alarm);
    }
    plant.check_other_entries();
}

#[test]
#[ignore = "takes a quarter of an hour: tools/check convergence runs it"]
fn each_device_returns_to_running_after_many_faults() {
    let number = |name| std::env::var(name).ok().map(|text: String| text.parse().unwrap());
    check(
        number("QUORATE_TEST_SEED").unwrap_or(1),
        number("QUORATE_TEST_FAULTS").unwrap_or(500).try_into().unwrap(),
    );
}
