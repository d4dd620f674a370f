//! Every member shows the whole cluster, and passes requests on to the others (PROTOCOL E1, E2).

use super::device::{LOAD, PORT, SENSOR, has, provide, push, set_rules, settings, xml};
use super::support::{NAME, REQUIRED, add_route, follower, voter};
use crate::monitor;
use crate::support::access::People;
use crate::support::agent::Settings;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;
use crate::support::reply::Reply;
use crate::support::routes::routes;
use crate::support::session::Session;
use crate::support::socket::{Socket, command};
use serde_json::json;
use std::time::{Duration, Instant};

const RESET: &str = "yang:action{a:ports{port{name=a reset}}}";

fn send_to(session: &mut Session, member: &str, operation: &str) {
    let attributes = format!("xmlns:qc=\"urn:quorate:cluster\" qc:member=\"{member}\"");
    session.send_with(&attributes, operation);
}

fn ask(session: &mut Session, member: &str, operation: &str) -> Reply {
    send_to(session, member, operation);
    session.reply()
}

fn get(filter: &str) -> String {
    format!("<get><filter>{}</filter></get>", xml(filter))
}

#[track_caller]
fn check_fails(reply: &Reply, tag: &str, app_tag: &str) {
    assert_eq!(reply.fails_with(tag).app_tag.as_deref(), Some(app_tag));
}

/// Starts three members with the port `a`, and the software of a device on `node-2`.
fn with_device() -> (Cluster, Socket) {
    let cluster = Cluster::start_like(3, &settings());
    cluster.session(0).edit("running", &xml("ports{port{name=a speed=10}}")).ok();
    let offers = json!({
        "providers": [{ "path": SENSOR, "deadline-ms": 60_000 }],
        "operations": [{ "path": format!("{PORT}/reset") }],
        "states": [LOAD],
    });
    let mut socket = Socket::attach(&cluster.nodes[2].agent, "device", offers);
    push(&mut socket, json!([{ "path": LOAD, "value": 7 }])).unwrap();
    (cluster, socket)
}

#[test]
#[ignore = "slow"]
fn every_member_reports_the_missing_application_of_a_follower() {
    let mut cluster = Cluster::start(3);
    for (node, required) in [(1, ""), (2, REQUIRED)] {
        let file = format!("{required}[monitor]\nlisten = '{}'\n", free_address());
        cluster.nodes[node].agent.settings().file = file;
        cluster.nodes[node].agent.crash();
    }
    let cause = "The required application routes has not been connected";
    for node in &cluster.nodes {
        eventually("the reason", || monitor::health(&node.agent, &["--writes"]).1.find(cause));
        assert!(monitor::health(&node.agent, &[]).0);
    }
    cluster.session(0).edit("running", &routes([1])).fails_with("operation-failed");
    let (status, page) = cluster.nodes[0].status_text();
    assert!(status == 4 && page.contains(&format!("! node-2: {cause}")), "{page}");
    assert!(page.contains("On node-2: Start it.") && !page.contains("may fail"), "{page}");
    for node in &cluster.nodes[1..] {
        let (status, text) = monitor::get(&node.agent, "/readyz?writes=1");
        assert!(status == 503 && text.contains(&format!("node-2: {cause}")), "{text}");
    }

    let application = follower(&cluster.nodes[2].agent, json!({}));
    for node in &cluster.nodes {
        eventually("all is well", || (node.status_text().0 == 0).then_some(()));
        assert_eq!(command(&node.agent, &["health", "--writes"]).0, 0);
    }
    drop(application);
    let is_healthy = |cluster: &Cluster| monitor::health(&cluster.nodes[0].agent, &["--writes"]).0;
    eventually("the alarm returns", || (!is_healthy(&cluster)).then_some(()));
    cluster.nodes[2].agent.kill();
    eventually("a member that is away blocks nothing", || is_healthy(&cluster).then_some(()));
}

