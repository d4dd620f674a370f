//! An agent with one application or linked participant, and the loop that carries out its actions.

use super::hardware::{Driver, MODULE, entries};
use crate::app_protocol::attach::{Attach, ChangePhase, Leftovers};
use crate::app_protocol::changes::losses::Losses;
use crate::app_protocol::changes::{ChangeRequest, FullSyncExtras, last_line};
use crate::app_protocol::delivery::{
    Action, BackgroundQuery, CommitAnswer, Delivery, DeliveryOptions, Event, FullConfig,
    HistoryQuery, HookKind, HookRequest, LoadedVersions, NewRevision, Reservation, RevisionSpan,
    Sequence, Version,
};
use quorate_model::api::hook::{CallId, HookAnswer, ProposedChange};
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::Steps;
use quorate_model::base::time::Timestamp;
use quorate_model::state::view::ApplicationState;
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::libyang::compile_for_test;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub(super) struct World {
    pub(super) schema: Arc<Schema>,
    pub(super) attach: Attach,
    /// Set for a linked participant: true if it has a pipeline.
    pub(super) linked: Option<bool>,
    pub(super) now: Timestamp,
    pub(super) machine: Delivery,
    pub(super) is_connected: bool,
    /// The requests that the driver has got, and not answered.
    open: VecDeque<OpenRequest>,
    /// The content of each revision.
    pub(super) history: Vec<(Value, Tree)>,
    /// The changes that are prepared and not decided, each on top of the one before.
    pub(super) undecided: VecDeque<(CallId, Value)>,
    /// The calls in which the driver has prepared a change that has not ended.
    pub(super) reserved: Vec<u64>,
    calls: u64,
    /// The number of repairs so far.
    pub(super) repairs: u64,
    /// The paths that the driver has reported as lost, and how many of them a full sync has covered.
    lost: Vec<String>,
    covered_losses: usize,
    /// The deletions that have come with a full sync, each with its revision.
    pub(super) tried: BTreeMap<String, usize>,
    /// Those that have come again without a new entry, although the driver has not asked for that.
    pub(super) tried_twice: Vec<String>,
    pub(super) driver: Driver,
}

enum OpenRequest {
    /// `hides_failure` is true for a start that has no way to fail.
    Commit {
        text: Value,
        hides_failure: bool,
    },
    Prepare(CallId),
}

pub(super) fn schema() -> Arc<Schema> {
    compile_for_test(&[("m", MODULE)])
}

impl World {
    /// `options` are further parameters of `attach`, or `linked`.
    pub(super) fn new(schema: &Arc<Schema>, mut options: Value, driver: Driver) -> Self {
        options["application"] = json!("driver");
        options["phases"] = json!(["prepare", "commit"]);
        if options["protocol"].is_null() {
            options["protocol"] = json!(2);
        }
        if options["subscriptions"].is_null() {
            options["subscriptions"] = json!([{ "path": "/m:c/bridge" }, { "path": "/m:c/port" }]);
        }

        let mut world = Self {
            attach: Attach::parse(schema, &options.to_string()).unwrap(),
            linked: options["linked"].as_bool(),
            schema: Arc::clone(schema),
            now: Timestamp(1),
            machine: Delivery::default(),
            is_connected: false,
            open: VecDeque::new(),
            history: vec![(json!({}), Tree::empty(Seed(1)))],
            undecided: VecDeque::new(),
            reserved: Vec::new(),
            calls: 0,
            repairs: 0,
            lost: Vec::new(),
            covered_losses: 0,
            tried: BTreeMap::new(),
            tried_twice: Vec::new(),
            driver,
        };
        world.connect();
        world
    }

    pub(super) fn handle(&mut self, event: Event) {
        self.machine.handle(self.now, event);
    }

    fn version(&self, at: usize) -> Version {
        Version { revision: Revision(at.try_into().unwrap()), tree: self.history[at].1.clone() }
    }

    pub(super) fn newest(&self) -> Version {
        self.version(self.history.len() - 1)
    }

