//! Earlier revisions, and the changes between them.

use super::ClientSession;
use super::requests::first_error;
use crate::agent::event::{Answer, SessionEvent};
use crate::management::call::Call;
use crate::management::changes::{TreeChange, changes};
use crate::management::error::RequestError;
use crate::management::operational::cluster;
use crate::management::read::Consistency;
use crate::management::request::{Datastore, RevisionName};
use crate::service::get_changes;
use crate::yang::tree::{Container, Tree};
use std::sync::Arc;

impl ClientSession {
    /// Returns an earlier revision, with its number.
    pub(super) async fn earlier(&self, name: RevisionName) -> Result<(u64, Tree), RequestError> {
        let view = self.service.newest(Some(Consistency::Leased)).await?;
        self.authorize_history(&view).await?;
        match self.service.agent.ask(SessionEvent::Earlier(name)).await {
            Some(Answer::Earlier(revision, tree)) => Ok((revision.0, tree)),
            other => Err(first_error(other)),
        }
    }

    /// Returns the changes that made a revision, as far as the user may read them now.
    pub(crate) async fn changes_of(&self, revision: u64) -> Result<Vec<TreeChange>, RequestError> {
        let (_, new) = self.earlier(RevisionName::Number(revision)).await?;
        let before = self.earlier(RevisionName::Number(revision.saturating_sub(1))).await;
        let (_, old) = before.map_err(|error| RequestError {
            message: format!("the revision before {revision} is needed, but {}", error.message),
            ..error
        })?;
        let view = self.service.agent.view();
        let access = self.authorize(&view, cluster::MODULE, get_changes::NAME).await?;
        let old = self.readable(&access, Datastore::Candidate, old).await?;
        let new = self.readable(&access, Datastore::Candidate, new).await?;
        let schema = Arc::clone(&self.service.server.schema);
        Ok(self.work(move || changes(&schema, &old, &new)).await)
    }

    /// Answers the operation `get-changes`.
    pub(super) async fn get_changes(&self, call: Call) -> Result<Container, RequestError> {
        let changes = self.changes_of(get_changes::revision(&call)?).await?;
        let schema = Arc::clone(&self.service.server.schema);
        self.work(move || get_changes::output(&schema, call.operation, changes)).await
    }
}
