//! The feed of commits, and the events that follow from it (PROTOCOL N4).
//!
//! These events depend only on the log. So they leave out the address of the client, which only the origin
//! knows.

use super::edits::{EditRecord, edits};
use super::event::{CONFIG_CHANGE, StreamEvent};
use crate::replication::state::HistoryRecord;
use quorate_model::base::ids::{LogIndex, Revision, SessionId};
use quorate_model::base::time::EventTime;
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::sync::Arc;

/// The effect of a log entry or a snapshot on the commit history.
#[derive(Debug, Clone)]
pub struct FeedItem {
    /// The last line of the history afterwards.
    pub line: Arc<HistoryRecord>,
    /// The index of the entry, or of the last entry in the snapshot.
    pub index: LogIndex,
    /// `State::event_time` afterwards. The events have this time and the three microseconds before it.
    pub time: EventTime,
    /// `None` for a snapshot.
    pub entry: Option<FeedEntry>,
}

/// The changes that a log entry has made.
#[derive(Debug, Clone)]
pub struct FeedEntry {
    /// The number of the last line of the history before it.
    pub previous: u64,
    pub data: DataChange,
    pub confirmed: Option<ConfirmEvent>,
    /// True if the line describes a change of the cluster.
    pub changes_cluster: bool,
    /// The size of the change. The item keeps about this much memory in use.
    pub bytes: usize,
}

/// The effect of a log entry on the configuration.
#[derive(Debug, Clone)]
pub enum DataChange {
    /// The view of no member has changed.
    None,
    /// Running was converted to other YANG modules.
    Converted,
    Edited {
        before: Running,
        after: Running,
        /// The encoded diff of the shared data, if it is short. Reading it is quicker than a comparison.
        diff: Option<Box<[u8]>>,
        /// The name of this member.
        member: SmolStr,
        /// The YANG modules of the data, if they are not those of this node.
        previous_schema: Option<Arc<Schema>>,
    },
}

/// A step of a confirmed commit, as the content of `netconf-confirmed-commit`.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ConfirmEvent {
    pub(crate) confirm_event: &'static str,
    pub(crate) username: Option<SmolStr>,
    pub(crate) session_id: Option<SessionId>,
    pub(crate) timeout: Option<u32>,
}

/// The part of the commit history that has events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPosition {
    /// The number of the last line.
    pub line: u64,
    pub index: LogIndex,
    revision: Revision,
}

/// The content of `netconf-config-change`. In a notification, `null` stands for a missing node.
#[derive(Serialize)]
struct ConfigChange<'a> {
    #[serde(rename = "changed-by")]
    changed_by: ChangedBy<'a>,
    datastore: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    edit: Vec<EditRecord>,
    #[serde(rename = "quorate-notifications:node-local", skip_serializing_if = "Option::is_none")]
    node_local: Option<[(); 1]>,
    #[serde(
        rename = "quorate-notifications:first-revision",
        skip_serializing_if = "Option::is_none"
    )]
    first_revision: Option<String>,
    #[serde(flatten)]
    log_entry: &'a LogEntryInfo<'a>,
}

#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "kebab-case")]
enum ChangedBy<'a> {
    Server { server: [(); 1] },
    User { username: &'a str, session_id: u32 },
}

/// The grouping `log-entry`.
#[derive(Serialize)]
struct LogEntryInfo<'a> {
    #[serde(rename = "quorate-notifications:revision")]
    revision: String,
    #[serde(rename = "quorate-notifications:transaction")]
    transaction: Option<String>,
    #[serde(rename = "quorate-notifications:origin")]
    origin: Option<&'a str>,
}

/// The content of another notification, with `LogEntryInfo`.
#[derive(Serialize)]
struct WithLogEntry<'a, T> {
    #[serde(flatten)]
    content: T,
    #[serde(flatten)]
    log_entry: &'a LogEntryInfo<'a>,
}

const CLUSTER_CHANGE: &str = "/quorate-notifications:cluster-change";
const BY_SERVER: ChangedBy<'static> = ChangedBy::Server { server: [()] };

impl FeedPosition {
    /// Moves to the next item, and returns its events. Returns `None` if the item is not new.
    pub fn advance(&mut self, schema: &Schema, item: &FeedItem) -> Option<Vec<StreamEvent>> {
        let line = &*item.line;
        if line.number <= self.line {
            return None;
        }
        let before = std::mem::replace(
            self,
            Self { line: line.number, index: item.index, revision: line.revision },
        );
        let Some(entry) = item.entry.as_ref().filter(|entry| entry.previous == before.line) else {
            return Some(item.gap_events(before));
        };
        let revision = line.revision.0.to_string();
        let transaction = line.txid.map(|txid| txid.to_string());
        Some(item.events(
            schema,
            entry,
            &LogEntryInfo { revision, transaction, origin: non_empty(&line.origin) },
        ))
    }
}

