//! Subscriptions to data: which data they select, which changes concern them, and the messages of
//! YANG push.

pub mod chunks;
pub mod configured;
pub mod index;
pub mod messages;
pub mod operation;
pub mod options;
pub mod parameters;
pub mod patch;
pub mod refusal;
pub mod selection;
pub mod state;
#[cfg(test)]
mod tests;
pub mod touched;
pub mod udp_notif;
pub mod versions;

/// RFC 8641 states all periods in centiseconds.
const MS_PER_CENTISECOND: u64 = 10;