#[test]
#[ignore = "slow"]
fn a_starting_member_is_unready_and_blocks_nobody_while_another_one_validates() {
    let mut cluster = Cluster::start_with(3, REQUIRED);
    cluster.nodes[2].agent.settings().file +=
        &format!("[monitor]\nlisten = '{}'\n", free_address());
    cluster.nodes[2].agent.crash();
    let starting = &cluster.nodes[2].agent;
    let mut session = cluster.session(1);
    check_fails(&session.edit("running", &routes([1])), "operation-failed", "quorate:refused");
    await_alarm(starting, "application-missing", "*are refused until it works.\n*\n*");

    let mut stand_in = voter(&cluster.nodes[0].agent, 60_000);
    await_alarm(starting, "application-awaited", "minor routes: This node is not ready*\n*");
    let (_, status) = cluster.nodes[2].status_text();
    assert!(status.contains("waiting for an application"), "{status}");
    assert_eq!(monitor::get(starting, "/readyz").0, 503);
    assert!(!monitor::health(starting, &[]).0);
    eventually("no member blocks", || {
        monitor::health(&cluster.nodes[0].agent, &["--writes"]).0.then_some(())
    });
    add_route(&mut session, 1);
    stand_in.accept("prepare");
    stand_in.accept("commit");
    session.reply().ok();
    add_route(&mut session, 2);
    let prepare = stand_in.expect("prepare");
    stand_in.fail(&prepare, json!({ "code": 1, "message": "no room" }));
    assert!(session.reply().error().message.contains("no room"));

    let application = voter(starting, 60_000);
    await_no_alarm(starting, "application-awaited");
    eventually("it is ready", || (monitor::get(starting, "/readyz").0 == 200).then_some(()));
    drop(application);
    await_alarm(starting, "application-missing", "*are refused until it works.\n*\n*");
    assert!(session.edit("running", &routes([3])).error().message.contains("node-2"));
}

#[test]
#[ignore = "slow"]
fn nobody_stands_in_for_node_local_data_or_with_the_policy_fully_synchronous() {
    let paths = ["/bench-routes:routes", "/quorate-test:top"];
    let cluster = Cluster::start_with(
        2,
        &format!("[[applications.required]]\nname = 'both'\npaths = {paths:?}\n"),
    );
    let wishes = json!({ "subscriptions": paths.map(|path| json!({ "path": path })) });
    let mut stand_in = Socket::attach(&cluster.nodes[0].agent, "both", wishes);
    stand_in.accept("commit");
    let mut session = cluster.session(1);
    eventually("the stand-in", || session.edit("running", &routes([1])).is_ok().then_some(()));

    cluster.nodes[0].cluster_command(&["policy", "fully-synchronous"]);
    check_fails(&session.edit("running", &routes([2])), "operation-failed", "quorate:refused");

    // The new entry is shared, so the stand-in is asked, but it cannot see the name.
    cluster.nodes[0].cluster_command(&["policy", "synchronous"]);
    cluster.nodes[0].cluster_command(&["layout", "local", "/quorate-test:top/name"]);
    check_fails(
        &session.edit("running", &(routes([2]) + NAME)),
        "operation-failed",
        "quorate:refused",
    );
    session.edit("running", &routes([2])).ok();
}

#[test]
#[ignore = "slow"]
fn a_witness_requires_no_application() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[2].agent.settings().file = format!("{REQUIRED}[cluster]\nleads = false\n");
    cluster.nodes[2].agent.crash();
    cluster.await_role(2, "witness");
    cluster.session(0).edit("running", &routes([1])).ok();
    assert_eq!(cluster.nodes[2].status()["application"], json!([]));
}

#[test]
#[ignore = "slow"]
fn status_says_for_whom_a_commit_waits() {
    let cluster = Cluster::start_like(3, &Settings::default());
    let mut application = voter(&cluster.nodes[2].agent, 60_000);
    let mut session = cluster.session(0);
    add_route(&mut session, 1);
    let prepare = application.expect("prepare");
    let line = "- A commit waits for the vote of the application routes on node-2.\n";
    for node in &cluster.nodes {
        eventually(line, || node.status_text().1.find(line));
    }
    application.answer(&prepare, json!({}));
    session.reply().ok();
    eventually("no wait", || (!cluster.nodes[1].status_text().1.contains("waits")).then_some(()));
}

