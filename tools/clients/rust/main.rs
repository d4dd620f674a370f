//! An application of Quorate in Rust, with only serde_json: `cargo run --example application`.
//!
//! It refuses to disable eth0, applies all other changes of interfaces, and provides their state.
#![allow(
    clippy::print_stdout,
    clippy::indexing_slicing,
    clippy::disallowed_methods,
    reason = "it prints and sleeps, and the index of a JSON value returns null instead of a panic"
)]

use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

/// Stands for the hardware. It has the status of each port.
type Ports = BTreeMap<String, &'static str>;

/// The results of the parts of a long request.
#[derive(Default)]
struct Change {
    is_refused: bool,
    seen: BTreeSet<String>,
}

impl Change {
    fn add(&mut self, phase: &Value, entry: &Value, ports: &mut Ports) {
        let (before, after) = (&entry["before"], &entry["after"]);
        if phase != "commit" {
            self.is_refused |= after["name"] == "eth0" && after["enabled"] == false;
        } else if let Some(name) = after["name"].as_str() {
            let status = if after["enabled"] == true { "up" } else { "down" };
            self.seen.insert(name.to_owned());
            if ports.insert(name.to_owned(), status) != Some(status) {
                println!("{name} {status}");
            }
        } else if let Some(name) = before["name"].as_str() {
            ports.remove(name);
            println!("{name} removed");
        }
    }

    /// Returns "result" or "error" with its value.
    fn finish(self, parameters: &Value, ports: &mut Ports) -> (&'static str, Value) {
        if self.is_refused {
            let message = "eth0 carries the management connection and must stay enabled";
            return ("error", json!({"code": 1, "message": message}));
        }
        // The whole content does not mention the entries that were deleted while we were away.
        if parameters["first"] == true {
            for name in ports.keys().filter(|name| !self.seen.contains(*name)) {
                println!("{name} removed");
            }
            ports.retain(|name, _| self.seen.contains(name));
        }
        ("result", json!({}))
    }
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Answers the agent until the connection ends. Returns the reason if it refuses this application.
fn serve(path: &str, ports: &mut Ports) -> io::Result<String> {
    let socket = UnixStream::connect(path)?;
    let send = |message: Value| (&socket).write_all(format!("{message}\n").as_bytes());
    send(json!({"jsonrpc": "2.0", "id": 1, "method": "attach", "params": {
        "protocol": 1, "application": "interfaces", "phases": ["prepare", "commit"],
        "subscriptions": [{"path": "/ietf-interfaces:interfaces/interface"}],
        "providers": [{"path": "/ietf-interfaces:interfaces-state/interface"}],
    }}))?;
    let mut change = Change::default();
    for line in BufReader::new(&socket).lines() {
        let message: Value = serde_json::from_str(&line?)?;
        if let Some(reason) = message["error"]["message"].as_str() {
            return Ok(reason.to_owned());
        }
        let (method, parameters) = (&message["method"], &message["params"]);
        let phase = if method == "part" { &parameters["method"] } else { method };
        for entry in elements(&parameters["changes"]).flat_map(|one| elements(&one["entries"])) {
            change.add(phase, entry, ports);
        }
        let (Some(method), Some(id)) = (method.as_str(), message.get("id")) else { continue };
        let (member, value) = match method {
            "prepare" | "commit" => std::mem::take(&mut change).finish(parameters, ports),
            "read" => {
                let row = |(name, status)| json!({"name": name, "oper-status": status});
                ("result", json!({"data": ports.iter().map(row).collect::<Value>()}))
            }
            _ => ("error", json!({"code": -32601, "message": "unknown method"})),
        };
        send(json!({"jsonrpc": "2.0", "id": id, member: value}))?;
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}

pub(crate) fn main() -> Result<(), String> {
    let path = std::env::var("QUORATE_SOCKET");
    let path = path.as_deref().unwrap_or("/run/quorate/applications.sock");
    let mut ports = Ports::new();
    loop {
        match serve(path, &mut ports) {
            Ok(reason) => return Err(format!("the agent refused this application: {reason}")),
            Err(_) => std::thread::sleep(std::time::Duration::from_millis(250)),
        }
    }
}
