//! The files of the event log. They store numbered records, each with a time.
//!
//! A segment is filled with zeros when it is created, so a write needs no more space. Its name has the
//! owner, the creation time of the log, and the number of its first record. Each record has a checksum.
//!
//! The event log never takes the last space of the disk, and a failed write never stops the node. If space is
//! short, it deletes its oldest records. If it cannot write, the records wait in memory, up to a limit. A reader
//! sees from the numbers whether records are missing.

use super::disk::replace_stored;
use super::encryption::cipher::{Cipher, RecordLocation};
use super::reserve::Reserve;
use super::{Disk, DiskError, is_zero, take_u32, take_u64, u64_of, usize_of};
use crate::limits::{
    EVENT_LOG_BYTES_MAX, EVENT_LOG_PART, EVENT_READ_BYTES, EVENT_RING_BYTES_MAX,
    EVENT_SEGMENT_BYTES_MIN, EVENT_SEGMENTS,
};
use quorate_model::base::time::EventTime;
use std::collections::VecDeque;
use std::sync::Arc;

pub(super) const PREFIX: &str = "events-";
/// Bytes of the length and of the checksum of a record.
const FRAME_BYTES: usize = 8;
/// Bytes of the number and of the two times of a record.
const HEAD_BYTES: usize = 24;
/// Bytes that must stay free when the only segment is created.
const LAST_FREE_BYTES: u64 = 512 << 10;

/// The writer of the event log.
pub struct EventLog {
    files: EventFiles,
    owner: u64,
    bytes_max: u64,
    /// The bytes that are used in the newest segment.
    used_bytes: u64,
    next: u64,
    latest: EventTime,
    /// The records directly before `next` that are not written yet.
    unwritten: VecDeque<EventRecord>,
}

/// The segments of the event log at one moment, for readers.
#[derive(Clone)]
pub struct EventFiles {
    disk: Arc<dyn Disk>,
    segments: Arc<Vec<EventSegment>>,
    /// The time at which the log was created.
    pub created: EventTime,
}

#[derive(Clone)]
struct EventSegment {
    file: String,
    size: u64,
    first: u64,
    latest_before: EventTime,
}

/// A record of the event log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventRecord {
    pub number: u64,
    pub(crate) time: EventTime,
    /// The latest time of all earlier records. Times need not increase.
    pub latest_before: EventTime,
    pub content: Vec<u8>,
}

/// The position of a reader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EventCursor {
    /// The number of the next record for the reader.
    pub next: u64,
    /// The first number of a segment, and an offset in it that is not behind this record.
    resume_at: (u64, u64),
}

impl EventLog {
    /// Opens the log of `owner` on a file system of `total_bytes`, and returns its last record, too. Deletes
    /// the logs of other owners, and an unfinished write.
    ///
    /// # Errors
    /// The files cannot be read or deleted.
    pub fn open(
        disk: Arc<dyn Disk>,
        owner: u64,
        total_bytes: u64,
        now: EventTime,
    ) -> Result<(Self, Option<EventRecord>), DiskError> {
        let (mut segments, mut created) = (Vec::new(), now);
        for (segment, segment_owner, since) in list_segments(&*disk)? {
            match segment.read(&*disk, 0)?.0.first() {
                Some(record) if segment_owner == owner && record.number >= segment.first => {
                    created = since;
                    segments.push(EventSegment { latest_before: record.latest_before, ..segment });
                }
                Some(_) | None => disk.remove(&segment.file)?,
            }
        }
        let (used, last) = match segments.last() {
            Some(segment) => Reserve::release_if_needed(&*disk, || segment.recover(&*disk))?,
            None => (0, None),
        };
        let log = Self {
            files: EventFiles { disk, segments: Arc::new(segments), created },
            owner,
            unwritten: VecDeque::new(),
            bytes_max: EVENT_LOG_BYTES_MAX.min(total_bytes / EVENT_LOG_PART),
            used_bytes: used,
            next: last.as_ref().map_or(0, |last| last.number.saturating_add(1)),
            latest: last.as_ref().map(|it| it.time.max(it.latest_before)).unwrap_or_default(),
        };
        Ok((log, last))
    }

