//! The operational state of the agent itself, as opposed to that of the device.

use crate::service::SessionService;
use quorate_model::request::filter::Filter;
use quorate_model::state::operational::{SuppliedState, cluster, ietf_alarms, restconf, streams};
use quorate_model::state::read::operational;
use quorate_model::state::view::View;
use quorate_model::yang::schema::NodeId;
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
