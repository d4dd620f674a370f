//! Runs the participants of this process, each on a thread of its own. So a slow participant delays
//! only its own answers.

use super::record::ApplicationRecord;
use super::registry::Registry;
use crate::app_protocol::attach::{Attach, ChangePhase, configuration_path};
use crate::app_protocol::delivery::{
    Action, CommitAnswer, DeliveryOptions, Event, FullConfig, FullSyncRequest, HookKind,
    HookRequest, NewRevision, Reservation, Sequence,
};
use crate::app_protocol::message::printable;
use crate::app_protocol::reason_masking::GivenData;
use crate::limits::PARTICIPANT_STOP_TIMEOUT_S;
use crate::runtime::clock;
use quorate_cluster::agent::input::Input;
use quorate_model::api::change::{
    Author, Change, Configuration, marked_stale, new_change, new_configuration,
};
use quorate_model::api::hook::{CallId, HookAnswer, HookCall, ParticipantId, ProposedChange};
use quorate_model::api::participant::{Alarm, Participant, Refusal, Registration};
use quorate_model::base::ids::Revision;
use quorate_model::datastore::edit::Edit;
use quorate_model::document::read_fragment;
use quorate_model::request::passwords::PasswordLeafs;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Tree;
use serde_json::json;
use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::mpsc;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::daemon::participants";

/// A participant with its registration.
#[derive(Clone)]
pub(crate) struct Registered {
    pub(crate) registration: Registration,
    /// It outlasts its thread, because a node can start again inside its process.
    pub(crate) participant: Arc<Mutex<dyn Participant>>,
    pub(crate) has_pipeline: bool,
    pub(crate) can_repair: bool,
}

/// Returns the hash of a password in an amendment.
pub(crate) type PasswordHash = fn(&str) -> Result<String, String>;

/// The threads of all participants of this process.
pub(crate) struct ParticipantThreads {
    applications: Registry,
    threads: Vec<Thread>,
}

/// The thread of one participant.
struct Thread {
    id: ParticipantId,
    record: Arc<ApplicationRecord>,
    handle: JoinHandle<()>,
    /// Closed when the thread ends. Nothing is ever sent on it.
    end: Receiver<Infallible>,
}

/// The part that runs on the thread of a participant.
struct Worker {
    participant: Arc<Mutex<dyn Participant>>,
    schema: Arc<Schema>,
    passwords: PasswordLeafs,
    hash: PasswordHash,
    answers: mpsc::Sender<Input>,
    record: Arc<ApplicationRecord>,
    /// Its paths as subscriptions, which give the items of a change that has failed.
    subscriptions: Option<Attach>,
    /// Dropped when the thread ends, which closes `Thread::end`.
    _end: Sender<Infallible>,
}

impl ParticipantThreads {
    /// Starts a thread for each participant, and lists it among the applications.
    pub(crate) fn start(
        participants: Vec<Registered>,
        schema: &Arc<Schema>,
        applications: &Registry,
        hash: PasswordHash,
    ) -> std::io::Result<Self> {
        let mut threads = Vec::new();
        for (registered, number) in participants.into_iter().zip(0..) {
            let id = ParticipantId(number);
            let record = registered.link(id, schema, applications);

            let (sender, end) = channel();
            let worker = Worker {
                subscriptions: subscriptions_of(schema, &registered.registration.paths),
                participant: registered.participant,
                schema: Arc::clone(schema),
                passwords: PasswordLeafs::new(schema),
                hash,
                answers: applications.inputs.clone(),
                record: Arc::clone(&record),
                _end: sender,
            };
            let thread = std::thread::Builder::new().name(format!("participant-{number}"));
            threads.push(Thread { id, record, handle: thread.spawn(move || worker.run())?, end });
        }
        Ok(Self { applications: applications.clone(), threads })
    }

    /// Returns whether the revisions of running go to any code of the device.
    pub(crate) fn drive_device(&self) -> bool {
        self.applications.has_any()
    }

    pub(crate) fn applications(&self) -> &Registry {
        &self.applications
    }

    /// Queues a call for a participant or for applications.
    pub(crate) fn call(&self, call: HookCall) {
        self.applications.deliver(call);
    }

