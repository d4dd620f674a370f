//! The requests that roles and members exchange: changes, validation requests and read indexes.

pub(super) mod access_control;
pub(super) mod leader_request;
pub(super) mod origin;
pub(super) mod read_index;
pub(super) mod validation;
pub(super) mod wire;
