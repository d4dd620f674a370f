//! The header of a snapshot, which has everything except the trees. Feature levels append parts to it.

use super::{SnapshotError, error};
use crate::level::{FeatureLevel, ONE_CANDIDATE};
use crate::replication::candidate::editors::Editors;
use crate::replication::candidate::lost_edits::LostEdits;
use crate::replication::candidate::step::{CandidateStep, StepBase, StoredRollbackState};
use crate::replication::state::idempotency::StoredKey;
use crate::replication::state::{
    ClusterIdentity, ElectionRole, HistoryRecord, Lock, Member, State, Token,
};
use crate::replication::stored_levels::{
    CONVERGENCE, HOLDERS, LOCAL_DATA, ONE_DEVICE, PARTIAL_LOCKS, ROLES, SEEDS, WEB_LOGINS,
};
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Digest, Incarnation, LogIndex, Revision, SessionKey, TxId};
use quorate_model::base::time::{LogTime, WallTime};
use quorate_model::datastore::running::LocalDifference;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Seed;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
pub(super) struct StateHeader {
    /// The feature level in whose formats the snapshot is written.
    pub(super) level: FeatureLevel,
    pub(super) schema_id: Digest,
    pub(super) seed: Seed,
    pub(super) revision: Revision,
    pub(super) members: Vec<Member>,
    pub(super) locks: Vec<Lock>,
    pub(super) confirmed: Option<StoredConfirmedCommit>,
    pub(super) committed_txs: Vec<(TxId, Revision)>,
    pub(super) applied_requests: Vec<TxId>,
    /// The numbers and costs of the earlier revisions, oldest first.
    pub(super) kept_revisions: Vec<(Revision, u64)>,
    pub(super) history: Vec<Arc<HistoryRecord>>,
    pub(super) idempotency_keys: (Vec<StoredKey>, Option<LogTime>),
    pub(super) time: LogTime,
    pub(super) next_session_id: u32,
    pub(super) next_incarnation: u64,
    pub(super) cluster_identity: Option<Arc<ClusterIdentity>>,
    pub(super) tokens: Vec<Token>,
    pub(super) policy: Policy,
}

/// The part of the header that the feature level `HOLDERS` has added.
#[derive(Serialize, Deserialize, Default)]
pub(super) struct HoldersPart {
    /// The users who hold `StateHeader::locks`.
    pub(super) locks: Vec<SmolStr>,
    pub(super) confirmed: Option<(SmolStr, WallTime)>,
}

/// The part of the header that the feature level `LOCAL_DATA` has added.
#[derive(Serialize, Deserialize, Default)]
pub(super) struct LocalPart {
    pub(super) running: LocalDifference,
    /// The difference from running.
    pub(super) confirmed: LocalDifference,
    /// For each earlier revision, the difference from the next newer one. Those without one are left out.
    pub(super) kept: BTreeMap<Revision, Arc<LocalDifference>>,
}

/// The part of the header that the feature level `ROLES` has added.
#[derive(Serialize, Deserialize)]
pub(super) struct RolesPart {
    /// The roles of `StateHeader::members`.
    pub(super) members: Vec<ElectionRole>,
    pub(super) is_read_only: bool,
}

/// The part of the header that the feature level `ONE_DEVICE` has added.
#[derive(Serialize, Deserialize, Default)]
pub(super) struct DevicePart {
    pub(super) host_keys: Option<Arc<HostKeys>>,
    pub(super) candidate: Option<CandidateStep>,
}

/// The part of the header that the feature level `ONE_CANDIDATE` has added.
#[derive(Serialize, Deserialize, Default)]
pub(super) struct CandidatePart {
    pub(super) editors: Editors,
    pub(super) lost_edits: LostEdits,
}

impl DevicePart {
    fn from_state(state: &State, schema: &Schema) -> Self {
        let step = |candidate| {
            CandidateStep::between(StepBase::for_snapshot(schema, &state.running), candidate)
        };
        Self { host_keys: state.host_keys.clone(), candidate: state.candidate.as_deref().map(step) }
    }
}

impl LocalPart {
    fn from_state(state: &State, schema: &Schema) -> Self {
        let confirmed = state
            .confirmed
            .as_ref()
            .map(|pending| state.running.local_difference(&pending.base, schema));
        let kept = state.kept_revisions.local_reverse_diffs(&state.running, schema);
        Self {
            running: LocalDifference::from_running(&state.running, schema),
            confirmed: confirmed.unwrap_or_default(),
            kept: kept.filter(|(_, difference)| !difference.is_empty()).collect(),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredConfirmedCommit {
    pub(super) generation: LogIndex,
    pub(super) persist_id: Option<String>,
    pub(super) owner: SessionKey,
    pub(super) base_revision: Revision,
    pub(super) timeout_s: u32,
    pub(super) alive_boots: Vec<(Incarnation, u64)>,
}

/// Appends the parts that the feature levels have added to the header.
pub(super) fn with_later_parts(
    mut header: Vec<u8>,
    state: &State,
    schema: &Schema,
) -> Result<Vec<u8>, SnapshotError> {
    if state.level >= HOLDERS {
        let holders = HoldersPart {
            locks: state.locks.iter().map(|lock| lock.user.clone()).collect(),
            confirmed: state.confirmed.as_ref().and_then(|pending| pending.holder.clone()),
        };
        postcard::to_extend(&holders, &mut header).map_err(error)?;
    }
    if state.level >= LOCAL_DATA {
        postcard::to_extend(&LocalPart::from_state(state, schema), &mut header).map_err(error)?;
    }
    if state.level >= ROLES {
        let members = state.members.iter().map(|member| member.role).collect();
        let roles = RolesPart { members, is_read_only: state.is_read_only };
        postcard::to_extend(&roles, &mut header).map_err(error)?;
    }
    if state.level >= SEEDS {
        let learner_tokens =
            state.tokens.iter().filter(|token| token.is_learner).map(|token| token.digest);
        postcard::to_extend(&Vec::from_iter(learner_tokens), &mut header).map_err(error)?;
    }
    if state.level >= ONE_DEVICE {
        postcard::to_extend(&DevicePart::from_state(state, schema), &mut header).map_err(error)?;
    }
    if state.level >= PARTIAL_LOCKS {
        let parts = (state.partial_locks.named(schema), state.etag_revisions.named(schema));
        postcard::to_extend(&parts, &mut header).map_err(error)?;
    }
    if state.level >= WEB_LOGINS {
        postcard::to_extend(&state.web_logins, &mut header).map_err(error)?;
    }
    postcard::to_extend(&state.event_time, &mut header).map_err(error)?;
    if state.level >= CONVERGENCE {
        postcard::to_extend(&StoredRollbackState::from_state(state, schema), &mut header)
            .map_err(error)?;
        postcard::to_extend(&state.voting_site, &mut header).map_err(error)?;
    }
    if state.level >= ONE_CANDIDATE {
        let editors = state.candidate.as_ref().map(|shared| shared.editors.clone());
        let part =
            CandidatePart { editors: editors.unwrap_or_default(), lost_edits: state.lost_edits };
        postcard::to_extend(&(part, &state.validators), &mut header).map_err(error)?;
    }
    Ok(header)
}
