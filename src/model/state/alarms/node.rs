//! Alarms about this node itself: its phase, its data, its access rules and its speed.

use super::AlarmSeverity::{Critical, Major, Minor};
use super::members::{is_this_node, names};
use super::{CLUSTER, NodeAlarm, UNATTENDED};
use crate::base::advice::shell_operand;
use crate::base::limits::{SLOW_DISK_MS, SLOW_THREAD_MS};
use crate::request::access::Enforcement;
use crate::state::view::{ClusterState, NodePhase, OwnDataState};
use crate::vip::HelperProblem;

pub(super) fn alarms(state: &ClusterState) -> Vec<NodeAlarm> {
    let single = [phase, fallen_back, read_only, memory, little_memory, access_control, unattended]
        .into_iter()
        .filter_map(|it| it(state));
    single.chain(set_aside(state)).chain(own_data(state)).chain(slowness(state)).collect()
}

fn memory(state: &ClusterState) -> Option<NodeAlarm> {
    let cause = format!(
        "The configuration takes more than the {} MiB that this node has for it. It cannot grow, and \
         a large change can exhaust the memory.",
        state.exceeded_memory? >> 20
    );
    let remedy = "Delete configuration, or raise memory-mib and restart the agent.";
    Some(Major.alarm("memory-full", &state.node_name, cause, remedy))
}

fn little_memory(state: &ClusterState) -> Option<NodeAlarm> {
    let safe_bytes = state.exceeded_safe_memory.filter(|_| state.exceeded_memory.is_none())?;
    let cause = format!(
        "The configuration takes more than {} MiB. This node may lack the memory to undo a deletion, \
         to import its own export, or to switch to new models.",
        safe_bytes >> 20
    );
    let remedy = "Give the agent more memory, or delete configuration. The setting memory-mib keeps \
                  the configuration within this size.";
    Some(Minor.alarm("memory-full", &state.node_name, cause, remedy))
}

/// Explains the phase of this node, if it does not serve all requests.
fn phase(state: &ClusterState) -> Option<NodeAlarm> {
    let (id, cause, remedy) = match state.phase {
        NodePhase::Stopped => ("stopped", "This node has stopped.", "See its log for the reason."),
        NodePhase::Quarantined if state.keeps_data => return Some(keeps_data(state)),
        NodePhase::Quarantined => (
            "quarantined",
            "This node is quarantined: its log contradicts that of the others, because its disk, or \
             that of another member, is an older copy.",
            "It joins again by itself when it is started while a majority of the members works. If \
             there is none: man quorate-lost-majority",
        ),
        NodePhase::Diverged => (
            "diverged",
            "This node has diverged: its data differ from the log, or it does not have the YANG \
             modules of an entry (see its log).",
            "Wait: it answers no reads until it has copied the data of the other members.",
        ),
        NodePhase::Converting => (
            "converting",
            "The configuration of this node was written under earlier YANG models. The node serves \
             clients when a leader has converted it.",
            "If there is no leader, start a majority of the members.",
        ),
        // NETCONF may be open already, so do not say that the node is starting.
        NodePhase::Syncing | NodePhase::Stale if state.leader.is_some() => (
            "catching-up",
            "This node is catching up with the leader. Until then, clients cannot change the \
             configuration through it.",
            "If this takes long, check its connection to the leader, and the space on its disk.",
        ),
        NodePhase::Joining => (
            "joining",
            "This node is joining a cluster, and waits for the data of the leader.",
            "If this takes long, check that this node and the leader reach each other, and that it \
             reaches at least half of the voters.",
        ),
        NodePhase::Unconfigured => (
            "unconfigured",
            "This node serves nobody until an application has written the first configuration.",
            "Start the application that writes it.",
        ),
        NodePhase::Recovering | NodePhase::Syncing | NodePhase::Subscribers => (
            "starting",
            "This node is starting, and does not serve clients yet.",
            "If this takes long, check that its applications and the other members have started.",
        ),
        NodePhase::Unfounded => return Some(unfounded(state)),
        NodePhase::Outdated => return Some(outdated(state)),
        NodePhase::Ready | NodePhase::Stale => return None,
    };
    Some(Critical.alarm(id, &state.node_name, cause, remedy))
}

