//! Named streams, and the notifications that applications receive.

use super::device::{settings, xml};
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::events::{ALL, subscription};
use crate::support::socket::Socket;
use serde_json::json;

fn with_stream(name: &str, notifications: &str) -> Settings {
    Settings {
        file: format!("[[streams]]\nname = '{name}'\nnotifications = ['{notifications}']\n"),
        ..settings()
    }
}

fn notify(socket: &mut Socket) {
    for (path, name) in [
        ("/box:ports/port[name='a']", "flapped"),
        ("/box:ports/port[name='b']", "flapped"),
        ("/", "box:opened"),
    ] {
        socket.request("notify", json!({ "path": path, "event": { name: {} } })).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn a_stream_has_only_its_notifications() {
    for (notifications, expected) in [
        ("box", &["ports", "ports", "opened"][..]),
        ("/box:ports", &["ports"; 2]),
        ("/box:opened", &["opened"]),
    ] {
        let agent = Agent::start_with(with_stream("faults", notifications));
        let mut live = agent.session().subscribed("<stream>faults</stream>");
        agent.session().edit("running", &xml("ports{port{name=a}}")).ok();
        notify(&mut Socket::attach(&agent, "device", json!({})));
        let replayed = agent.session().replay(&format!("<stream>faults</stream>{ALL}"));
        assert_eq!(replayed.iter().map(|it| &it.content.name).collect::<Vec<_>>(), expected);
        replayed.into_iter().for_each(|event| assert_eq!(live.notification(), event));
        assert!(
            live.request("<get><filter><netconf/></filter></get>")
                .raw
                .contains("<name>faults</name>")
        );
        assert!(
            agent
                .session()
                .request(&subscription("<stream>x</stream>"))
                .error()
                .message
                .contains("NETCONF, faults, and the modules")
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_wrong_stream_stops_the_start() {
    for (name, notifications, reason) in [
        ("NETCONF", "box", "already a stream"),
        ("a", "/box:health", "no notification"),
        ("a", "bax", "nor a module"),
    ] {
        let log = Agent::try_start(with_stream(name, notifications)).err().unwrap().log;
        assert!(log.contains(reason), "{log}");
    }
}

#[test]
#[ignore = "slow"]
fn an_application_gets_each_event_once_and_in_order() {
    let (agent, end) = (
        Agent::start_with(with_stream("doors", "/box:opened")),
        "ietf-netconf-notifications:netconf-session-end",
    );
    let mut socket = Socket::attach(
        &agent,
        "log",
        json!({ "notifications": ["/box:ports/port[name='b']", "doors", "/box:opened", format!("/{end}")] }),
    );
    notify(&mut socket);
    agent.session().close();
    let [flapped, opened, ended] = [(); 3].map(|()| socket.expect("notification")["params"].take());
    assert_eq!(
        flapped,
        json!({ "matches": [0], "time": flapped["time"].as_str().unwrap(), "keys": { "name": "b" },
            "path": "/box:ports/port[name='b']", "event": { "box:flapped": {} } })
    );
    assert_eq!(opened["matches"], json!([1, 2]));
    assert_eq!(ended["event"][end]["termination-reason"], "closed");
}

#[test]
#[ignore = "slow"]
fn an_application_hears_of_a_new_leader_and_of_its_loss() {
    let mut cluster = Cluster::start(3);
    let (leader, own) = (cluster.leader(), cluster.follower());
    let mut socket = Socket::attach(
        &cluster.nodes[own].agent,
        "role",
        json!({ "notifications": ["/quorate-cluster:leader-change"] }),
    );
    let mut leaders = std::iter::repeat_with(|| {
        socket.expect("notification")["params"]["event"]["quorate-cluster:leader-change"]["leader"]
            .take()
    });
    cluster.nodes[leader].agent.kill();
    let name = cluster.nodes[cluster.leader()].name.clone();
    assert!(leaders.any(|it| it == name));
    cluster.nodes[3 - leader - own].agent.kill();
    assert!(leaders.any(|it| it.is_null()));
}
