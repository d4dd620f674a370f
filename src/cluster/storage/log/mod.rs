//! The append-only log. Each flush makes all pending writes durable with one record and one sync.

pub(super) mod codec;
pub(super) mod long_record;
pub(super) mod record;
pub(super) mod segment;
#[cfg(test)]
pub(super) mod tests;

use self::codec::{encode, encoded_len_max};
use self::long_record::{LongRecord, WrittenLongRecord, write_segment};
use self::record::{HEADER_BYTES, RecordId, record_len, seal, unseal};
use self::segment::{SEGMENT_HEADER_BYTES, SegmentHeader, segment_file};
use super::disk::{Disk, DiskError};
use super::encryption::cipher::{RecordLocation, encrypted_len};
use super::{temporary, u64_of};
use crate::limits::{LOG_RECORD_BYTES_MAX, LOG_SEGMENT_BYTES_MIN};
use crate::raft::{HardState, LogPosition, LogWrite};
use quorate_model::base::ids::LogIndex;
use std::collections::VecDeque;
use std::sync::Arc;

/// The name of the file that will become the next segment.
pub(super) const SPARE: &str = "spare";
/// The capacity that the buffer keeps after a flush. Anything above is freed.
const BUFFER_BYTES_KEPT: usize = 1 << 20;

/// The size limits of a log.
#[derive(Debug, Clone, Copy)]
pub struct LogOptions {
    /// The size of a segment. A record that does not fit gets a segment of its own.
    pub(crate) segment_bytes: u64,
    /// The largest size of a record.
    pub(crate) record_bytes_max: usize,
}

impl Default for LogOptions {
    fn default() -> LogOptions {
        LogOptions { segment_bytes: LOG_SEGMENT_BYTES_MIN, record_bytes_max: LOG_RECORD_BYTES_MAX }
    }
}

/// The reason why the log could not be written.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// Nothing that was appended since the last flush is durable. It is still in the buffer: call
    /// `flush` again when there is space.
    #[error("disk full: no space left for the log")]
    NoSpace,
    /// The write is too large and was not appended. The log is unchanged.
    #[error("a log record of {bytes} bytes exceeds the limit of {limit} bytes")]
    TooLong {
        /// The size of the write.
        bytes: usize,
        /// The largest size of a record.
        limit: usize,
    },
    /// It is unknown whether the last flush is durable. The process must end, and recovery finds
    /// out.
    #[error("cannot write the log, this process must end: {0}")]
    Fatal(#[source] DiskError),
    /// An earlier error was fatal, but the process still runs.
    #[error("the log cannot be used after an earlier error, this process must end")]
    Failed,
}

/// The state that results from all records of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct LogState {
    /// The latest hard state.
    pub(super) hard_state: HardState,
    /// The position of the last entry.
    pub(super) last: LogPosition,
}

/// A segment file on the disk.
#[derive(Debug, Clone, Copy)]
pub(super) struct Segment {
    /// Its number.
    pub(super) number: u64,
    /// Its size in bytes.
    pub(super) bytes: u64,
    /// The highest index of its entries that are not void, or 0 if it has none.
    pub(super) index_max: LogIndex,
}

/// The log of one member, open for appending. The function `recover` opens the log in the data
/// directory and returns this value.
///
/// Invariant: every record before `sequence` is durable, except the last one between `begin_flush`
/// and `end_flush`. `buffer` contains everything that was appended but not flushed.
pub struct Log {
    disk: Arc<dyn Disk>,
    options: LogOptions,
    /// The segments, oldest first. Records are written to the last one.
    segments: VecDeque<Segment>,
    /// The offset of the next record in the last segment.
    offset: u64,
    /// True if a write to the last segment failed. It may have left a part there, so the next
    /// record begins a new segment.
    is_sealed: bool,
    /// The sequence number of the next record.
    sequence: u64,
    next_segment: u64,
    durable: LogState,
    pending: PendingWrites,
    /// The next record: free space for the header, then the payload.
    buffer: Vec<u8>,
    /// True if a spare segment is needed and `take_spare_wanted` has not reported it yet.
    spare_wanted: bool,
    /// True while another thread writes a record.
    writes_long_record: bool,
    /// True between `begin_flush` and `end_flush`.
    has_unsynced_record: bool,
    has_failed: bool,
}

