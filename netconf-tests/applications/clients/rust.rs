//! The parts of the library for Rust that the other libraries do not have, and its limits.

use crate::applications::device::{self, LOAD, PORT, SENSOR, get, has};
use crate::support::agent::Agent;
use crate::support::eventually;
use crate::support::socket::Socket;
use crate::support::wire::TIMEOUT;
use quorate_client::limits::{LINE_BYTES_MAX, OPEN_REQUESTS_MAX, READ_AHEAD_BYTES, THREADS_MAX};
use quorate_client::protocol::{Answer, Attach, Connection, Message, Phase};
use quorate_client::{
    Application, Client, Edit, EditOptions, Entry, Failure, Float, GetOptions, Operation, Position,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::os::unix::net::UnixListener;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Barrier};
use std::thread::{JoinHandle, spawn};
use std::time::Duration;

#[derive(Deserialize, Serialize)]
struct Port {
    name: String,
    speed: Option<u8>,
}

fn application(agent: &Agent) -> Application {
    Application::new("box").socket(agent.path("applications.sock"))
}

/// An application with one connection, whose agent the test plays.
struct Played {
    agent: Socket,
    attach: Value,
    client: Client,
    thread: JoinHandle<Result<(), Failure>>,
    listener: UnixListener,
    _directory: tempfile::TempDir,
}

impl Played {
    fn start(application: Application) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        listener.set_nonblocking(true).unwrap();

        // With a subscription, offers and requests share the connection.
        let application = application.socket(path).commit(PORT, |_: Entry, _| Ok(()));
        let client = application.client();
        let thread = spawn(|| application.run());

        let mut agent = accept(&listener);
        let attach = agent.welcome();
        Self { agent, attach, client, thread, listener, _directory: directory }
    }

    /// Sends a request with one new port.
    fn ask(&mut self, phase: &str) -> Result<Value, Value> {
        let entries = json!([{ "path": "a", "after": { "name": "a" } }]);
        self.agent.request(phase, json!({ "changes": [{ "subscription": 0, "entries": entries }] }))
    }

    fn stop(self) {
        self.client.stop();
        assert_eq!(self.thread.join().unwrap(), Ok(()));
    }
}

fn accept(listener: &UnixListener) -> Socket {
    let (stream, _) = eventually("a connection", || listener.accept().ok());
    Socket::over(stream)
}

#[test]
#[ignore = "slow"]
fn a_start_fails_with_the_reason() {
    let agent = device::agent();
    let absent = application(&agent).socket(agent.path("absent")).start().err().unwrap();
    assert!(absent.message.starts_with("cannot reach the agent at /"), "{absent}");

    let wrong = application(&agent).state("/box:gone");
    let client = wrong.client();
    let refusal = wrong.run().unwrap_err();
    assert_eq!(refusal.message, "/box:gone is not the path of a data node");
    assert_eq!(client.get("running", PORT), Err(refusal));

    let first = application(&agent).state(LOAD).start().unwrap();
    assert_eq!(application(&agent).state(LOAD).run().unwrap_err().tag.unwrap(), "in-use");
    first.stop();
}

#[test]
fn typed_requests_report_what_has_happened() {
    let agent = device::agent();
    let (sender, commits) = channel();
    let ports = application(&agent).awaited().deadline(Duration::from_secs(60));
    let ports = ports.commit(PORT, |_: Entry<Port>, _| Ok(())).applied(move |transaction| {
        sender.send(transaction.parameters().first).unwrap();
        Ok(())
    });
    let ports = ports.start().unwrap();
    assert_eq!(commits.recv_timeout(TIMEOUT), Ok(true));
    let user = application(&agent).start().unwrap();

    let port = Port { name: "c".to_owned(), speed: Some(1) };
    let create = [Edit::new(Operation::Create, format!("{PORT}[name='c']"), Some(port))];
    let once = EditOptions { transaction: Some("once"), ..EditOptions::default() };
    for _ in 0..2 {
        user.edit_with(&create, &once).unwrap();
    }
    let refusal = user.edit_with(&create, &EditOptions::default()).unwrap_err();
    assert_eq!(refusal.tag.as_deref(), Some("data-exists"));
    assert!(!refusal.may_have_taken_effect());

    // The model allows this speed, but the type `Port` does not.
    let fast = [Edit::merge(format!("{PORT}[name='c']/speed"), 1000)];
    let outcome = user.edit_with(&fast, &EditOptions::default()).unwrap();
    assert_eq!(outcome.not_applied_by.as_deref(), Some("box"));

    let xpath = Some("/box:ports/port[speed > 100]");
    let options = GetOptions { xpath, defaults: true, ..GetOptions::default() };
    let data: Value = user.get_with(&options).unwrap().data;
    assert_eq!(data["box:ports"]["port"], json!([{ "name": "c", "speed": 1000, "mtu": 1500 }]));
    assert!(user.get_with::<Port>(&options).is_err());

    ports.stop();
    user.stop();
    assert_eq!(user.get("running", PORT), Err(Failure::new("the application has stopped")));
}

