//! The connection of one application, from `attach` to its end.

use super::ApplicationService;
use super::input::MessageReader;
use super::listening::{NotificationListener, notification_nodes, report_subscribers};
use super::requests::{ApplicationUser, is_for_agent, report_of_device};
use super::trace;
use crate::app_host::delivery::action_loop::ActionLoop;
use crate::app_host::delivery::history::RunningHistory;
use crate::app_host::delivery::record::ApplicationRecord;
use crate::app_host::delivery::registration::AppRegistration;
use crate::app_host::link::ApplicationLink;
use crate::app_host::output::QueuedMessage;
use crate::app_host::{Offered, UnconfirmedPush};
use crate::app_protocol::attach::{Attach, has_subscriptions, name_in, welcome};
use crate::app_protocol::generated_types::{Withheld, check_types};
use crate::app_protocol::message::{self, ApplicationRequest, ReceivedMessage, invalid};
use crate::app_protocol::offers::Offers;
use crate::app_protocol::upgrade::offered_paths::without_later_paths;
use crate::limits::{
    APPLICATION_ATTACH_TIMEOUT_S, APPLICATION_LINE_BYTES_MAX, APPLICATION_REQUESTS_MAX,
    APPLICATION_STOP_MS,
};
use crate::runtime::network::connection::AuthenticatedClient;
use crate::runtime::tasks::boxed;
use crate::service::ClientSession;
use quorate_cluster::agent::event::EndCause;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::yang::schema::NodeId;
use std::future::pending;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// A connection before and after its `attach`.
pub(super) struct ApplicationConnection<'a> {
    pub(super) service: &'a ApplicationService,
    pub(super) client: &'a AuthenticatedClient,
    pub(super) process: Option<u32>,
    pub(super) outbox: mpsc::Sender<QueuedMessage>,
}

/// An attached application. Dropping it ends everything that the application takes part in.
struct AttachedApplication {
    user: Arc<ApplicationUser>,
    /// `None` unless the application takes part. It is dropped before the name becomes free.
    offered: Option<Offered>,
    /// `None` unless the application takes part.
    registration: Option<AppRegistration>,
    listening: Option<NotificationListener>,
    /// The notifications about whose subscribers it is told.
    supervised: Vec<Vec<NodeId>>,
    protocol: u64,
}

/// The reason why a connection ends.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("it has closed the connection")]
    Closed,
    /// The application may still read.
    #[error("it has stopped sending")]
    EndOfInput,
    /// The application has broken the protocol or a limit.
    #[error("{0}")]
    Violation(message::ConnectionError),
    #[error("its session has ended")]
    SessionEnded,
    #[error("the node is shutting down")]
    Shutdown,
}

/// A request, and its share of the limit of unanswered requests.
type Admitted = (ApplicationRequest, OwnedSemaphorePermit);

