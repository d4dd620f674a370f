//! Snapshot files. A snapshot contains the replicated state after one log entry. Its metadata
//! (`SnapshotMeta`) contain the index and the term of this entry, and the members of the cluster at
//! this point. A file gets the name of a snapshot only when it is complete.
//!
//! A file has a header, the encoded state in chunks, and an end record. All numbers are
//! little-endian:
//!
//! ```text
//! header      8 bytes  "QUORSNP\n"
//!             u32      length of the metadata
//!             u32      CRC-32 of the metadata
//!             bytes    metadata, encoded with postcard
//! chunk       u32      length of the data, which is not 0
//!             u32      CRC-32 of the number of the chunk (u64, counted from 0) and the data
//!             bytes    data
//! end record  u32      0
//!             u32      CRC-32 of the two numbers that follow
//!             u64      number of chunks
//!             u64      number of data bytes in all chunks
//! ```
//!
//! With a key, the data of each chunk are encrypted. Lengths and checksums are those of the stored
//! bytes, so `quorate backup` can check its copy without the key.

use super::disk::{Disk, DiskError};
use super::encryption::cipher::{CIPHER_CHUNK_BYTES, RecordLocation, encrypted_len};
use super::recovery::NOT_AUTHENTIC;
use super::{take_u32, temporary, u64_of, usize_of};
use crate::raft::SnapshotMeta;
use quorate_model::base::ids::LogIndex;
use std::sync::Arc;

const MAGIC: [u8; 8] = *b"QUORSNP\n";
const PREFIX: &str = "snapshot-";
/// The largest size of a chunk.
const CHUNK_BYTES_MAX: usize = 1 << 20;
/// The largest size of the metadata.
const META_BYTES_MAX: usize = 1 << 20;
/// The file is synced after this many bytes, so that a sync of the log never waits for a whole
/// snapshot.
const SYNC_BYTES: u64 = 4 << 20;
/// The size of the length and the checksum before a chunk.
const CHUNK_HEADER_BYTES: usize = 8;

/// The reason why a snapshot could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotFileError {
    /// The snapshot is damaged.
    #[error("{file} is damaged at byte {offset}: {what}")]
    Corrupt {
        /// The damaged file.
        file: String,
        /// The offset of the damage in the file.
        offset: u64,
        /// The kind of damage.
        what: &'static str,
    },
    /// The disk failed. An unfinished snapshot is removed.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Writes a snapshot of this node's state, or one that it receives from a peer. Works on any
/// thread.
///
/// If it is dropped before `finish`, it removes the unfinished file.
pub struct SnapshotWriter {
    disk: Arc<dyn Disk>,
    meta: SnapshotMeta,
    offset: u64,
    synced_offset: u64,
    chunks: u64,
    bytes: u64,
    /// Short parts wait here if there is a key, because each encrypted chunk takes extra space.
    collected: Vec<u8>,
    is_finished: bool,
}

impl SnapshotWriter {
    /// Begins a snapshot. Replaces an unfinished one of the same index.
    pub fn begin(
        disk: Arc<dyn Disk>,
        meta: SnapshotMeta,
    ) -> Result<SnapshotWriter, SnapshotFileError> {
        let mut writer = SnapshotWriter {
            disk,
            meta,
            offset: 0,
            synced_offset: 0,
            chunks: 0,
            bytes: 0,
            collected: Vec::new(),
            is_finished: false,
        };
        // Postcard only fails for sequences of unknown length, and there are none here.
        let meta = postcard::to_vec(&writer.meta).unwrap_or_default();
        let mut head = MAGIC.to_vec();
        head.extend_from_slice(&u32_of(meta.len()).to_le_bytes());
        head.extend_from_slice(&crc32fast::hash(&meta).to_le_bytes());
        head.extend_from_slice(&meta);
        writer.disk.create(&writer.temporary(), 0)?;
        writer.put(&head)?;
        Ok(writer)
    }

