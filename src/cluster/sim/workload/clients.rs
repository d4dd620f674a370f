//! Simulated clients. Each carries out a short plan of requests in one session, and remembers the
//! replies.

use super::plans::{Action, effect_kind};
use crate::agent::event::{Answer, Client as Opening, Entropy, ReplyTo, SessionEvent};
use crate::sim::checks::oracle::OkReply;
use crate::sim::checks::oracle::{Fate, Violation, ensure};
use crate::sim::environment::node::NodeInput;
use crate::sim::model::EditTarget;
use crate::sim::world::{MS, Sent, World, WorldEvent, WorldPhase};
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{LogIndex, RequestDigest, Revision, SessionKey, Term};
use quorate_model::base::time::WallTime;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::operations::ViewScope;
use quorate_model::request::operations::{
    ClusterRequest, Commit, ConfigSource, Confirmed, IdempotencyKey, Request, TestOption,
};
use quorate_model::state::view::{Counters, Transport};
use std::collections::VecDeque;
use std::sync::Arc;

/// A request that has no reply yet.
#[derive(Debug, Clone)]
struct SentRequest {
    reply: ReplyTo,
    action: Option<Action>,
    value: Option<String>,
    since: u64,
    /// The highest revision that had been acknowledged to any client when the request was sent.
    floor: Revision,
    /// The latest term that had a leader when the request was sent.
    term: Term,
}

/// A simulated client.
pub(in crate::sim) struct SimClient {
    /// The node and the process to which its session is connected.
    pub(in crate::sim) node: usize,
    pub(in crate::sim) process: u64,
    pub(in crate::sim) session: Option<SessionKey>,
    plan: VecDeque<Action>,
    open_request: Option<SentRequest>,
    /// True if it holds the lock of the candidate, as far as it knows.
    candidate: bool,
    /// The value that it has written to the candidate under this lock.
    staged: Option<String>,
    /// The revision that its node had when it wrote node-local data to the candidate.
    pub(in crate::sim) staged_at: Revision,
    /// The fence of its lock of running, as far as it knows.
    fence: Option<LogIndex>,
    /// The highest revision that it has seen in this session.
    pub(in crate::sim) last_seen: Revision,
}

impl SimClient {
    pub(in crate::sim) fn new() -> Self {
        Self {
            node: 0,
            process: 0,
            session: None,
            plan: VecDeque::new(),
            open_request: None,
            candidate: false,
            staged: None,
            staged_at: Revision(0),
            fence: None,
            last_seen: Revision(0),
        }
    }

    /// Returns the number of clients in a run with `size` nodes, without those of applications.
    pub(in crate::sim) fn count(size: usize) -> usize {
        2 + 2 * size
    }

    /// Returns whether it has planned or sent an edit that has no outcome yet.
    pub(in crate::sim) fn is_editing(&self) -> bool {
        self.intends(|action| matches!(action, Action::Edit(_)))
    }

    /// Returns whether it has planned or sent such a request that has no outcome yet.
    pub(in crate::sim) fn intends(&self, is_wanted: impl Fn(&Action) -> bool) -> bool {
        let sent = self.open_request.as_ref().and_then(|open_request| open_request.action.as_ref());
        self.plan.iter().chain(sent).any(is_wanted)
    }

    fn reset(&mut self) {
        *self = Self::new();
    }

    /// Returns the node and the process to which its session is connected.
    pub(in crate::sim) fn endpoint(&self) -> (usize, u64) {
        (self.node, self.process)
    }

    /// Returns whether it has no session and waits for no reply.
    pub(in crate::sim) fn is_idle(&self) -> bool {
        self.session.is_none() && self.open_request.is_none()
    }

    /// Returns the node from which it waits for a reply, and since when.
    pub(in crate::sim) fn waits(&self) -> Option<(usize, u64)> {
        self.open_request.as_ref().map(|open_request| (self.node, open_request.since))
    }
}

impl World {
    /// Lets a client open a session, or carry out the next step of its plan.
    pub(in crate::sim) fn act(&mut self, c: usize) -> Result<(), Violation> {
        if self.clients[c].open_request.is_some() {
            return Ok(());
        }
        if self.clients[c].session.is_none() {
            if self.phase < WorldPhase::Draining && !self.is_application(c) {
                self.open(c);
            }
            return Ok(());
        }
        if self.clients[c].plan.is_empty() {
            let plan =
                if self.phase < WorldPhase::Draining { self.plan(c) } else { vec![Action::Close] };
            self.clients[c].plan = plan.into();
        }
        match self.clients[c].plan.pop_front() {
            Some(action) => self.perform(c, action),
            None => Ok(()),
        }
    }

