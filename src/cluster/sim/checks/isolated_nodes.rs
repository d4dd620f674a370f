//! Nodes that cannot reach the others (PROTOCOL U0, U1).
//!
//! In some runs, the links between the nodes depend on the participants, as in a network that is
//! configured through this agent: after a start, a node has no connections until its participants
//! have received a configuration. Such a run ends with a power failure of all nodes. Afterwards,
//! there must be a leader again.

use super::oracle::{Violation, ensure};
use crate::agent::effects::Effects;
use crate::limits::START_WAIT_MS;
use crate::raft::{EntryKind, HardState};
use crate::replication::confirmed_commit::ConfirmedStep;
use crate::replication::entry::{Body, Entry};
use crate::sim::environment::node::{Node, SimProcess};
use crate::sim::world::{MS, World};
use quorate_model::base::ids::LogIndex;

/// After this time (in microseconds), the commit index on the disk must include an applied entry.
const INDEX_LAG_US: u64 = 1_000 * MS;
/// The additional time (in microseconds) that the nodes of such a run need to connect again.
const RECONNECT_US: u64 = (START_WAIT_MS + 1_000) * MS;

/// The pending confirmed commit, as one process has seen it.
#[derive(Debug, Clone, Copy)]
pub(in crate::sim) struct SeenCommit {
    generation: LogIndex,
    pub(in crate::sim) since: u64,
    pub(in crate::sim) timeout_s: u32,
}

impl SimProcess {
    /// Returns whether the links of this node can be up. For the first start of a node, they were
    /// configured by hand.
    fn has_links(&self) -> bool {
        self.number == 1
            || self
                .participants
                .iter()
                .any(crate::sim::workload::participants::SimParticipant::is_configured)
    }
}

impl Node {
    /// Records the time at which the node has applied its latest entries.
    fn record_applied(&mut self, time: u64) {
        let Some(process) = &self.process else { return };
        let applied = process.agent.inspect().applied.index;
        if self.applied_at.back().is_none_or(|(_, last)| *last < applied) {
            self.applied_at.push_back((time, applied));
        }
        while self.applied_at.get(1).is_some_and(|(at, _)| at + INDEX_LAG_US < time) {
            self.applied_at.pop_front();
        }
    }
}

impl World {
    /// Returns whether two nodes that run can reach each other: in some runs, the configuration
    /// of the nodes sets up the links between them.
    pub(in crate::sim) fn is_linked(&self, a: usize, b: usize) -> bool {
        let has_links = |n: usize| {
            self.nodes[n].process.as_ref().is_some_and(SimProcess::has_links) && !self.is_cut_off(n)
        };
        !self.profile.has_managed_links || has_links(a) && has_links(b)
    }

    /// Returns the time that the nodes need to connect again, in addition to the time for an
    /// election.
    pub(in crate::sim) fn reconnect_us(&self) -> u64 {
        if self.profile.has_managed_links { RECONNECT_US } else { 0 }
    }

    /// Checks that the leader handles the pending confirmed commit in time, and records what the node
    /// has applied.
    pub(in crate::sim) fn check_confirmed_in_time(
        &mut self,
        n: usize,
        effects: &Effects,
    ) -> Result<(), Violation> {
        let time = self.time;
        self.nodes[n].record_applied(time);
        let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
        let inspection = process.agent.inspect();
        if let (Some(known), Some(term)) = (process.pending_commit, inspection.leader_term) {
            let entries = effects.persist.iter().flat_map(|persist| &persist.write.entries);
            let own = entries.filter(|entry| entry.term == term && entry.kind == EntryKind::Normal);
            for entry in own.filter(|entry| !entry.data.is_empty()) {
                known.check_in_time(
                    time,
                    n,
                    &Entry::decode(&entry.data).expect("an entry").body,
                )?;
            }
        }
        let pending = inspection.state.confirmed.as_ref();
        let pending = pending.map(|pending| (pending.generation, pending.timeout_s));
        if pending.map(|(generation, _)| generation)
            != process.pending_commit.map(|known| known.generation)
        {
            process.pending_commit = pending.map(|(generation, timeout_s)| SeenCommit {
                generation,
                since: time,
                timeout_s,
            });
        }
        Ok(())
    }

    /// After a power failure, records the lowest commit index that the disk may have.
    pub(in crate::sim) fn record_commit_floor(&mut self, n: usize) {
        let (time, node) = (self.time, &mut self.nodes[n]);
        let known = node.applied_at.iter().rev().find(|(at, _)| at + INDEX_LAG_US < time);
        node.commit_floor = node.commit_floor.max(known.map_or(LogIndex(0), |(_, index)| *index));
        node.applied_at.clear();
    }

    /// Checks that an entry is known to be committed after a start if it was applied more than a
    /// second before the power failure (U0).
    pub(in crate::sim) fn check_commit_index(
        &self,
        n: usize,
        found: HardState,
    ) -> Result<(), Violation> {
        let known = self.nodes[n].commit_floor;
        ensure("U0", found.committed >= known || !self.profile.has_managed_links, || {
            format!(
                "{n} had applied {known}, but only knows that {} is committed after its start",
                found.committed
            )
        })
    }
}

impl SeenCommit {
    /// Checks that a leader does not confirm or extend a confirmed commit after its timeout (U1).
    fn check_in_time(self, time: u64, n: usize, body: &Body) -> Result<(), Violation> {
        let Body::Decision(decision) = body else { return Ok(()) };
        let (Some(ConfirmedStep::Confirm { generation })
        | Some(ConfirmedStep::Extend { generation, .. })) = &decision.confirmed
        else {
            return Ok(());
        };
        // The clocks drift by less than one percent.
        let end = self.since + u64::from(self.timeout_s) * 1_010_000;
        ensure("S11", *generation != self.generation || time <= end, || {
            format!("{n} accepts a confirmation of {generation} after its timeout")
        })
    }
}
