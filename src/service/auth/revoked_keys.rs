//! Follows the file of revoked SSH keys and certificates, which is that of `RevokedKeys` in
//! sshd_config(5).

use crate::credentials::revoked_keys::list::KeyRevocations;
use crate::limits::{FILE_TIME_STEP_MS, REVOKED_KEYS_BYTES_MAX};
use crate::runtime::{clock, lock};
use quorate_model::base::time::Timestamp;
use ring::digest::{SHA256, digest};
use russh::keys::{Certificate, PublicKey};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// The last usable content of the file.
pub(crate) struct RevokedKeys {
    path: PathBuf,
    /// This is locked while the file is read. Lookups do not need it.
    watch: Mutex<KeyFileWatch>,
    list: Mutex<Arc<KeyRevocations>>,
    /// The reason why the file is unusable now.
    failure: Mutex<Option<String>>,
}

/// Notices changes of the file.
#[derive(Default)]
struct KeyFileWatch {
    stamp: KeyFileStamp,
    /// Until this time, another write may leave the stamp as it is.
    unsettled_until: Option<Timestamp>,
    digest: Vec<u8>,
}

/// The metadata that change when the file is written or replaced.
#[derive(Default, PartialEq, Eq)]
struct KeyFileStamp {
    device: u64,
    inode: u64,
    len: u64,
    changed_s: i64,
    changed_ns: i64,
}

impl RevokedKeys {
    /// Reads a KRL of ssh-keygen, or a text with one public key in each line.
    ///
    /// # Errors
    /// If the file cannot be read, is too long, or has anything else. The error does not name the
    /// file.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let mut watch = KeyFileWatch::default();
        let bytes = watch.changed_content(path)?.unwrap_or_default();
        let list = KeyRevocations::parse(&bytes).map_err(io::Error::other)?;

        Ok(Self {
            path: path.to_owned(),
            watch: Mutex::new(watch),
            list: Mutex::new(Arc::new(list)),
            failure: Mutex::default(),
        })
    }

    /// Reads the file again if it has changed. If it is unusable, the last list stays. This must
    /// not run on an async thread.
    pub(crate) fn refresh(&self) {
        let mut watch = lock(&self.watch);
        let parsed = match watch.changed_content(&self.path) {
            Ok(None) => return,
            Ok(Some(bytes)) => KeyRevocations::parse(&bytes).map_err(|error| error.to_string()),
            Err(error) => {
                // The same file may be readable next time.
                *watch = KeyFileWatch::default();
                Err(error.to_string())
            }
        };

        let path = self.path.display();
        match parsed {
            Ok(list) => {
                // The earlier list is freed without the lock.
                let _earlier = std::mem::replace(&mut *lock(&self.list), Arc::new(list));
                *lock(&self.failure) = None;
                tracing::info!(%path, "read the revoked SSH keys again");
            }
            Err(error) => {
                let earlier = lock(&self.failure).replace(error.clone());
                if earlier.as_ref() != Some(&error) {
                    tracing::error!(
                        %path,
                        error,
                        "could not read the revoked SSH keys, so all keys are refused"
                    );
                }
            }
        }
    }

    /// Returns false if the last `refresh` has found the file unusable.
    pub(crate) fn is_usable(&self) -> bool {
        lock(&self.failure).is_none()
    }

    /// Returns the name of the file and the reason, if it is unusable.
    pub(crate) fn error(&self) -> Option<String> {
        lock(&self.failure).as_ref().map(|reason| format!("{}: {reason}", self.path.display()))
    }

    /// Returns whether this key is revoked.
    pub(crate) fn has_key(&self, key: &PublicKey) -> bool {
        self.list().has_key(key.key_data())
    }

    /// Returns whether this certificate, its key or its authority is revoked.
    pub(crate) fn has_certificate(&self, certificate: &Certificate) -> bool {
        self.list().has_certificate(certificate)
    }

    fn list(&self) -> Arc<KeyRevocations> {
        Arc::clone(&lock(&self.list))
    }
}

impl KeyFileWatch {
    /// Returns the content of the file, unless the last call has found the same.
    fn changed_content(&mut self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        let file = fs::metadata(path)?;
        if !file.is_file() {
            return Err(io::Error::other("this is not a regular file"));
        }

        let now = clock::now();
        let stamp = KeyFileStamp {
            device: file.dev(),
            inode: file.ino(),
            len: file.len(),
            changed_s: file.ctime(),
            changed_ns: file.ctime_nsec(),
        };
        if stamp != self.stamp {
            self.stamp = stamp;
            self.unsettled_until = Some(now.plus_ms(FILE_TIME_STEP_MS));
        }

        match self.unsettled_until {
            None => return Ok(None),
            Some(end) if end <= now => self.unsettled_until = None,
            Some(_) => {}
        }

        let mut bytes = Vec::new();
        let mut reader = File::open(path)?.take(REVOKED_KEYS_BYTES_MAX + 1);
        reader.read_to_end(&mut bytes)?;
        if reader.limit() == 0 {
            let message = format!("the file is longer than {REVOKED_KEYS_BYTES_MAX} bytes");
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
        }

        let new_digest = digest(&SHA256, &bytes).as_ref().to_vec();
        if new_digest == self.digest {
            return Ok(None);
        }

        self.digest = new_digest;
        Ok(Some(bytes))
    }
}
