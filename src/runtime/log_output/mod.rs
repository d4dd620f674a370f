//! The audit trail, rate limits for log lines, and the recent lines that `show log` prints.

pub(crate) mod audit;
pub(crate) mod rate_limit;
pub(crate) mod recent_log;
