//! Evaluates the state of the cluster: the choice of a successor, a flip of sites, a pair of
//! control cards, and a second cluster.

pub mod flip;
pub mod pair;
pub mod split;
pub mod successor;
