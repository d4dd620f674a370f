//! Sends an application the changes of running and the questions about them: one at a time, and in
//! the order in which the agent has handed them over.

use super::link::{ApplicationLink, OpenQuestion};
use super::lock;
use super::output::{Printed, Printing};
use super::record::CommitOutcome;
use super::registry::Enrolment;
use crate::agent::input::Input;
use crate::api::hook::{Attached, CallId, HookAnswer, Proposed, VoterEvent};
use crate::application::attach::ChangePhase;
use crate::application::backlog::{Backlog, ChangeTask, NewRevision, WholeContent};
use crate::application::changes::{ChangeRequest, PieceSink};
use crate::application::message::{self, ApplicationError, ResponsePiece};
use crate::base::ids::{Revision, SessionId};
use crate::base::steps::Steps;
use crate::io::session::SessionService;
use crate::management::view::ApplicationPresence;
use crate::yang::path_text;
use crate::yang::schema::Schema;
use crate::yang::tree::Tree;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// Carries out the tasks of one connected application.
pub(super) struct Follower<'a> {
    pub(super) enrolment: &'a Enrolment,
    pub(super) link: &'a ApplicationLink,
    pub(super) schema: &'a Arc<Schema>,
    pub(super) sessions: &'a SessionService,
    /// The changes that the application has prepared, with the ids of these requests.
    pub(super) prepared: BTreeMap<CallId, u64>,
}

/// The tasks that wait for one connected application.
#[derive(Default)]
pub(super) struct Mailbox {
    state: Mutex<MailboxState>,
    filled: Notify,
}

#[derive(Default)]
struct MailboxState {
    backlog: Backlog,
    /// The call in which the application has prepared the revision that comes next.
    decided: Option<CallId>,
    /// The session of the application, while it edits running.
    editing: Option<SessionId>,
    /// True if no more tasks are waited for.
    is_closed: bool,
}

/// The connection has ended, or must end.
pub(super) struct Disconnected;

/// The answer of an application to a request with a change.
enum ChangeAnswer {
    /// The change touches no subscription, so the request was not sent.
    NotAsked,
    /// The application has accepted the request with this id.
    Accepted(u64),
    Failed(ApplicationError),
}

/// Whether a change that touches no subscription is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IfEmpty {
    Send,
    Skip,
}

impl Mailbox {
    /// Adds a task. Returns false if the application is too far behind.
    pub(super) fn push(&self, task: ChangeTask) -> bool {
        let keeps_up = lock(&self.state).backlog.push(task);
        self.filled.notify_one();
        keeps_up
    }

    /// Adds a vote. An application is not asked about its own edit, because it may be waiting for the
    /// result. Then `agree` answers in its name, and returns whether it could.
    pub(super) fn vote(
        &self,
        phase: ChangePhase,
        call: CallId,
        change: Proposed,
        agree: impl FnOnce() -> bool,
    ) {
        let is_own = lock(&self.state).is_own(&change);
        if !(is_own && agree()) {
            self.push(ChangeTask::Vote { phase, call, change: Box::new(change) });
        }
    }

    /// Ends the vote or the prepared change of a call.
    pub(super) fn abort(&self, of: CallId) {
        if !self.withdraw(of) {
            self.push(ChangeTask::Abort(of));
        }
    }

    /// Spares the application a vote that it has not been asked for yet, if there is one.
    pub(super) fn withdraw(&self, of: CallId) -> bool {
        lock(&self.state).backlog.withdraw(of)
    }

    /// Removes the votes that the application has not been asked for, and returns their calls.
    pub(super) fn take_votes(&self) -> Vec<CallId> {
        lock(&self.state).backlog.take_votes()
    }

    /// Notes that the next revision is the change that was prepared in this call.
    pub(super) fn decided(&self, of: CallId) {
        lock(&self.state).decided = Some(of);
    }

    /// Returns the call in which a committed change was prepared, and whether the application has
    /// requested it.
    pub(super) fn begin_commit(&self, change: &Proposed) -> (Option<CallId>, bool) {
        let mut state = lock(&self.state);
        (state.decided.take(), state.is_own(change))
    }

    /// Notes the session in which the application edits running now, or that it no longer does.
    pub(super) fn set_editing(&self, session: Option<SessionId>) {
        lock(&self.state).editing = session;
    }

