//! Finds the list entries whose constraints read a changed node outside of them. It follows the trail of
//! the node backwards: from the values by which it is selected to the leafs that have these values.

use super::NodeStep;
use super::index::Index;
use super::rules::RuleId;
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, Key, Tree};
use crate::yang::validate::index_rows::{
    RowDemand, first_keys, lists_to, path_from_keys, push_key,
};
use crate::yang::xpath::analysis::shared_parts::SharedPart;
use crate::yang::xpath::analysis::trails::{GuardValue, Trail, TrailGuard};
use crate::yang::xpath::{Defaults, EvaluationError, Evaluator, NOTHING};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A node that a rule in a list reads outside of its entry.
#[derive(Debug)]
pub(super) struct FarRead {
    pub(super) rule: RuleId,
    pub(super) trail: Trail,
    pub(super) shared: Option<Arc<SharedPart>>,
    /// It is enough to check this many of the instances that look up one value.
    pub(super) enough: usize,
}

/// A tree, with its index if there is one.
#[derive(Clone, Copy)]
pub(super) struct IndexedTree<'a> {
    pub(super) tree: &'a Tree,
    pub(super) index: Option<&'a Index>,
}

impl<'a> IndexedTree<'a> {
    pub(super) fn evaluator(self, schema: &'a Schema, steps: &'a Steps<'a>) -> Evaluator<'a> {
        let mut evaluator =
            Evaluator::new(schema, self.tree.root.as_ref(), Defaults::OfConfiguration)
                .stoppable(steps);
        evaluator.rows = self.index.map(|index| index.rows(schema));
        evaluator
    }
}

/// Follows trails for one change.
pub(super) struct TrailFollower<'a> {
    schema: &'a Schema,
    /// Before and after the change.
    trees: [IndexedTree<'a>; 2],
    steps: &'a Steps<'a>,
    /// The rules to check, each in all its instances whose keys begin with these.
    pub(super) found: BTreeSet<(RuleId, Vec<u8>)>,
    /// The searches that had results, by the address of their trail.
    searched: BTreeSet<(usize, Vec<u8>, Vec<RowDemand>)>,
    /// Says whether the result of a shared part has changed, by its address and the keys of its base.
    shared: BTreeMap<(usize, Vec<u8>), bool>,
}

/// An instance with its ancestors. A list entry stands as a container, and a leaf-list entry as a leaf.
struct Ancestry<'a> {
    nodes: Vec<(Option<NodeId>, ChildRef<'a>)>,
    keys: Vec<u8>,
}

/// A walk to those instances of the node of a trail that lie at or below `location`.
struct TrailWalk<'w> {
    read: &'w FarRead,
    trail: &'w Trail,
    route: Vec<NodeId>,
    location: &'w [NodeStep],
}

