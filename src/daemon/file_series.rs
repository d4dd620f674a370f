//! Files with earlier configuration data, of which only the newest ones are kept. Their names consist
//! of a prefix, a number that rises within the history of a cluster, and a rest.

use quorate_cluster::storage::{Disk, DiskError};
use quorate_model::base::ids::Digest;
use sha2::{Digest as _, Sha256};

/// The files of one kind.
#[derive(Clone, Copy)]
pub(super) struct FileSeries {
    pub(super) prefix: &'static str,
    /// The number of files that are kept.
    pub(super) max: usize,
}

/// Returns the files with this prefix, in the order of their numbers.
pub(super) fn kept_files(disk: &dyn Disk, prefix: &str) -> Result<Vec<String>, DiskError> {
    let mut files = disk.list()?;
    files.retain(|file| file.starts_with(prefix) && file.ends_with(".xml"));
    files.sort_by_key(|file| number_of(file, prefix));
    Ok(files)
}

/// Deletes the oldest files of a series until `max` are left. `newest` was written last. A file
/// with a higher number is older, too: it belongs to the cluster in which this node was before.
pub(super) fn delete_oldest(
    disk: &dyn Disk,
    FileSeries { prefix, max }: FileSeries,
    newest: &str,
) -> Result<(), DiskError> {
    let mut files = kept_files(disk, prefix)?;
    let last = number_of(newest, prefix);
    files.sort_by_key(|file| (file == newest, number_of(file, prefix) <= last));
    for old in files.iter().take(files.len().saturating_sub(max)) {
        disk.remove(old)?;
        tracing::warn!(file = old, "deleted an old backup, because only the newest {max} are kept");
    }
    Ok(())
}

fn number_of(file: &str, prefix: &str) -> u64 {
    let rest = file.strip_prefix(prefix).unwrap_or_default();
    rest.split(['-', '.']).next().and_then(|number| number.parse().ok()).unwrap_or(0)
}

/// Returns the beginning of a file with earlier data. Its second line is the digest of the data, so
/// that a damaged file is noticed.
pub(super) fn backup_head(first_line: &str, digest: Digest) -> String {
    format!("{first_line}\n<!-- SHA-256 of the rest: {digest} -->\n")
}

/// Returns the data in such a file, if it begins with this line and is not damaged.
pub(super) fn content_of_backup<'t>(text: &'t [u8], first_line: &str) -> Option<&'t [u8]> {
    let (head, data) = text.split_at_checked(backup_head(first_line, Digest::default()).len())?;
    (head == backup_head(first_line, Digest(Sha256::digest(data).into())).as_bytes())
        .then_some(data)
}

#[cfg(test)]
mod tests {
    use super::{delete_oldest, kept_files};
    use quorate_cluster::storage::Disk;
    use quorate_cluster::storage::simulated_disk::SimulatedDisk;

    #[test]
    fn the_newest_files_are_kept_also_after_a_change_of_the_cluster() {
        let disk = SimulatedDisk::new();
        for (newest, expected) in [
            ("a-9.xml", &["a-9.xml"][..]),
            ("a-10-x.xml", &["a-9.xml", "a-10-x.xml"]),
            ("a-11.xml", &["a-10-x.xml", "a-11.xml"]),
            ("a-2.xml", &["a-2.xml", "a-11.xml"]),
            ("a-3.xml", &["a-2.xml", "a-3.xml"]),
        ] {
            disk.create(newest, 0).unwrap();
            delete_oldest(&disk, super::FileSeries { prefix: "a-", max: 2 }, newest).unwrap();
            assert_eq!(kept_files(&disk, "a-").unwrap(), expected);
        }
    }
}
