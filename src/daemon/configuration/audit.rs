//! The settings under `[audit]`.

use super::value::HostPort;
use crate::transport::syslog::{SyslogAddress, SyslogTlsFiles};
use ipnet::IpNet;
use serde::Deserialize;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The settings for the audit trail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AuditSettings {
    pub(crate) receivers: Vec<SyslogAddress>,
    /// The number of RFC 5424, 6.2.1.
    pub(crate) facility: u8,
    pub(crate) trusted_proxies: Vec<IpNet>,
    pub(crate) trace_users: Vec<String>,
}

/// The table in the file.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct AuditTable {
    syslog: Vec<String>,
    facility: Option<String>,
    authorities: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    trusted_proxies: Vec<String>,
    trace_users: Vec<String>,
}

impl AuditSettings {
    /// Returns whether a receiver is reached over TLS.
    pub(crate) fn has_tls(&self) -> bool {
        self.receivers.iter().any(|receiver| matches!(receiver, SyslogAddress::Tls(..)))
    }

    /// Checks that the files for TLS can be used.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        Ok(self.receivers.iter().try_for_each(SyslogAddress::check)?)
    }
}

impl AuditTable {
    /// Returns the names of all files.
    pub(super) fn paths(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        self.authorities.iter_mut().chain(&mut self.certificate).chain(&mut self.key)
    }

    /// Returns the settings, or says which one is wrong.
    pub(super) fn merge(self, data_dir: &Path) -> Result<AuditSettings, String> {
        if self.key.is_some() && self.certificate.is_none() {
            return Err("audit.key: certificate is required too".to_owned());
        }
        let receivers: Result<_, _> =
            self.syslog.iter().map(|text| self.receiver(text, data_dir)).collect();
        let proxies: Result<_, _> = self.trusted_proxies.iter().map(|text| network(text)).collect();

        Ok(AuditSettings {
            receivers: receivers.map_err(|reason| format!("audit.syslog: {reason}"))?,
            facility: facility(self.facility.as_deref().unwrap_or("authpriv"))?,
            trusted_proxies: proxies?,
            trace_users: self.trace_users,
        })
    }

    fn receiver(&self, text: &str, data_dir: &Path) -> Result<SyslogAddress, String> {
        match text.split_once("://") {
            None if text.starts_with('/') => Ok(SyslogAddress::Local(text.into())),
            Some(("udp", name)) => with_port(name, 514).map(SyslogAddress::Udp),
            Some(("tcp", name)) => with_port(name, 514).map(SyslogAddress::Tcp),
            Some(("tls", name)) => {
                let files = SyslogTlsFiles {
                    authorities: self.authorities.clone().ok_or("TLS needs authorities")?,
                    certificate: self.certificate.clone(),
                    key: self.key.clone(),
                    data_dir: data_dir.to_owned(),
                };
                Ok(SyslogAddress::Tls(with_port(name, 6514)?, files))
            }
            _ => Err(format!(
                "`{text}` must be a socket such as /dev/log, or begin with udp://, tcp:// or tls://"
            )),
        }
    }
}

fn with_port(name: &str, default: u16) -> Result<String, String> {
    let parsed = format!("{name}:{default}").parse::<HostPort>().or_else(|_| name.parse());
    parsed.map(|address| address.to_string())
}

fn facility(name: &str) -> Result<u8, String> {
    match name.as_bytes() {
        b"user" => Ok(1),
        b"daemon" => Ok(3),
        b"auth" => Ok(4),
        b"authpriv" => Ok(10),
        [b'l', b'o', b'c', b'a', b'l', digit @ b'0'..=b'7'] => Ok(16 + (digit - b'0')),
        _ => Err(format!(
            "audit.facility: `{name}` is not user, daemon, auth, authpriv, or local0 to local7"
        )),
    }
}

fn network(text: &str) -> Result<IpNet, String> {
    let single = text.parse::<IpAddr>().ok().map(|address| IpNet::from(address.to_canonical()));
    single.or_else(|| text.parse().ok()).ok_or_else(|| {
        format!("audit.trusted-proxies: `{text}` is not an address or a network (192.0.2.0/24)")
    })
}
