//! Everything that a client can do, whatever protocol it speaks.
//!
//! A front end decodes a message, calls its [`ClientSession`], and encodes the result. Only this
//! module reaches the agent and the datastores, so a front end cannot leave out access control.

mod alarms;
pub(crate) mod applications;
pub(crate) mod audit;
pub(crate) mod auth;
pub(crate) mod authorization;
pub(crate) mod events;
mod exports;
mod operations;
pub(crate) mod passwords;
mod process_metrics;
pub(crate) mod product;
pub(crate) mod publisher;
pub(crate) mod read;
pub(crate) mod relay;
pub(crate) mod relay_progress;
mod retention;
mod session;
mod status;
pub(crate) mod support;
pub(crate) mod write;

pub(crate) use self::session::ClientSession;

use self::alarms::AlarmState;
use self::applications::call_home::HomeTargets;
use self::applications::members::MemberOutcomes;
use self::auth::accounts::Accounts;
use self::auth::system_users::SystemUsers;
use self::authorization::access::SharedAccess;
use self::events::EventStream;
use self::product::Product;
use self::publisher::Publisher;
use self::retention::Retention;
use self::write::rejoin::RejoinParts;
use self::write::startup::Startup;
use crate::app_host::Device;
use crate::app_host::delivery::background;
use crate::app_host::delivery::history::RunningHistory;
use crate::app_host::delivery::registry::Registry;
use crate::app_protocol::call_home::HomeTransport;
use crate::credentials::private_keys::KeyLeafs;
use crate::limits::WRITE_STALL_TIMEOUT_S;
use crate::runtime::computations::{Computations, ThreadHandles};
use crate::runtime::files::plain_files::PlainFiles;
use crate::runtime::handle::{AgentHandle, report_hangs};
use crate::runtime::member_clocks::MemberClocks;
use crate::runtime::memory::read_copies::ReadCopies;
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::network::vip_connections::VipConnections;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::boxed;
use ipnet::IpNet;
use quorate_model::base::cluster::web_logins::SignOutTable;
use quorate_model::request::passwords::PasswordLeafs;
use quorate_model::state::alarms::transports::{TransportSource, TransportState};
use quorate_model::state::metrics::WebRequests;
use quorate_model::state::read::Consistency;
use quorate_model::state::server::Server;
use quorate_model::yang::tree::Tree;
use ring::hmac;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

/// The times that sessions wait for their clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionLimits {
    /// From the start of the session until the hello of the client.
    pub(crate) hello_timeout: Duration,
    /// From a reply until the next input of the client. `None` means no limit.
    pub(crate) idle_timeout: Option<Duration>,
    /// The time that a write can take without any progress.
    pub(crate) write_stall_timeout: Duration,
    pub(crate) reads: ReadPolicy,
}

/// The behavior of reads on a node that may be behind the cluster (PROTOCOL M2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReadPolicy {
    /// The time that a read waits for a read lease or a confirmed read index.
    pub(crate) wait: Duration,
    pub(crate) without_lease: MinorityReads,
    /// True if users of the datastore get nothing until this card has led or followed since its start.
    pub(crate) doubts_stored_users: bool,
    /// The default for clients that do not state how new the data must be.
    pub(crate) consistency: Consistency,
}

/// The behavior of a node without contact to the majority when a client reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MinorityReads {
    Deny,
    /// The node answers with its own data, which may be old.
    Allow,
}

impl SessionLimits {
    /// Returns the limits of the configuration, in seconds. An idle timeout of 0 means no limit.
    pub(crate) fn new(hello_timeout_s: u64, idle_timeout_s: u64, reads: ReadPolicy) -> Self {
        Self {
            reads,
            hello_timeout: Duration::from_secs(hello_timeout_s),
            idle_timeout: (idle_timeout_s > 0).then(|| Duration::from_secs(idle_timeout_s)),
            write_stall_timeout: Duration::from_secs(WRITE_STALL_TIMEOUT_S),
        }
    }
}

/// Information about the files of the node that operators can read.
#[derive(Default)]
pub(crate) struct NodeFiles {
    pub(crate) data_dir: PathBuf,
    /// The settings at the start, without secrets.
    pub(crate) settings: String,
}

