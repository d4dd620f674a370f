//! The repetition of a commit after a conflict, for clients that have no candidate to update.

use crate::limits::EDIT_ATTEMPTS_MAX;
use crate::service::write::conflict;
use crate::service::write::resources::for_writer;
use crate::service::{ClientSession, SessionService};
use quorate_model::request::error::RequestError;
use quorate_model::state::read::Consistency;
use quorate_model::state::view::View;
use std::sync::Arc;

/// The attempts to make one commit. The caller prepares its edits anew for each.
pub(crate) struct CommitAttempts<'a> {
    service: &'a SessionService,
    begun: usize,
}

impl ClientSession {
    /// Returns the attempts for a new commit.
    pub(crate) fn attempts(&self) -> CommitAttempts<'_> {
        CommitAttempts { service: &self.service, begun: 0 }
    }
}

impl CommitAttempts<'_> {
    /// Begins the next attempt. After a conflict, it waits until this member has all commits so
    /// far.
    ///
    /// # Errors
    /// The attempts are used up, or this member has no contact with a majority.
    #[cfg(feature = "gnmi")]
    pub(crate) async fn begin(&mut self) -> Result<(), RequestError> {
        self.next_view().await.map(drop)
    }

    /// Begins the next attempt, and returns the data on which it is made.
    pub(super) async fn next_view(&mut self) -> Result<Arc<View>, RequestError> {
        if self.begun == EDIT_ATTEMPTS_MAX {
            return Err(conflict("others keep changing the same data: try again"));
        }
        self.begun += 1;

        let consistency =
            if self.is_first() { Consistency::Leased } else { Consistency::Linearizable };
        self.service.newest(Some(consistency)).await.map_err(for_writer)
    }

    /// Returns whether the current attempt is the first one.
    pub(super) fn is_first(&self) -> bool {
        self.begun == 1
    }
}
