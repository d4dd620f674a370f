//! Sends an application the changes of running and the questions about them, in their order.

use crate::application::attach::ChangePhase;
use crate::application::backlog::{ChangeTask, NewRevision, WholeContent};
use crate::application::changed_paths::ChangedPaths;
use crate::application::changes::{ChangeRequest, MissedDeletions, PieceSink, last_line};
use crate::application::convergence::{CommitError, CommitOutcome, Freshness, Version};
use crate::application::edits::amendment;
use crate::application::message::{self, ApplicationError, ResponsePiece};
use crate::device::link::{ApplicationLink, Asking, Disconnected, OpenQuestion};
use crate::device::order::CommitOrder;
use crate::device::output::{Printed, Printing};
use crate::device::registry::Enrolment;
use crate::limits::{APPLICATION_PIPELINE_MAX, APPLICATION_PIPELINE_MS, COMMIT_SLOW_MS};
use crate::runtime::clock;
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::input::Input;
use quorate_model::api::hook::{
    Attached, CallId, HookAnswer, Proposed, VoterEvent, registered_paths,
};
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::Steps;
use quorate_model::management::error::ErrorTag;
use quorate_model::management::view::ApplicationPresence;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use serde_json::json;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::applications::follower";

/// Carries out the tasks of one connected application.
pub(crate) struct Follower<'a> {
    enrolment: &'a Enrolment,
    link: &'a ApplicationLink,
    schema: &'a Arc<Schema>,
    sessions: &'a SessionService,
    session: &'a ClientSession,
    /// The changes that the application has prepared.
    prepared: BTreeMap<CallId, PreparedChange>,
    /// True if the application has processed the whole configuration once.
    has_started: bool,
    order: CommitOrder,
}

/// Tells the agent while a commit holds up the votes of an application, so that this time does not
/// count against their deadlines.
struct VoteClock<'a> {
    enrolment: &'a Enrolment,
    sessions: &'a SessionService,
    is_paused: AtomicBool,
}

/// The next thing to do.
enum Work {
    Task(ChangeTask),
    Repair(WholeContent),
}

/// A change that the application has prepared.
struct PreparedChange {
    /// The id of the request.
    id: u64,
    printed: Option<PrintedChange>,
}

/// The text of a change that needs no parts. Its `commit` usually has the same one as its `prepare`.
struct PrintedChange {
    sides: [Tree; 2],
    changes: Vec<u8>,
}

/// A request with a change, whose answer is not handled yet.
struct SentChange {
    subject: ChangeSubject,
    /// `None` if the application need not be asked.
    asking: Option<Asking>,
    printed: Option<PrintedChange>,
}

/// The purpose of a request with a change.
#[derive(Clone, Copy)]
enum ChangeSubject {
    Revision(Revision),
    Repair(Revision),
    Vote(ChangePhase, CallId),
}

/// The answer of an application to a request with a change.
enum ChangeAnswer {
    /// The change touches no subscription, so the request was not sent.
    NotAsked,
    /// The application has accepted the request with this id, with this result.
    Accepted(u64, String),
    Failed(ApplicationError),
}

/// Whether a change that touches no subscription is sent.
enum IfEmpty {
    /// It is the whole content, and these deletions come with it.
    SendAsFirst(MissedDeletions),
    Send,
    Skip,
}

impl VoteClock<'_> {
    /// Runs a step of a commit.
    async fn during<T>(
        &self,
        step: impl Future<Output = Result<T, Disconnected>>,
    ) -> Result<T, Disconnected> {
        let mut step = pin!(step);
        let attach = &self.enrolment.attach;
        if attach.votes() && !self.is_paused.load(Ordering::Relaxed) {
            let patience = Duration::from_millis(COMMIT_SLOW_MS.min(attach.deadline_ms / 4));
            if let Ok(result) = timeout(patience, &mut step).await {
                return result;
            }
            self.is_paused.store(true, Ordering::Relaxed);
            self.tell(VoterEvent::Applying).await?;
        }
        step.await
    }

    /// Lets the time run again, because the commit is answered.
    async fn resume(&self) -> Result<(), Disconnected> {
        if self.is_paused.swap(false, Ordering::Relaxed) {
            self.tell(VoterEvent::Applied).await?;
        }
        Ok(())
    }

    async fn tell(&self, event: VoterEvent) -> Result<(), Disconnected> {
        let input = Input::Voter(self.enrolment.id, event);
        self.sessions.applications().inputs.send(input).await.map_err(|_ended| Disconnected)
    }
}

