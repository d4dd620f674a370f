//! Delays the reply to a committed request until the other members have applied it (PROTOCOL N3, ACK).

use crate::agent::context::AgentContext;
use crate::agent::effects::ToPeer;
use crate::agent::errors;
use crate::agent::request::leader_request::{PendingAck, RequestContent};
use crate::agent::role_event::RoleEvent;
use crate::agent::session::SessionRole;
use crate::agent::session::node_candidate::ConfirmedCommitEnd;
use crate::agent::session::pending::{PendingRequest, PendingStage};
use crate::limits::{ACK_REPORT_MS, ACK_TIMEOUT_MS, NO_LEADER_WAIT_MS};
use crate::logging;
use crate::replication::message::PeerMessage;
use crate::replication::state::LockTarget;
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, TxId};
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::RequestError;

impl SessionRole {
    /// Finishes a committed request of this node. If it changes data, a lock, the cluster's candidate or
    /// logins, the reply waits until the members that the policy requires have applied it (PROTOCOL N3).
    pub(in crate::agent) fn on_request_committed(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        index: LogIndex,
        changes_data: bool,
    ) {
        let must_wait = !ctx.peers.is_only_reader(ctx)
            && ctx.state.policy != Policy::Majority
            && ctx.rules.hold(Rule::MembersBeforeOk);
        let Some(pending) = self.pending.get_mut(&txid) else { return };
        // The owner of a lock may read on any member, and must not see data from before the lock.
        let is_lock = pending.request.content.is_lock();
        let is_shared = match pending.request.content {
            RequestContent::SharedCandidate(_) => !pending.request.test_only,
            // The end of its lock discards the candidate.
            RequestContent::Unlock(target) => target == LockTarget::Candidate,
            // The next change may depend on the validator's release, whichever member receives it.
            RequestContent::Control(_) if pending.request.content.validator_change().is_some() => {
                pending.reply.is_some()
            }
            RequestContent::SessionEnd(_) => pending.reply.is_some() && ctx.shares_candidate(),
            _ => false,
        };
        let changes_logins =
            pending.request.content.changes_logins() && ctx.rules.hold(Rule::SignOutEverywhere);
        if !must_wait
            || pending.is_acknowledged
            || !changes_data && !is_lock && !is_shared && !changes_logins
        {
            return self.finish_ok(ctx, txid);
        }

        let is_leader_committed =
            ctx.node.is_committed_by_leader(index) || !ctx.rules.hold(Rule::LeaderStatesFirst);
        let until = ctx.now.monotonic.plus_ms(if is_leader_committed {
            ACK_TIMEOUT_MS
        } else {
            NO_LEADER_WAIT_MS
        });
        pending.leader_committed_at = is_leader_committed.then_some(Timestamp::default());
        pending.stage = PendingStage::Applied(index, until);
        await_ack(ctx, PendingAck { txid, index, deadline: until });
    }

    /// Starts the ack timeout (F21) of requests that this node committed before a leader did (PROTOCOL ST).
    pub(super) fn start_ack_timers(&mut self, ctx: &AgentContext) {
        let now = ctx.now.monotonic;
        for pending in self.pending.values_mut().filter(|it| it.leader_committed_at.is_none()) {
            if let PendingStage::Applied(index, until) = &mut pending.stage
                && ctx.node.is_committed_by_leader(*index)
            {
                pending.leader_committed_at = Some(now);
                *until = now.plus_ms(ACK_TIMEOUT_MS);
            }
        }
    }

    /// Answers the requests that were applied at `index` or later with `outcome-unknown`. This
    /// member has diverged, so the other members may have another result.
    pub(in crate::agent) fn fail_applied_since(&mut self, ctx: &mut AgentContext, index: LogIndex) {
        let is_affected = |pending: &PendingRequest| matches!(pending.stage, PendingStage::Applied(applied, _) if applied >= index);
        let affected = self.pending.iter().filter(|(_, own)| is_affected(own));
        for txid in affected.map(|(txid, _)| *txid).collect::<Vec<TxId>>() {
            self.finish_with_errors(ctx, txid, vec![errors::outcome_unknown(txid)]);
        }
    }

