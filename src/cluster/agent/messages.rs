//! Passes the messages and the connections of other members to the roles.

use crate::agent::asked::{Ack, Conclusion};
use crate::agent::context::Context;
use crate::agent::context::Phase;
use crate::agent::input::SnapshotContent;
use crate::agent::member::long_entries::RaftFrame;
use crate::agent::member::quarantine::prepare_rejoin;
use crate::agent::peers::Peers;
use crate::agent::peers::claims::Claim;
use crate::agent::question::{ArrivedQuestion, QuestionId};
use crate::agent::sharing::ShareEvent;
use crate::agent::{Agent, fault};
use crate::limits::ACK_TIMEOUT_MS;
use crate::logging;
use crate::raft::Delivery;
use crate::replication::message::TxRequest;
use crate::replication::message::{Keepalive, PeerMessage};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Now;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::management::view::JoinProgress;

const RESTORED: &str = "the log contains a later boot of this member, so its disk is an older copy";

impl Agent {
    /// Handles a message. The connection has authenticated `from` as its sender.
    pub(crate) fn peer(&mut self, now: Now, from: Incarnation, message: PeerMessage) {
        self.around.now = now;
        if self.around.parameters.was_quarantined {
            self.quarantine("this node was quarantined before and has not joined again yet");
        }

        if self.around.phase == Phase::Quarantined && message == PeerMessage::Removed {
            return self.member.end_after_removal(&self.around);
        }

        let follows =
            self.around.phase == Phase::Quarantined && matches!(message, PeerMessage::Follow(_));
        if !self.around.takes_part() && !follows {
            return;
        }

        if Peers::is_removed_member(&self.around.context, from)
            && self.around.rules.hold(Rule::SeatsSpeak)
        {
            logging::debug!(%from, "dropped a message of a removed member");
            // Tell it again, because it may not have got the first message about its removal.
            return Peers::say_goodbye(&mut self.around.context, from);
        }

        if !self.around.pair.admits(&self.around.context, from, &message) {
            return;
        }

        self.around.peers.note_work(&mut self.around.context, from, &message);
        let own = self.member.condition(&self.around);
        self.around.peers.wake_up(&mut self.around.context, own, from);
        self.around.peers.note_clients(from, &message);
        self.dispatch_peer(from, message);
        self.around.peers.watch_rival(&self.around.context, &self.around.pair);
        self.pass_on();
        self.look_around();
    }

