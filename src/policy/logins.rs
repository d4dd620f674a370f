//! Decides what a session may still do when its login has ended.

/// Says whether a client would still be admitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoginState {
    Valid,
    /// A change of running has ended it. If the user has made that change, it may still confirm it.
    EndedByCommit,
    Ended,
}

/// The open work that can delay the end of a session.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OpenWork {
    /// True if the client may still wait for the reply to a change.
    pub(crate) is_answering: bool,
    /// True if the session owns the pending confirmed commit.
    pub(crate) must_confirm: bool,
}

/// The result of the periodic check of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionVerdict {
    /// The session stays. Its subscriptions need their own check.
    Stays,
    CheckLater,
    Ends,
}

impl LoginState {
    /// Returns whether the login permits an operation. `None` stands for an operation of the
    /// device, or a relayed request.
    pub(crate) fn permits(
        self,
        operation: Option<&str>,
        owns_pending_commit: impl FnOnce() -> bool,
    ) -> bool {
        // A user must be able to finish the confirmed commit that has ended its login.
        let finishes_commit = matches!(operation, Some("commit" | "cancel-commit"));
        if self == Self::EndedByCommit && finishes_commit {
            return owns_pending_commit();
        }
        self == Self::Valid
    }

    /// Decides about a session with this login.
    pub(crate) fn verdict(self, work: OpenWork) -> SessionVerdict {
        if self == Self::Valid {
            return SessionVerdict::Stays;
        }
        // The client must get the reply to the request that has ended its login.
        if work.is_answering {
            return SessionVerdict::CheckLater;
        }
        // The end of the session would undo its confirmed commit.
        if self == Self::EndedByCommit && work.must_confirm {
            return SessionVerdict::Stays;
        }
        SessionVerdict::Ends
    }
}

/// Returns whether an operation only releases what a client holds. That needs no valid login.
pub(crate) fn is_release(operation: &str) -> bool {
    matches!(operation, "close-session" | "unlock")
}

#[cfg(test)]
mod tests {
    use super::LoginState::{Ended, EndedByCommit, Valid};
    use super::OpenWork;
    use super::SessionVerdict::{CheckLater, Ends, Stays};

    #[test]
    fn an_ended_login_can_only_finish_its_own_commit() {
        for row @ (state, operation, is_owner, is_permitted) in [
            (Valid, None, false, true),
            (Valid, Some("commit"), false, true),
            (EndedByCommit, Some("commit"), true, true),
            (EndedByCommit, Some("cancel-commit"), true, true),
            (EndedByCommit, Some("commit"), false, false),
            (EndedByCommit, Some("edit-config"), true, false),
            (EndedByCommit, None, true, false),
            (Ended, Some("commit"), true, false),
        ] {
            assert_eq!(state.permits(operation, || is_owner), is_permitted, "{row:?}");
        }
    }

    #[test]
    fn a_session_outlives_its_login_only_for_open_work() {
        for row @ (state, is_answering, must_confirm, verdict) in [
            (Valid, true, false, Stays),
            (Ended, true, false, CheckLater),
            (Ended, false, true, Ends),
            (EndedByCommit, false, true, Stays),
            (EndedByCommit, false, false, Ends),
        ] {
            assert_eq!(state.verdict(OpenWork { is_answering, must_confirm }), verdict, "{row:?}");
        }
    }
}
