//! Finds keys that are quoted by mistake, as in XPath. In gNMI, the quotes belong to the value
//! (2.2.2), so a request would miss the entry that it means, or create a second one.

use super::path::{Pattern, PatternStep, ResolvedPath};
use super::proto::get_request::DataType;
use super::proto::{Encoding, Path};
use super::query::Query;
use super::status::at_path;
use super::values::Style;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{ChildRef, ContainerRef, Tree};
use quorate_model::yang::types::short_values::parse_value;
use std::collections::BTreeSet;
use std::sync::Arc;
use tonic::Status;

/// The lists that are checked for one path. Wildcards can match very many.
const LISTS_MAX: usize = 8;

/// An element of a path with a key in quotes.
pub struct QuotedKey {
    /// Reads the key of the entry, with and without its quotes.
    pub query: Arc<Query>,
}

impl QuotedKey {
    /// Fails if the result of `query` has only the entry without quotes.
    pub fn check(&self, schema: &Schema, data: &Tree) -> Result<(), Status> {
        let path = &self.query.path;
        if let [quoted, plain] = path.patterns.as_slice()
            && !has_match(schema, data.root.as_ref(), quoted)
            && has_match(schema, data.root.as_ref(), plain)
        {
            let reason = "write the key without quotes: in gNMI they are part of its value";
            return Err(Status::invalid_argument(at_path(&path.text, reason)));
        }
        Ok(())
    }
}

impl ResolvedPath {
    /// Returns the keys to look up in this kind of data.
    pub(super) fn quoted_keys(&self, schema: &Schema, kind: DataType) -> Vec<QuotedKey> {
        let prefixes = self
            .patterns
            .iter()
            .flat_map(|pattern| (0..pattern.len()).filter_map(|last| pattern.get(..=last)));
        let spellings = prefixes.filter_map(|entry| both_spellings(schema, entry));

        let mut keys = Vec::new();
        for patterns in spellings.take(LISTS_MAX) {
            let text = self.text.clone();
            let path = Self {
                prefix: Path::default(),
                text,
                patterns,
                tops: None,
                divided: BTreeSet::new(),
            };

            // The result is never sent, so any style will do.
            let style = Style { encoding: Encoding::Proto, modules: BTreeSet::new(), levels: 1 };
            keys.push(QuotedKey { query: Query::new(schema, path, style, kind) });
        }
        keys
    }
}

/// Returns the text between a pair of quotes.
pub(super) fn unquoted(text: &str) -> Option<&str> {
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote))
}

/// Returns the paths to a key leaf of `entry`, with and without the quotes in its last step.
fn both_spellings(schema: &Schema, entry: &[PatternStep]) -> Option<Vec<Pattern>> {
    let (quoted, parents) = entry.split_last()?;
    let keys = schema.keys(quoted.node);
    quoted.keys.iter().flatten().find_map(|key| unquoted(key))?;

    let mut plain = quoted.clone();
    for (key, value) in keys.iter().zip(&mut plain.keys) {
        if let Some(text) = value.as_deref().and_then(unquoted) {
            *value = Some(parse_value(schema, *key, text).ok()?);
        }
    }
    if plain == *quoted {
        return None;
    }

    let leaf = PatternStep {
        node: *keys.first()?,
        keys: Vec::new(),
        name: None,
        written_keys: Vec::new(),
    };
    let to_key = |entry: PatternStep| [parents, &[entry, leaf.clone()]].concat();
    Some(vec![to_key(quoted.clone()), to_key(plain)])
}

/// Returns whether `data` have an instance that matches. The recursion is as deep as the schema.
fn has_match(schema: &Schema, data: ContainerRef<'_>, pattern: &[PatternStep]) -> bool {
    let Some((step, rest)) = pattern.split_first() else { return true };
    match data.get(step.node) {
        Some(ChildRef::Container(inner)) => has_match(schema, inner, rest),
        Some(ChildRef::List(list)) => list
            .iter()
            .any(|(_, entry)| step.matches(schema, entry) && has_match(schema, entry, rest)),
        other => other.is_some(),
    }
}
