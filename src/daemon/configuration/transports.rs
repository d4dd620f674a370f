//! The algorithms and network devices of the transports.

use super::file::ConfigurationFile;
use crate::transport::network_device::NetworkDevices;
use crate::transport::ssh::algorithms::SshAlgorithms;
use crate::transport::tls::TlsVersion;

/// Settings that also hold for the endpoints in `/netconf-server`, even if their table opens no port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TransportChoices {
    pub(crate) ssh_algorithms: SshAlgorithms,
    pub(crate) tls_version_min: TlsVersion,
    pub(crate) http_version_min: TlsVersion,
    pub(crate) tls_requires_lists: bool,
    pub(crate) devices: NetworkDevices,
}

impl TransportChoices {
    /// Collects the settings from their tables.
    pub(super) fn from_file(file: &ConfigurationFile) -> Result<Self, String> {
        let ssh_algorithms = SshAlgorithms {
            kex: file.ssh.kex_algorithms.clone(),
            host_keys: file.ssh.host_key_algorithms.clone(),
            ciphers: file.ssh.ciphers.clone(),
            macs: file.ssh.macs.clone(),
        };
        ssh_algorithms.check_names()?;

        Ok(Self {
            ssh_algorithms,
            tls_version_min: file.tls.tls_version_min,
            http_version_min: file.http.tls_version_min,
            tls_requires_lists: file.tls.require_revocation_list,
            devices: NetworkDevices {
                ssh: file.ssh.device.clone(),
                tls: file.tls.device.clone(),
                http: file.http.device.clone(),
                monitor: file.monitor.device.clone(),
                call_home: file.call_home.device.clone(),
            },
        })
    }
}
