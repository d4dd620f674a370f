//! The providers from before the start of the agent. Until they return, their state is reported as missing.

use super::provider::ReadError;
use super::{Device, DeviceTable, lock};
use crate::app_protocol::state::FailedProvider;
use quorate_model::request::keyed_path::KeyedPath;
use std::collections::BTreeMap;

/// The paths of providers, by the names of their applications.
pub(crate) type ProviderPaths = BTreeMap<String, Vec<String>>;

/// A provider whose application has not attached since the start.
pub(super) struct AwaitedProvider {
    pub(super) application: String,
    pub(super) path: KeyedPath,
}

impl AwaitedProvider {
    pub(super) fn failure(&self) -> FailedProvider {
        let Self { application, path } = self;
        ReadError::NotConnected.for_provider(application, path)
    }
}

impl Device {
    /// Awaits these providers, as far as the models still have their nodes.
    pub(crate) fn await_providers(&self, providers: &ProviderPaths) {
        let mut table = lock(&self.table);
        for (application, paths) in providers {
            let parse = |text: &String| KeyedPath::parse(&self.worker.schema, text).ok()?;
            let awaited = |path| AwaitedProvider { application: application.clone(), path };
            table.awaited.extend(paths.iter().filter_map(parse).map(awaited));
        }
    }

    /// Returns all providers, including the absent ones.
    pub(crate) fn provider_paths(&self) -> ProviderPaths {
        let mut all = ProviderPaths::new();
        for (application, path) in lock(&self.table).provided() {
            all.entry(application.to_owned()).or_default().push(path.text.clone());
        }
        all
    }

    /// Removes the absent providers of an application.
    pub(crate) fn forget_providers(&self, application: &str) {
        let mut table = lock(&self.table);
        table.awaited.retain(|it| it.application != application);
        table.providers.retain(|it| it.is_connected() || it.link.name() != application);
    }
}

impl DeviceTable {
    /// Returns the application and the path of each provider, including the absent ones.
    pub(super) fn provided(&self) -> impl Iterator<Item = (&str, &KeyedPath)> {
        let attached = self.providers.iter().map(|it| (it.link.name(), &it.offer.path));
        attached.chain(self.awaited.iter().map(|it| (it.application.as_str(), &it.path)))
    }
}
