//! The applications of the last release stay attached while the members change their version.

use super::program::{Language, Program};
use crate::applications::plant;
use crate::support::agent::{Settings, instead};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::session::{Session, edit_config};
use crate::support::socket::{Socket, await_listed};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// The bridges that clients add after each change of a version.
const WRITES: usize = 30;

/// The names of the bridges whose creation was answered with ok.
type Acknowledged = Mutex<BTreeSet<String>>;

/// Adds bridges through one member, until the record is dropped.
fn write(socket: &Path, prefix: &str, acknowledged: &Weak<Acknowledged>) {
    for number in 0.. {
        let name = format!("{prefix}-{number}");
        let edit = edit_config("running", "", &plant::plant(&name));
        let reply = Session::try_unix(socket).and_then(|mut it| it.try_request(&edit));

        let Some(acknowledged) = acknowledged.upgrade() else { return };
        if reply.is_some_and(|it| it.is_ok()) {
            acknowledged.lock().unwrap().insert(name);
        }
        drop(acknowledged);
        std::thread::sleep(Duration::from_millis(30));
    }
}

fn slots(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.nodes[node].agent.path("hardware/slots")
}

/// Each member has a driver in another language.
fn start_driver(cluster: &Cluster, node: usize) -> Program {
    let agent = &cluster.nodes[node].agent;
    fs::create_dir_all(slots(cluster, node)).unwrap();

    let mut driver = Language::ALL[node].driver();
    driver.env("DRIVER", "bridge").env("HARDWARE", agent.path("hardware"));
    Program::start(driver, &agent.path("applications.sock"))
}

fn bridges_of_running(cluster: &Cluster, node: usize) -> BTreeSet<String> {
    let mut reader = Socket::attach(&cluster.nodes[node].agent, "reader", json!({}));
    let reply = reader.request("get", json!({ "path": "/plant:plant" })).unwrap();
    let bridges = reply["data"]["plant:plant"]["bridge"].as_array().unwrap();
    bridges.iter().map(|it| it["name"].as_str().unwrap().to_owned()).collect()
}

fn bridges_of_device(cluster: &Cluster, node: usize) -> BTreeSet<String> {
    let entries = fs::read_dir(slots(cluster, node)).unwrap();
    entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect()
}

/// Waits until clients have made more changes, and each device has all that were acknowledged.
fn await_writes(cluster: &Cluster, acknowledged: &Acknowledged) {
    let before = acknowledged.lock().unwrap().len();
    let wanted = eventually("writes", || {
        let names = acknowledged.lock().unwrap().clone();
        (names.len() >= before + WRITES).then_some(names)
    });

    for node in 0..cluster.nodes.len() {
        eventually("the device", || {
            bridges_of_device(cluster, node).is_superset(&wanted).then_some(())
        });
    }
}

fn roll(cluster: &mut Cluster, runner: &[String], acknowledged: &Acknowledged) {
    for node in 0..cluster.nodes.len() {
        let agent = &mut cluster.nodes[node].agent;
        assert!(agent.terminate().success());
        agent.settings().runner = runner.to_vec();
        agent.run();

        await_listed(agent, "bridge", "presence", "present".into());
        await_writes(cluster, acknowledged);
    }
}

#[test]
#[ignore = "tools/check upgrade builds the last release, and names its program and its drivers"]
fn all_members_are_upgraded_go_back_and_are_upgraded_again_under_writes() {
    let earlier = instead(&std::env::var("QUORATE_TEST_EARLIER").expect("QUORATE_TEST_EARLIER"));
    let file = "[[applications.required]]\nname = 'bridge'\npaths = ['/plant:plant/bridge']\n";
    let settings = Settings { file: file.to_owned(), runner: earlier.clone(), ..plant::settings() };
    let mut cluster = Cluster::start_like(3, &settings);
    let _drivers = [0, 1, 2].map(|node| start_driver(&cluster, node));

    let acknowledged = Arc::new(Acknowledged::default());
    let writers = Vec::from_iter(cluster.nodes.iter().map(|node| {
        let (socket, name, record) =
            (node.agent.socket(), node.name.clone(), Arc::downgrade(&acknowledged));
        std::thread::spawn(move || write(&socket, &name, &record))
    }));
    await_writes(&cluster, &acknowledged);

    roll(&mut cluster, &[], &acknowledged);
    roll(&mut cluster, &earlier, &acknowledged);
    roll(&mut cluster, &[], &acknowledged);
    cluster.nodes[0].cluster_command(&["finish-upgrade"]);
    await_writes(&cluster, &acknowledged);

    let written = acknowledged.lock().unwrap().clone();
    drop(acknowledged);
    writers.into_iter().for_each(|writer| writer.join().unwrap());
    cluster.await_same_data();

    for node in 0..cluster.nodes.len() {
        let running = bridges_of_running(&cluster, node);
        assert!(running.is_superset(&written), "{:?}", written.difference(&running));
        eventually("the device", || (bridges_of_device(&cluster, node) == running).then_some(()));
        eventually("no alarm", || (cluster.nodes[node].status_text().0 == 0).then_some(()));
        assert_eq!(cluster.nodes[node].status()["feature-level"], quorate_cluster::level::NEWEST.0);
    }
}
