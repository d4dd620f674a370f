//! Runs the participants of this process, each on a thread of its own. So a slow participant delays
//! only its own answers.

use super::startup::start::Registered;
use crate::application::attach::{Attach, configuration_path};
use crate::application::changed_paths::ChangedPaths;
use crate::application::convergence::{CommitError, CommitOutcome, Freshness, Terms, Version};
use crate::application::message::printable;
use crate::device::record::ApplicationRecord;
use crate::device::registry::Registry;
use crate::limits::{LINKED_REPAIR_LOOK_MS, PARTICIPANT_CALLS_MAX, PARTICIPANT_STOP_TIMEOUT_S};
use crate::runtime::clock;
use crate::service::auth::hashing;
use quorate_cluster::agent::input::Input;
use quorate_model::api::change::{Author, Change, Configuration, new_change, new_configuration};
use quorate_model::api::hook::{CallId, Hook, HookAnswer, HookCall, ParticipantId, Proposed};
use quorate_model::api::participant::{Alarm, Participant, Refusal};
use quorate_model::base::ids::Revision;
use quorate_model::datastore::edit::Edit;
use quorate_model::document::read_fragment;
use quorate_model::management::passwords::PasswordLeafs;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Tree;
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::mpsc;

/// A participant that outlasts its thread, because a node can start again inside its process.
pub(crate) type SharedParticipant = Arc<Mutex<dyn Participant>>;

/// The threads of all participants of this process.
pub(crate) struct ParticipantThreads {
    applications: Registry,
    threads: BTreeMap<ParticipantId, Thread>,
}

/// The thread of one participant.
struct Thread {
    calls: Arc<Calls>,
    handle: JoinHandle<()>,
    /// Closed when the thread ends. Nothing is ever sent on it.
    end: Receiver<Infallible>,
}

/// The calls that wait for a participant.
///
/// If there are more than `PARTICIPANT_CALLS_MAX` of them, they are replaced by a single call with
/// the newest configuration.
#[derive(Default)]
struct Calls {
    queue: Mutex<CallQueue>,
    changed: Condvar,
    has_pipeline: bool,
}

#[derive(Default)]
struct CallQueue {
    calls: VecDeque<Hook>,
    is_closed: bool,
    /// True if the thread sleeps. Waking it is a system call, even if it does not.
    is_awaited: bool,
}

/// The part that runs on the thread of a participant.
struct Worker {
    name: String,
    participant: SharedParticipant,
    schema: Arc<Schema>,
    passwords: PasswordLeafs,
    answers: mpsc::Sender<Input>,
    record: Arc<ApplicationRecord>,
    /// The calls of `prepare` in its pipeline that have not ended, oldest first.
    prepared: VecDeque<CallId>,
    /// True if the next commit ends such a call.
    is_decided: bool,
    /// True if a participant without a pipeline has prepared a change.
    has_prepared: bool,
    /// Its paths as subscriptions, which give the items of a change that has failed.
    subscriptions: Option<Attach>,
    /// The last configuration that it has got, while it needs a repair.
    failed: Option<Version>,
    /// Dropped when the thread ends, which closes `Thread::end`.
    _end: Sender<Infallible>,
}

impl ParticipantThreads {
    /// Starts a thread for each participant, and lists it among the applications.
    pub(crate) fn start(
        participants: Vec<Registered>,
        schema: &Arc<Schema>,
        applications: &Registry,
    ) -> std::io::Result<Self> {
        let mut threads = BTreeMap::new();
        for (registered, number) in participants.into_iter().zip(0..) {
            let Registered { registration, participant, has_pipeline, can_repair } = registered;
            let (id, name) = (ParticipantId(number), registration.name);
            let calls = Arc::new(Calls { has_pipeline, ..Calls::default() });
            let queue = Arc::clone(&calls);
            let (sender, end) = channel();
            let thread = std::thread::Builder::new().name(format!("participant-{}", id.0));
            let (schema, answers) = (Arc::clone(schema), applications.inputs.clone());
            let deadline = registration.is_awaited.then_some(registration.deadline);
            let followed = followed_nodes(&schema, &registration.paths);
            let record = applications.link(id, &name, deadline, followed);
            let deadline_ms = registration.deadline.as_millis().try_into().unwrap_or(u64::MAX);
            let terms = Terms::of_linked(&registration.paths, deadline_ms, can_repair);
            record.with(|convergence, _| convergence.connected(terms, None));
            let (prepared, is_decided) = (VecDeque::new(), false);
            let mut worker = Worker {
                subscriptions: subscriptions_of(&schema, &registration.paths),
                has_prepared: false,
                failed: None,
                passwords: PasswordLeafs::of(&schema),
                name,
                participant,
                schema,
                answers,
                record,
                prepared,
                is_decided,
                _end: sender,
            };
            let handle = thread.spawn(move || worker.run(&queue))?;
            threads.insert(id, Thread { calls, handle, end });
        }
        Ok(Self { applications: applications.clone(), threads })
    }

