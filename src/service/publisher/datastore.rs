//! A subscription of YANG push (RFC 8641): its dampening, its suspension and its patch ids.

use super::outbox::{Outbox, StateChange};
use super::watch::{DataWatch, Pace, SharedUpdate};
use crate::service::ClientSession;
use crate::service::retention::Retained;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use quorate_protocols::limits::PUSH_UPDATE_BYTES_MAX;
use quorate_protocols::push::chunks::Chunks;
use quorate_protocols::push::messages::{PushMessage, UpdateKind};
use quorate_protocols::push::operation::SubscriptionOperation;
use quorate_protocols::push::options::Trigger;
use quorate_protocols::push::patch::{Churn, edits};
use quorate_protocols::push::refusal::{Reason, refusal, too_big};
use quorate_protocols::push::selection::{DataUpdate, Selection};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

/// Turns the updates of a group into the notifications for one receiver.
pub(super) struct DatastoreSubscription {
    pub(super) watch: DataWatch,
    pub(super) trigger: Trigger,
    pub(super) is_suspended: bool,
    /// Longer changes are divided among several patches.
    pub(super) patch_bytes_max: usize,
    /// The `patch-id` of the next `push-change-update`.
    patch_id: u32,
    /// The time of the last `push-change-update`. A dampening period begins with it.
    sent_at: Option<Instant>,
    held: Option<HeldChanges>,
    /// True if held changes were dropped, so that the period must end with a `push-update`.
    needs_contents: bool,
}

/// The changes that wait for the end of a dampening period.
struct HeldChanges {
    /// The data that the receiver has.
    before: Tree,
    last: Arc<SharedUpdate>,
    churn: Churn,
    churn_permit: Option<OwnedSemaphorePermit>,
    /// Counts the old data. Its release asks to free them.
    retained: Retained<()>,
}

impl DatastoreSubscription {
    /// Begins a subscription, if the user may use `operation`.
    pub(super) async fn start(
        operation: SubscriptionOperation,
        selection: &Arc<Selection>,
        trigger: Trigger,
        out: &mut Outbox<'_>,
    ) -> Result<Self, RequestError> {
        let session = out.session;
        let permitted = session.permit(operation.qualified_name(), Arc::clone(selection)).await?;
        let pace = pace_of(session, selection, &trigger)?;
        let (watch, first) = session.watch(&permitted, pace).await?;

        match trigger {
            Trigger::Periodic { anchor, .. } => {
                // With an anchor, the first update is not due yet. It still shows whether the
                // updates are too big.
                let Ok(message) = push_update(&first, out).await else {
                    return Err(too_big(Reason::UpdateTooBig));
                };
                if anchor.is_none() {
                    out.add_record(message);
                }
            }
            Trigger::OnChange { sync_on_start: true, .. } => {
                let Ok(message) = push_update(&first, out).await else {
                    return Err(too_big(Reason::SyncTooBig));
                };
                out.add_record(message);
            }
            Trigger::OnChange { sync_on_start: false, .. } => {}
        }

        Ok(Self {
            watch,
            trigger,
            is_suspended: false,
            patch_bytes_max: usize::MAX,
            patch_id: 0,
            sent_at: None,
            held: None,
            needs_contents: false,
        })
    }

    /// Continues with other options, or from a new `push-update`. An error changes nothing.
    pub(super) async fn restart(
        &mut self,
        operation: SubscriptionOperation,
        selection: &Arc<Selection>,
        trigger: Trigger,
        out: &mut Outbox<'_>,
    ) -> Result<(), RequestError> {
        let mut first = Outbox::new(out.session, out.id, out.encoding);
        let mut new = Self::start(operation, selection, trigger, &mut first).await?;
        new.patch_bytes_max = self.patch_bytes_max;

        // Without a `push-update`, the receiver still needs the changes under the old options.
        if matches!(self.trigger, Trigger::OnChange { .. }) && first.records == 0 {
            self.sent_at = None;
            let since = self.watch.sent_since;
            if let Ok(update) = self.watch.renew() {
                self.process(update, since, out).await;
            }
            self.send_held(out).await;
            new.patch_id = self.patch_id;
        }

        self.resume(out);
        out.append(first);
        *self = new;
        Ok(())
    }

