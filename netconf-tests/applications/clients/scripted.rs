//! Plays the agent, to show the libraries sequences that a real agent produces only by chance.

use super::program::{Language, Program};
use crate::support::eventually;
use crate::support::wire::TIMEOUT;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;

/// The agent's side of the connections of one probe.
struct Script {
    probe: Program,
    listener: UnixListener,
    connection: Option<BufReader<UnixStream>>,
    _directory: tempfile::TempDir,
}

impl Script {
    /// Starts the probe before its socket exists.
    fn start(command: Command) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("socket");
        let probe = Program::start(command, &socket);
        let listener = UnixListener::bind(socket).unwrap();
        listener.set_nonblocking(true).unwrap();
        let mut script = Self { probe, listener, connection: None, _directory: directory };
        script.reconnect();
        script
    }

    /// Closes the connection, and returns the `attach` of the next one.
    fn accept(&mut self) -> Value {
        self.connection = None;
        let (socket, _) = eventually("a connection", || self.listener.accept().ok());
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        self.connection = Some(BufReader::new(socket));
        self.receive()
    }

    fn reconnect(&mut self) {
        let attach = self.accept();
        let parameters = &attach["params"];
        assert_eq!(
            (&parameters["priority"], &parameters["deadline-ms"]),
            (&json!(3), &json!(20_000))
        );
        self.send(&json!({"id": attach["id"], "result": {"protocol": 3}}));
        let push = self.receive();
        assert_eq!(push["method"], "state");
        self.send(&json!({"id": push["id"], "result": {}}));
    }

    fn send(&mut self, message: &Value) {
        let socket = self.connection.as_mut().unwrap().get_mut();
        socket.write_all(format!("{message}\n").as_bytes()).unwrap();
    }

    #[track_caller]
    fn receive(&mut self) -> Value {
        let mut line = String::new();
        let read = self.connection.as_mut().unwrap().read_line(&mut line);
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("{read:?} {}", self.probe.errors()))
    }

    /// Sends a part with one new route, given as "ID=DESCRIPTION" or "PREVIOUS<ID=DESCRIPTION".
    fn part(&mut self, id: u64, method: &str, route: &str, parameters: &Value) {
        let (previous, route) = route
            .split_once('<')
            .map_or((None, route), |(previous, route)| (Some(previous), route));
        let (key, description) = route.split_once('=').unwrap();
        let mut entry = json!({"path": key, "after": {"id": key, "description": description}});
        if let Some(previous) = previous {
            entry["previous"] = json!(Some(previous).filter(|it| !it.is_empty()));
        }
        let mut parameters = parameters.clone();
        parameters["request"] = json!(id);
        parameters["method"] = json!(method);
        parameters["changes"] = json!([{"subscription": 0, "entries": [entry]}]);
        self.send(&json!({"method": "part", "params": parameters}));
    }

    /// Sends a request with one part for each route. Returns the code of its error, or 0.
    #[track_caller]
    fn ask(&mut self, id: u64, method: &str, routes: &str, parameters: &Value) -> i64 {
        routes.split_whitespace().for_each(|route| self.part(id, method, route, parameters));
        self.send(&json!({"id": id, "method": method, "params": parameters}));
        let response = self.receive();
        assert_eq!(response["id"], id);
        response["error"]["code"].as_i64().unwrap_or(0)
    }

    fn notify(&mut self, method: &str, question: u64) {
        self.send(&json!({"method": method, "params": {"question": question}}));
    }
}

fn check(steps: impl Fn(&mut Script)) {
    for language in Language::ALL {
        eprintln!("{language:?}");
        steps(&mut Script::start(language.probe()));
    }
}

#[test]
fn a_repeated_whole_content_becomes_the_differences() {
    let first = json!({"first": true});
    check(|script| {
        assert_eq!(script.ask(1, "commit", "1=a 2=b 3=fail 4=d", &first), 2);
        script.probe.prints(&["commit 1 - a", "commit 2 - b", "commit 4 - d", "whole"]);
        script.reconnect();
        assert_eq!(script.ask(1, "commit", "1=a 2=x 3=fail 5=e", &first), 0);
        script.probe.prints(&["commit 4 d -", "commit 2 b x", "commit 3 - fail", "commit 5 - e"]);
        assert_eq!(script.ask(2, "commit", "2=x 3=fail 5=e", &first), 0);
        script.probe.prints(&["whole", "commit 1 a -", "whole"]);
    });
}

#[test]
fn an_entry_is_applied_again_after_a_failure_even_if_it_has_its_old_value() {
    let first = json!({"first": true});
    check(|script| {
        for (id, route, code) in [(1, "1=a", 0), (2, "1=fail", 2), (3, "1=a", 0), (4, "1=a", 0)] {
            assert_eq!(script.ask(id, "commit", route, &first), code);
        }
        script.probe.prints(&["commit 1 - a", "whole", "whole", "commit 1 a a", "whole", "whole"]);
    });
}