    /// Returns whether the revisions of running go to any code of the device.
    pub(crate) fn drive_device(&self) -> bool {
        self.applications.has_any()
    }

    /// Queues a call for a participant or for applications.
    pub(crate) fn call(&self, call: HookCall) {
        if let Some(call) = self.applications.deliver(call)
            && let Some(thread) = self.threads.get(&call.participant)
        {
            thread.calls.push(call.call);
        }
    }

    /// Waits until every participant has processed its pending calls, and stops the threads. After
    /// a time limit, it leaves the threads behind that still run.
    pub(crate) fn stop(&mut self) {
        let deadline = clock::now().plus_ms(PARTICIPANT_STOP_TIMEOUT_S * 1000);
        // Close all queues first, so that all participants share the time limit.
        self.threads.values().for_each(|thread| thread.calls.close());
        for (id, Thread { handle, end, .. }) in std::mem::take(&mut self.threads) {
            let timeout = Duration::from_millis(deadline.ms_since(clock::now()));
            if end.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout) {
                tracing::error!(
                    participant = id.0,
                    "a participant did not stop in time, stopping without it"
                );
            } else if handle.join().is_err() {
                tracing::error!(participant = id.0, "the participant's thread has panicked");
            }
        }
    }
}

impl Calls {
    /// Locks the queue. No code that holds the lock can panic, so a poisoned lock is still valid.
    fn lock(&self) -> MutexGuard<'_, CallQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, call: Hook) {
        let mut queue = self.lock();
        let is_full = queue.calls.len() >= PARTICIPANT_CALLS_MAX;
        let needs_answer =
            matches!(call, Hook::Rewrite { .. } | Hook::Validate { .. } | Hook::Prepare { .. });
        let repeats =
            matches!((&call, queue.calls.back()), (Hook::Abort { .. }, Some(Hook::Abort { .. })));
        if let Hook::Commit { revision, change, .. } = &call
            && is_full
        {
            queue.catch_up(*revision, change.after.clone());
        } else if self.has_pipeline {
            // Its questions cannot pile up, because each abort removes one that waits.
            if !matches!(call, Hook::Abort { of } if queue.withdraw(of)) {
                queue.calls.push_back(call);
            }
        } else if !(repeats || needs_answer && is_full) {
            // If the queue is full, an answer would come too late anyway.
            queue.calls.push_back(call);
        }
        if std::mem::take(&mut queue.is_awaited) {
            drop(queue);
            self.changed.notify_one();
        }
    }

    /// Waits for the next call, but not for longer than `within`.
    fn next(&self, within: Option<Duration>) -> Result<Hook, RecvTimeoutError> {
        let is_idle = |queue: &mut CallQueue| {
            queue.is_awaited = queue.calls.is_empty() && !queue.is_closed;
            queue.is_awaited
        };
        let mut queue = match within {
            Some(within) => {
                let waited = self.changed.wait_timeout_while(self.lock(), within, is_idle);
                waited.unwrap_or_else(PoisonError::into_inner).0
            }
            None => self
                .changed
                .wait_while(self.lock(), is_idle)
                .unwrap_or_else(PoisonError::into_inner),
        };

        let lack = if queue.is_closed {
            RecvTimeoutError::Disconnected
        } else {
            RecvTimeoutError::Timeout
        };
        queue.calls.pop_front().ok_or(lack)
    }

    fn close(&self) {
        self.lock().is_closed = true;
        self.changed.notify_one();
    }
}

impl CallQueue {
    /// Removes a question. Returns false if it does not wait.
    fn withdraw(&mut self, of: CallId) -> bool {
        let is_it = |it: &Hook| matches!(it, Hook::Validate { id, .. } | Hook::Prepare { id, .. } if *id == of);
        self.calls.iter().rposition(is_it).and_then(|at| self.calls.remove(at)).is_some()
    }

