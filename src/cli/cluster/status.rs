//! `quorate cluster status`: shows the leader, the progress of all members, and advice.

use super::state;
use crate::cli::client::NetconfClient;
use crate::cli::shell::run_script;
use crate::status::text::{exit_status, page};
use quorate_protocols::shell::output::alarms::DeviceAlarms;
use std::path::Path;

const MONITORING: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring";

/// Returns the state as a page of text or as JSON, and the exit status.
pub(super) fn text(
    client: &mut NetconfClient,
    socket: &Path,
    json: bool,
) -> anyhow::Result<(String, u8)> {
    let state = state::status(client)?;
    let state = state.with_device(device_alarms(client, socket).unwrap_or_default());

    let text = if json { serde_json::to_string_pretty(&state)? + "\n" } else { page(&state) };
    Ok((text, exit_status(&state)))
}

/// Returns the alarms of the device, if it has the module for them. The agent collects them from all
/// members.
fn device_alarms(client: &mut NetconfClient, socket: &Path) -> Option<DeviceAlarms> {
    let reply = client.request(|writer| {
        writer.start("get").start("filter").start("netconf-state").default_namespace(MONITORING);
        writer.start("schemas").start("schema").leaf("identifier", "ietf-alarms");
        writer.end("schema").end("schemas").end("netconf-state").end("filter").end("get");
    });
    reply.ok()?.child("data")?.child("netconf-state")?.child("schemas")?.child("schema")?;

    let mut json = Vec::new();
    let end = run_script(socket, "show cluster | display json".to_owned(), "", &mut json);
    let alarms = end.ok().and_then(|_| serde_json::from_slice(&json).ok());
    Some(alarms.unwrap_or_else(DeviceAlarms::unknown))
}
