//! A cluster of nodes for tests. The test decides when the disks are written and when messages are
//! delivered.
//!
//! The safety properties of Raft are checked all the time: there is only one leader in each term,
//! and all members apply the same entry at each index.

use super::ready::ReadState;
use super::{
    CommittedEntry, EntryPayload, EntryToApply, HardState, LogEntry, LogWrite, MessageKind,
    Outgoing, RaftConfig, RaftNode, ReadyNumber, RecoveredLog, SnapshotDelivery, SnapshotMeta,
    SplitMix64, StepError,
};
use crate::limits::RAFT_LARGE_BYTES;
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use std::collections::{BTreeMap, VecDeque};

/// A `Ready` whose write is not durable yet.
pub(super) struct Unwritten {
    pub(super) number: ReadyNumber,
    pub(super) persist: LogWrite,
    pub(super) messages: Vec<Outgoing>,
}

pub(super) struct TestMember {
    pub(super) node: RaftNode,
    pub(super) config: RaftConfig,
    pub(super) disk: RecoveredLog,
    pub(super) unwritten: VecDeque<Unwritten>,
    pub(super) applied: LogIndex,
    pub(super) read_states: Vec<ReadState>,
}

#[derive(Debug, Clone)]
pub(super) struct TestPacket {
    pub(super) from: Incarnation,
    pub(super) message: Outgoing,
}

pub(super) struct TestCluster {
    pub(super) members: BTreeMap<Incarnation, TestMember>,
    pub(super) network: VecDeque<TestPacket>,
    /// Members whose messages are lost.
    pub(super) cut: Vec<Incarnation>,
    /// The committed entries by index. They are the same on all members.
    pub(super) log: BTreeMap<LogIndex, EntryToApply>,
    pub(super) leaders: BTreeMap<Term, Incarnation>,
}

pub(super) fn config(id: u64, voters: &[u64]) -> RaftConfig {
    RaftConfig {
        id: Incarnation(id),
        voters: voters.iter().copied().map(Incarnation).collect(),
        seed: id * 77,
        election_ticks: 10,
        heartbeat_ticks: 2,
    }
}

impl TestCluster {
    pub(super) fn new(voters: &[u64]) -> TestCluster {
        let mut cluster = TestCluster {
            members: BTreeMap::new(),
            network: VecDeque::new(),
            cut: Vec::new(),
            log: BTreeMap::new(),
            leaders: BTreeMap::new(),
        };
        for id in voters {
            cluster.add(config(*id, voters));
        }
        cluster
    }

    /// Creates a cluster in which member 1 is the leader.
    pub(super) fn led_by_one(voters: &[u64]) -> TestCluster {
        let mut cluster = TestCluster::new(voters);
        cluster.node(1).campaign();
        cluster.settle();
        assert!(cluster.node(1).is_leader());
        cluster
    }

    pub(super) fn add(&mut self, config: RaftConfig) {
        let disk = RecoveredLog::default();
        let node = RaftNode::new(&config, disk.clone()).unwrap();
        let member = TestMember {
            node,
            disk,
            unwritten: VecDeque::new(),
            applied: LogIndex(0),
            read_states: Vec::new(),
            config,
        };
        self.members.insert(member.config.id, member);
    }

    pub(super) fn member(&mut self, id: u64) -> &mut TestMember {
        self.members.get_mut(&Incarnation(id)).unwrap()
    }

    pub(super) fn node(&mut self, id: u64) -> &mut RaftNode {
        &mut self.member(id).node
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.members.keys().map(|id| id.0).collect()
    }

    pub(super) fn leader(&mut self) -> Option<u64> {
        let term = self.members.values().map(|member| member.node.term()).max();
        let leads =
            |member: &&TestMember| member.node.is_leader() && Some(member.node.term()) == term;
        self.members.values().find(leads).map(|member| member.config.id.0)
    }

    /// Proposes an entry on member `id`, in its term.
    pub(super) fn propose(&mut self, id: u64, data: &[u8]) -> LogIndex {
        let term = self.node(id).term();
        self.node(id).propose(term, data.to_vec()).unwrap()
    }

