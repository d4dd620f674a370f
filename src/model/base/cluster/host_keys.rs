//! The SSH host keys that the members of a cluster share (PROTOCOL H1).

use serde::{Deserialize, Serialize};

/// Host keys of different types, in the formats of OpenSSH.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostKeys {
    /// Secret.
    pub private: Vec<String>,
    /// The keys that clients see, including one that is derived from a private one.
    pub public: Vec<String>,
}

/// Leaves out the private keys.
impl std::fmt::Debug for HostKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HostKeys").field("public", &self.public).finish_non_exhaustive()
    }
}
