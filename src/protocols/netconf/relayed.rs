//! The replies to requests that another member has relayed (PROTOCOL E2). They have no framing, because that
//! member adds the one of its client.

use super::framing::{DELIMITER, Encoder, Framing};
use super::reply::{self, DataReply, Fill};
use super::rpc::{self, Operation, RpcAttributes};
use crate::limits::RELAYED_REPLY_BYTES_MAX;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::read::{Consistency, ReadOutput};
use quorate_model::state::server::Server;
use quorate_model::yang::print::print_all;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Container, Tree};
use std::sync::Arc;

/// A relayed request that waits for its reply.
#[derive(Clone)]
pub struct RelayedRpc {
    attributes: RpcAttributes,
    schema: Arc<Schema>,
}

impl RelayedRpc {
    /// Parses a message. The time is proportional to its length.
    pub fn parse(message: &[u8], server: &Server) -> (Self, Result<Operation, RequestError>) {
        let (attributes, operation) = match rpc::parse(message, &server.schema, server.features) {
            Ok(rpc) => (rpc.attributes, rpc.operation),
            Err(not_rpc) => {
                let error =
                    RequestError::new(ErrorType::Rpc, ErrorTag::OperationFailed, not_rpc.reason);
                (*not_rpc.attributes, Err(error))
            }
        };
        (Self { attributes, schema: Arc::clone(&server.schema) }, operation)
    }

    /// Returns the consistency that the client requests.
    pub fn consistency(&self) -> Option<Consistency> {
        self.attributes.consistency()
    }

    /// Returns the reply with an error.
    pub fn error(&self, error: RequestError) -> Vec<u8> {
        reply::errors(&self.attributes, &[error], &self.schema)
    }

    /// Lets the reply say that its data may lack acknowledged changes.
    pub fn mark_stale(&mut self) {
        self.attributes.add_own("stale", "true");
    }

    /// Lets the reply say that access rules may hide data from its user.
    pub fn mark_partial(&mut self) {
        self.attributes.mark_partial();
    }

    /// Returns the reply to a read. The state at the paths in `incomplete` is missing in it.
    ///
    /// # Errors
    /// The reply would be too long.
    pub fn data(
        mut self,
        output: ReadOutput,
        incomplete: &[String],
    ) -> Result<Vec<u8>, RequestError> {
        if !incomplete.is_empty() {
            self.attributes.add_own("incomplete", &incomplete.join(" "));
        }
        let (encoder, mut bytes) = (Encoder::new(Framing::EndOfMessage), Vec::new());
        let mut reply = DataReply::new(encoder, &self.attributes, output, &self.schema);
        while bytes.len() <= RELAYED_REPLY_BYTES_MAX && reply.fill(&mut bytes) == Fill::More {}
        if bytes.len() > RELAYED_REPLY_BYTES_MAX {
            let message =
                format!("the reply {}: use a filter, or connect to that member", too_long());
            return Err(RequestError::new(ErrorType::Application, ErrorTag::TooBig, message));
        }
        bytes.truncate(bytes.len().saturating_sub(DELIMITER.len()));
        Ok(bytes)
    }

    /// Returns the reply to an operation that was executed.
    ///
    /// # Errors
    /// The reply would be too long.
    pub fn output(self, root: Container) -> Result<Vec<u8>, RequestError> {
        if root.is_empty() {
            return Ok(reply::ok(&self.attributes));
        }
        let xml = print_all(&self.schema, &Tree { root, ..Tree::default() });
        if xml.len() > RELAYED_REPLY_BYTES_MAX {
            let message = format!("the operation was executed, but its output {}", too_long());
            let error =
                RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message);
            return Err(error.tagged("quorate:invalid-output"));
        }
        Ok(reply::with_content(&self.attributes, &xml))
    }
}

fn too_long() -> String {
    format!("has more than the {} MiB that members pass on", RELAYED_REPLY_BYTES_MAX >> 20)
}
