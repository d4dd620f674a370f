//! Datastores (RFC 8342) and the effect of an edit on a data tree (RFC 6241, 7.2; RFC 7950, 7 and
//! 8.3).

pub mod apply;
pub mod candidate;
pub mod conditions;
pub mod edit;
pub mod etag_revisions;
pub mod footprint;
pub mod layout;
pub mod partial_locks;
pub mod running;
pub mod store;

#[cfg(test)]
mod laws;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
