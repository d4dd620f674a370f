//! The requests of this node's sessions, and of the node itself. The node sends them to the leader,
//! again and again, until the log or the leader states the outcome (PROTOCOL O1 to O3, N3).

use crate::agent::access::RequestSource;
use crate::agent::asked::{
    Ack, Conclusion, ForLeader, LeaderRequest, LocalRunning, OnWay, RequestContent,
    RequestedChange, is_too_big,
};
use crate::agent::effects::ToPeer;
use crate::agent::evaluation::Outcome;
use crate::agent::event::{Answer, ReplyTo, Sender};
use crate::agent::head::NotProposed;
use crate::agent::notice::Notice;
use crate::agent::origin::Order;
use crate::agent::session::SessionRole;
use crate::agent::{Agent, Phase, fault};
use crate::base::ids::{LogIndex, SessionKey, Term, TxId};
use crate::base::limits::{
    ACK_REPORT_MS, NO_LEADER_WAIT_MS, RESEND_LONG_MS, RESEND_MAX_MS, RESEND_MS,
};
use crate::base::rules::Rule;
use crate::base::steps::{Steps, Stopped};
use crate::base::time::{Now, Timestamp};
use crate::management::error::RequestError;
use crate::replication::entry::Author;
use crate::replication::message::{Age, Control, PeerMessage};
use crate::replication::state::LockTarget;

/// A request of this node that is not finished.
#[derive(Debug)]
pub(in crate::agent) struct Pending {
    /// `None` if no client waits for an answer, for example because the request is from the node
    /// itself.
    pub(in crate::agent) reply: Option<ReplyTo>,
    /// True if the request commits the candidate. The candidate is busy until the request is
    /// finished.
    pub(in crate::agent) candidate: bool,
    pub(in crate::agent) asked: LeaderRequest,
    pub(super) source: Option<RequestSource>,
    /// For a commit of a candidate: whether it confirms another one. This outlasts the content of `asked`.
    pub(super) confirms: Option<bool>,
    /// The term of the leader to which the request was last sent, or 0 if it was never sent.
    term: Term,
    given: Timestamp,
    /// Milliseconds without an outcome after which the request is sent again.
    resend_ms: u64,
    since: Timestamp,
    pub(super) stage: PendingStage,
}

/// The state of a pending request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingStage {
    Open,
    /// The request changes nothing, and is finished when this entry is applied.
    Unchanged(LogIndex),
    /// The request is applied here, at this index. Until this time, the node waits for the members
    /// that the policy names.
    Applied(LogIndex, Timestamp),
}

impl Agent {
    /// Returns a request of a session.
    pub(super) fn order_of(&self, now: Now, from: Sender, content: RequestContent) -> Order {
        Order {
            reply: Some(from.reply),
            author: Author::Session(from.session),
            identity: self.session.identity_of(from.session),
            at: now.wall,
            candidate: false,
            test_only: false,
            comment: None,
            content,
        }
    }

    /// Adds a request to the pending ones, and sends it to the leader.
    pub(in crate::agent) fn order(&mut self, now: Now, order: Order) {
        let Order { reply, author, identity, at, candidate, test_only, comment, content } = order;
        let mut head = self.request_head(author, identity.user.clone(), at);
        let txid = head.txid;
        let session = author.session();
        let held = session.map(|session| self.held_by(session)).unwrap_or_default();
        let open = session.and_then(|session| self.session.open.get(&session.id));
        head.message_id = open.and_then(|open| open.message_id.clone());
        head.transaction = open.and_then(|open| open.transaction.clone());

        let is_new = Age { ms: 0, on_way_ms: 0, at: now.monotonic };
        let age = open.and_then(|open| open.age).unwrap_or(is_new);
        let view =
            open.and_then(|open| open.scope.member.clone()).filter(|_| content.change().is_some());
        let comment = match view.as_ref().filter(|name| *name != self.own_name()) {
            Some(name) => {
                Some(format!("{} for member {name}", comment.as_deref().unwrap_or("edit")))
            }
            None => comment,
        };
        let asked = LeaderRequest {
            head,
            identity,
            held,
            age,
            test_only,
            comment,
            view,
            content,
            conditions: open.map(|open| open.conditions.clone()).unwrap_or_default(),
            empties_candidate: false,
        };
        let pending = Pending {
            reply,
            candidate,
            confirms: asked.content.confirms(),
            asked,
            source: open.map(|open| open.source.clone()),
            term: Term(0),
            given: now.monotonic,
            resend_ms: RESEND_MS,
            since: now.monotonic,
            stage: PendingStage::Open,
        };
        self.session.pending.insert(txid, pending);
        self.note_oldest_pending();
        self.give(now, txid);
    }

