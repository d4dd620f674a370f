//! The loop that carries out the actions for one connected application.

use super::history::RunningHistory;
use super::masking::ReasonMask;
use super::registration::AppRegistration;
use super::requests::{ChangeSubject, RequestSender, SentChange};
use super::roles::RoleNotifier;
use crate::app_host::link::{ApplicationLink, Disconnected, PendingRequest};
use crate::app_protocol::attach::ChangePhase;
use crate::app_protocol::delivery::{
    Action, CommitAnswer, Event, HookRequest, PrintedChange, Reservation,
};
use crate::app_protocol::message::{self, ApplicationError, ResponseChunk};
use crate::app_protocol::reason_masking::GivenData;
use crate::limits::COMMIT_SLOW_MS;
use quorate_cluster::agent::input::Input;
use quorate_model::api::hook::{
    ApplicationRegistration, HookAnswer, ValidatorEvent, registered_paths,
};
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::state::view::ApplicationPresence;
use quorate_model::yang::path_text;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::timeout;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::applications::follower";

/// Carries out the actions for one connected application.
pub(crate) struct ActionLoop<'a, A> {
    registration: &'a AppRegistration,
    link: &'a ApplicationLink,
    history: &'a RunningHistory,
    amendments: &'a A,
    /// `None` unless the application is active only.
    roles: Option<RoleNotifier<'a>>,
    /// True while the agent knows that a commit holds up the validations, so that this time does
    /// not count against their deadlines.
    is_applying: AtomicBool,
    /// True from its admission until it has answered a change, which ends a release.
    is_on_probation: AtomicBool,
}

/// Reads amendments. They can contain passwords, whose rules are those of a session.
pub(crate) trait AmendmentReader {
    /// Returns the edit in the result of `amend`, if there is one.
    fn read_amendment(
        &self,
        result: String,
    ) -> impl Future<Output = Result<Option<Edit>, RequestError>> + Send;
}

/// The answer of an application to a request with a change.
enum ChangeAnswer {
    /// The change touches no subscription, so the request was not sent.
    NotSent,
    /// The application has accepted the request with this id, with this result.
    Accepted(u64, String),
    Failed(ApplicationError),
}

impl<'a, A: AmendmentReader> ActionLoop<'a, A> {
    pub(crate) fn new(
        registration: &'a AppRegistration,
        link: &'a ApplicationLink,
        history: &'a RunningHistory,
        amendments: &'a A,
    ) -> Self {
        let roles = registration
            .attach
            .is_active_only
            .then(|| RoleNotifier::new(&registration.record, link));
        Self {
            registration,
            link,
            history,
            amendments,
            roles,
            is_applying: AtomicBool::new(false),
            is_on_probation: AtomicBool::new(false),
        }
    }

    /// Carries out the actions until the mailbox is closed.
    ///
    /// # Errors
    /// The connection or the agent has ended.
    pub(crate) async fn run(self) -> Result<(), Disconnected> {
        let Some(roles) = &self.roles else { return self.carry_out().await };

        self.register().await?;
        tokio::select! {
            biased;
            Err(disconnected) = Box::pin(roles.run()) => Err(disconnected),
            ended = Box::pin(self.carry_out()) => ended,
        }
    }

    async fn carry_out(&self) -> Result<(), Disconnected> {
        let AppRegistration { registry, record, attach, .. } = self.registration;
        if self.history.has_caught_up() {
            registry.mark_caught_up();
        }

        let mut requests = RequestSender::new(
            self.registration,
            self.link,
            &self.history.schema,
            self.roles.as_ref(),
        );
        let mut sent = VecDeque::new();
        loop {
            match record.next_action().await {
                Action::Request(validation @ HookRequest::Validation { .. }) => {
                    sent.push_back(requests.send(validation).await?);
                }
                Action::Request(commit) => {
                    sent.push_back(self.applying(requests.send(commit)).await??)
                }
                Action::AwaitAnswer => {
                    let request = sent.pop_front().ok_or(Disconnected)?;
                    record.handle(self.answer_to(request).await?);
                }
                Action::FindPaths(query) => {
                    let search = Box::pin(self.history.changed_paths(attach, query));
                    record.handle(Event::PathsFound(self.applying(search).await?));
                    self.resume_validations().await?;
                }
                Action::LoadHistory(query) => {
                    let search = Box::pin(self.history.load_history(attach, query));
                    record.handle(Event::HistoryLoaded(self.applying(search).await?));
                }
                Action::Abort(prepared) => self.end("abort", &prepared).await?,
                Action::Release(prepared) => self.end("committed", &prepared).await?,
                Action::Reply(call, answer) => {
                    self.send_to_agent(Input::HookAnswer(call, answer)).await?
                }
                Action::Announce => self.announce().await?,
                Action::Admit => self.admit().await?,
                Action::Retire => {
                    sent.clear();
                    Box::pin(self.retire()).await?;
                }
                Action::End => return Ok(()),
            }
        }
    }

