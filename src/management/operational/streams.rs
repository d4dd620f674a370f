//! The list `/netconf/streams` (RFC 5277, 3.2.5).

use super::grow::Grow;
use crate::base::time::EventTime;
use crate::management::server::Server;
use crate::yang::schema::NodeId;
use crate::yang::tree::Container;

const MODULE: &str = "nc-notifications";

/// The times that describe the event log of this node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ReplayLog {
    pub(crate) created: EventTime,
    /// The latest time of an event that was deleted.
    pub(crate) aged: Option<EventTime>,
}

/// Adds the list to `root`, if `wanted` accepts its top-level node.
pub(crate) fn add_current(server: &Server, wanted: impl Fn(NodeId) -> bool, root: &mut Container) {
    let node = server.schema.child_in_module(None, MODULE, "netconf").found();
    let log = server.replay_log.get().filter(|_| node.is_some_and(wanted));
    let Some((log, mut top)) = log.zip(Grow::top(&server.schema, MODULE, "netconf")) else {
        return;
    };
    let ReplayLog { created, aged } = log();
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
