//! Converts the data directory to the key in the settings, before anything else reads it.

use crate::daemon::configuration::Settings;
use anyhow::Context;
use quorate_cluster::storage::{Disk, ENCRYPTION_FILE, apply_key, undecryptable_files};
use std::sync::Arc;

/// Encrypts or decrypts the data directory, or changes its key, if the settings ask for that.
///
/// # Errors
/// If a key is wrong or missing, or if the disk fails. No data are lost.
pub(in crate::daemon) fn convert_directory(settings: &Settings) -> anyhow::Result<()> {
    let keys = &settings.storage_keys;
    if !keys.encrypts() && !settings.data_dir.join(ENCRYPTION_FILE).exists() {
        return Ok(());
    }

    let disk: Arc<dyn Disk> = Arc::new(keys.open_directory()?);
    keys.warn_if_public();
    let converted = apply_key(&disk, &private_keys(settings, &*disk)?).with_context(|| {
        format!("cannot change the encryption of {}", settings.data_dir.display())
    })?;
    if !converted {
        return Ok(());
    }

    for file in undecryptable_files(&*disk)? {
        tracing::warn!(file, "could not convert this file: it is damaged, or has another key");
    }
    if keys.encrypts() {
        tracing::info!("encrypted the data directory with the key of key-file");
    } else {
        tracing::warn!("decrypted the data directory, because only previous-key-file is set");
    }
    Ok(())
}

/// Returns the files in the data directory that the settings name as keys of SSH or TLS.
fn private_keys(settings: &Settings, disk: &dyn Disk) -> anyhow::Result<Vec<String>> {
    let of_tls = settings.tls.iter().chain(&settings.http).map(|tls| &tls.files.key);
    let names: Vec<&str> = of_tls
        .chain(&settings.ssh.host_keys)
        .filter(|path| settings.storage_keys.is_in_data_dir(path).unwrap_or(false))
        .filter_map(|path| path.file_name()?.to_str())
        .collect();

    // A crash during the creation of a host key can leave a copy, `NAME.new.PID`.
    let mut files = disk.list()?;
    files.retain(|file| {
        names.iter().any(|name| file == name || file.starts_with(&format!("{name}.new.")))
    });
    Ok(files)
}