/// Returns the alarm of a node without data. It may be a member that has lost its disk.
fn unfounded(state: &ClusterState) -> NodeAlarm {
    let name = &state.node_name;
    let cause = "This node has no data and belongs to no cluster. It serves no clients until it \
                 joins or founds one.";
    let remedy = format!(
        "If it was a member and has lost its disk, run on the leader of the others: quorate \
         cluster replace {name}\n\
         If it is new, run there: quorate cluster token\n\
         Then stop this node, and start it with --join HOST:PORT --token TOKEN\n\
         Only if there is no cluster yet, found one here: quorate cluster init --name NAME"
    );
    Critical.alarm("no-data", name, cause, remedy)
}

/// Returns the alarm of a quarantined member that does not join again by itself.
fn keeps_data(state: &ClusterState) -> NodeAlarm {
    let cause = "This node is quarantined, because its disk, or that of another member, is an older \
                 copy. It keeps its data, because the others may lack some of its changes.";
    let remedy = format!(
        "If the data of this node count: see the end of `man quorate-lost-majority`\n\
         To save them to a file, and take those of the others: {}",
        super::seeds::rejoin_advice(state)
    );
    Critical.alarm("quarantined", &state.node_name, cause, remedy)
}

/// Returns the alarm of a node that was away while all members that it knows were replaced.
fn outdated(state: &ClusterState) -> NodeAlarm {
    let known = names(state.members.iter().filter(|member| !is_this_node(state, member)), "or");
    let name = &state.node_name;
    let cause = format!(
        "This node does not know the keys of members that joined while it was away, so it cannot \
         accept their connections. It can receive these keys only from {known}, which it cannot \
         reach."
    );
    let operand = shell_operand(name);
    let remedy = format!(
        "If no connection is possible any more, this node must join again. Run on a member: \
         quorate cluster remove {operand}\n\
         Then run there: quorate cluster token\n\
         Then stop this node, and start it with --join HOST:PORT --token TOKEN \
         --discard-local-data"
    );
    Critical.alarm("outdated", name, cause, remedy)
}

/// Reports files with parts of the configuration that did not fit the models.
fn set_aside(state: &ClusterState) -> impl Iterator<Item = NodeAlarm> {
    state.set_aside.iter().map(|file| {
        if file.ends_with("-startup.xml") {
            let cause = format!(
                "This node had too little memory to load startup, so running has stayed as it was. \
                 Startup is in the file {file} in its data directory."
            );
            let remedy = "Give the agent more memory. To load the file, stop the agent and rename \
                          the file to startup.xml. Otherwise, delete it.";
            return Major.alarm("set-aside", file, cause, remedy);
        }

        let cause = format!(
            "Parts of the configuration did not fit the YANG models with which this node was \
             started. They are in the file {file} in its data directory."
        );
        let remedy =
            "Configure again what you need and running does not contain, then delete the file \
             (if it is encrypted, `quorate decrypt FILE` prints it).";
        Major.alarm("set-aside", file, cause, remedy)
    })
}

fn access_control(state: &ClusterState) -> Option<NodeAlarm> {
    // A node without data does not know the rules of its cluster.
    if state.feature_level == 0 {
        return None;
    }
    let (severity, id, cause, remedy) = match state.access_control {
        Enforcement::NeedsRepair => (
            Critical,
            "access-needs-repair",
            "Access rules did not fit new YANG models, so only root and the account of the agent \
             are served, on the local socket.",
            "Repair /nacm there, and delete its rule-list quorate-needs-repair.",
        ),
        Enforcement::LockedOut => (
            Minor,
            "access-locked-out",
            "No rule permits changes of /nacm, not even to administrators.",
            "Root can change it on the local socket.",
        ),
        Enforcement::Disabled => (
            Minor,
            "access-disabled",
            "enable-nacm is false: every user may do everything.",
            "To enforce the access rules, set /nacm/enable-nacm to true.",
        ),
        Enforcement::Enforced => return None,
    };
    Some(severity.alarm(id, CLUSTER, cause, remedy))
}

/// Reports that the applications use an earlier revision than the log has (PROTOCOL U2, U5).
fn fallen_back(state: &ClusterState) -> Option<NodeAlarm> {
    let (cause, with_leader) = match (state.own_data.back_to, state.before_unconfirmed) {
        (Some(revision), _) => (
            format!(
                "An operator has made this node use revision {revision}. It requests the same from \
                 the cluster as soon as there is a leader."
            ),
            "If this lasts, end locks, confirmed commits and read-only, and start required applications.",
        ),
        (None, Some(revision)) => (
            format!(
                "This node uses revision {revision}, because it has no confirmation of revision {}. \
                 This lasts until the cluster has decided about that commit.",
                state.revision
            ),
            "Confirm or cancel the commit, or wait for its timeout.",
        ),
        (None, None) => return None,
    };
    let remedy = match state.leader {
        Some(_) => with_leader,
        None => "Wait for the other members. If they do not connect, look at their status.",
    };
    Some(Major.alarm("fallen-back", &state.node_name, cause, remedy))
}

