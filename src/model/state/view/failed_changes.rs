//! Counts the changes that have failed, by their reason.

use crate::request::app_tag::AppTag;
use crate::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use portable_atomic::{AtomicU64, Ordering};

/// The names in the state model and in the metrics.
pub const REASONS: [&str; 6] = ["lock", "validation", "conflict", "veto", "no-quorum", "other"];

/// The failed changes of this node's clients.
#[derive(Debug, Default)]
pub struct FailedChanges([AtomicU64; REASONS.len()]);

impl FailedChanges {
    /// Counts a change with this first error.
    pub fn count(&self, error: Option<&RequestError>) {
        let reason = error.map_or("other", reason_of);
        if let Some((_, count)) = REASONS.iter().zip(&self.0).find(|(name, _)| **name == reason) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        REASONS.into_iter().zip(self.0.iter().map(|count| count.load(Ordering::Relaxed)))
    }
}

fn reason_of(error: &RequestError) -> &'static str {
    if error.vetoed_by().is_some() {
        return "veto";
    }

    if let Some(reason) = error.own_tag().and_then(reason_of_tag) {
        return reason;
    }

    let is_of_data = error.own_tag().is_none() && error.error_type == ErrorType::Application;
    match error.tag {
        ErrorTag::InUse | ErrorTag::LockDenied => "lock",
        ErrorTag::AccessDenied | ErrorTag::ResourceDenied | ErrorTag::TooBig => "other",
        _ if is_of_data => "validation",
        _ => "other",
    }
}

/// Returns the reason, if the app-tag says more than the `error-tag`.
fn reason_of_tag(tag: AppTag) -> Option<&'static str> {
    match tag {
        AppTag::Conflict | AppTag::PreconditionFailed => Some("conflict"),
        AppTag::NoQuorum | AppTag::NoLeader | AppTag::MemberUnreachable => Some("no-quorum"),
        AppTag::LockLost => Some("lock"),
        AppTag::OtherView => Some("validation"),
        AppTag::NotConfirmed
        | AppTag::NotReady
        | AppTag::QueueFull
        | AppTag::MemoryFull
        | AppTag::StorageFull
        | AppTag::ReadOnly
        | AppTag::MajorityNeeded
        | AppTag::ValidatorMissing
        | AppTag::OutcomeUnknown
        | AppTag::OutcomeForgotten
        | AppTag::HandlerTimeout
        | AppTag::InvalidOutput
        | AppTag::CandidateDiscarded
        | AppTag::Refused
        | AppTag::OtherMember
        | AppTag::PartialExport
        | AppTag::ConfirmedCommitPending
        | AppTag::UnknownPersistId
        | AppTag::TransactionIdUsed
        | AppTag::RolledBack
        | AppTag::FilterTooCostly
        | AppTag::ProviderFailed
        | AppTag::TooManyRules
        | AppTag::TooManyLocks
        | AppTag::QuestionOpen => None,
    }
}

impl RequestError {
    /// Returns the member and the application, if this is a veto. Its app-tag is the application's choice.
    pub fn vetoed_by(&self) -> Option<(&str, &str)> {
        self.own_info("member").zip(self.own_info("participant"))
    }

    fn own_info(&self, name: &str) -> Option<&str> {
        self.info.iter().find_map(|info| {
            let ErrorInfo::Quorate { element, text } = info else { return None };
            (element == name).then_some(&**text)
        })
    }
}
