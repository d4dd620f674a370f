//! The messages about state: `read` with its answer, and `state`.

pub(crate) mod loss;
pub(crate) mod paging;
pub(crate) mod push;
pub(crate) mod replicated;
pub(crate) mod tree;

use self::loss::{StateLoss, device_marks, invalid_data};
use self::paging::{ChunkExtent, ListChunk};
use self::tree::StateTree;
use super::message::printable;
use super::xml_data::state_json;
use quorate_model::request::edit::path_edit::key_of;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::request::filter::demand::KeyValues;
use quorate_model::request::keyed_path::{KeyedPath, PathKeys};
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::operational::invalid_values::invalid_paths;
use quorate_model::yang::build::{ParsedContent, ParsedNode, position_key, rooted};
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::json::parse::{JsonParser, OddValues};
use quorate_model::yang::json::print::{push_string, push_value};
use quorate_model::yang::json::state_extras::StateExtras;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::secrets::degrees::Secrecy;
use quorate_model::yang::tree::{KeyPath, Seed};
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The answer of a provider while its parts arrive.
#[derive(Debug)]
pub(crate) struct ProviderAnswer {
    node: NodeId,
    /// The keys in the path of the provider.
    keys: PathKeys,
    seed: Seed,
    /// The data of `node`, by the instance of its parent.
    instances: Vec<(InstancePath, ParsedNode)>,
    /// The positions in `instances`, which keeps the order of the provider.
    positions: BTreeMap<InstancePath, usize>,
    notes: StateExtras,
    /// `None` if the provider was asked for all entries.
    chunk: Option<ListChunk>,
    extent: ChunkExtent,
}

/// The valid part of the answer of a provider.
#[derive(Debug, Clone)]
pub(crate) struct ProvidedState {
    pub(crate) report: DeviceReport,
    /// The reason why something is left out.
    pub(crate) loss: Option<StateLoss>,
    /// Empty unless the provider was asked for a chunk.
    pub(crate) extent: ChunkExtent,
}

/// A provider whose state is missing from a reply.
#[derive(Debug, Clone)]
pub(crate) struct FailedProvider {
    pub(crate) path: KeyedPath,
    pub(crate) application: String,
    pub(crate) reason: String,
    /// True if the reason is the size of the answer. Then it contains no data.
    pub(crate) is_too_large: bool,
    /// True if the provider is not to blame. Then the reason contains no data either.
    pub(crate) is_wrong_request: bool,
}

#[derive(Deserialize)]
struct AnswerChunk<'a> {
    #[serde(borrow)]
    data: Option<&'a RawValue>,
}

/// The state in one instance of the lists above a provider.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyedValue<'a> {
    #[serde(borrow)]
    keys: BTreeMap<String, &'a RawValue>,
    value: Option<&'a RawValue>,
}

impl ProviderAnswer {
    /// Returns an answer without data for the provider of `node`.
    pub(crate) fn new(node: NodeId, keys: PathKeys, seed: Seed, chunk: Option<ListChunk>) -> Self {
        Self {
            node,
            keys,
            seed,
            instances: Vec::new(),
            positions: BTreeMap::new(),
            notes: StateExtras::default(),
            chunk,
            extent: ChunkExtent::default(),
        }
    }

    /// Adds the parameters of a `part`, or the result.
    ///
    /// # Errors
    /// The chunk has the wrong form. Invalid data in it are only left out.
    pub(crate) fn add(&mut self, schema: &Schema, chunk: &str) -> Result<(), String> {
        self.parse(schema, chunk).map_err(|error| invalid_data(schema, &error))
    }