impl<'a> Follower<'a> {
    pub(crate) fn new(
        enrolment: &'a Enrolment,
        link: &'a ApplicationLink,
        session: &'a ClientSession,
    ) -> Self {
        let sessions = session.service();
        Self {
            enrolment,
            link,
            schema: &sessions.server().schema,
            sessions,
            session,
            prepared: BTreeMap::new(),
            has_started: false,
            order: CommitOrder::default(),
        }
    }

    /// Carries out the tasks until the mailbox is closed.
    ///
    /// # Errors
    /// The connection or the agent has ended.
    pub(crate) async fn run(mut self) -> Result<(), Disconnected> {
        let Self { enrolment, sessions, .. } = self;
        let votes = VoteClock { enrolment, sessions, is_paused: AtomicBool::new(false) };
        let (mailbox, mut is_quick) = (&enrolment.mailbox, false);
        if enrolment.attach.withheld.is_some() {
            self.announce().await?;
        }

        while let Some(work) = self.next_work().await {
            let is_commit = matches!(work, Work::Task(ChangeTask::Commit(_)));
            let Some(first) = self.begin_work(work, &votes).await? else { continue };
            // One write for several requests saves most of the work of both sides.
            let (began, mut sent) = (Instant::now(), vec![first]);
            // If an ok waits for the application, its `commit` must not queue up behind many votes.
            let is_vote = |it: &SentChange| matches!(it.subject, ChangeSubject::Vote(..));
            while is_quick
                && !(enrolment.attach.is_awaited && sent.last().is_some_and(is_vote))
                && sent.len() < APPLICATION_PIPELINE_MAX
                && let Some(task) = mailbox.next_change()
            {
                sent.extend(self.begin_work(Work::Task(task), &votes).await?);
            }
            let has_asked = sent.iter().any(|it| it.asking.is_some());
            for request in sent {
                self.finish(request, &votes).await?;
            }
            // While a commit waits for its turn, the answers to earlier requests would not be handled.
            is_quick = enrolment.attach.has_pipeline
                && enrolment.attach.after.is_empty()
                && began.elapsed() <= Duration::from_millis(APPLICATION_PIPELINE_MS);
            if is_commit && has_asked {
                mailbox.collect().await;
            }
        }
        Ok(())
    }

    /// Waits for a task, or until a repair is due. The whole content would end what is prepared, so a
    /// repair waits for that.
    async fn next_work(&self) -> Option<Work> {
        let Enrolment { record, mailbox, .. } = self.enrolment;
        loop {
            let due = record.with(|it, _| it.repair_due()).filter(|_| self.prepared.is_empty());
            if due.is_some()
                && let Some(content) = self.sessions.applications().content_for_repair(record)
            {
                return Some(Work::Repair(content));
            }

            let pause = async {
                let ms = due.map_or(0, |due| due.ms_since(clock::now()));
                sleep(Duration::from_millis(ms.max(1))).await;
            };
            tokio::select! {
                biased;
                task = mailbox.next() => return task.map(Work::Task),
                () = record.repair_planned.notified() => {}
                () = pause, if due.is_some() => {}
            }
        }
    }

    async fn begin_work(
        &mut self,
        work: Work,
        votes: &VoteClock<'_>,
    ) -> Result<Option<SentChange>, Disconnected> {
        match work {
            Work::Repair(content) => {
                let subject = ChangeSubject::Repair(content.revision);
                votes.during(Box::pin(self.first(subject, content))).await.map(Some)
            }
            Work::Task(task @ (ChangeTask::First(_) | ChangeTask::Commit(_))) => {
                votes.during(self.begin(task)).await
            }
            Work::Task(task) => self.begin(task).await,
        }
    }

    /// Sends the message for a task. Returns the request, if the task has a result.
    async fn begin(&mut self, task: ChangeTask) -> Result<Option<SentChange>, Disconnected> {
        match task {
            ChangeTask::First(content) => {
                let subject = ChangeSubject::Revision(content.revision);
                return Box::pin(self.first(subject, content)).await.map(Some);
            }
            ChangeTask::Commit(revision) => return self.commit(revision).await.map(Some),
            ChangeTask::Vote { phase, call, change } => {
                return self.vote(phase, call, *change).await.map(Some);
            }
            ChangeTask::NeedlessVote(call) => {
                let answer = HookAnswer::No("it was not asked in time".to_owned());
                self.tell_agent(Input::Participant(call, answer)).await?;
            }
            ChangeTask::Abort(call) => self.end("abort", call).await?,
            ChangeTask::Committed(call) => self.end("committed", call).await?,
            ChangeTask::Voting => {
                self.enrolment.record.becomes(ApplicationPresence::Present);
                self.link.send(message::notification("voting", "{}")).await?;

                // Its member is ready now, so that the upgrade can go on. But no change may pass a
                // required application unchecked, so it counts as absent until the switch.
                if self.enrolment.attach.withheld.is_some() {
                    self.tell_agent(Input::Voter(self.enrolment.id, VoterEvent::Gone)).await?;
                }
            }
        }
        Ok(None)
    }

