//! Flushes of the log. One runs at a time, and the next one covers all writes that came meanwhile.
//!
//! Another thread waits for the disk. For a single client on a fast disk, waking that thread would
//! cost more than it gains, so the agent's thread waits itself.

use super::{Engine, EngineError, now};
use crate::limits::FAST_FLUSH_US;
use crate::runtime::clock;
use quorate_cluster::agent::input::Input;
use quorate_cluster::agent::member::overload::Measurement;
use quorate_cluster::raft::ReadyNumber;
use quorate_cluster::storage::{DiskError, LogError, UnsyncedRecord};
use quorate_model::base::limits::SLOW_DISK_MS;
use quorate_model::base::time::Timestamp;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::mpsc;

/// Only writes with fewer bytes than this are used to measure the speed of the disk. No more than this
/// collects during a flush.
const SMALL_WRITE_BYTES: u64 = 1 << 20;
/// The weight of the newest flush in the average: 8 means an eighth.
const NEWEST_PART: u64 = 8;
/// After this many flushes with a single entry, only one client seems to write.
const LONE_FLUSHES: u8 = 8;

/// The thread that waits for the disk, and its work.
pub(super) struct Flushes {
    records: std::sync::mpsc::Sender<UnsyncedRecord>,
    synced: mpsc::Receiver<FlushResult>,
    thread: JoinHandle<()>,
    running: Option<RunningFlush>,
    /// The last write for the next flush, and the number of entries up to it.
    waiting: Option<ReadyNumber>,
    waiting_entries: usize,
    /// The moving average of the time of a small flush, in microseconds.
    usual_us: u64,
    /// The number of flushes in a row that had at most one entry.
    lone_flushes: u8,
}

#[derive(Debug, Clone, Copy)]
struct RunningFlush {
    last: ReadyNumber,
    bytes: u64,
    began: Timestamp,
}

/// The end of a flush on the other thread.
pub(super) struct FlushResult {
    result: Result<(), DiskError>,
    elapsed: Duration,
}

impl Flushes {
    /// Starts the thread.
    ///
    /// # Errors
    /// If the system cannot create the thread.
    pub(super) fn start() -> std::io::Result<Self> {
        let (records, receiver) = std::sync::mpsc::channel::<UnsyncedRecord>();
        let (sender, synced) = mpsc::channel(1);
        let thread = std::thread::Builder::new().name("flush".to_owned()).spawn(move || {
            while let Ok(record) = receiver.recv() {
                let measured = clock::stopwatch();
                let result = record.sync();

                // If the engine has stopped in the meantime, nothing was promised.
                sender.blocking_send(FlushResult { result, elapsed: measured() }).ok();
            }
        })?;

        Ok(Self {
            records,
            synced,
            thread,
            running: None,
            waiting: None,
            waiting_entries: 0,
            usual_us: 0,
            lone_flushes: LONE_FLUSHES,
        })
    }

    /// Waits for the end of the running flush, or forever if there is none.
    pub(super) async fn next(&mut self) -> Result<FlushResult, EngineError> {
        self.synced.recv().await.ok_or_else(panicked)
    }

    /// Returns the result of the running flush if it has ended.
    pub(super) fn try_next(&mut self) -> Option<FlushResult> {
        self.synced.try_recv().ok()
    }

    /// Returns whether writes wait, although no flush is running.
    pub(super) fn is_due(&self) -> bool {
        self.waiting.is_some() && self.running.is_none()
    }

    /// Returns the time at which the agent stops working and waits for the running flush.
    pub(super) fn slow_deadline(&self) -> Option<Timestamp> {
        self.running.map(|flush| flush.began.plus_ms(SLOW_DISK_MS))
    }

    /// Counts the next flush, and returns whether the agent would have nothing to do during it: the
    /// disk is fast, and only one client writes.
    fn take_is_quick(&mut self) -> bool {
        let is_lone = std::mem::take(&mut self.waiting_entries) <= 1;
        self.lone_flushes = if is_lone { self.lone_flushes.saturating_add(1) } else { 0 };
        self.lone_flushes >= LONE_FLUSHES && self.usual_us < FAST_FLUSH_US
    }

    /// Ends the thread after the running flush.
    pub(super) fn stop(self) {
        drop(self.records);
        if self.thread.join().is_err() {
            tracing::error!("the thread that flushes the log has panicked");
        }
    }
}

fn panicked() -> EngineError {
    EngineError::Fatal("the thread that flushes the log has panicked".into())
}

