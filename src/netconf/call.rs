//! Parses the rpcs and actions of the device's models (RFC 7950, 7.14.4 and 7.15.2).

use super::rpc::{RpcFault, RpcInput};
use crate::base::limits::OPERATION_INPUT_BYTES_MAX;
use crate::management::call::Call;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::input::{missing_element, unknown_element};
use crate::xml::ElementContent;
use crate::yang::build::{ParsedContent, ParsedSiblings, add_entry, add_value, find_child};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, NodeKind};
use crate::yang::tree::{Child, Container, Seed, Text};
use std::collections::BTreeMap;

impl From<DataError> for RpcFault {
    fn from(error: DataError) -> Self {
        Self::Rpc(error.into())
    }
}

impl RpcInput<'_, '_> {
    /// Parses the operation at the reader up to its end.
    pub(super) fn call(
        &mut self,
        instance: InstancePath,
        operation: NodeId,
    ) -> Result<Call, RpcFault> {
        let depth = self.reader.depth();
        let input = match self.parameters_of(operation, &instance.child(operation, Selector::None))
        {
            Ok(input) => Ok(input),
            Err(RpcFault::Rpc(error)) => {
                while self.reader.depth() >= depth {
                    self.reader.next()?;
                }
                Err(Box::new(error))
            }
            Err(fault) => return Err(fault),
        };
        Ok(Call { instance, operation, input })
    }

    /// Parses `<action>` up to its end. It contains the way to one action, and nothing else.
    pub(super) fn action(&mut self) -> Result<Call, RpcFault> {
        let (schema, mut instance) = (self.schema, InstancePath::default());
        let mut has_child = self.next_child("action")?;
        while has_child {
            let parent = instance.0.last().map(|step| step.node);
            let (namespace, name) = (self.reader.namespace(), self.reader.name());
            let action =
                parent.and_then(|it| schema.action(it, namespace.or(Some("")), name).found());
            if let Some(action) = action {
                let call = self.call(instance, action)?;
                for _ in 0..=call.instance.0.len() {
                    if self.next_child("action")? {
                        return Err(unknown_element(self.reader.name()).into());
                    }
                }
                return Ok(call);
            }
            let id = self.data_node(parent, &instance)?;
            let (node, keys) = (schema.node(id), schema.keys(id));
            if keys.is_empty() && !matches!(node.kind, NodeKind::Container { .. }) {
                return Err(unknown_element(name).into());
            }
            let path = instance.child(id, Selector::None);
            let values: Vec<_> =
                keys.iter().map(|key| self.key(*key, &path)).collect::<Result<_, _>>()?;
            let selector = if values.is_empty() { Selector::None } else { Selector::Keys(values) };
            instance = instance.child(id, selector);
            has_child = self.next_child(name)?;
        }
        Err(missing_element("action").into())
    }

    /// Parses the next element, which must be this key of the list at `path` (RFC 7950, 7.8.5).
    fn key(&mut self, key: NodeId, path: &InstancePath) -> Result<Text, RpcFault> {
        let node = self.schema.node(key);
        if self.next_child("action")? && self.data_node(node.parent, path).ok() == Some(key) {
            return self.value_of(key, path);
        }
        let kind = DataErrorKind::MissingKey { key: node.name.to_string() };
        Err(DataError::new(kind, format!("the key {} is missing", node.name))
            .at(path.clone())
            .into())
    }

    /// Parses the children of `parent`, whose path is `path`. The recursion is as deep as the schema.
    fn parameters_of(
        &mut self,
        parent: NodeId,
        path: &InstancePath,
    ) -> Result<Container, RpcFault> {
        let (schema, seed) = (self.schema, Seed::default());
        let (mut siblings, mut lists) = (ParsedSiblings::default(), BTreeMap::new());
        while self.next_child(&schema.node(parent).name)? {
            let id = self.data_node(Some(parent), path)?;
            let node = schema.node(id);
            let added = match node.kind {
                NodeKind::Leaf(_) => {
                    siblings.put(schema, id, Child::Leaf(self.value_of(id, path)?))
                }
                NodeKind::LeafList(_) => add_value(
                    schema,
                    seed,
                    id,
                    lists.entry(id).or_default(),
                    self.value_of(id, path)?,
                ),
                NodeKind::Anydata { .. } | NodeKind::Anyxml { .. } => {
                    siblings.put(schema, id, Child::Any(self.reader.copy_content()?.into()))
                }
                NodeKind::Container { .. }
                | NodeKind::List(_)
                | NodeKind::Rpc { .. }
                | NodeKind::Action { .. }
                | NodeKind::Notification => {
                    let content = self.parameters_of(id, &path.child(id, Selector::None))?;
                    if node.list().is_some() {
                        add_entry(schema, seed, id, lists.entry(id).or_default(), content)
                    } else if content.is_empty() && node.is_non_presence_container() {
                        Ok(())
                    } else {
                        siblings.put(schema, id, Child::Container(content))
                    }
                }
            };
            added.map_err(|error| error.below(path))?;
            if self.reader.position() > OPERATION_INPUT_BYTES_MAX {
                let message = format!("the input has more than {OPERATION_INPUT_BYTES_MAX} bytes");
                return Err(
                    RequestError::new(ErrorType::Protocol, ErrorTag::TooBig, message).into()
                );
            }
        }
        for (id, entries) in lists.into_iter().filter_map(|(id, entries)| Some((id, entries?))) {
            siblings.put(schema, id, entries).map_err(|error| error.below(path))?;
        }
        Ok(siblings.finish())
    }

    /// Returns the child of `parent` that the element at the reader names.
    fn data_node(&self, parent: Option<NodeId>, path: &InstancePath) -> Result<NodeId, RpcFault> {
        let (namespace, name) = (self.reader.namespace().unwrap_or_default(), self.reader.name());
        let Some(module) = self.schema.module_by_namespace(namespace) else {
            return Err(self.foreign(name, namespace.to_owned()).into());
        };
        find_child(self.schema, ParsedContent::Input, parent, Some(module), name).map_err(|error| {
            DataError { path: Some(path.clone()).filter(|path| !path.0.is_empty()), ..error }.into()
        })
    }

    /// Parses the value of a leaf or leaf-list in the node at `path`.
    fn value_of(&mut self, id: NodeId, path: &InstancePath) -> Result<Text, RpcFault> {
        if let ElementContent::Element = self.reader.content()? {
            return Err(unknown_element(self.reader.name()).into());
        }
        let value = self.schema.canonical_in_xml(id, self.reader.text(), self.reader.scope());
        value.map_err(|error| DataError::from(error).at(path.child(id, Selector::None)).into())
    }
}
