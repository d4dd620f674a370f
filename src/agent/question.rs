//! The question of a leader to a member about a change, and the participants that the change
//! concerns.

use crate::base::ids::{Incarnation, SessionId, Term};
use crate::base::limits::{FOOTPRINT_ROOTS_MAX, REQUIRED_SEARCH_ENTRIES_MAX};
use crate::base::steps::Steps;
use crate::base::time::{Now, Timestamp};
use crate::replication::message::{Prepare, PrepareAsk, VoteScope};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, Container, Key, KeyPath, Tree, diff};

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
    pub(super) scope: Option<VoteScope>,
    /// The time by which the member must answer, so that the leader does not go on without it.
    pub(super) due: Option<Timestamp>,
}

/// A question as the leader has sent it.
#[derive(Debug)]
pub(super) struct ArrivedQuestion {
    pub(super) leader: Incarnation,
    pub(super) prepare: Box<Prepare>,
    pub(super) scope: Option<VoteScope>,
    pub(super) due: Option<Timestamp>,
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
    /// Returns a question that arrives now.
    pub(super) fn new(
        now: Now,
        leader: Incarnation,
        prepare: Box<Prepare>,
        scope: Option<VoteScope>,
    ) -> Self {
        let due = scope.as_ref().map(|scope| now.monotonic.plus_ms(scope.within_ms));
        Self { leader, prepare, scope, due, after: None }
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

/// Returns whether a change may alter data at these paths. Unlike `concerns`, this leaves out nodes
/// above them that appear or disappear with other data only.
///
/// This runs on the agent's thread. So if a whole list is new, gone or in another order, and
/// `REQUIRED_SEARCH_ENTRIES_MAX` entries are not enough to know, the answer is yes.
pub(super) fn alters(schema: &Schema, paths: &[Vec<NodeId>], question: &Question) -> bool {
    let search = DataSearch { schema, entries: Steps::only(REQUIRED_SEARCH_ENTRIES_MAX) };
    let sides = [&question.before, &question.after];
    changed_paths(&question.before, &question.after).iter().any(|root| {
        let is_altered = |path: &Vec<NodeId>| {
            root.0.iter().zip(path).all(|((a, _), b)| a == b)
                && sides.iter().any(|tree| search.may_hold(&tree.root, path, &root.0, false))
        };
        paths.is_empty() || paths.iter().any(is_altered)
    })
}

/// A search for data within changed nodes.
struct DataSearch<'a> {
    schema: &'a Schema,
    /// The list entries that it may still visit without knowing their keys.
    entries: Steps<'a>,
}

impl DataSearch<'_> {
    /// Returns whether `parent` may have data at `path` within the changed node at `root`. Default
    /// values count if they come or go with a list entry or a container with `presence`
    /// (`with_defaults`).
    fn may_hold(
        &self,
        parent: &Container,
        path: &[NodeId],
        root: &[(NodeId, Option<Key>)],
        with_defaults: bool,
    ) -> bool {
        let Some((&node, rest)) = path.split_first() else { return true };
        let deeper = root.get(1..).unwrap_or_default();
        let is_implied = |node: NodeId| self.schema.node(node).is_non_presence_container();
        let defaults_below = with_defaults || deeper.is_empty() && !is_implied(node);
        let holds = |child: &Container| self.may_hold(child, rest, deeper, defaults_below);
        let has_default =
            |node: &NodeId| is_implied(*node) || !self.schema.node(*node).defaults().is_empty();
        match (parent.get(node), root.first().and_then(|(_, key)| key.as_ref())) {
            (None, _) => with_defaults && path.iter().all(has_default),
            (Some(ChildRef::Container(child)), _) => holds(child),
            (Some(ChildRef::List(list)), Some(key)) => list.get(key).is_some_and(holds),
            (Some(ChildRef::List(list)), None) => {
                list.iter().any(|(_, entry)| self.entries.take(1).is_err() || holds(entry))
            }
            (Some(ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_)), _) => true,
        }
    }
}
