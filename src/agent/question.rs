//! The question of a leader to a member about a change, and the participants that the change
//! concerns.

use crate::base::ids::{Incarnation, SessionId, Term};
use crate::base::limits::FOOTPRINT_ROOTS_MAX;
use crate::replication::message::{Prepare, PrepareAsk, Scope};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, KeyPath, Tree, diff};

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

/// Returns whether a change concerns these paths, and may change data there. Unlike `concerns`, this
/// leaves out a container above them that only appears or disappears with other data.
pub(super) fn alters(schema: &Schema, paths: &[Vec<NodeId>], question: &Question) -> bool {
    let Question { before, after, .. } = question;
    let is_used = |path: &&Vec<NodeId>| !lacks(schema, before, path) || !lacks(schema, after, path);
    let used: Vec<Vec<NodeId>> = paths.iter().filter(is_used).cloned().collect();
    (paths.is_empty() || !used.is_empty()) && concerns(&used, &changed_paths(before, after))
}

/// Returns true if a tree has nothing at a path, and neither a list nor a container with `presence`
/// on the way there. These would bring default values with them.
fn lacks(schema: &Schema, tree: &Tree, path: &[NodeId]) -> bool {
    let mut parent = &tree.root;
    for &node in path {
        match parent.get(node) {
            None => return true,
            Some(ChildRef::Container(child)) if schema.node(node).is_non_presence_container() => {
                parent = child;
            }
            Some(_) => return false,
        }
    }
    false
}
