//! Progress, cancellation and ordered providers in each library. The tests play the agent.

use super::program::{Language, Program};
use crate::support::eventually;
use crate::support::socket::Socket;
use quorate_client::limits::{LINE_BYTES_MAX, READ_AHEAD_BYTES};
use serde_json::{Value, json};
use std::os::unix::net::UnixListener;

const ROWS: &str = "/slow:rows/row";

/// The ways in which an operation of the program waits for its cancellation.
const WAYS: [&str; 3] = ["ask", "sleep", "child"];

/// The agent's side of the connections of the program `slow`.
struct Played {
    program: Program,
    agent: Socket,
    listener: UnixListener,
}

impl Played {
    /// Sends a call, and returns its id.
    fn call(&mut self, how: &str) -> u64 {
        let params = json!({ "operation": "/slow:work", "input": { "how": how } });
        self.agent.send_request("call", params)
    }

    /// Does the same, and waits for its first text.
    #[track_caller]
    fn begin(&mut self, how: &str) -> u64 {
        let id = self.call(how);
        let expected = json!({ "question": id, "text": format!("{how} ü\n") });
        assert_eq!(self.agent.expect("progress")["params"], expected);
        id
    }

    /// Cancels a running call, and checks that its answer comes without further text.
    #[track_caller]
    fn cancel(&mut self, id: u64) {
        self.send_cancel(id);
        let answer = self.agent.next().unwrap();
        assert_eq!(answer["id"], id, "{answer}");
        assert_eq!(answer["result"]["output"]["outcome"], "cancelled", "{answer}");
    }

    fn send_cancel(&mut self, id: u64) {
        self.agent.send(json!({ "method": "cancel", "params": { "question": id } }));
    }

    fn commit(&mut self, text: &str) -> u64 {
        let entries = json!([{ "path": "a", "after": { "text": text } }]);
        let params = json!({ "changes": [{ "subscription": 0, "entries": entries }] });
        self.agent.send_request("commit", params)
    }

    /// Returns the keys of the rows that a read gets, in its parts and its answer.
    fn read(&mut self, mut params: Value) -> Vec<u64> {
        params["path"] = json!(ROWS);
        self.agent.send_request("read", params);

        let mut ids = Vec::new();
        loop {
            let message = self.agent.next().unwrap();
            let is_part = message["method"] == "part";
            let data = &message[if is_part { "params" } else { "result" }]["data"];
            let rows = data.as_array().unwrap_or_else(|| panic!("{message}"));
            ids.extend(rows.iter().map(|row| row["id"].as_u64().unwrap()));
            if !is_part {
                return ids;
            }
        }
    }
}

fn accept(listener: &UnixListener) -> Socket {
    let (stream, _) = eventually("a connection", || listener.accept().ok());
    let mut agent = Socket::over(stream);
    let attach = agent.welcome();
    assert_eq!(attach["params"]["providers"], json!([{ "path": ROWS, "ordered": true }]));
    agent
}

fn check(languages: &[Language], steps: impl Fn(&mut Played)) {
    for language in languages {
        eprintln!("{language:?}");
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        listener.set_nonblocking(true).unwrap();

        let program = Program::start(language.slow(), &path);
        let agent = accept(&listener);
        steps(&mut Played { program, agent, listener });
    }
}

#[test]
fn a_text_longer_than_a_message_arrives_whole_before_the_answer() {
    check(&Language::ALL, |played| {
        let id = played.begin("talk");
        let mut text = String::new();
        while !text.ends_with("end\n") {
            let progress = played.agent.expect("progress");
            assert_eq!(progress["params"]["question"], id);
            assert!(progress.to_string().len() < LINE_BYTES_MAX);
            text += progress["params"]["text"].as_str().unwrap();
        }

        assert!(text == "€".repeat(2_000_000) + "end\n");
        assert_eq!(played.agent.response(id), Ok(json!({ "output": { "outcome": "done" } })));
    });
}

