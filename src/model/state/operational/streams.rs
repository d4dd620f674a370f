//! The list `/netconf/streams` (RFC 5277, 3.2.5).

use super::builder::StateBuilder;
use crate::base::time::EventTime;
use crate::state::server::Server;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::Container;

const MODULE: &str = "nc-notifications";

/// The times that describe the event log of this node.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplayLog {
    pub created: EventTime,
    /// The latest time of an event that was deleted.
    pub aged: Option<EventTime>,
}

/// Returns the top-level node above the list, if the schema has it.
pub fn node(schema: &Schema) -> Option<NodeId> {
    schema.child_in_module(None, MODULE, "netconf").found()
}

/// Adds the list to `root`.
pub(crate) fn add_current(server: &Server, log: ReplayLog, root: &mut Container) {
    let Some(mut top) = StateBuilder::top(&server.schema, MODULE, "netconf") else { return };
    let ReplayLog { created, aged } = log;
    top.container("streams", |streams| {
        streams.list("stream", &server.streams().0, |entry, stream| {
            entry.leaf("name", &stream.name).leaf("replaySupport", "true");
            entry.leaf("description", &stream.description);
            entry.leaf("replayLogCreationTime", created.date_and_time());
            entry.leaf_if("replayLogAgedTime", aged.map(EventTime::date_and_time));
        });
    });
    top.finish(root);
}
