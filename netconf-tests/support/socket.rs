//! An application that a test drives by hand, message by message.

use super::agent::{Agent, program};
use super::eventually;
use super::wire::TIMEOUT;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::process::Command;

/// A connection to the socket for applications.
pub(crate) struct Socket {
    reader: BufReader<UnixStream>,
    last_id: u64,
    /// Messages that arrived while the test waited for a response.
    early: VecDeque<Value>,
}

impl Socket {
    /// Connects, as soon as the socket is open.
    #[track_caller]
    pub(crate) fn connect(agent: &Agent) -> Self {
        let path = agent.path("applications.sock");
        Self::over(eventually("the socket opens", || UnixStream::connect(&path).ok()))
    }

    /// Uses a connected stream.
    pub(crate) fn over(stream: UnixStream) -> Self {
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self { reader: BufReader::new(stream), last_id: 0, early: VecDeque::new() }
    }

    /// Connects and attaches, as soon as the name is free. `params` needs no protocol and no name.
    #[track_caller]
    pub(crate) fn attach(agent: &Agent, name: &str, params: Value) -> Self {
        let mut socket = Self::connect(agent);
        eventually("the name is free", || match socket.try_attach(name, params.clone()) {
            Ok(_) => Some(()),
            Err(error) if error["data"]["tag"] == "in-use" => None,
            Err(error) => panic!("{error}"),
        });
        socket
    }

    /// Sends `attach`, and returns its result or its error. The thread that waits for an ok usually also
    /// answers the `commit`, so only `"wait": null` stands for the default of the agent.
    #[track_caller]
    pub(crate) fn try_attach(&mut self, name: &str, mut params: Value) -> Result<Value, Value> {
        params["application"] = json!(name);
        if params["protocol"].is_null() {
            params["protocol"] = json!(1);
        }
        if params.get("wait").is_none() {
            params["wait"] = json!(false);
        }
        self.request("attach", params)
    }

    /// Sends bytes. Returns false if the connection is closed.
    pub(crate) fn send_bytes(&mut self, bytes: &[u8]) -> bool {
        self.reader.get_mut().write_all(bytes).is_ok()
    }

    /// Sends a message, which needs no `jsonrpc`.
    #[track_caller]
    pub(crate) fn send(&mut self, mut message: Value) {
        message["jsonrpc"] = json!("2.0");
        assert!(self.send_bytes(format!("{message}\n").as_bytes()), "the connection is closed");
    }

    /// Sends a request without waiting for its response. Returns its id.
    #[track_caller]
    pub(crate) fn send_request(&mut self, method: &str, params: Value) -> u64 {
        self.last_id += 1;
        self.send(json!({ "id": self.last_id, "method": method, "params": params }));
        self.last_id
    }

    /// Sends a request, and returns its result or its error.
    #[track_caller]
    pub(crate) fn request(&mut self, method: &str, params: Value) -> Result<Value, Value> {
        let id = self.send_request(method, params);
        self.response(id)
    }

    /// Returns the result or the error of a request.
    #[track_caller]
    pub(crate) fn response(&mut self, id: u64) -> Result<Value, Value> {
        let is_it = |message: &Value| message["id"] == id && message["method"].is_null();
        while !self.early.iter().any(is_it) {
            let message = self.read().expect("the connection is closed");
            self.early.push_back(message);
        }
        let mut response = self.early.remove(self.early.iter().position(is_it).unwrap()).unwrap();
        if response["error"].is_null() {
            Ok(response["result"].take())
        } else {
            Err(response["error"].take())
        }
    }

    /// Returns the next message, or `None` at the end of the connection.
    #[track_caller]
    pub(crate) fn next(&mut self) -> Option<Value> {
        self.early.pop_front().or_else(|| self.read())
    }

    /// Returns the next message, which must have this method.
    #[track_caller]
    pub(crate) fn expect(&mut self, method: &str) -> Value {
        let message = self.next().expect("the connection is closed");
        assert_eq!(message["method"], method, "{message}");
        message
    }

    /// Does the same, and answers the request with an empty result.
    #[track_caller]
    pub(crate) fn accept(&mut self, method: &str) -> Value {
        let request = self.expect(method);
        self.answer(&request, json!({}));
        request
    }

    /// Plays the agent: accepts an `attach`, and returns it.
    #[track_caller]
    pub(crate) fn welcome(&mut self) -> Value {
        let attach = self.expect("attach");
        self.answer(&attach, json!({ "protocol": 3 }));
        attach
    }

    /// Answers a request of the agent with a result.
    #[track_caller]
    pub(crate) fn answer(&mut self, request: &Value, result: Value) {
        self.send(json!({ "id": request["id"], "result": result }));
    }

    /// Answers a request of the agent with an error.
    #[track_caller]
    pub(crate) fn fail(&mut self, request: &Value, error: Value) {
        self.send(json!({ "id": request["id"], "error": error }));
    }

    /// Waits until the agent has read everything that was sent. Returns its messages up to then.
    #[track_caller]
    pub(crate) fn catch_up(&mut self) -> Vec<Value> {
        self.request("nothing", json!({})).unwrap_err();
        self.early.drain(..).collect()
    }

    /// Waits until a message has begun to arrive, and leaves it unread.
    #[track_caller]
    pub(crate) fn await_bytes(&mut self) {
        assert!(!self.reader.fill_buf().unwrap().is_empty(), "the connection is closed");
    }

    /// Lets `next` wait for as long as the connection lasts.
    pub(crate) fn wait_without_limit(&self) {
        self.reader.get_ref().set_read_timeout(None).unwrap();
    }

    /// Stops sending, and still reads.
    pub(crate) fn stop_sending(&self) {
        self.reader.get_ref().shutdown(std::net::Shutdown::Write).unwrap();
    }

    #[track_caller]
    fn read(&mut self) -> Option<Value> {
        let mut line = String::new();
        match self.reader.read_line(&mut line) {
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => None,
            Err(error) => panic!("no message from the agent: {error}"),
            Ok(_) if !line.ends_with('\n') => None,
            Ok(_) => Some(serde_json::from_str(&line).expect(&line)),
        }
    }
}

/// Runs a command of `quorate` at the local socket. Returns its exit status and its output.
pub(crate) fn command(agent: &Agent, words: &[&str]) -> (i32, String) {
    let output = Command::new(program()).args(words).arg("--socket").arg(agent.socket()).output();
    let output = output.unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

/// Waits until `quorate applications --json` shows an application with this value, and returns it.
#[track_caller]
pub(crate) fn await_listed(agent: &Agent, name: &str, member: &str, value: Value) -> Value {
    eventually(&format!("{name} has the {member} {value}"), || {
        let all: Vec<Value> =
            serde_json::from_str(&command(agent, &["applications", "--json"]).1).ok()?;
        all.into_iter().find(|it| it["name"] == name && it[member] == value)
    })
}

/// Returns the name of the account that runs the tests.
pub(crate) fn account() -> String {
    let output = Command::new("id").arg("-un").output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}