    fn parse(&mut self, schema: &Schema, chunk: &str) -> Result<(), DataError> {
        let chunk: Option<AnswerChunk<'_>> = from_json(chunk)?;
        let Some(data) = chunk.and_then(|chunk| chunk.data) else { return Ok(()) };
        let parser = JsonParser::for_device(schema, self.seed, ParsedContent::State);
        let mut values = vec![KeyedValue { keys: BTreeMap::new(), value: Some(data) }];
        if schema
            .ancestors(self.node)
            .flat_map(|above| schema.keys(above))
            .any(|key| !self.keys.0.contains_key(key))
        {
            values = from_json(data.get())?;
        }
        for KeyedValue { keys, value } in values {
            let parent = match self.parent(schema, &parser, &keys) {
                Ok(parent) => parent,
                Err(error) => {
                    self.notes.count_dropped(error);
                    continue;
                }
            };
            let json = value.map(|it| state_json(schema, self.node, it.get())).transpose()?;
            let at = *self.positions.entry(parent.clone()).or_insert(self.instances.len());
            let is_in_chunk = self.chunk.as_ref().is_some_and(|chunk| chunk.parent == parent);
            self.extent.rows += 1;
            self.extent.other_rows += usize::from(!is_in_chunk);
            if at == self.instances.len() {
                self.instances.push((parent, ParsedNode::default()));
            }

            match json {
                Some(json) if is_in_chunk => self.add_to_chunk((schema, &parser), at, &json)?,
                Some(json) => self.add_value((schema, &parser), at, &json)?,
                None => {}
            }
        }
        Ok(())
    }

    /// Adds entries one by one, to learn the cursor of each valid one.
    fn add_to_chunk(
        &mut self,
        parsing: (&Schema, &JsonParser<'_>),
        at: usize,
        json: &str,
    ) -> Result<(), DataError> {
        let Some(chunk) = self.chunk.clone() else { return Ok(()) };

        for entry in chunk.entries(json, &mut self.extent)? {
            let cursor = chunk.cursor_of(parsing, &self.keys, entry)?;
            let position = self.instances.get(at).map_or(0, |(_, data)| data.entries());
            self.add_value(parsing, at, &format!("[{}]", entry.get()))?;

            let Some(cursor) = cursor else { continue };
            if let Some(key) = self.instances.get(at).and_then(|(_, data)| data.key_at(position)) {
                self.extent.cursors.insert(key.clone(), cursor.clone());
            }
            self.extent.last = Some(cursor);
        }
        Ok(())
    }

    /// Adds the valid part of a value to the instance at position `at`.
    fn add_value(
        &mut self,
        (schema, parser): (&Schema, &JsonParser<'_>),
        at: usize,
        json: &str,
    ) -> Result<(), DataError> {
        let value = self.own_entries(schema, parser, json)?;
        let Some((parent, data)) = self.instances.get_mut(at) else { return Ok(()) };
        if data.child.is_some() && schema.node(self.node).elements().is_none() {
            return Err(wrong("only arrays can be sent in parts".into()).at(parent.clone()));
        }

        match (parser.add_valid(self.node, data, &value), parser.extras.take()) {
            (Ok(()), notes) => self.notes.add_below(parent, notes),
            (Err(error), _) => self.notes.count_dropped(error.below(parent)),
        }
        Ok(())
    }

    /// If the path has keys of the provider's own list, returns the array of the entries that belong to the
    /// provider, with these keys. `value` can also be a single entry.
    fn own_entries<'a>(
        &mut self,
        schema: &Schema,
        parser: &JsonParser<'_>,
        value: &'a str,
    ) -> Result<Cow<'a, str>, DataError> {
        let keys: Vec<_> =
            self.keys.0.iter().filter(|(key, _)| schema.keys(self.node).contains(key)).collect();
        if keys.is_empty() {
            return Ok(value.into());
        }
        let mut entries: Vec<BTreeMap<String, Box<RawValue>>> =
            if value.starts_with('{') { vec![from_json(value)?] } else { from_json(value)? };
        for (key, own) in keys {
            let (name, mut text) = (&*schema.node(*key).name, Vec::new());
            push_value(&mut text, schema, *key, own);
            let text: Box<RawValue> = from_json(&String::from_utf8_lossy(&text))?;
            entries.retain_mut(|entry| {
                let found = parser
                    .scalar(*key, entry.entry(name.to_owned()).or_insert_with(|| text.clone()));
                let other = found.ok().filter(|found| found != own);
                other.inspect(|other| self.notes.count_dropped(foreign(name, other))).is_none()
            });
        }
        Ok(serde_json::to_string(&entries).unwrap_or_default().into())
    }

