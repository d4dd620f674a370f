//! Starts a node from its settings, or checks whether a start would succeed.

pub(crate) mod check;
pub(crate) mod compiled;
pub(super) mod empty_slot;
#[cfg(feature = "kit")]
pub(crate) mod folder;
mod host_name;
pub(crate) mod image;
pub(super) mod initial;
pub(super) mod introduction;
pub(super) mod level_raise;
pub(super) mod listeners;
pub(super) mod member;
pub(super) mod memory_need;
pub(crate) mod mock_note;
pub(super) mod models;
mod own_applications;
pub(super) mod previous;
mod push_models;
pub(crate) mod recipe;
pub(super) mod replay;
pub(crate) mod review;
pub(super) mod seeds;
pub(super) mod served;
pub(super) mod server_models;
pub(crate) mod start;
mod stores;
pub(crate) mod trial;
pub(crate) mod users;
