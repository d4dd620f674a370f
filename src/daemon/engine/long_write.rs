//! Long writes to the log, on a thread of their own.

use super::{Engine, EngineError, now, u64_of};
use quorate_cluster::agent::effects::Persist;
use quorate_cluster::agent::input::Input;
use quorate_cluster::raft::ReadyNumber;
use quorate_cluster::storage::{LogError, LongRecord, WrittenLongRecord};
use std::thread::JoinHandle;
use tokio::sync::mpsc;

/// The thread that carries out long writes. There is at most one at a time.
pub(super) struct LongWrites {
    records: std::sync::mpsc::Sender<LongRecord>,
    written: mpsc::Receiver<WrittenLongRecord>,
    thread: JoinHandle<()>,
    /// The write that is being carried out, with the size of its entries.
    current: Option<(ReadyNumber, u64)>,
}

impl LongWrites {
    /// Starts the thread.
    ///
    /// # Errors
    /// If the system cannot create the thread.
    pub(super) fn start() -> std::io::Result<Self> {
        let (records, receiver) = std::sync::mpsc::channel::<LongRecord>();
        let (sender, written) = mpsc::channel(1);
        let thread = std::thread::Builder::new().name("log".to_owned()).spawn(move || {
            while let Ok(record) = receiver.recv() {
                // If the engine has stopped in the meantime, the next start finds the record.
                sender.blocking_send(record.write()).ok();
            }
        })?;
        Ok(Self { records, written, thread, current: None })
    }

    /// Returns whether a write is being carried out.
    pub(super) fn is_busy(&self) -> bool {
        self.current.is_some()
    }

    /// Waits for the end of the current write, or forever if there is none.
    pub(super) async fn next(&mut self) -> Result<WrittenLongRecord, EngineError> {
        let panicked = || EngineError::Fatal("the thread that writes the log has panicked".into());
        self.written.recv().await.ok_or_else(panicked)
    }

    /// Returns the current write if it has ended.
    pub(super) fn try_next(&mut self) -> Option<WrittenLongRecord> {
        self.written.try_recv().ok()
    }

    /// Ends the thread after the current write.
    pub(super) fn stop(self) {
        drop(self.records);
        if self.thread.join().is_err() {
            tracing::error!("the thread that writes long log entries has panicked");
        }
    }
}

impl Engine {
    pub(super) fn begin_long_write(&mut self, write: Persist) -> Result<(), EngineError> {
        let entries = write.write.entries.iter();
        let bytes = entries.map(|entry| u64_of(entry.data.len())).sum();
        self.peers.activity().begin_background_write(bytes);
        let record = self.log.begin_long_record(write.write)?;
        self.long_writes.current = Some((write.number, bytes));
        // If the thread has panicked, `next` reports it.
        self.long_writes.records.send(record).ok();
        Ok(())
    }

    /// Handles the end of a long write. If the disk is full, uses the reserve.
    pub(super) fn long_write_ended(
        &mut self,
        written: WrittenLongRecord,
    ) -> Result<(), EngineError> {
        let Some((number, bytes)) = self.long_writes.current.take() else { return Ok(()) };
        self.usage.log_grows(bytes);
        match self.log.end_long_record(written) {
            Ok(()) => {}
            Err(LogError::NoSpace) => self.flush_without_space()?,
            Err(error) => return Err(error.into()),
        }
        self.peers.activity().end_background_write();
        self.agent.take_in(now(&self.peers), Input::Persisted(number));
        Ok(())
    }
}
