//! The settings with which a cluster forms by itself.

use super::{Overrides, file, list};
use crate::limits::{LEARNER_TIMEOUT_S, SEED_SECRET_BYTES_MIN};
use crate::peer::discovery::seeds::ClusterSecret;
use crate::peer::security::authority::fingerprint;
use crate::runtime::files::{key_material, operator_file};
use crate::runtime::host::has_dual_stack;
use anyhow::Context;
use quorate_model::base::limits::MEMBERS_MAX;
use quorate_model::state::input::cluster::is_cluster_name;
use std::collections::BTreeSet;
use std::fs::File;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::PathBuf;

/// `seeds`, and the settings that belong to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SeedSettings {
    // Invariant: not empty.
    pub(crate) addresses: Vec<String>,
    secret_file: PathBuf,
    pub(crate) cluster_name: Option<String>,
    /// 0 means never.
    pub(crate) learner_timeout_s: u64,
    /// True if the two seeds are control cards, either of which goes on without the other.
    pub(crate) is_pair: bool,
}

impl SeedSettings {
    pub(super) fn merge(
        flags: &Overrides,
        file: &file::ClusterTable,
    ) -> Result<Option<Self>, String> {
        let addresses = Vec::from_iter(
            list(flags.seeds.clone(), file.seeds.clone()).iter().map(ToString::to_string),
        );
        let secret_file = flags.secret_file.as_ref().or(file.secret_file.as_ref()).cloned();
        let is_pair = flags.pair.or(file.pair).unwrap_or(false);
        if is_pair {
            check_pair(flags, file, addresses.len())?;
        }
        if addresses.is_empty() != secret_file.is_none() {
            return Err("cluster: seeds and secret-file need each other".to_owned());
        }
        if BTreeSet::from_iter(&addresses).len().min(MEMBERS_MAX) < addresses.len() {
            return Err(format!(
                "cluster.seeds: list at most {MEMBERS_MAX} addresses, each of them once"
            ));
        }
        if let Some(name) = &file.cluster_name {
            check_cluster_name(name, &addresses)?;
        }
        let learner_timeout_s =
            file.learner_timeout_s.as_ref().map_or(LEARNER_TIMEOUT_S, |s| s.get());
        Ok(secret_file.map(|secret_file| Self {
            addresses,
            secret_file,
            cluster_name: file.cluster_name.clone(),
            learner_timeout_s,
            is_pair,
        }))
    }

    /// Returns the default for `listen`: all addresses, with the port of the first seed.
    pub(super) fn listen(&self) -> Option<SocketAddr> {
        let (host, port) = self.addresses.first()?.rsplit_once(':')?;
        // A name can stand for an address of either family.
        let may_be_ipv6 = self.addresses.iter().any(|seed| seed.parse::<SocketAddrV4>().is_err());
        let any = if host.starts_with('[') || may_be_ipv6 && has_dual_stack() {
            "[::]"
        } else {
            "0.0.0.0"
        };
        format!("{any}:{port}").parse().ok()
    }

    /// Reads the secret. White space does not count, so that an editor cannot change it.
    ///
    /// # Errors
    /// If the file cannot be read, or is too short.
    pub(crate) fn secret(&self) -> anyhow::Result<ClusterSecret> {
        let name = self.secret_file.display();
        let bytes = File::open(&self.secret_file)
            .and_then(operator_file::read_bytes)
            .with_context(|| format!("cannot read the secret-file {name}"))?;
        let text = key_material::seed_secret(&bytes).unwrap_or_default();
        anyhow::ensure!(
            text.len() >= SEED_SECRET_BYTES_MIN,
            "the secret-file {name} needs {SEED_SECRET_BYTES_MIN} random characters or more: `head -c 32 /dev/urandom | base64` prints some"
        );
        Ok(ClusterSecret(fingerprint(text.as_bytes())))
    }
}

fn check_cluster_name(name: &str, seeds: &[String]) -> Result<(), String> {
    let error = if seeds.is_empty() {
        "it needs seeds. Without them, `quorate cluster init` names the cluster"
    } else if !is_cluster_name(name) {
        "it must begin with a letter or digit, be short, and contain only letters, digits, '.', '_' and '-'"
    } else {
        return Ok(());
    };
    Err(format!("cluster.cluster-name: {error}"))
}

/// Refuses the settings with which one card could not go on without the other.
fn check_pair(flags: &Overrides, file: &file::ClusterTable, seeds: usize) -> Result<(), String> {
    let name = flags.node_name.as_ref().or(file.node_name.as_ref());
    let error = if seeds != 2 {
        "seeds must list exactly two addresses, one for each card"
    } else if file.leads == Some(false) {
        "each card must be able to lead: remove leads = false"
    } else if name.is_some_and(|name| name.to_string().starts_with('-')) {
        "node-name must not begin with `-`, because the fence would take it for an option"
    } else {
        return Ok(());
    };

    Err(format!("cluster.pair: {error}"))
}
