//! The settings of the agent. A flag has priority over an environment variable, the variable over
//! the configuration file, and the file over the default.

mod applications;
pub(crate) mod audit;
mod classes;
mod cluster;
mod common;
mod datastores;
mod file;
mod logins;
pub(crate) mod model_switch;
mod product;
pub(crate) mod seeds;
mod streams;
mod support_archive;
#[cfg(test)]
mod tests;
mod tls;
mod transports;
pub(crate) mod value;

use self::applications::ApplicationSettings;
pub(crate) use self::datastores::{DatastoreSettings, StartupChoice};
use self::value::{
    FeatureChoice, HostPort, ListenChoice, ListenList, LogFormat, LogLevel, Mode, ModuleChoice,
    NodeName, PeerListen, UnixListen,
};
use crate::credentials::authorized_keys::AuthorizedKey;
use crate::credentials::login_policy::LoginPolicy;
use crate::credentials::password::PasswordHash;
use crate::limits::{
    DATA_CONVERTER_TIMEOUT_S, FILTER_BUDGET_MS, HELLO_TIMEOUT_S, SSH_AUTH_ATTEMPTS_MAX,
    SSH_AUTH_TIMEOUT_S,
};
use crate::limits::{RECEIVED_BYTES_MAX, SSH_UNAUTHENTICATED_MAX};
use crate::peer::security::authority::fingerprint;
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::service::MinorityReads;
use crate::service::write::startup::STARTUP_NEEDS_SINGLE;
use quorate_cluster::replication::message::CommonSettings;
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::limits::SESSIONS_MAX;
use quorate_model::state::read::Consistency;
use quorate_model::state::server::{Dialect, YangPush};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// The configuration file that is read if no other is given. It need not exist.
pub(crate) const DEFAULT_FILE: &str = "/etc/quorate/quorate.toml";
/// The default data directory.
const DEFAULT_DATA_DIR: &str = "/var/lib/quorate";
/// The default path of the local socket.
pub(crate) const DEFAULT_SOCKET: &str = "/run/quorate/netconf.sock";
/// The port for NETCONF over SSH (RFC 6242, 4).
const DEFAULT_SSH_PORT: u16 = 830;
/// The file name of the default host key in the data directory.
const HOST_KEY_NAME: &str = "ssh_host_key";

/// All settings of the agent, with their final values.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Settings {
    pub(crate) data_dir: PathBuf,
    pub(crate) yang_dirs: Vec<PathBuf>,
    pub(crate) modules: Vec<ModuleChoice>,
    pub(crate) features: Vec<FeatureChoice>,
    pub(crate) yang_library: Option<PathBuf>,
    pub(crate) secret_paths: Vec<String>,
    pub(crate) mounts: Vec<file::MountTable>,
    streams: Vec<streams::StreamTable>,
    product: product::ProductSettings,
    /// The files with the configuration for an empty datastore.
    pub(crate) initial_config: Vec<PathBuf>,
    /// The file for a recording of the agent's inputs.
    pub(crate) record: Option<PathBuf>,
    /// The program that converts stored data when the models have changed.
    pub(crate) data_converter: Option<PathBuf>,
    pub(crate) data_converter_timeout_s: u64,
    pub(crate) model_switch: model_switch::ModelSwitch,
    /// True while a single node may try to convert its data to new models before it serves anybody.
    pub(crate) converts_at_start: bool,
    /// True if the start may take away the fallback to a program that lacks the oldest feature level.
    pub(crate) accepts_level_raise: bool,
    /// `None` means that it follows from the control group or the machine.
    pub(crate) memory_mib: Option<u64>,
    pub(crate) ssh: SshTransportSettings,
    /// The `host:port` of each manager that the leader calls (RFC 8071).
    pub(crate) call_home: BTreeSet<String>,
    /// The `host:port` of each manager that the leader calls over TLS.
    pub(crate) tls_call_home: BTreeSet<String>,
    /// True if call home needs SSH, even without a listener.
    pub(crate) calls_with_ssh: bool,
    pub(crate) tls: Option<tls::TlsSettings>,
    pub(crate) http: Option<tls::TlsSettings>,
    pub(crate) transports: transports::TransportChoices,
    /// True if running can have listeners, managers, keys and trust anchors.
    pub(crate) netconf_server: bool,
    pub(crate) dialect: Dialect,
    pub(crate) yang_push: YangPush,
    pub(crate) unix: LocalSocketSettings,
    pub(crate) applications: ApplicationSettings,
    pub(crate) users: Vec<User>,
    pub(crate) logins: LoginPolicy,
    pub(crate) datastores: DatastoreSettings,
    pub(crate) sessions: SessionSettings,
    pub(crate) cluster: ClusterSettings,
    pub(crate) storage: StorageSettings,
    pub(crate) storage_keys: StorageKeys,
    /// The address for health checks and metrics.
    pub(crate) monitor: ListenChoice,
    pub(crate) log: LogSettings,
    pub(crate) audit: audit::AuditSettings,
    /// The flags and variables, to read the file again.
    overrides: Overrides,
    /// The values in the file that members compare.
    compared: CommonSettings,
}

