//! The limits of the ways out of trouble: fallback, witnesses, takeover and backup.

/// Milliseconds after the timeout of a confirmed commit until a member without a leader falls back.
pub(crate) const FALL_BACK_GRACE_MS: u64 = 5_000;

/// The pre-votes of witnesses that a voter ignores in one period without a leader. Members can
/// disagree on who is a witness, so they must not ignore each other for ever.
pub(crate) const IGNORED_PRE_VOTES_MAX: u32 = 3;

/// Milliseconds without a leader after which a member tells the others how long its log is.
pub(crate) const LOG_REPORT_AFTER_MS: u64 = 3_000;

/// Milliseconds without a leader before a takeover is possible. In this time, all members that run
/// connect to each other, and report their logs.
pub(crate) const TAKEOVER_WAIT_MS: u64 = 5_000;

/// The number of earlier lineages whose members a node still tells about its takeover.
pub(crate) const FORMER_LINEAGES_MAX: usize = 16;

/// Seconds for which a command waits for a snapshot, or until the agent has started again.
pub(crate) const COMMAND_WAIT_S: u64 = 120;

/// Milliseconds after which a command says that it waits for the agent.
pub(crate) const COMMAND_NOTICE_MS: u64 = 3_000;

/// Seconds for which a member tries to join one that takes over.
pub(crate) const FOLLOW_WAIT_S: u64 = 120;

/// Bytes of entries that a member applies ahead, to compare its data with those of a survivor. With
/// more, it keeps its data.
pub(crate) const COMPARED_TAIL_BYTES_MAX: usize = 1 << 20;

/// Milliseconds for which the word of a second cluster about its leader and its addresses counts.
pub(crate) const OTHER_SIDE_MS: u64 = 5_000;

/// Milliseconds for which a member counts as empty after it has asked to join. It asks more often.
pub(crate) const EMPTY_MEMBER_MS: u64 = 35_000;

/// Milliseconds after which a node gives up a `rejoin`, and goes on with its own data.
pub(crate) const REJOIN_WAIT_MS: u64 = 15_000;
