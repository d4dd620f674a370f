//! Applications in a program that links the library.

use super::device::{LOAD, SENSOR, check_failed, get, has, xml};
use crate::support::agent::root;
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::ssh;
use crate::support::wire::TIMEOUT;
use quorate::{Agent, Application, Failure, RunningAgent};
use serde_json::{Value, json};
use std::net::Ipv4Addr;
use std::path::Path;

fn start(directory: &Path, application: Application) -> anyhow::Result<RunningAgent> {
    let (file, models) =
        (directory.join("quorate.toml"), root().join("netconf-tests/applications/yang"));
    let tables = "[ssh]\nlisten = '127.0.0.1:0'\n[unix]\npath = 'socket'\n[applications]\npath = 'off'\nlogins = 'box'";
    std::fs::write(
        &file,
        format!("data-dir = 'data'\nyang-dirs = [{models:?}]\nmodules = ['box']\n{tables}"),
    )?;
    Agent::from_file(file)?.application(application).start()
}

#[test]
#[ignore = "slow"]
fn a_linked_application_does_what_another_one_does() {
    let (directory, application, (sender, events)) =
        (tempfile::tempdir().unwrap(), Application::new("box"), std::sync::mpsc::channel());
    let (client, inner) = (application.client(), application.client());
    let application = application
        .state(LOAD)
        .replicated_state("/box:health/event")
        .provide(SENSOR, |_| Ok((0..5000).map(|id| json!({ "id": id, "place": "x".repeat(1000) })).collect()))
        .provide("/box:health/sample", |_| panic!("a fault of the test"))
        .operation("/box:reboot", |_| Err(Failure { tag: Some("in-use".to_owned()), ..Failure::new("busy") }))
        .operation("/box:ping", move |call| {
            inner.edit(&[json!({ "path": "/box:ports/port", "value": [{ "name": call["input"]["host"] }] })])?;
            Ok(json!({ "sent": inner.get("operational", &format!("{SENSOR}[id='4']"))?["box:health"]["sensor"][0]["id"] }))
        })
        .password(|user, password| (user == password).then(Vec::new))
        .notification("box", move |it| sender.send(it["event"].clone()).unwrap());
    let agent = start(directory.path(), application).unwrap();
    let mut session = Session::try_unix(agent.unix_path().unwrap()).unwrap();
    assert_eq!(client.call("/box:ping", &json!({ "host": "a" })), Ok(json!({ "sent": 4 })));
    session.holds("running", &xml("ports{port{name=a}}"));
    session.request(&xml("reboot")).fails_with("in-use");
    check_failed(&get(&mut session, "health{sample}"), "panicked");
    assert_eq!(
        client.push("/box:health/event", &json!(300)).unwrap_err().tag.unwrap(),
        "invalid-value"
    );
    client.push(LOAD, &json!(3)).unwrap();
    client.push("/box:health/event", &json!([{ "text": "on" }])).unwrap();
    has(&get(&mut session, "health{event}"), "health{event{text=on}}", None);
    let event = json!({ "box:opened": { "door": "rear" } });
    assert_eq!((client.notify("/", &event), events.recv_timeout(TIMEOUT)), (Ok(true), Ok(event)));
    let mut login = ssh::Client::connect(agent.ssh_address().unwrap().port(), Ipv4Addr::LOCALHOST);
    assert!(!login.password("olga", "wrong") && login.password("olga", "olga"));

    session
        .ok(&format!("<kill-session><session-id>{}</session-id></kill-session>", session.id + 1));
    eventually("a new session", || {
        client.edit(&[json!({ "path": "/box:ports", "op": "remove" })]).ok()
    });
    has(&get(&mut session, "health{load}"), "health{load=3}", None);
    drop(login);
    agent.stop().unwrap();
    assert_eq!(client.push(LOAD, &Value::Null), Err(Failure::new("the agent does not run")));
}

#[test]
fn a_linked_operation_learns_that_its_session_has_ended() {
    let directory = tempfile::tempdir().unwrap();
    let (sender, events) = std::sync::mpsc::channel();
    let application = Application::new("box").operation("/box:ping", move |_| {
        let call = quorate::client::current_call()?;
        call.progress("64 bytes\n");
        sender.send("running").unwrap();
        sender.send(if call.wait(TIMEOUT) { "cancelled" } else { "done" }).unwrap();
        Ok(Value::Null)
    });
    let agent = start(directory.path(), application).unwrap();

    let mut session = Session::try_unix(agent.unix_path().unwrap()).unwrap();
    session.send(&xml("ping{host=h}"));
    assert_eq!(events.recv_timeout(TIMEOUT), Ok("running"));
    drop(session);
    assert_eq!(events.recv_timeout(TIMEOUT), Ok("cancelled"));
    agent.stop().unwrap();
}

#[test]
fn a_wrong_path_fails_the_start_and_frees_the_data() {
    let directory = tempfile::tempdir().unwrap();
    let error = start(directory.path(), Application::new("box").state("/box:gone")).err().unwrap();
    assert_eq!(
        format!("{error:#}"),
        "cannot attach the application box: /box:gone is not the path of a data node"
    );
    start(directory.path(), Application::new("box")).unwrap().stop().unwrap();
}
