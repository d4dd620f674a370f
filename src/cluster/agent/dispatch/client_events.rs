//! Passes the events of sessions and of participants to the roles.

use crate::agent::core::Phase;
use crate::agent::errors::QUARANTINED;
use crate::agent::event::{Answer, ReplyTo, RequestSender, SessionEvent};
use crate::agent::request::leader_request::RequestContent;
use crate::agent::request::origin::NewRequest;
use crate::agent::sharing::ShareEvent;
use crate::agent::{Agent, errors};
use crate::logging;
use crate::replication::entry::AgentTask;
use crate::rules::Rule;
use quorate_model::api::hook::{CallId, HookAnswer, ParticipantId, ValidatorEvent};
use quorate_model::base::ids::SessionKey;
use quorate_model::base::time::Now;
use quorate_model::request::operations::ClusterRequest;

impl Agent {
    /// Handles an event of a session. The answer is among the effects of this step or a later one.
    pub(crate) fn on_session_event(&mut self, now: Now, reply: ReplyTo, event: SessionEvent) {
        self.ctx.now = now;
        if self.ctx.phase == Phase::Quarantined {
            return self.on_event_in_quarantine(reply, event);
        }

        match event {
            SessionEvent::Open(client) => self.session.open_session(&mut self.ctx, reply, client),
            SessionEvent::Request {
                session,
                message_id,
                request,
                transaction,
                scope,
                conditions,
            } => {
                logging::debug!(session = session.id.0, message_id, "request");
                self.session.set_request_info(session, request.name(), message_id, transaction);
                self.session.set_request_scope(session, scope, conditions);
                let sender = RequestSender { reply, session };
                self.session.accept_request(&mut self.ctx, sender, request);
            }
            SessionEvent::Cluster { session, message_id, request, transaction, scope, entropy } => {
                logging::debug!(session = session.id.0, message_id, "request");
                self.session.set_request_info(session, request.name(), message_id, transaction);
                self.session.set_request_scope(session, scope, Default::default());
                let sender = RequestSender { reply, session };
                self.session.handle_cluster_request(&mut self.ctx, sender, request, entropy);
            }
            SessionEvent::Read { wait_ms } => self.linearizable_read(reply, wait_ms),
            SessionEvent::Join(join) => {
                self.session.handle_join_request(&mut self.ctx, reply, join)
            }
            SessionEvent::Invite(secret, mut invitee, site) => {
                invitee.is_seed = self.counts_as_seed(invitee.is_seed, site.as_deref());
                self.session.handle_invite_request(&mut self.ctx, reply, secret, invitee)
            }
            SessionEvent::Initial { user, edit } => {
                self.session.handle_first_configuration(&mut self.ctx, reply, user, edit)
            }
            SessionEvent::VipReport(report) => {
                self.ctx.peers.on_vip_report(&mut self.ctx.core, &mut self.ctx.pair, reply, report)
            }
            SessionEvent::Setting { name, value } => {
                self.ctx.parameters.compared_settings.insert(name, value);
                self.ctx.answer(reply, Answer::Ok);
            }
            SessionEvent::Validator(name, options) => {
                self.ctx.set_validator(name, options);
                self.on_validators_changed();
                self.ctx.answer(reply, Answer::Ok);
            }
            SessionEvent::Share(request) => {
                self.handle_share_event(ShareEvent::Request(reply, request))
            }
            SessionEvent::Logins(change) => {
                self.session.change_logins(&mut self.ctx, reply, change)
            }
            SessionEvent::EarlierRevision(name) => {
                self.session.answer_earlier_revision(&mut self.ctx, reply, name)
            }
            SessionEvent::Ended(session) => {
                self.end_session(session, reply);
                self.session.free_early_id(session.id);
            }
        }
        self.route_events();
        self.poll_leader_change();
    }

    /// Handles an event of a session while this member is quarantined. Only `rejoin` is accepted.
    fn on_event_in_quarantine(&mut self, reply: ReplyTo, event: SessionEvent) {
        let answer = match event {
            SessionEvent::Open(client) => {
                return self.session.open_session(&mut self.ctx, reply, client);
            }
            SessionEvent::Ended(session) => {
                self.session.forget_session(&mut self.ctx, session.id);
                Answer::Ok
            }
            SessionEvent::Setting { .. } | SessionEvent::Validator(..) => Answer::Ok,
            SessionEvent::VipReport(report) => {
                return self.ctx.peers.on_vip_report(
                    &mut self.ctx.core,
                    &mut self.ctx.pair,
                    reply,
                    report,
                );
            }
            SessionEvent::Cluster {
                session,
                request: ClusterRequest::Rejoin { is_test, .. },
                ..
            } if self.session.identity_of(session).recovery => {
                return self.rejoin(reply, is_test);
            }
            SessionEvent::Request { .. }
            | SessionEvent::Cluster { .. }
            | SessionEvent::EarlierRevision(_)
            | SessionEvent::Logins(_)
            | SessionEvent::Initial { .. } => Answer::Errors(vec![errors::not_ready()]),
            SessionEvent::Read { .. }
            | SessionEvent::Share(_)
            | SessionEvent::Join(_)
            | SessionEvent::Invite(..) => Answer::Refused(QUARANTINED.to_owned()),
        };
        self.ctx.answer(reply, answer);
    }

