//! The part of access control (RFC 8341) that a session carries out: it checks protocol operations,
//! finds the data that its user may read, and logs denials. The leader checks changes.

use crate::app_host::link::ApplicationLink;
use crate::limits::{DENIALS_LOGGED, SHORT_FILTER_STEPS};
use crate::policy::operations::{
    CandidateKind, RuleAge, hinders_writers, implied_operation, may_use_persist_id, module_of,
};
use crate::runtime::clock;
use crate::runtime::computations::memory_shortage;
use crate::runtime::lock;
use crate::runtime::log_output::audit::LOST_BY_LIMIT;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::memory;
use crate::service::write::resources::for_writer;
use crate::service::{ClientSession, SessionService};
use quorate_model::base::identity::Identity;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::Timestamp;
use quorate_model::nacm::classes::UserClasses;
use quorate_model::nacm::configuration::Nacm;
use quorate_model::nacm::readable::Readable;
use quorate_model::nacm::rights::{Rights, UserClass};
use quorate_model::nacm::write::WriteDenied;
use quorate_model::request::access::{
    BASE_MODULE, check_operation, check_reader, operation_denied, operation_node,
};
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::filter::excerpt::Excerpt;
use quorate_model::request::operations::{Datastore, Request};
use quorate_model::state::audit::AUDIT;
use quorate_model::state::input::invalid_value;
use quorate_model::state::view::{View, count};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::{Container, Tree};
use smol_str::SmolStr;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The time between two checks for unused trees, and for denials that were not logged.
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(5);

/// The data that all sessions share. The locks are held only for a moment.
pub(in crate::service) struct SharedAccess {
    classes: Mutex<UserClasses>,
    /// The users with a denial in the last minute.
    denials: Mutex<BTreeMap<SmolStr, LogRateLimit>>,
}

impl Default for SharedAccess {
    fn default() -> Self {
        let classes = Mutex::new(UserClasses::new(memory::shares().readable()));
        Self { classes, denials: Mutex::default() }
    }
}

/// The proof that the user may use an operation. Only the checks in this file create it, and
/// nothing reaches the agent, the device or a datastore without it.
#[derive(Clone)]
pub(in crate::service) struct Authorized {
    rights: Option<Arc<Rights>>,
    /// It is empty for an operation of the device.
    module: &'static str,
    operation: &'static str,
}

impl Authorized {
    /// Returns whether the rules may hide data from the user.
    pub(in crate::service) fn is_partial(&self) -> bool {
        self.rights.as_ref().is_some_and(|rights| !rights.may_read_everything())
    }

    /// Returns the rights for the rest of the request, or `None` if everything is permitted.
    pub(in crate::service) fn rights(&self) -> Option<&Arc<Rights>> {
        self.rights.as_ref()
    }

    /// Returns whether the rules let the user change nothing.
    pub(in crate::service) fn is_read_only(&self) -> bool {
        self.rights().is_some_and(|rights| rights.are_read_only())
    }
}

impl ClientSession {
    /// Checks an operation with the rules of `view`.
    pub(in crate::service) async fn authorize(
        &self,
        view: &View,
        module: &'static str,
        operation: &'static str,
    ) -> Result<Authorized, RequestError> {
        let access = Authorized { rights: self.rights(view).await, module, operation };
        self.check_login(Some(operation))
            .await
            .map_err(|error| self.log_if_denied(&access, error))?;
        self.also_permits(access, module, operation)
    }

    /// Checks another operation that the authorized one implies.
    pub(in crate::service) fn also_permits(
        &self,
        access: Authorized,
        module: &str,
        operation: &str,
    ) -> Result<Authorized, RequestError> {
        if let Some(rights) = access.rights()
            && let Err(error) = check_operation(self.schema(), rights, module, operation)
        {
            return Err(self.log_if_denied(&access, error));
        }
        Ok(access)
    }

