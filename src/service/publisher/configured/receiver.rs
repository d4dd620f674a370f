//! The task of one receiver. After each failure it begins again with `subscription-started`, so that no
//! gap is silent.

use super::link::{Link, LinkError};
use super::owner::{end_logins_if_removed, session_of};
use super::stream::{End, Stream};
use crate::limits::{RECEIVER_PAUSE_MS_MAX, RECEIVER_PAUSE_MS_MIN};
use crate::runtime::tasks::boxed;
use crate::runtime::{clock, lock};
use crate::service::SessionService;
use quorate_model::request::events::subscriptions::Definition;
use quorate_model::request::events::subscriptions::owner::Owner;
use quorate_protocols::push::configured::Receiver;
use quorate_protocols::push::options::{SubscriptionOptions, Target};
use quorate_protocols::push::state::{ConfiguredState, ReceiverPhase, ReceiverState};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

/// The order for the stream from this member to one receiver.
pub(super) struct Order {
    pub(super) definition: Definition,
    pub(super) options: SubscriptionOptions,
    pub(super) owner: Owner,
    pub(super) share: Share,
    pub(super) receiver: Receiver,
    pub(super) uses_envelope: bool,
    /// The counter of the collector, for UDP-notif and the envelope.
    pub(super) message_ids: Arc<AtomicU32>,
}

/// The part of a subscription that a member sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Share {
    Everything,
    /// The leader sends the data and events that all members have.
    OwnData,
}

/// The side of the table. Dropping it ends the task.
pub(super) struct ReceiverHandle {
    orders: watch::Sender<Option<Arc<Order>>>,
    shared: Arc<SharedWithTable>,
}

#[derive(Default)]
pub(super) struct SharedWithTable {
    pub(super) status: Mutex<ReceiverStatus>,
    pub(super) reset: Notify,
}

/// The state that the task reports.
#[derive(Default)]
pub(super) struct ReceiverStatus {
    pub(super) state: ReceiverState,
    /// The reason why the owner may not subscribe.
    denial: Option<String>,
    is_concluded: bool,
    /// True while this member has had nothing of its own to send, and no failure.
    pub(super) is_silent: bool,
    /// True if the task has no order, and has told the receiver so.
    is_idle: bool,
}

/// The task, and its connection to the table.
pub(super) struct ReceiverTask {
    service: SessionService,
    pub(super) orders: watch::Receiver<Option<Arc<Order>>>,
    pub(super) shared: Arc<SharedWithTable>,
    /// The pause after the next failure.
    pub(super) pause_ms: u64,
    /// True if this member has had something of its own, or may have missed one of its events. Then each
    /// stream begins at once, also on a follower.
    pub(super) has_own_part: bool,
    /// The owner, while its account is known to exist.
    known_owner: Option<Owner>,
}

impl Order {
    /// Returns whether the receiver would see no difference. Other receivers do not count.
    fn is_like(&self, other: &Self) -> bool {
        self.has_stream_of(other)
            && self.options.announced().content == other.options.announced().content
    }

    /// Returns whether the stream for `other` can go on with these options.
    pub(super) fn has_stream_of(&self, other: &Self) -> bool {
        (&self.owner, self.share, &self.receiver) == (&other.owner, other.share, &other.receiver)
            && self.options.encoding == other.options.encoding
            && self.uses_envelope == other.uses_envelope
    }
}

impl ReceiverHandle {
    pub(super) fn spawn(service: &SessionService, order: Order, tasks: &mut JoinSet<()>) -> Self {
        let (sender, orders) = watch::channel(Some(Arc::new(order)));
        let shared = Arc::<SharedWithTable>::default();

        let task = ReceiverTask {
            service: service.clone(),
            orders,
            shared: Arc::clone(&shared),
            pause_ms: RECEIVER_PAUSE_MS_MIN,
            has_own_part: false,
            known_owner: None,
        };
        tasks.spawn(boxed(task.run()));
        Self { orders: sender, shared }
    }

    /// Replaces the order, unless the new one is like it.
    pub(super) fn give(&self, new: Option<Order>) {
        self.orders.send_if_modified(|old| {
            let is_same = match (&*old, &new) {
                (Some(old), Some(new)) => old.is_like(new),
                (old, new) => old.is_none() && new.is_none(),
            };
            if !is_same {
                *old = new.map(Arc::new);
            }
            !is_same
        });
    }

    /// Returns whether the handle can be dropped.
    pub(super) fn is_finished(&self) -> bool {
        self.orders.borrow().is_none() && lock(&self.shared.status).is_idle
    }

