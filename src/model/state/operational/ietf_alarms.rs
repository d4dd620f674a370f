//! The alarms of this node in the module ietf-alarms (RFC 8632), together with those of the device.

use super::builder::StateBuilder;
use crate::base::time::WallTime;
use crate::state::alarms::tracker::{AlarmChange, DatedAlarm};
use crate::state::alarms::{ALARM_IDS, AlarmSeverity, NodeAlarm};
use crate::yang::path_text::parse_schema_path;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, Container, ContainerRef};
use serde_json::json;

const MODULE: &str = "ietf-alarms";

/// The module with the identity for our alarms.
pub const OWN_MODULE: &str = "quorate-alarms";

/// The value of `alarm-type-id` for all our alarms.
pub const OWN_TYPE: &str = "quorate-alarms:agent-alarm";

/// Returns the container `alarms`, if the schema has it.
pub fn node(schema: &Schema) -> Option<NodeId> {
    schema.child_in_module(None, MODULE, "alarms").found()
}

/// Returns whether our alarms can be shown. Models that an earlier version has stored lack their type.
pub fn is_served(schema: &Schema) -> bool {
    node(schema).is_some() && schema.module_by_name(OWN_MODULE).is_some()
}

/// Adds the present alarms, and the inventory of all.
pub(crate) fn add_current(schema: &Schema, alarms: &[DatedAlarm], root: &mut Container) {
    let Some(mut top) = StateBuilder::top(schema, MODULE, "alarms") else { return };

    top.container("alarm-inventory", |inventory| {
        inventory.list("alarm-type", ALARM_IDS, |entry, id| {
            entry.leaf("alarm-type-id", OWN_TYPE).leaf("alarm-type-qualifier", id);
            entry.leaf("will-clear", "true");
            entry.leaf("description", "An alarm of the agent. The manual of Quorate explains it.");
        });
    });
    top.container("alarm-list", |list| {
        list.list("alarm", alarms, |entry, DatedAlarm { alarm, since, .. }| {
            let since = since.date_and_time();
            entry.leaf("resource", &alarm.resource);
            entry.leaf("alarm-type-id", OWN_TYPE).leaf("alarm-type-qualifier", alarm.id);
            entry.leaf("time-created", &since).leaf("last-raised", &since);
            entry.leaf("last-changed", &since).leaf("is-cleared", "false");
            entry.leaf("perceived-severity", severity_of(alarm)).leaf("alarm-text", &alarm.cause);
        });
    });
    top.finish(root);
}

/// Adds the alarms in the agent's `own` state to the `number-of-alarms` that the device has reported.
pub(crate) fn add_to_count(
    schema: &Schema,
    own: ContainerRef<'_>,
    reported: &mut Container,
) -> Option<()> {
    let top = node(schema).filter(|top| own.get(*top).is_some())?;
    let count_path = parse_schema_path(schema, "/ietf-alarms:alarms/alarm-list/number-of-alarms")?;
    let [_, alarm_list, count] = *count_path else { return None };
    let list = schema.child_in_module(Some(alarm_list), MODULE, "alarm").found()?;

    let added = own.container(top)?.container(alarm_list)?.list(list)?.len();
    let mut alarms = reported.container(top)?.to_owned();
    let mut content = alarms.container(alarm_list)?.to_owned();
    let sum = content.leaf(count)?.parse::<u32>().ok()?.saturating_add(added.try_into().ok()?);

    content.set(count, Child::Leaf(sum.to_string().into()));
    alarms.set(alarm_list, Child::Container(content));
    reported.set(top, Child::Container(alarms));
    Some(())
}

/// Returns the content of `alarm-notification` in JSON (RFC 7951).
pub fn notification(alarm: &NodeAlarm, change: AlarmChange, now: WallTime) -> String {
    let severity = if change == AlarmChange::Cleared { "cleared" } else { severity_of(alarm) };
    let content = json!({
        "resource": alarm.resource,
        "alarm-type-id": OWN_TYPE,
        "alarm-type-qualifier": alarm.id,
        "time": now.date_and_time(),
        "perceived-severity": severity,
        "alarm-text": alarm.cause,
    });
    content.to_string()
}

fn severity_of(alarm: &NodeAlarm) -> &'static str {
    match alarm.severity {
        AlarmSeverity::Info => "warning",
        other => other.name(),
    }
}
