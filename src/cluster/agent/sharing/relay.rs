//! Passes the request of a client to another member, at most once, and brings the reply back (PROTOCOL E2).

use super::{RelayOrigin, ShareAnswer, ShareContext, denied, outcome_unknown};
use crate::agent::event::{Answer, ReplyTo};
use crate::limits::{RELAY_MS, RELAYS_MAX};
use crate::replication::message::shared::{RelayedReply, RelayedRequest, Serial, SharedMessage};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::RequestError;
use smol_str::SmolStr;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

/// The requests that this member has relayed, and those that it has got from others.
///
/// Invariant: `incoming_requests` is empty while there is a `waiting_receiver`.
#[derive(Debug, Default)]
pub(super) struct Relay {
    last_serial: Serial,
    open_requests: BTreeMap<Serial, OpenRelay>,
    /// The serial of the last request of each member. A request that does not exceed it is dropped.
    newest_serials: BTreeMap<Incarnation, Serial>,
    incoming_requests: VecDeque<(RelayOrigin, RelayedRequest)>,
    /// The receiver of the next request that arrives.
    waiting_receiver: Option<ReplyTo>,
}

#[derive(Debug)]
struct OpenRelay {
    reply: ReplyTo,
    to: Incarnation,
    name: SmolStr,
    is_read: bool,
    deadline: Timestamp,
}

impl Relay {
    /// Sends a request to the member with this name.
    pub(super) fn send_request(
        &mut self,
        ctx: &mut ShareContext<'_>,
        reply: ReplyTo,
        name: &str,
        request: RelayedRequest,
    ) {
        let to = match self.receiver(ctx, name) {
            Ok(to) => to,
            Err(error) => return ctx.refuse(reply, error),
        };
        let (serial, until) = (self.last_serial.advance(ctx.boot), ctx.now.plus_ms(RELAY_MS));
        let open =
            OpenRelay { reply, to, name: name.into(), is_read: request.is_read, deadline: until };
        self.open_requests.insert(serial, open);
        ctx.send(to, SharedMessage::Request(serial, request));
    }

    fn receiver(&self, ctx: &ShareContext<'_>, name: &str) -> Result<Incarnation, RequestError> {
        ctx.check_data()?;
        let Some(member) = ctx.state.member_named(name) else {
            let names: Vec<&str> = ctx.state.members.iter().map(|it| &*it.name).collect();
            return Err(RequestError::no_member(name, &names));
        };
        if !ctx.connected.contains(&member.incarnation) {
            let message = format!("this member has no connection to {name}");
            return Err(denied("quorate:member-unreachable", message));
        }
        if self.open_requests.len() >= RELAYS_MAX {
            let message = format!("{RELAYS_MAX} requests wait for other members: try again later");
            return Err(denied("quorate:queue-full", message));
        }
        Ok(member.incarnation)
    }

    pub(super) fn on_reply(
        &mut self,
        ctx: &mut ShareContext<'_>,
        from: Incarnation,
        serial: Serial,
        message: RelayedReply,
    ) {
        let Entry::Occupied(open) = self.open_requests.entry(serial) else { return };
        if open.get().to != from {
            return;
        }
        let OpenRelay { reply, name, .. } = open.remove();
        match message {
            RelayedReply::Message { bytes, is_error } => {
                ctx.answer(reply, Answer::Shared(ShareAnswer::Replied { bytes, is_error }));
            }
            RelayedReply::Busy => {
                let message =
                    format!("{name} has too many requests of other members: try again later");
                ctx.refuse(reply, denied("quorate:queue-full", message));
            }
        }
    }

    /// Handles a request of another member.
    pub(super) fn on_request(
        &mut self,
        ctx: &mut ShareContext<'_>,
        origin: RelayOrigin,
        it: RelayedRequest,
    ) {
        let RelayOrigin(from, serial) = origin;
        let newest = self.newest_serials.entry(from).or_default();
        if serial <= *newest && ctx.rules.hold(Rule::RelayedOnce) {
            return;
        }
        *newest = serial;
        if self.incoming_requests.len() >= RELAYS_MAX {
            return ctx.send(from, SharedMessage::Reply(serial, RelayedReply::Busy));
        }
        self.incoming_requests.push_back((origin, it));
        if let Some(waiting_receiver) = self.waiting_receiver.take() {
            self.take_next(ctx, waiting_receiver);
        }
    }

    /// Answers with the next request of another member, now or when it arrives.
    pub(super) fn take_next(&mut self, ctx: &mut ShareContext<'_>, reply: ReplyTo) {
        match self.incoming_requests.pop_front() {
            Some((origin, it)) => {
                ctx.answer(reply, Answer::Shared(ShareAnswer::Relayed(origin, Box::new(it))));
            }
            None => self.waiting_receiver = Some(reply),
        }
    }