    /// Lets the task begin again. Returns false if it sends nothing.
    pub(super) fn reset(&self) -> bool {
        let sends = self.orders.borrow().is_some() && !lock(&self.shared.status).is_silent;
        if sends {
            self.shared.reset.notify_one();
        }
        sends
    }

    /// Adds the receiver to the state of its subscription.
    pub(super) fn add_to(&self, name: &str, subscription: &mut ConfiguredState) {
        if self.orders.borrow().is_none() {
            return;
        }

        let status = lock(&self.shared.status);
        subscription.is_concluded |= status.is_concluded;
        subscription.error = subscription.error.take().or(status.denial.clone());
        if !status.is_silent {
            subscription.receivers.push((name.to_owned(), status.state.clone()));
        }
    }
}

impl ReceiverTask {
    async fn run(mut self) {
        let mut attachments = self.service.device.attachments();
        let mut shutdown = self.service.shutdown();
        loop {
            let order = self.orders.borrow_and_update().clone();
            lock(&self.shared.status).is_idle = order.is_none();

            let pause = match order {
                Some(order) => {
                    let end = Box::pin(self.attempt(Arc::clone(&order))).await;
                    if let End::Denied(_) = end {
                        Box::pin(self.settle_removed_owner(&order)).await;
                    }
                    self.record_end(&order, end)
                }
                None => Duration::MAX,
            };

            tokio::select! {
                biased;
                () = shutdown.requested() => return,
                changed = self.orders.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(pause) => {}
                () = self.shared.reset.notified() => {}
                Ok(()) = attachments.changed() => {}
            }
        }
    }

    /// Sends until something ends the stream.
    async fn attempt(&mut self, order: Arc<Order>) -> End {
        if order.options.stop.is_some_and(|stop| stop <= clock::event_time()) {
            return End::Concluded;
        }
        let session = match session_of(&self.service, &order.owner).await {
            Ok(session) => session,
            Err(reason) => return End::Denied(reason),
        };
        self.known_owner = Some(order.owner.clone());

        {
            let mut status = lock(&self.shared.status);
            (status.denial, status.is_concluded) = (None, false);
            status.is_silent = self.waits_for_own_part(&order) && status.state.error.is_none();
        }
        match Link::open(&session, &order).await {
            Ok(link) => Box::pin(Stream::new(self, &session, order, link).run()).await,
            Err(error) => error.into(),
        }
    }

    /// Returns whether a stream begins only with the first data or event of this member.
    pub(super) fn waits_for_own_part(&self, order: &Order) -> bool {
        order.share == Share::OwnData && !self.has_own_part
    }

    /// Keeps a later account with the name of a removed owner from inheriting the subscription.
    async fn settle_removed_owner(&mut self, order: &Order) {
        if order.share == Share::Everything
            && self.known_owner.as_ref() == Some(&order.owner)
            && end_logins_if_removed(&self.service, &order.owner).await
        {
            self.known_owner = None;
        }
    }

    /// Shows why a stream has ended, and returns the time until the next attempt.
    fn record_end(&mut self, order: &Order, end: End) -> Duration {
        let (subscription, receiver) = (order.definition.id, &*order.receiver.name);
        let mut status = lock(&self.shared.status);
        let (phase, error) = match end {
            End::Restart => return Duration::ZERO,
            End::Concluded => {
                status.is_concluded = true;
                (status.state.phase, status.state.error) = (ReceiverPhase::Disconnected, None);
                return Duration::MAX;
            }
            End::Denied(reason) => {
                if status.denial.replace(reason.clone()).is_none() {
                    tracing::warn!(subscription, reason, "a configured subscription has ended");
                }
                (ReceiverPhase::Disconnected, None)
            }
            End::Suspended(reason) => (ReceiverPhase::Suspended, Some(reason)),
            End::Unreachable(reason) => (ReceiverPhase::Connecting, Some(reason)),
        };

        // The reason can contain configuration data.
        if error.is_some() && status.state.error.is_none() {
            tracing::warn!(subscription, receiver, "a receiver gets no messages, trying again");
        }
        if error.is_some() {
            status.is_silent = false;
            self.has_own_part |= matches!(order.options.target, Target::Stream(_));
        }
        (status.state.phase, status.state.error) = (phase, error);

        let pause = Duration::from_millis(self.pause_ms);
        self.pause_ms = (2 * self.pause_ms).min(RECEIVER_PAUSE_MS_MAX);
        pause
    }
}

impl From<LinkError> for End {
    fn from(error: LinkError) -> Self {
        match error {
            LinkError::Unreachable(reason) => Self::Unreachable(reason),
            LinkError::TooBig { .. } => Self::Suspended(error.to_string()),
        }
    }
}
