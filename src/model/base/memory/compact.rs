//! Values that wait for their turn in little memory.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The longest encoding. A larger value would take long to decode.
const ENCODED_BYTES_MAX: usize = 1024;

/// A value that is kept encoded if it is small. The allocations of a small edit or path take several
/// times the bytes of its encoding.
#[derive(Clone)]
pub enum Compact<T> {
    Plain(Box<T>),
    Encoded(Box<[u8]>),
}

impl<T: Clone + Serialize + DeserializeOwned> Compact<T> {
    /// Keeps a value.
    pub fn new(value: T) -> Self {
        match postcard::to_slice(&value, &mut [0; ENCODED_BYTES_MAX]) {
            Ok(bytes) => Self::Encoded(Box::from(&*bytes)),
            Err(_) => Self::Plain(Box::new(value)),
        }
    }

    /// Returns a copy of the value.
    pub fn get(&self) -> T {
        self.clone().into_inner()
    }

    /// Returns the value.
    pub fn into_inner(self) -> T {
        match self {
            Self::Plain(value) => *value,
            Self::Encoded(bytes) => postcard::from_bytes(&bytes)
                .unwrap_or_else(|error| unreachable!("`new` has encoded it: {error}")),
        }
    }
}
