//! The plans of simulated clients.

use super::node_local_data::ViewAction;
use crate::sim::checks::history::EffectKind;
use crate::sim::model::{EditTarget, TARGETS};
use crate::sim::world::{MS, Sent, World, WorldPhase};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::operations::ClusterRequest;

/// One step of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::sim) enum Action {
    Edit(EditTarget),
    Remove(EditTarget),
    /// Sends an edit again, with the same idempotency key.
    Retry(Sent),
    /// Sends an edit that validation rejects.
    Invalid,
    Stage(EditTarget),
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
    RemoveMember(String),
    /// Sends any other request of an operator, such as a change of role or a takeover.
    Admin(ClusterRequest),
    View(ViewAction),
    KillSession,
    Read,
    Sleep(u64),
    Close,
    /// Closes the transport, even if a request is in progress.
    Disconnect,
}

impl World {
    /// Returns whether this client only reads. If there are several nodes, each has such a client.
    pub(in crate::sim) fn is_reader(&self, c: usize) -> bool {
        self.founders > 1 && c < self.founders
    }

    /// Returns whether this reader opens a session for each read. In between, its node can give
    /// receipts.
    pub(in crate::sim) fn is_brief_reader(&self, c: usize) -> bool {
        self.is_reader(c) && self.seed % 3 == 1
    }

    /// Returns the next plan of a client.
    pub(in crate::sim) fn plan(&mut self, c: usize) -> Vec<Action> {
        use Action::{
            Commit, Confirm, Discard, Edit, Invalid, KillSession, Lock, Read, Remove, Sleep, Stage,
            Unlock,
        };
        use Datastore::{Candidate, Running};
        let mut target = || {
            let spots = self.profile.target_count;
            // If there are only a few targets, use both leafs and list entries.
            let number = (TARGETS - spots) / 2 + self.rng.index_below(spots);
            self.model.target_at(number)
        };
        let (a, b) = (target(), target());
        if self.is_brief_reader(c) {
            return vec![Read, Action::Close];
        }
        if self.is_reader(c) {
            return vec![Read, Sleep(self.rng.below((self.profile.slowdown - 1) * 20 * MS))];
        }
        if self.phase == WorldPhase::Faults && self.rng.below(100) < self.profile.admin_rate {
            return vec![self.operator_action()];
        }
        if self.profile.has_views && self.rng.below(3) != 0 {
            return self.plan_in_views();
        }
        if self.profile.retries && self.rng.below(3) == 0 {
            let own: Vec<&Sent> = self.sent_edits.iter().filter(|sent| sent.client == c).collect();
            if let Some(sent) = own.get(self.rng.index_below(own.len().max(1))) {
                return vec![Action::Retry((*sent).clone()), Read];
            }
        }
        let longest = if self.profile.is_simple { 50 * MS } else { 300 * MS };
        let pause = Sleep(self.rng.below(longest * self.profile.slowdown));
        if self.rng.below(100) < self.profile.removal_rate {
            return vec![Remove(a), pause];
        }
        let draw = self.rng.below(if self.profile.is_simple { 34 } else { 100 });
        let mut plan = match draw {
            0..28 => vec![Edit(a), Read],
            28..34 => vec![Remove(a)],
            34..37 => vec![Invalid],
            37..47 => vec![Lock(Running), Edit(a), pause.clone(), Edit(b), Unlock(Running)],
            47..60 => vec![Lock(Candidate), Stage(a), Commit, Unlock(Candidate)],
            60..65 => vec![Stage(a), pause.clone(), Commit],
            65..67 => vec![Discard],
            67..76 => self.confirmed_commit(c, a),
            76..80 => match self.persist_ids.last().cloned() {
                Some(token) => vec![Confirm { persist_id: Some(token) }],
                None => vec![Read],
            },
            80..82 => vec![KillSession],
            82..92 => vec![Read, pause.clone(), Read],
            92..96 => vec![Action::Close],
            _ => vec![Lock(Running), Edit(a), Action::Disconnect],
        };
        plan.push(pause);
        plan
    }

    /// Returns a plan with a confirmed commit.
    fn confirmed_commit(&mut self, c: usize, a: EditTarget) -> Vec<Action> {
        use Action::{Cancel, CommitConfirmed, Confirm, Lock, Sleep, Stage, Unlock};
        use Datastore::Candidate;
        let named = self.rng.below(2) == 0;
        let persist = named.then(|| self.next_value(c));
        if let Some(token) = &persist {
            self.persist_ids.push(token.clone());
        }
        let timeout_s = 1 + u32::try_from(self.rng.below(3)).unwrap_or(0);
        let mut plan = vec![
            Lock(Candidate),
            Stage(a),
            CommitConfirmed { timeout_s, persist: persist.clone() },
            Sleep(self.rng.below(1_200 * MS)),
        ];
        match self.rng.below(4) {
            0 => plan.push(Cancel { persist_id: persist }),
            1 => {}
            _ => plan.push(Confirm { persist_id: persist }),
        }
        plan.push(Unlock(Candidate));
        plan
    }

    /// Returns a request of an operator.
    fn operator_action(&mut self) -> Action {
        if self.profile.changes_members
            && self.rng.below(2) == 0
            && let Some(name) = self.removable_member()
        {
            return Action::RemoveMember(name);
        }
        if self.profile.has_witness && self.rng.below(2) == 0 {
            return Action::Admin(self.random_role_request());
        }
        if self.pair.is_on {
            match self.rng.below(16) {
                0 | 1 => return Action::Admin(ClusterRequest::TestFence),
                2 => return Action::Admin(self.random_role_request()),
                _ => {}
            }
        }
        match self.rng.below(9) {
            0..3 => Action::Transfer(None),
            3..6 => Action::Transfer(Some(self.rng.index_below(self.nodes.len()))),
            6 => Action::FinishUpgrade,
            _ => Action::Policy(Policy::ALL[self.rng.index_below(Policy::ALL.len())]),
        }
    }
}

/// Returns what the history must show if the action succeeds.
pub(super) fn effect_kind(action: &Option<Action>) -> Option<EffectKind> {
    match action {
        Some(Action::Lock(Datastore::Running)) => Some(EffectKind::Lock),
        Some(Action::Unlock(Datastore::Running)) => Some(EffectKind::Unlock),
        Some(Action::Cancel { .. }) => Some(EffectKind::Cancel),
        Some(Action::Confirm { persist_id: Some(_) }) => Some(EffectKind::Confirm),
        _ => None,
    }
}