    /// Runs a step of a commit. If that takes long, the deadlines of the validations behind it pause.
    async fn applying<T>(&self, step: impl Future<Output = T>) -> Result<T, Disconnected> {
        let mut step = pin!(step);
        let attach = &self.registration.attach;
        if attach.is_validator() && !self.is_applying.load(Ordering::Relaxed) {
            let slow_after = Duration::from_millis(COMMIT_SLOW_MS.min(attach.deadline_ms / 4));
            if let Ok(result) = timeout(slow_after, &mut step).await {
                return Ok(result);
            }
            self.is_applying.store(true, Ordering::Relaxed);
            self.report_validator(ValidatorEvent::Applying).await?;
        }
        Ok(step.await)
    }

    /// Resumes the deadlines of validations, because the commit is answered.
    async fn resume_validations(&self) -> Result<(), Disconnected> {
        if self.is_applying.swap(false, Ordering::Relaxed) {
            self.report_validator(ValidatorEvent::Applied).await?;
        }
        Ok(())
    }

    /// Waits for the answer to a request, and returns it as an event.
    async fn answer_to(&self, request: SentChange) -> Result<Event, Disconnected> {
        let SentChange { subject, pending, printed, given } = request;
        if let ChangeSubject::Validation(phase, _) = subject {
            let answer = self.unless_standby(response_to(pending).await?);
            self.end_probation(&answer).await?;
            return Ok(self.verdict_event(phase, answer, printed, given).await);
        }

        let mut answer = self.unless_standby(self.applying(response_to(pending)).await??);
        if let ChangeAnswer::Failed(error) = answer {
            let mask = self.mask();
            answer = ChangeAnswer::Failed(self.applying(Box::pin(mask.error(given, error))).await?);
        }

        self.resume_validations().await?;
        if let ChangeSubject::Revision(_) = subject {
            self.end_probation(&answer).await?;
        }
        self.log_outcome(subject, &answer);
        Ok(Event::CommitAnswered(match answer {
            ChangeAnswer::NotSent => CommitAnswer::Skipped,
            ChangeAnswer::Accepted(..) => CommitAnswer::Applied,
            ChangeAnswer::Failed(ApplicationError { message: reason, named, .. }) => {
                CommitAnswer::Failed { reason, named }
            }
        }))
    }

    /// Tells the agent of the first answer to a change.
    async fn end_probation(&self, answer: &ChangeAnswer) -> Result<(), Disconnected> {
        let has_answered = !matches!(answer, ChangeAnswer::NotSent);
        if has_answered && self.is_on_probation.swap(false, Ordering::Relaxed) {
            self.report_validator(ValidatorEvent::Proved).await?;
        }
        Ok(())
    }