impl ApplicationConnection<'_> {
    /// Serves the application until the connection must end. `gone` completes when the application
    /// can no longer be written to.
    pub(super) async fn serve(
        &self,
        reader: &mut MessageReader,
        gone: impl Future<Output = CloseReason>,
    ) -> CloseReason {
        let mut shutdown = self.service.shutdown.clone();
        let mut gone = std::pin::pin!(gone);
        let attach =
            timeout(Duration::from_secs(APPLICATION_ATTACH_TIMEOUT_S), self.attach(reader));
        let attached = tokio::select! {
            close_reason = &mut gone => return close_reason,
            () = shutdown.requested() => return CloseReason::Shutdown,
            attached = attach => match attached {
                Ok(Ok(attached)) => attached,
                Ok(Err(close_reason)) => return close_reason,
                Err(_) => {
                    let reason = format!("no attach within {APPLICATION_ATTACH_TIMEOUT_S} s");
                    return CloseReason::Violation(reason.into());
                }
            },
        };
        let user = Arc::clone(&attached.user);
        let mut gone = std::pin::pin!(async { gone.await.recorded(&user.link) });
        // The application gets the revisions that wait for it, if it is fast enough.
        let stopping = async {
            shutdown.requested().await;
            if let Some(mailbox) = &user.mailbox {
                mailbox.close();
                sleep(Duration::from_millis(APPLICATION_STOP_MS)).await;
            }
        };
        let (for_agent, mut requests) = mpsc::channel(APPLICATION_REQUESTS_MAX);
        let mut others = JoinSet::new();
        let taking_part = async {
            let close_reason = tokio::select! {
                biased;
                close_reason = self.read(reader, &attached, for_agent, &mut others) => close_reason,
                close_reason = self.follow(&attached) => close_reason,
                close_reason = Box::pin(attached.listen()) => close_reason,
            };
            let close_reason = close_reason.recorded(&user.link);
            drop(attached);
            close_reason
        };
        // An application that has only stopped sending still gets its responses.
        let answering = async {
            let in_order = async {
                while let Some(request) = requests.recv().await {
                    answer(&user, &self.outbox, request).await;
                }
            };
            tokio::join!(taking_part, in_order).0
        };
        let mut end_cause = EndCause::Closed;
        let close_reason = tokio::select! {
            biased;
            close_reason = answering => if let CloseReason::Closed = close_reason {
                // If a message could not be sent, the writer knows why.
                timeout(Duration::ZERO, &mut gone).await.unwrap_or(close_reason)
            } else {
                close_reason
            },
            close_reason = &mut gone => close_reason,
            () = stopping => CloseReason::Shutdown,
            cause = user.session.ended() => {
                end_cause = cause;
                CloseReason::SessionEnded
            }
        };
        user.session.end(end_cause).await;
        if let CloseReason::EndOfInput = close_reason {
            tokio::select! { _ = others.join_all() => {}, _ = gone => {}, () = shutdown.requested() => {} }
        }
        close_reason
    }

    /// Answers requests until one of them is a successful `attach`.
    async fn attach(&self, reader: &mut MessageReader) -> Result<AttachedApplication, CloseReason> {
        let sessions = &self.service.sessions;
        let schema = &sessions.server().schema;
        loop {
            let message =
                reader.next().await.map_err(CloseReason::Violation)?.ok_or(CloseReason::Closed)?;
            let ReceivedMessage::Request(ApplicationRequest { id, method, params }) = message
            else {
                continue;
            };
            let attached = if method == "attach" {
                trace::record_attach(&reader.tap, &id, &params);
                self.admit(&params).await
            } else {
                Err(invalid("the first request must be attach"))
            };
            let line = match &attached {
                Ok(AttachedApplication { protocol, .. }) => {
                    message::response(&id, &welcome(schema, &self.service.node_name, *protocol))
                }
                Err(error) => {
                    let (account, reason) = (self.client.identity.user.as_str(), &error.message);
                    tracing::warn!(
                        account,
                        process = self.process,
                        reason,
                        "refused an application"
                    );
                    message::refusal(&id, error, schema)
                }
            };
            self.outbox
                .send(QueuedMessage::Line(line))
                .await
                .map_err(|_closed| CloseReason::Closed)?;
            if let Ok(attached) = attached {
                return Ok(attached);
            }
        }
    }

    fn link(&self, name: &str, registration: Option<&AppRegistration>) -> ApplicationLink {
        let record = match registration {
            Some(registration) => Arc::clone(&registration.record),
            None => Arc::new(ApplicationRecord::new(name, Arc::default())),
        };
        let account = self.client.identity.user.to_string();
        record.update(|it| (it.process, it.account) = (self.process, Some(account)));
        ApplicationLink::new(name, record, self.outbox.clone())
    }

    async fn admit(&self, params: &str) -> Result<AttachedApplication, RequestError> {
        let ApplicationService { sessions, rules, .. } = self.service;
        let mut session = ClientSession::new(sessions, self.client.clone());
        let (served, offered) = (&sessions.server().schema, sessions.server().offered());
        let withheld = self.check_generated_code(&session, params).await?;
        let fitted = offered.map(|offered| without_later_paths(params, served, offered, &withheld));
        let params = fitted.as_deref().unwrap_or(params);
        let (mut attach, models) = Attach::with_its_models(served, params, withheld.changes)?;
        let offered_server = attach.trial.as_ref().map(|_| sessions.server().with_schema(&models));
        let name = attach.name.clone();
        let (mut registration, mut offers, protocol) = (None, None, attach.protocol);
        session.follows_changes = !attach.subscriptions.is_empty();
        let takes_part = rules.admit(&attach, &self.client.identity).inspect_err(|error| {
            sessions.applications().record_refused_attach(&name, &error.message);
            if error.tag == ErrorTag::AccessDenied {
                session.log_denial("attach", None);
            }
        })?;
        let listening = NotificationListener::begin(&session, &attach.notifications).await?;
        let supervised = notification_nodes(&session, &attach.subscribers)?;
        if takes_part {
            let schema = Arc::clone(&models);
            let analyse = move || {
                attach.find_influences(&schema);
                attach
            };
            let attach = session.work(analyse).await;
            offers = Some(Offers::parse(&sessions.server().schema, params)?);
            registration = Some(sessions.applications().register(
                &models,
                attach,
                self.process.and_then(process_name),
            )?);
        }
        let link = self.link(&name, registration.as_ref());
        session.application = Some(link.clone());
        let user = ApplicationUser {
            session,
            rules: Arc::clone(rules),
            link,
            mailbox: registration.as_ref().map(|registration| Arc::clone(&registration.mailbox)),
            awaited_validation: 0.into(),
            offered_server,
        };
        let offered = offers.map(|it| sessions.device().attach(&user.link, it)).transpose();
        if let (Err(_), Some(registration)) = (&offered, &mut registration) {
            registration.revert();
        }
        let offered = offered?;
        if let Some(registration) = &registration {
            registration.confirm();
            sessions.applications().remember_providers(sessions.device());
            sessions.set_validator(&name, registration.attach.validator_options()).await;
            let (account, process) = (self.client.identity.user.as_str(), self.process);
            tracing::info!(application = name, account, process, "application attached");
        }
        user.session.log_login();
        Ok(AttachedApplication {
            user: Arc::new(user),
            offered,
            registration,
            listening,
            supervised,
            protocol,
        })
    }

    async fn check_generated_code(
        &self,
        session: &ClientSession,
        params: &str,
    ) -> Result<Withheld, RequestError> {
        if !params.contains("\"types\"") {
            return Ok(Withheld::default());
        }

        let schema = Arc::clone(session.schema());
        let text = params.to_owned();
        let checked = session.work(move || check_types(&schema, &text)).await;
        let Ok(application) = name_in(params) else { return checked };

        match &checked {
            Ok(withheld) => {
                for (operation, reason) in &withheld.operations {
                    tracing::warn!(
                        application,
                        operation,
                        reason,
                        "an operation waits for the switch of models"
                    );
                }
            }
            Err(error) => {
                let applications = self.service.sessions.applications();
                if has_subscriptions(params) && self.service.rules.trusts(&self.client.identity) {
                    applications.record_mismatch(&application, &error.message);
                }
                applications.record_refused_attach(&application, &error.message);
            }
        }
        checked
    }

    /// Reads messages, and hands them on. It stops reading while too many requests have no response.
    async fn read(
        &self,
        reader: &mut MessageReader,
        AttachedApplication { user, offered, registration, .. }: &AttachedApplication,
        for_agent: mpsc::Sender<Admitted>,
        others: &mut JoinSet<()>,
    ) -> CloseReason {
        // Each request takes an equal share of the bytes, or its length if that is more.
        let unanswered = Arc::new(Semaphore::new(APPLICATION_LINE_BYTES_MAX * 2));
        let share = APPLICATION_LINE_BYTES_MAX * 2 / APPLICATION_REQUESTS_MAX;
        let (_, mut last_event) = oneshot::channel();
        loop {
            let request = match reader.next().await {
                Ok(Some(ReceivedMessage::Request(request))) => request,
                Ok(Some(ReceivedMessage::Response(id, chunk))) => {
                    user.link.received(id, chunk).await;
                    continue;
                }
                Ok(Some(ReceivedMessage::Progress(id, text))) => {
                    user.link.progressed(id, &text);
                    continue;
                }
                Ok(Some(ReceivedMessage::Ignored)) => continue,
                Ok(None) => {
                    // Let the follower take the last answer, which the agent would otherwise miss.
                    tokio::task::yield_now().await;
                    return CloseReason::EndOfInput;
                }
                Err(error) => return CloseReason::Violation(error),
            };
            let bytes = u32::try_from(request.params.len().max(share)).unwrap_or(u32::MAX);
            let Ok(permit) = Arc::clone(&unanswered).acquire_many_owned(bytes).await else {
                return CloseReason::Closed;
            };
            while others.try_join_next().is_some() {}

            if let Some(offered) = offered.as_ref().filter(|_| request.method == "state") {
                // Pushed state is applied in order, and never waits behind an edit.
                let pushed = offered.push(request.params).await;
                let waits = matches!(pushed, Ok(Some(_)));
                let response =
                    respond_to_push(Arc::clone(user), self.outbox.clone(), request.id, pushed);
                if waits {
                    // Its verdicts must be read while the other members get the state.
                    others.spawn(boxed(async move { drop((response.await, permit)) }));
                } else if !response.await {
                    return CloseReason::Closed;
                }
            } else if matches!(&*request.method, "applied" | "lost" | "discarded") {
                let response =
                    Box::pin(report_of_device(user, registration.as_ref(), &request)).await;
                if self.outbox.send(QueuedMessage::Line(response)).await.is_err() {
                    return CloseReason::Closed;
                }
            } else if request.method == "notify" {
                let (done, next) = oneshot::channel();
                let previous = std::mem::replace(&mut last_event, next);
                let (user, outbox) = (Arc::clone(user), self.outbox.clone());
                others.spawn(boxed(async move {
                    // If the connection has ended, nobody needs the response.
                    drop(outbox.send(user.notify(request, previous, done).await).await);
                    drop(permit);
                }));
            } else if request.method == "trace" {
                // A trace of a trace would never end.
                reader.tap.name("");
                let trace =
                    trace::serve(Arc::clone(user), Arc::clone(&self.service.traces), request);
                others.spawn(boxed(async move { drop((trace.await, permit)) }));
            } else if is_for_agent(&request) {
                // The receiver lives as long as this loop.
                for_agent.send((request, permit)).await.unwrap_or_default();
            } else {
                let (user, outbox) = (Arc::clone(user), self.outbox.clone());
                others.spawn(boxed(async move { answer(&user, &outbox, (request, permit)).await }));
            }
        }
    }

    async fn follow(
        &self,
        AttachedApplication { user, registration, .. }: &AttachedApplication,
    ) -> CloseReason {
        let Some(registration) = registration else { return pending().await };
        let schema = Arc::clone(&user.server_of_changes().schema);
        let history = RunningHistory { schema, ..user.session.service().running_history() };
        let follower = ActionLoop::new(registration, &user.link, &history, &user.session);
        follower.run().await.map_or(CloseReason::Closed, |()| CloseReason::Shutdown)
    }
}

