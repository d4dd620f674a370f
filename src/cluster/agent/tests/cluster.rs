//! Tests of several agents without a daemon. The network loses nothing, and each write is durable
//! at once.
//!
//! The tests check the result of each operation for the clients of all nodes. Faults are the task
//! of the simulator (`src/cluster/sim`).

mod failures;
mod reconfiguration;
mod requests;
mod validators;

use super::*;
use crate::agent::effects::{DivergedData, Lease, Persist, Rejoin, ToPeer};
use crate::agent::event::{Admission, EndCause, Entropy, JoinRequest};
use crate::agent::input::SnapshotContent;
use crate::level::{self, FeatureLevel};
use crate::limits::LOG_ENTRY_BYTES_MAX;
use crate::raft::SnapshotDelivery;
use crate::replication::entry::Body;
use crate::replication::message::PeerMessage;
use crate::replication::state::{Authority, ClusterIdentity};
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Digest, LogIndex};
use quorate_model::request::operations::{ClusterRequest, IdempotencyKey, TransactionName};
use std::collections::VecDeque;

struct Node {
    agent: Agent,
    answers: BTreeMap<ReplyTo, Answer>,
    view: Option<Arc<View>>,
    lease: Lease,
    ends: Vec<(SessionId, EndCause)>,
    hooks: Vec<HookCall>,
    /// The calls that applications have not answered, oldest first.
    open_calls: Vec<(ParticipantId, CallId)>,
    snapshots: BTreeMap<LogIndex, SnapshotContent>,
    ready: bool,
    /// The participants of the node do not report that they have started.
    slow_start: bool,
    /// Long writes to the log are not durable until the test says so.
    slow_disk: bool,
    diverged: Option<DivergedData>,
    rejoin: Option<Rejoin>,
    fatal: Option<String>,
    /// The node has ended because it was removed from the cluster.
    removed: bool,
    log: RecoveredLog,
}

struct Cluster {
    schema: Arc<Schema>,
    nodes: BTreeMap<u64, Node>,
    /// The newest feature level that the programs of new nodes support.
    newest_level: FeatureLevel,
    network: VecDeque<(u64, ToPeer)>,
    /// Pairs of nodes that do not reach each other.
    cut: Vec<[u64; 2]>,
    clock_ms: u64,
    next_reply: u64,
    /// True if a deferred commit index waits for its time. Otherwise, it is sent when all else is done.
    defers_commits: bool,
    /// The name that the client gives to the next request.
    idempotency_key: Option<IdempotencyKey>,
    /// The evaluations that wait until the test ends them, each with its node. With `None`, each
    /// one runs at once.
    evaluations: Option<Vec<(u64, StartedEvaluation)>>,
}

/// The id of a node, and a session on this node.
type At = (u64, SessionKey);

fn agent(
    schema: &Arc<Schema>,
    (id, boot): (u64, u64),
    voters: &[u64],
    participants: Vec<LocalParticipant>,
    log: RecoveredLog,
) -> Agent {
    let mut start = AgentInit::for_test(schema, id, voters);
    start.parameters.boot = Boot { counter: boot, nonce: id };
    start.parameters.participants = participants;
    Agent::new(AgentInit { log, ..start }).unwrap()
}

impl Node {
    /// Records the calls of participants. Returns whether one of them has started.
    fn take_hooks(&mut self, now: Now, hooks: Vec<HookCall>) -> bool {
        let mut started = false;
        for hook in hooks.into_iter().filter(|it| it.participant != ParticipantId::APPLICATIONS) {
            if let Hook::Start { id, .. } = &hook.call
                && !self.slow_start
            {
                self.agent.on_hook_answer(now, *id, HookAnswer::Yes);
                started = true;
            }
            self.hooks.push(hook);
        }
        started
    }
}

impl Cluster {
    fn new(count: u64) -> Self {
        Self::with(count, |_| Vec::new())
    }

    fn with(count: u64, participants: impl Fn(u64) -> Vec<LocalParticipant>) -> Self {
        Self::empty().with_members(count, participants)
    }

    fn empty() -> Self {
        let schema = quorate_model::yang::libyang::compile_for_test(&[("m", MODEL)]);
        Self {
            schema,
            newest_level: level::NEWEST,
            nodes: BTreeMap::new(),
            network: VecDeque::new(),
            cut: Vec::new(),
            clock_ms: 1000,
            next_reply: 1,
            defers_commits: false,
            idempotency_key: None,
            evaluations: None,
        }
    }

