//! The state of the cluster for operators. It is computed only when somebody reads it.

use super::{StatusInfo, pending_commit};
use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::member::overload::Slowness;
use crate::agent::peers::Peers;
use crate::agent::peers::settings::SettingDifferences;
use crate::agent::request::access_control::enforcement;
use crate::agent::sharing::{ApplicationReports, KnownReports};
use crate::agent::{Agent, OwnValidators};
use crate::limits::{EMPTY_MEMBER_MS, HISTORY_SHOWN_MAX, KEEPALIVE_MS};
use crate::raft::{PeerState, RaftStatus, Role};
use crate::replication::candidate::editors::Editors;
use crate::replication::state::history_marks;
use crate::replication::state::{HistoryRecord, Member, State};
use quorate_model::base::cluster::models::{ModelOffer, ServedModels};
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, Term};
use quorate_model::base::limits::CLOCK_DIFFERENCE_MS_MAX;
use quorate_model::base::time::{Timestamp, WallTime};
use quorate_model::state::cluster::pair::PairState;
use quorate_model::state::cluster::split::AddressClaim;
use quorate_model::state::view::candidate_editors::CandidateChanges;
use quorate_model::state::view::member_info::MemberInfo;
use quorate_model::state::view::state_copies::{CopySummary, StateCopies};
use quorate_model::state::view::{
    ClusterState, ClusterView, HistoryLine, LockState, MemberProgress, MemberState, NodePhase,
    OwnDataState, PendingCommit,
};
use quorate_model::vip::HelperProblem;
use quorate_model::yang::schema::Schema;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The maximum time since the last keepalive of a member that counts as active, in milliseconds.
const ACTIVE_MS: u64 = KEEPALIVE_MS * 10;

impl Agent {
    /// Returns the state of the cluster. It is computed only when somebody reads it.
    pub(super) fn cluster_view(&self) -> ClusterView {
        let parameters = &self.ctx.parameters;
        let reports = self.sharing.reports();
        let snapshot = StatusSnapshot {
            cluster_id: parameters.cluster.0,
            lineage: parameters.lineage.0,
            node_name: parameters.name.clone(),
            boot: parameters.boot.counter,
            schema: Arc::clone(&self.ctx.schema),
            phase: node_phase(&self.ctx),
            status: self.ctx.node.status(),
            last_term: self.ctx.node.last_position().term,
            applied: self.ctx.applied,
            state: self.ctx.state.clone(),
            queue_length: self.leader.queue_length(),
            info: self.ctx.info.clone(),
            now: self.ctx.now.monotonic,
            wall: self.ctx.now.wall,
            last_seen_ms: self.ctx.peers.last_seen_ms(&self.ctx.core),
            connected: self.ctx.peers.connected().clone(),
            broken_links: self.ctx.peers.links.broken_links().to_vec(),
            disks_full: self.ctx.peers.disks_full(&self.ctx.core),
            differences: self.ctx.peers.settings.differences(),
            member_info: Arc::clone(self.ctx.peers.settings.member_info()),
            confirm_within_s: self.ctx.confirm_within_s(),
            served_models: self.ctx.switchover.served(&self.ctx.state, self.ctx.applied),
            learner_timeout_ms: self.ctx.parameters.seeds.learner_timeout_ms,
            excused_applications: self.member.exempt_applications(&self.ctx, &reports),
            awaited_applications: self.member.applications_elsewhere(&self.ctx, &reports),
            tracks_validators: self.ctx.tracks_validators(&self.ctx.state),
            validators: Arc::clone(&parameters.validators),
            seed_count: self.ctx.parameters.seeds.count,
            offers: self.ctx.switchover.offers(&self.ctx.state),
            reports,
            copies: self.sharing.copies(),
            own_data: self.member.local_data_state(&self.ctx),
            fallback_revision: self.member.fallback_revision(&self.ctx),
            slowness: self.member.slowness(),
            running_bytes_max: self.ctx.memory_for_running(),
            applications: self.ctx.peers.applications.clone(),
            helper_problem: self.ctx.peers.vip_problem(&self.ctx.core),
            held_addresses: self.ctx.peers.held_addresses(),
            address_claim: self.member.address_claim(&self.ctx),
            keeps_data: parameters.keeps_data,
            pair: self.ctx.pair.pair_state(),
            locks: self.lock_states(),
            editors: self
                .candidate_content()
                .filter(|(edited, rollback_state, _)| {
                    !rollback_state.visible_to(edited, None).equals_base()
                })
                .map(|(_, _, editors)| editors.clone()),
        };
        let pair = snapshot.pair.clone();
        ClusterView::new(snapshot.state.revision.0, move || snapshot.cluster_state())
            .with_pair(pair)
    }
}

