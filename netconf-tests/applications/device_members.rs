//! State and operations in a cluster. They belong to the member of the client.

use super::device::{LOAD, PORT, SENSOR, get, has, provide, push, send_get, settings, xml};
use super::device_failures;
use super::fault::FAULTS;
use crate::support::access::People;
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::reply::Reply;
use crate::support::session::Session;
use crate::support::socket::Socket;
use serde_json::json;

/// Starts three members with the port `a`, and with these settings of `[cluster]`.
fn cluster(table: &str) -> Cluster {
    let mut settings = settings();
    settings.file += &format!("[cluster]\n{table}\n");
    let cluster = Cluster::start_like(3, &settings);
    cluster.session(0).edit("running", &xml("ports{port{name=a speed=10}}")).ok();
    cluster
}

/// Attaches the software of a device, which pushes this load.
fn device(agent: &Agent, load: usize) -> Socket {
    let offer = |path: &str| json!({ "path": path, "deadline-ms": 60_000 });
    let offers = json!({
        "providers": [offer(SENSOR), offer(&format!("{PORT}/up"))],
        "operations": [offer(&format!("{PORT}/reset"))],
        "states": [LOAD],
    });
    let mut socket = Socket::attach(agent, "device", offers);
    push(&mut socket, json!([{ "path": LOAD, "value": load }])).unwrap();
    socket
}

fn send_reset(session: &mut Session) {
    session.send(&xml("yang:action{a:ports{port{name=a reset}}}"));
}

/// Checks that state outside the configuration comes from this application.
#[track_caller]
fn check_health(session: &mut Session, socket: &mut Socket, load: usize) {
    send_get(session, "health");
    provide(socket, json!([{ "id": load }]));
    has(&session.reply(), &format!("health{{load={load} sensor{{id={load}}}}}"), None);
}

/// Checks that state inside the configuration comes from this application.
#[track_caller]
fn check_ports(session: &mut Session, socket: &mut Socket) {
    send_get(session, "ports");
    provide(socket, json!([{ "keys": { "name": "a" }, "value": true }]));
    has(&session.reply(), "ports{port{name=a speed=10 up=true}}", None);
}

/// Checks that this application executes an action.
#[track_caller]
fn check_reset(session: &mut Session, socket: &mut Socket) {
    send_reset(session);
    let call = socket.expect("call");
    socket.answer(&call, json!({ "output": { "took": 4 } }));
    assert_eq!(session.reply().element.value("took").as_deref(), Some("4"));
}

#[track_caller]
fn check_no_quorum(reply: &Reply) {
    assert_eq!(reply.fails_with("resource-denied").app_tag.as_deref(), Some("quorate:no-quorum"));
}

/// Kills all members but the first, and waits until it has no leader and no read lease.
fn leave_alone(cluster: &mut Cluster) {
    cluster.nodes[1..].iter_mut().for_each(|node| node.agent.kill());
    eventually("the member notices that it has no leader", || {
        cluster.nodes[0].status()["leader"].is_null().then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn each_member_has_its_own_state_and_executes_its_own_operations() {
    let cluster = cluster("");
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let mut sockets =
        [leader, follower].map(|node| (node, device(&cluster.nodes[node].agent, node)));
    for (node, socket) in &mut sockets {
        let mut session = cluster.session(*node);
        check_health(&mut session, socket, *node);
        check_ports(&mut session, socket);
        check_reset(&mut session, socket);
    }
    let bare = &cluster.nodes[3 - leader - follower].agent;
    let mut session = bare.session();
    has(&get(&mut session, "ports health"), "ports{port{name=a speed=10}}", None);
    send_reset(&mut session);
    session.reply().fails_with("operation-not-supported");

    FAULTS.into_iter().for_each(|fault| device_failures::check(bare, fault));
    for (node, socket) in &mut sockets {
        check_health(&mut cluster.session(*node), socket, *node);
    }
}

#[test]
#[ignore = "slow"]
fn a_member_without_a_leader_serves_only_state_that_needs_no_configuration() {
    let mut cluster = cluster("read-wait-ms = 50");
    leave_alone(&mut cluster);
    let agent = &cluster.nodes[0].agent;
    let (mut socket, mut people) = (device(agent, 1), People::at(agent));
    eventually("the read lease ends", || {
        get(people.session("root"), "ports{port{speed}}").element.find("rpc-error").map(drop)
    });
    for user in ["root", "ann"] {
        check_health(people.session(user), &mut socket, 1);
        check_no_quorum(&get(people.session(user), "ports"));
    }
    // The access rules may be old, but none apply to a recovery session.
    send_reset(people.session("ann"));
    check_no_quorum(&people.session("ann").reply());
    check_reset(people.session("root"), &mut socket);
}

#[test]
#[ignore = "slow"]
fn with_minority_reads_it_serves_all_state_and_operations() {
    let mut cluster = cluster("read-wait-ms = 50\nminority-reads = 'allow'");
    leave_alone(&mut cluster);
    let agent = &cluster.nodes[0].agent;
    let (mut socket, mut people) = (device(agent, 1), People::at(agent));
    check_health(people.session("ann"), &mut socket, 1);
    check_ports(people.session("ann"), &mut socket);
    check_reset(people.session("ann"), &mut socket);
}
