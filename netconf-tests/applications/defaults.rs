//! Default values in the state of the device (RFC 6243, 3; RFC 8526, 3.1.1.2).

use super::device::{COUNTERS, PORT, SENSOR, get, has, has_data, provide, push, settings, xml};
use crate::support::agent::Agent;
use crate::support::session::Session;
use crate::support::socket::Socket;
use serde_json::json;

const ALL: &str = "ports{port{name=a speed=10 mtu=1500 counters{in=1 out=0}}} \
                   health{sensor{id=1 unit=celsius} sensor{id=2 unit=volt} sensor{id=3}}";
const TAGGED: &str = "ports{port{name=a speed=10 mtu@tagged=1500 counters{in=1 out@tagged=0}}} \
                      health{sensor{id=1 unit@tagged=celsius} sensor{id=2 unit=volt} sensor{id=3}}";
const TRIMMED: &str = "ports{port{name=a speed=10 counters{in=1}}} \
                       health{sensor{id=1} sensor{id=2 unit=volt} sensor{id=3}}";

fn agent() -> Agent {
    let mut settings = settings();
    settings.modules.as_mut().unwrap().push("box-defaults".to_owned());
    let agent = Agent::start_with(settings);
    agent.session().edit("running", &xml("ports{port{name=a speed=10} port{name=b}}")).ok();
    agent
}

/// Reads in all modes, with `<get>` and `<get-data>`. `answer` is called after each request.
fn check(session: &mut Session, mut answer: impl FnMut()) {
    let filter = "a:ports{port{name=a}} a:health";
    let (all, tagged) = (
        ALL.replace("id=3", "id=3 unit=celsius"),
        TAGGED.replace("id=3", "id=3 unit@tagged=celsius"),
    );
    let explicit = all.replace("mtu=1500", "");
    for (mode, of_get, of_get_data) in [
        ("", &*explicit, ALL),
        ("wd:with-defaults=explicit", &explicit, ALL),
        ("wd:with-defaults=report-all", &all, &all),
        ("wd:with-defaults=report-all-tagged", &tagged, &tagged),
        ("wd:with-defaults=trim", TRIMMED, TRIMMED),
    ] {
        session.send(&xml(&format!("nc:get{{filter{{{filter}}} {mode}}}")));
        answer();
        has(&session.reply(), of_get, None);
        let parameters = format!("datastore=ds:operational subtree-filter{{{filter}}} {mode}");
        session.send(&xml(&format!("nmda:get-data{{{parameters}}}")));
        answer();
        has_data(&session.reply(), of_get_data);
    }
}

#[test]
fn provided_and_pushed_state_follow_each_mode() {
    let sensors = json!([{ "id": 1, "unit": "celsius" }, { "id": 2, "unit": "volt" }, { "id": 3 }]);
    let (agent, counters) = (agent(), json!({ "in": 1, "out": 0 }));
    let offer = |path| json!({ "path": path, "deadline-ms": 60_000 });
    let offers = json!({ "providers": [offer(COUNTERS), offer(SENSOR)] });
    let mut socket = Socket::attach(&agent, "device", offers);
    check(&mut agent.session(), || {
        provide(&mut socket, json!([{ "keys": { "name": "a" }, "value": counters }]));
        provide(&mut socket, sensors.clone());
    });
    drop(socket);

    let mut socket = Socket::attach(&agent, "device", json!({ "states": [COUNTERS, SENSOR] }));
    let path = format!("{PORT}[name='a']/counters");
    let edits = json!([{ "path": path, "value": counters }, { "path": SENSOR, "value": sensors }]);
    push(&mut socket, edits).unwrap();
    check(&mut agent.session(), || ());
}

#[test]
fn a_plain_get_completes_reported_containers_and_invents_none() {
    let agent = agent();
    let mut socket = Socket::attach(&agent, "device", json!({ "states": [COUNTERS] }));
    let path = format!("{PORT}[name='a']/counters");
    push(&mut socket, json!([{ "path": path, "value": { "in": 1 } }])).unwrap();

    let expected = "ports{port{name=a speed=10 counters{in=1 out=0}} port{name=b}}";
    has(&get(&mut agent.session(), "ports"), expected, None);
}
