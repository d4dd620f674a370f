//! Describes the sessions whose changes are in the candidate, for the errors that other sessions get.

use super::Blocker;
use crate::base::ids::SessionId;
use crate::base::time::WallTime;
use crate::request::app_tag::{AppTag, ErrorClass};
use crate::request::error::{ErrorTag, RequestError};
use crate::state::alarms::duration;

/// The sessions that an error names.
const NAMED_EDITORS_MAX: usize = 3;

/// The changes in the candidate that nobody has committed yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CandidateChanges {
    /// The sessions that have made them, the earliest first. They may have ended.
    pub editors: Vec<Blocker>,
    /// The member whose node-local data they change, if any. No other member shows those.
    pub local_member: Option<String>,
    /// The time at which this was true.
    pub now: WallTime,
}

impl CandidateChanges {
    /// Returns the milliseconds since the first edit of a session.
    pub(crate) fn age_ms(&self, editor: &Blocker) -> Option<u64> {
        editor.since.map(|since| self.now.0.saturating_sub(since.0))
    }

    /// Returns the text for a lock that the changes prevent (RFC 6241, 7.5).
    pub fn lock_refusal(&self) -> String {
        let origin = (!self.editors.is_empty()).then(|| format!(" {}", self.origin()));
        format!(
            "candidate has changes{}: <commit> them, or remove them with <discard-changes>",
            origin.unwrap_or_default()
        )
    }

    /// Says in the error of a commit or a validation that the changes of others may have caused it.
    pub fn add_to(&self, error: &mut RequestError, session: SessionId) {
        let is_about_data = error.class() == ErrorClass::Refused
            && !matches!(error.tag, ErrorTag::InUse | ErrorTag::LockDenied)
            && !error.is(AppTag::CandidateDiscarded);
        if !is_about_data || self.editors.iter().all(|editor| editor.session == session) {
            return;
        }

        let has_remedy = error.is(AppTag::Conflict) || error.tag == ErrorTag::AccessDenied;
        error.message = format!(
            "{}. The candidate has changes {}{}",
            error.message.trim_end_matches('.'),
            self.origin(),
            if has_remedy { "" } else { ": <discard-changes> removes all its changes" }
        );
    }

    fn origin(&self) -> String {
        let describe = |editor: &Blocker| {
            let age = self.age_ms(editor).map(|ms| format!(", {} ago", duration(ms)));
            let without_time = Blocker { since: None, ..editor.clone() };
            format!("from {without_time}{}", age.unwrap_or_default())
        };
        let mut parts = Vec::from_iter(self.editors.iter().take(NAMED_EDITORS_MAX).map(describe));
        if self.editors.len() > NAMED_EDITORS_MAX {
            parts.push("from further sessions".to_owned());
        }

        let local = self.local_member.as_ref();
        let local = local.map(|member| format!(", with node-local data that only {member} shows"));
        parts.join(", and ") + &local.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::error::ErrorType;

    #[track_caller]
    fn check(tag: ErrorTag, session: u32, expected: &str) {
        let editor = Blocker {
            session: SessionId(7),
            user: "ann".to_owned(),
            member: "n1".to_owned(),
            since: Some(WallTime(1000)),
        };
        let changes =
            CandidateChanges { editors: vec![editor], local_member: None, now: WallTime(601_000) };

        let mut error = RequestError::new(ErrorType::Application, tag, "no");
        changes.add_to(&mut error, SessionId(session));
        assert_eq!(error.message, expected);
    }

    #[test]
    fn an_error_about_data_names_the_changes_of_another_session() {
        let expected = "no. The candidate has changes from session 7 of user ann on member n1, \
                        10 min ago: <discard-changes> removes all its changes";
        check(ErrorTag::OperationFailed, 8, expected);
    }

    #[test]
    fn own_changes_and_errors_about_locks_get_no_addition() {
        check(ErrorTag::OperationFailed, 7, "no");
        check(ErrorTag::InUse, 8, "no");
    }
}
