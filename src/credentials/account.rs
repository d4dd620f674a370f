//! A user who can log in remotely.

use super::authorized_keys::AuthorizedKey;
use super::password::PasswordHash;
use std::path::PathBuf;

/// The group of all users with `admin = true`.
pub(crate) const ADMIN_GROUP: &str = "admin";

/// One user.
#[derive(Debug, Clone)]
pub(crate) struct Account {
    pub(crate) name: String,
    /// `None` means that the user cannot log in with a password.
    pub(crate) password: Option<PasswordHash>,
    pub(crate) keys: Vec<AuthorizedKey>,
    /// A file with more keys. It is read at each attempt, so that keys can be added and removed
    /// while the agent runs.
    pub(crate) keys_file: Option<PathBuf>,
    /// True if the user may use the operations of the module `quorate-cluster`.
    pub(crate) admin: bool,
    /// The groups for access control. An administrator is also in `ADMIN_GROUP`.
    pub(crate) groups: Vec<String>,
}