impl<'a> TrailFollower<'a> {
    /// Returns the tree after the change.
    pub(super) fn after(&self) -> &'a Tree {
        let [_, after] = self.trees;
        after.tree
    }

    pub(super) fn new(
        schema: &'a Schema,
        trees: [IndexedTree<'a>; 2],
        steps: &'a Steps<'a>,
    ) -> Self {
        let (found, searched, shared) = Default::default();
        Self { schema, trees, steps, found, searched, shared }
    }

    /// Finds the readers of the nodes at or below `location`, all of which have changed.
    pub(super) fn changed(&mut self, read: &FarRead, location: &[NodeStep]) -> Result<(), Stopped> {
        if self.is_unused(&read.trail) || self.found.contains(&(read.rule, Vec::new())) {
            return Ok(());
        }
        self.trees.into_iter().try_for_each(|it| self.walk(it.tree, read, &read.trail, location))
    }

    /// Returns whether a leaf by which the trail selects nodes has no instance that outlasts the change.
    fn is_unused(&self, trail: &Trail) -> bool {
        trail.guards.iter().any(|guard| {
            let GuardValue::Of { source: source @ Trail { node: Some(leaf), .. }, affixes: None } =
                &*guard.value
            else {
                return false;
            };
            let is_missing =
                self.trees.iter().any(|it| it.index.is_some_and(|it| !it.has_values(*leaf)));
            is_missing && self.schema.node(*leaf).defaults().is_empty() || self.is_unused(source)
        })
    }

    fn walk(
        &mut self,
        tree: &'a Tree,
        read: &FarRead,
        trail: &Trail,
        location: &[NodeStep],
    ) -> Result<(), Stopped> {
        let mut at = Ancestry {
            nodes: vec![(None, ChildRef::Container(tree.root.as_ref()))],
            keys: Vec::new(),
        };
        self.descend(
            &TrailWalk { read, trail, route: self.schema.path_to(trail.node), location },
            &mut at,
        )
        .map(drop)
    }

    /// Returns whether it has reached an instance. The recursion is not deeper than the schema.
    fn descend(&mut self, walk: &TrailWalk<'_>, at: &mut Ancestry<'a>) -> Result<bool, Stopped> {
        self.steps.take(1)?;
        let (depth, length) = (at.nodes.len() - 1, at.keys.len());
        let (Some(id), Some((_, parent))) = (walk.route.get(depth), at.nodes.last()) else {
            return self.follow(walk.read, walk.trail, at).map(|()| true);
        };
        // Below the scopes of all guards, each instance has the same readers.
        let is_one_enough = walk.trail.guards.iter().all(|guard| guard.scope < *id);
        let mut is_reached = false;
        for (key, child) in instances(
            self.schema,
            *parent,
            *id,
            walk.location.get(depth).and_then(|it| it.1.as_ref()),
        ) {
            key.into_iter().for_each(|key| push_key(&mut at.keys, key));
            at.nodes.push((Some(*id), child));
            is_reached |= self.descend(walk, at)?;
            at.nodes.pop();
            at.keys.truncate(length);
            if is_reached && is_one_enough {
                break;
            }
        }
        Ok(is_reached)
    }

    /// Finds the readers of one instance.
    fn follow(&mut self, read: &FarRead, trail: &Trail, at: &Ancestry<'a>) -> Result<(), Stopped> {
        let (schema, [_, after]) = (self.schema, self.trees);
        let Some(sources) = self.sources(trail, at)? else { return Ok(()) };
        let mut scope = first_keys(&at.keys, lists_to(schema, trail.anchor));
        if let Some(part) = read.shared.as_ref().filter(|_| std::ptr::eq(trail, &read.trail))
            && !self.has_changed(part, first_keys(scope, lists_to(schema, part.base)))?
        {
            return Ok(());
        }
        let (Some(index), Some((first, hashes))) = (after.index, sources.first()) else {
            self.found.insert((read.rule, scope.to_vec()));
            return Ok(());
        };
        // A leaf that is itself looked up leads on along its own trail.
        let further = Some(*first).filter(|it| it.sources().next().is_some());
        let demands = if further.is_some() {
            scope = first_keys(scope, lists_to(schema, first.anchor));
            vec![RowDemand { lists: lists_to(schema, first.node), hashes: hashes.clone() }]
        } else {
            sources
                .into_iter()
                .map(|(source, hashes)| RowDemand {
                    lists: lists_to(schema, source.anchor),
                    hashes,
                })
                .collect()
        };
        let mut search = index.rows(schema).search(scope, demands.clone());
        let identity = (std::ptr::from_ref(trail).addr(), scope.to_vec(), demands);
        let first = search.next().filter(|_| self.searched.insert(identity));
        for keys in std::iter::successors(first, |_| search.next()).take(read.enough) {
            self.steps.take(1)?;
            match further {
                Some(source) => self.walk(
                    after.tree,
                    read,
                    source,
                    &path_from_keys(schema, source.node, keys).0,
                )?,
                None => drop(self.found.insert((read.rule, keys.max(scope).to_vec()))),
            }
        }
        self.steps.take_count(search.take_steps())
    }

    /// Returns the leafs that can select an instance, or `None` if it fails a guard. Leafs that can have
    /// their value without a row are left out.
    fn sources<'t>(
        &self,
        trail: &'t Trail,
        at: &Ancestry<'a>,
    ) -> Result<Option<Vec<SourceRows<'t>>>, Stopped> {
        let (schema, [_, after]) = (self.schema, self.trees);
        let mut sources = Vec::new();
        for guard in &trail.guards {
            let mut values = values(schema, guard, at);
            self.steps.take_count(values.len())?;
            match &*guard.value {
                GuardValue::OneOf(wanted) => {
                    values.retain(|value| wanted.iter().any(|it| it == value))
                }
                GuardValue::Of { source, affixes: around } => {
                    if let Some([before, after]) = around {
                        values = values
                            .into_iter()
                            .filter_map(|it| {
                                it.strip_prefix(before.as_str())?.strip_suffix(after.as_str())
                            })
                            .collect();
                    }
                    // The string of a missing leaf is empty.
                    let hash = |value: &&str| {
                        after
                            .index?
                            .rows(schema)
                            .hash_of(schema, source.node?, value)
                            .filter(|_| around.is_none() || !value.is_empty())
                    };
                    sources.extend(
                        values
                            .iter()
                            .map(hash)
                            .collect::<Option<_>>()
                            .map(|hashes| (source, hashes)),
                    );
                }
            }
            if values.is_empty() {
                return Ok(None);
            }
        }
        Ok(Some(sources))
    }

    fn has_changed(&mut self, part: &SharedPart, keys: &[u8]) -> Result<bool, Stopped> {
        let identity = (std::ptr::from_ref(part).addr(), keys.to_vec());
        if let Some(known) = self.shared.get(&identity) {
            return Ok(*known);
        }
        let base = path_from_keys(self.schema, part.base, keys);
        let has_changed =
            match self.trees.map(|it| it.evaluator(self.schema, self.steps).shared_at(part, &base))
            {
                [Err(EvaluationError::Stopped(stopped)), _]
                | [_, Err(EvaluationError::Stopped(stopped))] => return Err(stopped),
                [Ok(Some(before)), Ok(Some(after))] => before != after,
                [_, _] => true,
            };
        self.shared.insert(identity, has_changed);
        Ok(has_changed)
    }
}