    /// Appends a part of the state. The reader does not see how the state was divided into parts.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), SnapshotFileError> {
        if self.disk.cipher().key.is_none() {
            return self.write_chunks(bytes);
        }
        self.collected.extend_from_slice(bytes);
        if self.collected.len() < CIPHER_CHUNK_BYTES { Ok(()) } else { self.write_collected() }
    }

    fn write_collected(&mut self) -> Result<(), SnapshotFileError> {
        let collected = std::mem::take(&mut self.collected);
        self.write_chunks(&collected)
    }

    fn write_chunks(&mut self, bytes: &[u8]) -> Result<(), SnapshotFileError> {
        for chunk in bytes.chunks(CHUNK_BYTES_MAX) {
            let location =
                RecordLocation::Snapshot { index: self.meta.position.index.0, chunk: self.chunks };
            let stored = self.disk.cipher().to_stored(location, chunk);
            let stored = stored.map_err(DiskError::for_encryption("a snapshot"))?;
            let chunk: &[u8] = &stored;
            let mut framed = Vec::with_capacity(CHUNK_HEADER_BYTES.saturating_add(chunk.len()));
            framed.extend_from_slice(&u32_of(chunk.len()).to_le_bytes());
            framed.extend_from_slice(&chunk_crc(self.chunks, chunk).to_le_bytes());
            framed.extend_from_slice(chunk);
            self.put(&framed)?;
            self.chunks = self.chunks.saturating_add(1);
            self.bytes = self.bytes.saturating_add(u64_of(chunk.len()));
        }
        if self.offset.saturating_sub(self.synced_offset) >= SYNC_BYTES {
            self.disk.sync(&self.temporary())?;
            self.synced_offset = self.offset;
        }
        Ok(())
    }

    /// Completes the snapshot and makes it durable under its final name.
    pub fn finish(mut self) -> Result<SnapshotMeta, SnapshotFileError> {
        self.write_collected()?;
        let (temporary, file) = (self.temporary(), snapshot_file(self.meta.position.index));
        let end = end_record(self.chunks, self.bytes);
        self.put(&end)?;
        self.disk.sync(&temporary)?;
        self.disk.rename(&temporary, &file)?;
        self.is_finished = true;
        self.disk.sync_directory()?;
        Ok(self.meta.clone())
    }

    fn temporary(&self) -> String {
        temporary(&snapshot_file(self.meta.position.index))
    }

    fn put(&mut self, bytes: &[u8]) -> Result<(), SnapshotFileError> {
        self.disk.write(&self.temporary(), self.offset, bytes)?;
        self.offset = self.offset.saturating_add(u64_of(bytes.len()));
        Ok(())
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        if !self.is_finished {
            // If this fails, the next start removes the file.
            self.disk.remove(&self.temporary()).unwrap_or_default();
        }
    }
}

/// Reads a snapshot chunk by chunk, and checks each chunk.
pub struct SnapshotReader {
    disk: Arc<dyn Disk>,
    position: ReadPosition,
    meta: SnapshotMeta,
}

impl SnapshotReader {
    /// Opens the snapshot at `index`.
    pub fn open(disk: Arc<dyn Disk>, index: LogIndex) -> Result<SnapshotReader, SnapshotFileError> {
        let (position, meta) = ReadPosition::open(&*disk, index)?;
        Ok(SnapshotReader { disk, position, meta })
    }

    /// Returns the position and the members of the snapshot.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Returns the size of the file, which is slightly larger than the state.
    pub fn file_bytes(&self) -> u64 {
        self.position.size
    }

    /// Returns the next part of the state. Returns `None` at the end, if the whole snapshot is
    /// valid.
    pub fn read(&mut self) -> Result<Option<Vec<u8>>, SnapshotFileError> {
        self.position.next(&*self.disk)
    }
}

/// The progress of reading a snapshot file.
struct ReadPosition {
    index: LogIndex,
    file: String,
    size: u64,
    offset: u64,
    chunks: u64,
    bytes: u64,
    has_ended: bool,
}

impl ReadPosition {
    fn open(
        disk: &dyn Disk,
        index: LogIndex,
    ) -> Result<(ReadPosition, SnapshotMeta), SnapshotFileError> {
        let file = snapshot_file(index);
        let size = disk.size(&file)?;
        let mut position =
            ReadPosition { index, file, size, offset: 0, chunks: 0, bytes: 0, has_ended: false };
        if position.take(disk, MAGIC.len())? != MAGIC {
            return Err(position.corrupt("it is not a snapshot"));
        }
        let (length, crc) = position.take_header(disk)?;
        if length > META_BYTES_MAX {
            return Err(position.corrupt("its metadata is too long"));
        }
        let bytes = position.take(disk, length)?;
        let meta = postcard::from_bytes::<SnapshotMeta>(&bytes).ok();
        match meta.filter(|_| crc32fast::hash(&bytes) == crc) {
            Some(meta) if meta.position.index == index => Ok((position, meta)),
            Some(_) => Err(position.corrupt("it contains another snapshot")),
            None => Err(position.corrupt("the checksum of its metadata does not match")),
        }
    }

    fn next(&mut self, disk: &dyn Disk) -> Result<Option<Vec<u8>>, SnapshotFileError> {
        if self.has_ended {
            return Ok(None);
        }
        let (length, crc) = self.take_header(disk)?;
        if length > encrypted_len(CHUNK_BYTES_MAX) {
            return Err(self.corrupt("a chunk is too long"));
        }
        if length == 0 {
            let expected = end_record(self.chunks, self.bytes);
            let rest = self.take(disk, expected.len().saturating_sub(CHUNK_HEADER_BYTES))?;
            let is_end = expected.get(4..8) == Some(&crc.to_le_bytes())
                && expected.get(CHUNK_HEADER_BYTES..) == Some(&rest)
                && self.offset == self.size;
            self.has_ended = is_end;
            return if is_end { Ok(None) } else { Err(self.corrupt("its end is not valid")) };
        }
        let chunk = self.take(disk, length)?;
        if chunk_crc(self.chunks, &chunk) != crc {
            return Err(self.corrupt("the checksum of a chunk does not match"));
        }
        let location = RecordLocation::Snapshot { index: self.index.0, chunk: self.chunks };
        self.chunks = self.chunks.saturating_add(1);
        self.bytes = self.bytes.saturating_add(u64_of(chunk.len()));
        match disk.cipher().to_plaintext(location, chunk.into()) {
            Some(clear) => Ok(Some(clear.into_owned())),
            None => Err(self.corrupt(NOT_AUTHENTIC)),
        }
    }

