//! Lets an application whose generated code is for new models attach before the cluster has
//! switched to them.

pub(crate) mod offered_paths;
pub(crate) mod outline;
pub(super) mod renamed_nodes;
pub(crate) mod trial;
