//! The data that all sessions of a server share.

use super::alarms::tracker::DatedAlarm;
use super::alarms::{NodeAlarm, alarms, rank};
use super::operational::streams::ReplayLog;
use super::operational::{library, monitoring};
use super::request::Datastore;
use super::view::{ApplicationState, ClusterState, Statistics};
use crate::base::time::WallTime;
use crate::management::streams::Streams;
use crate::yang::schema::NodeId;
use crate::yang::schema::Schema;
use crate::yang::tree::Container;
use std::sync::{Arc, OnceLock};

/// The data that all sessions share. Except for the statistics, it changes only with the schema.
pub(crate) struct Server {
    pub(crate) schema: Arc<Schema>,
    pub(crate) features: Features,
    /// The capabilities that the `<hello>` lists.
    pub(crate) capabilities: Vec<String>,
    pub(crate) statistics: Statistics,
    /// Operational state that never changes: the YANG library, and the part of `netconf-state` that
    /// follows from the schema.
    pub(super) fixed_state: Container,
    /// Returns the applications of this node. It is set when the agent has started.
    pub(crate) applications: OnceLock<Box<dyn Fn() -> Vec<ApplicationState> + Send + Sync>>,
    /// Returns the state of the event log. It is set at the same time.
    pub(crate) replay_log: OnceLock<Box<dyn Fn() -> ReplayLog + Send + Sync>>,
    /// Set before the first session, if the settings have streams.
    pub(crate) streams: OnceLock<Streams>,
    /// Adds the state of RFC 8639 and RFC 9196.
    pub(crate) subscriptions: OnceLock<StateSource>,
    /// Returns the alarms about certificates and endpoints.
    pub(crate) transport_alarms: OnceLock<Box<dyn Fn() -> Vec<NodeAlarm> + Send + Sync>>,
    /// Adds to an alarm the time at which its cause began. It is set when the agent has started.
    pub(crate) date_alarm: OnceLock<Box<dyn Fn(NodeAlarm) -> DatedAlarm + Send + Sync>>,
}

/// Adds the wanted top-level nodes of some state to a root.
type StateSource = Box<dyn Fn(&Server, &dyn Fn(NodeId) -> bool, &mut Container) + Send + Sync>;

impl Server {
    /// Returns a server for `schema` that starts at `start_time`. Everything that follows from the
    /// schema is built here, once for all sessions.
    pub(crate) fn new(
        schema: Arc<Schema>,
        features: Features,
        capabilities: Vec<String>,
        start_time: WallTime,
    ) -> Arc<Self> {
        let mut fixed_state = Container::default();
        library::build(&schema, features, None, &mut fixed_state);
        super::operational::mounts::build(&schema, &mut fixed_state);
        monitoring::build_static(&schema, &capabilities, &mut fixed_state);
        let statistics = Statistics::new(start_time);
        let (applications, replay_log, date_alarm) = Default::default();
        Arc::new(Self {
            schema,
            features,
            capabilities,
            statistics,
            fixed_state,
            applications,
            replay_log,
            streams: OnceLock::new(),
            subscriptions: OnceLock::new(),
            transport_alarms: OnceLock::new(),
            date_alarm,
        })
    }

    /// Returns the models that this node offers to its cluster.
    pub(crate) fn offered(&self) -> Option<&Schema> {
        self.schema.offered.get().map(|it| &**it)
    }

    /// Returns the event streams.
    pub(crate) fn streams(&self) -> &Streams {
        self.streams.get_or_init(Streams::default)
    }

    /// Returns the applications of this node.
    pub(crate) fn application_states(&self) -> Vec<ApplicationState> {
        self.applications.get().map(|list| list()).unwrap_or_default()
    }

    /// Returns the alarms whose causes exist in this state, also those that are not raised yet.
    pub(crate) fn alarms(
        &self,
        cluster: &ClusterState,
        applications: &[ApplicationState],
    ) -> Vec<DatedAlarm> {
        let dated = |alarm| match self.date_alarm.get() {
            Some(date) => date(alarm),
            None => DatedAlarm { alarm, since: self.statistics.start_time, age_ms: 0 },
        };
        self.alarms_with(cluster, applications).into_iter().map(dated).collect()
    }

    /// Returns the same alarms without their times.
    pub(crate) fn undated_alarms(&self, cluster: &ClusterState) -> Vec<NodeAlarm> {
        self.alarms_with(cluster, &self.application_states())
    }

    fn alarms_with(
        &self,
        cluster: &ClusterState,
        applications: &[ApplicationState],
    ) -> Vec<NodeAlarm> {
        let mut all = alarms(cluster, applications);
        all.extend(self.transport_alarms.get().into_iter().flat_map(|more| more()));
        all.sort_by_key(|alarm| rank(alarm.id));
        all
    }
}

/// The optional features of the server. All others are always enabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Features {
    /// The capability `:candidate`, and with it `:confirmed-commit`.
    pub(crate) candidate: bool,
    /// The capability `:startup`.
    pub(crate) startup: bool,
    /// True if this node serves RESTCONF.
    pub(crate) restconf: bool,
    /// The capability `:url`.
    pub(crate) url: bool,
    /// The capability `:writable-running`.
    pub(crate) writable_running: bool,
}

impl Features {
    /// Returns the datastores of this server, with the names of their elements.
    pub(crate) fn datastores(self) -> impl Iterator<Item = (Datastore, &'static str)> {
        let all = [
            (true, Datastore::Running, "running"),
            (self.candidate, Datastore::Candidate, "candidate"),
            (self.startup, Datastore::Startup, "startup"),
        ];
        all.into_iter()
            .filter_map(|(enabled, datastore, name)| enabled.then_some((datastore, name)))
    }
}
