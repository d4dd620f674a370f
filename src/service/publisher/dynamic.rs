//! The dynamic subscriptions of one session, and their operations (RFC 8639, 2.4).

use super::datastore::{DatastoreSubscription, Outbox};
use super::places::{Place, PlaceEnd};
use super::ready_ones;
use crate::base::limits::SESSION_SUBSCRIPTIONS_MAX;
use crate::management::call::Call;
use crate::management::error::RequestError;
use crate::management::input::invalid_value;
use crate::management::notification::Subscribe;
use crate::push::messages::{PushEncoding, PushMessage};
use crate::push::refusal::{no_such_subscription, of_operation, refusal};
use crate::push::state::ListedSubscription;
use crate::push::terms::{Parameters, Target, Terms, Trigger, operation_of};
use crate::runtime::clock;
use crate::service::ClientSession;
use crate::service::revocation::StreamPermit;
use crate::service::subscription::{Notice, Subscription, SubscriptionFailed};
use crate::yang::schema::{SUBSCRIPTIONS, Schema};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;

/// The module and the name of an operation.
type OperationName = (&'static str, &'static str);

/// The operation that begins a subscription.
pub(crate) const ESTABLISH: OperationName = (SUBSCRIPTIONS, "establish-subscription");

/// The subscriptions of a session. They end when this is dropped.
pub(crate) struct DynamicSubscriptions<'a> {
    session: &'a ClientSession,
    /// The encodings of the transport. The first one is the default.
    encodings: Vec<PushEncoding>,
    /// The place of the notifications, if the transport is RESTCONF.
    uri: Option<String>,
    all: BTreeMap<u32, Box<Dynamic<'a>>>,
}

struct Dynamic<'a> {
    place: Place,
    permit: StreamPermit,
    terms: Terms,
    source: Source<'a>,
}

enum Source<'a> {
    Stream(Box<Subscription<'a>>),
    Data(Box<DatastoreSubscription>),
}

/// The result of an operation.
pub(crate) struct Operated {
    pub(crate) output: Parameters,
    /// The notifications that must follow the reply.
    pub(crate) messages: Vec<PushMessage>,
}

/// Returns the operation of a call, if `DynamicSubscriptions` carries it out.
pub(crate) fn own_operation(schema: &Schema, call: &Call) -> Option<OperationName> {
    operation_of(schema, call).filter(|it| it.1 != "kill-subscription")
}

impl<'a> DynamicSubscriptions<'a> {
    /// Returns no subscriptions yet.
    pub(crate) fn new(
        session: &'a ClientSession,
        encodings: Vec<PushEncoding>,
        uri: Option<String>,
    ) -> Self {
        Self { session, encodings, uri, all: BTreeMap::new() }
    }

    /// Returns the lowest id, if there are any subscriptions.
    pub(crate) fn first(&self) -> Option<u32> {
        self.all.keys().next().copied()
    }

    /// Carries out an operation. After an error, all subscriptions are as they were.
    pub(crate) async fn operate(
        &mut self,
        operation @ (module, name): OperationName,
        call: &Call,
    ) -> Result<Operated, RequestError> {
        let session = self.session;
        session.authorize(&session.service.agent.view(), module, name).await?;
        let result = async {
            let (input, output) = (
                Parameters::of(session.schema(), call)?,
                Parameters::empty(session.schema(), call.operation),
            );
            if operation == ESTABLISH {
                return Box::pin(self.establish(input, output)).await;
            }
            Ok(Operated { output, messages: Box::pin(self.change(operation, &input)).await? })
        };

        let record = session.record(name);
        let result = result.await.map_err(|error| of_operation(name, error));
        record.finish(&result);
        result
    }

