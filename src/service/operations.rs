//! The rpcs and actions of the device.

use super::ClientSession;
use crate::app_host::handler::{WaitingClient, no_handler};
use crate::app_host::progress::Progress;
use crate::app_protocol::calls::{
    Caller, call_parameters, is_stored, missing_instance, output_of, stored_part,
};
use crate::runtime::lock;
use crate::service::passwords::change_own;
use crate::service::read::device_state::check_providers;
use crate::service::read::get_changes;
use crate::service::support;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::nacm::rights::Rights;
use quorate_model::request::access::conceal;
use quorate_model::request::call::Call;
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::demand::{Demand, is_inside};
use quorate_model::state::operational::device::{
    DeviceReport, RequestedConfiguration, joined, overlaid,
};
use quorate_model::state::read::Consistency;
use quorate_model::state::view::View;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Container, Tree};
use quorate_model::yang::validate::operation::parameter_reads;
use quorate_protocols::push::operation::SubscriptionOperation;
use quorate_protocols::push::parameters::Parameters;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, watch};

/// The configuration on which constraints are checked.
#[derive(Clone, Copy)]
pub(super) enum CheckedConfiguration {
    Running,
    /// The configuration that the device reports as in use (RFC 8342, 5.3).
    InUse,
}

impl ClientSession {
    /// Executes an operation of the device under access control, and returns its output.
    ///
    /// # Errors
    /// The operation was not executed, unless the error says otherwise or is that of the
    /// application.
    pub(crate) async fn call(&self, call: Call) -> Result<Container, RequestError> {
        let _reply = self.guard_reply();
        let record = self.record_call(&call);
        // Its output has values in plain strings, where secrets cannot be recognized.
        let is_opaque = get_changes::is_called(self.schema(), &call)
            || support::is_called(self.schema(), &call);

        let result = Box::pin(self.execute(call)).await;
        record.finish_with(
            &result,
            |text, output| if is_opaque { None } else { text.data(output.as_ref()) },
        );
        result
    }

    /// Returns a guard that a front end holds from before a call until it has written the reply. An
    /// application can wait for its end.
    pub(crate) fn guard_reply(&self) -> Arc<watch::Sender<()>> {
        let mut unwritten = lock(&self.unwritten);
        let guard = unwritten.upgrade().unwrap_or_default();
        *unwritten = Arc::downgrade(&guard);
        guard
    }

    /// Lets the text of this session's operations go to `progress`, as long as that exists. It does
    /// so on other members, too.
    pub(crate) fn report_to(&self, progress: &Arc<Progress>) {
        *lock(&self.progress) = Arc::downgrade(progress);
    }

    /// Returns the buffer for the progress text of an operation, if the client shows such text.
    pub(crate) fn progress(&self) -> Option<Arc<Progress>> {
        lock(&self.progress).upgrade()
    }

    async fn execute(&self, call: Call) -> Result<Container, RequestError> {
        if support::is_called(self.schema(), &call) {
            return Box::pin(self.support_archive(call)).await;
        }

        // No rules apply to a recovery session, so it can also act on a node without a majority.
        let consistency = if self.is_recovery() { None } else { Some(Consistency::Leased) };
        let view = self.service.newest(consistency).await?;
        let access = self.authorize_call(&view, &call).await?;

        if get_changes::is_called(self.schema(), &call) {
            return Box::pin(self.get_changes(call)).await;
        }
        if change_own::is_called(self.schema(), &call) {
            Box::pin(self.call_change_password(&call)).await?;
            return Ok(Container::default());
        }
        if let Some(result) = self.service.publisher.configured.operate(self, &call) {
            return result;
        }
        if SubscriptionOperation::from_call(&self.service.server, &call)
            == Some(SubscriptionOperation::Kill)
        {
            let id = Parameters::from_call(self.schema(), &call)?.id()?;
            self.service.publisher.kill(id)?;
            return Ok(Container::default());
        }

        self.call_handler(&view, call, access.rights()).await
    }

    /// Passes an operation to the application that handles it, and checks its input and output.
    async fn call_handler(
        &self,
        view: &Arc<View>,
        call: Call,
        rights: Option<&Arc<Rights>>,
    ) -> Result<Container, RequestError> {
        let caller = Caller { user: self.user.to_string(), session: self.id().map(|id| id.0) };
        let handler = self.service.device.handler(&call).ok_or_else(no_handler)?;
        if let Err(error) = &call.input {
            return Err(RequestError::clone(error));
        }

        let _permit = self.admit_call()?;
        self.check_instance(view, &call, rights).await?;
        let tree = self.accessible_tree(Arc::clone(view), &call, rights).await?;

        let call = Arc::new(call);
        let offer = (handler.path.clone(), handler.deadline_ms);
        let check_input = move |schema: &Schema, tree: &Tree, call: &Call| {
            call_parameters(schema, tree, call, &caller, &offer)
        };
        let parameters = self.check_constraints(view, &call, tree.clone(), check_input).await?;

        let client = WaitingClient {
            reply: self.guard_reply().subscribe(),
            last_subscription: self.service.subscribers.last_number(),
            progress: self.progress(),
        };
        let result = match handler.call(self.schema(), parameters, client).await {
            Ok(result) => result,
            Err(mut error) => {
                if let Some(rights) = rights {
                    conceal(&mut error, rights);
                }
                error.path.get_or_insert_with(|| call.path());
                return Err(error);
            }
        };

        let check_output =
            move |schema: &Schema, tree: &Tree, call: &Call| output_of(schema, tree, call, &result);
        let output = self.check_constraints(view, &call, tree, check_output).await;
        output.map_err(|reason| handler.invalid_output(&reason))
    }

