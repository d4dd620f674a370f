//! Saves the data of a member that has diverged, for an analysis of the cause.

use crate::daemon::file_series::FileSeries;
use crate::daemon::file_series::delete_oldest;
use crate::limits::DIVERGED_FILES_MAX;
use quorate_cluster::agent::effects::DivergedData;
use quorate_cluster::storage::{Disk, DiskError, replace_file};
use quorate_model::document::write_document;
use quorate_model::yang::schema::Schema;
use std::sync::Arc;

/// The beginning of the file names. The index of the log entry follows.
const PREFIX: &str = "diverged-";

/// Writes the file on a separate thread. If that fails, for example because the disk is full, the
/// agent continues without the file.
pub(in crate::daemon) fn keep(data: DivergedData, disk: Arc<dyn Disk>, schema: Arc<Schema>) {
    let index = data.index;
    let write = move || match write(&data, &*disk, &schema) {
        Ok(file) => tracing::warn!(file, "saved the diverged data of this member for analysis"),
        Err(error) => {
            tracing::error!(%error, "could not save a copy of the diverged data of this member for analysis")
        }
    };
    if let Err(error) = std::thread::Builder::new().name("diverged".to_owned()).spawn(write) {
        tracing::error!(%index, %error, "could not save the diverged data of this member");
    }
}

/// Writes running to a file that `--initial-config` accepts, and returns the name of the file. The
/// first line says how the digests differ.
fn write(data: &DivergedData, disk: &dyn Disk, schema: &Arc<Schema>) -> Result<String, DiskError> {
    let DivergedData { index, revision, expected, found, running } = data;
    let mut text = format!(
        "<!-- log entry {index}, revision {revision}: expected digest {expected}, found {found} -->\n"
    )
    .into_bytes();
    text.extend_from_slice(&write_document(schema, running));
    let file = format!("{PREFIX}{index}.xml");
    replace_file(disk, &file, &text)?;
    delete_oldest(disk, FileSeries { prefix: PREFIX, max: DIVERGED_FILES_MAX }, &file)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::write;
    use crate::runtime::disk::RealDisk;
    use quorate_cluster::agent::effects::DivergedData;
    use quorate_cluster::storage::Disk;
    use quorate_model::base::ids::{Digest, LogIndex, Revision};
    use quorate_model::state::test_server::schema;
    use quorate_model::yang::tree::{Seed, Tree};

    #[test]
    fn diverged_data_are_saved_and_the_oldest_file_is_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        for index in [9, 10, 11] {
            let data = DivergedData {
                index: LogIndex(index),
                revision: Revision(3),
                expected: Digest([1; 32]),
                found: Digest([2; 32]),
                running: Tree::empty(Seed(1)),
            };
            assert_eq!(write(&data, &disk, &schema()).unwrap(), format!("diverged-{index}.xml"));
        }
        let mut files = disk.list().unwrap();
        files.retain(|file| file.starts_with("diverged-"));
        files.sort();
        assert_eq!(files, ["diverged-10.xml", "diverged-11.xml"]);
        let text = std::fs::read_to_string(directory.path().join("diverged-11.xml")).unwrap();
        assert!(text.contains("log entry 11, revision 3"), "{text}");
        assert!(quorate_model::document::read_document(text.as_bytes(), &schema()).is_ok());
    }
}
