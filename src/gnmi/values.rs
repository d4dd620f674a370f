//! The values in responses (2.2.3, 2.3).

use super::proto::typed_value::Value;
use super::proto::{Encoding, ScalarArray, TypedValue};
use crate::base::steps::{Steps, Stopped};
use crate::yang::json::any_object::push_any;
use crate::yang::json::print::{push_string, push_value};
use crate::yang::schema::{ModuleId, NodeId, Schema, Type};
use crate::yang::tree::{ChildRef, Container, Entries, Key};
use crate::yang::types::short_values::short_value;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::borrow::Cow;
use std::collections::BTreeSet;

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
    /// The piece is full, and the text can go on in the next one.
    Full,
    /// The steps are used up.
    Stopped,
}

impl From<Stopped> for Halt {
    fn from(Stopped: Stopped) -> Self {
        Self::Stopped
    }
}

/// A piece of JSON, and the place at which the next one begins.
#[derive(Clone)]
pub(super) struct JsonText {
    pub(super) bytes: Vec<u8>,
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

impl JsonText {
    /// Returns an empty text, whose pieces are full with so many bytes.
    pub(super) fn up_to(until: usize) -> Self {
        Self { bytes: Vec::with_capacity(32), until, positions: Vec::new() }
    }

    /// Returns whether an earlier piece has ended inside of the next value.
    pub(super) fn is_unfinished(&self) -> bool {
        !self.positions.is_empty()
    }

    fn check_room(&self) -> Result<(), Halt> {
        if self.bytes.len() < self.until { Ok(()) } else { Err(Halt::Full) }
    }
}

/// Returns the entries after a key, or all.
pub(super) fn entries_after<'a, V>(
    all: &'a Entries<V>,
    key: Option<&Key>,
) -> impl Iterator<Item = (&'a Key, &'a V)> + use<'a, V> {
    key.map_or_else(|| all.iter(), |key| all.iter_after(key))
}

/// Makes values. Its recursion is as deep as the schema.
#[derive(Clone, Copy)]
pub(super) struct ValueWriter<'a> {
    pub(super) schema: &'a Schema,
    pub(super) style: &'a Style,
    pub(super) steps: &'a Steps<'a>,
}

impl<'a> ValueWriter<'a> {
    /// Returns whether a child is shown in an instance that has so many levels.
    pub(super) fn shows(&self, node: NodeId, levels: u32) -> bool {
        let (node, modules) = (self.schema.node(node), &self.style.modules);
        (levels > 1 || node.children.is_empty())
            && (modules.is_empty() || modules.contains(&node.module))
    }