/// The settings for NETCONF over SSH.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SshTransportSettings {
    /// Empty if the server does not listen.
    pub(crate) listen: Vec<SocketAddr>,
    // Invariant: contains at least one path.
    pub(crate) host_keys: Vec<PathBuf>,
    /// True if `host-keys` is set, so that the keys of the cluster are not used.
    pub(crate) has_own_keys: bool,
    pub(crate) auth_attempts_max: usize,
    pub(crate) auth_timeout_s: u64,
    pub(crate) unauthenticated_max: usize,
}

/// The settings of the local socket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LocalSocketSettings {
    pub(crate) path: UnixListen,
    pub(crate) mode: Mode,
    /// The address on loopback at which the same accounts can connect by TCP.
    pub(crate) tcp: Option<SocketAddr>,
}

/// A user who can log in by SSH.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct User {
    pub(crate) name: String,
    pub(crate) password_hash: Option<PasswordHash>,
    pub(crate) authorized_keys: Vec<AuthorizedKey>,
    pub(crate) authorized_keys_file: Option<PathBuf>,
    /// True if the user may call the operations on the cluster.
    pub(crate) admin: bool,
    /// The groups for access control, as the file lists them.
    pub(crate) groups: Vec<String>,
}

/// The limits for sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionSettings {
    pub(crate) max: usize,
    /// The limit for all data that have been received but not processed yet.
    pub(crate) received_bytes: usize,
    pub(crate) hello_timeout_s: u64,
    /// 0 means no timeout.
    pub(crate) idle_timeout_s: u64,
    /// The limit for the processor time of a filter.
    pub(crate) filter_budget_ms: u64,
}

/// The settings for the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClusterSettings {
    /// The host name that the data directory has kept. `None` means the present one.
    pub(crate) host_name: Option<String>,
    /// `None` means the host name.
    pub(crate) node_name: Option<String>,
    pub(crate) site: Option<String>,
    /// The address where this node listens for other members. `None` means the default address,
    /// once the node is a member.
    pub(crate) listen: Option<SocketAddr>,
    /// The same as the settings have it, if that has the name of an interface.
    listen_with_zone_name: Option<String>,
    /// The `host:port` where other members reach this node. `None` means that it is derived from
    /// `listen`.
    pub(crate) advertise: Option<String>,
    /// Addresses where members may listen that cannot be reached at their last known address.
    pub(crate) contacts: Vec<String>,
    pub(crate) seeds: Option<seeds::SeedSettings>,
    /// False for a witness.
    pub(crate) leads: bool,
    pub(crate) preference: u8,
    /// True if `quorate attend` runs on the machine of this node.
    pub(crate) is_attended: bool,
    /// The consistency of reads whose client does not request one.
    pub(crate) reads: Consistency,
    pub(crate) minority_reads: MinorityReads,
    /// True for a card of a pair, unless `minority-reads` is explicitly `allow`.
    pub(crate) doubts_stored_users: bool,
    pub(crate) read_wait_ms: u64,
    /// The expected round-trip time between members.
    pub(crate) round_trip_ms: u64,
    pub(crate) session_lease_s: u64,
    /// Set if the node is to join an existing cluster.
    pub(crate) join: Option<Join>,
}

/// The settings for joining a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Join {
    /// The `host:port` where any member listens for other members.
    pub(crate) member: String,
    /// Required if the node is not a member yet.
    pub(crate) token: Option<JoinToken>,
    pub(crate) local_data: LocalData,
}

/// The treatment of a configuration that the node already has when it joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LocalData {
    /// Keep the configuration: the node refuses to join, because the configuration of the cluster
    /// would replace its own.
    Keep,
    /// Save the configuration to a file, and replace it.
    Discard,
}

