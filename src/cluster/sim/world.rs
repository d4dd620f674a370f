//! The state of a run: virtual time, scheduled events, nodes, network and clients.

use super::checks::oracle::{Oracle, Violation};
use super::environment::network::{Network, NetworkQuality, Packet, StrayMessage};
use super::environment::node::{Clock, Node, NodeInput, PublishedView};
use super::faults::Faults;
use super::membership::members::{JoiningNode, first_state};
use super::membership::roles::has_witness;
use super::membership::separation::LinkValue;
use super::model::{EditTarget, Model, TARGETS};
use super::pair::{PairEvent, SimCard, SimPair};
use super::run_profile::{
    RunProfile, first_level, inline_steps_max, stored_level, with_applications, with_managed_links,
};
use super::scripted::virtual_ip::SimVipHelper;
use super::trace::{Sink, Trace};
use super::workload::applications::{ApplicationEvent, ApplicationMix};
use super::workload::clients::SimClient;
use super::workload::node_local_data::has_views;
use super::workload::reads::LinearizableReads;
use crate::agent::effects::StartedEvaluation;
use crate::agent::event::ReplyTo;
use crate::raft::{LogEntry, LogPosition, ReadyNumber, SplitMix64};
use crate::rules::Rules;
use crate::storage::simulated_disk::SimulatedDisk;
use crate::storage::write_commit_index;
use quorate_model::api::hook::{CallId, HookAnswer};
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, SessionKey};
use quorate_model::base::steps::Steps;
use quorate_model::yang::tree::Seed;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;

/// Microseconds in a millisecond. The virtual time is in microseconds.
pub(super) const MS: u64 = 1000;

/// The phase of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorldPhase {
    /// Faults happen.
    Faults,
    /// There are no faults any more, and the clients continue.
    Healed,
    /// The clients finish their plans.
    Draining,
    /// A client writes and reads on each node.
    Probe,
}

/// A scheduled event. `process` is the number of the node's process for which it is meant.
pub(super) enum WorldEvent {
    /// The thread of a node processes its inputs, or does the work that is due.
    Wake {
        node: usize,
        process: u64,
    },
    /// The thread of a node continues the effects that it had interrupted.
    ContinueEffects {
        node: usize,
        process: u64,
    },
    /// The disk has completed a write.
    Flushed {
        node: usize,
        process: u64,
    },
    /// Another thread has completed the flush of the writes up to `last`.
    Synced {
        node: usize,
        process: u64,
        last: ReadyNumber,
    },
    /// Another thread has completed a long write to the log.
    LongWritten {
        node: usize,
        process: u64,
    },
    SnapshotTaken {
        node: usize,
        process: u64,
    },
    /// The commit index is written to its own file. In a real node, another thread does this.
    Committed {
        node: usize,
        process: u64,
        committed: LogPosition,
    },
    Hook {
        node: usize,
        process: u64,
        call: CallId,
        answer: HookAnswer,
    },
    Application {
        node: usize,
        process: u64,
        event: ApplicationEvent,
    },
    /// An evaluation outside the agent's thread ends.
    Evaluated {
        node: usize,
        process: u64,
        started: Box<StartedEvaluation>,
    },
    /// A node crashes now if it has not reached the point of its planned crash.
    CrashDeadline {
        node: usize,
        process: u64,
    },
    Start(usize),
    SlowDiskEnds(usize),
    FullDiskEnds(usize),
    /// The connections of an agent that has ended by itself are closed.
    EndProcess {
        node: usize,
        process: u64,
    },
    DryRun(super::final_phase::upgrade::SimDryRun),
    Deliver(Packet),
    Stray(StrayMessage),
    Connect(usize, usize),
    Broken(usize, usize, u64),
    Silent(usize, usize, u64),
    Unblock(usize, usize),
    Client(usize),
    Read {
        client: usize,
        required: Revision,
    },
    Show {
        client: usize,
        shown: PublishedView,
        required: Revision,
    },
    Fault,
    Outage,
    /// The process `quorate attend` of a node acts.
    VipHelperTick(usize),
    /// A new node wants to join.
    Join,
    Pair(PairEvent),
}

/// An edit with an idempotency key, which may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Sent {
    pub(super) client: usize,
    pub(super) target: EditTarget,
    /// The value that it writes, which is also its idempotency key.
    pub(super) value: String,
    pub(super) at: u64,
}

