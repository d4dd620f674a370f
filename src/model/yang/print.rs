//! Writes a data tree as XML (RFC 7950: 7.5.7, 7.6.6, 7.7.8, 7.8.5 and similar sections).
//!
//! Top-level elements declare the namespace of their module as the default namespace. So does every
//! element whose module differs from that of its parent. If a value contains prefixes, they are
//! declared on its own element.

mod annotations;
mod identifier;
mod late_defaults;
mod long_values;

use super::prefixes::Declarations;
use super::schema::{NodeId, NodeKind, Schema, SchemaNode, Type, TypeId};
use super::tree::{ChildRef, Container, ContainerRef, Key, LeafListEntries, ListEntries, Tree};
use crate::xml::Writer;
use crate::xml::writer::push_text;
use annotations::{is_annotated, states_origin, write_origin};
use long_values::{LongValue, OpenValue};
use std::sync::{Arc, OnceLock};

pub(crate) use annotations::add_etag;
pub(super) use annotations::{AnnotatedValue, Annotations};
pub use annotations::{ETAG_NAMESPACE, add_origins, write_etag};
pub use identifier::instance_identifier;
pub(super) use identifier::push_quoted;
pub use late_defaults::LateDefaults;
pub(super) use late_defaults::completed;

/// The namespace of the attribute `default` (RFC 6243, 6).
pub(crate) const DEFAULT_ATTRIBUTE_NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:default:1.0";
/// The text after the end tag of anydata and anyxml. The parser of OpenDaylight (yangtools 14) skips
/// whatever follows that tag, even another tag.
pub const AFTER_ANY: &str = "\n";
/// The maximum size in bytes of a container, entry or value that is written in one piece.
const WHOLE_BYTES_MAX: usize = 8 << 10;
/// The maximum number of entries of a leaf-list that is written in one piece.
const WHOLE_ITEMS_MAX: usize = 256;

/// A printer that writes a tree piece by piece. Between the pieces, it keeps references to the
/// tree, but none of the text that it has written.
#[derive(Debug)]
pub struct Printer {
    schema: Arc<Schema>,
    /// The nodes that are partly written, the outermost first.
    levels: Vec<OpenNode>,
    late: LateDefaults,
    has_origins: bool,
    is_value: bool,
}

/// The state after a call of `Printer::fill`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrintProgress {
    /// There is more to write.
    More,
    /// Everything is written.
    Done,
}

/// A node of the tree that is partly written.
#[derive(Debug)]
enum OpenNode {
    Children(OpenChildren),
    /// The entries of a list after `after`.
    Entries {
        node: NodeId,
        list: ListEntries,
        after: Option<Key>,
    },
    /// The entries of a leaf-list after `after`.
    Items {
        node: NodeId,
        items: LeafListEntries,
        after: Option<Key>,
    },
    Value(OpenValue),
}

/// The children with the number `from` or higher, in a container, an entry or the tree itself.
#[derive(Debug)]
struct OpenChildren {
    owner: Option<NodeId>,
    data: Container,
    from: NodeId,
}

/// The reason why a loop over the entries of a list ended.
enum Stop {
    /// The last entry was written.
    End,
    /// Enough text was written. This is the last written entry.
    Behind(Key),
    /// This entry is longer than `WHOLE_BYTES_MAX`. Its start tag is written, and its children
    /// follow in further pieces.
    Inside(Key, Container),
}

impl Printer {
    /// Creates a printer for all of `tree`, which must be a tree of `schema`.
    pub fn new(schema: Arc<Schema>, tree: &Tree) -> Self {
        let level = OpenNode::Children(OpenChildren {
            owner: None,
            data: tree.root.clone(),
            from: NodeId(0),
        });
        let late = LateDefaults::default();
        Self { schema, levels: vec![level], late, has_origins: false, is_value: false }
    }

    /// Returns a printer that adds these defaults. They must belong to its tree.
    pub fn adding(self, late: LateDefaults) -> Self {
        Self { late, ..self }
    }

    /// Returns a printer that writes the attribute `origin` on the top-level nodes of the configuration.
    pub fn with_origins(self) -> Self {
        Self { has_origins: true, ..self }
    }

    /// Returns a printer whose text becomes the value of an anydata node, so that it adds no newline.
    pub(crate) fn for_value(self) -> Self {
        Self { is_value: true, ..self }
    }

