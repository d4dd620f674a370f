//! The messages for one receiver, from a `subscription-started` to the next failure.

use super::link::{Link, LinkError};
use super::receiver::{Order, ReceiverTask, Share};
use crate::limits::RECEIVER_PAUSE_MS_MIN;
use crate::runtime::{clock, lock};
use crate::service::ClientSession;
use crate::service::publisher::outbox::{MODIFIED, Outbox, STARTED, StateChange};
use crate::service::publisher::served::{Progress, ServedSubscription, Source};
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::ModuleId;
use quorate_protocols::push::messages::PushMessage;
use quorate_protocols::push::options::{Target, Trigger};
use quorate_protocols::push::refusal::Reason;
use quorate_protocols::push::state::ReceiverPhase;
use quorate_protocols::push::versions::modules_of;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// A receiver that has failed counts as active again after this time without an error.
const PROBATION: Duration = Duration::from_millis(200);

/// The reason why a stream has ended.
pub(super) enum End {
    /// The task begins again at once, with the order that it has then.
    Restart,
    Concluded,
    /// The owner may no longer subscribe.
    Denied(String),
    Suspended(String),
    Unreachable(String),
}

/// One attempt of a receiver's task.
pub(super) struct Stream<'a> {
    task: &'a mut ReceiverTask,
    session: &'a ClientSession,
    order: Arc<Order>,
    link: Link,
    /// The first messages of a member that waits for something of its own to send.
    held: Option<Vec<PushMessage>>,
    /// The end of the probation, while it lasts.
    proven_at: Option<Instant>,
    /// The events that earlier attempts have excluded.
    excluded_before: u64,
}

impl From<RequestError> for End {
    fn from(error: RequestError) -> Self {
        Self::Suspended(error.message)
    }
}

impl<'a> Stream<'a> {
    pub(super) fn new(
        task: &'a mut ReceiverTask,
        session: &'a ClientSession,
        order: Arc<Order>,
        link: Link,
    ) -> Self {
        let state = lock(&task.shared.status).state.clone();
        let proven_at = state.error.is_some().then(|| Instant::now() + PROBATION);
        let (held, excluded_before) = (Some(Vec::new()), state.excluded);
        Self { task, session, order, link, held, proven_at, excluded_before }
    }

    pub(super) async fn run(mut self) -> End {
        let Err(end) = self.serve().await;
        end
    }

    async fn serve(&mut self) -> Result<Infallible, End> {
        let mut served = self.start().await?;
        let mut shutdown = self.session.service.shutdown();
        loop {
            let probation = self.proven_at.filter(|_| self.held.is_none());
            tokio::select! {
                biased;
                () = shutdown.requested() => {
                    self.send_last(StateChange::Suspended(Reason::MemberStopping)).await;
                    return Err(End::Restart);
                }
                _ = self.task.orders.changed() => self.follow_order(&mut served).await?,
                () = self.task.shared.reset.notified() => return Err(End::Restart),
                error = self.link.broken() => return Err(error.into()),
                () = sleep_until(probation.unwrap_or_else(Instant::now)), if probation.is_some() => {
                    self.proven_at = None;
                    self.show(&served, 0);
                }
                () = self.session.revoked() => return Err(self.deny().await),
                () = served.ready() => self.pass_on(&mut served).await?,
            }
        }
    }

    /// Subscribes before it sends `subscription-started`, so that nothing after that is missed.
    async fn start(&mut self) -> Result<ServedSubscription<'a>, End> {
        let mut options = self.order.options.clone();
        let mut times = Vec::new();
        if let Target::Stream(request) = &mut options.target
            && let Some(start) = &mut request.start
        {
            let log = self.session.service.events.replay_log();
            *start = log.aged.unwrap_or(log.created).min(clock::event_time());
            times.push(("replay-start-time", *start));
            times.extend(log.aged.map(|aged| ("replay-previous-event-time", aged)));
        }

        let modules = announced_modules(self.session, &self.order).await;
        let mut out = self.outbox();
        out.add_options_with(STARTED, &options.announced(), |mut notice| {
            for (name, time) in times {
                notice = notice.with(name, time.date_and_time());
            }
            notice.with_versions(&modules)
        });
        self.held = Some(std::mem::take(&mut out.messages));

        let slot = self.session.subscription_slot()?;
        let mut served = Box::pin(ServedSubscription::start(slot, options, &mut out)).await?;
        match &mut served.source {
            Source::Stream(events) => events.omits_shared = self.order.share == Share::OwnData,
            Source::Data(data) => data.patch_bytes_max = self.link.patch_bytes_max(),
        }

