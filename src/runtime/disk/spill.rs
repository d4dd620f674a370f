//! Spills earlier revisions to unlinked files, which exist only while the process runs.
//!
//! Snapshots have these revisions too, so the files need no sync and no recovery. They are
//! encrypted with a key that exists only in memory, because their blocks outlast the process.

use super::FILE_MODE;
use crate::limits::{SPILL_FILE_BYTES_MAX, SPILL_SHORT_BYTES};
use crate::runtime::{lock, memory, random};
use quorate_cluster::spill::{SpillStore, SpilledBytes};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use std::borrow::Cow;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};

/// The spill files in one directory.
#[derive(Debug)]
pub(super) struct FileSpillStore {
    directory: PathBuf,
    file_bytes: u64,
    /// The newest file, and its length.
    newest: Mutex<(Weak<SpillFile>, u64)>,
}

/// The kernel frees the file when the last of its records is dropped.
#[derive(Debug)]
struct SpillFile {
    file: File,
    key: LessSafeKey,
}

#[derive(Debug)]
struct SpillRecord {
    file: Arc<SpillFile>,
    offset: u64,
    length: usize,
}

impl FileSpillStore {
    /// Creates a store for about this number of bytes.
    pub(super) fn new(directory: PathBuf, bytes_max: u64) -> Self {
        let file_bytes = (bytes_max / 8).min(SPILL_FILE_BYTES_MAX);
        Self { directory, file_bytes, newest: Mutex::default() }
    }

    fn write(&self, mut bytes: Vec<u8>) -> io::Result<SpillRecord> {
        let length = bytes.len() + CHACHA20_POLY1305.tag_len();
        let (file, offset) = self.allocate(u64::try_from(length).map_err(io::Error::other)?)?;

        let sealed = file.key.seal_in_place_append_tag(nonce(offset), Aad::empty(), &mut bytes);
        sealed.map_err(|error| io::Error::other(error.to_string()))?;
        file.file.write_all_at(&bytes, offset)?;
        Ok(SpillRecord { file, offset, length })
    }

    /// Allocates a range that was never used, because its offset is also its nonce.
    fn allocate(&self, length: u64) -> io::Result<(Arc<SpillFile>, u64)> {
        let mut newest = lock(&self.newest);
        let (file, offset) = match newest.0.upgrade() {
            Some(file) if newest.1 < self.file_bytes => (file, newest.1),
            Some(_) | None => (Arc::new(self.create()?), 0),
        };

        *newest = (Arc::downgrade(&file), offset + length);
        Ok((file, offset))
    }

    fn create(&self) -> io::Result<SpillFile> {
        let key = UnboundKey::new(&CHACHA20_POLY1305, &random::bytes::<32>()?);
        let key = LessSafeKey::new(key.map_err(|error| io::Error::other(error.to_string()))?);

        // If the process ends before the name is removed, the next start removes it.
        let path = self.directory.join(format!("history-{:016x}.tmp", random::number()?));
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create_new(true).mode(FILE_MODE).open(&path)?;
        std::fs::remove_file(&path)?;
        Ok(SpillFile { file, key })
    }
}

impl SpillStore for FileSpillStore {
    fn put(&self, bytes: Vec<u8>) -> Option<Arc<dyn SpilledBytes>> {
        if bytes.len() <= SPILL_SHORT_BYTES {
            // The copy has no spare capacity.
            return Some(Arc::new(bytes.as_slice().to_vec()));
        }

        match self.write(bytes) {
            Ok(record) => Some(Arc::new(record)),
            Err(error) => {
                tracing::warn!(%error, "could not move an earlier revision from memory to the disk");
                None
            }
        }
    }
}

impl SpilledBytes for SpillRecord {
    fn read(&self) -> Result<Cow<'_, [u8]>, String> {
        memory::wait_for_space(u64::try_from(self.length).unwrap_or(u64::MAX));

        let SpillFile { file, key } = &*self.file;
        let mut bytes = vec![0; self.length];
        file.read_exact_at(&mut bytes, self.offset).map_err(|error| error.to_string())?;

        let opened = key.open_in_place(nonce(self.offset), Aad::empty(), &mut bytes);
        let length = opened.map_err(|_unspecified| "the disk has changed it".to_owned())?.len();
        bytes.truncate(length);
        Ok(bytes.into())
    }
}

fn nonce(offset: u64) -> Nonce {
    let [a, b, c, d, e, f, g, h] = offset.to_le_bytes();
    Nonce::assume_unique_for_key([a, b, c, d, e, f, g, h, 0, 0, 0, 0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_encrypted_and_read_back_from_unlinked_files() {
        let directory = tempfile::tempdir().unwrap();
        let store = FileSpillStore::new(directory.path().to_owned(), 8 * 1_500);
        let records = Vec::from_iter((0..5).map(|byte| store.write(vec![byte; 1_000]).unwrap()));

        for (byte, record) in (0..).zip(&records) {
            assert_eq!(record.read(), Ok(vec![byte; 1_000].into()));

            let mut stored = [0; 64];
            record.file.file.read_exact_at(&mut stored, record.offset).unwrap();
            assert_ne!(stored, [byte; 64]);
        }
        assert!(!Arc::ptr_eq(&records[0].file, &records[2].file));
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
    }
}
