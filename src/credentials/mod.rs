//! Parses and checks passwords, keys and certificates. Time and salts are arguments.

pub(crate) mod account;
pub(crate) mod authorized_keys;
pub(crate) mod backoff;
pub(crate) mod certificates;
pub(crate) mod cryptography;
pub(crate) mod lockout;
pub(crate) mod login_policy;
pub(crate) mod model_users;
pub(crate) mod password;
pub(crate) mod private_keys;
pub(crate) mod revoked_keys;
mod split_list;
#[cfg(test)]
mod testing;
pub(crate) mod user_list;
pub(crate) mod x509;
