//! Recovery at the start of a member: returns everything that was durable, or an error.

use super::commit_index::{self, read_commit_index};
use super::disk::{Disk, DiskError, replace_file};
use super::encryption::cipher::{Cipher, RecordLocation};
use super::identity;
use super::log::codec::decode;
use super::log::record::{FoundRecord, RecordId, find};
use super::log::segment::{SEGMENT_HEADER_BYTES, SegmentHeader, segment_file, segment_number};
use super::log::{Log, LogEnd, LogOptions, LogState, SPARE, Segment};
use super::reserve::Reserve;
use super::snapshot::{SnapshotFileError, snapshot_index, verify_snapshot};
use super::{u64_of, usize_of};
use crate::raft::{HardState, LogEntry, LogPosition, LogWrite, RecoveredLog, SnapshotMeta};
use quorate_model::base::advice::DAMAGED;
use quorate_model::base::ids::LogIndex;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// The kind of damage in a record whose checksum is valid.
pub(super) const NOT_AUTHENTIC: &str = "a record was changed, or is not encrypted with this key";

/// The reason why a member cannot start from its disk. No durable data was changed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// Durable data is damaged. Without it, the member could lose acknowledged entries, or vote twice
    /// in a term.
    #[error(
        "{file} is damaged at byte {offset}: {what}. The data was not changed. This node must not \
         start from it. {DAMAGED}"
    )]
    Corrupt {
        /// The damaged file.
        file: String,
        /// The offset of the damage in the file.
        offset: u64,
        /// The kind of damage.
        what: String,
    },
    /// Files of the log are missing, or its end is. The rest must not be used, because other
    /// members and clients rely on the missing part.
    #[error(
        "a part of the log is missing in the data directory: {what}. This node must not start \
         without it. {DAMAGED}"
    )]
    Incomplete {
        /// The part that is missing.
        what: String,
    },
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// A record that was being written when the member stopped, and never became durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornRecord {
    /// The file of the segment.
    pub file: String,
    /// The offset of the record in the file.
    pub offset: u64,
}

/// The data with which a member starts.
pub struct Recovered {
    /// The log, open for appending.
    pub log: Log,
    /// The log and the snapshot from which Raft continues. The snapshot is complete and verified.
    pub raft: RecoveredLog,
    /// The torn record that was removed from the end of the log, if there was one.
    pub torn_record: Option<TornRecord>,
    /// Newer snapshots that are damaged. An older snapshot and the log replace them.
    pub damaged_snapshots: Vec<String>,
}

/// The data with which a member would start.
pub struct Verified {
    /// See `Recovered`.
    pub raft: RecoveredLog,
    /// See `Recovered`. The torn record is still in the log.
    pub torn_record: Option<TornRecord>,
    /// See `Recovered`.
    pub damaged_snapshots: Vec<String>,
    /// The number of segments that the log needs.
    pub segments: usize,
    /// The total size of these segments.
    pub log_bytes: u64,
}

/// Reads the data directory as `recover` does, but changes nothing. Operators use it to check a
/// directory. No process may be using the directory.
pub fn verify(disk: &dyn Disk) -> Result<Verified, RecoveryError> {
    let files = disk.list()?;
    let scan = LogScan::read(disk, &files)?;
    let snapshots = Snapshots::read(disk, &files)?;
    let (raft, _) = combine(&scan, &snapshots, read_commit_index(disk))?;
    check_complete(&files, &scan, &raft, read_commit_index(disk))?;
    Ok(Verified {
        raft,
        torn_record: scan.torn_record(),
        damaged_snapshots: snapshots.damaged,
        segments: scan.segments.len(),
        log_bytes: scan.segments.iter().map(|segment| segment.bytes).sum(),
    })
}

/// Removes files that an earlier process has not finished, and the spare segment.
pub(super) fn remove_unfinished(disk: &dyn Disk) -> Result<(), DiskError> {
    let files = disk.list()?;
    let mut unfinished = files.iter().filter(|file| file.ends_with(".tmp") || *file == SPARE);
    unfinished.try_for_each(|file| disk.remove(file))
}