    /// Waits for the answer to a request, and hands it on.
    async fn finish(
        &mut self,
        SentChange { subject, asking, printed }: SentChange,
        votes: &VoteClock<'_>,
    ) -> Result<(), Disconnected> {
        let revision = match subject {
            ChangeSubject::Vote(phase, call) => {
                let answer = answer_to(asking).await?;
                return self.voted(phase, call, answer, printed).await;
            }
            ChangeSubject::Revision(revision) | ChangeSubject::Repair(revision) => revision,
        };

        let finishing = async {
            let answer = answer_to(asking).await?;
            self.log_outcome(subject, &answer);
            self.finished(revision, &answer).await;
            Ok(())
        };
        votes.during(finishing).await?;
        votes.resume().await?;

        // The first revision is always the whole content.
        if std::mem::replace(&mut self.has_started, true) { Ok(()) } else { self.announce().await }
    }

    async fn announce(&self) -> Result<(), Disconnected> {
        let Enrolment { id, attach, record, is_known_to_agent, .. } = self.enrolment;
        if !is_known_to_agent {
            record.becomes(ApplicationPresence::Present);
            return Ok(());
        }
        let attached = Attached {
            name: attach.name.clone(),
            paths: registered_paths(attach.paths()),
            priority: attach.priority,
            deadline_ms: attach.deadline_ms,
            validates: attach.has(ChangePhase::Validate),
            prepares: attach.has(ChangePhase::Prepare),
            // The leader of every release stacks no vote on another if a voter may amend them.
            rewrites: attach.has(ChangePhase::Amend) || attach.is_serial,
        };
        self.tell_agent(Input::Voter(*id, VoterEvent::Present(attached))).await
    }

    /// Waits until a revision may be sent. Returns the member `overtaken`, if the request needs it.
    async fn turn(&mut self, revision: Revision) -> String {
        let names = self.order.turn(self.sessions.applications(), self.enrolment, revision).await;
        if names.is_empty() { String::new() } else { format!("\"overtaken\":{},", json!(names)) }
    }

    /// Sends the whole content.
    async fn first(
        &mut self,
        subject: ChangeSubject,
        content: WholeContent,
    ) -> Result<SentChange, Disconnected> {
        let Enrolment { record, attach, .. } = self.enrolment;
        self.sessions.recall_versions(record, attach).await;

        // Content that was taken before the node caught up stays stale.
        let is_newest =
            self.sessions.applications().newest().is_some_and(|it| it.revision == content.revision);
        let is_stale = content.is_stale && !(is_newest && self.sessions.has_caught_up());
        let freshness = if is_stale { Freshness::Stale } else { Freshness::Current };
        let missed =
            record.with(|it, now| it.begin_whole(now, self.schema, content.version(), freshness));
        if !attach.has(ChangePhase::Commit) {
            return Ok(SentChange { subject, asking: None, printed: None });
        }

        let WholeContent { revision, tree, .. } = content;
        let members = [
            "\"first\":true,",
            if matches!(subject, ChangeSubject::Repair(_)) { "\"repair\":true," } else { "" },
            if is_stale { "\"stale\":true," } else { "" },
            &self.turn(revision).await,
            &format!("\"revision\":{},", revision.0),
        ];
        let sides = [Tree::empty(tree.seed), tree];
        self.ask(subject, members.concat(), sides, IfEmpty::SendAsFirst(missed)).await
    }

