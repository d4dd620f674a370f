//! The configuration file in its TOML form. An unknown key is an error.

use super::value::{
    Bounded, FeatureChoice, HashValue, HostPort, KeyValue, ListenChoice, ListenList, LogFormat,
    LogLevel, Mode, ModuleChoice, NodeName, PeerListen, RunningAccessChoice, UnixListen,
};
use crate::app_protocol::call_home::HomeTransport;
use crate::limits::MEMORY_MIB_MIN;
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::service::MinorityReads;
use crate::transport::network_device::NetworkDevice;
use quorate_model::base::limits::ROUND_TRIP_MS;
use quorate_model::state::read::Consistency;
use quorate_model::state::server::{Dialect, YangPush};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// The number of seconds in a day.
const DAY_S: u64 = 86_400;

/// The whole file.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct ConfigurationFile {
    pub(super) data_dir: Option<PathBuf>,
    pub(super) yang_dirs: Option<Vec<PathBuf>>,
    pub(super) modules: Option<Vec<ModuleChoice>>,
    pub(super) features: Option<Vec<FeatureChoice>>,
    pub(super) yang_library: Option<PathBuf>,
    pub(super) secret_paths: Option<Vec<String>>,
    #[serde(default)]
    pub(super) mounts: Vec<MountTable>,
    #[serde(default)]
    pub(super) streams: Vec<super::streams::StreamTable>,
    #[serde(default)]
    pub(super) commands: Vec<super::product::CommandTable>,
    pub(super) initial_config: Option<FileList>,
    pub(super) data_converter: Option<PathBuf>,
    pub(super) data_converter_timeout_s: Option<Bounded<1, 3600>>,
    pub(super) model_switch: Option<super::model_switch::ModelSwitch>,
    pub(super) memory_mib: Option<Bounded<MEMORY_MIB_MIN, 16_777_216>>,
    #[serde(default)]
    pub(super) netconf_server: bool,
    #[serde(default)]
    pub(super) dialect: Dialect,
    #[serde(default)]
    pub(super) yang_push: YangPush,
    #[serde(default)]
    pub(super) ssh: SshTable,
    #[serde(default)]
    pub(super) tls: super::tls::TlsTable,
    #[serde(default)]
    pub(super) http: super::tls::TlsTable,
    #[serde(default)]
    pub(super) call_home: CallHomeTable,
    #[serde(default)]
    pub(super) unix: UnixTable,
    #[serde(default)]
    pub(super) tcp: TcpTable,
    #[serde(default)]
    pub(super) applications: ApplicationsTable,
    #[serde(default)]
    pub(super) users: Vec<UserTable>,
    #[serde(default)]
    pub(super) logins: super::logins::LoginsTable,
    #[serde(default)]
    pub(super) datastores: DatastoresTable,
    #[serde(default)]
    pub(super) sessions: SessionsTable,
    #[serde(default)]
    pub(super) cluster: ClusterTable,
    #[serde(default)]
    pub(super) storage: StorageTable,
    #[serde(default)]
    pub(super) monitor: MonitorTable,
    #[serde(default)]
    pub(super) log: LogTable,
    #[serde(default)]
    pub(super) audit: super::audit::AuditTable,
    #[serde(default)]
    pub(super) product: super::product::ProductTable,
}

/// One `[[mounts]]` table.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct MountTable {
    pub(crate) module: String,
    pub(crate) label: String,
    pub(crate) modules: Vec<ModuleChoice>,
    #[serde(default)]
    pub(crate) parent_references: Vec<String>,
}

/// The table `[ssh]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct SshTable {
    pub(super) listen: Option<ListenList>,
    #[serde(default)]
    pub(super) device: NetworkDevice,
    pub(super) kex_algorithms: Option<Vec<String>>,
    pub(super) host_key_algorithms: Option<Vec<String>>,
    pub(super) ciphers: Option<Vec<String>>,
    pub(super) macs: Option<Vec<String>>,
    pub(super) host_keys: Option<Vec<PathBuf>>,
    pub(super) banner: Option<String>,
    pub(super) revoked_keys: Option<PathBuf>,
    pub(super) auth_attempts_max: Option<Bounded<1, 100>>,
    pub(super) auth_timeout_s: Option<Bounded<1, DAY_S>>,
    pub(super) unauthenticated_max: Option<Bounded<1, 65_535>>,
}

/// The table `[call-home]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct CallHomeTable {
    #[serde(default)]
    pub(super) device: NetworkDevice,
    #[serde(default)]
    pub(super) addresses: Vec<HostPort>,
    #[serde(default)]
    pub(super) tls_addresses: Vec<HostPort>,
    #[serde(default)]
    pub(super) transports: Vec<HomeTransport>,
}

