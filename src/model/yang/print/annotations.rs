//! The attributes `default` (RFC 6243, 6), `origin` (RFC 8342, 7) and `etag` in replies.
//!
//! In the tree of a reply, a value that gets one of them begins with a character that no YANG value
//! contains. A container or entry with an origin or an etag has such a value under its own schema number, which no
//! child can have. Such a tree is only good for printing.

use super::{DEFAULT_ATTRIBUTE_NAMESPACE, NodeWriter};
use crate::xml::Writer;
use crate::xml::writer::push_text;
use crate::yang::origin::{DataOrigin, Provenance};
use crate::yang::schema::{NodeId, SchemaNode};
use crate::yang::tree::{Child, Container, ContainerRef, Text};
use crate::yang::types::PrefixSink;
use crate::yang::types::prefixes::Declarations;

/// The namespace of the attribute `origin`, and of its values.
const ORIGIN_NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-origin";
const DEFAULT_MARK: &str = "\0";
/// It stands before and after the name of an origin.
const ORIGIN_MARK: &str = "\u{1}";
const ETAG_MARK: &str = "\u{2}";
/// The namespace of the attribute `etag`.
pub const ETAG_NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:txid:1.0";

/// The attributes of a value.
#[derive(Debug, Clone, Copy)]
pub(in crate::yang) struct Annotations {
    /// The value gets `default="true"`.
    pub(in crate::yang) is_tagged: bool,
    /// The value gets the origin `default`.
    pub(in crate::yang) has_default_origin: bool,
}

impl Annotations {
    /// Returns a value that the printer writes with these attributes.
    pub(in crate::yang) fn on(self, value: &str) -> Text {
        let tag = if self.is_tagged { DEFAULT_MARK } else { "" };
        let tagged: Text = [tag, value].into_iter().collect();
        if self.has_default_origin { with_origin(DataOrigin::Default, &tagged) } else { tagged }
    }
}

/// A value in the tree of a reply, apart from its annotations.
pub(in crate::yang) struct AnnotatedValue<'a> {
    pub(in crate::yang) origin: Option<&'a str>,
    pub(in crate::yang) is_default: bool,
    pub(in crate::yang) text: &'a str,
}

impl<'a> AnnotatedValue<'a> {
    pub(in crate::yang) fn new(value: &'a str) -> Self {
        let (origin, rest) =
            split_origin(value).map_or((None, value), |(origin, rest)| (Some(origin), rest));
        let text = rest.strip_prefix(DEFAULT_MARK);
        Self { origin, is_default: text.is_some(), text: text.unwrap_or(rest) }
    }
}

fn with_origin(origin: DataOrigin, value: &str) -> Text {
    [ORIGIN_MARK, origin.name(), ORIGIN_MARK, value].into_iter().collect()
}

/// Returns the name of the origin of a value, and the rest.
fn split_origin(value: &str) -> Option<(&str, &str)> {
    value.strip_prefix(ORIGIN_MARK)?.split_once(ORIGIN_MARK)
}

/// Annotates the nodes in a reply whose origin differs from that of their parent. The recursion is as
/// deep as the schema.
pub fn add_origins(data: &mut Container, parent: &Provenance) {
    for ((id, key), own) in &parent.children {
        let Some(mut child) = data.remove(*id) else { continue };
        let differs = own.origin != parent.origin;
        let annotate = |inner: &mut Container| {
            add_origins(inner, own);
            if differs {
                inner.set(*id, Child::Leaf(with_origin(own.origin, "")));
            }
        };
        match (&mut child, key) {
            (Child::Container(inner), _) => annotate(inner),
            (Child::List(list), Some(key)) => {
                if let Some(mut entry) = list.get(key).cloned() {
                    annotate(&mut entry);
                    list.insert(key.clone(), entry);
                }
            }
            (Child::Leaf(value), _) if differs => *value = with_origin(own.origin, value),
            (Child::LeafList(items), _) if differs => {
                for (key, value) in items.clone().iter() {
                    items.insert(key.clone(), with_origin(own.origin, value));
                }
            }
            _ => {}
        }
        data.set(*id, child);
    }
}

/// Gives the attribute `etag` to the container `id` outside lists, whose content is `data`.
pub(crate) fn add_etag(id: NodeId, data: &mut Container, etag: &str) {
    data.set(id, Child::Leaf([ETAG_MARK, etag].into_iter().collect()));
}

