//! The agent makes all decisions. It handles events (`step`) and returns effects (`take_effects`).
//! It uses no clock, random numbers, sockets or files.
//!
//! A node first applies its log. It is `Ready` when its `NodeUp` is applied and a confirmed commit
//! that the restart ended is rolled back. Then NETCONF opens. A node decides requests on its
//! candidate at once. The leader evaluates requests on running on its `head`, the state after
//! everything proposed. These requests are answered when their log entry is applied.

pub(crate) mod effects;
pub(crate) mod event;

mod access;
mod asked;
mod evaluated;
pub(crate) mod evaluation;
mod fault;
mod head;
pub(crate) mod input;
#[cfg(any(test, feature = "sim"))]
pub(crate) mod inspect;
pub(crate) mod leader;
pub(crate) mod member;
mod notice;
mod origin;
mod parameters;
mod peers;
mod question;
mod read_index;
pub(crate) mod recording;
pub(crate) mod replay;
mod routing;
mod session;
pub(crate) mod sharing;
mod status;
mod switchover;
pub(crate) mod takeover;
mod views;

#[cfg(test)]
mod tests;

use crate::agent::asked::{Ack, Conclusion};
use crate::agent::effects::{Effects, Persist};
use crate::agent::evaluation::queue::Evaluations;
use crate::agent::event::{Answer, ReplyTo, Sender, SessionEvent};
use crate::agent::head::Head;
use crate::agent::input::{AgentStart, SnapshotContent};
use crate::agent::leader::LeaderRole;
use crate::agent::member::MemberRole;
use crate::agent::member::long_entries::RaftFrame;
use crate::agent::member::participants::Participants;
use crate::agent::notice::Notice;
use crate::agent::origin::Origin;
use crate::agent::peers::Peers;
use crate::agent::peers::claims::Claim;
use crate::agent::question::{ArrivedQuestion, QuestionId};
use crate::agent::session::SessionRole;
use crate::agent::sharing::{ShareEvent, Sharing};
use crate::agent::views::Indexes;
use crate::api::hook::{CallId, HookAnswer};
use crate::base::ids::{Incarnation, LogIndex, Revision, Term};
use crate::base::limits::ACK_TIMEOUT_MS;
use crate::base::rules::{Rule, Rules};
use crate::base::time::{Now, Timestamp};
use crate::management::view::JoinProgress;
use crate::raft::{Delivery, LogPosition, RaftNode, RaftStartError, Ready, SnapshotMeta};
use crate::replication::entry::Entry;
use crate::replication::message::{PeerMessage, Room, Verdict};
use crate::replication::state::State;
use crate::yang::schema::Schema;
use crate::yang::tree::Tree;
use crate::yang::validate::Index;
pub(crate) use fault::UNFOUNDED;
pub(crate) use parameters::{KeptAcrossSwitch, ModelParameters, Parameters, SeedParameters};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

const RESTORED: &str = "the log contains a later boot of this member, so its disk is an older copy";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The node applies its log, until its `NodeUp` is applied.
    Recovering,
    /// The node waits for the rollback of a confirmed commit that the restart ended, and for the
    /// initial configuration.
    Starting,
    /// The node has no data and no cluster, but listens for members, so it may have lost its disk.
    /// It serves nobody until `cluster-init`, or until it joins a cluster.
    Unfounded,
    Ready,
    /// The disk is an older copy. The member no longer takes part in the cluster, and asks the
    /// others to remove it, so that it can join again.
    Quarantined,
    /// The node cannot continue and will end. It applies and decides nothing any more.
    Stopped,
}