    /// Returns the end of the dampening period, unless it is over.
    fn dampened_until(&self) -> Option<Instant> {
        let Trigger::OnChange { dampening_ms, .. } = self.trigger else { return None };
        let end = self.sent_at? + Duration::from_millis(dampening_ms);
        (end > Instant::now()).then_some(end)
    }

    /// Waits until there is something to take. Nothing is lost if this is cancelled.
    pub(super) async fn ready(&mut self) {
        if self.held.is_none() && !self.needs_contents {
            self.watch.ready().await;
        } else if let Some(end) = self.dampened_until() {
            let released = async {
                match &self.held {
                    Some(held) => held.retained.released().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = self.watch.ready() => {}
                () = sleep_until(end) => {}
                () = released => {}
            }
        }
    }

    /// Adds the notifications that are due to `out`.
    pub(super) async fn take(&mut self, out: &mut Outbox<'_>) {
        if self.held.as_ref().is_some_and(|held| held.retained.is_released()) {
            self.free_held(out).await;
        }

        if self.watch.is_ready() {
            let since = self.watch.sent_since;
            let Ok((update, skipped)) = self.watch.take() else {
                self.suspend(Reason::InsufficientResources, out);
                return;
            };

            // A short suspension tells a slow receiver that it has missed updates.
            if skipped > 0 {
                self.suspend(Reason::UnsupportableVolume, out);
            }
            self.process(update, since, out).await;
        }

        if self.dampened_until().is_none() {
            self.send_held(out).await;
        }
    }

    /// Sends or holds an update. `since` is `DataWatch::sent_since` for the data before it.
    async fn process(&mut self, update: Arc<SharedUpdate>, since: u64, out: &mut Outbox<'_>) {
        if let Trigger::Periodic { .. } = self.trigger {
            self.send_contents(&update, out).await;
        } else if self.needs_contents {
            // The contents at the end of the period will have this change.
        } else if self.held.is_none() && self.dampened_until().is_none() {
            self.send_changes(&update, out).await;
        } else {
            self.resume(out);
            self.hold(update, since, out).await;
        }
    }

    /// Keeps an update back until the dampening period ends.
    async fn hold(&mut self, update: Arc<SharedUpdate>, since: u64, out: &mut Outbox<'_>) {
        let session = out.session;
        let last = Arc::clone(&update);
        let mut held = match self.held.take() {
            Some(earlier) => {
                earlier.retained.set_trees(vec![last.data.before.clone(), earlier.before.clone()]);
                HeldChanges { last, ..earlier }
            }
            None => {
                let before = update.data.before.clone();
                let retained = self.watch.retain(vec![before.clone()], since);
                HeldChanges { before, last, churn: Churn::default(), churn_permit: None, retained }
            }
        };

        let schema = Arc::clone(session.schema());
        let find_edits = move |steps: &Steps<'_>| edits(&schema, &update.data, steps);
        held.churn.add(session.within(PUSH_UPDATE_BYTES_MAX, find_edits).await);

        let readers = &session.service.publisher.readers;
        let fits = readers.cover_churn(&mut held.churn_permit, held.churn.bytes());
        self.held = Some(held);
        if !fits {
            self.free_held(out).await;
        }
    }

    /// Frees the held changes, because the node needs their memory.
    async fn free_held(&mut self, out: &mut Outbox<'_>) {
        // This receiver must never get a `push-update` (RFC 8641, 3.3), so its period ends early.
        if let Trigger::OnChange { sync_on_start: false, .. } = self.trigger {
            return self.send_held(out).await;
        }

        drop(out.session.service.computations.with_deferred_drop(self.held.take()));
        self.needs_contents = true;
        self.suspend(Reason::InsufficientResources, out);
    }

    async fn send_held(&mut self, out: &mut Outbox<'_>) {
        if let Some(HeldChanges { before, last, churn, .. }) = self.held.take() {
            self.send_changes(&last.since(&before, &churn), out).await;
        }
        if self.needs_contents {
            self.resynchronize(out).await;
        }
    }

    /// Sends the present data instead of the changes that were dropped. If that fails, the subscription
    /// stays suspended, and tries again after another dampening period.
    async fn resynchronize(&mut self, out: &mut Outbox<'_>) {
        self.sent_at = Some(Instant::now());
        let Ok(update) = self.watch.renew() else { return };

        self.send_contents(&update, out).await;
        if !self.is_suspended {
            self.needs_contents = false;
            self.patch_id = 0;
        }
    }

    async fn send_contents(&mut self, update: &SharedUpdate, out: &mut Outbox<'_>) {
        match push_update(update, out).await {
            Ok(message) => {
                self.resume(out);
                out.add_record(message);
            }
            Err(Stopped) => self.suspend(Reason::UpdateTooBig, out),
        }
    }

    async fn send_changes(&mut self, update: &SharedUpdate, out: &mut Outbox<'_>) {
        let Trigger::OnChange { excluded, .. } = self.trigger.clone() else { return };
        self.resume(out);

        let encoding = out.encoding;
        let format = format!("{encoding:?}{excluded:?}");
        let printer = move |schema: &Arc<Schema>, data: &Arc<DataUpdate>, steps: &Steps<'_>| {
            encoding.changes(schema, data, &excluded, steps)
        };
        let edits = update.encoded(out.session, format, printer.clone()).await.ok();

        // An update without edits is not sent, so it begins no dampening period.
        if edits.as_ref().is_some_and(Chunks::is_empty) {
            return;
        }

        let bytes_max = self.patch_bytes_max;
        let patches = if edits.as_ref().is_some_and(|all| all.total_bytes() > bytes_max) {
            let schema = Arc::clone(out.session.schema());
            let data = Arc::clone(&update.data);
            // The update as a whole has kept its limit already.
            let divide =
                move |steps: &Steps<'_>| printer(&schema, &data, steps)?.patches(bytes_max, steps);
            match out.session.within(u64::MAX, divide).await {
                Ok(patches) => patches.into_iter().map(Some).collect(),
                Err(Stopped) => vec![edits],
            }
        } else {
            vec![edits]
        };

        for patch in patches {
            let kind = UpdateKind::Changes { patch_id: self.patch_id };
            out.add_record(encoding.update(out.id, kind, &update.data, patch));
            self.patch_id = self.patch_id.wrapping_add(1);
        }
        self.sent_at = Some(Instant::now());
    }

