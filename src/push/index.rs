//! Finds the selections that a change concerns, without a look at the others.

use crate::management::filter::demand::Demand;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::KeyPath;
use std::collections::BTreeMap;

/// Values by the subtree that contains all that their selection reads, and by a number.
pub(crate) type ScopeIndex<T> = BTreeMap<(KeyPath, u64), T>;

/// Returns the smallest subtree with all that a demand needs.
pub(crate) fn scope_of(schema: &Schema, demand: &Demand) -> KeyPath {
    let mut way = schema.path_to(demand.selected.first().copied().flatten());
    let is_on_way =
        |node: NodeId| way.contains(&node) || way.iter().any(|it| schema.keys(*it).contains(&node));
    let aside = Vec::from_iter(demand.read.iter().filter(|it| !it.is_some_and(is_on_way)));
    for node in demand.selected.iter().chain(aside) {
        way.truncate(
            way.iter().zip(schema.path_to(*node)).take_while(|(own, other)| *own == other).count(),
        );
    }
    let mut scope = KeyPath::default();
    for node in way {
        let known = demand.keys_at(schema, node);
        let values: Option<Vec<_>> =
            schema.keys(node).iter().map(|key| known.get(key).cloned()).collect();
        let key = values.filter(|it| !it.is_empty()).map(|it| schema.list_key(node, &it));
        let is_last = key.is_none() && schema.node(node).elements().is_some();
        scope.0.push((node, key));
        if is_last {
            break;
        }
    }
    scope
}

/// Returns the numbers and values whose subtree is above, at or below `root`.
pub(crate) fn overlapping<'a, T>(index: &'a ScopeIndex<T>, root: &KeyPath) -> Vec<(u64, &'a T)> {
    let (mut found, mut above) = (Vec::new(), KeyPath::default());
    let at = |path: &KeyPath| index.range((path.clone(), 0)..=(path.clone(), u64::MAX));
    for (node, key) in &root.0 {
        found.extend(at(&above));
        found.extend(key.iter().flat_map(|_| at(&above.child(*node, None))));
        above.0.push((*node, key.clone()));
    }
    let is_inside = |path: &KeyPath| {
        path.0.len() >= root.0.len()
            && root
                .0
                .iter()
                .zip(&path.0)
                .all(|(own, other)| own.0 == other.0 && (own.1.is_none() || own.1 == other.1))
    };
    found.extend(index.range((above, 0)..).take_while(|((path, _), _)| is_inside(path)));
    found.into_iter().map(|((_, number), value)| (*number, value)).collect()
}
