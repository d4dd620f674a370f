//! Hands messages to the application that handles the rpc `deliver`.

use super::link::LinkError;
use super::receiver::Order;
use crate::app_host::handler::{Handler, WaitingClient};
use crate::app_protocol::calls::{Caller, call_parameters};
use crate::limits::SHORT_DELIVERY_BYTES;
use crate::runtime::memory;
use crate::service::{ClientSession, SessionService};
use quorate_model::request::call::Call;
use quorate_model::request::error::RequestError;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::CONFIGURED_SUBSCRIPTIONS;
use quorate_model::yang::tree::{Container, Tree};
use quorate_protocols::push::chunks::Chunks;
use quorate_protocols::push::parameters::Parameters;
use std::sync::Arc;
use tokio::sync::watch;

/// One connection of the application, for one receiver.
pub(super) struct Delivery {
    handler: Handler,
    /// The input of each call, without the message.
    input: Parameters,
}

/// Returns the application that delivers messages.
pub(super) fn handler(service: &SessionService) -> Result<Handler, RequestError> {
    let schema = &*service.server.schema;
    let mut rpcs = schema.names.rpcs.iter().copied();
    let operation = rpcs.find(|rpc| *schema.module_of(*rpc).name == *CONFIGURED_SUBSCRIPTIONS);

    let call = |operation| Call {
        instance: InstancePath::default(),
        operation,
        input: Ok(Container::default()),
    };
    operation.and_then(|operation| service.device.handler(&call(operation))).ok_or_else(|| {
        RequestError::not_supported(format!(
            "nothing serves this transport: no application handles /{CONFIGURED_SUBSCRIPTIONS}:deliver"
        ))
    })
}

impl From<RequestError> for LinkError {
    fn from(error: RequestError) -> Self {
        Self::Unreachable(error.message)
    }
}

impl Delivery {
    pub(super) fn new(
        session: &ClientSession,
        order: &Order,
        transport: &str,
        configuration: &str,
    ) -> Result<Self, LinkError> {
        let handler = handler(&session.service)?;
        let input = Parameters::empty(session.schema(), handler.path.node)
            .with("subscription", order.definition.id)
            .with("transport", transport)
            .with("receiver", &order.receiver.name)
            .with("configuration", configuration);
        Ok(Self { handler, input })
    }

    /// Hands over one message, and waits for the answer, at most until the deadline of the handler.
    pub(super) async fn send(
        &self,
        session: &ClientSession,
        chunks: Chunks,
    ) -> Result<(), LinkError> {
        let is_long = chunks.total_bytes() > SHORT_DELIVERY_BYTES;
        let long_delivery = &session.service.publisher.configured.long_delivery;
        let _permit = if is_long { long_delivery.acquire().await.ok() } else { None };
        if is_long && memory::is_short() {
            return Err(LinkError::Unreachable(memory::SHORTAGE.to_owned()));
        }

        let input = self.input.clone().with("message", text_of(session, chunks).await);
        let operation = self.handler.path.node;
        let call = Call { instance: InstancePath::default(), operation, input: Ok(input.content) };

        let schema = Arc::clone(session.schema());
        let caller = Caller { user: session.user.to_string(), session: None };
        let offer = (self.handler.path.clone(), self.handler.deadline_ms);
        let encode = move || call_parameters(&schema, &Tree::default(), &call, &caller, &offer);
        let parameters = if is_long { session.work(encode).await } else { encode() }?;

        // No client waits for a reply, so it counts as written.
        let (_, reply) = watch::channel(());
        let client = WaitingClient { reply, last_subscription: 0, progress: None };
        self.handler.call(session.schema(), parameters, client).await?;
        Ok(())
    }

    pub(super) async fn broken(&self) -> LinkError {
        self.handler.gone().await;
        LinkError::Unreachable("its application has disconnected".to_owned())
    }
}

async fn text_of(session: &ClientSession, mut chunks: Chunks) -> String {
    let mut bytes = Vec::with_capacity(chunks.total_bytes());
    while let Some(chunk) = session.next_chunk(&mut chunks).await {
        bytes.extend_from_slice(&chunk);
    }
    String::from_utf8(bytes).unwrap_or_default()
}
