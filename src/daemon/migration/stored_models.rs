//! Keeps the texts of the models in the data directory.
//!
//! The log and the snapshots contain names of modules and nodes, and values in the form of their
//! types. To read them, a node needs the models that they were written under, even if a new image
//! has replaced the model files. Therefore each start saves the texts of its models next to the
//! data, and a later start with other models reads the data with them.

use crate::daemon::models::compiled;
use crate::daemon::models::previous::PreviousModels;
use crate::daemon::models::resource_estimate::InsufficientMemory;
use crate::runtime::memory::allocator;
use quorate_cluster::replication::entry::{Body, Entry};
use quorate_cluster::replication::snapshot::peek_schema_id;
use quorate_cluster::storage::{
    Disk, DiskError, MemberIdentity, Reserve, SnapshotReader, replace_file, verify,
};
use quorate_model::base::ids::{Digest, LogIndex};
use quorate_model::yang::libyang::{ModelTexts, TextChecksum};
use quorate_model::yang::schema::Schema;
use std::sync::Arc;
use std::time::Duration;

const PREFIX: &str = "models-";
const READ_BYTES: usize = 64 << 10;
/// Seconds for which `release` waits until nobody has the models.
const RELEASE_WAIT_S: u32 = 60;

/// Returns the name of the file with the texts of these models.
pub(in crate::daemon) fn file_of(schema_id: Digest) -> String {
    format!("{PREFIX}{schema_id}")
}

/// Returns whether this is the name of a complete file with models.
pub(in crate::daemon) fn is_file(name: &str) -> bool {
    name.starts_with(PREFIX) && !name.ends_with(".tmp")
}

/// Saves the texts of these models before any data are written under them, and loads the earlier
/// models that are needed to read the data. `compiled` need not be loaded. On a full disk it uses the reserve.
pub(in crate::daemon) fn save_and_load(
    disk: &Arc<dyn Disk>,
    schema: &Schema,
    compiled: Option<Arc<Schema>>,
    source: &PreviousModels<'_>,
) -> anyhow::Result<()> {
    let known = [schema.schema_id].into_iter().chain(compiled.as_ref().map(|it| it.schema_id));
    let known = Vec::from_iter(known);

    // The files of earlier models are still there at the first start after a switch.
    let is_other = |file: &String| is_file(file) && known.iter().all(|it| *file != file_of(*it));
    let is_needed = disk.list()?.iter().any(is_other) && !has_only(disk, &known).unwrap_or(false);

    allocator::on_temporary_thread(|| {
        // With large models, there is not enough memory for both steps at once.
        save_texts_with(&**disk, schema, replace_file_with_reserve)?;

        let loaded = if is_needed { load_except(&**disk, &known, source)? } else { Vec::new() };
        schema.set_earlier_models(loaded.into_iter().chain(compiled).collect());
        Ok(())
    })?
}

/// Returns whether the snapshot and the log after it have only these models. Fails for an earlier format.
fn has_only(disk: &Arc<dyn Disk>, known: &[Digest]) -> anyhow::Result<bool> {
    MemberIdentity::read(&**disk)?;
    let log = verify(&**disk)?.raft;
    for entry in &log.entries {
        if let Ok(Entry { body: Body::Schema { schema_id, .. }, .. }) =
            Entry::decode_shared(&entry.data)
            && !known.contains(&schema_id)
        {
            return Ok(false);
        }
    }
    Ok(for_snapshot(disk, log.base().index)?.is_some_and(|it| known.contains(&it)))
}

/// Returns the models under which a snapshot was written.
pub(in crate::daemon) fn for_snapshot(
    disk: &Arc<dyn Disk>,
    index: LogIndex,
) -> anyhow::Result<Option<Digest>> {
    let (mut reader, mut beginning) = (SnapshotReader::open(Arc::clone(disk), index)?, Vec::new());
    while let Some(chunk) = reader.read()? {
        beginning.extend(chunk);
        if let Some(schema_id) = peek_schema_id(&beginning) {
            return Ok(Some(schema_id));
        }
    }
    Ok(None)
}

/// Saves the texts, unless they exist already and are not damaged. On a full disk it saves nothing;
/// call it again when there is space.
pub(in crate::daemon) fn save_texts(disk: &dyn Disk, schema: &Schema) -> anyhow::Result<()> {
    save_texts_with(disk, schema, replace_file)
}

/// Returns the memory that `save_texts` takes: the texts, and their form in the file.
pub(in crate::daemon) fn saving_bytes(schema: &Schema) -> usize {
    2 * schema.texts_checksum().length
}

/// Writes a file. On a full disk it uses the reserve, if at least as much space as the file needs
/// remains for the log.
pub(in crate::daemon) fn replace_file_with_reserve(
    disk: &dyn Disk,
    file: &str,
    text: &[u8],
) -> Result<(), DiskError> {
    let has_space = || -> Result<bool, DiskError> {
        Reserve::release(disk)?;
        Ok(usize::try_from(disk.free_bytes()? / 2).is_ok_and(|half| half > text.len()))
    };
    match replace_file(disk, file, text) {
        Err(error) if error.is_no_space() && has_space()? => replace_file(disk, file, text),
        written => written,
    }
}

