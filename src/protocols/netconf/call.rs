//! Parses the rpcs and actions of the device's models (RFC 7950, 7.14.4 and 7.15.2).

use super::rpc::{RpcInput, RpcParseError};
use quorate_model::document::nodes::{NodeError, NodeReader};
use quorate_model::request::call::Call;
use quorate_model::state::input::{missing_element, unknown_element};
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::{NodeId, NodeKind};
use quorate_model::yang::tree::Text;

impl From<DataError> for RpcParseError {
    fn from(error: DataError) -> Self {
        Self::Rpc(error.into())
    }
}

impl From<NodeError> for RpcParseError {
    fn from(error: NodeError) -> Self {
        match error {
            NodeError::Xml(error) => error.into(),
            NodeError::Data(error) => error.into(),
        }
    }
}

impl<'a> RpcInput<'_, 'a> {
    /// Parses the operation at the reader up to its end.
    pub(super) fn call(
        &mut self,
        instance: InstancePath,
        operation: NodeId,
    ) -> Result<Call, RpcParseError> {
        let depth = self.reader.depth();
        let input = match self.nodes().children(&instance.child(operation, Selector::None)) {
            Ok(input) => Ok(input),
            Err(NodeError::Data(error)) => {
                while self.reader.depth() >= depth {
                    self.reader.next()?;
                }
                Err(Box::new(error))
            }
            Err(error) => return Err(error.into()),
        };
        Ok(Call { instance, operation, input })
    }

    /// Parses `<action>` up to its end. It contains the path to one action, and nothing else.
    pub(super) fn action(&mut self) -> Result<Call, RpcParseError> {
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
            let id = self.nodes().node(&instance)?;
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
    fn key(&mut self, key: NodeId, path: &InstancePath) -> Result<Text, RpcParseError> {
        let node = self.schema.node(key);
        if self.next_child("action")? && self.nodes().node(path).ok() == Some(key) {
            return Ok(self.nodes().value(key, path)?);
        }
        let kind = DataErrorKind::MissingKey { key: node.name.to_string() };
        Err(DataError::new(kind, format!("the key {} is missing", node.name))
            .at(path.clone())
            .into())
    }

    /// Returns the reader for data in the input.
    pub(super) fn nodes(&mut self) -> NodeReader<'_, 'a> {
        NodeReader { reader: self.reader, schema: self.schema, content: ParsedContent::Input }
    }
}
