//! The session of one client, from its opening to its end.

use super::SessionService;
use super::authorization::revocation::AccessWatch;
use crate::app_host::link::ApplicationLink;
use crate::app_host::progress::Progress;
use crate::limits::{DRAIN_TIMEOUT_S, SESSION_END_TIMEOUT_S, SHORT_UPDATE_STEPS};
use crate::runtime::clock;
use crate::runtime::memory::read_copies::CountedCopies;
use crate::runtime::network::admission::{MemoryAccount, MemoryReservation};
use crate::runtime::network::connection::{AuthenticatedClient, SessionRefusal};
use crate::runtime::tasks::spawn;
use quorate_cluster::agent::event::{Answer, Client, EndCause, SessionEvent};
use quorate_model::base::ids::{SessionId, SessionKey};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::nacm::rights::Rights;
use quorate_model::request::error::{RequestError, not_ready};
use quorate_model::state::view::Counters;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::secrets::values::SecretValues;
use quorate_model::yang::tree::Seed;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex, Weak};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// The id in the hello of a health check.
const PROBE_ID: SessionId = SessionId(u32::MAX);
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// The only way for a front end to read, write, call and subscribe. Each of these checks the access
/// rules, and logs a denial.
///
/// The agent learns of the session in `run`, or else at its first request. Then its owner must call
/// `end`.
pub(crate) struct ClientSession {
    pub(super) service: SessionService,
    pub(super) client: AuthenticatedClient,
    pub(super) user: Arc<str>,
    /// The rights at the last request, while they are kept for their class.
    pub(super) known_rights: Mutex<Weak<Rights>>,
    /// The id of the session on another member that has relayed a request to this one.
    pub(super) id_elsewhere: Option<SessionId>,
    pub(super) access_watch: Mutex<AccessWatch>,
    /// True if the client is connected to another member.
    pub(super) is_relayed: bool,
    /// True if the agent never learns of the session. It can only read.
    pub(super) is_probe: bool,
    /// True for an application with subscriptions. Its requests may come from its hooks, so they never
    /// wait for the hooks of other members.
    pub(crate) follows_changes: bool,
    /// The connection of the application that is the client.
    pub(crate) application: Option<ApplicationLink>,
    /// True if it serves a configured subscription.
    pub(super) is_configured: bool,
    /// False for the sessions of HTTP, which come and go with its requests, and for internal ones.
    pub(super) ends_with_logout: AtomicBool,
    /// Counts the denials and other failures that have an audit line.
    pub(super) logged_failures: AtomicU32,
    /// Counts the reads that were answered from data that may be old.
    pub(super) stale_reads: AtomicU32,
    /// The guard of the replies that are not written yet.
    pub(super) unwritten: Mutex<Weak<watch::Sender<()>>>,
    /// The buffer for the progress text of the running operation, while the front end shows it.
    pub(super) progress: Mutex<Weak<Progress>>,
    /// The copies that the open request holds for its reply.
    pub(super) copies: Mutex<Option<Arc<CountedCopies>>>,
    /// The secrets in the edits of this client.
    pub(super) sent_secrets: Mutex<SecretValues>,
    counters: Arc<Counters>,
    stage: watch::Sender<Stage>,
}

/// The state of the session in the agent.
#[derive(Clone)]
enum Stage {
    NotOpened,
    Opening,
    Open(SessionKey),
    Refused(String),
}

impl ClientSession {
    /// Creates the session of a client that a transport has authenticated.
    pub(crate) fn new(service: &SessionService, client: AuthenticatedClient) -> Self {
        Self {
            service: service.clone(),
            user: Arc::from(&*client.identity.user),
            client,
            known_rights: Mutex::default(),
            id_elsewhere: None,
            is_relayed: false,
            is_probe: false,
            follows_changes: false,
            application: None,
            is_configured: false,
            ends_with_logout: AtomicBool::new(false),
            logged_failures: AtomicU32::new(0),
            stale_reads: AtomicU32::new(0),
            access_watch: Mutex::default(),
            unwritten: Mutex::default(),
            sent_secrets: Mutex::default(),
            progress: Mutex::default(),
            copies: Mutex::default(),
            counters: Arc::default(),
            stage: watch::Sender::new(Stage::NotOpened),
        }
    }

    /// Creates a session for a health check. It has no events and no audit lines.
    pub(crate) fn probe(service: &SessionService, client: AuthenticatedClient) -> Self {
        Self { is_probe: true, ..Self::new(service, client) }
    }