    /// Returns whether a node at this site has the rights of a seed (PROTOCOL G7).
    fn counts_as_seed(&self, is_seed: bool, site: Option<&str>) -> bool {
        // A follower may have acknowledged a flip that the leader has not applied yet.
        let state = self.ctx.head.state().unwrap_or(&self.ctx.state);
        let voting = state.voting_site.as_ref();
        let Some(voting) = voting.filter(|_| self.ctx.rules.hold(Rule::VotesStayAtSite)) else {
            return is_seed;
        };

        let voters: u64 =
            state.members.iter().map(|member| u64::from(!member.role.stays_learner)).sum();
        site == Some(&voting.name) && (is_seed || voters < self.ctx.parameters.seeds.count)
    }

    /// Handles a linearizable read. It is answered with ok as soon as the published view contains
    /// everything that was acknowledged before.
    fn linearizable_read(&mut self, reply: ReplyTo, wait_ms: u64) {
        // Such a read only asks for a new view, with the present state of the connections.
        self.ctx.view_is_stale |= wait_ms == 0;
        if !self.ctx.is_serving || !self.member.may_answer_reads() {
            let why = "this node does not answer reads now".to_owned();
            return self.ctx.answer(reply, Answer::Refused(why));
        }
        self.session.await_read_index(&mut self.ctx, reply, wait_ms);
    }

    /// Ends a session: drops its undecided requests, rolls back its unconfirmed commit, discards
    /// the candidate if the session has locked it, and releases its locks. Answers when this is
    /// durable, or at once if the session has already ended.
    pub(in crate::agent) fn end_session(&mut self, session: SessionKey, reply: ReplyTo) {
        let Some(identity) = self.session.close_session(&mut self.ctx, session.id) else {
            return self.ctx.answer(reply, Answer::Ok);
        };
        if self.ctx.leading_term().is_some() {
            self.leader.abort_session_requests(&mut self.ctx, session);
            self.route_events();
        }

        self.ctx.core.evaluations.stop_candidate_edit(&mut self.ctx.core.effects, session);

        let holds_locks = self.ctx.state.lock_holders().any(|holder| holder == session);
        let needs_entry = holds_locks || self.session.has_open_request(session);
        if needs_entry {
            let request = NewRequest::for_task(
                self.ctx.now,
                AgentTask::SessionEnd,
                RequestContent::SessionEnd(session),
            );
            self.session
                .submit(&mut self.ctx, NewRequest { identity, reply: Some(reply), ..request });
            self.route_events();
        }

        self.session.release_candidate(&mut self.ctx, session);
        if !needs_entry {
            self.ctx.answer(reply, Answer::Ok);
        }
    }

    /// Handles an event of the connection of an application.
    pub(crate) fn on_application_event(
        &mut self,
        now: Now,
        connection: ParticipantId,
        event: ValidatorEvent,
    ) {
        self.ctx.now = now;
        match event {
            ValidatorEvent::Present(registration) => {
                self.member.on_application_attached(&mut self.ctx, connection, registration);
                self.register_participants();
            }
            ValidatorEvent::Gone => {
                self.member.on_application_disconnected(&mut self.ctx, connection)
            }
            ValidatorEvent::Applying => self.member.on_application_applying(connection),
            ValidatorEvent::Applied => self.member.on_application_applied(now, connection),
            ValidatorEvent::Ready(tenure) => self.member.on_application_ready(connection, tenure),
            ValidatorEvent::Released => self.member.on_application_deactivated(connection),
            ValidatorEvent::Proved => {
                self.member.end_probation(connection);
                self.register_validators();
            }
        }
        self.member.advance_validations(&mut self.ctx);
    }

    /// Handles the answer of a participant to a call.
    pub(crate) fn on_hook_answer(&mut self, now: Now, call: CallId, answer: HookAnswer) {
        self.ctx.now = now;
        self.member.on_participant_started(&mut self.ctx, call);
        self.route_events();
        self.member.on_participant_answer(&mut self.ctx, call, answer);
    }
}
