//! The socket for applications.

mod amendments;
pub(crate) mod clients;
mod defaults;
pub(crate) mod device;
mod device_failures;
mod device_members;
mod failures;
mod fault;
mod following;
mod keys;
mod limits;
mod linked;
mod listening;
mod logins;
mod notifications;
mod operational;
mod operations;
mod order;
mod ported;
mod protocol;
mod replicated;
mod required;
mod state;
mod support;
mod users;
mod votes;
mod whole_cluster;
