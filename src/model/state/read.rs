//! Requests that only read. They are answered from a view.

use super::operational::device::{DeviceReport, RequestedConfiguration, joined, overlaid};
use super::operational::invalid_values::withdraw_substitutes;
use super::operational::mounts;
use super::operational::{
    SuppliedState, cluster, ietf_alarms, monitoring, nacm, restconf, streams,
};
use super::server::Server;
use super::view::View;
use crate::base::steps::{Steps, Stopped};
use crate::nacm::configuration::nacm_node;
use crate::nacm::readable::Readable;
use crate::nacm::rights::Rights;
use crate::request::access::{BASE_MODULE, NMDA_MODULE};
use crate::request::error::{ErrorTag, ErrorType, RequestError};
use crate::request::filter::Filter;
use crate::request::filter::demand::Demand;
use crate::request::filter::excerpt::Excerpt;
use crate::request::operations::Datastore;
use crate::yang::origin::Provenance;
use crate::yang::print::LateDefaults;
use crate::yang::print::add_origins;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Container, Tree};
use crate::yang::visibility::Visibility;
use crate::yang::xpath::{EvaluationError, Narrowing, Origins, ReportedTree, RetrievalMode};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An operation that only reads.
#[derive(Debug, Clone, PartialEq)]
pub enum Read {
    /// `<get>` (RFC 6241, 7.7).
    Get { filter: Option<Filter>, mode: RetrievalMode },
    /// `<get-config>` (RFC 6241, 7.1).
    GetConfig { source: Datastore, filter: Option<Filter>, mode: RetrievalMode },
    /// `<get-data>` (RFC 8526, 3.1.1).
    GetData {
        source: DataSource,
        filter: Option<Filter>,
        mode: RetrievalMode,
        narrowing: Narrowing,
    },
    /// `<get-schema>` (RFC 6022, 3.1).
    GetSchema { identifier: String, version: Option<String>, format: SchemaFormat },
}

/// The datastore of `<get-data>`. Intended is the same as running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataSource {
    Configuration(Datastore),
    /// Running with the defaults in use, and the state (RFC 8342, 5.3).
    Operational(Origins),
    /// The data of `<get>`, or without state those of `<get-config>` (RFC 8040, 3.3.1).
    Unified {
        has_state: bool,
    },
}

impl DataSource {
    /// Returns whether there is state in addition to the configuration.
    pub fn has_state(self) -> bool {
        matches!(self, Self::Operational(_) | Self::Unified { has_state: true })
    }
}

impl Read {
    /// Returns the module and the name of the operation.
    pub fn name(&self) -> (&'static str, &'static str) {
        match self {
            Self::Get { .. } => (BASE_MODULE, "get"),
            Self::GetConfig { .. } => (BASE_MODULE, "get-config"),
            Self::GetData { source: DataSource::Unified { has_state }, .. } => {
                (BASE_MODULE, if *has_state { "get" } else { "get-config" })
            }
            Self::GetData { .. } => (NMDA_MODULE, "get-data"),
            Self::GetSchema { .. } => (monitoring::MODULE, "get-schema"),
        }
    }

    /// Returns the datastore that has the configuration for the reply.
    pub fn datastore(&self) -> Option<Datastore> {
        match self {
            Self::GetConfig { source, .. }
            | Self::GetData { source: DataSource::Configuration(source), .. } => Some(*source),
            Self::Get { .. } | Self::GetData { .. } => Some(Datastore::Running),
            Self::GetSchema { .. } => None,
        }
    }

    /// Returns whether the reply also contains state data.
    pub fn has_state(&self) -> bool {
        matches!(self, Self::Get { .. })
            || matches!(self, Self::GetData { source, .. } if source.has_state())
    }

    /// Returns whether the reply has the configuration in use instead of running.
    pub fn is_operational(&self) -> bool {
        matches!(self, Self::GetData { source: DataSource::Operational(_), .. })
    }

    /// Returns whether the reply contains defaults that are not stored.
    pub fn adds_defaults(&self) -> bool {
        let (Self::Get { mode, .. } | Self::GetConfig { mode, .. } | Self::GetData { mode, .. }) =
            self
        else {
            return false;
        };
        matches!(mode, RetrievalMode::ReportAll | RetrievalMode::ReportAllTagged)
    }

