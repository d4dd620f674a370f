//! Finds the cluster through its seeds, and remembers the IP addresses of its members.

pub(super) mod address_cache;
pub(crate) mod other_side;
pub(crate) mod search;
pub(crate) mod seeds;
