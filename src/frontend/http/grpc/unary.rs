//! Capabilities, Get and Set of gNMI.

mod get;

use super::GnmiCall;
use crate::base::limits::{PRIVATE_CANDIDATE_BYTES_MAX, SHORT_MESSAGE_BYTES};
use crate::gnmi::capabilities::capabilities;
use crate::gnmi::quoted_keys::QuotedKey;
use crate::gnmi::set::{BatchStart, SetPlan, SetStep};
use crate::gnmi::status::status_of;
use crate::management::error::{ErrorTag, RequestError};
use crate::management::request::{Request, Transaction};
use crate::runtime::clock;
use crate::service::write::candidate::PrivateCandidate;
use crate::service::write::commit::Save;
use crate::service::write::requests::RequestOptions;
use crate::service::write::resources::for_writer;
use bytes::Bytes;
use prost::Message;
use std::sync::Arc;
use tonic::{Code, Status};

impl GnmiCall {
    pub(super) async fn capabilities(&self) -> Vec<u8> {
        let schema = Arc::clone(self.session.schema());
        self.session.work(move || capabilities(&schema).encode_to_vec()).await
    }

    /// Refuses keys that are quoted by mistake, as far as the data that the user may read show it.
    pub(super) async fn check_quotes(&self, keys: Vec<QuotedKey>) -> Result<(), Status> {
        for key in keys {
            match self.sample(&key.query).await {
                Ok(data) => key.check(self.session.schema(), &data.after)?,
                Err(status) if status.code() == Code::PermissionDenied => break,
                Err(status) => return Err(status),
            }
            tokio::task::consume_budget().await;
        }
        Ok(())
    }

    pub(super) async fn set(&self, request: Bytes) -> Result<Vec<u8>, Status> {
        let (session, schema) = (&self.session, Arc::clone(self.session.schema()));
        let is_short = request.len() <= SHORT_MESSAGE_BYTES
            && memchr::memmem::find(&request, b"...").is_none();
        let plan =
            Arc::new(self.parse_set(is_short, move || SetPlan::parse(&schema, request)).await?);
        for target in &plan.long_targets {
            session.may_send_edit(target).await.map_err(|error| self.status(error))?;
        }

        let mut attempts = session.attempts();
        loop {
            attempts.begin().await.map_err(|error| self.status(error))?;
            match self.commit(&plan, is_short).await {
                Err(status) if status.code() == Code::Aborted => {}
                Err(status) if status.code() == Code::PermissionDenied && is_short => {
                    let changed = Box::pin(self.set_own_password(&plan)).await.ok_or(status)?;
                    break changed.map_err(|error| self.status(error))?;
                }
                result => break result?,
            }
        }
        Ok(plan.response(clock::event_time()))
    }

    /// Returns `None` unless the Set does nothing but change the password of its user.
    async fn set_own_password(&self, plan: &SetPlan) -> Option<Result<(), RequestError>> {
        let batch = plan.batch(self.session.schema(), BatchStart::default()).ok()?;
        match batch.steps.as_slice() {
            [SetStep::Edit(edit)] if batch.next.is_none() && plan.commit == Default::default() => {
                self.session.edit_own_password(edit).await
            }
            _ => None,
        }
    }

    async fn parse_set<T: Send + 'static>(
        &self,
        is_short: bool,
        parse: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        if is_short { parse() } else { self.session.parse(parse, self.memory.reservation()).await }
    }

    async fn commit(&self, plan: &Arc<SetPlan>, is_short: bool) -> Result<(), Status> {
        let session = &self.session;
        let cluster = session.check("commit").await.map_err(|it| self.status(for_writer(it)))?;
        match (&cluster.confirmed, &plan.commit.persist_id) {
            (Some(_), None) => {
                session.note_refusal("commit", ErrorTag::InUse);
                return Err(Status::failed_precondition(
                    "a confirmed commit is pending: confirm it, cancel it, or wait for its rollback",
                ));
            }
            (None, Some(_)) => {
                session.note_refusal("commit", ErrorTag::InvalidValue);
                return Err(Status::failed_precondition(
                    "no confirmed commit is pending: it may have been rolled back",
                ));
            }
            _ => {}
        }
        let request = Box::pin(self.request_for(plan, is_short)).await?;
        let options = RequestOptions {
            memory: Some(self.memory.reservation()),
            ..RequestOptions::new(Save::Yes)
        };
        session
            .request(request, options)
            .await
            .map_err(|it| status_of(session.schema(), &it.into_errors()))?;
        Ok(())
    }

    async fn request_for(&self, plan: &Arc<SetPlan>, is_short: bool) -> Result<Request, Status> {
        if plan.cancels {
            return Ok(Request::CancelCommit { persist_id: plan.commit.persist_id.clone() });
        }
        let mut candidate = self.session.candidate(PRIVATE_CANDIDATE_BYTES_MAX);
        let refusal = |error: RequestError| {
            self.session.note_refusal("commit", error.tag);
            self.status(for_writer(error))
        };
        let mut next = Some(BatchStart::default());
        while let Some(start) = next {
            let plan = Arc::clone(plan);
            let schema = Arc::clone(self.session.schema());
            let batch = self.parse_set(is_short, move || plan.batch(&schema, start)).await?;

            self.check_quotes(batch.quoted_keys).await?;
            self.change(&mut candidate, batch.steps).await.map_err(refusal)?;
            next = batch.next;
        }

        let transaction =
            Transaction { commit: Some(plan.commit.clone()), ..Transaction::default() };
        candidate.request_for(transaction).await.map_err(refusal)
    }

    async fn change(
        &self,
        candidate: &mut PrivateCandidate<'_>,
        steps: Vec<SetStep>,
    ) -> Result<(), RequestError> {
        for step in steps {
            match step {
                SetStep::Edit(edit) => candidate.change(vec![edit]).await?,
                SetStep::Removal(edit) => candidate
                    .change(vec![edit])
                    .await
                    .or_else(|it| if it.tag == ErrorTag::DataMissing { Ok(()) } else { Err(it) })?,
                SetStep::RemovalOfMatches(path) => {
                    let (schema, tree) =
                        (Arc::clone(self.session.schema()), candidate.read().await?);
                    candidate
                        .change(self.session.work(move || path.removals(&schema, &tree)).await)
                        .await?;
                }
                SetStep::Everything(edit) => candidate.replace(edit).await?,
            }
            tokio::task::consume_budget().await;
        }
        Ok(())
    }
}
