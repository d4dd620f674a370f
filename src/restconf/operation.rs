//! Operations and actions (RFC 8040, 3.6).

use super::body::DataBody;
use super::fault::HttpFault;
use crate::base::limits::OPERATION_INPUT_BYTES_MAX;
use crate::management::access::BASE_MODULE;
use crate::management::call::Call;
use crate::management::error::ErrorTag;
use crate::management::input::decoded::Invocation;
use crate::management::request::{Commit, Confirmed, Request, Transaction};
use crate::management::server::Server;
use crate::yang::build::add_value;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, SUBSCRIPTIONS, Schema, YANG_PUSH, is_lacking};
use crate::yang::tree::{Child, Container, Seed};

/// Returns whether an rpc is a resource. The others belong to a session of NETCONF, or a method does their work.
pub(super) fn is_offered(schema: &Schema, rpc: NodeId) -> bool {
    match &*schema.module_of(rpc).name {
        BASE_MODULE => ["commit", "cancel-commit", "discard-changes", "validate", "kill-session"]
            .contains(&&*schema.node(rpc).name),
        "notifications" | "ietf-nmda-compare" => false,
        module => !module.starts_with("ietf-netconf-") && !is_lacking(module),
    }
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
