//! Passes each input to the roles that it concerns. Each file defines their order for one kind of
//! input.

pub(super) mod client_events;
pub(super) mod committed_entries;
pub(super) mod leader_change;
pub(super) mod node_start;
pub(super) mod peer_messages;
pub(super) mod role_events;
pub(super) mod storage_events;
