//! Everything that members share outside the log: health reports, relayed requests, and the
//! replicated state of applications.
//!
//! The agent only carries these between the sessions of this node and the other members. None of it is
//! durable, and none of it has an influence on the replicated state.

mod application_reports;
mod commit_waits;
mod confirmations;
mod copies;
mod health_reports;
mod recipients;
mod relay;
#[cfg(test)]
mod testing;

pub(in crate::agent) use self::application_reports::ApplicationReports;
pub(in crate::agent) use self::health_reports::KnownReports;

pub(crate) use self::copies::KeptCopy;

use crate::agent::Agent;
use crate::agent::effects::{Effects, ToPeer};
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::sharing::commit_waits::CommitWaitTracker;
use crate::agent::sharing::copies::CopyStore;
use crate::agent::sharing::health_reports::HealthReports;
use crate::agent::sharing::relay::Relay;
use crate::agent::tracking::memory_capacity::smallest_state_capacity;
use crate::limits::SHARING_POLL_MS;
use crate::raft::ConfState;
use crate::replication::message::PeerMessage;
use crate::replication::message::shared::{
    CopyName, RelayedReply, RelayedRequest, Serial, SharedMessage,
};
use crate::replication::state::State;
use crate::rules::Rules;
use quorate_model::base::cluster::member_report::{CommitWait, ReportedAlarm};
use quorate_model::base::cluster::unapplied::ApplicationReport;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::view::state_copies::{StateCopies, StateCopy};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The mechanisms with which members share things outside the log.
#[derive(Debug, Default)]
pub(in crate::agent) struct Sharing {
    next_poll_at: Timestamp,
    resent_at: Timestamp,
    waits: CommitWaitTracker,
    reports: HealthReports,
    relay: Relay,
    copies: CopyStore,
}

/// A request of this node to its agent.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ShareRequest {
    /// These are the alarms of this member now. The answer is `Ok`.
    Report(Vec<ReportedAlarm>),
    /// The member with this name is to carry out a request. The answer is `Replied` or `Errors`.
    Relay(SmolStr, RelayedRequest),
    /// The answer is `Relayed`, as soon as another member has a request for this one.
    NextRequest,
    /// The reply to a request from `Relayed`. The answer is `Ok`.
    Reply(RelayOrigin, RelayedReply),
    /// Replaces the replicated state of the application with this name. The answer is `Pushed` or `Errors`.
    Push(SmolStr, #[serde(with = "serde_bytes")] Vec<u8>),
    /// The answer is `Ok` when a majority holds the version from `Pushed`, or else `Errors`.
    Confirm(SmolStr, Serial),
    /// An application wants to adopt its state of a dead member. The answer is `Orphan` or `Errors`.
    FindOrphan { member: SmolStr, application: SmolStr },
    /// A majority holds the data from `Orphan` as state of this member, so that version ends. The answer is
    /// `Ok` when a majority knows that, or else `Errors`.
    Adopted(CopyName, Serial),
    /// These are the applications of this member now. The answer is `Ok`.
    Applications(Vec<ApplicationReport>),
    /// An operator has retried an application, so each voter may be tried as the leader again. The answer is `Ok`.
    Retried,
}

/// An answer to a `ShareRequest`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareAnswer {
    Replied { bytes: Vec<u8>, is_error: bool },
    Relayed(RelayOrigin, Box<RelayedRequest>),
    Pushed(Serial),
    Orphan(CopyName, Serial, Arc<Vec<u8>>),
}

/// The member that has relayed a request, and the serial of the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayOrigin(Incarnation, Serial);

/// An event for `Sharing`.
pub(in crate::agent) enum ShareEvent {
    Request(ReplyTo, ShareRequest),
    Message(Incarnation, SharedMessage),
    /// A connection has begun or ended, so messages may have been lost.
    LinkChanged(Incarnation),
    Tick,
}

