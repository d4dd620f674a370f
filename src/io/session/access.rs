//! The part of access control (RFC 8341) that a session carries out: it checks protocol operations,
//! finds the data that its user may read, and logs denials. The leader checks changes.

use super::SessionService;
use crate::agent::event::Fresh;
use crate::base::identity::Identity;
use crate::base::limits::{DENIALS_LOGGED, READABLE_BYTES_MAX, SHORT_FILTER_STEPS};
use crate::base::steps::{Steps, Stopped};
use crate::base::time::Timestamp;
use crate::io::clock;
use crate::io::lock;
use crate::io::peer::authority;
use crate::io::random;
use crate::io::rare_line::RareLine;
use crate::io::service::AuthenticatedClient;
use crate::management::access::{
    BASE_MODULE, NMDA_MODULE, check_operation, operation_denied, operation_node,
};
use crate::management::call::Call;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::operational::cluster;
use crate::management::request::{ClusterRequest, ConfigSource, Datastore, Request};
use crate::management::view::{View, count};
use crate::nacm::classes::UserClasses;
use crate::nacm::configuration::Nacm;
use crate::nacm::readable::Readable;
use crate::nacm::rights::{Rights, UserClass};
use crate::yang::tree::Tree;
use smol_str::SmolStr;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// The time between two looks for unused trees, and for denials that were not logged.
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(5);

/// The data that all sessions share. The locks are held only for a moment.
#[derive(Default)]
pub(super) struct SharedAccess {
    classes: Mutex<UserClasses>,
    /// The users with a denial in the last minute.
    denials: Mutex<BTreeMap<SmolStr, RareLine>>,
}

/// The access of one session.
pub(super) struct SessionAccess<'a> {
    sessions: &'a SessionService,
    client: &'a AuthenticatedClient,
    /// The rights at the last request, while they are kept for their class.
    known: Weak<Rights>,
    /// The module and the name of the current operation.
    module: &'static str,
    operation: &'static str,
}

impl<'a> SessionAccess<'a> {
    pub(super) fn new(sessions: &'a SessionService, client: &'a AuthenticatedClient) -> Self {
        Self { sessions, client, known: Weak::new(), module: "", operation: "" }
    }

    /// Checks an operation with the rules of `view`. Returns the rights for the rest of the request, or
    /// `None` if everything is permitted.
    pub(super) async fn begin(
        &mut self,
        view: &View,
        module: &'static str,
        operation: &'static str,
    ) -> Result<Option<Arc<Rights>>, RequestError> {
        (self.module, self.operation) = (module, operation);
        let rights = self.rights(view).await.filter(|rights| !rights.are_unlimited());
        let Some(rights) = rights else { return Ok(None) };
        check_operation(&self.sessions.server.schema, &rights, module, operation)?;
        Ok(Some(rights))
    }

    /// Does the same for a request to the agent.
    pub(super) async fn begin_request(
        &mut self,
        request: &Request,
    ) -> Result<Option<Arc<Rights>>, RequestError> {
        let is_for_candidate = matches!(
            request,
            Request::EditConfig { target: Datastore::Candidate, .. }
                | Request::CopyConfig { target: Datastore::Candidate, .. }
        );
        let is_edit_data = matches!(request, Request::EditData { .. });
        // No leader checks an edit of the candidate, and somebody else may commit it. Nor does the leader
        // learn that an edit was `<edit-data>`. So the rules must be current.
        let view = if (is_for_candidate || is_edit_data) && !self.is_recovery() {
            self.sessions.leased().await?
        } else {
            self.sessions.agent.view()
        };
        let module = if is_edit_data { NMDA_MODULE } else { BASE_MODULE };
        let rights = self.begin(&view, module, request.name()).await?;
        let discards = is_for_candidate
            && matches!(request, Request::CopyConfig { source: ConfigSource::Datastore(_), .. });
        let implied =
            discards.then_some("discard-changes").or(is_edit_data.then_some("edit-config"));
        if let Some((rights, name)) = rights.as_ref().zip(implied) {
            check_operation(&self.sessions.server.schema, rights, BASE_MODULE, name)?;
        }
        Ok(rights)
    }

