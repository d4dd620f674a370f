//! The identity of a client.

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The identity of a client, as its transport has determined it. It accompanies each request to the
/// leader.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Identity {
    pub user: SmolStr,
    /// The groups of the user, as far as the transport knows them.
    pub groups: Vec<SmolStr>,
    /// True for a recovery session (RFC 8341, 3.4.1): a session on the local socket as root or as the
    /// account of the agent. Such a client can change the data of the agent in any case.
    pub recovery: bool,
}

/// The group that marks a user with `admin = true`. No rule-list can name it, because the name of a
/// group cannot begin with `*` (RFC 8341, 3.5.2).
pub const ADMINISTRATOR_MARK: &str = "*administrator";

/// The group that marks a user without an account in the agent. Only the owners of configured
/// subscriptions need it, and it is no group for the access rules.
pub const EXTERNAL_MARK: &str = "*external";

impl Identity {
    /// Returns the identity of a user without groups.
    pub fn for_user(user: impl Into<SmolStr>) -> Self {
        Self { user: user.into(), ..Self::default() }
    }
}
