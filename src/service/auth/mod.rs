//! Accounts and their credentials, for all transports.

pub(crate) mod account_login;
pub(crate) mod accounts;
pub(crate) mod device_logins;
pub(crate) mod hashing;
pub(crate) mod host_keys;
pub(crate) mod local_accounts;
pub(crate) mod logins;
mod read_cache;
pub(crate) mod revoked_keys;
pub(crate) mod system_users;
#[cfg(feature = "http")]
pub(crate) mod tickets;
pub(super) mod web_logins;
