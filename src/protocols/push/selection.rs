//! The data that a subscriber asks for.

use super::patch::Churn;
use super::touched::{DefaultConditions, GraftSides, Pruning, Touched, UnknownPosition};
use crate::limits::QUICK_SELECTION_STEPS;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::EventTime;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::demand::{Demand, is_inside};
use quorate_model::request::operations::ViewScope;
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::read::{DataSource, Read, ReadOutput, Reading};
use quorate_model::state::view::View;
use quorate_model::yang::schema::{NodeId, SUBSCRIPTIONS, Schema};
use quorate_model::yang::tree::{Container, ContainerRef, Tree};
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
#[derive(Clone)]
pub struct Selection {
    /// Selections with the same name are equal.
    pub name: String,
    pub read: Read,
    pub demand: Demand,
    /// True if the selection can be repeated on the changed parts of the data alone.
    is_plain: bool,
    /// True if the result lacks the data that all members have: replicated state, and shared configuration.
    pub is_own_part: bool,
}

/// The selected data before and after some changes.
#[derive(Clone, Default)]
pub struct DataUpdate {
    pub time: EventTime,
    pub before: Tree,
    pub after: Tree,
    /// True if the data of a provider are missing.
    pub is_incomplete: bool,
    /// True if invalid values of the device are left out of `after`.
    pub lacks_values: bool,
    /// `after` without the last answers of failed providers, if it has such answers.
    pub current: Option<Tree>,
    pub churn: Churn,
}

/// The nodes for which there are sources of state.
#[derive(Default)]
pub struct StateSources {
    /// The agent polls a provider for these nodes.
    pub provided: Vec<NodeId>,
    /// Applications push the changes of these nodes.
    pub pushed: Vec<NodeId>,
}

/// The last result of a selection, and the changes since.
pub struct EarlierResult {
    pub tree: Tree,
    pub touched: Touched,
    pub conditions: Arc<DefaultConditions>,
    /// True after so many grafts that `tree` should share its lists with running again.
    pub has_drifted: bool,
}