    /// Returns the parts that all sessions share.
    pub(crate) fn service(&self) -> &SessionService {
        &self.service
    }

    /// Returns the client.
    pub(crate) fn client(&self) -> &AuthenticatedClient {
        &self.client
    }

    /// Returns the compiled models.
    pub(crate) fn schema(&self) -> &Arc<Schema> {
        &self.service.server.schema
    }

    /// Returns the seed for trees that are used together with running.
    pub(crate) fn seed(&self) -> Seed {
        self.service.agent.view().running.seed
    }

    /// Returns the counters of RFC 6022 for this session.
    pub(crate) fn counters(&self) -> Arc<Counters> {
        Arc::clone(&self.counters)
    }

    /// Returns a new account for the memory of received data.
    pub(crate) fn memory(&self) -> MemoryAccount {
        self.service.admission.account(self.client.owner())
    }

    /// Returns the id, if the session is open.
    pub(crate) fn id(&self) -> Option<SessionId> {
        match *self.stage.borrow() {
            Stage::Open(key) => Some(key.id),
            _ => self.id_elsewhere,
        }
    }

    /// Returns whether the agent knows this session by `key`.
    pub(super) fn has_key(&self, key: SessionKey) -> bool {
        matches!(*self.stage.borrow(), Stage::Open(own) if own == key)
    }

    /// Runs a long task on another thread, in a queue that is fair among users.
    pub(crate) async fn work<T: Send + 'static>(
        &self,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.service.computations.work(&self.user, task).await
    }

    /// Runs a task with at most so many steps. It begins again on another thread if it takes more
    /// than a few.
    pub(crate) async fn within<T: Send + 'static>(
        &self,
        steps_max: u64,
        task: impl Fn(&Steps<'_>) -> Result<T, Stopped> + Send + 'static,
    ) -> Result<T, Stopped> {
        if let Ok(result) = task(&Steps::only(SHORT_UPDATE_STEPS)) {
            return Ok(result);
        }
        self.work(move || task(&Steps::only(steps_max))).await
    }

    /// Parses a long message on another thread. Its memory stays reserved until that is done.
    pub(crate) async fn parse<T: Send + 'static>(
        &self,
        parse: impl FnOnce() -> T + Send + 'static,
        memory: Arc<MemoryReservation>,
    ) -> T {
        self.service.computations.parse(&self.user, parse, memory).await
    }

    /// Opens the session, runs a conversation, and ends the session. The conversation is cut short
    /// if the session is killed, the node stops, or `gone` completes. So a reply can stay
    /// incomplete.
    ///
    /// # Errors
    /// The agent refuses the session.
    pub(crate) async fn run<F: Future<Output = EndCause>>(
        &self,
        gone: impl Future<Output = ()>,
        conversation: impl FnOnce(SessionId) -> F,
    ) -> Result<EndCause, SessionRefusal> {
        if self.is_probe {
            let conversation =
                timeout(PROBE_TIMEOUT, catch_panic(Box::pin(conversation(PROBE_ID))));
            return Ok(conversation.await.ok().flatten().unwrap_or(EndCause::Failed));
        }

        // Subscribe before the session is open, so that no event about it is missed.
        let mut ends = self.service.agent.session_ends();
        let id = self.open().await.map_err(|error| SessionRefusal(error.message))?.id;

        let session = id.0;
        let user = &*self.user;
        tracing::debug!(session, user, source = self.client.source_host, "session opened");
        self.log_login();

        let drained = async {
            self.service.shutdown().requested().await;
            tokio::time::sleep(Duration::from_secs(DRAIN_TIMEOUT_S)).await;
        };
        let cause = tokio::select! {
            biased;
            cause = ends.wait_for(id) => cause,
            () = gone => EndCause::Dropped,
            () = Box::pin(self.revoked()) => EndCause::Revoked,
            () = drained => EndCause::Shutdown,
            cause = catch_panic(Box::pin(conversation(id))) => cause.unwrap_or_else(|| {
                tracing::error!(session, "closed a session because of a panic, the node continues");
                EndCause::Failed
            }),
        };

        if cause.is_abnormal() {
            self.service.server.statistics.session_dropped();
        }
        self.end(cause).await;
        Ok(cause)
    }

    /// Opens the session, unless it is open. A task of its own does it, so that a session is never
    /// forgotten because its connection ends meanwhile.
    ///
    /// # Errors
    /// The agent refuses the session for now.
    pub(crate) async fn open(&self) -> Result<SessionKey, RequestError> {
        if self.is_probe {
            return Err(RequestError::not_supported("a health check can only read"));
        }

        let begins = self.stage.send_if_modified(|stage| {
            let begins = matches!(stage, Stage::NotOpened | Stage::Refused(_));
            if begins {
                *stage = Stage::Opening;
            }
            begins
        });

        if begins {
            let opening = open_in_agent(self.service.clone(), self.client.clone(), self.counters());
            let stage = self.stage.clone();
            // `end` waits for the result.
            drop(spawn(async move { stage.send_replace(opening.await) }));
        }

        match self.stage_when(|stage| !matches!(stage, Stage::Opening)).await {
            Stage::Open(key) => Ok(key),
            Stage::Refused(reason) => Err(not_ready(reason)),
            Stage::NotOpened | Stage::Opening => unreachable!("the task has a result"),
        }
    }

    async fn stage_when(&self, is_wanted: fn(&Stage) -> bool) -> Stage {
        let mut stages = self.stage.subscribe();
        match stages.wait_for(is_wanted).await {
            Ok(stage) => stage.clone(),
            Err(_closed) => Stage::NotOpened,
        }
    }

    /// Waits until the login ends, or the agent ends the session, for example for `<kill-session>`.
    pub(crate) async fn ended(&self) -> EndCause {
        tokio::select! {
            cause = self.ended_by_agent() => cause,
            () = Box::pin(self.revoked()) => EndCause::Revoked,
        }
    }

    async fn ended_by_agent(&self) -> EndCause {
        match self.stage_when(|stage| matches!(stage, Stage::Open(_))).await {
            Stage::Open(key) => self.service.agent.session_ends().wait_for(key.id).await,
            _ => std::future::pending().await,
        }
    }

    /// Reports the end of the session to the agent. Waits until its locks are released and its
    /// unconfirmed commit is rolled back.
    pub(crate) async fn end(&self, cause: EndCause) {
        // A session that is still opening would otherwise stay open in the agent.
        let stage = self.stage_when(|stage| !matches!(stage, Stage::Opening)).await;
        self.log_logout(cause);
        let Stage::Open(session) = stage else { return };

        let killed_by = match cause {
            EndCause::Killed(by) => by,
            _ => None,
        };
        self.service
            .events
            .emit_batched(self.client.session(session.id).end(cause.reason(), killed_by));

        let ended = self.service.agent.request(SessionEvent::Ended(session));
        match timeout(Duration::from_secs(SESSION_END_TIMEOUT_S), ended).await {
            Ok(Some(_)) => tracing::debug!(session = session.id.0, ?cause, "session ended"),
            Ok(None) => tracing::debug!(session = session.id.0, "the agent has already ended"),
            Err(_) => tracing::warn!(
                session = session.id.0,
                "the locks of an ended session stay until the cluster answers again"
            ),
        }
    }
}