    /// Lets a client without a session write and read at a node.
    pub(in crate::sim) fn probe(&mut self, c: usize, n: usize) {
        self.send_client(c, n, vec![Action::Edit(EditTarget::Leaf(0)), Action::Read]);
    }

    /// Lets a client without a session open one at a node and carry out `plan`.
    pub(in crate::sim) fn send_client(&mut self, c: usize, n: usize, plan: Vec<Action>) {
        self.clients[c].plan = plan.into();
        self.open_at(c, n);
    }

    pub(in crate::sim) fn act_soon(&mut self, c: usize, wait: u64) {
        self.after(wait, WorldEvent::Client(c));
    }

    fn open(&mut self, c: usize) {
        if self.is_brief_reader(c) && self.rng.below(4) != 0 {
            return self.act_soon(c, 15 * MS);
        }

        let any = self.rng.index_below(self.nodes.len());
        self.open_at(c, if self.is_reader(c) { c } else { any });
    }

    fn open_at(&mut self, c: usize, n: usize) {
        let Some(process) = &self.nodes[n].process else { return self.act_soon(c, 50 * MS) };
        (self.clients[c].node, self.clients[c].process) = (n, process.number);
        let client = Opening {
            identity: Identity {
                recovery: self.profile.has_views || self.phase == WorldPhase::Probe,
                ..Identity::for_user(format!("user-{c}"))
            },
            transport: Transport::Unix,
            source_host: None,
            login_time: WallTime(0),
            admin: true,
            counters: Arc::new(Counters::default()),
        };
        self.send_request(c, None, None, SessionEvent::Open(client));
    }

    pub(in crate::sim) fn send_request(
        &mut self,
        c: usize,
        action: Option<Action>,
        value: Option<String>,
        event: SessionEvent,
    ) {
        self.next_reply += 1;
        let reply = ReplyTo(self.next_reply);
        self.trace_request(c, reply, action.as_ref(), value.as_ref());
        let (floor, term) = (self.oracle.acknowledged, self.oracle.last_term());
        let client = &mut self.clients[c];
        client.open_request =
            Some(SentRequest { reply, action, value, since: self.time, floor, term });
        let n = client.node;
        self.replies.insert(reply, c);
        self.feed_input(n, NodeInput::Request(reply, event));
    }

    fn perform(&mut self, c: usize, action: Action) -> Result<(), Violation> {
        let Some(session) = self.clients[c].session else { return Ok(()) };
        let value = match action {
            Action::Edit(_) | Action::Stage(_) => Some(self.next_value(c)),
            _ => None,
        };
        let written = value.clone().unwrap_or_default();
        let edit =
            |target, edit| Request::EditConfig { target, test_option: TestOption::Unstated, edit };
        let commit = |confirmed, persist_id| Request::Commit(Commit { confirmed, persist_id });
        let source = ConfigSource::Datastore(Datastore::Candidate);
        let request = match action.clone() {
            Action::Edit(spot) => edit(Datastore::Running, self.model.set(spot, &written)),
            Action::Stage(spot) => edit(Datastore::Candidate, self.model.set(spot, &written)),
            Action::Remove(spot) => edit(Datastore::Running, self.model.remove(spot)),
            Action::Retry(ref sent) => {
                edit(Datastore::Running, self.model.set(sent.target, &sent.value))
            }
            Action::Invalid => edit(Datastore::Running, self.model.invalid_edit()),
            Action::Validate => Request::Validate { source },
            Action::Discard => Request::DiscardChanges,
            Action::Commit => commit(None, None),
            Action::CommitConfirmed { timeout_s, persist } => {
                commit(Some(Confirmed { timeout_s, persist }), None)
            }
            Action::Confirm { persist_id } => commit(None, persist_id),
            Action::Cancel { persist_id } => Request::CancelCommit { persist_id },
            Action::Lock(target) => Request::Lock { target },
            Action::Unlock(target) => Request::Unlock { target },
            Action::Transfer(_)
            | Action::RemoveMember(_)
            | Action::Policy(_)
            | Action::FinishUpgrade
            | Action::Admin(_) => {
                return self.send_operator_request(c, action);
            }
            Action::View(action) => return self.perform_in_view(c, session, action),
            Action::KillSession => match self.victim(c) {
                Some(session) => Request::KillSession { session },
                None => return self.next(c),
            },
            Action::Read => {
                self.read(c);
                return Ok(());
            }
            Action::Sleep(wait) => {
                let hurries = self.phase >= WorldPhase::Draining;
                self.act_soon(c, if hurries { wait.min(100 * MS) } else { wait });
                return Ok(());
            }
            Action::Close => Request::CloseSession,
            Action::Disconnect => return self.drop_transport(c),
        };
        if let Some(value) = &value {
            self.oracle.fates.insert(value.clone(), Fate::Maybe);
        }
        let message_id = format!("{}", self.next_reply);
        let transaction = self.key_for(c, &action, &written);
        let event = SessionEvent::Request {
            scope: ViewScope::default(),
            conditions: Default::default(),
            session,
            message_id,
            transaction,
            request,
        };
        let echoes = self.profile.duplicates_confirms
            && matches!(action, Action::Confirm { persist_id: Some(_) });
        let again = echoes.then(|| action.clone());
        self.send_request(c, Some(action), value, event);
        again.map_or(Ok(()), |action| self.echo(action))
    }

