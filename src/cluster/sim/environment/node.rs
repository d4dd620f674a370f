//! A simulated node. Its disk and its clock stay, while its processes crash and start again.

use super::flushes::SimFlushes;
use super::journal::Journal;
use crate::agent::Agent;
use crate::agent::effects::{EffectRunner, Lease, NextStart};
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::event::{ReplyTo, SessionEvent};
use crate::agent::input::{Input, SnapshotContent};
use crate::raft::{ReadyNumber, SnapshotDelivery, SnapshotMeta};
use crate::replication::lineage::fork::Fork;
use crate::replication::message::PeerMessage;
use crate::replication::state::State;
use crate::sim::checks::isolated_nodes::SeenCommit;
use crate::sim::workload::applications::SimApplications;
use crate::sim::workload::participants::SimParticipant;
use crate::storage::simulated_disk::{SimulatedDisk, Unsynced};
use crate::storage::{Log, LongRecord};
use quorate_model::api::hook::{CallId, HookAnswer, ParticipantId, ValidatorEvent};
use quorate_model::base::cluster::models::{DryRunResult, ServedModels};
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, Term};
use quorate_model::base::steps::Stopped;
use quorate_model::base::time::{Now, Timestamp, WallTime};
use quorate_model::state::view::View;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// A point at which a node can crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sim) enum CrashPoint {
    /// Before an effect, when this many kinds of effects are left to carry out.
    Effects(usize),
    /// During a write to the log, at the disk operation with this number.
    Writing(u64),
    /// While a snapshot is written, at the disk operation with this number.
    Snapshot(u64),
}

/// The kind of a crash.
#[derive(Debug, Clone, Copy)]
pub(in crate::sim) struct Crash {
    pub(in crate::sim) unsynced: Unsynced,
    /// True if the power fails: the other nodes do not notice such a crash at once. Otherwise, only
    /// the process ends.
    pub(in crate::sim) is_power_loss: bool,
    /// The time until the next start, in microseconds.
    pub(in crate::sim) down_us: u64,
}

/// A crash that will happen at a certain point.
#[derive(Debug, Clone, Copy)]
pub(in crate::sim) struct PlannedCrash {
    pub(in crate::sim) at: CrashPoint,
    pub(in crate::sim) crash: Crash,
}

/// The clocks of a node.
#[derive(Debug, Clone, Copy)]
pub(in crate::sim) struct Clock {
    /// The value of its monotonic clock at the beginning of the run.
    pub(in crate::sim) offset_us: u64,
    /// The number of microseconds that this clock counts in one million real microseconds.
    pub(in crate::sim) rate: u64,
    pub(in crate::sim) wall_ms: u64,
}

impl Clock {
    /// Returns what the clocks show at a time of the simulation.
    pub(in crate::sim) fn now(&self, time: u64) -> Now {
        let local = self.offset_us + time * self.rate / 1_000_000;
        let wall = WallTime(self.wall_ms + local / 1000);
        Now { monotonic: Timestamp(local / 1000), wall }
    }

    /// Returns the first time of the simulation at which the monotonic clock shows `at`.
    pub(in crate::sim) fn time_of(&self, at: Timestamp) -> u64 {
        let local = (at.0.saturating_mul(1000)).saturating_sub(self.offset_us);
        (local.saturating_mul(1_000_000) / self.rate).saturating_add(1)
    }
}

/// An input for the thread of a node.
pub(in crate::sim) enum NodeInput {
    Request(ReplyTo, SessionEvent),
    Peer(Incarnation, PeerMessage),
    Connected(Incarnation),
    Lost(Incarnation),
    Hook(CallId, HookAnswer),
    Validator(ParticipantId, ValidatorEvent),
    Evaluated(EvaluationId, Result<Outcome, Stopped>),
    SnapshotArrived {
        from: Incarnation,
        meta: SnapshotMeta,
        state: Box<State>,
        frame: Vec<u8>,
    },
    SnapshotSent(Incarnation, SnapshotDelivery),
    SnapshotWritten(SnapshotMeta),
    Persisted(ReadyNumber),
    /// An entry that a previous leader has proposed.
    Forwarded(Vec<u8>),
    OtherModels(ServedModels),
    DryRun(DryRunResult),
    PrepareToEnd,
    TakenOver(Fork),
}

/// The view that readers of a node see.
#[derive(Clone)]
pub(in crate::sim) struct PublishedView {
    pub(in crate::sim) node: usize,
    pub(in crate::sim) view: Arc<View>,
    pub(in crate::sim) revision: Revision,
}

/// A simulated node.
pub(in crate::sim) struct Node {
    pub(in crate::sim) incarnation: Incarnation,
    pub(in crate::sim) name: String,
    /// True if the node was removed from the cluster, and has learned of it.
    pub(in crate::sim) is_gone: bool,
    /// The content of the file with its provisional change.
    pub(in crate::sim) provisional: Vec<u8>,
    pub(in crate::sim) validator: crate::sim::scripted::validators::SimValidator,
    /// The task for the next start, such as a takeover.
    pub(in crate::sim) next_start: Option<NextStart>,
    pub(in crate::sim) models: crate::sim::final_phase::upgrade::SimModels,
    pub(in crate::sim) card: crate::sim::pair::SimCard,
    pub(in crate::sim) disk: SimulatedDisk,
    pub(in crate::sim) clock: Clock,
    pub(in crate::sim) journal: Journal,
    pub(in crate::sim) process: Option<SimProcess>,
    /// The number of its starts.
    pub(in crate::sim) start_count: u64,
    /// The highest index that it has ever applied.
    pub(in crate::sim) applied: LogIndex,
    /// All snapshots that were ever on its disk.
    pub(in crate::sim) snapshots: BTreeMap<LogIndex, SnapshotMeta>,
    /// The indexes that it applied during the last second, with their times.
    pub(in crate::sim) applied_at: VecDeque<(u64, LogIndex)>,
    /// The lowest commit index that its disk may have after a power failure.
    pub(in crate::sim) commit_floor: LogIndex,
    /// The time until which the node is paused.
    pub(in crate::sim) paused_until: u64,
    /// The longest duration of a flush, in microseconds.
    pub(in crate::sim) flush_us: u64,
}

