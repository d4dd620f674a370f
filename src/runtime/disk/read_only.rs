//! Read access to a backup, or to the data directory of an agent that does not run. Nothing is
//! changed, so it can be on a read-only medium.

use super::backup::{BackupContents, contents};
use super::{LOCK, OpenError, file_names, take_lock};
use crate::runtime::disk::throttle;
use crate::runtime::progress_line;
use quorate_cluster::storage::{Cipher, Disk, DiskError};
use rustix::fs::FlockOperation;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// A directory that can only be read. While this value exists, no agent can start with this
/// directory.
#[derive(Debug)]
pub(crate) struct ReadOnlyDisk {
    directory: PathBuf,
    /// The open lock file. `None` for a copy without a lock file, and for a directory that no agent
    /// has used.
    _lock: Option<File>,
    /// The open file with its contents, if `directory` is a backup.
    backup: Option<(File, BackupContents)>,
    cipher: Cipher,
}

impl ReadOnlyDisk {
    /// Locks the directory, which must exist. Several readers can do so at the same time.
    pub(crate) fn open(directory: &Path) -> Result<ReadOnlyDisk, OpenError> {
        let failed = |source| OpenError::Failed { directory: directory.to_owned(), source };
        if directory.is_file() {
            let backup = File::open(directory).and_then(|file| Ok((contents(&file)?, file)));
            let (contents, file) = backup
                .map_err(|source| OpenError::Backup { file: directory.to_owned(), source })?;
            return Ok(ReadOnlyDisk {
                directory: directory.to_owned(),
                _lock: None,
                backup: Some((file, contents)),
                cipher: Cipher::default(),
            });
        }
        file_names(directory).map_err(failed)?;
        let lock = match File::open(directory.join(LOCK)) {
            Ok(mut lock) => {
                take_lock(directory, &mut lock, FlockOperation::NonBlockingLockShared)?;
                Some(lock)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(failed(error)),
        };
        Ok(ReadOnlyDisk {
            directory: directory.to_owned(),
            _lock: lock,
            backup: None,
            cipher: Cipher::default(),
        })
    }

    /// Opens a directory that an agent may be changing.
    pub(crate) fn without_lock(directory: &Path) -> Result<ReadOnlyDisk, OpenError> {
        file_names(directory)
            .map_err(|source| OpenError::Failed { directory: directory.to_owned(), source })?;
        Ok(ReadOnlyDisk {
            directory: directory.to_owned(),
            _lock: None,
            backup: None,
            cipher: Cipher::default(),
        })
    }

    /// Sets the keys for the records.
    pub(crate) fn with_cipher(self, cipher: Cipher) -> Self {
        Self { cipher, ..self }
    }

    /// Opens a file. Returns the byte range of its content.
    fn find(&self, name: &str) -> io::Result<(File, Range<u64>)> {
        if let Some((backup, contents)) = &self.backup {
            return Ok((
                backup.try_clone()?,
                contents.get(name).ok_or(io::ErrorKind::NotFound)?.clone(),
            ));
        }
        let file = File::open(self.directory.join(name))?;
        let length = file.metadata()?.len();
        Ok((file, 0..length))
    }
}

/// Returns the error for any attempt to change the directory.
fn read_only_error(operation: &'static str, file: &str) -> DiskError {
    DiskError::from_io(operation, file, io::ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for ReadOnlyDisk {
    fn cipher(&self) -> &Cipher {
        &self.cipher
    }

    fn list(&self) -> Result<Vec<String>, DiskError> {
        match &self.backup {
            Some((_, contents)) => Ok(contents.keys().cloned().collect()),
            None => file_names(&self.directory)
                .map_err(|error| DiskError::from_io("listing", ".", error)),
        }
    }

    fn size(&self, file: &str) -> Result<u64, DiskError> {
        let length = match self.backup {
            Some(_) => self.find(file).map(|(_, range)| range.end.saturating_sub(range.start)),
            None => std::fs::metadata(self.directory.join(file)).map(|metadata| metadata.len()),
        };
        length.map_err(|error| DiskError::from_io("reading the size", file, error))
    }

    fn create(&self, file: &str, _size: u64) -> Result<(), DiskError> {
        Err(read_only_error("creation", file))
    }

    fn read(&self, file: &str, offset: u64, length: usize) -> Result<Vec<u8>, DiskError> {
        throttle::pause_if_due();
        let read = || {
            let (opened, range) = self.find(file)?;
            let start = range.start.saturating_add(offset);
            if usize::try_from(range.end.saturating_sub(start)).is_ok_and(|left| left < length) {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let mut bytes = vec![0; length];
            opened.read_exact_at(&mut bytes, start)?;
            progress_line::count(length);
            Ok(bytes)
        };
        read().map_err(|error| DiskError::from_io("reading", file, error))
    }

    fn write(&self, file: &str, _offset: u64, _bytes: &[u8]) -> Result<(), DiskError> {
        Err(read_only_error("writing", file))
    }

    fn sync(&self, file: &str) -> Result<(), DiskError> {
        Err(read_only_error("writing", file))
    }

    fn sync_directory(&self) -> Result<(), DiskError> {
        Err(read_only_error("writing", "."))
    }

    fn rename(&self, from: &str, _to: &str) -> Result<(), DiskError> {
        Err(read_only_error("renaming", from))
    }

    fn remove(&self, file: &str) -> Result<(), DiskError> {
        Err(read_only_error("removal", file))
    }

    fn free_bytes(&self) -> Result<u64, DiskError> {
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use super::ReadOnlyDisk;
    use crate::runtime::disk::{OpenError, RealDisk};
    use quorate_cluster::storage::Disk;

    #[test]
    fn a_directory_can_be_read_while_no_agent_uses_it_and_is_not_changed() {
        let directory = tempfile::tempdir().unwrap();
        let real = RealDisk::open(directory.path()).unwrap();
        real.create("file", 0).unwrap();
        real.write("file", 0, b"bytes").unwrap();
        let error = ReadOnlyDisk::open(directory.path()).unwrap_err();
        assert!(matches!(error, OpenError::InUse { holder: Some(_), .. }), "{error}");
        drop(real);

        let disk = ReadOnlyDisk::open(directory.path()).unwrap();
        let second = ReadOnlyDisk::open(directory.path()).unwrap();
        assert_eq!(disk.list().unwrap(), ["file"]);
        assert_eq!(second.read("file", 1, 3).unwrap(), b"yte");
        for refused in [
            disk.write("file", 0, b"x"),
            disk.create("new", 1),
            disk.rename("file", "other"),
            disk.remove("file"),
            disk.sync("file"),
            disk.sync_directory(),
        ] {
            assert!(refused.is_err());
        }
        assert!(matches!(RealDisk::open(directory.path()), Err(OpenError::InUse { .. })));
        drop((disk, second));
        let real = RealDisk::open(directory.path()).unwrap();
        assert_eq!(
            (real.list().unwrap(), real.read("file", 0, 5).unwrap()),
            (vec!["file".to_owned()], b"bytes".to_vec())
        );
    }

    #[test]
    fn a_missing_directory_is_not_created() {
        let directory = tempfile::tempdir().unwrap();
        let missing = directory.path().join("missing");
        assert!(matches!(ReadOnlyDisk::open(&missing), Err(OpenError::Failed { .. })));
        assert!(!missing.exists());
    }
}
