//! The settings for logins, on all transports.

use super::model_users::UsersSetting;
use std::path::PathBuf;

/// The rules for logins. The default restricts nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LoginPolicy {
    /// The fewest characters of a new password.
    pub(crate) password_length_min: usize,
    /// The number of different wrong passwords that lock a user out. 0 means never.
    pub(crate) lockout_failures: usize,
    /// The time of a lockout, and that for which a wrong password counts.
    pub(crate) lockout_ms: u64,
    /// True if the users of `openconfig-system` can log in.
    pub(crate) openconfig_users: bool,
    /// A further list of users in running.
    pub(crate) users: Option<UsersSetting>,
    /// True if running can say which certificates are trusted.
    pub(crate) has_configured_trust: bool,
    /// The text that clients see before they log in. It is empty, or ends with a line feed.
    pub(crate) banner: String,
    /// The file with the revoked keys and certificates of SSH.
    pub(crate) revoked_keys: Option<PathBuf>,
}
