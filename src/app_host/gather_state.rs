//! Collects the state that a request needs from all sources.

use super::pages::PageEnd;
use super::provider::{ListPart, Provider, ProviderQuery};
use super::{Device, StateWorker, lock};
use crate::app_protocol::state::{FailedProvider, ProvidedState};
use quorate_model::request::filter::demand::{Demand, KeyValues};
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::yang::schema::{NodeId, Schema};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

/// The state that a request needs.
#[derive(Default)]
pub(crate) struct GatheredState {
    /// One for each source.
    pub(crate) reports: Vec<DeviceReport>,
    /// The sources of whose state an unknown part is left out.
    pub(crate) partial: Vec<KeyedPath>,
    /// The nodes of the sources that have given invalid values for what the request needs.
    pub(crate) with_invalid: Vec<NodeId>,
    /// The nodes of the providers that have answered.
    pub(crate) answered: Vec<NodeId>,
    pub(crate) failed: Vec<FailedProvider>,
    /// The nodes for which sources were consulted.
    pub(crate) sources: Vec<NodeId>,
    /// Set if the reports have only the wanted page of the selected list.
    pub(crate) page_end: Option<PageEnd>,
}

impl Device {
    /// Returns the state that `demand` needs, from the sources whose node `is_wanted`. All
    /// providers are asked at once.
    pub(crate) async fn gather(
        &self,
        user: &str,
        demand: &Demand,
        is_wanted: impl Fn(NodeId) -> bool + Sync,
    ) -> GatheredState {
        self.gather_from(user, demand, &is_wanted, &|_| true).await
    }

    /// Returns the state that `demand` needs, without the providers of other applications whose
    /// path has keys. Returns `None` unless this application has such a provider itself.
    pub(crate) async fn gather_near(
        &self,
        application: &str,
        user: &str,
        demand: &Demand,
    ) -> Option<GatheredState> {
        if !self.has_keyed_provider(application) {
            return None;
        }

        let is_queried =
            |provider: &Provider| provider.link.name() == application || !provider.has_keys();
        Some(self.gather_from(user, demand, &|_| true, &is_queried).await)
    }

    fn has_keyed_provider(&self, application: &str) -> bool {
        let providers = &lock(&self.table).providers;
        providers.iter().any(|provider| provider.link.name() == application && provider.has_keys())
    }

    /// Collects state from only the providers that `is_queried` accepts. It is not generic, because
    /// each caller would add a copy of all this code to the program.
    pub(super) async fn gather_from(
        &self,
        user: &str,
        demand: &Demand,
        is_wanted: &(dyn Fn(NodeId) -> bool + Sync),
        is_queried: &(dyn Fn(&Provider) -> bool + Sync),
    ) -> GatheredState {
        let StateWorker { schema, seed, .. } = &self.worker;
        let needs = |node: &NodeId| demand.needs(schema, *node) && is_wanted(*node);
        let mut state = GatheredState::default();

        self.remove_expired();
        for pushed in lock(&self.table).pushed.values() {
            if pushed.nodes.iter().any(needs) {
                state.reports.push(pushed.report());
                state.sources.extend(&pushed.nodes);
            }
        }

        for awaited in &lock(&self.table).awaited {
            if needs(&awaited.path.node) && keys_for(schema, &awaited.path, demand).is_some() {
                state.add_answer(awaited.path.clone(), Err(awaited.failure()));
            }
        }

        let is_queried =
            |provider: &Provider| needs(&provider.offer.path.node) && is_queried(provider);
        let (paths, reads): (Vec<_>, _) =
            self.provider_reads(user, demand, &is_queried).into_iter().unzip();
        for (path, answer) in paths.into_iter().zip(all_of(reads).await) {
            state.add_answer(path, answer);
        }

        self.copies.gather(&mut state, needs).await;

        // A source may have more entries than the request asks for.
        for report in &mut state.reports {
            *report = report.narrowed(schema, *seed, demand);
            state.with_invalid.extend(report.incomplete_nodes(schema, demand, is_wanted));
        }
        state
    }

    /// Returns the reads of the providers. Each begins when it is polled.
    pub(super) fn provider_reads(
        &self,
        user: &str,
        demand: &Demand,
        is_queried: &dyn Fn(&Provider) -> bool,
    ) -> Vec<(KeyedPath, impl Future<Output = Result<ProvidedState, FailedProvider>> + use<>)> {
        let mut reads = Vec::new();
        for provider in lock(&self.table).providers.iter().filter(|provider| is_queried(provider)) {
            let path = provider.offer.path.clone();
            let Some(keys) = keys_for(&self.worker.schema, &path, demand) else { continue };
            let query = ProviderQuery { keys, part: ListPart::All };

            let user = Arc::from(user);
            let provider = Arc::clone(provider);
            reads.push((path, async move { provider.read(user, query).await }));
        }
        reads
    }
}

impl GatheredState {
    /// Adds the answer of the provider of `path`.
    pub(super) fn add_answer(
        &mut self,
        path: KeyedPath,
        answer: Result<ProvidedState, FailedProvider>,
    ) {
        self.sources.push(path.node);
        match answer {
            Ok(provided) => {
                self.answered.push(path.node);
                if provided.loss.is_some_and(|loss| loss.has_unmarked) {
                    self.partial.push(path);
                }
                self.reports.push(provided.report);
            }
            Err(failed) => self.failed.push(failed),
        }
    }
}

/// Returns the keys with which the provider of `path` is asked, or `None` if `demand` needs others.
pub(super) fn keys_for(schema: &Schema, path: &KeyedPath, demand: &Demand) -> Option<KeyValues> {
    let mut keys = demand.keys_at(schema, path.node);
    if !path.keys.agree_with(&keys) {
        return None;
    }
    keys.extend(path.keys.0.clone());
    Some(keys)
}

/// Runs the futures at the same time in this task, and returns their outputs in their order.
pub(super) async fn all_of<F: Future>(futures: Vec<F>) -> Vec<F::Output> {
    let mut all: Vec<_> = futures.into_iter().map(|future| (Box::pin(future), None)).collect();

    poll_fn(|context| {
        for (future, output) in all.iter_mut().filter(|(_, output)| output.is_none()) {
            if let Poll::Ready(ready) = future.as_mut().poll(context) {
                *output = Some(ready);
            }
        }
        if all.iter().all(|(_, output)| output.is_some()) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;

    all.into_iter().filter_map(|(_, output)| output).collect()
}
