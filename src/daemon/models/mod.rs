//! The YANG models of a node: selects, compiles, caches and checks them.

pub(crate) mod check;
pub(crate) mod child_compiler;
pub(crate) mod compiled;
pub(crate) mod firmware_image;
#[cfg(feature = "kit")]
pub(crate) mod folder;
pub(super) mod loading;
mod missing_features;
pub(crate) mod mock_options;
pub(super) mod previous;
pub(super) mod push_models;
pub(super) mod resource_estimate;
pub(crate) mod selection;
pub(super) mod served;
pub(super) mod server_models;
