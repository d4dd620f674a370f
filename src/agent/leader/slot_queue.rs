//! The open slots, and the requests that wait for them.

use crate::agent::asked::LeaderRequest;
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::Outcome;
use crate::agent::leader::concerned::{Voter, Voters};
use crate::agent::leader::evaluations::{Attempt, EvaluationId};
use crate::agent::question::QuestionId;
use crate::base::ids::Incarnation;
use crate::base::time::Timestamp;
use crate::datastore::edit::Edit;
use crate::management::error::RequestError;
use crate::replication::message::Verdict;
use crate::replication::turnout::Turnout;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The open slots, and the requests that wait for them.
///
/// Invariant: two open slots have no voter in common, or they belong to one stack. Between events,
/// `waiting` is empty unless the queue is closed.
pub(in crate::agent) struct SlotQueue {
    pub(super) open: BTreeMap<u64, Slot>,
    /// The final attempt to evaluate a change on a thread of its own. No other change is decided
    /// until it ends (PROTOCOL L11).
    pub(super) alone: Option<EvaluationId>,
    /// The slot during whose vote no other change is decided.
    pub(super) exclusive: Option<u64>,
    /// The requests that wait for the end of some votes, oldest first.
    pub(super) blocked: VecDeque<BlockedRequest>,
    /// The requests that arrived while the queue was closed.
    pub(super) waiting: VecDeque<WaitingRequest>,
    /// The answers of this member that are not counted yet.
    pub(super) own_votes: VecDeque<(QuestionId, Verdict)>,
    pub(super) next_number: u64,
}

/// A change that waits for the votes of participants.
pub(super) struct Slot {
    pub(super) attempt: Attempt,
    pub(super) evaluated: Arc<Evaluated>,
    /// The slots of a stack share this allocation.
    pub(super) voters: Arc<Voters>,
    /// The open slot on whose result the change was evaluated. It is decided first.
    pub(super) below: Option<u64>,
    pub(super) stage: VoteStage,
    /// The amendments of participants to the change, in this order.
    pub(super) amendments: Vec<Arc<Edit>>,
    /// True while an amendment, or the merge with the head, is being evaluated.
    pub(super) is_busy: bool,
    /// The members that were asked. They must be told if the vote ends without a decision.
    pub(super) asked: BTreeSet<Incarnation>,
    /// The required applications of the members that have agreed.
    pub(super) turnouts: BTreeMap<Incarnation, Turnout>,
}

/// The stage of a vote.
pub(super) enum VoteStage {
    /// Participants may amend the change, one after the other. `asked` are those that were asked.
    /// `waits_for` is the one that has not answered yet, with its deadline.
    Rewrite { asked: Voters, waits_for: Option<(Voter, Timestamp)> },
    /// The voters vote, until the deadline `until`. `missing` are the members that have not
    /// answered.
    Vote { missing: BTreeSet<Incarnation>, until: Timestamp },
    /// The change was refused. This is final only when the changes below it are decided.
    Refused(Box<RequestError>),
}

/// A request that waits for the end of the votes with which it has a voter in common.
pub(super) struct BlockedRequest {
    pub(super) attempt: Attempt,
    /// `None` for a lock, which waits for all votes.
    pub(super) voters: Option<Arc<Voters>>,
}

/// A request that waits until the queue opens.
pub(in crate::agent) enum WaitingRequest {
    New(LeaderRequest),
    /// A change that was evaluated on a thread of its own. The evaluation ended while the queue was
    /// closed, so its result could not be used yet.
    Evaluated(Attempt, Outcome),
}

impl WaitingRequest {
    pub(super) fn asked(&self) -> &LeaderRequest {
        match self {
            Self::New(asked) => asked,
            Self::Evaluated(attempt, _) => &attempt.asked,
        }
    }
}

impl Slot {
    /// Returns the deadline for the participants that are being asked.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        match &self.stage {
            VoteStage::Rewrite { waits_for, .. } => waits_for.map(|(_, until)| until),
            VoteStage::Vote { missing, until } => (!missing.is_empty()).then_some(*until),
            VoteStage::Refused(_) => None,
        }
    }
}