    /// Waits until every participant has processed its pending calls, and stops the threads. After
    /// a time limit, it leaves the threads behind that still run.
    pub(crate) fn stop(&mut self) {
        let deadline = clock::now().plus_ms(PARTICIPANT_STOP_TIMEOUT_S * 1000);
        // Close all queues first, so that all participants share the time limit.
        for thread in &self.threads {
            thread.record.handle(Event::Closed);
        }

        for Thread { id, handle, end, .. } in std::mem::take(&mut self.threads) {
            let timeout = Duration::from_millis(deadline.ms_since(clock::now()));
            if end.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout) {
                tracing::error!(
                    target: LOG_TARGET,
                    participant = id.0,
                    "a participant did not stop in time, stopping without it"
                );
            } else if handle.join().is_err() {
                tracing::error!(
                    target: LOG_TARGET,
                    participant = id.0,
                    "the participant's thread has panicked"
                );
            }
        }
    }
}

impl Registered {
    /// Lists the participant, and returns its record.
    fn link(
        &self,
        id: ParticipantId,
        schema: &Arc<Schema>,
        applications: &Registry,
    ) -> Arc<ApplicationRecord> {
        let Registration { name, paths, deadline, is_awaited, .. } = &self.registration;
        let wait = is_awaited.then_some(*deadline);
        let record = applications.link(id, name, wait, followed_nodes(schema, paths));

        let kind = HookKind::Linked { has_pipeline: self.has_pipeline };
        let sequence = Sequence::new(kind, Arc::clone(schema), u64::MAX);
        let deadline_ms = deadline.as_millis().try_into().unwrap_or(u64::MAX);
        let options = DeliveryOptions::for_linked(paths, deadline_ms, self.can_repair);
        record.handle(Event::Connected { sequence, options, instance: None, running: None });
        record
    }
}

impl Worker {
    fn run(&self) {
        loop {
            let event = match self.record.next_action_blocking() {
                Action::Request(HookRequest::FullSync(full_sync)) => {
                    self.apply_full_sync(full_sync)
                }
                Action::Request(HookRequest::Commit(revision, _)) => self.commit(&revision),
                Action::Request(HookRequest::Validation { phase, change, .. }) => {
                    self.validate(phase, &change)
                }
                Action::FindPaths(query) => {
                    let paths = self.subscriptions.as_ref().map(|it| query.run(&self.schema, it));
                    Event::PathsFound(paths.unwrap_or_default())
                }
                Action::Abort(_) => {
                    self.guarded("abort", |participant| participant.abort());
                    continue;
                }
                Action::Reply(call, answer) => {
                    self.answer(call, answer);
                    continue;
                }
                Action::End => return,
                Action::AwaitAnswer
                | Action::LoadHistory(_)
                | Action::Release(_)
                | Action::Announce
                | Action::Retire
                | Action::Admit => unreachable!("only applications need these actions"),
            };
            self.record.handle(event);
        }
    }

    fn apply_full_sync(
        &self,
        FullSyncRequest { content, is_repair, .. }: FullSyncRequest,
    ) -> Event {
        let FullConfig { revision, tree, is_stale } = content;
        let configuration = self.configuration(tree.clone(), revision);
        let configuration = if is_stale { marked_stale(configuration) } else { configuration };

        if is_repair {
            let done = self.guarded("repair", |participant| participant.repair(&configuration));
            return self.outcome(revision, self.masked(done, &[&tree]));
        }
        let done = self.guarded("start", |participant| participant.try_start(&configuration));
        let done = self.masked(done, &[&tree]);
        self.log_failure(revision, done.as_ref());
        self.outcome(revision, done)
    }

    fn commit(&self, NewRevision { revision, change, .. }: &NewRevision) -> Event {
        let before_after = [&change.before, &change.after];
        let change = self.change(change, *revision);
        let done = self.guarded("commit", |participant| participant.commit(&change));
        let done = self.masked(done, &before_after);
        self.log_failure(*revision, done.as_ref());
        self.outcome(*revision, done)
    }

    /// Even a refused `prepare` ends with `commit` or `abort`, so each validation has a reservation.
    fn validate(&self, phase: ChangePhase, change: &ProposedChange) -> Event {
        let before_after = [&change.before, &change.after];
        let change = self.change(change, Revision(0));
        let answer = match phase {
            ChangePhase::Amend => self.amendment(self.guarded("rewrite", |it| it.rewrite(&change))),
            ChangePhase::Validate => yes_or_no(self.guarded("validate", |it| it.validate(&change))),
            ChangePhase::Prepare | ChangePhase::Commit => {
                yes_or_no(self.guarded("prepare", |it| it.prepare(&change)))
            }
        };

        if let HookAnswer::No(reason) = &answer {
            self.record
                .set_last_error(&format!("refused a change: {}", self.mask(reason, &before_after)));
        }
        Event::Verdict { answer, reservation: Some(Reservation::default()) }
    }

