//! The beginning of a lineage: founding a cluster, a takeover, and the point at which the old
//! lineage was left.

pub mod fork;
pub mod founding;
pub mod takeover;
