//! Makes a selection with the rights of a user.

use crate::base::limits::PUSH_PERIOD_MS_MIN;
use crate::base::steps::Steps;
use crate::management::error::RequestError;
use crate::management::operational::device::DeviceReport;
use crate::management::read::{Reading, operational};
use crate::management::request::Datastore;
use crate::management::view::View;
use crate::push::refusal::bad_period;
use crate::push::selection::{DataUpdate, EarlierResult, Selection};
use crate::runtime::clock;
use crate::service::ClientSession;
use crate::service::computations::filter_failed;
use crate::yang::tree::Tree;
use std::sync::Arc;

/// The right to make a selection.
#[derive(Clone)]
pub(crate) struct PermittedSelection(pub(super) Arc<Selection>);

/// State that has been asked for.
#[derive(Default)]
pub(super) struct AskedState {
    pub(super) reports: Vec<DeviceReport>,
    pub(super) is_incomplete: bool,
}

/// The applications whose state is wanted.
#[derive(Clone, Copy)]
pub(super) enum Asked {
    All,
    Providers,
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

    pub(super) fn check_period(
        &self,
        selection: &Selection,
        period_ms: u64,
    ) -> Result<(), RequestError> {
        let has_providers =
            selection.needs_any(self.schema(), &self.service.device.sources().provided);
        let least = if has_providers { PUSH_PERIOD_MS_MIN[1] } else { PUSH_PERIOD_MS_MIN[0] };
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
        PermittedSelection(selection): &PermittedSelection,
    ) -> Result<DataUpdate, RequestError> {
        let time = clock::event_time();
        let AskedState { reports, is_incomplete } = self.ask_state(selection, Asked::All).await;
        let after = self.select(selection, &self.service.agent.view(), reports, None).await?;
        Ok(DataUpdate { time, after, is_incomplete, ..DataUpdate::default() })
    }

    /// Returns the state of applications, and that of the agent.
    pub(super) async fn ask_state(&self, selection: &Selection, asked: Asked) -> AskedState {
        if !selection.read.has_state() {
            return AskedState::default();
        }
        let (rights, device) = (self.current_rights().await, &self.service.device);
        let is_wanted =
            |node| rights.as_ref().is_none_or(|it| it.may_read_all_of(node) != Some(false));
        let mut state = match asked {
            Asked::All => device.gather(&self.user, &selection.demand, is_wanted).await,
            Asked::Providers => device.provided(&self.user, &selection.demand, is_wanted).await,
        };
        let own =
            operational(&self.service.server, &self.service.agent.view(), selection.read.filter());
        state.reports.push(DeviceReport { root: own.root, ..DeviceReport::default() });
        AskedState {
            reports: state.reports,
            is_incomplete: !state.failed.is_empty() || !state.partial.is_empty(),
        }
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
