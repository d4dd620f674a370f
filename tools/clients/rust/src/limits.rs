//! The limits of this library.

use std::time::Duration;

/// Bytes of a message to the agent. A longer one is not sent, because the agent would disconnect.
pub const LINE_BYTES_MAX: usize = 4 << 20;

/// Characters that are sent of each text of an error. The agent would ignore the rest.
pub const ERROR_CHARS_MAX: usize = 1024;

/// Requests without a response on one connection. Further ones wait, because the agent would stop
/// reading, and so miss the answers to its own requests.
pub const OPEN_REQUESTS_MAX: usize = 15;

/// Functions for reads, operations and logins that run at once. Further requests fail.
pub const THREADS_MAX: usize = 256;

/// Bytes of changes that are read before their functions can take them.
pub const READ_AHEAD_BYTES: usize = 256 << 10;

/// Bytes of such changes while a response or a cancellation may come behind them. With more, the
/// application connects again.
pub const BACKLOG_BYTES_MAX: usize = 1 << 30;

/// Messages that [`Connection::request`](crate::protocol::Connection::request) keeps for later.
pub const KEPT_MESSAGES_MAX: usize = 8192;

/// The time for which a request waits for a connection, and `attach` for its response.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest time for which an operation waits for the function that learns of its subscriber.
pub(crate) const SUBSCRIBER_WAIT: Duration = Duration::from_secs(5);
/// Bytes of the text in one `progress`. A longer text is divided.
pub(crate) const PROGRESS_BYTES_MAX: usize = 16 << 10;
/// Failed paths that the error of one commit names.
pub(crate) const NAMED_PATHS_MAX: usize = 1000;
/// Bytes of these paths and their messages.
pub(crate) const NAMED_BYTES_MAX: usize = 256 << 10;
/// Lost paths that no whole content has marked yet. The root stands for more.
pub(crate) const LOST_PATHS_MAX: usize = 256;
