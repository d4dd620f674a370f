//! Parses XML without operations into nodes of a data tree: the input of an operation, or a part of the configuration.

use super::payload::names::without_namespace;
use crate::base::BASE_NAMESPACE;
use crate::base::limits::OPERATION_INPUT_BYTES_MAX;
use crate::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::state::compare;
use crate::state::input::{bad_element, unknown_element};
use crate::xml::{ElementContent, Event, Reader, XmlError, is_white_space};
use crate::yang::build::{
    ParsedContent, ParsedNode, ParsedSiblings, add_value, check_content, find_child, unset_tagged,
};
use crate::yang::error::DataError;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::print::DEFAULT_ATTRIBUTE_NAMESPACE;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::schema::{SUBSCRIPTIONS, YANG_PUSH};
use crate::yang::tree::{Child, Container, Seed, Text};
use std::collections::{BTreeMap, BTreeSet};

/// The namespaces that configuration inherits from the elements around it, if it declares none.
const WRAPPER_NAMESPACES: [&str; 3] = [
    BASE_NAMESPACE,
    "urn:ietf:params:xml:ns:yang:ietf-restconf",
    "urn:ietf:params:xml:ns:yang:ietf-yang-patch",
];

/// A reader for one kind of content. Its recursion is as deep as the schema.
pub struct NodeReader<'r, 'a> {
    pub reader: &'r mut Reader<'a>,
    pub schema: &'r Schema,
    pub content: ParsedContent,
}

/// The reason why there are no nodes.
pub enum NodeError {
    Xml(XmlError),
    Data(RequestError),
}

impl From<XmlError> for NodeError {
    fn from(error: XmlError) -> Self {
        Self::Xml(error)
    }
}

impl From<DataError> for NodeError {
    fn from(error: DataError) -> Self {
        Self::Data(error.into())
    }
}

impl NodeReader<'_, '_> {
    /// Moves to the next child of the element `parent`. Returns false at its end.
    pub fn next_child(&mut self, parent: &str) -> Result<bool, NodeError> {
        loop {
            match self.reader.next()? {
                Event::Start => return Ok(true),
                Event::Text if is_white_space(self.reader.text()) => {}
                Event::Text => {
                    return Err(NodeError::Data(bad_element(
                        parent,
                        format!("{parent} contains text between its elements"),
                    )));
                }
                Event::End | Event::Eof => return Ok(false),
            }
        }
    }

    /// Parses the children of the node at `path`, up to its end.
    pub fn children(&mut self, path: &InstancePath) -> Result<Container, NodeError> {
        let mut siblings = ParsedSiblings::default();
        let mut tagged = BTreeSet::new();
        let mut result = self.fill(path, &mut siblings, &mut tagged);
        let content = siblings.finish();
        if let Err(NodeError::Data(RequestError { path: Some(wrong), .. })) = &mut result
            && let Some(step) = path.0.len().checked_sub(1).and_then(|at| wrong.0.get_mut(at))
        {
            // The keys of an entry were not known when its path was made.
            let keys =
                self.schema.keys(step.node).iter().map(|key| content.leaf(*key).map(Text::from));
            if let Some(keys) = keys.collect::<Option<Vec<_>>>().filter(|it| !it.is_empty()) {
                step.selector = Selector::Keys(keys);
            }
        }
        result?;
        Ok(unset_tagged(self.schema, content, tagged).map_err(|error| error.below(path))?)
    }

    fn fill(
        &mut self,
        path: &InstancePath,
        siblings: &mut ParsedSiblings,
        tagged: &mut BTreeSet<NodeId>,
    ) -> Result<(), NodeError> {
        let schema = self.schema;
        let mut lists = BTreeMap::<_, ParsedNode>::new();
        let mut put =
            |node, data: Option<Child>| data.map_or(Ok(()), |it| siblings.put(schema, node, it));
        while self.next_child(path.0.last().map_or("data", |it| &schema.node(it.node).name))? {
            let node = self.node(path)?;
            let is_tagged = self.reader.attributes().any(|it| {
                matches!(
                    (it.namespace, it.name, it.value),
                    (Some(DEFAULT_ATTRIBUTE_NAMESPACE), "default", "true" | "1")
                )
            });
            tagged.extend(
                (is_tagged && self.content == ParsedContent::Configuration).then_some(node),
            );
            match schema.node(node).elements() {
                Some(_) => self.add(path, node, &[], lists.entry(node).or_default())?,
                None => {
                    put(node, self.instance(path, node, &[])?).map_err(|error| error.below(path))?
                }
            }
            if self.content == ParsedContent::Input
                && self.reader.position() > OPERATION_INPUT_BYTES_MAX
            {
                let message = format!("the input has more than {OPERATION_INPUT_BYTES_MAX} bytes");
                return Err(NodeError::Data(RequestError::new(
                    ErrorType::Protocol,
                    ErrorTag::TooBig,
                    message,
                )));
            }
        }
        for (node, entries) in lists {
            entries
                .finish(schema, Seed::default(), node)
                .and_then(|it| put(node, it))
                .map_err(|error| error.below(path))?;
        }
        Ok(())
    }

