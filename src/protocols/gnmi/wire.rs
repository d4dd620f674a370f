//! Writes fields of protocol buffers directly, for messages that are never whole in memory.

use prost::encoding::{WireType, encode_key, encode_varint};

// The numbers of fields, each named by its message and its field.
pub(super) const GET_RESPONSE_NOTIFICATION: u32 = 1;
pub(super) const SUBSCRIBE_RESPONSE_UPDATE: u32 = 1;
pub(super) const NOTIFICATION_PREFIX: u32 = 2;
pub(super) const NOTIFICATION_UPDATE: u32 = 4;
pub(super) const NOTIFICATION_DELETE: u32 = 5;
pub(super) const UPDATE_PATH: u32 = 1;
pub(super) const UPDATE_VAL: u32 = 3;
pub(super) const UPDATE_DUPLICATES: u32 = 4;
pub(super) const TYPED_VALUE_JSON: u32 = 10;
pub(super) const TYPED_VALUE_JSON_IETF: u32 = 11;
pub(super) const PATH_ELEM: u32 = 3;
pub(super) const PATH_ELEM_NAME: u32 = 1;
pub(super) const PATH_ELEM_KEY: u32 = 2;
const MAP_ENTRY_KEY: u32 = 1;
const MAP_ENTRY_VALUE: u32 = 2;

/// The number of `WireType::LengthDelimited`.
const LENGTH_DELIMITED: u8 = 2;

/// Appends the beginning of a field. The caller must append `len` bytes of content.
pub(super) fn begin_field(number: u32, len: usize, out: &mut Vec<u8>) {
    // The length of most fields takes one byte, and so does their key.
    if let (Ok(number @ ..16), Ok(len @ ..128)) = (u8::try_from(number), u8::try_from(len)) {
        return out.extend_from_slice(&[number << 3 | LENGTH_DELIMITED, len]);
    }

    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(u64::try_from(len).unwrap_or(u64::MAX), out);
}

/// Appends a field with a string or an encoded message.
pub(super) fn put_field(number: u32, content: &[u8], out: &mut Vec<u8>) {
    begin_field(number, content.len(), out);
    out.extend_from_slice(content);
}

/// Appends one entry of a field of the type `map<string, string>`.
pub(super) fn put_map_entry(number: u32, key: &str, value: &str, out: &mut Vec<u8>) {
    begin_field(number, field_len(key.len()) + field_len(value.len()), out);
    put_field(MAP_ENTRY_KEY, key.as_bytes(), out);
    put_field(MAP_ENTRY_VALUE, value.as_bytes(), out);
}

/// Returns the bytes of a whole field.
pub(super) fn field_len(content_len: usize) -> usize {
    // All numbers above are less than 16, so the key of each field takes one byte.
    1 + prost::length_delimiter_len(content_len) + content_len
}
