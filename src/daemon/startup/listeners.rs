//! Opens the transports for clients: SSH, TLS and the local socket.

use super::{stores, users};
use crate::admission::Limits;
use crate::admission::connections::ConnectionLimits;
use crate::app_protocol::call_home::HomeTransport;
use crate::daemon::configuration::value::{ListenChoice, UnixListen};
use crate::daemon::configuration::{SessionSettings, Settings, sibling_socket_path};
use crate::frontend::NetconfOrShell;
use crate::frontend::application::ApplicationService;
use crate::frontend::attend::AttendService;
use crate::frontend::netconf::probe::ProbeService;
use crate::frontend::shell::local::LocalShell;
use crate::limits::RECEIVED_BYTES_MAX;
use crate::runtime::descriptors;
use crate::runtime::memory;
use crate::runtime::network::admission::{AdmissionControl, LimitedService};
use crate::runtime::shutdown::Shutdown;
use crate::service::auth::accounts::Accounts;
use crate::service::auth::device_logins::DeviceLogins;
use crate::service::auth::host_keys;
use crate::service::{
    NodeFiles, NodeParts, ReadPolicy, ServiceSettings, SessionLimits, SessionService,
};
use crate::transport::call_home::HomeCaller;
use crate::transport::configured::ConfiguredEndpoints;
use crate::transport::network_device::NetworkDevice;
use crate::transport::ssh::{ReservedSsh, SshServer, SshSettings};
use crate::transport::tcp::TcpServer;
use crate::transport::tls::ReservedTls;
use crate::transport::tls::connection::TlsContext;
use crate::transport::tls::files::TlsFiles;
use crate::transport::tls::known_time::LastKnownTime;
use crate::transport::unix::UnixServer;
use anyhow::Context;
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::limits::SESSIONS_MAX;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Connections for health checks that the operating system queues.
const MONITOR_BACKLOG: i32 = 128;
/// Connections for `[tcp]` that the operating system queues.
const TCP_BACKLOG: u32 = 128;

/// The addresses where clients can reach the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Addresses {
    pub(crate) ssh: Option<SocketAddr>,
    pub(crate) unix: Option<PathBuf>,
}

/// Creates the session service that all transports use.
pub(crate) fn sessions(settings: &Settings, parts: NodeParts) -> anyhow::Result<SessionService> {
    let SessionSettings { hello_timeout_s, idle_timeout_s, filter_budget_ms, .. } =
        settings.sessions;
    let reads = ReadPolicy {
        wait: Duration::from_millis(settings.cluster.read_wait_ms),
        without_lease: settings.cluster.minority_reads,
        doubts_stored_users: settings.cluster.doubts_stored_users,
        consistency: settings.cluster.reads,
    };
    let ssh = ssh_settings(settings).map(|_| HomeTransport::Ssh);
    let tls = settings.tls.as_ref().map(|_| HomeTransport::Tls);

    let (product, problems) = settings.product_in(&parts.server.schema);
    for problem in problems {
        tracing::warn!(reason = format!("{problem:#}"), "a setting of the product has a problem");
    }

    let own = ServiceSettings {
        limits: SessionLimits::new(hello_timeout_s, idle_timeout_s, reads),
        filter_budget: Duration::from_millis(filter_budget_ms),
        key_leafs: stores::key_leafs(settings, &parts.server.schema),
        startup: stores::startup(settings),
        url_files: stores::url_files(settings)?,
        node_files: NodeFiles {
            data_dir: settings.data_dir.clone(),
            settings: settings.without_secrets(),
        },
        trusted_proxies: settings.audit.trusted_proxies.clone(),
        home_transports: ssh.into_iter().chain(tls).collect(),
        product,
    };
    Ok(SessionService::new(parts, own))
}

/// Creates the admission control, with the limits that the configuration and the limit of open
/// files allow.
pub(crate) fn admission(settings: &Settings) -> AdmissionControl {
    let connections =
        ConnectionLimits { ssh: settings.ssh.unauthenticated_max, ..ConnectionLimits::default() };
    let SessionSettings { max: sessions, received_bytes, .. } = settings.sessions;

    // A value above the default may exceed its share of the memory, unless the budget is configured too.
    let shares = memory::shares();
    let is_bound = |value, default| value <= default || settings.memory_mib.is_some();
    let within = |value: usize, default, share| {
        if is_bound(value, default) { value.min(share) } else { value }
    };
    let wanted = Limits {
        connections,
        sessions: within(sessions, SESSIONS_MAX, shares.sessions()),
        received_bytes: within(received_bytes, RECEIVED_BYTES_MAX, shares.received()),
    };

    let open_files = descriptors::limit();
    let limits = wanted.within(open_files);
    if limits.sessions < wanted.sessions {
        let (sessions, configured) = (limits.sessions, wanted.sessions);
        tracing::warn!(
            open_files,
            sessions,
            configured,
            "the limit of open files allows fewer sessions than configured"
        );
    }
    AdmissionControl::new(limits)
}

