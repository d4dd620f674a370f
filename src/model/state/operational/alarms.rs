//! The lists `alarm` and `member-alarm` in `cluster-state`.

use super::builder::StateBuilder;
use crate::base::cluster::member_report::ReportedAlarm;
use crate::state::alarms::tracker::DatedAlarm;

/// Adds the list and its length to `cluster-state`.
pub(super) fn add(top: &mut StateBuilder<'_>, alarms: &[DatedAlarm]) {
    top.leaf("alarm-count", alarms.len().to_string());
    top.list("alarm", alarms, |entry, DatedAlarm { alarm, since, age_ms }| {
        entry.leaf("id", alarm.id).leaf("resource", &alarm.resource);
        entry.leaf("severity", alarm.severity.name()).leaf("cause", &alarm.cause);
        entry.leaf_if("detail", alarm.detail.as_deref()).leaf("remedy", &alarm.remedy);
        entry.leaf_if("blocks-changes", alarm.blocks_changes.then_some("true"));
        entry.leaf("since", since.date_and_time()).leaf("age", (age_ms / 1000).to_string());
    });
}

/// Adds the alarms of the other members to `cluster-state`.
pub(super) fn add_of_members(top: &mut StateBuilder<'_>, alarms: &[(String, ReportedAlarm)]) {
    top.list("member-alarm", alarms, |entry, (member, alarm)| {
        entry.leaf("member", member).leaf("id", &alarm.id).leaf("resource", &alarm.resource);
        entry.leaf("severity", &alarm.severity).leaf("cause", &alarm.cause);
        entry.leaf_if("detail", alarm.detail.as_deref()).leaf("remedy", &alarm.remedy);
        entry.leaf_if("blocks-changes", alarm.blocks_changes.then_some("true"));
        entry.leaf("since", alarm.since.date_and_time());
    });
}