fn node_phase(ctx: &AgentContext) -> NodePhase {
    let has_others = matches!(ctx.phase, Phase::Recovering | Phase::Ready);
    let has_others = has_others && !ctx.state.members.is_empty();
    if has_others && ctx.leaderless_since.is_some() && ctx.peers.sees_only_unknown_members() {
        return NodePhase::Outdated;
    }
    match ctx.phase {
        Phase::Recovering if ctx.state.members.is_empty() && !ctx.peers.is_standalone => {
            NodePhase::Joining
        }
        Phase::Recovering if ctx.state.previous_schema.is_some() => NodePhase::Converting,
        Phase::Recovering if ctx.node.leader().is_some() => NodePhase::Syncing,
        Phase::Recovering | Phase::Starting if ctx.is_serving => NodePhase::Stale,
        Phase::Recovering => NodePhase::Recovering,
        Phase::Starting if ctx.awaits_configuration() => NodePhase::Unconfigured,
        Phase::Starting => NodePhase::Subscribers,
        Phase::Unfounded => NodePhase::Unfounded,
        Phase::Ready if ctx.is_diverged => NodePhase::Diverged,
        Phase::Ready if Peers::is_out_of_space(ctx) => NodePhase::Syncing,
        Phase::Ready
            if !ctx.is_serving
                && ctx.parameters.seeds.awaits_other_seeds(&ctx.state, &ctx.node.conf_state()) =>
        {
            NodePhase::Recovering
        }
        Phase::Ready if !ctx.is_serving => NodePhase::Subscribers,
        Phase::Ready if ctx.leaderless_since.is_some() => NodePhase::Stale,
        Phase::Ready => NodePhase::Ready,
        Phase::Quarantined => NodePhase::Quarantined,
        Phase::Stopped => NodePhase::Stopped,
    }
}

/// The values at one moment, from which the state of the cluster is computed. They are cheap to
/// copy, because trees and maps are shared.
struct StatusSnapshot {
    cluster_id: u128,
    lineage: u128,
    node_name: String,
    boot: u64,
    schema: Arc<Schema>,
    phase: NodePhase,
    status: RaftStatus,
    last_term: Term,
    applied: LogIndex,
    state: State,
    queue_length: usize,
    info: StatusInfo,
    now: Timestamp,
    wall: WallTime,
    /// Milliseconds since the last keepalive of each member. A follower knows only of a busy leader.
    last_seen_ms: BTreeMap<Incarnation, u64>,
    connected: BTreeSet<Incarnation>,
    broken_links: Vec<[Incarnation; 2]>,
    disks_full: BTreeSet<Incarnation>,
    differences: Arc<BTreeMap<Incarnation, SettingDifferences>>,
    member_info: Arc<BTreeMap<Incarnation, MemberInfo>>,
    confirm_within_s: Option<u64>,
    served_models: ServedModels,
    learner_timeout_ms: Option<u64>,
    excused_applications: Vec<String>,
    awaited_applications: Vec<String>,
    tracks_validators: bool,
    validators: Arc<OwnValidators>,
    seed_count: u64,
    offers: BTreeMap<Incarnation, ModelOffer>,
    reports: KnownReports,
    copies: Arc<StateCopies>,
    own_data: OwnDataState,
    fallback_revision: Option<Revision>,
    slowness: Slowness,
    running_bytes_max: usize,
    applications: ApplicationReports,
    helper_problem: Option<HelperProblem>,
    held_addresses: Option<String>,
    address_claim: AddressClaim,
    keeps_data: bool,
    pair: Option<PairState>,
    locks: Vec<LockState>,
    /// `None` if the candidate has no changes.
    editors: Option<Editors>,
}

impl StatusSnapshot {
    fn name_of(&self, incarnation: Incarnation) -> String {
        let member = self.state.member(incarnation);
        member.map_or_else(|| incarnation.to_string(), |member| member.name.to_string())
    }

    fn candidate_changes(&self) -> Option<CandidateChanges> {
        let editors = self.editors.as_ref()?;
        Some(match self.state.candidate.as_ref().filter(|shared| shared.editors == *editors) {
            Some(shared) => {
                shared.changes_at(self.state.models(&self.schema), &self.state, self.wall)
            }
            None => editors.changes_at(self.wall),
        })
    }