    pub fn files(&self) -> &EventFiles {
        &self.files
    }

    /// Returns the number of the next record.
    pub fn next(&self) -> u64 {
        self.next
    }

    /// Returns the latest time of all records.
    pub fn latest(&self) -> EventTime {
        self.latest
    }

    /// Deletes all records, before any is added.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn clear(&mut self, now: EventTime) -> Result<(), DiskError> {
        (self.next, self.latest, self.files.created) = (0, EventTime(0), now);
        let segments = std::mem::take(&mut self.files.segments);
        segments.iter().try_for_each(|segment| self.files.disk.remove(&segment.file))
    }

    /// Returns the next record, which must be passed to `add`.
    pub fn record(&self, time: EventTime, content: Vec<u8>) -> EventRecord {
        EventRecord { number: self.next, time, latest_before: self.latest, content }
    }

    /// Adds a record. `write` stores it.
    pub fn add(&mut self, record: EventRecord) {
        (self.next, self.latest) = (record.number.saturating_add(1), self.latest.max(record.time));
        self.unwritten.push_back(record);
    }

    /// Writes the added records. They are durable after `EventFiles::sync`.
    ///
    /// # Errors
    /// The next call tries again for the newest `EVENT_RING_BYTES_MAX` of the unwritten records.
    pub fn write(&mut self) -> Result<(), DiskError> {
        self.write_all().inspect_err(|_| {
            let mut bytes: u64 = self.unwritten.iter().map(EventRecord::length).sum();
            while bytes > u64_of(EVENT_RING_BYTES_MAX) {
                bytes -= self.unwritten.pop_front().map_or(bytes, |oldest| oldest.length());
            }
        })
    }

    fn write_all(&mut self) -> Result<(), DiskError> {
        while let Some(first) = self.unwritten.front() {
            let cipher = self.files.disk.cipher();
            let mut end = self.used_bytes;
            let segment = self.files.segments.last();
            let fits = |record: &&EventRecord| {
                end = end.saturating_add(record.stored_length(cipher));
                segment.is_some_and(|segment| end <= segment.size)
            };
            let mut bytes = Vec::new();
            let count = self.unwritten.iter().take_while(fits).count();
            for record in self.unwritten.iter().take(count) {
                record.encode(cipher, &mut bytes)?;
            }
            match segment.filter(|_| count > 0) {
                Some(segment) => {
                    self.files.disk.write(&segment.file, self.used_bytes, &bytes)?;
                    self.used_bytes = self.used_bytes.saturating_add(u64_of(bytes.len()));
                    self.unwritten.drain(..count);
                }
                None => self.begin_segment(&first.clone())?,
            }
        }
        Ok(())
    }

    /// Creates a segment for `first`. The segments grow with the log.
    fn begin_segment(&mut self, first: &EventRecord) -> Result<(), DiskError> {
        self.files.sync()?;
        let EventFiles { disk, segments, created } = &mut self.files;
        let segments = Arc::make_mut(segments);
        let stored = |all: &[EventSegment]| all.iter().map(|it| it.size).sum::<u64>();
        let (free, mut bytes_max) = (disk.free_bytes()?, self.bytes_max);
        if free < bytes_max.saturating_mul(3) {
            bytes_max = bytes_max.min(stored(segments));
        }
        let size = stored(segments).min(bytes_max / EVENT_SEGMENTS);
        let size = size.max(EVENT_SEGMENT_BYTES_MIN).max(first.stored_length(disk.cipher()));
        while !segments.is_empty() && stored(segments).saturating_add(size) > bytes_max {
            disk.remove(&segments.remove(0).file)?;
        }
        let file = format!("{PREFIX}{:016x}-{:016x}-{:016x}", self.owner, created.0, first.number);
        if segments.is_empty() && free < size.saturating_add(LAST_FREE_BYTES) {
            return Err(DiskError::NoSpace { file });
        }
        disk.create(&file, size)?;
        let (first, latest_before) = (first.number, first.latest_before);
        segments.push(EventSegment { file, size, first, latest_before });
        self.used_bytes = 0;
        disk.sync_directory()
    }
}

