//! Fails the confirmation of a commit that is rolled back already. To the agent, it is an empty commit.

use crate::service::ClientSession;
use crate::service::write::requests::{Accepted, NotAccepted};
use quorate_model::base::ids::Revision;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{
    Commit, Datastore, Request, RevisionName, TestOption, UrlRequest,
};

/// The last confirmed commit of a session of NETCONF, until the session has learned its end.
#[derive(Default)]
pub(crate) struct Confirmation(Option<OpenCommit>);

struct OpenCommit {
    /// The first revision that it has made.
    revision: Option<Revision>,
    /// True if another session can confirm it, or if the outcome of a confirmation is not known.
    may_be_confirmed: bool,
    /// True if the session has edited the candidate since, so that its next commit is a new change.
    has_edits: bool,
}

/// The meaning of a request for the confirmed commit of its session.
#[derive(Clone, Copy)]
pub(crate) enum ConfirmationStep {
    /// A `<commit>` with `<confirmed/>`.
    Begins {
        is_persistent: bool,
        has_id: bool,
    },
    /// Any other `<commit>`.
    Confirms {
        has_id: bool,
    },
    Edits,
    Discards,
    /// A cancellation, or another change of running.
    Ends,
    Other,
}

impl ConfirmationStep {
    pub(crate) fn from_request(request: &Request) -> Self {
        match request {
            Request::Commit(Commit { confirmed: Some(confirmed), persist_id }) => Self::Begins {
                is_persistent: confirmed.persist.is_some(),
                has_id: persist_id.is_some(),
            },
            Request::Commit(Commit { persist_id, .. }) => {
                Self::Confirms { has_id: persist_id.is_some() }
            }
            Request::EditConfig { test_option: TestOption::TestOnly, .. }
            | Request::Url(UrlRequest::Edit { test_option: TestOption::TestOnly, .. })
            | Request::Lock { .. }
            | Request::Unlock { .. } => Self::Other,
            Request::CancelCommit { .. } => Self::Ends,
            _ if request.changes_running() => Self::Ends,
            Request::DiscardChanges | Request::DeleteConfig { target: Datastore::Candidate } => {
                Self::Discards
            }
            _ if request.target() != Some(Datastore::Candidate) => Self::Other,
            _ if request.names(Datastore::Running) => Self::Discards,
            _ => Self::Edits,
        }
    }

    /// A request with a persist-id fails by itself if that commit has ended.
    fn is_commit_without_id(self) -> bool {
        matches!(self, Self::Begins { has_id: false, .. } | Self::Confirms { has_id: false })
    }
}

impl Confirmation {
    /// Checks a request before it is carried out.
    ///
    /// # Errors
    /// It would confirm or extend a commit that is rolled back. The next request is not refused.
    pub(crate) async fn check(
        &mut self,
        session: &ClientSession,
        step: ConfirmationStep,
    ) -> Result<(), RequestError> {
        let open = self.0.as_ref().filter(|open| step.is_commit_without_id() && !open.has_edits);
        if let Some(open) = open
            && Box::pin(open.is_rolled_back(session)).await
        {
            self.0 = None;
            let message = "the confirmed commit of this session was rolled back before this request, \
                           so running does not have its changes";
            return Err(RequestError::new(
                ErrorType::Application,
                ErrorTag::OperationFailed,
                message,
            )
            .tagged(AppTag::RolledBack));
        }
        Ok(())
    }

    /// Records the result of a request.
    ///
    /// # Errors
    /// As for `check`, if the rollback came while the request was on its way.
    pub(crate) async fn follow(
        &mut self,
        session: &ClientSession,
        step: ConfirmationStep,
        result: &Result<Accepted, NotAccepted>,
    ) -> Result<(), RequestError> {
        let accepted = match result {
            Ok(accepted) => accepted,
            Err(NotAccepted::Errors(errors)) => {
                return self.follow_errors(session, step, errors).await;
            }
            Err(NotAccepted::Unanswered) => return Ok(()),
        };

        match (step, &mut self.0) {
            (ConfirmationStep::Begins { is_persistent, .. }, earlier) => {
                let first =
                    earlier.take().filter(|_| accepted.confirms).and_then(|open| open.revision);
                let revision = first.or(accepted.revision);
                self.0 = Some(OpenCommit {
                    revision,
                    may_be_confirmed: is_persistent,
                    has_edits: false,
                });
            }
            (ConfirmationStep::Confirms { .. }, _) => {
                if !accepted.confirms && accepted.revision.is_none() {
                    self.check(session, step).await?;
                }
                self.0 = None;
            }
            (ConfirmationStep::Edits, Some(open)) => open.has_edits = true,
            (ConfirmationStep::Discards, Some(open)) if session.must_confirm() => {
                open.has_edits = false
            }
            (ConfirmationStep::Discards | ConfirmationStep::Ends, _) => self.0 = None,
            (ConfirmationStep::Edits | ConfirmationStep::Other, _) => {}
        }
        Ok(())
    }

    async fn follow_errors(
        &mut self,
        session: &ClientSession,
        step: ConfirmationStep,
        errors: &[RequestError],
    ) -> Result<(), RequestError> {
        let Some(open) = &mut self.0 else { return Ok(()) };
        let has = |tag| errors.iter().any(|error| error.is(tag));

        if has(AppTag::OutcomeUnknown) {
            open.may_be_confirmed |=
                !matches!(step, ConfirmationStep::Edits | ConfirmationStep::Discards);
        } else if has(AppTag::UnknownPersistId) && !session.must_confirm() {
            self.0 = None;
        } else {
            self.check(session, step).await?;
        }
        Ok(())
    }
}

impl OpenCommit {
    async fn is_rolled_back(&self, session: &ClientSession) -> bool {
        match self.revision {
            _ if session.must_confirm() => false,
            _ if !self.may_be_confirmed => true,
            Some(revision) => session.running_at(RevisionName::Undoing(revision.0)).await.is_ok(),
            None => false,
        }
    }
}
