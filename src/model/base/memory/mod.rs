//! Divides the memory budget among everything that can grow.

pub mod compact;
pub mod growth;

use super::limits::{
    APPLICATION_BACKLOG_BYTES_MAX, CHURN_BYTES_MAX, KNOWN_RIGHTS_BYTES_MAX, LOG_TAIL_BYTES,
    MEMORY_OF_SESSION, MEMORY_OF_SUBSCRIPTION, PEER_BULK_QUEUE_BYTES, PUSHED_STATE_BYTES_MAX,
    READABLE_BYTES_MAX, SELECTED_BYTES_MAX, SHARED_UPDATES_BYTES_MAX, SNAPSHOT_LOG_BYTES_MAX,
};
use serde::{Deserialize, Serialize};

/// The part of the budget that the program and its models leave over.
///
/// The shares add up to more than that, because they are not all used at once. The process also
/// watches its real size (`runtime/memory/mod.rs`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryShares {
    usable: u64,
    /// Without `memory-mib`: the bytes that the control group or the machine leaves over. Nobody has
    /// asked for a bound then, so a request is refused only if it could not fit even alone.
    available: Option<u64>,
}

impl MemoryShares {
    /// Divides the `usable` bytes of a budget that an operator has set.
    pub const fn from_setting(usable: u64) -> Self {
        Self { usable, available: None }
    }

    /// Divides `usable` bytes among history and queues. Requests can take the `available` bytes.
    pub const fn for_machine(usable: u64, available: u64) -> Self {
        Self { usable, available: Some(available) }
    }

    /// Returns the bytes for running. A step with all of it holds two copies, and often their text.
    /// Only a budget that is set keeps room for that.
    pub fn configuration(self) -> usize {
        self.limit(6)
    }

    /// Returns the bytes for the replicated state of all members.
    pub fn replicated_state(self) -> usize {
        self.limit(7)
    }

    /// Returns the bytes of running beyond which these copies may not fit, unless the budget is set.
    pub fn safe_configuration(self) -> Option<usize> {
        self.available.map(|available| Self::from_setting(available).part(7))
    }

    /// Returns the bytes for earlier revisions. Older ones go to the disk.
    pub fn history(self) -> usize {
        self.part(12)
    }

    /// Returns the bytes for old data that only private candidates and subscriptions still have.
    pub fn old_revisions(self) -> usize {
        self.part(12)
    }

    /// Returns the bytes by which the log may grow between two snapshots. Raft keeps them in memory.
    pub fn log(self) -> u64 {
        (self.usable / 12).min(SNAPSHOT_LOG_BYTES_MAX)
    }

    /// Returns the bytes of log before the last snapshot that stay for followers which are behind.
    pub fn log_tail(self) -> u64 {
        (self.usable / 32).min(LOG_TAIL_BYTES)
    }

    /// Returns the bytes for messages that are received. The data in them count when they are parsed
    /// (`growth`).
    pub fn received(self) -> usize {
        match self.available {
            // Even long texts are in memory as message, as data and as log entry.
            Some(available) => usize::try_from(available / 3).unwrap_or(usize::MAX),
            // The export of a deep model has up to three times the bytes of running.
            None => self.part(2),
        }
    }

    /// Returns the bytes for the edits of all private candidates.
    pub fn candidate(self) -> usize {
        if self.available.is_some() { self.received().saturating_mul(2) } else { self.part(3) }
    }

    /// Returns the bytes for the changes that wait for an application, a subscriber or the event
    /// log. These queues share their revisions.
    pub fn backlog(self) -> u64 {
        (self.usable / 12).min(APPLICATION_BACKLOG_BYTES_MAX)
    }

    /// Returns the bytes for the messages that wait for one member, and for those from it.
    pub fn member_queue(self) -> usize {
        self.part(16).min(PEER_BULK_QUEUE_BYTES)
    }

    /// Returns the bytes for all pushed state, and for one answer of a provider.
    pub fn state(self) -> usize {
        self.limit(8).min(PUSHED_STATE_BYTES_MAX)
    }

    /// Returns the bytes for the data that subscriptions do not share with running.
    pub fn selections(self) -> usize {
        self.limit(8).min(SELECTED_BYTES_MAX)
    }

    /// Returns the bytes for encoded updates that equal subscriptions share.
    pub fn updates(self) -> usize {
        self.part(24).min(SHARED_UPDATES_BYTES_MAX)
    }

    /// Returns the bytes for the paths of changed nodes that all dampening periods remember.
    pub fn churn(self) -> usize {
        self.part(24).min(CHURN_BYTES_MAX)
    }

    /// Returns the bytes for the data that users with limited rights may read.
    pub fn readable(self) -> usize {
        self.limit(8).min(READABLE_BYTES_MAX)
    }

    /// Returns the bytes for the copies that reads hold until their replies are sent.
    pub fn read_copies(self) -> usize {
        self.part(8)
    }

    /// Returns the bytes for compiled access rules.
    pub fn rights(self) -> usize {
        self.part(16).min(KNOWN_RIGHTS_BYTES_MAX)
    }

    /// Returns the number of sessions.
    pub fn sessions(self) -> usize {
        self.limit(4) / MEMORY_OF_SESSION
    }

    /// Returns the number of subscriptions.
    pub fn subscriptions(self) -> usize {
        self.limit(8) / MEMORY_OF_SUBSCRIPTION
    }

    /// Returns a share beyond which requests are refused.
    fn limit(self, divisor: u64) -> usize {
        match self.available {
            Some(available) => usize::try_from(available / 4 * 3).unwrap_or(usize::MAX),
            None => self.part(divisor),
        }
    }

    fn part(self, divisor: u64) -> usize {
        usize::try_from(self.usable / divisor).unwrap_or(usize::MAX)
    }
}

/// Limits nothing beyond the fixed limits.
impl Default for MemoryShares {
    fn default() -> Self {
        Self::from_setting(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_configured_budget_refuses_requests_that_would_fit() {
        let mib = |shares: MemoryShares| {
            let limits = [
                shares.configuration(),
                shares.received(),
                shares.state(),
                shares.selections(),
                shares.readable(),
                shares.sessions() * MEMORY_OF_SESSION,
                shares.subscriptions() * MEMORY_OF_SUBSCRIPTION,
            ];
            limits.map(|bytes| bytes >> 20)
        };

        assert_eq!(mib(MemoryShares::from_setting(48 << 20)), [8, 24, 6, 6, 6, 12, 6]);
        assert_eq!(
            mib(MemoryShares::for_machine(48 << 20, 48 << 20)),
            [36, 16, 36, 36, 36, 36, 36]
        );
    }
}
