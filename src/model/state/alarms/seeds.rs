//! Alarms about a second cluster, and about one that differs from its setting `seeds`.

use super::AlarmSeverity::{Critical, Major};
use super::{CLUSTER, NodeAlarm, SECOND_CLUSTER};
use crate::state::cluster::split::REJOIN_COMMAND;
use crate::state::view::{ClusterState, NodePhase};

pub(super) fn alarms(state: &ClusterState) -> impl Iterator<Item = NodeAlarm> {
    second_cluster(state).into_iter().chain(too_few_voters(state))
}

fn second_cluster(state: &ClusterState) -> Option<NodeAlarm> {
    if state.foreign_members.is_empty() {
        return None;
    }

    let pair = state.pair.as_ref().filter(|pair| pair.has_second_cluster());
    let (split, loser) = match pair {
        Some(pair) => (super::pair::split_cause(state, pair), "the card"),
        None => {
            let addresses = state.foreign_members.join(", ");
            (format!("A second cluster runs at {addresses} (split brain)."), "each member")
        }
    };
    let takes_remote_request = state.seed_count > 0 && state.phase != NodePhase::Quarantined;
    let remotely = if takes_remote_request {
        ", call the operation rejoin with test-only false, or run"
    } else {
        ""
    };

    let cause = format!("{split} Each of the two keeps its own data.");
    let remedy = format!(
        "Compare them, and decide which data count: man quorate-lost-majority\n\
         On {loser} whose data you give up{remotely}: {}",
        rejoin_advice(state)
    );
    Some(Critical.alarm(SECOND_CLUSTER, CLUSTER, cause, remedy))
}

/// Returns the step with which a member gives up its data.
pub(super) fn rejoin_advice(state: &ClusterState) -> &'static str {
    match state.seed_count {
        0 => "restart the agent with --join, --token and --discard-local-data",
        _ => REJOIN_COMMAND,
    }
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
    let remedy = match &state.voting_site {
        Some(site) => format!("Start the missing members at {site}, and flip to that site again."),
        None if state.members.iter().any(|member| member.site().is_some()) => {
            "Start the missing members of the site that is to vote, and flip to that site.\n\
             If the votes belong at several sites, start the seeds, and give them the role voter."
                .to_owned()
        }
        None => "Start the missing seeds. If one runs and does not join, its log says why.\n\
                 If a seed has the role learner, give it the role voter."
            .to_owned(),
    };
    Some(Major.alarm("too-few-voters", CLUSTER, cause, remedy))
}
