//! Parses data in the JSON encoding (RFC 7951) into nodes of a data tree, without a document tree
//! in between.
//!
//! The parser checks names, types, keys and the cases of choices. It accepts more than the RFC in
//! three ways, because programs produce these forms easily: any value may be a string, a number or
//! boolean may stand for its text except in a union, and in state and output a member with the
//! value `null` is absent.
//!
//! The recursion is as deep as the schema, and serde_json ends it at 128 levels.

mod device;
mod value;

pub use device::OddValues;

use super::scalar::{lenient_scalar_of, scalar_of};
use super::state_extras::{StateExtras, mark_of};
use super::without_position;
use crate::yang::build::{
    ParsedContent, ParsedNode, ParsedSiblings, check_content, find_child, unset_tagged,
};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::path_text;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, Container, ContainerRef, Seed, Text};
use crate::yang::types::ModuleNames;
use crate::yang::types::short_values::identity_in_union;
use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt;
use value::Value;

/// The member with which an ordered provider states the place of a list entry. It is no data.
pub const CURSOR: &str = "@cursor";

/// The errors in the members of a text, each with the address of its place.
pub(crate) type SkippedMembers = RefCell<Vec<(usize, DataError)>>;

/// A parser for one kind of content. The paths of its errors begin at the node that it parses.
pub struct JsonParser<'s> {
    schema: &'s Schema,
    seed: Seed,
    content: ParsedContent,
    /// True if a member with the value `null` is absent. In a request it is an error, because its
    /// author may expect that it deletes the node.
    pub allows_null: bool,
    /// True if `extras` get the members with the value `null`.
    pub records_nulls: bool,
    pub odd_values: OddValues,
    /// True if a value may be an object with bytes.
    takes_bytes: bool,
    /// True if a member is skipped that only the offered models have.
    pub skips_later: bool,
    /// The top-level nodes that come before their namesakes, if a name has no module.
    pub preferred_tops: Vec<NodeId>,
    /// True if an identity needs no module, one entry needs no array, and `{}` may mean `[null]`.
    allows_short_values: bool,
    /// True if a union takes the name of an identity for that identity rather than for a string.
    prefers_identities: bool,
    /// True if `extras` get the leaf-lists whose array is empty.
    records_emptied: bool,
    /// The error in the data, while serde returns from the nested calls.
    data_error: Cell<Option<DataError>>,
    /// True if metadata are skipped, and a name needs no module if only one node has it.
    is_file: bool,
    /// True if a value with the metadata `default` becomes `UNSET`.
    unsets_tagged: bool,
    /// The address in the text of the last name or value of a leaf-list.
    last_address: Cell<usize>,
    /// If it exists, a member with an error is skipped, and the error is added here with its address.
    skipped: Option<&'s SkippedMembers>,
    /// The extras in the innermost open object. In the end, they are those of the text.
    pub extras: RefCell<StateExtras>,
    /// True while an error costs only its member or its entry.
    skips_errors: Cell<bool>,
}

impl<'s> JsonParser<'s> {
    /// Creates a parser for trees with this seed.
    pub fn new(schema: &'s Schema, seed: Seed, content: ParsedContent) -> Self {
        let allows_null = matches!(content, ParsedContent::State | ParsedContent::Output);
        Self {
            schema,
            seed,
            content,
            allows_null,
            records_nulls: false,
            odd_values: OddValues::Refused,
            takes_bytes: false,
            skips_later: content == ParsedContent::State,
            preferred_tops: Vec::new(),
            data_error: Cell::new(None),
            is_file: false,
            allows_short_values: false,
            prefers_identities: false,
            records_emptied: false,
            unsets_tagged: false,
            last_address: Cell::new(0),
            skipped: None,
            extras: RefCell::default(),
            skips_errors: Cell::new(false),
        }
    }

    /// Creates a parser that skips metadata other than `default`, and needs a module only for names that several nodes have.
    pub fn lenient(schema: &'s Schema, content: ParsedContent) -> Self {
        Self {
            is_file: true,
            allows_short_values: true,
            unsets_tagged: content == ParsedContent::Configuration,
            ..Self::new(schema, Seed::default(), content)
        }
    }

