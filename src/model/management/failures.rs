//! Counts the changes that have failed, by their reason.

use super::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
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

    let own_tag = error.app_tag.as_deref().and_then(|tag| tag.strip_prefix("quorate:"));
    match (own_tag, error.tag) {
        (Some("conflict" | "precondition-failed"), _) => "conflict",
        (Some("no-quorum" | "no-leader" | "member-unreachable"), _) => "no-quorum",
        (Some("lock-lost"), _) | (_, ErrorTag::InUse | ErrorTag::LockDenied) => "lock",
        (_, ErrorTag::AccessDenied | ErrorTag::ResourceDenied | ErrorTag::TooBig) => "other",
        (None | Some("other-view"), _) if error.error_type == ErrorType::Application => {
            "validation"
        }
        _ => "other",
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
