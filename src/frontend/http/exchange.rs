//! A request that has arrived whole, and its reply.

use super::subscriptions::{WebSubscription, WebSubscriptions};
use crate::base::ids::RequestDigest;
use crate::base::limits::{SHORT_MESSAGE_BYTES, TRANSACTION_ID_CHARS_MAX};
use crate::base::text::decode;
use crate::management::notification::Subscribe;
use crate::management::passwords::{CLEAR, with_prefixes};
use crate::management::request::ClientName;
use crate::restconf::body::{DataBody, advised};
use crate::restconf::fault::HttpFault;
use crate::restconf::media::{BodyType, Encoding, PATCH_TYPES};
use crate::restconf::print::BodyPieces;
use crate::runtime::admission::MemoryReservation;
use crate::runtime::clock;
use crate::service::ClientSession;
use crate::service::write::commit::Save;
use crate::service::write::requests::{Accepted, RequestOptions};
use crate::yang::schema::Schema;
use bytes::Bytes;
use hyper::header::{HeaderMap, HeaderValue};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{Method, StatusCode};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::sync::Arc;

/// A request of a user.
pub(super) struct Exchange<'a> {
    pub(super) session: &'a ClientSession,
    pub(super) head: &'a Parts,
    pub(super) body: Bytes,
    pub(super) memory: Arc<MemoryReservation>,
    pub(super) subscriptions: WebSubscriptions,
}

/// A reply that is not sent yet.
pub(super) struct HttpReply {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) content: BodyPieces,
    /// The events that replace the content.
    pub(super) events: Option<ReplyEvents>,
}

/// The source of server-sent events.
pub(super) enum ReplyEvents {
    Stream(Box<Subscribe>, Encoding),
    Dynamic(WebSubscription),
}

/// Returns a header field. Several lines are one list (RFC 9110, 5.3).
pub(super) fn header<'a>(head: &'a Parts, name: &str) -> Option<Cow<'a, str>> {
    let lines = head.headers.get_all(name).iter().map(|it| String::from_utf8_lossy(it.as_bytes()));
    lines.reduce(|all, next| format!("{all},{next}").into())
}

/// Returns the encoding for the reply: that which the client accepts, or else that of its body.
pub(super) fn reply_encoding(head: &Parts) -> Result<Encoding, HttpFault> {
    let own = header(head, "content-type")
        .and_then(|it| BodyType::parse(&it))
        .unwrap_or_default()
        .encoding;
    header(head, "accept").map_or(Ok(own), |accept| own.or_accepted(&accept))
}

impl Exchange<'_> {
    /// Returns the scheme and the host that the client has used. It is empty if the client names no host.
    pub(super) fn origin(&self) -> String {
        let host = self
            .head
            .uri
            .authority()
            .cloned()
            .or_else(|| header(self.head, "host")?.parse::<Authority>().ok());
        host.map(|host| format!("https://{host}")).unwrap_or_default()
    }

    pub(super) fn body_type(&self) -> Result<BodyType, HttpFault> {
        let is_plain = header(self.head, "content-encoding").is_none_or(|it| it == "identity");
        let stated = header(self.head, "content-type").and_then(|it| BodyType::parse(&it));
        let stated =
            stated.filter(|it| is_plain && (!it.is_patch || self.head.method == Method::PATCH));
        let message = "the Content-Type must be application/yang-data+json or application/yang-data+xml, without compression";
        stated
            .or(self.body.is_empty().then(BodyType::default))
            .ok_or_else(|| HttpFault::invalid(message).with_status(415))
    }

    /// Parses the body, on another thread if it is long.
    pub(super) async fn parse<T: Send + 'static>(
        &self,
        parse: impl FnOnce(DataBody<'_>) -> Result<T, HttpFault> + Send + 'static,
    ) -> Result<T, HttpFault> {
        let (encoding, bytes, schema) =
            (self.body_type()?.encoding, self.body.clone(), Arc::clone(self.session.schema()));
        let parse = move || {
            parse(DataBody {
                schema: &schema,
                encoding,
                text: &decode(&bytes).map_err(HttpFault::malformed)?,
            })
            .map_err(|fault| advised(fault, encoding))
        };
        if self.body.len() <= SHORT_MESSAGE_BYTES {
            parse()
        } else {
            self.session.parse(parse, Arc::clone(&self.memory)).await
        }
    }

    /// Returns the options for a change, with its idempotency key.
    pub(super) async fn options(&self) -> Result<RequestOptions, HttpFault> {
        let options = RequestOptions {
            memory: Some(Arc::clone(&self.memory)),
            ..RequestOptions::new(Save::Yes)
        };
        let Some(name) = header(self.head, "quorate-transaction") else { return Ok(options) };
        let age_s = header(self.head, "quorate-transaction-age").map(|it| it.parse()).transpose();
        let (Ok(age_s), 1..=TRANSACTION_ID_CHARS_MAX) = (age_s, name.chars().count()) else {
            return Err(HttpFault::invalid(format!(
                "Quorate-Transaction must have 1 to {TRANSACTION_ID_CHARS_MAX} characters, and its age be seconds"
            )));
        };
        let target = self.head.uri.path_and_query().map_or("", |it| it.as_str());
        let (line, body, came) =
            (format!("{} {target}\n", self.head.method), self.body.clone(), clock::now());
        let schema = Arc::clone(self.session.schema());
        let digest = move || {
            let text = decode(&body).unwrap_or_default();
            request_digest(&line, &with_prefixes(&schema, &text))
        };
        let request = if self.body.len() <= SHORT_MESSAGE_BYTES {
            digest()
        } else {
            self.session.work(digest).await
        };
        Ok(RequestOptions {
            transaction: Some(ClientName { name: name.into(), age_s, came, request }),
            ..options
        })
    }
}

