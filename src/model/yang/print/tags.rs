//! The XML tags of schema nodes.

use super::annotations::{states_origin, write_origin};
use crate::xml::Writer;
use crate::yang::schema::{NodeId, NodeKind, Schema, SchemaNode, Type, TypeId};
use crate::yang::types::prefixes::Declarations;
use std::sync::OnceLock;

/// The nodes whose tags are created together. Most nodes of a large schema are never printed.
const GROUP_LEN: usize = 64;

/// The XML tags of every node. They are created once for a schema.
#[derive(Debug)]
pub(crate) struct Tags {
    groups: Vec<OnceLock<Box<[Tag; GROUP_LEN]>>>,
    pub(super) has_origins: bool,
    /// The tags for replies with origins. They are created for the first such reply.
    with_origins: OnceLock<Box<Tags>>,
}

#[derive(Debug)]
pub(super) struct Tag {
    /// The start tag, with its namespace if it needs one.
    pub(super) start: Markup,
    pub(super) end: Markup,
    pub(super) value: ValueForm,
    /// True if the node can have an etag.
    pub(super) is_versioned: bool,
}

/// Bytes that are written often.
#[derive(Debug)]
pub(super) enum Markup {
    /// A block and the number of its bytes that are used. To copy the whole block takes a few
    /// instructions, but to copy a variable number of bytes takes a function call.
    Short([u8; SHORT_LEN_MAX], usize),
    Long(Box<[u8]>),
}

/// The size of a block in bytes.
const SHORT_LEN_MAX: usize = 32;

impl Markup {
    fn new(bytes: &[u8]) -> Self {
        let mut block = [0; SHORT_LEN_MAX];
        match block.get_mut(..bytes.len()) {
            Some(slot) => {
                slot.copy_from_slice(bytes);
                Self::Short(block, bytes.len())
            }
            None => Self::Long(bytes.into()),
        }
    }

    #[inline]
    pub(super) fn push(&self, out: &mut Vec<u8>) {
        match self {
            Self::Short(block, len) => {
                let end = out.len().saturating_add(*len);
                out.extend_from_slice(block);
                out.truncate(end);
            }
            Self::Long(bytes) => out.extend_from_slice(bytes),
        }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Short(block, len) => block.get(..*len).unwrap_or(block),
            Self::Long(bytes) => bytes,
        }
    }
}

/// The conversion of a canonical value to XML text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueForm {
    /// The value is written as it is, because the type has no characters that need escaping.
    Plain,
    /// The value is escaped.
    Escaped,
    /// Like `Escaped`, but a string that looks like a number needs a declaration.
    NumberOrString,
    /// The value is written with prefixes, which are declared on the element.
    Prefixed,
    /// The `format` of a schema (RFC 6022). Controllers compare its text with `yang`, so this
    /// identity is written without a prefix.
    SchemaFormat,
}

pub(super) const MONITORING: &str = "ietf-netconf-monitoring";

impl Tags {
    fn new(schema: &Schema, has_origins: bool) -> Self {
        let groups = schema.nodes.chunks(GROUP_LEN).map(|_| OnceLock::new()).collect();
        Self { groups, has_origins, with_origins: OnceLock::new() }
    }

    #[inline]
    pub(super) fn for_node(&self, schema: &Schema, id: NodeId) -> &Tag {
        let at = usize::try_from(id.0).unwrap_or(usize::MAX);
        let group = self.groups.get(at / GROUP_LEN);
        let tags = group.map(|group| group.get_or_init(|| self.group(schema, at / GROUP_LEN)));
        match tags.and_then(|tags| tags.get(at % GROUP_LEN)) {
            Some(tag) => tag,
            None => unreachable!("node {} belongs to another schema", id.0),
        }
    }

    #[cold]
    fn group(&self, schema: &Schema, number: usize) -> Box<[Tag; GROUP_LEN]> {
        Box::new(std::array::from_fn(|offset| {
            // The last group is filled up with copies.
            match schema.nodes.get(number * GROUP_LEN + offset).or(schema.nodes.last()) {
                Some(node) => tag(schema, node, self.has_origins && states_origin(node)),
                None => unreachable!("a schema without nodes has no group"),
            }
        }))
    }
}

fn tag(schema: &Schema, node: &SchemaNode, has_origin: bool) -> Tag {
    let mut start = Vec::new();
    let mut writer = Writer::new(&mut start);
    writer.start(&node.name);
    // The output of an operation stands directly in the reply (RFC 7950, 7.14.4).
    let inherits = |parent: &SchemaNode| {
        parent.module == node.module
            && !matches!(parent.kind, NodeKind::Rpc { .. } | NodeKind::Action { .. })
    };
    if !node.parent.is_some_and(|parent| inherits(schema.node(parent))) {
        writer.default_namespace(&schema.module(node.module).namespace);
    }
    let value = match node.type_id() {
        // The origin of a leaf depends on its value.
        Some(_) if has_origin => ValueForm::Prefixed,
        Some(_) if *node.name == *"format" && *schema.module(node.module).name == *MONITORING => {
            ValueForm::SchemaFormat
        }
        Some(type_id) => value_of(schema, type_id),
        None => ValueForm::Plain,
    };
    if has_origin && node.type_id().is_none() {
        let mut declarations = Declarations::default();
        write_origin(&mut writer, &mut declarations, "intended");
        declarations.declare(&mut writer);
    }
    writer.content();
    let end = Markup::new(format!("</{}>", node.name).as_bytes());
    Tag { start: Markup::new(&start), end, value, is_versioned: schema.is_versioned(node) }
}

fn value_of(schema: &Schema, type_id: TypeId) -> ValueForm {
    if schema.needs_prefixes(type_id) {
        ValueForm::Prefixed
    } else if schema.has_numbers_and_strings(type_id) {
        ValueForm::NumberOrString
    } else if is_plain(schema, type_id) {
        ValueForm::Plain
    } else {
        ValueForm::Escaped
    }
}

/// Returns whether no value of the type has a character with a special meaning in XML.
fn is_plain(schema: &Schema, type_id: TypeId) -> bool {
    match schema.type_info(type_id) {
        Type::Boolean
        | Type::Empty
        | Type::Int { .. }
        | Type::Uint { .. }
        | Type::Decimal64 { .. }
        | Type::Binary { .. }
        | Type::Bits(_) => true,
        Type::Leafref { target_type, .. } => is_plain(schema, *target_type),
        Type::Union(members) => members.iter().all(|member| is_plain(schema, *member)),
        Type::String { .. }
        | Type::Enumeration(_)
        | Type::Identityref(_)
        | Type::InstanceIdentifier { .. }
        | Type::Foreign { .. } => false,
    }
}

impl Schema {
    /// Returns the tags of all nodes.
    pub(super) fn tags(&self) -> &Tags {
        self.tags.get_or_init(|| Tags::new(self, false))
    }

    pub(super) fn tags_with_origins(&self) -> &Tags {
        self.tags().with_origins.get_or_init(|| Box::new(Tags::new(self, true)))
    }
}
