//! The socket for applications.

mod following;
mod protocol;
mod support;
mod users;
mod votes;
