//! The thread of a node in virtual time, as `daemon/engine.rs` is in real time: the agent processes
//! its inputs, and the effects are carried out. Between any two kinds of effects, the thread can
//! pause and the node can crash.

use super::effects::Host;
use super::flushes::SimFlushes;
use super::node::{Crash, CrashPoint, Node, NodeInput, SimProcess};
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
use crate::sim::workload::participants::SimParticipant;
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
enum MoreEffects {
    Possible,
    No,
}

/// The data that a node finds on its disk when it starts.
struct DiskContent {
    log: RecoveredLog,
    state: State,
    space: FreeSpace,
}

impl World {
    /// Starts a node from its disk.
    pub(in crate::sim) fn start(&mut self, n: usize) -> Result<(), Violation> {
        if self.nodes[n].process.is_some() || self.nodes[n].is_gone || self.nodes[n].card.is_out {
            return Ok(());
        }
        let disk = Arc::new(self.nodes[n].disk.clone());
        let Some(MemberIdentity { boot, .. }) = self.begin_boot(n, &disk) else {
            return self.start_later(n);
        };
        let Recovered { log, raft, .. } = match recover(disk.clone(), LOG) {
            Ok(recovered) => recovered,
            Err(RecoveryError::Disk(_)) => return self.start_later(n),
            Err(error) => {
                return Err(Violation::new("S6", format!("{n} cannot recover: {error}")));
            }
        };
        self.nodes[n].journal.check_recovered(&raft)?;
        self.check_commit_index(n, raft.hard_state)?;
        let base = raft.base();
        if let Some(meta) = &raft.snapshot {
            self.nodes[n].snapshots.insert(meta.position.index, meta.clone());
        }
        self.trace(format_args!(
            "{n} starts, boot {}, base {base:?}, last entry {:?}",
            boot.counter,
            raft.last()
        ));
        let space = match RESERVE.allocate(&*disk) {
            Ok(()) => FreeSpace::ENOUGH,
            Err(_) => FreeSpace::NONE,
        };
        let state = self.recovered_state(n, disk, base.index)?;
        let participants = SimParticipant::all(self.participants, self.seed);
        let parameters = self.parameters(n, boot, &participants);
        let mut agent = self.new_agent(n, parameters, DiskContent { log: raft, state, space })?;
        agent.start(self.nodes[n].clock.now(self.time));
        let single = self.founders == 1;
        let node = &mut self.nodes[n];
        node.start_count += 1;
        node.models.is_switching = false;
        if std::mem::take(&mut node.models.kept).arming.is_some() {
            node.card.stay_in_process();
        }
        node.process = Some(SimProcess {
            number: node.start_count,
            agent,
            log,
            peers: BTreeSet::new(),
            inbox: Vec::new(),
            is_scheduled: false,
            runner: None,
            is_flushing: false,
            flushes: SimFlushes::default(),
            long_write: None,
            wake_at: None,
            published: None,
            lease: if single { Lease::Unlimited } else { Lease::Until(Timestamp(0)) },
            ready: false,
            snapshot_at: SNAPSHOT_LOG_BYTES,
            snapshot: None,
            crash_plan: None,
            participants,
            applications: SimApplications::default(),
            evaluations: BTreeSet::new(),
            busy_wakeups: 0,
            compared_index: base.index,
            new_peers: BTreeSet::new(),
            pending_commit: None,
            checked_term: Term(0),
        });
        self.connect_to_all(n);
        self.run_effects(n)
    }

    fn connect_to_all(&mut self, n: usize) {
        for other in (0..self.nodes.len()).filter(|other| *other != n) {
            self.connect_soon(n, other);
        }
    }

    fn new_agent(
        &mut self,
        n: usize,
        parameters: Parameters,
        DiskContent { log, state, space }: DiskContent,
    ) -> Result<Agent, Violation> {
        let start = AgentInit {
            schema: Arc::clone(self.schema_of(n)),
            conversion: self.conversion(n, &state, &log),
            parameters,
            raft: self.raft_config(n),
            log,
            state,
            free_space: space,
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
            seed: self.rng.next(),
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: HEARTBEAT_TICKS,
        }
    }

    fn founders(&self) -> impl Iterator<Item = Incarnation> {
        self.nodes.iter().take(self.founders).map(|node| node.incarnation)
    }

    /// Repairs the disk and starts the node later. The disk is full or has failed.
    fn start_later(&mut self, n: usize) -> Result<(), Violation> {
        self.trace(format_args!("{n} cannot start from its disk"));
        self.nodes[n].disk.restart(Unsynced::Kept);
        self.after(200 * MS, WorldEvent::Start(n));
        Ok(())
    }