    #[expect(clippy::too_many_lines, reason = "one short arm for each message")]
    fn dispatch_peer(&mut self, from: Incarnation, message: PeerMessage) {
        let around = &mut self.around;
        match message {
            PeerMessage::Consensus { frame, lane, large } => {
                self.member.frame_came(around, from, lane, RaftFrame { bytes: frame, large });
            }
            PeerMessage::Hello { boot, last, you_acked } => {
                around.peers.logs.insert(from, last);
                around.peers.heard_hello(&mut around.context, from, boot, you_acked)
            }
            PeerMessage::Keepalive(keepalive) => self.heard_keepalive(from, &keepalive),
            PeerMessage::KeepaliveOk(ok) => {
                around.peers.support_ungated(&around.context, &ok);
                around.peers.heard_keepalive_ok(&mut around.context, &ok);
            }
            PeerMessage::GatedKeepaliveOk { ok, is_cleared } => {
                around.peers.support_gated(&around.context, &ok, is_cleared);
                around.peers.heard_keepalive_ok(&mut around.context, &ok);
            }
            PeerMessage::Applied { index } => {
                if around.peers.heard_applied(&around.context, from, index) {
                    self.leader.look_after_acks(around);
                }
            }
            PeerMessage::Received(last) => {
                if around.peers.heard_receipt(&around.context, from, last) {
                    self.leader.look_after_acks(around);
                }
            }
            PeerMessage::Stored(durable) if around.node.leader() == Some(from) => {
                around.node.heard_stored(durable)
            }
            PeerMessage::Stored(_) => {}
            PeerMessage::Request(request) => self.leader.take_request(around, from, *request, None),
            PeerMessage::RequestFor(member, request) => {
                self.leader.take_request(around, from, *request, Some(member))
            }
            PeerMessage::RequestIf((etags, contents), view, request) => {
                let conditions = ChangeConditions { etags, contents, exemption: None };
                self.leader.take_request(around, from, TxRequest { conditions, ..*request }, view)
            }
            PeerMessage::ExemptRequest(conditions, view, request) => {
                let request = TxRequest { conditions: *conditions, ..*request };
                self.leader.take_request(around, from, request, view)
            }
            PeerMessage::Validator(news) => self.leader.hear_of_validator(around, news),
            PeerMessage::Abort { txid, term, errors } => {
                let conclusion = Conclusion::Abort(fault::decode(&errors));
                self.session.concluded(around, txid, term, conclusion);
            }
            PeerMessage::Unchanged { txid, term, read_index } => {
                self.session.concluded(around, txid, term, Conclusion::Unchanged(read_index));
            }
            PeerMessage::AckDone { txid, missing } => {
                self.session.acknowledged(around, txid, Some(&missing))
            }
            PeerMessage::AwaitAck { txid, index, within_ms } => {
                if around.node.is_leader() && txid.incarnation == from {
                    let until = around.now.monotonic.plus_ms(within_ms.min(ACK_TIMEOUT_MS));
                    self.leader.wait_for_members(around, Ack { txid, index, until });
                }
            }
            PeerMessage::RetiredPrepare | PeerMessage::RetiredOffer => {}
            PeerMessage::ScopedPrepare(prepare, scope) => {
                self.member.prepare(around, ArrivedQuestion::new(around.now, from, prepare, *scope))
            }
            PeerMessage::PrepareFor(member, prepare, scope) => self.member.prepare(
                around,
                ArrivedQuestion::new(around.now, from, prepare, *scope).in_view_of(member),
            ),
            PeerMessage::Vote { term, slot, ask, verdict } => {
                self.leader.handle_vote(around, from, QuestionId { term, slot, ask }, verdict)
            }
            PeerMessage::SlotAbort { term, slot } => self.member.slot_aborted(around, term, slot),
            PeerMessage::Removed => self.session.was_removed(around),
            PeerMessage::SessionQuery { session } => {
                self.session.session_queried(around, from, session)
            }
            PeerMessage::SessionIs { session, open } => {
                self.session.session_is(around, from, session, open)
            }
            PeerMessage::Shared(message) => self.share(ShareEvent::Message(from, *message)),
            PeerMessage::Working => around.node.is_at_work(from),
            PeerMessage::Diverged { index, found } => {
                self.heard_divergence(from, Claim { index, found });
            }
            PeerMessage::Rebuild { index } => self.member.may_rebuild(around, from, index),
            PeerMessage::Restored => Peers::accused(&mut around.context, RESTORED),
            PeerMessage::Quarantined { token } => self.session.replace_member(around, from, token),
            PeerMessage::Vacated { term } => around.peers.heard_vacated(term),
            PeerMessage::ExpiryQuery { term } => {
                around.peers.expiry_queried(&mut around.context, from, term)
            }
            PeerMessage::ExpiryIs { term, within_ms } => {
                around.peers.heard_expiry(&around.context, from, term, within_ms)
            }
            PeerMessage::Settings(settings) => {
                around.peers.settings.note_facts(&mut around.context, from, &settings);
                around.peers.settings.heard(from, settings);
            }
            PeerMessage::TriedOffer { boot, mut offer, prospect } => {
                offer.prospect = Some(prospect);
                around.view_is_stale |= around.switchover.hear(from, boot, *offer)
            }
            PeerMessage::DryRun(order) => around.switchover.order_dry_run(order),
            PeerMessage::Prefers(preference) => {
                around.peers.preferences.heard(around.now.monotonic, from, preference)
            }
            PeerMessage::Pair(report) => around.pair.heard_report(&around.context, from, report),
            PeerMessage::Activity(report) => {
                around.peers.turns.heard(&mut around.context, from, report)
            }
            PeerMessage::Follow(secret) => self.follow_survivor(from, secret),
            PeerMessage::SwitchModels(order) => {
                around.context.switchover.obey(around.context.now.monotonic, order)
            }
            PeerMessage::Reaches(members) => around.peers.links.heard(around.now, from, members),
        }
    }

    /// Handles a new connection to a member. Both of its lanes (`Lane`) are open.
    pub(crate) fn peer_connected(&mut self, now: Now, peer: Incarnation) {
        self.around.now = now;
        // Tell a removed member again. The first `Removed` message is lost if the removal closes
        // the connection too early.
        let is_member = |incarnation| self.around.state.member(incarnation).is_some();
        let had_a_seat = peer.0 < self.around.state.next_incarnation;
        if is_member(self.around.parameters.incarnation) && had_a_seat && !is_member(peer) {
            Peers::say_goodbye(&mut self.around.context, peer);
        }

        self.around.peers.greet(&mut self.around.context, &mut self.around.pair, peer);
        if let Some(member) = self.around.context.state.member(peer) {
            self.around.context.facts.foreign.forget(&member.address);
        }

        // Send again what may have been lost.
        self.share(ShareEvent::LinkChanged(peer));
        self.leader.ask_again_without(&mut self.around, peer);
        self.pass_on();

        if self.around.node.leader() == Some(peer) {
            self.session.give_all(&mut self.around);
            self.pass_on();
        }
        self.look_around();
    }

