//! The applications of all members, as they have reported them (PROTOCOL E5).

use crate::replication::state::State;
use quorate_model::base::cluster::unapplied::{ApplicationReport, Fitness};
use quorate_model::base::ids::{Incarnation, Revision};
use quorate_model::state::cluster::successor::DeviceBacklog;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The applications at one moment. A copy is cheap.
#[derive(Debug, Clone, Default)]
pub(in crate::agent) struct ApplicationReports {
    /// This member, once it has reported its applications.
    pub(super) own_member: Option<Incarnation>,
    pub(super) own_reports: Arc<Vec<ApplicationReport>>,
    pub(super) peer_reports: Arc<BTreeMap<Incarnation, Vec<ApplicationReport>>>,
}

impl ApplicationReports {
    /// Returns the applications of the other members, each with the name of its member.
    pub(in crate::agent) fn remote_reports(
        &self,
        state: &State,
    ) -> Vec<(String, ApplicationReport)> {
        let members =
            self.peer_reports.iter().filter_map(|(it, all)| Some((state.member(*it)?, all)));
        members
            .flat_map(|(member, all)| all.iter().map(|it| (member.name.to_string(), it.clone())))
            .collect()
    }

    /// Returns whether an application of another member can matter after a change is committed.
    pub(in crate::agent) fn has_relevant_remote(&self) -> bool {
        self.peer_reports.values().flatten().any(|it| {
            it.wait_ms.is_some()
                || it.active_wait_ms.is_some()
                || it.has_failed
                || !it.unapplied.is_empty()
                || it.fitness != Fitness::Irrelevant
        })
    }

    /// Returns the required applications of a member that are stuck, each with its revision.
    pub(in crate::agent) fn stuck_applications(
        &self,
        member: Incarnation,
    ) -> impl Iterator<Item = (&str, Revision)> {
        self.for_member(member).filter_map(|it| match it.fitness {
            Fitness::Stuck(revision) => Some((&*it.name, revision)),
            Fitness::Irrelevant | Fitness::Fit(_) | Fitness::Unfit => None,
        })
    }

    /// Returns whether a required application of a member has just failed or just recovered.
    pub(in crate::agent) fn is_fitness_changing(&self, member: Incarnation) -> bool {
        self.for_member(member).any(|it| it.fitness == Fitness::Unfit)
    }

    pub(in crate::agent) fn has_failure(&self, member: Incarnation) -> bool {
        self.is_fitness_changing(member) || self.stuck_applications(member).next().is_some()
    }

    pub(in crate::agent) fn unapplied(&self, member: Incarnation) -> DeviceBacklog {
        DeviceBacklog::from_reports(self.for_member(member))
    }

    /// Returns whether a member has applied the revisions that the `other` one is stuck with.
    pub(in crate::agent) fn has_applied_beyond(
        &self,
        member: Incarnation,
        other: Incarnation,
    ) -> bool {
        self.stuck_applications(other).all(|(name, revision)| {
            let mut alike = self.for_member(member).filter(|it| it.name == name);
            alike.any(|it| matches!(it.fitness, Fitness::Fit(applied) if applied >= Some(revision)))
        })
    }

    /// Returns the applications of a member, which may be this one.
    pub(in crate::agent) fn for_member(
        &self,
        member: Incarnation,
    ) -> impl Iterator<Item = &ApplicationReport> {
        let own = (self.own_member == Some(member)).then_some(&*self.own_reports);
        own.or_else(|| self.peer_reports.get(&member)).into_iter().flatten()
    }
}