/// The addresses, keys and users of the transports for remote clients, before they listen.
pub(crate) struct ReservedRemote {
    ssh: Option<ReservedSsh>,
    tls: Option<ReservedTls>,
    http: Option<ReservedTls>,
    accounts: Arc<Accounts>,
}

impl ReservedRemote {
    /// Returns the users, if a transport needs them.
    pub(crate) fn accounts(&self) -> Option<Arc<Accounts>> {
        (self.ssh.is_some() || self.tls.is_some() || self.http.is_some())
            .then(|| Arc::clone(&self.accounts))
    }

    /// Returns the host keys for a cluster that this node founds.
    pub(crate) fn host_keys(&self) -> anyhow::Result<HostKeys> {
        Ok(self.ssh.as_ref().map_or_else(host_keys::generate, ReservedSsh::host_keys)?)
    }
}

/// Reserves the addresses of SSH and TLS, and reads their keys and users.
///
/// # Errors
/// If an address is in use, or if a file cannot be used.
pub(crate) fn reserve_remote(settings: &Settings) -> anyhow::Result<ReservedRemote> {
    let ssh = ssh_settings(settings);
    let users = if ssh.is_some() || settings.tls.is_some() || settings.http.is_some() {
        users::accounts(&settings.users)?
    } else {
        Vec::new()
    };
    let devices = &settings.transports.devices;
    let [tls, http] =
        [(&settings.tls, &devices.tls), (&settings.http, &devices.http)].map(|(table, device)| {
            table
                .as_ref()
                .map(|it| ReservedTls::reserve(it.files.clone(), &it.listen, device))
                .transpose()
        });
    let ssh = ssh.map(ReservedSsh::reserve).transpose()?;
    // The keys of a cluster are not known yet.
    if settings.ssh.has_own_keys || settings.cluster.listen.is_none() {
        ssh.iter().try_for_each(ReservedSsh::check_algorithms)?;
    }
    Ok(ReservedRemote {
        ssh,
        tls: tls?,
        http: http?,
        accounts: Arc::new(Accounts::new(users).with_policy(settings.logins.clone())?),
    })
}

/// Reads the files that TLS needs.
pub(in crate::daemon) fn check_tls(settings: &Settings) -> anyhow::Result<()> {
    settings
        .tls
        .iter()
        .chain(&settings.http)
        .filter(|it| !it.files.is_created())
        .try_for_each(|tls| TlsFiles::open(tls.files.clone()).map(drop).map_err(anyhow::Error::msg))
}

/// Opens SSH and TLS, as far as they are configured. Returns the first address of SSH, and the future that serves the
/// clients until the shutdown signal.
///
/// # Errors
/// If another program has begun to listen on an address.
pub(crate) fn open_remote(
    settings: &Settings,
    ReservedRemote { ssh, tls, http, accounts }: ReservedRemote,
    sessions: SessionService,
    admission: AdmissionControl,
) -> anyhow::Result<(Option<SocketAddr>, impl Future<Output = ()> + use<>)> {
    let (service, may_lead) = (sessions.clone(), settings.cluster.leads);
    let choices = &settings.transports;
    let caller = HomeCaller {
        has_turn: Arc::new(move || may_lead && service.cluster().role == "leader"),
        device: choices.devices.call_home.clone(),
        targets: sessions.home_targets().clone(),
    };
    let time = Arc::new(LastKnownTime::read(&settings.data_dir));
    let has_tls =
        tls.is_some() || http.is_some() || settings.netconf_server || settings.audit.has_tls();
    let timekeeper = has_tls.then(|| Arc::clone(&time).keep(sessions.clone()));
    if ssh.is_some() || http.is_some() {
        include_users(settings, &sessions, &accounts);
    }
    let context = TlsContext {
        service: LimitedService::new(NetconfOrShell(sessions.clone()), admission.clone()),
        accounts,
        admission,
        addresses: sessions.addresses.clone(),
        web: None,
        time,
        version_min: choices.tls_version_min,
        requires_lists: choices.tls_requires_lists,
        handshake_timeout: Duration::from_secs(settings.ssh.auth_timeout_s),
    };
    let ssh = ssh.map(|ssh| open_ssh(settings, ssh, &sessions, &context, &caller)).transpose()?;
    let (shutdown, managers) = (
        sessions.shutdown(),
        (Vec::from_iter(settings.tls_call_home.iter().cloned()), caller.clone()),
    );
    let tls = tls
        .map(|tls| tls.open(context.clone(), sessions.clone(), managers, shutdown.clone()))
        .transpose()?;
    let web = TlsContext {
        web: crate::frontend::web_service(&sessions, &context.accounts, &context.admission)?,
        version_min: choices.http_version_min,
        ..context.clone()
    };
    let http = http
        .map(|it| it.open(web, sessions.clone(), (Vec::new(), caller.clone()), shutdown.clone()))
        .transpose()?;
    let configured = ssh.as_ref().filter(|_| settings.netconf_server).map(|ssh| {
        ConfiguredEndpoints::new(sessions, ssh, context, caller, choices.devices.clone())
    });
    let address = ssh.as_ref().and_then(SshServer::address);
    let (ssh, configured) =
        (ssh.map(|it| it.serve(shutdown.clone())), configured.map(|it| it.serve(shutdown)));
    Ok((address, async move {
        _ = tokio::join!(
            if_any(ssh),
            if_any(tls),
            if_any(http),
            if_any(configured),
            if_any(timekeeper)
        )
    }))
}