fn read_only(state: &ClusterState) -> Option<NodeAlarm> {
    let remedy = match state.leader {
        Some(_) => "When the maintenance is over: quorate cluster read-only off",
        None => "This can be switched off when there is a leader.",
    };
    let cause = "The cluster is read-only: it refuses changes of the configuration.";
    state.is_read_only.then(|| Major.alarm("read-only", CLUSTER, cause, remedy))
}

/// Returns the alarms about the node-local data of this member.
fn own_data(state: &ClusterState) -> impl Iterator<Item = NodeAlarm> {
    const EDIT: &str = "quorate cluster local --edit FILE";
    let (OwnDataState { is_provisional, back_to, refusal, invalid }, name) =
        (&state.own_data, &state.node_name);
    let provisional = (*is_provisional && back_to.is_none()).then(|| {
        let (when, remedy) = match state.leader {
            Some(_) => (
                "The cluster has not accepted it yet.",
                "If this lasts, end locks and confirmed commits, and start required applications.",
            ),
            None => (
                "It is proposed as soon as there is a leader.",
                "Start the missing members, or repair the network.",
            ),
        };
        let cause = format!("This node uses a provisional change of its node-local data. {when}");
        Major.alarm("provisional-change", name, cause, remedy)
    });
    let refusal = refusal.as_ref().map(|reason| {
        let remedy = if state.layout.is_empty() {
            "This message ends with the next change of the configuration through this node."
                .to_owned()
        } else if matches!(state.phase, NodePhase::Ready | NodePhase::Stale) {
            format!("To make another change, or to end this message with an empty FILE: {EDIT}")
        } else {
            "Wait until this node serves clients. Then you can make another change.".to_owned()
        };
        let cause = "The provisional change of this node was taken back.";
        let alarm = Major.alarm("provisional-taken-back", name, cause, remedy);
        NodeAlarm { detail: Some(reason.clone()), ..alarm }
    });
    let invalid = invalid.as_ref().map(|reason| {
        let cause = "The configuration of this node is not valid, so it accepts only a change that \
                     repairs it.";
        let remedy = format!("To set its node-local data: {EDIT}");
        NodeAlarm {
            detail: Some(reason.clone()),
            ..Critical.alarm("not-sound", name, cause, remedy)
        }
    });
    [provisional, refusal, invalid].into_iter().flatten()
}

/// Reports why this node avoids holding the virtual addresses (PROTOCOL VA5).
fn unattended(state: &ClusterState) -> Option<NodeAlarm> {
    let (reason, remedy) = match state.helper_problem? {
        HelperProblem::Absent => (
            "its process for virtual addresses and hooks does not run",
            "Start the service quorate-attend. If it runs, see its log.",
        ),
        HelperProblem::CheckFails => (
            "its health check fails, or has failed a short while ago",
            "Repair the service that is checked. The log of quorate-attend has the result of the check.",
        ),
        HelperProblem::NoInterface => (
            "it cannot set and remove a virtual address",
            "The log of quorate-attend names the address and the reason.",
        ),
    };
    let cause = format!("This node leads only if no other member can, because {reason}.");
    Some(Major.alarm(UNATTENDED, &state.node_name, cause, remedy))
}

/// Reports the delays because of which a node avoids leading (PROTOCOL L10).
fn slowness(state: &ClusterState) -> impl Iterator<Item = NodeAlarm> {
    let disk = state.is_disk_slow.then(|| {
        let cause = format!(
            "The disk of this node is slow: the average time of a write has exceeded \
             {SLOW_DISK_MS} ms."
        );
        let remedy = "Stop other programs that use the disk, or use a faster one. The alarm ends \
                      after some fast writes.";
        Minor.alarm("disk-slow", &state.node_name, cause, remedy)
    });
    let thread = state.is_thread_slow.then(|| {
        let cause = format!(
            "The agent of this node gets too little processor time: its average delay has exceeded \
             {SLOW_THREAD_MS} ms."
        );
        let remedy = "Stop other programs that use the processors, or give the agent a higher \
                      priority.";
        Minor.alarm("thread-slow", &state.node_name, cause, remedy)
    });
    disk.into_iter().chain(thread)
}
