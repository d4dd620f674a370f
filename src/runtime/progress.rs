//! Tells a thread that computes on a slow processor from one that hangs.

use super::lock;
use crate::limits::COMPUTING_MS_MAX;
use quorate_model::base::time::Timestamp;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::{Mutex, OnceLock};

/// A shorter step is not worth a question to the kernel.
const SHORT_STEP_MS: u64 = 1_000;

/// The signs of life of one thread. Without `/proc`, it has none.
#[derive(Debug, Default)]
pub(crate) struct ThreadProgress {
    stat: OnceLock<File>,
    last: Mutex<Sighting>,
}

/// The result of the last look at the thread.
#[derive(Debug, Default)]
struct Sighting {
    at: Timestamp,
    processor_ticks: u64,
    progressed_at: Timestamp,
}

impl ThreadProgress {
    /// Watches the calling thread from now on.
    pub(crate) fn watch_this_thread(&self) {
        if let Ok(stat) = File::open("/proc/thread-self/stat") {
            self.stat.get_or_init(|| stat);
        }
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
        Some((is_runnable, fields.nth(10)?.parse().ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::{COMPUTING_MS_MAX, ThreadProgress, Timestamp};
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
    fn a_blocked_thread_makes_none() {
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
