//! The edits and locks that candidates have lost, as far as the replicated state does not have them
//! (PROTOCOL Q6, Q8).

use crate::agent::core::Core;
use crate::level::ONE_CANDIDATE;
use crate::replication::candidate::editors::Editors;
use crate::replication::candidate::lost_edits::{LossCause, LostEdits};
use crate::replication::entry::Body;
use crate::replication::state::{LockTarget, State};
use quorate_model::base::ids::SessionKey;
use std::collections::{BTreeMap, BTreeSet};

/// The discarded edits and lost locks that this member tracks outside the log.
#[derive(Debug, Default)]
pub(in crate::agent) struct CandidateLosses {
    /// The edits that the candidate of this node has lost. They also count after it has gone out of use.
    pub(in crate::agent) own_edits: LostEdits,
    /// The edits that the logged candidate has lost, below the feature level `ONE_CANDIDATE`.
    pub(in crate::agent) logged_edits: LostEdits,
    /// The lost edits of each open session. Requests of other sessions do not clear them.
    pub(in crate::agent) by_session: BTreeMap<SessionKey, LostEdits>,
    /// The open sessions whose lock has ended with its candidate, until their `<unlock>`.
    pub(in crate::agent) ended_locks: BTreeSet<SessionKey>,
}

impl CandidateLosses {
    /// Returns the losses after a start. `had_edits` is true if a switch of models has discarded edits.
    pub(in crate::agent) fn new(had_edits: bool) -> Self {
        let own_edits =
            if had_edits { LostEdits::Unnoticed(LossCause::Models) } else { LostEdits::None };
        Self { own_edits, ..Self::default() }
    }

    /// Returns the edits that the logged candidate of this state has lost.
    pub(in crate::agent) fn logged_losses(&self, state: &State) -> LostEdits {
        if state.level >= ONE_CANDIDATE { state.lost_edits } else { self.logged_edits }
    }
}

impl Core {
    /// Handles an entry that has changed the state from `before`.
    pub(in crate::agent) fn track_candidate_losses(&mut self, before: &State, body: &Body) {
        self.track_level_raise(before);
        self.candidate_losses.logged_edits.apply_entry(before, body);

        if let (Some(shared), None) = (&before.candidate, &self.state.candidate)
            && let LostEdits::Unnoticed(cause) = self.state.lost_edits
        {
            self.record_lost_edits(&shared.editors, cause);
        }

        // A client that knows of the loss may send its edits again through any member.
        let own_id = self.parameters.incarnation;
        let is_followed = match self.candidate_losses.own_edits {
            LostEdits::None => false,
            LostEdits::Noticed(_) => true,
            LostEdits::Unnoticed(_) => {
                body.request().is_some_and(|request| request.txid.incarnation == own_id)
            }
        };
        if is_followed && self.shares_candidate() {
            self.candidate_losses.own_edits.apply_entry(before, body);
        }
    }

    /// Records that the open sessions of this member among the editors have lost their edits.
    pub(in crate::agent) fn record_lost_edits(&mut self, editors: &Editors, cause: LossCause) {
        let (own_id, boot) = (self.parameters.incarnation, self.parameters.boot.counter);
        for session in editors.sessions() {
            if session.is_of(own_id, boot) && self.origin.is_open(session.id) {
                self.candidate_losses.by_session.insert(session, LostEdits::Unnoticed(cause));
            }
        }
    }

    /// Records what the logged candidate has lost, if the level `ONE_CANDIDATE` has come since `before`.
    pub(in crate::agent) fn track_level_raise(&mut self, before: &State) {
        // A replay of the log must not report the same loss again.
        if before.level >= ONE_CANDIDATE || self.state.level < ONE_CANDIDATE || !self.is_serving {
            return;
        }

        let (own_id, boot) = (self.parameters.incarnation, self.parameters.boot.counter);
        if let Some(lock) = before.lock(LockTarget::Candidate)
            && self.state.lock(LockTarget::Candidate) != Some(lock)
            && lock.session.is_of(own_id, boot)
            && self.origin.is_open(lock.session.id)
        {
            self.candidate_losses.ended_locks.insert(lock.session);
        }

        let had_edits = before
            .candidate
            .as_ref()
            .is_some_and(|candidate| candidate.visible_to(None).is_modified());
        let cause =
            had_edits.then_some(LossCause::Replaced).or(self.candidate_losses.logged_edits.cause());
        if let Some(cause) = cause.filter(|_| !self.shares_candidate()) {
            self.candidate_losses.own_edits = LostEdits::Unnoticed(cause);
        }
    }
}