    /// Removes the secrets in the `given` data from the reason of a failure.
    fn masked(
        &self,
        done: Option<Result<(), Alarm>>,
        given: &[&Tree],
    ) -> Option<Result<(), Alarm>> {
        done.map(|result| result.map_err(|Alarm(reason)| Alarm(self.mask(&reason, given))))
    }

    fn mask(&self, reason: &str, given: &[&Tree]) -> String {
        let trees = given.iter().copied().cloned().collect();
        self.record.masked_here(&self.schema, &GivenData { trees, deletions: Vec::new() }, reason)
    }

    fn log_failure(&self, revision: Revision, done: Option<&Result<(), Alarm>>) {
        if let Some(Err(Alarm(error))) = done {
            tracing::error!(
                target: LOG_TARGET,
                participant = self.record.name,
                revision = revision.0,
                %error,
                "the participant could not apply a committed change, which stays in the \
                 configuration"
            );
        }
    }

    /// Returns the event for the result of a hook. `None` stands for a panic.
    fn outcome(&self, revision: Revision, done: Option<Result<(), Alarm>>) -> Event {
        let reason = match done {
            Some(Ok(())) => return Event::CommitAnswered(CommitAnswer::Applied),
            Some(Err(Alarm(error))) => printable(&error),
            None => PANICKED.to_owned(),
        };
        self.record.record_failure(revision, &reason);
        Event::CommitAnswered(CommitAnswer::Failed { reason, named: None })
    }

    /// Calls the participant. Returns `None` if the participant panics.
    fn guarded<T>(&self, hook: &str, call: impl FnOnce(&mut dyn Participant) -> T) -> Option<T> {
        let participant = &mut *self.participant.lock().unwrap_or_else(PoisonError::into_inner);
        let result = catch_unwind(AssertUnwindSafe(|| call(participant)));
        if result.is_err() {
            tracing::error!(
                target: LOG_TARGET,
                participant = self.record.name,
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
        self.passwords.hash_edit(&mut edit, &self.hash)?;
        Ok(edit)
    }

    fn answer(&self, id: CallId, answer: HookAnswer) {
        if let HookAnswer::No(_) = &answer {
            self.record.update(|status| status.refusals += 1);
        }
        // If the agent's thread has stopped, the process is stopping, too.
        drop(self.answers.blocking_send(Input::HookAnswer(id, answer)));
    }

    fn configuration(&self, tree: Tree, revision: Revision) -> Configuration {
        new_configuration(&self.schema, tree, revision)
    }

    fn change(&self, change: &ProposedChange, revision: Revision) -> Change {
        let before = Revision(revision.0.saturating_sub(1));
        let ProposedChange { user, session, is_provisional, .. } = change;
        new_change(
            self.configuration(change.before.clone(), before),
            self.configuration(change.after.clone(), revision),
            Author { user: user.clone(), session: *session, is_provisional: *is_provisional },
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
        json!({ "protocol": 3, "application": "linked", "subscriptions": subscriptions });
    Attach::parse(schema, &parameters.to_string()).ok()
}

#[cfg(test)]
mod tests {
    use super::{Input, ParticipantThreads, Registry};
    use crate::limits::PARTICIPANT_CALLS_MAX;
    use quorate_model::api::change::{Change, Configuration};
    use quorate_model::api::hook::{
        CallId, Hook, HookAnswer, HookCall, ParticipantId, ProposedChange,
    };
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
            |_| Err(String::new()),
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
            let change = ProposedChange {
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
                let Input::HookAnswer(call, HookAnswer::Yes) = input else { panic!("{input:?}") };
                call.0
            })
            .collect();
        assert_eq!(answered, answers);
    }

    #[test]
    fn a_participant_that_lags_too_far_gets_a_full_sync() {
        check(&[], &[1]);
    }

    /// The agent may call `start` again before the participant has answered the previous call. It
    /// then waits only for the answer to the newest call.
    #[test]
    fn a_participant_that_lags_too_far_still_answers_the_newest_start() {
        check(&[2, 3], &[1, 3]);
    }
}
