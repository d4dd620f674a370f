//! Opens and closes the sessions of this node, and assigns their session-ids.

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::event::{Answer, Client, EndCause, ReplyTo, SessionClose};
use crate::agent::request::access_control::RequestSource;
use crate::agent::request::leader_request::RequestContent;
use crate::agent::request::origin::NewRequest;
use crate::agent::session::SessionRole;
use crate::limits::EARLY_SESSIONS_MAX;
use crate::replication::entry::{AgentTask, KeyedRequest};
use crate::replication::limits::SESSION_ID_BLOCK;
use crate::replication::message::{Control, RequestAge};
use crate::replication::state::{FIRST_EARLY_ID, Member, early_session_ids};
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{SessionId, SessionKey};
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::nacm::configuration::Nacm;
use quorate_model::request::operations::{IdempotencyKey, ViewScope};
use quorate_model::state::view::SessionState;
use smol_str::SmolStr;
use std::collections::BTreeSet;

/// Early session-ids: sessions get them while this boot has no ids from the log. Only early ids are
/// reused.
#[derive(Debug, Default)]
pub(super) struct EarlyIds {
    /// The last id that a session got.
    last_id: u32,
    /// The sessions that have ended, but whose connections have not reported their end yet.
    ///
    /// Invariant: no new session gets one of these ids, because the late report would end it.
    pub(in crate::agent) closing_ids: BTreeSet<SessionId>,
}

/// An open session.
#[derive(Debug)]
pub(in crate::agent) struct OpenSession {
    pub(in crate::agent) client: Client,
    /// The source of the last request.
    pub(super) source: RequestSource,
    /// The message-id of the last request. A client can find the outcome by it, or by
    /// `transaction`.
    pub(in crate::agent) message_id: Option<SmolStr>,
    pub(in crate::agent) transaction: Option<KeyedRequest>,
    /// The view that the last request is for.
    pub(super) scope: ViewScope,
    /// The transaction ids on which that request depends.
    pub(super) conditions: ChangeConditions,
    /// The age of the last request, if it has an idempotency key.
    pub(in crate::agent) age: Option<RequestAge>,
}

impl OpenSession {
    /// Returns the state of the session for readers.
    pub(in crate::agent) fn state(&self, id: SessionId) -> SessionState {
        SessionState {
            id,
            transport: self.client.transport,
            user: self.client.identity.user.to_string(),
            source_host: self.client.source_host.clone(),
            login_time: self.client.login_time,
            counters: std::sync::Arc::clone(&self.client.counters),
        }
    }
}

/// Returns the age of a request with an idempotency key: the age that its client reports, counted
/// from when the request began to arrive. The client counts whole seconds, so one second is added.
fn idempotency_key_age(key: &IdempotencyKey) -> RequestAge {
    let ms = key.age_s.map_or(0, |age_s| (u64::from(age_s) + 1) * 1000);
    RequestAge { ms, in_transit_ms: 0, at: key.received_at }
}

/// Returns the record of this member, once the log has its boot. Until then, the record has the ended
/// sessions of an earlier boot, and sessions of this boot can have the same early ids.
fn record_of_this_boot(ctx: &AgentContext) -> Option<&Member> {
    let record = ctx.state.member(ctx.parameters.incarnation);
    record.filter(|member| member.boot.counter == ctx.parameters.boot.counter)
}

impl SessionRole {
    /// Takes over the newest block of session-ids. If it directly follows the current block, the
    /// rest of the current block is used too. Otherwise, that rest is dropped.
    pub(in crate::agent) fn take_session_ids(&mut self, ctx: &AgentContext) {
        self.is_id_block_requested = false;
        let Some(member) = ctx.state.member(ctx.parameters.incarnation) else { return };
        let (newest, current) = (member.session_ids.clone(), &mut self.free_ids);
        if newest.end != current.end {
            let follows = current.end == newest.start && current.start != 0;
            *current = if follows { current.start..newest.end } else { newest };
        }
    }

    /// Requests the end of sessions that are closed on this member, but that the log still contains
    /// (PROTOCOL N2).
    pub(in crate::agent) fn end_closed_sessions(&mut self, ctx: &mut AgentContext) {
        let own = ctx.parameters.incarnation;
        let boot = ctx.parameters.boot.counter;
        let is_leftover = |session: &SessionKey| {
            session.is_of(own, boot) && !ctx.origin.is_open(session.id) && !self.is_ending(*session)
        };
        // For sessions that another member has ended, this member must confirm that it sends no
        // more of their requests.
        let unconfirmed = record_of_this_boot(ctx).into_iter().flat_map(|member| {
            let unconfirmed =
                member.ended_sessions.iter().filter(|(_, closed_by)| closed_by.is_none());
            unconfirmed.map(|(id, _)| SessionKey { incarnation: own, boot, id: *id })
        });
        let mut left: Vec<SessionKey> =
            ctx.state.lock_holders().chain(unconfirmed).filter(is_leftover).collect();
        left.sort_unstable();
        left.dedup();
        for session in left {
            self.submit(
                ctx,
                NewRequest::for_task(
                    ctx.now,
                    AgentTask::SessionEnd,
                    RequestContent::SessionEnd(session),
                ),
            );
        }
    }

