//! The request `trace`, which shows the messages of another application.

use super::requests::ApplicationUser;
use crate::app_host::link::Disconnected;
use crate::app_host::traces::{Tap, TracedMessage, Traces};
use crate::app_protocol::attach::name_in;
use crate::app_protocol::message::{self, ApplicationRequest};
use crate::app_protocol::trace_masking::Masking;
use crate::limits::TRACES_MAX;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use serde_json::json;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Gives a connection the name in its `attach`, so that a trace also shows why it is refused.
pub(super) fn record_attach(tap: &Tap, id: &str, params: &str) {
    if let Ok(name) = name_in(params) {
        tap.name(&name);
        tap.received(format!(r#"{{"id":{id},"method":"attach","params":{params}}}"#).as_bytes());
    }
}

/// Answers the request, and then sends `traced` for each message until the connection ends.
pub(super) async fn serve(
    user: Arc<ApplicationUser>,
    traces: Arc<Traces>,
    request: ApplicationRequest,
) -> Result<(), Disconnected> {
    let schema = user.session.schema();
    let mut messages = match begin(&user, &traces, &request.params) {
        Ok(messages) => messages,
        Err(error) => return user.link.send(message::refusal(&request.id, &error, schema)).await,
    };
    user.link.send(message::response(&request.id, "{}")).await?;

    let mut masking = Masking::new(schema);
    while let Some(traced) = messages.recv().await {
        let params = json!({
            "time": traced.time.date_and_time().to_string(),
            "from": traced.from,
            "missed": traced.missed,
            "message": masking.message(traced.connection, traced.from, &traced.line),
        });
        user.link.send(message::notification("traced", &params.to_string())).await?;
        tokio::task::yield_now().await;
    }
    Ok(())
}

fn begin(
    user: &ApplicationUser,
    traces: &Traces,
    params: &str,
) -> Result<mpsc::Receiver<TracedMessage>, RequestError> {
    user.session.trusted(&user.rules, "trace applications")?;
    traces.watch(name_in(params)?).ok_or_else(|| {
        let message = format!("this node serves {TRACES_MAX} traces already");
        RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, message)
    })
}
