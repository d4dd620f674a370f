//! The validation request that a leader sends to a member, and the participants that a change
//! affects.

use crate::limits::{REQUIRED_SEARCH_ENTRIES_MAX, REQUIRED_SEARCH_STEPS_MAX};
use crate::replication::message::{Prepare, PrepareKind, ValidationScope};
use quorate_model::api::hook::registered_paths;
use quorate_model::base::ids::{Incarnation, SessionId, Term};
use quorate_model::base::limits::FOOTPRINT_ROOTS_MAX;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::{Now, Timestamp};
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{
    ChildRef, ContainerRef, Diff, Key, KeyPath, Tree, diff, shortened_diff,
};
use quorate_model::yang::xpath::{Baseline, DefaultSearch, Influences};
use smol_str::SmolStr;

/// The request of a leader that the participants of a member validate a change.
#[derive(Debug, Clone)]
pub(in crate::agent) struct ValidationRequest {
    pub(in crate::agent) term: Term,
    pub(in crate::agent) slot: u64,
    /// The view of this member.
    pub(in crate::agent) before: Tree,
    pub(in crate::agent) after: Tree,
    /// The configuration of all members after the change.
    pub(in crate::agent) result: Running,
    pub(in crate::agent) user: String,
    pub(in crate::agent) session: Option<SessionId>,
    pub(in crate::agent) kind: PrepareKind,
    pub(in crate::agent) scope: ValidationScope,
    /// The time by which the member must answer, so that the leader does not go on without it.
    pub(in crate::agent) deadline: Timestamp,
}

/// A validation request as the leader has sent it.
#[derive(Debug)]
pub(in crate::agent) struct ReceivedValidation {
    pub(in crate::agent) leader: Incarnation,
    pub(in crate::agent) prepare: Box<Prepare>,
    pub(in crate::agent) scope: ValidationScope,
    pub(in crate::agent) deadline: Timestamp,
    /// The result of the change, in place of the diff, if this member is the leader.
    pub(in crate::agent) result: Option<Running>,
    /// The member whose view the diff changes. Empty if everything is shared.
    pub(in crate::agent) member: SmolStr,
}

/// Identifies the validation request that a verdict answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) struct ValidationId {
    pub(in crate::agent) term: Term,
    pub(in crate::agent) slot: u64,
    pub(in crate::agent) kind: PrepareKind,
}

impl ValidationRequest {
    pub(in crate::agent) fn id(&self) -> ValidationId {
        ValidationId { term: self.term, slot: self.slot, kind: self.kind }
    }

    /// Returns the term and the number of the slot on which the change is stacked.
    pub(in crate::agent) fn parent_slot(&self) -> Option<(Term, u64)> {
        Some((self.term, self.scope.base_slot?))
    }
}

impl ReceivedValidation {
    /// Returns a validation request that arrives now.
    pub(in crate::agent) fn new(
        now: Now,
        leader: Incarnation,
        prepare: Box<Prepare>,
        scope: ValidationScope,
    ) -> Self {
        let due = now.monotonic.plus_ms(scope.within_ms);
        Self { leader, prepare, scope, deadline: due, result: None, member: SmolStr::default() }
    }

    pub(in crate::agent) fn id(&self) -> ValidationId {
        ValidationId { term: self.prepare.term, slot: self.prepare.slot, kind: self.prepare.kind }
    }

    /// Returns the request with a diff that changes the view of this member.
    pub(in crate::agent) fn in_view_of(self, member: SmolStr) -> Self {
        Self { member, ..self }
    }

    /// Returns the term and the number of its slot.
    pub(in crate::agent) fn slot(&self) -> (Term, u64) {
        (self.prepare.term, self.prepare.slot)
    }

    /// Returns the term and the number of the slot on which the change is stacked.
    pub(in crate::agent) fn parent_slot(&self) -> Option<(Term, u64)> {
        Some((self.prepare.term, self.scope.base_slot?))
    }
}

/// Returns the paths that a change touches. If there are too many, they are combined into common
/// parents.
pub(in crate::agent) fn changed_paths(before: &Tree, after: &Tree) -> Vec<KeyPath> {
    shortened_diff(before, after, FOOTPRINT_ROOTS_MAX).roots(FOOTPRINT_ROOTS_MAX)
}

