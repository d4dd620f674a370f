//! Earlier revisions, and the changes between them.

use super::SessionService;
use super::access::SessionAccess;
use super::as_user::first_error;
use crate::agent::event::{Answer, SessionEvent};
use crate::io::session::get_changes;
use crate::management::access::operation_denied;
use crate::management::call::Call;
use crate::management::changes::{TreeChange, changes};
use crate::management::error::RequestError;
use crate::management::operational::cluster;
use crate::management::read::Consistency;
use crate::management::request::{Datastore, RevisionName};
use crate::management::view::View;
use crate::yang::tree::{Container, Tree};
use std::sync::Arc;

impl SessionService {
    /// Returns an earlier revision, with its number. It can contain data that were deleted for a good
    /// reason, so only users who may return to it get it.
    pub(super) async fn earlier(
        &self,
        access: &mut SessionAccess<'_>,
        name: RevisionName,
    ) -> Result<(u64, Tree), RequestError> {
        let view = self.newest(Some(Consistency::Leased)).await?;
        let mut rights = access.begin(&view, cluster::MODULE, "rollback-to-revision").await;
        if !access.client().admin {
            rights = Err(operation_denied(None, "only administrators may use earlier revisions"));
        }
        rights.inspect_err(|error| access.note(std::slice::from_ref(error)))?;
        match self.agent.ask(SessionEvent::Earlier(name)).await {
            Some(Answer::Earlier(revision, tree)) => Ok((revision.0, tree)),
            other => Err(first_error(other)),
        }
    }

    /// Returns the changes that made a revision, as far as the user may read them now.
    pub(super) async fn changes_of(
        &self,
        access: &mut SessionAccess<'_>,
        revision: u64,
    ) -> Result<Vec<TreeChange>, RequestError> {
        let (_, mut new) = self.earlier(access, RevisionName::Number(revision)).await?;
        let before = self.earlier(access, RevisionName::Number(revision.saturating_sub(1))).await;
        let (_, mut old) = before.map_err(|error| RequestError {
            message: format!("the revision before {revision} is needed, but {}", error.message),
            ..error
        })?;
        let view = self.agent.view();
        let rights = access.begin(&view, cluster::MODULE, get_changes::NAME).await;
        if let Some(rights) =
            rights.inspect_err(|error| access.note(std::slice::from_ref(error)))?
        {
            for tree in [&mut old, &mut new] {
                let whole = View { candidate: Some(tree.clone()), ..View::clone(&view) };
                let shown =
                    access.readable(&whole, Arc::clone(&rights), Datastore::Candidate).await?;
                *tree = shown.candidate.clone().unwrap_or_default();
            }
        }
        let schema = Arc::clone(&self.server.schema);
        Ok(self.work(access.client(), move || changes(&schema, &old, &new)).await)
    }

    /// Answers the operation `get-changes`.
    pub(super) async fn get_changes(
        &self,
        access: &mut SessionAccess<'_>,
        call: Call,
    ) -> Result<Container, RequestError> {
        let changes = self.changes_of(access, get_changes::revision(&call)?).await?;
        let schema = Arc::clone(&self.server.schema);
        self.work(access.client(), move || get_changes::output(&schema, call.operation, changes))
            .await
    }
}
