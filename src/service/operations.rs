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
use crate::management::read::{Consistency, joined, operational};
use crate::management::view::View;
use crate::nacm::rights::Rights;
use crate::service::device::handler::no_handler;
use crate::service::get_changes;
use crate::yang::tree::{Container, Tree};
use crate::yang::validate::operation::parameter_reads;
use std::sync::Arc;

impl ClientSession {
    /// Executes an operation of the device under access control, and returns its output.
    ///
    /// # Errors
    /// The operation was not executed, unless the error says otherwise or is that of the application.
    pub(crate) async fn call(&self, call: Call) -> Result<Container, RequestError> {
        // No rules apply to a recovery session, so it can also act on a node without a majority.
        let view =
            self.service.newest((!self.is_recovery()).then_some(Consistency::Leased)).await?;
        let access = self.authorize_call(&view, &call).await?;
        let (rights, session) = (access.rights(), self.id().map(|id| id.0));
        if get_changes::is_called(&self.service.server.schema, &call) {
            return Box::pin(self.get_changes(call)).await;
        }
        let handler = self.service.device.handler(call.operation).ok_or_else(no_handler)?;
        call.input.as_ref().map_err(|error| RequestError::clone(error))?;
        let admit = || self.service.device.admit_call(&self.user);
        let _place = (!self.is_recovery()).then(admit).transpose()?;
        self.check_instance(&view, &call, rights).await?;
        let tree = self.accessible_tree(view, &call, rights).await?;
        let caller = Caller { user: self.user.to_string(), session };
        let (context, deadline_ms) =
            (Arc::new((Arc::clone(&self.service.server.schema), tree, call)), handler.deadline_ms);
        let shared = Arc::clone(&context);
        let params = self.work(move || {
            let (schema, tree, call) = &*shared;
            call_parameters(schema, tree, call, &caller, deadline_ms)
        });
        let result = handler.call(&self.service.server.schema, params.await?).await.map_err(
            |mut error| {
                rights.iter().for_each(|rights| conceal(&mut error, rights));
                error
            },
        )?;
        let output = self.work(move || {
            let (schema, tree, call) = &*context;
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
        if !is_known || state.trees.into_iter().any(has_it) {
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
        let demand = Demand::reading(parameter_reads(&self.service.server.schema, call.operation));
        if demand.read.is_empty() {
            return Ok(view.running.clone());
        }
        let mut state = self.service.device.gather(&self.user, &demand, |_| true).await;
        self.check_providers(&state.failed, rights)?;
        let server = Arc::clone(&self.service.server);
        let join = move || {
            state.trees.push(operational(&server, &view, None).root);
            joined(view.running.clone(), &state.trees, &Steps::only(u64::MAX))
        };
        Ok(self.work(join).await.unwrap_or_else(|_| unreachable!("no tree takes that many steps")))
    }
}
