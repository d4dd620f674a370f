//! The state of the agent, as readers and operators see it.

mod cluster_state;

use crate::agent::Agent;
use crate::agent::core::{Core, Phase};
use crate::agent::recovery::split_brain::ForeignMembers;
use crate::agent::session::node_candidate::NodeCandidate;
use crate::agent::tracking::memory_capacity::MemoryHeadroom;
use crate::limits::REFUSAL_TTL_MS;
use crate::replication::candidate::editors::Editors;
use crate::replication::candidate::rollback::RollbackState;
use crate::replication::state::{Lock, LockTarget, State};
use quorate_model::base::ids::{Incarnation, LogIndex, SessionKey, Term};
use quorate_model::base::time::{Timestamp, WallTime};
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::etag_revisions::{Etag, Versions};
use quorate_model::datastore::partial_locks::LockGrant;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::edit::member_changes::with_local_data_of;
use quorate_model::request::operations::family_of;
use quorate_model::state::view::{
    AckDegraded, Blocker, JoinProgress, LockState, PendingCommit, View,
};
use quorate_model::yang::tree::Tree;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Counters and other status information for operators.
#[derive(Debug, Clone, Default)]
pub(super) struct StatusInfo {
    pub(super) committed_count: u64,
    pub(super) failed_count: u64,
    pub(super) ack_degraded: AckDegraded,
    pub(super) leadership_changes: u64,
    pub(super) last_leadership_change: Option<WallTime>,
    /// The last known leader, with its term.
    pub(super) last_leader: Option<(Term, Incarnation)>,
    /// The leader before it, with its term.
    pub(super) previous_leader: Option<(Term, Incarnation)>,
    pub(super) snapshot_index: LogIndex,
    pub(super) join_progress: Option<JoinProgress>,
    pub(super) set_aside_files: Vec<String>,
    /// The size of running in memory when it was last measured.
    pub(super) measured_bytes: usize,
    pub(super) headroom: MemoryHeadroom,
    /// See `View::replaced_bytes`.
    pub(super) replaced_bytes: u64,
    /// The members that run, but whose connection is refused, with the reason and the time at which
    /// it was last reported.
    pub(super) refused_peers: BTreeMap<Incarnation, (String, Timestamp)>,
    /// The versions of the programs of the connected members.
    pub(super) versions: imbl::OrdMap<Incarnation, String>,
    pub(super) foreign_members: ForeignMembers,
    /// The members that a new node has asked to replace while there was no leader, with the time.
    pub(super) empty_members: BTreeMap<Incarnation, Timestamp>,
}

impl StatusInfo {
    /// Returns why the connection with the member is refused, if this was reported lately.
    pub(super) fn refusal_reason(&self, member: Incarnation, now: Timestamp) -> Option<String> {
        let (why, at) = self.refused_peers.get(&member)?;
        (now.ms_since(*at) <= REFUSAL_TTL_MS).then(|| why.clone())
    }
}

impl Agent {
    pub(super) fn view(&mut self) -> View {
        let (sessions, running) =
            (self.session.published_sessions(), self.member.effective_running(&self.ctx));
        let shares_candidate = self.ctx.shares_candidate();
        // Data of earlier YANG modules are not shown before they are converted.
        let publish = |tree: &Tree| match self.ctx.state.previous_schema {
            None => tree.clone(),
            Some(_) => Tree::empty(tree.seed),
        };
        let edited = self.candidate_content();
        // The node-local data in the candidate may be those of another member (PROTOCOL Q5).
        let logged = self.ctx.state.candidate.as_ref().filter(|_| shares_candidate);
        let is_foreign = logged.is_some_and(|shared| shared.member != self.ctx.own_name());
        let publish_local = |tree: &Tree| match is_foreign {
            true => publish(&with_local_data_of(&self.ctx.state.running, tree, &running)),
            false => publish(tree),
        };
        View {
            running: publish(&running),
            has_member_applications: self.ctx.peers.applications.has_relevant_remote(),
            oldest_revision: self.ctx.state.oldest_revision(),
            changed_bytes: self.ctx.state.kept_revisions.newest().map_or(0, |kept| kept.weight()),
            replaced_bytes: self.ctx.info.replaced_bytes,
            provisional: self
                .member
                .is_provisional()
                .then(|| publish(&self.member.with_provisional(&self.ctx, running.clone()))),
            members: self
                .ctx
                .state
                .running
                .layout()
                .filter(|_| self.ctx.state.previous_schema.is_none())
                .map(|_| self.ctx.state.running.clone()),
            candidate: match edited {
                Some((edited, rollback_state, _)) => {
                    Some(publish_local(rollback_state.visible_to(edited, None).tree()))
                }
                None => shares_candidate.then(|| publish(&running)),
            },
            authors_candidate: edited.and_then(|(edited, rollback_state, _)| {
                Some((rollback_state.author()?, publish_local(edited.tree())))
            }),
            shares_candidate,
            host_keys: self.ctx.state.shared_host_keys(),
            web_logins: self.ctx.state.web_logins.clone(),
            released_validators: self.ctx.parameters.validators.released_validators.clone(),
            startup: None,
            web_origin: None,
            is_open: self.ctx.is_serving,
            misses_commits: self.ctx.peers.misses_commits(),
            is_recovering: self.ctx.phase == Phase::Recovering,
            // Without a leader, readers may see another revision.
            versions: self
                .member
                .fallback_revision(&self.ctx)
                .is_none()
                .then(|| self.ctx.etag_versions(&self.ctx.state)),
            partial_locks: self.ctx.state.partial_locks.clone(),
            sessions,
            locks: self.lock_states(),
            cluster: Arc::new(self.cluster_view()),
            copies: self.sharing.copies(),
            leader_term: self
                .ctx
                .node
                .leader()
                .filter(|leader| {
                    self.ctx.state.members.len() > 1 && self.ctx.state.member(*leader).is_some()
                })
                .map(|_| self.ctx.node.term().0),
            leads: self.ctx.node.is_leader(),
        }
    }

