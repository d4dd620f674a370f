//! Passes the messages and the connections of other members to the roles.

use crate::agent::core::Core;
use crate::agent::core::Phase;
use crate::agent::input::SnapshotContent;
use crate::agent::member::long_entries::RaftFrame;
use crate::agent::member::quarantine::prepare_rejoin;
use crate::agent::peers::Peers;
use crate::agent::peers::divergence_reports::DivergenceReport;
use crate::agent::request::leader_request::{Conclusion, PendingAck};
use crate::agent::request::validation::{ReceivedValidation, ValidationId};
use crate::agent::sharing::ShareEvent;
use crate::agent::{Agent, errors};
use crate::limits::ACK_TIMEOUT_MS;
use crate::logging;
use crate::raft::SnapshotDelivery;
use crate::replication::message::TxRequest;
use crate::replication::message::{Keepalive, PeerMessage};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Now;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::state::view::JoinProgress;

const DISK_RESTORED: &str =
    "the log contains a later boot of this member, so its disk is an older copy";

impl Agent {
    /// Handles a message. The connection has authenticated `from` as its sender.
    pub(crate) fn on_peer_message(&mut self, now: Now, from: Incarnation, message: PeerMessage) {
        self.ctx.now = now;
        if self.ctx.parameters.was_quarantined {
            self.quarantine("this node was quarantined before and has not joined again yet");
        }

        if self.ctx.phase == Phase::Quarantined && message == PeerMessage::Removed {
            return self.member.stop_after_removal(&self.ctx);
        }

        let follows = self.ctx.phase == Phase::Quarantined
            && matches!(message, PeerMessage::FollowTakeover(_));
        if !self.ctx.is_operating() && !follows {
            return;
        }

        if Peers::is_removed_member(&self.ctx.core, from) && self.ctx.rules.hold(Rule::SeatsSpeak) {
            logging::debug!(%from, "dropped a message of a removed member");
            // Tell it again, because it may not have got the first message about its removal.
            return Peers::send_removed(&mut self.ctx.core, from);
        }

        if !self.ctx.pair.admit_message(&self.ctx.core, from, &message) {
            return;
        }

        self.ctx.peers.track_busy_leader(&mut self.ctx.core, from, &message);
        let condition = self.member.condition(&self.ctx);
        self.ctx.peers.wake_up(&mut self.ctx.core, condition, from);
        self.ctx.peers.track_receipt_use(from, &message);
        self.dispatch_peer_message(from, message);
        self.ctx.peers.track_rival_leader(&self.ctx.core, &self.ctx.pair);
        self.route_events();
        self.poll_leader_change();
    }