    /// Creates a parser that skips metadata, and needs a module only for ambiguous names and identities.
    pub fn with_short_values(schema: &'s Schema, content: ParsedContent) -> Self {
        Self {
            is_file: true,
            allows_short_values: true,
            prefers_identities: true,
            records_emptied: true,
            ..Self::new(schema, Seed::default(), content)
        }
    }

    /// Parses top-level state that was written under other models, and skips the members that do not fit.
    pub fn fitting_state(schema: &Schema, text: &str) -> Result<Container, DataError> {
        let skipped = SkippedMembers::default();
        let parser = JsonParser::new(schema, Seed::default(), ParsedContent::State);
        JsonParser { skipped: Some(&skipped), ..parser }.object(None, text)
    }

    /// Parses the top-level nodes in a user's file. An error comes with its offset in `text`.
    pub(crate) fn file(
        schema: &'s Schema,
        text: &str,
        skipped: Option<&'s SkippedMembers>,
    ) -> Result<Container, (usize, Box<DataError>)> {
        let parser = Self {
            is_file: true,
            skipped,
            ..Self::new(schema, Seed::default(), ParsedContent::Configuration)
        };
        let offset = || parser.last_address.get().saturating_sub(text.as_ptr().addr());
        parser.object(None, text).map_err(|error| (offset(), Box::new(error)))
    }

    /// Parses an object with the children of `parent`, or with top-level nodes.
    pub fn object(&self, parent: Option<NodeId>, text: &str) -> Result<Container, DataError> {
        self.run(text, Object { parser: self, node: parent, keys: &[] })
    }

    /// Parses an entry of `list` with these canonical keys. The object may leave them out.
    pub fn entry(&self, list: NodeId, keys: &[Text], text: &str) -> Result<Container, DataError> {
        let start = self.extras_position();
        let entry = self.run(text, Object { parser: self, node: Some(list), keys })?;
        if !keys.is_empty() {
            self.check_keys(start)?;
        }
        Ok(entry)
    }

    /// Parses the value of `node`. Returns `None` if there are no data.
    pub fn value(&self, node: NodeId, text: &str) -> Result<Option<Child>, DataError> {
        let mut data = ParsedNode::default();
        self.add(node, &mut data, text)?;
        self.finish(node, data)
    }

    /// Parses the value of `node` into `data`. Entries are added to the earlier ones.
    pub(crate) fn add(
        &self,
        node: NodeId,
        data: &mut ParsedNode,
        text: &str,
    ) -> Result<(), DataError> {
        self.run(text, Value { parser: self, node, data })
    }

    /// Parses like `add`, but also leaves out the members and entries that have a wrong name or
    /// form. They are counted in `extras`.
    pub fn add_valid(
        &self,
        node: NodeId,
        data: &mut ParsedNode,
        text: &str,
    ) -> Result<(), DataError> {
        let (entries, child) = (data.entries(), data.child.clone());
        // To skip a part, the parser must first find its end. Valid texts do not pay for that.
        self.add(node, data, text).or_else(|_| {
            data.truncate(entries);
            data.child.clone_from(&child);
            self.extras.take();
            self.skips_errors.set(true);
            let added = self.add(node, data, text).inspect_err(|_| data.child = child);
            self.skips_errors.set(false);
            added
        })
    }

    /// Parses a part of the text, and returns whether it is valid. If not, the error is recorded
    /// instead of its marks.
    fn attempt(&self, parse: impl FnOnce() -> Result<(), DataError>) -> bool {
        let start = self.extras_position();
        let Err(error) = parse() else { return true };
        self.truncate_extras(start);
        self.extras.borrow_mut().count_dropped(error);
        false
    }

