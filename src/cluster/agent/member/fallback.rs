//! The fallback of a member that an unconfirmed commit has cut off (PROTOCOL U2 to U4).
//!
//! Only a majority can roll the commit back, and the commit may have destroyed the majority. So
//! each member gives its participants the earlier configuration by itself. It writes nothing: the
//! next revision ends the fallback, and after a restart, `startup.rs` leaves the commit out again.

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::limits::FALL_BACK_GRACE_MS;
use crate::logging;
use crate::replication::confirmed_commit::ConfirmedCommit;
use crate::rules::Rule;
use quorate_model::api::hook::ProposedChange;
use quorate_model::base::ids::Revision;
use quorate_model::yang::tree::Tree;

impl MemberRole {
    /// Falls back if there is no leader, and the pending confirmed commit has timed out.
    pub(in crate::agent) fn fall_back_when_due(&mut self, ctx: &mut AgentContext) {
        let Some(((_, since), pending)) = ctx.confirm_timer.zip(ctx.state.confirmed.as_ref())
        else {
            return;
        };
        let timeout_ms = u64::from(pending.timeout_s).saturating_mul(1000);
        let is_due = ctx.now.monotonic.ms_since(since)
            >= timeout_ms.saturating_add(FALL_BACK_GRACE_MS)
            || !ctx.rules.hold(Rule::NotBefore);
        let (generation, revision) = (pending.generation, pending.base_revision.0);
        let base = pending.base.view(ctx.own_name());
        let Some(delivered) = &mut self.participants.delivered_config else { return };
        match (ctx.leaderless_since, delivered.omitted_commit) {
            (Some(_), None) if is_due && ctx.rules.hold(Rule::FallsBack) => {
                logging::warn!(
                    revision,
                    "falling back: there is no leader, and the last commit was not confirmed in time"
                );
                delivered.omitted_commit = Some(generation);
                self.use_provisionally(ctx, base);
            }
            // A bug that the simulator can inject: contact with a leader ends the fallback.
            (None, Some(_)) if !ctx.rules.hold(Rule::ComesBack) => {
                delivered.omitted_commit = None;
                self.use_provisionally(ctx, ctx.own_view());
            }
            _ => {}
        }
    }

    fn use_provisionally(&mut self, ctx: &mut AgentContext, view: Tree) {
        let (before, after) = (view.clone(), self.with_provisional(ctx, view));
        let (user, origin) = Default::default();
        self.notify_unlogged_change(
            ctx,
            ProposedChange { before, after, user, session: None, origin, is_provisional: true },
        );
        ctx.view_is_stale = true;
    }

    /// Returns the pending confirmed commit, if the participants do not use it.
    fn omitted_commit<'a>(&self, ctx: &'a AgentContext) -> Option<&'a ConfirmedCommit> {
        let without = self.participants.delivered_config.as_ref()?.omitted_commit?;
        ctx.state.confirmed.as_ref().filter(|pending| pending.generation == without)
    }

    /// Returns the revision that the participants use instead of an unconfirmed commit.
    pub(in crate::agent) fn fallback_revision(&self, ctx: &AgentContext) -> Option<Revision> {
        self.omitted_commit(ctx).map(|pending| pending.base_revision)
    }

    /// Returns the view that the participants use, apart from a provisional change.
    pub(super) fn view_in_use(&self, ctx: &AgentContext) -> Tree {
        self.omitted_commit(ctx)
            .map_or_else(|| ctx.own_view(), |pending| pending.base.view(ctx.own_name()))
    }
}
