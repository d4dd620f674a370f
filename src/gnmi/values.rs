//! The values in responses (2.2.3, 2.3).

use super::proto::typed_value::Value;
use super::proto::{Encoding, ScalarArray, TypedValue};
use crate::base::steps::{Steps, Stopped};
use crate::yang::json::any_object::push_any;
use crate::yang::json::print::{push_string, push_value};
use crate::yang::schema::{ModuleId, NodeId, Schema, Type};
use crate::yang::tree::{ChildRef, Container};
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
    pub(super) fn value(
        &self,
        node: Option<NodeId>,
        data: ChildRef<'_>,
        levels: u32,
    ) -> Result<TypedValue, Stopped> {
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
                let mut json = Vec::with_capacity(32);
                self.json((node, None), data, levels, &mut json)?;
                if encoding == Encoding::Json {
                    Value::JsonVal(json)
                } else {
                    Value::JsonIetfVal(json)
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
    fn json(
        &self,
        place @ (node, module): (Option<NodeId>, Option<ModuleId>),
        data: ChildRef<'_>,
        levels: u32,
        out: &mut Vec<u8>,
    ) -> Result<(), Stopped> {
        let mut array = |items: &mut dyn Iterator<Item = ChildRef<'_>>| {
            out.push(b'[');
            for (at, item) in items.enumerate() {
                out.extend((at > 0).then_some(b','));
                self.json(place, item, levels, out)?;
            }
            out.push(b']');
            Ok(())
        };
        match (node, data) {
            (_, ChildRef::List(all)) => array(&mut all.iter().map(|it| ChildRef::Container(it.1)))?,
            (_, ChildRef::LeafList(all)) => array(&mut all.iter().map(|it| ChildRef::Leaf(it.1)))?,
            (_, ChildRef::Container(content)) => self.object(module, content, levels, out)?,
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
        if u64::try_from(out.len()).is_ok_and(|it| it <= self.steps.left()) {
            Ok(())
        } else {
            Err(Stopped)
        }
    }

    fn object(
        &self,
        module: Option<ModuleId>,
        content: &Container,
        levels: u32,
        out: &mut Vec<u8>,
    ) -> Result<(), Stopped> {
        out.push(b'{');
        for (at, (id, child)) in content.iter().filter(|it| self.shows(it.0, levels)).enumerate() {
            let node = self.schema.node(id);
            out.extend((at > 0).then_some(b','));
            match self.style.encoding {
                Encoding::Json => push_string(out, &self.name(id)),
                _ if module == Some(node.module) => push_string(out, &node.name),
                _ => push_string(
                    out,
                    &format!("{}:{}", self.schema.module(node.module).name, node.name),
                ),
            }
            out.push(b':');
            self.json((Some(id), Some(node.module)), child, levels.saturating_sub(1), out)?;
        }
        out.push(b'}');
        Ok(())
    }
}
