//! Chooses the names of fields and values, and those that C derives from them.

use super::claims::{Claim, Naming, resolve};
use super::names::Name;
use quorate_model::yang::schema::{NodeId, Schema};
use std::iter::once;

/// The values that generated code has or uses itself.
const RESERVED: &str = "self unlisted";

/// The names of one field.
pub(super) struct FieldNames {
    pub(super) name: Name,
    /// The name in C, where it can also collide with the length of an array.
    pub(super) in_c: Name,
    /// The member in C that has the length, if the field is an array.
    pub(super) count: Option<Name>,
}

/// Returns the names of the fields of a record. `members` are their names in JSON and their nodes.
pub(super) fn field_names(schema: &Schema, members: &[(String, NodeId)]) -> Vec<FieldNames> {
    let mut claims =
        Vec::from_iter(members.iter().map(|(name, id)| field_claim(schema, name, *id)));
    let namings = resolve(&claims);

    let are_arrays = members.iter().map(|(_, id)| schema.node(*id).elements().is_some());
    let fields = Vec::from_iter(namings.into_iter().zip(are_arrays));
    let arrays = fields.iter().filter(|(_, is_array)| *is_array);
    claims.extend(arrays.map(|(naming, _)| count_claim(naming)));
    let mut namings_in_c = resolve(&claims);
    let mut counts = namings_in_c.split_off(members.len()).into_iter().map(|count| count.name);

    let mut all = Vec::new();
    for ((naming, is_array), in_c) in fields.into_iter().zip(namings_in_c) {
        let count = if is_array { counts.next() } else { None };
        all.push(FieldNames { name: naming.name, in_c: in_c.name, count });
    }
    all
}

fn field_claim(schema: &Schema, json_name: &str, id: NodeId) -> Claim {
    let local = json_name.rsplit(':').next().unwrap_or(json_name);
    // The keys of two outer lists with one name have the same name in JSON.
    let meaning: &str = if local.contains('/') { &schema.path_names(id) } else { json_name };

    let name = Name::from_text(local);
    let mut claim = Claim::new(&name, meaning, Name::snake);
    claim.offer(name);
    claim.offer(Name::from_text(&format!("{}:{local}", schema.module_of(id).name)));
    claim
}

fn count_claim(array: &Naming) -> Claim {
    let mut claim = Claim::new(&array.name.and("count"), &array.name.snake(), Name::snake);
    for name in array.earlier.iter().chain([&array.name]) {
        claim.offer_if(*name == array.name, name.and("count"));
        claim.offer_if(*name == array.name, name.and("length"));
    }
    claim
}

/// Returns the names of the enums, identities or bits that JSON writes as `texts`.
pub(super) fn value_names(schema: &Schema, texts: &[&str]) -> Vec<Naming> {
    resolve(&Vec::from_iter(texts.iter().map(|text| value_claim(schema, text))))
}

fn value_claim(schema: &Schema, text: &str) -> Claim {
    let identity =
        text.split_once(':').filter(|(module, _)| schema.module_by_name(module).is_some());
    let name = Name::from_text(identity.map_or(text, |(_, local)| local));

    let mut claim = Claim::new(&name, text, Name::camel);
    if !name.is_among(RESERVED) {
        claim.offer(name);
    } else if identity.is_none() {
        claim.offer(name.and("2"));
    }
    if identity.is_some() {
        claim.offer(Name::from_text(text));
    }
    claim
}

/// Returns the claims for the constants of an enum in C, that for *unlisted* first. All enums share
/// one namespace.
pub(super) fn constant_claims(type_: &Naming, values: &[Naming]) -> Vec<Claim> {
    let unlisted = Naming { name: Name::from_text("unlisted"), earlier: Vec::new() };
    once(&unlisted).chain(values).map(|value| constant_claim(type_, value)).collect()
}

fn constant_claim(type_: &Naming, value: &Naming) -> Claim {
    let name = type_.name.join(&value.name);
    let meaning = format!("{} {}", type_.name.snake(), value.name.snake());

    let mut claim = Claim::new(&name, &meaning, Name::snake);
    for prefix in type_.earlier.iter().chain([&type_.name]) {
        value.earlier.iter().for_each(|earlier| claim.retire(prefix.join(earlier)));
    }
    type_.earlier.iter().for_each(|earlier| claim.retire(earlier.join(&value.name)));
    claim.offer(name);
    claim
}