    /// Returns whether the read needs data on which the members of the cluster must agree. A node can
    /// always return its candidate, its operational state and its schemas.
    pub fn reads_running(&self, schema: &Schema) -> bool {
        match self.filter().filter(|_| self.has_state()) {
            Some(filter) => {
                schema.top.iter().any(|node| schema.node(*node).config && filter.can_select(*node))
            }
            None => self.datastore().is_some_and(|source| source != Datastore::Candidate),
        }
    }

    /// Returns the part of the datastore that is enough for the read, if that is quickly known.
    pub fn excerpt(&self, schema: &Schema, steps: &Steps<'_>) -> Option<Excerpt> {
        let filter = self.filter().filter(|filter| filter.is_short() && filter.is_plain(schema))?;
        let demand = filter.demand(schema);
        if self.adds_defaults() || self.has_state() {
            return Excerpt::with_defaults(schema, demand, steps).ok();
        }
        Some(Excerpt::new(demand))
    }

    pub fn filter(&self) -> Option<&Filter> {
        match self {
            Self::Get { filter, .. }
            | Self::GetConfig { filter, .. }
            | Self::GetData { filter, .. } => filter.as_ref(),
            Self::GetSchema { .. } => None,
        }
    }
}

/// The requested format of a schema (RFC 6022, 3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemaFormat {
    Yang,
    /// Another format of RFC 6022. This server has no schema in such a format.
    Other,
}

/// The changes that a read of running may miss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Consistency {
    /// Changes that the answering member does not have yet. It must hold a read lease (PROTOCOL
    /// M2).
    Leased,
    /// No change that any member acknowledged before the read arrived.
    Linearizable,
}

/// A read, with the state that answers it.
pub struct Reading {
    pub read: Read,
    pub server: Arc<Server>,
    /// Invariant: its datastores contain only what `rights` permit to read.
    pub view: Arc<View>,
    /// `None` if the user may read everything.
    pub rights: Option<Arc<Rights>>,
    /// The data from applications, including what `rights` hide.
    pub device: Vec<DeviceReport>,
}

/// The data that a read returns.
#[derive(Debug)]
pub enum ReadOutput {
    /// A tree, and the defaults that it still lacks.
    Tree(Tree, LateDefaults),
    /// The reply to `<get-data>`: like `Tree`, with the origins of the data.
    Data(Tree, LateDefaults, Origins, Provenance),
    /// The text of a module or submodule.
    Schema(Arc<str>),
}

/// The answer to a read.
pub type ReadResult = Result<ReadOutput, RequestError>;

impl Reading {
    /// Returns whether the read may run on the thread of the session. A long filter may not,
    /// because even freeing it takes long.
    pub fn is_short(&self) -> bool {
        self.read.filter().is_none_or(Filter::is_short)
    }

    /// Returns the nodes that the read can need.
    pub fn demand(&self) -> Demand {
        self.read.filter().map_or_else(Demand::everything, |it| it.demand(&self.server.schema))
    }

    /// Computes the answer. Any thread may call this. If the steps are too few, the caller can try
    /// again with more. `own_state` builds the agent's own state, if the read needs it.
    ///
    /// # Errors
    /// The filter takes more steps than `steps` grants.
    pub fn answer(
        &self,
        own_state: impl Fn() -> Tree,
        steps: &Steps<'_>,
    ) -> Result<ReadResult, Stopped> {
        match answer(self, &own_state, steps) {
            Ok(body) => Ok(Ok(body)),
            Err(Failure::Refused(error)) => Ok(Err(error)),
            Err(Failure::Stopped(stopped)) => Err(stopped),
        }
    }
}

/// The reason why a read returns no data.
enum Failure {
    Refused(RequestError),
    Stopped(Stopped),
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        Self::Refused(error)
    }
}

