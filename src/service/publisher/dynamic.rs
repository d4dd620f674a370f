//! The dynamic subscriptions of one session, and their operations (RFC 8639, 2.4).

use super::outbox::{MODIFIED, Outbox, StateChange};
use super::ready_ones;
use super::served::{Progress, ServedSubscription, Source};
use crate::runtime::clock;
use crate::service::ClientSession;
use quorate_model::request::call::Call;
use quorate_model::request::error::RequestError;
use quorate_model::state::server::Server;
use quorate_model::state::view::View;
use quorate_protocols::limits::SESSION_SUBSCRIPTIONS_MAX;
use quorate_protocols::push::messages::{PushEncoding, PushMessage};
use quorate_protocols::push::operation::SubscriptionOperation::{
    self, Delete, Establish, Kill, Modify, Resync,
};
use quorate_protocols::push::options::SubscriptionOptions;
use quorate_protocols::push::parameters::Parameters;
use quorate_protocols::push::refusal::{Reason, for_operation, no_such_subscription, refusal};
use quorate_protocols::push::state::ListedSubscription;
use std::collections::BTreeMap;
use std::time::Duration;

/// The subscriptions of a session. They end when this is dropped.
pub(crate) struct DynamicSubscriptions<'a> {
    session: &'a ClientSession,
    /// The encodings of the transport. The first one is the default.
    encodings: Vec<PushEncoding>,
    /// The URI at which the client gets the notifications, if the transport is RESTCONF.
    uri: Option<String>,
    by_id: BTreeMap<u32, Box<ServedSubscription<'a>>>,
}

/// The result of an operation.
pub(crate) struct Operated {
    pub(crate) output: Parameters,
    /// The notifications that must follow the reply.
    pub(crate) messages: Vec<PushMessage>,
}

/// Returns the operation of a call, if `DynamicSubscriptions` carries it out.
pub(crate) fn own_operation(server: &Server, call: &Call) -> Option<SubscriptionOperation> {
    // A kill reaches the subscriptions of all sessions, so it belongs to the publisher.
    SubscriptionOperation::from_call(server, call).filter(|operation| *operation != Kill)
}

impl<'a> DynamicSubscriptions<'a> {
    /// Returns an empty set of subscriptions.
    pub(crate) fn new(
        session: &'a ClientSession,
        encodings: Vec<PushEncoding>,
        uri: Option<String>,
    ) -> Self {
        Self { session, encodings, uri, by_id: BTreeMap::new() }
    }

    /// Returns the lowest id, if there are any subscriptions.
    pub(crate) fn first(&self) -> Option<u32> {
        self.by_id.keys().next().copied()
    }

    /// Carries out an operation from `own_operation`. An error changes no subscription.
    pub(crate) async fn operate(
        &mut self,
        operation: SubscriptionOperation,
        call: &Call,
    ) -> Result<Operated, RequestError> {
        let session = self.session;
        let name = operation.name();
        session.authorize(&session.service.agent.view(), operation.module(), name).await?;

        let record = session.record(name);
        let result = self.execute(operation, call).await;
        let result = result.map_err(|error| for_operation(operation, error));
        record.finish(&result);
        result
    }

    async fn execute(
        &mut self,
        operation: SubscriptionOperation,
        call: &Call,
    ) -> Result<Operated, RequestError> {
        let input = Parameters::from_call(self.session.schema(), call)?;
        let output = Parameters::empty(self.session.schema(), call.operation);
        if operation == Establish {
            return Box::pin(self.establish(input, output)).await;
        }

        let messages = Box::pin(self.change(operation, &input)).await?;
        Ok(Operated { output, messages })
    }

    async fn establish(
        &mut self,
        input: Parameters,
        mut output: Parameters,
    ) -> Result<Operated, RequestError> {
        if self.by_id.len() >= SESSION_SUBSCRIPTIONS_MAX {
            let message =
                format!("a session has at most {SESSION_SUBSCRIPTIONS_MAX} subscriptions");
            return Err(refusal(Reason::InsufficientResources, message));
        }

        let session = self.session;
        let options = parse_options(session, input, &self.encodings)?;
        let slot = session.subscription_slot()?;
        let id = slot.id;

        let mut out = Outbox::new(session, id, options.encoding);
        let listed = ListedSubscription::new(id, options.input.clone(), receiver_name(session));
        let mut subscription = Box::new(ServedSubscription::start(slot, options, &mut out).await?);
        if let Source::Stream(events) = &mut subscription.source
            && let Some(time) = events.revised_start()
        {
            output = output.with("replay-start-time-revision", time.date_and_time());
        }
        output = output.with("id", id);
        if let Some(uri) = &self.uri {
            output = output.with("uri", uri);
        }

        subscription.slot.list(listed);

        // RESTCONF sends nothing before its GET.
        let messages = if self.uri.is_some() { Vec::new() } else { count_sent(&subscription, out) };
        self.by_id.insert(id, subscription);
        Ok(Operated { output, messages })
    }

