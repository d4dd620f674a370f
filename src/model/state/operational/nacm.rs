//! The counters of `/nacm` (RFC 8341). Each member counts the requests of its own clients.

use super::builder::StateBuilder;
use crate::state::server::Server;
use crate::yang::schema::ACCESS_CONTROL;
use crate::yang::tree::Container;
use std::sync::atomic::{AtomicU32, Ordering};

/// Adds the counters to `root`.
pub(crate) fn add_current(server: &Server, root: &mut Container) {
    let Some(mut top) = StateBuilder::top(&server.schema, ACCESS_CONTROL, "nacm") else { return };
    let value = |counter: &AtomicU32| counter.load(Ordering::Relaxed).to_string();
    top.leaf("denied-operations", value(&server.statistics.denied_operations));
    top.leaf("denied-data-writes", value(&server.statistics.denied_data_writes));
    top.leaf("denied-notifications", value(&server.statistics.denied_notifications));
    top.finish(root);
}