impl CallHomeTable {
    pub(super) fn needs_ssh(&self) -> bool {
        !self.addresses.is_empty() || self.transports.contains(&HomeTransport::Ssh)
    }

    pub(super) fn needs_tls(&self) -> bool {
        !self.tls_addresses.is_empty() || self.transports.contains(&HomeTransport::Tls)
    }
}

/// The table `[unix]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct UnixTable {
    pub(super) path: Option<UnixListen>,
    pub(super) mode: Option<Mode>,
}

/// The table `[tcp]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct TcpTable {
    pub(super) listen: Option<ListenChoice>,
}

/// One file, or a list of files.
#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a path, or a list of paths")]
pub(super) enum FileList {
    One(PathBuf),
    Several(Vec<PathBuf>),
}

impl FileList {
    pub(super) fn paths(&mut self) -> &mut [PathBuf] {
        match self {
            Self::One(path) => std::slice::from_mut(path),
            Self::Several(paths) => paths,
        }
    }
}

/// The table `[applications]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct ApplicationsTable {
    pub(super) path: Option<UnixListen>,
    pub(super) group: Option<String>,
    #[serde(default)]
    pub(super) accounts: Vec<String>,
    #[serde(default)]
    pub(super) first_configuration: bool,
    pub(super) logins: Option<String>,
    #[serde(default)]
    pub(super) retired: Vec<String>,
    #[serde(default)]
    pub(super) required: Vec<RequiredTable>,
}

/// An entry of `[[applications.required]]`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct RequiredTable {
    pub(crate) name: String,
    pub(super) paths: Vec<String>,
    pub(super) user: Option<String>,
}

/// An entry of `[[users]]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct UserTable {
    pub(super) name: String,
    pub(super) password_hash: Option<HashValue>,
    #[serde(default)]
    pub(super) authorized_keys: Vec<KeyValue>,
    pub(super) authorized_keys_file: Option<PathBuf>,
    pub(super) admin: Option<bool>,
    #[serde(default)]
    pub(super) groups: Vec<String>,
}

/// The table `[datastores]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct DatastoresTable {
    pub(super) running_access: Option<RunningAccessChoice>,
    pub(super) candidate: Option<bool>,
    pub(super) candidate_scope: Option<super::datastores::CandidateScope>,
    pub(super) startup: Option<super::datastores::StartupChoice>,
    pub(super) url_dir: Option<PathBuf>,
}

/// The table `[sessions]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct SessionsTable {
    pub(super) max: Option<Bounded<1, 65_536>>,
    pub(super) received_mib: Option<Bounded<1, 1_048_576>>,
    pub(super) hello_timeout_s: Option<Bounded<1, DAY_S>>,
    pub(super) idle_timeout_s: Option<Bounded<0, 31_536_000>>,
    pub(super) filter_budget_ms: Option<Bounded<1, 86_400_000>>,
}

/// The table `[cluster]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct ClusterTable {
    pub(super) node_name: Option<NodeName>,
    pub(super) site: Option<NodeName>,
    pub(super) listen: Option<PeerListen>,
    pub(super) advertise: Option<HostPort>,
    #[serde(default)]
    pub(super) contacts: Vec<HostPort>,
    pub(super) seeds: Option<Vec<HostPort>>,
    pub(super) secret_file: Option<PathBuf>,
    pub(super) cluster_name: Option<String>,
    pub(super) pair: Option<bool>,
    pub(super) learner_timeout_s: Option<Bounded<0, DAY_S>>,
    pub(super) leads: Option<bool>,
    pub(super) leader_preference: Option<u8>,
    pub(super) attended: Option<bool>,
    pub(super) reads: Option<Consistency>,
    pub(super) minority_reads: Option<MinorityReads>,
    pub(super) read_wait_ms: Option<Bounded<0, 60_000>>,
    pub(super) round_trip_ms: Option<Bounded<ROUND_TRIP_MS, 1_000>>,
    pub(super) session_lease_s: Option<Bounded<1, DAY_S>>,
}

/// The table `[storage]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct StorageTable {
    pub(super) snapshot_log_mib: Option<Bounded<1, 65_536>>,
    pub(super) log_segment_kib: Option<Bounded<64, 1_048_576>>,
    pub(super) reserve_mib: Option<Bounded<0, 65_536>>,
    pub(super) key_file: Option<PathBuf>,
    pub(super) previous_key_file: Option<PathBuf>,
}

