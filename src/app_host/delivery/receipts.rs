//! Waits until the applications of this node have applied a revision, or have been repaired.

use super::record::ApplicationRecord;
use super::registry::Registry;
use crate::app_protocol::delivery::{Convergence, DeliveryWarning, Event, RepairTrigger};
use crate::app_protocol::message::{invalid, printable};
use crate::limits::{OUTCOME_REPORT_MS, RETRY_WAIT_MS};
use crate::runtime::lock;
use quorate_model::base::ids::{Revision, SessionId};
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::RequestError;
use quorate_model::state::view::ApplicationPresence;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The promise of an application to apply a revision.
pub(crate) struct Receipt {
    record: Arc<ApplicationRecord>,
    revision: Revision,
    deadline: Duration,
}

/// The limits of one client's wait, in addition to the deadlines of the applications.
#[derive(Clone, Default)]
pub(crate) struct WaitLimit {
    /// The end of the wait. An application that is still busy then has missed no deadline.
    pub(crate) until: Option<Instant>,
    /// The application that is the client. Its hooks may be waiting for the ok.
    pub(crate) author: Option<String>,
}

/// A request of a session whose ok may have to wait for applications.
pub(crate) struct AwaitedRequest<'a> {
    registry: &'a Registry,
    session: SessionId,
}

/// An application whose device lacks a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Laggard {
    pub(crate) application: String,
    /// It can contain any data that the application has seen.
    pub(crate) reason: Option<String>,
}

impl Receipt {
    pub(super) fn new(
        record: &Arc<ApplicationRecord>,
        revision: Revision,
        deadline: Duration,
    ) -> Self {
        Self { record: Arc::clone(record), revision, deadline }
    }
}

impl WaitLimit {
    /// Returns the end of a wait with this deadline.
    pub(crate) fn cut(&self, deadline: Instant) -> Instant {
        self.until.map_or(deadline, |until| until.min(deadline))
    }

    fn is_author(&self, record: &ApplicationRecord) -> bool {
        self.author.as_ref() == Some(&record.name)
    }
}

impl Laggard {
    fn from_record(record: &ApplicationRecord) -> Self {
        // The last reason of an absent application concerns an earlier change.
        let reason = match record.update(|it| it.presence) {
            ApplicationPresence::Absent => {
                Some(format!("{} is not attached to the agent", record.name))
            }
            _ => record.device(|it, _| it.reason().map(printable)),
        };
        Self { application: record.name.clone(), reason }
    }
}

impl AwaitedRequest<'_> {
    /// Returns the receipts, or `None` if the request has changed nothing. The agent hands out a revision
    /// before it answers the request, so all of them are there.
    pub(crate) fn receipts(self) -> Option<Vec<Receipt>> {
        lock(&self.registry.state).requests.remove(&self.session).flatten()
    }
}

impl Drop for AwaitedRequest<'_> {
    fn drop(&mut self) {
        lock(&self.registry.state).requests.remove(&self.session);
    }
}

