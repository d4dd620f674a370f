//! The leader's timeouts for confirmed commits and lost members, and its other housekeeping (PROTOCOL L8).

use crate::agent::context::AgentContext;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::changes::evaluation_input::rollback_change;
use crate::agent::leader::changes::transactions::propose_decision;
use crate::agent::leader::level_raise::raise_stored_level;
use crate::agent::leader::proposals::propose;
use crate::agent::request::leader_request::{LeaderRequest, RequestedChange};
use crate::limits::START_WAIT_MS;
use crate::logging;
use crate::replication::confirmed_commit::{ConfirmedStep, RollbackCause};
use crate::replication::entry::{AgentTask, Body};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::{Now, Timestamp};

impl LeaderRole {
    /// Does the housekeeping that is due (PROTOCOL L8).
    pub(in crate::agent) fn run_housekeeping(&mut self, ctx: &mut AgentContext) {
        raise_stored_level(ctx);
        roll_back_if_due(ctx);
        self.resume_confirmations(ctx);
        self.adopt_marked_paths(ctx);
        for (incarnation, boot) in ctx.peers.lost_members(ctx) {
            let body = Body::NodeDown { incarnation, boot, at: ctx.now.wall };
            match propose(ctx, body) {
                Ok(_) => logging::warn!(
                    member = incarnation.0,
                    "no contact with a member, releasing the locks of its sessions and undoing \
                     their unconfirmed commits"
                ),
                // This has no effect if the loss was proposed before.
                Err(error) => logging::debug!(%error, "did not propose the loss of a member"),
            }
        }
        self.poll_partner(ctx);
        self.update_voters(ctx);
        self.handover.poll(ctx);
    }

    /// Evaluates the commits that wait for the age of the confirmed commit, if it is known now.
    fn resume_confirmations(&mut self, ctx: &mut AgentContext) {
        if self.term_state.waiting_confirms.is_empty() || !poll_confirm_timeout(ctx) {
            return;
        }
        for request in std::mem::take(&mut self.term_state.waiting_confirms) {
            self.start_or_enqueue(ctx, request);
        }
    }
}

/// Returns the time at which the pending confirmed commit times out, if this node is the
/// leader.
pub(in crate::agent) fn rollback_deadline(ctx: &AgentContext, now: Now) -> Option<Timestamp> {
    if ctx.node.transferring_to().is_some() {
        return None;
    }
    // If this node has just applied the commit, only others may know its age.
    let pending = ctx.head.state()?.confirmed.as_ref()?;
    let timeout_ms = u64::from(pending.timeout_s).saturating_mul(1000);
    let age_ms = ctx.peers.age_of_confirmed(ctx, now, pending.generation);
    Some(now.monotonic.plus_ms(timeout_ms.saturating_sub(age_ms)))
}

/// Returns whether the age of the confirmed commit is lost: no member that has counted it is
/// left, or this leader has no contact with any of them (PROTOCOL F29).
fn is_confirm_timer_lost(ctx: &AgentContext) -> bool {
    let Some(pending) = ctx.head.state().and_then(|head| head.confirmed.as_ref()) else {
        return false;
    };
    let own_boot = (ctx.parameters.incarnation, ctx.parameters.boot.counter);
    let has_reported = |(member, _): &(Incarnation, u64)| {
        ctx.peers.last_seen_at(*member).is_some_and(|at| at > ctx.head.elected_at())
    };
    let silent = !pending.alive_boots.iter().any(|alive| *alive == own_boot || has_reported(alive));
    let waited = ctx.now.monotonic.ms_since(ctx.head.elected_at()) >= START_WAIT_MS;
    pending.alive_boots.is_empty() || silent && waited
}

/// Rolls the pending confirmed commit back if it has timed out. Returns false if its age is
/// unknown, because no member that has counted it from the beginning has reported in this term.
/// Until then, requests that may confirm it have to wait (PROTOCOL U1).
pub(super) fn poll_confirm_timeout(ctx: &mut AgentContext) -> bool {
    if !ctx.rules.hold(Rule::AgeBeforeRequests) {
        return true;
    }
    roll_back_if_due(ctx);
    let own_boot = (ctx.parameters.incarnation, ctx.parameters.boot.counter);
    ctx.head.state().and_then(|head| head.confirmed.as_ref()).is_none_or(|pending| {
        let knows = |alive: &(Incarnation, u64)| {
            *alive == own_boot || ctx.peers.has_reported_age(alive.0, pending.generation)
        };
        pending.alive_boots.iter().any(knows)
    })
}

pub(in crate::agent) fn roll_back_if_due(ctx: &mut AgentContext) {
    let Some(pending) = ctx.head.state().and_then(|head| head.confirmed.as_ref()) else {
        return;
    };
    // The commit is an orphan if the boot of its session is over. In all other cases, the entry
    // that ends the session also rolls the commit back (PROTOCOL A5).
    let is_orphan = pending.ends_with(pending.owner)
        && ctx.head.state().is_some_and(|head| !head.is_alive(pending.owner));
    let cause = if is_confirm_timer_lost(ctx) {
        RollbackCause::Restart
    } else if is_orphan {
        RollbackCause::SessionEnd
    } else if rollback_deadline(ctx, ctx.now).is_some_and(|due| ctx.now.monotonic >= due) {
        RollbackCause::Timeout
    } else {
        return;
    };
    roll_back(ctx, cause);
}

/// Proposes the rollback of the pending confirmed commit, if there is one.
pub(super) fn roll_back(ctx: &mut AgentContext, cause: RollbackCause) {
    let Some(pending) = ctx.head.state().and_then(|head| head.confirmed.as_ref()) else {
        return;
    };
    let step = ConfirmedStep::Rollback { generation: pending.generation, cause };
    logging::info!(
        ?cause,
        revision = pending.base_revision.0,
        "undoing an unconfirmed commit: running gets the content of this revision again"
    );
    let comment = match cause {
        RollbackCause::Timeout => "rollback: the confirmed commit timed out",
        RollbackCause::Restart => "rollback: the node restarted before the confirming commit",
        RollbackCause::SessionEnd => "rollback: the session of the confirmed commit ended",
    };
    let change = RequestedChange::Rollback(step.clone());
    let request = LeaderRequest::for_task(ctx, AgentTask::Rollback, comment, change);
    if let Some(rollback) = rollback_change(ctx) {
        // If the entry cannot be proposed now, the leader tries again later.
        propose_decision(ctx, &request, rollback, Some(step), None);
    }
}
