//! Operations and actions (RFC 8040, 3.6).

use super::error::HttpError;
use super::media::Encoding;
use super::writing::body::DataBody;
use quorate_model::base::limits::{OPERATION_INPUT_BYTES_MAX, SHORT_MESSAGE_BYTES};
use quorate_model::request::access::{BASE_MODULE, operation_node};
use quorate_model::request::call::Call;
use quorate_model::request::error::ErrorTag;
use quorate_model::request::operations::{Commit, Confirmed, Request, Transaction};
use quorate_model::state::input::decoded::{Invocation, copy_of_json};
use quorate_model::state::server::Server;
use quorate_model::yang::any_content::AnyElement;
use quorate_model::yang::build::add_value;
use quorate_model::yang::json::without_position;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::{
    CONFIGURED_SUBSCRIPTIONS, NodeId, SUBSCRIPTIONS, Schema, YANG_PUSH, is_unimplemented,
};
use quorate_model::yang::tree::{Child, Container, Seed};
use serde_json::Value;

/// The operations of `ietf-netconf` that RESTCONF offers.
const BASE_OPERATIONS: [&str; 6] =
    ["commit", "cancel-commit", "copy-config", "discard-changes", "validate", "kill-session"];

/// Returns whether an rpc is a resource. The others belong to a session of NETCONF, or a method
/// does their work.
pub(super) fn is_offered(schema: &Schema, rpc: NodeId) -> bool {
    let name = &*schema.node(rpc).name;
    match &*schema.module_of(rpc).name {
        BASE_MODULE => BASE_OPERATIONS.contains(&name),
        "notifications" | CONFIGURED_SUBSCRIPTIONS => false,
        module => !module.starts_with("ietf-netconf-") && !is_unimplemented(module),
    }
}

/// Checks that an rpc is a resource.
pub(super) fn check_offered(schema: &Schema, rpc: NodeId) -> Result<(), HttpError> {
    if is_offered(schema, rpc) {
        return Ok(());
    }

    let module = &*schema.module_of(rpc).name;
    let reason = if is_unimplemented(module) || module == CONFIGURED_SUBSCRIPTIONS {
        "is not supported"
    } else {
        "exists only in NETCONF"
    };
    Err(HttpError::not_found(format!("the operation {} {reason}", schema.node(rpc).name)))
}

/// Parses `copy-config` without the schema. The schema lacks `startup` if the agent has no such
/// datastore, but a copy to startup must still succeed.
fn copy_config(
    server: &Server,
    operation: NodeId,
    body: DataBody<'_>,
) -> Result<Request, HttpError> {
    // The names of two datastores or files are short, so a long body must contain data.
    if body.text.len() > SHORT_MESSAGE_BYTES {
        return Err(inline_source());
    }

    let input: Value = match body.encoding {
        Encoding::Json => serde_json::from_str(body.json_input(operation)?)
            .map_err(|error| HttpError::malformed(without_position(error)))?,
        Encoding::Xml => {
            let element = body
                .xml_input(operation, |nodes| Ok(AnyElement::read(body.schema, nodes.reader)?))?;
            json_of(element)
        }
    };
    if input.pointer("/source/config").is_some() {
        return Err(inline_source());
    }

    Ok(copy_of_json(server.features, input)?)
}

fn inline_source() -> HttpError {
    HttpError::invalid(
        "the source must be a datastore or a url: send data with a PUT to their datastore",
    )
}

/// Converts XML to JSON without a schema. The reader of XML limits the depth of the recursion.
fn json_of(element: AnyElement) -> Value {
    if element.has_text() {
        return element.text.into();
    }
    element.children.into_iter().map(|child| (child.name.to_string(), json_of(child))).collect()
}

/// Parses the body of a POST to an operation.
pub fn invocation(
    server: &Server,
    instance: InstancePath,
    operation: NodeId,
    body: DataBody<'_>,
) -> Result<Invocation, HttpError> {
    if body.text.len() > OPERATION_INPUT_BYTES_MAX {
        let message = format!("the input has more than {OPERATION_INPUT_BYTES_MAX} bytes");
        return Err(HttpError::new(ErrorTag::TooBig, message));
    }
    if operation_node(body.schema, BASE_MODULE, "copy-config") == Some(operation) {
        return copy_config(server, operation, body).map(Invocation::Request);
    }

    let path = instance.child(operation, Selector::None);
    let input =
        body.input(&path, operation).map_err(|mut error| Box::new(error.errors.swap_remove(0)));

    match Invocation::from_call(server, Call { instance, operation, input })? {
        Invocation::Request(Request::Commit(commit)) => {
            commit_request(commit).map(Invocation::Request)
        }
        other => Ok(other),
    }
}

/// Returns the request for a `commit` that belongs to no session of NETCONF.
fn commit_request(commit: Commit) -> Result<Request, HttpError> {
    if matches!(commit.confirmed, Some(Confirmed { persist: None, .. })) {
        let message = "a confirmed commit needs persist, because RESTCONF has no sessions";
        return Err(HttpError::invalid(message));
    }
    if commit.persist_id.is_none() {
        return Ok(Request::Commit(commit));
    }

    // A confirmation must not commit what others have in the candidate.
    let transaction = Transaction { commit: Some(commit), ..Transaction::default() };
    Ok(Request::Transact(Box::new(transaction)))
}

/// Returns the output of an operation of the agent as data.
pub fn own_output(
    schema: &Schema,
    operation: NodeId,
    values: &[(&str, String)],
) -> Result<Container, HttpError> {
    let mut output = Container::default();
    for node in schema.output(operation) {
        let definition = schema.node(*node);
        let mut data = None;
        for (_, value) in values.iter().filter(|(name, _)| **name == *definition.name) {
            match definition.elements() {
                Some(_) => add_value(schema, Seed::default(), *node, &mut data, value.into())?,
                None => data = Some(Child::Leaf(value.into())),
            }
        }

        if let Some(data) = data {
            output.set(*node, data);
        }
    }
    Ok(output)
}

/// Returns the status of an operation that has succeeded without output (RFC 8040, 4.4.2; RFC 8650,
/// 3.3).
pub fn status_without_output(schema: &Schema, operation: NodeId) -> u16 {
    match &*schema.module_of(operation).name {
        SUBSCRIPTIONS | YANG_PUSH => 200,
        _ => 204,
    }
}