#[test]
#[ignore = "slow"]
fn a_function_reads_and_edits_while_a_long_change_arrives() {
    const NAME_BYTES: usize = 200;
    let agent = device::agent();
    let name = |number| json!({ "name": format!("{number:0NAME_BYTES$}") });
    let ports = (0..2 * READ_AHEAD_BYTES / NAME_BYTES).map(name).collect();
    let user = application(&agent).start().unwrap();
    user.edit(&[Edit::merge(PORT, ports).into()]).unwrap();
    user.stop();

    let application = application(&agent);
    let (sender, results) = channel();
    let mut once = Some(application.client());
    let application = application.commit(PORT, move |_: Entry<Port>, _| {
        if let Some(client) = once.take() {
            let speed = format!("{PORT}[name='b']/speed");
            client.edit(&[Edit::merge(&speed, json!(7)).into()])?;
            sender.send(client.get("running", &speed)?).unwrap();
        }
        Ok(())
    });
    let client = application.start().unwrap();
    assert_eq!(results.recv_timeout(TIMEOUT).unwrap()["box:ports"]["port"][0]["speed"], 7);
    client.stop();
}

#[test]
fn many_requests_do_not_keep_the_agent_from_reading_answers() {
    const REQUESTS: usize = 2 * OPEN_REQUESTS_MAX;
    static BEGUN: AtomicUsize = AtomicUsize::new(0);

    let agent = device::agent();
    let client = application(&agent)
        .commit(PORT, |_: Entry, _| Ok(()))
        .provide_with(LOAD, json!({ "deadline-ms": 20_000 }), |_| {
            // All requests should be on their way before the first answer.
            crate::support::eventually("all requests have begun", || {
                (BEGUN.load(Ordering::SeqCst) == REQUESTS).then_some(())
            });
            Ok(json!(3))
        })
        .start()
        .unwrap();

    let expected = Ok(json!({ "box:health": { "load": 3 } }));
    std::thread::scope(|threads| {
        for _ in 0..REQUESTS {
            threads.spawn(|| {
                BEGUN.fetch_add(1, Ordering::SeqCst);
                assert_eq!(client.get("operational", LOAD), expected);
            });
        }
    });
    client.stop();
}

#[test]
fn a_request_without_a_response_has_an_unknown_outcome_and_is_not_repeated() {
    let mut played = Played::start(Application::new("box"));
    let client = played.client.clone();
    let edit = spawn(move || client.edit(&[Edit::remove(PORT).into()]));
    played.agent.expect("edit");
    played.agent.stop_sending();
    assert!(edit.join().unwrap().unwrap_err().may_have_taken_effect());

    let client = played.client.clone();
    let adoption = spawn(move || client.adopt("n2"));
    played.agent = accept(&played.listener);
    played.agent.welcome();
    let request = played.agent.expect("state");
    assert_eq!(request["params"], json!({ "adopt": "n2" }));
    played.agent.answer(&request, json!({}));
    assert_eq!(adoption.join().unwrap(), Ok(()));
    played.stop();
}

#[test]
fn settings_and_edits_have_the_names_of_the_protocol() {
    let second = Duration::from_secs(1);
    let application = Application::new("box").after("fans").merge(second).linger(2 * second);
    let mut played = Played::start(application);
    let settings = ["after", "merge-ms", "linger-ms"].map(|name| &played.attach["params"][name]);
    assert_eq!(json!(settings), json!([["fans"], 1000, 2000]));

    let client = played.client.clone();
    let edit = Edit::merge("/b", json!(1)).at(Position::After("/a".to_owned()));
    let written = spawn(move || client.initialize(&[edit]));
    let request = played.agent.expect("initialize");
    assert_eq!(
        request["params"]["edits"],
        json!([{ "path": "/b", "op": "merge", "value": 1, "insert": "after", "point": "/a" }])
    );
    played.agent.answer(&request, json!({ "written": true }));
    assert_eq!(written.join().unwrap(), Ok(true));
    played.stop();
}

#[test]
fn a_float_that_is_not_finite_has_the_text_of_the_protocol() {
    let numbers = [-3.0103, f64::NAN, -f64::NAN, f64::INFINITY, f64::NEG_INFINITY];
    assert_eq!(json!(numbers.map(Float)), json!([-3.0103, "NaN", "NaN", "INF", "-INF"]));
    assert_eq!(quorate_client::typed::Decimal::<2>::from_f64(f64::NAN), None);
}

