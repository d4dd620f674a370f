//! The required applications that have not attached since the start of this member (PROTOCOL M8).

use crate::agent::member::MemberRole;
use crate::agent::question::{Question, RequiredData};
use crate::agent::sharing::KnownReports;
use crate::agent::surroundings::Surroundings;
use crate::replication::turnout::stand_ins;
use crate::rules::Rule;
use quorate_model::base::policy::Policy;
use quorate_model::management::alarms::APPLICATION_MISSING;

impl MemberRole {
    /// Returns whether this member leaves the vote of a missing application to the other members.
    pub(super) fn may_abstain(
        &self,
        around: &Surroundings,
        name: &String,
        data: &RequiredData,
        question: &Question,
    ) -> bool {
        let policy = question.scope.policy;
        if !self.unseen_applications().contains(name) || !allows_stand_ins(around, policy) {
            return false;
        }

        // No application on another member sees the node-local data of this one.
        let before = around.state.running.local(around.own_name());
        let after = question.result.local(around.own_name());
        !data.is_altered(&around.schema, [&before, &after])
    }

    /// Returns whether the application needs no stand-in, so that scaling out fails no change (M7).
    pub(super) fn is_new_learner_without(&self, around: &Surroundings, name: &String) -> bool {
        around.parameters.seeds.count > 0
            && around.state.role_of(around.parameters.incarnation).stays_learner
            && self.unseen_applications().contains(name)
    }

    /// Returns the required applications whose absence blocks no change of shared data.
    pub(in crate::agent) fn excused_applications(
        &self,
        around: &Surroundings,
        reports: &KnownReports,
    ) -> Vec<String> {
        let is_excused = |name: &&String| {
            self.is_new_learner_without(around, name)
                || allows_stand_ins(around, around.state.policy)
                    && runs_elsewhere(around, reports, name)
        };
        let required = self.participants.applications.required.values().map(|(name, _)| name);
        let standby =
            required.filter(|name| !around.node.is_leader() && self.is_active_only(around, name));
        self.unseen_applications().iter().filter(is_excused).chain(standby).cloned().collect()
    }

    /// Returns the required applications because of which clients should use another member.
    pub(in crate::agent) fn applications_elsewhere(
        &self,
        around: &Surroundings,
        reports: &KnownReports,
    ) -> Vec<String> {
        self.unseen_applications()
            .iter()
            .filter(|name| runs_elsewhere(around, reports, name))
            .cloned()
            .collect()
    }

    fn unseen_applications(&self) -> &[String] {
        &self.participants.applications.unseen
    }
}

fn allows_stand_ins(around: &Surroundings, policy: Policy) -> bool {
    policy != Policy::FullySynchronous
        && !around.peers.alone
        && around.rules.hold(Rule::StartersAbstain)
}

/// The reports can be late, so no vote depends on this.
fn runs_elsewhere(around: &Surroundings, reports: &KnownReports, name: &str) -> bool {
    stand_ins(&around.state, around.parameters.incarnation, name).any(|other| {
        around.peers.connected().contains(&other.incarnation)
            && !reports.has_alarm(other.incarnation, APPLICATION_MISSING, name)
    })
}