    fn parent(
        &self,
        schema: &Schema,
        parser: &JsonParser<'_>,
        given: &BTreeMap<String, &RawValue>,
    ) -> Result<InstancePath, DataError> {
        let value = |key: &NodeId| {
            let name = key_name(schema, *key, self.node);
            match (
                given.get(&name).map(|text| parser.scalar(*key, text)).transpose()?,
                self.keys.0.get(key),
            ) {
                (Some(value), Some(own)) if value != *own => Err(foreign(&name, &value)),
                (value, own) => {
                    value.or(own.cloned()).ok_or_else(|| wrong(format!("keys lacks {name}")))
                }
            }
        };
        let mut parent = schema_path(schema, self.node);
        parent.0.pop();
        for step in parent.0.iter_mut().filter(|step| !schema.keys(step.node).is_empty()) {
            let values = schema.keys(step.node).iter().map(value);
            step.selector = Selector::Keys(values.collect::<Result<_, _>>()?);
        }
        Ok(parent)
    }

    /// Returns the number of instances of the parent, and of their entries. The time of `finish` is
    /// proportional to it.
    pub(crate) fn instances(&self) -> usize {
        self.instances.iter().map(|(_, data)| 1 + data.entries()).sum()
    }

    /// Returns the state as a tree from the root.
    ///
    /// # Errors
    /// All data have a wrong name or form, or a chunk repeats an entry. An invalid chunk can be
    /// followed by valid ones.
    pub(crate) fn finish(mut self, schema: &Schema) -> Result<ProvidedState, String> {
        let mut parser = JsonParser::for_device(schema, self.seed, ParsedContent::State);
        if self.chunk.is_some() {
            // The position of a repeated entry is not known.
            parser.odd_values = OddValues::Refused;
        }

        let mut tree = StateTree::default();
        for (parent, data) in self.instances {
            let child = parser.finish(self.node, data);
            self.notes.add_below(&parent, parser.extras.take());
            let child = child.map_err(|error| invalid_data(schema, &error.below(&parent)))?;
            let Some(child) = child else { continue };
            let root = rooted(schema, self.seed, &parent.0, self.node, child);
            if self.positions.len() == 1 {
                tree.root = root;
            } else {
                tree.merge(schema, root.as_ref());
            }
        }
        let loss = StateLoss::from_extras(schema, &self.notes);
        let marks = device_marks(schema, &self.notes);
        let is_useless = tree.root.is_empty() && invalid_paths(&marks).next().is_none();
        match loss {
            Some(loss) if is_useless && self.chunk.is_none() => Err(loss.reason()),
            loss => {
                let report = DeviceReport { root: tree.root, marks, nodes: vec![self.node] };
                Ok(ProvidedState { report, loss, extent: self.extent })
            }
        }
    }
}

impl FailedProvider {
    /// Returns the error for a request that cannot do without this provider.
    pub(crate) fn error(&self, schema: &Schema) -> RequestError {
        let Self { path: KeyedPath { node, text: path, .. }, application, reason, .. } = self;
        if self.is_wrong_request {
            return RequestError::new(ErrorType::Protocol, ErrorTag::InvalidValue, reason.clone());
        }

        let message = format!("the application {application} has not provided {path}: {reason}");
        let info = |element: &'static str, text: &String| ErrorInfo::Quorate {
            element: element.into(),
            text: text.clone(),
        };
        RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
            .tagged("quorate:provider-failed")
            .at(schema_path(schema, *node))
            .with(info("application", application))
            .with(info("reason", reason))
    }
}

/// Returns the parameters of a `read` of `path`. `paging` has further members, each after a comma.
pub(crate) fn read_parameters(
    schema: &Schema,
    path: &KeyedPath,
    keys: &KeyValues,
    paging: &str,
    deadline_ms: u128,
) -> String {
    let (node, path) = (path.node, json!(path.text));
    let mut text = format!("{{\"path\":{path},\"deadline-ms\":{deadline_ms}");
    if !keys.is_empty() {
        text += &format!(",\"keys\":{}", keys_text(schema, node, keys));
    }
    text + paging + "}"
}