impl StateSources {
    /// Returns the nodes with polled state: those of the agent itself, and those of providers.
    pub fn polled(&self, schema: &Schema) -> Vec<NodeId> {
        let is_own = |node: &NodeId| OWN_STATE.contains(&&*schema.module_of(*node).name);
        let own = schema.top.iter().copied().filter(is_own);
        own.chain(self.provided.iter().copied()).collect()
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
            demand: filter.as_ref().map_or_else(Demand::everything, |filter| filter.demand(schema)),
            is_plain: filter.as_ref().is_none_or(|filter| filter.is_plain(schema)),
            is_own_part: false,
            read: Read::GetData {
                source,
                filter,
                mode: Default::default(),
                narrowing: Default::default(),
            },
        }
    }

    /// Returns the selection of the same data, as far as they belong to one member.
    pub(super) fn own_part(&self) -> Self {
        Self { name: format!("own {}", self.name), is_own_part: true, ..self.clone() }
    }

    /// Returns whether the result can contain state from a source at one of these nodes.
    pub fn needs_any(&self, schema: &Schema, nodes: &[NodeId]) -> bool {
        self.read.has_state() && nodes.iter().any(|node| self.demand.needs(schema, *node))
    }

    /// Returns whether a read with these rights consults a source at `node`.
    pub fn consults(&self, schema: &Schema, rights: Option<&Rights>, node: NodeId) -> bool {
        self.needs_any(schema, &[node])
            && rights.is_none_or(|rights| rights.may_read_all_of(node) != Some(false))
    }

    /// Returns whether all selected data are polled state, whose changes the agent cannot notice.
    pub fn is_only_polled(&self, schema: &Schema, sources: &StateSources) -> bool {
        if !self.read.has_state() || self.needs_any(schema, &sources.pushed) {
            return false;
        }

        let polled = sources.polled(schema);
        let is_polled = |node: NodeId| {
            let overlaps = |source: &NodeId| {
                is_inside(schema, node, *source) || is_inside(schema, *source, node)
            };
            !schema.node(node).config && polled.iter().any(overlaps)
        };

        // Keys do not count: a filter names them only to reach the state in their entries.
        let is_key = |node: NodeId| schema.node(node).is_key();
        let mut selected =
            self.demand.selected.iter().filter(|node| !node.is_some_and(is_key)).peekable();
        selected.peek().is_some() && selected.all(|node| node.is_some_and(is_polled))
    }

    /// Returns the selected data of `reading`, which must have the agent's own state as a report.
    ///
    /// With an earlier result, the time depends on the changes, and not on the length of lists.
    pub fn select(
        &self,
        reading: &Reading,
        earlier: Option<&EarlierResult>,
        steps: &Steps<'_>,
    ) -> Result<Result<Tree, RequestError>, Stopped> {
        // A filter that selects whole lists is quick, and its result needs no memory of its own.
        if earlier.is_some_and(|earlier| earlier.has_drifted)
            && let Ok(result) =
                self.select_in(reading, |root| root.to_owned(), &Steps::only(QUICK_SELECTION_STEPS))
        {
            return Ok(result);
        }

        if self.is_plain
            && let Some(earlier) = earlier
            && let Some(tree) = self.select_changes(reading, earlier, steps)?
        {
            return Ok(Ok(tree));
        }

        self.select_in(reading, |root| root.to_owned(), steps)
    }

    /// Brings an earlier result up to date. Returns `None` if everything must be selected again.
    fn select_changes(
        &self,
        reading: &Reading,
        earlier: &EarlierResult,
        steps: &Steps<'_>,
    ) -> Result<Option<Tree>, Stopped> {
        let EarlierResult { tree, touched, conditions, .. } = earlier;
        let schema = &*reading.server.schema;
        let seed = reading.view.running.seed;
        let pruning = Pruning { schema, seed, demand: &self.demand, conditions };

        let Ok(part) = self.select_in(reading, |data| pruning.prune(touched, data), steps)? else {
            return Ok(None);
        };
        let source = reading.view.running.root.as_ref();
        let sides = GraftSides {
            old: Some(tree.root.as_ref()),
            part: Some(part.root.as_ref()),
            source: Some(source),
        };
        match pruning.graft(touched, sides) {
            Ok(grafted) => {
                let root = pruning.share(touched, grafted.as_ref(), source);
                Ok(Some(Tree { root, seed }))
            }
            Err(UnknownPosition) => Ok(None),
        }
    }

    /// Selects in the data that `part_of` leaves of running and of each report.
    fn select_in(
        &self,
        whole: &Reading,
        part_of: impl Fn(ContainerRef<'_>) -> Container,
        steps: &Steps<'_>,
    ) -> Result<Result<Tree, RequestError>, Stopped> {
        let Reading { read, server, view, rights, device } = whole;
        let seed = view.running.seed;
        let running = Tree { root: part_of(view.running.root.as_ref()), seed };

        let consults = |node: &NodeId| self.consults(&server.schema, rights.as_deref(), *node);
        let mut reports = Vec::new();
        for report in device {
            // A hidden source must not add the entries above its state.
            if report.nodes.is_empty() || report.nodes.iter().any(consults) {
                let report = report.narrowed(&server.schema, seed, &self.demand);
                reports.push(DeviceReport { root: part_of(report.root.as_ref()), ..report });
            }
        }

        let reading = Reading {
            read: read.clone(),
            server: Arc::clone(server),
            view: Arc::new(View { running, ..View::clone(view) }),
            rights: rights.clone(),
            device: reports,
        };
        if self.is_own_part { own_data(reading, steps) } else { answer(&reading, steps) }
    }
}

fn answer(reading: &Reading, steps: &Steps<'_>) -> Result<Result<Tree, RequestError>, Stopped> {
    match reading.answer(|| Tree::empty(reading.view.running.seed), steps)? {
        Ok(ReadOutput::Tree(tree, late) | ReadOutput::Data(tree, late, ..)) => {
            late.filled(tree, steps).map(Ok)
        }
        Ok(ReadOutput::Schema(_)) => unreachable!("a selection reads data"),
        Err(error) => Ok(Err(error)),
    }
}

/// Returns the state and the node-local configuration of a result. The filter still sees all data.
fn own_data(
    mut reading: Reading,
    steps: &Steps<'_>,
) -> Result<Result<Tree, RequestError>, Stopped> {
    let mut own = Tree::empty(reading.view.running.seed);
    if reading.view.members.is_some() {
        let local = ViewScope { member: None, is_local: true };
        let part_of = |running| View { running, ..View::clone(&reading.view) }.running_in(&local);
        match answer(&reading, steps)?.and_then(part_of) {
            Ok(part) => own = part,
            Err(error) => return Ok(Err(error)),
        }
    }
    if !reading.read.has_state() {
        return Ok(Ok(own));
    }

    if let Read::GetData { narrowing, .. } = &mut reading.read {
        narrowing.config = Some(false);
    }
    let state = match answer(&reading, steps)? {
        Ok(state) => state,
        Err(error) => return Ok(Err(error)),
    };

    let root = Container::union(Some(state.root), Some(own.root), steps)?.unwrap_or_default();
    Ok(Ok(Tree { root, seed: own.seed }))
}
