//! Detects processes that run on a clone of a member's disk.

use crate::limits::PEER_CLONE_REFUSED_MS;
use quorate_model::base::ids::{Boot, Incarnation};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// For each member, the last process that ran on a clone of its disk.
#[derive(Debug, Default)]
pub(in crate::peer) struct DiskClones(Mutex<BTreeMap<Incarnation, ClonedProcess>>);

/// A process that tried to connect while the member itself was connected.
#[derive(Debug, Clone, Copy)]
struct ClonedProcess {
    boot: Boot,
    /// The first and the last time at which both were seen.
    first: Instant,
    last: Instant,
}

impl DiskClones {
    /// Records that this process tried to connect while the member itself was connected.
    pub(in crate::peer) fn record(&self, member: Incarnation, boot: Boot) {
        let last = Instant::now();
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let earlier = known.get(&member).filter(|process| process.boot == boot);
        let first = earlier.map_or(last, |process| process.first);
        known.insert(member, ClonedProcess { boot, first, last });
    }

    /// Returns whether this process must be refused, although the member is not connected now. For
    /// a while after both were seen together, the member may only be reconnecting. If they were
    /// seen together for that long, the process is certainly a clone, and stays refused until it
    /// ends. A shorter overlap may come from a restart, because the last messages of a process can
    /// arrive after the start of the next one.
    pub(in crate::peer) fn is_refused(&self, member: Incarnation, boot: Boot) -> bool {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&member).copied();
        let refused = Duration::from_millis(PEER_CLONE_REFUSED_MS);
        known.filter(|process| process.boot == boot).is_some_and(
            |ClonedProcess { first, last, .. }| {
                last.elapsed() < refused || last.duration_since(first) >= refused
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
        let [first, next] = [7, 8].map(|nonce| Boot { counter: 1, nonce });
        let (clones, refused) =
            (DiskClones::default(), Duration::from_millis(PEER_CLONE_REFUSED_MS));
        clones.record(MEMBER, first);
        assert!(clones.is_refused(MEMBER, first) && !clones.is_refused(MEMBER, next));
        advance(refused).await;
        assert!(!clones.is_refused(MEMBER, first), "it may be the member itself after a restart");
        clones.record(MEMBER, first);
        advance(refused * 100).await;
        assert!(clones.is_refused(MEMBER, first) && !clones.is_refused(MEMBER, next));
        clones.record(MEMBER, next);
        advance(refused).await;
        assert!(!clones.is_refused(MEMBER, next), "another process is judged anew");
    }
}
