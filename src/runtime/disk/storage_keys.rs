//! The key files for the encryption of the data directory.

use super::RealDisk;
use super::read_only::ReadOnlyDisk;
use crate::runtime::files::{key_material, operator_file};
use crate::runtime::random;
use anyhow::Context;
use quorate_cluster::storage::{Cipher, StorageKey};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// The length of the shortest secret in a key file.
const SECRET_BYTES_MIN: usize = 32;

/// The settings `key-file` and `previous-key-file`. The default has no keys. All functions block.
#[derive(Debug, Clone, Default)]
pub(crate) struct StorageKeys {
    data_dir: PathBuf,
    key_file: Option<PathBuf>,
    previous_key_file: Option<PathBuf>,
    /// The files are read once, so that the operator can prepare a new key while the agent runs.
    cipher: Arc<OnceLock<Cipher>>,
}

impl StorageKeys {
    pub(crate) fn new(
        data_dir: &Path,
        key_file: Option<PathBuf>,
        previous_key_file: Option<PathBuf>,
    ) -> Self {
        Self { data_dir: data_dir.to_owned(), key_file, previous_key_file, cipher: Arc::default() }
    }

    /// Returns whether new data are encrypted.
    pub(crate) fn encrypts(&self) -> bool {
        self.key_file.is_some()
    }

    /// Returns the keys. Fails if a file cannot be used.
    pub(crate) fn cipher(&self) -> io::Result<&Cipher> {
        if let Some(cipher) = self.cipher.get() {
            return Ok(cipher);
        }

        // The operator may have destroyed the previous key after the conversion.
        let previous = self
            .previous_key_file
            .as_deref()
            .filter(|path| !matches!(path.try_exists(), Ok(false)));
        let previous = self.read_key("previous-key-file", previous)?;
        let key = self.read_key("key-file", self.key_file.as_deref())?;
        Ok(self.cipher.get_or_init(|| Cipher::new(key, previous)))
    }

    /// Warns of key files that all users can read. It is no error, because mounted secrets have such a mode.
    pub(crate) fn warn_if_public(&self) {
        for path in self.key_file.iter().chain(&self.previous_key_file) {
            if path.metadata().is_ok_and(|metadata| metadata.mode() & 0o004 != 0) {
                tracing::warn!(path = %path.display(), "all users can read the key file: give it the mode 0640");
            }
        }
    }

    /// Opens and locks the data directory. Fails if its data need another key.
    pub(crate) fn open_directory(&self) -> anyhow::Result<RealDisk> {
        let cipher = self.cipher()?;
        let disk = RealDisk::open(&self.data_dir)?;
        let cipher = cipher.for_directory(&disk).with_context(|| {
            format!("cannot use the data directory {}", self.data_dir.display())
        })?;
        Ok(disk.with_cipher(cipher))
    }

    /// Makes a backup or a directory readable. Fails if its data need another key.
    pub(crate) fn unlock(&self, disk: ReadOnlyDisk) -> anyhow::Result<ReadOnlyDisk> {
        let cipher = self.cipher()?.for_directory(&disk)?;
        Ok(disk.with_cipher(cipher))
    }

    /// Returns the content of a file that may be encrypted.
    pub(crate) fn decrypted(&self, stored: Vec<u8>) -> io::Result<Vec<u8>> {
        self.cipher()?.file_content(stored)
    }

    /// Lets `write` produce the content for the file `path`. Only files in the data directory are encrypted.
    pub(crate) fn write(
        &self,
        path: &Path,
        out: &mut dyn Write,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.encrypts() && self.is_in_data_dir(path)? {
            return self.cipher()?.write_file(out, write);
        }
        write(out)
    }

    /// Returns whether a file is directly in the data directory. Fails if either directory is missing.
    pub(crate) fn is_in_data_dir(&self, path: &Path) -> io::Result<bool> {
        let path = std::path::absolute(path)?;
        Ok(path.parent().unwrap_or(&path).canonicalize()? == self.data_dir.canonicalize()?)
    }

    fn read_key(&self, setting: &str, path: Option<&Path>) -> io::Result<Option<StorageKey>> {
        let Some(path) = path else { return Ok(None) };
        let unusable = |reason: &str| {
            io::Error::other(format!("cannot use the {setting} {}: {reason}", path.display()))
        };
        if self.is_in_data_dir(path).unwrap_or(false) {
            return Err(unusable("it is in the data directory, so it would protect nothing"));
        }

        let bytes = File::open(path).and_then(operator_file::read_bytes);
        let secret =
            key_material::storage_secret(bytes.map_err(|error| unusable(&error.to_string()))?);
        if secret.len() < SECRET_BYTES_MIN {
            return Err(unusable(&format!(
                "it needs {SECRET_BYTES_MIN} random characters or more: `head -c 32 /dev/urandom | base64` prints some"
            )));
        }
        Ok(Some(StorageKey::new(&secret, random::bytes)))
    }
}

impl PartialEq for StorageKeys {
    fn eq(&self, other: &Self) -> bool {
        self.data_dir == other.data_dir
            && self.key_file == other.key_file
            && self.previous_key_file == other.previous_key_file
    }
}

impl Eq for StorageKeys {}
