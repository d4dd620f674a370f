//! Sends a container or an entry with `telemetry-atomic` in one notification (gNMI 0.11, 2.1.1).

use super::{BeforeAfter, DataFilter, Extent, UpdateWalk};
use crate::gnmi::values::Halt;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::ContainerRef;

impl UpdateWalk<'_> {
    /// Returns whether an instance of this node gets a notification of its own.
    pub(super) fn is_atomic(&self, node: NodeId, filter: DataFilter<'_>) -> bool {
        let is_part = !filter.pattern.is_empty() && self.divided.contains(&node);
        self.values.schema.node(node).is_atomic
            && self.extent != Extent::Get
            && !(self.is_in_atomic || self.omits_updates || is_part)
    }

    /// Visits an instance that exists. If anything in it has changed, all its wanted leafs are sent.
    pub(super) fn atomic(
        &mut self,
        node: NodeId,
        before_after: BeforeAfter<ContainerRef<'_>>,
        filter: DataFilter<'_>,
    ) -> Result<(), Halt> {
        self.is_in_atomic = true;
        let has_changed =
            before_after.old.is_none() || self.only_deletes(node, before_after, filter)?;

        if has_changed || self.extent != Extent::Changes {
            self.end_notification(None);

            let prefix = std::mem::take(&mut self.path);
            self.content(Some(node), BeforeAfter { old: None, ..before_after }, filter)?;
            self.end_notification(Some(&prefix));
            self.path = prefix;
        }
        self.is_in_atomic = false;
        Ok(())
    }

    /// Writes plain deletes, for collectors that ignore `atomic`. Returns whether anything has changed.
    fn only_deletes(
        &mut self,
        node: NodeId,
        before_after: BeforeAfter<ContainerRef<'_>>,
        filter: DataFilter<'_>,
    ) -> Result<bool, Halt> {
        let visited_before = self.visited_values;
        self.omits_updates = true;
        self.content(Some(node), before_after, filter)?;
        self.omits_updates = false;
        Ok(self.visited_values > visited_before)
    }
}
