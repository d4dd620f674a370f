//! The files of the table `[tls]` or `[http]`. They are read again when they change.

use super::TlsUse;
use super::clients::CertifiedClients;
use super::handshake::TlsIdentity;
use crate::credentials::certificates::{certificates, private_key, revocation_lists};
use crate::credentials::x509::names::CertToName;
use crate::credentials::x509::revocation::RevocationList;
use crate::credentials::x509::trust::ClientTrust;
use crate::limits::CERTIFICATE_FILE_BYTES_MAX;
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::runtime::lock;
use quorate_model::state::alarms::transports::TransportState;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// The names of the files, and the map from certificates to users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TlsFileNames {
    pub(crate) usage: TlsUse,
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    pub(crate) authorities: Vec<PathBuf>,
    pub(crate) revocation_lists: Vec<PathBuf>,
    pub(crate) requires_lists: bool,
    pub(crate) map: Vec<CertToName>,
    pub(crate) storage_keys: StorageKeys,
}

/// The properties of a file that change with its content or its permissions.
type Stamp = Option<(u64, u64, i64, i64)>;

/// The content of the files. All functions block.
pub(crate) struct TlsFiles {
    pub(super) names: TlsFileNames,
    pub(super) clients: Arc<CertifiedClients>,
    known: Mutex<KnownFiles>,
}

struct KnownFiles {
    stamps: Vec<Stamp>,
    identity: Arc<TlsIdentity>,
    state: TransportState,
}

impl TlsFileNames {
    /// Returns whether the start creates the certificate and its key.
    pub(crate) fn is_created(&self) -> bool {
        self.usage == TlsUse::Http
            && self.key == self.certificate
            && self.certificate.symlink_metadata().is_err()
    }

    fn stamps(&self) -> Vec<Stamp> {
        let paths = [&self.certificate, &self.key]
            .into_iter()
            .chain(&self.authorities)
            .chain(&self.revocation_lists);
        paths
            .map(|path| {
                fs::metadata(path).ok().map(|it| (it.ino(), it.len(), it.ctime(), it.ctime_nsec()))
            })
            .collect()
    }

    fn read(&self) -> Result<TlsIdentity, String> {
        let table = self.usage.table();
        let mut trust = ClientTrust {
            map: self.map.clone(),
            requires_lists: self.requires_lists,
            ..ClientTrust::default()
        };
        for path in &self.authorities {
            let anchors =
                read(self, "client-authorities", path, |bytes| trust.read_anchors(bytes))?;
            trust.authorities.extend(anchors);
        }
        for path in &self.revocation_lists {
            let parse = |bytes: &[u8]| RevocationList::parse_all(revocation_lists(bytes)?);
            trust.lists.extend(read(self, "revocation-lists", path, parse)?);
        }
        let chain = read(self, "certificate", &self.certificate, certificates)?;
        let key = read(self, "key", &self.key, private_key).map_err(|why| {
            match self.key == self.certificate {
                true => format!("{why}. Append the key to that file, or set key in [{table}]"),
                false => why,
            }
        })?;
        TlsIdentity::new(chain, key, Arc::new(trust))
            .map_err(|why| format!("cannot use the key {} of [{table}]: {why}", self.key.display()))
    }
}

fn read<T, E: ToString>(
    names: &TlsFileNames,
    setting: &str,
    path: &Path,
    parse: impl FnOnce(&[u8]) -> Result<T, E>,
) -> Result<T, String> {
    let table = names.usage.table();
    let mut bytes = Vec::new();
    let read = File::open(path)
        .and_then(|file| file.take(CERTIFICATE_FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    let parsed = match read {
        Ok(length) if u64::try_from(length).is_ok_and(|it| it <= CERTIFICATE_FILE_BYTES_MAX) => {
            names
                .storage_keys
                .decrypted(bytes)
                .map_err(|error| error.to_string())
                .and_then(|clear| parse(&clear).map_err(|error| error.to_string()))
        }
        Ok(_) => Err(format!("it has more than {CERTIFICATE_FILE_BYTES_MAX} bytes")),
        Err(error) => Err(error.to_string()),
    };
    parsed.map_err(|why| format!("cannot use the {setting} {} of [{table}]: {why}", path.display()))
}

impl TlsFiles {
    /// Reads the files for the first time.
    pub(crate) fn open(names: TlsFileNames) -> Result<Self, String> {
        let (stamps, identity) = (names.stamps(), Arc::new(names.read()?));
        let state = identity.state();
        let clients = CertifiedClients::new(Arc::clone(&identity.trust));
        Ok(Self { names, clients, known: Mutex::new(KnownFiles { stamps, identity, state }) })
    }

    /// Returns the newest content that could be used, and the state for the alarms.
    pub(super) fn current(&self) -> (Arc<TlsIdentity>, TransportState) {
        let mut known = lock(&self.known);
        let (stamps, table) = (self.names.stamps(), self.names.usage.table());
        if stamps != known.stamps {
            known.stamps = stamps;
            match self.names.read() {
                Ok(identity) => {
                    tracing::info!("read the files of [{table}] again");
                    known.state = identity.state();
                    self.clients.set_trust(Arc::clone(&identity.trust));
                    known.identity = Arc::new(identity);
                }
                Err(reason) => {
                    tracing::warn!(reason, "keeping the earlier content of the files of [{table}]");
                    known.state.errors = vec![reason];
                }
            }
        }
        (Arc::clone(&known.identity), known.state.clone())
    }
}