/// A record that is written, but not durable yet.
#[must_use]
pub struct UnsyncedRecord {
    disk: Arc<dyn Disk>,
    file: String,
}

impl UnsyncedRecord {
    /// Makes the record durable. Any thread may call this. Give the result to `Log::end_flush`.
    pub fn sync(self) -> Result<(), DiskError> {
        self.disk.sync(&self.file)
    }
}

/// The state that results from the writes in the buffer.
#[derive(Debug, Clone, Copy)]
struct PendingWrites {
    state: LogState,
    index_max: LogIndex,
    reset: bool,
}

/// The end of the recovered log, where appending continues.
pub(super) struct LogEnd {
    pub(super) segments: VecDeque<Segment>,
    pub(super) offset: u64,
    pub(super) sequence: u64,
    pub(super) next_segment: u64,
    pub(super) state: LogState,
}

impl Log {
    pub(super) fn new(disk: Arc<dyn Disk>, options: LogOptions, end: LogEnd) -> Log {
        let pending = PendingWrites { state: end.state, index_max: LogIndex(0), reset: false };
        Log {
            disk,
            options,
            segments: end.segments,
            offset: end.offset,
            is_sealed: false,
            sequence: end.sequence,
            next_segment: end.next_segment,
            durable: end.state,
            pending,
            buffer: vec![0; HEADER_BYTES],
            spare_wanted: true,
            writes_long_record: false,
            has_unsynced_record: false,
            has_failed: false,
        }
    }

    /// Appends a write to the buffer. The next `flush` makes it durable.
    ///
    /// If the write does not fit into the current record, the pending writes are flushed first.
    /// After an error, the write was not appended.
    pub fn append(&mut self, write: &LogWrite) -> Result<(), LogError> {
        if write.is_empty() {
            return Ok(());
        }
        let bytes = self.flush_if_full(write)?;
        self.pending.include(write);
        self.buffer.reserve(bytes);
        encode(write, &mut self.buffer);
        Ok(())
    }

    /// Flushes the pending writes if `write` does not fit into the same record. Returns the largest
    /// size that it can have there.
    fn flush_if_full(&mut self, write: &LogWrite) -> Result<usize, LogError> {
        assert!(!self.writes_long_record, "nothing follows a record before it is durable");
        if self.has_failed {
            return Err(LogError::Failed);
        }
        let (bytes, limit) = (encoded_len_max(write), self.options.record_bytes_max);
        if bytes > limit {
            return Err(LogError::TooLong { bytes, limit });
        }
        if self.buffer.len().saturating_sub(HEADER_BYTES).saturating_add(bytes) > limit {
            self.flush()?;
        }
        Ok(bytes)
    }

    /// Makes all pending writes durable, with one write to the disk and one sync. After a crash,
    /// the log has all of them or none.
    pub fn flush(&mut self) -> Result<(), LogError> {
        match self.begin_flush()? {
            Some(record) => self.end_flush(record.sync()),
            None => Ok(()),
        }
    }

