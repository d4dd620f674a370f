//! Earlier revisions, and the changes between them.

use crate::limits::{MEMORY_OF_CHANGE, READ_COPY_FREE_BYTES};
use crate::runtime::computations::fair_queue::QueuePermit;
use crate::service::read::get_changes;
use crate::service::write::requests::first_error;
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::running::Running;
use quorate_model::request::access::operation_node;
use quorate_model::request::call::Call;
use quorate_model::request::edit::changes::{TreeChange, changes};
use quorate_model::request::edit::member_changes::differences_by_owner;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{Datastore, RevisionName};
use quorate_model::state::operational::cluster;
use quorate_model::state::read::Consistency;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::{Container, Tree};
use smol_str::SmolStr;
use std::sync::Arc;

/// The changes of one commit in the shared data, or in the node-local data of one member.
pub(crate) struct OwnedChanges {
    /// `None` for the shared data.
    pub(crate) member: Option<SmolStr>,
    pub(crate) changes: Vec<TreeChange>,
}

impl ClientSession {
    /// Waits for the right to compare or restore a revision, which lasts until the result is dropped.
    pub(in crate::service) async fn history_permit(&self) -> Result<QueuePermit, RequestError> {
        self.service.computations.history_permit(&self.user).await
    }

    /// Returns the data of all members at a revision. It checks no rights.
    pub(in crate::service) async fn running_at(
        &self,
        name: RevisionName,
    ) -> Result<(Revision, Running), RequestError> {
        let (revision, handle) =
            match self.service.agent.request(SessionEvent::EarlierRevision(name)).await {
                Some(Answer::EarlierRevision(revision, handle)) => (revision, handle),
                other => return Err(first_error(other)),
            };

        let compute = move |service: &SessionService, steps: &Steps<'_>| {
            handle.load(&service.server.schema, steps)
        };
        match self.compute(compute).await {
            Ok(running) => Ok((revision, running)),
            Err(why) => {
                Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, why))
            }
        }
    }

    /// Returns the data in memory that a text of this length most likely resembles: running, or the revision
    /// before a large deletion. It checks no rights.
    pub(in crate::service) async fn data_like_text(&self, length: usize) -> Tree {
        let view = self.service.agent.view();
        let replaced = usize::try_from(view.changed_bytes).unwrap_or(usize::MAX);

        if replaced > READ_COPY_FREE_BYTES.max(length / 4)
            && let Some(Answer::EarlierRevision(_, handle)) = self
                .service
                .agent
                .request(SessionEvent::EarlierRevision(RevisionName::Back(1)))
                .await
            && let Some(previous) = handle.in_memory()
        {
            return previous.view(&view.cluster.node_name);
        }
        view.running.clone()
    }

    /// Returns an earlier revision, if the user may see the history.
    pub(in crate::service) async fn earlier(
        &self,
        name: RevisionName,
    ) -> Result<(Revision, Running), RequestError> {
        let view = self.view_to_read(Some(Consistency::Leased)).await?.view;
        self.authorize_history(&view).await?;
        self.running_at(name).await
    }

    /// Returns the changes that made a revision, as far as the user may read them now.
    pub(crate) async fn changes_of(
        &self,
        revision: u64,
    ) -> Result<Vec<OwnedChanges>, RequestError> {
        let _permit = self.history_permit().await?;
        let (_, new) = self.earlier(RevisionName::Number(revision)).await?;
        let before = self.earlier(RevisionName::Number(revision.saturating_sub(1))).await;
        let (_, old) = before.map_err(|error| RequestError {
            message: format!("the revision before {revision} is needed, but {}", error.message),
            ..error
        })?;

        let view = self.service.agent.view();
        let access = self.authorize(&view, cluster::MODULE, get_changes::NAME).await?;

        let schema = Arc::clone(self.schema());
        let divide = move || differences_by_owner(&schema, &old, &new, &view.cluster.node_name);
        let mut parts = Vec::new();
        for difference in self.work(divide).await {
            // These trees count as a candidate, so that the readable tree of running stays cached.
            let before = self.readable(&access, Datastore::Candidate, difference.before).await?;
            let after = self.readable(&access, Datastore::Candidate, difference.after).await?;

            let schema = Arc::clone(self.schema());
            let changes = self.work(move || changes(&schema, &before, &after)).await?;
            self.count_copy(changes.len() * MEMORY_OF_CHANGE)?;
            if !changes.is_empty() {
                parts.push(OwnedChanges { member: difference.member, changes });
            }
        }
        Ok(parts)
    }

    /// Returns changes in the form of the output of `get-changes`, with that operation.
    pub(crate) async fn as_changes_output(
        &self,
        changes: Vec<TreeChange>,
    ) -> Result<(NodeId, Container), RequestError> {
        let schema = Arc::clone(self.schema());
        let operation = operation_node(&schema, cluster::MODULE, get_changes::NAME)
            .ok_or_else(|| RequestError::not_supported("the models lack get-changes"))?;

        let parts = vec![OwnedChanges { member: None, changes }];
        let output = self.work(move || get_changes::output(&schema, operation, parts)).await?;
        Ok((operation, output))
    }

    /// Answers the operation `get-changes`.
    pub(in crate::service) async fn get_changes(
        &self,
        call: Call,
    ) -> Result<Container, RequestError> {
        let revision = get_changes::revision(&call)?;
        let changes = self.changes_of(revision).await?;

        let schema = Arc::clone(&self.service.server.schema);
        self.work(move || get_changes::output(&schema, call.operation, changes)).await
    }
}