    /// Handles the loss of a connection: it was closed, or no message arrived in time.
    pub(crate) fn peer_lost(&mut self, now: Now, peer: Incarnation) {
        self.around.now = now;
        // A new leader does not wait for its predecessor, because that would delay every failover.
        // Nor does it wait for a card that has said that it leaves.
        let is_expected = self.around.node.leader() != Some(peer)
            && !self.around.pair.partner_yields(&self.around.context, &self.around.peers);
        if self.around.peers.connected().contains(&peer) && is_expected {
            self.leader.await_reconnect(&mut self.around, peer);
        }

        self.around.peers.lose(&mut self.around.context, &mut self.around.pair, peer);
        self.session.audit_for(&mut self.around, peer, 0);

        self.leader.ask_again_without(&mut self.around, peer);
        self.pass_on();

        self.session.kill_without(&mut self.around, peer);
        self.pass_on();

        self.share(ShareEvent::LinkChanged(peer));
        self.look_around();
    }

    /// Handles the keepalive of a member that asks for a read lease.
    fn heard_keepalive(&mut self, from: Incarnation, keepalive: &Keepalive) {
        // A diverged member sends no keepalives, so the sender is in service.
        if self.around.peers.serves_again(from) {
            self.member.may_give_leadership_away(&self.around);
        }

        if !self.around.peers.note_keepalive(&mut self.around.context, from, keepalive) {
            return;
        }

        let delays_commits = self
            .leader
            .delays_ack(self.around.now, self.around.peers.shown_by(&self.around.context, from));
        self.around.peers.answer_keepalive(
            &mut self.around.context,
            from,
            keepalive,
            delays_commits,
        );
        self.leader.look_after_acks(&mut self.around);
    }

    /// Handles a snapshot from `from` that is durable here, with its state and the Raft frame that
    /// was sent after it.
    pub fn snapshot_arrived(
        &mut self,
        now: Now,
        from: Incarnation,
        snapshot: SnapshotContent,
        frame: &[u8],
    ) {
        self.around.now = now;
        if self.around.pair.keeps_silence(&self.around.context)
            || !self.around.pair.accepts_leader(&self.around.context)
        {
            return;
        }

        self.member.consensus_came(&mut self.around, from, frame, Vec::new());
        self.pass_on();

        // Keep the state only if Raft will install this snapshot. It may prefer one of an earlier
        // leader, which can be newer.
        if self.around.node.pending_snapshot() == Some(snapshot.meta.position) {
            self.member.received_snapshot(snapshot);
        }
        self.look_around();
    }

    /// Handles the end of the transfer of a snapshot to a member.
    pub(crate) fn snapshot_sent(&mut self, now: Now, to: Incarnation, delivery: Delivery) {
        self.around.now = now;
        if delivery == Delivery::Arrived {
            self.around.facts.refused.remove(&to);
        }

        self.around.node.snapshot_sent(to, delivery);
        self.look_around();
    }

    /// Quarantines this member, because its disk is an older copy. If there are no other members,
    /// the node ends.
    pub(super) fn quarantine(&mut self, why: &str) {
        if !self.around.takes_part() || !prepare_rejoin(&mut self.around, why) {
            return;
        }

        self.member.abort_prepared(&mut self.around);
        self.around.stop_deciding();
        self.around.pair.disarm();
        self.around.phase = Phase::Quarantined;
        self.around.view_is_stale = true;
        self.session.answer_open_requests(&mut self.around);
    }

    /// Returns whether a long entry of this member is being read.
    pub fn is_reading_from(&self, member: Incarnation) -> bool {
        self.member.is_reading_from(member)
    }
}

impl Context {
    /// Notes how many bytes of a snapshot have arrived, for the status.
    pub(super) fn snapshot_progress(&mut self, arrived: u64, of: u64) {
        self.facts.join_progress = Some(JoinProgress { received_bytes: arrived, size_bytes: of });
        self.view_is_stale = true;
    }
}
