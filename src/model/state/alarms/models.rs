//! The alarms about members whose files have other models than the cluster serves.

use super::AlarmSeverity::{Major, Minor};
use super::members::names;
use super::{CLUSTER, NodeAlarm};
use crate::base::cluster::models::SwitchForecast;
use crate::state::view::{ClusterState, MemberState};
use std::collections::BTreeMap;

pub(super) fn differ(state: &ClusterState) -> Option<NodeAlarm> {
    let mut groups = BTreeMap::<_, (&str, Vec<&MemberState>)>::new();
    for (member, offer) in state.members.iter().filter_map(|it| Some((it, it.offer.as_ref()?))) {
        groups.entry(offer.schema_id).or_insert((&offer.modules, Vec::new())).1.push(member);
    }
    let cause = |(modules, members): &(&str, Vec<&MemberState>)| {
        let members = names(members.iter().copied(), "and");
        format!(
            "The cluster serves other YANG modules than those in the files of {members}. These differ: {modules}."
        )
    };
    let cause = groups.values().map(cause).reduce(|all, next| format!("{all} {next}"))?;
    let others = || state.members.iter().filter(|it| it.offer.is_none());
    let offering = names(state.members.iter().filter(|it| it.offer.is_some()), "and");
    let any =
        |holds: fn(&SwitchForecast) -> bool| state.members.iter().filter_map(prospect).any(holds);
    let remedy = match names(others(), "and") {
        _ if groups.len() > 1 => {
            "The files of these members also differ from each other. Install the same ones on all members.".to_owned()
        }
        _ if any(|prospect| prospect.loss.is_some() || prospect.lacks_space) => {
            "The cluster cannot switch to them as it is: see the alarm models-blocked.".to_owned()
        }
        _ if any(|prospect| !prospect.is_known) => {
            "The conversion of the configuration is being tried. Wait for the result before you go on.".to_owned()
        }
        all if all.is_empty() && any(|prospect| prospect.is_manual) => {
            "The configuration fits, and model-switch is manual. To switch: quorate cluster switch-models".to_owned()
        }
        all if all.is_empty() => "The cluster switches when no confirmed commit is pending. It waits up to a minute for locks, \
                                  and for changes in a candidate of the cluster."
            .to_owned(),
        away if state.leader.is_some() && others().all(|it| !it.connected) => format!(
            "The cluster switches at the return of {away} with the same modules.\n\
             To switch without waiting: quorate cluster switch-models"
        ),
        rest => format!(
            "To switch to these modules, install them on {rest}, too.\n\
             To stay with the served modules, install those on {offering}."
        ),
    };
    // A script must not take firmware for good before the result is known.
    let severity = if any(|prospect| !prospect.is_known) { Major } else { Minor };
    Some(severity.alarm("models-differ", CLUSTER, cause, remedy))
}

/// Returns the alarm about a switch that would lose data, or for which a member lacks memory or disk space.
pub(super) fn blocked(state: &ClusterState) -> Option<NodeAlarm> {
    let members_where = |holds: fn(&SwitchForecast) -> bool| {
        names(state.members.iter().filter(|member| prospect(member).is_some_and(holds)), "and")
    };

    let members = members_where(SwitchForecast::lacks_memory);
    if !members.is_empty() {
        let needs = state.members.iter().filter_map(|member| prospect(member)?.needed_mib());
        let need = needs.max().map(|mib| format!(" It needs about {mib} MiB.")).unwrap_or_default();

        let cause = format!("The switch to new YANG modules waits for memory on {members}.{need}");
        let remedy = "Delete configuration, or restart the agent there with more memory: \
                      raise memory-mib, and the limit of its control group.";
        return Some(Major.alarm("models-blocked", CLUSTER, cause, remedy));
    }

    let detail = state.members.iter().find_map(|member| prospect(member)?.loss.clone());
    if detail.is_some() {
        let members = members_where(|prospect| prospect.loss.is_some());
        let cause = format!(
            "The served YANG modules stay in force, because a switch to those of {members} would lose configuration."
        );
        let remedy = format!(
            "Change this configuration, or provide a data-converter for it, or install the served modules on {members}.\n\
             To switch without it, when all members have the modules: quorate cluster switch-models --accept-loss"
        );
        return Some(NodeAlarm { detail, ..Major.alarm("models-blocked", CLUSTER, cause, remedy) });
    }

    let members = members_where(|prospect| prospect.lacks_space);
    if members.is_empty() {
        return None;
    }
    let cause = format!("The switch to new YANG modules waits for disk space on {members}.");
    Some(Major.alarm(
        "models-blocked",
        CLUSTER,
        cause,
        "Free space in the file system of the data directory.",
    ))
}

fn prospect(member: &MemberState) -> Option<&SwitchForecast> {
    member.offer.as_ref()?.prospect.as_ref()
}