/// Adds the attribute `etag` to the start tag that is being written.
pub fn write_etag(writer: &mut Writer<'_>, etag: &str) {
    writer.declare("txid", ETAG_NAMESPACE).attribute("txid:etag", etag);
}

/// Returns whether a value has attributes.
pub(super) fn is_annotated(value: &str) -> bool {
    matches!(value.as_bytes(), [0..=2, ..])
}

/// Returns whether the node has the origin `intended` in a reply with origins, unless it is annotated.
/// Other nodes inherit it.
pub(super) fn states_origin(node: &SchemaNode) -> bool {
    node.config && node.parent.is_none()
}

/// Adds the attribute `origin` to the start tag that is being written.
pub(super) fn write_origin(writer: &mut Writer<'_>, declarations: &mut Declarations, origin: &str) {
    let prefix = declarations.prefix(ORIGIN_NAMESPACE, "or");
    writer.attribute(&format!("{prefix}:origin"), &format!("{prefix}:{origin}"));
}

impl NodeWriter<'_> {
    /// Writes the start tag of a container or entry.
    pub(super) fn start(&self, id: NodeId, data: ContainerRef<'_>, out: &mut Vec<u8>) {
        let tag = self.tag(id);
        let own = if self.tags.has_origins || tag.is_versioned { data.leaf(id) } else { None };
        let Some((origin, _)) = own.and_then(split_origin) else {
            tag.start.push(out);
            if let Some(etag) = own.and_then(|it| it.strip_prefix(ETAG_MARK)) {
                out.pop();
                write_etag(&mut Writer::new(out), etag);
                out.push(b'>');
            }
            return;
        };
        let mut declarations = Declarations::default();
        self.schema.tags().for_node(self.schema, id).start.push(out);
        out.pop();
        write_origin(&mut Writer::new(out), &mut declarations, origin);
        declarations.write(out);
        out.push(b'>');
    }

    /// Writes a start tag and a value. The tag declares the prefixes that the value and its attributes
    /// need.
    pub(super) fn start_with_prefixes(&self, id: NodeId, value: &str, out: &mut Vec<u8>) {
        let (origin, rest) = split_origin(value).unzip();
        let value = rest.unwrap_or(value);
        let tagged = value.strip_prefix(DEFAULT_MARK);
        let value = tagged.unwrap_or(value);
        let mut declarations = Declarations::default();
        let text = self.schema.lexical(id, value, &mut declarations);
        let (_, start) = self.tag(id).start.as_bytes().split_last().unwrap_or((&b'>', &[]));
        out.extend_from_slice(start);
        if tagged.is_some() {
            let prefix = declarations.prefix(DEFAULT_ATTRIBUTE_NAMESPACE, "wd");
            Writer::new(out).attribute(&format!("{prefix}:default"), "true");
        }
        if let Some(origin) = origin {
            write_origin(&mut Writer::new(out), &mut declarations, origin);
        } else if self.tags.has_origins && states_origin(self.schema.node(id)) {
            write_origin(&mut Writer::new(out), &mut declarations, "intended");
        }
        declarations.write(out);
        out.push(b'>');
        push_text(out, &text);
    }
}

#[cfg(test)]
mod tests {
    use super::Annotations;
    use crate::yang::libyang::compile_for_test;
    use crate::yang::print::Printer;
    use crate::yang::tree::{Child, Seed, Tree};

    #[test]
    fn a_top_level_leaf_has_one_origin_whose_prefix_differs_from_that_of_its_value() {
        let module = "module m { namespace urn:m; prefix or; identity a; identity b { base a; } \
                      leaf l { type identityref { base a; } } }";
        let schema = compile_for_test(&[("m", module)]);
        for (is_default, attributes) in [
            (false, " or1:origin=\"or1:intended\""),
            (true, " wd:default=\"true\" or1:origin=\"or1:default\""),
        ] {
            let value =
                Annotations { is_tagged: is_default, has_default_origin: is_default }.on("m:b");
            let (mut tree, mut out) = (Tree::empty(Seed(1)), Vec::new());
            tree.root.set(schema.top[0], Child::Leaf(value));
            Printer::new(schema.clone(), &tree).with_origins().fill(&mut out, usize::MAX);
            let out = String::from_utf8(out).unwrap();
            assert!(
                out.starts_with(&format!("<l xmlns=\"urn:m\"{attributes} xmlns:or=\"urn:m\"")),
                "{out}"
            );
            assert!(out.ends_with(">or:b</l>"), "{out}");
        }
    }
}
