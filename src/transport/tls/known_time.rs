//! The time by which certificates are judged. A device without a battery starts in 1970, or at
//! the date on which its system was built.

use crate::credentials::x509::trust::CheckTime;
use crate::runtime::files::plain_files::PlainFiles;
use crate::runtime::tasks::spawn_blocking;
use crate::runtime::{clock, lock};
use crate::service::SessionService;
use quorate_model::base::time::WallTime;
use quorate_model::state::alarms::transports::{TransportSource, TransportState};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::timeout;

/// 2025-01-01. This program is younger, so a clock that shows an earlier time has not been set.
const EARLIEST: WallTime = WallTime(1_735_689_600_000);

/// A clock that is further behind the stored time has not been set. A wrong time zone is less.
const BEHIND_MS_MAX: u64 = 24 * 3_600_000;

/// The file in the data directory. It has the milliseconds since 1970 as text. A second line has the
/// date of the last commit, if that is wrong.
const FILE: &str = "last-time";
const FILE_BYTES_MAX: usize = 64;

/// The file may be so much behind the clock. Rare writes spare flash memory.
const FILE_LAG_MS: u64 = 3_600_000;
const LOOK_PAUSE: Duration = Duration::from_secs(2);

/// The last reading of a clock that was set. An operator resets it by removing its file.
pub(crate) struct LastKnownTime {
    directory: PlainFiles,
    stored_at_start: WallTime,
    history: Mutex<ClockHistory>,
}

/// The inputs that decide whether the clock is set.
#[derive(Clone, Copy)]
struct ClockHistory {
    known: WallTime,
    /// True if the clock was set at the last reading of this process.
    was_set: bool,
    /// It is kept apart from `known`, because no operator could reset a wrong date of a commit.
    last_commit: WallTime,
    /// The date of the last commit, if a set clock has shown that it lies in the future.
    wrong_commit: Option<WallTime>,
}

impl ClockHistory {
    fn new(stored: WallTime) -> Self {
        Self {
            known: stored.max(EARLIEST),
            was_set: false,
            last_commit: WallTime(0),
            wrong_commit: None,
        }
    }

    /// Takes a reading of the clock, and returns the time for a check.
    fn observe(&mut self, reading: WallTime) -> CheckTime {
        let is_far_behind = self.known.0.saturating_sub(reading.0) > BEHIND_MS_MAX;
        // A clock loses its time only without power. If a set clock steps back, somebody has
        // corrected it, and the wrong date must not keep all clients out.
        self.was_set = reading >= EARLIEST && (self.was_set || !is_far_behind);
        if !self.was_set {
            let is_wrong = self.wrong_commit == Some(self.last_commit);
            let at = if is_wrong { self.known } else { self.known.max(self.last_commit) };
            return CheckTime { at, is_last_known: true };
        }

        let is_in_future = self.last_commit.0.saturating_sub(reading.0) > BEHIND_MS_MAX;
        self.wrong_commit = is_in_future.then_some(self.last_commit);
        self.known = if is_far_behind { reading } else { self.known.max(reading) };
        CheckTime { at: reading, is_last_known: false }
    }
}

impl LastKnownTime {
    /// Reads the time that an earlier process has stored, if any.
    pub(crate) fn read(data_dir: &Path) -> Self {
        let directory = PlainFiles(data_dir.to_owned());
        let bytes = directory.read(FILE, FILE_BYTES_MAX).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let mut times = text.split_whitespace().map_while(|ms| ms.parse().ok()).map(WallTime);

        let mut history = ClockHistory::new(times.next().unwrap_or_default());
        history.wrong_commit = times.next();
        Self { directory, stored_at_start: history.known, history: Mutex::new(history) }
    }

    /// Returns the time of the clock, or the last known one if the clock is not set.
    pub(in crate::transport) fn now(&self) -> CheckTime {
        lock(&self.history).observe(clock::wall())
    }

