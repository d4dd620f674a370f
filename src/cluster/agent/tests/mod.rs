//! Tests of one agent without a daemon. Each write is durable at once, unless a test delays it.

mod cluster;
mod confirmed;
mod evaluations;
mod locks;
mod participants;
mod running;
mod sessions;
mod start;
mod steps;

use super::input::AgentInit;
use super::{Agent, Parameters};
use crate::agent::effects::{Effects, StartedEvaluation};
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::event::{Answer, Client, ReplyTo, SessionEvent};
use crate::agent::member::participants::LocalParticipant;
use crate::raft::{LogWrite, RecoveredLog};
use crate::replication::message::FreeSpace;
use quorate_model::api::hook::{CallId, Hook, HookAnswer, HookCall, ParticipantId};
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{Boot, Incarnation, SessionId, SessionKey};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::{Now, Timestamp, WallTime};
use quorate_model::datastore::edit::{DefaultOperation, Edit, EditNode, EditOperation, EditValue};
use quorate_model::datastore::store::Datastore;
use quorate_model::request::error::{ErrorInfo, ErrorTag};
use quorate_model::request::operations::ViewScope;
use quorate_model::request::operations::{Commit, ConfigSource, Confirmed, Request, TestOption};
use quorate_model::state::view::{Counters, Transport, View};
use quorate_model::yang::schema::{Lookup, Schema};
use quorate_model::yang::tree::{Text, Tree};
use std::collections::BTreeMap;
use std::sync::Arc;

const MODEL: &str = r#"module m { namespace "urn:m"; prefix m; yang-version 1.1;
    container c {
        leaf a { type string; }
        leaf b { type int32 { range "0..100"; } must ". != 13"; }
        leaf twin { type string; }
        leaf needs { type string; must "../a"; }
        leaf bound { type string; when "../a = '0' or not(../b)"; }
    } }"#;

struct World {
    schema: Arc<Schema>,
    agent: Agent,
    log: RecoveredLog,
    boot: u64,
    clock_ms: u64,
    next_reply: u64,
    answers: BTreeMap<ReplyTo, Answer>,
    hooks: Vec<HookCall>,
    /// The evaluations that wait until the test ends them. With `None`, each one runs at once.
    evaluations: Option<Vec<StartedEvaluation>>,
    stopped_evaluations: Vec<EvaluationId>,
    /// The newest call that a participant has to answer.
    open_call: Option<CallId>,
    view: Option<Arc<View>>,
    ready: bool,
    fatal: Option<String>,
    participants: Vec<LocalParticipant>,
    /// Participants do not report that they have started.
    slow_start: bool,
}

fn new_agent(
    schema: &Arc<Schema>,
    boot: u64,
    log: RecoveredLog,
    participants: Vec<LocalParticipant>,
) -> Agent {
    let mut start = AgentInit::for_test(schema, 1, &[1]);
    start.parameters.boot = Boot { counter: boot, nonce: boot };
    start.parameters.participants = participants;
    Agent::new(AgentInit { log, ..start }).unwrap()
}

impl World {
    fn new() -> Self {
        Self::with(Vec::new())
    }

    fn with(participants: Vec<LocalParticipant>) -> Self {
        let schema = quorate_model::yang::libyang::compile_for_test(&[("m", MODEL)]);
        let log = RecoveredLog::default();
        let agent = new_agent(&schema, 1, log.clone(), participants.clone());
        let mut world = Self {
            schema,
            agent,
            log,
            boot: 1,
            clock_ms: 1000,
            next_reply: 1,
            answers: BTreeMap::new(),
            hooks: Vec::new(),
            evaluations: None,
            stopped_evaluations: Vec::new(),
            open_call: None,
            view: None,
            ready: false,
            fatal: None,
            participants,
            slow_start: false,
        };
        world.agent.start(world.now());
        world.settle();
        world
    }

    fn now(&self) -> Now {
        Now { monotonic: Timestamp(self.clock_ms), wall: WallTime(self.clock_ms) }
    }

    /// Carries out effects until there are no more.
    fn settle(&mut self) {
        loop {
            let mut effects = self.agent.take_effects(self.now());
            let last = effects.persist.last().map(|persist| persist.number);
            for persist in &effects.persist {
                write(&mut self.log, &persist.write);
            }
            let begun = std::mem::take(&mut effects.evaluations);
            self.stopped_evaluations.append(&mut effects.stopped_evaluations);
            let has_started = self.record(effects);
            if let Some(number) = last {
                self.agent.persisted(number);
            }
            let now = self.now();
            let was_evaluated = !begun.is_empty() && self.evaluations.is_none();
            match &mut self.evaluations {
                Some(waiting) => waiting.extend(begun),
                None => begun.into_iter().for_each(|one| evaluate(&mut self.agent, now, one)),
            }
            if last.is_none() && !has_started && !was_evaluated {
                return;
            }
        }
    }

