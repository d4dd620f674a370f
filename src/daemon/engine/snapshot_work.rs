//! Snapshots in the background: writing them, checking received ones, and deleting old ones.

use super::{Engine, EngineError, now};
use crate::daemon::snapshots::{self, CleanUp};
use crate::limits::RESUME_LOG_BYTES;
use crate::runtime::memory::import_lock::IMPORT_LOCK;
use crate::runtime::{clock, memory};
use quorate_cluster::agent::effects::SnapshotPurpose;
use quorate_cluster::agent::input::Input;
use quorate_cluster::agent::input::SnapshotContent;
use quorate_cluster::raft::SnapshotMeta;
use quorate_cluster::storage::{delete_snapshots, snapshots_before, verify_snapshot};
use quorate_model::base::ids::LogIndex;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The result of the background work on a snapshot.
#[derive(Debug)]
pub(super) enum SnapshotOutcome {
    /// The snapshot was written and verified. The number is the size of its state in bytes.
    Taken(SnapshotMeta, u64),
    /// The snapshot was received from another member and verified. The number is the size of its
    /// file in bytes.
    Received(LogIndex, u64),
    /// Snapshots that nobody needs any more were deleted.
    Deleted,
    /// The work failed, so the log keeps growing.
    Failed,
}

impl Engine {
    /// Starts the next work on snapshots, if there is any and nothing else is being done: deletes
    /// what a received snapshot replaces, deletes older snapshots, or writes a snapshot if the log
    /// has grown enough or a member needs one.
    pub(super) fn look_after_snapshots(&mut self) -> Result<(), EngineError> {
        if self.snapshot_work.is_some() {
            if self.agent.free_space().is_full() {
                self.schedule.pace.disable();
            }
            return Ok(());
        }
        // During a long write, a received snapshot does not replace the log yet.
        let newest = (!self.long_writes.is_busy()).then(|| self.agent.snapshot_index());
        match newest.and_then(|newest| self.schedule.take_clean_up(newest)) {
            Some(CleanUp::Verify(received)) => {
                self.take_over(received);
                return Ok(());
            }
            Some(CleanUp::Delete(outdated)) => {
                self.delete(outdated);
                return Ok(());
            }
            None => {}
        }
        self.free_deleted_space()?;
        let is_sending = !self.peers.snapshots_being_sent().is_empty();
        let (log_bytes, applied) = (self.log.bytes(), self.agent.applied());
        let is_due = self.schedule.is_due(clock::now(), log_bytes, applied, is_sending);
        if is_due && self.agent.has_valid_data() {
            self.write_snapshot();
        }
        Ok(())
    }

    /// Makes a snapshot due. It is written slowly if only a backup waits for it.
    pub(super) fn request_snapshot(&mut self, purpose: SnapshotPurpose) {
        match purpose {
            SnapshotPurpose::Member => self.schedule.pace.disable(),
            SnapshotPurpose::Backup
                if self.schedule.is_requested || self.snapshot_work.is_some() => {}
            SnapshotPurpose::Backup => self.schedule.pace.enable(),
        }
        self.schedule.is_requested = true;

        if matches!(purpose, SnapshotPurpose::Backup) {
            self.schedule.promised = self.agent.applied();
        }
    }

    /// Begins a snapshot, unless it can wait for an import that needs the memory.
    fn write_snapshot(&mut self) {
        let permit = IMPORT_LOCK.for_snapshot();
        let (space, is_full) = (self.space, self.agent.free_space().is_full());
        if permit.is_none() && !is_full && !IMPORT_LOCK.is_overdue(clock::now()) {
            return;
        }

        let SnapshotContent { meta, state } = self.agent.snapshot();
        self.usage.snapshot_begins(state.revision);
        let (disk, schema) = (Arc::clone(&self.disk), Arc::clone(&self.schema));
        let events = self.events.clone();
        self.in_background(move || {
            let _permit = permit;
            events.make_durable();
            memory::enable_memory_wait(state.kept_revisions.largest_bytes());
            match snapshots::write(&disk, meta.clone(), state, space, &schema) {
                Ok(bytes) => SnapshotOutcome::Taken(meta, bytes),
                // The full disk has been reported already.
                Err(error) if is_full => {
                    tracing::debug!(%error, "could not write a snapshot, the disk is full");
                    SnapshotOutcome::Failed
                }
                Err(error) => {
                    tracing::error!(
                        %error,
                        "could not write a snapshot, trying again; meanwhile, the log grows"
                    );
                    SnapshotOutcome::Failed
                }
            }
        });
    }

