//! Requests for the state and the operations of another member (PROTOCOL E2).

use super::exchange::{Exchange, HttpReply, header};
use crate::base::limits::{RELAYED_REPLY_BYTES_MAX, RELAYED_REQUEST_BYTES_MAX};
use crate::management::error::ErrorTag;
use crate::restconf::fault::HttpFault;
use crate::service::ClientSession;
use crate::service::relay::RelayedMessage;
use hyper::Request;
use hyper::header::{HeaderMap, HeaderValue};
use serde::{Deserialize, Serialize};

/// The beginning of our messages. No message of NETCONF has it.
const MARK: &[u8] = b"\0restconf";

/// A request with its method and URI, or a reply with its status.
#[derive(Serialize, Deserialize)]
struct RelayedHttp<Line> {
    line: Line,
    headers: Vec<(String, String)>,
    #[serde(with = "serde_bytes")]
    body: Vec<u8>,
}

impl<Line: Serialize + for<'de> Deserialize<'de>> RelayedHttp<Line> {
    fn encode(&self) -> Vec<u8> {
        postcard::to_extend(self, MARK.to_vec()).unwrap_or_default()
    }

    fn decode(bytes: &[u8]) -> Option<(Line, HeaderMap<HeaderValue>, Vec<u8>)> {
        let Self { line, headers, body } = postcard::from_bytes(bytes.strip_prefix(MARK)?).ok()?;
        Some((
            line,
            headers
                .iter()
                .filter_map(|(name, value)| name.parse().ok().zip(value.parse().ok()))
                .collect(),
            body,
        ))
    }
}

impl Exchange<'_> {
    /// Lets another member answer.
    pub(super) async fn relay(&self, member: &str) -> Result<HttpReply, HttpFault> {
        if self.body.len() > RELAYED_REQUEST_BYTES_MAX {
            return Err(HttpFault::new(
                ErrorTag::TooBig,
                format!("members pass on {} MiB", RELAYED_REQUEST_BYTES_MAX >> 20),
            ));
        }
        let names = ["host", "accept", "content-type"].into_iter();
        let headers = names
            .filter_map(|name| Some((name.to_owned(), header(self.head, name)?.into())))
            .collect();
        let request = RelayedHttp {
            line: (self.head.method.to_string(), self.head.uri.to_string()),
            headers,
            body: self.body.to_vec(),
        };
        let reply =
            self.session.relay(member, request.encode(), self.head.method.is_safe()).await?;
        let lacking = || {
            HttpFault::new(
                ErrorTag::OperationNotSupported,
                format!("the program of {member} has no RESTCONF"),
            )
        };
        let (status, headers, body) = RelayedHttp::decode(&reply.bytes).ok_or_else(lacking)?;
        Ok(HttpReply { headers, content: body.into(), ..HttpReply::empty(status) })
    }
}

/// Answers the request of another member, if it is one of RESTCONF.
pub(in crate::frontend) async fn reply_to(
    session: &ClientSession,
    message: &[u8],
) -> Option<RelayedMessage> {
    let ((method, uri), headers, body) = RelayedHttp::<(String, String)>::decode(message)?;
    let (mut head, ()) =
        Request::builder().method(method.as_str()).uri(uri).body(()).ok()?.into_parts();
    head.headers = headers;
    let exchange = Exchange {
        subscriptions: Default::default(),
        session,
        head: &head,
        body: body.into(),
        memory: session.memory().reservation(),
    };
    let refusal = |fault| HttpReply::fault(session.schema(), &head, &fault);
    let reply = Box::pin(exchange.answer()).await.unwrap_or_else(refusal);
    let (tag, status, result) = match head.method.is_safe() {
        true => (ErrorTag::TooBig, 400, "read a part, or connect to that member"),
        false => (ErrorTag::OperationFailed, 500, "the operation was executed"),
    };
    let too_long = || {
        HttpFault::new(
            tag,
            format!(
                "the reply has more than the {} MiB that members pass on: {result}",
                RELAYED_REPLY_BYTES_MAX >> 20
            ),
        )
    };
    session
        .work(move || collected(reply))
        .await
        .or_else(|| collected(refusal(too_long().with_status(status))))
}

/// Returns `None` if the reply is too long.
fn collected(HttpReply { status, headers, content, .. }: HttpReply) -> Option<RelayedMessage> {
    let body = Vec::from_iter(content.flatten().take(RELAYED_REPLY_BYTES_MAX));
    let headers = headers
        .iter()
        .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())))
        .collect();
    let bytes = RelayedHttp { line: status.as_u16(), headers, body }.encode();
    (bytes.len() <= RELAYED_REPLY_BYTES_MAX)
        .then_some(RelayedMessage { bytes, is_error: !status.is_success() })
}