/// The microseconds by which each kind of event is earlier than `FeedItem::time`.
const SHARED_SLOT: u64 = 3;
const LOCAL_SLOT: u64 = 2;
const CONFIRMED_SLOT: u64 = 1;
const CLUSTER_SLOT: u64 = 0;

/// Returns whether all members have the event with this time.
pub fn is_shared_event(time: EventTime) -> bool {
    let is_of_log = time.next_for_member() != time;
    is_of_log && time.0 % 8 != 7 - LOCAL_SLOT
}

impl FeedItem {
    /// Returns the events that stand for everything after `before`. The change has the time of the change
    /// in the last entry, so a manager that has received this one from another member does not get it.
    fn gap_events(&self, before: FeedPosition) -> Vec<StreamEvent> {
        let HistoryRecord { number, revision, .. } = *self.line;
        let log_entry =
            &LogEntryInfo { revision: revision.0.to_string(), transaction: None, origin: None };
        let first_revision = Some(before.revision.0.saturating_add(1).to_string());
        let change = ConfigChange { first_revision, ..ConfigChange::new(BY_SERVER, log_entry) };
        let change =
            (revision > before.revision).then(|| self.event(SHARED_SLOT, CONFIG_CHANGE, &change));
        let first = before.line.saturating_add(1);
        let text = format!(
            "this member has no events for the lines {first} to {number} of the commit history"
        );
        let content = serde_json::json!({ "text": text });
        let skipped =
            self.event(CLUSTER_SLOT, CLUSTER_CHANGE, &WithLogEntry { content, log_entry });
        change.into_iter().chain([skipped]).collect()
    }

    fn events(
        &self,
        schema: &Schema,
        entry: &FeedEntry,
        log_entry: &LogEntryInfo<'_>,
    ) -> Vec<StreamEvent> {
        let (line, mut events) = (&*self.line, Vec::new());
        match &entry.data {
            DataChange::None => {}
            DataChange::Converted => {
                events.push(self.event(
                    SHARED_SLOT,
                    CONFIG_CHANGE,
                    &ConfigChange::new(BY_SERVER, log_entry),
                ));
            }
            DataChange::Edited { before, after, diff, member, previous_schema } => {
                let schema = previous_schema.as_deref().unwrap_or(schema);
                let mut compare = |slot, before: &Tree, after: &Tree, diff| {
                    let edit = edits(schema, [before, after], diff);
                    if !edit.as_ref().is_some_and(Vec::is_empty) {
                        let change = ConfigChange {
                            edit: edit.unwrap_or_default(),
                            node_local: (slot == LOCAL_SLOT).then_some([()]),
                            ..ConfigChange::new(self.changed_by(), log_entry)
                        };
                        events.push(self.event(slot, CONFIG_CHANGE, &change));
                    }
                };
                compare(SHARED_SLOT, &before.shared, &after.shared, diff.as_deref());
                if after.layout().is_some() {
                    compare(LOCAL_SLOT, &before.local(member), &after.local(member), None);
                }
            }
        }
        if let Some(content) = &entry.confirmed {
            let path = "/ietf-netconf-notifications:netconf-confirmed-commit";
            events.push(self.event(CONFIRMED_SLOT, path, &WithLogEntry { content, log_entry }));
        }
        if entry.changes_cluster {
            let content =
                serde_json::json!({ "user": non_empty(&line.user), "text": line.comment });
            events.push(self.event(
                CLUSTER_SLOT,
                CLUSTER_CHANGE,
                &WithLogEntry { content, log_entry },
            ));
        }
        events
    }

    fn changed_by(&self) -> ChangedBy<'_> {
        let HistoryRecord { txid, user, session, .. } = &*self.line;
        match non_empty(user).filter(|_| txid.is_some()) {
            Some(username) => {
                ChangedBy::User { username, session_id: session.map_or(0, |session| session.0) }
            }
            None => BY_SERVER,
        }
    }

    fn event(&self, slot: u64, path: &str, content: &impl Serialize) -> StreamEvent {
        // These types have no value that JSON cannot express.
        let content = serde_json::to_string(content).unwrap_or_default();
        StreamEvent {
            time: EventTime(self.time.0.saturating_sub(slot)),
            ..StreamEvent::new(path, content)
        }
    }
}

impl<'a> ConfigChange<'a> {
    fn new(changed_by: ChangedBy<'a>, log_entry: &'a LogEntryInfo<'a>) -> Self {
        let (edit, node_local, first_revision) = Default::default();
        Self { changed_by, datastore: "running", edit, node_local, first_revision, log_entry }
    }
}

fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