/// The agent.
///
/// Invariant: `state` is the result of the applied entries, which are committed and durable.
/// `head.state` also contains the entries that were proposed since. No answer is sent while it
/// depends on one of these.
pub(crate) struct Agent {
    schema: Arc<Schema>,
    parameters: Parameters,
    misfits: fn(&Arc<Schema>, &Tree) -> Vec<String>,
    rules: Rules,
    node: RaftNode,
    state: State,
    applied: LogIndex,
    applied_term: Term,
    phase: Phase,
    /// True if clients of NETCONF are served.
    is_open: bool,
    /// The term and the leader that `look_around` has seen last.
    watched: (Term, Option<Incarnation>),
    leaderless_since: Option<Timestamp>,
    peers: Peers,
    /// The free space on the disk of this node.
    room: Room,
    session: SessionRole,
    leader: LeaderRole,
    member: MemberRole,
    head: Head,
    /// Invariant: empty between two inputs of the agent.
    notices: Vec<Notice>,
    /// The validation indexes of running. On the leader, they belong to the head.
    indexes: Indexes,
    evaluations: Evaluations,
    origin: Origin,
    /// The answers of the participants of this leader that are not counted yet.
    own_votes: VecDeque<(QuestionId, Verdict)>,
    /// The log index of the last commit that started or extended the pending confirmed commit, and
    /// the time at which this node applied it.
    confirmed_since: Option<(LogIndex, Timestamp)>,
    /// True while the member role applies no entries, because its data differ from the log.
    is_diverged: bool,
    switchover: switchover::Switchover,
    sharing: Sharing,
    rights: access::KnownRights,
    view_is_stale: bool,
    facts: status::Facts,
    effects: Effects,
}

impl Agent {
    /// Creates an agent that has not started yet.
    ///
    /// # Errors
    /// If the log contradicts itself.
    pub(crate) fn new(start: AgentStart) -> Result<Self, RaftStartError> {
        let AgentStart {
            schema,
            mut parameters,
            raft,
            log,
            state,
            room,
            conversion,
            misfits,
            rules,
        } = start;
        let applied = log.base();
        let mut node = RaftNode::new(&raft, log)?;
        let (models, seed) = (Arc::clone(&schema), state.running.shared.seed);
        node.check_entries_with(Box::new(move |bytes| Entry::read(bytes, &models, seed).map(drop)));
        let required = parameters.required.iter();
        let required =
            required.map(|it| (it.name.clone(), question::RequiredData::new(&schema, &it.paths)));
        let participants = Participants::new(parameters.participants.clone(), required.collect());
        let view = state.view(parameters.incarnation);
        let running = (state.revision, &view);
        Ok(Self {
            session: SessionRole::new(parameters.datastores.may_commit().then_some(running)),
            leader: LeaderRole::default(),
            member: MemberRole::new(participants, conversion),
            head: Head::default(),
            notices: Vec::new(),
            indexes: Indexes { own: Index::empty(seed), others: BTreeMap::new() },
            evaluations: Evaluations::default(),
            origin: Origin::new(),
            own_votes: VecDeque::new(),
            confirmed_since: None,
            is_diverged: false,
            switchover: switchover::Switchover::new(
                parameters.incarnation,
                schema.schema_id,
                &parameters.models,
            ),
            peers: Peers::new(parameters.models.note.and_then(|it| it.vacated)),
            sharing: Sharing::with_copies(std::mem::take(&mut parameters.models.kept.copies)),
            schema,
            parameters,
            misfits,
            rules,
            node,
            state,
            applied: applied.index,
            applied_term: applied.term,
            phase: Phase::Recovering,
            is_open: false,
            watched: (Term(0), None),
            leaderless_since: None,
            room,
            rights: access::KnownRights::default(),
            view_is_stale: true,
            facts: status::Facts { snapshot_index: applied.index, ..Default::default() },
            effects: Effects::default(),
        })
    }

    /// Starts the agent. The only member of a cluster elects itself, others wait for a leader.
    pub(crate) fn start(&mut self, now: Now) {
        self.feed(self.applied, None);
        self.load_provisional();
        self.members_changed();
        self.pass_time(now, self.condition());
        self.leaderless_since = Some(now.monotonic);
        if self.peers.alone {
            self.node.campaign();
        }
        self.announce(now);
    }

