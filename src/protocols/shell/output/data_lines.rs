//! Turns data into lines, a few at a time and in any of the formats.

use super::pipes::DataFormat;
use crate::shell::grammar::names::{name, push_keys};
use crate::shell::grammar::words::{escaped, printable_xml, quoted};
use quorate_model::request::instances::begins_module;
use quorate_model::xml::writer::push_text;
use quorate_model::yang::json::any_object::push_any;
use quorate_model::yang::json::references::ReferredValues;
use quorate_model::yang::print::push_child;
use quorate_model::yang::schema::{NodeId, Schema, Type};
use quorate_model::yang::tree::{ChildRef, Container, ContainerRef, EntriesRef, Key, TreeValue};
use quorate_model::yang::types::short_values::short_value;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The bytes of lines after which a walk leaves the rest for later.
const WALK_BYTES: usize = 4 << 10;
/// The name and the keys of few entries are longer.
const USUAL_HEAD_BYTES: usize = 64;

/// The lines of data. They are made shortly before they are read.
pub(in crate::shell) struct DataLines {
    schema: Arc<Schema>,
    format: DataFormat,
    /// The output that remains, in reverse order.
    pending: Vec<PendingOutput>,
    pub(super) referred: ReferredValues,
    /// Says of each node so far whether its name needs that of its module.
    qualified: BTreeMap<NodeId, bool>,
}

enum PendingOutput {
    Line(String),
    Rest(Box<RestOfInstance>),
}

/// The children of a container or entry from `node` on.
struct RestOfInstance {
    content: Container,
    node: NodeId,
    /// The last entry of `node` that has its lines.
    after: Option<Key>,
    prefix: String,
}

/// The place of an instance among the children of its parent.
#[derive(Clone, Copy)]
struct Place {
    node: NodeId,
    /// For an entry: whether it is the first one, and whether it is the last one.
    ends: Option<(bool, bool)>,
    has_sibling: bool,
}

impl DataLines {
    /// Returns the lines for the children of `content`. Each line begins with `prefix`.
    pub(in crate::shell) fn new(
        schema: &Arc<Schema>,
        format: DataFormat,
        prefix: String,
        content: ContainerRef<'_>,
    ) -> Self {
        let all =
            RestOfInstance { content: content.to_owned(), node: NodeId(0), after: None, prefix };
        Self {
            schema: Arc::clone(schema),
            format,
            pending: vec![PendingOutput::Rest(Box::new(all))],
            referred: ReferredValues::default(),
            qualified: BTreeMap::new(),
        }
    }
}

impl Iterator for DataLines {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        loop {
            let RestOfInstance { content, node, after, prefix } = match self.pending.pop()? {
                PendingOutput::Line(line) => return Some(line),
                PendingOutput::Rest(rest) => *rest,
            };

            let start = self.pending.len();
            let mut walk = LineWalk {
                schema: &self.schema,
                format: self.format,
                referred: &mut self.referred,
                qualified: &mut self.qualified,
                output: &mut self.pending,
                bytes: 0,
                prefix,
                value: Vec::new(),
            };
            walk.children(content.as_ref(), node, after.as_ref());
            self.pending.get_mut(start..)?.reverse();
        }
    }
}

/// Makes lines until it has enough. The recursion of its methods is as deep as the schema.
struct LineWalk<'a> {
    schema: &'a Schema,
    format: DataFormat,
    referred: &'a mut ReferredValues,
    qualified: &'a mut BTreeMap<NodeId, bool>,
    output: &'a mut Vec<PendingOutput>,
    bytes: usize,
    /// The beginning of each line.
    prefix: String,
    /// A buffer for one value.
    value: Vec<u8>,
}

impl<'a> LineWalk<'a> {
    fn shows(&self, node: NodeId) -> bool {
        matches!(self.format, DataFormat::Json | DataFormat::Xml)
            || !self.schema.node(node).is_key()
    }

    fn has_content(&self, content: ContainerRef<'_>) -> bool {
        content.iter().any(|(node, _)| self.shows(node))
    }

