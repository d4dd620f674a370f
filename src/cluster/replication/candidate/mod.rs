//! The candidate that all members of a cluster share (PROTOCOL Q1 to Q8).

pub(crate) mod editors;
pub(crate) mod lost_edits;
pub(crate) mod rollback;
pub(crate) mod step;

use self::editors::Editors;
use self::lost_edits::LostEdits;
use self::rollback::RollbackState;
use self::step::CandidateStep;
use super::confirmed_commit::CommitParameters;
use super::state::State;
use quorate_model::base::ids::SessionKey;
use quorate_model::base::time::WallTime;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::running::Running;
use quorate_model::request::edit::member_changes::with_local_data_of;
use quorate_model::state::view::candidate_editors::CandidateChanges;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::sync::Arc;

/// The candidate of the cluster while it has edits. Without any, it is running.
///
/// Invariant: it has node-local data only of `member`, and only that member has edited them.
#[derive(Debug, Clone, PartialEq)]
pub struct SharedCandidate {
    /// The member in whose view the candidate is.
    pub(crate) member: SmolStr,
    pub(crate) candidate: Candidate,
    pub(crate) rollback: RollbackState,
    /// Empty below the feature level `ONE_CANDIDATE`.
    pub(crate) editors: Editors,
}

impl SharedCandidate {
    pub(crate) fn new(member: SmolStr, candidate: Candidate) -> Self {
        Self { member, candidate, rollback: RollbackState::Common, editors: Editors::default() }
    }

    /// Returns the candidate that a session reads and edits.
    pub(crate) fn visible_to(&self, session: Option<SessionKey>) -> &Candidate {
        self.rollback.visible_to(&self.candidate, session)
    }

    /// Returns whether an edit of the session is a step from `candidate`. Otherwise it replaces it.
    pub(crate) fn is_continued_by(&self, session: Option<SessionKey>) -> bool {
        self.rollback.author().is_none_or(|author| session == Some(author))
    }

    /// Returns whether a session finds changes of node-local data, which must stay with `member`.
    pub(crate) fn has_local_changes(
        &self,
        schema: &Schema,
        state: &State,
        session: Option<SessionKey>,
    ) -> bool {
        let Some(layout) = state.running.layout() else { return false };

        // The author of a confirmed commit can commit it again after its rollback (Q4).
        let has_tried_local_data = |restored: &Running| {
            let restored = restored.view(&self.member);
            with_local_data_of(&state.running, &restored, self.candidate.base()) != restored
        };
        let has_tried = match (&self.rollback, &state.confirmed) {
            (RollbackState::OnPendingCommit(_), Some(pending)) => {
                has_tried_local_data(&pending.base)
            }
            (RollbackState::Undone { author, .. }, _) if session == Some(*author) => {
                has_tried_local_data(&state.running)
            }
            (
                RollbackState::Common
                | RollbackState::OnPendingCommit(_)
                | RollbackState::Undone { .. },
                _,
            ) => false,
        };
        has_tried || layout.has_local_data_in(schema, self.visible_to(session).footprint())
    }

    /// Describes the changes for the sessions that they block.
    pub(crate) fn changes_at(
        &self,
        schema: &Schema,
        state: &State,
        now: WallTime,
    ) -> CandidateChanges {
        let is_local = self.has_local_changes(schema, state, None);
        let local_member = is_local.then(|| self.member.to_string());
        CandidateChanges { local_member, ..self.editors.changes_at(now) }
    }

    /// Returns the same edits of shared data in the view of another member (Q5).
    pub(crate) fn moved_to(&self, running: &Running, member: &str) -> Self {
        let mut moved = self.clone();
        if self.member == member {
            return moved;
        }

        let view = running.view(member);
        let convert = |tree: &Tree| with_local_data_of(running, tree, &view);
        moved.member = member.into();
        moved.candidate = self.candidate.converted(convert);
        if let RollbackState::Undone { remaining, .. } = &mut moved.rollback {
            **remaining = remaining.converted(convert);
        }
        moved
    }
}

/// A request on the candidate of the cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum CandidateRequest {
    Edit {
        edit: Arc<Edit>,
        must_validate: bool,
    },
    Discard,
    Lock,
    Unlock,
    Validate,
    /// `confirms` is as in `CandidateChange`.
    Commit {
        parameters: CommitParameters,
        confirms: bool,
    },
    CopyToRunning,
}

/// A log entry about the candidate of the cluster. From the feature level `ONE_CANDIDATE` on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CandidateUpdate {
    /// An edit in the view of this member. Its explicit nodes are a difference.
    Edit { member: SmolStr, step: Box<CandidateStep> },
    /// The leader has emptied the candidate to free memory (Q7).
    Evict,
    /// The leader has refused a commit because of lost edits (Q6).
    LossReported,
}

/// Whether the candidate survives the upgrade to the feature level `ONE_CANDIDATE` (Q8).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CandidateAtUpgrade {
    /// True if the leader uses the logged candidate both before and afterwards.
    pub(crate) is_kept: bool,
    /// The edits that the candidate has lost before. Until then, members need not agree on them.
    pub(crate) lost_edits: LostEdits,
}
