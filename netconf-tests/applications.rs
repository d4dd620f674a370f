//! The socket for applications.

mod clients;
mod device;
mod following;
mod operations;
mod protocol;
mod state;
mod support;
mod users;
mod votes;
