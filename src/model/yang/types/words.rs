//! Types in words, for the shell and the web page.

use super::decimal;
use crate::yang::schema::{Schema, Type, TypeId};

/// Returns a short description of the values of a type. The schema has no circular types.
pub fn type_text(schema: &Schema, id: TypeId) -> String {
    fn ranges<T: PartialEq>(ranges: &[(T, T)], text: impl Fn(&T) -> String) -> String {
        let range = |(from, to): &(T, T)| {
            if from == to { text(from) } else { format!("{}..{}", text(from), text(to)) }
        };
        ranges.iter().map(range).collect::<Vec<_>>().join(" | ")
    }
    match schema.type_info(id) {
        Type::Boolean => "true | false".to_owned(),
        Type::Empty => "no value".to_owned(),
        Type::Int { ranges: all, .. } => ranges(all, i64::to_string),
        Type::Uint { ranges: all, .. } => ranges(all, u64::to_string),
        Type::Decimal64 { ranges: all, fraction_digits, .. } => {
            ranges(all, |it| decimal::canonical(*it, *fraction_digits))
        }
        Type::String { .. } | Type::Foreign { .. } => "text".to_owned(),
        Type::Binary { .. } => "base64".to_owned(),
        Type::Enumeration(names) => {
            names.iter().map(|(name, _)| &**name).collect::<Vec<_>>().join(" | ")
        }
        Type::Bits(_) => "bits, in quotes".to_owned(),
        Type::Identityref(_) => "identity".to_owned(),
        Type::InstanceIdentifier { .. } => "path".to_owned(),
        Type::Leafref { target_type, .. } => type_text(schema, *target_type),
        Type::Union(members) => {
            let mut texts: Vec<String> = members.iter().map(|it| type_text(schema, *it)).collect();
            texts.dedup();
            texts.join(" | ")
        }
    }
}