/// The settings for the use of the disk. `None` means that the value is computed from the size of
/// the configuration and of the file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StorageSettings {
    /// The number of bytes by which the log grows between two snapshots.
    pub(crate) snapshot_log_bytes: Option<u64>,
    pub(crate) log_segment_bytes: Option<u64>,
    /// The size of the reserve for a full disk.
    pub(crate) reserve_bytes: Option<u64>,
}

/// The settings for the log output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LogSettings {
    pub(crate) level: LogLevel,
    pub(crate) format: LogFormat,
}

/// The values of the flags and environment variables. An empty list means that the flag is not set.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Overrides {
    /// The configuration file. It must exist if it is given.
    pub(crate) file: Option<PathBuf>,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) yang_dirs: Vec<PathBuf>,
    pub(crate) modules: Vec<ModuleChoice>,
    pub(crate) features: Vec<FeatureChoice>,
    pub(crate) yang_library: Option<PathBuf>,
    pub(crate) initial_config: Option<PathBuf>,
    pub(crate) record: Option<PathBuf>,
    pub(crate) ssh: Option<ListenChoice>,
    pub(crate) unix: Option<UnixListen>,
    pub(crate) applications: Option<UnixListen>,
    pub(crate) node_name: Option<NodeName>,
    pub(crate) peer: Option<PeerListen>,
    pub(crate) advertise: Option<HostPort>,
    pub(crate) seeds: Vec<HostPort>,
    pub(crate) secret_file: Option<PathBuf>,
    pub(crate) pair: Option<bool>,
    pub(crate) key_file: Option<PathBuf>,
    pub(crate) previous_key_file: Option<PathBuf>,
    pub(crate) join: Option<HostPort>,
    pub(crate) token: Option<JoinToken>,
    pub(crate) discard_local_data: bool,
    pub(crate) accept_level_raise: bool,
    pub(crate) log: Option<LogLevel>,
    pub(crate) log_format: Option<LogFormat>,
}

/// The settings cannot be loaded. The error is one line with the location and the values that are
/// allowed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingsError {
    #[error("cannot read the configuration file {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{0}")]
    Invalid(String),
}

impl Settings {
    /// Reads the configuration file, and merges it with the flags and the defaults.
    ///
    /// # Errors
    /// If a file is given but cannot be read, or if it contains an unknown or wrong setting.
    pub(crate) fn load(overrides: Overrides) -> Result<Self, SettingsError> {
        let path = overrides.file.clone().unwrap_or_else(|| PathBuf::from(DEFAULT_FILE));
        let text = match read(&path) {
            Ok(text) => text,
            Err(error) if overrides.file.is_none() && error.kind() == io::ErrorKind::NotFound => {
                String::new()
            }
            Err(source) => return Err(SettingsError::Unreadable { path, source }),
        };
        let file = file::parse(&path, &text).map_err(SettingsError::Invalid)?;
        let settings = Self::merge(overrides, file)
            .map_err(|reason| SettingsError::Invalid(format!("{}: {reason}", path.display())))?;
        Ok(Self { compared: classes::compared(&path, &text), ..settings })
    }

    /// Reads the configuration file again.
    ///
    /// # Errors
    /// As `load`.
    pub(crate) fn read_again(&self) -> Result<Self, SettingsError> {
        Self::load(self.overrides.clone())
    }

