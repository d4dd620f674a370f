//! A backup: some files of a data directory in one file. `ReadOnlyDisk` reads it like a directory.
//!
//! ```text
//! 8 bytes   "QUORBAK\n"
//! for each file:
//!   u8      length of the name, which is not 0
//!   bytes   name
//!   u64     length of the content, little-endian
//!   bytes   content
//! u8        0
//! 32 bytes  SHA-256 of everything before
//! ```

use crate::runtime::disk::throttle;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::ops::Range;

const MAGIC: &[u8; 8] = b"QUORBAK\n";
/// The file is synced after this many bytes, so that a sync of the log never waits for a whole backup.
const SYNC_BYTES: u64 = 1 << 20;

/// The files in a backup, each with the byte range of its content.
pub(super) type BackupContents = BTreeMap<String, Range<u64>>;

/// Writes a backup.
pub(crate) struct BackupWriter(Hashed<File>);

impl BackupWriter {
    /// Begins a backup in an empty file.
    pub(crate) fn begin(file: File) -> io::Result<Self> {
        let mut out = Hashed::new(file);
        out.write_all(MAGIC)?;
        Ok(Self(out))
    }

    /// Adds a file with the first `length` bytes of `content`.
    pub(crate) fn add(&mut self, name: &str, length: u64, content: impl Read) -> io::Result<()> {
        let name_length = u8::try_from(name.len()).map_err(io::Error::other)?;
        self.0.write_all(&[&[name_length], name.as_bytes(), &length.to_le_bytes()].concat())?;
        let mut content = content.take(length);
        while content.limit() > 0 {
            if io::copy(&mut content.by_ref().take(SYNC_BYTES), &mut self.0)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.0.inner.sync_data()?;
        }
        Ok(())
    }

    /// Completes the backup, and makes its content durable.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.0.write_all(&[0])?;
        self.0.inner.write_all(&self.0.digest.finalize())?;
        self.0.inner.sync_all()
    }
}

/// Reads a whole backup, and returns its files.
///
/// # Errors
/// If the file is not a backup, or if any byte of it is wrong or missing.
pub(super) fn contents(file: &File) -> io::Result<BackupContents> {
    let damaged = |what| io::Error::new(io::ErrorKind::InvalidData, what);
    let mut input = Hashed::new(io::BufReader::new(file));
    if input.array().ok().as_ref() != Some(MAGIC) {
        return Err(damaged("it is neither a backup nor a directory"));
    }
    let mut read = || {
        let mut contents = BackupContents::new();
        while let [name_length @ 1..=u8::MAX] = input.array()? {
            let mut name = String::new();
            input.by_ref().take(name_length.into()).read_to_string(&mut name)?;
            let length = u64::from_le_bytes(input.array()?);
            let start = input.bytes;
            io::copy(&mut input.by_ref().take(length), &mut io::sink())?;
            contents.insert(name, start..input.bytes);
        }
        let expected = input.digest.clone().finalize();
        let is_complete = input.array::<32>()? == expected[..] && input.array::<1>().is_err();
        Ok::<_, io::Error>(is_complete.then_some(contents))
    };
    match read() {
        Ok(Some(contents)) => Ok(contents),
        Err(error) if error.raw_os_error().is_some() => Err(error),
        Ok(None) | Err(_) => Err(damaged("the backup is damaged or incomplete")),
    }
}

/// A reader or writer that counts and hashes all bytes.
struct Hashed<T> {
    inner: T,
    digest: Sha256,
    bytes: u64,
}

impl<T> Hashed<T> {
    fn new(inner: T) -> Self {
        Self { inner, digest: Sha256::new(), bytes: 0 }
    }

    fn record(&mut self, buffer: &[u8], count: usize) -> usize {
        throttle::pause_if_due();
        self.digest.update(buffer.get(..count).unwrap_or_default());
        self.bytes = self.bytes.saturating_add(u64::try_from(count).unwrap_or(u64::MAX));
        count
    }
}

impl<T: Read> Hashed<T> {
    fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.read_exact(&mut bytes).map(|()| bytes)
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.inner.read(buffer).map(|count| self.record(buffer, count))
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.inner.write(buffer).map(|count| self.record(buffer, count))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::BackupWriter;
    use crate::runtime::disk::read_only::ReadOnlyDisk;
    use quorate_cluster::storage::Disk;
    use std::fs;

    #[test]
    fn a_backup_is_read_like_a_directory_unless_a_byte_is_wrong_missing_or_added() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        let mut writer = BackupWriter::begin(fs::File::create(&path).unwrap()).unwrap();
        writer.add("b", 3, &b"one, but not more"[..]).unwrap();
        writer.add("a", 0, &b""[..]).unwrap();
        writer.finish().unwrap();
        let disk = ReadOnlyDisk::open(&path).unwrap();
        assert_eq!(disk.list().unwrap(), ["a", "b"]);
        assert_eq!((disk.size("b").unwrap(), disk.read("b", 1, 2).unwrap()), (3, b"ne".to_vec()));
        assert!(disk.read("b", 1, 3).is_err() && disk.size("c").is_err());
        let intact = fs::read(&path).unwrap();
        for at in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[at] ^= 0x41;
            for damaged in [flipped, intact[..at].to_vec(), [&intact[..], &[0]].concat()] {
                fs::write(&path, damaged).unwrap();
                assert!(ReadOnlyDisk::open(&path).is_err(), "{at}");
            }
        }
    }
}