    /// Does the work of `flush` up to the sync. Until `end_flush`, writes can be appended, but not
    /// flushed. Returns `None` if the pending writes are durable already, because there were none or
    /// they have begun a segment.
    pub fn begin_flush(&mut self) -> Result<Option<UnsyncedRecord>, LogError> {
        assert!(!self.has_unsynced_record, "no record follows another before that is durable");
        if self.has_failed {
            return Err(LogError::Failed);
        }
        if !self.has_pending() {
            return Ok(None);
        }
        let clear = self.encrypt_buffer().inspect_err(|_| self.has_failed = true)?;
        let payload = self.buffer.len().saturating_sub(HEADER_BYTES);
        let needed = u64_of(record_len(payload));
        let segment = self.segments.back().copied().filter(|segment| {
            !self.is_sealed && self.offset.saturating_add(needed) <= segment.bytes
        });
        let outcome = match segment {
            Some(segment) => self.write_record(segment).map(Some),
            None => self.begin_segment(needed).map(|()| None),
        };
        if let Some(clear) = clear {
            self.buffer = clear;
        }
        match outcome {
            Ok(record) => {
                self.mark_record_written(needed);
                self.has_unsynced_record = record.is_some();
                Ok(record)
            }
            Err(DiskError::NoSpace { .. }) => Err(LogError::NoSpace),
            Err(error) => {
                self.has_failed = true;
                Err(LogError::Fatal(error))
            }
        }
    }

    /// Ends a flush with the result of `UnsyncedRecord::sync`.
    pub fn end_flush(&mut self, synced: Result<(), DiskError>) -> Result<(), LogError> {
        self.has_unsynced_record = false;
        self.has_failed |= synced.is_err();
        synced.map_err(LogError::Fatal)
    }

    /// Encrypts the buffer if there is a key. Then it returns the earlier buffer, to which more writes
    /// are appended if the disk is full.
    fn encrypt_buffer(&mut self) -> Result<Option<Vec<u8>>, LogError> {
        let Some(key) = &self.disk.cipher().key else { return Ok(None) };
        let payload = self.buffer.get(HEADER_BYTES..).unwrap_or_default();
        let mut record = Vec::with_capacity(record_len(encrypted_len(payload.len())));
        record.resize(HEADER_BYTES, 0);

        let record = key.encrypt(RecordLocation::Log { sequence: self.sequence }, payload, record);
        let record =
            record.map_err(DiskError::for_encryption("the log")).map_err(LogError::Fatal)?;
        Ok(Some(std::mem::replace(&mut self.buffer, record)))
    }

    /// Begins a long write. Another thread carries it out (`LongRecord::write`), together with all
    /// pending writes. Nothing can be appended until `end_long_record`.
    pub fn begin_long_record(&mut self, write: LogWrite) -> Result<LongRecord, LogError> {
        assert!(!self.has_unsynced_record, "no record follows another before that is durable");
        self.flush_if_full(&write)?;
        self.pending.include(&write);
        self.writes_long_record = true;
        let earlier = std::mem::replace(&mut self.buffer, vec![0; HEADER_BYTES]);
        Ok(LongRecord { disk: Arc::clone(&self.disk), head: self.next_header(), earlier, write })
    }

    /// Ends a long write. If the disk was full, all its writes are pending again, as after `flush`.
    pub fn end_long_record(&mut self, written: WrittenLongRecord) -> Result<(), LogError> {
        let WrittenLongRecord { record, outcome } = written;
        self.writes_long_record = false;
        match outcome {
            Ok(bytes) => {
                self.push_segment(bytes.saturating_add(u64_of(SEGMENT_HEADER_BYTES)));
                self.mark_record_written(bytes);
                Ok(())
            }
            Err(DiskError::NoSpace { .. }) => {
                self.buffer = record.earlier;
                encode(&record.write, &mut self.buffer);
                Err(LogError::NoSpace)
            }
            Err(error) => {
                self.has_failed = true;
                Err(LogError::Fatal(error))
            }
        }
    }

    /// Returns the size of the pending writes.
    pub fn pending_bytes(&self) -> u64 {
        u64_of(self.buffer.len().saturating_sub(HEADER_BYTES))
    }

    /// Returns whether there are writes to flush.
    pub(crate) fn has_pending(&self) -> bool {
        self.buffer.len() > HEADER_BYTES
    }

    /// Returns the position of the last durable entry.
    #[cfg(test)]
    pub(super) fn durable_last(&self) -> LogPosition {
        self.durable.last
    }

    /// Returns whether a spare segment is needed, and clears the flag. It is set at the start, and
    /// whenever a new segment begins. If it was set, `prepare_spare` must be called on another
    /// thread.
    pub fn take_spare_wanted(&mut self) -> bool {
        std::mem::take(&mut self.spare_wanted)
    }