    /// Carries out an operation on an existing subscription.
    async fn change(
        &mut self,
        operation: SubscriptionOperation,
        input: &Parameters,
    ) -> Result<Vec<PushMessage>, RequestError> {
        let session = self.session;
        let id = input.id()?;
        let subscription = match self.by_id.get_mut(&id) {
            Some(subscription) if !subscription.has_ended() => subscription,
            _ => return Err(no_such_subscription(Some(operation))),
        };

        let mut out = subscription.outbox();
        match operation {
            Delete => {
                self.by_id.remove(&id);
                return Ok(Vec::new());
            }
            Modify => {
                // Parameters that the request leaves out keep their values.
                let input = subscription.options.input.clone().merged(input);
                let options = parse_options(session, input, &self.encodings)?;

                // With RESTCONF, the reply is not part of the stream of notifications. So the
                // stream needs a mark at which the new options begin (RFC 8650).
                if let Some(uri) = &self.uri {
                    out.add_options(MODIFIED, &options.input.clone().with("uri", uri));
                }
                subscription.modify(options, &mut out).await?;
            }
            Resync => subscription.resync(&mut out).await?,
            Establish | Kill => unreachable!("{operation:?} is carried out elsewhere"),
        }
        Ok(count_sent(subscription, out))
    }

    /// Returns the first notifications for the GET of RESTCONF.
    #[cfg(feature = "http")]
    pub(crate) async fn activate(
        &mut self,
        receiver: &ClientSession,
    ) -> Result<Vec<PushMessage>, RequestError> {
        use quorate_protocols::push::options::{Target, Trigger};

        let subscription = match self.by_id.values_mut().next() {
            Some(subscription) if !subscription.has_ended() => subscription,
            _ => return Err(no_such_subscription(None)),
        };

        if let Source::Stream(events) = &mut subscription.source {
            events.set_receiver(receiver);
        }

        // A subscription that begins with a `push-update` starts again, with the present data.
        let mut out = subscription.outbox();
        if let Target::Data { trigger, .. } = &subscription.options.target
            && !matches!(trigger, Trigger::OnChange { sync_on_start: false, .. })
        {
            subscription.source = Source::start(&subscription.options.target, &mut out).await?;
        }
        Ok(count_sent(subscription, out))
    }

    /// Waits until some subscriptions have something to take, and returns their ids. Nothing is
    /// lost if this is cancelled.
    pub(crate) async fn ready(&mut self) -> Vec<u32> {
        let mut waits = Vec::with_capacity(self.by_id.len());
        for (id, subscription) in &mut self.by_id {
            waits.push((*id, ready(self.session, subscription)));
        }
        ready_ones(waits.into_iter()).await
    }

    /// Returns the next notifications of a subscription. It may have ended with them.
    pub(crate) async fn take(&mut self, id: u32) -> Vec<PushMessage> {
        let Some(subscription) = self.by_id.get_mut(&id) else { return Vec::new() };
        let running = self.session.service.agent.view().running.clone();
        let (mut out, progress) = match subscription.options.is_outdated_by(&running.root) {
            true => Box::pin(follow_filter(self.session, subscription, self.uri.as_deref())).await,
            false => subscription.take().await,
        };

        // The receiver expects the end at its stop time, and gets no notification of it.
        if let Progress::Terminated(reason) = progress {
            out.add_state_change(StateChange::Terminated(reason));
        }

        let messages = count_sent(subscription, out);
        if progress != Progress::Continues {
            self.by_id.remove(&id);
        }
        messages
    }
}

fn parse_options(
    session: &ClientSession,
    input: Parameters,
    encodings: &[PushEncoding],
) -> Result<SubscriptionOptions, RequestError> {
    let view = session.service.agent.view();
    SubscriptionOptions::parse(
        &session.service.server,
        &view.running.root,
        input,
        encodings,
        clock::event_time(),
    )
}

/// Goes on with the new content of a named filter, if it still has a usable one (RFC 8639, 2.7.2).
async fn follow_filter<'a>(
    session: &ClientSession,
    subscription: &mut ServedSubscription<'a>,
    uri: Option<&str>,
) -> (Outbox<'a>, Progress) {
    let SubscriptionOptions { input, encoding, .. } = &subscription.options;
    if let Ok(options) = parse_options(session, input.clone(), &[*encoding]) {
        // The user may not be allowed to read the content, so the notification has only the name.
        let mut announced = options.input.clone();
        if let Some(uri) = uri {
            announced = announced.with("uri", uri);
        }

        let mut out = subscription.outbox();
        out.add_options(MODIFIED, &announced);
        if subscription.modify(options, &mut out).await.is_ok() {
            return (out, Progress::Continues);
        }
    }
    (subscription.outbox(), Progress::Terminated(Reason::FilterUnavailable))
}

/// Waits until a subscription has something to take, or its named filter has changed.
async fn ready(session: &ClientSession, subscription: &mut ServedSubscription<'_>) {
    if !subscription.options.has_named_filter() {
        return subscription.ready().await;
    }

    let options = subscription.options.clone();
    let is_outdated = |view: &View| options.is_outdated_by(&view.running.root).then_some(());
    tokio::select! {
        () = subscription.ready() => {}
        Some(()) = session.service.agent.wait_for_view(Duration::MAX, is_outdated) => {}
    }
}

/// Brings the entry in `/subscriptions` up to date, and returns the messages to send.
fn count_sent(subscription: &ServedSubscription<'_>, out: Outbox<'_>) -> Vec<PushMessage> {
    subscription.slot.update_listing(|listed| {
        listed.sent += out.records;
        match &subscription.source {
            Source::Stream(events) => listed.excluded = events.excluded,
            Source::Data(data) => listed.is_suspended = data.is_suspended,
        }
    });
    out.messages
}

/// Returns the name of the receiver in `/subscriptions`.
fn receiver_name(session: &ClientSession) -> String {
    match session.id() {
        Some(id) => format!("{} in session {}", session.user, id.0),
        None => format!("{} over RESTCONF", session.user),
    }
}
