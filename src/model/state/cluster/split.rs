//! The summaries that two clusters exchange when their members come into contact (PROTOCOL T11).

use crate::base::time::Timestamp;
use crate::state::view::ClusterState;
use serde::{Deserialize, Serialize};

/// The command with which a member gives up its data for those of the other cluster.
pub(crate) const REJOIN_COMMAND: &str = "quorate cluster rejoin --yes";

/// Stands for the shared hardware among the addresses of a cluster.
const HARDWARE: &str = "hardware";

/// The summary that a member gives of its cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSummary {
    /// The address at which the member listens for others.
    pub address: String,
    pub lineage: u128,
    pub has_leader: bool,
    /// True if the member has met a second cluster, and has kept its data.
    pub is_split: bool,
    /// The virtual addresses of the cluster.
    pub addresses: Vec<String>,
    /// Milliseconds for which the member has held them. `None` unless it leads and can hold them.
    pub held_ms: Option<u64>,
}

/// The virtual addresses of this member.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AddressClaim {
    /// The configured addresses, separated by commas.
    pub configured: String,
    /// True if the member leads, and is able to set them.
    pub can_hold: bool,
    pub held_since: Option<Timestamp>,
    /// True while the member leaves the addresses to the other side of a split.
    pub is_yielded: bool,
    /// Set if the member may share its hardware with the other cluster, as it shares an address.
    pub hardware: Option<HardwareClaim>,
}

/// The part of a member in programming the hardware (PROTOCOL AO5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HardwareClaim {
    pub leads: bool,
    pub active_since: Option<Timestamp>,
}

/// The result of the comparison with a second cluster, for one of the two members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherCluster {
    pub has_leader: bool,
    pub keeps_addresses: bool,
}

impl ClusterSummary {
    /// Returns the summary for the member with this state, which listens at `address`.
    pub fn from_state(state: &ClusterState, address: String, now: Timestamp) -> Self {
        let claim = &state.address_claim;
        let active_since = claim.hardware.and_then(|it| it.active_since);
        let since = claim.held_since.into_iter().chain(active_since).min();
        let held_ms = since.map_or(0, |since| now.ms_since(since));

        let contested =
            claim.configured.split_terminator(", ").chain(claim.hardware.map(|_| HARDWARE));
        let can_hold = claim.can_hold || claim.hardware.is_some_and(|it| it.leads);
        Self {
            address,
            lineage: state.lineage,
            has_leader: state.leader.is_some(),
            is_split: !state.foreign_members.is_empty(),
            addresses: contested.map(str::to_owned).collect(),
            held_ms: can_hold.then_some(held_ms),
        }
    }

    /// Compares two clusters. The one that has held the addresses longer keeps them, because the clients
    /// are there. Both members compare the same two values, so they agree.
    pub fn compare_with(&self, other: &Self) -> OtherCluster {
        let is_contested = other.addresses.iter().any(|address| self.addresses.contains(address));
        let outranks = (other.held_ms, other.lineage) > (self.held_ms, self.lineage);
        OtherCluster {
            has_leader: other.has_leader,
            keeps_addresses: is_contested && other.held_ms.is_some() && outranks,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ClusterSummary;

    #[track_caller]
    fn check(first: (&str, Option<u64>), second: (&str, Option<u64>), gives_way: [bool; 2]) {
        let [first, second] =
            [(1, first), (2, second)].map(|(lineage, (address, held_ms))| ClusterSummary {
                address: String::new(),
                lineage,
                has_leader: true,
                is_split: true,
                addresses: vec![address.to_owned()],
                held_ms,
            });
        let found = [first.compare_with(&second), second.compare_with(&first)];
        assert_eq!(found.map(|other| other.keeps_addresses), gives_way);
    }

    #[test]
    fn exactly_one_of_two_leaders_yields() {
        check(("a", Some(900)), ("a", Some(20)), [false, true]);
        check(("a", Some(0)), ("a", Some(0)), [true, false]);
    }

    #[test]
    fn no_leader_yields_to_a_member_with_other_addresses() {
        check(("a", Some(0)), ("a", None), [false, true]);
        check(("a", None), ("a", None), [false, false]);
        check(("a", Some(900)), ("b", Some(20)), [false, false]);
    }
}
