//! A request that has arrived whole.

use super::restconf::subscriptions::WebSubscriptions;
use crate::policy::startup::Save;
use crate::runtime::clock;
use crate::runtime::network::admission::MemoryReservation;
use crate::service::ClientSession;
use crate::service::write::requests::RequestOptions;
use bytes::Bytes;
use hyper::Method;
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use quorate_model::base::ids::RequestDigest;
use quorate_model::base::limits::{SHORT_MESSAGE_BYTES, TRANSACTION_ID_CHARS_MAX};
use quorate_model::base::text::decode_request;
use quorate_model::request::operations::IdempotencyKey;
use quorate_model::request::passwords::{CLEAR, with_prefixes};
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::media::{BodyType, Encoding};
use quorate_protocols::restconf::query::Query;
use quorate_protocols::restconf::writing::body::{DataBody, with_advice};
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

impl Exchange<'_> {
    /// Returns the scheme and the host that the client has used. It is empty if the client names no
    /// host.
    pub(super) fn origin(&self) -> String {
        // HTTP/2 has the host in the URI, and HTTP/1.1 in a header field.
        let host = match self.head.uri.authority() {
            Some(authority) => Some(authority.clone()),
            None => header(self.head, "host").and_then(|host| host.parse::<Authority>().ok()),
        };
        host.map(|host| format!("https://{host}")).unwrap_or_default()
    }

    /// Parses the query parameters.
    pub(super) fn query(&self) -> Result<Query, HttpError> {
        Query::parse(self.head.uri.query().unwrap_or_default())
    }

    /// Returns the type of the body. An empty body needs no valid type.
    pub(super) fn body_type(&self) -> Result<BodyType, HttpError> {
        let is_compressed =
            header(self.head, "content-encoding").is_some_and(|coding| coding != "identity");
        if let Some(declared) = content_type(self.head)
            && !is_compressed
            && (!declared.is_patch || self.head.method == Method::PATCH)
        {
            return Ok(declared);
        }
        if self.body.is_empty() {
            return Ok(BodyType::default());
        }

        let message = "the Content-Type must be application/yang-data+json or \
                       application/yang-data+xml, without compression";
        Err(HttpError::invalid(message).with_status(415))
    }

    /// Parses the body, on another thread if it is long.
    pub(super) async fn parse<T: Send + 'static>(
        &self,
        parse: impl FnOnce(DataBody<'_>) -> Result<T, HttpError> + Send + 'static,
    ) -> Result<T, HttpError> {
        let encoding = self.body_type()?.encoding;
        let bytes = self.body.clone();
        let schema = Arc::clone(self.session.schema());
        let task = move || {
            let text = decode_request(&bytes).map_err(HttpError::malformed)?;
            let body = DataBody { schema: &schema, encoding, text: &text };
            parse(body).map_err(|error| with_advice(error, encoding))
        };

        if self.body.len() <= SHORT_MESSAGE_BYTES {
            task()
        } else {
            self.session.parse(task, Arc::clone(&self.memory)).await
        }
    }

    /// Returns the options for a change, with its idempotency key.
    pub(super) async fn options(&self) -> Result<RequestOptions, HttpError> {
        let transaction = self.idempotency_key().await?;
        Ok(RequestOptions {
            transaction,
            memory: Some(Arc::clone(&self.memory)),
            ..RequestOptions::new(Save::Yes)
        })
    }

    async fn idempotency_key(&self) -> Result<Option<IdempotencyKey>, HttpError> {
        let Some(name) = header(self.head, "quorate-transaction") else { return Ok(None) };
        if !(1..=TRANSACTION_ID_CHARS_MAX).contains(&name.chars().count()) {
            return Err(invalid_idempotency_key());
        }

        let age_s = match header(self.head, "quorate-transaction-age") {
            Some(age) => Some(age.parse().map_err(|_no_number| invalid_idempotency_key())?),
            None => None,
        };

        // The age refers to the arrival, and the digest of a long body takes time.
        let came = clock::now();
        let request = self.digest().await;
        Ok(Some(IdempotencyKey { name: name.into(), age_s, received_at: came, request }))
    }

    /// Returns the digest that tells a repeated request from another one with the same key.
    async fn digest(&self) -> RequestDigest {
        let line = format!("{} {}\n", self.head.method, request_target(self.head));
        let body = self.body.clone();
        let schema = Arc::clone(self.session.schema());
        let task = move || {
            let text = decode_request(&body).unwrap_or_default();
            request_digest(&line, &with_prefixes(&schema, &text))
        };

        if self.body.len() <= SHORT_MESSAGE_BYTES { task() } else { self.session.work(task).await }
    }
}

/// Returns a header field. Several lines are one list (RFC 9110, 5.3).
pub(super) fn header<'a>(head: &'a Parts, name: &str) -> Option<Cow<'a, str>> {
    head.headers
        .get_all(name)
        .iter()
        .map(|line| String::from_utf8_lossy(line.as_bytes()))
        .reduce(|list, line| format!("{list},{line}").into())
}

/// Returns the path and the query of a request.
pub(super) fn request_target(head: &Parts) -> &str {
    head.uri.path_and_query().map_or("", |target| target.as_str())
}

/// Returns the encoding for the reply: the one that the client accepts, or else that of its body.
pub(super) fn reply_encoding(head: &Parts) -> Result<Encoding, HttpError> {
    let body_encoding = content_type(head).unwrap_or_default().encoding;
    match header(head, "accept") {
        Some(accept) => body_encoding.or_accepted(&accept),
        None => Ok(body_encoding),
    }
}

fn content_type(head: &Parts) -> Option<BodyType> {
    BodyType::parse(&header(head, "content-type")?)
}

fn invalid_idempotency_key() -> HttpError {
    HttpError::invalid(format!(
        "Quorate-Transaction must have 1 to {TRANSACTION_ID_CHARS_MAX} characters, \
         and its age be seconds"
    ))
}

/// Returns a digest that omits passwords in clear text, because it would let guesses be tested
/// fast.
fn request_digest(line: &str, text: &str) -> RequestDigest {
    let is_xml = text.trim_start().starts_with('<');
    let mut hash = Sha256::new().chain_update(line);

    let mut rest = text;
    while let Some((before, password)) = rest.split_once(CLEAR) {
        hash.update(before);
        hash.update(CLEAR);
        rest = if is_xml { skip_xml_text(password) } else { skip_json_string(password) };
    }
    hash.update(rest);

    RequestDigest(hash.finalize().first_chunk().copied().unwrap_or_default())
}

/// Returns the text from the next tag on.
fn skip_xml_text(text: &str) -> &str {
    text.trim_start_matches(|character| character != '<')
}

/// Returns the text from the quote on that ends the current string.
fn skip_json_string(text: &str) -> &str {
    let mut is_escaped = false;
    text.trim_start_matches(|character| {
        let is_inside = is_escaped || character != '"';
        is_escaped = !is_escaped && character == '\\';
        is_inside
    })
}