    fn with_members(
        mut self,
        count: u64,
        participants: impl Fn(u64) -> Vec<LocalParticipant>,
    ) -> Self {
        let voters: Vec<u64> = (1..=count).collect();
        for id in 1..=count {
            self.add(id, &voters, participants(id));
        }
        self.connect_all();
        self.wait(2000);
        assert!(self.nodes.values().all(|node| node.ready), "not all nodes are ready");
        self
    }

    fn add(&mut self, id: u64, voters: &[u64], participants: Vec<LocalParticipant>) {
        self.start_node((id, 1), voters, participants, RecoveredLog::default());
    }

    fn start_node(
        &mut self,
        (id, boot): (u64, u64),
        voters: &[u64],
        participants: Vec<LocalParticipant>,
        log: RecoveredLog,
    ) {
        let mut agent = agent(&self.schema, (id, boot), voters, participants, log.clone());
        agent.ctx.parameters.newest_level = self.newest_level;
        agent.start(self.now());
        let node = Node {
            agent,
            answers: BTreeMap::new(),
            view: None,
            lease: Lease::Until(Timestamp(0)),
            ends: Vec::new(),
            hooks: Vec::new(),
            open_calls: Vec::new(),
            snapshots: BTreeMap::new(),
            ready: false,
            slow_start: false,
            slow_disk: false,
            diverged: None,
            rejoin: None,
            fatal: None,
            removed: false,
            log,
        };
        self.nodes.insert(id, node);
    }

    fn connect_all(&mut self) {
        let now = self.now();
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        for (id, node) in &mut self.nodes {
            for other in ids.iter().filter(|other| *other != id) {
                node.agent.on_peer_connected(now, Incarnation(*other));
            }
        }
    }

    fn now(&self) -> Now {
        Now { monotonic: Timestamp(self.clock_ms), wall: WallTime(self.clock_ms) }
    }

    /// Carries out effects and delivers messages until there are no more.
    fn settle(&mut self) {
        for delivered in 0.. {
            assert!(delivered < 100_000, "the nodes send messages without end");
            for id in self.nodes.keys().copied().collect::<Vec<_>>() {
                self.carry_out(id);
            }
            if !self.deliver() && !self.hurry_deferred_commits() {
                return;
            }
        }
    }

    /// Returns whether there was a deferred commit index, which is sent now.
    fn hurry_deferred_commits(&mut self) -> bool {
        let mut agents = self.nodes.values_mut().map(|node| &mut node.agent.ctx);
        let Some(ctx) =
            agents.find(|it| it.is_operating() && it.peers.deferred_commit_due().is_some())
        else {
            return false;
        };

        if !self.defers_commits {
            ctx.peers.flush_deferred_commits(&mut ctx.core);
        }
        !self.defers_commits
    }

    /// Delivers the oldest message. Returns false if there is none.
    fn deliver(&mut self) -> bool {
        let now = self.now();
        let Some((from, ToPeer { to, message })) = self.network.pop_front() else { return false };
        // Encode and decode the message, as between two processes.
        let bytes = message.encode().unwrap();
        let message = PeerMessage::decode(&bytes, message.large_entries().to_vec());
        if self.cut.iter().any(|cut| cut.contains(&from) && cut.contains(&to.0)) {
            return true;
        }
        if let Some(node) = self.nodes.get_mut(&to.0) {
            node.agent.on_peer_message(now, Incarnation(from), message.unwrap());
        }
        true
    }