    pub(super) fn running(&self) -> FullConfig {
        let Version { revision, tree } = self.newest();
        FullConfig { revision, tree, is_stale: false }
    }

    fn change_to(&self, content: &Value) -> ProposedChange {
        let (mut after, top) = (Tree::empty(Seed(1)), self.schema.top[0]);
        let parser = JsonParser::new(&self.schema, after.seed, ParsedContent::Configuration);
        let child = parser.value(top, &content.to_string()).unwrap();
        child.into_iter().for_each(|child| after.root.set(top, child));

        let (before, user, origin) = (self.newest().tree, String::new(), "".into());
        ProposedChange { before, after, user, session: None, origin, is_provisional: false }
    }

    /// Commits a change without a validation.
    pub(super) fn commit(&mut self, content: Value) {
        while self.abort() {}
        self.apply(content);
    }

    fn apply(&mut self, content: Value) {
        let change = self.change_to(&content);
        self.history.push((content, change.after.clone()));
        let revision = NewRevision::new(self.newest().revision, Arc::new(change), 1);
        self.handle(Event::Committed(revision));
    }

    /// Begins the validation of a change, if the hooks may be asked.
    pub(super) fn prepare(&mut self, content: Value) {
        if !self.is_connected || self.linked == Some(false) && !self.undecided.is_empty() {
            return;
        }

        self.calls += 1;
        let (call, change) = (CallId(self.calls), Box::new(self.change_to(&content)));
        self.undecided.push_back((call, content));
        self.handle(Event::Validation { phase: ChangePhase::Prepare, call, change });
    }

    /// Commits the oldest undecided change, if the driver has prepared it.
    pub(super) fn decide(&mut self) {
        if self.undecided.front().is_some_and(|(call, _)| self.reserved.contains(&call.0)) {
            let (call, content) = self.undecided.pop_front().unwrap();
            if self.linked != Some(false) {
                self.handle(Event::Decided(call));
            }
            self.apply(content);
        }
    }

    /// Aborts the newest undecided change. Returns false if there is none.
    pub(super) fn abort(&mut self) -> bool {
        let newest = self.undecided.pop_back();
        newest.map(|(call, _)| self.handle(Event::Aborted(call))).is_some()
    }

    fn options(&self) -> DeliveryOptions {
        let paths = Vec::from_iter(self.attach.subscriptions.iter().map(|it| it.text.clone()));
        match self.linked {
            Some(_) => DeliveryOptions::for_linked(&paths, self.attach.deadline_ms, true),
            None => DeliveryOptions::from_attach(&self.attach),
        }
    }

    pub(super) fn connect(&mut self) {
        self.connect_with(self.running());
    }

    pub(super) fn connect_with(&mut self, running: FullConfig) {
        if std::mem::replace(&mut self.is_connected, true) {
            return;
        }

        let instance = self.driver.process.to_string();
        self.attach.instance = self.driver.has_memory.then(|| instance.clone());
        let lost = self.open_losses();
        let report = json!({ "paths": lost, "number": self.lost.len() });
        self.attach.lost = (!lost.is_empty()).then(|| serde_json::from_value(report).unwrap());

        // The short backlog of an application also overflows.
        let (kind, bytes_max) = match self.linked {
            Some(has_pipeline) => (HookKind::Linked { has_pipeline }, u64::MAX),
            None => (HookKind::Application(Arc::new(self.attach.clone())), 3),
        };

        let sequence = Sequence::new(kind, Arc::clone(&self.schema), bytes_max);
        let (options, instance, running) = (self.options(), Some(instance), Some(running));
        self.handle(Event::Connected { sequence, options, instance, running });
    }

    /// The driver may have applied the oldest open request, whose answer is lost.
    pub(super) fn disconnect(&mut self, has_applied: bool) {
        if let Some(OpenRequest::Commit { text, .. }) = std::mem::take(&mut self.open).front()
            && has_applied
            && !self.driver.hangs
        {
            self.driver.apply(text, &self.attach);
        }

        self.is_connected = false;
        self.undecided.clear();
        self.reserved.clear();
        self.handle(Event::Disconnected);
    }