impl Node {
    /// Returns whether this node is a leader that can evaluate changes.
    pub(in crate::sim) fn is_active_leader(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.agent.inspect().is_active_leader)
    }
}

/// One process of a node, from its start to its crash.
pub(in crate::sim) struct SimProcess {
    pub(in crate::sim) number: u64,
    pub(in crate::sim) agent: Agent,
    pub(in crate::sim) log: Log,
    /// The members to which it wants to be connected.
    pub(in crate::sim) peers: BTreeSet<Incarnation>,
    pub(in crate::sim) inbox: Vec<NodeInput>,
    /// True if the thread is already scheduled to process the inbox.
    pub(in crate::sim) is_scheduled: bool,
    /// The remaining effects, if the thread has to wait before it can carry them out.
    pub(in crate::sim) runner: Option<EffectRunner>,
    /// True if the thread waits for the disk.
    pub(in crate::sim) is_flushing: bool,
    pub(in crate::sim) flushes: SimFlushes,
    /// The long write that another thread carries out.
    pub(in crate::sim) long_write: Option<(ReadyNumber, LongRecord)>,
    /// The earliest scheduled time at which the thread wakes up.
    pub(in crate::sim) wake_at: Option<u64>,
    pub(in crate::sim) published: Option<PublishedView>,
    pub(in crate::sim) lease: Lease,
    pub(in crate::sim) ready: bool,
    /// The size of the log at which the next snapshot is taken.
    pub(in crate::sim) snapshot_at: u64,
    /// The snapshot that is being written.
    pub(in crate::sim) snapshot: Option<(SnapshotMeta, Box<State>)>,
    pub(in crate::sim) crash_plan: Option<PlannedCrash>,
    pub(in crate::sim) participants: Vec<SimParticipant>,
    pub(in crate::sim) applications: SimApplications,
    /// The running evaluations that have not been stopped.
    pub(in crate::sim) evaluations: BTreeSet<EvaluationId>,
    /// The number of times in a row that the thread wanted to wake up at once.
    pub(in crate::sim) busy_wakeups: u32,
    /// The last applied index that was compared with the reference.
    pub(in crate::sim) compared_index: LogIndex,
    /// The members that have connected since the last check.
    pub(in crate::sim) new_peers: BTreeSet<Incarnation>,
    pub(in crate::sim) pending_commit: Option<SeenCommit>,
    /// The last term in which `check_witness` has checked it as the leader.
    pub(in crate::sim) checked_term: Term,
}

impl SimProcess {
    /// Gives one input to the agent.
    pub(in crate::sim) fn handle_input(&mut self, now: Now, input: NodeInput) {
        let agent = &mut self.agent;
        match input {
            NodeInput::Request(reply, event) => agent.on_session_event(now, reply, event),
            NodeInput::Peer(from, message) => agent.on_peer_message(now, from, message),
            NodeInput::Connected(peer) => {
                self.new_peers.insert(peer);
                let version = env!("CARGO_PKG_VERSION").to_owned();
                agent.handle_input(now, Input::PeerConnected { peer, version });
            }
            NodeInput::Lost(peer) => agent.on_peer_lost(now, peer),
            NodeInput::Hook(call, answer) => agent.on_hook_answer(now, call, answer),
            NodeInput::Validator(connection, event) => {
                agent.on_application_event(now, connection, event)
            }
            NodeInput::Evaluated(id, outcome) => agent.on_evaluation_done(now, id, outcome),
            NodeInput::SnapshotArrived { from, meta, state, frame } => {
                agent.on_snapshot_received(
                    now,
                    from,
                    SnapshotContent { meta, state: *state },
                    &frame,
                );
            }
            NodeInput::SnapshotSent(to, delivery) => agent.on_snapshot_sent(now, to, delivery),
            NodeInput::SnapshotWritten(meta) => agent.on_snapshot_written(meta),
            NodeInput::Persisted(number) => agent.persisted(number),
            NodeInput::Forwarded(entry) => agent.propose_forwarded(entry),
            NodeInput::PrepareToEnd => agent.handle_input(now, Input::PrepareShutdown),
            NodeInput::TakenOver(fork) => {
                let input =
                    Input::TakenOver { by: fork.survivor, fork: Some(fork), other_cluster: None };
                agent.handle_input(now, input);
            }
            NodeInput::DryRun(result) => agent.handle_input(now, Input::DryRun(result)),
            NodeInput::OtherModels(models) => agent.handle_input(now, Input::OtherModels(models)),
        }
    }

    /// Returns whether the node may show its view to a reader now.
    pub(in crate::sim) fn may_read(&self, now: Now) -> bool {
        match self.lease {
            Lease::Unlimited => true,
            Lease::Behind { .. } => false,
            Lease::Until(end) => now.monotonic < end,
        }
    }
}