    /// Sets the size of all future segments.
    pub fn set_segment_bytes(&mut self, bytes: u64) {
        self.options.segment_bytes = bytes;
    }

    /// Returns the size limits of this log.
    pub fn options(&self) -> LogOptions {
        self.options
    }

    /// Returns the size of the log on the disk. A snapshot can free all of it except the last
    /// segment.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Returns whether a snapshot at `index` would allow at least one segment to be deleted.
    pub fn shrinks_with(&self, index: LogIndex) -> bool {
        self.segments.len() > 1
            && self.segments.front().is_some_and(|oldest| oldest.index_max <= index)
    }

    /// Returns how many bytes still fit into the last segment. Their space is allocated, so they
    /// can be written even if the disk is full.
    pub fn segment_free_bytes(&self) -> u64 {
        let last = self.segments.back().filter(|_| !self.is_sealed);
        let rest = last.map_or(0, |last| last.bytes.saturating_sub(self.offset));
        rest.saturating_sub(u64_of(self.buffer.len()))
    }

    /// Returns how many bytes can be freed after the next write, if there is a snapshot at the
    /// index `snapshot`. This is the size of the last segment if it is full: the next write begins
    /// a new one, and the snapshot then replaces the old one.
    pub fn reclaimable_bytes(&self, snapshot: LogIndex) -> u64 {
        let Some(last) = self.segments.back() else { return 0 };
        let is_full = self.offset.saturating_add(u64_of(record_len(0))) > last.bytes;
        if is_full && last.index_max <= snapshot { last.bytes } else { 0 }
    }

    /// Deletes the segments that are no longer needed because of a durable and verified snapshot at
    /// the index `snapshot`. Returns how many it deleted. After an error, some may be left; the
    /// next call or the next start deletes them.
    pub fn prune(&mut self, snapshot: LogIndex) -> Result<usize, DiskError> {
        if self.writes_long_record {
            // To make the removal durable, the caller would have to wait for the long write.
            return Ok(0);
        }
        let mut removed: usize = 0;
        while self.segments.len() > 1
            && let Some(oldest) = self.segments.front().copied()
            && oldest.index_max <= snapshot
        {
            match self.disk.remove(&segment_file(oldest.number)) {
                Ok(()) | Err(DiskError::Missing { .. }) => {}
                Err(error) => return Err(error),
            }
            self.segments.pop_front();
            removed = removed.saturating_add(1);
        }
        if removed > 0 {
            self.disk.sync_directory()?;
        }
        Ok(removed)
    }

    fn write_record(&mut self, segment: Segment) -> Result<UnsyncedRecord, DiskError> {
        let id = RecordId { segment: segment.number, sequence: self.sequence };
        let payload = self.buffer.len().saturating_sub(HEADER_BYTES);
        let mask = seal(&mut self.buffer, id, self.offset);
        let file = segment_file(segment.number);
        if let Err(error) = self.disk.write(&file, self.offset, &self.buffer) {
            unseal(&mut self.buffer, payload, mask);
            self.is_sealed = true;
            return Err(error);
        }
        Ok(UnsyncedRecord { disk: Arc::clone(&self.disk), file })
    }

    /// Writes the record as the first one of a new segment. The segment gets its final name when it
    /// is durable.
    fn begin_segment(&mut self, record_bytes: u64) -> Result<(), DiskError> {
        let number = self.next_segment;
        let needed = record_bytes.saturating_add(u64_of(SEGMENT_HEADER_BYTES));
        let (file, bytes) = self.empty_file(number, needed)?;
        let id = RecordId { segment: number, sequence: self.sequence };
        let payload = self.buffer.len().saturating_sub(HEADER_BYTES);
        let mask = seal(&mut self.buffer, id, u64_of(SEGMENT_HEADER_BYTES));
        let write_record = || self.disk.write(&file, u64_of(SEGMENT_HEADER_BYTES), &self.buffer);
        if let Err(error) = write_segment(&*self.disk, &file, &self.next_header(), write_record) {
            unseal(&mut self.buffer, payload, mask);
            return Err(error);
        }
        self.spare_wanted = true;
        self.push_segment(bytes);
        Ok(())
    }