    /// Records the effects for the checks of the test. Returns whether a participant has started.
    fn record(&mut self, effects: Effects) -> bool {
        let now = self.now();
        let mut started = false;
        for (reply, answer) in effects.answers {
            assert!(
                self.answers.insert(reply, answer.without_revision()).is_none(),
                "a request was answered twice"
            );
        }
        for hook in effects.hooks {
            if hook.participant == ParticipantId::APPLICATIONS {
                continue;
            }
            match &hook.call {
                Hook::Rewrite { id, .. } | Hook::Validate { id, .. } | Hook::Prepare { id, .. } => {
                    self.open_call = Some(*id);
                }
                // The participant starts at once, unless the test delays it.
                Hook::Start { id, .. } if !self.slow_start => {
                    self.agent.on_hook_answer(now, *id, HookAnswer::Yes);
                    started = true;
                }
                Hook::Start { .. }
                | Hook::Commit { .. }
                | Hook::Abort { .. }
                | Hook::Decided { .. }
                | Hook::Validating
                | Hook::Late { .. }
                | Hook::Refused
                | Hook::Role(_) => {}
            }
            self.hooks.push(hook);
        }
        if effects.view.is_some() {
            self.view = effects.view;
        }
        self.ready |= effects.ready;
        if effects.fatal.is_some() {
            self.fatal = effects.fatal;
        }
        started
    }

    /// Restarts the node with these YANG modules.
    fn restart_with(&mut self, modules: &[(&str, &str)]) {
        self.schema = quorate_model::yang::libyang::compile_for_test(modules);
        self.restart();
    }

    /// Kills the node and starts it again from its durable log.
    fn restart(&mut self) {
        self.boot += 1;
        self.ready = false;
        self.fatal = None;
        self.view = None;
        self.answers.clear();
        self.agent =
            new_agent(&self.schema, self.boot, self.log.clone(), self.participants.clone());
        self.agent.start(self.now());
        self.settle();
    }

    fn wait(&mut self, ms: u64) {
        self.clock_ms += ms;
        self.agent.tick(self.now());
        self.settle();
    }

    fn send(&mut self, event: SessionEvent) -> ReplyTo {
        let reply = ReplyTo(self.next_reply);
        self.next_reply += 1;
        self.agent.on_session_event(self.now(), reply, event);
        self.settle();
        reply
    }

    /// Sends a request, but carries out no effects yet, as if the disk was still writing.
    fn post(&mut self, session: SessionKey, request: Request) -> ReplyTo {
        let reply = ReplyTo(self.next_reply);
        self.next_reply += 1;
        let event = SessionEvent::Request {
            conditions: Default::default(),
            scope: ViewScope::default(),
            session,
            message_id: "1".to_owned(),
            transaction: None,
            request,
        };
        self.agent.on_session_event(self.now(), reply, event);
        reply
    }

    /// Sends a request. Its answer may come later.
    fn begin(&mut self, session: SessionKey, request: Request) -> ReplyTo {
        let reply = self.post(session, request);
        self.settle();
        reply
    }

    #[track_caller]
    fn send_request(&mut self, session: SessionKey, request: Request) -> Answer {
        let reply = self.begin(session, request);
        self.answers.remove(&reply).expect("an answer")
    }

    /// Returns the tag of the error that answered `reply`.
    #[track_caller]
    fn refused(&self, reply: ReplyTo) -> ErrorTag {
        let answer = self.answers.get(&reply);
        let Some(Answer::Errors(errors)) = answer else { panic!("not an error: {answer:?}") };
        errors[0].tag
    }

    #[track_caller]
    fn granted(&self, reply: ReplyTo) {
        assert_eq!(self.answers.get(&reply), Some(&Answer::Ok));
    }

    #[track_caller]
    fn ok(&mut self, session: SessionKey, request: Request) {
        assert_eq!(self.send_request(session, request), Answer::Ok);
    }

    #[track_caller]
    fn error(&mut self, session: SessionKey, request: Request) -> (ErrorTag, Vec<ErrorInfo>) {
        let answer = self.send_request(session, request);
        let Answer::Errors(errors) = answer else { panic!("not an error: {answer:?}") };
        (errors[0].tag, errors[0].info.clone())
    }

    fn open(&mut self) -> SessionKey {
        let reply = self.send(SessionEvent::Open(client()));
        match self.answers.remove(&reply) {
            Some(Answer::Opened(key)) => key,
            other => panic!("no session was opened: {other:?}"),
        }
    }

    fn end(&mut self, session: SessionKey) {
        let reply = self.send(SessionEvent::Ended(session));
        assert_eq!(self.answers.remove(&reply), Some(Answer::Ok));
    }

    fn set(&self, target: Datastore, leaf: &str, value: Option<&str>) -> Request {
        set(&self.schema, target, leaf, value)
    }

    fn stage(&mut self, session: SessionKey, leaf: &str, value: &str) {
        let edit = self.set(Datastore::Candidate, leaf, Some(value));
        self.ok(session, edit);
    }

