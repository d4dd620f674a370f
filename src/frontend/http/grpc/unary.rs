//! Capabilities, Get and Set of gNMI.

mod get;

use super::GnmiCall;
use crate::limits::PRIVATE_CANDIDATE_BYTES_MAX;
use crate::policy::incoming::Incoming;
use crate::policy::startup::Save;
use crate::runtime::{clock, lock};
use crate::service::write::candidate::PrivateCandidate;
use crate::service::write::requests::Accepted;
use crate::service::write::requests::RequestOptions;
use crate::service::write::resources::for_writer;
use bytes::Bytes;
use prost::Message;
use quorate_model::base::limits::SHORT_MESSAGE_BYTES;
use quorate_model::request::edit::editing::edit_of;
use quorate_model::request::edit::leaf_runs::run_length;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::request::operations::{Commit, Request, Transaction};
use quorate_protocols::gnmi::capabilities::capabilities;
use quorate_protocols::gnmi::quoted_keys::QuotedKey;
use quorate_protocols::gnmi::set::{BatchStart, SetPlan, SetStep};
use quorate_protocols::gnmi::status::status_of;
use std::sync::Arc;
use tonic::{Code, Status};

/// The cost of parsing a Set, which decides on the thread for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SetSize {
    Short,
    Long,
}

impl SetSize {
    fn from_request(request: &[u8]) -> Self {
        // With the wildcard `...`, a few bytes can match much of the schema.
        let is_short =
            request.len() <= SHORT_MESSAGE_BYTES && memchr::memmem::find(request, b"...").is_none();
        if is_short { Self::Short } else { Self::Long }
    }
}

impl GnmiCall {
    /// Returns the response to Capabilities.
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

    /// Commits a Set, and returns its response.
    pub(super) async fn set(&self, request: Bytes) -> Result<Vec<u8>, Status> {
        let schema = Arc::clone(self.session.schema());
        let size = SetSize::from_request(&request);
        let plan = Arc::new(self.parse_set(size, move || SetPlan::parse(&schema, request)).await?);

        for target in &plan.long_targets {
            self.session.may_send_edit(target).await.map_err(|error| self.status(error))?;
        }

        let mut attempts = self.session.attempts();
        let accepted = loop {
            attempts.begin().await.map_err(|error| self.status(error))?;
            match self.commit(&plan, size).await {
                Ok(accepted) => break accepted,
                // After a conflict with another commit, the Set is repeated on the new data.
                Err(status) if status.code() == Code::Aborted => {}
                // A user without the right to write may still be allowed to change their password.
                Err(status)
                    if status.code() == Code::PermissionDenied && size == SetSize::Short =>
                {
                    match Box::pin(self.set_own_password(&plan)).await {
                        Some(Ok(())) => break Accepted::default(),
                        Some(Err(error)) => return Err(self.status(error)),
                        None => return Err(status),
                    }
                }
                Err(status) => return Err(status),
            }
        };

        *lock(&self.warnings) = accepted.warning_fields();
        Ok(plan.response(clock::event_time(), accepted.warning()))
    }

    /// Returns `None` unless the Set does nothing but change the password of its user.
    async fn set_own_password(&self, plan: &SetPlan) -> Option<Result<(), RequestError>> {
        let batch = plan.batch(self.session.schema(), BatchStart::default()).ok()?;
        match batch.steps.as_slice() {
            [SetStep::Edit(edit)] if batch.next.is_none() && plan.commit == Commit::default() => {
                self.session.edit_own_password(edit).await
            }
            _ => None,
        }
    }

