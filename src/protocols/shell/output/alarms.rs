//! The table of `show alarms`.

use super::pipes::DataFormat;
use super::reports::NamedData;
use super::show::data_lines;
use crate::shell::grammar::words::printable;
use quorate_model::base::text::table::Table;
use quorate_model::state::operational::ietf_alarms::OWN_TYPE;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Container;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::sync::Arc;

/// The path of the alarms of the device.
pub const DEVICE_ALARMS: &str = "/ietf-alarms:alarms/alarm-list";

/// The command with which another member prints them for `add_printed`.
pub const SHOW_DEVICE_ALARMS: &str = "show state ietf-alarms:alarms alarm-list | display json";

/// The reason for a gap if a provider of state fails.
pub const NO_PROVIDER: &str = "an application has not provided them";

/// The alarms that the status of the cluster lists.
const MAJOR_LINES_MAX: usize = 10;

const WORST_FIRST: [&str; 6] = ["critical", "major", "minor", "warning", "indeterminate", "info"];

/// The alarms of the agents, and those of the device that are not cleared.
#[derive(Default)]
pub struct AlarmTable {
    rows: Vec<(Vec<String>, ShownAlarm)>,
    /// True if members can have the same alarms of the device, as replicated state.
    has_replicated_state: bool,
    gaps: Vec<String>,
}

/// An alarm without its source.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct ShownAlarm {
    severity: String,
    since: String,
    name: String,
    resource: String,
    text: String,
}

/// The major and critical alarms of the device, for the status of the cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct DeviceAlarms {
    /// The worst come first.
    #[serde(rename = "device-alarm")]
    alarms: Vec<DeviceAlarm>,
    /// True if there may be others.
    #[serde(rename = "device-alarms-incomplete")]
    is_incomplete: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct DeviceAlarm {
    sources: Vec<String>,
    #[serde(flatten)]
    alarm: ShownAlarm,
}

impl DeviceAlarms {
    /// Returns the value for alarms that cannot be read.
    pub fn unknown() -> Self {
        Self { alarms: Vec::new(), is_incomplete: true }
    }

    /// Returns a line for each alarm.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for DeviceAlarm { sources, alarm } in &self.alarms {
            let ShownAlarm { severity, name, resource, text, .. } = alarm;
            let sources = sources.join(", ");
            let line =
                format!("- Device alarm at {resource}: {text} [{name}, {severity}, {sources}]");
            lines.push(printable(&line).replace('\n', " "));
        }

        let gap = "- Device alarms may be missing here: see `show alarms` in the CLI.";
        lines.extend(self.is_incomplete.then(|| gap.to_owned()));
        lines
    }
}

impl AlarmTable {
    /// Returns a table that has one row for an alarm that several members report.
    pub fn merging() -> Self {
        Self { has_replicated_state: true, ..Self::default() }
    }

    /// Adds the alarms of all members, from the state of the cluster.
    pub fn add_of_agents(&mut self, schema: &Schema, root: &Container) {
        let Some(state) = NamedData::root(schema, root.as_ref()).container("cluster-state") else {
            return;
        };
        self.has_replicated_state = !state.entries("replicated-state").is_empty();

        for alarm in [state.entries("alarm"), state.entries("member-alarm")].concat() {
            let text = |leaf| alarm.leaf(leaf).unwrap_or_default().to_owned();
            let member = alarm.leaf("member").or(state.leaf("member-name")).unwrap_or_default();
            let detail = alarm.leaf("detail").map(|detail| format!(" ({detail})"));
            let shown = ShownAlarm {
                severity: text("severity"),
                since: text("since"),
                name: text("id"),
                resource: text("resource"),
                text: text("cause") + &detail.unwrap_or_default(),
            };
            self.rows.push((vec![member.to_owned()], shown));
        }
    }

    /// Adds the alarms that the device has on this member.
    pub fn add_of_device(&mut self, schema: &Arc<Schema>, source: &str, root: &Container) {
        self.add_printed(
            source,
            data_lines(schema, root.as_ref(), &InstancePath::default(), DataFormat::Json),
        );
    }