    fn take_header(&mut self, disk: &dyn Disk) -> Result<(usize, u32), SnapshotFileError> {
        let bytes = self.take(disk, CHUNK_HEADER_BYTES)?;
        let mut input = bytes.as_slice();
        let length = take_u32(&mut input).unwrap_or_default();
        Ok((usize_of(u64::from(length)), take_u32(&mut input).unwrap_or_default()))
    }

    fn take(&mut self, disk: &dyn Disk, length: usize) -> Result<Vec<u8>, SnapshotFileError> {
        if self.size.saturating_sub(self.offset) < u64_of(length) {
            return Err(self.corrupt("it ends too early"));
        }
        let bytes = disk.read(&self.file, self.offset, length)?;
        self.offset = self.offset.saturating_add(u64_of(length));
        Ok(bytes)
    }

    fn corrupt(&self, what: &'static str) -> SnapshotFileError {
        SnapshotFileError::Corrupt { file: self.file.clone(), offset: self.offset, what }
    }
}

/// Reads a whole snapshot to check it. Returns its metadata.
pub fn verify_snapshot(
    disk: &dyn Disk,
    index: LogIndex,
) -> Result<SnapshotMeta, SnapshotFileError> {
    let (mut position, meta) = ReadPosition::open(disk, index)?;
    while position.next(disk)?.is_some() {}
    Ok(meta)
}

/// Reads the snapshot at `newest` to check it, and deletes the older ones. If it is not valid,
/// nothing is deleted. Call `Log::prune` only after this succeeded.
pub fn prune_snapshots(disk: &dyn Disk, newest: LogIndex) -> Result<(), SnapshotFileError> {
    verify_snapshot(disk, newest)?;
    Ok(delete_snapshots(disk, &snapshots_before(disk, newest)?)?)
}

/// Returns the snapshots that are older than the one at `newest`.
pub fn snapshots_before(disk: &dyn Disk, newest: LogIndex) -> Result<Vec<LogIndex>, DiskError> {
    let snapshots = disk.list()?.iter().filter_map(|file| snapshot_index(file)).collect::<Vec<_>>();
    Ok(snapshots.into_iter().filter(|index| *index < newest).collect())
}

/// Deletes these snapshots.
pub fn delete_snapshots(disk: &dyn Disk, snapshots: &[LogIndex]) -> Result<(), DiskError> {
    for index in snapshots {
        disk.remove(&snapshot_file(*index))?;
    }
    if snapshots.is_empty() { Ok(()) } else { disk.sync_directory() }
}

/// Returns the size of all snapshots except the largest. There is more than one only for some time:
/// while a new snapshot is written, received or sent to a member.
pub fn transient_snapshot_bytes(disk: &dyn Disk) -> Result<u64, DiskError> {
    let files = disk.list()?;
    let snapshots = files.iter().filter(|file| file.starts_with(PREFIX));
    // A file that was deleted in the meantime takes no space.
    let sizes: Vec<u64> = snapshots.filter_map(|file| disk.size(file).ok()).collect();
    let largest = sizes.iter().copied().max().unwrap_or(0);
    Ok(sizes.iter().sum::<u64>().saturating_sub(largest))
}

/// Returns the index of the snapshot in `file`. Returns `None` if it is not the name of a snapshot.
pub fn snapshot_index(file: &str) -> Option<LogIndex> {
    let index = LogIndex(u64::from_str_radix(file.strip_prefix(PREFIX)?, 16).ok()?);
    (snapshot_file(index) == file).then_some(index)
}

fn snapshot_file(index: LogIndex) -> String {
    format!("{PREFIX}{:016x}", index.0)
}

fn end_record(chunks: u64, bytes: u64) -> Vec<u8> {
    let mut counts = chunks.to_le_bytes().to_vec();
    counts.extend_from_slice(&bytes.to_le_bytes());
    let mut end = 0_u32.to_le_bytes().to_vec();
    end.extend_from_slice(&crc32fast::hash(&counts).to_le_bytes());
    end.extend_from_slice(&counts);
    end
}

fn chunk_crc(number: u64, chunk: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&number.to_le_bytes());
    hasher.update(chunk);
    hasher.finalize()
}

fn u32_of(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}
