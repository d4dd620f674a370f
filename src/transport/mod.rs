//! Accepts connections, authenticates their clients, and gives them to a front end.

pub(crate) mod call_home;
pub(crate) mod configured;
mod home_targets;
pub(crate) mod listener;
pub(crate) mod network_device;
pub(crate) mod ssh;
mod stream;
pub(crate) mod syslog;
pub(crate) mod tcp;
pub(crate) mod tls;
pub(crate) mod unix;
