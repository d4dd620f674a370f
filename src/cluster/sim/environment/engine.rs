//! The thread of a node in virtual time, as `daemon/engine.rs` is in real time: the agent processes
//! its inputs, and the effects are carried out. Between any two kinds of effects, the thread can
//! pause and the node can crash.

use super::effects::Host;
use super::flushes::SimFlushes;
use super::node::{Boundary, Death, Life, Node, NodeInput};
use crate::agent::effects::{EffectRunner, Lease};
use crate::agent::input::AgentInit;
use crate::agent::input::SnapshotContent;
use crate::agent::{Agent, Parameters};
use crate::level;
use crate::raft::{RaftConfig, RecoveredLog, SnapshotMeta};
use crate::replication::message::FreeSpace;
use crate::replication::state::State;
use crate::rules::Rule;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::final_phase::upgrade::spill_config_of;
use crate::sim::workload::applications::SimApplications;
use crate::sim::workload::participants::Scripted;
use crate::sim::world::{MS, World, WorldEvent};
use crate::storage::simulated_disk::{SimulatedDisk, Unsynced};
use crate::storage::{
    Disk, LogError, LogOptions, MemberIdentity, Recovered, RecoveryError, Reserve,
    SnapshotFileError, SnapshotReader, SnapshotWriter, prepare_spare, prune_snapshots, recover,
};
use quorate_model::base::ids::{Boot, ClusterId, Digest, Incarnation, Lineage, LogIndex, Term};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::store::{Datastores, Presence, RunningAccess};
use quorate_model::yang::schema::Schema;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(in crate::sim) const LINEAGE: Lineage = Lineage(1);

/// Small segments, so that a short run has many segments and snapshots.
const LOG: LogOptions = LogOptions { segment_bytes: 8 << 10, record_bytes_max: 1 << 20 };
const SNAPSHOT_LOG_BYTES: u64 = 32 << 10;
const RESERVE: Reserve = Reserve { bytes: 32 << 10 };
const ELECTION_TICKS: usize = 25;
const HEARTBEAT_TICKS: usize = 5;

/// Says whether the agent may have more effects after those that were carried out.
enum Follows {
    More,
    Nothing,
}

/// The data that a node finds on its disk when it starts.
struct DiskContent {
    log: RecoveredLog,
    state: State,
    room: FreeSpace,
}

impl World {
    /// Starts a node from its disk.
    pub(in crate::sim) fn start(&mut self, n: usize) -> Result<(), Violation> {
        if self.nodes[n].life.is_some() || self.nodes[n].is_gone || self.nodes[n].card.is_pulled {
            return Ok(());
        }
        let disk = Arc::new(self.nodes[n].disk.clone());
        let Some(MemberIdentity { boot, .. }) = self.identity(n, &disk) else {
            return self.start_later(n);
        };
        let Recovered { log, raft, .. } = match recover(disk.clone(), LOG) {
            Ok(recovered) => recovered,
            Err(RecoveryError::Disk(_)) => return self.start_later(n),
            Err(error) => {
                return Err(Violation::new("S6", format!("{n} cannot recover: {error}")));
            }
        };
        self.nodes[n].journal.recovered(&raft)?;
        self.check_commit_index(n, raft.hard_state)?;
        let base = raft.base();
        if let Some(meta) = &raft.snapshot {
            self.nodes[n].snapshots.insert(meta.position.index, meta.clone());
        }
        self.say(format_args!(
            "{n} starts, boot {}, base {base:?}, last entry {:?}",
            boot.counter,
            raft.last()
        ));
        let room = match RESERVE.allocate(&*disk) {
            Ok(()) => FreeSpace::ENOUGH,
            Err(_) => FreeSpace::NONE,
        };
        let state = self.recovered_state(n, disk, base.index)?;
        let participants = Scripted::all(self.participants, self.seed);
        let parameters = self.parameters(n, boot, &participants);
        let mut agent = self.agent(n, parameters, DiskContent { log: raft, state, room })?;
        agent.start(self.nodes[n].clock.now(self.time));
        let single = self.founders == 1;
        let node = &mut self.nodes[n];
        node.lives += 1;
        node.models.resumes = false;
        if std::mem::take(&mut node.models.kept).arming.is_some() {
            node.card.stay_in_process();
        }
        node.life = Some(Life {
            number: node.lives,
            agent,
            log,
            peers: BTreeSet::new(),
            inbox: Vec::new(),
            is_scheduled: false,
            course: None,
            is_flushing: false,
            flushes: SimFlushes::default(),
            long_write: None,
            wake_at: None,
            published: None,
            lease: if single { Lease::Unlimited } else { Lease::Until(Timestamp(0)) },
            ready: false,
            snapshot_at: SNAPSHOT_LOG_BYTES,
            snapshot: None,
            doom: None,
            participants,
            applications: SimApplications::default(),
            evaluations: BTreeSet::new(),
            restless: 0,
            compared: base.index,
            new_peers: BTreeSet::new(),
            unconfirmed: None,
            decided_in: Term(0),
        });
        self.connect_to_all(n);
        self.carry_out(n)
    }