    /// Checks that an application has the open request `id`, and returns running before and after
    /// its change. A validator may read all of it.
    pub(in crate::service) fn authorize_open_change(
        link: &ApplicationLink,
        id: u64,
    ) -> Result<(Authorized, [Tree; 2]), RequestError> {
        let change = link.open_changes().borrow().iter().find(|change| change.id == id).cloned();
        let Some(before_after) = change.map(|change| change.before_after) else {
            return Err(invalid_value("this question is not open"));
        };

        Ok((Authorized { rights: None, module: BASE_MODULE, operation: "get" }, before_after))
    }

    /// Checks a request to the agent, or to a private candidate.
    pub(in crate::service) async fn authorize_request(
        &self,
        request: &Request,
        candidate: CandidateKind,
    ) -> Result<Authorized, RequestError> {
        let view = match RuleAge::tolerated_by(request, self.service.startup.kind()) {
            RuleAge::Current if !self.is_recovery() => self.service.leased().await?,
            RuleAge::Current | RuleAge::Recent => {
                self.keep_up().await?;
                self.service.agent.view()
            }
            RuleAge::Any => self.service.agent.view(),
        };

        // Running has a limit of its own, but the candidate can grow with each edit.
        if matches!(
            request,
            Request::EditConfig { target: Datastore::Candidate, .. } | Request::EditData { .. }
        ) && memory::is_short()
        {
            return Err(memory_shortage());
        }

        let access = self.authorize(&view, module_of(request), request.name()).await?;

        // The state of the cluster is computed on demand, which costs more than most requests.
        let pending = request.persist_id().and_then(|_| view.cluster.confirmed.as_ref());
        let owner = pending.map(|pending| &*pending.owner.user);
        let reader = access.is_read_only().then_some(&*self.user);
        if !may_use_persist_id(request, reader, owner) {
            let denial = WriteDenied { path: InstancePath::default() };
            return Err(self.log_if_denied(&access, denial.into()));
        }

        if let Some(rights) = access.rights().filter(|rights| rights.are_read_only())
            && hinders_writers(request, candidate)
        {
            let implied = implied_operation(request).map(|name| (BASE_MODULE, name));
            check_reader(self.schema(), rights, (access.module, access.operation), implied)
                .map_err(|error| self.log_if_denied(&access, error))?;
        }

        match implied_operation(request) {
            Some(operation) => self.also_permits(access, BASE_MODULE, operation),
            None => Ok(access),
        }
    }

    /// Checks that the user may change anything at `target`, before a long edit takes memory.
    pub(crate) async fn may_send_edit(&self, target: &InstancePath) -> Result<(), RequestError> {
        let view = self.service.leased().await.map_err(for_writer)?;
        let access = self.authorize(&view, BASE_MODULE, "edit-config").await?;

        if access.rights().is_some_and(|rights| rights.are_read_only_at(target)) {
            return Err(self.log_if_denied(&access, WriteDenied { path: target.clone() }.into()));
        }
        Ok(())
    }

    /// Checks that the user may use an operation, before its long input takes memory.
    pub(crate) async fn may_send_input(
        &self,
        instance: InstancePath,
        operation: NodeId,
    ) -> Result<(), RequestError> {
        let view = self.service.leased().await.map_err(for_writer)?;
        let call = Call { instance, operation, input: Ok(Container::default()) };
        self.authorize_call(&view, &call).await.map(drop)
    }

    /// Checks an rpc or action of the device.
    pub(in crate::service) async fn authorize_call(
        &self,
        view: &View,
        call: &Call,
    ) -> Result<Authorized, RequestError> {
        let is_rpc = call.instance.0.is_empty();
        let operation = if is_rpc { "rpc" } else { "action" };
        let access = Authorized { rights: self.rights(view).await, module: "", operation };
        self.check_login(None).await.map_err(|error| self.log_if_denied(&access, error))?;

        let is_permitted = match access.rights() {
            None => true,
            Some(rights) if is_rpc => rights.may_execute(call.operation),
            Some(rights) => rights.may_invoke(&call.instance, call.operation),
        };
        if is_permitted {
            return Ok(access);
        }

        let message = "the access rules do not permit this user to use this operation";
        Err(self.log_if_denied(&access, operation_denied(None, message).at(call.path())))
    }