        self.send(&served, out).await?;
        Ok(served)
    }

    async fn pass_on(&mut self, served: &mut ServedSubscription<'a>) -> Result<(), End> {
        let (out, progress) = Box::pin(served.take()).await;
        self.send(served, out).await?;

        match progress {
            Progress::Continues => Ok(()),
            Progress::Completed => {
                self.send_last(StateChange::Completed).await;
                Err(End::Concluded)
            }
            Progress::Terminated(Reason::NoSuchSubscription) => Err(self.deny().await),
            // This member is cut off, or has missed events. Silence would mean that nothing happens.
            Progress::Terminated(_) => {
                self.send_last(StateChange::Suspended(served.suspension)).await;
                Err(End::Suspended(format!(
                    "this member cannot go on: {}",
                    served.suspension.identity()
                )))
            }
        }
    }

    async fn deny(&mut self) -> End {
        self.send_last(StateChange::Terminated(Reason::NoSuchSubscription)).await;
        End::Denied(format!("the access of its owner {} has ended", self.order.owner.user))
    }

    /// Goes on with a new order, or ends the stream.
    async fn follow_order(&mut self, served: &mut ServedSubscription<'a>) -> Result<(), End> {
        let new = self.task.orders.borrow_and_update().clone();
        let Some(new) = new.filter(|new| new.receiver == self.order.receiver) else {
            // A former leader has no order for shared data. It cannot know whether it has a successor.
            let change = match self.session.service.publisher.configured.has_ended(&self.order) {
                true => StateChange::Terminated(Reason::NoSuchSubscription),
                false => StateChange::Suspended(Reason::LeadershipLost),
            };
            self.send_last(change).await;
            return Err(End::Restart);
        };

        // The receiver must not take its copy of the shared data from this member for current.
        if (self.order.share, new.share) == (Share::Everything, Share::OwnData) {
            self.send_last(StateChange::Suspended(Reason::LeadershipLost)).await;
        }
        if self.held.is_some()
            || !new.has_stream_of(&self.order)
            || !has_same_stream(&new, &self.order)
        {
            return Err(End::Restart);
        }

        let mut out = self.outbox();
        let modules = announced_modules(self.session, &new).await;
        out.add_options_with(MODIFIED, &new.options.announced(), |notice| {
            notice.with_versions(&modules)
        });
        let modified = Box::pin(served.modify(new.options.clone(), &mut out)).await;
        modified.map_err(|_refused| End::Restart)?;

        self.order = new;
        self.link.long_message_bytes = None;
        self.send(served, out).await
    }

    async fn send(&mut self, served: &ServedSubscription<'a>, out: Outbox<'a>) -> Result<(), End> {
        let is_own = self.order.share == Share::OwnData;
        self.task.has_own_part |= is_own && has_own_content(served, &out);

        if let Some(held) = &mut self.held
            && self.task.waits_for_own_part(&self.order)
        {
            // The later changes of an on-change subscription refer to its empty first update.
            if matches!(
                served.options.target,
                Target::Data { trigger: Trigger::OnChange { .. }, .. }
            ) && held.len() == 1
            {
                held.extend(out.messages);
            }

            let mut status = lock(&self.task.shared.status);
            (status.is_silent, status.state.error) = (true, None);
            return Ok(());
        }

        let mut messages = self.held.take().unwrap_or_default();
        messages.extend(out.messages);
        lock(&self.task.shared.status).is_silent = false;

        let sent = self.link.send(self.session, messages).await;
        if let Err(LinkError::TooBig { .. }) = sent {
            self.send_last(StateChange::Suspended(Reason::UpdateTooBig)).await;
        }
        sent?;
        self.show(served, out.records);
        Ok(())
    }

    /// Sends the last message of the stream, if the receiver knows of the stream.
    async fn send_last(&mut self, change: StateChange) {
        if self.held.is_none() {
            let mut out = self.outbox();
            out.add_state_change(change);
            // The stream ends in any case.
            drop(self.link.send(self.session, out.messages).await);
        }
    }

    /// Brings the state of the receiver up to date.
    fn show(&mut self, served: &ServedSubscription<'_>, sent_records: u64) {
        let state = &mut lock(&self.task.shared.status).state;
        state.sent += sent_records;

        if let (None, Some(bytes)) = (state.long_message_bytes, self.link.long_message_bytes) {
            let subscription = self.order.definition.id;
            tracing::warn!(subscription, bytes, "sent a message that some collectors truncate");
        }
        state.long_message_bytes = self.link.long_message_bytes;

        let mut phase = ReceiverPhase::Active;
        match &served.source {
            Source::Stream(events) => state.excluded = self.excluded_before + events.excluded,
            Source::Data(data) if data.is_suspended => phase = ReceiverPhase::Suspended,
            Source::Data(_) => {}
        }
        if self.proven_at.is_none() {
            (state.phase, state.error) = (phase, None);
            self.task.pause_ms = RECEIVER_PAUSE_MS_MIN;
        }
    }

    fn outbox(&self) -> Outbox<'a> {
        Outbox::new(self.session, self.order.definition.id, self.order.options.encoding)
    }
}

/// Returns the modules for `module-version`, if the models have that list.
async fn announced_modules(session: &ClientSession, order: &Arc<Order>) -> BTreeSet<ModuleId> {
    if !session.schema().has_envelope() {
        return BTreeSet::new();
    }

    let schema = Arc::clone(session.schema());
    let order = Arc::clone(order);
    session.work(move || modules_of(&schema, &order.options.target)).await
}

/// Returns false if the orders are for different streams of events.
fn has_same_stream(one: &Order, other: &Order) -> bool {
    match (&one.options.target, &other.options.target) {
        (Target::Stream(one), Target::Stream(other)) => one.stream == other.stream,
        _ => true,
    }
}

fn has_own_content(served: &ServedSubscription<'_>, out: &Outbox<'_>) -> bool {
    match &served.source {
        Source::Stream(_) => out.records > 0,
        Source::Data(data) => out.records > 0 && data.watch.has_data(),
    }
}
