//! Deletes everything that an agent has stored in its data directory.

use super::{next_start, saved_files};
use crate::daemon::configuration::Settings;
use crate::runtime::disk::RealDisk;
use quorate_cluster::agent::effects::NextStart;
use quorate_cluster::storage::{Disk, Reserve};

/// The beginnings of the names of the agent's files. Other files are not ours to delete.
const OWN_FILES: &[&str] = &[
    "addresses",
    "applications.json",
    "called-by",
    "capabilities",
    "committed",
    "compiled-models",
    "compiled-models-",
    "discarded-",
    "diverged-",
    "encryption",
    "events-",
    "forks",
    "former-",
    "https.crt",
    "https.pem",
    "identity",
    "host-name",
    "introduction",
    "joined-with",
    "last-time",
    "log-",
    "lone-start",
    "member.pem",
    "models-",
    "partner-wait",
    "password-leaf",
    "provisional",
    "rejoin",
    "reserve",
    "seed",
    "served-models",
    "set-aside-",
    "snapshot-",
    "spare",
    "ssh_host_key",
    "startup-unused.xml",
    "startup.xml",
    "tried-models",
    "virtual-addresses",
];

/// Deletes the data of a node that does not run. Returns the files that are left.
///
/// # Errors
/// If the directory is in use, or if the disk fails.
pub(crate) fn reset(settings: &Settings) -> anyhow::Result<Vec<String>> {
    let directory = &settings.data_dir;
    let disk = RealDisk::open(directory)?;
    Reserve::release(&disk)?;
    next_start::write(&disk, &NextStart::FactoryReset)?;
    super::takeover::give_to_owner(directory)?;
    erase(&disk, settings)
}

/// Deletes the data if an earlier process has promised that.
pub(in crate::daemon) fn complete(settings: &Settings) -> anyhow::Result<()> {
    let directory = &settings.data_dir;
    if !directory.join(next_start::FILE).exists() {
        return Ok(());
    }
    // The key need not fit the data: a reset is the way out after its loss.
    let disk = RealDisk::open(directory)?.with_cipher(settings.storage_keys.cipher()?.clone());
    if next_start::read(&disk)? == Some(NextStart::FactoryReset) {
        let left = erase(&disk, settings)?.join(" ");
        tracing::warn!(left, "factory reset: deleted all files of the agent in the data directory");
        if let Some(advice) =
            saved_files::warning(directory, settings.datastores.url_dir.as_deref())
        {
            tracing::warn!(advice, "factory reset: kept the files in url-dir");
        }
    }
    Ok(())
}

fn erase(disk: &dyn Disk, settings: &Settings) -> anyhow::Result<Vec<String>> {
    if let Some(url_dir) = &settings.datastores.url_dir {
        saved_files::erase(&settings.data_dir, url_dir)?;
    }

    for file in disk.list()?.iter().filter(|file| is_own(file)) {
        disk.remove(file)?;
    }
    disk.sync_directory()?;
    next_start::forget(disk)?;
    Ok(disk.list()?)
}

fn is_own(file: &str) -> bool {
    let file = file.strip_suffix(".tmp").unwrap_or(file);
    OWN_FILES.iter().any(|own| match file.strip_prefix(own) {
        Some(rest) if own.ends_with('-') => {
            // Numbers or digests follow. Except in the names of XML files, they have a fixed length.
            let stem = rest.strip_suffix("-startup.xml").or(rest.strip_suffix(".xml"));
            let (numbers, digits_min) = stem.map_or((rest, 16), |it| (it, 1));
            numbers
                .split('-')
                .all(|it| it.len() >= digits_min && it.bytes().all(|it| it.is_ascii_hexdigit()))
        }
        Some(rest) => rest.is_empty(),
        None => false,
    })
}
