//! The forms of requests that only a mock accepts, because the devices of vendors do.

use super::explicit_namespace;
use super::rpc::RpcInput;
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::request::access::BASE_MODULE;
use quorate_model::yang::schema::{NodeId, Schema};

/// It names a capability, but some clients use it as a namespace.
const BASE_1_1: &str = "urn:ietf:params:xml:ns:netconf:base:1.1";

impl RpcInput<'_, '_> {
    /// Returns the namespace of an operation or parameter as the client means it.
    pub(super) fn meant_namespace(&self) -> Option<&str> {
        match explicit_namespace(self.reader) {
            Some(BASE_1_1 | "") if self.schema.mock.is_some() => Some(BASE_NAMESPACE),
            explicit => explicit,
        }
    }

    /// Returns the only rpc of the device with the name at the reader, if that has no namespace of its own.
    pub(super) fn rpc_by_name(&self) -> Option<NodeId> {
        let schema = self.schema;
        if schema.mock.is_none() || self.meant_namespace().is_some_and(|it| it != BASE_NAMESPACE) {
            return None;
        }

        let mut namesakes =
            schema.names.rpcs.iter().filter(|rpc| *schema.node(**rpc).name == *self.reader.name());
        namesakes
            .next()
            .copied()
            .filter(|rpc| namesakes.next().is_none() && !is_of_agent(schema, *rpc))
    }

    /// Returns whether a module of the device adds the element at the reader to `parent`, which is an
    /// operation of the agent or one of its parameters.
    pub(super) fn is_added_parameter(&self, parent: &str) -> bool {
        let schema = self.schema;
        if schema.mock.is_none() {
            return false;
        }

        let operations = schema.names.rpcs.iter().filter(|rpc| is_of_agent(schema, **rpc));
        let nodes = operations.flat_map(|rpc| schema.children(Some(*rpc)).iter().chain([rpc]));
        let nodes = nodes.filter(|node| *schema.node(**node).name == *parent);
        let mut namesakes =
            nodes.flat_map(|node| schema.children_named(Some(*node), self.reader.name()));
        namesakes.any(|node| {
            !is_of_agent(schema, *node)
                && Some(&*schema.module_of(*node).namespace) == self.reader.namespace()
        })
    }
}

fn is_of_agent(schema: &Schema, node: NodeId) -> bool {
    let module = &schema.module_of(node).name;
    [BASE_MODULE, "ietf-nmda-", "notifications", "quorate-"]
        .iter()
        .any(|start| module.starts_with(start))
}
