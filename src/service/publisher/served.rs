//! A subscription of RFC 8639 that is being served, whether it is dynamic or configured.

use super::datastore::DatastoreSubscription;
use super::outbox::Outbox;
use super::slots::{EndReason, SubscriptionSlot};
use crate::runtime::clock;
use crate::service::ClientSession;
use crate::service::authorization::revocation::StreamPermit;
use crate::service::events::subscription::{Notice, Subscription, SubscriptionFailed};
use bytes::Bytes;
use quorate_model::request::error::RequestError;
use quorate_model::request::events::notification::Subscribe;
use quorate_model::state::input::invalid_value;
use quorate_protocols::push::messages::{PushEncoding, PushMessage};
use quorate_protocols::push::operation::SubscriptionOperation::{Establish, Modify, Resync};
use quorate_protocols::push::options::{SubscriptionOptions, Target, Trigger};
use quorate_protocols::push::refusal::{Reason, no_such_subscription};
use std::time::Duration;

// The paths of notifications about a subscription.
const EVENTS_MISSING: &str = "/quorate-notifications:events-missing";
const REPLAY_COMPLETED: &str = "/ietf-subscribed-notifications:replay-completed";

/// A subscription with one receiver.
pub(super) struct ServedSubscription<'a> {
    session: &'a ClientSession,
    pub(super) id: u32,
    pub(super) slot: SubscriptionSlot,
    permit: StreamPermit,
    pub(super) options: SubscriptionOptions,
    /// Invariant: it is of the same kind as the target in `terms`.
    pub(super) source: Source<'a>,
    /// The cause of `Progress::Terminated`, for a configured subscription, which is only suspended.
    pub(super) suspension: Reason,
}

pub(super) enum Source<'a> {
    Stream(Box<Subscription<'a>>),
    Data(Box<DatastoreSubscription>),
}

/// The state of a subscription after its notifications were taken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    Continues,
    /// The stop time has come.
    Completed,
    Terminated(Reason),
}

impl<'a> ServedSubscription<'a> {
    /// Begins the subscription of `out`, and adds its first update there.
    pub(super) async fn start(
        slot: SubscriptionSlot,
        options: SubscriptionOptions,
        out: &mut Outbox<'a>,
    ) -> Result<Self, RequestError> {
        let source = Source::start(&options.target, out).await?;
        slot.set_on_change_selection(options.on_change_selection());

        let permit = out.session.stream_permit(Establish.qualified_name());
        Ok(Self {
            session: out.session,
            id: out.id,
            slot,
            permit,
            options,
            source,
            suspension: Reason::InsufficientResources,
        })
    }

    /// Returns whether it was ended from outside. It stays until the receiver is told so.
    pub(super) fn has_ended(&self) -> bool {
        self.slot.end.initialized()
    }

