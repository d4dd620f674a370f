//! The sources of state one by one, for the publisher.

use super::{Device, DeviceTable, GatheredState, PushedState, all_of, lock};
use crate::application::state::ProvidedState;
use crate::management::filter::demand::Demand;
use crate::management::keyed_path::KeyedPath;
use crate::management::operational::device::DeviceReport;
use crate::management::view::View;
use crate::push::selection::StateSources;
use crate::yang::schema::NodeId;
use std::time::Duration;
use tokio::sync::{broadcast, watch};

impl Device {
    /// Returns the nodes at which there is state.
    pub(crate) fn sources(&self) -> StateSources {
        let (mut pushed, table) = (self.copies.nodes(), lock(&self.table));
        pushed.extend(
            table.pushed.values().map(|it| &it.nodes).chain(table.announced.values()).flatten(),
        );
        StateSources {
            provided: table.providers.iter().map(|it| it.offer.path.node).collect(),
            pushed,
        }
    }

    /// Returns a signal for new sources.
    pub(in crate::service) fn attachments(&self) -> watch::Receiver<()> {
        self.attachments.subscribe()
    }

    /// Returns the pushed state, and a receiver for its later versions.
    pub(in crate::service) fn pushes(
        &self,
    ) -> (Vec<DeviceReport>, broadcast::Receiver<Vec<DeviceReport>>) {
        let table = lock(&self.table);
        (table.pushed.values().map(PushedState::report).collect(), self.pushes.subscribe())
    }

    pub(super) fn tell_push(&self, table: &DeviceTable) {
        // There is a receiver only while there are subscriptions.
        drop(self.pushes.send(table.pushed.values().map(PushedState::report).collect()));
    }

    /// Returns the pushed state of this moment.
    pub(in crate::service) fn pushed(&self) -> Vec<DeviceReport> {
        self.remove_expired();
        lock(&self.table).pushed.values().map(PushedState::report).collect()
    }

    /// Returns the replicated state of a view, from the copies with a node that `is_wanted`.
    pub(in crate::service) async fn replicated(
        &self,
        view: &View,
        is_wanted: impl Fn(&NodeId) -> bool,
    ) -> GatheredState {
        let mut state = GatheredState::default();
        self.copies.gather_of(&view.copies, &mut state, is_wanted).await;
        state
    }

    /// Asks the providers whose node `is_wanted` for the state that `demand` needs. There is no answer from
    /// one that has failed, or that takes longer than `patience`.
    pub(in crate::service) async fn provided(
        &self,
        user: &str,
        demand: &Demand,
        is_wanted: impl Fn(&NodeId) -> bool,
        patience: Duration,
    ) -> Vec<(KeyedPath, Option<ProvidedState>)> {
        let reads = self.provider_reads(user, demand, &|it| is_wanted(&it.offer.path.node));
        // The tasks need no owner. Each ends at the deadline of its provider, and until then it keeps the
        // question open for the next sample.
        let answers = reads.into_iter().map(|(path, read)| async move {
            let answer = tokio::time::timeout(patience, tokio::spawn(read)).await;
            (path, answer.ok().and_then(|it| it.ok()?.ok()))
        });
        all_of(answers.collect()).await
    }
}
