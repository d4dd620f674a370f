//! The scenarios in which a follower has committed an entry before its leader (PROTOCOL ST).

use super::scenarios::{DELAY_US, EXCHANGE_US, TARGET};
use crate::limits::{ACK_REPORT_MS, ACK_TIMEOUT_MS};
use crate::replication::message::FreeSpace;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::model::EditTarget;
use crate::sim::workload::plans::Action;
use crate::sim::workload::reads::LinearizableReads;
use crate::sim::world::{MS, World};

/// The time between the arrival of an entry and its acknowledgement, in which a script cuts a link.
const FLUSH_US: u64 = 30 * MS;

impl World {
    /// Reads with an index while only a follower shows a change.
    pub(in crate::sim) fn read_behind_follower(&mut self, leader: usize) -> Result<(), Violation> {
        let follower = self.node_after(leader);
        let other = self.node_after(follower);
        self.delay_bulk(leader, other, self.time + DELAY_US);
        self.edit_unacknowledged(leader, follower, 5 * EXCHANGE_US)?;

        self.linearizable_reads = LinearizableReads::All;
        self.run_action(leader, Action::Read)
    }

    /// Lets the time of F21 pass at an origin whose leader has not committed its change, and keeps its lease.
    pub(in crate::sim) fn commit_without_leader(&mut self, leader: usize) -> Result<(), Violation> {
        let origin = self.node_after(leader);
        let other = self.node_after(origin);
        let node = &mut self.nodes[other];
        node.disk.limit(Some(node.disk.used()));
        node.process.as_mut().expect("the node runs").agent.set_free_space(FreeSpace::NONE);

        let wait_us = (ACK_TIMEOUT_MS + ACK_REPORT_MS) * MS + EXCHANGE_US;
        self.edit_unacknowledged(leader, origin, wait_us + DELAY_US)?;
        self.run_until(self.time + wait_us)?;
        self.run_action(leader, Action::Read)?;
        self.heal()
    }

    /// Loses the only acknowledgement that can arrive in time. No further entry makes its sender answer again.
    pub(in crate::sim) fn lose_acknowledgements(&mut self, leader: usize) -> Result<(), Violation> {
        let origin = self.node_after(leader);
        let other = self.node_after(origin);
        self.delay_bulk(leader, other, self.time + DELAY_US);

        self.lose_raft_messages(origin, leader, self.time + EXCHANGE_US);
        self.send_client(1, origin, vec![Action::Edit(TARGET)]);
        self.run_until(self.time + EXCHANGE_US)?;

        let last = self.nodes[origin].applied;
        self.run_until(self.time + 3 * EXCHANGE_US)?;
        ensure("V3", self.nodes[leader].applied >= last, || {
            "the leader does not commit what its follower has applied".to_owned()
        })
    }

    /// Cuts a leader off. It announces one entry, and has stepped down when the flush of the next one ends.
    pub(in crate::sim) fn flush_when_deposed(&mut self, leader: usize) -> Result<(), Violation> {
        let follower = self.node_after(leader);
        let other = self.node_after(follower);
        let long_us = 8 * DELAY_US;
        for member in [follower, other] {
            self.delay_bulk(leader, member, self.time + long_us);
        }

        self.propose_edit(0, EditTarget::Leaf(1), follower, leader)?;
        self.run_until(self.time + FLUSH_US)?;
        let usual_us = std::mem::replace(&mut self.nodes[leader].flush_us, long_us);
        self.propose_edit(1, TARGET, other, leader)?;

        let links = [(leader, follower), (leader, other), (follower, leader), (other, leader)];
        self.cut(&links, long_us, false);
        self.run_until(self.time + EXCHANGE_US)?;
        self.nodes[leader].flush_us = usual_us;
        self.run_until(self.time + long_us)
    }

    /// Lets a client edit at a member, and waits until the leader has a further entry.
    fn propose_edit(
        &mut self,
        c: usize,
        target: EditTarget,
        origin: usize,
        leader: usize,
    ) -> Result<(), Violation> {
        let last = |world: &Self| {
            world.nodes[leader].process.as_ref().map(|process| process.agent.inspect().last)
        };
        let (before, end) = (last(self), self.time + DELAY_US);

        self.send_client(c, origin, vec![Action::Edit(target)]);
        while last(self) == before {
            ensure("V2", self.time < end, || "the leader proposes nothing".to_owned())?;
            self.run_until(self.time + MS / 20)?;
        }
        Ok(())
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

        self.propose_edit(1, TARGET, follower, leader)?;
        self.cut(&[(follower, leader)], cut_us, false);
        self.run_until(self.time + 2 * FLUSH_US)?;
        for (node, flush_us) in self.nodes.iter_mut().zip(usual) {
            node.flush_us = flush_us;
        }
        Ok(())
    }
}
