//! The parameters `after` and `limit` of a `read`, with which an ordered provider returns a chunk
//! of its list.

use super::from_json;
use crate::limits::PROVIDER_CURSOR_BYTES_MAX;
use quorate_model::request::keyed_path::PathKeys;
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::json::parse::{CURSOR, JsonParser};
use quorate_model::yang::json::print::{push_string, push_value};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Key, Text};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The entries that a provider is asked for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ListChunk {
    pub(crate) list: NodeId,
    /// The instance that has the list.
    pub(crate) parent: InstancePath,
    /// The entry before the first one.
    pub(crate) after: Option<EntryCursor>,
    pub(crate) limit: usize,
}

/// The position of an entry in the order of its provider.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryCursor {
    /// The object for `after`: the keys as the provider has written them, and its own cursor.
    pub(crate) json: String,
    /// True if `from_keys` gives the same, so that the keys alone are enough.
    pub(crate) is_plain: bool,
}

/// The entries that a provider has sent for a chunk. Invalid ones count too, because they must
/// neither end the list nor stop the reader.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChunkExtent {
    pub(crate) count: usize,
    /// The rows with the keys of outer lists, and how many of them were for other instances.
    pub(crate) rows: usize,
    pub(crate) other_rows: usize,
    /// The cursor of the last entry that has one.
    pub(crate) last: Option<EntryCursor>,
    /// The cursors of the valid entries.
    pub(crate) cursors: BTreeMap<Key, EntryCursor>,
}

impl ChunkExtent {
    /// Returns whether a library that counts rows may have ended the answer before the wanted entries.
    pub(crate) fn may_be_cut(&self, limit: usize) -> bool {
        self.count < limit && self.other_rows > 0 && self.rows == limit
    }
}

impl EntryCursor {
    /// Returns the cursor of an entry for a provider that writes its keys in the canonical form.
    pub(crate) fn from_keys(schema: &Schema, list: NodeId, values: &[Text]) -> Self {
        let keys = schema.keys(list).iter().zip(values);
        let members =
            keys.map(|(key, value)| (&*schema.node(*key).name, printed(schema, *key, value)));
        Self { json: object(members), is_plain: true }
    }
}

impl ListChunk {
    /// Returns its members in the parameters of a `read`, each after a comma.
    pub(crate) fn parameters(&self) -> String {
        let mut text = format!(",\"limit\":{}", self.limit);
        if let Some(after) = &self.after {
            text += &format!(",\"after\":{}", after.json);
        }
        text
    }

    /// Returns the entries in `json`, and counts them.
    ///
    /// # Errors
    /// There are more entries than the limit.
    pub(in crate::app_protocol) fn entries<'a>(
        &self,
        json: &'a str,
        extent: &mut ChunkExtent,
    ) -> Result<Vec<&'a RawValue>, DataError> {
        let entries: Vec<&RawValue> =
            if json.starts_with('{') { vec![from_json(json)?] } else { from_json(json)? };

        extent.count += entries.len();
        if extent.count > self.limit {
            let message = format!("more entries than the limit of {}", self.limit);
            return Err(DataError::new(DataErrorKind::InvalidValue, message));
        }
        Ok(entries)
    }

    /// Returns the cursor of an entry, unless its keys are not valid. It can omit those in the path
    /// of the provider.
    ///
    /// # Errors
    /// Its cursor is wrong, or is missing in a list without keys.
    pub(in crate::app_protocol) fn cursor_of(
        &self,
        (schema, parser): (&Schema, &JsonParser<'_>),
        path_keys: &PathKeys,
        entry: &RawValue,
    ) -> Result<Option<EntryCursor>, DataError> {
        let Ok(given) = from_json::<BTreeMap<String, &RawValue>>(entry.get()) else {
            return Ok(None);
        };
        let own = given.get(CURSOR).map(|cursor| cursor.get());
        check_own_cursor(own, schema.keys(self.list))?;

        let mut members = Vec::new();
        let mut is_plain = own.is_none();
        for key in schema.keys(self.list) {
            let name = &*schema.node(*key).name;
            let qualified = || format!("{}:{name}", schema.module_of(*key).name);
            let written = given.get(name).or_else(|| given.get(&qualified()));

            let value = match written {
                Some(json) => parser.scalar(*key, json).ok(),
                None => path_keys.0.get(key).cloned(),
            };
            let Some(value) = value else { return Ok(None) };

            // A number that the provider writes as a string, or the other way round, has no other spelling.
            // Bytes come as an object, and have none either.
            let other =
                written.filter(|json| !json.get().starts_with('{') && !is_spelled_as(json, &value));
            is_plain &= other.is_none();
            let json =
                other.map_or_else(|| printed(schema, *key, &value), |it| it.get().to_owned());
            members.push((name, json));
        }

        members.extend(own.map(|json| (CURSOR, json.to_owned())));
        Ok(Some(EntryCursor { json: object(members.into_iter()), is_plain }))
    }
}

fn check_own_cursor(json: Option<&str>, keys: &[NodeId]) -> Result<(), DataError> {
    let message = match json {
        None if keys.is_empty() => format!("each entry of a list without keys needs {CURSOR}"),
        Some(json) if json.len() > PROVIDER_CURSOR_BYTES_MAX => {
            format!("{CURSOR} has more than {PROVIDER_CURSOR_BYTES_MAX} bytes")
        }
        Some(json) if !matches!(from_json(json), Ok(Value::String(_) | Value::Number(_))) => {
            format!("{CURSOR} must be a string or a number")
        }
        Some(_) | None => return Ok(()),
    };
    Err(DataError::new(DataErrorKind::InvalidValue, message))
}

fn is_spelled_as(json: &RawValue, canonical: &str) -> bool {
    let json = json.get();
    json == canonical
        || json == "[null]"
        || from_json::<String>(json).is_ok_and(|it| it == canonical)
}

fn printed(schema: &Schema, key: NodeId, value: &str) -> String {
    let mut json = Vec::new();
    push_value(&mut json, schema, key, value);
    String::from_utf8_lossy(&json).into_owned()
}

fn object<'a>(members: impl Iterator<Item = (&'a str, String)>) -> String {
    let mut out = vec![b'{'];
    for (at, (name, json)) in members.enumerate() {
        out.extend((at > 0).then_some(b','));
        push_string(&mut out, name);
        out.push(b':');
        out.extend_from_slice(json.as_bytes());
    }

    out.push(b'}');
    String::from_utf8_lossy(&out).into_owned()
}
