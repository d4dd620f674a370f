//! Checks whether the other members go on when this node stops.

use super::state;
use crate::cli::client::NetconfClient;
use crate::status::parts::{ApplicationStatus, UnappliedStatus};
use crate::status::state::ClusterStatus;
use crate::status::text::why_not_serving;
use anyhow::{bail, ensure};
use quorate_model::base::advice::shell_operand;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::cluster::unapplied::UnappliedPath;
use quorate_model::base::ids::Revision;
use quorate_model::state::alarms::{
    APPLICATION_AWAITED, APPLICATION_MISSING, APPLICATION_ON_TRIAL, UNATTENDED,
};
use quorate_model::state::cluster::successor::{
    ApplicationBacklog, DeviceBacklog, DeviceGap, Shortfall, compare,
};
use quorate_model::yang::secrets::MASK;
use serde_json::json;
use std::time::Duration;

/// Under writes, an application of another member gets a second to answer what this one has answered.
const CATCH_UP_LOOKS: u32 = 10;
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

/// Fails with the reason, unless clients can change the configuration after a stop of this node, and
/// another device has applied what this one has. Returns notes about what is not known.
pub(in crate::cli) fn check_planned_stop(
    client: &mut NetconfClient,
) -> anyhow::Result<Vec<String>> {
    let own = state::status(client)?;
    ensure!(own.members.len() > 1, "this node knows no other member");
    ensure!(
        own.policy != Policy::FullySynchronous.name(),
        "the policy fully-synchronous needs all members"
    );

    let mut successors = Vec::new();
    let mut gaps = Vec::new();
    let mut reasons = Vec::new();
    let mut notes = Vec::new();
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
        } else {
            match check_successor(client, &own, name) {
                Ok((gap, other)) => {
                    notes.extend(notes_about(&other, name, &own));
                    successors.push(member);
                    gaps.push(gap.map(|gap| gap.text(name)));
                }
                Err(error) => reasons.push(format!("{name} is not ready: {error:#}")),
            }
        }
    }

    // The card of a pair gives up its vote when it stops.
    let voters = own.members.iter().filter(|member| member.voting).count();
    let needed = if own.is_pair() { 1 } else { voters / 2 + 1 };
    if successors.len() >= needed && !gaps.is_empty() {
        let Some(gaps) = gaps.into_iter().collect::<Option<Vec<_>>>() else { return Ok(notes) };
        bail!(
            "no other member could serve as this one does: {}. See `quorate applications`. To go on \
             regardless, stop this node without this check",
            [gaps, reasons].concat().join("; ")
        );
    }

    ensure!(!reasons.is_empty(), "the other members cannot elect a leader without this node");
    bail!(reasons.join("; "))
}

/// Asks a member itself, because it reports the alarms of its start only after a delay. Returns what its
/// device lacks, and that of this node has, with its status.
fn check_successor(
    client: &mut NetconfClient,
    own: &ClusterStatus,
    name: &str,
) -> anyhow::Result<(Option<DeviceGap>, ClusterStatus)> {
    let mut other = state::status_of_member(client, name)?;
    for _ in 0..CATCH_UP_LOOKS {
        if other.applications.iter().all(|it| !is_behind(&other, it, own)) {
            break;
        }
        #[expect(clippy::disallowed_methods, reason = "a command has nothing else to do")]
        std::thread::sleep(CATCH_UP_PAUSE);
        other = state::status_of_member(client, name)?;
    }

    // Only the update of this node can clear this alarm.
    other.alarms.retain(|alarm| alarm.id != APPLICATION_ON_TRIAL);
    other.member_alarms.retain(|alarm| alarm.id != APPLICATION_ON_TRIAL);
    if let Some(why) = why_not_serving(&other) {
        bail!(why);
    }
    ensure!(other.voting == Some(true), "it does not know of its vote yet");

    for alarm in &other.alarms {
        let drops_address = alarm.id == UNATTENDED && own.virtual_addresses.is_some();
        let lacks_application = [APPLICATION_AWAITED, APPLICATION_MISSING].contains(&&*alarm.id);
        ensure!(!drops_address && !lacks_application, alarm.summary());
    }

    // A standby instance that has never worked is no better than one that fails.
    let mut own_unapplied = unapplied_on(own, own);
    for it in own.applications.iter().filter(|it| is_standby(it) && !it.proven) {
        own_unapplied.0.remove(&it.name);
    }

    let gap = match compare((&unapplied_on(&other, own)).into(), (&own_unapplied).into()).loses {
        Shortfall::Device(gap) => Some(gap),
        Shortfall::None | Shortfall::Unproven | Shortfall::Log => None,
    };
    Ok((gap, other))
}

/// Returns what nobody can know about the active-only applications of another member.
fn notes_about(other: &ClusterStatus, member: &str, own: &ClusterStatus) -> Vec<String> {
    let mut notes = Vec::new();
    for it in &other.applications {
        let name = &it.name;
        let is_standby_here = own.applications.iter().any(|it| it.name == *name && is_standby(it));
        if is_standby(it) && !is_standby_here {
            notes.push(format!(
                "{name} is standby on {member}, and so unproven. To try it while this node can still \
                 take over, run `quorate cluster transfer-leadership --to {}` first",
                shell_operand(member)
            ));
        } else if is_standby_here && let Some(alarm) = &it.alarm {
            notes.push(format!("{name} on {member} {alarm}. See `quorate applications`"));
        }
    }
    notes
}

fn is_standby(application: &ApplicationStatus) -> bool {
    application.presence == "standby"
}

/// Returns what the device of the member with this `status` lacks. `own` is the status of this node.
fn unapplied_on(status: &ClusterStatus, own: &ClusterStatus) -> DeviceBacklog {
    let unapplied_by = |application: &ApplicationStatus| {
        let rows = status.unapplied.iter().filter(|row| {
            row.get("member") == status.member_name.as_ref()
                && row.get("application") == Some(&application.name)
        });
        let is_out = !["present", "linked", "standby"].contains(&&*application.presence);
        let has_failed = application.alarm.is_some() || is_behind(status, application, own);
        ApplicationBacklog::new(
            is_out,
            has_failed,
            &Vec::from_iter(rows.filter_map(unapplied_path)),
        )
    };

    let required = status.applications.iter().filter(|it| it.required);
    DeviceBacklog(required.map(|it| (it.name.clone(), unapplied_by(it))).collect())
}

/// Returns whether a required application has answered fewer revisions than its like on this node.
fn is_behind(status: &ClusterStatus, application: &ApplicationStatus, own: &ClusterStatus) -> bool {
    let answered = |of: &ClusterStatus, it: &ApplicationStatus| {
        of.revision.saturating_sub(it.revisions_behind)
    };
    let mut alike = own.applications.iter().filter(|it| it.required && it.name == application.name);
    application.required
        && application.revisions_behind > 0
        && alike.any(|it| answered(status, application) < answered(own, it))
}

fn unapplied_path(row: &UnappliedStatus) -> Option<UnappliedPath> {
    // A path with a masked key can stand for other entries on each member.
    let path = row.get("path")?.clone();
    let change = if path.contains(MASK) { "unknown" } else { row.get("change")? };

    Some(UnappliedPath {
        path,
        change: serde_json::from_value(json!(change)).ok()?,
        cause: serde_json::from_value(json!(row.get("cause")?)).ok()?,
        revision: Revision::default(),
        reason: row.get("reason").cloned(),
    })
}
