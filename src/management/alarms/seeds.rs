//! Alarms about a cluster that differs from its setting `seeds`.

use super::AlarmSeverity::{Critical, Major};
use super::{CLUSTER, NodeAlarm};
use crate::management::view::{ClusterState, NodePhase};

pub(super) fn alarms(state: &ClusterState) -> impl Iterator<Item = NodeAlarm> {
    second_cluster(state).into_iter().chain(too_few_voters(state))
}

fn second_cluster(state: &ClusterState) -> Option<NodeAlarm> {
    if state.foreign_members.is_empty() {
        return None;
    }

    let cause = format!(
        "A second cluster with the same secret runs at {}. The two do not share their data.",
        state.foreign_members.join(", ")
    );
    let remedy = "Decide which cluster has the right data.\n\
                  Stop all nodes of the other one, move their data directories away, and start them again.";
    Some(Critical.alarm("second-cluster", CLUSTER, cause, remedy))
}

fn too_few_voters(state: &ClusterState) -> Option<NodeAlarm> {
    let seeds = state.seed_count;
    let voters: u64 = state.members.iter().map(|member| u64::from(member.voter)).sum();
    // A pair has the alarm no-partner or no-failover instead.
    if voters >= seeds || state.phase != NodePhase::Ready || state.pair_in_force().is_some() {
        return None;
    }

    let cause = format!(
        "The cluster has fewer voters ({voters}) than seeds ({seeds}), so it may not survive the \
         failures that it was planned for."
    );
    let remedy = "Start the missing seeds. If one runs and does not join, its log says why.\n\
                  If a seed has the role learner, give it the role voter.";
    Some(Major.alarm("too-few-voters", CLUSTER, cause, remedy))
}
