//! The times of the gate, which mutes a virtual address when its permit ends.

/// The gate opens for a multiple of these milliseconds.
pub(crate) const GATE_STEP_MS: u64 = 50;

/// Milliseconds after the end of a permit until the gate is closed: one step, a tick of the kernel,
/// and a delay between reading the clock and opening the gate.
pub(crate) const GATE_CLOSED_MS: u64 = 125;

/// Milliseconds after its last opening for which the gate applies to an address. The kernel has
/// removed the address by then.
pub(crate) const GATE_GUARD_MS: u64 = 4_000;

/// Milliseconds before the end of a permit at which the connections to the addresses are closed.
pub(crate) const ADDRESS_LAST_CALL_MS: u64 = 100;

/// Milliseconds by which a follower delays the answer to a repeated report of `quorate attend`.
pub(crate) const ATTEND_FOLLOWER_REST_MS: u64 = 200;

/// The same for a leader. The delay shortens the permit.
pub(crate) const ATTEND_HOLDER_REST_MS: u64 = 40;

/// Milliseconds of a permit whose proof is as new as usual.
pub(crate) const ATTEND_FRESH_PERMIT_MS: u64 = 550;
