//! Transfers of leadership.

use crate::raft::RaftNode;
use quorate_model::base::ids::Incarnation;

/// The reason why leadership cannot be transferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TransferError {
    /// Only the leader can transfer leadership.
    #[error("this member is not the leader")]
    NotLeader,
    /// The new leader must be another voter.
    #[error("member {0} is not another voter")]
    NotAVoter(Incarnation),
}

impl RaftNode {
    /// Starts to transfer leadership to the voter `to`. Proposals are dropped until `to` is the
    /// leader or an election timeout has passed.
    pub(crate) fn transfer_leader(&mut self, to: Incarnation) -> Result<(), TransferError> {
        if !self.is_leader() {
            return Err(TransferError::NotLeader);
        }
        if to == self.id() || !self.conf_state().voters.contains(&to) {
            return Err(TransferError::NotAVoter(to));
        }
        self.raw.transfer_leader(to.0);
        Ok(())
    }

    /// Steps down without a successor. The others start an election after their timeout.
    pub(crate) fn step_down(&mut self) {
        if self.is_leader() {
            let term = self.term().0;
            self.raw.raft.become_follower(term, 0);
            self.renew_timeout();
        }
    }

    /// Returns the voter with the most complete log, as the target of a leadership transfer.
    pub(crate) fn best_other_voter(&self) -> Option<Incarnation> {
        self.best_voter_where(|_| true)
    }

    /// Returns the voter with the most complete log among those for which `fit` is true.
    pub(crate) fn best_voter_where(
        &self,
        fit: impl Fn(Incarnation) -> bool,
    ) -> Option<Incarnation> {
        let voters = self.conf_state().voters;
        let progress = self.raw.raft.prs();
        voters
            .into_iter()
            .filter(|voter| *voter != self.id() && fit(*voter))
            .filter_map(|voter| progress.get(voter.0).map(|peer| (peer, voter)))
            .max_by_key(|(peer, voter)| {
                (peer.recent_active, peer.matched, std::cmp::Reverse(*voter))
            })
            .map(|(_, voter)| voter)
    }
}