    /// Removes a request that is finished.
    fn take_pending(&mut self, txid: TxId) -> Option<Pending> {
        let pending = self.session.pending.remove(&txid)?;
        self.note_oldest_pending();
        Some(pending)
    }

    /// Forgets the pending requests for whose content `is_done` returns true. No client waits for
    /// them.
    pub(in crate::agent) fn forget_pending(&mut self, is_done: impl Fn(&RequestContent) -> bool) {
        self.session.pending.retain(|_, pending| !is_done(&pending.asked.content));
        self.note_oldest_pending();
    }

    /// Call this after each change of the set of pending requests.
    fn note_oldest_pending(&mut self) {
        self.origin.oldest_pending = self.session.pending.keys().next().map(|oldest| oldest.seq);
    }

    /// Returns the locks that the session holds, as far as this node has applied the log (PROTOCOL
    /// O3).
    fn held_by(&self, session: SessionKey) -> Vec<(LockTarget, LogIndex)> {
        let own = self.state.locks.iter().filter(|lock| lock.session == session);
        own.map(|lock| (lock.target, lock.fence)).collect()
    }

    /// Sends a request to the leader, if there is one (PROTOCOL O1).
    fn give(&mut self, now: Now, txid: TxId) {
        let term = self.node.term();
        let leads = self.head.state().is_some();
        let leader = self.node.leader().filter(|leader| *leader != self.parameters.incarnation);
        let is_known = self.origin.are_participants_known;
        let is_up = self.phase != Phase::Recovering && is_known;
        let Some(pending) = self.session.pending.get_mut(&txid) else { return };
        if pending.stage != PendingStage::Open || !leads && leader.is_none() {
            return;
        }
        if !is_up && !pending.asked.content.announces_boot() {
            // The leader does not know this boot yet, or its participants.
            return;
        }
        let is_new = pending.term == Term(0);
        // Another node may be wrong about the disks, so it asks the leader.
        let is_stuck = leads && self.peers.stuck_since.is_some();
        let needs_room = (is_stuck || self.node.lacks_room()) && pending.asked.needs_room()
            || is_stuck && pending.asked.is_command();
        if is_new && needs_room {
            return self.fail(txid, vec![fault::storage_full()]);
        }
        pending.given = now.monotonic;
        if leads {
            pending.term = term;
            return self.notices.push(Notice::Requested(txid));
        }

        let asked = pending.asked.clone();
        let Some(to) = leader else { return };
        let on_way = OnWay { to, to_term: term, age: self.age_for_leader(now, &asked), is_new };
        let tree = &self.state.running.view(asked.member(&self.state));
        let here = LocalRunning { revision: self.state.revision, tree };
        let steps = Steps::only(self.parameters.steps_at_once);
        match asked.to_wire(on_way, &self.schema, here, &steps) {
            Ok(message) => self.send_to_leader(txid, on_way, message),
            Err(Stopped) => self.prepare_beside(now, on_way, asked),
        }
    }

    /// Sends a request that was converted on a thread of its own. If there is another leader now,
    /// the request is converted again, because the leader may need another form.
    pub(in crate::agent) fn prepared(
        &mut self,
        now: Now,
        txid: TxId,
        on_way: OnWay,
        outcome: Outcome,
    ) {
        let Outcome::ForLeader(message) = outcome else { return };
        if let Some(pending) = self.session.pending.get_mut(&txid) {
            (pending.given, pending.resend_ms) =
                (now.monotonic, pending.resend_ms.max(RESEND_LONG_MS));
        }
        if self.node.leader() == Some(on_way.to) && self.node.term() == on_way.to_term {
            self.send_to_leader(txid, on_way, message);
        } else {
            self.give(now, txid);
        }
    }

