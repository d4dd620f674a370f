//! The rpcs and actions of the device (RFC 7950, 7.14 and 7.15).

use super::device::{PORT, SENSOR, agent, set_rules, xml};
use crate::support::access::People;
use crate::support::agent::Agent;
use crate::support::reply::Reply;
use crate::support::session::{Session, edit_config};
use crate::support::socket::Socket;
use serde_json::{Value, json};

const RESET: &str = "yang:action{a:ports{port{name=a reset}}}";

fn handler(agent: &Agent) -> Socket {
    let actions = ["ports/port/reset", "ports/port/erase", "health/sensor/calibrate"];
    let names = actions.into_iter().chain(["ping", "reboot"]);
    let operations: Value = names.map(|name| json!({ "path": format!("/box:{name}") })).collect();
    Socket::attach(agent, "handler", json!({ "operations": operations }))
}

/// Executes an operation with this output. Returns the parameters of the `call`, and the reply.
#[track_caller]
fn execute(
    session: &mut Session,
    socket: &mut Socket,
    request: &str,
    output: Value,
) -> (Value, Reply) {
    session.send(&xml(request));
    let mut call = socket.expect("call");
    socket.answer(&call, json!({ "output": output }));
    (call["params"].take(), session.reply())
}

#[track_caller]
fn check(reply: &Reply, tag: &str, app_tag: Option<&str>, message: &str) {
    let fault = reply.fails_with(tag);
    assert!(fault.app_tag.as_deref() == app_tag && fault.message.contains(message), "{fault:?}");
}

#[test]
fn an_rpc_gets_its_input_with_defaults_and_returns_output_in_schema_order() {
    let agent = agent();
    let mut session = agent.session();
    session.request(&xml("ping{host=h}")).fails_with("operation-not-supported");
    let mut socket = handler(&agent);
    let output = json!({ "reply": [{ "ms": 2 }, { "ms": 2 }], "received": 2, "sent": 3 });
    let (call, reply) =
        execute(&mut session, &mut socket, "ping{via=y host=h via=y port=b}", output);
    assert_eq!(call["input"], json!({ "host": "h", "size": 56, "port": "b", "via": ["y", "y"] }));
    assert_eq!((&call["path"], &call["session"]), (&json!("/box:ping"), &json!(session.id)));
    let children =
        reply.element.children.iter().filter(|it| it.namespace == "urn:quorate:test:box");
    assert_eq!(Vec::from_iter(children.map(|it| &it.name)), ["sent", "received", "reply", "reply"]);
    execute(&mut session, &mut socket, "reboot", Value::Null).1.ok();
}

#[test]
fn an_action_needs_the_when_condition_of_its_container() {
    let (agent, tune) = (agent(), "yang:action{a:ports{port{name=a laser{tune}}}}");
    let operations = json!({ "operations": [{ "path": "/box:ports/port/laser/tune" }] });
    let (mut session, mut socket) = (agent.session(), Socket::attach(&agent, "tuner", operations));
    check(&session.request(&xml(tune)), "data-missing", None, "when condition of laser");
    session.edit("running", &xml("ports{port{name=a speed=4242}}")).ok();
    execute(&mut session, &mut socket, tune, Value::Null).1.ok();
}

#[test]
fn an_action_does_not_exist_while_another_case_has_data() {
    let (agent, measure) = (agent(), "yang:action{a:ports{port{name=a copper{measure}}}}");
    let operations = json!({ "operations": [{ "path": "/box:ports/port/copper/measure" }] });
    let (mut session, mut socket) = (agent.session(), Socket::attach(&agent, "meter", operations));
    execute(&mut session, &mut socket, measure, Value::Null).1.ok();
    session.edit("running", &xml("ports{port{name=a fibre}}")).ok();
    check(&session.request(&xml(measure)), "data-missing", None, "data of another case");
}

#[test]
fn an_action_needs_the_when_condition_of_its_uses() {
    let (agent, cool) = (agent(), "yang:action{a:ports{port{name=a cool}}}");
    let operations = json!({ "operations": [{ "path": "/box:ports/port/cool" }] });
    let (mut session, mut socket) = (agent.session(), Socket::attach(&agent, "cooler", operations));
    check(&session.request(&xml(cool)), "data-missing", None, "when condition of cool");
    session.edit("running", &xml("ports{port{name=a speed=4242}}")).ok();
    execute(&mut session, &mut socket, cool, Value::Null).1.ok();
}

