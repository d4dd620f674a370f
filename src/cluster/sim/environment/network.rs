//! Simulated connections between nodes. Each has two lanes, which deliver messages in order until
//! the connection breaks. In some runs, the network is less reliable.

use super::node::NodeInput;
use crate::agent::effects::SendSnapshot;
use crate::raft::{EntryPayload, SnapshotDelivery, SplitMix64};
use crate::replication::message::{Lane, PeerMessage};
use crate::sim::checks::oracle::Violation;
use crate::sim::world::{MS, World, WorldEvent};
use crate::storage::{SnapshotReader, SnapshotWriter};
use quorate_model::base::ids::{Incarnation, LogIndex};
use std::collections::BTreeMap;
use std::sync::Arc;

/// After this time without any message (in microseconds), a connection is closed.
const SILENCE_US: u64 = 2_000 * MS;

/// The largest number of stray messages that wait for the next leader.
const HELD_STRAYS_MAX: usize = 64;

/// One direction between two nodes.
#[derive(Default)]
struct Direction {
    blocked: bool,
    /// Packets that wait until the direction is free again, as TCP would resend them.
    held: Vec<Packet>,
    /// The arrival time of the last packet in each lane.
    last_arrivals: BTreeMap<Lane, u64>,
    /// The time until which the messages of Raft are lost, while all others pass.
    loses_raft_until: u64,
}

/// The connection between two nodes.
#[derive(Default)]
struct Connection {
    connected: bool,
    /// The number of the connection. It rises with each new one.
    epoch: u64,
    /// True if an attempt to connect is scheduled.
    connecting: bool,
    /// The nodes that have not noticed yet that the last connection broke.
    unaware_nodes: Vec<usize>,
}

/// A packet on its way.
#[derive(Debug, Clone)]
pub(in crate::sim) struct Packet {
    from: usize,
    to: usize,
    epoch: u64,
    what: PacketContent,
}

/// A snapshot on its way, with the Raft message that announces it.
#[derive(Debug, Clone)]
struct SnapshotPacket {
    index: LogIndex,
    bytes: Vec<u8>,
    frame: Vec<u8>,
}

#[derive(Debug, Clone)]
enum PacketContent {
    /// A message, with the data that is sent along with it.
    Message(Lane, Vec<u8>, Vec<EntryPayload>),
    /// A snapshot, with the frame that follows it.
    Snapshot(SnapshotPacket),
}

/// A message of an agent that left its connection. It arrives at any time, whatever happens to the
/// connection.
#[derive(Debug, Clone)]
pub(in crate::sim) struct StrayMessage {
    from: Incarnation,
    to: usize,
    process: u64,
    bytes: Vec<u8>,
    is_request: bool,
}

/// The quality of the network.
#[derive(Debug, Clone, Copy)]
pub(in crate::sim) struct NetworkQuality {
    pub(in crate::sim) latency_us: (u64, u64),
    /// The largest additional delay of the bulk lane.
    bulk_us: u64,
    /// The number of packets in a thousand that are lost. The next two fields are the same for
    /// duplicated and delayed packets.
    pub(in crate::sim) lost: u64,
    pub(in crate::sim) duplicated: u64,
    pub(in crate::sim) late: u64,
    /// The number of agent messages in a thousand that go astray. The same number are delivered,
    /// but also leave a stray copy.
    pub(in crate::sim) stray: u64,
    /// The longest time until a stray message arrives, in microseconds.
    stray_us: u64,
}

impl NetworkQuality {
    /// A fast network without faults.
    pub(in crate::sim) const CALM: Self = Self {
        latency_us: (50, MS),
        bulk_us: 0,
        lost: 0,
        duplicated: 0,
        late: 0,
        stray: 0,
        stray_us: 0,
    };

    /// Draws the quality of the network for a run.
    pub(in crate::sim) fn draw(rng: &mut SplitMix64, is_hostile: bool) -> Self {
        let fault_rate = if rng.below(4) == 0 { 8 } else { 0 };
        Self {
            latency_us: (50, 200 + rng.below(5) * rng.below(4 * MS)),
            bulk_us: if rng.below(4) == 0 { 60 * MS } else { 0 },
            lost: fault_rate,
            duplicated: fault_rate,
            late: fault_rate,
            stray: if is_hostile { 150 } else { 0 },
            stray_us: if rng.below(2) == 0 { 300 * MS } else { 3_000 * MS },
        }
    }