    fn carry_out(&mut self, id: u64) {
        let now = self.now();
        loop {
            let node = self.nodes.get_mut(&id).unwrap();
            let effects = node.agent.take_effects(now);
            let waits = |write: &&Persist| write.is_long && node.slow_disk;
            let last = effects.persist.iter().rfind(|write| !waits(write));
            let last = last.map(|persist| persist.number);
            effects.persist.iter().for_each(|persist| write(&mut node.log, &persist.write));
            self.network.extend(effects.early_sends.into_iter().map(|message| (id, message)));
            self.network.extend(effects.sends.into_iter().map(|message| (id, message)));
            node.answers
                .extend(effects.answers.into_iter().map(|(to, it)| (to, it.without_revision())));
            let mut started = node.take_hooks(now, effects.hooks);
            node.ends.extend(effects.session_ends.iter().map(|end| (end.session, end.cause)));
            node.ready |= effects.ready;
            node.view = effects.view.or(node.view.take());
            node.lease = effects.lease.unwrap_or(node.lease);
            node.diverged = effects.diverged.or(node.diverged.take());
            node.rejoin = effects.rejoin.or(node.rejoin.take());
            node.fatal = effects.fatal.or(node.fatal.take());
            node.removed |= effects.removed;
            if let Some(number) = last {
                node.agent.persisted(number);
            }
            let was_evaluated = !effects.evaluations.is_empty() && self.evaluations.is_none();
            match &mut self.evaluations {
                Some(waiting) => {
                    let is_message = |one: &StartedEvaluation| one.evaluation.encodes_request();
                    let (messages, others): (Vec<_>, _) =
                        effects.evaluations.into_iter().partition(is_message);
                    waiting.extend(others.into_iter().map(|one| (id, one)));
                    started |= !messages.is_empty();
                    let now_done = |one| super::evaluate(&mut node.agent, now, one);
                    messages.into_iter().for_each(now_done);
                }
                None => {
                    let all = effects.evaluations.into_iter();
                    all.for_each(|one| super::evaluate(&mut node.agent, now, one));
                }
            }
            if effects.snapshot_wanted || effects.backup_wanted {
                let snapshot = node.agent.snapshot();
                let meta = snapshot.meta.clone();
                node.snapshots.insert(meta.position.index, snapshot);
                node.agent.on_snapshot_written(meta);
            }
            let mut arrived = Vec::new();
            for send in effects.snapshots {
                let snapshot = node.snapshots[&send.index].clone();
                arrived.push((send.to, snapshot, send.frame));
            }
            for (to, snapshot, frame) in arrived {
                let receiver = &mut self.nodes.get_mut(&to.0).unwrap().agent;
                receiver.on_snapshot_received(now, Incarnation(id), snapshot, &frame);
                let sender = &mut self.nodes.get_mut(&id).unwrap().agent;
                sender.on_snapshot_sent(now, to, SnapshotDelivery::Arrived);
                self.carry_out(to.0);
            }
            if last.is_none() && !started && !was_evaluated {
                return;
            }
        }
    }

