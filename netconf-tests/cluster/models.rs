//! A cluster gets new models without an outage (PROTOCOL K1 to K4).

mod lossless;
mod memory;
mod older_firmware;

use super::load::{check_ledgers, common_gap, under_load};
use super::lock;
use crate::support::agent::{Agent, root};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, Node, free_address};
use crate::support::routes::{read_ids, routes};
use crate::support::session::{Session, edit_config};
use crate::support::socket::Socket;
use crate::support::{application, eventually};
use serde_json::json;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

pub(super) const OLD: &str = "leaf a { type string; }";
/// The new leaf comes first, so that the numbers of the nodes change.
pub(super) const NEW: &str = "leaf b { type string; } leaf a { type string; }";
const NEEDS_NEW: &str = "<c xmlns='urn:added'><b>1</b></c>";

fn write_module(directory: &Path, leafs: &str) {
    fs::create_dir_all(directory).unwrap();
    let text =
        format!("module added {{ namespace urn:added; prefix a; container c {{ {leafs} }} }}");
    fs::write(directory.join("added.yang"), text).unwrap();
}

pub(super) fn install(node: &Node, leafs: &str) {
    write_module(&node.agent.path("models"), leafs);
}

fn add(cluster: &mut Cluster, leafs: &str) -> usize {
    let node = cluster.add();
    install(&cluster.nodes[node], leafs);
    let agent = &mut cluster.nodes[node].agent;
    agent.settings().modules = Some(["added", "bench-routes"].map(str::to_owned).to_vec());
    agent.add_arguments(&["--yang-dir", agent.path("models").to_str().unwrap()]);
    node
}

/// Starts three members with the old module. `prepare` can change each of them before its start.
fn start(prepare: impl Fn(usize, &mut Agent)) -> Cluster {
    let mut cluster = Cluster { nodes: Vec::new(), file: String::new() };
    for _ in 0..3 {
        let node = add(&mut cluster, OLD);
        prepare(node, &mut cluster.nodes[node].agent);
        cluster.start_node(node);
    }
    cluster.session(0).edit("running", &routes([8_000_000])).ok();
    eventually("three voters", || (cluster.nodes[0].status_text().0 == 0).then_some(()));
    cluster
}

fn reboot(node: &mut Node, leafs: &str, takes: Duration) {
    assert!(node.agent.terminate().success());
    install(node, leafs);
    std::thread::sleep(takes);
    node.spawn_with(&[]);
    node.ready();
}

fn serves_new(socket: &Path) -> bool {
    let edit = edit_config("running", "", NEEDS_NEW);
    Session::try_unix(socket).and_then(|mut it| it.try_request(&edit)).is_some_and(|it| it.is_ok())
}

#[track_caller]
pub(super) fn await_new(cluster: &Cluster) {
    for node in cluster.running() {
        eventually("the new models", || {
            serves_new(&cluster.nodes[node].agent.socket()).then_some(())
        });
    }
}

/// Upgrades a pair with a witness under load, in this order. Member 0 leads at first, and 2 is the witness. Returns the
/// longest gaps in writes before the last start, and from then on.
fn upgrade(order: [usize; 3], entries: u32, takes: Duration) -> [Duration; 2] {
    let mut cluster = start(|node, agent| {
        agent.settings().file = format!("[cluster]\nleads = {}\n", node != 2);
    });
    cluster.session(0).edit("running", &routes(7_000_000..7_000_000 + entries)).ok();
    let mut times = Vec::new();
    let ledgers = under_load(&mut cluster, |cluster| {
        times.push(Instant::now());
        for (turn, node) in order.into_iter().enumerate() {
            assert!(!serves_new(&cluster.nodes[node].agent.socket()));
            times.extend((turn == 2).then(|| Instant::now() + takes));
            reboot(&mut cluster.nodes[node], NEW, takes);
        }
        await_new(cluster);
        std::thread::sleep(Duration::from_millis(300));
        times.push(Instant::now());
    });
    check_ledgers(&cluster, &ledgers);
    await_no_alarm(&cluster.nodes[0].agent, "models-differ");
    [common_gap(&ledgers, times[0], times[1]), common_gap(&ledgers, times[1], times[2])]
}

#[test]
#[ignore = "slow"]
fn standby_witness_and_leader_get_new_models_while_clients_write() {
    upgrade([1, 2, 0], 100, Duration::from_millis(300));
}

#[test]
#[ignore = "a benchmark"]
fn gaps_of_a_model_upgrade() {
    for order in [[1, 2, 0], [0, 1, 2], [2, 0, 1]] {
        let [reboots, switch] = upgrade(order, 10_000, Duration::from_secs(20));
        println!(
            "order {order:?}: longest gap {reboots:.2?} during the reboots, {switch:.2?} at the switch"
        );
    }
}

