//! A record that another thread writes, because it is so long. It begins a segment of its own, which
//! gets its name when it is durable. So a crash leaves all of the record or nothing.

use super::codec::{encode_entry_header, encode_header};
use super::record::{
    HEADER_BYTES, Header, RecordId, SECTOR, append_end, apply_mask, choose_mask, excluded_masks,
    record_len,
};
use super::segment::{SEGMENT_HEADER_BYTES, SegmentHeader, segment_file};
use crate::raft::LogWrite;
use crate::storage::disk::{Disk, DiskError};
use crate::storage::encryption::cipher::RecordLocation;
use crate::storage::{temporary, u64_of};
use std::collections::BTreeSet;
use std::io::Write;
use std::sync::Arc;

/// The record is encoded in chunks of about this size, so that it needs no copy of its entries.
const CHUNK_BYTES: usize = 256 << 10;
/// The offset of the payload in the file.
const PAYLOAD_AT: usize = SEGMENT_HEADER_BYTES + HEADER_BYTES;

/// A long record of the log. `Log::begin_long_record` returns it, and `Log::end_long_record` gets it
/// back when it is written.
pub struct LongRecord {
    pub(in crate::storage) disk: Arc<dyn Disk>,
    pub(in crate::storage) head: SegmentHeader,
    /// Free space for the header, then the earlier writes that were not durable.
    pub(in crate::storage) earlier: Vec<u8>,
    pub(in crate::storage) write: LogWrite,
}

/// A long record after the attempt to write it.
pub struct WrittenLongRecord {
    pub(in crate::storage) record: LongRecord,
    /// The size of the record.
    pub(in crate::storage) outcome: Result<u64, DiskError>,
}

impl LongRecord {
    /// Writes the record and makes it durable.
    pub fn write(self) -> WrittenLongRecord {
        let outcome = self.write_segment();
        WrittenLongRecord { record: self, outcome }
    }

    fn write_segment(&self) -> Result<u64, DiskError> {
        let (disk, mut header) = (&*self.disk, self.header_without_crc()?);
        let file = temporary(&segment_file(self.head.number));
        disk.create(&file, 0)?;
        write_segment(disk, &file, &self.head, || {
            let mut crc = crc32fast::Hasher::new();
            self.for_each_stored_chunk(|offset, chunk| {
                apply_mask(chunk, header.mask);
                crc.update(chunk);
                disk.write(&file, u64_of(offset), chunk)
            })?;
            header.crc = crc.finalize();
            let mut end = Vec::new();
            append_end(&mut end, header.length);
            disk.write(&file, u64_of(PAYLOAD_AT + header.length), &end)?;
            disk.write(&file, u64_of(SEGMENT_HEADER_BYTES), &header.encode())
        })?;
        Ok(u64_of(record_len(header.length)))
    }

    fn header_without_crc(&self) -> Result<Header, DiskError> {
        let (mut excluded, mut length) = (BTreeSet::new(), 0);
        self.for_each_chunk(|offset, chunk| {
            excluded.extend(excluded_masks(chunk, u64_of(offset)));
            length += chunk.len();
            Ok(())
        })?;
        let id = RecordId { segment: self.head.number, sequence: self.head.first_sequence };
        let length = self.disk.cipher().stored_len(length);
        // Any mask suits an encrypted payload, because its sectors look random.
        Ok(Header { id, length, crc: 0, mask: choose_mask(&excluded) })
    }

    /// Passes the payload to `take` in the form for the disk. No word is split.
    fn for_each_stored_chunk(
        &self,
        mut take: impl FnMut(usize, &mut [u8]) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        let Some(key) = &self.disk.cipher().key else { return self.for_each_chunk(take) };
        let failed = DiskError::for_encryption("the log");
        let location = RecordLocation::Log { sequence: self.head.first_sequence };
        let mut encryptor = key.encryptor(location, Vec::<u8>::new()).map_err(&failed)?;

        let mut offset = PAYLOAD_AT;
        self.for_each_chunk(|_, chunk| {
            encryptor.write_all(chunk).map_err(&failed)?;
            take(offset, &mut encryptor.out)?;
            offset += encryptor.out.len();
            encryptor.out.clear();
            Ok(())
        })?;
        let mut last = encryptor.finish().map_err(failed)?;
        take(offset, &mut last)
    }

