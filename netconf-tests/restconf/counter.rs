//! Clients on all members increment one counter with `If-Match`, while the leader is killed.

use super::{clients, if_match, raw, raw_head};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::http::{Client, Response, settings};
use crate::support::socket::Socket;
use crate::support::wire::Wire;
use serde_json::json;
use std::thread::{self, JoinHandle};

const CLIENTS: u64 = 32;

/// A client that keeps its connection, and moves to the next member if that fails.
struct BalancedClient<'a> {
    members: &'a [Client],
    turn: u64,
    wire: Option<Wire>,
}

impl BalancedClient<'_> {
    fn exchange(&mut self, request: &str) -> Option<Response> {
        let mut wire = self.wire.take().unwrap_or_else(|| {
            self.turn += 1;
            raw(&self.members[self.turn as usize % self.members.len()], "")
        });
        wire.send(request.as_bytes());
        let mut response = Response::parse(&String::from_utf8(wire.until(b"\r\n\r\n")?).unwrap());
        let length = response.header("Content-Length").map_or(0, |it| it.parse().unwrap());
        response.body = String::from_utf8(wire.exactly(length)?).unwrap();
        self.wire = Some(wire);
        Some(response)
    }

    /// Repeats a request until its outcome is known.
    fn ask(&mut self, head: &str, body: &str) -> Response {
        let request = format!("{head}Content-Length: {}\r\n\r\n{body}", body.len());
        // A vote fails if one of its members is lost.
        let open = ["quorate:outcome-unknown", "quorate:refused"];
        let is_final = |it: &Response| {
            it.header("Retry-After").is_none() && !open.iter().any(|tag| it.body.contains(tag))
        };
        eventually(&request, || self.exchange(&request).filter(is_final))
    }

    fn put(&mut self, id: &str, metric: u64, headers: &str) -> Response {
        let body = json!({ "quorate-test:hop": [{ "id": id, "metric": metric }] });
        self.ask(&(raw_head("PUT", &format!("hop={id}")) + headers), &body.to_string())
    }

    /// Returns the counter, and the condition that it stays so.
    fn read(&mut self) -> (u64, String) {
        let response = self.ask(&raw_head("GET", "hop=counter?consistency=linearizable"), "");
        let value = response.json()["quorate-test:hop"][0]["metric"].as_u64();
        (value.expect(&response.body), if_match(&response))
    }
}

/// Increments the counter once, and creates a sibling of its entry. Returns the value before.
fn increment(members: &[Client], id: u64) -> u64 {
    let mut client = BalancedClient { members, turn: id, wire: None };
    let mut refused = None;
    loop {
        let (value, condition) = client.read();
        assert!(Some(value) > refused, "412 although the counter has not changed");
        let headers = format!("{condition}\r\nQuorate-Transaction: {id}-{value}\r\n");
        let written = client.put("counter", value + 1, &headers);
        if written.status == 204 {
            assert!(client.put(&id.to_string(), 0, "").status < 300);
            return value;
        }
        assert_eq!(written.status, 412, "{written:?}");
        refused = Some(value);
    }
}

fn check(mut cluster: Cluster) {
    let members = &clients(&cluster);
    let mut client = BalancedClient { members, turn: 0, wire: None };
    client.put("counter", 0, "");
    let leader = cluster.leader();
    let mut values = thread::scope(|scope| {
        let all =
            Vec::from_iter((0..CLIENTS).map(|it| scope.spawn(move || increment(members, it))));
        eventually("the first increments", || (client.read().0 >= CLIENTS / 4).then_some(()));
        cluster.nodes[leader].agent.kill();
        Vec::from_iter(all.into_iter().map(|it| it.join().unwrap()))
    });
    values.sort_unstable();
    assert_eq!(values, Vec::from_iter(0..CLIENTS));
    cluster.await_same_data();
    assert_eq!(client.read().0, CLIENTS);
}

/// Accepts all changes until the agent ends. The thread returns the number of its votes.
fn validator(agent: &Agent) -> JoinHandle<u64> {
    let params = json!({ "phases": ["validate"], "deadline-ms": 60_000, "subscriptions": [{ "path": "/" }] });
    let mut socket = Socket::attach(agent, "validator", params);
    socket.expect("voting");
    thread::spawn(move || {
        let mut votes = 0;
        while let Some(message) = socket.next() {
            if let Some(id) = message.get("id") {
                let answer = json!({ "jsonrpc": "2.0", "id": id, "result": {} });
                votes += u64::from(socket.send_bytes(format!("{answer}\n").as_bytes()));
            }
        }
        votes
    })
}

#[test]
#[ignore = "slow"]
fn no_increment_is_lost_or_doubled() {
    check(Cluster::start_like(3, &settings()));
}

#[test]
#[ignore = "slow"]
fn no_increment_is_lost_or_doubled_while_applications_vote() {
    let cluster = Cluster::start_like(3, &settings());
    let validators = Vec::from_iter(cluster.nodes.iter().map(|it| validator(&it.agent)));
    check(cluster);
    assert!(validators.into_iter().map(|it| it.join().unwrap()).sum::<u64>() >= CLIENTS);
}
