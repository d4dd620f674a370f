//! The values in responses (2.2.3, 2.3).

use super::proto::typed_value::Value;
use super::proto::{Encoding, ScalarArray, TypedValue};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::yang::json::any_object::push_any;
use quorate_model::yang::json::print::{push_string, push_value};
use quorate_model::yang::schema::OPENCONFIG_PREFIX;
use quorate_model::yang::schema::{ModuleId, NodeId, Schema, Type};
use quorate_model::yang::tree::{ChildRef, ContainerRef, EntriesRef, Key, TreeValue};
use quorate_model::yang::types::short_values::short_value;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The number of levels that stands for no limit.
pub(super) const ALL_LEVELS: u32 = u32::MAX;

/// The form in which a client wants data.
#[derive(Debug, Clone)]
pub(super) struct Style {
    pub(super) encoding: Encoding,
    /// If it is not empty, the nodes of other modules are left out.
    pub(super) modules: BTreeSet<ModuleId>,
    /// The levels of containers and entries, beginning with the one that the path names.
    pub(super) levels: u32,
}

/// The reason why a text is not complete.
pub(super) enum Halt {
    /// The chunk is full, and the text can go on in the next one.
    Full,
    /// The steps are used up.
    Stopped,
}

impl From<Stopped> for Halt {
    fn from(Stopped: Stopped) -> Self {
        Self::Stopped
    }
}

/// A chunk of JSON, and the position at which the next one begins.
#[derive(Clone)]
pub(super) struct JsonText {
    pub(super) bytes: Vec<u8>,
    /// A chunk is full when it has this many bytes.
    until: usize,
    /// The position in each open object and array, the outermost last.
    positions: Vec<JsonPosition>,
}

/// The last member or item that is complete, if there is one.
#[derive(Clone)]
enum JsonPosition {
    Member(Option<NodeId>),
    Item(Option<Key>),
}

/// The node whose data are written as JSON.
#[derive(Clone, Copy)]
pub(super) struct JsonNode {
    /// `None` is the root.
    id: Option<NodeId>,
    /// Members of this module need no name of a module (RFC 7951, 4).
    module: Option<ModuleId>,
    levels: u32,
}

impl JsonNode {
    /// Returns the node at which a value begins.
    pub(super) fn outermost(id: Option<NodeId>, levels: u32) -> Self {
        Self { id, module: None, levels }
    }
}

impl JsonText {
    /// Returns an empty text, whose chunks are full with so many bytes.
    pub(super) fn up_to(until: usize) -> Self {
        Self { bytes: Vec::with_capacity(32), until, positions: Vec::new() }
    }

    /// Returns whether an earlier chunk has ended inside of the next value.
    pub(super) fn is_unfinished(&self) -> bool {
        !self.positions.is_empty()
    }

    fn check_capacity(&self) -> Result<(), Halt> {
        if self.bytes.len() < self.until { Ok(()) } else { Err(Halt::Full) }
    }
}

/// Returns the entries after a key, or all.
pub(super) fn entries_after<'a, V: TreeValue>(
    all: EntriesRef<'a, V>,
    key: Option<&Key>,
) -> impl Iterator<Item = (&'a Key, V::Ref<'a>)> + use<'a, V> {
    match key {
        Some(key) => all.iter_after(key),
        None => all.iter(),
    }
}

/// Converts data to values. Its recursion is as deep as the schema.
#[derive(Clone, Copy)]
pub(super) struct ValueWriter<'a> {
    pub(super) schema: &'a Schema,
    pub(super) style: &'a Style,
    pub(super) steps: &'a Steps<'a>,
}

impl<'a> ValueWriter<'a> {
    /// Returns whether a child is shown in an instance that has so many levels.
    pub(super) fn shows(&self, node: NodeId, levels: u32) -> bool {
        let node = self.schema.node(node);
        let modules = &self.style.modules;

        (levels > 1 || node.children.is_empty())
            && (modules.is_empty() || modules.contains(&node.module))
    }