/// Reads the data directory and opens the log for appending. Everything that it returns is durable.
/// Removes unfinished files and records.
pub fn recover(disk: Arc<dyn Disk>, options: LogOptions) -> Result<Recovered, RecoveryError> {
    let files = disk.list()?;
    let scan = LogScan::read(&*disk, &files)?;
    let snapshots = Snapshots::read(&*disk, &files)?;
    let committed = read_commit_index(&*disk);
    let (raft, matches_log) = combine(&scan, &snapshots, committed)?;
    check_complete(&files, &scan, &raft, committed)?;

    remove_unfinished(&*disk)?;
    for number in &scan.obsolete_segments {
        disk.remove(&segment_file(*number))?;
    }
    let cut = Reserve::release_if_needed(&*disk, || scan.repair(&*disk))?;
    // An earlier process may have been killed between a rename and the sync that makes it durable.
    disk.sync_directory()?;

    let mut log = Log::new(disk, options, scan.end());
    if !matches_log {
        // A snapshot was installed, but the write that resets the log to it is missing.
        let hard_state = Some(raft.hard_state);
        let reset = LogWrite { hard_state, reset: Some(raft.base()), entries: Vec::new() };
        let appended = log.append(&reset);
        assert!(appended.is_ok(), "cannot append the reset to the recovered log: {appended:?}");
    }
    Ok(Recovered { log, raft, torn_record: cut, damaged_snapshots: snapshots.damaged })
}

/// Returns an error if a part of the log is missing. Each directory with an identity has a segment,
/// and the log is never shorter than the commit index beside it.
fn check_complete(
    files: &[String],
    scan: &LogScan,
    raft: &RecoveredLog,
    committed: LogPosition,
) -> Result<(), RecoveryError> {
    let what = if scan.segments.is_empty() && files.iter().any(|file| file == identity::FILE) {
        "there is no file with a name like log-0000000000000001".to_owned()
    } else if committed.index > raft.last().index {
        format!(
            "it ends with entry {}, but entry {} was committed",
            raft.last().index,
            committed.index
        )
    } else {
        return Ok(());
    };
    Err(RecoveryError::Incomplete { what })
}

/// Begins an empty log. Segments from before are no longer part of it.
pub(super) fn begin_log(disk: &dyn Disk) -> Result<String, DiskError> {
    let last = disk.list()?.iter().filter_map(|file| segment_number(file)).max();
    // Skip one number: recovery deletes all segments before a gap.
    let number = last.map_or(1, |last| last.saturating_add(2));
    let (file, content) = empty_log(number);
    replace_file(disk, &file, &content)?;
    Ok(file)
}

/// Returns the name and the content of a segment with this number that is a log without entries.
pub fn empty_log(number: u64) -> (String, Vec<u8>) {
    let (hard_state, last) = (HardState::default(), LogPosition::default());
    (
        segment_file(number),
        SegmentHeader { number, first_sequence: 1, hard_state, last }.encode().to_vec(),
    )
}

