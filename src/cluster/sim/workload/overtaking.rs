//! Lets a change overtake an open validation and alter the data of a validator that has accepted it (L13).
//!
//! Changes with a common validator wait for each other. So this happens only if the member of that validator
//! is out of reach for a moment between its yes and the decision, which random faults hardly ever do.

use super::own_edits::COMMON_APP;
use super::plans::Action;
use crate::limits::VALIDATOR_RECONNECT_MS;
use crate::sim::checks::oracle::Violation;
use crate::sim::model::EditTarget;
use crate::sim::world::{MS, World};

/// The only node that has the last application, in runs in which applications edit.
pub(in crate::sim) const LONE_NODE: usize = 2;

impl World {
    /// Changes a leaf that only `LONE_NODE` validates, while that node is not connected and the validation
    /// of its other leaf waits for a slow application.
    pub(in crate::sim) fn overtake_participant_validation(&mut self) -> Result<(), Violation> {
        self.converge()?;
        let members = self.members();
        let leader = members.iter().copied().find(|n| self.nodes[*n].is_active_leader());
        let Some(leader) = leader.filter(|n| *n != LONE_NODE && members.contains(&LONE_NODE))
        else {
            return Ok(());
        };
        // No validation is open, so no earlier request can excuse a missing verdict any more.
        self.oracle.history.verdicts.first_requested.clear();
        // The leader's application answers each of its two calls just before the deadline.
        let began = self.time;
        self.keep_busy(leader, began + 180 * MS);
        self.send_client(0, leader, vec![Action::Edit(EditTarget::Leaf(1))]);
        self.run_until(began + 70 * MS)?;
        self.disconnect(leader, LONE_NODE, false);
        self.block(leader, LONE_NODE);
        self.run_until(began + 170 * MS)?;
        self.keep_busy(leader, began + 360 * MS);
        self.run_until(began + (80 + VALIDATOR_RECONNECT_MS) * MS)?;
        self.send_client(1, leader, vec![Action::Edit(EditTarget::Leaf(2))]);
        self.run_until(self.time + 30 * MS)?;
        self.unblock(leader, LONE_NODE);
        self.connect(leader, LONE_NODE);
        // Otherwise the member withdraws its yes as soon as it has applied the second change.
        self.nodes[LONE_NODE].paused_until = self.time + self.rng.below(200 * MS);
        self.wait_for_clients()
    }

    fn keep_busy(&mut self, n: usize, until: u64) {
        if let Some((_, it)) = self.connection_of(n, COMMON_APP) {
            it.busy_until = it.busy_until.max(until);
        }
    }
}
