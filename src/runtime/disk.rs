//! The data directory on a real disk. One process uses it at a time.

pub(crate) mod backup;
pub(crate) mod read_only;
mod spill;
pub(crate) mod storage_keys;
pub(crate) mod throttle;

use crate::limits::HISTORY_DISK_DIVISOR;
use crate::runtime::memory;
use quorate_cluster::spill::SpillConfig;
use quorate_cluster::storage::{Cipher, Disk, DiskError};
use quorate_model::base::advice::shell_operand;
use rustix::fs::{Advice, FallocateFlags, FlockOperation, OFlags};
use std::collections::BTreeMap;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::num::NonZeroU64;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The lock file. The process that uses the directory holds the lock and writes its process ID into
/// the file.
const LOCK: &str = "lock";
/// Only the owner can read the files, because they contain secrets: configuration and keys.
const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
const ZEROS_BYTES: usize = 64 << 10;
/// Files are flushed in chunks of this size, because a sync of the log waits for all earlier writes.
const CHUNK_BYTES: u64 = 256 << 10;
/// The chunks of a large new file are larger, because each costs a sync.
const CHUNKS_MAX: u64 = 32;

/// The reason why a directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    /// Another process uses the directory. Two processes that write to the same log would destroy
    /// it.
    #[error(
        "the data directory {directory} is used by {}: stop that process, or configure another \
         data directory for this one",
        holder.map_or("another process".to_owned(), |pid| format!("process {pid}"))
    )]
    InUse {
        /// The directory.
        directory: PathBuf,
        /// The process ID, if it is known.
        holder: Option<u32>,
    },
    /// Another user could replace the files in the directory.
    #[error(
        "all users can change files in the data directory {directory} (mode {mode:o}): run `chmod \
         o-w {}`, or use a directory inside it",
        shell_operand(&directory.to_string_lossy())
    )]
    TooOpen { directory: PathBuf, mode: u32 },
    /// The file is not a backup, or cannot be read.
    #[error("{file} cannot be used: {source}")]
    Backup { file: PathBuf, source: io::Error },
    /// The directory cannot be created or opened.
    #[error("the data directory {directory} cannot be used: {source}")]
    Failed {
        /// The directory.
        directory: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// A directory on a real disk. While this value exists, no other process can use the directory.
#[derive(Debug)]
pub(crate) struct RealDisk {
    directory: PathBuf,
    /// The open directory, needed to sync the creation, renaming and removal of files.
    handle: File,
    /// Files that are kept open, so that a write is only one system call.
    files: Mutex<BTreeMap<String, Arc<File>>>,
    /// The open lock file. The lock is released when it is dropped.
    _lock: File,
    cipher: Cipher,
}

/// Returns whether a directory is the root of a volume with the set-group-ID bit. The `fsGroup` of
/// Kubernetes leaves such a root open to the whole pod, and only root could change that.
fn is_group_volume(directory: &Path) -> io::Result<bool> {
    let own = directory.metadata()?;
    Ok(own.mode() & 0o2000 != 0 && own.dev() != directory.join("..").metadata()?.dev())
}

impl RealDisk {
    /// Creates the directory if it does not exist, and locks it.
    pub(crate) fn open(directory: &Path) -> Result<RealDisk, OpenError> {
        let failed = |source| OpenError::Failed { directory: directory.to_owned(), source };
        DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(directory).map_err(failed)?;
        if let Some(parent) = directory.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            sync_parent(parent, directory).map_err(failed)?;
        }
        let handle = File::open(directory).map_err(failed)?;
        let mode = handle.metadata().map_err(failed)?.mode() & 0o7777;
        if mode & 0o002 != 0 && !is_group_volume(directory).map_err(failed)? {
            return Err(OpenError::TooOpen { directory: directory.to_owned(), mode });
        }
        let mut lock = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(FILE_MODE)
            // Do not write into a file outside the directory.
            .custom_flags(i32::try_from(OFlags::NOFOLLOW.bits()).unwrap_or_default())
            .open(directory.join(LOCK))
            .map_err(failed)?;
        take_lock(directory, &mut lock, FlockOperation::NonBlockingLockExclusive)?;
        // The ID only serves an error message. On flash, a full disk has no space even to overwrite it.
        write_holder(&mut lock).unwrap_or_default();
        let files = Mutex::new(BTreeMap::new());
        Ok(RealDisk {
            directory: directory.to_owned(),
            handle,
            files,
            _lock: lock,
            cipher: Cipher::default(),
        })
    }

    /// Sets the keys for the records.
    pub(crate) fn with_cipher(self, cipher: Cipher) -> Self {
        Self { cipher, ..self }
    }

    /// Returns the size of the file system in bytes, or `u64::MAX` if the system does not report
    /// it.
    pub(crate) fn total_bytes(&self) -> u64 {
        let total = rustix::fs::statvfs(&self.directory)
            .map(|system| system.f_blocks.saturating_mul(system.f_frsize));
        total.ok().filter(|total| *total > 0).unwrap_or(u64::MAX)
    }

    fn path(&self, file: &str) -> PathBuf {
        self.directory.join(file)
    }

    fn open_files(&self) -> MutexGuard<'_, BTreeMap<String, Arc<File>>> {
        // Each change of the map is a single call, so the map is consistent even if a thread has
        // panicked while it held the lock.
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn file(&self, file: &str) -> io::Result<Arc<File>> {
        // Hold the mutex during the system call. Otherwise, a rename in between could leave the
        // wrong file in the table.
        let mut files = self.open_files();
        if let Some(open) = files.get(file) {
            return Ok(Arc::clone(open));
        }
        let opened = Arc::new(OpenOptions::new().read(true).write(true).open(self.path(file))?);
        files.insert(file.to_owned(), Arc::clone(&opened));
        Ok(opened)
    }

    fn create_zeroed(&self, file: &str, size: u64) -> io::Result<()> {
        // Root must not write through a link that the account of the agent has put there.
        std::fs::remove_file(self.path(file)).ok();
        let created = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(FILE_MODE)
            .open(self.path(file))?;
        if size > 0 {
            match rustix::fs::fallocate(&created, FallocateFlags::empty(), 0, size) {
                // Some file systems do not support this. There, writing the zeros allocates the
                // space.
                Ok(()) | Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => {}
                Err(error) => return Err(error.into()),
            }
        }
        // Write zeros, because the first write to space that was only allocated also changes
        // metadata. That would halve the speed of the log.
        let (mut offset, mut synced) = (0, 0);
        let zeros = vec![0; ZEROS_BYTES];
        while offset < size {
            if offset - synced >= CHUNK_BYTES.max(size / CHUNKS_MAX) {
                created.sync_data()?;
                synced = offset;
            }
            let length = usize::try_from(size - offset).unwrap_or(ZEROS_BYTES).min(ZEROS_BYTES);
            created.write_all_at(zeros.get(..length).unwrap_or_default(), offset)?;
            offset = offset.saturating_add(u64::try_from(length).unwrap_or(u64::MAX));
        }
        self.open_files().insert(file.to_owned(), Arc::new(created));
        Ok(())
    }
}

