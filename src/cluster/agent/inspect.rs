//! Shows the simulator the state of an agent.

use crate::agent::Agent;
use crate::agent::leader::timeouts::rollback_deadline;
use crate::logging;
use crate::raft::{ConfState, EntryPayload, LogPosition};
use crate::replication::state::State;
use quorate_model::base::ids::{Incarnation, Term};
use quorate_model::base::time::Now;
use std::collections::BTreeSet;

/// The state of an agent, as the simulator checks it.
pub(crate) struct Inspection<'a> {
    pub(crate) applied: LogPosition,
    /// The replicated state after `applied`.
    pub(crate) state: &'a State,
    pub(crate) last: LogPosition,
    pub(crate) term: Term,
    /// The term in which this node is the leader, if it is.
    pub(crate) leader_term: Option<Term>,
    /// The voters and learners after the applied entries.
    pub(crate) conf_state: ConfState,
    /// True if this node is the leader and has applied everything before its term.
    pub(crate) is_active_leader: bool,
    /// True if this card of a pair may fence its partner.
    pub(crate) is_armed: bool,
    /// The term of the validation request that the participants of this node answer, or for which
    /// they have prepared a change.
    pub(crate) validation_term: Option<Term>,
    /// The number of requests without an outcome.
    pub(crate) pending_count: usize,
    /// The members to which this node has a connection.
    pub(crate) connected_peers: &'a BTreeSet<Incarnation>,
}

impl Agent {
    /// Returns the times at which the agent's thread must wake up, with their reasons.
    pub(crate) fn describe_deadlines(&self, now: Now) -> String {
        format!(
            "now {:?}, tick {:?}, rollback {:?}, slot {:?}, participant {:?}, pending {:?}, ack {:?}",
            now.monotonic,
            self.ctx.peers.tick_due(&self.ctx.core),
            rollback_deadline(&self.ctx, now),
            self.leader.validation_deadline(),
            self.member.participants_deadline(),
            self.session.pending_due(&self.ctx,),
            self.ack_due(now)
        )
    }

    /// Describes the state of the agent, to find the reason why a cluster makes no progress.
    pub(crate) fn describe_state(&self) -> String {
        format!(
            "term {}, leader {:?}, transfers to {:?}, log to {} committed to {} applied to {}, \
             {:?}, waits for {:?}",
            self.ctx.node.term(),
            self.ctx.node.leader(),
            self.ctx.node.transferring_to(),
            self.ctx.node.last_index(),
            self.ctx.node.committed(),
            self.ctx.applied,
            self.ctx.node.conf_state(),
            self.session.pending_ids()
        )
    }

    /// Handles a proposal of an earlier leader as if the `raft` crate had forwarded it
    /// (`Rule::ProposalsStay`).
    pub(crate) fn propose_forwarded(&mut self, entry: Vec<u8>) {
        if let Err(error) = self.ctx.core.node.propose(self.ctx.core.node.term(), entry) {
            logging::debug!(%error, "the forwarded proposal was dropped");
        }
    }

    /// Returns the waiting Raft frames of each member, as their own bytes and their long entries.
    pub(crate) fn waiting_frames(&self) -> Vec<Vec<(usize, &[EntryPayload])>> {
        self.member.waiting_frames()
    }

    /// Returns the current state.
    pub(crate) fn inspect(&self) -> Inspection<'_> {
        Inspection {
            applied: LogPosition { index: self.ctx.applied, term: self.ctx.applied_term },
            state: &self.ctx.state,
            last: self.ctx.node.last_position(),
            term: self.ctx.node.term(),
            leader_term: self.ctx.node.is_leader().then(|| self.ctx.node.term()),
            conf_state: self.ctx.node.conf_state(),
            is_active_leader: self.ctx.head.state().is_some(),
            is_armed: self.ctx.pair.is_armed(&self.ctx.core),
            validation_term: self.member.newest_validation_term(),
            pending_count: self.session.pending_ids().len(),
            connected_peers: self.ctx.peers.connected(),
        }
    }
}