    #[expect(clippy::too_many_lines, reason = "one short arm for each message")]
    fn dispatch_peer_message(&mut self, from: Incarnation, message: PeerMessage) {
        let ctx = &mut self.ctx;
        match message {
            PeerMessage::Consensus { frame, lane, large } => {
                self.member.on_raft_frame(
                    ctx,
                    from,
                    lane,
                    RaftFrame { bytes: frame, long_entries: large },
                );
            }
            PeerMessage::Hello { boot, last, receiver_acked } => {
                ctx.peers.log_ends.insert(from, last);
                ctx.peers.on_hello(&mut ctx.core, from, boot, receiver_acked)
            }
            PeerMessage::Keepalive(keepalive) => self.on_keepalive(from, &keepalive),
            PeerMessage::KeepaliveOk(ok) => {
                ctx.peers.record_ungated_lease(&ctx.core, &ok);
                ctx.peers.on_keepalive_ok(&mut ctx.core, &ok);
            }
            PeerMessage::GatedKeepaliveOk { ok, is_cleared } => {
                ctx.peers.record_gated_lease(&ctx.core, &ok, is_cleared);
                ctx.peers.on_keepalive_ok(&mut ctx.core, &ok);
            }
            PeerMessage::Applied { index } => {
                if ctx.peers.on_applied(&ctx.core, from, index) {
                    self.leader.send_complete_acks(ctx);
                }
            }
            PeerMessage::Receipt(last) => {
                if ctx.peers.on_receipt(&ctx.core, from, last) {
                    self.leader.send_complete_acks(ctx);
                }
            }
            PeerMessage::Stored(durable) if ctx.node.leader() == Some(from) => {
                ctx.node.handle_stored(durable)
            }
            PeerMessage::Stored(_) => {}
            PeerMessage::Request(request) => {
                self.leader.on_forwarded_request(ctx, from, *request, None)
            }
            PeerMessage::RequestForView(member, request) => {
                self.leader.on_forwarded_request(ctx, from, *request, Some(member))
            }
            PeerMessage::ConditionalRequest((etags, contents), view, request) => {
                let conditions = ChangeConditions { etags, contents, exemption: None };
                self.leader.on_forwarded_request(
                    ctx,
                    from,
                    TxRequest { conditions, ..*request },
                    view,
                )
            }
            PeerMessage::ExemptRequest(conditions, view, request) => {
                let request = TxRequest { conditions: *conditions, ..*request };
                self.leader.on_forwarded_request(ctx, from, request, view)
            }
            PeerMessage::Validator(status) => self.leader.on_validator_status(ctx, status),
            PeerMessage::Abort { txid, term, errors } => {
                let conclusion = Conclusion::Abort(errors::decode(&errors));
                self.session.on_conclusion(ctx, txid, term, conclusion);
            }
            PeerMessage::Unchanged { txid, term, read_index } => {
                self.session.on_conclusion(ctx, txid, term, Conclusion::Unchanged(read_index));
            }
            PeerMessage::AckDone { txid, missing } => {
                self.session.on_ack_report(ctx, txid, Some(&missing))
            }
            PeerMessage::AwaitAck { txid, index, within_ms } => {
                if ctx.node.is_leader() && txid.incarnation == from {
                    let until = ctx.now.monotonic.plus_ms(within_ms.min(ACK_TIMEOUT_MS));
                    self.leader.await_ack(ctx, PendingAck { txid, index, deadline: until });
                }
            }
            PeerMessage::RetiredPrepare | PeerMessage::RetiredOffer => {}
            PeerMessage::ScopedPrepare(prepare, scope) => self.member.on_validation_request(
                ctx,
                ReceivedValidation::new(ctx.now, from, prepare, *scope),
            ),
            PeerMessage::PrepareForView(member, prepare, scope) => {
                self.member.on_validation_request(
                    ctx,
                    ReceivedValidation::new(ctx.now, from, prepare, *scope).in_view_of(member),
                )
            }
            PeerMessage::Verdict { term, slot, kind, verdict } => {
                self.leader.on_verdict(ctx, from, ValidationId { term, slot, kind }, verdict)
            }
            PeerMessage::SlotAbort { term, slot } => self.member.on_slot_aborted(ctx, term, slot),
            PeerMessage::Removed => self.session.on_removed(ctx),
            PeerMessage::SessionQuery { session } => {
                self.session.on_session_query(ctx, from, session)
            }
            PeerMessage::SessionReply { session, open } => {
                self.session.on_session_query_reply(ctx, from, session, open)
            }
            PeerMessage::Shared(message) => {
                self.handle_share_event(ShareEvent::Message(from, *message))
            }
            PeerMessage::Working => ctx.node.mark_busy(from),
            PeerMessage::Diverged { index, found } => {
                self.on_divergence_report(from, DivergenceReport { index, found_digest: found });
            }
            PeerMessage::Resync { index } => self.member.on_resync_allowed(ctx, from, index),
            PeerMessage::StaleDisk => Peers::on_stale_disk_claim(&mut ctx.core, DISK_RESTORED),
            PeerMessage::Quarantined { token } => self.session.replace_member(ctx, from, token),
            PeerMessage::Vacated { term } => ctx.peers.record_vacated(term),
            PeerMessage::ExpiryQuery { term } => {
                ctx.peers.on_expiry_query(&mut ctx.core, from, term)
            }
            PeerMessage::ExpiryReply { term, within_ms } => {
                ctx.peers.on_expiry_reply(&ctx.core, from, term, within_ms)
            }
            PeerMessage::Settings(settings) => {
                ctx.peers.settings.record_member_info(&mut ctx.core, from, &settings);
                ctx.peers.settings.on_settings(from, settings);
            }
            PeerMessage::ModelOffer { boot, mut offer, forecast: prospect } => {
                offer.prospect = Some(prospect);
                ctx.view_is_stale |= ctx.switchover.record_offer(from, boot, *offer)
            }
            PeerMessage::DryRun(order) => ctx.switchover.record_dry_run_order(order),
            PeerMessage::LeaderPreference(preference) => {
                ctx.peers.preferences.record(ctx.now.monotonic, from, preference)
            }
            PeerMessage::Pair(report) => ctx.pair.on_report(&ctx.core, from, report),
            PeerMessage::Activity(report) => {
                ctx.peers.remote_hooks.on_report(&mut ctx.core, from, report)
            }
            PeerMessage::FollowTakeover(secret) => self.follow_survivor(from, secret),
            PeerMessage::SwitchModels(order) => {
                ctx.core.switchover.record_order(ctx.core.now.monotonic, order)
            }
            PeerMessage::Reachable(members) => {
                ctx.peers.links.record_report(ctx.now, from, members)
            }
        }
    }

