//! A subscription to the events of this node (RFC 5277).

use crate::limits::EVENT_TIME_SLICE_MS;
use crate::runtime::clock;
use crate::runtime::computations::{FilterError, filter_failed};
use crate::service::ClientSession;
use crate::service::authorization::revocation::StreamPermit;
use crate::service::events::StreamBusy;
use crate::service::events::reader::{EventReader, EventsLost, ReplayStart, SharedRecord};
use crate::service::events::subscribers::{Listing, Subscriber};
use quorate_cluster::notification::delivery::{EventDelivery, VisibleEvent};
use quorate_cluster::notification::event::StreamEvent;
use quorate_cluster::notification::feed::is_shared_event;
use quorate_model::base::ids::SessionId;
use quorate_model::base::limits::{SHORT_FILTER_ELEMENTS, SHORT_MESSAGE_BYTES};
use quorate_model::base::steps::Steps;
use quorate_model::base::time::EventTime;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::notification::{
    MODULE, OPERATION, STREAM, Subscribe, bad_time, notification_at,
};
use quorate_model::request::events::streams::EventSelection;
use quorate_model::request::filter::event::EventFilter;
use quorate_model::state::view::count;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::xpath::EvaluationError;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// The longest sleep before `stopTime` is compared with the clock again. Somebody may have set the
/// clock.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Something that a subscriber is told. No filter or access rule applies to those with only a time.
pub(crate) enum Notice {
    Event(Arc<VisibleEvent>),
    /// A replay has a gap after this time.
    Missing(EventTime),
    ReplayComplete(EventTime),
    /// The stop time has come, or the user may no longer subscribe. The subscription must be
    /// dropped.
    Complete(EventTime),
}

/// The reason why a subscription cannot go on without missing events.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SubscriptionFailed {
    #[error("{0}")]
    Busy(StreamBusy),
    #[error("its next events were deleted before it read them")]
    EventsLost,
    /// The filter cannot be evaluated for an event.
    #[error("{0}")]
    Evaluation(EvaluationError),
    /// Filtering or encoding an event has exceeded a limit of the computations.
    #[error("{}", filter_failed(*.0).message)]
    Computation(FilterError),
}

/// The number of the first record of a subscription that access control has permitted.
#[derive(Clone, Copy)]
pub(crate) struct SubscriptionStart(u64);

/// A subscription. A session can have several.
pub(crate) struct Subscription<'a> {
    session: &'a ClientSession,
    permit: StreamPermit,
    reader: EventReader,
    stream: String,
    /// The session of the GET, for a dynamic subscription of RESTCONF.
    receiver: Option<SessionId>,
    /// `None` for the subscription of an application, and until the filter is known.
    listing: Option<Listing>,
    /// An event for only this session, which waits for the records before it.
    direct: Option<Arc<SharedRecord>>,
    events: EventSelection,
    filter: Option<Arc<EventFilter>>,
    start: EventTime,
    /// In the records with lower numbers, only the events after `start` are sent.
    compared_until: u64,
    /// The time from which another replay would continue at the position of the reader. The
    /// notifications about the subscription have this time, because managers resume with the last
    /// time that they got.
    reached: EventTime,
    /// True if `events-missing` must be sent next.
    has_gap: bool,
    stop: Option<EventTime>,
    /// The number of the record before which `replayComplete` is sent, until it is.
    replay_end: Option<u64>,
    /// The same for `notificationComplete`, when `stop` has come.
    end: Option<u64>,
    /// The number of events that the filter or the access rules have held back.
    pub(in crate::service) excluded: u64,
    /// True if another member sends the events that all members have.
    pub(in crate::service) omits_shared: bool,
}

impl From<StreamBusy> for RequestError {
    fn from(busy: StreamBusy) -> Self {
        Self::new(ErrorType::Application, ErrorTag::ResourceDenied, busy.to_string())
    }
}

impl ClientSession {
    /// Begins a subscription.
    ///
    /// # Errors
    /// Access is denied, the start is in the future, or the event log is busy.
    pub(crate) async fn subscribe(
        &self,
        request: Subscribe,
    ) -> Result<Subscription<'_>, RequestError> {
        let record = self.record(OPERATION);
        let result = self.subscribe_by((MODULE, OPERATION), request).await;
        record.finish(&result);