    /// Returns the idempotency key of an edit, if clients use keys. A retried edit keeps its key and
    /// states its age.
    fn key_for(&mut self, c: usize, action: &Action, value: &str) -> Option<IdempotencyKey> {
        let came = self.nodes[self.clients[c].node].clock.now(self.time).monotonic;
        match action {
            Action::Edit(spot) if self.profile.retries => {
                let sent =
                    Sent { client: c, target: *spot, value: value.to_owned(), at: self.time };
                self.sent_edits.push(sent);
                let request = RequestDigest::default();
                Some(IdempotencyKey {
                    name: value.to_owned(),
                    age_s: None,
                    received_at: came,
                    request,
                })
            }
            Action::Retry(sent) => {
                let age_s = u32::try_from((self.time - sent.at) / (1000 * MS)).ok();
                self.oracle.counts.repeated += 1;
                let request = RequestDigest::default();
                Some(IdempotencyKey { name: sent.value.clone(), age_s, received_at: came, request })
            }
            _ => None,
        }
    }

    /// Lets another client that is idle send the same request.
    fn echo(&mut self, action: Action) -> Result<(), Violation> {
        let is_free = |client: &SimClient| {
            client.session.is_some() && client.open_request.is_none() && !client.candidate
        };
        let mut others = (0..self.clients.len())
            .filter(|other| !self.is_reader(*other) && !self.is_application(*other));
        match others.find(|other| is_free(&self.clients[*other])) {
            Some(other) => self.perform(other, action),
            None => Ok(()),
        }
    }

    fn send_operator_request(&mut self, c: usize, action: Action) -> Result<(), Violation> {
        let request = match &action {
            Action::Transfer(to) => {
                ClusterRequest::TransferLeadership { to: to.map(|n| self.nodes[n].name.clone()) }
            }
            Action::RemoveMember(name) => ClusterRequest::Remove { member: Some(name.clone()) },
            Action::Policy(policy) => ClusterRequest::SetPolicy { policy: *policy },
            Action::Admin(request) => request.clone(),
            _ => ClusterRequest::FinishUpgrade,
        };
        let Some(session) = self.clients[c].session else { return Ok(()) };
        let event = operation(session, self.next_reply.to_string(), request, ViewScope::default());
        self.send_request(c, Some(action), None, event);
        Ok(())
    }

    pub(in crate::sim) fn next(&mut self, c: usize) -> Result<(), Violation> {
        let wait = self.rng.below(20 * MS);
        self.act_soon(c, wait);
        Ok(())
    }

    /// Returns the session of a random other client, if it has one.
    fn victim(&mut self, c: usize) -> Option<quorate_model::base::ids::SessionId> {
        let other = self.rng.index_below(self.clients.len());
        self.clients.get(other).filter(|_| other != c)?.session.map(|session| session.id)
    }

    /// Closes the transport of a client, even if a request is in progress.
    fn drop_transport(&mut self, c: usize) -> Result<(), Violation> {
        let SimClient { node, session: Some(session), .. } = self.clients[c] else { return Ok(()) };
        self.next_reply += 1;
        let reply = ReplyTo(self.next_reply);
        self.trace(format_args!("client {c} closes its connection"));
        self.feed_input(node, NodeInput::Request(reply, SessionEvent::Ended(session)));
        self.lost_session(c)
    }

