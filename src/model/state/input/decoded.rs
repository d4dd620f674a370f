//! The input of an operation that a front end has decoded already, as JSON or as a tree.

use super::cluster::ClusterInput;
use super::control::ControlInput;
use super::{OperationInput, TakeParameter, invalid_value, unknown_element};
use crate::request::access::BASE_MODULE;
use crate::request::call::Call;
use crate::request::error::RequestError;
use crate::request::instances::Instances;
use crate::request::operations::{ClusterRequest, Request};
use crate::state::input::bad_element;
use crate::state::operational::cluster;
use crate::state::server::{Features, Server};
use crate::yang::schema::Schema;
use crate::yang::tree::Child;
use serde_json::Value;

/// An operation, by the one who carries it out.
pub enum Invocation {
    Request(Request),
    Cluster(ClusterRequest),
    Call(Call),
}

impl Invocation {
    /// Returns the typed request if `call` is an operation of the agent.
    ///
    /// # Errors
    /// Its input is wrong, or it carries configuration data.
    pub fn from_call(server: &Server, call: Call) -> Result<Self, RequestError> {
        let schema = &*server.schema;
        let (module, name) =
            (&*schema.module_of(call.operation).name, &*schema.node(call.operation).name);
        if ![BASE_MODULE, cluster::MODULE].contains(&module)
            || cluster::SESSION_OPERATIONS.contains(&name)
        {
            return Ok(Self::Call(call));
        }
        let at =
            Parameter::from_tree(schema, Child::Container(call.input.map_err(|error| *error)?));
        let mut input = DecodedInput { at, features: server.features };
        let parsed = match module {
            BASE_MODULE => input.control(name)?.map(Self::Request),
            _ => input.cluster(name)?.map(Self::Cluster),
        };
        parsed.ok_or_else(|| unsupported(name))
    }
}

/// Returns the request for an operation of the module `ietf-netconf` with its input in JSON.
///
/// # Errors
/// The input is wrong, or the operation carries configuration data.
pub fn request_of_json(
    features: Features,
    name: &str,
    input: Value,
) -> Result<Request, RequestError> {
    DecodedInput { at: Parameter::from_json(input)?, features }
        .control(name)?
        .ok_or_else(|| unsupported(name))
}

/// Returns the request for a `<copy-config>` between datastores or files.
///
/// # Errors
/// The input is wrong.
pub fn copy_of_json(features: Features, input: Value) -> Result<Request, RequestError> {
    DecodedInput { at: Parameter::from_json(input)?, features }
        .copy_config(|_, name| Err(unknown_element(name)))
}

fn unsupported(name: &str) -> RequestError {
    RequestError::not_supported(format!("the operation {name} is not supported"))
}

#[derive(Default)]
struct Parameter {
    text: String,
    children: Vec<(String, Parameter)>,
}

impl Parameter {
    /// The recursion is as deep as the schema.
    fn from_tree(schema: &Schema, data: Child) -> Self {
        let mut parameter = Self::default();
        match data {
            Child::Leaf(text) => parameter.text = text.into(),
            Child::Container(content) => {
                parameter.children.extend(Instances::from_children(content.iter()).map(|child| {
                    (schema.node(child.node).name.to_string(), Self::from_tree(schema, child.data))
                }))
            }
            _ => {}
        }
        parameter
    }

    /// The parser of JSON limits the depth.
    fn from_json(value: Value) -> Result<Self, RequestError> {
        let is_forbidden =
            |it| it < ' ' && !"\t\n\r".contains(it) || "\u{fffe}\u{ffff}".contains(it);
        let mut parameter = Self::default();
        match value {
            Value::Object(members) => {
                for (name, value) in members {
                    let name = name.strip_prefix("ietf-netconf:").unwrap_or(&name).to_owned();
                    if name.is_empty()
                        || !name.bytes().all(|it| it.is_ascii_lowercase() || it == b'-')
                    {
                        return Err(invalid_value("a name is not allowed"));
                    }
                    parameter.children.push((name, Self::from_json(value)?));
                }
            }
            Value::String(text) if text.contains(is_forbidden) => {
                return Err(invalid_value("a string has a character that YANG does not allow"));
            }
            Value::String(text) => parameter.text = text,
            Value::Bool(_) | Value::Number(_) => parameter.text = value.to_string(),
            // The value of the type `empty` is `[null]`.
            Value::Array(_) | Value::Null => {}
        }
        Ok(parameter)
    }
}

struct DecodedInput {
    at: Parameter,
    features: Features,
}

impl OperationInput for DecodedInput {
    type Error = RequestError;

    fn features(&self) -> Features {
        self.features
    }

    fn parameters(
        &mut self,
        element: &str,
        _: &str,
        take: TakeParameter<'_, Self>,
    ) -> Result<(), RequestError> {
        let Parameter { text, children } = std::mem::take(&mut self.at);
        if !text.trim_ascii().is_empty() {
            return Err(bad_element(
                element,
                format!("{element} must contain parameters, and no text"),
            ));
        }
        children.into_iter().try_for_each(|(name, child)| {
            self.at = child;
            take(self, &name)
        })
    }

    fn text(&mut self, _: &str) -> Result<String, RequestError> {
        let Parameter { text, children } = std::mem::take(&mut self.at);
        children.first().map_or(Ok(text), |(child, _)| Err(unknown_element(child)))
    }
}
