//! The engine runs the agent on a thread of its own. It owns the agent and the log, and carries out
//! the agent's effects as their `Environment`.
//!
//! It processes requests in batches: it passes everything that has arrived to the agent, and carries
//! out the effects. All batches that come during one flush of the log share the next one.

mod disk_space;
mod environment;
mod flushes;
mod long_write;
mod shutdown;
mod snapshot_work;
mod waiting;

pub(super) use self::disk_space::Usage;
use self::flushes::{FlushResult, Flushes};
use self::long_write::LongWrites;
use self::snapshot_work::SnapshotOutcome;
use self::waiting::{Sleeper, finished_snapshot, snapshot_result, take_more};
use super::commit_index::CommitIndexWriter;
use super::configuration::StorageSettings;
use super::disk_budget::DiskBudget;
use super::evaluations::{EvaluationThreads, FinishedEvaluation};
use super::logging;
use super::migration::dry_run::DryRunner;
use super::migration::handover::Handover;
use super::migration::set_aside::set_aside_files;
use super::migration::stored_models;
use super::recorder::RecordedAgent;
use super::snapshots::Schedule;
use super::spare_files::SpareSegments;
use crate::app_host::delivery::linked::ParticipantThreads;
use crate::limits::{AGENT_BATCH_MAX, AGENT_QUEUE_MAX, PEER_BULK_EVENTS_MAX};
use crate::peer::{LargeEntryPermit, PeerEvent, PeerEvents, PeerHandle, ReceivedSnapshot};
use crate::runtime::clock;
use crate::runtime::handle::{AgentHandle, AgentRequest, ReadLease, ReplySender, StepTimer};
use crate::service::events::EventStream;
use quorate_cluster::agent::effects::ToPeer;
use quorate_cluster::agent::event::{ReplyTo, SessionClose, SessionEvent};
use quorate_cluster::agent::input::Input;
use quorate_cluster::agent::input::SnapshotContent;
use quorate_cluster::agent::member::overload::Measurement;
use quorate_cluster::storage::{Disk, Log, LogError, WrittenLongRecord};
use quorate_model::base::ids::{Incarnation, LogIndex};
use quorate_model::base::limits::AGENT_STACK_BYTES;
use quorate_model::base::time::{Now, Timestamp};
use quorate_model::state::metrics::Durations;
use quorate_model::state::view::View;
use quorate_model::yang::schema::Schema;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{broadcast, mpsc, oneshot, watch};

