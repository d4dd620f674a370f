//! RFC 8342: the architecture of datastores. `musts/rfc8342.txt` lists its requirements, and
//! `support/access.rs` explains the scripts.

use crate::applications::device::{PORT, SENSOR, agent, has_data, provide, provider, xml};
use crate::support::access::{People, check, operation, settings};
use crate::support::agent::Agent;
use crate::support::socket::Socket;
use serde_json::json;

/// 5.1.3 and 5.1.4.
#[test]
fn running_and_intended_never_become_invalid() {
    check(
        "data maze{entries{entry{id=1}}}
         with write-default=permit
         ann edit-data running config{a:maze{entries{entry{id=2 target=absent}}}} => data-missing
         root copy maze{entries{entry{id=2 target=absent}}} => data-missing
         ann edit-data candidate config{a:maze{entries{entry{id=2 target=absent}}}} => ok
         ann commit => data-missing
         ann get-data running subtree-filter{a:maze} => maze{entries{entry{id=1}}}
         ann get-data intended subtree-filter{a:maze} => maze{entries{entry{id=1}}}
         ann validate{source{nmda:datastore=ds:intended}} => ok",
    );
}

/// 5.1.3.
#[test]
fn running_is_supported_even_if_only_the_candidate_is_writable() {
    let mut settings = settings();
    settings.file += "[datastores]\nrunning-access = \"through-candidate\"\n";
    let agent = Agent::start_with(settings);
    People::at(&agent).check(
        "root edit-data candidate config{a:box{name=a}} => ok
         root commit => ok
         root get-data running subtree-filter{a:box} => box{name=a}",
    );
}

/// 5.1.4.
#[test]
fn intended_follows_each_change_of_running_at_once() {
    check(
        "with write-default=permit
         ann edit box{name=a} => ok
         bob get-data intended subtree-filter{a:box} => box{name=a}
         ann stage box{name=b} => ok
         ann commit{confirmed} => ok
         bob get-data intended subtree-filter{a:box} => box{name=b}
         ann cancel-commit => ok
         bob get-data intended subtree-filter{a:box} => box{name=a}",
    );
}

/// 5.3.
#[test]
fn operational_has_the_schema_and_the_data_of_the_configuration() {
    let agent = agent();
    let mut session = agent.session();
    let reply = session.request(&operation("get-data operational xpath-filter=/yang-library"));
    let datastores = reply.data().find("yang-library").unwrap().all("datastore");
    let schemas = Vec::from_iter(datastores.into_iter().map(|it| it.value("schema").unwrap()));
    assert!(schemas.len() == 4 && schemas.iter().all(|it| *it == schemas[0]), "{schemas:?}");
    let reply = session.request(&get_data("a:ports"));
    has_data(&reply, "ports{port{name=a speed=10 mtu=1500} port{name=b mtu=1500}}");
}

fn get_data(filter: &str) -> String {
    xml(&format!("nmda:get-data{{datastore=ds:operational subtree-filter{{{filter}}}}}"))
}

/// 5.3: hierarchy, identifiers and types.
#[test]
fn state_that_violates_a_syntactic_constraint_is_flagged_and_not_returned() {
    let agent = agent();
    let offers = json!({ "providers": [{ "path": SENSOR, "deadline-ms": 60_000 }] });
    let (mut socket, mut session) = (Socket::attach(&agent, "sensors", offers), agent.session());
    for (wrong, rest) in [
        (json!({ "id": 2, "value": { "unit": "volt" } }), "sensor{id=2}"),
        (json!({ "id": 2, "load": 1 }), "sensor{id=2}"),
        (json!({ "id": 2, "colour": "red" }), "sensor{id=2}"),
        (json!({ "id": 2, "value": 1_u64 << 31 }), "sensor{id=2}"),
        (json!({ "value": 1 }), ""),
    ] {
        let sensors = json!([{ "id": 1 }, wrong]);
        session.send(&get_data("a:ports{port{name=a speed}} a:health"));
        provide(&mut socket, sensors);
        let reply = session.reply();
        has_data(
            &reply,
            &format!("ports{{port{{name=a speed=10}}}} health{{sensor{{id=1}} {rest}}}"),
        );
        socket.catch_up();
        assert!(reply.raw.contains(&format!("incomplete=\"{SENSOR}\"")), "{}", reply.raw);
    }
}

/// 6.2. The port `a` is configured, only the device has `z`, and `y` does not exist.
#[test]
fn an_action_needs_its_node_in_operational() {
    let agent = agent();
    let offers = json!({ "operations": [{ "path": format!("{PORT}/erase") }] });
    let (mut handler, mut session) = (Socket::attach(&agent, "handler", offers), agent.session());
    let mut ports = provider(&agent, "ports", json!({ "path": PORT, "deadline-ms": 60_000 }));
    for port in ["y", "z", "a"] {
        session.send(&xml(&format!("yang:action{{a:ports{{port{{name={port} erase}}}}}}")));
        if port != "a" {
            provide(&mut ports, json!([{ "name": "z", "up": true }]));
        }
        if port == "y" {
            session.reply().fails_with("data-missing");
        } else {
            assert_eq!(handler.accept("call")["params"]["keys"]["name"], port);
            session.reply().ok();
        }
    }
}
