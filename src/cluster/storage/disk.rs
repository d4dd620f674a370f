//! The interface between the storage module and the disk.

use super::encryption::cipher::Cipher;
use super::encryption::secret_files::{is_secret, stored_file};
use crate::spill::SpillConfig;
use std::io;
use std::sync::Arc;

/// One directory of files. The real one is `runtime::disk::RealDisk`. Tests and the simulator use
/// `SimulatedDisk`, which can lose everything that was not synced.
///
/// File names contain no path. Until `sync`, written data may be lost or torn at any sector. Until
/// `sync_directory`, the creation, renaming or removal of a file may be undone.
pub trait Disk: Send + Sync {
    /// Returns a spill store for earlier revisions that do not fit into memory, if this disk has one.
    fn spill(&self) -> Option<Arc<SpillConfig>> {
        None
    }

    /// Returns the names of all files, sorted.
    fn list(&self) -> Result<Vec<String>, DiskError>;

    /// Returns the length of a file in bytes.
    fn size(&self, file: &str) -> Result<u64, DiskError>;

    /// Creates a file of `size` zeros and writes these zeros to the disk, so that a later write
    /// neither runs out of space nor has to change metadata. Replaces an existing file of this
    /// name. After an error, there is no file of this name.
    fn create(&self, file: &str, size: u64) -> Result<(), DiskError>;

    /// Reads exactly `length` bytes.
    fn read(&self, file: &str, offset: u64, length: usize) -> Result<Vec<u8>, DiskError>;

    /// Writes all of `bytes`. The file grows as needed. After an error, any part of `bytes` may
    /// have been written.
    fn write(&self, file: &str, offset: u64, bytes: &[u8]) -> Result<(), DiskError>;

    /// Makes everything that was written to the file durable.
    ///
    /// After an error, nothing is known about the writes since the last successful sync. Another
    /// attempt would not help, because the kernel has dropped the data. The process must end.
    fn sync(&self, file: &str) -> Result<(), DiskError>;

    /// Makes the creation, renaming and removal of files durable. After an error, the process must
    /// end, as for `sync`.
    fn sync_directory(&self) -> Result<(), DiskError>;

    /// Renames a file. Replaces an existing file of the new name.
    fn rename(&self, from: &str, to: &str) -> Result<(), DiskError>;

    /// Removes a file.
    fn remove(&self, file: &str) -> Result<(), DiskError>;

    /// Returns how many bytes can still be written.
    fn free_bytes(&self) -> Result<u64, DiskError>;

    /// Returns the keys for the records in the files. `read` and `write` do not apply them.
    fn cipher(&self) -> &Cipher;
}

/// Replaces the content of a file with `bytes`, atomically and durably: after a crash, the file has
/// either the old content or the new one. If the disk is full, the file keeps its old content.
///
/// The files that `secret_files` lists may be encrypted, so read them with `read_file`.
pub fn replace_file(disk: &dyn Disk, file: &str, bytes: &[u8]) -> Result<(), DiskError> {
    if disk.cipher().key.is_some() && is_secret(file) {
        return replace_stored(disk, file, &stored_file(disk, file, bytes)?);
    }
    replace_stored(disk, file, bytes)
}

/// Writes the content of a file that is too long for memory.
pub type FileContent<'a> = &'a dyn Fn(&mut dyn io::Write) -> io::Result<()>;

/// Replaces a file atomically and durably with streamed content. It is always encrypted if there is a key.
pub fn replace_long_file(
    disk: &dyn Disk,
    file: &str,
    content: FileContent<'_>,
) -> Result<(), DiskError> {
    replace_with(disk, file, |temporary| {
        let mut out = Appender { disk, file: temporary, length: 0 };
        let written = disk.cipher().write_file(&mut out, content);
        written.map_err(|error| error.downcast().unwrap_or_else(DiskError::for_encryption(file)))
    })
}

struct Appender<'a> {
    disk: &'a dyn Disk,
    file: &'a str,
    length: u64,
}

impl io::Write for Appender<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.disk.write(self.file, self.length, bytes).map_err(io::Error::other)?;
        self.length += u64::try_from(bytes.len()).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Replaces a file atomically and durably with bytes that are already encrypted as needed.
pub(super) fn replace_stored(disk: &dyn Disk, file: &str, bytes: &[u8]) -> Result<(), DiskError> {
    replace_with(disk, file, |temporary| disk.write(temporary, 0, bytes))
}

fn replace_with(
    disk: &dyn Disk,
    file: &str,
    write: impl FnOnce(&str) -> Result<(), DiskError>,
) -> Result<(), DiskError> {
    let temporary = super::temporary(file);
    disk.create(&temporary, 0)?;
    write(&temporary).inspect_err(|error| {
        if error.is_no_space() {
            // If this fails, the next start removes the file.
            disk.remove(&temporary).unwrap_or_default();
        }
    })?;
    disk.sync(&temporary)?;
    disk.rename(&temporary, file)?;
    disk.sync_directory()
}

/// The reason why an operation of the disk failed.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// The disk is full, or a quota is reached.
    #[error("disk full: no space left to write {file}")]
    NoSpace {
        /// The file that was written.
        file: String,
    },
    /// The file does not exist.
    #[error("{file} does not exist")]
    Missing {
        /// The file.
        file: String,
    },
    /// The last writes may be lost. The process must end and recover from the content of the disk.
    #[error("syncing {file} to the disk failed, the last writes may be lost: {source}")]
    SyncFailed {
        /// The file or directory.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file is damaged, or needs another key.
    #[error("cannot read {file}: {source}")]
    Undecryptable { file: String, source: io::Error },
    /// Any other failure.
    #[error("{operation} of {file} failed: {source}")]
    Failed {
        /// The operation that failed.
        operation: &'static str,
        /// The file.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
}

impl DiskError {
    /// Converts an error of the operating system. Not for errors of a sync: these are `SyncFailed`.
    pub fn from_io(operation: &'static str, file: &str, source: io::Error) -> DiskError {
        let file = file.to_owned();
        let kind = source.kind();
        let no_space =
            [io::ErrorKind::StorageFull, io::ErrorKind::QuotaExceeded, io::ErrorKind::FileTooLarge];
        if no_space.contains(&kind) {
            DiskError::NoSpace { file }
        } else if kind == io::ErrorKind::NotFound {
            DiskError::Missing { file }
        } else {
            DiskError::Failed { operation, file, source }
        }
    }

    /// Returns a function that converts an error of the encryption for this file.
    pub(super) fn for_encryption(file: &str) -> impl Fn(io::Error) -> DiskError {
        move |source| DiskError::from_io("encryption", file, source)
    }

    /// Returns whether the disk is full.
    pub fn is_no_space(&self) -> bool {
        matches!(self, DiskError::NoSpace { .. })
    }
}