/// Runs a server, if there is one.
pub(in crate::daemon) async fn if_any(server: Option<impl Future<Output = ()>>) {
    if let Some(server) = server {
        server.await;
    }
}

/// Reads the keys that SSH needs, without reserving an address or creating a host key.
pub(in crate::daemon) fn check_ssh(settings: &Settings) -> anyhow::Result<()> {
    let Some(ssh) = ssh_settings(settings) else { return Ok(()) };
    Accounts::new(users::accounts(&settings.users)?).with_policy(settings.logins.clone())?;
    // A start creates the first key.
    let is_new = ssh.host_keys.first().is_some_and(|first| matches!(first.try_exists(), Ok(false)));
    let stored = ssh.host_keys.get(usize::from(is_new)..).unwrap_or_default();
    if let Some(missing) = stored.iter().find(|key| !key.exists()) {
        anyhow::bail!("cannot read the host key {}", missing.display());
    }
    let keys = crate::transport::ssh::host_key::load_all(stored, &settings.storage_keys)?;
    if settings.ssh.has_own_keys && !is_new {
        ssh.algorithms.check_keys(&keys)?;
    }
    Ok(())
}

/// Adds the users of an application to the others.
fn include_users(settings: &Settings, sessions: &SessionService, accounts: &Accounts) {
    if let Some(name) = &settings.applications.logins {
        sessions.applications().expect_logins(name);
        accounts.include_device(DeviceLogins::new(sessions.device().clone()));
    }
    if accounts.system_users().is_none()
        && settings.users.is_empty()
        && settings.applications.logins.is_none()
    {
        tracing::warn!("no users are configured, so all SSH logins will be refused");
    }
}

fn open_ssh(
    settings: &Settings,
    mut ssh: ReservedSsh,
    sessions: &SessionService,
    TlsContext { service: limited, accounts, admission, .. }: &TlsContext<
        LimitedService<NetconfOrShell>,
    >,
    caller: &HomeCaller,
) -> anyhow::Result<SshServer<LimitedService<NetconfOrShell>>> {
    let service = sessions.clone();
    ssh.addresses = sessions.addresses.clone();
    if !settings.ssh.has_own_keys {
        ssh.shared_keys = Some(Box::new(move || service.host_keys()));
    }
    let mut server =
        SshServer::open(ssh, Arc::clone(accounts), limited.clone(), admission.clone())?;
    let managers = settings.call_home.iter().filter(|_| settings.cluster.leads);
    server.call_home(managers.cloned().collect(), caller.clone());
    Ok(server)
}

/// Opens the local socket, if it is configured. Clients can connect from now on, but are only
/// served when the server runs.
///
/// # Errors
/// If another process listens on the socket, or if the socket cannot be created.
pub(crate) async fn open_unix(
    settings: &Settings,
    sessions: SessionService,
    admission: AdmissionControl,
) -> anyhow::Result<Option<(UnixServer<LimitedService<NetconfOrShell>>, PathBuf)>> {
    let UnixListen::At(path) = &settings.unix.path else { return Ok(None) };
    let sessions = LimitedService::new(NetconfOrShell(sessions), admission.clone());
    let unix = UnixServer::open(path, settings.unix.mode.0, sessions, admission).await?;
    Ok(Some((unix, path.clone())))
}

/// Opens the port of `[tcp]`, if it is configured.
///
/// # Errors
/// If the address cannot be used.
pub(crate) fn open_tcp(
    settings: &Settings,
    sessions: SessionService,
    admission: AdmissionControl,
) -> anyhow::Result<Option<TcpServer<LimitedService<NetconfOrShell>>>> {
    let (Some(address), UnixListen::At(path)) = (settings.unix.tcp, &settings.unix.path) else {
        return Ok(None);
    };
    let listener = crate::transport::listener::bind(address, &[], &NetworkDevice::default())
        .and_then(|socket| socket.listen(TCP_BACKLOG))
        .with_context(|| format!("cannot listen on {address} for [tcp]"))?;
    tracing::info!(address = %listener.local_addr()?, "listening for NETCONF over plain TCP");

    let service = LimitedService::new(NetconfOrShell(sessions), admission.clone());
    Ok(Some(TcpServer { listener, local_socket: path.clone(), service, admission }))
}