    /// Parses the element at the reader as an instance of `node`. A list entry gets those of `keys` that it lacks.
    pub fn instance(
        &mut self,
        parent: &InstancePath,
        node: NodeId,
        keys: &[Text],
    ) -> Result<Option<Child>, NodeError> {
        let mut data = ParsedNode::default();
        self.add(parent, node, keys, &mut data)?;
        Ok(data.finish(self.schema, Seed::default(), node).map_err(|error| error.below(parent))?)
    }

    fn add(
        &mut self,
        parent: &InstancePath,
        node: NodeId,
        keys: &[Text],
        data: &mut ParsedNode,
    ) -> Result<(), NodeError> {
        let (schema, info) = (self.schema, self.schema.node(node));
        if self.content == ParsedContent::Configuration
            && self.reader.attributes().any(|it| matches!(it.name, "operation" | "insert"))
        {
            let message = "the attributes operation and insert belong to NETCONF: use YANG Patch";
            return Err(NodeError::Data(RequestError::new(
                ErrorType::Protocol,
                ErrorTag::UnknownAttribute,
                message,
            )));
        }
        match info.kind {
            NodeKind::Leaf(_) => data.child = Some(Child::Leaf(self.value(node, parent)?)),
            NodeKind::LeafList(_) => {
                add_value(
                    schema,
                    Seed::default(),
                    node,
                    &mut data.child,
                    self.value(node, parent)?,
                )
                .map_err(|error| error.below(parent))?;
            }
            NodeKind::Anydata { .. } | NodeKind::Anyxml { .. } => {
                data.child = Some(Child::Any(self.reader.copy_content()?.into()))
            }
            NodeKind::List(_) => {
                let selector =
                    if keys.is_empty() { Selector::None } else { Selector::Keys(keys.to_vec()) };
                let mut entry = self.children(&parent.child(node, selector))?;
                for (key, value) in schema.keys(node).iter().zip(keys) {
                    if entry.leaf(*key).is_none() {
                        entry.set(*key, Child::Leaf(value.clone()));
                    }
                }
                data.push(schema, Seed::default(), node, entry)
                    .map_err(|error| error.below(parent))?;
            }
            NodeKind::Container { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => {
                let content = self.children(&parent.child(node, Selector::None))?;
                data.child = (!content.is_empty() || !info.is_non_presence_container())
                    .then_some(Child::Container(content));
            }
        }
        Ok(())
    }

    /// Returns the child of the node at `path` that the element at the reader names.
    pub fn node(&self, path: &InstancePath) -> Result<NodeId, NodeError> {
        let (namespace, name) = (self.reader.namespace().unwrap_or_default(), self.reader.name());
        let parent = path.0.last().map(|step| step.node);
        let is_inherited = (self.content == ParsedContent::Configuration
            || self.schema.mock.is_some())
            && WRAPPER_NAMESPACES.contains(&namespace);

        let found = if namespace.is_empty() || is_inherited {
            without_namespace(self.schema, parent, name)
                .and_then(|node| check_content(self.schema, self.content, node).map(|()| node))
        } else if let Some(module) = self.schema.module_by_namespace(namespace) {
            find_child(self.schema, self.content, parent, Some(module), name)
        } else {
            return Err(NodeError::Data(foreign(self.schema, name, namespace.to_owned())));
        };
        found.map_err(|error| {
            DataError { path: Some(path.clone()).filter(|path| !path.0.is_empty()), ..error }.into()
        })
    }

    /// Parses the value of a leaf or leaf-list in the node at `path`.
    pub fn value(&mut self, node: NodeId, path: &InstancePath) -> Result<Text, NodeError> {
        if let ElementContent::Element = self.reader.content()? {
            return Err(NodeError::Data(unknown_element(self.reader.name())));
        }
        let value = self.schema.canonical_in_xml(node, self.reader.text(), self.reader.scope());
        // The filter of a subscription may have undeclared prefixes, as that of a read. Its parser reports mistakes.
        let is_filter = |module| {
            self.content == ParsedContent::Input
                && [SUBSCRIPTIONS, YANG_PUSH, compare::MODULE].contains(&module)
                && self.schema.node(node).name.ends_with("xpath-filter")
        };
        if value.is_err() && is_filter(&*self.schema.module_of(node).name) {
            return Ok(self.reader.text().into());
        }
        value.map_err(|error| DataError::from(error).at(path.child(node, Selector::None)).into())
    }
}

/// Returns the error for an element in a namespace in which it is not expected.
pub fn foreign(schema: &Schema, name: &str, namespace: String) -> RequestError {
    if namespace == BASE_NAMESPACE || schema.module_by_namespace(&namespace).is_some() {
        return unknown_element(name);
    }
    let message = match &*namespace {
        "" => format!("{name} has no namespace"),
        _ => format!("no YANG module has the namespace of {name}"),
    };
    RequestError::new(ErrorType::Protocol, ErrorTag::UnknownNamespace, message)
        .with(ErrorInfo::BadElement(name.to_owned()))
        .with(ErrorInfo::BadNamespace(namespace))
}