    /// Handles an event of a session. The answer is among the effects of this step or a later one.
    pub(crate) fn step(&mut self, now: Now, reply: ReplyTo, event: SessionEvent) {
        if self.phase == Phase::Quarantined {
            return self.step_quarantined(now, reply, event);
        }
        match event {
            SessionEvent::Open(client) => self.open_session(now, reply, client),
            SessionEvent::Request {
                session,
                message_id,
                request,
                transaction,
                scope,
                conditions,
            } => {
                tracing::debug!(session = session.id.0, message_id, "request");
                self.session.note_request(session, request.name(), message_id, transaction);
                self.session.note_scope(session, scope, conditions);
                self.request(now, Sender { reply, session }, request);
            }
            SessionEvent::Cluster { session, message_id, request, transaction, scope, fresh } => {
                tracing::debug!(session = session.id.0, message_id, "request");
                self.session.note_request(session, request.name(), message_id, transaction);
                self.session.note_scope(session, scope, Default::default());
                self.cluster_request(now, Sender { reply, session }, request, fresh);
            }
            SessionEvent::Read { wait_ms } => self.read(now, reply, wait_ms),
            SessionEvent::Join(join) => self.join_request(now, reply, join),
            SessionEvent::Invite(secret, invitee) => self.invite(now, reply, secret, invitee),
            SessionEvent::Initial { user, edit } => {
                self.first_configuration(now, reply, user, edit)
            }
            SessionEvent::Attend(report) => self.attend(now, reply, report),
            SessionEvent::Share(request) => self.share(now, ShareEvent::Request(reply, request)),
            SessionEvent::Logins(change) => self.change_logins(now, reply, change),
            SessionEvent::Earlier(name) => self.tell_earlier(reply, name),
            SessionEvent::Ended(session) => {
                self.end_session(now, session, reply);
                self.session.free_early_id(session.id);
            }
        }
        self.pass_on(now);
        self.look_around(now);
    }

    /// Handles a message. The connection has authenticated `from` as its sender.
    pub(crate) fn peer(&mut self, now: Now, from: Incarnation, message: PeerMessage) {
        if self.parameters.was_quarantined {
            self.quarantine("this node was quarantined before and has not joined again yet");
        }
        if self.phase == Phase::Quarantined && message == PeerMessage::Removed {
            return self.end_after_removal(now);
        }
        let follows = self.phase == Phase::Quarantined && matches!(message, PeerMessage::Follow(_));
        if !self.takes_part() && !follows {
            return;
        }
        if self.is_removed_member(from) && self.rules.hold(Rule::SeatsSpeak) {
            tracing::debug!(%from, "dropped a message of a removed member");
            // Tell it again, because it may not have got the first message about its removal.
            return self.say_goodbye(from);
        }
        self.dispatch_peer(now, from, message);
        self.pass_on(now);
        self.look_around(now);
    }

    #[expect(clippy::too_many_lines, reason = "one short arm for each message")]
    fn dispatch_peer(&mut self, now: Now, from: Incarnation, message: PeerMessage) {
        match message {
            PeerMessage::Consensus { frame, lane, large } => {
                self.frame_came(now, from, lane, RaftFrame { bytes: frame, large });
            }
            PeerMessage::Hello { boot, last, you_acked } => {
                self.peers.logs.insert(from, last);
                self.heard_hello(now, from, boot, you_acked)
            }
            PeerMessage::Keepalive(keepalive) => self.heard_keepalive(now, from, &keepalive),
            PeerMessage::KeepaliveOk(ok) => self.heard_keepalive_ok(now, &ok),
            PeerMessage::Applied { index } => {
                if self.heard_applied(from, index) {
                    self.look_after_acks(now);
                }
            }
            PeerMessage::Request(request) => self.take_request(now, from, *request, None),
            PeerMessage::RequestFor(member, request) => {
                self.take_request(now, from, *request, Some(member))
            }
            PeerMessage::RequestIf(conditions, view, request) => self.take_request(
                now,
                from,
                crate::replication::message::TxRequest { conditions, ..*request },
                view,
            ),
            PeerMessage::Abort { txid, term, errors } => {
                let conclusion = Conclusion::Abort(fault::decode(&errors));
                self.concluded(now, txid, term, conclusion);
            }
            PeerMessage::Unchanged { txid, term, read_index } => {
                self.concluded(now, txid, term, Conclusion::Unchanged(read_index));
            }
            PeerMessage::AckDone { txid, missing } => self.acknowledged(now, txid, Some(&missing)),
            PeerMessage::AwaitAck { txid, index, within_ms } => {
                if self.node.is_leader() && txid.incarnation == from {
                    let until = now.monotonic.plus_ms(within_ms.min(ACK_TIMEOUT_MS));
                    self.wait_for_members(now, Ack { txid, index, until });
                }
            }
            PeerMessage::Prepare(it) => {
                self.prepare(now, ArrivedQuestion::new(now, from, it, None))
            }
            PeerMessage::ScopedPrepare(it, scope) => {
                self.prepare(now, ArrivedQuestion::new(now, from, it, Some(*scope)))
            }
            PeerMessage::PrepareFor(member, it, scope) => self
                .prepare(now, ArrivedQuestion::new(now, from, it, Some(*scope)).in_view_of(member)),
            PeerMessage::Vote { term, slot, ask, verdict } => {
                self.handle_vote(now, from, QuestionId { term, slot, ask }, verdict)
            }
            PeerMessage::SlotAbort { term, slot } => self.slot_aborted(now, term, slot),
            PeerMessage::Removed => self.was_removed(),
            PeerMessage::SessionQuery { session } => self.session_queried(from, session),
            PeerMessage::SessionIs { session, open } => self.session_is(now, from, session, open),
            PeerMessage::Shared(message) => self.share(now, ShareEvent::Message(from, *message)),
            PeerMessage::Working => self.node.is_at_work(from),
            PeerMessage::Diverged { index, found } => {
                self.heard_divergence(now, from, Claim { index, found });
            }
            PeerMessage::Rebuild { index } => self.may_rebuild(now, from, index),
            PeerMessage::Restored => self.accused(RESTORED),
            PeerMessage::Quarantined { token } => self.replace_member(now, from, token),
            PeerMessage::Vacated { term } => self.heard_vacated(term),
            PeerMessage::Settings(settings) => self.peers.settings.heard(from, settings),
            PeerMessage::Offer { boot, offer } => {
                self.view_is_stale |= self.switchover.hear(from, boot, offer)
            }
            PeerMessage::TriedOffer { boot, mut offer, prospect } => {
                offer.prospect = Some(prospect);
                self.view_is_stale |= self.switchover.hear(from, boot, *offer)
            }
            PeerMessage::DryRun(order) => self.switchover.order_dry_run(order),
            PeerMessage::Prefers(preference) => {
                self.peers.preferences.heard(now.monotonic, from, preference)
            }
            PeerMessage::Follow(secret) => self.follow_survivor(from, secret),
            PeerMessage::SwitchModels(order) => self.switchover.obey(now.monotonic, order),
            PeerMessage::Reaches(members) => self.peers.links.heard(now, from, members),
        }
    }

