//! A cluster that takes no writes never looks healthy (S52).

use super::oracle::{Violation, ensure};
use crate::replication::message::PeerMessage;
use crate::sim::environment::node::{Node, NodeInput};
use crate::sim::workload::applications::ApplicationMix;
use crate::sim::world::{MS, World};
use quorate_model::state::alarms::{AlarmSeverity, alarms};

/// The time without a successful change after which each member must name a cause.
const STUCK_US: u64 = 30_000 * MS;
/// The time between two messages `Working` of a transport.
const WORKING_US: u64 = 50 * MS;

impl World {
    /// Runs until `end`, and checks the status if no request has succeeded in the last `STUCK_US`.
    pub(in crate::sim) fn run_with_status_check(&mut self, end: u64) -> Result<(), Violation> {
        let Some(start) = end.checked_sub(STUCK_US) else { return self.run_until(end) };

        self.run_until(start)?;
        let before = self.oracle.counts.acknowledged;
        self.run_until(end)?;

        // The alarms about applications come from the daemon.
        let is_explained = self.oracle.history.has_pending_commit()
            || !self.oracle.history.last_state().locks.is_empty()
            || self.profile.app_mix != ApplicationMix::Absent;
        let is_stuck = self.oracle.counts.acknowledged == before
            && self.clients.iter().any(|client| !client.is_idle());
        if is_stuck && !is_explained { self.check_alarms() } else { Ok(()) }
    }

    /// Lets the thread of the leader compute for a long time, and then hang, which ends `Working`.
    pub(in crate::sim) fn hang_leader(&mut self) -> Result<(), Violation> {
        let members = self.members();
        let leader =
            self.nodes.iter().position(Node::is_active_leader).filter(|_| members.len() >= 3);
        let Some(leader) = leader else { return Ok(()) };
        let others = Vec::from_iter(members.into_iter().filter(|n| *n != leader));

        let end = self.time + STUCK_US;
        self.nodes[leader].paused_until = end + 5_000 * MS;
        while self.time < end {
            for n in &others {
                self.feed_input(
                    *n,
                    NodeInput::Peer(self.nodes[leader].incarnation, PeerMessage::Working),
                );
            }
            self.run_until(self.time + WORKING_US)?;
        }
        self.check_alarms()?;

        self.run_until(end + 4_000 * MS)?;
        ensure("V1", others.iter().any(|n| self.nodes[*n].is_active_leader()), || {
            "the leader that loops is not replaced".to_owned()
        })?;

        self.run_until(end + 10_000 * MS)?;
        self.probe_all()?;
        self.converge()
    }

    fn check_alarms(&self) -> Result<(), Violation> {
        let answering = self.nodes.iter().filter(|node| node.paused_until <= self.time);
        answering.filter_map(|node| node.process.as_ref()?.published.as_ref()).try_for_each(
            |shown| {
                // In runs with seeds, the settings always differ.
                let mut causes = alarms(&shown.view.cluster, &[]);
                causes
                    .retain(|it| it.severity >= AlarmSeverity::Major && it.id != "settings-differ");

                ensure("S52", !causes.is_empty(), || format!("{} looks healthy", shown.node))
            },
        )
    }
}