    fn connect_to_all(&mut self, n: usize) {
        for other in (0..self.nodes.len()).filter(|other| *other != n) {
            self.connect_soon(n, other);
        }
    }

    fn agent(
        &mut self,
        n: usize,
        parameters: Parameters,
        DiskContent { log, state, room }: DiskContent,
    ) -> Result<Agent, Violation> {
        let start = AgentInit {
            schema: Arc::clone(self.schema_of(n)),
            conversion: self.conversion(n, &state, &log),
            parameters,
            raft: self.raft_config(n),
            log,
            state,
            free_space: room,
            find_mismatches: |_, _| Vec::new(),
            rules: self.rules,
        };
        let bad = |error| Violation::new("S6", format!("{n} cannot start: {error}"));
        Agent::new(start).map_err(bad)
    }

    fn raft_config(&mut self, n: usize) -> RaftConfig {
        RaftConfig {
            id: self.nodes[n].incarnation,
            // A node that joins later learns the voters from a snapshot.
            voters: if n < self.founders { self.founders().collect() } else { Vec::new() },
            seed: self.chance.next(),
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: HEARTBEAT_TICKS,
        }
    }

    fn founders(&self) -> impl Iterator<Item = Incarnation> {
        self.nodes.iter().take(self.founders).map(|node| node.incarnation)
    }

    /// Repairs the disk and starts the node later. The disk is full or has failed.
    fn start_later(&mut self, n: usize) -> Result<(), Violation> {
        self.say(format_args!("{n} cannot start from its disk"));
        self.nodes[n].disk.restart(Unsynced::Kept);
        self.after(200 * MS, WorldEvent::Start(n));
        Ok(())
    }

    /// Begins a new boot of the node. Returns `None` if the disk fails.
    fn identity(&mut self, n: usize, disk: &SimulatedDisk) -> Option<MemberIdentity> {
        let nonce = self.chance.next();
        let started = match MemberIdentity::start(disk, nonce) {
            Err(_) if Reserve::release(disk).ok()? => MemberIdentity::start(disk, nonce),
            started => started,
        };
        if let Some(identity) = started.ok()? {
            return Some(identity);
        }
        let identity = MemberIdentity {
            cluster: ClusterId(1),
            lineage: LINEAGE,
            incarnation: self.nodes[n].incarnation,
            boot: Boot { counter: 1, nonce },
            tree_seed: [0; 16],
        };
        identity.create(disk).ok().map(|()| identity)
    }

    pub(in crate::sim) fn recovered_state(
        &self,
        n: usize,
        disk: Arc<SimulatedDisk>,
        base: LogIndex,
    ) -> Result<State, Violation> {
        if base == LogIndex(0) {
            let mut state = self.oracle.history.initial().clone();
            state.kept_revisions.set_spill(spill_config_of(n));
            return Ok(state);
        }
        let bad = |what: String| Violation::new("S6", format!("snapshot {base}: {what}"));
        let mut reader =
            SnapshotReader::open(disk, base).map_err(|error| bad(error.to_string()))?;
        let mut bytes = Vec::new();
        while let Some(chunk) = reader.read().map_err(|error| bad(error.to_string()))? {
            bytes.extend_from_slice(&chunk);
        }
        self.state_of(n, &bytes).map_err(|error| bad(error.to_string()))
    }

