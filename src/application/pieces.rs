//! The parameters `after` and `limit` of a `read`, with which an ordered provider returns a piece
//! of its list.

use super::state::{from_json, keys_text};
use quorate_model::management::keyed_path::PathKeys;
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Text;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The entries that a provider is asked for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ListPiece {
    pub(crate) list: NodeId,
    /// The instance that has the list.
    pub(crate) parent: InstancePath,
    /// The keys of the entry before the first one.
    pub(crate) after: Option<Vec<Text>>,
    pub(crate) limit: usize,
}

/// The entries that a provider has sent for a piece. Invalid ones count too, because they must
/// neither end the list nor stop the reader.
#[derive(Debug, Clone, Default)]
pub(crate) struct PieceExtent {
    pub(crate) count: usize,
    /// The keys of the last entry that has valid ones.
    pub(crate) last: Option<Vec<Text>>,
}

impl ListPiece {
    /// Returns its members in the parameters of a `read`, each after a comma.
    pub(super) fn parameters(&self, schema: &Schema) -> String {
        let mut text = format!(",\"limit\":{}", self.limit);
        if let Some(values) = &self.after {
            let keys = schema.keys(self.list).iter().copied().zip(values.iter().cloned());
            text += &format!(",\"after\":{}", keys_text(schema, self.list, &keys.collect()));
        }
        text
    }

    /// Adds the entries in `json` to `extent`. They can omit the keys in the path of the provider.
    ///
    /// # Errors
    /// There are more entries than the limit.
    pub(super) fn count(
        &self,
        (schema, parser): (&Schema, &JsonParser<'_>),
        path_keys: &PathKeys,
        json: &str,
        extent: &mut PieceExtent,
    ) -> Result<(), DataError> {
        let entries: Vec<&RawValue> =
            if json.starts_with('{') { vec![from_json(json)?] } else { from_json(json)? };

        extent.count += entries.len();
        if extent.count > self.limit {
            let message = format!("more entries than the limit of {}", self.limit);
            return Err(DataError::new(DataErrorKind::InvalidValue, message));
        }

        let keys_of = |entry: &&RawValue| {
            let members: BTreeMap<String, &RawValue> = from_json(entry.get()).ok()?;
            let value = |key: &NodeId| {
                let name = &*schema.node(*key).name;
                let qualified = format!("{}:{name}", schema.module_of(*key).name);
                match members.get(name).or(members.get(&qualified)) {
                    Some(given) => parser.scalar(*key, given).ok(),
                    None => path_keys.0.get(key).cloned(),
                }
            };
            schema.keys(self.list).iter().map(value).collect::<Option<Vec<Text>>>()
        };
        if let Some(keys) = entries.iter().rev().find_map(keys_of) {
            extent.last = Some(keys);
        }
        Ok(())
    }
}
