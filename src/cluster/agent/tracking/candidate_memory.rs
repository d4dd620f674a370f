//! Limits the memory that a candidate needs beside its edits (PROTOCOL Q7).

use crate::agent::context::AgentContext;
use crate::agent::tracking::memory_capacity::smallest_capacity;
use crate::replication::candidate::rollback::{PendingCommitId, RollbackState};
use crate::replication::state::State;
use quorate_model::base::ids::Revision;
use quorate_model::datastore::candidate::Candidate;

/// The old data in the base of a candidate may take the memory for running, divided by this.
const OLD_BASE_DIVISOR: usize = 4;
/// The divisor for edits on top of a pending confirmed commit. Its rollback cannot be refused, and
/// lists their changes to make them again, which takes several times their memory.
const UNCONFIRMED_BASE_DIVISOR: usize = 8;

/// Monitors the data that only the base of a candidate still has. It measures them only when the
/// changes of running since the last measurement could have reached the limit.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::agent) struct OldBaseMonitor {
    /// The revision of the watched base, and that of running at the last check.
    revisions: Option<(Revision, Revision)>,
    /// An upper bound of the bytes at that time.
    bytes: usize,
}

/// A candidate, with the member in whose view it is.
#[derive(Clone, Copy)]
pub(in crate::agent) struct MonitoredCandidate<'a> {
    pub(in crate::agent) member: &'a str,
    pub(in crate::agent) candidate: &'a Candidate,
    pub(in crate::agent) rollback_state: &'a RollbackState,
}

impl OldBaseMonitor {
    /// Returns whether the candidate retains too much data that running in `state` no longer has.
    pub(in crate::agent) fn measure_exceeds_limit(
        &mut self,
        ctx: &AgentContext,
        state: &State,
        MonitoredCandidate { member, candidate, rollback_state }: MonitoredCandidate<'_>,
    ) -> bool {
        let base = candidate.base_revision();
        if base == state.revision {
            return false;
        }

        let growth = match self.revisions.replace((base, state.revision)) {
            Some(revisions) if revisions == (base, state.revision) => 0,
            Some((watched, seen)) if watched == base => {
                state.kept_revisions.bytes_replaced_since(seen)
            }
            Some(_) | None => usize::MAX,
        };
        self.bytes = self.bytes.saturating_add(growth);

        let bytes_max = memory_budget(ctx, state) / OLD_BASE_DIVISOR;
        if self.bytes > bytes_max {
            let running = state.running.view(member);
            let remaining =
                rollback_state.author().map(|_| rollback_state.visible_to(candidate, None));
            let all = remaining.into_iter().chain([candidate]);
            self.bytes = all.map(|one| one.base().bytes_not_shared_with(&running, bytes_max)).sum();
        }
        self.bytes > bytes_max
    }
}

/// Returns the memory that the edits of a candidate may take, if its base has a pending confirmed commit.
pub(in crate::agent) fn rollback_bytes_limit(
    ctx: &AgentContext,
    state: &State,
    candidate: &Candidate,
) -> Option<usize> {
    let pending = state.confirmed.as_ref().map(PendingCommitId::from_pending)?;
    pending.is_in_base_of(candidate).then(|| memory_budget(ctx, state) / UNCONFIRMED_BASE_DIVISOR)
}

/// Returns the memory for running of the smallest member. Without `memory-mib`, running may take so much
/// that only a part of it is safe.
fn memory_budget(ctx: &AgentContext, state: &State) -> usize {
    let (smallest, _) = smallest_capacity(ctx, state);
    smallest.min(ctx.parameters.memory.safe_configuration().unwrap_or(usize::MAX))
}