/// Nothing changes between the dry run and the switch.
#[test]
#[ignore = "a benchmark"]
fn pause_of_a_switch() {
    for converter in [None, Some("sleep 10; cat")] {
        let mut cluster = start(|_, agent| {
            agent.settings().file = "model-switch = 'manual'\n".to_owned();
            if let Some(script) = converter {
                lossless::set_converter(agent, script);
            }
        });
        cluster.session(0).edit("running", &routes(0..100_000)).ok();
        for node in &mut cluster.nodes {
            reboot(node, NEW, Duration::ZERO);
        }
        await_alarm(&cluster.nodes[0].agent, "models-differ", "*\nThe configuration fits*");

        let socket = cluster.nodes[0].agent.socket();
        let began = Instant::now();
        cluster.session(0).ok("<switch-models xmlns='urn:quorate:cluster'/>");
        eventually("a write", || serves_new(&socket).then_some(()));
        println!(
            "converter {converter:?}: {:.2?} from the command to the next write",
            began.elapsed()
        );
    }
}

#[test]
#[ignore = "slow"]
fn status_names_the_modules_and_each_member_can_go_back() {
    let mut cluster = start(|_, _| {});
    (0..2).for_each(|node| reboot(&mut cluster.nodes[node], NEW, Duration::ZERO));
    let text = "minor cluster: The cluster serves other YANG modules than those in the files of node-0 and node-1. \
                These differ: added.\nTo switch to these modules, install them on node-2, too.\n\
                To stay with the served modules, install those on node-0 and node-1.";
    await_alarm(&cluster.nodes[2].agent, "models-differ", text);
    assert!(
        cluster.nodes[0].refused_command(&["finish-upgrade"]).contains("different YANG modules")
    );
    reboot(&mut cluster.nodes[1], "leaf other { type string; }", Duration::ZERO);
    await_alarm(&cluster.nodes[2].agent, "models-differ", "*\n*also differ from each other.*");
    (0..2).for_each(|node| reboot(&mut cluster.nodes[node], OLD, Duration::ZERO));
    await_no_alarm(&cluster.nodes[2].agent, "models-differ");
    assert_eq!(read_ids(&mut cluster.session(0)), [8_000_000].into());
}

#[test]
#[ignore = "slow"]
fn a_member_that_starts_alone_configures_an_application_for_the_new_models() {
    let mut cluster = start(|_, _| {});
    cluster.await_same_data();
    cluster.nodes.iter_mut().for_each(|node| assert!(node.agent.terminate().success()));
    install(&cluster.nodes[0], NEW);
    let agent = &mut cluster.nodes[0].agent;
    agent.settings().file = "[[applications.required]]\nname = 'links'\n\
                             paths = ['/bench-routes:routes/route', '/added:c/b']\n"
        .to_owned();
    agent.run();
    let paths = json!({ "subscriptions": [{ "path": "/added:c/b" }, { "path": "/bench-routes:routes/route" }] });
    let first = Socket::attach(agent, "links", paths).accept("commit");
    assert!(first.to_string().contains("8000000"), "{first}");
    let typo = json!({ "subscriptions": [{ "path": "/added:c/typo" }] });
    Socket::connect(agent).try_attach("other", typo).unwrap_err();
}

#[test]
#[ignore = "slow"]
fn a_confirmed_commit_and_a_lock_delay_the_switch() {
    let mut cluster = start(|_, _| {});
    (0..2).for_each(|node| reboot(&mut cluster.nodes[node], NEW, Duration::ZERO));
    let mut session = cluster.session(0);
    super::commit_to_be_confirmed(&mut session, &[1], "");
    reboot(&mut cluster.nodes[2], NEW, Duration::ZERO);
    await_alarm(
        &cluster.nodes[0].agent,
        "models-differ",
        "*\nThe cluster switches when no confirmed commit is pending*",
    );
    session.ok(&lock("running"));
    session.ok("<commit/>");
    session.edit("running", &routes([2])).ok();
    drop(session);
    await_new(&cluster);
    assert_eq!(read_ids(&mut cluster.session(1)), [1, 2, 8_000_000].into());
}

#[test]
#[ignore = "slow"]
fn a_member_that_has_missed_the_switch_gets_the_models_from_the_others() {
    let mut cluster = start(|_, _| {});
    (0..2).for_each(|node| reboot(&mut cluster.nodes[node], NEW, Duration::ZERO));
    assert!(cluster.nodes[2].agent.terminate().success());
    let text = "*\n*at the return of node-2*\n*: quorate cluster switch-models";
    (0..2).for_each(|node| await_alarm(&cluster.nodes[node].agent, "models-differ", text));
    assert_eq!(
        cluster.nodes[1].cluster_command(&["finish-upgrade"]),
        "The cluster uses the new YANG modules."
    );
    await_new(&cluster);
    cluster.nodes[2].spawn_with(&[]);
    await_new(&cluster);
    await_alarm(
        &cluster.nodes[0].agent,
        "models-blocked",
        "*\n*install the served modules on node-2.\n*",
    );
}