/// The trail of a leaf, and the hashes of some of its values.
type SourceRows<'t> = (&'t Trail, Vec<u64>);

/// Returns the values of the leaf of a guard in the instance of its scope.
fn values<'a>(schema: &'a Schema, guard: &TrailGuard, at: &Ancestry<'a>) -> Vec<&'a str> {
    let mut nodes: Vec<_> =
        at.nodes.iter().filter(|it| it.0 == Some(guard.scope)).map(|it| it.1).collect();
    for id in schema.path_to(Some(guard.leaf)).into_iter().filter(|id| *id > guard.scope) {
        nodes = nodes
            .into_iter()
            .flat_map(|parent| instances(schema, parent, id, None))
            .map(|it| it.1)
            .collect();
    }
    nodes
        .into_iter()
        .filter_map(|it| if let ChildRef::Leaf(value) = it { Some(value) } else { None })
        .collect()
}

/// Returns the instances of a child with their keys, or the entry `only`. They include those that may exist
/// by default.
fn instances<'a>(
    schema: &'a Schema,
    parent: ChildRef<'a>,
    id: NodeId,
    only: Option<&Key>,
) -> Box<dyn Iterator<Item = (Option<&'a Key>, ChildRef<'a>)> + 'a> {
    let stored = if let ChildRef::Container(content) = parent { content.get(id) } else { None };
    match (stored, only) {
        (Some(ChildRef::List(list)), Some(key)) => Box::new(
            list.locate(key).into_iter().map(|(_, key, it)| (Some(key), ChildRef::Container(it))),
        ),
        (Some(ChildRef::LeafList(list)), Some(key)) => Box::new(
            list.locate(key).into_iter().map(|(_, key, it)| (Some(key), ChildRef::Leaf(it))),
        ),
        (Some(ChildRef::List(list)), None) => {
            Box::new(list.iter().map(|(key, it)| (Some(key), ChildRef::Container(it))))
        }
        (Some(ChildRef::LeafList(list)), None) => {
            Box::new(list.iter().map(|(key, it)| (Some(key), ChildRef::Leaf(it))))
        }
        (Some(child), _) => Box::new(std::iter::once((None, child))),
        (None, _) if schema.node(id).is_non_presence_container() => {
            Box::new(std::iter::once((None, ChildRef::Container(NOTHING.as_ref()))))
        }
        (None, _) => {
            Box::new(schema.node(id).defaults().iter().map(|it| (None, ChildRef::Leaf(it))))
        }
    }
}