    /// Adds the children from the node `from` on, but of its entries only those behind `after`.
    fn children(&mut self, content: ContainerRef<'_>, from: NodeId, mut after: Option<&Key>) {
        let mut children = content.iter_from(from).peekable();
        while let Some((node, child)) = children.next() {
            if self.bytes >= WALK_BYTES {
                return self.postpone(content, node, None);
            }

            let place = Place { node, ends: None, has_sibling: children.peek().is_some() };
            let stopped_after = match child {
                ChildRef::List(list) => self.entries(place, list, after, ChildRef::Container),
                ChildRef::LeafList(list) => self.entries(place, list, after, ChildRef::Leaf),
                _ if self.shows(node) => {
                    self.instance(place, child);
                    None
                }
                _ => None,
            };
            if stopped_after.is_some() {
                return self.postpone(content, node, stopped_after);
            }
            after = None;
        }
    }

    /// Adds entries. If it has enough lines before their end, it returns the key of the last added one.
    fn entries<'v, V: TreeValue>(
        &mut self,
        place: Place,
        list: EntriesRef<'v, V>,
        after: Option<&Key>,
        as_child: fn(V::Ref<'v>) -> ChildRef<'v>,
    ) -> Option<Key> {
        let mut rest = after.map_or_else(|| list.iter(), |key| list.iter_after(key)).peekable();
        let mut is_first = after.is_none();
        while let Some((key, entry)) = rest.next() {
            let is_last = rest.peek().is_none();
            self.instance(Place { ends: Some((is_first, is_last)), ..place }, as_child(entry));
            if self.bytes >= WALK_BYTES && !is_last {
                return Some(key.clone());
            }
            is_first = false;
        }
        None
    }

    fn postpone(&mut self, content: ContainerRef<'_>, node: NodeId, after: Option<Key>) {
        let (content, prefix) = (content.to_owned(), self.prefix.clone());
        let rest = RestOfInstance { content, node, after, prefix };
        self.output.push(PendingOutput::Rest(Box::new(rest)));
    }

    /// Adds a leaf, a container, or one entry.
    fn instance(&mut self, place: Place, data: ChildRef<'_>) {
        match self.format {
            DataFormat::Braces | DataFormat::Commands => self.words(place.node, data),
            DataFormat::Json => self.json(place, data),
            DataFormat::Xml => self.xml(place.node, data),
        }
    }

    fn line(&mut self, parts: &[&str]) {
        let length = self.prefix.len() + parts.iter().map(|part| part.len()).sum::<usize>();
        let mut line = String::with_capacity(length);
        line.push_str(&self.prefix);
        for part in parts {
            line.push_str(part);
        }
        self.bytes += length;
        self.output.push(PendingOutput::Line(line));
    }

    /// Runs `add` with a longer prefix.
    fn indented(&mut self, indent: &str, add: impl FnOnce(&mut Self)) {
        let length = self.prefix.len();
        self.prefix.push_str(indent);
        add(self);
        self.prefix.truncate(length);
    }

    fn content(&mut self, indent: &str, content: ContainerRef<'_>) {
        self.indented(indent, |walk| walk.children(content, NodeId(0), None));
    }