/// Returns whether a participant that is registered for `paths` is concerned by changes at
/// `changed`. Without paths, every change concerns it.
pub(in crate::agent) fn paths_overlap(paths: &[Vec<NodeId>], changed: &[KeyPath]) -> bool {
    let touches = |path: &Vec<NodeId>| {
        changed.iter().any(|root| root.0.iter().zip(path).all(|((a, _), b)| a == b))
    };
    !changed.is_empty() && (paths.is_empty() || paths.iter().any(touches))
}

/// The paths of a required application. Their data must not change unless it has validated the change.
pub(in crate::agent) struct RequiredPaths {
    /// Empty if the application is required for all data.
    paths: Vec<(Vec<NodeId>, Influences)>,
    /// These paths, and those of the data on which their defaults depend.
    pub(in crate::agent) watched_paths: Vec<Vec<NodeId>>,
}

impl RequiredPaths {
    pub(in crate::agent) fn new(schema: &Schema, paths: &[Vec<NodeId>]) -> Self {
        let own: Vec<_> =
            paths.iter().map(|path| (path.clone(), Influences::for_path(schema, path))).collect();
        let outside = own.iter().flat_map(|(_, influences)| influences.outside());
        Self { watched_paths: registered_paths(paths.iter().chain(outside)), paths: own }
    }

    /// Returns whether a change may alter these data, or their defaults. Unlike `paths_overlap`,
    /// this leaves out nodes above them that appear or disappear with other data only.
    ///
    /// This runs on the agent's thread. So if `REQUIRED_SEARCH_ENTRIES_MAX` entries or
    /// `REQUIRED_SEARCH_STEPS_MAX` steps are not enough to know, the answer is yes.
    pub(in crate::agent) fn is_altered(&self, schema: &Schema, before_after: [&Tree; 2]) -> bool {
        let [entries, steps] =
            [REQUIRED_SEARCH_ENTRIES_MAX, REQUIRED_SEARCH_STEPS_MAX].map(Steps::only);
        // The defaults of deleted entries are those of new ones in the opposite change.
        let directions = [before_after, [before_after[1], before_after[0]]]
            .map(|before_after| (before_after, diff(before_after[0], before_after[1])));
        let roots = directions[0].1.roots(FOOTPRINT_ROOTS_MAX);
        let is_altered = |(within, influences): &(Vec<NodeId>, Influences)| {
            let is_in = |root: &KeyPath| {
                root.0.iter().zip(within).all(|((a, _), b)| a == b)
                    && before_after
                        .iter()
                        .any(|tree| may_contain(tree.root.as_ref(), within, &root.0, &entries))
            };
            let switches = |(before_after, difference): &([&Tree; 2], Diff)| {
                let before_after = *before_after;
                let search = DefaultSearch {
                    schema,
                    within,
                    influences,
                    before_after,
                    difference,
                    baseline: Baseline::InUse,
                };
                search.run(&steps, &mut |_, _| Err(Stopped)).is_err()
            };
            roots.iter().any(is_in) || directions.iter().any(switches)
        };
        !roots.is_empty() && (self.paths.is_empty() || self.paths.iter().any(is_altered))
    }
}

/// Returns whether `parent` may have stored data at `path` within the changed node at `root`. `entries`
/// are the list entries that the search may still visit without knowing their keys.
fn may_contain(
    parent: ContainerRef<'_>,
    path: &[NodeId],
    root: &[(NodeId, Option<Key>)],
    entries: &Steps<'_>,
) -> bool {
    let Some((&node, rest)) = path.split_first() else { return true };
    let holds = |child: ContainerRef<'_>| {
        may_contain(child, rest, root.get(1..).unwrap_or_default(), entries)
    };
    match (parent.get(node), root.first().and_then(|(_, key)| key.as_ref())) {
        (None, _) => false,
        (Some(ChildRef::Container(child)), _) => holds(child),
        (Some(ChildRef::List(list)), Some(key)) => list.get(key).is_some_and(holds),
        (Some(ChildRef::List(list)), None) => {
            list.iter().any(|(_, entry)| entries.take(1).is_err() || holds(entry))
        }
        (Some(ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_)), _) => true,
    }
}
