//! Makes a selection with the rights of a user.

use crate::base::limits::{LAST_ANSWER_MS, PUSH_PERIOD_MS_MIN};
use crate::base::steps::Steps;
use crate::base::time::Timestamp;
use crate::management::error::RequestError;
use crate::management::keyed_path::KeyedPath;
use crate::management::operational::device::DeviceReport;
use crate::management::read::{Reading, operational};
use crate::management::request::Datastore;
use crate::management::view::View;
use crate::push::refusal::bad_period;
use crate::push::selection::{DataUpdate, EarlierResult, Selection};
use crate::runtime::clock;
use crate::service::ClientSession;
use crate::service::computations::filter_failed;
use crate::yang::schema::NodeId;
use crate::yang::tree::Tree;
use std::sync::Arc;
use std::time::Duration;

/// The right to make a selection.
#[derive(Clone)]
pub(crate) struct PermittedSelection(pub(super) Arc<Selection>);

/// The state that nobody announces, as it was at the last question.
#[derive(Clone, Default)]
pub(super) struct AskedState {
    answers: Vec<LastAnswer>,
    own: DeviceReport,
    pub(super) is_incomplete: bool,
    /// The time for which the next question waits for a provider, if that is less than its deadline.
    pub(super) patience: Option<Duration>,
}

/// The last answer of a provider. It outlasts a short failure, which says nothing about the data.
#[derive(Clone)]
struct LastAnswer {
    path: KeyedPath,
    report: DeviceReport,
    fails_since: Option<Timestamp>,
}

impl AskedState {
    /// Returns all that is known.
    pub(super) fn reports(&self) -> Vec<DeviceReport> {
        self.answers.iter().map(|it| &it.report).chain([&self.own]).cloned().collect()
    }

    /// Returns the same without the answers of failed providers, if it has any.
    fn current_reports(&self) -> Option<Vec<DeviceReport>> {
        let mut current = self.clone();
        current.answers.retain(|it| it.fails_since.is_none());
        (current.answers.len() < self.answers.len()).then(|| current.reports())
    }

    /// Returns the answer that stands in for a provider that has failed at `now`.
    fn stand_in(&self, path: &KeyedPath, now: Timestamp) -> Option<LastAnswer> {
        let last = self.answers.iter().find(|it| it.path == *path)?;
        let since = last.fails_since.unwrap_or(now);
        (now.ms_since(since) < LAST_ANSWER_MS)
            .then(|| LastAnswer { fails_since: Some(since), ..last.clone() })
    }
}

impl ClientSession {
    /// Checks that the user may use the operation with this module and name, and that the node can answer reads.
    pub(crate) async fn permit(
        &self,
        (module, operation): (&'static str, &'static str),
        selection: Arc<Selection>,
    ) -> Result<PermittedSelection, RequestError> {
        let consistency = selection
            .read
            .reads_running(self.schema())
            .then_some(self.service.limits.reads.consistency);
        self.authorize(&*self.service.newest(consistency).await?, module, operation).await?;
        Ok(PermittedSelection(selection))
    }

    /// Returns the shortest period for a selection. It grows when a provider attaches.
    pub(super) fn shortest_period_ms(&self, selection: &Selection) -> u64 {
        let has_providers =
            selection.needs_any(self.schema(), &self.service.device.sources().provided);
        if has_providers { PUSH_PERIOD_MS_MIN[1] } else { PUSH_PERIOD_MS_MIN[0] }
    }

    pub(super) fn check_period(
        &self,
        selection: &Selection,
        period_ms: u64,
    ) -> Result<(), RequestError> {
        let least = self.shortest_period_ms(selection);
        if period_ms < least {
            return Err(bad_period(
                format!("the shortest period for these data is {least} ms"),
                least,
            ));
        }
        Ok(())
    }

    /// Returns the selected data of this moment, as an update from nothing.
    pub(crate) async fn sample(
        &self,
        selection: &PermittedSelection,
    ) -> Result<DataUpdate, RequestError> {
        self.sample_after(selection, &mut AskedState::default()).await
    }

    /// Makes the next sample of a series, and leaves its answers in `asked`.
    pub(super) async fn sample_after(
        &self,
        PermittedSelection(selection): &PermittedSelection,
        asked: &mut AskedState,
    ) -> Result<DataUpdate, RequestError> {
        let (time, device) = (clock::event_time(), &self.service.device);
        *asked = self.ask_state(selection, asked).await;
        let view = self.service.agent.view();
        let needs = |node: &NodeId| selection.needs_any(self.schema(), &[*node]);
        let (pushed, replicated) = (device.pushed(), device.replicated(&view, needs).await);
        let select = |answers: Vec<DeviceReport>| {
            let reports = [&*pushed, &answers, &replicated.reports].concat();
            Box::pin(self.select(selection, &view, reports, None))
        };
        let current = match asked.current_reports() {
            Some(answers) => Some(select(answers).await?),
            None => None,
        };
        let after = select(asked.reports()).await?;
        let is_incomplete = asked.is_incomplete || !replicated.partial.is_empty();
        Ok(DataUpdate { time, after, is_incomplete, current, ..DataUpdate::default() })
    }

    /// Returns the state of providers, and that of the agent.
    pub(super) async fn ask_state(&self, selection: &Selection, last: &AskedState) -> AskedState {
        let mut state = AskedState { patience: last.patience, ..AskedState::default() };
        if !selection.read.has_state() {
            return state;
        }
        let (rights, service) = (self.current_rights().await, &self.service);
        let is_wanted = |node: &NodeId| selection.consults(self.schema(), rights.as_deref(), *node);
        let patience = last.patience.unwrap_or(Duration::MAX);
        let answers = service.device.provided(&self.user, &selection.demand, is_wanted, patience);
        for (path, answer) in answers.await {
            state.is_incomplete |= answer.as_ref().is_none_or(|it| it.loss.is_some());
            state.answers.extend(match answer {
                Some(it) => Some(LastAnswer { path, report: it.report, fails_since: None }),
                None => last.stand_in(&path, clock::now()),
            });
        }
        let filter = selection.read.filter();
        state.own.root = operational(&service.server, &service.agent.view(), filter).root;
        state
    }

    pub(super) async fn select(
        &self,
        selection: &Arc<Selection>,
        view: &View,
        device: Vec<DeviceReport>,
        earlier: Option<EarlierResult>,
    ) -> Result<Tree, RequestError> {
        let (access, datastore) = (
            self.authorize_update(view).await,
            selection.read.datastore().unwrap_or(Datastore::Running),
        );
        let shown = self
            .readable(&access, datastore, view.datastore(datastore).cloned().unwrap_or_default())
            .await?;
        let view =
            Arc::new(View { candidate: Some(shown.clone()), running: shown, ..view.clone() });
        let reading = Reading {
            read: selection.read.clone(),
            server: Arc::clone(&self.service.server),
            view,
            rights: access.rights().cloned(),
            device,
        };
        let (selection, is_short) = (Arc::clone(selection), reading.is_short());
        let select = move |steps: &Steps<'_>| selection.select(&reading, earlier.as_ref(), steps);
        self.service
            .computations
            .filter(&self.user, is_short, select)
            .await
            .map_err(filter_failed)?
    }
}