    /// Ends a session on the side of the client.
    fn lost_session(&mut self, c: usize) -> Result<(), Violation> {
        let open_request = self.clients[c].open_request.take();
        if let Some(open_request) = open_request {
            self.replies.remove(&open_request.reply);
            self.oracle.counts.unknown += 1;
            if let (Some(session), Some(what)) =
                (self.clients[c].session, effect_kind(&open_request.action))
            {
                self.oracle.record_reply(session, what, false)?;
            }
        }
        self.clients[c].reset();
        let wait = 20 * MS + self.rng.below(300 * MS);
        self.act_soon(c, wait);
        Ok(())
    }

    /// Ends all sessions of a process that has crashed.
    pub(in crate::sim) fn sessions_lost(&mut self, n: usize, pid: u64) -> Result<(), Violation> {
        for c in 0..self.clients.len() {
            let client = &self.clients[c];
            let there = client.session.is_some() || client.open_request.is_some();
            if there && (client.node, client.process) == (n, pid) {
                self.lost_session(c)?;
            }
        }
        Ok(())
    }

    /// Ends a session that its node has closed.
    pub(in crate::sim) fn session_ended(
        &mut self,
        n: usize,
        session: quorate_model::base::ids::SessionId,
    ) -> Result<(), Violation> {
        for c in 0..self.clients.len() {
            let client = &self.clients[c];
            let ours = client.session.is_some_and(|key| key.id == session);
            if ours && client.node == n {
                let Some(key) = client.session else { continue };
                // The node reports the end of each transport, even if the agent itself has closed
                // the session.
                self.next_reply += 1;
                let reply = ReplyTo(self.next_reply);
                self.feed_input(n, NodeInput::Request(reply, SessionEvent::Ended(key)));
                self.lost_session(c)?;
            }
        }
        Ok(())
    }

    /// Handles the reply of a node.
    pub(in crate::sim) fn on_answer(
        &mut self,
        n: usize,
        reply: ReplyTo,
        answer: Answer,
    ) -> Result<(), Violation> {
        let answer = answer.without_revision();
        if self.report_answered(n, reply, &answer)?
            || self.join_answered(reply, &answer)?
            || self.device.store_answer(reply, &answer)
            || self.share_answered(n, reply, &answer)?
            || self.read_index_answered(reply, &answer)?
        {
            return Ok(());
        }
        let Some(c) = self.replies.remove(&reply) else { return Ok(()) };
        let Some(open_request) =
            self.clients[c].open_request.take_if(|open_request| open_request.reply == reply)
        else {
            return Ok(());
        };
        self.trace(format_args!("client {c} at {n} receives {}", brief(&answer)));
        let known = match &answer {
            Answer::Errors(errors) => !errors.iter().any(|error| error.is(AppTag::OutcomeUnknown)),
            _ => true,
        };
        match (&answer, &open_request.action) {
            (Answer::Opened(session), None) => self.clients[c].session = Some(*session),
            (_, None) => {
                self.clients[c].reset();
                self.act_soon(c, 100 * MS);
                return Ok(());
            }
            (_, Some(Action::View(action))) => self.view_answered(reply.0 - 1, action, &answer)?,
            (Answer::Ok, Some(_)) => {
                self.granted(c, n, &open_request)?;
            }
            (_, Some(action)) if known => self.refused(c, action, open_request.value.as_deref())?,
            (_, Some(_)) => self.unknown(c, &open_request)?,
        }
        self.next(c)
    }

