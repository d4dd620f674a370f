//! The state that a node publishes, and all that needs it or the server: reads, the input of
//! operations, operational data, alarms and metrics.

pub mod alarms;
pub mod audit;
pub mod cluster;
pub mod compare;
pub mod health;
pub mod input;
pub mod metrics;
pub mod operational;
pub mod read;
pub mod server;
#[cfg(any(test, feature = "testing"))]
pub mod test_server;
pub mod view;