    pub(super) fn outbox(&self) -> Outbox<'a> {
        Outbox::new(self.session, self.id, self.options.encoding)
    }

    /// Continues with other options. An error changes nothing.
    pub(super) async fn modify(
        &mut self,
        options: SubscriptionOptions,
        out: &mut Outbox<'_>,
    ) -> Result<(), RequestError> {
        match (&mut self.source, &options.target) {
            (Source::Stream(events), Target::Stream(request)) => events.modify(request),
            (Source::Data(data), Target::Data { selection, trigger }) => {
                if follow_same_changes(&self.options, &options) {
                    // The receiver has these data, so it needs no new `push-update`.
                    data.trigger = trigger.clone();
                } else {
                    data.restart(Modify, selection, trigger.clone(), out).await?;
                }
            }
            _ => {
                let message = "a subscription cannot change between a stream and a datastore";
                return Err(invalid_value(message));
            }
        }

        self.slot.update_listing(|listed| listed.options = options.input.clone());
        self.slot.set_on_change_selection(options.on_change_selection());
        self.options = options;
        Ok(())
    }

    /// Sends all selected data again (RFC 8641, 4.4.4).
    pub(super) async fn resync(&mut self, out: &mut Outbox<'_>) -> Result<(), RequestError> {
        if let Source::Data(data) = &mut self.source
            && let Target::Data { selection, trigger } = &self.options.target
            && let Trigger::OnChange { dampening_ms, excluded, .. } = trigger.clone()
        {
            let trigger = Trigger::OnChange { dampening_ms, excluded, sync_on_start: true };
            return data.restart(Resync, selection, trigger, out).await;
        }

        Err(no_such_subscription(Some(Resync)))
    }

    /// Waits until there is something to take. Nothing is lost if this is cancelled.
    pub(super) async fn ready(&mut self) {
        let source = async {
            match (&mut self.source, self.options.stop) {
                // A subscription to a stream watches its stop time itself.
                (Source::Stream(events), _) => events.ready().await,
                (Source::Data(data), None) => data.ready().await,
                (Source::Data(data), Some(stop)) => {
                    let left = Duration::from_micros(stop.0.saturating_sub(clock::event_time().0));
                    // After a timeout, `take` completes the subscription.
                    tokio::time::timeout(left, data.ready()).await.ok();
                }
            }
        };

        tokio::select! {
            biased;
            () = source => {}
            _ = self.slot.end.wait() => {}
            () = self.permit.withdrawn() => {}
        }
    }

    /// Returns the notifications that are due, and whether the subscription goes on.
    pub(super) async fn take(&mut self) -> (Outbox<'a>, Progress) {
        let mut out = self.outbox();
        let progress = self.take_into(&mut out).await;

        // These checks come last, so that the user gets nothing that is newer than the loss of
        // the right.
        let reason = if self.session.keep_up().await.is_err() {
            self.suspension = Reason::NoQuorum;
            self.source.reason_for(EndReason::CutOff)
        } else if !self.session.may_go_on(&self.permit).await {
            Reason::NoSuchSubscription
        } else {
            return (out, progress);
        };
        (self.outbox(), Progress::Terminated(reason))
    }

    async fn take_into(&mut self, out: &mut Outbox<'_>) -> Progress {
        if let Some(end) = self.slot.end.get() {
            self.suspension = if matches!(end, EndReason::CutOff) {
                Reason::NoQuorum
            } else {
                Reason::SourceUnavailable
            };
            return Progress::Terminated(self.source.reason_for(*end));
        }

        match &mut self.source {
            Source::Data(data) => {
                if self.options.stop.is_some_and(|stop| stop <= clock::event_time()) {
                    return Progress::Completed;
                }

                data.take(out).await;
                Progress::Continues
            }
            Source::Stream(events) => {
                let taken = Box::pin(take_events(events, out)).await;
                taken.unwrap_or_else(|reason| {
                    let user = &*out.session.user;
                    tracing::warn!(subscription = out.id, user, %reason, "ended a subscription");
                    if matches!(reason, SubscriptionFailed::EventsLost) {
                        self.suspension = Reason::UnsupportableVolume;
                    }
                    Progress::Terminated(Reason::StreamUnavailable)
                })
            }
        }
    }
}

impl<'a> Source<'a> {
    /// Subscribes to a target, and adds its first update to `out`.
    pub(super) async fn start(target: &Target, out: &mut Outbox<'a>) -> Result<Self, RequestError> {
        match target {
            Target::Data { selection, trigger } => {
                let data = DatastoreSubscription::start(Establish, selection, trigger.clone(), out)
                    .await?;
                Ok(Self::Data(Box::new(data)))
            }
            Target::Stream(request) => {
                let session = out.session;
                let unfiltered = Subscribe { filter: None, ..Subscribe::clone(request) };
                let events = session.subscribe_by(Establish.qualified_name(), unfiltered).await;

                // The error for an unknown stream has a path into the operation of RFC 5277.
                let mut events = events.map_err(|error| RequestError { path: None, ..error })?;
                events.modify(request);
                Ok(Self::Stream(Box::new(events)))
            }
        }
    }

    fn reason_for(&self, end: EndReason) -> Reason {
        match (end, self) {
            (EndReason::Killed, _) => Reason::NoSuchSubscription,
            (EndReason::Unchanging, _) => Reason::UnchangingSelection,
            (EndReason::CutOff, Self::Stream(_)) => Reason::StreamUnavailable,
            (EndReason::CutOff, Self::Data(_)) => Reason::DatastoreNotSubscribable,
        }
    }
}

/// Returns whether both sets of options are on-change, and select the same data.
fn follow_same_changes(old: &SubscriptionOptions, new: &SubscriptionOptions) -> bool {
    match (old.on_change_selection(), new.on_change_selection()) {
        (Some(old), Some(new)) => old.name == new.name,
        _ => false,
    }
}

async fn take_events(
    events: &mut Subscription<'_>,
    out: &mut Outbox<'_>,
) -> Result<Progress, SubscriptionFailed> {
    for notice in events.take().await? {
        match notice {
            Notice::Event(event) => {
                // `encoded` takes a function pointer, which cannot capture the encoding.
                let message = match out.encoding {
                    PushEncoding::Xml => events.encoded(event, "push-xml", |schema, event| {
                        PushEncoding::Xml.event(schema, event.time, event.tree.root.clone())
                    }),
                    PushEncoding::Json => events.encoded(event, "push-json", |schema, event| {
                        PushEncoding::Json.event(schema, event.time, event.tree.root.clone())
                    }),
                };
                out.add_record(PushMessage(Bytes::from_owner(message.await?).into()));
            }
            Notice::Missing(time) => out.add_notice(time, EVENTS_MISSING),
            Notice::ReplayComplete(time) => out.add_notice(time, REPLAY_COMPLETED),
            Notice::Complete(_) => return Ok(Progress::Completed),
        }
    }
    Ok(Progress::Continues)
}
