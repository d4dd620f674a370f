//! The `edits` of the requests `edit` and `state`.

use super::message::even_if_null;
use super::state::{key_name, path_with_keys, schema_path};
use super::xml_data::edited_json;
use quorate_model::datastore::edit::{Edit, EditOperation, Insert};
use quorate_model::request::edit::path_edit::{PathEdit, combined, key_of, removes};
use quorate_model::request::error::RequestError;
use quorate_model::yang::build::{ParsedContent, add_entry, add_value, check_content};
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::json::parse::{JsonParser, canonical, parse_path};
use quorate_model::yang::json::state_extras::StateExtras;
use quorate_model::yang::origin::DeviceMark;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Seed;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written<'a> {
    path: String,
    /// The keys that `path` leaves out.
    #[serde(borrow, default)]
    keys: BTreeMap<String, &'a RawValue>,
    op: Option<String>,
    #[serde(borrow, default, deserialize_with = "even_if_null")]
    value: Option<&'a RawValue>,
    insert: Option<String>,
    /// The path of the entry before or after which the target is inserted (RFC 8072, 2.5).
    point: Option<String>,
}

impl Written<'_> {
    fn target(&self, schema: &Schema) -> Result<InstancePath, DataError> {
        if self.keys.is_empty() {
            return parse_path(schema, &self.path);
        }
        parse_path(schema, &path_with_keys(schema, &self.path, &self.keys)?)
    }

    /// Returns the error of the first invalid key of the path, at the path of its list.
    fn invalid_key(&self, schema: &Schema) -> Option<DataError> {
        let path = if self.keys.is_empty() {
            path_text::parse(schema, &self.path)?
        } else {
            schema_path(schema, path_text::parse_schema_path(schema, &self.path)?.pop()?)
        };
        let target = path.0.last()?.node;
        let parser = JsonParser::for_device(schema, Seed::default(), ParsedContent::State);

        let mut valid = InstancePath::default();
        for InstanceStep { node, selector } in path.0 {
            let mut values = Vec::new();
            for (position, key) in schema.keys(node).iter().enumerate() {
                let value = match &selector {
                    Selector::Keys(texts) => canonical(schema, *key, texts.get(position)?),
                    _ => parser.scalar(*key, self.keys.get(&key_name(schema, *key, target))?),
                };
                match value {
                    Ok(value) => values.push(value),
                    Err(error) => return Some(error.at(valid.child(node, Selector::None))),
                }
            }
            let selector = if values.is_empty() { Selector::None } else { Selector::Keys(values) };
            valid = valid.child(node, selector);
        }
        None
    }

    /// Returns what remains of an edit of state with an invalid key in its path: a merge of nothing
    /// into that list.
    fn lost_entry(&self, schema: &Schema) -> Option<(PathEdit, StateExtras)> {
        let error = self.invalid_key(schema)?;
        let list = error.path.clone()?;
        let mut parent = list.clone();
        let target = parent.0.pop()?;

        let removes_lost_entry = removes(self.operation().ok()?);
        let mut extras = StateExtras { removes_lost_entry, ..StateExtras::default() };
        if !removes_lost_entry {
            extras.marks.push((list, DeviceMark::Invalid));
            extras.count_marked(error);
        }
        let operation = EditOperation::Merge;
        Some((PathEdit { parent, target, operation, value: None, insert: None }, extras))
    }

    fn operation(&self) -> Result<EditOperation, DataError> {
        match self.op.as_deref().unwrap_or("merge") {
            "merge" => Ok(EditOperation::Merge),
            "replace" => Ok(EditOperation::Replace),
            "create" => Ok(EditOperation::Create),
            "delete" => Ok(EditOperation::Delete),
            "remove" => Ok(EditOperation::Remove),
            other => Err(invalid(format!("there is no op \"{other}\""))),
        }
    }
}

/// Returns the edit of a configuration that has the effect of the JSON array `edits`.
///
/// # Errors
/// An element is not valid, or contradicts an earlier one.
pub(crate) fn edit_of(schema: &Schema, edits: &str) -> Result<Edit, RequestError> {
    configuration_edit(schema, edits, false)
}

fn configuration_edit(
    schema: &Schema,
    edits: &str,
    skips_later: bool,
) -> Result<Edit, RequestError> {
    let edits =
        parse_all(schema, Seed::default(), ParsedContent::Configuration, edits, skips_later)?;
    combined(schema, edits.into_iter().map(|(edit, _)| edit))
}

/// Returns the edit in the result of `amend`, if it has one. It lacks the nodes that only the offered models have, so that
/// an application for these does not fail the commits of others.
///
/// # Errors
/// As `edit_of`.
pub(crate) fn amendment(schema: &Schema, result: &str) -> Result<Option<Edit>, RequestError> {
    #[derive(Deserialize)]
    struct AmendResult<'a> {
        #[serde(borrow)]
        edits: Option<&'a RawValue>,
    }
    let result: Option<AmendResult<'_>> = super::message::parameters(result)?;
    result
        .and_then(|it| it.edits)
        .filter(|it| it.get() != "[]")
        .map(|edits| configuration_edit(schema, edits.get(), true))
        .transpose()
}

