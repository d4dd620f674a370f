//! Parses the data in the body of a request, in either encoding.

use crate::restconf::NAMESPACE;
use crate::restconf::error::HttpError;
use crate::restconf::media::Encoding;
use crate::restconf::uri::{child_named, last_node};
use quorate_model::document::nodes::NodeReader;
use quorate_model::request::error::ErrorTag;
use quorate_model::request::instances::instance_steps;
use quorate_model::xml::{Event, Reader};
use quorate_model::yang::build::{ParsedContent, add_entry, check_content};
use quorate_model::yang::error::Cause;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::json::without_position;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use quorate_model::yang::tree::{Child, Container, Seed, Text};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

/// The body of a request, or a value in a YANG Patch.
#[derive(Clone, Copy)]
pub struct DataBody<'a> {
    pub schema: &'a Schema,
    pub encoding: Encoding,
    pub text: &'a str,
}

impl<'a> DataBody<'a> {
    /// Returns the top-level nodes in a body for a whole datastore. The element `data` around them
    /// may be missing.
    pub(in crate::restconf) fn datastore(self) -> Result<Container, HttpError> {
        match self.encoding {
            Encoding::Json => self.json_datastore(),
            Encoding::Xml => self.xml(ParsedContent::Configuration, xml_datastore),
        }
    }

    fn json_datastore(self) -> Result<Container, HttpError> {
        let text = match self.first_members()?.as_slice() {
            [only] if matches!(only.name.as_str(), "ietf-restconf:data" | "data") => only.value,
            _ => self.text,
        };

        let parser = JsonParser::lenient(self.schema, ParsedContent::Configuration);
        Ok(parser.object(None, text)?)
    }

    /// Returns the input of the operation at `path` (RFC 8040, 3.6.1).
    pub(in crate::restconf) fn input(
        self,
        path: &InstancePath,
        operation: NodeId,
    ) -> Result<Container, HttpError> {
        if matches!(self.text.trim(), "" | "{}") {
            return Ok(Container::default());
        }

        match self.encoding {
            Encoding::Xml => self.xml_input(operation, |nodes| Ok(nodes.children(path)?)),
            Encoding::Json => {
                let text = self.json_input(operation)?;
                let parser = JsonParser::lenient(self.schema, ParsedContent::Input);
                Ok(parser.object(Some(operation), text)?)
            }
        }
    }

    /// Calls `read` at the start of the element `input`.
    pub(in crate::restconf) fn xml_input<T>(
        self,
        operation: NodeId,
        read: impl FnOnce(&mut NodeReader<'_, 'a>) -> Result<T, HttpError>,
    ) -> Result<T, HttpError> {
        let wanted = &*self.schema.module_of(operation).namespace;
        self.xml(ParsedContent::Input, |nodes| {
            if !is_at_element(nodes, "input", wanted) {
                return Err(self.no_input(operation));
            }
            read(nodes)
        })
    }