impl AttachedApplication {
    async fn listen(&self) -> CloseReason {
        tokio::select! {
            close_reason = self.pass_events() => close_reason,
            close_reason = report_subscribers(&self.user.session, &self.user.link, &self.supervised) => close_reason,
        }
    }

    async fn pass_events(&self) -> CloseReason {
        let Some(listening) = &self.listening else { return pending().await };
        listening
            .run(&self.user.session, &self.user.link)
            .await
            .unwrap_or_else(|error| CloseReason::Violation(error.to_string().into()))
    }
}

/// Returns a name for a process that no process of another boot has.
fn process_name(process: u32) -> Option<String> {
    static BOOT: LazyLock<Option<String>> =
        LazyLock::new(|| std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok());
    // The id of a process in another namespace is 0.
    BOOT.as_ref().filter(|_| process != 0).map(|boot| format!("{}/{process}", boot.trim()))
}

async fn answer(user: &ApplicationUser, outbox: &mpsc::Sender<QueuedMessage>, admitted: Admitted) {
    let (request, _until_answered) = admitted;
    let response = user.answer(request).await;
    drop(user.session.take_copies());
    // If the connection is closed, nobody needs the response.
    outbox.send(response).await.unwrap_or_default();
}

/// Sends the response to the request `state`. Returns false if the connection is closed.
async fn respond_to_push(
    user: Arc<ApplicationUser>,
    outbox: mpsc::Sender<QueuedMessage>,
    id: String,
    pushed: Result<Option<UnconfirmedPush>, RequestError>,
) -> bool {
    let outcome = match pushed {
        Ok(Some(unconfirmed)) => unconfirmed.confirmed().await,
        other => other.map(drop),
    };
    let line = match outcome {
        Ok(()) => message::response(&id, "{}"),
        Err(error) => message::refusal(&id, &error, user.session.schema()),
    };
    outbox.send(QueuedMessage::Line(line)).await.is_ok()
}

impl CloseReason {
    /// Records a violation of the protocol as the last error of the application.
    fn recorded(self, link: &ApplicationLink) -> Self {
        if let Self::Violation(_) = self {
            link.set_last_error(&format!("lost its connection: {self}"));
        }
        self
    }
}

impl Drop for AttachedApplication {
    fn drop(&mut self) {
        self.user.link.close();
        if self.registration.is_some() {
            tracing::info!(application = self.user.link.name(), "application disconnected");
        }
    }
}