    /// Returns the name of a node, with its module only if the name alone means another node.
    pub(super) fn name(&self, id: NodeId) -> Cow<'a, str> {
        let schema = self.schema;
        let node = schema.node(id);

        // These are the preferences by which the names in a request are resolved.
        let is_preferred = match node.parent {
            Some(parent) => schema.node(parent).module == node.module,
            None => {
                let is_openconfig =
                    |top: &NodeId| schema.module_of(*top).name.starts_with(OPENCONFIG_PREFIX);
                let namesakes = schema.children_named(None, &node.name);
                namesakes.iter().copied().filter(is_openconfig).eq([id])
            }
        };

        if is_preferred || schema.meant_by(node.parent, &node.name) == [id] {
            Cow::Borrowed(&node.name)
        } else {
            Cow::Owned(self.qualified_name(id))
        }
    }

    fn qualified_name(&self, id: NodeId) -> String {
        let node = self.schema.node(id);
        format!("{}:{}", self.schema.module(node.module).name, node.name)
    }

    /// Returns a value as text. The tools of OpenConfig write its identities without their module.
    pub(super) fn text<'v>(&self, node: NodeId, value: &'v str) -> &'v str {
        if value.starts_with(OPENCONFIG_PREFIX) {
            short_value(self.schema, node, value)
        } else {
            value
        }
    }

    fn type_of(&self, node: NodeId, value: &str) -> Option<&Type> {
        self.schema.value_type(node, value).map(|id| self.schema.type_info(id))
    }

    /// Returns the value of a node. `None` is the root.
    ///
    /// Data other than leafs and leaf-lists are JSON in every encoding. If JSON takes more than
    /// about `until` bytes, the error is `Halt::Full`.
    pub(super) fn value(
        &self,
        node: Option<NodeId>,
        data: ChildRef<'_>,
        levels: u32,
        until: usize,
    ) -> Result<TypedValue, Halt> {
        let value = match (self.style.encoding, node, data) {
            (Encoding::Proto | Encoding::Ascii, Some(node), ChildRef::Leaf(text)) => {
                self.scalar(node, text)
            }
            (Encoding::Proto | Encoding::Ascii, Some(node), ChildRef::LeafList(values)) => {
                let scalars = values.iter().map(|(_, text)| self.scalar(node, text));
                let element = scalars.map(|scalar| TypedValue { value: Some(scalar) }).collect();
                Value::LeaflistVal(ScalarArray { element })
            }
            (encoding, _, _) => {
                let mut json = JsonText::up_to(until);
                self.json(JsonNode::outermost(node, levels), data, &mut json)?;

                match encoding {
                    Encoding::Json => Value::JsonVal(json.bytes),
                    _ => Value::JsonIetfVal(json.bytes),
                }
            }
        };
        Ok(TypedValue { value: Some(value) })
    }

    fn scalar(&self, node: NodeId, text: &str) -> Value {
        if self.style.encoding == Encoding::Ascii {
            return Value::AsciiVal(self.text(node, text).to_owned());
        }

        let typed = match self.type_of(node, text) {
            Some(Type::Boolean | Type::Empty) => Some(Value::BoolVal(text != "false")),
            Some(Type::Int { .. }) => text.parse().ok().map(Value::IntVal),
            Some(Type::Uint { .. }) => text.parse().ok().map(Value::UintVal),
            Some(Type::Decimal64 { .. }) => text.parse().ok().map(Value::DoubleVal),
            Some(Type::Binary { .. }) => STANDARD.decode(text).ok().map(Value::BytesVal),
            _ => None,
        };
        typed.unwrap_or_else(|| Value::StringVal(self.text(node, text).to_owned()))
    }

    /// Appends the JSON for `data`. After `Halt::Full`, the same call continues the text.
    pub(super) fn json(
        &self,
        node: JsonNode,
        data: ChildRef<'_>,
        json: &mut JsonText,
    ) -> Result<(), Halt> {
        match (node.id, data) {
            (_, ChildRef::List(list)) => {
                array(list, json, |entry, json| self.json(node, ChildRef::Container(entry), json))?;
            }
            (_, ChildRef::LeafList(values)) => {
                array(values, json, |value, json| self.json(node, ChildRef::Leaf(value), json))?;
            }
            (_, ChildRef::Container(content)) => self.object(node, content, json)?,
            (Some(id), ChildRef::Any(xml)) => push_any(&mut json.bytes, self.schema, id, xml),
            (Some(id), ChildRef::Leaf(text)) => self.leaf(id, text, &mut json.bytes),
            (None, _) => unreachable!("the root is a container"),
        }

        // The steps are only checked here. The notification takes them for the whole value.
        if u64::try_from(json.bytes.len()).is_ok_and(|len| len <= self.steps.left()) {
            Ok(())
        } else {
            Err(Halt::Stopped)
        }
    }

    fn leaf(&self, node: NodeId, text: &str, out: &mut Vec<u8>) {
        let is_plain_json = self.style.encoding == Encoding::Json;
        match is_plain_json.then(|| self.type_of(node, text)).flatten() {
            // Unlike RFC 7951, plain JSON has no quotes around numbers of 64 bits.
            Some(Type::Int { .. } | Type::Uint { .. } | Type::Decimal64 { .. }) => {
                out.extend(text.bytes());
            }
            Some(Type::Identityref(_)) => push_string(out, self.text(node, text)),
            _ => push_value(out, self.schema, node, text),
        }
    }

    fn object(
        &self,
        node: JsonNode,
        content: ContainerRef<'_>,
        json: &mut JsonText,
    ) -> Result<(), Halt> {
        let mut last = None;
        match json.positions.pop() {
            Some(JsonPosition::Member(complete)) => last = complete,
            _ => json.bytes.push(b'{'),
        }

        let from = NodeId(last.map_or(0, |last| last.0 + 1));
        for (id, child) in content.iter_from(from).filter(|(id, _)| self.shows(*id, node.levels)) {
            let member = JsonNode {
                id: Some(id),
                module: Some(self.schema.node(id).module),
                levels: node.levels.saturating_sub(1),
            };
            let written = json.check_capacity().and_then(|()| {
                // If the last chunk has ended inside this member, it has the name already.
                if !json.is_unfinished() {
                    if last.is_some() {
                        json.bytes.push(b',');
                    }
                    self.member_name(node.module, id, &mut json.bytes);
                }
                self.json(member, child, json)
            });

            if let Err(halt) = written {
                json.positions.push(JsonPosition::Member(last));
                return Err(halt);
            }
            last = Some(id);
        }

        json.bytes.push(b'}');
        Ok(())
    }

    fn member_name(&self, module: Option<ModuleId>, id: NodeId, out: &mut Vec<u8>) {
        let node = self.schema.node(id);
        if self.style.encoding == Encoding::Json {
            push_string(out, &self.name(id));
        } else if module == Some(node.module) {
            push_string(out, &node.name);
        } else {
            push_string(out, &self.qualified_name(id));
        }

        out.push(b':');
    }
}

/// Appends an array, or continues the one in which the last chunk has ended.
fn array<V: TreeValue>(
    entries: EntriesRef<'_, V>,
    json: &mut JsonText,
    write: impl Fn(V::Ref<'_>, &mut JsonText) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let position = json.positions.pop();
    let mut last = None;
    match &position {
        Some(JsonPosition::Item(complete)) => last = complete.as_ref(),
        _ => json.bytes.push(b'['),
    }

    for (key, item) in entries_after(entries, last) {
        let written = json.check_capacity().and_then(|()| {
            if last.is_some() && !json.is_unfinished() {
                json.bytes.push(b',');
            }
            write(item, json)
        });

        if let Err(halt) = written {
            json.positions.push(JsonPosition::Item(last.cloned()));
            return Err(halt);
        }
        last = Some(key);
    }

    json.bytes.push(b']');
    Ok(())
}