    /// Answers the pending requests of sessions once all members have applied the last entry that
    /// can affect them. Requests that are not in the log get `error`.
    pub(in crate::agent) fn finish_pending_requests(
        &mut self,
        ctx: &mut AgentContext,
        error: &RequestError,
    ) {
        for txid in self.pending_ids() {
            let Some(pending) = self.pending.get(&txid).filter(|it| it.reply.is_some()) else {
                continue;
            };
            match pending.stage {
                PendingStage::Applied(..) => self.finish_ok(ctx, txid),
                _ if pending.request.content.switches_models(&ctx.state) => {
                    self.finish_ok(ctx, txid)
                }
                // A change with an idempotency key may have been applied by an earlier attempt.
                PendingStage::Undecided | PendingStage::Unchanged(_)
                    if pending.request.header.transaction.is_some() => {}
                PendingStage::Undecided | PendingStage::Unchanged(_) => {
                    self.finish_with_errors(ctx, txid, vec![error.clone()])
                }
            }
        }
    }

    /// Finishes a commit of this node, because all members that the policy requires have applied
    /// it, or the wait has timed out. `missing` lists the members that have not applied it. It is
    /// `None` if the leader has sent no report.
    pub(in crate::agent) fn on_ack_report(
        &mut self,
        ctx: &mut AgentContext,
        txid: TxId,
        missing: Option<&[Incarnation]>,
    ) {
        let Some(pending) = self.pending.get_mut(&txid) else { return };
        if !matches!(pending.stage, PendingStage::Applied(..)) {
            pending.is_acknowledged |= missing == Some(&[]);
            return;
        }

        if missing == Some(&[]) {
            return self.finish_ok(ctx, txid);
        }

        // A leader that has not committed the change still shows the data from before it.
        let has_waited = |since: Timestamp| {
            since == Timestamp::default()
                || ctx.now.monotonic.ms_since(since) >= ACK_TIMEOUT_MS - ACK_REPORT_MS
        };
        if pending.leader_committed_at.is_some_and(has_waited) {
            report_degraded_ack(ctx, txid, missing);
            self.finish_ok(ctx, txid);
        } else if missing.is_none() {
            self.finish_with_errors(ctx, txid, vec![errors::outcome_unknown(txid)]);
        }
    }

    /// Finishes the requests that a snapshot shows to be committed. `previous` is the revision before it.
    pub(in crate::agent) fn finish_committed_in_snapshot(
        &mut self,
        ctx: &mut AgentContext,
        previous: Revision,
    ) {
        let own = self.pending_ids();
        let decided = |txid: &TxId| {
            ctx.state.committed_txs.contains_key(txid) || ctx.state.applied_requests.contains(txid)
        };
        let decided: Vec<TxId> = own.into_iter().filter(decided).collect();
        let candidate = decided.iter().any(|txid| self.commits_candidate(*txid));
        self.sync_candidate(ctx, candidate);
        self.undo_ended_commit_in_candidate(ctx, ConfirmedCommitEnd::Unknown);
        for txid in decided {
            let revision = ctx.state.committed_txs.get(&txid).copied();
            if let Some(revision) = revision.filter(|revision| *revision > previous) {
                self.log_commit(ctx, revision, Some(txid));
            }
            self.on_request_committed(ctx, txid, ctx.applied, revision.is_some());
        }
    }
}

/// Asks the leader to report when the members have applied a commit.
pub(super) fn await_ack(ctx: &mut AgentContext, ack: PendingAck) {
    if ctx.node.is_leader() {
        return ctx.role_events.push(RoleEvent::AwaitAck(ack));
    }
    if let Some(to) = ctx.node.leader() {
        let PendingAck { txid, index, deadline: until } = ack;
        let within_ms = until.ms_since(ctx.now.monotonic);
        let message = PeerMessage::AwaitAck { txid, index, within_ms };
        ctx.effects.sends.push(ToPeer { to, message });
    }
}

/// Reports to operators that some members have not applied a commit in time (PROTOCOL F21). The
/// client gets ok nevertheless: the change is committed, and NETCONF has no ok with a warning
/// (RFC 6241, 4.3 and 4.4).
fn report_degraded_ack(ctx: &mut AgentContext, txid: TxId, missing: Option<&[Incarnation]>) {
    let name = |member: &Incarnation| {
        let known = ctx.state.member(*member);
        known.map_or_else(|| member.to_string(), |known| known.name.to_string())
    };
    let reported = missing.is_some();
    let missing: Vec<String> = missing.unwrap_or_default().iter().map(name).collect();
    if reported {
        let names = missing.join(", ");
        logging::warn!(
            %txid,
            missing = names,
            "the change is committed, but not all members have applied it in time"
        );
    } else {
        logging::warn!(
            %txid,
            "the change is committed, but the leader did not report in time whether all \
         members have applied it"
        );
    }
    let degraded = &mut ctx.core.info.ack_degraded;
    degraded.count = degraded.count.saturating_add(1);
    degraded.last = Some(ctx.core.now.wall);
    degraded.missing = missing;
    ctx.view_is_stale = true;
}
