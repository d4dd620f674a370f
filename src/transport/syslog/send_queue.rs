//! Finds out whether the other end of a TCP connection has acknowledged all bytes.
//!
//! It reads the kernel's table of sockets, because the `ioctl` for this needs unsafe code.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::TcpStream;

/// The state of the bytes that the kernel has taken for sending.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SendQueue {
    pub(super) unacknowledged_bytes: u32,
    /// The retransmissions in a row that got no answer. A receiver that only pauses causes none.
    pub(super) retransmissions: u32,
}

impl SendQueue {
    /// Returns `None` if the connection has broken, or if the table cannot be read.
    pub(super) fn for_socket(socket: &TcpStream) -> Option<Self> {
        let inode = rustix::fs::fstat(socket).ok()?.st_ino.to_string();
        let is_ipv4 = socket.local_addr().ok()?.is_ipv4();
        let path = if is_ipv4 { "/proc/self/net/tcp" } else { "/proc/self/net/tcp6" };

        let table = BufReader::new(File::open(path).ok()?);
        table.lines().map_while(Result::ok).find_map(|row| Self::parse(&row, &inode))
    }

    fn parse(row: &str, wanted_inode: &str) -> Option<Self> {
        let columns = Vec::from_iter(row.split_whitespace());
        let [_, _, _, _, queues, _, retransmissions, _, _, inode, ..] = columns.as_slice() else {
            return None;
        };
        if *inode != wanted_inode {
            return None;
        }

        let (unacknowledged, _unread) = queues.split_once(':')?;
        Some(Self {
            unacknowledged_bytes: u32::from_str_radix(unacknowledged, 16).ok()?,
            retransmissions: u32::from_str_radix(retransmissions, 16).ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::SendQueue;

    #[test]
    fn only_the_row_of_the_socket_counts() {
        let row =
            "1: 0100007F:90B8 0100007F:0202 01 000001F4:00000002 01:00000064 0000000A 0 0 8055 1";
        let queue = SendQueue { unacknowledged_bytes: 500, retransmissions: 10 };
        assert_eq!(SendQueue::parse(row, "8055"), Some(queue));
        assert_eq!(SendQueue::parse(row, "805"), None);
    }
}