    async fn parse_set<T: Send + 'static>(
        &self,
        size: SetSize,
        parse: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match size {
            SetSize::Short => parse(),
            SetSize::Long => self.session.parse(parse, self.memory.reservation()).await,
        }
    }

    /// Makes one attempt to commit a Set.
    async fn commit(&self, plan: &Arc<SetPlan>, size: SetSize) -> Result<Accepted, Status> {
        let session = &self.session;
        let cluster =
            session.check("commit").await.map_err(|error| self.status(for_writer(error)))?;

        let is_pending = cluster.confirmed.is_some();
        let names_pending = plan.commit.persist_id.is_some();
        if is_pending && !names_pending {
            session.log_refusal("commit", ErrorTag::InUse);
            let seconds = cluster.confirmed.as_ref().and_then(|pending| pending.remaining_s);
            let time = seconds.map(|seconds| format!(" in {seconds} s")).unwrap_or_default();
            return Err(Status::failed_precondition(format!(
                "a confirmed commit is pending: confirm it, cancel it, or wait for its rollback{time}"
            )));
        }
        if names_pending && !is_pending {
            session.log_refusal("commit", ErrorTag::InvalidValue);
            return Err(Status::failed_precondition(
                "no confirmed commit is pending: it may have been rolled back",
            ));
        }

        let request = Box::pin(self.request_for(plan, size)).await?;
        let options = RequestOptions {
            memory: Some(self.memory.reservation()),
            ..RequestOptions::new(Save::Yes)
        };
        match session.request(Incoming::unmarked(request), options).await {
            Ok(accepted) => Ok(accepted),
            Err(refusal) => Err(status_of(session.schema(), &refusal.into_errors())),
        }
    }

    /// Makes the changes of a Set in a private candidate, and returns the request that commits it.
    async fn request_for(&self, plan: &Arc<SetPlan>, size: SetSize) -> Result<Request, Status> {
        if plan.cancels {
            return Ok(Request::CancelCommit { persist_id: plan.commit.persist_id.clone() });
        }

        let mut candidate = self.session.candidate(PRIVATE_CANDIDATE_BYTES_MAX);
        let refusal = |error: RequestError| {
            self.session.log_refusal("commit", error.tag);
            self.status(for_writer(error))
        };

        // A long Set is parsed in batches, so that its edits are never all in memory.
        let mut next = Some(BatchStart::default());
        while let Some(start) = next {
            let plan = Arc::clone(plan);
            let schema = Arc::clone(self.session.schema());
            let batch = self.parse_set(size, move || plan.batch(&schema, start)).await?;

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
        let schema = self.session.schema();
        let mut steps = steps.into_iter();
        while !steps.as_slice().is_empty() {
            let leafs = steps.as_slice().iter().map(|step| step.edit()?.merged_leaf(schema));
            let length = run_length(schema, leafs);
            let run = Vec::from_iter(steps.by_ref().take(length));
            if length > 1 {
                let edits = run.iter().filter_map(SetStep::edit).cloned().collect();
                if candidate.try_run(|schema, tree| edit_of(schema, tree, edits).ok()).await? {
                    continue;
                }
            }
            self.change_singly(candidate, run).await?;
        }
        Ok(())
    }

    async fn change_singly(
        &self,
        candidate: &mut PrivateCandidate<'_>,
        steps: Vec<SetStep>,
    ) -> Result<(), RequestError> {
        for step in steps {
            match step {
                SetStep::Edit(edit) => candidate.change(vec![edit]).await?,
                // In gNMI, the deletion of a missing path succeeds.
                SetStep::Removal(edit) => candidate.remove(edit).await.map(drop)?,
                SetStep::RemovalOfMatches(path) => {
                    let searched = path.searched_subtrees();
                    let find = move |schema: &_, tree: &_| path.removals(schema, tree);
                    candidate.remove_matches(searched, find).await?;
                }
                SetStep::Everything(edit, marks) => {
                    candidate.replace(Incoming::new(edit, marks)).await?;
                }
                SetStep::Origin(tops, edit, marks) => {
                    candidate.replace_tops(tops, Incoming::new(edit, marks)).await?;
                }
                SetStep::Marks(marks) => candidate.announce(marks)?,
            }

            // Short steps never wait, so many of them would keep other tasks from running.
            tokio::task::consume_budget().await;
        }
        Ok(())
    }
}