    async fn commit(&mut self, commit: NewRevision) -> Result<SentChange, Disconnected> {
        let NewRevision { revision, change, prepared, is_own, merged_since, .. } = commit;
        let prepared = prepared.and_then(|call| self.prepared.remove(&call));
        let (question, printed) = prepared.map(|it| (it.id, it.printed)).unzip();
        let members = [
            self.turn(revision).await,
            format!("\"revision\":{},", revision.0),
            question.map(|id| format!("\"question\":{id},")).unwrap_or_default(),
            if is_own { "\"own\":true," } else { "" }.to_owned(),
            if change.is_provisional { "\"provisional\":true," } else { "" }.to_owned(),
            if merged_since.is_some() { "\"merged\":true,".to_owned() } else { author(&change) },
        ];
        let if_empty = if question.is_some() { IfEmpty::Send } else { IfEmpty::Skip };
        let sides = [merged_since.as_ref().unwrap_or(&change).before.clone(), change.after.clone()];
        let after = Version { revision, tree: change.after.clone() };
        self.enrolment.record.with(|it, now| it.begin_change(now, sides[0].clone(), after));
        let (subject, members) = (ChangeSubject::Revision(revision), members.concat());
        let is_same = |it: &PrintedChange| {
            it.sides.iter().zip(&sides).all(|(one, other)| one.root.known_equal(&other.root))
        };
        let Some(PrintedChange { changes, .. }) = printed.flatten().filter(is_same) else {
            return self.ask(subject, members, sides, if_empty).await;
        };
        let asking = self.link.expect_response();
        self.link.add_question(OpenQuestion { id: asking.id(), vote: None, sides });
        self.link.send(last_line(asking.id(), "commit", &members, &changes)).await?;
        Ok(SentChange { subject, asking: Some(asking), printed: None })
    }

    /// A repair that fails is no news, and may come every minute.
    fn log_outcome(&self, subject: ChangeSubject, answer: &ChangeAnswer) {
        let application = &self.enrolment.attach.name;
        match (subject, answer) {
            (ChangeSubject::Revision(revision), ChangeAnswer::Failed(error)) => tracing::error!(
                target: LOG_TARGET,
                application,
                revision = revision.0,
                reason = error.message,
                "an application could not apply a committed change, which stays in the configuration"
            ),
            (ChangeSubject::Repair(revision), ChangeAnswer::Failed(error)) => tracing::debug!(
                target: LOG_TARGET,
                application,
                revision = revision.0,
                reason = error.message,
                "a repair has failed"
            ),
            (ChangeSubject::Repair(revision), ChangeAnswer::Accepted(..)) => tracing::info!(
                target: LOG_TARGET,
                application,
                revision = revision.0,
                "an application has applied the whole configuration again"
            ),
            _ => {}
        }
    }

    async fn finished(&self, revision: Revision, answer: &ChangeAnswer) {
        let outcome = match answer {
            ChangeAnswer::NotAsked => CommitOutcome::Skipped,
            ChangeAnswer::Accepted(..) => CommitOutcome::Applied,
            ChangeAnswer::Failed(ApplicationError { message, named, .. }) => {
                CommitOutcome::Failed(CommitError { reason: message, named: named.as_deref() })
            }
        };

        let Enrolment { record, attach, .. } = self.enrolment;
        let paths = match record.with(|it, _| it.paths_needed(outcome)) {
            Some(query) => Box::pin(self.sessions.changed_paths(attach, query)).await,
            None => ChangedPaths::default(),
        };
        record.finished(self.schema, revision, outcome, paths);
    }

    async fn vote(
        &self,
        phase: ChangePhase,
        call: CallId,
        change: Proposed,
    ) -> Result<SentChange, Disconnected> {
        if !self.enrolment.attach.has(phase) {
            return Ok(SentChange {
                subject: ChangeSubject::Vote(phase, call),
                asking: None,
                printed: None,
            });
        }

        let deadline_ms = self.enrolment.attach.deadline_ms;
        let members = format!("\"deadline-ms\":{deadline_ms},{}", author(&change));
        let sides = [change.before, change.after];
        self.ask(ChangeSubject::Vote(phase, call), members, sides, IfEmpty::Skip).await
    }

    async fn voted(
        &mut self,
        phase: ChangePhase,
        call: CallId,
        answer: ChangeAnswer,
        printed: Option<PrintedChange>,
    ) -> Result<(), Disconnected> {
        let answer = match answer {
            ChangeAnswer::Accepted(_, result) if phase == ChangePhase::Amend => {
                Box::pin(self.amendment(result)).await
            }
            ChangeAnswer::Accepted(id, _) if phase == ChangePhase::Prepare => {
                self.prepared.insert(call, PreparedChange { id, printed });
                HookAnswer::Yes
            }
            ChangeAnswer::Accepted(..) | ChangeAnswer::NotAsked => HookAnswer::Yes,
            ChangeAnswer::Failed(ApplicationError {
                message: reason, tag, app_tag, path, ..
            }) => {
                let ignored = tag
                    .as_ref()
                    .filter(|it| ErrorTag::of_application(it).as_str() != *it)
                    .map(|it| format!(" (applications cannot use the tag {it})"));
                self.enrolment.record.note_error(&format!(
                    "refused a change: {reason}{}",
                    ignored.unwrap_or_default()
                ));
                let path = path.and_then(|path| path_text::parse(self.schema, &path));
                HookAnswer::Refuses { reason, tag, app_tag, path }
            }
        };
        self.tell_agent(Input::Participant(call, answer)).await
    }

