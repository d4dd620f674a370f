//! The scenarios in which a follower has committed an entry before its leader (PROTOCOL ST).

use super::oracle::{Violation, ensure};
use super::plans::Action;
use super::reads::LinearizableReads;
use super::scenarios::{DELAY_US, EXCHANGE_US, SPOT};
use super::world::{MS, World};
use crate::limits::{ACK_REPORT_MS, ACK_TIMEOUT_MS};
use crate::replication::message::Room;

/// The time between the arrival of an entry and its acknowledgement, in which a script cuts a link.
const FLUSH_US: u64 = 30 * MS;

impl World {
    /// Reads with an index while only a follower shows a change.
    pub(super) fn read_behind_follower(&mut self, leader: usize) -> Result<(), Violation> {
        let follower = self.node_after(leader);
        let other = self.node_after(follower);
        self.delay_bulk(leader, other, self.time + DELAY_US);
        self.edit_unacknowledged(leader, follower, 5 * EXCHANGE_US)?;

        self.linearizable_reads = LinearizableReads::All;
        self.complete(leader, Action::Read)
    }

    /// Lets the time of F21 pass at an origin whose leader has not committed its change, and keeps its lease.
    pub(super) fn commit_without_leader(&mut self, leader: usize) -> Result<(), Violation> {
        let origin = self.node_after(leader);
        let other = self.node_after(origin);
        let node = &mut self.nodes[other];
        node.disk.limit(Some(node.disk.used()));
        node.life.as_mut().expect("the node runs").agent.set_room(Room::NONE);

        let wait_us = (ACK_TIMEOUT_MS + ACK_REPORT_MS) * MS + EXCHANGE_US;
        self.edit_unacknowledged(leader, origin, wait_us + DELAY_US)?;
        self.run_until(self.time + wait_us)?;
        self.complete(leader, Action::Read)?;
        self.heal()
    }

    /// Loses the only acknowledgement that can arrive in time. No further entry makes its sender answer again.
    pub(super) fn lose_acknowledgements(&mut self, leader: usize) -> Result<(), Violation> {
        let origin = self.node_after(leader);
        let other = self.node_after(origin);
        self.delay_bulk(leader, other, self.time + DELAY_US);

        self.lose_raft_messages(origin, leader, self.time + EXCHANGE_US);
        self.send_client(1, origin, vec![Action::Edit(SPOT)]);
        self.run_until(self.time + EXCHANGE_US)?;

        let last = self.nodes[origin].applied;
        self.run_until(self.time + 3 * EXCHANGE_US)?;
        ensure("V3", self.nodes[leader].applied >= last, || {
            "the leader does not commit what its follower has applied".to_owned()
        })
    }

    /// Lets a follower edit, and cuts it off from the leader before it acknowledges that.
    fn edit_unacknowledged(
        &mut self,
        leader: usize,
        follower: usize,
        cut_us: u64,
    ) -> Result<(), Violation> {
        let usual = Vec::from_iter(self.nodes.iter().map(|node| node.flush_us));
        self.nodes[leader].flush_us = MS;
        self.nodes[follower].flush_us = FLUSH_US;

        let last =
            |world: &Self| world.nodes[leader].life.as_ref().map(|life| life.agent.inspect().last);
        let (before, end) = (last(self), self.time + DELAY_US);
        self.send_client(1, follower, vec![Action::Edit(SPOT)]);
        while last(self) == before && self.time < end {
            self.run_until(self.time + MS / 20)?;
        }

        self.cut(&[(follower, leader)], cut_us, false);
        self.run_until(self.time + 2 * FLUSH_US)?;
        for (node, flush_us) in self.nodes.iter_mut().zip(usual) {
            node.flush_us = flush_us;
        }
        Ok(())
    }
}