impl StorageTable {
    /// Returns the key files of the flags, or else those of this table.
    pub(super) fn keys(&self, flags: &super::Overrides, data_dir: &Path) -> StorageKeys {
        let key = flags.key_file.as_ref().or(self.key_file.as_ref());
        let previous = flags.previous_key_file.as_ref().or(self.previous_key_file.as_ref());
        StorageKeys::new(data_dir, key.cloned(), previous.cloned())
    }
}

/// The table `[monitor]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct MonitorTable {
    #[serde(default)]
    pub(super) device: NetworkDevice,
    pub(super) listen: Option<ListenChoice>,
}

/// The table `[log]`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct LogTable {
    pub(super) level: Option<LogLevel>,
    pub(super) format: Option<LogFormat>,
}

/// Parses the text of the file. Relative paths in it start at the directory of the file.
///
/// # Errors
/// One line with the file, the line number, the key, and the values that are allowed.
pub(super) fn parse(path: &Path, text: &str) -> Result<ConfigurationFile, String> {
    let mut file: ConfigurationFile =
        toml::from_str(text).map_err(|error| describe(path, text, &error))?;
    let base = path.parent().unwrap_or(Path::new(""));
    let rebase = |path: &mut PathBuf| *path = base.join(&*path);
    file.data_dir.iter_mut().for_each(rebase);
    file.storage.key_file.iter_mut().for_each(rebase);
    file.storage.previous_key_file.iter_mut().for_each(rebase);
    file.cluster.secret_file.iter_mut().for_each(rebase);
    file.yang_dirs.iter_mut().flatten().for_each(rebase);
    file.initial_config.iter_mut().flat_map(FileList::paths).for_each(rebase);
    file.product.logo.iter_mut().for_each(rebase);
    file.audit.paths().for_each(rebase);
    file.yang_library.iter_mut().for_each(rebase);
    file.tls.paths().chain(file.http.paths()).for_each(rebase);
    file.datastores.url_dir.iter_mut().for_each(rebase);
    file.data_converter = file.data_converter.map(|program| program_relative_to(base, &program));
    file.ssh.revoked_keys.iter_mut().for_each(rebase);
    file.ssh.host_keys.iter_mut().flatten().for_each(rebase);
    for socket in [&mut file.unix.path, &mut file.applications.path] {
        if let Some(UnixListen::At(path)) = socket {
            rebase(path);
        }
    }
    file.users.iter_mut().filter_map(|user| user.authorized_keys_file.as_mut()).for_each(rebase);
    Ok(file)
}

/// Returns the path of a program that the settings in the directory `base` name.
///
/// A name without a directory is searched in `PATH`, so it stays only if there is no such file.
fn program_relative_to(base: &Path, program: &Path) -> PathBuf {
    let path = base.join(program);
    let is_bare = path.parent() == Some(Path::new(""));
    let is_here = is_bare && path.symlink_metadata().is_ok() && !path.is_dir();
    if is_here { Path::new(".").join(path) } else { path }
}

fn describe(path: &Path, text: &str, error: &toml::de::Error) -> String {
    let mut location = path.display().to_string();
    if let Some(before) = error.span().and_then(|span| text.get(..span.start)) {
        let line = before.lines().count().max(1) + usize::from(before.ends_with('\n'));
        let line = if before.is_empty() { 1 } else { line };
        location.push_str(&format!(":{line}"));
        let lines: Vec<_> = text.lines().take(line).collect();
        if let Some(key) = key_at(&lines) {
            location.push_str(&format!(": {key}"));
        }
    }
    let message: Vec<_> = error.message().lines().map(str::trim).collect();
    format!("{location}: {}", message.join("; "))
}

/// Returns the key that the last of these lines belongs to, with its table.
fn key_at(lines: &[&str]) -> Option<String> {
    let table = lines.iter().rev().find_map(|line| {
        let inner = line.trim().strip_prefix('[')?;
        let name = inner.trim_start_matches('[').split(']').next()?;
        Some(name.trim().to_owned()).filter(|name| !name.contains(['"', ',']))
    });
    let last = lines.last()?.trim();
    let key = match last.split_once('=') {
        Some((key, _)) if !last.starts_with(['[', '#', '"']) => Some(key.trim()),
        Some(_) | None => None,
    };
    match (table, key) {
        (Some(table), Some(key)) => Some(format!("{table}.{key}")),
        (Some(table), None) => Some(table),
        (None, key) => key.map(str::to_owned),
    }
}
