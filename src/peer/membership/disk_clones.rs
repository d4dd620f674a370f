//! Remembers and refuses processes that may run on a clone of a member's disk. `Links` detects them.

use crate::limits::PEER_CLONE_REFUSED_MS;
use quorate_model::base::ids::{Boot, Incarnation};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// For each member, the last process that is suspected of running on a clone of its disk.
#[derive(Debug, Default)]
pub(in crate::peer) struct DiskClones(Mutex<BTreeMap<Incarnation, SuspectedClone>>);

/// A process that tried to connect while the member itself was connected.
#[derive(Debug, Clone, Copy)]
struct SuspectedClone {
    boot: Boot,
    /// The first and the last time at which this process and the member were both running.
    first_seen: Instant,
    last_seen: Instant,
}

impl DiskClones {
    /// Records that this process tried to connect while the member itself was connected.
    pub(in crate::peer) fn record(&self, member: Incarnation, boot: Boot) {
        let last_seen = Instant::now();
        let mut suspects = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let earlier = suspects.get(&member).filter(|process| process.boot == boot);
        let first_seen = earlier.map_or(last_seen, |process| process.first_seen);
        suspects.insert(member, SuspectedClone { boot, first_seen, last_seen });
    }

    /// Returns whether this process must be refused, although the member is not connected now. For
    /// a while after both were seen together, the member may only be reconnecting. If they were
    /// seen together for that long, the process is certainly a clone, and stays refused until it
    /// ends. A shorter overlap may come from a restart, because the last messages of a process can
    /// arrive after the start of the next one.
    pub(in crate::peer) fn is_refused(&self, member: Incarnation, boot: Boot) -> bool {
        let suspect = self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&member).copied();
        let refusal_period = Duration::from_millis(PEER_CLONE_REFUSED_MS);
        suspect.filter(|process| process.boot == boot).is_some_and(
            |SuspectedClone { first_seen, last_seen, .. }| {
                last_seen.elapsed() < refusal_period
                    || last_seen.duration_since(first_seen) >= refusal_period
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{Boot, DiskClones, Duration, Incarnation, PEER_CLONE_REFUSED_MS};
    use tokio::time::advance;

    const MEMBER: Incarnation = Incarnation(2);

    #[tokio::test(start_paused = true)]
    async fn clone_that_overlapped_with_the_member_for_long_stays_refused() {
        let [first_seen, next] = [7, 8].map(|nonce| Boot { counter: 1, nonce });
        let (clones, refusal_period) =
            (DiskClones::default(), Duration::from_millis(PEER_CLONE_REFUSED_MS));
        clones.record(MEMBER, first_seen);
        assert!(clones.is_refused(MEMBER, first_seen) && !clones.is_refused(MEMBER, next));
        advance(refusal_period).await;
        assert!(
            !clones.is_refused(MEMBER, first_seen),
            "it may be the member itself after a restart"
        );
        clones.record(MEMBER, first_seen);
        advance(refusal_period * 100).await;
        assert!(clones.is_refused(MEMBER, first_seen) && !clones.is_refused(MEMBER, next));
        clones.record(MEMBER, next);
        advance(refusal_period).await;
        assert!(!clones.is_refused(MEMBER, next), "another process is judged anew");
    }
}
