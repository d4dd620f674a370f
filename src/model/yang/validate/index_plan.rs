//! Decides which values the index contains.

use super::rules::{RuleId, RuleKind, RuleSet};
use crate::yang::schema::{NodeId, Schema, Type, TypeId};
use crate::yang::tree::{ChildRef, ContainerRef};
use std::collections::{BTreeMap, BTreeSet};

/// The indexes that the constraints of a schema need.
#[derive(Debug, Default)]
pub(super) struct IndexPlan {
    /// The leafs and leaf-lists that are looked up by their values.
    pub(super) leafs: BTreeSet<NodeId>,
    /// By list.
    unique_indexes: BTreeMap<NodeId, Vec<UniqueIndex>>,
    /// The indexed nodes and all their ancestors.
    has_index_below: BTreeSet<NodeId>,
}

/// An index of the entries of a list, for one `unique` statement.
#[derive(Debug)]
pub(super) struct UniqueIndex {
    pub(super) rule: RuleId,
    /// The path from the entry to each leaf. There is no list on it.
    pub(super) leafs: Vec<Vec<NodeId>>,
}

impl IndexPlan {
    pub(super) fn new(schema: &Schema, whens: &[RuleSet], constraints: &RuleSet) -> Self {
        let leafs: BTreeSet<NodeId> =
            whens.iter().chain([constraints]).flat_map(|set| &set.indexed).copied().collect();
        let (mut indexed, mut unique_indexes) = (leafs.clone(), BTreeMap::<_, Vec<_>>::new());
        for (id, rule) in constraints.numbered() {
            if let (RuleKind::Unique(number), Some(list)) = (rule.kind, rule.at) {
                let leafs = schema.unique_leafs(list, number);
                let path = |leaf: &NodeId| {
                    schema.path_to(Some(*leaf)).into_iter().filter(|id| *id > list).collect()
                };
                unique_indexes
                    .entry(list)
                    .or_default()
                    .push(UniqueIndex { rule: id, leafs: leafs.iter().map(path).collect() });
                indexed.extend(leafs);
            }
        }
        let has_index_below =
            indexed.into_iter().flat_map(|id| schema.ancestors(id).chain([id])).collect();
        Self { leafs, unique_indexes, has_index_below }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.has_index_below.is_empty()
    }

    /// Returns whether the node or a node below it is indexed.
    pub(super) fn has_index_below(&self, node: NodeId) -> bool {
        self.has_index_below.contains(&node)
    }

    /// Returns false if a look at the top-level nodes shows that two trees have the same rows.
    pub(super) fn may_differ(&self, roots: [ContainerRef<'_>; 2]) -> bool {
        let [mut old, mut new] =
            roots.map(|root| root.iter().filter(|(node, _)| self.has_index_below(*node)));
        loop {
            match (old.next(), new.next()) {
                (None, None) => return false,
                (Some((a, ChildRef::Container(old))), Some((b, ChildRef::Container(new))))
                    if a == b && old.same(new) => {}
                _ => return !roots[0].same(roots[1]),
            }
        }
    }

    pub(super) fn unique_indexes(&self, list: NodeId) -> &[UniqueIndex] {
        self.unique_indexes.get(&list).map_or(&[], Vec::as_slice)
    }
}

/// Returns the leafrefs in a type, which may be a union. Returns `None` if the type contains an
/// instance-identifier. Types with `require-instance false` are ignored.
pub(super) fn leafrefs(schema: &Schema, type_id: TypeId) -> Option<Vec<TypeId>> {
    match schema.type_info(type_id) {
        Type::Leafref { require_instance: true, .. } => Some(vec![type_id]),
        Type::InstanceIdentifier { require_instance: true } => None,
        Type::Union(members) => {
            let mut all = Vec::new();
            for member in members {
                all.append(&mut leafrefs(schema, *member)?);
            }
            Some(all)
        }
        Type::Leafref { .. }
        | Type::InstanceIdentifier { .. }
        | Type::Boolean
        | Type::Empty
        | Type::Int { .. }
        | Type::Uint { .. }
        | Type::Decimal64 { .. }
        | Type::String { .. }
        | Type::Binary { .. }
        | Type::Enumeration(_)
        | Type::Bits(_)
        | Type::Identityref(_)
        | Type::Foreign { .. } => Some(Vec::new()),
    }
}
