//! The other members: their connections, their read leases, and the entries that they have applied
//! (PROTOCOL M2, ACK, F20).

mod address;
mod beat;
pub(in crate::agent) mod claims;
mod contacts;
mod disks;
mod leases;
mod links;
mod preference;
mod receipts;
mod refusals;
mod settings;

use crate::agent::access::UnloggedChanges;
use crate::agent::effects::{Lease, MemberList, ToPeer};
use crate::agent::peers::claims::Heard;
use crate::agent::surroundings::{Phase, Surroundings};
use crate::limits::{KEEPALIVE_MS, LEASE_MS};
use crate::logging;
use crate::raft::{LogPosition, MessageKind, Outgoing};
use crate::replication::message::{Lane, PeerMessage, Room};
use crate::rules::Rule;
use quorate_model::base::ids::{Boot, Incarnation, LogIndex, Term, TxId};
use quorate_model::base::time::{Now, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the other members, as far as this node knows it.
pub(in crate::agent) struct Peers {
    /// True if there is no other member. Then nothing is sent, and Raft gets no ticks.
    pub(in crate::agent) alone: bool,
    ticked: Timestamp,
    /// True if this member may sleep until the next beat.
    pub(in crate::agent) is_calm: bool,
    connected: BTreeSet<Incarnation>,
    /// The boot counters of the connected members that have sent their `Hello`.
    boots: BTreeMap<Incarnation, u64>,
    pub(in crate::agent) links: links::KnownLinks,
    pub(in crate::agent) address: address::AddressState,
    pub(in crate::agent) preferences: preference::Preferences,
    pub(in crate::agent) settings: settings::SettingsExchange,
    /// The ends of the logs that members have reported since this node has last known a leader.
    pub(in crate::agent) logs: BTreeMap<Incarnation, LogPosition>,
    /// The other members that have reported diverged data.
    pub(in crate::agent) claims: BTreeMap<Incarnation, Heard>,
    /// Only a leader uses it.
    pub(in crate::agent) unlogged: UnloggedChanges,
    /// True if a member whose key is not known here has tried to connect since the last connection
    /// to a known member.
    strangers: bool,
    /// The time at which the next keepalive is sent.
    keepalive_at: Timestamp,
    keepalive_sent: Timestamp,
    /// The latest time of the leader's clock that was received, and the term of that leader.
    heard: Option<(Term, Timestamp)>,
    lease_end: Timestamp,
    /// The term of the leader that gave the lease.
    leased_in: Term,
    /// After a gap between two leases: the entry that must be applied before the new lease counts.
    catch_up: Option<LogIndex>,
    /// The state of each other member. Only a leader uses it.
    contacts: BTreeMap<Incarnation, Contact>,
    /// The members whose removal was applied here lately, with the time. They may still hold a read
    /// lease.
    removed: BTreeMap<Incarnation, Timestamp>,
    /// The last lease that was published to readers.
    shown_lease: Option<Lease>,
    /// The last list of members that the transport got, without its index.
    shown_peers: MemberList,
    /// True if the transport has got the certificate authority.
    shown_authority: bool,
    /// The last entry that this member has reported to the leader, as applied or with a receipt.
    said_applied: LogIndex,
    receipts: receipts::Receipts,
    /// The members whose disks are full, as the leader reported last.
    disks_full: Vec<Incarnation>,
    /// The time since when full disks prevent that a majority stores anything.
    pub(in crate::agent) stuck_since: Option<Timestamp>,
    /// A committed entry for which the disk of this member had no room, until it is applied.
    missed: Option<LogIndex>,
}

/// The present ability of this member to write, to lead and to answer reads.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemberCondition {
    /// True while a long write is not durable. Raft rests meanwhile.
    pub(super) writes_long: bool,
    /// True if this member should not lead.
    pub(super) is_overloaded: bool,
    /// True if its disk or its thread is too slow.
    pub(super) is_slow: bool,
    pub(super) may_answer_reads: bool,
    /// True if a required application is away.
    pub(super) lacks_application: bool,
}

