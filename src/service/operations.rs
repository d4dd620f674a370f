//! The rpcs and actions of the device.

use super::ClientSession;
use crate::application::calls::{
    Caller, call_parameters, is_stored, missing_instance, output_of, stored_part,
};
use crate::base::steps::Steps;
use crate::management::access::conceal;
use crate::management::call::Call;
use crate::management::error::RequestError;
use crate::management::filter::demand::{Demand, is_inside};
use crate::management::operational::device::{DeviceReport, WantedConfiguration, joined, overlaid};
use crate::management::read::{Consistency, operational};
use crate::management::view::View;
use crate::nacm::rights::Rights;
use crate::push::terms::{Parameters, operation_of};
use crate::service::device::handler::no_handler;
use crate::service::{get_changes, own_password};
use crate::yang::schema::Schema;
use crate::yang::tree::{Container, Tree};
use crate::yang::validate::operation::parameter_reads;
use std::sync::Arc;

impl ClientSession {
    /// Executes an operation of the device under access control, and returns its output.
    ///
    /// # Errors
    /// The operation was not executed, unless the error says otherwise or is that of the application.
    pub(crate) async fn call(&self, call: Call) -> Result<Container, RequestError> {
        let record = self.record_call(&call);
        // Its output has values in plain strings, where secrets cannot be recognized.
        let is_opaque = get_changes::is_called(self.schema(), &call);

        let result = Box::pin(self.execute(call)).await;
        record
            .finish_with(&result, |text, output| if is_opaque { None } else { text.data(output) });
        result
    }

    async fn execute(&self, call: Call) -> Result<Container, RequestError> {
        // No rules apply to a recovery session, so it can also act on a node without a majority.
        let view =
            self.service.newest((!self.is_recovery()).then_some(Consistency::Leased)).await?;
        let access = self.authorize_call(&view, &call).await?;
        let (rights, session) = (access.rights(), self.id().map(|id| id.0));
        if get_changes::is_called(&self.service.server.schema, &call) {
            return Box::pin(self.get_changes(call)).await;
        }
        if own_password::is_called(self.schema(), &call) {
            return Box::pin(self.call_change_password(&call)).await.map(|()| Container::default());
        }
        if let Some((_, "kill-subscription")) = operation_of(self.schema(), &call) {
            let id = Parameters::of(self.schema(), &call)?.id()?;
            return self.service.publisher.kill(id).map(|()| Container::default());
        }
        let handler = self.service.device.handler(&call).ok_or_else(no_handler)?;
        call.input.as_ref().map_err(|error| RequestError::clone(error))?;
        let admit = || self.service.device.admit_call(&self.user);
        let _place = (!self.is_recovery()).then(admit).transpose()?;
        self.check_instance(&view, &call, rights).await?;
        let tree = self.accessible_tree(Arc::clone(&view), &call, rights).await?;
        let caller = Caller { user: self.user.to_string(), session };
        let (call, offer) = (Arc::new(call), (handler.path.clone(), handler.deadline_ms));
        let params =
            self.check_constraints(&view, &call, tree.clone(), move |schema, tree, call| {
                call_parameters(schema, tree, call, &caller, &offer)
            });
        let result = handler.call(&self.service.server.schema, params.await?).await.map_err(
            |mut error| {
                rights.iter().for_each(|rights| conceal(&mut error, rights));
                error
            },
        )?;
        let output = self.check_constraints(&view, &call, tree, move |schema, tree, call| {
            output_of(schema, tree, call, &result)
        });
        output.await.map_err(|reason| handler.invalid_output(&reason))
    }

    /// Checks that the instance of an action exists. If it is state that no application offers, only
    /// the handler can know that.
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
        let state = self
            .service
            .device
            .gather(&self.user, &Demand::of_instance(schema, &path), |_| true)
            .await;
        let has_it = |root| is_stored(schema, &Tree { root, seed: view.running.seed }, &path);
        let is_known =
            schema.node(last).config || state.sources.iter().any(|it| is_inside(schema, last, *it));
        if !is_known || state.reports.into_iter().map(|it| it.root).any(has_it) {
            return Ok(());
        }
        self.check_providers(&state.failed, rights)?;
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
        let failed: Vec<_> = state
            .failed
            .into_iter()
            .filter(|it| it.path.keys.are_in(schema, &call.instance))
            .collect();
        self.check_providers(&failed, rights)?;
        Ok(self.with_state(view, state.reports, false).await)
    }

    /// Runs a check of constraints on `tree`. If that fails, runs it on the operational datastore (RFC 8342,
    /// 6.1). In this order, a reference to configured data neither waits for a provider nor fails with it.
    pub(super) async fn check_constraints<T: Send + 'static, E: Send + 'static>(
        &self,
        view: &Arc<View>,
        call: &Arc<Call>,
        tree: Tree,
        check: impl Fn(&Schema, &Tree, &Call) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<T, E> {
        let (schema, check) = (&self.service.server.schema, Arc::new(check));
        let run = |tree: Tree| {
            let (schema, call, check) = (Arc::clone(schema), Arc::clone(call), Arc::clone(&check));
            self.work(move || check(&schema, &tree, &call))
        };
        let checked = run(tree).await;
        if checked.is_ok() || call.input.is_err() {
            return checked;
        }
        let reads = parameter_reads(schema, call.operation);
        let is_configuration = |node| {
            schema.node(node).config
                && reads.iter().any(|id| {
                    id.is_none_or(|id| schema.node(id).config && is_inside(schema, id, node))
                })
        };
        if !self.service.device.has_source(is_configuration) {
            return checked;
        }
        let state = self.service.device.gather(&self.user, &Demand::reading(reads), |_| true).await;
        run(self.with_state(Arc::clone(view), state.reports, true).await).await
    }

    /// Returns running, or the configuration in use, with the state of the agent and the device.
    pub(super) async fn with_state(
        &self,
        view: Arc<View>,
        reports: Vec<DeviceReport>,
        is_in_use: bool,
    ) -> Tree {
        let server = Arc::clone(&self.service.server);
        let join = move || {
            let steps = Steps::only(u64::MAX);
            let wanted = if is_in_use {
                WantedConfiguration::InUse(&reports)
            } else {
                WantedConfiguration::Running
            };
            let state = joined(operational(&server, &view, None), &reports, &steps)?;
            overlaid(&server.schema, &view.running, &state.root, wanted, &steps)
                .map(|(tree, _)| tree)
        };
        self.work(join).await.unwrap_or_else(|_| unreachable!("no tree takes that many steps"))
    }
}