    /// Handles the loss of a connection: it was closed, or no message arrived in time.
    pub(crate) fn peer_lost(&mut self, now: Now, peer: Incarnation) {
        // A new leader does not wait for its predecessor, because that would delay every failover.
        if self.peers.connected().contains(&peer) && self.node.leader() != Some(peer) {
            self.await_reconnect(now, peer);
        }
        self.lose(peer);
        self.audit_for(peer, 0);

        self.ask_again_without(now, peer);
        self.pass_on(now);
        self.kill_without(now, peer);
        self.pass_on(now);
        self.share(now, ShareEvent::LinkChanged(peer));
        self.look_around(now);
    }

    /// Handles a snapshot from `from` that is durable here, with its state and the Raft frame that
    /// was sent after it.
    pub(crate) fn snapshot_arrived(
        &mut self,
        now: Now,
        from: Incarnation,
        snapshot: SnapshotContent,
        frame: &[u8],
    ) {
        self.consensus_came(now, from, frame, Vec::new());
        self.pass_on(now);
        // Keep the state only if Raft will install this snapshot. It may prefer one of an earlier
        // leader, which can be newer.
        if self.node.pending_snapshot() == Some(snapshot.meta.position) {
            self.member.received_snapshot(snapshot);
        }
        self.look_around(now);
    }

    /// Handles the end of the transfer of a snapshot to a member.
    pub(crate) fn snapshot_sent(&mut self, now: Now, to: Incarnation, delivery: Delivery) {
        if delivery == Delivery::Arrived {
            self.facts.refused.remove(&to);
        }
        self.node.snapshot_sent(to, delivery);
        self.look_around(now);
    }

    /// Notes how many bytes of a snapshot have arrived, for the status.
    pub(crate) fn snapshot_progress(&mut self, arrived: u64, of: u64) {
        self.facts.join_progress = Some(JoinProgress { received_bytes: arrived, size_bytes: of });
        self.view_is_stale = true;
    }

    /// Handles the answer of a participant to a call.
    pub(crate) fn hook_answered(&mut self, now: Now, call: CallId, answer: HookAnswer) {
        self.participant_started(now, call);
        self.pass_on(now);
        self.participant_answered(now, call, answer);
    }

