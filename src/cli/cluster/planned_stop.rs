//! Checks whether the other members go on when this node stops.

use super::state;
use crate::cli::client::NetconfClient;
use crate::status::state::ClusterStatus;
use crate::status::text::why_not_serving;
use anyhow::{bail, ensure};
use quorate_model::base::policy::Policy;
use quorate_model::management::alarms::{APPLICATION_AWAITED, APPLICATION_MISSING, UNATTENDED};

/// Fails with the reason, unless clients can change the configuration after a stop of this node.
pub(in crate::cli) fn check_planned_stop(client: &mut NetconfClient) -> anyhow::Result<()> {
    let own = state::status(client)?;
    ensure!(own.members.len() > 1, "this node knows no other member");
    ensure!(
        own.policy != Policy::FullySynchronous.name(),
        "the policy fully-synchronous needs all members"
    );

    let mut successors = Vec::new();
    let mut reasons = Vec::new();
    for member in &own.members {
        let name = &member.name;
        if own.member_name.as_ref() == Some(name) {
            continue;
        }

        if !member.connected {
            reasons.push(format!("{name} is not connected"));
        } else if !member.voting {
            reasons.push(format!("{name} has no vote"));
        } else if member.disk_full {
            reasons.push(format!("the disk of {name} is full"));
        } else if member.witness {
            successors.push(member);
        } else if let Err(error) = check_successor(client, &own, name) {
            reasons.push(format!("{name} is not ready: {error:#}"));
        } else {
            successors.push(member);
        }
    }

    // The card of a pair gives up its vote when it stops.
    let voters = own.members.iter().filter(|member| member.voting).count();
    let needed = if own.is_pair() { 1 } else { voters / 2 + 1 };
    if successors.len() >= needed && successors.iter().any(|member| !member.witness) {
        return Ok(());
    }

    ensure!(!reasons.is_empty(), "the other members cannot elect a leader without this node");
    bail!(reasons.join("; "))
}

/// Asks a member itself, because it reports the alarms of its start only after a delay.
fn check_successor(
    client: &mut NetconfClient,
    own: &ClusterStatus,
    name: &str,
) -> anyhow::Result<()> {
    let other = state::status_of_member(client, name)?;
    if let Some(why) = why_not_serving(&other) {
        bail!(why);
    }
    ensure!(other.voting == Some(true), "it does not know of its vote yet");

    for alarm in &other.alarms {
        let drops_address = alarm.id == UNATTENDED && own.virtual_addresses.is_some();
        let lacks_application = [APPLICATION_AWAITED, APPLICATION_MISSING].contains(&&*alarm.id);
        ensure!(!drops_address && !lacks_application, alarm.summary());
    }
    Ok(())
}