    fn name(&mut self, node: NodeId) -> Cow<'a, str> {
        let schema = self.schema;
        let is_qualified = || name(schema, node).contains(':');
        if *self.qualified.entry(node).or_insert_with(is_qualified) {
            return name(schema, node);
        }
        Cow::Borrowed(&schema.node(node).name)
    }

    fn words(&mut self, node: NodeId, data: ChildRef<'_>) {
        let (schema, has_braces) = (self.schema, self.format == DataFormat::Braces);
        let (name, end) = (self.name(node), if has_braces { ";" } else { "" });
        let is_empty =
            || schema.type_of(node).is_some_and(|id| matches!(schema.type_info(id), Type::Empty));

        match data {
            ChildRef::Leaf("") if is_empty() => self.line(&[&name, end]),
            ChildRef::Leaf(value) => {
                self.line(&[&name, " ", &quoted(short_value(schema, node, value)), end]);
            }
            ChildRef::Any(xml) => self.line(&[&name, " ", &quoted(xml), end]),
            ChildRef::Container(content) => {
                let mut head = String::with_capacity(USUAL_HEAD_BYTES);
                head.push_str(&name);
                let keys = schema.keys(node).iter().filter_map(|key| content.leaf(*key));
                push_keys(&mut head, schema, node, keys);

                if !self.has_content(content) {
                    self.line(&[&head, end]);
                } else if has_braces {
                    self.line(&[&head, " {"]);
                    self.content("    ", content);
                    self.line(&["}"]);
                } else {
                    head.push(' ');
                    self.content(&head, content);
                }
            }
            ChildRef::List(_) | ChildRef::LeafList(_) => {}
        }
    }

    fn json(&mut self, Place { node, ends, has_sibling }: Place, data: ChildRef<'_>) {
        let schema = self.schema;
        let comma = |follows: bool| if follows { "," } else { "" };
        let (module, colon) = if begins_module(schema, node) {
            (&*schema.module_of(node).name, ":")
        } else {
            ("", "")
        };
        let name = &*schema.node(node).name;

        let Some((is_first, is_last)) = ends else {
            return self.json_value(
                ["\"", module, colon, name, "\": "],
                node,
                data,
                comma(has_sibling),
            );
        };
        if is_first {
            self.line(&["\"", module, colon, name, "\": ["]);
        }
        self.indented("  ", |walk| walk.json_value([""; 5], node, data, comma(!is_last)));
        if is_last {
            self.line(&["]", comma(has_sibling)]);
        }
    }

    /// Adds a value between the parts of its `member` name and `end`.
    fn json_value(&mut self, member: [&str; 5], node: NodeId, data: ChildRef<'_>, end: &str) {
        let [opening, module, colon, name, closing] = member;
        let mut value = self.empty_buffer();
        match data {
            ChildRef::Leaf(text) => self.referred.push(&mut value, self.schema, node, text),
            ChildRef::Any(xml) => push_any(&mut value, self.schema, node, xml),
            ChildRef::Container(content) if !content.is_empty() => {
                self.value = value;
                self.line(&[opening, module, colon, name, closing, "{"]);
                self.content("  ", content);
                return self.line(&["}", end]);
            }
            ChildRef::Container(_) | ChildRef::List(_) | ChildRef::LeafList(_) => {
                value.extend(b"{}")
            }
        }

        let text = escaped(text_of(&value), |character| format!("\\u{:04x}", u32::from(character)));
        self.line(&[opening, module, colon, name, closing, &text, end]);
        self.value = value;
    }

    fn xml(&mut self, node: NodeId, data: ChildRef<'_>) {
        let (schema, mut buffer) = (self.schema, self.empty_buffer());
        let ChildRef::Container(content) = data else {
            push_child(&mut buffer, schema, node, data);
            self.line(&[&printable_xml(text_of(&buffer))]);
            self.value = buffer;
            return;
        };

        if begins_module(schema, node) {
            buffer.extend(b" xmlns=\"");
            push_text(&mut buffer, &schema.module_of(node).namespace);
            buffer.push(b'"');
        }
        let (element, end) =
            (&*schema.node(node).name, if content.is_empty() { "/>" } else { ">" });
        self.line(&["<", element, &printable_xml(text_of(&buffer)), end]);
        self.value = buffer;

        if !content.is_empty() {
            self.content("  ", content);
            self.line(&["</", element, ">"]);
        }
    }

    fn empty_buffer(&mut self) -> Vec<u8> {
        self.value.clear();
        std::mem::take(&mut self.value)
    }
}

/// Returns the output of a printer, which consists of whole texts.
fn text_of(printed: &[u8]) -> &str {
    str::from_utf8(printed).unwrap_or_default()
}
