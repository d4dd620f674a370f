//! Bugs that a test can plant, to show that the tests with model hardware find them.

/// A mistake in the decisions about applications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bug {
    /// Any later success ends the alarm of a failed commit.
    SuccessEndsAlarm,
    /// Deletions come after the other changes.
    DeletionsLast,
    /// A full sync counts as the proof of every deletion.
    DeletionsForgotten,
    /// A commit without an answer raises no alarm.
    HangUnnoticed,
    /// The start of a linked participant ends its failure, although only a repair can.
    StartEndsFailure,
    /// The reply to a change names the failure of another entry.
    FailureTaintsAll,
    /// The full sync does not mark the entries that the hardware has lost.
    LossUnmarked,
    /// A missed deletion is sent before its attempt is recorded.
    AttemptUnrecorded,
}

#[cfg(test)]
thread_local! {
    pub(super) static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub(super) fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

#[cfg(not(test))]
pub(super) fn is_planted(_: Bug) -> bool {
    false
}
