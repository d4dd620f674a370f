//! The socket for applications.

mod clients;
mod defaults;
pub(crate) mod device;
mod device_failures;
mod device_members;
mod failures;
mod fault;
mod following;
mod limits;
mod notifications;
mod operational;
mod operations;
mod order;
mod protocol;
mod required;
mod state;
mod support;
mod users;
mod votes;
