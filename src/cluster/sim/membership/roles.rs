//! Witnesses, learners and maintenance (PROTOCOL W1, W5, L14).
//!
//! In some runs, the first node has the setting `leads = false`, and operators change roles and switch
//! read-only. In the end, the leader is lost with its disk when only the witness has its last entry.

use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Death, Node};
use crate::sim::model::Spot;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World, WorldPhase};
use crate::sim::{HEALED_US, PROBE_US};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::request::operations::ClusterRequest;

/// The node with the setting `leads = false`.
const WITNESS: usize = 0;

/// Returns whether the run with this seed has roles.
pub(in crate::sim) fn has_roles(seed: u64) -> bool {
    seed % 23 == 22
}

impl World {
    pub(in crate::sim) fn is_witness(&self, n: usize) -> bool {
        self.profile.has_roles && n == WITNESS
    }

    /// Returns a random request of an operator.
    pub(in crate::sim) fn change_of_roles(&mut self) -> ClusterRequest {
        let (n, is_on) = (self.chance.index_below(self.nodes.len()), self.chance.below(3) == 0);
        match self.chance.below(3) {
            0 => ClusterRequest::SetReadOnly { is_on },
            _ => {
                ClusterRequest::SetRole { member: self.nodes[n].name.clone(), stays_learner: is_on }
            }
        }
    }

    /// Lets an operator switch read-only off, and give the learners their votes back.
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
            self.nodes.iter().position(Node::decides).filter(|_| self.clients[0].is_idle())
        {
            self.send_client(0, n, vec![Action::Operate(request)]);
        }
    }

    /// Checks that a witness does not begin to decide requests while another voter may lead (S27).
    pub(in crate::sim) fn check_witness(&mut self, n: usize) -> Result<(), Violation> {
        let (is_witness, own) = (self.is_witness(n), self.nodes[n].incarnation);
        let Some(life) = self.nodes[n].life.as_mut().filter(|_| is_witness) else { return Ok(()) };
        let seen = life.agent.inspect();
        if seen.leader_term != Some(seen.applied.term) || life.decided_in == seen.term {
            return Ok(());
        }
        life.decided_in = seen.term;
        let yields = seen.state.role_of(own).is_witness && seen.conf_state.voters.len() > 1;
        self.oracle.counts.witness_terms += u64::from(yields);
        ensure("S27", !(yields && seen.is_active_leader), || {
            format!("the witness {n} decides requests")
        })
    }

    /// Destroys the leader and its disk after a change that no other voter than the witness may have,
    /// and lets an operator remove it. The others must go on (V9).
    pub(in crate::sim) fn lose_leader_for_good(&mut self) -> Result<(), Violation> {
        (self.phase, self.profile.refusals) = (WorldPhase::Probe, 0);
        let (members, leader) = (self.members(), self.nodes.iter().position(Node::decides));
        let Some(leader) = leader.filter(|n| *n != WITNESS) else { return Ok(()) };
        if members.len() < 3 || !members.contains(&WITNESS) {
            return Ok(());
        }
        let others: Vec<usize> =
            members.into_iter().filter(|n| ![leader, WITNESS].contains(n)).collect();
        let ways: Vec<(usize, usize)> = others.iter().map(|n| (leader, *n)).collect();
        self.cut(&ways, PROBE_US, false);
        self.send_client(0, leader, vec![Action::Edit(Spot::Leaf(0))]);
        self.run_until(self.time + 150 * MS)?;
        self.say(format_args!("{leader} is lost for good"));
        self.nodes[leader].is_gone = true;
        self.kill(leader, Death { unsynced: Unsynced::Lost, power: true, down_us: 0 })?;
        self.run_until(self.time + 2 * HEALED_US)?;
        ensure("V9", others.iter().any(|n| self.nodes[*n].decides()), || {
            "the others have no leader after the loss".to_owned()
        })?;
        self.run_plan(others[0], vec![Action::Expel(self.nodes[leader].name.clone())])?;
        ensure("V9", !self.is_member(leader), || format!("{leader} could not be removed"))
    }
}
