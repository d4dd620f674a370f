//! Keeps a private candidate between two requests, while the agent may need its memory.

use super::PrivateCandidate;
use crate::limits::SMALL_CANDIDATE_BYTES;
use crate::runtime::memory;
use crate::service::retention::{Holder, Holding, Retained};
use quorate_model::base::ids::Revision;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};

/// Where the content of a private candidate is kept.
#[derive(Default)]
pub(super) enum Parking {
    /// It is in `PrivateCandidate::candidate`.
    #[default]
    InUse,
    Parked(Retained<Candidate>),
    /// The agent has dropped edits. Every request fails until the client discards the candidate, so that
    /// it cannot commit only the rest of a change.
    Lost,
}

/// The age of the base of a private candidate.
#[derive(Default)]
pub(super) struct BaseAge {
    /// `View::replaced_bytes` at the beginning of the last request.
    at_request: u64,
    /// The revision of the base, and that number when the candidate took it.
    at_base: (Revision, u64),
}

impl PrivateCandidate<'_> {
    /// Lets the agent count the old data in the candidate, and drop them if necessary. Call it before
    /// each wait for the client.
    pub(crate) fn park(&mut self) {
        if !matches!(self.parking, Parking::InUse) {
            return;
        }

        // Without edits, the next request takes a new base anyway.
        let candidate = std::mem::take(&mut self.candidate);
        if !candidate.footprint().is_empty() {
            self.parking = Parking::Parked(self.retain(candidate, self.bytes));
        }
    }

    /// Takes the content back for a request.
    ///
    /// # Errors
    /// The agent has dropped edits.
    pub(super) fn resume(&mut self) -> Result<(), RequestError> {
        self.age.at_request = self.session.service.agent.view().replaced_bytes;

        let content = match std::mem::take(&mut self.parking) {
            Parking::InUse => return Ok(()),
            Parking::Parked(retained) => retained.into_inner(),
            Parking::Lost => None,
        };
        let Some(candidate) = content else {
            self.lose_edits();
            return Err(discarded());
        };
        self.candidate = candidate;
        Ok(())
    }

    /// Drops all edits without the consent of the client.
    pub(super) fn lose_edits(&mut self) {
        self.discard();
        self.parking = Parking::Lost;
    }

    /// Returns the result of `read` for the content, wherever that is.
    pub(super) fn with_content<R>(&self, read: impl Fn(&Candidate) -> R) -> R {
        let parked = match &self.parking {
            Parking::Parked(retained) => retained.with(&read),
            Parking::InUse | Parking::Lost => None,
        };
        parked.unwrap_or_else(|| read(&self.candidate))
    }

    /// Hands a content over to the count of old revisions.
    pub(super) fn retain(
        &mut self,
        candidate: Candidate,
        edit_bytes: usize,
    ) -> Retained<Candidate> {
        if self.age.at_base.0 != candidate.base_revision() {
            self.age.at_base = (candidate.base_revision(), self.age.at_request);
        }

        let holding = Holding {
            holder: Holder::Candidate { edit_bytes },
            trees: vec![candidate.base().clone()],
            since: self.age.at_base.1,
            scope: self.scope.clone(),
        };
        self.session.service.retention.retain(candidate, holding)
    }

    /// Checks that so many bytes of edits fit, together with those of the other sessions.
    pub(super) fn check_share(&self, bytes: usize) -> Result<(), RequestError> {
        // Small changes and an undo must be possible whatever others keep.
        if bytes <= SMALL_CANDIDATE_BYTES.max(self.rollback_bytes).max(self.bytes)
            || self.session.service.retention.edit_bytes() + bytes <= memory::shares().candidate()
        {
            return Ok(());
        }

        let message = "the private candidates of this node have used up their memory: commit the \
                       changes in parts, try again later, or raise memory-mib";
        Err(RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
            .tagged(AppTag::MemoryFull))
    }
}

fn discarded() -> RequestError {
    let message = "running has changed so much that the changes in the private candidate were \
                   discarded to free memory: use `discard` in the CLI or <discard-changes>, and make all edits again";
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
        .tagged(AppTag::CandidateDiscarded)
}