/// The running parts of a node from which the service is built.
pub(crate) struct NodeParts {
    pub(crate) agent: AgentHandle,
    pub(crate) server: Arc<Server>,
    /// The threads for long computations.
    pub(crate) threads: ThreadHandles,
    pub(crate) shutdown: Shutdown,
    /// All its connections share one limit for the memory of received data.
    pub(crate) admission: AdmissionControl,
    /// The users of the file. The service adds those of running.
    pub(crate) accounts: Arc<Accounts>,
    pub(crate) applications: Registry,
    pub(crate) events: EventStream,
    pub(crate) clocks: Arc<MemberClocks>,
    /// `None` without seeds.
    pub(crate) rejoin: Option<RejoinParts>,
}

/// The settings of the service.
pub(crate) struct ServiceSettings {
    pub(crate) limits: SessionLimits,
    pub(crate) filter_budget: Duration,
    /// The leafs whose keys and certificates are checked, and whose keys are sealed.
    pub(crate) key_leafs: KeyLeafs,
    pub(crate) startup: Startup,
    pub(crate) url_files: Option<PlainFiles>,
    pub(crate) node_files: NodeFiles,
    /// The networks in which proxies may name the address of their client.
    pub(crate) trusted_proxies: Vec<IpNet>,
    /// The transports with which applications may call home.
    pub(crate) home_transports: Vec<HomeTransport>,
    pub(crate) product: Product,
}

/// The parts of a node that all sessions share.
#[derive(Clone)]
pub(crate) struct SessionService {
    agent: AgentHandle,
    server: Arc<Server>,
    limits: SessionLimits,
    computations: Computations,
    read_copies: Arc<ReadCopies>,
    retention: Arc<Retention>,
    shutdown: Shutdown,
    admission: AdmissionControl,
    passwords: Arc<PasswordLeafs>,
    key_leafs: Arc<KeyLeafs>,
    accounts: Arc<Accounts>,
    startup: Startup,
    /// The directory for `<url>`.
    files: Option<Arc<PlainFiles>>,
    alarms: Arc<AlarmState>,
    access: Arc<SharedAccess>,
    /// The sign-outs through this member. They hold here even if they could not be replicated.
    own_sign_outs: Arc<Mutex<SignOutTable>>,
    applications: Registry,
    member_outcomes: Arc<MemberOutcomes>,
    device: Device,
    publisher: Arc<Publisher>,
    events: EventStream,
    subscribers: events::subscribers::Subscribers,
    home_targets: Arc<HomeTargets>,
    node_files: Arc<NodeFiles>,
    rejoin: Option<Arc<RejoinParts>>,
    trusted_proxies: Arc<[IpNet]>,
    product: Arc<Product>,
    pub(crate) web_requests: Arc<WebRequests>,
    /// The connections of clients, by the address at which they have arrived.
    pub(crate) addresses: VipConnections,
}

impl SessionService {
    /// Creates the service. After the shutdown signal, each session answers the requests that it
    /// has received, and ends.
    pub(crate) fn new(parts: NodeParts, settings: ServiceSettings) -> Self {
        let NodeParts { agent, server, accounts, events, .. } = parts;
        let computations = Computations::new(parts.threads, settings.filter_budget);
        let device = Device::new(Arc::clone(&server.schema), computations.clone(), agent.clone());
        device.await_providers(&parts.applications.providers());

        accounts.include(SystemUsers::new(&server.schema, agent.clone(), accounts.policy()));
        events.announce(&server.capabilities);

        Self {
            limits: settings.limits,
            key_leafs: Arc::new(settings.key_leafs),
            startup: settings.startup,
            files: settings.url_files.map(Arc::new),
            node_files: Arc::new(settings.node_files),
            trusted_proxies: settings.trusted_proxies.into(),
            product: Arc::new(settings.product),
            home_targets: Arc::new(HomeTargets::new(settings.home_transports)),
            rejoin: parts.rejoin.map(Arc::new),
            shutdown: parts.shutdown,
            admission: parts.admission,
            applications: parts.applications,
            alarms: Arc::new(AlarmState::new(parts.clocks)),
            passwords: Arc::new(PasswordLeafs::new(&server.schema)),
            publisher: Publisher::new(device.clone()),
            subscribers: events::subscribers::Subscribers::default(),
            read_copies: ReadCopies::new(),
            retention: Arc::default(),
            access: Arc::default(),
            member_outcomes: Arc::default(),
            own_sign_outs: Arc::default(),
            web_requests: Arc::default(),
            addresses: VipConnections::default(),
            agent,
            server,
            accounts,
            events,
            computations,
            device,
        }
    }

