//! Decides when the vote on a change begins (PROTOCOL L13).
//!
//! A change without voters is decided at once. A change that has no voter in common with an open
//! slot gets a slot of its own. A change with the same voters as an open slot is stacked on it: it
//! is evaluated on the result of that slot. Every other change waits for its voters.

use crate::agent::Agent;
use crate::agent::asked::LeaderRequest;
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::Attempt;
use crate::agent::leader::votes::concerned::Voters;
use crate::agent::leader::votes::{BlockedRequest, Slot, VoteEnd, VoteStage};
use crate::base::ids::Revision;
use crate::base::limits::{VOTES_OVERTAKEN_MAX, VOTES_STACKED_MAX};
use crate::base::policy::Policy;
use crate::base::rules::Rule;
use crate::base::steps::Steps;
use crate::base::time::Now;
use std::sync::Arc;

/// What has become of a change with voters.
pub(in crate::agent::leader) enum Placement {
    /// Its vote has begun, and may have ended at once.
    Opened(Option<VoteEnd>),
    /// It must wait for its voters.
    Blocked(Box<BlockedRequest>),
}

/// The place of a change among the open slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Free,
    /// On top of the slot with this number.
    On(u64),
    Blocked,
}

impl Agent {
    /// Begins the vote on a change, unless it must wait for its voters.
    pub(in crate::agent::leader) fn place_vote(
        &mut self,
        now: Now,
        mut attempt: Attempt,
        evaluated: Arc<Evaluated>,
        voters: Arc<Voters>,
    ) -> Placement {
        match self.place_in_turn(&attempt, &voters) {
            Place::Free => {
                let slot = Slot::new(attempt, evaluated, voters, None);
                return Placement::Opened(self.open_slot(now, slot));
            }
            Place::On(below) => match self.evaluate_on_slot(&attempt.asked, below) {
                Some(stacked) => {
                    self.stack(now, attempt, stacked, below);
                    return Placement::Opened(None);
                }
                None => attempt.may_stack = false,
            },
            Place::Blocked => {}
        }

        attempt.earlier = attempt.is_costly().then_some(evaluated);
        Placement::Blocked(Box::new(BlockedRequest { attempt, voters: Some(voters) }))
    }

    /// Returns a change as it is on the newest open slot, and the number of this slot, if that is its
    /// place. Most changes have the same voters as the one before, so this spares them the evaluation on
    /// the head.
    pub(in crate::agent::leader) fn evaluate_on_newest_stack(
        &self,
        attempt: &Attempt,
    ) -> Option<(Arc<Evaluated>, u64)> {
        let (&number, top) = self.leader.votes.open.last_key_value()?;
        // With this policy, `place_change` also looks for participants that are starting.
        let is_strict = self.head.state()?.policy == Policy::FullySynchronous;
        if is_strict || self.place_in_turn(attempt, &top.voters) != Place::On(number) {
            return None;
        }
        let stacked = self.evaluate_on_slot(&attempt.asked, number)?;
        self.has_space_for(&attempt.asked, &stacked, None).then_some((stacked, number))
    }

    /// Begins the vote on a change that was evaluated on the result of the slot `below`.
    pub(in crate::agent::leader) fn stack(
        &mut self,
        now: Now,
        attempt: Attempt,
        stacked: Arc<Evaluated>,
        below: u64,
    ) {
        let voters = Arc::clone(&self.leader.votes.slot(below).voters);
        let end = self.open_slot(now, Slot::new(attempt, stacked, voters, Some(below)));
        assert!(end.is_none(), "a stacked vote ends after the one below it");
    }

    /// Returns the place of a change, which must not pass the requests that wait for its voters.
    fn place_in_turn(&self, attempt: &Attempt, voters: &Voters) -> Place {
        let is_behind = !attempt.has_waited && self.leader.votes.is_claimed(voters);
        if is_behind { Place::Blocked } else { self.place_of(attempt, voters) }
    }

    fn place_of(&self, attempt: &Attempt, voters: &Voters) -> Place {
        let top =
            self.leader.votes.open.iter().rev().find(|(_, slot)| !slot.voters.is_disjoint(voters));
        let Some((number, top)) = top.filter(|_| self.rules.hold(Rule::VotesInOrder)) else {
            return Place::Free;
        };
        // A linked participant without a pipeline prepares one change at a time, and an amendment can add voters.
        let may_stack = voters.iter().all(|voter| voter.is_application() && !voter.rewrites)
            && attempt.may_stack
            && attempt.overtaken < VOTES_OVERTAKEN_MAX
            && !attempt.is_costly()
            && !attempt.asked.test_only
            && !top.attempt.asked.test_only
            && matches!(top.stage, VoteStage::Vote { .. })
            && *top.voters == *voters;
        if may_stack && self.has_room_on(top) { Place::On(*number) } else { Place::Blocked }
    }

    /// Returns whether a stack may grow. It may not if other changes were decided since it began,
    /// because its data would never include them.
    fn has_room_on(&self, top: &Slot) -> bool {
        let height = self.leader.votes.height(top);
        let below = u64::try_from(height.saturating_sub(1)).unwrap_or(u64::MAX);
        let expected = self.to_decide_on().map(|head| head.revision.0.saturating_add(below));
        height < VOTES_STACKED_MAX && expected == Some(top.evaluated.base.0)
    }

    /// Evaluates a change on the result of an open slot. Returns `None` unless it is valid there and
    /// has the same voters. Errors are not reported, because that slot may be refused.
    fn evaluate_on_slot(&self, asked: &LeaderRequest, below: u64) -> Option<Arc<Evaluated>> {
        let below = self.leader.votes.slot(below);
        let (below, voters) = (&below.evaluated, &below.voters);
        let mut evaluation = self.evaluation_of(asked, None)?;
        evaluation.base = Revision(below.base.0.saturating_add(1));
        evaluation.views.running = below.result.clone();
        evaluation.before = evaluation.views.view();
        if below.result.layout().is_none() || below.views.member == self.parameters.name {
            evaluation.indexes.own = below.index.clone()?;
        }
        let steps = Steps::only(self.parameters.steps_at_once);
        let Ok(Outcome::Change(stacked)) = evaluation.run(&steps) else { return None };
        let is_same = self.voters(&stacked.difference.paths) == **voters;
        is_same.then_some(stacked)
    }

    /// Returns whether the turn of a request has come. The queue contains only the blocked requests
    /// before it.
    pub(in crate::agent::leader) fn may_go_on(
        &self,
        BlockedRequest { attempt, voters }: &BlockedRequest,
    ) -> bool {
        let is_free = |voters: &Arc<Voters>| {
            !self.leader.votes.is_claimed(voters)
                && self.place_of(attempt, voters) != Place::Blocked
        };
        !self.leader.votes.is_closed()
            && voters.as_ref().map_or(self.leader.votes.is_idle(), is_free)
    }
}
