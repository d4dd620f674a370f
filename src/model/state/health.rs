//! Decides whether a node can serve clients, as far as it knows.

use super::alarms::NodeAlarm;
use super::view::{ClusterState, MemberState, NodePhase};
use crate::base::cluster::policy::Policy;
use crate::request::access::Enforcement;

/// Returns why clients should not use this node yet, although it can answer reads.
pub fn why_not_ready(cluster: &ClusterState) -> Option<String> {
    if cluster.access_control == Enforcement::NeedsRepair {
        return Some("the access rules need repair: see `quorate cluster status`".to_owned());
    }
    if let Some(name) = cluster.awaited_applications.first() {
        return Some(format!("the required application {name} has not attached yet"));
    }
    let why = match cluster.phase {
        NodePhase::Subscribers => "the applications of this node have not started yet",
        NodePhase::Syncing => "this node is catching up with the leader",
        NodePhase::Unconfigured => "no application has written the first configuration yet",
        NodePhase::Recovering
        | NodePhase::Joining
        | NodePhase::Converting
        | NodePhase::Unfounded
        | NodePhase::Ready
        | NodePhase::Stale
        | NodePhase::Diverged
        | NodePhase::Quarantined
        | NodePhase::Outdated
        | NodePhase::Stopped => return None,
    };
    Some(why.to_owned())
}

fn is_missing(cluster: &ClusterState, one: &MemberState) -> bool {
    one.incarnation != cluster.incarnation && !one.connected && !one.active
}

/// Returns whether full disks leave no majority of the voters that can store every change. A member
/// that is away does not make up for a full disk.
pub(crate) fn is_storage_exhausted(cluster: &ClusterState) -> bool {
    let voters = || cluster.members.iter().filter(|one| one.voter);
    let unable = voters().filter(|one| one.disk_full || is_missing(cluster, one)).count();
    voters().any(|one| one.disk_full) && unable.saturating_mul(2) >= voters().count()
}

/// Returns whether there is a leader that will answer this node. A leader does not confirm reads
/// while it applies or writes a large change. If disks are full, it may never do so.
pub fn has_ready_leader(cluster: &ClusterState) -> bool {
    cluster.phase == NodePhase::Ready && cluster.leader.is_some() && !is_storage_exhausted(cluster)
}

/// Returns whether this node has no leader, but can expect one: it has contact with a majority of
/// the voters, or it fences its partner.
pub fn expects_leader(cluster: &ClusterState) -> bool {
    let voters = || cluster.members.iter().filter(|one| one.voter);
    let active = voters().filter(|one| one.active).count();
    let has_majority = active.saturating_mul(2) > voters().count();
    let fences = cluster.pair_in_force().is_some_and(|pair| pair.is_failing_over());

    cluster.phase == NodePhase::Stale && (has_majority || fences) && !is_storage_exhausted(cluster)
}