    /// Returns the candidate that the clients of this node use. That of the cluster exists only with edits.
    fn candidate_content(&self) -> Option<(&Candidate, &RollbackState, &Editors)> {
        if !self.ctx.shares_candidate() {
            return self.session.candidate().map(NodeCandidate::content);
        }
        let shared = self.ctx.state.candidate.as_deref()?;
        Some((&shared.candidate, &shared.rollback, &shared.editors))
    }

    fn lock_states(&self) -> Vec<LockState> {
        let logged = |target, datastore| {
            self.ctx
                .state
                .lock(target)
                .map(|lock| LockState { datastore, holder: lock_holder(&self.ctx.state, lock) })
        };
        let candidate = match self.ctx.shares_candidate() {
            true => logged(LockTarget::Candidate, Datastore::Candidate),
            false => self.session.candidate().and_then(NodeCandidate::lock_state),
        };
        let startup = logged(LockTarget::Startup, Datastore::Startup);
        [logged(LockTarget::Running, Datastore::Running), candidate, startup]
            .into_iter()
            .flatten()
            .collect()
    }
}

impl Core {
    /// Returns the bytes that this member has for running.
    pub(super) fn memory_for_running(&self) -> usize {
        self.parameters.memory.configuration()
    }

    /// Measures the real size of running, if the estimate exceeds the memory limit.
    pub(super) fn measure_running(&mut self) {
        self.info.headroom.measure_if_due(&self.state, self.parameters.memory);

        let is_measured = self.info.measured_bytes == self.state.memory_estimate;
        if !is_measured && self.state.memory_estimate > self.memory_for_running() {
            self.state.memory_estimate = self.state.measure_memory();
            self.info.measured_bytes = self.state.memory_estimate;
            // The previews still have the estimate.
            self.previews.clear();
        }
    }

    /// Sets the names of the files in the data directory with data that did not fit the YANG
    /// modules.
    pub(super) fn record_set_aside(&mut self, files: Vec<String>) {
        self.info.set_aside_files = files;
        self.view_is_stale = true;
    }

    /// Returns the seconds until the pending confirmed commit is rolled back.
    fn confirm_within_s(&self) -> Option<u64> {
        let pending = self.state.confirmed.as_ref()?;
        let (_, mut age_ms) = self.confirmed_commit_age(self.now)?;

        // A member that has started in the meantime has only the wall clock.
        let boot = (self.parameters.incarnation, self.parameters.boot.counter);
        if !pending.alive_boots.contains(&boot) {
            let (_, since) = pending.holder.as_ref()?;
            age_ms = age_ms.max(self.now.wall.0.saturating_sub(since.0));
        }
        Some(u64::from(pending.timeout_s).saturating_sub(age_ms / 1000))
    }

    pub(super) fn etag_versions(&self, state: &State) -> Versions {
        Versions {
            newest: Etag::new(state.revision, self.parameters.lineage.0),
            etag_revisions: state.etag_revisions.clone(),
            changed_at: state.event_time,
        }
    }
}

/// Describes a session that keeps others from changing the configuration.
pub(super) fn blocker(
    state: &State,
    session: SessionKey,
    user: &str,
    since: Option<WallTime>,
) -> Blocker {
    let member = state.member(session.incarnation);
    Blocker {
        session: session.id,
        user: user.to_owned(),
        member: member.map_or_else(String::new, |member| member.name.to_string()),
        since,
    }
}

/// Describes the session that holds a lock on running.
pub(super) fn lock_holder(state: &State, lock: &Lock) -> Blocker {
    blocker(state, lock.session, &lock.user, Some(lock.at))
}

/// Describes the holder of a partial lock.
pub(super) fn partial_holder(state: &State, grant: &LockGrant) -> Blocker {
    blocker(state, grant.session, &grant.user, Some(grant.at))
}

/// Describes the pending confirmed commit, and the session that started or last extended it.
pub(super) fn pending_commit(state: &State) -> Option<PendingCommit> {
    let pending = state.confirmed.as_ref()?;
    let (user, since) = pending.holder.clone().unzip();
    let owner = blocker(state, pending.owner, &user.unwrap_or_default(), since);
    let family = pending.persist_id.as_deref().and_then(family_of).map(str::to_owned);
    Some(PendingCommit {
        owner,
        is_persistent: pending.persist_id.is_some(),
        family,
        remaining_s: None,
    })
}
