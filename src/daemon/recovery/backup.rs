//! Copies the newest snapshot of a running agent into a backup, with what is needed to read it.

use crate::daemon::migration::stored_models;
use crate::runtime::disk::backup::BackupWriter;
use crate::runtime::disk::read_only::ReadOnlyDisk;
use crate::runtime::progress_line::{self, Counted};
use crate::runtime::random;
use anyhow::Context;
use quorate_cluster::storage::{
    ENCRYPTION_FILE, IDENTITY_FILE, IdentityError, MemberIdentity, empty_log, snapshot_index,
    verify,
};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The number of times that the files are listed. The agent can replace a snapshot in between.
const ATTEMPTS: usize = 5;

/// Writes a backup of this data directory to a new file, and reads it back. The file gets its name last,
/// so that nobody takes an incomplete file for a backup.
///
/// # Errors
/// If the file exists, or if something cannot be read or written. Then no backup is left.
pub(crate) fn write_backup(directory: &Path, target: &Path) -> anyhow::Result<()> {
    let opened = (0..ATTEMPTS).map(|_| open_files(directory)).find(Result::is_ok);
    let files = opened.unwrap_or_else(|| open_files(directory));
    let files =
        files.with_context(|| format!("cannot read the data directory {}", directory.display()))?;
    let cannot_write = || format!("cannot write {}", target.display());
    let part = target.with_file_name(format!("quorate-backup-{:x}.part", random::number()?));
    let file = File::options().write(true).create_new(true).mode(0o600).open(&part);
    let written = copy(files, file.with_context(cannot_write)?, &part)
        .and_then(|()| Ok(rename_durably(&part, target)?));
    if written.is_err() {
        // The first error says more.
        fs::remove_file(part).ok();
    }
    written.with_context(cannot_write)
}

/// Returns whether the backups of this data directory are encrypted.
pub(crate) fn is_encrypted(directory: &Path) -> bool {
    directory.join(ENCRYPTION_FILE).exists()
}

/// Opens the files of the backup. They can be read even after the agent has deleted them.
fn open_files(directory: &Path) -> io::Result<Vec<(String, File)>> {
    let names =
        fs::read_dir(directory)?.filter_map(|file| file.ok()?.file_name().into_string().ok());
    let names: Vec<String> = names.collect();
    let snapshots = names.iter().filter_map(|name| Some((snapshot_index(name)?, name)));
    let (_, snapshot) = snapshots.max().ok_or(io::ErrorKind::NotFound)?;
    let is_needed = |name: &&String| {
        [IDENTITY_FILE, ENCRYPTION_FILE].contains(&name.as_str())
            || *name == snapshot
            || stored_models::is_file(name)
    };
    names
        .iter()
        .filter(is_needed)
        .map(|name| Ok((name.clone(), File::open(directory.join(name))?)))
        .collect()
}

fn copy(files: Vec<(String, File)>, out: File, path: &Path) -> anyhow::Result<()> {
    let lengths = files.iter().map(|(_, file)| Ok(file.metadata()?.len()));
    progress_line::counted_step("Writing the backup", Some(lengths.sum::<io::Result<u64>>()?));

    let mut writer = BackupWriter::begin(out)?;
    for (name, file) in files {
        writer.add(&name, file.metadata()?.len(), Counted(file))?;
    }
    let (name, log) = empty_log(1);
    writer.add(&name, u64::try_from(log.len())?, log.as_slice())?;
    writer.finish()?;

    progress_line::counted_step("Reading the backup back", None);
    let backup = ReadOnlyDisk::open(path)?;
    // Encrypted files are copied as they are, and their checksums need no key.
    match MemberIdentity::read(&backup) {
        Ok(_) | Err(IdentityError::Encrypted) => {}
        Err(error) => return Err(error.into()),
    }
    anyhow::ensure!(
        verify(&backup)?.raft.snapshot.is_some(),
        "the snapshot of the agent is damaged"
    );
    Ok(())
}

fn rename_durably(part: &Path, target: &Path) -> io::Result<()> {
    let directory = File::open(std::path::absolute(target)?.parent().unwrap_or(target))?;
    match renameat_with(CWD, part, CWD, target, RenameFlags::NOREPLACE) {
        // Some file systems do not know the flag, for example NFS.
        Err(Errno::INVAL | Errno::NOSYS) if target.symlink_metadata().is_err() => {
            fs::rename(part, target)?
        }
        renamed => renamed?,
    }
    directory.sync_all().inspect_err(|_| drop(fs::remove_file(target)))
}
