//! The simulated clients, participants and applications, and their requests.

pub(super) mod applications;
pub(super) mod clients;
pub(super) mod node_local_data;
pub(super) mod overtaking;
pub(super) mod own_edits;
pub(super) mod participants;
pub(super) mod plans;
pub(super) mod reads;