    /// Does the same for an operation of the cluster, and creates the random bytes and keys that the agent
    /// cannot create.
    pub(super) async fn begin_cluster(
        &mut self,
        request: &ClusterRequest,
    ) -> Result<(Option<Arc<Rights>>, Fresh), RequestError> {
        let rights =
            self.begin(&self.sessions.agent.view(), cluster::MODULE, request.name()).await?;
        let failed = |error: String| {
            RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, error)
        };
        let random = random::bytes().map_err(|error| failed(error.to_string()))?;
        let mut fresh = Fresh { random, authority: None };
        if let ClusterRequest::Init { name, .. } = request {
            fresh.authority =
                Some(authority::create(name).map_err(|error| failed(error.to_string()))?);
        }
        // Log the request and not its answer, because the operation may take effect without one.
        if !matches!(request, ClusterRequest::Outcome { .. }) {
            self.note_cluster_operation();
        }
        Ok((rights, fresh))
    }

    /// Does the same for an rpc or action of the device.
    pub(super) async fn begin_call(
        &mut self,
        view: &View,
        call: &Call,
    ) -> Result<Option<Arc<Rights>>, RequestError> {
        let is_rpc = call.instance.0.is_empty();
        (self.module, self.operation) = ("", if is_rpc { "rpc" } else { "action" });
        let rights = self.rights(view).await.filter(|rights| !rights.are_unlimited());
        let permits = |rights: &Rights| {
            if is_rpc {
                rights.may_execute(call.operation)
            } else {
                rights.may_invoke(&call.instance, call.operation)
            }
        };
        if rights.as_deref().is_none_or(permits) {
            return Ok(rights);
        }
        let message = "the access rules do not permit this user to use this operation";
        Err(operation_denied(None, message).at(call.path()))
    }

    /// Returns the rights under the rules that this node has now, or `None` if everything is permitted.
    pub(super) async fn current_rights(&mut self) -> Option<Arc<Rights>> {
        self.rights(&self.sessions.agent.view()).await.filter(|rights| !rights.are_unlimited())
    }

    pub(super) fn client(&self) -> &'a AuthenticatedClient {
        self.client
    }

    pub(super) fn is_recovery(&self) -> bool {
        self.client.identity.recovery
    }

    async fn rights(&mut self, view: &View) -> Option<Arc<Rights>> {
        if self.client.identity.recovery || !view.has_access_control {
            return None;
        }
        let nacm = Nacm::of(&self.sessions.server.schema, &view.running)?;
        if let Some(known) = self.known.upgrade().filter(|known| known.follow_from(nacm)) {
            return Some(known);
        }
        let (running, identity) = (view.running.clone(), self.client.identity.clone());
        let rights = self
            .compute(move |sessions, steps| sessions.rights_of(&identity, &running, steps))
            .await?;
        self.known = Arc::downgrade(&rights);
        Some(rights)
    }

    /// Returns `view` with only the readable data of one datastore.
    pub(super) async fn readable(
        &self,
        view: &View,
        rights: Arc<Rights>,
        datastore: Datastore,
    ) -> Result<Arc<View>, RequestError> {
        let running = Tree::empty(view.running.seed);
        let mut shown = View { running, candidate: None, startup: None, ..view.clone() };
        if let Some(source) = view.datastore(datastore).cloned() {
            let tree = self.compute(move |sessions, steps| {
                sessions.readable(&rights, datastore, &source, steps)
            });
            let tree = tree.await.ok_or_else(too_large)?;
            match datastore {
                Datastore::Running => shown.running = tree,
                Datastore::Candidate => shown.candidate = Some(tree),
                Datastore::Startup => shown.startup = Some(tree),
            }
        }
        Ok(Arc::new(shown))
    }

    /// Runs a task on the thread of the session if it is short, and on another thread otherwise.
    pub(super) async fn compute<T: Send + 'static>(
        &self,
        task: impl Fn(&SessionService, &Steps<'_>) -> Result<T, Stopped> + Send + 'static,
    ) -> T {
        if let Ok(result) = task(self.sessions, &Steps::only(SHORT_FILTER_STEPS)) {
            return result;
        }
        let (sessions, user) = (self.sessions.clone(), Arc::from(&*self.client.identity.user));
        let task = move || task(&sessions, &Steps::only(u64::MAX));
        let result = self.sessions.computations.prepare_access(&user, task).await;
        result.unwrap_or_else(|Stopped| unreachable!("no task takes that many steps"))
    }

    /// Logs who has requested an operation of the cluster. Others than administrators are denied.
    fn note_cluster_operation(&self) {
        if self.client.admin {
            tracing::info!(
                user = self.client.identity.user.as_str(),
                source = self.client.source_host.as_deref().unwrap_or("local"),
                transport = self.client.transport.name(),
                operation = self.operation,
                "cluster operation requested"
            );
        }
    }

    /// Lets each denial of an operation name the current one. The leader cannot do that, because another
    /// version of the program has other numbers for the schema nodes of operations.
    pub(super) fn name_operation(&self, errors: &mut [RequestError]) {
        let is_denial = |error: &&mut RequestError| {
            (error.error_type, error.tag) == (ErrorType::Protocol, ErrorTag::AccessDenied)
        };
        for error in errors.iter_mut().filter(is_denial) {
            let rpc = operation_node(&self.sessions.server.schema, self.module, self.operation);
            *error = operation_denied(rpc, &error.message);
        }
    }

    /// Counts and logs a failed request if access was denied. The line never contains values.
    pub(super) fn note(&self, errors: &[RequestError]) {
        let Some(error) = errors.iter().find(|it| it.tag == ErrorTag::AccessDenied) else { return };
        let (server, user) = (&self.sessions.server, &self.client.identity.user);
        let is_write = error.error_type == ErrorType::Application;
        let statistics = &server.statistics;
        count(if is_write {
            &statistics.denied_data_writes
        } else {
            &statistics.denied_operations
        });
        let lines = || RareLine::up_to(DENIALS_LOGGED);
        let admitted = lock(&self.sessions.access.denials)
            .entry(user.clone())
            .or_insert_with(lines)
            .admit(clock::now());
        let Some(suppressed) = admitted else { return };
        log_suppressed(user, suppressed);
        let has_node = is_write || self.module.is_empty();
        let node = error.path.as_ref().and_then(|path| path.0.last()).filter(|_| has_node);
        tracing::info!(
            user = user.as_str(),
            source = self.client.source_host.as_deref().unwrap_or("local"),
            transport = self.client.transport.name(),
            operation = self.operation,
            node = node.map(|step| server.schema.path_names(step.node)),
            "access denied"
        );
    }
}

