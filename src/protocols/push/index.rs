//! Finds the selections that a change concerns, without looking at the others.

use quorate_model::request::filter::demand::Demand;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Key, KeyPath};
use std::collections::BTreeMap;

/// Values by the scope of their selection. All scopes below a path follow that path directly.
pub type ScopeIndex<T> = BTreeMap<ScopeKey, T>;

/// The position of a selection in a `ScopeIndex`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScopeKey {
    /// The subtree that contains all data that the selection reads.
    pub scope: KeyPath,
    /// Distinguishes selections with the same scope.
    pub number: u64,
}

/// Returns the smallest subtree that contains all data that a demand needs.
pub fn scope_of(schema: &Schema, demand: &Demand) -> KeyPath {
    let mut scope = KeyPath::default();
    for node in common_ancestors(schema, demand) {
        let key = demanded_entry(schema, demand, node);
        let is_whole_list = key.is_none() && schema.node(node).elements().is_some();
        scope.0.push((node, key));

        if is_whole_list {
            break;
        }
    }
    scope
}

/// Returns the schema path to the lowest node that contains all nodes of a demand.
fn common_ancestors(schema: &Schema, demand: &Demand) -> Vec<NodeId> {
    let mut path = schema.path_to(demand.selected.first().copied().flatten());

    // A filter also reads the ancestors of its selection and their keys. These do not widen the
    // scope, because a change of one of them is a change above the scope.
    let is_on_path = |node: NodeId| {
        path.contains(&node) || path.iter().any(|ancestor| schema.keys(*ancestor).contains(&node))
    };
    let read_elsewhere: Vec<_> =
        demand.read.iter().filter(|node| !node.is_some_and(is_on_path)).collect();

    for node in demand.selected.iter().chain(read_elsewhere) {
        let pairs = path.iter().zip(schema.path_to(*node));
        let common_len = pairs.take_while(|(own, other)| *own == other).count();
        path.truncate(common_len);
    }
    path
}

/// Returns the key of an entry, if `node` is a list and the demand fixes all of its keys.
fn demanded_entry(schema: &Schema, demand: &Demand, node: NodeId) -> Option<Key> {
    let known = demand.keys_at(schema, node);
    let mut values = Vec::new();
    for key in schema.keys(node) {
        values.push(known.get(key)?.clone());
    }

    if values.is_empty() {
        return None;
    }
    Some(schema.list_key(node, &values))
}

/// Returns the entries whose scope is above, at or below `root`.
pub fn overlapping<'a, T>(index: &'a ScopeIndex<T>, root: &KeyPath) -> Vec<(&'a ScopeKey, &'a T)> {
    let exactly_at = |scope: &KeyPath| {
        let first = ScopeKey { scope: scope.clone(), number: 0 };
        let last = ScopeKey { scope: scope.clone(), number: u64::MAX };
        index.range(first..=last)
    };

    let mut found = Vec::new();
    let mut path = KeyPath::default();
    for (node, key) in &root.0 {
        found.extend(exactly_at(&path));
        if key.is_some() {
            // A whole list is above each of its entries, but is not a step of their paths.
            found.extend(exactly_at(&path.child(*node, None)));
        }
        path.0.push((*node, key.clone()));
    }

    let following = index.range(ScopeKey { scope: path, number: 0 }..);
    found.extend(following.take_while(|(key, _)| is_within(&key.scope, root)));
    found
}

/// Returns whether `path` is at or below `root`. A step of `root` without a key has all entries.
fn is_within(path: &KeyPath, root: &KeyPath) -> bool {
    if path.0.len() < root.0.len() {
        return false;
    }

    root.0.iter().zip(&path.0).all(|((root_node, root_key), (node, key))| {
        root_node == node && (root_key.is_none() || root_key == key)
    })
}
