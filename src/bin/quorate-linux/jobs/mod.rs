//! The jobs of the program. Each has a thread, and its own connection to the agent.

pub(crate) mod apply;
pub(crate) mod checks;
pub(crate) mod interface_state;
pub(crate) mod link_events;
pub(crate) mod state;
pub(crate) mod system;
pub(crate) mod system_settings;
