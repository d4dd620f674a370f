//! Tests of members that are isolated, slow, full, diverged or lost.

pub(super) mod divergence;
pub(super) mod full_disk;
pub(super) mod isolated;
pub(super) mod long_writes;
pub(super) mod quarantine;
pub(super) mod recovery;
pub(super) mod slow_members;
pub(super) mod split;