    fn mask(&self) -> ReasonMask<'_> {
        let RunningHistory { schema, computations, .. } = self.history;
        ReasonMask { record: &self.registration.record, schema, computations }
    }

    /// The libraries abort a request when their member becomes standby, which is not a failure.
    fn unless_standby(&self, answer: ChangeAnswer) -> ChangeAnswer {
        let is_standby = self.roles.as_ref().is_some_and(RoleNotifier::is_standby);
        if is_standby { ChangeAnswer::NotSent } else { answer }
    }

    /// Tells the agent when the last hook has returned.
    async fn retire(&self) -> Result<(), Disconnected> {
        if let Some(roles) = &self.roles {
            roles.sync().await?;
        }

        self.registration.record.set_presence(ApplicationPresence::Standby);
        self.resume_validations().await?;
        self.report_validator(ValidatorEvent::Released).await
    }

    /// Failed repairs recur, so log them at debug.
    fn log_outcome(&self, subject: ChangeSubject, answer: &ChangeAnswer) {
        if let ChangeSubject::Revision(revision) | ChangeSubject::Repair(revision) = subject
            && let ChangeAnswer::Failed(error) = answer
        {
            self.registration.record.record_failure(revision, &error.message);
        }

        let application = &self.registration.attach.name;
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

    async fn verdict_event(
        &self,
        phase: ChangePhase,
        answer: ChangeAnswer,
        printed: Option<PrintedChange>,
        given: GivenData,
    ) -> Event {
        let (answer, reservation) = match answer {
            ChangeAnswer::Accepted(_, result) if phase == ChangePhase::Amend => {
                (Box::pin(self.amendment(result, given)).await, None)
            }
            ChangeAnswer::Accepted(request_id, _) => {
                (HookAnswer::Yes, Some(Reservation { request_id, printed }))
            }
            ChangeAnswer::NotSent => (HookAnswer::Yes, None),
            ChangeAnswer::Failed(error) => (Box::pin(self.refusal(error, given)).await, None),
        };
        Event::Verdict { answer, reservation }
    }

    /// The veto keeps its whole reason. If it lost the stored secrets, a writer could test guesses.
    async fn refusal(&self, error: ApplicationError, given: GivenData) -> HookAnswer {
        let ApplicationError { code, message: mut reason, tag, app_tag, path, .. } = error;
        let ignored = tag.as_ref().filter(|it| ErrorTag::from_application_tag(it).as_str() != *it);
        let ignored = ignored.map(|it| format!(" (applications cannot use the tag {it})"));
        let masked = self.mask().reason(given, reason.clone()).await;
        let note = format!("refused a change: {masked}{}", ignored.unwrap_or_default());
        self.registration.record.set_last_error(&note);

        // Nobody has written the text of an exception for a client. Only the models decide whether it is
        // withheld, because a decision from the values would confirm a guess.
        if code == message::OWN_FAILURE && self.may_get_secrets().await {
            "its hook has failed, and `quorate applications` shows the reason"
                .clone_into(&mut reason);
        }

        let path = path.and_then(|path| path_text::parse(&self.history.schema, &path));
        HookAnswer::Refuses { reason, tag, app_tag, path }
    }

    async fn may_get_secrets(&self) -> bool {
        let RunningHistory { schema, computations, .. } = self.history;
        let (schema, attach) = (Arc::clone(schema), Arc::clone(&self.registration.attach));

        let search =
            move || attach.subscriptions.iter().any(|it| schema.may_have_secrets_at(&it.path));
        computations.work(&Arc::from(&*self.registration.attach.name), search).await
    }

    async fn amendment(&self, result: String, given: GivenData) -> HookAnswer {
        match self.amendments.read_amendment(result).await {
            Ok(edit) => edit.map_or(HookAnswer::Yes, HookAnswer::Amend),
            Err(error) => {
                let reason =
                    format!("its amendment is not valid: {}", message::printable(&error.message));
                self.registration
                    .record
                    .set_last_error(&self.mask().reason(given, reason.clone()).await);
                HookAnswer::Refuses { reason, tag: None, app_tag: None, path: error.path }
            }
        }
    }

    async fn announce(&self) -> Result<(), Disconnected> {
        let AppRegistration { attach, record, is_known_to_agent, .. } = self.registration;
        if attach.is_active_only {
            let Some(tenure) = record.with(|delivery, _| delivery.tenure()) else { return Ok(()) };
            return self.report_validator(ValidatorEvent::Ready(tenure)).await;
        }

        if !is_known_to_agent {
            record.set_presence(ApplicationPresence::Present);
            return Ok(());
        }
        self.register().await
    }

    async fn register(&self) -> Result<(), Disconnected> {
        let attach = &self.registration.attach;
        let is_on_trial = attach.trial.is_some();
        let attached = ApplicationRegistration {
            name: attach.name.clone(),
            paths: registered_paths(attach.paths().filter(|_| !is_on_trial)),
            priority: attach.priority,
            deadline_ms: attach.deadline_ms,
            validates: attach.has(ChangePhase::Validate),
            prepares: attach.has(ChangePhase::Prepare),
            // No release of the leader stacks validations if a validator may amend the changes.
            rewrites: attach.has(ChangePhase::Amend) || attach.is_serial && !is_on_trial,
            is_active_only: attach.is_active_only,
            is_on_trial,
        };
        self.report_validator(ValidatorEvent::Present(attached)).await
    }

    async fn admit(&self) -> Result<(), Disconnected> {
        self.is_on_probation.store(true, Ordering::Relaxed);
        self.registration.record.set_presence(ApplicationPresence::Present);
        self.link.send(message::notification("voting", "{}")).await
    }

    async fn end(&self, method: &str, prepared: &Reservation) -> Result<(), Disconnected> {
        self.link.send(message::notification_about(method, prepared.request_id)).await
    }

    async fn report_validator(&self, event: ValidatorEvent) -> Result<(), Disconnected> {
        self.send_to_agent(Input::Application(self.registration.id, event)).await
    }

    async fn send_to_agent(&self, input: Input) -> Result<(), Disconnected> {
        self.registration.registry.inputs.send(input).await.map_err(|_ended| Disconnected)
    }
}

async fn response_to(pending: Option<PendingRequest>) -> Result<ChangeAnswer, Disconnected> {
    let Some(mut pending) = pending else { return Ok(ChangeAnswer::NotSent) };
    loop {
        match pending.next().await {
            ResponseChunk::Part(_) => {}
            ResponseChunk::Done(result) => return Ok(ChangeAnswer::Accepted(pending.id(), result)),
            ResponseChunk::Failed(failure) => return Ok(ChangeAnswer::Failed(failure)),
            ResponseChunk::Gone => return Err(Disconnected),
        }
    }
}
