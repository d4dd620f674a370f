//! Answers the open requests when this node shuts down or leaves its cluster.

use crate::agent::context::AgentContext;
use crate::agent::effects::NextStart;
use crate::agent::errors;
use crate::agent::errors::QUARANTINED;
use crate::agent::request::leader_request::RequestContent;
use crate::agent::session::SessionRole;
use crate::replication::message::Control;
use quorate_model::base::advice::shell_operand;
use quorate_model::base::time::Timestamp;

impl SessionRole {
    /// Stops this node because it was removed from the cluster. If a client of this node has
    /// requested the removal, answers it first.
    pub(in crate::agent) fn on_removed(&mut self, ctx: &mut AgentContext) {
        let own = Control::Remove(ctx.parameters.incarnation);
        let is_match = |content: &RequestContent| matches!(content, RequestContent::Control(body) if **body == own);
        let leaving = self.pending_matching(is_match);
        if ctx.parameters.seeds.count > 0 && ctx.is_operating() && !self.is_leaving() {
            let next = NextStart::JoinAgain(ctx.parameters.incarnation);
            return self.stop_for_restart(
                ctx,
                next,
                "this node was removed, and its return through the seeds is prepared",
            );
        }

        for txid in leaving {
            self.finish_ok(ctx, txid);
        }

        if self.is_leaving_for_reset() {
            return self.reset_to_factory(ctx);
        }

        ctx.effects.removed = true;
        let name = &ctx.core.parameters.name;
        ctx.core.halt(format!(
            "this node was removed from its cluster. To add it again, start it with --join, \
             --token and --discard-local-data. If the cluster still has a member {name}, first run \
             `quorate cluster remove {}` there",
            shell_operand(name)
        ));
    }

    /// Stops the agent, so that the next start deletes all data.
    pub(super) fn reset_to_factory(&mut self, ctx: &mut AgentContext) {
        self.stop_for_restart(
            ctx,
            NextStart::FactoryReset,
            "the return to factory settings is prepared",
        );
    }

    pub(in crate::agent) fn stop_for_restart(
        &mut self,
        ctx: &mut AgentContext,
        next: NextStart,
        what: &str,
    ) {
        self.fail_pending_as_unknown(ctx);
        ctx.effects.next_start = Some(next);
        ctx.halt(format!("{what}: the next start of the agent completes it"));
    }

    /// Answers all open requests, because this node will receive no further decisions.
    pub(in crate::agent) fn answer_open_requests(&mut self, ctx: &mut AgentContext) {
        self.fail_pending_as_unknown(ctx);
        let error = errors::not_ready();
        self.refuse_waiting(ctx, &error, |_| true);
        self.refuse_kills(ctx, &error);
        self.refuse_reads_until(ctx, Timestamp(u64::MAX), QUARANTINED);
    }
}
