//! Alarms about the other members, and about the majority.

use super::AlarmSeverity::{Critical, Info, Major, Minor};
use super::{CLUSTER, NodeAlarm, POLICY_NEEDS_MEMBER, duration};
use crate::base::advice::{shell_flag, shell_operand};
use crate::base::cluster::policy::Policy;
use crate::base::limits::ALARM_LAG_ENTRIES;
use crate::state::cluster::pair::PairState;
use crate::state::view::{ClusterState, MemberState, NodePhase};

pub(super) fn alarms(state: &ClusterState) -> Vec<NodeAlarm> {
    let of_cluster = [
        leader,
        unheld_address,
        full_disks,
        last_majority,
        members_without_data,
        fully_synchronous,
        upgrade,
    ];
    let mut all: Vec<NodeAlarm> = of_cluster.iter().filter_map(|check| check(state)).collect();
    all.extend(super::models::differ(state));
    all.extend(super::models::blocked(state));
    // The alarms no-partner, second-cluster and fence-lied have the advice for a pair.
    if !state.pair_in_force().is_some_and(PairState::is_apart) {
        all.extend(without_contact(state).map(|member| silent(state, member)));
    }
    for member in &state.members {
        // The alarm second-cluster has the advice for a member of the other side.
        all.extend(refused(member).filter(|_| !state.foreign_members.contains(&member.address)));
        all.extend(broken_links(member).chain(behind(member)));
        all.extend(other_settings(member));
    }
    all
}

pub(super) fn is_this_node(state: &ClusterState, member: &MemberState) -> bool {
    state.node_name == member.name
}

/// Returns the names as a list in a sentence, with the word `last` before the last one.
pub(super) fn names<'a>(members: impl Iterator<Item = &'a MemberState>, last: &str) -> String {
    let mut names: Vec<&str> = members.map(|member| &*member.name).collect();
    names.sort_unstable();
    match names.split_last() {
        Some((name, others)) if !others.is_empty() => {
            format!("{} {last} {name}", others.join(", "))
        }
        _ => names.concat(),
    }
}

fn voters(state: &ClusterState) -> impl Iterator<Item = &MemberState> {
    state.members.iter().filter(|member| member.voter)
}

/// Returns whether this node is the leader. Only the leader knows which members are active: another
/// node may merely have no connection to a member.
fn is_leader(state: &ClusterState) -> bool {
    state.leader.as_ref() == Some(&state.node_name)
}

fn works(member: &MemberState) -> bool {
    member.active && member.refused.is_empty()
}

/// Returns how many voters this node has contact with, including itself.
fn connected_voters(state: &ClusterState) -> usize {
    voters(state).filter(|voter| works(voter) || is_this_node(state, voter)).count()
}

fn majority(state: &ClusterState) -> usize {
    voters(state).count() / 2 + 1
}

/// Returns the members without contact, if no other reason is known.
fn without_contact(state: &ClusterState) -> impl Iterator<Item = &MemberState> {
    state.members.iter().filter(move |member| {
        let is_cut_off = !member.connected && !member.broken_links.is_empty();
        let runs = !member.refused.is_empty() || is_cut_off || member.is_empty;
        !member.active && !runs && !is_this_node(state, member)
    })
}

/// Returns whether a member needs a snapshot. Until it has received one, it stores no changes.
fn needs_snapshot(member: &MemberState) -> bool {
    member.progress.as_ref().is_some_and(|progress| progress.state == "snapshot")
}

/// Returns whether a majority can store changes, as far as this leader knows.
fn majority_stores(state: &ClusterState) -> bool {
    let stores = |voter: &&MemberState| {
        is_this_node(state, voter) || works(voter) && !voter.disk_full && !needs_snapshot(voter)
    };
    voters(state).filter(stores).count() >= majority(state)
}