/// Returns whether the directory contains a part of a log or a snapshot.
pub(super) fn has_data(disk: &dyn Disk) -> Result<bool, DiskError> {
    for file in disk.list()? {
        // A segment that has only a header is left over from an interrupted first start.
        let is_used =
            segment_number(&file).is_some() && disk.size(&file)? > u64_of(SEGMENT_HEADER_BYTES);
        if is_used || snapshot_index(&file).is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Replaces the log and the snapshots of a node that joins again as a new member by an empty log.
/// The caller replaces the identity.
pub fn erase(disk: &dyn Disk) -> Result<(), DiskError> {
    let new = begin_log(disk)?;
    for file in disk.list()?.into_iter().filter(|file| *file != new) {
        let is_ours = segment_number(&file).is_some() || snapshot_index(&file).is_some();
        if is_ours || file == SPARE || file == commit_index::FILE {
            disk.remove(&file)?;
        }
    }
    disk.sync_directory()
}

/// The content of the log on the disk.
#[derive(Default)]
struct LogScan {
    segments: VecDeque<Segment>,
    /// Old segments that are no longer needed. Their deletion was interrupted.
    obsolete_segments: Vec<u64>,
    /// The position before the first entry.
    base: LogPosition,
    /// True if `base` comes from the header of the oldest segment. Then the log may also replace
    /// entries from before `base`.
    base_is_head: bool,
    entries: Vec<LogEntry>,
    hard_state: HardState,
    /// The number of the next record.
    sequence: u64,
    /// The offsets where the last record of the last segment begins and ends.
    last_record: Range<usize>,
    /// The end of the non-zero bytes, if there is a torn record after the last complete one.
    torn_until: Option<usize>,
    /// The bytes of the last record, which `repair` writes again.
    last_bytes: Vec<u8>,
}

impl LogScan {
    fn read(disk: &dyn Disk, files: &[String]) -> Result<LogScan, RecoveryError> {
        let mut numbers: Vec<u64> = files.iter().filter_map(|file| segment_number(file)).collect();
        numbers.sort_unstable();
        let needed = contiguous_end(&numbers);
        let mut scan = LogScan { sequence: 1, ..LogScan::default() };
        let superfluous = numbers.len().saturating_sub(needed.len());
        scan.obsolete_segments = numbers.iter().copied().take(superfluous).collect();
        let mut segment = needed.first().map(|number| read_segment(disk, *number)).transpose()?;
        let mut later = needed.iter().skip(1);
        while let Some((head, bytes)) = segment {
            let next = later.next().map(|number| read_segment(disk, *number)).transpose()?;
            let until = next.as_ref().map(|(head, _)| head.first_sequence);
            scan.read_records(&head, &bytes, until, disk.cipher())?;
            segment = next;
        }
        Ok(scan)
    }

    /// Reads the records of a segment: those before the sequence number `until` if a later segment
    /// begins with it, and all of them otherwise.
    fn read_records(
        &mut self,
        head: &SegmentHeader,
        bytes: &[u8],
        until: Option<u64>,
        cipher: &Cipher,
    ) -> Result<(), RecoveryError> {
        let corrupt = |at, what: &str| Err(corrupt(&segment_file(head.number), at, what));
        if self.segments.is_empty() {
            self.base = head.last;
            self.base_is_head = true;
            self.hard_state = head.hard_state;
            self.sequence = head.first_sequence;
        } else if (head.hard_state, head.last) != (self.hard_state, self.last()) {
            return corrupt(0, "the segment does not continue the previous one");
        }
        let number = head.number;
        let length = u64_of(bytes.len());
        self.segments.push_back(Segment { number, bytes: length, index_max: LogIndex(0) });
        let mut at = SEGMENT_HEADER_BYTES;
        self.last_record = at..at;
        while until.is_none_or(|until| self.sequence < until) {
            match find(bytes, at, RecordId { segment: number, sequence: self.sequence }) {
                FoundRecord::Record { payload, next } => {
                    let location = RecordLocation::Log { sequence: self.sequence };
                    let Some(payload) = cipher.to_plaintext(location, payload) else {
                        return corrupt(at, NOT_AUTHENTIC);
                    };
                    if let Err(what) = self.replay_record(&payload) {
                        return corrupt(at, &what);
                    }
                    self.last_record = at..next;
                    self.sequence = self.sequence.saturating_add(1);
                    at = next;
                }
                FoundRecord::Damaged(what) => return corrupt(at, what),
                FoundRecord::Nothing => break,
                FoundRecord::Torn => {
                    let end = bytes.iter().rposition(|byte| *byte != 0);
                    self.torn_until = end.map(|end| end.saturating_add(1));
                    break;
                }
            }
        }
        if until.is_some_and(|until| self.sequence != until) {
            return corrupt(at, "records are missing before the next segment");
        }
        if until.is_none() {
            self.last_bytes = bytes.get(self.last_record.clone()).unwrap_or_default().to_vec();
        }
        Ok(())
    }

    fn replay_record(&mut self, mut payload: &[u8]) -> Result<(), String> {
        while !payload.is_empty() {
            let Some(write) = decode(&mut payload) else {
                return Err("the checksum of a record is valid, but its content is not".to_owned());
            };
            self.replay_write(write)?;
        }
        Ok(())
    }

    fn replay_write(&mut self, write: LogWrite) -> Result<(), String> {
        if let Some(hard_state) = write.hard_state {
            self.hard_state = hard_state;
        }
        if let Some(reset) = write.reset {
            self.base = reset;
            self.base_is_head = false;
            self.entries.clear();
            for segment in &mut self.segments {
                segment.index_max = segment.index_max.min(reset.index);
            }
        }
        for entry in write.entries {
            let (base, last) = (self.base.index.0, self.last().index.0);
            let before = entry.index.0.saturating_sub(1);
            let is_covered = before >= base || self.base_is_head;
            if entry.index.0 == 0 || before > last || !is_covered {
                return Err(format!(
                    "entry {} is outside a log from {base} to {last}",
                    entry.index
                ));
            }
            if before < base {
                // The entry replaces one from a deleted segment. A snapshot contains both, so the
                // term at this position is never needed.
                self.base = LogPosition { index: LogIndex(before), ..LogPosition::default() };
            }
            self.entries.truncate(usize_of(before.saturating_sub(base)));
            if let Some(segment) = self.segments.back_mut() {
                segment.index_max = segment.index_max.max(entry.index);
            }
            self.entries.push(entry);
        }
        Ok(())
    }

    fn last(&self) -> LogPosition {
        self.entries
            .last()
            .map_or(self.base, |entry| LogPosition { index: entry.index, term: entry.term })
    }

    /// Returns the position of the entry at `index`, if the log has it.
    fn position(&self, index: LogIndex) -> Option<LogPosition> {
        if index == self.base.index {
            return Some(self.base);
        }
        let offset = index.0.checked_sub(self.base.index.0)?.checked_sub(1)?;
        let entry = self.entries.get(usize_of(offset))?;
        Some(LogPosition { index: entry.index, term: entry.term })
    }

    fn end(&self) -> LogEnd {
        LogEnd {
            segments: self.segments.clone(),
            offset: u64_of(self.last_record.end),
            sequence: self.sequence,
            next_segment: self.segments.back().map_or(1, |last| last.number.saturating_add(1)),
            state: LogState { hard_state: self.hard_state, last: self.last() },
        }
    }

    /// Repairs the end of the log: writes zeros over a torn record, and writes the last complete
    /// record again. If the process was killed or a sync failed, the complete record may only be in
    /// the page cache.
    fn repair(&self, disk: &dyn Disk) -> Result<Option<TornRecord>, DiskError> {
        let Some(last) = self.segments.back() else { return Ok(None) };
        let file = segment_file(last.number);
        if let Some(until) = self.torn_until {
            const ZEROS: [u8; 4096] = [0; 4096];
            for at in (self.last_record.end..until).step_by(ZEROS.len()) {
                let length = until.saturating_sub(at).min(ZEROS.len());
                disk.write(&file, u64_of(at), ZEROS.get(..length).unwrap_or_default())?;
            }
        }
        disk.write(&file, u64_of(self.last_record.start), &self.last_bytes)?;
        disk.sync(&file)?;
        Ok(self.torn_record())
    }

    /// Returns the record at the end that never became durable, if there is one.
    fn torn_record(&self) -> Option<TornRecord> {
        let last = self.segments.back().filter(|_| self.torn_until.is_some())?;
        Some(TornRecord { file: segment_file(last.number), offset: u64_of(self.last_record.end) })
    }
}

/// Returns the segments at the end that have no gap between their numbers. Older ones remain if
/// their deletion was interrupted. If a needed segment is missing instead, `combine` finds a gap
/// between the snapshot and the log.
fn contiguous_end(numbers: &[u64]) -> &[u64] {
    let gap = numbers.windows(2).rposition(|pair| match pair {
        [a, b] => a.checked_add(1) != Some(*b),
        _ => false,
    });
    numbers.get(gap.map_or(0, |gap| gap.saturating_add(1))..).unwrap_or_default()
}

pub(super) fn read_segment(
    disk: &dyn Disk,
    number: u64,
) -> Result<(SegmentHeader, Vec<u8>), RecoveryError> {
    let file = segment_file(number);
    let size = disk.size(&file)?;
    let bytes = disk.read(&file, 0, usize_of(size))?;
    match SegmentHeader::decode(&bytes) {
        Some(head) if head.number == number => Ok((head, bytes)),
        Some(_) => Err(corrupt(&file, 0, "the file contains another segment")),
        None => Err(corrupt(&file, 0, "the head of the segment is not valid")),
    }
}

pub(super) fn corrupt(file: &str, at: usize, what: &str) -> RecoveryError {
    RecoveryError::Corrupt { file: file.to_owned(), offset: u64_of(at), what: what.to_owned() }
}

/// The snapshots on the disk.
#[derive(Default)]
struct Snapshots {
    newest: Option<SnapshotMeta>,
    /// The damaged snapshots that are newer than `newest`.
    damaged: Vec<String>,
}

impl Snapshots {
    fn read(disk: &dyn Disk, files: &[String]) -> Result<Snapshots, RecoveryError> {
        let mut indexes: Vec<LogIndex> =
            files.iter().filter_map(|file| snapshot_index(file)).collect();
        indexes.sort_unstable();
        let mut snapshots = Snapshots::default();
        for index in indexes.into_iter().rev() {
            match verify_snapshot(disk, index) {
                Ok(meta) => {
                    snapshots.newest = Some(meta);
                    break;
                }
                Err(SnapshotFileError::Corrupt { file, .. }) => snapshots.damaged.push(file),
                Err(SnapshotFileError::Disk(error)) => return Err(RecoveryError::Disk(error)),
            }
        }
        Ok(snapshots)
    }
}

/// Combines the snapshot and the log. `committed` is the commit index from the file beside the log.
/// Also returns whether the log continues from the snapshot.
fn combine(
    scan: &LogScan,
    snapshots: &Snapshots,
    committed: LogPosition,
) -> Result<(RecoveredLog, bool), RecoveryError> {
    let base = snapshots.newest.as_ref().map(|newest| newest.position).unwrap_or_default();
    let log_file = || match (snapshots.damaged.first(), scan.segments.back()) {
        (Some(damaged), _) => damaged.clone(),
        (None, Some(segment)) => segment_file(segment.number),
        (None, None) => segment_file(1),
    };
    if scan.base.index > base.index {
        let (log, snapshot) = (scan.base.index, base.index);
        let what = format!(
            "the log begins after entry {log}, but the newest valid snapshot ends at {snapshot}"
        );
        return Err(corrupt(&log_file(), 0, &what));
    }
    let matches_log = scan.position(base.index) == Some(base);
    let behind = usize_of(base.index.0.saturating_sub(scan.base.index.0));
    let entries = if matches_log { scan.entries.get(behind..) } else { None };
    let mut hard_state = scan.hard_state;
    hard_state.committed = hard_state.committed.max(base.index);
    // Two entries with the same index and term are the same entry.
    if matches_log && scan.position(committed.index) == Some(committed) {
        hard_state.committed = hard_state.committed.max(committed.index);
    }
    hard_state.term = hard_state.term.max(base.term);
    if hard_state.term != scan.hard_state.term {
        hard_state.vote = None;
    }
    let raft = RecoveredLog {
        snapshot: snapshots.newest.clone(),
        hard_state,
        entries: entries.unwrap_or_default().to_vec(),
    };
    if hard_state.committed > raft.last().index {
        let (committed, last) = (hard_state.committed, raft.last().index);
        let what = format!("entry {committed} is committed, but the log ends at {last}");
        return Err(corrupt(&log_file(), 0, &what));
    }
    Ok((raft, matches_log))
}
