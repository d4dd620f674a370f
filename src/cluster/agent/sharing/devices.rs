//! The applications of all members, as they have reported them (PROTOCOL E5).

use crate::replication::state::State;
use quorate_model::base::ids::{Incarnation, Revision};
use quorate_model::base::unapplied::{ApplicationReport, Fitness};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The applications at one moment. A copy is cheap.
#[derive(Debug, Clone, Default)]
pub(in crate::agent) struct KnownDevices {
    pub(super) own: Arc<Vec<ApplicationReport>>,
    pub(super) others: Arc<BTreeMap<Incarnation, Vec<ApplicationReport>>>,
}

impl KnownDevices {
    /// Returns the applications of the other members, each with the name of its member.
    pub(in crate::agent) fn of_others(&self, state: &State) -> Vec<(String, ApplicationReport)> {
        let named = self.others.iter().filter_map(|(it, all)| Some((state.member(*it)?, all)));
        named
            .flat_map(|(member, all)| all.iter().map(|it| (member.name.to_string(), it.clone())))
            .collect()
    }

    /// Returns whether an application of another member can matter after a change is committed.
    pub(in crate::agent) fn has_others(&self) -> bool {
        self.others.values().flatten().any(|it| {
            it.wait_ms.is_some()
                || it.has_failed
                || !it.unapplied.is_empty()
                || it.fitness != Fitness::Irrelevant
        })
    }

    /// Returns the required applications of this member that are stuck, each with its revision.
    pub(in crate::agent) fn stuck(&self) -> impl Iterator<Item = (&str, Revision)> {
        self.own.iter().filter_map(|it| match it.fitness {
            Fitness::Stuck(revision) => Some((&*it.name, revision)),
            Fitness::Irrelevant | Fitness::Fit(_) | Fitness::Unfit => None,
        })
    }

    /// Returns whether a required application of another member does not work.
    pub(in crate::agent) fn is_unfit(&self, member: Incarnation) -> bool {
        self.of(member).any(|it| matches!(it.fitness, Fitness::Unfit | Fitness::Stuck(_)))
    }

    /// Returns whether another member has applied all that this one is stuck with.
    pub(in crate::agent) fn can_replace(&self, member: Incarnation) -> bool {
        let has_applied = |(name, revision): (&str, Revision)| {
            let mut alike = self.of(member).filter(|it| it.name == name);
            alike.any(|it| matches!(it.fitness, Fitness::Fit(applied) if applied >= Some(revision)))
        };
        !self.is_unfit(member) && self.stuck().all(has_applied)
    }

    pub(in crate::agent) fn own(&self) -> &[ApplicationReport] {
        &self.own
    }

    pub(in crate::agent) fn of(
        &self,
        member: Incarnation,
    ) -> impl Iterator<Item = &ApplicationReport> {
        self.others.get(&member).into_iter().flatten()
    }
}