    /// Appends text to `out` until `out` has at least `until` bytes or everything is written.
    ///
    /// `out` can become longer than `until`, because small parts of the tree are written in one
    /// piece (see `WHOLE_BYTES_MAX` and `WHOLE_ITEMS_MAX`). A value that contains prefixes is also
    /// written in one piece, whatever its length.
    pub fn fill(&mut self, out: &mut Vec<u8>, until: usize) -> PrintProgress {
        let (schema, late) = (&*self.schema, &self.late);
        let tags = if self.has_origins { schema.tags_with_origins() } else { schema.tags() };
        let is_late = |level: &OpenNode| matches!(level, OpenNode::Entries { list, .. } if late.are_for(list.as_ref()));
        while out.len() < until {
            let adds_defaults = self.levels.iter().any(is_late);
            let after_any = if self.is_value { "" } else { AFTER_ANY };
            let pen = NodeWriter { schema, tags, late, adds_defaults, after_any };
            match self.levels.pop() {
                None => return PrintProgress::Done,
                Some(OpenNode::Children(OpenChildren { owner, mut data, from })) => {
                    if let Some(defaults) = owner.and_then(|owner| pen.defaults_in(owner)) {
                        data = late_defaults::completed(data, defaults);
                    }
                    pen.children(&mut self.levels, OpenChildren { owner, data, from }, out, until);
                }
                Some(OpenNode::Entries { node, list, after }) => {
                    let stop = match &after {
                        None => pen.entries(node, list.as_ref().iter(), out, until),
                        Some(key) => pen.entries(node, list.as_ref().iter_after(key), out, until),
                    };
                    match stop {
                        Stop::End => {}
                        Stop::Behind(key) => {
                            self.levels.push(OpenNode::Entries { node, list, after: Some(key) });
                        }
                        Stop::Inside(key, data) => {
                            self.levels.push(OpenNode::Entries { node, list, after: Some(key) });
                            let (owner, from) = (Some(node), NodeId(0));
                            self.levels.push(OpenNode::Children(OpenChildren {
                                owner,
                                data,
                                from,
                            }));
                        }
                    }
                }
                Some(OpenNode::Items { node, items, after }) => {
                    let stop = match &after {
                        None => pen.items(node, items.iter(), out, until),
                        Some(key) => pen.items(node, items.iter_after(key), out, until),
                    };
                    if let Some((key, long)) = stop {
                        self.levels.push(OpenNode::Items { node, items, after: Some(key) });
                        self.levels.extend(long);
                    }
                }
                Some(OpenNode::Value(open)) => {
                    if let Some(at) = pen.part(&open, out, until) {
                        self.levels.push(OpenNode::Value(OpenValue { at, ..open }));
                    }
                }
            }
        }
        if self.levels.is_empty() { PrintProgress::Done } else { PrintProgress::More }
    }
}

/// Returns the XML of all of `tree`, which must be a tree of `schema`. This is the content of a
/// `<data>` or `<config>` element.
pub fn print_all(schema: &Arc<Schema>, tree: &Tree) -> Vec<u8> {
    let mut out = Vec::new();
    Printer::new(Arc::clone(schema), tree).fill(&mut out, usize::MAX);
    out
}

/// The XML tags of every node. They are created once for a schema.
#[derive(Debug)]
pub(crate) struct Tags {
    by_node: Vec<Tag>,
    has_origins: bool,
    /// The tags for replies with origins. They are created for the first such reply.
    with_origins: OnceLock<Box<Tags>>,
}

#[derive(Debug)]
struct Tag {
    /// The start tag, with its namespace if it needs one.
    start: Markup,
    end: Markup,
    value: ValueForm,
    /// True if the node can have an etag.
    is_versioned: bool,
}

/// Bytes that are written often.
#[derive(Debug)]
enum Markup {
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
    fn push(&self, out: &mut Vec<u8>) {
        match self {
            Self::Short(block, len) => {
                let end = out.len().saturating_add(*len);
                out.extend_from_slice(block);
                out.truncate(end);
            }
            Self::Long(bytes) => out.extend_from_slice(bytes),
        }
    }

    fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Short(block, len) => block.get(..*len).unwrap_or(block),
            Self::Long(bytes) => bytes,
        }
    }
}

/// The conversion of a canonical value to XML text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ValueForm {
    /// The value is written as it is, because the type has no characters that need escaping.
    Plain,
    /// The value is escaped.
    Escaped,
    /// The value is written with prefixes, which are declared on the element.
    Prefixed,
    /// The `format` of a schema (RFC 6022). Controllers compare its text with `yang`, so this
    /// identity is written without a prefix.
    SchemaFormat,
}

const MONITORING: &str = "ietf-netconf-monitoring";

