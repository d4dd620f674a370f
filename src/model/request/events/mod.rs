//! Event streams, and the subscriptions to them.

pub mod notification;
pub mod streams;
pub mod subscriptions;