    /// Keeps the file and the alarm current until the shutdown signal.
    pub(crate) async fn keep(self: Arc<Self>, sessions: SessionService) {
        let mut shutdown = sessions.shutdown();
        let mut stored = self.stored_at_start;
        let mut has_stored_wrong_commit = false;
        while !shutdown.is_requested() {
            if self.now().is_last_known && stored > EARLIEST && self.is_file_removed().await {
                tracing::info!("reset the last known time, because its file was removed");
                lock(&self.history).known = EARLIEST;
                stored = EARLIEST;
            }

            // Another member may have a good clock.
            let last_commit = sessions.cluster().last_commit.unwrap_or_default();
            lock(&self.history).last_commit = last_commit;

            let errors = Vec::from_iter(self.error());
            let state = TransportState { errors, ..TransportState::default() };
            sessions.report_transport(TransportSource::StoredTime, state);

            let ClockHistory { known, wrong_commit, .. } = *lock(&self.history);
            let known = self.confirmed(known, sessions.clock_correction_ms());

            // A full or failing disk has its own alarm, and the next look tries again.
            let is_due = known.0.abs_diff(stored.0) > FILE_LAG_MS
                || wrong_commit.is_some() && !has_stored_wrong_commit;
            if is_due && self.store(known, wrong_commit).await {
                stored = known;
                has_stored_wrong_commit = wrong_commit.is_some();
            }
            timeout(LOOK_PAUSE, shutdown.requested()).await.unwrap_or_default();
        }
    }

    /// Returns the time to store. If most members say that this clock is ahead, it is theirs. Otherwise
    /// the right clock would count as not set after a restart.
    fn confirmed(&self, known: WallTime, correction_ms: i64) -> WallTime {
        if correction_ms >= 0 {
            return known;
        }
        let agreed = WallTime(clock::wall().0.saturating_add_signed(correction_ms));
        agreed.max(self.stored_at_start).min(known)
    }

    /// Describes the stored time, if it overrules a clock that could be right.
    fn error(&self) -> Option<String> {
        if clock::wall() < EARLIEST || !self.now().is_last_known {
            return None;
        }

        let known = lock(&self.history).known.date_and_time();
        Some(format!("{} has {known}", self.directory.0.join(FILE).display()))
    }

    async fn is_file_removed(&self) -> bool {
        let path = self.directory.0.join(FILE);
        matches!(spawn_blocking(move || path.try_exists()).await, Ok(Ok(false)))
    }

    /// Writes the file, and returns whether that has succeeded.
    async fn store(&self, time: WallTime, wrong_commit: Option<WallTime>) -> bool {
        let second_line = wrong_commit.map(|date| format!("{}\n", date.0)).unwrap_or_default();
        let directory = self.directory.clone();
        let write = move || {
            directory.replace([FILE, &format!("{FILE}.tmp")], |file| {
                write!(file, "{}\n{second_line}", time.0)
            })
        };
        matches!(spawn_blocking(write).await, Ok(Ok(())))
    }
}

#[cfg(test)]
mod tests {
    use super::{ClockHistory, EARLIEST, WallTime};

    /// All times are hours after `EARLIEST`. The stored one is 100. Each step has a reading of the
    /// clock, the time for a check, and the time to store.
    #[track_caller]
    fn check(last_commit: i64, steps: &[[i64; 3]]) {
        let time = |hours: i64| WallTime(EARLIEST.0.saturating_add_signed(hours * 3_600_000));
        let mut history = ClockHistory::new(time(100));
        history.last_commit = time(last_commit);

        for step in steps {
            let [reading, at, known] = step.map(time);
            let found = history.observe(reading);
            assert_eq!((found.at, history.known), (at, known), "{step:?}");
            assert_eq!(found.is_last_known, at != reading, "{step:?}");
        }
    }

    #[test]
    fn a_clock_that_starts_over_a_day_behind_is_not_set() {
        check(0, &[[-1, 100, 100], [75, 100, 100], [76, 76, 100], [200, 200, 200]]);
    }

    #[test]
    fn the_correction_of_a_running_clock_takes_a_wrong_date_back() {
        check(0, &[[9000, 9000, 9000], [101, 101, 101], [-1, 101, 101], [5, 101, 101]]);
    }

    #[test]
    fn a_commit_from_the_future_counts_only_until_the_clock_was_set() {
        check(9000, &[[5, 9000, 100], [101, 101, 101], [-1, 101, 101]]);
    }
}