    /// Adds a member, or records its error and goes on.
    fn add_or_skip(
        &self,
        node: Result<NodeId, DataError>,
        text: &str,
        siblings: &mut ParsedSiblings,
    ) -> Result<(), DataError> {
        let typed = node.as_ref().ok().copied().filter(|node| self.schema.type_of(*node).is_some());
        let add = || {
            let node = node?;
            self.value(node, text)?.map_or(Ok(()), |child| siblings.put(self.schema, node, child))
        };

        if let Some(skipped) = self.skipped {
            let failure = add().err().map(|error| (self.last_address.get(), error));
            skipped.borrow_mut().extend(failure);
        } else if !self.attempt(add)
            && let Some(node) = typed.filter(|node| !self.schema.node(*node).is_key())
        {
            self.mark_invalid(node)?;
        }
        Ok(())
    }

    /// Returns the canonical form of a single value of the leaf or leaf-list `node`.
    pub fn scalar(&self, node: NodeId, json: &RawValue) -> Result<Text, DataError> {
        let schema = self.schema;
        let json = &*self.without_bytes(node, json.get());
        if !self.allows_short_values {
            return scalar_of(schema, node, json);
        }
        if self.prefers_identities
            && let Ok(name) = serde_json::from_str(json)
            && let Some(identity) = identity_in_union(schema, node, name)
        {
            return Ok(identity);
        }
        lenient_scalar_of(schema, node, json)
    }

    fn run<'de, S: DeserializeSeed<'de>>(
        &self,
        text: &'de str,
        seed: S,
    ) -> Result<S::Value, DataError> {
        let mut json = serde_json::Deserializer::from_str(text);
        let parsed = seed.deserialize(&mut json).and_then(|value| json.end().map(|()| value));
        parsed.map_err(|error| self.take_error(&error))
    }

    /// Returns the recorded error, or else the one that serde has found.
    fn take_error(&self, error: &dyn fmt::Display) -> DataError {
        let of_serde = || DataError::new(DataErrorKind::InvalidValue, without_position(error));
        self.data_error.take().unwrap_or_else(of_serde)
    }

    fn fail<E: de::Error>(&self, error: DataError) -> E {
        self.data_error.set(Some(error));
        E::custom("invalid data")
    }

    /// Puts a step in front of the path of an error.
    fn inside<E: de::Error>(&self, node: NodeId, selector: Selector, error: &E) -> E {
        self.fail(self.take_error(error).below(&InstancePath::default().child(node, selector)))
    }
}

/// Returns the canonical form of a value in which names have module names as prefixes.
pub fn canonical(schema: &Schema, node: NodeId, text: &str) -> Result<Text, DataError> {
    let names = ModuleNames { schema, default: schema.node(node).module };
    schema.canonical(node, text, &names).map_err(DataError::from)
}

/// Parses the path of a data node. Only its last step may lack the keys of a list.
pub fn parse_path(schema: &Schema, text: &str) -> Result<InstancePath, DataError> {
    let invalid = |message| DataError::new(DataErrorKind::InvalidValue, message);
    let mut path = path_text::parse(schema, text)
        .ok_or_else(|| invalid(format!("{text} is not the path of a data node")))?;
    let len = path.0.len();
    for (at, step) in path.0.iter_mut().enumerate() {
        let node = schema.node(step.node);
        match &mut step.selector {
            Selector::Keys(values) if !values.is_empty() => {
                for (key, value) in schema.keys(step.node).iter().zip(values) {
                    *value = canonical(schema, *key, value)?;
                }
            }
            Selector::Value(value) => *value = canonical(schema, step.node, value)?,
            Selector::None if node.list().is_none() || at + 1 == len => {}
            Selector::None | Selector::Keys(_) | Selector::Position(_) => {
                return Err(invalid(format!("{text} does not name an entry of {}", node.name)));
            }
        }
    }
    Ok(path)
}

/// The name of a member. It is copied only if it has escapes.
#[derive(Deserialize)]
#[serde(transparent)]
struct JsonName<'a>(#[serde(borrow)] Cow<'a, str>);

/// The members of a container, a list entry or an operation, or the top-level nodes.
struct Object<'p, 's> {
    parser: &'p JsonParser<'s>,
    node: Option<NodeId>,
    /// The keys that are known from a path.
    keys: &'p [Text],
}

