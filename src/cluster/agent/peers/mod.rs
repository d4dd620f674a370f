//! The other members: their connections, their read leases, and the entries that they have applied
//! (PROTOCOL M2, ACK, F20).

mod disks;
pub(in crate::agent) mod divergence_reports;
mod durable_index;
mod followers;
mod idle;
mod leader_failures;
mod leader_preference;
mod leases;
mod links;
mod receipts;
mod refused_nodes;
mod remote_hooks;
pub(in crate::agent) mod settings;
mod successors;
pub(in crate::agent) mod tenure;
mod virtual_ip;
pub(super) mod witness;

use crate::agent::core::{Core, Phase};
use crate::agent::effects::{Lease, MemberList, ToPeer};
use crate::agent::pair::PairController;
use crate::agent::peers::divergence_reports::ReceivedDivergence;
use crate::agent::request::access_control::UnauditedChanges;
use crate::agent::sharing::ApplicationReports;
use crate::limits::{BUSY_LEADER_MS, KEEPALIVE_MS, LEASE_MS};
use crate::logging;
use crate::raft::{LogPosition, MessageKind, Outgoing};
use crate::replication::message::{FreeSpace, Lane, PeerMessage};
use crate::rules::Rule;
use quorate_model::base::ids::{Boot, Incarnation, LogIndex, Term, TxId};
use quorate_model::base::time::{Now, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the other members, as far as this node knows it.
pub(in crate::agent) struct Peers {
    /// True if the membership has no other member (not a partition). Nothing is sent, and Raft gets no ticks.
    pub(in crate::agent) is_standalone: bool,
    ticked_at: Timestamp,
    /// True if this member may sleep until the next heartbeat.
    pub(in crate::agent) is_idle: bool,
    connected: BTreeSet<Incarnation>,
    /// The boot counters of the connected members that have sent their `Hello`.
    boots: BTreeMap<Incarnation, u64>,
    pub(in crate::agent) links: links::KnownLinks,
    pub(in crate::agent) virtual_ip: virtual_ip::VirtualIpState,
    pub(in crate::agent) preferences: leader_preference::Preferences,
    pub(in crate::agent) settings: settings::SettingsExchange,
    /// The ends of the logs that members have reported since this node has last known a leader.
    pub(in crate::agent) log_ends: BTreeMap<Incarnation, LogPosition>,
    /// The other members that have reported diverged data.
    pub(in crate::agent) divergence_reports: BTreeMap<Incarnation, ReceivedDivergence>,
    /// The changes that their origins may not have audited yet. Only a leader uses it.
    pub(in crate::agent) unaudited_changes: UnauditedChanges,
    /// True if a member whose key is not known here has tried to connect since the last connection
    /// to a known member.
    has_seen_unknown_member: bool,
    /// The time at which the next keepalive is sent.
    next_keepalive_at: Timestamp,
    keepalive_sent_at: Timestamp,
    /// The latest time of the leader's clock that was received, and the term of that leader.
    leader_clock: Option<(Term, Timestamp)>,
    lease_end: Timestamp,
    /// The term of the leader that gave the lease.
    lease_term: Term,
    /// After a gap between two leases: the entry that must be applied before the new lease counts.
    catch_up_index: Option<LogIndex>,
    /// The state of each other member. Only a leader uses it.
    followers: BTreeMap<Incarnation, FollowerState>,
    /// The members whose removal was applied here lately, with the time. They may still hold a read
    /// lease.
    removed_members: BTreeMap<Incarnation, Timestamp>,
    /// The current or a previous leader, and the time since which it has sent nothing but `Working`.
    busy_leader: Option<(Incarnation, Timestamp)>,
    /// The last lease that was published to readers.
    published_lease: Option<Lease>,
    /// The last list of members that was published to the transport, without its index.
    published_members: MemberList,
    /// True if the certificate authority was published to the transport.
    has_published_authority: bool,
    /// The last entry that this member has reported to the leader, as applied or with a receipt.
    reported_applied: LogIndex,
    receipts: receipts::Receipts,
    /// The members whose disks are full, as the leader reported last.
    disks_full: Vec<Incarnation>,
    /// Since when full disks have prevented a majority from storing entries.
    pub(in crate::agent) quorum_full_since: Option<Timestamp>,
    /// A committed entry for which this member's disk had no space, until it is applied.
    missed_commit: Option<LogIndex>,
    /// A copy of the application reports that `Sharing` has collected.
    pub(in crate::agent) applications: ApplicationReports,
    pub(in crate::agent) leader_failures: leader_failures::LeaderFailures,
    pub(in crate::agent) tenures: tenure::Tenures,
    pub(in crate::agent) remote_hooks: remote_hooks::RemoteHooks,
}

/// The current ability of this member to write, to lead and to answer reads.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemberCondition {
    /// True while a long write is not durable. Raft is paused meanwhile.
    pub(super) has_long_write: bool,
    /// True if this member should not lead.
    pub(super) is_overloaded: bool,
    /// True if its disk or its thread is too slow.
    pub(super) is_slow: bool,
    pub(super) may_answer_reads: bool,
    /// True if a required application is absent.
    pub(super) is_application_missing: bool,
}

