//! The ways in which the process of an application fails.

use super::support::Relay;
use crate::support::access::xml;
use crate::support::agent::Agent;
use crate::support::eventually;
use serde_json::{Value, json};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// `kill -9`.
    Killed,
    /// SIGSTOP.
    Paused,
    /// The process runs and reads nothing, and all buffers on the way to it are full.
    Deaf,
}

pub(super) const FAULTS: [Fault; 3] = [Fault::Killed, Fault::Paused, Fault::Deaf];

/// Returns configuration that is longer than all buffers of a connection, and that no test follows.
pub(super) fn ballast(number: u32) -> String {
    let rule = xml("n:nacm{rule-list{name=ballast rule{name=a action=deny comment=TEXT}}}");
    rule.replace("TEXT", &format!("{number}{}", "x".repeat(1 << 20)))
}

impl Relay {
    /// Starts a process and attaches it, as soon as the name is free.
    #[track_caller]
    pub(super) fn attach(agent: &Agent, name: &str, params: &Value) -> Self {
        let mut relay = Self::new(agent);
        eventually("the name is free", || relay.socket.try_attach(name, params.clone()).ok());
        relay
    }

    /// Lets the process fail, after the agent has read all its messages. The messages of the agent up
    /// to then are dropped.
    #[track_caller]
    pub(super) fn suffer(&mut self, agent: &Agent, fault: Fault) {
        self.socket.catch_up();
        match fault {
            Fault::Killed => self.process.kill().unwrap(),
            Fault::Paused => self.pause(),
            Fault::Deaf => {
                agent.session().edit("candidate", &ballast(0)).ok();
                let params = json!({ "datastore": "candidate", "path": "/ietf-netconf-acm:nacm" });
                self.socket.send_request("get", params);
                self.socket.await_bytes();
            }
        }
    }

    /// Ends a fault. Returns false if the process is dead.
    #[track_caller]
    pub(super) fn recover(&mut self, fault: Fault) -> bool {
        match fault {
            Fault::Killed => return false,
            Fault::Paused => self.resume(),
            Fault::Deaf => {
                // The response is missing if the agent has ended meanwhile.
                let mut messages = std::iter::from_fn(|| self.socket.next());
                let response = messages.find(|it| it["method"].is_null());
                assert!(response.is_none_or(|it| it["result"].is_object()));
            }
        }
        true
    }
}