#[test]
#[ignore = "slow"]
fn invalid_input_never_reaches_the_application() {
    let agent = agent();
    let (mut session, mut socket) = (agent.session(), handler(&agent));
    let long = format!("ping{{host={}}}", "h".repeat(4 << 20));
    for (request, tag, app_tag) in [
        ("ping", "missing-element", None),
        ("ping{host=h size=big}", "invalid-value", None),
        ("ping{host=h sent=1}", "unknown-element", None),
        ("ping{host=h host=i}", "bad-element", None),
        ("ping{host=h size=13}", "operation-failed", Some("must-violation")),
        ("ping{host=h pattern=p}", "unknown-element", None),
        ("ping{host=h port=z}", "data-missing", Some("instance-required")),
        ("ping{host=h via=x via=y via=z}", "operation-failed", Some("too-many-elements")),
        ("ping{host=h option{code=1}}", "missing-element", None),
        (
            "ping{host=h option{name=x code=1} option{name=y code=1}}",
            "operation-failed",
            Some("data-not-unique"),
        ),
        ("ping{host=h mode}", "data-missing", Some("missing-choice")),
        ("ping{host=h mode{fast slow}}", "bad-element", None),
        (&long, "too-big", None),
        (
            "yang:action{a:ports{port{name=a reset{delay=10}}}}",
            "operation-failed",
            Some("must-violation"),
        ),
        ("yang:action{a:ports{port{name=z erase}}}", "data-missing", None),
        ("yang:action{a:ports{port{erase}}}", "missing-element", None),
        ("yang:action{a:ports{port{name=a}}}", "missing-element", None),
        ("yang:action{a:ports{port{name=a erase reset}}}", "unknown-element", None),
    ] {
        check(&session.request(&xml(request)), tag, app_tag, "");
    }
    let (call, reply) = execute(&mut session, &mut socket, RESET, json!({ "took": 5 }));
    assert_eq!(call["path"], format!("{PORT}[name='a']/reset"));
    assert_eq!(call["operation"], format!("{PORT}/reset"));
    assert_eq!((&call["keys"], &call["input"]), (&json!({ "name": "a" }), &json!({ "delay": 3 })));
    assert_eq!(reply.element.value("took").as_deref(), Some("5"));
}

#[test]
fn instances_and_references_are_looked_up_in_state() {
    let agent = agent();
    let (mut session, mut socket) = (agent.session(), handler(&agent));
    let calibrate = |id| format!("yang:action{{a:health{{sensor{{id={id} calibrate}}}}}}");
    execute(&mut session, &mut socket, &calibrate(2), Value::Null).1.ok();
    let offers = json!({ "providers": [{ "path": SENSOR }] });
    let mut sensors = Socket::attach(&agent, "sensors", offers);
    for id in [1, 2] {
        for request in [calibrate(id), format!("ping{{host=h sensor={id}}}")] {
            session.send(&xml(&request));
            let read = sensors.expect("read");
            sensors.answer(&read, json!({ "data": [{ "id": 1 }] }));
            if id == 1 {
                let call = socket.expect("call");
                socket.fail(
                    &call,
                    json!({ "code": 2, "message": "busy", "data": { "tag": "in-use" } }),
                );
            }
            session.reply().fails_with(if id == 1 { "in-use" } else { "data-missing" });
        }
    }
    drop(sensors);
    let reply = session.request(&xml(&calibrate(1)));
    check(&reply, "operation-failed", Some("quorate:provider-failed"), "sensors");
}

#[test]
fn a_failure_says_whether_the_operation_was_executed() {
    let agent = agent();
    let offers = json!({ "operations": [{ "path": "/box:ping" }, { "path": "/box:reboot", "deadline-ms": 20 }] });
    let (mut session, mut socket) = (agent.session(), Socket::attach(&agent, "handler", offers));
    for output in [
        json!({}),
        json!({ "sent": 300 }),
        json!({ "sent": 13 }),
        json!({ "sent": 1, "received": 2 }),
        json!({ "host": "h" }),
    ] {
        let (_, reply) = execute(&mut session, &mut socket, "ping{host=h}", output);
        check(&reply, "operation-failed", Some("quorate:invalid-output"), "has executed");
    }
    let reply = session.request(&xml("reboot"));
    check(&reply, "operation-failed", Some("quorate:handler-timeout"), "may have been executed");
    let call = socket.expect("call");
    assert_eq!(socket.expect("cancel")["params"]["question"], call["id"]);

    let mut leaving = agent.session();
    leaving.send(&xml("ping{host=h}"));
    let call = socket.expect("call");
    drop(leaving);
    assert_eq!(socket.expect("cancel")["params"]["question"], call["id"]);

    session.send(&xml("ping{host=h}"));
    socket.expect("call");
    drop(socket);
    check(
        &session.reply(),
        "operation-failed",
        Some("quorate:outcome-unknown"),
        "may have been executed",
    );
}

