//! Proposes log entries, and advances the head (PROTOCOL L7, F8).

use crate::agent::context::AgentContext;
use crate::agent::leader::changes::memory_limit::check_memory;
use crate::agent::leader::level_raise::may_precede_raise;
use crate::agent::tracking::head::{InFlight, ProposalError};
use crate::agent::tracking::memory_capacity::check_replicated_size;
use crate::level::OLDEST;
use crate::limits::LOG_ENTRY_BYTES_MAX;
use crate::raft::{MembershipChange, MembershipError, ProposeError, RaftNode};
use crate::replication::apply::{Applied, ApplyContext, Position, apply};
use crate::replication::entry::{AgentTask, Author};
use crate::replication::entry::{Body, Entry};
use crate::replication::state::State;
use crate::rules::Rule;
use quorate_model::base::ids::{LogIndex, Term};
use quorate_model::yang::tree::Tree;

/// Returns the state on which changes and locks are decided, if this node is the leader and may
/// decide. Unless the simulator disables the rule, this is the head.
pub(super) fn decision_state(ctx: &AgentContext) -> Option<&State> {
    let on_head = ctx.rules.hold(Rule::DecidesOnHead);
    ctx.head.state().map(|head| if on_head { head } else { &ctx.state })
}

/// Proposes an entry, if it takes effect on the head, and advances the head to the result (PROTOCOL
/// L7, F8).
pub(in crate::agent) fn propose(
    ctx: &mut AgentContext,
    body: Body,
) -> Result<LogIndex, ProposalError> {
    propose_with_result(ctx, body, None)
}

/// Proposes an entry as `propose` does. `result` is running after the entry, if the caller has
/// already computed it.
pub(super) fn propose_with_result(
    ctx: &mut AgentContext,
    body: Body,
    result: Option<&Tree>,
) -> Result<LogIndex, ProposalError> {
    let propose = |node: &mut RaftNode, term, bytes| {
        node.propose(term, bytes).map_err(|error| match error {
            ProposeError::NotLeader { .. } => ProposalError::NoLeader,
            ProposeError::Dropped => ProposalError::Refused(error.to_string()),
        })
    };
    propose_with(ctx, body, result, propose)
}

/// Proposes a change of the Raft configuration together with `body`, which changes the records
/// of the members (PROTOCOL A6).
pub(super) fn propose_membership(
    ctx: &mut AgentContext,
    change: impl FnOnce(Vec<u8>) -> MembershipChange,
    body: Body,
) -> Result<LogIndex, ProposalError> {
    propose_with(ctx, body, None, |node, term, context| {
        node.propose_membership(term, &change(context)).map_err(|error| match error {
            MembershipError::NotLeader => ProposalError::NoLeader,
            MembershipError::Pending
            | MembershipError::Dropped
            | MembershipError::OwnRole
            | MembershipError::Impossible(_) => ProposalError::Refused(error.to_string()),
        })
    })
}

fn propose_with(
    ctx: &mut AgentContext,
    body: Body,
    result: Option<&Tree>,
    append: impl FnOnce(&mut RaftNode, Term, Vec<u8>) -> Result<LogIndex, ProposalError>,
) -> Result<LogIndex, ProposalError> {
    let term: Term = ctx.node.term();
    let state = ctx.head.state().ok_or(ProposalError::NoLeader)?;
    if !ctx.node.is_leader() || ctx.node.transferring_to().is_some() {
        return Err(ProposalError::NoLeader);
    }

    // The origin sends the request again.
    if state.level < OLDEST && !may_precede_raise(&body) {
        return Err(ProposalError::NoLeader);
    }

    let mut entry = Entry { level: state.level, term, body };
    let next = LogIndex(ctx.node.last_index().0.saturating_add(1));
    let expected = Position { index: next, term };
    let apply_ctx =
        ApplyContext { schema: &ctx.schema, result, majority_digest: None, rules: ctx.rules };
    let (mut after, applied) = apply(state, expected, &entry, apply_ctx);
    let takes_effect = matches!(applied, Applied::Done(_));
    let is_decision =
        matches!(entry.body, Body::Decision(_) | Body::Lock { .. } | Body::Unlock { .. });
    if !takes_effect && (!is_decision || ctx.rules.hold(Rule::DecidesOnHead)) {
        return Err(ProposalError::NoEffect);
    }

    // The next save would overwrite a startup that was not loaded.
    if let Body::Decision(decision) = &entry.body
        && !decision.diff.is_empty()
        && decision.request.author != Author::Agent(AgentTask::InitialConfiguration)
    {
        check_memory(ctx, state, &mut after)?;
        if !decision.is_rollback() {
            check_replicated_size(ctx, state, decision.diff.len())?;
        }
    }

    let bytes = entry.take_encoded().map_err(|error| ProposalError::Refused(error.to_string()))?;
    if bytes.len() > LOG_ENTRY_BYTES_MAX {
        return Err(ProposalError::TooBig);
    }

    let index = append(&mut ctx.node, term, bytes)?;
    assert_eq!(index, next, "a proposal must become the next entry of the leader's log");
    if !takes_effect {
        return Ok(index);
    }

    ctx.head.push(InFlight { position: expected, entry, state: after, applied });
    Ok(index)
}

/// Proposes an entry without which this node cannot start.
pub(in crate::agent) fn propose_or_halt(ctx: &mut AgentContext, body: Body, result: Option<&Tree>) {
    if let Err(error) = propose_with_result(ctx, body, result) {
        ctx.halt(format!("the node cannot start: {error}"));
    }
}
