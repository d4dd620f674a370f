//! Reads and writes the texts of modules as JSON, which each start does with hundreds of kilobytes.
//!
//! These functions are not generic, so they are compiled and optimized with this crate.

use super::{CompileOptions, ModelTexts};
use std::io::{self, BufWriter, Write};

impl CompileOptions {
    /// Writes the options as JSON.
    pub fn write_json(&self, output: &mut dyn Write) -> io::Result<()> {
        write(self, output)
    }

    /// Parses the result of `write_json`.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json)
    }
}

impl ModelTexts {
    /// Writes the texts as JSON.
    pub fn write_json(&self, output: &mut dyn Write) -> io::Result<()> {
        write(self, output)
    }

    /// Parses the result of `write_json`.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json)
    }
}

fn write(value: &impl serde::Serialize, output: &mut dyn Write) -> io::Result<()> {
    let mut output = BufWriter::new(output);
    serde_json::to_writer(&mut output, value)?;
    output.flush()
}