/// The parts of the agent that the mechanisms use during one event.
struct ShareContext<'a> {
    now: Timestamp,
    own_id: Incarnation,
    boot: u64,
    is_standalone: bool,
    /// The least memory that a member has for the encoded state.
    capacity: usize,
    /// True if it is time to resend what a member may have missed.
    should_resend: bool,
    conf: &'a ConfState,
    state: &'a State,
    connected: &'a BTreeSet<Incarnation>,
    rules: Rules,
    effects: &'a mut Effects,
    view_is_stale: &'a mut bool,
}

impl ShareContext<'_> {
    /// Returns false while a node that has joined waits for its first snapshot.
    fn has_data(&self) -> bool {
        !self.state.members.is_empty()
    }

    /// Returns whether the applied log says that another member is gone. It may not know a new one yet.
    fn was_removed(&self, member: Incarnation) -> bool {
        member != self.own_id
            && member.0 < self.state.next_incarnation
            && self.state.member(member).is_none()
    }

    fn send(&mut self, to: Incarnation, message: SharedMessage) {
        self.effects.sends.push(ToPeer { to, message: PeerMessage::Shared(Box::new(message)) });
    }

    fn answer(&mut self, reply: ReplyTo, answer: Answer) {
        self.effects.answers.push((reply, answer));
    }

    fn refuse(&mut self, reply: ReplyTo, error: RequestError) {
        self.answer(reply, Answer::Errors(vec![error]));
    }

    fn check_data(&self) -> Result<(), RequestError> {
        let why = "this node has not got the data of its cluster yet";
        if self.has_data() { Ok(()) } else { Err(denied("quorate:not-ready", why.to_owned())) }
    }
}

fn denied(app_tag: &str, message: String) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, message).tagged(app_tag)
}

fn outcome_unknown(message: String) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
        .tagged("quorate:outcome-unknown")
}

impl Sharing {
    /// Returns the mechanisms with the copies of the agent before a switch to new models.
    pub(in crate::agent) fn with_copies(kept: Vec<KeptCopy>) -> Self {
        Self { copies: CopyStore::from_kept(kept), ..Self::default() }
    }

    /// Returns the copies for the agent after a switch.
    pub(in crate::agent) fn kept_copies(&self, now: Timestamp) -> Vec<KeptCopy> {
        self.copies.to_kept_copies(now)
    }

    /// Returns the health reports of the members, for readers.
    pub(in crate::agent) fn reports(&self) -> KnownReports {
        self.reports.known_reports()
    }

    /// Returns the replicated state of applications, for readers.
    pub(in crate::agent) fn copies(&self) -> Arc<StateCopies> {
        self.copies.published()
    }

    fn handle_request(
        &mut self,
        ctx: &mut ShareContext<'_>,
        reply: ReplyTo,
        request: ShareRequest,
    ) {
        match request {
            ShareRequest::Report(alarms) => {
                self.reports.set_alarms(ctx, alarms);
                ctx.answer(reply, Answer::Ok);
            }
            ShareRequest::Applications(all) => {
                self.reports.set_applications(ctx, all);
                ctx.answer(reply, Answer::Ok);
            }
            ShareRequest::Retried => ctx.answer(reply, Answer::Ok),
            ShareRequest::Relay(member, request) => {
                self.relay.send_request(ctx, reply, &member, request)
            }
            ShareRequest::Push(name, bytes) => self.copies.push(ctx, reply, name, bytes),
            ShareRequest::Confirm(name, serial) => self.copies.confirm(ctx, reply, name, serial),
            ShareRequest::FindOrphan { member, application } => {
                match self.copies.find_orphan(ctx, &member, application) {
                    Ok(orphan) => ctx.answer(reply, Answer::Shared(orphan)),
                    Err(error) => ctx.refuse(reply, error),
                }
            }
            ShareRequest::Adopted(name, serial) => {
                self.copies.mark_adopted(ctx, reply, name, serial)
            }
            ShareRequest::NextRequest => self.relay.take_next(ctx, reply),
            ShareRequest::Reply(RelayOrigin(to, serial), message) => {
                ctx.send(to, SharedMessage::Reply(serial, message));
                ctx.answer(reply, Answer::Ok);
            }
        }
    }

