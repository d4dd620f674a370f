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
pub(crate) fn parse_value(schema: &Schema, node: NodeId, text: &str) -> Result<Text, DataError> {
    canonical(schema, node, text).or_else(|error| {
        if text.contains(':') {
            let names = NamesOrPrefixes(ModuleNames { schema, default: schema.node(node).module });
            return schema.canonical(node, text, &names).or(Err(error));
        }
        let namesakes = schema.identities.iter().filter(|identity| *identity.name == *text);
        let mut values = namesakes.filter_map(|identity| {
            canonical(schema, node, &format!("{}:{text}", schema.module(identity.module).name)).ok()
        });
        values.next().filter(|_| values.next().is_none()).ok_or(error)
    })
}

/// Returns the shortest text that `parse_value` turns into this canonical value.
pub(crate) fn short_value<'a>(schema: &Schema, node: NodeId, value: &'a str) -> &'a str {
    let is_identity = || {
        matches!(
            schema.value_type(node, value).map(|id| schema.type_facts(id)),
            Some(Type::Identityref(_))
        )
    };
    let short = value.split_once(':').map(|(_, short)| short).filter(|_| is_identity());
    short
        .filter(|short| parse_value(schema, node, short).is_ok_and(|it| it == value))
        .unwrap_or(value)
}