    /// Adds the alarms in the output of `SHOW_DEVICE_ALARMS`.
    pub fn add_printed(&mut self, source: &str, lines: impl Iterator<Item = String>) {
        let Ok(state) = serde_json::from_str::<Value>(&String::from_iter(lines)) else {
            return self.add_gap(source, "there are too many");
        };

        let own_rows = self.rows.len();
        let list = state.pointer("/ietf-alarms:alarms/alarm-list/alarm").and_then(Value::as_array);
        for alarm in list.into_iter().flatten().filter_map(device_alarm) {
            let mut earlier =
                self.rows.iter_mut().take(if self.has_replicated_state { own_rows } else { 0 });
            match earlier.find(|(_, other)| *other == alarm) {
                Some((sources, _)) => {
                    sources.push(source.to_owned());
                    sources.sort();
                }
                None => self.rows.push((vec![source.to_owned()], alarm)),
            }
        }
    }

    /// Records that the alarms of a source cannot be read.
    pub fn add_gap(&mut self, source: &str, reason: &str) {
        self.gaps.push(format!("warning: the alarms of {source} are missing: {reason}"));
    }

    /// Returns the warnings about missing alarms.
    pub fn gaps(&self) -> &[String] {
        &self.gaps
    }

    /// Returns the major and critical alarms for the status of the cluster.
    pub fn major(mut self) -> DeviceAlarms {
        self.rows.retain(|(_, alarm)| matches!(&*alarm.severity, "critical" | "major"));
        self.rows.sort_by_key(|(_, alarm)| alarm.severity != "critical");

        let is_incomplete = self.rows.len() > MAJOR_LINES_MAX || !self.gaps.is_empty();
        let rows = self.rows.into_iter().take(MAJOR_LINES_MAX);
        let alarms = rows.map(|(sources, alarm)| DeviceAlarm { sources, alarm }).collect();
        DeviceAlarms { alarms, is_incomplete }
    }

    /// Returns the table, with the worst alarm first.
    pub fn lines(mut self) -> Vec<String> {
        if self.rows.is_empty() {
            return Vec::from_iter(self.gaps.is_empty().then(|| "No alarms.".to_owned()));
        }

        self.rows.sort_by_key(|(_, alarm)| WORST_FIRST.iter().position(|it| *it == alarm.severity));
        let mut table = Table::new(&["SEVERITY", "SINCE", "SOURCE", "ALARM", "RESOURCE"]);
        for (sources, ShownAlarm { severity, since, name, resource, .. }) in &self.rows {
            let cells = [severity, since, &sources.join(", "), name, resource];
            table.line(cells.map(|cell| printable(cell).into_owned()));
        }

        // A text is too long for a column.
        let mut texts = self.rows.iter().map(|(_, alarm)| format!("    {}", alarm.text));
        let mut lines = Vec::new();
        for (number, line) in table.to_string().lines().enumerate() {
            lines.push(line.to_owned());
            lines.extend((number > 0).then(|| texts.next()).flatten());
        }
        lines
    }
}

/// Returns an entry of the list `alarm`, unless it is cleared, or an alarm of the agent.
fn device_alarm(entry: &Value) -> Option<ShownAlarm> {
    let text = |leaf: &str| entry.get(leaf).and_then(Value::as_str).unwrap_or_default().to_owned();
    let kind = text("alarm-type-id");
    if kind == OWN_TYPE || entry.get("is-cleared") == Some(&Value::Bool(true)) {
        return None;
    }

    let name = kind.split_once(':').map_or(&*kind, |(_, name)| name);
    Some(ShownAlarm {
        severity: text("perceived-severity"),
        since: text("last-raised"),
        name: format!("{name} {}", text("alarm-type-qualifier")).trim_end().to_owned(),
        resource: text("resource"),
        text: text("alarm-text"),
    })
}