fn answer(
    reading: &Reading,
    own_state: &dyn Fn() -> Tree,
    steps: &Steps<'_>,
) -> Result<ReadOutput, Failure> {
    let Reading { read, server, view, rights, device } = reading;
    let mode = match read {
        Read::Get { mode, .. } | Read::GetConfig { mode, .. } | Read::GetData { mode, .. } => *mode,
        Read::GetSchema { identifier, version, format } => {
            let version = version.as_deref();
            return Ok(ReadOutput::Schema(schema_text(
                &server.schema,
                identifier,
                version,
                *format,
            )?));
        }
    };
    let Some(datastore) = read.datastore().and_then(|source| view.datastore(source)) else {
        return Err(RequestError::not_supported(
            "this server does not have the requested datastore",
        )
        .into());
    };
    if !read.has_state() {
        return tree(reading, mode, datastore, Provenance::default(), steps);
    }
    let mut state = own_state();
    if let Some(rights) = rights {
        state = Readable::new(rights, &state, None, steps).map_err(Failure::Stopped)?.tree;
    }
    let all = with_state(datastore, &state, steps).map_err(Failure::Stopped)?;
    let libraries = mounts::libraries(
        server,
        datastore,
        |top| read.filter().is_none_or(|it| it.can_select(top)),
        steps,
    )
    .map_err(Failure::Stopped)?;
    let libraries =
        libraries.into_iter().map(|root| DeviceReport { root, ..DeviceReport::default() });
    let reports: Vec<_> = libraries.chain(device.iter().cloned()).collect();
    let mut reported = joined(Tree::empty(all.seed), &reports, steps).map_err(Failure::Stopped)?;
    ietf_alarms::add_to_count(&server.schema, state.root.as_ref(), &mut reported.root);
    if let Some(rights) = rights {
        reported = Readable::new(rights, &reported, None, steps).map_err(Failure::Stopped)?.tree;
    }
    let wanted = if read.is_operational() {
        RequestedConfiguration::InUse(device)
    } else {
        RequestedConfiguration::Running
    };
    let (mut all, mut provenance) =
        overlaid(&server.schema, &all, reported.root.as_ref(), wanted, steps)
            .map_err(Failure::Stopped)?;
    let joined = (&mut all, &mut provenance);
    withdraw_substitutes(&server.schema, device, read.is_operational(), joined, steps)
        .map_err(Failure::Stopped)?;
    tree(reading, mode, &all, provenance, steps)
}

fn tree(
    Reading { read, server, rights, device, .. }: &Reading,
    mode: RetrievalMode,
    tree: &Tree,
    provenance: Provenance,
    steps: &Steps<'_>,
) -> Result<ReadOutput, Failure> {
    let visibility = rights.as_deref().map(|rights| -> &dyn Visibility { rights });
    // The basic mode omits only the defaults of configuration (RFC 6243, 2.3.1).
    let is_plain_get = mode == RetrievalMode::Explicit && !read.is_operational();
    let provided = provided_defaults(&server.schema, if is_plain_get { device } else { &[] });

    let mut reported = ReportedTree::new(&server.schema, tree, mode, visibility, steps)
        .with_provenance(&provenance);
    if read.has_state() && read.adds_defaults() {
        reported = reported.with_state_defaults();
    } else if !provided.is_empty() {
        reported = reported.with_defaults_of(&provided);
    }
    let mut nmda_origins = None;
    if let Read::GetData { source, narrowing, .. } = read {
        (reported, nmda_origins) = match *source {
            DataSource::Configuration(_) | DataSource::Unified { .. } => {
                (reported.narrowed(*narrowing), Some(Origins::Hidden))
            }
            DataSource::Operational(origins) => {
                (reported.narrowed(*narrowing).operational(origins), Some(origins))
            }
        };
    }
    let selected = match read.filter() {
        Some(filter) => filter.select(&mut reported),
        None => reported.unfiltered(),
    };
    let mut selected = selected.map_err(|error| match error {
        EvaluationError::Stopped(stopped) => Failure::Stopped(stopped),
        EvaluationError::Steps
        | EvaluationError::Nodes
        | EvaluationError::Text
        | EvaluationError::Depth
        | EvaluationError::Pattern(_) => Failure::Refused(RequestError::new(
            ErrorType::Protocol,
            ErrorTag::ResourceDenied,
            error.to_string(),
        )),
    })?;
    if nmda_origins == Some(Origins::Shown) {
        add_origins(&mut selected.root, &provenance);
    }
    let late = { reported }.late;
    Ok(match nmda_origins {
        Some(origins) => ReadOutput::Data(selected, late, origins, provenance),
        None => ReadOutput::Tree(selected, late),
    })
}

