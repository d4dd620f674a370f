//! Collects the notifications of one subscription, until they are sent.

use crate::runtime::clock;
use crate::service::ClientSession;
use quorate_model::base::time::EventTime;
use quorate_model::yang::schema::SUBSCRIPTIONS;
use quorate_protocols::push::messages::{PushEncoding, PushMessage};
use quorate_protocols::push::parameters::Parameters;
use quorate_protocols::push::refusal::Reason;

pub(super) const STARTED: &str = "subscription-started";
pub(super) const MODIFIED: &str = "subscription-modified";

/// The next notifications of one subscription.
pub(super) struct Outbox<'a> {
    pub(super) session: &'a ClientSession,
    pub(super) id: u32,
    pub(super) encoding: PushEncoding,
    pub(super) messages: Vec<PushMessage>,
    /// The number of messages that are not about the subscription itself.
    pub(super) records: u64,
}

/// A change of the state of a subscription (RFC 8639, 2.7).
#[derive(Clone, Copy)]
pub(super) enum StateChange {
    Suspended(Reason),
    Resumed,
    Terminated(Reason),
    Completed,
}

impl<'a> Outbox<'a> {
    pub(super) fn new(session: &'a ClientSession, id: u32, encoding: PushEncoding) -> Self {
        Self { session, id, encoding, messages: Vec::new(), records: 0 }
    }

    /// Adds an event or an update. These count in `sent-event-records`.
    pub(super) fn add_record(&mut self, message: PushMessage) {
        self.messages.push(message);
        self.records += 1;
    }

    /// Adds the notification at `path`, with the id of the subscription.
    pub(super) fn add_notice(&mut self, time: EventTime, path: &str) {
        let fill = |notice: Parameters| notice.with("id", self.id);
        let message = self.encoding.notice(self.session.schema(), time, path, fill);
        self.messages.extend(message);
    }

    /// Adds `subscription-started` or `subscription-modified`, with the options that it announces.
    pub(super) fn add_options(&mut self, name: &str, options: &Parameters) {
        self.add_options_with(name, options, |notice| notice);
    }

    /// Adds a notification with the options, and with the nodes that only the notification has.
    pub(super) fn add_options_with(
        &mut self,
        name: &str,
        options: &Parameters,
        more: impl FnOnce(Parameters) -> Parameters,
    ) {
        let path = format!("/{SUBSCRIPTIONS}:{name}");
        let fill = |notice: Parameters| more(notice.merged(options).with("id", self.id));
        let message = self.encoding.notice(self.session.schema(), clock::event_time(), &path, fill);
        self.messages.extend(message);
    }

    pub(super) fn add_state_change(&mut self, change: StateChange) {
        let (name, reason) = match change {
            StateChange::Suspended(reason) => {
                ("subscription-suspended", Some(reason.known_to(self.session.schema())))
            }
            StateChange::Resumed => ("subscription-resumed", None),
            StateChange::Completed => ("subscription-completed", None),
            StateChange::Terminated(reason) => ("subscription-terminated", Some(reason)),
        };
        let fill = |notice: Parameters| match reason {
            Some(reason) => notice.with("id", self.id).with("reason", reason.identity()),
            None => notice.with("id", self.id),
        };

        let path = format!("/{SUBSCRIPTIONS}:{name}");
        let message = self.encoding.notice(self.session.schema(), clock::event_time(), &path, fill);
        self.messages.extend(message);
    }

    /// Adds the notifications of `later` after its own.
    pub(super) fn append(&mut self, later: Outbox<'_>) {
        self.messages.extend(later.messages);
        self.records += later.records;
    }
}