    fn on_message(
        &mut self,
        ctx: &mut ShareContext<'_>,
        from: Incarnation,
        message: SharedMessage,
    ) {
        match message {
            SharedMessage::RetiredReport | SharedMessage::RetiredDeviceReport => {}
            SharedMessage::HealthReport(serial, it, applications) => {
                self.reports.on_report(ctx, from, serial, it);
                self.reports.on_applications(ctx, from, serial, applications);
            }
            SharedMessage::Request(serial, it) => {
                self.relay.on_request(ctx, RelayOrigin(from, serial), it)
            }
            SharedMessage::Reply(serial, it) => self.relay.on_reply(ctx, from, serial, it),
            SharedMessage::CopyVersions(all) => self.copies.on_copy_versions(ctx, from, all),
            SharedMessage::CopyRequest(name) => self.copies.on_copy_request(ctx, from, name),
            SharedMessage::Copy { name, serial, age_ms, bytes } => {
                let copy = StateCopy::new(bytes, ctx.now, age_ms);
                self.copies.on_copy(ctx, name, serial, copy);
            }
        }
    }

    fn on_link_changed(&mut self, ctx: &mut ShareContext<'_>, member: Incarnation) {
        self.reports.on_link_changed(ctx, member);
        self.relay.on_link_changed(ctx, member);
        self.copies.on_link_changed(ctx, member);
    }

    /// Does the periodic work. `waits` are the current waits of commits, each with its call, slot or index.
    fn poll(&mut self, ctx: &mut ShareContext<'_>, waits: BTreeSet<(CommitWait, u64)>) {
        self.next_poll_at = ctx.now.plus_ms(SHARING_POLL_MS);
        if ctx.should_resend {
            self.resent_at = ctx.now;
        }

        self.reports.poll(ctx, self.waits.keep_persistent(waits));
        self.relay.poll(ctx);
        self.copies.poll(ctx);
    }
}

impl Agent {
    /// Passes an event to `Sharing`, with the parts of the agent that it needs.
    pub(super) fn handle_share_event(&mut self, event: ShareEvent) {
        let is_tick = matches!(event, ShareEvent::Tick);
        if is_tick && self.ctx.now.monotonic < self.sharing.next_poll_at {
            return;
        }
        if matches!(event, ShareEvent::Request(_, ShareRequest::Retried)) {
            self.ctx.peers.leader_failures.forget(self.ctx.core.now.monotonic);
        }

        // A relayed request changes no report, and there can be one for each commit.
        let may_change_reports = match &event {
            ShareEvent::Request(_, request) => matches!(request, ShareRequest::Applications(_)),
            ShareEvent::Message(_, message) => message.is_report(),
            ShareEvent::LinkChanged(_) | ShareEvent::Tick => true,
        };
        let waits = if is_tick { commit_waits::current_waits(self) } else { BTreeSet::new() };
        let ctx = &mut ShareContext {
            now: self.ctx.now.monotonic,
            own_id: self.ctx.parameters.incarnation,
            boot: self.ctx.parameters.boot.counter,
            capacity: smallest_state_capacity(&self.ctx),
            is_standalone: self.ctx.peers.is_standalone,
            should_resend: self.ctx.peers.is_resend_due(&self.ctx.core, self.sharing.resent_at),
            conf: &self.ctx.node.conf_state(),
            state: &self.ctx.core.state,
            connected: self.ctx.peers.connected(),
            rules: self.ctx.rules,
            effects: &mut self.ctx.core.effects,
            view_is_stale: &mut self.ctx.core.view_is_stale,
        };
        match event {
            ShareEvent::Request(reply, request) => self.sharing.handle_request(ctx, reply, request),
            ShareEvent::Message(from, message) => self.sharing.on_message(ctx, from, message),
            ShareEvent::LinkChanged(member) => self.sharing.on_link_changed(ctx, member),
            ShareEvent::Tick => self.sharing.poll(ctx, waits),
        }

        if may_change_reports {
            let peers = &mut self.ctx.peers;
            peers.applications = self.sharing.reports.applications();
            peers.leader_failures.update(&self.ctx.core, &peers.applications);
        }
    }
}