    fn role(&self) -> &'static str {
        match self.status.role {
            Role::Leader => "leader",
            Role::Candidate => "candidate",
            Role::PreCandidate => "pre-candidate",
            Role::Follower if self.status.conf_state.learners.contains(&self.status.id) => {
                "learner"
            }
            Role::Follower => "follower",
        }
    }

    #[expect(clippy::too_many_lines, reason = "one line for each field")]
    fn cluster_state(&self) -> ClusterState {
        let Self { state, status, info, .. } = self;
        let cluster_identity = state.cluster_identity.as_ref();
        ClusterState {
            cluster_name: cluster_identity
                .map(|identity| identity.name.clone())
                .unwrap_or_default(),
            cluster_id: self.cluster_id,
            lineage: self.lineage,
            node_name: self.node_name.clone(),
            incarnation: status.id.0,
            boot: self.boot,
            phase: self.phase,
            role: self.role(),
            term: status.term.0,
            // A quarantined member does not learn of a new leader.
            leader: status
                .leader
                .filter(|_| self.phase != NodePhase::Quarantined)
                .map(|leader| self.name_of(leader)),
            voted_for: status.vote.map(|vote| self.name_of(vote)),
            policy: state.policy,
            is_read_only: state.is_read_only,
            voting_site: state.voting_site.as_ref().map(|site| site.name.to_string()),
            left_addresses: state.voting_site.as_ref().and_then(|site| site.left_addresses.clone()),
            first_index: status.first_index.0,
            last_index: status.last_index.0,
            last_term: self.last_term.0,
            commit_index: status.committed.0,
            applied_index: self.applied.0,
            snapshot_index: info.snapshot_index.0,
            revision: state.revision.0,
            digest: state.running.digest(state.models(&self.schema)).to_string(),
            schema_id: state.schema_id.to_string(),
            served_models: self.served_models,
            learner_timeout_ms: self.learner_timeout_ms,
            excused_applications: self.excused_applications.clone(),
            awaited_applications: self.awaited_applications.clone(),
            knows_validators: self.tracks_validators,
            validators: match self.tracks_validators {
                true => self.validators.states(state, status.id),
                false => Vec::new(),
            },
            logged_validators: state
                .validators
                .on_member(status.id)
                .registered
                .keys()
                .cloned()
                .collect(),
            seed_count: self.seed_count,
            foreign_members: info.foreign_members.addresses(self.now),
            host_keys: state.shared_host_keys().map(|keys| keys.public.clone()).unwrap_or_default(),
            feature_level: state.level.0,
            access_control: enforcement(state, &self.schema),
            outgoing_voters: self.outgoing_voters(),
            members: state.members.iter().map(|member| self.member_state(member)).collect(),
            committed: info.committed_count,
            failed: info.failed_count,
            ack_degraded: info.ack_degraded.clone(),
            locks: self.locks.clone(),
            confirmed: self.confirmed(),
            candidate_changes: self.candidate_changes(),
            queue: u64::try_from(self.queue_length).unwrap_or(u64::MAX),
            leadership_changes: info.leadership_changes,
            last_leadership_change: info.last_leadership_change,
            last_commit: last_commit(state),
            join_progress: info.join_progress,
            set_aside: info.set_aside_files.clone(),
            layout: state.running.layout_paths(),
            previous_members: departed_members(state),
            member_alarms: self.reports.alarms(state),
            removed_members: history_marks::removed_members(state),
            member_applications: self.applications.remote_reports(state),
            waits: self.reports.waits(),
            copies: self.copy_summaries(),
            own_data: self.own_data.clone(),
            before_unconfirmed: self.fallback_revision.map(|revision| revision.0),
            events_ahead: self.events_ahead(),
            helper_problem: self.helper_problem,
            held_addresses: self.held_addresses.clone(),
            address_claim: self.address_claim.clone(),
            keeps_data: self.keeps_data,
            pair: self.pair.clone(),
            is_disk_slow: self.slowness.is_disk_slow,
            is_thread_slow: self.slowness.is_thread_slow,
            exceeded_memory: Some(self.running_bytes_max)
                .filter(|max| state.memory_estimate > *max),
            exceeded_safe_memory: self.info.headroom.exceeded_limit,
            tokens: state.tokens.iter().map(|token| token.digest).collect(),
            history: history(state),
        }
    }

    fn confirmed(&self) -> Option<PendingCommit> {
        Some(PendingCommit { remaining_s: self.confirm_within_s, ..pending_commit(&self.state)? })
    }

    fn outgoing_voters(&self) -> Vec<String> {
        self.status.conf_state.voters_outgoing.iter().map(|voter| self.name_of(*voter)).collect()
    }

    fn events_ahead(&self) -> Option<WallTime> {
        let time = WallTime(self.state.event_time.0 / 1000);
        (time.0.saturating_sub(self.wall.0) > CLOCK_DIFFERENCE_MS_MAX).then_some(time)
    }

    fn copy_summaries(&self) -> Vec<CopySummary> {
        let kept = self.copies.iter().filter(|(_, copy)| !copy.is_adopted());
        let all = kept.map(|((member, application), copy)| CopySummary {
            member: self.name_of(*member),
            application: application.clone(),
            age_ms: copy.age_ms(self.now),
            bytes: copy.bytes.len(),
        });
        all.collect()
    }

    fn member_state(&self, member: &Member) -> MemberState {
        let status = &self.status;
        let progress = status.peers.iter().find(|peer| peer.member == member.incarnation);
        let last_seen_ms = self.last_seen_ms.get(&member.incarnation).copied();
        let is_own = member.incarnation == status.id;
        let connected = self.connected.contains(&member.incarnation);
        let broken = self.broken_links.iter().filter(|link| link.contains(&member.incarnation));
        let others = broken.flatten().filter(|other| self.state.member(**other).is_some());
        let others = others.filter(|other| **other != member.incarnation);
        let empty_at =
            self.info.empty_members.get(&member.incarnation).filter(|_| status.leader.is_none());
        let version = if is_own {
            Some(env!("CARGO_PKG_VERSION").to_owned())
        } else {
            self.info.versions.get(&member.incarnation).cloned()
        };
        let differences = self.differences.get(&member.incarnation).cloned().unwrap_or_default();

        MemberState {
            version,
            name: member.name.to_string(),
            incarnation: member.incarnation.0,
            address: member.address.to_string(),
            voter: status.conf_state.voters.contains(&member.incarnation),
            connected: is_own || connected,
            stays_learner: member.role.stays_learner,
            is_witness: member.role.is_witness,
            is_down: !member.is_up,
            broken_links: others.map(|other| self.name_of(*other)).collect(),
            newest_feature_level: member.newest_level.0,
            active: is_own || connected && last_seen_ms.is_none_or(|ms| ms <= ACTIVE_MS),
            last_contact_ms: last_seen_ms,
            other_settings: differences.alarming,
            harmless_differences: differences.minor,
            info: self.member_info.get(&member.incarnation).cloned(),
            offer: self.offers.get(&member.incarnation).cloned(),
            disk_full: self.disks_full.contains(&member.incarnation),
            is_empty: !connected
                && empty_at.is_some_and(|at| self.now.ms_since(*at) <= EMPTY_MEMBER_MS),
            refused: self.info.refusal_reason(member.incarnation, self.now).unwrap_or_default(),
            progress: progress.map(|peer| MemberProgress {
                matched: peer.matched.0,
                lag: status.last_index.0.saturating_sub(peer.matched.0),
                state: match peer.state {
                    PeerState::Probe => "probe",
                    PeerState::Replicate => "replicate",
                    PeerState::Snapshot => "snapshot",
                },
            }),
        }
    }
}

/// Returns the time of the last commit. The log has it, so it is the same after a restart. Later lines
/// with the same revision are changes of the cluster.
fn last_commit(state: &State) -> Option<WallTime> {
    let lines = state.history.iter().rev().take_while(|line| line.revision == state.revision);
    lines.last().filter(|line| line.revision.0 > 0).map(|line| line.at)
}

fn departed_members(state: &State) -> Vec<String> {
    let owners = state.running.owners();
    owners.filter(|owner| state.member_named(owner).is_none()).map(ToString::to_string).collect()
}

fn history(state: &State) -> Vec<HistoryLine> {
    state.history.iter().rev().take(HISTORY_SHOWN_MAX).map(|line| history_line(line)).collect()
}

fn history_line(line: &HistoryRecord) -> HistoryLine {
    let (comment, confirmed) = history_marks::split(line.comment.as_deref());
    HistoryLine {
        number: line.number,
        revision: line.revision.0,
        transaction: line.txid.map_or_else(String::new, |txid| txid.to_string()),
        user: line.user.to_string(),
        session: line.session,
        at: line.at,
        origin: line.origin.to_string(),
        comment: comment.map(str::to_owned),
        confirmed,
    }
}
