//! The applications that a change must not pass unseen, also while they are away (PROTOCOL L19).

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The validators of one member, by their names.
pub type KnownValidators = BTreeMap<String, ValidatorOptions>;

/// The last registration of an application that validates, prepares or amends changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidatorOptions {
    /// The paths of its subscriptions, which can have keys.
    pub paths: Vec<String>,
    pub deadline_ms: u64,
    pub amends: bool,
}

/// The absent validators that do not stop a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Exemption {
    /// The application with this name makes the change itself.
    Author(String),
    All,
}

impl Exemption {
    pub fn covers(&self, validator: &str) -> bool {
        match self {
            Self::Author(name) => name == validator,
            Self::All => true,
        }
    }
}

/// A validator or a required application on one member, as operators see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorState {
    pub member: String,
    pub name: String,
    /// True if its absence stops changes, unless it is released.
    pub is_known: bool,
    pub is_required: bool,
    pub is_released: bool,
}

/// Returns the command with which changes go on without an application.
pub fn release_command(name: &str) -> String {
    let joint = if name.starts_with('-') { '=' } else { ' ' };
    format!("quorate applications --release{joint}{name}")
}
