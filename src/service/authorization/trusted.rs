//! The requests that access control does not cover. Only the software of the device may make them.

use crate::app_protocol::accounts::AccountRules;
use crate::app_protocol::call_home::HomeTarget;
use crate::app_protocol::calls::checked_event;
use crate::app_protocol::coverage::{Gaps, served_by_agent};
use crate::runtime::clock;
use crate::service::ClientSession;
use crate::service::events::reader::SharedRecord;
use crate::service::operations::CheckedConfiguration;
use crate::service::write::requests::first_error;
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_cluster::notification::event::StreamEvent;
use quorate_model::base::ids::SessionId;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::filter::demand::Demand;
use quorate_model::state::operational::applications::HomeTargetState;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::validate::operation::parameter_reads;
use std::sync::Arc;
use std::time::Duration;

/// The time after which a first configuration is offered again to a node that is still starting.
const INITIALIZE_RETRY: Duration = Duration::from_millis(100);

/// A session whose account the settings trust.
pub(crate) struct Trusted<'a> {
    session: &'a ClientSession,
}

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
            return Ok(Trusted { session: self });
        }

        self.log_denial(action, None);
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
        let user = &self.session.client.identity.user;
        let edit = self.session.hashed_unchecked(edit).await?;

        loop {
            let offer = SessionEvent::Initial { user: user.clone(), edit: edit.clone() };
            match self.session.service.agent.request(offer).await {
                Some(Answer::Ok) => return Ok(true),
                Some(Answer::Output(_)) => return Ok(false),
                Some(Answer::Refused(_)) => tokio::time::sleep(INITIALIZE_RETRY).await,
                answer => return Err(first_error(answer)),
            }
        }
    }

    /// Returns the parts of the models that no connected application serves.
    pub(crate) async fn gaps(&self) -> Gaps {
        let service = &self.session.service;
        let schema = Arc::clone(self.session.schema());
        let mut followed = service.applications().followed_nodes();
        let mut served = service.device.served_nodes();

        let own = served_by_agent(&schema, service.accounts.policy().has_configured_trust);
        followed.extend(own.iter().copied().map(Some));
        served.extend(own.into_iter().filter(|node| !schema.node(*node).config));

        self.session.work(move || Gaps::find(&schema, &followed, &served)).await
    }

    /// Sends a notification, and returns whether it is stored. `queued` is called when its order is
    /// fixed.
    ///
    /// # Errors
    /// It violates a constraint or is too long, or the event log is busy.
    pub(crate) async fn notify(
        &self,
        application: &str,
        notification: Call,
        queued: impl FnOnce(),
    ) -> Result<bool, RequestError> {
        let event = self.event_of(application, notification).await?;

        let events = &self.session.service.events;
        let receipt = events.offer(Some(event))?;
        queued();

        Ok(events.made_durable(receipt).await)
    }

    /// Sends a notification to the subscriptions of one session, after the events before it.
    ///
    /// # Errors
    /// As `notify`, or the session has no subscription, or does not read.
    pub(crate) async fn notify_session(
        &self,
        application: &str,
        notification: Call,
        session: SessionId,
    ) -> Result<(), RequestError> {
        let service = &self.session.service;
        let event = self.event_of(application, notification).await?;

        let position = service.events.caught_up().await?;
        let event = StreamEvent { time: clock::event_time(), ..event };
        service.subscribers.send(session, &Arc::new(SharedRecord::unstored(position, event)))
    }

    /// Replaces the targets of an application, if new ones are given. Returns their status.
    ///
    /// # Errors
    /// The node lacks a transport, or has too many targets. Then nothing has changed.
    pub(crate) fn call_home(
        &self,
        application: &str,
        targets: Option<Vec<HomeTarget>>,
    ) -> Result<Vec<HomeTargetState>, RequestError> {
        let table = self.session.service.home_targets();
        if let Some(targets) = targets {
            let record = self.session.record("call-home");
            let replaced = table.replace(application, targets);
            record.finish(&replaced);
            replaced?;
        }
        Ok(table.statuses().into_iter().filter(|it| it.application == application).collect())
    }

    /// Checks the constraints of a notification. It asks as few providers as possible for that.
    async fn event_of(
        &self,
        application: &str,
        notification: Call,
    ) -> Result<StreamEvent, RequestError> {
        let session = self.session;
        let view = session.service.agent.view();
        let notification = Arc::new(notification);
        let check = |tree: Tree| {
            let schema = Arc::clone(session.schema());
            let notification = Arc::clone(&notification);
            session.work(move || checked_event(&schema, &tree, &notification))
        };

        // An instance-identifier can refer to any state. Events are needed most when a part of the
        // device is broken, so all providers are asked only if running is not enough.
        let reads = parameter_reads(session.schema(), notification.operation);
        if reads.contains(&None)
            && let Ok(event) = check(view.running.clone()).await
        {
            return Ok(event);
        }

        // A line card usually reports on its own entries, so it does not wait for the others.
        let demand = Demand::reading(reads);
        if let Some(near) =
            session.service.device.gather_near(application, &session.user, &demand).await
            && !near.reports.is_empty()
        {
            let tree = session
                .with_state(Arc::clone(&view), near.reports, CheckedConfiguration::InUse)
                .await;
            if let Ok(event) = check(tree).await {
                return Ok(event);
            }
        }

        match session.accessible_tree(Arc::clone(&view), &notification, None).await {
            Ok(tree) => session.check_constraints(&view, &notification, tree, checked_event).await,
            Err(provider_error) => {
                // This event may not need the provider that has failed.
                let running = view.running.clone();
                let checked =
                    session.check_constraints(&view, &notification, running, checked_event).await;
                checked.or(Err(provider_error))
            }
        }
    }
}