    /// Handles the passage of time. Call it at the time that `wake_at` returns, or later.
    pub(crate) fn tick(&mut self, now: Now) {
        if !self.takes_part() {
            self.peers.ticked_to(now);
            return self.say_quarantined(now);
        }
        self.report_setting(now);
        self.pass_on(now);
        self.look_after_witnesses();
        self.pass_time(now, self.condition());
        self.slot_deadline(now);
        self.pass_on(now);
        self.participant_deadline(now);
        self.pass_on(now);
        self.look_around(now);
        self.look_after_pending(now);
        self.pass_on(now);
        self.look_after_acks(now);
        self.look_after_late_acks(now);
        self.pass_on(now);
        self.look_after_kills(now);
        self.pass_on(now);
        self.look_after_reads(now);
        self.look_after_divergence(now);
        self.look_after_shortage(now);
        if let Some(silent) = self.look_after_links(now, self.condition()) {
            self.leader.note_silent(now.monotonic, silent.into_iter());
        }
        self.fall_back_when_due(now);
        self.share(now, ShareEvent::Tick);
        self.duties(now);
    }

    /// Returns the time at which `tick` has something to do.
    pub(crate) fn wake_at(&self, now: Now) -> Option<Timestamp> {
        if !self.takes_part() {
            return Some(self.member.say_quarantined_at());
        }
        let due = [
            self.peers.tick_due(),
            self.rollback_due(now),
            self.leader.vote_deadline(),
            self.member.participants_deadline(),
            self.pending_due(),
            self.ack_due(now),
            self.session.kill_due(),
            self.session.reads_due(),
            self.opening_due(),
            self.switchover.due(now.monotonic).filter(|_| self.peers.alone),
            self.own_data_due(),
            self.member.commit_index_due(),
        ];
        due.into_iter().flatten().min()
    }

    /// Returns the effects of all events since the last call.
    pub(crate) fn take_effects(&mut self, now: Now) -> Effects {
        debug_assert!(self.notices.is_empty(), "each input passes its notices on");
        self.go_on_after_events(now);
        self.ready_after_startup(now);
        while self.takes_part()
            && !self.writes_long()
            && let Some(ready) = self.node.ready()
        {
            self.take_ready(now, ready);
            self.look_around(now);
            self.lead_alone();
            self.duties(now);
            self.ready_when_started(now);
            self.go_on_after_events(now);
        }
        // A switch ends this agent, so it comes after all entries that Raft has ready.
        if self.takes_part() && !self.writes_long() && self.effects.persist.is_empty() {
            self.look_after_models(now);
            self.pass_on(now);
        }
        if self.node.take_snapshot_wanted() {
            self.effects.snapshot_wanted = true;
        }
        if self.view_is_stale {
            self.effects.view = Some(Arc::new(self.view(now)));
            self.view_is_stale = false;
        }
        self.keep_up_peers(now, self.condition());
        self.say_quarantined(now);
        self.take_finished_effects()
    }

    /// Does the work that waits for the end of an event. A vote can free the candidate, and a commit
    /// of the candidate can begin a vote.
    fn go_on_after_events(&mut self, now: Now) {
        loop {
            while self.begin_waiting_request(now) {
                self.pass_on(now);
            }
            self.go_on_with_shared(now);
            self.pass_on(now);
            if self.own_votes.is_empty() {
                break;
            }

            // The answers of this member have waited until now, so that the end of one vote never runs
            // in the middle of the beginning of another.
            while let Some((question, verdict)) = self.own_votes.pop_front() {
                self.handle_vote(now, self.parameters.incarnation, question, verdict);
                self.pass_on(now);
            }
        }

        self.ask_for_reads(now);
        self.ask_for_conclusions(now);
    }

    /// Elects this node if it is the only member. An entry that was just applied may have removed
    /// the others.
    fn lead_alone(&mut self) {
        if self.peers.alone && self.node.leader().is_none() && self.takes_part() {
            self.node.campaign();
        }
    }

    fn take_ready(&mut self, now: Now, ready: Ready) {
        let Ready { number, sync, persist, messages, persisted_messages, .. } = ready;
        for message in messages {
            self.consensus(message, true);
        }
        let persist = Persist { number, sync, is_long: self.is_long(&persist), write: persist };
        self.write(now, persist, persisted_messages);
        if let Some(meta) = ready.snapshot {
            self.install(now, &meta);
        }
        self.apply_all(now, &ready.committed);
        for read in &ready.read_states {
            self.read_index_came(&read.context, read.index);
            self.leadership_proven(&read.context);
        }
        self.release_barriers(now);
        self.pass_on(now);
    }

