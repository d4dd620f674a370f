//! The limits of the messages of each protocol.
//!
//! If the configuration file has a setting for a limit, the value here is the default.

/// Bytes of one NETCONF message. A longer one is refused (`too-big`).
pub const MESSAGE_BYTES_MAX: usize = 1 << 30;
/// Unanswered requests of one session. Beyond this, the node stops reading from the session.
pub(crate) const REQUESTS_IN_FLIGHT_MAX: usize = 64;
/// Bytes of received messages of one session that wait to be processed. Beyond this, the node stops
/// reading from the session.
pub(crate) const READ_AHEAD_BYTES: usize = 1 << 20;
/// The longest usual pause in milliseconds while a message arrives. After a longer one, the rest of
/// the message may have been held up in the network.
pub(crate) const ARRIVAL_PAUSE_MS: u64 = 60_000;
/// Bytes of a reply that are collected before they are handed to the transport: two SSH packets of
/// 32 KiB, less some space for the header of the chunk and for the last entry, which can exceed the
/// limit.
pub const REPLY_CHUNK_BYTES: usize = 63 << 10;

// Events and subscriptions

/// Bytes of a `<create-subscription>`. Its filter takes memory as long as the session lasts.
pub(crate) const SUBSCRIPTION_BYTES_MAX: usize = 16 << 10;

// RESTCONF

/// Edits in one YANG Patch.
pub(crate) const PATCH_EDITS_MAX: usize = 100_000;

/// The pending edits of the web page. Each of its requests makes all of them again.
pub(crate) const DRAFT_EDITS_MAX: usize = 1000;
/// Bytes of a comment or a persist-id in a URI.
pub(crate) const HTTP_COMMENT_BYTES_MAX: usize = COMMIT_COMMENT_BYTES_MAX;

// NETCONF

/// Nodes in one partial lock.
pub const PARTIAL_LOCK_NODES_MAX: usize = 1_000;
/// Bytes of a client's `<hello>`, which is parsed on the thread that serves the session.
pub(crate) const HELLO_BYTES_MAX: usize = 256 << 10;

// The command line

/// Bytes of one line of the command line.
pub const SHELL_LINE_BYTES_MAX: usize = 64 << 10;
/// The lines that the command line remembers, and their bytes together.
pub(crate) const SHELL_HISTORY_LINES_MAX: usize = 1_000;
pub(crate) const SHELL_HISTORY_BYTES_MAX: usize = 64 << 10;
/// The completions that are listed at once.
pub(crate) const SHELL_COMPLETIONS_MAX: usize = 100;
/// The entries that a completion reads, if their order does not lead to the typed beginning.
pub(crate) const SHELL_SEARCH_ENTRIES_MAX: usize = 50_000;
/// The pipes of one command.
pub(crate) const SHELL_PIPES_MAX: usize = 8;
/// The lines that `last` keeps, and their bytes together.
pub(crate) const SHELL_LAST_LINES_MAX: usize = 10_000;
pub(crate) const SHELL_LAST_BYTES_MAX: usize = 1 << 20;
/// Bytes of a compiled pattern of `match` and `except`.
pub(crate) const SHELL_PATTERN_BYTES_MAX: usize = 32 << 10;
/// Bytes of the text of such a pattern. It is parsed on the thread of the session.
pub(crate) const SHELL_PATTERN_TEXT_BYTES_MAX: usize = 8 << 10;
/// Escapes for classes in such a pattern, if it has flags. After `(?u)`, each takes kilobytes.
pub(crate) const SHELL_PATTERN_CLASSES_MAX: usize = 32;
/// Nested groups and repetitions of such a pattern. Each takes up to 10 kB of stack to compile.
pub(crate) const SHELL_PATTERN_DEPTH_MAX: u32 = 128;
/// Bytes at the beginning of a line in which `match` and `except` search.
pub(crate) const SHELL_SEARCHED_BYTES_MAX: usize = 64 << 10;
/// Bytes of the comment of a commit.
pub(crate) const COMMIT_COMMENT_BYTES_MAX: usize = 1024;

// Reports, requests and state that members share outside the log

/// Bytes of a relayed request.
pub const RELAYED_REQUEST_BYTES_MAX: usize = 4 << 20;
/// Bytes of its reply. It shares a connection with the log, so it must not delay commits for long.
pub const RELAYED_REPLY_BYTES_MAX: usize = 8 << 20;

// Dynamic subscriptions and gNMI

/// Subscriptions of one session, and paths in one Get or Subscribe of gNMI.
pub const SESSION_SUBSCRIPTIONS_MAX: usize = 1_000;
/// Bytes of one update, and of the reply to a Get.
pub const PUSH_UPDATE_BYTES_MAX: u64 = 64 << 20;
/// Bytes after which an update continues in another chunk, or in another notification of gNMI.
pub const UPDATE_CHUNK_BYTES: usize = 32 << 10;
/// Milliseconds of the shortest period.
pub const PUSH_PERIOD_MS_MIN: u64 = 100;
/// Milliseconds of the shortest period for data of providers.
pub const PROVIDER_PERIOD_MS_MIN: u64 = 1_000;
/// Milliseconds of a dampening period.
pub(crate) const DAMPENING_MS_MAX: u64 = 3_600_000;
/// Steps of a selection that is so quick that it is made anew, instead of brought up to date.
pub(crate) const QUICK_SELECTION_STEPS: u64 = 1 << 10;
/// Changed nodes that a dampening period remembers.
pub(crate) const CHURN_NODES_MAX: usize = 10_000;
/// Steps through the schema for the paths of one request.
#[cfg(feature = "gnmi")]
pub const GNMI_PATH_STEPS_MAX: u64 = 4 << 20;