    /// Ends all losses.
    pub(in crate::sim) fn end_losses(&mut self) {
        (self.lost, self.stray) = (0, 0);
    }
}

/// All connections.
pub(in crate::sim) struct Network {
    directions: BTreeMap<(usize, usize), Direction>,
    pairs: BTreeMap<(usize, usize), Connection>,
    pub(in crate::sim) quality: NetworkQuality,
}

fn pair_of(a: usize, b: usize) -> (usize, usize) {
    (a.min(b), a.max(b))
}

impl Network {
    pub(in crate::sim) fn new(quality: NetworkQuality) -> Self {
        Self { directions: BTreeMap::new(), pairs: BTreeMap::new(), quality }
    }

    fn direction(&mut self, from: usize, to: usize) -> &mut Direction {
        self.directions.entry((from, to)).or_default()
    }

    fn pair(&mut self, a: usize, b: usize) -> &mut Connection {
        self.pairs.entry(pair_of(a, b)).or_default()
    }

    fn is_unblocked(&self, a: usize, b: usize) -> bool {
        [(a, b), (b, a)]
            .iter()
            .all(|link| self.directions.get(link).is_none_or(|link| !link.blocked))
    }
}

impl World {
    pub(in crate::sim) fn node_of(&self, incarnation: Incarnation) -> Option<usize> {
        self.nodes.iter().position(|node| node.incarnation == incarnation)
    }

    /// Encodes a message and sends it, if there is a connection.
    pub(in crate::sim) fn send(&mut self, from: usize, to: Incarnation, message: &PeerMessage) {
        let Some(to) = self.node_of(to).filter(|to| *to != from) else { return };
        if let PeerMessage::ScopedPrepare(prepare, _) | PeerMessage::PrepareForView(_, prepare, _) =
            message
        {
            let asked = (prepare.term, prepare.result_digest, self.nodes[to].incarnation);
            self.oracle.history.validation_requests.insert(asked);
            self.oracle
                .history
                .verdicts
                .first_requested
                .entry((asked.0, asked.2))
                .or_insert(self.time);
        }
        if let PeerMessage::PrepareForView(_, _, scope) = message {
            self.oracle
                .history
                .view_validation_requests
                .insert((scope.txid, self.nodes[to].incarnation));
        }
        let is_raft = matches!(message, PeerMessage::Consensus { .. });
        if is_raft && self.time < self.network.direction(from, to).loses_raft_until {
            return;
        }

        let bytes = message.encode().expect("a message can be encoded");
        // Raft messages have their own checks, and the first messages of a connection belong to it.
        let may_stray = !matches!(
            message,
            PeerMessage::Consensus { .. } | PeerMessage::Hello { .. } | PeerMessage::Removed
        );
        let is_request = matches!(
            message,
            PeerMessage::Request(_)
                | PeerMessage::RequestForView(..)
                | PeerMessage::ConditionalRequest(..)
                | PeerMessage::ExemptRequest(..)
        );
        if may_stray
            && self.network.pair(from, to).connected
            && self.divert_stray(from, to, &bytes, is_request)
        {
            return;
        }
        // As on a real network, the receiver gets bytes of its own.
        let copies =
            message.large_entries().iter().map(|payload| payload.to_vec().into()).collect();
        self.dispatch(from, to, PacketContent::Message(message.lane(), bytes, copies));
    }

    /// Decides whether a message goes astray instead of being sent. Sometimes only a copy goes
    /// astray.
    fn divert_stray(&mut self, from: usize, to: usize, bytes: &[u8], is_request: bool) -> bool {
        let NetworkQuality { stray, stray_us, .. } = self.network.quality;
        let draw = if stray > 0 { self.rng.below(1000) } else { u64::MAX };
        if draw < 2 * stray {
            let wait = MS + self.rng.below(stray_us);
            let (from, bytes) = (self.nodes[from].incarnation, bytes.to_vec());
            let process = self.nodes[to].process.as_ref().map(|process| process.number);
            let stray =
                process.map(|process| StrayMessage { from, to, process, bytes, is_request });
            match stray {
                Some(stray) if self.rng.below(2) == 0 => {
                    let full = self.held_strays.len() >= HELD_STRAYS_MAX;
                    self.held_strays.drain(..usize::from(full));
                    self.held_strays.push(stray);
                }
                Some(stray) => self.after(wait, WorldEvent::Stray(stray)),
                None => {}
            }
        }
        draw < stray
    }