impl Tags {
    /// Creates the tags of all nodes of `schema`.
    fn new(schema: &Schema, has_origins: bool) -> Self {
        let tag = |node| tag(schema, node, has_origins && states_origin(node));
        Self {
            by_node: schema.nodes.iter().map(tag).collect(),
            has_origins,
            with_origins: OnceLock::new(),
        }
    }

    fn of(&self, id: NodeId) -> &Tag {
        match usize::try_from(id.0).ok().and_then(|at| self.by_node.get(at)) {
            Some(tag) => tag,
            None => unreachable!("node {} belongs to another schema", id.0),
        }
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
    } else if is_plain(schema, type_id) {
        ValueForm::Plain
    } else {
        ValueForm::Escaped
    }
}

/// Returns whether no value of the type has a character with a special meaning in XML.
fn is_plain(schema: &Schema, type_id: TypeId) -> bool {
    match schema.type_facts(type_id) {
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
    fn tags(&self) -> &Tags {
        self.tags.get_or_init(|| Tags::new(self, false))
    }

    fn tags_with_origins(&self) -> &Tags {
        self.tags().with_origins.get_or_init(|| Box::new(Tags::new(self, true)))
    }
}

/// A writer for the nodes of one schema.
struct NodeWriter<'s> {
    schema: &'s Schema,
    tags: &'s Tags,
    late: &'s LateDefaults,
    /// True inside a list that lacks its defaults.
    adds_defaults: bool,
    /// The text after the end tag of anydata and anyxml.
    after_any: &'static str,
}

