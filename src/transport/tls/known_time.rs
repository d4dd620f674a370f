//! The time by which certificates are judged. A device without a battery starts in 1970.

use crate::base::time::WallTime;
use crate::runtime::clock;
use crate::runtime::plain_files::PlainFiles;
use crate::runtime::tasks::spawn_blocking;
use crate::service::SessionService;
use portable_atomic::{AtomicU64, Ordering};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// 2025-01-01. This program is younger, so a clock that shows an earlier time has not been set.
const EARLIEST: WallTime = WallTime(1_735_689_600_000);

/// The file in the data directory. It has the milliseconds since 1970 as text.
const FILE: &str = "last-time";
const FILE_BYTES_MAX: usize = 32;

/// The file may be so much behind the clock. Rare writes spare flash memory.
const FILE_LAG_MS: u64 = 3_600_000;
const LOOK_PAUSE: Duration = Duration::from_secs(2);

/// The last reading of a clock that was set. It can go back, so that a wrong date in the future does not stay.
pub(crate) struct LastKnownTime {
    directory: PlainFiles,
    known_ms: AtomicU64,
}

/// The time for one check.
#[derive(Debug, Clone, Copy)]
pub(in crate::transport) struct CheckTime {
    pub(super) at: WallTime,
    /// True if the clock is not set. The real time is later then.
    pub(super) is_last_known: bool,
}

impl CheckTime {
    /// Returns the time for a part of the process that has no data directory.
    pub(super) fn of_clock() -> Self {
        let at = clock::wall();
        Self { at: at.max(EARLIEST), is_last_known: at < EARLIEST }
    }
}

impl LastKnownTime {
    /// Reads the time that an earlier process has stored, if any.
    pub(crate) fn read(data_dir: &Path) -> Self {
        let directory = PlainFiles(data_dir.to_owned());
        let bytes = directory.read(FILE, FILE_BYTES_MAX).unwrap_or_default();
        let stored_ms: u64 = String::from_utf8_lossy(&bytes).trim().parse().unwrap_or_default();
        Self { directory, known_ms: AtomicU64::new(stored_ms.max(EARLIEST.0)) }
    }

    /// Returns the time of the clock, or the last known one if the clock is not set.
    pub(in crate::transport) fn now(&self) -> CheckTime {
        let at = clock::wall();
        if at < EARLIEST {
            return CheckTime {
                at: WallTime(self.known_ms.load(Ordering::Relaxed)),
                is_last_known: true,
            };
        }
        self.known_ms.store(at.0, Ordering::Relaxed);
        CheckTime { at, is_last_known: false }
    }

    /// Keeps the file current until the shutdown signal.
    pub(crate) async fn keep(self: Arc<Self>, sessions: SessionService) {
        let mut shutdown = sessions.shutdown();
        let mut stored_ms = EARLIEST.0;
        while !shutdown.is_requested() {
            if self.now().is_last_known {
                // Another member may have a good clock.
                let last_commit = sessions.cluster().last_commit.unwrap_or_default();
                self.known_ms.fetch_max(last_commit.0, Ordering::Relaxed);
            }

            let now_ms = self.now().at.0;
            if now_ms.abs_diff(stored_ms) > FILE_LAG_MS {
                let directory = self.directory.clone();
                let store = move || {
                    directory
                        .replace([FILE, &format!("{FILE}.tmp")], |file| writeln!(file, "{now_ms}"))
                };
                // A full or failing disk has its own alarm, and the next look tries again.
                if matches!(spawn_blocking(store).await, Ok(Ok(()))) {
                    stored_ms = now_ms;
                }
            }
            timeout(LOOK_PAUSE, shutdown.requested()).await.unwrap_or_default();
        }
    }
}
