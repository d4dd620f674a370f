//! The context that all roles of the agent share.

use crate::agent::core::Core;
use crate::agent::input::AgentInit;
use crate::agent::pair::PairController;
use crate::agent::peers::Peers;
use crate::raft::RaftStartError;
use std::ops::{Deref, DerefMut};

/// The parts of the agent that a role borrows for one step. No role can be reached from here.
///
/// It dereferences to the `Core`, which nearly every step uses. A step that borrows two parts at
/// once names the field `core`. New behaviour belongs to the part that owns its state.
pub(super) struct AgentContext {
    pub(super) core: Core,
    pub(super) peers: Peers,
    pub(super) pair: PairController,
}

impl AgentContext {
    /// Returns the state before the log is applied.
    ///
    /// # Errors
    /// If the log contradicts itself.
    pub(super) fn new(init: AgentInit) -> Result<Self, RaftStartError> {
        let vacated_term =
            init.parameters.models.switch_record.and_then(|record| record.vacated_term);
        let core = Core::new(init)?;
        Ok(Self { core, peers: Peers::new(vacated_term), pair: PairController::default() })
    }
}

impl Deref for AgentContext {
    type Target = Core;

    fn deref(&self) -> &Core {
        &self.core
    }
}

impl DerefMut for AgentContext {
    fn deref_mut(&mut self) -> &mut Core {
        &mut self.core
    }
}