    /// Returns whether a change with the idempotency key of the session's request is in the log
    /// that this member has applied.
    pub(super) fn is_key_applied(&self, ctx: &AgentContext, session: SessionKey) -> bool {
        let open = self.open_sessions.get(&session.id);
        let known = open.and_then(|open| {
            let key = open.transaction.as_ref()?;
            ctx.state.idempotency_keys.find(&open.client.identity.user, &key.name)
        });
        known.is_some()
    }

    pub(in crate::agent) fn open_session(
        &mut self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        client: Client,
    ) {
        if !ctx.is_serving || !ctx.is_operating() {
            return self.open_before_ready(ctx, reply, client);
        }
        if !client.identity.recovery
            && Nacm::from_tree(ctx.state.models(&ctx.schema), &ctx.state.running.shared)
                .is_some_and(Nacm::needs_repair)
        {
            let why = "the access rules need repair: see `quorate cluster status`";
            return ctx.answer(reply, Answer::Refused(why.to_owned()));
        }
        if ctx.phase == Phase::Recovering {
            return self.open_with_early_id(ctx, reply, client);
        }
        self.refill_session_ids(ctx);
        match self.next_session_id(ctx) {
            Some(id) => self.register_session(ctx, reply, id, client),
            // New ids come through the log, and there may be no leader for a long time.
            None => self.open_with_early_id(ctx, reply, client),
        }
    }

    /// Returns the next session-id that the log does not mark as ended. Another member may have
    /// ended an id that no session has used yet, while this member was unreachable.
    fn next_session_id(&mut self, ctx: &AgentContext) -> Option<SessionId> {
        let is_free = |id: &SessionId| ctx.state.is_alive(session_key(ctx, *id));
        let id = self.free_ids.clone().map(SessionId).find(is_free)?;
        self.free_ids.start = id.0.saturating_add(1);
        Some(id)
    }

    /// Opens a session before the node is ready. The local socket is open from the beginning, so
    /// that administrators can see the state and use the operations of the cluster (PROTOCOL M3).
    fn open_before_ready(&mut self, ctx: &mut AgentContext, reply: ReplyTo, client: Client) {
        let may_enter = client.transport.is_local() && client.admin;
        if may_enter
            && self.open_sessions.range(SessionId(FIRST_EARLY_ID)..).count() < EARLY_SESSIONS_MAX
        {
            return self.open_with_early_id(ctx, reply, client);
        }
        ctx.answer(reply, Answer::Refused("the node is starting".to_owned()));
    }

    /// Opens a session while this boot has no session-ids from the log. The session gets an id from
    /// the fixed range of this member.
    fn open_with_early_id(&mut self, ctx: &mut AgentContext, reply: ReplyTo, client: Client) {
        let is_free = |id: &SessionId| {
            let session = session_key(ctx, *id);
            !self.open_sessions.contains_key(id)
                && !self.early_ids.closing_ids.contains(id)
                && !self.has_open_request(session)
                && !self.is_ending(session)
                && !ctx.state.has_ended(session)
        };
        let ids = early_session_ids(ctx.parameters.incarnation);
        // Rotate through the ids, so that an id is not reused soon. Another member may still
        // mistake it for the id of the ended session.
        let is_next = |id: &u32| *id > self.early_ids.last_id;
        let (next, earlier) = (ids.clone().filter(is_next), ids.filter(|id| !is_next(id)));
        let found = next.chain(earlier).map(SessionId).find(is_free);
        match found {
            Some(id) => {
                self.early_ids.last_id = id.0;
                self.register_session(ctx, reply, id, client);
            }
            None => ctx.answer(reply, Answer::Refused("no session-id is free".to_owned())),
        }
    }

    fn register_session(
        &mut self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        id: SessionId,
        client: Client,
    ) {
        let host = client.source_host.as_deref().unwrap_or("local").into();
        let source = RequestSource { host, transport: client.transport.name(), operation: "" };
        ctx.origin.users.insert(id, client.identity.user.clone());
        self.open_sessions.insert(
            id,
            OpenSession {
                client,
                source,
                message_id: None,
                transaction: None,
                scope: ViewScope::default(),
                conditions: ChangeConditions::default(),
                age: None,
            },
        );
        self.have_sessions_changed = true;
        ctx.view_is_stale = true;
        let key = session_key(ctx, id);
        ctx.answer(reply, Answer::Opened(key));
    }

