//! The one way to commit: check the lock on startup, submit the request, and save the result.

use crate::policy::startup::{Save, SaveContext, StartupEffect};
use crate::runtime::network::admission::MemoryReservation;
use crate::runtime::tasks::spawn;
use crate::service::write::startup::{Startup, StartupFile};
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{ClusterRequest, Request};
use quorate_model::yang::error::Cause;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The beginning of the error for a commit that is in running, but not in startup.
const NOT_SAVED: &str = "the change is in running, but is lost at a restart";

impl ClientSession {
    /// Passes a request to the agent. If it is a commit that is saved, the answer follows the save.
    ///
    /// # Errors
    /// The request was not passed on.
    pub(super) async fn send_and_save(
        &self,
        event: SessionEvent,
        save: Save,
        memory: Option<Arc<MemoryReservation>>,
    ) -> Result<Option<Answer>, RequestError> {
        let save = if self.owes_save(&event) { Save::Yes } else { save };
        let effect = match &event {
            SessionEvent::Request { request, .. } => StartupEffect::for_request(request),
            SessionEvent::Cluster { request: ClusterRequest::Rollback { .. }, .. } => {
                StartupEffect::Saves
            }
            _ => StartupEffect::None,
        };

        let view = self.service.agent.view();
        let info = SaveContext {
            startup: self.service.startup.kind(),
            effect,
            save,
            changes_running: changes_running(&event),
            has_leader: view.leads || view.leader_term.is_some(),
        };
        if info.needs_unlocked_startup() {
            self.check_startup_lock(&view)?;
        }
        drop(view);

        match (&self.service.startup, info.final_effect()) {
            (Startup::Distinct(file), StartupEffect::Saves) => {
                return Box::pin(self.commit_and_save(Arc::clone(file), event, memory)).await;
            }
            (Startup::Distinct(file), StartupEffect::BlocksSaves) => {
                return Ok(Box::pin(self.send_after_saves(file, event, save, memory)).await);
            }
            _ => {}
        }

        Ok(self.service.agent.request_with_reservation(event, memory).await)
    }

    /// Returns whether this continues a confirmed commit whose client expects it to be saved.
    fn owes_save(&self, event: &SessionEvent) -> bool {
        let Startup::Distinct(file) = &self.service.startup else { return false };
        let SessionEvent::Request { request, .. } = event else { return false };

        matches!(request, Request::Commit(_) | Request::Transact(_))
            && file.saves_confirmation.load(Ordering::SeqCst)
            && self.service.agent.view().cluster.confirmed.is_some()
    }

    async fn commit_and_save(
        &self,
        file: Arc<StartupFile>,
        event: SessionEvent,
        memory: Option<Arc<MemoryReservation>>,
    ) -> Result<Option<Answer>, RequestError> {
        let open_commit = Arc::clone(&file.open_commits).read_owned().await;
        self.check_startup_lock(&self.service.agent.view())?;

        let service = self.service.clone();
        let user = Arc::clone(&self.user);
        // The commit goes on if the client leaves, so the save must go on too.
        let task = spawn(async move {
            let _open_commit = open_commit;
            let answer = service.agent.request_with_reservation(event, memory).await?;

            if let Answer::Ok | Answer::Committed { .. } = answer
                && let Err(error) = save_running(&service, file, &user).await
            {
                return Some(Answer::Errors(vec![error]));
            }
            Some(answer)
        });
        Ok(task.await.ok().flatten())
    }

    /// Lets the commits and saves that have begun end first, and keeps new ones waiting.
    async fn send_after_saves(
        &self,
        file: &StartupFile,
        event: SessionEvent,
        save: Save,
        memory: Option<Arc<MemoryReservation>>,
    ) -> Option<Answer> {
        let no_commits = Arc::clone(&file.open_commits).write_owned().await;
        let guard = file.lock_for_write().await;

        let agent = self.service.agent.clone();
        let saves_confirmation = Arc::clone(&file.saves_confirmation);
        let is_commit = changes_running(&event);
        let task = spawn(async move {
            // Keep both until the request is decided, even if the client leaves.
            let _guard = guard;
            let _no_commits = no_commits;
            let answer = agent.request_with_reservation(event, memory).await;

            if is_commit && matches!(answer, Some(Answer::Ok | Answer::Committed { .. })) {
                saves_confirmation.store(save == Save::Yes, Ordering::SeqCst);
            }
            answer
        });
        task.await.ok().flatten()
    }
}

/// Returns whether an event is a request of NETCONF that changes running.
pub(super) fn changes_running(event: &SessionEvent) -> bool {
    matches!(event, SessionEvent::Request { request, .. } if request.changes_running())
}

/// Saves running after a commit. The error says that the commit itself has succeeded.
async fn save_running(
    service: &SessionService,
    file: Arc<StartupFile>,
    user: &Arc<str>,
) -> Result<(), RequestError> {
    let guard = file.lock_for_write().await;
    let saved = file.save(guard, service, user, None).await;

    saved.map_err(|error| {
        tracing::warn!(user = &**user, error = error.message, "could not save a commit");
        let message = format!("{NOT_SAVED} unless it is saved: {}", error.message);
        RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
            .tagged("quorate:outcome-unknown")
            .because(Cause::NotSaved)
    })
}
