//! Long writes to the log, which can take the disk seconds. Another thread carries them out, so that
//! sessions do not wait.
//!
//! Meanwhile, Raft rests: it writes and sends nothing, and no time passes for it. So this member
//! behaves towards the others as if its thread waited for the disk, and tells them that it is busy.

use crate::agent::effects::{Effects, Persist};
use crate::agent::member::MemberRole;
use crate::agent::surroundings::Surroundings;
use crate::base::limits::LONG_WRITE_BYTES;
use crate::base::rules::Rule;
use crate::raft::{LogWrite, Outgoing, ReadyNumber, WaitForSync};
use crate::replication::message::PeerMessage;

/// The long write that is not durable yet.
#[derive(Debug)]
pub(super) struct LongWrite {
    number: ReadyNumber,
    /// The Raft messages that promise this write.
    promises: Vec<Outgoing>,
}

impl MemberRole {
    /// Writes to the log, and then sends the messages that promise this write.
    pub(in crate::agent) fn write(
        &mut self,
        around: &mut Surroundings,
        persist: Persist,
        mut promises: Vec<Outgoing>,
    ) {
        let Persist { number, sync, is_long, .. } = persist;
        // The commit index must not be only in memory for as long as this write takes.
        let contains_commit_index = if is_long { WaitForSync::No } else { sync };
        self.note_commit_index(around.now, &persist.write, contains_commit_index);
        around.effects.persist.push(persist);
        if is_long {
            let wait = around.rules.hold(Rule::LongWriteBeforeSends);
            let promises = if wait { std::mem::take(&mut promises) } else { Vec::new() };
            self.long_write = Some(LongWrite { number, promises });
        }
        promises.into_iter().for_each(|message| around.consensus(message, false));
    }

    /// Notes that all writes up to `number` are durable.
    pub(in crate::agent) fn persisted(&mut self, around: &mut Surroundings, number: ReadyNumber) {
        around.node.persisted(number);
        if let Some(done) = self.long_write.take_if(|write| write.number <= number)
            && around.takes_part()
        {
            done.promises.into_iter().for_each(|message| around.consensus(message, false));
        }
    }

    /// Returns whether a long write is not durable yet.
    pub(in crate::agent) fn writes_long(&self) -> bool {
        self.long_write.is_some()
    }

    /// Returns the number of the long write that is not durable yet.
    #[cfg(test)]
    pub(in crate::agent) fn long_write(&self) -> Option<ReadyNumber> {
        self.long_write.as_ref().map(|write| write.number)
    }

    /// Returns the effects so far. If this member has heard of a new term during a long write, it
    /// keeps its messages, because they must not show a term that it could forget. It drops those
    /// that it repeats anyway, so that they do not pile up.
    pub(in crate::agent) fn take_finished_effects(&self, around: &mut Surroundings) -> Effects {
        let mut effects = std::mem::take(&mut around.effects);
        if self.writes_long() && !around.node.has_durable_term() {
            effects.sends.retain(|send| !is_repeated(&send.message));
            around.effects.sends = std::mem::take(&mut effects.sends);
        }
        effects
    }
}

/// Returns whether another thread should carry out this write.
pub(in crate::agent) fn is_long_write(around: &Surroundings, write: &LogWrite) -> bool {
    is_long(write) && around.node.has_durable_term()
}

fn is_repeated(message: &PeerMessage) -> bool {
    matches!(
        message,
        PeerMessage::Keepalive(_)
            | PeerMessage::Pair(_)
            | PeerMessage::Request(_)
            | PeerMessage::RequestFor(..)
            | PeerMessage::RequestIf(..)
    )
}

/// A write that replaces the log by a snapshot is never long: the next effects depend on it.
fn is_long(write: &LogWrite) -> bool {
    let bytes = write.entries.iter().map(|entry| entry.data.len());
    write.reset.is_none() && bytes.fold(0, usize::saturating_add) >= LONG_WRITE_BYTES
}
