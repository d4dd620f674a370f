//! Writes a data tree as XML (RFC 7950: 7.5.7, 7.6.6, 7.7.8, 7.8.5 and similar sections).
//!
//! Top-level elements declare the namespace of their module as the default namespace. So does every
//! element whose module differs from that of its parent. If a value contains prefixes, they are
//! declared on its own element.

mod annotations;
mod identifier;
mod late_defaults;
mod long_values;
mod tags;

pub(crate) use self::tags::Tags;
use self::tags::{MONITORING, Tag, ValueForm};
use super::schema::{NodeId, Schema};
use super::tree::{ChildRef, Container, ContainerRef, Key, LeafListEntries, ListEntries, Tree};
use super::types::is_unusual_integer;
use crate::xml::writer::push_text;
use annotations::is_annotated;
use long_values::{LongValue, OpenValue};
use std::sync::Arc;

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
const AT_ONCE_BYTES_MAX: usize = 8 << 10;
/// The maximum number of entries of a leaf-list that is written in one piece.
const AT_ONCE_ITEMS_MAX: usize = 256;

/// A printer that writes a tree chunk by chunk. Between the chunks, it keeps references to the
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
    /// This entry is longer than `AT_ONCE_BYTES_MAX`. Its start tag is written, and its children
    /// follow in further chunks.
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
    /// piece (see `AT_ONCE_BYTES_MAX` and `AT_ONCE_ITEMS_MAX`). A value that contains prefixes is also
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

/// Appends the XML of one child, as `print_all` writes it.
pub fn push_child(out: &mut Vec<u8>, schema: &Schema, node: NodeId, child: ChildRef<'_>) {
    let (tags, late) = (schema.tags(), &LateDefaults::default());
    let writer = NodeWriter { schema, tags, late, adds_defaults: false, after_any: AFTER_ANY };
    writer.child(node, child, out, usize::MAX);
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
    #[inline]
    fn tag(&self, id: NodeId) -> &Tag {
        self.tags.for_node(self.schema, id)
    }

    fn defaults_in(&self, owner: NodeId) -> Option<ContainerRef<'_>> {
        if self.adds_defaults { self.late.for_node(owner) } else { None }
    }

    /// Writes the children of a level and then its end tag. Stops early if `out` is long enough, or
    /// if a child must be written chunk by chunk.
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
                    if items.len() > AT_ONCE_ITEMS_MAX
                        || items.iter().any(|(_, value)| self.is_long(id, value)) =>
                {
                    OpenNode::Items { node: id, items: items.to_owned(), after: None }
                }
                ChildRef::Leaf(value) if self.is_long(id, value) => {
                    self.tag(id).start.push(out);
                    OpenNode::Value(OpenValue {
                        node: id,
                        value: LongValue::Leaf(data.clone()),
                        at: 0,
                    })
                }
                ChildRef::Any(xml) if self.is_long(id, xml) => {
                    self.tag(id).start.push(out);
                    OpenNode::Value(OpenValue {
                        node: id,
                        value: LongValue::Any(Arc::clone(xml)),
                        at: 0,
                    })
                }
                ChildRef::Container(inner) => {
                    if self.try_write_at_once(id, inner, out) {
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
            (None, Some(owner)) => self.tag(owner).end.push(out),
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
            if !self.try_write_at_once(node, entry, out) {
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
                self.tag(node).start.push(out);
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

    /// Writes a container or entry, unless it exceeds `AT_ONCE_BYTES_MAX`. In this case, nothing is
    /// written.
    fn try_write_at_once(&self, id: NodeId, data: ContainerRef<'_>, out: &mut Vec<u8>) -> bool {
        let before = out.len();
        let written = self.write_subtree(id, data, out, before.saturating_add(AT_ONCE_BYTES_MAX));
        if !written {
            out.truncate(before);
        }
        written
    }

    /// Writes a container or entry with all its content. The recursion is not deeper than the
    /// schema. Returns `false` if `out` would exceed `limit`. Then the text in `out` is incomplete.
    fn write_subtree(
        &self,
        id: NodeId,
        data: ContainerRef<'_>,
        out: &mut Vec<u8>,
        limit: usize,
    ) -> bool {
        let tag = self.tag(id);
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
    /// `write_subtree`.
    fn child(&self, id: NodeId, child: ChildRef<'_>, out: &mut Vec<u8>, limit: usize) -> bool {
        match child {
            ChildRef::Leaf(value) if value.len() > limit => return false,
            ChildRef::Any(xml) if xml.len() > limit => return false,
            ChildRef::Leaf(value) => self.leaf(id, value, out),
            ChildRef::Container(inner) => return self.write_subtree(id, inner, out, limit),
            ChildRef::List(list) => {
                let adds_defaults = self.adds_defaults || self.late.are_for(list);
                let pen = Self { adds_defaults, ..*self };
                return list.iter().all(|(_, entry)| pen.write_subtree(id, entry, out, limit));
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
                let tag = self.tag(id);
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
        let tag = self.tag(id);
        match tag.value {
            // This is the origin of the container or entry itself.
            _ if is_annotated(value) && self.schema.type_of(id).is_none() => return,
            _ if is_annotated(value) => self.start_with_prefixes(id, value, out),
            ValueForm::Plain => {
                tag.start.push(out);
                out.extend_from_slice(value.as_bytes());
            }
            ValueForm::NumberOrString if is_unusual_integer(value) => {
                self.start_with_prefixes(id, value, out);
            }
            ValueForm::Escaped | ValueForm::NumberOrString => {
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
