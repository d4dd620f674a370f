//! The head of a leader: the state after everything that it has proposed in its term. The leader
//! evaluates every decision on the head (PROTOCOL F8).

use crate::limits::LOG_ENTRY_BYTES_MAX;
use crate::replication::apply::{Applied, Position};
use crate::replication::entry::Entry;
use crate::replication::message::RequestAge;
use crate::replication::state::State;
use quorate_model::base::ids::{Incarnation, LogIndex, SessionKey, TxId};
use quorate_model::base::time::{LogTime, Now, Timestamp};
use std::collections::VecDeque;

/// The speculative state of a leader.
///
/// Invariant: `state` is `None` until the no-op of this term is applied (PROTOCOL L1). `in_flight`
/// contains the proposed entries in ascending order, each with its effect and the state after it.
/// The state after the last one is `state`.
#[derive(Default)]
pub(in crate::agent) struct Head {
    state: Option<State>,
    in_flight: VecDeque<InFlight>,
    /// The log time of the last decision before this term.
    start_log_time: LogTime,
    /// The time at which this node was elected.
    elected_at: Timestamp,
}

/// A proposed entry that is not applied yet.
pub(in crate::agent) struct InFlight {
    pub(in crate::agent) position: Position,
    /// It lacks its diff if that is long.
    pub(in crate::agent) entry: Entry,
    pub(in crate::agent) state: State,
    pub(in crate::agent) applied: Applied,
}

impl Head {
    /// Returns the state on which changes are evaluated, if this node is the leader and may decide.
    pub(in crate::agent) fn state(&self) -> Option<&State> {
        self.state.as_ref()
    }

    /// Returns the state for a step that only a deciding leader can reach.
    #[track_caller]
    pub(in crate::agent) fn expect_state(&self) -> &State {
        let Some(state) = &self.state else { unreachable!("only a leader decides") };
        state
    }

    /// Returns the milliseconds that all participants of a member together may take for one validation.
    pub(in crate::agent) fn validation_timeout_ms(&self, member: Incarnation) -> u64 {
        let member = self.state().and_then(|head| head.member(member));
        let participants = member.map(|member| &*member.participants).unwrap_or_default();
        let deadlines = participants.iter().map(|participant| participant.deadline_ms);
        deadlines.fold(0_u64, |sum, ms| sum.saturating_add(ms.saturating_mul(2)))
    }

    /// Returns the index of the last proposed entry that is not applied yet.
    pub(in crate::agent) fn last_index(&self) -> Option<LogIndex> {
        self.in_flight.back().map(|entry| entry.position.index)
    }

    /// Starts the head, because this leader has applied everything before its term.
    pub(in crate::agent) fn begin(&mut self, state: State) {
        self.start_log_time = state.time;
        self.state = Some(state);
        self.in_flight.clear();
    }

    /// Discards the head, because this node is not the leader any more. Entries that it proposed
    /// may still be committed.
    pub(in crate::agent) fn end(&mut self) {
        self.state = None;
        self.in_flight.clear();
    }

    /// Returns the result of the entry at `position`, if this node computed it when it proposed the
    /// entry.
    pub(in crate::agent) fn take_in_flight(&mut self, position: Position) -> Option<InFlight> {
        let is_next = self.in_flight.front().is_some_and(|entry| entry.position == position);
        if is_next { self.in_flight.pop_front() } else { None }
    }

    /// Returns whether a proposed entry is not applied yet.
    pub(in crate::agent) fn has_in_flight(&self) -> bool {
        self.last_index().is_some()
    }

    /// Returns whether the request is committed, or proposed.
    pub(in crate::agent) fn has_outcome(&self, txid: TxId) -> bool {
        let head = self.state();
        head.is_some_and(|head| {
            head.committed_txs.contains_key(&txid) || head.applied_requests.contains(&txid)
        })
    }

    /// Returns whether the session has ended according to the head. Returns true if this node does
    /// not lead.
    pub(in crate::agent) fn is_session_over(&self, session: SessionKey) -> bool {
        self.state().is_none_or(|head| !head.is_alive(session))
    }

    /// Returns the current log time, which this leader writes into the log entries of its
    /// decisions. Log time is the number of milliseconds for which the cluster has had a leader.
    pub(in crate::agent) fn log_time(&self, now: Now) -> LogTime {
        self.start_log_time.plus_ms(now.monotonic.ms_since(self.elected_at))
    }

    /// Returns the age of a request that arrives at the leader, by the leader's clock. A request to
    /// the leader of this term cannot have been sent before the leader was elected.
    pub(in crate::agent) fn age_on_arrival(&self, now: Now, age: RequestAge) -> RequestAge {
        let transit_ms = now.monotonic.ms_since(age.at.max(self.elected_at));
        RequestAge { ms: age.ms, in_transit_ms: transit_ms, at: now.monotonic }
    }

    /// Records that this node was elected.
    pub(in crate::agent) fn set_elected_at(&mut self, now: Timestamp) {
        self.elected_at = now;
    }

    /// Returns the time at which this node was elected.
    pub(in crate::agent) fn elected_at(&self) -> Timestamp {
        self.elected_at
    }

    /// Advances the head to the result of a proposed entry.
    pub(in crate::agent) fn push(&mut self, proposed: InFlight) {
        self.state = Some(proposed.state.clone());
        self.in_flight.push_back(proposed);
    }
}

/// The reason why an entry was not proposed. The head is unchanged.
#[derive(Debug, thiserror::Error)]
pub(in crate::agent) enum ProposalError {
    #[error("this node is not the leader")]
    NoLeader,
    #[error("the log accepts no entries now: {0}")]
    Refused(String),
    #[error("a transaction may change at most {LOG_ENTRY_BYTES_MAX} bytes: divide it into several")]
    TooBig,
    #[error(
        "the configuration would take more than {} KiB, which is its part of the memory of the node {member}: \
         delete something, or raise memory-mib there",
        bytes_max >> 10
    )]
    NoMemory { member: String, bytes_max: usize },
    #[error("{member} has memory for changes of {} KiB: make this one in parts, or raise memory-mib there", bytes_max >> 10)]
    TooBigFor { member: String, bytes_max: usize },
    #[error("a condition for this request does not hold any more")]
    NoEffect,
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::base::time::WallTime;

    fn at(ms: u64) -> Now {
        Now { monotonic: Timestamp(ms), wall: WallTime(0) }
    }

    #[test]
    fn a_request_cannot_have_been_sent_to_a_leader_before_its_election() {
        let mut head = Head::default();
        head.set_elected_at(Timestamp(10_000));

        let sent = |ms| RequestAge { ms: 7, in_transit_ms: 0, at: Timestamp(ms) };
        let arrived =
            |transit_ms| RequestAge { ms: 7, in_transit_ms: transit_ms, at: Timestamp(10_300) };
        assert_eq!(head.age_on_arrival(at(10_300), sent(2_000)), arrived(300));
        assert_eq!(head.age_on_arrival(at(10_300), sent(10_200)), arrived(100));
    }
}
