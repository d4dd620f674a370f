//! The required applications that have not attached since the start of this member (PROTOCOL M8).

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::request::validation::{RequiredPaths, ValidationRequest};
use crate::agent::sharing::KnownReports;
use crate::replication::required_validators::substitutes;
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::state::alarms::APPLICATION_MISSING;

impl MemberRole {
    /// Returns whether this member leaves the verdict of a missing application to the other members.
    pub(in crate::agent::member) fn may_defer_to_others(
        &self,
        ctx: &AgentContext,
        name: &String,
        data: &RequiredPaths,
        request: &ValidationRequest,
    ) -> bool {
        let policy = request.scope.policy;
        if !self.unattached_applications().contains(name) || !allows_substitutes(ctx, policy) {
            return false;
        }

        // No application on another member sees the node-local data of this one.
        let before = ctx.state.running.local(ctx.own_name());
        let after = request.result.local(ctx.own_name());
        !data.is_altered(&ctx.schema, [&before, &after])
    }

    /// Returns whether this new learner may lack the application, so that scaling out fails no change (M7).
    pub(in crate::agent::member) fn is_new_learner_without(
        &self,
        ctx: &AgentContext,
        name: &String,
    ) -> bool {
        ctx.parameters.seeds.count > 0
            && ctx.state.role_of(ctx.parameters.incarnation).stays_learner
            && self.unattached_applications().contains(name)
    }

    /// Returns the required applications whose absence blocks no change of shared data.
    pub(in crate::agent) fn exempt_applications(
        &self,
        ctx: &AgentContext,
        reports: &KnownReports,
    ) -> Vec<String> {
        let is_exempt = |name: &&String| {
            self.is_new_learner_without(ctx, name)
                || allows_substitutes(ctx, ctx.state.policy) && runs_elsewhere(ctx, reports, name)
        };
        let required = self.participants.applications.required.values().map(|(name, _)| name);
        let standby =
            required.filter(|name| !ctx.node.is_leader() && self.is_active_only(ctx, name));
        self.unattached_applications().iter().filter(is_exempt).chain(standby).cloned().collect()
    }

    /// Returns the required applications that run only on other members, which clients should use instead.
    pub(in crate::agent) fn applications_elsewhere(
        &self,
        ctx: &AgentContext,
        reports: &KnownReports,
    ) -> Vec<String> {
        self.unattached_applications()
            .iter()
            .filter(|name| runs_elsewhere(ctx, reports, name))
            .cloned()
            .collect()
    }

    fn unattached_applications(&self) -> &[String] {
        &self.participants.applications.not_yet_attached
    }
}

fn allows_substitutes(ctx: &AgentContext, policy: Policy) -> bool {
    policy != Policy::FullySynchronous
        && !ctx.peers.is_standalone
        && ctx.rules.hold(Rule::StartersAbstain)
}

/// The reports can be stale, so no verdict depends on this.
fn runs_elsewhere(ctx: &AgentContext, reports: &KnownReports, name: &str) -> bool {
    substitutes(&ctx.state, ctx.parameters.incarnation, name).any(|other| {
        ctx.peers.connected().contains(&other.incarnation)
            && !reports.has_alarm(other.incarnation, APPLICATION_MISSING, name)
    })
}
