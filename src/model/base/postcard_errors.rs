//! The errors of the binary format of records and messages, which is that of postcard.

use postcard::{DeserializerError, SerializerError, UnexpectedEnd};
use std::convert::Infallible;

/// The reason why a value cannot be written to a vector.
pub type EncodeError = SerializerError<Infallible, Infallible>;

/// The reason why a value cannot be read from a slice.
pub type DecodeError = DeserializerError<UnexpectedEnd, Infallible>;