    /// Releases stray messages when a new leader begins, because this is the worst moment for
    /// messages to its predecessor. A request is only released if it was sent to the new leader
    /// itself, in an earlier term.
    pub(in crate::sim) fn release_stray_messages(&mut self, leader: usize) {
        let ambush = std::mem::take(&mut self.held_strays);
        let comes = |stray: &StrayMessage| !stray.is_request || stray.to == leader;
        let (come, stay): (Vec<_>, _) = ambush.into_iter().partition(comes);
        self.held_strays = stay;
        for stray in come {
            let wait = self.rng.below(10 * MS);
            self.after(wait, WorldEvent::Stray(stray));
        }
    }

    /// Lets a removed member send false messages. It still has its keys, and tells the other
    /// members that they have been removed.
    pub(in crate::sim) fn send_false_messages(&mut self, liar: usize) {
        if !self.profile.has_liars {
            return;
        }
        let from = self.nodes[liar].incarnation;
        let bytes = PeerMessage::Removed.encode().expect("a message can be encoded");
        for to in 0..self.nodes.len() {
            let Some(process) = &self.nodes[to].process else { continue };
            let state = process.agent.inspect().state;
            let knows = from.0 < state.next_incarnation && state.member(from).is_none();
            if to != liar && knows && !state.members.is_empty() {
                let process = process.number;
                let message =
                    StrayMessage { from, to, process, bytes: bytes.clone(), is_request: false };
                let wait = self.rng.below(300 * MS);
                self.after(wait, WorldEvent::Stray(message));
            }
        }
    }

    pub(in crate::sim) fn deliver_stray(&mut self, stray: StrayMessage) {
        let StrayMessage { from, to, process, bytes, .. } = stray;
        if self.is_running(to, process) {
            let message =
                PeerMessage::decode(&bytes, Vec::new()).expect("an encoded message can be decoded");
            self.trace(format_args!("{from}->{to} late: {}", brief(&message)));
            self.feed_input(to, NodeInput::Peer(from, message));
        }
    }

    /// Sends a snapshot from the disk of the sender.
    pub(in crate::sim) fn send_snapshot(&mut self, from: usize, snapshot: SendSnapshot) {
        let Some(to) = self.node_of(snapshot.to) else {
            return self
                .feed_input(from, NodeInput::SnapshotSent(snapshot.to, SnapshotDelivery::Failed));
        };
        let disk = Arc::new(self.nodes[from].disk.clone());
        let mut bytes = Vec::new();
        if let Ok(mut reader) = SnapshotReader::open(disk, snapshot.index) {
            while let Ok(Some(chunk)) = reader.read() {
                bytes.extend_from_slice(&chunk);
            }
        }
        if bytes.is_empty() || !self.network.pair(from, to).connected {
            return self.snapshot_failed(from, to);
        }
        self.dispatch(
            from,
            to,
            PacketContent::Snapshot(SnapshotPacket {
                index: snapshot.index,
                bytes,
                frame: snapshot.frame,
            }),
        );
    }

    fn snapshot_failed(&mut self, from: usize, to: usize) {
        let to = self.nodes[to].incarnation;
        self.feed_input(from, NodeInput::SnapshotSent(to, SnapshotDelivery::Failed));
    }

    fn dispatch(&mut self, from: usize, to: usize, what: PacketContent) {
        let pair = self.network.pair(from, to);
        if !pair.connected {
            return;
        }
        let packet = Packet { from, to, epoch: pair.epoch, what };
        let quality = self.network.quality;
        if self.rng.below(1000) < quality.lost && matches!(packet.what, PacketContent::Message(..))
        {
            return;
        }
        if self.rng.below(1000) < quality.duplicated {
            self.transmit(packet.clone());
        }
        self.transmit(packet);
    }

    fn transmit(&mut self, packet: Packet) {
        let (low, high) = self.network.quality.latency_us;
        let late = self.rng.below(1000) < self.network.quality.late;
        let mut takes = low + self.rng.below(high - low + 1);
        let bulk_us = self.network.quality.bulk_us;
        let lane = match &packet.what {
            PacketContent::Message(Lane::Urgent, ..) => Lane::Urgent,
            PacketContent::Message(Lane::Bulk, ..) => {
                takes += if bulk_us > 0 { self.rng.below(bulk_us) } else { 0 };
                Lane::Bulk
            }
            PacketContent::Snapshot(SnapshotPacket { bytes, .. }) => {
                takes += 10 * MS + u64::try_from(bytes.len()).unwrap_or(0);
                Lane::Bulk
            }
        };
        let time = self.time;
        let link = self.network.direction(packet.from, packet.to);
        if link.blocked {
            link.held.push(packet);
            return;
        }
        let last = link.last_arrivals.entry(lane).or_default();
        let at = if late { time + takes * 20 } else { (time + takes).max(*last + 1) };
        if !late {
            *last = at;
        }
        self.at(at, WorldEvent::Deliver(packet));
    }