#[test]
fn a_stop_aborts_the_prepared_changes() {
    let (sender, aborted) = channel();
    let application = Application::new("box")
        .prepare(PORT, |_: Entry, _| Ok(()))
        .abort(PORT, move |entry: Entry<Port>| sender.send(entry.path).unwrap());
    let mut played = Played::start(application);
    played.ask("prepare").unwrap();

    played.stop();
    assert_eq!(aborted.try_iter().collect::<Vec<_>>(), ["a"]);
}

#[test]
#[ignore = "slow"]
fn an_answer_that_is_too_long_or_cancelled_becomes_an_error() {
    let long = || json!("x".repeat(LINE_BYTES_MAX));
    let application = Application::new("box")
        .amend(PORT, move |_: Entry, _| Ok(vec![Edit::merge(PORT, long())]))
        .provide(LOAD, move |_| Ok(long()))
        .provide_rows(SENSOR, json!({}), |_, rows| {
            loop {
                rows.add(&"x".repeat(1000))?;
            }
        });
    let mut played = Played::start(application);
    assert_eq!(played.ask("amend").unwrap_err()["data"]["tag"], "too-big");
    let error = played.agent.request("read", json!({ "path": LOAD })).unwrap_err();
    assert_eq!(error["message"], "the message has more than 4194304 bytes");

    let id = played.agent.send_request("read", json!({ "path": SENSOR }));
    played.agent.expect("part");
    played.agent.send(json!({ "method": "cancel", "params": { "question": id } }));
    assert_eq!(played.agent.response(id).unwrap_err()["message"], "the request was cancelled");
    played.stop();
}

#[test]
fn the_threads_for_functions_have_a_limit() {
    let barrier = Arc::new(Barrier::new(THREADS_MAX + 1));
    let release = Arc::clone(&barrier);
    let mut played = Played::start(Application::new("box").provide(LOAD, move |_| {
        barrier.wait();
        Ok(json!(1))
    }));

    for _ in 0..THREADS_MAX {
        played.agent.send_request("read", json!({ "path": LOAD }));
    }
    let error = played.agent.request("read", json!({ "path": LOAD })).unwrap_err();
    assert!(error["message"].as_str().unwrap().ends_with("too many of them are running"));

    release.wait();
    played.stop();
}

#[test]
fn a_connection_keeps_the_messages_that_come_during_a_request() {
    let agent = device::agent();
    let attach = Attach {
        subscriptions: vec![PORT.into()],
        phases: [Phase::Validate, Phase::Commit].into(),
        states: vec![LOAD.to_owned()],
        ..Attach::new("box")
    };
    let mut connection = Connection::attach(&agent.path("applications.sock"), &attach).unwrap();
    let push_until_input = |connection: &mut Connection| {
        eventually("a message", || {
            connection.push(&[Edit::replace(LOAD, 3)]).unwrap();
            connection.has_input().then_some(())
        });
    };

    push_until_input(&mut connection);
    let refusal = connection.push(&[Edit::replace("/box:health/sample", 300)]).unwrap_err();
    assert_eq!(refusal.tag(), Some("invalid-value"));
    has(&get(&mut agent.session(), "health"), "health{load=3}", None);

    let Message::Change(part) = connection.receive().unwrap() else { panic!("not a change") };
    assert!(part.params.first && part.is_last);
    assert_eq!(part.params.changes[0].entries::<Entry<Port>>().unwrap().len(), 2);
    connection.writer().answer(part.id, &Answer::Done).unwrap();
    push_until_input(&mut connection);
    assert!(matches!(connection.receive(), Ok(Message::Voting)));
}

#[test]
fn a_value_that_does_not_fit_its_type_is_named() {
    let agent = device::agent();
    let ports = application(&agent).validate(PORT, |_: Entry<Port>, _| Ok(())).start().unwrap();
    let user = application(&agent).start().unwrap();

    // Changes pass until the application votes.
    let leaf = format!("{PORT}[name='c']/speed");
    let mut speed = 1000;
    let refusal = crate::support::eventually("a vote", || {
        speed += 1;
        user.edit_with(&[Edit::merge(&leaf, speed)], &EditOptions::default()).err()
    });
    assert!(refusal.message.contains(&format!("{leaf} does not fit")), "{refusal}");

    ports.stop();
    user.stop();
}

mod long {
    #[test]
    #[ignore = "waits for a minute"]
    fn start_gives_up_if_the_agent_hangs() {
        let agent = super::device::agent();
        agent.signal(rustix::process::Signal::STOP);

        let failure = super::application(&agent).start().err().unwrap();
        assert!(failure.message.contains("timed out"), "{failure}");
    }
}