#[test]
#[ignore = "slow"]
fn status_names_a_member_that_hangs_during_a_commit() {
    let (cluster, mut id) = (Cluster::start(3), 0);
    cluster.nodes[0].cluster_command(&["policy", "fully-synchronous"]);
    // The wait ends with the connection to the member, so a busy machine can miss it.
    eventually("a wait for the member", || {
        let (leader, hanging) = (cluster.leader(), &cluster.nodes[cluster.follower()]);
        let (mut session, began) = (cluster.session(leader), Instant::now());
        hanging.pause();
        id += 1;
        add_route(&mut session, id);
        let mut looks = std::iter::repeat_with(|| cluster.nodes[leader].status())
            .take_while(|_| began.elapsed() < Duration::from_secs(2));
        let found = looks.find(|it| it["transactions"]["waiting-for"][0]["member"] == hanging.name);
        hanging.resume();
        found
    });
}

#[test]
#[ignore = "slow"]
fn the_attribute_member_reads_the_state_of_that_member() {
    let (cluster, mut device) = with_device();
    let mut session = cluster.session(1);
    has(&ask(&mut session, "node-2", &get("health{load}")), "health{load=7}", None);
    for member in ["node-0", "node-1"] {
        has(&ask(&mut session, member, &get("health")), "", None);
    }
    let on_operation = get("health{load}").replacen(
        "<get",
        "<get xmlns:q='urn:quorate:cluster' q:member='node-2'",
        1,
    );
    has(&session.request(&on_operation), "health{load=7}", None);
    ask(&mut session, "node-0", &on_operation).fails_with("bad-attribute");
    let get_data = format!(
        "<get-data xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-nmda\" \
         xmlns:ds=\"urn:ietf:params:xml:ns:yang:ietf-datastores\"><datastore>ds:operational</datastore>\
         <subtree-filter>{}</subtree-filter></get-data>",
        xml("health")
    );
    send_to(&mut session, "node-2", &get_data);
    provide(&mut device, json!([{ "id": 41, "place": "]]>]]>" }]));
    let reply = session.reply().raw;
    assert!(reply.contains("<load>7</load>") && reply.contains("<id>41</id>"), "{reply}");
    ask(&mut session, "nobody", &get("health")).fails_with("invalid-value");

    send_to(&mut session, "node-2", &get("health"));
    let read = device.expect("read");
    for id in 0..3 {
        super::device::send_part(
            &mut device,
            &read,
            json!([{ "id": id, "place": "x".repeat(3 << 20) }]),
        );
    }
    device.answer(&read, json!({ "data": [] }));
    session.reply().fails_with("too-big");
    let long = format!("<!--{}--><get/>", "x".repeat(4 << 20));
    ask(&mut session, "node-2", &long).fails_with("too-big");
    drop(device);
    eventually("the application is gone", || {
        let reply = ask(&mut session, "node-2", &get("health"));
        reply.data().children.is_empty().then(|| has(&reply, "", Some(SENSOR)))
    });
}

#[test]
#[ignore = "slow"]
fn that_member_executes_an_operation_under_the_access_rules() {
    let (cluster, mut device) = with_device();
    let mut people = People::at(&cluster.nodes[1].agent);
    send_to(people.session("ann"), "node-2", &xml(RESET));
    let call = device.expect("call");
    assert_eq!(call["params"]["user"], "ann");
    assert_eq!(call["params"]["session"], people.session("ann").id);
    device.answer(&call, json!({ "output": { "took": 4 } }));
    assert_eq!(people.session("ann").reply().element.value("took").as_deref(), Some("4"));

    set_rules(&mut people, "read-default=deny exec-default=permit");
    has(&ask(people.session("ann"), "node-2", &get("health{load}")), "", None);
    ask(people.session("ann"), "node-2", &xml(RESET)).fails_with("access-denied");
    has(&ask(people.session("root"), "node-2", &get("health{load}")), "health{load=7}", None);
    assert!(device.catch_up().is_empty());
}

#[test]
#[ignore = "slow"]
fn an_operation_on_a_member_that_dies_has_an_unknown_outcome() {
    let (mut cluster, mut device) = with_device();
    let mut session = cluster.session(1);
    send_to(&mut session, "node-2", &xml(RESET));
    device.expect("call");
    cluster.nodes[2].agent.kill();
    check_fails(&session.reply(), "operation-failed", "quorate:outcome-unknown");
    for operation in [xml(RESET), get("health")] {
        let reply = ask(&mut session, "node-2", &operation);
        check_fails(&reply, "resource-denied", "quorate:member-unreachable");
    }
}
