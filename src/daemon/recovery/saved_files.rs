//! The part of a factory reset that concerns `url-dir`, where clients save configurations.

use anyhow::Context as _;
use rustix::fd::OwnedFd;
use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, fsync, openat, statat, unlinkat};
use rustix::io::Errno;
use std::path::{Component, Path};

/// The location of `url-dir`.
enum SavedFiles {
    Missing,
    /// It is a directory below the data directory, without a link in its path.
    Inside(OwnedFd),
    Elsewhere,
}

/// Deletes the plain files directly in `url_dir`, if that lies inside `data_dir`. The reset can run as
/// root, and the agent's account can change these directories, so this follows no link in them.
pub(super) fn erase(data_dir: &Path, url_dir: &Path) -> anyhow::Result<()> {
    let SavedFiles::Inside(directory) = find(data_dir, url_dir)? else { return Ok(()) };
    let failed = || format!("cannot delete the files in {}", url_dir.display());

    let entries: Result<Vec<_>, _> = Dir::read_from(&directory).with_context(failed)?.collect();
    for entry in entries.with_context(failed)? {
        let name = entry.file_name();
        let status = statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW).with_context(failed)?;
        if FileType::from_raw_mode(status.st_mode).is_file() {
            unlinkat(&directory, name, AtFlags::empty()).with_context(failed)?;
        }
    }
    fsync(&directory).with_context(failed)
}

/// Returns a warning for the operator, if a reset keeps the files in `url_dir`.
pub(crate) fn warning(data_dir: &Path, url_dir: Option<&Path>) -> Option<String> {
    let url_dir = url_dir?;
    if let Ok(SavedFiles::Missing | SavedFiles::Inside(_)) = find(data_dir, url_dir) {
        return None;
    }

    Some(format!(
        "The saved configurations in {} stay, because it is not a plain directory inside the data \
         directory. They can contain secrets, so delete them yourself.",
        url_dir.display()
    ))
}

fn find(data_dir: &Path, url_dir: &Path) -> anyhow::Result<SavedFiles> {
    if url_dir.try_exists().is_ok_and(|exists| !exists) {
        return Ok(SavedFiles::Missing);
    }

    // The operator may have named the data directory in two ways.
    let data_dir = data_dir.canonicalize()?;
    let url_dir = std::path::absolute(url_dir)?;
    let is_data_dir = |path: &&Path| path.canonicalize().is_ok_and(|path| path == data_dir);
    let top = url_dir.ancestors().skip(1).filter(is_data_dir).last();
    let Some(below) = top.and_then(|top| url_dir.strip_prefix(top).ok()) else {
        return Ok(SavedFiles::Elsewhere);
    };

    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut directory = rustix::fs::open(&data_dir, flags, Mode::empty())?;
    for component in below.components() {
        let Component::Normal(name) = component else { return Ok(SavedFiles::Elsewhere) };
        directory = match openat(&directory, name, flags, Mode::empty()) {
            Err(Errno::LOOP | Errno::NOTDIR) => return Ok(SavedFiles::Elsewhere),
            opened => opened.with_context(|| format!("cannot open {}", url_dir.display()))?,
        };
    }
    Ok(SavedFiles::Inside(directory))
}
