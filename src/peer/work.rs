//! Records whether the agent's thread is busy, so that other members do not mistake a long
//! computation for a failure.
//!
//! A working connection does not prove that the agent works, because the agent may hang. So the
//! agent only counts as alive for a limited time, and only during operations that are known to take
//! long: computations, and long writes. If the disk does not even complete a short write, another
//! leader must be elected.

use crate::limits::{
    AGENT_WORK_MS_MAX, DISK_MS_PER_MIB, PEER_STIRRED_MS, PEER_WORKING_MS, UNCOUNTED_MS_MAX,
};
use crate::runtime::clock;
use crate::runtime::progress::ThreadProgress;
use portable_atomic::{AtomicBool, AtomicU64, Ordering};
use quorate_model::base::time::Timestamp;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::sleep;

/// The times until which the agent counts as alive, in milliseconds of the clock.
#[derive(Debug, Default)]
pub(crate) struct Work {
    /// 0 means that the agent's thread waits for no write.
    thread: AtomicU64,
    /// The beginning of its computation, or 0.
    computes_since: AtomicU64,
    pub(crate) progress: ThreadProgress,
    /// 0 means that there is no long write on another thread. During one, the agent sends no
    /// messages of Raft.
    long_write: AtomicU64,
    /// Until this time, the agent may begin a long computation.
    stirred: AtomicU64,
    /// Notified when that time begins.
    stirring: Notify,
    is_leading: AtomicBool,
}

impl Work {
    /// Records whether the agent is the leader.
    pub(crate) fn set_leading(&self, is_leading: bool) {
        self.is_leading.store(is_leading, Ordering::Relaxed);
    }

    pub(super) fn is_leading(&self) -> bool {
        self.is_leading.load(Ordering::Relaxed)
    }

    /// Records that the agent begins a computation.
    pub(crate) fn computes(&self) {
        self.computes_since.store(clock::now().0.max(1), Ordering::Relaxed);
        self.thread.store(0, Ordering::Relaxed);
    }

    /// Records that the agent's thread waits until the disk has written this number of bytes.
    pub(crate) fn writes(&self, bytes: u64) {
        lasts(&self.thread, duration_ms(bytes));
        self.computes_since.store(0, Ordering::Relaxed);
    }

    /// Records that the agent's thread waits for events.
    pub(crate) fn rests(&self) {
        self.computes_since.store(0, Ordering::Relaxed);
        self.thread.store(0, Ordering::Relaxed);
    }

    /// Records that another thread begins to write this number of bytes to the log.
    pub(crate) fn begin_background_write(&self, bytes: u64) {
        lasts(&self.long_write, duration_ms(bytes));
    }

    /// Records that the write of the other thread is durable.
    pub(crate) fn end_background_write(&self) {
        self.long_write.store(0, Ordering::Relaxed);
    }

    /// Records that the agent is not idle. Only then is it watched, which takes a timer.
    pub(crate) fn stirs(&self) {
        let was_idle = !self.is_stirred();
        lasts(&self.stirred, PEER_STIRRED_MS);
        if was_idle {
            self.stirring.notify_waiters();
        }
    }

    /// Waits for a moment at which the agent is busy. It takes at least `PEER_WORKING_MS`.
    pub(super) async fn lasting(&self) {
        loop {
            let stirring = self.stirring.notified();
            if !self.is_stirred() && !self.goes_on() {
                stirring.await;
            }

            sleep(Duration::from_millis(PEER_WORKING_MS)).await;
            if self.goes_on() {
                return;
            }
        }
    }

    fn is_stirred(&self) -> bool {
        clock::now().0 < self.stirred.load(Ordering::Relaxed)
    }

    /// Returns whether the agent is busy, but not for too long.
    pub(super) fn goes_on(&self) -> bool {
        let now = clock::now();
        let since = Timestamp(self.computes_since.load(Ordering::Relaxed));
        if since.0 != 0
            && self.progress.stalled_ms(since, now) < AGENT_WORK_MS_MAX
            && self.progress.uncounted_ms(since) < UNCOUNTED_MS_MAX
        {
            return true;
        }
        [&self.thread, &self.long_write].iter().any(|until| now.0 < until.load(Ordering::Relaxed))
    }
}

fn duration_ms(bytes: u64) -> u64 {
    (bytes >> 20).saturating_mul(DISK_MS_PER_MIB)
}

fn lasts(until: &AtomicU64, ms: u64) {
    until.store(clock::now().plus_ms(ms).0, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::Work;

    #[test]
    fn computations_and_long_writes_count_as_work_but_a_short_write_does_not() {
        let work = Work::default();
        assert!(!work.goes_on());
        work.computes();
        assert!(work.goes_on());
        work.writes((1 << 20) - 1);
        assert!(!work.goes_on());
        work.writes(100 << 20);
        assert!(work.goes_on());
        work.rests();
        assert!(!work.goes_on());
        work.begin_background_write(100 << 20);
        work.rests();
        assert!(work.goes_on());
        work.end_background_write();
        assert!(!work.goes_on());
    }
}
