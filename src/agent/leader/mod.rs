//! The decisions of the leader. Every member keeps this state, and uses it when it is elected.

mod candidate;
pub(in crate::agent) mod concerned;
pub(in crate::agent) mod decisions;
mod duties;
pub(crate) mod evaluations;
pub(in crate::agent) mod head;
mod layout;
mod learners;
mod locks;
mod membership;
mod named;
mod partial;
mod placement;
mod silence;
mod slot;
mod slot_end;
mod slot_queue;
mod transactions;

use crate::agent::read_index::ReadIndex;
use crate::agent::views::Indexes;
use crate::base::ids::Incarnation;
use crate::base::ids::{LogIndex, TxId};
use crate::base::time::Timestamp;
use crate::replication::apply::Position;
use crate::replication::state::State;
use crate::yang::schema::Schema;
use crate::yang::tree::{Seed, Tree};
use crate::yang::validate::Index;
use decisions::{Barrier, Decisions};
use evaluations::Evaluations;
use head::{Head, InFlight};
use slot_queue::SlotQueue;
use std::collections::BTreeMap;

/// The state that the agent needs to lead.
pub(super) struct LeaderRole {
    head: Head,
    /// The state of the current term of leadership.
    decisions: Decisions,
    evaluations: Evaluations,
    /// The time at which this node began to lead.
    since: Timestamp,
    silence: silence::Silence,
    /// The validation indexes of running. On the leader, they belong to the head.
    indexes: Indexes,
    /// The members with applications whose connection was lost, and until when votes wait for them.
    reconnecting: BTreeMap<Incarnation, Timestamp>,
}

impl LeaderRole {
    pub(super) fn new(seed: Seed) -> Self {
        Self {
            head: Head::default(),
            decisions: Decisions::new(SlotQueue::new()),
            evaluations: Evaluations::default(),
            since: Timestamp::default(),
            silence: silence::Silence::default(),
            indexes: Indexes { own: Index::empty(seed), others: BTreeMap::new() },
            reconnecting: BTreeMap::new(),
        }
    }

    /// Records that this node was elected.
    pub(super) fn elected(&mut self, now: Timestamp) {
        self.since = now;
        self.silence = silence::Silence::default();
    }

    /// Records the members that nobody reaches now.
    pub(super) fn note_silent(
        &mut self,
        now: Timestamp,
        members: impl Iterator<Item = Incarnation>,
    ) {
        self.silence.note(now, members);
    }

    /// Returns the time at which this node began to lead.
    pub(super) fn since(&self) -> Timestamp {
        self.since
    }

    /// Returns the head, if this node is the leader and may decide.
    pub(super) fn head(&self) -> Option<&State> {
        self.head.state()
    }

    /// Begins to decide, because this leader has applied everything before its term.
    pub(super) fn begin_deciding(&mut self, state: State) {
        self.head.begin(state);
    }

    /// Stops deciding. Entries that were proposed may still be committed.
    pub(super) fn stop_deciding(&mut self) {
        self.head.end();
        self.indexes.others.clear();
    }

    /// Returns whether a proposed entry is not applied yet.
    pub(super) fn has_proposed(&self) -> bool {
        self.head.last_index().is_some()
    }

    /// Returns the result of the entry at `position`, if this node computed it when it proposed the
    /// entry.
    pub(super) fn take_proposed(&mut self, position: Position) -> Option<InFlight> {
        self.head.take(position)
    }

    /// Forgets a request, because its entry is applied.
    pub(super) fn forget_request(&mut self, txid: TxId) {
        self.decisions.forget(txid);
    }

    /// Returns the number of requests that wait for their turn.
    pub(super) fn queue_length(&self) -> usize {
        self.decisions.queue_length()
    }

    /// Returns the members whose votes are missing, each with the number of the slot.
    pub(super) fn awaited_votes(&self) -> impl Iterator<Item = (Incarnation, u64)> {
        self.decisions.slots.awaited()
    }

    /// Returns the oldest commit that waits until the members have applied it.
    pub(super) fn first_unacknowledged(&self) -> Option<LogIndex> {
        self.decisions.first_unacknowledged()
    }

    /// Returns when an open vote, or the wait for a member, times out.
    pub(super) fn vote_deadline(&self) -> Option<Timestamp> {
        self.reconnecting.values().copied().chain(self.decisions.slots.deadline()).min()
    }

    /// Returns the conclusions that wait for a read index. The session role asks for it, together with
    /// that for its reads.
    pub(super) fn barriers(&mut self) -> &mut ReadIndex<Barrier> {
        &mut self.decisions.barriers
    }

    /// Sets the validation index. It belongs to the next content of running.
    pub(super) fn set_index(&mut self, index: Index) {
        self.indexes.own = index;
    }

    /// Updates the validation index to running.
    pub(super) fn follow_with_index(&mut self, schema: &Schema, running: &Tree) {
        self.indexes.own = self.indexes.own.at(schema, running);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::{Now, WallTime};
    use crate::replication::message::Age;

    fn at(ms: u64) -> Now {
        Now { monotonic: Timestamp(ms), wall: WallTime(0) }
    }

    #[test]
    fn a_request_cannot_have_been_sent_to_a_leader_before_its_election() {
        let mut leader = LeaderRole::new(Seed::default());
        leader.elected(Timestamp(10_000));

        let sent = |ms| Age { ms: 7, on_way_ms: 0, at: Timestamp(ms) };
        let arrived = |on_way_ms| Age { ms: 7, on_way_ms, at: Timestamp(10_300) };
        assert_eq!(leader.age_from_member(at(10_300), sent(2_000)), arrived(300));
        assert_eq!(leader.age_from_member(at(10_300), sent(10_200)), arrived(100));
    }

    #[test]
    fn a_new_term_begins_without_decisions_and_repeats_no_number() {
        let mut leader = LeaderRole::new(Seed::default());
        leader.decisions.waits_for_second = Some(Timestamp(5));
        leader.decisions.slots.next_number = 8;
        leader.new_decisions();
        assert_eq!(leader.decisions.waits_for_second, None);
        assert_eq!(leader.decisions.slots.next_number, 8);
    }
}
