//! The reports of other members that their data differ from the log (PROTOCOL A7).

use crate::agent::peers::Peers;
use quorate_model::base::ids::{Digest, Incarnation, LogIndex};
use quorate_model::base::time::Timestamp;

/// A member's report that its data differ from the digest in an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::agent) struct DivergenceReport {
    pub(in crate::agent) index: LogIndex,
    pub(in crate::agent) found_digest: Digest,
}

/// The last report of another member.
pub(in crate::agent) struct ReceivedDivergence {
    pub(in crate::agent) report: DivergenceReport,
    pub(in crate::agent) at: Timestamp,
    /// True if the member is still diverged. False if it has continued with the data of a majority.
    pub(in crate::agent) is_diverged: bool,
}

impl Peers {
    /// Returns whether the member has reported that it diverged, and is not in service again.
    pub(in crate::agent) fn has_diverged(&self, member: Incarnation) -> bool {
        self.divergence_reports.get(&member).is_some_and(|received| received.is_diverged)
    }

    /// Records that another member serves clients. Returns whether it was diverged until now.
    pub(in crate::agent) fn clear_diverged(&mut self, member: Incarnation) -> bool {
        self.divergence_reports
            .get_mut(&member)
            .is_some_and(|report| std::mem::take(&mut report.is_diverged))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_serves_again_only_once() {
        let mut peers = Peers::new(None);
        let other = Incarnation(2);
        assert!(!peers.clear_diverged(other));
        let report = DivergenceReport { index: LogIndex(7), found_digest: Digest::default() };
        peers
            .divergence_reports
            .insert(other, ReceivedDivergence { report, at: Timestamp(0), is_diverged: true });
        assert!(peers.has_diverged(other));
        assert!(peers.clear_diverged(other));
        assert!(!peers.clear_diverged(other));
        assert!(!peers.has_diverged(other));
    }
}