/// The state of the run with one seed.
pub(super) struct World {
    pub(super) time: u64,
    sequence: u64,
    queue: BTreeMap<(u64, u64), WorldEvent>,
    pub(super) rng: SplitMix64,
    trace: Trace,
    pub(super) model: Model,
    pub(super) rules: Rules,
    pub(super) faults: Faults,
    pub(super) nodes: Vec<Node>,
    /// The number of nodes that were members at the beginning.
    pub(super) founders: usize,
    pub(super) device: super::final_phase::one_device::OneDevice,
    pub(super) sharing: super::final_phase::sharing::SimSharing,
    pub(super) joining_nodes: BTreeMap<ReplyTo, JoiningNode>,
    pub(super) tokens_used: u8,
    pub(super) network: Network,
    pub(super) clients: Vec<SimClient>,
    /// Stray messages that are released when a new leader begins.
    pub(super) held_strays: Vec<StrayMessage>,
    /// The latest proposals of the last leader, if the rule `ProposalsStay` is disabled.
    pub(super) proposals: Vec<LogEntry>,
    pub(super) replies: BTreeMap<ReplyTo, usize>,
    /// The reads that wait for a read index, with the revision that they must see.
    pub(super) index_reads: BTreeMap<ReplyTo, (usize, SessionKey, Revision)>,
    pub(super) next_reply: u64,
    value_count: u64,
    pub(super) profile: RunProfile,
    /// The persist-ids that clients have used.
    pub(super) persist_ids: Vec<String>,
    pub(super) sent_edits: Vec<Sent>,
    /// The number of participants of each node.
    pub(super) participants: u32,
    pub(super) oracle: Oracle,
    pub(super) phase: WorldPhase,
    pub(super) seed: u64,
    /// The value that the links between the nodes need, while that is tested (see `membership/separation.rs`).
    pub(super) link_value: Option<LinkValue>,
    /// The process `quorate attend` of each node, if the run has a virtual address (see `scripted/virtual_ip.rs`).
    pub(super) vip_helpers: Vec<SimVipHelper>,
    pub(super) last_holder: Option<usize>,
    pub(super) pair: SimPair,
    pub(super) linearizable_reads: LinearizableReads,
}

fn draw_quality(seed: u64, rng: &mut SplitMix64, is_hostile: bool) -> NetworkQuality {
    let mut quality = NetworkQuality::draw(rng, is_hostile);
    // This depends on the seed directly, like `joins_in_pairs`. With this latency, members never
    // get leases.
    if seed % 8 == 6 {
        quality.latency_us = (30 * MS, 50 * MS);
    }
    quality
}

fn participant_count(rng: &mut SplitMix64, is_hostile: bool) -> u32 {
    u32::try_from(rng.below(6).saturating_sub(3)).unwrap_or(0).max(u32::from(is_hostile))
}

impl World {
    /// Creates the run for a seed with `size` nodes. Nothing has started yet.
    pub(super) fn new(
        seed: u64,
        size: usize,
        model: &Model,
        rules: Rules,
        sink: Option<Sink>,
    ) -> Self {
        let mut rng = SplitMix64::new(seed);
        let faults = Faults::draw(&mut rng, size);
        let outage = faults.outage;
        // In some runs, stray messages, changes of leader and rejections by participants are
        // frequent, so that messages of one term often arrive in the next.
        let is_hostile = size > 1 && !outage && rng.below(4) == 0;
        let quality = draw_quality(seed, &mut rng, is_hostile);
        let state = first_state(size, Seed(u128::from(rng.next())), stored_level(seed));
        let nodes = founding_nodes(size, &mut rng);
        let founders = nodes.iter().map(|node| node.incarnation).collect();
        let participants = participant_count(&mut rng, is_hostile);
        let cast = ApplicationMix::from_seed(seed);
        let profile = RunProfile {
            is_simple: rng.below(3) == 0,
            changes_members: size > 1 && !outage && rng.below(4) == 0,
            // This depends on the seed directly. Another draw would change the runs of all other
            // seeds.
            joins_in_pairs: matches!(seed % 5, 0 | 3),
            inline_steps_max: inline_steps_max(seed),
            has_liars: matches!(seed % 16, 3 | 4 | 6 | 10 | 15),
            slowdown: if outage { 20 } else { 1 },
            target_count: if rng.below(2) == 0 { 2 } else { TARGETS },
            admin_rate: if is_hostile { 25 } else { [0, 2, 10][rng.index_below(3)] },
            removal_rate: [0, 0, 40][rng.index_below(3)],
            refusal_rate: if is_hostile { 40 } else { 5 },
            // These use their own generator, so that the other values stay the same.
            duplicates_confirms: SplitMix64::new(!seed).below(4) == 0,
            retries: SplitMix64::new(!seed).below(16) / 4 == 1,
            has_managed_links: false,
            first_level: first_level(seed),
            app_mix: cast,
            applications_edit: cast != ApplicationMix::Absent && seed / 20 % 2 == 1,
            has_views: has_views(seed),
            has_witness: has_witness(seed) && size > 1,
        };
        let may_be_wired = size > 1 && !outage && !profile.changes_members;
        let (profile, faults) = with_managed_links(seed, may_be_wired, profile, faults);
        let (profile, participants) = with_applications(seed, profile, participants);
        let operations = profile.admin_rate.max(if profile.has_witness { 10 } else { 0 });
        Self {
            time: 0,
            sequence: 0,
            queue: BTreeMap::new(),
            trace: Trace::new(sink),
            model: model.clone(),
            rules,
            faults,
            nodes,
            founders: size,
            sharing: super::final_phase::sharing::SimSharing::default(),
            joining_nodes: BTreeMap::new(),
            device: Default::default(),
            tokens_used: 0,
            network: Network::new(quality),
            clients: (0..SimClient::count(size)).map(|_| SimClient::new()).collect(),
            held_strays: Vec::new(),
            proposals: Vec::new(),
            replies: BTreeMap::new(),
            index_reads: BTreeMap::new(),
            next_reply: 0,
            value_count: 0,
            persist_ids: Vec::new(),
            sent_edits: Vec::new(),
            profile: RunProfile { admin_rate: operations, ..profile },
            participants,
            oracle: Oracle::new(model.clone(), rules, state, founders),
            phase: WorldPhase::Faults,
            seed,
            link_value: None,
            vip_helpers: Vec::new(),
            last_holder: None,
            pair: SimPair::default(),
            linearizable_reads: LinearizableReads::Some,
            rng,
        }
    }