    fn merge(flags: Overrides, file: file::ConfigurationFile) -> Result<Self, String> {
        let overrides = flags.clone();
        let transports = transports::TransportChoices::from_file(&file)?;
        let logins = logins::policy(&file)?;
        let cluster = ClusterSettings::merge(&flags, file.cluster)?;
        let data_dir =
            flags.data_dir.or(file.data_dir).unwrap_or_else(|| PathBuf::from(DEFAULT_DATA_DIR));
        let storage_keys = file.storage.keys(&overrides, &data_dir);
        let unix = LocalSocketSettings::merge(flags.unix, &file.unix, &file.tcp)?;
        check_attended(&cluster, &unix)?;
        let datastores = DatastoreSettings::merge(&file.datastores)?;
        let has_partners = cluster.join.is_some() || cluster.seeds.is_some();
        if datastores.startup == StartupChoice::Distinct && has_partners {
            return Err(format!("datastores: {STARTUP_NEEDS_SINGLE}"));
        }
        let mut http = file.http.merge_http(&data_dir)?;
        let mut tls = file.tls.merge(file.call_home.needs_tls())?;
        for table in http.iter_mut().chain(&mut tls) {
            table.files.storage_keys = storage_keys.clone();
        }
        let applications =
            ApplicationSettings::merge(flags.applications, file.applications, &unix.path)?;
        Ok(Self {
            tls_call_home: file.call_home.tls_addresses.iter().map(ToString::to_string).collect(),
            calls_with_ssh: file.call_home.needs_ssh(),
            netconf_server: file.netconf_server,
            dialect: file.dialect,
            yang_push: file.yang_push,
            yang_dirs: list(flags.yang_dirs, file.yang_dirs),
            modules: list(flags.modules, file.modules),
            features: list(flags.features, file.features),
            yang_library: flags.yang_library.or(file.yang_library),
            secret_paths: file.secret_paths.unwrap_or_default(),
            mounts: file.mounts,
            streams: file.streams,
            product: file.product.merge(&file.commands)?,
            initial_config: list(
                Vec::from_iter(flags.initial_config),
                file.initial_config.map(|mut it| it.paths().to_vec()),
            ),
            record: flags.record,
            model_switch: file.model_switch.unwrap_or_default(),
            converts_at_start: file.model_switch != Some(model_switch::ModelSwitch::Manual),
            accepts_level_raise: flags.accept_level_raise,
            data_converter: file.data_converter,
            data_converter_timeout_s: file
                .data_converter_timeout_s
                .map_or(DATA_CONVERTER_TIMEOUT_S, |s| s.get()),
            memory_mib: file.memory_mib.map(|mib| mib.get()),
            ssh: SshTransportSettings::merge(flags.ssh, file.ssh, &data_dir)?,
            call_home: file.call_home.addresses.iter().map(ToString::to_string).collect(),
            applications: applications.on_member(cluster.leads),
            unix,
            logins,
            users: users(file.users, tls.is_some() || http.is_some() || file.netconf_server)?,
            http,
            tls,
            transports,
            datastores,
            sessions: SessionSettings::merge(&file.sessions),
            cluster,
            storage: StorageSettings::merge(&file.storage),
            storage_keys,
            monitor: file.monitor.listen.unwrap_or(ListenChoice::Off),
            audit: file.audit.merge(&data_dir)?,
            log: LogSettings::merge(flags.log, flags.log_format, &file.log),
            data_dir,
            overrides,
            compared: CommonSettings::new(),
        })
    }
}

fn check_attended(cluster: &ClusterSettings, unix: &LocalSocketSettings) -> Result<(), String> {
    if cluster.is_attended && unix.path == UnixListen::Off {
        let key = if cluster.is_pair() { "cluster.pair" } else { "cluster.attended" };
        return Err(format!("{key}: `quorate attend` needs the local socket, which is off"));
    }
    Ok(())
}

impl SshTransportSettings {
    fn merge(
        flag: Option<ListenChoice>,
        file: file::SshTable,
        data_dir: &Path,
    ) -> Result<Self, String> {
        let any = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), DEFAULT_SSH_PORT);
        let has_own_keys = file.host_keys.is_some();
        let host_keys = file.host_keys.unwrap_or_else(|| vec![data_dir.join(HOST_KEY_NAME)]);
        if host_keys.is_empty() {
            return Err(
                "ssh: host-keys is empty; remove the setting to use the default key".to_owned()
            );
        }
        Ok(Self {
            listen: flag.map(ListenList::from).or(file.listen).map_or(vec![any], |list| list.0),
            host_keys,
            has_own_keys,
            auth_attempts_max: file
                .auth_attempts_max
                .map_or(SSH_AUTH_ATTEMPTS_MAX, |max| max.count()),
            auth_timeout_s: file.auth_timeout_s.map_or(SSH_AUTH_TIMEOUT_S, |s| s.get()),
            unauthenticated_max: file
                .unauthenticated_max
                .map_or(SSH_UNAUTHENTICATED_MAX, |max| max.count()),
        })
    }
}

impl LocalSocketSettings {
    fn merge(
        flag: Option<UnixListen>,
        file: &file::UnixTable,
        tcp: &file::TcpTable,
    ) -> Result<Self, String> {
        let path = flag.or_else(|| file.path.clone()).unwrap_or_else(|| DEFAULT_SOCKET.into());
        let tcp = match tcp.listen {
            None | Some(ListenChoice::Off) => None,
            Some(ListenChoice::At(address)) if !address.ip().is_loopback() => {
                return Err("tcp: listen must be on loopback, such as 127.0.0.1:2023".to_owned());
            }
            Some(ListenChoice::At(_)) if path == UnixListen::Off => {
                return Err("tcp: listen needs the local socket, which is off".to_owned());
            }
            Some(ListenChoice::At(address)) => Some(address),
        };
        Ok(Self { path, mode: file.mode.unwrap_or(Mode(0o660)), tcp })
    }
}

