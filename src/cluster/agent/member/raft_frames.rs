//! Passes frames to Raft. Refuses log entries that no member could apply, and a log that contradicts
//! the log of this member.

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::peers::Peers;
use crate::agent::role_event::RoleEvent;
use crate::logging;
use crate::raft::{EntryPayload, StepError};
use quorate_model::base::ids::Incarnation;

impl MemberRole {
    /// Passes a frame to Raft. `large` holds its long entries, which are known to decode.
    pub(in crate::agent) fn step_raft(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        frame: &[u8],
        large: Vec<EntryPayload>,
    ) {
        let was_full = ctx.node.lacks_space();
        let result = ctx.node.step(from, frame, large);
        ctx.view_is_stale |= ctx.node.lacks_space() != was_full;
        if ctx.node.lacks_space() && !was_full {
            self.retry_early_requests(ctx);
        }
        match result {
            Ok(()) => {}
            Err(error @ StepError::LogLost { .. }) => {
                ctx.role_events.push(RoleEvent::DiskRestored(error.to_string()));
            }
            Err(error @ (StepError::CommittedConflict { .. } | StepError::TwoLeaders { .. })) => {
                ctx.role_events.push(RoleEvent::LogConflict(error.to_string()));
            }
            Err(error @ StepError::OtherHistory { .. }) => {
                Peers::record_refusal(&mut ctx.core, from, error.to_string());
            }
            Err(StepError::Unreadable { from, index, reason }) => {
                // The leader keeps resending the entry, but the refusal is logged only once.
                if self.refused_entry.replace((from, index)) != Some((from, index)) {
                    logging::error!(
                        %from,
                        %index,
                        reason,
                        "refused a log entry of another member that could not be decoded"
                    );
                }
            }
            Err(error) => logging::debug!(%error, "dropped a Raft frame"),
        }
    }
}
