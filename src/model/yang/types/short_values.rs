//! Values as people write them: identities without their module, and the own prefixes of modules.

use super::PrefixResolver;
use crate::yang::error::DataError;
use crate::yang::json::parse::canonical;
use crate::yang::schema::{NodeId, Schema, Type};
use crate::yang::tree::Text;
use crate::yang::types::ModuleNames;

/// Resolves the name of a module, or its own prefix.
struct NamesOrPrefixes<'a>(ModuleNames<'a>);

impl PrefixResolver for NamesOrPrefixes<'_> {
    fn namespace(&self, prefix: &str) -> Option<&str> {
        let schema = self.0.schema;
        self.0
            .namespace(prefix)
            .or_else(|| Some(&schema.module(schema.module_of_undeclared(prefix)?).namespace))
    }

    fn names_inherit(&self) -> bool {
        true
    }
}

/// Returns the canonical form of a typed value. An identity needs its module only if several fit.
pub fn parse_value(schema: &Schema, node: NodeId, text: &str) -> Result<Text, DataError> {
    canonical(schema, node, text).or_else(|error| {
        if text.contains(':') {
            let names = NamesOrPrefixes(ModuleNames { schema, default: schema.node(node).module });
            return schema.canonical(node, text, &names).or(Err(error));
        }
        only_namesake(schema, node, text).ok_or(error)
    })
}

/// Returns the identity that a name without a module means, even if a union also accepts the name as a string.
pub(crate) fn identity_in_union(schema: &Schema, node: NodeId, name: &str) -> Option<Text> {
    let is_string = |id| matches!(schema.type_info(id), Type::String { .. });
    let may_be_one = !schema.type_of(node).is_some_and(is_string)
        && schema.value_type(node, name).is_some_and(is_string);
    may_be_one.then(|| only_namesake(schema, node, name))?
}

fn only_namesake(schema: &Schema, node: NodeId, name: &str) -> Option<Text> {
    let namesakes = schema.identities.iter().filter(|identity| *identity.name == *name);
    let values = namesakes.filter_map(|identity| {
        canonical(schema, node, &format!("{}:{name}", schema.module(identity.module).name)).ok()
    });
    let mut values = values.filter(|it| is_identity(schema, node, it));
    values.next().filter(|_| values.next().is_none())
}

/// Returns the identities of a leaf whose names contain the typed name, in any case. Those that begin
/// with it come first.
pub fn similar_identities<'a>(schema: &'a Schema, node: NodeId, text: &str) -> Vec<&'a str> {
    let typed = text.rsplit(':').next().unwrap_or(text).to_lowercase();
    if typed.is_empty() {
        return Vec::new();
    }

    let mut similar = Vec::new();
    for identity in &schema.identities {
        let name = &*identity.name;
        let Some(place) = name.to_lowercase().find(&typed) else { continue };

        let value = format!("{}:{name}", schema.module(identity.module).name);
        if canonical(schema, node, &value).is_ok_and(|it| is_identity(schema, node, &it)) {
            similar.push((place, name));
        }
    }

    similar.sort_unstable();
    similar.dedup();
    similar.into_iter().map(|(_, name)| name).collect()
}

fn is_identity(schema: &Schema, node: NodeId, value: &str) -> bool {
    let info = schema.value_type(node, value).map(|id| schema.type_info(id));
    matches!(info, Some(Type::Identityref(_)))
}

/// Returns the shortest text that `parse_value` turns into this canonical value.
pub fn short_value<'a>(schema: &Schema, node: NodeId, value: &'a str) -> &'a str {
    let short = value.split_once(':').map(|it| it.1).filter(|_| is_identity(schema, node, value));
    short
        .filter(|short| parse_value(schema, node, short).is_ok_and(|it| it == value))
        .unwrap_or(value)
}