    fn parameters(&self, n: usize, boot: Boot, participants: &[Scripted]) -> Parameters {
        let datastores = Datastores::new(RunningAccess::ReadWrite, Presence::On, Presence::Off);
        Parameters {
            incarnation: self.nodes[n].incarnation,
            boot,
            // The first program of a founder may not know the newest formats.
            newest_level: if n < self.founders && self.nodes[n].lives == 0 {
                self.profile.first_level
            } else {
                level::NEWEST
            },
            name: self.nodes[n].name.clone(),
            address: format!("node-{n}:1"),
            cluster: ClusterId(1),
            lineage: LINEAGE,
            has_peer_listener: false,
            may_lead: !self.is_witness(n),
            needs_vip_helper: !self.attendants.is_empty(),
            data_directory: String::new(),
            key: Digest([8; 32]),
            rejoin_secret: [9; 16],
            was_quarantined: false,
            keeps_data: false,
            compared_settings: self.common_settings(n),
            seeds: self.seed_parameters(),
            models: self.model_parameters(n),
            datastores: datastores.expect("a valid configuration of the datastores"),
            memory: self.memory_of(n),
            has_cluster_scope: self.device.has_begun,
            forgets_unsaved: false,
            host_keys: Arc::default(),
            preference: u8::from(self.device.preferred == Some(n)),
            session_lease_ms: crate::limits::SESSION_LEASE_S * 1000,
            initial_config: None,
            startup: None,
            awaits_configuration: false,
            provisional: self.nodes[n].provisional.clone(),
            last_logged_line: self.oracle.events.fed_line(self.nodes[n].incarnation),
            participants: participants.iter().map(Scripted::registration).collect(),
            required_applications: self.required(n),
            validators: self.remembered_validators(n),
            inline_steps_max: self.profile.steps_at_once,
        }
    }

    /// Lets the thread process its inputs.
    pub(in crate::sim) fn process_inputs(&mut self, n: usize) -> Result<(), Violation> {
        let Node { clock, disk, life, .. } = &mut self.nodes[n];
        let now = clock.now(self.time);
        let Some(life) = life else { return Ok(()) };
        if life.course.is_some() {
            // The thread is waiting, and processes its inputs afterwards.
            return Ok(());
        }
        life.is_scheduled = false;
        let free = disk.free_bytes();
        if life.agent.free_space().is_full()
            && free.is_ok_and(|free| free > 2 * RESERVE.bytes)
            && RESERVE.allocate(disk).is_ok()
        {
            life.agent.set_free_space(FreeSpace::ENOUGH);
        }
        for input in std::mem::take(&mut life.inbox) {
            life.take_in(now, input);
        }
        life.agent.tick(now);
        self.carry_out(n)
    }

    /// Carries out the effects until there are no more, or until the thread has to wait.
    pub(in crate::sim) fn carry_out(&mut self, n: usize) -> Result<(), Violation> {
        loop {
            let now = self.nodes[n].clock.now(self.time);
            let Some(life) = &mut self.nodes[n].life else { return Ok(()) };
            let course = match life.course.take() {
                Some(course) => course,
                None => {
                    let effects = life.agent.take_effects(now);
                    self.look(n, &effects)?;
                    effects.into_runner(self.rules)
                }
            };
            match self.go_on(n, course)? {
                None => return Ok(()),
                Some(Follows::Nothing) => return self.rest(n),
                Some(Follows::More) => {}
            }
        }
    }

    /// Carries out the remaining effects. Returns `None` if the thread waits or the node has
    /// crashed.
    fn go_on(&mut self, n: usize, mut course: EffectRunner) -> Result<Option<Follows>, Violation> {
        let pause_at = self.chance.index_below(4 * course.remaining().max(1));
        while course.remaining() > 0 {
            if self.dies_at(n, Boundary::Effects(course.remaining()))? {
                return Ok(None);
            }
            match course.step(&mut Host { world: self, n }) {
                Ok(()) => {}
                Err(None) => return Ok(None),
                Err(Some(violation)) => return Err(violation),
            }
            let pauses = course.remaining() == pause_at;
            let Some(life) = &mut self.nodes[n].life else { return Ok(None) };
            if life.is_flushing {
                life.course = Some(course);
                return Ok(None);
            }
            if pauses && course.remaining() > 0 {
                life.course = Some(course);
                let takes = self.chance.below(3 * MS);
                let takes = self.slowed(n, takes);
                self.for_life(n, takes, |node, life| WorldEvent::GoOn { node, life });
                return Ok(None);
            }
        }
        self.nodes[n].life.as_ref().map_or(Ok(()), Life::check_prepared)?;
        Ok(Some(if course.has_written() { Follows::More } else { Follows::Nothing }))
    }

    /// Continues the work of a thread that has waited.
    pub(in crate::sim) fn wakes(&mut self, n: usize) -> Result<(), Violation> {
        self.carry_out(n)?;
        if let Some(life) = &mut self.nodes[n].life
            && life.course.is_none()
            && !life.inbox.is_empty()
        {
            self.for_life(n, 0, |node, life| WorldEvent::Wake { node, life });
        }
        Ok(())
    }

