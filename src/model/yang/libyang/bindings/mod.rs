//! Safe wrappers around the contexts, schemas and type plugins of libyang.

pub(super) mod context;
pub(super) mod foreign_types;
pub(super) mod plugin;
pub(super) mod value;
pub(super) mod view;
pub(super) mod view_types;