    fn send_to_leader(&mut self, txid: TxId, on_way: OnWay, message: ForLeader) {
        let is_open = |pending: &&mut Pending| pending.stage == PendingStage::Open;
        let Some(pending) = self.session.pending.get_mut(&txid).filter(is_open) else { return };
        // A copy that was sent in the meantime may still be committed.
        let is_new = pending.term == Term(0);
        match message {
            ForLeader::Request(request) if is_new && is_too_big(&request) => {
                self.fail(txid, vec![fault::not_proposed(&NotProposed::TooBig)]);
            }
            ForLeader::Request(request) => {
                pending.term = on_way.to_term;
                let conditions = &pending.asked.conditions;
                let message = match pending.asked.view.clone() {
                    view if !conditions.is_empty() => {
                        PeerMessage::RequestIf(conditions.clone(), view, request)
                    }
                    Some(member) => PeerMessage::RequestFor(member, request),
                    None => PeerMessage::Request(request),
                };
                self.effects.sends.push(ToPeer { to: on_way.to, message });
            }
            ForLeader::Errors(errors) if is_new || pending.asked.test_only => {
                self.fail(txid, errors)
            }
            ForLeader::Errors(_) | ForLeader::Nothing => {}
        }
    }

    /// Records that a request is in the log. In a cluster of one, it is never sent again, so its
    /// content is dropped to free memory.
    pub(in crate::agent) fn logged(&mut self, txid: TxId) {
        if self.peers.alone
            && let Some(pending) = self.session.pending.get_mut(&txid)
        {
            pending.asked.content = RequestContent::Logged;
        }
    }

    /// Sends all requests without an outcome again, for example because the leader, its term or the
    /// connection to it is new.
    pub(in crate::agent) fn give_all(&mut self, now: Now) {
        let open: Vec<TxId> = self.session.pending.keys().copied().collect();
        for txid in open {
            match self.session.pending.get(&txid).map(|pending| pending.stage) {
                Some(PendingStage::Open) => self.give(now, txid),
                Some(PendingStage::Applied(index, until)) => {
                    self.await_ack(now, Ack { txid, index, until });
                }
                Some(PendingStage::Unchanged(_)) | None => {}
            }
        }
    }

    /// Sends requests again that may be lost. Answers requests that have waited too long for a
    /// leader or for space on the disk.
    pub(in crate::agent) fn look_after_pending(&mut self, now: Now) {
        let full_since = self.node.lacks_room().then_some(Timestamp::default());
        let full_since = full_since.or(self.peers.stuck_since);
        let alone_since = self.leaderless_since.or(full_since);
        let is_named = |pending: &Pending| pending.asked.head.transaction.is_some();
        let waited = |pending: &Pending| {
            alone_since.is_some_and(|since| {
                now.monotonic.ms_since(since.max(pending.since)) >= NO_LEADER_WAIT_MS
            })
        };
        let is_due = |pending: &Pending| match pending.stage {
            PendingStage::Open => {
                waited(pending) || now.monotonic.ms_since(pending.given) >= pending.resend_ms
            }
            PendingStage::Applied(_, until) => now.monotonic >= until,
            PendingStage::Unchanged(_) => full_since.is_some() && waited(pending),
        };
        let due: Vec<TxId> = self
            .session
            .pending
            .iter()
            .filter(|(_, own)| is_due(own))
            .map(|(txid, _)| *txid)
            .collect();
        for txid in due {
            let Some(pending) = self.session.pending.get_mut(&txid) else { continue };
            match pending.stage {
                PendingStage::Open | PendingStage::Unchanged(_)
                    if waited(pending) && pending.reply.is_some() =>
                {
                    let error = match pending.term {
                        // A named request may have been sent before, and may still be committed.
                        Term(0) if full_since.is_some() && !is_named(pending) => {
                            fault::storage_full()
                        }
                        Term(0) if full_since.is_some() => fault::outcome_unknown(txid),
                        Term(0) => fault::no_leader(),
                        _ => fault::outcome_unknown(txid),
                    };
                    self.fail(txid, vec![error]);
                }
                PendingStage::Open
                    if now.monotonic.ms_since(pending.given) >= pending.resend_ms =>
                {
                    // Set the time even if there is no leader, so that the next attempt does not
                    // follow at once.
                    pending.given = now.monotonic;
                    if pending.asked.may_be_long() {
                        pending.resend_ms = pending.resend_ms.saturating_mul(2).min(RESEND_MAX_MS);
                    }
                    self.give(now, txid);
                }
                PendingStage::Applied(_, until)
                    if now.monotonic >= until.plus_ms(ACK_REPORT_MS) =>
                {
                    self.acknowledged(now, txid, None);
                }
                PendingStage::Open | PendingStage::Unchanged(_) | PendingStage::Applied(..) => {}
            }
        }
    }