    /// Delivers a packet, if the connection on which it was sent still exists.
    pub(in crate::sim) fn deliver(&mut self, packet: Packet) -> Result<(), Violation> {
        let Packet { from, to, epoch, what } = packet;
        let pair = self.network.pair(from, to);
        if !pair.connected || pair.epoch != epoch {
            if matches!(what, PacketContent::Snapshot(..)) {
                self.snapshot_failed(from, to);
            }
            return Ok(());
        }
        if self.network.direction(from, to).blocked {
            let packet = Packet { from, to, epoch, what };
            self.network.direction(from, to).held.push(packet);
            return Ok(());
        }
        let sender = self.nodes[from].incarnation;
        match what {
            PacketContent::Message(_, bytes, beside) => {
                let message =
                    PeerMessage::decode(&bytes, beside).expect("an encoded message can be decoded");
                self.trace(format_args!("{from}->{to} {}", brief(&message)));
                self.feed_input(to, NodeInput::Peer(sender, message));
            }
            PacketContent::Snapshot(snapshot) => {
                self.trace(format_args!("{from}->{to} snapshot {}", snapshot.index));
                self.receive_snapshot(from, to, snapshot)?;
            }
        }
        Ok(())
    }

    fn receive_snapshot(
        &mut self,
        from: usize,
        to: usize,
        SnapshotPacket { index, ref bytes, frame }: SnapshotPacket,
    ) -> Result<(), Violation> {
        let meta = self.nodes[from].snapshots.get(&index).cloned();
        let (Some(meta), true) = (meta, self.nodes[to].process.is_some()) else {
            self.snapshot_failed(from, to);
            return Ok(());
        };
        let state = self
            .decode_state(to, bytes)
            .map_err(|error| Violation::new("S14", format!("a snapshot of {from}: {error}")))?;
        let disk = Arc::new(self.nodes[to].disk.clone());
        let written = SnapshotWriter::begin(disk, meta.clone()).and_then(|mut writer| {
            writer.write(bytes)?;
            writer.finish()
        });
        let (sender, receiver) = (self.nodes[from].incarnation, self.nodes[to].incarnation);
        if written.is_ok() {
            self.nodes[to].snapshots.insert(index, meta.clone());
            let state = Box::new(state);
            self.feed_input(to, NodeInput::SnapshotArrived { from: sender, meta, state, frame });
            self.feed_input(from, NodeInput::SnapshotSent(receiver, SnapshotDelivery::Arrived));
        } else {
            self.snapshot_failed(from, to);
        }
        Ok(())
    }

    /// Schedules an attempt to connect two nodes.
    pub(in crate::sim) fn connect_soon(&mut self, a: usize, b: usize) {
        let pair = self.network.pair(a, b);
        if !pair.connected && !pair.connecting {
            pair.connecting = true;
            let wait = 5 * MS + self.rng.below(100 * MS);
            self.after(wait, WorldEvent::Connect(a, b));
        }
    }

    pub(in crate::sim) fn connect(&mut self, a: usize, b: usize) {
        self.network.pair(a, b).connecting = false;
        if self.network.pair(a, b).connected {
            return;
        }
        let alive = [a, b].iter().all(|node| self.nodes[*node].process.is_some());
        if !alive {
            // A node connects again when it starts.
            return;
        }
        if !self.network.is_unblocked(a, b) || !self.is_linked(a, b) || !self.compare_models(a, b) {
            return self.connect_soon(a, b);
        }
        self.report_lost_connection(a, b);
        let pair = self.network.pair(a, b);
        pair.connected = true;
        pair.epoch += 1;
        self.trace(format_args!("{a}={b} connected"));
        for (node, peer) in [(a, b), (b, a)] {
            let peer = self.nodes[peer].incarnation;
            self.feed_input(node, NodeInput::Connected(peer));
        }
    }

