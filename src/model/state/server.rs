//! The data that all sessions of a server share.

use super::operational::{library, monitoring};
use super::view::Statistics;
use crate::base::time::WallTime;
use crate::datastore::edit::{DefaultOperation, Edit};
use crate::request::events::streams::Streams;
use crate::request::operations::Datastore;
use crate::yang::schema::Schema;
use crate::yang::tree::Container;
use std::sync::{Arc, OnceLock};

/// The data that all sessions share. Except for the statistics, it changes only with the schema.
pub struct Server {
    pub schema: Arc<Schema>,
    pub features: Features,
    /// The capabilities that the `<hello>` lists.
    pub capabilities: Vec<String>,
    pub statistics: Statistics,
    /// The addresses at which this node listens for HTTPS.
    pub https_addresses: OnceLock<Vec<String>>,
    /// Operational state that never changes: the YANG library, and the part of `netconf-state` that
    /// follows from the schema.
    pub(crate) fixed_state: Container,
    streams: Streams,
}

impl Server {
    /// Returns whether the agent serves RFC 8639. Until a switch of models, the models decide.
    pub fn has_yang_push(&self) -> bool {
        self.features.yang_push != YangPush::Off || self.schema.has_configured_subscriptions()
    }

    /// Returns a server for `schema` that starts at `start_time`. Everything that follows from the
    /// schema is built here, once for all sessions.
    pub fn new(
        schema: Arc<Schema>,
        features: Features,
        capabilities: Vec<String>,
        streams: Streams,
        start_time: WallTime,
    ) -> Arc<Self> {
        let mut fixed_state = Container::default();
        library::build(&schema, features, None, &mut fixed_state);
        super::operational::mounts::build(&schema, &mut fixed_state);
        monitoring::build_static(&schema, &capabilities, &mut fixed_state);
        let statistics = Statistics::new(start_time);
        let https_addresses = OnceLock::new();
        Arc::new(Self {
            schema,
            features,
            capabilities,
            statistics,
            https_addresses,
            fixed_state,
            streams,
        })
    }

    /// Returns the models that this node offers to its cluster.
    pub fn offered(&self) -> Option<&Schema> {
        self.schema.offered.get().map(|it| &**it)
    }

    /// Returns a server for reads of a configuration with other models. It has no state.
    pub fn with_schema(&self, schema: &Arc<Schema>) -> Arc<Self> {
        Arc::new(Self {
            schema: Arc::clone(schema),
            features: self.features,
            capabilities: Vec::new(),
            statistics: Statistics::new(WallTime::default()),
            https_addresses: OnceLock::new(),
            fixed_state: Container::default(),
            streams: Streams(Vec::new()),
        })
    }

    /// Returns the event streams.
    pub fn streams(&self) -> &Streams {
        &self.streams
    }
}

/// The optional features of the server. All others are always enabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Features {
    /// The capability `:candidate`, and with it `:confirmed-commit`.
    pub candidate: bool,
    /// The capability `:startup`.
    pub startup: bool,
    /// True if this node serves RESTCONF.
    pub restconf: bool,
    /// The capability `:url`.
    pub url: bool,
    /// The capability `:writable-running`.
    pub writable_running: bool,
    pub dialect: Dialect,
    pub yang_push: YangPush,
}

/// The subscriptions of RFC 8639 that the agent has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum YangPush {
    #[default]
    Dynamic,
    /// Dynamic ones, configured ones, and named filters.
    Configured,
    /// Like `Configured`, with the notification envelope and `module-version`.
    Enveloped,
    /// None. If the models of the device have RFC 8639, an application can serve it.
    Off,
}

/// The server whose habits the clients expect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Dialect {
    #[default]
    Standard,
    /// A reply has the prefix of its request, and the default operation `replace` keeps the
    /// top-level nodes that an edit lacks.
    Netopeer2,
    /// The deletion of a leaf-list without a value deletes all its entries.
    Confd,
}

impl Dialect {
    /// Returns what the content of `<edit-config>` or `<edit-data>` means.
    pub fn meaning_of(self, mut edit: Edit) -> Edit {
        // Each node has its effective operation already.
        if self == Self::Netopeer2 && edit.default_operation == DefaultOperation::Replace {
            edit.default_operation = DefaultOperation::Merge;
        }
        edit
    }
}

impl Features {
    /// Returns the datastores of this server, with the names of their elements.
    pub fn datastores(self) -> impl Iterator<Item = (Datastore, &'static str)> {
        let all = [
            (true, Datastore::Running, "running"),
            (self.candidate, Datastore::Candidate, "candidate"),
            (self.startup, Datastore::Startup, "startup"),
        ];
        all.into_iter()
            .filter_map(|(enabled, datastore, name)| enabled.then_some((datastore, name)))
    }
}
