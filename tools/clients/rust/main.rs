//! An application of Quorate in Rust: `cargo run --example application`.
//!
//! It refuses to disable eth0, applies all other changes of interfaces, and provides their state.
#![allow(clippy::print_stdout, reason = "it prints instead of driving hardware")]

use quorate_client::{Application, Entry, Failure, Transaction};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

const INTERFACE: &str = "/ietf-interfaces:interfaces/interface";

/// Stands for the hardware. It has the status of each port.
static PORTS: Mutex<BTreeMap<String, &str>> = Mutex::new(BTreeMap::new());

#[derive(Deserialize)]
struct Interface {
    name: String,
    enabled: bool,
}

fn check(entry: Entry<Interface>, _: &Transaction<'_>) -> Result<(), Failure> {
    if entry.after.is_some_and(|after| after.name == "eth0" && !after.enabled) {
        return Err(Failure::new("eth0 carries the management connection and must stay enabled"));
    }
    Ok(())
}

fn apply(entry: Entry<Interface>, _: &Transaction<'_>) -> Result<(), Failure> {
    let mut ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);

    if let Some(Interface { name, enabled }) = entry.after {
        let status = if enabled { "up" } else { "down" };
        if ports.insert(name.clone(), status) != Some(status) {
            println!("{name} {status}");
        }
    } else if let Some(Interface { name, .. }) = entry.before {
        ports.remove(&name);
        println!("{name} removed");
    }
    Ok(())
}

fn state(_request: &Value) -> Result<Value, Failure> {
    let ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    Ok(ports.iter().map(|(name, status)| json!({ "name": name, "oper-status": status })).collect())
}

pub(crate) fn main() -> Result<(), String> {
    // The library logs why it waits for the agent.
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();

    Application::new("interfaces")
        .validate(INTERFACE, check)
        .commit(INTERFACE, apply)
        .provide("/ietf-interfaces:interfaces-state/interface", state)
        .run()
        .map_err(|reason| format!("the agent refused this application: {reason}"))
}
