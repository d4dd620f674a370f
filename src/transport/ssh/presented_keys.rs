//! The host keys that the server presents: those of its cluster, or else those in its files.

use super::algorithms::SshAlgorithms;
use super::config;
use crate::runtime::lock;
use crate::service::auth::host_keys::{decode, derive};
use crate::transport::stream::Keepalive;
use quorate_model::base::cluster::host_keys::HostKeys;
use russh::keys::{HashAlg, PrivateKey};
use russh::server::Config;
use std::sync::{Arc, Mutex};

/// Returns the host keys that the cluster has now.
pub(crate) type SharedKeys = Box<dyn Fn() -> Option<Arc<HostKeys>> + Send + Sync>;

/// The settings of the SSH library for new connections. Open connections keep their keys.
pub(super) struct PresentedKeys {
    pub(super) algorithms: SshAlgorithms,
    attempts_max: usize,
    shared: Option<SharedKeys>,
    /// The settings, and the keys of the cluster from which they are made.
    current: Mutex<(KeyedConfigs, Option<Arc<HostKeys>>)>,
}

/// The settings for one set of host keys.
#[derive(Clone)]
pub(super) struct KeyedConfigs {
    pub(super) with_all: Arc<Config>,
    /// The same without the derived host key.
    pub(super) with_stored: Arc<Config>,
}

impl KeyedConfigs {
    fn new(mut stored: Vec<PrivateKey>, attempts_max: usize, algorithms: &SshAlgorithms) -> Self {
        let derived = derive(&stored).filter(|key| algorithms.permits(key)).inspect(|key| {
            tracing::info!(fingerprint = %key.fingerprint(HashAlg::Sha256), "derived the ECDSA host key");
        });
        stored.retain(|key| algorithms.permits(key));
        let all = Vec::from_iter(stored.iter().cloned().chain(derived));
        if stored.is_empty() {
            stored.clone_from(&all);
        }

        Self {
            with_all: Arc::new(config(all, attempts_max, algorithms)),
            with_stored: Arc::new(config(stored, attempts_max, algorithms)),
        }
    }
}

impl PresentedKeys {
    /// Creates the settings. Without `shared`, the keys `own` are always used.
    pub(super) fn new(
        own: Vec<PrivateKey>,
        shared: Option<SharedKeys>,
        attempts_max: usize,
        algorithms: SshAlgorithms,
    ) -> Self {
        let keys = Self {
            attempts_max,
            shared,
            current: Mutex::new((KeyedConfigs::new(own, attempts_max, &algorithms), None)),
            algorithms,
        };
        keys.now();
        keys
    }

    /// Returns the settings for a new connection.
    pub(super) fn now(&self) -> KeyedConfigs {
        let shared = self.shared.as_ref().and_then(|keys| keys());
        let (configs, made_from) = &mut *lock(&self.current);
        if let Some(keys) = shared.filter(|it| Some(it) != made_from.as_ref()) {
            match decode(&keys) {
                Ok(stored) => {
                    let fingerprints = Vec::from_iter(
                        stored.iter().map(|it| it.fingerprint(HashAlg::Sha256).to_string()),
                    );
                    tracing::info!(
                        fingerprints = fingerprints.join(" "),
                        "using the host keys of the cluster"
                    );
                    if let Err(error) = self.algorithms.check_keys(&stored) {
                        tracing::error!(%error, "no client can connect by SSH");
                    }
                    *configs = KeyedConfigs::new(stored, self.attempts_max, &self.algorithms);
                }
                Err(error) => {
                    tracing::error!(%error, "cannot use the host keys of the cluster, keeping the present ones")
                }
            }
            *made_from = Some(keys);
        }
        configs.clone()
    }

    /// Returns one of these configurations for a connection that may have keep-alives.
    pub(super) fn with_keepalive(
        &self,
        plain: Arc<Config>,
        keepalive: Option<Keepalive>,
    ) -> Arc<Config> {
        let Some(Keepalive { interval, attempts }) = keepalive else { return plain };

        let mut probing = config(plain.keys.clone(), self.attempts_max, &self.algorithms);
        probing.keepalive_interval = Some(interval);
        probing.keepalive_max = attempts.into();
        Arc::new(probing)
    }
}