    /// Passes the payload to `take` in chunks, each with its offset in the file. All chunks but the
    /// last end where a sector ends, so no sector and no word is split.
    fn for_each_chunk(
        &self,
        mut take: impl FnMut(usize, &mut [u8]) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        let mut offset = PAYLOAD_AT;
        let mut chunk = self.earlier.get(HEADER_BYTES..).unwrap_or_default().to_vec();
        encode_header(&self.write, &mut chunk);
        for entry in &self.write.entries {
            encode_entry_header(entry, &mut chunk);
            for data in entry.data.chunks(CHUNK_BYTES) {
                chunk.extend_from_slice(data);
                if chunk.len() >= CHUNK_BYTES {
                    let length = chunk.len() - (offset + chunk.len()) % SECTOR;
                    take(offset, chunk.get_mut(..length).unwrap_or_default())?;
                    chunk.drain(..length);
                    offset += length;
                }
            }
        }
        take(offset, &mut chunk)
    }
}

/// Writes a segment to `file`, and then gives it its name. `write_record` writes its one record. If
/// the disk is full, removes the file.
pub(in crate::storage) fn write_segment(
    disk: &dyn Disk,
    file: &str,
    head: &SegmentHeader,
    write_record: impl FnOnce() -> Result<(), DiskError>,
) -> Result<(), DiskError> {
    let write = || {
        disk.write(file, 0, &head.encode())?;
        write_record()?;
        disk.sync(file)?;
        disk.rename(file, &segment_file(head.number))?;
        disk.sync_directory()
    };
    write().inspect_err(|error| {
        if error.is_no_space() {
            // If this fails, the next start removes the file.
            disk.remove(file).unwrap_or_default();
        }
    })
}

#[cfg(test)]
mod tests {
    use super::{
        CHUNK_BYTES, HEADER_BYTES, LongRecord, RecordId, SEGMENT_HEADER_BYTES, SegmentHeader,
        segment_file,
    };
    use crate::raft::{EntryKind, HardState, LogEntry, LogPosition, LogWrite};
    use crate::storage::Disk;
    use crate::storage::log::{codec, record};
    use crate::storage::simulated_disk::SimulatedDisk;
    use quorate_model::base::ids::{LogIndex, Term};
    use std::sync::Arc;

    /// Writes entries with these data in chunks, compares the file with the record that is sealed at
    /// once, and returns the mask.
    #[track_caller]
    fn check(earlier: &[u8], data: &[Vec<u8>]) -> u32 {
        let entry = |(data, index): (&Vec<u8>, u64)| LogEntry {
            index: LogIndex(index),
            term: Term(1),
            kind: EntryKind::Normal,
            data: data.clone().into(),
        };
        let entries = data.iter().zip(1..).map(entry).collect();
        let write = LogWrite { entries, ..LogWrite::default() };
        let disk = SimulatedDisk::new();
        let mut expected = [&[0; HEADER_BYTES], earlier].concat();
        let last = LogPosition { index: LogIndex(0), term: Term(0) };
        let head =
            SegmentHeader { number: 3, first_sequence: 9, hard_state: HardState::default(), last };
        let long =
            LongRecord { disk: Arc::new(disk.clone()), head, earlier: expected.clone(), write };
        let id = RecordId { segment: long.head.number, sequence: long.head.first_sequence };
        codec::encode(&long.write, &mut expected);
        let mask = record::seal(&mut expected, id, SEGMENT_HEADER_BYTES.try_into().unwrap());
        assert_eq!(long.write().outcome.unwrap(), u64::try_from(expected.len()).unwrap());
        let file = segment_file(id.segment);
        let written = disk.read(&file, 0, disk.size(&file).unwrap().try_into().unwrap()).unwrap();
        assert!(written[SEGMENT_HEADER_BYTES..] == expected);
        mask
    }

    fn varied(length: usize) -> Vec<u8> {
        (0..=250).cycle().take(length).collect()
    }

    #[test]
    fn chunks_give_the_same_record_as_one_buffer() {
        for length in (0..9).chain(CHUNK_BYTES - 60..CHUNK_BYTES - 50).chain([3 * CHUNK_BYTES + 1])
        {
            assert_eq!(check(b"odd", &[varied(length), Vec::new(), varied(700)]), 0);
        }
    }

    #[test]
    fn a_sector_of_zeros_is_masked_wherever_a_chunk_ends() {
        for start in (CHUNK_BYTES - 1100..CHUNK_BYTES + 100).step_by(97) {
            let mut data = varied(2 * CHUNK_BYTES + 3);
            data[start..start + 1024].fill(0);
            assert_eq!(check(b"", &[data]), 1);
        }
    }
}