    fn wait(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.clock_ms += 10;
            let now = self.now();
            for node in self.nodes.values_mut() {
                node.agent.tick(now);
            }
            self.settle();
        }
    }

    fn leader(&self) -> u64 {
        let leads = |(_, node): &(&u64, &Node)| node.agent.ctx.leading_term().is_some();
        *self.nodes.iter().find(leads).expect("a leader").0
    }

    /// Returns a node that does not lead.
    fn follower(&self) -> u64 {
        let leader = self.leader();
        *self.nodes.keys().find(|id| **id != leader).expect("a follower")
    }

    fn send(&mut self, id: u64, event: SessionEvent) -> ReplyTo {
        let reply = ReplyTo(self.next_reply);
        self.next_reply += 1;
        let now = self.now();
        self.nodes.get_mut(&id).unwrap().agent.on_session_event(now, reply, event);
        self.settle();
        reply
    }

    fn answer(&mut self, id: u64, reply: ReplyTo) -> Option<Answer> {
        self.nodes.get_mut(&id).unwrap().answers.remove(&reply)
    }

    fn open(&mut self, id: u64) -> At {
        let reply = self.send(id, SessionEvent::Open(client()));
        match self.answer(id, reply) {
            Some(Answer::Opened(key)) => (id, key),
            other => panic!("no session was opened: {other:?}"),
        }
    }

    fn begin(&mut self, (id, session): At, request: Request) -> ReplyTo {
        let came = self.now().monotonic;
        let transaction =
            self.idempotency_key.take().map(|named| IdempotencyKey { received_at: came, ..named });
        self.send(
            id,
            SessionEvent::Request {
                conditions: Default::default(),
                scope: ViewScope::default(),
                session,
                message_id: "1".to_owned(),
                transaction,
                request,
            },
        )
    }

    #[track_caller]
    fn ok(&mut self, at: At, request: Request) {
        let reply = self.begin(at, request);
        let answer = self.answer(at.0, reply);
        assert_eq!(answer, Some(Answer::Ok));
    }

    #[track_caller]
    fn error(&mut self, at: At, request: Request) -> quorate_model::request::error::RequestError {
        let reply = self.begin(at, request);
        match self.answer(at.0, reply) {
            Some(Answer::Errors(errors)) => errors[0].clone(),
            other => panic!("not an error: {other:?}"),
        }
    }

    fn cluster(&mut self, (id, session): At, request: ClusterRequest) -> ReplyTo {
        let authority = Authority { certificate: vec![1], key: vec![2] };
        let random = u128::from(self.next_reply).to_le_bytes();
        let fresh = Entropy { host_keys: None, random, authority: Some(authority) };
        self.send(
            id,
            SessionEvent::Cluster {
                scope: ViewScope::default(),
                session,
                message_id: "1".to_owned(),
                transaction: None,
                request,
                entropy: fresh,
            },
        )
    }

    fn set(&self, target: Datastore, leaf: &str, value: Option<&str>) -> Request {
        set(&self.schema, target, leaf, value)
    }

    fn running(&self, id: u64) -> String {
        text(&self.schema, &self.nodes[&id].view.as_ref().unwrap().running)
    }

    #[track_caller]
    fn check_running(&self, expected: &str) {
        for id in self.nodes.keys() {
            assert_eq!(self.running(*id), expected, "on node {id}");
        }
    }

    /// Stops the node without a shutdown, and drops its data. It remains a member of the cluster.
    /// The other nodes lose their connection to it.
    fn kill(&mut self, id: u64) {
        self.nodes.remove(&id);
        self.lose(id);
    }

    /// Ends the connections of the other nodes to this node.
    fn lose(&mut self, id: u64) {
        let now = self.now();
        for node in self.nodes.values_mut() {
            node.agent.on_peer_lost(now, Incarnation(id));
        }
        self.settle();
    }

    fn may_read(&self, id: u64) -> bool {
        match self.nodes[&id].lease {
            Lease::Unlimited => true,
            Lease::Behind { .. } => false,
            Lease::Until(end) => end > Timestamp(self.clock_ms),
        }
    }

    /// Answers the newest call of a participant on this node.
    fn answer_call(&mut self, id: u64, answer: HookAnswer) {
        let node = self.nodes.get_mut(&id).unwrap();
        let asked = node.hooks.iter().rev().find_map(|hook| match &hook.call {
            Hook::Rewrite { id, .. } | Hook::Validate { id, .. } | Hook::Prepare { id, .. } => {
                Some(*id)
            }
            Hook::Start { .. }
            | Hook::Commit { .. }
            | Hook::Abort { .. }
            | Hook::Decided { .. }
            | Hook::Validating
            | Hook::Late { .. }
            | Hook::Refused
            | Hook::Role(_) => None,
        });
        let now = Now { monotonic: Timestamp(self.clock_ms), wall: WallTime(self.clock_ms) };
        node.agent.on_hook_answer(now, asked.expect("a call"), answer);
        self.settle();
    }

    fn token(&mut self, at: At) -> JoinToken {
        let reply = self.cluster(at, ClusterRequest::Token { valid_for_s: 600, is_learner: false });
        let Some(Answer::Output(output)) = self.answer(at.0, reply) else { panic!("no token") };
        let [("token", token)] = &*output else { panic!("{output:?}") };
        token.parse().unwrap()
    }

    /// Creates a join token and admits the node `id` with it. Checks that another node cannot use
    /// the token.
    fn admit(&mut self, id: u64, at: At) -> Admission {
        let secret = self.token(at).secret;
        let join = JoinRequest {
            newest_level: level::NEWEST,
            secret,
            name: format!("node-{id}"),
            address: format!("192.0.2.{id}:4000"),
            version: "1".to_owned(),
            schema_id: self.schema.schema_id,
            key: Digest([8; 32]),
        };
        let reply = self.send(at.0, SessionEvent::Join(join.clone()));
        let Some(Answer::Admitted(admission)) = self.answer(at.0, reply) else {
            panic!("not admitted")
        };
        let reply =
            self.send(at.0, SessionEvent::Join(JoinRequest { name: "again".to_owned(), ..join }));
        assert!(
            matches!(self.answer(at.0, reply), Some(Answer::Errors(_))),
            "a token was accepted twice"
        );
        *admission
    }
}
