//! The limits of the command line, of virtual addresses and of call home.

/// Bytes of one line of the command line.
pub(crate) const SHELL_LINE_BYTES_MAX: usize = 64 << 10;

/// The lines that the command line remembers, and their bytes together.
pub(crate) const SHELL_HISTORY_LINES_MAX: usize = 1_000;
pub(crate) const SHELL_HISTORY_BYTES_MAX: usize = 64 << 10;

/// The completions that are listed at once.
pub(crate) const SHELL_COMPLETIONS_MAX: usize = 100;

/// The entries that a completion reads, if their order does not lead to the typed beginning.
pub(crate) const SHELL_SEARCH_ENTRIES_MAX: usize = 50_000;

/// Bytes of the text of one `load`.
pub(crate) const SHELL_LOAD_BYTES_MAX: usize = 8 << 20;

/// Bytes of a file that an administrator imports.
pub(crate) const IMPORT_BYTES_MAX: usize = 256 << 20;

/// The changes that `get-changes` returns.
pub(crate) const LISTED_CHANGES_MAX: usize = 100_000;

/// Bytes of all edits of a session between two commits.
pub(crate) const SHELL_EDITS_BYTES_MAX: usize = 32 << 20;

/// The steps in which `compare` looks for the data that a false `when` will remove.
pub(crate) const SHELL_PREVIEW_STEPS_MAX: u64 = 2_000_000;

/// The pipes of one command.
pub(crate) const SHELL_PIPES_MAX: usize = 8;

/// The lines that `last` keeps, and their bytes together.
pub(crate) const SHELL_LAST_LINES_MAX: usize = 10_000;
pub(crate) const SHELL_LAST_BYTES_MAX: usize = 1 << 20;

/// Bytes of a compiled pattern of `match` and `except`.
pub(crate) const SHELL_PATTERN_BYTES_MAX: usize = 32 << 10;

/// Bytes at the beginning of a line in which `match` and `except` search.
pub(crate) const SHELL_SEARCHED_BYTES_MAX: usize = 64 << 10;

/// Milliseconds of a pause that ends pasted text, if the terminal does not mark it.
pub(crate) const SHELL_PASTE_PAUSE_MS: u64 = 200;

/// Bytes of the comment of a commit.
pub(crate) const COMMIT_COMMENT_BYTES_MAX: usize = 1024;

/// Milliseconds after the last proof of its leadership in which a leader may set a virtual address.
pub(crate) const ADDRESS_PERMIT_MS: u64 = 700;

/// Seconds after which the kernel removes an address that was not renewed. There is no shorter time.
pub(crate) const ADDRESS_LIFETIME_S: u32 = 1;

/// Milliseconds until such an address is certainly gone. The kernel looks for expired addresses at
/// most once a second, and rounds its timer up.
pub(crate) const ADDRESS_GONE_MS: u64 = 2_400;

/// Milliseconds between two renewals of an address.
pub(crate) const ADDRESS_RENEWAL_MS: u64 = 200;

/// Milliseconds between two reports of `quorate attend`.
pub(crate) const ATTEND_REPORT_MS: u64 = 20;

/// Milliseconds of silence after which the agent and `quorate attend` count each other as gone.
pub(crate) const ATTEND_SILENCE_MS: u64 = 2_000;

/// Bytes of one message between the agent and `quorate attend`.
pub(crate) const ATTEND_MESSAGE_BYTES_MAX: u64 = 64 << 10;

/// Seconds that a hook may take.
pub(crate) const HOOK_TIMEOUT_S: u64 = 30;

/// Seconds between two health checks. A check may take as long.
pub(crate) const CHECK_INTERVAL_S: u64 = 2;

/// The health checks in a row that must fail before a member avoids leading.
pub(crate) const CHECK_FAILURES: u32 = 3;

/// Milliseconds for which a member at least avoids leading after a failed check or a refused address, and
/// the most to which repetitions double that.
pub(crate) const PROBATION_FIRST_MS: u64 = 5_000;
pub(crate) const PROBATION_MS_MAX: u64 = 600_000;

/// Milliseconds after which a leader that cannot hold the addresses hands over to a member that is not fit.
pub(crate) const ADDRESS_MISSED_MS: u64 = 3_000;

/// The longest pause between two attempts to call home, in seconds.
pub(crate) const CALL_HOME_PAUSE_S_MAX: u64 = 60;

/// Seconds that a manager has to accept a call.
pub(crate) const CALL_HOME_CONNECT_S: u64 = 5;

/// Milliseconds that the sessions on a virtual address get for their open requests before it moves, and then for their end.
pub(crate) const ADDRESS_FAREWELL_MS: u64 = 50;

/// Milliseconds for which a preferred voter must have been fit before it gets the leadership.
pub(crate) const PREFERENCE_FIT_MS: u64 = 30_000;
