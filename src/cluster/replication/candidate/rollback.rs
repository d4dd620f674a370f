//! The effect of a rollback on a shared candidate that was edited on top of the undone commit (PROTOCOL Q4).
//!
//! The session that made the commit keeps the candidate as it has seen it. The commit may have
//! cut the device off, so it is removed from the candidate of all other sessions.

use crate::replication::confirmed_commit::ConfirmedCommit;
use quorate_model::base::ids::{Revision, SessionKey};
use quorate_model::datastore::candidate::Candidate;
use quorate_model::request::edit::undone_commit::{edits_alone, with_base};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;

/// The relation between an edited candidate and a confirmed commit in its base.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) enum RollbackState {
    /// All sessions have the same candidate, also after a rollback.
    #[default]
    Common,
    /// This session has edited the candidate after its confirmed commit.
    OnPendingCommit(SessionKey),
    /// That commit has been undone. The edited candidate still contains it, and only `author` uses it.
    Undone {
        author: SessionKey,
        /// The candidate of all others: the same edits on the restored configuration.
        remaining: Box<Candidate>,
    },
}

/// Identifies a pending confirmed commit and its owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PendingCommitId {
    /// The revision before the first commit of the sequence, which identifies it.
    pub(crate) base_revision: Revision,
    pub(crate) owner: SessionKey,
}

/// A confirmed commit that was cancelled or rolled back.
#[derive(Debug, Clone)]
pub(crate) struct UndoneCommit {
    pub(crate) commit: PendingCommitId,
    /// The revision that has restored `running`.
    pub(crate) revision: Revision,
    pub(crate) running: Tree,
}

impl PendingCommitId {
    pub(crate) fn from_pending(pending: &ConfirmedCommit) -> Self {
        Self { base_revision: pending.base_revision, owner: pending.owner }
    }

    /// Returns whether the base of the candidate contains this commit.
    pub(crate) fn is_in_base_of(self, candidate: &Candidate) -> bool {
        candidate.base_revision() > self.base_revision
    }
}

impl RollbackState {
    /// Returns the candidate that a session reads and edits.
    pub(crate) fn visible_to<'a>(
        &'a self,
        edited: &'a Candidate,
        session: Option<SessionKey>,
    ) -> &'a Candidate {
        match self {
            Self::Undone { author, remaining } if session != Some(*author) => remaining,
            Self::Common | Self::OnPendingCommit(_) | Self::Undone { .. } => edited,
        }
    }

    /// Returns the candidate that a session commits, validates or copies.
    pub(crate) fn to_commit(
        &self,
        schema: &Schema,
        edited: &Candidate,
        session: Option<SessionKey>,
    ) -> Candidate {
        match self {
            Self::Undone { author, remaining } if session == Some(*author) => {
                with_base(schema, edited, remaining.base_revision(), remaining.base())
            }
            Self::Common | Self::OnPendingCommit(_) | Self::Undone { .. } => {
                self.visible_to(edited, session).clone()
            }
        }
    }

    /// Returns whether a session sees changes in the candidate.
    pub(crate) fn is_modified(&self, edited: &Candidate, session: Option<SessionKey>) -> bool {
        match self {
            Self::Undone { remaining, .. } => {
                self.visible_to(edited, session).tree() != remaining.base()
            }
            Self::Common | Self::OnPendingCommit(_) => edited.is_modified(),
        }
    }

    /// Returns the session whose undone commit is still in the edited candidate.
    pub(crate) fn author(&self) -> Option<SessionKey> {
        match self {
            Self::Undone { author, .. } => Some(*author),
            Self::Common | Self::OnPendingCommit(_) => None,
        }
    }

    /// Records that `session` has edited the candidate that it sees. The result is `edited`.
    pub(crate) fn record_edit(
        &mut self,
        schema: &Schema,
        edited: &Candidate,
        session: SessionKey,
        pending: Option<PendingCommitId>,
    ) {
        match self {
            Self::Undone { author, remaining } if *author == session => {
                **remaining =
                    edits_alone(schema, edited, remaining.base_revision(), remaining.base());
            }
            Self::Common | Self::OnPendingCommit(_) | Self::Undone { .. }
                if pending.is_some_and(|it| it.owner == session && it.is_in_base_of(edited)) =>
            {
                *self = Self::OnPendingCommit(session);
            }
            Self::Undone { .. } => *self = Self::Common,
            Self::Common | Self::OnPendingCommit(_) => {}
        }
    }

    /// Takes an undone commit out of the candidate, if its base contains it. Doing it twice is harmless.
    pub(crate) fn undo(&mut self, schema: &Schema, edited: &mut Candidate, undone: &UndoneCommit) {
        let UndoneCommit { commit, revision, running } = undone;
        let is_affected = commit.is_in_base_of(edited) && edited.base_revision() < *revision;
        if !is_affected || self.author().is_some() {
            return;
        }

        let remaining = edits_alone(schema, edited, *revision, running);
        match *self {
            Self::OnPendingCommit(author) => {
                *self = Self::Undone { author, remaining: Box::new(remaining) }
            }
            Self::Common | Self::Undone { .. } => *edited = remaining,
        }
    }
}