/// Opens the socket for `quorate cli`, next to the local socket. NETCONF also works without it.
pub(crate) async fn open_shell(
    settings: &Settings,
    sessions: SessionService,
    admission: AdmissionControl,
) -> Option<UnixServer<LimitedService<LocalShell>>> {
    let UnixListen::At(path) = &settings.unix.path else { return None };
    let shell = LimitedService::new(LocalShell(sessions), admission.clone());
    let opened =
        UnixServer::open(&sibling_socket_path(path, "cli"), settings.unix.mode.0, shell, admission)
            .await;
    opened.inspect_err(|error| tracing::warn!(%error, "`quorate cli` will not work")).ok()
}

/// Opens the socket for `quorate health`, next to the local socket. The command also works without it.
pub(crate) async fn open_probe(
    settings: &Settings,
    sessions: SessionService,
    admission: AdmissionControl,
) -> Option<UnixServer<LimitedService<ProbeService>>> {
    let UnixListen::At(path) = &settings.unix.path else { return None };
    let probe = LimitedService::new(ProbeService(sessions), admission.clone());
    UnixServer::open(&sibling_socket_path(path, "health"), 0o600, probe, admission).await.ok()
}

/// Opens the socket for `quorate attend`, if this node is attended.
///
/// # Errors
/// If another process listens on the socket, or if it cannot be created.
pub(crate) async fn open_attend(
    settings: &Settings,
    sessions: SessionService,
    admission: AdmissionControl,
    shutdown: Shutdown,
) -> anyhow::Result<Option<UnixServer<AttendService>>> {
    let (UnixListen::At(path), true) = (&settings.unix.path, settings.cluster.is_attended) else {
        return Ok(None);
    };
    let path = sibling_socket_path(path, "attend");
    let service = AttendService::new(sessions, shutdown, settings.data_dir.clone());
    Ok(Some(UnixServer::open(&path, 0o660, service, admission).await?))
}

/// Opens the socket for applications, if it is configured.
///
/// # Errors
/// If another process listens on the socket, or if it cannot be created for its group.
pub(crate) async fn open_applications(
    settings: &Settings,
    service: ApplicationService,
    admission: AdmissionControl,
) -> anyhow::Result<Option<UnixServer<ApplicationService>>> {
    let UnixListen::At(path) = &settings.applications.path else { return Ok(None) };
    let server = UnixServer::open(path, 0o600, service, admission).await?;
    if let Some(group) = &settings.applications.group {
        server.share_with(group).with_context(|| {
            format!(
                "cannot give the socket {} to the group {group} of [applications], of which the \
                 agent must be a member",
                path.display()
            )
        })?;
    }
    Ok(Some(server))
}

/// Opens the port for health checks and metrics, if it is configured. Clients wait until it is
/// served.
///
/// # Errors
/// If the address cannot be used.
pub(crate) fn reserve_monitor(settings: &Settings) -> anyhow::Result<Option<TcpListener>> {
    let ListenChoice::At(address) = settings.monitor else { return Ok(None) };
    let device = &settings.transports.devices.monitor;
    let listener = crate::transport::listener::bind(address, &[], device).and_then(|socket| {
        rustix::net::listen(&socket, MONITOR_BACKLOG)?;
        socket.as_fd().try_clone_to_owned().map(TcpListener::from)
    });
    let listener = listener.with_context(|| format!("cannot listen on {address} for [monitor]"))?;
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    tracing::info!(%address, "listening for health checks and metrics");
    Ok(Some(listener))
}

fn ssh_settings(settings: &Settings) -> Option<SshSettings> {
    let ssh = &settings.ssh;
    (!ssh.listen.is_empty() || settings.calls_with_ssh || settings.netconf_server).then(|| {
        SshSettings {
            listen: ssh.listen.clone(),
            host_keys: ssh.host_keys.clone(),
            auth_attempts_max: ssh.auth_attempts_max,
            auth_timeout: Duration::from_secs(ssh.auth_timeout_s),
            algorithms: settings.transports.ssh_algorithms.clone(),
            device: settings.transports.devices.ssh.clone(),
            storage_keys: settings.storage_keys.clone(),
        }
    })
}

impl std::fmt::Display for Addresses {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.ssh, &self.unix) {
            (Some(ssh), Some(unix)) => write!(f, "SSH on {ssh} and {}", unix.display()),
            (Some(ssh), None) => write!(f, "SSH on {ssh}"),
            (None, Some(unix)) => write!(f, "{}", unix.display()),
            (None, None) => f.write_str("no transport"),
        }
    }
}