/// Starts the writeback of the chunks that a write has completed. It does not wait, and leaves
/// errors to the next sync. Linux starts it on `POSIX_FADV_DONTNEED` (`mm/fadvise.c`).
fn begin_writeback(file: &File, offset: u64, length: usize) {
    let end = offset.saturating_add(u64::try_from(length).unwrap_or(u64::MAX));
    let [from, to] = [offset, end].map(|at| at - at % CHUNK_BYTES);
    if let Some(length) = NonZeroU64::new(to - from) {
        rustix::fs::fadvise(file, from, Some(length), Advice::DontNeed).unwrap_or_default();
    }
}

impl Disk for RealDisk {
    fn spill(&self) -> Option<Arc<SpillConfig>> {
        let bytes_max = self.total_bytes() / HISTORY_DISK_DIVISOR;
        let store = Box::new(spill::FileSpillStore::new(self.directory.clone(), bytes_max));
        Some(Arc::new(SpillConfig {
            store,
            memory_max: memory::shares().history(),
            bytes_max,
            has_room_for: memory::has_space_for,
        }))
    }

    fn cipher(&self) -> &Cipher {
        &self.cipher
    }

    fn list(&self) -> Result<Vec<String>, DiskError> {
        file_names(&self.directory).map_err(|error| DiskError::from_io("listing", ".", error))
    }

    fn size(&self, file: &str) -> Result<u64, DiskError> {
        let length = std::fs::metadata(self.path(file)).map(|metadata| metadata.len());
        length.map_err(|error| DiskError::from_io("reading the size", file, error))
    }

    fn create(&self, file: &str, size: u64) -> Result<(), DiskError> {
        self.open_files().remove(file);
        self.create_zeroed(file, size).map_err(|error| {
            // Remove the file, because its space is needed. If that fails, the first error is still
            // the more useful one.
            std::fs::remove_file(self.path(file)).unwrap_or_default();
            DiskError::from_io("creation", file, error)
        })
    }

