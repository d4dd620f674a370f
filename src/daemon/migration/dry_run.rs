//! Tries the conversion to the offered models while the node serves (PROTOCOL K5).

use super::conversion::{ModelChange, switch_bytes};
use super::handover::Handover;
use super::stored_models::saving_bytes;
use crate::app_host::delivery::converted_copy::ConvertedCopy;
use crate::app_host::delivery::registry::Registry;
use crate::app_protocol::delivery::Version;
use crate::daemon::configuration::Settings;
use crate::daemon::startup::initial_config::read_initial;
use crate::limits::MEMORY_AFTER_MODELS;
use crate::runtime::disk::read_only::ReadOnlyDisk;
use crate::runtime::memory;
use quorate_cluster::agent::input::Input;
use quorate_cluster::replication::state::State;
use quorate_cluster::storage::Disk;
use quorate_model::base::cluster::models::DryRunResult;
use quorate_model::base::ids::{Lineage, Revision};
use quorate_model::base::limits::AGENT_STACK_BYTES;
use quorate_model::base::memory::growth::{self, NoMemory};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use tokio::sync::mpsc;
use tracing::subscriber::{NoSubscriber, with_default};

/// Everything that the dry runs of one start need.
pub(crate) struct DryRunner {
    pub(in crate::daemon) settings: Settings,
    pub(in crate::daemon) served: Arc<Schema>,
    pub(in crate::daemon) offered: Arc<Schema>,
    pub(in crate::daemon) lineage: Lineage,
    pub(in crate::daemon) handover: Handover,
    pub(in crate::daemon) results: mpsc::Sender<Input>,
    pub(in crate::daemon) applications: Registry,
    /// The name of this node, for its view.
    pub(in crate::daemon) member: String,
}

impl DryRunner {
    /// Begins a run on a thread of its own. It writes nothing and holds no lock on the data directory, so a node
    /// that stops does not wait for it.
    ///
    /// # Errors
    /// Returns the result at once if there is no thread.
    pub(in crate::daemon) fn start(self: Arc<Self>, state: Box<State>) -> Result<(), DryRunResult> {
        let thread = std::thread::Builder::new().name("dry-run".to_owned());
        let spawned = thread.stack_size(AGENT_STACK_BYTES).spawn(move || {
            // The log lines of a conversion would report as done what is only tried.
            let watched = || memory::with_growth_limit(|| self.run(State::clone(&state)));
            let run = || with_default(NoSubscriber::new(), watched);
            let failed = |result| (result, ConvertedCopy::Failed);
            let (result, copy) = match catch_unwind(AssertUnwindSafe(run)) {
                Ok(Ok(outcome)) => outcome,
                Ok(Err(error)) if error.is::<NoMemory>() => failed(self.without_memory(&state)),
                Ok(Err(error)) => failed(failure(&format!("{error:#}"))),
                Err(_) => failed(failure("it has panicked")),
            };
            self.applications.take_copy(copy);
            memory::trim();

            // The engine may have stopped in the meantime.
            self.results.blocking_send(Input::DryRun(result)).ok();
        });
        spawned.map(drop).map_err(|error| failure(&error.to_string()))
    }

    fn without_memory(&self, state: &State) -> DryRunResult {
        memory::trim();
        let for_texts = u64::try_from(saving_bytes(&self.offered)).unwrap_or(u64::MAX);
        let for_data = switch_bytes(&self.settings, state, &self.served);

        let further = for_texts.max(for_data).max(memory::free_bytes());
        DryRunResult::without_memory(memory::mib_to_hold(
            memory::size() + further + MEMORY_AFTER_MODELS,
        ))
    }

    fn run(&self, state: State) -> anyhow::Result<(DryRunResult, ConvertedCopy)> {
        // The switch begins with this, in addition to both sets of models.
        growth::take(saving_bytes(&self.offered))?;

        if state.revision == Revision(0) {
            let empty =
                Version { revision: state.revision, tree: Tree::empty(state.running.shared.seed) };
            return Ok((DryRunResult::default(), ConvertedCopy::Converted(empty)));
        }

        let disk = ReadOnlyDisk::without_lock(&self.settings.data_dir)?;
        let disk: Arc<dyn Disk> = Arc::new(self.settings.storage_keys.unlock(disk)?);
        let change = ModelChange {
            settings: &self.settings,
            disk: &disk,
            schema: &self.offered,
            lineage: self.lineage,
        };
        let state = State { previous_schema: Some(Arc::clone(&self.served)), ..state };
        // As at a start, a node with data does without an initial configuration that is not valid.
        let initial = read_initial(&self.settings, &self.offered).unwrap_or_default();

        let last = self.handover.content().prepared.take();
        let last = last.filter(|last| !last.depends_on_converter());
        let prepared = change.prepared(&state, initial.as_ref(), last)?;
        prepared.check_memory(&state)?;

        let result = prepared.result();
        let copy = match result.loss {
            None => prepared.copy_for(&self.member, &state, &self.served),
            Some(_) => ConvertedCopy::Failed,
        };
        self.handover.content().prepared = Some(prepared);
        Ok((result, copy))
    }
}

fn failure(reason: &str) -> DryRunResult {
    DryRunResult {
        loss: Some(format!("the conversion could not be tried: {reason}")),
        change_bytes: 0,
    }
}
