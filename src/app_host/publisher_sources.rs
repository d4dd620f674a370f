//! The sources of state one by one, for the publisher.

use super::gather_state::all_of;
use super::{Device, DeviceTable, GatheredState, lock};
use crate::app_protocol::state::ProvidedState;
use crate::runtime::tasks::spawn;
use quorate_model::request::filter::demand::Demand;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::view::View;
use quorate_model::yang::schema::NodeId;
use quorate_protocols::push::selection::StateSources;
use std::time::Duration;
use tokio::sync::{broadcast, watch};

impl Device {
    /// Returns the nodes at which there is state.
    pub(crate) fn sources(&self) -> StateSources {
        let mut pushed = self.copies.nodes();
        let table = lock(&self.table);
        pushed.extend(table.pushed.values().flat_map(|state| &state.nodes));
        pushed.extend(table.announced.values().flatten());

        let provided = table.providers.iter().map(|provider| provider.offer.path.node).collect();
        StateSources { provided, pushed }
    }

    /// Returns a signal for new sources.
    pub(crate) fn attachments(&self) -> watch::Receiver<()> {
        self.attachments.subscribe()
    }

    /// Returns the pushed state, and a receiver for its later versions.
    pub(crate) fn pushes(&self) -> (Vec<DeviceReport>, broadcast::Receiver<Vec<DeviceReport>>) {
        let table = lock(&self.table);
        (table.pushed_reports(), self.pushes.subscribe())
    }

    /// Sends the pushed state to the publisher. The lock on the table keeps the versions in order.
    pub(super) fn publish_pushed_state(&self, table: &DeviceTable) {
        // There is a receiver only while there are subscriptions.
        drop(self.pushes.send(table.pushed_reports()));
    }

    /// Returns the pushed state of this moment.
    pub(crate) fn pushed(&self) -> Vec<DeviceReport> {
        self.remove_expired();
        lock(&self.table).pushed_reports()
    }

    /// Returns the replicated state of a view, from the copies with a node that `is_wanted`.
    pub(crate) async fn replicated(
        &self,
        view: &View,
        is_wanted: impl Fn(&NodeId) -> bool,
    ) -> GatheredState {
        let mut state = GatheredState::default();
        self.copies.gather_of(&view.copies, &mut state, is_wanted).await;
        state
    }

    /// Asks the providers whose node `is_wanted` for the state that `demand` needs. There is no
    /// answer from one that has failed, or that takes longer than `timeout`.
    pub(crate) async fn provided(
        &self,
        user: &str,
        demand: &Demand,
        is_wanted: impl Fn(&NodeId) -> bool,
        timeout: Duration,
    ) -> Vec<(KeyedPath, Option<ProvidedState>)> {
        let reads =
            self.provider_reads(user, demand, &|provider| is_wanted(&provider.offer.path.node));

        // The tasks need no owner. Each ends at the deadline of its provider, and until then it
        // keeps the query open for the next sample.
        let answers = reads.into_iter().map(|(path, read)| async move {
            match tokio::time::timeout(timeout, spawn(read)).await {
                Ok(Ok(answer)) => (path, answer.ok()),
                Ok(Err(_)) | Err(_) => (path, None),
            }
        });
        all_of(answers.collect()).await
    }
}
