//! Evaluates the edits that a client keeps until their commit. The agent keeps nothing of them, so any
//! member can answer the next request.

use super::candidate::{unedited, without_hidden_data};
use super::conflict;
use crate::limits::MEMORY_OF_CHANGE;
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use quorate_model::base::ids::Digest;
use quorate_model::base::limits::{FOOTPRINT_ROOTS_MAX, VALIDATION_STEPS_MAX};
use quorate_model::base::steps::Stopped;
use quorate_model::datastore::conditions::digest_at;
use quorate_model::request::access::BASE_MODULE;
use quorate_model::request::edit::changes::{TreeChange, changes};
use quorate_model::request::edit::draft::{Draft, DraftEdit};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{Datastore, ViewScope};
use quorate_model::state::read::Consistency;
use quorate_model::state::view::View;
use quorate_model::yang::tree::{KeyPath, Tree};
use std::sync::Arc;

/// The difference that a user has seen. A commit makes exactly this one, or fails.
pub(crate) struct ExpectedDifference {
    pub(crate) edits: Arc<[DraftEdit]>,
    pub(crate) matches: Arc<DifferenceCheck>,
}

/// Returns whether these changes are the expected ones.
pub(crate) type DifferenceCheck = dyn Fn(Vec<TreeChange>) -> bool + Send + Sync;

/// A draft with all data, of which a client gets only the readable part.
pub(crate) struct EvaluatedDraft<'a> {
    session: &'a ClientSession,
    access: Authorized,
    draft: Draft,
}

impl ExpectedDifference {
    /// Checks that the edits make this difference in `view`. Returns the digests by which the leader
    /// checks that they still do.
    pub(super) async fn check(
        &self,
        session: &ClientSession,
        view: &View,
        scope: &ViewScope,
    ) -> Result<Vec<(KeyPath, Digest)>, RequestError> {
        let evaluated =
            EvaluatedDraft::in_view(session, view, scope, Arc::clone(&self.edits)).await?;
        let changes = evaluated.changes().await?;

        let draft = evaluated.draft;
        let schema = Arc::clone(session.schema());
        let matches = Arc::clone(&self.matches);
        let check = move || {
            if draft.outcomes.iter().any(Result::is_err) || !matches(changes) {
                return Err(conflict("the edits no longer make the difference that you have seen"));
            }

            let mut subtrees = draft.dependencies(&schema);
            if subtrees.len() > FOOTPRINT_ROOTS_MAX {
                subtrees = [KeyPath::default()].into();
            }
            let with_digest = |path| {
                let digest = digest_at(&schema, draft.candidate.base(), &path);
                (path, digest)
            };
            Ok(subtrees.into_iter().map(with_digest).collect())
        };
        session.work(check).await
    }
}

impl<'a> EvaluatedDraft<'a> {
    /// Makes the edits in a private candidate with the newest revision.
    pub(crate) async fn new(
        session: &'a ClientSession,
        scope: &ViewScope,
        edits: Arc<[DraftEdit]>,
    ) -> Result<Self, RequestError> {
        let view = session.service.newest(Some(Consistency::Leased)).await?;
        Self::in_view(session, &view, scope, edits).await
    }

    async fn in_view(
        session: &'a ClientSession,
        view: &View,
        scope: &ViewScope,
        edits: Arc<[DraftEdit]>,
    ) -> Result<Self, RequestError> {
        session.authorize(view, BASE_MODULE, "get-config").await?;
        let access = session.authorize(view, BASE_MODULE, "edit-config").await?;
        let candidate = unedited(view, scope)?;

        let schema = Arc::clone(session.schema());
        let rights = access.rights().cloned();
        let evaluation = session.within(VALIDATION_STEPS_MAX, move |steps| {
            Draft::new(&schema, &candidate, &edits, rights.as_deref(), steps)
        });
        let draft = evaluation.await.map_err(too_costly)?;
        Ok(Self { session, access, draft })
    }

    /// Returns running after the commit, with the data that the user may not read.
    pub(crate) fn into_content(self) -> Tree {
        self.draft.committed
    }

    /// Returns the readable changes of the commit.
    pub(crate) async fn changes(&self) -> Result<Vec<TreeChange>, RequestError> {
        let sides = [self.draft.candidate.base(), &self.draft.committed];
        readable_changes(self.session, &self.access, sides).await
    }

    /// Returns for each edit the readable changes that it makes, or the reason why it fails.
    pub(crate) async fn effects(
        &self,
    ) -> Result<Vec<Result<Vec<TreeChange>, RequestError>>, RequestError> {
        let mut before = self.draft.candidate.base();
        let mut effects = Vec::new();
        for outcome in &self.draft.outcomes {
            match outcome {
                Ok(after) => {
                    let changes =
                        readable_changes(self.session, &self.access, [before, after]).await?;
                    effects.push(Ok(changes));
                    before = after;
                }
                Err(error) => effects.push(Err(without_hidden_data(error.clone(), &self.access))),
            }
        }
        Ok(effects)
    }
}

/// Returns the error for a preview whose `when` conditions take more steps than a commit may.
pub(super) fn too_costly(Stopped: Stopped) -> RequestError {
    let message = "the effect of these changes takes too long to compute: make fewer at once";
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
}

/// Returns the changes between the readable parts of two trees.
pub(super) async fn readable_changes(
    session: &ClientSession,
    access: &Authorized,
    [old, new]: [&Tree; 2],
) -> Result<Vec<TreeChange>, RequestError> {
    let old = session.readable(access, Datastore::Candidate, old.clone()).await?;
    let new = session.readable(access, Datastore::Candidate, new.clone()).await?;

    let schema = Arc::clone(session.schema());
    let changes = session.copy(move || changes(&schema, &old, &new)).await?;
    session.count_copy(changes.len() * MEMORY_OF_CHANGE)?;
    Ok(changes)
}