#[test]
fn after_a_failure_the_version_before_is_the_last_applied_one() {
    let route = |id, description| json!({"id": id, "description": description});
    let entry = |id| json!({"path": id, "before": route(id, "broken"), "after": route(id, "c")});
    let repair = json!({"changes": [{"subscription": 0, "entries": [entry("1"), entry("2")]}]});
    check(|script| {
        assert_eq!(script.ask(1, "commit", "1=a", &json!({})), 0);
        assert_eq!(script.ask(2, "commit", "1=broken 2=broken", &json!({})), 1);
        assert_eq!(script.ask(3, "commit", "", &repair), 0);
        script.probe.prints(&["commit 1 - a", "commit 1 a c", "commit 2 - c"]);
    });
}

#[test]
fn a_failed_entry_comes_again_only_with_a_repair() {
    let (none, first) = (json!({}), json!({"first": true}));
    check(|script| {
        assert_eq!(script.ask(1, "commit", "1=fail", &none), 2);
        assert_eq!(script.ask(2, "commit", "2=broken", &none), 1);
        assert_eq!(script.ask(3, "commit", "3=a", &none), 0);
        assert_eq!(script.ask(4, "commit", "1=fail 3=a", &first), 0);
        assert_eq!(script.ask(5, "commit", "4=a", &none), 0);
        script.probe.prints(&["commit 3 - a", "commit 1 - fail", "whole", "commit 4 - a"]);
    });
}

#[test]
fn revisions_are_applied_although_the_agent_has_stopped_reading() {
    check(|script| {
        script.connection.as_ref().unwrap().get_ref().shutdown(Shutdown::Read).unwrap();
        for id in 1..=2 {
            script.part(id, "commit", &format!("{id}=a"), &json!({}));
            script.send(&json!({"id": id, "method": "commit", "params": {}}));
        }
        script.probe.prints(&["commit 1 - a", "commit 2 - a"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_request_that_would_end_the_connection_is_not_sent() {
    check(|script| assert_eq!(script.ask(77, "prepare", "1=big", &json!({})), 2));
}

#[test]
fn every_prepared_entry_is_committed_or_aborted_once() {
    let none = json!({});
    check(|script| {
        assert_eq!(script.ask(1, "prepare", "1=a 2=b 3=refuse 4=d", &none), 1);
        script.probe.prints(&["prepare 1 - a", "prepare 2 - b", "abort 2 - b", "abort 1 - a"]);
        for id in 2..=6 {
            assert_eq!(script.ask(id, "prepare", &format!("{id}=a"), &none), 0);
            script.probe.prints(&[&format!("prepare {id} - a")]);
        }
        script.notify("abort", 3);
        script.notify("committed", 4);
        assert_eq!(script.ask(7, "commit", "2=a", &json!({"question": 2})), 0);
        script.part(8, "prepare", "8=a", &none);
        script.probe.prints(&["abort 3 - a", "commit 2 - a", "prepare 8 - a"]);
        script.reconnect();
        assert_eq!(script.ask(1, "commit", "", &json!({"first": true})), 0);
        script.probe.prints(&[
            "abort 8 - a",
            "abort 6 - a",
            "abort 5 - a",
            "commit 2 a -",
            "whole",
        ]);
    });
}

#[test]
fn a_name_in_use_is_tried_again_and_an_unknown_method_is_reported() {
    check(|script| {
        let attach = script.accept();
        let error = json!({"code": 3, "message": "in use", "data": {"tag": "in-use"}});
        script.send(&json!({"id": attach["id"], "error": error}));
        script.reconnect();
        assert_eq!(script.ask(1, "dance", "", &json!({})), -32601);
    });
}

#[test]
fn an_agent_with_an_older_protocol_is_refused() {
    for language in Language::ALL {
        let mut script = Script::start(language.probe());
        let attach = script.accept();
        script.send(&json!({"id": attach["id"], "result": {"protocol": 2}}));
        eventually("the reason", || script.probe.errors().find("the agent is too old"));
    }
}

#[test]
fn a_stuck_provider_in_python_or_rust_does_not_delay_a_vote() {
    for language in [Language::Python, Language::Rust] {
        let mut command = language.probe();
        command.env("STUCK", "yes");
        let mut script = Script::start(command);
        script.send(
            &json!({"id": 1, "method": "read", "params": {"path": "/bench-device:ports/port"}}),
        );
        assert_eq!(script.ask(2, "prepare", "1=refuse", &json!({})), 1);
    }
}

#[test]
#[ignore = "slow"]
fn entries_that_have_moved_during_a_disconnection_come_again() {
    check(|script| {
        for (routes, expected) in [
            ("<1=a 1<2=b 2<3=c", &["commit 1 - a", "commit 2 - b", "commit 3 - c"][..]),
            ("<1=a 1<2=b 2<3=c", &[]),
            ("<2=b 2<3=c 3<1=a", &["commit 1 a a"]),
        ] {
            script.reconnect();
            assert_eq!(script.ask(1, "commit", routes, &json!({"first": true})), 0);
            script.probe.prints(&[expected, &["whole"]].concat());
        }
    });
}
