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
    until: Timestamp,
}

/// The reads of this node's sessions.
#[derive(Debug, Default)]
pub(super) struct Reads {
    unindexed: ReadIndex<WaitingRead>,
    /// Reads with their read index. They are answered when it is applied.
    indexed: Vec<(LogIndex, WaitingRead)>,
}

impl SessionRole {
    /// Answers a read when its read index is applied. A single member needs none.
    pub(in crate::agent) fn await_read_index(
        &mut self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        wait_ms: u64,
    ) {
        if ctx.peers.is_alone {
            return ctx.answer(reply, Answer::Ok);
        }
        self.reads
            .unindexed
            .add_request(WaitingRead { reply, until: ctx.now.monotonic.plus_ms(wait_ms) });
    }

    /// Requests the read index that waiting reads need.
    pub(in crate::agent) fn request_read_index(&mut self, ctx: &mut AgentContext) {
        let Some(query) = self.reads.unindexed.due_query(ctx.now.monotonic) else { return };
        if ctx.request_read_index(ReadIndexPurpose::Reads, query) {
            self.reads.unindexed.record_sent(ctx.now.monotonic, query);
        } else {
            self.reads.unindexed.leader_changed();
        }
    }

    /// Handles a read index: everything up to `index` was committed at the time of the query, and
    /// the leader was still the leader.
    pub(in crate::agent) fn on_read_index(
        &mut self,
        ctx: &mut AgentContext,
        core: &[u8],
        index: LogIndex,
    ) {
        let Some(query) = ctx.query_number(ReadIndexPurpose::Reads, core) else { return };
        self.reads.unindexed.record_answer(query);
        while let Some(read) = self.reads.unindexed.pop_served(|_| true) {
            self.reads.indexed.push((index, read));
        }
        self.finish_reads(ctx);
    }

    /// Answers the reads whose read index is applied.
    pub(in crate::agent) fn finish_reads(&mut self, ctx: &mut AgentContext) {
        let applied = ctx.applied;
        let done: Vec<_> =
            self.reads.indexed.extract_if(.., |(index, _)| *index <= applied).collect();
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
        let is_expired = |read: &WaitingRead| read.until <= end;
        let Reads { unindexed: new, indexed } = &mut self.reads;
        let mut expired = new.remove_if(is_expired);
        expired.extend(indexed.extract_if(.., |(_, read)| is_expired(read)).map(|(_, read)| read));
        for read in expired {
            ctx.answer(read.reply, Answer::Refused(why.to_owned()));
        }
    }

    /// Returns when a read times out, or when a query must be sent again.
    pub(in crate::agent) fn reads_due(&self) -> Option<Timestamp> {
        let Reads { unindexed: new, indexed } = &self.reads;
        let open = new.waiting().chain(indexed.iter().map(|(_, read)| read));
        open.map(|read| read.until).chain(new.retry_deadline()).min()
    }

    /// Makes this node request the read indexes again, because a new leader has not received the
    /// earlier queries.
    pub(in crate::agent) fn reset_read_index_requests(&mut self) {
        self.reads.unindexed.leader_changed();
    }
}