/// The state of a follower, as the leader knows it.
#[derive(Debug, Clone, Copy, Default)]
struct FollowerState {
    /// The time of its last keepalive; at first the time of the election.
    last_seen: Timestamp,
    /// The time at which it last got a lease; at first the time of the election (PROTOCOL F20).
    leased_at: Timestamp,
    /// The time, by this leader's clock, at which it sent the latest message that the member has
    /// answered in this term.
    answered_at: Option<Timestamp>,
    applied: LogIndex,
    /// The last entry for which it has given a receipt.
    receipt_index: LogIndex,
    /// True if it last confirmed new entries with a receipt.
    gives_receipts: bool,
    /// The last entry that this leader has announced to it as durable.
    announced_index: LogIndex,
    confirmed_age: Option<(LogIndex, u64)>,
    /// True if the member should not lead, for example because its disk or thread is too slow.
    is_overloaded: bool,
    free_space: FreeSpace,
    /// The latest time at which its last lease can end.
    lease_end: Timestamp,
    /// When a keepalive was sent and when it arrived, if its answer waits for the next heartbeat.
    deferred_keepalive: Option<(Timestamp, Timestamp)>,
}

impl Peers {
    /// Returns the state before the log is read. The virtual addresses up to `vacated_term` are released.
    pub(in crate::agent) fn new(vacated_term: Option<Term>) -> Self {
        Self {
            is_standalone: true,
            ticked_at: Timestamp::default(),
            is_idle: false,
            connected: BTreeSet::new(),
            links: links::KnownLinks::default(),
            virtual_ip: virtual_ip::VirtualIpState::new(vacated_term),
            settings: settings::SettingsExchange::default(),
            preferences: leader_preference::Preferences::default(),
            log_ends: BTreeMap::new(),
            divergence_reports: BTreeMap::new(),
            applications: ApplicationReports::default(),
            leader_failures: leader_failures::LeaderFailures::default(),
            tenures: tenure::Tenures::default(),
            remote_hooks: remote_hooks::RemoteHooks::default(),
            has_seen_unknown_member: false,
            next_keepalive_at: Timestamp::default(),
            keepalive_sent_at: Timestamp::default(),
            leader_clock: None,
            lease_end: Timestamp::default(),
            lease_term: Term(0),
            catch_up_index: None,
            followers: BTreeMap::new(),
            removed_members: BTreeMap::new(),
            boots: BTreeMap::new(),
            unaudited_changes: UnauditedChanges::default(),
            busy_leader: None,
            published_lease: None,
            published_members: MemberList::default(),
            has_published_authority: false,
            reported_applied: LogIndex(0),
            receipts: receipts::Receipts::default(),
            disks_full: Vec::new(),
            quorum_full_since: None,
            missed_commit: None,
        }
    }

    /// Records that time has passed, without ticks for Raft.
    pub(in crate::agent) fn skip_ticks(&mut self, now: Now) {
        self.ticked_at = now.monotonic;
    }