/// The state of a member, as the leader knows it.
#[derive(Debug, Clone, Copy, Default)]
struct Contact {
    /// The time of its last keepalive; at first the time of the election.
    heard: Timestamp,
    /// The time at which it last got a lease; at first the time of the election (PROTOCOL F20).
    leased: Timestamp,
    /// The time, by this leader's clock, at which it sent the latest message that the member has
    /// answered in this term.
    answered: Option<Timestamp>,
    applied: LogIndex,
    /// The last entry for which it has given a receipt.
    received: LogIndex,
    confirmed: Option<(LogIndex, u64)>,
    /// True if the member should not lead, for example because its disk or thread is too slow.
    overloaded: bool,
    room: Room,
    /// The latest end of its last lease.
    lease_end: Timestamp,
    /// The times of sending and of arrival of a keepalive whose answer waits for the next beat.
    waiting: Option<(Timestamp, Timestamp)>,
}

impl Peers {
    /// Returns the state before the log is read. The virtual addresses up to the term `vacated` are gone.
    pub(in crate::agent) fn new(vacated: Option<Term>) -> Self {
        Self {
            alone: true,
            ticked: Timestamp::default(),
            is_calm: false,
            connected: BTreeSet::new(),
            links: links::KnownLinks::default(),
            address: address::AddressState::new(vacated),
            settings: settings::SettingsExchange::default(),
            preferences: preference::Preferences::default(),
            logs: BTreeMap::new(),
            claims: BTreeMap::new(),
            strangers: false,
            keepalive_at: Timestamp::default(),
            keepalive_sent: Timestamp::default(),
            heard: None,
            lease_end: Timestamp::default(),
            leased_in: Term(0),
            catch_up: None,
            contacts: BTreeMap::new(),
            removed: BTreeMap::new(),
            boots: BTreeMap::new(),
            unlogged: UnloggedChanges::default(),
            shown_lease: None,
            shown_peers: MemberList::default(),
            shown_authority: false,
            said_applied: LogIndex(0),
            receipts: receipts::Receipts::default(),
            disks_full: Vec::new(),
            stuck_since: None,
            missed: None,
        }
    }

    /// Records that time has passed, without ticks for Raft.
    pub(in crate::agent) fn ticked_to(&mut self, now: Now) {
        self.ticked = now.monotonic;
    }

    /// Returns whether the member is connected and this leader has a record of it.
    pub(in crate::agent) fn contact_is_fresh(&self, member: Incarnation) -> bool {
        self.connected.contains(&member) && self.contacts.contains_key(&member)
    }

    /// Returns whether the member is connected, has sent a keepalive at `since` or later, and is
    /// fast enough.
    pub(super) fn is_fit_to_lead(&self, member: Incarnation, since: Timestamp) -> bool {
        let fit = |contact: &Contact| contact.heard >= since && !contact.overloaded;
        self.connected.contains(&member) && self.contacts.get(&member).is_some_and(fit)
    }

    /// Returns the latest time that was received of the clock of the leader of `term`.
    pub(in crate::agent) fn heard_in(&self, term: Term) -> Option<Timestamp> {
        self.heard.filter(|(of, _)| *of == term).map(|(_, at)| at)
    }

    /// Returns whether the cluster has committed entries for which this member had no room (M5).
    pub(in crate::agent) fn misses_commits(&self) -> bool {
        self.missed.is_some()
    }

    pub(super) fn stranger_came(&mut self) {
        self.strangers = true;
    }

    /// Returns whether only unknown members try to connect to this node. Then the other members
    /// were replaced while this node was away.
    pub(in crate::agent) fn are_all_strangers(&self) -> bool {
        self.strangers && self.connected.is_empty()
    }

    /// Returns whether the process that made this request is connected.
    pub(in crate::agent) fn has_origin_of(&self, txid: TxId) -> bool {
        self.boots.get(&txid.incarnation) == Some(&txid.boot)
    }

    /// Returns the members that are connected.
    pub(in crate::agent) fn connected(&self) -> &BTreeSet<Incarnation> {
        &self.connected
    }