#[test]
fn a_cancellation_ends_a_loop_a_sleep_and_a_silent_child() {
    check(&Language::ALL, |played| {
        for how in WAYS {
            let id = played.begin(how);
            played.cancel(id);
        }
    });
}

#[test]
fn a_lost_connection_is_a_cancellation() {
    check(&Language::ALL, |played| {
        for how in WAYS {
            played.begin(how);
            played.agent.stop_sending();
            played.program.prints(&[&format!("{how} cancelled")]);
            played.agent = accept(&played.listener);
        }
    });
}

#[test]
fn the_cancellation_of_another_request_ends_no_call() {
    check(&Language::ALL, |played| {
        let id = played.begin("sleep");
        played.send_cancel(id + 100);
        assert_eq!(played.read(json!({ "limit": 1 })), [0]);
        played.cancel(id);
    });
}

#[test]
fn a_hung_commit_in_python_or_rust_does_not_delay_a_cancellation() {
    check(&[Language::Python, Language::Rust], |played| {
        let ids = WAYS.map(|how| played.begin(how));
        played.commit("");
        played.program.prints(&["commit"]);
        for _ in 0..3 {
            played.commit(&"x".repeat(READ_AHEAD_BYTES));
        }

        for id in ids {
            played.cancel(id);
        }
    });
}

#[test]
fn a_waiting_operation_in_c_lets_changes_pass_and_postpones_other_operations() {
    check(&[Language::C], |played| {
        let first = played.begin("sleep");
        let dropped = played.call("ask");
        let last = played.call("child");
        let commit = played.commit("");
        assert_eq!(played.agent.response(commit), Ok(json!({})));

        played.send_cancel(dropped);
        let error = played.agent.response(dropped).unwrap_err();
        assert_eq!(error["message"], "the request was cancelled");

        played.cancel(first);
        assert_eq!(played.agent.expect("progress")["params"]["question"], last);
        played.cancel(last);
        played.program.prints(&["commit", "sleep cancelled", "child cancelled"]);
    });
}

#[test]
fn only_256_operations_in_c_wait_for_another_one() {
    check(&[Language::C], |played| {
        let first = played.begin("sleep");
        for _ in 0..256 {
            played.call("sleep");
        }

        let excess = played.call("sleep");
        let error = played.agent.response(excess).unwrap_err();
        assert_eq!(error["message"], "too many operations wait for the application");
        played.cancel(first);
    });
}

#[test]
fn an_ordered_provider_begins_after_the_keys_and_is_stopped_at_the_limit() {
    check(&Language::ALL, |played| {
        for (params, expected) in [
            (json!({}), 0..5),
            (json!({ "after": { "id": 2 } }), 3..5),
            (json!({ "limit": 0 }), 0..0),
            (json!({ "limit": 2 }), 0..2),
            (json!({ "limit": 3, "after": { "id": 7 } }), 8..11),
            (json!({ "limit": 30_000 }), 0..30_000),
        ] {
            assert_eq!(played.read(params), expected.collect::<Vec<u64>>());
        }
    });
}

#[test]
fn an_operation_in_c_answers_later_while_others_run() {
    check(&[Language::C], |played| {
        let [first, second] = [(); 2].map(|()| played.begin("later"));
        assert_eq!(played.read(json!({})), [0, 1, 2, 3, 4]);
        played.cancel(first);

        played.call("finish");
        let answer = played.agent.next().unwrap();
        assert_eq!(
            (&answer["id"], &answer["result"]["output"]["outcome"]),
            (&json!(second), &json!("done"))
        );
        played.program.prints(&["later cancelled", "later done", "finish done"]);

        played.agent.expect("progress");
        played.agent.expect("progress");
        played.agent.next().unwrap();
        played.begin("later");
        played.agent.stop_sending();
        played.program.prints(&["later cancelled"]);
    });
}