    /// Returns whether the member is connected and this leader has a record of it.
    pub(in crate::agent) fn is_connected_follower(&self, member: Incarnation) -> bool {
        self.connected.contains(&member) && self.followers.contains_key(&member)
    }

    /// Returns whether the member is connected, has sent a keepalive at `since` or later, and is
    /// fast enough.
    pub(super) fn is_fit_to_lead(&self, member: Incarnation, since: Timestamp) -> bool {
        let fit = |follower: &FollowerState| follower.last_seen >= since && !follower.is_overloaded;
        self.connected.contains(&member) && self.followers.get(&member).is_some_and(fit)
    }

    /// Returns the latest clock reading that was received from the leader of `term`.
    pub(in crate::agent) fn leader_clock_in(&self, term: Term) -> Option<Timestamp> {
        self.leader_clock.filter(|(in_term, _)| *in_term == term).map(|(_, at)| at)
    }

    /// Returns whether the cluster has committed entries for which this member had no space (M5).
    pub(in crate::agent) fn misses_commits(&self) -> bool {
        self.missed_commit.is_some()
    }

    pub(super) fn record_unknown_member(&mut self) {
        self.has_seen_unknown_member = true;
    }

    /// Returns whether only unknown members try to connect to this node. Then the other members
    /// were replaced while this node was offline.
    pub(in crate::agent) fn sees_only_unknown_members(&self) -> bool {
        self.has_seen_unknown_member && self.connected.is_empty()
    }

    /// Returns whether the process that made this request is connected.
    pub(in crate::agent) fn is_origin_connected(&self, txid: TxId) -> bool {
        self.boots.get(&txid.incarnation) == Some(&txid.boot)
    }

    /// Returns the members that are connected.
    pub(in crate::agent) fn connected(&self) -> &BTreeSet<Incarnation> {
        &self.connected
    }

    /// Returns the milliseconds since the last keepalive of each member, as far as this leader
    /// knows.
    pub(in crate::agent) fn last_seen_ms(&self, core: &Core) -> BTreeMap<Incarnation, u64> {
        let last_seen =
            self.followers.iter().filter(|(_, follower)| follower.last_seen > Timestamp::default());
        let last_seen = last_seen
            .map(|(member, follower)| (*member, core.now.monotonic.ms_since(follower.last_seen)));
        self.long_busy_leader(core).into_iter().chain(last_seen).collect()
    }

    /// Tracks whether the leader is busy computing. It remains the leader meanwhile, but no change succeeds.
    pub(super) fn track_busy_leader(
        &mut self,
        core: &mut Core,
        from: Incarnation,
        message: &PeerMessage,
    ) {
        let earlier = self.busy_leader.filter(|(member, _)| *member == from);
        let is_busy = matches!(message, PeerMessage::Working);
        if earlier.is_none() && !(is_busy && core.node.leader() == Some(from)) {
            return;
        }

        core.view_is_stale |= self.long_busy_leader(core).is_some();
        self.busy_leader = is_busy.then(|| earlier.unwrap_or((from, core.now.monotonic)));
    }

    /// Returns the leader and for how many milliseconds it has been busy, if that is too long.
    fn long_busy_leader(&self, core: &Core) -> Option<(Incarnation, u64)> {
        let (member, since) = self.busy_leader?;
        let busy_ms = core.now.monotonic.ms_since(since);
        let is_long = busy_ms >= BUSY_LEADER_MS && core.rules.hold(Rule::BusyLeaderIsShown);
        is_long.then_some((member, busy_ms))
    }

    /// Returns the last entry that the member has applied, as far as this leader knows.
    pub(in crate::agent) fn applied_by(&self, member: Incarnation) -> LogIndex {
        self.followers.get(&member).map(|follower| follower.applied).unwrap_or_default()
    }

    /// Returns the free disk space of a member that falls behind because its disk is full, if the
    /// member has sent a keepalive lately.
    pub(super) fn low_free_space(&self, member: Incarnation) -> Option<FreeSpace> {
        let follower =
            self.followers.get(&member).filter(|follower| follower.free_space.is_lagging)?;
        (self.ticked_at.ms_since(follower.last_seen) < 10 * KEEPALIVE_MS)
            .then_some(follower.free_space)
    }