        let mut subscription = result?;
        subscription.announce();
        Ok(subscription)
    }

    /// Begins a subscription for the operation with this module and name.
    pub(in crate::service) async fn subscribe_by(
        &self,
        (module, operation): (&'static str, &'static str),
        request: Subscribe,
    ) -> Result<Subscription<'_>, RequestError> {
        let Subscribe { stream, filter, start, stop } = request;
        let service = &self.service;
        let stream = stream.as_deref().unwrap_or(STREAM);
        let events = service.server.streams().events(self.schema(), stream)?;

        // Another member may have told the client more than this one has applied. Without a leader,
        // the subscription still begins, because its alarms are needed most then.
        let is_current = start.is_some()
            && service.agent.view().cluster.leader.is_some()
            && service.agent.linearizable_view(service.limits.reads.wait).await.is_ok();
        self.authorize(&service.agent.view(), module, operation).await?;

        let next = service.events.caught_up().await?;
        let filtered_kinds = filter.as_ref().and_then(|filter| filter.tops(self.schema()));
        let kinds = filtered_kinds.or_else(|| events.tops(self.schema()));
        let mut reader = EventReader::new(&service.events, kinds, next);

        let mut compared_until = 0;
        let mut has_gap = false;
        if let Some(start) = start {
            let now = clock::event_time();
            if start > now.max(reader.latest()) {
                let now = now.date_and_time();
                let name = if module == MODULE { "startTime" } else { "replay-start-time" };
                return Err(bad_time(name, format!("{name} is later than {now}")));
            }

            let found = reader.go_back(start).await;
            has_gap = found == ReplayStart::Aged;
            compared_until = match found {
                ReplayStart::At(number) => number + 1,
                ReplayStart::Between | ReplayStart::Aged if is_current => next,
                // This member may still apply changes that the client has.
                ReplayStart::Between | ReplayStart::Aged => u64::MAX,
            };
        }

        let permit = self.stream_permit((module, operation));
        Ok(Subscription {
            stream: stream.to_owned(),
            filter: filter.map(Arc::new),
            start: start.unwrap_or_default(),
            compared_until,
            reached: start.unwrap_or_default(),
            has_gap,
            stop,
            replay_end: start.is_some().then_some(next),
            ..Subscription::new(self, permit, reader, events)
        })
    }

    /// Returns the position after all events so far, for `subscribe_at`.
    ///
    /// # Errors
    /// Access is denied, or the event log is busy.
    pub(crate) async fn subscription_start(&self) -> Result<SubscriptionStart, RequestError> {
        self.authorize(&self.service.agent.view(), MODULE, OPERATION).await?;
        Ok(SubscriptionStart(self.service.events.caught_up().await?))
    }

    /// Begins a subscription without filter, replay and end.
    pub(crate) fn subscribe_at(
        &self,
        start: SubscriptionStart,
        events: EventSelection,
    ) -> Subscription<'_> {
        let permit = self.stream_permit((MODULE, OPERATION));
        let reader = EventReader::new(&self.service.events, events.tops(self.schema()), start.0);
        Subscription::new(self, permit, reader, events)
    }
}

impl<'a> Subscription<'a> {
    fn new(
        session: &'a ClientSession,
        permit: StreamPermit,
        reader: EventReader,
        events: EventSelection,
    ) -> Self {
        Self {
            session,
            permit,
            reader,
            events,
            stream: String::new(),
            receiver: None,
            listing: None,
            direct: None,
            filter: None,
            start: EventTime::default(),
            compared_until: 0,
            reached: EventTime::default(),
            has_gap: false,
            excluded: 0,
            omits_shared: false,
            stop: None,
            replay_end: None,
            end: None,
        }
    }

    /// Sets the filter and the end. The subscription must have begun without a filter.
    pub(in crate::service) fn modify(&mut self, request: &Subscribe) {
        self.filter = request.filter.clone().map(Arc::new);
        self.stop = request.stop;
        self.end = None;
        self.announce();
    }

    /// Names the session that gets the events, if it is not the one that has subscribed.
    #[cfg(feature = "http")]
    pub(in crate::service) fn set_receiver(&mut self, receiver: &ClientSession) {
        self.receiver = receiver.id();
        self.announce();
    }