    async fn establish(
        &mut self,
        input: Parameters,
        mut output: Parameters,
    ) -> Result<Operated, RequestError> {
        let session = self.session;
        if self.all.len() >= SESSION_SUBSCRIPTIONS_MAX {
            return Err(refusal(
                "insufficient-resources",
                format!("a session has at most {SESSION_SUBSCRIPTIONS_MAX} subscriptions"),
            ));
        }
        let terms =
            Terms::parse(&session.service.server, input, &self.encodings, clock::event_time())?;
        let place = session.subscription_place()?;
        let mut out = Outbox {
            session,
            id: place.id,
            encoding: terms.encoding,
            messages: Vec::new(),
            records: 0,
        };
        let source = match &terms.target {
            Target::Data(selection, trigger) => Source::Data(
                DatastoreSubscription::start(ESTABLISH, selection, trigger.clone(), &mut out)
                    .await?
                    .into(),
            ),
            Target::Stream(request) => {
                let events = session
                    .subscribe_by(
                        ESTABLISH,
                        Subscribe { filter: None, ..Subscribe::clone(request) },
                    )
                    .await;
                // An unknown stream has a path into the operation of RFC 5277.
                let mut events = events.map_err(|error| RequestError { path: None, ..error })?;
                events.modify(request);
                if let Some(time) = events.revised_start() {
                    output = output.with("replay-start-time-revision", time.date_and_time());
                }
                Source::Stream(events.into())
            }
        };
        let receiver = session.id().map_or_else(
            || format!("{} over RESTCONF", session.user),
            |id| format!("{} in session {}", session.user, id.0),
        );
        place.list(|it| {
            *it = Some(ListedSubscription {
                terms: terms.input.clone(),
                receiver,
                sent: 0,
                excluded: 0,
                is_suspended: false,
            })
        });
        place.relies_on_announcements(terms.on_change());
        let output =
            self.uri.iter().fold(output.with("id", place.id), |it, uri| it.with("uri", uri));
        let permit = session.stream_permit(ESTABLISH);
        let own =
            self.all.entry(place.id).or_insert(Box::new(Dynamic { place, permit, terms, source }));
        // RESTCONF sends nothing before its GET.
        Ok(Operated {
            output,
            messages: if self.uri.is_some() { Vec::new() } else { own.counted(out) },
        })
    }

    async fn change(
        &mut self,
        operation @ (_, name): OperationName,
        input: &Parameters,
    ) -> Result<Vec<PushMessage>, RequestError> {
        let (session, id) = (self.session, input.id()?);
        let own = self
            .all
            .get_mut(&id)
            .filter(|it| !it.place.end.initialized())
            .ok_or_else(|| no_such_subscription(name))?;
        let mut out = own.outbox(session);
        match (name, own.terms.target.clone()) {
            ("delete-subscription", _) => {
                self.all.remove(&id);
                return Ok(Vec::new());
            }
            ("modify-subscription", _) => {
                let (input, now) = (own.terms.input.clone().merged(input), clock::event_time());
                let terms = Terms::parse(&session.service.server, input, &self.encodings, now)?;
                if let Some(uri) = &self.uri {
                    let fill =
                        |it: Parameters| it.merged(&terms.input).with("id", id).with("uri", uri);
                    out.messages.extend(terms.encoding.notice(
                        session.schema(),
                        now,
                        &format!("/{SUBSCRIPTIONS}:subscription-modified"),
                        fill,
                    ));
                }
                own.modify(operation, terms, &mut out).await?;
            }
            (_, Target::Data(selection, Trigger::OnChange { dampening_ms, excluded, .. })) => {
                let trigger = Trigger::OnChange { dampening_ms, excluded, syncs: true };
                if let Source::Data(data) = &mut own.source {
                    data.restart(operation, &selection, trigger, &mut out).await?;
                }
            }
            _ => return Err(no_such_subscription(name)),
        }
        Ok(own.counted(out))
    }

    /// Returns the first notifications for the GET of RESTCONF.
    #[cfg(feature = "http")]
    pub(crate) async fn activate(&mut self) -> Result<Vec<PushMessage>, RequestError> {
        let own = self
            .all
            .values_mut()
            .next()
            .filter(|it| !it.place.end.initialized())
            .ok_or_else(|| no_such_subscription(""))?;
        let mut out = own.outbox(self.session);
        if let Target::Data(
            selection,
            trigger @ (Trigger::Periodic { .. } | Trigger::OnChange { syncs: true, .. }),
        ) = &own.terms.target
        {
            own.source = Source::Data(
                DatastoreSubscription::start(ESTABLISH, selection, trigger.clone(), &mut out)
                    .await?
                    .into(),
            );
        }
        Ok(own.counted(out))
    }

    /// Waits until some subscriptions have something to take, and returns their ids. Nothing is lost if this is cancelled.
    pub(crate) async fn ready(&mut self) -> Vec<u32> {
        let mut all = Vec::with_capacity(self.all.len());
        for (id, it) in &mut self.all {
            all.push((*id, it.ready()));
        }
        ready_ones(all.into_iter()).await
    }

    /// Returns the next notifications of a subscription. It may have ended with them.
    pub(crate) async fn take(&mut self, id: u32) -> Vec<PushMessage> {
        let Some(own) = self.all.get_mut(&id) else { return Vec::new() };
        let mut out = own.outbox(self.session);
        let mut taken = own.take(&mut out).await;
        if !self.session.may_go_on(&own.permit).await {
            out = own.outbox(self.session);
            taken = Err("no-such-subscription");
        }

        let goes_on = taken.unwrap_or_else(|reason| {
            out.notice("subscription-terminated", reason);
            false
        });
        let messages = own.counted(out);
        if !goes_on {
            self.all.remove(&id);
        }
        messages
    }
}