    /// Begins a new boot of the node. Returns `None` if the disk fails.
    fn begin_boot(&mut self, n: usize, disk: &SimulatedDisk) -> Option<MemberIdentity> {
        let nonce = self.rng.next();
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
        self.decode_state(n, &bytes).map_err(|error| bad(error.to_string()))
    }

    fn parameters(&self, n: usize, boot: Boot, participants: &[SimParticipant]) -> Parameters {
        let datastores = Datastores::new(RunningAccess::ReadWrite, Presence::On, Presence::Off);
        Parameters {
            incarnation: self.nodes[n].incarnation,
            boot,
            // The first program of a founder may not know the newest formats.
            newest_level: if n < self.founders && self.nodes[n].start_count == 0 {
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
            needs_vip_helper: !self.vip_helpers.is_empty(),
            data_directory: String::new(),
            key: Digest([8; 32]),
            rejoin_secret: [9; 16],
            was_quarantined: false,
            keeps_data: false,
            compared_settings: self.distinct_settings(n),
            seeds: self.seed_parameters(),
            models: self.model_parameters(n),
            datastores: datastores.expect("a valid configuration of the datastores"),
            memory: self.memory_of(n),
            has_cluster_scope: self.device.has_begun,
            forgets_unsaved: false,
            host_keys: Arc::default(),
            preference: u8::from(self.device.preferred_leader == Some(n)),
            session_lease_ms: crate::limits::SESSION_LEASE_S * 1000,
            initial_config: None,
            startup: None,
            awaits_configuration: false,
            provisional: self.nodes[n].provisional.clone(),
            last_logged_line: self.oracle.events.fed_line(self.nodes[n].incarnation),
            participants: participants.iter().map(SimParticipant::registration).collect(),
            required_applications: self.required_applications(n),
            validators: self.remembered_validators(n),
            inline_steps_max: self.profile.inline_steps_max,
        }
    }

    /// Lets the thread process its inputs.
    pub(in crate::sim) fn process_inputs(&mut self, n: usize) -> Result<(), Violation> {
        let Node { clock, disk, process, .. } = &mut self.nodes[n];
        let now = clock.now(self.time);
        let Some(process) = process else { return Ok(()) };
        if process.runner.is_some() {
            // The thread is waiting, and processes its inputs afterwards.
            return Ok(());
        }
        process.is_scheduled = false;
        let free = disk.free_bytes();
        if process.agent.free_space().is_full()
            && free.is_ok_and(|free| free > 2 * RESERVE.bytes)
            && RESERVE.allocate(disk).is_ok()
        {
            process.agent.set_free_space(FreeSpace::ENOUGH);
        }
        for input in std::mem::take(&mut process.inbox) {
            process.handle_input(now, input);
        }
        process.agent.tick(now);
        self.run_effects(n)
    }

    /// Carries out the effects until there are no more, or until the thread has to wait.
    pub(in crate::sim) fn run_effects(&mut self, n: usize) -> Result<(), Violation> {
        loop {
            let now = self.nodes[n].clock.now(self.time);
            let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
            let runner = match process.runner.take() {
                Some(runner) => runner,
                None => {
                    let effects = process.agent.take_effects(now);
                    self.observe_effects(n, &effects)?;
                    effects.into_runner(self.rules)
                }
            };
            match self.step_effects(n, runner)? {
                None => return Ok(()),
                Some(MoreEffects::No) => return self.sleep_thread(n),
                Some(MoreEffects::Possible) => {}
            }
        }
    }

    /// Carries out the remaining effects. Returns `None` if the thread waits or the node has
    /// crashed.
    fn step_effects(
        &mut self,
        n: usize,
        mut runner: EffectRunner,
    ) -> Result<Option<MoreEffects>, Violation> {
        let pause_at = self.rng.index_below(4 * runner.remaining().max(1));
        while runner.remaining() > 0 {
            if self.crash_if_due(n, CrashPoint::Effects(runner.remaining()))? {
                return Ok(None);
            }
            match runner.step(&mut Host { world: self, n }) {
                Ok(()) => {}
                Err(None) => return Ok(None),
                Err(Some(violation)) => return Err(violation),
            }
            let pauses = runner.remaining() == pause_at;
            let Some(process) = &mut self.nodes[n].process else { return Ok(None) };
            if process.is_flushing {
                process.runner = Some(runner);
                return Ok(None);
            }
            if pauses && runner.remaining() > 0 {
                process.runner = Some(runner);
                let takes = self.rng.below(3 * MS);
                let takes = self.slowed(n, takes);
                self.for_process(n, takes, |node, process| WorldEvent::ContinueEffects {
                    node,
                    process,
                });
                return Ok(None);
            }
        }
        self.nodes[n].process.as_ref().map_or(Ok(()), SimProcess::check_prepared)?;
        Ok(Some(if runner.has_written() { MoreEffects::Possible } else { MoreEffects::No }))
    }

    /// Continues the work of a thread that has waited.
    pub(in crate::sim) fn resume_thread(&mut self, n: usize) -> Result<(), Violation> {
        self.run_effects(n)?;
        if let Some(process) = &mut self.nodes[n].process
            && process.runner.is_none()
            && !process.inbox.is_empty()
        {
            self.for_process(n, 0, |node, process| WorldEvent::Wake { node, process });
        }
        Ok(())
    }

    /// Lets the thread sleep until the next input or the next work of the agent.
    fn sleep_thread(&mut self, n: usize) -> Result<(), Violation> {
        self.begin_next_flush(n)?;
        let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
        if process.snapshot.is_none()
            && process.agent.has_valid_data()
            && process.log.bytes() >= process.snapshot_at
        {
            let SnapshotContent { meta, state } = process.agent.snapshot();
            process.snapshot = Some((meta, Box::new(state)));
            let takes = self.rng.below(60 * MS);
            self.for_process(n, takes, |node, process| WorldEvent::SnapshotTaken { node, process });
        }
        let Node { clock, disk, process, .. } = &mut self.nodes[n];
        let Some(process) = process else { return Ok(()) };
        if process.log.take_spare_wanted() {
            // In a real node, another thread does this. An error does not matter: the next segment
            // only takes longer to create.
            prepare_spare(disk, LOG).unwrap_or_default();
        }
        let now = clock.now(self.time);
        if let Some(at) = process.agent.wake_at(now) {
            // The thread may wake up at once a few times, but it must not do so for ever.
            process.busy_wakeups = if at > now.monotonic { 0 } else { process.busy_wakeups + 1 };
            let spins = process.busy_wakeups > 20;
            ensure("V8", !spins, || {
                format!(
                    "the thread of {n} does not sleep: {}",
                    process.agent.describe_deadlines(now)
                )
            })?;
            let at = clock.time_of(at).max(self.time + 1);
            if process.wake_at.is_none_or(|wake| wake > at || wake <= self.time) {
                process.wake_at = Some(at);
                let number = process.number;
                self.at(at, WorldEvent::Wake { node: n, process: number });
            }
        }
        Ok(())
    }

    /// Completes a flush. The disk can fail, or the node can crash at this point.
    pub(in crate::sim) fn end_flush(&mut self, n: usize) -> Result<(), Violation> {
        let crash = self.arm_write_crash(n);
        let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
        let outcome = process.flush_at_once();
        if self.survives_write(n, outcome, crash)? {
            self.nodes[n].journal.flushed();
            if let Some(process) = &mut self.nodes[n].process {
                process.is_flushing = false;
            }
            self.resume_thread(n)?;
        }
        Ok(())
    }

    /// Completes a long write of another thread, in the same way.
    pub(in crate::sim) fn end_long_write(&mut self, n: usize) -> Result<(), Violation> {
        let crash = self.arm_write_crash(n);
        let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
        let Some((number, record)) = process.long_write.take() else { return Ok(()) };
        let outcome = process.log.end_long_record(record.write());
        if self.survives_write(n, outcome, crash)? {
            self.nodes[n].journal.flushed();
            self.feed_input(n, NodeInput::Persisted(number));
        }
        Ok(())
    }

    /// Lets the disk crash during the next write, if this was planned. Returns how the node crashes
    /// then.
    pub(in crate::sim) fn arm_write_crash(&mut self, n: usize) -> Option<Crash> {
        let node = &self.nodes[n];
        let plan = node.process.as_ref()?.crash_plan?;
        let CrashPoint::Writing(operation) = plan.at else { return None };
        node.disk.crash_at(node.disk.operations() + operation);
        Some(plan.crash)
    }

    /// Handles the end of a write to the log. Returns false if the node has crashed.
    pub(in crate::sim) fn survives_write(
        &mut self,
        n: usize,
        mut outcome: Result<(), LogError>,
        crash: Option<Crash>,
    ) -> Result<bool, Violation> {
        if let Some(crash) = crash {
            // It does not matter whether the write has succeeded.
            return self.kill(n, crash).map(|()| false);
        }
        let node = &mut self.nodes[n];
        let Some(process) = &mut node.process else { return Ok(false) };
        if matches!(outcome, Err(LogError::NoSpace)) && Reserve::release(&node.disk).is_ok() {
            // A card needs some of its reserve for the entry that makes it a learner.
            let entry = if self.pair.is_on { RESERVE.bytes / 4 } else { 0 };
            process.agent.set_free_space(FreeSpace { entry, ..FreeSpace::NONE });
            outcome = process.log.flush();
        }
        if let Err(error) = outcome
            && self.rules.hold(Rule::FailedWriteEnds)
        {
            self.trace(format_args!("{n} stops after a disk error: {error}"));
            let crash = self.draw_crash();
            return self.kill(n, crash).map(|()| false);
        }
        Ok(true)
    }

    /// Completes a snapshot, which another thread has written.
    pub(in crate::sim) fn end_snapshot(&mut self, n: usize) -> Result<(), Violation> {
        let schema = Arc::clone(self.schema_of(n));
        let node = &mut self.nodes[n];
        let Some(process) = node.process.as_mut().filter(|_| !node.models.is_switching) else {
            return Ok(());
        };
        let Some((meta, state)) = process.snapshot.take() else { return Ok(()) };
        let plan = process.crash_plan;
        if let Some(plan) = plan
            && let CrashPoint::Snapshot(operation) = plan.at
        {
            node.disk.crash_at(node.disk.operations() + operation);
        }
        let index = meta.position.index;
        if !self.rules.hold(Rule::SnapshotBeforePrune) {
            process.log.prune(index).unwrap_or_default();
        }
        let written = write_snapshot(&node.disk, &meta, &state, &schema);
        if let Some(plan) = plan
            && let CrashPoint::Snapshot(_) = plan.at
        {
            return self.kill(n, plan.crash);
        }
        if written.is_err() {
            // If a member needs the snapshot, keep `snapshot_at` at 0, so that the next attempt
            // follows at once.
            if process.snapshot_at > 0 {
                process.snapshot_at = process.log.bytes() + SNAPSHOT_LOG_BYTES;
            }
            self.trace(format_args!("{n} could not write a snapshot at {index}"));
            return Ok(());
        }
        if process.log.prune(index).is_err() {
            let crash = self.draw_crash();
            return self.kill(n, crash);
        }
        process.snapshot_at = process.log.bytes() + SNAPSHOT_LOG_BYTES;
        node.snapshots.insert(index, meta.clone());
        self.trace(format_args!("{n} has a snapshot at {index}"));
        self.feed_input(n, NodeInput::SnapshotWritten(meta));
        Ok(())
    }

    /// Crashes the node if this was planned for this point. Returns whether the node has stopped.
    fn crash_if_due(&mut self, n: usize, boundary: CrashPoint) -> Result<bool, Violation> {
        let Some(process) = &self.nodes[n].process else { return Ok(true) };
        match process.crash_plan {
            Some(plan) if plan.at == boundary => {
                self.trace(format_args!("{n} crashes: {boundary:?}"));
                self.kill(n, plan.crash)?;
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    pub(in crate::sim) fn force_crash(&mut self, n: usize, number: u64) -> Result<(), Violation> {
        let Some(process) =
            self.nodes[n].process.as_ref().filter(|process| process.number == number)
        else {
            return Ok(());
        };
        match process.crash_plan {
            Some(plan) => self.kill(n, plan.crash),
            None => Ok(()),
        }
    }

    /// Ends `quorate attend` on a node, with its address and its fence.
    pub(in crate::sim) fn lose_power(&mut self, n: usize) {
        self.nodes[n].card.fence = Default::default();
        self.cut_power_of_driver(n);
        if let Some(attendant) = self.vip_helpers.get_mut(n) {
            *attendant = crate::sim::scripted::virtual_ip::SimVipHelper::default();
        }
    }

    /// Crashes a node.
    pub(in crate::sim) fn kill(&mut self, n: usize, crash: Crash) -> Result<(), Violation> {
        self.nodes[n].models.kept = Default::default();
        let Some(process) = self.nodes[n].process.take() else { return Ok(()) };
        self.record_commit_floor(n);
        self.oracle.counts.crashes += 1;
        let number = process.number;
        drop(process);
        self.trace(format_args!("{n} has crashed, {crash:?}"));
        let node = &mut self.nodes[n];
        node.disk.restart(crash.unsynced);
        node.paused_until = 0;
        if crash.is_power_loss {
            node.clock.offset_us = self.rng.below(1_000_000_000_000);
            self.lose_power(n);
        }
        self.disconnect_all(n, crash.is_power_loss);
        self.sessions_lost(n, number)?;
        self.after(crash.down_us, WorldEvent::Start(n));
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