    fn suspend(&mut self, reason: Reason, out: &mut Outbox<'_>) {
        if !self.is_suspended {
            self.is_suspended = true;
            out.add_state_change(StateChange::Suspended(reason));
        }
    }

    fn resume(&mut self, out: &mut Outbox<'_>) {
        if self.is_suspended {
            self.is_suspended = false;
            out.add_state_change(StateChange::Resumed);
        }
    }
}

/// Returns the pace for a trigger. Fails for an on-change subscription that would stay silent.
pub(super) fn pace_of(
    session: &ClientSession,
    selection: &Selection,
    trigger: &Trigger,
) -> Result<Pace, RequestError> {
    if let Trigger::Periodic { period_ms, anchor } = *trigger {
        return Ok(Pace::Periodic { period_ms, anchor });
    }

    if selection.is_only_polled(session.schema(), &session.service.device.sources()) {
        return Err(refusal(
            Reason::OnChangeUnsupported,
            "the device does not announce changes of this state: subscribe with a period",
        ));
    }
    Ok(Pace::OnChange { poll_every_ms: None })
}

/// Returns a `push-update`. Fails if it is too big.
async fn push_update(update: &SharedUpdate, out: &Outbox<'_>) -> Result<PushMessage, Stopped> {
    let encoding = out.encoding;
    let encoded = update.encoded(out.session, format!("{encoding:?}"), move |schema, data, _| {
        Ok(encoding.contents(schema, data))
    });

    let contents = encoded.await?;
    Ok(encoding.update(out.id, UpdateKind::Contents, &update.data, Some(contents)))
}
