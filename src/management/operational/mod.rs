//! The operational state of the agent, as data of the YANG modules.

mod alarms;
mod applications;
pub(crate) mod cluster;
pub(crate) mod device;
mod grow;
pub(crate) mod library;
pub(crate) mod monitoring;
pub(crate) mod mounts;
pub(crate) mod nacm;
pub(crate) mod restconf;
pub(crate) mod streams;
