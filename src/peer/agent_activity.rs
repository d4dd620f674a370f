//! Records whether the agent's thread is busy, so that other members do not mistake a long
//! computation for a failure.
//!
//! A working connection does not prove that the agent works, because the agent may hang. So the
//! agent only counts as alive for a limited time, and only during operations that are known to take
//! long: computations, and long writes. If the disk does not even complete a short write, another
//! leader must be elected.

use crate::limits::{
    AGENT_WORK_MS_MAX, DISK_MS_PER_MIB, PEER_ACTIVE_MS, PEER_WORKING_MS, UNCOUNTED_MS_MAX,
};
use crate::runtime::clock;
use crate::runtime::thread_progress::ThreadProgress;
use portable_atomic::{AtomicBool, AtomicU64, Ordering};
use quorate_model::base::time::Timestamp;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::sleep;

/// The activity of the agent, with the deadlines until which it counts as alive, in clock milliseconds.
#[derive(Debug, Default)]
pub(crate) struct AgentActivity {
    /// 0 means that the agent's thread waits for no write.
    write_deadline: AtomicU64,
    /// The beginning of its computation, or 0.
    computing_since: AtomicU64,
    pub(crate) progress: ThreadProgress,
    /// 0 means that there is no long write on another thread. During one, the agent sends no
    /// messages of Raft.
    long_write_deadline: AtomicU64,
    /// The agent was active recently. Until this time, it may begin a long computation.
    active_until: AtomicU64,
    /// Notified when the agent becomes active.
    activated: Notify,
    is_leading: AtomicBool,
}

impl AgentActivity {
    /// Records whether the agent is the leader.
    pub(crate) fn set_leading(&self, is_leading: bool) {
        self.is_leading.store(is_leading, Ordering::Relaxed);
    }

    pub(super) fn is_leading(&self) -> bool {
        self.is_leading.load(Ordering::Relaxed)
    }

    /// Records that the agent begins a computation.
    pub(crate) fn begin_computation(&self) {
        self.computing_since.store(clock::now().0.max(1), Ordering::Relaxed);
        self.write_deadline.store(0, Ordering::Relaxed);
    }

    /// Records that the agent's thread waits until the disk has written this number of bytes.
    pub(crate) fn begin_write(&self, bytes: u64) {
        set_deadline(&self.write_deadline, write_timeout_ms(bytes));
        self.computing_since.store(0, Ordering::Relaxed);
    }

    /// Records that the agent's thread waits for events.
    pub(crate) fn set_waiting(&self) {
        self.computing_since.store(0, Ordering::Relaxed);
        self.write_deadline.store(0, Ordering::Relaxed);
    }

    /// Records that another thread begins to write this number of bytes to the log.
    pub(crate) fn begin_background_write(&self, bytes: u64) {
        set_deadline(&self.long_write_deadline, write_timeout_ms(bytes));
    }

    /// Records that the write of the other thread is durable.
    pub(crate) fn end_background_write(&self) {
        self.long_write_deadline.store(0, Ordering::Relaxed);
    }

    /// Records that the agent is not idle. Only an active agent is watched, because that needs a timer.
    pub(crate) fn mark_active(&self) {
        let was_idle = !self.is_active();
        set_deadline(&self.active_until, PEER_ACTIVE_MS);
        if was_idle {
            self.activated.notify_waiters();
        }
    }

    /// Waits for a moment at which the agent is busy. It takes at least `PEER_WORKING_MS`.
    pub(super) async fn wait_until_busy(&self) {
        loop {
            let activated = self.activated.notified();
            if !self.is_active() && !self.is_busy() {
                activated.await;
            }

            sleep(Duration::from_millis(PEER_WORKING_MS)).await;
            if self.is_busy() {
                return;
            }
        }
    }

    fn is_active(&self) -> bool {
        clock::now().0 < self.active_until.load(Ordering::Relaxed)
    }

    /// Returns whether the agent is busy, but not for too long.
    pub(super) fn is_busy(&self) -> bool {
        let now = clock::now();
        let since = Timestamp(self.computing_since.load(Ordering::Relaxed));
        if since.0 != 0
            && self.progress.stalled_ms(since, now) < AGENT_WORK_MS_MAX
            && self.progress.uncounted_ms(since) < UNCOUNTED_MS_MAX
        {
            return true;
        }
        [&self.write_deadline, &self.long_write_deadline]
            .iter()
            .any(|until| now.0 < until.load(Ordering::Relaxed))
    }
}

fn write_timeout_ms(bytes: u64) -> u64 {
    (bytes >> 20).saturating_mul(DISK_MS_PER_MIB)
}

fn set_deadline(until: &AtomicU64, ms: u64) {
    until.store(clock::now().plus_ms(ms).0, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::AgentActivity;

    #[test]
    fn computations_and_long_writes_count_as_work_but_a_short_write_does_not() {
        let activity = AgentActivity::default();
        assert!(!activity.is_busy());
        activity.begin_computation();
        assert!(activity.is_busy());
        activity.begin_write((1 << 20) - 1);
        assert!(!activity.is_busy());
        activity.begin_write(100 << 20);
        assert!(activity.is_busy());
        activity.set_waiting();
        assert!(!activity.is_busy());
        activity.begin_background_write(100 << 20);
        activity.set_waiting();
        assert!(activity.is_busy());
        activity.end_background_write();
        assert!(!activity.is_busy());
    }
}
