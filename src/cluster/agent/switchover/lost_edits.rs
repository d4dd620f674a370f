//! Keeps a commit from answering ok for edits that a switch to new models has discarded.

use crate::agent::fault;
use quorate_model::management::error::RequestError;

/// The edits that one candidate has lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::agent) enum LostEdits {
    #[default]
    None,
    /// No client knows of the loss. Further edits may be only the rest of a change.
    Unnoticed,
    /// A client knows that the candidate was emptied, so its next edit begins a whole change.
    Noticed,
}

impl LostEdits {
    /// Checks that the candidate may be committed.
    ///
    /// # Errors
    /// It lacks edits that were answered with ok.
    pub(in crate::agent) fn check_commit(&mut self) -> Result<(), RequestError> {
        if *self == Self::None {
            return Ok(());
        }

        *self = Self::Noticed;
        let message = "the switch to new YANG modules has discarded changes in the candidate, so \
                       nothing was committed: send all edits again, or discard-changes";
        Err(fault::operation_failed(message).tagged("quorate:candidate-discarded"))
    }

    /// Handles a new lock, which is granted only for a candidate without changes (RFC 6241, 7.5).
    pub(in crate::agent) fn locked(&mut self) {
        if *self == Self::Unnoticed {
            *self = Self::Noticed;
        }
    }

    pub(in crate::agent) fn edited(&mut self) {
        if *self == Self::Noticed {
            *self = Self::None;
        }
    }

    pub(in crate::agent) fn forget(&mut self) {
        *self = Self::None;
    }
}
