//! Active-only applications on two cards, at the level of the protocol (PROTOCOL AO).

use super::chassis::Chassis;
use crate::interop;
use crate::support::agent::{Agent, Settings, program, root};
use crate::support::needs;
use crate::support::routes::routes;
use crate::support::socket::Socket;
use serde_json::{Value, json};
use std::process::Command;

/// An application that accepts everything, whenever the test lets it read.
pub(super) struct Driver(Socket);

fn wishes() -> Value {
    json!({
        "protocol": 3,
        "phases": ["commit", "active-only"],
        "leftovers": "sweep",
        "subscriptions": [{ "path": "/bench-routes:routes/route" }],
    })
}

impl Driver {
    pub(super) fn attach(agent: &Agent) -> Self {
        Self(Socket::attach(agent, "driver", wishes()))
    }

    fn handle(&mut self, message: &Value) -> Option<String> {
        if !message["id"].is_null() {
            self.0.answer(message, json!({}));
        }
        message["params"]["role"].as_str().map(str::to_owned)
    }

    pub(super) fn await_role(&mut self, role: &str) {
        loop {
            let message = self.0.next().expect("an open connection");
            if self.handle(&message).is_some_and(|it| it == role) {
                return;
            }
        }
    }

    pub(super) fn roles_so_far(&mut self) -> Vec<String> {
        self.0.catch_up().iter().filter_map(|message| self.handle(message)).collect()
    }
}

#[test]
#[ignore = "slow"]
fn an_active_only_application_needs_a_sweep() {
    let chassis = Chassis::start();
    let mut wishes = wishes();
    wishes["leftovers"] = json!("send");
    let error = Socket::connect(&chassis.card(0).agent).try_attach("driver", wishes).unwrap_err();
    assert!(error["message"].as_str().unwrap().contains("a sweep"), "{error}");
}

#[test]
#[ignore = "slow"]
fn a_card_that_waits_for_its_seeds_is_active_only_after_init() {
    let mut chassis = Chassis::stopped(&Settings::default());
    chassis.agent(0).spawn();
    let card = chassis.card(0);
    card.agent.await_log("waiting for the seeds");
    assert!(!card.agent.path("applications.sock").exists());

    card.cluster_command(&["init", "--name", "lab"]);
    Driver::attach(&card.agent).await_role("active");
}

#[test]
#[ignore = "slow"]
fn the_survivor_of_a_crash_gets_every_entry_in_a_later_term() {
    let mut chassis = Chassis::start();
    chassis.cluster.session(0).edit("running", &routes([1, 2])).ok();
    let (old, new) = (chassis.cluster.leader(), chassis.cluster.follower());
    let [mut first, mut second] = [old, new].map(|card| Driver::attach(&chassis.card(card).agent));

    // This hook never returns.
    first.await_role("active");
    let before = first.0.expect("commit")["params"].take();
    second.await_role("standby");
    chassis.agent(old).kill();

    second.await_role("active");
    let after = second.0.accept("commit")["params"].take();
    let entries = after["changes"][0]["entries"].as_array().unwrap();
    assert!(after["first"] == true && entries.len() == 2, "{after}");
    assert!(entries.iter().all(|entry| entry["lost"] == true), "{after}");
    assert_eq!(after["lineage"], before["lineage"]);
    assert!(after["term"].as_u64() > before["term"].as_u64(), "{before} {after}");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_example_chassis_keeps_forwarding() {
    needs::NAMESPACES.require();
    needs::program("ping");
    needs::program("pkill");
    let python = interop::program("python");

    let mut test = Command::new(python);
    test.arg("-B").arg(root().join("netconf-tests/cluster/chassis.py")).arg(program()).arg("1");
    let output = test.output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
}
