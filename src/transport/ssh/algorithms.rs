//! The operator's choice among the algorithms of SSH.

use super::preferred;
use crate::service::auth::host_keys::derive;
use russh::keys::{Algorithm, PrivateKey};
use russh::{Preferred, kex};

/// Names in the list of key exchanges that only announce extensions. They are always offered.
const MARKERS: [kex::Name; 2] =
    [kex::EXTENSION_SUPPORT_AS_SERVER, kex::EXTENSION_OPENSSH_STRICT_KEX_AS_SERVER];

/// The names of the algorithms to offer. `None` stands for all that the server supports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SshAlgorithms {
    pub(crate) kex: Option<Vec<String>>,
    pub(crate) host_keys: Option<Vec<String>>,
    pub(crate) ciphers: Option<Vec<String>>,
    pub(crate) macs: Option<Vec<String>>,
}

impl SshAlgorithms {
    /// Checks that no list is empty or has an unknown name.
    pub(crate) fn check_names(&self) -> Result<(), String> {
        let mut all = preferred();
        all.kex.to_mut().retain(|name| !MARKERS.contains(name));

        check_list("kex-algorithms", self.kex.as_deref(), &all.kex)?;
        check_list("host-key-algorithms", self.host_keys.as_deref(), &all.key)?;
        check_list("ciphers", self.ciphers.as_deref(), &all.cipher)?;
        check_list("macs", self.macs.as_deref(), &all.mac)
    }

    /// Checks that the server can present one of these host keys, or the key derived from them.
    pub(crate) fn check_keys(&self, stored: &[PrivateKey]) -> anyhow::Result<()> {
        let has_key = stored.iter().any(|key| self.permits(key))
            || derive(stored).is_some_and(|key| self.permits(&key));
        anyhow::ensure!(has_key, "no host key has one of the host-key-algorithms of [ssh]");
        Ok(())
    }

    /// Returns whether a chosen algorithm works with this host key.
    pub(super) fn permits(&self, key: &PrivateKey) -> bool {
        let chosen = self.host_keys.as_deref();
        chosen.is_none()
            || preferred().key.iter().any(|name| fits(name, key) && is_in(chosen, name))
    }

    /// Returns the lists for a server with these host keys.
    pub(super) fn offered(&self, keys: &[PrivateKey]) -> Preferred {
        let mut lists = preferred();
        lists
            .kex
            .to_mut()
            .retain(|name| MARKERS.contains(name) || is_in(self.kex.as_deref(), name));
        lists.cipher.to_mut().retain(|name| is_in(self.ciphers.as_deref(), name));
        lists.mac.to_mut().retain(|name| is_in(self.macs.as_deref(), name));
        // This list also tells users which of their own keys work. So a type without a host key stays.
        lists.key.to_mut().retain(|name| {
            is_in(self.host_keys.as_deref(), name) || !keys.iter().any(|key| fits(name, key))
        });
        lists
    }
}

fn fits(algorithm: &Algorithm, key: &PrivateKey) -> bool {
    match algorithm {
        Algorithm::Rsa { .. } => matches!(key.algorithm(), Algorithm::Rsa { .. }),
        other => *other == key.algorithm(),
    }
}

fn is_in(chosen: Option<&[String]>, algorithm: &impl AsRef<str>) -> bool {
    chosen.is_none_or(|names| names.iter().any(|name| name == algorithm.as_ref()))
}

fn check_list<T: AsRef<str>>(
    setting: &str,
    chosen: Option<&[String]>,
    supported: &[T],
) -> Result<(), String> {
    let Some(chosen) = chosen else { return Ok(()) };
    let supported: Vec<&str> = supported.iter().map(T::as_ref).collect();

    let error = match chosen.iter().find(|name| !supported.contains(&name.as_str())) {
        Some(name) => format!("{name:?} is not supported"),
        None if chosen.is_empty() => "the list is empty".to_owned(),
        None => return Ok(()),
    };
    Err(format!("ssh.{setting}: {error}; choose from {}", supported.join(", ")))
}