/// RFC 8341, 3.1.3, 3.4.4 and 3.4.5.
#[test]
fn operations_need_the_right_to_execute_and_actions_the_right_to_read_their_instance() {
    let agent = agent();
    let (mut people, mut socket) = (People::at(&agent), handler(&agent));
    let erase = "yang:action{a:ports{port{name=a erase}}}";
    for (rules, request, is_permitted) in [
        ("exec-default=permit", RESET, true),
        ("exec-default=permit", erase, false),
        ("exec-default=permit", "reboot", false),
        ("exec-default=deny", RESET, false),
        ("exec-default=deny", "ping{size=big}", false),
        ("permit exec rpc-name=reboot", "reboot", true),
        ("permit exec rpc-name=*", erase, false),
        ("permit exec module-name=box", erase, true),
        ("permit exec /a:ports/a:port[a:name='a']/a:erase", erase, true),
        ("permit exec /a:ports/a:port[a:name='b']", erase, false),
        ("deny exec /a:ports; permit exec module-name=box", RESET, false),
        ("deny read /a:ports/a:port[a:name='a']", RESET, false),
        ("deny read /a:ports/a:port[a:name='b']", RESET, true),
        ("deny read /a:ports", "yang:action{a:ports{port{name=absent reset}}}", false),
    ] {
        set_rules(&mut people, rules);
        let ann = people.session("ann");
        if is_permitted {
            assert_eq!(execute(ann, &mut socket, request, Value::Null).0["user"], "ann", "{rules}");
        } else {
            ann.request(&xml(request)).fails_with("access-denied");
        }
    }
}

#[test]
#[ignore = "slow"]
fn one_user_cannot_keep_a_handler_from_the_others() {
    let agent = agent();
    let mut socket = handler(&agent);
    let mut people = [(); 9].map(|()| People::at(&agent));
    let (last, others) = people.split_last_mut().unwrap();
    for people in others {
        people.session("ann").send(&xml(RESET));
        socket.expect("call");
    }
    check(
        &last.session("ann").request(&xml(RESET)),
        "resource-denied",
        Some("quorate:queue-full"),
        "8",
    );
    execute(last.session("bob"), &mut socket, RESET, Value::Null).1.ok();
}

#[test]
fn an_application_calls_an_operation_even_its_own() {
    let agent = agent();
    let mut socket = handler(&agent);
    let path = format!("{PORT}[name='a']/reset");
    let id = socket.send_request("call", json!({ "path": path, "input": { "delay": 1 } }));
    let call = socket.expect("call");
    assert_eq!(call["params"]["input"], json!({ "delay": 1 }));
    socket.answer(&call, json!({ "output": { "took": 4 } }));
    assert_eq!(socket.response(id), Ok(json!({ "output": { "took": 4 } })));
    for (path, tag) in
        [("/box:ping", "missing-element"), ("/box:ports/port/reset", "operation-not-supported")]
    {
        assert_eq!(
            socket.request("call", json!({ "path": path })).unwrap_err()["data"]["tag"],
            tag
        );
    }
}

#[test]
fn errors_of_applications_about_hidden_data_are_concealed() {
    let agent = agent();
    let mut people = People::at(&agent);
    set_rules(&mut people, "deny read /a:ports/a:port[a:name='b']; permit * module-name=box");
    let offers = json!({ "operations": [{ "path": "/box:ping" }], "phases": ["validate"],
        "subscriptions": [{ "path": PORT }] });
    let mut socket = Socket::attach(&agent, "handler", offers);
    socket.expect("voting");
    let error =
        json!({ "code": 1, "message": "MARKER", "data": { "path": format!("{PORT}[name='b']") } });
    let edit = edit_config("running", "", &xml("a:ports{port{name=c}}"));
    for (request, method) in [(xml("ping{host=h}"), "call"), (edit, "validate")] {
        let ann = people.session("ann");
        ann.send(&request);
        let asked = socket.expect(method);
        socket.fail(&asked, error.clone());
        let reply = ann.reply();
        assert!(reply.fails_with("operation-failed").message.contains("may not read"));
        assert!(!reply.raw.contains("MARKER") && !reply.raw.contains("'b'"), "{}", reply.raw);
    }
}
