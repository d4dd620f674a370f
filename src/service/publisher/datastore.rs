//! A subscription of YANG push (RFC 8641): its dampening, its suspension and its numbers.

use super::watch::{DataWatch, Pace, SharedUpdate};
use crate::base::limits::PUSH_UPDATE_BYTES_MAX;
use crate::base::steps::Steps;
use crate::management::error::RequestError;
use crate::push::messages::{PushEncoding, PushMessage};
use crate::push::patch::{Churn, edits};
use crate::push::refusal::{refusal, too_big};
use crate::push::selection::Selection;
use crate::push::terms::Trigger;
use crate::runtime::clock;
use crate::service::ClientSession;
use crate::yang::schema::SUBSCRIPTIONS;
use crate::yang::tree::Tree;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

pub(super) struct DatastoreSubscription {
    watch: DataWatch,
    pub(super) trigger: Trigger,
    pub(super) is_suspended: bool,
    patch_id: u32,
    /// The time of the last update. A dampening period begins with it.
    sent_at: Option<Instant>,
    held: Option<Held>,
}

/// The changes of a dampening period.
struct Held {
    before: Tree,
    last: Arc<SharedUpdate>,
    churn: Churn,
}

/// The next notifications of one subscription.
pub(super) struct Outbox<'a> {
    pub(super) session: &'a ClientSession,
    pub(super) id: u32,
    pub(super) encoding: PushEncoding,
    pub(super) messages: Vec<PushMessage>,
    /// The number of messages that are not about the subscription itself.
    pub(super) records: u64,
}

impl Outbox<'_> {
    pub(super) fn record(&mut self, message: PushMessage) {
        self.messages.push(message);
        self.records += 1;
    }

    /// Adds a notification about the state of the subscription (RFC 8639, 2.7). Some have no `reason`.
    pub(super) fn notice(&mut self, name: &str, reason: &str) {
        let reason = if reason.contains(':') {
            reason.to_owned()
        } else {
            format!("{SUBSCRIPTIONS}:{reason}")
        };
        let path = format!("/{SUBSCRIPTIONS}:{name}");
        self.messages.extend(self.encoding.notice(
            self.session.schema(),
            clock::event_time(),
            &path,
            |it| it.with("id", self.id).with("reason", reason),
        ));
    }

    /// Returns a `push-update`, unless it is too big.
    async fn whole(&self, update: &Arc<SharedUpdate>) -> Option<PushMessage> {
        let encoding = self.encoding;
        let data = update.encoded(self.session, format!("{encoding:?}"), move |schema, data, _| {
            Ok(encoding.contents(schema, data))
        });
        Some(encoding.update(self.id, None, &update.data, Some(data.await.ok()?)))
    }
}

impl DatastoreSubscription {
    /// Begins a subscription for the operation with this module and name.
    pub(super) async fn start(
        operation: (&'static str, &'static str),
        selection: &Arc<Selection>,
        trigger: Trigger,
        out: &mut Outbox<'_>,
    ) -> Result<Self, RequestError> {
        let session = out.session;
        let permitted = session.permit(operation, Arc::clone(selection)).await?;
        let pace = match trigger {
            Trigger::Periodic { period_ms, anchor } => Pace::Periodic { period_ms, anchor },
            Trigger::OnChange { .. }
                if selection
                    .is_only_sampled(session.schema(), &session.service.device.sources()) =>
            {
                return Err(refusal(
                    "on-change-unsupported",
                    "the device does not announce changes of this state: subscribe with a period",
                ));
            }
            Trigger::OnChange { .. } => Pace::OnChange { asks_every_ms: None },
        };
        let (watch, first) = session.watch(&permitted, pace).await?;
        match trigger {
            Trigger::Periodic { anchor, .. } => {
                let message = out.whole(&first).await.ok_or_else(|| too_big("update-too-big"))?;
                if anchor.is_none() {
                    out.record(message);
                }
            }
            Trigger::OnChange { syncs: true, .. } => {
                out.record(out.whole(&first).await.ok_or_else(|| too_big("sync-too-big"))?)
            }
            Trigger::OnChange { syncs: false, .. } => {}
        }
        Ok(Self { watch, trigger, is_suspended: false, patch_id: 0, sent_at: None, held: None })
    }

