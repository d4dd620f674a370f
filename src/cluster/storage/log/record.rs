//! The format of a record, which holds one flush of the log, and the search for records in a
//! segment.
//!
//! ```text
//!  0 magic u32    4 length u32       8 crc32 of the payload u32   12 mask u32
//! 16 sequence u64                   24 segment u64
//! 32 crc32 of the 32 bytes before   36 tag
//! 40 payload, every word of it combined with the mask by exclusive or
//!    1 to 8 bytes of padding to a multiple of 8 bytes, then an end mark of 8 bytes
//! ```
//!
//! A record is written over zeros, with one write, and only after the previous record is durable.
//! Therefore only the last record can be torn, and a record proves that all earlier ones became
//! durable.
//!
//! A torn write leaves some sectors as they were, which is all zero. A complete record never has a
//! sector of zeros: the tag, the padding and the end mark are not zero, and the mask is chosen so
//! that no sector of the payload is. An invalid record without a sector of zeros was therefore
//! written completely, and damaged later.

use crate::storage::{is_zero, take_u32, take_u64, u64_of, usize_of};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

/// The size of the header, which stands before the payload.
pub(in crate::storage) const HEADER_BYTES: usize = 40;
/// The number of bytes that a disk writes completely or not at all. The rules above also hold for a
/// disk with larger sectors.
pub(in crate::storage) const SECTOR: usize = 512;
const MAGIC: u32 = u32::from_le_bytes(*b"QREC");
const TAG: [u8; 4] = [0xA5; 4];
const END: [u8; 8] = [0xA5; 8];
const PADDING: u8 = 0xFF;

/// Identifies a record, so that a copy of its bytes at another place is never taken for a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::storage) struct RecordId {
    /// The number of the segment that contains it.
    pub(in crate::storage) segment: u64,
    /// Its sequence number, one higher than that of the previous record.
    pub(in crate::storage) sequence: u64,
}

/// The result of a search for a record at one offset of a segment.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::storage) enum FoundRecord<'a> {
    /// The expected record.
    Record {
        /// The payload.
        payload: Cow<'a, [u8]>,
        /// The offset of the next record.
        next: usize,
    },
    /// Only zeros up to the end of the segment.
    Nothing,
    /// A record that was not written completely, and so never became durable.
    Torn,
    /// Durable data is damaged. The text says what is wrong.
    Damaged(&'static str),
}

/// Returns the size of a record whose payload has the length `payload`.
pub(in crate::storage) fn record_len(payload: usize) -> usize {
    let padded = payload.saturating_add(8) & !7;
    HEADER_BYTES.saturating_add(padded).saturating_add(END.len())
}

/// Turns `buffer` into a record that will be written at `offset` of the file. The first
/// `HEADER_BYTES` of the buffer are free for the header. Returns the mask, which `unseal` needs.
pub(in crate::storage) fn seal(buffer: &mut Vec<u8>, id: RecordId, offset: u64) -> u32 {
    let length = buffer.len().saturating_sub(HEADER_BYTES);
    let payload = buffer.get_mut(HEADER_BYTES..).unwrap_or_default();
    let payload_offset = offset.saturating_add(u64_of(HEADER_BYTES));
    let mask = choose_mask(&excluded_masks(payload, payload_offset).collect());
    apply_mask(payload, mask);
    let header = Header { id, length, crc: crc32fast::hash(payload), mask };
    if let Some(free) = buffer.first_chunk_mut::<HEADER_BYTES>() {
        free.copy_from_slice(&header.encode());
    }
    append_end(buffer, length);
    mask
}

/// Appends the padding and the end mark that follow a payload of `length` bytes.
pub(in crate::storage) fn append_end(out: &mut Vec<u8>, length: usize) {
    out.extend(std::iter::repeat_n(PADDING, 8 - length % 8));
    out.extend_from_slice(&END);
}

/// Reverts `seal`. `length` is the length of the payload.
pub(in crate::storage) fn unseal(buffer: &mut Vec<u8>, length: usize, mask: u32) {
    buffer.truncate(HEADER_BYTES.saturating_add(length));
    apply_mask(buffer.get_mut(HEADER_BYTES..).unwrap_or_default(), mask);
}

