//! Files that are encrypted as one record, after a first line that says so.
//!
//! A file without this line is read as it is. So an operator can put a host key or a corrected startup
//! into an encrypted directory. The next start encrypts it.

use super::cipher::{Cipher, RecordLocation};
use crate::storage::disk::{Disk, DiskError};
use crate::storage::usize_of;
use quorate_model::base::text::ENCRYPTED_LINE;
use std::io::{self, Write};

const NAMES: &[&str] = &[
    "addresses",
    "applications.json",
    "forks",
    "host-name",
    "https.pem",
    "introduction",
    "joined-with",
    "member.pem",
    "next-start",
    "provisional",
    "rejoin",
    "ssh_host_key",
    "startup-unused.xml",
    "startup.xml",
];
/// The beginnings of the names of XML files. A number follows.
const PREFIXES: &[&str] = &["discarded-", "diverged-", "former-", "set-aside-"];

impl Cipher {
    /// Lets `write` produce the content of a file, and encrypts it if there is a key.
    pub fn write_file(
        &self,
        out: &mut dyn Write,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let Some(key) = &self.key else { return write(out) };
        out.write_all(ENCRYPTED_LINE)?;
        let mut encryptor = key.encryptor(RecordLocation::File, out)?;
        write(&mut encryptor)?;
        encryptor.finish()?.flush()
    }

    /// Returns the content of a file. Fails with `InvalidData` if it cannot be decrypted.
    pub fn file_content(&self, stored: Vec<u8>) -> io::Result<Vec<u8>> {
        let Some(record) = stored.strip_prefix(ENCRYPTED_LINE) else { return Ok(stored) };
        let reason = match self.keys().next() {
            Some(_) => "it is encrypted with another key than that of key-file, or damaged",
            None => "it is encrypted, and key-file in [storage] is not set",
        };
        self.decrypt(RecordLocation::File, record)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, reason))
    }
}

/// Returns the content of a file of `size` bytes that `replace_file` has written.
pub fn read_file(disk: &dyn Disk, file: &str, size: usize) -> Result<Vec<u8>, DiskError> {
    let content = disk.cipher().file_content(disk.read(file, 0, size)?);
    content.map_err(|source| DiskError::Undecryptable { file: file.to_owned(), source })
}

/// Returns the encrypted files that are damaged, or need another key.
pub fn undecryptable_files(disk: &dyn Disk) -> Result<Vec<String>, DiskError> {
    let mut files = disk.list()?;
    files.retain(|file| !file.ends_with(".tmp") && is_encrypted(disk, file));
    files.retain(|file| {
        let content = disk.size(file).and_then(|size| read_file(disk, file, usize_of(size)));
        matches!(content, Err(DiskError::Undecryptable { .. }))
    });
    Ok(files)
}

/// Returns a content in the form for the disk.
pub(in crate::storage) fn stored_file(
    disk: &dyn Disk,
    file: &str,
    content: &[u8],
) -> Result<Vec<u8>, DiskError> {
    let mut stored = Vec::new();
    let written = disk.cipher().write_file(&mut stored, |out| out.write_all(content));
    written.map_err(DiskError::for_encryption(file))?;
    Ok(stored)
}

/// Returns whether a file of the agent with this name is encrypted as a whole if there is a key.
pub(in crate::storage) fn is_secret(file: &str) -> bool {
    let mut rests =
        PREFIXES.iter().filter_map(|prefix| file.strip_prefix(*prefix)?.strip_suffix(".xml"));
    NAMES.contains(&file)
        || rests.any(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
}

/// Returns whether a file is encrypted as a whole.
pub(in crate::storage) fn is_encrypted(disk: &dyn Disk, file: &str) -> bool {
    disk.read(file, 0, ENCRYPTED_LINE.len()).is_ok_and(|line| line == ENCRYPTED_LINE)
}
