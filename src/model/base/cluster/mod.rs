//! The values that the members of a cluster replicate or exchange, and that lower modules need too.

pub mod host_keys;
pub mod join_token;
pub mod member_report;
pub mod models;
pub mod policy;
pub mod timing;
pub mod unapplied;
pub mod validators;
pub mod web_logins;