impl Engine {
    /// Prepares the log for entries with this many bytes.
    pub(super) fn entries_come(&mut self, count: usize, bytes: u64) -> Result<(), EngineError> {
        self.flushes.waiting_entries = self.flushes.waiting_entries.saturating_add(count);
        if self.log.pending_bytes().saturating_add(bytes) >= SMALL_WRITE_BYTES {
            self.await_running_flush()?;
        }
        Ok(())
    }

    /// Makes the writes up to `last` durable, now or after the running flush.
    pub(super) fn request_flush(&mut self, last: ReadyNumber) -> Result<(), EngineError> {
        self.flushes.waiting = Some(last);
        self.begin_next_flush()
    }

    /// Begins the flush of the waiting writes, unless another one is running.
    pub(super) fn begin_next_flush(&mut self) -> Result<(), EngineError> {
        let Some(last) = self.flushes.waiting.filter(|_| self.flushes.running.is_none()) else {
            return Ok(());
        };

        // The measurement of the free space must not miss entries that wait in memory.
        if self.flushes.take_is_quick() || self.is_short_of_space() {
            self.release_bulk_messages();
            self.flush_at_once()?;
            self.report_persisted(last);
            return Ok(());
        }

        self.release_messages();
        self.flushes.waiting = None;
        let bytes = self.log.pending_bytes();
        self.peers.activity().begin_write(bytes);
        match self.log.begin_flush() {
            Ok(Some(record)) => {
                self.flushes.running = Some(RunningFlush { last, bytes, began: clock::now() });
                self.peers.activity().begin_computation();
                return self.flushes.records.send(record).map_err(|_gone| panicked());
            }
            Ok(None) => {}
            Err(LogError::NoSpace) => self.flush_without_space()?,
            Err(error) => return Err(error.into()),
        }
        self.report_persisted(last);
        Ok(())
    }

    /// Makes all appended entries durable with one write. If the disk is full, it uses the reserve,
    /// and changes are refused until there is space again.
    pub(super) fn flush_at_once(&mut self) -> Result<(), EngineError> {
        self.await_running_flush()?;
        self.flushes.waiting = None;
        self.flushes.waiting_entries = 0;

        let measured = clock::stopwatch();
        let bytes = self.log.pending_bytes();
        self.peers.activity().begin_write(bytes);
        match self.log.flush() {
            Ok(()) => {}
            Err(LogError::NoSpace) => self.flush_without_space()?,
            Err(error) => return Err(error.into()),
        }

        if bytes > 0 {
            self.measure_flush(bytes, measured());
        }
        Ok(())
    }

    /// Waits for a flush that takes too long. A member whose disk hangs must fall silent, so that the
    /// others elect another leader and stop waiting for it.
    pub(super) fn await_slow_flush(&mut self, now: Timestamp) -> Result<(), EngineError> {
        if self.flushes.slow_deadline().is_some_and(|end| end <= now) {
            self.await_running_flush()?;
        }
        Ok(())
    }

    /// Completes the requested flushes, before the engine stops.
    pub(super) fn finish_flushes(&mut self) -> Result<(), EngineError> {
        match self.flushes.waiting {
            Some(_) => self.flush_at_once(),
            None => self.await_running_flush(),
        }
    }

    fn await_running_flush(&mut self) -> Result<(), EngineError> {
        let Some(running) = self.flushes.running else { return Ok(()) };
        self.release_messages();

        self.peers.activity().begin_write(running.bytes);
        let synced = self.flushes.synced.blocking_recv().ok_or_else(panicked)?;
        self.flush_ended(synced)
    }

    /// Handles the end of the running flush.
    pub(super) fn flush_ended(&mut self, synced: FlushResult) -> Result<(), EngineError> {
        let Some(running) = self.flushes.running.take() else { return Ok(()) };
        self.log.end_flush(synced.result)?;

        self.measure_flush(running.bytes, synced.elapsed);
        self.report_persisted(running.last);
        Ok(())
    }

    /// Tells the agent that the writes up to `last` are durable.
    pub(super) fn report_persisted(&mut self, last: ReadyNumber) {
        self.peers.activity().begin_computation();
        self.agent.take_in(now(&self.peers), Input::Persisted(last));
    }

    fn measure_flush(&mut self, bytes: u64, elapsed: Duration) {
        let took_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        self.flush_times.add(took_us);

        // A large write takes long on any disk, so it does not count.
        if bytes < SMALL_WRITE_BYTES {
            let usual_us = &mut self.flushes.usual_us;
            *usual_us = *usual_us - *usual_us / NEWEST_PART + took_us / NEWEST_PART;
            self.agent
                .take_in(now(&self.peers), Input::Measured(Measurement::Write(took_us / 1000)));
        }
    }
}