fn leader(state: &ClusterState) -> Option<NodeAlarm> {
    let needs_leader =
        matches!(state.phase, NodePhase::Ready | NodePhase::Stale | NodePhase::Converting);
    if needs_leader && let Some(alarm) = super::pair::no_majority(state) {
        return Some(alarm);
    }
    if state.leader.is_some() || !needs_leader {
        return None;
    }
    let (connected, needed) = (connected_voters(state), majority(state));
    let may_lead = || voters(state).filter(|voter| !voter.is_witness);
    if connected >= needed
        && may_lead().count() > 0
        && !may_lead().any(|it| works(it) || is_this_node(state, it))
    {
        let cause =
            "There is no leader, because all connected voters have the setting leads = false.";
        let remedy = format!(
            "Start {}, or restart one of the connected voters without this setting.",
            names(may_lead(), "or")
        );
        return Some(Critical.alarm("no-leader", &state.node_name, cause, remedy));
    }
    if connected >= needed {
        let cause = "This node has no contact with a leader, although a majority is connected. \
                     Clients cannot change the configuration through it.";
        let remedy = "If this lasts, look at the status of the other members: they may know the \
                      reason. The leader may be a member that this node cannot reach, or the \
                      network may be slower than the setting round-trip-ms states.";
        return Some(Critical.alarm("no-leader", &state.node_name, cause, remedy));
    }
    Some(no_majority(state, connected, needed))
}

fn no_majority(state: &ClusterState, connected: usize, needed: usize) -> NodeAlarm {
    let itself =
        if voters(state).any(|it| is_this_node(state, it)) { ", including itself," } else { "" };
    let mut cause = format!(
        "This node has no contact with a leader, so clients cannot change the configuration \
         through it. It has contact with {connected} of {} voters{itself} and needs {needed}.",
        voters(state).count()
    );
    let empty = names(state.members.iter().filter(|member| member.is_empty), "and");
    if !empty.is_empty() {
        cause.push_str(&format!(" These members run, but have lost their data: {empty}."));
    }

    // Members that run with other models need not be started.
    let stopped = || without_contact(state).filter(|member| member.voter);
    let start = match (needed.saturating_sub(connected), stopped().count()) {
        (_, 0) if !empty.is_empty() => "They join by themselves after a takeover.".to_owned(),
        (_, 0) => "The other voters run. See the alarms about them.".to_owned(),
        (1, _) => format!("Start {}.", names(stopped(), "or")),
        (more, all) if more >= all => format!("Start {}.", names(stopped(), "and")),
        (more, _) => format!("Start {more} of {}.", names(stopped(), "and")),
    };
    let lost =
        state.members.iter().filter(|member| !member.connected && !is_this_node(state, member));
    let runs = |member: &MemberState| !member.refused.is_empty() || !member.broken_links.is_empty();
    let takeover = if lost.clone().any(runs) {
        String::new()
    } else {
        let lost: String = lost.map(|member| shell_flag(" --lost", &member.name)).collect();
        let case = if lost.is_empty() {
            "they stay quarantined"
        } else {
            "the missing members are lost for good"
        };
        format!("\nIf {case}: quorate cluster takeover{lost}")
    };
    let remedy = format!(
        "{start}\n\
         If all members have new addresses: list them as `contacts` under [cluster] in the \
         configuration file of each member, and restart them\n\
         If a change of the configuration has separated the members: man quorate-separated{takeover}"
    );
    Critical.alarm("no-majority", &state.node_name, cause, remedy)
}

/// Reports a leader without the virtual addresses. Without a leader, other alarms have the cause.
fn unheld_address(state: &ClusterState) -> Option<NodeAlarm> {
    let leader = state.members.iter().find(|member| state.leader.as_ref() == Some(&member.name))?;
    if !leader.info.as_ref()?.misses_addresses || !state.uses_addresses() {
        return None;
    }

    let name = &leader.name;
    let cause = format!("Nobody holds the virtual IP, because the leader {name} cannot.");
    let mut remedy = format!(
        "On {name}, the service quorate-attend must run with the address, and the agent needs \
         attended = true. The status there may show another reason.\n\
         If the votes have moved to a site that is not prepared, flip back."
    );
    if state.reported_addresses().is_none() {
        remedy += " If you no longer need the address, flip to this site again with force.";
    }
    Some(Major.alarm("address-unheld", CLUSTER, cause, remedy))
}

