//! The original text of a module.

use crate::base::ids::Digest;
use crate::base::limits::MODULE_BYTES_MAX;
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};
use serde::{Deserialize, Serialize, Serializer};
use serde_bytes::{ByteBuf, Bytes};
use std::io::Read;
use std::sync::Arc;

/// The text of a module or submodule. Those of a router take tens of megabytes, and are rarely needed.
/// So a text that was serialized stays compressed.
#[derive(Clone, Serialize, Deserialize)]
pub struct SourceText {
    pub(crate) digest: Digest,
    form: TextForm,
}

#[derive(Clone, Deserialize)]
#[serde(from = "ByteBuf")]
enum TextForm {
    Plain(Arc<str>),
    Compressed(Box<[u8]>),
}

impl SourceText {
    pub(crate) fn new(text: Arc<str>) -> Self {
        Self { digest: Digest::from_content(text.as_bytes()), form: TextForm::Plain(text) }
    }

    /// Returns whether it equals this text.
    pub fn is(&self, text: &str) -> bool {
        self.digest == Digest::from_content(text.as_bytes())
    }

    /// Returns the text. This can take a millisecond for each 200 kB.
    pub fn text(&self) -> Arc<str> {
        let bytes = match &self.form {
            TextForm::Plain(text) => return Arc::clone(text),
            TextForm::Compressed(bytes) => bytes,
        };

        // A text can grow when its file is converted to UTF-8.
        let mut decoder = DeflateDecoder::new(&**bytes).take(4 * MODULE_BYTES_MAX);
        let mut text = String::new();
        // This program has compressed a text, and a checksum has covered the result since.
        decoder.read_to_string(&mut text).unwrap_or_default();
        text.into()
    }
}

impl PartialEq for SourceText {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl From<ByteBuf> for TextForm {
    fn from(bytes: ByteBuf) -> Self {
        Self::Compressed(bytes.into_boxed_slice())
    }
}

impl Serialize for TextForm {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Compressed(bytes) => Bytes::new(bytes).serialize(serializer),
            Self::Plain(text) => {
                let mut bytes = Vec::new();
                let mut encoder = DeflateEncoder::new(text.as_bytes(), Compression::fast());
                encoder.read_to_end(&mut bytes).map_err(serde::ser::Error::custom)?;
                Bytes::new(&bytes).serialize(serializer)
            }
        }
    }
}