/// Looks for the record `expected` at the offset `at` of `segment`.
pub(in crate::storage) fn find(segment: &[u8], at: usize, expected: RecordId) -> FoundRecord<'_> {
    let rest = segment.get(at..).unwrap_or_default();
    match Header::read(rest) {
        Some(header) => find_with_header(segment, at, &header, expected),
        None if is_zero(rest) => FoundRecord::Nothing,
        None if has_later_record(segment, at, expected) => {
            FoundRecord::Damaged("a record is not valid, but a valid one follows it")
        }
        None if header_is_unwritten(segment, at) => FoundRecord::Torn,
        None => FoundRecord::Damaged("the header of a record is not valid"),
    }
}

fn find_with_header<'a>(
    segment: &'a [u8],
    at: usize,
    header: &Header,
    expected: RecordId,
) -> FoundRecord<'a> {
    if header.id != expected {
        return FoundRecord::Damaged("a record has the wrong number");
    }
    let end = at.saturating_add(record_len(header.length));
    let Some(record) = segment.get(at..end) else {
        return FoundRecord::Damaged("a record is longer than its segment");
    };
    if let Some(payload) = header.payload(record) {
        return FoundRecord::Record { payload, next: end };
    }
    if !is_zero(segment.get(end..).unwrap_or_default()) {
        return FoundRecord::Damaged(
            "the checksum of a record does not match, and more data follows it",
        );
    }
    let is_torn = record.ends_with(&[0])
        || sectors(at..end).any(|sector| segment.get(sector).is_some_and(is_zero));
    if is_torn {
        FoundRecord::Torn
    } else {
        FoundRecord::Damaged("the checksum of a record does not match")
    }
}

/// The header of a record, with a valid checksum.
pub(in crate::storage) struct Header {
    pub(in crate::storage) id: RecordId,
    pub(in crate::storage) length: usize,
    pub(in crate::storage) crc: u32,
    pub(in crate::storage) mask: u32,
}

impl Header {
    pub(in crate::storage) fn encode(&self) -> Vec<u8> {
        let mut header = Vec::with_capacity(HEADER_BYTES);
        header.extend_from_slice(&MAGIC.to_le_bytes());
        // Invariant: the log refuses payloads of LOG_RECORD_BYTES_MAX and more.
        header.extend_from_slice(&u32::try_from(self.length).unwrap_or(u32::MAX).to_le_bytes());
        header.extend_from_slice(&self.crc.to_le_bytes());
        header.extend_from_slice(&self.mask.to_le_bytes());
        header.extend_from_slice(&self.id.sequence.to_le_bytes());
        header.extend_from_slice(&self.id.segment.to_le_bytes());
        let header_crc = crc32fast::hash(&header);
        header.extend_from_slice(&header_crc.to_le_bytes());
        header.extend_from_slice(&TAG);
        header
    }

    /// Decodes the header at the beginning of `bytes`. Returns `None` if it is not valid.
    fn read(bytes: &[u8]) -> Option<Header> {
        let bytes = bytes.first_chunk::<HEADER_BYTES>()?;
        let mut input = bytes.as_slice();
        if take_u32(&mut input)? != MAGIC {
            return None;
        }
        let length = usize_of(u64::from(take_u32(&mut input)?));
        let crc = take_u32(&mut input)?;
        let mask = take_u32(&mut input)?;
        let sequence = take_u64(&mut input)?;
        let segment = take_u64(&mut input)?;
        let header_crc = take_u32(&mut input)?;
        let is_valid = input == TAG && header_crc == crc32fast::hash(bytes.first_chunk::<32>()?);
        is_valid.then_some(Header { id: RecordId { segment, sequence }, length, crc, mask })
    }

    /// Returns the payload of `record`. Returns `None` if the record is not valid.
    fn payload<'a>(&self, record: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let (payload, rest) = record.get(HEADER_BYTES..)?.split_at_checked(self.length)?;
        let padding = rest.strip_suffix(&END)?;
        if crc32fast::hash(payload) != self.crc || padding.iter().any(|byte| *byte != PADDING) {
            return None;
        }
        let mut payload = Cow::Borrowed(payload);
        if self.mask != 0 {
            apply_mask(payload.to_mut(), self.mask);
        }
        Some(payload)
    }
}

/// Returns whether a valid record with a higher sequence number follows anywhere after `at`.
fn has_later_record(segment: &[u8], at: usize, expected: RecordId) -> bool {
    let mut offset = at.saturating_add(8);
    while let Some(rest) = segment.get(offset..).filter(|rest| rest.len() >= HEADER_BYTES) {
        let later = Header::read(rest).is_some_and(|header| {
            let record = rest.get(..record_len(header.length)).unwrap_or_default();
            header.id.segment == expected.segment
                && header.id.sequence > expected.sequence
                && header.payload(record).is_some()
        });
        if later {
            return true;
        }
        offset = offset.saturating_add(8);
    }
    false
}

