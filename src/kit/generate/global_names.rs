//! Chooses the names of places and types. They share a namespace, as they do in Python.

use super::claims::{Claim, Naming, Spelling, resolve};
use super::declarations::{Declarations, Part, RecordId};
use super::names::Name;
use super::value_types::{Kind, Scope, ValueType, ValueTypes};
use crate::app_protocol::generated_types::keys_around;
use quorate_model::yang::schema::{IdentityId, NodeId, NodeKind, Schema, Type};
use std::collections::{BTreeMap, BTreeSet};

/// The types and constants that generated code uses, and must not hide.
const RESERVED: &str = "classvar decimal false iterable none ok option self string true vec";
/// The names that say nothing without that of their parent.
pub(super) const GENERIC: [&str; 2] = ["config", "state"];

/// The names of all places and types.
pub(super) struct GlobalNames(BTreeMap<Subject, Naming>);

/// A thing that has a global name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Place(NodeId, Part),
    Record(RecordId),
    Values(ValueType),
}

/// Lists the candidates for each name.
struct Candidates<'a> {
    schema: &'a Schema,
    inner: &'a BTreeSet<NodeId>,
    /// The number of these nodes whose path ends with each name.
    endings: BTreeMap<Name, usize>,
}

impl GlobalNames {
    /// Chooses all names.
    pub(super) fn new(schema: &Schema, declarations: &Declarations, types: &ValueTypes) -> Self {
        let inner = &declarations.inner;
        let mut candidates = Candidates { schema, inner, endings: BTreeMap::new() };
        for ending in inner.iter().flat_map(|id| endings(schema, *id)) {
            *candidates.endings.entry(ending).or_default() += 1;
        }

        let mut all = Vec::new();
        for &(id, part) in &declarations.places {
            all.push((Subject::Place(id, part), candidates.for_place(id, part)));
        }
        for record in &declarations.records {
            let claim = match record {
                RecordId::Node(id, part) => candidates.for_record(*id, *part),
                RecordId::Keys(list, keys) => candidates.for_keys(*list, keys),
            };
            all.push((Subject::Record(record.clone()), claim));
        }
        for (type_, users) in &types.possible {
            all.push((Subject::Values(type_.clone()), candidates.for_values(type_, &users.leafs)));
        }

        let (subjects, claims): (Vec<_>, Vec<_>) = all.into_iter().unzip();
        Self(subjects.into_iter().zip(resolve(&claims)).collect())
    }

    /// Returns the name of a subject, which must be among the declarations.
    pub(super) fn get(&self, subject: &Subject) -> &Naming {
        self.0.get(subject).unwrap_or_else(|| unreachable!("each declaration has made a claim"))
    }
}

