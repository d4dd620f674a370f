//! The files with the configuration that a node had before it joined a cluster.

use crate::daemon::file_series::{FileSeries, delete_oldest};
use crate::limits::DISCARDED_FILES_MAX;
use quorate_cluster::agent::recovery::split_brain::RejoinPlan;
use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};
use quorate_model::base::ids::Revision;
use quorate_model::document::write_document;

/// The beginning of the file names. The revision follows.
const DISCARDED: &str = "discarded-";

/// Saves the data that a rejoin would discard, if there are any, and returns the name of the file.
pub(in crate::daemon) fn save_planned(
    disk: &dyn Disk,
    plan: &RejoinPlan,
) -> Result<Option<String>, DiskError> {
    let Revision(revision) = plan.revision;
    if revision == 0 {
        return Ok(None);
    }
    export(disk, revision, &write_document(&plan.schema, &plan.running)).map(Some)
}

/// Writes running to a file that `--initial-config` accepts, and returns the name of the file. The
/// request, or an interrupted attempt to join, may have written the same file already.
pub(in crate::daemon) fn export(
    disk: &dyn Disk,
    revision: u64,
    text: &[u8],
) -> Result<String, DiskError> {
    let files = disk.list()?;
    let mut file = format!("{DISCARDED}{revision}.xml");
    let mut number: u64 = 2;
    while files.contains(&file) {
        let size = usize::try_from(disk.size(&file)?).unwrap_or(usize::MAX);
        if read_file(disk, &file, size).is_ok_and(|saved| saved == text) {
            return Ok(file);
        }
        file = format!("{DISCARDED}{revision}-{number}.xml");
        number = number.saturating_add(1);
    }
    replace_file(disk, &file, text)?;
    delete_oldest(disk, FileSeries { prefix: DISCARDED, max: DISCARDED_FILES_MAX }, &file)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::export;
    use crate::runtime::disk::RealDisk;

    #[test]
    fn the_same_configuration_is_saved_once() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        for (text, expected) in [
            ("<a/>", "discarded-7.xml"),
            ("<a/>", "discarded-7.xml"),
            ("<b/>", "discarded-7-2.xml"),
            ("<a/>", "discarded-7.xml"),
            ("<b/>", "discarded-7-2.xml"),
        ] {
            let file = export(&disk, 7, text.as_bytes()).unwrap();
            assert_eq!(file, expected);
            assert_eq!(std::fs::read_to_string(directory.path().join(file)).unwrap(), text);
        }
    }
}
