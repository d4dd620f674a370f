//! Starts a node from its settings, or checks whether a start would succeed.

pub(crate) mod check;
pub(super) mod empty_slot;
mod host_name;
pub(super) mod initial_config;
pub(super) mod joined_members;
pub(super) mod level_raise;
pub(super) mod listeners;
pub(super) mod member;
mod own_applications;
pub(super) mod replay;
pub(super) mod seeds;
pub(crate) mod start;
mod stores;
pub(crate) mod users;
