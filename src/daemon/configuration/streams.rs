//! The settings for named event streams.

use super::Settings;
use anyhow::{anyhow, ensure};
use quorate_model::request::events::streams::{EventPattern, EventSelection, NamedStream, Streams};
use quorate_model::yang::schema::Schema;
use serde::Deserialize;

/// One `[[streams]]` table.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StreamTable {
    name: String,
    description: Option<String>,
    pub(super) notifications: Vec<String>,
}

impl Settings {
    /// Returns the streams of the node.
    ///
    /// # Errors
    /// A name is repeated, or the models lack a notification.
    pub(crate) fn streams_in(&self, schema: &Schema) -> anyhow::Result<Streams> {
        let mut streams = Streams::default();
        for StreamTable { name, description, notifications } in &self.streams {
            ensure!(
                !name.is_empty() && name.trim() == name && !name.contains(char::is_control),
                "streams: {name:?} is not a name"
            );
            ensure!(
                streams.0.iter().all(|it| it.name != *name),
                "streams: there is already a stream {name}"
            );
            let patterns: Result<_, _> =
                notifications.iter().map(|text| EventPattern::parse(schema, text)).collect();
            let events = EventSelection(patterns.map_err(|why| anyhow!("stream {name}: {why}"))?);
            let description = description.as_ref().unwrap_or(name).replace(char::is_control, " ");
            streams.0.push(NamedStream { name: name.clone(), description, events });
        }
        Ok(streams)
    }
}
