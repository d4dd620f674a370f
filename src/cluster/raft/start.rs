//! The configuration of a node, and the checks of the recovered log when it starts.

use crate::limits::{
    RAFT_COMMITTED_BYTES_MAX, RAFT_INFLIGHT_MESSAGES_MAX, RAFT_MESSAGE_BYTES,
    RAFT_UNCOMMITTED_BYTES_MAX,
};
use crate::raft::election::NEVER;
use crate::raft::{EntryKind, HardState, LogEntry, LogPosition, MembershipChange, RecoveredLog};
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use raft::Config;
use serde::{Deserialize, Serialize};

/// The configuration of a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RaftConfig {
    /// The Raft id of this member.
    pub id: Incarnation,
    /// The voters, if there is no snapshot yet. Until there is one, they must be the same on every
    /// member and at every start. Empty for a member that will receive a snapshot.
    pub voters: Vec<Incarnation>,
    /// The seed for the election timeouts.
    pub seed: u64,
    /// The number of ticks without a leader after which a follower may start an election. It waits
    /// up to twice as long.
    pub election_ticks: usize,
    /// The number of ticks between two heartbeats.
    pub heartbeat_ticks: usize,
}

/// The reason why a node cannot start.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RaftStartError {
    /// The recovered log contradicts itself. A member that started with it could vote twice in a
    /// term, or lose entries that it has acknowledged.
    #[error("the recovered log is inconsistent: {0}")]
    Inconsistent(String),
    /// The configuration is not valid.
    #[error("the Raft configuration is not valid: {0}")]
    Configuration(String),
}

/// Returns the configuration for the `raft` crate.
pub(super) fn crate_config(config: &RaftConfig, applied: LogIndex) -> Config {
    Config {
        id: config.id.0,
        election_tick: config.election_ticks,
        heartbeat_tick: config.heartbeat_ticks,
        // The timeout of the crate never ends, because `ElectionTimeouts` starts the elections.
        min_election_tick: NEVER,
        max_election_tick: NEVER.saturating_add(1),
        applied: applied.0,
        max_size_per_msg: RAFT_MESSAGE_BYTES,
        max_inflight_msgs: RAFT_INFLIGHT_MESSAGES_MAX,
        max_uncommitted_size: RAFT_UNCOMMITTED_BYTES_MAX,
        max_committed_size_per_ready: RAFT_COMMITTED_BYTES_MAX,
        check_quorum: true,
        pre_vote: true,
        ..Config::default()
    }
}

/// Checks the recovered log. The `raft` crate would panic if it contradicts itself.
pub(super) fn check_recovered(recovered: &RecoveredLog) -> Result<(), RaftStartError> {
    let inconsistent = |what: String| Err(RaftStartError::Inconsistent(what));
    if let Some(flaw) =
        recovered.snapshot.as_ref().and_then(|snapshot| snapshot.conf_state.inconsistency())
    {
        return inconsistent(format!("the members in the snapshot are not valid: {flaw}"));
    }
    let mut before = recovered.base();
    for entry in &recovered.entries {
        let LogEntry { index, term, kind, data } = entry;
        if index.0 != before.index.0 + 1 || *term < before.term || *term == Term(0) {
            return inconsistent(format!("entry {index} of term {term} cannot follow {before:?}"));
        }
        if *kind == EntryKind::Membership
            && let Err(what) = MembershipChange::decode(data)
        {
            return inconsistent(format!("entry {index} is not valid: {what}"));
        }
        before = LogPosition { index: *index, term: *term };
    }
    let HardState { term, committed, .. } = recovered.hard_state;
    if committed > before.index {
        return inconsistent(format!(
            "entry {committed} is committed, but the log ends at {}",
            before.index
        ));
    }
    if term < before.term {
        return inconsistent(format!(
            "the term is {term}, but the last entry has term {}",
            before.term
        ));
    }
    Ok(())
}