/// Returns a digest that omits passwords in clear text, because it would let guesses be tested fast.
fn request_digest(line: &str, text: &str) -> RequestDigest {
    let mut hash = Sha256::new().chain_update(line);
    let is_xml = text.trim_start().starts_with('<');
    let mut rest = text;
    while let Some((before, password)) = rest.split_once(CLEAR) {
        hash.update(before);
        hash.update(CLEAR);
        let mut is_escaped = false;
        rest = password.trim_start_matches(|it| {
            let is_inside = if is_xml { it != '<' } else { is_escaped || it != '"' };
            is_escaped = !is_escaped && it == '\\';
            is_inside
        });
    }
    RequestDigest(hash.chain_update(rest).finalize().first_chunk().copied().unwrap_or_default())
}

impl HttpReply {
    pub(super) fn empty(status: u16) -> Self {
        let status = status.try_into().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let reply = Self {
            status,
            headers: HeaderMap::with_capacity(8),
            content: Vec::new().into(),
            events: None,
        };
        reply
            .with_some("retry-after", matches!(status.as_u16(), 429 | 503).then_some(1))
            .with_some("accept-patch", (status == 415).then_some(PATCH_TYPES))
    }

    pub(super) fn text(media_type: &str, text: impl Into<Vec<u8>>) -> Self {
        Self { content: text.into().into(), ..Self::empty(200) }.with("content-type", media_type)
    }

    pub(super) fn data(status: u16, encoding: Encoding, content: impl Into<BodyPieces>) -> Self {
        Self { content: content.into(), ..Self::empty(status) }
            .with("content-type", encoding.media_type())
    }

    pub(super) fn fault(schema: &Schema, head: &Parts, fault: &HttpFault) -> Self {
        let encoding = reply_encoding(head).unwrap_or_default();
        Self::data(fault.status, encoding, fault.print(schema, encoding))
    }

    /// Adds a header field. Characters that a field cannot have are percent-encoded.
    pub(super) fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        if let Ok(value) =
            HeaderValue::from_str(&Cow::from(utf8_percent_encode(&value.to_string(), CONTROLS)))
        {
            self.headers.insert(name, value);
        }
        self
    }

    pub(super) fn with_some(self, name: &'static str, value: Option<impl ToString>) -> Self {
        value.into_iter().fold(self, |reply, value| reply.with(name, value))
    }

    /// Adds the facts about a commit.
    pub(super) fn after(self, accepted: Accepted) -> Self {
        self.with_some("quorate-revision", accepted.revision)
            .with_some("quorate-unapplied", accepted.unapplied)
    }
}