#[test]
#[ignore = "slow"]
fn a_member_that_follows_the_switch_without_a_majority_waits_for_one() {
    let mut cluster = start(|_, _| {});
    let late = add(&mut cluster, OLD);
    cluster.start_node(late);
    cluster.nodes[0].cluster_command(&["set", "node-3", "--role", "learner"]);
    (0..3).for_each(|node| reboot(&mut cluster.nodes[node], NEW, Duration::ZERO));
    assert!(cluster.nodes[late].agent.terminate().success());
    cluster.nodes[0].cluster_command(&["finish-upgrade"]);
    await_new(&cluster);
    (1..3).for_each(|node| cluster.nodes[node].agent.kill());
    cluster.nodes[0].agent.kill();
    [0, late].into_iter().for_each(|node| cluster.nodes[node].agent.spawn());
    let text = "critical node-3: The configuration of this node was written under earlier YANG models. The node \
                serves clients when a leader has converted it.\nIf there is no leader, start a majority of the members.";
    await_alarm(&cluster.nodes[late].agent, "converting", text);
    cluster.nodes[1].agent.spawn();
    await_no_alarm(&cluster.nodes[late].agent, "converting");
    await_new(&cluster);
}

#[test]
#[ignore = "slow"]
fn a_node_with_offered_models_joins_before_the_switch() {
    let mut cluster = start(|_, _| {});
    reboot(&mut cluster.nodes[1], NEW, Duration::ZERO);
    await_alarm(&cluster.nodes[0].agent, "models-differ", "*\n*on node-0 and node-2, too.\n*");
    let node = add(&mut cluster, NEW);
    cluster.start_node(node);
    assert_eq!(read_ids(&mut cluster.session(node)), [8_000_000].into());
    [0, 2].into_iter().for_each(|node| reboot(&mut cluster.nodes[node], NEW, Duration::ZERO));
    await_new(&cluster);
}

#[test]
#[ignore = "slow"]
fn a_linked_participant_stays_through_the_switch() {
    if application::run_if_asked() {
        return;
    }
    let files = tempfile::tempdir().unwrap();
    let runner = application::runner(
        "cluster::models::a_linked_participant_stays_through_the_switch",
        files.path(),
    );
    let mut cluster = start(|_, agent| agent.settings().runner.clone_from(&runner));
    (0..3).for_each(|node| reboot(&mut cluster.nodes[node], NEW, Duration::ZERO));
    await_new(&cluster);
    fs::write(files.path().join("refuse"), "").unwrap();
    assert_eq!(
        cluster.session(0).edit("running", &routes([1])).error().app_tag.unwrap(),
        "quorate:refused"
    );
}

#[test]
#[ignore = "slow"]
fn an_agent_inside_a_program_stays_through_the_switch_with_its_applications() {
    let (directory, seeds) = (tempfile::tempdir().unwrap(), [free_address(), free_address()]);
    let path = |name: String| directory.path().join(name);
    fs::write(path("secret".into()), "0123456789abcdef".repeat(4)).unwrap();
    let start = |node: usize, leafs: &str| {
        write_module(&path(format!("models-{node}")), leafs);
        let text = format!(
            "data-dir = 'data-{node}'\nyang-dirs = ['models-{node}', {:?}]\nmodules = ['added']\n\
             [ssh]\nlisten = 'off'\n[unix]\npath = '{node}/netconf.sock'\n\
             [cluster]\nnode-name = 'n{node}'\nlisten = '{}'\nseeds = {seeds:?}\nsecret-file = 'secret'\n",
            root().join("yang"),
            seeds[node]
        );
        fs::create_dir_all(path(node.to_string())).unwrap();
        fs::write(path(format!("{node}.toml")), text).unwrap();
        let application = quorate::Application::new("inside");
        let agent = quorate::Agent::from_file(path(format!("{node}.toml"))).unwrap();
        (application.client(), agent.application(application).start().unwrap())
    };
    let [first, second] = std::thread::scope(|scope| {
        [0, 1].map(|node| scope.spawn(move || start(node, OLD))).map(|it| it.join().unwrap())
    });
    first.1.stop().unwrap();
    let (client, first) = start(0, NEW);
    second.1.stop().unwrap();
    let (_, second) = start(1, NEW);
    eventually("the new models", || {
        client.edit(&[json!({ "path": "/added:c/b", "op": "merge", "value": "1" })]).ok()
    });
    assert!(serves_new(second.unix_path().unwrap()));
    first.stop().unwrap();
    second.stop().unwrap();
    client.get("running", "/").unwrap_err();
}
