//! Subscriptions to data: which data they select, which changes concern them, and the messages of
//! YANG push.

pub(crate) mod index;
pub(crate) mod messages;
pub(crate) mod operation;
pub(crate) mod parameters;
pub(crate) mod patch;
pub(crate) mod pieces;
pub(crate) mod refusal;
pub(crate) mod selection;
pub(crate) mod state;
pub(crate) mod terms;
#[cfg(test)]
mod tests;
pub(crate) mod touched;

/// RFC 8641 states all periods in centiseconds.
const MS_PER_CENTISECOND: u64 = 10;