impl Candidates<'_> {
    fn for_place(&self, id: NodeId, part: Part) -> Claim {
        let mut claim = self.empty_claim(id, &format!("place {}", word(part)), Name::constant);
        for (stem, is_unique) in self.stems(id) {
            match part {
                Part::State if self.schema.node(id).config => {
                    self.offer_state(&mut claim, id, &stem, is_unique);
                }
                Part::Learned => claim.offer_if(is_unique, stem.and("learned")),
                _ => claim.offer_if(is_unique, stem),
            }
        }
        claim
    }

    fn for_record(&self, id: NodeId, part: Part) -> Claim {
        let node = self.schema.node(id);
        let is_operation = matches!(node.kind, NodeKind::Rpc { .. } | NodeKind::Action { .. });

        let mut claim = self.empty_claim(id, word(part), Name::camel);
        for (stem, is_unique) in self.stems(id) {
            if part == Part::State && node.config {
                self.offer_state(&mut claim, id, &stem, is_unique);
            } else if part == Part::Learned || is_operation {
                claim.offer_if(is_unique, stem.and(word(part)));
            } else if stem.is_among(RESERVED) {
                claim.offer_if(is_unique, stem.and("data"));
            } else {
                claim.offer_if(is_unique, stem);
            }
        }

        // A container in the input can have the same path as one in the output.
        if matches!(part, Part::Input | Part::Output) {
            claim.offer(self.qualified(id).and(word(part)));
        }
        claim
    }

    /// Adds the names for the state in a node of the configuration.
    fn offer_state(&self, claim: &mut Claim, id: NodeId, stem: &Name, is_unique: bool) {
        let name = stem.and("state");
        if !self.always_leaves_to_child(id, &name) {
            claim.offer_if(is_unique && !self.endings.contains_key(&name), name);
        }
        claim.offer_if(is_unique, stem.and("operational"));
    }

    /// Returns whether the state of a node has this name in no smaller models either, so that its
    /// container `state` can have it.
    fn always_leaves_to_child(&self, id: NodeId, name: &Name) -> bool {
        let schema = self.schema;
        // Keys never change, and those of OpenConfig announce the containers `config` and `state`.
        let key_type = schema.keys(id).first().and_then(|key| schema.type_of(*key));
        if let Some(Type::Leafref { path, .. }) = key_type.map(|type_| schema.type_info(type_))
            && path.starts_with("../config/")
        {
            return true;
        }

        let mut with_state = schema.children(Some(id)).iter().filter(|id| schema.has_state(**id));
        with_state.all(|child| self.inner.contains(child) && endings(schema, *child).contains(name))
    }

    fn for_keys(&self, list: NodeId, keys: &[(String, NodeId)]) -> Claim {
        let names = Vec::from_iter(keys.iter().map(|(name, _)| name.as_str()));
        let mut claim = self.empty_claim(list, &format!("keys {}", names.join(" ")), Name::camel);

        // For an inner list with a key of the same name, the names of keys include their lists.
        let is_qualified =
            keys.last().is_some_and(|(_, key)| keys_around(self.schema, *key) != keys);
        for (stem, is_unique) in self.stems(list) {
            claim.offer_if(is_unique, stem.and("keys"));
            if is_qualified {
                claim.offer_if(is_unique, stem.and("qualified").and("keys"));
            }
        }
        claim
    }

    fn for_values(&self, type_: &ValueType, leafs: &[NodeId]) -> Claim {
        let ValueType { origin, kind, scope } = type_;
        let meaning = format!("{} {} {}", origin.snake(), kind.word(), self.extent(type_));
        let mut claim = Claim::new(origin, &meaning, Name::camel);

        match scope {
            Scope::Everywhere => {
                // A node is at least as old as the leafs in it, so they never had its name.
                let is_inside = |leaf: &NodeId| self.is_inside_node_named(*leaf, origin);
                if !origin.is_among(RESERVED) && !leafs.iter().all(is_inside) {
                    claim.offer_if(!self.endings.contains_key(origin), origin.clone());
                }
                claim.offer(origin.and(kind.word()));
                if let Kind::Identities(bases) = kind {
                    claim.offer(Name::from_text(&self.bases_text(bases)).and(kind.word()));
                }
            }
            Scope::Within(node) => {
                for ending in endings(self.schema, *node) {
                    claim.offer(origin.and("in").join(&ending));
                }
            }
            Scope::Leaf(_) => {}
        }
        claim
    }

    /// Returns a text that differs between the types with one origin and kind.
    fn extent(&self, type_: &ValueType) -> String {
        let schema = self.schema;
        match (&type_.kind, type_.scope) {
            (Kind::Identities(bases), _) => self.bases_text(bases),
            (_, Scope::Everywhere) => String::new(),
            (_, Scope::Within(id) | Scope::Leaf(id)) => {
                let is_output = |step: NodeId| {
                    let parent = schema.node(step).parent;
                    parent.is_some_and(|parent| schema.output(parent).contains(&step))
                };
                let is_in_output = schema.path_to(Some(id)).into_iter().any(is_output);
                schema.path_names(id) + if is_in_output { " output" } else { "" }
            }
        }
    }

    fn bases_text(&self, bases: &[IdentityId]) -> String {
        let text = |base: &IdentityId| {
            let identity = self.schema.identity(*base);
            let module = self.schema.module(identity.module);
            // A module can be imported in several revisions.
            let revision = if module.implemented { "" } else { &*module.revision };
            format!("{}@{revision}:{}", module.name, identity.name)
        };
        Vec::from_iter(bases.iter().map(text)).join(" ")
    }

    fn is_inside_node_named(&self, leaf: NodeId, name: &Name) -> bool {
        let mut above = self.schema.ancestors(leaf).filter(|id| self.inner.contains(id));
        self.endings.contains_key(name) && above.any(|id| endings(self.schema, id).contains(name))
    }

    fn empty_claim(&self, id: NodeId, purpose: &str, spelling: Spelling) -> Claim {
        let base =
            endings(self.schema, id).into_iter().next().unwrap_or_else(|| self.qualified(id));
        Claim::new(&base, &format!("{purpose} {}", self.schema.path_names(id)), spelling)
    }

    /// Returns the names of a node, the shortest first, and whether no other node could have each.
    fn stems(&self, id: NodeId) -> Vec<(Name, bool)> {
        let mut stems = Vec::new();
        for ending in endings(self.schema, id) {
            let is_unique = self.endings.get(&ending).is_none_or(|count| *count == 1);
            stems.push((ending, is_unique));
        }
        stems.push((self.qualified(id), true));
        stems
    }

    fn qualified(&self, id: NodeId) -> Name {
        Name::from_text(&format!(
            "{}:{}",
            self.schema.module_of(id).name,
            self.schema.node(id).name
        ))
    }
}

fn word(part: Part) -> &'static str {
    match part {
        Part::Configuration => "configuration",
        Part::State => "state",
        Part::Learned => "learned",
        Part::Input => "input",
        Part::Output => "output",
    }
}

/// Returns the possible names of a node, the shortest first: the ends of its path.
fn endings(schema: &Schema, id: NodeId) -> Vec<Name> {
    let path = schema.path_to(Some(id));
    let module = path.first().map(|top| &*schema.module_of(*top).name);
    let steps: Vec<&str> =
        module.into_iter().chain(path.iter().map(|id| &*schema.node(*id).name)).collect();

    let mut text = String::new();
    let mut names = Vec::new();
    let mut below = "";
    for step in steps.into_iter().rev() {
        // A container such as `interfaces` adds nothing to the name of its list.
        if step
            .strip_prefix(below)
            .is_none_or(|rest| below.is_empty() || !["s", "es"].contains(&rest))
        {
            text = format!("{step} {text}");
            names.extend((!GENERIC.contains(&step)).then(|| Name::from_text(&text)));
        }
        below = step;
    }
    names
}