    /// Returns the value of the member `input`.
    pub(in crate::restconf) fn json_input(self, operation: NodeId) -> Result<&'a str, HttpError> {
        let module = self.schema.module_of(operation);
        let JsonMember { name, value } = self.only_member()?;
        if name != "input" && name.split_once(':') != Some((&module.name, "input")) {
            return Err(self.no_input(operation));
        }
        Ok(value)
    }

    fn no_input(self, operation: NodeId) -> HttpError {
        let module = &self.schema.module_of(operation).name;
        HttpError::malformed(format_args!("it must be the node input of the module {module}"))
    }

    /// Returns the only instance in the body, which is a child of `parent`, and its data. If there
    /// is a `target`, it must be that one, and may lack its keys.
    pub(in crate::restconf) fn instance(
        self,
        parent: &InstancePath,
        target: Option<&InstanceStep>,
    ) -> Result<(InstanceStep, Option<Child>), HttpError> {
        let (node, data) = self.child(parent, target)?;

        let mut steps = instance_steps(self.schema, node, data.clone());
        let step = match (steps.next(), steps.next()) {
            (Some(only), None) => only,
            // An empty container without `presence` has no data, but it can be a target.
            (None, _) if self.schema.node(node).elements().is_none() => {
                InstanceStep { node, selector: Selector::None }
            }
            _ => return Err(not_one_instance()),
        };

        // An edit cannot change the keys of its target (RFC 8040, 4.5 and 4.6.1).
        if target.is_some_and(|target| *target != step) {
            let message = "the keys or the value in the data differ from those of the target";
            return Err(HttpError::invalid(message));
        }
        Ok((step, data))
    }

    /// Returns the only child of `parent` in the body, with all its instances.
    pub(in crate::restconf) fn child(
        self,
        parent: &InstancePath,
        target: Option<&InstanceStep>,
    ) -> Result<(NodeId, Option<Child>), HttpError> {
        let keys = match target {
            Some(InstanceStep { selector: Selector::Keys(keys), .. }) => keys.as_slice(),
            _ => &[],
        };

        match self.encoding {
            Encoding::Xml => self.xml(ParsedContent::Configuration, |nodes| {
                let found = nodes.node(parent).map_err(HttpError::from);
                let node = self.check_target(found, target)?;
                let data = nodes.instance(parent, node, keys)?;
                Ok((node, data))
            }),
            Encoding::Json => {
                let member = self.only_member()?;
                let found = child_named(self.schema, last_node(parent), &member.name)
                    .map_err(|error| HttpError::new(ErrorTag::UnknownElement, error.to_string()));
                let node = self.check_target(found, target)?;
                let data = Self { text: member.value, ..self }.json_value(parent, node, keys)?;
                Ok((node, data))
            }
        }
    }

    /// Checks that the outermost node of the body is the target, if there is one. The error shows
    /// the right beginning, also in place of the error for an unknown name.
    fn check_target(
        self,
        found: Result<NodeId, HttpError>,
        target: Option<&InstanceStep>,
    ) -> Result<NodeId, HttpError> {
        let Some(target) = target else { return found };
        if found.is_ok_and(|node| node == target.node) {
            return Ok(target.node);
        }

        let module = self.schema.module_of(target.node);
        let name = &self.schema.node(target.node).name;
        let start = match self.encoding {
            Encoding::Json => format!("{{\"{}:{name}\":", module.name),
            Encoding::Xml => format!("<{name} xmlns=\"{}\">", module.namespace),
        };
        let message = format!("the data must begin with their target: {start}");
        Err(HttpError::new(ErrorTag::UnknownElement, message))
    }

    /// Parses the value of a member. With `keys`, it is one entry.
    fn json_value(
        self,
        parent: &InstancePath,
        node: NodeId,
        keys: &[Text],
    ) -> Result<Option<Child>, HttpError> {
        let Self { schema, text, .. } = self;
        let parser = JsonParser::lenient(schema, ParsedContent::Configuration);
        check_content(schema, ParsedContent::Configuration, node)?;

        let is_entry = matches!(schema.node(node).kind, NodeKind::List(_)) && !keys.is_empty();
        if !is_entry {
            return parser.value(node, text).map_err(|error| error.below(parent).into());
        }

        let entry =
            parser.entry(node, keys, only_entry(text)?).map_err(|error| error.below(parent))?;
        let mut list = None;
        add_entry(schema, Seed::default(), node, &mut list, entry)
            .map_err(|error| error.below(parent))?;
        Ok(list)
    }

    /// Checks that the text is an object, and returns at most two of its members.
    fn first_members(self) -> Result<Vec<JsonMember<'a>>, HttpError> {
        let mut json = serde_json::Deserializer::from_str(self.text);
        let members = match json.deserialize_map(FirstMembers) {
            Ok(members) => members,
            // The text may be a value in a YANG Patch, where the position would mislead. Such a
            // value has no syntax errors, because the patch was parsed before.
            Err(error) if error.is_data() => {
                return Err(HttpError::malformed(without_position(error)));
            }
            Err(error) => return Err(HttpError::malformed(error)),
        };

        json.end().map_err(HttpError::malformed)?;
        Ok(members)
    }

    fn only_member(self) -> Result<JsonMember<'a>, HttpError> {
        let mut members = self.first_members()?.into_iter();
        match (members.next(), members.next()) {
            (Some(only), None) => Ok(only),
            _ => Err(not_one_instance()),
        }
    }

    /// Calls `read` at the start of the root element. It must read up to the end of that.
    pub(in crate::restconf) fn xml<T>(
        self,
        content: ParsedContent,
        read: impl FnOnce(&mut NodeReader<'_, 'a>) -> Result<T, HttpError>,
    ) -> Result<T, HttpError> {
        // Only a declaration must be at the very start. Other texts keep the positions of their
        // errors.
        let trimmed = self.text.trim_ascii();
        let text = if trimmed.starts_with("<?xml") { trimmed } else { self.text };
        let mut reader = Reader::new(text.as_bytes())?;
        if reader.next()? != Event::Start {
            return Err(HttpError::malformed("it has no element"));
        }

        let result = read(&mut NodeReader { reader: &mut reader, schema: self.schema, content })?;

        // The rest of the document must be well-formed too.
        while reader.next()? != Event::Eof {}
        Ok(result)
    }
}