    /// Returns when `look_after_pending` has something to do.
    pub(in crate::agent) fn pending_due(&self) -> Option<Timestamp> {
        let alone = self.peers.alone;
        let due = |pending: &Pending| match pending.stage {
            // In a cluster of one, a request that is in the log cannot get lost. A request that the
            // leader has postponed is sent again.
            PendingStage::Open
                if alone && matches!(pending.asked.content, RequestContent::Logged) =>
            {
                None
            }
            PendingStage::Open => Some(pending.given.plus_ms(pending.resend_ms)),
            PendingStage::Applied(_, until) => Some(until.plus_ms(ACK_REPORT_MS)),
            PendingStage::Unchanged(_) => None,
        };
        self.session.pending.values().filter_map(due).min()
    }

    /// Handles the conclusion of the leader of `term` about a request that is not in the log. It
    /// counts only if the request was last sent to this leader (PROTOCOL O2).
    pub(in crate::agent) fn concluded(
        &mut self,
        now: Now,
        txid: TxId,
        term: Term,
        conclusion: Conclusion,
    ) {
        let Some(pending) = self.session.pending.get_mut(&txid) else { return };
        let is_last = pending.term == term || !self.rules.hold(Rule::LastLeaderBelieved);
        if !is_last || pending.stage != PendingStage::Open {
            return;
        }
        match conclusion {
            Conclusion::Abort(errors) => self.fail(txid, errors),
            Conclusion::Unchanged(index) => {
                pending.stage = PendingStage::Unchanged(index);
                self.session.unchanged.push(txid);
                self.finish_unchanged(now);
            }
        }
    }

    /// Finishes the requests that change nothing, when this node has applied the data that they
    /// were compared with. Their ok promises as much as the ok of a change: all members that the
    /// policy names show these data too.
    pub(in crate::agent) fn finish_unchanged(&mut self, now: Now) {
        let applied = self.applied;
        for txid in std::mem::take(&mut self.session.unchanged) {
            let Some(pending) = self.session.pending.get(&txid) else { continue };
            let index = match pending.stage {
                PendingStage::Unchanged(at) if at <= applied => at,
                PendingStage::Unchanged(_) | PendingStage::Open | PendingStage::Applied(..) => {
                    self.session.unchanged.push(txid);
                    continue;
                }
            };
            let changes = !pending.asked.test_only && pending.asked.content.change().is_some();
            if !pending.asked.test_only && pending.candidate {
                let is_named = pending.asked.head.transaction.is_some();
                self.candidate_unchanged(is_named);
            }
            self.committed(now, txid, index, changes);
        }
    }

    /// Returns whether a session has asked to change the data that a provisional change can have.
    fn changes_own_data(&self, asked: &LeaderRequest) -> bool {
        let Some(session) = asked.session().filter(|_| !asked.test_only) else { return false };
        self.state.running.layout().is_none() && asked.content.change().is_some()
            || self.session.scope_of(session).is_local
                && asked.member(&self.state) == self.own_name()
    }

    /// Finishes a request with ok.
    pub(in crate::agent) fn succeed(&mut self, txid: TxId) {
        let Some(pending) = self.take_pending(txid) else { return };
        if pending.asked.head.author.is_provisional() {
            self.notices.push(Notice::ProvisionalDecided(Ok(())));
        }
        if self.changes_own_data(&pending.asked) {
            self.notices.push(Notice::OwnDataChanged);
        }
        if let Some(reply) = pending.reply {
            let answer =
                self.transaction_answer(&pending).unwrap_or_else(|| self.answer_of(&pending.asked));
            self.answer(reply, answer);
        }
        if pending.candidate {
            self.session.candidate_resolved();
        }
    }