    fn read(&self, file: &str, offset: u64, length: usize) -> Result<Vec<u8>, DiskError> {
        throttle::pause_if_due();
        let read = || {
            let open = self.file(file)?;
            let mut bytes = vec![0; length];
            open.read_exact_at(&mut bytes, offset)?;
            Ok(bytes)
        };
        read().map_err(|error| DiskError::from_io("reading", file, error))
    }

    fn write(&self, file: &str, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        throttle::pause_if_due();
        let written = self.file(file).and_then(|open| {
            open.write_all_at(bytes, offset)?;
            begin_writeback(&open, offset, bytes.len());
            Ok(())
        });
        written.map_err(|error| DiskError::from_io("writing", file, error))
    }

    fn sync(&self, file: &str) -> Result<(), DiskError> {
        let synced = self.file(file).and_then(|open| open.sync_data());
        synced.map_err(|source| DiskError::SyncFailed { file: file.to_owned(), source })
    }

    fn sync_directory(&self) -> Result<(), DiskError> {
        let directory = || self.directory.display().to_string();
        let synced = self.handle.sync_all();
        synced.map_err(|source| DiskError::SyncFailed { file: directory(), source })
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), DiskError> {
        let mut open = self.open_files();
        std::fs::rename(self.path(from), self.path(to))
            .map_err(|error| DiskError::from_io("renaming", from, error))?;
        open.remove(to);
        if let Some(renamed) = open.remove(from) {
            open.insert(to.to_owned(), renamed);
        }
        Ok(())
    }

    fn remove(&self, file: &str) -> Result<(), DiskError> {
        let removed = std::fs::remove_file(self.path(file));
        // The removal of a large file takes long, so the mutex is not held meanwhile. The space is
        // only freed when the file is closed as well.
        let open = self.open_files().remove(file);
        drop(open);
        removed.map_err(|error| DiskError::from_io("removal", file, error))
    }

    fn free_bytes(&self) -> Result<u64, DiskError> {
        let free = rustix::fs::statvfs(&self.directory)
            .map(|system| system.f_bavail.saturating_mul(system.f_frsize));
        free.map_err(|error| DiskError::from_io("reading the free space", ".", error.into()))
    }
}

/// Makes the creation of a directory durable. The agent has not created a mount point, and the file
/// system around one may be unable to sync, as squashfs is.
fn sync_parent(parent: &Path, directory: &Path) -> io::Result<()> {
    if parent.metadata()?.dev() != directory.metadata()?.dev() {
        return Ok(());
    }
    File::open(parent)?.sync_all()
}