    fn granted(&mut self, c: usize, n: usize, open_request: &SentRequest) -> Result<(), Violation> {
        let Some(action) = &open_request.action else { return Ok(()) };
        self.oracle.counts.acknowledged += 1;
        let Some(session) = self.clients[c].session else { return Ok(()) };
        if let Some(what) = effect_kind(&Some(action.clone())) {
            self.oracle.record_reply(session, what, true)?;
        }
        let is_own_edit = self.is_application(c) && matches!(action, Action::Edit(_));
        self.oracle.counts.own_edits += u64::from(is_own_edit);
        let client = &mut self.clients[c];
        let (fence, waited_us) = (client.fence, self.time - open_request.since);
        match action {
            Action::Edit(_) => {
                let value = open_request.value.as_deref().unwrap_or_default();
                let revision =
                    self.oracle.check_ok(n, &self.nodes, OkReply { value, fence, waited_us })?;
                client.last_seen = client.last_seen.max(revision);
            }
            // The client has sent this change before. It does not matter which copy was committed: the
            // reply to either of them means that the change took effect.
            Action::Retry(sent) => {
                let of = OkReply { value: &sent.value, fence: None, waited_us };
                self.oracle.check_ok(n, &self.nodes, of)?;
            }
            Action::Remove(spot) => self.oracle.history.check_absent(*spot, open_request.floor)?,
            Action::Transfer(to) => {
                self.oracle.counts.transfers += 1;
                // Another node may have the name of one that is gone.
                let to = to.filter(|to| !self.nodes[*to].is_gone);
                to.map_or(Ok(()), |to| self.oracle.check_transfer(to, open_request.term))?;
            }
            Action::RemoveMember(name) => {
                let member = self.oracle.history.last_state().member_named(name);
                ensure("S18", member.is_none(), || {
                    format!("the removal of {name} was acknowledged, but it is still a member")
                })?;
            }
            Action::Policy(_) => self.oracle.counts.policies += 1,
            Action::FinishUpgrade => self.oracle.counts.upgrades += 1,
            Action::Stage(_) if client.candidate => client.staged.clone_from(&open_request.value),
            Action::Commit | Action::CommitConfirmed { .. } => {
                if let Some(value) = client.staged.take() {
                    let revision = self.oracle.check_ok(
                        n,
                        &self.nodes,
                        OkReply { value: &value, fence, waited_us },
                    )?;
                    client.last_seen = client.last_seen.max(revision);
                }
            }
            Action::Discard => {
                if let Some(value) = client.staged.take() {
                    self.oracle.record_refusal(&value)?;
                }
            }
            Action::Lock(Datastore::Running) => {
                client.fence = self.oracle.history.fence_of(session);
            }
            Action::Lock(_) => client.candidate = true,
            Action::Unlock(Datastore::Running) => client.fence = None,
            Action::Unlock(_) => {
                client.candidate = false;
                client.staged = None;
            }
            Action::Close => {
                self.clients[c].reset();
            }
            _ => {}
        }
        Ok(())
    }

    fn refused(&mut self, c: usize, action: &Action, value: Option<&str>) -> Result<(), Violation> {
        self.oracle.counts.refused += 1;
        if let Some(value) = value {
            self.oracle.record_refusal(value)?;
            // The client knows that the change did not take effect, so the value must never be
            // seen.
            self.sent_edits.retain(|sent| sent.value != value);
        }
        let client = &mut self.clients[c];
        match action {
            Action::Lock(_) => client.plan.clear(),
            Action::Stage(_) | Action::Commit | Action::CommitConfirmed { .. } => {
                let mut rest = vec![Action::Discard];
                if client.candidate {
                    rest.push(Action::Unlock(Datastore::Candidate));
                }
                client.plan = rest.into();
            }
            // The node has ended the session, but does not know yet what happens to the locks.
            Action::Close => client.reset(),
            // Without the candidate, the plan cannot continue.
            Action::Discard => client.plan.clear(),
            _ => {}
        }
        Ok(())
    }

    fn unknown(&mut self, c: usize, open_request: &SentRequest) -> Result<(), Violation> {
        self.oracle.counts.unknown += 1;
        if let (Some(session), Some(what)) =
            (self.clients[c].session, effect_kind(&open_request.action))
        {
            self.oracle.record_reply(session, what, false)?;
        }
        self.clients[c].staged = None;
        if open_request.action == Some(Action::Close) {
            self.clients[c].reset();
        }
        Ok(())
    }

    fn trace_request(
        &mut self,
        c: usize,
        reply: ReplyTo,
        action: Option<&Action>,
        value: Option<&String>,
    ) {
        let (n, session) = (self.clients[c].node, self.clients[c].session);
        let session = session.map(|session| session.id.0);
        self.trace(format_args!(
            "client {c} session {session:?} sends request {} to {n}: {action:?} {value:?}",
            reply.0
        ));
    }
}

/// Returns the event for an operation of the cluster.
pub(in crate::sim) fn operation(
    session: SessionKey,
    message_id: String,
    request: ClusterRequest,
    scope: ViewScope,
) -> SessionEvent {
    let host_keys =
        Some(Arc::new(HostKeys { private: vec![message_id.clone()], public: Vec::new() }));
    let fresh = Entropy { random: [0; 16], authority: None, host_keys };
    SessionEvent::Cluster { session, message_id, request, transaction: None, scope, entropy: fresh }
}

fn brief(answer: &Answer) -> String {
    match answer {
        Answer::Errors(errors) => {
            let texts: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
            format!("error: {}", texts.join("; "))
        }
        other => format!("{other:?}"),
    }
}