    /// Writes a snapshot at once, so that the next start need not apply the log.
    pub(super) fn shorten_log(&mut self) {
        let is_long = self.log.bytes() >= RESUME_LOG_BYTES;
        if !is_long
            || self.agent.applied() <= self.agent.snapshot_index()
            || !self.agent.has_valid_data()
        {
            return;
        }
        let SnapshotContent { meta, state } = self.agent.snapshot();
        let index = meta.position.index;
        self.events.make_durable();
        let written = snapshots::write(&self.disk, meta, state, self.space, &self.schema);
        if let Err(error) = written.and_then(|_| Ok(self.log.prune(index)?)) {
            tracing::warn!(%error, "could not write a snapshot, so the next start takes longer");
        }
    }

    /// Checks a received snapshot. If it is not damaged, it replaces the older snapshots and the
    /// log before it.
    fn take_over(&mut self, received: LogIndex) {
        self.usage.snapshot_begins(self.agent.revision());
        let disk = Arc::clone(&self.disk);
        self.in_background(move || {
            let verified = verify_snapshot(&*disk, received).map_err(anyhow::Error::from);
            match verified.and_then(|_| snapshots::file_bytes(&disk, received)) {
                Ok(bytes) => SnapshotOutcome::Received(received, bytes),
                Err(error) => {
                    tracing::error!(
                        %error,
                        "the file of a received snapshot is damaged, writing a new one from memory"
                    );
                    SnapshotOutcome::Failed
                }
            }
        });
    }

    fn delete(&mut self, outdated: Vec<LogIndex>) {
        let disk = Arc::clone(&self.disk);
        self.in_background(move || match delete_snapshots(&*disk, &outdated) {
            Ok(()) => SnapshotOutcome::Deleted,
            Err(error) => {
                tracing::error!(%error, "could not delete older snapshots, trying again later");
                SnapshotOutcome::Failed
            }
        });
    }

    /// Does the work on a thread of its own.
    fn in_background(&mut self, work: impl FnOnce() -> SnapshotOutcome + Send + 'static) {
        let ((sender, receiver), pace) = (oneshot::channel(), self.schedule.pace.clone());
        let thread = std::thread::Builder::new().name("snapshot".to_owned()).spawn(move || {
            pace.attach_to_thread();
            // If the engine has stopped in the meantime, the next start finds the snapshot.
            sender.send(work()).ok();
        });
        match thread {
            Ok(thread) => {
                (self.snapshot_work, self.snapshot_thread) = (Some(receiver), Some(thread));
                self.schedule.began = clock::now();
            }
            Err(error) => {
                tracing::error!(%error, "could not start a thread for a snapshot, trying again");
                self.schedule.failed(clock::now());
            }
        }
    }

    /// Waits for the work in the background, if there is any.
    pub(super) fn wait_for_snapshot(&mut self) {
        self.schedule.pace.disable();
        // With a slow disk, this can take long.
        self.pulse.end_step();
        if let Some(thread) = self.snapshot_thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the thread that writes snapshots has panicked");
        }
        self.pulse.begin_step();
    }

    pub(super) fn snapshot_work_ended(
        &mut self,
        ended: SnapshotOutcome,
    ) -> Result<(), EngineError> {
        self.snapshot_work = None;
        self.schedule.ended(clock::now());
        match ended {
            // A newer one was received in the meantime.
            SnapshotOutcome::Taken(meta, _)
                if meta.position.index < self.agent.snapshot_index() => {}
            SnapshotOutcome::Taken(meta, bytes) => {
                let index = meta.position.index;
                self.schedule.written(index);
                self.usage.snapshot_written(index);
                self.agent.take_in(now(&self.peers), Input::SnapshotWritten(meta));
                self.has_snapshot(index, bytes)?;
                tracing::info!(index = index.0, "snapshot written");
            }
            SnapshotOutcome::Received(index, bytes) => {
                self.usage.snapshot_written(index);
                self.has_snapshot(index, bytes)?;
            }
            SnapshotOutcome::Deleted => self.mark_obsolete_snapshots()?,
            SnapshotOutcome::Failed => self.schedule.failed(clock::now()),
        }
        Ok(())
    }

    /// Handles a new snapshot with `bytes` bytes: deletes the log before it, and adapts the sizes
    /// of the other files.
    fn has_snapshot(&mut self, index: LogIndex, bytes: u64) -> Result<(), EngineError> {
        self.mark_obsolete_snapshots()?;
        self.log.prune(index)?;
        self.resize(bytes);
        self.schedule.snapshot_exists(index, bytes, self.log.bytes());
        Ok(())
    }

    /// Records which snapshots can be deleted. No new transfer of an older one begins, because this
    /// member offers only the newest.
    pub(super) fn mark_obsolete_snapshots(&mut self) -> Result<(), EngineError> {
        let older = snapshots_before(&*self.disk, self.agent.snapshot_index())?;
        self.schedule.older_exist(older, &self.peers.snapshots_being_sent());
        Ok(())
    }
}