    /// Lets applications know of the subscription, once a session gets its events.
    fn announce(&mut self) {
        let Some(session) = self.receiver.or(self.session.id()) else { return };
        let subscriber = Subscriber {
            session,
            client: self.session.client.clone(),
            stream: self.stream.clone(),
            events: self.events.clone(),
            tops: self.filter.as_ref().and_then(|filter| filter.tops(self.session.schema())),
        };
        match &self.listing {
            Some(listing) => listing.update(subscriber),
            None => self.listing = Some(self.session.service.subscribers.add(subscriber)),
        }
    }

    /// Returns the time at which the event log begins, if a replay asks for more. It then reports
    /// no gap there.
    pub(in crate::service) fn revised_start(&mut self) -> Option<EventTime> {
        let log = self.session.service.events.replay_log();
        let earliest = log.aged.unwrap_or(log.created);
        if self.replay_end.is_none() || self.start >= earliest {
            return None;
        }

        self.has_gap = false;
        Some(earliest)
    }

    /// Waits until there is something to send. Nothing is lost if this is cancelled.
    pub(crate) async fn ready(&mut self) {
        let permit = self.permit.clone();
        tokio::select! {
            biased;
            () = self.wait_for_notices() => {}
            () = permit.withdrawn() => {}
        }
    }

    async fn wait_for_notices(&mut self) {
        while self.replay_end.is_none() && self.end.is_none() && self.direct.is_none() {
            let Some(stop) = self.stop else { return self.wait_for_event().await };
            let left = Duration::from_micros(stop.0.saturating_sub(clock::event_time().0));
            if left.is_zero() {
                return;
            }

            let wait = left.min(CLOCK_CHECK_INTERVAL);
            if tokio::time::timeout(wait, self.wait_for_event()).await.is_ok() {
                return;
            }
        }
    }

    async fn wait_for_event(&mut self) {
        let inbox = async { self.listing.as_mut()?.inbox.recv().await };
        tokio::select! {
            biased;
            Some(event) = inbox => self.direct = Some(event),
            () = self.reader.ready() => {}
        }
    }

    /// Returns whether an event is in the time span and in the stream of this subscription.
    fn covers(&self, record: &SharedRecord, event: &StreamEvent) -> bool {
        let is_too_early = record.number < self.compared_until && event.time <= self.start;
        let is_too_late = self.stop.is_some_and(|stop| event.time > stop);
        if is_too_early || is_too_late || self.omits_shared && is_shared_event(event.time) {
            return false;
        }
        if self.events.is_everything() {
            return true;
        }

        let schema = self.session.schema();
        match notification_at(schema, &event.path) {
            Some((instance, node)) => self.events.has(schema, &instance, node),
            None => false,
        }
    }

    /// Returns the next few notices, after `ready`. They are lost if this is cancelled.
    pub(crate) async fn take(&mut self) -> Result<Vec<Notice>, SubscriptionFailed> {
        if self.stop.is_some_and(|stop| stop <= clock::event_time()) && self.end.is_none() {
            let end = self.session.service.events.caught_up().await;
            self.end = Some(end.map_err(SubscriptionFailed::Busy)?);
        }

        // The last notice has the time from which a replay would miss nothing.
        let reached = self.reached;
        let mut notices = self.next_events().await?;
        if self.session.keep_up().await.is_err() || !self.session.may_go_on(&self.permit).await {
            let time = if reached == EventTime::default() { clock::event_time() } else { reached };
            return Ok(vec![Notice::Complete(time)]);
        }

        let next = self.reader.next();
        if self.replay_end.take_if(|end| *end <= next).is_some() {
            notices.push(Notice::ReplayComplete(self.reached));
        }

        let is_over = self.replay_end.is_none() && self.end.is_some_and(|end| end <= next);
        if is_over && let Some(stop) = self.stop {
            notices.push(Notice::Complete(stop));
        }
        Ok(notices)
    }

    /// Returns the message for an event. It is made once for all subscribers with the same
    /// `format`, and on another thread if it is long.
    pub(crate) async fn encoded(
        &self,
        event: Arc<VisibleEvent>,
        format: &'static str,
        encode: fn(&Arc<Schema>, &VisibleEvent) -> Vec<u8>,
    ) -> Result<Arc<[u8]>, SubscriptionFailed> {
        let ClientSession { service, user, .. } = self.session;
        let is_short = event.is_short;
        let schema = Arc::clone(&service.server.schema);
        let encode = move |_: &Steps<'_>| Ok(event.encoded(format, || encode(&schema, &event)));

        let message = service.computations.filter(user, is_short, encode).await;
        message.map_err(SubscriptionFailed::Computation)
    }