    /// Fails the open requests to a member, because a request or its reply may have been lost.
    pub(super) fn on_link_changed(&mut self, ctx: &mut ShareContext<'_>, member: Incarnation) {
        self.fail_matching(ctx, "has lost its connection to this member", |it| it.to == member);
    }

    /// Fails the requests that have timed out, and forgets the members that were removed.
    pub(super) fn poll(&mut self, ctx: &mut ShareContext<'_>) {
        let (now, state) = (ctx.now, ctx.state);
        self.fail_matching(ctx, "has not answered in time", |it| it.deadline <= now);
        self.fail_matching(ctx, "was removed", |it| state.member(it.to).is_none());
        self.newest_serials.retain(|it, _| !ctx.was_removed(*it));
    }

    fn fail_matching(
        &mut self,
        ctx: &mut ShareContext<'_>,
        why: &str,
        is_match: impl Fn(&OpenRelay) -> bool,
    ) {
        let (ended, open) =
            std::mem::take(&mut self.open_requests).into_iter().partition(|(_, it)| is_match(it));
        self.open_requests = open;
        for OpenRelay { reply, name, is_read, .. } in ended.into_values() {
            let error = if is_read {
                denied("quorate:member-unreachable", format!("{name} {why}"))
            } else {
                outcome_unknown(format!("{name} {why}: the operation may have been executed"))
            };
            ctx.refuse(reply, error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Fixture;
    use super::{
        Incarnation, RELAY_MS, RELAYS_MAX, Relay, RelayOrigin, RelayedReply, RelayedRequest,
    };
    use super::{ReplyTo, Serial, SharedMessage};

    fn send_request(relay: &mut Relay, fixture: &mut Fixture, name: &str, is_read: bool) {
        let request = RelayedRequest { is_read, ..RelayedRequest::default() };
        relay.send_request(&mut fixture.ctx(), ReplyTo(1), name, request);
    }

    fn serial(number: usize) -> Serial {
        Serial { boot: 1, number: number.try_into().unwrap() }
    }

    #[test]
    fn a_request_that_is_refused_is_not_sent() {
        let (mut fixture, mut relay) = (Fixture::new(), Relay::default());
        (0..RELAYS_MAX).for_each(|_| send_request(&mut relay, &mut fixture, "n2", false));
        assert_eq!(fixture.sent().len(), RELAYS_MAX);
        fixture.connected.remove(&Incarnation(3));
        ["n2", "n3", "n4"]
            .into_iter()
            .for_each(|name| send_request(&mut relay, &mut fixture, name, false));
        fixture.state.members.clear();
        send_request(&mut relay, &mut fixture, "n2", false);
        assert_eq!(
            fixture.answers(),
            ["queue-full", "member-unreachable", "InvalidValue", "not-ready"]
        );
        assert_eq!(fixture.sent(), []);
    }

    #[test]
    fn an_operation_without_a_reply_has_an_unknown_outcome_and_is_not_repeated() {
        let (mut fixture, mut relay) = (Fixture::new(), Relay::default());
        for (name, is_read) in [("n2", false), ("n2", true), ("n3", false)] {
            send_request(&mut relay, &mut fixture, name, is_read);
        }
        assert_eq!(fixture.sent().len(), 3);
        relay.on_link_changed(&mut fixture.ctx(), Incarnation(2));
        assert_eq!(fixture.answers(), ["outcome-unknown", "member-unreachable"]);
        relay.on_reply(&mut fixture.ctx(), Incarnation(2), serial(3), RelayedReply::Busy);
        relay.poll(&mut fixture.ctx());
        assert!(fixture.answers().is_empty(), "only the member that was asked can reply");
        fixture.now = fixture.now.plus_ms(RELAY_MS);
        relay.poll(&mut fixture.ctx());
        assert_eq!(fixture.answers(), ["outcome-unknown"]);
        assert_eq!(fixture.sent(), []);
    }

    #[test]
    fn a_request_is_taken_once_and_only_so_many_wait() {
        let (mut fixture, mut relay) = (Fixture::new(), Relay::default());
        relay.take_next(&mut fixture.ctx(), ReplyTo(1));
        for number in [1, 1].into_iter().chain(1..=RELAYS_MAX + 2) {
            let origin = RelayOrigin(Incarnation(2), serial(number));
            relay.on_request(&mut fixture.ctx(), origin, RelayedRequest::default());
        }
        assert_eq!(fixture.answers(), ["shared"]);
        let busy = SharedMessage::Reply(serial(RELAYS_MAX + 2), RelayedReply::Busy);
        assert_eq!(fixture.sent(), [(2, busy)]);
    }
}
