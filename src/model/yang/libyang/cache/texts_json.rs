//! Reads and writes the texts of modules as JSON, which can be many megabytes.
//!
//! These functions are not generic, so they are compiled and optimized with this crate.

use crate::yang::libyang::ModelTexts;
use crate::yang::schema::Schema;
use serde::{Deserialize, Serialize};
use std::io::{self, BufWriter, Write};

/// The length and the checksum of a text. The texts of models can take megabytes, and the allocator
/// would keep the memory for a whole copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextChecksum {
    pub length: usize,
    crc: u32,
}

impl TextChecksum {
    /// Adds the next bytes of the text.
    pub fn add(&mut self, bytes: &[u8]) {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.crc);
        hasher.update(bytes);
        self.crc = hasher.finalize();
        self.length += bytes.len();
    }
}

impl Write for TextChecksum {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.add(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Schema {
    /// Returns the checksum of the `ModelTexts` of this schema in JSON.
    pub fn texts_checksum(&self) -> TextChecksum {
        *self.texts_checksum.get_or_init(|| {
            let mut checksum = TextChecksum::default();
            // The texts have nothing that JSON cannot express, and a checksum takes all bytes.
            ModelTexts::from_schema(self).write_json(&mut checksum).unwrap_or_default();
            checksum
        })
    }
}

impl ModelTexts {
    /// Writes the texts as JSON.
    pub fn write_json(&self, output: &mut dyn Write) -> io::Result<()> {
        let mut output = BufWriter::new(output);
        serde_json::to_writer(&mut output, self)?;
        output.flush()
    }

    /// Parses the result of `write_json`.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json)
    }
}
