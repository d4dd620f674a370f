//! The reply to a request, before it is sent.

use super::exchange::reply_encoding;
use super::field_text::{encoded, encoded_warning};
use super::restconf::subscriptions::WebSubscription;
use crate::service::write::requests::Accepted;
use hyper::StatusCode;
use hyper::header::{HeaderMap, HeaderValue};
use hyper::http::request::Parts;
use quorate_model::request::events::notification::Subscribe;
use quorate_model::yang::schema::Schema;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::media::{Encoding, PATCH_TYPES};
use quorate_protocols::restconf::reading::print::BodyChunks;

/// A reply that is not sent yet.
pub(super) struct HttpReply {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) content: BodyChunks,
    /// The events that replace the content.
    pub(super) events: Option<ReplyEvents>,
}

/// The source of server-sent events.
pub(super) enum ReplyEvents {
    /// An event stream (RFC 8040, 6).
    Stream { request: Box<Subscribe>, encoding: Encoding },
    /// A dynamic subscription (RFC 8650).
    Dynamic(WebSubscription),
}

impl HttpReply {
    /// Returns a reply without a body, with the header fields that belong to its status.
    pub(super) fn empty(status: u16) -> Self {
        let reply = Self {
            status: status.try_into().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
            headers: HeaderMap::with_capacity(8),
            content: Vec::new().into(),
            events: None,
        };

        match reply.status {
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
                reply.with("retry-after", 1)
            }
            // RFC 5789, 2.2.
            StatusCode::UNSUPPORTED_MEDIA_TYPE => reply.with("accept-patch", PATCH_TYPES),
            _ => reply,
        }
    }

    /// Returns a successful reply whose body is not YANG data.
    pub(super) fn text(media_type: &str, text: impl Into<Vec<u8>>) -> Self {
        let bytes: Vec<u8> = text.into();
        Self { content: bytes.into(), ..Self::empty(200) }.with("content-type", media_type)
    }

    /// Returns a reply with YANG data.
    pub(super) fn data(status: u16, encoding: Encoding, content: impl Into<BodyChunks>) -> Self {
        let reply = Self { content: content.into(), ..Self::empty(status) };
        reply.with("content-type", encoding.media_type())
    }

    /// Returns a reply with server-sent events, or only its head if there is no source.
    pub(super) fn event_stream(events: Option<ReplyEvents>) -> Self {
        let reply = Self { events, ..Self::text("text/event-stream", "") };
        // As a proxy, nginx would otherwise hold events back in its buffer.
        reply.with("x-accel-buffering", "no")
    }

    /// Returns the reply to a request that has failed.
    pub(super) fn from_error(schema: &Schema, head: &Parts, error: &HttpError) -> Self {
        // A client that accepts neither encoding still gets the reason.
        let encoding = reply_encoding(head).unwrap_or_default();
        Self::data(error.status, encoding, error.print(schema, encoding))
            .with_staleness(error.is_stale)
    }

    /// Marks a reply that rests on data that may be old.
    pub(super) fn with_staleness(self, is_stale: bool) -> Self {
        self.with_some("quorate-stale", is_stale.then_some(true))
    }

    /// Adds a header field. Characters that a field cannot have are percent-encoded.
    pub(super) fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        if let Ok(value) = HeaderValue::from_str(&encoded(&value.to_string())) {
            self.headers.insert(name, value);
        }
        self
    }

    /// Adds a header field if it has a value.
    pub(super) fn with_some(self, name: &'static str, value: Option<impl ToString>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    /// Adds the header fields that describe a commit.
    pub(super) fn with_commit(self, accepted: Accepted) -> Self {
        let fields = accepted.warning_fields().into_iter();
        let reply = self.with_some("quorate-revision", accepted.revision);
        fields.fold(reply, |reply, (name, value)| reply.with(name, encoded_warning(&value)))
    }

    /// Adds the header field that names the missing parts of the state, if there are any.
    pub(super) fn with_incomplete(self, incomplete: &[String]) -> Self {
        if incomplete.is_empty() {
            return self;
        }
        self.with("quorate-incomplete", encoded_warning(&incomplete.join(" ")))
    }
}