    /// Lets the thread sleep until the next input or the next work of the agent.
    fn rest(&mut self, n: usize) -> Result<(), Violation> {
        self.begin_next_flush(n)?;
        let Some(life) = &mut self.nodes[n].life else { return Ok(()) };
        if life.snapshot.is_none()
            && life.agent.has_valid_data()
            && life.log.bytes() >= life.snapshot_at
        {
            let SnapshotContent { meta, state } = life.agent.snapshot();
            life.snapshot = Some((meta, Box::new(state)));
            let takes = self.chance.below(60 * MS);
            self.for_life(n, takes, |node, life| WorldEvent::SnapshotTaken { node, life });
        }
        let Node { clock, disk, life, .. } = &mut self.nodes[n];
        let Some(life) = life else { return Ok(()) };
        if life.log.take_spare_wanted() {
            // In a real node, another thread does this. An error does not matter: the next segment
            // only takes longer to create.
            prepare_spare(disk, LOG).unwrap_or_default();
        }
        let now = clock.now(self.time);
        if let Some(at) = life.agent.wake_at(now) {
            // The thread may wake up at once a few times, but it must not do so for ever.
            life.restless = if at > now.monotonic { 0 } else { life.restless + 1 };
            let spins = life.restless > 20;
            ensure("V8", !spins, || {
                format!("the thread of {n} does not sleep: {}", life.agent.describe_deadlines(now))
            })?;
            let at = clock.when(at).max(self.time + 1);
            if life.wake_at.is_none_or(|wake| wake > at || wake <= self.time) {
                life.wake_at = Some(at);
                let number = life.number;
                self.at(at, WorldEvent::Wake { node: n, life: number });
            }
        }
        Ok(())
    }

    /// Completes a flush. The disk can fail, or the node can crash at this point.
    pub(in crate::sim) fn flushed(&mut self, n: usize) -> Result<(), Violation> {
        let death = self.death_while_writing(n);
        let Some(life) = &mut self.nodes[n].life else { return Ok(()) };
        let outcome = life.flush_at_once();
        if self.is_durable(n, outcome, death)? {
            self.nodes[n].journal.flushed();
            if let Some(life) = &mut self.nodes[n].life {
                life.is_flushing = false;
            }
            self.wakes(n)?;
        }
        Ok(())
    }

    /// Completes a long write of another thread, in the same way.
    pub(in crate::sim) fn long_written(&mut self, n: usize) -> Result<(), Violation> {
        let death = self.death_while_writing(n);
        let Some(life) = &mut self.nodes[n].life else { return Ok(()) };
        let Some((number, record)) = life.long_write.take() else { return Ok(()) };
        let outcome = life.log.end_long_record(record.write());
        if self.is_durable(n, outcome, death)? {
            self.nodes[n].journal.flushed();
            self.give(n, NodeInput::Persisted(number));
        }
        Ok(())
    }

    /// Lets the disk crash during the next write, if this was planned. Returns how the node dies
    /// then.
    pub(in crate::sim) fn death_while_writing(&mut self, n: usize) -> Option<Death> {
        let node = &self.nodes[n];
        let doom = node.life.as_ref()?.doom?;
        let Boundary::Writing(operation) = doom.at else { return None };
        node.disk.crash_at(node.disk.operations() + operation);
        Some(doom.death)
    }

    /// Handles the end of a write to the log. Returns false if the node has crashed.
    pub(in crate::sim) fn is_durable(
        &mut self,
        n: usize,
        mut outcome: Result<(), LogError>,
        death: Option<Death>,
    ) -> Result<bool, Violation> {
        if let Some(death) = death {
            // It does not matter whether the write has succeeded.
            return self.kill(n, death).map(|()| false);
        }
        let node = &mut self.nodes[n];
        let Some(life) = &mut node.life else { return Ok(false) };
        if matches!(outcome, Err(LogError::NoSpace)) && Reserve::release(&node.disk).is_ok() {
            // A card needs some of its reserve for the entry that takes its vote.
            let entry = if self.pair.is_on { RESERVE.bytes / 4 } else { 0 };
            life.agent.set_free_space(FreeSpace { entry, ..FreeSpace::NONE });
            outcome = life.log.flush();
        }
        if let Err(error) = outcome
            && self.rules.hold(Rule::FailedWriteEnds)
        {
            self.say(format_args!("{n} stops after a disk error: {error}"));
            let death = self.draw_death();
            return self.kill(n, death).map(|()| false);
        }
        Ok(true)
    }