/// Reports full disks. Changes need space on the disk of the leader, and on the disks of a
/// majority.
fn full_disks(state: &ClusterState) -> Option<NodeAlarm> {
    const FREE: &str = "Free some space there.";
    let full = || state.members.iter().filter(|member| member.disk_full);
    let fact = match full().count() {
        0 => return None,
        1 => format!("The disk of {} is full.", names(full(), "and")),
        _ => format!("The disks of {} are full.", names(full(), "and")),
    };
    let with_room = || voters(state).filter(|voter| !voter.disk_full);
    let is_there = |voter: &&MemberState| voter.active || is_this_node(state, voter);
    let leader_is_full = full().any(|member| state.leader.as_ref() == Some(&member.name));
    let (severity, consequence, more) = if leader_is_full || with_room().count() < majority(state) {
        (
            Critical,
            " Changes of the configuration are refused until there is free space.",
            " Deleting configuration can help.",
        )
    } else if voters(state).filter(is_there).count() < majority(state) {
        (Major, "", "")
    } else if with_room().filter(is_there).count() < majority(state) {
        let consequence = " The configuration cannot be changed until there is free space, or \
                           until the missing members are back.";
        (Critical, consequence, "")
    } else if state.policy == Policy::FullySynchronous {
        (
            Major,
            " The policy is fully-synchronous: until there is free space, changes can be refused, \
             or their ok can be delayed.",
            "\nTo continue without it, run on the leader: quorate cluster policy synchronous",
        )
    } else {
        (Major, "", "")
    };
    Some(severity.alarm("disk-full", CLUSTER, fact + consequence, format!("{FREE}{more}")))
}

fn other_settings(MemberState { name, other_settings, .. }: &MemberState) -> Option<NodeAlarm> {
    let cause = format!("{name} has other settings than this node: {}.", other_settings.as_ref()?);
    let mut remedy =
        "Make them equal, and restart the services whose settings have changed.".to_owned();
    if cause.contains("virtual addresses") {
        remedy += " To take the virtual addresses from the cluster, a voter needs attended = true and QUORATE_INTERFACE.";
    }
    Some(Major.alarm("settings-differ", name, cause, remedy))
}

fn refused(member: &MemberState) -> Option<NodeAlarm> {
    let MemberState { name, refused: why, .. } = member;
    (!why.is_empty()).then(|| {
        let cause = format!("{name} runs, but does not work with this node: {why}");
        let remedy = match why.contains("has taken over") {
            true => "Decide which of the two has the right data: man quorate-lost-majority",
            false => "Remove this reason. The members then connect by themselves.",
        };
        Major.alarm("member-refused", name, cause, remedy)
    })
}

/// Reports the broken links to members with later names, so that each link is reported once.
fn broken_links(member: &MemberState) -> impl Iterator<Item = NodeAlarm> {
    let one = &member.name;
    member.broken_links.iter().filter(move |other| *other > one).map(move |other| {
        let cause = format!(
            "The link between {one} and {other} is broken: both run, but they have no steady \
             connection."
        );
        let remedy = "Check the network between them.";
        Major.alarm("link-broken", &format!("{one},{other}"), cause, remedy)
    })
}

fn silent(state: &ClusterState, member: &MemberState) -> NodeAlarm {
    let name = &member.name;
    if member.connected {
        let cause = format!(
            "{name} is connected, but has not answered for some time. It may be receiving or \
             storing a large change, or its disk does not respond."
        );
        let remedy = "If this lasts, check its process. Its own status may show another reason.";
        return Major.alarm("member-silent", name, cause, remedy);
    }
    let cause = match member.last_contact_ms {
        Some(ms) => format!("No contact with {name} for {}.", duration(ms)),
        None => format!("This node has no connection to {name}."),
    };
    let is_removed_later = member.stays_learner && state.pair.is_none();
    if let Some(ms) = state.learner_timeout_ms.filter(|_| is_removed_later) {
        let remedy = format!(
            "If it was stopped on purpose, do nothing: the leader removes a learner after {} of silence.",
            duration(ms)
        );
        return Minor.alarm("member-silent", name, cause, remedy);
    }
    let at = if member.address.is_empty() { "" } else { " at " };
    let mut remedy = format!("Is it running, and can it be reached{at}{}?", member.address);
    // The removal of a member is a change, too, so a majority must be able to store it.
    if is_leader(state) && majority_stores(state) {
        remedy += &format!(
            "\nIf its machine or disk is lost: quorate cluster replace {}",
            shell_operand(name)
        );
    }
    Major.alarm("member-silent", name, cause, remedy)
}