impl SlotQueue {
    pub(in crate::agent) fn new() -> Self {
        Self {
            open: BTreeMap::new(),
            alone: None,
            exclusive: None,
            blocked: VecDeque::new(),
            waiting: VecDeque::new(),
            own_votes: VecDeque::new(),
            next_number: 1,
        }
    }

    pub(in crate::agent) fn waiting(&self) -> usize {
        self.waiting.len().saturating_add(self.blocked.len())
    }

    /// Returns the members whose votes are missing, each with the number of the slot.
    pub(super) fn awaited(&self) -> impl Iterator<Item = (Incarnation, u64)> {
        self.open.iter().flat_map(|(number, slot)| {
            let members: Vec<Incarnation> = match &slot.stage {
                VoteStage::Rewrite { waits_for, .. } => {
                    waits_for.iter().map(|it| it.0.member).collect()
                }
                VoteStage::Vote { missing, .. } => missing.iter().copied().collect(),
                VoteStage::Refused(_) => Vec::new(),
            };
            members.into_iter().map(|member| (member, *number))
        })
    }

    /// Returns whether new requests have to wait.
    pub(super) fn is_closed(&self) -> bool {
        self.exclusive.is_some() || self.alone.is_some()
    }

    /// Returns whether the change in this slot may be decided now.
    pub(super) fn may_decide(&self, number: u64) -> bool {
        self.alone.is_none() && self.exclusive.is_none_or(|exclusive| exclusive == number)
    }

    /// Returns the numbers of the open slots for which `is_wanted` returns true, oldest first.
    pub(super) fn numbers(&self, is_wanted: impl Fn(&Slot) -> bool) -> Vec<u64> {
        self.open.iter().filter(|(_, slot)| is_wanted(slot)).map(|(number, _)| *number).collect()
    }

    /// Returns the slots that are stacked on this one, oldest first.
    pub(super) fn above(&self, number: u64) -> impl Iterator<Item = u64> {
        let voters = self.open.get(&number).map(|slot| &slot.voters);
        let later = self.open.range(number.saturating_add(1)..);
        let above =
            later.filter(move |(_, it)| voters.is_some_and(|of| Arc::ptr_eq(of, &it.voters)));
        above.map(|(number, _)| *number)
    }

    /// Returns the number of slots in the stack of this one.
    pub(super) fn height(&self, slot: &Slot) -> usize {
        self.open.values().filter(|it| Arc::ptr_eq(&it.voters, &slot.voters)).count()
    }

    /// Returns whether a blocked request has a voter in common with these.
    pub(super) fn is_claimed(&self, voters: &Voters) -> bool {
        let mut blocked = self.blocked.iter();
        blocked.any(|it| it.voters.as_ref().is_none_or(|other| !other.is_disjoint(voters)))
    }

    /// Removes a slot.
    pub(super) fn take(&mut self, number: u64) -> Option<Slot> {
        self.exclusive.take_if(|exclusive| *exclusive == number);
        self.open.remove(&number)
    }

    /// Stops all other decisions until this evaluation ends.
    pub(super) fn wait_for(&mut self, id: EvaluationId) {
        self.alone = Some(id);
    }

    pub(super) fn waits_for(&self, id: EvaluationId) -> bool {
        self.alone == Some(id)
    }

    /// Ends the wait for this evaluation. Returns whether other decisions waited for it.
    pub(super) fn stop_waiting_for(&mut self, id: EvaluationId) -> bool {
        self.alone.take_if(|alone| *alone == id).is_some()
    }

    /// Puts a request before the others, because it has waited for longer.
    pub(super) fn put_first(&mut self, waiting: WaitingRequest) {
        self.waiting.push_front(waiting);
    }

    /// Returns the earliest deadline for the participants that are being asked.
    pub(in crate::agent) fn deadline(&self) -> Option<Timestamp> {
        self.open.values().filter(|slot| slot.below.is_none()).filter_map(Slot::deadline).min()
    }
}
