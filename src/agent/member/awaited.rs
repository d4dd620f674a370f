//! The required applications that have not attached since the start of this member (PROTOCOL M8).

use crate::agent::Agent;
use crate::agent::question::{Question, RequiredData};
use crate::agent::sharing::KnownReports;
use crate::base::level::SAFE_UPDATES;
use crate::base::policy::Policy;
use crate::base::rules::Rule;
use crate::management::alarms::APPLICATION_MISSING;
use crate::replication::turnout::stand_ins;

impl Agent {
    /// Returns whether this member leaves the vote of a missing application to the other members.
    pub(super) fn may_abstain(
        &self,
        name: &String,
        data: &RequiredData,
        question: &Question,
    ) -> bool {
        let policy = question.scope.as_ref().map_or(self.state.policy, |scope| scope.policy);
        if !self.unseen_applications().contains(name) || !self.allows_stand_ins(policy) {
            return false;
        }

        // No application on another member sees the node-local data of this one.
        let before = self.state.running.local(self.own_name());
        let after = question.result.local(self.own_name());
        !data.is_altered(&self.schema, [&before, &after])
    }

    /// Returns whether the application needs no stand-in, so that scaling out fails no change (M7).
    pub(super) fn is_new_learner_without(&self, name: &String) -> bool {
        self.parameters.seeds.count > 0
            && self.state.role_of(self.parameters.incarnation).stays_learner
            && self.unseen_applications().contains(name)
    }

    /// Returns the required applications whose absence blocks no change of shared data.
    pub(in crate::agent) fn excused_applications(&self, reports: &KnownReports) -> Vec<String> {
        let is_excused = |name: &&String| {
            self.is_new_learner_without(name)
                || self.allows_stand_ins(self.state.policy) && self.runs_elsewhere(reports, name)
        };
        self.unseen_applications().iter().filter(is_excused).cloned().collect()
    }

    /// Returns the required applications because of which clients should use another member.
    pub(in crate::agent) fn applications_elsewhere(&self, reports: &KnownReports) -> Vec<String> {
        self.unseen_applications()
            .iter()
            .filter(|name| self.runs_elsewhere(reports, name))
            .cloned()
            .collect()
    }

    fn unseen_applications(&self) -> &[String] {
        &self.member.participants.applications.unseen
    }

    fn allows_stand_ins(&self, policy: Policy) -> bool {
        self.state.level >= SAFE_UPDATES
            && policy != Policy::FullySynchronous
            && !self.peers.alone
            && self.rules.hold(Rule::StartersAbstain)
    }

    /// The reports can be late, so no vote depends on this.
    fn runs_elsewhere(&self, reports: &KnownReports, name: &str) -> bool {
        stand_ins(&self.state, self.parameters.incarnation, name).any(|other| {
            self.peers.connected().contains(&other.incarnation)
                && !reports.has_alarm(other.incarnation, APPLICATION_MISSING, name)
        })
    }
}