    /// Returns the rights under the rules that this node has now, or `None` if everything is
    /// permitted.
    pub(in crate::service) async fn current_rights(&self) -> Option<Arc<Rights>> {
        self.rights(&self.service.agent.view()).await
    }

    /// Returns the rights for an update of a subscription. Each receiver checks its `StreamPermit`.
    pub(in crate::service) async fn authorize_update(&self, view: &View) -> Authorized {
        Authorized { rights: self.rights(view).await, module: BASE_MODULE, operation: "get" }
    }

    /// Returns whether this is a recovery session, to which no access rules apply.
    pub(in crate::service) fn is_recovery(&self) -> bool {
        self.client.identity.recovery
    }

    async fn rights(&self, view: &View) -> Option<Arc<Rights>> {
        if self.client.identity.recovery {
            return None;
        }
        let nacm = Nacm::from_tree(&self.service.server.schema, &view.running)?;

        let known = lock(&self.known_rights).upgrade();
        let rights = match known.filter(|known| known.follow_from(nacm)) {
            Some(known) => known,
            None => {
                let running = view.running.clone();
                let identity = self.client.identity.clone();
                let rights = self
                    .compute(move |service, steps| service.rights_of(&identity, &running, steps))
                    .await?;
                *lock(&self.known_rights) = Arc::downgrade(&rights);
                rights
            }
        };

        if rights.are_unlimited() { None } else { Some(rights) }
    }

    /// Returns the part of `source` that the user may read. It is computed from the last one for
    /// `datastore`.
    pub(in crate::service) async fn readable(
        &self,
        access: &Authorized,
        datastore: Datastore,
        source: Tree,
    ) -> Result<Tree, RequestError> {
        let Some(rights) = access.rights.clone() else { return Ok(source) };

        self.compute(move |service, steps| service.readable(&rights, datastore, &source, steps))
            .await
            .ok_or_else(too_large)
    }