impl Object<'_, '_> {
    fn members<'de, A: MapAccess<'de>>(
        &self,
        mut map: A,
        siblings: &mut ParsedSiblings,
        tagged: &mut BTreeSet<NodeId>,
    ) -> Result<(), A::Error> {
        let parser = self.parser;
        let JsonParser { schema, content, .. } = *parser;
        // Members mostly come in the order of the schema, so the next children are tried first.
        let parent =
            self.node.filter(|_| content != ParsedContent::Output).map(|id| schema.node(id));
        let mut following = parent.map_or(&[][..], |parent| &parent.children).iter().copied();
        let mut keys_left = self.node.map_or(0, |id| schema.keys(id).len());
        while let Some(JsonName(name)) = map.next_key()? {
            if let Cow::Borrowed(name) = name {
                parser.last_address.set(name.as_ptr().addr());
            }
            if parser.is_file && name.starts_with('@') {
                tagged.extend(self.tagged(&name, map.next_value()?));
                continue;
            }
            if name == CURSOR && parent.is_some_and(|it| !it.config && it.list().is_some()) {
                map.next_value::<de::IgnoredAny>()?;
                continue;
            }
            if let Some(target) = name.strip_prefix('@').filter(|_| content == ParsedContent::State)
            {
                self.metadata(target, map.next_value::<&RawValue>()?.get())
                    .map_err(|f| parser.fail(f))?;
                continue;
            }
            let is_it = |id: &NodeId| {
                let node = schema.node(*id);
                *node.name == *name && parent.is_some_and(|it| it.module == node.module)
            };
            let node = match following.find(is_it) {
                Some(node) => check_content(schema, content, node).map(|()| node),
                None => self.look_up(&name),
            };
            if node.is_err() && parser.skips_later && schema.offers_child(self.node, &name) {
                map.next_value::<de::IgnoredAny>()?;
                continue;
            }
            if parser.skipped.is_some() || parser.skips_errors.get() {
                let text = map.next_value::<&RawValue>()?.get();
                parser.add_or_skip(node, text, siblings).map_err(|error| parser.fail(error))?;
                continue;
            }
            let (node, mut data) = (node.map_err(|f| parser.fail(f))?, ParsedNode::default());
            keys_left -= usize::from(keys_left > 0 && schema.node(node).is_key());
            if keys_left == 0 {
                map.next_value_seed(Value { parser, node, data: &mut data })?;
            } else if let Err(failure) =
                parser.add(node, &mut data, map.next_value::<&RawValue>()?.get())
            {
                self.add_later_keys(map, siblings);
                return Err(parser.fail(failure));
            }
            if let Some(child) = parser.finish(node, data).map_err(|f| parser.fail(f))? {
                siblings.put(schema, node, child).map_err(|failure| parser.fail(failure))?;
            }
        }
        Ok(())
    }

    /// Adds the keys among the remaining members, so that the path of an error names its entry.
    fn add_later_keys<'de, A: MapAccess<'de>>(&self, mut map: A, siblings: &mut ParsedSiblings) {
        let schema = self.parser.schema;
        while let Ok(Some((JsonName(name), value))) = map.next_entry::<_, &RawValue>() {
            if let Some(key) = self.look_up(&name).ok().filter(|it| schema.node(*it).is_key())
                && let Ok(text) = self.parser.scalar(key, value)
            {
                // The first error is the one that is reported.
                siblings.put(schema, key, Child::Leaf(text)).unwrap_or_default();
            }
        }
    }

    /// Returns the node that a member with metadata tags as a default.
    fn tagged(&self, member: &str, metadata: &RawValue) -> Option<NodeId> {
        let node =
            self.look_up(member.strip_prefix('@').filter(|_| self.parser.unsets_tagged)?).ok()?;
        let all: serde_json::Value = serde_json::from_str(metadata.get()).ok()?;
        all.get(0)
            .unwrap_or(&all)
            .get("ietf-netconf-with-defaults:default")?
            .as_bool()?
            .then_some(node)
    }

