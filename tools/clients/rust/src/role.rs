//! The role of an active-only application.

use serde::Deserialize;

/// The part of a member in programming the hardware that the members share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The application gets the whole content, and then each change.
    Active,
    /// It gets no changes.
    Standby,
}

/// The notification `role`.
#[derive(Debug, Clone, Deserialize)]
pub struct RoleNews {
    pub(crate) role: Permit,
}

/// Whether a function for changes may begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Permit {
    Active,
    /// Not now, but no other member has become active.
    Paused,
    Standby,
}

/// The function for the role, and the last one that it has got.
pub(crate) struct RoleFunction {
    pub(crate) learn: Box<dyn FnMut(Role) + Send>,
    pub(crate) told: Option<Role>,
}

impl RoleFunction {
    pub(crate) fn tell(&mut self, role: Role) {
        if self.told.replace(role) != Some(role)
            && let Err(error) = crate::catch_panic(|| (self.learn)(role))
        {
            tracing::error!(%error, "the function for the role has failed");
        }
    }
}