    async fn amendment(&self, result: String) -> HookAnswer {
        let schema = Arc::clone(self.schema);
        let edit = match self.session.work(move || amendment(&schema, &result)).await {
            Ok(None) => return HookAnswer::Yes,
            Ok(Some(edit)) => self.session.hashed(edit).await,
            Err(error) => Err(error),
        };
        edit.map(HookAnswer::Amend).unwrap_or_else(|error| {
            let reason =
                format!("its amendment is not valid: {}", message::printable(&error.message));
            self.enrolment.record.note_error(&reason);
            HookAnswer::Refuses { reason, tag: None, app_tag: None, path: error.path }
        })
    }

    async fn end(&mut self, method: &str, call: CallId) -> Result<(), Disconnected> {
        let Some(PreparedChange { id, .. }) = self.prepared.remove(&call) else { return Ok(()) };
        self.link.send(message::about_question(method, id)).await
    }

    /// Sends the change between two configurations.
    async fn ask(
        &self,
        subject: ChangeSubject,
        members: String,
        sides: [Tree; 2],
        if_empty: IfEmpty,
    ) -> Result<SentChange, Disconnected> {
        let (phase, call) = match subject {
            ChangeSubject::Revision(_) | ChangeSubject::Repair(_) => (ChangePhase::Commit, None),
            ChangeSubject::Vote(phase, call) => (phase, Some(call)),
        };
        let asking = self.link.expect_response();
        let (id, schema) = (asking.id(), Arc::clone(self.schema));
        let (attach, [before, after]) = (Arc::clone(&self.enrolment.attach), sides.clone());
        let repeated = members.clone();
        let may_skip = matches!(if_empty, IfEmpty::Skip);
        let whole = if let IfEmpty::SendAsFirst(missed) = if_empty { Some(missed) } else { None };
        let mut printing = Printing::start(move |steps: &Steps<'_>, sink: PieceSink<'_>| {
            let (schema, attach, method) = (&*schema, &*attach, phase.name());
            let (members, before, after, whole) = (&repeated, &before, &after, whole.as_ref());
            ChangeRequest { schema, attach, id, method, members, before, after, whole }
                .write(steps, sink)
        });

        // The libraries run their hooks on each part, and a hook may read the sides.
        self.link.add_question(OpenQuestion { id, vote: call, sides: sides.clone() });
        let changes = loop {
            match printing.next().await.ok_or(Disconnected)? {
                Printed::More(line) => self.link.send(line).await?,
                Printed::Last(changes) => break changes,
            }
        };
        if changes.is_empty() && may_skip {
            self.link.remove_question(id);
            return Ok(SentChange { subject, asking: None, printed: None });
        }
        self.link.send(last_line(id, phase.name(), &members, &changes)).await?;
        let is_whole = matches!(printing, Printing::Short(_));
        let printed = is_whole.then_some(PrintedChange { sides, changes });
        Ok(SentChange { subject, asking: Some(asking), printed })
    }

    async fn tell_agent(&self, input: Input) -> Result<(), Disconnected> {
        self.sessions.applications().inputs.send(input).await.map_err(|_ended| Disconnected)
    }
}

async fn answer_to(asking: Option<Asking>) -> Result<ChangeAnswer, Disconnected> {
    let Some(mut asking) = asking else { return Ok(ChangeAnswer::NotAsked) };
    loop {
        match asking.next().await {
            ResponsePiece::Part(_) => {}
            ResponsePiece::Done(result) => return Ok(ChangeAnswer::Accepted(asking.id(), result)),
            ResponsePiece::Failed(failure) => return Ok(ChangeAnswer::Failed(failure)),
            ResponsePiece::Gone => return Err(Disconnected),
        }
    }
}

/// Returns the members of a request that say who has requested a change.
fn author(Proposed { user, session, origin, .. }: &Proposed) -> String {
    let text =
        |name, text: &str| (!text.is_empty()).then(|| format!("\"{name}\":{},", json!(text)));
    let session = session.map(|session| format!("\"session\":{},", session.0));
    [text("user", user), session, text("node", origin)].into_iter().flatten().collect()
}