/// Returns whether the invalid header at `at` was only written in part.
fn header_is_unwritten(segment: &[u8], at: usize) -> bool {
    let end = at.saturating_add(HEADER_BYTES).min(segment.len());
    // A single non-zero byte is not a damaged record, but a flipped bit in the unused zeros.
    let rest = segment.get(at..).unwrap_or_default();
    if rest.iter().filter(|byte| **byte != 0).take(2).count() < 2 {
        return true;
    }
    // The first sector of the header was never written.
    let mut parts = sectors(at..end);
    if parts.next().is_some_and(|part| segment.get(part).is_some_and(is_zero)) {
        return true;
    }
    // The second sector was never written. It also contains the beginning of the payload.
    let second = parts.next().map(|part| part.start..part.start.saturating_add(SECTOR));
    if second.is_some_and(|sector| segment.get(sector).is_some_and(is_zero)) {
        return true;
    }
    // The write stopped inside the header, whose last byte is never zero.
    is_zero(segment.get(end.saturating_sub(1)..).unwrap_or_default())
}

/// Splits a range of a file at the boundaries of its sectors.
fn sectors(range: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    let mut start = range.start;
    std::iter::from_fn(move || {
        let end = (start / SECTOR).saturating_add(1).saturating_mul(SECTOR).min(range.end);
        let sector = start..end;
        start = end;
        (!sector.is_empty()).then_some(sector)
    })
}

/// Returns a mask that leaves at least two words other than zero in every whole sector of the
/// payload. Then a single flipped bit cannot turn a sector into zeros. The mask is 0 if the payload
/// has this property already.
pub(in crate::storage) fn choose_mask(excluded: &BTreeSet<u32>) -> u32 {
    let mut mask = 0;
    for &word in excluded {
        if word != mask {
            break;
        }
        mask = mask.wrapping_add(1);
    }
    mask
}

/// Returns the masks that do not suit a part of the payload at `offset` of the file. Each whole sector
/// excludes at most one mask: the value of all its words, or of all but one.
pub(in crate::storage) fn excluded_masks(payload: &[u8], offset: u64) -> impl Iterator<Item = u32> {
    let sector = u64_of(SECTOR);
    let skip = usize_of((sector - offset % sector) % sector);
    let (sectors, _rest) = payload.get(skip..).unwrap_or_default().as_chunks();
    sectors.iter().filter_map(dominant_word)
}

/// Returns the word that fills a whole sector, with at most one exception.
fn dominant_word(sector: &[u8; SECTOR]) -> Option<u32> {
    let words =
        || sector.as_chunks::<4>().0.iter().filter_map(|word| take_u32(&mut word.as_slice()));
    let mut first = words();
    let (a, b, c) = (first.next()?, first.next()?, first.next()?);
    let word = if a == b || a == c { a } else { b };
    let others = words().filter(|other| *other != word).take(2).count();
    (others < 2).then_some(word)
}

/// Combines every word of the payload with the mask by exclusive or. A second call reverts the
/// first.
pub(in crate::storage) fn apply_mask(payload: &mut [u8], mask: u32) {
    if mask == 0 {
        return;
    }
    let mask = mask.to_le_bytes();
    for (byte, mask) in payload.iter_mut().zip(mask.iter().cycle()) {
        *byte ^= mask;
    }
}

#[cfg(test)]
mod tests {
    use super::{FoundRecord, HEADER_BYTES, RecordId, find, record_len, seal, unseal};

    const ID: RecordId = RecordId { segment: 3, sequence: 17 };

    fn record(payload: &[u8], id: RecordId, offset: usize) -> Vec<u8> {
        let mut buffer = vec![0; HEADER_BYTES];
        buffer.extend_from_slice(payload);
        let mask = seal(&mut buffer, id, u64::try_from(offset).unwrap());
        assert_eq!(buffer.len(), record_len(payload.len()));
        let mut undone = buffer.clone();
        unseal(&mut undone, payload.len(), mask);
        assert_eq!(&undone[HEADER_BYTES..], payload);
        buffer
    }

    /// A segment of zeros with a record at `offset`.
    fn segment(payload: &[u8], offset: usize) -> Vec<u8> {
        let mut segment = vec![0; 8192];
        let record = record(payload, ID, offset);
        segment[offset..offset + record.len()].copy_from_slice(&record);
        segment
    }

