//! Answers a request of RESTCONF by the kind of its resource.

use super::exchange::{Exchange, HttpReply, ReplyEvents, header, reply_encoding};
use crate::management::call::Call;
use crate::management::compare;
use crate::management::error::ErrorTag;
use crate::management::input::decoded::Invocation;
use crate::management::read::{Read, ReadOutput, SchemaFormat};
use crate::management::request::{ClusterRequest, Request};
use crate::restconf::ROOT;
use crate::restconf::compare::{comparison, json_output, xml_output};
use crate::restconf::describe::{describe, search};
use crate::restconf::fault::HttpFault;
use crate::restconf::media::{Encoding, PATCH_TYPES};
use crate::restconf::operation::{invocation, own_output, status_without_output};
use crate::restconf::print::{BodyPieces, ShownData, api};
use crate::restconf::query::Query;
use crate::restconf::uri::Resource;
use crate::service::publisher::dynamic::own_operation;
use crate::service::read::reads::ReadOptions;
use crate::service::write::requests::{Accepted, NotAccepted};
use crate::yang::path::InstancePath;
use crate::yang::schema::NodeId;
use crate::yang::tree::Container;
use hyper::Method;
use std::sync::Arc;

impl Exchange<'_> {
    /// Answers a request for the API resource, or for one below it.
    pub(super) async fn answer(&self) -> Result<HttpReply, HttpFault> {
        let (server, method) = (self.session.service().server(), &self.head.method);
        let path = self.head.uri.path().strip_prefix(ROOT).unwrap_or_default();
        if method == Method::PUT && Resource::is_startup(path) {
            return Box::pin(self.replace_startup()).await;
        }

        let resource = Resource::parse(server, path)?;
        let (mut query, methods) = (
            Query::parse(self.head.uri.query().unwrap_or_default())?,
            resource.methods(&server.schema),
        );
        if !methods.split(", ").any(|it| it == method.as_str()) {
            let fault = HttpFault::new(
                ErrorTag::OperationNotSupported,
                format!("the methods of this resource are {methods}"),
            );
            return Ok(HttpReply::fault(&server.schema, self.head, &fault.with_status(405))
                .with("allow", methods));
        }
        match resource {
            _ if method == Method::OPTIONS => query.finish().map(|()| {
                HttpReply::empty(200)
                    .with("allow", methods)
                    .with_some("accept-patch", methods.contains("PATCH").then_some(PATCH_TYPES))
            }),
            Resource::Data(data) if method.is_safe() => Box::pin(self.read(data, query)).await,
            Resource::Data(data) => Box::pin(self.write(data, query)).await,
            Resource::Operation(_, rpc)
                if *server.schema.module_of(rpc).name == *compare::MODULE =>
            {
                Box::pin(self.compare(rpc, query)).await
            }
            Resource::Operation(instance, operation) => {
                Box::pin(self.invoke(instance, operation, query)).await
            }
            Resource::Module(name) => Box::pin(self.module(&name, query)).await,
            Resource::Stream(name, encoding) => self.event_stream(name, encoding, query),
            Resource::Subscription(name) => query.finish().and_then(|()| self.subscription(&name)),
            Resource::Description(node) => {
                let (schema, words) = (Arc::clone(&server.schema), query.text("search"));
                query.finish()?;
                let facts = move || {
                    words
                        .map_or_else(|| describe(&schema, node), |it| search(&schema, &it))
                        .to_string()
                };
                Ok(HttpReply::text("application/json", self.session.work(facts).await))
            }
            Resource::Api | Resource::LibraryVersion | Resource::Operations => {
                let encoding = reply_encoding(self.head)?;
                Ok(HttpReply::data(200, encoding, api(&server.schema, encoding, &resource, query)?))
            }
        }
    }

    fn event_stream(
        &self,
        name: String,
        encoding: Encoding,
        query: Query,
    ) -> Result<HttpReply, HttpFault> {
        let server = self.session.service().server();
        server
            .streams()
            .events(&server.schema, &name)
            .map_err(|error| HttpFault::not_found(error.message))?;
        if header(self.head, "accept").is_some_and(|it| {
            !["text/event-stream", "text/*", "*/*"].iter().any(|own| it.contains(own))
        }) {
            return Err(HttpFault::invalid("accept text/event-stream").with_status(406));
        }
        let events =
            Some(ReplyEvents::Stream(query.subscription(&server.schema, name)?.into(), encoding));
        Ok(HttpReply { events, ..HttpReply::text("text/event-stream", "") }
            .with("x-accel-buffering", "no"))
    }

    async fn compare(&self, rpc: NodeId, query: Query) -> Result<HttpReply, HttpFault> {
        query.finish()?;
        let encoding = reply_encoding(self.head)?;
        let server = Arc::clone(self.session.service().server());
        let compare = self.parse(move |body| comparison(&server, rpc, body)).await?;
        let (sides, incomplete) = self.session.compared(&compare, None).await?;

        let schema = Arc::clone(self.session.schema());
        let print = move || match encoding {
            Encoding::Json => json_output(&schema, &compare, &sides),
            Encoding::Xml => xml_output(&schema, &compare, &sides),
        };
        let reply = HttpReply::data(200, encoding, self.session.work(print).await?);
        Ok(reply.with_some(
            "quorate-incomplete",
            (!incomplete.is_empty()).then(|| incomplete.join(" ")),
        ))
    }

    async fn module(&self, name: &str, query: Query) -> Result<HttpReply, HttpFault> {
        query.finish()?;
        let (identifier, version) = name
            .split_once('@')
            .map_or((name, None), |(name, revision)| (name, Some(revision.to_owned())));
        let read = Read::GetSchema {
            identifier: identifier.to_owned(),
            version,
            format: SchemaFormat::Yang,
        };
        match self.session.read(read, ReadOptions::default()).await.map(|it| it.output) {
            Ok(ReadOutput::Schema(text)) => Ok(HttpReply::text("application/yang", &*text)),
            Ok(_) => unreachable!("this read returns a text"),
            Err(error) if error.tag == ErrorTag::InvalidValue => {
                Err(HttpFault::not_found(error.message))
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn invoke(
        &self,
        instance: InstancePath,
        operation: NodeId,
        mut query: Query,
    ) -> Result<HttpReply, HttpFault> {
        let (session, encoding) = (self.session, reply_encoding(self.head)?);
        let (server, member) = (
            Arc::clone(session.service().server()),
            query.text("member").filter(|it| !session.is_on_member(it)),
        );
        query.finish()?;
        let (content, accepted) = match (
            self.parse(move |body| invocation(&server, instance, operation, body)).await?,
            member,
        ) {
            (Invocation::Call(call), Some(member))
                if own_operation(session.schema(), &call).is_none() =>
            {
                return self.relay(&member).await;
            }
            (Invocation::Cluster(request @ ClusterRequest::Rollback { .. }), member) => {
                self.cluster(operation, request, member).await?
            }
            (_, Some(_)) => {
                return Err(HttpFault::invalid(
                    "members pass on only the operations of the device",
                ));
            }
            (Invocation::Call(call), None) => (self.call(call).await?, Accepted::default()),
            (Invocation::Request(request), None) => {
                (Container::default(), Box::pin(self.control(request)).await?)
            }
            (Invocation::Cluster(request), None) => self.cluster(operation, request, None).await?,
        };
        if content.is_empty() {
            return Ok(HttpReply::empty(status_without_output(session.schema(), operation))
                .after(accepted));
        }
        let output = BodyPieces::wrapped(
            session.schema(),
            encoding,
            Some(operation),
            ShownData { content, ..ShownData::default() },
        );
        Ok(HttpReply::data(200, encoding, output).after(accepted))
    }

    /// Carries out an operation of the module `quorate-cluster`, in the view of `member`.
    async fn cluster(
        &self,
        operation: NodeId,
        request: ClusterRequest,
        member: Option<String>,
    ) -> Result<(Container, Accepted), HttpFault> {
        let mut options = self.options().await?;
        options.scope.member = member.map(Into::into);
        let accepted =
            self.session.cluster(request, options).await.map_err(NotAccepted::into_errors)?;

        let values = accepted.output.as_deref().unwrap_or_default();
        Ok((own_output(self.session.schema(), operation, values)?, accepted))
    }

    /// Asks an application. The action of a missing node is a missing resource.
    async fn call(&self, call: Call) -> Result<Container, HttpFault> {
        if let Some(operation) = own_operation(self.session.schema(), &call) {
            return self.operate(operation, call).await;
        }
        let instance = Some(call.instance.clone());
        let fault = match self.session.call(call).await {
            Ok(output) => return Ok(output),
            Err(errors) => HttpFault::from(errors),
        };
        Err(match fault.errors.as_slice() {
            [only] if only.tag == ErrorTag::DataMissing && only.path == instance => {
                HttpFault::not_found(&only.message)
            }
            _ => fault,
        })
    }

    /// Carries out an operation of the module `ietf-netconf`.
    pub(super) async fn control(&self, mut request: Request) -> Result<Accepted, HttpFault> {
        if let Request::Transact(transaction) = request {
            request = self.session.candidate(0).request_for(*transaction).await?;
        }
        let accepted = self
            .session
            .request(request, self.options().await?)
            .await
            .map_err(NotAccepted::into_errors)?;
        Ok(accepted)
    }
}
