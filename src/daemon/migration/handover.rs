//! The data that stay in the process while its node starts again with other models.

use super::conversion::prepared::PreparedConversion;
use crate::app_protocol::state::replicated::refitted_copy;
use quorate_cluster::agent::KeptAcrossSwitch;
use quorate_cluster::replication::state::State;
use quorate_model::base::ids::LogIndex;
use quorate_model::yang::schema::Schema;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The slot for these data. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Handover(Arc<Mutex<HandoverContent>>);

/// The data themselves.
#[derive(Default)]
pub(in crate::daemon) struct HandoverContent {
    /// The result of the last dry run.
    pub(in crate::daemon) prepared: Option<PreparedConversion>,
    pub(in crate::daemon) ended: Option<EndedAgent>,
}

/// The memory of an agent that has ended for a switch.
pub(in crate::daemon) struct EndedAgent {
    pub(in crate::daemon) schema: Arc<Schema>,
    pub(in crate::daemon) kept: KeptAcrossSwitch,
    /// The last applied entry with its state, unless the data have diverged.
    pub(in crate::daemon) applied: Option<(LogIndex, State)>,
}

impl Handover {
    pub(in crate::daemon) fn content(&self) -> MutexGuard<'_, HandoverContent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl EndedAgent {
    /// Returns the state of the snapshot with this index for a node with the models `next`, if it is in memory.
    /// Unlike a state from the disk, it has its digests already.
    pub(in crate::daemon) fn take_state(
        &mut self,
        snapshot: LogIndex,
        next: &Schema,
    ) -> Option<State> {
        let (index, state) = self.applied.take()?;
        let served = self.schema.schema_id;
        let is_usable = index == snapshot && state.schema_id == served && served != next.schema_id;
        is_usable.then(|| State { previous_schema: Some(Arc::clone(&self.schema)), ..state })
    }

    /// Returns the data for the agent with the models `next`.
    pub(in crate::daemon) fn kept_for(mut self, next: &Schema) -> KeptAcrossSwitch {
        // A copy without bytes only says that another member has adopted the state.
        for copy in self.kept.copies.iter_mut().filter(|copy| !copy.bytes.is_empty()) {
            match refitted_copy(&self.schema, next, &copy.bytes) {
                Ok(bytes) => copy.bytes = bytes,
                Err(reason) => {
                    let application = copy.name.1.as_str();
                    tracing::warn!(
                        application,
                        reason,
                        "could not convert replicated state to the new models"
                    );
                }
            }
        }
        self.kept
    }
}
