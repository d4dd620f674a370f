//! Writes the files of a conversion. A whole configuration is printed while it is written.

use crate::daemon::file_series::{FileSeries, delete_oldest};
use crate::runtime::memory;
use quorate_cluster::storage::{
    Disk, DiskError, FileContent, Reserve, read_file, replace_long_file,
};
use quorate_model::base::ids::Digest;
use quorate_model::document::stream_document;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use sha2::{Digest as _, Sha256};
use std::io::{self, Write};
use std::sync::Arc;

/// The data before a conversion: a whole view, and then the node-local data of the other members.
pub(super) struct PreviousData {
    pub(super) schema: Arc<Schema>,
    /// Each tree has a heading.
    pub(super) parts: Vec<(String, Tree)>,
}

impl PreviousData {
    pub(super) fn write_after(&self, head: &str, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(head.as_bytes())?;
        self.write_to(out)
    }

    pub(super) fn write_to(&self, out: &mut dyn Write) -> io::Result<()> {
        for (heading, tree) in &self.parts {
            out.write_all(heading.as_bytes())?;
            stream_document(&self.schema, tree, out)?;
        }
        Ok(())
    }
}

/// Shows bytes to a function, and forgets them.
struct Observer<F>(F);

impl<F: FnMut(&[u8])> Write for Observer<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn observe(content: FileContent<'_>, see: impl FnMut(&[u8])) {
    // Only the writer could fail, and this one does not.
    content(&mut Observer(see)).unwrap_or_default();
}

pub(super) fn length_of(content: FileContent<'_>) -> usize {
    let mut length = 0;
    observe(content, |bytes| length += bytes.len());
    length
}

pub(super) fn digest_of(content: FileContent<'_>) -> Digest {
    let mut hash = Sha256::new();
    observe(content, |bytes| hash.update(bytes));
    Digest(hash.finalize().into())
}

/// Writes a file, and deletes the oldest files with the same prefix. On a full disk it uses the
/// reserve. It writes no file if the log would have less than `for_log` bytes then. Returns whether
/// it has written the file.
pub(super) fn write(
    disk: &dyn Disk,
    file: &str,
    text: &[u8],
    kept: FileSeries,
    for_log: u64,
) -> anyhow::Result<bool> {
    write_long(disk, file, &|out| out.write_all(text), kept, for_log)
}

/// Writes a file like `write`, but from content that is not in memory.
pub(super) fn write_long(
    disk: &dyn Disk,
    file: &str,
    content: FileContent<'_>,
    kept: FileSeries,
    for_log: u64,
) -> anyhow::Result<bool> {
    // An earlier start may have saved it.
    if let Ok(size) = disk.size(file)
        && memory::has_space_for(2 * size)
        && let Ok(saved) = read_file(disk, file, usize::try_from(size)?)
        && digest_of(&|out| out.write_all(&saved)) == digest_of(content)
    {
        return Ok(true);
    }
    let needed = u64::try_from(length_of(content))?.saturating_add(for_log);
    let has_space = Reserve::ensure_space(disk, needed)?;
    let written = has_space.then(|| replace_long_file(disk, file, content));
    let is_full = |error: &DiskError| error.is_no_space();
    if written.as_ref().is_none_or(|written| written.as_ref().is_err_and(is_full)) {
        tracing::error!(
            file,
            "disk full: could not save this backup of the configuration from before the change of \
             the YANG modules"
        );
        return Ok(false);
    }
    written.transpose()?;
    tracing::warn!(
        file,
        "saved a backup of configuration data before the change of the YANG modules"
    );
    delete_oldest(disk, kept, file)?;
    Ok(true)
}