    /// Returns the milliseconds since the last keepalive of each member, as far as this leader
    /// knows.
    pub(in crate::agent) fn heard_all(&self, now: Now) -> BTreeMap<Incarnation, u64> {
        let heard = self.contacts.iter().filter(|(_, one)| one.heard > Timestamp::default());
        heard.map(|(member, one)| (*member, now.monotonic.ms_since(one.heard))).collect()
    }

    /// Returns the last entry that the member has applied, as far as this leader knows.
    pub(in crate::agent) fn applied_by(&self, member: Incarnation) -> LogIndex {
        self.contacts.get(&member).map(|contact| contact.applied).unwrap_or_default()
    }

    /// Returns the free disk space of a member that falls behind because its disk is full, if the
    /// member has sent a keepalive lately.
    pub(super) fn scarce_room(&self, member: Incarnation) -> Option<Room> {
        let contact = self.contacts.get(&member).filter(|contact| contact.room.is_short)?;
        (self.ticked.ms_since(contact.heard) < 10 * KEEPALIVE_MS).then_some(contact.room)
    }

    /// Returns when the last keepalive of the member arrived, as far as this leader knows.
    pub(in crate::agent) fn heard_at(&self, member: Incarnation) -> Option<Timestamp> {
        self.contacts.get(&member).map(|contact| contact.heard)
    }
}

/// Returns when a leader stops waiting for a member that got its last lease at `leased`. The clocks
/// may differ by one percent.
fn lease_is_over_at(leased: Timestamp) -> Timestamp {
    leased.plus_ms(LEASE_MS.saturating_add(LEASE_MS / 100 + 1))
}

impl Surroundings {
    /// Sends a Raft message.
    pub(super) fn consensus(&mut self, outgoing: Outgoing, early: bool) {
        let Outgoing { to, kind, frame, large } = outgoing;
        let lane = match kind {
            MessageKind::Snapshot(index) => {
                let send = crate::agent::effects::SendSnapshot { to, index, frame };
                return self.effects.snapshots.push(send);
            }
            // Answers must not wait behind the bulk data that this member sends.
            MessageKind::Heartbeat | MessageKind::Election | MessageKind::Other => Lane::Prompt,
            MessageKind::Append if !self.peers.has_room_for(to, &large) => return,
            MessageKind::Append | MessageKind::Commit => Lane::Bulk,
        };
        let message = PeerMessage::Consensus { frame, lane, large };
        if kind == MessageKind::Commit && self.has_receipt_of(to) {
            return self.defer_commit(to, message);
        }
        if kind == MessageKind::Append {
            self.peers.receipts.entries_go_to(to);
        }

        let queue = if early { &mut self.effects.early } else { &mut self.effects.sends };
        queue.push(ToPeer { to, message });
    }

    /// Begins a new connection with `Hello`.
    pub(super) fn greet(&mut self, peer: Incarnation) {
        self.peers.connected.insert(peer);
        self.meet_partner();
        if self.rules.hold(Rule::SettingsAgain) {
            self.peers.settings.tell_again(peer);
        }
        self.facts.refused.remove(&peer);
        self.peers.strangers = false;
        self.view_is_stale = true;
        self.say_hello(peer);
        let has_majority = self.node.conf_state().is_majority(|voter| self.reaches(voter));
        if self.switchover.is_eager(&self.state, self.node.leader().is_some()) && has_majority {
            self.node.hurry();
        }
        if self.node.leader() == Some(peer) {
            self.peers.keepalive_at = self.now.monotonic;
        }
    }

    fn say_hello(&mut self, to: Incarnation) {
        let index = self.node.matched(to).unwrap_or_default();
        let (last, you_acked) =
            (self.node.last_position(), LogPosition { index, term: self.node.term() });
        let message = PeerMessage::Hello { boot: self.parameters.boot, last, you_acked };
        self.effects.sends.push(ToPeer { to, message });
    }

    /// Handles a lost connection. This is a hint that a leader is gone, but never a proof.
    pub(super) fn lose(&mut self, peer: Incarnation) {
        self.note_stop_of(peer);
        self.peers.connected.remove(&peer);
        self.view_is_stale = true;
        self.peers.boots.remove(&peer);
        self.peers.preferences.forget(peer);
        self.node.unreachable(peer);
        if self.node.leader() == Some(peer) && !self.node.is_leader() {
            self.node.forget_leader();
            self.node.hurry();
        }
    }