    /// Replaces all pending calls by a single call with the whole configuration.
    fn catch_up(&mut self, revision: Revision, tree: Tree) {
        // The agent may be waiting for the answer to the newest call of `start`.
        let id_of = |call: &Hook| if let Hook::Start { id, .. } = call { Some(*id) } else { None };
        let start = self.calls.iter().rev().find_map(id_of);
        self.calls.clear();
        let id = start.unwrap_or(CallId(0));
        self.calls.push_back(Hook::Start { id, revision, tree, stale: false });
    }
}

impl Worker {
    fn run(&mut self, calls: &Calls) {
        loop {
            let look = self.failed.as_ref().map(|_| Duration::from_millis(LINKED_REPAIR_LOOK_MS));
            match calls.next(look) {
                Ok(call) => self.carry_out(call, calls.has_pipeline),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            self.repair_if_due();
        }
    }

    fn carry_out(&mut self, call: Hook, has_pipeline: bool) {
        match call {
            Hook::Start { id, revision, tree, .. } => {
                self.is_decided = false;
                self.has_prepared = false;
                self.abort_pipeline();
                let version = Version { revision, tree };
                let configuration = self.begin_whole(&version);
                let done = self.guarded("start", |participant| participant.start(&configuration));
                self.finished(version, done.map(Ok));
                self.answer(id, HookAnswer::Yes);
            }
            Hook::Rewrite { id, change } => {
                let change = self.change(change, Revision(0));
                let answer = self.guarded("rewrite", |participant| participant.rewrite(&change));
                let answer = self.amendment(answer);
                self.answer(id, answer);
            }
            Hook::Validate { id, change } => {
                let change = self.change(change, Revision(0));
                let verdict = self.guarded("validate", |participant| participant.validate(&change));
                self.answer(id, yes_or_no(verdict));
            }
            Hook::Prepare { id, change } => {
                self.prepared.extend(has_pipeline.then_some(id));
                self.has_prepared = !has_pipeline;
                let change = self.change(change, Revision(0));
                let verdict = self.guarded("prepare", |participant| participant.prepare(&change));
                self.answer(id, yes_or_no(verdict));
            }
            Hook::Decided { of } => {
                self.is_decided =
                    self.prepared.front() == Some(&of) && self.prepared.pop_front().is_some();
            }
            Hook::Commit { revision, change, .. } => self.commit(revision, change),
            Hook::Abort { of } => {
                if !has_pipeline || self.prepared.back() == Some(&of) {
                    self.abort();
                }
            }
            // Only applications get these.
            Hook::Voting | Hook::Late { .. } | Hook::Refused => {}
        }
    }

    fn commit(&mut self, revision: Revision, change: Proposed) {
        self.has_prepared = false;
        if !std::mem::take(&mut self.is_decided) {
            self.abort_pipeline();
        }

        let version = Version { revision, tree: change.after.clone() };
        self.record.with(|it, now| it.begin_change(now, change.before.clone(), version.clone()));
        let change = self.change(change, revision);
        let done = self.guarded("commit", |participant| participant.commit(&change));
        if let Some(Err(Alarm(error))) = &done {
            tracing::error!(
                participant = self.name,
                revision = revision.0,
                %error,
                "the participant could not apply a committed change, which stays in the \
                 configuration"
            );
        }
        self.finished(version, done);
    }

    fn repair_if_due(&mut self) {
        let is_free = !self.has_prepared && !self.is_decided && self.prepared.is_empty();
        let is_due = |_: &mut Version| {
            is_free && self.record.with(|it, now| it.repair_due().is_some_and(|due| due <= now))
        };
        let Some(version) = self.failed.take_if(is_due) else { return };

        let configuration = self.begin_whole(&version);
        let done = self.guarded("repair", |participant| participant.repair(&configuration));
        self.finished(version, done);
    }

    fn begin_whole(&self, version: &Version) -> Configuration {
        let (schema, freshness) = (&self.schema, Freshness::Current);
        self.record.with(|it, now| it.begin_whole(now, schema, version.clone(), freshness));
        self.configuration(version.tree.clone(), version.revision)
    }

    fn abort(&mut self) {
        self.prepared.pop_back();
        self.has_prepared = false;
        self.guarded("abort", |participant| participant.abort());
    }

    /// Aborts all that is prepared. There is only something if `catch_up` has removed calls.
    fn abort_pipeline(&mut self) {
        while !self.prepared.is_empty() {
            self.abort();
        }
    }

    /// Notes the outcome of a revision. `None` stands for a panic.
    fn finished(&mut self, version: Version, done: Option<Result<(), Alarm>>) {
        let reason = match done {
            Some(Ok(())) => None,
            Some(Err(Alarm(error))) => Some(printable(&error)),
            None => Some(PANICKED.to_owned()),
        };
        let error = reason.as_deref().map(|reason| CommitError { reason, named: None });
        let outcome = error.map_or(CommitOutcome::Applied, CommitOutcome::Failed);

        let query = self.record.with(|it, _| it.paths_needed(outcome));
        let paths = match query.zip(self.subscriptions.as_ref()) {
            Some((query, subscriptions)) => query.run(&self.schema, subscriptions),
            None => ChangedPaths::default(),
        };
        self.record.finished(&self.schema, version.revision, outcome, paths);
        self.failed = self.record.with(|it, _| it.can_be_repaired()).then_some(version);
    }

    /// Calls the participant. Returns `None` if the participant panics.
    fn guarded<T>(
        &mut self,
        hook: &str,
        call: impl FnOnce(&mut dyn Participant) -> T,
    ) -> Option<T> {
        let participant = &mut *self.participant.lock().unwrap_or_else(PoisonError::into_inner);
        let result = catch_unwind(AssertUnwindSafe(|| call(participant)));
        if result.is_err() {
            tracing::error!(
                participant = self.name,
                hook,
                "the participant has panicked: this is a fault of the application"
            );
        }
        result.ok()
    }

    fn amendment(&self, answer: Option<Result<Option<String>, Refusal>>) -> HookAnswer {
        match answer {
            Some(Ok(None)) => HookAnswer::Yes,
            Some(Ok(Some(xml))) => match self.edit_of(&xml) {
                Ok(edit) => HookAnswer::Amend(edit),
                Err(error) => HookAnswer::No(format!("its additional edit is not valid: {error}")),
            },
            Some(Err(refusal)) => HookAnswer::No(refusal.0),
            None => HookAnswer::No(PANICKED.to_owned()),
        }
    }

    /// Parses an amendment, and hashes its passwords.
    fn edit_of(&self, xml: &str) -> Result<Edit, String> {
        let mut edit = read_fragment(xml, &self.schema).map_err(|error| error.to_string())?;
        self.passwords.hash_edit(&mut edit, &hashing::new_hash_text)?;
        Ok(edit)
    }

    fn answer(&self, id: CallId, answer: HookAnswer) {
        if let HookAnswer::No(reason) = &answer {
            self.record.note_refusal(reason);
        }
        // If the agent's thread has stopped, the process is stopping, too.
        drop(self.answers.blocking_send(Input::Participant(id, answer)));
    }

    fn configuration(&self, tree: Tree, revision: Revision) -> Configuration {
        new_configuration(&self.schema, tree, revision)
    }

    fn change(&self, change: Proposed, revision: Revision) -> Change {
        let before = Revision(revision.0.saturating_sub(1));
        let Proposed { user, session, is_provisional, .. } = change;
        new_change(
            self.configuration(change.before, before),
            self.configuration(change.after, revision),
            Author { user, session, is_provisional },
        )
    }
}

const PANICKED: &str = "it has panicked, see the log of the agent";

fn yes_or_no(verdict: Option<Result<(), Refusal>>) -> HookAnswer {
    match verdict {
        Some(Ok(())) => HookAnswer::Yes,
        Some(Err(refusal)) => HookAnswer::No(refusal.0),
        None => HookAnswer::No(PANICKED.to_owned()),
    }
}

/// Returns the nodes at the paths of a participant. Without paths, it follows the root.
fn followed_nodes(schema: &Schema, paths: &[String]) -> Vec<Option<NodeId>> {
    if paths.is_empty() {
        return vec![None];
    }
    let paths = paths.iter().filter_map(|path| configuration_path(schema, path).ok());
    paths.map(|nodes| nodes.last().copied()).collect()
}

/// Returns the paths of a participant as subscriptions to items.
fn subscriptions_of(schema: &Schema, paths: &[String]) -> Option<Attach> {
    let paths = paths.iter().map(String::as_str).chain(paths.is_empty().then_some("/"));
    let subscriptions = Vec::from_iter(paths.map(|path| json!({ "path": path, "form": "items" })));
    let parameters =
        json!({ "protocol": 1, "application": "linked", "subscriptions": subscriptions });
    Attach::parse(schema, &parameters.to_string()).ok()
}

#[cfg(test)]
mod tests {
    use super::{Input, ParticipantThreads, Registry};
    use crate::limits::PARTICIPANT_CALLS_MAX;
    use quorate_model::api::change::{Change, Configuration};
    use quorate_model::api::hook::{CallId, Hook, HookAnswer, HookCall, ParticipantId, Proposed};
    use quorate_model::api::participant::{Alarm, Participant};
    use quorate_model::base::ids::Revision;
    use quorate_model::yang::tree::{Seed, Tree};
    use std::sync::mpsc::{Receiver, Sender, channel};
    use tokio::sync::mpsc;

