//! Decides which leafs share a type for their enums, identities or bits.
//!
//! Leafs can get different values in one revision, and the same ones again in the next. So a type
//! stands for all leafs in a scope, and exists only while they have the same values.

use super::global_names::GENERIC;
use super::names::Name;
use crate::app_protocol::generated_types::Shape;
use quorate_model::yang::schema::{IdentityId, NodeId, Schema, Type, TypeId};
use std::collections::{BTreeMap, BTreeSet};

/// The types of all leafs that have enums, identities or bits.
#[derive(Default)]
pub(super) struct ValueTypes {
    /// The types that the leafs have, or may have had with smaller models.
    pub(super) possible: BTreeMap<ValueType, Users>,
    /// Those that they have, in the order of their first use.
    pub(super) used: Vec<ValueType>,
    pub(super) by_leaf: BTreeMap<NodeId, ValueType>,
}

/// The meaning of a type. It does not depend on the values.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ValueType {
    /// The name of the typedef, base or leaf.
    pub(super) origin: Name,
    pub(super) kind: Kind,
    pub(super) scope: Scope,
}

/// The kind of the values.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// An enumeration, or a union of enumerations and identityrefs.
    Enums,
    Bits,
    /// An identityref with these bases.
    Identities(Vec<IdentityId>),
}

/// The leafs that a type is for, among those with its origin and kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Everywhere,
    /// The children of a node, and those of its containers `config` and `state`.
    Within(NodeId),
    Leaf(NodeId),
}

/// The leafs in the scope of a type.
#[derive(Default)]
pub(super) struct Users {
    pub(super) leafs: Vec<NodeId>,
    /// Their distinct lists of values, as JSON has them.
    values: BTreeSet<Vec<String>>,
}

impl ValueTypes {
    /// Gives each leaf the type with the widest scope in which all leafs have the same values.
    pub(super) fn new(schema: &Schema, leafs: &[NodeId]) -> Self {
        let mut types = Self::default();
        let mut seen = BTreeSet::new();
        let mut choices = Vec::new();
        for &leaf in leafs.iter().filter(|leaf| seen.insert(**leaf)) {
            let Some((values, possible)) = possible_types(schema, leaf) else { continue };
            for type_ in &possible {
                let users = types.possible.entry(type_.clone()).or_default();
                users.leafs.push(leaf);
                users.values.insert(values.clone());
            }
            choices.push((leaf, possible));
        }

        for (leaf, possible) in choices {
            let fitting = possible.into_iter().find_map(|type_| {
                let users = types.possible.get(&type_).filter(|users| users.values.len() == 1)?;
                Some((users.leafs.first() == Some(&leaf), type_))
            });
            if let Some((is_first_use, type_)) = fitting {
                types.used.extend(is_first_use.then(|| type_.clone()));
                types.by_leaf.insert(leaf, type_);
            }
        }

        // The name of a type for one leaf has a checksum, so no other thing can want it.
        types.possible.retain(|type_, _| match type_.scope {
            Scope::Leaf(leaf) => types.by_leaf.get(&leaf) == Some(type_),
            Scope::Everywhere | Scope::Within(_) => true,
        });
        types
    }
}

impl Kind {
    /// Returns the word that tells the type from another thing with its name.
    pub(super) fn word(&self) -> &'static str {
        match self {
            Self::Enums => "enum",
            Self::Bits => "bits",
            Self::Identities(_) => "identity",
        }
    }
}

impl Users {
    /// Returns each value of the leafs once.
    pub(super) fn values(&self) -> Vec<&str> {
        let mut seen = BTreeSet::new();
        let all = self.values.iter().flatten().map(String::as_str);
        all.filter(|text| seen.insert(*text)).collect()
    }
}

/// Returns the values of a leaf and its possible types, the widest first.
fn possible_types(schema: &Schema, leaf: NodeId) -> Option<(Vec<String>, Vec<ValueType>)> {
    let type_id = without_leafrefs(schema, schema.type_of(leaf)?);
    let (kind, values) = match (Shape::for_type(schema, type_id), schema.type_info(type_id)) {
        (Shape::Names(values), Type::Identityref(bases)) => {
            (Kind::Identities(bases.to_vec()), values)
        }
        (Shape::Names(values), _) => (Kind::Enums, values),
        (Shape::Bits(values), _) => (Kind::Bits, values),
        _ => return None,
    };

    // The same bases always have the same values.
    let mut scopes = vec![Scope::Everywhere];
    if !matches!(kind, Kind::Identities(_)) {
        let is_telling = |id: &NodeId| !GENERIC.contains(&&*schema.node(*id).name);
        let holder = schema.ancestors(leaf).find(is_telling).or(schema.ancestors(leaf).last());
        scopes.extend(holder.map(Scope::Within));
        scopes.push(Scope::Leaf(leaf));
    }

    let origin = Name::from_text(origin(schema, leaf));
    let in_scope = |scope| ValueType { origin: origin.clone(), kind: kind.clone(), scope };
    Some((values, scopes.into_iter().map(in_scope).collect()))
}

/// Returns the name of the base identity of a leaf, that of its typedef, or else its own.
pub(super) fn origin(schema: &Schema, leaf: NodeId) -> &str {
    let type_id = schema.type_of(leaf).map(|id| without_leafrefs(schema, id));
    let name = type_id.and_then(|id| match schema.type_info(id) {
        Type::Identityref(bases) => Some(&schema.identity(*bases.first()?).name),
        _ => schema.type_names.get(&id),
    });
    name.unwrap_or(&schema.node(leaf).name)
}

fn without_leafrefs(schema: &Schema, mut id: TypeId) -> TypeId {
    while let Type::Leafref { target_type, .. } = schema.type_info(id) {
        id = *target_type;
    }
    id
}
