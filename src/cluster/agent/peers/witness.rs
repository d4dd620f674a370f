//! Members with the setting `leads = false` (PROTOCOL W5).
//!
//! Such a witness must be able to win an election, because it may be the only voter that is left with
//! an acknowledged entry. Then it only passes its log on, and transfers leadership. If no other voter
//! may lead, the setting has no effect, because nobody could decide anything.

use crate::agent::context::AgentContext;
use crate::agent::core::Core;
use crate::logging;
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;

impl Core {
    /// Returns whether a member leaves leadership to others. A restart without the setting has effect
    /// at once, so that an operator can get a leader in this way.
    pub(in crate::agent) fn is_witness(&self, member: Incarnation) -> bool {
        let is_witness = |member| {
            self.state.role_of(member).is_witness
                && (member != self.parameters.incarnation || !self.parameters.may_lead)
        };
        is_witness(member) && !self.node.conf_state().voters.into_iter().all(is_witness)
    }
}

impl AgentContext {
    /// Tells Raft which members are witnesses. If this one is a witness and leads, hands over.
    pub(in crate::agent) fn poll_witness_role(&mut self) {
        let members = self.state.members.iter().filter(|member| member.role.is_witness);
        let witnesses: Vec<Incarnation> = members
            .map(|member| member.incarnation)
            .filter(|member| self.is_witness(*member))
            .collect();
        let is_witness = witnesses.contains(&self.parameters.incarnation);
        let is_fit = |voter| {
            self.peers.reaches(self, voter)
                && !witnesses.contains(&voter)
                && !self.peers.has_diverged(voter)
        };
        let successor = is_witness.then(|| self.peers.best_voter(self, is_fit)).flatten();
        // Without a successor, clients would wait for a leader that never decides.
        let must_not_campaign =
            is_witness && (successor.is_none() || !self.rules.hold(Rule::WitnessStands));
        self.node.set_witnesses(witnesses, must_not_campaign);
        let only_passes_log = is_witness && self.node.is_leader() && self.head.state().is_none();
        if !only_passes_log || self.node.transferring_to().is_some() {
            return;
        }

        match successor {
            None => self.node.step_down(),
            Some(to) => transfer_if_caught_up(self, to),
        }
    }
}

fn transfer_if_caught_up(ctx: &mut AgentContext, to: Incarnation) {
    if ctx.node.matched(to) == Some(ctx.node.last_index())
        && ctx.rules.hold(Rule::WitnessHandsOver)
        && ctx.node.transfer_leader(to).is_ok()
    {
        let to = ctx.state.name_of(to);
        logging::info!(to, "this witness has passed its log on: leadership is handed over");
    }
}