impl NodeWriter<'_> {
    fn defaults_in(&self, owner: NodeId) -> Option<ContainerRef<'_>> {
        if self.adds_defaults { self.late.of(owner) } else { None }
    }

    /// Writes the children of a level and then its end tag. Stops early if `out` is long enough, or
    /// if a child must be written piece by piece.
    fn children(
        &self,
        levels: &mut Vec<OpenNode>,
        OpenChildren { owner, data, from }: OpenChildren,
        out: &mut Vec<u8>,
        until: usize,
    ) {
        let mut stop = None;
        for (id, child) in data.as_ref().iter_from(from) {
            if out.len() >= until {
                stop = Some((id, None));
                break;
            }
            let below = match child {
                ChildRef::List(list) => {
                    OpenNode::Entries { node: id, list: list.to_owned(), after: None }
                }
                ChildRef::LeafList(items)
                    if items.len() > WHOLE_ITEMS_MAX
                        || items.iter().any(|(_, value)| self.is_long(id, value)) =>
                {
                    OpenNode::Items { node: id, items: items.to_owned(), after: None }
                }
                ChildRef::Leaf(value) if self.is_long(id, value) => {
                    self.tags.of(id).start.push(out);
                    OpenNode::Value(OpenValue {
                        node: id,
                        value: LongValue::Leaf(data.clone()),
                        at: 0,
                    })
                }
                ChildRef::Any(xml) if self.is_long(id, xml) => {
                    self.tags.of(id).start.push(out);
                    OpenNode::Value(OpenValue {
                        node: id,
                        value: LongValue::Any(Arc::clone(xml)),
                        at: 0,
                    })
                }
                ChildRef::Container(inner) => {
                    if self.try_whole(id, inner, out) {
                        continue;
                    }
                    self.start(id, inner, out);
                    OpenNode::Children(OpenChildren {
                        owner: Some(id),
                        data: inner.to_owned(),
                        from: NodeId(0),
                    })
                }
                ChildRef::LeafList(_) | ChildRef::Leaf(_) | ChildRef::Any(_) => {
                    self.child(id, child, out, usize::MAX);
                    continue;
                }
            };
            stop = Some((NodeId(id.0.saturating_add(1)), Some(below)));
            break;
        }
        match (stop, owner) {
            (Some((from, below)), _) => {
                levels.push(OpenNode::Children(OpenChildren { owner, data, from }));
                levels.extend(below);
            }
            (None, Some(owner)) => self.tags.of(owner).end.push(out),
            (None, None) => {}
        }
    }

    fn entries<'e>(
        &self,
        node: NodeId,
        entries: impl Iterator<Item = (&'e Key, ContainerRef<'e>)>,
        out: &mut Vec<u8>,
        until: usize,
    ) -> Stop {
        for (key, entry) in entries {
            if !self.try_whole(node, entry, out) {
                self.start(node, entry, out);
                return Stop::Inside(key.clone(), entry.to_owned());
            }
            if out.len() >= until {
                return Stop::Behind(key.clone());
            }
        }
        Stop::End
    }

    fn items<'e>(
        &self,
        node: NodeId,
        items: impl Iterator<Item = (&'e Key, &'e super::tree::Text)>,
        out: &mut Vec<u8>,
        until: usize,
    ) -> Option<(Key, Option<OpenNode>)> {
        for (key, value) in items {
            if self.is_long(node, value) {
                self.tags.of(node).start.push(out);
                let long = OpenNode::Value(OpenValue {
                    node,
                    value: LongValue::Item(value.clone()),
                    at: 0,
                });
                return Some((key.clone(), Some(long)));
            }
            self.leaf(node, value, out);
            if out.len() >= until {
                return Some((key.clone(), None));
            }
        }
        None
    }

    /// Writes a container or entry, unless it exceeds `WHOLE_BYTES_MAX`. In this case, nothing is
    /// written.
    fn try_whole(&self, id: NodeId, data: ContainerRef<'_>, out: &mut Vec<u8>) -> bool {
        let before = out.len();
        let written = self.whole(id, data, out, before.saturating_add(WHOLE_BYTES_MAX));
        if !written {
            out.truncate(before);
        }
        written
    }

    /// Writes a container or entry with all its content. The recursion is not deeper than the
    /// schema. Returns `false` if `out` would exceed `limit`. Then the text in `out` is incomplete.
    fn whole(&self, id: NodeId, data: ContainerRef<'_>, out: &mut Vec<u8>, limit: usize) -> bool {
        let tag = self.tags.of(id);
        self.start(id, data, out);
        let written = match (self.defaults_in(id), data.leafs_alone()) {
            (Some(defaults), _) => late_defaults::each_child(data, defaults, |id, child| {
                self.child(id, child, out, limit)
            }),
            (None, Some(mut leafs)) => leafs.all(|(id, value)| {
                // Do not write a value that exceeds the limit, because it would be removed again.
                value.len() <= limit && {
                    self.leaf(id, value, out);
                    out.len() <= limit
                }
            }),
            (None, None) => data.iter().all(|(id, child)| self.child(id, child, out, limit)),
        };
        if written {
            tag.end.push(out);
        }
        written
    }

    /// Writes a child, or all entries of a list or leaf-list. Returns `false` in the same case as
    /// `whole`.
    fn child(&self, id: NodeId, child: ChildRef<'_>, out: &mut Vec<u8>, limit: usize) -> bool {
        match child {
            ChildRef::Leaf(value) if value.len() > limit => return false,
            ChildRef::Any(xml) if xml.len() > limit => return false,
            ChildRef::Leaf(value) => self.leaf(id, value, out),
            ChildRef::Container(inner) => return self.whole(id, inner, out, limit),
            ChildRef::List(list) => {
                let adds_defaults = self.adds_defaults || self.late.are_for(list);
                let pen = Self { adds_defaults, ..*self };
                return list.iter().all(|(_, entry)| pen.whole(id, entry, out, limit));
            }
            ChildRef::LeafList(items) => {
                return items.iter().all(|(_, value)| {
                    value.len() <= limit && {
                        self.leaf(id, value, out);
                        out.len() <= limit
                    }
                });
            }
            ChildRef::Any(xml) => {
                let tag = self.tags.of(id);
                tag.start.push(out);
                out.extend_from_slice(xml.as_bytes());
                tag.end.push(out);
                out.extend_from_slice(self.after_any.as_bytes());
            }
        }
        out.len() <= limit
    }

    /// Writes a leaf or leaf-list entry.
    fn leaf(&self, id: NodeId, value: &str, out: &mut Vec<u8>) {
        let tag = self.tags.of(id);
        match tag.value {
            // This is the origin of the container or entry itself.
            _ if is_annotated(value) && self.schema.type_of(id).is_none() => return,
            _ if is_annotated(value) => self.start_with_prefixes(id, value, out),
            ValueForm::Plain => {
                tag.start.push(out);
                out.extend_from_slice(value.as_bytes());
            }
            ValueForm::Escaped => {
                tag.start.push(out);
                push_text(out, value);
            }
            ValueForm::SchemaFormat if value.split_once(':') == Some((MONITORING, "yang")) => {
                tag.start.push(out);
                out.extend_from_slice(b"yang");
            }
            ValueForm::Prefixed | ValueForm::SchemaFormat => {
                self.start_with_prefixes(id, value, out)
            }
        }
        tag.end.push(out);
    }
}

#[cfg(test)]
mod tests;
