//! The question of a leader to a member about a change, and the participants that the change
//! concerns.

use crate::base::ids::{Incarnation, SessionId, Term};
use crate::base::limits::FOOTPRINT_ROOTS_MAX;
use crate::replication::message::{Prepare, PrepareAsk, Scope};
use crate::yang::schema::NodeId;
use crate::yang::tree::{KeyPath, Tree, diff};

/// The question of a leader to a member about a change.
#[derive(Debug, Clone)]
pub(super) struct Question {
    pub(super) term: Term,
    pub(super) slot: u64,

    pub(super) before: Tree,
    pub(super) after: Tree,
    pub(super) user: String,
    pub(super) session: Option<SessionId>,
    pub(super) ask: PrepareAsk,
    /// `None` below the feature level `SEPARATE_VOTES`, where no other vote is open.
    pub(super) scope: Option<Scope>,
}

/// A question as the leader has sent it.
#[derive(Debug)]
pub(super) struct ArrivedQuestion {
    pub(super) leader: Incarnation,
    pub(super) prepare: Box<Prepare>,
    pub(super) scope: Option<Scope>,
    /// The result of the change, in place of the diff, if this member is the leader.
    pub(super) after: Option<Tree>,
}

/// Identifies the question that a vote answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct QuestionId {
    pub(super) term: Term,
    pub(super) slot: u64,
    pub(super) ask: PrepareAsk,
}

impl Question {
    pub(super) fn id(&self) -> QuestionId {
        QuestionId { term: self.term, slot: self.slot, ask: self.ask }
    }

    /// Returns the term and the number of the slot on which the change is stacked.
    pub(super) fn below(&self) -> Option<(Term, u64)> {
        Some((self.term, self.scope.as_ref()?.below?))
    }
}

impl ArrivedQuestion {
    /// Returns the question of another member.
    pub(super) fn new(leader: Incarnation, prepare: Box<Prepare>, scope: Option<Scope>) -> Self {
        Self { leader, prepare, scope, after: None }
    }

    pub(super) fn id(&self) -> QuestionId {
        QuestionId { term: self.prepare.term, slot: self.prepare.slot, ask: self.prepare.ask }
    }

    /// Returns the term and the number of its slot.
    pub(super) fn slot(&self) -> (Term, u64) {
        (self.prepare.term, self.prepare.slot)
    }

    /// Returns the term and the number of the slot on which the change is stacked.
    pub(super) fn below(&self) -> Option<(Term, u64)> {
        Some((self.prepare.term, self.scope.as_ref()?.below?))
    }
}

/// Returns the paths that a change touches. If there are too many, they are combined into common
/// parents.
pub(super) fn changed_paths(before: &Tree, after: &Tree) -> Vec<KeyPath> {
    diff(before, after).roots(FOOTPRINT_ROOTS_MAX)
}

/// Returns whether a participant that is registered for `paths` is concerned by changes at
/// `changed`. Without paths, every change concerns it.
pub(super) fn concerns(paths: &[Vec<NodeId>], changed: &[KeyPath]) -> bool {
    let touches = |path: &Vec<NodeId>| {
        changed.iter().any(|root| root.0.iter().zip(path).all(|((a, _), b)| a == b))
    };
    !changed.is_empty() && (paths.is_empty() || paths.iter().any(touches))
}