/// Returns the state nodes with defaults that these applications provide, and their ancestors.
fn provided_defaults(schema: &Schema, device: &[DeviceReport]) -> BTreeSet<NodeId> {
    let mut pending = BTreeSet::from_iter(device.iter().flat_map(|report| &report.nodes));
    let mut found = BTreeSet::new();
    while let Some(id) = pending.pop_first() {
        let node = schema.node(*id);
        if node.has_defaults {
            pending.extend(&node.children);
        }
        if !node.config && !node.defaults().is_empty() {
            found.extend(schema.ancestors(*id).chain([*id]));
        }
    }
    found
}

/// Returns running together with the operational state (RFC 6241, 7.7). A top-level container can have
/// children of both, and so can the entries of `/subscriptions`.
fn with_state(running: &Tree, state: &Tree, steps: &Steps<'_>) -> Result<Tree, Stopped> {
    let root = Container::union(Some(running.root.clone()), Some(state.root.clone()), steps)?;
    Ok(Tree { root: root.unwrap_or_default(), seed: running.seed })
}

/// Returns the operational state. State that the filter cannot select is left out, because it can take
/// a while to build.
pub fn operational(
    server: &Server,
    view: &View,
    supplied: &SuppliedState,
    filter: Option<&Filter>,
) -> Tree {
    let wanted = |node| filter.is_none_or(|filter| filter.can_select(node));
    let mut tree = Tree::empty(view.running.seed);
    for (node, child) in server.fixed_state.iter().filter(|(node, _)| wanted(*node)) {
        tree.root.set(node, child.to_owned());
    }
    if monitoring::node(&server.schema).is_some_and(wanted) {
        monitoring::add_current(server, view, &mut tree.root);
    }
    if nacm_node(&server.schema).is_some_and(wanted) {
        nacm::add_current(server, &mut tree.root);
    }
    if let Some(origin) = &view.web_origin {
        restconf::add_module_urls(&server.schema, origin, &mut tree.root);
    }
    if restconf::node(server).is_some_and(wanted) {
        let origin = view.web_origin.as_deref();
        restconf::add_current(server, origin, supplied.replay_log, &mut tree.root);
    }
    if let Some(log) = supplied.replay_log
        && streams::node(&server.schema).is_some_and(wanted)
    {
        streams::add_current(server, log, &mut tree.root);
    }
    if ietf_alarms::node(&server.schema).is_some_and(wanted)
        && ietf_alarms::is_served(&server.schema)
    {
        ietf_alarms::add_current(&server.schema, &supplied.alarms, &mut tree.root);
    }
    cluster::add_current(server, &view.cluster, supplied, wanted, &mut tree.root);
    tree
}

/// Returns the text of a module or submodule (RFC 6022, 3.1).
///
/// Without a version, the name must identify exactly one schema. An empty version means a schema
/// without a revision. If there is no such schema, an empty version is treated like a missing one.
fn schema_text(
    schema: &Schema,
    identifier: &str,
    version: Option<&str>,
    format: SchemaFormat,
) -> Result<Arc<str>, RequestError> {
    let named = || {
        monitoring::all_schemas(schema)
            .filter(|one| format == SchemaFormat::Yang && one.name == identifier)
    };
    let exact = version.and_then(|version| named().find(|one| one.revision == version));
    let any = || {
        let mut all = named();
        let first = all.next();
        // One submodule can belong to several revisions of its module.
        let other = first.and_then(|first| all.find(|one| one.revision != first.revision));
        (first, other)
    };
    let found = match (exact, version) {
        (Some(exact), _) => Some(exact),
        (None, None | Some("")) => match any() {
            (_, Some(_)) => return Err(ambiguous(identifier)),
            (first, None) => first,
        },
        (None, Some(_)) => None,
    };
    found.map(|one| one.source.text()).ok_or_else(|| {
        let message = format!("there is no YANG schema {identifier} in this version and format");
        RequestError::new(ErrorType::Application, ErrorTag::InvalidValue, message)
    })
}

fn ambiguous(identifier: &str) -> RequestError {
    let message = format!("{identifier} has several revisions: add a version to the request");
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
        .tagged("data-not-unique")
}
