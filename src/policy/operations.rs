//! Decides which access rules apply to a request, and how new they must be.

use super::logins::is_release;
use super::startup::StartupKind;
use quorate_model::datastore::partial_locks::PartialStep;
use quorate_model::request::access::{BASE_MODULE, NMDA_MODULE, PARTIAL_LOCK_MODULE};
use quorate_model::request::operations::{ConfigSource, Datastore, Request};

/// The age that the access rules of a member may have for a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RuleAge {
    /// Only this member checks the request, so it needs a read lease.
    Current,
    /// The leader checks the request again.
    Recent,
    Any,
}

/// The candidate that the requests of a session mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CandidateKind {
    Shared,
    Private,
}

impl RuleAge {
    /// Returns the age for the check of a request.
    pub(crate) fn tolerated_by(request: &Request, startup: StartupKind) -> Self {
        let is_checked_only_here = match request {
            // No leader checks an edit of the candidate, and somebody else may commit it.
            Request::EditConfig { target: Datastore::Candidate, .. }
            | Request::CopyConfig { target: Datastore::Candidate, .. } => true,
            // The leader does not learn that an edit was `<edit-data>`, or of the right to lock.
            Request::EditData { .. } | Request::Partial(PartialStep::Lock(_)) => true,
            // Nor does it learn of files and startup.
            _ => {
                names_file(request)
                    || startup.is_named_by(request)
                    || request.persist_id().is_some()
            }
        };

        if is_checked_only_here {
            return Self::Current;
        }
        if is_release(request.name()) {
            return Self::Any;
        }
        Self::Recent
    }
}

/// Returns the module that defines the operation of a request.
pub(crate) fn module_of(request: &Request) -> &'static str {
    match request {
        Request::EditData { .. } => NMDA_MODULE,
        Request::Partial(_) => PARTIAL_LOCK_MODULE,
        _ => BASE_MODULE,
    }
}

/// Returns the base operation that has the same effect as a request. The user needs the right to
/// both.
pub(crate) fn implied_operation(request: &Request) -> Option<&'static str> {
    match request {
        Request::CopyConfig {
            source: ConfigSource::Datastore(_),
            target: Datastore::Candidate,
        } => Some("discard-changes"),
        Request::EditData { .. } => Some("edit-config"),
        // Rules that deny all locks were written before there were partial ones.
        _ if request.name() == "partial-lock" => Some("lock"),
        _ => None,
    }
}

/// Returns whether a request takes something from writers: their edits, or the right to make some.
pub(crate) fn hinders_writers(request: &Request, candidate: CandidateKind) -> bool {
    let discards = *request == Request::DiscardChanges
        || implied_operation(request) == Some("discard-changes");
    let locks = matches!(request, Request::Lock { .. } | Request::Partial(PartialStep::Lock(_)));

    (discards || locks) && !(candidate == CandidateKind::Private && request.touches_candidate())
}

/// Returns false if a reader would decide about the pending commit of another `owner`, even though
/// it knows the id. `reader` is the user, if the rules let it change nothing.
pub(crate) fn may_use_persist_id(
    request: &Request,
    reader: Option<&str>,
    owner: Option<&str>,
) -> bool {
    if request.persist_id().is_none() || reader.is_none() {
        return true;
    }
    reader == owner
}

/// Returns whether a request has a `<url>`.
pub(crate) fn names_file(request: &Request) -> bool {
    matches!(request, Request::Url(_)) || matches!(request.source(), Some(ConfigSource::Url(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Datastore::{Candidate, Running, Startup};

    fn cancel(id: Option<&str>) -> Request {
        Request::CancelCommit { persist_id: id.map(str::to_owned) }
    }

    #[test]
    fn each_request_has_its_rules() {
        let copy = |source, target| Request::CopyConfig { source, target };
        let store = ConfigSource::Datastore;
        let edit_data = Request::EditData { target: Running, edit: Default::default() };

        for (request, age, implied) in [
            (copy(store(Candidate), Running), RuleAge::Recent, None),
            (copy(store(Running), Candidate), RuleAge::Current, Some("discard-changes")),
            (copy(store(Running), Startup), RuleAge::Current, None),
            (copy(ConfigSource::Url("file".to_owned()), Running), RuleAge::Current, None),
            (edit_data, RuleAge::Current, Some("edit-config")),
            (Request::Partial(PartialStep::Lock(Vec::new())), RuleAge::Current, Some("lock")),
            (cancel(Some("id")), RuleAge::Current, None),
            (cancel(None), RuleAge::Recent, None),
            (Request::Unlock { target: Running }, RuleAge::Any, None),
            (Request::CloseSession, RuleAge::Any, None),
        ] {
            assert_eq!(RuleAge::tolerated_by(&request, StartupKind::Mirror), age, "{request:?}");
            assert_eq!(implied_operation(&request), implied, "{request:?}");
        }
    }

    #[test]
    fn a_reader_ends_only_its_own_commit() {
        for row @ (id, reader, owner, is_permitted) in [
            (Some("id"), Some("ann"), Some("ann"), true),
            (Some("id"), Some("ann"), Some("bob"), false),
            (Some("id"), Some("ann"), None, false),
            (Some("id"), None, Some("bob"), true),
            (None, Some("ann"), Some("bob"), true),
        ] {
            assert_eq!(may_use_persist_id(&cancel(id), reader, owner), is_permitted, "{row:?}");
        }
    }
}
