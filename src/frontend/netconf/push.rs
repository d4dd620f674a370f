//! Dynamic subscriptions over NETCONF (RFC 8640).

use super::NetconfConnection;
use crate::frontend::end_reason::SessionEndReason;
use crate::service::publisher::dynamic::Operated;
use quorate_model::request::call::Call;
use quorate_model::request::error::RequestError;
use quorate_model::yang::print::print_all;
use quorate_model::yang::tree::Tree;
use quorate_protocols::limits::REPLY_CHUNK_BYTES;
use quorate_protocols::push::messages::PushMessage;
use quorate_protocols::push::operation::SubscriptionOperation;

/// Returns the error of RFC 8640, 3.
pub(super) fn mixed_subscriptions_error() -> RequestError {
    RequestError::not_supported(
        "create-subscription and establish-subscription need separate sessions",
    )
}

impl NetconfConnection<'_> {
    /// Answers an operation on subscriptions.
    pub(super) async fn operate(
        &mut self,
        operation: SubscriptionOperation,
        call: Call,
    ) -> Result<(), SessionEndReason> {
        if operation == SubscriptionOperation::Establish && self.subscription.is_some() {
            return self.refuse(mixed_subscriptions_error()).await;
        }
        let Operated { output, messages } = match self.dynamic.operate(operation, &call).await {
            Ok(done) => done,
            Err(error) => return self.refuse(error).await,
        };
        let mut out = match output.content.is_empty() {
            true => self.machine.answered(Ok(())),
            false => self.machine.called(&print_all(
                self.session.schema(),
                &Tree { root: output.content, ..Tree::default() },
            )),
        };
        self.append(messages, &mut out).await?;
        self.deliver(&out).await
    }

    /// Sends the next notifications of these subscriptions.
    pub(super) async fn push(&mut self, ids: &[u32]) -> Result<(), SessionEndReason> {
        let mut out = Vec::new();
        for id in ids {
            let messages = self.dynamic.take(*id).await;
            self.append(messages, &mut out).await?;
        }
        self.deliver(&out).await
    }

    /// Appends messages to `out`, and sends that whenever it is long.
    async fn append(
        &mut self,
        messages: Vec<PushMessage>,
        out: &mut Vec<u8>,
    ) -> Result<(), SessionEndReason> {
        for PushMessage(mut chunks) in messages {
            while let Some(chunk) = self.session.next_chunk(&mut chunks).await {
                if chunks.is_empty() {
                    self.machine.notification(&chunk, out);
                } else {
                    self.machine.notification_chunk(&chunk, out);
                }
                drop(chunk);
                if out.len() >= REPLY_CHUNK_BYTES {
                    self.deliver(out).await?;
                    out.clear();
                }
            }
        }
        Ok(())
    }
}