    /// Returns the name of a node, with its module only if the name alone means another node.
    pub(super) fn name(&self, id: NodeId) -> Cow<'a, str> {
        let (schema, node) = (self.schema, self.schema.node(id));
        let module = &schema.module(node.module).name;
        let is_openconfig = |it: &&NodeId| schema.module_of(**it).name.starts_with("openconfig-");
        let is_preferred = node.parent.map_or_else(
            || schema.children_named(None, &node.name).iter().filter(is_openconfig).eq([&id]),
            |it| schema.node(it).module == node.module,
        );
        if is_preferred || schema.meant_by(node.parent, &node.name) == [id] {
            Cow::Borrowed(&node.name)
        } else {
            format!("{module}:{}", node.name).into()
        }
    }

    /// Returns a value as text. The tools of OpenConfig write its identities without their module.
    pub(super) fn text<'v>(&self, node: NodeId, value: &'v str) -> &'v str {
        if value.starts_with("openconfig-") { short_value(self.schema, node, value) } else { value }
    }

    fn type_of(&self, node: NodeId, value: &str) -> Option<&Type> {
        self.schema.value_type(node, value).map(|id| self.schema.type_facts(id))
    }

    /// Returns the value of a node. `None` is the root. Data that are no leafs are JSON in every encoding.
    /// That halts after `until` bytes.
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
            (Encoding::Proto | Encoding::Ascii, Some(node), ChildRef::LeafList(all)) => {
                Value::LeaflistVal(ScalarArray {
                    element: all
                        .iter()
                        .map(|(_, it)| TypedValue { value: Some(self.scalar(node, it)) })
                        .collect(),
                })
            }
            (encoding, _, _) => {
                let mut json = JsonText::up_to(until);
                self.json((node, None), data, levels, &mut json)?;
                if encoding == Encoding::Json {
                    Value::JsonVal(json.bytes)
                } else {
                    Value::JsonIetfVal(json.bytes)
                }
            }
        };
        Ok(TypedValue { value: Some(value) })
    }

    fn scalar(&self, node: NodeId, text: &str) -> Value {
        let typed = match self.type_of(node, text) {
            _ if self.style.encoding == Encoding::Ascii => {
                Some(Value::AsciiVal(self.text(node, text).to_owned()))
            }
            Some(Type::Boolean | Type::Empty) => Some(Value::BoolVal(text != "false")),
            Some(Type::Int { .. }) => text.parse().ok().map(Value::IntVal),
            Some(Type::Uint { .. }) => text.parse().ok().map(Value::UintVal),
            Some(Type::Decimal64 { .. }) => text.parse().ok().map(Value::DoubleVal),
            Some(Type::Binary { .. }) => STANDARD.decode(text).ok().map(Value::BytesVal),
            _ => None,
        };
        typed.unwrap_or_else(|| Value::StringVal(self.text(node, text).to_owned()))
    }

    /// The members of `module` need no name of a module.
    pub(super) fn json(
        &self,
        place @ (node, module): (Option<NodeId>, Option<ModuleId>),
        data: ChildRef<'_>,
        levels: u32,
        json: &mut JsonText,
    ) -> Result<(), Halt> {
        let out = &mut json.bytes;
        match (node, data) {
            (_, ChildRef::List(all)) => array(all, json, |entry, json| {
                self.json(place, ChildRef::Container(entry), levels, json)
            })?,
            (_, ChildRef::LeafList(all)) => {
                array(all, json, |item, json| self.json(place, ChildRef::Leaf(item), levels, json))?
            }
            (_, ChildRef::Container(content)) => self.object(module, content, levels, json)?,
            (Some(node), ChildRef::Any(xml)) => push_any(out, self.schema, node, xml),
            (Some(node), ChildRef::Leaf(text)) => {
                match (self.style.encoding, self.type_of(node, text)) {
                    (
                        Encoding::Json,
                        Some(Type::Int { .. } | Type::Uint { .. } | Type::Decimal64 { .. }),
                    ) => out.extend(text.bytes()),
                    (Encoding::Json, Some(Type::Identityref(_))) => {
                        push_string(out, self.text(node, text))
                    }
                    _ => push_value(out, self.schema, node, text),
                }
            }
            (None, _) => unreachable!("the root is a container"),
        }
        // The notification takes the steps for these bytes.
        if u64::try_from(json.bytes.len()).is_ok_and(|it| it <= self.steps.left()) {
            Ok(())
        } else {
            Err(Halt::Stopped)
        }
    }

    fn object(
        &self,
        module: Option<ModuleId>,
        content: &Container,
        levels: u32,
        json: &mut JsonText,
    ) -> Result<(), Halt> {
        let mut last = None;
        match json.positions.pop() {
            Some(JsonPosition::Member(complete)) => last = complete,
            _ => json.bytes.push(b'{'),
        }

        let from = NodeId(last.map_or(0, |last| last.0 + 1));
        for (id, child) in content.iter_from(from).filter(|(id, _)| self.shows(*id, levels)) {
            let written = json.check_room().and_then(|()| {
                if !json.is_unfinished() {
                    json.bytes.extend(last.map(|_| b','));
                    self.member_name(module, id, &mut json.bytes);
                }
                let place = (Some(id), Some(self.schema.node(id).module));
                self.json(place, child, levels.saturating_sub(1), json)
            });
            written.inspect_err(|_| json.positions.push(JsonPosition::Member(last)))?;
            last = Some(id);
        }
        json.bytes.push(b'}');
        Ok(())
    }

    fn member_name(&self, module: Option<ModuleId>, id: NodeId, out: &mut Vec<u8>) {
        let node = self.schema.node(id);
        match self.style.encoding {
            Encoding::Json => push_string(out, &self.name(id)),
            _ if module == Some(node.module) => push_string(out, &node.name),
            _ => {
                push_string(out, &format!("{}:{}", self.schema.module(node.module).name, node.name))
            }
        }
        out.push(b':');
    }
}

fn array<V>(
    all: &Entries<V>,
    json: &mut JsonText,
    write: impl Fn(&V, &mut JsonText) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let position = json.positions.pop();
    let mut last = None;
    match &position {
        Some(JsonPosition::Item(complete)) => last = complete.as_ref(),
        _ => json.bytes.push(b'['),
    }

    for (key, item) in entries_after(all, last) {
        let written = json.check_room().and_then(|()| {
            if last.is_some() && !json.is_unfinished() {
                json.bytes.push(b',');
            }
            write(item, json)
        });
        written.inspect_err(|_| json.positions.push(JsonPosition::Item(last.cloned())))?;
        last = Some(key);
    }
    json.bytes.push(b']');
    Ok(())
}
