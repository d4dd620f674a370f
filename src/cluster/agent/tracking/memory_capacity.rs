//! The memory that all members have for replicated data (PROTOCOL M10).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::tracking::head::ProposalError;
use crate::replication::candidate::CandidateRequest;
use crate::replication::message::RequestBody;
use crate::replication::state::State;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::memory::MemoryShares;
use quorate_model::datastore::running::Running;
use quorate_model::request::error::RequestError;

/// The least memory for one byte of encoded data: as a message, as a request, and in a tree.
const DECODED_PER_BYTE: usize = 3;

/// Detects when running leaves too little memory for its copies. A measurement walks through
/// running, so it is repeated only after many changes.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::agent) struct MemoryHeadroom {
    /// The bytes that may change before the next measurement.
    slack_bytes: u64,
    /// See `ClusterState::exceeded_safe_memory`.
    pub(in crate::agent) exceeded_limit: Option<usize>,
}

impl MemoryHeadroom {
    /// Records the change that has led to this state.
    pub(in crate::agent) fn record_change(&mut self, state: &State) {
        let bytes = state.kept_revisions.newest().map_or(u64::MAX, |change| change.weight());
        self.slack_bytes = self.slack_bytes.saturating_sub(bytes);
    }

    pub(in crate::agent) fn measure_if_due(&mut self, state: &State, memory: MemoryShares) {
        let Some(safe) = memory.safe_configuration().filter(|safe| state.memory_estimate > *safe)
        else {
            *self = Self::default();
            return;
        };
        if self.slack_bytes == 0 {
            let bytes = state.running.bytes_not_shared_with(&Running::default(), safe);
            self.exceeded_limit = (bytes > safe).then_some(safe);
            self.slack_bytes = u64::try_from(safe / 16).unwrap_or(u64::MAX);
        }
    }
}

/// Returns the least memory that a member has for running, and that member.
pub(in crate::agent) fn smallest_capacity(
    ctx: &AgentContext,
    state: &State,
) -> (usize, Incarnation) {
    let own = ctx.memory_for_running();
    other_capacities(ctx, state).fold((own, ctx.parameters.incarnation), Ord::min)
}

/// Returns the least memory that a member has for replicated state.
pub(in crate::agent) fn smallest_state_capacity(ctx: &AgentContext) -> usize {
    let members = ctx.state.members.iter().map(|member| member.incarnation);
    let reported = members.filter_map(|member| ctx.peers.settings.state_capacity_of(member));
    reported.fold(ctx.parameters.memory.replicated_state(), Ord::min)
}

/// Returns roughly how much memory a member needs to receive a request.
pub(in crate::agent) fn forwarded_bytes(body: &RequestBody) -> usize {
    if let RequestBody::Edit(edit) | RequestBody::Shared(CandidateRequest::Edit { edit, .. }) = body
    {
        edit.forwarded_bytes()
    } else if let RequestBody::Candidate(change) = body {
        change.diff.len().saturating_mul(DECODED_PER_BYTE)
    } else if let RequestBody::Replace(tree, _)
    | RequestBody::Validate(tree, _)
    | RequestBody::ValidateChange(_, tree, _) = body
    {
        tree.len().saturating_mul(DECODED_PER_BYTE)
    } else {
        0
    }
}

/// Refuses a request that the leader could not even read. `capacity` is its memory for running.
pub(in crate::agent) fn check_forwarded_size(
    body: &RequestBody,
    capacity: Option<usize>,
) -> Result<(), RequestError> {
    if capacity.is_none_or(|capacity| forwarded_bytes(body) / 2 <= capacity) {
        return Ok(());
    }
    let message = "the leader has too little memory for the request: send it in parts, or raise memory-mib there";
    Err(errors::resource_denied("quorate:memory-full", message.to_owned()))
}

/// Refuses a change of `bytes` encoded bytes if another member could not receive it. That member
/// cannot refuse it, and has it in memory several times until it is applied.
pub(in crate::agent) fn check_replicated_size(
    ctx: &AgentContext,
    state: &State,
    bytes: usize,
) -> Result<(), ProposalError> {
    let Some((capacity, member)) = other_capacities(ctx, state).min() else { return Ok(()) };
    let bytes_max = capacity / 8 * 5;
    if bytes <= bytes_max {
        return Ok(());
    }
    Err(ProposalError::TooBigFor { member: state.name_of(member).to_owned(), bytes_max })
}

fn other_capacities(
    ctx: &AgentContext,
    state: &State,
) -> impl Iterator<Item = (usize, Incarnation)> {
    let members = state.members.iter().map(|member| member.incarnation);
    let others = members.filter(|member| *member != ctx.parameters.incarnation);
    others.filter_map(|member| Some((ctx.peers.settings.capacity_of(member)?, member)))
}