    fn payloads() -> Vec<Vec<u8>> {
        let mixed: Vec<u8> = (0..1500_u32).map(|i| u8::try_from(i * 7 % 251).unwrap()).collect();
        let mut zeros_then_ones = vec![0; 1024];
        zeros_then_ones.extend(std::iter::repeat_n([1, 0, 0, 0], 300).flatten());
        let mut lone_bit = vec![0; 1500];
        lone_bit[700] = 4;
        let short = [vec![], vec![1], vec![0; 7], vec![0; 8]];
        [short.to_vec(), vec![mixed, vec![0; 3000], zeros_then_ones, lone_bit]].concat()
    }

    #[test]
    fn a_record_is_found_as_it_was_written() {
        for payload in payloads() {
            for offset in [512, 520, 504, 472, 480, 1016] {
                let next = offset + record_len(payload.len());
                let segment = segment(&payload, offset);
                let expected = FoundRecord::Record { payload: payload.as_slice().into(), next };
                assert_eq!(find(&segment, offset, ID), expected);
                assert_eq!(find(&segment, next, ID), FoundRecord::Nothing);
            }
        }
    }

    #[test]
    fn a_record_has_no_sector_of_zeros() {
        for payload in payloads() {
            for offset in (0..512).step_by(8) {
                let segment = segment(&payload, offset);
                let end = offset + record_len(payload.len());
                for sector in super::sectors(offset..end) {
                    assert!(segment[sector].iter().any(|byte| *byte != 0));
                }
            }
        }
    }

    #[test]
    fn every_prefix_of_a_record_is_torn() {
        for payload in payloads() {
            let segment = segment(&payload, 480);
            for length in 1..record_len(payload.len()) {
                let mut cut = segment.clone();
                cut[480 + length..].fill(0);
                assert_eq!(find(&cut, 480, ID), FoundRecord::Torn, "{length} bytes");
            }
        }
    }

    #[test]
    fn every_set_of_missing_sectors_is_torn() {
        for payload in payloads() {
            let segment = segment(&payload, 480);
            let end = 480 + record_len(payload.len());
            let sectors: Vec<_> = super::sectors(480..end).collect();
            for missing in 1..(1_usize << sectors.len()) {
                let mut torn = segment.clone();
                for (number, sector) in sectors.iter().enumerate() {
                    if missing >> number & 1 == 1 {
                        torn[sector.clone()].fill(0);
                    }
                }
                let found = find(&torn, 480, ID);
                let all = missing + 1 == 1 << sectors.len();
                assert_eq!(found, if all { FoundRecord::Nothing } else { FoundRecord::Torn });
            }
        }
    }

    #[test]
    fn every_flipped_bit_is_damage() {
        for payload in payloads().into_iter().filter(|payload| payload.len() < 1600) {
            let segment = segment(&payload, 480);
            let end = 480 + record_len(payload.len());
            for bit in (480 * 8)..(end * 8) {
                let mut flipped = segment.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert!(matches!(find(&flipped, 480, ID), FoundRecord::Damaged(_)), "bit {bit}");
            }
        }
    }

    #[test]
    #[ignore = "slow"]
    fn a_flipped_bit_after_the_last_record_is_not_damage() {
        for bit in (1024 * 8)..(2048 * 8) {
            let mut flipped = vec![0; 8192];
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(find(&flipped, 1024, ID), FoundRecord::Torn, "bit {bit}");
        }
    }

    #[test]
    fn a_torn_record_before_a_valid_one_is_damage() {
        let mut segment = segment(b"first", 512);
        let next = 512 + record_len(5);
        let later = record(b"second", RecordId { sequence: 18, ..ID }, next);
        segment[next..next + later.len()].copy_from_slice(&later);
        for length in 0..record_len(5) {
            let mut cut = segment.clone();
            cut[512 + length..next].fill(0);
            assert!(matches!(find(&cut, 512, ID), FoundRecord::Damaged(_)), "{length} bytes");
        }
    }

    #[test]
    fn a_record_with_another_number_is_rejected() {
        let segment = segment(b"payload", 512);
        for expected in [RecordId { sequence: 18, ..ID }, RecordId { segment: 4, ..ID }] {
            assert!(matches!(find(&segment, 512, expected), FoundRecord::Damaged(_)));
        }
    }
}
