//! Reads the parts of a file that fit the models. Each recursion is as deep as the schema.

use super::items::{Item, Items, Origin};
use crate::app_protocol::offers::{PROTOCOL_MODULES, is_of_device};
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::document::{json, xml};
use quorate_model::xml::{ElementContent, Event, Reader, XmlError};
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::path::{InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, NodeKind, Schema, Type};
use quorate_model::yang::tree::Text;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The state of the reading of one file.
pub(super) struct FileReader<'a> {
    schema: &'a Schema,
    file: Rc<str>,
    /// The operation whose output the file has.
    operation: Option<NodeId>,
    is_wrapped: bool,
    /// True inside a top-level element whose namespace belongs to no module with data.
    goes_by_names: bool,
    /// The address of the text, and the offsets of its line breaks.
    start: usize,
    breaks: Vec<usize>,
    errors: BTreeMap<usize, String>,
}

/// The value or the children of an instance, or the reason why it is left out.
type Parsed = Result<(Option<Value>, Items), String>;

impl<'a> FileReader<'a> {
    /// Returns the data of a file, and a message for each part that is left out.
    pub(super) fn read(
        schema: &'a Schema,
        file: &str,
        text: &str,
        operation: Option<NodeId>,
    ) -> Result<(Items, Vec<String>), String> {
        let reader_of = |text: &[u8]| Self {
            schema,
            file: file.into(),
            operation,
            is_wrapped: false,
            goes_by_names: false,
            start: text.as_ptr().addr(),
            breaks: memchr::memchr_iter(b'\n', text).collect(),
            errors: BTreeMap::new(),
        };

        let read = if text.trim_start().starts_with(['{', '[']) {
            json::with_data(text, schema, |text, data| {
                let mut reader = reader_of(text.as_bytes());
                let items = reader.members(operation, data);
                (items.map_err(|why| format!("{file}: line 1: {why}")), reader.errors)
            })
        } else {
            xml::read(text, schema, |xml, text| {
                let mut reader = reader_of(text);
                Ok((Ok(reader.elements(operation, xml)?), reader.errors))
            })
        };
        let (items, errors) = read.map_err(|error| format!("{file}: {error}"))?;
        Ok((items?, errors.into_values().collect()))
    }

    /// Reads the children of an element, up to its end.
    fn elements(
        &mut self,
        parent: Option<NodeId>,
        xml: &mut Reader<'_>,
    ) -> Result<Items, XmlError> {
        let mut items = Items::default();
        loop {
            match xml.next()? {
                Event::End | Event::Eof => return Ok(items),
                Event::Text if xml.text().trim().is_empty() => continue,
                Event::Text => {
                    let offset = xml.position().saturating_sub(xml.text().trim_start().len());
                    self.report(offset, "text", "it stands between elements");
                    continue;
                }
                Event::Start => {}
            }

            let (offset, name) = (xml.position(), xml.name());
            let namespace = xml.namespace();
            let is_foreign = namespace.is_some_and(|it| {
                it == BASE_NAMESPACE
                    || self.schema.module_by_namespace(it).is_none() && !is_of_protocol(it)
            });
            if parent == self.operation {
                self.goes_by_names = is_foreign;
            }

            let goes_by_name = is_foreign && self.goes_by_names;
            let fits = |id| {
                goes_by_name
                    || namespace.is_none_or(|it| *self.schema.module_of(id).namespace == *it)
            };
            match self.child(parent, name, &fits) {
                Some(node) if self.is_served(node) => xml.skip()?,
                Some(node) => {
                    let parsed = self.element(node, xml)?;
                    self.add(&mut items, node, offset, parsed);
                }
                None if self.wraps_output(parent, name) => items.merge(self.elements(parent, xml)?),
                None if namespace.is_some_and(is_of_protocol)
                    || parent.is_none() && name == "ok" =>
                {
                    xml.skip()?
                }
                None => {
                    self.report_unknown(offset, parent, name);
                    xml.skip()?;
                }
            }
        }
    }

    fn element(&mut self, node: NodeId, xml: &mut Reader<'_>) -> Result<Parsed, XmlError> {
        if self.is_any(node) {
            return Ok(Ok((Some(xml.copy_content()?.into()), Items::default())));
        }
        if self.schema.type_of(node).is_none() {
            return Ok(Ok((None, self.elements(Some(node), xml)?)));
        }
        if xml.content()? == ElementContent::Element {
            // These are the ends of the first child, and of the leaf.
            xml.skip()?;
            xml.skip()?;
            return Ok(Err("a leaf has no child elements".to_owned()));
        }

        // Some devices put each value on a line of its own.
        let canonical = |text| self.schema.canonical_in_xml(node, text, xml.scope());
        let text = canonical(xml.text()).or_else(|_| canonical(xml.text().trim()));
        Ok(text.map(|text| self.leaf(node, &text)).map_err(|error| error.message))
    }

    fn members(&mut self, parent: Option<NodeId>, object: &str) -> Result<Items, String> {
        let members: Option<BTreeMap<String, &RawValue>> = serde_json::from_str(object).ok();
        let mut items = Items::default();

        for (member, value) in members.ok_or("it must be an object")? {
            let (module, name) = member.split_once(':').unwrap_or(("", &member));
            let fits = |id| module.is_empty() || *self.schema.module_of(id).name == *module;
            match self.child(parent, name, &fits) {
                _ if member.starts_with('@') => {}
                Some(node) if self.is_served(node) => {}
                Some(node) => {
                    let array = self.schema.node(node).elements().map(|_| value.get());
                    let instances = array.and_then(|array| serde_json::from_str(array).ok());
                    for instance in instances.unwrap_or_else(|| vec![value]) {
                        let parsed = self.member(node, instance);
                        self.add(&mut items, node, self.offset(instance), parsed);
                    }
                }
                None if self.wraps_output(parent, name) => {
                    items.merge(self.members(parent, value.get())?);
                }
                None if is_of_protocol(module) => {}
                None => self.report_unknown(self.offset(value), parent, name),
            }
        }
        Ok(items)
    }

