//! The alarm about members whose files have other models than the cluster serves.

use super::AlarmSeverity::Minor;
use super::members::names;
use super::{CLUSTER, NodeAlarm};
use crate::management::view::{ClusterState, MemberState};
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
    let remedy = match names(others(), "and") {
        _ if groups.len() > 1 => {
            "The files of these members also differ from each other. Install the same ones on all members.".to_owned()
        }
        all if all.is_empty() => "The cluster switches when no confirmed commit is pending. It waits up to a minute for locks, \
                                  and for changes in a candidate of the cluster."
            .to_owned(),
        away if state.leader.is_some() && others().all(|it| !it.connected) => format!(
            "The cluster switches at the return of {away} with the same modules.\n\
             To switch without waiting: quorate cluster finish-upgrade"
        ),
        rest => format!(
            "To switch to these modules, install them on {rest}, too.\n\
             To stay with the served modules, install those on {offering}."
        ),
    };
    Some(Minor.alarm("models-differ", CLUSTER, cause, remedy))
}