    async fn next_events(&mut self) -> Result<Vec<Notice>, SubscriptionFailed> {
        let mut expected = self.reader.next();
        let direct_position = self.direct.as_ref().map(|direct| direct.number.max(expected));
        let end = self
            .replay_end
            .or(self.end)
            .into_iter()
            .chain(direct_position)
            .min()
            .unwrap_or(u64::MAX);
        let records =
            self.reader.take(end).await.map_err(|EventsLost| SubscriptionFailed::EventsLost)?;
        let rights = self.session.current_rights().await;

        let mut notices = Vec::new();
        let mut records = records.into_iter();
        let elapsed = clock::stopwatch();
        for record in records.by_ref() {
            self.report_gap(expected..record.number, &mut notices);
            expected = record.number + 1;

            self.add_events(&record, rights.as_ref(), &mut notices).await?;

            // The session must also get time for its requests.
            if elapsed() >= Duration::from_millis(EVENT_TIME_SLICE_MS) {
                break;
            }
        }

        self.reader.give_back(records.collect());
        let next = self.reader.next();
        self.report_gap(expected..next, &mut notices);

        if let Some(direct) =
            self.direct.take_if(|it| it.number <= next && self.replay_end.is_none())
        {
            self.add_events(&direct, rights.as_ref(), &mut notices).await?;
        }
        Ok(notices)
    }

    /// Adds the events of a record that pass the stream, the access rules and the filter.
    async fn add_events(
        &mut self,
        record: &Arc<SharedRecord>,
        rights: Option<&Arc<Rights>>,
        notices: &mut Vec<Notice>,
    ) -> Result<(), SubscriptionFailed> {
        for (index, shared) in record.events.iter().enumerate() {
            if !self.covers(record, &shared.event) {
                continue;
            }

            self.reached = shared.event.time;
            let filter = self.filter.clone();
            match self.delivery(rights.cloned(), filter, Arc::clone(record), index).await? {
                EventDelivery::Send(event) => notices.push(Notice::Event(event)),
                EventDelivery::Denied => {
                    self.excluded += 1;
                    count(&self.session.service.server.statistics.denied_notifications);
                }
                EventDelivery::Skip => self.excluded += 1,
            }
        }
        Ok(())
    }

    /// Sends `events-missing` if the replay begins with a gap, or if any records are `missing`.
    fn report_gap(&mut self, missing: Range<u64>, notices: &mut Vec<Notice>) {
        if !missing.is_empty() {
            let session = self.session.id().map(|id| id.0);
            let count = missing.end - missing.start;
            tracing::warn!(
                session,
                count,
                "a replay skips events that are damaged or were not stored"
            );
        }

        if std::mem::take(&mut self.has_gap) || !missing.is_empty() {
            notices.push(Notice::Missing(self.reached));
        }
    }

    /// Decides about the event at a position of a record. Its filter has the limits of a read.
    async fn delivery(
        &mut self,
        rights: Option<Arc<Rights>>,
        filter: Option<Arc<EventFilter>>,
        record: Arc<SharedRecord>,
        index: usize,
    ) -> Result<EventDelivery, SubscriptionFailed> {
        let has_short_events =
            record.events.iter().all(|shared| shared.event.content.len() <= SHORT_MESSAGE_BYTES);
        let is_short = match filter.as_deref() {
            Some(EventFilter::Subtree(subtree)) => {
                has_short_events && subtree.count() <= SHORT_FILTER_ELEMENTS
            }
            _ => has_short_events,
        };

        let schema = Arc::clone(&self.session.service.server.schema);
        let decide = move |steps: &Steps<'_>| {
            let Some(shared) = record.events.get(index) else { return Ok(Ok(EventDelivery::Skip)) };
            match shared.deliver(&schema, rights.as_deref(), filter.as_deref(), steps) {
                Err(EvaluationError::Stopped(stopped)) => Err(stopped),
                decided => Ok(decided),
            }
        };

        match self.session.service.computations.filter(&self.session.user, is_short, decide).await {
            Ok(decided) => decided.map_err(SubscriptionFailed::Evaluation),
            Err(error) => Err(SubscriptionFailed::Computation(error)),
        }
    }
}