    /// Adds a line to the trace.
    pub(super) fn trace(&mut self, what: fmt::Arguments<'_>) {
        self.trace.add_line(self.time, what);
    }

    /// Returns the digest of the trace so far.
    pub(super) fn digest(&self) -> quorate_model::base::ids::Digest {
        self.trace.digest()
    }

    /// Schedules an event at a time.
    pub(super) fn at(&mut self, time: u64, event: WorldEvent) {
        self.sequence += 1;
        self.queue.insert((time.max(self.time), self.sequence), event);
    }

    /// Schedules an event after `wait` microseconds.
    pub(super) fn after(&mut self, wait: u64, event: WorldEvent) {
        self.at(self.time + wait, event);
    }

    /// Schedules an event for the current process of a node after `wait` microseconds. If the
    /// process has ended by then, the event is ignored.
    pub(super) fn for_process(
        &mut self,
        n: usize,
        wait: u64,
        event: impl FnOnce(usize, u64) -> WorldEvent,
    ) {
        if let Some(process) = &self.nodes[n].process {
            let number = process.number;
            self.after(wait, event(n, number));
        }
    }

    /// Returns a new, unique value.
    pub(super) fn next_value(&mut self, by: usize) -> String {
        self.value_count += 1;
        format!("{by}.{}", self.value_count)
    }

    /// Gives an input to the thread of a node, if it is running.
    pub(super) fn feed_input(&mut self, n: usize, input: NodeInput) {
        let takes = self.rng.below(100);
        let Some(process) = &mut self.nodes[n].process else { return };
        process.inbox.push(input);
        if !std::mem::replace(&mut process.is_scheduled, true) {
            self.for_process(n, takes, |node, process| WorldEvent::Wake { node, process });
        }
    }

    /// Completes an evaluation outside the agent's thread. If the evaluation was stopped, it has no
    /// outcome.
    fn end_evaluation(&mut self, n: usize, started: &StartedEvaluation) {
        let Some(process) = &mut self.nodes[n].process else { return };
        let is_wanted = process.evaluations.remove(&started.id);
        let steps = Steps::only(if is_wanted { u64::MAX } else { 0 });
        self.feed_input(n, NodeInput::Evaluated(started.id, started.evaluation.run(&steps)));
    }

    pub(super) fn is_running(&self, n: usize, number: u64) -> bool {
        self.nodes[n].process.as_ref().is_some_and(|process| process.number == number)
    }

    /// Returns the node and the process that must be running, or else the event is dropped.
    fn process_of(event: &WorldEvent) -> Option<(usize, u64)> {
        match event {
            WorldEvent::Wake { node, process }
            | WorldEvent::Flushed { node, process }
            | WorldEvent::Synced { node, process, .. }
            | WorldEvent::LongWritten { node, process }
            | WorldEvent::SnapshotTaken { node, process }
            | WorldEvent::Committed { node, process, .. }
            | WorldEvent::Hook { node, process, .. }
            | WorldEvent::Application { node, process, .. }
            | WorldEvent::Evaluated { node, process, .. }
            | WorldEvent::ContinueEffects { node, process } => Some((*node, *process)),
            _ => None,
        }
    }

    /// Handles all events until `end`.
    pub(super) fn run_until(&mut self, end: u64) -> Result<(), Violation> {
        while let Some(next) = self.queue.first_entry() {
            if next.key().0 > end {
                break;
            }
            let ((time, _), event) = next.remove_entry();
            self.time = time;
            self.handle_if_running(event)?;
        }
        // An event may itself have run beyond the end.
        self.time = self.time.max(end);
        Ok(())
    }