    /// Returns when the last keepalive of the member arrived, as far as this leader knows.
    pub(in crate::agent) fn last_seen_at(&self, member: Incarnation) -> Option<Timestamp> {
        self.followers.get(&member).map(|follower| follower.last_seen)
    }
}

/// Returns when a leader stops waiting for a member that got its last lease at `leased_at`. The clocks
/// may differ by one percent.
fn lease_expiry(leased_at: Timestamp) -> Timestamp {
    leased_at.plus_ms(LEASE_MS.saturating_add(LEASE_MS / 100 + 1))
}

impl Peers {
    /// Sends a Raft message.
    pub(super) fn send_raft_message(&mut self, core: &mut Core, outgoing: Outgoing, early: bool) {
        let Outgoing { to, kind, frame, large } = outgoing;
        let lane = match kind {
            MessageKind::Snapshot(index) => {
                let send = crate::agent::effects::SendSnapshot { to, index, frame };
                return core.effects.snapshots.push(send);
            }
            // Answers must not wait behind the bulk data that this member sends.
            MessageKind::Heartbeat | MessageKind::Election | MessageKind::Other => Lane::Urgent,
            MessageKind::Append if !self.has_space_for(to, &large) => return,
            MessageKind::Append | MessageKind::Commit => Lane::Bulk,
        };
        let message = PeerMessage::Consensus { frame, lane, large };
        let is_known = kind == MessageKind::Commit && self.commits_by_itself(core, to);
        if is_known && !self.may_miss_ack(core, to) {
            return;
        }
        if is_known || kind == MessageKind::Commit && self.has_receipt_of(to) {
            return self.defer_commit(core, to, message);
        }
        if kind == MessageKind::Append {
            self.receipts.drop_deferred(to);
        }

        let queue = if early { &mut core.effects.early_sends } else { &mut core.effects.sends };
        queue.push(ToPeer { to, message });
    }

    /// Begins a new connection with `Hello`.
    pub(super) fn on_connected(
        &mut self,
        core: &mut Core,
        pair: &mut PairController,
        peer: Incarnation,
    ) {
        self.connected.insert(peer);
        pair.on_partner_connected(core);
        if core.rules.hold(Rule::SettingsAgain) {
            self.settings.resend_to(peer);
            self.settings.send_password_paths(peer, &mut core.effects.sends);
        }
        core.info.refused_peers.remove(&peer);
        self.has_seen_unknown_member = false;
        core.view_is_stale = true;
        Self::send_hello(core, peer);
        let has_majority = core.node.conf_state().is_majority(|voter| self.reaches(core, voter));
        if core.switchover.should_campaign_now(&core.state, core.node.leader().is_some())
            && has_majority
        {
            core.node.campaign_soon();
        }
        if core.node.leader() == Some(peer) {
            self.next_keepalive_at = core.now.monotonic;
        }
    }

    fn send_hello(core: &mut Core, to: Incarnation) {
        let index = core.node.matched(to).unwrap_or_default();
        let (last, receiver_acked) =
            (core.node.last_position(), LogPosition { index, term: core.node.term() });
        let message = PeerMessage::Hello { boot: core.parameters.boot, last, receiver_acked };
        core.effects.sends.push(ToPeer { to, message });
    }

    /// Handles a lost connection. This is a hint that a leader is gone, but never a proof.
    pub(super) fn on_disconnected(
        &mut self,
        core: &mut Core,
        pair: &mut PairController,
        peer: Incarnation,
    ) {
        pair.on_peer_disconnected(core, self, peer);
        self.connected.remove(&peer);
        core.view_is_stale = true;
        self.boots.remove(&peer);
        self.preferences.forget(peer);
        core.node.report_unreachable(peer);
        if core.node.leader() == Some(peer) && !core.node.is_leader() {
            core.node.forget_leader();
            core.node.campaign_soon();
        }
    }

