//! Makes a selection with the rights of a user.

use crate::limits::LAST_ANSWER_MS;
use crate::runtime::clock;
use crate::runtime::computations::filter_failed;
use crate::service::ClientSession;
use crate::service::read::own_state::names_locked_nodes;
use quorate_model::base::steps::Steps;
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::RequestError;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::request::operations::Datastore;
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::read::Reading;
use quorate_model::state::view::View;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::Tree;
use quorate_protocols::limits::{PROVIDER_PERIOD_MS_MIN, PUSH_PERIOD_MS_MIN};
use quorate_protocols::push::refusal::bad_period;
use quorate_protocols::push::selection::{DataUpdate, EarlierResult, Selection};
use std::sync::Arc;
use std::time::Duration;

/// A selection that has passed `ClientSession::permit`.
#[derive(Clone)]
pub(crate) struct PermittedSelection {
    pub(super) selection: Arc<Selection>,
    /// True if the data may lack acknowledged changes.
    #[cfg(feature = "gnmi")]
    pub(crate) is_stale: bool,
}

/// The state of providers and of the agent, as it was at the last poll.
#[derive(Clone, Default)]
pub(super) struct PolledState {
    answers: Vec<LastAnswer>,
    /// The state of the agent itself.
    own: DeviceReport,
    pub(super) is_incomplete: bool,
    /// The longest time for which the next poll waits for a provider.
    pub(super) timeout: Option<Duration>,
}

/// The last answer of a provider. It outlasts a short failure, which says nothing about the data.
#[derive(Clone)]
struct LastAnswer {
    path: KeyedPath,
    report: DeviceReport,
    fails_since: Option<Timestamp>,
}

impl PolledState {
    /// Returns all reports, including the last answers of failed providers.
    pub(super) fn reports(&self) -> Vec<DeviceReport> {
        self.answers.iter().map(|answer| &answer.report).chain([&self.own]).cloned().collect()
    }

    /// Returns the reports without the answers of failed providers, if there are such answers.
    fn current_reports(&self) -> Option<Vec<DeviceReport>> {
        if self.answers.iter().all(|answer| answer.fails_since.is_none()) {
            return None;
        }

        let mut current = self.clone();
        current.answers.retain(|answer| answer.fails_since.is_none());
        Some(current.reports())
    }

    /// Returns the answer that stands in for a provider that has failed at `now`.
    fn stand_in(&self, path: &KeyedPath, now: Timestamp) -> Option<LastAnswer> {
        let last = self.answers.iter().find(|answer| answer.path == *path)?;
        let since = last.fails_since.unwrap_or(now);
        if now.ms_since(since) >= LAST_ANSWER_MS {
            return None;
        }

        Some(LastAnswer { fails_since: Some(since), ..last.clone() })
    }
}

impl ClientSession {
    /// Checks that the node can answer reads, and that the user may use the operation with this
    /// module and name.
    pub(crate) async fn permit(
        &self,
        (module, operation): (&'static str, &'static str),
        selection: Arc<Selection>,
    ) -> Result<PermittedSelection, RequestError> {
        let reads_running = selection.read.reads_running(self.schema());
        let consistency = reads_running.then_some(self.service.limits.reads.consistency);
        let read = self.service.view_to_read(consistency).await?;

        self.authorize(&read.view, module, operation).await?;
        Ok(PermittedSelection {
            selection,
            #[cfg(feature = "gnmi")]
            is_stale: read.is_stale,
        })
    }

    /// Returns whether a selection needs the state of a provider.
    pub(crate) fn asks_providers(&self, selection: &Selection) -> bool {
        selection.needs_any(self.schema(), &self.service.device.sources().provided)
    }

    /// Returns the shortest period for a selection. It grows when a provider attaches.
    pub(super) fn shortest_period_ms(&self, selection: &Selection) -> u64 {
        if self.asks_providers(selection) { PROVIDER_PERIOD_MS_MIN } else { PUSH_PERIOD_MS_MIN }
    }

    /// Fails if the period is too short for the selection.
    pub(super) fn check_period(
        &self,
        selection: &Selection,
        period_ms: u64,
    ) -> Result<(), RequestError> {
        let shortest_ms = self.shortest_period_ms(selection);
        if period_ms < shortest_ms {
            let message = format!("the shortest period for these data is {shortest_ms} ms");
            return Err(bad_period(message, shortest_ms));
        }
        Ok(())
    }

    /// Returns the selected data of this moment, as an update from nothing.
    pub(crate) async fn sample(
        &self,
        permitted: &PermittedSelection,
    ) -> Result<DataUpdate, RequestError> {
        self.next_sample(permitted, &mut PolledState::default()).await
    }