    /// Processes each `Ready` of a node: sends the messages that need not wait, and applies the
    /// committed entries. Does not write to the disk.
    pub(super) fn drive(&mut self, id: u64) {
        while let Some(ready) = self.node(id).ready() {
            if self.node(id).is_leader() {
                let term = self.node(id).term();
                let leader = *self.leaders.entry(term).or_insert(Incarnation(id));
                assert_eq!(leader, Incarnation(id), "two leaders in term {term}");
            }
            self.send(id, ready.messages);
            let member = self.member(id);
            member.unwritten.push_back(Unwritten {
                number: ready.number,
                persist: ready.persist,
                messages: ready.persisted_messages,
            });
            member.read_states.extend(ready.read_states);
            if let Some(snapshot) = ready.snapshot {
                // The file was durable before the message was stepped.
                member.disk.snapshot = Some(snapshot.clone());
                member.applied = snapshot.position.index;
                member.node.advance_applied(snapshot.position.index);
            }
            for committed in ready.committed {
                self.apply(id, committed);
            }
        }
    }

    fn apply(&mut self, id: u64, committed: EntryToApply) {
        let known = self.log.entry(committed.index).or_insert_with(|| committed.clone());
        assert_eq!(*known, committed, "member {id} applied another entry than the other members");
        let member = self.member(id);
        assert_eq!(committed.index.0, member.applied.0 + 1, "member {id} left out an entry");
        if let CommittedEntry::Membership(change) = &committed.entry {
            member.node.apply_membership(change).unwrap();
        }
        member.applied = committed.index;
        member.node.advance_applied(committed.index);
    }

    fn send(&mut self, from: u64, messages: Vec<Outgoing>) {
        let from = Incarnation(from);
        self.network.extend(messages.into_iter().map(|message| TestPacket { from, message }));
    }

    /// Makes the oldest write of a member durable, and sends the messages that waited for it.
    pub(super) fn write_one(&mut self, id: u64) -> bool {
        let member = self.member(id);
        let Some(unwritten) = member.unwritten.pop_front() else { return false };
        write(&mut member.disk, &unwritten.persist);
        member.node.persisted(unwritten.number);
        self.send(id, unwritten.messages);
        true
    }

    /// Does all the work of one member.
    pub(super) fn finish(&mut self, id: u64) {
        self.drive(id);
        while self.write_one(id) {
            self.drive(id);
        }
    }

    pub(super) fn deliver(&mut self, packet: &TestPacket) -> Result<(), StepError> {
        let to = packet.message.to;
        if self.cut.contains(&to) || self.cut.contains(&packet.from) {
            self.lose(packet);
            return Ok(());
        }
        let Some(member) = self.members.get_mut(&to) else { return Ok(()) };
        let Outgoing { frame, large, .. } = &packet.message;
        member.node.step(packet.from, frame, large.clone())?;
        self.report(packet, SnapshotDelivery::Arrived);
        Ok(())
    }

    /// Loses a message. The sender of a snapshot learns of this, as if the connection had been
    /// lost.
    pub(super) fn lose(&mut self, packet: &TestPacket) {
        self.report(packet, SnapshotDelivery::Failed);
    }

    fn report(&mut self, packet: &TestPacket, delivery: SnapshotDelivery) {
        if let MessageKind::Snapshot(_) = packet.message.kind
            && let Some(sender) = self.members.get_mut(&packet.from)
        {
            sender.node.snapshot_sent(packet.message.to, delivery);
        }
    }

    /// Lets all members work, and delivers all messages, until nothing is left to do.
    pub(super) fn settle(&mut self) {
        loop {
            for id in self.ids() {
                self.finish(id);
            }
            let Some(packet) = self.network.pop_front() else { return };
            match self.deliver(&packet) {
                Ok(()) | Err(StepError::NotAMember { .. }) => {}
                Err(error) => panic!("{error}"),
            }
        }
    }

    pub(super) fn tick_all(&mut self, ticks: usize) {
        for _ in 0..ticks {
            for id in self.ids() {
                self.node(id).tick();
            }
            self.settle();
        }
    }

    /// Restarts the process of a member. It continues with the content of its disk.
    pub(super) fn restart(&mut self, id: u64) {
        let member = self.member(id);
        member.unwritten.clear();
        recover(&mut member.disk);
        member.applied = member.disk.base().index;
        member.node = RaftNode::new(&member.config, member.disk.clone()).unwrap();
    }

    /// Returns a description of a snapshot of a member's current state.
    pub(super) fn snapshot(&mut self, id: u64) -> SnapshotMeta {
        let index = self.member(id).applied;
        let term = self.log.get(&index).unwrap().term;
        let position = super::LogPosition { index, term };
        SnapshotMeta { position, conf_state: self.node(id).conf_state() }
    }