    /// Returns the revisions of running, for the hooks.
    pub(crate) fn running_history(&self) -> RunningHistory {
        RunningHistory {
            agent: self.agent.clone(),
            schema: Arc::clone(&self.server.schema),
            computations: self.computations.clone(),
        }
    }

    /// Returns the threads for long computations.
    pub(crate) fn computations(&self) -> &Computations {
        &self.computations
    }

    /// Returns whether a proxy at this address may name the address of its client.
    pub(crate) fn is_trusted_proxy(&self, address: IpAddr) -> bool {
        self.trusted_proxies.iter().any(|network| network.contains(&address.to_canonical()))
    }

    /// Returns the name, the logo and the commands that users see.
    pub(crate) fn product(&self) -> &Product {
        &self.product
    }

    /// Returns the managers that applications want this node to call.
    pub(crate) fn home_targets(&self) -> &HomeTargets {
        &self.home_targets
    }

    /// Returns a key for one purpose. All members derive the same key from the seed of the trees,
    /// which clients cannot read.
    pub(crate) fn secret(&self, purpose: &str) -> hmac::Key {
        let seed = self.agent.view().running.seed.0.to_le_bytes();
        hmac::Key::new(hmac::HMAC_SHA256, &[&seed, purpose.as_bytes()].concat())
    }

    /// Returns the milliseconds that the clock of this node lacks, if most members contradict it.
    pub(crate) fn clock_correction_ms(&self) -> i64 {
        self.alarms.clock_offsets().majority_offset().unwrap_or(0)
    }

    /// Sets the state from which the alarms about certificates and endpoints follow.
    pub(crate) fn report_transport(&self, source: TransportSource, state: TransportState) {
        self.alarms.set_transport(source, state);
    }

    /// Returns running, so that a parser can share its memory. No access rules are applied to it.
    pub(crate) fn running_to_share(&self) -> Tree {
        self.agent.view().running.clone()
    }

    /// Returns running as this node uses it, as soon as `is_wanted` says so, or after `within`.
    pub(crate) async fn running_when(
        &self,
        within: Duration,
        is_wanted: impl Fn(&Tree) -> bool,
    ) -> Tree {
        let wanted = self
            .agent
            .wait_for_view(within, |view| is_wanted(&view.running).then(|| view.running.clone()));
        match wanted.await {
            Some(running) => running,
            None => self.agent.view().running.clone(),
        }
    }

    /// Starts the background tasks, which run until the shutdown signal.
    pub(crate) fn spawn_chores(&self, runtime: &Runtime) -> Vec<JoinHandle<()>> {
        vec![
            runtime.spawn(boxed(publisher::run(self.clone()))),
            runtime.spawn(boxed(retention::run(self.clone()))),
            runtime.spawn(boxed(report_hangs(self.agent.clone(), self.shutdown()))),
            runtime.spawn(boxed(alarms::report_alarms(self.clone(), self.shutdown()))),
            runtime.spawn(boxed(background::run(
                self.applications.clone(),
                self.running_history(),
                self.shutdown(),
            ))),
            runtime.spawn(boxed(self.events.clone().keep_durable(self.shutdown()))),
            runtime.spawn(boxed(self.clone().clean_up_access())),
            runtime.spawn(boxed(self.clone().keep_cookie_key())),
            runtime.spawn(boxed(self.clone().watch_revoked_keys())),
        ]
    }

    /// Returns the models, capabilities and statistics of this node.
    pub(crate) fn server(&self) -> &Arc<Server> {
        &self.server
    }

    /// Returns the times that sessions wait for their clients.
    pub(crate) fn limits(&self) -> SessionLimits {
        self.limits
    }

    /// Returns the signal after which sessions accept no more requests.
    pub(crate) fn shutdown(&self) -> Shutdown {
        self.shutdown.clone()
    }

    /// Returns the applications that take part in transactions.
    pub(crate) fn applications(&self) -> &Registry {
        &self.applications
    }

    /// Returns the table in which applications offer state and operations.
    pub(crate) fn device(&self) -> &Device {
        &self.device
    }
}