/// Returns the names of the files in a directory, without the lock file.
fn file_names(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_file()
            && let Ok(name) = entry.file_name().into_string()
            && name != LOCK
        {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// Locks a directory by means of its file `lock`.
fn take_lock(
    directory: &Path,
    lock: &mut File,
    operation: FlockOperation,
) -> Result<(), OpenError> {
    let directory = directory.to_owned();
    match rustix::fs::flock(&*lock, operation) {
        Ok(()) => Ok(()),
        Err(rustix::io::Errno::WOULDBLOCK) => {
            Err(OpenError::InUse { directory, holder: holder(lock) })
        }
        Err(error) => Err(OpenError::Failed { directory, source: error.into() }),
    }
}

/// Returns the process ID in the lock file, if that process still runs. Processes that only read
/// the directory do not write their ID.
fn holder(lock: &mut File) -> Option<u32> {
    let mut text = String::new();
    lock.read_to_string(&mut text).ok()?;
    let number: i32 = text.trim().parse().ok()?;
    let lives = rustix::process::Pid::from_raw(number)
        .is_some_and(|pid| rustix::process::test_kill_process(pid) != Err(rustix::io::Errno::SRCH));
    u32::try_from(number).ok().filter(|_| lives)
}

/// Writes the process ID. The text always has the same length, so that it can be replaced on a full
/// disk.
fn write_holder(lock: &mut File) -> io::Result<()> {
    lock.rewind()?;
    writeln!(lock, "{:<10}", std::process::id())
}

#[cfg(test)]
mod tests {
    use super::{OpenError, RealDisk};
    use quorate_cluster::storage::{Disk, DiskError};
    use std::os::unix::fs::PermissionsExt;
    use std::sync::atomic::{AtomicBool, Ordering};

    fn with_disk(test: impl FnOnce(&RealDisk)) {
        let directory = tempfile::tempdir().unwrap();
        test(&RealDisk::open(&directory.path().join("data")).unwrap());
    }

    #[test]
    fn other_users_cannot_redirect_the_writes_of_the_agent() {
        let (directory, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let target = elsewhere.path().join("file");
        std::os::unix::fs::symlink(&target, directory.path().join("lock")).unwrap();
        assert!(matches!(RealDisk::open(directory.path()), Err(OpenError::Failed { .. })));
        assert!(!target.exists());
        let open = PermissionsExt::from_mode(0o777);
        std::fs::set_permissions(elsewhere.path(), open).unwrap();
        let error = RealDisk::open(elsewhere.path()).err().unwrap();
        assert!(matches!(error, OpenError::TooOpen { mode: 0o777, .. }), "{error}");
    }

    #[test]
    fn written_data_can_be_read() {
        with_disk(|disk| {
            disk.create("b", 100_000).unwrap();
            disk.create("a", 0).unwrap();
            assert_eq!(disk.list().unwrap(), ["a", "b"]);
            assert_eq!(disk.size("b").unwrap(), 100_000);
            assert!(disk.read("b", 0, 100_000).unwrap().iter().all(|byte| *byte == 0));
            disk.write("b", 99_998, b"tail").unwrap();
            disk.sync("b").unwrap();
            disk.sync_directory().unwrap();
            assert_eq!(disk.read("b", 99_997, 5).unwrap(), b"\0tail");
            assert!(disk.read("b", 99_999, 5).is_err());
            assert!(disk.free_bytes().unwrap() > 0 && disk.total_bytes() < u64::MAX);
        });
    }

    #[test]
    fn renamed_files_keep_their_content_and_removed_files_are_missing() {
        with_disk(|disk| {
            for (file, bytes) in [("old", b"old"), ("new", b"new")] {
                disk.create(file, 3).unwrap();
                disk.write(file, 0, bytes).unwrap();
            }
            disk.rename("new", "old").unwrap();
            assert_eq!(disk.list().unwrap(), ["old"]);
            assert_eq!(disk.read("old", 0, 3).unwrap(), b"new");
            disk.write("old", 0, b"two").unwrap();
            assert_eq!(disk.read("old", 0, 3).unwrap(), b"two");
            disk.create("old", 2).unwrap();
            assert_eq!(disk.read("old", 0, 2).unwrap(), [0, 0]);
            disk.remove("old").unwrap();
            for missing in
                [disk.size("old").err(), disk.read("old", 0, 1).err(), disk.remove("old").err()]
            {
                assert!(matches!(missing, Some(DiskError::Missing { .. })));
            }
        });
    }

    /// A reader opens the old file while another thread replaces it.
    #[test]
    #[ignore = "slow"]
    fn a_replaced_file_is_never_read_again() {
        with_disk(|disk| {
            let replaced = AtomicBool::new(false);
            disk.create("file", 4).unwrap();
            std::thread::scope(|threads| {
                threads.spawn(|| {
                    while !replaced.load(Ordering::Relaxed) {
                        disk.read("file", 0, 4).unwrap();
                    }
                });
                for round in 0..2_000_u32 {
                    let content = round.to_be_bytes();
                    disk.create("new", 4).unwrap();
                    disk.write("new", 0, &content).unwrap();
                    disk.rename("new", "file").unwrap();
                    if disk.read("file", 0, 4).unwrap() != content {
                        replaced.store(true, Ordering::Relaxed);
                        panic!("the old file was read in round {round}");
                    }
                }
                replaced.store(true, Ordering::Relaxed);
            });
        });
    }

    #[test]
    fn the_error_names_the_process_that_uses_the_directory() {
        let directory = tempfile::tempdir().unwrap();
        let first = RealDisk::open(directory.path()).unwrap();
        let error = RealDisk::open(directory.path()).unwrap_err();
        let own = std::process::id();
        assert!(matches!(error, OpenError::InUse { holder: Some(pid), .. } if pid == own));
        assert!(error.to_string().contains(&format!("is used by process {own}")));
        drop(first);
        RealDisk::open(directory.path()).unwrap();
    }

    #[test]
    fn a_file_instead_of_the_directory_is_rejected() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(matches!(RealDisk::open(file.path()), Err(OpenError::Failed { .. })));
    }

    #[test]
    fn only_the_owner_can_read_the_files() {
        with_disk(|disk| {
            disk.create("secret", 1).unwrap();
            let mode = |path: &std::path::Path| {
                std::fs::metadata(path).unwrap().permissions().mode() & 0o777
            };
            assert_eq!(mode(&disk.path("secret")), 0o600);
            assert_eq!(mode(&disk.directory), 0o700);
        });
    }
}