    /// Handles a change of the term or of the leader, if there was one since the last call. Sends
    /// all open requests of this node to a new leader.
    fn look_around(&mut self, now: Now) {
        let seen = (self.node.term(), self.node.leader());
        if seen == self.watched {
            return;
        }
        let previous = std::mem::replace(&mut self.watched, seen);
        let own = Some(self.parameters.incarnation);
        if previous.1 == own {
            self.stop_leading();
            self.vacate_address();
        }
        if seen.1 == own {
            self.head.elected(now.monotonic);
            self.leader.elected();
        }
        if let Some(leader) = seen.1
            && self.facts.last_leader != Some((seen.0, leader))
        {
            // The first leader that a node hears of may have been elected long ago.
            let is_new = self.facts.last_leader.is_some() || seen.1 == own;
            self.facts.last_leader = Some((seen.0, leader));
            if !self.peers.alone {
                let name = self.state.member(leader).map(|member| &*member.name);
                tracing::info!(leader = name, term = seen.0.0, "a leader was elected");
            }
            self.facts.last_leadership_change = is_new.then_some(now.wall);
            self.facts.leadership_changes = self.facts.leadership_changes.saturating_add(1);
        }
        self.leaderless_since = match (seen.1, self.leaderless_since) {
            (Some(_), _) => None,
            (None, Some(since)) => Some(since),
            (None, None) => Some(now.monotonic),
        };
        self.view_is_stale = true;
        self.session.ask_reads_again();
        self.member.forget_long_entry();
        self.end_contacts(now);
        if seen.1.is_some() && seen.1 != own {
            self.give_all(now);
            self.pass_on(now);
        }
        if seen.1 == own && !self.rules.hold(Rule::NoOpFirst) {
            self.begin_to_lead(now);
        }
    }

    /// Discards everything that this node keeps as the leader of this term (PROTOCOL L1).
    fn stop_leading(&mut self) {
        if !self.rules.hold(Rule::HeadEnds) {
            return;
        }
        self.stop_deciding();
        self.end_decisions();
        self.own_votes.clear();
        self.switchover.stop_leading();
        self.member.forget_transfers();
    }

    /// Returns for how many milliseconds this node has known no leader.
    fn leaderless_ms(&self, now: Now) -> u64 {
        self.leaderless_since.map_or(0, |since| now.monotonic.ms_since(since))
    }

    /// Returns the name of this member according to the applied log.
    fn own_name(&self) -> &str {
        self.state.name_of(self.parameters.incarnation)
    }

    /// Returns running as this member has it according to the applied log.
    fn own_view(&self) -> Tree {
        self.state.view(self.parameters.incarnation)
    }

    /// Returns the revision of running that is applied.
    pub(crate) fn revision(&self) -> Revision {
        self.state.revision
    }

    /// Returns the index of the last applied entry.
    pub(crate) fn applied(&self) -> LogIndex {
        self.applied
    }

    /// Returns the index of the last entry in the newest snapshot on this node.
    pub(crate) fn snapshot_index(&self) -> LogIndex {
        self.facts.snapshot_index
    }

    /// Returns the content and the position of a snapshot that is taken now.
    pub(crate) fn snapshot(&self) -> SnapshotContent {
        let position = LogPosition { index: self.applied, term: self.applied_term };
        let meta = SnapshotMeta { position, conf_state: self.node.conf_state() };
        SnapshotContent { meta, state: self.state.clone() }
    }

    /// Offers a durable snapshot to members that are behind, and shortens the log in memory.
    pub(crate) fn snapshot_written(&mut self, snapshot: SnapshotMeta) {
        let index = snapshot.position.index;
        self.facts.snapshot_index = index;
        self.node.offer_snapshot(snapshot);
        self.compact_log(index);
    }

    fn answer(&mut self, reply: ReplyTo, answer: Answer) {
        self.effects.answers.push((reply, answer));
    }

    /// Stops deciding. Entries that were proposed may still be committed.
    fn stop_deciding(&mut self) {
        self.head.end();
        self.indexes.others.clear();
    }
}