async fn open_in_agent(
    service: SessionService,
    peer: AuthenticatedClient,
    counters: Arc<Counters>,
) -> Stage {
    let client = Client {
        identity: service.identity_for_changes(&peer),
        transport: peer.transport,
        source_host: peer.source_host.clone(),
        login_time: clock::wall(),
        admin: peer.admin,
        counters,
    };

    match service.agent.request(SessionEvent::Open(client)).await {
        Some(Answer::Opened(key)) => {
            // With this session, the member gives no further receipts.
            service.agent.await_receipts().await;
            service.events.emit_batched(peer.session(key.id).start());
            Stage::Open(key)
        }
        Some(Answer::Refused(reason)) => {
            tracing::warn!(user = peer.identity.user.as_str(), reason, "session refused");
            Stage::Refused(reason)
        }
        _ => Stage::Refused("the node is shutting down".to_owned()),
    }
}

/// Returns the output of `future`, or `None` if it panicked.
async fn catch_panic<T>(future: impl Future<Output = T>) -> Option<T> {
    let mut future = pin!(future);
    // The future is not used any more after a panic.
    poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context))) {
        Ok(Poll::Pending) => Poll::Pending,
        Ok(Poll::Ready(output)) => Poll::Ready(Some(output)),
        Err(_) => Poll::Ready(None),
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::catch_panic;

    #[tokio::test]
    async fn a_panic_is_caught() {
        assert_eq!(catch_panic(async { 1 }).await, Some(1));
        let panics = async {
            tokio::task::yield_now().await;
            panic!("on purpose")
        };
        assert_eq!(catch_panic::<()>(panics).await, None);
    }
}
