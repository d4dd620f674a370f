//! Writes the tree of a reply as JSON (RFC 7951) in chunks, with its annotations as metadata (RFC 7952).

use super::any_object::push_any;
use super::print::push_value;
use crate::yang::origin::DataOrigin;
use crate::yang::print::{AnnotatedValue, LateDefaults, PrintProgress, completed};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{
    ChildRef, Container, Key, LeafListEntries, LeafListRef, ListEntries, ListRef,
};
use std::sync::Arc;

/// A printer that can stop after each object and each value of a leaf-list.
pub struct JsonStream {
    schema: Arc<Schema>,
    late: LateDefaults,
    origin: Option<DataOrigin>,
    open: Vec<JsonLevel>,
}

enum JsonLevel {
    Object(OpenObject),
    /// `like` is an entry without data.
    Entries {
        like: OpenObject,
        list: ListEntries,
        after: Option<Key>,
    },
    Values {
        node: NodeId,
        list: LeafListEntries,
        after: Option<Key>,
    },
}

#[derive(Clone, Default)]
struct OpenObject {
    owner: Option<NodeId>,
    data: Container,
    /// The first child that is not written, if the object has begun.
    next: Option<NodeId>,
    adds_defaults: bool,
    /// The origin to state if the data have none.
    origin: Option<&'static str>,
}

impl JsonStream {
    /// Creates a printer for the children of `owner` as an object. Without an owner, all of them get the name of their module,
    /// and `origin` unless they have their own.
    pub fn new(
        schema: Arc<Schema>,
        owner: Option<NodeId>,
        data: Container,
        late: LateDefaults,
        origin: Option<DataOrigin>,
    ) -> Self {
        Self {
            schema,
            late,
            origin,
            open: vec![JsonLevel::Object(OpenObject { owner, data, ..OpenObject::default() })],
        }
    }

    /// Appends text until `out` has at least `until` bytes.
    pub fn fill(&mut self, out: &mut Vec<u8>, until: usize) -> PrintProgress {
        while let Some(level) = self.open.pop_if(|_| out.len() < until) {
            match level {
                JsonLevel::Object(mut object) => {
                    if let Some(inner) = self.members(&mut object, out) {
                        self.open.extend([JsonLevel::Object(object), inner]);
                    }
                }
                JsonLevel::Entries { like, list, after } => {
                    self.entries(like, (list.as_ref(), after), out, until)
                }
                JsonLevel::Values { node, list, after } => {
                    self.values(node, (list.as_ref(), after), out, until)
                }
            }
        }
        if self.open.is_empty() { PrintProgress::Done } else { PrintProgress::More }
    }

