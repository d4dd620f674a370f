//! Reads and requests of a client, whatever protocol it speaks.

use super::access::SessionAccess;
use super::device::Answered;
use super::{SessionService, not_ready};
use crate::agent::event::{Answer, Client, SessionEvent};
use crate::base::ids::SessionKey;
use crate::io::applications::registry::Registry;
use crate::io::clock;
use crate::io::doors::MemoryReservation;
use crate::io::service::AuthenticatedClient;
use crate::management::access::concealed;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::read::{Consistency, Read, Reading};
use crate::management::request::Edit;
use crate::management::request::ViewScope;
use crate::management::request::{ClientName, Datastore, Request};
use crate::management::view::{Counters, View};
use crate::nacm::rights::Rights;
use crate::yang::tree::Tree;
use std::sync::Arc;
use std::time::Duration;

/// The time after which a first configuration is offered again to a node that is still starting.
const INITIALIZE_RETRY: Duration = Duration::from_millis(100);

/// The answer of the agent, as far as the client may see it.
pub(super) struct ClientAnswer {
    /// `None` if the agent has ended.
    pub(super) answer: Option<Answer>,
    /// The applications that have not applied the change, although the ok has waited for them.
    pub(super) unapplied: Option<String>,
}

impl SessionService {
    pub(crate) fn applications(&self) -> &Registry {
        &self.applications
    }

