//! The files with the parts of a configuration that did not fit new models.

use crate::daemon::file_series::kept_files;
use crate::service::write::startup::STARTUP_FILE;
use quorate_cluster::storage::{Disk, DiskError, read_file};
use quorate_model::base::ids::Digest;
use quorate_model::datastore::running::Running;
use quorate_model::document::SchemaMismatch;
use quorate_model::yang::schema::Schema;
use std::io::{self, Write};
use std::sync::Arc;

/// The beginning of their names.
pub(in crate::daemon) const SET_ASIDE: &str = "set-aside-";

/// Returns the name of the file for the configuration with this revision.
pub(in crate::daemon) fn set_aside_file(revision: u64) -> String {
    format!("{SET_ASIDE}{revision}.xml")
}

/// Returns the first line of a file with parts of these data. It identifies the data.
pub(in crate::daemon) fn first_line_for(data: &Running, models: &Schema) -> String {
    let (digest, models_id) = (data.digest(models), short(models.schema_id));
    format!("<!-- parts of the data with the digest {digest}, models {models_id} -->\n")
}

/// Deletes the files with parts of these data, because the complete data are served again: the
/// earlier models have returned, or the result under other models was never committed.
pub(in crate::daemon) fn forget_served_again(
    disk: Arc<dyn Disk>,
    data: Running,
    models: Arc<Schema>,
) {
    let forget = move || {
        if let Err(error) = forget_set_aside(&*disk, &data, &models) {
            tracing::error!(
                %error,
                "could not delete a file that is no longer needed, because the configuration \
                 contains its data again. The next start tries again"
            );
        }
    };
    // A large configuration takes long. If there is no thread, the next start tries again.
    if let Err(error) = std::thread::Builder::new().name("set-aside".to_owned()).spawn(forget) {
        tracing::error!(
            %error,
            "could not start a thread to delete files that are no longer needed. The next start \
             tries again"
        );
    }
}

pub(in crate::daemon) fn forget_set_aside(
    disk: &dyn Disk,
    data: &Running,
    models: &Schema,
) -> Result<(), DiskError> {
    let head = first_line_for(data, models);
    for file in set_aside_files(disk) {
        if file.ends_with(STARTUP_FILE) {
            continue;
        }

        let length = usize::try_from(disk.size(&file)?).unwrap_or(usize::MAX);
        if read_file(disk, &file, length).is_ok_and(|text| text.starts_with(head.as_bytes())) {
            disk.remove(&file)?;
        }
    }
    Ok(())
}

/// Returns the files with parts of the configuration that did not fit the models.
pub(in crate::daemon) fn set_aside_files(disk: &dyn Disk) -> Vec<String> {
    kept_files(disk, SET_ASIDE).unwrap_or_default()
}

/// Returns the beginning of a digest. It is long enough to identify the models.
pub(in crate::daemon) fn short(schema_id: Digest) -> String {
    schema_id.to_string().chars().take(16).collect()
}

/// Writes the content of a file with the parts that did not fit, and their paths.
pub(in crate::daemon) fn write_parts(
    mismatches: &[SchemaMismatch],
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut text = b"<set-aside>".to_vec();
    for SchemaMismatch { path, reason, namespace, prefixes, xml, .. } in mismatches {
        if text.len() > 64 << 10 {
            out.write_all(&std::mem::take(&mut text))?;
        }

        let mut writer = quorate_model::xml::Writer::new(&mut text);
        writer.text("\n").start("part").attribute("path", path).attribute("reason", reason);
        if !namespace.is_empty() {
            writer.default_namespace(namespace);
        }
        for (prefix, namespace) in prefixes {
            writer.declare(prefix, namespace);
        }
        writer.content().extend_from_slice(xml.as_bytes());
        writer.end("part");
    }
    text.extend_from_slice(b"\n</set-aside>\n");
    out.write_all(&text)
}