impl SessionSettings {
    fn merge(file: &file::SessionsTable) -> Self {
        Self {
            max: file.max.map_or(SESSIONS_MAX, |max| max.count()),
            received_bytes: file
                .received_mib
                .map_or(RECEIVED_BYTES_MAX, |mib| mib.count().saturating_mul(1 << 20)),
            hello_timeout_s: file.hello_timeout_s.map_or(HELLO_TIMEOUT_S, |s| s.get()),
            idle_timeout_s: file.idle_timeout_s.map_or(0, |s| s.get()),
            filter_budget_ms: file.filter_budget_ms.map_or(FILTER_BUDGET_MS, |ms| ms.get()),
        }
    }
}

impl StorageSettings {
    fn merge(file: &file::StorageTable) -> Self {
        Self {
            snapshot_log_bytes: file.snapshot_log_mib.map(|mib| mib.get().saturating_mul(1 << 20)),
            log_segment_bytes: file.log_segment_kib.map(|kib| kib.get().saturating_mul(1 << 10)),
            reserve_bytes: file.reserve_mib.map(|mib| mib.get().saturating_mul(1 << 20)),
        }
    }
}

impl LogSettings {
    fn merge(level: Option<LogLevel>, format: Option<LogFormat>, file: &file::LogTable) -> Self {
        Self {
            level: level.or(file.level).unwrap_or(LogLevel::Info),
            format: format.or(file.format).unwrap_or(LogFormat::Text),
        }
    }
}

/// Checks the users. With TLS, a certificate can name one that has neither a password nor a key.
fn users(file: Vec<file::UserTable>, has_tls: bool) -> Result<Vec<User>, String> {
    let mut names = BTreeSet::new();
    for user in &file {
        let name = &user.name;
        if name.is_empty()
            || name.contains(|it: char| it.is_control() || matches!(it, '\u{fffe}' | '\u{ffff}'))
        {
            return Err("users: a name must not be empty or contain control characters".to_owned());
        }
        if !names.insert(name.clone()) {
            return Err(format!("users: `{name}` is defined twice"));
        }
        // No rule-list could name such a group (RFC 8341, `group-name-type`).
        if user.groups.iter().any(|group| group.is_empty() || group.starts_with('*')) {
            return Err(format!("users: a group of `{name}` is empty or begins with `*`"));
        }
        if !has_tls
            && user.password_hash.is_none()
            && user.authorized_keys.is_empty()
            && user.authorized_keys_file.is_none()
        {
            return Err(format!(
                "users: `{name}` needs password-hash, authorized-keys or authorized-keys-file"
            ));
        }
    }
    let user = |user: file::UserTable| User {
        name: user.name,
        password_hash: user.password_hash.map(|hash| hash.0),
        authorized_keys: user.authorized_keys.into_iter().map(|key| key.0).collect(),
        authorized_keys_file: user.authorized_keys_file,
        admin: user.admin.unwrap_or(false),
        groups: user.groups,
    };
    Ok(file.into_iter().map(user).collect())
}

/// Returns the path of the socket for `purpose`: `PURPOSE.sock` next to `netconf.sock`, and
/// `NAME-PURPOSE.sock` next to any other socket, so that several agents can share a directory.
pub(crate) fn sibling_socket_path(netconf: &Path, purpose: &str) -> PathBuf {
    let name = netconf.file_name().unwrap_or_default().to_string_lossy();
    netconf.with_file_name(match name.strip_suffix(".sock").unwrap_or(&name) {
        "netconf" => format!("{purpose}.sock"),
        stem => format!("{stem}-{purpose}.sock"),
    })
}

/// Returns the list from the flags, or the one from the file if there are no flags.
fn list<T>(flags: Vec<T>, file: Option<Vec<T>>) -> Vec<T> {
    if flags.is_empty() { file.unwrap_or_default() } else { flags }
}

fn read(path: &Path) -> io::Result<String> {
    crate::runtime::files::operator_file::read(std::fs::File::open(path)?)
}
