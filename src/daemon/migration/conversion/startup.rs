//! A node with a startup datastore of its own converts that, because it replaces running at each start.

use super::ModelChange;
use crate::daemon::configuration::StartupChoice;
use crate::service::write::startup::StartupFile;
use quorate_cluster::replication::state::State;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::running::LocalOwner;
use quorate_model::datastore::running::Running;

impl ModelChange<'_> {
    /// Returns the state with the content of startup as running, if the earlier models can read it.
    pub(super) fn with_startup(&self, state: &State) -> Option<State> {
        let (from, [member]) = (&state.shared_models(self.schema), &*state.members) else {
            return None;
        };
        let file = (self.settings.datastores.startup == StartupChoice::Distinct)
            .then(|| StartupFile::new(&self.settings.data_dir, &self.settings.storage_keys))?;
        let running = state.running.view(&member.name);
        if !running.root.is_empty() && file.holds(from, &running).unwrap_or(false) {
            return Some(State { confirmed: None, ..state.clone() });
        }

        let edit = file.read(from, &running).ok()?.filter(|edit| !edit.nodes.is_empty())?;
        let tree = tree_of(from, state.running.shared.seed, &edit).ok()?;

        // Equal trees should share their memory.
        let tree = if tree == running { running } else { tree };
        Some(State {
            running: state.running.with_view(&member.name, tree, LocalOwner::Member),
            confirmed: None,
            ..state.clone()
        })
    }

    /// Stores the converted content of startup.
    pub(super) fn save_startup(&self, state: &State, converted: &Running) -> std::io::Result<()> {
        let name = state.members.first().map_or("", |member| &member.name);
        StartupFile::new(&self.settings.data_dir, &self.settings.storage_keys)
            .write(self.schema, converted.view(name))
    }
}