impl<'a> Dynamic<'a> {
    fn outbox(&self, session: &'a ClientSession) -> Outbox<'a> {
        Outbox {
            session,
            id: self.place.id,
            encoding: self.terms.encoding,
            messages: Vec::new(),
            records: 0,
        }
    }

    fn counted(&self, out: Outbox<'_>) -> Vec<PushMessage> {
        self.place.list(|listed| {
            let Some(listed) = listed else { return };
            listed.sent += out.records;
            match &self.source {
                Source::Stream(it) => listed.excluded = it.excluded,
                Source::Data(it) => listed.is_suspended = it.is_suspended,
            }
        });
        out.messages
    }

    async fn modify(
        &mut self,
        operation: OperationName,
        terms: Terms,
        out: &mut Outbox<'_>,
    ) -> Result<(), RequestError> {
        match (&mut self.source, &self.terms.target, &terms.target) {
            (Source::Stream(events), _, Target::Stream(request)) => events.modify(request),
            (
                Source::Data(own),
                Target::Data(old, Trigger::OnChange { .. }),
                Target::Data(new, trigger @ Trigger::OnChange { .. }),
            ) if old.name == new.name => {
                own.trigger = trigger.clone();
            }
            (Source::Data(own), _, Target::Data(selection, trigger)) => {
                own.restart(operation, selection, trigger.clone(), out).await?
            }
            _ => {
                return Err(invalid_value(
                    "a subscription cannot change between a stream and a datastore",
                ));
            }
        }
        self.place.list(|listed| listed.iter_mut().for_each(|it| it.terms = terms.input.clone()));
        self.place.relies_on_announcements(terms.on_change());
        self.terms = terms;
        Ok(())
    }

    async fn ready(&mut self) {
        let source = async {
            match (&mut self.source, self.terms.stop) {
                (Source::Stream(it), _) => it.ready().await,
                (Source::Data(it), None) => it.ready().await,
                (Source::Data(it), Some(stop)) => {
                    let left = Duration::from_micros(stop.0.saturating_sub(clock::event_time().0));
                    tokio::time::timeout(left, it.ready()).await.unwrap_or_default();
                }
            }
        };
        tokio::select! {
            biased;
            () = source => {}
            _ = self.place.end.wait() => {}
            () = self.permit.withdrawn() => {}
        }
    }

    /// Returns false after the stop time. An error is the reason for an unexpected end.
    async fn take(&mut self, out: &mut Outbox<'_>) -> Result<bool, &'static str> {
        match (self.place.end.get(), &mut self.source) {
            (Some(PlaceEnd::Killed), _) => Err("no-such-subscription"),
            (Some(PlaceEnd::Unchanging), _) => Err("ietf-yang-push:unchanging-selection"),
            (Some(PlaceEnd::CutOff), Source::Stream(_)) => Err("stream-unavailable"),
            (Some(PlaceEnd::CutOff), Source::Data(_)) => Err("ietf-yang-push:datastore-not-subscribable"),
            (None, Source::Data(_)) if self.terms.stop.is_some_and(|it| it <= clock::event_time()) => Ok(false),
            (None, Source::Data(it)) => {
                it.take(out).await;
                Ok(true)
            }
            (None, Source::Stream(it)) => Box::pin(take_events(it, out)).await.map_err(|reason| {
                tracing::warn!(subscription = out.id, user = &*out.session.user, %reason, "ended a subscription");
                "stream-unavailable"
            }),
        }
    }
}

async fn take_events(
    events: &mut Subscription<'_>,
    out: &mut Outbox<'_>,
) -> Result<bool, SubscriptionFailed> {
    for notice in events.take().await? {
        let (time, path) = match notice {
            Notice::Event(event) => {
                let message = match out.encoding {
                    PushEncoding::Xml => events.encoded(event, "push-xml", |schema, it| {
                        PushEncoding::Xml.event(schema, it.time, it.tree.root.clone())
                    }),
                    PushEncoding::Json => events.encoded(event, "push-json", |schema, it| {
                        PushEncoding::Json.event(schema, it.time, it.tree.root.clone())
                    }),
                };
                out.record(PushMessage(Bytes::from_owner(message.await?).into()));
                continue;
            }
            Notice::Missing(time) => (time, "/quorate-notifications:events-missing"),
            Notice::ReplayComplete(time) => {
                (time, "/ietf-subscribed-notifications:replay-completed")
            }
            Notice::Complete(_) => return Ok(false),
        };
        out.messages.extend(
            out.encoding.notice(out.session.schema(), time, path, |it| it.with("id", out.id)),
        );
    }
    Ok(true)
}
