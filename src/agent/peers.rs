//! The other members: their connections, their read leases, and the entries that they have applied
//! (PROTOCOL M2, ACK, F20).
//!
//! A member asks the leader for a read lease every `KEEPALIVE_MS`. The leader knows a time Q of its
//! own clock such that a majority has answered, in this term, something that the leader sent at or
//! after Q. So no other leader was elected before Q. After its election, each leader waits for
//! `LEASE_MS` before it assumes that a member without contact answers no reads.

mod address;
pub(in crate::agent) mod claims;
mod contacts;
mod disks;
mod links;
mod preference;
mod settings;

use crate::agent::access::UnloggedChanges;
use crate::agent::effects::{Lease, MemberList, ToPeer};
use crate::agent::peers::claims::Heard;
use crate::agent::sharing::ShareEvent;
use crate::agent::{Agent, Phase};
use crate::base::ids::{Boot, Incarnation, LogIndex, Term, TxId};
use crate::base::limits::{KEEPALIVE_MS, LEASE_MS, TICK_MS};
use crate::base::rules::Rule;
use crate::base::time::{Now, Timestamp};
use crate::raft::{LogPosition, MessageKind, Outgoing};
use crate::replication::message::{Keepalive, KeepaliveOk, Lane, PeerMessage, Room};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of missed ticks that Raft gets at once. After a pause, a member must not
/// stand for election before it could receive the messages of a leader.
const TICKS_AT_ONCE: u64 = 5;

/// The state of the other members, as far as this node knows it.
pub(in crate::agent) struct Peers {
    /// True if there is no other member. Then nothing is sent, and Raft gets no ticks.
    pub(in crate::agent) alone: bool,
    ticked: Timestamp,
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
    /// The last applied entry that this member has reported to the leader.
    said_applied: LogIndex,
    /// The members whose disks are full, as the leader reported last.
    disks_full: Vec<Incarnation>,
    /// The time since when full disks prevent that a majority stores anything.
    pub(in crate::agent) stuck_since: Option<Timestamp>,
}

/// What this member can do at the moment.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemberCondition {
    /// True while a long write is not durable. Raft rests meanwhile.
    pub(super) writes_long: bool,
    /// True if this member should not lead.
    pub(super) is_overloaded: bool,
    pub(super) may_answer_reads: bool,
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
    confirmed: Option<(LogIndex, u64)>,
    /// True if the member should not lead, for example because its disk or thread is too slow.
    overloaded: bool,
    room: Room,
}