    /// Breaks a connection. Both nodes notice it almost at once, with the next connection, or after
    /// a long silence.
    pub(in crate::sim) fn disconnect(&mut self, a: usize, b: usize, silently: bool) {
        let pair = self.network.pair(a, b);
        if !pair.connected {
            return;
        }
        pair.connected = false;
        pair.unaware_nodes = vec![a, b];
        let epoch = pair.epoch;
        let mut failed = Vec::new();
        for (from, to) in [(a, b), (b, a)] {
            let held = std::mem::take(&mut self.network.direction(from, to).held);
            if held.iter().any(|packet| matches!(packet.what, PacketContent::Snapshot(..))) {
                failed.push((from, to));
            }
        }
        for (from, to) in failed {
            self.snapshot_failed(from, to);
        }
        self.trace(format_args!("{a}={b} broken, silently: {silently}"));
        let wait = if silently { SILENCE_US } else { self.rng.below(2 * MS) };
        self.after(wait, WorldEvent::Broken(a, b, epoch));
        self.connect_soon(a, b);
    }

    pub(in crate::sim) fn on_broken(&mut self, a: usize, b: usize, epoch: u64) {
        if self.network.pair(a, b).epoch == epoch {
            self.report_lost_connection(a, b);
        }
    }

    fn report_lost_connection(&mut self, a: usize, b: usize) {
        for node in std::mem::take(&mut self.network.pair(a, b).unaware_nodes) {
            let peer = self.nodes[if node == a { b } else { a }].incarnation;
            self.feed_input(node, NodeInput::Lost(peer));
        }
    }

    /// Breaks all connections of a node that has crashed. The others notice the end of a process at
    /// once, but not a power failure.
    pub(in crate::sim) fn disconnect_all(&mut self, node: usize, silently: bool) {
        for other in 0..self.nodes.len() {
            if other != node {
                self.disconnect(node, other, silently);
                // The crashed node itself is not informed.
                self.network.pair(node, other).unaware_nodes.retain(|end| *end != node);
            }
        }
    }

    /// Delays further packets in the bulk lane of one direction until the time `until`, as a long
    /// message would. Heartbeats, elections and leases still pass.
    pub(in crate::sim) fn delay_bulk(&mut self, from: usize, to: usize, until: u64) {
        self.trace(format_args!("{from}->{to} bulk is delayed until {} ms", until / MS));
        let last = self.network.direction(from, to).last_arrivals.entry(Lane::Bulk).or_default();
        *last = until.max(*last);
    }

    /// Loses the messages of Raft in one direction until the time `until`, as a full queue would.
    pub(in crate::sim) fn lose_raft_messages(&mut self, from: usize, to: usize, until: u64) {
        self.network.direction(from, to).loses_raft_until = until;
    }

    /// Blocks one direction between two nodes until `unblock`.
    pub(in crate::sim) fn block(&mut self, from: usize, to: usize) {
        let link = self.network.direction(from, to);
        if !link.blocked {
            link.blocked = true;
            let epoch = self.network.pair(from, to).epoch;
            self.after(SILENCE_US, WorldEvent::Silent(from, to, epoch));
        }
    }

    /// Closes the connection if one direction has been blocked for a long time.
    pub(in crate::sim) fn on_silence(&mut self, from: usize, to: usize, epoch: u64) {
        let same = self.network.pair(from, to).epoch == epoch;
        if same && self.network.direction(from, to).blocked {
            self.disconnect(from, to, false);
        }
    }

    /// Unblocks a direction, and delivers the waiting packets in order.
    pub(in crate::sim) fn unblock(&mut self, from: usize, to: usize) {
        let link = self.network.direction(from, to);
        link.blocked = false;
        for packet in std::mem::take(&mut link.held) {
            self.transmit(packet);
        }
    }

    /// Unblocks all directions.
    pub(in crate::sim) fn unblock_all(&mut self) {
        let links: Vec<(usize, usize)> = self.network.directions.keys().copied().collect();
        for (from, to) in links {
            self.unblock(from, to);
            self.connect_soon(from, to);
        }
    }
}

/// Returns a short description of a message.
fn brief(message: &PeerMessage) -> String {
    match message {
        PeerMessage::Consensus { frame, lane, .. } => {
            format!("{lane:?} frame {:08x}", crc32fast::hash(frame))
        }
        other => format!("{other:?}").chars().take(200).collect(),
    }
}
