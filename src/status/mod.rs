//! The status of the cluster, as `quorate cluster status` and `show cluster` print it.
//!
//! Both fill `state::ClusterStatus` from the container `cluster-state`. The roles of the members, the
//! choice of alarms and the advice follow from that, so the two commands cannot disagree.

mod advice;
mod alarms;
pub(crate) mod element;
pub(crate) mod parts;
pub(crate) mod show;
pub(crate) mod state;
#[cfg(test)]
mod tests;
pub(crate) mod text;
