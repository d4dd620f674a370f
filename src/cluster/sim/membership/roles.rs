//! Witnesses, learners and maintenance (PROTOCOL W1, W5, L14).
//!
//! In some runs, the first node has the setting `leads = false`, and operators change roles and turn
//! read-only mode on and off. At the end, the leader is destroyed while only the witness has its last entry.

use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Crash, Node};
use crate::sim::model::EditTarget;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World, WorldPhase};
use crate::sim::{PROBE_WAIT_US, RECOVERY_US};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::request::operations::ClusterRequest;

/// The node with the setting `leads = false`.
const WITNESS: usize = 0;

/// Returns whether the run with this seed has a witness. Such a run also has learners and maintenance.
pub(in crate::sim) fn has_witness(seed: u64) -> bool {
    seed % 23 == 22
}

impl World {
    pub(in crate::sim) fn is_witness(&self, n: usize) -> bool {
        self.profile.has_witness && n == WITNESS
    }

    /// Returns a random request that sets read-only mode, or makes a member a learner or a voter.
    pub(in crate::sim) fn random_role_request(&mut self) -> ClusterRequest {
        let (n, is_on) = (self.rng.index_below(self.nodes.len()), self.rng.below(3) == 0);
        match self.rng.below(3) {
            0 => ClusterRequest::SetReadOnly { is_on },
            _ => {
                ClusterRequest::SetRole { member: self.nodes[n].name.clone(), stays_learner: is_on }
            }
        }
    }

    /// Lets an operator promote one learner to a voter, or else turn read-only mode off.
    pub(in crate::sim) fn end_maintenance(&mut self) {
        let state = self.oracle.history.last_state();
        let request = match state.members.iter().find(|member| member.role.stays_learner) {
            Some(it) => {
                ClusterRequest::SetRole { member: it.name.to_string(), stays_learner: false }
            }
            None if state.is_read_only => ClusterRequest::SetReadOnly { is_on: false },
            None => return,
        };
        if let Some(n) =
            self.nodes.iter().position(Node::is_active_leader).filter(|_| self.clients[0].is_idle())
        {
            self.send_client(0, n, vec![Action::Admin(request)]);
        }
    }

    /// Checks that an elected witness evaluates no changes if it can hand over to another voter (S27).
    pub(in crate::sim) fn check_witness(&mut self, n: usize) -> Result<(), Violation> {
        let (is_witness, incarnation) = (self.is_witness(n), self.nodes[n].incarnation);
        let Some(process) = self.nodes[n].process.as_mut().filter(|_| is_witness) else {
            return Ok(());
        };
        let inspection = process.agent.inspect();
        if inspection.leader_term != Some(inspection.applied.term)
            || process.checked_term == inspection.term
        {
            return Ok(());
        }
        process.checked_term = inspection.term;
        let must_hand_over = inspection.state.role_of(incarnation).is_witness
            && inspection.conf_state.voters.len() > 1;
        self.oracle.counts.witness_terms += u64::from(must_hand_over);
        ensure("S27", !(must_hand_over && inspection.is_active_leader), || {
            format!("the witness {n} decides requests")
        })
    }

    /// Destroys the leader and its disk after a change that no other voter than the witness may have,
    /// and lets an operator remove it. The others must elect a new leader (V9).
    pub(in crate::sim) fn destroy_leader(&mut self) -> Result<(), Violation> {
        (self.phase, self.profile.refusal_rate) = (WorldPhase::Probe, 0);
        let (members, leader) =
            (self.members(), self.nodes.iter().position(Node::is_active_leader));
        let Some(leader) = leader.filter(|n| *n != WITNESS) else { return Ok(()) };
        if members.len() < 3 || !members.contains(&WITNESS) {
            return Ok(());
        }
        let others: Vec<usize> =
            members.into_iter().filter(|n| ![leader, WITNESS].contains(n)).collect();
        let links: Vec<(usize, usize)> = others.iter().map(|n| (leader, *n)).collect();
        self.cut(&links, PROBE_WAIT_US, false);
        self.send_client(0, leader, vec![Action::Edit(EditTarget::Leaf(0))]);
        self.run_until(self.time + 150 * MS)?;
        self.trace(format_args!("{leader} is lost for good"));
        self.nodes[leader].is_gone = true;
        self.kill(leader, Crash { unsynced: Unsynced::Lost, is_power_loss: true, down_us: 0 })?;
        self.run_until(self.time + 2 * RECOVERY_US)?;
        ensure("V9", others.iter().any(|n| self.nodes[*n].is_active_leader()), || {
            "the others have no leader after the loss".to_owned()
        })?;
        self.run_plan(others[0], vec![Action::RemoveMember(self.nodes[leader].name.clone())])?;
        ensure("V9", !self.is_member(leader), || format!("{leader} could not be removed"))
    }
}