/// Returns whether the reader is at an element with this name. The element may lack its namespace.
pub(in crate::restconf) fn is_at_element(
    nodes: &NodeReader<'_, '_>,
    name: &str,
    namespace: &str,
) -> bool {
    nodes.reader.name() == name && nodes.reader.namespace().is_none_or(|found| found == namespace)
}

fn xml_datastore(nodes: &mut NodeReader<'_, '_>) -> Result<Container, HttpError> {
    let top = InstancePath::default();
    if is_at_element(nodes, "data", NAMESPACE) {
        return Ok(nodes.children(&top)?);
    }

    let node = nodes.node(&top)?;
    let mut root = Container::default();
    if let Some(data) = nodes.instance(&top, node, &[])? {
        root.set(node, data);
    }
    Ok(root)
}

/// Returns the JSON of a list entry, which may be alone or in an array of one.
fn only_entry(text: &str) -> Result<&str, HttpError> {
    if !text.starts_with('[') {
        return Ok(text);
    }

    match serde_json::from_str::<[&RawValue; 1]>(text) {
        Ok([entry]) => Ok(entry.get()),
        Err(_) => Err(not_one_instance()),
    }
}

/// A member of a JSON object, with its value as it was written.
struct JsonMember<'a> {
    name: String,
    value: &'a str,
}

/// Finds the first two members of an object, without metadata. A map would hide a repeated name.
struct FirstMembers;

impl<'a> Visitor<'a> for FirstMembers {
    type Value = Vec<JsonMember<'a>>;

    fn expecting(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut first = Vec::new();
        while let Some((name, value)) = object.next_entry::<String, &RawValue>()? {
            if first.len() < 2 && !name.starts_with('@') {
                first.push(JsonMember { name, value: value.get() });
            }
        }
        Ok(first)
    }
}

/// Adds to the error of a body the advice that only RESTCONF has.
pub fn with_advice(mut failure: HttpError, encoding: Encoding) -> HttpError {
    for error in &mut failure.errors {
        error.message += match (error.cause, encoding) {
            (Some(Cause::StateData), _) => {
                ": read data that you want to send back with ?content=config"
            }
            (Some(Cause::UndeclaredPrefix), Encoding::Json) => {
                ": JSON has the name of the module there"
            }
            _ => "",
        };
    }
    failure
}

fn not_one_instance() -> HttpError {
    HttpError::invalid(
        "the data must be exactly one instance: to edit several, send a PATCH to their parent",
    )
}
