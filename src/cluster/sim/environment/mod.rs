//! The simulated machines: nodes with their threads, disks and clocks, and the network between
//! them.

pub(super) mod effect_observer;
pub(super) mod effects;
pub(super) mod engine;
pub(super) mod flushes;
pub(super) mod journal;
pub(super) mod network;
pub(super) mod node;
pub(super) mod small_members;
