//! The plans of simulated clients.

use super::node_local_data::ViewAction;
use crate::sim::checks::history::Effective;
use crate::sim::model::{SPOTS, Spot};
use crate::sim::world::{MS, Sent, World, WorldPhase};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::operations::ClusterRequest;

/// One step of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::sim) enum Action {
    Edit(Spot),
    Remove(Spot),
    /// Sends an edit again, with the same idempotency key.
    Again(Sent),
    /// Sends an edit that validation rejects.
    Invalid,
    Stage(Spot),
    Validate,
    Discard,
    Commit,
    CommitConfirmed {
        timeout_s: u32,
        persist: Option<String>,
    },
    Confirm {
        persist_id: Option<String>,
    },
    Cancel {
        persist_id: Option<String>,
    },
    Lock(Datastore),
    Unlock(Datastore),
    /// Transfers leadership to this node, or to the best voter.
    Transfer(Option<usize>),
    Policy(Policy),
    /// Raises the feature level.
    FinishUpgrade,
    /// Removes a member.
    Expel(String),
    /// Sets a role, or switches read-only. Or lets a member fall back, or take over.
    Operate(ClusterRequest),
    View(ViewAction),
    Kill,
    Read,
    Sleep(u64),
    Close,
    /// Closes the transport, even if a request is in progress.
    Vanish,
}

impl World {
    /// Returns whether this client only reads. If there are several nodes, each has such a client.
    pub(in crate::sim) fn is_watcher(&self, c: usize) -> bool {
        self.founders > 1 && c < self.founders
    }

    /// Returns whether this watcher opens a session for each read. In between, its node can give
    /// receipts.
    pub(in crate::sim) fn is_visitor(&self, c: usize) -> bool {
        self.is_watcher(c) && self.seed % 3 == 1
    }

    /// Returns the next plan of a client.
    pub(in crate::sim) fn plan(&mut self, c: usize) -> Vec<Action> {
        use Action::{
            Commit, Confirm, Discard, Edit, Invalid, Kill, Lock, Read, Remove, Sleep, Stage, Unlock,
        };
        use Datastore::{Candidate, Running};
        let mut spot = || {
            let spots = self.profile.spots;
            // If there are only a few places, use both leafs and list entries.
            let number = (SPOTS - spots) / 2 + self.chance.index_below(spots);
            self.model.spot(number)
        };
        let (a, b) = (spot(), spot());
        if self.is_visitor(c) {
            return vec![Read, Action::Close];
        }
        if self.is_watcher(c) {
            return vec![Read, Sleep(self.chance.below((self.profile.pace - 1) * 20 * MS))];
        }
        if self.phase == WorldPhase::Faults && self.chance.below(100) < self.profile.operations {
            return vec![self.operation()];
        }
        if self.profile.has_views && self.chance.below(3) != 0 {
            return self.plan_in_views();
        }
        if self.profile.repeats && self.chance.below(3) == 0 {
            let own: Vec<&Sent> = self.sent.iter().filter(|sent| sent.client == c).collect();
            if let Some(sent) = own.get(self.chance.index_below(own.len().max(1))) {
                return vec![Action::Again((*sent).clone()), Read];
            }
        }
        let longest = if self.profile.is_simple { 50 * MS } else { 300 * MS };
        let pause = Sleep(self.chance.below(longest * self.profile.pace));
        if self.chance.below(100) < self.profile.removals {
            return vec![Remove(a), pause];
        }
        let draw = self.chance.below(if self.profile.is_simple { 34 } else { 100 });
        let mut plan = match draw {
            0..28 => vec![Edit(a), Read],
            28..34 => vec![Remove(a)],
            34..37 => vec![Invalid],
            37..47 => vec![Lock(Running), Edit(a), pause.clone(), Edit(b), Unlock(Running)],
            47..60 => vec![Lock(Candidate), Stage(a), Commit, Unlock(Candidate)],
            60..65 => vec![Stage(a), pause.clone(), Commit],
            65..67 => vec![Discard],
            67..76 => self.confirmed_commit(c, a),
            76..80 => match self.tokens.last().cloned() {
                Some(token) => vec![Confirm { persist_id: Some(token) }],
                None => vec![Read],
            },
            80..82 => vec![Kill],
            82..92 => vec![Read, pause.clone(), Read],
            92..96 => vec![Action::Close],
            _ => vec![Lock(Running), Edit(a), Action::Vanish],
        };
        plan.push(pause);
        plan
    }

    /// Returns a plan with a confirmed commit.
    fn confirmed_commit(&mut self, c: usize, a: Spot) -> Vec<Action> {
        use Action::{Cancel, CommitConfirmed, Confirm, Lock, Sleep, Stage, Unlock};
        use Datastore::Candidate;
        let named = self.chance.below(2) == 0;
        let persist = named.then(|| self.next_value(c));
        if let Some(token) = &persist {
            self.tokens.push(token.clone());
        }
        let timeout_s = 1 + u32::try_from(self.chance.below(3)).unwrap_or(0);
        let mut plan = vec![
            Lock(Candidate),
            Stage(a),
            CommitConfirmed { timeout_s, persist: persist.clone() },
            Sleep(self.chance.below(1_200 * MS)),
        ];
        match self.chance.below(4) {
            0 => plan.push(Cancel { persist_id: persist }),
            1 => {}
            _ => plan.push(Confirm { persist_id: persist }),
        }
        plan.push(Unlock(Candidate));
        plan
    }

    /// Returns a request of an operator.
    fn operation(&mut self) -> Action {
        if self.profile.is_growing
            && self.chance.below(2) == 0
            && let Some(name) = self.any_member()
        {
            return Action::Expel(name);
        }
        if self.profile.has_roles && self.chance.below(2) == 0 {
            return Action::Operate(self.change_of_roles());
        }
        if self.pair.is_on {
            match self.chance.below(16) {
                0 | 1 => return Action::Operate(ClusterRequest::TestFence),
                2 => return Action::Operate(self.change_of_roles()),
                _ => {}
            }
        }
        match self.chance.below(9) {
            0..3 => Action::Transfer(None),
            3..6 => Action::Transfer(Some(self.chance.index_below(self.nodes.len()))),
            6 => Action::FinishUpgrade,
            _ => Action::Policy(Policy::ALL[self.chance.index_below(Policy::ALL.len())]),
        }
    }
}

/// Returns what the history must show if the action succeeds.
pub(super) fn effective(action: &Option<Action>) -> Option<Effective> {
    match action {
        Some(Action::Lock(Datastore::Running)) => Some(Effective::Lock),
        Some(Action::Unlock(Datastore::Running)) => Some(Effective::Unlock),
        Some(Action::Cancel { .. }) => Some(Effective::Cancel),
        Some(Action::Confirm { persist_id: Some(_) }) => Some(Effective::Confirm),
        _ => None,
    }
}