    /// Finishes a request with errors.
    pub(super) fn fail(&mut self, txid: TxId, errors: Vec<RequestError>) {
        let Some(pending) = self.take_pending(txid) else { return };
        self.facts.failed = self.facts.failed.saturating_add(1);
        self.view_is_stale = true;
        if let RequestContent::Control(body) = &pending.asked.content {
            if let Control::Token(token)
            | Control::LearnerToken(token)
            | Control::Invite(token, _) = &**body
            {
                self.session.token_secrets.remove(&token.digest);
            }
            self.session.leaving.take_if(|_| **body == Control::Remove(txid.incarnation));
        }
        if pending.asked.head.author.is_provisional() {
            return self.notices.push(Notice::ProvisionalDecided(Err(errors)));
        }
        if let (Some(RequestedChange::Initial(_)), None) =
            (pending.asked.content.change(), pending.reply)
        {
            let why = self.first_error(&errors);
            return self.give_up(format!("the initial configuration was refused: {why}"));
        }
        if let (Some(RequestedChange::Replace(..)), None) =
            (pending.asked.content.change(), pending.reply)
        {
            return tracing::error!(
                error = self.first_error(&errors),
                "startup is not valid, so running stays as it was"
            );
        }
        if let Some(reply) = pending.reply {
            self.answer(reply, Answer::Errors(errors));
        } else {
            tracing::warn!(
                %txid,
                error = self.first_error(&errors),
                "a request that this node made by itself was refused"
            );
        }
        if pending.candidate {
            self.session.candidate_resolved();
        }
    }

    /// Answers all requests of sessions with `outcome-unknown`.
    pub(in crate::agent) fn answer_pending(&mut self) {
        let open = self.session.pending.iter().filter(|(_, pending)| pending.reply.is_some());
        for txid in open.map(|(txid, _)| *txid).collect::<Vec<TxId>>() {
            self.fail(txid, vec![fault::outcome_unknown(txid)]);
        }
    }

    /// Answers the undecided requests of a session whose end is applied. Its changes and locks can
    /// no longer take effect (PROTOCOL A3, A4).
    pub(super) fn end_pending_of(&mut self, session: SessionKey) {
        let is_its = |pending: &Pending| {
            pending.asked.session() == Some(session) && pending.stage == PendingStage::Open
        };
        let over: Vec<TxId> = self
            .session
            .pending
            .iter()
            .filter(|(_, pending)| is_its(pending))
            .map(|(txid, _)| *txid)
            .collect();
        for txid in over {
            // The end of a session voids its later changes and locks, but no other requests.
            let closed = self.session.pending.get(&txid).is_some_and(|pending| {
                matches!(
                    pending.asked.content,
                    RequestContent::Change(_)
                        | RequestContent::Lock(_)
                        | RequestContent::Unlock(_)
                        | RequestContent::Shared(_)
                )
            });
            let error = if closed {
                fault::operation_failed("the session is over")
            } else {
                fault::outcome_unknown(txid)
            };
            self.fail(txid, vec![error]);
        }
    }
}

impl SessionRole {
    /// Takes the reply handle out of a pending request. The caller must answer the client.
    pub(in crate::agent) fn take_reply(&mut self, txid: TxId) -> Option<ReplyTo> {
        self.pending.get_mut(&txid)?.reply.take()
    }

    /// Returns whether the session has a request without an outcome.
    pub(super) fn has_open_request(&self, session: SessionKey) -> bool {
        self.pending.values().any(|pending| {
            pending.asked.session() == Some(session) && pending.stage == PendingStage::Open
        })
    }

    /// Returns whether a request to end this session is pending.
    pub(in crate::agent) fn is_ending(&self, session: SessionKey) -> bool {
        let ends = |pending: &Pending| match &pending.asked.content {
            RequestContent::SessionEnd(ended) => *ended == session,
            RequestContent::Change(_)
            | RequestContent::Lock(_)
            | RequestContent::Unlock(_)
            | RequestContent::Shared(_)
            | RequestContent::Control(_)
            | RequestContent::Logged => false,
        };
        self.pending.values().any(ends)
    }

    /// Returns a request for the leader on this node, unless it has its outcome.
    pub(in crate::agent) fn open_request(&self, txid: TxId) -> Option<LeaderRequest> {
        let pending = self.pending.get(&txid)?;
        (pending.stage == PendingStage::Open).then(|| pending.asked.clone())
    }
}
