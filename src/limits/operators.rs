//! The limits of the command line, of virtual addresses and of call home.

/// Bytes of the text of one `load`.
pub(crate) const SHELL_LOAD_BYTES_MAX: usize = 8 << 20;
/// Bytes of a file that an administrator imports.
pub(crate) const IMPORT_BYTES_MAX: usize = 256 << 20;
/// Bytes of all edits of a session between two commits.
pub(crate) const SHELL_EDITS_BYTES_MAX: usize = 32 << 20;
/// The steps in which `compare` looks for the data that a false `when` will remove.
pub(crate) const SHELL_PREVIEW_STEPS_MAX: u64 = 2_000_000;
/// Milliseconds of a pause that ends pasted text, if the terminal does not mark it.
pub(crate) const SHELL_PASTE_PAUSE_MS: u64 = 200;
/// Milliseconds of silence after which the agent and `quorate attend` count each other as gone.
pub(crate) const VIP_SILENCE_MS: u64 = 2_000;
/// Bytes of one message between the agent and `quorate attend`.
pub(crate) const VIP_MESSAGE_BYTES_MAX: u64 = 64 << 10;
/// Seconds that a hook may take.
pub(crate) const HOOK_TIMEOUT_S: u64 = 30;
/// Seconds between two health checks. A check may take as long.
pub(crate) const CHECK_INTERVAL_S: u64 = 2;
/// The health checks in a row that must fail before a member avoids leading.
pub(crate) const CHECK_FAILURES: u32 = 3;
/// The longest pause between two attempts to call home, in seconds.
pub(crate) const CALL_HOME_PAUSE_S_MAX: u64 = 60;
/// Seconds that a manager has to accept a call.
pub(crate) const CALL_HOME_CONNECT_S: u64 = 5;
/// Milliseconds that the sessions on a virtual address get for their open requests before it moves, and then for their end.
pub(crate) const VIP_DRAIN_MS: u64 = 50;

/// Bytes of warnings and errors that a node keeps for `show log`. It keeps as many of other lines.
pub(crate) const RECENT_LOG_BYTES: usize = 64 << 10;
/// Bytes after which such a line is cut.
pub(crate) const RECENT_LINE_BYTES_MAX: usize = 2 << 10;
/// Bytes of a support archive, compressed.
pub(crate) const SUPPORT_ARCHIVE_BYTES_MAX: usize = 4 << 20;
/// Seconds for which a command that concerns all members waits for one of them.
pub(crate) const MEMBER_ANSWER_S: u64 = 10;
/// The leafs that a start names as hidden because of their names.
pub(crate) const LOGGED_GUESSES_MAX: usize = 100;
/// The files of `url-dir` whose encoding `quorate run --check` checks.
pub(crate) const CHECKED_FILES_MAX: usize = 1_000;
