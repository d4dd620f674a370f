//! The application that executes an rpc or action.

use super::link::ApplicationLink;
use super::progress::Progress;
use crate::app_protocol::calls::refusal;
use crate::app_protocol::message::ResponseChunk;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::schema::Schema;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::device::handler";

/// The application that executes an operation.
#[derive(Clone)]
pub(crate) struct Handler {
    pub(super) link: ApplicationLink,
    pub(crate) path: KeyedPath,
    pub(crate) deadline_ms: u64,
}

/// The client that waits for an operation.
pub(crate) struct WaitingClient {
    /// Its sender ends when the client's reply is written.
    pub(crate) reply: watch::Receiver<()>,
    /// The newest subscription on this node. The application learns of it before the call.
    pub(crate) last_subscription: u64,
    /// `None` if the client gets only the reply.
    pub(crate) progress: Option<Arc<Progress>>,
}

impl Handler {
    /// Sends the request `call`, and returns its result. Dropping the future sends `cancel`.
    ///
    /// # Errors
    /// The error of the application, or one that says whether it may have executed the operation.
    pub(crate) async fn call(
        &self,
        schema: &Schema,
        params: String,
        WaitingClient { reply, last_subscription, progress }: WaitingClient,
    ) -> Result<String, RequestError> {
        let mut pending = self.link.request("call", params);
        self.link.track_reply(pending.id(), reply);
        if let Some(progress) = progress {
            pending.report_to(progress);
        }

        let answer = async {
            // A manager subscribes, and at once calls an rpc that needs its subscription.
            self.link.await_announced_subscription(last_subscription).await;
            pending.next().await
        };
        let chunk = timeout(Duration::from_millis(self.deadline_ms), answer).await;

        let unanswered = |app_tag: &str, what: &str| {
            let outcome = if pending.is_sent() { "may have been" } else { "was not" };
            self.failed(app_tag, &format!("{what}: the operation {outcome} executed"))
        };
        match chunk {
            Ok(ResponseChunk::Done(result)) => Ok(result),
            Ok(ResponseChunk::Failed(failure)) => Err(refusal(schema, failure)),
            Ok(ResponseChunk::Part(_)) => {
                Err(self.invalid_output("output cannot be sent in parts"))
            }
            Ok(ResponseChunk::Gone) if !pending.is_sent() => Err(no_handler()),
            Ok(ResponseChunk::Gone) => {
                Err(unanswered("quorate:outcome-unknown", "has disconnected"))
            }
            Err(_) => {
                self.link.count_missed_deadline();
                let what = format!("has not answered within {} ms", self.deadline_ms);
                Err(unanswered("quorate:handler-timeout", &what))
            }
        }
    }

    /// Waits until the application has disconnected.
    pub(crate) async fn gone(&self) {
        self.link.closed().await;
    }

    /// Returns the error for an output that does not fit the schema.
    pub(crate) fn invalid_output(&self, reason: &str) -> RequestError {
        let what = format!("has executed the operation, but its output is invalid: {reason}");
        self.failed("quorate:invalid-output", &what)
    }

    fn failed(&self, app_tag: &str, what: &str) -> RequestError {
        let application = self.link.name();
        self.link.set_last_error(what);
        tracing::warn!(target: LOG_TARGET, application, reason = what, "an operation has failed");

        let message = format!("the application {application} {what}");
        RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
            .tagged(app_tag)
            .with(ErrorInfo::Quorate {
                element: "application".into(),
                text: application.to_owned(),
            })
    }
}

/// Returns the error for an operation that no application executes.
pub(crate) fn no_handler() -> RequestError {
    RequestError::not_supported("no application that executes this operation is connected")
}
