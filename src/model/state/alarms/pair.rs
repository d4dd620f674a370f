//! Alarms about the partner and the fence of a control card.

use super::AlarmSeverity::{Critical, Major, Minor};
use super::{CLUSTER, FENCE_LIED, NodeAlarm};
use crate::state::cluster::pair::{CardRole, FailoverObstacle, PairState};
use crate::state::view::{ClusterState, MemberState, NodePhase};

const TEST_FENCE: &str = "quorate cluster test-fence --yes";
const SEE_SECOND_CLUSTER: &str = "See the alarm second-cluster.";

pub(super) fn alarms(state: &ClusterState) -> Vec<NodeAlarm> {
    // A card without data, or a quarantined one, has the alarm of its phase.
    let takes_part = !state.members.is_empty() && state.phase != NodePhase::Quarantined;
    let Some(pair) = state.pair.as_ref().filter(|_| takes_part) else {
        return Vec::new();
    };

    let checks = [fence_lied, fence_failed, lone_start, no_partner, no_failover];
    checks.iter().filter_map(|check| check(state, pair)).collect()
}

/// Returns the alarm of a card that takes no writes because its partner is away.
pub(super) fn no_majority(state: &ClusterState) -> Option<NodeAlarm> {
    let pair = state.pair_in_force()?;
    if pair.awaits_partner {
        let cause = "This card accepts no changes yet, because its partner may have started alone.";
        let remedy =
            "Wait: this card serves when it has met its partner, or has waited long enough.";
        return Some(Critical.alarm("no-majority", &state.node_name, cause, remedy));
    }

    if pair.has_second_cluster() && pair.role == CardRole::Waiting {
        let cause = "This card accepts no changes, because the pair is split.";
        return Some(Critical.alarm("no-majority", &state.node_name, cause, SEE_SECOND_CLUSTER));
    }

    let MemberState { name, refused, is_empty, .. } = member(state, pair.partner.as_ref()?)?;
    if pair.is_failing_over() {
        let cause = format!("Changes wait until this card has fenced {name}.");
        let remedy = "Wait: this card then goes on alone.";
        return Some(Critical.alarm("no-majority", &state.node_name, cause, remedy));
    }

    let command = pair.takeover_command().filter(|_| refused.is_empty())?;
    if *is_empty {
        let cause = format!(
            "This card accepts no changes. {name} runs, but is empty, and the card that it replaces \
             may have had newer changes."
        );
        let remedy =
            format!("To go on with the data of this card, which {name} then gets: {command}");
        return Some(Critical.alarm("no-majority", &state.node_name, cause, remedy));
    }

    let cause = format!(
        "This card accepts no changes and its data may be old, because {name} may have gone on \
         without it."
    );
    let remedy = format!(
        "Start {name}, or repair the link to it.\n\
         If it is switched off or empty, and you give up the changes that only it has: {command}"
    );
    let detail =
        pair.absence_failure.as_ref().map(|why| format!("the absence check has failed: {why}"));
    Some(NodeAlarm { detail, ..Critical.alarm("no-majority", &state.node_name, cause, remedy) })
}

/// Returns the sentences that say why the cards are two clusters, as far as this card knows that.
pub(super) fn split_cause(state: &ClusterState, pair: &PairState) -> String {
    let partner = pair.partner.as_ref().and_then(|name| member(state, name));
    let survivor = partner.filter(|partner| state.foreign_members.contains(&partner.address));
    let reason = match (survivor, &pair.started_without) {
        (Some(MemberState { name, .. }), _) => {
            format!("{name} has gone on without this card, and lacks some of its changes")
        }
        (None, Some(name)) => {
            format!("this card has started without {name}, and lacks some of its changes")
        }
        (None, None) => {
            format!("the card at {} has other data", state.foreign_members.join(", "))
        }
    };

    let mut cause = format!("The pair is split, because {reason}.");
    let claim = &state.address_claim;
    if claim.can_hold && claim.is_yielded && !claim.configured.is_empty() {
        cause.push_str(" The other card holds the virtual IP.");
    }
    cause
}

fn lone_start(state: &ClusterState, pair: &PairState) -> Option<NodeAlarm> {
    let partner = pair.started_without.as_ref()?;
    let cause = format!(
        "This card has started without {partner}. The last changes of {partner} may be missing."
    );
    if pair.has_second_cluster() {
        return Some(Major.alarm("lone-start", &state.node_name, cause, SEE_SECOND_CLUSTER));
    }

    let remedy = format!(
        "Start {partner}. It rejoins by itself if nothing is missing.\n\
         If it is gone for good, check the configuration. Then end the alarm: quorate cluster \
         accept-lone-start"
    );
    Some(Major.alarm("lone-start", &state.node_name, cause, remedy))
}

fn member<'a>(state: &'a ClusterState, name: &str) -> Option<&'a MemberState> {
    state.members.iter().find(|member| member.name == name)
}