    /// Handles a new connection to a member. Both of its lanes (`Lane`) are open.
    pub(crate) fn on_peer_connected(&mut self, now: Now, peer: Incarnation) {
        self.ctx.now = now;
        // Tell a removed member again. The first `Removed` message is lost if the removal closes
        // the connection too early.
        let is_member = |incarnation| self.ctx.state.member(incarnation).is_some();
        let was_member = peer.0 < self.ctx.state.next_incarnation;
        if is_member(self.ctx.parameters.incarnation) && was_member && !is_member(peer) {
            Peers::send_removed(&mut self.ctx.core, peer);
        }

        self.ctx.peers.on_connected(&mut self.ctx.core, &mut self.ctx.pair, peer);
        if let Some(member) = self.ctx.core.state.member(peer) {
            self.ctx.core.info.foreign_members.forget(&member.address);
        }

        // Send again what may have been lost.
        self.handle_share_event(ShareEvent::LinkChanged(peer));
        self.leader.restart_validations_for(&mut self.ctx, peer);
        self.route_events();

        if self.ctx.node.leader() == Some(peer) {
            self.session.forward_all(&mut self.ctx);
            self.route_events();
        }
        self.poll_leader_change();
    }

    /// Handles the loss of a connection: it was closed, or no message arrived in time.
    pub(crate) fn on_peer_lost(&mut self, now: Now, peer: Incarnation) {
        self.ctx.now = now;
        // A new leader does not wait for its predecessor, because that would delay every failover.
        // Nor does it wait for a card that has asked to become a learner.
        let is_expected = self.ctx.node.leader() != Some(peer)
            && !self.ctx.pair.must_demote_partner(&self.ctx.core, &self.ctx.peers);
        if self.ctx.peers.connected().contains(&peer) && is_expected {
            self.leader.await_reconnect(&mut self.ctx, peer);
        }

        self.ctx.peers.on_disconnected(&mut self.ctx.core, &mut self.ctx.pair, peer);
        self.session.audit_for_origin(&mut self.ctx, peer, 0);

        self.leader.restart_validations_for(&mut self.ctx, peer);
        self.route_events();

        self.session.continue_kills_without(&mut self.ctx, peer);
        self.route_events();

        self.handle_share_event(ShareEvent::LinkChanged(peer));
        self.poll_leader_change();
    }

    /// Handles the keepalive of a member that asks for a read lease.
    fn on_keepalive(&mut self, from: Incarnation, keepalive: &Keepalive) {
        // A diverged member sends no keepalives, so the sender is in service.
        if self.ctx.peers.clear_diverged(from) {
            self.member.expedite_handover(&self.ctx);
        }

        if !self.ctx.peers.record_keepalive(&mut self.ctx.core, from, keepalive) {
            return;
        }

        let delays_commits = self
            .leader
            .delays_ack(self.ctx.now, self.ctx.peers.visible_index(&self.ctx.core, from));
        self.ctx.peers.answer_keepalive(&mut self.ctx.core, from, keepalive, delays_commits);
        self.leader.send_complete_acks(&mut self.ctx);
    }

    /// Handles a snapshot from `from` that is durable here, with its state and the Raft frame that
    /// was sent after it.
    pub fn on_snapshot_received(
        &mut self,
        now: Now,
        from: Incarnation,
        snapshot: SnapshotContent,
        frame: &[u8],
    ) {
        self.ctx.now = now;
        if self.ctx.pair.is_muted(&self.ctx.core) || !self.ctx.pair.accepts_leader(&self.ctx.core) {
            return;
        }

        self.member.step_raft(&mut self.ctx, from, frame, Vec::new());
        self.route_events();

        // Keep the state only if Raft will install this snapshot. It may prefer one of an earlier
        // leader, which can be newer.
        if self.ctx.node.pending_snapshot() == Some(snapshot.meta.position) {
            self.member.on_snapshot_received(snapshot);
        }
        self.poll_leader_change();
    }

    /// Handles the end of the transfer of a snapshot to a member.
    pub(crate) fn on_snapshot_sent(
        &mut self,
        now: Now,
        to: Incarnation,
        delivery: SnapshotDelivery,
    ) {
        self.ctx.now = now;
        if delivery == SnapshotDelivery::Arrived {
            self.ctx.info.refused_peers.remove(&to);
        }

        self.ctx.node.snapshot_sent(to, delivery);
        self.poll_leader_change();
    }

    /// Quarantines this member, because its disk is an older copy. If there are no other members,
    /// the node ends.
    pub(in crate::agent) fn quarantine(&mut self, why: &str) {
        if !self.ctx.is_operating() || !prepare_rejoin(&mut self.ctx, why) {
            return;
        }

        self.member.abort_prepared(&mut self.ctx);
        self.ctx.discard_head();
        self.ctx.pair.disarm();
        self.ctx.phase = Phase::Quarantined;
        self.ctx.view_is_stale = true;
        self.session.answer_open_requests(&mut self.ctx);
    }

    /// Returns whether a long entry of this member is being read.
    pub fn is_reading_from(&self, member: Incarnation) -> bool {
        self.member.is_decoding_from(member)
    }
}

impl Core {
    /// Records how many bytes of a snapshot have arrived, for the status.
    pub(in crate::agent) fn set_snapshot_progress(
        &mut self,
        received_bytes: u64,
        total_bytes: u64,
    ) {
        self.info.join_progress = Some(JoinProgress { received_bytes, size_bytes: total_bytes });
        self.view_is_stale = true;
    }
}