    /// Lets the hardware lose a slot, and the driver say so. Like a library, it repeats that in `attach`.
    pub(super) fn lose(&mut self, slot: &str) {
        let Some(path) = self.driver.lose(slot) else { return };
        self.lost.push(path.clone());

        let report = serde_json::from_value(json!({ "paths": [path], "number": self.lost.len() }));
        self.handle(Event::EntriesLost(
            Losses::from_report(&self.schema, &self.attach, &report.unwrap()).unwrap(),
        ));
    }

    /// Returns the lost paths whose repair the driver has not answered.
    pub(super) fn open_losses(&self) -> &[String] {
        &self.lost[self.covered_losses..]
    }

    pub(super) fn restart_agent(&mut self) {
        let device = self.machine.device();
        let stored = match self.linked {
            Some(_) => device.stored_failure(),
            None => Some(device.stored(self.now, Some(self.newest().revision))),
        };
        self.disconnect(true);

        let read = stored.map(|stored| serde_json::from_value(json!(stored)).unwrap());
        self.machine = read.map(Delivery::from_stored).unwrap_or_default();
        if self.linked.is_some() {
            self.driver.restart();
            return self.connect();
        }

        self.handle(Event::Expected(self.options()));
        self.handle(Event::FullConfig { content: self.running(), call: None, is_concerned: false });
    }

    /// Replaces the data by a backup of an earlier revision, which has no file about applications.
    pub(super) fn restore(&mut self, at: usize) {
        self.disconnect(true);
        self.history.push(self.history[at].clone());
        self.machine = Delivery::default();
        self.handle(Event::HistoryLost);
        self.connect();
    }

    fn load_history(
        &self,
        HistoryQuery { span: RevisionSpan { first, last }, newest, .. }: HistoryQuery,
    ) -> Event {
        let all = (0..self.history.len()).map(|at| self.version(at));
        let is_held = |it: &Version| (first..=last.unwrap_or(it.revision)).contains(&it.revision);
        let versions = all.filter(is_held).collect();
        Event::HistoryLoaded(LoadedVersions {
            versions,
            is_complete: true,
            newest: Some(newest),
            bytes: 0,
        })
    }

    /// Sends the next request, or takes the answer to an open one. Returns false if neither can happen.
    pub(super) fn step(&mut self) -> bool {
        let mut has_answered = false;
        // Only the paths of an answer belong to its step.
        while !has_answered || self.machine.is_settling() {
            match self.machine.next_action(self.now) {
                None => return false,
                Some(Action::Request(request)) => {
                    self.send(request);
                    return true;
                }
                Some(Action::AwaitAnswer) if self.driver.hangs => return false,
                Some(Action::AwaitAnswer) => {
                    let answer = self.answer();
                    self.handle(answer);
                    has_answered = true;
                }
                Some(Action::FindPaths(query)) => {
                    self.handle(Event::PathsFound(query.run(&self.schema, &self.attach)));
                }
                Some(Action::LoadHistory(query)) => self.handle(self.load_history(query)),
                Some(Action::Abort(Reservation { request_id, .. })) => {
                    let is_newest = self.reserved.last() == Some(&request_id);
                    assert!(is_newest || self.linked.is_none(), "an abort ends the newest change");
                    self.end_reservation(request_id);
                }
                Some(Action::Release(prepared)) => self.end_reservation(prepared.request_id),
                Some(Action::Retire) => unreachable!("this application is always active"),
                Some(Action::Reply(..) | Action::Announce | Action::Admit | Action::End) => {}
            }
        }
        true
    }

    fn end_reservation(&mut self, request_id: u64) {
        let at = self.reserved.iter().position(|it| *it == request_id);
        self.reserved.remove(at.expect("only a prepared change ends"));
    }

