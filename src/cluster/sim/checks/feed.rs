//! Checks the events that the members make from their feeds (S26).

use super::oracle::{Violation, ensure};
use crate::notification::event::StreamEvent;
use crate::notification::feed::{FeedItem, FeedPosition};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::EventTime;
use quorate_model::yang::schema::Schema;
use std::collections::BTreeMap;

/// The event logs of all members. They survive crashes.
#[derive(Default)]
pub(in crate::sim) struct EventLogs {
    /// The position of each member, and the time of its last item.
    members: BTreeMap<Incarnation, (FeedPosition, EventTime)>,
    /// The time of each line of the commit history.
    times: BTreeMap<u64, EventTime>,
    /// The events about shared data for each line, as the first member has reported them.
    shared: BTreeMap<u64, Vec<StreamEvent>>,
}

impl EventLogs {
    /// Returns the last line whose events a member has stored.
    pub(in crate::sim) fn fed_line(&self, member: Incarnation) -> u64 {
        self.members.get(&member).map_or(0, |(position, _)| position.line)
    }

    pub(in crate::sim) fn add(
        &mut self,
        schema: &Schema,
        member: Incarnation,
        item: &FeedItem,
    ) -> Result<(), Violation> {
        let (position, latest) = self.members.entry(member).or_default();
        let (line, last) = (item.line.number, position.line);
        let Some(mut events) = position.advance(schema, item) else {
            return ensure("S26", item.entry.is_none(), || {
                format!("{member} feeds line {line} twice")
            });
        };
        let earlier = std::mem::replace(latest, item.time);
        let rise = events.iter().all(|event| earlier < event.time && event.time <= item.time);
        ensure("S26", rise, || format!("the time goes back at line {line} on {member}"))?;
        let time = *self.times.entry(line).or_insert(item.time);
        ensure("S26", time == item.time, || format!("line {line} has another time on {member}"))?;
        let Some(entry) = &item.entry else { return Ok(()) };
        ensure("S26", entry.previous == last, || format!("{member} skips the line before {line}"))?;
        events.retain(|event| !event.content.contains(":node-local\""));
        let first = self.shared.entry(line).or_insert_with(|| events.clone());
        ensure("S26", *first == events, || format!("{member} tells {events:?}, not {first:?}"))
    }
}
