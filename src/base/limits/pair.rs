//! The times of a pair of control cards.

/// Round trips of silence after which the active card fences its partner. The standby card waits
/// twice as long.
pub(crate) const FENCE_ROUND_TRIPS: u64 = 20;

/// Milliseconds of further silence that a card accepts during a switch of models.
pub(crate) const SWITCH_SILENCE_MS: u64 = 10_000;

/// Milliseconds after the first failure of a fence until the next attempt. The pause doubles.
pub(crate) const FENCE_PAUSE_MS: u64 = 2_000;

/// The longest such pause. A fence that resets a card, but reports a failure, must let it start.
pub(crate) const FENCE_PAUSE_MS_MAX: u64 = 600_000;

/// Milliseconds for which the agent waits for a result after the timeout of the fence.
pub(crate) const FENCE_RESULT_MS: u64 = 1_000;

/// Milliseconds in which the partner must give up its vote for a test of the fence.
pub(crate) const FENCE_TEST_VOTE_MS: u64 = 5_000;

/// Milliseconds for which a card that stops tries to give up its vote.
pub(crate) const GIVE_UP_VOTE_MS: u64 = 2_000;

/// Milliseconds between two reports of a card to its partner.
pub(crate) const PAIR_REPORT_MS: u64 = 100;

/// Milliseconds after which a leader proposes `Paired` again, if a card is still not armed.
pub(crate) const PAIR_AGAIN_MS: u64 = 1_000;

/// Seconds that the fence may take by default. A power switch needs several.
pub(crate) const FENCE_TIMEOUT_S: u64 = 60;

/// The highest setting for that time.
pub(crate) const FENCE_TIMEOUT_S_MAX: u64 = 600;

/// Bytes at the end of the standard error of a fence that explain its failure.
pub(crate) const FENCE_STDERR_BYTES_MAX: usize = 300;

/// Characters of the whole reason for a failure.
pub(crate) const FENCE_FAILURE_CHARS_MAX: usize = 400;

/// A flush is too slow for a vote if it takes this many percent of the silence before a fence.
pub(crate) const SLOW_FLUSH_PERCENT: u64 = 60;

/// Milliseconds without such a flush after which a card wants its vote again.
pub(crate) const SLOW_FLUSH_COUNTS_MS: u64 = 10_000;

/// Milliseconds after which an idle card with a slow disk causes a flush, in order to measure it.
pub(crate) const FLUSH_PROBE_MS: u64 = 5_000;
