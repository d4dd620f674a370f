//! The socket for applications.

mod following;
