//! Linearizable reads. After a read arrives, the leader proves that it still leads, and returns its
//! commit index. The read is answered when this index is applied here (PROTOCOL M2, F43).

use crate::agent::context::AgentContext;
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::request::read_index::{ReadIndex, ReadIndexPurpose};
use crate::agent::session::SessionRole;
use quorate_model::base::ids::LogIndex;
use quorate_model::base::time::Timestamp;

/// A read that is not answered yet.
#[derive(Debug, Clone, Copy)]
struct WaitingRead {
    reply: ReplyTo,
    deadline: Timestamp,
}

/// The reads of this node's sessions.
#[derive(Debug, Default)]
pub(super) struct Reads {
    awaiting_index: ReadIndex<WaitingRead>,
    /// Reads with their read index. They are answered when it is applied.
    awaiting_apply: Vec<(LogIndex, WaitingRead)>,
}

impl SessionRole {
    /// Answers a read when its read index is applied. A single member needs none.
    pub(in crate::agent) fn await_read_index(
        &mut self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        wait_ms: u64,
    ) {
        if ctx.peers.is_standalone {
            return ctx.answer(reply, Answer::Ok);
        }
        self.reads
            .awaiting_index
            .add_request(WaitingRead { reply, deadline: ctx.now.monotonic.plus_ms(wait_ms) });
    }

    /// Requests the read index that waiting reads need.
    pub(in crate::agent) fn request_read_index(&mut self, ctx: &mut AgentContext) {
        let Some(query) = self.reads.awaiting_index.due_query(ctx.now.monotonic) else { return };
        if ctx.request_read_index(ReadIndexPurpose::Reads, query) {
            self.reads.awaiting_index.record_sent(ctx.now.monotonic, query);
        } else {
            self.reads.awaiting_index.leader_changed();
        }
    }

    /// Handles a read index: everything up to `index` was committed at the time of the query, and
    /// the leader was still the leader.
    pub(in crate::agent) fn on_read_index(
        &mut self,
        ctx: &mut AgentContext,
        read_context: &[u8],
        index: LogIndex,
    ) {
        let Some(query) = ctx.query_number(ReadIndexPurpose::Reads, read_context) else { return };
        self.reads.awaiting_index.record_answer(query);
        while let Some(read) = self.reads.awaiting_index.pop_served(|_| true) {
            self.reads.awaiting_apply.push((index, read));
        }
        self.finish_reads(ctx);
    }

    /// Answers the reads whose read index is applied.
    pub(in crate::agent) fn finish_reads(&mut self, ctx: &mut AgentContext) {
        let applied = ctx.applied;
        let done: Vec<_> =
            self.reads.awaiting_apply.extract_if(.., |(index, _)| *index <= applied).collect();
        for (_, read) in done {
            ctx.answer(read.reply, Answer::Ok);
        }
    }

    /// Refuses the reads that have timed out, because no leader has proven which data are current.
    pub(in crate::agent) fn expire_reads(&mut self, ctx: &mut AgentContext) {
        self.refuse_reads_until(
            ctx,
            ctx.now.monotonic,
            "no leader has confirmed in time which changes are committed",
        );
    }

    /// Refuses the reads whose deadline is at or before `end`.
    pub(super) fn refuse_reads_until(&mut self, ctx: &mut AgentContext, end: Timestamp, why: &str) {
        let is_expired = |read: &WaitingRead| read.deadline <= end;
        let Reads { awaiting_index: new, awaiting_apply: indexed } = &mut self.reads;
        let mut expired = new.remove_if(is_expired);
        expired.extend(indexed.extract_if(.., |(_, read)| is_expired(read)).map(|(_, read)| read));
        for read in expired {
            ctx.answer(read.reply, Answer::Refused(why.to_owned()));
        }
    }

    /// Returns when a read times out, or when a query must be sent again.
    pub(in crate::agent) fn reads_due(&self) -> Option<Timestamp> {
        let Reads { awaiting_index: new, awaiting_apply: indexed } = &self.reads;
        let open = new.waiting().chain(indexed.iter().map(|(_, read)| read));
        open.map(|read| read.deadline).chain(new.retry_deadline()).min()
    }

    /// Makes this node request the read indexes again, because a new leader has not received the
    /// earlier queries.
    pub(in crate::agent) fn reset_read_index_requests(&mut self) {
        self.reads.awaiting_index.leader_changed();
    }
}
