//! Closes the requests that this node has abandoned, so that their outcome becomes known (PROTOCOL O1).

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::request::leader_request::RequestContent;
use crate::agent::request::origin::NewRequest;
use crate::agent::session::SessionRole;
use crate::limits::CLOSING_PAUSE_MS;
use crate::replication::entry::AgentTask;
use quorate_model::base::ids::{SessionId, SessionKey, TxId};
use quorate_model::base::time::Timestamp;

/// A request that a leader may still hold, although its origin no longer resends it.
pub(super) struct AbandonedRequest {
    txid: TxId,
    /// The time of the next attempt to close it.
    pub(super) retry_at: Timestamp,
}

impl SessionRole {
    pub(super) fn abandon(&mut self, ctx: &AgentContext, txid: TxId) {
        let due = ctx.now.monotonic.plus_ms(CLOSING_PAUSE_MS);
        self.abandoned_request = Some(AbandonedRequest { txid, retry_at: due });
    }

    /// Makes sure that abandoned requests can never commit, by raising this node's sequence floor above them.
    pub(super) fn close_abandoned(&mut self, ctx: &mut AgentContext) {
        let now = ctx.now.monotonic;
        let Some(AbandonedRequest { txid, .. }) =
            self.abandoned_request.take_if(|it| now >= it.retry_at)
        else {
            return;
        };
        if ctx.state.member(txid.incarnation).is_none_or(|own| txid.seq < own.seq_floor) {
            return;
        }

        self.abandon(ctx, txid);
        if ctx.phase != Phase::Ready || ctx.node.leader().is_none() || !self.pending.is_empty() {
            return;
        }

        // No session has the id 0, so this entry has no other effect. Every release can apply it.
        let no_session =
            SessionKey { incarnation: txid.incarnation, boot: txid.boot, id: SessionId(0) };
        let content = RequestContent::SessionEnd(no_session);
        self.submit(ctx, NewRequest::for_task(ctx.now, AgentTask::SessionEnd, content));
    }
}
