//! `quorate cluster finish-upgrade` and `switch-models`.

use super::recovery::wait_for;
use super::{call, state};
use crate::cli::client::NetconfClient;
use crate::runtime::progress_line;
use crate::status::element::XmlElement;
use quorate_cluster::level::KNOWN_VALIDATORS;
use quorate_model::state::alarms::VALIDATOR_MISSING;
use std::path::Path;
use std::time::Duration;

const VALIDATORS_PAUSE: Duration = Duration::from_secs(1);
const SWITCHED: &str = "The cluster uses the new YANG modules.";
const NOT_SWITCHED: &str =
    "the cluster has not switched to the new YANG modules yet: see `quorate cluster status`";

fn value(client: &mut NetconfClient, leaf: &str) -> anyhow::Result<String> {
    Ok(state::read(client, leaf)?
        .and_then(|it| Some(it.value(leaf)?.to_owned()))
        .unwrap_or_else(|| "unknown".to_owned()))
}

/// Raises the feature level. If members offer new models, also switches to these.
pub(super) fn finish(client: &mut NetconfClient, socket: &Path) -> anyhow::Result<String> {
    let level = value(client, "feature-level")?;
    let mut text = raise_and_switch(client, socket)?;

    // The members enter their validators into the log after the raise.
    if level.parse().is_ok_and(|level: u32| level < KNOWN_VALIDATORS.0) {
        #[expect(clippy::disallowed_methods, reason = "a command has nothing else to do")]
        std::thread::sleep(VALIDATORS_PAUSE);
        text.extend(missing_validators(socket).unwrap_or_default());
    }
    Ok(text)
}

/// Returns a paragraph for each validator whose absence stops changes.
fn missing_validators(socket: &Path) -> anyhow::Result<Vec<String>> {
    let state = state::read(&mut NetconfClient::connect(socket)?, "alarm")?;
    let alarms = state.iter().flat_map(|state| state.all("alarm"));
    let missing = alarms.filter(|alarm| alarm.value("id") == Some(VALIDATOR_MISSING));
    let paragraph = |alarm: &XmlElement| {
        Some(format!("\n{}\n{}", alarm.value("cause")?, alarm.value("remedy")?))
    };
    Ok(missing.filter_map(paragraph).collect())
}

fn raise_and_switch(client: &mut NetconfClient, socket: &Path) -> anyhow::Result<String> {
    progress_line::step("Finishing the upgrade");
    let (level, members) = (value(client, "feature-level")?, state::read(client, "member")?);
    let offered =
        members.iter().flat_map(|it| it.all("member")).find_map(|it| it.value("offered-schema-id"));
    call(client, "finish-upgrade", Vec::new())?;
    let Some(offered) = offered else {
        return Ok(format!("The cluster uses feature level {}.", value(client, "feature-level")?));
    };

    // A switch ends the session.
    progress_line::step("Waiting for the upgrade to take effect");
    let raised = wait_for(NOT_SWITCHED, || {
        let read = |leaf| {
            NetconfClient::connect(socket).and_then(|mut client| value(&mut client, leaf)).ok()
        };
        Ok(match (read("schema-id"), read("feature-level")) {
            (Some(id), _) if id == offered => Some(None),
            (_, Some(now)) if now != level => Some(Some(now)),
            _ => None,
        })
    })?;
    let Some(now) = raised else { return Ok(SWITCHED.to_owned()) };

    // The operation takes only one of the two steps.
    let switch = NetconfClient::connect(socket)
        .and_then(|mut client| switch_models(&mut client, socket, false))
        .unwrap_or_else(|error| format!("It has not switched to the new YANG modules: {error:#}"));
    Ok(format!("The cluster uses feature level {now}.\n{switch}"))
}

/// Switches to the offered models, and waits until they are in force.
pub(super) fn switch_models(
    client: &mut NetconfClient,
    socket: &Path,
    accept_loss: bool,
) -> anyhow::Result<String> {
    let state = state::read(client, "member")?;
    let members = Vec::from_iter(state.iter().flat_map(|state| state.all("member")));
    let offers = Vec::from_iter(members.iter().filter_map(|it| it.value("offered-schema-id")));
    let offered = offers.first().copied();

    let (offering, all) = (offers.len(), members.len());
    progress_line::step(&format!("Switching modules: {offering} of {all} members have new ones"));
    call(client, "switch-models", vec![("accept-loss", &accept_loss.to_string())])?;
    let Some(offered) = offered else {
        return Ok(
            "The cluster already uses the YANG modules in the files of its members.".to_owned()
        );
    };

    // A switch ends the session.
    progress_line::step("Waiting until this member serves the new modules");
    let is_in_force = || -> anyhow::Result<bool> {
        let client = &mut NetconfClient::connect(socket)?;
        Ok(value(client, "schema-id")? == offered && value(client, "phase")? == "ready")
    };
    wait_for(NOT_SWITCHED, || Ok(is_in_force().unwrap_or(false).then_some(())))?;
    Ok(SWITCHED.to_owned())
}
