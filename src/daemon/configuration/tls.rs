//! The settings under `[tls]` and `[http]`.

use super::value::ListenList;
use crate::credentials::x509::names::{CertToName, MapType};
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::transport::network_device::NetworkDevice;
use crate::transport::tls::files::TlsFileNames;
use crate::transport::tls::{TlsUse, TlsVersion};
use serde::Deserialize;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// The port for NETCONF over TLS (RFC 7589, 2).
const DEFAULT_PORT: u16 = 6513;

/// The settings for NETCONF over TLS, or for HTTPS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TlsSettings {
    /// Empty if the server only calls home.
    pub(crate) listen: Vec<SocketAddr>,
    pub(crate) files: TlsFileNames,
}

/// The table in the file.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct TlsTable {
    listen: Option<ListenList>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    client_authorities: Option<Paths>,
    revocation_lists: Option<Paths>,
    #[serde(default)]
    pub(super) require_revocation_list: bool,
    #[serde(default)]
    cert_to_name: Vec<CertToName>,
    #[serde(default)]
    pub(super) tls_version_min: TlsVersion,
    #[serde(default)]
    pub(super) device: NetworkDevice,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected the name of a file, or a list of names")]
enum Paths {
    One(PathBuf),
    Several(Vec<PathBuf>),
}

impl Paths {
    fn all(&mut self) -> &mut [PathBuf] {
        match self {
            Self::One(path) => std::slice::from_mut(path),
            Self::Several(paths) => paths,
        }
    }
}

impl TlsTable {
    /// Returns the names of all files.
    pub(super) fn paths(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let lists = self
            .client_authorities
            .iter_mut()
            .chain(&mut self.revocation_lists)
            .flat_map(Paths::all);
        self.certificate.iter_mut().chain(&mut self.key).chain(lists)
    }

    /// Returns the settings, or `None` if TLS is not used. `calls` is true if the node calls home with TLS.
    pub(super) fn merge(mut self, calls: bool) -> Result<Option<TlsSettings>, String> {
        let listens = self.listen.as_ref().map(|it| !it.0.is_empty());
        if !calls
            && !listens
                .unwrap_or_else(|| self.paths().next().is_some() || !self.cert_to_name.is_empty())
        {
            return Ok(None);
        }
        let has_authorities =
            self.client_authorities.as_mut().is_some_and(|it| !it.all().is_empty());
        let Some(certificate) = self.certificate.take().filter(|_| has_authorities) else {
            return Err("tls: certificate and client-authorities are required".to_owned());
        };
        self.settings(TlsUse::Netconf, certificate)
    }

    /// Returns the settings of HTTPS, or `None` if it is off.
    pub(super) fn merge_http(
        mut self,
        data_dir: &std::path::Path,
    ) -> Result<Option<TlsSettings>, String> {
        if self.listen.as_ref().is_none_or(|it| it.0.is_empty()) {
            return Ok(None);
        }
        if !cfg!(feature = "http") {
            return Err("http: this program was built without the Cargo feature http".to_owned());
        }
        let certificate = self.certificate.take().unwrap_or_else(|| data_dir.join("https.pem"));
        self.settings(TlsUse::Http, certificate)
    }

    fn settings(self, usage: TlsUse, certificate: PathBuf) -> Result<Option<TlsSettings>, String> {
        let list = |paths: Option<Paths>| paths.map(|mut it| it.all().to_vec()).unwrap_or_default();
        let (authorities, table) = (list(self.client_authorities), usage.table());
        if self
            .cert_to_name
            .iter()
            .any(|it| it.name.is_some() != (it.map_type == MapType::Specified))
        {
            return Err(format!(
                "{table}.cert-to-name: the map-type \"specified\" needs a name, and the others must have none"
            ));
        }
        let key = self.key.unwrap_or_else(|| certificate.clone());
        let files = TlsFileNames {
            usage,
            certificate,
            key,
            authorities,
            revocation_lists: list(self.revocation_lists),
            requires_lists: self.require_revocation_list,
            map: self.cert_to_name,
            storage_keys: StorageKeys::default(),
        };
        let listen =
            self.listen.map_or(vec![(Ipv4Addr::UNSPECIFIED, DEFAULT_PORT).into()], |it| it.0);
        Ok(Some(TlsSettings { listen, files }))
    }
}