/// Parses the JSON array `edits`. The paths in the notes begin at the root.
pub(crate) fn parse_edits(
    schema: &Schema,
    seed: Seed,
    content: ParsedContent,
    edits: &str,
) -> Result<Vec<(PathEdit, StateExtras)>, DataError> {
    parse_all(schema, seed, content, edits, content == ParsedContent::State)
}

fn parse_all(
    schema: &Schema,
    seed: Seed,
    content: ParsedContent,
    edits: &str,
    skips_later: bool,
) -> Result<Vec<(PathEdit, StateExtras)>, DataError> {
    let written: Vec<Written<'_>> = serde_json::from_str(edits)
        .map_err(|error| invalid(format!("the edits are not valid: {error}")))?;
    let offered = schema.offered.get().filter(|_| skips_later);
    let is_later = |edit: &Written<'_>| {
        offered.is_some_and(|it| edit.target(schema).is_err() && edit.target(it).is_ok())
    };
    let served = written.iter().filter(|it| !is_later(it));
    served.map(|written| parse_edit(schema, seed, content, written, skips_later)).collect()
}

fn parse_edit(
    schema: &Schema,
    seed: Seed,
    content: ParsedContent,
    written: &Written<'_>,
    skips_later: bool,
) -> Result<(PathEdit, StateExtras), DataError> {
    let is_state = content == ParsedContent::State;
    let path = match written.target(schema) {
        Err(error) if is_state => return written.lost_entry(schema).ok_or(error),
        path => path?,
    };
    let mut parent = path.clone();
    let target = parent.0.pop().ok_or_else(|| invalid("the path is empty".into()))?;
    check_content(schema, content, target.node).map_err(|error| error.at(path.clone()))?;
    if schema.node(target.node).is_key() {
        return Err(invalid("a key cannot be edited: edit its entry".into()).at(path));
    }
    let operation = written.operation().map_err(|error| error.at(path.clone()))?;
    let mut parser = JsonParser::for_device(schema, seed, content);
    parser.skips_later = skips_later;
    // A merge of state must not keep the old value.
    parser.records_nulls = operation == EditOperation::Merge;

    // serde_json writes NaN as null, so that is a value for a leaf of the state.
    let takes_null = is_state
        && !removes(operation)
        && target.selector == Selector::None
        && schema.type_of(target.node).is_some();
    let given = written.value.filter(|value| takes_null || value.get() != "null");
    let json = match given.map(RawValue::get) {
        Some(text) if is_state => Some(edited_json(schema, &path, text)?),
        text => text.map(Cow::Borrowed),
    };
    let (node, text) = (target.node, json.as_deref());
    let differs = |item| given.is_some_and(|json| parser.scalar(node, json).as_ref() != Ok(item));
    let mut value = None;
    let parsed = match (&target.selector, text) {
        (_, None) if removes(operation) => Ok(()),
        _ if removes(operation) => {
            return Err(invalid("this op has no value: only its path selects".into()).at(path));
        }
        (Selector::Keys(keys), text) => parser
            .entry(node, keys, text.unwrap_or("{}"))
            .and_then(|entry| add_entry(schema, seed, node, &mut value, entry)),
        (Selector::Value(item), _) if differs(item) => {
            return Err(invalid("the value differs from the path".into()).at(path));
        }
        (Selector::Value(item), _) => add_value(schema, seed, node, &mut value, item.clone()),
        (_, Some(text)) => parser.value(node, text).map(|child| value = child),
        (_, None) => return Err(invalid("the edit needs a value".into()).at(path)),
    };
    parsed.map_err(|error| error.below(&parent))?;
    if is_state && written.insert.is_some() {
        return Err(invalid("only the configuration has insert".into()).at(path));
    }
    let insert = insert_of(schema, written, &parent, &target).map_err(|error| error.at(path))?;
    let mut notes = StateExtras::default();
    notes.add_below(&parent, parser.extras.take());
    Ok((PathEdit { parent, target, operation, value, insert }, notes))
}

fn insert_of(
    schema: &Schema,
    written: &Written<'_>,
    parent: &InstancePath,
    target: &InstanceStep,
) -> Result<Option<Insert>, DataError> {
    let point = |text: &str| {
        let mut point = parse_path(schema, text)?;
        let step = point.0.pop().filter(|step| step.node == target.node && point == *parent);
        step.and_then(|step| key_of(schema, &step))
            .ok_or_else(|| invalid("point must be the path of an entry of the same list".into()))
    };
    match (written.insert.as_deref(), written.point.as_deref()) {
        (None, None) => Ok(None),
        _ if target.selector == Selector::None => Err(invalid("only entries have insert".into())),
        (Some("first"), None) => Ok(Some(Insert::First)),
        (Some("last"), None) => Ok(Some(Insert::Last)),
        (Some("before"), Some(text)) => Ok(Some(Insert::Before(point(text)?))),
        (Some("after"), Some(text)) => Ok(Some(Insert::After(point(text)?))),
        _ => Err(invalid("insert is first or last, or before or after with a point".into())),
    }
}

fn invalid(message: String) -> DataError {
    DataError::new(DataErrorKind::InvalidValue, message)
}
