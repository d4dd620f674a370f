//! Types and constants that every module uses: identifiers, time, limits.

pub(crate) mod advice;
pub(crate) mod compact;
pub(crate) mod host_keys;
pub(crate) mod identity;
pub(crate) mod ids;
pub(crate) mod level;
pub(crate) mod limits;
pub(crate) mod maps;
pub(crate) mod memory;
pub(crate) mod models;
pub(crate) mod policy;
pub(crate) mod report;
pub(crate) mod rules;
pub(crate) mod screen;
pub(crate) mod shelf;
pub(crate) mod steps;
pub(crate) mod table;
pub(crate) mod text;
pub(crate) mod time;
pub(crate) mod timing;
pub(crate) mod token;
pub(crate) mod web_logins;

/// The namespace of all elements of NETCONF (RFC 6241, 3.1).
pub(crate) const BASE_NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:base:1.0";

/// True if some limits are so low that unit tests and simulated clusters reach them.
///
/// The feature `sim` alone must not lower them, because `--all-features` also gives it to the
/// program. So `tools/simulate` sets a variable for its build. Unlike a flag for the compiler, that
/// does not make cargo compile the dependencies again.
pub(crate) const LOW_LIMITS: bool =
    cfg!(test) || (cfg!(feature = "sim") && option_env!("QUORATE_SIMULATOR").is_some());
