//! Parses the data in the body of a request, in either encoding.

use super::NAMESPACE;
use super::fault::HttpFault;
use super::media::Encoding;
use super::uri::child_named;
use crate::document::nodes::NodeReader;
use crate::management::error::ErrorTag;
use crate::management::instances::instance_steps;
use crate::xml::{Event, Reader};
use crate::yang::build::{ParsedContent, add_entry, check_content};
use crate::yang::json::parse::JsonParser;
use crate::yang::json::without_position;
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::{Child, Container, Seed, Text};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

/// A text with data.
#[derive(Clone, Copy)]
pub(crate) struct DataBody<'a> {
    pub(crate) schema: &'a Schema,
    pub(crate) encoding: Encoding,
    pub(crate) text: &'a str,
}

impl<'a> DataBody<'a> {
    /// Returns the top-level nodes in a body for a whole datastore. The element `data` around them may be missing.
    pub(super) fn datastore(self) -> Result<Container, HttpFault> {
        if self.encoding == Encoding::Json {
            let wrapped = self
                .only_member()
                .ok()
                .filter(|(name, _)| ["ietf-restconf:data", "data"].contains(&name.as_str()));
            let text =
                wrapped.map_or_else(|| self.members().map(|_| self.text), |(_, text)| Ok(text))?;
            return Ok(JsonParser::lenient(self.schema, ParsedContent::Configuration)
                .object(None, text)?);
        }
        self.xml(ParsedContent::Configuration, |nodes| {
            let top = InstancePath::default();
            if nodes.reader.name() == "data"
                && nodes.reader.namespace().is_none_or(|it| it == NAMESPACE)
            {
                return Ok(nodes.children(&top)?);
            }
            let (node, mut root) = (nodes.node(&top)?, Container::default());
            nodes.instance(&top, node, &[])?.into_iter().for_each(|data| root.set(node, data));
            Ok(root)
        })
    }

    /// Returns the input of the operation at `path` (RFC 8040, 3.6.1).
    pub(super) fn input(
        self,
        path: &InstancePath,
        operation: NodeId,
    ) -> Result<Container, HttpFault> {
        if matches!(self.text.trim(), "" | "{}") {
            return Ok(Container::default());
        }
        if self.encoding == Encoding::Xml {
            return self.xml_input(operation, |nodes| Ok(nodes.children(path)?));
        }
        let text = self.json_input(operation)?;
        Ok(JsonParser::lenient(self.schema, ParsedContent::Input).object(Some(operation), text)?)
    }

    /// Calls `read` at the start of the element `input`.
    pub(super) fn xml_input<T>(
        self,
        operation: NodeId,
        read: impl FnOnce(&mut NodeReader<'_, 'a>) -> Result<T, HttpFault>,
    ) -> Result<T, HttpFault> {
        let wanted = &*self.schema.module_of(operation).namespace;
        self.xml(ParsedContent::Input, |nodes| {
            if nodes.reader.name() != "input"
                || nodes.reader.namespace().unwrap_or(wanted) != wanted
            {
                return Err(self.no_input(operation));
            }
            read(nodes)
        })
    }