    /// Completes a snapshot, which another thread has written.
    pub(in crate::sim) fn snapshot_taken(&mut self, n: usize) -> Result<(), Violation> {
        let schema = Arc::clone(self.schema_of(n));
        let node = &mut self.nodes[n];
        let Some(life) = node.life.as_mut().filter(|_| !node.models.resumes) else { return Ok(()) };
        let Some((meta, state)) = life.snapshot.take() else { return Ok(()) };
        let doom = life.doom;
        if let Some(doom) = doom
            && let Boundary::Snapshot(operation) = doom.at
        {
            node.disk.crash_at(node.disk.operations() + operation);
        }
        let index = meta.position.index;
        if !self.rules.hold(Rule::SnapshotBeforePrune) {
            life.log.prune(index).unwrap_or_default();
        }
        let written = write_snapshot(&node.disk, &meta, &state, &schema);
        if let Some(doom) = doom
            && let Boundary::Snapshot(_) = doom.at
        {
            return self.kill(n, doom.death);
        }
        if written.is_err() {
            // If a member needs the snapshot, keep `snapshot_at` at 0, so that the next attempt
            // follows at once.
            if life.snapshot_at > 0 {
                life.snapshot_at = life.log.bytes() + SNAPSHOT_LOG_BYTES;
            }
            self.say(format_args!("{n} could not write a snapshot at {index}"));
            return Ok(());
        }
        if life.log.prune(index).is_err() {
            let death = self.draw_death();
            return self.kill(n, death);
        }
        life.snapshot_at = life.log.bytes() + SNAPSHOT_LOG_BYTES;
        node.snapshots.insert(index, meta.clone());
        self.say(format_args!("{n} has a snapshot at {index}"));
        self.give(n, NodeInput::SnapshotWritten(meta));
        Ok(())
    }

    /// Crashes the node if this was planned for this point. Returns whether the node has stopped.
    fn dies_at(&mut self, n: usize, boundary: Boundary) -> Result<bool, Violation> {
        let Some(life) = &self.nodes[n].life else { return Ok(true) };
        match life.doom {
            Some(doom) if doom.at == boundary => {
                self.say(format_args!("{n} crashes: {boundary:?}"));
                self.kill(n, doom.death)?;
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    pub(in crate::sim) fn doom_is_due(&mut self, n: usize, number: u64) -> Result<(), Violation> {
        let Some(life) = self.nodes[n].life.as_ref().filter(|life| life.number == number) else {
            return Ok(());
        };
        match life.doom {
            Some(doom) => self.kill(n, doom.death),
            None => Ok(()),
        }
    }

    /// Ends `quorate attend` on a node, with its address and its fence.
    pub(in crate::sim) fn lose_power(&mut self, n: usize) {
        self.nodes[n].card.fence = Default::default();
        self.cut_power_of_driver(n);
        if let Some(attendant) = self.attendants.get_mut(n) {
            *attendant = crate::sim::scripted::virtual_ip::SimAttendant::default();
        }
    }

    /// Crashes a node.
    pub(in crate::sim) fn kill(&mut self, n: usize, death: Death) -> Result<(), Violation> {
        self.nodes[n].models.kept = Default::default();
        let Some(life) = self.nodes[n].life.take() else { return Ok(()) };
        self.record_end(n);
        self.oracle.counts.crashes += 1;
        let number = life.number;
        drop(life);
        self.say(format_args!("{n} has crashed, {death:?}"));
        let node = &mut self.nodes[n];
        node.disk.restart(death.unsynced);
        node.paused_until = 0;
        if death.power {
            node.clock.offset_us = self.chance.below(1_000_000_000_000);
            self.lose_power(n);
        }
        self.disconnect_all(n, death.power);
        self.sessions_lost(n, number)?;
        self.after(death.down_us, WorldEvent::Start(n));
        Ok(())
    }
}

fn write_snapshot(
    disk: &SimulatedDisk,
    meta: &SnapshotMeta,
    state: &State,
    schema: &Schema,
) -> Result<(), SnapshotFileError> {
    let disk = Arc::new(disk.clone());
    let mut bytes = Vec::new();
    let encoded = crate::replication::snapshot::encode(state, schema, &mut |chunk| {
        bytes.extend_from_slice(chunk);
    });
    encoded.expect("a state can be encoded");
    let mut writer = SnapshotWriter::begin(disk.clone(), meta.clone())?;
    writer.write(&bytes)?;
    writer.finish()?;
    prune_snapshots(&*disk, meta.position.index)
}
