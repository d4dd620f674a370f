//! Writes to the log, and the messages that wait for them.
//!
//! The agent continues while the disk flushes new entries. It waits only for a write on which all
//! its effects can depend: a new term or vote, a snapshot, or a committed change of the members.
//!
//! A long write can take seconds. Meanwhile, Raft is paused: it writes and sends nothing, and gets
//! no ticks. So to the others, this member looks as if its thread were blocked on the disk, and it
//! tells them that it is busy.

use crate::agent::context::AgentContext;
use crate::agent::effects::{Effects, Flush, Persist};
use crate::agent::member::MemberRole;
use crate::limits::LONG_WRITE_BYTES;
use crate::raft::{LogWrite, Outgoing, ReadyNumber, WaitForSync};
use crate::replication::message::PeerMessage;
use crate::rules::Rule;
use std::collections::VecDeque;

/// The writes that are not durable yet.
#[derive(Debug, Default)]
pub(super) struct LogWrites {
    /// The last write that needs a flush and is not long.
    last_short_write: ReadyNumber,
    /// True if the next effects can depend on one of these writes.
    must_flush_first: bool,
    long_write: Option<ReadyNumber>,
    /// The Raft messages that must wait until a write is durable, in order, each with the write's number.
    held_messages: VecDeque<(ReadyNumber, Outgoing)>,
}

impl MemberRole {
    /// Writes to the log, and sends the messages that depend on this write once it is durable.
    pub(in crate::agent) fn write_log(
        &mut self,
        ctx: &mut AgentContext,
        persist: Persist,
        held_messages: Vec<Outgoing>,
    ) {
        let Persist { number, sync, is_long, .. } = persist;
        // The commit index must not be only in memory for as long as this write takes.
        let contains_commit_index = if is_long { WaitForSync::No } else { sync };
        self.track_commit_index(ctx.now, &persist.write, contains_commit_index);

        let writes = &mut self.writes;
        writes.must_flush_first |= persist.write.reset.is_some() || !ctx.node.has_durable_term();
        // This bug, which the simulator injects, is in the order of the effects, so it needs `Flush::First`.
        writes.must_flush_first |= !ctx.rules.hold(Rule::DurableBeforePersisted);
        if is_long {
            writes.long_write = Some(number);
        } else if sync == WaitForSync::Yes {
            writes.last_short_write = number;
        }
        ctx.effects.persist.push(persist);

        let (is_flushed_first, rule) = if is_long {
            (false, Rule::LongWriteBeforeSends)
        } else {
            (writes.must_flush_first, Rule::DurableBeforeSends)
        };
        writes.held_messages.extend(held_messages.into_iter().map(|message| (number, message)));
        if is_flushed_first || !ctx.rules.hold(rule) {
            writes.held_messages.drain(..).for_each(|(_, message)| {
                ctx.peers.send_raft_message(&mut ctx.core, message, false)
            });
        }
    }

    /// Records that all writes up to `number` are durable.
    pub(in crate::agent) fn on_persisted(&mut self, ctx: &mut AgentContext, number: ReadyNumber) {
        ctx.node.persisted(number);
        self.writes.long_write.take_if(|long| *long <= number);

        let held_messages = &mut self.writes.held_messages;
        let count = held_messages.partition_point(|(write, _)| ctx.node.is_persisted(*write));
        let ready = held_messages.drain(..count);
        if ctx.is_operating() {
            ready.for_each(|(_, message)| {
                ctx.peers.send_raft_message(&mut ctx.core, message, false)
            });
        }
    }

    /// Returns whether a long write is not durable yet.
    pub(in crate::agent) fn has_long_write(&self) -> bool {
        self.writes.long_write.is_some()
    }

    /// Returns the number of the long write that is not durable yet.
    #[cfg(test)]
    pub(in crate::agent) fn long_write(&self) -> Option<ReadyNumber> {
        self.writes.long_write
    }

    /// Returns the effects so far. If this member has learned of a new term during a long write, it
    /// holds its messages back, because they must not show a term that it could forget. It drops
    /// the messages that it resends anyway, so that they do not pile up.
    pub(in crate::agent) fn take_finished_effects(&mut self, ctx: &mut AgentContext) -> Effects {
        let mut effects = std::mem::take(&mut ctx.effects);
        effects.flush = self.writes.flush_for(ctx, &effects);

        if self.has_long_write() && !ctx.node.has_durable_term() {
            effects.sends.retain(|send| !is_resent_anyway(&send.message));
            ctx.effects.sends = std::mem::take(&mut effects.sends);
        }
        effects
    }
}

impl LogWrites {
    /// Returns how the short writes become durable with these effects.
    fn flush_for(&mut self, ctx: &AgentContext, effects: &Effects) -> Option<Flush> {
        let must_flush_first = std::mem::take(&mut self.must_flush_first);
        if ctx.node.is_persisted(self.last_short_write) {
            return None;
        }

        // The writes must be durable before the agent stops, or writes another file in the data directory.
        let outlasts_agent = effects.fatal.is_some()
            || effects.rejoin.is_some()
            || effects.next_start.is_some()
            || effects.models.is_some()
            || effects.provisional.is_some();
        if must_flush_first || outlasts_agent || effects.persist.iter().any(|write| write.is_long) {
            return Some(Flush::First(self.last_short_write));
        }

        let is_new = effects.persist.iter().any(|write| write.number == self.last_short_write);
        is_new.then_some(Flush::Background(self.last_short_write))
    }
}

/// Returns whether another thread should carry out this write.
pub(in crate::agent) fn is_long_write(ctx: &AgentContext, write: &LogWrite) -> bool {
    is_long(write) && ctx.node.has_durable_term()
}

fn is_resent_anyway(message: &PeerMessage) -> bool {
    message.is_request() || matches!(message, PeerMessage::Keepalive(_) | PeerMessage::Pair(_))
}

/// A write that replaces the log by a snapshot is never long: the next effects depend on it.
fn is_long(write: &LogWrite) -> bool {
    let bytes = write.entries.iter().map(|entry| entry.data.len());
    write.reset.is_none() && bytes.fold(0, usize::saturating_add) >= LONG_WRITE_BYTES
}
