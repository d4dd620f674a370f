//! The groups in which equal subscriptions of one user share their updates.

use super::group_task::{GroupTask, Published};
use super::inbox::Inbox;
use super::sample::{PermittedSelection, PolledState};
use super::watch::Pace;
use crate::runtime::lock;
use crate::runtime::tasks::boxed;
use crate::service::{ClientSession, SessionService};
use quorate_model::base::time::EventTime;
use quorate_protocols::push::index::{ScopeKey, scope_of};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use tokio::sync::{Notify, OnceCell, watch};
use tokio::task::AbortHandle;

/// A group of equal subscriptions. It ends with the last of them.
pub(super) struct Group {
    pub(super) inbox: Arc<Inbox>,
    pub(super) published: watch::Receiver<Published>,
    /// Its part of `Publisher::selected_bytes`.
    pub(super) selected_bytes: OnceCell<usize>,
    /// Asks a periodic group for a sample at once, so that the last one can be freed.
    pub(super) resample: Arc<Notify>,
    key: GroupKey,
    scope: ScopeKey,
    task: AbortHandle,
    pub(super) service: SessionService,
}

/// All groups of a node.
#[derive(Default)]
pub(super) struct Groups {
    by_key: BTreeMap<GroupKey, GroupEntry>,
    last_number: u64,
}

/// The identity is the last field, so that groups which differ only in their user are neighbours.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct GroupKey {
    selection: String,
    pace: Pace,
    identity: String,
}

struct GroupEntry {
    group: Weak<Group>,
    /// The time from which the periods count, unless the pace has an anchor of its own.
    anchor: EventTime,
}

impl Group {
    /// Returns the group for a subscription, and starts the group if it is new. The subscription
    /// began at `start`, and got `polled` with its first sample.
    pub(super) fn join(
        session: &ClientSession,
        permitted: &PermittedSelection,
        pace: Pace,
        start: EventTime,
        polled: PolledState,
    ) -> Arc<Self> {
        let service = &session.service;
        let selection = &permitted.selection;
        let identity = format!("{:?}", session.client.identity);
        let key = GroupKey { selection: selection.name.clone(), pace, identity };

        let mut groups = lock(&service.publisher.groups);
        if let Some(known) = groups.by_key.get(&key).and_then(|entry| entry.group.upgrade()) {
            return known;
        }

        // The groups of all users sample at the same time, so that a provider is polled once.
        let anchor = groups.anchor_of_any_user(&key).unwrap_or(start);
        groups.last_number += 1;
        let scope = ScopeKey {
            scope: scope_of(session.schema(), &selection.demand),
            number: groups.last_number,
        };

        let inbox = Arc::new(Inbox::new(Arc::clone(selection)));
        let (sender, published) = watch::channel(Published::default());
        let resample = Arc::new(Notify::new());
        let mut task = GroupTask {
            // The group may outlive the session that starts it.
            session: ClientSession::new(service, session.client.clone()),
            permitted: permitted.clone(),
            published: sender,
            anchor,
        };
        let task = match pace {
            Pace::Periodic { period_ms, anchor: requested } => {
                task.anchor = requested.unwrap_or(anchor);
                tokio::spawn(boxed(task.run_periodic(period_ms, polled, Arc::clone(&resample))))
            }
            Pace::OnChange { poll_every_ms } => {
                service.publisher.dispatch.register(scope.clone(), &inbox);
                tokio::spawn(boxed(task.run_on_change(Arc::clone(&inbox), poll_every_ms)))
            }
        };

        let group = Arc::new(Self {
            inbox,
            published,
            selected_bytes: OnceCell::new(),
            resample,
            key: key.clone(),
            scope,
            task: task.abort_handle(),
            service: service.clone(),
        });
        groups.by_key.insert(key, GroupEntry { group: Arc::downgrade(&group), anchor });
        group
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.task.abort();

        let publisher = &self.service.publisher;
        if let Some(bytes) = self.selected_bytes.get() {
            publisher.selected_bytes.fetch_sub(*bytes, Ordering::Relaxed);
        }
        publisher.dispatch.unregister(&self.scope, &self.inbox);

        // A new group may have the key already.
        let mut groups = lock(&publisher.groups);
        if groups.by_key.get(&self.key).is_some_and(|entry| entry.group.strong_count() == 0) {
            groups.by_key.remove(&self.key);
        }
    }
}

impl Groups {
    /// Returns the anchor of a group with the selection and the pace of `key`.
    fn anchor_of_any_user(&self, key: &GroupKey) -> Option<EventTime> {
        let lowest = GroupKey { identity: String::new(), ..key.clone() };
        let (found, entry) = self.by_key.range(lowest..).next()?;
        (found.selection == key.selection && found.pace == key.pace).then_some(entry.anchor)
    }
}
