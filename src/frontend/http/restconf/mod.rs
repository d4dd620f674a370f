//! Answers a request of RESTCONF by the kind of its resource.

pub(super) mod operations;
pub(super) mod preconditions;
pub(super) mod reads;
pub(super) mod streams;
pub(super) mod subscriptions;
pub(super) mod writes;

use super::exchange::{Exchange, header, reply_encoding};
use super::reply::{HttpReply, ReplyEvents};
use crate::service::read::reads::ReadOptions;
use hyper::Method;
use quorate_model::request::error::ErrorTag;
use quorate_model::state::compare;
use quorate_model::state::read::{Read, ReadOutput, SchemaFormat};
use quorate_protocols::restconf::ROOT;
use quorate_protocols::restconf::api::api_body;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::media::{Encoding, PATCH_TYPES};
use quorate_protocols::restconf::query::Query;
use quorate_protocols::restconf::uri::Resource;

/// The media ranges that include server-sent events.
const EVENT_STREAM_RANGES: [&str; 3] = ["text/event-stream", "text/*", "*/*"];

impl Exchange<'_> {
    /// Answers a request for the API resource, or for one below it.
    pub(super) async fn answer(&self) -> Result<HttpReply, HttpError> {
        let (result, is_stale) = self.session.watch_staleness(Box::pin(self.dispatch())).await;
        match result {
            Ok(reply) => Ok(reply.with_staleness(is_stale)),
            Err(error) => Err(HttpError { is_stale, ..error }),
        }
    }

    async fn dispatch(&self) -> Result<HttpReply, HttpError> {
        let server = self.session.service().server();
        let method = &self.head.method;
        let path = self.head.uri.path().strip_prefix(ROOT).unwrap_or_default();

        // A client can save running even if the agent has no startup, and so no such resource.
        if method == Method::PUT && Resource::is_startup(path) {
            return Box::pin(self.replace_startup()).await;
        }

        let resource = Resource::parse(server, path)?;
        let query = self.query()?;

        let methods = resource.methods(&server.schema);
        if !methods.split(", ").any(|allowed| allowed == method.as_str()) {
            let message = format!("the methods of this resource are {methods}");
            let error = HttpError::new(ErrorTag::OperationNotSupported, message).with_status(405);
            return Ok(
                HttpReply::from_error(&server.schema, self.head, &error).with("allow", methods)
            );
        }
        if method == Method::OPTIONS {
            query.finish()?;
            let patch_types = methods.contains("PATCH").then_some(PATCH_TYPES);
            let reply = HttpReply::empty(200).with("allow", methods);
            return Ok(reply.with_some("accept-patch", patch_types));
        }

        // The large futures are boxed, so that a request takes only the memory of its own kind.
        match resource {
            Resource::Data(data) if method.is_safe() => Box::pin(self.read(data, query)).await,
            Resource::Data(data) => Box::pin(self.write(data, query)).await,
            Resource::Operation { instance, operation } => {
                if *server.schema.module_of(operation).name == *compare::MODULE {
                    Box::pin(self.compare(operation, query)).await
                } else {
                    Box::pin(self.invoke(instance, operation, query)).await
                }
            }
            Resource::Module(name) => Box::pin(self.module(&name, query)).await,
            Resource::Stream { name, encoding } => self.event_stream(name, encoding, query),
            Resource::Subscription(name) => {
                query.finish()?;
                self.subscription(&name)
            }
            Resource::Description(node) => self.description(node, query).await,
            Resource::Excluded(parent) => Box::pin(self.excluded(parent, query)).await,
            Resource::Draft(path) => Box::pin(self.read_draft(path, query)).await,
            Resource::Changes => Box::pin(self.changes(query)).await,
            Resource::Countdown(family) => Box::pin(self.end_countdown(family, query)).await,
            Resource::Permissions(path) => Box::pin(self.permissions(path, query)).await,
            Resource::Load => Box::pin(self.load(query)).await,
            Resource::Api | Resource::LibraryVersion | Resource::Operations => {
                let encoding = reply_encoding(self.head)?;
                let body = api_body(&server.schema, encoding, &resource, query)?;
                Ok(HttpReply::data(200, encoding, body))
            }
        }
    }

    fn event_stream(
        &self,
        name: String,
        encoding: Encoding,
        query: Query,
    ) -> Result<HttpReply, HttpError> {
        let server = self.session.service().server();
        if let Err(unknown) = server.streams().events(&server.schema, &name) {
            return Err(HttpError::not_found(unknown.message));
        }

        if let Some(accept) = header(self.head, "accept")
            && !EVENT_STREAM_RANGES.iter().any(|range| accept.contains(range))
        {
            return Err(HttpError::invalid("accept text/event-stream").with_status(406));
        }

        let request = Box::new(query.subscription(&server.schema, name)?);
        Ok(HttpReply::event_stream(Some(ReplyEvents::Stream { request, encoding })))
    }

    /// Returns the text of a YANG module (RFC 8040, 3.7).
    async fn module(&self, name: &str, query: Query) -> Result<HttpReply, HttpError> {
        query.finish()?;

        let (identifier, version) = match name.split_once('@') {
            Some((module, revision)) => (module.to_owned(), Some(revision.to_owned())),
            None => (name.to_owned(), None),
        };
        let read = Read::GetSchema { identifier, version, format: SchemaFormat::Yang };

        match self.session.read(read, ReadOptions::default()).await.map(|answer| answer.output) {
            Ok(ReadOutput::Schema(text)) => Ok(HttpReply::text("application/yang", &*text)),
            Ok(_) => unreachable!("this read returns a text"),
            Err(error) if error.tag == ErrorTag::InvalidValue => {
                Err(HttpError::not_found(error.message))
            }
            Err(error) => Err(error.into()),
        }
    }
}