    /// Counts a call towards the limit of its user, until the permit is dropped. A recovery session
    /// has no limit.
    pub(super) fn admit_call(&self) -> Result<Option<OwnedSemaphorePermit>, RequestError> {
        if self.is_recovery() {
            return Ok(None);
        }
        self.service.device.admit_call(&self.user).map(Some)
    }

    /// Checks that the instance of an action exists. If it is state that no application offers,
    /// only the handler can know that.
    async fn check_instance(
        &self,
        view: &View,
        call: &Call,
        rights: Option<&Arc<Rights>>,
    ) -> Result<(), RequestError> {
        let schema = &*self.service.server.schema;
        let path = stored_part(schema, call);
        let Some(last) = path.0.last().map(|step| step.node) else { return Ok(()) };
        if is_stored(schema, &view.running, &path) {
            return Ok(());
        }

        let demand = Demand::for_instance(schema, &path);
        let state = self.service.device.gather(&self.user, &demand, |_| true).await;
        let is_known = schema.node(last).config
            || state.sources.iter().any(|source| is_inside(schema, last, *source));
        if !is_known {
            return Ok(());
        }

        for report in state.reports {
            let reported = Tree { root: report.root, seed: view.running.seed };
            if is_stored(schema, &reported, &path) {
                return Ok(());
            }
        }

        // A provider that has failed may have the instance.
        check_providers(self, &state.failed, rights)?;
        Err(missing_instance(path))
    }

    /// Returns running with the state that the constraints of an operation read (RFC 7950, 6.4.1).
    pub(super) async fn accessible_tree(
        &self,
        view: Arc<View>,
        call: &Call,
        rights: Option<&Arc<Rights>>,
    ) -> Result<Tree, RequestError> {
        let schema = &*self.service.server.schema;
        let mut reads = parameter_reads(schema, call.operation);
        reads.retain(|id| id.is_none_or(|id| !schema.node(id).config));
        if reads.is_empty() {
            return Ok(view.running.clone());
        }

        let state = self.service.device.gather(&self.user, &Demand::reading(reads), |_| true).await;
        // The entries of a failed line card count as absent, so that the others go on working.
        let mut failed = state.failed;
        failed.retain(|provider| provider.path.keys.are_in(schema, &call.instance));
        check_providers(self, &failed, rights)?;

        Ok(self.with_state(view, state.reports, CheckedConfiguration::Running).await)
    }

    /// Runs a check of constraints on `tree`. If that fails, runs it on the operational datastore
    /// (RFC 8342, 6.1). In this order, a reference to configured data neither waits for a provider
    /// nor fails with it.
    pub(super) async fn check_constraints<T: Send + 'static, E: Send + 'static>(
        &self,
        view: &Arc<View>,
        call: &Arc<Call>,
        tree: Tree,
        check: impl Fn(&Schema, &Tree, &Call) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<T, E> {
        let schema = self.schema();
        let check = Arc::new(check);
        let run = |tree: Tree| {
            let schema = Arc::clone(schema);
            let call = Arc::clone(call);
            let check = Arc::clone(&check);
            self.work(move || check(&schema, &tree, &call))
        };

        let checked = run(tree).await;
        if checked.is_ok() || call.input.is_err() {
            return checked;
        }

        // The result can only differ if the device reports configuration that the constraints read.
        let reads = parameter_reads(schema, call.operation);
        let is_read = |node: NodeId| {
            reads.iter().any(|read| match *read {
                Some(read) => schema.node(read).config && is_inside(schema, read, node),
                None => true,
            })
        };
        if !self.service.device.has_source(|node| schema.node(node).config && is_read(node)) {
            return checked;
        }

        let state = self.service.device.gather(&self.user, &Demand::reading(reads), |_| true).await;
        let in_use =
            self.with_state(Arc::clone(view), state.reports, CheckedConfiguration::InUse).await;
        run(in_use).await
    }

    /// Returns running, or the configuration in use, with the state of the agent and the device.
    pub(super) async fn with_state(
        &self,
        view: Arc<View>,
        reports: Vec<DeviceReport>,
        configuration: CheckedConfiguration,
    ) -> Tree {
        let schema = Arc::clone(self.schema());
        let service = self.service.clone();
        let join = move || -> Result<Tree, Stopped> {
            let steps = Steps::only(u64::MAX);
            let wanted = match configuration {
                CheckedConfiguration::Running => RequestedConfiguration::Running,
                CheckedConfiguration::InUse => RequestedConfiguration::InUse(&reports),
            };

            let state = joined(service.own_state(&view, None), &reports, &steps)?;
            let (tree, _) = overlaid(&schema, &view.running, state.root.as_ref(), wanted, &steps)?;
            Ok(tree)
        };

        self.work(join)
            .await
            .unwrap_or_else(|Stopped| unreachable!("no tree takes that many steps"))
    }
}