impl Registry {
    /// Records that a session sends a request to the agent.
    pub(crate) fn begin_request(&self, session: SessionId) -> AwaitedRequest<'_> {
        lock(&self.state).requests.insert(session, None);
        AwaitedRequest { registry: self, session }
    }

    /// Waits for each receipt up to its deadline. Returns the applications that have not kept theirs.
    /// Nobody waits for one that has missed a deadline, until it has caught up.
    pub(crate) async fn await_receipts(
        &self,
        receipts: Vec<Receipt>,
        limit: &WaitLimit,
    ) -> Vec<Laggard> {
        let (began, mut laggards) = (Instant::now(), Vec::new());
        for Receipt { record, revision, deadline } in receipts {
            if limit.is_author(&record) {
                continue;
            }

            let outcome = || {
                let known = record.device(|it, now| it.outcome(now, revision));
                known.or_else(|| {
                    record.is_late().then(|| record.device(|it, _| it.has_applied(revision)))
                })
            };
            let is_overdue = || {
                began.elapsed() >= deadline
                    && record.handle(Event::DeadlineMissed(revision))
                        == Some(DeliveryWarning::Overdue)
            };
            let is_applied = match self.await_progress(limit.cut(began + deadline), outcome).await {
                Some(is_applied) => is_applied,
                None if is_overdue() => {
                    record.count_missed_deadline();
                    record.set_last_error("did not apply a change within its deadline");
                    false
                }
                None => record.device(|it, _| it.has_applied(revision)),
            };
            laggards.extend((!is_applied).then(|| Laggard::from_record(&record)));
        }
        laggards
    }

    /// Waits for the applications to apply a revision of another member's client. `is_disk_full`
    /// tells whether the disk of this member is too full for the changes of its cluster.
    pub(crate) async fn await_revision(
        &self,
        revision: Revision,
        limit: &WaitLimit,
        is_disk_full: impl Fn() -> bool,
    ) -> Vec<Laggard> {
        if !self.await_arrival(revision, &is_disk_full).await {
            let reason = match is_disk_full() {
                true => "the disk of its member is full",
                false => "its member has not got the change yet",
            };
            let laggard = |(record, _): (Arc<ApplicationRecord>, _)| Laggard {
                application: record.name.clone(),
                reason: Some(reason.to_owned()),
            };
            return self.awaited().into_iter().map(laggard).collect();
        }

        let mut receipts = Vec::new();
        for (record, deadline) in self.awaited() {
            if record.device(|it, _| it.is_concerned_since(revision)) {
                receipts.push(Receipt { record, revision, deadline });
            }
        }
        self.await_receipts(receipts, limit).await
    }

    /// Returns whether a revision arrives in time. After one has not, nobody waits until it is here.
    async fn await_arrival(&self, revision: Revision, is_disk_full: impl Fn() -> bool) -> bool {
        let arrival = || {
            let state = lock(&self.state);
            if state.revision() >= Some(revision) {
                return Some(true);
            }
            let is_behind = state.missed_revision > state.revision();
            drop(state);
            (is_behind || is_disk_full()).then_some(false)
        };

        let until = Instant::now() + Duration::from_millis(OUTCOME_REPORT_MS / 2);
        self.await_progress(until, arrival).await.unwrap_or_else(|| {
            lock(&self.state).missed_revision = Some(revision);
            self.signals.progress.notify_waiters();
            false
        })
    }

    /// Returns whether an ok waits for the application with this name.
    pub(crate) fn is_awaited(&self, name: &str) -> bool {
        lock(&self.state).with_waits().any(|(record, wait)| wait.is_some() && record.name == name)
    }

    pub(crate) fn has_awaited(&self) -> bool {
        lock(&self.state).with_waits().any(|(_, wait)| wait.is_some())
    }

    /// Returns the revision up to which all applications that an ok waits for have applied running.
    pub(crate) fn applied_through(&self) -> Revision {
        let state = lock(&self.state);
        let newest = state.revision().unwrap_or_default();
        let awaited = state.with_waits().filter(|(_, wait)| wait.is_some());
        let each = awaited.map(|(record, _)| record.device(|it, _| it.applied_through(newest)));
        each.min().unwrap_or(newest)
    }

    /// Starts a repair of each application that has failed, because a client has repeated a change.
    /// Returns those that an ok waits for, and that do not have running.
    pub(crate) async fn repeat(&self, limit: &WaitLimit) -> Vec<Laggard> {
        let records: Vec<_> = lock(&self.state).records().cloned().collect();
        for record in records.iter().filter(|record| record.device(|it, _| it.can_be_repaired())) {
            record.handle(Event::RepairRequested(RepairTrigger::Change));
        }

        let (began, mut laggards) = (Instant::now(), Vec::new());
        for (record, deadline) in self.awaited() {
            let is_given_up = record.is_late() || limit.is_author(&record);
            let until = if is_given_up { began } else { limit.cut(began + deadline) };
            laggards.extend(self.await_repair(&record, until).await);
        }
        laggards
    }

    /// Starts a repair at once. Returns the application if its device still lacks a change after that.
    ///
    /// # Errors
    /// This node does not know the application.
    pub(crate) async fn retry(&self, name: &str) -> Result<Option<Laggard>, RequestError> {
        let record = self.record_named(name)?;
        record.handle(Event::RepairRequested(RepairTrigger::Command));

        let until = Instant::now() + Duration::from_millis(RETRY_WAIT_MS);
        let laggard = self.await_repair(&record, until).await;
        let is_absent = record.update(|it| it.presence) == ApplicationPresence::Absent;
        Ok(laggard.or_else(|| is_absent.then(|| Laggard::from_record(&record))))
    }

    /// Ends the alarms of an application that no repair can end. An optional one that is absent leaves
    /// the list.
    ///
    /// # Errors
    /// This node does not know the application.
    pub(crate) fn forget(&self, name: &str) -> Result<(), RequestError> {
        self.record_named(name)?.handle(Event::AlarmsCleared);

        let known = &mut lock(&self.state).known;
        known.retain(|other, it| other != name || !it.is_removable());
        self.signals.changed.notify_one();
        Ok(())
    }

    fn record_named(&self, name: &str) -> Result<Arc<ApplicationRecord>, RequestError> {
        let record = lock(&self.state).records().find(|it| it.name == name).cloned();
        record.ok_or_else(|| invalid(format!("there is no application {}", printable(name))))
    }

    /// Returns the applications that an ok waits for, with their deadlines.
    fn awaited(&self) -> Vec<(Arc<ApplicationRecord>, Duration)> {
        let state = lock(&self.state);
        state.with_waits().filter_map(|(record, wait)| Some((Arc::clone(record), wait?))).collect()
    }

    async fn await_repair(&self, record: &ApplicationRecord, until: Instant) -> Option<Laggard> {
        let has_ended = |it: &Convergence, now| (!it.is_being_repaired(now)).then_some(());
        self.await_record(record, until, has_ended).await;
        record.device(|it, now| it.is_out_of_sync(now)).then(|| Laggard::from_record(record))
    }

    async fn await_record<T>(
        &self,
        record: &ApplicationRecord,
        until: Instant,
        look: impl Fn(&Convergence, Timestamp) -> Option<T>,
    ) -> Option<T> {
        self.await_progress(until, || record.device(|it, now| look(it, now))).await
    }

    /// Waits until `look` finds something, or returns `None` at `until`.
    async fn await_progress<T>(&self, until: Instant, look: impl Fn() -> Option<T>) -> Option<T> {
        loop {
            // Listen before the check, so that no answer in between is missed.
            let progress = self.signals.progress.notified();
            if let Some(found) = look() {
                return Some(found);
            }
            timeout_at(until, progress).await.ok()?;
        }
    }
}
