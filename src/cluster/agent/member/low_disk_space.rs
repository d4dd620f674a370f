//! Handles a member whose disk has no space for the leader's log entries. It falls behind, and
//! catches up when there is space.
//!
//! The member acknowledges only what it has stored. It gets no read lease, so that changes do not
//! wait for it. Its clients have to read and write through other members.

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::peers::Peers;
use crate::limits::DISK_SHORTAGE_MS;
use crate::logging;
use crate::raft::EntryPayload;
use crate::replication::state::Member;
use quorate_model::base::ids::Incarnation;

impl MemberRole {
    /// Logs when this member begins to fall behind for lack of disk space, and when it has had space again
    /// for a while. On a nearly full disk, only short entries fit, so both messages would alternate.
    fn log_low_space(&mut self, ctx: &AgentContext) {
        let last_full = &mut self.last_out_of_space;
        if ctx.node.lacks_space() {
            if last_full.replace(ctx.now.monotonic).is_none() {
                logging::error!(
                    "disk full: this member cannot store new log entries, and falls behind until \
                     there is space"
                );
            }
        } else if last_full
            .take_if(|at| ctx.now.monotonic.ms_since(*at) >= DISK_SHORTAGE_MS)
            .is_some()
        {
            logging::info!("the disk has space again: this member catches up");
        }
    }

    /// Helps a member whose disk is not full, but has had no space for the next entry for a while.
    /// A snapshot may be smaller than the missing entries, so the member requests one, and the
    /// leader takes a new one.
    pub(in crate::agent) fn poll_low_space(&mut self, ctx: &mut AgentContext) {
        self.log_low_space(ctx);
        let leads = ctx.node.is_leader();
        let is_short = match leads {
            true => has_member_low_on_space(ctx),
            // A diverged member requests a snapshot only when the leader allows it.
            false => ctx.node.lacks_space() && !ctx.free_space.is_full() && !ctx.is_diverged,
        };
        if !is_short {
            self.low_space_since = None;
            return;
        }
        let since = *self.low_space_since.get_or_insert(ctx.now.monotonic);
        if ctx.now.monotonic.ms_since(since) < DISK_SHORTAGE_MS {
            return;
        }
        if leads {
            ctx.effects.snapshot_wanted |= ctx.info.snapshot_index < ctx.applied;
        } else if ctx.node.request_snapshot() {
            logging::info!(
                "the disk has no space for the next log entry: requesting a snapshot instead, \
                 which may be smaller"
            );
        }
        self.low_space_since = Some(ctx.now.monotonic);
    }
}

fn has_member_low_on_space(ctx: &AgentContext) -> bool {
    let is_short = |member: &Member| {
        ctx.peers.low_free_space(member.incarnation).is_some_and(|space| !space.is_full())
    };
    ctx.state.members.iter().any(is_short)
}

impl Peers {
    /// Returns false if the member has reported that its disk has no space for these entries. Do
    /// not send them then, because they would be sent again with each heartbeat.
    pub(in crate::agent) fn has_space_for(
        &self,
        member: Incarnation,
        large: &[EntryPayload],
    ) -> bool {
        let bytes = large.iter().map(|payload| payload.len()).fold(0, usize::saturating_add);
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.low_free_space(member).is_none_or(|space| space.entry > bytes)
    }
}