    fn member(&mut self, node: NodeId, json: &RawValue) -> Parsed {
        if self.is_any(node) {
            let value = serde_json::from_str(json.get()).map_err(|error| error.to_string())?;
            return Ok((Some(value), Items::default()));
        }
        if self.schema.type_of(node).is_none() {
            return Ok((None, self.members(Some(node), json.get())?));
        }

        let text =
            JsonParser::with_short_values(self.schema, ParsedContent::State).scalar(node, json);
        text.map(|text| self.leaf(node, &text)).map_err(|error| error.message)
    }

    /// The agent takes each value as a string, except that of the type `empty`.
    fn leaf(&self, node: NodeId, text: &str) -> (Option<Value>, Items) {
        let info = self.schema.value_type(node, text).map(|id| self.schema.type_info(id));
        let value = if matches!(info, Some(Type::Empty)) { json!([null]) } else { text.into() };
        (Some(value), Items::default())
    }

    fn add(&mut self, items: &mut Items, node: NodeId, offset: usize, parsed: Parsed) {
        let info = self.schema.node(node);
        let (value, children) = match parsed {
            Ok(parsed) => parsed,
            Err(reason) => return self.report(offset, &info.name, &reason),
        };

        let keys = self.schema.keys(node).iter().map(|key| children.text(*key).map(Text::new));
        let selector = match (keys.collect::<Option<Vec<_>>>(), &value) {
            _ if info.elements().is_none() => Selector::None,
            (None, _) => return self.report(offset, &info.name, "the entry lacks a key"),
            (Some(keys), _) if !keys.is_empty() => Selector::Keys(keys),
            (_, Some(Value::String(text))) if info.config => Selector::Value(Text::new(text)),
            // State can repeat a value, or an entry without keys.
            _ => Selector::Value(Text::new(format!("{} {offset}", self.file))),
        };
        let origin = Origin { file: Rc::clone(&self.file), offset, line: self.line(offset) };
        items.add(InstanceStep { node, selector }, Item { origin, value, children });
    }

    /// Returns the child with a name. Of several that fit, it prefers that of the parent's module.
    fn child(
        &self,
        parent: Option<NodeId>,
        name: &str,
        fits: &dyn Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        let children = match self.operation.filter(|_| parent == self.operation) {
            Some(operation) => self.schema.output(operation),
            None => self.schema.children_named(parent, name),
        };
        let named = children.iter().copied().filter(|id| *self.schema.node(*id).name == *name);
        let found = named.filter(|id| fits(*id)).min_by_key(|id| !self.schema.is_preferred(*id));
        if found.is_some() || parent.is_some() {
            return found;
        }

        // A reply of RESTCONF begins at its resource. Some models repeat a list for its state.
        let mut resources = self.resources_named(None, name);
        resources.retain(|id| fits(*id));
        if resources.len() > 1 {
            resources.retain(|id| self.schema.node(*id).config);
        }
        resources.pop().filter(|_| resources.is_empty())
    }

    /// Returns the containers and lists with this name whose path needs no keys.
    fn resources_named(&self, parent: Option<NodeId>, name: &str) -> Vec<NodeId> {
        let mut found = self.schema.children_named(parent, name).to_vec();
        found.retain(|id| self.schema.type_of(*id).is_none());

        for child in self.schema.children(parent) {
            if matches!(self.schema.node(*child).kind, NodeKind::Container { .. }) {
                found.extend(self.resources_named(Some(*child), name));
            }
        }
        found
    }

    /// Returns whether the agent has this state itself, such as its sessions and modules.
    fn is_served(&self, node: NodeId) -> bool {
        !self.schema.node(node).config && !is_of_device(self.schema, node)
    }

    fn is_any(&self, node: NodeId) -> bool {
        matches!(self.schema.node(node).kind, NodeKind::Anydata { .. } | NodeKind::Anyxml { .. })
    }

    /// Returns whether RESTCONF, yanglint or NETCONF have this name around an output. There is only one.
    fn wraps_output(&mut self, parent: Option<NodeId>, name: &str) -> bool {
        let Some(operation) = self.operation.filter(|_| parent == self.operation) else {
            return false;
        };
        ["output", "ok", &self.schema.node(operation).name].contains(&name)
            && !std::mem::replace(&mut self.is_wrapped, true)
    }

    fn report_unknown(&mut self, offset: usize, parent: Option<NodeId>, name: &str) {
        let reason = self.schema.why_no_node(parent, name);
        let general = match parent {
            Some(_) => "the models have no such node here",
            None => "its module is not served, or the file lacks the nodes around it",
        };
        self.report(offset, name, reason.as_deref().unwrap_or(general));
    }

    fn report(&mut self, offset: usize, name: &str, reason: &str) {
        let error =
            format!("{}: line {}: {name} is left out: {reason}", self.file, self.line(offset));
        self.errors.insert(offset, error);
    }

    fn offset(&self, json: &RawValue) -> usize {
        json.get().as_ptr().addr() - self.start
    }

    fn line(&self, offset: usize) -> usize {
        1 + self.breaks.partition_point(|at| *at < offset)
    }
}

/// Returns whether this is the name or namespace of a module that the agent adds to the models.
fn is_of_protocol(module: &str) -> bool {
    module.rsplit(':').next().is_some_and(|name| PROTOCOL_MODULES.contains(&name))
}