    fn entries(
        &mut self,
        like: OpenObject,
        (list, after): (ListRef<'_>, Option<Key>),
        out: &mut Vec<u8>,
        until: usize,
    ) {
        for (at, (key, data)) in
            after.as_ref().map_or_else(|| list.iter(), |key| list.iter_after(key)).enumerate()
        {
            out.extend((at > 0 || after.is_some()).then_some(b','));
            let mut entry = OpenObject { data: data.to_owned(), ..like };
            let inner = self.members(&mut entry, out);
            if inner.is_some() || out.len() >= until {
                self.open.push(JsonLevel::Entries {
                    like,
                    list: list.to_owned(),
                    after: Some(key.clone()),
                });
                return self.open.extend(
                    inner.map(|inner| [JsonLevel::Object(entry), inner]).into_iter().flatten(),
                );
            }
        }
        out.push(b']');
    }

    fn values(
        &mut self,
        node: NodeId,
        (list, after): (LeafListRef<'_>, Option<Key>),
        out: &mut Vec<u8>,
        until: usize,
    ) {
        for (at, (key, value)) in
            after.as_ref().map_or_else(|| list.iter(), |key| list.iter_after(key)).enumerate()
        {
            out.extend((at > 0 || after.is_some()).then_some(b','));
            push_value(out, &self.schema, node, AnnotatedValue::new(value).text);
            if out.len() >= until {
                return self.open.push(JsonLevel::Values {
                    node,
                    list: list.to_owned(),
                    after: Some(key.clone()),
                });
            }
        }
        out.push(b']');
    }

    /// Writes an object up to its end, or up to the next member with members or entries, which it returns.
    fn members(&self, object: &mut OpenObject, out: &mut Vec<u8>) -> Option<JsonLevel> {
        let OpenObject { owner, adds_defaults, .. } = *object;
        let mut has_members = object.next.is_some() || self.begin(object, out);
        for (node, child) in object
            .data
            .as_ref()
            .iter_from(object.next.unwrap_or(NodeId(0)))
            .filter(|it| Some(it.0) != owner)
        {
            out.extend(std::mem::replace(&mut has_members, true).then_some(b','));
            let origin = self
                .origin
                .filter(|_| owner.is_none() && self.schema.node(node).config)
                .map(DataOrigin::name);
            self.value_metadata((owner, node), child, origin, out);
            self.name((owner, node), b"\"", out);
            let inner =
                |data| OpenObject { owner: Some(node), data, next: None, adds_defaults, origin };
            object.next = Some(NodeId(node.0 + 1));
            match child {
                ChildRef::Leaf(value) => {
                    push_value(out, &self.schema, node, AnnotatedValue::new(value).text)
                }
                ChildRef::Any(xml) => push_any(out, &self.schema, node, xml),
                ChildRef::Container(data) => {
                    return Some(JsonLevel::Object(inner(data.to_owned())));
                }
                ChildRef::List(list) => {
                    out.push(b'[');
                    let like = OpenObject {
                        adds_defaults: adds_defaults || self.late.are_for(list),
                        ..inner(Container::default())
                    };
                    return Some(JsonLevel::Entries { like, list: list.to_owned(), after: None });
                }
                ChildRef::LeafList(list) => {
                    out.push(b'[');
                    return Some(JsonLevel::Values { node, list: list.to_owned(), after: None });
                }
            }
        }
        out.push(b'}');
        None
    }

    /// Begins an object. Returns whether it has metadata.
    fn begin(&self, object: &mut OpenObject, out: &mut Vec<u8>) -> bool {
        out.push(b'{');
        if let Some(defaults) =
            object.owner.filter(|_| object.adds_defaults).and_then(|it| self.late.for_node(it))
        {
            object.data = completed(object.data.clone(), defaults);
        }
        let own =
            self.origin.and(object.owner).and_then(|it| object.data.leaf(it)).unwrap_or_default();
        metadata(own, object.origin).map(|it| out.extend(format!("\"@\":{it}").bytes())).is_some()
    }

    /// Writes the member with the metadata of a leaf or leaf-list, if there are any. All values of a leaf-list have the same.
    fn value_metadata(
        &self,
        member: (Option<NodeId>, NodeId),
        child: ChildRef<'_>,
        origin: Option<&str>,
        out: &mut Vec<u8>,
    ) {
        let text = match child {
            ChildRef::Leaf(value) => metadata(value, origin),
            ChildRef::LeafList(list) => {
                let first = list.iter().next().and_then(|(_, value)| metadata(value, origin));
                first.map(|it| format!("[{}]", vec![it.as_str(); list.len()].join(",")))
            }
            ChildRef::Container(_) | ChildRef::List(_) | ChildRef::Any(_) => None,
        };
        if let Some(text) = text {
            self.name(member, b"\"@", out);
            out.extend(text.bytes().chain(*b","));
        }
    }

    fn name(&self, (owner, node): (Option<NodeId>, NodeId), start: &[u8], out: &mut Vec<u8>) {
        let node = self.schema.node(node);
        out.extend_from_slice(start);
        if owner.is_none_or(|it| self.schema.node(it).module != node.module) {
            out.extend_from_slice(self.schema.module(node.module).name.as_bytes());
            out.push(b':');
        }
        out.extend_from_slice(node.name.as_bytes());
        out.extend_from_slice(b"\":");
    }
}

fn metadata(value: &str, inherited: Option<&str>) -> Option<String> {
    let AnnotatedValue { origin, is_default, .. } = AnnotatedValue::new(value);
    let origin =
        origin.or(inherited).map(|it| format!("\"ietf-origin:origin\":\"ietf-origin:{it}\""));
    let members = Vec::from_iter(
        origin
            .as_deref()
            .into_iter()
            .chain(is_default.then_some("\"ietf-netconf-with-defaults:default\":true")),
    );
    (!members.is_empty()).then(|| format!("{{{}}}", members.join(",")))
}
