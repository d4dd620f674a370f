//! POST to an operation or an action (RFC 8040, 4.4.2).

use crate::frontend::http::exchange::{Exchange, reply_encoding};
use crate::frontend::http::reply::HttpReply;
use crate::policy::incoming::Incoming;
use crate::service::publisher::dynamic::own_operation;
use crate::service::read::compare::ComparedData;
use crate::service::write::requests::{Accepted, NotAccepted};
use quorate_model::request::call::Call;
use quorate_model::request::error::ErrorTag;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::operations::{ClusterRequest, Request};
use quorate_model::state::input::decoded::Invocation;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::Container;
use quorate_protocols::restconf::compare::{comparison, json_output, xml_output};
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::media::Encoding;
use quorate_protocols::restconf::operation::{invocation, own_output, status_without_output};
use quorate_protocols::restconf::query::Query;
use quorate_protocols::restconf::reading::print::{BodyChunks, ReplyData};
use std::sync::Arc;

/// The result of an operation that has succeeded.
struct Invoked {
    output: Container,
    accepted: Accepted,
}

impl Exchange<'_> {
    /// Invokes an rpc, or an action of `instance`.
    pub(in crate::frontend::http) async fn invoke(
        &self,
        instance: InstancePath,
        operation: NodeId,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let schema = self.session.schema();
        let encoding = reply_encoding(self.head)?;
        let other_member = query.text("member").filter(|name| !self.session.is_on_member(name));
        query.finish()?;

        let server = Arc::clone(self.session.service().server());
        let parsed = self.parse(move |body| invocation(&server, instance, operation, body)).await?;

        let Invoked { output, accepted } = match (parsed, other_member) {
            (Invocation::Call(call), Some(member))
                if own_operation(self.session.service().server(), &call).is_none() =>
            {
                return self.relay(&member).await;
            }
            // A rollback is not passed on. Its `member` only selects the view.
            (Invocation::Cluster(request @ ClusterRequest::Rollback { .. }), member) => {
                self.cluster(operation, request, member).await?
            }
            (_, Some(_)) => {
                let message = "members pass on only the operations of the device";
                return Err(HttpError::invalid(message));
            }
            (Invocation::Call(call), None) => {
                let output = self.call(call).await?;
                Invoked { output, accepted: Accepted::default() }
            }
            (Invocation::Request(request), None) => {
                let accepted = Box::pin(self.control(request)).await?;
                Invoked { output: Container::default(), accepted }
            }
            (Invocation::Cluster(request), None) => self.cluster(operation, request, None).await?,
        };

        let reply = if output.is_empty() {
            HttpReply::empty(status_without_output(schema, operation))
        } else {
            let data = ReplyData { content: output, ..ReplyData::default() };
            let body = BodyChunks::wrapped(schema, encoding, Some(operation), data);
            HttpReply::data(200, encoding, body)
        };
        Ok(reply.with_commit(accepted))
    }

    /// Compares two datastores (RFC 9144).
    pub(in crate::frontend::http) async fn compare(
        &self,
        rpc: NodeId,
        query: Query,
    ) -> Result<HttpReply, HttpError> {
        query.finish()?;
        let encoding = reply_encoding(self.head)?;

        let server = Arc::clone(self.session.service().server());
        let compare = self.parse(move |body| comparison(&server, rpc, body)).await?;
        let ComparedData { sides, incomplete, is_stale } =
            self.session.compared(&compare, None).await?;

        let schema = Arc::clone(self.session.schema());
        let print = move || match encoding {
            Encoding::Json => json_output(&schema, &compare, &sides),
            Encoding::Xml => xml_output(&schema, &compare, &sides),
        };
        let body = self.session.copy(print).await?;
        self.session.count_copy(body.len())?;
        Ok(HttpReply::data(200, encoding, body)
            .with_incomplete(&incomplete)
            .with_staleness(is_stale))
    }

    /// Carries out an operation of the module `quorate-cluster`, in the view of `member`.
    async fn cluster(
        &self,
        operation: NodeId,
        request: ClusterRequest,
        member: Option<String>,
    ) -> Result<Invoked, HttpError> {
        let mut options = self.options().await?;
        options.scope.member = member.map(Into::into);
        let accepted =
            self.session.cluster(request, options).await.map_err(NotAccepted::into_errors)?;

        let values = accepted.output.as_deref().unwrap_or_default();
        let output = own_output(self.session.schema(), operation, values)?;
        Ok(Invoked { output, accepted })
    }

    /// Carries out an operation of the device, or one on a subscription.
    async fn call(&self, call: Call) -> Result<Container, HttpError> {
        if let Some(operation) = own_operation(self.session.service().server(), &call) {
            return self.operate(operation, call).await;
        }

        let instance = call.instance.clone();
        let error = match self.session.call(call).await {
            Ok(output) => return Ok(output),
            Err(errors) => HttpError::from(errors),
        };

        // The action of a missing node is a missing resource.
        if let [only] = error.errors.as_slice()
            && only.tag == ErrorTag::DataMissing
            && only.path == Some(instance)
        {
            return Err(HttpError::not_found(&only.message));
        }
        Err(error)
    }

    /// Carries out an operation of the module `ietf-netconf`.
    pub(in crate::frontend::http) async fn control(
        &self,
        mut request: Request,
    ) -> Result<Accepted, HttpError> {
        // A confirmation commits an empty private candidate, which needs no room for edits.
        if let Request::Transact(transaction) = request {
            request = self.session.candidate(0).request_for(*transaction).await?;
        }

        let options = self.options().await?;
        let request = Incoming::new(request, ExportMarks::from_request(&self.body));
        let accepted =
            self.session.request(request, options).await.map_err(NotAccepted::into_errors)?;
        Ok(accepted)
    }
}