    /// Requests the next block of session-ids when half of the current one is used, unless such a
    /// request is pending.
    fn refill_session_ids(&mut self, ctx: &mut AgentContext) {
        let left = self.free_ids.end.saturating_sub(self.free_ids.start);
        if self.is_id_block_requested || left > SESSION_ID_BLOCK / 2 {
            return;
        }
        self.is_id_block_requested = true;
        let body = Control::SessionIds { lowest: self.lowest_session() };
        self.submit_control(ctx, body);
    }

    /// Closes a session of this node that the log has ended, for example because another member has
    /// killed it (PROTOCOL N2).
    pub(in crate::agent) fn on_session_ended_by_log(
        &mut self,
        ctx: &mut AgentContext,
        session: SessionKey,
        by: Option<SessionId>,
    ) {
        self.fail_pending_of(ctx, session);
        if self.close_session(ctx, session.id).is_some() {
            ctx.core.evaluations.stop_candidate_edit(&mut ctx.core.effects, session);
            ctx.effects
                .session_ends
                .push(SessionClose { session: session.id, cause: EndCause::Killed(by) });
            self.release_candidate(ctx, session);
        }
    }

    /// Stops accepting requests of a session. Returns the identity of its client, if it was open.
    pub(in crate::agent) fn close_session(
        &mut self,
        ctx: &mut AgentContext,
        id: SessionId,
    ) -> Option<Identity> {
        let ended = self.open_sessions.remove(&id)?;
        ctx.origin.users.remove(&id);
        self.early_ids.closing_ids.insert(id);
        self.have_sessions_changed = true;
        ctx.view_is_stale = true;
        Some(ended.client.identity)
    }

    /// Forgets a session whose connection has ended, without releasing what it holds.
    pub(in crate::agent) fn forget_session(&mut self, ctx: &mut AgentContext, id: SessionId) {
        self.close_session(ctx, id);
        self.free_early_id(id);
        ctx.view_is_stale = true;
    }

    /// Closes all sessions of this boot that the applied log has ended.
    pub(in crate::agent) fn close_ended_sessions(&mut self, ctx: &mut AgentContext) {
        let record = record_of_this_boot(ctx);
        let ids = record.into_iter().flat_map(|member| member.ended_sessions.keys());
        let ended: Vec<SessionKey> = ids.map(|id| session_key(ctx, *id)).collect();
        for session in ended {
            self.on_session_ended_by_log(ctx, session, None);
        }
    }

    /// Handles a new block of session-ids from the log for this boot.
    pub(in crate::agent) fn on_session_ids_granted(&mut self, ctx: &mut AgentContext) {
        self.forget_pending(ctx, RequestContent::is_session_id_request);
        self.take_session_ids(ctx);
    }

    /// Records the operation, message-id, idempotency key and age of the session's current request.
    pub(in crate::agent) fn set_request_info(
        &mut self,
        session: SessionKey,
        operation: &'static str,
        message_id: String,
        transaction: Option<IdempotencyKey>,
    ) {
        if let Some(open) = self.open_sessions.get_mut(&session.id) {
            open.source.operation = operation;
            open.message_id = Some(message_id.into());
            open.age = transaction.as_ref().map(idempotency_key_age);
            open.transaction = transaction.map(|IdempotencyKey { name, request, .. }| {
                KeyedRequest { name: name.into(), request }
            });
        }
    }

    /// Records the view that the next request of a session is for, and its preconditions.
    pub(in crate::agent) fn set_request_scope(
        &mut self,
        session: SessionKey,
        scope: ViewScope,
        conditions: ChangeConditions,
    ) {
        if let Some(open) = self.open_sessions.get_mut(&session.id) {
            (open.scope, open.conditions) = (scope, conditions);
        }
    }

    /// Returns the view that the last request of a session is for.
    pub(in crate::agent) fn scope_of(&self, session: SessionKey) -> ViewScope {
        self.open_sessions.get(&session.id).map(|open| open.scope.clone()).unwrap_or_default()
    }

    /// Returns the identity of the client of a session.
    pub(in crate::agent) fn identity_of(&self, session: SessionKey) -> Identity {
        let open = self.open_sessions.get(&session.id);
        open.map_or_else(Identity::default, |open| open.client.identity.clone())
    }

    /// Lets a new session have this id, because the connection of its previous holder has ended.
    pub(in crate::agent) fn free_early_id(&mut self, id: SessionId) {
        self.early_ids.closing_ids.remove(&id);
    }
}

pub(super) fn session_key(ctx: &AgentContext, id: SessionId) -> SessionKey {
    let parameters = &ctx.parameters;
    SessionKey { incarnation: parameters.incarnation, boot: parameters.boot.counter, id }
}