    fn handle_if_running(&mut self, event: WorldEvent) -> Result<(), Violation> {
        let reader = match &event {
            WorldEvent::Read { client, .. } | WorldEvent::Show { client, .. } => {
                Some(self.clients[*client].endpoint())
            }
            _ => None,
        };
        if let Some((n, number)) = Self::process_of(&event).or(reader) {
            if !self.is_running(n, number) {
                return Ok(());
            }
            let wake = self.nodes[n].paused_until;
            if wake > self.time {
                self.at(wake, event);
                return Ok(());
            }
        }
        self.handle_event(event)
    }

    fn handle_event(&mut self, event: WorldEvent) -> Result<(), Violation> {
        match event {
            WorldEvent::Wake { node, .. } => self.process_inputs(node),
            WorldEvent::Flushed { node, .. } => self.end_flush(node),
            WorldEvent::Synced { node, last, .. } => self.end_background_flush(node, last),
            WorldEvent::LongWritten { node, .. } => self.end_long_write(node),
            WorldEvent::SnapshotTaken { node, .. } => self.end_snapshot(node),
            WorldEvent::Committed { node, committed, .. } => {
                // If the disk fails, the next write to the log handles it.
                write_commit_index(&self.nodes[node].disk, committed).unwrap_or_default();
                Ok(())
            }
            WorldEvent::Hook { node, call, answer, .. } => {
                self.feed_input(node, NodeInput::Hook(call, answer));
                Ok(())
            }
            WorldEvent::Evaluated { node, started, .. } => {
                self.end_evaluation(node, &started);
                Ok(())
            }
            WorldEvent::Application { node, event, .. } => {
                self.application_acts(node, event);
                Ok(())
            }
            WorldEvent::CrashDeadline { node, process } => self.force_crash(node, process),
            WorldEvent::Start(node) => self.start(node),
            WorldEvent::DryRun(run) => self.end_dry_run(run),
            WorldEvent::EndProcess { node, process } => self.end_process(node, process),
            WorldEvent::SlowDiskEnds(node) => {
                self.nodes[node].flush_us = 2 * MS;
                Ok(())
            }
            WorldEvent::FullDiskEnds(node) => {
                self.nodes[node].disk.limit(None);
                Ok(())
            }
            WorldEvent::Deliver(packet) => self.deliver(packet),
            WorldEvent::Stray(stray) => {
                self.deliver_stray(stray);
                Ok(())
            }
            WorldEvent::ContinueEffects { node, .. } => self.resume_thread(node),
            WorldEvent::Connect(a, b) => {
                self.connect(a, b);
                Ok(())
            }
            WorldEvent::Broken(a, b, epoch) => {
                self.on_broken(a, b, epoch);
                Ok(())
            }
            WorldEvent::Silent(from, to, epoch) => {
                self.on_silence(from, to, epoch);
                Ok(())
            }
            WorldEvent::Unblock(from, to) => {
                self.unblock(from, to);
                self.connect_soon(from, to);
                Ok(())
            }
            WorldEvent::Client(client) => self.act(client),
            WorldEvent::Read { client, required } => self.continue_read(client, required),
            WorldEvent::Show { client, shown, required } => self.show_read(client, shown, required),
            WorldEvent::Fault => self.on_fault_due(),
            WorldEvent::VipHelperTick(node) => self.step_vip_helper(node),
            WorldEvent::Pair(event) => self.pair_event(event),
            WorldEvent::Outage => self.begin_outage(),
            WorldEvent::Join => {
                self.request_join();
                Ok(())
            }
        }
    }
}

/// Returns the nodes with which a run begins.
fn founding_nodes(size: usize, rng: &mut SplitMix64) -> Vec<Node> {
    let node = |(n, id)| new_node(Incarnation(id), format!("node-{n}"), rng);
    (0..size).zip(1..).map(node).collect()
}

pub(super) fn new_node(incarnation: Incarnation, name: String, rng: &mut SplitMix64) -> Node {
    let clock = Clock {
        offset_us: rng.below(1_000_000_000_000),
        rate: 996_000 + rng.below(8_001),
        wall_ms: rng.below(4_000_000_000_000),
    };
    Node {
        incarnation,
        name,
        is_gone: false,
        provisional: Vec::new(),
        validator: Default::default(),
        next_start: None,
        models: Default::default(),
        card: SimCard::default(),
        disk: SimulatedDisk::new(),
        clock,
        journal: super::environment::journal::Journal::default(),
        process: None,
        start_count: 0,
        applied: LogIndex(0),
        snapshots: BTreeMap::new(),
        applied_at: VecDeque::new(),
        commit_floor: LogIndex(0),
        paused_until: 0,
        flush_us: 2 * MS,
    }
}
