//! The header of a segment: the state of the log at the beginning of this segment.
//!
//! The header makes a segment independent of the earlier ones. They can be deleted as soon as a
//! snapshot contains their entries.

use super::codec::{decode_hard_state, decode_position, encode_hard_state, encode_position};
use crate::raft::{HardState, LogPosition};
use crate::storage::{take, take_u32, take_u64};

/// The offset of the first record in a segment.
pub(in crate::storage) const SEGMENT_HEADER_BYTES: usize = 512;
/// Marks a file as a segment. The version of the format is in the file `identity`.
const MAGIC: [u8; 8] = *b"QUORLOG\n";
const PREFIX: &str = "log-";

/// The header of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::storage) struct SegmentHeader {
    /// The number of this segment.
    pub(in crate::storage) number: u64,
    /// The sequence number of its first record. If the previous segment has records from this
    /// number on, they are void.
    pub(in crate::storage) first_sequence: u64,
    /// The hard state before its first record.
    pub(in crate::storage) hard_state: HardState,
    /// The last entry before its first record.
    pub(in crate::storage) last: LogPosition,
}

impl SegmentHeader {
    /// Encodes the header, with padding up to the first record.
    pub(in crate::storage) fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&self.number.to_le_bytes());
        bytes.extend_from_slice(&self.first_sequence.to_le_bytes());
        encode_hard_state(self.hard_state, &mut bytes);
        encode_position(self.last, &mut bytes);
        let crc = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes.resize(SEGMENT_HEADER_BYTES, 0);
        bytes
    }

    /// Decodes the header of `segment`. Returns `None` if it is not valid.
    pub(in crate::storage) fn decode(segment: &[u8]) -> Option<SegmentHeader> {
        let mut input = segment;
        if take::<8>(&mut input)? != MAGIC {
            return None;
        }
        let number = take_u64(&mut input)?;
        let first_sequence = take_u64(&mut input)?;
        let hard_state = decode_hard_state(&mut input)?;
        let last = decode_position(&mut input)?;
        let covered = segment.len().checked_sub(input.len())?;
        let crc = take_u32(&mut input)?;
        let is_valid = crc == crc32fast::hash(segment.get(..covered)?);
        is_valid.then_some(SegmentHeader { number, first_sequence, hard_state, last })
    }
}

/// Returns the name of the file of a segment.
pub(in crate::storage) fn segment_file(number: u64) -> String {
    format!("{PREFIX}{number:016x}")
}

/// Returns the number of the segment in `file`. Returns `None` if it is not the name of a segment.
pub(in crate::storage) fn segment_number(file: &str) -> Option<u64> {
    let digits = file.strip_prefix(PREFIX)?;
    let number = u64::from_str_radix(digits, 16).ok()?;
    (segment_file(number) == file).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::{SegmentHeader, segment_file, segment_number};
    use crate::raft::{HardState, LogPosition};
    use quorate_model::base::ids::{Incarnation, LogIndex, Term};

    fn head() -> SegmentHeader {
        SegmentHeader {
            number: 7,
            first_sequence: 130,
            hard_state: HardState {
                term: Term(3),
                vote: Some(Incarnation(2)),
                committed: LogIndex(40),
            },
            last: LogPosition { index: LogIndex(44), term: Term(3) },
        }
    }

    #[test]
    fn a_head_is_decoded_unchanged_and_any_flipped_bit_is_detected() {
        let bytes = head().encode();
        assert_eq!(SegmentHeader::decode(&bytes), Some(head()));
        let covered = 8 + 8 + 8 + 24 + 16 + 4;
        for bit in 0..covered * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(SegmentHeader::decode(&flipped).is_none(), "bit {bit}");
        }
        assert_eq!(SegmentHeader::decode(&bytes[..20]), None);
    }

    #[test]
    fn only_exact_segment_names_are_accepted() {
        assert_eq!(segment_number(&segment_file(255)), Some(255));
        for file in ["log-", "log-1", "log-00000000000000FF", "log-00000000000000ff.tmp", "spare"] {
            assert_eq!(segment_number(file), None);
        }
    }
}