    fn send(&mut self, request: HookRequest) {
        let request = match request {
            HookRequest::Validation { call, .. } => OpenRequest::Prepare(call),
            HookRequest::Commit(new, reservation) => {
                match reservation {
                    Some(prepared) => self.end_reservation(prepared.request_id),
                    None if self.linked == Some(false) => self.reserved.clear(),
                    None => assert!(self.linked.is_none() || self.reserved.is_empty()),
                }
                let text = self.print([new.before(), &new.change.after], None);
                OpenRequest::Commit { text, hides_failure: false }
            }
            HookRequest::FullSync(full_sync) => {
                assert!(
                    !full_sync.is_repair || self.reserved.is_empty(),
                    "a repair ends no change"
                );
                self.repairs += u64::from(full_sync.is_repair);
                let before_after = [&Tree::empty(Seed(1)), &full_sync.content.tree];
                let mut text = self.print(before_after, Some(&full_sync.additions));
                text["params"]["lost"] = json!(full_sync.additions.lost.number);
                self.record_attempts(&text, full_sync.content.revision);

                let is_linked_start = self.linked.is_some() && !full_sync.is_repair;
                let hides_failure = is_linked_start && self.driver.starts_without_result;
                OpenRequest::Commit { text, hides_failure }
            }
        };
        self.open.push_back(request);
    }

    fn record_attempts(&mut self, request: &Value, revision: Revision) {
        let revision = usize::try_from(revision.0).unwrap();
        let changes = request["params"]["changes"].as_array().unwrap().iter();
        for entry in changes.filter_map(|it| it["entries"].as_array()).flatten() {
            let path = entry["path"].as_str().unwrap().to_owned();
            if entry["after"].is_null()
                && let Some(since) = self.tried.insert(path.clone(), revision)
                && self.attach.leftovers == Leftovers::Try
                && !self.history[since..].iter().any(|(it, _)| entries(it).contains_key(&path))
            {
                self.tried_twice.push(path);
            }
        }
    }

    fn print(&self, [before, after]: [&Tree; 2], full_sync: Option<&FullSyncExtras>) -> Value {
        let (schema, attach) = (&*self.schema, &self.attach);
        let (id, method, members) =
            (1, "commit", if full_sync.is_some() { "\"first\":true," } else { "" });
        let request =
            ChangeRequest { schema, attach, id, method, members, before, after, full_sync };
        let changes = request.write(&Steps::only(u64::MAX), &mut |_| panic!("a part")).unwrap();
        serde_json::from_slice(&last_line(id, method, members, &changes)).unwrap()
    }

    fn answer(&mut self) -> Event {
        let (text, hides_failure) = match self.open.pop_front().unwrap() {
            OpenRequest::Commit { text, hides_failure } => (text, hides_failure),
            OpenRequest::Prepare(CallId(request_id)) => {
                self.reserved.push(request_id);
                let reservation = Some(Reservation { request_id, printed: None });
                return Event::Verdict { answer: HookAnswer::Yes, reservation };
            }
        };

        let covered = text["params"]["lost"].as_u64().unwrap_or(0).try_into().unwrap();
        self.covered_losses = self.covered_losses.max(covered);

        let failures = self.driver.apply(&text, &self.attach).filter(|_| !hides_failure);
        Event::CommitAnswered(failures.map_or(CommitAnswer::Applied, |failures| {
            let is_named = self.driver.names_paths && !failures.paths.is_empty();
            let named = is_named.then(|| Box::new(failures));
            CommitAnswer::Failed { reason: "it has failed".to_owned(), named }
        }))
    }

    pub(super) fn run_for(&mut self, seconds: u64) {
        for _ in 0..=seconds {
            while self.step() {}
            self.now = self.now.plus_ms(1000);
        }

        while let Some(inquiry) = self.machine.next_background_query(self.now, false) {
            self.handle(match inquiry {
                BackgroundQuery::LoadHistory(query) => self.load_history(query),
                BackgroundQuery::Pending(mark, query) => {
                    Event::PendingFound(mark, query.run(&self.schema, &self.attach))
                }
                BackgroundQuery::Outline(_) => panic!("no switch of models is near"),
            });
        }
    }

    pub(super) fn status(&self) -> ApplicationState {
        let mut status = ApplicationState::default();
        self.machine.device().fill_status(self.now, &mut status);
        status
    }
}
