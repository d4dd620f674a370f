//! The requests that access control does not cover. Only the software of the device may make them.

use super::ClientSession;
use crate::agent::event::{Answer, SessionEvent};
use crate::application::accounts::AccountRules;
use crate::application::calls::checked_event;
use crate::datastore::edit::Edit;
use crate::management::call::Call;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::filter::demand::Demand;
use crate::notification::event::StreamEvent;
use crate::service::write::requests::first_error;
use crate::yang::tree::Tree;
use crate::yang::validate::operation::parameter_reads;
use std::sync::Arc;
use std::time::Duration;

/// The time after which a first configuration is offered again to a node that is still starting.
const INITIALIZE_RETRY: Duration = Duration::from_millis(100);

/// A session whose account the settings trust.
pub(crate) struct Trusted<'a>(&'a ClientSession);

impl ClientSession {
    /// Checks the account of this session.
    ///
    /// # Errors
    /// It may not do `action`.
    pub(crate) fn trusted(
        &self,
        rules: &AccountRules,
        action: &str,
    ) -> Result<Trusted<'_>, RequestError> {
        if rules.trusts(&self.client.identity) {
            return Ok(Trusted(self));
        }
        self.note_denial(action, None);
        let message =
            format!("this account may not {action}: add it to accounts in [applications]");
        Err(RequestError::new(ErrorType::Protocol, ErrorTag::AccessDenied, message))
    }
}

impl Trusted<'_> {
    /// Offers the first configuration, and returns whether it is written. Waits until it is known
    /// whether the cluster has one.
    ///
    /// # Errors
    /// The configuration is not valid.
    pub(crate) async fn initialize(&self, edit: Edit) -> Result<bool, RequestError> {
        let (user, edit) = (&self.0.client.identity.user, self.0.hashed_unchecked(edit).await?);
        loop {
            match self
                .0
                .service
                .agent
                .ask(SessionEvent::Initial { user: user.clone(), edit: edit.clone() })
                .await
            {
                Some(Answer::Ok) => return Ok(true),
                Some(Answer::Output(_)) => return Ok(false),
                Some(Answer::Refused(_)) => tokio::time::sleep(INITIALIZE_RETRY).await,
                answer => return Err(first_error(answer)),
            }
        }
    }

    /// Sends a notification, and returns whether it is stored. `queued` is called when its order is fixed.
    ///
    /// # Errors
    /// It violates a constraint or is too long, or the event log is busy.
    pub(crate) async fn notify(
        &self,
        application: &str,
        notification: Call,
        queued: impl FnOnce(),
    ) -> Result<bool, RequestError> {
        let events = &self.0.service.events;
        let receipt = events.offer(Some(self.event_of(application, notification).await?))?;
        queued();
        Ok(events.made_durable(receipt).await)
    }

    async fn event_of(
        &self,
        application: &str,
        notification: Call,
    ) -> Result<StreamEvent, RequestError> {
        let (view, notification) = (self.0.service.agent.view(), Arc::new(notification));
        let check = |tree: Tree| {
            let (schema, notification) =
                (Arc::clone(&self.0.service.server.schema), Arc::clone(&notification));
            self.0.work(move || checked_event(&schema, &tree, &notification))
        };
        let reads = parameter_reads(self.0.schema(), notification.operation);
        // An instance-identifier can refer to any state. Events are needed most when a part of the device
        // is broken, so all providers are asked only if running is not enough.
        if reads.contains(&None)
            && let Ok(event) = check(view.running.clone()).await
        {
            return Ok(event);
        }
        // A line card usually tells of its own entries, so it does not wait for the others.
        if let Some(near) = self
            .0
            .service
            .device
            .gather_near(application, &self.0.user, &Demand::reading(reads))
            .await
            && !near.reports.is_empty()
            && let Ok(event) =
                check(self.0.with_state(Arc::clone(&view), near.reports, true).await).await
        {
            return Ok(event);
        }
        match self.0.accessible_tree(Arc::clone(&view), &notification, None).await {
            Ok(tree) => self.0.check_constraints(&view, &notification, tree, checked_event).await,
            // This event may not need the provider that has failed.
            Err(error) => self
                .0
                .check_constraints(&view, &notification, view.running.clone(), checked_event)
                .await
                .or(Err(error)),
        }
    }
}