impl EventFiles {
    /// Makes the written records durable.
    ///
    /// # Errors
    /// They may be lost.
    pub fn sync(&self) -> Result<(), DiskError> {
        self.segments.last().map_or(Ok(()), |segment| self.disk.sync(&segment.file))
    }

    /// Returns the number of the first record in each segment, with the latest time before it.
    pub fn segment_starts(&self) -> impl Iterator<Item = (u64, EventTime)> {
        self.segments.iter().map(|segment| (segment.first, segment.latest_before))
    }

    /// Returns some records from `cursor` on, and moves it behind them. The first one must be written.
    /// It has a higher number than the cursor if records were deleted or are damaged. There is none if that
    /// applies to all.
    pub fn read(&self, cursor: &mut EventCursor) -> Vec<EventRecord> {
        let from = self.segments.partition_point(|segment| segment.first <= cursor.next);
        for segment in self.segments.iter().skip(from.saturating_sub(1)) {
            let mut offset =
                if cursor.resume_at.0 == segment.first { cursor.resume_at.1 } else { 0 };
            // The file may have been deleted in the meantime.
            while let Ok((mut records, end)) = segment.read(&*self.disk, offset)
                && end > offset
            {
                offset = end;
                records.retain(|record| record.number >= cursor.next);
                if let Some(last) = records.last() {
                    let next = last.number.saturating_add(1);
                    *cursor = EventCursor { next, resume_at: (segment.first, end) };
                    return records;
                }
            }
        }
        Vec::new()
    }
}

impl EventCursor {
    /// Returns the position before the record `next`.
    pub fn before(next: u64) -> Self {
        Self { next, resume_at: (0, 0) }
    }
}

impl EventSegment {
    /// Returns some valid records from `offset` on, and the offset behind them.
    fn read(&self, disk: &dyn Disk, offset: u64) -> Result<(Vec<EventRecord>, u64), DiskError> {
        let left = usize_of(self.size.saturating_sub(offset));
        let mut bytes = disk.read(&self.file, offset, left.min(EVENT_READ_BYTES))?;
        let length = take_u32(&mut bytes.as_slice()).map_or(0, |length| usize_of(length.into()));
        if (bytes.len()..left).contains(&length.saturating_add(FRAME_BYTES - 1)) {
            bytes = disk.read(&self.file, offset, length + FRAME_BYTES)?;
        }
        let (mut rest, mut records) = (bytes.as_slice(), Vec::new());
        while let Some((record, after)) = EventRecord::decode(disk.cipher(), rest) {
            records.push(record);
            rest = after;
        }
        Ok((records, offset.saturating_add(u64_of(bytes.len() - rest.len()))))
    }

    /// Returns the offset behind the valid records, and the last one.
    fn scan(&self, disk: &dyn Disk) -> Result<(u64, Option<EventRecord>), DiskError> {
        let (mut used, mut last) = (0, None);
        loop {
            let (mut records, end) = self.read(disk, used)?;
            let Some(record) = records.pop() else { return Ok((used, last)) };
            (used, last) = (end, Some(record));
        }
    }

    /// Returns the result of `scan`, and overwrites everything after the valid records with zeros.
    fn recover(&self, disk: &dyn Disk) -> Result<(u64, Option<EventRecord>), DiskError> {
        let (used, last) = self.scan(disk)?;
        let mut rest = disk.read(&self.file, used, usize_of(self.size.saturating_sub(used)))?;
        if !is_zero(&rest) {
            rest.fill(0);
            disk.write(&self.file, used, &rest)?;
        }
        // After the end of a process, the records may exist only in memory.
        disk.sync(&self.file)?;
        Ok((used, last))
    }
}

impl EventRecord {
    fn length(&self) -> u64 {
        u64_of(FRAME_BYTES + HEAD_BYTES + self.content.len())
    }

