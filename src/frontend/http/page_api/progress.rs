//! The reply to an operation whose text the web page shows while it runs.
//!
//! The reply is an ordinary one until the handler sends text. Then it has one JSON object in each
//! line: `progress` for each chunk, and at last the `status` and the `body` of the ordinary reply.

use crate::app_host::progress::Progress;
use crate::frontend::http::body::{BodySender, ClientGone, ReplyBody};
use crate::frontend::http::exchange::header;
use crate::frontend::http::reply::HttpReply;
use crate::frontend::http::{WebClient, routes};
use crate::runtime::tasks::boxed;
use bytes::Bytes;
use hyper::body::{Body, Incoming};
use hyper::{Method, Request, Response};
use serde_json::{Value, json};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Answers any request, with the text of its operation if it asks for that.
pub(in crate::frontend::http) async fn respond(
    client: Arc<WebClient>,
    request: Request<Incoming>,
) -> Response<ReplyBody> {
    let (mut head, body) = request.into_parts();
    let is_watched = header(&head, "quorate-progress").as_deref() == Some("true");
    if !is_watched || head.method != Method::POST {
        return routes::respond(&client, Request::from_parts(head, body)).await;
    }

    let progress = Arc::<Progress>::default();
    head.extensions.insert(Arc::clone(&progress));
    let stall_timeout = client.service.limits().write_stall_timeout;
    let mut ordinary =
        Box::pin(async move { routes::respond(&client, Request::from_parts(head, body)).await });

    let early = tokio::select! {
        biased;
        () = progress.arrived() => None,
        response = &mut ordinary => Some(response),
    };
    let early = match early {
        Some(response) if progress.is_empty() => return response,
        early => early,
    };

    let (sender, body) = ReplyBody::channel_within(stall_timeout);
    tokio::spawn(boxed(async move {
        let (done, response) = oneshot::channel();
        let running = async {
            let response = match early {
                Some(response) => response,
                None => ordinary.await,
            };
            drop(done.send(response));
            std::future::pending().await
        };

        // The operation ends with this task.
        tokio::select! {
            () = running => {}
            () = sender.closed() => {}
            _ = send_lines(&sender, &progress, response) => {}
        }
    }));

    // As a proxy, nginx would otherwise hold the lines back in its buffer.
    let head = HttpReply::text("application/x-ndjson", "").with("x-accel-buffering", "no");
    routes::response(&Method::POST, head.status, head.headers, body)
}

async fn send_lines(
    sender: &BodySender,
    progress: &Progress,
    mut response: oneshot::Receiver<Response<ReplyBody>>,
) -> Result<(), ClientGone> {
    let line = |object: Value| Bytes::from(format!("{object}\n"));

    let response = loop {
        tokio::select! {
            biased;
            () = progress.arrived() => {}
            response = &mut response => break response.map_err(|_ended| ClientGone)?,
        }
        sender.send(line(json!({ "progress": progress.take() }))).await?;
    };

    let (head, mut body) = response.into_parts();
    let mut bytes = Vec::new();
    while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
        bytes.extend(frame.map_err(|_cut| ClientGone)?.into_data().unwrap_or_default());
    }

    let last = json!({ "status": head.status.as_u16(), "body": String::from_utf8_lossy(&bytes) });
    sender.send(line(last)).await?;
    sender.send(Bytes::new()).await
}