fn log_suppressed(user: &str, count: u64) {
    if count > 0 {
        tracing::info!(user, count, "more requests of this user were denied, and not logged");
    }
}

fn too_large() -> RequestError {
    let message = format!(
        "the access rules hide parts of so many list entries that the data of this user would need \
         more than {} MiB of memory: an administrator must hide or permit whole lists",
        READABLE_BYTES_MAX >> 20
    );
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
}

impl SessionService {
    fn rights_of(
        &self,
        identity: &Identity,
        running: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Option<Arc<Rights>>, Stopped> {
        let Some(nacm) = Nacm::of(&self.server.schema, running) else { return Ok(None) };
        let class = UserClass::of(nacm, identity, steps)?;
        if let Some(known) = lock(&self.access.classes).rights(&class, nacm) {
            return Ok(Some(known));
        }
        let rights = Arc::new(Rights::new(&self.server.schema, nacm, identity, steps)?);
        let removed =
            lock(&self.access.classes).keep_rights(clock::now(), class, Arc::clone(&rights));
        self.free(removed);
        Ok(Some(rights))
    }

    /// Returns the readable part of a datastore, or `None` if it needs too much memory.
    fn readable(
        &self,
        rights: &Arc<Rights>,
        datastore: Datastore,
        source: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Option<Tree>, Stopped> {
        let earlier = lock(&self.access.classes).readable(rights, datastore);
        let Some(readable) =
            Readable::within(READABLE_BYTES_MAX, rights, source, earlier.as_ref(), steps)?
        else {
            return Ok(None);
        };
        let tree = readable.tree.clone();
        let removed =
            lock(&self.access.classes).keep_readable(clock::now(), rights, datastore, readable);
        self.free(removed);
        Ok(Some(tree))
    }

    fn free<T: Send + 'static>(&self, large: Vec<T>) {
        if !large.is_empty() {
            drop(self.computations.with_deferred_drop(large));
        }
    }

    /// Frees unused trees, and logs how many denials were not logged, until the shutdown signal.
    pub(crate) async fn clean_up_access(mut self) {
        while tokio::time::timeout(CLEAN_UP_INTERVAL, self.shutdown.requested()).await.is_err() {
            let removed = lock(&self.access.classes).remove_unused(clock::now());
            self.free(removed);
            self.end_periods_of_denials(clock::now());
            self.device.remove_expired();
        }
        self.end_periods_of_denials(Timestamp(u64::MAX));
    }

    fn end_periods_of_denials(&self, now: Timestamp) {
        lock(&self.access.denials).retain(|user, lines| {
            lines.suppressed_if_over(now).inspect(|count| log_suppressed(user, *count)).is_none()
        });
    }
}
