//! The operations on dynamic subscriptions (RFC 8639, 2.4; RFC 8641, 4.4).

use quorate_model::request::call::Call;
use quorate_model::state::server::Server;
use quorate_model::yang::schema::{SUBSCRIPTIONS, YANG_PUSH};

/// An operation on a dynamic subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubscriptionOperation {
    Establish,
    Modify,
    Delete,
    Kill,
    Resync,
}

impl SubscriptionOperation {
    /// Returns the operation of a call, or `None` if the call is not about subscriptions of the agent.
    pub fn from_call(server: &Server, call: &Call) -> Option<Self> {
        let schema = &server.schema;
        let module = &*schema.module_of(call.operation).name;
        let name = &*schema.node(call.operation).name;

        [Self::Establish, Self::Modify, Self::Delete, Self::Kill, Self::Resync]
            .into_iter()
            .find(|operation| operation.module() == module && operation.name() == name)
            .filter(|_| server.has_yang_push())
    }

    /// Returns the name of the YANG module that defines the operation.
    pub fn module(self) -> &'static str {
        match self {
            Self::Establish | Self::Modify | Self::Delete | Self::Kill => SUBSCRIPTIONS,
            Self::Resync => YANG_PUSH,
        }
    }

    /// Returns the name of the `rpc` statement.
    pub fn name(self) -> &'static str {
        match self {
            Self::Establish => "establish-subscription",
            Self::Modify => "modify-subscription",
            Self::Delete => "delete-subscription",
            Self::Kill => "kill-subscription",
            Self::Resync => "resync-subscription",
        }
    }

    /// Returns the module and the name, by which access rules refer to the operation.
    pub fn qualified_name(self) -> (&'static str, &'static str) {
        (self.module(), self.name())
    }
}