    /// Returns the value of the member `input`.
    pub(super) fn json_input(self, operation: NodeId) -> Result<&'a str, HttpFault> {
        let module = self.schema.module_of(operation);
        let (name, text) = self.only_member()?;
        if name != "input" && name.split_once(':') != Some((&module.name, "input")) {
            return Err(self.no_input(operation));
        }
        Ok(text)
    }

    fn no_input(self, operation: NodeId) -> HttpFault {
        let module = &self.schema.module_of(operation).name;
        HttpFault::malformed(format_args!("it must be the node input of the module {module}"))
    }

    /// Returns the only instance in the body, which is a child of `parent`, and its data. If there is a `target`, it must be
    /// that one, and may lack its keys.
    pub(super) fn instance(
        self,
        parent: &InstancePath,
        target: Option<&InstanceStep>,
    ) -> Result<(InstanceStep, Option<Child>), HttpFault> {
        let (node, data) = self.child(parent, target)?;
        let mut steps = instance_steps(self.schema, node, data.clone());
        let step = match (steps.next(), steps.next()) {
            (Some(only), None) => only,
            (None, _) if self.schema.node(node).elements().is_none() => {
                InstanceStep { node, selector: Selector::None }
            }
            _ => return Err(several()),
        };
        match target {
            Some(target) if *target != step => Err(HttpFault::invalid(
                "the keys or the value in the data differ from those of the target",
            )),
            _ => Ok((step, data)),
        }
    }

    /// Returns the only child of `parent` in the body, with all its instances.
    pub(super) fn child(
        self,
        parent: &InstancePath,
        target: Option<&InstanceStep>,
    ) -> Result<(NodeId, Option<Child>), HttpFault> {
        let keys = if let Some(Selector::Keys(keys)) = target.map(|it| &it.selector) {
            keys.as_slice()
        } else {
            &[]
        };
        let checked = |found: Result<NodeId, HttpFault>| match target.map(|it| it.node) {
            Some(wanted) if found.as_ref().ok() != Some(&wanted) => {
                let (module, name) =
                    (self.schema.module_of(wanted), &self.schema.node(wanted).name);
                let start = match self.encoding {
                    Encoding::Json => format!("{{\"{}:{name}\":", module.name),
                    Encoding::Xml => format!("<{name} xmlns=\"{}\">", module.namespace),
                };
                Err(HttpFault::new(
                    ErrorTag::UnknownElement,
                    format!("the data must begin with their target: {start}"),
                ))
            }
            _ => found,
        };
        Ok(match self.encoding {
            Encoding::Xml => self.xml(ParsedContent::Configuration, |nodes| {
                let node = checked(nodes.node(parent).map_err(HttpFault::from))?;
                Ok((node, nodes.instance(parent, node, keys)?))
            })?,
            Encoding::Json => {
                let (name, text) = self.only_member()?;
                let found = child_named(self.schema, parent.0.last().map(|it| it.node), &name);
                let node =
                    checked(found.map_err(|why| HttpFault::new(ErrorTag::UnknownElement, why)))?;
                (node, Self { text, ..self }.json_value(parent, node, keys)?)
            }
        })
    }

    /// Parses the value of a member. With `keys`, it is one entry.
    fn json_value(
        self,
        parent: &InstancePath,
        node: NodeId,
        keys: &[Text],
    ) -> Result<Option<Child>, HttpFault> {
        let Self { schema, text, .. } = self;
        let parser = JsonParser::lenient(schema, ParsedContent::Configuration);
        check_content(schema, ParsedContent::Configuration, node)?;
        let parsed = match (&schema.node(node).kind, text.starts_with('[')) {
            (NodeKind::List(_), is_array) if !keys.is_empty() => {
                let only = || {
                    serde_json::from_str(text)
                        .ok()
                        .map(|[entry]: [&RawValue; 1]| entry.get())
                        .ok_or_else(several)
                };
                let (entry, mut list) =
                    (parser.entry(node, keys, if is_array { only()? } else { text }), None);
                entry
                    .and_then(|entry| add_entry(schema, Seed::default(), node, &mut list, entry))
                    .map(|()| list)
            }
            _ => parser.value(node, text),
        };
        Ok(parsed.map_err(|error| error.below(parent))?)
    }

    fn members(self) -> Result<Vec<(String, &'a RawValue)>, HttpFault> {
        let mut json = serde_json::Deserializer::from_str(self.text);
        let members = json.deserialize_map(FirstMembers).map_err(|error| {
            // The text may be a value in a YANG Patch, whose syntax is checked already.
            HttpFault::malformed(if error.is_data() {
                without_position(error)
            } else {
                error.to_string()
            })
        })?;
        json.end().map(|()| members).map_err(HttpFault::malformed)
    }

    fn only_member(self) -> Result<(String, &'a str), HttpFault> {
        let mut members = self.members()?.into_iter();
        members
            .next()
            .filter(|_| members.next().is_none())
            .map(|(name, value)| (name, value.get()))
            .ok_or_else(several)
    }

    /// Calls `read` at the start of the root element. It must read up to the end of that.
    pub(super) fn xml<T>(
        self,
        content: ParsedContent,
        read: impl FnOnce(&mut NodeReader<'_, 'a>) -> Result<T, HttpFault>,
    ) -> Result<T, HttpFault> {
        // Only a declaration must be at the very start. Other texts keep the positions of their errors.
        let trimmed = self.text.trim_ascii();
        let text = if trimmed.starts_with("<?xml") { trimmed } else { self.text };
        let mut reader = Reader::new(text.as_bytes())?;
        if reader.next()? != Event::Start {
            return Err(HttpFault::malformed("it has no element"));
        }
        let result = read(&mut NodeReader { reader: &mut reader, schema: self.schema, content })?;
        while reader.next()? != Event::Eof {}
        Ok(result)
    }
}

/// Finds the first two members of an object that are no metadata. A map would hide a repeated name.
struct FirstMembers;

impl<'a> Visitor<'a> for FirstMembers {
    type Value = Vec<(String, &'a RawValue)>;

    fn expecting(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut first = Vec::new();
        while let Some((name, value)) = object.next_entry::<String, &RawValue>()? {
            if first.len() < 2 && !name.starts_with('@') {
                first.push((name, value));
            }
        }
        Ok(first)
    }
}

/// Adds to the error of a body the advice that only RESTCONF has.
pub(crate) fn advised(mut fault: HttpFault, encoding: Encoding) -> HttpFault {
    for message in fault.errors.iter_mut().map(|it| &mut it.message) {
        if message.ends_with("which cannot be configured") {
            message.push_str(": read data that you want to send back with ?content=config");
        } else if encoding == Encoding::Json && message.ends_with("is not declared") {
            message.push_str(": JSON has the name of the module there");
        }
    }
    fault
}

fn several() -> HttpFault {
    HttpFault::invalid(
        "the data must be exactly one instance: to edit several, send a PATCH to their parent",
    )
}
