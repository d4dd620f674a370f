//! The message with which members hand over access to shared hardware (PROTOCOL AO).

use super::shared::Serial;
use quorate_model::base::ids::Term;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The report of a member about its active-only applications.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivityReport {
    pub(crate) serial: Serial,
    /// The sender is not active for any earlier term.
    pub(crate) term: Term,
    pub(crate) is_active: bool,
    /// The state of each application that has attached in this boot, by its name.
    pub(crate) hooks: BTreeMap<String, HookState>,
}

/// The state of the hooks of one application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HookState {
    MayRun,
    /// No hook runs, and none begins unless the member becomes active.
    Idle,
}