    fn stored_length(&self, cipher: &Cipher) -> u64 {
        u64_of(FRAME_BYTES + HEAD_BYTES + cipher.stored_len(self.content.len()))
    }

    fn encode(&self, cipher: &Cipher, out: &mut Vec<u8>) -> Result<(), DiskError> {
        let content =
            cipher.to_stored(RecordLocation::Event { number: self.number }, &self.content);
        let content = content.map_err(DiskError::for_encryption("an event"))?;
        let head = [self.number, self.time.0, self.latest_before.0].map(u64::to_le_bytes);
        let mut checksum = crc32fast::Hasher::new();
        checksum.update(head.as_flattened());
        checksum.update(&content);
        let length = u32::try_from(HEAD_BYTES + content.len()).unwrap_or(u32::MAX);
        out.extend_from_slice([length, checksum.finalize()].map(u32::to_le_bytes).as_flattened());
        out.extend_from_slice(head.as_flattened());
        out.extend_from_slice(&content);
        Ok(())
    }

    /// Returns the record at the beginning of `bytes`, and the bytes after it.
    fn decode<'a>(cipher: &Cipher, mut bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (length, checksum) = (take_u32(&mut bytes)?, take_u32(&mut bytes)?);
        let (mut body, rest) = bytes.split_at_checked(usize_of(length.into()))?;
        if crc32fast::hash(body) != checksum {
            return None;
        }
        let number = take_u64(&mut body)?;
        let (time, latest_before) = (take_u64(&mut body)?, take_u64(&mut body)?);
        let (time, latest_before) = (EventTime(time), EventTime(latest_before));
        let content =
            cipher.to_plaintext(RecordLocation::Event { number }, body.into())?.into_owned();
        Some((Self { number, time, latest_before, content }, rest))
    }
}

/// Returns the segments in the order of their names, each with its owner and the creation time of its log.
fn list_segments(disk: &dyn Disk) -> Result<Vec<(EventSegment, u64, EventTime)>, DiskError> {
    let mut segments = Vec::new();
    for file in disk.list()? {
        let parts = file.strip_prefix(PREFIX).unwrap_or_default().split('-');
        let numbers: Option<Vec<u64>> = parts.map(|it| u64::from_str_radix(it, 16).ok()).collect();
        if let Some(&[owner, created, first]) = numbers.as_deref() {
            let (size, latest_before) = (disk.size(&file)?, EventTime(0));
            segments.push((
                EventSegment { file, size, first, latest_before },
                owner,
                EventTime(created),
            ));
        }
    }
    Ok(segments)
}

/// Writes the valid records of each segment again, with the present key.
pub(super) fn rewrite_events(disk: &dyn Disk) -> Result<(), DiskError> {
    for (segment, ..) in list_segments(disk)? {
        let old = disk.read(&segment.file, 0, usize_of(segment.size))?;
        let mut rest = old.as_slice();
        let mut new = Vec::new();
        while let Some((record, after)) = EventRecord::decode(disk.cipher(), rest) {
            record.encode(disk.cipher(), &mut new)?;
            rest = after;
        }

        // On a full disk, a new segment would replace this one, so it keeps its unused space.
        new.resize(new.len().max(old.len()), 0);
        replace_stored(disk, &segment.file, &new)?;
    }
    Ok(())
}

/// Reads the event log, and returns the files at whose end records are missing.
///
/// # Errors
/// A file cannot be read.
pub fn verify_events(disk: &dyn Disk) -> Result<Vec<String>, DiskError> {
    let (mut incomplete, mut previous) = (Vec::new(), None);
    for (segment, ..) in list_segments(disk)? {
        let next =
            segment.scan(disk)?.1.map_or(segment.first, |last| last.number.saturating_add(1));
        let before = previous.replace((segment.file, next));
        incomplete.extend(before.filter(|(_, next)| *next != segment.first).map(|(file, _)| file));
    }
    Ok(incomplete)
}

#[cfg(test)]
mod tests;