fn fence_lied(state: &ClusterState, pair: &PairState) -> Option<NodeAlarm> {
    if pair.is_split {
        let cause = "Split brain: both cards are active, because a fence has reported a reset that did \
                     not happen. Each keeps its own data, and accepts changes.";
        let remedy = "Compare the cards, and choose one: man quorate-split";
        return Some(Critical.alarm(FENCE_LIED, CLUSTER, cause, remedy));
    }

    let survivor = pair.fence_survivor.as_deref()?;
    let other = &state.members.iter().find(|member| member.name != survivor)?.name;
    let cause = format!(
        "The fence on {other} has reported success, but {survivor} has kept running. With such a \
         fence, a split brain is possible."
    );
    let remedy = format!(
        "Repair the fence on {other}.\n\
         Then let it reset {survivor}, with this command on {other}: {TEST_FENCE}"
    );
    Some(Critical.alarm(FENCE_LIED, CLUSTER, cause, remedy))
}

fn fence_failed(state: &ClusterState, pair: &PairState) -> Option<NodeAlarm> {
    let detail = pair.fence_failure.as_ref()?.to_string();

    // The test needs a partner that gives up its vote.
    let next = if pair.is_apart() {
        "Then restart the service quorate-attend.".to_owned()
    } else {
        format!("Then let it reset the partner: {TEST_FENCE}")
    };
    let remedy = format!("Repair the fence. See the log of quorate-attend.\n{next}");

    let cause = "The last run of the fence on this card has failed.";
    let alarm = Major.alarm("fence-failed", &state.node_name, cause, remedy);
    Some(NodeAlarm { detail: Some(detail), ..alarm })
}

fn no_partner(state: &ClusterState, pair: &PairState) -> Option<NodeAlarm> {
    if !pair.is_partner_missing() {
        return None;
    }
    let Some(name) = pair.partner.as_deref() else {
        let cause = "This card has no partner, so all changes are on one disk only.";
        let remedy = "Start the second card. It joins by itself, or its log says why not.";
        return Some(Major.alarm("no-partner", CLUSTER, cause, remedy));
    };

    let MemberState { address, voter, refused, is_empty, .. } = member(state, name)?;
    if *is_empty {
        let cause = format!("The partner {name} runs, but is empty.");
        let remedy = "It joins by itself when this card accepts changes.";
        return Some(Major.alarm("no-partner", name, cause, remedy));
    }

    let mut cause = format!("This card has no contact with its partner {name}.");
    let mut remedy = if refused.is_empty() {
        format!("Is it running, and can it be reached at {address}?")
    } else {
        "It runs: see the alarm member-refused.".to_owned()
    };

    if pair.role == CardRole::Active && !voter {
        cause.push_str(" New changes are on one disk only.");
        remedy.push_str("\nIf it is broken, start an empty spare card in its place.");
    }
    Some(Major.alarm("no-partner", name, cause, remedy))
}

fn no_failover(state: &ClusterState, pair: &PairState) -> Option<NodeAlarm> {
    let obstacle = pair.obstacle.as_ref()?;
    let (severity, remedy) = match obstacle {
        // These have alarms of their own.
        FailoverObstacle::NoPartner | FailoverObstacle::Split | FailoverObstacle::SecondCluster => {
            return None;
        }
        FailoverObstacle::FenceFailed(card) if *card == state.node_name => return None,
        FailoverObstacle::NotArmed(card) if !member(state, card)?.refused.is_empty() => {
            return None;
        }

        FailoverObstacle::TooManyMembers => {
            (Major, "Stop and remove all members but two, or start all without the setting pair.")
        }
        FailoverObstacle::FullySynchronous => {
            (Minor, "To let one card take changes alone: quorate cluster policy synchronous")
        }
        FailoverObstacle::PartnerIsNoPair => {
            (Major, "Start it with pair = true under [cluster]. If it has that, see its status.")
        }
        FailoverObstacle::SlowDisk(_) => {
            (Major, "Relieve or replace that disk, or raise round-trip-ms on both cards.")
        }
        FailoverObstacle::NoFence(_) => {
            (Major, "On that card, set QUORATE_FENCE and restart the service quorate-attend.")
        }
        FailoverObstacle::Unattended(_) => {
            (Major, "On that card, start the service quorate-attend. If it runs, see its log.")
        }
        FailoverObstacle::Unhealthy(_)
        | FailoverObstacle::FenceFailed(_)
        | FailoverObstacle::NoInterface(_)
        | FailoverObstacle::NoApplication(_) => (Major, "See the alarms of that card."),
        FailoverObstacle::NoVote(card) if member(state, card)?.stays_learner => {
            (Major, "Give it the role voter.")
        }
        FailoverObstacle::NoVote(card) if member(state, card)?.disk_full => {
            (Major, "Free some space on its disk.")
        }
        FailoverObstacle::NoVote(_)
        | FailoverObstacle::NotArmed(_)
        | FailoverObstacle::Stopping(_) => {
            (Minor, "Wait. If this lasts, see the status of that card.")
        }
    };

    let cause = format!("No failover is possible, because {obstacle}.");
    Some(severity.alarm("no-failover", CLUSTER, cause, remedy))
}