    pub(super) fn heard_hello(&mut self, peer: Incarnation, boot: Boot, you_acked: LogPosition) {
        self.peers.boots.insert(peer, boot.counter);
        let known = self.state.member(peer).map(|member| member.boot);
        let restored = known.is_some_and(|known| {
            boot.counter < known.counter || boot.counter == known.counter && boot != known
        });
        if restored {
            logging::error!(
                peer = peer.0,
                "a member runs from an older copy of its disk, so it is quarantined"
            );
            self.peer_refused(peer, "its disk is an older copy".to_owned());
            self.effects.sends.push(ToPeer { to: peer, message: PeerMessage::Restored });
        }
        // A position from an earlier term does not count: the leader of this term may have replaced
        // those entries.
        let is_current = you_acked.term >= self.node.term();
        if is_current && you_acked.index > self.node.last_index() {
            let (acked, last) = (you_acked.index, self.node.last_index());
            self.accused(&format!(
                "this member has acknowledged log entry {acked}, but its log ends at {last}: \
                 its disk was replaced or restored"
            ));
        }
    }

    /// Publishes the results of a step: the applied entries to the leader, the lease to readers,
    /// and the members to the transport.
    pub(super) fn keep_up_peers(&mut self, own: MemberCondition) {
        if let Some(list) = &mut self.effects.peers {
            list.at = self.applied;
        }
        self.peers.is_calm = self.is_calm(own);
        self.keep_alive(own);
        self.send_deferred_commits();
        self.give_receipt(own);
        let lease = self.lease(own);
        if self.peers.shown_lease != Some(lease) {
            self.peers.shown_lease = Some(lease);
            self.effects.lease = Some(lease);
        }
        if !self.peers.shown_authority
            && let Some(cluster_identity) = &self.state.cluster_identity
        {
            self.peers.shown_authority = true;
            self.effects.authority = Some(cluster_identity.authority.clone());
        }
        if self.peers.missed.take_if(|missed| self.applied >= *missed).is_some() {
            self.view_is_stale = true;
        }
        self.look_after_disks();
        if self.peers.alone {
            return;
        }
        if self.applied > self.peers.said_applied
            && self.phase == Phase::Ready
            && !self.node.is_leader()
            && let Some(to) = self.node.leader()
        {
            self.peers.said_applied = self.applied;
            let message = PeerMessage::Applied { index: self.applied };
            self.effects.sends.push(ToPeer { to, message });
        }
    }

    /// Handles a change of the members or of the feature level: finds out whether there are others,
    /// and passes the new list to the transport.
    pub(super) fn members_changed(&mut self) {
        self.doubt_address_expiry();
        let conf = self.node.conf_state();
        let own = self.parameters.incarnation;
        self.peers.alone = conf.voters == [own] && conf.learners.is_empty() && !conf.is_joint();
        self.follow_partner();
        // `keep_up_peers` sets the index at the end of this step.
        let mut list = MemberList::of(&self.state, LogIndex(0));
        list.learners.extend(conf.learners.iter().filter(|learner| **learner != own));
        // A new incarnation counts only when it has become a member.
        let shown = MemberList { next_incarnation: 0, ..list.clone() };
        if shown != self.peers.shown_peers {
            self.peers.shown_peers = shown;
            self.effects.peers = Some(list);
        }
    }

    /// Clears what belongs to the earlier leader, because there is another leader or none.
    pub(super) fn end_contacts(&mut self) {
        self.peers.contacts.clear();
        self.peers.logs.clear();
        self.peers.preferences = preference::Preferences::default();
        self.peers.unlogged.clear();
        self.peers.disks_full.clear();
        self.peers.keepalive_at = self.now.monotonic;
        self.peers.said_applied = LogIndex(0);
    }
}

impl Peers {
    /// Records that a member was removed.
    pub(super) fn forget_peer(&mut self, now: Now, peer: Incarnation) {
        self.connected.remove(&peer);
        self.removed.retain(|_, at| now.monotonic < lease_is_over_at(*at));
        self.removed.insert(peer, now.monotonic);
    }
}
