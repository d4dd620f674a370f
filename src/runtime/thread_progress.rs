//! Distinguishes a thread that computes on a slow processor from one that hangs.

use super::lock;
use crate::limits::COMPUTING_MS_MAX;
use quorate_model::base::steps;
use quorate_model::base::time::Timestamp;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};

/// A shorter step is not worth a read of `/proc`.
const SHORT_STEP_MS: u64 = 1_000;
/// The unit of the times in `/proc`, on all architectures that Linux has except Alpha.
const TICK_MS: u64 = 10;

/// The progress of one thread, according to `/proc`. Without `/proc`, no progress is seen.
#[derive(Debug, Default)]
pub(crate) struct ThreadProgress {
    stat: OnceLock<File>,
    has_stepped: OnceLock<&'static AtomicBool>,
    last: Mutex<ThreadSample>,
}

/// The last sample of the thread's state.
#[derive(Debug, Default)]
struct ThreadSample {
    at: Timestamp,
    processor_ticks: u64,
    progressed_at: Timestamp,
    /// The value of `processor_ticks` when a counted step was last seen.
    stepped_ticks: u64,
}

impl ThreadProgress {
    /// Watches the calling thread from now on.
    pub(crate) fn watch_this_thread(&self) {
        if let Ok(stat) = File::open("/proc/thread-self/stat") {
            self.stat.get_or_init(|| stat);
        }
    }

    /// Also watches the steps that the calling thread counts. Only one watcher of a thread can do that.
    pub(crate) fn watch_counted_steps(&self) {
        self.has_stepped.get_or_init(steps::watch_this_thread);
    }

    /// Returns the processor time that the thread has used since `began` and its last counted step,
    /// as of the last call of `stalled_ms`.
    pub(crate) fn uncounted_ms(&self, began: Timestamp) -> u64 {
        let last = lock(&self.last);
        let ticks = last.processor_ticks.saturating_sub(last.stepped_ticks);
        if last.at > began { ticks.saturating_mul(TICK_MS) } else { 0 }
    }

    /// Returns for how long the step that has begun at `began` has made no progress.
    pub(crate) fn stalled_ms(&self, began: Timestamp, now: Timestamp) -> u64 {
        let step_ms = now.ms_since(began);
        if !(SHORT_STEP_MS..COMPUTING_MS_MAX).contains(&step_ms) {
            return step_ms;
        }
        let Some((is_runnable, ticks)) = self.read() else { return step_ms };

        let mut last = lock(&self.last);
        if is_runnable || last.at > began && ticks > last.processor_ticks {
            last.progressed_at = now;
        }
        let has_stepped =
            self.has_stepped.get().is_some_and(|it| it.swap(false, Ordering::Relaxed));
        if has_stepped || last.at <= began {
            last.stepped_ticks = ticks;
        }
        last.at = now;
        last.processor_ticks = ticks;
        now.ms_since(last.progressed_at.max(began))
    }

    /// Returns whether the thread runs or waits for a processor, and its time there (proc_pid_stat(5)).
    fn read(&self) -> Option<(bool, u64)> {
        let mut buffer = [0; 512];
        let length = self.stat.get()?.read_at(&mut buffer, 0).ok()?;
        let text = String::from_utf8_lossy(buffer.get(..length)?);

        let mut fields = text.rsplit_once(") ")?.1.split(' ');
        let is_runnable = fields.next()? == "R";
        let in_program: u64 = fields.nth(10)?.parse().ok()?;
        let in_kernel: u64 = fields.next()?.parse().ok()?;
        Some((is_runnable, in_program.saturating_add(in_kernel)))
    }
}

#[cfg(test)]
mod tests {
    use super::{COMPUTING_MS_MAX, ThreadProgress, Timestamp};
    use quorate_model::base::steps::Steps;
    use std::sync::Barrier;

    #[test]
    fn a_thread_that_computes_makes_progress_but_not_for_ever() {
        let progress = ThreadProgress::default();
        let after = |ms| progress.stalled_ms(Timestamp(0), Timestamp(ms));
        assert_eq!(after(60_000), 60_000);

        progress.watch_this_thread();
        assert_eq!(after(60_000), 0);
        assert_eq!(after(COMPUTING_MS_MAX), COMPUTING_MS_MAX);
    }

    #[test]
    fn processor_time_adds_up_until_a_counted_step_or_the_next_task() {
        let progress = ThreadProgress::default();
        progress.watch_this_thread();
        progress.watch_counted_steps();
        let uncounted = |began| {
            progress.stalled_ms(Timestamp(began), Timestamp(began + 60_000));
            progress.uncounted_ms(Timestamp(began))
        };

        while uncounted(0) < 30 {}
        Steps::only(1).take(1).unwrap();
        assert_eq!(uncounted(0), 0);

        while uncounted(0) < 30 {}
        assert_eq!(uncounted(70_000), 0);
    }

    #[test]
    fn a_blocked_thread_makes_no_progress() {
        let progress = ThreadProgress::default();
        let end = Barrier::new(2);
        let stalled = std::thread::scope(|scope| {
            scope.spawn(|| {
                progress.watch_this_thread();
                end.wait();
            });
            while progress.read().is_none_or(|(is_runnable, _)| is_runnable) {
                std::thread::yield_now();
            }

            let stalled = progress.stalled_ms(Timestamp(0), Timestamp(60_000));
            end.wait();
            stalled
        });
        assert_eq!(stalled, 60_000);
    }
}