    /// Makes the next sample of a series, and leaves the answers of its providers in `polled`.
    pub(super) async fn next_sample(
        &self,
        permitted: &PermittedSelection,
        polled: &mut PolledState,
    ) -> Result<DataUpdate, RequestError> {
        let selection = &permitted.selection;
        let time = clock::event_time();
        *polled = self.poll_state(selection, polled).await;

        // Providers can be slow, so the other data are read after them.
        let view = self.service.agent.view();
        let pushed = self.service.device.pushed();
        let needs =
            |node: &NodeId| !selection.is_own_part && selection.needs_any(self.schema(), &[*node]);
        let replicated = self.service.device.replicated(&view, needs).await;

        let select = |answers: Vec<DeviceReport>| {
            let reports = [&*pushed, &answers, &replicated.reports].concat();
            Box::pin(self.select(selection, &view, reports, None))
        };
        let current = match polled.current_reports() {
            Some(answers) => Some(select(answers).await?),
            None => None,
        };
        let after = select(polled.reports()).await?;

        let is_incomplete = polled.is_incomplete || !replicated.partial.is_empty();
        let reports = [pushed, polled.reports(), replicated.reports].concat();
        let lacks_values = self.lacks_values(selection, &reports).await;
        Ok(DataUpdate {
            time,
            after,
            is_incomplete,
            lacks_values,
            current,
            ..DataUpdate::default()
        })
    }

    /// Returns whether invalid values of these reports are left out of a selection.
    pub(super) async fn lacks_values(
        &self,
        selection: &Selection,
        reports: &[DeviceReport],
    ) -> bool {
        if reports.iter().all(|report| report.marks.is_empty()) {
            return false;
        }

        let rights = self.current_rights().await;
        let is_wanted = |node| selection.consults(self.schema(), rights.as_deref(), node);
        let lacking = |report: &DeviceReport| {
            report.incomplete_nodes(self.schema(), &selection.demand, &is_wanted)
        };
        reports.iter().any(|report| !lacking(report).is_empty())
    }

    /// Returns the state of providers, and that of the agent.
    pub(super) async fn poll_state(
        &self,
        selection: &Selection,
        last: &PolledState,
    ) -> PolledState {
        let mut state = PolledState { timeout: last.timeout, ..PolledState::default() };
        if !selection.read.has_state() {
            return state;
        }

        let service = &self.service;
        let rights = self.current_rights().await;
        let is_wanted = |node: &NodeId| selection.consults(self.schema(), rights.as_deref(), *node);
        let timeout = last.timeout.unwrap_or(Duration::MAX);
        let answers = service.device.provided(&self.user, &selection.demand, is_wanted, timeout);

        for (path, answer) in answers.await {
            if let Some(answer) = answer {
                state.is_incomplete |= answer.loss.is_some_and(|loss| loss.has_unmarked);
                state.answers.push(LastAnswer { path, report: answer.report, fails_since: None });
            } else {
                state.is_incomplete = true;
                state.answers.extend(last.stand_in(&path, clock::now()));
            }
        }

        let filter = selection.read.filter();
        let mut view = service.agent.view();
        if names_locked_nodes(self.schema(), &view, filter) {
            let access = self.authorize_update(&view).await;
            let readable = self.readable(&access, Datastore::Running, view.running.clone()).await;
            view = Arc::new(View { running: readable.unwrap_or_default(), ..View::clone(&view) });
        }
        state.own.root = service.own_state(&view, filter).root;
        let provided = state.answers.iter().map(|answer| &answer.report);
        state.own.marks = service.unapplied_nodes(provided);
        state
    }

    /// Returns the selected data of a view and of the state in `device`, as the user may see them.
    pub(super) async fn select(
        &self,
        selection: &Arc<Selection>,
        view: &View,
        device: Vec<DeviceReport>,
        earlier: Option<EarlierResult>,
    ) -> Result<Tree, RequestError> {
        let access = self.authorize_update(view).await;
        let datastore = selection.read.datastore().unwrap_or(Datastore::Running);
        let stored = view.datastore(datastore).cloned().unwrap_or_default();
        // An earlier result is brought up to date with the whole tree, whose lists it shares.
        let excerpt = |steps: &Steps<'_>| {
            earlier.is_none().then(|| selection.read.excerpt(self.schema(), steps))?
        };
        let shown = self.readable_excerpt(&access, datastore, stored, excerpt).await?;

        // Whichever of the two datastores the read names, it finds only the readable data.
        let view = View { candidate: Some(shown.clone()), running: shown, ..view.clone() };
        let reading = Reading {
            read: selection.read.clone(),
            server: Arc::clone(&self.service.server),
            view: Arc::new(view),
            rights: access.rights().cloned(),
            device,
        };

        let selection = Arc::clone(selection);
        let is_short = reading.is_short();
        let select = move |steps: &Steps<'_>| selection.select(&reading, earlier.as_ref(), steps);
        let result = self.service.computations.filter(&self.user, is_short, select).await;
        result.map_err(filter_failed)?
    }
}