    /// Records the metadata of a member, or those of the object itself if `member` is empty.
    fn metadata(&self, member: &str, text: &str) -> Result<(), DataError> {
        let (node, path) = match self.node.filter(|_| member.is_empty()) {
            Some(own) => (own, InstancePath::default()),
            None => self
                .look_up(member)
                .map(|node| (node, InstancePath::default().child(node, Selector::None)))?,
        };
        let info = self.parser.schema.node(node);
        if info.list().is_some() && !member.is_empty() {
            let message = format!("the metadata of {} belong in its entries", info.name);
            return Err(DataError::new(DataErrorKind::InvalidValue, message));
        }
        self.parser.extras.borrow_mut().marks.extend(mark_of(info, text)?.map(|mark| (path, mark)));
        Ok(())
    }

    fn selector(&self, node: NodeId, content: ContainerRef<'_>) -> Selector {
        if self.keys.is_empty() {
            self.parser.schema.selector_of(node, content)
        } else {
            Selector::Keys(self.keys.to_vec())
        }
    }

    fn look_up(&self, member: &str) -> Result<NodeId, DataError> {
        let JsonParser { schema, content, .. } = *self.parser;
        if self.node.is_none() {
            let mut preferred = schema.children_named(None, member).to_vec();
            preferred.retain(|node| self.parser.preferred_tops.contains(node));
            if let [only] = *preferred {
                return check_content(schema, content, only).map(|()| only);
            }
        }
        if self.parser.is_file
            && let [only] = *schema.meant_by(self.node, member)
        {
            return check_content(schema, content, only).map(|()| only);
        }
        let (module, name) = match member.split_once(':') {
            Some((module, name)) => (schema.module_by_name(module), name),
            None => (self.node.map(|node| schema.node(node).module), member),
        };
        find_child(schema, content, self.node, module, name).map_err(|error| {
            match member.split_once(':') {
                Some((unknown, _)) if module.is_none() => DataError {
                    message: format!("{}: the module {unknown} is not served", error.message),
                    ..error
                },
                Some(_) | None => error,
            }
        })
    }

    /// Adds the keys of the path to an entry.
    fn with_keys(&self, mut entry: Container) -> Result<Container, DataError> {
        let schema = self.parser.schema;
        let keys = self.node.map_or(&[][..], |node| schema.keys(node));
        for (key, value) in keys.iter().zip(self.keys) {
            if entry.leaf(*key).is_some_and(|explicit| explicit != value) {
                let message = format!("the key {} differs from the path", schema.node(*key).name);
                return Err(DataError::new(DataErrorKind::InvalidValue, message));
            }
            entry.set(*key, Child::Leaf(value.clone()));
        }
        Ok(entry)
    }
}

impl<'de> DeserializeSeed<'de> for Object<'_, '_> {
    type Value = Container;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Container, D::Error> {
        json.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Object<'_, '_> {
    type Value = Container;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Container, A::Error> {
        let parser = self.parser;
        let mut siblings = ParsedSiblings::default();
        let outer = parser.extras.take();
        let mut tagged = BTreeSet::new();
        let read = self.members(map, &mut siblings, &mut tagged);
        let content = siblings.finish();
        let inner = parser.extras.replace(outer);
        if let Some(node) = self.node.filter(|_| read.is_ok() && !inner.is_empty()) {
            let own = InstancePath::default().child(node, self.selector(node, content.as_ref()));
            parser.extras.borrow_mut().add_below(&own, inner);
        } else if self.node.is_none() {
            parser.extras.borrow_mut().emptied.extend(inner.emptied);
        }
        if read.is_ok() && self.keys.is_empty() && tagged.is_empty() {
            return Ok(content);
        }
        let whole = read.and_then(|()| {
            unset_tagged(parser.schema, content.clone(), tagged)
                .and_then(|it| self.with_keys(it))
                .map_err(|f| parser.fail(f))
        });
        whole.map_err(|error| match self.node {
            Some(node) => parser.inside(node, self.selector(node, content.as_ref()), &error),
            None => error,
        })
    }
}
