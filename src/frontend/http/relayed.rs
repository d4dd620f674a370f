//! Requests for the state and the operations of another member (PROTOCOL E2).

use super::exchange::{Exchange, header};
use super::reply::HttpReply;
use super::restconf::subscriptions::WebSubscriptions;
use crate::service::ClientSession;
use crate::service::relay::{RelayKind, RelayedMessage};
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::{Method, Request};
use quorate_model::request::error::ErrorTag;
use quorate_protocols::limits::{RELAYED_REPLY_BYTES_MAX, RELAYED_REQUEST_BYTES_MAX};
use quorate_protocols::restconf::error::HttpError;
use serde::{Deserialize, Serialize};

/// The beginning of our messages. No message of NETCONF has it.
const MARK: &[u8] = b"\0restconf";

/// The header fields that the other member needs. Credentials are not among them.
const RELAYED_HEADERS: [&str; 3] = ["host", "accept", "content-type"];

/// A message between members. They may run different releases, so the order of the fields is fixed.
#[derive(Serialize, Deserialize)]
struct RelayedHttp<Line> {
    line: Line,
    headers: Vec<(String, String)>,
    #[serde(with = "serde_bytes")]
    body: Vec<u8>,
}

type RelayedRequest = RelayedHttp<RequestLine>;

/// A reply, whose line is its status.
type RelayedReply = RelayedHttp<u16>;

#[derive(Serialize, Deserialize)]
struct RequestLine {
    method: String,
    uri: String,
}

impl<Line: Serialize + for<'de> Deserialize<'de>> RelayedHttp<Line> {
    fn encode(&self) -> Vec<u8> {
        postcard::serialize_with_flavor(self, MARK.to_vec()).unwrap_or_default()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(MARK)?).ok()
    }

    /// Returns the header fields that are valid.
    fn header_map(&self) -> HeaderMap {
        let mut map = HeaderMap::new();
        for (name, value) in &self.headers {
            if let Ok(name) = name.parse::<HeaderName>()
                && let Ok(value) = value.parse::<HeaderValue>()
            {
                map.append(name, value);
            }
        }
        map
    }
}

impl Exchange<'_> {
    /// Lets another member answer.
    pub(super) async fn relay(&self, member: &str) -> Result<HttpReply, HttpError> {
        if self.body.len() > RELAYED_REQUEST_BYTES_MAX {
            let message = format!("members pass on {} MiB", RELAYED_REQUEST_BYTES_MAX >> 20);
            return Err(HttpError::new(ErrorTag::TooBig, message));
        }

        let mut headers = Vec::new();
        for name in RELAYED_HEADERS {
            if let Some(value) = header(self.head, name) {
                headers.push((name.to_owned(), value.into_owned()));
            }
        }
        let line =
            RequestLine { method: self.head.method.to_string(), uri: self.head.uri.to_string() };
        let request = RelayedRequest { line, headers, body: self.body.to_vec() };

        let kind = if self.head.method.is_safe() { RelayKind::Read } else { RelayKind::Operation };
        let answer = self.session.relay(member, request.encode(), kind).await?;

        // A program without RESTCONF takes the request for one of NETCONF.
        let Some(reply) = RelayedReply::decode(&answer.bytes) else {
            let message = format!("the program of {member} has no RESTCONF");
            return Err(HttpError::new(ErrorTag::OperationNotSupported, message));
        };
        let headers = reply.header_map();
        Ok(HttpReply { headers, content: reply.body.into(), ..HttpReply::empty(reply.line) })
    }
}

/// Answers the request of another member, if it is one of RESTCONF.
pub(in crate::frontend) async fn reply_to(
    session: &ClientSession,
    message: &[u8],
) -> Option<RelayedMessage> {
    let request = RelayedRequest::decode(message)?;
    let RequestLine { method, uri } = &request.line;
    let builder = Request::builder().method(method.as_str()).uri(uri.as_str());
    let (mut head, ()) = builder.body(()).ok()?.into_parts();
    head.headers = request.header_map();

    let exchange = Exchange {
        // Members do not pass on requests for subscriptions.
        subscriptions: WebSubscriptions::default(),
        session,
        head: &head,
        body: request.body.into(),
        memory: session.memory().reservation(),
    };
    let reply = match Box::pin(exchange.answer()).await {
        Ok(reply) => reply,
        Err(error) => HttpReply::from_error(session.schema(), &head, &error),
    };

    match session.work(move || encode_reply(reply)).await {
        Some(message) => Some(message),
        None => {
            encode_reply(HttpReply::from_error(session.schema(), &head, &too_long(&head.method)))
        }
    }
}

/// Prints a whole reply. Returns `None` if it is too long.
fn encode_reply(reply: HttpReply) -> Option<RelayedMessage> {
    let mut headers = Vec::new();
    for (name, value) in &reply.headers {
        if let Ok(value) = value.to_str() {
            headers.push((name.to_string(), value.to_owned()));
        }
    }

    // A body that is cut here is never sent, because the message around it exceeds the limit.
    let body = reply.content.flatten().take(RELAYED_REPLY_BYTES_MAX).collect();
    let bytes = RelayedReply { line: reply.status.as_u16(), headers, body }.encode();
    if bytes.len() > RELAYED_REPLY_BYTES_MAX {
        return None;
    }
    Some(RelayedMessage { bytes, is_error: !reply.status.is_success() })
}

fn too_long(method: &Method) -> HttpError {
    let mib = RELAYED_REPLY_BYTES_MAX >> 20;
    let reason = format!("the reply has more than the {mib} MiB that members pass on");

    if method.is_safe() {
        let message = format!("{reason}: read a part, or connect to that member");
        HttpError::new(ErrorTag::TooBig, message).with_status(400)
    } else {
        let message = format!("{reason}: the operation was executed");
        HttpError::new(ErrorTag::OperationFailed, message).with_status(500)
    }
}