    pub(super) fn on_hello(
        &mut self,
        core: &mut Core,
        peer: Incarnation,
        boot: Boot,
        receiver_acked: LogPosition,
    ) {
        self.boots.insert(peer, boot.counter);
        let known = core.state.member(peer).map(|member| member.boot);
        let restored = known.is_some_and(|known| {
            boot.counter < known.counter || boot.counter == known.counter && boot != known
        });
        if restored {
            logging::error!(
                peer = peer.0,
                "a member runs from an older copy of its disk, so it is quarantined"
            );
            Self::record_refusal(core, peer, "its disk is an older copy".to_owned());
            core.effects.sends.push(ToPeer { to: peer, message: PeerMessage::StaleDisk });
        }
        // A position from an earlier term does not count: the leader of this term may have replaced
        // those entries.
        let is_current = receiver_acked.term >= core.node.term();
        if is_current && receiver_acked.index > core.node.last_index() {
            let (acked, last) = (receiver_acked.index, core.node.last_index());
            Self::on_stale_disk_claim(
                core,
                &format!(
                    "this member has acknowledged log entry {acked}, but its log ends at {last}: \
                 its disk was replaced or restored"
                ),
            );
        }
    }

    /// Publishes the results of a step: the applied entries to the leader, the lease to readers,
    /// and the members to the transport.
    pub(super) fn publish(
        &mut self,
        core: &mut Core,
        pair: &PairController,
        condition: MemberCondition,
    ) {
        if let Some(list) = &mut core.effects.peers {
            list.at = core.applied;
        }
        self.is_idle = Self::may_sleep(core, pair, condition);
        self.send_keepalive(core, condition);
        self.announce_stored(core);
        self.send_deferred_commits(core);
        self.send_receipt(core, condition);
        let lease = self.lease(core, condition);
        if self.published_lease != Some(lease) {
            self.published_lease = Some(lease);
            core.effects.lease = Some(lease);
        }
        if !self.has_published_authority
            && let Some(cluster_identity) = &core.state.cluster_identity
        {
            self.has_published_authority = true;
            core.effects.authority = Some(cluster_identity.authority.clone());
        }
        if self.missed_commit.take_if(|missed| core.applied >= *missed).is_some() {
            core.view_is_stale = true;
        }
        self.update_quorum_full_since(core);
        if self.is_standalone {
            return;
        }
        if core.applied > self.reported_applied
            && core.phase == Phase::Ready
            && !core.node.is_leader()
            && let Some(to) = core.node.leader()
        {
            self.reported_applied = core.applied;
            let message = PeerMessage::Applied { index: core.applied };
            core.effects.sends.push(ToPeer { to, message });
        }
    }

    /// Handles a change of the members or of the feature level: finds out whether there are others,
    /// and passes the new list to the transport.
    pub(super) fn on_members_changed(&mut self, core: &mut Core, pair: &mut PairController) {
        self.reset_address_expiry(core);
        let conf = core.node.conf_state();
        let own = core.parameters.incarnation;
        self.is_standalone = conf.voters == [own] && conf.learners.is_empty() && !conf.is_joint();
        pair.update_partner(core);
        // `publish` sets the index at the end of this step.
        let mut list = MemberList::from_state(&core.state, LogIndex(0));
        list.learners.extend(conf.learners.iter().filter(|learner| **learner != own));
        // A new incarnation counts only when it has become a member.
        let published = MemberList { next_incarnation: 0, ..list.clone() };
        if published != self.published_members {
            self.published_members = published;
            core.effects.peers = Some(list);
        }
    }

    /// Clears the state that belongs to the previous leader, because there is a new leader or none.
    pub(super) fn reset_for_new_leader(&mut self, core: &Core) {
        self.followers.clear();
        self.log_ends.clear();
        self.preferences = leader_preference::Preferences::default();
        self.unaudited_changes.clear();
        self.disks_full.clear();
        self.next_keepalive_at = core.now.monotonic;
        self.reported_applied = LogIndex(0);
    }

    /// Records that a member was removed.
    pub(super) fn forget_peer(&mut self, now: Now, peer: Incarnation) {
        self.connected.remove(&peer);
        self.removed_members.retain(|_, at| now.monotonic < lease_expiry(*at));
        self.removed_members.insert(peer, now.monotonic);
    }
}