fn last_majority(state: &ClusterState) -> Option<NodeAlarm> {
    let (all, connected, needed) =
        (voters(state).count(), connected_voters(state), majority(state));
    let is_late = members_without_data(state).is_some();
    if !is_leader(state) || connected != needed || connected == all || is_late {
        return None;
    }
    let cause = format!(
        "{connected} of {all} voters are connected, and {needed} are needed: if one more fails, \
         the configuration cannot be changed."
    );
    let missing = voters(state).filter(|voter| !works(voter) && !is_this_node(state, voter));
    let remedy = format!("Bring back {} before you stop another member.", names(missing, "or"));
    Some(Major.alarm("last-majority", CLUSTER, cause, remedy))
}

fn members_without_data(state: &ClusterState) -> Option<NodeAlarm> {
    // A member that has restarted need not count as active before it has the data.
    let is_there = |voter: &MemberState| voter.active || voter.connected;
    let waiting = || voters(state).filter(|voter| is_there(voter) && needs_snapshot(voter));
    if !is_leader(state) || majority_stores(state) || waiting().next().is_none() {
        return None;
    }
    let cause = format!(
        "Changes of the configuration wait until {} has received a snapshot. Without it, no \
         majority can store them.",
        names(waiting(), "or")
    );
    let remedy = "Wait for the snapshot, or bring back another voter.";
    let alarm = Critical.alarm("majority-needs-snapshot", CLUSTER, cause, remedy);
    Some(NodeAlarm { blocks_changes: true, ..alarm })
}

/// Reports members that are missing although the policy needs all of them.
fn fully_synchronous(state: &ClusterState) -> Option<NodeAlarm> {
    let leader = state.leader.as_ref().filter(|_| state.policy == Policy::FullySynchronous)?;
    // A member with broken links runs, so it counts unless the leader cannot reach it.
    let has_leader = |MemberState { broken_links, .. }: &MemberState| {
        !broken_links.is_empty() && !broken_links.contains(leader)
    };
    let is_missing = |member: &&MemberState| {
        !member.active && !is_this_node(state, member) && (is_leader(state) || !has_leader(member))
    };
    let missing = || state.members.iter().filter(is_missing);
    missing().next()?;
    let back = format!("Bring back {}.", names(missing(), "and"));
    if !is_leader(state) {
        let cause = format!(
            "The policy is fully-synchronous: the configuration cannot be changed if the leader has \
             no connection to {} either.",
            names(missing(), "or")
        );
        return Some(Major.alarm(POLICY_NEEDS_MEMBER, CLUSTER, cause, back));
    }
    let cause = "The policy is fully-synchronous: the configuration cannot be changed while a \
                 member is missing.";
    let remedy = format!("{back}\nTo continue without it: quorate cluster policy synchronous");
    Some(Critical.alarm(POLICY_NEEDS_MEMBER, CLUSTER, cause, remedy))
}

fn behind(member: &MemberState) -> Option<NodeAlarm> {
    let (name, lag) = (&member.name, member.progress.as_ref()?.lag);
    (works(member) && !needs_snapshot(member) && lag >= ALARM_LAG_ENTRIES).then(|| {
        let cause = format!("{name} is {lag} log entries behind.");
        let remedy = "If this number grows, its disk or its network is too slow.";
        Minor.alarm("member-behind", name, cause, remedy)
    })
}

/// Reports that all members support newer formats than the cluster uses.
fn upgrade(state: &ClusterState) -> Option<NodeAlarm> {
    let newest = state.members.iter().map(|member| member.newest_feature_level).min()?;
    let used = state.feature_level;
    if used == 0 || newest <= used || state.phase != NodePhase::Ready {
        return None;
    }
    let cause =
        format!("All members support feature level {newest}, but the cluster uses level {used}.");
    let remedy = format!(
        "To use level {newest}: quorate cluster finish-upgrade\n\
         After that, the earlier version of the program cannot be used any more."
    );
    Some(Info.alarm("level-can-rise", CLUSTER, cause, remedy))
}