/// Returns why a node that answers reads refuses changes.
pub fn why_no_changes(cluster: &ClusterState) -> Option<String> {
    if let Some(pair) = cluster.pair_in_force() {
        if pair.is_failing_over() {
            return Some("changes wait until this card has fenced its partner".to_owned());
        }
        if pair.awaits_partner {
            return Some("this card waits for its partner, and then serves alone".to_owned());
        }
        if let Some(command) = pair.takeover_command() {
            return Some(format!(
                "this card waits for its partner. If that is empty, or switched off for good: {command}"
            ));
        }
    }
    let Some(leader) = &cluster.leader else {
        return Some("there is no leader: start the missing members".to_owned());
    };
    if cluster.is_read_only {
        return Some("the cluster is read-only: run `quorate cluster read-only off`".to_owned());
    }
    let names = |members: Vec<&MemberState>| {
        members.iter().map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let full: Vec<&MemberState> =
        cluster.members.iter().filter(|one| one.voter && one.disk_full).collect();
    if full.iter().any(|one| one.name == *leader) || is_storage_exhausted(cluster) {
        return Some(format!("these disks are full: {}. Free some space there", names(full)));
    }
    // A member with broken links runs, so it counts unless the leader cannot reach it.
    let has_no_leader =
        |one: &MemberState| one.broken_links.is_empty() || one.broken_links.contains(leader);
    let missing: Vec<&MemberState> = cluster
        .members
        .iter()
        .filter(|one| is_missing(cluster, one) && has_no_leader(one))
        .collect();
    (cluster.policy == Policy::FullySynchronous && !missing.is_empty()).then(|| {
        format!("the policy fully-synchronous needs the missing members: {}", names(missing))
    })
}

/// Returns the first alarm of this node or of another member that blocks changes, as a text.
pub fn blocking_alarm(cluster: &ClusterState, own: &[NodeAlarm]) -> Option<String> {
    let own = own.iter().filter(|it| it.blocks_changes).map(|it| (&cluster.node_name, &it.cause));
    let others = cluster.member_alarms.iter().filter(|(_, it)| it.blocks_changes);
    let (member, cause) = own.chain(others.map(|(member, it)| (member, &it.cause))).next()?;
    Some(format!("{member}: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::{ClusterState, MemberState, NodePhase, Policy, expects_leader, why_no_changes};
    use crate::state::alarms::samples::active_card;
    use crate::state::cluster::pair::{CardRole, PairState};

    fn cluster(full: &[usize], missing: &[usize], policy: Policy) -> ClusterState {
        let member = |number: usize| MemberState {
            name: format!("n{number}"),
            incarnation: u64::try_from(number).unwrap(),
            voter: true,
            active: !missing.contains(&number),
            disk_full: full.contains(&number),
            ..MemberState::default()
        };
        let leader = Some("n1".to_owned());
        let members = (1..=3).map(member).collect();
        ClusterState { leader, members, policy, incarnation: 1, ..ClusterState::default() }
    }

    #[test]
    fn a_leader_can_be_expected_from_a_majority_or_a_fence() {
        let leaderless = |full, missing| ClusterState {
            phase: NodePhase::Stale,
            leader: None,
            ..cluster(full, missing, Policy::Synchronous)
        };
        assert!(expects_leader(&leaderless(&[], &[3])));
        assert!(!expects_leader(&leaderless(&[], &[2, 3])));
        assert!(!expects_leader(&leaderless(&[2], &[3])));

        for (role, expected) in [(CardRole::Fencing, true), (CardRole::Waiting, false)] {
            let pair = PairState { role, ..active_card(None) };
            let card = ClusterState { pair: Some(pair), ..leaderless(&[], &[2, 3]) };
            assert_eq!(expects_leader(&card), expected);
        }
    }

    #[test]
    fn changes_need_a_leader_space_and_the_members_of_the_policy() {
        let synchronous = Policy::Synchronous;
        for (full, missing, policy, expected) in [
            (&[][..], &[][..], synchronous, None),
            (&[], &[3], synchronous, None),
            (&[2], &[], synchronous, None),
            (&[2], &[3], synchronous, Some("n2")),
            (&[2, 3], &[], synchronous, Some("n2, n3")),
            (&[1], &[], synchronous, Some("n1")),
            (&[], &[3], Policy::FullySynchronous, Some("n3")),
        ] {
            let found = why_no_changes(&cluster(full, missing, policy));
            assert_eq!(found.is_some(), expected.is_some(), "{found:?}");
            assert!(found.unwrap_or_default().contains(expected.unwrap_or_default()));
        }
        let mut apart = cluster(&[], &[3], Policy::FullySynchronous);
        for (other_end, is_refused) in [("n1", true), ("n2", false)] {
            apart.members[2].broken_links = vec![other_end.to_owned()];
            assert_eq!(why_no_changes(&apart).is_some(), is_refused);
        }
        assert!(why_no_changes(&ClusterState::default()).is_some());
        let read_only = ClusterState {
            leader: Some("n1".into()),
            is_read_only: true,
            ..ClusterState::default()
        };
        assert!(why_no_changes(&read_only).unwrap().contains("read-only"));
    }
}
