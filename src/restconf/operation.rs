//! Operations and actions (RFC 8040, 3.6).

use super::body::DataBody;
use super::fault::HttpFault;
use super::media::Encoding;
use crate::base::limits::{OPERATION_INPUT_BYTES_MAX, SHORT_MESSAGE_BYTES};
use crate::management::access::{BASE_MODULE, operation_node};
use crate::management::call::Call;
use crate::management::error::ErrorTag;
use crate::management::input::decoded::{Invocation, copy_of_json};
use crate::management::request::{Commit, Confirmed, Request, Transaction};
use crate::management::server::Server;
use crate::yang::any_content::AnyElement;
use crate::yang::build::add_value;
use crate::yang::json::without_position;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, SUBSCRIPTIONS, Schema, YANG_PUSH, is_lacking};
use crate::yang::tree::{Child, Container, Seed};
use serde_json::Value;

/// Returns whether an rpc is a resource. The others belong to a session of NETCONF, or a method does their work.
pub(super) fn is_offered(schema: &Schema, rpc: NodeId) -> bool {
    match &*schema.module_of(rpc).name {
        BASE_MODULE => [
            "commit",
            "cancel-commit",
            "copy-config",
            "discard-changes",
            "validate",
            "kill-session",
        ]
        .contains(&&*schema.node(rpc).name),
        "notifications" => false,
        module => !module.starts_with("ietf-netconf-") && !is_lacking(module),
    }
}

/// Checks that an rpc is a resource.
pub(super) fn check_offered(schema: &Schema, rpc: NodeId) -> Result<(), HttpFault> {
    if is_offered(schema, rpc) {
        return Ok(());
    }
    let reason = if is_lacking(&schema.module_of(rpc).name) {
        "is not supported"
    } else {
        "exists only in NETCONF"
    };
    Err(HttpFault::not_found(format!("the operation {} {reason}", schema.node(rpc).name)))
}

/// Parses `copy-config` without the schema. That lacks `startup` if the agent has none, and a save
/// succeeds all the same.
fn copy_config(
    server: &Server,
    operation: NodeId,
    body: DataBody<'_>,
) -> Result<Request, HttpFault> {
    let with_data = || {
        HttpFault::invalid(
            "the source must be a datastore or a url: send data with a PUT to their datastore",
        )
    };
    if body.text.len() > SHORT_MESSAGE_BYTES {
        return Err(with_data());
    }

    let input: Value = match body.encoding {
        Encoding::Json => serde_json::from_str(body.json_input(operation)?)
            .map_err(|error| HttpFault::malformed(without_position(error)))?,
        Encoding::Xml => json_of(
            body.xml_input(operation, |nodes| Ok(AnyElement::read(body.schema, nodes.reader)?))?,
        ),
    };
    if input.pointer("/source/config").is_some() {
        return Err(with_data());
    }
    Ok(copy_of_json(server.features, input)?)
}

/// The reader of XML limits the depth of the recursion.
fn json_of(element: AnyElement) -> Value {
    if element.has_text() {
        return element.text.into();
    }
    element.children.into_iter().map(|child| (child.name.to_string(), json_of(child))).collect()
}

/// Parses the body of a POST to an operation.
pub(crate) fn invocation(
    server: &Server,
    instance: InstancePath,
    operation: NodeId,
    body: DataBody<'_>,
) -> Result<Invocation, HttpFault> {
    if body.text.len() > OPERATION_INPUT_BYTES_MAX {
        return Err(HttpFault::new(
            ErrorTag::TooBig,
            format!("the input has more than {OPERATION_INPUT_BYTES_MAX} bytes"),
        ));
    }
    if operation_node(body.schema, BASE_MODULE, "copy-config") == Some(operation) {
        return copy_config(server, operation, body).map(Invocation::Request);
    }

    let input = body
        .input(&instance.child(operation, Selector::None), operation)
        .map_err(|mut it| Box::new(it.errors.swap_remove(0)));
    match Invocation::of(server, Call { instance, operation, input })? {
        Invocation::Request(Request::Commit(Commit {
            confirmed: Some(Confirmed { persist: None, .. }),
            ..
        })) => Err(HttpFault::invalid(
            "a confirmed commit needs persist, because RESTCONF has no sessions",
        )),
        // A confirmation must not commit what others have in the candidate.
        Invocation::Request(Request::Commit(commit @ Commit { persist_id: Some(_), .. })) => {
            Ok(Invocation::Request(Request::Transact(Box::new(Transaction {
                commit: Some(commit),
                ..Transaction::default()
            }))))
        }
        other => Ok(other),
    }
}

/// Returns the output of an operation of the agent as data.
pub(crate) fn own_output(
    schema: &Schema,
    operation: NodeId,
    values: &[(&str, String)],
) -> Result<Container, HttpFault> {
    let mut output = Container::default();
    for node in schema.output(operation) {
        let (facts, mut data) = (schema.node(*node), None);
        for (_, value) in values.iter().filter(|(name, _)| **name == *facts.name) {
            match facts.elements() {
                Some(_) => add_value(schema, Seed::default(), *node, &mut data, value.into())?,
                None => data = Some(Child::Leaf(value.into())),
            }
        }
        data.into_iter().for_each(|data| output.set(*node, data));
    }
    Ok(output)
}

/// Returns the status of an operation that has succeeded without output (RFC 8040, 4.4.2; RFC 8650, 3.3).
pub(crate) fn status_without_output(schema: &Schema, operation: NodeId) -> u16 {
    if [SUBSCRIPTIONS, YANG_PUSH].contains(&&*schema.module_of(operation).name) { 200 } else { 204 }
}