    /// Takes a snapshot on a member, and removes the entries before it.
    pub(super) fn compact(&mut self, id: u64) {
        let member = self.member(id);
        if member.applied == member.disk.base().index {
            return;
        }
        let snapshot = self.snapshot(id);
        let index = snapshot.position.index;
        let member = self.member(id);
        member.disk.entries.retain(|entry| entry.index > index);
        member.disk.hard_state.committed = member.disk.hard_state.committed.max(index);
        member.disk.snapshot = Some(snapshot.clone());
        member.node.offer_snapshot(snapshot);
        member.node.compact(index);
    }

    /// Returns the data that a member has applied.
    pub(super) fn data(&mut self, id: u64) -> Vec<EntryPayload> {
        let applied = self.member(id).applied;
        let data = self.log.range(..=applied).filter_map(|(_, committed)| match &committed.entry {
            CommittedEntry::Data(data) => Some(data.clone()),
            CommittedEntry::Empty | CommittedEntry::Membership(_) => None,
        });
        data.collect()
    }
}

/// Repairs the log as recovery does if a snapshot was installed, but the write that resets the log
/// to it was lost.
fn recover(disk: &mut RecoveredLog) {
    let base = disk.base();
    let begins_behind = disk.entries.first().is_none_or(|entry| entry.index > base.index);
    let agrees = |entry: &LogEntry| (entry.index, entry.term) == (base.index, base.term);
    let goes_on = begins_behind || disk.entries.iter().any(agrees);
    disk.entries.retain(|entry| goes_on && entry.index > base.index);
    disk.hard_state.committed = disk.hard_state.committed.max(base.index);
    disk.hard_state.term = disk.hard_state.term.max(base.term);
}

/// Makes a write durable.
fn write(disk: &mut RecoveredLog, write: &LogWrite) {
    if let Some(reset) = write.reset {
        // A newer snapshot may have arrived before this write.
        assert!(
            disk.base().index >= reset.index,
            "the snapshot must be durable before the log is reset"
        );
        disk.entries.clear();
    }
    if let Some(hard_state) = write.hard_state {
        let HardState { term, committed, .. } = hard_state;
        assert!(term >= disk.hard_state.term, "the term must not decrease");
        let known = disk.hard_state.committed;
        assert!(
            committed >= known || known <= disk.base().index,
            "the commit index must not decrease"
        );
        disk.hard_state = HardState { committed: committed.max(known), ..hard_state };
    }
    let base = disk.base().index;
    for entry in write.entries.iter().filter(|entry| entry.index > base) {
        assert!(entry.index.0 <= disk.last().index.0 + 1, "the log must not have a gap");
        disk.entries.retain(|known| known.index < entry.index);
        disk.entries.push(entry.clone());
    }
}

/// Random faults: messages are reordered, lost or duplicated, disks are slow, and processes crash.
pub(super) struct Chaos {
    pub(super) random: SplitMix64,
    pub(super) crashes: bool,
}

impl Chaos {
    pub(super) fn step(&mut self, cluster: &mut TestCluster) {
        let ids = cluster.ids();
        let id = ids[self.random.index_below(ids.len())];
        match self.random.below(100) {
            0..30 => cluster.node(id).tick(),
            30..35 => {
                let term = cluster.node(id).term();
                let mut data = self.random.next().to_le_bytes().to_vec();
                if self.random.below(3) == 0 {
                    data.resize(RAFT_LARGE_BYTES + 1, 7);
                }
                // If this node is not the leader or drops the proposal, there is nothing to check.
                cluster.node(id).propose(term, data).ok();
            }
            35..60 => {
                cluster.write_one(id);
            }
            60..61 if self.crashes => {
                for _ in 0..self.random.below(3) {
                    cluster.write_one(id);
                }
                cluster.restart(id);
            }
            61..63 => cluster.compact(id),
            _ => self.deliver(cluster),
        }
        for id in cluster.ids() {
            if self.random.below(3) > 0 {
                cluster.drive(id);
            }
        }
    }

    fn deliver(&mut self, cluster: &mut TestCluster) {
        let chosen = self.random.index_below(cluster.network.len());
        let packet = match self.random.below(10) {
            0 => cluster.network.remove(chosen),
            1 => cluster.network.get(chosen).cloned(),
            _ => cluster.network.pop_front(),
        };
        let Some(packet) = packet else { return };
        if self.random.below(20) == 0 {
            cluster.lose(&packet);
        } else {
            cluster.deliver(&packet).unwrap();
        }
        while cluster.network.len() > 200
            && let Some(packet) = cluster.network.pop_back()
        {
            cluster.lose(&packet);
        }
    }
}
