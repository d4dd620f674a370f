//! Reads the properties of this machine.

use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with, sockopt};

/// Returns the host name of this machine.
pub(crate) fn name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns whether a listener on `[::]` is possible, and also accepts IPv4.
pub(crate) fn has_dual_stack() -> bool {
    let socket = socket_with(AddressFamily::INET6, SocketType::STREAM, SocketFlags::CLOEXEC, None);
    socket.and_then(sockopt::ipv6_v6only) == Ok(false)
}