    /// Goes on with other terms, or from a new `push-update`. After an error, it is as it was.
    pub(super) async fn restart(
        &mut self,
        operation: (&'static str, &'static str),
        selection: &Arc<Selection>,
        trigger: Trigger,
        out: &mut Outbox<'_>,
    ) -> Result<(), RequestError> {
        let mut first = Outbox { messages: Vec::new(), records: 0, ..*out };
        let mut new = Self::start(operation, selection, trigger, &mut first).await?;
        // Without a `push-update`, the receiver still needs the changes under the old terms.
        if let (Trigger::OnChange { .. }, 0) = (&self.trigger, first.records) {
            self.sent_at = None;
            if let Ok(update) = self.watch.renew() {
                self.process(update, out).await;
            }
            self.send_held(out).await;
            new.patch_id = self.patch_id;
        }
        self.resume(out);
        out.messages.append(&mut first.messages);
        out.records += first.records;
        *self = new;
        Ok(())
    }

    /// Returns the end of the dampening period, unless it is over.
    fn dampened_until(&self) -> Option<Instant> {
        let Trigger::OnChange { dampening_ms, .. } = self.trigger else { return None };
        Some(self.sent_at? + Duration::from_millis(dampening_ms)).filter(|it| *it > Instant::now())
    }

    /// Waits until there is something to take. Nothing is lost if this is cancelled.
    pub(super) async fn ready(&mut self) {
        match (&self.held, self.dampened_until()) {
            (None, _) => self.watch.ready().await,
            (Some(_), None) => {}
            (Some(_), Some(end)) => tokio::select! {
                () = self.watch.ready() => {}
                () = sleep_until(end) => {}
            },
        }
    }

    pub(super) async fn take(&mut self, out: &mut Outbox<'_>) {
        if self.watch.is_ready() {
            match self.watch.take() {
                Ok((update, skipped)) => {
                    if skipped > 0 {
                        self.suspend("unsupportable-volume", out);
                    }
                    self.process(update, out).await;
                }
                Err(_) => return self.suspend("insufficient-resources", out),
            }
        }
        if self.dampened_until().is_none() {
            self.send_held(out).await;
        }
    }

    async fn send_held(&mut self, out: &mut Outbox<'_>) {
        if let Some(Held { before, last, churn }) = self.held.take() {
            self.send_changes(&last.since(&before, &churn), out).await;
        }
    }

    async fn process(&mut self, update: Arc<SharedUpdate>, out: &mut Outbox<'_>) {
        if let Trigger::Periodic { .. } = self.trigger {
            let Some(message) = out.whole(&update).await else {
                return self.suspend("ietf-yang-push:update-too-big", out);
            };
            self.resume(out);
            return out.record(message);
        }
        if self.held.is_none() && self.dampened_until().is_none() {
            return self.send_changes(&update, out).await;
        }
        self.resume(out);
        let (before, mut churn) = self.held.take().map_or_else(
            || (update.data.before.clone(), Churn::default()),
            |it| (it.before, it.churn),
        );
        let (schema, last) = (Arc::clone(out.session.schema()), Arc::clone(&update));
        churn.add(
            out.session
                .within(PUSH_UPDATE_BYTES_MAX, move |steps: &Steps<'_>| {
                    edits(&schema, &update.data, steps)
                })
                .await
                .ok(),
        );
        self.held = Some(Held { before, last, churn });
    }

    async fn send_changes(&mut self, update: &Arc<SharedUpdate>, out: &mut Outbox<'_>) {
        let (Trigger::OnChange { excluded, .. }, encoding) = (self.trigger.clone(), out.encoding)
        else {
            return;
        };
        self.resume(out);
        let format = format!("{encoding:?}{excluded:?}");
        let data = update
            .encoded(out.session, format, move |schema, it, steps| {
                encoding.changes(schema, it, &excluded, steps)
            })
            .await
            .ok();
        if data.as_ref().is_none_or(|it| !it.is_empty()) {
            out.record(encoding.update(out.id, Some(self.patch_id), &update.data, data));
            (self.patch_id, self.sent_at) = (self.patch_id.wrapping_add(1), Some(Instant::now()));
        }
    }

    fn suspend(&mut self, reason: &str, out: &mut Outbox<'_>) {
        if !std::mem::replace(&mut self.is_suspended, true) {
            out.notice("subscription-suspended", reason);
        }
    }

    fn resume(&mut self, out: &mut Outbox<'_>) {
        if std::mem::take(&mut self.is_suspended) {
            out.notice("subscription-resumed", "");
        }
    }
}
