//! Keeps a commit from answering ok for edits that the agent has discarded (PROTOCOL Q6).

use super::CandidateUpdate;
use crate::replication::entry::Body;
use crate::replication::state::{LockTarget, State};
use serde::{Deserialize, Serialize};

/// The edits that one candidate has lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LostEdits {
    #[default]
    None,
    /// No client knows of the loss. Its next edits may continue a change whose start is lost.
    Unnoticed(LossCause),
    /// A client knows that the candidate was emptied, so its next edit begins a whole change.
    Noticed(LossCause),
}

/// The reason why the agent has emptied a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LossCause {
    /// The cluster has switched to new YANG modules.
    Models,
    /// The candidate has kept too much of an old revision in memory.
    Memory,
    /// Another candidate has taken its place, after `finish-upgrade` or `cluster init`.
    Replaced,
    /// Its author could commit only a part of an undone confirmed commit again (Q5).
    Undone,
}

impl LossCause {
    /// Returns the text for errors and for the log.
    pub(crate) fn explanation(self) -> &'static str {
        match self {
            Self::Models => "the switch to new YANG modules has discarded changes in the candidate",
            Self::Memory => {
                "running has changed so much that the changes in the candidate were discarded to \
                 free memory"
            }
            Self::Replaced => {
                "`quorate cluster finish-upgrade` or `init` has replaced the candidate, and \
                 discarded its changes"
            }
            Self::Undone => {
                "the changes in the candidate were discarded with a confirmed commit, because that \
                 had node-local data of another member"
            }
        }
    }
}

impl LostEdits {
    /// Returns why the candidate must not be committed, if it lacks edits that were answered with ok.
    pub(crate) fn cause(self) -> Option<LossCause> {
        match self {
            Self::None => None,
            Self::Unnoticed(cause) | Self::Noticed(cause) => Some(cause),
        }
    }

    /// Handles a refused commit, or a lock, which proves that there are no changes (RFC 6241, 7.5).
    pub(crate) fn mark_noticed(&mut self) {
        if let Self::Unnoticed(cause) = *self {
            *self = Self::Noticed(cause);
        }
    }

    /// Handles an accepted edit.
    pub(crate) fn record_edit(&mut self) {
        if let Self::Noticed(_) = self {
            *self = Self::None;
        }
    }

    /// Clears the record, for a request that empties the candidate anyway.
    pub(crate) fn forget(&mut self) {
        *self = Self::None;
    }

    /// Updates the record for an entry that has taken effect on the state `before`.
    pub(crate) fn apply_entry(&mut self, before: &State, body: &Body) {
        let had_edits = || {
            before.candidate.as_ref().is_some_and(|shared| shared.visible_to(None).is_modified())
        };

        if let Body::CandidateUpdate { update, .. } = body {
            match update {
                CandidateUpdate::Edit { .. } => self.record_edit(),
                CandidateUpdate::Evict => *self = Self::Unnoticed(LossCause::Memory),
                CandidateUpdate::LossReported => self.mark_noticed(),
            }
        } else if matches!(body, Body::Schema { .. }) && had_edits() {
            *self = Self::Unnoticed(LossCause::Models);
        } else if matches!(body, Body::Lock { target: LockTarget::Candidate, .. }) {
            self.mark_noticed();
        } else if matches!(body, Body::Candidate { step: Some(_), .. }) {
            self.record_edit();
        } else if matches!(body, Body::Candidate { step: None, .. })
            || matches!(body, Body::Unlock { target: LockTarget::Candidate, .. })
            || matches!(body, Body::Decision(decision) if decision.empties_candidate)
        {
            self.forget();
        }
    }
}
