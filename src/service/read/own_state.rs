//! The operational state of the agent itself, as opposed to that of the device.

use crate::service::SessionService;
use quorate_model::request::filter::Filter;
use quorate_model::state::operational::{
    SuppliedState, cluster, ietf_alarms, monitoring, restconf, streams,
};
use quorate_model::state::read::operational;
use quorate_model::state::view::View;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Tree;
use quorate_protocols::push::state::StateWriter;

impl SessionService {
    /// Returns the state that `filter` can select. The rest is not computed.
    pub(in crate::service) fn own_state(&self, view: &View, filter: Option<&Filter>) -> Tree {
        let server = &*self.server;
        let wanted = |node: NodeId| filter.is_none_or(|filter| filter.can_select(node));

        let mut supplied = SuppliedState::default();
        if streams::node(&server.schema).is_some_and(wanted)
            || restconf::node(server).is_some_and(wanted)
        {
            supplied.replay_log = Some(self.events.replay_log());
        }
        if cluster::state_node(&server.schema).is_some_and(wanted)
            || ietf_alarms::node(&server.schema).is_some_and(wanted)
        {
            supplied.applications = self.masked_applications();
            supplied.home_targets = self.home_targets.statuses();
            supplied.clocks = self.alarms.clock_offsets();
            supplied.alarms = self.alarms.dated(&view.cluster, &supplied.applications);
        }

        let mut tree = operational(server, view, &supplied, filter);
        let writer = StateWriter { server, is_requested: &wanted, root: &mut tree.root };
        self.publisher.add_state(writer, view, &self.events);
        tree
    }
}

/// Returns whether the state that `filter` selects can name the nodes of partial locks. It then needs a
/// view with all data that the user may read, and no others.
pub(in crate::service) fn names_locked_nodes(
    schema: &Schema,
    view: &View,
    filter: Option<&Filter>,
) -> bool {
    let state = || schema.child_in_module(None, monitoring::MODULE, "netconf-state").found();
    view.partial_locks.iter().next().is_some()
        && state().is_some_and(|node| filter.is_none_or(|filter| filter.can_select(node)))
}
