//! The data that a subscriber asks for.

use super::patch::Churn;
use super::touched::{DefaultConditions, Pruning, Touched};
use crate::base::steps::{Steps, Stopped};
use crate::base::time::EventTime;
use crate::management::error::RequestError;
use crate::management::filter::Filter;
use crate::management::filter::demand::{Demand, is_inside};
use crate::management::operational::device::DeviceReport;
use crate::management::read::{DataSource, Read, ReadOutput, Reading};
use crate::management::view::View;
use crate::nacm::rights::Rights;
use crate::yang::schema::{NodeId, SUBSCRIPTIONS, Schema};
use crate::yang::tree::{Container, Tree};
use std::sync::Arc;

/// The modules whose state the agent computes for each read.
const OWN_STATE: [&str; 9] = [
    "ietf-netconf-acm",
    "ietf-netconf-monitoring",
    "ietf-restconf-monitoring",
    "ietf-system-capabilities",
    "ietf-yang-library",
    "ietf-yang-schema-mount",
    "nc-notifications",
    "quorate-cluster",
    SUBSCRIPTIONS,
];

/// A read that is repeated.
pub(crate) struct Selection {
    /// Selections with the same name are equal.
    pub(crate) name: String,
    pub(crate) read: Read,
    pub(crate) demand: Demand,
    is_plain: bool,
}

/// The selected data before and after some changes.
#[derive(Clone, Default)]
pub(crate) struct DataUpdate {
    pub(crate) time: EventTime,
    pub(crate) before: Tree,
    pub(crate) after: Tree,
    /// True if the data of a provider are missing.
    pub(crate) is_incomplete: bool,
    /// The part of `after` that is current, if that has the last answer of a provider that has failed since.
    pub(crate) current: Option<Tree>,
    pub(crate) churn: Churn,
}

/// The nodes for which there are sources of state.
#[derive(Default)]
pub(crate) struct StateSources {
    pub(crate) provided: Vec<NodeId>,
    pub(crate) pushed: Vec<NodeId>,
}

/// The last result of a selection, and the changes since.
pub(crate) struct EarlierResult {
    pub(crate) tree: Tree,
    pub(crate) touched: Touched,
    pub(crate) conditions: Arc<DefaultConditions>,
}

impl StateSources {
    /// Returns the nodes with state that nobody announces when it changes.
    pub(crate) fn sampled(&self, schema: &Schema) -> Vec<NodeId> {
        let own = schema.top.iter().filter(|it| OWN_STATE.contains(&&*schema.module_of(**it).name));
        own.chain(&self.provided).copied().collect()
    }
}

impl Selection {
    /// Returns the selection of a filter. Equal filters have equal texts.
    pub(crate) fn new(
        schema: &Schema,
        source: DataSource,
        filter: Option<Filter>,
        text: &str,
    ) -> Self {
        Self {
            name: format!("{source:?} {text}"),
            demand: filter.as_ref().map_or_else(Demand::everything, |it| it.demand(schema)),
            is_plain: filter.as_ref().is_none_or(|it| it.is_plain(schema)),
            read: Read::GetData {
                source,
                filter,
                mode: Default::default(),
                narrowing: Default::default(),
            },
        }
    }

    /// Returns whether it can have state from a source at one of these nodes.
    pub(crate) fn needs_any(&self, schema: &Schema, nodes: &[NodeId]) -> bool {
        self.read.has_state() && nodes.iter().any(|it| self.demand.needs(schema, *it))
    }

    /// Returns whether a read with these rights consults a source at `node`.
    pub(crate) fn consults(&self, schema: &Schema, rights: Option<&Rights>, node: NodeId) -> bool {
        self.needs_any(schema, &[node])
            && rights.is_none_or(|it| it.may_read_all_of(node) != Some(false))
    }

    /// Returns whether it selects only state whose changes nobody announces.
    pub(crate) fn is_only_sampled(&self, schema: &Schema, sources: &StateSources) -> bool {
        let sampled = sources.sampled(schema);
        let is_sampled = |node: NodeId| {
            !schema.node(node).config
                && sampled
                    .iter()
                    .any(|it| is_inside(schema, node, *it) || is_inside(schema, *it, node))
        };
        let mut selected = self
            .demand
            .selected
            .iter()
            .filter(|it| !it.is_some_and(|it| schema.node(it).is_key()))
            .peekable();
        self.read.has_state()
            && !self.needs_any(schema, &sources.pushed)
            && selected.peek().is_some()
            && selected.all(|it| it.is_some_and(is_sampled))
    }

    /// Returns the selected data of `reading`, in which the agent's own state is a report. With an earlier result,
    /// the time depends on the changes, and not on the length of lists.
    pub(crate) fn select(
        &self,
        reading: &Reading,
        earlier: Option<&EarlierResult>,
        steps: &Steps<'_>,
    ) -> Result<Result<Tree, RequestError>, Stopped> {
        let (schema, seed) = (&*reading.server.schema, reading.view.running.seed);
        if let Some(EarlierResult { tree, touched, conditions }) = earlier.filter(|_| self.is_plain)
        {
            let pruning = Pruning { schema, seed, demand: &self.demand, conditions };
            let part = self.select_in(reading, |data| pruning.prune(touched, data), steps)?;
            if let Some(root) =
                part.ok().and_then(|part| pruning.graft(touched, &tree.root, &part.root))
            {
                return Ok(Ok(Tree { root, seed }));
            }
        }
        self.select_in(reading, Container::clone, steps)
    }

    fn select_in(
        &self,
        whole: &Reading,
        part: impl Fn(&Container) -> Container,
        steps: &Steps<'_>,
    ) -> Result<Result<Tree, RequestError>, Stopped> {
        let Reading { read, server, view, rights, device } = whole;
        let seed = view.running.seed;
        let narrowed = |it: &DeviceReport| DeviceReport {
            root: part(&self.demand.narrow(&server.schema, seed, &it.root)),
            ..it.clone()
        };
        // A hidden source must not add the entries above its state.
        let is_consulted = |report: &&DeviceReport| {
            let consults = |node: &NodeId| self.consults(&server.schema, rights.as_deref(), *node);
            report.nodes.is_empty() || report.nodes.iter().any(consults)
        };
        let reading = Reading {
            read: read.clone(),
            server: Arc::clone(server),
            view: Arc::new(View {
                running: Tree { root: part(&view.running.root), seed },
                ..View::clone(view)
            }),
            rights: rights.clone(),
            device: device.iter().filter(is_consulted).map(narrowed).collect(),
        };
        match reading.answer_with(|| Tree::empty(seed), steps)? {
            Ok(ReadOutput::Tree(tree, late) | ReadOutput::Data(tree, late, ..)) => {
                late.filled(tree, steps).map(Ok)
            }
            Ok(ReadOutput::Schema(_)) => unreachable!("a selection reads data"),
            Err(error) => Ok(Err(error)),
        }
    }
}
