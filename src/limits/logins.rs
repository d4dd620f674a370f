//! The limits of logins.

/// Milliseconds between two checks that a session still has its login, and the rights for its subscriptions.
pub(crate) const ACCESS_CHECK_MS: u64 = 500;
/// Milliseconds after the end of its read lease for which a member still trusts its users and rules in open sessions.
pub(crate) const ACCESS_AGE_MS: u64 = 1000;
/// Milliseconds that a member gets to find its leader again, after its agent was stuck.
pub(crate) const LEADER_SEARCH_MS: u64 = 2000;
/// Milliseconds that a session without a login has to send the answer to its last change.
pub(crate) const LAST_REPLY_MS: u64 = 750;
/// Milliseconds for which these checks use what they have read from a file.
pub(crate) const LOGIN_FILE_AGE_MS: u64 = 400;
/// Milliseconds for which they wait for a file.
pub(crate) const LOGIN_FILE_WAIT_MS: u64 = 1000;
/// Wrong passwords that are recognized when they come again.
pub(crate) const WRONG_PASSWORDS_MAX: usize = 1024;
/// Milliseconds before the answer to such a password, and to one of a user who is locked out.
pub(crate) const KNOWN_REFUSAL_MS: u64 = 250;
/// Passwords of open sessions whose comparison with a new hash is kept.
pub(crate) const RECHECKED_PASSWORDS_MAX: usize = 4096;
/// Seconds of a lockout.
pub(crate) const LOCKOUT_S: u64 = 600;
/// Bytes of the banner.
pub(crate) const BANNER_BYTES_MAX: usize = 8192;
/// Milliseconds for which a login over HTTPS is remembered, if the agent has checked its password.
pub(crate) const REMEMBERED_LOCAL_LOGIN_MS: u64 = 300_000;
/// Milliseconds for which a login over HTTPS is remembered, if an application has checked it.
pub(crate) const REMEMBERED_APPLICATION_LOGIN_MS: u64 = 10_000;
/// Milliseconds for which the cookie of the web page is valid.
pub(crate) const TICKET_VALID_MS: u64 = 15 * 60_000;
/// Checks in a row after which a session ends, if its member has no space for committed changes.
pub(crate) const INCONCLUSIVE_CHECKS_MAX: u32 = 3;

/// The classes of users that are tried as the exporter of a partial export.
pub(crate) const EXPORTER_CLASSES_MAX: usize = 256;
