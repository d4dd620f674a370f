//! The files directly in one directory. Links are never followed.

use rustix::fs::OFlags;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

/// A directory. The names of its files must have no slash. All functions block.
#[derive(Debug, Clone)]
pub(crate) struct PlainFiles(pub(crate) PathBuf);

impl PlainFiles {
    /// Returns the content of a regular file with at most `bytes_max` bytes.
    pub(crate) fn read(&self, name: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
        // A named pipe must not block the thread.
        let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
        let is_irregular = || fs::symlink_metadata(self.0.join(name)).is_ok_and(|it| !it.is_file());
        let opened = OpenOptions::new().read(true).custom_flags(flags).open(self.0.join(name));
        if is_irregular() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let (file, limit, mut bytes) =
            (opened?, u64::try_from(bytes_max).unwrap_or(u64::MAX), Vec::new());
        if file.metadata()?.len() > limit {
            return Err(io::Error::new(
                io::ErrorKind::FileTooLarge,
                format!("it has more than {bytes_max} bytes"),
            ));
        }
        bytes.reserve_exact(usize::try_from(file.metadata()?.len().min(limit)).unwrap_or_default());
        file.take(limit).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        fs::symlink_metadata(self.0.join(name)).is_ok()
    }

    pub(crate) fn count(&self) -> io::Result<usize> {
        Ok(fs::read_dir(&self.0)?.count())
    }

    /// Writes the file `temporary`, and gives it `name`. The result is durable. After an error, `name` is as it was.
    pub(crate) fn replace(
        &self,
        [name, temporary]: [&str; 2],
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let temporary = self.0.join(temporary);
        let written = || {
            fs::remove_file(&temporary).ok();
            let mut file = BufWriter::new(
                OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?,
            );
            write(&mut file)?;
            file.into_inner()?.sync_all()?;
            fs::rename(&temporary, self.0.join(name))
        };
        written().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
        File::open(&self.0)?.sync_all()
    }

    /// Deletes a file. The result is durable.
    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.0.join(name))?;
        File::open(&self.0)?.sync_all()
    }
}