    /// Runs a long task for a client on another thread.
    pub(crate) async fn work<T: Send + 'static>(
        &self,
        client: &AuthenticatedClient,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.computations.work(&Arc::from(&*client.identity.user), task).await
    }

    /// Opens a session. Its owner must call `end` for it.
    ///
    /// # Errors
    /// The reason why the agent refuses the session.
    pub(super) async fn open(
        &self,
        peer: &AuthenticatedClient,
        counters: Arc<Counters>,
    ) -> Result<SessionKey, String> {
        let client = Client {
            identity: peer.identity.clone(),
            transport: peer.transport,
            source_host: peer.source_host.clone(),
            login_time: clock::wall(),
            admin: peer.admin,
            counters,
        };
        match self.agent.ask(SessionEvent::Open(client)).await {
            Some(Answer::Opened(key)) => {
                self.events.tell(peer.session(key.id).start());
                Ok(key)
            }
            Some(Answer::Refused(reason)) => {
                tracing::warn!(user = peer.identity.user.as_str(), reason, "session refused");
                Err(reason)
            }
            Some(
                Answer::Ok
                | Answer::Provisional
                | Answer::Errors(_)
                | Answer::Output(_)
                | Answer::Permit(_)
                | Answer::Earlier(..)
                | Answer::Admitted(_),
            )
            | None => Err("the node is shutting down".to_owned()),
        }
    }

    /// Does the same, with the error for a request that needs the session.
    pub(crate) async fn open_as(
        &self,
        peer: &AuthenticatedClient,
    ) -> Result<SessionKey, RequestError> {
        self.open(peer, Arc::default()).await.map_err(not_ready)
    }

    /// Returns a read with the data that answer it: the newest ones, as far as the user may read them.
    pub(super) async fn reading(
        &self,
        access: &mut SessionAccess<'_>,
        read: Read,
        stated: Option<Consistency>,
        scope: ViewScope,
    ) -> Result<Reading, RequestError> {
        let wanted = stated.unwrap_or(self.limits.reads.consistency);
        let mut consistency = read.reads_running(&self.server.schema).then_some(wanted);
        if read.datastore() == Some(Datastore::Candidate) && !access.is_recovery() {
            // The candidate belongs to this node, but the rules for it do not.
            consistency.get_or_insert(Consistency::Leased);
        }
        // An operator who repairs a member that is cut off must see the data that it uses.
        let is_repair =
            scope.is_local && scope.member.is_none() && access.is_recovery() && stated.is_none();
        let mut view =
            match self.usable_view().filter(|view| is_repair && view.cluster.leader.is_none()) {
                Some(view) => view,
                None => self.newest(consistency).await?,
            };
        let (module, operation) = read.name();
        let rights = access.begin(&view, module, operation).await?;
        if let Some(running) = view.provisional.clone().filter(|_| is_repair) {
            view = Arc::new(View { running, ..View::clone(&view) });
        }
        if scope != ViewScope::default() {
            view = Arc::new(View { running: view.running_in(&scope)?, ..View::clone(&view) });
        }
        if let Some((rights, datastore)) = rights.clone().zip(read.datastore()) {
            view = access.readable(&view, rights, datastore).await?;
        }
        Ok(Reading { read, server: Arc::clone(&self.server), view, rights, device: Vec::new() })
    }

    /// Answers a read under access control. Also returns the revision of running.
    ///
    /// # Errors
    /// The error that a NETCONF client would get.
    pub(crate) async fn read_as(
        &self,
        client: &AuthenticatedClient,
        read: Read,
        consistency: Option<Consistency>,
    ) -> Result<(Answered, u64), RequestError> {
        let mut access = SessionAccess::new(self, client);
        let reading = self.reading(&mut access, read, consistency, ViewScope::default()).await;
        let reading = reading.inspect_err(|error| access.note(std::slice::from_ref(error)))?;
        let revision = reading.view.cluster.revision;
        Ok((self.answer(&Arc::from(&*client.identity.user), reading).await?, revision))
    }

    /// Does the same from `running` in place of the datastore, and without access control.
    pub(crate) async fn read_from(
        &self,
        client: &AuthenticatedClient,
        read: Read,
        running: Tree,
    ) -> Result<(Answered, u64), RequestError> {
        let view = Arc::new(View { running, ..View::clone(&self.agent.view()) });
        let reading = Reading {
            read,
            server: Arc::clone(&self.server),
            view,
            rights: None,
            device: Vec::new(),
        };
        let revision = reading.view.cluster.revision;
        Ok((self.answer(&Arc::from(&*client.identity.user), reading).await?, revision))
    }

    /// Carries out a request under access control. Returns the applications that have not applied it.
    ///
    /// # Errors
    /// The first error that a NETCONF client would get.
    pub(crate) async fn request_as(
        &self,
        client: &AuthenticatedClient,
        session: SessionKey,
        request: Request,
        transaction: Option<ClientName>,
    ) -> Result<Option<String>, RequestError> {
        let mut access = SessionAccess::new(self, client);
        let rights = access.begin_request(&request).await;
        let rights = rights.inspect_err(|error| access.note(std::slice::from_ref(error)))?;
        let request = self.hash_passwords(&Arc::from(&*client.identity.user), request).await?;
        let (message_id, scope) = (String::new(), ViewScope::default());
        let event = SessionEvent::Request { session, message_id, request, transaction, scope };
        let ClientAnswer { answer, unapplied } = self.ask(&access, event, rights, None).await;
        match answer {
            Some(Answer::Ok) => Ok(unapplied),
            answer => Err(first_error(answer)),
        }
    }

    /// Offers the first configuration, and returns whether it is written. Waits until it is known
    /// whether the cluster has one.
    ///
    /// # Errors
    /// The configuration is not valid.
    pub(crate) async fn initialize(
        &self,
        client: &AuthenticatedClient,
        edit: Edit,
    ) -> Result<bool, RequestError> {
        let user = &client.identity.user;
        let request = Request::EditData { target: Datastore::Running, edit };
        let mut request = self.hash_passwords(&Arc::from(&**user), request).await?;
        let edit = request.edit_mut().map(std::mem::take).unwrap_or_default();
        loop {
            match self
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

    /// Sends a request to the agent, and returns its answer as far as `rights` permit. An ok waits for
    /// the applications that have asked for that.
    pub(super) async fn ask(
        &self,
        access: &SessionAccess<'_>,
        event: SessionEvent,
        rights: Option<Arc<Rights>>,
        memory: Option<Arc<MemoryReservation>>,
    ) -> ClientAnswer {
        let awaited = match &event {
            SessionEvent::Request { session, .. } | SessionEvent::Cluster { session, .. } => {
                self.applications.begin_request(session.id)
            }
            SessionEvent::Open(_)
            | SessionEvent::Read { .. }
            | SessionEvent::Join(_)
            | SessionEvent::Initial { .. }
            | SessionEvent::Attend(_)
            | SessionEvent::Earlier(_)
            | SessionEvent::Ended(_) => None,
        };
        let changes_running =
            matches!(&event, SessionEvent::Request { request, .. } if request.changes_running());
        let mut unapplied = None;
        let answer = match self.agent.ask_counted(event, memory).await {
            Some(Answer::Errors(mut errors)) => {
                access.name_operation(&mut errors);
                access.note(&errors);
                Some(Answer::Errors(match rights {
                    Some(rights) => concealed(errors, &rights),
                    None => errors,
                }))
            }
            Some(Answer::Refused(why)) => Some(Answer::Errors(vec![not_ready(why)])),
            answer => {
                if let Some(awaited) = awaited {
                    unapplied = awaited.unapplied(changes_running).await;
                }
                answer
            }
        };
        ClientAnswer { answer, unapplied }
    }
}

pub(super) fn first_error(answer: Option<Answer>) -> RequestError {
    match answer {
        Some(Answer::Errors(mut errors)) if !errors.is_empty() => errors.swap_remove(0),
        Some(_) | None => {
            let message = "the agent has ended, so the outcome of the request is not known";
            RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
                .tagged("quorate:outcome-unknown")
        }
    }
}