impl Peers {
    /// Returns the state before the log is read. The virtual addresses up to the term `vacated` are gone.
    pub(in crate::agent) fn new(vacated: Option<Term>) -> Self {
        Self {
            alone: true,
            ticked: Timestamp::default(),
            connected: BTreeSet::new(),
            links: links::KnownLinks::default(),
            address: address::AddressState::new(vacated),
            settings: settings::SettingsExchange::default(),
            preferences: preference::Preferences::default(),
            logs: BTreeMap::new(),
            claims: BTreeMap::new(),
            strangers: false,
            keepalive_at: Timestamp::default(),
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
            disks_full: Vec::new(),
            stuck_since: None,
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

impl Agent {
    /// Sends a Raft message.
    pub(in crate::agent) fn consensus(&mut self, outgoing: Outgoing, early: bool) {
        let Outgoing { to, kind, frame, large } = outgoing;
        let lane = match kind {
            MessageKind::Snapshot(index) => {
                let send = crate::agent::effects::SendSnapshot { to, index, frame };
                return self.effects.snapshots.push(send);
            }
            // Answers must not wait behind the bulk data that this member sends.
            MessageKind::Heartbeat | MessageKind::Election | MessageKind::Other => Lane::Prompt,
            MessageKind::Append if !self.peers.has_room_for(to, &large) => return,
            MessageKind::Append => Lane::Bulk,
        };
        let message = PeerMessage::Consensus { frame, lane, large };
        let queue = if early { &mut self.effects.early } else { &mut self.effects.sends };
        queue.push(ToPeer { to, message });
    }

    /// Passes the elapsed time to Raft, in ticks.
    pub(in crate::agent) fn pass_time(&mut self, now: Now, own: MemberCondition) {
        if self.peers.alone || own.writes_long {
            self.peers.ticked = now.monotonic;
            return;
        }
        let passed = now.monotonic.ms_since(self.peers.ticked) / TICK_MS;
        if passed > TICKS_AT_ONCE {
            self.peers.ticked = now.monotonic;
        } else {
            self.peers.ticked = self.peers.ticked.plus_ms(passed.saturating_mul(TICK_MS));
        }
        for _ in 0..passed.min(TICKS_AT_ONCE) {
            self.node.tick();
        }
    }

    /// Handles a new connection to a member. Both of its lanes (`Lane`) are open.
    pub(crate) fn peer_connected(&mut self, now: Now, peer: Incarnation) {
        // Tell a removed member again. The first `Removed` message is lost if the removal closes
        // the connection too early.
        let is_member = |incarnation| self.state.member(incarnation).is_some();
        let had_a_seat = peer.0 < self.state.next_incarnation;
        if is_member(self.parameters.incarnation) && had_a_seat && !is_member(peer) {
            self.say_goodbye(peer);
        }
        self.greet(now, peer);

        // Send again what may have been lost.
        self.share(now, ShareEvent::LinkChanged(peer));
        self.ask_again_without(now, peer);
        self.pass_on(now);
        if self.node.leader() == Some(peer) {
            self.give_all(now);
            self.pass_on(now);
        }
        self.look_around(now);
    }

    /// Begins a new connection with `Hello`.
    pub(super) fn greet(&mut self, now: Now, peer: Incarnation) {
        self.peers.connected.insert(peer);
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
            self.peers.keepalive_at = now.monotonic;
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
    pub(in crate::agent) fn lose(&mut self, peer: Incarnation) {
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

    pub(in crate::agent) fn heard_hello(
        &mut self,
        now: Now,
        peer: Incarnation,
        boot: Boot,
        you_acked: LogPosition,
    ) {
        self.peers.boots.insert(peer, boot.counter);
        let known = self.state.member(peer).map(|member| member.boot);
        let restored = known.is_some_and(|known| {
            boot.counter < known.counter || boot.counter == known.counter && boot != known
        });
        if restored {
            tracing::error!(
                peer = peer.0,
                "a member runs from an older copy of its disk, so it is quarantined"
            );
            self.peer_refused(now, peer, "its disk is an older copy".to_owned());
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

    /// Asks the leader for a read lease, and reports the state of this member to it.
    fn keep_alive(&mut self, now: Now, own: MemberCondition) {
        let speaks = self.phase == Phase::Ready || self.node.lacks_room();
        if self.peers.alone
            || !speaks
            || self.is_diverged
            || now.monotonic < self.peers.keepalive_at
        {
            return;
        }
        self.peers.keepalive_at = now.monotonic.plus_ms(KEEPALIVE_MS);
        if self.node.is_leader() {
            return;
        }
        let Some(to) = self.node.leader() else { return };
        // During a long write, this member cannot catch up. So it could not use a lease, but the
        // others would wait for it.
        let cannot_read =
            own.writes_long && self.peers.catch_up.is_some_and(|index| self.applied < index);
        let term = self.node.term();
        let keepalive = Keepalive {
            sent: now.monotonic,
            applied: self.applied,
            confirmed: self.confirmed_age(now),
            overloaded: own.is_overloaded || own.writes_long,
            room: Room { is_short: self.node.lacks_room() || cannot_read, ..self.room },
            heard: self.peers.heard.filter(|(of, _)| *of == term),
        };
        self.effects.sends.push(ToPeer { to, message: PeerMessage::Keepalive(keepalive) });
    }

    /// Handles the keepalive of a member that asks for a read lease.
    pub(in crate::agent) fn heard_keepalive(
        &mut self,
        now: Now,
        from: Incarnation,
        keepalive: &Keepalive,
    ) {
        // A diverged member sends no keepalives, so the sender is in service.
        if self.peers.serves_again(from) {
            self.may_give_leadership_away(now);
        }
        if !self.note_keepalive(now, from, keepalive) {
            return;
        }

        let delays_commits = self.leader.delays_ack(now, self.peers.applied_by(from));
        self.answer_keepalive(now, from, keepalive, delays_commits);
        self.look_after_acks(now);
    }

    /// Records the state that a member reports. Returns whether this node may give it a lease.
    fn note_keepalive(&mut self, now: Now, from: Incarnation, keepalive: &Keepalive) -> bool {
        if !self.node.is_leader() || self.state.member(from).is_none() {
            return false;
        }
        // A new leader needs to know of full disks even if it cannot commit its first entry.
        let contact = self.peers.contacts.entry(from).or_default();
        (contact.heard, contact.room) = (now.monotonic, keepalive.room);
        let term = self.node.term();
        if self.leading_term().is_none() {
            let disks_full: Vec<Incarnation> = self.disks_full().into_iter().collect();
            if !disks_full.is_empty() {
                let (sent, commit, at) = (keepalive.sent, self.node.committed(), now.monotonic);
                let answer = KeepaliveOk { sent, term, commit, valid_for_ms: 0, at, disks_full };
                let message = PeerMessage::KeepaliveOk(answer);
                self.effects.sends.push(ToPeer { to: from, message });
            }
            return false;
        }
        let contact = self.peers.contacts.entry(from).or_default();
        contact.applied = contact.applied.max(keepalive.applied);
        contact.confirmed = keepalive.confirmed;
        contact.overloaded = keepalive.overloaded;
        if let Some((of, at)) = keepalive.heard
            && of == term
        {
            contact.answered = contact.answered.max(Some(at));
        }
        true
    }

    /// Gives a member a read lease. One that is behind gets none, so that commits need not wait for it.
    fn answer_keepalive(
        &mut self,
        now: Now,
        from: Incarnation,
        keepalive: &Keepalive,
        is_behind: bool,
    ) {
        let proven = self.proven().filter(|_| !keepalive.room.is_short && !is_behind);
        let until = proven.map_or(Timestamp::default(), |proven| proven.plus_ms(LEASE_MS));
        let valid_for_ms = if self.rules.hold(Rule::LeaseIsProven) {
            until.ms_since(now.monotonic)
        } else {
            LEASE_MS
        };
        if valid_for_ms > 0
            && let Some(contact) = self.peers.contacts.get_mut(&from)
        {
            contact.leased = now.monotonic;
        }
        let answer = KeepaliveOk {
            sent: keepalive.sent,
            term: self.node.term(),
            commit: self.node.committed(),
            valid_for_ms,
            at: now.monotonic,
            disks_full: self.disks_full().into_iter().collect(),
        };
        self.effects.sends.push(ToPeer { to: from, message: PeerMessage::KeepaliveOk(answer) });
    }

    /// Handles the answer of the leader to a keepalive.
    pub(in crate::agent) fn heard_keepalive_ok(&mut self, now: Now, ok: &KeepaliveOk) {
        if ok.term != self.node.term() || self.node.is_leader() {
            return;
        }
        self.peers.disks_full.clone_from(&ok.disks_full);
        self.peers.heard =
            self.peers.heard.filter(|(of, _)| *of == ok.term).max(Some((ok.term, ok.at)));
        if self.node.lacks_room() {
            return;
        }
        if ok.valid_for_ms == 0 {
            // The leader does not have answers from a majority yet. The next keepalive of this
            // member helps, so send it early.
            self.peers.keepalive_at = self.peers.keepalive_at.min(now.monotonic.plus_ms(TICK_MS));
            return;
        }
        // After the end of the last lease, changes may have been committed without waiting for this
        // member.
        let is_new = self.peers.leased_in != ok.term || now.monotonic >= self.peers.lease_end;
        if is_new && self.rules.hold(Rule::CatchUpFirst) {
            self.peers.catch_up = Some(ok.commit);
        }
        self.peers.leased_in = ok.term;
        let end = ok.sent.plus_ms(ok.valid_for_ms.min(LEASE_MS));
        self.peers.lease_end = self.peers.lease_end.max(end);
    }

    /// Returns Q, the latest time for which it is certain that no other leader was elected before
    /// it. Returns `None` until a majority has answered in this term.
    fn proven(&self) -> Option<Timestamp> {
        let conf = self.node.conf_state();
        let own = self.parameters.incarnation;
        let of = |voters: &[Incarnation]| {
            let mut answered: Vec<Option<Timestamp>> = voters
                .iter()
                .map(|voter| {
                    if *voter == own {
                        return Some(Timestamp(u64::MAX));
                    }
                    self.peers.contacts.get(voter).and_then(|contact| contact.answered)
                })
                .collect();
            answered.sort_unstable_by(|a, b| b.cmp(a));
            answered.get(voters.len() / 2).copied().flatten()
        };
        let current = of(&conf.voters)?;
        if conf.is_joint() { Some(current.min(of(&conf.voters_outgoing)?)) } else { Some(current) }
    }

    /// Returns the time until which readers may use the view of this node.
    fn lease(&self, now: Now, own: MemberCondition) -> Lease {
        if self.phase != Phase::Ready || !own.may_answer_reads {
            return Lease::Until(Timestamp::default());
        }
        if self.peers.alone {
            return Lease::Unlimited;
        }
        if self.leading_term().is_some() {
            let proven = self.proven().map(|proven| proven.min(now.monotonic));
            let end = proven.map_or(Timestamp::default(), |proven| proven.plus_ms(LEASE_MS));
            return Lease::Until(end.max(self.peers.lease_end));
        }
        match self.peers.catch_up {
            Some(index) if self.applied < index => Lease::Until(Timestamp::default()),
            Some(_) | None => Lease::Until(self.peers.lease_end),
        }
    }

    /// Publishes the results of a step: the applied entries to the leader, the lease to readers,
    /// and the members to the transport.
    pub(in crate::agent) fn keep_up_peers(&mut self, now: Now, own: MemberCondition) {
        if let Some(list) = &mut self.effects.peers {
            list.at = self.applied;
        }
        self.keep_alive(now, own);
        let lease = self.lease(now, own);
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
        self.look_after_disks(now);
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
    pub(in crate::agent) fn members_changed(&mut self) {
        let conf = self.node.conf_state();
        let own = self.parameters.incarnation;
        self.peers.alone = conf.voters == [own] && conf.learners.is_empty() && !conf.is_joint();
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
    pub(in crate::agent) fn end_contacts(&mut self, now: Now) {
        self.peers.contacts.clear();
        self.peers.logs.clear();
        self.peers.preferences = preference::Preferences::default();
        self.peers.unlogged.clear();
        self.peers.disks_full.clear();
        self.peers.keepalive_at = now.monotonic;
        self.peers.said_applied = LogIndex(0);
    }
}

impl Peers {
    /// Returns when the next Raft tick is due.
    pub(in crate::agent) fn tick_due(&self) -> Option<Timestamp> {
        (!self.alone).then(|| self.ticked.plus_ms(TICK_MS))
    }

    /// Records that a member was removed.
    pub(super) fn forget_peer(&mut self, now: Now, peer: Incarnation) {
        self.connected.remove(&peer);
        self.removed.retain(|_, at| now.monotonic < lease_is_over_at(*at));
        self.removed.insert(peer, now.monotonic);
    }
}

impl Agent {
    /// Returns the `generation` of the pending confirmed commit, and the milliseconds since this
    /// node applied the entry with this index.
    fn confirmed_age(&self, now: Now) -> Option<(LogIndex, u64)> {
        let (generation, since) = self.confirmed_since?;
        Some((generation, now.monotonic.ms_since(since)))
    }
}
