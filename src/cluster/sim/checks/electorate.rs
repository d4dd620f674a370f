//! The members whose majority commits an entry.

use quorate_model::base::ids::Incarnation;
use std::collections::BTreeSet;

/// The voters of a configuration. To commit an entry, the leader needs a majority of them and, in a
/// joint configuration, also of the previous voters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::sim) struct Electorate {
    pub(in crate::sim) voters: BTreeSet<Incarnation>,
    /// The previous voters, if the configuration is joint.
    pub(in crate::sim) before: BTreeSet<Incarnation>,
}

impl Electorate {
    /// Returns whether the members for which `holds` is true form a majority, also of the previous
    /// voters.
    pub(in crate::sim) fn is_quorum(&self, holds: impl Fn(Incarnation) -> bool) -> bool {
        let sets = [&self.voters, &self.before].into_iter().filter(|set| !set.is_empty());
        let is_majority = |set: &BTreeSet<Incarnation>| {
            2 * set.iter().filter(|member| holds(**member)).count() > set.len()
        };
        sets.into_iter().all(is_majority)
    }
}