    /// Returns readable data like `readable`, but only those of an excerpt if they are few.
    pub(in crate::service) async fn readable_excerpt(
        &self,
        access: &Authorized,
        datastore: Datastore,
        source: Tree,
        excerpt: impl FnOnce(&Steps<'_>) -> Option<Excerpt>,
    ) -> Result<Tree, RequestError> {
        let part = access.rights().filter(|_| access.is_partial()).and_then(|rights| {
            let steps = Steps::only(SHORT_FILTER_STEPS);
            excerpt(&steps)?.readable(self.schema(), rights, &source, &steps).ok()
        });
        match part {
            Some(part) => Ok(part),
            None => self.readable(access, datastore, source).await,
        }
    }

    /// Runs a task on the thread of the session if it is short, and on another thread otherwise.
    pub(in crate::service) async fn compute<T: Send + 'static>(
        &self,
        task: impl Fn(&SessionService, &Steps<'_>) -> Result<T, Stopped> + Send + 'static,
    ) -> T {
        if let Ok(result) = task(&self.service, &Steps::only(SHORT_FILTER_STEPS)) {
            return result;
        }

        let service = self.service.clone();
        let task = move || task(&service, &Steps::only(u64::MAX));
        let result = self.service.computations.prepare_access(&self.user, task).await;
        result.unwrap_or_else(|Stopped| unreachable!("no task takes that many steps"))
    }

    /// Logs who has requested an operation of the cluster.
    pub(in crate::service) fn log_cluster_operation(&self, access: &Authorized) {
        tracing::info!(
            user = self.client.identity.user.as_str(),
            source = self.client.source_host.as_deref().unwrap_or("local"),
            transport = self.client.transport.name(),
            operation = access.operation,
            "cluster operation requested"
        );
    }

    /// Lets each denial of an operation name the current one. The leader cannot do that, because
    /// another version of the program has other numbers for the schema nodes of operations.
    pub(in crate::service) fn name_operation(
        &self,
        access: &Authorized,
        errors: &mut [RequestError],
    ) {
        for error in errors {
            if error.error_type == ErrorType::Protocol && error.tag == ErrorTag::AccessDenied {
                let rpc = operation_node(self.schema(), access.module, access.operation);
                *error = operation_denied(rpc, &error.message);
            }
        }
    }

    /// Counts and logs an error if it is a denial, and returns it.
    pub(in crate::service) fn log_if_denied(
        &self,
        access: &Authorized,
        error: RequestError,
    ) -> RequestError {
        self.log_denials(access, std::slice::from_ref(&error));
        error
    }

    /// Counts and logs a failed request if access was denied. The line never contains values.
    pub(in crate::service) fn log_denials(&self, access: &Authorized, errors: &[RequestError]) {
        let Some(error) = errors.iter().find(|error| error.tag == ErrorTag::AccessDenied) else {
            return;
        };

        let statistics = &self.service.server.statistics;
        let is_write = error.error_type == ErrorType::Application;
        if is_write {
            count(&statistics.denied_data_writes);
        } else {
            count(&statistics.denied_operations);
        }

        // An operation of the device is logged as `rpc` or `action`, so the node must name it.
        let step = match &error.path {
            Some(path) if is_write || access.module.is_empty() => path.0.last(),
            _ => None,
        };
        self.log_denial(access.operation, step.map(|step| step.node));
    }

    /// Writes the audit line of a denial, unless this user has had too many.
    pub(crate) fn log_denial(&self, operation: &str, node: Option<NodeId>) {
        self.logged_failures.fetch_add(1, Ordering::Relaxed);

        let user = &self.client.identity.user;
        let lines = || LogRateLimit::new(DENIALS_LOGGED);
        let admitted = lock(&self.service.access.denials)
            .entry(user.clone())
            .or_insert_with(lines)
            .admit(clock::now());
        let Some(suppressed) = admitted else {
            LOST_BY_LIMIT.add(1);
            return;
        };
        log_suppressed(user, suppressed);

        tracing::info!(
            target: AUDIT,
            user = user.as_str(),
            source = self.source_name(),
            transport = self.transport_name(),
            operation,
            node = node.map(|node| self.schema().path_names(node)),
            result = "access-denied",
            "access denied"
        );
    }
}

fn log_suppressed(user: &str, count: u64) {
    if count > 0 {
        tracing::info!(
            target: AUDIT,
            user,
            count,
            "more requests of this user were denied, and not logged"
        );
    }
}

fn too_large() -> RequestError {
    let message = format!(
        "the access rules hide parts of so many list entries that the data of this user would \
         need more than {} MiB of memory: an administrator must hide or permit whole lists",
        memory::shares().readable() >> 20
    );
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
}

impl SessionService {
    /// Returns the rights of a user. Users of the same class share them.
    fn rights_of(
        &self,
        identity: &Identity,
        running: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Option<Arc<Rights>>, Stopped> {
        let Some(nacm) = Nacm::from_tree(&self.server.schema, running) else { return Ok(None) };
        let class = UserClass::for_user(nacm, identity, steps)?;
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
            Readable::within(memory::shares().readable(), rights, source, earlier.as_ref(), steps)?
        else {
            return Ok(None);
        };

        let tree = readable.tree.clone();
        let removed =
            lock(&self.access.classes).keep_readable(clock::now(), rights, datastore, readable);
        self.free(removed);
        Ok(Some(tree))
    }

    /// Frees large values on another thread.
    fn free<T: Send + 'static>(&self, large: Vec<T>) {
        if !large.is_empty() {
            drop(self.computations.with_deferred_drop(large));
        }
    }

    /// Frees unused trees, and logs how many denials were not logged, until the shutdown signal.
    pub(in crate::service) async fn clean_up_access(mut self) {
        while tokio::time::timeout(CLEAN_UP_INTERVAL, self.shutdown.requested()).await.is_err() {
            let removed = lock(&self.access.classes).remove_unused(clock::now());
            self.free(removed);
            self.end_periods_of_denials(clock::now());
            self.device.remove_expired();
        }

        // The counts of the open periods would otherwise be lost.
        self.end_periods_of_denials(Timestamp(u64::MAX));
    }

    fn end_periods_of_denials(&self, now: Timestamp) {
        lock(&self.access.denials).retain(|user, lines| match lines.suppressed_if_over(now) {
            Some(count) => {
                log_suppressed(user, count);
                false
            }
            None => true,
        });
    }
}