fn save_texts_with(
    disk: &dyn Disk,
    schema: &Schema,
    write: impl Fn(&dyn Disk, &str, &[u8]) -> Result<(), DiskError>,
) -> anyhow::Result<()> {
    let file = file_of(schema.schema_id);
    let expected = schema.texts_checksum();
    if disk.list()?.contains(&file) && has_checksum(disk, &file, expected)? {
        return Ok(());
    }
    let mut texts = Vec::with_capacity(expected.length);
    ModelTexts::from_schema(schema).write_json(&mut texts)?;
    match write(disk, &file, &texts) {
        Err(error) if error.is_no_space() => {
            tracing::error!(
                "disk full: could not save the models. A later start with other models may not be \
                 able to read the data"
            );
            Ok(())
        }
        done => Ok(done?),
    }
}

fn has_checksum(disk: &dyn Disk, file: &str, expected: TextChecksum) -> anyhow::Result<bool> {
    if usize::try_from(disk.size(file)?)? != expected.length {
        return Ok(false);
    }

    let mut found = TextChecksum::default();
    for at in (0..expected.length).step_by(READ_BYTES) {
        found.add(&disk.read(file, at.try_into()?, READ_BYTES.min(expected.length - at))?);
    }
    Ok(found == expected)
}

/// Loads the saved models, except the models `own` of this node.
///
/// # Errors
/// With `InsufficientMemory`. Models that fail for another reason are left out.
pub(in crate::daemon) fn load(
    disk: &dyn Disk,
    own: Digest,
    source: &PreviousModels<'_>,
) -> anyhow::Result<Vec<Arc<Schema>>> {
    load_except(disk, &[own], source)
}

fn load_except(
    disk: &dyn Disk,
    known: &[Digest],
    source: &PreviousModels<'_>,
) -> anyhow::Result<Vec<Arc<Schema>>> {
    let mut earlier = Vec::new();
    for file in disk.list()? {
        if !is_file(&file) || known.iter().any(|it| file == file_of(*it)) {
            continue;
        }
        match source.to_read(disk, &file) {
            Ok(schema) => earlier.push(Arc::new(schema)),
            Err(error) if error.is::<InsufficientMemory>() => return Err(error),
            Err(error) => tracing::error!(file, "could not read earlier models: {error:#}"),
        }
    }
    Ok(earlier)
}

/// Frees earlier models on a thread of its own, because that can take a second.
pub(in crate::daemon) fn release(earlier: Vec<Arc<Schema>>) {
    if earlier.is_empty() {
        return;
    }

    let free = move || {
        let watched = Vec::from_iter(earlier.iter().map(Arc::downgrade));
        allocator::on_temporary_thread(|| drop(earlier)).unwrap_or_default();

        // The start, and the threads of the node before it, may have them for a moment longer.
        for _ in 0..RELEASE_WAIT_S {
            std::thread::park_timeout(Duration::from_secs(1));
            if watched.iter().all(|schema| schema.strong_count() == 0) {
                allocator::release_unused();
                return tracing::info!("released the memory of the earlier models");
            }
        }
    };
    // Without a thread, they are freed here.
    drop(std::thread::Builder::new().spawn(free));
}

/// Reads the texts in a file.
pub(in crate::daemon) fn read(disk: &dyn Disk, file: &str) -> anyhow::Result<ModelTexts> {
    Ok(ModelTexts::from_json(&disk.read(file, 0, usize::try_from(disk.size(file)?)?)?)?)
}

/// Deletes the texts of models that are no longer needed to read the data.
pub(in crate::daemon) fn forget_others(disk: &dyn Disk, needed: &[Digest]) -> anyhow::Result<()> {
    compiled::forget_previous(disk, needed)?;

    let needed: Vec<String> = needed.iter().copied().map(file_of).collect();
    for file in disk.list()?.iter().filter(|file| file.starts_with(PREFIX)) {
        if !needed.contains(file) {
            disk.remove(file)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Disk, file_of, save_texts, save_texts_with};
    use quorate_cluster::storage::simulated_disk::SimulatedDisk;
    use quorate_model::state::test_server::schema;

    #[test]
    fn texts_are_written_again_only_if_they_are_damaged() {
        let (disk, schema) = (SimulatedDisk::new(), schema());
        let file = file_of(schema.schema_id);
        let content =
            || disk.read(&file, 0, disk.size(&file).unwrap().try_into().unwrap()).unwrap();
        save_texts(&disk, &schema).unwrap();
        let (good, size) = (content(), disk.size(&file).unwrap());
        save_texts_with(&disk, &schema, |_, _, _| panic!("the texts are written again")).unwrap();
        for at in [0, size / 2, size - 1, size] {
            disk.write(&file, at, &[0xFF]).unwrap();
            save_texts(&disk, &schema).unwrap();
            assert!(content() == good, "damage at {at}");
        }
    }
}