/// The reason why the engine stopped on its own.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EngineError {
    /// Requests without a reply may or may not be in the log.
    #[error("cannot write the log: {0}")]
    Log(#[from] LogError),
    #[error("cannot use the data directory: {0}")]
    Disk(#[from] quorate_cluster::storage::DiskError),
    #[error("cannot start a thread for a snapshot: {0}")]
    Thread(#[from] std::io::Error),
    #[error("{0}")]
    Fatal(String),
    /// This node was removed from its cluster.
    #[error("{0}")]
    Removed(String),
    /// The next start completes what an operator has requested.
    #[error("{0}")]
    Restart(String),
    /// The cluster needs the node to start again, which it does inside its process.
    #[error("{0}")]
    Resume(String),
}

/// The channels to a running engine.
pub(crate) struct RunningEngine {
    pub(crate) handle: AgentHandle,
    /// Completes when the agent has applied the entries that its log states as committed.
    pub(crate) replayed: oneshot::Receiver<()>,
    /// Resolves when this node waits for a cluster to be founded. Fails if that is not necessary.
    pub(crate) unfounded: oneshot::Receiver<()>,
    /// Resolves when NETCONF may open. Fails if the engine stops before that.
    pub(crate) ready: oneshot::Receiver<()>,
    /// Stops the engine when a message is sent or this sender is dropped. The engine finishes the
    /// pending work first.
    pub(crate) stop: oneshot::Sender<()>,
    /// Resolves when the engine has stopped.
    pub(crate) ended: oneshot::Receiver<Result<(), EngineError>>,
}

/// Everything that the engine needs at its start.
pub(crate) struct EngineParts {
    pub(super) agent: RecordedAgent,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) log: Log,
    /// The last entry in `log`.
    pub(crate) last_index: LogIndex,
    pub(crate) schema: Arc<Schema>,
    pub(crate) participants: ParticipantThreads,
    pub(crate) events: EventStream,
    /// Answers and events of participants and applications.
    pub(crate) hook_answers: mpsc::Receiver<Input>,
    pub(crate) peers: PeerHandle,
    pub(crate) peer_events: PeerEvents,
    pub(crate) view: Arc<View>,
    /// The sizes in `space` are computed from these settings and from `total_bytes`.
    pub(crate) storage: StorageSettings,
    /// The size of the file system.
    pub(crate) total_bytes: u64,
    pub(crate) space: DiskBudget,
    pub(crate) usage: Usage,
    /// Exists if this node offers models.
    pub(crate) dry_runner: Option<Arc<DryRunner>>,
    pub(crate) handover: Handover,
}

struct Engine {
    agent: RecordedAgent,
    disk: Arc<dyn Disk>,
    log: Log,
    schema: Arc<Schema>,
    /// The last entry that can need earlier models, until these are released.
    earlier_models_until: Option<LogIndex>,
    participants: ParticipantThreads,
    evaluations: EvaluationThreads,
    events: EventStream,
    peers: PeerHandle,
    /// Collects the messages of a batch, so that each receiver wakes only once for them.
    held_messages: Vec<ToPeer>,
    spare: SpareSegments,
    commit_index: CommitIndexWriter,
    waiting: BTreeMap<ReplyTo, ReplySender>,
    next_reply: u64,
    views: watch::Sender<Arc<View>>,
    lease: Arc<ReadLease>,
    /// The times that durable writes took, for the metrics.
    flush_times: Arc<Durations>,
    changes: broadcast::Sender<Arc<View>>,
    pulse: Arc<StepTimer>,
    ends: broadcast::Sender<SessionClose>,
    unfounded: Option<oneshot::Sender<()>>,
    ready: Option<oneshot::Sender<()>>,
    schedule: Schedule,
    storage: StorageSettings,
    total_bytes: u64,
    space: DiskBudget,
    usage: Usage,
    /// Set when the process is stopping: the time until which a leader may still transfer
    /// leadership.
    ends_by: Option<Timestamp>,
    /// The memory of long log entries that the agent has not read yet, with their senders. While it
    /// is held, the node receives only few of them.
    reading: Vec<(Incarnation, LargeEntryPermit)>,
    flushes: Flushes,
    long_writes: LongWrites,
    /// The result of the work on snapshots that is being done in the background, if there is one.
    snapshot_work: Option<oneshot::Receiver<SnapshotOutcome>>,
    snapshot_thread: Option<JoinHandle<()>>,
    /// Files with parts of the configuration that did not fit the models. They are listed until the
    /// operator deletes them.
    set_aside: Vec<String>,
    /// True if the next start has a task.
    restarts: bool,
    /// True if the next start follows inside this process.
    resumes: bool,
    dry_runner: Option<Arc<DryRunner>>,
    handover: Handover,
}

/// The events that are processed together.
#[derive(Default)]
struct Batch {
    requests: Vec<AgentRequest>,
    hooks: Vec<Input>,
    evaluated: Vec<FinishedEvaluation>,
    /// Events of members that must be processed quickly.
    prompt: Vec<PeerEvent>,
    /// Large messages of members.
    bulk: Vec<PeerEvent>,
    snapshot: Option<SnapshotOutcome>,
    synced: Option<Result<FlushResult, EngineError>>,
    written: Option<Result<WrittenLongRecord, EngineError>>,
    stop: bool,
}

impl Batch {
    /// Returns whether it has more than the events that an idle member gets all the time.
    fn has_work(&self) -> bool {
        let is_routine = |(request, _): &AgentRequest| {
            matches!(request, SessionEvent::VipReport(_) | SessionEvent::Read { .. })
        };
        let is_message = |event: &PeerEvent| matches!(event, PeerEvent::Message { .. });
        let is_report = |event: &PeerEvent| matches!(event, PeerEvent::Message { message, .. } if message.is_report());

        let is_idle = self.requests.iter().all(is_routine)
            && self.prompt.iter().all(is_message)
            && self.bulk.iter().all(is_report)
            && self.hooks.is_empty()
            && self.evaluated.is_empty();
        !is_idle || self.snapshot.is_some() || self.synced.is_some() || self.written.is_some()
    }
}

/// Starts the engine on a thread of its own.
pub(crate) fn start(parts: EngineParts) -> std::io::Result<RunningEngine> {
    let (request_sender, requests) = mpsc::channel(AGENT_QUEUE_MAX);
    let (views, view_receiver) = watch::channel(parts.view);
    let (ends, _) = broadcast::channel(AGENT_QUEUE_MAX);
    let (unfounded_sender, unfounded) = oneshot::channel();
    let (ready_sender, ready) = oneshot::channel();
    let (replayed_sender, replayed) = oneshot::channel();
    let (stop, stopped) = oneshot::channel();
    let (ended_sender, ended) = oneshot::channel();
    let handle = AgentHandle::new(request_sender, view_receiver, ends.clone());
    let (hook_answers, peer_events) = (parts.hook_answers, parts.peer_events);
    let spare = SpareSegments::start(Arc::clone(&parts.disk), Arc::clone(&parts.schema))?;
    let commit_index = CommitIndexWriter::start(Arc::clone(&parts.disk))?;
    let schedule = Schedule::new(parts.space.log_bytes, parts.agent.snapshot_index());
    let set_aside = set_aside_files(&*parts.disk);
    let mut log = parts.log;
    log.set_segment_bytes(parts.space.segment_bytes);
    let mut engine = Engine {
        agent: parts.agent,
        disk: parts.disk,
        log,
        schema: parts.schema,
        earlier_models_until: Some(parts.last_index),
        participants: parts.participants,
        evaluations: EvaluationThreads::new(),
        events: parts.events,
        peers: parts.peers,
        held_messages: Vec::new(),
        spare,
        commit_index,
        waiting: BTreeMap::new(),
        next_reply: 1,
        views,
        lease: handle.lease(),
        flush_times: handle.flush_times(),
        changes: handle.changes(),
        pulse: handle.step_timer(),
        ends,
        unfounded: Some(unfounded_sender),
        ready: Some(ready_sender),
        schedule,
        storage: parts.storage,
        total_bytes: parts.total_bytes,
        space: parts.space,
        usage: parts.usage,
        ends_by: None,
        reading: Vec::new(),
        flushes: Flushes::start()?,
        long_writes: LongWrites::start()?,
        snapshot_work: None,
        snapshot_thread: None,
        set_aside: set_aside.clone(),
        restarts: false,
        resumes: false,
        dry_runner: parts.dry_runner,
        handover: parts.handover,
    };
    engine.agent.take_in(now(&engine.peers), Input::SetAside(set_aside));
    let thread = std::thread::Builder::new().name("agent".to_owned());
    thread.stack_size(AGENT_STACK_BYTES).spawn(move || {
        let inbox = Inbox { requests, hook_answers, peer_events, stopped };
        let result = engine.run(inbox, replayed_sender);
        engine.end();
        // If the receiver is gone, nobody needs the result.
        drop(ended_sender.send(result));
    })?;
    Ok(RunningEngine { handle, replayed, unfounded, ready, stop, ended })
}

struct Inbox {
    requests: mpsc::Receiver<AgentRequest>,
    hook_answers: mpsc::Receiver<Input>,
    peer_events: PeerEvents,
    stopped: oneshot::Receiver<()>,
}

impl Engine {
    fn run(&mut self, mut inbox: Inbox, replayed: oneshot::Sender<()>) -> Result<(), EngineError> {
        self.pulse.progress.watch_this_thread();
        self.peers.activity().progress.watch_this_thread();
        self.peers.activity().progress.watch_counted_steps();

        if self.agent.free_space().is_full() {
            self.free_log_space();
        }
        self.mark_obsolete_snapshots()?;
        self.agent.take_in(now(&self.peers), Input::Start);
        self.carry_out()?;
        replayed.send(()).unwrap_or_default();

        let sleeper = Sleeper::new();
        loop {
            self.peers.activity().set_waiting();
            self.peers.activity().set_leading(self.agent.is_leader());
            self.pulse.end_step();
            let batch = self.next_batch(&sleeper, &mut inbox);
            let is_idle = self.agent.is_idle() && !batch.has_work();
            let has_only_messages = batch.requests.is_empty();
            if !is_idle {
                self.peers.activity().mark_active();
            }
            self.peers.activity().begin_computation();
            self.pulse.begin_step();
            match batch.synced {
                Some(synced) => self.flush_ended(synced?)?,
                None => self.await_slow_flush(clock::now())?,
            }
            let now = now(&self.peers);
            if let Some(ended) = batch.snapshot {
                self.snapshot_work_ended(ended)?;
                // Begin to delete the older snapshots before the space is checked. Otherwise, they
                // would count as used space.
                self.look_after_snapshots()?;
            }
            if let Some(written) = batch.written {
                self.long_write_ended(written?)?;
            }
            self.check_space(now, is_idle)?;
            self.check_set_aside_files();
            if self.lease.take_sessionless_read() {
                self.agent.take_in(now, Input::SessionlessRead);
            }
            // The events in `prompt` come first. They report new connections, and the agent must
            // know a connection before it gets the messages in `bulk` that arrived on it.
            for event in batch.prompt.into_iter().chain(batch.bulk) {
                self.peer_event(now, event)?;
            }
            for (request, reply_sender) in batch.requests {
                let reply = ReplyTo(self.next_reply);
                self.next_reply += 1;
                self.waiting.insert(reply, reply_sender);
                self.agent.take_in(now, Input::Session(reply, request));
            }
            for answer in batch.hooks {
                self.agent.take_in(now, answer);
            }
            for (id, outcome) in batch.evaluated {
                self.agent.evaluated(now, id, outcome);
            }
            if !(is_idle && has_only_messages && self.agent.awaits_heartbeat(now)) {
                self.agent.take_in(now, Input::Tick);
            }
            // During a long write, Raft writes nothing else, so the node receives few long entries.
            let Self { agent, reading, long_writes, .. } = self;
            reading.retain(|(from, _)| agent.is_reading_from(*from) || long_writes.is_busy());
            self.carry_out()?;
            if batch.stop && self.has_handed_over(now, &inbox)? {
                return self.finish_flushes();
            }
        }
    }

    /// Processes an event of the connections to other members.
    fn peer_event(&mut self, now: Now, event: PeerEvent) -> Result<(), EngineError> {
        match event {
            PeerEvent::Message { from, message, memory_permit: room } => {
                self.agent.take_in(now, Input::Peer(from, message));
                self.reading.extend(room.map(|room| (from, room)));
            }
            PeerEvent::Connected { peer, version } => {
                self.agent.take_in(now, Input::PeerConnected { peer, version })
            }
            PeerEvent::Lost(peer) => self.agent.take_in(now, Input::PeerLost(peer)),
            PeerEvent::UnknownNode(peer) => self.agent.take_in(now, Input::UnknownPeer(peer)),
            PeerEvent::ForeignMember(at, side) => {
                self.agent.take_in(now, Input::ForeignMember(at, side))
            }
            PeerEvent::TakenOver { by, fork, side } => {
                self.agent.take_in(now, Input::TakenOver { by, fork, other_cluster: side })
            }
            PeerEvent::OtherModels { models, texts } => {
                let file = stored_models::file_of(models.schema_id);
                match texts
                    .map(|it| stored_models::replace_file_with_reserve(&*self.disk, &file, &it))
                {
                    Some(Err(error)) => {
                        tracing::error!(%error, "could not save the YANG modules of the cluster")
                    }
                    Some(Ok(())) | None => self.agent.take_in(now, Input::OtherModels(models)),
                }
            }
            PeerEvent::SnapshotArrived(arrived) => {
                let ReceivedSnapshot { from, meta, state, frame } = *arrived;
                let index = meta.position.index;
                self.agent.snapshot_arrived(now, from, SnapshotContent { meta, state }, &frame);
                self.schedule.received(index, self.log.bytes());
            }
            PeerEvent::SnapshotSent { to, delivery } => {
                self.agent.take_in(now, Input::SnapshotSent(to, delivery));
                self.mark_obsolete_snapshots()?;
            }
            PeerEvent::Refused { peer, why } => {
                self.agent.take_in(now, Input::PeerRefused { peer, why });
            }
            PeerEvent::SnapshotProgress { arrived, total: of } => {
                self.agent.take_in(
                    now,
                    Input::SnapshotProgress { received_bytes: arrived, total_bytes: of },
                );
            }
        }
        Ok(())
    }

    /// Waits for events or for the next tick, and returns the events. It also takes the pending
    /// events of all other sources, so that a busy source cannot hold up the others.
    fn next_batch(&mut self, sleeper: &Sleeper, inbox: &mut Inbox) -> Batch {
        let mut batch = Batch::default();
        let began = now(&self.peers);
        let clients_wait = self.usage.clients_wait;
        let due = [self.agent.wake_at(began), clients_wait, self.flushes.slow_deadline()];
        let wake_at = due.into_iter().flatten().min();
        let PeerEvents { urgent: prompt, bulk } = &mut inbox.peer_events;
        sleeper.wait(wake_at, async {
            tokio::select! {
                biased;
                synced = self.flushes.next() => batch.synced = Some(synced),
                Some(event) = prompt.recv() => batch.prompt.push(event),
                request = inbox.requests.recv(), if clients_wait.is_none() => match request {
                    Some(request) => batch.requests.push(request),
                    None => batch.stop = true,
                },
                Some(event) = bulk.recv() => batch.bulk.push(event),
                Some(answer) = inbox.hook_answers.recv() => batch.hooks.push(answer),
                Some(evaluated) = self.evaluations.next() => batch.evaluated.push(evaluated),
                ended = snapshot_result(&mut self.snapshot_work) => batch.snapshot = Some(ended),
                written = self.long_writes.next() => batch.written = Some(written),
                _ = &mut inbox.stopped, if self.ends_by.is_none() => batch.stop = true,
            }
        });
        if let Some(due) = wake_at.map(|at| at.max(began.monotonic))
            && clock::now() >= due
        {
            let late = Measurement::Lateness(clock::now().ms_since(due));
            self.agent.take_in(now(&self.peers), Input::Measured(late));
        }
        // The bulk events are taken first. So if a message is in this batch, the event for its
        // connection is in it, too.
        take_more(bulk, &mut batch.bulk, PEER_BULK_EVENTS_MAX);
        take_more(prompt, &mut batch.prompt, AGENT_BATCH_MAX);
        if clients_wait.is_none() {
            take_more(&mut inbox.requests, &mut batch.requests, AGENT_BATCH_MAX);
        }
        while let Ok(answer) = inbox.hook_answers.try_recv() {
            batch.hooks.push(answer);
        }
        while let Some(evaluated) = self.evaluations.try_next() {
            batch.evaluated.push(evaluated);
        }
        if batch.snapshot.is_none() {
            batch.snapshot = self.snapshot_work.as_mut().and_then(finished_snapshot);
        }
        if batch.synced.is_none() {
            batch.synced = self.flushes.try_next().map(Ok);
        }
        if batch.written.is_none() {
            batch.written = self.long_writes.try_next().map(Ok);
        }
        batch.stop |= !matches!(inbox.stopped.try_recv(), Err(TryRecvError::Empty));
        batch
    }

    /// Carries out the agent's effects until there are no more.
    fn carry_out(&mut self) -> Result<(), EngineError> {
        loop {
            while logging::together(|| self.agent.take_effects(now(&self.peers))).execute(self)? {}
            if !self.flushes.is_due() {
                break;
            }
            self.begin_next_flush()?;
        }
        self.release_messages();
        self.request_spare_segment();
        self.release_earlier_models();
        self.look_after_snapshots()
    }

    /// Frees the schemas from before a switch, once the data have the numbers of the served one.
    fn release_earlier_models(&mut self) {
        let Self { agent, earlier_models_until, .. } = self;
        if earlier_models_until
            .take_if(|last| agent.applied() >= *last && agent.has_own_models())
            .is_none()
        {
            return;
        }

        stored_models::release(self.schema.take_earlier_models());
    }
}

fn u64_of(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

fn now(peers: &PeerHandle) -> Now {
    Now { monotonic: clock::now(), wall: peers.clocks().corrected_time() }
}
