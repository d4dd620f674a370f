//! Reads the small text files of the operator: settings and keys.

use crate::limits::OPERATOR_FILE_BYTES_MAX;
use quorate_model::base::text;
use std::fs::File;
use std::io::{self, Read};

/// Returns the text of a file.
///
/// # Errors
/// If the file cannot be read, is not text, or is longer than `OPERATOR_FILE_BYTES_MAX`.
pub(crate) fn read(file: File) -> io::Result<String> {
    Ok(text::decode(&read_bytes(file)?).map_err(io::Error::other)?.into_owned())
}

/// Returns the bytes of a file that is not longer than `OPERATOR_FILE_BYTES_MAX`.
pub(crate) fn read_bytes(file: File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(OPERATOR_FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if u64::try_from(bytes.len()).is_ok_and(|len| len > OPERATOR_FILE_BYTES_MAX) {
        let message = format!("the file is longer than {OPERATOR_FILE_BYTES_MAX} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Returns the text of a file with keys. Stray bytes in its comments are replaced.
pub(crate) fn decode_keys(bytes: &[u8]) -> io::Result<String> {
    Ok(text::decode_lossy(bytes).map_err(io::Error::other)?.text.into_owned())
}
