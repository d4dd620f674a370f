//! Accounts and their credentials, for all transports.

pub(crate) mod accounts;
pub(crate) mod authorized_keys;
pub(crate) mod backoff;
pub(crate) mod certificates;
pub(crate) mod host_keys;
pub(crate) mod local_accounts;
pub(crate) mod logins;
pub(crate) mod password;
pub(crate) mod private_keys;
pub(crate) mod system_users;
pub(crate) mod tickets;