    /// Lets the follower end when it has carried out all tasks.
    pub(super) fn close(&self) {
        lock(&self.state).is_closed = true;
        self.filled.notify_one();
    }

    async fn next(&self) -> Option<ChangeTask> {
        loop {
            let (task, is_closed) = {
                let mut state = lock(&self.state);
                (state.backlog.pop(), state.is_closed)
            };
            if task.is_some() || is_closed {
                return task;
            }
            self.filled.notified().await;
        }
    }
}

impl MailboxState {
    fn is_own(&self, change: &Proposed) -> bool {
        self.editing.is_some() && self.editing == change.session
    }
}

impl Follower<'_> {
    /// Carries out the tasks until the mailbox is closed.
    ///
    /// # Errors
    /// The connection or the agent has ended.
    pub(super) async fn run(mut self) -> Result<(), Disconnected> {
        let mut has_started = false;
        while let Some(task) = self.enrolment.mailbox.next().await {
            match task {
                ChangeTask::First(content) => {
                    self.first(content).await?;
                    if !std::mem::replace(&mut has_started, true) {
                        self.announce().await?;
                    }
                }
                ChangeTask::Commit(revision) => self.commit(revision).await?,
                ChangeTask::Vote { phase, call, change } => self.vote(phase, call, *change).await?,
                ChangeTask::NeedlessVote(call) => {
                    let answer = HookAnswer::No("it was not asked in time".to_owned());
                    self.tell_agent(Input::Participant(call, answer)).await?;
                }
                ChangeTask::Abort(call) => self.end("abort", call).await?,
                ChangeTask::Committed(call) => self.end("committed", call).await?,
                ChangeTask::Voting => {
                    self.enrolment.record.becomes(ApplicationPresence::Present);
                    self.link.send(message::notification("voting", "{}")).await?;
                }
            }
        }
        Ok(())
    }

    async fn announce(&self) -> Result<(), Disconnected> {
        let Enrolment { id, attach, record, is_known_to_agent, .. } = self.enrolment;
        if !is_known_to_agent {
            record.becomes(ApplicationPresence::Present);
            return Ok(());
        }
        let mut paths: Vec<_> = attach.subscriptions.iter().map(|it| it.path.clone()).collect();
        if paths.iter().any(Vec::is_empty) {
            paths.clear();
        }
        let attached = Attached {
            name: attach.name.clone(),
            paths,
            priority: attach.priority,
            deadline_ms: attach.deadline_ms,
            validates: attach.has(ChangePhase::Validate),
            prepares: attach.has(ChangePhase::Prepare),
        };
        self.tell_agent(Input::Voter(*id, VoterEvent::Present(attached))).await
    }

    async fn first(&self, content: WholeContent) -> Result<(), Disconnected> {
        let WholeContent { revision, tree, is_stale } = content;
        let mut answer = ChangeAnswer::NotAsked;
        if self.enrolment.attach.has(ChangePhase::Commit) {
            let is_stale = is_stale && self.sessions.agent().view().cluster.leader.is_none();
            let stale = if is_stale { "\"stale\":true," } else { "" };
            let members = format!("\"first\":true,{stale}\"revision\":{},", revision.0);
            let sides = [Tree::empty(tree.seed), tree];
            answer = self.ask(ChangePhase::Commit, members, sides, IfEmpty::Send).await?;
        }
        self.finished(revision, &answer);
        Ok(())
    }

    async fn commit(&mut self, commit: NewRevision) -> Result<(), Disconnected> {
        let NewRevision { revision, change, prepared, is_own, .. } = commit;
        let question = prepared.and_then(|call| self.prepared.remove(&call));
        let members = [
            format!("\"revision\":{},", revision.0),
            question.map(|id| format!("\"question\":{id},")).unwrap_or_default(),
            if is_own { "\"own\":true," } else { "" }.to_owned(),
            author(&change),
        ];
        let if_empty = if question.is_some() { IfEmpty::Send } else { IfEmpty::Skip };
        let sides = [change.before.clone(), change.after.clone()];
        let answer = self.ask(ChangePhase::Commit, members.concat(), sides, if_empty).await?;
        self.finished(revision, &answer);
        Ok(())
    }

    fn finished(&self, revision: Revision, answer: &ChangeAnswer) {
        let outcome = match answer {
            ChangeAnswer::NotAsked => CommitOutcome::Skipped,
            ChangeAnswer::Accepted(_) => CommitOutcome::Applied,
            ChangeAnswer::Failed(ApplicationError { message, .. }) => {
                tracing::error!(
                    application = self.enrolment.attach.name,
                    revision = revision.0,
                    reason = message,
                    "an application could not apply a committed change, which stays in the \
                     configuration"
                );
                CommitOutcome::Failed(message)
            }
        };
        self.enrolment.record.finished(revision, &outcome);
    }

    async fn vote(
        &mut self,
        phase: ChangePhase,
        call: CallId,
        change: Proposed,
    ) -> Result<(), Disconnected> {
        let deadline_ms = self.enrolment.attach.deadline_ms;
        let members = format!("\"deadline-ms\":{deadline_ms},{}", author(&change));
        let answer = self.ask(phase, members, [change.before, change.after], IfEmpty::Skip).await?;
        let answer = match answer {
            ChangeAnswer::Accepted(id) if phase == ChangePhase::Prepare => {
                self.prepared.insert(call, id);
                HookAnswer::Yes
            }
            ChangeAnswer::Accepted(_) | ChangeAnswer::NotAsked => HookAnswer::Yes,
            ChangeAnswer::Failed(ApplicationError { message: reason, app_tag, path, .. }) => {
                self.enrolment.record.note_refusal(&reason);
                let path = path.and_then(|path| path_text::parse(self.schema, &path));
                HookAnswer::Refuses { reason, app_tag, path }
            }
        };
        self.tell_agent(Input::Participant(call, answer)).await
    }

    async fn end(&mut self, method: &str, call: CallId) -> Result<(), Disconnected> {
        let Some(id) = self.prepared.remove(&call) else { return Ok(()) };
        self.link.send(message::about_question(method, id)).await
    }

    /// Sends the change between two configurations, and waits for the answer.
    async fn ask(
        &self,
        phase: ChangePhase,
        members: String,
        sides: [Tree; 2],
        if_empty: IfEmpty,
    ) -> Result<ChangeAnswer, Disconnected> {
        let mut asking = self.link.expect_response();
        let (id, schema) = (asking.id(), Arc::clone(self.schema));
        let (attach, [before, after]) = (Arc::clone(&self.enrolment.attach), sides.clone());
        let mut printing = Printing::start(move |steps: &Steps<'_>, sink: PieceSink<'_>| {
            let (schema, subscriptions, method) = (&*schema, &attach.subscriptions, phase.name());
            let (members, before, after) = (&members, &before, &after);
            let request =
                ChangeRequest { schema, subscriptions, id, method, members, before, after };
            let last = request.write(steps, sink)?;
            Ok(if last.is_empty && if_empty == IfEmpty::Skip { Vec::new() } else { last.text })
        });
        let last = loop {
            match printing.next().await.ok_or(Disconnected)? {
                Printed::More(line) => self.link.send(line).await?,
                Printed::Last(line) if line.is_empty() => return Ok(ChangeAnswer::NotAsked),
                Printed::Last(line) => break line,
            }
        };
        let vote = (phase != ChangePhase::Commit).then_some(sides);
        self.link.set_question(Some(OpenQuestion { id, vote }));
        self.link.send(last).await?;
        let answer = loop {
            match asking.next().await {
                ResponsePiece::Part(_) => {}
                ResponsePiece::Done(_) => break ChangeAnswer::Accepted(id),
                ResponsePiece::Failed(failure) => break ChangeAnswer::Failed(failure),
                ResponsePiece::Gone => return Err(Disconnected),
            }
        };
        self.link.set_question(None);
        Ok(answer)
    }

    async fn tell_agent(&self, input: Input) -> Result<(), Disconnected> {
        self.sessions.applications().inputs.send(input).await.map_err(|_ended| Disconnected)
    }
}

/// Returns the members of a request that say who has requested a change.
fn author(Proposed { user, session, origin, .. }: &Proposed) -> String {
    let text =
        |name, text: &str| (!text.is_empty()).then(|| format!("\"{name}\":{},", json!(text)));
    let session = session.map(|session| format!("\"session\":{},", session.0));
    [text("user", user), session, text("node", origin)].into_iter().flatten().collect()
}
