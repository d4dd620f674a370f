//! Keeps the texts of the models in the data directory.
//!
//! The log and the snapshots contain names of modules and nodes, and values in the form of their
//! types. To read them, a node needs the models that they were written under, even if a new image
//! has replaced the model files. Therefore each start saves the texts of its models beside the
//! data, and a later start with other models reads the data with them.

use quorate_cluster::storage::{Disk, DiskError, Reserve, replace_file};
use quorate_model::base::ids::Digest;
use quorate_model::yang::libyang::ModelTexts;
use quorate_model::yang::schema::Schema;
use std::io::{self, Write};
use std::sync::Arc;

const PREFIX: &str = "models-";
const READ_BYTES: usize = 8 << 10;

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
    disk: &dyn Disk,
    schema: &Schema,
    compiled: Option<Arc<Schema>>,
) -> anyhow::Result<()> {
    let known = [schema.schema_id].into_iter().chain(compiled.as_ref().map(|it| it.schema_id));
    let loaded = load_except(disk, &Vec::from_iter(known))?;
    schema.set_earlier_models(loaded.into_iter().chain(compiled).collect());
    save_texts_with(disk, schema, replace_file_with_reserve)
}

/// Saves the texts, unless they exist already and are not damaged. On a full disk it saves nothing;
/// call it again when there is space.
pub(in crate::daemon) fn save_texts(disk: &dyn Disk, schema: &Schema) -> anyhow::Result<()> {
    save_texts_with(disk, schema, replace_file)
}

/// Writes a file. On a full disk it uses the reserve, if at least as much space as the file needs
/// remains for the log.
pub(in crate::daemon) fn replace_file_with_reserve(
    disk: &dyn Disk,
    file: &str,
    text: &[u8],
) -> Result<(), DiskError> {
    let has_room = || -> Result<bool, DiskError> {
        Reserve::release(disk)?;
        Ok(usize::try_from(disk.free_bytes()? / 2).is_ok_and(|half| half > text.len()))
    };
    match replace_file(disk, file, text) {
        Err(error) if error.is_no_space() && has_room()? => replace_file(disk, file, text),
        written => written,
    }
}

fn save_texts_with(
    disk: &dyn Disk,
    schema: &Schema,
    write: impl Fn(&dyn Disk, &str, &[u8]) -> Result<(), DiskError>,
) -> anyhow::Result<()> {
    let file = file_of(schema.schema_id);
    let models = ModelTexts::of(schema);
    let mut expected = Checksum::default();
    models.write_json(&mut expected)?;
    if disk.list()?.contains(&file) && expected.is_of(disk, &file)? {
        return Ok(());
    }
    let mut texts = Vec::with_capacity(expected.length);
    models.write_json(&mut texts)?;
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

/// The length and the checksum of a text. The texts of models can take megabytes, and the allocator
/// would keep the memory for a whole copy.
#[derive(Default)]
struct Checksum {
    length: usize,
    crc: crc32fast::Hasher,
}

impl Checksum {
    fn is_of(&self, disk: &dyn Disk, file: &str) -> anyhow::Result<bool> {
        if usize::try_from(disk.size(file)?)? != self.length {
            return Ok(false);
        }
        let mut crc = crc32fast::Hasher::new();
        for at in (0..self.length).step_by(READ_BYTES) {
            crc.update(&disk.read(file, at.try_into()?, READ_BYTES.min(self.length - at))?);
        }
        Ok(crc.finalize() == self.crc.clone().finalize())
    }
}

impl Write for Checksum {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.length += bytes.len();
        self.crc.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Loads the saved models, except the models `own` of this node.
pub(in crate::daemon) fn load(disk: &dyn Disk, own: Digest) -> anyhow::Result<Vec<Arc<Schema>>> {
    load_except(disk, &[own])
}

fn load_except(disk: &dyn Disk, known: &[Digest]) -> anyhow::Result<Vec<Arc<Schema>>> {
    let mut earlier = Vec::new();
    for file in disk.list()? {
        if !is_file(&file) || known.iter().any(|it| file == file_of(*it)) {
            continue;
        }
        match read(disk, &file).and_then(|texts| Ok(texts.compile()?)) {
            Ok(schema) => earlier.push(Arc::new(schema)),
            Err(error) => tracing::error!(file, "could not read earlier models: {error:#}"),
        }
    }
    Ok(earlier)
}

/// Reads the texts in a file.
pub(in crate::daemon) fn read(disk: &dyn Disk, file: &str) -> anyhow::Result<ModelTexts> {
    Ok(ModelTexts::from_json(&disk.read(file, 0, usize::try_from(disk.size(file)?)?)?)?)
}

/// Deletes the texts of models that are no longer needed to read the data.
pub(in crate::daemon) fn forget_others(disk: &dyn Disk, needed: &[Digest]) -> anyhow::Result<()> {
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
    use quorate_model::management::test_server::schema;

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
