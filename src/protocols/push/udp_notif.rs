//! Divides a notification into the datagrams of UDP-notif (draft-ietf-netconf-udp-notif, 3 and 4).

use super::messages::PushEncoding;

const VERSION: u8 = 1;
const HEADER_BYTES: u8 = 12;
/// The type and the length of the option for segments.
const SEGMENT_OPTION: [u8; 2] = [1, 4];
const SEGMENT_HEADER_BYTES: u8 = HEADER_BYTES + 4;
/// A segment has its number in 15 bits.
const SEGMENTS_MAX: usize = 1 << 15;

/// The most that UDP carries over IPv4.
pub(super) const DATAGRAM_BYTES_MAX: usize = 65_507;
/// The library of pmacct keeps the length of a joined message in 16 bits, and cuts off the rest.
pub const SAFE_MESSAGE_BYTES_MAX: usize = 65_500;
/// The least `max-segment-size`.
pub(super) const SEGMENT_BYTES_MIN: usize = 64;
/// Without `max-segment-size`, a datagram fits into an Ethernet frame, also with IPv6 and a tunnel.
pub(super) const SEGMENT_BYTES_USUAL: usize = 1_400;

/// The sizes that a receiver accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Segmentation {
    /// The longest datagram, with its header.
    pub(super) bytes_max: usize,
    pub(super) is_enabled: bool,
}

/// The fields that all datagrams of a message have in common.
#[derive(Debug, Clone, Copy)]
pub struct MessageHeader {
    pub encoding: PushEncoding,
    pub publisher_id: u32,
    pub message_id: u32,
}

/// Collects the bytes of one message in its datagrams.
pub struct Segmenter {
    header: MessageHeader,
    /// The payload of a full datagram.
    payload_bytes: usize,
    /// The number of the next segment, if the message needs segments.
    number: Option<u16>,
    /// The bytes of the message that belong in later datagrams.
    later_bytes: usize,
    datagram: Vec<u8>,
    /// The bytes that `datagram` still lacks.
    missing_bytes: usize,
}

impl Segmentation {
    /// Returns the size of the longest message.
    pub fn message_bytes_max(self) -> usize {
        match self.is_enabled {
            true => SEGMENTS_MAX * (self.bytes_max - usize::from(SEGMENT_HEADER_BYTES)),
            false => self.bytes_max - usize::from(HEADER_BYTES),
        }
    }
}

impl Segmenter {
    /// Begins a message of `total_bytes`, which `segmentation` must allow.
    pub fn new(header: MessageHeader, segmentation: Segmentation, total_bytes: usize) -> Self {
        assert!(total_bytes <= segmentation.message_bytes_max(), "the caller checks the size");

        let is_whole = total_bytes + usize::from(HEADER_BYTES) <= segmentation.bytes_max;
        let header_bytes = if is_whole { HEADER_BYTES } else { SEGMENT_HEADER_BYTES };
        Self {
            header,
            payload_bytes: segmentation.bytes_max - usize::from(header_bytes),
            number: (!is_whole).then_some(0),
            later_bytes: total_bytes,
            datagram: Vec::new(),
            missing_bytes: 0,
        }
    }

    /// Takes bytes from the front of `input`. Returns a datagram as soon as one is complete, and `None`
    /// when it needs further input.
    pub fn next(&mut self, input: &mut &[u8]) -> Option<&[u8]> {
        if input.is_empty() || self.missing_bytes == 0 && self.later_bytes == 0 {
            return None;
        }
        if self.missing_bytes == 0 {
            self.begin_datagram();
        }

        let (taken, rest) = input.split_at(self.missing_bytes.min(input.len()));
        self.datagram.extend_from_slice(taken);
        self.missing_bytes -= taken.len();
        *input = rest;
        (self.missing_bytes == 0).then_some(&self.datagram)
    }

    fn begin_datagram(&mut self) {
        self.missing_bytes = self.payload_bytes.min(self.later_bytes);
        self.later_bytes -= self.missing_bytes;

        let MessageHeader { encoding, publisher_id, message_id } = self.header;
        let media_type = match encoding {
            PushEncoding::Json => 1,
            PushEncoding::Xml => 2,
        };
        let header_bytes = if self.number.is_some() { SEGMENT_HEADER_BYTES } else { HEADER_BYTES };
        let length = u16::try_from(usize::from(header_bytes) + self.missing_bytes);

        self.datagram.clear();
        self.datagram.extend([VERSION << 5 | media_type, header_bytes]);
        self.datagram.extend(length.unwrap_or(u16::MAX).to_be_bytes());
        self.datagram.extend(publisher_id.to_be_bytes());
        self.datagram.extend(message_id.to_be_bytes());

        if let Some(number) = &mut self.number {
            let is_last = self.later_bytes == 0;
            self.datagram.extend(SEGMENT_OPTION);
            self.datagram.extend((*number << 1 | u16::from(is_last)).to_be_bytes());
            *number += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn datagrams(bytes_max: usize, message: &[u8], chunk_bytes: usize) -> Vec<Vec<u8>> {
        let header =
            MessageHeader { encoding: PushEncoding::Xml, publisher_id: 7, message_id: 258 };
        let segmentation = Segmentation { bytes_max, is_enabled: true };
        let mut segmenter = Segmenter::new(header, segmentation, message.len());

        let mut all = Vec::new();
        for mut chunk in message.chunks(chunk_bytes) {
            while let Some(datagram) = segmenter.next(&mut chunk) {
                all.push(datagram.to_vec());
            }
        }
        all
    }

    #[test]
    fn a_message_that_fits_has_no_option() {
        let expected = b"\x22\x0c\x00\x12\0\0\0\x07\0\0\x01\x02abcdef";
        assert_eq!(datagrams(18, b"abcdef", 4), [expected]);
    }

    #[test]
    fn segments_do_not_depend_on_the_chunks() {
        for chunk_bytes in 1..=10 {
            let expected: [&[u8]; 3] = [
                b"\x22\x10\x00\x14\0\0\0\x07\0\0\x01\x02\x01\x04\0\x00abcd",
                b"\x22\x10\x00\x14\0\0\0\x07\0\0\x01\x02\x01\x04\0\x02efgh",
                b"\x22\x10\x00\x11\0\0\0\x07\0\0\x01\x02\x01\x04\0\x05i",
            ];
            assert_eq!(datagrams(20, b"abcdefghi", chunk_bytes), expected);
        }
    }

    #[test]
    fn the_longest_message_uses_the_last_number() {
        let bytes = Segmentation { bytes_max: 17, is_enabled: true }.message_bytes_max();
        let all = datagrams(17, &vec![0; bytes], 1000);
        assert_eq!(all.last().unwrap()[14..16], [0xff, 0xff]);
    }
}