    /// A participant that blocks in `start` until the test lets it continue. It reports the
    /// revisions that it receives.
    struct Slow {
        go: Receiver<()>,
        calls: Sender<(&'static str, u64)>,
    }

    impl Participant for Slow {
        fn start(&mut self, configuration: &Configuration) {
            self.calls.send(("start", configuration.revision())).unwrap();
            self.go.recv().unwrap();
        }

        fn commit(&mut self, change: &Change) -> Result<(), Alarm> {
            self.calls.send(("commit", change.after().revision())).unwrap();
            Ok(())
        }
    }

    /// Sends the calls `starts` while the participant still processes its first start, and then
    /// more changes than its queue can hold. Compares the calls that it answers with `answers`.
    #[track_caller]
    fn check(starts: &[u64], answers: &[u64]) {
        let schema = quorate_model::yang::libyang::compile_for_test(&[(
            "m",
            "module m { namespace m; prefix m; }",
        )]);
        let ((go, continued), (sender, calls)) = (channel(), channel());
        let (answer_sender, mut answered) = mpsc::channel(8);
        let slow =
            std::sync::Arc::new(std::sync::Mutex::new(Slow { go: continued, calls: sender }));
        let id = ParticipantId(0);
        let registration = quorate_model::api::participant::Registration::new("slow");
        let mut participants = ParticipantThreads::start(
            vec![super::Registered {
                registration,
                participant: slow,
                has_pipeline: false,
                can_repair: false,
            }],
            &schema,
            &Registry::new(answer_sender, []),
        )
        .unwrap();
        let tree = Tree::empty(Seed(1));
        let start = |call| Hook::Start {
            id: CallId(call),
            revision: Revision(0),
            tree: tree.clone(),
            stale: false,
        };
        participants.call(HookCall { participant: id, call: start(1) });
        assert_eq!(calls.recv().unwrap(), ("start", 0));
        for call in starts {
            participants.call(HookCall { participant: id, call: start(*call) });
        }
        let last = u64::try_from(PARTICIPANT_CALLS_MAX).unwrap() + 3;
        for revision in 1..=last {
            let change = Proposed {
                is_provisional: false,
                before: tree.clone(),
                after: tree.clone(),
                user: String::new(),
                session: None,
                origin: "".into(),
            };
            let call = Hook::Commit { revision: Revision(revision), change, bytes: 0 };
            participants.call(HookCall { participant: id, call });
        }
        go.send(()).unwrap();
        go.send(()).unwrap();
        participants.stop();
        let calls: Vec<(&str, u64)> = calls.try_iter().collect();
        let missed = last - 2 - u64::try_from(starts.len()).unwrap();
        let rest = (missed + 1..=last).map(|revision| ("commit", revision));
        assert_eq!(calls, [("start", missed)].into_iter().chain(rest).collect::<Vec<_>>());
        let answered: Vec<u64> = std::iter::from_fn(|| answered.try_recv().ok())
            .map(|input| {
                let Input::Participant(call, HookAnswer::Yes) = input else { panic!("{input:?}") };
                call.0
            })
            .collect();
        assert_eq!(answered, answers);
    }

    #[test]
    fn a_participant_that_lags_too_far_gets_the_whole_configuration() {
        check(&[], &[1, 0]);
    }

    /// The agent may call `start` again before the participant has answered the previous call. It
    /// then waits only for the answer to the newest call.
    #[test]
    fn a_participant_that_lags_too_far_still_answers_the_newest_start() {
        check(&[2, 3], &[1, 3]);
    }
}