    /// Returns the header of the next segment.
    fn next_header(&self) -> SegmentHeader {
        SegmentHeader {
            number: self.next_segment,
            first_sequence: self.sequence,
            hard_state: self.durable.hard_state,
            last: self.durable.last,
        }
    }

    fn push_segment(&mut self, bytes: u64) {
        let number = self.next_segment;
        self.next_segment = number.saturating_add(1);
        self.segments.push_back(Segment { number, bytes, index_max: LogIndex(0) });
        self.offset = u64_of(SEGMENT_HEADER_BYTES);
        self.is_sealed = false;
    }

    /// Returns the name and the size of a file of zeros with space for `needed` bytes. This is the
    /// spare file if it is large enough, and a new file otherwise.
    fn empty_file(&self, number: u64, needed: u64) -> Result<(String, u64), DiskError> {
        match self.disk.size(SPARE) {
            Ok(size) if size >= needed => return Ok((SPARE.to_owned(), size)),
            Ok(_) | Err(DiskError::Missing { .. }) => {}
            Err(error) => return Err(error),
        }
        let file = temporary(&segment_file(number));
        let bytes = needed.max(self.options.segment_bytes);
        match self.disk.create(&file, bytes) {
            Ok(()) => Ok((file, bytes)),
            // An almost full disk may still have space for this record alone.
            Err(error) if error.is_no_space() && needed < bytes => {
                self.disk.create(&file, needed)?;
                Ok((file, needed))
            }
            Err(error) => Err(error),
        }
    }

    fn mark_record_written(&mut self, bytes: u64) {
        self.offset = self.offset.saturating_add(bytes);
        self.sequence = self.sequence.saturating_add(1);
        self.durable = self.pending.state;
        if self.pending.reset {
            // The snapshot replaced the log, so entries with higher indexes are void.
            for segment in &mut self.segments {
                segment.index_max = segment.index_max.min(self.pending.state.last.index);
            }
        }
        if let Some(segment) = self.segments.back_mut() {
            segment.index_max = segment.index_max.max(self.pending.index_max);
        }
        self.pending = PendingWrites { state: self.durable, index_max: LogIndex(0), reset: false };
        self.buffer.truncate(HEADER_BYTES);
        if self.buffer.capacity() > BUFFER_BYTES_KEPT {
            self.buffer.shrink_to(BUFFER_BYTES_KEPT);
        }
    }
}

impl PendingWrites {
    fn include(&mut self, write: &LogWrite) {
        if let Some(hard_state) = write.hard_state {
            self.state.hard_state = hard_state;
        }
        if let Some(reset) = write.reset {
            self.state.last = reset;
            self.index_max = LogIndex(0);
            self.reset = true;
        }
        for entry in &write.entries {
            assert!(
                entry.index.0 <= self.state.last.index.0 + 1,
                "an appended entry must not leave a gap in the log"
            );
            self.state.last = LogPosition { index: entry.index, term: entry.term };
            self.index_max = self.index_max.max(entry.index);
        }
    }
}

/// Creates the file that will become the next segment. Otherwise, the first flush to a new segment
/// would have to write megabytes of zeros.
///
/// Call this when `Log::take_spare_wanted` returns true, but not on the agent's thread, and only
/// from one thread at a time.
pub fn prepare_spare(disk: &dyn Disk, options: LogOptions) -> Result<(), DiskError> {
    match disk.size(SPARE) {
        Ok(_) => return Ok(()),
        Err(DiskError::Missing { .. }) => {}
        Err(error) => return Err(error),
    }
    let file = temporary(SPARE);
    disk.create(&file, options.segment_bytes)?;
    disk.sync(&file)?;
    disk.rename(&file, SPARE)
}