/// Returns the keys of `node` and of the lists above it as a JSON object.
pub(crate) fn keys_text(schema: &Schema, node: NodeId, keys: &KeyValues) -> String {
    let mut out = vec![b'{'];
    for (at, (key, value)) in keys.iter().enumerate() {
        out.extend((at > 0).then_some(b','));
        push_string(&mut out, &key_name(schema, *key, node));
        out.push(b':');
        push_value(&mut out, schema, *key, value);
    }
    out.push(b'}');
    String::from_utf8_lossy(&out).into_owned()
}

/// Returns the name of a key in `keys`. It is `list/key` if a list that is nearer to `node` has a key
/// with the same name.
pub(crate) fn key_name(schema: &Schema, key: NodeId, node: NodeId) -> String {
    let (name, list) = (&schema.node(key).name, schema.node(key).parent);
    let nearer = schema.ancestors(node).take_while(|id| Some(*id) != list && Some(node) != list);
    let mut others = nearer.chain([node]).flat_map(|list| schema.keys(list));
    match list.filter(|_| others.any(|other| *other != key && schema.node(*other).name == *name)) {
        Some(list) => format!("{}/{name}", schema.node(list).name),
        None => name.to_string(),
    }
}

/// Returns a path without predicates with the values of `keys`. Its last step may stay without keys.
///
/// # Errors
/// The models lack the path, or a key is missing or not valid.
pub(super) fn path_with_keys(
    schema: &Schema,
    path: &str,
    keys: &BTreeMap<String, &RawValue>,
) -> Result<String, DataError> {
    let node = path_text::parse_schema_path(schema, path).and_then(|mut nodes| nodes.pop());
    let node = node.ok_or_else(|| wrong(format!("{} is no path without keys", printable(path))))?;
    let parser = JsonParser::for_device(schema, Seed::default(), ParsedContent::State);
    let given = |key: &NodeId| keys.get(&key_name(schema, *key, node));
    let value = |key: &NodeId| match given(key) {
        Some(json) => parser.scalar(*key, json),
        None => Err(wrong(format!("keys lacks {}", key_name(schema, *key, node)))),
    };

    let mut instance = schema_path(schema, node);
    for step in &mut instance.0 {
        let leafs = schema.keys(step.node);
        if leafs.iter().any(|key| step.node != node || given(key).is_some()) {
            step.selector = Selector::Keys(leafs.iter().map(value).collect::<Result<_, _>>()?);
        }
    }
    Ok(path_text::print(schema, &instance))
}

/// Returns a path in the form for trees.
pub(super) fn key_path(schema: &Schema, path: &InstancePath) -> KeyPath {
    let key = |step: &InstanceStep| match step.selector {
        Selector::Position(position) => {
            Some(position_key(usize::try_from(position).ok()?.checked_sub(1)?))
        }
        Selector::None | Selector::Keys(_) | Selector::Value(_) => key_of(schema, step),
    };
    KeyPath(path.0.iter().map(|step| (step.node, key(step))).collect())
}

/// Returns an error with its path as a short text.
pub(super) fn describe(schema: &Schema, error: &DataError) -> String {
    let path = error.path.as_ref().filter(|path| !path.0.is_empty());
    let path =
        path.map(|path| schema.masked_path(path, Secrecy::Message) + ": ").unwrap_or_default();
    printable(&(path + &error.message))
}

/// Returns the path of a node without any keys.
pub(crate) fn schema_path(schema: &Schema, node: NodeId) -> InstancePath {
    let nodes: Vec<NodeId> = [node].into_iter().chain(schema.ancestors(node)).collect();
    nodes.iter().rev().fold(InstancePath::default(), |path, node| path.child(*node, Selector::None))
}

pub(super) fn from_json<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, DataError> {
    serde_json::from_str(text).map_err(|error| wrong(error.to_string()))
}

fn wrong(message: String) -> DataError {
    DataError::new(DataErrorKind::InvalidValue, message)
}

fn foreign(key: &str, value: &str) -> DataError {
    wrong(format!("the {key} {value} is outside the path of the provider"))
}
