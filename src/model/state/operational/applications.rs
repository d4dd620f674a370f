//! The lists `application`, `unapplied` and `call-home-target` in `cluster-state`.

use super::builder::StateBuilder;
use crate::state::view::{ApplicationPresence, ApplicationState, ClusterState};
use crate::yang::schema::Schema;
use serde::Serialize;

/// A manager that an application wants this node to call.
#[derive(Debug, Clone, Serialize)]
pub struct HomeTargetState {
    #[serde(skip)]
    pub application: String,
    pub address: String,
    pub transport: &'static str,
    #[serde(flatten)]
    pub progress: CallProgress,
}

/// The state of the calls to a manager.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct CallProgress {
    pub status: CallStatus,
    /// The failed attempts since the last login.
    pub failures: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
}

/// The leaf `status`, whose description explains the values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallStatus {
    Standby,
    #[default]
    Calling,
    Connected,
    GivenUp,
}

/// Fills an entry of the list `call-home-target`.
pub(super) fn home_target(entry: &mut StateBuilder<'_>, state: &HomeTargetState) {
    let CallProgress { status, failures, last_error } = &state.progress;
    let status = match status {
        CallStatus::Standby => "standby",
        CallStatus::Calling => "calling",
        CallStatus::Connected => "connected",
        CallStatus::GivenUp => "given-up",
    };
    entry.leaf("application", &state.application).leaf("address", &state.address);
    entry.leaf("transport", state.transport).leaf("status", status);
    entry.leaf("failures", failures.to_string()).leaf_if("last-error", last_error.as_deref());
}

/// Fills an entry of the list `application`.
pub(super) fn application(
    entry: &mut StateBuilder<'_>,
    cluster: &ClusterState,
    state: &ApplicationState,
) {
    let presence = match state.presence {
        ApplicationPresence::Absent => "absent",
        ApplicationPresence::Starting => "starting",
        ApplicationPresence::Present => "present",
        ApplicationPresence::Late => "late",
        ApplicationPresence::Linked => "linked",
        ApplicationPresence::Standby => "standby",
    };
    entry.leaf("name", &state.name).leaf("required", state.is_required.to_string());
    entry.leaf("presence", presence).leaf("since", state.since.date_and_time());
    let is_released = cluster.own_validator(&state.name).is_some_and(|copy| copy.is_released);
    entry.leaf_if("released", is_released.then_some(""));
    entry.leaf_if("proven", state.is_proven.then_some(""));
    entry.leaf_if("process", state.process.map(|process| process.to_string()));
    entry.leaf_if("account", state.account.as_deref());
    entry.leaf("revisions-behind", state.revisions_behind.to_string());
    entry.leaf("refusals", state.refusals.to_string());
    entry.leaf("missed-deadlines", state.missed_deadlines.to_string());
    entry.leaf_if("alarm", state.alarm.as_deref());
    if let Some((time, text)) = &state.last_error {
        entry.leaf("last-error", text).leaf("last-error-time", time.date_and_time());
    }
}

/// Adds the list `unapplied`, with the paths of this member and of the connected ones.
pub(super) fn add_unapplied(
    top: &mut StateBuilder<'_>,
    schema: &Schema,
    cluster: &ClusterState,
    own: &[ApplicationState],
) {
    let own = own.iter().map(|it| (&cluster.node_name, &it.name, &it.unapplied));
    let others = cluster.member_applications.iter();
    let others = others.map(|(member, it)| (member, &it.name, &it.unapplied));
    let all: Vec<_> = own
        .chain(others)
        .flat_map(|(member, name, paths)| paths.iter().map(move |path| (member, name, path)))
        .collect();

    top.list("unapplied", &all, |entry, (member, application, it)| {
        entry.leaf("member", member).leaf("application", application);
        entry.leaf("cause", it.cause.name()).leaf("path", schema.masked_path_text(&it.path));
        entry.leaf("change", it.change.name()).leaf("revision", it.revision.0.to_string());
        entry.leaf_if("reason", it.reason.as_deref());
    });
}
