//! `<kill-session>` (RFC 6241, 7.9).
//!
//! Only the member of a session knows whether the session is open: the log assigns session-ids in
//! blocks, and does not state which sessions are open. So this node asks the member. If the session
//! is open, a log entry ends it. If the member is not connected or does not answer, the log entry
//! ends whatever session has the id (PROTOCOL F26). Early session-ids (`EarlyIds`) are an
//! exception: the member may have given them in a boot that the log does not contain yet. A log
//! entry could not end such a session.

use crate::agent::context::AgentContext;
use crate::agent::effects::ToPeer;
use crate::agent::errors;
use crate::agent::event::{Answer, EndCause, RequestSender, SessionClose};
use crate::agent::request::leader_request::RequestContent;
use crate::agent::role_event::RoleEvent;
use crate::agent::session::SessionRole;
use crate::agent::session::lifecycle::session_key;
use crate::limits::SESSION_QUERY_MS;
use crate::replication::message::PeerMessage;
use crate::replication::state::FIRST_EARLY_ID;
use quorate_model::base::ids::{Incarnation, SessionId, SessionKey};
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::RequestError;

/// A request to end a session of another member, while that member is asked whether the session is
/// open.
#[derive(Debug)]
pub(super) struct PendingKill {
    session: SessionKey,
    requester: RequestSender,
    /// The time until which the request waits for the answer of the member.
    deadline: Timestamp,
}

impl SessionRole {
    pub(super) fn kill_session(
        &mut self,
        ctx: &mut AgentContext,
        by: RequestSender,
        target: SessionId,
    ) {
        if let Err(error) = self.try_kill_session(ctx, by, target) {
            ctx.answer(by.reply, Answer::Errors(vec![error]));
        }
    }

    fn try_kill_session(
        &mut self,
        ctx: &mut AgentContext,
        by: RequestSender,
        target: SessionId,
    ) -> Result<(), RequestError> {
        if target == by.session.id {
            return Err(errors::invalid_value("a session cannot kill itself; use close-session"));
        }
        if self.open_sessions.contains_key(&target) {
            ctx.effects.session_ends.push(SessionClose {
                session: target,
                cause: EndCause::Killed(Some(by.session.id)),
            });
            let session = session_key(ctx, target);
            ctx.role_events.push(RoleEvent::EndSession(session, by.reply));
            return Ok(());
        }
        let known = ctx.state.session(target).filter(|session| ctx.state.is_alive(*session));
        let is_remote = |session: &SessionKey| session.incarnation != ctx.parameters.incarnation;
        let session = known.filter(is_remote).ok_or_else(|| errors::no_session(target))?;
        let until = ctx.now.monotonic.plus_ms(SESSION_QUERY_MS);
        let kill = PendingKill { session, requester: by, deadline: until };
        let to = session.incarnation;
        if ctx.peers.connected().contains(&to) {
            let message = PeerMessage::SessionQuery { session };
            ctx.effects.sends.push(ToPeer { to, message });
            self.pending_kills.push(kill);
        } else {
            self.kill_without_answer(ctx, &kill);
        }
        Ok(())
    }

    /// Continues without an answer from the member of the session: requests the end of the session,
    /// or refuses the request if the session has an early id.
    fn kill_without_answer(&mut self, ctx: &mut AgentContext, kill: &PendingKill) {
        let PendingKill { session, requester: by, .. } = kill;
        if session.id.0 < FIRST_EARLY_ID {
            return self.request_session_end(ctx, kill);
        }
        let error = errors::operation_failed(format!(
            "the member of session {} does not answer: try again, or kill the session on \
             that member",
            session.id
        ));
        ctx.answer(by.reply, Answer::Errors(vec![error]));
    }

    fn request_session_end(&mut self, ctx: &mut AgentContext, kill: &PendingKill) {
        let new_request =
            self.session_request(ctx, kill.requester, RequestContent::SessionEnd(kill.session));
        self.submit(ctx, new_request);
    }

    /// Answers another member that asks whether a session of this member is open.
    pub(in crate::agent) fn on_session_query(
        &self,
        ctx: &mut AgentContext,
        from: Incarnation,
        session: SessionKey,
    ) {
        let is_open = self.open_sessions.contains_key(&session.id);
        if is_open && session_key(ctx, session.id) != session {
            // The query is about an earlier boot, because the log does not contain this boot yet.
            // So the other member cannot refer to the open session.
            return;
        }

        // The disk is full, so this member could not store the entry that ends the session.
        if is_open && ctx.node.lacks_space() {
            ctx.effects
                .session_ends
                .push(SessionClose { session: session.id, cause: EndCause::Killed(None) });
        }

        let message = PeerMessage::SessionReply { session, open: is_open };
        ctx.effects.sends.push(ToPeer { to: from, message });
    }

    /// Handles the answer of the member `from`, which says whether one of its sessions is open.
    pub(in crate::agent) fn on_session_query_reply(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        session: SessionKey,
        open: bool,
    ) {
        if session.incarnation != from {
            return;
        }
        let answered: Vec<PendingKill> =
            self.pending_kills.extract_if(.., |kill| kill.session == session).collect();
        for kill in answered {
            if open {
                self.request_session_end(ctx, &kill);
            } else {
                let error = errors::no_session(session.id);
                ctx.answer(kill.requester.reply, Answer::Errors(vec![error]));
            }
        }
    }

    /// Continues without an answer from `member`, because the connection to it is lost.
    pub(in crate::agent) fn continue_kills_without(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
    ) {
        let unanswered: Vec<PendingKill> =
            self.pending_kills.extract_if(.., |kill| kill.session.incarnation == member).collect();
        unanswered.iter().for_each(|kill| self.kill_without_answer(ctx, kill));
    }

    /// Continues without the answers that have not arrived in time.
    pub(in crate::agent) fn expire_kills(&mut self, ctx: &mut AgentContext) {
        let unanswered: Vec<PendingKill> =
            self.pending_kills.extract_if(.., |kill| kill.deadline <= ctx.now.monotonic).collect();
        unanswered.iter().for_each(|kill| self.kill_without_answer(ctx, kill));
    }

    /// Refuses all requests that wait for a member's answer.
    pub(super) fn refuse_kills(&mut self, ctx: &mut AgentContext, error: &RequestError) {
        for kill in std::mem::take(&mut self.pending_kills) {
            ctx.answer(kill.requester.reply, Answer::Errors(vec![error.clone()]));
        }
    }

    /// Returns when the next query times out.
    pub(in crate::agent) fn kill_due(&self) -> Option<Timestamp> {
        self.pending_kills.iter().map(|kill| kill.deadline).min()
    }
}