    /// Returns running as text: `leaf=value` in schema order.
    fn running(&self) -> String {
        text(&self.schema, &self.view.as_ref().expect("a view").running)
    }

    fn candidate(&self) -> String {
        let view = self.view.as_ref().expect("a view");
        text(&self.schema, view.candidate.as_ref().expect("a candidate"))
    }

    fn calls(&mut self) -> Vec<(u32, String)> {
        let name = |call: &Hook| match call {
            Hook::Start { .. } => "start".to_owned(),
            Hook::Rewrite { .. } => "rewrite".to_owned(),
            Hook::Validate { .. } => "validate".to_owned(),
            Hook::Prepare { .. } => "prepare".to_owned(),
            Hook::Commit { revision, .. } => format!("commit {revision}"),
            Hook::Abort { .. } => "abort".to_owned(),
            Hook::Decided { .. } => "decided".to_owned(),
            Hook::Validating => "voting".to_owned(),
            Hook::Late { .. } => "late".to_owned(),
            Hook::Refused => "refused".to_owned(),
            Hook::Role(_) => "role".to_owned(),
        };
        self.hooks.iter().map(|hook| (hook.participant.0, name(&hook.call))).collect()
    }

    /// Returns the calls that the only participant got since this function was last called.
    fn new_calls(&mut self) -> String {
        let calls: Vec<String> = self.calls().into_iter().map(|(_, call)| call).collect();
        self.hooks.clear();
        calls.join(", ")
    }

    /// Answers the newest call of a participant.
    fn answer_call(&mut self, answer: HookAnswer) {
        self.agent.on_hook_answer(self.now(), self.open_call.expect("a question"), answer);
        self.settle();
    }
}

/// Runs an evaluation that is too long for the agent's thread.
fn evaluate(agent: &mut Agent, now: Now, started: StartedEvaluation) {
    let outcome = started.evaluation.run(&Steps::only(u64::MAX));
    agent.on_evaluation_done(now, started.id, outcome);
}

/// Returns an edit of one leaf of `c`. Without a value, the edit removes the leaf.
pub(super) fn set(schema: &Schema, target: Datastore, leaf: &str, value: Option<&str>) -> Request {
    let child = |parent, name| match schema.child(parent, Some("urn:m"), name) {
        Lookup::Found(node) => node,
        Lookup::UnknownNamespace | Lookup::UnknownElement => {
            panic!("the schema has no node {name}")
        }
    };
    let container = child(None, "c");
    let node = child(Some(container), leaf);
    let leaf = EditNode {
        node,
        operation: if value.is_some() { EditOperation::Merge } else { EditOperation::Remove },
        value: value.map_or(EditValue::Absent, |value| EditValue::Leaf(Text::new(value))),
    };
    let top = EditNode {
        node: container,
        operation: EditOperation::Merge,
        value: EditValue::Container([leaf].into()),
    };
    let edit = Edit { default_operation: DefaultOperation::Merge, nodes: vec![top] };
    Request::EditConfig { target, test_option: TestOption::Unstated, edit }
}

fn client() -> Client {
    Client {
        identity: Identity::for_user("admin"),
        transport: Transport::Unix,
        source_host: None,
        admin: true,
        login_time: WallTime(0),
        counters: Arc::new(Counters::default()),
    }
}

fn write(log: &mut RecoveredLog, write: &LogWrite) {
    if let Some(hard_state) = write.hard_state {
        log.hard_state = hard_state;
    }
    for entry in &write.entries {
        log.entries.retain(|old| old.index < entry.index);
        log.entries.push(entry.clone());
    }
}

fn text(schema: &Arc<Schema>, tree: &Tree) -> String {
    let xml = String::from_utf8(quorate_model::yang::print::print_all(schema, tree)).unwrap();
    let mut found = Vec::new();
    for chunk in xml.split('<').filter(|chunk| !chunk.starts_with('/')) {
        if let Some((tag, value)) = chunk.split_once('>')
            && !value.is_empty()
        {
            found.push(format!("{tag}={value}"));
        }
    }
    found.join(" ")
}

fn confirmed(timeout_s: u32, persist: Option<&str>, persist_id: Option<&str>) -> Request {
    Request::Commit(Commit {
        confirmed: Some(Confirmed { timeout_s, persist: persist.map(str::to_owned) }),
        persist_id: persist_id.map(str::to_owned),
    })
}

fn commit(persist_id: Option<&str>) -> Request {
    Request::Commit(Commit { confirmed: None, persist_id: persist_id.map(str::to_owned) })
}

fn registration(id: u32, priority: i32) -> LocalParticipant {
    LocalParticipant {
        id: ParticipantId(id),
        name: format!("p{id}"),
        paths: Vec::new(),
        priority,
        deadline_ms: 100,
        rewrites: false,
        has_pipeline: false,
    }
}
